/* write_order.c: keeps a message behind the writes that its node has received on other connections
 * (docs/internals/blocking-and-pubsub.md#publish-and-earlier-writes).
 *
 * A command that publishes waits in admission, in three stages:
 *
 *   1. The driver polls all clients again, because an earlier write may still be in its socket.
 *   2. The writes that wait in admission for a read index are admitted.
 *   3. The earlier writes are applied, unless the message follows them in the same log.
 *
 * One wait serves all commands that its client has sent so far. */
#include "src/replica/session/session_internal.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/publish.h"

/* --- what a publisher waits for --------------------------------------------------------------- */

uint64_t replica_wanted_poll(const struct replica *replica) {
    const struct write_order *order = &replica->write_order;
    return order->wanted_poll > order->finished_poll ? order->wanted_poll : 0;
}

void replica_note_poll(struct replica *replica, uint64_t poll) {
    if (poll != 0) replica->write_order.finished_poll = poll;
}

void write_order_note_wait(struct replica *replica, const struct session *session,
                           const struct request *request) {
    enum verdict_reason reason = session->wait.reason;
    const struct command *command = request->command;
    if (command == NULL || (command->place != COMMAND_LOG && command->id != ID_EXEC)) return;
    uint64_t barrier = 0;
    if (reason == REASON_PROVISIONAL_LOGIN) barrier = session->login_barrier;
    if (reason == REASON_READ_INDEX || reason == REASON_STALE_STATE)
        barrier = session->freshness_barrier;
    if (barrier > replica->write_order.held_barrier) replica->write_order.held_barrier = barrier;
}

bool write_order_note_resumed(struct replica *replica, uint64_t ready_context) {
    struct write_order *order = &replica->write_order;
    bool has_admitted =
        order->resumed_context < order->held_barrier && order->resumed_context < ready_context;
    order->resumed_context = ready_context;
    return has_admitted;
}

bool write_order_is_applied(const struct replica *replica, const struct session *session) {
    return !proposer_has_batch_through(&replica->proposer, session->order.awaited);
}

/* --- the stages ------------------------------------------------------------------------------- */

static bool is_publish(const struct command *command) {
    return command->id == ID_PUBLISH || command->id == ID_SPUBLISH;
}

/* What a script will call is not known, so all scripts count once one of them has published. */
static bool may_publish(const struct replica *replica, const struct command *command) {
    return is_publish(command) ||
           ((command->flags & COMMAND_SCRIPTED) != 0 && command->place == COMMAND_LOG &&
            emitter_has_script_publisher(replica->storages));
}

static bool unit_may_publish(const struct replica *replica, const struct session *session,
                             const struct command *command) {
    if (!session->in_multi) return may_publish(replica, command);
    if (command->id != ID_EXEC) return false;
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct command_record record; command_record_take(&rest, &record);)
        if (may_publish(replica, command_by_id(replica->config.registry, record.id))) return true;
    return false;
}

static void enter(const struct replica *replica, struct session *session, enum order_stage stage,
                  uint64_t awaited) {
    session->order = (struct session_order){.stage = stage,
                                            .awaited = awaited,
                                            .input_bytes = session->input_bytes,
                                            .since_us = replica->now.now_us};
}

static bool awaits_poll(const struct replica *replica, const struct session *session) {
    return replica->write_order.finished_poll < session->order.awaited;
}

static bool awaits_held_writes(const struct replica *replica, const struct session *session) {
    return replica->write_order.resumed_context < session->order.awaited &&
           replica_obstacle(replica) == OBSTACLE_NONE &&
           !replica_is_overdue(replica, session->order.since_us);
}

/* Each shard has a log of its own, and the gateway a queue for each. */
static bool awaits_other_logs(struct replica *replica, const struct session *session) {
    if (!session->is_standalone || storages_shards(replica->storages) == NULL) return false;
    const struct gateway_callbacks *gateway = replica->callbacks->gateway;
    return gateway->has_earlier_write(replica, session->order.since_us) ||
           (gateway->takes(session) && !write_order_is_applied(replica, session) &&
            replica_obstacle(replica) == OBSTACLE_NONE);
}

/* If the wait fails, the message goes into the log, behind the writes. */
static bool awaits_direct_delivery(struct replica *replica, struct session *session,
                                   const struct request *request) {
    bool is_applied = write_order_is_applied(replica, session);
    if ((is_applied && session_is_current(replica, session)) ||
        !session_may_publish_directly(replica, session, request))
        return false;
    return session_is_outdated(replica, session) || !is_applied;
}

struct verdict write_order_verdict(struct replica *replica, struct session *session,
                                   const struct request *request) {
    if (replica->state != REPLICA_RUNNING || !unit_may_publish(replica, session, request->command))
        return verdict_run();
    const struct session_order *order = &session->order;
    if (order->input_bytes != session->input_bytes) {
        bool polls = replica->config.polls_clients && session->owner != NULL;
        enter(replica, session, ORDER_POLL, polls ? ++replica->write_order.wanted_poll : 0);
    }
    if (order->stage == ORDER_POLL && !awaits_poll(replica, session))
        enter(replica, session, ORDER_HELD_WRITES, replica->write_order.held_barrier);
    if (order->stage == ORDER_HELD_WRITES && !awaits_held_writes(replica, session))
        enter(replica, session, ORDER_BATCHES, replica->proposer.opened);
    bool waits =
        order->stage != ORDER_BATCHES || (is_publish(request->command) &&
                                          (awaits_other_logs(replica, session) ||
                                           awaits_direct_delivery(replica, session, request)) &&
                                          !replica_is_overdue(replica, order->since_us));
    return waits ? verdict_wait(REASON_EARLIER_WRITES) : verdict_run();
}

bool write_order_wait_is_over(const struct replica *replica, const struct session *session) {
    const struct session_order *order = &session->order;
    if (order->stage == ORDER_POLL) return !awaits_poll(replica, session);
    if (order->stage == ORDER_HELD_WRITES) return !awaits_held_writes(replica, session);
    if (replica->now.now_us - order->since_us >= READ_RETRY_US) return true;
    if (session->is_standalone && storages_shards(replica->storages) != NULL)
        return !replica->callbacks->gateway->has_earlier_write(replica, order->since_us);
    return write_order_is_applied(replica, session) &&
           replica_barrier_is_passed(replica, session->freshness_barrier);
}
