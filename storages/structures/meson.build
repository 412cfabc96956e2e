storages_sources += files(
  'block_view.c',
  'field_names.c',
  'watch_ring.c',
)
