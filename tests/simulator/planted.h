/* planted.h: the one list of mistakes that can be switched on in product code, each at the one
 * place where a builder would make it. Neither the schedule nor the checks look at it. */
#pragma once

#include "raft/core/planted.h"
#include "src/replica/state/replica.h"

struct planted_bug {
    const char *name;
    const char *rule;       /* that it breaks: of the papers, of SAFETY, or what others shipped */
    uint32_t raft, replica; /* bits of enum raft_planted, of enum replica_planted */
    /* How many seeds may pass until one fails, from any start: about four times the measured
     * median. --cheap looks for those below PLANTED_CHEAP. */
    uint32_t seeds_max;
    uint32_t shards;  /* bits of enum shard_planted; these bugs are sought with several shards */
    uint32_t journal; /* bits of enum journal_planted */
    uint32_t witness; /* bits of enum witness_planted */
    uint32_t search;  /* bits of enum search_planted; these bugs are sought with --search */
    uint32_t gateway; /* bits of enum gateway_planted; these bugs are sought with --standalone */
    uint32_t restore; /* bits of enum source_planted; sought in the runs of shards/restores.h */
    uint32_t memory;  /* bits of enum memory_planted; these bugs are sought with --memory */
    uint32_t agent;   /* bits of enum agent_planted; these bugs are sought with --agents */
    bool needs_witnesses;    /* the other bugs are sought in seeds without them */
    bool needs_sieges;       /* it is sought with --sieges */
    bool needs_slow_nodes;   /* it is sought with --slow-nodes */
    bool needs_forced_skips; /* it is sought with --forced-skips */
};
enum { PLANTED_CHEAP = 100 };

extern const struct planted_bug planted_bugs[];
extern const size_t planted_bug_count;
