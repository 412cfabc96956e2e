# One target a parser of foreign bytes: tests/fuzz/fuzz_<name>.c defines LLVMFuzzerTestOneInput.
# A row: name, what it links, the parser's source files (their line coverage is reported and must
# reach 80 %). Seeds, found crashes among them: tests/fuzz/seeds/<name>/. Words: <name>.dict.
#
# With -Dfuzzing=true (clang) each is a libFuzzer program, run by scripts/fuzz. In every other build
# replay.c runs the seeds through it, so that a crash once found stays a test.
fuzz_targets = {
  'accounts': [storages, ['storages/keyspace/accounts.c', 'storages/acl/users.c']],
  'all_keys': [replica, ['src/replica/remote/all_keys.c', 'storages/shards/slot_walk.c']],
  'config_record': [config, ['src/server/config/config_record.c']],
  'bootstrap_plan': [bootstrap_plan, ['src/server/config/bootstrap_plan.c']],
  'config': [config, ['src/server/config/config.c', 'src/server/config/config_lines.c',
    'src/server/config/module_lines.c', 'src/server/config/config_text.c']],
  'commands': [storages, ['base/glob.c', 'base/table.c', 'storages/command/command_docs.c',
    'storages/keyspace/databases.c', 'storages/keyspace/item.c', 'storages/generic/keys.c', 'storages/map/map_commands.c',
    'storages/queue/queue_commands.c', 'storages/record/record.c', 'storages/keyspace/scan.c', 'storages/set/set_commands.c',
    'storages/sorted_set/sorted_set_commands.c', 'storages/sorted_set/sorted_set_ranges.c']],
  'gateway': [replica, ['src/replica/remote/protocol.c', 'src/replica/remote/requests.c', 'src/replica/remote/entries.c',
    'src/replica/remote/results.c', 'src/replica/gateway/answers.c', 'src/replica/gateway/transactions.c']],
  'graph_file': [storages, ['storages/vector/graph_restorer.c']],
  'journal': [raft, ['raft/journal/sector_stamps.c', 'raft/journal/journal_reader.c', 'raft/journal/journal_recovery.c', 'raft/journal/record.c',
    'raft/journal/segment.c']],
  'expression': [storages, ['storages/search_schema/expression.c', 'storages/search_schema/expression_functions.c',
    'storages/search_schema/expression_parse.c']],
  'filters': [storages, ['storages/filter/rdb_filter.c', 'storages/filter/filter_format.c',
    'storages/filter/filter_chunks.c']],
  'founding_answer': [founding, ['src/server/peer/founding.c']],
  'handshake': [handshake, ['src/server/peer/frame.c', 'src/server/peer/handshake.c']],
  'hyperloglog': [storages, ['storages/record/hyperloglog.c']],
  'identity': [founding, ['src/server/peer/identity.c']],
  'joining': [founding, ['src/server/peer/joining.c']],
  'json': [storages, ['storages/json/json_parse.c', 'storages/json/json_path.c', 'storages/json/json_select.c',
    'storages/json/json_compare.c', 'storages/json/rdb_json.c']],
  'json_cbor': [storages, ['storages/json/json_cbor.c']],
  'json_regex': [storages, ['storages/json/json_regex.c', 'storages/json/json_regex_characters.c',
    'storages/json/json_regex_program.c']],
  'libraries': [storages, ['storages/scripts/libraries.c', 'storages/rdb/rdb_dump.c']],
  'listening': [replica, ['src/replica/remote/listening.c']],
  'lua_bit': [lua, ['src/lua/lib/library_bit.c']],
  'lua_json': [lua, ['src/lua/lib/library_json_decode.c', 'src/lua/lib/library_json_encode.c']],
  'lua_msgpack': [lua, ['src/lua/lib/library_cmsgpack.c']],
  'lua_pattern': [lua, ['src/lua/lib/library_pattern.c']],
  'lua_struct': [lua, ['src/lua/lib/library_struct.c']],
  'pipeline': [storages, ['storages/search_aggregate/pipeline_parse.c', 'storages/search_aggregate/pipeline_bind.c',
    'storages/search_aggregate/execution.c', 'storages/search_aggregate/reducers.c',
    'storages/search_aggregate/functions.c', 'storages/search_aggregate/time_format.c']],
  'profile': [founding, ['src/server/peer/profile.c']],
  'psync': [replica, ['src/replica/psync/replconf.c', 'storages/snapshot/rdb_outline.c']],
  'query': [storages, ['storages/search_query/parser.c', 'storages/search_query/parse_query.c',
    'storages/search_query/parse_ranges.c', 'storages/search_query/parse_search.c',
    'storages/search_query/parse_terms.c', 'storages/search_query/parse_vectors.c', 'storages/search_index/text.c']],
  'raft_message': [raft, ['raft/core/message.c']],
  'rdb': [storages, ['base/lzf.c', 'storages/rdb/rdb_codec.c', 'storages/rdb/rdb_input.c', 'storages/rdb/rdb_module.c',
    'storages/map/rdb_map.c', 'storages/map/rdb_map_deadlines.c', 'storages/rdb/rdb_packed.c', 'storages/queue/rdb_queue.c', 'storages/snapshot/rdb_read.c',
    'storages/record/rdb_record.c', 'storages/set/rdb_set.c', 'storages/sorted_set/rdb_sorted_set.c',
    'storages/stream/rdb_stream_extras.c', 'storages/stream/idmp.c', 'storages/snapshot/rdb_convert.c',
    'storages/stream/rdb_stream.c', 'storages/rdb/rdb_validate.c', 'storages/stream/stream_block.c']],
  'rdb_transcode': [storages, ['storages/snapshot/rdb_transcode.c']],
  'reply': [resp, ['resp/parse_reply.c']],
  'request': [resp, ['resp/request.c']],
  'schema': [storages, ['storages/search_schema/schema.c', 'storages/search_schema/schema_parse.c',
    'storages/search_schema/schema_print.c', 'storages/search_schema/word_list.c']],
  'script': [engine, ['src/lua/engine.c', 'src/lua/loading.c', 'src/lua/vm/current_run.c',
    'src/lua/vm/values.c']],
  'sentinel': [sentinel, ['src/sentinel/session.c', 'src/sentinel/connection_commands.c', 'src/sentinel/discovery.c',
    'src/sentinel/subscriptions.c', 'src/sentinel/client_list.c', 'src/sentinel/client_tracking.c']],
  'shard_balancing': [storages, ['storages/balancing/balance_goal.c', 'storages/cluster/shard_figures.c',
    'storages/shards/balance_entries.c']],
  'shard_catalog': [replica, ['storages/cluster/shard_catalog.c', 'storages/shards/catalog_content.c',
    'storages/shards/catalog_copies.c', 'storages/shards/catalog_repeats.c']],
  'shard_entries': [storages, ['storages/shards/shard_entries.c', 'storages/shards/shard_steps.c',
    'storages/shards/shard_disputes.c',
    'storages/shards/shard_commands.c', 'storages/shards/shard_report.c', 'storages/shards/relay_entry.c',
    'storages/shards/cut_entry.c']],
  'shard_messages': [replica, ['src/replica/shards/messages.c', 'src/replica/shards/import.c',
    'src/replica/shards/disputes.c', 'src/replica/shards/meeting.c',
    'src/replica/shards/relay.c', 'src/replica/shards/reports.c', 'src/replica/shards/cut_answer.c',
    'src/replica/shards/cut_member.c']],
  'shard_state': [storages, ['storages/cluster/shard_state_codec.c', 'storages/cluster/shard_members.c']],
  'time_text': [config, ['src/server/config/time_text.c']],
  'users': [storages, ['storages/acl/command_rights.c', 'storages/acl/command_rules.c', 'storages/acl/user.c',
    'storages/acl/acl_check.c', 'storages/acl/database_rules.c']],
  'skips': [replica, ['src/replica/state/skips.c']],
  'slot_transfer': [storages, ['storages/shards/slot_format.c', 'storages/cluster/slot_clocks.c',
    'storages/stream/stream_times.c']],
  'source': [replica, ['src/replica/source/source_replies.c', 'src/replica/source/source_stream.c']],
  'snapshot_packets': [replica, ['src/replica/snapshot/snapshot_receive.c', 'src/replica/snapshot/snapshot_resume.c',
    'src/replica/snapshot/snapshot_send.c', 'src/replica/snapshot/snapshot_skim.c']],
}
# What a target has besides its own file.
fuzz_sources = {
  'gateway': ['../unit/shard_box.c', '../unit/replica_box.c', '../simulator/disk.c'],
  'journal': ['../simulator/disk.c'],
  'listening': ['../unit/shard_box.c', '../unit/replica_box.c', '../simulator/disk.c'],
  'lua_bit': ['lua_program.c'],
  'lua_json': ['lua_program.c'],
  'lua_msgpack': ['lua_program.c'],
  'lua_pattern': ['lua_program.c'],
  'lua_struct': ['lua_program.c'],
  'shard_messages': ['../unit/shard_box.c', '../unit/replica_box.c', '../simulator/disk.c'],
  'snapshot_packets': ['../simulator/disk.c'],
  'source': ['../unit/source_box.c', '../unit/replica_box.c', '../simulator/disk.c'],
}

if not get_option('fuzzing')
  replay_main = static_library('replay_main', 'replay.c', include_directories: root, dependencies: base)
endif
foreach name, row : fuzz_targets
  source = ['fuzz_' + name + '.c', fuzz_sources.get(name, [])]
  seeds = meson.current_source_dir() / 'seeds' / name
  if get_option('fuzzing')
    program = executable('fuzz_' + name, source, include_directories: root, dependencies: row[0],
      link_args: '-fsanitize=fuzzer')
    test('fuzz_' + name, find_program('run-fuzz'), suite: 'fuzz', timeout: 3600, is_parallel: true,
      args: [program, meson.project_source_root(), seeds] + row[1])
  else
    program = executable('replay_' + name, source, link_whole: replay_main, include_directories: root,
      dependencies: [row[0], fast_link], override_options: quickly)
    test('replay_' + name, program, args: [seeds], suite: 'unit')
  endif
endforeach
