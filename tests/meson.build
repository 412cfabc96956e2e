# meson builds the test programs, and pytest runs them. See README.md.
if not get_option('tests') and not get_option('fuzzing')
  subdir_done()
endif

# A test's own code takes little of its run time, and compiles three times as fast without optimization.
quickly = ['optimization=0']
fast_link = declare_dependency(link_args: meson.get_compiler('c').get_supported_link_arguments('-fuse-ld=mold'))
cluster_fixtures = declare_dependency(link_with: static_library('cluster_fixtures',
  ['simulator/disk.c', 'unit/fixtures/replica_box.c', 'unit/fixtures/shadow.c', 'unit/fixtures/shard_box.c',
    'unit/fixtures/source_box.c'],
  dependencies: [base, lua51.partial_dependency(compile_args: true)],
  override_options: get_option('optimization') == '3' ? ['optimization=2'] : []))
agent_box = declare_dependency(link_with: static_library('agent_box', 'unit/fixtures/agent_box.c', dependencies: base),
  dependencies: agent_core)

subdir('fuzz')
if get_option('fuzzing')
  subdir_done()
endif

no_certificates = declare_dependency(link_with: static_library('no_certificates', 'no_certificates.c'),
  link_args: ['-Wl,--undefined=mbedtls_x509_crt_parse_file',
    '-Wl,--export-dynamic-symbol=mbedtls_x509_crt_parse_file'])
emulated_exec = static_library('emulated_exec', 'emulated_exec.c',
  c_args: '-DHAMOK_EMULATOR="@0@"'.format(meson.project_build_root() / 'run'))
criterion = declare_dependency(dependencies: [dependency('criterion'), no_certificates, fast_link],
  link_whole: meson.is_cross_build() ? emulated_exec : [], include_directories: root)
jemalloc = meson.get_compiler('c').find_library('jemalloc', required: false)

subdir('harness')
if get_option('unit_tests')
  subdir('unit')
endif
subdir('cluster')
subdir('simulator')
subdir('generator')
subdir('versions')

# The default tier needs neither torture nor the benchmarks: `scripts/build extras` builds them.
extras = []
subdir('torture')
subdir('bench')
alias_target('extras', extras)

# For those who expect `meson test`: the test programs that need no real processes, on this build.
test('pytest', find_program('/usr/bin/python3'), verbose: true, timeout: 0, workdir: meson.current_source_dir(),
  args: ['-m', 'pytest', '-q', '-m', 'not full and not long', 'unit', 'simulator', 'generator', 'fuzz'],
  env: {'HAMOK_BUILD': meson.project_build_root()})
