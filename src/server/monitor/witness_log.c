/* witness_log.c: see witness_log.h. status_log.c logs a snapshot that a witness needs to catch up,
 * and any snapshot that it discards. */
#include "src/server/monitor/witness_log.h"

#include "src/server/monitor/outage.h"

enum { PROGRESS_EVERY_US = 5 * 1000 * 1000 };

static unsigned long long mebibytes(uint64_t bytes) {
    return (bytes + (1 << 20) - 1) >> 20;
}

static void log_pace(struct witness_log *logged, const struct server *server) {
    uint32_t node = replica_paced_successor(server->replica);
    if (LIKELY(node == logged->paced_successor)) return;
    if (node != 0)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Slowing writes down, because node %u is falling behind and a witness cannot "
                 "take over instead. Check that node's disk, network and CPU",
                 node);
    else
        log_line(&server->log, LOG_LEVEL_NOTICE, "Writes are no longer slowed down for node %u",
                 logged->paced_successor);
    logged->paced_successor = node;
}

static void log_role(struct witness_log *logged, const struct server *server) {
    if (!logged->is_introduced)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "This node is a witness: it votes and stores the Raft log, but loads no data");
    logged->is_introduced = true;
    bool leads = raft_role(replica_raft(server->replica)) == RAFT_LEADER;
    if (leads && !logged->leads)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "This witness leads only until a data node has its log. The cluster serves no "
                 "clients until then");
    logged->leads = leads;
}

/* A transfer has a size once its source has the file, and may be requested many times before. */
static void log_fetch(struct witness_log *logged, const struct server *server) {
    struct replica_snapshot_status status = replica_snapshot_status(server->replica);
    uint64_t now_us = server->turn_began_us;
    bool is_fetching = replica_is_compacting_by_fetch(server->replica) && status.receive_total > 0;
    bool is_due = status.receive_node != logged->source ||
                  (status.receive_phase == REPLICA_RECEIVE_FETCHING &&
                   now_us - logged->progress_us >= PROGRESS_EVERY_US);
    if (is_fetching && is_due) {
        logged->progress_us = now_us;
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Fetching a snapshot from node %u, up to index %llu: %llu of %llu MiB",
                 status.receive_node, (unsigned long long)status.receive_position.index,
                 (unsigned long long)(status.received >> 20), mebibytes(status.receive_total));
    }
    logged->source = is_fetching ? status.receive_node : 0;
    if (status.made != logged->made)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Fetched " SNAPSHOT_NAME ": up to index %llu, %llu MiB",
                 (unsigned long long)status.position.index, mebibytes(status.size));
    logged->made = status.made;
}

static void log_source(struct witness_log *logged, const struct server *server,
                       const struct witness_status *status) {
    bool was_sourceless = logged->is_sourceless;
    logged->is_sourceless = outage_lacks_snapshot_source(status) && status->disagreement_index == 0;
    if (!logged->is_sourceless || was_sourceless) return;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "No data node can supply a snapshot up to index %llu, so this witness does not "
             "compact its Raft log. Check the data nodes",
             (unsigned long long)status->wanted_index);
}

static void log_faults(struct witness_log *logged, const struct server *server,
                       const struct witness_status *status) {
    if (status->scrub_errors != logged->scrub_errors)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "The daily check found " SNAPSHOT_NAME " or the Raft log in %s corrupt or "
                 "unreadable: this witness fetches a new snapshot. Check the disk",
                 server->directory);
    logged->scrub_errors = status->scrub_errors;
    if (status->disagreement_index != 0 && logged->disagreement_index == 0)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "The data nodes' digests differ at index %llu: this witness fetches no snapshot "
                 "until they agree. Export its directory to find out which state is right",
                 (unsigned long long)status->disagreement_index);
    if (status->disagreement_index == 0 && logged->disagreement_index != 0)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "The data nodes' digests agree again: this witness resumes fetching snapshots");
    logged->disagreement_index = status->disagreement_index;
}

void witness_log_update(struct witness_log *logged, const struct server *server) {
    log_pace(logged, server);
    if (LIKELY(!replica_is_witness(server->replica))) return;
    struct witness_status status = replica_witness_status(server->replica);
    log_role(logged, server);
    log_faults(logged, server, &status);
    log_source(logged, server, &status);
    log_fetch(logged, server);
}
