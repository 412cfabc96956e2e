storages_sources += files(
  'packed_set.c',
  'rdb_set.c',
  'set.c',
  'set_algebra_commands.c',
  'set_commands.c',
  'set_costs.c',
)
