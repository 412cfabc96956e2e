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
    'shards/coordinator.c',
    'shards/dates.c',
    'shards/links.c',
    'shards/operator.c',
    'shards/ownership.c',
    'shards/relay.c',
    'shards/routing.c',
    'simulate.c',
    'streams.c',
    'world.c',
    '../torture/news.c',
    '../unit/shadow.c',
  ],
  include_directories: root, dependencies: [replica])

test('simulate', simulate, suite: 'simulator', timeout: 300,
  args: ['--seeds', '80', '--regressions', files('regressions.txt')])

# Sanitizers get only a few seeds.
test('simulate-shards', simulate, suite: 'simulator', timeout: 300,
  args: ['--shards', '--seeds', get_option('b_sanitize') == 'none' ? '250' : '20',
    '--regressions', files('shards/regressions.txt')])

# The planted mistakes that few seeds find; the others: docs/internals/simulator.md.
test('simulate-planted', simulate, suite: ['simulator', 'planted', 'full'], timeout: 600,
  args: ['--find-planted', '--cheap'])
