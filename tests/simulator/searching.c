/* searching.c: with --search, clients write indexed hashes and query them on any node.
 *
 * Counters are hashes whose number only grows. A query asks for a range of numbers, and its reply
 * must fit some value between what was known when it was sent and what had been sent when it
 * returned. Its reply is then known to later queries too, so queries are linearizable.
 *
 * Tagged hashes are written, deleted and expire. A transaction counts them with a query and with
 * EXISTS, and must get the same number. */
#include <stdio.h>

#include "base/memory.h"
#include "base/number.h"
#include "src/replica/search/search.h"
#include "storages/search/index/indexes.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/world.h"

enum { COUNTERS = 6, TAGGED = 4, LINE_SIZE = 96 };

#define COUNTER_PREFIX "{s}c"

enum request_kind { SETUP, CREATE, DROP, RAISE, TAG, RANGE, COUNT };

struct search_request {
    enum request_kind kind;
    uint32_t replies_left;
    uint32_t counter;         /* RAISE */
    uint64_t low, high;       /* RANGE */
    uint64_t least[COUNTERS]; /* RANGE: as known when it was sent */
    bool index_was_known;     /* likewise */
};

struct searching {
    uint32_t per_mille, script_per_mille;
    bool drops, has_index;
    uint64_t least[COUNTERS], most[COUNTERS];
    struct buffer requests;
};

void searching_create(struct world *world) {
    if (!world->options->has_search) return;
    struct searching *searching = world->searching = memory_allocate_zeroed(sizeof(*searching));
    searching->per_mille = (uint32_t)world_between(world, 200, 800);
    searching->script_per_mille = world_chance(world, 300) ? 200 : 0;
    searching->drops = world_chance(world, 300);
    world->replica_config.search.slowdown = world_chance(world, 700) ? 10000 : 0;
    world->replica_config.search.planted = world->options->planted_search;
}

void searching_destroy(struct world *world) {
    if (world->searching != NULL) buffer_clear(&world->searching->requests);
    memory_release(world->searching);
}

bool searching_is_wanted(struct world *world) {
    return world->searching != NULL && world_chance(world, world->searching->per_mille);
}

void searching_note_node(struct world *world, struct replica *replica) {
    if (world->searching == NULL) return;
    world->result->figures.queries_waited += replica_search_statistics(replica)->waits;
    indexes_check(replica_storages(replica));
}

/* --- requests --------------------------------------------------------------------------------- */

static void write_query(struct world *world, struct buffer *out, const char *query) {
    const char *const words[] = {
        "EVAL_RO",  "return redis.call(unpack(ARGV))", "0", "FT.SEARCH", "index", query,
        "NOCONTENT"};
    size_t first = world_chance(world, world->searching->script_per_mille) ? 0 : 3;
    buffer_append_format(out, "*%zu\r\n", COUNT_OF(words) - first);
    for (size_t i = first; i < COUNT_OF(words); i++)
        buffer_append_format(out, "$%zu\r\n%s\r\n", strlen(words[i]), words[i]);
}

static void write_tag_change(struct world *world, struct buffer *out) {
    char line[LINE_SIZE];
    unsigned key = (unsigned)world_below(world, TAGGED), choice = (unsigned)world_below(world, 4);
    if (choice == 0)
        snprintf(line, sizeof(line), "DEL {s}t%u", key);
    else if (choice == 1)
        snprintf(line, sizeof(line), "PEXPIRE {s}t%u %u", key,
                 (unsigned)world_between(world, 1, 100));
    else
        snprintf(line, sizeof(line), "HSET {s}t%u t tagged", key);
    dialogue_write(out, line);
}

static struct search_request ask_raise(struct world *world, struct buffer *out) {
    char line[LINE_SIZE];
    uint32_t counter = (uint32_t)world_below(world, COUNTERS);
    snprintf(line, sizeof(line), "HINCRBY " COUNTER_PREFIX "%u n 1", counter);
    dialogue_write(out, line);
    world->searching->most[counter]++;
    return (struct search_request){.kind = RAISE, .counter = counter};
}

/* One end of the range is at the present value of some counter, where a stale index shows. */
static struct search_request ask_range(struct world *world, struct buffer *out) {
    const struct searching *searching = world->searching;
    uint64_t edge = searching->least[world_below(world, COUNTERS)] + world_below(world, 2);
    struct search_request request = {.kind = RANGE, .low = 1, .high = UINT32_MAX};
    if (edge > 1 && world_chance(world, 400))
        request.high = edge - 1;
    else if (edge > 0)
        request.low = edge;
    memcpy(request.least, searching->least, sizeof(request.least));
    char query[LINE_SIZE];
    snprintf(query, sizeof(query), "@n:[%llu %llu]", (unsigned long long)request.low,
             (unsigned long long)request.high);
    write_query(world, out, query);
    return request;
}

static struct search_request ask_count(struct world *world, struct buffer *out) {
    _Static_assert(TAGGED == 4, "EXISTS names them all");
    dialogue_write(out, "MULTI");
    write_tag_change(world, out);
    write_query(world, out, "@t:{tagged}");
    dialogue_write(out, "EXISTS {s}t0 {s}t1 {s}t2 {s}t3");
    dialogue_write(out, "EXEC");
    return (struct search_request){.kind = COUNT, .replies_left = 4};
}

static struct search_request ask_definition(struct world *world, struct buffer *out) {
    char line[LINE_SIZE];
    if (world->searching->drops && world_chance(world, 200)) {
        dialogue_write(out, "FT.DROPINDEX index");
        return (struct search_request){.kind = DROP};
    }
    if (world_chance(world, 300)) {
        snprintf(line, sizeof(line), "RAFT SET enabled-modules %d", MODULES_ALL);
        dialogue_write(out, line);
        return (struct search_request){.kind = SETUP};
    }
    dialogue_write(out, "FT.CREATE index PREFIX 1 {s} SCHEMA n NUMERIC t TAG");
    return (struct search_request){.kind = CREATE};
}

static struct search_request ask(struct world *world, struct buffer *out) {
    if (world_chance(world, world->searching->has_index ? 20 : 500))
        return ask_definition(world, out);
    uint64_t choice = world_below(world, 10);
    if (choice < 3) return ask_raise(world, out);
    if (choice < 8) return ask_range(world, out);
    if (choice < 9) return ask_count(world, out);
    write_tag_change(world, out);
    return (struct search_request){.kind = TAG};
}

uint64_t searching_ask(struct world *world, struct buffer *out, uint32_t *replies) {
    struct searching *searching = world->searching;
    struct search_request request = ask(world, out);
    request.index_was_known = searching->has_index && !searching->drops;
    *replies = request.replies_left + 1;
    buffer_append(&searching->requests, &request, sizeof(request));
    return searching->requests.size / sizeof(request) - 1;
}

/* --- replies ---------------------------------------------------------------------------------- */

static bool error_contains(const struct reply_value *value, const char *text) {
    return value->type == REPLY_ERROR &&
           memmem(value->text.data, value->text.size, text, strlen(text)) != NULL;
}

/* The module may still be off, and the index may not exist. */
static bool is_refused(const struct search_request *request, const struct reply_value *value) {
    bool lacks_index = error_contains(value, "unknown command") ||
                       error_contains(value, "Unknown Redis command") ||
                       error_contains(value, "no such index");
    return dialogue_certainly_not(value) || (lacks_index && !request->index_was_known);
}

/* Sets a bit for each counter in a reply with NOCONTENT. */
static bool read_counters(const struct reply_value *value, uint32_t *found) {
    const size_t prefix = strlen(COUNTER_PREFIX);
    if (value->type != REPLY_ARRAY || value->count == 0) return false;
    for (size_t i = 1; i < value->count; i++) {
        struct bytes key = value->elements[i].text;
        uint64_t counter;
        if (!bytes_equal(bytes_slice(key, 0, prefix), BYTES(COUNTER_PREFIX)) ||
            !number_parse_u64(bytes_slice(key, prefix, SIZE_MAX), &counter) || counter >= COUNTERS)
            return false;
        *found |= 1u << counter;
    }
    return value->elements[0].integer == __builtin_popcount(*found) &&
           value->elements[0].integer == (int64_t)value->count - 1;
}

static void check_counter(struct world *world, const struct search_request *request,
                          uint32_t counter, bool is_found) {
    struct searching *searching = world->searching;
    uint64_t least = request->least[counter], most = searching->most[counter];
    if (is_found) {
        if (least < request->low) least = request->low;
        if (most > request->high) most = request->high;
    } else if (least >= request->low && least <= request->high) {
        least = request->high + 1;
    }
    if (least > most)
        world_violation(
            world, "a query for %llu to %llu %s counter %u, which was between %llu and %llu",
            (unsigned long long)request->low, (unsigned long long)request->high,
            is_found ? "finds" : "misses", counter, (unsigned long long)request->least[counter],
            (unsigned long long)searching->most[counter]);
    if (least > searching->least[counter]) searching->least[counter] = least;
}

static bool take_range(struct world *world, const struct search_request *request,
                       const struct reply_value *value) {
    uint32_t found = 0;
    if (!read_counters(value, &found)) return false;
    for (uint32_t counter = 0; counter < COUNTERS; counter++)
        check_counter(world, request, counter, (found >> counter & 1) != 0);
    world->result->figures.queries_checked++;
    return true;
}

static bool take_count(struct world *world, const struct search_request *request,
                       const struct reply_value *value) {
    if (value->type != REPLY_ARRAY || value->count != 3) return false;
    const struct reply_value *query = &value->elements[1], *exists = &value->elements[2];
    if (is_refused(request, query)) return true;
    /* Only the node that the agent has left ran the query. */
    if (world->agents != NULL && dialogue_is_error(query, "UNKNOWN The agent"))
        return exists->type == REPLY_INTEGER;
    world->result->figures.queries_in_transactions++;
    return query->type == REPLY_ARRAY && query->count > 0 && exists->type == REPLY_INTEGER &&
           query->elements[0].integer == exists->integer;
}

bool searching_take(struct world *world, uint64_t number, const struct reply_value *value) {
    struct searching *searching = world->searching;
    struct search_request *request =
        (struct search_request *)(void *)searching->requests.data + number;
    if (request->replies_left > 0) {
        request->replies_left--;
        return value->type == REPLY_SIMPLE || is_refused(request, value);
    }
    if (is_refused(request, value)) return true;
    switch (request->kind) {
    case SETUP: /* The cluster may not have reached the level yet. */
        return dialogue_is_status(value, "OK") || dialogue_is_error(value, "ERR");
    case CREATE:
        searching->has_index = true;
        return dialogue_is_status(value, "OK") || error_contains(value, "Index already exists");
    case DROP:
        searching->has_index = false;
        return dialogue_is_status(value, "OK") || error_contains(value, "Unknown index name");
    case RAISE:
        if ((uint64_t)value->integer > searching->least[request->counter])
            searching->least[request->counter] = (uint64_t)value->integer;
        return value->type == REPLY_INTEGER;
    case TAG:
        return value->type == REPLY_INTEGER;
    case RANGE:
        return take_range(world, request, value);
    case COUNT:
        return take_count(world, request, value);
    }
    return false;
}
