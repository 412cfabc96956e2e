/* sentinel_access.c: authentication on the Sentinel ports, permissions, and SENTINEL FAILOVER. */
#include <openssl/crypto.h>

#include "src/server/acl/logins.h"
#include "src/server/config/log_arguments.h"
#include "src/server/monitor/login_log.h"
#include "src/server/psync/handover.h"
#include "src/server/sentinel/sentinel_internal.h"
#include "storages/core/acl/user_kills.h"
#include "storages/core/cluster/cut_state.h"

static const char still_loading[] = "LOADING Redis is loading the dataset in memory";

/* --- authentication -------------------------------------------------------------------------- */

bool sentinel_has_password(const struct server *server) {
    return CONFIG_BYTES(&server->config, SENTINEL_REQUIREPASS).size > 0;
}

static bool is_sentinel_password(const struct server *server,
                                 const struct sentinel_credentials *credentials) {
    char given[PASSWORD_SIZE], expected[PASSWORD_SIZE];
    password_digest(credentials->password, given);
    password_digest(CONFIG_BYTES(&server->config, SENTINEL_REQUIREPASS), expected);
    return CRYPTO_memcmp(given, expected, PASSWORD_SIZE) == 0 && sentinel_has_password(server) &&
           bytes_equal(credentials->user, BYTES("default"));
}

/* A user with nopass accepts any password, also a random one. */
static bool needs_no_password(const struct server *server, struct bytes user) {
    char random[32];
    uint32_t number;
    entropy_fill(random, sizeof(random));
    return server_accepts(server, user, bytes_of(random, sizeof(random)), &number);
}

/* A user without a password must not be a way around sentinel-requirepass. */
static bool is_cluster_user(const struct server *server,
                            const struct sentinel_credentials *credentials, uint32_t *number) {
    return !startup_awaits_user(server->startup, credentials->user) &&
           server_accepts(server, credentials->user, credentials->password, number) &&
           !(sentinel_has_password(server) && needs_no_password(server, credentials->user));
}

static int64_t last_kill_ms(const struct sentinel_client *client) {
    const struct users *users = storages_users(replica_storages(client->server->replica));
    return user_kills_find(users, client->user, KILL_ALL).wall_ms;
}

static void note_user(struct sentinel_client *client, uint32_t number) {
    client->user = number;
    int64_t earlier_ms = replica_cluster_wall_ms(client->server->replica) - USER_KILL_TOLERANCE_MS;
    client->spared_ms = last_kill_ms(client) > earlier_ms ? last_kill_ms(client) : earlier_ms;
}

bool sentinel_is_killed(struct sentinel_client *client) {
    const struct server *server = client->server;
    return client->has_user &&
           (last_kill_ms(client) > client->spared_ms ||
            storages_kills_password(replica_storages(server->replica), server->registry,
                                    client->user, &client->password));
}

void sentinel_kill_user(struct server *server, uint32_t user, bool only_removed_passwords) {
    if (server->sentinel == NULL) return;
    for (struct sentinel_client *client = server->sentinel->clients; client != NULL;
         client = client->next)
        if (client->has_user && client->user == user &&
            (!only_removed_passwords ||
             logins_is_password_removed(server, user, &client->password)))
            sentinel_disconnect(&client->session);
}

const char *sentinel_authenticate(struct sentinel_session *session,
                                  const struct sentinel_credentials *credentials) {
    struct sentinel_client *client = session->owner;
    struct server *server = client->server;
    if (!credentials->has_user && !sentinel_has_password(server) && !server_has_password(server))
        return "ERR AUTH <password> called without any password configured for the default user. "
               "Are you sure your configuration is correct?";
    uint32_t number = USER_DEFAULT;
    bool is_user = is_cluster_user(server, credentials, &number);
    if (is_user || is_sentinel_password(server, credentials)) {
        /* Without a password it stays anonymous, because this node may lag. */
        client->has_user = is_user && !(number == USER_DEFAULT && server_lets_in(server));
        note_user(client, number);
        client->password = logins_note_password(server, number, credentials->password);
        return NULL;
    }
    if (!server_knows_users(server)) return still_loading;
    server->statistics.refusals[REFUSAL_AUTH]++;
    login_log_note_address(server, session->peer, credentials->user);
    return "WRONGPASS invalid username-password pair or user is disabled.";
}

/* --- permissions and SENTINEL FAILOVER ------------------------------------------------------- */

/* If the data port requires TLS, a certificate may be all that keeps other clients out. */
static bool could_use_data_port(const struct server *server,
                                const struct sentinel_session *session) {
    return session->viewpoint.is_tls || client_ports_use(&server->config, false);
}

/* Whether the client's user may run this command on the data port. The login is checked again,
 * because this node may have accepted it while it lagged behind a revocation. */
static bool may_run(const struct sentinel_client *client, const struct command *command,
                    const struct bytes *args, uint32_t count) {
    const struct server *server = client->server;
    if (client->has_user && !logins_still_accept(server, client->user, &client->password))
        return false;
    struct acl_request request = {.command = command, .args = args, .count = count};
    return storages_judge(replica_storages(server->replica), server->registry,
                          client->has_user ? client->user : USER_DEFAULT, &request,
                          NULL) == VERDICT_ALLOWED;
}

/* The rule is that of the data port, where a client without a user is the default user. */
const char *sentinel_authorize_failover(struct sentinel_session *session) {
    const struct sentinel_client *client = session->owner;
    struct server *server = client->server;
    if (replica_is_witness(server->replica))
        return "ERR this node is a witness: send SENTINEL FAILOVER to the Sentinel port of a data "
               "node";
    if (!server_knows_users(server)) return still_loading;
    if (!client->has_user && !server_lets_in(server))
        return "NOAUTH SENTINEL FAILOVER requires authentication as a user of the cluster";
    if (!could_use_data_port(server, session))
        return "NOPERM the data port accepts only TLS: send SENTINEL FAILOVER to sentinel-tls-port";
    struct bytes name = BYTES("failover");
    const struct command *command = command_find(command_names(server->registry), name);
    if (command == NULL) return "NOPERM SENTINEL FAILOVER is disabled because FAILOVER is renamed";
    return may_run(client, command, &name, 1)
               ? NULL
               : "NOPERM this user has no permissions to run the 'failover' command";
}

/* The same rule for a subcommand of CLIENT. The port is often open to all, and without this anyone
 * could stop the discovery of the master. */
const char *sentinel_authorize_command(struct sentinel_session *session, const char *name) {
    const struct sentinel_client *client = session->owner;
    struct server *server = client->server;
    if (!server_knows_users(server)) return still_loading;
    if (!client->has_user && !server_lets_in(server))
        return "NOAUTH this command requires authentication as a user of the cluster";
    if (!could_use_data_port(server, session))
        return "NOPERM the data port accepts only TLS: send this command to sentinel-tls-port";
    const struct bytes args[] = {BYTES("client"), bytes_of_text(strchr(name, '|') + 1)};
    const struct command *command =
        command_lookup(command_names(server->registry), args, COUNT_OF(args));
    if (command == NULL) return "NOPERM this command is disabled because CLIENT is renamed";
    return may_run(client, command, args, COUNT_OF(args))
               ? NULL
               : "NOPERM this user has no permissions to run this command";
}

void sentinel_forget_failover(struct server *server) {
    struct sentinel_failover *failover = &server->sentinel->failover;
    if (failover->step == FAILOVER_NONE) return;
    replica_operation_forget(server->replica, failover->operation);
    own_command_cancel(&failover->unpause);
    *failover = (struct sentinel_failover){0};
}

static uint64_t step_deadline_us(const struct server *server) {
    enum { PATIENCE_ELECTIONS = 10 };
    return clock_us() + PATIENCE_ELECTIONS * replica_timing(server->replica).election_us;
}

static void begin_failover(struct server *server, struct sentinel_client *client) {
    struct replica_operation transfer = {.kind = REPLICA_TRANSFER};
    server->sentinel->failover = (struct sentinel_failover){
        .step = FAILOVER_TRANSFERS,
        .client = client,
        .operation = replica_operate(server->replica, &transfer),
        .deadline_us = step_deadline_us(server),
        .may_unpause = sentinel_authorize_command(&client->session, "client|unpause") == NULL,
    };
}

static const char *transfer_outcome(const struct server *server) {
    const struct sentinel *sentinel = server->sentinel;
    struct replica_answer answer;
    if (replica_operation_answered(server->replica, sentinel->failover.operation, &answer)) {
        uint32_t leader = sentinel->tracker.topology.leader;
        if (answer.refusal == RAFT_REFUSED_HANDING_OVER)
            return "INPROG Failover already in progress";
        if (answer.refusal != RAFT_REFUSED_NONE)
            return "NOGOODSLAVE No suitable replica to promote";
        if (leader != 0 && leader != answer.leader) return NULL;
    }
    return clock_us() < sentinel->failover.deadline_us
               ? sentinel_in_progress
               : "ERR leadership was not transferred in time: see RAFT STATUS on the data port";
}

static bool is_paused(const struct server *server) {
    const struct storages *storages = replica_storages(server->replica);
    return cut_client_pause(storages_cuts(storages), storages_pause(storages)).mode != PAUSE_NONE;
}

/* In Redis, CLIENT PAUSE stays with the former master. This node may not have applied the pause
 * yet, so it sends CLIENT UNPAUSE in any case. */
static void await_transfer(struct server *server, struct sentinel_failover *failover) {
    const char *outcome = transfer_outcome(server);
    if (outcome == sentinel_in_progress) return;
    if (outcome == NULL && failover->may_unpause) {
        failover->step = FAILOVER_UNPAUSES;
        failover->deadline_us = step_deadline_us(server);
        own_command_send(server, &failover->unpause, "CLIENT UNPAUSE");
        return;
    }
    if (outcome == NULL && is_paused(server))
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "CLIENT PAUSE continues after SENTINEL FAILOVER, because the user that sent it "
                 "may not run CLIENT UNPAUSE");
    failover->step = FAILOVER_ENDED;
    failover->error = outcome;
}

static void await_unpause(struct server *server, struct sentinel_failover *failover) {
    enum own_command_status status = own_command_poll(&failover->unpause);
    if (status == OWN_COMMAND_RUNNING && clock_us() < failover->deadline_us) return;
    failover->step = FAILOVER_ENDED;
    if (status != OWN_COMMAND_SUCCEEDED && is_paused(server))
        failover->error = "ERR leadership was transferred, but CLIENT PAUSE may continue: run "
                          "CLIENT UNPAUSE on the data port";
}

void sentinel_tend_failover(struct server *server) {
    struct sentinel_failover *failover = &server->sentinel->failover;
    if (failover->step == FAILOVER_TRANSFERS) await_transfer(server, failover);
    if (failover->step == FAILOVER_UNPAUSES) await_unpause(server, failover);
    if (failover->step != FAILOVER_ENDED) return;
    if (failover->client == NULL)
        sentinel_forget_failover(server);
    else
        sentinel_client_mark_ready(failover->client);
}

const char *sentinel_fail_over(struct sentinel_session *session) {
    struct sentinel_client *client = session->owner;
    struct server *server = client->server;
    const struct sentinel_failover *failover = &server->sentinel->failover;
    /* A FAILOVER to a Redis replica needs its pause. */
    if (failover->step == FAILOVER_NONE && handover_state_name(server->handover) == NULL)
        begin_failover(server, client);
    if (failover->client != client) return "INPROG Failover already in progress";
    if (failover->step != FAILOVER_ENDED) return sentinel_in_progress;
    const char *error = failover->error;
    sentinel_forget_failover(server);
    return error;
}
