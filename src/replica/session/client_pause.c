/* client_pause.c: what CLIENT PAUSE stops, on the client's node.
 *
 * Whoever has applied the pause lets no such command into the log. But batches may be on their way
 * that were sealed before: their headers lack the number of this pause, and every node skips them
 * alike. So they have certainly not been done, and the node that they came from takes them apart:
 * what the pause stops it keeps until the end, with all that the same clients sent behind it; the
 * rest goes into its next batch. No client hears an error.
 *
 * A client's commands must keep their order. So the node seals nothing until all those batches are
 * back, and only then divides their commands, followed by those of the open batch. From then on,
 * a client's postponed commands are later than any of its commands that are open or in flight. */
#include "src/replica/session/session_internal.h"
#include "src/replica/state/request_record.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/cut_state.h"

static const struct pause *pause_of(const struct replica *replica) {
    return storages_pause(replica->storages);
}

bool replica_postpones(const struct replica *replica, uint32_t flags) {
    const struct pause *pause = pause_of(replica);
    return UNLIKELY(pause->mode != PAUSE_NONE) && (flags >> 8 & 0xff) != (pause->count & 0xff);
}

static bool stops_command(const struct replica *replica, uint32_t user,
                          const struct command *command, struct bytes first) {
    uint8_t mode = pause_of(replica)->mode;
    /* CLIENT PAUSE never stops the admin socket, but the hold of a cut stops every write. */
    if (user == USER_OPERATOR)
        mode = cut_is_holding(storages_cuts(replica->storages)) ? PAUSE_WRITE : PAUSE_NONE;
    if (!pause_stops(mode, command)) return false;
    return mode == PAUSE_ALL || command->only_reads == NULL ||
           !command->only_reads(replica->storages, first);
}

static bool stops_record(const struct replica *replica, const struct command_record *record) {
    const struct command *command = command_by_id(replica->config.registry, record->id);
    return command != NULL &&
           stops_command(replica, record->user, command, command_record_first_argument(record));
}

static bool stops_transaction(const struct replica *replica, const struct session *session) {
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct command_record record; command_record_take(&rest, &record);) {
        record.user = session->user;
        if (stops_record(replica, &record)) return true;
    }
    return false;
}

/* These commands must not fail for a temporary reason. After a refused MULTI, for example, the
 * commands that the client has pipelined behind it would run outside a transaction. */
static bool delimits_transaction(const struct command *command) {
    return command->id == ID_MULTI || command->id == ID_DISCARD || command->id == ID_UNWATCH;
}

struct verdict check_paused_request(struct replica *replica, const struct session *session,
                                    const struct request *request) {
    const struct command *command = request->command;
    struct bytes first = request->count > 1 ? request->args[1] : (struct bytes){0};
    bool stops =
        stops_command(replica, session->user, command, first) ||
        (session_executes_transaction(session, command) && stops_transaction(replica, session));
    if (!stops) return verdict_run();
    if (!replica_is_cut_off(replica)) return verdict_wait(REASON_CLIENT_PAUSE);
    /* A partitioned node would never learn that the pause has ended. */
    if (delimits_transaction(command) || strcmp(command->name, "info") == 0) return verdict_run();
    return verdict_refuse(REASON_UNAVAILABLE, replica_unavailable_error(replica));
}

/* Whether the record that `body` begins with is stopped, with its group if it opens one; `records`:
 * how many that are. */
static bool is_stopped(const struct replica *replica, struct bytes body, uint32_t *records) {
    struct command_record record;
    uint32_t left = 1;
    bool stopped = false;
    *records = 0;
    for (; left > 0; left--) {
        enum error error = command_record_read(body, &record);
        CHECK(error == ERROR_NONE);
        if (record.flags & RECORD_GROUP) left += record.count;
        stopped |= stops_record(replica, &record);
        body = bytes_slice(body, record.size, SIZE_MAX);
        *records += 1;
    }
    return stopped;
}

/* Moves a record and its group, `records` in all, to the end of `to`. */
static void move_records(struct batch *to, struct batch *from, uint32_t at, struct bytes *body,
                         uint32_t records) {
    for (uint32_t i = at; i < at + records; i++) {
        struct command_record record;
        enum error error = command_record_read(*body, &record);
        CHECK(error == ERROR_NONE);
        batch_append_copy(to, bytes_slice(*body, 0, record.size), from->slots[i].session);
        from->slots[i].session = NULL;
        *body = bytes_slice(*body, record.size, SIZE_MAX);
    }
}

/* Returns the number of its first command, and removes an allowance from `body`: the next batch has
 * its own. */
static uint32_t skip_allowance(const struct batch *batch, struct bytes *body) {
    if (batch->has_allowance) *body = bytes_slice(*body, load_u32(body->data), SIZE_MAX);
    return batch->has_allowance;
}

/* Not in the proposer's chunk, which may hold the records that are being moved. */
static struct batch *new_open_batch(struct replica *replica) {
    if (replica->proposer.open == NULL)
        deferral_open_batch(replica,
                            proposer_open_batch_apart(&replica->proposer, replica->now.now_us));
    return replica->proposer.open;
}

void replica_postpone_batch(struct replica *replica, struct batch *batch) {
    /* Commands that an earlier pause holds are later than these. Nothing is sealed meanwhile. */
    if (replica->proposer.postponed_come_last) replica_release_postponed(replica);
    for (uint32_t i = 0; i < batch->count; i++)
        if (batch->slots[i].session != NULL)
            reply_queue_unseal_one_write(&batch->slots[i].session->queue);
    batch_take_records(proposer_postpone(&replica->proposer, false, replica->now.now_us), batch,
                       batch->has_allowance);
}

static void drop_records(struct batch *batch, uint32_t at, struct bytes *body, uint32_t records) {
    for (uint32_t i = at; i < at + records; i++) {
        if (batch->slots[i].session != NULL) session_let_go(batch->slots[i].session);
        batch->slots[i].session = NULL;
        *body = bytes_slice(*body, load_u32(body->data), SIZE_MAX);
    }
}

/* Whether `body` begins with the RESET of a client whose earlier commands are postponed. */
static bool resets_postponed_client(const struct replica *replica, struct bytes body) {
    struct command_record record;
    enum error error = command_record_read(body, &record);
    CHECK(error == ERROR_NONE);
    if (record.id != RECORD_CLIENT_GONE) return false;
    const struct session *session = replica_find_session(replica, record.client);
    return session != NULL && session->is_postponed;
}

/* Moves each command to the open batch, or to the postponed ones if the pause `holds` it. Drops the
 * commands of clients that have left, like any that are not sealed. Destroys `batch`, which may be
 * NULL. */
static void take_apart(struct replica *replica, struct batch *batch, bool holds) {
    if (batch == NULL) return;
    struct bytes body = batch_body(batch);
    uint32_t records;
    for (uint32_t at = skip_allowance(batch, &body); at < batch->count; at += records) {
        struct session *session = batch->slots[at].session;
        bool waits = is_stopped(replica, body, &records) && holds;
        if (session != NULL && session->closed) {
            drop_records(batch, at, &body, records);
            continue;
        }
        if (session != NULL)
            waits = session->is_postponed |= waits;
        else
            waits |= resets_postponed_client(replica, body);
        struct batch *to = waits ? proposer_postpone(&replica->proposer, true, replica->now.now_us)
                                 : new_open_batch(replica);
        move_records(to, batch, at, &body, records);
    }
    batch_destroy(batch);
}

static void go_on(struct replica *replica, struct session *session) {
    session->is_postponed = false;
    if (!session->holds || session->queue.waiting > 0) return;
    session->holds = false;
    session_pause(replica, session); /* What it sent behind is parsed with this turn's end. */
}

/* Divides all unsealed commands anew, the older ones first. */
static void sort_unsealed(struct replica *replica, bool holds) {
    const struct batch *postponed = replica->proposer.postponed;
    for (uint32_t i = 0; postponed != NULL && i < postponed->count; i++)
        if (postponed->slots[i].session != NULL) go_on(replica, postponed->slots[i].session);
    struct unsealed_batches unsealed = proposer_take_unsealed(&replica->proposer);
    take_apart(replica, unsealed.older, holds);
    take_apart(replica, unsealed.newer, holds);
}

void replica_tend_pause(struct replica *replica) {
    const struct pause *pause = pause_of(replica);
    bool has_begun = pause->count != replica->pause_seen;
    if (has_begun && replica->leading) replica->notify_nodes = UINT32_MAX; /* idle ones, too */
    if (has_begun && replica->proposer.inflight_count > 0) return;
    replica->pause_seen = pause->count;
    if (pause->mode == PAUSE_NONE)
        replica_release_postponed(replica);
    else if (has_begun)
        sort_unsealed(replica, true);
}

void replica_release_postponed(struct replica *replica) {
    if (replica->proposer.postponed != NULL) sort_unsealed(replica, false);
}
