/* restore.h: a node alone goes back to a backup: whoever puts a dump into the data directory as
 * `restore.rdb` and starts the server has that in the place of what was there.
 *
 * The usual way with a Redis is to put it in as dump.rdb. That can't be taken for a wish here,
 * since such a file lies there all the time, and the log is newer: a start that finds one which it
 * does not know says that it is not loaded, and names this way. If an operator has copied it in
 * (last_run.h), start-up fails with that message, unless the node has imported this very file: an
 * init container may copy its seed in before every start. A node that never had a key loads it.
 *
 * The dump is read whole before anything changes (import.h). Then all that made a node of the
 * directory moves into a folder of its own, and the directory is a new one that begins with data.
 * An end at any moment leaves what the next start goes on from, or takes back: the folder has
 * another name until everything is in it, and the dump until it is a snapshot. */
#pragma once

#include "src/server/disk/own_files.h"
#include "src/server/state/server_state.h"

/* Somebody has put such a file there. */
bool restore_is_wanted(const struct server *server);
/* The same, or an interrupted start has begun to restore one. */
bool restore_is_pending(const struct server *server);
/* Appends the step by which a single node that cannot read its files goes back to a dump. */
void restore_describe_step(const struct server *server, struct buffer *text);
/* Before anything else of the directory is used: what an interrupted start had moved comes back. */
bool restore_mend(const struct server *server, struct buffer *error) MUST_USE;
/* The directory is a node's. *begins_anew: a dump takes its place. False: it can't, with the reason
 * and what to do. Tells of a dump that is not loaded. */
bool restore_judge(const struct server *server, bool *begins_anew, struct buffer *error) MUST_USE;
/* The dump was read: what is here makes room for it. */
bool restore_make_room(const struct server *server, struct buffer *error) MUST_USE;
/* It is a snapshot now, and has the usual name of a dump again. */
void restore_finish(const struct server *server);
