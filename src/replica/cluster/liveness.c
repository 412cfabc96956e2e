/* liveness.c: nodes that the leader does not hear, where clients wait for keys or subscribe.
 *
 * What is pushed must not go to clients of a node that is dead. So the leader puts into the log
 * whom it hears, when that changes and anybody waits: from there on the waiters of the others are
 * passed over. They keep their places, and are served from what is there when their node is heard
 * again. The entry stands in front of what is pushed afterwards, on every node.
 *
 * After config.silence_us another entry, RELEASE, takes the node's waiters and subscribers out
 * of the state. If the node lives, its clients hear so when it applies that; it gives them up
 * itself when it has had no leader for as long. Neither limit counts the time of a slow command.
 *
 * A node with a stalled disk is treated in the same way (availability.h), but its clients are
 * released only while a majority with working disks could serve them. */
#include "base/table.h"
#include "src/replica/cluster/cluster_internal.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/ledgers/ledgers.h"
#include "storages/core/subscribers/emitter.h"

/* A leader is in touch with each node once a heartbeat. */
enum { SILENT_HEARTBEATS = 3, HEARD_SIZE = 4, RELEASE_SIZE = 8 };

/* As bits 1 << id. Unless it is `trusted`, a node must have stored an entry of this term. By then
 * it has forwarded the disconnects that waited for the election. */
static uint32_t nodes_in_touch(const struct replica *replica, bool trusted) {
    uint64_t bound_us = SILENT_HEARTBEATS * replica->config.raft.heartbeat_us;
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = raft_peers(replica->raft, peers, RAFT_NODES_MAX);
    uint32_t heard = 1u << replica->config.raft.id;
    for (uint32_t i = 0; i < count; i++)
        if ((trusted ||
             raft_term_at(replica->raft, peers[i].match_index) == replica->leading_term) &&
            replica->now.now_us - peers[i].last_contact_us <= bound_us)
            heard |= 1u << peers[i].id;
    if (INJECTED(replica->config.planted, REPLICA_PLANTED_SERVE_STALLED)) return heard;
    return replica_available_nodes(replica, heard);
}

uint32_t replica_nodes_in_touch(const struct replica *replica) {
    return nodes_in_touch(replica, true);
}

/* A new leader says so before anything else: the one before it is dead, perhaps, and what waited
 * for a leader meanwhile would go to its clients. What it has not applied yet may hold some. */
void replica_tell_heard(struct replica *replica, bool begins) {
    if (journal_is_full(replica->journal)) return;
    const struct waiters *waiters = storages_waiters(replica->storages);
    /* A stalled node may have waiters in entries that are not applied yet, too. */
    bool matters = begins || replica->availability.stalled != 0 || waiters_count(waiters) > 0 ||
                   waiters_have_silent(waiters);
    bool is_told = !begins && replica->heard_index > replica->applied_index;
    if (LIKELY(!matters) || is_told) return;
    uint32_t heard = nodes_in_touch(replica, false);
    bool differs = false;
    for (uint32_t i = 0; i < replica->origins.count; i++) {
        const struct origin *origin = &replica->origins.at[i];
        if (origin_is_remote(origin->id)) continue; /* remote/requests.c */
        differs |= waiters_is_silent(waiters, origin->id) == ((heard & 1u << origin->node) != 0);
    }
    if (!differs) return;
    char body[HEARD_SIZE];
    store_u32(body, heard);
    replica->heard_index =
        replica_propose(replica, REPLICA_ENTRY_HEARD, bytes_of(body, sizeof(body)));
}

static bool has_listeners(const struct replica *replica) {
    const struct emitter *emitter = storages_emitter(replica->storages);
    uint32_t topics = 0;
    for (int kind = 0; kind < TOPIC_KINDS; kind++)
        topics += emitter_topics(emitter, kind);
    return topics > 0 || waiters_count(storages_waiters(replica->storages)) > 0 ||
           storages_ledgers(replica->storages)->count > 0;
}

/* A busy node is alive, although it answers nothing. */
static uint32_t living_nodes(const struct replica *replica) {
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = raft_peers(replica->raft, peers, RAFT_NODES_MAX);
    uint32_t living = 1u << replica->config.raft.id;
    for (uint32_t i = 0; i < count; i++) {
        uint64_t alive_us = replica->availability.members[peers[i].id].busy_us;
        if (alive_us < peers[i].last_contact_us) alive_us = peers[i].last_contact_us;
        if (!replica_has_waited(replica, alive_us, replica->config.silence_us))
            living |= 1u << peers[i].id;
    }
    return living;
}

/* Once for each silence, and again by each new leader: that changes nothing. */
static void give_up_silent(struct replica *replica) {
    if (LIKELY(!has_listeners(replica))) return;
    uint32_t heard = living_nodes(replica) & ~replica->availability.released;
    for (uint32_t i = 0; i < replica->origins.count; i++) {
        const struct origin *origin = &replica->origins.at[i];
        if (origin_is_remote(origin->id)) continue;
        uint64_t *released = &replica->released[origin->node];
        if (heard & 1u << origin->node) *released = 0;
        if (heard & 1u << origin->node || *released == origin->id) continue;
        *released = origin->id;
        char body[RELEASE_SIZE];
        store_u64(body, origin->id);
        (void)replica_propose(replica, REPLICA_ENTRY_RELEASE, bytes_of(body, sizeof(body)));
    }
}

static void end_subscribers(struct replica *replica) {
    for (uint32_t i = 0; i < table_size(replica->sessions); i++)
        session_end_subscriber(replica, table_at(replica->sessions, i));
}

/* From now on new commands are refused, so this is needed only once. */
static void release_if_sidelined(struct replica *replica) {
    bool was_sidelined = replica->was_sidelined;
    replica->was_sidelined = replica->availability.is_sidelined;
    if (LIKELY(!replica->was_sidelined) || was_sidelined) return;
    replica_fail_sealed(replica, 0);
    replica_fail_unsealed(replica);
    replica_fail_old_reads(replica, 0);
    end_subscribers(replica);
    replica_abandon_parked(replica,
                           replica_lacks_space(replica)
                               ? "UNBLOCKED this node's disk is full: nothing was taken"
                               : "UNBLOCKED this node's disk is stalled: nothing was taken");
}

/* What they wait for may come to be elsewhere, and nobody here would hear of it. That is not so if
 * stalled disks are the reason why there is no leader. */
static void give_up_own(struct replica *replica) {
    if (replica->known_leader != 0 || replica->availability.lacks_disk_quorum)
        replica->led_us = replica->now.now_us;
    if (LIKELY(replica->known_leader != 0) || replica->led_us == UINT64_MAX ||
        !replica_has_waited(replica, replica->led_us, replica->config.silence_us))
        return;
    replica->led_us = UINT64_MAX;
    end_subscribers(replica);
    replica_abandon_parked(replica, REPLICA_GIVEN_UP);
}

void replica_tend_liveness(struct replica *replica) {
    release_if_sidelined(replica);
    give_up_own(replica);
    if (!replica->leading || journal_is_full(replica->journal)) return;
    if (UNLIKELY(replica_is_handing_over(replica))) return;
    replica_tell_heard(replica, false);
    give_up_silent(replica);
}

void replica_apply_heard(struct replica *replica, struct bytes body) {
    if (body.size != HEARD_SIZE) return;
    uint32_t heard = load_u32(body.data);
    for (uint32_t i = 0; i < replica->origins.count; i++) {
        const struct origin *origin = &replica->origins.at[i];
        if (origin_is_remote(origin->id)) continue;
        bool is_silent = (heard & 1u << origin->node) == 0;
        if (!is_silent && INJECTED(replica->config.planted, REPLICA_PLANTED_NEVER_WAKE)) continue;
        waiters_set_silent(storages_waiters(replica->storages), origin->id, is_silent);
    }
    storages_unit_end(replica->storages);
}

/* Batches of the origin count all the same: it lives, perhaps. */
void replica_apply_release(struct replica *replica, struct bytes body) {
    if (body.size != RELEASE_SIZE) return;
    uint64_t origin = load_u64(body.data);
    storages_remove_origin(replica->storages, origin);
    if (origin != replica->proposer.origin || origin == 0) return;
    end_subscribers(replica);
    replica_release_parked(replica, REPLICA_GIVEN_UP, false);
}
