/* disk_space.c: keeps a node within its disk budget (disk_budget.h).
 *
 * It measures the volume with LIST requests, passes limits to the journal, and tells snapshots.c
 * when the log must be compacted. While the log waits for compaction it throttles writes on every
 * node. If the disk does not report its free space, nothing is limited.
 *
 * Writes are throttled where they are sealed, on the client's node. A command that waits there is
 * in no log and has no time-out, and the leader needs no policy to be fair to its followers. So a
 * node that waits for compaction sends the rate that it can take to all members (THROTTLE). */
#include "raft/journal/segment.h"
#include "src/replica/snapshot/snapshot_internal.h"

enum {
    UPDATE_US = 10 * 1000,
    LIST_US = 1000 * 1000,
    RETRY_US = 200 * 1000, /* time to remove the file of a failed snapshot */
    OPEN_BYTES_MIN = 64 << 10,
    FAILURES_MAX = 2, /* the second attempt runs without concurrent writes */
    /* For how long one node may slow the cluster down for another, in expected snapshot times. */
    PEER_WAIT_SNAPSHOTS = 16,
    /* For how long a node waits for its own compaction: this, and the time to write at 1 MB/s. */
    OWN_WAIT_US = 10 * 1000 * 1000,
};

static uint64_t lower(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}

static uint64_t higher(uint64_t a, uint64_t b) {
    return a > b ? a : b;
}

/* --- measuring ------------------------------------------------------------------------------- */

static struct disk_budget budget_with(const struct replica *replica, uint64_t snapshot_bytes,
                                      uint64_t kept_bytes) {
    const struct disk_space *space = &replica->disk_space;
    const struct replica_config *config = &replica->config;
    uint64_t capacity = space->capacity - lower(kept_bytes, space->capacity);
    return disk_budget_of(&(struct disk_usage){
        .capacity = space->is_measured ? capacity : DISK_UNLIMITED,
        .snapshot = snapshot_bytes,
        .incoming = replica->receiver->file.size,
        .dump = space->dump_bytes,
        .segment_min = config->journal_segment_size != 0 ? config->journal_segment_size
                                                         : JOURNAL_SEGMENT_SIZE_MIN,
        .segment_max = config->journal_segment_size_max != 0 ? config->journal_segment_size_max
                                                             : JOURNAL_SEGMENT_SIZE_MAX,
        .recent = space->recent_bytes,
    });
}

static void compute_budget(struct replica *replica) {
    replica->disk_space.budget =
        budget_with(replica, replica->snapshots.size, replica_sender_kept_bytes(replica));
}

struct disk_budget disk_space_budget_if_kept(const struct replica *replica) {
    return budget_with(replica, replica->snapshots.next_size,
                       replica_sender_kept_bytes(replica) + replica->snapshots.size);
}

void disk_space_init(struct replica *replica) {
    replica->disk_space = (struct disk_space){.lagging_index = UINT64_MAX,
                                              .batch_max = DISK_UNLIMITED,
                                              .rate = DISK_UNLIMITED,
                                              .open_bytes_max = DISK_UNLIMITED};
    replica->catch_ups->retained_index = UINT64_MAX;
    compute_budget(replica);
}

/* A segment that is being made counts too, under its temporary name. */
static bool is_log_or_snapshot(const char *name) {
    uint64_t sequence;
    return segment_name_read(name, &sequence) || segment_name_is_temporary(name) ||
           strcmp(name, SNAPSHOT_NAME) == 0 || snapshot_is_temporary_name(name);
}

/* A dump under another kind of name is not found, which only makes the budget more cautious. */
static bool may_be_dump(const char *name) {
    const char *extension = strrchr(name, '.');
    return extension != NULL && strcmp(extension, ".rdb") == 0;
}

void disk_space_listed(struct replica *replica, const struct disk_completion *completion) {
    struct disk_space *space = &replica->disk_space;
    if (completion->error != ERROR_NONE) return; /* The previous measurement stays in force. */
    space->is_measured = completion->has_free_bytes;
    space->capacity = completion->free_bytes;
    space->dump_bytes = 0;
    for (uint32_t i = 0; i < completion->file_count; i++) {
        const struct disk_file *file = &completion->files[i];
        if (is_log_or_snapshot(file->name))
            space->capacity += file->size;
        else if (may_be_dump(file->name) && file->size > space->dump_bytes)
            space->dump_bytes = file->size;
    }
    space->is_outdated = true;
}

/* Counts sealed batches too, so that a large one is noticed before it is applied. */
static uint64_t bytes_written(const struct replica *replica) {
    return replica->snapshots.log_bytes + replica->disk_space.sealed_bytes;
}

/* A node that is idle and has enough space makes no disk calls. */
static bool is_short_of_space(const struct replica *replica) {
    const struct disk_space *space = &replica->disk_space;
    return space->is_measured &&
           (space->needs_compaction || space->budget.is_cramped ||
            disk_space_refuses_batch(replica) || journal_is_full(replica->journal));
}

static void list_if_due(struct replica *replica) {
    struct disk_space *space = &replica->disk_space;
    if (!space->is_measured || replica->snapshots.requests[SLOT_SPACE].open) return;
    uint64_t written = bytes_written(replica) - space->listed_bytes;
    bool is_old = replica->now.now_us - space->listed_us >= LIST_US;
    bool is_due = written >= 2 * space->budget.segment_size ||
                  space->listed_generation != replica->snapshots.generation ||
                  (is_old && (written > 0 || is_short_of_space(replica)));
    if (!is_due) return;
    space->listed_us = replica->now.now_us;
    space->listed_bytes += written;
    space->listed_generation = replica->snapshots.generation;
    replica_own_request(replica, SLOT_SPACE, &(struct disk_request){.call = DISK_LIST});
}

/* --- compaction ------------------------------------------------------------------------------ */

bool disk_space_is_urgent(const struct replica *replica) {
    return journal_is_full(replica->journal) || replica->disk_space.failures > 0;
}

/* The index before the part of the log that the budget has space to retain. */
static uint64_t retained_index(const struct replica *replica) {
    const struct disk_space *space = &replica->disk_space;
    const struct replica_snapshot_limits *limits = &replica->config.snapshot;
    uint64_t wanted =
        higher(limits->log_retain, lower(space->budget.scale, limits->busy_log_retain));
    uint64_t bytes = lower(wanted, space->budget.retain);
    bool is_urgent = space->is_measured && disk_space_is_urgent(replica);
    return lower(journal_index_before(replica->journal, is_urgent ? 0 : bytes),
                 replica->catch_ups->retained_index);
}

uint64_t disk_space_compaction_limit(const struct replica *replica) {
    const struct replica_snapshot_limits *limits = &replica->config.snapshot;
    uint64_t configured =
        journal_index_before(replica->journal, higher(limits->log_retain, limits->busy_log_retain));
    uint64_t limit = lower(retained_index(replica), replica->disk_space.lagging_index);
    return lower(limit > configured ? limit : configured, replica->catch_ups->retained_index);
}

static uint64_t waited_us(const struct replica *replica) {
    const struct disk_space *space = &replica->disk_space;
    return space->needs_compaction ? replica->now.now_us - space->needed_us : 0;
}

static bool may_wait_for_peer(const struct replica *replica) {
    const struct disk_budget *budget = &replica->disk_space.budget;
    return !budget->is_cramped && !journal_is_full(replica->journal) &&
           waited_us(replica) < PEER_WAIT_SNAPSHOTS * budget->snapshot_us;
}

/* The lowest match index of the followers that are reachable and have space to catch up. Waiting
 * for them may stop the writers, so it leaves out those that catch_up.c tracks. */
static uint64_t slowest_follower_index(const struct replica *replica) {
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = raft_peers(replica->raft, peers, RAFT_NODES_MAX);
    uint64_t index = UINT64_MAX;
    for (uint32_t i = 0; i < count; i++) {
        const struct raft_peer_status *peer = &peers[i];
        bool is_reachable = peer->is_heard && replica_peer_is_available(replica, peer);
        bool is_tracked = replica->catch_ups->nodes[peer->id].report.phase != CATCH_UP_NONE;
        if (is_reachable && !is_tracked && !peer->leaving && (peer->unfit & RAFT_UNFIT_FULL) == 0)
            index = lower(index, peer->match_index);
    }
    return index;
}

/* Writes may be throttled until there is a snapshot, so a failure must not delay it for long. */
static void retry_soon(struct replica *replica) {
    uint64_t *retry_us =
        replica->config.is_witness ? &replica->receiver->retry_us : &replica->snapshots.retry_us;
    *retry_us = lower(*retry_us, replica->now.now_us + RETRY_US);
}

static void update_compaction(struct replica *replica, uint64_t log_bytes) {
    struct disk_space *space = &replica->disk_space;
    const struct disk_budget *budget = &space->budget;
    uint64_t reachable = lower(retained_index(replica), replica->applied_index);
    /* No new snapshot can be expected before a full sync ends. */
    if (replica_loads_source(replica))
        reachable = lower(reachable, replica->snapshots.position.index);
    bool is_tight = log_bytes >= budget->throttle_from || journal_is_full(replica->journal);
    bool is_needed =
        space->is_measured && is_tight && journal_can_compact(replica->journal, reachable);
    if (!space->needs_compaction) space->needed_us = replica->now.now_us;
    if (!is_tight && !budget->is_cramped) space->failures = 0;
    space->needs_compaction = is_needed;

    bool waits = replica->leading && space->failures == 0 && may_wait_for_peer(replica);
    space->lagging_index = waits ? slowest_follower_index(replica) : UINT64_MAX;
    space->wants_snapshot = is_needed && replica->snapshots.position.index < reachable;
    space->expects_space = is_needed && space->failures < FAILURES_MAX &&
                           waited_us(replica) < OWN_WAIT_US + replica->snapshots.size + log_bytes;
    space->drops_entries = space->expects_space && log_bytes >= budget->files_max;
    if (space->expects_space) retry_soon(replica);
    if (is_needed) replica_snapshots_look(replica);
}

void disk_space_snapshot_succeeded(struct replica *replica) {
    struct disk_space *space = &replica->disk_space;
    space->is_outdated = true;
    space->failures = 0;
    space->needed_us = replica->now.now_us;
}

void disk_space_snapshot_failed(struct replica *replica) {
    struct disk_space *space = &replica->disk_space;
    space->is_outdated = true;
    if (space->needs_compaction) space->failures++;
}

bool replica_disk_is_cramped(const struct replica *replica) {
    return replica->disk_space.budget.is_cramped;
}

bool disk_space_is_reserved_for_transfer(const struct replica *replica) {
    return replica->receiver->file.size > replica->disk_space.budget.snapshot_after;
}

/* --- throttling ------------------------------------------------------------------------------ */

static uint64_t own_rate(const struct replica *replica, uint64_t log_bytes) {
    const struct disk_space *space = &replica->disk_space;
    if (!space->expects_space || (!replica->leading && !may_wait_for_peer(replica)))
        return DISK_UNLIMITED;
    /* Concurrent writes make a snapshot take more space: changed values spill to a file. */
    if (space->failures > 0) return 0;
    return disk_budget_rate(&space->budget, log_bytes, waited_us(replica));
}

static void note_rate(struct replica *replica, uint32_t node, uint64_t rate) {
    struct disk_space *space = &replica->disk_space;
    space->rates[node].rate = rate;
    space->rates[node].until_us = replica->now.now_us + replica->config.raft.election_us;
    space->rate = DISK_UNLIMITED;
    for (size_t i = 0; i < COUNT_OF(space->rates); i++)
        if (replica->now.now_us < space->rates[i].until_us)
            space->rate = lower(space->rate, space->rates[i].rate);
    /* A batch that grew for as long as it waited would make the next one wait even longer. But
     * a batch that waits for memory must have room for the eviction. */
    bool is_paced =
        space->rate != DISK_UNLIMITED && space->rate > 0 && !replica->deferral.is_holding;
    space->open_bytes_max = is_paced ? OPEN_BYTES_MIN + space->rate / 8 : DISK_UNLIMITED;
}

static void send_rate(struct replica *replica, uint64_t rate) {
    struct disk_space *space = &replica->disk_space;
    if (rate == DISK_UNLIMITED && !space->has_sent_rate) return;
    space->has_sent_rate = rate != DISK_UNLIMITED;
    const struct members *members = raft_members(replica->raft);
    for (uint32_t i = 0; i < members->count; i++) {
        uint32_t id = members->at[i].id;
        if (id == replica->config.raft.id) continue;
        struct replica_packet *packet = packet_create(id, false, PACKET_THROTTLE);
        buffer_append_u64(&packet->head, rate);
        replica_send(replica, packet, 0);
    }
}

enum error disk_space_receive_rate(struct replica *replica, uint32_t from, struct bytes body) {
    if (body.size != sizeof(uint64_t)) return ERROR_MALFORMED;
    note_rate(replica, from, load_u64(body.data));
    return ERROR_NONE;
}

/* --- updates --------------------------------------------------------------------------------- */

/* The spares take a batch of their own size; if they are used up, journal_is_full() refuses it. */
static void update_admission(struct replica *replica, uint64_t log_bytes) {
    struct disk_space *space = &replica->disk_space;
    uint64_t reserve = 2 * space->budget.segment_size;
    uint64_t taken =
        replica->snapshots.size + replica_sender_kept_bytes(replica) + log_bytes + reserve;
    space->is_nearly_full = log_bytes >= space->budget.log_max;
    space->batch_max = space->capacity > taken + reserve ? space->capacity - taken : reserve;
    if (!space->is_measured) space->batch_max = DISK_UNLIMITED;
}

void disk_space_tend(struct replica *replica) {
    struct disk_space *space = &replica->disk_space;
    bool is_due = space->is_outdated || replica->now.now_us - space->updated_us >= UPDATE_US ||
                  bytes_written(replica) - space->updated_bytes >= space->budget.segment_size / 2;
    if (LIKELY(!is_due) || replica->stopping) return;

    space->recent_bytes =
        disk_budget_decay(space->recent_bytes, replica->now.now_us - space->updated_us) +
        (replica->snapshots.log_bytes - space->counted_bytes);
    space->counted_bytes = replica->snapshots.log_bytes;
    uint64_t retained_before = replica->catch_ups->retained_index;
    uint64_t scale_before = space->budget.scale;
    compute_budget(replica);
    catch_up_tend(replica);
    compute_budget(replica); /* It may have released a file. */
    if (replica->catch_ups->retained_index > retained_before || space->budget.scale < scale_before)
        replica_snapshots_look(replica);
    uint64_t log_bytes = journal_log_bytes(replica->journal);
    journal_set_limits(replica->journal, &(struct journal_limits){
                                             .segment_size = space->budget.segment_size,
                                             .spares_up_to = space->budget.log_max,
                                             .files_max = space->budget.files_max,
                                             .spare_bytes = space->budget.spare_bytes,
                                             .is_tight = log_bytes >= space->budget.throttle_from,
                                         });
    update_compaction(replica, log_bytes);
    update_admission(replica, log_bytes);
    uint64_t rate = lower(own_rate(replica, log_bytes), catch_up_write_rate(replica));
    rate = lower(rate, successor_write_rate(replica));
    note_rate(replica, replica->config.raft.id, rate);
    send_rate(replica, rate);
    list_if_due(replica);

    space->is_outdated = false;
    space->was_full = journal_is_full(replica->journal);
    space->updated_us = replica->now.now_us;
    space->updated_bytes = bytes_written(replica);
}

uint64_t disk_space_deadline_us(const struct replica *replica) {
    const struct disk_space *space = &replica->disk_space;
    if (replica->stopping) return UINT64_MAX;
    bool has_changed = space->is_measured && space->was_full != journal_is_full(replica->journal);
    if (space->expects_space || space->rate != DISK_UNLIMITED || has_changed)
        return space->updated_us + UPDATE_US;
    return is_short_of_space(replica) ? space->updated_us + LIST_US : UINT64_MAX;
}
