/* agent_frame.h: what a node sends on a connection of `hamok agent` (docs/internals/agent.md).
 *
 * Every byte is part of a frame, so the agent parses no reply, and no data can pose as a frame:
 *
 *   offset  size  field (little-endian)
 *        0     1  '@'
 *        1     1  bits 1 << enum agent_part: the parts of the state that this frame replaces
 *        2     2  enum agent_flag
 *        4     4  bytes of the round that are consumed
 *        8     8  the connection's ledger; 0: it has none
 *       16     8  size of the replies
 *       24     4  the longest argument that the node accepts
 *       28     4  the longest command that it accepts
 *       32   4*4  size of each part
 *       48     8  how many of the ledger's messages have been sent, with those in this frame
 *       56     …  the replies, and then the parts in their order
 *
 * Without AGENT_DONE, a frame has only messages, their count, AGENT_BLOCKED and AGENT_CLOSE. */
#pragma once

#include "base/buffer.h"

enum { AGENT_FRAME_MARK = '@', AGENT_HEADER_SIZE = 56 };

/* A node that runs a long script sends this line between the replies to AGENT PING. */
#define AGENT_BUSY_LINE "+busy"

/* A round is larger only if it is a single command. */
enum { AGENT_ROUND_BYTES = 1 << 20 };

enum agent_flag {
    AGENT_DONE = 1 << 0,      /* the trailer: it answers the request in flight */
    AGENT_BLOCKED = 1 << 1,   /* the round's command may wait for any length of time */
    AGENT_CLOSE = 1 << 2,     /* forward the replies, and close the client */
    AGENT_NO_LEDGER = 1 << 3, /* the ledger is unknown, or not this user's */
    AGENT_NOT_KEPT = 1 << 4,  /* the round has run, but this node lacks its replies */
    AGENT_APPENDS = 1 << 5,   /* AGENT_TRANSACTION is added to the previous one */
    /* The state of the connection after the round. */
    AGENT_NEEDS_LOGIN = 1 << 6,
    AGENT_PINNED = 1 << 7,      /* a move would lose its messages or invalidations */
    AGENT_CACHES = 1 << 8,      /* it receives invalidations in RESP3 */
    AGENT_POPPED = 1 << 9,      /* END can put back what the round has popped, until the next one */
    AGENT_SUBSCRIBED = 1 << 10, /* its ledger has subscriptions */
};

/* The parts before AGENT_MEMBERS are commands. RESUME carries them in this order. */
enum agent_part {
    AGENT_LOGIN,
    AGENT_SETTINGS,
    AGENT_TRANSACTION,
    AGENT_MEMBERS, /* "host:port,host:port": the data nodes */
    AGENT_PARTS,
};

struct agent_frame {
    uint8_t replaced;
    uint16_t flags;
    uint32_t consumed;
    uint64_t ledger, messages;
    uint32_t bulk_max, command_max;
    struct bytes replies, parts[AGENT_PARTS];
};

/* Uses only the sizes of the replies and parts. */
void agent_frame_write_header(const struct agent_frame *frame, char at[static AGENT_HEADER_SIZE]);

/* Returns the size of the frame that `input` begins with, or AGENT_HEADER_SIZE while its header is
 * incomplete, or 0 if it is no frame. If `input` has that many bytes, fills `frame` with spans into
 * it. */
size_t agent_frame_read(struct bytes input, struct agent_frame *frame) MUST_USE;
