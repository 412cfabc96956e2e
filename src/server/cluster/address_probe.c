/* address_probe.c: see address_probe.h. All addresses of a name are called at once, so that those
 * which are unreachable delay no other. */
#include "src/server/cluster/address_probe.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/server/net/connector.h"
#include "src/server/net/credentials.h"
#include "src/server/net/name_lookup.h"
#include "src/server/net/socket_owner.h"
#include "src/server/peer/address.h"
#include "src/server/peer/frame.h"
#include "src/server/peer/handshake.h"

enum {
    PLACES_MAX = 2 * RAFT_NODES_MAX,
    FRAME_MAX = 1024,
    PURPOSE_FOUNDING = 3, /* as in peers.c */
};
static const uint64_t again_us = 200 * 1000;
static const double connect_seconds = 1.5; /* long enough for a second SYN */
static const double answer_seconds = 4;

/* One address that is being asked. It is over when it has neither a connector nor a stream. */
struct call {
    struct place *place;
    struct connector *connector;
    struct stream stream;
    ev_io reader;
    ev_timer timer;
    char nonce[HANDSHAKE_NONCE_SIZE];
    char in[FRAME_MAX];
    size_t size;
};

struct place {
    const struct server *server;
    struct founding_address address; /* port 0: free */
    struct name_lookup *lookup;      /* NULL: no probe is under way */
    struct call *calls;
    uint32_t call_count, open_count;
    struct address_probe probe; /* the one under way */
    struct address_probe last;  /* began_us 0: none yet */
    uint64_t looked_us;
};

struct address_probes {
    struct place places[PLACES_MAX];
};

/* --- one call --------------------------------------------------------------------------------- */

static void hang_up(struct call *call) {
    connector_cancel(&call->connector);
    ev_io_stop(call->place->server->loop, &call->reader);
    ev_timer_stop(call->place->server->loop, &call->timer);
    if (call->stream.fd >= 0) stream_close(&call->stream);
}

static void end_call(struct call *call) {
    hang_up(call);
    call->place->open_count--;
}

static bool send_hello(struct call *call) {
    const struct server *server = call->place->server;
    struct hello hello = {.version = PEER_PROTOCOL_OLDEST,
                          .newest = (uint32_t)CONFIG_NUMBER(&server->config, RAFT_PEER_PROTOCOL),
                          .float_model = FLOAT_MODEL,
                          .purpose = PURPOSE_FOUNDING,
                          .id = server->identity.id};
    memcpy(hello.cluster, server->identity.cluster, sizeof(hello.cluster));
    memcpy(hello.node, server->identity.node, sizeof(hello.node));
    entropy_fill(call->nonce, sizeof(call->nonce));
    memcpy(hello.nonce, call->nonce, sizeof(hello.nonce));
    struct buffer frame = {0};
    frame_begin(&frame);
    handshake_put_hello(&hello, HANDSHAKE_DIALLER, &frame);
    frame_end(&frame, FRAME_HELLO, 0);
    /* So few bytes fit into a new connection. */
    bool is_sent = stream_write(&call->stream, frame.data, frame.size) == (ssize_t)frame.size;
    buffer_clear(&frame);
    return is_sent;
}

static void note_trouble(struct place *place, const char *text) {
    snprintf(place->probe.trouble, sizeof(place->probe.trouble), "%s", text);
}

static void take_hello(const struct call *call, struct bytes body) {
    struct place *place = call->place;
    struct hello hello;
    if (handshake_take_hello(body, &hello) != ERROR_NONE) return;
    struct handshake_terms terms = {.secret = CONFIG_BYTES(&place->server->config, RAFT_SECRET),
                                    .dialler_nonce = call->nonce,
                                    .acceptor_nonce = hello.nonce,
                                    .purpose = PURPOSE_FOUNDING};
    struct bytes proof = bytes_of(hello.proof, sizeof(hello.proof));
    if (!handshake_proof_holds(&terms, HANDSHAKE_ACCEPTOR, proof)) {
        note_trouble(place, "does not know our raft-secret");
        return;
    }
    if (!server_guards_peers(place->server) && address_is_near(call->stream.fd) &&
        !socket_owner_is_this_user(call->stream.fd)) {
        note_trouble(place, socket_owner_problem);
        return;
    }
    struct address_probe_answer *answer = &place->probe.answers[place->probe.count++];
    answer->id = hello.id;
    memcpy(answer->uuid, hello.node, sizeof(answer->uuid));
    memcpy(answer->cluster, hello.cluster, sizeof(answer->cluster));
}

static void take_refusal(struct place *place, struct bytes body) {
    struct buffer text = {0};
    handshake_describe_refusal(body, &text);
    note_trouble(place, text.data);
    buffer_clear(&text);
}

static void on_readable(struct ev_loop *loop, ev_io *watcher, int events) {
    (void)loop, (void)events;
    struct call *call = watcher->data;
    ssize_t size = stream_read(&call->stream, call->in + call->size, sizeof(call->in) - call->size);
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (size > 0) call->size += (size_t)size;
    struct frame frame;
    enum frame_status status =
        frame_read(bytes_of(call->in, call->size), sizeof(call->in) - FRAME_HEADER_SIZE, &frame);
    if (status == FRAME_PARTIAL && size > 0) return;
    if (status == FRAME_WHOLE && frame.kind == FRAME_HELLO) take_hello(call, frame.head);
    if (status == FRAME_WHOLE && frame.kind == FRAME_REFUSAL) take_refusal(call->place, frame.head);
    end_call(call);
}

static void on_timeout(struct ev_loop *loop, ev_timer *timer, int events) {
    (void)loop, (void)events;
    struct call *call = timer->data;
    call->place->probe.is_unclear = true;
    end_call(call);
}

static void on_connected(void *context, const struct connect_result *result) {
    struct call *call = context;
    struct place *place = call->place;
    call->stream = result->stream;
    if (result->status == CONNECT_TLS_FAILED) note_trouble(place, result->reason);
    place->probe.is_closed |= result->status == CONNECT_FAILED && result->error == ECONNREFUSED;
    place->probe.is_unclear |= result->status == CONNECT_TLS_TIMED_OUT;
    if (result->status != CONNECT_DONE || !send_hello(call)) {
        end_call(call);
        return;
    }
    ev_io_set(&call->reader, call->stream.fd, EV_READ);
    ev_io_start(place->server->loop, &call->reader);
    ev_timer_start(place->server->loop, &call->timer);
}

static void begin_call(struct place *place, const struct addrinfo *to) {
    const struct server *server = place->server;
    struct call *call = &place->calls[place->call_count++];
    *call = (struct call){.place = place, .stream = {.fd = -1}};
    ev_init(&call->reader, on_readable);
    ev_set_priority(&call->reader, 1); /* sockets before timers */
    ev_timer_init(&call->timer, on_timeout, answer_seconds, 0);
    call->reader.data = call->timer.data = call;
    place->open_count++;
    struct connect_request request = {.loop = server->loop,
                                      .host = place->address.host,
                                      .address = to,
                                      .source = CONFIG_STRING(&server->config, BIND_SOURCE_ADDR),
                                      .tls = credentials_contexts(server->credentials)->dialling,
                                      .timeout_seconds = connect_seconds,
                                      .done = on_connected,
                                      .context = call};
    connector_start(&call->connector, &request);
}

/* --- one probe -------------------------------------------------------------------------------- */

static void on_resolved(void *context) {
    struct place *place = context;
    const struct addrinfo *found;
    place->calls = memory_allocate(ADDRESS_PROBE_ANSWERS_MAX * sizeof(*place->calls));
    place->probe.is_near = name_lookup_result(place->lookup, &found) == 0;
    if (found == NULL) note_trouble(place, "its name does not resolve here");
    for (const struct addrinfo *at = found; at != NULL; at = at->ai_next) {
        place->probe.is_near &= address_is_of_loopback(at->ai_addr);
        if (place->call_count < ADDRESS_PROBE_ANSWERS_MAX) begin_call(place, at);
    }
}

static void begin_probe(struct place *place) {
    place->probe = (struct address_probe){.began_us = clock_us()};
    struct name_request request = {.host = place->address.host,
                                   .port = (uint16_t)(place->address.port + PEER_PORT_OFFSET),
                                   .loop = place->server->loop,
                                   .done = on_resolved,
                                   .context = place};
    place->lookup = name_lookup_start(&request);
    if (name_lookup_is_done(place->lookup)) on_resolved(place);
}

static void end_probe(struct place *place) {
    for (uint32_t i = 0; i < place->call_count; i++)
        hang_up(&place->calls[i]);
    memory_release(place->calls);
    name_lookup_release(place->lookup);
    place->calls = NULL;
    place->lookup = NULL;
    place->call_count = place->open_count = 0;
}

/* --- all addresses ---------------------------------------------------------------------------- */

struct address_probes *address_probes_create(void) {
    return memory_allocate_zeroed(sizeof(struct address_probes));
}

void address_probes_destroy(struct address_probes *probes) {
    if (probes == NULL) return;
    for (uint32_t i = 0; i < PLACES_MAX; i++)
        end_probe(&probes->places[i]);
    memory_release(probes);
}

/* The same, or the one that was of interest the longest time ago. */
static struct place *place_of(struct address_probes *probes,
                              const struct founding_address *address) {
    struct place *oldest = &probes->places[0];
    for (uint32_t i = 0; i < PLACES_MAX; i++) {
        struct place *place = &probes->places[i];
        bool same =
            place->address.port == address->port && strcmp(place->address.host, address->host) == 0;
        if (same) return place;
        if (place->looked_us < oldest->looked_us) oldest = place;
    }
    end_probe(oldest);
    *oldest = (struct place){.address = *address};
    return oldest;
}

const struct address_probe *address_probes_look(struct address_probes *probes,
                                                const struct server *server,
                                                const struct founding_address *address) {
    struct place *place = place_of(probes, address);
    place->server = server;
    place->looked_us = clock_us();
    if (place->calls != NULL && place->open_count == 0) {
        place->last = place->probe;
        end_probe(place);
    }
    bool is_due = place->looked_us - place->last.began_us >= again_us;
    if (place->lookup == NULL && is_due) begin_probe(place);
    return place->last.began_us == 0 ? NULL : &place->last;
}
