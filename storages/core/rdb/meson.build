storages_sources += files(
  'listpack.c',
  'rdb_codec.c',
  'rdb_dump.c',
  'rdb_effect.c',
  'rdb_input.c',
  'rdb_long_packed.c',
  'rdb_module.c',
  'rdb_output.c',
  'rdb_packed.c',
  'rdb_validate.c',
  'rdb_version.c',
)
