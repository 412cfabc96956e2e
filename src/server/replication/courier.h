/* courier.h: carries requests to another server and brings its answers back, off the loop.
 *
 * One errand is one connection and one thread, which waits for names, sockets and the other side.
 * Answers are counted by their lines: only requests whose answers are single lines may be sent. The
 * request may have a first part, and goes on only if no answer to that is an error. */
#pragma once

#include "base/buffer.h"

struct ev_loop;

enum courier_outcome {
    COURIER_ANSWERED,  /* there are as many answers as were wanted, or an error to the first part */
    COURIER_NOT_FOUND, /* no such name, or no socket */
    COURIER_NOT_WRITTEN, /* nobody listens there, or he does not take it in time */
    COURIER_NOT_READ,    /* not all answers have come in time */
};

struct courier_errand {
    struct bytes host; /* copied */
    uint16_t port;
    struct buffer request; /* taken over */
    uint32_t answers;      /* that are wanted */
    size_t first_size;     /* of the first part; 0: there is none */
    uint32_t first_answers;
    int64_t timeout_ms; /* for which nothing may move */
};

struct courier; /* Opaque. */

/* `returned` is called once, on the loop. The courier is the caller's, to be destroyed then or
 * before: that gives the errand up. NULL: there is no thread. */
struct courier *courier_send(struct ev_loop *loop, struct courier_errand *errand,
                             void (*returned)(void *context), void *context);
void courier_destroy(struct courier *courier); /* NULL is allowed. */

/* When he has returned. The lines that have come are his. */
enum courier_outcome courier_outcome(const struct courier *courier);
struct bytes courier_answers(const struct courier *courier);
