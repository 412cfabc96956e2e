/* shard_log.c: see shard_log.h. */
#include "src/server/monitor/shard_log.h"

#include "base/memory.h"
#include "src/replica/shards/shards.h"
#include "src/server/shards/migration_replies.h"
#include "src/server/shards/shard_summary.h"
#include "storages/shards/balancing/balance_view.h"
#include "storages/shards/shard_changes.h"

enum { RANGES_TEXT_MAX = 200, OBSTACLE_LOGGED_AFTER_US = 1000 * 1000 };

enum condition { UNKNOWN, REACHABLE, UNREACHABLE, FORGOTTEN };

struct shard_log {
    uint8_t conditions[SHARD_RECORDS_MAX]; /* enum condition */
    uint64_t last_job;
    uint32_t open_count;
    uint64_t open_jobs[SHARD_JOBS_MAX]; /* their numbers */
    char obstacle[SHARD_REASON_SIZE];
    uint64_t obstacle_us; /* since when the open job waits for it; 0: it has been logged */
    char claim_problem[CLAIM_PROBLEM_SIZE];
    bool is_joining, has_vacant_slots, has_claim;
    uint64_t revision;      /* of the state when the goal was last read */
    uint64_t goal;          /* the number of the last one that was logged */
    const char *goal_state; /* and its state; NULL: none */
};

static enum condition condition_of(const struct shard_record *record) {
    if (shard_is_forgotten(record)) return FORGOTTEN;
    return record->is_unreachable ? UNREACHABLE : REACHABLE;
}

/* The state does not record which of the two has happened. */
static const char *removal_cause(const struct shard_record *record) {
    return record->standing == STANDING_LOST ? "CLUSTER FORGET FORCE, or replaced with --recover"
                                             : "CLUSTER FORGET";
}

static void log_own_shard(struct server *server, const struct shard_state *state) {
    struct shard_summary summary;
    shard_summary_read(state, server->wall_ms, &summary);
    if (summary.is_forgotten)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "This shard was removed from the cluster with %s: stop its nodes",
                 removal_cause(&state->records[SHARD_SELF]));
    else
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "This group is shard %s of a sharded cluster, and owns %u slots", summary.id,
                 summary.slots[SHARD_SELF]);
}

static void log_other_shard(struct server *server, const struct shard_state *state, uint8_t index,
                            enum condition before) {
    enum condition now = condition_of(&state->records[index]);
    uint32_t slots = shard_state_count_slots(state, index);
    struct shard_outline shard;
    shard_outline_read(&state->records[index], &shard);
    if (now == FORGOTTEN) {
        if (before != UNKNOWN)
            log_line(&server->log, LOG_LEVEL_NOTICE, "Shard %s was removed with %s", shard.id,
                     removal_cause(&state->records[index]));
    } else if (now == UNREACHABLE) {
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Shard %s is unreachable: it owns %u slots, and its last leader was %s:%u",
                 shard.id, slots, shard.host, shard.port);
    } else if (before == UNREACHABLE) {
        log_line(&server->log, LOG_LEVEL_NOTICE, "Shard %s is reachable again", shard.id);
    } else {
        log_line(&server->log, LOG_LEVEL_NOTICE, "Shard %s at %s:%u is part of the cluster",
                 shard.id, shard.host, shard.port);
    }
}

static void log_job_start(struct server *server, const struct shard_state *state,
                          const struct shard_job *job) {
    char name[SHARD_ID_SIZE], target[SHARD_ID_SIZE];
    struct buffer ranges = {0};
    migration_format_name(state, job, name);
    shard_format_id(job->target.bytes, target);
    migration_append_ranges(job, &ranges);
    bool is_long = ranges.size > RANGES_TEXT_MAX;
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "Slot migration %s started: %u slots to shard %s (%.*s%s)", name,
             shard_job_progress(job).slots, target, is_long ? RANGES_TEXT_MAX : (int)ranges.size,
             ranges.data, is_long ? "..." : "");
    buffer_clear(&ranges);
}

static void log_job_end(struct server *server, const struct shard_state *state,
                        const struct shard_job *job) {
    char name[SHARD_ID_SIZE];
    struct shard_job_progress progress = shard_job_progress(job);
    migration_format_name(state, job, name);
    if (job->state == JOB_SUCCEEDED)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Slot migration %s finished: %u slots and %llu keys in %lld ms", name,
                 progress.slots, (unsigned long long)job->moved_keys,
                 (long long)(job->updated_ms - job->created_ms));
    else if (job->state == JOB_CANCELLED)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Slot migration %s was cancelled after %u of %u slots", name, progress.moved_slots,
                 progress.slots);
    else
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Slot migration %s failed after %u of %u slots: %s", name, progress.moved_slots,
                 progress.slots, job->reason);
}

static bool was_open(const struct shard_log *seen, const struct shard_job *job) {
    for (uint32_t i = 0; i < seen->open_count; i++)
        if (seen->open_jobs[i] == job->number) return true;
    return false;
}

static void log_jobs(struct server *server, const struct shard_state *state,
                     const struct shard_log *seen) {
    for (const struct shard_job *job = state->jobs; job < state->jobs + state->job_count; job++) {
        bool is_new = job->number > seen->last_job;
        if (is_new) log_job_start(server, state, job);
        if (!shard_job_is_open(job) && (is_new || was_open(seen, job)))
            log_job_end(server, state, job);
    }
}

static void log_obstacle(struct server *server, const struct shard_state *state,
                         struct shard_log *seen) {
    const struct shard_job *job = shard_state_open_job(state);
    const char *obstacle = job == NULL ? "" : replica_migration_obstacle(server->replica);
    uint64_t now_us = clock_us();
    if (strcmp(obstacle, seen->obstacle) != 0) {
        shard_reason_copy(seen->obstacle, bytes_of_text(obstacle));
        seen->obstacle_us = now_us;
    }
    if (obstacle[0] == '\0' || seen->obstacle_us == 0 ||
        now_us - seen->obstacle_us < OBSTACLE_LOGGED_AFTER_US)
        return;
    char name[SHARD_ID_SIZE];
    migration_format_name(state, job, name);
    log_line(&server->log, LOG_LEVEL_WARNING, "Slot migration %s is waiting: %s", name, obstacle);
    seen->obstacle_us = 0;
}

static void log_goal(struct server *server, const struct shard_state *state,
                     struct shard_log *seen) {
    if (state->catalog.head.goal.size == 0 || state->revision == seen->revision) return;
    struct balance_view view;
    balance_view_read(state, &view);
    bool is_known = view.goal.number == seen->goal && seen->goal_state != NULL &&
                    strcmp(view.state, seen->goal_state) == 0;
    seen->revision = state->revision;
    seen->goal = view.goal.number;
    seen->goal_state = view.state;
    if (is_known || view.goal.state == GOAL_NONE) return;
    bool has_reason = view.reason[0] != '\0';
    log_line(&server->log, has_reason ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE,
             "Rebalance or drain %llu is now in the state %s%s%s",
             (unsigned long long)view.goal.number, view.state, has_reason ? ": " : "", view.reason);
}

static void remember_jobs(const struct shard_state *state, struct shard_log *seen) {
    seen->last_job = state->last_job;
    seen->open_count = 0;
    for (uint32_t i = 0; i < state->job_count; i++)
        if (shard_job_is_open(&state->jobs[i]))
            seen->open_jobs[seen->open_count++] = state->jobs[i].number;
}

static void log_shards(struct server *server, const struct shard_state *state,
                       struct shard_log *seen) {
    for (uint32_t index = SHARD_SELF; index < state->record_count; index++) {
        enum condition before = (enum condition)seen->conditions[index];
        seen->conditions[index] = (uint8_t)condition_of(&state->records[index]);
        if (seen->conditions[index] == before) continue;
        if (index == SHARD_SELF)
            log_own_shard(server, state);
        else
            log_other_shard(server, state, (uint8_t)index, before);
    }
}

static void log_claims(struct server *server, const struct shard_claims *claims,
                       struct shard_log *seen) {
    if (claims->is_joining && !seen->is_joining)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "This group claims %u slots, and serves none until it is in a cluster",
                 claims->claimed_count);
    if (claims->problem[0] != '\0' && strcmp(claims->problem, seen->claim_problem) != 0)
        log_line(&server->log, LOG_LEVEL_WARNING, "This group is waiting for slots: %s",
                 claims->problem);
    if (claims->claimed_count == 0 && seen->has_claim && !claims->is_joining)
        log_line(&server->log, LOG_LEVEL_NOTICE, "This shard has all slots that it claims");
    if (claims->vacant_count > 0 && !seen->has_vacant_slots)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "The cluster has %u vacant slots: start the groups that claim them, or open them "
                 "with CLUSTER ADDSLOTSRANGE",
                 claims->vacant_count);
    memcpy(seen->claim_problem, claims->problem, sizeof(seen->claim_problem));
    seen->is_joining = claims->is_joining;
    seen->has_claim = claims->claimed_count > 0;
    seen->has_vacant_slots = claims->vacant_count > 0;
}

void shard_log_cron(struct server *server) {
    if (!server->startup->has_served || replica_is_unloaded(server->replica)) return;
    const struct shard_state *state = storages_shards(replica_storages(server->replica));
    if (server->shard_log == NULL) {
        server->shard_log = memory_allocate_zeroed(sizeof(*server->shard_log));
        /* Jobs from before this process started have been logged already. */
        if (state != NULL) remember_jobs(state, server->shard_log);
    }
    if (state == NULL) {
        *server->shard_log = (struct shard_log){0};
        return;
    }
    if (!state->claims.is_joining) log_shards(server, state, server->shard_log);
    log_claims(server, &state->claims, server->shard_log);
    log_goal(server, state, server->shard_log);
    log_jobs(server, state, server->shard_log);
    log_obstacle(server, state, server->shard_log);
    remember_jobs(state, server->shard_log);
}

void shard_log_destroy(struct shard_log *seen) {
    memory_release(seen);
}
