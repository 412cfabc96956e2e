/* time.c: the log's time and wall time on this node (log_clock.h).
 *
 * Log time is elapsed time: the leader continues from the log's last stamp by its boot clock, and
 * the other nodes follow its reports. */
#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/consensus/fullest_member.h"
#include "src/replica/consensus/smallest_member.h"
#include "storages/core/keyspace/waiters.h"

enum {
    TELL_US = 250 * 1000,
    KEEN_US = 5 * 1000 * 1000, /* A stream reader that was served usually blocks again. */
    CLOCK_BODY_SIZE = 8,
    TOLD_BODY_SIZE = 17,
    EXPIRED_BY_CLOCK = 4096,
    PAUSE_MS = 20, /* less than the lease's margin */
};

/* Why a node wants to learn of each commit at once. */
enum { KEEN_TRACKS = 1, KEEN_READS_STREAMS = 2 };

/* --- log time -----------------------------------------------------------------------------------
 */

uint64_t replica_present_ms(const struct replica *replica) {
    /* The core knows the last stamp of its log; what a snapshot has only the state knows. */
    uint64_t logged = (uint64_t)storages_now_ms(replica->storages), present = logged;
    /* A witness does not know log time, so its entry repeats the previous stamp. */
    if (UNLIKELY(replica->config.is_witness))
        return INJECTED(replica->config.planted_witness, WITNESS_PLANTED_WALL_STAMP)
                   ? replica->now.wall_ms
                   : logged;
    if (replica->clock.is_known)
        present = log_clock_ms(&replica->clock, replica->now.now_us);
    else if (logged == 0)
        present = replica->now.wall_ms; /* A new log begins at its first leader's wall time. */
    return present > logged ? present : logged;
}

/* The clock stands still for a turn; only what is applied meanwhile may lead beyond it. */
int64_t replica_log_ms(struct replica *replica) {
    if (LIKELY(replica->time.present_told_us == replica->now.now_us))
        return (int64_t)replica->time.present_told_ms;
    uint64_t present = replica_present_ms(replica);
    replica->time.present_told_us = replica->now.now_us;
    if (present > replica->time.present_told_ms) replica->time.present_told_ms = present;
    return (int64_t)replica->time.present_told_ms;
}

int64_t replica_cluster_wall_ms(const struct replica *replica) {
    if (!replica->clock.is_known || replica->state != REPLICA_RUNNING || replica->is_unloaded)
        return (int64_t)replica->now.wall_ms;
    return (int64_t)replica_present_ms(replica) + storages_offset_ms(replica->storages);
}

/* A follower takes the log's time for its reference, lest it lead with a clock that was wrong from
 * its start on. An entry may be old, for a node that was cut off, so its stamp counts only where it
 * is later than expected; but `is_present`: it was made at this node's request. */
void replica_follow_stamp(struct replica *replica, uint64_t stamp_ms, bool is_present) {
    if (replica->leading) return;
    if (is_present && !replica->clock.is_known)
        log_clock_set(&replica->clock, stamp_ms, replica->now.now_us);
    log_clock_follow(&replica->clock, stamp_ms, replica->now.now_us);
}

static void hear_own_clock(struct replica *replica) {
    log_clock_hear(&replica->clock, replica->config.raft.id, replica->now.wall_ms,
                   replica->now.now_us);
}

static uint32_t voters_of(const struct replica *replica) {
    return members_voters(raft_members(replica->raft));
}

/* Where nobody knows the log's time, since all were down, the wall clocks say how long that was. */
static uint64_t time_after_all_were_down(struct replica *replica, int64_t offset_ms) {
    struct wall_range range;
    hear_own_clock(replica);
    uint32_t count =
        log_clock_wall(&replica->clock, voters_of(replica), replica->now.now_us, &range);
    int64_t log_ms = count == 0 ? 0 : (int64_t)range.first_ms - offset_ms;
    return log_ms < 0 ? 0 : (uint64_t)log_ms;
}

void replica_begin_clock(struct replica *replica, int64_t offset_ms) {
    struct log_clock *clock = &replica->clock;
    uint64_t last_ms = raft_last_stamp_ms(replica->raft);
    uint64_t present_ms = clock->is_known ? log_clock_ms(clock, replica->now.now_us)
                                          : time_after_all_were_down(replica, offset_ms);
    if (present_ms < last_ms) present_ms = last_ms;
    if (!clock->is_known || present_ms == last_ms)
        log_clock_set(clock, present_ms, replica->now.now_us);
    clock->wrong_since_us = 0;
}

void replica_notice_pause(struct replica *replica) {
    int64_t gap_ms = (int64_t)replica->now.wall_ms - (int64_t)(replica->now.now_us / 1000);
    bool may_have_paused = gap_ms - replica->time.gap_ms > PAUSE_MS;
    replica->time.gap_ms = gap_ms;
    if (LIKELY(!may_have_paused) || !replica->leading || replica->state != REPLICA_RUNNING) return;
    struct raft_event event = {.type = RAFT_EVENT_PAUSED};
    replica_raft_step(replica, &event);
}

/* --- what the nodes tell each other -------------------------------------------------------------
 */

void replica_tell_clock(struct replica *replica, uint32_t to) {
    if (to == replica->config.raft.id) return;
    if (replica->config.is_witness) {
        roles_announce_witness(replica, to);
        return;
    }
    roles_send_report(replica, to);
    struct replica_packet *packet = packet_create(to, false, PACKET_CLOCK);
    buffer_append_u64(&packet->head, replica->clock.is_known ? replica_present_ms(replica) : 0);
    buffer_append_u64(&packet->head, replica->now.wall_ms);
    /* Local reads cannot ask for a tick, because they do not know the leader's time. */
    bool tracks = replica->tracking.clients > 0 || replica->config.read_mode == REPLICA_READ_LOCAL;
    int keen = (tracks ? KEEN_TRACKS : 0) |
               (replica->now.now_us < replica->time.keen_until_us ? KEEN_READS_STREAMS : 0);
    buffer_append_byte(&packet->head, (char)keen);
    replica_send(replica, packet, 0);
}

enum error replica_receive_clock(struct replica *replica, uint32_t from, struct bytes body) {
    if (body.size != TOLD_BODY_SIZE) return ERROR_MALFORMED;
    uint64_t log_ms = load_u64(body.data), wall_ms = load_u64(body.data + 8);
    uint8_t keen = (uint8_t)body.data[16];
    if (log_ms > TIME_MAX_MS || wall_ms > TIME_MAX_MS) return ERROR_MALFORMED;
    roles_note(replica, from, false);
    if (replica->config.is_witness) return ERROR_NONE;
    log_clock_hear(&replica->clock, from, wall_ms, replica->now.now_us);
    uint32_t node = 1u << from;
    if (keen != 0) replica->notify_nodes |= node & ~replica->keen_nodes; /* of the last commit */
    replica->keen_nodes = (replica->keen_nodes & ~node) | (keen != 0 ? node : 0);
    replica->tracking_nodes = (replica->tracking_nodes & ~node) | (keen & KEEN_TRACKS ? node : 0);
    bool counts = from == replica->known_leader || !replica->clock.is_known;
    if (log_ms > 0 && counts && !replica->leading)
        log_clock_follow_report(&replica->clock, log_ms, replica->now.now_us);
    /* It has just begun, and may lead before the next news. */
    if (log_ms == 0 && replica->clock.is_known) replica_tell_clock(replica, from);
    return ERROR_NONE;
}

/* --- wall time ----------------------------------------------------------------------------------
 */

static void move_wall_time(struct replica *replica) {
    int64_t offset_ms = storages_offset_ms(replica->storages);
    bool is_open = replica->clock_index > replica->applied_index;
    if (is_open || journal_is_full(replica->journal) || replica_is_handing_over(replica) ||
        !log_clock_wants_offset(&replica->clock, voters_of(replica), replica->now.now_us,
                                &offset_ms))
        return;
    /* What is due has to expire before the offset falls, and nothing expires in a pause. */
    bool falls = offset_ms < storages_offset_ms(replica->storages);
    if (falls && storages_pause(replica->storages)->mode != PAUSE_NONE) return;
    char body[CLOCK_BODY_SIZE];
    store_u64(body, (uint64_t)offset_ms);
    replica->clock_index =
        replica_propose(replica, REPLICA_ENTRY_CLOCK, bytes_of(body, sizeof(body)));
}

void replica_follow_own_clock(struct replica *replica) {
    int64_t error_ms = replica_clock_error_ms(replica);
    if (LIKELY(error_ms >= -LOG_CLOCK_TOLERANCE_MS && error_ms <= LOG_CLOCK_TOLERANCE_MS)) return;
    if (!replica->leading || voters_of(replica) != 1u << replica->config.raft.id) return;
    hear_own_clock(replica);
    move_wall_time(replica);
}

static bool has_stream_readers(const struct replica *replica) {
    return UNLIKELY(waiters_count(storages_followers(replica->storages)) > 0);
}

void replica_tend_clock(struct replica *replica) {
    if (replica->now.now_us < replica_clock_deadline_us(replica)) return;
    if (has_stream_readers(replica)) replica->time.keen_until_us = replica->now.now_us + KEEN_US;
    const struct members *members = raft_members(replica->raft);
    replica->time.clock_told_us = replica->now.now_us;
    hear_own_clock(replica);
    for (uint32_t i = 0; i < members->count; i++) {
        replica_tell_unsynced(replica, members->at[i].id);
        replica_tell_clock(replica, members->at[i].id);
        smallest_member_send_capacity(replica, members->at[i].id);
        fullest_member_send_report(replica, members->at[i].id);
        disk_watch_send_report(replica, members->at[i].id);
    }
    if (replica->leading) move_wall_time(replica);
}

uint64_t replica_clock_deadline_us(const struct replica *replica) {
    if (has_stream_readers(replica) && replica->now.now_us >= replica->time.keen_until_us) return 0;
    return replica->time.clock_told_us + TELL_US;
}

bool replica_read_clock(struct bytes body, int64_t *offset_ms) {
    if (body.size != CLOCK_BODY_SIZE) return false;
    int64_t said = (int64_t)load_u64(body.data);
    if (said > (int64_t)TIME_MAX_MS || said < -(int64_t)TIME_MAX_MS) return false;
    *offset_ms = said;
    return true;
}

void replica_apply_clock(struct replica *replica, struct bytes body) {
    int64_t offset_ms;
    if (!replica_read_clock(body, &offset_ms) ||
        storages_level(replica->storages) < LEVEL_OF_DATES) {
        replica_fail(replica, "entry %llu of the log contains an invalid time",
                     (unsigned long long)replica->applied_index);
        return;
    }
    (void)storages_set_offset(replica->storages, offset_ms, EXPIRED_BY_CLOCK);
}

/* --- looking at it ------------------------------------------------------------------------------
 */

int64_t replica_clock_error_ms(const struct replica *replica) {
    if (!replica->clock.is_known || replica->config.is_witness) return 0;
    int64_t wall_ms = (int64_t)replica_present_ms(replica) + storages_offset_ms(replica->storages);
    return (int64_t)replica->now.wall_ms - wall_ms;
}
