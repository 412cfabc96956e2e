raft_sources = files(
  'core/message.c',
  'core/raft_busy.c',
  'core/raft_check.c',
  'core/raft_election.c',
  'core/raft_log.c',
  'core/raft_membership.c',
  'core/raft_read.c',
  'core/raft_repair.c',
  'core/raft_replication.c',
  'core/raft_snapshot.c',
  'core/raft_step.c',
  'core/raft_transfer.c',
  'journal/sector_stamps.c',
  'journal/journal_clearing.c',
  'journal/journal_creation.c',
  'journal/journal_erasing.c',
  'journal/journal_fetch.c',
  'journal/journal_pieces.c',
  'journal/journal_reader.c',
  'journal/journal_recovery.c',
  'journal/journal_requests.c',
  'journal/journal_shrinking.c',
  'journal/journal_syncing.c',
  'journal/journal_writer.c',
  'journal/log_shape.c',
  'journal/overlap.c',
  'journal/record.c',
  'journal/segment.c',
  'types/entry.c',
  'types/members.c',
)
if units and not get_option('gcov')
  raft_sources = run_command(write_units, raft_sources, check: true).stdout().strip().split('\n')
endif
raft_lib = static_library('raft', raft_sources, include_directories: root,
  c_args: gcov_arguments, override_options: gcov_options)
raft = declare_dependency(link_with: raft_lib, include_directories: root, dependencies: base,
  link_args: gcov_arguments)
