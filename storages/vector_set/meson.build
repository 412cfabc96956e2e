storages_sources += files(
  'attribute_filter.c',
  'attribute_filter_parse.c',
  'attribute_scan.c',
)
