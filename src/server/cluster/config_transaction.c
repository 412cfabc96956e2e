/* config_transaction.c: see config_transaction.h. */
#include "src/server/cluster/config_transaction.h"

#include "base/memory.h"
#include "src/replica/state/task.h"
#include "src/server/state/memory_release.h"
#include "src/server/state/process_memory.h"
#include "src/server/state/submission.h"

/* Freed when the log has replied and the session has released the task, in either order. */
struct config_transaction {
    struct task task;
    struct server *server;
    struct submission *submission; /* NULL: the log has replied */
    bool is_released;
    bool fences;                 /* it sets min-replicas-to-write */
    struct config before, after; /* the node's, without and with its part */
    config_transaction_undo *undo;
    struct buffer limit;        /* the value of maxmemory, if it is still to be submitted */
    struct buffer reply;        /* a line of RESP, with a zero byte instead of its end */
    enum session_ending ending; /* of the client's connection after that reply */
};

static void destroy(void *context) {
    struct config_transaction *transaction = context;
    config_clear(&transaction->before);
    config_clear(&transaction->after);
    buffer_clear(&transaction->limit);
    buffer_clear(&transaction->reply);
    memory_release(transaction);
}

static void finish(void *context, struct bytes reply) {
    (void)reply;
    struct config_transaction *transaction = context;
    transaction->submission = NULL;
    if (transaction->is_released) destroy(transaction);
}

static void submit_next(struct config_transaction *transaction, const struct bytes *args,
                        uint32_t count, void (*done)(void *context, struct bytes reply)) {
    transaction->submission = server_submit(transaction->server, args, count, done, transaction);
    if (transaction->is_released) submission_on_abandon(transaction->submission, destroy);
}

static void note_reply(void *context, struct bytes reply) {
    struct config_transaction *transaction = context;
    if (transaction->reply.size == 0 || submission_has_failed(reply)) {
        transaction->reply.size = 0;
        buffer_append_bytes(&transaction->reply, reply);
        buffer_append_byte(&transaction->reply, '\0');
    }
    if (transaction->limit.size > 0 && !submission_has_failed(reply)) {
        const struct bytes args[] = {BYTES("raft"), BYTES("set"), BYTES("maxmemory"),
                                     buffer_bytes(&transaction->limit)};
        submit_next(transaction, args, COUNT_OF(args), note_reply);
        transaction->limit.size = 0;
        return;
    }
    transaction->ending = submission_ending(transaction->submission);
    if (submission_has_failed(reply))
        transaction->undo(transaction->server, &transaction->before, &transaction->after);
    /* Followers would accept writes until the next heartbeat tells them of the commit. This entry
     * changes nothing, but tells them now. */
    const struct bytes nothing[] = {BYTES("raft"), BYTES("set"), BYTES("nx"),
                                    BYTES("min-replicas-to-write"), BYTES("0")};
    if (transaction->fences && !submission_has_failed(reply))
        submit_next(transaction, nothing, COUNT_OF(nothing), finish);
    else
        finish(transaction, reply);
}

static bool poll_transaction(struct task *task, struct command_call *call) {
    const struct config_transaction *transaction = (struct config_transaction *)task;
    struct session *session = call->session;
    if (transaction->submission != NULL) return false;
    server_look_at_memory(transaction->server); /* The next command must see a new maxmemory. */
    process_memory_report_room(transaction->server);
    if (transaction->reply.data[0] == '-')
        reply_error(call->reply, transaction->reply.data + 1);
    else
        reply_ok(call->reply);
    session_end(session, transaction->ending);
    return true;
}

static void release_transaction(struct task *task) {
    struct config_transaction *transaction = (struct config_transaction *)task;
    transaction->is_released = true;
    if (transaction->submission == NULL)
        destroy(transaction);
    else
        submission_on_abandon(transaction->submission, destroy);
}

void config_transaction_begin(struct server *server, struct command_call *call,
                              const struct config *before, config_transaction_undo *undo,
                              bool sets_limit_last) {
    struct config_transaction *transaction = memory_allocate_zeroed(sizeof(*transaction));
    transaction->task = (struct task){.poll = poll_transaction, .release = release_transaction};
    transaction->server = server;
    transaction->undo = undo;
    config_init(&transaction->before);
    config_copy(&transaction->before, before);
    config_init(&transaction->after);
    config_copy(&transaction->after, &server->config);
    enum { WITH_ONE_PAIR = 4 };
    uint32_t count = call->instead_count;
    for (uint32_t i = 2; i < count; i += 2)
        transaction->fences |=
            config_find(call->instead_args[i]) == CONFIG_MIN_REPLICAS_TO_WRITE_ROW;
    if (sets_limit_last && count > WITH_ONE_PAIR) {
        count -= 2;
        CHECK(bytes_equal(call->instead_args[count], BYTES("maxmemory")));
        buffer_append_bytes(&transaction->limit, call->instead_args[count + 1]);
    }
    transaction->submission =
        server_submit(server, call->instead_args, count, note_reply, transaction);
    call->instead = NULL;
    task_start(call, &transaction->task);
}
