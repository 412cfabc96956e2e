/* disk_watch.c: measures this node's disk, exchanges the result with the other members, and derives
 * the state in availability.h from it.
 *
 * A report is sent when the state changes, when a link comes up, and with each clock packet. It
 * goes directly to every member and waits for no write, so it needs neither a leader nor a disk. */
#include "src/replica/consensus/consensus_internal.h"

enum {
    REPORT_SIZE = 10,
    /* One iteration adds at most this part of the limit to a timer: while the process was paused or
     * busy, it could not notice any progress. */
    STEP_MAX_DIVISOR = 4,
    HEARD_WITHIN_US = 2 * 1000 * 1000, /* several clock packets */
};

/* --- reports ---------------------------------------------------------------------------------- */

static void set_report(struct availability *availability, uint32_t node, struct disk_report disk) {
    availability->members[node].disk = disk;
    availability->stalled &= ~(1u << node);
    if (disk.state == DISK_STATE_STALLED) availability->stalled |= 1u << node;
}

void disk_watch_send_report(struct replica *replica, uint32_t peer) {
    if (peer == replica->config.raft.id) return;
    struct disk_report disk = replica_disk_report(replica, replica->config.raft.id);
    struct replica_packet *packet = packet_create(peer, false, PACKET_DISK);
    buffer_append_byte(&packet->head, (char)disk.state);
    buffer_append_byte(&packet->head, (char)disk.lacks_space);
    buffer_append_u64(&packet->head, disk.waited_us);
    replica_send(replica, packet, 0);
}

enum error disk_watch_receive_report(struct replica *replica, uint32_t from, struct bytes body) {
    if (body.size != REPORT_SIZE || (uint8_t)body.data[0] > DISK_STATE_STALLED ||
        (uint8_t)body.data[1] > 1)
        return ERROR_MALFORMED;
    if (from == replica->config.raft.id) return ERROR_FOREIGN;
    if (INJECTED(replica->config.planted, REPLICA_PLANTED_REPORT_TO_LEADER) && !replica->leading)
        return ERROR_NONE;
    set_report(&replica->availability, from,
               (struct disk_report){(enum disk_state)body.data[0], body.data[1] == 1,
                                    load_u64(body.data + 2)});
    return ERROR_NONE;
}

/* --- measuring -------------------------------------------------------------------------------- */

static void advance(struct progress_timer *timer, bool is_waiting, uint64_t count,
                    uint64_t step_us) {
    bool is_stuck = is_waiting && timer->is_waiting && count == timer->count;
    *timer = (struct progress_timer){is_waiting, count, is_stuck ? timer->waited_us + step_us : 0};
}

static void advance_timers(struct replica *replica, uint64_t limit_us) {
    struct availability *availability = &replica->availability;
    uint64_t step_us = replica->now.now_us - availability->updated_us;
    if (step_us > limit_us / STEP_MAX_DIVISOR) step_us = limit_us / STEP_MAX_DIVISOR;
    availability->updated_us = replica->now.now_us;

    bool is_writing = availability->files_are_deleted || journal_is_writing(replica->journal);
    advance(&availability->write, is_writing, journal_finished(replica->journal), step_us);

    /* A snapshot will replace the end of this log, whatever the cluster commits. */
    uint64_t commit = raft_commit_index(replica->raft);
    bool commits = raft_last_index(replica->raft) > commit &&
                   !replica->callbacks->receives_snapshot(replica) && !replica->is_removed;
    advance(&availability->commit, commits, commit, step_us);
}

static void report_own_disk(struct replica *replica, uint64_t limit_us) {
    uint32_t self = replica->config.raft.id;
    struct disk_report disk = {.waited_us = replica->availability.write.waited_us};
    bool is_deleted = replica->availability.files_are_deleted;
    disk.state = is_deleted || disk.waited_us > limit_us ? DISK_STATE_STALLED
                 : journal_is_full(replica->journal)     ? DISK_STATE_FULL
                                                         : DISK_STATE_OK;
    disk.lacks_space =
        disk.state == DISK_STATE_STALLED && !is_deleted && journal_is_exhausted(replica->journal);
    bool has_changed = disk.state != replica_disk_report(replica, self).state;
    set_report(&replica->availability, self, disk);
    if (LIKELY(!has_changed)) return;
    const struct members *members = raft_members(replica->raft);
    for (uint32_t i = 0; i < members->count; i++)
        disk_watch_send_report(replica, members->at[i].id);
    /* The core compares the disks by their progress on an entry, so an idle leader needs one. */
    bool is_idle = raft_persisted_index(replica->raft) == raft_last_index(replica->raft);
    if (disk.state == DISK_STATE_STALLED && is_idle) replica_propose_tick(replica);
}

/* --- consequences ----------------------------------------------------------------------------- */

uint32_t disk_watch_reachable_nodes(const struct replica *replica) {
    uint32_t nodes = 1u << replica->config.raft.id;
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++) {
        uint64_t heard_us = replica->availability.members[id].heard_us;
        if (replica->link_up[id] && heard_us != 0 &&
            replica->now.now_us - heard_us < HEARD_WITHIN_US)
            nodes |= 1u << id;
    }
    return nodes;
}

/* Clients are released as long after the write began as those of an unreachable node after its last
 * packet. The majority must work throughout the delay, because disks that fail together are not
 * detected at the same moment, and do not return at the same moment. */
static void plan_releases(struct replica *replica, uint32_t nodes, uint64_t limit_us) {
    struct availability *availability = &replica->availability;
    uint64_t silence_us = replica->config.silence_us;
    uint64_t delay_us = silence_us > 2 * limit_us ? silence_us - limit_us : limit_us;
    availability->released = 0;
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++) {
        uint64_t *release_us = &availability->members[id].release_us;
        if ((nodes & 1u << id) == 0)
            *release_us = 0;
        else if (*release_us == 0)
            *release_us = replica->now.now_us + delay_us;
        else if (replica->now.now_us >= *release_us)
            availability->released |= 1u << id;
    }
}

static void assess_stalled_nodes(struct replica *replica, uint64_t limit_us) {
    struct availability *availability = &replica->availability;
    uint32_t members = members_all(raft_members(replica->raft)) | 1u << replica->config.raft.id;
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++)
        if ((members & 1u << id) == 0) set_report(availability, id, (struct disk_report){0});
    uint32_t reachable = disk_watch_reachable_nodes(replica);
    bool works = raft_is_quorum(replica->raft, replica_available_nodes(replica, reachable));
    availability->lacks_disk_quorum = !works && raft_is_quorum(replica->raft, reachable);
    plan_releases(replica, works ? availability->stalled : 0, limit_us);
    availability->is_sidelined = (availability->released & 1u << replica->config.raft.id) != 0;
    availability->assessed = availability->stalled;
}

void disk_watch_tend(struct replica *replica) {
    struct availability *availability = &replica->availability;
    uint64_t limit_us = raft_disk_stall_us(replica->raft);
    advance_timers(replica, limit_us);
    report_own_disk(replica, limit_us);
    if (UNLIKELY((availability->stalled | availability->assessed) != 0))
        assess_stalled_nodes(replica, limit_us);
    availability->outage = availability->stalled & 1u << replica->config.raft.id ? OUTAGE_OWN_DISK
                           : availability->lacks_disk_quorum                     ? OUTAGE_DISKS
                           : availability->commit.waited_us > limit_us           ? OUTAGE_NO_COMMIT
                                                                                 : OUTAGE_NONE;
}

uint64_t disk_watch_deadline_us(const struct replica *replica) {
    const struct availability *availability = &replica->availability;
    if (!availability->write.is_waiting && !availability->commit.is_waiting) return UINT64_MAX;
    return availability->updated_us + raft_disk_stall_us(replica->raft) / STEP_MAX_DIVISOR;
}

bool replica_peer_is_available(const struct replica *replica, const struct raft_peer_status *peer) {
    bool is_reachable =
        replica->now.now_us - peer->last_contact_us < replica->config.raft.election_us;
    return is_reachable && replica_available_nodes(replica, 1u << peer->id) != 0;
}
