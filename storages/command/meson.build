storages_sources += files(
  'command.c',
  'command_docs.c',
  'exec_condition.c',
  'sample.c',
  'wait_arguments.c',
)
