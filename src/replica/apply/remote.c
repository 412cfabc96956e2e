/* remote.c: applies the batch of a remote origin. Its clients are on a node that does not see this
 * log, so every node builds their replies, and keeps them as results (remote/results.c).
 *
 * A unit that cannot run now is returned, and so are the later units of its client. That depends
 * only on the replicated state. */
#include "src/replica/apply/apply_internal.h"
#include "src/replica/apply/lookahead.h"
#include "src/replica/remote/listening.h"
#include "src/replica/session/client_memory.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/units/whole_unit.h"

struct apply_remote {
    struct reply_guard guard; /* first: the guard is cast to this struct */
    struct replica *replica;
    struct remote_origin *origin;
    /* Of the client whose units are being applied. A reply beyond the limit ends its connection, so
     * its later replies are discarded too. */
    uint64_t client;
    size_t reply_bytes_left;
    bool is_too_large;
    bool was_too_large; /* when the current unit began */
    /* When the current unit began: its delivery_room() or 0, and the gate's gateway_bytes. */
    uint64_t room, charged_bytes;
    bool has_returned;
    uint64_t returned_client;
    struct bytes later; /* the records after the current unit */
    bool repeats_unit;  /* it had no effect, and only this node returns it */
};

/* --- for the features of the apply ------------------------------------------------------------ */

enum { KEPT_BYTES = 64 << 10 }; /* of the reply buffer */

static bool exceeds_limits(const struct apply_remote *remote, size_t size) {
    const struct memory_gate *gate = &storages_meter(remote->replica->storages)->gate.logged;
    return size > remote->reply_bytes_left ||
           (size > KEPT_BYTES && size > gateway_room_bytes(gate->sender_class) / 4 * 5);
}

static bool is_charged(const struct apply_remote *remote) {
    return storages_meter(remote->replica->storages)->gate.gateway_bytes > remote->charged_bytes;
}

/* The gate has admitted a delivery with all its copies, so this node's memory does not limit it. A
 * script is charged only at its end, and the small reads of a transaction not at all. */
static bool grow_reply(struct reply *reply, size_t more) {
    struct apply_remote *remote = (struct apply_remote *)reply->guard;
    size_t size = reply->out->size + more;
    if (reply->owed_size > 0 && size <= reply->owed_size + ALLOWANCE_MINIMUM_BYTES) {
        size_t limit = results_delivery_limit(remote->replica);
        bool is_admitted = is_charged(remote) || size > remote->room / 16;
        if (is_admitted && limit < remote->room + KEPT_BYTES) limit = remote->room + KEPT_BYTES;
        if (limit > remote->reply_bytes_left) remote->reply_bytes_left = limit;
    }
    remote->is_too_large |= exceeds_limits(remote, size);
    if (!remote->is_too_large)
        growth_watch_reserve(&storages_meter(remote->replica->storages)->watch, reply->out, more);
    return !remote->is_too_large;
}

struct reply apply_remote_reply(const struct apply *apply, uint8_t protocol) {
    return (struct reply){.out =
                              apply->remote->is_too_large ? NULL : &apply->replica->remote->reply,
                          .protocol = protocol,
                          .guard = &apply->remote->guard};
}

/* The final size decides, because the buffer's capacity may differ between the nodes. */
void apply_remote_end_read(struct apply *apply, struct reply *reply, size_t mark) {
    struct buffer *out = &apply->replica->remote->reply;
    if (!meter_limits_deliveries(apply->meter) ||
        (!reply->overflowed && !exceeds_limits(apply->remote, out->size)))
        return;
    out->size = mark;
    reply->out = out;
    reply->overflowed = apply->remote->is_too_large = false;
    reply_error(reply, REPLY_READ_TOO_LARGE);
}

static void add(const struct apply *apply, enum result_kind kind, struct bytes body) {
    growth_watch_expect(&apply->meter->watch, body.size);
    results_add(apply->replica, apply->remote->origin, kind, body, is_charged(apply->remote));
}

static void add_reply(const struct apply *apply, enum result_kind kind) {
    struct apply_remote *remote = apply->remote;
    struct buffer *reply = &apply->replica->remote->reply;
    remote->is_too_large |= exceeds_limits(remote, reply->size);
    if (remote->is_too_large || kind == RESULT_BLOCKED) reply->size = 0;
    remote->reply_bytes_left -= reply->size;
    add(apply, kind == RESULT_REPLY && remote->is_too_large ? RESULT_TOO_LARGE : kind,
        buffer_bytes(reply));
    reply->size = 0;
    if (reply->capacity > KEPT_BYTES) buffer_clear(reply);
}

bool apply_remote_may_repeat(const struct apply *apply) {
    if (apply->remote == NULL || !apply->replica->leading) return false;
    struct bytes rest = apply->remote->later;
    for (struct command_record record; command_record_take(&rest, &record);)
        if (record.client == apply->remote->client) return false;
    return true;
}

void apply_remote_repeat_unit(struct apply *apply) {
    apply->remote->repeats_unit = true;
}

void apply_remote_cut_reply(struct apply *apply) {
    add_reply(apply, RESULT_PART);
    storages_unit(apply->replica->storages)->has_messages = true;
}

void apply_remote_rewind_reply(struct apply *apply, struct reply *reply) {
    apply->remote->is_too_large = apply->remote->was_too_large;
    reply->out = apply_remote_reply(apply, reply->protocol).out;
    reply->overflowed = false;
}

void apply_remote_keep_undo(struct apply *apply, uint8_t db, struct buffer *undo) {
    buffer_append_byte(undo, 0);
    memmove(undo->data + 1, undo->data, undo->size - 1);
    undo->data[0] = (char)db;
    add(apply, RESULT_UNDO, buffer_bytes(undo));
}

void apply_remote_keep_loan(struct apply *apply, struct bytes note) {
    add(apply, RESULT_LOAN, note);
}

bool apply_remote_accepts(const struct apply *apply, const struct command_record *record) {
    return apply->remote != NULL && apply->transaction.left == 0 &&
           unit_record_is_remote(apply->replica->config.registry, record);
}

/* --- a unit ----------------------------------------------------------------------------------- */

static void add_returned(const struct apply *apply, enum result_kind kind,
                         struct unit_return returned) {
    struct buffer body = {0};
    unit_return_put(&returned, &body);
    add(apply, kind, buffer_bytes(&body));
    buffer_clear(&body);
}

static struct unit_return check_unit(struct apply *apply, const struct remote_unit *unit) {
    const struct apply_remote *remote = apply->remote;
    const struct replica *replica = apply->replica;
    struct unit_return returned = {.reason = RETURN_UNSUPPORTED};
    if (UNLIKELY(apply->is_cut)) return (struct unit_return){.reason = RETURN_BEHIND};
    if (remote->has_returned && remote->returned_client == unit->first.client &&
        !INJECTED(replica->config.shards.planted_gateway, GATEWAY_PLANTED_RUN_BEHIND_RETURNED))
        return (struct unit_return){.reason = RETURN_BEHIND};
    if (unit->first.id == RECORD_RETURNED) { /* by the leader */
        bool is_readable =
            unit_record_is_remote(replica->config.registry, &unit->first) &&
            unit_return_read(bytes_of(unit->first.bytes, load_u32(unit->first.sizes)), &returned);
        return is_readable ? returned : (struct unit_return){.reason = RETURN_UNSUPPORTED};
    }
    /* A client has only one command that blocks. */
    bool is_blocked = unit->first.id != RECORD_CLIENT_GONE &&
                      waiters_memory_of(storages_waiters(replica->storages), apply->header.origin,
                                        unit->first.client) != 0;
    if (is_blocked || unit_validate(replica, unit) != ERROR_NONE) return returned;
    return unit_check(replica, unit, true, &apply->has_valid_slots);
}

/* A refusal waits for reports that include this entry. Retries that come earlier are deferred
 * again, and must not keep raising the index that they wait for. */
static void note_deferral(struct replica *replica, uint64_t index) {
    if (replica_fullest_is_confirmed(replica, replica->deferral.remote_index))
        replica->deferral.remote_index = index;
}

/* Whether the unit has only commands whose effects show in the digest or in `has_published`, and no
 * part of its reply has been cut off. */
static bool has_only_keyed_commands(const struct replica *replica, const struct remote_unit *unit) {
    struct bytes rest = unit->records;
    for (struct command_record record; command_record_take(&rest, &record);) {
        const struct command *command = command_by_id(replica->config.registry, record.id);
        if (command == NULL ? record.id == RECORD_OWN : command->key_flags == NULL) return false;
    }
    return true;
}

/* Other replies may hold the memory that a delivery lacks, so a unit that was refused before it had
 * any effect is returned. */
static enum return_reason run_unit(struct apply *apply, struct ahead *ahead,
                                   const struct remote_unit *unit) {
    struct replica *replica = apply->replica;
    struct gate_progress *gate = &apply->meter->gate;
    uint64_t changes = replica->statistics.commands_changing;
    if (gate->logged.has_new_gateways) gate->has_withheld = gate->has_published = false;
    apply->apply_records(apply, ahead, unit->records);
    bool is_deferred = apply->admission == ADMISSION_DEFER;
    apply->admission = ADMISSION_RUN;
    if (is_deferred) {
        note_deferral(replica, apply->header.index);
        return RETURN_NO_MEMORY;
    }
    if (LIKELY(!gate->has_withheld) || !gate->logged.has_new_gateways || gate->has_published ||
        apply->is_cut || replica->statistics.commands_changing != changes ||
        !has_only_keyed_commands(replica, unit))
        return RETURN_NONE;
    buffer_clear(&replica->remote->reply);
    return RETURN_NO_ROOM;
}

static void apply_unit_of(struct apply *apply, struct ahead *ahead, const struct remote_unit *unit,
                          struct bytes later) {
    struct apply_remote *remote = apply->remote;
    remote->later = later;
    remote->repeats_unit = false;
    uint32_t end = apply->ordinal + unit->count;
    struct unit_return returned = check_unit(apply, unit);
    if (unit->first.client != remote->client || remote->client == 0) {
        remote->client = unit->first.client;
        remote->reply_bytes_left = results_client_limit(apply->replica);
        remote->is_too_large = false;
    }
    remote->was_too_large = remote->is_too_large;
    remote->charged_bytes = apply->meter->gate.gateway_bytes;
    if (meter_limits_deliveries(apply->meter))
        remote->room = delivery_room(apply->meter, apply->header.origin);
    if (returned.reason == RETURN_NONE && unit->first.id == RECORD_LISTEN) {
        listening_apply(apply->replica, remote->origin,
                        bytes_of(unit->first.bytes, load_u32(unit->first.sizes)));
    } else if (returned.reason == RETURN_NONE) {
        returned.reason = (uint8_t)run_unit(apply, ahead, unit);
    }
    for (; apply->ordinal < end; apply->ordinal++)
        (void)ahead_step(apply->replica, ahead, apply->ordinal);

    if (returned.reason != RETURN_NONE) {
        remote->has_returned = true;
        remote->returned_client = unit->first.client;
        storages_mix_digest(apply->replica->storages, apply->ordinal);
        add_returned(apply, RESULT_RETURNED, returned);
    } else if (UNLIKELY(remote->repeats_unit)) {
        buffer_clear(&apply->replica->remote->reply);
        add_returned(apply, RESULT_RETURNED, (struct unit_return){.reason = RETURN_PAUSED});
    } else if (apply->blocked_client != 0) {
        apply->blocked_client = 0;
        add_reply(apply, RESULT_BLOCKED);
    } else {
        add_reply(apply, RESULT_REPLY);
    }
}

/* --- the batch -------------------------------------------------------------------------------- */

void apply_remote_batch(struct apply *apply, struct ahead *ahead, struct bytes body) {
    struct replica *replica = apply->replica;
    const struct origin *open = origins_find(&replica->origins, apply->header.origin);
    struct apply_remote remote = {
        .guard = {grow_reply}, .replica = replica, .origin = results_origin(replica, open)};
    apply->remote = &remote;
    add(apply, RESULT_BATCH, bytes_of(&apply->header.number, sizeof(apply->header.number)));
    if (body.size == 0)
        add_returned(apply, RESULT_REST, (struct unit_return){.reason = RETURN_NO_DISK});
    while (body.size > 0 && replica->state != REPLICA_DAMAGED) {
        struct remote_unit unit;
        if (!unit_take(&body, &unit))
            apply_fail_malformed(apply);
        else if (unit.first.id == RECORD_ALLOWANCE || unit.first.id == RECORD_CANCELLED)
            apply->apply_records(apply, ahead, unit.records);
        else
            apply_unit_of(apply, ahead, &unit, body);
    }
    apply->remote = NULL;
}
