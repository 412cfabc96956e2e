storages_sources += files(
  'emitter.c',
  'emitter_saved.c',
  'outbox.c',
)
