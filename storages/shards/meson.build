storages_sources += files(
  'relay_entry.c',
  'shard_changes.c',
  'shard_commands.c',
  'shard_disputes.c',
  'shard_entries.c',
  'shard_recovery.c',
  'shard_report.c',
  'shard_steps.c',
  'slot_census.c',
  'slot_format.c',
  'slot_transfer.c',
)
