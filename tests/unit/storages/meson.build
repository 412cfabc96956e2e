executable('tests', [
    'extra_types.c', 'json_model.c', 'json_model_path.c', 'test_accounts.c', 'test_allowance.c', 'test_aof.c',
    'test_attribute_filter.c', 'test_backlog.c', 'test_bitmaps.c', 'test_command.c', 'test_conditions.c', 'test_deadline_tree.c',
    'test_defragment.c', 'test_dump.c', 'test_fast_paths.c',
    'test_edit_history.c', 'test_effects.c', 'test_emitter.c', 'test_events.c', 'test_eviction.c',
    'test_extra_types.c', 'test_feeds.c', 'test_field_expiry.c', 'test_geo.c', 'test_hyperloglog.c', 'test_json.c',
    'test_json_cbor.c', 'test_json_limits.c', 'test_json_loader.c', 'test_json_model.c', 'test_json_number.c',
    'test_json_regex.c', 'test_keys.c', 'test_libraries.c', 'test_map.c', 'test_module_table.c',
    'test_queue.c', 'test_queues.c', 'test_rdb.c', 'test_rdb_foreign.c', 'test_rdb_transcode.c',
    'test_records.c', 'test_score_tree.c', 'test_scripts.c', 'test_server_files.c', 'test_set.c', 'test_sizes.c',
    'test_record_kernels.c', 'test_renamed_commands.c', 'test_restore_work.c', 'test_scan_memory.c', 'test_sketches.c',
    'test_sort.c', 'test_sorted_set.c', 'test_sorted_sets.c', 'test_state_parts.c', 'test_stream_features.c',
    'test_streams.c', 'test_suggestions.c', 'test_value_digest.c', 'test_vector_set.c',
    'test_vector_set_model.c', 'test_view.c', 'test_waiters.c',
  ],
  dependencies: [criterion, storages, libm, storages_fixtures], override_options: quickly)

executable('test_time_series', 'test_time_series.c', dependencies: [criterion, storages, libm, storages_fixtures],
  override_options: quickly)

# It replaces a function of base/.
executable('test_filters', 'test_filters.c', dependencies: [criterion, storages, storages_fixtures], override_options: quickly)

# It counts all allocations.
executable('test_pieces', 'test_pieces.c', dependencies: [criterion, storages, libm], override_options: quickly,
  link_args: '-Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=free,--wrap=malloc_usable_size')
