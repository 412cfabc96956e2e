/* filling.c: see memory.h.
 *
 * Each key is written once, mostly by a SETRANGE, whose request is small. Some keys are taken again
 * with GETDEL or DEL. So the replies tell for each key whether it exists at the end. */
#include <stdio.h>

#include "base/memory.h"
#include "storages/core/keyspace/key_usage.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/memory/memory.h"
#include "tests/simulator/shards/coordinator.h"

enum { KB = 1 << 10, HASH_TAGS = 8, WORDS_SIZE = 64, KEY_SIZE = 24 };
enum { LITERAL_MAX_BYTES = 16 * KB, REQUEST_MIN_BYTES = 4 * KB /* of a burst's bytes */ };
#define TTL_S "100000000"
#define FLUSH_NUMBER(group) (UINT64_MAX - (group))

enum key_state {
    KEY_WRITING, /* or its outcome is unknown */
    KEY_REFUSED,
    KEY_STORED,
    KEY_TAKING, /* likewise */
    KEY_TAKEN,
};

struct key {
    uint32_t size;
    enum key_state state;
    bool is_volatile, is_delivered; /* delivered: it is taken by GETDEL */
    uint32_t hash_tag;
    /* Of its last request. */
    enum burst_promise promise;
    uint32_t replies_left;
    bool has_error;
};

struct filling {
    int64_t policy;
    uint32_t value_max;
    uint32_t volatile_per_mille, literal_per_mille, take_per_mille;
    struct key *keys;
    uint32_t count, capacity;
    uint32_t first; /* those before it were flushed */

    enum burst_promise promise;
    uint32_t clients; /* of this burst, as bits */
    uint64_t bytes_left;
    uint32_t flushes_due, flushes_open; /* groups, as bits */
};

void filling_create(struct world *world) {
    static const int64_t policies[] = {EVICT_NOTHING,      EVICT_NOTHING,    EVICT_VOLATILE_LRU,
                                       EVICT_VOLATILE_TTL, EVICT_ALL_LRU,    EVICT_ALL_LRU,
                                       EVICT_ALL_LFU,      EVICT_ALL_RANDOM, EVICT_ALL_LRM};
    struct filling *filling = world->filling = memory_allocate_zeroed(sizeof(*filling));
    filling->policy = policies[world_below(world, COUNT_OF(policies))];
    filling->value_max = (uint32_t)world_between(world, 40 * KB, 120 * KB);
    filling->volatile_per_mille = (uint32_t)world_between(world, 100, 900);
    filling->literal_per_mille = world_chance(world, 500) ? 0 : 25u << world_below(world, 4);
    filling->take_per_mille = (uint32_t)world_between(world, 0, 200);
}

void filling_destroy(struct world *world) {
    memory_release(world->filling->keys);
    memory_release(world->filling);
}

bool filling_has_policy(const struct node *node) {
    return storages_settings(replica_storages(node->replica))->maxmemory_policy ==
           node->world->filling->policy;
}

bool filling_write_policy(const struct node *node, struct buffer *out) {
    char words[WORDS_SIZE];
    if (filling_has_policy(node)) return false;
    snprintf(words, sizeof(words), "RAFT SET maxmemory-policy %lld",
             (long long)node->world->filling->policy);
    dialogue_write(out, words);
    return true;
}

bool filling_evicts_any_key(const struct world *world) {
    int64_t policy = world->filling->policy;
    return node_memory_has_maxmemory(world) && policy != EVICT_NOTHING &&
           !eviction_is_volatile(policy);
}

static bool may_be_evicted(const struct world *world, const struct key *key) {
    return filling_evicts_any_key(world) || (node_memory_has_maxmemory(world) && key->is_volatile &&
                                             eviction_is_volatile(world->filling->policy));
}

/* --- bursts --------------------------------------------------------------------------------- */

/* Often only one client, so that no other node's writes cause what it waits for. */
void filling_begin_burst(struct world *world, uint64_t bytes, enum burst_promise promise) {
    struct filling *filling = world->filling;
    filling->promise = promise;
    filling->bytes_left = bytes;
    filling->clients = 1u << clients_any_filler(world);
    if (world_chance(world, 500)) filling->clients |= (uint32_t)random_next(&world->random);
    world_trace(world, bytes, "a burst of %llu KB by the clients of mask %x",
                (unsigned long long)bytes / KB, filling->clients & ((1u << CLIENTS_MAX) - 1));
}

void filling_begin_flush(struct world *world) {
    struct filling *filling = world->filling;
    uint32_t groups = world->coordinator == NULL ? 1 : world->coordinator->group_count;
    filling->flushes_due = (1u << groups) - 1;
    filling->first = filling->count;
}

bool filling_has_sent_all(const struct world *world) {
    const struct filling *filling = world->filling;
    return filling->bytes_left == 0 && (filling->flushes_due | filling->flushes_open) == 0;
}

/* --- requests ------------------------------------------------------------------------------- */

static const char *name_of(const struct filling *filling, uint32_t number, char name[KEY_SIZE]) {
    snprintf(name, KEY_SIZE, "f{%u}%u", filling->keys[number].hash_tag, number);
    return name;
}

/* That of an object, because the operators like to move its slot. Mostly in the client's shard. */
static uint32_t choose_hash_tag(struct world *world, uint32_t client) {
    enum { ATTEMPTS = 4 };
    for (uint32_t i = 1;; i++) {
        uint32_t tag = (uint32_t)world_below(world, HASH_TAGS);
        char digit = (char)('0' + tag);
        if (world->coordinator == NULL || i == ATTEMPTS ||
            routing_prefers(world, client, key_slot(bytes_of(&digit, 1))))
            return tag;
    }
}

static struct filling_request await_replies(struct filling *filling, uint32_t number,
                                            uint32_t replies) {
    struct key *key = &filling->keys[number];
    key->promise = filling->promise;
    key->replies_left = replies;
    key->has_error = false;
    return (struct filling_request){FILLING_WRITTEN, number, replies};
}

static void write_literal(const struct key *key, const char *name, struct buffer *out) {
    buffer_append_format(out, "*%d\r\n$3\r\nSET\r\n$%zu\r\n%s\r\n$%u\r\n", key->is_volatile ? 5 : 3,
                         strlen(name), name, key->size);
    memset(buffer_reserve(out, key->size), 'x', key->size);
    out->size += key->size;
    buffer_append_format(out, "\r\n");
    if (key->is_volatile)
        buffer_append_format(out, "$2\r\nEX\r\n$%zu\r\n" TTL_S "\r\n", strlen(TTL_S));
}

static struct filling_request write_key(struct world *world, uint32_t client, struct buffer *out) {
    struct filling *filling = world->filling;
    if (filling->count == filling->capacity) {
        filling->capacity = filling->capacity * 2 + 256;
        filling->keys = memory_resize(filling->keys, filling->capacity * sizeof(struct key));
    }
    uint32_t number = filling->count++;
    bool is_literal = world_chance(world, filling->literal_per_mille);
    struct key *key = &filling->keys[number];
    *key = (struct key){.hash_tag = choose_hash_tag(world, client)};
    key->size =
        (uint32_t)world_between(world, 1, is_literal ? LITERAL_MAX_BYTES : filling->value_max);
    key->is_volatile = world_chance(world, filling->volatile_per_mille);
    char name[KEY_SIZE], words[WORDS_SIZE];
    (void)name_of(filling, number, name);
    if (is_literal) {
        write_literal(key, name, out);
        return await_replies(filling, number, 1);
    }
    if (key->is_volatile) dialogue_write(out, "MULTI");
    snprintf(words, sizeof(words), "SETRANGE %s %u x", name, key->size - 1);
    dialogue_write(out, words);
    if (!key->is_volatile) return await_replies(filling, number, 1);
    snprintf(words, sizeof(words), "EXPIRE %s " TTL_S, name);
    dialogue_write(out, words);
    dialogue_write(out, "EXEC");
    return await_replies(filling, number, 4);
}

static struct filling_request take_key(struct world *world, struct buffer *out) {
    struct filling *filling = world->filling;
    if (filling->first == filling->count) return (struct filling_request){0};
    uint32_t number = (uint32_t)world_between(world, filling->first, filling->count - 1);
    struct key *key = &filling->keys[number];
    if (key->state != KEY_STORED) return (struct filling_request){0};
    key->state = KEY_TAKING;
    key->is_delivered = world_chance(world, 700);
    char name[KEY_SIZE], words[WORDS_SIZE];
    snprintf(words, sizeof(words), "%s %s", key->is_delivered ? "GETDEL" : "DEL",
             name_of(filling, number, name));
    dialogue_write(out, words);
    return await_replies(filling, number, 1);
}

struct filling_request filling_ask(struct world *world, uint32_t client, struct buffer *out) {
    struct filling *filling = world->filling;
    if (filling->bytes_left == 0 || (filling->clients >> client & 1) == 0)
        return (struct filling_request){0};
    struct filling_request request;
    uint64_t bytes = REQUEST_MIN_BYTES;
    if (filling->first == 0 && jobs_are_wanted(world)) {
        request = (struct filling_request){world_chance(world, 400) ? FILLING_POP : FILLING_PUSH};
    } else if (world_chance(world, filling->take_per_mille)) {
        request = take_key(world, out);
    } else {
        request = write_key(world, client, out);
        bytes += filling->keys[request.number].size;
    }
    filling->bytes_left -= bytes < filling->bytes_left ? bytes : filling->bytes_left;
    return request;
}

struct filling_request filling_ask_flush(struct world *world, struct buffer *out) {
    struct filling *filling = world->filling;
    if ((filling->flushes_due >> world->group & 1) == 0) return (struct filling_request){0};
    filling->flushes_due &= ~(1u << world->group);
    filling->flushes_open |= 1u << world->group;
    dialogue_write(out, world_chance(world, 500) ? "FLUSHALL ASYNC" : "FLUSHALL SYNC");
    return (struct filling_request){FILLING_WRITTEN, FLUSH_NUMBER(world->group), 1};
}

/* --- replies -------------------------------------------------------------------------------- */

/* Only the first error of a transaction names the reason. */
static void check_refusal(struct world *world, struct key *key, const struct reply_value *value) {
    if (key->has_error) return;
    key->has_error = true;
    bool is_for_memory =
        dialogue_is_error(value, "OOM") ||
        dialogue_is_error(value, "EXECABORT Transaction discarded because of: OOM");
    world->result->figures.writes_refused += is_for_memory;
    if (key->promise == BURST_UNDER_FAULTS || dialogue_is_redirection(value)) return;
    if (key->promise == BURST_IS_ANSWERED && is_for_memory) return;
    world_violation(world, "a write that has to %s gets: %.*s",
                    key->promise == BURST_SUCCEEDS ? "succeed" : "run or get -OOM",
                    (int)value->text.size, value->text.data);
}

static bool take_written(struct world *world, struct key *key, const struct reply_value *value) {
    key->state = KEY_STORED;
    world->result->figures.acknowledged++;
    world->result->figures.acknowledged_writes++;
    if (value->type == REPLY_ARRAY) {
        if (value->count != 2 || value->elements[1].integer != 1) return false;
        value = &value->elements[0];
    }
    return dialogue_is_status(value, "OK") ||
           (value->type == REPLY_INTEGER && value->integer == key->size);
}

static bool take_taken(struct world *world, struct key *key, const struct reply_value *value) {
    key->state = KEY_TAKEN;
    if (!key->is_delivered)
        return value->type == REPLY_INTEGER && (value->integer == 1 || may_be_evicted(world, key));
    if (dialogue_is_null(value)) return may_be_evicted(world, key);
    world->result->figures.values_delivered++;
    return value->type == REPLY_BULK && value->text.size == key->size;
}

bool filling_take(struct world *world, uint64_t number, const struct reply_value *value) {
    struct filling *filling = world->filling;
    if (number == FLUSH_NUMBER(world->group)) {
        filling->flushes_open &= ~(1u << world->group);
        return dialogue_is_status(value, "OK");
    }
    struct key *key = &filling->keys[number];
    bool is_refused = dialogue_certainly_not(value);
    if (is_refused) check_refusal(world, key, value);
    if (--key->replies_left > 0)
        return is_refused || dialogue_is_status(value, "OK") || dialogue_is_status(value, "QUEUED");
    if (is_refused) {
        key->state = key->state == KEY_WRITING ? KEY_REFUSED : KEY_STORED;
        return true;
    }
    return (key->state == KEY_WRITING ? take_written : take_taken)(world, key, value);
}

void filling_lost(struct world *world, uint64_t number) {
    if (number == FLUSH_NUMBER(world->group) ||
        world->filling->keys[number].promise != BURST_UNDER_FAULTS)
        world_violation(world, "a client loses its connection although there are no faults");
}

/* --- the verdict ---------------------------------------------------------------------------- */

static int64_t stored_size(struct world *world, const char *name) {
    char words[WORDS_SIZE];
    struct buffer text = {0};
    snprintf(words, sizeof(words), "strlen %s", name);
    struct reply_value *value = world_look(world, words, &text);
    int64_t size = value->integer;
    reply_value_destroy(value);
    buffer_clear(&text);
    return size;
}

void filling_judge(struct world *world) {
    const struct filling *filling = world->filling;
    for (uint32_t number = filling->first; number < filling->count; number++) {
        const struct key *key = &filling->keys[number];
        char name[KEY_SIZE];
        int64_t size = stored_size(world, name_of(filling, number, name));
        if (size != 0 && key->state == KEY_REFUSED)
            world_violation(world, "%s exists, although its write was refused", name);
        if (size != 0 && (key->state == KEY_TAKEN || size != key->size))
            world_violation(world, "%s was deleted, or has the wrong size", name);
        if (size == 0 && key->state == KEY_STORED && !may_be_evicted(world, key))
            world_violation(world, "%s was neither delivered nor is it stored", name);
        world->result->figures.keys_evicted += size == 0 && key->state == KEY_STORED;
    }
}
