/* cuts_internal.h: what the files about cuts share.
 *
 * The coordinator sends each request (MESSAGE_CUT, a struct cut_entry) to all data nodes of all
 * shards, and repeats it. A leader logs it. Every node answers (MESSAGE_CUT_ANSWER) from its
 * applied state, so whatever it confirms is committed. It answers again when that changes. */
#pragma once

#include "src/replica/shards/cuts.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/shards/cut_entry.h"

/* How far a shard is with one cut. The numbers are on the wire. Up to CUT_COMPLETED, they rise. */
enum cut_phase {
    CUT_UNSEEN,
    CUT_GIVING, /* it holds, but has a given step, or a flush that others lack */
    CUT_HELD,
    CUT_MARKED,
    CUT_COMPLETED,
    CUT_PREVENTED, /* it holds for another cut */
    CUT_OVER,      /* its hold has ended without a mark, or cannot begin any more */
};

/* A node's copy: its file, or without files, its history. Before the mark, whether it could make
 * one. The numbers are on the wire. */
enum cut_copy { COPY_FAILED, COPY_BUSY, COPY_READY };

struct cut_answer {
    struct cut_id id; /* of the request */
    char node[SHARD_UUID_SIZE];
    bool leads, is_full;
    uint32_t level;       /* read only by a coordinator of protocol 24 */
    uint64_t number;      /* cut_state.number */
    uint64_t shards_hash; /* cuts_hash_shards() */
    uint8_t phase;        /* enum cut_phase */
    uint8_t copy;         /* enum cut_copy */
    uint64_t progress;
    /* With CUT_MARKED: */
    uint64_t index, held_ms;
    int64_t wall_ms;
    struct bytes slots;
    struct bytes problem; /* with COPY_FAILED; it completes "a node …" */
};

/* A coordinator whose request this node has got. */
struct cut_asker {
    struct cut_entry request;
    bool is_local; /* it is this node, so it needs no address */
    struct shard_address address;
    struct shard_id shard;
    uint64_t until_us; /* it gets answers until then, unless it repeats its request */
    uint32_t answered; /* a summary of the last answer; 0: one is owed */
};

struct cut_file {
    struct cut_id id;
    enum { CUT_FILE_NONE, CUT_FILE_DUE, CUT_FILE_WRITING, CUT_FILE_SAVED, CUT_FILE_FAILED } state;
    uint64_t index, due_us;
    char problem[SHARD_REASON_SIZE];
};

enum { CUT_ASKERS_MAX = 4 };

/* Node-local. */
struct cuts {
    struct cut_coordinator *coordinator; /* NULL: this node coordinates no cut */
    struct cut_asker askers[CUT_ASKERS_MAX];
    bool has_report;
    struct cut_driver_report report;
    struct cut_file file;
    struct cut_entry proposed; /* leader: the last entry */
    uint64_t proposed_term, proposed_index;
};

/* --- cut_member.c ----------------------------------------------------------------------------- */

/* Creates them if necessary. */
struct cuts *cuts_of(struct replica *replica);
/* Equal on shards that list the same shards. */
uint64_t cuts_hash_shards(const struct replica *replica);
void cuts_receive_request(struct replica *replica, const struct cut_asker *asker);

/* --- cut_answer.c ----------------------------------------------------------------------------- */

void cut_answer_write(const struct cut_answer *answer, struct buffer *out);
/* The answer borrows from `bytes`. Bytes that follow its fields are for later versions. */
bool cut_answer_read(struct bytes bytes, struct cut_answer *answer) MUST_USE;

/* --- cut_coordinator.c: these require a coordinator ------------------------------------------- */

void cut_coordinator_receive(struct replica *replica, const struct shard_id *shard,
                             const struct cut_answer *answer);
void cut_coordinator_tend(struct replica *replica);
uint64_t cut_coordinator_deadline_us(const struct cut_coordinator *coordinator);
void cut_coordinator_destroy(struct cut_coordinator *coordinator); /* NULL is allowed. */
