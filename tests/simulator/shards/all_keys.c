/* all_keys.c: keys that are written once, and the commands that cover all shards.
 *
 * SCAN and KEYS return each key that existed throughout. A key that was written before a FLUSHALL
 * is never seen after its OK, and one that was written after all of them stays. A key that was seen
 * to be flushed does not come back. Cluster clients take part with SET and GET. */
#include <stdio.h>
#include <stdlib.h>

#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/standalone_workloads.h"

#define PREFIX "every"

enum { KEYS_MAX = 512, FLUSHES_MAX = 16, READS_MAX = 4096, NAME_SIZE = 32, RECENT_KEYS = 24 };

enum action {
    ACTION_SET,
    ACTION_FLUSH,
    ACTION_GET,
    ACTION_SCAN,
    ACTION_KEYS,
    ACTION_RANDOM,
    ACTION_SIZE,
    ACTIONS
};

/* When a command has run, in moments. */
struct period {
    uint32_t connection; /* 0: none */
    uint64_t sent_at;
    uint64_t done_at; /* when a client knew that it had; 0: none does */
    bool is_refused;
};

struct key {
    char name[NAME_SIZE];
    struct period write;
    uint64_t gone_at; /* when a client knew that it was flushed; 0: none does */
};

struct flush {
    struct period period;
    bool is_incomplete; /* a shard has not confirmed it, and has to flush later */
};

struct read {
    struct period period;
    uint32_t client, key;
};

/* A client continues its scan on its next connection. */
struct scan {
    struct period period; /* of its first command */
    uint32_t asked_on;    /* the connection on which a command is open, or 0 */
    uint64_t cursor;
    bool has_seen[KEYS_MAX];
};

struct all_keys {
    uint32_t key_count, flush_count, read_count;
    uint64_t next_flush_us;
    struct key keys[KEYS_MAX];
    struct flush flushes[FLUSHES_MAX];
    struct read reads[READS_MAX];
    struct scan scans[CLIENTS_MAX];
};

/* --- asking --------------------------------------------------------------------------------- */

static bool wants_flush(struct world *world, const struct all_keys *all) {
    return standalone_choices(world)->flushes && all->flush_count < FLUSHES_MAX &&
           world->now_us >= all->next_flush_us &&
           world_chance(world, ownership_has_open_step(world) ? 300 : 20);
}

/* ACTIONS if there is nothing to do. */
static enum action choose_action(struct world *world, const struct all_keys *all,
                                 const struct connection *connection) {
    static const enum action rare[] = {ACTION_KEYS, ACTION_RANDOM, ACTION_SIZE};
    bool is_standalone = standalone_has_client(world, connection->client);
    if (clients_only_reads(world, connection->client) && all->key_count > 0)
        return all->read_count < READS_MAX ? ACTION_GET : ACTIONS;
    if (is_standalone && wants_flush(world, all)) return ACTION_FLUSH;
    if (all->key_count < KEYS_MAX && (all->key_count == 0 || world_chance(world, 200)))
        return ACTION_SET;
    if (all->read_count == READS_MAX) return ACTIONS;
    if (is_standalone && world_chance(world, 60)) return rare[world_below(world, COUNT_OF(rare))];
    if (is_standalone && all->scans[connection->client].asked_on != connection->id)
        return ACTION_SCAN;
    return ACTION_GET;
}

static uint32_t write_key(struct world *world, struct all_keys *all, struct period period,
                          struct buffer *words) {
    struct key *key = &all->keys[all->key_count];
    uint32_t tag = (uint32_t)world_below(world, STANDALONE_TAGS + 1);
    key->write = period;
    snprintf(key->name, sizeof(key->name), PREFIX "%u%s", all->key_count,
             tag == STANDALONE_TAGS ? "" : standalone_tag(tag));
    buffer_append_format(words, "SET %s x", key->name);
    return all->key_count++;
}

static uint32_t write_flush(struct world *world, struct all_keys *all, struct period period,
                            struct buffer *words) {
    static const char *const ways[] = {"FLUSHALL", "FLUSHALL", "FLUSHALL ASYNC", "FLUSHDB"};
    buffer_append_format(words, "%s", ways[world_below(world, COUNT_OF(ways))]);
    world_trace(world, all->flush_count, "connection %u sends flush %u", period.connection,
                all->flush_count);
    all->flushes[all->flush_count].period = period;
    all->next_flush_us = world->now_us + world_paced_us(world, 300, 4);
    return all->flush_count++;
}

static void write_scan(struct world *world, struct scan *scan, struct period period,
                       struct buffer *words) {
    if (scan->cursor == 0) *scan = (struct scan){.period = period};
    scan->asked_on = period.connection;
    buffer_append_format(words, "SCAN %llu MATCH " PREFIX "* COUNT %u",
                         (unsigned long long)scan->cursor, 1u << world_below(world, 5));
}

static uint32_t write_read(struct world *world, struct all_keys *all, enum action action,
                           struct read read, struct buffer *words) {
    uint32_t choices =
        all->key_count > RECENT_KEYS && world_chance(world, 700) ? RECENT_KEYS : all->key_count;
    read.key = all->key_count - 1 - (uint32_t)world_below(world, choices);
    if (action == ACTION_GET) buffer_append_format(words, "GET %s", all->keys[read.key].name);
    if (action == ACTION_SCAN) write_scan(world, &all->scans[read.client], read.period, words);
    if (action == ACTION_KEYS) buffer_append_bytes(words, BYTES("KEYS " PREFIX "*"));
    if (action == ACTION_RANDOM) buffer_append_bytes(words, BYTES("RANDOMKEY"));
    if (action == ACTION_SIZE) buffer_append_bytes(words, BYTES("DBSIZE"));
    all->reads[all->read_count] = read;
    return all->read_count++;
}

static struct standalone_request ask(struct world *world, void *state,
                                     const struct connection *connection, struct buffer *out) {
    struct all_keys *all = state;
    enum action action = choose_action(world, all, connection);
    if (action == ACTIONS) return (struct standalone_request){0};
    struct period period = {.connection = connection->id, .sent_at = clients_moment(world)};
    struct read read = {.period = period, .client = connection->client};
    struct buffer words = {0};
    uint64_t index = action == ACTION_SET     ? write_key(world, all, period, &words)
                     : action == ACTION_FLUSH ? write_flush(world, all, period, &words)
                                              : write_read(world, all, action, read, &words);
    standalone_write(out, &words);
    return (struct standalone_request){index * ACTIONS + action, 1};
}

/* --- what a read may see -------------------------------------------------------------------- */

/* Whether `a` has run completely before `b` began. */
static bool precedes(const struct world *world, const struct period *a, const struct period *b) {
    bool keeps_order = a->connection == b->connection && a->sent_at < b->sent_at &&
                       !standalone_choices(world)->gateway.orders_by_slot;
    return a->done_at != 0 && (a->done_at < b->sent_at || keeps_order);
}

static void note_present(struct world *world, const struct all_keys *all, struct key *key,
                         const struct period *read) {
    if (key->write.is_refused) world_violation(world, "%s was refused, and exists", key->name);
    if (key->gone_at != 0 && key->gone_at < read->sent_at)
        world_violation(world, "%s was flushed, and is back", key->name);
    for (uint32_t i = 0; i < all->flush_count; i++) {
        const struct period *flush = &all->flushes[i].period;
        if (precedes(world, &key->write, flush) && precedes(world, flush, read))
            world_violation(world, "%s has survived flush %u", key->name, i);
    }
}

static bool may_be_flushed(const struct world *world, const struct all_keys *all,
                           const struct key *key, const struct period *read) {
    for (uint32_t i = 0; i < all->flush_count; i++) {
        const struct period *flush = &all->flushes[i].period;
        if (!flush->is_refused && !precedes(world, flush, &key->write) &&
            !precedes(world, read, flush))
            return true;
    }
    return false;
}

static void note_absent(struct world *world, const struct all_keys *all, struct key *key,
                        const struct period *read, const char *reader) {
    if (!precedes(world, &key->write, read)) return;
    if (!may_be_flushed(world, all, key, read))
        world_violation(world, "%s misses %s, which has existed throughout", reader, key->name);
    if (key->gone_at == 0) key->gone_at = clients_moment(world);
}

/* NULL if the name is of another workload. */
static struct key *find_key(struct all_keys *all, const struct reply_value *name) {
    size_t size = strlen(PREFIX);
    if (name->type != REPLY_BULK || name->text.size <= size ||
        memcmp(name->text.data, PREFIX, size) != 0)
        return NULL;
    unsigned long index = strtoul(name->text.data + size, NULL, 10);
    return index < all->key_count ? &all->keys[index] : NULL;
}

/* --- replies -------------------------------------------------------------------------------- */

static bool take_names(struct world *world, struct all_keys *all, const struct period *read,
                       const struct reply_value *names, bool has_seen[KEYS_MAX]) {
    for (size_t i = 0; i < names->count; i++) {
        struct key *key = find_key(all, &names->elements[i]);
        if (key == NULL) return false;
        note_present(world, all, key, read);
        has_seen[key - all->keys] = true;
    }
    return names->type == REPLY_ARRAY;
}

static void check_complete(struct world *world, struct all_keys *all, const struct period *period,
                           const bool has_seen[KEYS_MAX], const char *reader) {
    for (uint32_t i = 0; i < all->key_count; i++)
        if (!has_seen[i]) note_absent(world, all, &all->keys[i], period, reader);
    world->result->figures.scans_completed++;
}

static bool take_scan(struct world *world, struct all_keys *all, const struct read *read,
                      const struct reply_value *value) {
    struct scan *scan = &all->scans[read->client];
    if (value->type != REPLY_ARRAY || value->count != 2 ||
        !take_names(world, all, &read->period, &value->elements[1], scan->has_seen))
        return false;
    scan->cursor = strtoull(value->elements[0].text.data, NULL, 10);
    world_trace(world, scan->cursor, "c%u has the cursor %llx", read->client,
                (unsigned long long)scan->cursor);
    /* Without a time of completion, it precedes no flush that was sent meanwhile. */
    if (scan->cursor == 0) check_complete(world, all, &scan->period, scan->has_seen, "SCAN");
    return true;
}

static bool take_read(struct world *world, struct all_keys *all, enum action action,
                      const struct read *read, const struct reply_value *value) {
    if (action == ACTION_SCAN) return take_scan(world, all, read, value);
    if (action == ACTION_SIZE) return value->type == REPLY_INTEGER && value->integer >= 0;
    if (action == ACTION_KEYS) {
        bool has_seen[KEYS_MAX] = {false};
        if (!take_names(world, all, &read->period, value, has_seen)) return false;
        check_complete(world, all, &read->period, has_seen, "KEYS");
        return true;
    }
    struct key *key = action == ACTION_GET ? &all->keys[read->key] : find_key(all, value);
    if (key != NULL && value->type == REPLY_BULK) note_present(world, all, key, &read->period);
    if (key != NULL && dialogue_is_null(value)) note_absent(world, all, key, &read->period, "GET");
    return value->type == REPLY_BULK || dialogue_is_null(value);
}

static struct period *period_of(struct all_keys *all, enum action action, uint64_t index) {
    if (action == ACTION_SET) return &all->keys[index].write;
    return action == ACTION_FLUSH ? &all->flushes[index].period : &all->reads[index].period;
}

static bool take(struct world *world, void *state, uint64_t number,
                 const struct reply_value *value) {
    struct all_keys *all = state;
    enum action action = (enum action)(number % ACTIONS);
    uint64_t index = number / ACTIONS;
    struct period *period = period_of(all, action, index);
    if (action == ACTION_SCAN) all->scans[all->reads[index].client].asked_on = 0;
    period->is_refused = dialogue_certainly_not(value);
    if (period->is_refused) return !dialogue_is_error(value, "CROSSSLOT");
    if (action == ACTION_FLUSH && dialogue_is_error(value, "INCOMPLETE")) {
        all->flushes[index].is_incomplete = true;
        return true;
    }
    period->done_at = clients_moment(world);
    if (action != ACTION_SET && action != ACTION_FLUSH)
        return take_read(world, all, action, &all->reads[index], value);
    if (action == ACTION_FLUSH)
        world_trace(world, index, "flush %llu is done", (unsigned long long)index);
    world->result->figures.acknowledged_writes++;
    world->result->figures.cluster_flushes += action == ACTION_FLUSH;
    return dialogue_is_status(value, "OK");
}

/* --- the verdict ---------------------------------------------------------------------------- */

static void judge(struct world *world, void *state) {
    struct all_keys *all = state;
    for (struct flush *flush = all->flushes; flush < all->flushes + all->flush_count; flush++)
        if (flush->is_incomplete)
            flush->period =
                (struct period){.sent_at = flush->period.sent_at, .done_at = clients_moment(world)};
    struct period read = {.sent_at = clients_moment(world)};
    for (struct key *key = all->keys; key < all->keys + all->key_count; key++) {
        char words[2 * NAME_SIZE];
        struct buffer text = {0};
        snprintf(words, sizeof(words), "get %s", key->name);
        struct reply_value *value = world_look(world, words, &text);
        if (dialogue_is_null(value))
            note_absent(world, all, key, &read, "the last GET");
        else
            note_present(world, all, key, &read);
        reply_value_destroy(value);
        buffer_clear(&text);
    }
}

const struct standalone_workload all_keys_workload = {
    .size = sizeof(struct all_keys), .ask = ask, .take = take, .judge = judge};
