/* backup_writer.h: writes the file that `dir` and `dbfilename` name, where Redis's users and their
 * scripts look for a backup: after each save that was asked for, a copy of snapshot.rdb.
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

/* A dump has the data and the hashes of the passwords. The group may make backups of it. */
enum { DUMP_MODE = 0660 };

struct backup_writer;

/* `ended` runs in the loop. saved_s: when the file was written, since 1970. */
struct backup_writer *backup_writer_create(struct server *server,
                                           void (*ended)(void *context, enum error error,
                                                         uint64_t saved_s),
                                           void *context);
/* Gives up what is being done. NULL is allowed. */
void backup_writer_destroy(struct backup_writer *backup);

/* Copies `source`, which is lent: the snapshot, or the file of saver_rescue(). With raft-log no,
 * it is a temporary file in the directory, and is renamed or else removed.
 * after_s: saved_s is to be another second than this one, since scripts wait for LASTSAVE to
 * change; 0: any. One at a time. */
void backup_writer_begin(struct backup_writer *backup, const char *source, uint64_t after_s);
/* `ended` gets ERROR_CANCELLED, unless the new dump is already in place. */
void backup_writer_cancel(struct backup_writer *backup);
bool backup_writer_is_busy(const struct backup_writer *backup);

/* When what is there now was written, since 1970; 0: nothing is there. */
uint64_t backup_writer_present_s(const struct server *server);
