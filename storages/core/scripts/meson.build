storages_sources += files(
  'libraries.c',
  'scripts.c',
)
