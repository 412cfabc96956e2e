/* feeds.h: the definitions of the change feeds, and the changes that wait to be appended to them
 * (docs/reference/change-feed.md).
 *
 * A command reports the elements that it changes, and then their key and event. The changes wait
 * here until the command ends, because appending to a stream would invalidate the pointers that it
 * holds. keyspace/changes.h is the interface for commands.
 *
 * Ownership: all bytes are copied. */
#pragma once

#include "base/buffer.h"

enum {
    FEEDS_MAX = 16,
    FEED_NAME_MAX = 1024,      /* bytes of a feed's key, and of its pattern */
    FEED_VALUE_MAX = 64 << 10, /* a longer key, field or value is recorded as its size */
    /* What the entries of one command may take in one feed. Beyond that, a change is recorded
     * without its elements, and values are recorded as their sizes. */
    FEED_COMMAND_BYTES_MAX = 16 << 20,
};

struct feed {
    uint8_t db;
    bool has_values;
    struct buffer key, pattern;
    uint64_t length_max;
    uint64_t count;                  /* the latest `n` */
    uint64_t last_ms, last_sequence; /* the latest ID; it outlives the stream */
    uint64_t transaction;            /* `tx`; 0 between transactions */
};

/* A key, field or value. Zeroed: absent. */
struct feed_value {
    enum { FEED_ABSENT, FEED_BYTES, FEED_SIZE_ONLY } form;
    struct bytes bytes; /* FEED_SIZE_ONLY: without data */
};

static inline struct feed_value feed_value(struct bytes bytes) {
    return (struct feed_value){FEED_BYTES, bytes};
}

struct feed_element {
    struct feed_value field, old, new;
};

struct feed_change {
    uint32_t feeds;    /* 1 << index */
    const char *event; /* static */
    struct feed_value key;
    uint64_t count;        /* of elements */
    struct bytes elements; /* for feed_take_element(); empty if they were too many */
};

/* Part of struct storages. Zeroed: no feeds. */
struct feeds {
    uint32_t count;
    /* Empty between commands: */
    struct buffer changes, elements;
    uint64_t element_count;
    uint64_t bytes; /* that the changes will take in one feed */
    struct buffer old_string;
    uint64_t old_string_key; /* a hash of its database and key */
    bool has_old_string;
    struct feed at[FEEDS_MAX];
};

void feeds_clear(struct feeds *feeds);

/* The feed's index, or -1. */
int feeds_find(const struct feeds *feeds, uint8_t db, struct bytes key);
/* Requires room, a free key, and names of at most FEED_NAME_MAX bytes. */
struct feed *feeds_add(struct feeds *feeds, uint8_t db, struct bytes key, struct bytes pattern);
void feeds_remove(struct feeds *feeds, int index);

/* --- changes ---------------------------------------------------------------------------------- */

/* Treats the next command as if it had reached FEED_COMMAND_BYTES_MAX. */
void feeds_omit_values(struct feeds *feeds);
/* Lowers FEED_COMMAND_BYTES_MAX for the next command. */
void feeds_limit_values(struct feeds *feeds, uint64_t bytes);
/* An element of the next change. */
void feeds_add_element(struct feeds *feeds, struct feed_element element);
/* Completes a change with the elements that were added since the last one. */
void feeds_add_change(struct feeds *feeds, uint32_t mask, struct feed_value key, const char *event);

/* Keeps the value of a string that is about to change, unless it is kept already. */
void feeds_keep_old_string(struct feeds *feeds, uint64_t key_hash, struct feed_value old);
/* False if none is kept for this key. *old is valid until the next one is kept. */
bool feeds_take_old_string(struct feeds *feeds, uint64_t key_hash, struct feed_value *old);

/* `rest` begins as the bytes of feeds->changes or of a change's elements. False at the end. */
bool feed_take_change(struct bytes *rest, struct feed_change *change);
bool feed_take_element(struct bytes *rest, struct feed_element *element);
/* After the changes have been appended. */
void feeds_forget_changes(struct feeds *feeds);

/* --- snapshots and digests -------------------------------------------------------------------- */

#define RDB_AUX_FEEDS "hamok-feeds"
void feeds_save(const struct feeds *feeds, struct buffer *out);
bool feeds_load(struct feeds *feeds, struct bytes saved) MUST_USE;
/* Returns `digest` unchanged if there is no feed. */
uint64_t feeds_digest(const struct feeds *feeds, uint64_t digest);
