/* allowance.c: see allowance.h. A write is measured by the logical sizes of the keys that it names,
 * before and after it runs. So no command can forget to report what it added. */
#include "storages/core/keyspace/allowance.h"

#include <stdlib.h>

#include "base/hash.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

struct meter *storages_meter(struct storages *storages) {
    return &storages->meter;
}

uint64_t meter_digest(const struct meter *meter, uint64_t digest) {
    digest = memory_limit_digest(&meter->limit, digest);
    if (meter->intake != 0 || meter->has_flushed)
        digest = hash_chain(hash_chain(digest, meter->intake), meter->has_flushed);
    if (meter->growth == 0 && meter->deferred_nodes == 0) return digest;
    return hash_chain(hash_chain(digest, (uint64_t)meter->growth), meter->deferred_nodes);
}

void meter_reply_too_large(const struct meter *meter, bool exceeds_member, const char *prefix,
                           struct reply *reply) {
    reply->lacked_memory = true;
    if (exceeds_member)
        reply_error_format(reply, "%sOOM command not allowed when its result would exceed %s.",
                           prefix, memory_limit_name(&meter->limit).text);
    else
        reply_error_format(reply, "%s" REPLY_TOO_LARGE, prefix);
}

/* --- admitting -------------------------------------------------------------------------------- */

static void begin_unit(struct meter *meter) {
    meter->surplus = 0;
    meter->member_limit =
        meter->limit.node == 0 ? INT64_MAX / 2 : meter->growth + (int64_t)meter_unit_room(meter);
}

void allowance_begin(struct storages *storages, const struct allowance *allowance) {
    CHECK(allowance_is_in_range(allowance->ceiling));
    CHECK(allowance_is_in_range(allowance->overshoot));
    struct meter *meter = &storages->meter;
    meter->is_active = true;
    meter->has_refused = false;
    meter->allowance = *allowance;
    meter->unit_limit = allowance->ceiling + allowance->overshoot;
    begin_unit(meter);
}

void allowance_end(struct storages *storages) {
    storages->meter.is_active = false;
    storages_mix_digest(storages, (uint64_t)storages->meter.growth);
}

enum unit_admission allowance_admit(struct storages *storages, enum demand demand) {
    struct meter *meter = &storages->meter;
    const struct allowance *allowance = &meter->allowance;
    int64_t limit = allowance->ceiling + allowance->overshoot;
    int64_t least = meter->growth + ALLOWANCE_MINIMUM_BYTES;
    meter->unit_limit = limit > least ? limit : least;
    begin_unit(meter);
    if (LIKELY(meter->growth <= allowance->ceiling) || demand == DEMAND_NONE) return ADMISSION_RUN;
    if (!allowance->refuses) return ADMISSION_DEFER;
    return demand == DEMAND_SCRIPT ? ADMISSION_RUN_OUT_OF_MEMORY : ADMISSION_REFUSE;
}

/* --- measuring -------------------------------------------------------------------------------- */

/* Deleted values are credited at once but freed in pieces. Freeing in proportion to what is
 * allocated keeps a loop of COPY and DEL from piling them up. It affects no result. */
static void free_garbage_for(struct storages *storages, uint64_t bytes) {
    const uint64_t bytes_per_element = 8;
    if (UNLIKELY(storages->garbage.size > 0))
        (void)storages_free_some(storages, bytes / bytes_per_element);
}

struct sizes {
    uint64_t logical, surplus;
};

/* One more byte can move a string to a block that is a quarter larger. At most three strings exceed
 * a quarter of the memory, and they grow only if there is room for a whole copy. */
static uint64_t counted_rounding(const struct meter *meter, const struct item *item) {
    size_t size = item_text(item).size;
    bool is_huge = meter->limit.node != 0 && size > meter->limit.process_bytes / 4;
    return is_huge ? 0 : item_text_rounding(item, size);
}

/* In a transaction, only the forecast counts the rounding, so that no command is refused halfway.
 */
static void add_item(struct sizes *sizes, const struct command_call *call,
                     const struct item *item) {
    const struct storages *storages = call->storages;
    sizes->logical += keyspace_logical_size(storages, item);
    if (item_type_of(item) != ITEM_RECORD)
        sizes->surplus += keyspace_surplus(storages, item);
    else if ((item->flags & (ITEM_RAW | ITEM_INTEGER)) == ITEM_RAW &&
             (call->in_script || !call->in_group) && storages->level >= LEVEL_OF_SPARE_ROOM)
        sizes->logical += counted_rounding(&storages->meter, item);
}

static struct sizes size_of_one_key(const struct command_call *call) {
    const struct table *table = call->storages->databases[call->db].table;
    uint32_t position = table_find_hashed(table, call->args[1], call->key_hash);
    struct sizes sizes = {.logical = table_logical_size(table)};
    if (position != TABLE_NONE) add_item(&sizes, call, table_at(table, position));
    return sizes;
}

static int compare_addresses(const void *one, const void *other) {
    uint64_t a = load_u64(one), b = load_u64(other);
    return a < b ? -1 : a > b;
}

/* A key that is named twice counts once. */
static void add_database(struct sizes *sizes, const struct command_call *call, uint8_t db,
                         struct bytes positions) {
    const struct table *table = call->storages->databases[db].table;
    sizes->logical += table_logical_size(table);
    if (table_size(table) == 0) return;
    struct buffer items = {0};
    for (size_t at = 0; at < positions.size; at += sizeof(uint32_t)) {
        struct bytes key = call->args[load_u32(positions.data + at)];
        const struct item *item = keyspace_physical(call->storages, db, key);
        if (item != NULL) buffer_append_u64(&items, (uintptr_t)item);
    }
    size_t count = items.size / sizeof(uint64_t);
    if (count > 1) qsort(items.data, count, sizeof(uint64_t), compare_addresses);
    uint64_t previous = 0;
    for (size_t i = 0; i < count; i++) {
        uint64_t address = load_u64(items.data + i * sizeof(uint64_t));
        if (address != previous) add_item(sizes, call, (const struct item *)(uintptr_t)address);
        previous = address;
    }
    buffer_clear(&items);
}

static struct sizes size_of_keys(const struct command_call *call, struct bytes positions) {
    struct sizes sizes = {0};
    if (call->command->id != COMMAND_ID_COPY && call->command->id != COMMAND_ID_MOVE)
        add_database(&sizes, call, call->db, positions);
    else
        for (unsigned db = 0; db < storages_database_count(call->storages); db++)
            add_database(&sizes, call, (uint8_t)db, positions);
    return sizes;
}

/* A surplus that goes has freed no memory. So it is credited only as far as this unit has paid for
 * one. If it goes because a packed set becomes a table, that charges the conversion. */
static int64_t growth_between(const struct command_call *call, struct sizes before,
                              struct sizes after) {
    int64_t growth = (int64_t)(after.logical - before.logical);
    if (LIKELY(before.surplus == 0 && after.surplus == 0)) return growth;
    int64_t left = (int64_t)(call->storages->meter.surplus + after.surplus - before.surplus);
    call->storages->meter.surplus = left < 0 ? 0 : (uint64_t)left;
    return left < 0 ? growth - left : growth;
}

static int64_t run_on_one_key(struct command_call *call) {
    if (call->key_hash == 0) call->key_hash = storages_key_hash(call->storages, call->args[1]);
    struct sizes before = size_of_one_key(call);
    call->command->run(call);
    return growth_between(call, before, size_of_one_key(call));
}

static int64_t run_on_keys(struct command_call *call) {
    struct buffer positions = {0};
    /* With malformed arguments the command changes nothing, so any subset of its keys will do. */
    (void)command_key_positions(call->command, call->args, call->count, &positions);
    struct sizes before = size_of_keys(call, buffer_bytes(&positions));
    call->command->run(call);
    struct sizes after = size_of_keys(call, buffer_bytes(&positions));
    buffer_clear(&positions);
    return growth_between(call, before, after);
}

/* FLUSHALL and the like free an unknown amount, so the next refusal needs a new measurement. */
static void note_flush(struct meter *meter) {
    meter->allowance.refuses = meter->gate.may_refuse = false;
    meter->has_flushed |= meter->gate.logged.node != 0 && meter->limit.node != 0 &&
                          meter_member_room(meter) < meter->limit.capacity / 2;
}

void meter_run_measured(struct command_call *call) {
    const struct command *command = call->command;
    struct storages *storages = call->storages;
    /* A script is no write itself: the commands that it calls are measured. */
    if (!(command->flags & COMMAND_WRITE) || call->only_reads) {
        command->run(call);
        return;
    }
    if (UNLIKELY(command->key_flags == NULL)) {
        /* DEBUG POPULATE frees nothing, and the commands that it calls are measured. */
        if (command->growth != GROWTH_UNPACKS) note_flush(&storages->meter);
        command->run(call);
        return;
    }
    bool has_one_key =
        command_names_one_key(command) || (call->count == 2 && command->keys.first == 1);
    int64_t growth = has_one_key ? run_on_one_key(call) : run_on_keys(call);
    storages->meter.growth += growth;
    storages->meter.gate.turnover += (uint64_t)llabs(growth);
    if (growth <= 0) return;
    free_garbage_for(storages, (uint64_t)growth);
    growth_watch_note(&storages->meter.watch, (uint64_t)growth);
}

/* --- limiting --------------------------------------------------------------------------------- */

/* A client's reads may run between the commands of an entry, on its own node only. */
static bool is_measured(const struct command_call *call) {
    return call->storages->meter.is_active && !call->only_reads &&
           (call->command->place == COMMAND_LOG || call->in_script);
}

static uint64_t scratch_room(const struct meter *meter) {
    if (meter->limit.node == 0) return UINT64_MAX;
    uint64_t room = meter_unit_room(meter);
    return room > meter->scratch_bytes ? room - meter->scratch_bytes : 0;
}

uint64_t allowance_room(const struct command_call *call) {
    const struct meter *meter = &call->storages->meter;
    if (LIKELY(!is_measured(call))) return scratch_room(meter);
    int64_t limit = meter_unit_limit(meter);
    return meter->growth < limit ? (uint64_t)(limit - meter->growth) : 0;
}

uint64_t allowance_scratch_room(const struct command_call *call) {
    return scratch_room(&call->storages->meter);
}

/* Temporary memory may come from the delivery reserve, unless a script's heap has that. A third
 * stays for the command's reply. */
static uint64_t borrowed_room(const struct command_call *call) {
    const struct meter *meter = &call->storages->meter;
    bool is_read = call->only_reads || call->command->place != COMMAND_LOG;
    uint64_t bytes = is_read ? meter->delivery_bytes : 0;
    if (meter_limits_deliveries(meter)) {
        bytes = meter_deliverable_bytes(meter);
        if (bytes > meter->gate.logged.delivery_bytes) bytes = meter->gate.logged.delivery_bytes;
    }
    uint64_t shared = delivery_share_of_reserve(meter->limit.process_bytes);
    return call->in_script || bytes < shared ? 0 : (bytes - shared) / 3 * 2;
}

bool allowance_permits_copy(struct command_call *call, uint64_t bytes) {
    struct meter *meter = &call->storages->meter;
    if (LIKELY(bytes <= ALLOWANCE_MINIMUM_BYTES) || bytes <= scratch_room(meter) ||
        bytes - scratch_room(meter) <= borrowed_room(call))
        return true;
    meter->has_refused = true;
    meter_reply_too_large(meter, true, "", call->reply);
    return false;
}

bool allowance_require_scratch(struct command_call *call, uint64_t bytes) {
    if (!allowance_permits_copy(call, bytes)) return false;
    growth_watch_expect(&call->storages->meter.watch, bytes);
    return true;
}

bool allowance_require_temporary(struct command_call *call, uint64_t bytes) {
    return LIKELY(bytes <= ALLOWANCE_MINIMUM_BYTES) ||
           !command_has_level(call, LEVEL_OF_MEMORY_GATE) || allowance_require_scratch(call, bytes);
}

bool allowance_accept(struct command_call *call, uint64_t bytes) {
    uint64_t room = allowance_room(call);
    if (LIKELY(room == UINT64_MAX)) return true;
    if (bytes > room) {
        allowance_refuse(call);
        return false;
    }
    if (is_measured(call)) free_garbage_for(call->storages, bytes);
    return true;
}

bool allowance_require(struct command_call *call, uint64_t bytes) {
    if (!allowance_accept(call, bytes)) return false;
    growth_watch_expect(&call->storages->meter.watch, bytes);
    return true;
}

bool allowance_has_room_for_element(struct command_call *call, uint64_t result_bytes, size_t size) {
    enum { OVERHEAD_BYTES = 64 };
    if (result_bytes + size > allowance_room(call) && command_has_level(call, LEVEL_OF_MEMORY_GATE))
        return false;
    growth_watch_expect(&call->storages->meter.watch, size + OVERHEAD_BYTES);
    return true;
}

void allowance_refuse(struct command_call *call) {
    struct meter *meter = &call->storages->meter;
    meter->has_refused = true;
    meter_reply_too_large(meter, !is_measured(call) || meter_is_bound_by_member(meter), "",
                          call->reply);
}

/* A transaction has passed its forecast, a script has its own limit, and a gate stops a pipeline.
 */
bool allowance_permits_conversion(struct command_call *call) {
    const struct meter *meter = &call->storages->meter;
    if (!meter->is_active || meter->gate.logged.node != 0) return true;
    if (call->in_group || meter_member_room(meter) > 0) return true;
    meter_reply_too_large(meter, true, "", call->reply);
    return false;
}

bool allowance_admit_waiter(struct command_call *call, uint64_t bytes) {
    struct meter *meter = &call->storages->meter;
    if (!is_measured(call) || meter->gate.logged.node == 0) return true;
    if (meter->gate.is_exhausted) {
        const struct memory_gate *gate = &meter->gate.logged;
        reply_error(call->reply, memory_refusal_of(gate->node, gate->process_bytes).text);
        return false;
    }
    if (!allowance_require_temporary(call, bytes)) return false;
    meter->intake += bytes;
    return true;
}

/* A client may take what is free above the reserve, or nearly half of what is free. The gate lags
 * behind deletions and the limit behind writes, so the larger of the two counts. */
uint64_t allowance_pop_room(const struct command_call *call) {
    const struct meter *meter = &call->storages->meter;
    const struct memory_gate *gate = &meter->gate.logged;
    if (!is_measured(call) || gate->node == 0 || call->in_script) return UINT64_MAX;
    uint64_t room = meter_possible_room(meter), reserve = memory_reserve(gate->process_bytes);
    if (gate->exhausted_room > (int64_t)room) room = (uint64_t)gate->exhausted_room;
    uint64_t free_bytes = room / 2 * 3 + reserve / 3 * 2, least = free_bytes / 5 * 2;
    return free_bytes > reserve + least ? free_bytes - reserve : least;
}

bool allowance_permits_pop(struct command_call *call, uint64_t reply_bytes) {
    if (LIKELY(reply_bytes <= ALLOWANCE_MINIMUM_BYTES) || reply_bytes <= allowance_pop_room(call))
        return true;
    meter_reply_too_large(&call->storages->meter, true, "", call->reply);
    return false;
}

void allowance_charge(struct command_call *call, uint64_t bytes) {
    if (is_measured(call)) call->storages->meter.growth += (int64_t)bytes;
}

void allowance_note_reserved(struct command_call *call, uint64_t bytes) {
    enum { NEGLIGIBLE_BYTES = 1 << 20 };
    struct meter *meter = &call->storages->meter;
    if (bytes > NEGLIGIBLE_BYTES && !meter->is_active && meter->limit.node != 0)
        meter->growth += (int64_t)bytes;
}

void allowance_note_copy(struct command_call *call, const struct item *item) {
    if (item_type(item) == ITEM_RECORD || !command_has_level(call, LEVEL_OF_LIMITED_COPIES)) return;
    const struct item_class *class = storages_class(call->storages, item_type(item));
    if (class->reserves_memory)
        allowance_note_reserved(call, class->logical_size(item_value(item)));
}

bool allowance_run_in_script(struct command_call *call) {
    struct meter *meter = &call->storages->meter;
    if (LIKELY(!meter->is_active)) {
        storages_run(call);
        return true;
    }
    /* A script can pass one large string thousands of times in a single call. */
    if (call->command->flags & COMMAND_DENYOOM) {
        uint64_t bytes = 0;
        for (uint32_t i = 1; i < call->count; i++)
            bytes += call->args[i].size;
        if (bytes > allowance_room(call)) return false;
    }
    int64_t before = meter->growth;
    storages_run(call);
    /* Stopping it from now on would leave a part of its writes, so only the members' memory does.
     */
    if ((call->command->flags & COMMAND_WRITE) != 0 && meter->limit.node != 0 &&
        command_has_level(call, LEVEL_OF_WHOLE_SCRIPTS))
        meter->unit_limit = INT64_MAX;
    return meter->growth <= before || meter->growth <= meter_unit_limit(meter);
}
