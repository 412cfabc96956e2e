/* database_set.h: a set of database numbers, so that frequent loops skip unused databases. */
#pragma once

#include "storages/core/structures/settings.h"

enum { DATABASE_SET_WORDS = STORAGES_DATABASES_MAX / 64 };

struct database_set { /* zeroed: empty */
    uint64_t words[DATABASE_SET_WORDS];
};

static inline bool database_set_has(const struct database_set *set, uint8_t db) {
    return (set->words[db / 64] >> db % 64 & 1) != 0;
}

static inline void database_set_add(struct database_set *set, uint8_t db) {
    set->words[db / 64] |= (uint64_t)1 << db % 64;
}

static inline void database_set_remove(struct database_set *set, uint8_t db) {
    set->words[db / 64] &= ~((uint64_t)1 << db % 64);
}

static inline bool database_set_is_empty(const struct database_set *set) {
    uint64_t any = 0;
    for (unsigned i = 0; i < DATABASE_SET_WORDS; i++)
        any |= set->words[i];
    return any == 0;
}

/* Exchanges the membership of two databases. */
static inline void database_set_swap(struct database_set *set, uint8_t a, uint8_t b) {
    if (database_set_has(set, a) == database_set_has(set, b)) return;
    set->words[a / 64] ^= (uint64_t)1 << a % 64;
    set->words[b / 64] ^= (uint64_t)1 << b % 64;
}

/* Removes the lowest member and stores it in *db. Returns false if the set is empty. */
static inline bool database_set_pop(struct database_set *set, uint8_t *db) {
    for (unsigned i = 0; i < DATABASE_SET_WORDS; i++) {
        if (set->words[i] == 0) continue;
        *db = (uint8_t)(64 * i + (unsigned)__builtin_ctzll(set->words[i]));
        set->words[i] &= set->words[i] - 1;
        return true;
    }
    return false;
}
