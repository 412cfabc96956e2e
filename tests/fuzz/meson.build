# One target a parser of foreign bytes: tests/fuzz/fuzz_<name>.c defines LLVMFuzzerTestOneInput.
# A row: name, what it links, the parser's source files (their line coverage is reported and must
# reach 80 %). Seeds, found crashes among them: tests/fuzz/seeds/<name>/. Words: <name>.dict.
#
# With -Dfuzzing=true (clang) each is a libFuzzer program, run by scripts/fuzz. In every other build
# replay.c runs the seeds through it, so that a crash once found stays a test.
fuzz_targets = {
  'accounts': [storages, ['storages/accounts.c', 'storages/users.c']],
  'bootstrap_plan': [bootstrap_plan, ['src/server/bootstrap_plan.c']],
  'config': [config, ['src/server/config.c', 'src/server/config_lines.c', 'src/server/config_text.c']],
  'commands': [storages, ['base/glob.c', 'base/table.c', 'storages/command_docs.c',
    'storages/databases.c', 'storages/item.c', 'storages/keys.c', 'storages/map_commands.c',
    'storages/queue_commands.c', 'storages/record.c', 'storages/scan.c', 'storages/set_commands.c',
    'storages/sorted_set_commands.c', 'storages/sorted_set_ranges.c']],
  'journal': [raft, ['raft/cells.c', 'raft/journal_reader.c', 'raft/journal_recovery.c', 'raft/record.c',
    'raft/segment.c']],
  'founding_answer': [founding, ['src/server/founding.c']],
  'handshake': [handshake, ['src/server/frame.c', 'src/server/handshake.c']],
  'hyperloglog': [storages, ['storages/hyperloglog.c']],
  'identity': [founding, ['src/server/identity.c']],
  'joining': [founding, ['src/server/joining.c']],
  'libraries': [storages, ['storages/libraries.c', 'storages/rdb_dump.c']],
  'lua_bit': [lua, ['src/lua/library_bit.c']],
  'lua_json': [lua, ['src/lua/library_json_decode.c', 'src/lua/library_json_encode.c']],
  'lua_msgpack': [lua, ['src/lua/library_cmsgpack.c']],
  'lua_pattern': [lua, ['src/lua/library_pattern.c']],
  'lua_struct': [lua, ['src/lua/library_struct.c']],
  'raft_message': [raft, ['raft/message.c']],
  'rdb': [storages, ['base/lzf.c', 'storages/rdb_codec.c', 'storages/rdb_input.c',
    'storages/rdb_map.c', 'storages/rdb_packed.c', 'storages/rdb_queue.c', 'storages/rdb_read.c',
    'storages/rdb_record.c', 'storages/rdb_set.c', 'storages/rdb_sorted_set.c',
    'storages/rdb_stream.c', 'storages/rdb_survey.c', 'storages/stream_block.c']],
  'reply': [resp, ['resp/parse_reply.c']],
  'request': [resp, ['resp/request.c']],
  'script': [engine, ['src/lua/engine.c', 'src/lua/loading.c', 'src/lua/values.c']],
  'users': [storages, ['storages/command_rights.c', 'storages/command_rules.c', 'storages/user.c',
    'storages/user_judge.c']],
  'skips': [replica, ['src/replica/skips.c']],
  'snapshot_packets': [replica, ['src/replica/snapshot_receive.c', 'src/replica/snapshot_resume.c',
    'src/replica/snapshot_send.c']],
}
# What a target has besides its own file.
fuzz_sources = {
  'journal': ['../simulator/disk.c'],
  'lua_bit': ['lua_program.c'],
  'lua_json': ['lua_program.c'],
  'lua_msgpack': ['lua_program.c'],
  'lua_pattern': ['lua_program.c'],
  'lua_struct': ['lua_program.c'],
  'snapshot_packets': ['../simulator/disk.c'],
}

foreach name, row : fuzz_targets
  source = ['fuzz_' + name + '.c', fuzz_sources.get(name, [])]
  seeds = meson.current_source_dir() / 'seeds' / name
  if get_option('fuzzing')
    program = executable('fuzz_' + name, source, include_directories: root, dependencies: row[0],
      link_args: '-fsanitize=fuzzer')
    test('fuzz_' + name, find_program('run-fuzz'), suite: 'fuzz', timeout: 3600, is_parallel: true,
      args: [program, meson.project_source_root(), seeds] + row[1])
  else
    program = executable('replay_' + name, [source, 'replay.c'], include_directories: root,
      dependencies: row[0])
    test('replay_' + name, program, args: [seeds], suite: 'unit')
  endif
endforeach
