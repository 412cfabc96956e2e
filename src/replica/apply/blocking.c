/* blocking.c: keeps a blocking pop from losing an element, and from being overtaken by the later
 * commands of its client.
 *
 * The pop runs on every node, although its client may have left or may reach its output limit. The
 * client's node therefore records the popped elements, and proposes to put them back. */
#include "src/replica/apply/apply_internal.h"
#include "src/replica/session/client_memory.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/waiters.h"

/* A push that came after the disconnect may have overtaken the pop. A client that has closed only
 * its sending side still gets its earlier replies. Later ones would be taken for that of the pop.
 */
static bool has_left_in_election(const struct apply *apply, const struct session *session,
                                 const struct command_call *call) {
    return session->departure != DEPARTURE_NONE && apply->own->awaited_leader && !call->in_group &&
           session->queue.count == 0 && waiters_command_pops(call->command);
}

bool apply_prepare_blocking(struct apply *apply, struct session *session, struct command_call *call,
                            struct buffer *undo) {
    struct replica *replica = apply->replica;
    bool is_gone = session == NULL || session->ending == SESSION_ENDS_NOW;
    if (!is_gone && has_left_in_election(apply, session, call)) {
        session_end(session, SESSION_ENDS_AFTER_OUTPUT);
        *call->reply = (struct reply){.protocol = call->reply->protocol};
        is_gone = true;
    }
    call->is_deaf = is_gone && apply->own != NULL && !call->in_group;
    bool pops = !is_gone && !call->in_group && waiters_command_pops(call->command);
    if (call->is_deaf || (apply->remote != NULL && !call->in_group) ||
        (pops && client_memory_expect_pop(session, call->reply)))
        call->undo = undo;

    if (call->is_deaf && INJECTED(replica->config.planted, REPLICA_PLANTED_SKIP_GONE) &&
        (call->command->flags & COMMAND_NEEDS_KEY) != 0)
        return false;
    if (INJECTED(replica->config.planted, REPLICA_PLANTED_WAIT_FREELY)) call->user = USER_DEFAULT;
    if (INJECTED(replica->config.planted, REPLICA_PLANTED_OWN_TIME_OUT))
        call->now_ms = (int64_t)replica->now.wall_ms;
    return true;
}

/* Follows the bytes of each undo in apply->undos, so that they can be read from the end. */
struct undo_trailer {
    size_t size;
    uint8_t db;
};

void apply_finish_blocking(struct apply *apply, const struct command_call *call,
                           const struct command_record *record, struct buffer *undo) {
    if (call->is_parked && storages_level(apply->replica->storages) >= LEVEL_OF_SPECULATION)
        apply->blocked_client = record->client;
    if (undo->size > 0 && apply->remote != NULL) {
        apply_remote_keep_undo(apply, record->db, undo);
    } else if (undo->size > 0 && (call->is_deaf || call->reply->overflowed)) {
        struct undo_trailer trailer = {.size = undo->size, .db = record->db};
        buffer_append_bytes(&apply->undos, buffer_bytes(undo));
        buffer_append(&apply->undos, &trailer, sizeof(trailer));
    }
    buffer_clear(undo);
}

/* Speculative records directly follow the command that has blocked. The other records that name
 * its client, such as RECORD_CLIENT_GONE, are not commands. */
bool apply_skips_speculative(struct apply *apply, const struct command_record *record) {
    if (record->client != apply->blocked_client || !command_record_begins_unit(record) ||
        record->id == RECORD_EXEC)
        return false;
    if (apply->own == NULL) return true;
    struct batch_slot *slot = &apply->own->slots[apply->ordinal];
    if (slot->session != NULL) session_let_go(slot->session);
    slot->session = NULL;
    return true;
}

/* The last element first, so that several pops from one list leave it in its former order. */
void apply_give_back(struct apply *apply) {
    struct buffer *undos = &apply->undos;
    while (undos->size > 0) {
        struct undo_trailer trailer;
        memcpy(&trailer, undos->data + undos->size - sizeof(trailer), sizeof(trailer));
        undos->size -= sizeof(trailer) + trailer.size;
        replica_give_back(apply->replica, trailer.db,
                          bytes_of(undos->data + undos->size, trailer.size));
    }
    buffer_clear(undos);
}
