/* aof_read.h: the append-only files of a Redis, fed in pieces of any size, run on storages.
 *
 * Since 7.0 there is a directory with a manifest: a base, which is an RDB file or commands, and
 * increments behind it. Before, there was one file, which may begin with an RDB part. Commands are
 * as clients send them; between MULTI and EXEC they count together or not at all. Lines that begin
 * with # tell times, and are skipped.
 *
 * Redis logs only commands that succeeded, so an error means that a write would be lost, and fails
 * the import. The exception is a script: Redis 6.2 and older may log its text, also if it failed
 * after a write. Such an error is only counted, unless the script is missing or hit a limit of
 * ours.
 *
 * Nothing expires meanwhile: log time is 0, and the deadlines in the files are dates. Equal files
 * give equal storages on every node.
 *
 * Pure. After an error the storages are good for storages_destroy() only. */
#pragma once

#include "base/buffer.h"
#include "base/error.h"
#include "storages/core/command/command.h"
#include "storages/snapshot/rdb_read.h"

struct aof_reader; /* Opaque. */

/* The storages are empty; both are lent until aof_reader_destroy(). */
struct aof_reader *aof_reader_create(struct storages *storages,
                                     const struct command_registry *registry);
void aof_reader_destroy(struct aof_reader *reader); /* NULL is allowed. */
/* `rdb-version-check relaxed`, for RDB parts and for the payloads of commands. */
void aof_reader_relax_version_check(struct aof_reader *reader);

/* The next bytes of the present file. False: aof_reader_error() says what is wrong, and where. */
bool aof_reader_feed(struct aof_reader *reader, struct bytes bytes) MUST_USE;
/* The present file ends, and another one may begin. `torn`: how many bytes at its end are no whole
 * command, or a MULTI without its EXEC: these were not run. */
bool aof_reader_end_file(struct aof_reader *reader, uint64_t *torn) MUST_USE;
const char *aof_reader_error(const struct aof_reader *reader);
enum rdb_remedy aof_reader_remedy(const struct aof_reader *reader);

struct aof_statistics {
    uint64_t commands;                   /* run */
    uint64_t failed_scripts;             /* of these, the scripts that returned an error */
    bool has_newer_base;                 /* its writer is newer than Redis 7.0 */
    struct module_names skipped_modules; /* of the base */
    unsigned unknown_version; /* of the base or a payload; see struct rdb_read_statistics */
};
struct aof_statistics aof_reader_statistics(const struct aof_reader *reader);

/* --- the manifest ----------------------------------------------------------------------------- */

enum { AOF_NAME_MAX = 255 };
struct aof_part {
    char name[AOF_NAME_MAX + 1];
};
/* Appends the files in the order in which they are read, as struct aof_part. NULL, or what is
 * wrong. */
const char *aof_read_manifest(struct bytes manifest, struct buffer *parts) MUST_USE;
