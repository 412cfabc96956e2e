# Generates commands from the command rows; torture uses it too.
generator_lib = static_library('generator',
  ['calls.c', 'generator.c', 'history.c', 'programs.c', 'samples.c', 'searches.c', 'templates.c', 'units.c',
    'values.c', 'words.c'],
  include_directories: root, dependencies: [base], override_options: ['optimization=1'])
generator = declare_dependency(link_with: generator_lib, dependencies: [server])

counted = []
foreach function : ['allocate', 'allocate_aligned', 'allocate_zeroed', 'resize', 'release']
  counted += '-Wl,--wrap=memory_' + function
endforeach
generate = executable('generate',
  ['coverage.c', 'generate.c', 'index_checks.c', 'limits.c', 'mirror.c', 'run.c', 'twins.c'],
  link_with: [helpers['unit/replica_box.c'], helpers['simulator/disk.c'], helpers['unit/shadow.c']], link_args: counted,
  include_directories: root, dependencies: [generator], override_options: ['optimization=1'])
test('generate', generate, args: ['--units', '1000'], suite: 'generator', timeout: 300, priority: 1)

frozen_keys = executable('frozen_keys', ['frozen_keys.c', 'mirror.c'],
  include_directories: root, dependencies: [generator], override_options: ['optimization=1'])
test('frozen_keys', frozen_keys, suite: 'generator', timeout: 300)
