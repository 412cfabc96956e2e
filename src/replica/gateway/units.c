/* units.c: the memory of units. */
#include "base/memory.h"
#include "src/replica/gateway/fanout.h"
#include "src/replica/gateway/listeners.h"
#include "storages/core/keyspace/loans.h"

struct unit *unit_create(const struct replica *replica, size_t size) {
    struct unit *unit = memory_allocate(sizeof(*unit) + size);
    *unit = (struct unit){.parsed_us = replica->now.now_us,
                          .user = RECORD_OF_NOBODY,
                          .records = bytes_of(unit + 1, size)};
    return unit;
}

struct unit *unit_of_request(const struct replica *replica, const struct session *session,
                             const struct request *request) {
    const struct command *command = request->command;
    struct command_record fields = {
        .id = command->id,
        .db = request->db,
        .flags = request->protocol | request_touch_flag(request),
        .restrictions = session == NULL ? 0 : record_restrictions(replica, session, command),
        .client = session == NULL ? 0 : session->id,
        .user = session == NULL || request->is_judged ? RECORD_OF_NOBODY : session->user,
        .count = request->count - 1,
    };
    /* A client that wants no reply discards the elements on purpose. */
    if (command_pops(command) && (command->blocks_on != 0 || !request->silent))
        fields.flags |= RECORD_BORROWS;
    struct unit *unit = unit_create(replica, command_record_size(request->args + 1, fields.count));
    command_record_write(unit_room(unit), &fields, request->args + 1);
    unit->client_id = fields.client;
    unit->user = fields.user;
    unit->is_late = session != NULL && session->has_left_wait;
    unit->may_block = (command->flags & COMMAND_BLOCKING) != 0 &&
                      command_may_block(command, request->args, request->count);
    unit->is_logged = unit->may_block || command_place_of(command, replica->storages, request->args,
                                                          request->count) != COMMAND_READ;
    return unit;
}

static void charge(struct unit *unit, size_t bytes) {
    struct session *session = unit->client == NULL ? NULL : unit->client->session;
    if (session != NULL) session->memory.gateway_bytes += bytes - unit->charged_bytes;
    unit->charged_bytes = bytes;
}

void unit_recount(struct unit *unit) {
    charge(unit, sizeof(*unit) + unit->records.size + unit->reply.capacity + unit->undo.capacity);
}

void unit_destroy(struct replica *replica, struct unit *unit) {
    charge(unit, 0);
    if (UNLIKELY(unit->is_listening)) listeners_end_request(replica, unit);
    buffer_clear(&unit->reply);
    if (UNLIKELY(unit->partner != NULL)) blocking_leave_partner(replica, unit);
    if (UNLIKELY(unit->undo.size > 0) && !unit->ends_loan)
        blocking_give_back(replica, unit->route, buffer_bytes(&unit->undo));
    if (UNLIKELY(unit->fanout != NULL)) unit->fanout->release(unit->fanout);
    buffer_clear(&unit->cuts);
    buffer_clear(&unit->undo);
    memory_release(unit);
}

struct reply unit_begin_reply(struct unit *unit) {
    unit->reply.size = unit->cuts.size = 0;
    return (struct reply){.out = &unit->reply,
                          .protocol = unit_first_record(unit).flags & RECORD_PROTOCOL};
}
