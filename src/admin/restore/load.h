/* load.h: the steps of RAFT RESTORE in one Raft group, on a connection to its leader.
 *
 * The group ends a restore whose connection closes, so no request is repeated. A step that fails
 * sets `error`. Then call load_await(), which reads the outcome from whichever node leads by then.
 * An error that would last ends the program with the way out (way_out.h). */
#pragma once

#include "src/admin/client/target.h"
#include "src/admin/core/restore_plan.h"
#include "src/admin/restore/dump.h"

struct load {             /* Set `target`, and zero the rest. */
    struct target target; /* its seeds are the group's members */
    struct address leader;
    struct connection *connection;
    int64_t id;        /* of the last BEGIN, or 0 */
    struct bytes info; /* the leader's last INFO */
    const char *error;
};

/* Connects to the leader once no restore runs. Returns what has become of the restore `id`. */
enum restore_step load_await(struct load *load);
/* Pauses the writes, unless an earlier attempt has deleted the data. Updates `info`. */
bool load_begin(struct load *load, const struct dump *dump) MUST_USE;
/* Updates `info`, and keeps the restore alive. */
bool load_refresh(struct load *load) MUST_USE;
/* Resumes the writes, before load_send(). */
void load_cancel(struct load *load);
/* Deletes the data, and loads the file. True if the restore is complete. */
bool load_send(struct load *load, struct dump *dump) MUST_USE;
void load_disconnect(struct load *load);

/* Whether `info` has this restore_state. */
bool load_is_in(const struct load *load, const char *state);
