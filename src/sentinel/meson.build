sentinel_sources = files(
  'client_list.c',
  'client_tracking.c',
  'connection_commands.c',
  'discovery.c',
  'session.c',
  'subscriptions.c',
  'topology.c',
  'tracker.c',
)
if units
  sentinel_sources = run_command(write_units, sentinel_sources, check: true).stdout().strip().split('\n')
endif
sentinel_lib = static_library('sentinel', sentinel_sources, include_directories: root, override_options: cold_options)
sentinel = declare_dependency(link_with: sentinel_lib, include_directories: root, dependencies: [base, resp])
