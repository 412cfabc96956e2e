/* config_record.h: what a node's files and command line say about the cluster's settings and users,
 * as one hash for each item. The file `configured` stores it between starts.
 *
 * Pure. A zeroed record is empty, and a record owns its items. */
#pragma once

#include "storages/core/structures/edit_history.h"

struct config_item {
    struct buffer name; /* a directive, or "user:" and a user's name */
    uint64_t value;     /* a hash; 0: it is not configured */
    bool is_unsettled;  /* the node may have applied another value since */
};

struct config_record {
    uint64_t cluster; /* a hash of the cluster's id */
    struct edit_position positions[EDIT_SCOPES];
    struct table *items;
};

void config_record_clear(struct config_record *record);

uint32_t config_record_count(const struct config_record *record);
struct config_item *config_record_at(const struct config_record *record, uint32_t index);
/* Adds the item, as not configured, if it is missing. It is valid until the record is cleared. */
struct config_item *config_record_item(struct config_record *record, struct bytes name);
uint64_t config_record_value(const struct config_record *record, struct bytes name);

void config_record_encode(const struct config_record *record, struct buffer *out);
/* Into an empty record, which stays empty if the text is malformed or truncated. */
bool config_record_decode(struct bytes text, struct config_record *record) MUST_USE;
