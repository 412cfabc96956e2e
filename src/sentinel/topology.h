/* topology.h: the cluster as one node sees it at one moment, and how an address is shown to a
 * particular client. Plain values; the driver fills them in. */
#pragma once

#include "base/buffer.h"

enum { SENTINEL_NODES_MAX = 16, SENTINEL_HOST_SIZE = 256, SENTINEL_ID_SIZE = 41 };

struct sentinel_address {
    char host[SENTINEL_HOST_SIZE];
    uint16_t port, tls_port; /* 0: none, or not known */
};

struct sentinel_node {
    uint32_t id; /* 1 to SENTINEL_NODES_MAX */
    bool is_self, is_voter, is_connected;
    bool is_witness;  /* only a Sentinel: never a master or a replica */
    bool has_profile; /* if not, `data` comes from the membership and `sentinel` has no ports */
    bool serves, is_stopping, has_stalled_disk;
    uint64_t last_packet_us; /* 0: never */
    uint64_t applied_index;
    uint32_t priority; /* its replica-priority */
    struct sentinel_address data, sentinel;
    char run_id[SENTINEL_ID_SIZE];      /* changes with each start; empty: not known */
    char sentinel_id[SENTINEL_ID_SIZE]; /* stays the same */
};

enum sentinel_writer {
    SENTINEL_WRITER_LEADER,
    SENTINEL_WRITER_SOURCE,    /* the cluster follows a Redis */
    SENTINEL_WRITER_UNDECIDED, /* a cut-over is in progress */
};

struct sentinel_topology {
    uint64_t now_us, election_us;
    uint64_t term;
    uint32_t
        leader; /* 0: none is known, there is no link to it, or this node does not participate */
    enum sentinel_writer writer;
    struct sentinel_address source;
    uint32_t count;
    struct sentinel_node nodes[SENTINEL_NODES_MAX];
};

/* NULL if there is no such member. */
const struct sentinel_node *sentinel_find_node(const struct sentinel_topology *topology,
                                               uint32_t id);
/* The majority of the voters. */
uint32_t sentinel_quorum(const struct sentinel_topology *topology);

/* For a member that has sent no profile: the membership has only one of its ports, and does not say
 * whether that is a TLS port. Assumes that the member is configured like this node, whose ports
 * are `own`. */
void sentinel_assume_ports(struct sentinel_address *address, uint16_t member_port,
                           const struct sentinel_address *own);

/* How a client is connected. */
struct sentinel_viewpoint {
    bool is_tls;
    char local_host[SENTINEL_HOST_SIZE]; /* of the connection; empty for a loopback client */
};

struct sentinel_endpoint {
    const char *host; /* lent by the address or the viewpoint */
    uint16_t port;    /* 0: none that this client could use */
};

/* A TLS client gets the TLS port. A loopback host, which a remote client would take for its own
 * machine, is replaced by the address at which that client has reached this node. */
struct sentinel_endpoint sentinel_endpoint_for(const struct sentinel_address *address,
                                               const struct sentinel_viewpoint *viewpoint);
/* "host:port", with an IPv6 address in brackets. */
void sentinel_append_endpoint(struct buffer *out, struct sentinel_endpoint endpoint);
