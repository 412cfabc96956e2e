storages_sources += files(
  'channel_slots.c',
  'emitter.c',
  'emitter_saved.c',
  'forwarding.c',
  'metadata.c',
  'outbox.c',
)
