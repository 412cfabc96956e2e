/* claim_commands.h: how a group begins to wait for slots, and how it enters a cluster with its
 * claim. See docs/internals/shards.md#claims. */
#pragma once

#include "storages/shards/shard_report.h"

enum claim_flag {
    /* From the directives. It turns cluster mode on, and is valid only before the bootstrap's
     * settings. The slots of a backup take precedence over the request's. */
    CLAIM_INITIAL = 1 << 0,
    CLAIM_FIRST = 1 << 1,      /* the group forms a cluster, whose other slots are vacant */
    CLAIM_ANY_BACKUP = 1 << 2, /* FORCE */
    CLAIM_SAME_SLOTS = 1 << 3, /* the request has no slots, and the present claim stays */
    CLAIM_DISCARD = 1 << 4,    /* keys outside of the claim are deleted, by later entries */
};

struct claim_request {
    uint8_t flags;                 /* enum claim_flag */
    struct shard_id self, cluster; /* the second only with CLAIM_FIRST, and new */
    bool slots[SLOT_COUNT];
};

/* The argument of RAFT SHARDS CLAIM. */
void claim_request_write(const struct claim_request *request, struct buffer *out);

/* RAFT SHARDS CLAIM and OPEN, whose argument is a set of slots. False after an error reply. */
bool claims_run_claim(struct command_call *call);
bool claims_run_open(struct command_call *call);

/* After a shard's backup was imported with its shard state: the group will claim the slots that the
 * shard had. `cut` identifies the file's cut, and is empty if it has none. */
void claims_adopt_backup(struct storages *storages, struct bytes cut);

/* --- JOIN. Each function that returns false appends the error for a client. ------------------- */

/* Requires a group that is joining. */
bool claims_may_join(const struct storages *storages, struct buffer *error);
/* Whether the cluster of this report can grant the group's claim, if it has one. */
bool claims_fit_report(const struct storages *storages, const struct shard_report *report,
                       struct buffer *error);
/* Gives the group the state of a new shard of that cluster, and keeps its claim. */
void claims_enter_cluster(struct storages *storages, const struct shard_report *report,
                          const struct shard_id *self);
