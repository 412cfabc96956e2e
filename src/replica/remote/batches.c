/* batches.c: the leader makes a log entry of a gateway's batch.
 *
 * Only one entry with a given number is ever applied, so each leader may write its own version. It
 * adds what only this shard knows: the users' numbers and the memory allowance. It also leaves out
 * the units that cannot run, which keeps their retries small. */
#include "src/replica/cluster/usage_polls.h"
#include "src/replica/remote/remote_internal.h"
#include "src/replica/session/driver_checks.h"
#include "src/replica/state/request_record.h"
#include "storages/core/delivery/delivery.h"

static void append_returned(struct batch *batch, const struct remote_unit *unit,
                            const struct unit_return *returned) {
    struct buffer text = {0};
    unit_return_put(returned, &text);
    struct bytes argument = buffer_bytes(&text);
    struct command_record fields = {
        .id = RECORD_RETURNED, .client = unit->first.client, .count = 1};
    batch_append(batch, &fields, &argument, NULL);
    buffer_clear(&text);
}

static void append_unit(struct batch *batch, const struct remote_unit *unit, uint32_t user) {
    struct bytes rest = unit->records;
    batch_reserve(batch, rest.size);
    for (uint32_t i = 0; i < unit->count; i++) {
        struct bytes record = bytes_slice(rest, 0, load_u32(rest.data));
        rest = bytes_slice(rest, record.size, SIZE_MAX);
        batch_append_copy(batch, record, NULL);
        char *copy = batch->image + ENTRY_HEADER_SIZE + batch->body_size - record.size;
        store_u32(copy + RECORD_USER_OFFSET, user);
    }
}

/* For a batch that does not fit as a whole. It gets at most one large unit, because it would be
 * copied as it grows. An element that is put back would be lost if it were returned. */
static enum return_reason check_memory(struct replica *replica,
                                       const struct remote_request *request,
                                       const struct batch *batch, const struct remote_unit *unit) {
    if ((unit->first.flags & RECORD_OWED) != 0) return RETURN_NONE;
    if (batch->body_size > MEMBER_MINIMUM_BYTES) return RETURN_BEHIND;
    if (forwarded_records_fit(replica, unit->records)) return RETURN_NONE;
    /* Earlier commands may have deleted data. A retry comes after their apply. */
    bool is_final =
        (request->flags & REQUEST_RETRIES) != 0 && !storages_free_some(replica->storages, 0);
    return is_final ? RETURN_TOO_LARGE : RETURN_NO_MEMORY;
}

static bool may_deliver(const struct replica *replica, const struct remote_unit *unit) {
    const struct command *command = command_by_id(replica->config.registry, unit->first.id);
    if (command == NULL) return unit->first.id == RECORD_EXEC;
    return command_delivers(command) || (command->flags & COMMAND_SCRIPTED) != 0;
}

static bool append_units(struct replica *replica, const struct remote_origin *origin,
                         const struct remote_request *request, struct batch *batch) {
    struct unit_reader reader = {.from = &origin->peer, .request = request};
    reader.rest = request->records;
    bool fits = forwarded_records_fit(replica, request->records);
    bool is_congested = results_are_congested(origin);
    if (fits) batch_reserve(batch, request->records.size + 2 * (size_t)COMMAND_RECORD_SIZE);
    deferral_open_batch(replica, batch);
    for (struct remote_unit unit; unit_reader_next(replica, &reader, &unit);) {
        bool has_valid_slots;
        bool is_omitted = unit.first.id == RECORD_RETURNED && unit.first.count == 0;
        struct unit_return returned =
            is_omitted ? (struct unit_return){.reason = RETURN_TOO_LARGE}
                       : unit_reader_check(replica, &reader, &unit, &has_valid_slots);
        /* The gateway gets this result after the deliveries, and then reports its room anew. */
        if (UNLIKELY(is_congested) && returned.reason == RETURN_NONE && may_deliver(replica, &unit))
            returned.reason = RETURN_BEHIND;
        if (returned.reason == RETURN_NONE && !fits)
            returned.reason = (uint8_t)check_memory(replica, request, batch, &unit);
        if (returned.reason == RETURN_NONE &&
            !usage_polls_admit_remote(replica, unit.records, reader.rest, true))
            returned.reason = RETURN_PAUSED;
        if (returned.reason == RETURN_NONE) {
            append_unit(batch, &unit, reader.user);
            continue;
        }
        if (!INJECTED(replica->config.shards.planted_gateway, GATEWAY_PLANTED_RUN_BEHIND_RETURNED))
            unit_reader_return(&reader, &unit);
        append_returned(batch, &unit, &returned);
    }
    deferral_seal_remote_batch(replica, batch, (request->flags & REQUEST_RETRIES) != 0,
                               origin->room_class, results_waiter_class(replica, batch->body_size));
    return !reader.is_malformed;
}

bool remote_accept_batch(struct replica *replica, struct remote_origin *origin,
                         const struct remote_request *request) {
    replica->statistics.batches_duplicate += request->number <= origin->logged;
    if (request->number != origin->logged + 1 || origin->is_closing) return true;
    /* Without space an empty batch, for which the log has a reserve, returns all commands. */
    bool has_space = !journal_is_full(replica->journal) &&
                     request->records.size <= replica->disk_space.batch_max;
    bool is_refused = !has_space && (replica_write_refusal(replica) != NULL ||
                                     !journal_is_full(replica->journal));
    bool is_throttled = !origin->has_turn && disk_space_seal_us(replica) > replica->now.now_us;
    if (has_space ? is_throttled : !is_refused || journal_is_exhausted(replica->journal)) {
        origin->was_throttled = replica->remote->has_news = true;
        return true;
    }

    struct batch *batch = batch_create_apart(replica->now.now_us);
    bool is_valid = !has_space || append_units(replica, origin, request, batch);
    if (is_valid) {
        origin->logged = request->number;
        origin->has_turn = false;
        batch_seal(batch, origin->id, request->number, REPLICA_ENTRY_BATCH, replica->now.now_us);
        disk_space_sealed(replica, ENTRY_HEADER_SIZE + batch->body_size);
        replica_propose_image(replica, chunk_hold(batch->chunk), batch->image);
    }
    batch_destroy(batch);
    return is_valid;
}
