storages_sources += files(
  'map.c',
  'map_commands.c',
  'map_costs.c',
  'rdb_map.c',
)
