/* catalog_wait.c: the client of a command that changes the catalog. After its own shard has applied
 * the command, it waits for the home's reply, and then until every shard has the change. It learns
 * both from the replicated state, so it can be on any node. */
#include "base/memory.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/shards/shards_internal.h"
#include "src/replica/state/task.h"
#include "storages/shards/catalog_changes.h"
#include "storages/shards/catalog_invitations.h"
#include "storages/shards/shard_commands.h"

struct catalog_wait {
    struct task task;
    struct replica *replica;
    uint64_t serial;   /* of the request, until it is answered; then 0 */
    int64_t queued_ms; /* Serials begin again when the group joins another cluster. */
    struct buffer reply;
    struct catalog_version content; /* that has the change */
};

static void release_wait(struct task *task) {
    buffer_clear(&((struct catalog_wait *)task)->reply);
    memory_release(task);
}

static bool is_error(const struct buffer *reply) {
    return reply->size > 0 && reply->data[0] == '-';
}

static bool is_member(const struct shard_state *state, uint32_t index) {
    return state->records[index].standing != STANDING_LOST &&
           shard_state_is_listed(state, (uint8_t)index);
}

/* --- a change --------------------------------------------------------------------------------- */

static void take_reply(struct catalog_wait *wait, const struct shard_state *state) {
    const struct catalog_request *request = shard_catalog_find(&state->catalog, wait->serial);
    if (request == NULL || request->queued_ms != wait->queued_ms || !request->is_answered) return;
    buffer_append_bytes(&wait->reply, buffer_bytes(&request->bytes));
    wait->content = state->catalog.head.content;
    wait->serial = 0;
}

/* An invited shard may have adopted the catalog, although its last status shows it apart. */
static bool lacks(const struct shard_state *state, uint32_t index, struct catalog_version content) {
    const struct shard_status *status = &state->records[index].status;
    if (catalog_version_compare(status->catalog_content, content) >= 0) return false;
    return !catalog_is_apart(&state->catalog.head, status) ||
           catalog_invitation(state, (uint8_t)index) != 0;
}

static const struct shard_record *find_lagging(const struct catalog_wait *wait,
                                               const struct shard_state *state) {
    if (state == NULL || is_error(&wait->reply) ||
        INJECTED(wait->replica->config.shards.planted, SHARD_PLANTED_EARLY_REPLY))
        return NULL;
    for (uint32_t i = 1; i < state->record_count; i++)
        if (lacks(state, i, wait->content) && is_member(state, i)) return &state->records[i];
    return NULL;
}

static void reply_lagging(const struct shard_record *record, struct reply *reply) {
    struct shard_member node = {0};
    if (!shard_members_first(buffer_bytes(&record->members), &node)) node.host[0] = '\0';
    reply_error_format(
        reply,
        "INCOMPLETE the change was made, but the shard at %s:%u has not confirmed it. That "
        "shard gets it as soon as it is reachable",
        node.host, node.port != 0 ? node.port : node.tls_port);
}

static bool poll_change(struct task *task, struct command_call *call) {
    struct catalog_wait *wait = (struct catalog_wait *)task;
    const struct shard_state *state = storages_shards(call->storages);
    if (wait->serial != 0 && state != NULL) take_reply(wait, state);
    const struct shard_record *lagging = wait->serial == 0 ? find_lagging(wait, state) : NULL;
    if (wait->serial == 0 && lagging == NULL) {
        reply_encoded(call->reply, buffer_bytes(&wait->reply));
        return true;
    }
    if (call->waited_us < wait->replica->config.shards.hold_us) return false;
    if (lagging != NULL) {
        reply_lagging(lagging, call->reply);
        return true;
    }
    /* As after any write in doubt, the client's later commands must not overtake it. */
    reply_error(call->reply, "UNKNOWN the shard that owns slot 0 did not answer in time: the "
                             "command may or may not have been executed");
    struct session *session = call->session;
    session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    return true;
}

/* --- JOIN ------------------------------------------------------------------------------------- */

/* A change does not wait for a shard that its own shard has not heard of. */
static bool is_introduced(const struct shard_state *state) {
    for (uint32_t i = 1; i < state->record_count; i++) {
        const struct shard_status *status = &state->records[i].status;
        if (!is_member(state, i) || catalog_is_apart(&state->catalog.head, status)) continue;
        if (!status->knows_receiver ||
            catalog_version_compare(status->catalog_content, state->catalog.head.content) > 0)
            return false;
    }
    return true;
}

/* The group has joined even if a shard is down. */
static bool poll_join(struct task *task, struct command_call *call) {
    const struct catalog_wait *wait = (struct catalog_wait *)task;
    const struct shard_state *state = storages_shards(call->storages);
    if (state != NULL && !is_introduced(state) &&
        call->waited_us < wait->replica->config.shards.report_us)
        return false;
    reply_encoded(call->reply, buffer_bytes(&wait->reply));
    return true;
}

static bool has_catalog_as_member(const struct storages *storages) {
    const struct shard_state *state = storages_shards(storages);
    return state != NULL && shard_state_shares_catalog(state) && is_member(state, SHARD_SELF);
}

/* --- in the apply ----------------------------------------------------------------------------- */

/* Leaves `wait` without a `poll` if its reply is final. */
static void run(struct command_call *call, struct catalog_wait *wait) {
    bool had_catalog = has_catalog_as_member(call->storages);
    enum catalog_outcome outcome = catalog_submit(call, &wait->reply, &wait->serial);
    if (outcome != CATALOG_REPLIED) {
        wait->task.poll = poll_change;
        wait->queued_ms = storages_now_ms(call->storages);
        wait->content = storages_shards(call->storages)->catalog.head.content;
    } else if (!had_catalog && has_catalog_as_member(call->storages) && !call->in_group) {
        wait->task.poll = poll_join;
    }
}

bool catalog_run_command(struct replica *replica, struct session *session,
                         const struct request *request, struct command_call *call) {
    if (storages_shards(call->storages) == NULL && call->command->id != COMMAND_ID_RAFT_SHARDS) {
        storages_run(call);
        return true;
    }
    struct catalog_wait wait = {.task.release = release_wait, .replica = replica};
    run(call, &wait);
    if (wait.task.poll == NULL) reply_encoded(call->reply, buffer_bytes(&wait.reply));
    if (wait.task.poll == NULL || session == NULL) {
        buffer_clear(&wait.reply);
        return true;
    }
    /* The row has `waits`, so nothing was parsed behind the command. */
    CHECK(session->queue.count == 0 && session->task == NULL);
    struct catalog_wait *kept = memory_allocate(sizeof(*kept));
    *kept = wait;
    session->task = &kept->task;
    session_push_local(replica, session, request);
    session_wait_for_last(session);
    return false;
}
