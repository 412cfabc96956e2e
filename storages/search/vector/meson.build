storages_sources += files(
  'graph_beam.c',
  'graph_check.c',
  'graph_insertion.c',
  'graph_restorer.c',
  'graph_saver.c',
  'graph_search.c',
  'graph_sweep.c',
  'slot_set.c',
  'vector.c',
  'vector_graph.c',
  'vector_kernels.c',
  'vector_store.c',
)
