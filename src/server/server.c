/* server.c: see server.h. The event loop: its iteration, timers and signals. Start-up and the
 * release of all parts are in startup.c. */
#include "src/server/server.h"

#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/replica/search/search.h"
#include "src/replica/state/availability.h"
#include "src/server/acl/auth_cache.h"
#include "src/server/client/client.h"
#include "src/server/client/leader_notice.h"
#include "src/server/client/listener.h"
#include "src/server/cluster/admission.h"
#include "src/server/cluster/cluster.h"
#include "src/server/cluster/conflict.h"
#include "src/server/cluster/membership.h"
#include "src/server/cluster/profiles.h"
#include "src/server/cluster/readiness.h"
#include "src/server/cluster/shard_port.h"
#include "src/server/commands/user_kill.h"
#include "src/server/config/stdin_watch.h"
#include "src/server/control/control.h"
#include "src/server/control/startup_driver.h"
#include "src/server/control/stop.h"
#include "src/server/control/witness.h"
#include "src/server/event_loop.h"
#include "src/server/history/history.h"
#include "src/server/monitor/catch_up_log.h"
#include "src/server/monitor/clock_warnings.h"
#include "src/server/monitor/halt_log.h"
#include "src/server/monitor/hotkeys.h"
#include "src/server/monitor/login_log.h"
#include "src/server/monitor/observer.h"
#include "src/server/monitor/outage.h"
#include "src/server/monitor/placeholder_log.h"
#include "src/server/monitor/repair_log.h"
#include "src/server/monitor/role_log.h"
#include "src/server/monitor/service_status.h"
#include "src/server/monitor/shard_log.h"
#include "src/server/monitor/status_log.h"
#include "src/server/monitor/witness_log.h"
#include "src/server/net/credentials.h"
#include "src/server/os/crash.h"
#include "src/server/os/file_access.h"
#include "src/server/os/init_process.h"
#include "src/server/os/memory_usage.h"
#include "src/server/os/stopwatch.h"
#include "src/server/peer/peers.h"
#include "src/server/peer/watchdog.h"
#include "src/server/persistence/data_rescue.h"
#include "src/server/persistence/marker_file.h"
#include "src/server/persistence/saver.h"
#include "src/server/persistence/unsynced.h"
#include "src/server/persistence/verifier.h"
#include "src/server/psync/min_replicas.h"
#include "src/server/psync/psync.h"
#include "src/server/replication/promotion.h"
#include "src/server/replication/promotion_guard.h"
#include "src/server/replication/source.h"
#include "src/server/search/graph_files.h"
#include "src/server/search/search_log.h"
#include "src/server/search/temporary_indexes.h"
#include "src/server/sentinel/sentinel.h"
#include "src/server/state/memory_release.h"
#include "src/server/state/process_memory.h"
#include "src/server/state/startup_report.h"
#include "src/server/state/submission.h"

/* A turn may give rise to more output and more requests; after so many rounds the sockets get
 * their say first. */
enum { ROUNDS_MAX = 4 };

/* After a commit the disk is idle until the answered clients send again. So their replies go out in
 * slices, with a poll after each, until the next batch is sealed or the slices are used up. With
 * I/O threads the loop does not spend time on sending, so there are no slices. */
enum { SLICE_SESSIONS = 16, SLICES_MAX = 4 };

/* A daemon's parent waits while a single node reads its files, so that it can report a failure. An
 * init system must not time out on a large data set, however. */
static const uint64_t parent_wait_us = 10L * 1000 * 1000;

struct event_loop {
    struct ev_prepare end_watcher;
    struct ev_check begin_watcher, read_watcher;
    struct ev_timer replica_timer;
    struct ev_io disk_watcher;
    struct ev_io signal_watcher;
    uint64_t timer_deadline_us; /* what replica_timer is set to */
    struct ev_idle no_wait;     /* active: the replica has work at once, so poll must not block */
    bool owes_tick;             /* the last one came too late in its turn to be believed */
    uint32_t slices_left;       /* of the replies to the last commit */

    uint64_t heartbeat_ms, election_ms; /* in force, as told last; 0: not yet */
    bool unloaded_data_is_purged;
    bool trouble_told;
    int exit_status;
    uint64_t parent_deadline_us; /* 0: before server_run() */

    struct status_log status_log;
    struct catch_up_log catch_up_log;
    struct leader_notice leader_notice;
    struct repair_log repair_log;
    struct halt_log halt_log;
    struct outage_log outage_log;
    struct clock_warnings clock_warnings;
    struct placeholder_log placeholder_log;
    struct service_status service_status;
    struct witness_log witness_log;
    struct search_log search_log;
    struct temporary_indexes temporary_indexes;
    bool witness_is_locked; /* witness_tend_logins() */
};

/* --- the end of a turn --------------------------------------------------------------------------
 */

static void hand_out_disk_requests(struct server *server) {
    const struct disk_request *request;
    while ((request = replica_next_disk(server->replica)) != NULL)
        disk_submit(server->disk, request);
}

static void hand_out_packets(struct server *server) {
    struct replica_packet *packet;
    while ((packet = replica_next_packet(server->replica)) != NULL) {
        CHECK(server->peers != NULL); /* A cluster of one has nobody to send to. */
        peers_send(server->peers, packet);
    }
    shard_port_send(server);
    if (server->peers != NULL) peers_flush(server->peers);
}

enum flush_result { FLUSHED_NOTHING, FLUSHED_SLICE, FLUSHED_EVERYTHING };

static enum flush_result flush_sessions(struct server *server, struct replica_moment moment) {
    struct event_loop *state = server->event_loop;
    bool is_committing = replica_has_batch_in_flight(server->replica);
    bool is_sliced = !is_committing && state->slices_left > 0 && server->stop_phase == STOP_NONE &&
                     server->io_threads == NULL;
    struct session *session;
    uint32_t count = 0;
    while ((session = replica_next_dirty(server->replica)) != NULL) {
        if (session->owner == NULL)
            submissions_deliver(server, session);
        else
            client_flush(session->owner, moment);
        if (++count == SLICE_SESSIONS && is_sliced) {
            state->slices_left--;
            return FLUSHED_SLICE;
        }
    }
    state->slices_left = is_committing ? SLICES_MAX : 0;
    return count > 0 ? FLUSHED_EVERYTHING : FLUSHED_NOTHING;
}

/* Work that is due now takes no timer: libev sleeps a millisecond even for one of 0. An idle
 * watcher makes the next poll look at the sockets without waiting; the turn's end then ticks. */
static void set_replica_timer(struct server *server) {
    struct event_loop *state = server->event_loop;
    uint64_t deadline_us = replica_deadline_us(server->replica);
    uint64_t source_us = source_deadline_us(server);
    if (source_us < deadline_us) deadline_us = source_us;
    uint64_t now_us = deadline_us == 0 ? 0 : clock_us();
    if (deadline_us <= now_us) {
        ev_idle_start(server->loop, &state->no_wait);
        return;
    }
    ev_idle_stop(server->loop, &state->no_wait);
    bool is_set = ev_is_active(&state->replica_timer); /* and has not fired */
    if (is_set && deadline_us == state->timer_deadline_us) return;
    state->timer_deadline_us = deadline_us;
    double wait_s = (double)(deadline_us - now_us) / 1e6;
    if (wait_s > 3600) wait_s = 3600;
    ev_timer_stop(server->loop, &state->replica_timer);
    ev_timer_set(&state->replica_timer, wait_s, 0.);
    ev_timer_start(server->loop, &state->replica_timer);
}

/* The allocator keeps freed pages for seconds, and a load cannot reuse all of them. */
static void purge_unloaded_data(struct server *server) {
    bool is_freed = replica_is_unloaded(server->replica) &&
                    !storages_free_some(replica_storages(server->replica), 0);
    if (is_freed && !server->event_loop->unloaded_data_is_purged) memory_give_back();
    server->event_loop->unloaded_data_is_purged = is_freed;
}

static void note_transfers(struct server *server) {
    status_log_transfers(&server->event_loop->status_log, server);
    catch_up_log_update(&server->event_loop->catch_up_log, server);
    if (!replica_is_unloaded(server->replica) &&
        !storages_loads_file(replica_storages(server->replica)))
        server->loaded_us = server->turn_began_us;
    purge_unloaded_data(server);
}

static void note_trouble(struct server *server) {
    struct event_loop *state = server->event_loop;
    const char *trouble = replica_trouble(server->replica);
    if (trouble == NULL || state->trouble_told) return;
    state->trouble_told = true;
    if (!status_log_trouble(server, trouble)) return;
    state->exit_status = 1;
    ev_break(server->loop, EVBREAK_ALL);
}

static void note_parent(struct server *server, bool runs) {
    const struct event_loop *state = server->event_loop;
    if (server->has_begun || state->parent_deadline_us == 0 || state->exit_status != 0) return;
    if (runs || clock_us() >= state->parent_deadline_us) server_let_parent_go(server);
}

/* The log has been read. */
static void note_recovery(struct server *server) {
    if (config_why_unsynced(&server->config) == NULL) unsynced_end();
    status_log_recovery(server);
}

/* The cluster's timing, as its log says, may differ from this node's file. */
static void note_timing(struct server *server) {
    struct event_loop *state = server->event_loop;
    struct replica_timing timing = replica_timing(server->replica);
    uint64_t heartbeat_ms = timing.heartbeat_us / 1000, election_ms = timing.election_us / 1000;
    if (heartbeat_ms == state->heartbeat_ms && election_ms == state->election_ms) return;
    bool is_first = state->election_ms == 0;
    state->heartbeat_ms = heartbeat_ms;
    state->election_ms = election_ms;
    watchdog_set_heartbeat(server->watchdog, timing.heartbeat_us);
    if (is_first) return;
    if (server->peers != NULL) peers_set_patience(server->peers, cluster_patience_ms(election_ms));
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "Cluster timing: raft-heartbeat-interval %llu, raft-election-timeout %llu",
             (unsigned long long)heartbeat_ms, (unsigned long long)election_ms);
}

/* A client that a sidelined node has refused must reconnect to reach another one. With a Sentinel
 * port, sentinel.c arranges that. */
static void note_outage(struct server *server) {
    outage_log_update(&server->event_loop->outage_log, server);
    if (server->sentinel == NULL)
        server->client_release =
            replica_is_sidelined(server->replica) ? RELEASE_REFUSED : RELEASE_NONE;
}

/* Closing the log and the files would wait for the disk without a limit. */
static void exit_if_stalled(struct server *server) {
    if (replica_outage(server->replica) != OUTAGE_OWN_DISK) return;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Exiting without closing the Raft log, because the disk of %s is %s",
             server->directory,
             disk_report_fault(replica_disk_report(server->replica, server->identity.id)));
    log_flush();
    _exit(1);
}

static void end_loop_if_stopped(struct server *server) {
    bool has_ended =
        replica_is_stopped(server->replica) || replica_files_are_deleted(server->replica);
    /* Without space, the log's last mark would wait too. */
    if (disk_awaits_room(server->disk) || server->stop_now ||
        (has_ended && server_may_exit(server)))
        ev_break(server->loop, EVBREAK_ALL);
    if (!disk_awaits_room(server->disk) && !replica_files_are_deleted(server->replica))
        exit_if_stalled(server);
}

static void fail_startup(struct server *server) {
    server->event_loop->exit_status = 1;
    server_stop(server, (struct stop_options){.now = true, .failover = true, .nosave = true});
}

/* Returns whether commands that have waited may run now. */
static bool tend_startup(struct server *server) {
    struct buffer error = {0};
    if (!server->startup->is_ready && server->stop_phase == STOP_NONE &&
        replica_serves(server->replica) && !cluster_check_links(server, &error)) {
        log_line(&server->log, LOG_LEVEL_WARNING, "Can't start: %.*s", (int)error.size, error.data);
        buffer_clear(&error);
        fail_startup(server);
    }
    struct startup_outcome outcome = startup_driver_tend(server);
    if (outcome.must_exit && server->stop_phase == STOP_NONE) fail_startup(server);
    return outcome.has_opened;
}

static void note_state(struct server *server) {
    struct event_loop *state = server->event_loop;
    role_log_tell(server);
    note_timing(server);
    status_log_lapses(server);
    repair_log_tell(&state->repair_log, server);
    note_trouble(server);
    bool runs = replica_state(server->replica) == REPLICA_RUNNING;
    bool leads = runs && raft_role(replica_raft(server->replica)) == RAFT_LEADER;
    if (replica_state(server->replica) == REPLICA_RECOVERING)
        status_log_progress(&state->status_log, server);
    note_parent(server, runs);
    if (runs && server->log.role == 'X') note_recovery(server);
    if (runs) disk_watch_files(server->disk);
    server->log.role = !runs ? 'X' : leads ? 'M' : 'S';
    server->write_refusal = replica_write_refusal(server->replica);
    status_log_disk(&state->status_log, server);
    note_outage(server);
    halt_log_update(&state->halt_log, server);
    clock_warnings_log(&state->clock_warnings, server);
    status_log_fetches(&state->status_log, server);
    membership_note(server);
    if (runs) admission_tend(server);
    if (runs) note_transfers(server);
    if (runs) witness_log_update(&state->witness_log, server);
    promotion_guard_tend(server);
    promotions_tend(server);
    /* A new leader that still counted as the last choice would give way at once. */
    if (UNLIKELY(promotion_is_active(server))) server_tell_unfit(server);
    auth_cache_tend(server);
}

/* Vote and log are on the disk: from now on their absence is damage. Durable before the first word
 * leaves that rests on them. */
static void note_vote_and_log(struct server *server) {
    struct identity *identity = &server->identity;
    if (identity->phase == IDENTITY_VOTING) return;
    if (replica_state(server->replica) != REPLICA_RUNNING) return;
    identity->phase = IDENTITY_VOTING;
    if (config_is_memory_only(&server->config)) return;
    enum error error = identity_store(identity);
    if (error == ERROR_NONE) return;
    log_line(&server->log, LOG_LEVEL_WARNING, "Can't write %s/node: %s", server->directory,
             node_file_error("node", "free disk space or repair the disk, then restart").text);
    log_flush();
    _exit(1);
}

static void hand_out(struct server *server) {
    marker_file_update(server);
    note_vote_and_log(server);
    hand_out_disk_requests(server);
    hand_out_packets(server);
}

/* A frozen volume blocks such a write, and the loop with it. A member of a larger cluster must stay
 * able to transfer leadership, and a node that shuts down must keep its time limit. */
static bool may_append_inline(const struct server *server) {
    return replica_state(server->replica) == REPLICA_RUNNING &&
           !journal_is_synced(replica_journal(server->replica)) &&
           replica_members(server->replica)->count == 1 &&
           raft_role(replica_raft(server->replica)) == RAFT_LEADER &&
           server->stop_phase == STOP_NONE;
}

/* Writes the batch that was just sealed to the page cache and applies it, which saves two thread
 * switches and two iterations. Returns whether it has. */
static bool append_inline(struct server *server) {
    if (!may_append_inline(server)) return false;
    const struct disk_request *request = replica_next_disk(server->replica);
    if (request == NULL) return false;
    marker_file_update(server);
    note_vote_and_log(server);
    if (!disk_append_inline(server->disk, request)) {
        disk_submit(server->disk, request);
        return false;
    }
    struct disk_completion completion = {.number = request->number};
    replica_disk_completed(server->replica, &completion, server_moment(server));
    return true;
}

/* Where the disk does not keep up with a snapshot, nothing is applied for a while: what changes
 * before its turn has to be copied, and memory is bounded. */
static void hold_if_behind(struct server *server) {
    replica_hold(server->replica,
                 saver_is_behind(server->saver) || verifier_is_behind(server->verifier));
}

static void manage_memory(struct server *server) {
    server_tend_memory(server);
    process_memory_control(server);
    status_log_memory(&server->event_loop->status_log, server);
}

static void end_turn(struct server *server) {
    source_tend(server);
    if (UNLIKELY(server->unsent_kills != NULL)) user_kill_send(server);
    leader_notice_tend(&server->event_loop->leader_notice, server);
    hand_out(server);
    /* This comes before the apply, so that an element popped for one of them is put back. */
    clients_note_leader(server);
    if (server->closing != NULL) clients_close_marked(server);
    if (may_append_inline(server) && !replica_is_idle(server->replica)) {
        replica_turn_seal(server->replica, server_moment(server));
        (void)append_inline(server);
    }
    enum flush_result flushed = FLUSHED_EVERYTHING;
    bool has_appended = false; /* an event, which replica_turn_end() has to follow */
    for (int round = 0; round < ROUNDS_MAX && flushed == FLUSHED_EVERYTHING; round++) {
        struct replica_moment moment = server_moment(server);
        replica_turn_end(server->replica, moment);
        has_appended = append_inline(server);
        if (has_appended) moment = server_moment(server);
        hand_out(server);
        /* Sending replies resumes paused clients, and continues the server's own commands. */
        bool is_last =
            !has_appended && server->submissions == NULL && replica_is_idle(server->replica);
        flushed = flush_sessions(server, moment);
        if (is_last && replica_is_idle(server->replica)) break;
    }
    if (UNLIKELY(free_memory_look_is_due(server, server->turn_began_us))) {
        manage_memory(server);
        hand_out(server);
        flushed = FLUSHED_SLICE; /* Commands may be waiting for this, so the loop does not sleep. */
    }
    replica_search_end_iteration(server->replica); /* after the replies, which it would delay */
    if (membership_note_level(server) || replica_files_are_deleted(server->replica))
        saver_tend(server->saver, membership_level_error(server));
    data_rescue_tend(server->data_rescue);
    verifier_tend(server->verifier);
    server->ring_bytes =
        saver_progress(server->saver).ring_bytes + verifier_ring_bytes(server->verifier);
    hold_if_behind(server);
    bool psync_goes_on = psync_tend(server);
    if (server->closing != NULL) clients_close_marked(server);
    if (server->paused != NULL) clients_resume(server);
    note_state(server);
    bool gate_opened = tend_startup(server);
    gate_opened |= conflict_tend(server);
    readiness_tend(server);
    bool graphs_go_on = graph_files_tend(server->graph_files);
    profiles_tend(server);
    bool stop_goes_on = server_tend_stop(server);
    sentinel_tend(server);
    set_replica_timer(server);
    if (clients_begin_poll(server) || stop_goes_on || psync_goes_on || graphs_go_on ||
        gate_opened || flushed == FLUSHED_SLICE || has_appended || clients_have_peeked(server) ||
        server->unsent_kills != NULL)
        ev_idle_start(server->loop, &server->event_loop->no_wait);
    disk_pace_zeros(server->disk, !journal_awaits_segment(replica_journal(server->replica)));
    if (server->stopping) end_loop_if_stopped(server);
}

static void tick(struct server *server) {
    server->event_loop->owes_tick = false;
    replica_tick(server->replica, server_moment(server));
}

/* After a turn so long that a time-out may have passed meanwhile, the peers' sockets have the word
 * before the timers: what waits in them may say that the others are well (SAFETY 16). The next poll
 * does not wait, since the deadline is in the past, and the tick stands between peers and clients
 * then (on_sockets_polled), heartbeats and all: a load that makes every turn so long puts nothing
 * off for ever. */
static void tick_unless_late(struct server *server) {
    if (clock_us() - server->turn_began_us < server->event_loop->heartbeat_ms * 1000)
        tick(server);
    else
        server->event_loop->owes_tick = true;
}

/* The loop is about to wait. */
static void end_watch(struct server *server) {
    struct replica_presence presence = replica_presence(server->replica);
    uint64_t said = watchdog_turn_ends(server->watchdog, &presence);
    if (said == 0) return;
    uint64_t took_ms = (clock_us() - server->turn_began_us) / 1000;
    if (took_ms < server->event_loop->election_ms) return;
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "The event loop was blocked for %llu ms; the peers were notified that this node is "
             "busy. Check SLOWLOG",
             (unsigned long long)took_ms);
}

static void on_turn_end(struct ev_loop *loop, struct ev_prepare *watcher, int events) {
    (void)loop;
    (void)events;
    struct server *server = watcher->data;
    server->turns++;
    /* Here, so that sockets that had something were read first (SAFETY 16). */
    if (ev_is_active(&server->event_loop->no_wait)) tick_unless_late(server);
    end_turn(server);
#ifdef __SANITIZE_ADDRESS__
    replica_check(server->replica); /* It walks all sessions, which is too slow for a release. */
#endif
    crash_note_applied(replica_applied_index(server->replica));
    end_watch(server);
}

/* Between poll and the first event: the turn's wall clock. */
static void on_turn_begin(struct ev_loop *loop, struct ev_check *watcher, int events) {
    (void)loop;
    (void)events;
    struct server *server = watcher->data;
    server->wall_ms = wall_clock_ms();
    uint64_t previous_turn_us = server->turn_began_us;
    server->turn_began_us = clock_us();
    conflict_note_gap(server, previous_turn_us);
    server->busy.exit_us = 0;
    watchdog_turn_begins(server->watchdog, server->turn_began_us);
    if (config_maxmemory(&server->config) == 0) return;
    if (!maxmemory_look_is_due(server, server->turn_began_us)) return;
    server->memory_looked_us = server->turn_began_us;
    manage_memory(server);
}

/* Its being active is all that is wanted of it: see set_replica_timer(). */
static void on_no_wait(struct ev_loop *loop, struct ev_idle *watcher, int events) {
    (void)loop;
    (void)watcher;
    (void)events;
}

static void on_replica_timer(struct ev_loop *loop, struct ev_timer *watcher, int events) {
    (void)loop;
    (void)events;
    struct server *server = watcher->data;
    tick_unless_late(server);
}

static void note_deleted_files(struct server *server) {
    if (!disk_files_are_deleted(server->disk) || replica_files_are_deleted(server->replica)) return;
    replica_note_deleted_files(server->replica);
    outage_log_deletion(server);
    server->event_loop->exit_status = 1;
}

static void on_disk(struct ev_loop *loop, struct ev_io *watcher, int events) {
    (void)loop;
    (void)events;
    struct server *server = watcher->data;
    struct disk_completion completion;
    while (disk_poll(server->disk, &completion)) {
        if (membership_completed(server, &completion)) continue;
        if (auth_cache_completed(server, &completion)) continue;
        if (startup_driver_completed(server, &completion)) continue;
        replica_disk_completed(server->replica, &completion, server_moment(server));
    }
    journal_note_room(replica_journal(server->replica), disk_awaits_room(server->disk));
    note_deleted_files(server);
}

static void on_cron(struct ev_loop *loop, struct ev_timer *watcher, int events) {
    (void)loop;
    (void)events;
    struct server *server = watcher->data;
    uint64_t now_us = clock_us();
    process_memory_read_limit(server);
    manage_memory(server);
    storages_set_access_clock(replica_storages(server->replica), (uint32_t)(now_us / 1000000));
    const struct command *flushall = command_by_id(server->registry, COMMAND_ID_FLUSHALL);
    saver_cron(server->saver, observer_figures(server->observer, flushall)->calls);
    psync_cron(server);
    min_replicas_update(server);
    server_tell_unfit(server);
    history_update(server->history);
    membership_cron(server);
    shard_port_cron(server);
    server_reserve_shard_descriptors(server);
    rate_sample(&server->command_rate, clients_totals(server).commands, now_us);
    rate_sample(&server->input_rate, server->statistics.input_bytes, now_us);
    rate_sample(&server->output_rate, server->statistics.output_bytes, now_us);
    rate_sample(&server->source_input_rate, server->statistics.source_input_bytes, now_us);
    rate_sample(&server->replica_output_rate, server->statistics.replica_output_bytes, now_us);
    stopwatch_calibrate();
    (void)hotkeys_update(observer_hotkeys(server->observer));
    witness_tend_logins(server, &server->event_loop->witness_is_locked);
    clients_cron(server);
    if (replica_rolls_back(server->replica)) clients_report_busy(server);
    listeners_resume(server);
    credentials_cron(server->credentials, cluster_has_peers(server));
    login_log_cron(server);
    placeholder_log_update(&server->event_loop->placeholder_log, server);
    observer_describe_breakage(server, server->breakage, sizeof(server->breakage));
    shard_log_cron(server);
    service_status_update(&server->event_loop->service_status, server);
    status_log_slow_syncs(&server->event_loop->status_log, server);
    search_log_update(&server->event_loop->search_log, server);
    temporary_indexes_tend(&server->event_loop->temporary_indexes, server);
    init_process_reap();
}

static void stop_on_signal(struct server *server, int number, pid_t sender) {
    bool interrupts = number == SIGINT;
    struct stop_options options = stop_options_of_signal(server, number);
    const char *name = interrupts ? "SIGINT" : "SIGTERM";
    if (stdin_watch_has_ended()) {
        /* An application may signal its node and then end. That is one request, not two. */
        if (server->stop_phase != STOP_NONE) return;
        name = "the end of standard input";
    }
    const char *reason = server_why_ignore_signal(server, options, sender);
    if (reason != NULL) {
        log_line(&server->log, LOG_LEVEL_WARNING, "Not shutting down on %s: %s", name, reason);
        return;
    }
    log_line(&server->log, LOG_LEVEL_WARNING, "Received %s, shutting down...", name);
    if (server->stop_phase != STOP_NONE) options.force = interrupts; /* Only Ctrl-C insists. */
    server_stop(server, options);
}

static void on_signal(struct ev_loop *loop, struct ev_io *watcher, int events) {
    (void)loop;
    (void)events;
    struct server *server = watcher->data;
    struct signalfd_siginfo signal;
    if (read(watcher->fd, &signal, sizeof(signal)) != sizeof(signal)) return;
    if (signal.ssi_signo == SIGHUP)
        credentials_renew(server->credentials);
    else
        stop_on_signal(server, (int)signal.ssi_signo, (pid_t)signal.ssi_pid);
}

/* Unlike libev's watchers, a signalfd names the sender. */
static int open_signals(void) {
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGHUP);
    (void)pthread_sigmask(SIG_BLOCK, &signals, NULL);
    int fd = signalfd(-1, &signals, SFD_NONBLOCK | SFD_CLOEXEC);
    CHECK(fd >= 0);
    return fd;
}

/* Behind the sockets' events, before the timers'. */
static void on_sockets_polled(struct ev_loop *loop, struct ev_check *watcher, int events) {
    (void)loop;
    (void)events;
    struct server *server = watcher->data;
    if (server->event_loop->owes_tick) {
        tick(server);
        hand_out(server);
    }
    if (replica_has_interrupted(server->replica))
        replica_go_on(server->replica, server_moment(server));
    clients_read(server);
}

void event_loop_start(struct server *server) {
    struct event_loop *state = memory_allocate_zeroed(sizeof(*state));
    server->event_loop = state;
    struct ev_loop *loop = server->loop;
    ev_prepare_init(&state->end_watcher, on_turn_end);
    ev_check_init(&state->begin_watcher, on_turn_begin);
    ev_check_init(&state->read_watcher, on_sockets_polled);
    ev_init(&state->replica_timer, on_replica_timer);
    ev_idle_init(&state->no_wait, on_no_wait);
    double period_s = 1.0 / (double)CONFIG_NUMBER(&server->config, HZ);
    ev_timer_init(&server->cron_timer, on_cron, period_s, period_s);
    min_replicas_update(server);
    ev_io_init(&state->disk_watcher, on_disk, disk_descriptor(server->disk), EV_READ);
    ev_io_init(&state->signal_watcher, on_signal, open_signals(), EV_READ);
    state->end_watcher.data = state->begin_watcher.data = state->read_watcher.data = server;
    state->replica_timer.data = server->cron_timer.data = server;
    state->disk_watcher.data = state->signal_watcher.data = server;
    ev_set_priority(&state->begin_watcher, EV_MAXPRI);
    ev_set_priority(&state->disk_watcher, 1); /* sockets and disk before timers */
    ev_prepare_start(loop, &state->end_watcher);
    ev_check_start(loop, &state->begin_watcher);
    ev_check_start(loop, &state->read_watcher);
    ev_timer_start(loop, &server->cron_timer);
    ev_io_start(loop, &state->disk_watcher);
    ev_io_start(loop, &state->signal_watcher);
}

void event_loop_destroy(struct event_loop *event_loop) {
    if (event_loop != NULL) search_log_clear(&event_loop->search_log);
    memory_release(event_loop);
}

int server_run(struct server *server) {
    server->event_loop->parent_deadline_us = clock_us() + parent_wait_us;
    if (server->report < 0 || identity_known(&server->identity).count != 1)
        server_let_parent_go(server);
    ev_run(server->loop, 0);
    if (disk_find_deleted_files(server->disk)) {
        note_deleted_files(server);
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Shutdown: the Raft log was not saved, because files in %s were deleted",
                 server->directory);
    }
    log_line(&server->log, LOG_LEVEL_WARNING, "Hamok is now ready to exit, bye bye...");
    return server->has_lost_data ? 1 : server->event_loop->exit_status;
}
