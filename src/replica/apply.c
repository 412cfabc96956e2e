/* apply.c: committed entries become state, and on the node they came from, replies.
 *
 * One path on every node: a command that nobody waits for writes its reply to nowhere. */
#include "base/hash.h"
#include "base/memory.h"
#include "src/replica/consensus/deferral.h"
#include "src/replica/consensus/smallest_member.h"
#include "src/replica/node_internal.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/exec_conditions.h"
#include "src/replica/session/memory_admission.h"
#include "src/replica/session/output.h"
#include "src/replica/session/rights.h"
#include "src/replica/session/slot_checks.h"
#include "src/replica/session/tracking.h"
#include "src/replica/source/source_apply.h"
#include "storages/keyspace/waiters.h"

/* Keys that one entry may expire: the rest waits for the next entry. */
enum { EXPIRED_BY_BATCH = 64, EXPIRED_BY_TICK = 4096, FREED_BY_ENTRY = 4096 };

/* No freed element takes less memory. */
enum { ELEMENT_BYTES_MIN = 32 };

/* The keys of the records ahead: while some commands run, the memory that the next ones will touch
 * is on its way, in stages: three for the key and, if the command names an element of its value,
 * three more for that. A prefetch holds the processor up until its page is found, which takes as
 * long as a cache miss. So a stage is done for a group of records in a row: these waits overlap. */
enum { AHEAD_GROUP = 16, AHEAD_STAGES = 6, AHEAD_SIZE = 128 };

_Static_assert(AHEAD_SIZE >= AHEAD_GROUP * AHEAD_STAGES, "the ring holds all stages");

struct ahead_key {
    uint64_t hash, element_hash;
    uint8_t db;
    bool present, has_element;
};

struct ahead {
    struct ahead_key keys[AHEAD_SIZE]; /* of record n at n % AHEAD_SIZE */
    struct bytes rest;                 /* records not yet looked at */
    uint32_t next;                     /* the number of the first of them */
    uint32_t group;                    /* AHEAD_GROUP, or all records of a smaller batch */
    unsigned first_stage; /* 3 until a record names an element: the others begin there */
};

/* What one batch's apply carries from command to command. */
struct apply {
    struct replica *replica;
    const struct outbox *outbox; /* what clients are told when the unit has ended */
    struct apply_marker *marker;
    const struct meter *meter;
    struct bytes rest;             /* of the body, from the present record on */
    enum unit_admission admission; /* of the present command or transaction */
    struct entry_header header;
    struct batch *own;  /* the window's first, when it is this one; else NULL */
    uint32_t ordinal;   /* of the record */
    uint64_t key_hash;  /* of its first argument; 0: unknown */
    uint64_t began_ns;  /* the observer's clock, if nothing was done since the last command */
    uint64_t name_case; /* of the session's record, or of its group's EXEC */
    /* Inside a group: */
    uint32_t group_left;
    struct session *group_session;
    struct reply group_reply;
    uint64_t group_began_ns;
    struct command_record group_guard; /* count is 0 until it has been applied */
    bool group_waits_for_guard, group_is_guarded, group_is_skipped;
    /* It is guarded, and has node-local commands that may change the session. Otherwise
     * session->own may belong to a later group of the pipeline. */
    bool group_has_own;
    bool has_skips;  /* the log has decided something about this entry */
    bool is_tracked; /* what the session's record, or its group, reads is noted */
};

/* --- one command -------------------------------------------------------------------------------
 */

/* The same on every node. */
static uint64_t seed_of(struct apply *apply) {
    struct replica *replica = apply->replica;
    if (UNLIKELY(replica->config.planted & REPLICA_PLANTED_LOCAL_SEED))
        return random_next(&replica->random);
    return hash_chain(apply->header.seed, apply->ordinal);
}

/* CLIENT CACHING in a guarded group is done in its turn. */
static void run_tracked(struct apply *apply, struct session *session, struct command_call *call) {
    call->notes_reads =
        apply->is_tracked || (call->in_group && apply->group_has_own && session_tracks(session));
    storages_run(call);
    if (call->notes_reads) storages_note_reads(call, call->command);
}

/* Its user may no more do what was allowed when the command was parsed. Every node comes to that,
 * but for reads of a group, which only their client's node runs. */
static bool note_refusal(struct apply *apply, const struct command *command,
                         struct session *session) {
    struct replica *replica = apply->replica;
    if (command->place == COMMAND_LOG) storages_mix_digest(replica->storages, seed_of(apply));
    if (session != NULL && (command->flags & COMMAND_SUBSCRIBES) != 0)
        session_end_subscriber(replica, session);
    apply->began_ns = 0;
    return true;
}

static uint64_t name_case_of_record(const struct apply *apply, const struct session *session,
                                    bool in_group) {
    if (LIKELY(!in_group) || session == NULL) return apply->name_case;
    struct bytes cases = buffer_bytes(&session->group_cases);
    size_t from_end = (apply->group_left + (size_t)1) * sizeof(uint64_t);
    return from_end > cases.size ? 0 : load_u64(cases.data + cases.size - from_end);
}

/* `session`: of the client that waits for the reply, or NULL. False: there is no reply yet. */
static bool run_record(struct apply *apply, const struct command_record *record,
                       const struct command *command, struct session *session, struct reply *reply,
                       bool in_group) {
    struct replica *replica = apply->replica;
    struct bytes *args = replica_args(replica, record->count);
    apply->marker->command = record->id;
    args[0] = bytes_of_text(command->name);
    command_record_arguments(record, args + 1);
    struct request request = {.command = command,
                              .args = args,
                              .name_case = name_case_of_record(apply, session, in_group),
                              .count = record->count + 1,
                              .db = record->db,
                              .in_group = in_group,
                              .no_touch = (record->flags & RECORD_NO_TOUCH) != 0};
    bool is_free = (replica->config.planted & REPLICA_PLANTED_JUDGE_ONCE) != 0;
    if (UNLIKELY(!is_free && !replica_allows(replica, record->user, session, &request, reply)))
        return note_refusal(apply, command, session);
    /* An element that is given back would be lost if its database were refused. */
    if (replica_is_in_cluster_mode(replica) &&
        ((record->flags & RECORD_OWED) != 0
             ? replica_slots_drop_owed(replica, &request)
             : replica_slots_refuse(replica, session, &request, reply))) {
        /* A silent SSUBSCRIBE was confirmed while the log was read. */
        bool goes_on = session != NULL && (record->flags & RECORD_SILENT) == 0 &&
                       session_unplan_refused(replica, session, &request);
        return note_refusal(apply, command, goes_on ? NULL : session);
    }
    struct command_call call = replica_call(replica, record->client, &request, reply);
    call.key_hash = apply->key_hash;
    call.user = record->user;
    call.seed = seed_of(apply);
    call.origin = apply->header.origin;
    call.in_group = in_group;
    call.is_out_of_memory = (record->flags & RECORD_OUT_OF_MEMORY) != 0 ||
                            apply->admission == ADMISSION_RUN_OUT_OF_MEMORY;
    struct buffer undo = {0};
    if (UNLIKELY(command->blocks_on != 0)) {
        bool is_gone = session == NULL || session->ending == SESSION_ENDS_NOW;
        call.is_deaf = is_gone && apply->own != NULL && !in_group;
        bool pops = !is_gone && !in_group && waiters_command_pops(command);
        if (call.is_deaf || (pops && client_memory_expect_pop(session, reply))) call.undo = &undo;
        if (call.is_deaf && (replica->config.planted & REPLICA_PLANTED_SKIP_GONE) &&
            (command->flags & COMMAND_NEEDS_KEY) != 0)
            return true;
        if (replica->config.planted & REPLICA_PLANTED_WAIT_FREELY) call.user = USER_DEFAULT;
        if (replica->config.planted & REPLICA_PLANTED_OWN_TIME_OUT)
            call.now_ms = (int64_t)replica->now.wall_ms;
    }
    if (session != NULL && apply->began_ns == 0) apply->began_ns = observe_begin(replica);
    struct replica_witness witness;
    if (UNLIKELY((command->flags & COMMAND_SCRIPTED) != 0))
        replica_lend_witness(replica, session, &call, request.name_case, apply->began_ns, &witness);
    struct reply_extent before = reply_extent(reply);
    uint64_t digest_before = storages_rolling_digest(replica->storages);
    if (UNLIKELY(session != NULL && session->tracking != 0))
        run_tracked(apply, session, &call);
    else
        storages_run(&call);
    if (UNLIKELY(call.unblocks != UNBLOCK_NOT))
        reply_integer(reply, replica_unblock(replica, call.unblocked_client, call.unblocks));
    struct reply_extent added = reply_since(reply, before); /* deliveries share the output */
    replica->statistics.commands_applied++;
    replica->statistics.commands_changing +=
        (command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) != 0 && !call.only_ran &&
        storages_rolling_digest(replica->storages) != digest_before;
    if (session != NULL) replica->statistics.error_replies += call.caught;
    if (UNLIKELY(apply->outbox->count > 0) && !in_group) replica_deliver(replica);
    if (UNLIKELY(undo.size > 0)) {
        if (call.is_deaf || reply->overflowed)
            replica_give_back(replica, record->db, buffer_bytes(&undo));
        buffer_clear(&undo);
    }
    if (session == NULL) {
        apply->began_ns = 0;
        return true;
    }
    replica_observe_request(replica, session, &request, added, &apply->began_ns);
    return !call.is_parked;
}

/* EXEC has done all of its commands. */
static void observe_exec(struct apply *apply) {
    struct replica *replica = apply->replica;
    const struct session *session = apply->group_session;
    const struct bytes args[] = {BYTES("exec")};
    struct request request = {.command = command_find(replica->config.registry, args[0]),
                              .args = args,
                              .name_case = apply->name_case,
                              .count = COUNT_OF(args),
                              .db = apply->group_has_own ? session->db : session->group_db};
    if (apply->group_guard.count > 0) {
        struct request with_conditions = exec_of_guard(replica, &apply->group_guard);
        request.args = with_conditions.args;
        request.count = with_conditions.count;
    }
    replica_observe_request(replica, apply->group_session, &request, (struct reply_extent){0},
                            &apply->group_began_ns);
    apply->began_ns = 0;
}

/* A HELLO of the group changes it: when it was queued, or only now. Without such a command in the
 * group, the session may already have the protocol of a HELLO later in the pipeline. */
static uint8_t protocol_in_group(const struct apply *apply, const struct command_record *record) {
    bool changes_now = apply->group_has_own && apply->group_session != NULL;
    return changes_now ? apply->group_session->protocol : record->flags & RECORD_PROTOCOL;
}

/* What a guarded group subscribes to is planned when it is certain. */
static void plan_in_group(struct apply *apply, const struct command *command,
                          const struct command_record *record) {
    struct bytes *args = replica_args(apply->replica, record->count);
    command_record_arguments(record, args + 1);
    struct request request = {
        .command = command, .args = args, .count = record->count + 1, .in_group = true};
    session_plan(apply->replica, apply->group_session, &request);
}

/* The same on every node: the group is done, or nothing of it. */
static void apply_guard(struct apply *apply, const struct command_record *record,
                        struct reply *reply) {
    struct replica *replica = apply->replica;
    struct bytes *args = replica_args(replica, record->count);
    command_record_arguments(record, args);
    apply->group_waits_for_guard = false;
    apply->group_guard = *record;
    apply->group_is_skipped = true;
    if (!guard_holds(replica->storages, args, record->count)) {
        reply_null_array(reply);
    } else if (exec_conditions_hold(replica, record, apply->group_session, reply)) {
        apply->group_is_skipped = false;
        reply_array(reply, apply->group_left);
    }
}

/* A change of subscriptions is confirmed even if EXEC has no reply. An error is not sent. */
static void run_confirmed(struct apply *apply, const struct command_record *record,
                          const struct command *command) {
    struct session *session = apply->group_session;
    size_t before = session->output.size;
    struct reply reply =
        session_begin_reply(apply->replica, session, apply->group_reply.protocol, false);
    (void)run_record(apply, record, command, session, &reply, true);
    if (reply.errors > 0) session_rewind_output(session, before);
    apply->group_reply.errors += reply.errors;
    session_end_reply(apply->replica, session, &reply);
}

static void apply_in_group(struct apply *apply, const struct command_record *record) {
    struct replica *replica = apply->replica;
    apply->group_left--;
    apply->group_has_own |= record->id == RECORD_OWN && apply->group_is_guarded;
    struct reply *reply = &apply->group_reply;
    if (record->id == RECORD_CANCELLED) {
        /* The whole group is: its client is gone. */
    } else if (apply->group_is_skipped) {
        /* As if it had not been sent. */
    } else if (record->id == RECORD_GUARD) {
        apply_guard(apply, record, reply);
    } else if (record->id == RECORD_OWN) {
        if (apply->group_session != NULL) session_run_own(replica, apply->group_session, reply);
    } else if (record->id == RECORD_LITERAL) {
        if (reply->out != NULL) {
            struct bytes literal;
            command_record_arguments(record, &literal);
            reply_raw(reply, literal);
        }
    } else {
        const struct command *command = command_by_id(replica->config.registry, record->id);
        /* A read of the group concerns its own client only. */
        bool plans_now = apply->group_is_guarded && apply->group_session != NULL &&
                         (command->flags & COMMAND_PUBSUB) != 0;
        if (plans_now) plan_in_group(apply, command, record);
        if (command->place == COMMAND_LOG || reply->out != NULL || apply->group_session != NULL) {
            reply->protocol = protocol_in_group(apply, record);
            bool is_silent = reply->out == NULL && apply->group_session != NULL;
            if (is_silent && (command->flags & COMMAND_SUBSCRIBES) != 0)
                run_confirmed(apply, record, command);
            else
                (void)run_record(apply, record, command, apply->group_session, reply, true);
            if (replica->config.planted & REPLICA_PLANTED_SERVE_IN_UNIT)
                storages_unit_end(replica->storages);
        }
    }
    if (apply->group_left > 0) return;
    storages_unit_end(replica->storages);
    if (apply->outbox->count > 0) replica_deliver(replica);
    replica_mark_running(replica, 0);
    if (apply->group_session != NULL) {
        replica->statistics.error_replies += reply->errors;
        session_end_reply(replica, apply->group_session, reply);
        observe_exec(apply);
        apply->group_session->group_cases.size = 0;
        buffer_trim(&apply->group_session->group_cases);
        if (apply->group_has_own) session_drop_own(apply->group_session);
        if (apply->group_has_own) apply->group_session->tracking &= (uint8_t)~TRACKING_CHOSEN;
        session_pump(replica, apply->group_session);
        session_let_go(apply->group_session);
        apply->group_session = NULL;
    }
}

/* The session whose client waits for this record, with its FIFO brought up to it. */
static struct session *slot_session(struct apply *apply) {
    if (apply->own == NULL) return NULL;
    CHECK(apply->ordinal < apply->own->count);
    struct session *session = apply->own->slots[apply->ordinal].session;
    if (session == NULL) return NULL;
    apply->own->slots[apply->ordinal].session = NULL;
    /* With nothing pending it was told -UNKNOWN about an earlier write, and ends. */
    if (session->closed || session->pending_count == 0) {
        session_let_go(session);
        return NULL;
    }
    session_pump_to_write(apply->replica, session);
    apply->is_tracked = session->tracking != 0 && session_tracks_first(session);
    apply->name_case = session_pop_write(apply->replica, session);
    return session;
}

static void fail_malformed(struct replica *replica, const struct entry_header *header) {
    replica_fail(replica, "entry %llu of the log contains a malformed command",
                 (unsigned long long)header->index);
}

/* True if the log has decided to omit the command or transaction that begins here. Its
 * client, if there is one, gets an error and is disconnected, since what the node has planned for
 * the connection (subscriptions, the database) may not hold. */
static bool is_omitted(struct apply *apply, struct session *session, struct reply *reply) {
    struct replica *replica = apply->replica;
    struct apply_position position = {apply->header.index, apply->header.hash, apply->ordinal};
    if (skips_find(&replica->halt.skips, position) == NULL) return false;
    replica->statistics.commands_skipped++;
    storages_mix_digest(replica->storages, seed_of(apply));
    reply_error(reply, "ERR this command crashed the server and was skipped: not executed");
    if (session != NULL && session->ending == SESSION_STAYS)
        session->ending = SESSION_ENDS_AFTER_OUTPUT;
    return true;
}

/* Under an allowance (deferral.h). False: the batch stops in front of this record. */
static bool admit(struct apply *apply, const struct command_record *record,
                  struct batch_unit *unit) {
    *unit = (struct batch_unit){.first = record,
                                .behind = bytes_slice(apply->rest, record->size, SIZE_MAX),
                                .entry_seed = apply->header.seed,
                                .ordinal = apply->ordinal};
    apply->admission = deferral_admit(apply->replica, unit);
    return apply->admission != ADMISSION_DEFER;
}

static void apply_record(struct apply *apply, const struct command_record *record) {
    struct replica *replica = apply->replica;
    enum error error = command_record_validate(record, replica->config.registry, apply->group_left);
    if (UNLIKELY(error == ERROR_MALFORMED)) { /* No leader takes that from an origin. */
        fail_malformed(replica, &apply->header);
        return;
    }
    if (UNLIKELY(error != ERROR_NONE)) {
        replica_fail(replica,
                     "the log contains command %u, which this version does not support: install "
                     "the version that the other nodes run",
                     record->id);
        return;
    }
    if (apply->group_left > 0) {
        if (apply->group_waits_for_guard && record->id != RECORD_GUARD)
            fail_malformed(replica, &apply->header);
        else
            apply_in_group(apply, record);
        return;
    }
    if (UNLIKELY(record->id == RECORD_ALLOWANCE)) {
        deferral_begin(replica, record);
        return;
    }
    struct batch_unit unit;
    bool is_metered = UNLIKELY(apply->meter->is_active);
    if (is_metered && !admit(apply, record, &unit)) return;
    struct session *session = slot_session(apply);
    struct reply reply = {.protocol = record->flags & RECORD_PROTOCOL};
    if (session != NULL)
        reply =
            session_begin_reply(replica, session, reply.protocol, record->flags & RECORD_SILENT);

    bool omitted = UNLIKELY(apply->has_skips) && is_omitted(apply, session, &reply);
    if (record->id == RECORD_EXEC) { /* before its forecast, which runs commands too */
        apply->marker->command = ID_EXEC;
        replica_mark_running(replica, apply->ordinal + 1);
        if (replica_is_in_cluster_mode(replica) && !omitted)
            omitted = replica_slots_refuse_group(replica, session,
                                                 bytes_slice(apply->rest, record->size, SIZE_MAX),
                                                 record->count, &reply);
    }
    if (is_metered && !omitted)
        omitted = !deferral_confirm(replica, &unit, apply->admission, session, &reply);
    if (record->flags & RECORD_GROUP) {
        if (record->id == RECORD_CANCELLED) return;
        apply->group_is_guarded = (record->flags & RECORD_GUARDED) != 0;
        apply->group_waits_for_guard = apply->group_is_guarded && !omitted;
        apply->group_is_skipped = omitted;
        apply->group_has_own = false;
        apply->group_guard.count = 0;
        if (!apply->group_is_guarded && !omitted) reply_array(&reply, record->count);
        apply->group_left = record->count;
        apply->group_session = session;
        apply->group_reply = reply;
        apply->group_began_ns = session == NULL ? 0 : observe_begin(replica);
        if (session != NULL) session_mark_dirty(replica, session);
        return; /* The session is let go with the group's end. */
    }
    if (record->id == RECORD_CLIENT_GONE) {
        storages_remove_client(replica->storages, apply->header.origin, record->client);
        if (apply->outbox->count > 0) replica_deliver(replica);
    } else if (record->id != RECORD_CANCELLED && !omitted) {
        const struct command *command = command_by_id(replica->config.registry, record->id);
        replica_mark_running(replica, apply->ordinal + 1);
        bool is_answered = run_record(apply, record, command, session, &reply, false);
        replica_mark_running(replica, 0);
        if (UNLIKELY(!is_answered)) session_park(replica, session, record->flags & RECORD_SILENT);
    }
    if (session != NULL) {
        replica->statistics.error_replies += reply.errors;
        session_end_reply(replica, session, &reply);
        session_mark_dirty(replica, session);
        if (session->pending_count > 0) apply->began_ns = 0; /* what waits may run now */
        session_pump(replica, session);
        session_let_go(session);
    }
}

/* --- looking ahead -----------------------------------------------------------------------------
 */

/* A guess: most commands have their key first. A wrong one costs nothing but time. */
static void ahead_look(struct replica *replica, struct ahead_key *key, struct bytes bytes) {
    struct command_record record;
    if (command_record_read(bytes, &record) != ERROR_NONE) return; /* The apply will say so. */
    if ((record.flags & RECORD_GROUP) || record.count == 0) return;
    size_t key_size = load_u32(record.sizes);
    key->hash = storages_key_hash(replica->storages, bytes_of(record.bytes, key_size));
    key->db = record.db;
    key->present = true;
    const struct command *command = command_by_id(replica->config.registry, record.id);
    uint32_t element = command == NULL ? 0 : command->element;
    if (element < 2 || element > record.count) return;
    const char *at = record.bytes;
    for (uint32_t i = 0; i + 1 < element; i++)
        at += load_u32(record.sizes + 4 * i);
    struct bytes name = bytes_of(at, load_u32(record.sizes + 4 * (element - 1)));
    key->element_hash = storages_key_hash(replica->storages, name);
    key->has_element = true;
}

static void ahead_take_next(struct replica *replica, struct ahead *ahead) {
    struct ahead_key *key = &ahead->keys[ahead->next++ % AHEAD_SIZE];
    key->present = key->has_element = false;
    if (ahead->rest.size < COMMAND_RECORD_SIZE) return;
    size_t size = load_u32(ahead->rest.data);
    if (size < COMMAND_RECORD_SIZE || size > ahead->rest.size) {
        ahead->rest.size = 0;
        return;
    }
    ahead_look(replica, key, ahead->rest);
    if (key->has_element) ahead->first_stage = 0;
    ahead->rest = bytes_slice(ahead->rest, size, SIZE_MAX);
}

/* A key without an element has its three stages last, so that its lines come just in time. */
static void ahead_prefetch(const struct replica *replica, const struct ahead_key *key,
                           unsigned stage) {
    if (!key->present) return;
    if (key->has_element && stage >= 3) {
        storages_prefetch_element(replica->storages, key->db, key->hash, key->element_hash,
                                  stage - 3);
    } else if (key->has_element || stage >= 3) {
        storages_prefetch(replica->storages, key->db, key->hash, stage % 3);
    }
}

/* The next group is looked at, and each of those before it goes one stage further. Not inlined:
 * tests/purity/prefetches.py looks for it. */
static __attribute__((noinline)) void ahead_advance(struct replica *replica, struct ahead *ahead) {
    uint32_t first = ahead->next;
    for (uint32_t i = 0; i < ahead->group; i++)
        ahead_take_next(replica, ahead);
    for (unsigned stage = ahead->first_stage; stage < AHEAD_STAGES && first >= ahead->group * stage;
         stage++) {
        uint32_t from = first - ahead->group * stage;
        for (uint32_t i = 0; i < ahead->group; i++)
            ahead_prefetch(replica, &ahead->keys[(from + i) % AHEAD_SIZE], stage);
    }
}

/* Called before record `ordinal` runs. All stages of its group are done, and those of the next one:
 * what the last of them asked for comes while this group runs. */
static void ahead_step(struct replica *replica, struct ahead *ahead, uint32_t ordinal) {
    if (ordinal % ahead->group != 0) return;
    while (ahead->next < ordinal + ahead->group * (AHEAD_STAGES + 1))
        ahead_advance(replica, ahead);
}

/* --- one entry ---------------------------------------------------------------------------------
 */

/* A round to peers is worth waiting for company; the own disk alone is quicker than that. */
static void note_answered(struct replica *replica, const struct batch *batch) {
    if (raft_members(replica->raft)->count == 1) return;
    struct gather_group answered = {batch_commands(batch), batch->body_size}, waiting = {0};
    if (replica->open != NULL)
        waiting = (struct gather_group){batch_commands(replica->open), replica->open->body_size};
    gather_note_applied(&replica->gather, answered, waiting, replica->now.now_us);
}

static void window_pop(struct replica *replica) {
    struct batch *batch = replica->window_first;
    note_answered(replica, batch);
    pacing_note_commit(&replica->pacing, replica->now.now_us - batch->sealed_us);
    duration_buckets_add(&replica->write_durations, replica->now.now_us - batch->opened_us,
                         batch_commands(batch));
    replica->window_first = batch->next;
    if (batch->next == NULL) replica->window_last = NULL;
    replica->window_count--;
    replica->window_bytes -= batch->body_size;
    batch_destroy(batch);
}

/* Whether a deferral (deferral.h) or a pause (client_pause.c) returns the batch to its node. */
static bool is_batch_skipped(struct replica *replica, uint32_t node,
                             const struct entry_header *header) {
    struct meter *meter = storages_meter(replica->storages);
    if (meter->deferred_nodes != 0 && deferral_skips_batch(replica, node, header->flags))
        return true;
    if (!replica_postpones(replica, header->flags) || header->count == 0) return false;
    /* The batches behind it must not overtake it if the pause ends before they are applied. */
    if (storages_level(replica->storages) >= LEVEL_OF_PAUSE_ORDER)
        meter->deferred_nodes |= 1ull << node;
    return true;
}

static void apply_batch(struct replica *replica, const struct entry_header *header,
                        const char *image) {
    struct origin *origin = origins_find(&replica->origins, header->origin);
    if (origin == NULL) return; /* closed: skipped for ever */
    bool twice =
        (replica->config.planted & REPLICA_PLANTED_APPLY_TWICE) && header->number <= origin->last;
    if (header->number != origin->last + 1 && !twice) return;
    if (!twice) origin->last = header->number;

    struct apply apply = {.replica = replica,
                          .outbox = storages_outbox(replica->storages),
                          .marker = replica->halt.marker,
                          .meter = storages_meter(replica->storages),
                          .header = *header,
                          .has_skips =
                              skips_last_decision(&replica->halt.skips, header->index) != 0};
    apply.marker->index = header->index;
    apply.marker->hash = header->hash;
    if (header->origin == replica->origin && replica->origin != 0 && !twice) {
        apply.own = replica->window_first;
        CHECK(apply.own != NULL && apply.own->number == header->number);
        CHECK(apply.own->count == header->count ||
              (header->count == 0 && apply.own->instead != NULL));
    }
    (void)storages_expire(replica->storages, EXPIRED_BY_BATCH);
    storages_mix_digest(replica->storages, header->body_hash);
    if (UNLIKELY(is_batch_skipped(replica, origin->node, header))) {
        if (replica->leading && apply.own == NULL) replica->notify_nodes |= 1u << origin->node;
        if (apply.own == NULL) return;
        if (!apply.own->is_taken_back) replica_postpone_batch(replica, apply.own);
        window_pop(replica);
        return;
    }
    struct bytes body = entry_body(image);
    struct ahead ahead; /* The ring's 3 KiB are written before they are read: not here. */
    ahead.rest = body;
    ahead.next = 0;
    ahead.first_stage = 3;
    ahead.group = header->count > 0 && header->count < AHEAD_GROUP ? header->count : AHEAD_GROUP;
    while (body.size > 0 && replica->state != REPLICA_DAMAGED) {
        ahead_step(replica, &ahead, apply.ordinal);
        struct command_record record;
        enum error error = command_record_read(body, &record);
        if (error != ERROR_NONE) {
            fail_malformed(replica, header);
            return;
        }
        const struct ahead_key *key = &ahead.keys[apply.ordinal % AHEAD_SIZE];
        apply.key_hash = key->present ? key->hash : 0;
        apply.rest = body;
        apply_record(&apply, &record);
        if (UNLIKELY(apply.admission == ADMISSION_DEFER)) {
            deferral_stop_batch(replica, origin->node, apply.own, apply.ordinal, body.size);
            break;
        }
        apply.ordinal++;
        body = bytes_slice(body, record.size, SIZE_MAX);
    }
    if (apply.meter->is_active) allowance_end(replica->storages);
    if (apply.group_left > 0) fail_malformed(replica, header);
    replica->statistics.batches_applied++;
    if (replica->leading && origin->node != replica->config.raft.id) {
        replica->notify_nodes |= 1u << origin->node;
    }
    if (apply.own == NULL) return;
    if (header->count == 0) replica_revoked(replica, apply.own);
    window_pop(replica);
}

static void apply_origin(struct replica *replica, const struct entry_header *header,
                         const char *image) {
    struct origin origin;
    if (!origin_body_read(entry_body(image), &origin)) return;
    origin.id = header->index;
    if (!origins_open(&replica->origins, origin, replica_release_origin, replica)) return;
    if (replica->leading && origin.node != replica->config.raft.id) {
        replica->notify_nodes |= 1u << origin.node;
    }
    bool is_own = origin.uuid[0] == replica->config.node_uuid[0] &&
                  origin.uuid[1] == replica->config.node_uuid[1];
    if (is_own && origin.nonce == replica->nonce) {
        replica->origin = origin.id;
        replica->next_number = 1;
        /* This entry is newer than any that an earlier process of this node can have applied. */
        replica->halt.marker->is_exact = true;
        waiters_set_home(storages_waiters(replica->storages), origin.id);
        replica_follow_stamp(replica, header->stamp_ms, true);
        replica->statistics.origins_opened++;
    } else if (is_own && replica->origin != 0) {
        /* What this node asked for once, before it opened another one, has come late. */
        replica_renew_origin(replica);
    }
}

static void apply_config(struct replica *replica, const char *image) {
    struct members members;
    enum error error = members_decode(entry_body(image), &members);
    CHECK(error == ERROR_NONE); /* entry_validate() has been there. */
    replica_apply_members(replica, &members);
    replica_announce_members(replica, &members);
}

static void apply_entry(struct replica *replica, const char *image) {
    struct entry_header header;
    entry_header_read(image, &header);
    CHECK(header.index == replica->applied_index + 1);
    replica->applied_index = header.index;
    replica->applied_term = header.term;
    replica->applied_hash = header.hash;
    replica->statistics.entries_applied++;
    bool is_local = replica->config.planted & REPLICA_PLANTED_LOCAL_CLOCK;
    storages_set_now(replica->storages,
                     (int64_t)(is_local ? replica->now.wall_ms : header.stamp_ms));
    replica->time.present_told_us = 0;
    if (replica->origin != 0) replica_follow_stamp(replica, header.stamp_ms, false);
    if (header.type == ENTRY_NOOP) replica_announce_leader(replica, &header);
    if (header.type == ENTRY_NOOP) source_apply_new_term(replica);
    if (header.type == ENTRY_CONFIG) apply_config(replica, image);
    if (header.type != ENTRY_DATA) return;
    if (header.semantics > 1) {
        replica_fail(replica,
                     "entry %llu needs a newer version of Hamok than this one: upgrade this node",
                     (unsigned long long)header.index);
        return;
    }
    int64_t growth_before = storages_meter(replica->storages)->growth;
    switch (header.flags & 0xff) {
    case REPLICA_ENTRY_BATCH:
        apply_batch(replica, &header, image);
        break;
    case REPLICA_ENTRY_ORIGIN:
        apply_origin(replica, &header, image);
        break;
    case REPLICA_ENTRY_TICK:
        (void)storages_expire(replica->storages, EXPIRED_BY_TICK);
        break;
    case REPLICA_ENTRY_VERIFY:
        replica_note_verify(replica);
        break;
    case REPLICA_ENTRY_LEVEL:
        replica_apply_level(replica, entry_body(image));
        break;
    case REPLICA_ENTRY_CLOCK:
        replica_apply_clock(replica, entry_body(image));
        break;
    case REPLICA_ENTRY_HEARD:
        replica_apply_heard(replica, entry_body(image));
        break;
    case REPLICA_ENTRY_RELEASE:
        replica_apply_release(replica, entry_body(image));
        break;
    case REPLICA_ENTRY_SOURCE:
        source_apply_entry(replica, &header, entry_body(image));
        break;
    case REPLICA_ENTRY_SHARD:
        shards_apply_entry(replica, &header, entry_body(image));
        break;
    case REPLICA_ENTRY_MEMORY:
        smallest_member_apply(replica, entry_body(image));
        break;
    case REPLICA_ENTRY_SKIP:
        replica_apply_decision(replica, image);
        break;
    default:
        replica_fail(replica, "entry %llu has a type that this version does not support",
                     (unsigned long long)header.index);
        return;
    }
    /* Under maxmemory a node that catches up frees deleted values as fast as it adds new ones. */
    int64_t growth = storages_meter(replica->storages)->growth - growth_before;
    (void)storages_free_some(replica->storages,
                             FREED_BY_ENTRY +
                                 (growth > 0 ? (uint64_t)growth / ELEMENT_BYTES_MIN : 0));
}

void replica_apply_entry(struct replica *replica, const char *image) {
    struct apply_marker *marker = replica->halt.marker;
    uint64_t changing_before = replica->statistics.commands_changing;
    uint64_t began_us = replica_work_clock_us(replica);
    apply_entry(replica, image);
    uint64_t elapsed_us = replica_work_clock_us(replica) - began_us;
    if (replica->applied_index > marker->completed_index) {
        marker->completed_index = replica->applied_index;
        if (replica->statistics.commands_changing != changing_before)
            marker->written_index = replica->applied_index;
        if (replica->config.marker_completed != NULL)
            replica->config.marker_completed(replica->config.driver);
    }
    if (UNLIKELY(storages_outbox(replica->storages)->count > 0)) replica_deliver(replica);
    if (replica_pause_is_open(replica)) replica_tend_pause(replica);
    replica_snapshots_note_entry(replica, image, elapsed_us);
    if (replica->watches.count > 0) watches_catch_up(&replica->watches, replica->storages);
    if (compare_is_due(replica->applied_index)) replica_compare(replica);
}
