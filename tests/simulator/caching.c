/* caching.c: all clients raise counters, and some keep what they have read of them until they are
 * told that it is invalid (CLIENT TRACKING). A counter never falls: so what is kept is out
 * of date from the moment at which somebody was told of more. It may stay so for a moment, whatever
 * befalls the node; and at rest not at all. */
#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "src/replica/session/tracking.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/world.h"

/* A node that knows nothing new says so within one election time-out; its clock may be slow. */
enum { STALE_PERCENT = 150, STALE_US = 5000 };

enum { COUNTERS = 3 };

struct kept {
    bool is_kept, is_asked;
    uint64_t value, since_us;
};

struct caching {
    uint32_t per_mille;
    struct kept at[CLIENTS_MAX][COUNTERS];
    struct buffer
        raised[COUNTERS]; /* uint64_t: when somebody first knew that it was above 0, 1, … */
};

void caching_create(struct world *world) {
    world->caching = memory_allocate_zeroed(sizeof(*world->caching));
    if (world_chance(world, 600))
        world->caching->per_mille = (uint32_t)world_between(world, 20, 150);
}

void caching_destroy(struct world *world) {
    for (uint32_t i = 0; i < COUNTERS; i++)
        buffer_clear(&world->caching->raised[i]);
    memory_release(world->caching);
}

void caching_begin(struct replica *replica, struct session *session) {
    session->protocol = 3;
    session_track(replica, session, &(struct tracking_wish){0});
}

void caching_greet(struct buffer *out) {
    dialogue_write(out, "HELLO 3");
    dialogue_write(out, "CLIENT TRACKING ON");
}

void caching_run_hello(struct command_call *call) {
    struct session *session = call->session;
    session->protocol = 3;
    reply_ok(call->reply);
}

void caching_run_tracking(struct command_call *call) {
    struct session *session = call->session;
    session_track(session->memory.replica, session, &(struct tracking_wish){0});
    reply_ok(call->reply);
}

bool caching_has_clients(const struct world *world) {
    return world->caching->per_mille > 0;
}

bool caching_is_wanted(struct world *world) {
    return world_chance(world, world->caching->per_mille);
}

uint32_t caching_raise(struct world *world, struct buffer *out) {
    char words[24];
    uint32_t counter = (uint32_t)world_below(world, COUNTERS);
    snprintf(words, sizeof(words), "INCR raised%u", counter);
    dialogue_write(out, words);
    world->result->figures.operations++;
    return counter;
}

bool caching_take_raised(struct world *world, uint32_t counter, const struct reply_value *value) {
    struct buffer *raised = &world->caching->raised[counter];
    if (dialogue_certainly_not(value)) return true;
    while (value->type == REPLY_INTEGER && raised->size < (uint64_t)value->integer * 8)
        buffer_append_u64(raised, world->now_us);
    return value->type == REPLY_INTEGER;
}

/* --- what clients do ---------------------------------------------------------------------------
 */

bool caching_ask(struct world *world, uint32_t client, struct buffer *out, uint32_t *counter) {
    *counter = (uint32_t)world_below(world, COUNTERS);
    struct kept *kept = &world->caching->at[client][*counter];
    if (kept->is_kept || kept->is_asked) return false;
    char words[24];
    snprintf(words, sizeof(words), "GET raised%u", *counter);
    dialogue_write(out, words);
    kept->is_asked = true;
    return true;
}

bool caching_take(struct world *world, uint32_t client, uint32_t counter,
                  const struct reply_value *value) {
    struct kept *kept = &world->caching->at[client][counter];
    *kept = (struct kept){0};
    if (dialogue_certainly_not(value)) return true;
    kept->is_kept = true;
    kept->since_us = world->now_us;
    if (value->type == REPLY_BULK) kept->value = strtoull(value->text.data, NULL, 10);
    world->result->figures.cached++;
    return value->type == REPLY_BULK || value->type == REPLY_NULL;
}

bool caching_hear(struct world *world, uint32_t client, const struct reply_value *value) {
    if (value->count != 2 || !bytes_equal(value->elements[0].text, BYTES("invalidate")))
        return false;
    const struct reply_value *keys = &value->elements[1];
    world->result->figures.invalidated++;
    for (uint32_t i = 0; i < COUNTERS; i++) {
        char name[16];
        struct bytes key = bytes_of(name, (size_t)snprintf(name, sizeof(name), "raised%u", i));
        bool is_meant = keys->type == REPLY_NULL;
        for (size_t k = 0; k < keys->count; k++)
            is_meant |= bytes_equal(keys->elements[k].text, key);
        if (is_meant) world->caching->at[client][i].is_kept = false;
    }
    return true;
}

void caching_client_lost(struct world *world, uint32_t client) {
    memset(world->caching->at[client], 0, sizeof(world->caching->at[client]));
}

/* --- the verdict -------------------------------------------------------------------------------
 */

static void judge(struct world *world, uint32_t client, uint64_t bound_us) {
    const struct caching *caching = world->caching;
    for (uint32_t i = 0; i < COUNTERS; i++) {
        const struct kept *kept = &caching->at[client][i];
        uint64_t raised_us, at = kept->value * sizeof(raised_us);
        if (!kept->is_kept || at >= caching->raised[i].size) continue;
        raised_us = load_u64(caching->raised[i].data + at);
        /* An answer may have been long on its way: what it says was so when it was asked for. */
        uint64_t outdated_us = raised_us > kept->since_us ? raised_us : kept->since_us;
        if (outdated_us + bound_us >= world->now_us) continue;
        world_violation(world, "c%u keeps raised%u as %llu, which is out of date for %.3f s",
                        client, i, (unsigned long long)kept->value,
                        (double)(world->now_us - outdated_us) / 1e6);
        return;
    }
}

/* Of a node that was held up nobody can expect a word. The agent's clients are checked at rest. */
void caching_look(struct world *world, uint32_t client) {
    const struct node *node = &world->nodes[clients_node_of(world, client)];
    uint64_t bound_us = STALE_US + world->replica_config.raft.election_us * STALE_PERCENT / 100;
    if (clients_node_of(world, client) != 0 && node->held_until_us + bound_us < world->now_us)
        judge(world, client, bound_us);
}

void caching_judge(struct world *world) {
    for (uint32_t client = 0; client < CLIENTS_MAX; client++)
        judge(world, client, 0);
}
