storages_sources += files(
  'geo.c',
  'geo_commands.c',
  'geo_polygon.c',
  'geo_search_commands.c',
  'rdb_sorted_set.c',
  'score_tree.c',
  'sorted_set.c',
  'sorted_set_algebra.c',
  'sorted_set_commands.c',
  'sorted_set_costs.c',
  'sorted_set_pops.c',
  'sorted_set_ranges.c',
)
