storages_sources += files(
  'block_view.c',
  'content_digest.c',
  'deadline_heap.c',
  'deadline_tree.c',
  'edit_history.c',
  'field_names.c',
  'memory_limit.c',
  'module_names.c',
  'pause.c',
  'power.c',
  'source_state.c',
  'watch_ring.c',
)
