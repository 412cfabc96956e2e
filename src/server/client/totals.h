/* totals.h: INFO's sums over all clients, without a visit to the idle ones.
 *
 * A client is active from its next input until the cron finds it idle. Only an active client can
 * run commands, or be blocked, subscribed or watching. The memory of an idle one may be as old as
 * the cron's last visit. */
#pragma once

#include <stdint.h>
#include <sys/queue.h>

#include "src/replica/state/replica.h"
#include "src/replica/state/session.h"

struct client_totals {
    uint64_t commands; /* also of the clients that have left */
    uint64_t memory;   /* bytes, without Redis replicas */
    uint64_t blocked, subscribed, watching;
};

/* A client's part of the sums, as last recorded. */
struct client_share {
    const struct session *session;
    LIST_ENTRY(client_share) link; /* le_prev is NULL while it is idle */
    uint64_t commands, memory;
};

struct client_tally {
    LIST_HEAD(, client_share) active;
    uint64_t commands, memory; /* of the recorded shares */
};

/* Before any of its input can be parsed. */
void totals_activate(struct client_tally *tally, struct client_share *share);
/* Records its share, and whether it is idle. Not inside a command. */
void totals_review(struct client_tally *tally, struct client_share *share);
void totals_remove(struct client_tally *tally, struct client_share *share);
struct client_totals totals_read(const struct client_tally *tally);
