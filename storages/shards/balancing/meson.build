storages_sources += files(
  'balance_cluster.c',
  'balance_goal.c',
  'balance_plan.c',
  'balance_requests.c',
  'balance_selection.c',
  'balance_view.c',
)
