/* owed_reads.c: keeps a transaction such as LRANGE, LTRIM from removing data that it cannot return.
 *
 * A read before a write is a delivery (storages/core/delivery/delivery.h). Its reply is built only
 * on the client's node, so near the limit every node measures it. That happens before the
 * transaction starts, and again before the read, because the writes in between may have enlarged
 * it. Pops are measured before the transaction starts too, to spare it a rollback. */
#include "base/hash.h"
#include "base/number.h"
#include "src/replica/apply/apply_internal.h"
#include "src/replica/session/memory_admission.h"
#include "src/replica/state/request_record.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/units/whole_unit.h"

static struct command_call call_of(struct apply *apply, const struct command_record *record,
                                   const struct command *command, struct reply *shape) {
    struct replica *replica = apply->replica;
    struct request request =
        request_of_record(command, record, replica_args(replica, record->count));
    *shape = (struct reply){.protocol = request.protocol};
    struct command_call call;
    enum run_check check = run_begin(
        replica, RUN_MEASURED, (struct run_caller){.user = record->user}, &request, shape, &call);
    CHECK(check == RUN_ALLOWED);
    call.seed = apply_seed(apply);
    return call;
}

/* The sum of the estimates or sizes of the reads, or more than `room`. Workers often rename a key
 * before they read and delete it, so the last new name stands for the old one. A key that may have
 * shrunk by then is left to the second check. */
static uint64_t add_reads(struct apply *apply, struct bytes records, uint32_t count, uint64_t room,
                          bool measures) {
    const struct command_registry *registry = apply->replica->config.registry;
    struct bytes old_name = {0}, new_name = {0};
    uint64_t bytes = 0, shrunk_keys = 0;
    for (struct command_record record;
         count-- > 0 && bytes <= room && command_record_take(&records, &record);) {
        const struct command *command = command_by_id(registry, record.id);
        if (command == NULL || command_record_validate(&record, registry, 1) != ERROR_NONE)
            continue;
        struct reply shape;
        struct command_call call = call_of(apply, &record, command, &shape);
        if (strncmp(command->name, "rename", strlen("rename")) == 0) {
            old_name = call.args[1];
            new_name = call.args[2];
        }
        uint64_t key_bit = command->keys.first == 1 ? 1ULL << hash_bytes(call.args[1], 0) % 64 : 0;
        if (!delivery_covers_read(&call)) {
            if ((command->flags & COMMAND_NEVER_GROWS) != 0 || command->growth == GROWTH_COPIES)
                shrunk_keys |= key_bit;
            continue;
        }
        if (measures && (shrunk_keys & key_bit) != 0) continue;
        if (new_name.size > 0 && command->keys.first == 1 && bytes_equal(call.args[1], new_name))
            replica_args(apply->replica, record.count)[1] = old_name;
        bytes +=
            measures ? delivery_measure_read(&call, room - bytes) : delivery_estimate_read(&call);
    }
    return bytes;
}

/* --- pops ------------------------------------------------------------------------------------- */

struct pop_forecast {
    uint64_t room;
    bool fits;
    uint64_t written[16]; /* a bit for each key that an earlier command may have changed */
    struct buffer positions;
};

/* Returns whether one of the call's keys was marked before. */
static bool mark_keys(struct pop_forecast *forecast, const struct command_call *call) {
    bool was_marked = false;
    forecast->positions.size = 0;
    (void)command_key_positions(call->command, call->args, call->count, &forecast->positions);
    for (size_t at = 0; at < forecast->positions.size; at += sizeof(uint32_t)) {
        uint64_t hash = hash_bytes(call->args[load_u32(forecast->positions.data + at)], 0);
        uint64_t *word = &forecast->written[hash / 64 % COUNT_OF(forecast->written)];
        was_marked |= (*word >> hash % 64 & 1) != 0;
        *word |= 1ULL << hash % 64;
    }
    return was_marked;
}

/* Clients often repeat a pop in place of a count. Takes such copies off `records`. */
static uint32_t take_repeats(struct bytes *records, uint32_t *left,
                             const struct command_record *pop) {
    uint32_t repeats = 0;
    struct command_record next;
    for (struct bytes rest = *records; *left > 0 && command_record_take(&rest, &next); --*left) {
        size_t size = pop->size - COMMAND_RECORD_SIZE;
        if (next.id != pop->id || next.db != pop->db || next.size != pop->size ||
            memcmp(next.sizes, pop->sizes, size) != 0)
            break;
        *records = rest;
        repeats++;
    }
    return repeats;
}

/* Small replies always pass (delivery_room()). */
static void add_pops(struct pop_forecast *forecast, struct command_call call, uint32_t pops) {
    char text[NUMBER_TEXT_MAX];
    struct bytes args[3];
    int64_t count = 1;
    if (pops > 1) {
        if (call.count > 3 || (call.count == 3 && !number_parse_i64(call.args[2], &count)) ||
            __builtin_mul_overflow(count, pops, &count))
            return;
        memcpy(args, call.args, 2 * sizeof(args[0]));
        args[2] = bytes_of(text, number_print_i64(text, count));
        call.args = args;
        call.count = COUNT_OF(args);
    }
    uint64_t bytes = delivery_measure_pop(&call);
    forecast->fits = bytes <= forecast->room || bytes / pops <= ALLOWANCE_MINIMUM_BYTES;
    forecast->room -= bytes < forecast->room ? bytes : forecast->room;
}

/* A pop whose key may have changed by then is left to its own check, and so to a rollback. */
static bool pops_fit(struct apply *apply, struct bytes records, uint32_t left, uint64_t room) {
    const struct command_registry *registry = apply->replica->config.registry;
    struct pop_forecast forecast = {.room = room, .fits = true};
    for (struct command_record record;
         forecast.fits && left-- > 0 && command_record_take(&records, &record);) {
        const struct command *command = command_by_id(registry, record.id);
        if (command == NULL || (command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) == 0 ||
            command_record_validate(&record, registry, 1) != ERROR_NONE)
            continue;
        if (command->key_flags == NULL) break;
        struct reply shape;
        struct command_call call = call_of(apply, &record, command, &shape);
        enum pop_kind kind = mark_keys(&forecast, &call) ? POP_NONE : delivery_pop_kind(command);
        if (kind == POP_NONE) continue;
        add_pops(&forecast, call,
                 1 + (kind == POP_COUNTED ? take_repeats(&records, &left, &record) : 0));
    }
    buffer_clear(&forecast.positions);
    return forecast.fits;
}

/* --- the checks ------------------------------------------------------------------------------- */

void owed_reads_begin(struct apply *apply, const struct batch_unit *unit) {
    struct apply_transaction *transaction = &apply->transaction;
    if (!meter_limits_deliveries(apply->meter)) return;
    const struct command_record *exec = unit->first;
    uint32_t count = unit->owed_records;
    if (count > 0) transaction->unowed_records = exec->count - count;
    struct bytes records = apply_records_after(apply, exec);
    uint64_t origin = apply->header.origin, room = delivery_room(apply->meter, origin);
    transaction->measures_reads = !delivery_is_negligible(
        apply->meter, origin, add_reads(apply, records, count, room, false));
    uint64_t bytes = transaction->measures_reads ? add_reads(apply, records, count, room, true) : 0;
    bool checks_pops =
        unit->pops_late && storages_level(apply->replica->storages) >= LEVEL_OF_WHOLE_UNITS;
    if (bytes <= room && (!checks_pops || pops_fit(apply, records, exec->count, room - bytes)))
        return;
    meter_reply_too_large(apply->meter, true,
                          "EXECABORT Transaction discarded because of: ", &transaction->reply);
    apply->meter->gate.has_withheld = apply->meter->gate.logged.has_new_gateways; /* remote.c */
    transaction->is_skipped = true;
    transaction->waits_for_guard = false;
}

bool owed_reads_admit(struct apply *apply, const struct command_record *record,
                      const struct command *command) {
    struct apply_transaction *transaction = &apply->transaction;
    struct meter *meter = apply->meter;
    if (UNLIKELY(meter->gate.has_withheld) &&
        (command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) != 0) {
        reply_error(&transaction->reply, "OOM command not executed, because an earlier reply of "
                                         "its transaction did not fit into memory.");
        return false;
    }
    if (!transaction_owes_reply(transaction)) return true;
    struct reply shape;
    struct command_call call = call_of(apply, record, command, &shape);
    /* The result of a search query is node-local, so it can only be given all the room. */
    if (command->flags & COMMAND_READS_INDEX)
        reply_owe(&transaction->reply, delivery_room(meter, apply->header.origin));
    if (!delivery_covers_read(&call)) return true;
    uint64_t origin = apply->header.origin, bytes = delivery_estimate_read(&call);
    if (transaction->measures_reads || !delivery_is_negligible(meter, origin, bytes)) {
        uint64_t room = delivery_room(meter, origin);
        transaction->has_measured = true;
        bytes = delivery_measure_read(&call, room);
        if (bytes > room) {
            delivery_refuse(meter, &transaction->reply);
            if (apply->unit.is_open) storages_unit(apply->replica->storages)->stop = STOP_MEMBER;
            return false;
        }
        delivery_charge(meter, origin, bytes);
    }
    reply_owe(&transaction->reply, bytes);
    return true;
}
