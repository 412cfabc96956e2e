storages_sources += files(
  'query_access.c',
)
