/* readiness.c: see readiness.h. Knowing a leader's id is not enough: a node may be far behind it,
 * or the leader may have lost its quorum. A read index that has been applied rules out both. A
 * witness reaches a read index by scanning its log, so the same checks show that it participates.
 */
#include "src/server/cluster/readiness.h"

#include "base/memory.h"
#include "src/replica/cluster/rejoin.h"
#include "src/replica/search/search.h"
#include "src/replica/state/availability.h"
#include "src/server/cluster/status.h"

enum { GRACE_ELECTIONS = 2 };

struct readiness {
    bool is_watched;   /* it has been evaluated, so the read index is renewed */
    bool has_applied;  /* a read index, since the start */
    uint64_t barrier;  /* the pending read index; 0: none */
    uint64_t began_us; /* when the last one was requested */
    uint64_t waited_us, tended_us;
};

struct readiness *readiness_create(void) {
    return memory_allocate_zeroed(sizeof(struct readiness));
}

void readiness_destroy(struct readiness *readiness) {
    memory_release(readiness);
}

static uint64_t election_us(const struct server *server) {
    return replica_timing(server->replica).election_us;
}

/* One long command counts as one election timeout at most: the node could not receive meanwhile. */
static void await_read_index(const struct server *server, struct readiness *readiness) {
    uint64_t elapsed_us = server->turn_began_us - readiness->tended_us;
    uint64_t limit_us = election_us(server);
    readiness->tended_us = server->turn_began_us;
    /* Heavy indexing would otherwise make all nodes unready at once. */
    if (replica_search_holds_apply(server->replica)) elapsed_us = 0;
    readiness->waited_us += elapsed_us < limit_us ? elapsed_us : limit_us;
    if (!replica_barrier_is_passed(server->replica, readiness->barrier)) return;
    /* After an outage, the index may be as old as the outage: only the next one counts. */
    bool was_late = readiness->waited_us >= GRACE_ELECTIONS * limit_us;
    readiness->has_applied = !was_late;
    readiness->barrier = readiness->waited_us = 0;
}

static bool has_started(const struct server *server) {
    return replica_is_witness(server->replica) ? server->startup->is_ready
                                               : server->startup->has_served;
}

/* Later scans do not count: FT.CREATE starts one on all nodes at once. */
static void await_indexes(struct server *server, const struct readiness *readiness) {
    if (replica_is_unloaded(server->replica)) {
        server->indexes.were_current = false;
    } else if (!server->indexes.were_current && readiness->has_applied) {
        server->indexes.were_current = replica_search_is_current(server->replica);
        if (!server->indexes.were_current) replica_search_await(server->replica);
    }
}

bool readiness_awaits_indexes(const struct server *server) {
    if (server->indexes.awaits_graphs && server->readiness->has_applied &&
        replica_search_has_keys(server->replica))
        return true;
    return !server->indexes.were_current && !replica_search_is_current(server->replica);
}

void readiness_tend(struct server *server) {
    struct readiness *readiness = server->readiness;
    if (readiness->barrier != 0) await_read_index(server, readiness);
    await_indexes(server, readiness);
    if (readiness->barrier != 0 || !has_started(server)) return;
    if (readiness->has_applied) {
        bool is_wanted =
            readiness->is_watched || !CONFIG_IS_ON(&server->config, REPLICA_SERVE_STALE_DATA);
        if (!is_wanted || server->turn_began_us - readiness->began_us < election_us(server)) return;
    }
    if (replica_state(server->replica) != REPLICA_RUNNING) return;
    readiness->barrier = replica_barrier_begin(server->replica);
    readiness->began_us = readiness->tended_us = server->turn_began_us;
}

/* --- the checks ------------------------------------------------------------------------------- */

static bool is_serving(const struct server *server) {
    const struct replica *replica = server->replica;
    return server->startup->is_ready && !server->startup->is_closed &&
           server->conflict.phase == CONFLICT_NONE && replica_state(replica) == REPLICA_RUNNING &&
           !replica_is_removed(replica) &&
           (!replica_is_unloaded(replica) || replica_rolls_back(replica)) &&
           !replica_is_halted(replica);
}

static bool is_voter(const struct server *server) {
    if (replica_state(server->replica) != REPLICA_RUNNING || replica_is_removed(server->replica))
        return false;
    struct replica_repair repair;
    replica_get_repair(server->replica, &repair);
    return rejoin_is_established_voter(server->replica) && !repair.is_damaged &&
           !repair.vote_is_lost;
}

static bool has_fresh_read_index(const struct server *server) {
    const struct readiness *readiness = server->readiness;
    return readiness->has_applied && readiness->waited_us < GRACE_ELECTIONS * election_us(server);
}

static bool has_leader(const struct server *server) {
    return replica_serves(server->replica) ||
           replica_witness_status(server->replica).participates || has_fresh_read_index(server);
}

static bool has_working_disk(const struct server *server) {
    return replica_outage(server->replica) != OUTAGE_OWN_DISK;
}

static bool can_commit(const struct server *server) {
    enum replica_outage outage = replica_outage(server->replica);
    return outage != OUTAGE_DISKS && outage != OUTAGE_NO_COMMIT;
}

static bool has_built_indexes(const struct server *server) {
    return !readiness_awaits_indexes(server);
}

static bool is_not_stopping(const struct server *server) {
    return server->stop_phase == STOP_NONE;
}

static const struct {
    const char *name;
    bool (*passes)(const struct server *server);
} checks[] = {
    {"serving", is_serving},        {"disk", has_working_disk},           {"voter", is_voter},
    {"leader", has_leader},         {"read_index", has_fresh_read_index}, {"commit", can_commit},
    {"indexes", has_built_indexes}, {"not_stopping", is_not_stopping},
};
_Static_assert(COUNT_OF(checks) == READINESS_CHECK_COUNT, "the report has a place for each check");

struct readiness_report readiness_evaluate(struct server *server) {
    struct readiness_report report = {.participates = true,
                                      .is_witness = replica_is_witness(server->replica)};
    server->readiness->is_watched = true;
    for (size_t i = 0; i < COUNT_OF(checks); i++) {
        report.checks[i] = (struct readiness_check){checks[i].name, checks[i].passes(server)};
        report.participates &= report.checks[i].passed;
    }
    const struct storages *storages = replica_storages(server->replica);
    if (restore_has_deleted(storages_restore_state(storages)))
        report.awaited_load = "restore";
    else if (storages_incomplete_error(storages) != NULL)
        report.awaited_load = "full_sync";
    if (status_is_promoted(server)) report.awaited_load = "promotion";
    report.is_ready = report.participates && !report.is_witness && report.awaited_load == NULL;
    return report;
}
