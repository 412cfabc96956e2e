/* routing.c: a client has one connection at a time. It remembers what MOVED has told it, mostly
 * sends commands for the slots that it believes to be in its shard, and follows some MOVED replies
 * to the node that they name. */
#include <stdlib.h>

#include "base/memory.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/coordinator.h"

enum { HINTS = 61 };

struct hint {
    uint16_t slot;
    const struct world *owner; /* NULL: unknown */
};

struct routing {
    struct {
        struct hint hints[HINTS];    /* by slot, modulo HINTS */
        const struct node *redirect; /* for its next connection, or NULL */
    } at[CLIENTS_MAX];
};

struct routing *routing_create(void) {
    return memory_allocate_zeroed(sizeof(struct routing));
}

bool routing_prefers(struct world *world, uint32_t client, uint16_t slot) {
    struct hint *hint = &world->coordinator->routing->at[client].hints[slot % HINTS];
    if (hint->owner == NULL || hint->slot != slot || hint->owner == world) return true;
    if (!world_chance(world, 100)) return false;
    hint->owner = NULL;
    return true;
}

struct moved {
    uint16_t slot;
    struct world *owner;
    const struct node *node; /* NULL: it is long gone */
};

/* Parses "MOVED <slot> g<group>:<port>". */
static bool read_moved(struct world *world, const struct reply_value *value, struct moved *moved) {
    struct coordinator *coordinator = world->coordinator;
    char text[64] = {0}, *end;
    if (!dialogue_is_error(value, "MOVED ")) return false;
    memcpy(text, value->text.data, value->text.size < sizeof(text) ? value->text.size : 0);
    moved->slot = (uint16_t)strtoul(text + strlen("MOVED "), &end, 10);
    uint32_t group = strncmp(end, " g", 2) == 0 ? (uint32_t)(unsigned char)end[2] - '0' : NO_GROUP;
    if (group >= coordinator->group_count || group == world->group || end[3] != ':') {
        world_violation(world, "\"%s\" names no other shard", text);
        return false;
    }
    moved->owner = &coordinator->groups[group];
    moved->node = links_find_node(coordinator, bytes_of(end + 1, 2), strtoul(end + 4, NULL, 10));
    return true;
}

void routing_take_reply(struct world *world, uint32_t client, const struct reply_value *value,
                        bool must_follow) {
    struct routing *routing = world->coordinator->routing;
    struct moved moved;
    world->result->figures.tryagain_replies += dialogue_is_error(value, "TRYAGAIN");
    if (!read_moved(world, value, &moved)) return;
    world->result->figures.moved_replies++;
    routing->at[client].hints[moved.slot % HINTS] = (struct hint){moved.slot, moved.owner};
    if (must_follow || world_chance(world, 200)) routing->at[client].redirect = moved.node;
}

bool routing_is_redirected(const struct world *world, uint32_t client) {
    return world->coordinator->routing->at[client].redirect != NULL;
}

const struct node *routing_choose_node(struct world *world, uint32_t client, bool is_free) {
    struct coordinator *coordinator = world->coordinator;
    const struct node *named = coordinator->routing->at[client].redirect;
    coordinator->routing->at[client].redirect = NULL;
    if (named != NULL && named->exists && world_chance(world, 500)) return named;
    /* Every node of a shard serves its slots. */
    if (named != NULL)
        world = named->world;
    else if (is_free || !ownership_is_listed(world) || world_chance(world, 100))
        world = &coordinator->groups[world_below(world, coordinator->group_count)];
    return ownership_is_member(world) ? &world->nodes[world_any_data_node(world)] : NULL;
}

void routing_check_final_reply(struct world *world, uint16_t slot,
                               const struct reply_value *value) {
    const struct world *owner = ownership_owner(world, slot);
    struct moved moved;
    bool is_right = owner == world ? value->type != REPLY_ERROR
                                   : read_moved(world, value, &moved) && moved.owner == owner &&
                                         moved.slot == slot;
    if (is_right) return;
    struct bytes text = value->type == REPLY_ERROR ? value->text : BYTES("a result");
    world_violation(world, "at the end, a command for slot %u of g%u gets: %.*s", slot,
                    owner->group, (int)text.size, text.data);
}
