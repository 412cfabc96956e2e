/* ordering.c: clients increment and read counters that are in different shards.
 *
 * A reply is the command's position in the history of its counter. All commands must fit into one
 * order that keeps these positions, real time, and the order of each connection. With
 * `orders_by_slot`, a connection's order holds only among the commands on one counter. The parts of
 * an MGET have no order among themselves.
 *
 * The simulator also sees when each value is first applied. From then on no read may miss it, and
 * before that none may see it. This exposes a wrong order even if no other client has noticed. */
#include <stdio.h>
#include <stdlib.h>

#include "storages/core/keyspace/state.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/standalone_workloads.h"

enum { COUNTERS = STANDALONE_TAGS, STEPS_MAX = 4096, PARTS_MAX = 3 };

enum outcome { OUTCOME_OPEN, OUTCOME_DONE, OUTCOME_REFUSED };

/* A command, or one key of an MGET. */
struct step {
    uint32_t connection, counter;
    uint32_t parts; /* of its request, if it is the first */
    uint32_t replies_left;
    bool writes, is_placed;
    enum outcome outcome;
    uint64_t sent_at, answered_at; /* moments */
    uint64_t from, until;          /* between which it has taken effect, for the verdict */
    uint64_t value;
};

struct ordering {
    uint32_t count;
    struct step steps[STEPS_MAX];
    uint64_t values[COUNTERS];
    uint64_t applied_at[COUNTERS][STEPS_MAX + 2]; /* moments, by value; 0: not yet */
};

#define SCRIPT "return(redis.call('incr',KEYS[1]))"
#define SCRIPT_SHA "a79a73d4efb6d4d8861290b54f6770d6422c2144"

/* The first is a plain read, and the last SCRIPTED_WAYS run scripts. A shard may have to get the
 * text for EVALSHA from another. */
enum { SCRIPTED_WAYS = 4 };
static const struct {
    const char *command; /* without its key */
    bool writes, is_transaction;
} ways[] = {
    {"GET", false, false},
    {"GET", false, false},
    {"GET", false, false},
    {"GET", false, true},
    {"INCR", true, false},
    {"INCR", true, false},
    {"INCR", true, false},
    {"INCR", true, true},
    {"EVAL " SCRIPT " 1", true, false},
    {"EVALSHA " SCRIPT_SHA " 1", true, false},
    {"EVALSHA " SCRIPT_SHA " 1", true, false},
    {"EVALSHA " SCRIPT_SHA " 1", true, true},
};

/* --- asking --------------------------------------------------------------------------------- */

static void add_step(struct world *world, struct ordering *ordering, struct step step,
                     struct buffer *words) {
    uint64_t used = 2 + random_mix(world->coordinator->options[0].seed) % (COUNTERS - 1);
    step.counter = (uint32_t)world_below(world, used);
    buffer_append_format(words, " order%s", standalone_tag(step.counter));
    ordering->steps[ordering->count++] = step;
}

static struct standalone_request ask(struct world *world, void *state,
                                     const struct connection *connection, struct buffer *out) {
    struct ordering *ordering = state;
    if (ordering->count + PARTS_MAX > STEPS_MAX) return (struct standalone_request){0};
    uint32_t first = ordering->count;
    struct step step = {.connection = connection->id,
                        .parts = 1,
                        .replies_left = 1,
                        .sent_at = clients_moment(world)};
    struct buffer words = {0};
    if (standalone_has_client(world, connection->client) && world_chance(world, 100)) {
        step.parts = (uint32_t)world_between(world, 2, PARTS_MAX);
        buffer_append_bytes(&words, BYTES("MGET"));
        for (uint32_t i = 0; i < step.parts; i++)
            add_step(world, ordering, step, &words);
        standalone_write(out, &words);
        return (struct standalone_request){first, 1};
    }
    size_t choices = COUNT_OF(ways) - (standalone_choices(world)->runs_scripts ? 0 : SCRIPTED_WAYS);
    size_t way = clients_only_reads(world, connection->client) ? 0 : world_below(world, choices);
    step.writes = ways[way].writes;
    step.replies_left = ways[way].is_transaction ? 3 : 1;
    buffer_append_format(&words, "%s", ways[way].command);
    add_step(world, ordering, step, &words);
    if (ways[way].is_transaction) dialogue_write(out, "MULTI");
    standalone_write(out, &words);
    if (ways[way].is_transaction) dialogue_write(out, "EXEC");
    return (struct standalone_request){first, step.replies_left};
}

/* --- replies -------------------------------------------------------------------------------- */

static bool take_value(struct step *step, const struct reply_value *value) {
    if (dialogue_is_error(value, "NOSCRIPT")) return true;
    step->outcome = OUTCOME_DONE;
    if (step->writes) {
        step->value = (uint64_t)value->integer;
        return value->type == REPLY_INTEGER && value->integer > 0;
    }
    if (value->type == REPLY_BULK) step->value = strtoull(value->text.data, NULL, 10);
    return value->type == REPLY_BULK || dialogue_is_null(value);
}

static bool take(struct world *world, void *state, uint64_t number,
                 const struct reply_value *value) {
    struct step *steps = &((struct ordering *)state)->steps[number];
    bool is_refused = dialogue_certainly_not(value), is_array = value->type == REPLY_ARRAY;
    if (--steps->replies_left > 0) return is_refused || value->type == REPLY_SIMPLE;
    if (dialogue_is_error(value, "CROSSSLOT") &&
        (steps->parts == 1 || standalone_choices(world)->gateway.allows_splits))
        return false;
    if (!is_refused && steps->parts != (is_array ? value->count : 1)) return false;
    uint64_t now = clients_moment(world);
    for (uint32_t i = 0; i < steps->parts; i++) {
        steps[i].answered_at = now;
        steps[i].outcome = OUTCOME_REFUSED;
        if (!is_refused && !take_value(&steps[i], is_array ? &value->elements[i] : value))
            return false;
    }
    return true;
}

static void observe(struct world *world, void *state, const struct storages *storages) {
    struct ordering *ordering = state;
    uint64_t now = 0;
    for (uint32_t counter = 0; counter < COUNTERS && ordering->count > 0; counter++) {
        char key[32];
        snprintf(key, sizeof(key), "order%s", standalone_tag(counter));
        const struct item *item = keyspace_physical(storages, 0, bytes_of_text(key));
        uint64_t value = item == NULL ? 0 : (uint64_t)item_integer(item);
        while (ordering->values[counter] < value && ordering->values[counter] < STEPS_MAX) {
            if (now == 0) now = clients_moment(world);
            ordering->applied_at[counter][++ordering->values[counter]] = now;
        }
    }
}

/* --- the verdict ---------------------------------------------------------------------------- */

static uint64_t final_value(const struct world *world, uint32_t counter) {
    char words[32];
    struct buffer text = {0};
    snprintf(words, sizeof(words), "get order%s", standalone_tag(counter));
    struct reply_value *value = world_look(world, words, &text);
    uint64_t number = dialogue_is_null(value) ? 0 : strtoull(value->text.data, NULL, 10);
    reply_value_destroy(value);
    buffer_clear(&text);
    return number;
}

/* Each increment with a reply has run once, and each without one at most once. */
static void judge_counter(struct world *world, const struct ordering *ordering, uint32_t counter) {
    uint64_t done = 0, open = 0, highest = 0, value = final_value(world, counter);
    for (const struct step *step = ordering->steps; step < ordering->steps + ordering->count;
         step++) {
        if (step->counter != counter) continue;
        done += step->writes && step->outcome == OUTCOME_DONE;
        open += step->writes && step->outcome == OUTCOME_OPEN;
        if (step->value > highest) highest = step->value;
    }
    if (value >= done && value >= highest && value <= done + open) return;
    world_violation(world, "order%s is %llu after %llu increments and %llu unknown ones",
                    standalone_tag(counter), (unsigned long long)value, (unsigned long long)done,
                    (unsigned long long)open);
}

/* Narrows the time of a step to that in which its counter had its value. */
static void narrow(struct world *world, const struct ordering *ordering, struct step *step) {
    const uint64_t *applied_at = &ordering->applied_at[step->counter][step->value];
    uint64_t until = applied_at[step->writes ? 0 : 1];
    step->from = applied_at[0] > step->sent_at ? applied_at[0] : step->sent_at;
    step->until = until != 0 && until < step->answered_at ? until : step->answered_at;
    if (step->from > step->until)
        world_violation(world, "connection %u gets %llu for order%s, which it had at another time",
                        step->connection, (unsigned long long)step->value,
                        standalone_tag(step->counter));
}

/* Whether `a` has to take effect before `b`. */
static bool precedes(const struct step *a, const struct step *b, bool orders_by_slot) {
    bool same_counter = a->counter == b->counter;
    if (a->until < b->from) return true;
    if (a->connection == b->connection && a->sent_at < b->sent_at &&
        (same_counter || !orders_by_slot))
        return true;
    return same_counter && (a->value < b->value || (a->value == b->value && a->writes));
}

static bool is_waiting(const struct step *step) {
    return step->outcome == OUTCOME_DONE && !step->is_placed;
}

/* A step that is not placed and has to precede this one, or NULL. */
static struct step *find_predecessor(struct ordering *ordering, uint32_t from,
                                     const struct step *step, bool orders_by_slot) {
    for (struct step *other = &ordering->steps[from]; other < ordering->steps + ordering->count;
         other++)
        if (other != step && is_waiting(other) && precedes(other, step, orders_by_slot))
            return other;
    return NULL;
}

static void report_cycle(struct world *world, struct ordering *ordering, uint32_t from,
                         struct step *start, bool orders_by_slot) {
    struct buffer text = {0};
    const struct step *step = start;
    do {
        buffer_append_format(&text, " [connection %u, %llu..%llu, %s %s = %llu]", step->connection,
                             (unsigned long long)step->from, (unsigned long long)step->until,
                             step->writes ? "INCR" : "GET", standalone_tag(step->counter),
                             (unsigned long long)step->value);
        step = find_predecessor(ordering, from, step, orders_by_slot);
    } while (step != start);
    world_violation(world, "each of these commands has run after the next one:%.*s", (int)text.size,
                    text.data);
    buffer_clear(&text);
}

/* A topological sort. A chain of predecessors that is longer than the history has a cycle. */
static void judge_order(struct world *world, struct ordering *ordering) {
    bool orders_by_slot = standalone_choices(world)->gateway.orders_by_slot;
    for (uint32_t first = 0; first < ordering->count;) {
        struct step *step = &ordering->steps[first], *before;
        if (!is_waiting(step)) {
            first++;
            continue;
        }
        for (uint32_t length = 0;
             (before = find_predecessor(ordering, first, step, orders_by_slot)) != NULL; length++) {
            step = before;
            if (length < ordering->count) continue;
            report_cycle(world, ordering, first, step, orders_by_slot);
            return;
        }
        step->is_placed = true;
        world->result->figures.commands_ordered++;
    }
}

static void judge(struct world *world, void *state) {
    struct ordering *ordering = state;
    for (uint32_t counter = 0; counter < COUNTERS && ordering->count > 0; counter++)
        judge_counter(world, ordering, counter);
    for (uint32_t i = 0; i < ordering->count && !world->result->violated; i++)
        if (ordering->steps[i].outcome == OUTCOME_DONE)
            narrow(world, ordering, &ordering->steps[i]);
    if (!world->result->violated) judge_order(world, ordering);
}

const struct standalone_workload ordering_workload = {
    .size = sizeof(struct ordering), .ask = ask, .take = take, .observe = observe, .judge = judge};
