/* node_figures.c: see node_figures.h. */
#include "src/server/cluster/node_figures.h"

#include "src/sentinel/tracker.h"
#include "src/server/cluster/membership.h"
#include "src/server/cluster/profiles.h"
#include "src/server/cluster/status.h"
#include "src/server/peer/peers.h"

/* Members send a profile every second, and a busy one sends notices. */
enum { SILENCE_LIMIT_US = 3000 * 1000 };

/* Silence is measured only up to the next heartbeat that is due: a leader that a slow command has
 * delayed has sent nothing to answer. */
static bool answers_heartbeats(const struct server *server, const struct raft_peer_status *peer,
                               uint64_t now_us) {
    uint64_t due_us = raft_deadline_us(replica_raft(server->replica));
    uint64_t limit_us = SENTINEL_DOWN_ELECTIONS * replica_timing(server->replica).election_us;
    return (now_us < due_us ? now_us : due_us) < peer->last_contact_us + limit_us;
}

/* What this leader has told its followers and what it has heard of them. */
static void add_progress(const struct server *server, const struct raft_peer_status *peer,
                         struct node_figures *figures) {
    const struct raft *raft = replica_raft(server->replica);
    struct raft_rest rest;
    raft_rest_behind(raft, peer->match_index, &rest);
    figures->is_followed = true;
    figures->state = peer->state;
    figures->match_index = peer->match_index;
    figures->lag_entries = rest.entries;
    figures->lag_bytes = rest.bytes;
    uint64_t log_ms = (uint64_t)replica_log_ms(server->replica);
    if (rest.entries > 0 && log_ms > rest.stamp_ms) figures->lag_ms = log_ms - rest.stamp_ms;
    figures->round_trip_us = peer->round_trip_us;
    uint64_t now_us = clock_us();
    figures->silent_us = now_us > peer->last_contact_us ? now_us - peer->last_contact_us : 0;
    figures->is_online = figures->is_available && answers_heartbeats(server, peer, now_us);
}

static void add_links(const struct server *server, struct node_figures *figures) {
    struct peer_status status;
    if (server->peers == NULL || figures->is_self ||
        !peers_status(server->peers, figures->member.id, &status))
        return;
    figures->is_connected = status.connected;
    figures->connects = status.connects;
    figures->connect_errors = status.connect_errors;
    figures->protocol = status.protocol;
    figures->is_encrypted = status.is_encrypted;
}

static bool is_silent(const struct server *server, const struct node_figures *figures) {
    uint64_t packet_us = profiles_last_packet_us(server, figures->member.id);
    uint64_t limit_us = SILENCE_LIMIT_US + replica_timing(server->replica).election_us;
    return !figures->is_self && packet_us != 0 && server->turn_began_us > packet_us + limit_us;
}

static void add_availability(const struct server *server, struct node_figures *figures) {
    uint32_t id = figures->member.id;
    figures->is_reachable = figures->is_connected && !is_silent(server, figures);
    figures->is_available =
        figures->is_reachable && replica_available_nodes(server->replica, 1u << id) != 0;
    if (figures->is_reachable) figures->disk = replica_disk_report(server->replica, id);
}

static enum raft_standing standing_of(const struct member *member) {
    bool votes = (member->flags & (MEMBER_VOTER | MEMBER_NEXT_VOTER)) != 0;
    return votes ? RAFT_VOTER : RAFT_LEARNER;
}

uint32_t node_figures_list(const struct server *server,
                           struct node_figures figures[RAFT_NODES_MAX]) {
    const struct raft *raft = replica_raft(server->replica);
    struct raft_peer_status peers[RAFT_NODES_MAX];
    bool leads = raft != NULL && raft_role(raft) == RAFT_LEADER;
    uint32_t peer_count = leads ? raft_peers(raft, peers, RAFT_NODES_MAX) : 0;
    uint32_t witnesses = replica_witnesses(server->replica), leader = status_leader(server);
    struct members members;
    if (raft != NULL)
        members = *raft_members(raft);
    else
        membership_last_seen(server, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        const struct member *member = &members.at[i];
        bool is_self = member->id == server->identity.id;
        figures[i] = (struct node_figures){
            .member = *member,
            .standing = standing_of(member),
            .is_self = is_self,
            .is_witness = (witnesses & 1u << member->id) != 0,
            .is_leader = member->id == leader,
            .is_connected = is_self,
        };
        add_links(server, &figures[i]);
        add_availability(server, &figures[i]);
        for (uint32_t k = 0; k < peer_count; k++)
            if (peers[k].id == member->id) add_progress(server, &peers[k], &figures[i]);
    }
    return members.count;
}

uint32_t node_figures_list_data(const struct server *server,
                                struct node_figures figures[RAFT_NODES_MAX]) {
    uint32_t count = node_figures_list(server, figures), kept = 0;
    for (uint32_t i = 0; i < count; i++)
        if (!figures[i].is_witness) figures[kept++] = figures[i];
    return kept;
}
