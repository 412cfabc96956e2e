/* session.h: one client as the replica sees it: its requests on the way in, its replies on the way
 * out, and what it selected in between.
 *
 * The driver (server or simulator) moves bytes: it reads into session_input_room(), reports them
 * with replica_client_received(), writes what stands in `output` to the socket and consumes it.
 * Replies stand there in request order and only when they may leave: a write's reply after its
 * batch was committed and applied, a read's after its read index.
 *
 * Ownership: sessions belong to the replica from replica_client_open() to replica_client_close().
 */
#pragma once

#include "base/buffer.h"
#include "resp/reply.h"
#include "resp/request.h"
#include "src/replica/state/reply_queue.h"
#include "src/replica/state/verdict.h"
#include "storages/core/acl/user_kills.h"
#include "storages/core/ledgers/round_position.h"
#include "storages/core/subscribers/emitter.h"

struct agent_link;
struct replica;
struct watch;
struct batch;
struct chunk;
struct gateway_client;
struct shard_member;
struct task;

/* Why a session is to be closed by the driver once its output has been written. */
enum session_ending {
    SESSION_STAYS,
    SESSION_ENDS_AFTER_OUTPUT, /* QUIT, protocol error, -UNKNOWN: write what stands, then close */
    SESSION_ENDS_NOW,          /* output or query buffer over its limit: drop what stands */
};

/* How far a client has got in disconnecting. It only rises. */
enum session_departure {
    DEPARTURE_NONE,
    DEPARTURE_HUNG_UP,     /* it has closed its sending side, but some input may still be unread */
    DEPARTURE_INPUT_ENDED, /* all of its input has reached the query buffer */
    DEPARTURE_CLOSING,     /* the driver is about to close it */
};

/* A client's id begins with its node's number, less one: so no two in a cluster are equal. */
enum { SESSION_ID_NODE_SHIFT = 48 };

/* Queued reads (output.h). A new client's window is large enough for the usual pipelines. */
enum { READ_WINDOW_MIN = 4, READ_WINDOW_FIRST = 16, READ_WINDOW_MAX = 1 << 16 };

/* How many speculative commands may follow a blocking one (speculation.h). */
enum { SPECULATION_LIMIT_FIRST = 16, SPECULATION_LIMIT_MAX = 1024 };

enum session_reply_mode { SESSION_REPLY_ON, SESSION_REPLY_OFF, SESSION_REPLY_SKIP };

/* A client's part of the limit for all clients: client_memory.h. */
struct session_memory {
    struct reply_guard guard; /* of its replies */
    struct replica *replica;
    size_t bytes;                                  /* its charge, as last counted */
    size_t allocated_bytes;                        /* the part of that which the replica holds */
    size_t arriving_bytes;                         /* the part of that which is in `arrival` */
    size_t claimed_bytes;                          /* that it is about to allocate */
    size_t watch_bytes, topic_bytes, prefix_bytes; /* WATCH, subscriptions, BCAST prefixes */
    size_t waiter_bytes;                           /* of its command, while it is parked */
    size_t gateway_bytes;                          /* of its commands and replies in the gateway */
    size_t owed_bytes;                             /* in deliveries, and not in its charge */
    size_t expected_bytes;                         /* that it is about to allocate for one */
    uint64_t surplus_bytes; /* of its unsent deliveries, beyond what their commands have freed */
    uint64_t owed_until;    /* the `output_bytes` at which its deliveries have been sent */
    uint64_t recount_at;    /* when input_bytes + output_bytes reaches this */
    uint32_t heap_index;    /* if is_evictable */
    bool is_counted, is_evictable, is_evicted;
    bool is_parsing;
    bool has_excess; /* of that surplus, so it is an ordinary client until it has read those */
    bool claims_for_read, was_refused; /* such a claim is refused instead of evicting it */
    bool holds_pop;                    /* client_memory_expect_pop() */
    bool follows_refused_read;         /* the rest of its query buffer does */
    bool no_evict;                     /* CLIENT NO-EVICT */
};

/* A client's search queries: search/search_internal.h. A position counts the entries of the reply
 * queue, like its `popped`. */
struct session_queries {
    bool has_sent;         /* ever */
    bool is_deferred;      /* the first entry of the reply queue is a query that runs later */
    bool awaits_backlog;   /* that is the reason */
    uint64_t queued_until; /* the position after its last query */
    uint64_t waited_until; /* the position after the last one that has counted as a wait */
    uint64_t due_until;    /* a query before this position has waited for a tick */
    int64_t due_ms;        /* and needs only the expiries up to this log time */
};

/* A client's commands that change its subscriptions: gateway/ordering.c. */
struct session_subscribing {
    uint64_t until;      /* the position in the reply queue after the last one */
    bool is_stopped;     /* that one, or the input behind it, cannot be parsed yet */
    uint64_t stopped_us; /* when the oldest of that input arrived */
};

/* What decides whether a CLIENT KILL USER on another node, or a change of users, concerns a client:
 * session/rights.c. */
struct session_login {
    int64_t wall_ms;
    uint64_t barrier;               /* when it has passed, the node has applied all earlier kills */
    int64_t last_kill_ms;           /* the last kill of its user that was considered */
    struct used_password *password; /* owned; NULL if it has used none */
    bool is_killed;
    bool rests_on_password;    /* it is provisional, and is reviewed by that password */
    bool has_inherited_topics; /* a previous user subscribed to a topic that this one is denied */
    uint64_t channels_hash;    /* if so: user_channels_hash() at the login */
};

enum login_outcome {
    LOGIN_NONE,    /* the command has no credentials, or they were not checked */
    LOGIN_UNKNOWN, /* the node does not know that user yet */
    LOGIN_REJECTED,
    LOGIN_ACCEPTED,
};

struct login {
    enum login_outcome outcome;
    uint32_t user; /* if it is accepted */
};

/* The logins of a client's transaction: session/multi_logins.c. */
struct multi_logins {
    bool is_queued;          /* there is an AUTH or a HELLO */
    struct buffer decisions; /* a struct login for each, once EXEC is admitted */
    uint32_t forwarded_user; /* likewise, if the gateway takes it */
    struct login running;    /* what was decided for the command that runs now */
};

/* A reply of PUBLISH that lacks the receivers in other shards: shards/relay_counts.c. */
struct awaited_count {
    uint64_t position; /* in all output, as `output_bytes` counts it */
    uint64_t serial;   /* of its message */
};

/* session/write_order.c: the wait of the commands up to `input_bytes` that publish. */
struct session_order {
    enum order_stage { ORDER_POLL, ORDER_HELD_WRITES, ORDER_BATCHES } stage;
    uint64_t awaited; /* by stage: the number of a poll, a barrier, or the serial of a batch */
    uint64_t input_bytes, since_us;
};

enum ledger_result {
    LEDGER_DONE,
    LEDGER_PENDING,    /* the record is not applied yet, or has failed */
    LEDGER_FULL,       /* there are LEDGERS_MAX, and all have a holder */
    LEDGER_UNKNOWN,    /* the user has no such ledger, or the epoch or the round is too low */
    LEDGER_INCOMPLETE, /* this node lacks the round's replies, a message, or the undo of a pop */
};

/* An agent's connection: ledger/proposals.h. */
struct session_ledger {
    uint64_t id;       /* of the ledger that it holds; 0: none */
    uint64_t messages; /* of that ledger, which the agent has or which are in the output */
    uint32_t user;
    uint32_t offset;   /* the bytes of the resumed round that had run */
    uint8_t result;    /* enum ledger_result, of its last record */
    bool may_hold;     /* it has proposed to hold one, so the log has to learn of its end */
    bool is_dismissed; /* its client must not go on at another node */
};

/* "Written by" names the owners of the fields after it, which tests/purity/owners.py enforces. */
struct session {
    /* Written by: clients.c, ../server/ */
    uint64_t id;  /* CLIENT ID: unique on this node while the process lives */
    void *owner;  /* the driver's object */
    void *server; /* the driver's shared object: for the commands of src/server */
    const struct command_registry *names; /* by which its commands are found */
    uint8_t protocol;                     /* 2 or 3 */
    bool no_touch;                        /* CLIENT NO-TOUCH */
    bool monitors;                        /* MONITOR */
    /* The client is not a cluster client: it is never redirected, and the gateway takes its
     * commands to their shards. The driver sets this before the first command. */
    bool is_standalone;
    struct buffer name, library_name, library_version; /* CLIENT SETNAME, SETINFO */
    uint64_t opened_us, last_active_us, input_bytes, output_bytes;
    size_t input_peak; /* the largest size that the query buffer has had */

    /* Written by: clients.c, session/, agent/, ../server/ */
    struct buffer output; /* replies that may leave */
    size_t output_sent;   /* bytes at its front that the driver has sent but not removed */
    uint8_t db;
    bool authenticated;
    bool is_tolerated;  /* it never logged in, and stays only while "default" needs no password */
    bool is_stale;      /* it hung up while the node stood still, long after its unread input */
    uint8_t reply_mode; /* enum session_reply_mode */

    /* Written by: state/session.h */
    uint8_t ending; /* enum session_ending; see session_end() */

    /* Written by: state/reply_queue */
    struct reply_queue queue;

    /* Written by: session/rights.c, session/provisional_login, state/session.h, clients.c */
    uint32_t user;    /* its number: storages/core/acl/users.h */
    bool is_bound;    /* rules say what its user may do: rights.h */
    bool awaits_user; /* who it is, is found out before its next command is judged: as by AUTH */
    uint64_t login_barrier, login_us; /* provisional_login.h; barrier 0: the login is final */

    /* Written by: session/write_order.c */
    struct session_order order;

    /* Written by: session/rights.c */
    struct session_login login;

    /* Written by: ../server/commands/user_kill.c */
    uint64_t kill_caller; /* user_kill.caller of its own kills; 0: it has issued none */

    /* Written by: session/, agent/requests.c, clients.c */
    struct request_parser parser;
    struct buffer input;   /* the query buffer */
    size_t input_consumed; /* bytes of it that are parsed */
    struct chunk *arrival; /* what the query buffer lies in: arrival.h; or NULL */
    struct buffer answer;  /* of its parked command, until the atomic unit or the loan has ended */
    uint64_t loan;         /* of that answer, for which a RECORD_TAKE is proposed; or 0 */
    const struct command *last_command;
    uint64_t commands_processed;
    uint32_t read_window;                     /* output.h */
    uint32_t speculation_limit;               /* speculation.h */
    struct wait wait;                         /* of its next command */
    uint64_t freshness_barrier, freshness_us; /* session/reads.c; barrier 0: it has needed none */
    uint64_t freshness_bytes;                 /* input_bytes when that barrier began */
    uint32_t subscriptions; /* planned when parsed: decide RESP2's subscribed context */
    bool subscribed_ever;
    bool has_overflowed;     /* the output ends in an incomplete reply: send nothing more of it */
    bool was_held_by_window; /* since it last had no queued reads */
    bool is_out_of_memory;   /* its node, when it last sent a script */
    struct table *topics_planned[TOPIC_KINDS];   /* see subscriptions above; NULL: none */
    const struct shard_member *parked_successor; /* its blocked command gets MOVED there; or NULL */
    uint16_t parked_slot;                        /* of that command */
    uint8_t departure;                           /* enum session_departure */
    bool is_departure_ordered; /* a record behind its last wait removes it from the state */

    /* Life and lists. A closed session lives on while batches refer to it. */
    /* Written by: session/, clients.c, replica.c */
    uint32_t references;
    bool closed;
    bool dirty;         /* in the list of sessions with new output */
    bool is_postponed;  /* one of its writes waits for the end of CLIENT PAUSE */
    bool holds;         /* has sent more, which waits until what is pending is answered */
    bool paused;        /* in the list of those that stopped parsing at a bound */
    bool has_yielded;   /* paused, with a queued read that could run but for the long turn */
    bool has_used_turn; /* paused by a turn that became long while its own commands ran */
    bool reader;        /* in the list of those with reads that wait for an index */
    bool waits_locally; /* a LOCAL command is first in line and has no answer yet */
    bool asks;          /* in the list of those whose such commands are run again */
    uint64_t ask_us;    /* not before that */
    struct session *dirty_next;

    /* MULTI. */
    /* Written by: session/, agent/state.c, apply/transaction.c */
    bool in_multi, multi_failed;
    bool multi_selects;         /* a SELECT is queued: later commands will run in multi_db */
    bool multi_runs_alone;      /* a queued command does (command_runs_alone()), and so will EXEC */
    uint8_t multi_restrictions; /* that a queued command will impose */
    uint8_t multi_db;
    uint8_t group_db; /* selected at the end of the transaction being applied */
    uint32_t multi_count;
    struct buffer multi; /* encoded commands, see batch.h; the client field holds the name's case */
    struct buffer group_cases; /* u64 name_case of each command of the transaction being applied */
    struct buffer own;         /* a watched group's commands that are this node's affair, encoded */
    size_t own_consumed;
    struct multi_logins multi_logins;

    /* Written by: session/, agent/, gateway/, state/watches.c */
    struct watch *watches; /* watches.h; NULL: none */
    uint32_t
        watches_open;  /* WATCHes without an answer: if one is refused, nobody can tell either */
    bool watch_is_hit; /* one of the keys was touched, or nobody can tell */
    bool is_parked;    /* PENDING_PARKED is first, and alone, in the FIFO */
    bool follows;      /* parked, or about to be, as a follower (waiters.h) */
    struct session_memory memory;

    /* Written by: session/, agent/state.c, gateway/caches.c, apply/transaction.c,
     * ../server/commands/tracking_commands.c */
    uint64_t tracking_target; /* the client that hears in its place; 0: it does itself */
    uint64_t keys_hash;       /* BCAST: of its key permissions */
    uint8_t tracking;         /* bits of enum tracking_flag; 0: off */
    bool may_cache_denied;    /* BCAST: those have changed since its cache was empty */

    /* Written by: session/, consensus/forward.c */
    bool subscribed_sealed; /* it may subscribe or hold a ledger in the log, which needs its end */

    /* Written by: ledger/, agent/, apply/ledgers.c, session/, clients.c */
    struct session_ledger ledger;

    /* Written by: state/task.c, shards/catalog_wait.c, clients.c */
    struct task *task;  /* of the command that waits for its reply (task.h); or NULL */
    bool has_left_wait; /* it hung up while it waited for an election, or in a task such as WAIT */

    /* Written by: shards/ */
    struct buffer awaited_counts; /* of struct awaited_count; see session_sendable_size() */
    bool has_missed_message;      /* so it gets no later one before its connection ends */

    /* Written by: cluster/usage_polls.c */
    bool awaits_usage_script; /* nothing more is admitted until that script is answered */

    /* Written by: search/ */
    struct session_queries queries;

    /* Written by: agent/ */
    struct agent_link *agent;       /* owned; NULL unless its client is `hamok agent` */
    uint64_t framed_until;          /* the position in all output up to which it may be sent */
    struct round_position position; /* of the command that is being logged, in its round */
    bool is_framing;                /* its last frame is not written yet */
    bool avoids_trials;             /* for the command that is being admitted: session/trials.c */

    /* Written by: gateway/ */
    bool is_blocked_remotely;       /* its first command is blocked in the gateway */
    uint16_t place;                 /* of the command just admitted: gateway/places.h */
    struct gateway_client *gateway; /* owned; NULL until it is needed */
    struct buffer remote_watches;   /* the keys that it watches through the gateway */
    struct session_subscribing subscribing;
};

_Static_assert(sizeof(struct session) <= 1280, "the allocator's next size class is 1536 bytes");

/* The driver closes the connection in this way, unless it already ends in a stricter one. */
static inline void session_end(struct session *session, enum session_ending how) {
    if (how > session->ending) session->ending = (uint8_t)how;
}

/* The position of the first byte of `output`. */
static inline uint64_t session_output_start(const struct session *session) {
    return session->output_bytes - session->output_sent;
}

/* The driver sends only so many bytes of `output`. The session is dirty when there are more. */
static inline size_t session_sendable_size(const struct session *session) {
    if (LIKELY(session->awaited_counts.size == 0 && session->agent == NULL))
        return session->output.size;
    const struct awaited_count *first = (const void *)session->awaited_counts.data;
    uint64_t until = session->agent != NULL ? session->framed_until : first->position;
    uint64_t size = until - session_output_start(session);
    return size < session->output.size ? size : session->output.size;
}

/* All that was asked has been answered, and the driver may close once the output is written. */
static inline bool session_may_end(const struct session *session) {
    return session->ending == SESSION_ENDS_NOW ||
           (session->ending == SESSION_ENDS_AFTER_OUTPUT && session->queue.count == 0 &&
            session->awaited_counts.size == 0 && !session->is_framing);
}

/* Its next command waits for the end of CLIENT PAUSE. */
static inline bool session_is_stopped(const struct session *session) {
    return session->wait.reason == REASON_CLIENT_PAUSE;
}

/* Its first unanswered command waits until a search index is up to date. */
static inline bool session_awaits_index(const struct session *session) {
    return session->queries.awaits_backlog ||
           (session->wait.reason == REASON_INDEX_BACKLOG && session->queue.count == 0);
}

/* Its first command is a blocking one, which has found nothing yet. */
static inline bool session_waits_for_keys(const struct session *session) {
    return session->is_parked || session->is_blocked_remotely;
}

/* Whether it waits for something that may take arbitrarily long: flag `b` of CLIENT LIST. */
static inline bool session_is_blocked(const struct session *session) {
    return session_waits_for_keys(session) || session->waits_locally ||
           session_is_stopped(session) || session_awaits_index(session);
}

/* Once it is logged in as whoever it is until then. */
static inline void session_await_user(struct session *session) {
    session->awaits_user = session->is_bound = true;
}

/* How much of this kind the client listens to, or will soon. */
uint32_t session_subscriptions(const struct session *session, enum topic_kind kind);

/* Room for at least `*size` bytes (a hint from the parser when 0); fills *size with what there is.
 */
char *session_input_room(struct session *session, size_t *size);
/* Frees the query buffer if it is empty. These two must not be called by its commands. */
void session_free_input(struct session *session);
/* Also frees the other memory that is kept only for later commands. */
void session_free_spare(struct session *session);
