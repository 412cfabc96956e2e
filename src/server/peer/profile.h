/* profile.h: what a node reports about itself to the other members: the addresses at which clients
 * reach it, its version, and whether it serves. The body of PACKET_PROFILE.
 *
 * A profile is not replicated state: it describes one process, and may change with each start.
 * The format, little-endian:
 *
 *   offset  size  field
 *        0     1  flags: 1 serves, 2 is stopping, 4 has an announcement, 8 is a working witness,
 *                 16 has a standalone port, 32 has a breakage, 64 is always set,
 *                 128 has a failover
 *        1    10  port, tls_port, sentinel_port, sentinel_tls_port, http_port
 *       11     8  applied index; of a witness, the index up to which it has scanned the log
 *       19        run id, version and host, each as one byte of size and the text
 *                 with flag 4: its port and tls_port (2 bytes each), its host and hostname
 *                 with flag 16: standalone_port and standalone_tls_port (2 bytes each)
 *                 with flag 32: that text
 *                 the priority (4 bytes)
 *                 with flag 128: refuses_flushes, has_cut_over, primary (1 byte each), term (8)
 *                 unless it is 0: the number of Redis replicas (2 bytes)
 *
 * Later versions may append fields, which the reader ignores. Pure. */
#pragma once

#include "base/buffer.h"
#include "base/error.h"

enum { PROFILE_RUN_ID_SIZE = 41, PROFILE_VERSION_SIZE = 32, PROFILE_HOST_SIZE = 256 };
enum { PROFILE_BREAKAGE_SIZE = 48 };

/* The cluster-announce-* and cluster-client-* directives, which apply to the replies of CLUSTER.
 * 0 or empty: not set. */
struct profile_announcement {
    uint16_t port, tls_port;
    char host[PROFILE_HOST_SIZE], hostname[PROFILE_HOST_SIZE];
};

/* The effect of the REPLICAOF commands that the node has received: replication/promotion_guard.h.
 */
struct profile_failover {
    bool refuses_flushes;
    bool has_cut_over; /* it has received NO ONE for the cluster's recent cut-over from a Redis */
    uint8_t primary;   /* the member that a recent REPLICAOF has named; 0: none */
    uint64_t term;     /* in which it did */
};

static inline bool profile_failover_equal(struct profile_failover a, struct profile_failover b) {
    return a.refuses_flushes == b.refuses_flushes && a.has_cut_over == b.has_cut_over &&
           a.primary == b.primary && a.term == b.term;
}

struct profile {
    bool serves;      /* it has its data and a working disk; an election does not change this */
    bool is_stopping; /* it has begun a clean shutdown */
    bool
        is_working_witness; /* what `serves` is for a data node: it votes, and is a complete copy */
    uint16_t port, tls_port, sentinel_port, sentinel_tls_port, http_port; /* 0: none */
    uint16_t standalone_port, standalone_tls_port; /* 0: standalone clients use the first two */
    uint64_t applied_index;
    uint32_t priority; /* replica-priority, or 0 with raft-priority 0 or RESTRICT_PROMOTED */
    char run_id[PROFILE_RUN_ID_SIZE];
    char version[PROFILE_VERSION_SIZE];
    char host[PROFILE_HOST_SIZE]; /* for clients; a name is not resolved */
    struct profile_announcement cluster;
    char breakage[PROFILE_BREAKAGE_SIZE]; /* its clients' commands that shards would break, or "" */
    struct profile_failover failover;
    uint16_t redis_replicas; /* that count for min-replicas-to-write */
};

/* Whether it is one of the ports for data clients. */
static inline bool profile_has_port(const struct profile *profile, int64_t port) {
    return port != 0 && (port == profile->port || port == profile->tls_port ||
                         port == profile->standalone_port || port == profile->standalone_tls_port ||
                         port == profile->cluster.port || port == profile->cluster.tls_port);
}

/* Whether `text` can be a profile's host: letters, digits and ". : - _ % +", and not too long. All
 * texts of a profile have only these characters, so they are safe in INFO, events and pages. */
bool profile_is_valid_host(struct bytes text);

void profile_encode(const struct profile *profile, struct buffer *out);
/* ERROR_TRUNCATED or ERROR_MALFORMED leave *profile unchanged. */
enum error profile_decode(struct bytes body, struct profile *profile) MUST_USE;
