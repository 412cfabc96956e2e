storages_sources += files(
  'command.c',
  'command_docs.c',
  'sample.c',
)
