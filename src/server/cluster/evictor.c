/* evictor.c: see evictor.h. */
#include "src/server/cluster/evictor.h"

#include "base/memory.h"
#include "src/replica/state/free_memory.h"
#include "src/server/state/process_memory.h"
#include "src/server/state/server_state.h"
#include "src/server/state/submission.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/key_usage.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/eviction.h"

enum { FREE_FIRST = 16384 }; /* elements at a look: less than a millisecond */

/* Of one RAFT EVICT. An open snapshot copies the keys that it has not read yet. */
static const uint64_t round_bytes_max = 4 << 20;

/* Bytes, at least: how far writes may run ahead of eviction (otherwise an eighth of maxmemory), and
 * how far one command or script may exceed that (otherwise maxmemory once more). */
static const int64_t margin_min = 4 << 20, overshoot_min = 64 << 20;

/* How long writes wait for eviction that does not lower this node's memory. */
static const uint64_t patience_us = 1000 * 1000;

struct evictor {
    struct server *server;
    struct eviction eviction;
    struct submission *asks;         /* the RAFT EVICT in flight, or NULL */
    uint64_t full_since_us, full_us; /* since when; 0: not now. Before that, in all */
    int64_t tolerated;               /* bytes above maxmemory that eviction did not remove */
    int64_t least_surplus;           /* since writes began to wait */
    uint64_t evicted_index;          /* applied when the last round ended */
    uint64_t progress_us;            /* when that last fell; 0: writes do not wait */
};

struct evictor *evictor_create(struct server *server) {
    struct evictor *evictor = memory_allocate_zeroed(sizeof(*evictor));
    evictor->server = server;
    return evictor;
}

void evictor_destroy(struct evictor *evictor) {
    if (evictor == NULL) return;
    eviction_clear(&evictor->eviction);
    memory_release(evictor);
}

/* A new leader first applies the entries of earlier terms, which may raise maxmemory. */
static bool leads(const struct server *server) {
    if (!replica_serves(server->replica)) return false;
    const struct raft *raft = replica_raft(server->replica);
    return raft_role(raft) == RAFT_LEADER &&
           raft_term_at(raft, replica_applied_index(server->replica)) == raft_term(raft);
}

/* The next to go are asked about ahead of need, since each answer takes a moment. */
static void ask_others(struct evictor *evictor, uint64_t now_us) {
    struct eviction *eviction = &evictor->eviction;
    struct replica *replica = evictor->server->replica;
    struct buffer names = {0};
    if (replica_awaits_key_usage(replica, now_us)) return;
    eviction_note_answers(eviction);
    if (eviction_ask(eviction, &names))
        eviction->asks_others = replica_poll_key_usage(replica, buffer_bytes(&names));
    buffer_clear(&names);
}

static void end_round(void *context, struct bytes reply) {
    (void)reply;
    struct evictor *evictor = context;
    evictor->asks = NULL;
    evictor->evicted_index = replica_applied_index(evictor->server->replica);
    evictor->server->memory_looked_us = 0; /* Memory is measured again at once. */
}

/* A round may find nothing, for example while it waits for the other nodes' answers. */
static void choose(struct evictor *evictor, uint64_t surplus, uint64_t now_us) {
    struct server *server = evictor->server;
    struct buffer names = {0};
    if (surplus > round_bytes_max) surplus = round_bytes_max;
    uint64_t chosen =
        eviction_choose(&evictor->eviction, replica_storages(server->replica), surplus, &names);
    ask_others(evictor, now_us);
    const struct bytes args[] = {BYTES("raft"), BYTES("evict"), buffer_bytes(&names)};
    if (chosen > 0) evictor->asks = server_submit(server, args, COUNT_OF(args), end_round, evictor);
    buffer_clear(&names);
}

static void note_excess(struct evictor *evictor, bool is_full, uint64_t now_us) {
    if (is_full == (evictor->full_since_us != 0)) return;
    if (!is_full) evictor->full_us += now_us - evictor->full_since_us;
    evictor->full_since_us = is_full ? now_us : 0;
}

struct evictor_excess evictor_excess(const struct evictor *evictor, uint64_t now_us) {
    uint64_t present_us = evictor->full_since_us == 0 ? 0 : now_us - evictor->full_since_us;
    return (struct evictor_excess){evictor->full_us + present_us, present_us};
}

/* Only the leader evicts, and only for its own memory. A follower that uses more, for its clients'
 * buffers for example, would wait forever: so it accepts a surplus that does not fall. */
static int64_t room_with_eviction(struct evictor *evictor, int64_t max, int64_t surplus) {
    struct memory_plan plan = process_memory_plan(evictor->server);
    int64_t affordable = ((int64_t)memory_plan_capacity(&plan) - max) / 8;
    int64_t margin = max / 8 < affordable ? max / 8 : affordable;
    if (margin < margin_min || server_is_short_of_memory(evictor->server)) margin = margin_min;
    uint64_t now_us = clock_us();
    if (surplus < evictor->tolerated) evictor->tolerated = surplus > 0 ? surplus : 0;
    if (surplus <= evictor->tolerated + margin) {
        evictor->progress_us = 0;
    } else if (evictor->progress_us == 0 || surplus < evictor->least_surplus) {
        evictor->least_surplus = surplus;
        evictor->progress_us = now_us;
    } else if (now_us - evictor->progress_us >= patience_us) {
        evictor->tolerated = surplus;
    }
    return evictor->tolerated + margin - surplus;
}

/* The backlog is indexed soon, and its estimate may be too high. So writes wait for that instead of
 * being refused. */
static void reserve_for_indexes(const struct server *server, struct replica_memory *memory) {
    bool had_room = memory->room_bytes >= 0;
    memory->room_bytes -= (int64_t)server->indexes.expected_bytes;
    memory->evicts |= had_room && memory->room_bytes < 0;
}

void evictor_report(struct evictor *evictor) {
    struct server *server = evictor->server;
    int64_t max = config_maxmemory(&server->config);
    if (max == 0) {
        replica_report_memory(server->replica, NULL);
        return;
    }
    if (max > ALLOWANCE_BYTES_MAX) max = ALLOWANCE_BYTES_MAX;
    struct replica_memory memory = {
        .room_bytes = max - (int64_t)server_counted_memory(server),
        .overshoot_bytes = max > overshoot_min ? max : overshoot_min,
        .import_reserve_bytes = max / 10,
        .evicts = server->room_is_made,
        .has_eviction = evictor->asks != NULL,
    };
    if (memory.evicts) memory.room_bytes = room_with_eviction(evictor, max, -memory.room_bytes);
    reserve_for_indexes(server, &memory);
    replica_report_memory(server->replica, &memory);
}

/* Evicting a key also frees its part of the search indexes, which may be far larger than the key.
 */
static uint64_t keys_part(const struct server *server, uint64_t surplus, uint64_t used) {
    uint64_t indexes = server->indexes.bytes - server->indexes.reclaimable_bytes;
    if (indexes == 0) return surplus;
    uint64_t keys = used > indexes ? used - indexes : 0;
    return 1 + (uint64_t)((unsigned __int128)surplus * keys / used);
}

/* What a full member lacks after it has released all other memory, and a little more. An evicted
 * key frees few pages, so that member defragments before the next round. */
static uint64_t shortage_of_fullest(const struct evictor *evictor) {
    const struct replica *replica = evictor->server->replica;
    const struct fullest_member *fullest = replica_fullest_member(replica);
    if (fullest->state == MEMORY_OPEN || !replica_evicts_for_fullest(replica) ||
        !replica_fullest_is_confirmed(replica, evictor->evicted_index))
        return 0;
    int64_t headroom = fullest_member_headroom(fullest);
    return memory_reserve(fullest->process_bytes) / 8 + (uint64_t)(headroom < 0 ? -headroom : 0);
}

static void make_room(struct evictor *evictor) {
    struct server *server = evictor->server;
    uint64_t max = (uint64_t)config_maxmemory(&server->config), now_us = clock_us();
    uint64_t used = server_counted_memory(server);
    bool is_full = max != 0 && used > max;
    note_excess(evictor, is_full, now_us);
    uint64_t shortage = shortage_of_fullest(evictor);
    if ((!is_full && shortage == 0) || !server->room_is_made || evictor->asks != NULL) return;
    if (server->startup->has_edits) return; /* The policy may be about to change. */
    /* What is deleted and takes long to free comes first: that may be enough. */
    struct storages *storages = replica_storages(server->replica);
    bool had_garbage = storages_free_some(storages, 0);
    if (storages_free_some(storages, FREE_FIRST) || !leads(server)) return;
    if (had_garbage) {
        process_memory_measure(server);
        used = server_counted_memory(server);
    }
    uint64_t surplus = used > max + shortage ? used - max : shortage;
    if (surplus > 0) choose(evictor, keys_part(server, surplus, used), now_us);
}

void evictor_look(struct evictor *evictor) {
    make_room(evictor);
    evictor_report(evictor);
}
