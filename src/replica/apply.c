/* apply.c: turns committed entries into state and, on the node that proposed them, into replies.
 *
 * Every node runs this path, and runs it again at start-up. From top to bottom: an entry, a batch,
 * a record of the batch, and the command in the record. The features on the way are in apply/. */
#include "src/replica/apply/apply_internal.h"
#include "src/replica/apply/lookahead.h"
#include "src/replica/cluster/usage_polls.h"
#include "src/replica/consensus/deferral.h"
#include "src/replica/consensus/smallest_member.h"
#include "src/replica/node_internal.h"
#include "src/replica/remote/all_keys.h"
#include "src/replica/remote/listening.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/memory_admission.h"
#include "src/replica/session/tracking.h"
#include "src/replica/shards/relay.h"
#include "src/replica/source/source_apply.h"
#include "src/replica/state/request_record.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/ledgers/ledgers.h"
#include "storages/core/units/whole_unit.h"
#include "storages/generic/intake.h"
#include "storages/snapshot/view.h"

/* Limits of the background work of one entry: keys expired, and elements freed. */
enum { EXPIRED_BY_TICK = 4096, FREED_BY_ENTRY = 4096 };

/* No freed element takes less memory. */
enum { ELEMENT_BYTES_MIN = 16 };

static void apply_entry(struct replica *replica, const char *image);
static void apply_batch(struct replica *replica, const struct entry_header *header,
                        struct bytes body);
static void apply_unit(struct apply *apply, const struct command_record *record);
static void apply_in_transaction(struct apply *apply, const struct command_record *record);
static bool run_command(struct apply *apply, const struct command_record *record,
                        const struct command *command, struct session *session, struct reply *reply,
                        bool in_transaction);

/* --- an entry --------------------------------------------------------------------------------- */

/* The marker tells the next process how far this one got (state/apply_marker.h). */
static void mark_completed(struct replica *replica, bool has_written) {
    struct apply_marker *marker = replica->halt.marker;
    if (replica->applied_index <= marker->completed_index) return;
    marker->completed_index = replica->applied_index;
    if (has_written) marker->written_index = replica->applied_index;
    if (replica->config.marker_completed != NULL)
        replica->config.marker_completed(replica->config.driver);
}

void replica_apply_entry(struct replica *replica, const char *image) {
    if (UNLIKELY(replica->config.is_witness)) {
        witness_scan_entry(replica, image);
        return;
    }
    view_finish_head(replica->storages);
    uint64_t changing_before = replica->statistics.commands_changing;
    uint64_t began_us = replica_work_clock_us(replica);
    loans_begin_entry(storages_loans(replica->storages), entry_index(image));
    apply_set_proposer(replica, PROPOSER_NONE);
    apply_entry(replica, image);
    if (UNLIKELY(loans_are_recalled(storages_loans(replica->storages))))
        storages_unit_end(replica->storages);
    uint64_t elapsed_us = replica_work_clock_us(replica) - began_us;

    mark_completed(replica, replica->statistics.commands_changing != changing_before);
    if (UNLIKELY(storages_outbox(replica->storages)->count > 0)) replica_deliver(replica);
    if (replica_pause_is_open(replica)) replica_tend_pause(replica);
    replica_snapshots_note_entry(replica, image, elapsed_us);
    if (replica->watches.count > 0) watches_catch_up(&replica->watches, replica->storages);
    if (compare_is_due(replica->applied_index)) replica_compare(replica);
}

/* Commands see the time that the leader wrote into the entry, never this node's clock. */
static void advance_log_time(struct replica *replica, uint64_t stamp_ms) {
    bool is_local = INJECTED(replica->config.planted, REPLICA_PLANTED_LOCAL_CLOCK);
    storages_set_now(replica->storages, (int64_t)(is_local ? replica->now.wall_ms : stamp_ms));
    if (replica->proposer.origin != 0) replica_follow_stamp(replica, stamp_ms, false);
}

static void apply_members(struct replica *replica, struct bytes body) {
    struct members members;
    enum error error = members_decode(body, &members);
    CHECK(error == ERROR_NONE); /* entry_validate() has decoded it before. */
    replica_apply_members(replica, &members);
    replica_announce_members(replica, &members);
}

static void apply_data(struct replica *replica, const struct entry_header *header,
                       const char *image) {
    if (header->semantics > 1) {
        replica_fail(replica,
                     "entry %llu needs a newer version of Hamok than this one: upgrade this node",
                     (unsigned long long)header->index);
        return;
    }
    struct bytes body = entry_body(image);
    int64_t growth_before = storages_meter(replica->storages)->growth;
    switch (header->flags & 0xff) {
    case REPLICA_ENTRY_BATCH:
        apply_batch(replica, header, body);
        break;
    case REPLICA_ENTRY_ORIGIN:
        apply_origin(replica, header, body);
        break;
    case REPLICA_ENTRY_TICK:
        (void)storages_expire(replica->storages, EXPIRED_BY_TICK);
        break;
    case REPLICA_ENTRY_VERIFY:
        replica_note_verify(replica);
        break;
    case REPLICA_ENTRY_LEVEL:
        replica_apply_level(replica, body);
        break;
    case REPLICA_ENTRY_CLOCK:
        replica_apply_clock(replica, body);
        break;
    case REPLICA_ENTRY_HEARD:
        replica_apply_heard(replica, body);
        break;
    case REPLICA_ENTRY_RELEASE:
        replica_apply_release(replica, body);
        break;
    case REPLICA_ENTRY_SOURCE:
        source_apply_entry(replica, header, body);
        break;
    case REPLICA_ENTRY_SHARD:
        backlog_apply_shard_entry(replica, header, body);
        break;
    case REPLICA_ENTRY_MEMORY:
        smallest_member_apply(replica, body);
        break;
    case REPLICA_ENTRY_REMOTE:
        remote_apply_entry(replica, header, body);
        break;
    case REPLICA_ENTRY_SCRIPT_USES:
        script_uses_apply(replica, body);
        break;
    case REPLICA_ENTRY_SKIP:
        replica_apply_decision(replica, image);
        break;
    default:
        replica_fail(replica, "entry %llu has a type that this version does not support",
                     (unsigned long long)header->index);
        return;
    }
    /* Under maxmemory a node that catches up frees deleted values as fast as it adds new ones. */
    int64_t growth = storages_meter(replica->storages)->growth - growth_before;
    (void)storages_free_some(replica->storages,
                             FREED_BY_ENTRY +
                                 (growth > 0 ? (uint64_t)growth / ELEMENT_BYTES_MIN : 0));
}

static void apply_entry(struct replica *replica, const char *image) {
    struct entry_header header;
    entry_header_read(image, &header);
    replica_advance_applied(replica, &header);
    replica->statistics.entries_applied++;
    advance_log_time(replica, header.stamp_ms);
    if (UNLIKELY(replica->taps.is_state_new)) listening_begin_state(replica);
    if (UNLIKELY(storages_ledgers(replica->storages)->count > 0)) apply_tend_ledgers(replica);

    if (header.type == ENTRY_DATA) {
        apply_data(replica, &header, image);
    } else if (header.type == ENTRY_CONFIG) {
        apply_members(replica, entry_body(image));
    } else if (header.type == ENTRY_NOOP) {
        replica_announce_leader(replica, &header);
        source_apply_new_term(replica);
    }
}

/* --- a batch: the commands that one node proposed together (state/batch.h) -------------------- */

/* Stops at a record that is deferred, with apply->rest beginning there. */
static void apply_records(struct apply *apply, struct ahead *ahead, struct bytes records) {
    struct replica *replica = apply->replica;
    for (apply->rest = records; apply->rest.size > 0 && replica->state != REPLICA_DAMAGED;
         apply->ordinal++) {
        apply->key_hash = ahead_step(replica, ahead, apply->ordinal);
        struct command_record record;
        if (command_record_read(apply->rest, &record) != ERROR_NONE) {
            apply_fail_malformed(apply);
            return;
        }
        if (UNLIKELY(!apply_validate(apply, &record))) return;

        if (apply->transaction.left > 0) {
            apply_in_transaction(apply, &record);
        } else if (UNLIKELY(record.id == RECORD_ALLOWANCE)) {
            deferral_begin(replica, &record);
            apply->has_allowance = true;
        } else {
            apply_unit(apply, &record);
        }

        if (UNLIKELY(apply->admission == ADMISSION_DEFER)) return;
        apply->rest = apply_records_after(apply, &record);
    }
}

static void apply_batch(struct replica *replica, const struct entry_header *header,
                        struct bytes body) {
    struct apply apply;
    uint32_t node;
    if (!apply_begin_batch(&apply, replica, header, &node)) return;
    struct ahead ahead;
    ahead_begin(&ahead, body, header->count);
    if (UNLIKELY(origin_is_remote(header->origin))) {
        apply.apply_records = apply_records;
        apply_remote_batch(&apply, &ahead, body);
    } else {
        apply_records(&apply, &ahead, body);
    }
    if (UNLIKELY(apply.admission == ADMISSION_DEFER))
        deferral_stop_batch(replica, node, apply.own, apply.ordinal, apply.rest.size);
    apply_end_batch(&apply, node);
}

/* --- a record: a command, or the EXEC that begins a transaction ------------------------------- */

/* `command` is NULL for a record that is no command. */
static bool needs_measuring(struct apply *apply, const struct command_record *record,
                            const struct command *command) {
    if (UNLIKELY(!apply->has_allowance)) return false;
    uint64_t charge = intake_charge_of(record->size, record->count);
    return command == NULL || !intake_admit_unmeasured(apply->meter, command, charge);
}

/* See consensus/deferral.h. Returns false if the batch stops before this record. */
static bool fits_allowance(struct apply *apply, const struct command_record *record,
                           struct batch_unit *unit) {
    *unit = (struct batch_unit){.first = record,
                                .behind = apply_records_after(apply, record),
                                .entry_seed = apply->header.seed,
                                .ordinal = apply->ordinal};
    apply->admission = deferral_admit(apply->replica, unit);
    return apply->admission != ADMISSION_DEFER;
}

static void apply_unit(struct apply *apply, const struct command_record *record) {
    struct replica *replica = apply->replica;
    if (UNLIKELY(apply->blocked_client != 0) && apply_skips_speculative(apply, record)) return;
    if (UNLIKELY(apply->is_cut)) {
        apply->admission = ADMISSION_DEFER;
        return;
    }
    struct batch_unit unit;
    const struct command *command = command_by_id(replica->config.registry, record->id);
    bool is_metered = needs_measuring(apply, record, command);
    if (is_metered && !fits_allowance(apply, record, &unit)) return;

    struct reply reply;
    struct session *session = apply_begin_reply(apply, record, &reply);
    bool is_skipped = (UNLIKELY(record->position.round != 0) &&
                       !apply_begin_position(apply, record, session, &reply)) ||
                      (UNLIKELY(apply->has_skips) && apply_skips_crashing(apply, session, &reply));
    if (record->id == RECORD_EXEC) {
        /* Marked before the memory forecast below, which runs commands too. */
        apply->marker->command = ID_EXEC;
        replica_mark_running(replica, apply->ordinal + 1);
        is_skipped = is_skipped || transaction_refuses_slots(apply, record, session, &reply);
    }
    if (is_metered && !is_skipped)
        is_skipped = !deferral_confirm(replica, &unit, apply->admission, session, &reply);
    if (!is_skipped &&
        (command == NULL ? record->id == RECORD_EXEC : (command->flags & COMMAND_SCRIPTED) != 0))
        is_skipped = !apply_begin_whole_unit(apply, record, session, &reply);

    if (record->flags & RECORD_GROUP) {
        if (!is_metered) unit = (struct batch_unit){.first = record};
        if (record->id != RECORD_CANCELLED)
            transaction_begin(apply, &unit, session, &reply, is_skipped);
        return;
    }
    if (LIKELY(command != NULL && !is_skipped)) {
        replica_mark_running(replica, apply->ordinal + 1);
        bool has_replied = run_command(apply, record, command, session, &reply, false);
        replica_mark_running(replica, 0);
        if (UNLIKELY(!has_replied)) session_park(replica, session, record->flags & RECORD_SILENT);
    } else if (record->id == RECORD_CLIENT_GONE) {
        apply_client_gone(apply, record);
    } else if (command_record_ends_loan(record)) {
        apply_end_loan(apply, record, &reply);
    } else if (command_record_is_of_ledger(record)) {
        apply_ledger_record(apply, record, session);
    }
    if (UNLIKELY(apply->ledger != NULL)) apply_end_position(apply);
    if (session != NULL) apply_end_reply(apply, session, &reply);
}

static void apply_in_transaction(struct apply *apply, const struct command_record *record) {
    struct replica *replica = apply->replica;
    if (apply->transaction.waits_for_guard && record->id != RECORD_GUARD) {
        apply_fail_malformed(apply);
        return;
    }
    const struct command *command = transaction_take(apply, record);
    if (command != NULL) {
        intake_prepare(apply->meter, command);
        struct transaction_reply part;
        transaction_begin_reply(apply, record, command, &part);
        (void)run_command(apply, record, command, apply->transaction.session, part.reply, true);
        transaction_end_reply(apply, &part);
        if (INJECTED(replica->config.planted, REPLICA_PLANTED_SERVE_IN_UNIT))
            storages_unit_end(replica->storages);
    }
    if (apply->transaction.left == 0) transaction_end(apply);
}

/* --- a command -------------------------------------------------------------------------------- */

static struct request request_of(struct apply *apply, const struct command_record *record,
                                 const struct command *command, bool in_transaction) {
    struct request request =
        request_of_record(command, record, replica_args(apply->replica, record->count));
    request.name_case = UNLIKELY(in_transaction) ? transaction_name_case(apply) : apply->name_case;
    request.in_group = in_transaction;
    return request;
}

static struct run_caller caller_of(const struct apply *apply, const struct command_record *record,
                                   const struct command *command, struct session *session) {
    /* An element that is given back would be lost if its database were refused. */
    enum run_slots slots = apply->has_valid_slots                   ? SLOTS_CHECKED
                           : (record->flags & RECORD_OWED) != 0     ? SLOTS_OWED
                           : record_may_span_slots(record, command) ? SLOTS_SPANNING
                                                                    : SLOTS_ONE;
    return (struct run_caller){
        .client = record->client, .user = record->user, .slots = slots, .session = session};
}

/* Everything that the command may depend on comes from the log. */
static void complete_call(struct apply *apply, const struct command_record *record,
                          struct command_call *call) {
    call->key_hash = apply->key_hash;
    call->seed = apply_seed(apply);
    call->origin = apply->header.origin;
    call->is_of_gateway = apply->remote != NULL;
    call->restrictions = record->restrictions;
    if (UNLIKELY(record->restrictions == RESTRICT_PROMOTED_IN_RECORD) &&
        storages_level(apply->replica->storages) >= LEVEL_OF_FENCES)
        call->restrictions = RESTRICT_PROMOTED | RESTRICT_FLUSHES;
    /* The exception: without a log, no other node and no later start applies the record. */
    if (UNLIKELY(apply->replica->restrictions != 0))
        call->restrictions |= replica_restrictions(apply->replica) & RESTRICT_UNSAVED;
    call->is_out_of_memory = record_is_out_of_memory(record, call->command) ||
                             apply->admission == ADMISSION_RUN_OUT_OF_MEMORY;
}

/* For client-side caching. Under a guard, a CLIENT CACHING takes effect only when it runs. */
static void run_tracked(struct apply *apply, struct session *session, struct command_call *call) {
    call->notes_reads = apply->is_tracked ||
                        (call->in_group && apply->transaction.has_own && session_tracks(session));
    storages_run(call);
    if (call->notes_reads) storages_note_reads(call, call->command);
}

static void count_command(struct replica *replica, const struct command *command,
                          const struct command_call *call, uint64_t digest_before) {
    replica->statistics.commands_applied++;
    replica->statistics.commands_changing +=
        (command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) != 0 && !call->only_ran &&
        storages_rolling_digest(replica->storages) != digest_before;
}

/* Returns false if the client is blocked and gets its reply later. */
static bool run_command(struct apply *apply, const struct command_record *record,
                        const struct command *command, struct session *session, struct reply *reply,
                        bool in_transaction) {
    struct replica *replica = apply->replica;
    apply->marker->command = record->id;
    struct request request = request_of(apply, record, command, in_transaction);
    struct all_keys_part part;
    bool is_part = UNLIKELY(apply->remote != NULL) && all_keys_open(replica, &request, &part);

    /* Check it, and prepare the call. */
    struct command_call call;
    enum run_check refusal = run_begin(
        replica, RUN_APPLY, caller_of(apply, record, command, session), &request, reply, &call);
    if (UNLIKELY(refusal != RUN_ALLOWED)) {
        if (apply->unit.is_open && !in_transaction) apply_end_whole_unit(apply, session, reply);
        apply_note_refusal(apply, refusal, record, &request, session);
        return true;
    }
    complete_call(apply, record, &call);
    call.is_for_client_only = in_transaction && command->place == COMMAND_READ &&
                              apply->remote == NULL && !apply->transaction.has_measured;
    struct buffer undo = {0};
    bool is_guarded = UNLIKELY(apply_guards_pop(apply, command));
    if (is_guarded && !apply_prepare_blocking(apply, record, session, &call, &undo)) return true;
    if (session != NULL && apply->began_ns == 0) apply->began_ns = observe_begin(replica);
    struct script_observer observer;
    if (UNLIKELY((command->flags & COMMAND_SCRIPTED) != 0)) {
        replica_observe_script(replica, session, &call, request.name_case, apply->began_ns,
                               &observer);
        call.own_session = session;
        call.owes_reply = in_transaction && transaction_owes_reply(&apply->transaction);
        reply->is_read = true; /* The reply of one that writes is a delivery. */
    }

    /* Run it. */
    struct reply_extent before = reply_extent(reply);
    uint64_t digest_before = storages_rolling_digest(replica->storages);
    reply->lacked_memory = reply->lacked_budget = false;
    if (UNLIKELY(command->changes_catalog != NULL)) {
        request.silent = (record->flags & RECORD_SILENT) != 0;
        if (!catalog_run_command(replica, session, &request, &call)) session = NULL; /* It waits. */
    } else if (UNLIKELY(is_part)) {
        all_keys_run(&call, &part);
    } else if (UNLIKELY(session != NULL && session->tracking != 0)) {
        run_tracked(apply, session, &call);
    } else {
        storages_run(&call);
    }
    if (script_asked_for_usage(replica))
        apply_review_script(apply, session, &request, reply, before.bytes);
    if (apply->unit.is_open && in_transaction)
        whole_unit_note_command(&call, digest_before);
    else if (apply->unit.is_open)
        apply_end_whole_unit(apply, session, reply);
    if (UNLIKELY(call.unblocks != UNBLOCK_NOT))
        reply_integer(reply, apply->remote == NULL &&
                                 replica_unblock(replica, call.unblocked_client, call.unblocks));
    if (UNLIKELY(reply->overflowed) && session != NULL)
        client_memory_refuse_read(session, reply, before.bytes);
    if (UNLIKELY(apply->remote != NULL) && !in_transaction &&
        (command->place == COMMAND_READ || (reply->is_read && reply->owed_size == 0)))
        apply_remote_end_read(apply, reply, before.bytes);
    struct reply_extent added = reply_since(reply, before); /* before deliveries add to it */

    /* Report its results. */
    count_command(replica, command, &call, digest_before);
    if (session != NULL) replica->statistics.error_replies += call.caught;
    if (UNLIKELY(command->id == ID_PUBLISH) && session != NULL && session->is_standalone &&
        reply->out == &session->output)
        relay_await_count(replica, session, before.bytes);
    if (!in_transaction) apply_deliver(apply);
    if (is_guarded) apply_finish_blocking(apply, &call, record, session, &undo);
    if (session == NULL) {
        apply->began_ns = 0;
        return true;
    }
    replica_observe_request(replica, session, &request, added, &apply->began_ns);
    return !call.is_parked;
}
