# What the released versions stored, what was written against it, and the way from them to this build.
stored_digest = executable('stored_digest', ['digest.c', '../simulator/disk.c'],
  include_directories: root, dependencies: [replica, founding])

test('versions_stored', find_program('test-stored'), suite: ['cluster', 'versions', 'full', 'heavy'], timeout: 900,
  args: [hamok_server, stored_digest, '--quick'], priority: 1)
test('versions_stored_all', find_program('test-stored'), suite: ['cluster', 'versions', 'once', 'long'], timeout: 1800,
  args: [hamok_server, stored_digest])
test('versions_interface', find_program('test-interface'), suite: ['cluster', 'versions'], timeout: 300,
  args: [hamok_server])
# From the newest release of each level. The first run in a build folder compiles the released server. Under
# sanitizers the longest way is enough.
foreach release, suites : {'28c461f': [], '93116a8': ['once', 'long'], 'ce756e5': ['once', 'long'],
  'a82b1c9': ['once'], '1dfb75a': ['once', 'long'], '0403d67': ['once', 'long'], 'e04cd96': ['once', 'long'],
  'f86bc6a': ['once', 'long'], '5f36367': ['once', 'long'], '6e87958': ['once', 'long'],
  '65f1e3f': ['once', 'long'], 'a32e37b': ['once', 'long'], '69c0d65': ['once', 'long'], '0ad7c74': ['once', 'long'],
  '54bfd93': ['once', 'long'], '21d60b5': ['once', 'long'], 'c6d4864': ['once', 'long'],
  '940a4c0': ['once', 'long'], '966e146': ['once']}
  test('versions_upgrade_' + release, find_program('test-upgrade'),
    suite: ['cluster', 'versions', 'full'] + suites, timeout: 900,
    args: [hamok_server, meson.project_build_root() / 'released', release])
endforeach
# The first release's nodes went by a password each, as the next one's do.
test('versions_passwords', find_program('test-passwords'), suite: ['cluster', 'versions', 'full', 'heavy'],
  timeout: 300, args: [hamok_server, meson.project_build_root() / 'released', '28c461f'])
# By the last release's server, which an upgrade has compiled.
test('versions_scripts', find_program('test-scripts'), suite: ['cluster', 'versions', 'full', 'heavy'], timeout: 900,
  args: [hamok_server, meson.project_build_root() / 'released'])
test('versions_joining', find_program('test-joining'), suite: ['cluster', 'versions', 'once', 'full'], timeout: 900,
  args: [hamok_server, meson.project_build_root() / 'released'])
test('versions_shards', find_program('test-shards'), suite: ['cluster', 'versions', 'once', 'long'], timeout: 900,
  args: [hamok_server, meson.project_build_root() / 'released'])
test('versions_crashed_logs', find_program('test-crashed-logs'), suite: ['cluster', 'versions', 'once', 'full'],
  timeout: 900,
  args: [hamok_server, meson.project_build_root() / 'released'])
