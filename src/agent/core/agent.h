/* agent.h: the agent's deterministic logic (docs/internals/agent.md).
 *
 * Pure: it has no socket, clock or randomness. Its driver reports events, and then serves the
 * channels that agent_take_changed() returns. A channel is one connection, to a client or to a
 * node. */
#pragma once

#include "base/buffer.h"

enum {
    AGENT_TICK_MS = 50, /* between two calls of agent_tick() */
    AGENT_HOST_SIZE = 256,
    AGENT_IP_SIZE = 64,
};

struct agent;

struct agent_address {
    char host[AGENT_HOST_SIZE];
    uint16_t port;
    char ip[AGENT_IP_SIZE]; /* one address of the host; empty before the lookup */
};

struct agent_config {
    const struct agent_address *seeds; /* copied */
    size_t seed_count;
    void *context;
    /* Asks for agent_resolved(), which may be called from inside. NULL: every host is its own
     * address. */
    void (*resolve)(void *context, const struct agent_address *address);
    /* One line, which may quote a node and is not escaped. May be NULL. */
    void (*log)(void *context, bool is_warning, const char *text);
};

/* The core owns it. The driver writes only `driver`. */
struct agent_channel {
    void *driver; /* NULL in a new channel */
    /* NULL for a client. If the driver sees it for the first time, it connects to this address. */
    const struct agent_address *address;
    bool is_paused; /* the driver should not read */
    bool has_pop;   /* the driver should check that the output arrives before agent_sent() */
    bool is_over;   /* the driver must close it, and call agent_closed() */
};

struct agent_statistics {
    uint64_t rounds;
    uint64_t moves;    /* of clients to another connection */
    uint64_t failures; /* clients that got -CLUSTERDOWN or -UNKNOWN from the agent */
};

struct agent_refusal {
    const char *cause, *remedy;
};

struct agent *agent_create(const struct agent_config *config);
void agent_destroy(struct agent *agent); /* Also frees the channels. NULL is allowed. */

/* --- Events ----------------------------------------------------------------------------------- */

/* AGENT_TICK_MS have passed. The core has no other clock, so the time in which the agent itself is
 * suspended counts against no node. */
void agent_tick(struct agent *agent);
/* The addresses of a host, as numbers. With none, the earlier ones stay in use. */
void agent_resolved(struct agent *agent, const struct agent_address *address,
                    const char *const *ips, size_t count);

struct agent_channel *agent_accept(struct agent *agent);
/* Space for the next read if a large frame is arriving, or else NULL. agent_received() does not
 * copy the bytes that were read into it. It is valid until the next event. */
char *agent_input_room(struct agent_channel *channel, size_t *size);
void agent_received(struct agent *agent, struct agent_channel *channel, struct bytes data);
/* The first `size` bytes of agent_output() were sent. */
void agent_sent(struct agent *agent, struct agent_channel *channel, size_t size);
/* A client sends no more, but may still read. */
void agent_input_ended(struct agent *agent, struct agent_channel *channel);
/* The connection has ended, has failed or could not be made. The driver must forget the channel.
 * `reason` is for the log, and may be NULL. */
void agent_closed(struct agent *agent, struct agent_channel *channel, const char *reason);

/* Finishes the rounds in flight, and closes every client. */
void agent_stop(struct agent *agent);

/* --- Effects ---------------------------------------------------------------------------------- */

/* The next channel that is new, or whose output or flags have changed, or NULL. */
struct agent_channel *agent_take_changed(struct agent *agent);
/* The bytes to send, lent until the next event. A channel has output before it is connected. */
struct bytes agent_output(const struct agent_channel *channel);

/* The nodes have answered or failed once, or a second has passed. */
bool agent_has_started(const struct agent *agent);
/* After agent_stop(): no client and no ledger is left. */
bool agent_has_stopped(const struct agent *agent);
/* Why the agent cannot work with this cluster, or NULL. It is set only during the start. */
const struct agent_refusal *agent_refusal(const struct agent *agent);
const struct agent_statistics *agent_statistics(const struct agent *agent);
