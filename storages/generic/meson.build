storages_sources += files(
  'dump_commands.c',
  'emitter_commands.c',
  'eviction.c',
  'keys.c',
  'metadata_commands.c',
  'object_encoding.c',
  'pause_commands.c',
  'settings_commands.c',
  'sort_commands.c',
  'user_commands.c',
  'value_digest.c',
)
