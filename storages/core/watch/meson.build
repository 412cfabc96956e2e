storages_sources += files(
  'watched.c',
)
