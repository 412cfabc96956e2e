# Instrumented objects refer to their run-time library, so only a plain build is looked into.
purity_archives = []
purity_depends = []
if get_option('b_sanitize') == 'none' and not get_option('b_coverage') and not get_option('b_lto')
  foreach folder, library : {
    'base': base_lib,
    'raft': raft_lib,
    'resp': resp_lib,
    'src/lua': engine_lib,
    'src/replica': replica_lib,
    'src/sentinel': sentinel_lib,
    'storages': storages_lib,
  }
    purity_archives += folder + '=' + library.full_path()
    purity_depends += library
  endforeach
endif
test('purity', find_program('purity.py'), args: [meson.project_source_root()] + purity_archives,
  depends: purity_depends, suite: 'source')
test('purity_finds', find_program('test_purity.py'), suite: 'source')
test('prefetches', find_program('prefetches.py'), args: [hamok_server], suite: 'source', timeout: 120)
test('layers', find_program('layers.py'), args: [meson.project_source_root(), meson.project_build_root()],
  depends: hamok_server, suite: 'source', timeout: 120)
test('layers_finds', find_program('test_layers.py'), suite: 'source')
test('event_names', find_program('event_names.py'), suite: 'source')
test('alignment', find_program('alignment.py'), suite: 'source')
test('alignment_finds', find_program('test_alignment.py'), suite: 'source')
test('format', find_program('../../scripts/format'), args: ['--check'], suite: 'source')
test('shown', find_program('test_shown.py'), suite: 'source')
test('compatibility', find_program('compatibility.py'), suite: 'source')
test('raft_commands', find_program('raft_commands.py'), suite: 'source')
test('links', find_program('links.py'), suite: 'source')
test('links_finds', find_program('test_links.py'), suite: 'source')
test('directives', find_program('directives.py'), args: [write_manual], suite: 'source')
lint = find_program('../../scripts/lint')
test('lint', lint, args: ['--in', meson.project_build_root(), '--uncommitted'], suite: 'source', timeout: 900)
test('lint_unreleased', lint, args: ['--in', meson.project_build_root(), '--unreleased'], suite: ['source', 'full'],
  timeout: 2400, priority: 1)
test('lint_all', lint, args: ['--in', meson.project_build_root()], suite: ['source', 'long'], timeout: 3600)
test('lint_finds', find_program('test_lint.py'), suite: 'source')
test('cases', find_program('test_cases.py'), suite: 'source', timeout: 300)
test('tally', find_program('test_tally.py'), suite: 'source', timeout: 300)
test('coverage', find_program('test_coverage.py'), suite: 'source')
