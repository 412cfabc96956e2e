storages_sources += files(
  'bit_operation.c',
  'bitmap_commands.c',
  'conditional_commands.c',
  'hyperloglog.c',
  'hyperloglog_commands.c',
  'increx.c',
  'rdb_record.c',
  'record.c',
  'record_kernels.c',
  'record_value.c',
  'set_options.c',
  'string_condition.c',
)
