/* load.h: the steps of RAFT RESTORE in all shards, on one connection to each leader.
 *
 * A shard ends a restore whose connection closes, so no request is repeated. A step that fails sets
 * `error`. Then call load_await(), which reads the outcome from whichever nodes lead by then. An
 * error that would last ends the program with the way out (way_out.h). */
#pragma once

#include "src/admin/client/target.h"
#include "src/admin/core/restore_barrier.h"
#include "src/admin/core/restore_plan.h"
#include "src/admin/restore/parts.h"

struct load_shard {
    struct address leader;
    struct connection *connection;
    int64_t id;           /* of the last PAUSE, or 0 */
    struct bytes info;    /* the leader's last INFO */
    size_t sent, awaited; /* pieces, and replies that are due */
};

struct load {                  /* Set the first two, and zero the rest. */
    struct target target;      /* its seeds are the cluster's members */
    const struct view *view;   /* from before the restore. Each shard has a leader */
    struct load_shard *shards; /* in the order of that view */
    const char *error;
    bool has_resumed; /* RESUME was sent since the last PAUSE */
    bool is_hopeless; /* another attempt would end in the same error */
};

/* Connects to the leaders once no restore runs. Returns what has become of the last attempt. */
enum restore_outcome load_await(struct load *load);
/* Does the barrier's step in all shards, and advances it. */
bool load_step(struct load *load, struct barrier *barrier, struct parts *parts) MUST_USE;
/* Updates each `info`, and keeps the restore alive. False if it has ended. */
bool load_keep_alive(struct load *load) MUST_USE;
/* Ends the restore early, and resumes the writes. All data must be intact. */
bool load_resume(struct load *load) MUST_USE;
/* Ends the attempt, and forgets it. */
void load_clear(struct load *load);
