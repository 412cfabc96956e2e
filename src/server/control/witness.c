/* witness.c: see witness.h. */
#include "src/server/control/witness.h"

#include "src/server/acl/logins.h"
#include "src/server/client/client.h"
#include "src/server/cluster/cluster.h"
#include "src/server/persistence/import.h"
#include "storages/core/acl/users.h"

/* --- start-up --------------------------------------------------------------------------------- */

bool witness_check_config(const struct config *config, struct buffer *error) {
    if (!config_is_witness(config) || CONFIG_STRING(config, REPLICAOF)[0] == '\0') return true;
    buffer_append_format(error, "a witness can't follow a Redis: remove replicaof here, and set it "
                                "on the data nodes");
    return false;
}

bool witness_check_directory(const struct server *server, struct buffer *error) {
    if (!config_is_witness(&server->config)) return true;
    bool is_founded = identity_is_founded(&server->identity);
    if (is_founded && identity_known(&server->identity).count == 1)
        buffer_append_format(error,
                             "%s belongs to the only node of its cluster, which can't be a "
                             "witness: start it with raft-role data",
                             server->directory);
    else if (!is_founded && !cluster_is_wanted(server))
        buffer_append_format(error, "a witness needs a cluster with data nodes: add --cluster or "
                                    "--join, or start this node with raft-role data");
    else if (import_is_wanted(server))
        buffer_append_format(error,
                             "%s contains %s, but a witness can't import data: move it to a data "
                             "node, or choose another --dir",
                             server->directory, import_name(server));
    else
        return true;
    return false;
}

/* --- a witness without a password ------------------------------------------------------------- */

const char *witness_refuse_unguarded(const struct session *session, const struct command *command) {
    if (session->user != USER_DEFAULT || (command->flags & COMMAND_NO_AUTH) != 0) return NULL;
    if (logins_witness_access(session->server) != CLUSTER_ACCESS_RESTRICTED) return NULL;
    return "NOAUTH this witness has no password, but its cluster requires a login: restart it "
           "with requirepass or aclfile";
}

void witness_tend_logins(struct server *server, bool *is_locked) {
    bool was_locked = *is_locked;
    *is_locked = logins_witness_access(server) == CLUSTER_ACCESS_RESTRICTED;
    if (!*is_locked || was_locked) return;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "This witness has no password, but its cluster requires a login, so it refuses all "
             "clients. Restart it with requirepass or aclfile");
    for (struct client *client = server->clients; client != NULL; client = client->next) {
        struct session *session = client->session;
        if (session->user != USER_DEFAULT) continue;
        session->authenticated = false;
        client_note_authentication(client);
        if (session->monitors) client_close_later(client);
    }
}
