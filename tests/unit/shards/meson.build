executable('tests', [
    'shard_script.c', 'test_all_keys.c', 'test_balance_plan.c', 'test_cluster_mode.c', 'test_cuts.c',
    'test_gateway_clients.c', 'test_gateway_commands.c', 'test_gateway_listeners.c', 'test_gateway_own_messages.c',
    'test_gateway_loans.c', 'test_gateway_ordering.c', 'test_gateway_rollback.c', 'test_key_usage.c',
    'test_gateway_restore.c', 'test_multi_logins.c', 'test_relay_counts.c', 'test_relay_restarts.c',
    'test_gateway_routing.c', 'test_gateway_subscribers.c', 'test_remote_limits.c', 'test_remote_requests.c',
    'test_remote_deliveries.c', 'test_scan_stamps.c',
    'test_session_checks.c', 'test_shard_balancing.c', 'test_shard_catalog.c', 'test_shard_claim_entries.c',
    'test_shard_claims.c', 'test_shard_disputes.c', 'test_shard_entries.c', 'test_shard_imports.c',
    'test_shard_joining.c', 'test_shard_migration.c', 'test_shard_protocol.c', 'test_shard_pubsub.c',
    'test_shard_recovery.c', 'test_shard_state.c', 'test_slot_index.c', 'test_slot_transfer.c', 'test_slot_walk.c',
    'test_whole_database_entries.c', 'test_whole_databases.c',
  ],
  dependencies: [criterion, replica, cluster_fixtures, storages_fixtures], override_options: quickly)
