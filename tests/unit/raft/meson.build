executable('tests', [
    'raft_box.c', 'raft_chance.c', 'scenario.c', 'test_journal.c', 'test_members.c', 'test_raft.c',
    'test_raft_message.c', 'test_sector_stamps.c',
  ],
  dependencies: [criterion, raft, cluster_fixtures], override_options: quickly)
