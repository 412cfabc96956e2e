/* initial_source.c: see initial_source.h. */
#include "src/server/replication/initial_source.h"

static const uint64_t retry_us = 200 * 1000;

void initial_source_begin(struct server *server) {
    if (CONFIG_STRING(&server->config, REPLICAOF)[0] == '\0') return;
    server->initial_source.is_pending = server->founded_now || server->plan != NULL;
    if (!server->initial_source.is_pending)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "The directive replicaof applies only at bootstrap and is ignored: use the "
                 "command REPLICAOF to change the source");
}

void initial_source_tend(struct server *server) {
    struct initial_source *initial = &server->initial_source;
    if (initial->session != NULL || !replica_serves(server->replica)) return;
    if (storages_level(replica_storages(server->replica)) < LEVEL_OF_REPLICATION) return;
    if (clock_us() < initial->propose_us) return;
    initial->propose_us = clock_us() + retry_us;
    const char *address = CONFIG_STRING(&server->config, REPLICAOF);
    const char *space = strchr(address, ' ');
    CHECK(space != NULL); /* The directive's value is validated. */
    const struct bytes args[] = {BYTES("raft"), BYTES("replicaof"),
                                 bytes_of(address, (size_t)(space - address)),
                                 bytes_of_text(space + 1), BYTES("initial")};
    initial->session = server_propose(server, args, COUNT_OF(args));
}

bool initial_source_take_reply(struct server *server, struct session *session) {
    struct initial_source *initial = &server->initial_source;
    if (session != initial->session) return false;
    struct bytes reply = buffer_bytes(&session->output);
    bool is_refused = bytes_equal(bytes_slice(reply, 0, 5), BYTES("-ERR "));
    if (is_refused)
        log_line(&server->log, LOG_LEVEL_WARNING, "The directive replicaof is ignored: %.*s",
                 (int)reply.size - 7, reply.data + 5);
    initial->is_pending = !is_refused && (reply.size == 0 || reply.data[0] != '+');
    initial->session = NULL;
    replica_client_close(server->replica, session);
    return true;
}
