storages_sources += files(
  'id_tree.c',
  'rdb_stream.c',
  'stream.c',
  'stream_arguments.c',
  'stream_block.c',
  'stream_commands.c',
  'stream_costs.c',
  'stream_group_commands.c',
  'stream_groups.c',
  'stream_info.c',
  'stream_reads.c',
)
