/* dump.h: finds, opens and checks the RDB file for a restore. An error ends the program. */
#pragma once

#include "src/admin/core/backup_catalog.h"

enum { DUMP_PIECE_BYTES = 512 << 10 };

/* The file that the user means by a file or a backup's directory, or that directory if it has a
 * file for each shard. NULL if it can be read only once, like "-" or a pipe. */
const char *dump_find(const char *argument);
/* The RDB files of such a result, and then NULL: `path` itself, or those in it. Valid until the
 * next call, or that of file_list(). */
const char *const *dump_files(const char *path);
/* Copies an argument that can be read only once to `fd`, durably. */
void dump_spool(const char *argument, int fd, const char *path);

/* The contents that a file had when it was opened. The descriptor outlasts a save that replaces the
 * file, and the hashes reveal a write to the file itself. */
struct dump {
    const char *path;
    int fd;
    int64_t size;
    struct buffer hashes; /* a uint64_t for each piece */
    const char *error;    /* why its contents can no longer be read, or NULL */
};

/* Reads the whole file. It refuses an AOF and a compressed file, with the way out. */
struct dump dump_open(const char *path, struct backup_description *description);
/* The same for an open file, which it takes over. `path` is only for messages. */
struct dump dump_of(const char *path, int fd);
void dump_close(struct dump *dump);
size_t dump_piece_count(const struct dump *dump);
/* The piece is valid until the next call. False with dump->error. */
bool dump_read(struct dump *dump, size_t index, struct bytes *piece) MUST_USE;
/* Reads the whole file again. False with dump->error. */
bool dump_is_unchanged(struct dump *dump) MUST_USE;

/* The cluster's values for the options of --check-dump. */
struct dump_rules {
    const char *version_check, *lua_memory, *memory_limit;
};
/* The fields of hamok-server --check-dump, or NULL if that has printed an error. It reads `fd`
 * unless that is -1. `keep_alive` is as for program_run_while(). */
const char *dump_check(const char *path, int fd, struct dump_rules rules, bool (*keep_alive)(void));

/* The newest backup in the directory, or NULL. */
const char *dump_newest_backup(const char *directory);
