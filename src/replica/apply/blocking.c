/* blocking.c: keeps a blocking pop from losing an element.
 *
 * The pop runs on every node, although its client may have left or may reach its output limit. The
 * client's node therefore records the popped elements, and proposes to put them back. */
#include "src/replica/apply/apply_internal.h"
#include "src/replica/session/client_memory.h"
#include "storages/acl/users.h"
#include "storages/keyspace/waiters.h"

bool apply_prepare_blocking(struct apply *apply, struct session *session, struct command_call *call,
                            struct buffer *undo) {
    struct replica *replica = apply->replica;
    bool is_gone = session == NULL || session->ending == SESSION_ENDS_NOW;
    call->is_deaf = is_gone && apply->own != NULL && !call->in_group;
    bool pops = !is_gone && !call->in_group && waiters_command_pops(call->command);
    if (call->is_deaf || (pops && client_memory_expect_pop(session, call->reply)))
        call->undo = undo;

    if (call->is_deaf && (replica->config.planted & REPLICA_PLANTED_SKIP_GONE) &&
        (call->command->flags & COMMAND_NEEDS_KEY) != 0)
        return false;
    if (replica->config.planted & REPLICA_PLANTED_WAIT_FREELY) call->user = USER_DEFAULT;
    if (replica->config.planted & REPLICA_PLANTED_OWN_TIME_OUT)
        call->now_ms = (int64_t)replica->now.wall_ms;
    return true;
}

void apply_finish_blocking(struct apply *apply, const struct command_call *call, uint8_t db,
                           struct buffer *undo) {
    if (call->is_deaf || call->reply->overflowed)
        replica_give_back(apply->replica, db, buffer_bytes(undo));
    buffer_clear(undo);
}
