/* channel_counts.c: PUBSUB NUMPAT, NUMSUB, CHANNELS and the sharded forms, over all shards. Each
 * shard's leader counts the subscribers of all its nodes and gateways. */
#include "base/memory.h"
#include "base/number.h"
#include "base/table.h"
#include "src/replica/gateway/fanout.h"

/* --- merging ---------------------------------------------------------------------------------- */

/* Takes a line such as ":12\r\n", and returns its number. */
static uint64_t take_number(struct wire *wire) {
    const char *end = wire->rest.size == 0 ? NULL : memchr(wire->rest.data, '\r', wire->rest.size);
    wire_require(wire, end != NULL);
    if (end == NULL) return 0;
    struct bytes line = wire_take(wire, (size_t)(end - wire->rest.data));
    (void)wire_take(wire, 2);
    int64_t number = -1;
    wire_require(wire, number_parse_i64(bytes_slice(line, 1, SIZE_MAX), &number) && number >= 0 &&
                           number <= UINT32_MAX);
    return wire->is_malformed ? 0 : (uint64_t)number;
}

static struct bytes take_name(struct wire *wire) {
    struct bytes name = wire_take(wire, take_number(wire));
    (void)wire_take(wire, 2);
    return name;
}

static void reply_counts(const struct fanout_step *step) {
    uint32_t count = step->request->count - 2;
    uint64_t *sums = memory_allocate_zeroed((count + 1) * sizeof(*sums));
    for (const struct unit *part = step->parts; part != NULL; part = part->next) {
        struct wire wire = {.rest = buffer_bytes(&part->reply)};
        (void)take_number(&wire);
        for (uint32_t i = 0; i < count && !wire.is_malformed; i++) {
            (void)take_name(&wire);
            sums[i] += take_number(&wire);
        }
    }
    reply_array(step->reply, (uint64_t)count * 2);
    for (uint32_t i = 0; i < count; i++) {
        reply_bulk(step->reply, step->request->args[i + 2]);
        reply_integer(step->reply, (int64_t)sums[i]);
    }
    memory_release(sums);
}

/* A pattern counts once for each shard that has a subscriber. */
static void reply_sum(const struct fanout_step *step) {
    uint64_t sum = 0;
    for (const struct unit *part = step->parts; part != NULL; part = part->next)
        sum += take_number(&(struct wire){.rest = buffer_bytes(&part->reply)});
    reply_integer(step->reply, (int64_t)sum);
}

static struct bytes name_of(const void *entry) {
    return *(const struct bytes *)entry;
}

static void reply_names(const struct fanout_step *step) {
    struct table *names = table_create(name_of, step->replica->config.hash_seed);
    for (const struct unit *part = step->parts; part != NULL; part = part->next) {
        struct wire wire = {.rest = buffer_bytes(&part->reply)};
        for (uint64_t left = take_number(&wire); left > 0 && !wire.is_malformed; left--) {
            struct bytes name = take_name(&wire);
            if (wire.is_malformed || table_get(names, name) != NULL) continue;
            struct bytes *entry = memory_allocate(sizeof(*entry));
            *entry = name;
            (void)table_add(names, entry);
        }
    }
    reply_array(step->reply, table_size(names));
    for (uint32_t i = 0; i < table_size(names); i++)
        reply_bulk(step->reply, name_of(table_at(names, i)));
    uint64_t all = UINT64_MAX;
    (void)table_release_some(names, &all);
    table_destroy(names);
}

/* --- asking ----------------------------------------------------------------------------------- */

static const struct counting {
    const char *name;
    void (*merge)(const struct fanout_step *step);
    bool asks_owners;
} countings[] = {
    {"pubsub|numsub", reply_counts, false},       {"pubsub|shardnumsub", reply_counts, true},
    {"pubsub|numpat", reply_sum, false},          {"pubsub|channels", reply_names, false},
    {"pubsub|shardchannels", reply_names, false},
};

static const struct counting *counting_of(const struct command *command) {
    if (LIKELY((command->flags & COMMAND_PUBSUB) == 0)) return NULL;
    for (size_t i = 0; i < COUNT_OF(countings); i++)
        if (strcmp(command->name, countings[i].name) == 0) return &countings[i];
    return NULL;
}

static void add_parts(const struct counting *counting, struct fanout_step *step) {
    const struct shard_state *shards = storages_shards(step->replica->storages);
    bool is_asked[SHARD_NOBODY + 1] = {false};
    bool asks_owners = counting->asks_owners && step->request->count > 2;
    for (uint32_t i = 2; asks_owners && i < step->request->count; i++)
        is_asked[gateway_owner_of(step->replica, key_slot(step->request->args[i]))] = true;
    is_asked[SHARD_SELF] |= !asks_owners;
    for (uint32_t i = 0; !asks_owners && shards != NULL && i < shards->record_count; i++)
        is_asked[i] |= shards->records[i].standing != STANDING_LOST &&
                       shard_state_is_listed(shards, (uint8_t)i);
    for (uint32_t shard = 0; shard <= SHARD_NOBODY; shard++)
        if (is_asked[shard]) fanout_add(step, (uint8_t)shard, step->request);
}

static bool step_counting(struct fanout *fanout, struct fanout_step *step) {
    (void)fanout;
    const struct counting *counting = counting_of(step->request->command);
    bool is_complete = step->parts != NULL;
    for (const struct unit *part = step->parts; part != NULL; part = part->next) {
        struct bytes reply = buffer_bytes(&part->reply);
        is_complete &= part->outcome != OUTCOME_RETURNED;
        if (part->outcome == OUTCOME_RETURNED || !bytes_begin_with(reply, BYTES("-"))) continue;
        reply_raw(step->reply, reply);
        return true;
    }
    if (!is_complete)
        add_parts(counting, step);
    else
        counting->merge(step);
    return is_complete;
}

static void release_counting(struct fanout *fanout) {
    memory_release(fanout);
}

bool channel_counts_apply(struct replica *replica, const struct request *request,
                          bool has_several_slots) {
    (void)replica;
    (void)has_several_slots;
    return counting_of(request->command) != NULL;
}

struct fanout *channel_counts_create(struct replica *replica, const struct request *request) {
    (void)replica;
    (void)request;
    struct fanout *fanout = memory_allocate(sizeof(*fanout));
    *fanout = (struct fanout){.step = step_counting, .release = release_counting};
    return fanout;
}
