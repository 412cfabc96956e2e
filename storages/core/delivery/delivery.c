/* delivery.c: see delivery.h. */
#include "storages/core/delivery/delivery.h"

#include "storages/core/keyspace/loans.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

static uint64_t at_most(uint64_t bytes, uint64_t max) {
    return bytes < max ? bytes : max;
}

/* A script holds the element in its heap and in a reply, and both round the size up. One that
 * decodes and encodes it has more copies, and so has a node that is the gateway for its own key.
 * The cap still leaves room for one reply. */
uint64_t delivery_reserve(uint64_t process_bytes, uint64_t element_bytes, bool has_gateways) {
    uint64_t needed = has_gateways ? element_bytes * 10 : element_bytes / 2 * 5;
    uint64_t for_decoding = at_most(8 * element_bytes, process_bytes / 12);
    if (needed < for_decoding) needed = for_decoding;
    uint64_t shared = delivery_share_of_reserve(process_bytes);
    uint64_t cap = element_bytes > process_bytes / 5 ? element_bytes : process_bytes / 5;
    if (needed <= shared) return 0;
    return at_most(needed - shared, cap);
}

/* A client's reads may run between the commands of an entry, on its own node only. */
bool delivery_is_limited(const struct command_call *call) {
    const struct meter *meter = &call->storages->meter;
    return meter_limits_deliveries(meter) && (!call->only_reads || meter->measured_pop != NULL);
}

/* A reply for a gateway is in the results and in a message, and the allocator rounds both up. */
static uint64_t copies_for(const struct meter *meter, uint64_t origin) {
    if (!origin_is_remote(origin)) return 1;
    return meter->gate.logged.has_new_gateways ? 3 : 5;
}

static uint64_t room_for(const struct meter *meter, uint64_t origin, uint8_t gateway_class) {
    enum { RESULT_BYTES_MAX = 1200 << 20 }; /* below what src/replica/remote/results.c keeps */
    uint64_t bytes = meter_deliverable_bytes(meter);
    if (origin_is_remote(origin)) {
        uint64_t gateway = gateway_room_bytes(gateway_class);
        gateway -= at_most(meter->gate.gateway_bytes, gateway);
        bytes = at_most(bytes / copies_for(meter, origin), at_most(gateway, RESULT_BYTES_MAX));
    }
    bytes -= bytes / 64; /* mapping_round_up() */
    return bytes > ALLOWANCE_MINIMUM_BYTES ? bytes : ALLOWANCE_MINIMUM_BYTES;
}

uint64_t delivery_room(const struct meter *meter, uint64_t origin) {
    return room_for(meter, origin, meter->gate.logged.sender_class);
}

void delivery_charge(struct meter *meter, uint64_t origin, uint64_t bytes) {
    uint64_t intake = bytes * copies_for(meter, origin) / 3 * 2;
    meter->intake += intake;
    meter->gate.unmeasured_ceiling -= (int64_t)intake;
    meter->delivered_bytes += bytes;
    if (origin_is_remote(origin)) meter->gate.gateway_bytes += bytes;
}

/* What a blocking pop is charged for its undo. That has fewer copies on the gateway than the reply,
 * and the shard frees the element before it has made all of them. */
static uint64_t undo_charge(const struct memory_gate *gate, uint64_t bytes, uint64_t room) {
    enum { AMPLE_BYTES = 52 << 20 };
    bool is_ample = room > AMPLE_BYTES && bytes < 10ULL * AMPLE_BYTES;
    return gate->has_new_gateways || is_ample ? bytes / 5 * 2 : bytes;
}

bool delivery_take(struct command_call *call, uint64_t bytes, uint64_t count) {
    enum { FRAMING_BYTES = 12, LUA_VALUE_BYTES = 24, HEADER_BYTES = 64 };
    if (!delivery_is_limited(call)) return true;
    struct meter *meter = &call->storages->meter;
    bytes += HEADER_BYTES + count * FRAMING_BYTES;
    if (UNLIKELY(meter->measured_pop != NULL)) {
        *meter->measured_pop = bytes;
        return false;
    }
    /* The limit of a script's reply is equal on all nodes, and leaves room for its heap. */
    if (call->in_script)
        return !reply_is_discarded(call->reply) &&
               reply_is_within_limit(call->reply, bytes + count * LUA_VALUE_BYTES);
    const struct memory_gate *gate = &meter->gate.logged;
    uint64_t room = room_for(meter, call->origin,
                             call->serves != NULL ? gate->waiter_class : gate->sender_class);
    uint64_t reply_bytes = bytes;
    if (origin_is_remote(call->origin) && call->command->blocks_on != 0 &&
        command_pops(call->command))
        bytes += undo_charge(gate, bytes, room);
    if (bytes > room) return false;
    delivery_charge(meter, call->origin, bytes);
    reply_owe(call->reply, bytes);
    /* This answer has no guard, so its buffer would double. */
    if (call->serves != NULL && origin_is_remote(call->origin) && !reply_is_discarded(call->reply))
        growth_watch_reserve(&meter->watch, call->reply->out, reply_bytes);
    return true;
}

void delivery_refuse(struct meter *meter, struct reply *reply) {
    meter->gate.has_withheld = true;
    meter_reply_too_large(meter, true, "", reply);
}

bool delivery_require(struct command_call *call, uint64_t bytes, uint64_t count) {
    if (delivery_take(call, bytes, count)) return true;
    delivery_refuse(&call->storages->meter, call->reply);
    return false;
}

/* --- reads ------------------------------------------------------------------------------------ */

bool delivery_covers_read(const struct command_call *call) {
    const struct command *command = call->command;
    const uint64_t special =
        COMMAND_NOSCRIPT | COMMAND_READS_INDEX | COMMAND_SCRIPTED | COMMAND_PUBSUB;
    return (command->key_flags != NULL || command->module == MODULE_TIME_SERIES) &&
           (command->flags & special) == 0 && !command->is_of_node &&
           command_place_of(command, call->storages, call->args, call->count) == COMMAND_READ;
}

/* By labels, or by the patterns of SORT. */
static bool reads_unnamed_keys(const struct command_call *call) {
    bool sorts = strncmp(call->command->name, "sort", strlen("sort")) == 0;
    for (uint32_t i = 2; sorts && i < call->count; i++)
        if (command_option(call, i, "get")) return true;
    return call->command->key_flags == NULL;
}

uint64_t delivery_estimate_read(const struct command_call *call) {
    enum { EXPANSION = 8 }; /* of packed numbers */
    if (call->db >= storages_database_count(call->storages)) return 0;
    if (reads_unnamed_keys(call)) return (uint64_t)ALLOWANCE_BYTES_MAX;
    struct buffer positions = {0};
    (void)command_key_positions(call->command, call->args, call->count, &positions);
    __int128 bytes = 0;
    for (size_t at = 0; at < positions.size; at += sizeof(uint32_t)) {
        struct bytes key = call->args[load_u32(positions.data + at)];
        const struct item *item = keyspace_physical(call->storages, call->db, key);
        if (item == NULL) continue;
        __int128 whole = (__int128)keyspace_logical_size(call->storages, item) * EXPANSION;
        uint64_t most =
            call->command->most_reply == NULL ? UINT64_MAX : call->command->most_reply(call, item);
        bytes += most < whole ? most : whole;
    }
    buffer_clear(&positions);
    return (uint64_t)allowance_clamp(bytes);
}

/* A read such as DUMP needs temporary memory too. */
bool delivery_is_negligible(const struct meter *meter, uint64_t origin, uint64_t estimate) {
    return estimate <= delivery_room(meter, origin) / 16 && estimate <= meter_unit_room(meter);
}

struct counter {
    struct reply_guard guard; /* first: the guard is cast to this struct */
    uint64_t bytes, room;
};

static bool count_and_drop(struct reply *reply, size_t more) {
    enum { PIECE_BYTES = 4096 };
    struct counter *counter = (struct counter *)reply->guard;
    counter->bytes += reply->out->size;
    reply->out->size = 0;
    if (counter->bytes + more > counter->room) {
        reply_overflow(reply);
        return false;
    }
    if (more > PIECE_BYTES) counter->bytes += more;
    (void)buffer_reserve(reply->out, PIECE_BYTES);
    return more <= PIECE_BYTES;
}

uint64_t delivery_measure_read(const struct command_call *call, uint64_t room) {
    struct storages *storages = call->storages;
    struct counter counter = {{count_and_drop}, 0, room};
    struct buffer out = {0};
    struct reply reply = {.out = &out,
                          .protocol = call->reply->protocol,
                          .is_only_counted = true,
                          .guard = &counter.guard};
    struct command_call read = *call;
    read.reply = &reply;
    read.only_reads = read.no_touch = read.in_group = true;
    struct storages_statistics statistics = storages->statistics;
    storages->meter.has_refused = false;
    storages_run(&read);
    storages->statistics = statistics;
    outbox_take_back(storages_outbox(storages), read.letters);
    uint64_t bytes = counter.bytes + out.size;
    buffer_clear(&out);
    return reply.overflowed || storages->meter.has_refused ? room + 1 : bytes;
}

/* --- pops ------------------------------------------------------------------------------------- */

/* Each of these calls delivery_require() before it changes anything. */
enum pop_kind delivery_pop_kind(const struct command *command) {
    static const char *const counted[] = {"lpop", "rpop", "zpopmin", "zpopmax", "spop"};
    static const char *const others[] = {"blpop",  "brpop",  "bzpopmin", "bzpopmax",  "lmpop",
                                         "blmpop", "zmpop",  "bzmpop",   "rpoplpush", "brpoplpush",
                                         "lmove",  "blmove", "getdel"};
    if ((command->flags & COMMAND_NEVER_GROWS) == 0 && command->growth != GROWTH_MOVES)
        return POP_NONE;
    for (size_t i = 0; i < COUNT_OF(counted); i++)
        if (strcmp(command->name, counted[i]) == 0) return POP_COUNTED;
    for (size_t i = 0; i < COUNT_OF(others); i++)
        if (strcmp(command->name, others[i]) == 0) return POP_OTHER;
    return POP_NONE;
}

uint64_t delivery_measure_pop(const struct command_call *call) {
    struct storages *storages = call->storages;
    struct meter *meter = &storages->meter;
    CHECK(meter_limits_deliveries(meter));
    struct reply nowhere = {.protocol = call->reply->protocol};
    struct command_call pop = *call;
    pop.reply = &nowhere;
    pop.only_reads = pop.no_touch = pop.in_group = true;
    struct storages_statistics statistics = storages->statistics;
    bool has_withheld = meter->gate.has_withheld;
    uint64_t bytes = 0;
    meter->measured_pop = &bytes;
    storages_run(&pop);
    meter->measured_pop = NULL;
    meter->gate.has_withheld = has_withheld;
    storages->statistics = statistics;
    outbox_take_back(storages_outbox(storages), pop.letters);
    return bytes;
}
