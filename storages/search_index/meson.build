storages_sources += files(
  'text.c',
)
