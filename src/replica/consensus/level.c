/* level.c: the feature level (levels.h), which determines what the log may contain.
 *
 * Only the leader raises it, by an entry, to the newest version that all members support, learners
 * included. It raises a level below the floor without waiting for any member. A node that supports
 * less stops at that entry, or at a later snapshot, and reports the reason. */
#include <stdio.h>

#include "src/replica/consensus/consensus_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/shard_state.h"

enum { LEVEL_BODY_SIZE = 4 };

static uint32_t spoken_by_all(const struct replica *replica) {
    const struct members *members = raft_members(replica->raft);
    uint32_t spoken = replica->config.protocol;
    for (uint32_t i = 0; i < members->count; i++) {
        uint32_t id = members->at[i].id;
        if (id != replica->config.raft.id && replica->speaks[id] < spoken)
            spoken = replica->speaks[id];
    }
    /* A member that is unreachable cannot return with less than the floor. */
    return spoken < LEVEL_FLOOR ? LEVEL_FLOOR : spoken;
}

static void propose_level(struct replica *replica, uint32_t level) {
    char body[LEVEL_BODY_SIZE];
    store_u32(body, level);
    replica->level_index =
        replica_propose(replica, REPLICA_ENTRY_LEVEL, bytes_of(body, sizeof(body)));
}

/* The unapplied log may have a LEVEL entry already, but that may be one of an old release. */
void replica_propose_floor(struct replica *replica) {
    if (!replica_has_reached_floor(replica)) propose_level(replica, spoken_by_all(replica));
}

void replica_tend_level(struct replica *replica) {
    uint32_t level = storages_level(replica->storages);
    if (LIKELY(level >= replica->config.protocol) || !replica->leading) return;
    uint32_t spoken = spoken_by_all(replica);
    if (spoken <= level || replica->level_index > replica->applied_index) return;
    if (!replica_is_handing_over(replica)) propose_level(replica, spoken);
}

static void fail_below(struct replica *replica, uint32_t level) {
    replica_fail(
        replica,
        "the cluster uses peer protocol version %u, but this node supports only up to %u: %s",
        level, replica->config.protocol,
        level <= LEVEL_NEWEST ? "remove raft-peer-protocol from its configuration"
                              : "upgrade this node");
}

bool replica_check_level(struct replica *replica) {
    uint32_t level = storages_level(replica->storages);
    if (level > replica->config.protocol) fail_below(replica, level);
    return level <= replica->config.protocol;
}

void replica_apply_level(struct replica *replica, struct bytes body) {
    uint32_t level = body.size == LEVEL_BODY_SIZE ? load_u32(body.data) : UINT32_MAX;
    if (level > replica->config.protocol) {
        fail_below(replica, level);
        return;
    }
    if (level <= storages_level(replica->storages)) return;
    if (level >= LEVEL_OF_SEARCH_RIGHTS && storages_shards(replica->storages) == NULL &&
        (storages_settings(replica->storages)->enabled_modules & MODULE_SEARCH) != 0)
        storages_keep_search_rights(replica->storages, replica->config.registry,
                                    storages_level(replica->storages));
    storages_raise_level(replica->storages, level);
}

/* --- commands that came with a level -------------------------------------------------------------
 */

/* A member that keeps the cluster below this level; `is_older`: it was heard of. Or NULL. */
static const struct member *find_obstacle(const struct replica *replica, uint32_t level,
                                          bool is_older) {
    const struct members *members = raft_members(replica->raft);
    for (uint32_t i = 0; i < members->count; i++) {
        uint32_t id = members->at[i].id;
        uint32_t spoken =
            id == replica->config.raft.id ? replica->config.protocol : replica->speaks[id];
        if (spoken < level && (spoken > 0) == is_older) return &members->at[i];
    }
    return NULL;
}

bool replica_level_may_rise(const struct replica *replica) {
    uint32_t level = storages_level(replica->storages);
    return level < replica->config.protocol && find_obstacle(replica, level + 1, true) == NULL;
}

bool replica_awaits_level(const struct replica *replica, const struct session *session,
                          const struct request *request) {
    uint32_t level = request->command->level;
    CHECK(replica->state == REPLICA_RUNNING && level > storages_level(replica->storages));
    return !replica_is_overdue(replica, session->last_active_us) &&
           find_obstacle(replica, level, true) == NULL;
}

const char *replica_refuse_above_level(struct replica *replica, const struct request *request) {
    const struct member *older = find_obstacle(replica, request->command->level, true);
    const struct member *silent = find_obstacle(replica, request->command->level, false);
    const struct member *member = older != NULL ? older : silent;
    char *text = replica->refusal_text;
    if (member == NULL)
        return "CLUSTERDOWN no leader has agreed yet that all nodes know this command: not "
               "executed";
    snprintf(text, sizeof(replica->refusal_text),
             older != NULL ? "ERR '%s' is not known to all nodes: node %u (%s:%u) runs an older "
                             "version; upgrade it first"
                           : "ERR '%s' may not be known to all nodes: node %u (%s:%u) has not been "
                             "heard of since this node's start",
             request->command->name, member->id, member->host, member->port);
    return text;
}
