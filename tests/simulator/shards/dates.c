/* dates.c: keys that are written once, with an absolute expiry. The groups' wall clocks differ, so
 * a key that has expired in one group may not be due in another. It must not come back. */
#include <stdio.h>

#include "base/memory.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/coordinator.h"

enum { KEYS_MAX = 256, RECENT_KEYS = 3 };

struct dated_key {
    uint64_t seen_at, gone_at; /* the first moments at which a client knew it; 0: none yet */
};

struct request {
    uint32_t key;
    bool is_write;
    uint64_t asked_at;
};

struct dates {
    uint32_t per_mille, key_count;
    struct dated_key keys[KEYS_MAX];
    struct buffer requests; /* of struct request */
};

struct dates *dates_create(struct world *world) {
    struct dates *dates = memory_allocate_zeroed(sizeof(*dates));
    if (world_chance(world, 250)) dates->per_mille = (uint32_t)world_between(world, 100, 400);
    return dates;
}

void dates_destroy(struct dates *dates) {
    buffer_clear(&dates->requests);
    memory_release(dates);
}

bool dates_are_wanted(struct world *world, uint32_t client) {
    return world_chance(world, world->coordinator->dates->per_mille) &&
           routing_prefers(world, client, key_slot(BYTES(DATES_HASH_TAG)));
}

uint64_t dates_ask(struct world *world, struct buffer *out) {
    struct dates *dates = world->coordinator->dates;
    struct request request = {.asked_at = clients_moment(world)};
    request.is_write =
        dates->key_count < RECENT_KEYS || (dates->key_count < KEYS_MAX && world_chance(world, 150));
    char words[64];
    if (request.is_write) {
        uint64_t wall_ms = node_moment(world, &world->nodes[world_any_node(world)]).wall_ms;
        request.key = dates->key_count++;
        snprintf(words, sizeof(words), "SET " DATES_HASH_TAG "%u x PXAT %llu", request.key,
                 (unsigned long long)wall_ms + world_between(world, 5, 80));
    } else {
        request.key = dates->key_count - (uint32_t)world_between(world, 1, RECENT_KEYS);
        snprintf(words, sizeof(words), "GET " DATES_HASH_TAG "%u", request.key);
    }
    dialogue_write(out, words);
    world->result->figures.operations++;
    buffer_append(&dates->requests, &request, sizeof(request));
    return dates->requests.size / sizeof(request) - 1;
}

bool dates_take(struct world *world, uint64_t number, const struct reply_value *value) {
    struct dates *dates = world->coordinator->dates;
    struct request request;
    memcpy(&request, dates->requests.data + number * sizeof(request), sizeof(request));
    struct dated_key *key = &dates->keys[request.key];
    if (dialogue_certainly_not(value)) return true;
    if (dialogue_is_null(value)) {
        if (key->gone_at == 0 && key->seen_at != 0 && key->seen_at < request.asked_at) {
            key->gone_at = clients_moment(world);
            world->result->figures.dates_expired++;
        }
        return !request.is_write;
    }
    if (key->gone_at != 0 && key->gone_at < request.asked_at)
        world_violation(world, DATES_HASH_TAG "%u has expired, and is back", request.key);
    if (key->seen_at == 0) key->seen_at = clients_moment(world);
    return request.is_write ? dialogue_is_status(value, "OK") : value->type == REPLY_BULK;
}
