extras += executable('mix', 'mix.c', include_directories: root, dependencies: [base, hiredis], build_by_default: false)
extras += executable('load', 'load.c', 'load_etcd.c', 'load_resp.c', '../../storages/core/slots/key_slot.c',
  include_directories: root, dependencies: [base, meson.get_compiler('c').find_library('m')], build_by_default: false)
extras += executable('delay', 'delay.c', include_directories: root, dependencies: base, build_by_default: false)
if get_option('b_sanitize') == 'none'
  extras += shared_library('slow_disk', 'slow_disk.c', build_by_default: false)
endif

# The following are built only by name.
# The log's writes and syncs a second, and its replay.
executable('bench_journal', 'bench_journal.c', dependencies: [raft, disk], build_by_default: false)
# CPU time per charged unit, for everything that a script can do.
executable('bench_costs', 'bench_costs.c', 'cost_box.c', 'cost_cases.c', dependencies: [engine, jemalloc],
  build_by_default: false)
# Nanoseconds per command.
executable('bench_storages', 'bench_storages.c', dependencies: [storages, slabs, jemalloc], build_by_default: false)
