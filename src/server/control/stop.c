/* stop.c: see stop.h. */
#include "src/server/control/stop.h"

#include <signal.h>

#include "base/memory.h"
#include "src/replica/gateway/gateway.h"
#include "src/replica/state/availability.h"
#include "src/server/client/client.h"
#include "src/server/client/listener.h"
#include "src/server/cluster/node_figures.h"
#include "src/server/cluster/profiles.h"
#include "src/server/cluster/status.h"
#include "src/server/config/daemon.h"
#include "src/server/config/stdin_watch.h"
#include "src/server/control/control.h"
#include "src/server/persistence/data_rescue.h"
#include "src/server/persistence/exit_check.h"
#include "src/server/persistence/final_dump.h"
#include "src/server/persistence/saver.h"
#include "src/server/sentinel/sentinel.h"
#include "src/server/shards/member_list.h"

/* Until another node's leadership shows, or who can't hand over knows it. */
enum { HAND_OVER_ELECTIONS = 3 };

struct stop {
    uint64_t since_us, deadline_us;
    bool skips_draining, saves, is_drained, has_closed_ports;
    bool is_plain;      /* neither SAVE nor NOSAVE was requested */
    bool saves_first;   /* HANDING_OVER waits for `dump` */
    bool awaits_rescue; /* CLOSING lasts until the data is saved */
    bool checks_files;  /* exit_check.h; cleared when that is done */
    struct final_dump dump;
    uint64_t linger_since_us;      /* 0: leadership is not transferred yet */
    uint64_t redirect_since_us;    /* 0: clients are not redirected */
    struct shard_member successor; /* lent to the replica */
};

struct stop *stop_create(void) {
    return memory_allocate_zeroed(sizeof(struct stop));
}

void stop_destroy(struct stop *stop) {
    memory_release(stop);
}

static bool runs(const struct server *server) {
    return replica_state(server->replica) == REPLICA_RUNNING;
}

/* --- handing over ------------------------------------------------------------------------------
 */

static void set_stopping(struct server *server, bool stops) {
    server->is_leaving = stops;
    server_tell_unfit(server);
}

static bool own_term_is_committed(const struct raft *raft) {
    return raft_term_at(raft, raft_commit_index(raft)) == raft_term(raft);
}

static uint64_t hand_over_us(const struct server *server) {
    return HAND_OVER_ELECTIONS * replica_timing(server->replica).election_us;
}

/* Nothing more can come of waiting. */
static bool has_handed_over(const struct server *server, uint64_t now_us) {
    struct raft *raft = replica_raft(server->replica);
    if (!runs(server) || raft_members(raft)->count < 2) return true;
    if (now_us - server->stop->since_us >= hand_over_us(server)) return true;
    if (raft_role(raft) != RAFT_LEADER)
        return raft_leader(raft) != 0 || replica_is_witness(server->replica);
    struct raft_status status;
    raft_get_status(raft, &status);
    bool was_told = (status.unfit & RAFT_UNFIT_STOPS) != 0 && own_term_is_committed(raft);
    return was_told && status.transfer_target == 0; /* There is nobody, or it was given up. */
}

static void set_release(struct server *server, enum client_release release) {
    server->client_release = release;
    clients_flush_waiting(server);
}

/* Sentinel clients stay with a former leader. Once another node leads, this one serves for a second
 * more: clients that listen for +switch-master move in its first half, and the others are released
 * in its second half. Those may ask this node's Sentinel port next, so it stays open to the end.
 * The data ports close before the release, which would end a new connection in its handshake. */
static bool lingers(struct server *server, uint64_t now_us) {
    const uint64_t half_us = 500 * 1000;
    struct stop *stop = server->stop;
    if (server->sentinel == NULL || stop->skips_draining || !runs(server)) return false;
    if (replica_is_witness(server->replica)) return false; /* No client has it as its master. */
    if (stop->linger_since_us == 0) {
        uint32_t leader = replica_data_leader(server->replica);
        bool has_clients = server->client_count + server->sentinel_client_count > 0;
        if (leader == 0 || leader == server->identity.id || !has_clients) return false;
        stop->linger_since_us = now_us;
    }
    if (now_us - stop->linger_since_us < half_us / 2) return true;
    if (!stop->has_closed_ports) listeners_close_ports(server);
    stop->has_closed_ports = true;
    if (now_us - stop->linger_since_us < half_us) return true;
    set_release(server, RELEASE_ALL);
    /* Not every library goes on to the next Sentinel after a reset during a TLS handshake. */
    return now_us - stop->linger_since_us < (sentinel_has_handshakes(server) ? 4 : 2) * half_us;
}

/* False, and *leader is untouched, unless another node is known to lead. */
static bool find_other_leader(struct server *server, struct shard_member *leader) {
    if (status_is_leader(server)) return false;
    struct shard_members members;
    member_list_read(server, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        if (!members.at[i].is_leader) continue;
        *leader = members.at[i];
        return true;
    }
    return false;
}

static bool has_cluster_clients(const struct server *server) {
    for (const struct client *client = server->clients; client != NULL; client = client->next)
        if (!client->session->is_standalone) return true;
    return false;
}

/* Cluster clients stay with a former leader too, and some reload their slot map only after MOVED.
 * So this node redirects them to the leader. If that leader is lost meanwhile, it is still named: a
 * command that ran here would overtake the redirected ones before it. */
static bool redirects(struct server *server, uint64_t now_us) {
    const uint64_t redirect_us = 1250 * 1000; /* rueidis reloads up to a second after MOVED */
    struct stop *stop = server->stop;
    if (stop->skips_draining || !runs(server) || !server_is_cluster_mode(server) ||
        !replica_has_led(server->replica))
        return false;
    bool has_successor = find_other_leader(server, &stop->successor);
    if (stop->redirect_since_us == 0) {
        if (!has_successor || !has_cluster_clients(server)) return false;
        stop->redirect_since_us = now_us;
        replica_redirect_clients(server->replica, &stop->successor, server_moment(server));
    }
    return now_us - stop->redirect_since_us < redirect_us;
}

/* Sentinel clients do not follow MOVED, so they are released first. */
static bool may_stop_serving(struct server *server, uint64_t now_us) {
    const struct stop *stop = server->stop;
    if (stop->redirect_since_us != 0) return !redirects(server, now_us);
    return (stop->linger_since_us != 0 || has_handed_over(server, now_us)) &&
           !lingers(server, now_us) && !redirects(server, now_us);
}

/* --- SAFE and FAILOVER ----------------------------------------------------------------------- */

struct voter_count {
    uint32_t all, reachable_others;
    uint32_t
        serving_others; /* the data nodes among them that have their data and are not stopping */
    bool includes_self, self_leads, self_serves, has_witness;
};

static bool serves_data(const struct server *server, const struct node_figures *node) {
    struct profile profile;
    return !node->is_witness && profiles_find(server, &node->member, &profile) && profile.serves &&
           !profile.is_stopping;
}

/* A follower exchanges no heartbeats with other followers, so it accepts more silence. */
static struct voter_count count_voters(const struct server *server) {
    struct node_figures nodes[RAFT_NODES_MAX];
    struct voter_count voters = {0};
    uint64_t election_us = replica_timing(server->replica).election_us;
    for (uint32_t i = node_figures_list(server, nodes); i-- > 0;) {
        const struct node_figures *node = &nodes[i];
        if (node->standing != RAFT_VOTER) continue;
        bool is_silent = node->is_followed && node->silent_us >= election_us;
        voters.all++;
        bool is_reachable_other = !node->is_self && node->is_available && !is_silent;
        voters.reachable_others += is_reachable_other;
        voters.serving_others += is_reachable_other && serves_data(server, node);
        voters.has_witness |= node->is_witness;
        voters.self_serves |= node->is_self && serves_data(server, node);
        voters.includes_self |= node->is_self;
        voters.self_leads |= node->is_self && node->is_leader;
    }
    return voters;
}

const char *server_why_not_stop(const struct server *server, struct stop_options options) {
    if (options.force || (!options.safe && !options.failover)) return NULL;
    struct voter_count voters = count_voters(server);
    if (!voters.includes_self) return NULL;
    if (voters.all == 1)
        return options.failover ? "SHUTDOWN FAILOVER is only supported in cluster mode." : NULL;
    /* Witnesses can make up a majority, but cannot serve. */
    bool is_last_data_node = voters.has_witness && voters.serving_others == 0 && voters.self_serves;
    if (is_last_data_node && (options.safe || voters.self_leads))
        return "no other data node serves, and a witness cannot take over: start one and wait "
               "until it is ready, or add FORCE";
    if (options.safe && voters.reachable_others <= voters.all / 2)
        return "the other reachable voters are not a majority: start them, or add FORCE";
    if (options.failover && voters.self_leads && voters.reachable_others == 0)
        return "no other voter is reachable to take over: start one, or add FORCE";
    return NULL;
}

struct stop_options stop_options_of_signal(const struct server *server, int number) {
    const char *how = number == SIGINT ? CONFIG_STRING(&server->config, SHUTDOWN_ON_SIGINT)
                                       : CONFIG_STRING(&server->config, SHUTDOWN_ON_SIGTERM);
    bool nosave = strstr(how, "nosave") != NULL;
    return (struct stop_options){.now = strstr(how, "now") != NULL,
                                 .failover = strstr(how, "failover") != NULL,
                                 .safe = strstr(how, "safe") != NULL,
                                 .save = !nosave && strstr(how, "save") != NULL,
                                 .nosave = nosave,
                                 .force = strstr(how, "force") != NULL};
}

const char *server_why_ignore_signal(const struct server *server, struct stop_options options,
                                     pid_t sender) {
    if (stdin_watch_has_ended()) return NULL;
    if (stdin_watch_outlasts_signal(sender))
        return "this node serves until its application stops it or ends (exit-with-stdin)";
    options.failover = false;
    return server_why_not_stop(server, options);
}

/* --- draining ----------------------------------------------------------------------------------
 */

/* Those that wait for something else than the log, or are fed without asking, are not waited for.
 */
static bool is_owed(struct client *client) {
    const struct session *session = client->session;
    if (session->waits_locally || session_waits_for_keys(session) || session->monitors)
        return false;
    if (session_awaits_index(session)) return client_is_sending(client);
    bool listens = client_class(client) == CONFIG_CLASS_PUBSUB;
    return session->queue.count > 0 || session->paused || session->queue.unsealed_writes > 0 ||
           (!listens && client_is_sending(client));
}

static bool awaits_dump(const struct server *server, const struct client *client) {
    return (server->stop->saves || server->stop->checks_files) && client->session->waits_locally;
}

static void begin_draining(struct server *server) {
    server->stop_phase = STOP_DRAINING;
    set_release(server, RELEASE_NONE);
    listeners_close(server);
    for (struct client *client = server->clients; client != NULL; client = client->next)
        client_stop_reading(client);
}

/* Returns the number of clients that are still owed something, and take it. The sender of SHUTDOWN
 * stays connected until the files are written and checked, because it may copy the dump or start
 * the node next. */
static uint64_t close_answered(struct server *server, uint64_t now_us) {
    uint64_t stuck = 0, kept = 0;
    for (struct client *client = server->clients; client != NULL; client = client->next) {
        bool is_stuck =
            is_owed(client) && client->write_blocked && !client_takes_replies(client, now_us);
        stuck += is_stuck;
        if (!awaits_dump(server, client) && (is_stuck || !is_owed(client)))
            client_close_later(client);
    }
    if (stuck > 0)
        log_line(
            &server->log, LOG_LEVEL_WARNING,
            "Shutdown: not waiting for %llu clients that have not read their replies for a second",
            (unsigned long long)stuck);
    clients_close_marked(server);
    for (const struct client *client = server->clients; client != NULL; client = client->next)
        kept += awaits_dump(server, client);
    return server->client_count - kept;
}

/* The others should know who does not listen any more. */
static bool has_told_all(const struct server *server) {
    if (replica_gateway_is_busy(server->replica)) return false;
    if (!replica_serves(server->replica)) return true;
    /* The bytes include the commands of the clients that await the dump. */
    return server->client_count == 0 ? replica_inflight_bytes(server->replica) == 0
                                     : replica_inflight_batches(server->replica) == 0;
}

/* True when there is nothing more to wait for. */
static bool drain(struct server *server, uint64_t now_us) {
    uint64_t clients = server->client_count, owed = close_answered(server, now_us);
    bool is_settled =
        server->client_count == clients; /* A disconnect is proposed an iteration later. */
    bool is_over = now_us >= server->stop->deadline_us;
    if (is_over && owed > 0)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Shutdown: shutdown-timeout expired with %llu clients still waiting for replies",
                 (unsigned long long)owed);
    return is_over || !runs(server) || (owed == 0 && is_settled && has_told_all(server));
}

/* --- the order ---------------------------------------------------------------------------------
 */

static void give_up_dump(struct server *server) {
    server->has_lost_data = true;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Exiting without a dump, so the writes since the last save are lost");
}

static void begin_closing(struct server *server) {
    if (data_rescue_lacks_file(server->data_rescue)) give_up_dump(server);
    server->stop_phase = STOP_CLOSING;
    server->stopping = true;
    listeners_close(server);
    replica_stop(server->replica, server_moment(server));
}

static void end_serving(struct server *server) {
    struct stop *stop = server->stop;
    stop->is_drained = stop->skips_draining;
    if (replica_outage(server->replica) != OUTAGE_OWN_DISK) saver_check_files(server->saver);
    stop->saves |= stop->is_plain && saver_lacks_file(server->saver);
    stop->checks_files = (stop->is_plain || stop->saves) && exit_check_applies(server);
    if (stop->skips_draining && !stop->saves)
        begin_closing(server);
    else
        begin_draining(server);
}

static bool wants_dump(const struct server *server, struct stop_options options) {
    return options.save || (!options.nosave && final_dump_is_default(server));
}

bool server_stop_needs_dump(const struct server *server, struct stop_options options) {
    return wants_dump(server, options) && runs(server) && final_dump_is_essential(server);
}

static bool owes_essential_dump(const struct server *server) {
    return server->stop->saves && server->stop_phase != STOP_CLOSING &&
           final_dump_is_essential(server);
}

/* Memory may hold the only intact copy of the data. */
static bool awaits_rollback(const struct server *server) {
    return replica_verifies_files(server->replica) || data_rescue_is_pending(server->data_rescue);
}

bool server_stop_renames_dump(const struct server *server) {
    return server->stop->is_plain && CONFIG_STRING(&server->config, SAVE)[0] == '\0';
}

void server_stop(struct server *server, struct stop_options options) {
    server->stop->is_plain = (server->stop_phase == STOP_NONE || server->stop->is_plain) &&
                             !options.save && !options.nosave;
    if (server->stop_phase != STOP_NONE) { /* asked twice: at once */
        if (data_rescue_is_pending(server->data_rescue) && !options.nosave && !options.force)
            return;
        if (owes_essential_dump(server) && !options.nosave) {
            if (!options.force) return;
            give_up_dump(server);
        }
        if (server->stop_phase != STOP_CLOSING) begin_closing(server);
        server->stop_now |= !server->stop->checks_files || options.nosave || options.force;
        return;
    }
    daemon_notify(&server->config, &server->log, "STOPPING=1\n");
    uint64_t timeout_us = (uint64_t)CONFIG_NUMBER(&server->config, SHUTDOWN_TIMEOUT) * 1000000;
    bool cannot_commit =
        replica_files_are_deleted(server->replica) && replica_members(server->replica)->count == 1;
    server->stop->skips_draining = options.now || timeout_us == 0 || cannot_commit;
    if (!runs(server)) {
        begin_closing(server);
        return;
    }
    server->stop->saves = wants_dump(server, options);
    server->stop->saves_first =
        server_stop_needs_dump(server, options) && !options.has_saved && !options.force;
    server->stop->dump = (struct final_dump){0};
    if (server->stop->skips_draining && !options.failover && !server->stop->saves_first &&
        !awaits_rollback(server)) {
        end_serving(server);
        return;
    }
    if (server->stop->skips_draining) timeout_us = hand_over_us(server);
    server->stop_phase = STOP_HANDING_OVER;
    server->stop->since_us = clock_us();
    server->stop->deadline_us = server->stop->since_us + timeout_us;
    set_stopping(server, true);
}

bool server_serve_on(struct server *server) {
    if (server->stop_phase != STOP_HANDING_OVER) return false;
    server->stop_phase = STOP_NONE;
    server->stop->linger_since_us = server->stop->redirect_since_us = 0;
    if (server->stop->has_closed_ports) listeners_reopen_ports(server);
    server->stop->has_closed_ports = false;
    replica_redirect_clients(server->replica, NULL, server_moment(server));
    set_release(server, RELEASE_NONE);
    set_stopping(server, false);
    return true;
}

/* The listeners and clients stay until a save has succeeded. True when it has ended. */
static bool tend_first_save(struct server *server) {
    struct stop *stop = server->stop;
    if (!final_dump_tend(&stop->dump, server)) return false;
    if (stop->dump.has_failed && owes_essential_dump(server) && !stdin_watch_has_ended()) {
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Not shutting down, because unsaved data would be lost: make the save succeed, or "
                 "use SHUTDOWN NOSAVE");
        return server_serve_on(server);
    }
    stop->saves_first = false;
    stop->dump = (struct final_dump){0};
    stop->deadline_us += clock_us() - stop->since_us;
    return true;
}

bool server_tend_stop(struct server *server) {
    enum stop_phase phase = server->stop_phase;
    if (phase == STOP_NONE || phase == STOP_CLOSING) return false;
    stdin_watch_postpone_exit(); /* A large dump may take minutes. */
    if (awaits_rollback(server)) return false;
    if (server->stop->saves_first) return tend_first_save(server);
    uint64_t now_us = clock_us();
    bool is_over = now_us >= server->stop->deadline_us;
    if (phase == STOP_HANDING_OVER && (is_over || may_stop_serving(server, now_us)))
        end_serving(server);
    if (server->stop_phase != STOP_DRAINING)
        return server->stop_phase != phase || server->stop->redirect_since_us == now_us;
    struct stop *stop = server->stop;
    uint64_t clients = server->client_count;
    bool was_drained = stop->is_drained;
    if (!was_drained) stop->is_drained = drain(server, now_us);
    if (stop->is_drained && (!stop->saves || final_dump_tend(&stop->dump, server))) {
        if (stop->dump.has_failed && owes_essential_dump(server)) give_up_dump(server);
        begin_closing(server);
    }
    return server->client_count < clients || stop->is_drained != was_drained ||
           server->stop_phase != phase;
}

bool server_may_exit(struct server *server) {
    struct stop *stop = server->stop;
    if (stop->checks_files && exit_check_applies(server) && !exit_check_passes(server)) {
        data_rescue_request(server->data_rescue);
        stop->awaits_rescue = server->has_lost_data = true;
    }
    stop->checks_files = false;
    stdin_watch_postpone_exit();
    return !stop->awaits_rescue || !data_rescue_is_pending(server->data_rescue);
}
