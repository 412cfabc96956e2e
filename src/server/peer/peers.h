/* peers.h: the connections between the nodes of a cluster, its founding over them, and how a node
 * joins one.
 *
 * Each node dials each other node twice, for control and for bulk, and sends on what it dialled;
 * what it accepts it only reads and acknowledges. So a heartbeat never waits behind an entry.
 * Frames carry a size and a checksum (XXH3) of their head; entries behind the head verify
 * themselves (entry.h). A handshake proves version, cluster, node and, with a secret, its knowledge
 * by HMAC-SHA256 over both nonces. With config_link_tls() a link that this node dials is encrypted
 * first; an accepted one is as the other node has begun it. Names are resolved anew at each
 * connect, off the loop; reconnects back off up to a second.
 *
 * Whom this node dials follows the members (peers_set_members()). A node that is none, by what this
 * one knows, may be one of a newer configuration: it is heard as long as this node is in touch with
 * no leader, and told that it is no member any more else.
 *
 * Nodes of other shards use the same port and handshake for one-way messages (peer_shards.c).
 *
 * An accepted connection that has not yet proved who it is, or only asks for founding or to join,
 * is bounded in bytes, time and number.
 * Only the loop's thread calls in; the callbacks run on it. */
#pragma once

#include <ev.h>

#include "src/replica/consensus/large_entries.h"
#include "src/replica/state/replica.h"
#include "src/server/peer/founding.h"
#include "src/server/peer/handshake.h"
#include "src/server/peer/joining.h"

struct peers;
struct watchdog;
struct bootstrap_plan;
struct config;
struct credentials;

struct shard_address;

/* An authenticated connection with a node of another shard, before its first message. */
struct shard_contact {
    bool is_remote;                         /* the other end is on another machine */
    const char *other_ip;                   /* numeric */
    const struct founding_address *dialled; /* the other node's name for this one; NULL: outgoing */
};

enum shard_admission {
    SHARD_ADMITTED,
    SHARD_DEFERRED, /* the cause may pass without an operator */
    SHARD_REFUSED,
};

struct peers_handlers {
    void *context;
    /* A packet from a member; the chunk may be kept by taking a reference. */
    void (*packet)(void *context, uint32_t from, struct bytes packet, struct chunk *chunk);
    /* Precedes the allocation for a packet above LARGE_PACKET_BYTES. */
    enum large_packet (*large_packet)(void *context, size_t bytes);
    /* What this node sends to `peer` on the bulk connection now arrives (or no longer). */
    void (*link)(void *context, uint32_t peer, bool up);
    /* Make *identity durable and this node's: the promise to a cluster (phase PREPARED), or the
     * founding; after that one peers_founded() outside of this call. */
    void (*founded)(void *context, const struct identity *identity);
    /* Precedes founded() unless another node has completed the bootstrap: the plans of all members
     * of *identity in the order of their ids. False: the bootstrap ends. */
    bool (*planned)(void *context, const struct identity *identity,
                    const struct bootstrap_plan *plans);
    /* This node is empty, and asks to join because a listed node has a cluster. Called once. */
    void (*cluster_found)(void *context, const struct founding_address *member);
    /* A node with an empty directory asks to join: fills the answer. It will ask again. */
    void (*join_asked)(void *context, const struct joining_question *question,
                       struct joining_answer *answer);
    /* That node has received its identity, from any member. */
    void (*join_ended)(void *context, const char *uuid);
    /* Whether this node hears a leader, other than the node with this id. */
    bool (*is_in_touch)(void *context, uint32_t id);
    /* A member that has proved itself says that the configuration committed at this index does not
     * have this node. */
    void (*outside)(void *context, uint64_t members_index);
    /* This node cannot be part of the cluster; `text` says why and the mend. */
    void (*refused)(void *context, const char *text);
    /* Whether the connection may be used. If so, sets *own to the address of this node. Otherwise
     * appends the reason, as a phrase whose subject is this node. */
    enum shard_admission (*shard_contact)(void *context, const struct shard_contact *contact,
                                          struct founding_address *own, struct buffer *reason);
    /* The bytes are lent for the call. An error is logged. */
    enum error (*shard_message)(void *context, struct bytes message);
    /* One line for the log. */
    void (*log)(void *context, bool warning, const char *text);
};

struct peers_config {
    struct ev_loop *loop;
    const struct identity *identity; /* outlives peers; members change in founded() only */
    struct founding_address list[RAFT_NODES_MAX]; /* sorted; while the identity is empty */
    uint32_t list_count, list_self;               /* list_self may be FOUNDING_UNLISTED */
    bool joins;                                   /* --join: the list is the one member to ask */
    struct founding_address own;                  /* under which an empty node asks to join */
    const struct bootstrap_plan *plan;            /* this node's own; outlives peers */
    const int *listeners; /* listening sockets of the peer port; owned by peers from now on */
    uint32_t listener_count;
    bool secret_required;      /* some address is not loopback: without a secret nobody is heard */
    bool is_for_shards_only;   /* a single node that no other may join: peers_allow_members() */
    struct watchdog *watchdog; /* outlives peers; is told of control connections. NULL: none */
    const struct credentials
        *credentials;                  /* outlive peers; what is in force at each connect counts */
    const struct config *directives;   /* outlive peers: bind-source-addr, raft-secret */
    uint32_t protocol;                 /* the newest version of the peer protocol to speak */
    uint32_t probes[HANDSHAKE_PROBES]; /* what scripts come to here: handshake.h */
    uint32_t patience_ms; /* a connection without any sign of the other side is given up */
};

struct peers *peers_create(const struct peers_config *config,
                           const struct peers_handlers *handlers);
void peers_destroy(struct peers *peers); /* NULL is allowed. */

/* The identity is durable: from now on packets flow. */
void peers_founded(struct peers *peers);
bool peers_are_founded(const struct peers *peers);
/* Why this node has no cluster yet, as it was last logged; empty at first. Lent. */
const char *peers_waiting_reason(const struct peers *peers);
/* Dials those who are members now (and those of `leaving`, bits 1 << id, who are told that they are
 * none any more), forgets the others. `index`: of the committed configuration. */
void peers_set_members(struct peers *peers, const struct members *members, uint32_t leaving,
                       uint64_t index);
/* Takes the packet over; it is dropped if there is no connection (Raft sends again). */
void peers_send(struct peers *peers, struct replica_packet *packet);
/* Writes what peers_send() gathered: once a turn. */
void peers_flush(struct peers *peers);
/* Frees the unsent packets of members' links that have more than a chunk queued. It calls no
 * handler: those links fail in a later iteration, and connect again. */
void peers_discard_large_queues(struct peers *peers);

void peers_set_patience(struct peers *peers, uint32_t patience_ms);

/* Why the last attempt to connect has failed, although a node has answered. */
enum peer_fault { PEER_FAULT_NONE, PEER_FAULT_TLS, PEER_FAULT_REFUSED, PEER_FAULT_FOREIGN };

struct peer_status {
    enum peer_fault fault;
    const char *problem; /* lent; follows the peer's name in a sentence */
    uint32_t protocol;   /* version spoken on what this node dialled; 0: never yet */
    bool connected;      /* both outgoing connections are up */
    bool is_encrypted;   /* and so */
    uint64_t connects, connect_errors, refusals, bytes_in, bytes_out;
    uint64_t connected_ms; /* wall time at which `connected` last became true */
    uint64_t queued_bytes; /* not yet written to the outgoing connections */
    char host[IDENTITY_HOST_SIZE];
    uint16_t port;
};
bool peers_status(const struct peers *peers, uint32_t peer, struct peer_status *status);
/* Whether a node of another cluster has dialled this one as its member in the last seconds. That
 * node has not proved who it is. */
bool peers_hear_other_cluster(const struct peers *peers);
/* The IP address at which this node has last reached the member, or "". */
const char *peers_ip_address(const struct peers *peers, uint32_t peer);

/* --- other shards ----------------------------------------------------------------------------- */

enum { SHARD_CONNECTIONS_MAX = 256 }; /* in each direction */

bool peers_are_for_shards_only(const struct peers *peers);
void peers_allow_members(struct peers *peers);

/* A message of any size is accepted while less than this is queued. */
struct shard_queue_limits {
    size_t each_bytes; /* for its destination */
    size_t all_bytes;  /* for all; does not apply to an empty queue */
};
enum { SHARD_QUEUE_BYTES_MAX = 16 << 20, SHARD_QUEUES_BYTES_MAX = 256 << 20 }; /* the defaults */
void peers_limit_shard_queues(struct peers *peers, struct shard_queue_limits limits);

/* Takes the buffer over, and connects if necessary. The message is dropped if that fails or too
 * much is queued. peers_flush() writes it. With `expects_failure`, a failure is not logged. */
void peers_send_to_shard(struct peers *peers, const struct shard_address *to, struct buffer message,
                         bool expects_failure);

struct shard_link_status {
    bool is_connected;
    bool is_refused;     /* the last attempt failed in a way that needs an operator */
    const char *problem; /* lent; follows the address in a sentence. Empty if connected */
};
struct shard_link_status peers_shard_status(const struct peers *peers,
                                            const struct shard_address *to);
/* Forgets earlier failures to connect to this address, and their back-off. */
void peers_retry_shard(struct peers *peers, const struct shard_address *to);
