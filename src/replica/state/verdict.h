/* verdict.h: the result of a check that decides whether a client's command may run now.
 *
 * session/admission.c calls the checks, including the driver's (replica_config.admit). Callers act
 * on the kind and the reason. The text is only for the client. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum verdict_kind {
    VERDICT_RUN,
    VERDICT_REFUSE, /* the client gets the error text */
    VERDICT_WAIT,   /* the command stays in the query buffer, and is checked again later */
};

enum verdict_reason {
    REASON_NONE,
    REASON_EARLIER_COMMANDS,  /* it must not overlap with the client's pending commands */
    REASON_STALE_STATE,       /* this node may lag, so it cannot decide yet (session/reads.c) */
    REASON_READ_INDEX,        /* it will probably be answered as a read (trials.c) */
    REASON_EARLIER_WRITES,    /* its message must not overtake them (write_order.c) */
    REASON_CONTENTION,        /* other nodes' clients go first with this WATCH (contention.h) */
    REASON_KEY_USAGE,         /* other nodes are asked for their use of its keys (usage_polls.h) */
    REASON_NOT_ALLOWED,       /* wrong arguments, or not allowed on this connection */
    REASON_PERMISSION,        /* ACL */
    REASON_NO_LOGIN,          /* the client has not authenticated */
    REASON_PROVISIONAL_LOGIN, /* provisional_login.h */
    REASON_OUT_OF_MEMORY,     /* maxmemory */
    REASON_STARTUP,           /* the driver's initial settings or users are not in the log yet */
    REASON_UNAVAILABLE,       /* the node is loading, halted, removed, full or without a leader */
    REASON_SOURCE,            /* the cluster follows a Redis */
    REASON_FEATURE_LEVEL,     /* not all nodes know the command */
    REASON_ROUTING,           /* cluster clients act on the error's prefix, such as MOVED */
    REASON_SLOT_MIGRATION,    /* its slot is being handed over */
    REASON_SUBSCRIPTION,      /* an earlier one is not in effect yet (gateway/ordering.c) */
    REASON_CLIENT_PAUSE,
    REASON_INDEX_BACKLOG, /* a query of this client waits until its search index is up to date */
};

/* Small enough to be returned in registers. */
struct verdict {
    enum verdict_kind kind;
    enum verdict_reason reason;
    const char *text; /* VERDICT_REFUSE only; valid until the next check */
};

static inline struct verdict verdict_run(void) {
    return (struct verdict){VERDICT_RUN, REASON_NONE, NULL};
}

static inline struct verdict verdict_refuse(enum verdict_reason reason, const char *text) {
    return (struct verdict){VERDICT_REFUSE, reason, text};
}

static inline struct verdict verdict_wait(enum verdict_reason reason) {
    return (struct verdict){VERDICT_WAIT, reason, NULL};
}

/* Why a client's next command has not been accepted yet. session_wait_is_over() interprets it. */
struct wait {
    enum verdict_reason reason; /* of its last VERDICT_WAIT; REASON_NONE: it had none */
    /* The node is full (backpressure.c). That is found before the checks, so it can come on top of
     * any reason. */
    bool needs_room;
    /* REASON_SLOT_MIGRATION: it waits while this slot has this enum slot_status. */
    uint8_t slot_status;
    uint16_t slot;
    /* When the wait for a slot began, or 0. It outlasts the wait, because commands that arrived
     * together share one time limit. The limits of other waits count from the command's arrival. */
    uint64_t since_us;
};
