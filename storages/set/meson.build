storages_sources += files(
  'rdb_set.c',
  'set.c',
  'set_algebra_commands.c',
  'set_commands.c',
  'set_costs.c',
)
