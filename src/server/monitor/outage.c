/* outage.c: see outage.h. */
#include "src/server/monitor/outage.h"

#include "src/replica/state/availability.h"
#include "src/replica/state/mend.h"
#include "src/server/cluster/cluster.h"
#include "src/server/cluster/conflict.h"
#include "src/server/cluster/node_figures.h"
#include "src/server/cluster/status.h"
#include "src/server/monitor/halt_log.h"

/* A witness finds a source by the data nodes' reports, which may lag behind its own log. */
enum { SOURCELESS_LIMIT_US = 3 * 1000 * 1000 };

static const char *fault_of(const struct server *server, uint32_t id) {
    return disk_report_fault(replica_disk_report(server->replica, id));
}

static unsigned long long own_wait_ms(const struct server *server) {
    return replica_disk_report(server->replica, server->identity.id).waited_us / 1000;
}

/* "node 2 is unreachable, node 3 has a stalled disk" */
static void describe_missing_voters(const struct node_figures *nodes, uint32_t count,
                                    struct buffer *out) {
    const char *separator = "";
    for (uint32_t i = 0; i < count; i++) {
        if (nodes[i].standing != RAFT_VOTER || nodes[i].is_available) continue;
        buffer_append_format(out, "%snode %u ", separator, nodes[i].member.id);
        if (nodes[i].is_reachable)
            buffer_append_format(out, "has a %s disk", disk_report_fault(nodes[i].disk));
        else
            buffer_append_format(out, "is unreachable");
        separator = ", ";
    }
}

static bool has_quorum(const struct raft *raft, const struct node_figures *nodes, uint32_t count) {
    uint32_t available = 0;
    for (uint32_t i = 0; i < count; i++)
        if (nodes[i].is_available) available |= 1u << nodes[i].member.id;
    return raft_is_quorum(raft, available);
}

#define PRIORITY_TROUBLE                                                                           \
    "No leader is being elected, and this node has raft-priority 0: run CONFIG SET raft-priority " \
    "1 on it, or start a node that may lead"
#define BELOW_FLOOR_TROUBLE "This node cannot serve, because " BELOW_FLOOR_REASON

bool outage_is_due_to_priority(const struct server *server) {
    if (LIKELY(CONFIG_NUMBER(&server->config, RAFT_PRIORITY) != 0)) return false;
    if (replica_state(server->replica) != REPLICA_RUNNING) return false;
    const struct raft *raft = replica_raft(server->replica);
    if (!raft_declines_election(raft, server->turn_began_us)) return false;
    struct node_figures nodes[RAFT_NODES_MAX];
    return has_quorum(raft, nodes, node_figures_list(server, nodes));
}

static void describe_deletion(const struct server *server, struct buffer *out) {
    buffer_append_format(out,
                         "Files in %s were deleted or moved while this node was running, so it "
                         "accepts no writes. ",
                         server->directory);
    if (replica_is_unloaded(server->replica))
        buffer_append_format(out, "If no other node has the data, look for " RESCUE_NAME
                                  " in the server log before you stop it");
    else if (replica_members(server->replica)->count > 1)
        buffer_append_format(out,
                             "If no other node has the data, first save it with redis-cli --rdb "
                             "dump.rdb. Stop it and replace it: " MEND_REPLACE("%u"),
                             server->identity.id);
    else
        buffer_append_format(out, "Its data is only in memory: before you stop it, run redis-cli "
                                  "--rdb dump.rdb, and start a new node on that file");
}

void outage_log_deletion(const struct server *server) {
    struct buffer text = {0};
    describe_deletion(server, &text);
    log_line(&server->log, LOG_LEVEL_WARNING, "%.*s", (int)text.size, text.data);
    buffer_clear(&text);
}

void outage_describe(const struct server *server, struct buffer *out) {
    struct replica *replica = server->replica;
    if (replica_state(replica) != REPLICA_RUNNING || replica_is_removed(replica)) return;
    enum replica_outage outage = replica_outage(replica);
    if (replica_files_are_deleted(replica)) {
        describe_deletion(server, out);
        return;
    }
    if (outage == OUTAGE_OWN_DISK) {
        buffer_append_format(out, "The disk of %s is %s: no write has completed for %llu ms",
                             server->directory, fault_of(server, server->identity.id),
                             own_wait_ms(server));
        return;
    }
    struct node_figures nodes[RAFT_NODES_MAX];
    uint32_t count = node_figures_list(server, nodes);
    const struct raft *raft = replica_raft(replica);
    if (count > 0 && !has_quorum(raft, nodes, count)) {
        buffer_append_format(out, "No quorum: ");
        describe_missing_voters(nodes, count, out);
    } else if (outage_is_due_to_priority(server)) {
        buffer_append_format(out, PRIORITY_TROUBLE);
    } else if (status_interim_leader(server) != 0) {
        buffer_append_format(out, "Node %u is a witness, and leads until a data node has its log",
                             status_interim_leader(server));
    } else if (raft_leader(raft) == 0) {
        buffer_append_format(out, "No leader has been elected yet");
    } else if (replica_leader_is_below_floor(replica)) {
        buffer_append_format(out, BELOW_FLOOR_TROUBLE);
    } else if (outage != OUTAGE_NONE) {
        buffer_append_format(out, "No entry has been committed for %llu ms",
                             (unsigned long long)replica_uncommitted_us(replica) / 1000);
    }
}

void outage_describe_state(const struct server *server, struct buffer *out) {
    const char *trouble = replica_trouble(server->replica);
    buffer_append_format(out, "%s", trouble == NULL ? cluster_waiting_reason(server) : trouble);
    halt_describe(server, out);
    if (out->size == 0) buffer_append_format(out, "%s", conflict_text(server));
}

bool outage_lacks_snapshot_source(const struct witness_status *witness) {
    return witness->sourceless_us >= SOURCELESS_LIMIT_US;
}

void outage_describe_witness(const struct server *server, struct buffer *out) {
    struct witness_status witness = replica_witness_status(server->replica);
    if (witness.disagreement_index != 0)
        buffer_append_format(out,
                             "The data nodes' digests differ at index %llu, so this witness keeps "
                             "its snapshot and its log",
                             (unsigned long long)witness.disagreement_index);
    else if (witness.replaces_files)
        buffer_append_format(out, "This witness's snapshot or log is unusable, and it is waiting "
                                  "for a new snapshot from a data node");
    else if (outage_lacks_snapshot_source(&witness))
        buffer_append_format(out, "No data node can supply the snapshot that this witness needs");
}

static void log_disk(const struct server *server, uint32_t id, bool is_stalled) {
    const struct log *log = &server->log;
    if (id == server->identity.id && replica_files_are_deleted(server->replica)) return;
    if (id == server->identity.id && is_stalled)
        log_line(log, LOG_LEVEL_WARNING,
                 "The disk of %s is %s: no write has completed for %llu ms. This node counts "
                 "as failed until one does. Check the volume",
                 server->directory, fault_of(server, id), own_wait_ms(server));
    else if (id == server->identity.id)
        log_line(log, LOG_LEVEL_NOTICE, "The disk of %s completes writes again", server->directory);
    else if (is_stalled)
        log_line(log, LOG_LEVEL_WARNING, "Node %u has a %s disk and counts as failed", id,
                 fault_of(server, id));
    else if (replica_disk_report(server->replica, id).state != DISK_STATE_UNKNOWN)
        log_line(log, LOG_LEVEL_NOTICE, "Node %u has a working disk again", id);
}

static void log_old_level(struct outage_log *logged, const struct server *server) {
    enum { DELAY_US = 2 * 1000 * 1000 };
    if (LIKELY(!replica_leader_is_below_floor(server->replica))) {
        logged->old_level_due_us = 0;
    } else if (logged->old_level_due_us == 0) {
        logged->old_level_due_us = server->turn_began_us + DELAY_US;
    } else if (server->turn_began_us >= logged->old_level_due_us) {
        log_line(&server->log, LOG_LEVEL_WARNING, BELOW_FLOOR_TROUBLE);
        logged->old_level_due_us = UINT64_MAX;
    }
}

void outage_log_update(struct outage_log *logged, const struct server *server) {
    log_old_level(logged, server);
    bool is_due_to_priority = outage_is_due_to_priority(server);
    if (is_due_to_priority && !logged->is_due_to_priority)
        log_line(&server->log, LOG_LEVEL_WARNING, PRIORITY_TROUBLE);
    logged->is_due_to_priority = is_due_to_priority;

    uint32_t stalled = ~replica_available_nodes(server->replica, UINT32_MAX);
    if (LIKELY((stalled | logged->stalled) == 0)) return;
    if (replica_state(server->replica) != REPLICA_RUNNING) return;
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++)
        if (((stalled ^ logged->stalled) & 1u << id) != 0)
            log_disk(server, id, (stalled & 1u << id) != 0);
    bool is_sidelined = replica_is_sidelined(server->replica);
    if (is_sidelined && !logged->is_sidelined)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Releasing this node's clients: its disk is %s, and a majority of the nodes "
                 "can serve them",
                 fault_of(server, server->identity.id));
    logged->stalled = stalled;
    logged->is_sidelined = is_sidelined;
}
