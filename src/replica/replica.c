/* replica.c: creates, stops and destroys a node, and checks the invariants between its parts. */
#include "src/replica/state/replica.h"
#include "src/replica/agent/agent.h"

#include "base/memory.h"
#include "base/table.h"
#include "src/replica/cluster/usage_polls.h"
#include "src/replica/node_internal.h"
#include "src/replica/search/search_internal.h"
#include "src/replica/session/rights.h"
#include "src/replica/shards/relay.h"
#include "src/replica/state/task.h"
#include "storages/core/scripts/scripts.h"
#include "storages/core/structures/scan_memory.h"
#include "storages/shards/balancing/balance_plan.h"

void replica_config_defaults(struct replica_config *config) {
    *config = (struct replica_config){
        .raft =
            {
                .heartbeat_us = 50 * 1000,
                .election_us = 400 * 1000,
                .lease_margin_us = 40 * 1000,
                .tail_bytes_max = 64 << 20,
                .append_bytes_max = 1 << 20,
                .inflight_max = 64,
            },
        .read_mode = REPLICA_READ_INDEX,
        .protocol = LEVEL_NEWEST,
        .inflight_batches_max = 64,
        .inflight_bytes_max = 64 << 20,
        .lag_bytes_max = 16 << 20,
        .unsealed_wait_us = 5 * 1000 * 1000,
        .give_up_wait_us = 30 * 1000 * 1000,
        .sealed_wait_us = 60 * 1000 * 1000,
        .silence_us = 10 * 1000 * 1000,
        .output_bytes_soft = 1 << 20,
        .query_buffer_limit = 1 << 30,
        .tracked_keys_max = 1000000,
        .snapshot = {.log_min = 64 << 20, .log_ratio = 100, .log_retain = 256 << 20},
        .snapshot_part_size = 256 << 10,
        .scrub_interval_us = 24ull * 3600 * 1000 * 1000,
        .shards = {.step_keys = 1024,
                   .step_bytes = 1 << 20,
                   .piece_bytes = 256 << 10,
                   .portion_bytes = 512 << 10,
                   .report_us = 1000 * 1000,
                   .retry_us = 100 * 1000,
                   .step_timeout_us = 2 * 1000 * 1000,
                   .job_timeout_us = 60 * 1000 * 1000,
                   .hold_us = 5 * 1000 * 1000,
                   .sparse_bytes = BALANCE_SPARSE_BYTES,
                   .relay_bytes = 64 << 20},
    };
}

static struct bytes session_key(const void *entry) {
    const struct session *session = entry;
    return bytes_of(&session->id, sizeof(session->id));
}

/* The configuration before the log's own outlives the driver's; its timing counts again where the
 * log says none. */
static void take_raft_config(struct replica *replica) {
    struct raft_config *raft = &replica->config.raft;
    if (replica->config.is_witness) raft->unfit |= RAFT_UNFIT_WITNESS;
    replica->disk_full->unfit_told = raft->unfit; /* as the core is created */
    replica->own_timing = replica_timing(replica);
    replica->scans->node = raft->id;
    replica->scans->seed = replica->config.hash_seed;
    if (raft->members == NULL) return;
    replica->founders = *raft->members;
    raft->members = &replica->founders;
}

static void begin_recovery(struct replica *replica) {
    replica_halt_open(replica, replica->config.apply_marker);
    replica->state = REPLICA_RECOVERING;
    replica_set_applied(replica, (struct raft_position){.hash = replica->config.raft.base_hash});
    replica_snapshots_open(replica);
    replica->more_recovered = replica->config.is_memory_only; /* No read of a log will end it. */
}

static bool receives_snapshot(const struct replica *replica) {
    return replica->receiver->phase != REPLICA_RECEIVE_NOTHING;
}

static void on_elected(struct replica *replica) {
    replica_tell_heard(replica, true);
    remote_note_elected(replica);
}

static struct waiter_answer begin_answer(void *driver, const struct waiter_client *client) {
    if (client->id != 0) return replica_begin_answer(driver, client);
    return (struct waiter_answer){.reply.limit_bytes = results_answer_limit(driver)};
}

static const struct replica_callbacks callbacks = {
    .snapshot_installed = replica_snapshots_install,
    .snapshot_wanted = replica_receiver_want,
    .choose_offer = replica_sender_choose_offer,
    .receives_snapshot = receives_snapshot,
    .elected = on_elected,
    .members_changed = replica_note_members,
    .admit_usage = usage_polls_admit,
    .review_script = usage_polls_review_script,
    .combine_usage = usage_polls_combine,
    .is_replaying = usage_polls_is_replaying,
    .published = relay_published,
    .begin_answer = begin_answer,
    .admit_query = search_admit,
    .run_query = search_run,
    .take_rounds = agent_take_in,
    .gateway = &gateway_callbacks,
};

/* One allocation holds the replica and the parts of it that later folders define. */
static struct replica *allocate(void) {
    struct {
        struct replica replica;
        struct core_reports reports;
        struct disk_full disk_full;
        struct contention contention;
        struct cluster_memory memory;
        struct witness witness;
        struct membership membership;
        struct eviction_poll eviction_poll;
        struct snapshot_sender sender;
        struct snapshot_receiver receiver;
        struct catch_ups catch_ups;
        struct successor_pace successor_pace;
        struct reload reload;
        struct witness_scrub scrub;
        struct admin_requests admin;
        struct pre_votes pre_votes;
        struct scan_memory scans;
        struct usage_polls usage_polls;
    } *all = memory_allocate_zeroed(sizeof(*all));
    all->replica.reports = &all->reports;
    all->replica.disk_full = &all->disk_full;
    all->replica.contention = &all->contention;
    all->replica.memory = &all->memory;
    all->replica.witness = &all->witness;
    all->replica.membership = &all->membership;
    all->replica.eviction_poll = &all->eviction_poll;
    all->replica.sender = &all->sender;
    all->replica.receiver = &all->receiver;
    all->replica.catch_ups = &all->catch_ups;
    all->replica.successor_pace = &all->successor_pace;
    all->replica.reload = &all->reload;
    all->replica.scrub = &all->scrub;
    all->replica.admin = &all->admin;
    all->replica.pre_votes = &all->pre_votes;
    all->replica.scans = &all->scans;
    all->replica.usage_polls = &all->usage_polls;
    return &all->replica;
}

struct replica *replica_create(const struct replica_config *config, struct replica_moment moment) {
    CHECK(config->protocol >= LEVEL_FLOOR);
    struct replica *replica = allocate();
    replica->config = *config;
    replica->callbacks = &callbacks;
    take_raft_config(replica);
    replica->now = replica->first = moment;
    search_create(replica);
    replica_set_storages(replica, storages_create(config->hash_seed));
    replica->sessions = table_create(session_key, config->hash_seed);
    replica->tracking.keys.hash_seed = config->hash_seed;
    replica->tracking.broadcasts.hash_seed = config->hash_seed;
    replica->halt.marker = &replica->halt.own_marker;
    proposer_init(&replica->proposer, config->nonce);
    random_init(&replica->random, config->seed);
    /* An answer to what an earlier boot asked, late on its way, must not fit any question of this
     * one. */
    replica->reads.next_context = 1 + (random_next(&replica->random) >> 2);
    replica->membership->next_ticket = random_next(&replica->random) >> 2;
    replica_create_journal(replica);
    disk_space_init(replica);
    if (config->is_unfounded)
        replica->state = REPLICA_FOUNDING;
    else
        begin_recovery(replica);
    return replica;
}

void replica_found(struct replica *replica, const struct replica_config *config) {
    CHECK(replica->state == REPLICA_FOUNDING);
    replica->config.raft = config->raft;
    take_raft_config(replica);
    memcpy(replica->config.node_uuid, config->node_uuid, sizeof(config->node_uuid));
    memcpy(replica->config.cluster, config->cluster, sizeof(config->cluster));
    replica->config.sync = config->sync;
    replica->config.awaits_snapshot = config->awaits_snapshot;
    replica->config.apply_marker = config->apply_marker;
    replica->config.marker_completed = config->marker_completed;
    replica->config.marker_running = config->marker_running;
    replica->config.foreign_script_index = config->foreign_script_index;
    if (config->initial_state != NULL) {
        storages_destroy(replica->storages);
        replica_set_storages(replica, config->initial_state);
        replica_lose_tracked(replica);
        replica_note_users(replica);
    }
    journal_destroy(replica->journal); /* It was asked for nothing. */
    replica_create_journal(replica);
    begin_recovery(replica);
}

void replica_destroy(struct replica *replica) {
    if (replica == NULL) return;
    proposer_clear(&replica->proposer, session_let_go);
    scan_memory_clear(replica->scans);
    usage_polls_clear(replica->usage_polls);
    while (replica_next_dirty(replica) != NULL) {
    }
    session_list_clear(&replica->readers);
    session_list_clear(&replica->asking);
    session_list_clear(&replica->departing);
    session_list_clear(&replica->paused);
    search_clear_waiters(replica);
    while (table_size(replica->sessions) > 0) {
        struct session *session =
            table_remove(replica->sessions, table_size(replica->sessions) - 1);
        if (session->gateway != NULL) client_drop(replica, session);
        session_release_task(session);
        session_unwatch(replica, session);
        session_untrack(replica, session);
        if (session->agent != NULL) agent_destroy_link(session);
        session->closed = true;
        session_let_go(session);
    }
    gateway_destroy(replica);
    watches_clear(&replica->watches);
    table_destroy(replica->sessions);
    memory_release(replica->client_memory.heap);
    replica_clear_packets(replica);
    raft_destroy(replica->raft);
    journal_destroy(replica->journal);
    replica_snapshots_clear(replica);
    replica_halt_clear(replica);
    replica_sender_clear(replica);
    replica_receiver_clear(replica);
    replica_reload_clear(replica);
    witness_scrub_clear(replica);
    shards_clear(replica);
    replica_clear_tracking(replica);
    storages_destroy(replica->storages);
    storages_destroy(replica->early);
    search_destroy(replica);
    origins_clear(&replica->origins);
    origins_clear(&replica->tail_origins);
    memory_release(replica->reads.granted);
    memory_release(replica->args);
    memory_release(replica);
}

void replica_expire_lazily(struct replica *replica, bool lazily) {
    replica->expires_lazily = lazily;
}

void replica_set_unfit(struct replica *replica, uint32_t unfit, struct replica_moment moment) {
    replica_begin_event(replica, moment);
    CHECK((unfit & RAFT_UNFIT_FULL) == 0);
    if (replica->config.is_witness) unfit |= RAFT_UNFIT_WITNESS;
    replica->config.raft.unfit = unfit; /* The core hears of it with the next drain. */
}

void replica_stop(struct replica *replica, struct replica_moment moment) {
    replica_begin_event(replica, moment);
    replica->stopping = true;
    search_forget_crashes(replica);
    if (replica->state == REPLICA_RUNNING) journal_close(replica->journal);
}

bool replica_is_stopped(const struct replica *replica) {
    return replica->stopping &&
           (replica->state != REPLICA_RUNNING || journal_state(replica->journal) == JOURNAL_CLOSED);
}

void replica_check(const struct replica *replica) {
    if (replica->state != REPLICA_RUNNING) return;
    raft_check(replica->raft);
    CHECK(replica->applied_index <= raft_commit_index(replica->raft));
    if (replica->is_unloaded && !replica_rolls_back(replica))
        CHECK(raft_role(replica->raft) == RAFT_FOLLOWER);
    if (replica->config.is_witness &&
        !INJECTED(replica->config.planted_witness, WITNESS_PLANTED_ACCEPTS_BATCH))
        CHECK(!replica->leading && !replica->is_unloaded && replica->halt.kind == HALT_NONE &&
              replica->proposer.inflight_count == 0);
    proposer_check(&replica->proposer);
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        const struct session *session = table_at(replica->sessions, i);
        CHECK(!session->closed && session->references > 0);
        reply_queue_check(&session->queue);
    }
}
