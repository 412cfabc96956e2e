# One target for each parser of untrusted input: fuzz_<name>.c defines LLVMFuzzerTestOneInput.
#
# With -Dfuzzing=true (clang) each is a libFuzzer program. In every other build replay.c runs the seeds through it, so
# that a crash once found stays a test.
lua_program = declare_dependency(link_with: static_library('lua_program', 'lua_program.c', dependencies: lua,
  override_options: quickly))
if not get_option('fuzzing')
  replay_main = static_library('replay_main', 'replay.c', dependencies: base)
endif

# A row: what the targets link, and their names.
fuzz_targets = [
  [admin_core, ['admin', 'backup']],
  [agent_box, ['agent_core']],
  [bootstrap_plan, ['bootstrap_plan']],
  [config, ['config', 'config_record', 'time_text']],
  [engine, ['commands', 'script']],
  [founding, ['founding_answer', 'identity', 'joining', 'profile']],
  [handshake, ['handshake']],
  [[lua, lua_program], ['lua_bit', 'lua_json', 'lua_msgpack', 'lua_pattern', 'lua_struct']],
  [[raft, cluster_fixtures], ['journal', 'raft_message']],
  [[replica, cluster_fixtures], ['all_keys', 'gateway', 'listening', 'psync', 'rounds', 'shard_catalog', 'shard_messages',
    'skips', 'snapshot_packets', 'source']],
  [resp, ['reply', 'request']],
  [sentinel, ['sentinel']],
  [storages, ['accounts', 'attribute_filter', 'expression', 'filters', 'graph_file', 'hyperloglog', 'json',
    'json_cbor', 'json_regex', 'libraries', 'pipeline', 'query', 'rdb', 'rdb_transcode', 'schema', 'shard_balancing',
    'shard_entries', 'shard_state', 'slot_transfer', 'time_series', 'users', 'vector_set']],
]
fuzz_programs = []
foreach row : fuzz_targets
  foreach name : row[1]
    if get_option('fuzzing')
      fuzz_programs += executable('fuzz_' + name, f'fuzz_@name@.c', include_directories: root, dependencies: row[0],
        link_args: '-fsanitize=fuzzer')
    else
      fuzz_programs += executable('replay_' + name, f'fuzz_@name@.c', link_whole: replay_main,
        include_directories: root, dependencies: [row[0], fast_link], override_options: quickly)
    endif
  endforeach
endforeach
alias_target('fuzz-targets', fuzz_programs)
