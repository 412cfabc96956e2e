/* io_event.h: what an I/O thread reports to the event loop about a connection. */
#pragma once

#include "base/bytes.h"

enum io_event_kind {
    IO_EVENT_INPUT,
    IO_EVENT_END,    /* the other side sends no more */
    IO_EVENT_FAILED, /* the connection is broken, and its output is discarded */
    IO_EVENT_SENT,   /* the answer to io_connection_await() */
};

struct io_event {
    enum io_event_kind kind;
    void *owner;
    struct bytes input; /* valid until the next io_threads_next() */
};
