/* restrictions.h: commands that one node refuses for its own clients.
 *
 * They depend on state that is not replicated. The node refuses such a command before the log. A
 * script's record carries the restrictions, so that every node refuses its calls alike. */
#pragma once

#include "storages/core/command/command.h"

enum restriction {
    RESTRICT_WRITES = 1,  /* min-replicas-to-write cannot be met */
    RESTRICT_FLUSHES = 2, /* REPLICAOF NO ONE on a follower, which in Redis would detach it */
    /* stop-writes-on-bgsave-error. Only a single node without a log has it, so no record does. */
    RESTRICT_UNSAVED = 4,
    /* With RESTRICT_FLUSHES, until that command proves to be a failover: all other writes too. */
    RESTRICT_PROMOTED = 8,
};

/* A record has only two bits. Below LEVEL_OF_FENCES, both together mean what they say. */
enum { RESTRICT_PROMOTED_IN_RECORD = RESTRICT_WRITES | RESTRICT_FLUSHES };

static inline uint8_t restrictions_to_record(uint8_t restrictions) {
    if ((restrictions & RESTRICT_WRITES) != 0) return RESTRICT_WRITES;
    return (restrictions & RESTRICT_PROMOTED) != 0 ? RESTRICT_PROMOTED_IN_RECORD
                                                   : restrictions & RESTRICT_FLUSHES;
}

enum { COMMAND_ID_REPLICAOF = 785, COMMAND_ID_SLAVEOF };

#define REPLY_NO_REPLICAS "NOREPLICAS Not enough good replicas to write."
/* For a command of a client, an address replaces REPLY_ANY_MEMBER. A script's call gets none,
 * because its reply is the same on every node. */
#define REPLY_ANY_MEMBER " with the address of any member"
#define REPLY_NOT_DETACHED                                                                         \
    "ERR REPLICAOF NO ONE does not detach this node, so the flush would empty the whole cluster: " \
    "use RAFT LEAVE to remove the node. To flush the cluster, use another node, or first send "    \
    "this one REPLICAOF"
#define REPLY_PROMOTED                                                                             \
    "READONLY REPLICAOF NO ONE does not detach this node, so the write would change the whole "    \
    "cluster: use RAFT LEAVE to remove the node. To write to the cluster, use another node, or "   \
    "first send this one REPLICAOF"

/* The error for a write under these restrictions, or NULL. */
static inline const char *restriction_write_refusal(uint8_t restrictions) {
    if ((restrictions & RESTRICT_UNSAVED) != 0)
        return "MISCONF the last background save has failed, so writes are refused: see the server "
               "log, or set stop-writes-on-bgsave-error no";
    if ((restrictions & RESTRICT_WRITES) != 0) return REPLY_NO_REPLICAS;
    return (restrictions & RESTRICT_PROMOTED) != 0 ? REPLY_PROMOTED REPLY_ANY_MEMBER : NULL;
}

/* The error for a command that these restrictions forbid, or NULL. */
static inline const char *restriction_refusal(uint8_t restrictions, const struct command *command) {
    if ((restrictions & (uint8_t)~RESTRICT_PROMOTED) == RESTRICT_FLUSHES &&
        (strcmp(command->name, "flushall") == 0 || strcmp(command->name, "flushdb") == 0))
        return REPLY_NOT_DETACHED REPLY_ANY_MEMBER;
    return (command->flags & COMMAND_WRITE) != 0 ? restriction_write_refusal(restrictions) : NULL;
}
