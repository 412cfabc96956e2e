# The directives and their text: pure, so that tests and a fuzz target link them alone.
config_sources = files(
  'config.c',
  'config_lines.c',
  'config_text.c',
)
config_lib = static_library('config', config_sources, include_directories: root)
config = declare_dependency(link_with: config_lib, include_directories: root, dependencies: [base, libm])

# How the configurations of a new cluster's nodes are merged: pure as well.
bootstrap_plan_lib = static_library('bootstrap_plan', files('bootstrap_plan.c'), include_directories: root)
bootstrap_plan = declare_dependency(link_with: bootstrap_plan_lib, dependencies: [config, storages])

# The disk's threads; on its own so that its test links it alone.
threads = dependency('threads')
disk_lib = static_library('disk', files('append_file.c', 'disk.c', 'log.c', 'open_file.c', 'priority.c',
    'shrink.c', 'thread.c'), include_directories: root,
  dependencies: [threads])
disk = declare_dependency(link_with: disk_lib, include_directories: root,
  dependencies: [base, threads])

# Who a node is, and how nodes become a cluster.
founding_lib = static_library('founding', files('founding.c', 'identity.c', 'identity_file.c', 'joining.c'),
  include_directories: root)
founding = declare_dependency(link_with: founding_lib, include_directories: root,
  dependencies: [base, raft])

# What nodes say to each other before either believes the other.
libcrypto = dependency('libcrypto') # HMAC of the peers' secret
handshake_lib = static_library('handshake', files('frame.c', 'handshake.c'), include_directories: root,
  dependencies: [libcrypto])
handshake = declare_dependency(link_with: handshake_lib, include_directories: root,
  dependencies: [founding, libcrypto])

# Encrypted connections; on its own so that its test links it alone.
openssl = dependency('openssl')
tls_lib = static_library('tls', files('tls.c'), include_directories: root, dependencies: [openssl])
tls = declare_dependency(link_with: tls_lib, include_directories: root, dependencies: [base, openssl])

libev = meson.get_compiler('c').find_library('ev')
server_arguments = ['-DHAMOK_VERSION="' + meson.project_version() + '"']
server_dependencies = [replica, bootstrap_plan, config, disk, founding, handshake, tls, libev]
# Sanitizers bring an allocator of their own.
if get_option('b_sanitize') == 'none' and not get_option('fuzzing')
  server_arguments += '-DHAMOK_JEMALLOC=1'
  server_dependencies += meson.get_compiler('c').find_library('jemalloc')
endif

# Git's reflog changes with every commit and checkout.
reflog = []
if import('fs').exists(meson.project_source_root() / '.git') and find_program('git', required: false).found()
  path = run_command('git', '-C', meson.project_source_root(), 'rev-parse', '--path-format=absolute', '--git-path',
    'logs/HEAD', check: false).stdout().strip()
  if path != '' and import('fs').is_file(path)
    reflog += path
  endif
endif
commit_header = custom_target(output: 'commit.h', capture: true, depend_files: reflog,
  command: [find_program('write-commit'), meson.project_source_root()])
version_lib = static_library('version', 'version.c', commit_header, include_directories: root,
  c_args: '-DHAMOK_VERSION_MINOR=' + meson.project_version().split('.')[1])

server_sources = files(
  'acl_commands.c',
  'acl_log.c',
  'address.c',
  'admission.c',
  'bootstrap.c',
  'client.c',
  'clock_log.c',
  'client_commands.c',
  'output_limits.c',
  'cluster.c',
  'cluster_settings.c',
  'more_databases.c',
  'config_commands.c',
  'access.c',
  'text_file.c',
  'log_arguments.c',
  'evictor.c',
  'export.c',
  'export_file.c',
  'export_options.c',
  'export_skips.c',
  'offline_log.c',
  'file_access.c',
  'first_users.c',
  'greeter.c',
  'migrate_commands.c',
  'migration.c',
  'redis_log.c',
  'config_file.c',
  'connection_commands.c',
  'control.c',
  'credentials.c',
  'courier.c',
  'crash.c',
  'daemon.c',
  'debug_commands.c',
  'dumper.c',
  'halt_log.c',
  'import.c',
  'joint_settings.c',
  'info.c',
  'known_dumps.c',
  'listener.c',
  'marker_file.c',
  'membership.c',
  'memory_usage.c',
  'node_figures.c',
  'observer.c',
  'memory_commands.c',
  'observer_commands.c',
  'own_files.c',
  'peers.c',
  'peer_complaints.c',
  'peer_guests.c',
  'peer_introductions.c',
  'peer_links.c',
  'peer_port.c',
  'frame_queue.c',
  'raft_commands.c',
  'raft_member_commands.c',
  'raft_skip_commands.c',
  'login_log.c',
  'logins.c',
  'registry.c',
  'repair_log.c',
  'resolver.c',
  'restore.c',
  'role_log.c',
  'save_commands.c',
  'saver.c',
  'script_room.c',
  'probe_check.c',
  'probe_file.c',
  'scribe.c',
  'server.c',
  'server_commands.c',
  'server_state.c',
  'shard_commands.c',
  'sockets.c',
  'stop.c',
  'symbols.c',
  'tracking_commands.c',
  'trickle.c',
  'unsynced.c',
  'user_files.c',
  'user_lines.c',
  'verifier.c',
  'visits.c',
  'watchdog.c',
)
server_lib = static_library('server', server_sources, include_directories: root, link_with: version_lib,
  dependencies: server_dependencies, c_args: server_arguments)
server = declare_dependency(link_with: server_lib, include_directories: root,
  dependencies: server_dependencies, compile_args: server_arguments)

hamok_server = executable('hamok-server', 'main.c', include_directories: root,
  dependencies: server, install: true)
