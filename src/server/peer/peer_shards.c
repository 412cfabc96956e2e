/* peer_shards.c: one-way messages between nodes of different shards, over links of the purpose
 * LINK_SHARD. See docs/internals/membership.md#peer-links.
 *
 * The handshake is that of members (peer_auth.c) up to the dialler's proof, and then goes on:
 *
 *     dialler  INTRODUCTION  its own address, and the address that it has dialled
 *     acceptor WELCOME, or REFUSAL or DEFERRAL with a text whose subject is the acceptor
 *     dialler  MESSAGE ...
 *
 * Such a link has no member id, and none of its frames reaches the code for members. A connection
 * is opened when there is a message for it. If it fails, its messages are dropped, because the
 * protocol between shards repeats them. */
#include <stdio.h>

#include "base/memory.h"
#include "src/server/net/connector.h"
#include "src/server/os/clock.h"
#include "src/server/peer/address.h"
#include "src/server/peer/peers_internal.h"
#include "storages/core/cluster/shard_members.h"

enum {
    MESSAGE_BYTES_MAX = INT32_MAX - 8, /* with its checksum, within the limit of a frame */
    IDLE_INPUT_BYTES_MAX = 64 << 10,
};

/* The dialler closes first, so that no message is lost to the acceptor's limit (peer_silence.c). */
static const uint64_t dialled_idle_us = 60L * 1000 * 1000;
/* A refusal may have cost a TLS handshake, and a name that does not resolve costs a thread. */
static const double retry_seconds = 0.05, retry_name_seconds = 0.25, retry_refused_seconds = 1;
static const double other_problem_seconds = 10, same_problem_seconds = 300; /* between log lines */

static struct link *link_of(struct destination *destination) {
    return &destination->peer.control;
}

/* --- the handshake ---------------------------------------------------------------------------- */

/* `reason` gets a zero at its end. */
static enum shard_admission check_contact(const struct link *link,
                                          const struct founding_address *dialled,
                                          struct founding_address *address, struct buffer *reason) {
    const struct peers_handlers *handlers = &link->peers->handlers;
    struct shard_contact contact = {.is_remote = !address_is_same_machine(link->stream.fd),
                                    .other_ip = link->address,
                                    .dialled = dialled};
    enum shard_admission verdict =
        handlers->shard_contact(handlers->context, &contact, address, reason);
    buffer_append_byte(reason, '\0');
    return verdict;
}

static void send_introduction(struct link *link, const struct founding_address *address) {
    const struct peer_status *to = &peer_of(link)->status;
    struct joining_question introduction = {.self = {.port = address->port}, .via_port = to->port};
    memcpy(introduction.self.host, address->host, sizeof(introduction.self.host));
    memcpy(introduction.self.uuid, own(link->peers)->node, sizeof(introduction.self.uuid));
    memcpy(introduction.via_host, to->host, sizeof(introduction.via_host));
    struct buffer body = {0};
    joining_question_encode(&introduction, &body);
    send_text_frame(link, FRAME_INTRODUCTION, buffer_bytes(&body));
    buffer_clear(&body);
}

bool shard_link_introduce(struct link *link) {
    struct founding_address address;
    struct buffer reason = {0};
    enum shard_admission verdict = check_contact(link, NULL, &address, &reason);
    if (verdict == SHARD_ADMITTED) {
        send_introduction(link, &address);
    } else {
        note_problem(link, "was reached, but this node %s", reason.data);
        link->destination->is_refused = verdict == SHARD_REFUSED;
        link_close(link);
    }
    buffer_clear(&reason);
    return link->stream.fd >= 0;
}

static bool is_accepted_and_ready(const struct link *link) {
    return link->purpose == LINK_SHARD && link->state == LINK_READY;
}

/* Closes the connection that has been idle longest, if there are too many. */
static void make_room_for_accepted(struct peers *peers) {
    struct link *oldest = NULL;
    uint32_t count = 0;
    for (struct link *link = peers->accepted; link != NULL; link = link->next_accepted) {
        if (!is_accepted_and_ready(link)) continue;
        if (oldest == NULL || link->used_us < oldest->used_us) oldest = link;
        count++;
    }
    if (count >= SHARD_CONNECTIONS_MAX) link_close(oldest);
}

static enum shard_admission check_introduction(struct link *link,
                                               const struct joining_question *introduction,
                                               struct buffer *reason) {
    if (!is_at_host(link, introduction->self.host)) {
        char text[FOUNDING_TEXT_SIZE];
        complain_of_accepted(link, describe_other_host(link, introduction->self.host, text));
        buffer_append_format(reason, "refuses this node: it %s", text);
        buffer_append_byte(reason, '\0');
        return SHARD_REFUSED;
    }
    struct founding_address dialled = {.port = introduction->via_port}, unused;
    memcpy(dialled.host, introduction->via_host, sizeof(dialled.host));
    return check_contact(link, &dialled, &unused, reason);
}

static void take_introduction(struct link *link, struct bytes body) {
    struct joining_question introduction;
    if (joining_question_decode(body, &introduction) != ERROR_NONE) {
        link_close(link);
        return;
    }
    struct buffer reason = {0};
    enum shard_admission verdict = check_introduction(link, &introduction, &reason);
    if (verdict == SHARD_ADMITTED) {
        make_room_for_accepted(link->peers);
        link->used_us = clock_us();
        link_ready(link);
        send_text_frame(link, FRAME_WELCOME, (struct bytes){0});
    } else {
        send_and_close(link, verdict == SHARD_REFUSED ? FRAME_REFUSAL : FRAME_DEFERRAL,
                       reason.data);
    }
    buffer_clear(&reason);
}

static void take_welcome(struct link *link) {
    struct destination *destination = link->destination;
    const struct peers_handlers *handlers = &link->peers->handlers;
    if (destination->is_logged) {
        char text[FOUNDING_TEXT_SIZE];
        snprintf(text, sizeof(text), "connected to another shard's node %s:%u",
                 destination->peer.status.host, destination->peer.status.port);
        handlers->log(handlers->context, false, text);
    }
    destination->is_logged = destination->is_refused = false;
    link_ready(link);
    frame_queue_move(&link->out, &destination->waiting);
    link_flush(link);
}

static void take_rejection(struct link *link, const struct frame *frame) {
    struct buffer text = {0};
    handshake_put_refusal(frame->head, &text);
    buffer_append_byte(&text, '\0');
    note_problem(link, "%s", text.data);
    buffer_clear(&text);
    link->destination->is_refused = frame->kind == FRAME_REFUSAL;
    link_close(link);
}

/* --- receiving -------------------------------------------------------------------------------- */

static void take_message(struct link *link, const struct frame *frame) {
    const struct peers_handlers *handlers = &link->peers->handlers;
    struct bytes message;
    link->used_us = clock_us();
    if (!frame_take_message(frame, &message)) {
        complain_of_accepted(link, "sent a corrupt message: check the network between the shards");
        link_close(link);
    } else if (handlers->shard_message(handlers->context, message) != ERROR_NONE) {
        complain_of_accepted(link, "sent a message that this release does not understand");
    }
}

bool shard_link_take_frame(struct link *link, const struct frame *frame) {
    bool awaits_verdict = !link->accepted && link->state == LINK_PROOF;
    if (link->accepted && link->state == LINK_READY && frame->kind == FRAME_MESSAGE)
        take_message(link, frame);
    else if (link->state == LINK_INTRODUCTION && frame->kind == FRAME_INTRODUCTION &&
             !link->closing)
        take_introduction(link, frame->head);
    else if (awaits_verdict && frame->kind == FRAME_WELCOME)
        take_welcome(link);
    else if (awaits_verdict && (frame->kind == FRAME_REFUSAL || frame->kind == FRAME_DEFERRAL))
        take_rejection(link, frame);
    else
        link_close(link);
    return link->stream.fd >= 0;
}

/* --- failures --------------------------------------------------------------------------------- */

/* A node may be down for days, and there may be hundreds, so this logs less than complain(). */
static void log_problem(struct peers *peers, struct destination *destination) {
    struct peer *peer = &destination->peer;
    char text[FOUNDING_TEXT_SIZE + IDENTITY_HOST_SIZE];
    snprintf(text, sizeof(text), "no connection to another shard's node %s:%u: %s",
             peer->status.host, peer->status.port, peer->problem);
    text[FOUNDING_TEXT_SIZE - 1] = '\0';
    double now = ev_now(peers->config.loop), elapsed = now - peer->complaint.told_at;
    bool is_same = destination->is_logged && strcmp(text, peer->complaint.text) == 0;
    if (elapsed >= 0 && elapsed < (is_same ? same_problem_seconds : other_problem_seconds)) return;
    memcpy(peer->complaint.text, text, FOUNDING_TEXT_SIZE);
    peer->complaint.told_at = now;
    destination->is_logged = true;
    peers->handlers.log(peers->handlers.context, true, text);
}

static double backoff_of(const struct destination *destination) {
    if (destination->is_refused) return retry_refused_seconds;
    return address_is_number(destination->peer.status.host) ? retry_seconds : retry_name_seconds;
}

void shard_link_closed(struct link *link, bool was_ready) {
    struct destination *destination = link->destination;
    frame_queue_clear(&destination->waiting);
    if (destination->peer.problem[0] == '\0') note_problem(link, "closed the connection");
    if (!was_ready && !destination->expects_failure) log_problem(link->peers, destination);
    ev_timer_set(&link->timer, was_ready ? retry_seconds : backoff_of(destination), 0);
    ev_timer_start(link->peers->config.loop, &link->timer);
}

/* --- destinations ----------------------------------------------------------------------------- */

static struct destination *find_destination(const struct peers *peers,
                                            const struct shard_address *address) {
    for (uint32_t i = 0; i < peers->destination_count; i++) {
        const struct peer_status *status = &peers->destinations[i]->peer.status;
        if (status->port == address->port && strcmp(status->host, address->host) == 0)
            return peers->destinations[i];
    }
    return NULL;
}

/* Not from inside a callback of its link. */
static void remove_destination(struct peers *peers, uint32_t index) {
    struct destination *destination = peers->destinations[index];
    link_reset(link_of(destination));
    frame_queue_clear(&destination->waiting);
    memory_release(destination);
    peers->destinations[index] = peers->destinations[--peers->destination_count];
}

static void remove_least_recently_used(struct peers *peers) {
    uint32_t oldest = 0;
    for (uint32_t i = 1; i < peers->destination_count; i++)
        if (link_of(peers->destinations[i])->used_us <
            link_of(peers->destinations[oldest])->used_us)
            oldest = i;
    remove_destination(peers, oldest);
}

static struct destination *add_destination(struct peers *peers,
                                           const struct shard_address *address) {
    _Static_assert((int)SHARD_HOST_SIZE == (int)IDENTITY_HOST_SIZE, "hosts are copied whole");
    if (peers->destination_count == SHARD_CONNECTIONS_MAX) remove_least_recently_used(peers);
    struct destination *destination = memory_allocate_zeroed(sizeof(*destination));
    memcpy(destination->peer.status.host, address->host, SHARD_HOST_SIZE);
    destination->peer.status.port = address->port;
    link_init(link_of(destination), peers, LINK_SHARD, 0);
    link_of(destination)->destination = destination;
    peers->destinations[peers->destination_count++] = destination;
    return destination;
}

struct link *shard_link_of_ticket(const struct peers *peers, uint64_t ticket) {
    for (uint32_t i = 0; i < peers->destination_count; i++) {
        struct link *link = link_of(peers->destinations[i]);
        if (link->state == LINK_GREETING && link->greeting == ticket) return link;
    }
    return NULL;
}

/* --- sending ---------------------------------------------------------------------------------- */

static size_t queued_bytes(const struct destination *destination) {
    return destination->waiting.bytes + destination->peer.control.out.bytes;
}

static bool has_room(const struct peers *peers, const struct destination *destination) {
    if (queued_bytes(destination) == 0) return true;
    size_t total = 0;
    for (uint32_t i = 0; i < peers->destination_count; i++)
        total += queued_bytes(peers->destinations[i]);
    return queued_bytes(destination) < peers->shard_queue_limits.each_bytes &&
           total < peers->shard_queue_limits.all_bytes;
}

void peers_limit_shard_queues(struct peers *peers, struct shard_queue_limits limits) {
    peers->shard_queue_limits = limits;
}

void peers_send_to_shard(struct peers *peers, const struct shard_address *to, struct buffer message,
                         bool expects_failure) {
    bool is_valid = peers->founded && to->host[0] != '\0' && to->port > 0 &&
                    to->port <= IDENTITY_PORT_MAX && message.size <= MESSAGE_BYTES_MAX;
    struct destination *destination = is_valid ? find_destination(peers, to) : NULL;
    if (is_valid && destination == NULL) destination = add_destination(peers, to);
    if (destination == NULL || !has_room(peers, destination)) {
        buffer_clear(&message);
        return;
    }
    struct link *link = link_of(destination);
    link->used_us = clock_us();
    destination->expects_failure = expects_failure;
    frame_queue_add_message(link->state == LINK_READY ? &link->out : &destination->waiting,
                            message);
    bool backs_off = ev_is_active(&link->timer) || ev_is_pending(&link->timer);
    if (link->state == LINK_CLOSED && !backs_off) link_dial(link);
}

void shard_links_flush(struct peers *peers) {
    for (uint32_t i = 0; i < peers->destination_count; i++) {
        struct link *link = link_of(peers->destinations[i]);
        if (link->out.first != NULL && !ev_is_active(&link->writer)) link_flush(link);
    }
}

/* --- life ------------------------------------------------------------------------------------- */

static void release_large_input(struct link *link) {
    const struct chunk *in = link->in;
    if (in == NULL || in->capacity <= IDLE_INPUT_BYTES_MAX || link->in_start < in->used) return;
    chunk_release(link->in);
    link->in = NULL;
    link->in_start = 0;
}

void shard_links_expire(struct peers *peers) {
    uint64_t now_us = clock_us();
    for (uint32_t i = peers->destination_count; i-- > 0;) {
        const struct link *link = link_of(peers->destinations[i]);
        if (now_us - link->used_us >= dialled_idle_us && link->out.first == NULL)
            remove_destination(peers, i);
    }
    for (struct link *link = peers->accepted; link != NULL; link = link->next_accepted)
        if (is_accepted_and_ready(link)) release_large_input(link);
}

void shard_links_destroy(struct peers *peers) {
    while (peers->destination_count > 0)
        remove_destination(peers, 0);
}

bool peers_are_for_shards_only(const struct peers *peers) {
    return peers->config.is_for_shards_only;
}

void peers_allow_members(struct peers *peers) {
    peers->config.is_for_shards_only = false;
}

/* --- status ----------------------------------------------------------------------------------- */

struct shard_link_status peers_shard_status(const struct peers *peers,
                                            const struct shard_address *to) {
    const struct destination *destination = find_destination(peers, to);
    if (destination == NULL) return (struct shard_link_status){.problem = "has not been contacted"};
    const struct link *link = &destination->peer.control;
    struct shard_link_status status = {.is_connected = link->state == LINK_READY,
                                       .is_refused = destination->is_refused,
                                       .problem = destination->peer.problem};
    if (status.is_connected || status.problem[0] != '\0') return status;
    status.problem = connector_is_resolving(link->connector) ? "its name has not resolved yet"
                                                             : "does not respond";
    return status;
}

void peers_retry_shard(struct peers *peers, const struct shard_address *to) {
    struct destination *destination = find_destination(peers, to);
    if (destination == NULL) return;
    destination->is_refused = false;
    destination->peer.problem[0] = '\0';
    struct link *link = link_of(destination);
    if (link->state == LINK_CLOSED) ev_timer_stop(peers->config.loop, &link->timer);
}
