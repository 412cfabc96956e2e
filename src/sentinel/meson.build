sentinel_lib = static_library('sentinel', files(
    'client_list.c',
    'client_tracking.c',
    'connection_commands.c',
    'discovery.c',
    'session.c',
    'subscriptions.c',
    'topology.c',
    'tracker.c',
  ), include_directories: root)
sentinel = declare_dependency(link_with: sentinel_lib, include_directories: root, dependencies: [base, resp])
