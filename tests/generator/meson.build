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
executable('generate',
  ['coverage.c', 'generate.c', 'index_checks.c', 'limits.c', 'mirror.c', 'run.c', 'twins.c'],
  link_args: counted,
  include_directories: root, dependencies: [generator, cluster_fixtures, fast_link],
  override_options: ['optimization=1'])

executable('frozen_keys', ['frozen_keys.c', 'mirror.c'],
  include_directories: root, dependencies: [generator, cluster_fixtures, fast_link],
  override_options: ['optimization=1'])
