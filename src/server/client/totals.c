/* totals.c: see totals.h. */
#include "src/server/client/totals.h"

#include "src/server/client/client.h"

static uint64_t counted_memory(const struct client *client) {
    return client->is_replica ? 0 : replica_client_memory(client->session);
}

static bool is_watching(const struct session *session) {
    return session->watches != NULL || session->remote_watches.size > 0;
}

/* Whether its figures can change without further input. */
static bool has_activity(const struct client *client) {
    const struct session *session = client->session;
    return session->input.size > 0 || session->queue.count > 0 || session->output.size > 0 ||
           session->subscriptions > 0 || session->monitors || session->tracking != 0 ||
           session_is_blocked(session) || is_watching(session) || client->is_replica;
}

static void record_share(struct client_tally *tally, struct client *client, uint64_t memory) {
    struct client_share *share = &client->share;
    tally->commands += client->session->commands_processed - share->commands;
    tally->memory += memory - share->memory;
    share->commands = client->session->commands_processed;
    share->memory = memory;
    if (share->link.le_prev != NULL) LIST_REMOVE(client, share.link);
    share->link.le_prev = NULL;
}

void totals_activate(struct client_tally *tally, struct client *client) {
    if (client->share.link.le_prev == NULL) LIST_INSERT_HEAD(&tally->active, client, share.link);
}

void totals_review(struct client_tally *tally, struct client *client) {
    record_share(tally, client, counted_memory(client));
    if (has_activity(client)) totals_activate(tally, client);
}

void totals_remove(struct client_tally *tally, struct client *client) {
    record_share(tally, client, 0);
}

struct client_totals totals_read(const struct client_tally *tally) {
    struct client_totals totals = {.commands = tally->commands, .memory = tally->memory};
    for (const struct client *client = LIST_FIRST(&tally->active); client != NULL;
         client = LIST_NEXT(client, share.link)) {
        totals.commands += client->session->commands_processed - client->share.commands;
        totals.memory += counted_memory(client) - client->share.memory;
        totals.blocked += session_is_blocked(client->session);
        totals.subscribed += client_class(client) == CONFIG_CLASS_PUBSUB;
        totals.watching += is_watching(client->session);
    }
    return totals;
}
