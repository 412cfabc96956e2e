/* promotion.c: see promotion.h. */
#include "src/server/replication/promotion.h"

#include "base/memory.h"
#include "src/server/cluster/status.h"
#include "src/server/replication/source.h"

enum { TRANSFER_ELECTIONS = 4 }; /* election timeouts for which leadership is awaited */

enum promotion_step { STEP_LOG, STEP_END, STEP_TRANSFER, STEP_DONE };

struct promotion {
    struct promotion *next;
    const struct session *client; /* NULL: no reply is wanted */
    const struct session *own;    /* in STEP_LOG */
    enum promotion_step step;
    bool is_applied; /* the command is; unknown for one in a transaction */
    uint64_t deadline_us, operation;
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

void promotion_begin(struct server *server, const struct session *client, const struct bytes *args,
                     uint32_t count) {
    struct promotion *promotion = create(server, STEP_LOG);
    promotion->client = client;
    promotion->own = server_propose(server, args, count);
}

void promotion_expect(struct server *server) {
    for (const struct promotion *other = server->promotions; other != NULL; other = other->next)
        if (other->step == STEP_END && !other->is_applied) return;
    (void)create(server, STEP_END);
}

struct promotion *promotion_of(const struct server *server, const struct session *client) {
    struct promotion *promotion = server->promotions;
    while (promotion != NULL && promotion->client != client)
        promotion = promotion->next;
    return promotion;
}

void promotion_reply(struct promotion *promotion, struct command_call *call) {
    call->later = promotion->step != STEP_DONE;
    if (call->later) return;
    if (promotion->error.size > 0)
        reply_error(call->reply, promotion->error.data);
    else
        reply_ok(call->reply);
    destroy(((const struct session *)call->session)->server, promotion);
}

static void fail(struct promotion *promotion, const char *prefix, struct bytes text) {
    buffer_append_bytes(&promotion->error, bytes_of_text(prefix));
    buffer_append_bytes(&promotion->error, text);
    buffer_append_byte(&promotion->error, '\0');
    promotion->step = STEP_DONE;
}

bool promotions_take_reply(struct server *server, struct session *session) {
    struct promotion *promotion = server->promotions;
    while (promotion != NULL && promotion->own != session)
        promotion = promotion->next;
    if (promotion == NULL) return false;
    struct bytes reply = buffer_bytes(&session->output);
    promotion->own = NULL;
    promotion->is_applied = true;
    promotion->step = STEP_END;
    if (reply.size < 3)
        fail(promotion, "UNKNOWN ", BYTES("REPLICAOF NO ONE may have been executed"));
    else if (reply.data[0] == '-')
        fail(promotion, "", bytes_slice(reply, 1, reply.size - 3));
    replica_client_close(server->replica, session);
    return true;
}

static void await_end(struct server *server, struct promotion *promotion) {
    const struct source_state *source = server_source(server);
    if (!source_is_followed(source)) {
        promotion->step = STEP_TRANSFER;
        promotion->deadline_us =
            clock_us() + TRANSFER_ELECTIONS * replica_timing(server->replica).election_us;
    } else if (promotion->is_applied && source->phase != SOURCE_ENDING) {
        fail(promotion, "ERR the cluster is still read-only: ",
             source->error[0] == '\0' ? BYTES("another REPLICAOF was sent")
                                      : bytes_of_text(source->error));
    } else if (clock_us() >= promotion->deadline_us) {
        fail(promotion, "UNKNOWN ",
             BYTES("the following has not ended yet: see source_state in INFO"));
    }
}

/* Every node accepts writes by now, so the command succeeds even if another node keeps leading. */
static void await_leadership(struct server *server, struct promotion *promotion) {
    struct replica_answer answer;
    bool is_refused = replica_operation_answered(server->replica, promotion->operation, &answer) &&
                      answer.refusal != RAFT_REFUSED_NONE;
    if (status_is_leader(server) || is_refused || clock_us() >= promotion->deadline_us) {
        replica_operation_forget(server->replica, promotion->operation);
        promotion->step = STEP_DONE;
    } else if (promotion->operation == 0) {
        promotion->operation = replica_operate(
            server->replica,
            &(struct replica_operation){.kind = REPLICA_TRANSFER, .node = server->identity.id});
    }
}

void promotions_tend(struct server *server) {
    struct promotion *next;
    for (struct promotion *promotion = server->promotions; promotion != NULL; promotion = next) {
        next = promotion->next;
        if (promotion->step == STEP_END) await_end(server, promotion);
        if (promotion->step == STEP_TRANSFER) await_leadership(server, promotion);
        if (promotion->step == STEP_DONE && promotion->client == NULL) destroy(server, promotion);
    }
}

void promotions_forget(struct server *server, const struct session *client) {
    struct promotion *promotion = promotion_of(server, client);
    if (promotion != NULL) promotion->client = NULL;
}

void promotions_clear(struct server *server) {
    while (server->promotions != NULL)
        destroy(server, server->promotions);
}
