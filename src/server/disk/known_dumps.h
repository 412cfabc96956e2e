/* known_dumps.h: which of the files that come to stand under `dbfilename` this server knows.
 *
 * It writes its own there (backup_writer.h), and may have begun with one (import.h). Whoever
 * restores a backup puts another in that place, by a new file or into the old one: that must be
 * noticed, and not be lost. So the file `known-dumps` remembers a dump by its size and its own
 * checksum, or its time where it has none. What it does not name is somebody else's.
 *
 * Most often it is the newest backup that comes back, which is the very dump that stands there.
 * Only the moment tells it, at which something was last done to the file: `changed_ns`. */
#pragma once

#include "base/buffer.h"
#include "src/server/os/durable_file.h"

struct known_dump {
    uint64_t size, check; /* the last eight bytes */
    /* Since 1970: of its bytes; of the file in any way, 0 if that is not known. */
    int64_t written_ns, changed_ns;
};

enum known_dump_kind {
    DUMP_MISSING,
    DUMP_OWN,     /* written by this server */
    DUMP_TAKEN,   /* this node, or its cluster, began with it */
    DUMP_FOREIGN, /* anything else that can have another name */
    DUMP_UNFIT,   /* a directory */
};

/* What has happened to the dump since the last start or save. */
enum known_dump_change {
    DUMP_UNCHANGED, /* or it is now no dump, or a newer one of this cluster */
    DUMP_REPLACED,  /* with a foreign or an older dump, or a copy of the last save */
    DUMP_ELSEWHERE, /* unknown: the directory is a copy or from 0.24, or dbfilename has changed */
};

/* Names are of the data directory, where the process works. */
enum known_dump_kind known_dumps_judge(const char *name);
/* The same for a start: what somebody has touched since is FOREIGN, whatever its bytes. */
enum known_dump_kind known_dumps_judge_strictly(const char *name);
/* `cluster` is the id in the node's identity. */
enum known_dump_change known_dumps_find_change(const char *name, const char *cluster);
/* The last entry in a dump, download or snapshot. 0 if it is unreadable, or not of that cluster.
 * With NULL, any cluster will do. */
uint64_t known_dumps_index(const char *name, const char *cluster);
/* The AUX field that follows the header of a download. It tells that file from a save of the same
 * data, and names its cluster and index even if the rest of the head is withheld. */
void known_dumps_mark_download(const char *cluster, uint64_t index, struct buffer *field);
/* Call it often, from any thread. If a backup job is writing a download to this name, it dates the
 * node's last write after the job's, so that a start after a crash knows that the file came first.
 */
void known_dumps_watch_download(const char *name, int64_t *seen_ns);
/* False, with errno, if it can't be read. */
bool known_dumps_look(const char *name, struct known_dump *dump) MUST_USE;
bool known_dumps_are_same(const struct known_dump *a, const struct known_dump *b);
/* What is about to stand under the name; durable on return. What was known as the own one before
 * stays known until the next: the name may not have changed hands yet. */
bool known_dumps_note_own(const struct known_dump *dump) MUST_USE;
/* Now it has, by a rename, which is a change. Without this the file counts as untouched. */
void known_dumps_note_renamed(const char *name);
/* A start has accepted the file with this name, or its absence. */
void known_dumps_note_start(const char *name);
/* A new node has begun with what stands there. If that can't be noted, starts will ask about it. */
void known_dumps_note_taken(const char *name);

/* The name that a stop gives to an outdated dump. Returns whether that file exists. */
bool known_dumps_name_outdated(const char *name, char outdated[static FILE_PATH_SIZE]);
/* Gives a file another name that is free, "NAME.kept-1" and so on. The old one may still be there
 * too, for something else to take its place. The imported dump is kept only once, however often it
 * comes back. */
bool known_dumps_keep(const char *name, struct buffer *kept) MUST_USE;
