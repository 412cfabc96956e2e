/* roles.c: finds out which members are witnesses, and keeps them informed.
 *
 * A witness sends PACKET_WITNESS where a data node sends PACKET_CLOCK, so either packet tells the
 * sender's role. A witness cannot read the settings in the log, which are set inside batches, so
 * each data node sends it PACKET_DATA_REPORT as often. A cluster without witnesses sends neither.
 *
 *   WITNESS       wall clock in ms (8)
 *   DATA_REPORT   applied index (8), snapshot index (8), raft-heartbeat-interval (4),
 *                 raft-election-timeout (4), flags (1), and of the followed Redis: phase (1),
 *                 port (2), host
 *
 * All numbers are little-endian. */
#include "src/replica/consensus/consensus_internal.h"
#include "storages/core/acl/users.h"

enum { WITNESS_BODY_SIZE = 8, REPORT_HEAD_SIZE = 28 };
enum { REPORT_CAN_SAVE = 1, REPORT_HAS_DIVERGED = 2, REPORT_IS_OPEN = 4, REPORT_LACKS_USERS = 8 };
/* The pause is shorter than the interval between a witness's reports. */
enum { CONFIRMATION_ROUNDS = 4, CONFIRMATION_PAUSE_US = 200 * 1000 };

/* --- roles ------------------------------------------------------------------------------------ */

static uint32_t logged_witnesses(const struct replica *replica) {
    uint32_t witnesses = 0;
    for (uint32_t i = 0; i < replica->origins.count; i++)
        if (replica->origins.at[i].is_witness) witnesses |= 1u << replica->origins.at[i].node;
    return witnesses;
}

uint32_t replica_witnesses(const struct replica *replica) {
    const struct roles *roles = &replica->roles;
    uint32_t self = 1u << replica->config.raft.id;
    uint32_t others = roles->reported_witnesses | (logged_witnesses(replica) & ~roles->reported);
    return (others & ~self) | (replica->config.is_witness ? self : 0);
}

uint32_t replica_data_voters(const struct replica *replica) {
    const struct members *members = raft_members(replica->raft);
    return (members_voters(members) | members_next_voters(members)) & ~replica_witnesses(replica);
}

void roles_note(struct replica *replica, uint32_t node, bool is_witness) {
    struct roles *roles = &replica->roles;
    uint32_t bit = 1u << node;
    roles->reported |= bit;
    roles->reported_witnesses = (roles->reported_witnesses & ~bit) | (is_witness ? bit : 0);
    roles->is_outdated = true;
}

void roles_forget(struct replica *replica, uint32_t node) {
    replica->roles.reported &= ~(1u << node);
    replica->roles.reported_witnesses &= ~(1u << node);
    replica->roles.is_outdated = true;
    replica->witness->reports[node].received_us = 0;
}

/* A report may come from a process that has since been restarted as a data node. Such a process
 * cannot report again and again, so all of these nodes must do that. */
static bool are_confirmed_witnesses(struct replica *replica, uint32_t nodes) {
    struct role_confirmation *confirmation = &replica->witness->confirmation;
    if ((nodes & ~confirmation->reported) != 0) return false;
    confirmation->reported = 0;
    confirmation->next_round_us = replica->now.now_us + CONFIRMATION_PAUSE_US;
    return nodes == 0 || ++confirmation->rounds >= CONFIRMATION_ROUNDS;
}

/* Only the node that has just become a witness stops, and only on the word of all the others. */
static void fail_without_data_voter(struct replica *replica) {
    if (!replica->config.is_witness || replica->statistics.origins_opened > 0) return;
    const struct members *members = raft_members(replica->raft);
    uint32_t voters = members_voters(members) | members_next_voters(members);
    uint32_t others = voters & ~(1u << replica->config.raft.id);
    if (others == voters || (others & ~replica->roles.reported_witnesses) != 0 ||
        !raft_members_are_committed(replica->raft) ||
        replica->config.raft.joined_index > raft_members_index(replica->raft)) {
        replica->witness->confirmation.rounds = 0;
        return;
    }
    if (!are_confirmed_witnesses(replica, others)) return;
    replica->witness->is_rejected = true;
    replica_fail(replica, "no voter of the cluster is a data node: start this node with "
                          "raft-role data");
}

/* A witness's Sentinel port tells clients where to write, so this does not wait for the interval.
 */
static void report_source_change(struct replica *replica) {
    enum source_phase phase = storages_source(replica->storages)->phase;
    if (LIKELY(phase == replica->roles.reported_phase)) return;
    replica->roles.reported_phase = phase;
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++)
        roles_send_report(replica, node);
}

void roles_tend(struct replica *replica) {
    struct roles *roles = &replica->roles;
    if (roles->reported_witnesses != 0) report_source_change(replica);
    if (LIKELY(!roles->is_outdated)) return;
    roles->is_outdated = false;
    uint32_t witnesses = replica_witnesses(replica);
    if (witnesses != roles->in_effect) {
        roles->in_effect = witnesses;
        struct raft_event event = {.type = RAFT_EVENT_WITNESSES, .nodes = witnesses};
        replica_raft_step(replica, &event);
        replica_note_leadership(replica);
    }
    fail_without_data_voter(replica);
}

bool replica_role_is_rejected(const struct replica *replica) {
    return replica->witness->is_rejected;
}

uint32_t replica_data_leader(const struct replica *replica) {
    if (replica->state != REPLICA_RUNNING) return 0;
    uint32_t leader = replica->known_leader;
    bool is_unreported =
        replica->config.is_witness && replica->witness->reports[leader].received_us == 0;
    return is_unreported ? 0 : leader;
}

/* --- from a witness --------------------------------------------------------------------------- */

void roles_announce_witness(struct replica *replica, uint32_t to) {
    struct replica_packet *packet = packet_create(to, false, PACKET_WITNESS);
    buffer_append_u64(&packet->head, replica->now.wall_ms);
    replica_send(replica, packet, 0);
}

enum error roles_receive_witness(struct replica *replica, uint32_t from, struct bytes body) {
    if (body.size != WITNESS_BODY_SIZE || load_u64(body.data) > TIME_MAX_MS) return ERROR_MALFORMED;
    bool is_new = (replica->roles.reported_witnesses & 1u << from) == 0;
    roles_note(replica, from, true);
    struct role_confirmation *confirmation = &replica->witness->confirmation;
    if (replica->now.now_us >= confirmation->next_round_us) confirmation->reported |= 1u << from;
    log_clock_hear(&replica->clock, from, load_u64(body.data), replica->now.now_us);
    replica->keen_nodes &= ~(1u << from);
    replica->tracking_nodes &= ~(1u << from);
    replica->witness->reports[from].received_us = 0;
    if (is_new) roles_send_report(replica, from);
    return ERROR_NONE;
}

/* --- to a witness ----------------------------------------------------------------------------- */

/* Whether a client may do everything on this node without a password. */
static bool is_open_to_all(const struct replica *replica) {
    const struct replica_config *config = &replica->config;
    const struct user *user = storages_user(replica->storages, config->registry, USER_DEFAULT);
    bool requires_login = config->shards.requires_login != NULL &&
                          config->shards.requires_login(config->shards.context);
    return !requires_login && (user == NULL || user_is_free(user));
}

void roles_send_report(struct replica *replica, uint32_t to) {
    if (LIKELY((replica->roles.reported_witnesses & 1u << to) == 0)) return;
    if (replica->config.is_witness || replica->state != REPLICA_RUNNING) return;
    const struct storages_settings *settings = storages_settings(replica->storages);
    const struct source_state *source = storages_source(replica->storages);
    bool can_save = !replica->is_unloaded && !replica_is_halted(replica) &&
                    !replica_loads_source(replica) && replica->snapshots.last_error == ERROR_NONE;
    bool has_diverged = replica->halt.kind == HALT_DIVERGED;
    const struct shard_config *driver = &replica->config.shards;
    bool lacks_users = driver->lacks_users != NULL && driver->lacks_users(driver->context);
    struct replica_packet *packet = packet_create(to, false, PACKET_DATA_REPORT);
    struct buffer *out = &packet->head;
    buffer_append_u64(out, replica->applied_index);
    buffer_append_u64(out, replica->snapshots.position.index);
    buffer_append_u32(out, (uint32_t)settings->raft_heartbeat_interval);
    buffer_append_u32(out, (uint32_t)settings->raft_election_timeout);
    buffer_append_byte(out, (char)((can_save ? REPORT_CAN_SAVE : 0) |
                                   (has_diverged ? REPORT_HAS_DIVERGED : 0) |
                                   (lacks_users ? REPORT_LACKS_USERS : 0) |
                                   (is_open_to_all(replica) ? REPORT_IS_OPEN : 0)));
    buffer_append_byte(out, (char)source->phase);
    char port[2];
    store_u16(port, source->port);
    buffer_append(out, port, sizeof(port));
    buffer_append(out, source->host, strlen(source->host));
    replica_send(replica, packet, 0);
}

static void adopt_settings(struct replica *replica, struct bytes body) {
    struct witness *witness = replica->witness;
    struct bytes host = bytes_slice(body, REPORT_HEAD_SIZE, SIZE_MAX);
    witness->settings_index = load_u64(body.data);
    witness->heartbeat_ms = load_u32(body.data + 16);
    witness->election_ms = load_u32(body.data + 20);
    witness->source = (struct source_state){.phase = (enum source_phase)(uint8_t)body.data[25],
                                            .port = load_u16(body.data + 26)};
    memcpy(witness->source.host, host.data, host.size);
    replica_note_timing(replica);
}

enum error roles_receive_report(struct replica *replica, uint32_t from, struct bytes body) {
    if (body.size < REPORT_HEAD_SIZE || (uint8_t)body.data[25] >= SOURCE_PHASES)
        return ERROR_MALFORMED;
    struct bytes host = bytes_slice(body, REPORT_HEAD_SIZE, SIZE_MAX);
    if (host.size > 0 && !source_host_is_valid(host)) return ERROR_MALFORMED;
    if (!replica->config.is_witness) return ERROR_NONE; /* It was meant for an earlier process. */

    roles_note(replica, from, false);
    struct data_report *report = &replica->witness->reports[from];
    uint64_t snapshot_index = load_u64(body.data + 8);
    bool is_another = snapshot_index > report->snapshot_index &&
                      snapshot_index > replica->snapshots.position.index;
    *report = (struct data_report){.applied_index = load_u64(body.data),
                                   .snapshot_index = snapshot_index,
                                   .newer_snapshots = report->newer_snapshots + is_another,
                                   .can_save = (body.data[24] & REPORT_CAN_SAVE) != 0,
                                   .has_diverged = (body.data[24] & REPORT_HAS_DIVERGED) != 0,
                                   .received_us = replica->now.now_us};
    if ((body.data[24] & REPORT_IS_OPEN) == 0)
        report->access = CLUSTER_ACCESS_RESTRICTED;
    else if ((body.data[24] & REPORT_LACKS_USERS) == 0)
        report->access = CLUSTER_ACCESS_OPEN;
    if (report->applied_index >= replica->witness->settings_index) adopt_settings(replica, body);
    return ERROR_NONE;
}

const struct source_state *replica_followed_source(const struct replica *replica) {
    return replica->config.is_witness ? &replica->witness->source
                                      : storages_source(replica->storages);
}

enum cluster_access replica_cluster_access(const struct replica *replica) {
    const struct members *members = replica_members(replica);
    enum cluster_access access = CLUSTER_ACCESS_UNKNOWN;
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        uint32_t node = members->at[i].id;
        enum cluster_access reported = replica->witness->reports[node].access;
        if (reported > access && !replica_knows_as_witness(replica, node)) access = reported;
    }
    return access;
}
