/* member_status.c: see member_status.h. */
#include "src/server/monitor/member_status.h"

#include <stdio.h>

#include "src/server/cluster/profiles.h"
#include "src/server/cluster/shard_contact.h"
#include "storages/core/cluster/shard_state.h"

enum { DEFAULT_PORT = 6379 };

static void add_availability(const struct server *server, struct member_status *status) {
    const struct node_figures *figures = &status->figures;
    uint64_t packet_us = profiles_last_packet_us(server, figures->member.id);
    if (!figures->is_self && packet_us != 0) status->silent_ms = (clock_us() - packet_us) / 1000;
    if (!figures->is_available)
        status->condition = figures->is_reachable ? MEMBER_STALLED : MEMBER_UNREACHABLE;
}

static uint64_t distance(uint64_t ahead, uint64_t behind) {
    return ahead > behind ? ahead - behind : 0;
}

/* Without the exact position, it compares applied indexes as of the arrival of a profile: another
 * follower's with this node's, and this node's with the leader's. */
static void add_lag(const struct server *server, const struct member_status *leader,
                    struct member_status *status) {
    const struct node_figures *figures = &status->figures;
    status->has_exact_lag = figures->is_followed && figures->match_index != 0;
    status->is_lagging = status->has_exact_lag ? figures->lag_ms >= PROFILES_LAGGING_MS
                                               : profiles_is_lagging(server, figures->member.id);
    if (figures->is_leader || status->has_exact_lag) {
        status->has_lag = true;
        status->lag_entries = figures->lag_entries;
    } else if (figures->is_self) {
        status->has_lag = leader->applied_index != 0;
        status->lag_entries = distance(
            leader->applied_index, profiles_applied_at_arrival(server, leader->figures.member.id));
    } else {
        uint64_t own_index = status->condition == MEMBER_UNREACHABLE
                                 ? replica_applied_index(server->replica)
                                 : profiles_applied_at_arrival(server, figures->member.id);
        status->has_lag = status->applied_index != 0;
        status->lag_entries = distance(own_index, status->applied_index);
    }
}

/* Other shards may run on the same host, on other ports. */
static void add_name(const struct server *server, const struct node_figures *all, uint32_t count,
                     struct member_status *status) {
    const struct shard_state *shards = storages_shards(replica_storages(server->replica));
    const struct member *member = &status->figures.member;
    struct founding_address address = shard_contact_address_of(server, member);
    uint32_t on_host =
        shards != NULL && shard_state_count_listed(shards) > 1 && address.port != DEFAULT_PORT;
    for (uint32_t i = 0; i < count; i++)
        on_host += strcmp(all[i].member.host, member->host) == 0;
    if (on_host == 1)
        snprintf(status->name, sizeof(status->name), "%s", address.host);
    else if (strchr(address.host, ':') != NULL)
        snprintf(status->name, sizeof(status->name), "[%s]:%u", address.host, address.port);
    else
        snprintf(status->name, sizeof(status->name), "%s:%u", address.host, address.port);
}

/* A node measures its memory for its reports only while it runs with its data loaded. */
static void add_memory(const struct server *server, struct member_status *status) {
    const struct replica *replica = server->replica;
    bool reports = status->figures.is_self
                       ? replica_state(replica) == REPLICA_RUNNING && !replica_is_unloaded(replica)
                       : status->condition == MEMBER_UP;
    if (reports) status->memory = replica_member_memory(replica, status->figures.member.id);
}

void member_statuses_gather(const struct server *server, struct member_statuses *members) {
    struct node_figures figures[RAFT_NODES_MAX];
    const struct member_status *leader = NULL;
    members->count = node_figures_list(server, figures);
    members->voters = members->voters_available = members->data_voters_serving = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        struct member_status *status = &members->at[i];
        struct profile profile;
        bool has_profile = profiles_find(server, &figures[i].member, &profile);
        *status = (struct member_status){.figures = figures[i],
                                         .http_port = profile.http_port,
                                         .applied_index = profile.applied_index};
        snprintf(status->version, sizeof(status->version), "%s", profile.version);
        bool is_leaderless = figures[i].is_self && !replica_serves(server->replica) &&
                             !replica_witness_status(server->replica).participates;
        bool works = !has_profile ||
                     ((profile.serves || profile.is_working_witness) && !profile.is_stopping);
        if (is_leaderless || !works) status->condition = MEMBER_NOT_SERVING;
        add_availability(server, status);
        add_name(server, figures, members->count, status);
        add_memory(server, status);
        if (figures[i].is_leader) leader = status;
        if (figures[i].standing != RAFT_VOTER) continue;
        members->voters++;
        members->voters_available += figures[i].is_available;
        members->data_voters_serving += figures[i].is_available && works && !figures[i].is_witness;
    }
    for (uint32_t i = 0; i < members->count && leader != NULL; i++)
        add_lag(server, leader, &members->at[i]);
}
