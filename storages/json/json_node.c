/* json_node.c: see json_node.h. Both levels of the directory are searched linearly. A node of 10 MB
 * has 80 groups, which take less time to scan than one page does. */
#include "storages/json/json_node.h"

#include "base/memory.h"

static void pass_group(const struct json_node *node, struct json_spot *spot) {
    spot->offset += node->groups[spot->group].span;
    spot->index += node->groups[spot->group].count;
    spot->group++;
}

static void pass_slot(const struct json_node *node, struct json_spot *spot) {
    spot->offset += json_slot_at(node, *spot)->span;
    spot->index += json_slot_at(node, *spot)->count;
    spot->slot++;
}

static void leave_finished_group(const struct json_node *node, struct json_spot *spot) {
    if (spot->slot < node->groups[spot->group].length) return;
    spot->group++;
    spot->slot = 0;
}

void json_spot_advance(const struct json_node *node, struct json_spot *spot) {
    pass_slot(node, spot);
    leave_finished_group(node, spot);
}

struct json_spot json_node_seek_offset(const struct json_node *node, uint32_t offset) {
    CHECK(offset < node->size);
    if (offset == node->size - 1) offset--;
    struct json_spot spot = json_first_spot;
    while (spot.offset + node->groups[spot.group].span <= offset)
        pass_group(node, &spot);
    while (spot.offset + json_slot_at(node, spot)->span <= offset)
        pass_slot(node, &spot);
    return spot;
}

struct json_spot json_node_seek_index(const struct json_node *node, uint32_t index) {
    CHECK(index < node->count);
    struct json_spot spot = json_first_spot;
    while (spot.index + node->groups[spot.group].count <= index)
        pass_group(node, &spot);
    while (spot.index + json_slot_at(node, spot)->count <= index)
        pass_slot(node, &spot);
    return spot;
}

struct json_spot json_node_seek_page(const struct json_node *node, const struct json_page *page) {
    struct json_spot spot = json_first_spot;
    while (node->groups[spot.group].id != page->group_id)
        pass_group(node, &spot);
    while (json_slot_at(node, spot)->page != page)
        pass_slot(node, &spot);
    return spot;
}

/* --- changing --------------------------------------------------------------------------------- */

static void add_to_totals(struct json_node *node, struct json_group *group, struct json_slot slot) {
    group->span += slot.span;
    group->count += slot.count;
    node->size += slot.span;
    node->count += slot.count;
}

static void take_from_totals(struct json_node *node, struct json_group *group,
                             struct json_slot slot) {
    add_to_totals(node, group, (struct json_slot){.span = -slot.span, .count = -slot.count});
}

static void open_group(struct json_node *node, uint32_t at) {
    size_t size = sizeof(*node->groups);
    node->groups = memory_resize(node->groups, (node->group_count + 1) * size);
    memmove(node->groups + at + 1, node->groups + at, (node->group_count++ - at) * size);
    node->groups[at] = (struct json_group){.id = node->next_group_id++};
}

static void insert_slot(struct json_node *node, struct json_group *group, uint32_t at,
                        struct json_slot slot) {
    group->slots = memory_resize(group->slots, (group->length + 1) * sizeof(slot));
    memmove(group->slots + at + 1, group->slots + at, (group->length++ - at) * sizeof(slot));
    group->slots[at] = slot;
    slot.page->group_id = group->id;
    add_to_totals(node, group, slot);
}

/* Moves the slots from `kept` on to a new group. */
static void split_group(struct json_node *node, uint32_t at, uint32_t kept) {
    open_group(node, at + 1);
    struct json_group *group = &node->groups[at], *next = group + 1;
    for (uint32_t i = kept; i < group->length; i++) {
        take_from_totals(node, group, group->slots[i]);
        insert_slot(node, next, next->length, group->slots[i]);
    }
    group->length = kept;
}

void json_node_insert(struct json_node *node, struct json_spot *spot, struct json_slot slot) {
    if (spot->slot == 0 && spot->group > 0 &&
        node->groups[spot->group - 1].length < JSON_GROUP_MAX) {
        spot->slot = node->groups[--spot->group].length;
    } else if (json_spot_is_end(node, *spot)) {
        open_group(node, spot->group);
    } else if (node->groups[spot->group].length == JSON_GROUP_MAX) {
        split_group(node, spot->group, JSON_GROUP_MAX / 2);
        if (spot->slot > JSON_GROUP_MAX / 2) {
            spot->group++;
            spot->slot -= JSON_GROUP_MAX / 2;
        }
    }
    insert_slot(node, &node->groups[spot->group], spot->slot, slot);
    json_spot_advance(node, spot);
}

void json_node_remove(struct json_node *node, struct json_spot *spot) {
    struct json_group *group = &node->groups[spot->group];
    struct json_slot *slot = &group->slots[spot->slot];
    take_from_totals(node, group, *slot);
    memmove(slot, slot + 1, (--group->length - spot->slot) * sizeof(*slot));
    if (group->length > 0) {
        leave_finished_group(node, spot);
        return;
    }
    memory_release(group->slots);
    memmove(group, group + 1, (--node->group_count - spot->group) * sizeof(*group));
}

void json_node_update(struct json_node *node, struct json_spot spot, struct json_slot slot) {
    struct json_group *group = &node->groups[spot.group];
    take_from_totals(node, group, group->slots[spot.slot]);
    add_to_totals(node, group, slot);
    group->slots[spot.slot] = slot;
}
