/* source_link.h: the leader's side of following a Redis, without sockets.
 *
 * The link speaks the replication protocol and proposes SOURCE entries. It is idle unless its node
 * leads a cluster that follows. It uses two connections to the address in the source state: one
 * for replication, and a probe that reads the source's offset from INFO.
 *
 * RAFT RESTORE (restore/) borrows the link for its file, without any connection.
 *
 * The driver calls source_link_tend() in each event-loop iteration, and then makes its sockets
 * match the connections' numbers. See docs/internals/psync.md. */
#pragma once

#include "src/replica/state/replica.h"

enum source_channel { SOURCE_REPLICATION, SOURCE_PROBE, SOURCE_CHANNELS };

struct source_connection {
    /* 0: no socket is wanted. When the number changes, the driver closes the old socket and opens
     * a new one. */
    uint64_t number;
    struct buffer output; /* the driver sends and consumes it */

    /* The link's own. */
    struct buffer input;
    size_t consumed;   /* of `input` */
    uint64_t heard_us; /* when it was opened, or last had input */
    bool has_input;    /* since the last source_link_tend() */
    struct buffer failure;
};

/* This node's settings. The spans are lent for one call. */
struct source_settings {
    struct bytes user, password; /* empty: none */
    struct bytes announced_host; /* empty: the source uses the connection's address */
    uint16_t announced_port;
    uint64_t timeout_us; /* repl-timeout */
    bool is_out_of_memory;
    bool awaits_bootstrap; /* the log lacks the first settings or the memory limit */
};

struct source_link; /* Opaque. */

/* The replica must outlive the link. */
struct source_link *source_link_create(struct replica *replica);
void source_link_destroy(struct source_link *link); /* NULL is allowed. */

/* If not, source_link_tend() reads neither the settings nor the moment. */
bool source_link_is_in_use(const struct source_link *link);
void source_link_tend(struct source_link *link, const struct source_settings *settings,
                      struct replica_moment moment);
/* When source_link_tend() is due at the latest. */
uint64_t source_link_deadline_us(const struct source_link *link);

struct source_connection *source_link_connection(struct source_link *link,
                                                 enum source_channel channel);
/* False under backpressure: the driver leaves the data in the socket. */
bool source_link_may_read(const struct source_link *link, enum source_channel channel);
/* Space for the next read, of *size bytes. */
char *source_link_input_room(struct source_link *link, enum source_channel channel, size_t *size);
void source_link_received(struct source_link *link, enum source_channel channel, size_t size);
/* The socket could not be opened, or is closed. The input so far is still processed. */
void source_link_failed(struct source_link *link, enum source_channel channel, const char *reason);

/* --- the source's FAILOVER -------------------------------------------------------------------- */

enum source_takeover { SOURCE_TAKEOVER_WAIT, SOURCE_TAKEOVER_ACCEPTED, SOURCE_TAKEOVER_REFUSED };

/* The arguments of PSYNC id offset FAILOVER. */
struct source_failover {
    struct bytes id;
    uint64_t next_offset; /* as sent: one more than the source's offset */
};
/* Call until the result is not WAIT, with *ticket 0 at first. ACCEPTED: the outgoing stream
 * continues the source's. REFUSED sets *error to the text of an error reply. */
enum source_takeover source_link_take_over(struct source_link *link,
                                           const struct source_failover *failover, uint64_t *ticket,
                                           const char **error);
/* A replica has acknowledged the stream of the present takeover, or has asked to resume it. */
void source_link_confirm_takeover(struct source_link *link);
/* Only on the leader: the source's FAILOVER has made it read-only for seconds, and no request to
 * take over has arrived. Redis retries a failed connection or login without a time limit. */
bool source_link_sees_stuck_failover(const struct source_link *link);

/* INFO's master_link_status, on any node. It is down if the node's state cannot advance, for lack
 * of a leader or of a working disk: the log cannot record the loss of the link then. */
bool source_link_is_currently_up(const struct replica *replica);
/* INFO's source_lag_bytes, on any node. It is -1 if the lag is unknown. */
int64_t source_current_lag_bytes(const struct replica *replica);
