/* lookahead.h: prefetches the keys of a batch's next records while earlier records run.
 *
 * A key takes three stages of prefetches. An element that the command names takes three more, and
 * so does the value of a list command or of a script's first key. A
 * prefetch stalls the CPU until its page is found, which takes as long as a cache miss. Each stage
 * is therefore done for a group of records in a row, so that these stalls overlap.
 *
 * The prefetches are hints. The key's hash is also passed to the command, to save hashing twice. */
#pragma once

#include "src/replica/state/replica.h"

enum { AHEAD_GROUP = 16, AHEAD_STAGES = 6, AHEAD_SIZE = 128 };

_Static_assert(AHEAD_SIZE >= AHEAD_GROUP * AHEAD_STAGES, "the ring holds all stages");

struct ahead_key {
    uint64_t hash, element_hash;
    uint8_t db;
    bool present, has_element;
    bool has_value; /* the last three stages are for its element, or else for its value */
    bool is_first_argument;
};

struct ahead {
    struct ahead_key keys[AHEAD_SIZE]; /* of record n at n % AHEAD_SIZE */
    struct bytes rest;                 /* the records not yet read */
    uint32_t next;                     /* the ordinal of the first of them */
    uint32_t group;                    /* AHEAD_GROUP, or all of a smaller batch; 0: no prefetch */
    unsigned first_stage;              /* 3 until a key has_value, then 0 */
};

/* The ring is not cleared, because each of its entries is written before it is read. */
static inline void ahead_begin(struct ahead *ahead, struct bytes body, uint32_t count) {
    ahead->rest = body;
    ahead->next = 0;
    ahead->first_stage = 3;
    ahead->group = count > 0 && count < AHEAD_GROUP ? count : AHEAD_GROUP;
    /* One command, perhaps behind an allowance, has nothing to overlap its stalls with. */
    if (count == 1 || count == 2) ahead->group = 0;
}

/* Reads the next group, and takes each group before it one stage further. */
void ahead_advance(struct replica *replica, struct ahead *ahead);

/* Call before record `ordinal` runs. Its group and the next one then have all their stages done.
 * Returns the hash of the record's first argument, or 0 if that is unknown. */
static inline uint64_t ahead_step(struct replica *replica, struct ahead *ahead, uint32_t ordinal) {
    if (ahead->group == 0) return 0;
    if (ordinal % ahead->group == 0) {
        while (ahead->next < ordinal + ahead->group * (AHEAD_STAGES + 1))
            ahead_advance(replica, ahead);
    }
    const struct ahead_key *key = &ahead->keys[ordinal % AHEAD_SIZE];
    /* NOLINTNEXTLINE(clang-analyzer-core.uninitialized.Branch): `next` is beyond `ordinal`. */
    return key->is_first_argument ? key->hash : 0;
}
