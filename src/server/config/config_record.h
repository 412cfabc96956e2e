/* config_record.h: what a node's files and command line say about the cluster's settings and users,
 * as one hash for each item. The file `configured` stores it between starts.
 *
 * Pure. A zeroed record is empty, and a record owns its items. */
#pragma once

#include "storages/core/structures/edit_history.h"

/* The line before a removal that has not taken effect. */
struct kept_line {
    bool is_set, is_tracked;
    uint64_t value;
    uint64_t since; /* `started`, like is_tracked, of the last start that had the line */
};

/* A removal that the log does not have yet. */
struct dropped_line {
    uint64_t value; /* of its removal_row; 0: none */
    uint64_t basis; /* a hash of the cluster's value and members at that time */
};

/* The line of the previous start, if CONFIG REWRITE, ACL SAVE or ACL LOAD has replaced it since.
 * It outlasts the starts that omit the line, until the removal is complete. */
struct replaced_line {
    bool is_set;
    uint64_t value;
};

/* An edit that was skipped or cancelled, until the cluster or the line changes accordingly. */
struct skipped_edit {
    uint64_t parts;  /* of enum edit_part; 0: none */
    uint64_t wanted; /* of a user: a hash of these parts in the line, or 0 without one */
};

struct config_item {
    struct buffer name; /* a directive, or "user:" and a user's name */
    uint64_t hash;      /* of the name */
    uint64_t value;     /* a hash of the line at the previous start; 0: there was none */
    uint64_t current;   /* likewise, now. It is not stored. */
    /* The line that a later one or a flag overrode when `value` or the kept line was recorded, and
     * the one that is overridden now. 0: none. */
    uint64_t overrode, overrides;
    uint64_t noted; /* not stored: the item's last entry in the history that is not this node's */
    bool is_unsettled; /* the node may have applied another value since */
    struct kept_line kept;
    struct dropped_line drop;
    struct replaced_line replaced;
    struct skipped_edit skipped;
};

/* What an edit is compared with. */
static inline uint64_t config_item_base(const struct config_item *item) {
    return item->kept.is_set ? item->kept.value : item->value;
}

/* Whether the line has changed only because what overrode it is gone. */
static inline bool config_item_is_uncovered(const struct config_item *item) {
    return item->current != 0 && item->current == item->overrode &&
           item->current != item->overrides && item->current != config_item_base(item);
}

struct config_record {
    uint64_t cluster; /* a hash of the cluster's id */
    struct edit_position positions[EDIT_SCOPES];
    bool is_tracked; /* the history has noted every change since the previous start */
    /* A hash of the passwords in `user default`, which is recorded like config_item.overrode. It is
     * 0 without that line, or if an older release has written the record. */
    uint64_t default_passwords;
    bool default_is_off; /* by that line */
    /* Of uint64_t: a hash of the name and value of each setting and user that the cluster had at
     * the previous start. It is empty if that is unknown. */
    struct buffer states;
    /* Likewise, of the latest user lines that the server has written and replaced again since. */
    struct buffer overwritten;
    struct table *items;
};

void config_record_clear(struct config_record *record);

uint32_t config_record_count(const struct config_record *record);
struct config_item *config_record_at(const struct config_record *record, uint32_t index);
/* Adds the item, as not configured, if it is missing. It is valid until the record is cleared. */
struct config_item *config_record_item(struct config_record *record, struct bytes name);
struct config_item *config_record_find(const struct config_record *record,
                                       uint64_t hash); /* or NULL */
uint64_t config_record_current(const struct config_record *record, struct bytes name);

/* For `states` and `overwritten`. */
void config_hashes_add(struct buffer *hashes, uint64_t hash);
bool config_hashes_have(const struct buffer *hashes, uint64_t hash);

void config_record_encode(const struct config_record *record, struct buffer *out);
/* Into an empty record, which stays empty if the text is malformed or truncated. */
bool config_record_decode(struct bytes text, struct config_record *record) MUST_USE;
