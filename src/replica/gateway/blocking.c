/* blocking.c: blocking commands through the gateway.
 *
 * The shard keeps the waiter, and sends its answer as a letter. With each popped element it also
 * sends the command that puts it back, for the case that the client has left. If the slot moves, it
 * returns the command, which then waits at the new owner for the rest of its time.
 *
 * An element may be only lent (loans.h), also that of a large pop that does not block. The pop's
 * unit then holds its reply until its *partner*, one of the gateway's own units, has ended the
 * loan.
 */
#include <stdio.h>

#include "base/memory.h"
#include "base/table.h"
#include "src/replica/gateway/gateway_internal.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/keyspace/waiters.h"

/* The commands that the gateway sends for itself, and those that a shard hands back. */
struct decoded {
    struct request request;
    struct bytes *args; /* owned */
};

/* `text` has the name and the arguments. False unless they are a command with keys. */
static bool decode(const struct replica *replica, uint8_t db, struct bytes text,
                   struct decoded *decoded) {
    struct buffer args = {0};
    struct wire wire = {.rest = text};
    while (wire.rest.size > 0 && !wire.is_malformed) {
        struct bytes argument = wire_sized(&wire);
        buffer_append(&args, &argument, sizeof(argument));
    }
    decoded->args = (struct bytes *)(void *)args.data;
    uint32_t count = (uint32_t)(args.size / sizeof(struct bytes));
    const struct command *command = wire.is_malformed || count < 2
                                        ? NULL
                                        : command_find(replica->config.registry, decoded->args[0]);
    decoded->request = (struct request){
        .command = command, .args = decoded->args, .count = count, .db = db, .protocol = 2};
    return command != NULL && command->place == COMMAND_LOG && command->key_flags != NULL &&
           command_arity_fits(command, count);
}

static uint16_t place_of(const struct request *request) {
    struct buffer positions = {0};
    bool has_key =
        command_key_positions(request->command, request->args, request->count, &positions) &&
        positions.size > 0;
    uint16_t slot = has_key ? key_slot(request->args[load_u32(positions.data)]) : 0;
    buffer_clear(&positions);
    return request->db != 0 ? PLACE_DATABASES : slot;
}

/* --- the gateway's own commands --------------------------------------------------------------- */

/* Elements that were popped one after the other go back in reverse order, as long as none of them
 * has been sent. */
void blocking_give_back(struct replica *replica, struct route *route, struct bytes undo) {
    struct decoded decoded;
    if (decode(replica, (uint8_t)undo.data[0], bytes_slice(undo, 1, SIZE_MAX), &decoded) &&
        !INJECTED(replica->config.shards.planted_gateway, GATEWAY_PLANTED_FORGET_UNDO)) {
        struct unit *unit = unit_of_request(replica, NULL, &decoded.request);
        unit_room(unit)[RECORD_FLAGS_OFFSET] |= RECORD_OWED;
        unit->place = place_of(&decoded.request);
        struct gateway_client *own = &route->own;
        struct unit *later = own->first;
        struct unit *last = own->last;
        own->first = NULL;
        client_append(replica, own, unit);
        unit->next = later;
        if (later != NULL) own->last = last;
        replica->statistics.given_back++;
    }
    memory_release(decoded.args);
}

static void send_to_shard(struct replica *replica, struct route *route, struct unit *unit) {
    unit->place = PLACE_SHARD;
    unit->shard = route->shard;
    unit->is_logged = true;
    client_append(replica, &route->own, unit);
}

static struct unit *create_gone(const struct replica *replica, uint64_t client) {
    struct command_record fields = {
        .id = RECORD_CLIENT_GONE, .flags = 2, .client = client, .user = RECORD_OF_NOBODY};
    struct unit *unit = unit_create(replica, COMMAND_RECORD_SIZE);
    command_record_write(unit_room(unit), &fields, NULL);
    return unit;
}

static void tell_gone(struct replica *replica, struct route *route, uint64_t client) {
    send_to_shard(replica, route, create_gone(replica, client));
}

/* As one of the gateway's own units, it would have to wait for their previous round. */
void blocking_send_departure(struct replica *replica, struct route *route, uint64_t client) {
    struct unit *unit = create_gone(replica, client);
    unit->route = route;
    unit->is_logged = unit->is_departure = true;
    route_enqueue(replica, route, unit, true);
}

/* --- a blocked client ------------------------------------------------------------------------- */

/* Nothing is parsed behind a command that may block. */
static struct unit *blocked_unit(const struct session *session) {
    return session != NULL && session->is_blocked_remotely ? session->gateway->last : NULL;
}

void blocking_begin(struct replica *replica, struct unit *unit) {
    if (unit->client == NULL) {
        tell_gone(replica, unit->route, unit->client_id);
        unit_destroy(replica, unit);
        return;
    }
    unit->state = UNIT_BLOCKED;
    unit->route->blocked_count++;
    unit->client->stalled_us = 0;
    unit->client->session->is_blocked_remotely = true;
    session_mark_dirty(replica, unit->client->session); /* Its client may have gone. */
}

static void end_wait(struct unit *unit) {
    unit->route->blocked_count--;
    unit->client->session->is_blocked_remotely = false;
}

void blocking_abandon(struct replica *replica, struct unit *unit) {
    end_wait(unit);
    tell_gone(replica, unit->route, unit->client_id);
}

void blocking_deliver(struct replica *replica) {
    struct buffer served = replica->gateway->served;
    replica->gateway->served = (struct buffer){0};
    for (struct wire ids = {.rest = buffer_bytes(&served)}; ids.rest.size > 0;) {
        struct unit *unit = blocked_unit(replica_find_session(replica, wire_u64(&ids)));
        if (unit == NULL || !unit->is_served) continue;
        end_wait(unit);
        rounds_finish(replica, unit, OUTCOME_REPLY);
    }
    buffer_clear(&served);
}

/* --- loans ------------------------------------------------------------------------------------ */

static void set_decision(struct unit *end, bool takes) {
    store_u16(unit_room(end) + 4, takes ? RECORD_TAKE : RECORD_DECLINE);
}

/* Returns the partner. A decision that has been sent must stay as it is. */
static struct unit *separate(struct unit *unit) {
    struct unit *partner = unit->partner, *end = unit->ends_loan ? unit : partner;
    if (end->state == UNIT_WAITING || end->state == UNIT_QUEUED) set_decision(end, false);
    unit->partner = partner->partner = NULL;
    return partner;
}

static void release_lent(struct replica *replica, struct unit *end) {
    struct unit *pop = separate(end);
    if (pop->state == UNIT_LENT)
        rounds_fail(replica, pop, OUTCOME_UNKNOWN,
                    "UNKNOWN its shard did not answer in time: this command may or may not have "
                    "been executed");
}

void blocking_leave_partner(struct replica *replica, struct unit *unit) {
    if (unit->ends_loan)
        release_lent(replica, unit);
    else
        (void)separate(unit);
}

/* It declines the loan, unless that is changed before its round. `pop` may be NULL. */
static void send_loan_end(struct replica *replica, struct route *route, struct unit *pop,
                          struct bytes note) {
    struct command_record fields = {.id = RECORD_DECLINE,
                                    .flags = 2 | RECORD_OWED,
                                    .client = load_u64(note.data),
                                    .user = RECORD_OF_NOBODY};
    struct unit *end = unit_create(replica, COMMAND_RECORD_SIZE);
    command_record_write(unit_room(end), &fields, NULL);
    end->ends_loan = true;
    if (pop != NULL) {
        if (note.size > LOAN_HEAD_SIZE)
            buffer_append_bytes(&end->undo, bytes_slice(note, LOAN_ID_SIZE, SIZE_MAX));
        end->partner = pop;
        pop->partner = end;
    }
    send_to_shard(replica, route, end);
}

bool blocking_begin_loan(struct replica *replica, struct unit *unit, struct bytes note) {
    if (note.size < LOAN_HEAD_SIZE || unit->partner != NULL ||
        (unit_first_record(unit).flags & RECORD_BORROWS) == 0)
        return false;
    bool has_client = unit->client != NULL && unit->client->session != NULL;
    send_loan_end(replica, unit->route, has_client ? unit : NULL, note);
    return true;
}

bool blocking_hold_lent(struct unit *unit) {
    if (unit->partner == NULL || unit->ends_loan || unit->client == NULL) return false;
    unit->state = UNIT_LENT;
    set_decision(unit->partner,
                 unit->reply.size > 0 && !client_abandons_pop(unit->client->session, unit));
    unit_recount(unit);
    return true;
}

static void mark_served(struct replica *replica, struct unit *unit) {
    unit->is_served = replica->gateway->has_work = true;
    buffer_append_u64(&replica->gateway->served, unit->client->session->id);
}

/* The shard's results are in log order, so nothing has happened to the pop in between. */
void blocking_end_loan(struct replica *replica, struct unit *end, enum unit_outcome outcome) {
    if (outcome != OUTCOME_REPLY) {
        if (end->partner != NULL) release_lent(replica, end);
        return;
    }
    bool was_open = bytes_equal(buffer_bytes(&end->reply), BYTES(":1\r\n"));
    bool is_taken = was_open && unit_first_record(end).id == RECORD_TAKE;
    struct unit *pop = end->partner == NULL ? NULL : separate(end);
    if (is_taken) end->ends_loan = false;
    if (pop == NULL || (pop->state != UNIT_BLOCKED && pop->state != UNIT_LENT)) return;
    if (is_taken) {
        pop->undo = end->undo;
        end->undo = (struct buffer){0};
        if (pop->state == UNIT_BLOCKED)
            mark_served(replica, pop);
        else
            rounds_finish(replica, pop, OUTCOME_REPLY);
        return;
    }
    bool lacked_memory = pop->reply.size == 0;
    buffer_clear(&pop->reply);
    if (pop->state == UNIT_BLOCKED && !was_open) return;
    if (pop->state == UNIT_BLOCKED) end_wait(pop);
    rounds_fail(replica, pop, OUTCOME_REFUSED,
                lacked_memory ? GATEWAY_NO_ROOM : GATEWAY_UNREACHABLE);
}

static void take_loan(struct replica *replica, struct route *route, struct unit *unit,
                      const struct letter *letter) {
    bool is_there = unit != NULL && unit->client->session->departure == DEPARTURE_NONE;
    send_loan_end(replica, route, is_there ? unit : NULL, letter->channel);
    if (!is_there) return;
    buffer_append_bytes(&unit->reply, letter->text);
    set_decision(unit->partner, letter->text.size > 0);
    unit_recount(unit);
}

/* --- other ends of a wait --------------------------------------------------------------------- */

void blocking_release(struct replica *replica, struct route *route, const char *error) {
    blocking_deliver(replica);
    for (struct unit *own = route->own.first; own != NULL; own = own->next)
        if (own->partner != NULL && own->partner->state == UNIT_LENT) release_lent(replica, own);
    for (uint32_t i = 0; route->blocked_count > 0 && i < table_size(replica->sessions); i++) {
        struct unit *unit = blocked_unit(table_at(replica->sessions, i));
        if (unit == NULL || unit->route != route) continue;
        end_wait(unit);
        if (route->origin != 0) tell_gone(replica, route, unit->client_id);
        unit->ends_connection = true;
        rounds_fail(replica, unit, OUTCOME_REFUSED, error);
    }
}

bool blocking_unblock(struct replica *replica, struct session *session,
                      enum command_unblocking how) {
    struct unit *blocked = blocked_unit(session);
    CHECK(blocked != NULL);
    char id[24];
    (void)snprintf(id, sizeof(id), "%llu", (unsigned long long)session->id);
    const struct bytes args[] = {BYTES("client"), BYTES("unblock"), bytes_of_text(id),
                                 how == UNBLOCK_WITH_ERROR ? BYTES("error") : BYTES("timeout")};
    struct request request = {
        .command = command_lookup(replica->config.registry, args, COUNT_OF(args)),
        .args = args,
        .count = COUNT_OF(args),
        .protocol = 2,
    };
    send_to_shard(replica, blocked->route, unit_of_request(replica, NULL, &request));
    return true;
}

/* --- a slot that moves ------------------------------------------------------------------------ */

/* The position of the time-out among the arguments of a command that has blocked; 0 if none. */
static uint32_t timeout_position(const struct request *request) {
    const struct command *command = request->command;
    if (command->waits_with == NULL) return command->keys.numkeys_at != 0 ? 1 : request->count - 1;
    uint32_t found = 0;
    for (uint32_t i = 1; i + 1 < request->count; i++) {
        if (bytes_equal_ignoring_case(request->args[i], BYTES("streams"))) break;
        if (bytes_equal_ignoring_case(request->args[i], bytes_of_text(command->waits_with)))
            found = ++i;
        else if (bytes_equal_ignoring_case(request->args[i], BYTES("group")))
            i += 2;
    }
    return found;
}

/* The command of a LETTER_MOVED, with the rest of its time-out and with "$" resolved. NULL if the
 * letter is malformed. */
static struct unit *unit_of_moved(struct replica *replica, const struct session *session,
                                  const struct letter *moved) {
    struct wire wire = {.rest = moved->text};
    uint64_t left_ms = wire_u64(&wire);
    struct decoded decoded = {0};
    struct unit *unit = NULL;
    if (!wire.is_malformed && moved->channel.size == 1 &&
        decode(replica, (uint8_t)moved->channel.data[0], wire.rest, &decoded) &&
        decoded.request.command->blocks_on != 0) {
        char text[32];
        bool is_in_seconds = decoded.request.command->waits_with == NULL;
        (void)snprintf(text, sizeof(text), is_in_seconds ? "%llue-3" : "%llu",
                       (unsigned long long)left_ms);
        uint32_t position = timeout_position(&decoded.request);
        if (position != 0 && left_ms != UINT64_MAX) decoded.args[position] = bytes_of_text(text);
        decoded.request.protocol = session->protocol;
        decoded.request.no_touch = session->no_touch;
        unit = unit_of_request(replica, session, &decoded.request);
        unit->place = place_of(&decoded.request);
    }
    memory_release(decoded.args);
    return unit;
}

static void block_elsewhere(struct replica *replica, struct unit *blocked,
                            const struct letter *moved) {
    struct gateway_client *client = blocked->client;
    struct unit *unit = unit_of_moved(replica, client->session, moved);
    if (unit == NULL) return;
    end_wait(blocked);
    client->outstanding--;
    struct unit **at = &client->first, *previous = NULL;
    for (; *at != blocked; at = &(*at)->next)
        previous = *at;
    *at = NULL;
    client->last = previous;
    unit_destroy(replica, blocked);
    client_append(replica, client, unit);
}

/* The client blocked on the ordinary path, before its group had met another one. */
void blocking_take_over(struct replica *replica, struct session *session,
                        const struct letter *moved) {
    struct unit *unit = unit_of_moved(replica, session, moved);
    if (unit == NULL) return;
    reply_queue_pass_to_gateway(&session->queue);
    session->is_parked = session->follows = false;
    client_append(replica, client_of(session), unit);
}

/* --- letters ---------------------------------------------------------------------------------- */

static void take_answer(struct replica *replica, struct unit *unit, struct bytes answer) {
    buffer_append_bytes(&unit->reply, answer);
    if (unit->undo.size > 0 && answer.size > 0) {
        mark_served(replica, unit);
        return;
    }
    end_wait(unit);
    rounds_finish(replica, unit, answer.size == 0 ? OUTCOME_TOO_LARGE : OUTCOME_REPLY);
}

void blocking_take_letter(struct replica *replica, struct route *route,
                          const struct letter *letter) {
    struct unit *unit = blocked_unit(replica_find_session(replica, letter->client));
    if (unit != NULL && (unit->route != route || unit->is_served)) unit = NULL;
    if (unit != NULL && unit->partner != NULL) {
        if (letter->kind != LETTER_LOAN) return; /* Only its recall can follow a loan. */
        (void)separate(unit);
        buffer_clear(&unit->reply);
    }
    if (letter->kind == LETTER_LOAN && letter->channel.size >= LOAN_HEAD_SIZE) {
        take_loan(replica, route, unit, letter);
    } else if (letter->kind == LETTER_UNDO && letter->channel.size == 1) {
        struct buffer undo = {0}, *to = unit == NULL ? &undo : &unit->undo;
        buffer_append_bytes(to, letter->channel);
        buffer_append_bytes(to, letter->text);
        if (unit == NULL) blocking_give_back(replica, route, buffer_bytes(&undo));
        buffer_clear(&undo);
    } else if (letter->kind == LETTER_MOVED && unit != NULL) {
        block_elsewhere(replica, unit, letter);
    } else if (letter->kind == LETTER_ANSWER && unit != NULL) {
        take_answer(replica, unit, letter->text);
    }
}
