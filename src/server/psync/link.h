/* link.h: the connection of one Redis replica, or of redis-cli, from SYNC or PSYNC to its end.
 *
 * The link writes into its client's output buffer, one small piece at a time and only when that
 * buffer is empty. The bytes that a slow replica has not read stay in the shared backlog.
 *
 * Ownership: a link is created by its client's first REPLCONF, SYNC or PSYNC, and is freed with the
 * client. */
#pragma once

#include "src/replica/psync/replconf.h"
#include "src/replica/psync/resync.h"
#include "src/server/client/client.h"
#include "src/server/psync/fork_guard.h"

enum link_state {
    LINK_HANDSHAKE,    /* still an ordinary client */
    LINK_REQUESTED,    /* SYNC or PSYNC has arrived */
    LINK_CATCHING_UP,  /* this node applies what was committed before the request */
    LINK_SNAPSHOTTING, /* waits for a snapshot that is at least as new */
    LINK_OPENING,      /* waits for the first bytes of the transfer thread */
    LINK_SENDING_RDB,
    LINK_AWAITING_ACK, /* after an EOF mark, which must be the last thing that the replica reads */
    LINK_ONLINE,
    LINK_ENDING,
};

enum { LINK_REASON_SIZE = 384 };

#define LINK_NO_ID "0000000000000000000000000000000000000000"

/* SYNC or PSYNC. */
struct link_request {
    bool is_psync;
    bool is_failover;    /* PSYNC ... FAILOVER */
    bool may_read_users; /* the client's user may see password hashes */
    struct resync_request position;
};

struct psync_link {
    struct psync_link *next; /* among the links past LINK_HANDSHAKE, by age */
    struct client *client;
    enum link_state state;
    struct replconf replconf;
    struct link_request request;

    struct own_command command; /* LINK_CATCHING_UP */
    uint64_t takeover_ticket;

    uint64_t snapshot_index;   /* the snapshot must include this entry */
    uint64_t snapshots_before; /* how many had been started, and had failed, at the request */
    uint64_t failures_before;
    uint64_t checked_offset; /* the stream's, when the stored modules were checked */
    bool had_vector_sets;    /* at that time */

    struct rdb_transfer *transfer;
    struct ev_io transfer_watcher;
    struct buffer queued; /* sent before anything else */
    size_t queued_sent;

    struct backlog_cursor *cursor; /* NULL: the client gets no stream, or not yet */
    char id[EFFECTS_ID_SIZE + 1];  /* of the cursor's stream */
    bool has_acknowledged;
    uint64_t acknowledged_offset, acknowledged_us;
    uint64_t written_us;          /* when the last piece was written */
    uint64_t online_us;           /* when the state became AWAITING_ACK or ONLINE */
    uint64_t soft_limit_since_us; /* 0: below the soft limit */
};

/* The last replica that this node refused or disconnected. */
struct link_failure {
    char host[REPLCONF_HOST_SIZE];
    uint16_t port;
    char reason[LINK_REASON_SIZE]; /* "": there was none */
    uint64_t logged_us;
};

/* What the links of a node share: server->psync_links. */
struct psync_links {
    struct psync_link *first;
    uint32_t transfer_count;          /* links that have a transfer */
    const struct psync_link *linking; /* the one with TRANSFER_WITH_LINKS, or NULL */
    bool uses_copy;                   /* saver_release_copy() is due when there is none */
    struct fork_guard fork_guard;
    struct link_failure last_failure;
};

/* Creates it if necessary. */
struct psync_link *link_of(struct client *client);
/* From now on the link writes all of the client's output. Requires LINK_HANDSHAKE. */
void link_attach(struct psync_link *link, const struct link_request *request);
void link_acknowledge(struct psync_link *link, uint64_t offset);
/* At the end of an event-loop iteration. True if another one should follow without waiting. */
bool link_tend(struct psync_link *link, uint64_t now_us);
/* Logs the reason and ends the connection. A client that still awaits its reply gets an error. */
void link_fail(struct psync_link *link, const char *format, ...) PRINTF_LIKE(2, 3);

/* Proposes RAFT EFFECTS ON with this node's timing. */
void link_enable_effects(struct server *server, struct own_command *command);
/* The hard limit of client-output-buffer-limit for replicas, in bytes. */
uint64_t link_lag_max(const struct server *server);

/* Whether it is a replica as INFO counts them: attached, and not about to be closed. */
bool link_is_listed(const struct psync_link *link);
/* INFO's word for the state. */
const char *link_state_name(const struct psync_link *link);
