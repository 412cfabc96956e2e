/* profiles.c: see profiles.h. */
#include "src/server/cluster/profiles.h"

#include <stdio.h>

#include "base/memory.h"
#include "src/replica/state/availability.h"
#include "src/replica/state/catch_up_status.h"
#include "src/server/cluster/own_address.h"
#include "src/server/peer/address.h"
#include "src/server/peer/peers.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/structures/settings.h"

static const uint64_t repeat_us = 1000 * 1000, silence_us = 5000 * 1000;

struct known_profile {
    bool is_known;
    char uuid[MEMBER_UUID_SIZE]; /* of the member that had the id when the profile arrived */
    struct profile profile;
    uint64_t applied_at_arrival;
    uint64_t packet_us, sent_us;
    uint64_t mark_index, mark_us; /* what this node had applied then, and the member has not yet */
    bool is_lagging;
};

struct profiles {
    struct known_profile of[RAFT_NODES_MAX + 1]; /* by id */
    uint64_t next_round_us;
    bool sent_serves, sent_stopping;
    struct profile_failover failover; /* this node's */
    uint16_t redis_replicas;          /* likewise */
};

struct profiles *profiles_create(void) {
    return memory_allocate_zeroed(sizeof(struct profiles));
}

void profiles_destroy(struct profiles *profiles) {
    memory_release(profiles);
}

/* Until the log is read, the members are those that the data directory last saw. */
static bool find_member(const struct server *server, uint32_t id, struct member *member) {
    const struct members *members = replica_members(server->replica);
    if (members != NULL) {
        const struct member *in_force = members_find(members, id);
        if (in_force != NULL) *member = *in_force;
        return in_force != NULL;
    }
    const struct identity_member *seen = identity_member(&server->identity, id);
    if (seen == NULL) return false;
    *member = (struct member){.id = id, .port = seen->port};
    memcpy(member->uuid, seen->uuid, MEMBER_UUID_SIZE);
    snprintf(member->host, sizeof(member->host), "%s", seen->host);
    return true;
}

/* --- this node's profile --------------------------------------------------------------------- */

static bool serves(const struct server *server) {
    const struct replica *replica = server->replica;
    return server->startup->has_served && !server->startup->awaits_source &&
           !replica_is_witness(replica) && replica_state(replica) == REPLICA_RUNNING &&
           (!replica_is_unloaded(replica) || replica_rolls_back(replica)) &&
           !replica_is_halted(replica) && server->conflict.phase != CONFLICT_FOUND &&
           replica_outage(replica) != OUTAGE_OWN_DISK;
}

/* A witness opens its origin when it has scanned the log up to the present. */
static bool is_working_witness(const struct server *server) {
    const struct replica *replica = server->replica;
    if (LIKELY(!replica_is_witness(replica)) || replica_state(replica) != REPLICA_RUNNING)
        return false;
    struct replica_repair repair;
    replica_get_repair(replica, &repair);
    return replica_origin(replica) != 0 && !repair.is_damaged && !repair.vote_is_lost &&
           !replica_witness_status(replica).replaces_files &&
           replica_outage(replica) != OUTAGE_OWN_DISK &&
           replica_catch_up_status(replica, server->identity.id).phase == CATCH_UP_NONE;
}

/* An announced port replaces the plain port, or the TLS port if that is the only one. */
static void replace_port(uint16_t *plain, uint16_t *tls, int64_t announced) {
    uint16_t *port = *plain != 0 ? plain : tls;
    if (announced != 0 && *port != 0) *port = (uint16_t)announced;
}

const char profiles_host_rule[] = "it must be a host name or an IP address of at most 255 "
                                  "characters, without a port or brackets";

/* An IPv6 address has at least two colons, so a single one precedes a port. */
static bool is_host(const char *text) {
    const char *colon = strchr(text, ':');
    return profile_is_valid_host(bytes_of_text(text)) &&
           (colon == NULL || colon != strrchr(text, ':'));
}

bool profiles_ignores_host(const struct config *config, enum config_id id) {
    bool is_announced =
        id == CONFIG_CLUSTER_ANNOUNCE_IP_ROW || id == CONFIG_CLUSTER_ANNOUNCE_CLIENT_IPV4_ROW ||
        id == CONFIG_CLUSTER_ANNOUNCE_HOSTNAME_ROW || id == CONFIG_REPLICA_ANNOUNCE_IP_ROW;
    return is_announced && config->values[id].size > 0 && !is_host(config->values[id].text);
}

static void copy_host(char to[static PROFILE_HOST_SIZE], const char *host) {
    if (is_host(host)) snprintf(to, PROFILE_HOST_SIZE, "%s", host);
}

static void set_host(struct profile *profile, const char *host) {
    copy_host(profile->host, host);
}

static uint16_t first_port(int64_t preferred, int64_t other) {
    return (uint16_t)(preferred != 0 ? preferred : other);
}

/* Valkey's cluster-announce-client-* directives take precedence. */
static void describe_announcement(const struct config *config, struct profile *profile) {
    struct profile_announcement *cluster = &profile->cluster;
    copy_host(cluster->host, CONFIG_STRING(config, CLUSTER_ANNOUNCE_IP));
    copy_host(cluster->host, CONFIG_STRING(config, CLUSTER_ANNOUNCE_CLIENT_IPV4));
    copy_host(cluster->hostname, CONFIG_STRING(config, CLUSTER_ANNOUNCE_HOSTNAME));
    uint16_t port = first_port(CONFIG_NUMBER(config, CLUSTER_ANNOUNCE_CLIENT_PORT),
                               CONFIG_NUMBER(config, CLUSTER_ANNOUNCE_PORT));
    uint16_t tls_port = first_port(CONFIG_NUMBER(config, CLUSTER_ANNOUNCE_CLIENT_TLS_PORT),
                                   CONFIG_NUMBER(config, CLUSTER_ANNOUNCE_TLS_PORT));
    struct port_pair own = client_ports_of(config, PORT_CLUSTER);
    bool has_plain = profile->port != 0 || own.plain != 0;
    if (has_plain) cluster->port = first_port(port, own.plain);
    if (profile->tls_port != 0 || own.tls != 0)
        cluster->tls_port = first_port(has_plain ? tls_port : first_port(tls_port, port), own.tls);
}

/* With port-mode standalone, clients keep the address that they have always had. */
static void describe_standalone_ports(const struct config *config, struct profile *profile) {
    if (client_ports_are_standalone(config, PORT_MAIN) && config_own_port(config) != 0) return;
    struct port_pair own = client_ports_of(config, PORT_STANDALONE);
    replace_port(&own.plain, &own.tls, CONFIG_NUMBER(config, STANDALONE_ANNOUNCE_PORT));
    profile->standalone_port = own.plain;
    profile->standalone_tls_port = own.tls;
}

uint32_t profiles_own_priority(const struct config *config) {
    bool may_lead = CONFIG_NUMBER(config, RAFT_PRIORITY) != 0;
    return may_lead ? (uint32_t)CONFIG_NUMBER(config, REPLICA_PRIORITY) : 0;
}

/* The other members link to it under the member's host, so a port on loopback does not count. */
static uint16_t reachable_http_port(const struct config *config, const struct member *self) {
    const char *rest = CONFIG_STRING(config, HTTP_BIND);
    bool is_reachable = rest[0] == '\0' || (self != NULL && address_is_loopback(self->host));
    char host[256];
    for (int size; !is_reachable && sscanf(rest, "%255s%n", host, &size) == 1; rest += size)
        is_reachable = !address_is_loopback(host + (host[0] == '-'));
    return is_reachable ? (uint16_t)CONFIG_NUMBER(config, HTTP_PORT) : 0;
}

static void describe_self(const struct server *server, const struct member *self,
                          struct profile *profile) {
    const struct config *config = &server->config;
    *profile = (struct profile){
        .serves = serves(server),
        .is_working_witness = is_working_witness(server),
        .is_stopping = server->stop_phase != STOP_NONE,
        .port = (uint16_t)CONFIG_NUMBER(config, PORT),
        .tls_port = (uint16_t)CONFIG_NUMBER(config, TLS_PORT),
        .sentinel_port = (uint16_t)CONFIG_NUMBER(config, SENTINEL_PORT),
        .sentinel_tls_port = (uint16_t)CONFIG_NUMBER(config, SENTINEL_TLS_PORT),
        .http_port = reachable_http_port(config, self),
        .applied_index = replica_applied_index(server->replica),
        .priority = (replica_restrictions(server->replica) & RESTRICT_PROMOTED) != 0
                        ? 0
                        : profiles_own_priority(config),
        .failover = server->profiles->failover,
        .redis_replicas = server->profiles->redis_replicas,
    };
    snprintf(profile->run_id, sizeof(profile->run_id), "%s", server->run_id);
    snprintf(profile->version, sizeof(profile->version), "%s", HAMOK_VERSION);
    if (self != NULL) {
        struct founding_address own = {0};
        snprintf(own.host, sizeof(own.host), "%s", self->host);
        if (server_is_cluster_mode(server)) address_follow_bind(server, &own);
        set_host(profile, own.host);
    }

    struct founding_address announced;
    struct buffer ignored = {0};
    bool is_given;
    if (address_read_announced(config, &announced, &is_given, &ignored) && is_given) {
        set_host(profile, announced.host);
        replace_port(&profile->port, &profile->tls_port, announced.port);
    }
    buffer_clear(&ignored);
    set_host(profile, CONFIG_STRING(config, REPLICA_ANNOUNCE_IP));
    replace_port(&profile->port, &profile->tls_port, CONFIG_NUMBER(config, REPLICA_ANNOUNCE_PORT));
    replace_port(&profile->sentinel_port, &profile->sentinel_tls_port,
                 CONFIG_NUMBER(config, SENTINEL_ANNOUNCE_PORT));
    describe_announcement(config, profile);
    describe_standalone_ports(config, profile);
    memcpy(profile->breakage, server->breakage, sizeof(profile->breakage));
}

void profiles_describe_self(const struct server *server, struct profile *profile) {
    struct member self;
    describe_self(server, find_member(server, server->identity.id, &self) ? &self : NULL, profile);
}

/* --- the others' profiles -------------------------------------------------------------------- */

bool profiles_find(const struct server *server, const struct member *member,
                   struct profile *profile) {
    if (member->id == server->identity.id) {
        describe_self(server, member, profile);
        return true;
    }
    const struct known_profile *known = &server->profiles->of[member->id];
    bool is_known = known->is_known && memcmp(known->uuid, member->uuid, MEMBER_UUID_SIZE) == 0;
    *profile = is_known ? known->profile : (struct profile){0};
    if (profile->host[0] == '\0') set_host(profile, member->host);
    return is_known;
}

/* A dead node could never take back what it has reported. */
static bool is_heard(const struct server *server, const struct known_profile *known) {
    return server->turn_began_us - known->packet_us < silence_us;
}

struct profile_failover profiles_failover(const struct server *server, uint32_t id) {
    CHECK(id <= RAFT_NODES_MAX);
    const struct known_profile *known = &server->profiles->of[id];
    return is_heard(server, known) ? known->profile.failover : (struct profile_failover){0};
}

uint32_t profiles_redis_replicas(const struct server *server) {
    uint32_t count = server->profiles->redis_replicas;
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++) {
        const struct known_profile *known = &server->profiles->of[id];
        if (is_heard(server, known)) count += known->profile.redis_replicas;
    }
    return count;
}

uint32_t profiles_breaking_nodes(const struct server *server) {
    uint32_t nodes = (uint32_t)(server->breakage[0] != '\0') << server->identity.id;
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++) {
        const struct known_profile *known = &server->profiles->of[id];
        if (known->profile.breakage[0] != '\0' && is_heard(server, known)) nodes |= 1u << id;
    }
    return nodes;
}

bool profiles_object_to_shards(void *context, char *reason, size_t size) {
    const struct server *server = context;
    uint32_t nodes = profiles_breaking_nodes(server);
    if (nodes == 0) return false;
    uint32_t id = (uint32_t)__builtin_ctz(nodes);
    (void)snprintf(reason, size,
                   "has clients that a second shard would break (%s). On its node %u, see RAFT "
                   "PRECHECK, correct them and run CONFIG RESETSTAT",
                   id == server->identity.id ? server->breakage
                                             : server->profiles->of[id].profile.breakage,
                   id);
    return true;
}

bool profiles_has_port(const struct server *server, const struct member *member, int64_t port) {
    if (port == member->port) return true;
    struct profile profile;
    return profiles_find(server, member, &profile) && profile_has_port(&profile, port);
}

uint64_t profiles_last_packet_us(const struct server *server, uint32_t id) {
    CHECK(id <= RAFT_NODES_MAX);
    return server->profiles->of[id].packet_us;
}

uint64_t profiles_applied_at_arrival(const struct server *server, uint32_t id) {
    CHECK(id <= RAFT_NODES_MAX);
    return server->profiles->of[id].applied_at_arrival;
}

/* After a silence, the mark is old although the member may have caught up. */
static void note_lag(struct known_profile *known, uint64_t now_us) {
    bool is_late = now_us - known->mark_us >= PROFILES_LAGGING_MS * 1000ull;
    uint64_t applied = known->profile.applied_index;
    if (applied < known->mark_index) {
        known->is_lagging |= is_late;
        return;
    }
    known->is_lagging &= is_late && applied < known->applied_at_arrival;
    known->mark_index = known->applied_at_arrival;
    known->mark_us = now_us;
}

bool profiles_is_lagging(const struct server *server, uint32_t id) {
    return server->profiles->of[id].is_lagging;
}

bool profiles_receive(struct server *server, uint32_t from, struct bytes packet,
                      enum error *error) {
    if (from > RAFT_NODES_MAX) return false;
    struct known_profile *known = &server->profiles->of[from];
    known->packet_us = server->turn_began_us;
    struct bytes body;
    if (LIKELY(!replica_read_profile_packet(packet, &body))) return false;
    struct member member;
    *error = ERROR_NONE;
    if (!find_member(server, from, &member)) return true; /* it will send the profile again */
    *error = profile_decode(body, &known->profile);
    if (*error != ERROR_NONE) return true;
    known->is_known = true;
    known->applied_at_arrival = replica_applied_index(server->replica);
    note_lag(known, server->turn_began_us);
    memcpy(known->uuid, member.uuid, MEMBER_UUID_SIZE);
    return true;
}

/* --- sending --------------------------------------------------------------------------------- */

void profiles_send(struct server *server, uint32_t peer) {
    struct profile profile;
    profiles_describe_self(server, &profile);
    struct buffer body = {0};
    profile_encode(&profile, &body);
    peers_send(server->peers, replica_create_profile_packet(peer, buffer_bytes(&body)));
    buffer_clear(&body);
    server->profiles->of[peer].sent_us = server->turn_began_us;
}

static void send_to_all(struct server *server) {
    if (server->peers == NULL) return;
    struct peer_status status;
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++)
        if (peers_status(server->peers, id, &status)) profiles_send(server, id);
    peers_flush(server->peers);
}

void profiles_set_failover(struct server *server, struct profile_failover failover) {
    if (LIKELY(profile_failover_equal(server->profiles->failover, failover))) return;
    server->profiles->failover = failover;
    send_to_all(server);
}

void profiles_set_redis_replicas(struct server *server, uint32_t count) {
    uint16_t reported = count < UINT16_MAX ? (uint16_t)count : UINT16_MAX;
    if (server->profiles->redis_replicas == reported) return;
    server->profiles->redis_replicas = reported;
    send_to_all(server);
}

void profiles_tend(struct server *server) {
    struct profiles *profiles = server->profiles;
    if (server->peers == NULL || !identity_is_founded(&server->identity)) return;
    uint64_t now_us = server->turn_began_us;
    bool is_serving = serves(server) || is_working_witness(server);
    bool is_stopping = server->stop_phase != STOP_NONE;
    bool has_changed =
        is_serving != profiles->sent_serves || is_stopping != profiles->sent_stopping;
    if (LIKELY(!has_changed && now_us < profiles->next_round_us)) return;
    profiles->sent_serves = is_serving;
    profiles->sent_stopping = is_stopping;
    profiles->next_round_us = now_us + replica_timing(server->replica).election_us / 2;

    bool is_cluster_mode =
        storages_settings(replica_storages(server->replica))->cluster_enabled != 0;
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++) {
        struct peer_status status;
        if (!peers_status(server->peers, id, &status)) continue;
        const struct known_profile *known = &profiles->of[id];
        bool monitors = known->profile.sentinel_port != 0 ||
                        known->profile.sentinel_tls_port != 0 || is_cluster_mode;
        bool is_due = has_changed || monitors || now_us - known->sent_us >= repeat_us;
        if (is_due) profiles_send(server, id);
    }
    peers_flush(server->peers);
}
