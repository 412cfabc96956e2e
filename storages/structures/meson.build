storages_sources += files(
  'block_view.c',
  'deadline_heap.c',
  'field_names.c',
  'watch_ring.c',
)
