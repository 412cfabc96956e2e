simulate = executable('simulate',
  [
    'appending.c',
    'appends.c',
    'caching.c',
    'checks.c',
    'clients.c',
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
    'planted.c',
    'presence.c',
    'publishing.c',
    'simulate.c',
    'streams.c',
    'world.c',
    '../torture/news.c',
  ],
  include_directories: root, dependencies: [replica])

test('simulate', simulate, suite: 'simulator', timeout: 300,
  args: ['--seeds', '80', '--regressions', files('regressions.txt')])

# The planted mistakes that few seeds find; the others: docs/internals/simulator.md.
test('simulate-planted', simulate, suite: ['simulator', 'planted', 'full'], timeout: 600,
  args: ['--find-planted', '--cheap'])
