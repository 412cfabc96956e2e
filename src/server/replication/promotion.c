/* promotion.c: see promotion.h. */
#include "src/server/replication/promotion.h"

#include "base/memory.h"
#include "src/replica/state/task.h"
#include "src/server/cluster/status.h"
#include "src/server/replication/promotion_guard.h"
#include "src/server/replication/source.h"
#include "src/server/state/submission.h"

enum { TRANSFER_ELECTIONS = 4 }; /* election timeouts for which leadership is awaited */

enum promotion_step { STEP_LOG, STEP_END, STEP_TRANSFER, STEP_DONE };

struct promotion {
    struct task task;
    struct promotion *next;
    bool is_awaited; /* a session holds the task */
    enum promotion_step step;
    bool is_applied; /* the command is; unknown for one in a transaction */
    bool is_delayed; /* it takes over for a command that has ended without leadership */
    uint64_t deadline_us, retry_us, operation;
    struct buffer error; /* with a terminating zero; empty: none */
};

static struct promotion *create(struct server *server, enum promotion_step step) {
    struct promotion *promotion = memory_allocate_zeroed(sizeof(*promotion));
    promotion->step = step;
    promotion->deadline_us =
        clock_us() + (uint64_t)CONFIG_NUMBER(&server->config, RAFT_SEALED_TIMEOUT) * 1000;
    promotion->next = server->promotions;
    server->promotions = promotion;
    return promotion;
}

static void destroy(struct server *server, struct promotion *promotion) {
    struct promotion **at = &server->promotions;
    while (*at != promotion)
        at = &(*at)->next;
    *at = promotion->next;
    buffer_clear(&promotion->error);
    memory_release(promotion);
}

static void fail(struct promotion *promotion, const char *prefix, struct bytes text) {
    buffer_append_bytes(&promotion->error, bytes_of_text(prefix));
    buffer_append_bytes(&promotion->error, text);
    buffer_append_byte(&promotion->error, '\0');
    promotion->step = STEP_DONE;
}

static void note_applied(void *context, struct bytes reply) {
    struct promotion *promotion = context;
    promotion->is_applied = true;
    promotion->step = STEP_END;
    if (reply.data[0] == '-') fail(promotion, "", bytes_slice(reply, 1, SIZE_MAX));
}

static bool poll_promotion(struct task *task, struct command_call *call) {
    const struct promotion *promotion = (struct promotion *)task;
    if (promotion->step != STEP_DONE) return false;
    if (promotion->error.size > 0)
        reply_error(call->reply, promotion->error.data);
    else
        reply_ok(call->reply);
    return true;
}

/* promotions_tend() frees it when it has ended. */
static void release_promotion(struct task *task) {
    ((struct promotion *)task)->is_awaited = false;
}

void promotion_begin(struct server *server, struct command_call *call, const struct bytes *args,
                     uint32_t count) {
    struct promotion *promotion = create(server, STEP_LOG);
    promotion->task = (struct task){.poll = poll_promotion, .release = release_promotion};
    promotion->is_awaited = true;
    (void)server_submit(server, args, count, note_applied, promotion);
    task_start(call, &promotion->task);
}

void promotion_expect(struct server *server) {
    for (const struct promotion *other = server->promotions; other != NULL; other = other->next)
        if (other->step == STEP_END && !other->is_applied) return;
    (void)create(server, STEP_END);
}

static void begin_transfer(struct server *server, struct promotion *promotion) {
    promotion->step = STEP_TRANSFER;
    promotion->deadline_us =
        clock_us() + TRANSFER_ELECTIONS * replica_timing(server->replica).election_us;
}

static void await_end(struct server *server, struct promotion *promotion) {
    const struct source_state *source = server_source(server);
    if (!source_is_followed(source)) {
        promotion_guard_note_promoted(server);
        begin_transfer(server, promotion);
    } else if (promotion->is_applied && source->phase != SOURCE_ENDING) {
        fail(promotion, "ERR the cluster is still read-only: ",
             source->error[0] == '\0' ? BYTES("another REPLICAOF was sent")
                                      : bytes_of_text(source->error));
    } else if (clock_us() >= promotion->deadline_us) {
        fail(promotion, "UNKNOWN ",
             BYTES("the following has not ended yet: see source_state in INFO"));
    }
}

bool promotion_is_active(const struct server *server) {
    return server->promotions != NULL;
}

bool promotion_awaits_leadership(const struct server *server) {
    for (const struct promotion *each = server->promotions; each != NULL; each = each->next)
        if (each->is_delayed && each->step != STEP_DONE) return true;
    return false;
}

static bool overrides_priority(const struct server *server) {
    return CONFIG_NUMBER(&server->config, REPLICA_PRIORITY) == 0 &&
           CONFIG_NUMBER(&server->config, RAFT_PRIORITY) != 0;
}

/* The command succeeds even if another node keeps leading. */
static void await_leadership(struct server *server, struct promotion *promotion) {
    struct replica_answer answer;
    bool is_refused = replica_operation_answered(server->replica, promotion->operation, &answer) &&
                      answer.refusal != RAFT_REFUSED_NONE;
    bool was_last_choice =
        CONFIG_NUMBER(&server->config, REPLICA_PRIORITY) == 0 || promotion->is_delayed;
    if (is_refused && answer.refusal == RAFT_REFUSED_UNFIT && was_last_choice &&
        CONFIG_NUMBER(&server->config, RAFT_PRIORITY) != 0) {
        /* The leader learns of the change from a later heartbeat response. */
        replica_operation_forget(server->replica, promotion->operation);
        promotion->operation = 0;
        promotion->retry_us = clock_us() + replica_timing(server->replica).heartbeat_us;
    } else if (status_is_leader(server) || status_is_promoted(server) || is_refused ||
               clock_us() >= promotion->deadline_us) {
        replica_operation_forget(server->replica, promotion->operation);
        promotion->step = STEP_DONE;
    } else if (promotion->operation == 0 && clock_us() >= promotion->retry_us) {
        promotion->operation = replica_operate(
            server->replica,
            &(struct replica_operation){.kind = REPLICA_TRANSFER, .node = server->identity.id});
    }
}

void promotions_tend(struct server *server) {
    if (UNLIKELY(promotion_guard_take_failover(server))) {
        begin_transfer(server, create(server, STEP_TRANSFER));
        server->promotions->is_delayed = true;
    }
    struct promotion *next;
    for (struct promotion *promotion = server->promotions; promotion != NULL; promotion = next) {
        next = promotion->next;
        if (promotion->step == STEP_END) await_end(server, promotion);
        if (promotion->step == STEP_TRANSFER) await_leadership(server, promotion);
        /* The oldest one stays for promotion_is_active(). */
        bool stays = next == NULL && overrides_priority(server) && status_is_leader(server);
        if (promotion->step == STEP_DONE && !promotion->is_awaited && !stays)
            destroy(server, promotion);
    }
}

void promotions_clear(struct server *server) {
    while (server->promotions != NULL)
        destroy(server, server->promotions);
}
