/* peers_internal.h: what the parts of peers.h share. A part asks another one by the functions
 * below; who is dialled, and what comes of a frame, is decided in peers.c. */
#pragma once

#include <netinet/in.h>

#include "src/server/net/credentials.h"
#include "src/server/peer/frame_queue.h"
#include "src/server/peer/peers.h"

enum link_purpose { LINK_CONTROL = 1, LINK_BULK, LINK_FOUNDING, LINK_JOIN, LINK_SHARD };
enum link_state {
    LINK_CLOSED,
    LINK_CONNECTING,
    LINK_GREETING,
    LINK_HELLO,
    LINK_PROOF,
    LINK_INTRODUCTION, /* an accepted LINK_SHARD only */
    LINK_READY
};

struct link {
    struct peers *peers;
    struct link *next_accepted;
    bool accepted;
    uint8_t purpose, state;
    uint32_t protocol;    /* the version agreed upon */
    uint32_t position;    /* dialler: of the other node in the list; acceptor: id of the member */
    struct stream stream; /* fd -1: none, or the TLS worker has it */
    uint64_t greeting;    /* its ticket */
    struct connector *connector;     /* while LINK_CONNECTING */
    struct destination *destination; /* a dialled LINK_SHARD has this in place of a position */
    uint64_t used_us;                /* LINK_SHARD: when a message last arrived or was queued */
    uint32_t silent_ticks;           /* since anything arrived */
    /* The other end's IP address, kept because a socket that was reset no longer reports it. */
    char address[INET6_ADDRSTRLEN];
    ev_io reader, writer;
    ev_timer timer; /* CLOSED: back-off; handshake: its bound; FOUNDING: the next question */
    double backoff;
    uint32_t next_address; /* to try first, of those that the name has */
    char nonce[HANDSHAKE_NONCE_SIZE], other_nonce[HANDSHAKE_NONCE_SIZE];
    char other_uuid[IDENTITY_ID_SIZE]; /* acceptor: the dialler's */
    bool is_incompatible;              /* acceptor: there is no protocol version in common */
    bool is_outsider;                  /* acceptor: no member any more, and to be told so */
    bool is_trusted; /* acceptor: without a secret only who shows a certificate for its address */
    /* acceptor: the configuration that is_outsider is about. A later one may list the dialler. */
    uint64_t members_index;

    struct frame_queue out;
    struct chunk *in; /* bytes in_start .. in->used are not yet taken in */
    size_t in_start;
    size_t discarded;  /* bytes of a large frame that are still to be skipped */
    uint64_t waits_us; /* since when a large frame has waited for memory; 0: none does */
    bool closing;      /* after what is queued has been written */
};

/* A line of the log that would come again and again. */
struct complaint {
    char text[FOUNDING_TEXT_SIZE];
    double told_at;
};

struct peer {
    bool used;
    bool is_tentative; /* not known as a member: of a newer configuration, perhaps */
    char uuid[IDENTITY_ID_SIZE];
    struct link control, bulk;
    struct peer_status status;
    bool is_up;
    bool has_sent_busy, has_sent_other; /* on its control link, since the last tick */
    char problem[256]; /* why its links do not get ready; empty: nothing is known */
    struct complaint complaint;
};

/* A node of another shard. Its connection is peer.control. */
struct destination {
    struct peer peer;
    struct frame_queue waiting; /* until the connection is ready */
    bool is_refused;            /* peer.problem needs an operator */
    bool is_logged;             /* a failure is in the server log, and no recovery yet */
    bool expects_failure;       /* of the last message */
};

struct peers {
    struct peers_config config;
    struct peers_handlers handlers;
    struct peer peer[RAFT_NODES_MAX]; /* founding: by position in the list; then by id - 1 */
    uint32_t self;                    /* likewise */
    uint64_t members_index;
    char own_host[IDENTITY_HOST_SIZE]; /* as a member; empty: not known */
    uint16_t own_port;
    bool founded;
    struct guest *guest; /* peer_bootstrap.c: this node, before it is a member */
    struct link *accepted;
    struct link *gone; /* accepted and closed: freed when nobody can be inside of them */
    ev_timer look;     /* once a second */
    struct complaint refused, incompatible, not_accepted, not_read, silent;
    uint64_t other_cluster_us; /* when a node of another cluster last dialled; 0: never */
    uint32_t unproved;
    struct peer_port *port;
    struct tls_worker *worker; /* NULL: no link was encrypted yet */
    uint64_t greetings;
    struct destination *destinations[SHARD_CONNECTIONS_MAX];
    uint32_t destination_count;
    struct shard_queue_limits shard_queue_limits;
    /* Of the latest links to members. A link may be closed before its own HELLO arrives here. */
    char dialled_nonces[RAFT_NODES_MAX * 2][HANDSHAKE_NONCE_SIZE];
    uint64_t dialled_count;
};

static inline const struct identity *own(const struct peers *peers) {
    return peers->config.identity;
}

static inline const struct credentials_contexts *contexts_of(const struct peers *peers) {
    return credentials_contexts(peers->config.credentials);
}

/* Of a node that belongs to no cluster yet. */
static inline bool is_guest(const struct link *link) {
    return link->purpose == LINK_FOUNDING || link->purpose == LINK_JOIN;
}

static inline bool is_between_members(const struct link *link) {
    return link->purpose == LINK_CONTROL || link->purpose == LINK_BULK;
}

/* The other end of a dialled link. */
static inline struct peer *peer_of(const struct link *link) {
    return link->destination != NULL ? &link->destination->peer
                                     : &link->peers->peer[link->position];
}

/* --- peer_errors.c: what keeps nodes apart, in the log ------------------------------------ */

/* Says it, unless the same was said a moment ago. */
void complain(struct peers *peers, struct complaint *complaint, const char *text);
/* Of a node that was dialled. */
PRINTF_LIKE(2, 3) void note_problem(struct link *link, const char *format, ...);
/* One that a person has to mend. */
void complain_of(struct link *link, const char *problem);
/* Where an accepted connection comes from, as far as is known: its port says nothing. */
void complain_of_accepted(struct link *link, const char *problem);
/* Of either kind of link, whose TLS handshake has failed. */
void complain_of_handshake(struct link *link, const char *failure);

/* --- peer_links.c: one connection ------------------------------------------------------------- */

void link_init(struct link *link, struct peers *peers, enum link_purpose purpose,
               uint32_t position);
void link_dial(struct link *link);
/* Another node has dialled. */
void link_accept(struct peers *peers, int fd);
/* Both sides have proved who they are. */
void link_ready(struct link *link);
void send_text_frame(struct link *link, enum frame_kind kind, struct bytes body);
void link_flush(struct link *link);
/* An accepted link is at its end; a dialled one is dialled again after its back-off. Any send may
 * come here: who goes on after one looks at link->stream.fd first. */
void link_close(struct link *link);
/* Nothing more happens on it. */
void link_reset(struct link *link);
/* Frees the accepted ones that were closed, when nobody can be inside of them. */
void release_gone(struct peers *peers);

/* --- peer_silence.c: links on which nothing arrives ------------------------------------------- */

/* Once a second. */
void silence_tick(struct peers *peers);
/* Whether the link may carry FRAME_PING, whose arrival is all that it means. */
bool link_has_pings(const struct link *link);
/* For each frame on a member's accepted control link. */
void silence_note_control_frame(struct link *link, const struct frame *frame);

/* --- peer_auth.c: who may talk ------------------------------------------------------- */

void send_hello(struct link *link);
/* Each returns false when the link is gone. */
bool dialler_takes_hello(struct link *link, struct bytes body);
bool acceptor_takes_hello(struct link *link, struct bytes body);
bool acceptor_takes_proof(struct link *link, struct bytes body);
bool dialler_takes_welcome(struct link *link);
bool take_refusal(struct link *link, struct bytes body);
/* Sends a last frame with a text, and closes the link when that is written. */
void send_and_close(struct link *link, enum frame_kind kind, const char *text);
/* An accepted link's other end is at that host, as its secret or its certificate proves. */
bool is_at_host(const struct link *link, const char *host);
/* The complaint if it is not. Returns `text`. */
const char *describe_other_host(const struct link *link, const char *host,
                                char text[static FOUNDING_TEXT_SIZE]);

/* --- peer_bootstrap.c: founding and joining over links -------------------------------------------
 */

void guest_create(struct peers *peers);
void guest_destroy(struct peers *peers);
/* With an empty directory, or one that has promised itself to a cluster. */
void guest_begin(struct peers *peers, const struct peers_config *config);
/* A member of some cluster has dialled this node, which has none, as one of its peers. */
void guest_note_claim(struct link *link);
/* Founding takes a moment, or waits for somebody: then for whom? */
void guest_look(struct peers *peers);
/* A node that was asked is not there any more. */
void guest_forget_answer(struct peers *peers, uint32_t position);
bool take_plan(struct link *link, struct bytes body);
void ask_as_guest(struct link *link);
/* An accepted link of a guest waits for its next question. */
void await_question(struct link *link);
bool take_answer(struct link *link, struct bytes body);
bool take_join(struct link *link, struct bytes body);
bool take_joined(struct link *link, struct bytes body);

/* --- peer_shards.c: links between shards ---------------------------------------------------- */

/* The dialler has sent its proof. False when the link is gone. */
bool shard_link_introduce(struct link *link);
/* Any frame that follows the acceptor's HELLO or the dialler's PROOF. Likewise. */
bool shard_link_take_frame(struct link *link, const struct frame *frame);
/* For a dialled link that link_close() has reset. */
void shard_link_closed(struct link *link, bool was_ready);
/* The dialled link that waits for the TLS worker, or NULL. */
struct link *shard_link_of_ticket(const struct peers *peers, uint64_t ticket);
void shard_links_flush(struct peers *peers);
/* Once a second. */
void shard_links_expire(struct peers *peers);
void shard_links_destroy(struct peers *peers);

/* --- peers.c ---------------------------------------------------------------------------------- */

void tell_up_or_down(struct peers *peers, uint32_t position);
void set_address(struct peers *peers, uint32_t position, const char *host, uint16_t port);
/* False when the link is gone. */
bool take_frame(struct link *link, const struct frame *frame);
