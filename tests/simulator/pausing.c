/* pausing.c: sends short CLIENT PAUSE commands and CLIENT UNPAUSE while the other workloads run.
 *
 * The other checkers see the order of a connection only among its commands on one object. So in
 * these seeds each connection also sends probes on a key of its own, which must all return the
 * value that it wrote last. */
#include <stdio.h>
#include <stdlib.h>

#include "storages/core/structures/pause.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/world.h"

/* The server's rows for CLIENT and HELLO are in src/server, which the simulator does not link. */
static const struct command rows[] = {
    {.id = 990, .name = "client", .arity = -2, .place = COMMAND_SESSION},
    {.id = 991,
     .name = "client|pause",
     .run = pause_run,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE},
    {.id = 992,
     .name = "client|unpause",
     .run = pause_run_unpause,
     .arity = 2,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = COMMAND_IGNORES_PAUSE},
    {.id = 993,
     .name = "client|tracking",
     .run = caching_run_tracking,
     .arity = 3,
     .place = COMMAND_SESSION},
    {.id = 994, .name = "hello", .run = caching_run_hello, .arity = 2, .place = COMMAND_SESSION},
};
const struct command_family pausing_family = {rows, COUNT_OF(rows)};

bool pausing_is_wanted(struct world *world) {
    /* Does not use the world's generator, so the other seeds keep their schedules. */
    uint64_t dice = random_mix(world->options->seed ^ 0x50617573);
    if (dice % 4 != 0 || world->healed) return false;
    return world_chance(world, 150u << dice / 4 % 3);
}

/* Most pauses last about as long as a commit, so they end while batches are still in flight. */
void pausing_write(struct world *world, struct buffer *out) {
    enum { DOUBLINGS = 7 };
    if (world_chance(world, 250)) {
        dialogue_write(out, "CLIENT UNPAUSE");
        return;
    }
    char words[32];
    uint64_t duration_ms = world_between(world, 0, 1u << world_below(world, DOUBLINGS));
    snprintf(words, sizeof(words), "CLIENT PAUSE %u %s", (unsigned)duration_ms,
             world_chance(world, 800) ? "WRITE" : "ALL");
    dialogue_write(out, words);
    world->result->figures.client_pauses++;
}

/* Writes `value`, or only reads if it is 0. */
void pausing_write_probe(const struct connection *connection, uint64_t value, struct buffer *out) {
    char words[64];
    if (value == 0)
        snprintf(words, sizeof(words), "GET probe%u", connection->id);
    else
        snprintf(words, sizeof(words), "GETSET probe%u %llu", connection->id,
                 (unsigned long long)value);
    dialogue_write(out, words);
}

/* A write with an unknown outcome ends its connection, so the expected value is always known. */
bool pausing_take_probe(struct connection *connection, uint64_t value,
                        const struct reply_value *reply) {
    if (dialogue_certainly_not(reply)) return true;
    if (reply->type == REPLY_ARRAY && reply->count == 1) reply = &reply->elements[0];
    uint64_t expected = connection->probe_value;
    if (value != 0) connection->probe_value = value;
    if (expected == 0) return dialogue_is_null(reply);
    return reply->type == REPLY_BULK && strtoull(reply->text.data, NULL, 10) == expected;
}
