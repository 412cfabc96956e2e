/* migrate_link.h: carries requests to another server and brings its answers back.
 *
 * One errand is one connection, which the event loop serves without ever waiting for it.
 * Answers are counted by their lines: only requests whose answers are single lines may be sent. The
 * request may have a first part, and goes on only if no answer to that is an error. */
#pragma once

#include "base/buffer.h"

struct ev_loop;

enum migrate_link_outcome {
    MIGRATE_LINK_ANSWERED,    /* there are as many answers as were wanted, or an error to the first
                                 part */
    MIGRATE_LINK_NOT_FOUND,   /* no such name, or no socket */
    MIGRATE_LINK_NOT_WRITTEN, /* connecting or sending failed or timed out */
    MIGRATE_LINK_NOT_READ,    /* not all answers have come in time */
};

struct migrate_link_errand {
    struct bytes host; /* copied */
    uint16_t port;
    struct buffer request; /* taken over */
    uint32_t answers;      /* that are wanted */
    size_t first_size;     /* of the first part; 0: there is none */
    uint32_t first_answers;
    int64_t timeout_ms; /* for which nothing may move */
};

struct migrate_link; /* Opaque. */

/* `returned` is called once, on the loop. The link is the caller's, to be destroyed then or
 * before: that gives the errand up. */
struct migrate_link *migrate_link_send(struct ev_loop *loop, struct migrate_link_errand *errand,
                                       void (*returned)(void *context), void *context);
void migrate_link_destroy(struct migrate_link *link); /* NULL is allowed. */

/* Call these after `returned`. The link owns the reply lines. */
enum migrate_link_outcome migrate_link_outcome(const struct migrate_link *link);
struct bytes migrate_link_answers(const struct migrate_link *link);
