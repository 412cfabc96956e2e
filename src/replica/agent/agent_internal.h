/* agent_internal.h: a link, and the steps of its requests. */
#pragma once

#include "resp/agent_frame.h"
#include "src/replica/agent/agent.h"
#include "src/replica/session/session_internal.h"

enum link_phase { LINK_NEW, LINK_IDLE, LINK_REPLAY, LINK_ROUND, LINK_END };

/* The ROUND, RESUME or END in flight. Offsets count from the first byte after that command. */
struct link_request {
    uint32_t size;
    uint32_t left;           /* of its bytes, those that are neither parsed nor discarded */
    uint32_t consumed;       /* the end of the last command that was taken */
    bool is_cut;             /* the rest is discarded, and the agent sends it again */
    uint16_t flags;          /* enum agent_flag, for the trailer */
    uint8_t replaced;        /* likewise */
    bool has_local_reply;    /* the last command is node-local, and its reply is not checked yet */
    uint64_t local_reply_at; /* in all output */

    /* RESUME */
    uint32_t state_flags;

    /* ROUND */
    bool is_alone;             /* its only command may wait for long */
    bool is_reported;          /* AGENT_BLOCKED is sent */
    bool has_unlogged;         /* it has a reply from outside the log, so no write may follow */
    struct round_position log; /* `end` is that of its last logged command */
    uint32_t write_at;         /* a write is known to follow the reads before this offset */
    size_t read_bytes;         /* an estimate of the replies to its logged reads */
    enum { AWAITS_NOTHING, AWAITS_OPEN, AWAITS_RESUME, AWAITS_END } awaits;
    uint32_t kept;    /* the commands before this offset have run already */
    bool ends_client; /* after the kept replies, because the connection's state is lost */
};

struct agent_link {
    enum link_phase phase;
    struct link_request request;
    uint64_t round, moves;
    size_t overhead_bytes;      /* of the last trailer, apart from its replies */
    uint64_t trailer_end;       /* its position in all output */
    uint64_t resumed_id, epoch; /* of the ledger that the first round resumes; id 0: none */
    bool was_pinned;            /* before the move */
    bool follows_refused_read;  /* session_memory's, from one part of a pipeline to the next */
    const char *write_refusal;  /* for the next round: no ledger could be opened */

    /* What the agent has of the connection's state: state.c. */
    struct buffer login; /* until it is sent */
    uint32_t sent_flags;
    bool has_sent_transaction, is_same_transaction;
    size_t transaction_sent; /* bytes of session->multi */
    uint64_t members_us;     /* when they were sent; 0: never */
};

static inline bool command_is_of_agent(const struct command *command) {
    return command != NULL && command->id >= ID_AGENT && command->id <= ID_AGENT_HELP;
}

static inline uint64_t output_end(const struct session *session) {
    return session_output_start(session) + session->output.size;
}

/* The output from this position on. */
static inline struct bytes output_since(const struct session *session, uint64_t position) {
    return bytes_slice(buffer_bytes(&session->output), position - session_output_start(session),
                       SIZE_MAX);
}

static inline struct bytes unframed_output(const struct session *session) {
    return output_since(session, session->framed_until);
}

static inline void note_local_reply(struct session *session) {
    session->agent->request.has_local_reply = true;
    session->agent->request.local_reply_at = output_end(session);
}

/* --- commands.c ------------------------------------------------------------------------------- */
/* The error if this node or its cluster is set up in a way that excludes agents, or NULL. */
const char *setup_refusal(const struct replica *replica);
void agent_append_members(const struct replica *replica, const struct session *session,
                          struct buffer *out);

/* --- state.c ---------------------------------------------------------------------------------- */
/* Before and after each command. */
void state_note_command(struct session *session, const struct command *command);
void state_note_transaction(struct session *session);
/* Sets the frame's flags and parts, which point into `text`. */
void state_describe(struct replica *replica, struct session *session, struct agent_frame *frame,
                    struct buffer *text);
/* The replayed commands have run. False if they have not restored the state. */
bool state_end_replay(struct session *session);
/* Changes the state as a command did that has run before the move. */
void state_skip_command(struct replica *replica, struct session *session,
                        const struct request *request);

/* --- rounds.c --------------------------------------------------------------------------------- */
/* Whether the error says that another node, or this one later, may run the command. */
bool is_node_error(const struct replica *replica, struct bytes text);
void round_begin(struct replica *replica, struct session *session);
/* False while the round's commands have to wait for its ledger. */
bool round_is_ready(struct replica *replica, struct session *session);
/* Takes the command that was just parsed, which ends at `end`. False if it stays unconsumed. */
bool round_take(struct replica *replica, struct session *session, struct request *request,
                uint32_t end);
/* Its replies are complete. */
void round_end(struct replica *replica, struct session *session);
void end_begin(struct replica *replica, struct session *session, uint64_t id,
               uint64_t unread_round);
void end_finish(struct replica *replica, struct session *session);

/* --- frames.c --------------------------------------------------------------------------------- */
/* Makes a trailer of the replies in `out`, which bypass the session's output. */
void frame_aside(struct replica *replica, struct session *session, struct buffer *out);
/* Makes a frame of the unframed output. */
void frame_output(struct replica *replica, struct session *session, uint16_t flags);
