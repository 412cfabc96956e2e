/* shards_internal.h: what the files of src/replica/shards share. */
#pragma once

#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/shards/shards.h"
#include "storages/shards/shard_entries.h"

/* The numbers are on the wire. */
enum shard_message_kind {
    MESSAGE_MEET = 1,   /* a group asks to join; empty */
    MESSAGE_WELCOME,    /* the answer: a report */
    MESSAGE_REFUSAL,    /* or a text */
    MESSAGE_REDIRECT,   /* the address of the sender's leader */
    MESSAGE_REPORT,     /* 1 if it asks for one in return, and the report (shard_report.h) */
    MESSAGE_PIECE,      /* see import.c */
    MESSAGE_TAKE,       /* likewise */
    MESSAGE_PROGRESS,   /* the answer to both */
    MESSAGE_RELAY = 16, /* messages of PUBLISH */
    MESSAGE_RELAYED,    /* the answer */
};

/* --- messages.c ------------------------------------------------------------------------------- */

/* A message that has arrived. */
struct shard_envelope {
    uint8_t kind; /* enum shard_message_kind */
    struct shard_id cluster, from, to;
    struct shard_address reply_to;
    struct bytes body;
    uint8_t sender; /* the index of its record, or SHARD_NOBODY */
};

/* Each of these queues a message and returns its body, to which the caller appends at once. */
/* To the node of that shard that is believed to lead it. */
struct buffer *shards_send(struct replica *replica, uint8_t shard, enum shard_message_kind kind);
struct buffer *shards_answer(struct replica *replica, const struct shard_envelope *envelope,
                             enum shard_message_kind kind);

/* That node has not answered: the next message to this shard goes to another one. */
void shards_try_next_node(struct replica *replica, uint8_t shard);

/* --- leading.c -------------------------------------------------------------------------------- */

/* This node leads, has applied all entries of earlier terms, and can append. */
bool shards_may_propose(const struct replica *replica);
/* Requires that. `entry` begins with an enum shard_entry_kind. Returns its index. */
uint64_t shards_propose(struct replica *replica, struct bytes entry);
