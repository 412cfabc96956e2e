/* agent_internal.h: the state that the files of the core share. */
#pragma once

#include "resp/agent_frame.h"
#include "resp/request.h"
#include "src/agent/core/agent.h"

enum {
    NODES_MAX = 64, /* addresses, and also names */
    ID_SIZE = 64,
    PROBLEM_SIZE = 512,
    LINE_BYTES_MAX = 32 * 1024, /* of a node's reply outside a frame */
    PATIENCE_MS = 1000,         /* for a node that does not pass its probe */
    ANSWER_MS = 3000,           /* for a connection and its PING; then another one is made */
    WINDOW_BYTES = 256 * 1024,  /* the largest round, and what is buffered beside it */
    LARGE_BYTES = 16 * 1024,    /* from this size, replies are not copied */
};

#define PING_REQUEST "*2\r\n$5\r\nAGENT\r\n$4\r\nPING\r\n"

/* --- queue: bytes that are consumed from the front -------------------------------------------- */

struct queue {
    struct buffer buffer;
    size_t start;
};

static inline struct bytes queue_bytes(const struct queue *queue) {
    return bytes_slice(buffer_bytes(&queue->buffer), queue->start, SIZE_MAX);
}

/* Moves the rest only when that costs less than what was consumed. */
static inline void queue_consume(struct queue *queue, size_t size) {
    queue->start += size;
    if (queue->start == 0 || queue->start < queue->buffer.size - queue->start) return;
    buffer_consume(&queue->buffer, queue->start);
    queue->start = 0;
}

/* --- channels.c ------------------------------------------------------------------------------- */

enum channel_kind { CHANNEL_CLIENT, CHANNEL_LINK, CHANNEL_PROBE };

struct channel {
    struct agent_channel public;
    enum channel_kind kind;
    struct session *session; /* of a client or a link; NULL once it is released */
    struct node *node;       /* of a link or a probe; NULL once it is released */
    struct queue input, output;
    bool is_released, is_changed, is_destroyed;
    bool has_swapped; /* a buffer with another channel, since the last channel_trim() */
    bool is_closed;   /* by the driver, while its session still runs its last commands */
    struct channel *previous, *next, *next_changed;
    struct agent_address address[]; /* one, unless it is a client's */
};

struct channel *channel_create(struct agent *agent, enum channel_kind kind, struct node *node);
void channel_destroy(struct agent *agent, struct channel *channel);
void channel_mark_changed(struct agent *agent, struct channel *channel);
struct agent_channel *channel_take_changed(struct agent *agent);
void channel_write(struct agent *agent, struct channel *channel, struct bytes data);
/* Like channel_write(), for a part of the input of `from`. If that is large and ends the input, it
 * may move instead, which leaves the input empty. */
void channel_forward(struct agent *agent, struct channel *from, struct channel *to,
                     struct bytes data);
void channel_pause(struct agent *agent, struct channel *channel, bool is_paused);
/* Its owner forgets it, and its input is ignored. It ends after its output, or else at once. */
void channel_release(struct agent *agent, struct channel *channel, bool sends_output);
/* Frees the memory of idle buffers. */
void channel_trim(struct channel *channel);

static inline size_t channel_unsent(const struct channel *channel) {
    return channel->output.buffer.size - channel->output.start;
}

/* --- ping.c: a node's reply to AGENT PING ----------------------------------------------------- */

enum ping_result {
    PING_LEADER,
    PING_FOLLOWER,
    PING_WITNESS,
    PING_FULL,        /* it has too many clients */
    PING_UNSUPPORTED, /* an older node, cluster mode, or no Hamok */
    PING_FAILED,
};

struct ping {
    enum ping_result result;
    char cluster[ID_SIZE], node[ID_SIZE]; /* empty unless it has passed */
    struct bytes members;
};

/* The size of the first line with its end, or 0 if it is incomplete. `line` lacks the end. */
size_t line_read(struct bytes input, struct bytes *line);
struct ping ping_read(struct bytes line);
/* Takes the next address from "host:port,[ipv6]:port". False at the end, or if it is malformed. */
bool members_next(struct bytes *list, struct agent_address *address);

/* --- names.c: the hosts of the seeds and of the members --------------------------------------- */

struct name {
    struct agent_address address;
    bool is_seed, is_member;
    bool is_resolving, was_looked_up;
    uint32_t age_ms; /* of the last lookup */
};

void names_add(struct agent *agent, const struct agent_address *address, bool is_seed);
/* `source` has listed these members. */
void names_learn(struct agent *agent, const struct node *source, struct bytes members);
void names_tick(struct agent *agent);

/* --- nodes.c: one address of a name, its probe, and the choice of a node ---------------------- */

struct node {
    struct agent_address address;
    struct name *name; /* NULL if no name leads here any more */
    uint64_t bit;      /* for session.tried */
    char id[ID_SIZE];
    uint32_t link_count;

    struct channel *probe;
    bool is_asked, probe_has_answered;
    bool was_redialled;   /* in this tick */
    uint32_t probe_ms;    /* since the last request or result */
    uint32_t unproven_ms; /* since the probe was made, or last showed that the node works */

    bool has_result;
    enum ping_result result;
    char cluster[ID_SIZE]; /* of that result; empty if it names none */
    bool is_fresh;         /* it has passed since the agent lost its node */
    uint32_t failing_ms;   /* since it last showed that it works */
    uint32_t busy_ms;      /* for so much longer, it counts as busy with a script */
    char problem[PROBLEM_SIZE];
};

void nodes_add(struct agent *agent, struct name *name, const char *ip);
void nodes_tick(struct agent *agent);
void probe_received(struct agent *agent, struct channel *probe);
void probe_closed(struct agent *agent, struct channel *probe, const char *reason);
/* Whether a new link may go to it. */
bool node_is_usable(const struct node *node);
bool nodes_are_busy(const struct agent *agent); /* at least one */
/* Whether this reply on a new link comes from the node that its probe has reached. */
bool node_is_confirmed(const struct agent *agent, const struct node *node, const struct ping *ping);
/* Appends why the first node that has a problem cannot be used. */
void nodes_describe_problem(const struct agent *agent, struct buffer *text);

/* --- session.c and link.c: one client, and its connection to a node --------------------------- */

enum link_state { LINK_NONE, LINK_GREETING, LINK_RESUMING, LINK_READY, LINK_ENDING };

struct session {
    struct channel *client; /* NULL: it has left, and only its ledger remains to be ended */
    struct channel *link;
    enum link_state link_state;

    /* The round is the beginning of the client's input. */
    struct round {
        bool is_open;     /* it has no answer yet */
        bool is_blocked;  /* the node has said that it waits */
        bool is_repeated; /* it was sent on an earlier link */
        bool is_not_kept;
        uint8_t desertions; /* of nodes that stopped passing their probe during it */
        size_t size, written;
    } round;
    /* Written by order.c. The times are values of agent.sequence; 0: none. */
    struct order {
        uint64_t queued_at, round_at; /* the oldest input after the round, and in it */
        uint64_t held_at;
        size_t held_size; /* of the next round, which has a message and waits; 0: none */
        uint32_t held_ms;
        uint32_t returns; /* rounds in a row that the node has not consumed */
        size_t place;     /* in agent.senders, from 1 */
    } order;
    uint64_t round_number;
    size_t round_bytes_max;
    size_t unread_bytes;   /* of the client's output, up to the end of the last round's replies */
    uint64_t unread_round; /* whose replies the client has not got before it left; 0: none */
    struct request_parser parser; /* has progress only while the first command is incomplete */
    bool is_parsed;               /* the parser has seen all input, if it has progress */
    bool has_checked_limits;      /* an empty round has confirmed them for the first command */

    /* From the last trailer. */
    uint64_t ledger, epoch;
    uint64_t messages; /* of the ledger, which the client has been given */
    uint16_t flags;
    uint32_t bulk_max, command_max;
    struct buffer state[AGENT_MEMBERS];

    bool has_input_ended;
    bool may_have_timed_out;  /* its input has ended long after its last command */
    bool has_missed_messages; /* it has lost a link, and no answer has made up for that yet */
    uint64_t tried;           /* nodes that have failed it since its last answer */
    uint32_t quiet_ms;        /* since the client's last byte */
    uint32_t link_ms;         /* since the link's last trailer, or since it was made or lost */
    uint32_t stalled_ms;      /* with work, but without a node that works */
    struct session *previous, *next;
};

static inline bool session_is_subscribed(const struct session *session) {
    return (session->flags & AGENT_SUBSCRIBED) != 0;
}

struct session *session_create(struct agent *agent);
void session_destroy(struct agent *agent, struct session *session);
/* Each of these may destroy the session. session_advance() does whatever can be done now. */
void session_advance(struct agent *agent, struct session *session);
void session_tick(struct agent *agent, struct session *session);
void sessions_advance(struct agent *agent);
/* These leave that to the next session_advance(). */
void session_close_client(struct agent *agent, struct session *session);
/* Answers the waiting commands with errors, and closes the client. */
void session_fail(struct agent *agent, struct session *session);
void session_open_round(struct agent *agent, struct session *session, size_t size);
/* Whether it has commands that will reach a node soon. */
bool session_is_sending(const struct session *session);

void link_open(struct agent *agent, struct session *session, struct node *node);
void link_send_round(struct agent *agent, struct session *session);
/* Copies more of a large round once the link's output is sent. */
void link_continue_round(struct agent *agent, struct session *session);
void link_received(struct agent *agent, struct session *session);
/* The link has ended, or the session leaves it. */
void link_lose(struct agent *agent, struct session *session);
/* For a client that has left. */
void link_end(struct agent *agent, struct session *session);

/* --- order.c: messages wait for the earlier commands of other clients ------------------------- */

void order_note_input(struct agent *agent, struct session *session);
void order_note_round(struct agent *agent, struct session *session, bool has_more);
void order_note_trailer(struct agent *agent, struct session *session, bool has_returned);
void order_forget(struct agent *agent, struct session *session);
void order_hold(struct agent *agent, struct session *session, size_t size);
/* Opens the held rounds that need not wait any longer. */
void order_release(struct agent *agent);

/* --- agent.c ---------------------------------------------------------------------------------- */

struct agent {
    struct agent_config config;
    struct channel *channels, *first_changed, *last_changed;
    size_t busy_channels; /* clients and links */
    struct session *sessions;
    struct buffer senders; /* pointers to the sessions that may have input, or NULL */
    uint64_t sequence;
    bool has_held;
    struct name *names[NODES_MAX];
    struct node *nodes[NODES_MAX];

    char cluster[ID_SIZE]; /* of the first node that has passed */
    struct node *current;  /* for new links; NULL: none is usable */
    char last_id[ID_SIZE]; /* of the node that is or was current */
    uint32_t choosing_ms;  /* since a node could have become current */
    uint64_t node_changes;

    uint32_t starting_ms;
    bool has_started, is_stopping;
    struct agent_refusal refusal;
    char refusal_text[2 * PROBLEM_SIZE];
    struct agent_statistics statistics;
};

PRINTF_LIKE(3, 4) void agent_log(struct agent *agent, bool is_warning, const char *format, ...);

/* Adds a tick to a duration. */
static inline void add_tick(uint32_t *duration_ms) {
    if (*duration_ms < UINT32_MAX / 2) *duration_ms += AGENT_TICK_MS;
}
