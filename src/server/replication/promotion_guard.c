/* promotion_guard.c: see promotion_guard.h. */
#include "src/server/replication/promotion_guard.h"

#include "base/memory.h"
#include "src/server/cluster/node_figures.h"
#include "src/server/cluster/profiles.h"
#include "src/server/cluster/status.h"
#include "src/server/persistence/last_run.h"
#include "src/server/replication/source.h"
#include "storages/core/command/restrictions.h"

static const uint64_t report_us = 600L * 1000 * 1000;
/* After its own start or outage, a node needs a second to connect to the members that are up. */
static const uint64_t connect_us = 2000L * 1000;

struct promotion_guard {
    struct profile_failover own;
    uint64_t primary_until_us, cut_over_until_us; /* when those reports end */
    uint64_t term;       /* of the refusal; after a restart, the node's first; 0: not known yet */
    bool is_of_cut_over; /* the refusal is due to this node's first NO ONE since a cut-over */
    bool has_failover;   /* see promotion_guard_take_failover() */
    uint64_t outage_us;  /* when this node last lacked a leader, or resumed after a pause */
    uint64_t tended_us;  /* the previous event-loop iteration */
};

struct promotion_guard *promotion_guard_create(void) {
    return memory_allocate_zeroed(sizeof(struct promotion_guard));
}

void promotion_guard_destroy(struct promotion_guard *guard) {
    memory_release(guard);
}

static uint64_t current_term(const struct server *server) {
    const struct raft *raft = replica_raft(server->replica);
    return raft == NULL ? 0 : raft_term(raft);
}

static bool refuses_flushes(const struct server *server) {
    return (replica_restrictions(server->replica) & RESTRICT_FLUSHES) != 0;
}

/* What the other data members report, and whether they are there. */
struct evidence {
    bool is_named, have_all_cut_over, has_member_down;
};

/* Right after a leader's failure this node has no leader, so it cannot rule out its own outage. A
 * command counts a lost connection then too, because its sender has seen more. */
static struct evidence gather(const struct server *server, bool is_command) {
    const struct promotion_guard *guard = server->promotion_guard;
    struct evidence found = {.have_all_cut_over = guard->is_of_cut_over && guard->own.has_cut_over};
    bool is_settled = server->turn_began_us > guard->outage_us + connect_us;
    struct node_figures nodes[RAFT_NODES_MAX];
    for (uint32_t i = node_figures_list_data(server, nodes); i-- > 0;) {
        const struct node_figures *node = &nodes[i];
        if (node->is_self) continue;
        struct profile_failover other = profiles_failover(server, node->member.id);
        found.is_named |= other.primary == server->identity.id && other.term >= guard->term;
        found.have_all_cut_over &= other.has_cut_over;
        found.has_member_down |= node->standing == RAFT_VOTER && !node->is_available &&
                                 (is_settled || (is_command && node->connects > 0));
    }
    return found;
}

static void review(struct server *server, bool is_command) {
    struct promotion_guard *guard = server->promotion_guard;
    if (UNLIKELY(refuses_flushes(server)) && guard->term == 0) guard->term = current_term(server);
    if (UNLIKELY(refuses_flushes(server)) && guard->term != 0) {
        struct evidence found = gather(server, is_command);
        if (status_is_promoted(server))
            guard->has_failover = found.is_named || found.has_member_down;
        if (found.is_named || found.have_all_cut_over)
            last_run_restrict(server, 0);
        else if (found.has_member_down || status_is_leader(server))
            last_run_restrict(server, RESTRICT_FLUSHES);
    }
    guard->own.refuses_flushes = refuses_flushes(server);
    profiles_set_failover(server, guard->own);
}

static void note_cut_over(struct server *server) {
    struct promotion_guard *guard = server->promotion_guard;
    guard->own.has_cut_over = server->turn_began_us < guard->cut_over_until_us;
}

void promotion_guard_note_no_one(struct server *server) {
    struct promotion_guard *guard = server->promotion_guard;
    uint8_t restrictions = replica_promotion_restrictions(server->replica);
    bool is_repeated = status_is_promoted(server);
    if (restrictions != 0 && !is_repeated) {
        guard->term = current_term(server);
        guard->is_of_cut_over = !guard->own.has_cut_over;
        last_run_restrict(server, restrictions);
    }
    guard->own.primary = 0;
    guard->own.term = 0;
    if (source_is_followed(server_source(server))) return;
    note_cut_over(server);
    review(server, true);
    guard->has_failover &= is_repeated; /* Otherwise the command itself asks for leadership. */
}

void promotion_guard_note_promoted(struct server *server) {
    note_cut_over(server);
    review(server, false);
}

void promotion_guard_note_primary(struct server *server, uint32_t nodes) {
    struct promotion_guard *guard = server->promotion_guard;
    last_run_restrict(server, 0);
    /* An address that several members announce does not say which of them was promoted. */
    guard->own.primary = __builtin_popcount(nodes) == 1 ? (uint8_t)__builtin_ctz(nodes) : 0;
    guard->own.term = current_term(server);
    guard->primary_until_us = server->turn_began_us + report_us;
    review(server, false);
}

bool promotion_guard_awaits_primary(const struct server *server) {
    return profiles_failover(server, server->promotion_guard->own.primary).refuses_flushes;
}

bool promotion_guard_may_lift(const struct server *server, uint32_t nodes) {
    return refuses_flushes(server) ||
           (nodes != 0 &&
            profiles_failover(server, (uint32_t)__builtin_ctz(nodes)).refuses_flushes);
}

bool promotion_guard_take_failover(struct server *server) {
    bool has_failover = server->promotion_guard->has_failover;
    server->promotion_guard->has_failover = false;
    return has_failover;
}

void promotion_guard_tend(struct server *server) {
    struct promotion_guard *guard = server->promotion_guard;
    uint64_t now_us = server->turn_began_us;
    /* A node that does not serve yet may be replaying an earlier migration. */
    if (UNLIKELY(source_is_followed(server_source(server))) && replica_serves(server->replica)) {
        last_run_restrict(server, 0); /* From now on, NO ONE means a cut-over. */
        guard->own.has_cut_over = false;
        guard->cut_over_until_us = now_us + report_us;
    }
    if (now_us >= guard->cut_over_until_us) guard->own.has_cut_over = false;
    if (now_us >= guard->primary_until_us) {
        guard->own.primary = 0;
        guard->own.term = 0;
    }
    bool was_paused = now_us > guard->tended_us + connect_us; /* The others then seem silent. */
    guard->tended_us = now_us;
    if (was_paused || !status_takes_writes(server)) guard->outage_us = now_us;
    review(server, false);
}
