storages_sources += files(
  'no_ops.c',
)
