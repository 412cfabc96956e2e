/* timers.c: ticks, the end of an event-loop iteration, and the time of the next tick. */
#include "base/table.h"
#include "src/replica/cluster/usage_polls.h"
#include "src/replica/consensus/contention.h"
#include "src/replica/node_internal.h"
#include "src/replica/remote/listening.h"
#include "src/replica/search/search.h"
#include "src/replica/session/client_memory.h"
#include "storages/core/keyspace/field_schedule.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/ledgers/kept_replies.h"

enum {
    TICK_RETRY_US = 50 * 1000, /* unless the last request was answered */
    EXPIRY_INTERVAL_MS = 100,  /* as in Redis */
    RESEND_AFTER_US = 1000 * 1000,
    GIVE_UP_FULL_US = 1000 * 1000, /* what was sealed, where no disk has room */
    RESEND_BYTES_PER_US = 10,      /* more time for a large window: a slow way is not a lost one */
    FREED_BY_TURN = 4096,    /* elements of what UNLINK and FLUSHALL left, also without entries */
    INDEXED_BY_TURN = 16384, /* keys, after cluster mode was turned on: about 0.3 ms */
};

/* When the leader has to move log time, if nothing else does. Every batch expires keys, and a read
 * that meets a due key asks for a tick. So keys need one only when log time has stood still, unless
 * they are left over from the last entry, or clients have them in their caches. */
static int64_t next_tick_ms(const struct replica *replica) {
    const struct storages *storages = replica->storages;
    /* DEBUG SET-ACTIVE-EXPIRE 0 holds back keys only. */
    int64_t expiry_ms = UNLIKELY(replica->expires_lazily) ? field_schedule_next_ms(storages)
                                                          : storages_next_expiry_ms(storages);
    int64_t logged_ms = storages_now_ms(storages);
    bool is_tracked = replica->tracking.clients > 0 || replica->tracking_nodes != 0;
    if (expiry_ms > logged_ms && expiry_ms - logged_ms < EXPIRY_INTERVAL_MS && !is_tracked)
        expiry_ms = logged_ms + EXPIRY_INTERVAL_MS;
    int64_t tick_ms = storages_next_tick_ms(storages, expiry_ms);
    const struct ledgers *ledgers = storages_ledgers(replica->storages);
    if (LIKELY(ledgers->count == 0)) return tick_ms;
    int64_t ledgers_ms = kept_replies_deadline_ms(ledgers);
    if (ledgers->detached_count > 0 && ledgers_first(&ledgers->detached)->expires_ms < ledgers_ms)
        ledgers_ms = ledgers_first(&ledgers->detached)->expires_ms;
    return ledgers_ms < tick_ms ? ledgers_ms : tick_ms;
}

static void tend_ticks(struct replica *replica) {
    if (replica->leading) {
        if (UNLIKELY(replica_is_handing_over(replica))) return; /* It may go on leading. */
        int64_t present = (int64_t)replica_present_ms(replica);
        if (replica->tick_wanted || next_tick_ms(replica) <= present) {
            replica_propose_tick(replica);
        }
        replica->tick_wanted = false;
    } else if (replica->tick_wanted && replica->known_leader != 0 &&
               (replica->now.now_us - replica->tick_asked_us >= TICK_RETRY_US ||
                storages_now_ms(replica->storages) >= replica->tick_asked_ms)) {
        replica->tick_asked_us = replica->now.now_us;
        replica->tick_asked_ms = replica_read_present_ms(replica);
        replica->tick_wanted = false;
        replica_send(replica, packet_create(replica->known_leader, true, PACKET_TICK), 0);
    }
}

/* This node takes no part any more and will learn nothing: nobody is left waiting for it. */
static void fail_all(struct replica *replica) {
    subscriptions_end_early(replica);
    replica_fail_sealed(replica, 0);
    replica_fail_unsealed(replica);
    replica_fail_old_reads(replica, 0);
    replica_release_followers(replica);
    gateway_fail_all(replica);
    replica_pump_asking(replica, true);
}

/* Other nodes may still serve its blocked clients, and publish what its subscribers wait for. */
static void end_listeners(struct replica *replica) {
    replica_release_parked(replica,
                           "UNKNOWN this node has stopped participating: this command may or may "
                           "not have been executed",
                           true);
    for (uint32_t i = 0; i < table_size(replica->sessions); i++)
        session_end_subscriber(replica, table_at(replica->sessions, i));
}

static void tend_window(struct replica *replica) {
    uint64_t now = replica->now.now_us;
    struct batch *first = replica->proposer.oldest;
    enum replica_obstacle obstacle = replica_obstacle(replica);
    bool is_refused = replica_write_refusal(replica) != NULL;
    if (obstacle == OBSTACLE_NONE)
        replica->obstacle_us = 0;
    else if (replica->obstacle_us == 0)
        replica->obstacle_us = now;
    if (UNLIKELY(replica->proposer.postponed != NULL) && replica_is_cut_off(replica))
        replica_fail_unsealed(replica);
    if (first != NULL) {
        uint64_t give_up_us = replica->config.give_up_wait_us;
        if (is_refused && give_up_us > GIVE_UP_FULL_US) give_up_us = GIVE_UP_FULL_US;
        replica_fail_sealed(replica, replica->config.sealed_wait_us);
        replica_give_up_sealed(replica, give_up_us);
        first = replica->proposer.oldest;
    }
    uint64_t resend_us = RESEND_AFTER_US + replica->proposer.inflight_bytes / RESEND_BYTES_PER_US;
    bool is_wanted = first != NULL && (obstacle != OBSTACLE_NO_ROOM || first->instead != NULL);
    if (is_wanted && !replica->leading && replica_has_waited(replica, first->sent_us, resend_us)) {
        replica_resend(replica, 0);
    }
    if (!proposer_has_open_records(&replica->proposer)) return;
    bool waits_in_vain =
        obstacle != OBSTACLE_NONE && replica_is_overdue(replica, replica->proposer.open->opened_us);
    if (waits_in_vain || is_refused) replica_fail_unsealed(replica);
}

/* Granting a pre-vote means that the leader has timed out. After a stall, the leader's messages may
 * still be unread when the request arrives. So the request waits like a timer for the next tick,
 * which the driver runs after it has read the peers' sockets (SAFETY 16). */
static void answer_pre_votes(struct replica *replica) {
    while (UNLIKELY(replica->pre_votes->waiting != 0)) {
        int from = __builtin_ctz(replica->pre_votes->waiting);
        replica->pre_votes->waiting &= ~(1u << from);
        struct raft_event event = {.type = RAFT_EVENT_MESSAGE,
                                   .message = &replica->pre_votes->messages[from]};
        replica_raft_step(replica, &event);
    }
}

void replica_tick(struct replica *replica, struct replica_moment moment) {
    replica_begin_event(replica, moment);
    replica->ticked_us = replica->now.now_us;
    if (replica->state == REPLICA_FOUNDING) return;
    journal_use_cells(replica->journal);
    journal_allow_padding(replica->journal, !replica->disk_space.needs_compaction);
    journal_tick(replica->journal, replica->now.now_us);
    if (replica->snapshots.is_awaited) replica_receiver_await(replica);
    if (replica->state == REPLICA_RECOVERING) {
        replica_continue_recovery(replica);
        return;
    }
    if (replica->state != REPLICA_RUNNING) return;
    answer_pre_votes(replica);
    if (raft_deadline_us(replica->raft) <= replica->now.now_us) {
        struct raft_event event = {.type = RAFT_EVENT_TICK};
        replica_raft_step(replica, &event);
    }
    replica_drain(replica);
    replica_tend_full(replica);
    tend_window(replica);
    replica_tend_changes(replica);
    replica_pump_asking(replica, false);
    replica_tend_followers(replica);
    client_memory_limit_kept_replies(replica);
    usage_polls_tend(replica);
    uint64_t oldest_us = replica_oldest_read_us(replica);
    if (oldest_us != UINT64_MAX && replica_is_overdue(replica, oldest_us))
        replica_fail_old_reads(replica, replica->config.unsealed_wait_us);
}

/* See consensus/held_writes.h. */
static void refuse_dropped_writes(struct replica *replica) {
    if (replica->proposer.inflight_count > 0) return;
    replica_fail_unsealed(replica);
    proposer_end_drop(&replica->proposer);
}

static void seal_turn(struct replica *replica) {
    disk_watch_tend(replica);
    replica_follow_own_clock(replica);
    if (UNLIKELY(replica->proposer.has_dropped)) refuse_dropped_writes(replica);
    contention_begin_retries(replica);
    if (replica->paused.count > 0) replica_resume_paused(replica);
    if (UNLIKELY(replica->remote != NULL)) gateway_tend(replica);
    if (UNLIKELY(replica->deferral.is_holding)) deferral_pass_eviction(replica);
    script_uses_tend(replica); /* before a batch that may evict those scripts */
    if (replica_wants_to_seal(replica))
        replica_seal(replica,
                     results_waiter_class(replica, proposer_open_bytes(&replica->proposer)));
}

void replica_turn_seal(struct replica *replica, struct replica_moment moment) {
    replica_begin_event(replica, moment);
    if (UNLIKELY(replica->departing.count > 0)) replica_order_departures(replica);
    if (replica->state == REPLICA_RUNNING) seal_turn(replica);
}

void replica_turn_end(struct replica *replica, struct replica_moment moment) {
    replica_begin_event(replica, moment);
    replica->announcements.sent_index = replica->announcements.queued_index;
    if (UNLIKELY(replica->departing.count > 0)) replica_order_departures(replica);
    if (replica->state == REPLICA_RUNNING) {
        seal_turn(replica);
        replica->turn_had_input = false;
        replica->more_to_free = storages_free_some(replica->storages, FREED_BY_TURN);
        replica->more_to_free |= storages_build_slot_index(replica->storages, INDEXED_BY_TURN);
        replica_tend_operations(replica);
        replica_snapshots_turn_end(replica);
        replica_ask_if_current(replica);
        replica_tend_reads(replica);
        replica_tend_clock(replica);
        replica_tend_liveness(replica);
        shards_tend(replica);
        if (UNLIKELY(replica->taps.backlog != NULL)) backlog_tend(replica);
        if (UNLIKELY(replica->shard_links != NULL)) cuts_tend(replica);
        tend_ticks(replica);
        replica_drain(replica);
        if (UNLIKELY(replica->remote != NULL)) gateway_tend(replica); /* sends what was applied */
        if (replica->is_removed || replica_is_halted(replica)) fail_all(replica);
        if (replica->stopping) journal_close(replica->journal);
    } else {
        if (replica->paused.count > 0) replica_resume_paused(replica);
        if (replica->state == REPLICA_DAMAGED) {
            replica->availability = (struct availability){0};
            fail_all(replica);
            end_listeners(replica);
        }
        replica_pump_asking(replica, true); /* No tick does it in these states. */
    }
    if (!replica->config.search.ends_iterations) replica_search_end_iteration(replica);
    replica->more_to_free |= replica_tend_tracking(replica);
    replica_trim_args(replica);
    replica->turn_begun = false;
    replica->turn_log_us = replica->snapshots.log_us;
}

static bool has_waiting_commands(const struct replica *replica) {
    return replica->proposer.oldest != NULL || replica->proposer.open != NULL ||
           replica->readers.count > 0 || replica->asking.count > 0 || replica->paused.count > 0;
}

bool replica_is_idle(const struct replica *replica) {
    return replica->state == REPLICA_RUNNING && !has_waiting_commands(replica) &&
           replica->departing.count == 0 && replica->remote == NULL &&
           replica->shard_links == NULL && !storages_free_some(replica->storages, 0);
}

static uint64_t snapshots_or_reload_us(const struct replica *replica) {
    uint64_t snapshots_us = replica_snapshots_deadline_us(replica);
    uint64_t reload_us = replica_reload_deadline_us(replica);
    return reload_us < snapshots_us ? reload_us : snapshots_us;
}

/* What only a tick does is counted from the last one, not from now: whatever comes in between, a
 * leader's heartbeats or the process's own beat, must not put it off for ever. */
uint64_t replica_deadline_us(const struct replica *replica) {
    if (replica->snapshots.is_awaited) {
        uint64_t next_us = replica->receiver->retry_us;
        uint64_t late_us = snapshots_or_reload_us(replica);
        if (next_us <= replica->now.now_us) next_us = replica->ticked_us + READ_RETRY_US;
        return late_us < next_us ? late_us : next_us;
    }
    if (replica->state == REPLICA_RECOVERING) {
        return replica->more_recovered ? 0 : journal_deadline_us(replica->journal);
    }
    if (replica->state != REPLICA_RUNNING) return UINT64_MAX;
    if (UNLIKELY(replica->pre_votes->waiting != 0)) return 0;
    bool can_apply = !replica->is_held && !replica->is_unloaded && !replica->halt.is_blocked &&
                     !replica->reload->has_stubs;
    if (can_apply && replica->applied_index < raft_commit_index(replica->raft)) return 0;
    uint64_t seal = replica_seal_deadline_us(replica);
    if (seal == 0 || replica->more_to_free || replica->turn_was_long) return 0;
    uint64_t deadline = raft_deadline_us(replica->raft);
    if (seal < deadline) deadline = seal;
    uint64_t journal = journal_deadline_us(replica->journal);
    if (journal < deadline) deadline = journal;
    uint64_t changes = replica_changes_deadline_us(replica);
    if (changes < deadline) deadline = changes;
    uint64_t snapshots = snapshots_or_reload_us(replica);
    if (snapshots < deadline) deadline = snapshots;
    uint64_t space = disk_space_deadline_us(replica);
    if (space < deadline) deadline = space;
    uint64_t scrub = witness_scrub_deadline_us(replica);
    if (scrub < deadline) deadline = scrub;
    uint64_t watch = disk_watch_deadline_us(replica);
    if (watch < deadline) deadline = watch;
    uint64_t tracking = replica_tracking_deadline_us(replica);
    if (tracking < deadline) deadline = tracking;
    uint64_t shards = shards_deadline_us(replica);
    if (shards < deadline) deadline = shards;
    uint64_t cuts = replica->shard_links == NULL ? UINT64_MAX : cuts_deadline_us(replica);
    if (cuts < deadline) deadline = cuts;
    uint64_t gateway = replica->remote == NULL ? UINT64_MAX : gateway_deadline_us(replica);
    if (gateway < deadline) deadline = gateway;
    uint64_t search = replica_search_deadline_us(replica);
    if (search < deadline) deadline = search;
    uint64_t contention = contention_deadline_us(replica);
    if (contention < deadline) deadline = contention;
    uint64_t followers = replica_followers_deadline_us(replica);
    if (followers < deadline) deadline = followers;
    bool is_asked = replica->readers.count > 0 || replica->asking.count > 0;
    uint64_t soon = replica->ticked_us + (is_asked ? 2000 : READ_RETRY_US);
    if (replica->deferral.is_holding) soon = replica->ticked_us + 1000; /* for the next report */
    bool busy = has_waiting_commands(replica) || replica->proposer.origin == 0 ||
                replica->halt.is_blocked || replica->proposer.has_dropped;
    if (busy && soon < deadline) deadline = soon;
    uint64_t clock = replica_clock_deadline_us(replica);
    if (clock < deadline) deadline = clock;
    if (replica->leading && !replica->halt.is_blocked) {
        int64_t next = next_tick_ms(replica);
        int64_t present = (int64_t)replica_present_ms(replica);
        if (next != INT64_MAX) {
            uint64_t wait_us = next <= present ? 1000 : (uint64_t)(next - present) * 1000;
            if (wait_us < 1000ull * 3600 * 1000 * 1000 &&
                replica->now.now_us + wait_us < deadline) {
                deadline = replica->now.now_us + wait_us;
            }
        }
    }
    return deadline;
}
