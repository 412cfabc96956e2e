simulate = executable('simulate',
  [
    'appending.c',
    'appends.c',
    'caching.c',
    'checks.c',
    'clients.c',
    'cluster_mode.c',
    'counting.c',
    'crashing.c',
    'damage.c',
    'dialogue.c',
    'disk.c',
    'evicting.c',
    'faults.c',
    'flavours.c',
    'granting.c',
    'hanging.c',
    'history.c',
    'jobs.c',
    'members.c',
    'model.c',
    'network.c',
    'node.c',
    'pausing.c',
    'planted.c',
    'presence.c',
    'publishing.c',
    'replicating.c',
    'roles.c',
    'searching.c',
    'shards/all_keys.c',
    'shards/backups.c',
    'shards/catalogs.c',
    'shards/channels.c',
    'shards/claims.c',
    'shards/coordinator.c',
    'shards/dates.c',
    'shards/goals.c',
    'shards/limits.c',
    'shards/links.c',
    'shards/operator.c',
    'shards/ordering.c',
    'shards/own_keys.c',
    'shards/ownership.c',
    'shards/relay.c',
    'shards/routing.c',
    'shards/splitting.c',
    'shards/standalone.c',
    'shards/standalone_errors.c',
    'simulate.c',
    'streams.c',
    'witness_checks.c',
    'witness_stages.c',
    'world.c',
    '../torture/news.c',
    '../unit/shadow.c',
  ],
  include_directories: root, dependencies: [replica])

# Under sanitizers, most seeds run only in scripts/test --long. Slow tests have a priority, so that no core is idle at
# the end of a run.
is_sanitized = get_option('b_sanitize') != 'none'
test('simulate', simulate, suite: 'simulator', timeout: 300, priority: 1,
  args: ['--seeds', is_sanitized ? '10' : '80', '--regressions', files('regressions.txt')])
test('simulate-shards', simulate, suite: 'simulator', timeout: 300, priority: 1,
  args: ['--shards', '--seeds', is_sanitized ? '20' : '250', '--regressions', files('shards/regressions.txt')])
test('simulate-standalone', simulate, suite: 'simulator', timeout: 300,
  args: ['--standalone', '--seeds', is_sanitized ? '10' : '80',
         '--regressions', files('shards/standalone-regressions.txt')])
test('simulate-witness', simulate, suite: is_sanitized ? ['simulator', 'long'] : 'simulator', timeout: 1800,
  priority: 1, args: ['--witness', '--first', '101', '--seeds', is_sanitized ? '150' : '60'])
test('simulate-search', simulate, suite: 'simulator', timeout: 300,
  args: ['--search', '--seeds', is_sanitized ? '3' : '20'])
test('simulate-replay', find_program('test_replay.py'), args: [simulate], suite: 'simulator', timeout: 300)
if is_sanitized
  test('simulate-more', simulate, suite: ['simulator', 'long'], timeout: 300, args: ['--first', '11', '--seeds', '190'])
endif

# The injected bugs that few seeds find. The step `injected_bugs` of scripts/test seeks all of them.
test('simulate-planted', simulate, suite: ['simulator', 'planted', 'full'], timeout: 600, priority: 1,
  args: ['--find-planted', '--cheap', '--once'])
# Those of the gateway take about 200 seeds together. Any change shifts them, so each may take far more.
if not is_sanitized
  test('simulate-planted-gateway', simulate, suite: ['simulator', 'planted', 'full'], timeout: 600,
    args: ['--standalone', '--find-planted', '--once', '--max-seeds', '1000'])
endif
