/* sentinel_view.c: collects the topology from the Raft core, the links and the profiles. */
#include <stdio.h>

#include "src/server/cluster/node_figures.h"
#include "src/server/cluster/profiles.h"
#include "src/server/sentinel/sentinel_internal.h"
#include "storages/core/structures/source_state.h"

_Static_assert((int)RAFT_NODES_MAX == (int)SENTINEL_NODES_MAX, "every member fits a topology");

uint32_t sentinel_known_leader(const struct server *server) {
    const struct replica *replica = server->replica;
    bool is_informed = replica_serves(replica) || (replica_witness_status(replica).participates &&
                                                   !replica_is_sidelined(replica));
    return is_informed ? replica_data_leader(replica) : 0;
}

void sentinel_format_id(const char uuid[static MEMBER_UUID_SIZE], uint32_t id,
                        char text[static SENTINEL_ID_SIZE]) {
    enum { DIGITS = 2 * MEMBER_UUID_SIZE };
    identity_print_id(uuid, MEMBER_UUID_SIZE, text);
    snprintf(text + DIGITS, SENTINEL_ID_SIZE - DIGITS, "%08x", id);
}

static struct sentinel_address address_of(const char *host, uint16_t port, uint16_t tls_port) {
    struct sentinel_address address = {.port = port, .tls_port = tls_port};
    snprintf(address.host, sizeof(address.host), "%s", host);
    return address;
}

static void read_node(const struct server *server, const struct node_figures *figures,
                      struct sentinel_node *node) {
    const struct member *member = &figures->member;
    struct profile profile;
    bool has_profile = profiles_find(server, member, &profile);
    *node = (struct sentinel_node){
        .id = member->id,
        .is_self = figures->is_self,
        .is_voter = figures->standing == RAFT_VOTER,
        .is_connected = figures->is_connected,
        .is_witness = figures->is_witness,
        .has_profile = has_profile,
        .serves = has_profile ? profile.serves : figures->is_connected,
        .is_stopping = profile.is_stopping,
        .has_stalled_disk = figures->disk.state == DISK_STATE_STALLED,
        .last_packet_us = profiles_last_packet_us(server, member->id),
        .applied_index = profile.applied_index,
        .priority = has_profile ? profile.priority : 100,
        .data = address_of(profile.host, profile.port, profile.tls_port),
        .sentinel = address_of(profile.host, profile.sentinel_port, profile.sentinel_tls_port),
    };
    if (profile.standalone_port != 0) node->data.port = profile.standalone_port;
    if (profile.standalone_tls_port != 0) node->data.tls_port = profile.standalone_tls_port;
    memcpy(node->run_id, profile.run_id, sizeof(node->run_id));
    sentinel_format_id(member->uuid, member->id, node->sentinel_id);
    if (has_profile) return;
    struct sentinel_address own = {.port = (uint16_t)CONFIG_NUMBER(&server->config, PORT),
                                   .tls_port = (uint16_t)CONFIG_NUMBER(&server->config, TLS_PORT)};
    sentinel_assume_ports(&node->data, (uint16_t)member->port, &own);
}

void sentinel_read_topology(const struct server *server, struct sentinel_topology *topology) {
    const struct raft *raft = replica_raft(server->replica);
    const struct source_state *source = replica_followed_source(server->replica);
    *topology = (struct sentinel_topology){
        .now_us = server->turn_began_us, /* packets that arrived later are not read yet */
        .election_us = replica_timing(server->replica).election_us,
        .term = raft == NULL ? 0 : raft_term(raft),
        .writer = source_is_changing_roles(source) ? SENTINEL_WRITER_UNDECIDED
                  : source_is_followed(source)     ? SENTINEL_WRITER_SOURCE
                                                   : SENTINEL_WRITER_LEADER,
        .source = address_of(source->host, source->port, source->port),
    };
    struct node_figures figures[RAFT_NODES_MAX];
    topology->count = node_figures_list(server, figures);
    for (uint32_t i = 0; i < topology->count; i++) {
        struct sentinel_node *node = &topology->nodes[i];
        read_node(server, &figures[i], node);
        /* A new cluster may be about to follow a Redis, which only its data nodes know. */
        bool is_starting = replica_is_witness(server->replica) && !node->serves &&
                           topology->writer == SENTINEL_WRITER_LEADER;
        if (node->id == sentinel_known_leader(server) && node->is_connected && node->has_profile &&
            !is_starting)
            topology->leader = node->id;
    }
}
