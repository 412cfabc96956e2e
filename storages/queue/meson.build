storages_sources += files(
  'queue.c',
  'queue_commands.c',
  'queue_costs.c',
  'queue_pops.c',
  'rdb_queue.c',
)
