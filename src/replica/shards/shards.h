/* shards.h: the driver's interface to the protocol between shards (docs/internals/shards.md).
 *
 * Shards exchange one-way messages, which may be lost, delayed, repeated and reordered. Each names
 * the address for its answer. The driver only has to make sure that they come from a node that
 * knows the cluster's secret. It also provides replica_config.shards.
 *
 * Any node accepts messages. One that does not lead tells the sender who does. */
#pragma once

#include "src/replica/state/replica.h"
#include "storages/core/cluster/shard_state.h"

struct shard_message {
    struct shard_message *next;
    struct shard_address to;
    struct buffer body;
    bool expects_failure; /* the node is probably gone, so a failure to connect is no news */
};

/* The next message to send, or NULL. Fetch them wherever packets are fetched. The driver owns it,
 * and may drop it if it cannot be sent soon. */
struct shard_message *replica_next_shard_message(struct replica *replica);
void shard_message_destroy(struct shard_message *message);

/* The bytes are lent for the call. An error means that they are no message of this version. */
enum error replica_shard_message(struct replica *replica, struct bytes body,
                                 struct replica_moment moment) MUST_USE;

/* --- CLUSTER MEET, on any node of the group that is to join ----------------------------------- */

enum meet_progress {
    MEET_WAITING,
    MEET_ANSWERED, /* `answer` is the argument for RAFT SHARDS JOIN */
    MEET_JOINED,   /* that node belongs to this shard's cluster already */
    MEET_REFUSED,  /* `answer` is an error for the client */
};

/* Returns a ticket. A node has one meeting at a time: a new one makes the earlier one fail. */
uint64_t replica_meet_begin(struct replica *replica, const struct shard_address *address);
/* Call every few milliseconds until the result is another than MEET_WAITING, or give up. Each call
 * may queue a message. `answer` is lent until the next replica_meet_begin(). */
enum meet_progress replica_meet_poll(struct replica *replica, uint64_t ticket,
                                     struct bytes *answer);
/* After MEET_ANSWERED: appends what differs between the groups, such as "users, settings".
 * Returns whether JOIN replaces them with the other group's. */
bool replica_meet_differences(const struct replica *replica, struct buffer *out);

/* --- `cluster-meet`, on the leader of a group that is joining --------------------------------- */

/* Call regularly, while no command that it has returned is in flight. It asks the addresses in
 * turn. Without any, the group forms a cluster at once. Returns NULL, or the action of a command to
 * run: RAFT SHARDS <action> <argument>. The argument is appended. */
const char *replica_join_poll(struct replica *replica, const struct shard_address *addresses,
                              uint32_t count, struct buffer *argument);
/* That command has replied this error, which begins with "ERR ". */
void replica_join_failed(struct replica *replica, struct bytes error);

/* --- a group at the address of a lost shard --------------------------------------------------- */

struct shard_expectation {
    struct shard_id shard;   /* which is not this group */
    struct shard_address by; /* the leader of another shard */
};

/* The last report that came to this node for another shard, since the start. NULL: none has. */
const struct shard_expectation *replica_shard_expectation(const struct replica *replica);

/* --- for operators ---------------------------------------------------------------------------- */

/* On the leader: what the open job waits for, as a printable phrase. Otherwise, and while the job
 * makes progress, an empty text. */
const char *replica_migration_obstacle(const struct replica *replica);

/* False if the log lacks a password that this node has in its file. Another group that took the
 * users from this log would then be open. */
bool replica_may_share_catalog(struct replica *replica);
