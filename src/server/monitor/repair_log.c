/* repair_log.c: see repair_log.h. */
#include "src/server/monitor/repair_log.h"

#include <stdio.h>

/* "node 2, node 3" of bits 1 << id. */
static void name_nodes(uint32_t nodes, char *text, size_t size) {
    size_t at = 0;
    text[0] = '\0';
    for (uint32_t id = 1; id <= RAFT_NODES_MAX && at < size; id++) {
        if ((nodes & 1u << id) == 0) continue;
        at += (size_t)snprintf(text + at, size - at, "%snode %u", at == 0 ? "" : ", ", id);
    }
}

/* Once, when the log has been read: what was found. */
static void note_what_is_lost(struct server *server, const struct replica_repair *repair) {
    const char *supply =
        "This node recovers the lost data from its peers, and does not vote or lead until then. "
        "Corrupt files are kept with the prefix damaged-. Check the disk";
    if (repair->damage[0] != '\0')
        log_line(&server->log, LOG_LEVEL_WARNING, "Storage fault: %s/%s. %s", server->directory,
                 repair->damage,
                 repair->is_damaged ? supply
                                    : "No data is lost: the state is rebuilt from the Raft log");
    if (repair->notice[0] != '\0')
        log_line(&server->log, LOG_LEVEL_WARNING, "Storage fault: %s/%s", server->directory,
                 repair->notice);
}

/* All have answered; lost_too: those that have lost their votes as well. */
static void tell_way_on(const struct server *server, uint32_t lost_too) {
    unsigned long long term = raft_term(replica_raft(server->replica));
    char names[RAFT_NODES_MAX * 10];
    name_nodes(lost_too, names, sizeof(names));
    if (lost_too == 0)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "All other members have reported their terms: this node resumes in term %llu",
                 term);
    else
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "All other members have reported their terms or the loss of their own vote files "
                 "(%s): this node resumes in term %llu, above any term in which it may have voted",
                 names, term);
}

void repair_log_tell(struct repair_log *logged, struct server *server) {
    if (replica_state(server->replica) != REPLICA_RUNNING) return;
    struct replica_repair repair;
    replica_get_repair(server->replica, &repair);
    if (!logged->losses) note_what_is_lost(server, &repair);
    logged->losses = true;
    if (repair.vote_is_lost && repair.untold != logged->untold) {
        char missing[RAFT_NODES_MAX * 10];
        name_nodes(repair.untold, missing, sizeof(missing));
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "The vote files are lost or corrupt: this node does not participate until all "
                 "other members have reported their terms. Waiting for %s",
                 missing);
    }
    if (!repair.vote_is_lost && logged->untold != 0) tell_way_on(server, repair.lost_too);
    logged->untold = repair.untold;
    if (logged->has_unreadable && repair.unreadable_index == 0)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Log compaction has replaced the corrupt entries with a snapshot");
    logged->has_unreadable = repair.unreadable_index != 0;
    if (logged->is_damaged && !repair.is_damaged)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Repair complete: the lost entries were re-replicated up to index %llu, and this "
                 "node votes again",
                 (unsigned long long)repair.index);
    logged->is_damaged = repair.is_damaged;
}
