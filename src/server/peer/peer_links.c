/* peer_links.c: one connection between two nodes: dialling, accepting, encrypting, reading,
 * writing, and its end.
 *
 * The dialler's goes CLOSED -> CONNECTING -> HELLO -> PROOF -> READY; the acceptor's
 * HELLO -> PROOF -> READY. With TLS both are GREETING before HELLO, while the TLS worker has the
 * socket. */
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/config/config.h"
#include "src/server/net/connector.h"
#include "src/server/net/tls_worker.h"
#include "src/server/os/clock.h"
#include "src/server/peer/peers_internal.h"
#include "src/server/peer/watchdog.h"

enum {
    UNPROVED_MAX = 64,   /* accepted connections that have not proved who they are */
    GREETINGS_MAX = 128, /* TLS handshakes under way, also of links that were closed meanwhile */
    UNPROVED_FRAME_MAX = 8192, /* bytes */
    SHARD_INPUT_BYTES = 32 << 10,
    MEMORY_WAIT_US = 1000 * 1000, /* of a large frame */
    JOINED_FRAME_MAX = 65536,     /* an identity of all members there can be */
};
static const double handshake_seconds = 3;
static const double memory_poll_seconds = 0.002;
static const double backoff_first = 0.02, backoff_max = 1.0;
static const uint64_t frame_size_max = 2ull << 30;

/* --- writing ---------------------------------------------------------------------------------- */

/* The watchdog writes to control connections, too (SAFETY 16). */
static bool link_is_watched(const struct link *link) {
    return link->peers->config.watchdog != NULL && !link->accepted &&
           link->purpose == LINK_CONTROL && link->state == LINK_READY;
}

/* Between these two the watchdog keeps away; a frame that it could not finish goes first. */
static void begin_write(struct link *link) {
    if (!link_is_watched(link)) return;
    struct buffer rest = {0};
    watchdog_begin_write(link->peers->config.watchdog, link->position + 1, &rest);
    if (rest.size > 0) frame_queue_add_first(&link->out, rest);
}

static void end_write(struct link *link) {
    if (!link_is_watched(link)) return;
    watchdog_end_write(link->peers->config.watchdog, link->position + 1, link->out.offset == 0);
}

void link_flush(struct link *link) {
    if (link->stream.fd < 0 || link->state < LINK_HELLO) return;
    uint64_t written = 0;
    begin_write(link);
    enum flushed flushed = frame_queue_write(&link->out, &link->stream, &written);
    end_write(link);
    if (!link->accepted) peer_of(link)->status.bytes_out += written;
    struct ev_loop *loop = link->peers->config.loop;
    if (flushed == FLUSHED_SOME) {
        ev_io_start(loop, &link->writer);
        return;
    }
    ev_io_stop(loop, &link->writer);
    if (flushed == FLUSH_FAILED || link->closing) link_close(link);
}

void send_text_frame(struct link *link, enum frame_kind kind, struct bytes body) {
    frame_queue_add(&link->out, kind, body);
    link_flush(link);
}

/* --- up and down ------------------------------------------------------------------------------ */

/* The member has just connected to this node, which cannot answer it until it has dialled back. The
 * shortest pause remains, so that two nodes whose links keep failing do not spin. */
static void shorten_backoff(struct link *link) {
    if (link->state != LINK_CLOSED || !ev_is_active(&link->timer)) return;
    struct ev_loop *loop = link->peers->config.loop;
    if (ev_timer_remaining(loop, &link->timer) <= backoff_first) return;
    ev_timer_stop(loop, &link->timer);
    ev_timer_set(&link->timer, backoff_first, 0);
    ev_timer_start(loop, &link->timer);
}

void link_ready(struct link *link) {
    struct peers *peers = link->peers;
    link->state = LINK_READY;
    link->silent_ticks = 0;
    ev_timer_stop(peers->config.loop, &link->timer);
    if (!link->accepted) {
        struct peer *peer = peer_of(link);
        link->backoff = backoff_first;
        link->next_address--; /* the address that was good is tried first again */
        peer->status.connects++;
        peer->status.protocol = link->protocol;
        peer->problem[0] = '\0';
        peer->status.fault = PEER_FAULT_NONE;
        if (link_is_watched(link))
            watchdog_open_line(peers->config.watchdog, link->position + 1, &link->stream);
    } else if (is_guest(link)) {
        await_question(link);
    } else {
        peers->unproved--;
        if (!is_between_members(link)) return;
        shorten_backoff(&peers->peer[link->position - 1].control);
        shorten_backoff(&peers->peer[link->position - 1].bulk);
    }
}

void link_reset(struct link *link) {
    struct ev_loop *loop = link->peers->config.loop;
    ev_io_stop(loop, &link->reader);
    ev_io_stop(loop, &link->writer);
    ev_timer_stop(loop, &link->timer);
    connector_cancel(&link->connector);
    if (link_is_watched(link)) {
        watchdog_close_line(link->peers->config.watchdog, link->position + 1);
    }
    if (link->stream.fd >= 0) stream_close(&link->stream);
    frame_queue_clear(&link->out);
    chunk_release(link->in);
    link->in = NULL;
    link->in_start = link->discarded = link->waits_us = 0;
    link->closing = false;
}

static void link_forget_accepted(struct link *link) {
    struct peers *peers = link->peers;
    struct link **at = &peers->accepted;
    while (*at != link)
        at = &(*at)->next_accepted;
    *at = link->next_accepted;
    if (link->state != LINK_READY || is_guest(link)) peers->unproved--;
    link->state = LINK_CLOSED;
    link->next_accepted = peers->gone;
    peers->gone = link;
}

void release_gone(struct peers *peers) {
    while (peers->gone != NULL) {
        struct link *link = peers->gone;
        peers->gone = link->next_accepted;
        memory_release(link);
    }
}

void link_close(struct link *link) {
    struct peers *peers = link->peers;
    if (link->accepted && link->state == LINK_CLOSED) return;
    if (link->accepted) {
        link_reset(link);
        link_forget_accepted(link);
        return;
    }
    bool was_ready = link->state == LINK_READY;
    link_reset(link);
    link->state = LINK_CLOSED;
    if (link->purpose == LINK_SHARD) {
        shard_link_closed(link, was_ready);
        return;
    }
    if (link->purpose == LINK_FOUNDING) guest_forget_answer(peers, link->position);
    if (was_ready) tell_up_or_down(peers, link->position);
    if (!peers->peer[link->position].used) return; /* forgotten */
    ev_timer_set(&link->timer, link->backoff, 0);
    ev_timer_start(peers->config.loop, &link->timer);
    link->backoff = link->backoff * 2 > backoff_max ? backoff_max : link->backoff * 2;
}

/* --- frames in -------------------------------------------------------------------------------- */

/* Moves the unread bytes into a new chunk with room for `size`. */
static void input_move(struct link *link, size_t size) {
    size_t rest = link->in == NULL ? 0 : link->in->used - link->in_start;
    size_t wanted = link->state != LINK_READY ? UNPROVED_FRAME_MAX
                    : link->purpose == LINK_SHARD
                        ? SHARD_INPUT_BYTES
                        : CHUNK_SIZE / 4 - sizeof(struct chunk) - FRAME_HEADER_SIZE;
    if (size > wanted) wanted = size;
    struct chunk *chunk = chunk_create(wanted + FRAME_HEADER_SIZE);
    if (rest > 0) memcpy(chunk->data, link->in->data + link->in_start, rest);
    chunk->used = rest;
    chunk_release(link->in);
    link->in = chunk;
    link->in_start = 0;
}

/* The chunk has room for `size` bytes from in_start on afterwards. */
static void input_reserve(struct link *link, size_t size) {
    if (link->in == NULL || link->in->capacity - link->in_start < size ||
        link->in->capacity == link->in->used)
        input_move(link, size);
}

static uint64_t frame_max(const struct link *link) {
    if (link->state != LINK_READY || link->destination != NULL) return UNPROVED_FRAME_MAX;
    if (!is_guest(link)) return frame_size_max;
    return link->purpose == LINK_JOIN && !link->accepted ? JOINED_FRAME_MAX : UNPROVED_FRAME_MAX;
}

/* There may be hundreds of links between shards, so a header alone reserves little memory. */
static size_t input_wanted(const struct link *link, size_t received, size_t frame_size) {
    if (link->purpose != LINK_SHARD) return frame_size;
    size_t wanted = 2 << 20;
    while (wanted <= received)
        wanted *= 4;
    return wanted < frame_size ? wanted : frame_size;
}

/* While a frame waits, the link is not read. The wait is short, because the packets behind it may
 * be what frees the memory, such as the parts of a snapshot. */
static enum large_packet expect_large_frame(struct link *link, size_t size) {
    struct peers *peers = link->peers;
    enum large_packet verdict = peers->handlers.large_packet(peers->handlers.context, size);
    uint64_t now_us = clock_us(), waits_us = link->waits_us == 0 ? now_us : link->waits_us;
    link->waits_us = 0;
    if (verdict != LARGE_PACKET_WAIT) return verdict;
    if (now_us - waits_us >= MEMORY_WAIT_US) {
        char text[FOUNDING_TEXT_SIZE];
        const char *advice =
            "which will send it again: if this repeats, give this node more memory";
        if (link->purpose == LINK_SHARD)
            snprintf(text, sizeof(text), "No memory for a message of %zu MB from another shard, %s",
                     size >> 20, advice);
        else
            snprintf(text, sizeof(text), "No memory for a log entry of %zu MB from node %u, %s",
                     size >> 20, link->position, advice);
        complain(peers, &peers->not_read, text);
        return LARGE_PACKET_DISCARD;
    }
    link->waits_us = waits_us;
    ev_io_stop(peers->config.loop, &link->reader);
    ev_timer_set(&link->timer, memory_poll_seconds, 0);
    ev_timer_start(peers->config.loop, &link->timer);
    return LARGE_PACKET_WAIT;
}

/* Prepares the input for the rest of a frame. */
static enum large_packet expect_frame(struct link *link, size_t received, size_t size) {
    /* The link must not keep the chunk of a large frame that it has passed on. */
    if (link->in_start > 0 && link->in->capacity > CHUNK_SIZE) input_move(link, received);
    bool is_new = size > LARGE_PACKET_BYTES && size > link->in->capacity;
    bool is_repeated = is_between_members(link) || link->purpose == LINK_SHARD;
    enum large_packet verdict =
        is_new && is_repeated ? expect_large_frame(link, size) : LARGE_PACKET_READ;
    if (verdict == LARGE_PACKET_READ) input_reserve(link, input_wanted(link, received, size));
    if (verdict == LARGE_PACKET_DISCARD) link->discarded = size;
    return verdict;
}

static void skip_discarded(struct link *link) {
    size_t received = link->in->used - link->in_start;
    size_t skipped = link->discarded < received ? link->discarded : received;
    link->in_start += skipped;
    link->discarded -= skipped;
}

/* Takes in all whole frames; false when the link is gone or waits for memory. */
static bool take_frames(struct link *link) {
    for (;;) {
        if (UNLIKELY(link->discarded > 0)) skip_discarded(link);
        struct bytes rest =
            bytes_of(link->in->data + link->in_start, link->in->used - link->in_start);
        struct frame frame;
        switch (frame_read(rest, frame_max(link), &frame)) {
        case FRAME_MALFORMED:
            link_close(link);
            return false;
        case FRAME_PARTIAL: {
            enum large_packet verdict = expect_frame(link, rest.size, frame.size);
            if (verdict == LARGE_PACKET_DISCARD) continue;
            return verdict == LARGE_PACKET_READ;
        }
        case FRAME_WHOLE:
            break;
        }
        link->in_start += frame.size;
        if (!take_frame(link, &frame)) return false;
    }
}

/* --- encrypted links ------------------------------------------------------------------------- */

/* How a connection by TLS begins; a HELLO begins with its size. */
enum { TLS_HANDSHAKE = 0x16 };
_Static_assert((HANDSHAKE_HELLO_SIZE & 0xff) != TLS_HANDSHAKE, "else nobody could tell them apart");

static void link_open(struct link *link, struct stream stream);
static void link_begin_handshake(struct link *link);

static struct link *link_of_greeting(struct peers *peers, uint64_t greeting) {
    for (uint32_t i = 0; i < RAFT_NODES_MAX; i++) {
        struct link *const links[] = {&peers->peer[i].control, &peers->peer[i].bulk};
        for (size_t j = 0; j < COUNT_OF(links); j++)
            if (links[j]->state == LINK_GREETING && links[j]->greeting == greeting) return links[j];
    }
    for (struct link *link = peers->accepted; link != NULL; link = link->next_accepted)
        if (link->state == LINK_GREETING && link->greeting == greeting) return link;
    return shard_link_of_ticket(peers, greeting);
}

static void on_greeted(void *context, uint64_t greeting, struct stream stream,
                       const char *failure) {
    struct peers *peers = context;
    struct link *link = link_of_greeting(peers, greeting);
    if (link == NULL) { /* it has taken too long, or is not wanted any more */
        stream_close(&stream);
        return;
    }
    link_open(link, stream);
    if (failure != NULL) {
        complain_of_handshake(link, failure);
        link_close(link);
        return;
    }
    link_begin_handshake(link);
    if (!link->accepted) send_hello(link);
}

/* The TLS worker has the socket until on_greeted(). */
static void greet(struct link *link, struct tls *tls) {
    struct peers *peers = link->peers;
    if (peers->worker == NULL) {
        struct tls_worker_handlers handlers = {.context = peers, .done = on_greeted};
        peers->worker = tls_worker_create(peers->config.loop, &handlers);
    }
    link->stream.tls = tls;
    if (peers->worker == NULL || tls_worker_count(peers->worker) >= GREETINGS_MAX) {
        link_close(link);
        return;
    }
    ev_io_stop(peers->config.loop, &link->reader);
    ev_io_stop(peers->config.loop, &link->writer);
    link->state = LINK_GREETING;
    link->greeting = ++peers->greetings;
    struct stream stream = link->stream;
    link->stream = (struct stream){.fd = -1};
    tls_worker_take(peers->worker, stream, link->greeting);
}

/* Whoever dials decides. True: it is being greeted, or gone. */
static bool begins_with_tls(struct link *link) {
    char first = 0;
    if (recv(link->stream.fd, &first, 1, MSG_PEEK) != 1 || first != TLS_HANDSHAKE) return false;
    const struct tls_context *context = contexts_of(link->peers)->accepting;
    if (context != NULL) {
        greet(link, tls_create(context, link->stream.fd));
        return true;
    }
    complain_of_accepted(link, "uses TLS, but this node has no certificate: set tls-cert-file, "
                               "tls-key-file and tls-ca-cert-file");
    link_close(link);
    return true;
}

/* --- reading -----------------------------------------------------------------------------------
 */

/* As read(); *has_more: the stream has more, and no poll will tell of it. */
static ssize_t read_stream(struct link *link, bool *has_more) {
    bool is_shared = link->stream.tls != NULL && link_is_watched(link);
    if (is_shared) begin_write(link);
    struct chunk *in = link->in;
    ssize_t size = stream_read(&link->stream, in->data + in->used, in->capacity - in->used);
    *has_more = size > 0 && stream_has_input(&link->stream);
    if (is_shared) end_write(link);
    return size;
}

/* A read that fills the rest of a chunk may return less than a frame. The timers would then run
 * with the leader's heartbeats still in the socket, so reading continues up to this many bytes. */
enum { TURN_INPUT_MIN = 16 << 10 };

/* False when this turn has read enough, or the link is gone. Adds to `*total`. */
static bool read_once(struct link *link, size_t *total) {
    bool has_more;
    input_reserve(link, FRAME_HEADER_SIZE);
    ssize_t size = read_stream(link, &has_more);
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) return false;
    if (size <= 0) {
        link_close(link);
        return false;
    }
    link->in->used += (size_t)size;
    *total += (size_t)size;
    has_more |= link->in->used == link->in->capacity && *total < TURN_INPUT_MIN;
    if (link->accepted && link->state == LINK_READY && is_between_members(link))
        link->peers->peer[link->position - 1].status.bytes_in += (uint64_t)size;
    return take_frames(link) && has_more;
}

static void on_readable(struct ev_loop *loop, ev_io *watcher, int events) {
    (void)loop, (void)events;
    struct link *link = watcher->data;
    link->silent_ticks = 0; /* even for a part of a frame or of a TLS record */
    bool is_fresh = link->accepted && link->state == LINK_HELLO && link->in == NULL;
    if (is_fresh && link->stream.tls == NULL && begins_with_tls(link)) return;
    size_t total = 0;
    while (read_once(link, &total))
        continue;
}

/* --- connecting ------------------------------------------------------------------------------ */

/* TCP alone would try the connection to a lost machine for minutes, at ever longer intervals, and
 * peer_silence.c waits two minutes for an accepted link between shards. */
static void set_socket_options(const struct peers *peers, int fd) {
    int patience_ms = (int)peers->config.patience_ms;
    int idle_s = patience_ms / 2000, pause_s = 1;
    if (idle_s < 1) idle_s = 1;
    int on = 1;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof(idle_s));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &pause_s, sizeof(pause_s));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &patience_ms, sizeof(patience_ms));
}

static void note_address(struct link *link) {
    struct sockaddr_storage address = {0};
    socklen_t size = sizeof(address);
    if (getpeername(link->stream.fd, (struct sockaddr *)&address, &size) != 0 ||
        getnameinfo((struct sockaddr *)&address, size, link->address, sizeof(link->address), NULL,
                    0, NI_NUMERICHOST) != 0)
        snprintf(link->address, sizeof(link->address), "?");
}

static void limit_handshake(struct link *link) {
    struct ev_loop *loop = link->peers->config.loop;
    ev_now_update(loop); /* This iteration may have been long. */
    ev_timer_stop(loop, &link->timer);
    ev_timer_set(&link->timer, handshake_seconds, 0);
    ev_timer_start(loop, &link->timer);
}

static void link_begin_handshake(struct link *link) {
    link->state = LINK_HELLO;
    entropy_fill(link->nonce, HANDSHAKE_NONCE_SIZE);
    ev_io_start(link->peers->config.loop, &link->reader);
    limit_handshake(link);
}

static void note_connect_error(struct link *link, const struct connect_result *result) {
    peer_of(link)->status.connect_errors++;
    if (result->status == CONNECT_UNRESOLVED)
        note_problem(link, "its name does not resolve");
    else if (result->status == CONNECT_TIMED_OUT)
        note_problem(link, "unreachable: the connection timed out");
    else
        note_problem(link, "can't connect: %s", result->reason);
}

static void on_connected(void *owner, const struct connect_result *result) {
    struct link *link = owner;
    link->next_address = result->position + 1; /* Another node may answer at this one. */
    if (result->status != CONNECT_DONE) {
        note_connect_error(link, result);
        link_close(link);
        return;
    }
    link_open(link, result->stream);
    set_socket_options(link->peers, link->stream.fd);
    note_address(link);
    const struct tls_context *context = contexts_of(link->peers)->dialling;
    if (context != NULL) {
        const char *host = peer_of(link)->status.host;
        limit_handshake(link);
        greet(link, tls_dial(context, link->stream.fd, host));
        return;
    }
    link_begin_handshake(link);
    send_hello(link);
}

static void on_writable(struct ev_loop *loop, ev_io *watcher, int events) {
    (void)loop, (void)events;
    link_flush(watcher->data);
}

static void link_open(struct link *link, struct stream stream) {
    link->stream = stream;
    ev_io_set(&link->reader, stream.fd, EV_READ);
    ev_io_set(&link->writer, stream.fd, EV_WRITE);
}

/* TLS is left to the worker, because a node may dial hundreds of others at once. */
void link_dial(struct link *link) {
    const struct peers_config *config = &link->peers->config;
    const struct peer_status *status = &peer_of(link)->status;
    struct connect_request request = {.loop = config->loop,
                                      .host = status->host,
                                      .port = (uint16_t)(status->port + PEER_PORT_OFFSET),
                                      .source = CONFIG_STRING(config->directives, BIND_SOURCE_ADDR),
                                      .first = link->next_address,
                                      .timeout_seconds = handshake_seconds,
                                      .done = on_connected,
                                      .context = link};
    link->state = LINK_CONNECTING;
    connector_start(&link->connector, &request);
}

static void on_timer(struct ev_loop *loop, ev_timer *watcher, int events) {
    (void)events;
    struct link *link = watcher->data;
    if (link->waits_us != 0) {
        ev_io_start(loop, &link->reader);
        if (take_frames(link)) on_readable(loop, &link->reader, EV_READ); /* TLS may have more. */
    } else if (!link->accepted && link->state == LINK_CLOSED) {
        if (link->destination == NULL || link->destination->waiting.first != NULL) link_dial(link);
    } else if (link->state == LINK_READY && is_guest(link) && !link->accepted) {
        ask_as_guest(link);
    } else {
        if (!link->accepted) note_problem(link, "does not respond");
        link_close(link); /* it took too long */
    }
}

void link_init(struct link *link, struct peers *peers, enum link_purpose purpose,
               uint32_t position) {
    *link = (struct link){.peers = peers,
                          .purpose = (uint8_t)purpose,
                          .state = LINK_CLOSED,
                          .position = position,
                          .stream = {.fd = -1},
                          .backoff = backoff_first};
    ev_io_init(&link->reader, on_readable, -1, EV_READ);
    ev_io_init(&link->writer, on_writable, -1, EV_WRITE);
    ev_timer_init(&link->timer, on_timer, 0, 0);
    ev_set_priority(&link->reader, 1); /* sockets before timers (SAFETY 16) */
    link->reader.data = link->writer.data = link->timer.data = link;
}

void link_accept(struct peers *peers, int fd) {
    if (peers->unproved >= UNPROVED_MAX) {
        close(fd);
        return;
    }
    set_socket_options(peers, fd);
    struct link *link = memory_allocate(sizeof(*link));
    link_init(link, peers, LINK_CONTROL, 0);
    link->accepted = true;
    link->next_accepted = peers->accepted;
    peers->accepted = link;
    peers->unproved++;
    link_open(link, (struct stream){.fd = fd});
    note_address(link);
    link_begin_handshake(link);
}
