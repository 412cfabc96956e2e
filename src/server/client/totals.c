/* totals.c: see totals.h. */
#include "src/server/client/totals.h"

/* Redis replicas and evicted clients are not counted. */
static uint64_t counted_memory(const struct session *session) {
    return session->memory.is_counted ? replica_client_memory(session) : 0;
}

static bool is_watching(const struct session *session) {
    return session->watches != NULL || session->remote_watches.size > 0;
}

/* Whether its figures can change without further input. */
static bool has_activity(const struct session *session) {
    return session->input.size > 0 || session->queue.count > 0 || session->output.size > 0 ||
           session->subscriptions > 0 || session->monitors || session->tracking != 0 ||
           session_is_blocked(session) || is_watching(session);
}

/* Leaves the client idle. */
static void record_share(struct client_tally *tally, struct client_share *share, uint64_t memory) {
    tally->commands += share->session->commands_processed - share->commands;
    tally->memory += memory - share->memory;
    share->commands = share->session->commands_processed;
    share->memory = memory;
    if (share->link.le_prev != NULL) LIST_REMOVE(share, link);
    share->link.le_prev = NULL;
}

void totals_activate(struct client_tally *tally, struct client_share *share) {
    if (share->link.le_prev == NULL) LIST_INSERT_HEAD(&tally->active, share, link);
}

void totals_review(struct client_tally *tally, struct client_share *share) {
    record_share(tally, share, counted_memory(share->session));
    if (has_activity(share->session)) totals_activate(tally, share);
}

void totals_remove(struct client_tally *tally, struct client_share *share) {
    record_share(tally, share, 0);
}

struct client_totals totals_read(const struct client_tally *tally) {
    struct client_totals totals = {.commands = tally->commands, .memory = tally->memory};
    for (const struct client_share *share = LIST_FIRST(&tally->active); share != NULL;
         share = LIST_NEXT(share, link)) {
        const struct session *session = share->session;
        totals.commands += session->commands_processed - share->commands;
        totals.memory += counted_memory(session) - share->memory;
        totals.blocked += session_is_blocked(session);
        totals.subscribed += session->subscriptions > 0 && session->memory.is_counted;
        totals.watching += is_watching(session);
    }
    return totals;
}
