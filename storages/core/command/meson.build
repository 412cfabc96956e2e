storages_sources += files(
  'command.c',
  'command_docs.c',
  'exec_condition.c',
  'module_table.c',
  'sample.c',
  'wait_arguments.c',
)
