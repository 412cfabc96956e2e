/* counting.c: counters that clients raise by WATCH, GET, MULTI, SET, EXEC. What was answered with a
 * result has been done, what was answered with nil or an error has not: so in the end each counter
 * is as high as its successes, and at most as much higher as there were EXECs without an answer.
 *
 * Half of the clients use EXEC IFEQ or EXEC NX instead of WATCH. There, nil is correct only if the
 * counter has grown beyond the value that the client read. */
#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "storages/core/keyspace/storages.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/world.h"

enum { COUNTERS = 3, LINE_SIZE = 96 };

enum stage {
    STAGE_IDLE,
    STAGE_READS,   /* WATCH and GET are on their way */
    STAGE_KNOWS,   /* the value; EXEC is next */
    STAGE_IGNORES, /* it could not be read; UNWATCH is next */
    STAGE_FORGETS, /* UNWATCH is on its way */
    STAGE_WRITES,  /* EXEC is on its way */
};

struct counting {
    uint32_t per_mille;
    uint64_t done[COUNTERS], unknown[COUNTERS];
    uint64_t least[COUNTERS]; /* that failed conditions imply */
    struct {
        enum stage stage;
        uint32_t counter;
        uint64_t value;
        bool is_lost;       /* WATCH was refused: nothing may be done */
        bool is_redirected; /* WATCH got MOVED or TRYAGAIN: the client begins again */
    } at[CLIENTS_MAX];
};

void counting_create(struct world *world) {
    world->counting = memory_allocate_zeroed(sizeof(*world->counting));
    if (world_chance(world, 600))
        world->counting->per_mille = (uint32_t)world_between(world, 20, 300);
}

void counting_destroy(struct world *world) {
    memory_release(world->counting);
}

bool counting_is_wanted(struct world *world, uint32_t client) {
    const struct counting *counting = world->counting;
    enum stage stage = counting->at[client].stage;
    return stage == STAGE_KNOWS || stage == STAGE_IGNORES ||
           (stage == STAGE_IDLE && world_chance(world, counting->per_mille));
}

bool counting_is_open(const struct world *world, uint32_t client) {
    return world->counting->at[client].stage != STAGE_IDLE;
}

static bool uses_conditions(const struct world *world, uint32_t client) {
    return (world->options->seed + client) % 2 == 0;
}

static void format_exec(const struct world *world, uint32_t client, char exec[static LINE_SIZE]) {
    uint32_t counter = world->counting->at[client].counter;
    unsigned long long value = world->counting->at[client].value;
    if (!uses_conditions(world, client))
        snprintf(exec, LINE_SIZE, "EXEC");
    else if (value == 0)
        snprintf(exec, LINE_SIZE, "EXEC NX w%u", counter);
    else
        snprintf(exec, LINE_SIZE, "EXEC XX w%u IFEQ w%u %llu IFNE w%u 0", counter, counter, value,
                 counter);
}

static uint32_t write_all(struct buffer *out, const char *const *lines, uint32_t count) {
    for (uint32_t i = 0; i < count; i++)
        dialogue_write(out, lines[i]);
    return count;
}

void counting_give_up(struct world *world, uint32_t client) {
    struct counting *counting = world->counting;
    if (counting->at[client].stage == STAGE_KNOWS) counting->at[client].stage = STAGE_IGNORES;
}

uint32_t counting_ask(struct world *world, uint32_t client, struct buffer *out) {
    struct counting *counting = world->counting;
    char first[LINE_SIZE], second[LINE_SIZE];
    uint32_t counter = counting->at[client].counter;
    switch (counting->at[client].stage) {
    case STAGE_KNOWS:
        snprintf(first, sizeof(first), "SET w%u %llu", counter,
                 (unsigned long long)counting->at[client].value + 1);
        counting->at[client].stage = STAGE_WRITES;
        format_exec(world, client, second);
        return write_all(out, (const char *const[]){"MULTI", first, second}, 3);
    case STAGE_IGNORES:
        counting->at[client].stage = STAGE_FORGETS;
        return write_all(out, (const char *const[]){"UNWATCH"}, 1);
    default:
        break;
    }
    counter = (uint32_t)world_below(world, COUNTERS);
    counting->at[client].counter = counter;
    counting->at[client].stage = STAGE_READS;
    counting->at[client].is_lost = counting->at[client].is_redirected = false;
    snprintf(first, sizeof(first), "WATCH w%u", counter);
    snprintf(second, sizeof(second), "GET w%u", counter);
    if (uses_conditions(world, client)) return write_all(out, (const char *const[]){second}, 1);
    return write_all(out, (const char *const[]){first, second}, 2);
}

static bool take_exec(struct world *world, uint32_t client, const struct reply_value *value) {
    struct counting *counting = world->counting;
    counting->at[client].stage = STAGE_IDLE;
    uint64_t *least = &counting->least[counting->at[client].counter];
    if (uses_conditions(world, client) && dialogue_is_null(value)) {
        if (*least <= counting->at[client].value) *least = counting->at[client].value + 1;
        world->result->figures.exec_conditions_failed++;
    }
    if (dialogue_is_null(value) || dialogue_certainly_not(value)) return true;
    world->result->figures.exec_conditions_held += uses_conditions(world, client);
    counting->done[counting->at[client].counter]++;
    world->result->figures.counted++;
    return value->type == REPLY_ARRAY && value->count == 1 && !counting->at[client].is_lost;
}

/* Of the replies that are due, in their order, `left` come behind this one. */
bool counting_take(struct world *world, uint32_t client, uint32_t left,
                   const struct reply_value *value) {
    struct counting *counting = world->counting;
    /* The level may not be reached yet: a refusal as well. */
    bool is_refused = dialogue_certainly_not(value) || dialogue_is_error(value, "ERR 'watch'");
    switch (counting->at[client].stage) {
    case STAGE_READS:
        if (left == 1) {
            counting->at[client].is_lost = is_refused;
            counting->at[client].is_redirected = dialogue_is_redirection(value);
            return is_refused || dialogue_is_status(value, "OK");
        }
        counting->at[client].stage =
            is_refused || counting->at[client].is_redirected ? STAGE_IGNORES : STAGE_KNOWS;
        counting->at[client].value =
            value->type == REPLY_BULK ? strtoull(value->text.data, NULL, 10) : 0;
        return is_refused || value->type == REPLY_BULK || dialogue_is_null(value);
    case STAGE_WRITES:
        if (left == 0) return take_exec(world, client, value);
        return is_refused || dialogue_is_status(value, left == 2 ? "OK" : "QUEUED");
    default:
        counting->at[client].stage = STAGE_IDLE;
        return dialogue_is_status(value, "OK"); /* UNWATCH */
    }
}

void counting_client_lost(struct world *world, uint32_t client) {
    struct counting *counting = world->counting;
    if (counting->at[client].stage == STAGE_WRITES)
        counting->unknown[counting->at[client].counter]++;
    counting->at[client].stage = STAGE_IDLE;
}

static uint64_t read_counter(const struct world *world, uint32_t counter) {
    char words[16];
    struct buffer text = {0};
    snprintf(words, sizeof(words), "get w%u", counter);
    struct reply_value *value = world_look(world, words, &text);
    uint64_t number = dialogue_is_null(value) ? 0 : strtoull(value->text.data, NULL, 10);
    reply_value_destroy(value);
    buffer_clear(&text);
    return number;
}

void counting_judge(struct world *world) {
    const struct counting *counting = world->counting;
    for (uint32_t i = 0; i < COUNTERS; i++) {
        uint64_t value = read_counter(world, i);
        if (value < counting->least[i]) {
            world_violation(world, "w%u is %llu, but an EXEC that required this value returned nil",
                            i, (unsigned long long)value);
            return;
        }
        if (value >= counting->done[i] && value <= counting->done[i] + counting->unknown[i])
            continue;
        world_violation(world,
                        "w%u is %llu after %llu successes of WATCH and EXEC, and %llu unknown", i,
                        (unsigned long long)value, (unsigned long long)counting->done[i],
                        (unsigned long long)counting->unknown[i]);
        return;
    }
}
