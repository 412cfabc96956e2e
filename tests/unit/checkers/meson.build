executable('tests', [
    'test_appends.c', 'test_history.c', 'test_ledger.c', 'test_news.c', 'test_simulated_disk.c',
    '../../simulator/appends.c', '../../simulator/history.c', '../../simulator/model.c', '../../torture/ledger.c',
    '../../torture/news.c',
  ],
  dependencies: [criterion, raft, cluster_fixtures], override_options: quickly)
