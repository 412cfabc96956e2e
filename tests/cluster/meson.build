executable('tests', [
    'commands/test_output.c', 'commands/test_pipelines.c', 'commands/test_server.c', 'config/test_configurations.c',
    'config/test_machine.c', 'config/test_names.c', 'config/test_network.c', 'consensus/test_busy.c',
    'consensus/test_clocks.c', 'consensus/test_founding.c', 'consensus/test_kill.c', 'consensus/test_lifecycle.c',
    'consensus/test_members.c', 'consensus/test_operations.c', 'consensus/test_peer_port.c', 'consensus/test_three.c',
    'consensus/test_transfer.c', 'consensus/test_versions.c', 'memory/test_eviction.c', 'monitoring/test_shown.c',
    'storage/test_backups.c', 'storage/test_damage.c', 'storage/test_disk.c', 'storage/test_import.c',
    'storage/test_restore.c', 'storage/test_snapshots.c', 'storage/test_trace.c', 'storage/test_volume.c',
  ],
  dependencies: harness, override_options: quickly)

executable('rdb_tool', 'storage/rdb_tool.c', dependencies: [storages, jemalloc, fast_link])

# Only for the linter. The test compiles it against the installed library.
static_library('instance', 'embedding/instance.c', include_directories: '../../src/library', dependencies: hiredis,
  build_by_default: false)
