/* load.c: see load.h. */
#include "src/admin/restore/load.h"

#include "src/admin/client/request.h"
#include "src/admin/restore/way_out.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum {
    PIECES_IN_FLIGHT = 8,
    REPLY_TIMEOUT_MS = 30 * 1000,
    PATIENCE_MS = 90 * 1000, /* more than repl-timeout, which ends a lost connection's restore */
    OTHER_RESTORE_MS = 10 * 1000,
    PROGRESS_MS = 2 * 1000,
};

/* NULL unless it has succeeded. */
static const redisReply *receive(struct load *load) {
    const redisReply *reply = connection_receive(load->connection, REPLY_TIMEOUT_MS);
    if (reply != NULL && reply->type != REDIS_REPLY_ERROR) return reply;
    load->error = formatted("%s", reply != NULL ? reply->str : connection_error(load->connection));
    return NULL;
}

static const redisReply *call(struct load *load, const char *const *words) {
    connection_send_words(load->connection, words);
    return receive(load);
}

static bool connect_to_leader(struct load *load) {
    load_disconnect(load);
    struct view view = survey(&load->target);
    const struct node *leader = view_leader(&view, 0);
    if (leader != NULL) load->leader = leader->answer->address;
    view_clear(&view);
    if (leader == NULL) {
        load->error = "no leader can be reached";
        return false;
    }
    struct endpoint endpoint = target_endpoint(&load->target, &load->leader);
    load->connection = connection_open(&endpoint, REPLY_TIMEOUT_MS);
    return call(load, WORDS("RAFT", "BARRIER")) != NULL && load_refresh(load);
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

enum restore_step load_await(struct load *load) {
    int64_t began_ms = connection_now_ms();
    for (bool has_waited = false;; has_waited = true) {
        bool is_known = connect_to_leader(load);
        enum restore_step step =
            is_known ? restore_next_step(load->info, load->id) : RESTORE_STEP_WAIT;
        if (step != RESTORE_STEP_WAIT) return step;
        if (!is_known) fail_if_refused(load);
        if (!has_waited) progress("Waiting for %s", is_known ? "a restore to end" : "a leader");
        bool is_foreign = is_known && load->id == 0;
        if (request_pause(began_ms + (is_foreign ? OTHER_RESTORE_MS : PATIENCE_MS))) continue;
        if (is_foreign)
            fail("wait until hamok status shows that it has ended, and repeat the command",
                 "another restore is running");
        fail(formatted("check hamok status; %s", way_out()), "%s",
             is_known ? "the cluster has not ended the restore" : load->error);
    }
}

bool load_begin(struct load *load, const struct dump *dump) {
    const redisReply *reply =
        call(load, WORDS("RAFT", "RESTORE", "BEGIN", formatted("%lld", (long long)dump->size)));
    load->id = reply == NULL ? 0 : reply->integer;
    if (reply == NULL) fail_if_refused(load);
    return reply != NULL && load_refresh(load);
}

bool load_refresh(struct load *load) {
    const redisReply *reply = call(load, WORDS("INFO", "persistence", "memory", "raft"));
    if (reply != NULL) load->info = bytes_of_text(formatted("%.*s", (int)reply->len, reply->str));
    return reply != NULL;
}

void load_cancel(struct load *load) {
    call(load, WORDS("RAFT", "RESTORE", "CANCEL"));
}

static bool send_piece(struct load *load, struct dump *dump, size_t index) {
    struct bytes piece;
    if (!dump_read(dump, index, &piece)) {
        load->error = dump->error;
        return false;
    }
    struct bytes words[] = {BYTES("RAFT"),
                            BYTES("RESTORE"),
                            BYTES("DATA"),
                            bytes_of_text(formatted("%lld", (long long)load->id)),
                            bytes_of_text(formatted("%zu", index * DUMP_PIECE_BYTES)),
                            piece};
    connection_send(load->connection, words, COUNT_OF(words));
    return true;
}

bool load_send(struct load *load, struct dump *dump) {
    progress("Sending %lld MB", megabytes(dump->size));
    int64_t shown_ms = connection_now_ms();
    size_t count = dump_piece_count(dump);
    for (size_t sent = 0, answered = 0; answered < count; answered++) {
        for (; sent < count && sent - answered < PIECES_IN_FLIGHT; sent++)
            if (!send_piece(load, dump, sent)) return false;
        if (receive(load) == NULL) return false;
        if (connection_now_ms() - shown_ms < PROGRESS_MS) continue;
        shown_ms = connection_now_ms();
        progress("Sent %lld of %lld MB", megabytes((int64_t)answered * DUMP_PIECE_BYTES),
                 megabytes(dump->size));
    }
    return true;
}

void load_disconnect(struct load *load) {
    connection_close(load->connection);
    load->connection = NULL;
}

bool load_is_in(const struct load *load, const char *state) {
    return text_is(text_field(load->info, "restore_state"), state);
}
