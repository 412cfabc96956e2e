/* saver.h: snapshots of the state, written by a thread while the loop goes on (SAFETY 13).
 *
 * The replica says when one is due; the loop records the state as it was then, a thread writes it
 * to a temporary file and syncs that (snapshot_thread.h); the replica checks the file and gives it
 * its name (src/replica/snapshot/snapshots.c). One at a time.
 *
 * A save, in Redis's sense, is a snapshot that somebody asked for, by BGSAVE, SAVE or the directive
 * `save`. It ends when the file that `dbfilename` names is as new (backup_writer.h): only then
 * LASTSAVE tells of it. Snapshots made for the log's sake, or by RAFT SNAPSHOT, leave both as they
 * are. */
#pragma once

#include "src/server/persistence/snapshot_thread.h"

struct saver *saver_create(struct server *server);
/* Gives up the snapshot under way and removes its file. NULL is allowed. */
void saver_destroy(struct saver *saver);

/* At the end of a turn: begins what is due, tells what has become of the last one. Unless
 * `obstacle` is ERROR_NONE, a snapshot that is due fails with that error, and writes nothing. */
void saver_tend(struct saver *saver, enum error obstacle);
/* The saver also writes the snapshots that become the files of CLUSTER BACKUP. */
struct backup_files *saver_backup_files(const struct saver *saver);
/* Once a cron call: the save directive's points. */
void saver_cron(struct saver *saver, uint64_t flushes /* calls of FLUSHALL so far */);
/* Looks for deleted files now, and not at the next periodic check. It may block. */
void saver_check_files(struct saver *saver);
/* Whether the snapshot, or a log file that a restart needs, was deleted and is not replaced yet. */
bool saver_lacks_file(const struct saver *saver);
/* Begins to replace a log from which a file was deleted. True until that has ended. */
bool saver_replace_incomplete_log(struct saver *saver);
/* A snapshot or a save is wanted or under way. */
bool saver_is_busy(const struct saver *saver);

/* Somebody else wants to read the state: true if that is free, or has just been given up for it.
 * Then another snapshot follows, which goes on to its end. */
bool saver_yields(struct saver *saver) MUST_USE;
/* A client waits for the snapshot in progress, if there is one: snapshot_thread_hurry(). */
void saver_hurry(struct saver *saver);
/* snapshot_thread_is_behind() */
bool saver_is_behind(const struct saver *saver);

/* A save is wanted or under way. */
bool saver_is_saving(const struct saver *saver);
/* BGREWRITEAOF is. */
bool saver_is_erasing(const struct saver *saver);
/* That, or a snapshot for the log's sake. */
bool saver_is_rewriting(const struct saver *saver);
/* stop-writes-on-bgsave-error, which applies only where there is no Raft log. */
bool saver_stops_writes(const struct server *server);
/* Updates that after a change of the configuration. */
void saver_restrict_writes(const struct saver *saver);
/* Another one was asked for, and waits for the save's. */
bool saver_rewrites_next(const struct saver *saver);
/* Requires that no save is. The one that follows has all that was committed before.
 * `in_background`: who waits for its end looks at LASTSAVE, so that changes, even if it takes a
 * second. */
void saver_save(struct saver *saver, bool in_background);

/* A node whose files were deleted makes no snapshot. For a save or a transfer, it writes its state
 * to an unlinked temporary file instead. Call this in each iteration until it fails, or sets *path
 * to such a file that has all entries up to `index`. */
enum error saver_rescue(struct saver *saver, uint64_t index, const char **path) MUST_USE;
/* With raft-log no, that file serves only transfers and is in memory. When none uses it any more,
 * call this in each iteration until it returns true. It also clears the error. */
bool saver_release_copy(struct saver *saver);
uint64_t saver_copy_bytes(const struct saver *saver);

enum saver_cancellation {
    SAVER_NOTHING_TO_CANCEL,
    SAVER_CANCELLED_SCHEDULED,
    SAVER_CANCELLED_RUNNING
};
/* Cancels a save that no client waits for. That is not a failure, and the previous dump stays. */
enum saver_cancellation saver_cancel(struct saver *saver);

struct saver_figures {
    uint64_t started;     /* so far */
    uint64_t begin_us;    /* how long the beginning of the last one held the loop */
    uint64_t last_save_s; /* since 1970: of the last save; at first, of the file, or the start */
    bool has_saved;       /* otherwise that is the start */
    uint64_t last_took_ms, began_ms; /* of the last one; of that under way: its wall clock, or 0 */
    uint64_t last_early_bytes;       /* copied meanwhile because they were about to change */
    uint64_t changes_at_save;        /* commands_changing when the last good save began */
    uint64_t saved_digest;           /* the rolling digest of the state in the last dump */
    uint64_t attempts;               /* so far, including those that were cancelled or restarted */
    uint64_t finished;               /* the number of the last attempt that succeeded or failed */
    enum error last_error;           /* of the last one */
    uint64_t dumps;                  /* good saves */
    uint64_t saves_finished;         /* good and failed */
    enum error last_save_error;
    unsigned snapshot_failures, save_failures; /* in a row */
};
const struct saver_figures *saver_figures(const struct saver *saver);
/* Of the snapshot under way; all 0 without. */
struct snapshot_thread_progress saver_progress(const struct saver *saver);

/* At start-up: a node that has replaced a Redis gets its default `save` points. Otherwise a backup
 * job would copy the dump that Redis left behind forever. */
void saver_inherit_points(struct saver *saver);
