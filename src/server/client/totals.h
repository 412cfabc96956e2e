/* totals.h: INFO's sums over all clients, without a visit to the idle ones.
 *
 * A client is active from its next input until the cron finds it idle. Only an active client can
 * run commands, or be blocked, subscribed or watching. The memory of an idle one may be as old as
 * the cron's last visit. */
#pragma once

#include <stdint.h>
#include <sys/queue.h>

struct client;

struct client_totals {
    uint64_t commands; /* also of the clients that have left */
    uint64_t memory;   /* bytes, without Redis replicas */
    uint64_t blocked, subscribed, watching;
};

/* A client's part of the sums, as last recorded. */
struct client_share {
    LIST_ENTRY(client) link; /* le_prev is NULL while it is idle */
    uint64_t commands, memory;
};

struct client_tally {
    LIST_HEAD(, client) active;
    uint64_t commands, memory; /* of the recorded shares */
};

/* Before any of its input can be parsed. */
void totals_activate(struct client_tally *tally, struct client *client);
/* Records its share, and whether it is idle. Not inside a command. */
void totals_review(struct client_tally *tally, struct client *client);
void totals_remove(struct client_tally *tally, struct client *client);
struct client_totals totals_read(const struct client_tally *tally);
