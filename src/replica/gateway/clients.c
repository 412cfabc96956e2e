/* clients.c: a session's units, from the parse to the reply. Each has an entry in the session's
 * reply queue, and they are in the same order. */
#include "base/memory.h"
#include "src/replica/gateway/fanout.h"
#include "src/replica/gateway/listeners.h"
#include "src/replica/remote/all_keys.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/output.h"
#include "storages/core/delivery/delivery.h"

/* --- taking a command ------------------------------------------------------------------------- */

struct gateway_client *client_of(struct session *session) {
    if (session->gateway == NULL) {
        session->gateway = memory_allocate_zeroed(sizeof(*session->gateway));
        session->gateway->session = session;
    }
    return session->gateway;
}

void client_append(struct replica *replica, struct gateway_client *client, struct unit *unit) {
    unit->client = client;
    *(client->first == NULL ? &client->first : &client->last->next) = unit;
    client->last = unit;
    unit_recount(unit);
    rounds_schedule(replica, client);
}

void client_take_unit(struct replica *replica, struct session *session, struct unit *unit,
                      const struct request *request) {
    unit->was_read = !unit->is_logged;
    session_push_gateway(replica, session, request, unit->was_read);
    /* Its client's later commands must not overtake one that blocks. */
    if (unit->may_block || request->command->waits) session_wait_for_last(session);
    if (UNLIKELY(command_is_sharded_subscription(request->command)))
        sharded_begin(replica, session, unit, request);
    if (UNLIKELY(session->tracking != 0)) caches_begin_unit(replica, unit);
    unit->place = session->place;
    unit->is_provisional = session->login_barrier != 0;
    client_append(replica, client_of(session), unit);
    replica->gateway->figures.commands += request->command->id != ID_INFO;
}

bool client_take(struct replica *replica, struct session *session, const struct request *request) {
    enum { CLAIMED_BYTES_MIN = 64 << 10 };
    if (session->place == PLACE_LOCAL) return false;
    size_t size = session->parser.consumed + session->multi.size;
    /* The unit, its message and, on the leader, the entry. An operator's limit sees only the unit.
     */
    size_t copies = replica->client_memory.limit.is_configured ? 1 : 3;
    if (UNLIKELY(size >= CLAIMED_BYTES_MIN) && !client_memory_claim(session, copies * size))
        return true; /* The client was evicted. */
    if (request->command->id == ID_EXEC) return transactions_take_exec(replica, session, request);
    if (request->command->id == ID_WATCH) {
        transactions_take_watch(replica, session, request);
        return true;
    }
    struct unit *unit = unit_of_request(replica, session, request);
    if (session->place == PLACE_FANOUT) {
        unit->fanout = fanout_create(replica, request);
        gateway_of(replica)->figures.spanning += request->command->id != ID_INFO;
    }
    client_take_unit(replica, session, unit, request);
    return true;
}

bool client_may_follow_read(const struct session *session) {
    enum { SEARCHED_MAX = 1024 }; /* or a long pipeline would take quadratic time */
    if (session->place >= SLOT_COUNT || session->gateway == NULL ||
        session->queue.count > SEARCHED_MAX)
        return true;
    for (const struct unit *unit = session->gateway->first; unit != NULL; unit = unit->next)
        if (unit->was_read && (unit->place == session->place || unit->place >= SLOT_COUNT))
            return true;
    return false;
}

/* --- writing its reply ------------------------------------------------------------------------ */

/* CLIENT INFO in a transaction takes the number of its commands from `group_cases`. */
static void present_group(struct session *session, const struct unit *unit) {
    struct bytes rest = unit->records;
    struct command_record group;
    if (!command_record_take(&rest, &group)) return;
    for (uint32_t i = (group.flags & RECORD_GUARDED) != 0; i < group.count; i++)
        buffer_append_u64(&session->group_cases, 0);
}

/* The node-local commands of a transaction run now, when it is known that it has run. */
static void write_reply(struct replica *replica, struct session *session, const struct unit *unit,
                        struct reply *reply) {
    struct bytes text = buffer_bytes(&unit->reply);
    size_t written = 0;
    bool has_own = unit->cuts.size > 0 && session->own.size > 0;
    if (has_own) present_group(session, unit);
    for (size_t at = 0; at < unit->cuts.size && session->own.size > 0; at += sizeof(uint32_t)) {
        size_t cut = load_u32(unit->cuts.data + at);
        reply_raw(reply, bytes_slice(text, written, cut - written));
        written = cut;
        session_run_own(replica, session, "the standalone port forwards", reply);
    }
    if (has_own) buffer_clear(&session->group_cases);
    if (written == 0)
        reply_encoded(reply, text);
    else
        reply_raw(reply, bytes_slice(text, written, SIZE_MAX));
}

static void observe_record(struct replica *replica, struct session *session,
                           const struct command_record *record, uint64_t name_case,
                           struct reply_extent extent) {
    bool is_exec = record->id == RECORD_EXEC;
    const struct command *command =
        command_by_id(replica->config.registry, is_exec ? ID_EXEC : record->id);
    if (command == NULL) return;
    struct command_record fields = *record;
    if (is_exec) fields.count = 0;
    struct request_args args;
    struct request request = request_of_record(command, &fields, request_args_init(&args, &fields));
    request.name_case = name_case;
    uint64_t began_ns = observe_begin(replica);
    replica_observe_request(replica, session, &request, extent, &began_ns);
    request_args_clear(&args);
}

/* For MONITOR and the command statistics of this node. The time that the shard took is unknown. */
static void observe(struct replica *replica, struct session *session, const struct unit *unit,
                    uint64_t name_case, struct reply_extent extent) {
    if (replica->config.observer == NULL || unit->outcome != OUTCOME_REPLY) return;
    struct bytes rest = unit->records;
    struct command_record first, record;
    (void)command_record_take(&rest, &first);
    struct bytes text = buffer_bytes(&unit->reply);
    bool has_run = first.id == RECORD_EXEC && bytes_begin_with(text, BYTES("*")) &&
                   !bytes_begin_with(text, BYTES("*-"));
    while (has_run && command_record_take(&rest, &record))
        observe_record(replica, session, &record, 0, (struct reply_extent){0});
    if (first.id == RECORD_GUARD) (void)command_record_take(&rest, &first); /* Its WATCH follows. */
    observe_record(replica, session, &first, name_case, extent);
}

/* Only the shard knows what a script or a transaction has removed. */
enum unit_removal { REMOVES_NOTHING, MAY_REMOVE, REMOVES_REPLY };

static enum unit_removal removal_of(const struct replica *replica, const struct unit *unit) {
    struct bytes records = unit->records;
    struct command_record first;
    if (!unit->is_logged || !command_record_take(&records, &first)) return REMOVES_NOTHING;
    const struct command *command = command_by_id(replica->config.registry, first.id);
    if (command == NULL) return MAY_REMOVE;
    if (command_delivers(command))
        return command->flags & COMMAND_NEVER_GROWS ? REMOVES_REPLY : MAY_REMOVE;
    return command->flags & (COMMAND_SCRIPTED | COMMAND_BLOCKING) ? MAY_REMOVE : REMOVES_NOTHING;
}

/* A client that has closed only its sending side gets its element, unless the pop had to wait for a
 * push, an election or WAIT. That push may have come after the disconnect. */
bool client_abandons_pop(const struct session *session, const struct unit *unit) {
    return session->departure != DEPARTURE_NONE &&
           (unit->is_served || unit->is_late || unit->route->elected_us > session->last_active_us);
}

bool client_answer(struct replica *replica, struct session *session, const struct pending *first) {
    struct gateway_client *client = session->gateway;
    struct unit *unit = client->first;
    if (unit->state != UNIT_DONE) return false;
    client->first = unit->next;
    if (client->first == NULL) client->stalled_us = 0;
    if (UNLIKELY(unit->is_watch)) transactions_end_watch(unit);
    bool is_abandoned = UNLIKELY(unit->undo.size > 0) && client_abandons_pop(session, unit);
    if (is_abandoned) unit->reply.size = 0;

    struct reply reply = session_begin_reply(replica, session, session->protocol, first->silent);
    struct reply_extent before = reply_extent(&reply);
    enum unit_removal removal = removal_of(replica, unit);
    size_t size = unit->reply.size;
    if (removal != REMOVES_NOTHING) reply_owe(&reply, size);
    reply.is_read = !unit->is_logged;
    /* With its undo, an element is in memory often enough. A configured limit may refuse it. */
    bool may_move = unit->undo.size > 0 && !replica->client_memory.limit.is_configured;
    if (!may_move || !session_move_reply(replica, session, &reply, &unit->reply))
        write_reply(replica, session, unit, &reply);
    if (UNLIKELY(reply.overflowed)) client_memory_refuse_read(session, &reply, before.bytes);
    if (UNLIKELY(reply.errors > 0) && first->is_in_window)
        client_memory_note_failed_read(session, before.bytes);
    if (UNLIKELY(unit->outcome == OUTCOME_TOO_LARGE)) reply_overflow(&reply);
    struct reply_extent added = reply_since(&reply, before);
    if (reply.owed_size > 0)
        client_memory_end_delivery(session, before.bytes,
                                   removal == REMOVES_REPLY ? -(int64_t)size : 0);
    session_end_reply(replica, session, &reply);
    session_mark_dirty(replica, session);
    if (UNLIKELY(session->tracking != 0))
        caches_end_unit(replica, session, unit, first->is_tracked);
    replica->statistics.error_replies += reply.errors;
    if (session->ending != SESSION_ENDS_NOW && !is_abandoned) buffer_clear(&unit->undo);
    observe(replica, session, unit, first->name_case, added);
    if (UNLIKELY(first->waits)) session_drop_own(session);
    replica->gateway->has_resumed |= session->paused || session->holds;
    if (UNLIKELY(session->subscriptions > 0)) listeners_deliver_due(replica);

    bool ends = unit->ends_connection || is_abandoned;
    unit_destroy(replica, unit);
    if (LIKELY(!ends)) return true;
    session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    session_clear_pending(replica, session);
    return true;
}

/* --- leaving ---------------------------------------------------------------------------------- */

/* A blocking command that waits for its round is followed by the departure in rounds.c. */
bool client_depart(struct replica *replica, struct session *session, bool unsubscribes) {
    const struct gateway_client *client = session->gateway;
    if (client == NULL || client->first == NULL)
        return unsubscribes && sharded_depart(replica, session);
    const struct unit *unit = client->last;
    if (!unit->may_block || unit->state == UNIT_WAITING || unit->state == UNIT_DONE) return false;
    blocking_send_departure(replica, unit->route, session->id);
    return true;
}

static void release_unit(struct replica *replica, struct unit *unit) {
    if (unit->state == UNIT_BLOCKED) blocking_abandon(replica, unit);
    if (unit->state == UNIT_QUEUED || unit->state == UNIT_SENT)
        unit->client = NULL; /* Its route frees it. */
    else
        unit_destroy(replica, unit);
}

void client_clear(struct replica *replica, struct gateway_client *client) {
    while (client->first != NULL) {
        struct unit *unit = client->first;
        client->first = unit->next;
        for (struct unit *part = unit->parts, *next; part != NULL; part = next) {
            next = part->next;
            release_unit(replica, part);
        }
        release_unit(replica, unit);
    }
    client->outstanding = 0;
}

void client_drop(struct replica *replica, struct session *session) {
    struct gateway_client *client = session->gateway;
    client_clear(replica, client);
    session->gateway = NULL;
    session->memory.gateway_bytes = 0;
    buffer_clear(&session->remote_watches);
    client->session = NULL;
    client->is_dropped = true;
    if (!client->is_listed) memory_release(client);
}
