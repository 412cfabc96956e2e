/* peer_silence.c: closes links on which nothing arrives, so that they are dialled again. TCP cannot
 * tell, because a proxy acknowledges bytes for a host that is gone. See
 * docs/internals/membership.md#silent-links.
 *
 * Silence is counted in ticks of a timer, and sockets are read between two ticks. However long this
 * node's own loop is blocked, that counts once. */
#include <stdio.h>

#include "src/replica/consensus/presence.h"
#include "src/server/peer/peers_internal.h"

/* Other shards are not notified of a busy node. Its dialler closes an idle link after 60 s. */
enum { ACCEPTED_SHARD_TICKS = 120 };

bool link_has_pings(const struct link *link) {
    return link->state == LINK_READY && !is_guest(link);
}

void silence_note_control_frame(struct link *link, const struct frame *frame) {
    struct peer *peer = &link->peers->peer[link->position - 1];
    if (frame->kind == FRAME_PACKET && presence_is_busy_packet(frame->body))
        peer->has_sent_busy = true;
    else
        peer->has_sent_other = true;
}

/* The peer's loop is inside one long command, so it cannot answer. Between two such commands it
 * can, so a peer that is often busy is not excused for ever. */
static bool is_busy(const struct peer *peer) {
    return peer->has_sent_busy && !peer->has_sent_other;
}

static uint32_t patience_ticks(const struct peers *peers) {
    return (peers->config.patience_ms + 999) / 1000;
}

/* Queued frames serve as well as a ping. */
static void send_ping(struct link *link) {
    if (link_has_pings(link) && link->out.first == NULL)
        send_text_frame(link, FRAME_PING, (struct bytes){0});
}

static void redial(struct link *link) {
    struct peer *peer = peer_of(link);
    char text[FOUNDING_TEXT_SIZE];
    snprintf(text, sizeof(text), "%s:%u has been silent for %u s: connecting again",
             peer->status.host, peer->status.port, patience_ticks(link->peers));
    complain(link->peers, &link->peers->silent, text);
    note_problem(link, "does not respond");
    link_close(link);
}

static void tick_dialled(struct link *link) {
    bool must_encrypt = config_link_tls(link->peers->config.directives) == CONFIG_TLS_AUTO;
    /* CONFIG SET has closed the plain port. */
    if (must_encrypt && link->state == LINK_READY && link->stream.tls == NULL) link_close(link);
    if (link->state != LINK_READY) return;
    if (!is_busy(peer_of(link)) && ++link->silent_ticks > patience_ticks(link->peers))
        redial(link);
    else
        send_ping(link);
}

static void tick_accepted(struct link *link) {
    struct peers *peers = link->peers;
    if (link->state != LINK_READY || is_guest(link)) return; /* These have their own timer. */
    bool is_shard = link->purpose == LINK_SHARD;
    if (!is_shard && is_busy(&peers->peer[link->position - 1])) return;
    if (++link->silent_ticks > (is_shard ? ACCEPTED_SHARD_TICKS : patience_ticks(peers)))
        link_close(link);
    else if (link->silent_ticks == 1) /* Bytes have arrived since the last tick. */
        send_ping(link);
}

void silence_tick(struct peers *peers) {
    struct link *next;
    for (struct link *link = peers->accepted; link != NULL; link = next) {
        next = link->next_accepted;
        tick_accepted(link);
    }
    for (uint32_t i = 0; i < RAFT_NODES_MAX; i++) {
        struct peer *peer = &peers->peer[i];
        if (peer->used) tick_dialled(&peer->control);
        if (peer->used) tick_dialled(&peer->bulk);
        peer->has_sent_busy = peer->has_sent_other = false;
    }
    for (uint32_t i = 0; i < peers->destination_count; i++)
        tick_dialled(&peers->destinations[i]->peer.control);
}
