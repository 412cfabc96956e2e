storages_sources += files(
  'emitter_commands.c',
  'metadata_commands.c',
)
