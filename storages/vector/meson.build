storages_sources += files(
  'vector.c',
  'vector_kernels.c',
  'vector_store.c',
)
