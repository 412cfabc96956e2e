storages_sources += files(
  'map.c',
  'field_arguments.c',
  'field_expiry_commands.c',
  'map_access.c',
  'map_commands.c',
  'map_costs.c',
  'map_deadlines.c',
  'map_effects.c',
  'rdb_map.c',
  'rdb_map_deadlines.c',
)
