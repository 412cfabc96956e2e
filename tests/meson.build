if get_option('tests') and not get_option('fuzzing')
  criterion = dependency('criterion')
  hiredis = dependency('hiredis')
  run_criterion = find_program('run-criterion')

  # One executable a module: tests/unit/test_<name>.c. A row: name, what it links.
  unit_tests = {
    'accounts': [storages],
    'append_file': [raft, disk],
    'aof': [storages],
    'appends': [base],
    'base': [base],
    'bitmaps': [storages],
    'bootstrap_plan': [bootstrap_plan],
    'backpressure': [replica],
    'sector_stamps': [raft],
    'cluster_mode': [replica],
    'command': [storages],
    'conditions': [storages],
    'config': [config],
    'crash': [server],
    'costs': [engine],
    'crc64': [base],
    'deliveries': [replica],
    'disk': [raft, disk],
    'disk_budget': [replica],
    'disk_space': [replica],
    'driver_calls': [replica],
    'engine': [engine],
    'founding': [founding],
    'gather': [replica],
    'glob': [base],
    'printable': [base],
    'psync': [replica],
    'handshake': [handshake],
    'geo': [storages, libm],
    'heap': [lua],
    'histogram': [base],
    'history': [base],
    'hold': [server],
    'http': [server],
    'hyperloglog': [storages],
    'integers': [base],
    'io_threads': [server],
    'journal': [raft],
    'sha1': [base],
    'sort_least': [base],
    'simulated_disk': [raft],
    'allowance': [storages],
    'deferral': [replica],
    'smallest_member': [replica],
    'dump': [storages],
    'value_digest': [storages],
    'backlog': [storages],
    'effects': [storages],
    'feeds': [storages],
    'emitter': [storages],
    'event_channels': [replica],
    'eviction': [storages],
    'events': [storages],
    'keys': [storages],
    'ledger': [base],
    'libraries': [storages],
    'lzf': [base],
    'halt': [replica],
    'level': [replica],
    'lua_power': [lua, libm],
    'lua_random': [lua],
    'lua_libraries': [lua],
    'deadline_tree': [storages],
    'field_expiry': [storages],
    'malformed': [replica],
    'map': [storages],
    'members': [raft],
    'news': [base],
    'number': [base, libm],
    'offset_index': [base],
    'operations': [replica],
    'packed': [base],
    'blocked': [replica],
    'pacing': [replica],
    'pause': [replica],
    'pre_vote': [replica],
    'prefetch': [replica],
    'priority': [disk],
    'profile': [founding],
    'queue': [storages],
    'queues': [storages],
    'raft': [raft],
    'raft_message': [raft],
    'rdb': [storages],
    'server_files': [storages],
    'reads': [replica],
    'provisional_login': [replica],
    'records': [storages],
    'refusal': [replica],
    'repair': [replica],
    'retention': [server],
    'replica': [replica],
    'replica_driver': [replica],
    'replica_members': [replica],
    'resp_parse_reply': [resp],
    'resp_reply': [resp],
    'resp_request': [resp],
    'rights': [replica],
    'score_tree': [storages],
    'scripted': [replica],
    'scripts': [storages],
    'sentinel': [sentinel],
    'set': [storages],
    'shard_entries': [storages],
    'shard_imports': [replica],
    'shard_migration': [replica],
    'shard_protocol': [replica],
    'shard_pubsub': [replica],
    'shard_replies': [server],
    'shard_state': [storages],
    'shard_views': [server],
    'snapshot': [replica],
    'sizes': [storages],
    'slot_index': [storages],
    'slot_transfer': [storages],
    'sort': [storages],
    'source': [replica],
    'source_simulation': [replica],
    'sorted_set': [storages, libm],
    'sorted_sets': [storages],
    'subscriptions': [replica],
    'stopwatch': [server],
    'stream_features': [storages],
    'streams': [storages],
    'slabs': [slabs],
    'table': [base],
    'time': [replica],
    'time_text': [config],
    'tls': [tls],
    'tracking': [replica],
    'transfer': [replica],
    'view': [storages],
    'paced_writer': [server],
    'user_files': [server],
    'users': [server],
    'waiters': [storages],
    'watch': [replica],
  }
  # What a test has besides its own file.
  command_lines = ['unit/storages_fixture.c', 'unit/view_box.c', 'unit/feed_model.c', 'unit/shadow.c']
  unit_sources = {
    'accounts': command_lines,
    'appends': ['simulator/appends.c'],
    'bitmaps': command_lines,
    'backpressure': ['unit/replica_box.c', 'simulator/disk.c'],
    'history': ['simulator/history.c', 'simulator/model.c'],
    'geo': command_lines,
    'hyperloglog': command_lines,
    'journal': ['simulator/disk.c'],
    'simulated_disk': ['simulator/disk.c'],
    'cluster_mode': ['unit/replica_box.c', 'simulator/disk.c'],
    'shard_entries': ['unit/shard_script.c', 'unit/view_box.c'],
    'shard_imports': ['unit/shard_box.c', 'unit/replica_box.c', 'simulator/disk.c'],
    'shard_migration': ['unit/shard_box.c', 'unit/replica_box.c', 'simulator/disk.c'],
    'shard_protocol': ['unit/shard_box.c', 'unit/replica_box.c', 'simulator/disk.c'],
    'shard_pubsub': ['unit/shard_box.c', 'unit/replica_box.c', 'simulator/disk.c'],
    'command': command_lines,
    'deliveries': ['unit/replica_box.c', 'simulator/disk.c'],
    'disk_space': ['unit/replica_box.c', 'simulator/disk.c'],
    'blocked': ['unit/replica_box.c', 'simulator/disk.c'],
    'rights': ['unit/replica_box.c', 'simulator/disk.c'],
    'pacing': ['unit/replica_box.c', 'simulator/disk.c'],
    'pause': ['unit/replica_box.c', 'simulator/disk.c'],
    'allowance': command_lines,
    'deferral': ['unit/replica_box.c', 'simulator/disk.c'],
    'smallest_member': ['unit/replica_box.c', 'simulator/disk.c'],
    'driver_calls': ['unit/replica_box.c', 'simulator/disk.c'],
    'dump': command_lines,
    'psync': command_lines,
    'value_digest': command_lines,
    'costs': ['bench/cost_box.c', 'bench/cost_cases.c'],
    'effects': command_lines,
    'feeds': command_lines,
    'emitter': command_lines,
    'event_channels': ['unit/replica_box.c', 'simulator/disk.c'],
    'eviction': command_lines,
    'events': command_lines,
    'engine': ['unit/engine_box.c'],
    'keys': command_lines,
    'ledger': ['torture/ledger.c'],
    'halt': ['unit/replica_box.c', 'simulator/disk.c'],
    'level': ['unit/replica_box.c', 'simulator/disk.c'],
    'lua_random': ['unit/lua_box.c'],
    'lua_libraries': ['unit/lua_box.c'],
    'field_expiry': command_lines,
    'malformed': ['unit/replica_box.c', 'simulator/disk.c'],
    'map': command_lines,
    'news': ['torture/news.c'],
    'operations': ['unit/replica_box.c', 'simulator/disk.c'],
    'queues': command_lines,
    'sizes': command_lines,
    'slot_index': command_lines,
    'slot_transfer': ['unit/view_box.c', 'unit/shadow.c'],
    'raft': ['unit/raft_box.c', 'unit/raft_chance.c', 'unit/scenario.c'],
    'rdb': command_lines + ['unit/rdb_text.c'],
    'conditions': command_lines,
    'records': command_lines,
    'reads': ['unit/replica_box.c', 'simulator/disk.c'],
    'pre_vote': ['unit/replica_box.c', 'simulator/disk.c'],
    'prefetch': ['unit/replica_box.c', 'simulator/disk.c'],
    'provisional_login': ['unit/replica_box.c', 'simulator/disk.c'],
    'refusal': ['unit/replica_box.c', 'simulator/disk.c'],
    'repair': ['unit/replica_box.c', 'simulator/disk.c'],
    'replica': ['unit/replica_box.c', 'simulator/disk.c'],
    'replica_driver': ['unit/replica_box.c', 'simulator/disk.c'],
    'replica_members': ['unit/replica_box.c', 'simulator/disk.c'],
    'scripted': ['unit/replica_box.c', 'simulator/disk.c'],
    'server_files': command_lines + ['unit/rdb_text.c'],
    'set': command_lines,
    'snapshot': ['unit/replica_box.c', 'simulator/disk.c'],
    'sort': command_lines,
    'source': ['unit/source_box.c', 'unit/replica_box.c', 'simulator/disk.c'],
    'source_simulation': ['simulator/source_model.c', 'unit/replica_box.c', 'simulator/disk.c'],
    'sorted_sets': command_lines,
    'time': ['unit/replica_box.c', 'simulator/disk.c'],
    'tracking': ['unit/replica_box.c', 'simulator/disk.c'],
    'stream_features': command_lines,
    'streams': command_lines,
    'subscriptions': ['unit/replica_box.c', 'simulator/disk.c'],
    'transfer': ['unit/replica_box.c', 'simulator/disk.c'],
    'view': command_lines,
    'waiters': command_lines,
    'watch': ['unit/replica_box.c', 'simulator/disk.c'],
  }
  # Tables of cases gain nothing from -O3, and compile in half the time without.
  quickly = ['optimization=1']
  helpers = {}
  foreach name, libraries : unit_tests
    own_helpers = []
    foreach source : unit_sources.get(name, [])
      if source not in helpers
        helpers += {source: static_library(source.underscorify(), source, include_directories: root,
          dependencies: [base, criterion, lua51.partial_dependency(compile_args: true)])}
      endif
      own_helpers += helpers[source]
    endforeach
    program = executable('test_' + name, 'unit/test_' + name + '.c', link_with: own_helpers,
      include_directories: root, dependencies: libraries + [criterion], override_options: quickly)
    test(name, run_criterion, args: [program], suite: 'unit', timeout: 300,
      env: {'TEST_DATA': meson.current_source_dir() / 'data',
        'TEST_SCENARIOS': meson.current_source_dir() / 'scenarios', 'SCRIPTS': meson.project_source_root() / 'scripts'})
    if name == 'source_simulation'
      test('source_simulation_long', run_criterion, args: [program], suite: ['unit', 'long'], timeout: 900,
        env: {'SOURCE_SEEDS': '3000'})
    endif
    if name == 'journal'
      test('journal_of_cells', run_criterion, args: [program], suite: 'unit', timeout: 300,
        env: {'HAMOK_TEST_CELLS': 'yes'})
    endif
  endforeach

  # The log's writes and syncs a second, and its replay: built on demand, not a test.
  executable('bench_journal', 'bench/bench_journal.c', include_directories: root,
    dependencies: [raft, disk], build_by_default: false)

  # CPU time per charged unit, for everything that a script can do: built on demand, not a test.
  executable('bench_costs', 'bench/bench_costs.c', 'bench/cost_box.c', 'bench/cost_cases.c',
    include_directories: root,
    dependencies: [engine, meson.get_compiler('c').find_library('jemalloc', required: false)],
    build_by_default: false)

  # Nanoseconds per command: built on demand, not a test.
  executable('bench_storages', 'bench/bench_storages.c', include_directories: root,
    dependencies: [storages, slabs, meson.get_compiler('c').find_library('jemalloc', required: false)],
    build_by_default: false)

  subdir('cluster')
  subdir('simulator')
  subdir('generator')
  subdir('torture')
  subdir('package')
  subdir('containers')
  subdir('purity')
  subdir('versions')
  subdir('bench')
  test('corpus', find_program('corpus/test_corpus.py'), suite: 'source')
endif

if get_option('tests') or get_option('fuzzing')
  subdir('fuzz')
endif
