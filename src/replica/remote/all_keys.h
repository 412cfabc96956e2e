/* all_keys.h: the parts of commands that cover all shards, as a gateway sends them and as a shard
 * runs them. See docs/internals/gateway.md#commands-over-all-keys.
 *
 * They are records of ordinary commands, which have another meaning from a remote origin and
 * outside a transaction:
 *
 * - SCAN in database 0 is a part of a walk (slot_walk.h). Its first argument has the id of the
 *   client's command (2), the slots (4) and a flush's version (12). The client's arguments follow.
 *   From LEVEL_OF_DB_FIGURES on, the id may be that of INFO: this is a DBSIZE that lists figures.
 * - FLUSHALL, and FLUSHDB in database 0, flush all shards (cluster_flush.h). The reply is the
 *   flush's version. */
#pragma once

#include "src/replica/remote/protocol.h"
#include "storages/core/scripts/script_ids.h"

enum { ID_INFO = 770 }; /* of its row in src/server/commands/server_commands.c */

struct all_keys_part {
    struct slot_range range;      /* its first slot selects the shard */
    struct catalog_version flush; /* that the shard must have applied; zeroed: none */
    bool lists_figures;           /* set by all_keys_open() */
};

/* The first argument of a walk's part. */
void all_keys_put_head(uint16_t id, const struct all_keys_part *part, struct buffer *out);
/* Returns false if it is malformed. */
bool all_keys_read_head(struct bytes head, uint16_t *id, struct all_keys_part *part) MUST_USE;

/* For a request of a remote origin. */
bool all_keys_is_part(const struct replica *replica, const struct request *request);
/* Turns a part into the client's command, by which permissions are checked. It overwrites one of
 * the arguments. Returns false, and changes nothing, if the request is not a well-formed part. */
bool all_keys_open(const struct replica *replica, struct request *request,
                   struct all_keys_part *part) MUST_USE;
/* In place of storages_run(), for an opened part. */
void all_keys_run(struct command_call *call, const struct all_keys_part *part);

void all_keys_put_scripts_sought(struct buffer *out);
/* Whether the command is EVALSHA or EVALSHA_RO, and this shard does not have its script. */
bool all_keys_lacks_script(const struct replica *replica, const struct request *request);
/* Takes records off `rest` up to the next EVALSHA or EVALSHA_RO, and lends its script's name. */
bool all_keys_next_script(struct bytes *rest, struct bytes *name);
/* Whether this shard lacks the script of one of these records. */
bool all_keys_lacks_scripts(const struct replica *replica, struct bytes records);
