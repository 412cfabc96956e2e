storages_sources += files(
  'attribute_filter.c',
  'attribute_filter_parse.c',
  'attribute_scan.c',
  'quantization.c',
  'rdb_vector_set.c',
  'similarity.c',
  'vector_arguments.c',
  'vector_commands.c',
  'vector_export.c',
  'vector_set.c',
)
