/* state_part.h: the row that describes one part of the replicated state outside the keys, such as
 * the users or the change feeds. storages/state_parts.c lists the rows. */
#pragma once

#include "base/buffer.h"

struct rdb_output;
struct storages;

/* What a part's save() writes to. One call is one step. */
struct part_writer {
    /* Empty before each step. What the step appends is written as an AUX field with the row's
     * name. */
    struct buffer value;
    /* For anything else. It may borrow a long string until the next step, so write at most one. */
    struct rdb_output *output;
    bool has_more; /* set it to be called again */
    uint32_t step; /* the number of earlier calls */
    void *cursor;  /* `cursor_size` bytes, zeroed before the first step */
};

struct aux_field {
    struct bytes name, value;
};

enum state_part_flag {
    /* Small, and saved in one step before the caller's AUX fields (rdb_options.h). */
    PART_LEADS = 1 << 0,
    /* The name is the prefix of several AUX fields. */
    PART_HAS_PREFIX = 1 << 1,
    /* An import with `keeps_configuration` (rdb_read.h) returns its fields to the caller. */
    PART_IS_CONFIGURATION = 1 << 2,
    /* rdb_reader_head_is_read() is true from its first field on, because it may be large. */
    PART_ENDS_HEAD = 1 << 3,
    /* It holds the search indexes, so an import loads it in place of Redis's record of them. */
    PART_HAS_INDEXES = 1 << 4,
};

/* Each function may be NULL. While a part is in its initial state, it must save nothing and leave
 * the digest unchanged, so that older versions read the file and compute the same digest. */
struct state_part {
    const char *name; /* of the AUX field; begins with "hamok-". NULL if it has none */
    uint32_t flags;
    size_t cursor_size;
    void (*save)(const struct storages *storages, struct part_writer *writer);
    /* Called for each of its fields. The value is untrusted: return false if it is corrupt. */
    bool (*load)(struct storages *storages, struct aux_field field);
    /* Returns `digest` continued with everything that save() writes. */
    uint64_t (*digest)(const struct storages *storages, uint64_t digest);
    void (*clear)(struct storages *storages); /* frees its memory in storages_destroy() */
};

struct state_parts {
    const struct state_part *const *rows;
    size_t count;
};
