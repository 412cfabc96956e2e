storages_sources += files(
  'bitmap_commands.c',
  'hyperloglog.c',
  'hyperloglog_commands.c',
  'rdb_record.c',
  'record.c',
)
