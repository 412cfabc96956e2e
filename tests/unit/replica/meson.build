executable('tests', [
    'test_admission.c', 'test_backpressure.c', 'test_blocked.c', 'test_catch_up.c', 'test_client_memory.c',
    'test_deferral.c', 'test_deliveries.c', 'test_disk_budget.c', 'test_disk_space.c', 'test_driver_calls.c',
    'test_event_channels.c', 'test_gather.c', 'test_halt.c', 'test_large_entries.c', 'test_level.c',
    'test_malformed.c', 'test_memory_gate.c', 'test_operations.c',
    'test_pacing.c', 'test_pause.c', 'test_pre_vote.c', 'test_prefetch.c', 'test_proposer.c',
    'test_provisional_login.c', 'test_psync.c',
    'test_reads.c', 'test_refusal.c', 'test_repair.c', 'test_replica.c', 'test_replica_driver.c', 'test_reply_queue.c',
    'test_replica_members.c', 'test_rights.c', 'test_scripted.c', 'test_search_node.c', 'test_smallest_member.c',
    'test_snapshot.c', 'test_source.c', 'test_source_simulation.c', 'test_speculation.c', 'test_stalled_disk.c',
    'test_subscriptions.c', 'test_task.c', 'test_time.c', 'test_tracking.c', 'test_transfer.c', 'test_watch.c',
    'test_witness.c', '../../simulator/source_model.c',
  ],
  dependencies: [criterion, replica, cluster_fixtures, storages_fixtures], override_options: quickly)
