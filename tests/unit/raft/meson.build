executable('tests', [
    'raft_box.c', 'raft_chance.c', 'scenario.c', 'scenario_messages.c', 'test_formats.c', 'test_journal.c',
    'test_journal_recovery.c', 'test_journal_writer.c', 'test_members.c', 'test_raft.c',
    'test_raft_events.c', 'test_raft_log.c', 'test_raft_message.c', 'test_sector_stamps.c',
  ],
  dependencies: [criterion, raft, cluster_fixtures], override_options: quickly)
