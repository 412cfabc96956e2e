executable('tests', [
    'test_bootstrap_plan.c', 'test_config.c', 'test_crash.c', 'test_defragmenter.c', 'test_disk.c',
    'test_exit_record.c', 'test_file_job.c', 'test_founding.c',
    'test_handshake.c', 'test_hash_avx2.c', 'test_health.c', 'test_heavy_keys.c', 'test_hold.c',
    'test_http.c', 'test_io_threads.c', 'test_priority.c', 'test_profile.c',
    'test_retention.c', 'test_sentinel.c', 'test_shard_overview.c', 'test_shard_replies.c', 'test_shard_views.c',
    'test_shrink_watch.c', 'test_startup.c', 'test_stopwatch.c', 'test_system_memory.c',
    'test_tls.c', 'test_user_files.c', 'test_users.c', 'test_watchdog.c',
  ],
  dependencies: [criterion, server], override_options: quickly)

# These replace functions of a library.
executable('test_append_file', 'test_append_file.c', dependencies: [criterion, raft, disk], override_options: quickly)
executable('test_paced_writer', 'test_paced_writer.c', dependencies: [criterion, server], override_options: quickly)
executable('test_slabs', 'test_slabs.c', dependencies: [criterion, slabs], override_options: quickly)
