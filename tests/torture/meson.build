# Real servers on failing networks, disks and power. The shim wants to be the first library, and so
# does a sanitizer's runtime.
if get_option('b_sanitize') == 'none'
  shim = shared_library('shim', 'shim.c', include_directories: root, build_by_default: false)
  extras += shim
  extras += executable('torture',
    [
      'common.c',
      'faults.c',
      'installations.c',
      'lab.c',
      'ledger.c',
      'mix.c',
      'mix_cache.c',
      'mix_clients.c',
      'news.c',
      'nodes.c',
      'scenarios.c',
      'torture.c',
      'wire.c',
      'workload.c',
      '../simulator/dialogue.c',
      '../simulator/history.c',
      '../simulator/model.c',
    ],
    include_directories: root,
    c_args: ['-DHAMOK_SERVER_BUILT="@0@"'.format(hamok_server.full_path()),
      '-DHAMOK_INSTALLATIONS="@0@"'.format(meson.current_source_dir() / 'installations/run'),
      '-DHAMOK_RELEASED="@0@"'.format(meson.project_build_root() / 'released'),
      '-DHAMOK_SHIM="@0@"'.format(shim.full_path())],
    dependencies: [base, raft, resp, generator, hiredis, threads, fast_link], override_options: ['optimization=1'],
    build_by_default: false)
endif
