/* config_transaction.c: see config_transaction.h. */
#include "src/server/cluster/config_transaction.h"

#include "base/memory.h"

struct config_transaction {
    struct config_transaction *next;
    struct server *server;
    const struct session *client; /* NULL: it has gone */
    const struct session *own;    /* NULL: the log has answered */
    struct config before, after;  /* the node's, without and with its part */
    config_transaction_undo *undo;
    struct buffer answer;       /* a line of RESP, without its end */
    enum session_ending ending; /* of the client's connection behind it */
};

static void destroy(struct config_transaction *joint) {
    struct config_transaction **at = &joint->server->joint_settings;
    while (*at != joint)
        at = &(*at)->next;
    *at = joint->next;
    config_clear(&joint->before);
    config_clear(&joint->after);
    buffer_clear(&joint->answer);
    memory_release(joint);
}

void config_transaction_begin(struct server *server, const struct session *client,
                              const struct config *before, config_transaction_undo *undo,
                              const struct bytes *args, uint32_t count) {
    CHECK(config_transaction_of(server, client) == NULL);
    struct config_transaction *joint = memory_allocate_zeroed(sizeof(*joint));
    joint->server = server;
    joint->client = client;
    joint->undo = undo;
    config_init(&joint->before);
    config_copy(&joint->before, before);
    config_init(&joint->after);
    config_copy(&joint->after, &server->config);
    joint->next = server->joint_settings;
    server->joint_settings = joint;
    joint->own = server_propose(server, args, count);
}

struct config_transaction *config_transaction_of(struct server *server,
                                                 const struct session *client) {
    struct config_transaction *joint = server->joint_settings;
    while (joint != NULL && joint->client != client)
        joint = joint->next;
    return joint;
}

void config_transaction_reply(struct config_transaction *joint, struct command_call *call) {
    struct session *client = call->session;
    call->later = joint->own != NULL;
    if (call->later) return;
    if (joint->answer.data[0] == '-')
        reply_error(call->reply, joint->answer.data + 1);
    else
        reply_ok(call->reply);
    if (joint->ending != SESSION_STAYS) client->ending = joint->ending;
    destroy(joint);
}

/* --- the log's answer ---------------------------------------------------------------------------
 */

bool config_transaction_take_reply(struct server *server, struct session *session) {
    struct config_transaction *joint = server->joint_settings;
    while (joint != NULL && joint->own != session)
        joint = joint->next;
    if (joint == NULL) return false;
    struct bytes reply = buffer_bytes(&session->output);
    CHECK(reply.size > 2);
    buffer_append_bytes(&joint->answer, bytes_slice(reply, 0, reply.size - 2));
    buffer_append_byte(&joint->answer, '\0');
    joint->ending = session->ending;
    joint->own = NULL;
    replica_client_close(server->replica, session);
    if (joint->answer.data[0] == '-') joint->undo(server, &joint->before, &joint->after);
    if (joint->client == NULL) destroy(joint);
    return true;
}

void config_transaction_forget(struct server *server, const struct session *client) {
    struct config_transaction *joint = config_transaction_of(server, client);
    if (joint == NULL) return;
    joint->client = NULL;
    if (joint->own == NULL) destroy(joint);
}

void config_transaction_clear(struct server *server) {
    while (server->joint_settings != NULL)
        destroy(server->joint_settings);
}
