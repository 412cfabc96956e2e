# The directives and their text: pure, so that tests and a fuzz target link them alone.
config_sources = files(
  'config/client_ports.c',
  'config/config.c',
  'config/config_lines.c',
  'config/config_loss.c',
  'config/module_lines.c',
  'config/slot_text.c',
  'config/config_record.c',
)
if units
  config_sources = run_command(write_units, config_sources, check: true).stdout().strip().split('\n')
endif
config_lib = static_library('config', config_sources, include_directories: root, override_options: cold_options)
config = declare_dependency(link_with: config_lib, include_directories: root, dependencies: [storages, libm])

# How the configurations of a new cluster's nodes are merged: pure as well.
bootstrap_plan_lib = static_library('bootstrap_plan', files('config/bootstrap_plan.c'), include_directories: root)
bootstrap_plan = declare_dependency(link_with: bootstrap_plan_lib, dependencies: [config, storages])

durable_file_lib = static_library('durable_file', files('os/durable_file.c', 'os/file_access.c',
    'os/clock.c', 'os/open_file.c', 'os/temporary_file.c', 'os/text_file.c'), include_directories: root)

# The disk's threads; on its own so that its test links it alone.
threads = dependency('threads')
disk_lib = static_library('disk', files('disk/append_file.c', 'disk/disk.c', 'disk/zero_pacer.c',
    'os/log.c', 'os/log_queue.c', 'os/priority.c',
    'os/shrink.c', 'os/thread.c'), include_directories: root,
  dependencies: [threads])
disk = declare_dependency(link_with: [disk_lib, durable_file_lib], include_directories: root,
  dependencies: [base, threads])

# Who a node is, and how nodes become a cluster.
founding_lib = static_library('founding', files('peer/founding.c', 'peer/identity.c', 'peer/identity_file.c', 'peer/joining.c',
    'peer/profile.c'),
  include_directories: root)
founding = declare_dependency(link_with: [founding_lib, durable_file_lib], include_directories: root,
  dependencies: [base, raft])

# What nodes say to each other before either believes the other.
libcrypto = dependency('libcrypto') # HMAC of the peers' secret
handshake_lib = static_library('handshake', files('peer/frame.c', 'peer/handshake.c'), include_directories: root,
  dependencies: [libcrypto])
handshake = declare_dependency(link_with: handshake_lib, include_directories: root,
  dependencies: [founding, libcrypto])

# The start-up state machine: pure as well.
startup_sources = files(
  'config/claim_directives.c',
  'config/log_arguments.c',
  'config/user_lines.c',
  'startup/configured.c',
  'startup/deferred_maxmemory.c',
  'startup/differences.c',
  'startup/edit_decision.c',
  'startup/edit_texts.c',
  'startup/edits.c',
  'startup/first_settings.c',
  'startup/first_source.c',
  'startup/first_users.c',
  'startup/machine.c',
  'startup/removal_votes.c',
  'startup/script_names.c',
  'startup/setting_values.c',
)
if units
  startup_sources = run_command(write_units, startup_sources, check: true).stdout().strip().split('\n')
endif
startup_lib = static_library('startup', startup_sources, include_directories: root, dependencies: [libcrypto],
  override_options: cold_options)
startup = declare_dependency(link_with: startup_lib, dependencies: [bootstrap_plan, libcrypto])

# Encrypted connections; on its own so that its test links it alone.
openssl = dependency('openssl')
tls_lib = static_library('tls', files('net/certificate_chain.c', 'net/tls.c'), include_directories: root,
  dependencies: [openssl])
tls = declare_dependency(link_with: [tls_lib, durable_file_lib], include_directories: root,
  dependencies: [base, openssl])

libev = meson.get_compiler('c').find_library('ev')

# Listening and connecting, which the agent shares.
net_lib = static_library('net', files('net/bind_names.c', 'net/connector.c', 'net/name_lookup.c', 'net/socket_owner.c',
    'net/sockets.c', 'os/file_job.c'), include_directories: root, override_options: cold_options)
net = declare_dependency(link_with: net_lib, dependencies: [tls, disk, libev])

server_arguments = ['-DHAMOK_VERSION="' + meson.project_version() + '"']
server_dependencies = [replica, sentinel, health, startup, bootstrap_plan, config, disk, founding, handshake, net]
if host_machine.cpu_family() == 'x86_64'
  server_dependencies += declare_dependency(link_with: static_library('hash_avx2', 'os/hash_avx2.c', c_args: '-mavx2',
    include_directories: root, dependencies: xxhash.partial_dependency(compile_args: true, includes: true)))
endif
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
  command: [find_program('os/write-commit'), meson.project_source_root()])
version_lib = static_library('version', 'os/version.c', commit_header, include_directories: root,
  c_args: '-DHAMOK_VERSION_MINOR=' + meson.project_version().split('.')[1])

server_sources = files(
  'acl/auth_cache.c',
  'acl/file_users.c',
  'acl/logins.c',
  'acl/user_files.c',
  'client/appearance.c',
  'client/client.c',
  'client/file_command.c',
  'client/hangups.c',
  'client/hold.c',
  'client/io_setup.c',
  'client/leader_notice.c',
  'client/listener.c',
  'client/release.c',
  'client/totals.c',
  'cluster/address_probe.c',
  'cluster/admission.c',
  'cluster/cluster.c',
  'cluster/config_transaction.c',
  'cluster/conflict.c',
  'cluster/membership.c',
  'cluster/node_figures.c',
  'cluster/own_address.c',
  'cluster/placement.c',
  'cluster/readiness.c',
  'cluster/profiles.c',
  'cluster/shard_contact.c',
  'cluster/shard_port.c',
  'cluster/status.c',
  'commands/acl_commands.c',
  'commands/backup_command.c',
  'commands/client_commands.c',
  'commands/client_filter.c',
  'commands/command_log_commands.c',
  'commands/claim_commands.c',
  'commands/cluster_setup.c',
  'commands/commands.c',
  'commands/config_commands.c',
  'commands/config_edits.c',
  'commands/config_store.c',
  'commands/connection_commands.c',
  'commands/debug_commands.c',
  'commands/hotkeys_commands.c',
  'commands/meet_command.c',
  'commands/memory_commands.c',
  'commands/migrate_commands.c',
  'commands/module_list.c',
  'commands/observer_commands.c',
  'commands/precheck_command.c',
  'commands/operation_task.c',
  'commands/psync_commands.c',
  'commands/raft_commands.c',
  'commands/raft_member_commands.c',
  'commands/raft_skip_commands.c',
  'commands/registry.c',
  'commands/replica_hooks.c',
  'commands/replicaof_commands.c',
  'commands/save_commands.c',
  'commands/server_commands.c',
  'commands/shard_commands.c',
  'commands/slot_migration_commands.c',
  'commands/tracking_commands.c',
  'commands/user_kill.c',
  'commands/user_validator.c',
  'commands/wait_commands.c',
  'config/config_file.c',
  'config/config_print.c',
  'config/daemon.c',
  'config/secret_files.c',
  'config/stdin_watch.c',
  'control/anonymous_gate.c',
  'control/cluster_directives.c',
  'control/cluster_settings.c',
  'control/control.c',
  'control/directive_check.c',
  'control/record_file.c',
  'control/secret_reload.c',
  'control/startup_driver.c',
  'control/stop.c',
  'control/witness.c',
  'disk/known_dumps.c',
  'disk/own_files.c',
  'disk/paced_writer.c',
  'export/check_dump.c',
  'export/convert_dump.c',
  'export/export.c',
  'export/export_cuts.c',
  'export/export_file.c',
  'export/export_list.c',
  'export/export_options.c',
  'export/export_replay.c',
  'export/export_skips.c',
  'export/export_source.c',
  'export/export_units.c',
  'export/merge_dumps.c',
  'export/recover.c',
  'history/archive.c',
  'history/catalog.c',
  'history/catalog_scan.c',
  'history/history.c',
  'history/restore_hold.c',
  'history/retention.c',
  'http/charts.c',
  'http/http.c',
  'http/info_values.c',
  'http/metrics.c',
  'http/quoted.c',
  'http/routes.c',
  'http/status_json.c',
  'io_threads/io_thread.c',
  'io_threads/io_threads.c',
  'io_threads/message_queue.c',
  'monitor/acl_log.c',
  'monitor/catch_up_log.c',
  'monitor/clock_warnings.c',
  'monitor/command_log.c',
  'monitor/elections.c',
  'monitor/halt_log.c',
  'monitor/health_report.c',
  'monitor/heavy_keys.c',
  'monitor/hotkeys.c',
  'monitor/info.c',
  'monitor/info_fields.c',
  'monitor/login_log.c',
  'monitor/member_status.c',
  'monitor/observer.c',
  'monitor/placeholder_log.c',
  'monitor/precheck.c',
  'monitor/outage.c',
  'monitor/repair_log.c',
  'monitor/role_log.c',
  'monitor/service_status.c',
  'monitor/shard_log.c',
  'monitor/source_info.c',
  'monitor/status_log.c',
  'monitor/witness_log.c',
  'net/credentials.c',
  'net/tls_worker.c',
  'os/crash.c',
  'os/exit_record.c',
  'os/fragmentation.c',
  'os/init_process.c',
  'os/memory_usage.c',
  'os/stopwatch.c',
  'os/symbols.c',
  'os/system_memory.c',
  'peer/address.c',
  'peer/frame_queue.c',
  'peer/host_table.c',
  'peer/peer_auth.c',
  'peer/peer_bootstrap.c',
  'peer/peer_errors.c',
  'peer/peer_links.c',
  'peer/peer_port.c',
  'peer/peer_shards.c',
  'peer/peer_silence.c',
  'peer/peers.c',
  'peer/watchdog.c',
  'persistence/aof_import.c',
  'persistence/backup_files.c',
  'persistence/backup_writer.c',
  'persistence/bootstrap_file.c',
  'persistence/data_rescue.c',
  'persistence/exit_check.c',
  'persistence/final_dump.c',
  'persistence/former_role.c',
  'persistence/import.c',
  'persistence/import_memory.c',
  'persistence/last_run.c',
  'persistence/logged_changes.c',
  'persistence/marker_file.c',
  'persistence/memory_only.c',
  'persistence/offline_log.c',
  'persistence/probe_check.c',
  'persistence/probe_file.c',
  'persistence/recovery_files.c',
  'persistence/restore.c',
  'persistence/saver.c',
  'persistence/shrink_watch.c',
  'persistence/snapshot_thread.c',
  'persistence/unsynced.c',
  'persistence/verifier.c',
  'psync/fork_guard.c',
  'psync/handover.c',
  'psync/link.c',
  'psync/own_command.c',
  'psync/min_replicas.c',
  'psync/psync.c',
  'psync/rdb_transfer.c',
  'replication/migrate_link.c',
  'replication/member_address.c',
  'replication/migration.c',
  'replication/promotion.c',
  'replication/promotion_guard.c',
  'replication/source.c',
  'replication/source_socket.c',
  'sentinel/sentinel.c',
  'sentinel/sentinel_access.c',
  'sentinel/sentinel_client.c',
  'sentinel/sentinel_listener.c',
  'sentinel/sentinel_view.c',
  'search/graph_files.c',
  'search/graph_io.c',
  'search/search_info.c',
  'search/search_log.c',
  'search/search_setup.c',
  'search/temporary_indexes.c',
  'shards/backup_replies.c',
  'shards/balance_replies.c',
  'shards/catch_up.c',
  'shards/member_list.c',
  'shards/migration_replies.c',
  'shards/migration_request.c',
  'shards/shard_map.c',
  'shards/shard_overview.c',
  'shards/shard_replies.c',
  'shards/shard_summary.c',
  'shards/shard_view.c',
  'busy.c',
  'server.c',
  'startup.c',
  'startup_identity.c',
  'state/defragmenter.c',
  'state/entry_room.c',
  'state/memory_release.c',
  'state/output_limits.c',
  'state/process_memory.c',
  'state/script_memory.c',
  'state/server_state.c',
  'state/startup_report.c',
  'state/submission.c',
  'state/volumes.c',
)

microhttpd = dependency('libmicrohttpd', version: '>=0.9.71', required: get_option('http'))
server_dependencies += microhttpd
server_sources += files(microhttpd.found() ? 'http/http_server.c' : 'http/http_server_disabled.c')
status_page = custom_target(output: 'status_page.h', capture: true,
  input: ['http/page/status.html', 'http/page/status.css', 'http/page/status.js'],
  command: [find_program('http/embed-page'), '@INPUT@'])

slabs_source = files('os/slabs.c')
slabs = declare_dependency(sources: slabs_source, dependencies: [base, threads])
server_settings = {'include_directories': root, 'dependencies': server_dependencies, 'c_args': server_arguments}
server_cold = []
if units
  cold = run_command(write_units, '--cold', server_sources, check: true).stdout().strip().split('\n')
  server_cold = static_library('server_cold', cold, status_page, kwargs: server_settings, override_options: cold_options,
    build_by_default: false).extract_all_objects(recursive: false)
  server_sources = run_command(write_units, '--hot', server_sources, check: true).stdout().strip().split('\n')
endif
if server_arguments.contains('-DHAMOK_JEMALLOC=1')
  server_sources += slabs_source
endif
server_lib = static_library('server', server_sources, status_page, objects: server_cold, link_with: version_lib,
  kwargs: server_settings)
server = declare_dependency(link_with: server_lib, include_directories: root,
  dependencies: server_dependencies, compile_args: server_arguments)

hamok_server = executable('hamok-server', 'main.c', include_directories: root,
  dependencies: server, install: true)
