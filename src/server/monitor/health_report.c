/* health_report.c: see health_report.h. */
#include "src/server/monitor/health_report.h"

#include <stdio.h>

#include "src/replica/search/search.h"
#include "src/replica/source/source_link.h"
#include "src/replica/state/free_memory.h"
#include "src/replica/state/halt_status.h"
#include "src/server/cluster/admission.h"
#include "src/server/cluster/membership.h"
#include "src/server/cluster/readiness.h"
#include "src/server/cluster/status.h"
#include "src/server/monitor/member_status.h"
#include "src/server/monitor/outage.h"
#include "src/server/net/credentials.h"
#include "src/server/peer/peers.h"
#include "src/server/persistence/saver.h"
#include "src/server/psync/min_replicas.h"
#include "src/server/shards/shard_overview.h"
#include "src/server/state/process_memory.h"
#include "src/server/state/volumes.h"
#include "storages/core/structures/restore_state.h"
#include "storages/core/structures/settings.h"
#include "storages/generic/eviction.h"
#include "storages/shards/balancing/balance_view.h"

_Static_assert((int)HEALTH_NODES_MAX == (int)RAFT_NODES_MAX, "sets of nodes have the same bits");

enum {
    DISK_LOW_DIVISOR = 20, /* less than 5 % is free */
    CERTIFICATE_DAYS_MIN = 30,
    DAY_SECONDS = 24 * 3600,
    UNCONFIRMED_WARNING_MS = 5000,
    FAILED_MIGRATION_WARNING_MS = 3600 * 1000,
};

struct look {
    struct server *server;
    struct replica *replica;
    struct storages *storages;
    enum health_audience audience;
    struct member_statuses members;
    struct health_facts facts;
};

/* --- raising conditions ----------------------------------------------------------------------- */

PRINTF_LIKE(4, 5)
static void raise_with(struct look *look, enum health_code code, uint32_t node, const char *format,
                       ...) {
    char value[512];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(value, sizeof(value), format, arguments);
    va_end(arguments);
    health_raise(&look->facts, code, node, value);
}

static void own(struct look *look, enum health_code code, bool holds) {
    if (holds) health_raise(&look->facts, code, look->facts.self, NULL);
}

static void group(struct look *look, enum health_code code, bool holds) {
    if (holds) health_raise(&look->facts, code, 0, NULL);
}

static void explain(struct look *look, enum health_code code, uint32_t node, const char *cause) {
    if (look->audience == HEALTH_FOR_OPERATOR) health_explain(&look->facts, code, node, cause);
}

static const char *name_of(const struct look *look, uint32_t id) {
    return look->facts.names[id] != NULL ? look->facts.names[id] : "a new node";
}

/* --- this node's state ------------------------------------------------------------------------ */

static enum health_code state_code(const struct look *look) {
    static const struct {
        const char *name;
        enum health_code code;
    } states[] = {{"founding", HEALTH_BOOTSTRAPPING}, {"joining", HEALTH_JOINING},
                  {"loading", HEALTH_LOADING},        {"repairing", HEALTH_REPAIRING},
                  {"halted", HEALTH_HALTED},          {"damaged", HEALTH_DAMAGED},
                  {"conflict", HEALTH_CONFLICT},      {"removed", HEALTH_REMOVED}};
    const char *trouble = replica_trouble(look->replica), *state = status_state_name(look->server);
    if (replica_halt_status(look->replica).kind == HALT_DIVERGED ||
        (trouble != NULL && strstr(trouble, "differ") != NULL))
        return HEALTH_DIVERGED;
    for (size_t i = 0; i < COUNT_OF(states); i++)
        if (strcmp(state, states[i].name) == 0) return states[i].code;
    return HEALTH_HEALTHY;
}

static void observe_state(struct look *look) {
    struct server *server = look->server;
    enum health_code code = state_code(look);
    look->facts.is_running = code == HEALTH_HEALTHY;
    if (!look->facts.is_running) {
        struct buffer trouble = {0};
        outage_describe_state(server, &trouble);
        buffer_append_byte(&trouble, '\0');
        raise_with(look, code, look->facts.self,
                   replica_is_witness(look->replica) ? "verifying its snapshot and its Raft log"
                                                     : "loading its data");
        explain(look, code, look->facts.self, trouble.data);
        buffer_clear(&trouble);
    }
    const struct startup_status *startup = server->startup;
    if (startup->has_edits)
        raise_with(look, HEALTH_EDITING, look->facts.self, "%s%s",
                   startup->edit_error[0] != '\0' ? ", and retries after the error " : "",
                   startup->edit_error);
    bool is_indexing = readiness_awaits_indexes(server);
    bool is_ready = readiness_evaluate(server).participates && status_participates(server);
    own(look, HEALTH_INDEXING, is_indexing);
    own(look, HEALTH_NOT_READY, !is_ready && !is_indexing);
    own(look, HEALTH_STOPPING, server->stop_phase != STOP_NONE);
    own(look, HEALTH_PROMOTED, status_is_promoted(server));
    own(look, HEALTH_MEMORY_ONLY, config_is_memory_only(&server->config));
    own(look, HEALTH_EDIT_SKIPPED, startup->skipped_edits > 0);
    group(look, HEALTH_REMOVAL_PENDING, startup->removal[0] != '\0');
    if (startup->differing_directive != NULL)
        raise_with(look, HEALTH_CONFIG_DIFFERS, look->facts.self, "%s",
                   startup->differing_directive);
}

static void observe_disk(struct look *look) {
    struct server *server = look->server;
    struct volume_facts volumes = volumes_facts(server->volumes);
    look->facts.has_fixed_config = server->config_path.size > 0 && !volumes.is_config_writable;
    own(look, HEALTH_DISK_LOW,
        volumes.data.free_bytes < volumes.data.size_bytes / DISK_LOW_DIVISOR);
    own(look, HEALTH_FILES_DELETED, replica_files_are_deleted(look->replica));
    /* A follower refuses writes for its own disk too, which leaves clients the other nodes. */
    group(look, HEALTH_DISKS_FULL,
          server->write_refusal != NULL &&
              (status_is_leader(server) || !replica_disk_is_full(look->replica)));
    own(look, HEALTH_SAVE_STOPS_WRITES, saver_stops_writes(server));
    const struct saver_figures *figures = saver_figures(server->saver);
    enum error error = figures->last_error ?: figures->last_save_error;
    if (membership_level_error(server) != ERROR_NONE)
        raise_with(look, HEALTH_LEVEL_UNSTORED, look->facts.self, "%s",
                   error_text(membership_level_error(server)));
    else if (error != ERROR_NONE && !replica_is_witness(look->replica))
        raise_with(look, HEALTH_SAVE_FAILED, look->facts.self, "%s", error_text(error));
}

static void observe_certificates(struct look *look) {
    struct credentials_expiry expiry = credentials_expiry(look->server->credentials);
    int64_t left_s = expiry.at_s - (int64_t)(look->server->wall_ms / 1000);
    long long days = left_s / DAY_SECONDS;
    if (expiry.directive == NULL || days >= CERTIFICATE_DAYS_MIN) return;
    if (left_s <= 0)
        raise_with(look, HEALTH_CERTIFICATE_EXPIRED, look->facts.self, "the %s %s",
                   expiry.is_ca ? "CA that is used with" : "certificate in", expiry.directive);
    else
        raise_with(look, HEALTH_CERTIFICATE_EXPIRING, look->facts.self, "%lld day%s", days,
                   days == 1 ? "" : "s");
}

static void observe_search(struct look *look) {
    struct search_status search = replica_search_status(look->replica);
    own(look, HEALTH_INDEX_DISABLED, search.disabled != 0);
    own(look, HEALTH_INDEX_TOO_LARGE, search.out_of_memory != 0);
    own(look, HEALTH_GRAPHS_DISABLED, replica_search_graphs_crashed(look->replica));
}

static void observe_witness(struct look *look) {
    struct witness_status witness = replica_witness_status(look->replica);
    enum error error = replica_snapshot_status(look->replica).last_error;
    bool lacks_source = outage_lacks_snapshot_source(&witness) || error == ERROR_NOT_FOUND;
    group(look, HEALTH_WITNESS_DISAGREES, witness.disagreement_index != 0);
    group(look, HEALTH_WITNESS_STUCK,
          witness.replaces_files && status_interim_leader(look->server) != 0);
    own(look, HEALTH_WITNESS_INCOMPLETE, witness.replaces_files);
    if (lacks_source || error != ERROR_NONE)
        raise_with(look, HEALTH_FETCH_FAILED, look->facts.self, "%s",
                   lacks_source ? "no data node can supply one" : error_text(error));
    look->facts.has_other_shards = server_is_cluster_mode(look->server); /* It cannot tell. */
}

/* --- the members ------------------------------------------------------------------------------ */

static void observe_link(struct look *look, uint32_t id) {
    static const enum health_code codes[] = {[PEER_FAULT_NONE] = HEALTH_DOWN,
                                             [PEER_FAULT_TLS] = HEALTH_LINK_TLS,
                                             [PEER_FAULT_REFUSED] = HEALTH_LINK_REFUSED,
                                             [PEER_FAULT_FOREIGN] = HEALTH_TWO_CLUSTERS};
    struct peer_status link = {0};
    if (look->server->peers != NULL) peers_status(look->server->peers, id, &link);
    health_raise(&look->facts, codes[link.fault], id, NULL);
    if (link.fault != PEER_FAULT_NONE) explain(look, codes[link.fault], id, link.problem);
    if (admission_has_lost_volume(look->server, id))
        health_raise(&look->facts, HEALTH_VOLUME_LOST, id, NULL);
}

static void observe_member(struct look *look, const struct member_status *member) {
    const struct node_figures *figures = &member->figures;
    struct health_facts *facts = &look->facts;
    uint32_t id = figures->member.id;
    facts->names[id] = member->name;
    *(figures->standing == RAFT_VOTER ? &facts->voters : &facts->learners) |= 1u << id;
    if (figures->is_witness) facts->witnesses |= 1u << id;
    /* A follower sees the link to a dead leader close before its election timeout passes. */
    facts->has_leader |= figures->is_leader && member->condition != MEMBER_UNREACHABLE;
    if (member->condition == MEMBER_UNREACHABLE)
        observe_link(look, id);
    else if (figures->disk.lacks_space || figures->disk.state == DISK_STATE_FULL)
        health_raise(facts, HEALTH_DISK_FULL, id, NULL);
    else if (member->condition == MEMBER_STALLED)
        health_raise(facts, HEALTH_DISK_STALLED, id, NULL);
    else if (member->condition == MEMBER_NOT_SERVING && !figures->is_self)
        health_raise(facts, HEALTH_NOT_READY, id, NULL);
    else if (member->is_lagging)
        health_raise(facts, HEALTH_LAGGING, id, NULL);
}

static void observe_catch_up(struct look *look, uint32_t id) {
    struct catch_up_status status = replica_catch_up_status(look->replica, id);
    const char *remedy = NULL;
    if (status.is_stalled)
        remedy = "check its status page, its disk and its link to the leader";
    else if (status.lacks_space)
        remedy = "enlarge the leader's volume, which cannot keep what that node needs, or reduce "
                 "writes and saves";
    else if (status.falls_behind)
        remedy = "if this lasts, reduce the writes, or check its network, disk and CPU";
    if (status.phase != CATCH_UP_NONE && remedy != NULL)
        health_raise(&look->facts, HEALTH_NOT_GAINING, id, remedy);
    else if (status.slows_writes)
        health_raise(&look->facts, HEALTH_CATCHING_UP, id, ", so writes are slowed down");
    else if (look->facts.learners & 1u << id)
        health_raise(&look->facts, HEALTH_CATCHING_UP, id, ", and does not vote yet");
    else if (status.phase != CATCH_UP_NONE)
        health_raise(&look->facts, HEALTH_CATCHING_UP, id, NULL);
}

static void observe_replacement(struct look *look, const struct member_status *member) {
    struct health_facts *facts = &look->facts;
    uint32_t old = member->figures.member.replaces;
    if (old == 0 || member->condition == MEMBER_UNREACHABLE) return;
    if (member->figures.is_witness && (facts->voters & ~facts->witnesses) == 1u << old)
        health_raise(facts, HEALTH_WITNESS_HELD, member->figures.member.id, NULL);
    else if ((facts->raised[HEALTH_DOWN] | facts->raised[HEALTH_LINK_REFUSED]) & 1u << old)
        health_raise(facts, HEALTH_BEING_REPLACED, old, member->name);
}

static void observe_group(struct look *look) {
    struct server *server = look->server;
    for (uint32_t i = 0; i < look->members.count; i++)
        observe_member(look, &look->members.at[i]);
    for (uint32_t i = 0; i < look->members.count; i++)
        observe_replacement(look, &look->members.at[i]);
    /* A new node is not among the members that it knows of until it has loaded a snapshot. */
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++)
        observe_catch_up(look, id);
    if (!look->facts.is_running) return;
    uint32_t paced = replica_paced_successor(look->replica);
    uint32_t interim = status_interim_leader(server);
    if (paced != 0) health_raise(&look->facts, HEALTH_PACED, paced, NULL);
    if (interim != 0) health_raise(&look->facts, HEALTH_WITNESS_LEADS, 0, name_of(look, interim));
    group(look, HEALTH_QUORUM_LOST, true); /* It stays if the volumes of a majority are lost. */
    group(look, HEALTH_NO_CANDIDATE, outage_is_due_to_priority(server));
    own(look, HEALTH_BELOW_FLOOR, replica_leader_is_below_floor(look->replica));
    if (replica_outage(look->replica) == OUTAGE_DISKS)
        health_raise(&look->facts, HEALTH_NO_QUORUM, 0, ", or without a working disk");
    group(look, HEALTH_NO_COMMIT, replica_outage(look->replica) == OUTAGE_NO_COMMIT);
    group(look, HEALTH_MIN_REPLICAS, min_replicas_refuses_writes(server));
    own(look, HEALTH_OLD_CLUSTER,
        server->conflict.is_recovered && server->peers != NULL &&
            peers_hear_other_cluster(server->peers));
}

/* --- memory ----------------------------------------------------------------------------------- */

/* Whether there are other data nodes, and all of them have room and a clearly higher limit. */
static bool is_smallest(const struct member_statuses *members, uint32_t id, uint64_t limit_bytes) {
    bool has_others = false;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member_status *other = &members->at[i];
        if (other->figures.member.id == id || other->figures.is_witness) continue;
        if (other->memory.is_low || other->memory.limit_bytes < limit_bytes + limit_bytes / 8)
            return false;
        has_others = true;
    }
    return has_others;
}

static void observe_fullest(struct look *look) {
    const struct fullest_member *fullest = replica_fullest_member(look->replica);
    enum memory_condition condition = server_memory_condition(look->server);
    uint32_t id = condition != MEMORY_IS_OK ? fullest->node : 0;
    uint64_t limit_bytes = fullest->process_bytes;
    bool is_full = condition >= MEMORY_IS_FULL;
    /* A witness does not track the fullest member, but it receives the reports. */
    for (uint32_t i = 0; i < look->members.count && replica_is_witness(look->replica); i++) {
        const struct member_status *member = &look->members.at[i];
        if (!member->memory.is_low || is_full) continue;
        id = member->figures.member.id;
        is_full = member->memory.is_full;
        limit_bytes = member->memory.limit_bytes;
    }
    if (id == 0) return;
    health_raise(&look->facts, is_full ? HEALTH_MEMORY_FULL : HEALTH_MEMORY_LOW, id, NULL);
    look->facts.is_fullest_smallest = is_smallest(&look->members, id, limit_bytes);
}

/* A cache that can evict is meant to be at maxmemory. Only the leader evicts, by its own setting.
 */
static void observe_maxmemory(struct look *look) {
    enum { SLACK_BYTES = 4 << 20 };
    struct server *server = look->server;
    uint64_t max = (uint64_t)config_maxmemory(&server->config);
    uint64_t used = server_counted_memory(server);
    own(look, HEALTH_LIMIT_EXCEEDED, server->has_chosen_limit && server->uses_legacy_limit);
    if (max == 0 || used <= max - max / 10) return;
    bool evicts = storages_settings(look->storages)->maxmemory_policy != EVICT_NOTHING;
    if (evicts && eviction_has_candidate(look->storages))
        own(look, HEALTH_MAXMEMORY_IGNORED, used > max + max / 4 + SLACK_BYTES);
    else
        health_raise(&look->facts, used >= max ? HEALTH_MAXMEMORY_FULL : HEALTH_MAXMEMORY_NEAR,
                     look->facts.self,
                     evicts ? "its policy finds no key to evict" : "it does not evict");
}

/* --- replication from Redis, restore and shards ----------------------------------------------- */

/* A witness is told the source's phase, but not the state of the link. */
static enum health_code source_code(const struct look *look, const struct source_state *source) {
    if (source_is_changing_roles(source))
        return source->error[0] == '\0' ? HEALTH_CUT_OVER : HEALTH_CUT_OVER_STUCK;
    if (source->phase == SOURCE_LOADING) return HEALTH_SOURCE_LOADING;
    if (source->is_incomplete) return HEALTH_SOURCE_INCOMPLETE;
    if (source->phase == SOURCE_STOPPED) return HEALTH_SOURCE_STOPPED;
    return source_link_is_up(source) || replica_is_witness(look->replica) ? HEALTH_FOLLOWING
                                                                          : HEALTH_SOURCE_DOWN;
}

static void observe_source(struct look *look, const struct source_state *source) {
    if (!source_is_followed(source)) return;
    enum health_code code = source_code(look, source);
    raise_with(look, code, 0, "%s:%u", source->host, source->port);
    if (code != HEALTH_FOLLOWING) explain(look, code, 0, source->error);
}

static void observe_restore(struct look *look) {
    const struct restore_state *restore = storages_restore_state(look->storages);
    bool has_deleted = restore_has_deleted(restore);
    bool is_running = restore->result == RESTORE_RUNNING;
    group(look, HEALTH_RESTORE_PAUSED, !has_deleted && is_running);
    group(look, HEALTH_RESTORE_HELD, restore->phase == RESTORE_HELD && !is_running);
    group(look, HEALTH_RESTORE_LOADING, has_deleted && is_running);
    group(look, HEALTH_RESTORE_UNFINISHED, has_deleted && !is_running);
    explain(look, HEALTH_RESTORE_HELD, 0, restore->error);
    explain(look, HEALTH_RESTORE_UNFINISHED, 0, restore->error);
}

static void observe_other_shards(struct look *look, const struct shard_state *state) {
    bool has_unreported = false, are_apart = false;
    for (uint32_t index = SHARD_SELF; index < state->record_count; index++) {
        bool is_other = index != SHARD_SELF;
        if (is_other && !shard_state_is_listed(state, (uint8_t)index)) continue;
        struct shard_overview shard =
            shard_overview_read(state, (uint8_t)index, status_is_serving(look->server));
        group(look, HEALTH_SHARD_DEGRADED, is_other && shard.verdict == SHARD_DEGRADED);
        group(look, HEALTH_SHARD_FULL, is_other && shard.verdict == SHARD_FULL);
        group(look, HEALTH_SHARDS_BEHIND, shard.sharing == SHARING_BEHIND);
        are_apart |= shard.sharing == SHARING_APART;
        has_unreported |= shard.freshness == FIGURES_NONE;
        look->facts.has_other_shards |= is_other;
    }
    /* CLUSTER UNIFY is no remedy until every shard has reported. */
    group(look, HEALTH_SHARDS_APART, are_apart && !has_unreported && look->facts.has_other_shards);
}

static void observe_shards(struct look *look) {
    const struct shard_state *state = storages_shards(look->storages);
    if (state == NULL) return;
    const struct shard_claims *claims = &state->claims;
    if (claims->is_joining) {
        group(look, claims->problem[0] == '\0' ? HEALTH_SHARD_JOINING : HEALTH_SHARD_REFUSED, true);
        explain(look, HEALTH_SHARD_REFUSED, 0, claims->problem);
        return;
    }
    struct shard_summary summary;
    struct balance_view balance;
    uint64_t now_ms = look->server->wall_ms;
    shard_summary_read(state, now_ms, &summary);
    balance_view_read(state, &balance);
    observe_other_shards(look, state);
    group(look, HEALTH_SHARD_REMOVED, summary.is_forgotten);
    if (summary.is_forgotten) return;
    group(look, HEALTH_SLOTS_UNCONFIRMED, summary.unconfirmed_ms >= UNCONFIRMED_WARNING_MS);
    group(look, HEALTH_REBALANCE_FAILED, strcmp(balance.state, "failed") == 0);
    group(look, HEALTH_MIGRATION_FAILED,
          summary.has_last_job_failed &&
              now_ms < summary.last_failure_ms + FAILED_MIGRATION_WARNING_MS);
    if (summary.unreachable_shards > 0)
        raise_with(look,
                   summary.unavailable_slots > 0 ? HEALTH_SLOTS_UNREACHABLE
                                                 : HEALTH_SHARD_UNREACHABLE,
                   0, "%u", summary.unavailable_slots);
    if (claims->vacant_count > 0)
        raise_with(look, HEALTH_SLOTS_VACANT, 0, "%u", claims->vacant_count);
}

struct health_findings health_report(struct server *server, enum health_audience audience) {
    struct look look = {.server = server,
                        .replica = server->replica,
                        .storages = replica_storages(server->replica),
                        .audience = audience};
    if (identity_is_founded(&server->identity)) look.facts.self = server->identity.id;
    look.facts.names[look.facts.self] = "this node";
    if (look.facts.self != 0) member_statuses_gather(server, &look.members);
    observe_state(&look);
    observe_group(&look);
    observe_disk(&look);
    observe_certificates(&look);
    observe_fullest(&look);
    if (replica_is_witness(look.replica)) {
        observe_witness(&look);
        observe_source(&look, replica_followed_source(look.replica));
    } else {
        observe_maxmemory(&look);
        observe_search(&look);
        observe_source(&look, storages_source(look.storages));
        observe_restore(&look);
        observe_shards(&look);
    }
    return health_assess(&look.facts);
}
