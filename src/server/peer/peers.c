/* peers.c: whom this node dials, who is heard, and where frames and packets go. The parts of it
 * stand in peers_internal.h. */
#include "src/server/peer/peers.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/memory.h"
#include "src/server/net/tls_worker.h"
#include "src/server/peer/peer_port.h"
#include "src/server/peer/peers_internal.h"

enum {
    QUEUE_BYTES_MAX = 256 << 20, /* on one link: beyond it packets are dropped */
};
static const double look_seconds = 1;

void tell_up_or_down(struct peers *peers, uint32_t position) {
    struct peer *peer = &peers->peer[position];
    bool is_up = peers->founded && peer->bulk.state == LINK_READY &&
                 peer->control.state == LINK_READY && peer->bulk.purpose == LINK_BULK;
    peer->status.connected = is_up;
    if (is_up == peer->is_up) return;
    peer->is_up = is_up;
    if (is_up) peer->status.connected_ms = (uint64_t)(ev_now(peers->config.loop) * 1000);
    peers->handlers.link(peers->handlers.context, position + 1, is_up);
}

/* --- whom this node dials -----------------------------------------------------------------------
 */

static void use_peer(struct peers *peers, uint32_t position, const char *uuid) {
    struct peer *peer = &peers->peer[position];
    memset(peer, 0, sizeof(*peer));
    peer->used = true;
    memcpy(peer->uuid, uuid, IDENTITY_ID_SIZE);
}

void set_address(struct peers *peers, uint32_t position, const char *host, uint16_t port) {
    struct peer_status *status = &peers->peer[position].status;
    snprintf(status->host, sizeof(status->host), "%s", host);
    status->port = port;
}

static void dial_member(struct peers *peers, uint32_t position) {
    struct peer *peer = &peers->peer[position];
    link_init(&peer->control, peers, LINK_CONTROL, position);
    link_init(&peer->bulk, peers, LINK_BULK, position);
    link_dial(&peer->control);
    link_dial(&peer->bulk);
}

static void drop_peer(struct peers *peers, uint32_t position) {
    struct peer *peer = &peers->peer[position];
    if (!peer->used) return;
    link_reset(&peer->control);
    link_reset(&peer->bulk);
    peer->control.state = peer->bulk.state = LINK_CLOSED;
    if (peers->founded) tell_up_or_down(peers, position);
    peer->used = false;
}

/* A new member, or one that was known: under another address, perhaps, or with another directory
 * under an id that was given out again. */
static void set_member(struct peers *peers, const struct member *member) {
    struct peer *peer = &peers->peer[member->id - 1];
    bool same = peer->used && memcmp(peer->uuid, member->uuid, IDENTITY_ID_SIZE) == 0 &&
                strcmp(peer->status.host, member->host) == 0 && peer->status.port == member->port;
    peer->is_tentative = peer->is_tentative && !same;
    if (same) return;
    drop_peer(peers, member->id - 1);
    use_peer(peers, member->id - 1, member->uuid);
    set_address(peers, member->id - 1, member->host, (uint16_t)member->port);
    dial_member(peers, member->id - 1);
}

static bool is_stranger(const struct peers *peers, const struct link *link) {
    if (link->state != LINK_READY || !is_between_members(link)) return false;
    const struct peer *peer = &peers->peer[link->position - 1];
    bool is_known = peer->used && !peer->is_tentative;
    if (is_known) return memcmp(peer->uuid, link->other_uuid, IDENTITY_ID_SIZE) != 0;
    return peers->handlers.is_in_touch(peers->handlers.context, link->position);
}

/* Nodes that were heard because they might have been members of a newer configuration, and those
 * that are none any more. They dial again, and are told. */
static void forget_strangers(struct peers *peers) {
    for (uint32_t i = 0; i < RAFT_NODES_MAX; i++) {
        const struct peer *peer = &peers->peer[i];
        bool is_doubtful = peer->used && peer->is_tentative;
        if (is_doubtful && peers->handlers.is_in_touch(peers->handlers.context, i + 1))
            drop_peer(peers, i);
    }
    struct link *next;
    for (struct link *link = peers->accepted; link != NULL; link = next) {
        next = link->next_accepted;
        if (is_stranger(peers, link)) link_close(link);
    }
}

/* --- frames ----------------------------------------------------------------------------------- */

/* An unknown node that this one hears says where it can be answered. */
static bool take_address(struct link *link, struct bytes body) {
    struct peers *peers = link->peers;
    struct peer *peer = &peers->peer[link->position - 1];
    char host[IDENTITY_HOST_SIZE];
    uint16_t port;
    if (handshake_take_address(body, host, &port) != ERROR_NONE) {
        link_close(link);
        return false;
    }
    if (peer->used || link->position - 1 == peers->self) return true;
    if (!is_at_host(link, host)) {
        char text[FOUNDING_TEXT_SIZE];
        complain_of_accepted(link, describe_other_host(link, host, text));
        link_close(link);
        return false;
    }
    use_peer(peers, link->position - 1, link->other_uuid);
    set_address(peers, link->position - 1, host, port);
    peer->is_tentative = true;
    dial_member(peers, link->position - 1);
    return true;
}

/* What a node says that this one did not know counts when its address is known, and proved. */
static bool is_trusted(struct link *link) {
    const struct peer *peer = &link->peers->peer[link->position - 1];
    if (!link->is_trusted && peer->used) link->is_trusted = is_at_host(link, peer->status.host);
    return link->is_trusted;
}

bool take_frame(struct link *link, const struct frame *frame) {
    struct bytes head = frame->head;
    uint32_t kind = frame->kind;
    bool ready = link->state == LINK_READY;
    if (ready && link->accepted && link->purpose == LINK_CONTROL)
        silence_note_control_frame(link, frame);
    if (UNLIKELY(kind == FRAME_PING) && link_has_pings(link)) return true;
    if (link->purpose == LINK_SHARD &&
        link->state >= (link->accepted ? LINK_INTRODUCTION : LINK_PROOF))
        return shard_link_take_frame(link, frame);
    if (kind == FRAME_PACKET && ready && link->accepted && is_between_members(link)) {
        struct peers *peers = link->peers;
        if (UNLIKELY(!link->is_trusted) && !is_trusted(link)) return true;
        peers->handlers.packet(peers->handlers.context, link->position, frame->body, link->in);
        return true;
    }
    if (kind == FRAME_ANSWER && ready && link->purpose == LINK_FOUNDING) {
        return take_answer(link, head);
    }
    if (kind == FRAME_PLAN && ready && link->purpose == LINK_FOUNDING) return take_plan(link, head);
    if (kind == FRAME_ADDRESS && ready && link->accepted && link->purpose == LINK_CONTROL)
        return take_address(link, head);
    if (kind == FRAME_JOIN && ready && link->accepted && link->purpose == LINK_JOIN)
        return take_join(link, head);
    if (kind == FRAME_JOINED && ready && !link->accepted && link->purpose == LINK_JOIN)
        return take_joined(link, head);
    if (kind == FRAME_JOINED && ready && link->purpose == LINK_JOIN) {
        link->peers->handlers.join_ended(link->peers->handlers.context, link->other_uuid);
        return true;
    }
    if (kind == FRAME_HELLO && link->state == LINK_HELLO) {
        return link->accepted ? acceptor_takes_hello(link, head) : dialler_takes_hello(link, head);
    }
    if (kind == FRAME_PROOF && link->state == LINK_PROOF && link->accepted) {
        return acceptor_takes_proof(link, head);
    }
    if (kind == FRAME_WELCOME && link->state == LINK_PROOF && !link->accepted) {
        return dialler_takes_welcome(link);
    }
    if (kind == FRAME_REFUSAL && !link->accepted) return take_refusal(link, head);
    link_close(link);
    return false;
}

/* --- life ------------------------------------------------------------------------------------- */

static void on_taken(void *context, int fd) {
    struct peers *peers = context;
    release_gone(peers);
    link_accept(peers, fd);
}

static void on_not_taken(void *context, int reason) {
    struct peers *peers = context;
    char text[FOUNDING_TEXT_SIZE];
    snprintf(text, sizeof(text), "can't accept a peer connection: %s", strerror(reason));
    complain(peers, &peers->not_accepted, text);
}

static void on_look(struct ev_loop *loop, ev_timer *watcher, int events) {
    (void)loop, (void)events;
    struct peers *peers = watcher->data;
    if (peers->founded) forget_strangers(peers);
    silence_tick(peers);
    guest_look(peers);
    shard_links_expire(peers);
}

static void note_own_address(struct peers *peers, const char *host, uint16_t port) {
    snprintf(peers->own_host, sizeof(peers->own_host), "%s", host);
    peers->own_port = port;
}

/* Before the log is read: those last seen. */
static void begin_as_member(struct peers *peers) {
    const struct identity *identity = own(peers);
    struct identity_list known = identity_known(identity);
    peers->self = identity->id - 1;
    peers->founded = true;
    for (uint32_t i = 0; i < known.count; i++) {
        const struct identity_member *member = &known.at[i];
        if (member->id == identity->id) {
            note_own_address(peers, member->host, member->port);
            continue;
        }
        use_peer(peers, member->id - 1, member->uuid);
        set_address(peers, member->id - 1, member->host, member->port);
        dial_member(peers, member->id - 1);
    }
}

struct peers *peers_create(const struct peers_config *config,
                           const struct peers_handlers *handlers) {
    struct peers *peers = memory_allocate_zeroed(sizeof(*peers));
    peers->config = *config;
    peers->handlers = *handlers;
    peers_limit_shard_queues(
        peers, (struct shard_queue_limits){SHARD_QUEUE_BYTES_MAX, SHARD_QUEUES_BYTES_MAX});
    peers->port = peer_port_open(
        config->loop, config->listeners, config->listener_count,
        &(struct peer_port_handlers){.context = peers, .taken = on_taken, .failed = on_not_taken});
    ev_timer_init(&peers->look, on_look, look_seconds, look_seconds);
    peers->look.data = peers;
    ev_timer_start(config->loop, &peers->look);
    guest_create(peers);
    if (identity_is_founded(config->identity))
        begin_as_member(peers);
    else
        guest_begin(peers, config);
    return peers;
}

void peers_founded(struct peers *peers) {
    CHECK(!peers->founded && identity_is_founded(own(peers)));
    for (uint32_t i = 0; i < RAFT_NODES_MAX; i++)
        drop_peer(peers, i);
    begin_as_member(peers);
}

bool peers_are_founded(const struct peers *peers) {
    return peers->founded;
}

void peers_set_members(struct peers *peers, const struct members *members, uint32_t leaving,
                       uint64_t index) {
    CHECK(peers->founded);
    peers->members_index = index;
    if (members->count > 1) peers_allow_members(peers);
    for (uint32_t i = 0; i < RAFT_NODES_MAX; i++) {
        const struct member *member = members_find(members, i + 1);
        bool stays = member != NULL || (leaving >> (i + 1) & 1) == 1;
        if (!stays && peers->peer[i].used && !peers->peer[i].is_tentative) drop_peer(peers, i);
        if (member == NULL) continue;
        if (i == peers->self)
            note_own_address(peers, member->host, (uint16_t)member->port);
        else
            set_member(peers, member);
    }
    forget_strangers(peers);
}

void peers_destroy(struct peers *peers) {
    if (peers == NULL) return;
    for (uint32_t i = 0; i < RAFT_NODES_MAX; i++) {
        if (!peers->peer[i].used) continue;
        link_reset(&peers->peer[i].control);
        link_reset(&peers->peer[i].bulk);
    }
    shard_links_destroy(peers);
    while (peers->accepted != NULL)
        link_close(peers->accepted);
    release_gone(peers);
    peer_port_close(peers->port);
    ev_timer_stop(peers->config.loop, &peers->look);
    tls_worker_destroy(peers->worker);
    guest_destroy(peers);
    memory_release(peers);
}

/* --- packets --------------------------------------------------------------------------------- */

void peers_send(struct peers *peers, struct replica_packet *packet) {
    uint32_t position = packet->to - 1;
    CHECK(packet->to >= 1);
    struct link *link = NULL;
    if (position < RAFT_NODES_MAX && peers->peer[position].used && peers->founded) {
        struct peer *peer = &peers->peer[position];
        link = packet->bulk ? &peer->bulk : &peer->control;
    }
    bool may_send = link != NULL && link->state == LINK_READY &&
                    link->out.bytes <= QUEUE_BYTES_MAX &&
                    link->protocol >= replica_packet_protocol(packet);
    if (!may_send) {
        replica_packet_destroy(packet);
        return;
    }
    frame_queue_add_packet(&link->out, packet);
}

void peers_flush(struct peers *peers) {
    release_gone(peers);
    for (uint32_t i = 0; i < RAFT_NODES_MAX; i++) {
        struct peer *peer = &peers->peer[i];
        if (!peer->used) continue;
        if (peer->control.out.first != NULL) link_flush(&peer->control);
        if (peer->bulk.out.first != NULL) link_flush(&peer->bulk);
    }
    shard_links_flush(peers);
}

/* A frame may be partly written, so nothing else may follow it on that connection. */
void peers_discard_large_queues(struct peers *peers) {
    for (uint32_t i = 0; i < RAFT_NODES_MAX; i++) {
        struct link *link = &peers->peer[i].bulk;
        if (link->out.bytes <= CHUNK_SIZE) continue;
        (void)shutdown(link->stream.fd, SHUT_RDWR);
        frame_queue_clear(&link->out);
    }
}

void peers_set_patience(struct peers *peers, uint32_t patience_ms) {
    peers->config.patience_ms = patience_ms;
}

const char *peers_ip_address(const struct peers *peers, uint32_t peer) {
    return peers->peer[peer - 1].used ? peers->peer[peer - 1].control.address : "";
}

bool peers_status(const struct peers *peers, uint32_t peer, struct peer_status *status) {
    if (peer == 0 || peer > RAFT_NODES_MAX || !peers->peer[peer - 1].used) return false;
    const struct peer *known = &peers->peer[peer - 1];
    *status = known->status;
    status->problem = known->problem;
    status->queued_bytes = known->control.out.bytes + known->bulk.out.bytes;
    status->is_encrypted =
        status->connected && known->control.stream.tls != NULL && known->bulk.stream.tls != NULL;
    return true;
}
