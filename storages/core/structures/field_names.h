/* field_names.h: the names of fields that many maps have in common, kept once.
 *
 * Maps of one kind have the same fields in the same order: whoever has such a list of names needs
 * to keep nothing but values. Lists form a tree, in which each is another one with a name more; so
 * a map goes from list to list while fields are added to it. A new list comes to be when it is
 * asked for the second time, and goes when nobody uses it and room is needed.
 *
 * Node-local: which lists there are depends on what came before. So it must show in no result. */
#pragma once

#include "base/packed.h"

struct field_names_pool;

struct field_names {
    struct field_names_pool *pool;
    struct field_names *shorter; /* without the last name; NULL: this is the empty list */
    struct field_names *longer;  /* with one more, the one that was wanted last; may be NULL */
    struct field_names *next;    /* in the pool */
    const struct packed *list;   /* all names */
    const char *texts;           /* all of them again, without anything between */
    const uint32_t *ends;        /* where each ends there */
    const uint8_t *marks;        /* of each, a byte that depends on its text */
    uint64_t hash;
    uint32_t count, users; /* users: maps, and lists that are one longer */
};

enum {
    FIELD_NAMES_NONE = UINT32_MAX,
    FIELD_NAMES_COUNT_MAX = 64, /* in a list */
    FIELD_NAMES_SIZE_MAX = 64,  /* bytes of one */
};

struct field_names_pool *field_names_pool_create(uint64_t hash_seed);
/* Nobody uses a list any more. NULL is allowed. */
void field_names_pool_destroy(struct field_names_pool *pool);
uint64_t field_names_pool_seed(const struct field_names_pool *pool);
struct field_names *field_names_pool_empty(struct field_names_pool *pool);

static inline struct bytes field_names_at(const struct field_names *names, uint32_t index) {
    uint32_t from = index == 0 ? 0 : names->ends[index - 1];
    return bytes_of(names->texts + from, names->ends[index] - from);
}

/* Its index, or FIELD_NAMES_NONE. */
uint32_t field_names_find(const struct field_names *names, struct bytes name);

/* The list that this one with the name behind it probably becomes, without a search; or NULL. The
 * name is not in this one then. */
static inline struct field_names *field_names_expected(const struct field_names *names,
                                                       struct bytes name) {
    struct field_names *longer = names->longer;
    if (longer == NULL || !bytes_equal(field_names_at(longer, names->count), name)) return NULL;
    return longer;
}
/* The list of this one and the name, which is not in it; NULL: it is not worth one, or too long. */
struct field_names *field_names_add(struct field_names *names, struct bytes name);

static inline struct field_names *field_names_hold(struct field_names *names) {
    names->users++;
    return names;
}
static inline void field_names_release(struct field_names *names) {
    CHECK(names->users > 0);
    names->users--;
}
