storages_sources += files(
  'emitter.c',
  'emitter_saved.c',
  'metadata.c',
  'outbox.c',
)
