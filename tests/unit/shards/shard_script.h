/* shard_script.h: the replicated state of the groups A, B and C, driven by lines of text. No leader
 * proposes anything: each line is one log entry of the group that it begins with.
 *
 *   A found                      A health B 0|1             A inherit B
 *   A freeze JOB RANGE           A give STEP CHANGES        A abort STEP      A done STEP
 *   A fail JOB                   B piece A STEP RANGE 1|2   B take A STEP RANGE EPOCH
 *   A report B                   A stale B                  A relay B TERM SERIAL COUNT
 *   A claim B RANGE              A problem                  A discard
 *
 * Steps count from 1. A piece is one half of the keys that A had at its last FREEZE. `report`
 * merges B's present report, and `stale` the one from the last line "B keep". Other lines are
 * commands, optionally behind "multi", or behind "db1" for database 1. RAFT SHARDS is written as
 *
 *   B JOIN A     A MIGRATE B RANGE[,RANGE] ...     A CANCEL     A FORGET B [FORCE]
 *   B LEAVE, which always replies an error, and needs the line "B upgrade" before it
 *   A CLAIM [initial] [first] [force] [same] [discard] [RANGE ...]   A OPEN RANGE   A VACATE B
 *
 * "A restore [CUT]" replaces the group's state by an import of its backup.
 *
 * The expectation is a command's error, "unchanged", or words that must describe the group then:
 *
 *   0-99:B@3   slots, owner and epoch     keys=2   step=1:frozen   job1=running   aborted=1
 *   B:0   B:lost>A   its standing         B:down   B:term=1   B:relay=1.3
 *   B:idle   B:staging   B:staged   B:closed=1     its import
 *   joining   joined   vacant=2   claimed=2   problem=TEXT
 *   db1=2      keys in database 1         changes=1   of frozen keys
 *
 * Each line runs with a snapshot open, and also on a twin that was loaded from a snapshot just
 * before. Each entry is then repeated, and truncated, and neither may change anything. */
#pragma once

#include "base/bytes.h"

struct shard_case {
    const char *line, *expected;
};

/* Runs the lines of `before`, which may be NULL, and then those of `cases`. Both end with {0}. */
void shard_script_run(const struct shard_case *before, const struct shard_case *cases);
