/* json_members.h: plans the removal and addition of items, and JSON Merge Patch (RFC 7396). */
#pragma once

#include "storages/json/json_edits.h"

/* Removes the elements of an array from offset `from`, where one begins, to `to`, where one ends.
 * Two such ranges in one plan must have an element between them. */
void json_plan_element_removal(struct json_edits *edits, struct json_value array, uint32_t from,
                               uint32_t to);

struct json_member_change {
    struct json_piece added;     /* the name, the colon and the value; empty for a removal */
    uint32_t offset, end, index; /* of the member that is removed */
};

/* Makes these changes in their order. A new member goes to the end. As in RedisJSON, a removal
 * moves the last member into the gap. The edits within the object must be the last ones of the
 * plan, from number `first_inner` on. */
void json_plan_member_changes(struct json_edits *edits, struct json_value object,
                              const struct json_member_change *changes, uint32_t count,
                              size_t first_inner);

/* The size of the patch without its null members. No result of merging it is smaller. */
uint32_t json_least_merged_size(struct json_edits *edits, struct bytes patch);

/* `patch` must be a part of edits->given. */
void json_plan_merge(struct json_edits *edits, struct json_value target, struct bytes patch);
