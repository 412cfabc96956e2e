# What people get who don't build with our scripts. The package above this machine's own system; in a new
# Debian of its own: scripts/package --check.
test('manual', write_manual, args: ['check'], suite: 'source')
if get_option('b_sanitize') == 'none' and not get_option('b_coverage')
  test('package', find_program('test-package'), args: [meson.project_build_root()], suite: ['package', 'full'],
    timeout: 300, is_parallel: false, depends: [hamok_server])
  test('package_examples', find_program('test-examples'), args: [meson.project_build_root()],
    suite: ['package', 'full'], timeout: 300, depends: [hamok_server])
  test('install', find_program('test-install'), suite: ['package', 'long'], timeout: 300,
    args: [meson.project_source_root(), meson.project_build_root() / 'install'])
endif
