/* flush_guard.c: see flush_guard.h. */
#include "src/server/replication/flush_guard.h"

#include "base/memory.h"
#include "src/server/cluster/profiles.h"
#include "src/server/persistence/last_run.h"
#include "src/server/replication/source.h"
#include "storages/core/command/restrictions.h"

static const uint64_t report_us = 600L * 1000 * 1000;

struct flush_guard {
    struct profile_failover own;
    uint64_t primary_until_us, cut_over_until_us; /* when those reports end */
    uint64_t term;       /* of the refusal; after a restart, the node's first; 0: not known yet */
    bool is_of_cut_over; /* the refusal is due to this node's first NO ONE since a cut-over */
};

struct flush_guard *flush_guard_create(void) {
    return memory_allocate_zeroed(sizeof(struct flush_guard));
}

void flush_guard_destroy(struct flush_guard *guard) {
    memory_release(guard);
}

static uint64_t current_term(const struct server *server) {
    const struct raft *raft = replica_raft(server->replica);
    return raft == NULL ? 0 : raft_term(raft);
}

static bool refuses_flushes(const struct server *server) {
    return (replica_restrictions(server->replica) & RESTRICT_FLUSHES) != 0;
}

static bool has_reports(const struct server *server) {
    return storages_level(replica_storages(server->replica)) >= LEVEL_OF_FAILOVER_ENDS;
}

/* Whether another member follows this node, or all data nodes have received the cut-over. */
static bool is_completed(const struct server *server) {
    const struct flush_guard *guard = server->flush_guard;
    const struct members *members = replica_members(server->replica);
    if (members == NULL || guard->term == 0 || !has_reports(server)) return false;
    uint32_t witnesses = replica_witnesses(server->replica);
    bool have_all_cut_over = guard->is_of_cut_over && guard->own.has_cut_over;
    for (uint32_t i = 0; i < members->count; i++) {
        uint32_t id = members->at[i].id;
        if (id == server->identity.id || (witnesses & 1u << id) != 0) continue;
        struct profile_failover other = profiles_failover(server, id);
        if (other.primary == server->identity.id && other.term >= guard->term) return true;
        have_all_cut_over &= other.has_cut_over;
    }
    return have_all_cut_over;
}

static void review(struct server *server) {
    struct flush_guard *guard = server->flush_guard;
    if (UNLIKELY(refuses_flushes(server))) {
        if (guard->term == 0) guard->term = current_term(server);
        if (is_completed(server)) last_run_restrict_flushes(server, false);
    }
    guard->own.refuses_flushes = refuses_flushes(server);
    profiles_set_failover(server, guard->own);
}

void flush_guard_note_no_one(struct server *server) {
    struct flush_guard *guard = server->flush_guard;
    if (replica_follows_member(server->replica)) {
        guard->term = current_term(server);
        guard->is_of_cut_over = !guard->own.has_cut_over;
        last_run_restrict_flushes(server, true);
    }
    guard->own.primary = 0;
    guard->own.term = 0;
    if (!source_is_followed(server_source(server))) flush_guard_note_promoted(server);
}

void flush_guard_note_promoted(struct server *server) {
    struct flush_guard *guard = server->flush_guard;
    guard->own.has_cut_over = server->turn_began_us < guard->cut_over_until_us;
    review(server);
}

void flush_guard_note_primary(struct server *server, uint32_t nodes) {
    struct flush_guard *guard = server->flush_guard;
    last_run_restrict_flushes(server, false);
    /* An address that several members announce does not say which of them was promoted. */
    guard->own.primary = __builtin_popcount(nodes) == 1 ? (uint8_t)__builtin_ctz(nodes) : 0;
    guard->own.term = current_term(server);
    guard->primary_until_us = server->turn_began_us + report_us;
    review(server);
}

bool flush_guard_awaits_primary(const struct server *server) {
    return has_reports(server) &&
           profiles_failover(server, server->flush_guard->own.primary).refuses_flushes;
}

void flush_guard_tend(struct server *server) {
    struct flush_guard *guard = server->flush_guard;
    uint64_t now_us = server->turn_began_us;
    /* A node that does not serve yet may be replaying an earlier migration. */
    if (UNLIKELY(source_is_followed(server_source(server))) && replica_serves(server->replica)) {
        last_run_restrict_flushes(server, false); /* From now on, NO ONE means a cut-over. */
        guard->own.has_cut_over = false;
        guard->cut_over_until_us = now_us + report_us;
    }
    if (now_us >= guard->cut_over_until_us) guard->own.has_cut_over = false;
    if (now_us >= guard->primary_until_us) {
        guard->own.primary = 0;
        guard->own.term = 0;
    }
    review(server);
}
