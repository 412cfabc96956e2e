storages_sources += files(
  'cut_state.c',
  'shard_catalog.c',
  'shard_figures.c',
  'shard_claims.c',
  'shard_members.c',
  'shard_state.c',
  'shard_state_codec.c',
  'shard_status.c',
  'slot_clocks.c',
  'slot_rules.c',
  'split_commands.c',
)
