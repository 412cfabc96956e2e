storages_sources += files(
  'source.c',
  'source_commands.c',
)
