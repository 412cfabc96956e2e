storages_sources += files(
  'aof_read.c',
  'aof_rewrite.c',
  'rdb_convert.c',
  'rdb_encoder.c',
  'rdb_file.c',
  'rdb_head.c',
  'rdb_outline.c',
  'rdb_read.c',
  'rdb_reorder.c',
  'rdb_transcode.c',
  'rdb_write.c',
  'view.c',
)
