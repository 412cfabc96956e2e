/* witness_checks.c: the invariants of a witness.
 *
 *   1. Its snapshot and its log leave no gap, and its snapshot never gets older.
 *   2. As leader it appends no data, grants no read, and does not move log time.
 *   3. Its wall clock alone cannot take log time ahead of the true time.
 *   4. It refuses data commands.
 *   5. At rest its log is bounded, its snapshot is intact, and its origin has replaced the one
 *      that it had as a data node. */
#include "src/replica/snapshot/snapshot_state.h"
#include "tests/simulator/witnesses.h"

enum { DRIFT_PERCENT = 3, TIME_TOLERANCE_MS = 1000 };

static bool runs(const struct node *node) {
    return node->replica != NULL && replica_state(node->replica) == REPLICA_RUNNING;
}

/* --- clients and operators ------------------------------------------------------------------ */

static void probe(struct world *world, struct node *node) {
    static const char *const requests[] = {"GET n0\r\n",
                                           "SET n0 x\r\n",
                                           "BLPOP jobs0 0\r\n",
                                           "SUBSCRIBE e0\r\n",
                                           "PUBLISH e0 x\r\n",
                                           "EVAL return 0\r\n",
                                           "DBSIZE\r\n",
                                           "FLUSHALL\r\n",
                                           "XREAD BLOCK 0 STREAMS stream $\r\n",
                                           "CLIENT PAUSE 10\r\n",
                                           "RAFT SET cluster-enabled 1\r\n"};
    const char *request = requests[world_below(world, COUNT_OF(requests))];
    struct replica_moment moment = node_moment(world, node);
    struct session *session = replica_client_open(node->replica, NULL, moment);
    size_t size = strlen(request), room = size;
    memcpy(session_input_room(session, &room), request, size);
    uint32_t commands_left = node->commands_left;
    node->commands_left = UINT32_MAX; /* A long turn would put the reply off. */
    replica_client_received(node->replica, session, size, moment);
    node->commands_left = commands_left;
    struct bytes reply = buffer_bytes(&session->output);
    if (reply.size == 0 || reply.data[0] != '-' ||
        memmem(reply.data, reply.size, "witness", strlen("witness")) == NULL)
        world_violation(world, "the witness n%u answers %.*s with \"%.*s\"", node->id,
                        (int)size - 2, request, (int)reply.size, reply.size > 0 ? reply.data : "");
    replica_client_close(node->replica, session);
    world->result->figures.witness_refusals++;
}

void witness_checks_tend(struct world *world, struct node *node) {
    if (!runs(node) || world->healed) return;
    if (node->is_witness && world_chance(world, 5)) probe(world, node);
    /* RAFT SNAPSHOT asks for a read index even if no data node leads. */
    bool follows_witness = world->nodes[raft_leader(replica_raft(node->replica))].is_witness;
    if (world_chance(world, follows_witness ? 20 : node->is_witness))
        (world->options->seed % 5 == 3 ? replica_erase : replica_snapshot_ask)(node->replica);
}

/* --- after each step ------------------------------------------------------------------------ */

static void check_files(struct world *world, struct node *node) {
    uint64_t snapshot = node->replica->snapshots.position.index;
    uint64_t start = journal_start(replica_journal(node->replica)).index;
    if (snapshot < node->checked_snapshot)
        world_violation(world, "the snapshot of the witness n%u goes back from %llu to %llu",
                        node->id, (unsigned long long)node->checked_snapshot,
                        (unsigned long long)snapshot);
    node->checked_snapshot = snapshot;
    if (start > snapshot)
        world_violation(world, "the witness n%u has neither entries %llu to %llu nor a snapshot",
                        node->id, (unsigned long long)snapshot + 1, (unsigned long long)start);
}

void witness_checks_node(struct world *world, struct node *node) {
    if (!runs(node)) return;
    node->has_run = true;
    if (!node->is_witness) {
        world->witnesses.time_is_excused |= node->wall_offset_ms != 0;
        return;
    }
    check_files(world, node);
    bool has_caught_up = replica_applied_index(node->replica) >= world->witnesses.healed_index;
    if (world->healed && has_caught_up && replica_data_leader(node->replica) != 0)
        node->serves_again = true;
}

void witness_checks_message(struct world *world, const struct raft_message *message) {
    if (world->nodes[message->from].is_witness && message->type == RAFT_READ_REPLY) {
        world->result->figures.witness_reads_refused++;
        if (message->as.read_reply.granted != 0)
            world_violation(world, "the witness n%u grants a read", message->from);
    }
}

/* --- committed entries ---------------------------------------------------------------------- */

/* After a restart of all data nodes, log time comes from the median of the wall clocks. */
void witness_checks_clock_jumps(struct world *world, const struct node *node) {
    struct witnesses *witnesses = &world->witnesses;
    witnesses->wrong_clocks |= 1u << node->id;
    witnesses->time_is_excused |=
        !node->is_witness || __builtin_popcount(witnesses->wrong_clocks) > 1;
}

static void check_stamp(struct world *world, const char *image, bool is_of_witness) {
    struct witnesses *witnesses = &world->witnesses;
    uint64_t stamp_ms = entry_stamp_ms(image);
    uint64_t latest_ms =
        world_wall_ms(world) + world->now_us / 1000 * DRIFT_PERCENT / 100 + TIME_TOLERANCE_MS;
    if (is_of_witness && witnesses->knows_stamp && stamp_ms != witnesses->stamp_ms)
        world_violation(world, "a witness moves log time by %lld ms in entry %llu",
                        (long long)(stamp_ms - witnesses->stamp_ms),
                        (unsigned long long)entry_index(image));
    if (!witnesses->time_is_excused && stamp_ms > latest_ms)
        world_violation(world, "log time is %llu ms ahead in entry %llu",
                        (unsigned long long)(stamp_ms - world_wall_ms(world)),
                        (unsigned long long)entry_index(image));
    witnesses->stamp_ms = stamp_ms;
}

/* The size of the committed entries up to this index. */
static uint64_t bytes_up_to(const struct witnesses *witnesses, uint64_t index) {
    if (index > witnesses->commit_index) index = witnesses->commit_index;
    return index == 0 ? 0 : load_u64(witnesses->log_bytes.data + (index - 1) * sizeof(uint64_t));
}

void witness_checks_committed(struct world *world, const char *image, bool is_of_witness) {
    struct witnesses *witnesses = &world->witnesses;
    uint64_t size = image == NULL ? 0 : entry_size(image);
    buffer_append_u64(&witnesses->log_bytes, bytes_up_to(witnesses, UINT64_MAX) + size);
    witnesses->commit_index++;
    if (size > witnesses->largest_entry) witnesses->largest_entry = size;
    if (image != NULL && is_of_witness && entry_type(image) == ENTRY_DATA)
        world_violation(world, "a witness has appended data as entry %llu",
                        (unsigned long long)entry_index(image));
    if (image != NULL) check_stamp(world, image, is_of_witness);
    witnesses->knows_stamp = image != NULL;
}

/* --- at rest -------------------------------------------------------------------------------- */

/* Only whole segments are removed, and the log cannot start in the middle of an entry. The log that
 * a node needed to catch up stays for a minute if its last report was lost (catch_up.c). */
static bool has_bounded_log(const struct world *world, const struct node *node) {
    const struct witnesses *witnesses = &world->witnesses;
    const struct replica_snapshot_limits *limits = &world->replica_config.snapshot;
    uint64_t bound = replica_snapshot_status(node->replica).size * limits->log_ratio / 100;
    if (bound < limits->log_min) bound = limits->log_min;
    if (bound < limits->busy_log_min) bound = limits->busy_log_min;
    if (bound < node->log_retain) bound = node->log_retain;
    bound += world->replica_config.journal_segment_size_max + witnesses->largest_entry;
    uint64_t start = journal_start(replica_journal(node->replica)).index;
    uint64_t retained = node->replica->catch_ups->retained_index;
    uint64_t snapshot = node->replica->snapshots.position.index;
    if (retained != UINT64_MAX || !journal_can_compact(replica_journal(node->replica), snapshot))
        start = snapshot;
    return bytes_up_to(witnesses, UINT64_MAX) - bytes_up_to(witnesses, start) <= bound;
}

static bool has_former_origin(const struct world *world, const struct node *witness) {
    const struct node *data_node = &world->nodes[__builtin_ctz(roles_data_nodes(world))];
    if (!runs(data_node)) return true;
    const struct origins *origins = &data_node->replica->origins;
    for (uint32_t i = 0; i < origins->count; i++)
        if (origins->at[i].uuid[0] == witness->uuid && !origins->at[i].is_witness) return true;
    return false;
}

bool witness_checks_has_bad_snapshot(const struct node *node) {
    return node->decayed_id != 0 &&
           simulated_disk_file_id(node->disk, SNAPSHOT_NAME) == node->decayed_id;
}

static const char *unfinished(const struct world *world, const struct node *node) {
    if (!runs(node)) return "a witness does not run";
    struct witness_status status = replica_witness_status(node->replica);
    if (has_former_origin(world, node))
        return "a witness's origin as a data node is open, so its dead clients can take elements";
    if (!status.participates) return "a witness does not participate";
    if (!has_bounded_log(world, node)) return "a witness does not compact its log";
    if (status.replaces_files) return "a witness does not get a snapshot to replace its files";
    return witness_checks_has_bad_snapshot(node) ? "a witness keeps a corrupt snapshot" : NULL;
}

const char *witness_checks_unfinished(const struct world *world) {
    for (uint32_t id = 1; id <= world->node_count; id++) {
        const struct node *node = &world->nodes[id];
        const char *reason = node->exists && node->is_witness ? unfinished(world, node) : NULL;
        if (reason != NULL) return reason;
    }
    return NULL;
}
