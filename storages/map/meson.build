storages_sources += files(
  'map.c',
  'map_commands.c',
  'rdb_map.c',
)
