storages_sources += files(
  'backlog.c',
  'effects.c',
  'effects_state.c',
  'encoder.c',
  'feeds.c',
)
