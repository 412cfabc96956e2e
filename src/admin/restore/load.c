/* load.c: see load.h. */
#include "src/admin/restore/load.h"

#include "base/memory.h"
#include "src/admin/client/request.h"
#include "src/admin/restore/way_out.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum {
    SHARDS_MAX = 256,
    PIECES_IN_FLIGHT = 8,
    REPLY_TIMEOUT_MS = 30 * 1000,
    PATIENCE_MS = 90 * 1000, /* more than repl-timeout, which ends a lost connection's restore */
    OTHER_RESTORE_MS = 10 * 1000,
    OBSTACLE_MS = 30 * 1000,
    PROGRESS_MS = 2 * 1000,
    KEEP_ALIVE_MS = 500,
};

/* --- Requests --------------------------------------------------------------------------------- */

static struct load_shard *end_of(const struct load *load) {
    return load->shards + load->view->shard_count;
}

static const char *decimal(int64_t number) {
    return formatted("%lld", (long long)number);
}

/* NULL unless it is a reply of success. */
static const redisReply *accept(struct load *load, const struct load_shard *shard,
                                const redisReply *reply) {
    if (reply != NULL && reply->type != REDIS_REPLY_ERROR) return reply;
    load->error = formatted("%s", reply != NULL ? reply->str : connection_error(shard->connection));
    return NULL;
}

static const redisReply *call(struct load *load, const struct load_shard *shard,
                              const char *const *words) {
    return accept(load, shard, connection_call(shard->connection, REPLY_TIMEOUT_MS, words));
}

static void fail_if_refused(const struct load *load) {
    struct bytes error = bytes_of_text(load->error);
    if (request_is_temporary(load->error)) return;
    if (text_skip(&error, "NOPERM"))
        fail(formatted("%s; %s", failure_advice(FAILURE_PERMISSION), way_out()), "%s", load->error);
    if (text_skip(&error, "ERR "))
        fail(formatted("remove that cause; %s", way_out()), "the cluster refuses: %.*s",
             SPAN(error));
}

static bool refresh(struct load *load) {
    for (struct load_shard *shard = load->shards; shard < end_of(load); shard++) {
        const redisReply *reply = call(load, shard, WORDS("INFO", "persistence", "memory", "raft"));
        if (reply == NULL) return false;
        shard->info = bytes_of_text(formatted("%.*s", (int)reply->len, reply->str));
    }
    return true;
}

bool load_keep_alive(struct load *load) {
    if (!refresh(load)) return false;
    load->error = "the cluster has resumed its writes";
    for (struct load_shard *shard = load->shards; shard < end_of(load); shard++)
        if (restore_outcome(shard->info, shard->id, false) != OUTCOME_RUNNING) return false;
    return true;
}

/* --- Connecting ------------------------------------------------------------------------------- */

static void disconnect(struct load *load) {
    for (struct load_shard *shard = load->shards; shard < end_of(load); shard++) {
        connection_close(shard->connection);
        shard->connection = NULL;
    }
}

void load_clear(struct load *load) {
    disconnect(load);
    memory_release(load->shards);
    *load = (struct load){load->target, load->view};
}

static bool connect_to_leader(struct load *load, size_t index, const struct view *view) {
    struct load_shard *shard = &load->shards[index];
    const struct node *earlier = view_leader(load->view, index);
    struct bytes id = answer_field(earlier->answer, "cluster_shard_id");
    for (size_t i = 0; i < view->shard_count; i++) {
        const struct node *leader = view_leader(view, i);
        if (leader == NULL || !bytes_equal(answer_field(leader->answer, "cluster_shard_id"), id))
            continue;
        shard->leader = leader->answer->address;
        struct endpoint endpoint = target_endpoint(&load->target, &shard->leader);
        shard->connection = connection_open(&endpoint, REPLY_TIMEOUT_MS);
        return call(load, shard, WORDS("RAFT", "BARRIER")) != NULL;
    }
    load->error = formatted("no leader can be reached in the group of %s", earlier->name);
    return false;
}

static bool connect_to_leaders(struct load *load) {
    disconnect(load);
    struct view view = survey(&load->target);
    bool is_connected = true;
    for (size_t i = 0; i < load->view->shard_count && is_connected; i++)
        is_connected = connect_to_leader(load, i, &view);
    view_clear(&view);
    return is_connected && refresh(load);
}

/* The outcome that matters most. `is_foreign`: it is about a restore that is not ours. */
static enum restore_outcome read_outcome(struct load *load, bool *is_foreign) {
    enum restore_outcome worst = OUTCOME_OVER;
    for (struct load_shard *shard = load->shards; shard < end_of(load); shard++) {
        enum restore_outcome outcome = restore_outcome(shard->info, shard->id, load->has_resumed);
        if (outcome <= worst) continue;
        worst = outcome;
        *is_foreign = shard->id == 0;
        load->error = formatted("%.*s", SPAN(text_field(shard->info, "restore_error")));
    }
    return worst;
}

enum restore_outcome load_await(struct load *load) {
    if (load->shards == NULL)
        load->shards = memory_allocate_zeroed(load->view->shard_count * sizeof(*load->shards));
    int64_t began_ms = connection_now_ms();
    for (bool has_waited = false;; has_waited = true) {
        bool is_known = connect_to_leaders(load), is_foreign = false;
        enum restore_outcome outcome = is_known ? read_outcome(load, &is_foreign) : OUTCOME_RUNNING;
        if (outcome != OUTCOME_RUNNING) return outcome;
        if (!is_known) fail_if_refused(load);
        if (!has_waited) progress("Waiting for %s", is_known ? "a restore to end" : "a leader");
        if (request_pause(began_ms + (is_foreign ? OTHER_RESTORE_MS : PATIENCE_MS))) continue;
        if (is_foreign)
            fail("wait until hamok status shows that it has ended, and repeat the command",
                 "another restore is running");
        fail(formatted("check hamok status; %s", way_out()), "%s",
             is_known ? "the cluster has not ended the restore" : load->error);
    }
}

/* --- Sending the parts ------------------------------------------------------------------------ */

static bool send_piece(struct load *load, struct load_shard *shard, struct dump *dump) {
    struct bytes piece;
    if (!dump_read(dump, shard->sent, &piece)) {
        load->error = dump->error;
        load->is_hopeless = true;
        return false;
    }
    struct bytes words[] = {BYTES("RAFT"),
                            BYTES("RESTORE"),
                            BYTES("DATA"),
                            bytes_of_text(decimal(shard->id)),
                            bytes_of_text(decimal((int64_t)shard->sent++ * DUMP_PIECE_BYTES)),
                            piece};
    connection_send(shard->connection, words, COUNT_OF(words));
    shard->awaited++;
    return true;
}

/* Takes the replies that have arrived, and sends as many pieces, without waiting. */
static bool pump(struct load *load, struct load_shard *shard, struct dump *dump) {
    for (const redisReply *reply; (reply = connection_take(shard->connection)) != NULL ||
                                  connection_failure(shard->connection) != FAILURE_NONE;
         shard->awaited--)
        if (accept(load, shard, reply) == NULL) return false;
    while (shard->sent < dump_piece_count(dump) && shard->awaited < PIECES_IN_FLIGHT)
        if (!send_piece(load, shard, dump)) return false;
    return true;
}

/* A shard that has all of its part must not time out while the others load. */
static void wake_idle_shards(struct load *load) {
    for (struct load_shard *shard = load->shards; shard < end_of(load); shard++) {
        if (shard->awaited > 0) continue;
        connection_send_words(shard->connection, WORDS("INFO", "persistence"));
        shard->awaited++;
    }
}

static bool send_parts(struct load *load, struct parts *parts) {
    struct connection *connections[SHARDS_MAX];
    int64_t size = 0, shown_ms = connection_now_ms(), kept_ms = shown_ms;
    for (size_t i = 0; i < parts->count; i++) {
        load->shards[i].sent = load->shards[i].awaited = 0;
        connections[i] = load->shards[i].connection;
        size += parts->at[i].dump.size;
    }
    progress("Sending %lld MB", megabytes(size));
    for (;; connection_poll(connections, parts->count, KEEP_ALIVE_MS)) {
        size_t sent = 0, awaited = 0;
        for (size_t i = 0; i < parts->count; i++) {
            if (!pump(load, &load->shards[i], &parts->at[i].dump)) return false;
            sent += load->shards[i].sent;
            awaited += load->shards[i].awaited;
        }
        if (awaited == 0) return true;
        int64_t now_ms = connection_now_ms(), sent_bytes = (int64_t)sent * DUMP_PIECE_BYTES;
        if (now_ms - kept_ms >= KEEP_ALIVE_MS) {
            kept_ms = now_ms;
            wake_idle_shards(load);
        }
        if (now_ms - shown_ms < PROGRESS_MS) continue;
        shown_ms = now_ms;
        progress("Sent %lld of %lld MB", megabytes(sent_bytes < size ? sent_bytes : size),
                 megabytes(size));
    }
}

/* --- The other steps -------------------------------------------------------------------------- */

/* The owner of slot 0 comes first, so that only one of two restores gets further. */
static bool pause_shards(struct load *load) {
    load->has_resumed = false;
    for (struct load_shard *shard = load->shards; shard < end_of(load); shard++)
        shard->id = 0;
    for (struct load_shard *shard = load->shards; shard < end_of(load); shard++) {
        const redisReply *reply = call(load, shard, WORDS("RAFT", "RESTORE", "PAUSE"));
        if (reply == NULL) {
            fail_if_refused(load);
            return false;
        }
        shard->id = reply->integer;
    }
    return true;
}

/* `parts` is only for DELETE, and `replies` may be NULL. */
static bool call_all(struct load *load, const char *step, const struct parts *parts, int64_t file,
                     struct bytes *replies) {
    size_t count = load->view->shard_count;
    for (size_t i = 0; i < count; i++)
        connection_send_words(load->shards[i].connection,
                              WORDS("RAFT", "RESTORE", step, decimal(load->shards[i].id),
                                    parts == NULL ? NULL : decimal(parts->at[i].dump.size),
                                    decimal(file)));
    for (size_t i = 0; i < count; i++) {
        const struct load_shard *shard = &load->shards[i];
        const redisReply *reply =
            accept(load, shard, connection_receive(shard->connection, REPLY_TIMEOUT_MS));
        if (reply == NULL) return false;
        if (replies != NULL) replies[i] = bytes_of(reply->str, reply->len);
    }
    return true;
}

static bool read_states(struct load *load, struct barrier *barrier) {
    struct bytes states[SHARDS_MAX];
    int64_t deadline_ms = connection_now_ms() + OBSTACLE_MS;
    do {
        if (!call_all(load, "STATE", NULL, 0, states)) return false;
        barrier_advance(barrier, states, (uint8_t)load->view->shard_count);
        if (barrier->obstacle == NULL) return true;
    } while (request_pause(deadline_ms));
    load->error = barrier->obstacle;
    load->is_hopeless = true;
    return false;
}

bool load_resume(struct load *load) {
    load->has_resumed = true;
    return call_all(load, "RESUME", NULL, 0, NULL);
}

bool load_step(struct load *load, struct barrier *barrier, struct parts *parts) {
    bool is_done = true;
    switch (barrier->step) {
    case BARRIER_PAUSE:
        is_done = pause_shards(load);
        break;
    case BARRIER_STATE:
        return read_states(load, barrier);
    case BARRIER_HOLD:
        is_done = call_all(load, "HOLD", NULL, 0, NULL);
        break;
    case BARRIER_DELETE:
        is_done = call_all(load, "DELETE", parts, barrier->file, NULL);
        break;
    case BARRIER_LOAD:
        is_done = send_parts(load, parts);
        break;
    case BARRIER_RESUME:
        is_done = load_resume(load);
        break;
    case BARRIER_AGAIN:
        load->error = "an earlier restore had to be finished first";
        return false;
    case BARRIER_BACK_UP:
    case BARRIER_DONE:
        break;
    }
    if (is_done) barrier_advance(barrier, NULL, 0);
    return is_done;
}
