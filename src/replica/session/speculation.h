/* speculation.h: lets the writes behind a blocking command share its batch
 * (docs/internals/blocking-and-pubsub.md).
 *
 * They are *speculative*: if the command blocks, every node skips them (apply/blocking.c). So their
 * bytes stay in the query buffer, and are consumed only when they get their replies. A command that
 * was skipped is simply parsed again, when its client is unblocked. */
#pragma once

#include "src/replica/session/session_internal.h"

/* Call after a command was taken that stops the parsing. If that is a blocking write, appends the
 * writes that follow it in the query buffer to the open batch. */
void session_speculate(struct replica *replica, struct session *session,
                       const struct request_limits *limits);

/* A speculative command leaves the reply queue with a reply, so it counts as parsed now. */
void session_confirm_speculative(struct replica *replica, struct session *session,
                                 const struct pending *pending);

/* The command before them has blocked. Removes the speculative commands from the reply queue. */
void session_withdraw_speculative(struct replica *replica, struct session *session);
