machine = declare_dependency(sources: files('machine.c')) # of another kind than this one

# Real processes: each test starts its own servers on free ports, in a directory of its own. A row:
# the test's name, what it links besides. They mostly wait, so scripts/test runs three programs at a
# time, and each program three of its tests.
cluster_tests = {
  'server': [],
  'backups': [],
  'restore': [],
  'busy': [],
  'configurations': [],
  'damage': [],
  'eviction': [],
  'founding': [],
  'import': [],
  'kill': [],
  'operations': [],
  'members': [],
  'names': [machine],
  'network': [machine],
  'output': [],
  'peer_port': [],
  'pipelines': [],
  'shown': [],
  'snapshots': [],
  'three': [],
  'versions': [],
  'transfer': [],
}

# These exercise the server's threads, so scripts/test --full runs them under TSan.
threaded = ['backups', 'busy', 'disk', 'names', 'snapshots', 'transfer']
# These move much data or start many nodes. Sanitizers run them only in scripts/test --long.
heavy = ['damage', 'founding', 'kill', 'operations', 'pipelines', 'shown', 'three', 'transfer']

server_built = '-DHAMOK_SERVER_BUILT="@0@"'.format(hamok_server.full_path())
harness_uses = [base, criterion, hiredis, dependency('threads')]
harness_lib = static_library('harness', 'harness.c', include_directories: root, dependencies: harness_uses,
  c_args: server_built)
harness = declare_dependency(link_with: harness_lib, include_directories: root, compile_args: server_built,
  dependencies: harness_uses)

foreach name, libraries : cluster_tests
  program = executable('test_cluster_' + name, 'test_' + name + '.c', dependencies: libraries + [harness],
    override_options: quickly)
  test('cluster_' + name, run_criterion, args: [program, '--jobs', '3'], timeout: 240,
    suite: ['cluster'] + (name in threaded ? ['threaded'] : []) + (name in heavy ? ['heavy'] : []),
    depends: hamok_server)
endforeach

# With a library in front of libc, which notes the moments of system calls or lets them fail; a
# sanitizer wants to be there itself. A row: the test's name, its library.
if get_option('b_sanitize') == 'none'
  other_strtod = shared_library('other_strtod', 'other_strtod.c')
  foreach name, library_name : {'trace': 'tracer', 'disk': 'faulty_disk', 'clocks': 'shifted_clock'}
    library = shared_library(library_name, library_name + '.c')
    if name == 'trace'
      test('durable_files', find_program('test-durable-files'), suite: ['cluster', 'once'], timeout: 200,
        args: [hamok_server, library])
    endif
    if name == 'clocks'
      test('point_in_time_long', find_program('test-history'), suite: ['cluster', 'once', 'long'], timeout: 600,
        args: [hamok_server, '--long', library])
    endif
    program = executable('test_cluster_' + name, 'test_' + name + '.c', dependencies: harness,
      c_args: '-DHAMOK_@0@="@1@"'.format(library_name.to_upper(), library.full_path()), override_options: quickly)
    test('cluster_' + name, run_criterion, args: [program, '--jobs', '3'], timeout: 240,
      suite: ['cluster'] + (name in threaded ? ['threaded'] : []), depends: [hamok_server, library])
    if name == 'disk'
      test('witness_long', find_program('test-witness'), suite: ['cluster', 'once', 'long'], timeout: 400,
        args: [hamok_server, '--long', library, other_strtod])
      test('unknown_users', find_program('test-unknown-users'), suite: ['cluster', 'once'], timeout: 300,
        args: [hamok_server, library])
      test('loading', find_program('test-loading'), suite: ['cluster', 'once'], timeout: 200,
        args: [hamok_server, library])
      test('gateway_disk', find_program('test-gateway-limits'), suite: ['cluster', 'once'], timeout: 300,
        args: [hamok_server, library])
      test('cluster_backup', find_program('test-cluster-backup'), suite: ['cluster', 'once'], timeout: 300,
        args: [hamok_server, library])
      test('cluster_backup_long', find_program('test-cluster-backup'), suite: ['cluster', 'once', 'long'], timeout: 400,
        args: [hamok_server, library, '--long'])
    endif
    if name == 'disk' and microhttpd.found()
      test('status_page', find_program('test-status-page'), suite: ['cluster', 'once', 'long'], timeout: 400,
        args: [hamok_server, library])
      test('witness_discovery', find_program('test-witness-discovery'), suite: ['cluster', 'once'], timeout: 300,
        args: [hamok_server, library, other_strtod])
      test('witness_discovery_long', find_program('test-witness-discovery'), timeout: 400,
        suite: ['cluster', 'libraries', 'once', 'long'],
        args: [hamok_server, library, other_strtod, '--long', meson.project_build_root() / 'npm'])
      test('stalled_disk_reports', find_program('test-stalled-disk'), suite: ['cluster', 'once'], timeout: 300,
        args: [hamok_server, library])
      test('stalled_disk_long', find_program('test-stalled-disk'), suite: ['cluster', 'once', 'long'], timeout: 400,
        args: [hamok_server, library, '--long'])
    endif
  endforeach
  test('lua_probe', find_program('test-lua-probe'), suite: 'cluster', timeout: 200, args: [hamok_server, other_strtod])
  failing_step = shared_library('failing_step', 'failing_step.c')
  test('recover_interrupted', find_program('test-recover'), suite: ['cluster', 'once'], timeout: 200,
    args: [hamok_server, '--interrupted', failing_step])
  test('recover_interrupted_long', find_program('test-recover'), suite: ['cluster', 'once', 'long'], timeout: 400,
    args: [hamok_server, '--interrupted', '--long', failing_step])
endif

# On machines with less room for a process; a sanitizer's build would need more.
if get_option('b_sanitize') == 'none'
  program = executable('test_cluster_machine', 'test_machine.c', dependencies: harness,
    c_args: '-DHAMOK_CONFINED="@0@"'.format(meson.current_source_dir() / 'confined'), override_options: quickly)
  test('cluster_machine', run_criterion, args: [program, '--jobs', '3'], suite: 'cluster', timeout: 120, depends: hamok_server)
endif

# Mostly waits for peers and name servers. Sanitizers see the same code in 'members' and 'names'.
program = executable('test_cluster_lifecycle', 'test_lifecycle.c', dependencies: [machine, harness],
  override_options: quickly)
test('cluster_lifecycle', run_criterion, args: [program, '--jobs', '4'], suite: ['cluster', 'once'], timeout: 120,
  depends: hamok_server)
test('containers', find_program('test-containers'), suite: ['cluster', 'once'], timeout: 200, args: [hamok_server])

# On small volumes. They write gigabytes, so only the release build runs them.
program = executable('test_cluster_volume', 'test_volume.c', dependencies: harness, override_options: quickly)
test('cluster_volume', run_criterion, args: [program, '--jobs', '2'], suite: ['cluster', 'once', 'full'],
  timeout: 200, is_parallel: false, depends: hamok_server)

# With a cap on each process's memory, which a sanitizer would exceed.
if get_option('b_sanitize') == 'none'
  test('maxmemory', find_program('test-maxmemory'), suite: ['cluster', 'once', 'full'], timeout: 400,
    args: [hamok_server], is_parallel: false)
  test('memory_limit', find_program('test-memory-limit'), suite: ['cluster', 'once', 'full'], timeout: 600,
    args: [hamok_server])
  test('memory_limit_long', find_program('test-memory-limit'), suite: ['cluster', 'once', 'long'], timeout: 1800,
    args: [hamok_server, '--long'])
  test('cache', find_program('test-cache'), suite: ['cluster', 'once'], timeout: 300, args: [hamok_server])
endif

# What people use, while the leader is killed and comes back. Skipped, loudly, without npm. Its own suite, too: it
# reaches no other threads of the server than the tests above.
libraries_too = ['cluster', 'libraries', 'full']
foreach library : ['python', 'redis', 'ioredis']
  test('clients_' + library, find_program('test-clients'), timeout: 300,
    suite: library == 'python' ? ['cluster', 'libraries'] : libraries_too,
    args: [hamok_server, library, meson.project_build_root() / 'npm'])
endforeach
test('bullmq', find_program('test-bullmq'), suite: libraries_too, timeout: 300,
  args: [hamok_server, meson.project_build_root() / 'npm'])
test('locks', find_program('test-bullmq'), suite: libraries_too, timeout: 300,
  args: [hamok_server, meson.project_build_root() / 'npm', 'locks.mjs'])
test('search_clients', find_program('test-search-clients'), suite: libraries_too + ['once'], timeout: 300,
  args: [hamok_server, meson.project_build_root() / 'npm'])
test('search_frameworks', find_program('test-search-clients'), suite: libraries_too + ['once', 'long'], timeout: 900,
  args: [hamok_server, meson.project_build_root() / 'npm', '--long'])
test('jobs', find_program('test-jobs'), suite: libraries_too, timeout: 200, args: [hamok_server])
test('leader_notice', find_program('test-leader-notice'), suite: ['cluster', 'once'], timeout: 200,
  args: [hamok_server])

# The event loop and the disk. A sanitizer's runtime opens files of its own.
test('loop_and_disk', find_program('test-loop-and-disk'), suite: ['cluster', 'threaded'], timeout: 200,
  args: [hamok_server])
if microhttpd.found()
  test('loop_and_disk_traced', find_program('test-loop-and-disk'), suite: ['cluster', 'once'], timeout: 300,
    args: [hamok_server, '--traced'])
endif

# The Sentinel ports.
test('sentinel_ports', find_program('test-sentinel'), suite: 'cluster', timeout: 200, args: [hamok_server])
test('java_clients', find_program('test-java-clients'), suite: ['cluster', 'once'], timeout: 300, args: [hamok_server])
test('sentinel_ports_slow', find_program('test-sentinel'), suite: ['cluster', 'once', 'long'], timeout: 200,
  args: [hamok_server, '--slow'])
test('sentinel_replies', find_program('test-sentinel-replies'), suite: ['cluster', 'once', 'full'], timeout: 200,
  args: [hamok_server])
foreach name : ['redis_8', 'valkey']
  test('sentinel_replies_' + name, find_program('test-sentinel-replies'), suite: ['cluster', 'once', 'long'],
    timeout: 200, args: [hamok_server, 'HAMOK_' + name.to_upper()])
endforeach
foreach name, options : {'': [], '_thorough': ['--thorough'], '_tls': ['--thorough', '--tls']}
  test('sentinel_clients' + name, find_program('test-sentinel-clients'), timeout: 400,
    suite: ['cluster', 'libraries', 'once', name == '' ? 'full' : 'long'],
    args: [hamok_server, meson.project_build_root() / 'npm'] + options)
endforeach
foreach name, variable : {'': [], '_redis_8': ['HAMOK_REDIS_8'], '_valkey': ['HAMOK_VALKEY']}
  test('move_in_and_out' + name, find_program('test-move-in-and-out'), timeout: 400,
    suite: ['cluster', 'libraries', 'once', name == '' ? 'full' : 'long'],
    args: [hamok_server, meson.project_build_root() / 'npm'] + variable)
endforeach

# Redis Cluster's clients and tools. HAMOK_REDIS_8 and HAMOK_VALKEY name the newer servers.
foreach name, options : {'': [], '_thorough': ['--thorough']}
  test('cluster_clients' + name, find_program('test-cluster-clients'), timeout: 400,
    suite: ['cluster', 'libraries', 'once', name == '' ? 'full' : 'long'],
    args: [hamok_server, meson.project_build_root() / 'npm'] + options)
endforeach
foreach name, variable : {'': [], '_redis_8': ['HAMOK_REDIS_8'], '_valkey': ['HAMOK_VALKEY']}
  test('cluster_tools' + name, find_program('test-cluster-tools'), timeout: 200,
    suite: ['cluster', 'once', name == '' ? 'full' : 'long'], args: [hamok_server] + variable)
  test('cluster_migration' + name, find_program('test-cluster-migration'), timeout: 200,
    suite: ['cluster', 'once', 'long'], args: [hamok_server] + variable)
endforeach
foreach name, options : {'': [], '_thorough': ['--thorough'], '_valkey': ['--thorough', '--valkey']}
  test('rebalance' + name, find_program('test-rebalance'), timeout: 600,
    suite: ['cluster', 'libraries', 'once', name == '' ? 'full' : 'long'],
    args: [hamok_server, meson.project_build_root() / 'npm'] + options)
endforeach

# Standalone clients and job queues while the shards change.
test('standalone_clients', find_program('test-standalone-clients'), suite: ['cluster', 'libraries', 'once'],
  timeout: 300, args: [hamok_server])
test('standalone_clients_long', find_program('test-standalone-clients'), timeout: 1200,
  suite: ['cluster', 'libraries', 'once', 'long'], args: [hamok_server, '--long', meson.project_build_root() / 'npm'])

# scripts/move-in.
test('move_in_cluster', find_program('test-move-in-cluster'), timeout: 400, suite: ['cluster', 'once', 'full'],
  args: [hamok_server])
foreach name, variable : {'_slow': [], '_redis_8': ['HAMOK_REDIS_8'], '_valkey': ['HAMOK_VALKEY']}
  test('move_in_cluster' + name, find_program('test-move-in-cluster'), timeout: 900,
    suite: ['cluster', 'once', 'long'], args: [hamok_server, '--slow'] + variable)
endforeach

# Following a Redis with REPLICAOF.
test('source_link', find_program('test-source'), suite: 'cluster', timeout: 300, args: [hamok_server])
test('source_data', find_program('test-source-data'), suite: ['corpus', 'once', 'full'], timeout: 300,
  args: [hamok_server])
foreach name, source : {'': [], '_redis_6': ['--source', 'HAMOK_REDIS_6'], '_redis_8': ['--source', 'HAMOK_REDIS_8'],
                        '_valkey': ['--source', 'HAMOK_VALKEY']}
  test('source_link_slow' + name, find_program('test-source'), suite: ['cluster', 'once', 'long'], timeout: 600,
    args: [hamok_server, '--slow'] + source)
  test('source_corpus' + name, find_program('test-source-data'), suite: ['corpus', 'once', 'long'], timeout: 1800,
    args: [hamok_server, '--corpus', '--sequences', '300'] + source)
endforeach

test('indirect_access', find_program('test-indirect-access'), suite: ['cluster', 'users'], timeout: 200,
  args: [hamok_server])
test('users', find_program('test-users'), suite: ['cluster', 'users'], timeout: 200, args: [hamok_server])
test('renamed', find_program('test-renamed'), suite: ['cluster', 'users'], timeout: 200, args: [hamok_server])
test('doors', find_program('test-doors'), suite: ['cluster', 'users'], timeout: 200, args: [hamok_server])
test('secrets', find_program('test-secrets'), suite: ['cluster', 'users'], timeout: 200, args: [hamok_server])
test('connection_state', find_program('test-connection-state'), suite: ['cluster', 'users'], timeout: 200,
  args: [hamok_server])
test('logins', find_program('test-logins'), suite: ['cluster', 'users'], timeout: 200, args: [hamok_server])
test('user_files', find_program('test-user-files'), suite: ['cluster', 'users', 'heavy'], timeout: 200,
  args: [hamok_server])
test('config_edits', find_program('test-config-edits'), suite: ['cluster', 'users'], timeout: 200, args: [hamok_server])
foreach name : ['databases', 'server-options', 'typed-names', 'stream-pipelines', 'waiting-commands']
  test(name.underscorify(), find_program('test-' + name), suite: 'cluster', timeout: 200, args: [hamok_server])
endforeach
test('disconnects', find_program('test-disconnects'), suite: 'cluster', timeout: 200, args: [hamok_server])
test('cluster_mode_nodes', find_program('test-cluster-mode'), suite: ['cluster', 'once'], timeout: 200,
  args: [hamok_server])
foreach name : ['cluster-queries', 'acl-rules', 'config-mistakes']
  test(name.underscorify(), find_program('test-' + name), suite: 'cluster', timeout: 200, args: [hamok_server])
endforeach
test('acl_rules_redis_8', find_program('test-acl-rules'), suite: ['cluster', 'once', 'long'], timeout: 200,
  args: [hamok_server, 'HAMOK_REDIS_8'])
test('stop_redirects', find_program('test-stop-redirects'), suite: ['cluster', 'once'], timeout: 200,
  args: [hamok_server])
test('stop_redirects_slow', find_program('test-stop-redirects'), suite: ['cluster', 'once', 'long'], timeout: 200,
  args: [hamok_server, '--slow'])
test('standalone_ports', find_program('test-standalone-ports'), suite: 'cluster', timeout: 200, args: [hamok_server])
test('shard_commands', find_program('test-shard-commands'), suite: ['cluster', 'once'], timeout: 200,
  args: [hamok_server])
test('shard_commands_valkey', find_program('test-shard-commands-valkey'), suite: ['cluster', 'once', 'long'],
  timeout: 300, args: [hamok_server])
test('shard_links', find_program('test-shard-links'), suite: 'cluster', timeout: 300, args: [hamok_server])
test('shard_meet', find_program('test-shard-links'), suite: ['cluster', 'once'], timeout: 200,
  args: [hamok_server, '--meet'])
test('shard_passwords', find_program('test-shard-passwords'), suite: ['cluster', 'once'], timeout: 200,
  args: [hamok_server])
test('shard_links_slow', find_program('test-shard-links'), suite: ['cluster', 'once', 'long'], timeout: 400,
  args: [hamok_server, '--slow'])
test('shard_pubsub_nodes', find_program('test-shard-pubsub'), suite: ['cluster', 'once'], timeout: 200,
  args: [hamok_server])
test('shard_imports_nodes', find_program('test-shard-imports'), suite: ['cluster', 'once'], timeout: 200,
  args: [hamok_server])
test('shard_catalog_nodes', find_program('test-shard-catalog'), suite: ['cluster', 'libraries', 'once'], timeout: 200,
  args: [hamok_server])
test('gateway_listeners', find_program('test-gateway-listeners'), suite: ['cluster', 'once'], timeout: 300,
  args: [hamok_server])
test('gateway_listener_libraries', find_program('test-gateway-listeners'), suite: libraries_too + ['once'],
  timeout: 300, args: [hamok_server, '--libraries', meson.project_build_root() / 'npm'])
test('gateway', find_program('test-gateway'), suite: ['cluster', 'once'], timeout: 300, args: [hamok_server])
test('gateway_limits', find_program('test-gateway-limits'), suite: ['cluster', 'once'], timeout: 300,
  args: [hamok_server])
test('gateway_limits_long', find_program('test-gateway-limits'), suite: ['cluster', 'once', 'long'], timeout: 300,
  args: [hamok_server, '--long'])
test('shard_indexes', find_program('test-shard-indexes'), suite: ['cluster', 'once'], timeout: 200,
  args: [hamok_server])
test('shard_balancing_nodes', find_program('test-shard-balancing'), suite: ['cluster', 'once'], timeout: 300,
  args: [hamok_server])
test('all_keys_nodes', find_program('test-all-keys'), suite: ['cluster', 'once'], timeout: 200, args: [hamok_server])
test('shard_keys', find_program('test-shard-keys'), suite: ['cluster', 'once'], timeout: 200, args: [hamok_server])
test('shard_claims_nodes', find_program('test-shard-claims'), suite: ['cluster', 'once'], timeout: 300,
  args: [hamok_server])
test('cluster_replies', find_program('test-cluster-replies'), suite: ['cluster', 'once'], timeout: 200,
  args: [hamok_server])
test('cluster_replies_redis_8', find_program('test-cluster-replies'), suite: ['cluster', 'once', 'long'],
  timeout: 200, args: [hamok_server, 'HAMOK_REDIS_8'])
test('bootstrap', find_program('test-bootstrap'), suite: ['cluster', 'users'], timeout: 200, args: [hamok_server])
test('catch_up_slow_link', find_program('test-catch-up'), suite: ['cluster', 'once'], timeout: 300,
  args: [hamok_server])
test('export', find_program('test-export'), suite: 'cluster', timeout: 200, args: [hamok_server])
test('recover', find_program('test-recover'), suite: 'cluster', timeout: 200, args: [hamok_server])
test('recover_shards', find_program('test-recover'), suite: ['cluster', 'once'], timeout: 200,
  args: [hamok_server, '--shards'])
test('witness_processes', find_program('test-witness'), suite: 'cluster', timeout: 300, args: [hamok_server])
test('own_address', find_program('test-own-address'), suite: 'cluster', timeout: 200, args: [hamok_server])
test('redis_habits', find_program('test-redis-habits'), suite: 'cluster', timeout: 200, args: [hamok_server])
test('transaction_order', find_program('test-transaction-order'), suite: 'cluster', timeout: 200, args: [hamok_server])
test('point_in_time', find_program('test-history'), suite: ['cluster', 'once'], timeout: 300, args: [hamok_server])
test('examples', find_program('test-examples'), suite: ['cluster', 'heavy'], timeout: 200, args: [hamok_server])
test('recipes', find_program('test-recipes'), suite: ['cluster', 'once'], timeout: 200, args: [hamok_server])
foreach page : ['filters', 'json']
  test('page_' + page, find_program('test-page'), suite: ['cluster', 'once'], timeout: 200,
    args: [hamok_server, 'docs/reference/' + page + '.md'])
endforeach
test('standalone_databases', find_program('test-whole-databases'), suite: 'cluster', timeout: 200,
  args: [hamok_server])
test('examples_shards', find_program('test-examples'), suite: ['cluster', 'once', 'full'], timeout: 300,
  args: [hamok_server, '--shards'])
test('tls', find_program('test-tls'), suite: ['cluster', 'threaded'], timeout: 200, args: [hamok_server])
test('io_threads_server', find_program('test-io-threads'), suite: ['cluster', 'threaded'], timeout: 200,
  args: [hamok_server])
test('certificates', find_program('test-certificates'), suite: 'cluster', timeout: 200, args: [hamok_server])
if not microhttpd.found()
  test('http_disabled', hamok_server, suite: ['cluster', 'once'], should_fail: true,
    args: ['--http-port', '9121', '--check-config'])
else
  test('http_port', find_program('test-http'), suite: ['cluster', 'threaded'], timeout: 200, args: [hamok_server])
  test('http_timeouts', find_program('test-http'), suite: ['cluster', 'once', 'full'], timeout: 200,
    args: [hamok_server, '--timeouts'])
  test('no_candidate', find_program('test-priority'), suite: ['cluster', 'once'], timeout: 200, args: [hamok_server])
  test('metrics', find_program('test-metrics'), suite: ['cluster', 'once'], timeout: 200, args: [hamok_server])
  test('shard_overview_processes', find_program('test-shard-overview'), suite: ['cluster', 'once'], timeout: 200,
    args: [hamok_server])
  test('search_node_processes', find_program('test-search-node'), suite: 'cluster', timeout: 300,
    args: [hamok_server, get_option('b_sanitize') == 'none' ? [] : ['--sanitized']])
  test('search_cursors', find_program('test-search-cursors'), suite: 'cluster', timeout: 200, args: [hamok_server])
  test('search_graphs_processes', find_program('test-search-graphs'), suite: 'cluster', timeout: 300,
    args: [hamok_server, get_option('b_sanitize') == 'none' ? [] : ['--sanitized']])
  test('prometheus', find_program('test-prometheus'), suite: ['cluster', 'once', 'long'], timeout: 400,
    args: [hamok_server])
endif
test('user_text', find_program('test-user-text'), suite: 'cluster', timeout: 200, args: [hamok_server])
test('workers', find_program('test-workers'), suite: libraries_too, timeout: 200, args: [hamok_server])
test('crashes', find_program('test-crashes'), suite: 'cluster', timeout: 200, args: [hamok_server])
test('script_values', find_program('test-script-values'), suite: 'cluster', timeout: 120, args: [hamok_server])
# These measure or limit memory, which a sanitizer would distort.
test('script_cache', find_program('test-script-cache'), suite: ['cluster', 'once'], timeout: 120,
  args: [hamok_server])
test('large_scripts', find_program('test-large-scripts'), suite: ['cluster', 'once', 'full'], timeout: 300,
  args: [hamok_server])
test('script_limits', find_program('test-script-limits'), suite: ['cluster', 'once', 'full'], timeout: 300,
  args: [hamok_server])
test('replies', find_program('test-replies'), suite: ['cluster', 'once'], timeout: 200, args: [hamok_server])
test('maxmemory_clients', find_program('test-client-memory'), suite: ['cluster', 'once'], timeout: 300,
  args: [hamok_server])
test('maxmemory_clients_long', find_program('test-client-memory'), suite: ['cluster', 'once', 'long'], timeout: 900,
  args: [hamok_server, '--long'])
test('skips', find_program('test-skips'), suite: ['cluster', 'heavy'], timeout: 300, args: [hamok_server])
test('migrate', find_program('test-migrate'), suite: ['cluster', 'threaded'], timeout: 200, args: [hamok_server])

# JSON, filters and sketches with Hamok's other features.
foreach name : ['features', 'replicas', 'backups']
  test('module_' + name, find_program('test-module-' + name), suite: ['cluster', 'once'], timeout: 200,
    args: [hamok_server])
endforeach

# Real replicas behind Hamok. HAMOK_REDIS_8 and HAMOK_VALKEY name the newer servers.
psync = find_program('test-psync')
psync_data = find_program('test-psync-data')
test('psync_links', psync, suite: ['cluster', 'threaded'], timeout: 200, args: [hamok_server, 'backups', 'protocol'])
test('psync_replicas', psync, suite: ['cluster', 'once', 'full'], timeout: 300,
  args: [hamok_server, 'wait', 'output_limit', 'slow_transfers', 'unsynced_restart', 'partial_sync', 'field_expiry',
    'valkey_library', 'failover'])
test('psync_data', psync_data, suite: ['corpus', 'once', 'full'], timeout: 300, args: [hamok_server])
foreach name, replica_option : {'redis_7': [], 'redis_8': ['--replica', 'HAMOK_REDIS_8'], 'valkey': ['--replica', 'HAMOK_VALKEY']}
  test('psync_all_' + name, psync, suite: ['cluster', 'long'] + (name == 'redis_7' ? [] : ['once']), timeout: 600,
    args: [hamok_server] + replica_option)
  test('psync_data_' + name, psync_data, suite: ['corpus', 'once', 'long'], timeout: 1200,
    args: [hamok_server, '--corpus', '--sequences', '400'] + replica_option)
  test('psync_arguments_' + name, find_program('test-psync-arguments'), suite: ['corpus', 'once', 'long'],
    timeout: 600, args: [hamok_server] + replica_option)
endforeach

# What Redis answers (tests/corpus), asked of one node and of a follower of three: one command after
# another, so the disk is memory where the system has such a directory. Most of the time they listen whether
# more comes than should, so both run at once.
foreach kind, suites : {'one': ['heavy'], 'follower': ['full', 'heavy']}
  test('corpus_' + kind, find_program('test-corpus'), args: [hamok_server, kind], suite: ['corpus'] + suites,
    timeout: 900, priority: 1)
  test('corpus_redis_8_' + kind, find_program('test-corpus'), args: [hamok_server, kind, '--redis-8'],
    suite: ['corpus', 'once'] + (kind == 'one' ? [] : ['long']), timeout: 900, priority: 1)
  test('corpus_modules_' + kind, find_program('test-corpus'), args: [hamok_server, kind, '--modules'],
    suite: ['corpus'] + (kind == 'one' ? [] : ['once', 'full']), timeout: 900, priority: 1)
endforeach
test('modules', find_program('test-modules'), suite: 'cluster', timeout: 300, args: [hamok_server])
test('reported_version', find_program('test-reported-version'), suite: 'cluster', timeout: 300, args: [hamok_server])
test('json_suites', find_program('test-json-suites'), suite: ['corpus', 'once'], timeout: 200, args: [hamok_server])
test('module_dumps', find_program('../migration/test-module-dumps'), suite: 'corpus', timeout: 200,
  args: [hamok_server])

# Random commands, the same in each run, put to Debian's redis-server and to ours.
test('compare', find_program('../../scripts/compare'), args: ['--server', hamok_server], suite: 'corpus', timeout: 300)
test('compare_judge', find_program('../compare/test-judge'), args: [hamok_server], suite: 'corpus', timeout: 300)

# Random pipelines that change their connection's state, compared in the same way.
foreach name, options : {'': [], '_long': ['--pipelines', '3000'],
                         '_io_threads': ['--seed', '5000', '--pipelines', '1000', '--', '--io-threads', '2']}
  test('random_pipelines' + name, find_program('test-random-pipelines'), args: [hamok_server] + options,
    suite: ['corpus'] + (name == '' ? [] : ['once', 'long']), timeout: 900)
endforeach

# The same on the standalone port of three shards, while slots move.
test('random_pipelines_shards', find_program('test-random-pipelines'), suite: ['corpus', 'once'], timeout: 300,
  args: [hamok_server, '--shards', '0', '--pipelines', '20'])
foreach database : ['0', '1']
  foreach order : ['connection', 'slot']
    test('random_pipelines_shards_@0@_@1@'.format(database, order), find_program('test-random-pipelines'),
      suite: ['corpus', 'once', 'long'], timeout: 1200,
      args: [hamok_server, '--shards', database, '--pipelines', '500', '--', '--standalone-pipeline-order', order])
  endforeach
endforeach

# Append-only files of Debian's redis-server: the corpus and random commands, errors, permissions.
test('aof_import', find_program('test-aof-import'), suite: ['corpus', 'once', 'full'], timeout: 300,
  args: [hamok_server], priority: 1)

# The directories of Redis Cluster nodes and replicas; dumps with module records or of a newer version.
foreach name, variable : {'': [], '_redis_8': ['HAMOK_REDIS_8'], '_valkey': ['HAMOK_VALKEY']}
  test('image_swap' + name, find_program('test-image-swap'), timeout: 300,
    suite: ['cluster', 'once'] + (name == '' ? [] : ['long']), args: [hamok_server] + variable)
endforeach
test('foreign_dumps', find_program('test-foreign-dumps'), suite: 'cluster', timeout: 200, args: [hamok_server])

# The recorded files of Redis 8 and Valkey 9, and --convert-dump.
test('migration', find_program('../migration/test-files'), suite: 'corpus', timeout: 300, args: [hamok_server])

# Our RDB files and Debian's redis-server's, each loaded by the other.
rdb_tool = executable('rdb_tool', 'rdb_tool.c', include_directories: root, dependencies: [storages,
  meson.get_compiler('c').find_library('jemalloc', required: false)])
test('rdb', find_program('test-rdb'), suite: 'corpus', timeout: 300, args: [rdb_tool])
