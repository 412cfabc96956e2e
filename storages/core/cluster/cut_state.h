/* cut_state.h: a Raft group's part in the cuts of CLUSTER BACKUP. A cut is one moment in the logs
 * of all shards. See docs/internals/shards.md#cuts.
 *
 * This is replicated state. It is separate from shard_state.h, because a group that has never met
 * another one takes cuts too. Only storages/shards/cut_entry.c creates it. */
#pragma once

#include "storages/core/cluster/wire.h"
#include "storages/core/structures/pause.h"

struct storages;

enum { CUT_HOLD_MS_MAX = 1000, CUT_ID_SIZE = 32, CUT_LABEL_SIZE = 33 + CUT_ID_SIZE };

/* The token is random, so two coordinators that choose the same number do not share a cut. */
struct cut_id {
    uint64_t number; /* 0: none */
    uint32_t token;
};

static inline bool cut_id_equal(struct cut_id a, struct cut_id b) {
    return a.number == b.number && a.token == b.token;
}

/* While it is on, the pause of the storages combines it with that of CLIENT PAUSE. */
struct cut_hold {
    struct cut_id id; /* number 0: writes are not held */
    bool has_files;
    bool is_spoiled;            /* a key has changed all the same */
    int64_t began_ms, until_ms; /* log time */
    uint8_t client_mode;        /* of CLIENT PAUSE alone */
    int64_t client_until_ms;
};

struct cut_mark {
    struct cut_id id;
    bool has_files;
    uint64_t index; /* of the entry */
    int64_t wall_ms;
    struct buffer slots; /* of struct slot_range: those that this shard owned */
};

struct complete_cut {
    struct cut_id id;
    int64_t wall_ms;
};

struct cut_state {
    uint64_t number; /* no hold up to this number can begin any more */
    struct cut_hold hold;
    struct cut_mark mark;                      /* the last one */
    struct complete_cut backup, restore_point; /* the last with files, and the last of any kind */
    uint64_t held_ms;                          /* the length of the last hold */
    uint64_t aborted;                          /* holds that ended without a mark */
};

/* Never NULL. In storages/core/keyspace, like the next function. */
const struct cut_state *storages_cuts(const struct storages *storages);

/* The AUX field by which a file names its cut. Its value is equal in all files of one cut. */
#define RDB_AUX_CUT "raft-cut"
/* Writes that value. False unless the entry at `index`, the last that was applied, is a mark. */
bool storages_cut_label(const struct storages *storages, uint64_t index,
                        char label[static CUT_LABEL_SIZE]) MUST_USE;

/* As in "7-1a2b3c4d". The text is empty for number 0. */
void cut_id_format(struct cut_id id, char text[static CUT_ID_SIZE]);
/* Accepts only what cut_id_format() writes for a cut. */
bool cut_id_parse(struct bytes text, struct cut_id *id) MUST_USE;
void cut_id_put(struct cut_id id, struct buffer *out);
struct cut_id cut_id_take(struct wire *wire);

/* --- the hold and CLIENT PAUSE. `cuts` may be NULL, except in the first two ------------------- */

void cut_hold_begin(struct cut_state *cuts, struct pause *pause, const struct cut_hold *hold);
void cut_hold_end(struct cut_state *cuts, struct pause *pause, int64_t now_ms);

static inline bool cut_is_holding(const struct cut_state *cuts) {
    return cuts != NULL && cuts->hold.id.number != 0;
}

/* Like pause_tend(), but also ends a hold whose time has come. */
void cut_tend_pause(struct cut_state *cuts, struct pause *pause, int64_t now_ms);
/* The pause as CLIENT PAUSE and UNPAUSE alone have made it. */
struct pause cut_client_pause(const struct cut_state *cuts, const struct pause *pause);
void cut_set_client_pause(struct cut_state *cuts, struct pause *pause, struct pause client);

/* --- the stored form -------------------------------------------------------------------------- */

#define RDB_AUX_CUT_STATE "hamok-cuts"

void cut_state_save(const struct cut_state *cuts, struct buffer *out);
struct cut_state *cut_state_load(struct bytes bytes); /* NULL: malformed */
/* A NULL state leaves the digest as it is. */
uint64_t cut_state_digest(const struct cut_state *cuts, uint64_t digest);
void cut_state_destroy(struct cut_state *cuts); /* NULL is allowed. */

/* Whether the bytes are a list of struct slot_range, ascending and disjoint. */
bool cut_slots_are_valid(struct bytes slots);
