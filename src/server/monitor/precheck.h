/* precheck.h: counts the commands of this node's clients that a standalone port would refuse or
 * split in a cluster of several shards. observer.c decides which commands it sees.
 *
 * It only looks at commands that have run, and changes nothing. The real rules are in
 * storages/core/cluster/slot_rules.h and src/replica/gateway/. Its memory is bounded. */
#pragma once

#include "src/replica/state/replica.h"

enum precheck_reason {
    PRECHECK_CROSSSLOT,
    PRECHECK_WATCH,
    PRECHECK_ALL_SHARDS,
    PRECHECK_DATABASES,
    PRECHECK_PATTERN,
    PRECHECK_UNDECLARED,
    PRECHECK_SPLIT, /* it is no error with standalone-split */
};
const char *precheck_reason_name(enum precheck_reason reason);

enum { PRECHECK_TEXT_MAX = 128 };

/* The beginning of a key or name. */
struct precheck_text {
    bool is_set;
    uint8_t size;
    char data[PRECHECK_TEXT_MAX];
};

/* The examples are those of the first occurrence. */
struct precheck_finding {
    const struct command *command;
    const struct command *inner; /* in a transaction or script, the command at fault; or NULL */
    enum precheck_reason reason;
    struct precheck_text script; /* its SHA-1, or the function's name */
    struct precheck_text keys[2];
    uint64_t count;
    uint64_t last_us;
};

struct precheck;
struct precheck *precheck_create(void);
void precheck_destroy(struct precheck *precheck); /* NULL is allowed. */

struct precheck_rules {
    const struct command_registry *registry;
    const struct storages_settings *settings;
};

/* Whether a standalone port refuses it with several shards, as it does BGSAVE and TS.MRANGE. */
bool precheck_needs_one_shard(const struct command *command);

/* These three mirror the calls of struct replica_observer. */
void precheck_script_begins(struct precheck *precheck, const struct replica_observed *observed);
void precheck_ran(struct precheck *precheck, const struct precheck_rules *rules,
                  const struct replica_observed *observed);
void precheck_executes(struct precheck *precheck, const struct precheck_rules *rules,
                       const struct session *session, const struct replica_observed *exec);

/* A transaction or script counts as one command. */
uint64_t precheck_checked(const struct precheck *precheck);
/* In the order of their first occurrence. Valid until the next command. */
const struct precheck_finding *precheck_findings(const struct precheck *precheck, size_t *count);
static inline bool precheck_breaks(const struct precheck_finding *finding, bool allows_splits) {
    return finding->reason != PRECHECK_SPLIT || !allows_splits;
}
/* The breaking findings of the last day that fit, as in "evalsha:undeclared+exec:watch". Empty if
 * there is none. */
void precheck_summarize(const struct precheck *precheck, bool allows_splits, char *text,
                        size_t size);
