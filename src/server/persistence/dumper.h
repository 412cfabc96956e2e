/* dumper.h: writes the file that `dir` and `dbfilename` name, where Redis's users and their scripts
 * look for a backup: after each save that was asked for, a copy of snapshot.rdb.
 *
 * A copy, and no second name of that file: whoever restores a backup writes into dump.rdb, and
 * would destroy the state of this node with it. File systems that can share blocks between files
 * (btrfs, XFS) make it at once and without room; others need as much again.
 *
 * Another dump comes in the place of the old one, whole or not at all, so whoever is copying that
 * one goes on. What this server did not write is first given another name (known_dumps.h). A thread
 * of its own does it, slowly, and leaves room for the log. */
#pragma once

#include "src/server/state/server_state.h"

struct dumper;

/* `ended` runs in the loop. saved_s: when the file was written, since 1970. */
struct dumper *dumper_create(struct server *server,
                             void (*ended)(void *context, enum error error, uint64_t saved_s),
                             void *context);
/* Gives up what is being done. NULL is allowed. */
void dumper_destroy(struct dumper *dumper);

/* after_s: saved_s is to be another second than this one, since scripts wait for LASTSAVE to
 * change; 0: any. One at a time. */
void dumper_begin(struct dumper *dumper, uint64_t after_s);
bool dumper_is_busy(const struct dumper *dumper);

/* When what is there now was written, since 1970; 0: nothing is there. */
uint64_t dumper_present_s(const struct server *server);
