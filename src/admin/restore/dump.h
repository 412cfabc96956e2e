/* dump.h: finds and checks the RDB file for a restore. An error ends the program. */
#pragma once

#include "base/bytes.h"

/* The file that the user means by a file or a backup's directory. NULL if it can be read only once,
 * like "-" or a pipe. */
const char *dump_find(const char *argument);
/* Copies such an argument to `fd`, durably. */
void dump_spool(const char *argument, int fd, const char *path);
/* Refuses an AOF and a compressed file, with the way out. */
void dump_check_kind(const char *path);

/* The cluster's values for the options of --check-dump. */
struct dump_rules {
    const char *version_check, *lua_memory, *memory_limit;
};
/* The output of hamok-server --check-dump, or NULL if that has printed an error. `keep_alive` is as
 * for program_run_while(). */
const char *dump_check(const char *path, struct dump_rules rules, bool (*keep_alive)(void));
/* Shows what these facts say about the file, and names its users and feeds that are not among
 * `present`, which has the cluster's in the same form, each line between two line feeds. */
void dump_describe(const char *path, struct bytes facts, const char *present);

/* The newest backup of hamok-backup in the directory, or NULL. */
const char *dump_newest_backup(const char *directory);
