/* reads.c: the leader runs a gateway's reads outside the log, at once or at a read index. They
 * have no effect, so a repeated request simply runs again. */
#include "src/replica/cluster/usage_polls.h"
#include "src/replica/consensus/large_entries.h"
#include "src/replica/remote/all_keys.h"
#include "src/replica/remote/remote_internal.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/run.h"
#include "src/replica/state/request_record.h"

/* The reads that follow so many bytes of results are returned. A full node has a lower limit. */
enum { RESULTS_BYTES = 4 << 20 };

/* A larger reply needs a measurement of this node's memory. */
enum { UNMEASURED_BYTES = 512 << 10, REPLY_BYTES_MAX = 1 << 30 };

struct reading {
    struct reply_guard guard; /* first: the guard is cast to this struct */
    struct replica *replica;
    struct unit_reader reader;
    struct buffer *out;
    size_t reply_start; /* of the current unit, in `out` */
    bool has_measured;  /* for the current unit */
    bool is_part;       /* the current unit is `part` */
    struct all_keys_part part;
    bool is_watch_hit; /* by the guard that precedes a WATCH */
};

static void put_returned(struct buffer *out, enum result_kind kind, struct unit_return returned) {
    size_t mark = result_begin(out, kind);
    unit_return_put(&returned, out);
    result_end(out, mark);
}

static void take_guard(struct reading *reading, const struct command_record *guard) {
    struct request_args args;
    command_record_arguments(guard, request_args_init(&args, guard));
    if (guard_is_sound(args.at, guard->count))
        reading->is_watch_hit =
            guard_find_hit(reading->replica->storages, args.at, guard->count) != 0;
    else
        reading->reader.is_malformed = true;
    request_args_clear(&args);
}

static void put_watched(struct reading *reading, const struct request *watch) {
    const struct storages *storages = reading->replica->storages;
    struct buffer *out = reading->out;
    size_t mark = result_begin(out, RESULT_WATCHED);
    buffer_append_u64(out, storages_touches(storages)->count);
    wire_put_u8(out, reading->is_watch_hit);
    for (uint32_t i = 1; i < watch->count; i++) {
        struct watched_key watched = watched_begin(storages, watch->db, watch->args[i]);
        buffer_append_u32(out, (uint32_t)guard_key_size(&watched));
        guard_write_key(&watched, out);
    }
    result_end(out, mark);
}

/* Returns false if the read has to go through the log. Its reply does not count then. */
static bool run(struct reading *reading, const struct remote_unit *unit,
                const struct request *request, bool has_valid_slots, struct reply *reply) {
    struct replica *replica = reading->replica;
    struct run_caller caller = {.client = unit->first.client,
                                .user = reading->reader.user,
                                .slots = has_valid_slots ? SLOTS_CHECKED : SLOTS_ONE};
    struct command_call call;
    if (run_begin(replica, RUN_REMOTE_READ, caller, request, reply, &call) != RUN_ALLOWED)
        return true;
    call.is_of_gateway = true;
    /* PUBSUB counts the subscribers of the whole shard for a gateway. */
    if ((request->command->flags & COMMAND_PUBSUB) != 0) call.origin = ORIGIN_REMOTE;
    if (reading->is_part)
        all_keys_run(&call, &reading->part);
    else
        storages_run(&call);
    /* The cached result is optional. */
    if (run_needs_tick(replica, &call) ||
        (call.to_be_logged && replica_obstacle(replica) == OBSTACLE_NONE)) {
        outbox_take_back(storages_outbox(replica->storages), call.letters);
        return false;
    }
    if (call.letters > 0) replica_deliver(replica);
    return true;
}

static bool only_reads(const struct replica *replica, const struct request *request) {
    const struct command *command = request->command;
    return command_place_of(command, replica->storages, request->args, request->count) ==
               COMMAND_READ &&
           ((command->flags & COMMAND_BLOCKING) == 0 ||
            !command_may_block(command, request->args, request->count));
}

static size_t within_gateway(const struct reading *reading, uint64_t bytes) {
    uint64_t gateway = gateway_room_bytes(reading->reader.request->flags >> REQUEST_ROOM_SHIFT);
    if (bytes > REPLY_BYTES_MAX) bytes = REPLY_BYTES_MAX;
    return gateway < bytes ? gateway : bytes;
}

/* A message within this shard is copied once more, and the allocator rounds that copy up. */
static bool grow_reply(struct reply *reply, size_t more) {
    struct reading *reading = (struct reading *)reply->guard;
    if (!reply_is_within_limit(reply, more) && !reading->has_measured) {
        uint64_t room = large_entries_measure_room(reading->replica, reply->out->size + more);
        room = reading->reader.from->node == 0 ? room / 3 * 2 : room / 5 * 2;
        reply->limit_bytes = reading->reply_start + within_gateway(reading, room);
        reading->has_measured = true;
    }
    if (!reply_is_within_limit(reply, more)) return false;
    remote_reserve(reply->out, more);
    return true;
}

/* Whether replies that are on their way may hold the memory that this one lacks. */
static bool may_fit_soon(const struct replica *replica) {
    uint64_t sent_us = replica->remote->large_sent_us;
    return sent_us != 0 && !replica_has_waited(replica, sent_us, REMOTE_READING_US);
}

/* Writes nothing if the unit has to be returned. */
static enum return_reason answer(struct reading *reading, const struct remote_unit *unit,
                                 bool has_valid_slots) {
    struct replica *replica = reading->replica;
    const struct command *command = command_by_id(replica->config.registry, unit->first.id);
    if (command == NULL) return RETURN_NEEDS_LOG;
    struct request_args args;
    struct request request =
        request_of_record(command, &unit->first, request_args_init(&args, &unit->first));
    reading->is_part = all_keys_open(replica, &request, &reading->part);
    struct buffer *out = reading->out;
    size_t before = out->size;
    if (command->id == ID_WATCH) put_watched(reading, &request);
    size_t mark = result_begin(out, RESULT_REPLY);
    reading->reply_start = out->size;
    reading->has_measured = false;
    struct reply reply = {.out = out,
                          .protocol = request.protocol,
                          .limit_bytes = out->size + within_gateway(reading, UNMEASURED_BYTES),
                          .guard = &reading->guard};
    replica->usage_polls->runs_remote_read = true;
    bool is_answered =
        only_reads(replica, &request) && run(reading, unit, &request, has_valid_slots, &reply);
    replica->usage_polls->runs_remote_read = false;
    bool waits = script_asked_for_usage(replica) &&
                 usage_polls_review_script(replica, &reply, reading->reply_start, true);
    request_args_clear(&args);
    result_end(out, mark);
    if (waits || !is_answered || reply.overflowed) out->size = before;
    if (waits) return RETURN_PAUSED;
    if (!is_answered) return RETURN_NEEDS_LOG;
    if (LIKELY(!reply.overflowed)) return RETURN_NONE;
    buffer_trim(out);
    if (may_fit_soon(replica)) return RETURN_NO_ROOM;
    result_put(out, RESULT_REPLY, BYTES("-" REPLY_READ_TOO_LARGE "\r\n"));
    return RETURN_NONE;
}

static void take_unit(struct reading *reading, const struct remote_unit *unit) {
    bool has_valid_slots = false;
    struct unit_return returned =
        unit_reader_check(reading->replica, &reading->reader, unit, &has_valid_slots);
    if (returned.reason == RETURN_NONE &&
        !usage_polls_admit_remote(reading->replica, unit->records, reading->reader.rest, false))
        returned.reason = RETURN_PAUSED;
    if (returned.reason == RETURN_NONE)
        returned.reason = (uint8_t)answer(reading, unit, has_valid_slots);
    reading->is_watch_hit = false;
    if (returned.reason == RETURN_NONE) return;
    unit_reader_return(&reading->reader, unit);
    put_returned(reading->out, RESULT_RETURNED, returned);
}

static bool run_reads(struct replica *replica, const struct remote_peer *from,
                      const struct remote_request *request) {
    (void)remote_of(replica);
    struct remote_message message = remote_begin_message(replica, from);
    struct reading reading = {
        .guard = {grow_reply},
        .replica = replica,
        .reader = {.from = from, .request = request, .rest = request->records},
        .out = message.out,
    };
    wire_put_u8(message.out, REMOTE_READ_RESULTS);
    buffer_append_u64(message.out, request->nonce);
    buffer_append_u64(message.out, request->number);
    buffer_append_u64(message.out, replica->applied_index);
    struct remote_unit unit;
    size_t bytes_max = within_gateway(&reading, results_client_limit(replica)) / 2;
    if (bytes_max > RESULTS_BYTES) bytes_max = RESULTS_BYTES;
    while (message.out->size < bytes_max && unit_reader_next(replica, &reading.reader, &unit)) {
        if (unit.first.id == RECORD_GUARD)
            take_guard(&reading, &unit.first);
        else
            take_unit(&reading, &unit);
        /* The gateway sends the rest again. A guard belongs to the WATCH that follows it. */
        if (unit.first.id != RECORD_GUARD && replica_turn_is_long(replica, NULL)) break;
    }
    if (reading.reader.rest.size > 0)
        put_returned(message.out, RESULT_REST, (struct unit_return){.reason = RETURN_BEHIND});
    remote_end_message(replica, message);
    return !reading.reader.is_malformed;
}

bool remote_accept_reads(struct replica *replica, const struct remote_peer *from,
                         const struct remote_request *request) {
    if (replica_may_read_at_once(replica) ||
        INJECTED(replica->config.shards.planted_gateway, GATEWAY_PLANTED_STALE_READ))
        return run_reads(replica, from, request);
    struct waiting_request *waiting =
        waiting_add(replica, &remote_of(replica)->reads, from, request);
    if (waiting != NULL) waiting->barrier = replica_barrier_begin(replica);
    return true;
}

void remote_tend_reads(struct replica *replica) {
    for (struct waiting_request **at = &replica->remote->reads; *at != NULL;) {
        struct waiting_request *waiting = *at;
        bool is_given_up =
            !shards_are_led(replica) || replica_is_overdue(replica, waiting->since_us);
        bool is_ready = replica_barrier_is_passed(replica, waiting->barrier);
        if (is_ready && !is_given_up) (void)run_reads(replica, &waiting->from, &waiting->request);
        if (is_ready || is_given_up)
            waiting_remove(replica, at);
        else
            at = &waiting->next;
    }
}
