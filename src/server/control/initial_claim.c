/* initial_claim.c: see initial_claim.h. */
#include "src/server/control/initial_claim.h"

#include "src/replica/shards/shards.h"
#include "src/server/acl/initial_users.h"
#include "src/server/acl/log_arguments.h"
#include "src/server/config/claim_directives.h"
#include "src/server/peer/identity.h"
#include "src/server/peer/profile.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/settings_commands.h"
#include "storages/shards/claim_commands.h"

static bool are_addresses_valid(const struct config *config) {
    struct buffer addresses = {0};
    bool is_valid = claim_directives_addresses(config, &addresses);
    const struct shard_address *at = (const void *)addresses.data;
    for (size_t i = 0; is_valid && i < addresses.size / sizeof(*at); i++)
        is_valid = profile_is_valid_host(bytes_of_text(at[i].host)) &&
                   at[i].port + PEER_PORT_OFFSET <= UINT16_MAX;
    buffer_clear(&addresses);
    return is_valid;
}

bool initial_claim_check_config(const struct config *config, struct buffer *error) {
    if (!claim_directives_are_given(config)) return true;
    if (!CONFIG_IS_ON(config, CLUSTER_ENABLED))
        buffer_append_format(error, "cluster-slots and cluster-meet require cluster mode: add "
                                    "cluster-enabled yes");
    else if (!are_addresses_valid(config))
        buffer_append_format(error, "cluster-meet has an invalid host, or a port above 55535: give "
                                    "the client ports of other groups' nodes");
    else
        return true;
    return false;
}

void initial_claim_begin(struct server *server) {
    if (server->founded_now && claim_directives_are_given(&server->config) &&
        CONFIG_NUMBER(&server->config, RAFT_PEER_PROTOCOL) < LEVEL_OF_CLAIMS)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "This group serves no keys until it has feature level %d, which cluster-slots and "
                 "cluster-meet need: remove raft-peer-protocol",
                 LEVEL_OF_CLAIMS);
}

/* The bootstrap's first settings include the timing, which is never 0. */
bool initial_claim_is_pending(const struct server *server) {
    const struct storages_settings *settings = storages_settings(replica_storages(server->replica));
    return settings->raft_heartbeat_interval == 0 && settings->cluster_enabled == 0 &&
           claim_directives_are_given(&server->config);
}

static bool is_open(const struct server *server) {
    return initial_claim_is_pending(server) ||
           (shard_state_is_joining(storages_shards(replica_storages(server->replica))) &&
            claim_directives_are_given(&server->config));
}

/* MEET compares the groups' passwords, and JOIN must not be followed by this group's own users. */
static bool is_bootstrap_complete(const struct server *server) {
    return server->has_served && !server->founding_waits && !initial_users_are_pending(server) &&
           !server->edit_status.is_pending;
}

static enum proposal_need tend(struct server *server) {
    if (!replica_serves(server->replica) ||
        storages_level(replica_storages(server->replica)) < LEVEL_OF_CLAIMS)
        return PROPOSAL_NOT_NOW;
    if (initial_claim_is_pending(server)) return PROPOSAL_WANTED;
    bool leads = raft_role(replica_raft(server->replica)) == RAFT_LEADER;
    return leads && is_bootstrap_complete(server) ? PROPOSAL_URGENT : PROPOSAL_NOT_NOW;
}

static const char *write_claim(const struct server *server, struct buffer *argument) {
    struct claim_request request = {.flags = CLAIM_INITIAL};
    memcpy(&request.self, server->identity.cluster, sizeof(request.self));
    claim_directives_slots(&server->config, request.slots);
    claim_request_write(&request, argument);
    return "CLAIM";
}

static const char *poll_join(const struct server *server, struct buffer *argument) {
    struct buffer addresses = {0};
    (void)claim_directives_addresses(&server->config, &addresses);
    struct shard_address *at = (void *)addresses.data;
    uint32_t count = (uint32_t)(addresses.size / sizeof(*at));
    for (uint32_t i = 0; i < count; i++)
        at[i].port = (uint16_t)client_ports_to_own(&server->config, at[i].port);
    const char *action = replica_join_poll(server->replica, at, count, argument);
    buffer_clear(&addresses);
    return action;
}

static bool prepare(struct server *server, struct log_arguments *arguments) {
    struct buffer argument = {0};
    const char *action = initial_claim_is_pending(server) ? write_claim(server, &argument)
                                                          : poll_join(server, &argument);
    if (action != NULL) {
        const struct bytes args[] = {BYTES("raft"), BYTES("shards"), bytes_of_text(action),
                                     buffer_bytes(&argument)};
        log_arguments_add_all(arguments, args, COUNT_OF(args));
    }
    buffer_clear(&argument);
    return action != NULL;
}

static void done(struct server *server, struct bytes reply) {
    if (bytes_equal(bytes_slice(reply, 0, 5), BYTES("-ERR ")))
        replica_join_failed(server->replica, bytes_slice(reply, 1, SIZE_MAX));
}

/* A first group without `cluster-meet` serves its slots a few commits later. */
static bool closes_gate(struct server *server) {
    const struct shard_state *state = storages_shards(replica_storages(server->replica));
    return initial_claim_is_pending(server) ||
           (CONFIG_STRING(&server->config, CLUSTER_MEET)[0] == '\0' &&
            state->claims.problem[0] == '\0');
}

/* A node that is loading has no settings either, but refuses these commands anyway. */
static bool holds(const struct server *server, const struct command *command) {
    if (!initial_claim_is_pending(server) || replica_state(server->replica) != REPLICA_RUNNING ||
        replica_is_unloaded(server->replica))
        return false;
    if (strcmp(command->name, "cluster") == 0 || command->id == COMMAND_ID_RAFT_SET ||
        strcmp(command->name, "config|set") == 0)
        return true;
    bool uses_state = command->place == COMMAND_LOG || command->place == COMMAND_READ ||
                      (command->flags & (COMMAND_WRITE | COMMAND_READONLY | COMMAND_SCRIPTED)) != 0;
    return uses_state && (command->flags & COMMAND_ADMIN) == 0;
}

const struct startup_proposal initial_claim_proposal = {
    .is_open = is_open,
    .tend = tend,
    .prepare = prepare,
    .done = done,
    .retry_us = 200L * 1000,
    .closes_gate = closes_gate,
    .holds = holds,
};
