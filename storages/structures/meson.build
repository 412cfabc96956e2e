storages_sources += files(
  'block_view.c',
  'deadline_heap.c',
  'field_names.c',
  'pause.c',
  'watch_ring.c',
)
