/* cluster.c: see cluster.h. */
#include "src/server/cluster/cluster.h"

#include <errno.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/server/cluster/admission.h"
#include "src/server/cluster/own_address.h"
#include "src/server/cluster/placement.h"
#include "src/server/cluster/profiles.h"
#include "src/server/cluster/shard_contact.h"
#include "src/server/config/bootstrap_plan.h"
#include "src/server/net/credentials.h"
#include "src/server/net/sockets.h"
#include "src/server/os/file_access.h"
#include "src/server/peer/address.h"
#include "src/server/peer/peers.h"
#include "src/server/persistence/bootstrap_file.h"
#include "src/server/state/startup_report.h"
#include "storages/core/cluster/shard_state.h"

enum { PATIENCE_ELECTIONS = 10, PATIENCE_MIN_MS = 6000, PEER_BACKLOG = 128 };

/* The time of founding: server_open() waits in cluster_open() for its end. */
struct founding_wait {
    struct server *server;
    struct buffer *error;
    bool done, failed;
};

static bool has_secret(const struct server *server) {
    return CONFIG_STRING(&server->config, RAFT_SECRET)[0] != '\0';
}

static bool has_peer_port(const struct server *server) {
    int64_t port = config_own_port(&server->config);
    return port > 0 && port <= IDENTITY_PORT_MAX;
}

bool cluster_is_joining(const struct server *server) {
    return !identity_is_founded(&server->identity) &&
           (CONFIG_STRING(&server->config, JOIN)[0] != '\0' || server->found_cluster);
}

const char *cluster_waiting_reason(const struct server *server) {
    bool waits = !identity_is_founded(&server->identity) && server->peers != NULL;
    return waits ? peers_waiting_reason(server->peers) : "";
}

bool cluster_is_wanted(const struct server *server) {
    if (config_is_memory_only(&server->config)) return false;
    bool lists_peers = placement_lists_peers(&server->config);
    if (!identity_is_founded(&server->identity)) return cluster_is_joining(server) || lists_peers;
    return identity_known(&server->identity).count > 1 ||
           ((has_secret(server) || lists_peers) && has_peer_port(server));
}

bool cluster_has_peers(const struct server *server) {
    const struct shard_state *shards = storages_shards(replica_storages(server->replica));
    return identity_known(&server->identity).count > 1 ||
           (shards != NULL && shard_state_count_listed(shards) > 1) || cluster_is_joining(server) ||
           strchr(CONFIG_STRING(&server->config, CLUSTER), ',') != NULL ||
           CONFIG_STRING(&server->config, CLUSTER_MEET)[0] != '\0';
}

static bool check_certificates(const struct server *server, const char *host,
                               struct buffer *error) {
    return credentials_check_links(&server->config, credentials_contexts(server->credentials), host,
                                   error);
}

bool cluster_check_links(const struct server *server, struct buffer *error) {
    if (!cluster_has_peers(server)) return true;
    struct founding_address own = {0};
    if (shard_contact_is_single_node(server))
        own = shard_contact_address_of(server, &replica_members(server->replica)->at[0]);
    /* The first remote peer replaces a loopback address. */
    bool is_known = own.port != 0 && !address_is_loopback(own.host);
    return check_certificates(server, is_known ? own.host : NULL, error);
}

/* --- the peer port -----------------------------------------------------------------------------
 */

static bool open_peer_port(const struct server *server, struct sockets *sockets,
                           struct buffer *error) {
    if (!has_peer_port(server)) {
        buffer_append_format(
            error, "peers talk on port + 10000: start this node with a port of 1 to 55535");
        return false;
    }
    struct sockets_wanted wanted = {
        .addresses = CONFIG_STRING(&server->config, BIND),
        .port = (uint16_t)(config_own_port(&server->config) + PEER_PORT_OFFSET),
        .backlog = PEER_BACKLOG,
        .purpose = " for peers (port + 10000)",
        .names = server->bind_names,
        .is_trial = server->only_checks,
    };
    if (!sockets_open(&wanted, &server->log, sockets, error)) return false;
    if (sockets->count == 0)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "This node is unreachable for other nodes: none of the bind addresses exists on "
                 "this machine");
    return true;
}

/* --- what peers tell ---------------------------------------------------------------------------
 */

static void on_packet(void *context, uint32_t from, struct bytes packet, struct chunk *chunk) {
    struct server *server = context;
    if (server->replica == NULL) return;
    enum error error;
    if (!profiles_receive(server, from, packet, &error))
        error = replica_peer_packet(server->replica, from, packet, chunk, server_moment(server));
    if (error == ERROR_NONE) return;
    log_line(&server->log, LOG_LEVEL_WARNING, "Rejected a packet from node %u: %s", from,
             error_text(error));
}

static enum large_packet on_large_packet(void *context, size_t bytes) {
    struct server *server = context;
    if (server->replica == NULL) return LARGE_PACKET_DISCARD;
    return replica_expect_large_packet(server->replica, bytes);
}

static void on_link(void *context, uint32_t peer, bool up) {
    struct server *server = context;
    log_line(&server->log, LOG_LEVEL_NOTICE, "The link to node %u is %s", peer, up ? "up" : "down");
    if (server->replica == NULL) return;
    struct peer_status status;
    if (up && peers_status(server->peers, peer, &status))
        replica_peer_speaks(server->replica, peer, status.protocol);
    if (up) profiles_send(server, peer);
    replica_peer_link(server->replica, peer, up, server_moment(server));
}

static void on_log(void *context, bool warning, const char *text) {
    struct server *server = context;
    log_line(&server->log, warning ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE, "Peers: %s", text);
}

static void on_cluster_found(void *context, const struct founding_address *member) {
    struct server *server = context;
    server->found_cluster = true;
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "Joining the cluster: %s:%u already belongs to one, so this node requests admission",
             member->host, member->port);
}

static void on_founded(void *context, const struct identity *identity) {
    struct server *server = context;
    struct founding_wait *wait = server->founding_wait;
    enum error error = identity_store(identity);
    if (error != ERROR_NONE) {
        buffer_append_format(wait->error, "can't write %s/node: %s", server->directory,
                             node_file_error("node", "free disk space, or repair the disk").text);
        wait->failed = true;
    } else {
        server->identity = *identity;
        server->found_cluster = false;
        wait->done = identity_is_founded(identity);
        if (!wait->done) return;
    }
    ev_break(server->loop, EVBREAK_ALL);
}

static bool on_planned(void *context, const struct identity *identity,
                       const struct bootstrap_plan *plans) {
    struct server *server = context;
    struct founding_wait *wait = server->founding_wait;
    if (!bootstrap_plans_have_data_node(plans, identity->member_count))
        buffer_append_format(wait->error, "all nodes in --cluster are witnesses: start at least "
                                          "one with raft-role data");
    else if (bootstrap_store(server, identity, plans, wait->error))
        return true;
    wait->failed = true;
    ev_break(server->loop, EVBREAK_ALL);
    return false;
}

static void on_refused(void *context, const char *text) {
    struct server *server = context;
    struct founding_wait *wait = server->founding_wait;
    buffer_append_format(wait->error, "%s", text);
    wait->failed = true;
    ev_break(server->loop, EVBREAK_ALL);
}

static void on_join_asked(void *context, const struct joining_question *question,
                          struct joining_answer *answer) {
    admission_answer(context, question, answer);
}

static void on_join_ended(void *context, const char *uuid) {
    admission_note_admitted(context, uuid);
}

static bool on_is_in_touch(void *context, uint32_t id) {
    const struct server *server = context;
    if (server->replica == NULL || replica_raft(server->replica) == NULL) return false;
    uint32_t leader = raft_leader(replica_raft(server->replica));
    return leader != 0 && leader != id;
}

static void on_outside(void *context, uint64_t members_index) {
    struct server *server = context;
    if (server->replica != NULL) replica_note_removed(server->replica, members_index);
}

/* --- founding ----------------------------------------------------------------------------------
 */

/* Clients are served meanwhile what needs no cluster. True if it exists, or the process stops. */
static bool found_cluster(struct server *server, struct founding_wait *wait) {
    server_let_parent_go(server);
    if (cluster_is_joining(server))
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Joining the cluster: requesting admission from %s",
                 CONFIG_STRING(&server->config, JOIN));
    else
        log_line(&server->log, LOG_LEVEL_NOTICE, "Bootstrapping the cluster: waiting for all of %s",
                 CONFIG_STRING(&server->config, CLUSTER));
    while (!wait->done && !wait->failed && !server->stopping)
        ev_run(server->loop, 0);
    if (!wait->done) return !wait->failed;
    char id[2 * IDENTITY_ID_SIZE + 1];
    identity_print_id(server->identity.cluster, IDENTITY_ID_SIZE, id);
    log_line(&server->log, LOG_LEVEL_NOTICE, "%s: cluster %s, this is node %u of %u",
             server->identity.joined_index > 0 ? "Joined" : "Bootstrapped", id, server->identity.id,
             identity_known(&server->identity).count);
    return true;
}

/* In a cluster, this mistake fails the start. */
static void log_invalid_announce(const struct server *server) {
    struct founding_address announced;
    struct buffer error = {0};
    bool given;
    if (!address_read_announced(&server->config, &announced, &given, &error))
        log_line(&server->log, LOG_LEVEL_WARNING, "Without effect: %.*s", (int)error.size,
                 error.data);
    buffer_clear(&error);
}

void cluster_log_unused_directives(const struct server *server) {
    if (!identity_is_founded(&server->identity)) return;
    if (identity_known(&server->identity).count == 1) log_invalid_announce(server);
    if (identity_known(&server->identity).count == 1 && has_secret(server) &&
        !has_peer_port(server))
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Without effect: raft-secret (this node has no peer port: that is port + 10000, "
                 "so it requires a port from 1 to 55535)");
    if (CONFIG_STRING(&server->config, JOIN)[0] != '\0')
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Without effect: --join (this data directory belongs to node %u of a cluster)",
                 server->identity.id);
}

/* --- life ------------------------------------------------------------------------------------- */

/* Nothing that takes so many election time-outs is worth waiting for, but for a node that is busy:
 * it takes nothing from its sockets for up to 5 s (SAFETY 16). */
uint32_t cluster_patience_ms(uint64_t election_ms) {
    uint64_t patience_ms = election_ms * PATIENCE_ELECTIONS;
    return patience_ms < PATIENCE_MIN_MS ? PATIENCE_MIN_MS : (uint32_t)patience_ms;
}

/* As far as is known before the log is read. */
static uint32_t peer_patience_ms(const struct server *server) {
    return cluster_patience_ms((uint64_t)CONFIG_NUMBER(&server->config, RAFT_ELECTION_TIMEOUT));
}

static const struct peers_handlers *handlers_of(struct server *server,
                                                struct peers_handlers *handlers) {
    *handlers = (struct peers_handlers){
        .context = server,
        .packet = on_packet,
        .large_packet = on_large_packet,
        .link = on_link,
        .founded = on_founded,
        .planned = on_planned,
        .cluster_found = on_cluster_found,
        .join_asked = on_join_asked,
        .join_ended = on_join_ended,
        .is_in_touch = on_is_in_touch,
        .outside = on_outside,
        .refused = on_refused,
        .shard_contact = shard_contact_check,
        .shard_message = shard_contact_receive,
        .log = on_log,
    };
    return handlers;
}

static void configure_links(struct server *server, struct peers_config *config) {
    config->patience_ms = peer_patience_ms(server);
    config->protocol = (uint32_t)CONFIG_NUMBER(&server->config, RAFT_PEER_PROTOCOL);
    config->credentials = server->credentials;
    config->directives = &server->config;
    config->plan = bootstrap_own_plan(server);
    memcpy(config->probes, server->script_probes, sizeof(config->probes));
    config->watchdog = server->watchdog;
}

bool cluster_open_port_for_shards(struct server *server, struct buffer *error) {
    if (!check_certificates(server, NULL, error)) return false;
    if (server->peers != NULL) return true;
    struct peers_config config = {
        .loop = server->loop, .identity = &server->identity, .is_for_shards_only = true};
    struct sockets sockets;
    if (!open_peer_port(server, &sockets, error)) return false;
    config.listeners = sockets.fds;
    config.listener_count = sockets.count;
    configure_links(server, &config);
    struct peers_handlers handlers;
    server->peers = peers_create(&config, handlers_of(server, &handlers));
    log_line(&server->log, LOG_LEVEL_NOTICE, "Listening for peers on port %lld",
             (long long)config_own_port(&server->config) + PEER_PORT_OFFSET);
    return true;
}

bool cluster_open_port(struct server *server, struct buffer *error) {
    if (!cluster_open_port_for_shards(server, error)) return false;
    peers_allow_members(server->peers);
    return true;
}

bool cluster_check(struct server *server, struct buffer *error) {
    return !cluster_is_wanted(server) || placement_check(server, error);
}

static void configure_place(struct server *server, const struct placement *placement,
                            struct peers_config *config) {
    *config = (struct peers_config){
        .loop = server->loop,
        .identity = &server->identity,
        .list_count = placement->count,
        .list_self = placement->self,
        .joins = placement->joins,
        .own = placement->own,
        .secret_required = placement->secret_required,
    };
    memcpy(config->list, placement->list, sizeof(config->list));
}

bool cluster_open(struct server *server, struct buffer *error) {
    struct placement placement;
    if (!placement_find(server, &placement, error)) return false;
    if (server->stopping) return true;
    if (placement.list_differs)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Without effect: --cluster differs from the membership in the data directory, "
                 "which takes precedence after bootstrap");
    if (placement.awaits_others)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "This node serves as a single-node cluster until the other nodes in --cluster "
                 "join it, which they do only if their data directories are empty");
    if (placement.remote_host[0] != '\0')
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "This node is unreachable for other machines, such as %s: bind has only loopback "
                 "addresses (%s). Set bind * -::*, unless a proxy forwards port %lld to this node",
                 placement.remote_host, CONFIG_STRING(&server->config, BIND),
                 (long long)config_own_port(&server->config) + PEER_PORT_OFFSET);
    struct peers_config config;
    configure_place(server, &placement, &config);
    bool founded = identity_is_founded(&server->identity);
    struct sockets sockets;
    if (!open_peer_port(server, &sockets, error)) return false;
    if (server->only_checks) {
        sockets_close(&sockets);
        return true;
    }
    config.listeners = sockets.fds;
    config.listener_count = sockets.count;
    configure_links(server, &config);
    struct peers_handlers handlers;
    struct founding_wait wait = {.server = server, .error = error};
    server->founding_wait = &wait;
    server->peers = peers_create(&config, handlers_of(server, &handlers));
    bool done = founded || found_cluster(server, &wait);
    server->founding_wait = NULL;
    server->founded_now |= wait.done; /* A single node has bootstrapped before this call. */
    return done;
}

void cluster_start(struct server *server) {
    if (server->founded_now && !peers_are_founded(server->peers)) peers_founded(server->peers);
}

void cluster_close(struct server *server) {
    peers_destroy(server->peers);
    server->peers = NULL;
}
