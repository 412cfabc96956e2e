/* peer_auth.c: what two nodes say before either believes the other. The handshake
 * (handshake.h), all frames with their whole body in the head:
 *
 *     dialler  HELLO   version, purpose, cluster, node, id, nonce
 *     acceptor HELLO   the same of its own, and its proof
 *     dialler  PROOF   its proof
 *     acceptor WELCOME, or REFUSAL with a text
 *
 * A member then says on its control link where it is (ADDRESS): whoever does not know it yet can
 * answer. A link between shards has one more step before WELCOME: see peer_shards.c. */
#include <poll.h>
#include <stdio.h>

#include "src/replica/state/mend.h"
#include "src/server/net/socket_owner.h"
#include "src/server/os/clock.h"
#include "src/server/peer/address.h"
#include "src/server/peer/peers_internal.h"

static enum handshake_side own_side(const struct link *link) {
    return link->accepted ? HANDSHAKE_ACCEPTOR : HANDSHAKE_DIALLER;
}

static enum handshake_side other_side(const struct link *link) {
    return link->accepted ? HANDSHAKE_DIALLER : HANDSHAKE_ACCEPTOR;
}

/* It may change at run time, but not to or from empty. A handshake that spans the change fails and
 * is repeated. */
static struct bytes secret_of(const struct peers *peers) {
    return CONFIG_BYTES(peers->config.directives, RAFT_SECRET);
}

/* While one of two nodes has not founded yet there is no common cluster to prove: a node that
 * crashed between answer and founding asks the others. */
static struct handshake_terms terms_of(const struct link *link) {
    return (struct handshake_terms){
        .secret = secret_of(link->peers),
        .dialler_nonce = link->accepted ? link->other_nonce : link->nonce,
        .acceptor_nonce = link->accepted ? link->nonce : link->other_nonce,
        .purpose = link->purpose,
        .cluster = is_between_members(link) ? own(link->peers)->cluster : NULL,
    };
}

static void make_proof(const struct link *link, char proof[static HANDSHAKE_PROOF_SIZE]) {
    struct handshake_terms terms = terms_of(link);
    handshake_make_proof(&terms, own_side(link), proof);
}

static bool proof_holds(const struct link *link, struct bytes proof) {
    struct handshake_terms terms = terms_of(link);
    return handshake_proof_holds(&terms, other_side(link), proof);
}

static void remember_nonce(struct peers *peers, const void *nonce) {
    size_t place = peers->dialled_count++ % COUNT_OF(peers->dialled_nonces);
    memcpy(peers->dialled_nonces[place], nonce, HANDSHAKE_NONCE_SIZE);
}

/* The acceptor has heard the dialler's, and proves itself with its own. */
void send_hello(struct link *link) {
    const struct identity *identity = own(link->peers);
    struct hello hello = {.version = link->accepted ? link->protocol : PEER_PROTOCOL_OLDEST,
                          .float_model = FLOAT_MODEL,
                          .purpose = link->purpose,
                          .id = identity->id,
                          .newest = link->peers->config.protocol};
    memcpy(hello.probes, link->peers->config.probes, sizeof(hello.probes));
    memcpy(hello.cluster, identity->cluster, IDENTITY_ID_SIZE);
    memcpy(hello.node, identity->node, IDENTITY_ID_SIZE);
    memcpy(hello.nonce, link->nonce, HANDSHAKE_NONCE_SIZE);
    if (!link->accepted && is_between_members(link)) remember_nonce(link->peers, link->nonce);
    if (link->accepted) make_proof(link, hello.proof);
    struct buffer body = {0};
    handshake_put_hello(&hello, own_side(link), &body);
    send_text_frame(link, FRAME_HELLO, buffer_bytes(&body));
    buffer_clear(&body);
}

static uint32_t agree_on_protocol(const struct link *link, const struct hello *hello) {
    return handshake_version(hello, other_side(link), link->peers->config.protocol);
}

static bool has_secret(const struct peers *peers) {
    return secret_of(peers).size > 0;
}

bool is_at_host(const struct link *link, const char *host) {
    return link->stream.tls == NULL || has_secret(link->peers) ||
           tls_is_named(link->stream.tls, host);
}

const char *describe_other_host(const struct link *link, const char *host,
                                char text[static FOUNDING_TEXT_SIZE]) {
    struct buffer names = {0};
    tls_describe_names(link->stream.tls, host, &names);
    snprintf(text, FOUNDING_TEXT_SIZE,
             "presented a certificate that does not match its address (%.*s): issue one that does, "
             "or set raft-secret on all nodes",
             (int)names.size, names.data);
    buffer_clear(&names);
    return text;
}

static const char other_secret[] = "has a different raft-secret: set the same one on all nodes";
static const char came_too_early[] = "came before this node has founded its cluster";
static const char other_cluster[] =
    "belongs to another cluster: check addresses and data directories";
static const char no_member[] = "is not a member of this cluster";

/* Why the member with this id cannot be talked to; NULL if it can. */
static const char *member_problem(const struct peers *peers, const struct hello *hello,
                                  uint32_t expected_id) {
    if (hello->id == 0 || hello->id > RAFT_NODES_MAX) return no_member;
    if (expected_id != 0 && expected_id != hello->id) return "is not the expected node";
    if (hello->id - 1 == peers->self)
        return "claims to be this node: two processes use the same data directory";
    const struct peer *peer = &peers->peer[hello->id - 1];
    if (!peer->used) return no_member;
    if (memcmp(peer->uuid, hello->node, IDENTITY_ID_SIZE) == 0) return NULL;
    return "has a different data directory than the member it claims to be: restore the original, "
           "or run " MEND_REPLACE("id");
}

/* Why the other node cannot be talked to; NULL if it can. The result may be in `text`. */
static const char *hello_problem(const struct link *link, const struct hello *hello,
                                 uint32_t expected_id, char text[static FOUNDING_TEXT_SIZE]) {
    const struct peers *peers = link->peers;
    const struct identity *identity = own(peers);
    bool trusts_certificates = config_link_tls(peers->config.directives) == CONFIG_TLS_YES;
    if (contexts_of(peers)->link_problem[0] != '\0') {
        return "contacted a node whose certificate cannot encrypt the links: correct it, or set "
               "tls-cluster no on all nodes";
    }
    if (trusts_certificates && !has_secret(peers) && link->stream.tls == NULL) {
        return "does not use TLS, and no raft-secret is set: set tls-cluster yes on all nodes";
    }
    bool is_unprotected = !config_guards_peers(peers->config.directives);
    if (is_unprotected && !address_is_near(link->stream.fd)) {
        return link->accepted ? "connects from another machine, and no raft-secret is set: set the "
                                "same one on all nodes"
                              : "is not a loopback address, and no raft-secret is set: set the "
                                "same one on all nodes";
    }
    if (is_unprotected && !socket_owner_is_this_user(link->stream.fd)) return socket_owner_problem;
    if (agree_on_protocol(link, hello) == 0) {
        handshake_describe_mismatch(hello, other_side(link), peers->config.protocol, text);
        return text;
    }
    if (peers->config.secret_required && is_unprotected) {
        return "is not a loopback cluster and no raft-secret is set: set the same one on all nodes";
    }
    /* Shards share no Raft log, so they need not compute the same results. */
    if (hello->purpose == LINK_SHARD) return NULL;
    if (peers->config.is_for_shards_only)
        return "contacted a single node that accepts no members yet: run RAFT ADD on that node";
    if (hello->float_model != FLOAT_MODEL) {
        return "has a different floating-point format: all nodes of a cluster must have the same "
               "architecture";
    }
    if (link->accepted &&
        handshake_scripts_differ(hello, peers->config.probes, peers->config.protocol)) {
        return "would compute different results in scripts: install the same build on all nodes";
    }
    if (hello->purpose == LINK_FOUNDING || hello->purpose == LINK_JOIN) return NULL;
    if (hello->purpose != LINK_CONTROL && hello->purpose != LINK_BULK)
        return "requested an unknown type of connection";
    if (memcmp(hello->cluster, identity->cluster, IDENTITY_ID_SIZE) != 0) return other_cluster;
    return member_problem(peers, hello, expected_id);
}

void send_and_close(struct link *link, enum frame_kind kind, const char *text) {
    send_text_frame(link, kind, bytes_of_text(text));
    if (link->state != LINK_CLOSED && link->stream.fd >= 0) {
        link->closing = true;
        link_flush(link);
    }
}

/* The owner of a closed socket is unknown. That is no fault, and usual after a pause of this node.
 */
static bool has_hung_up(const struct link *link, const char *problem) {
    struct pollfd polled = {.fd = link->stream.fd, .events = POLLRDHUP};
    return problem == socket_owner_problem && poll(&polled, 1, 0) == 1;
}

static void refuse(struct link *link, const char *problem) {
    if (problem == other_cluster) link->peers->other_cluster_us = clock_us();
    if (problem != came_too_early && !has_hung_up(link, problem))
        complain_of_accepted(link, problem);
    send_and_close(link, FRAME_REFUSAL, problem);
}

/* --- frames ----------------------------------------------------------------------------------- */

bool dialler_takes_hello(struct link *link, struct bytes body) {
    struct hello hello;
    if (handshake_take_hello(body, &hello) != ERROR_NONE) {
        link_close(link);
        return false;
    }
    memcpy(link->other_nonce, hello.nonce, HANDSHAKE_NONCE_SIZE);
    if (!proof_holds(link, bytes_of(hello.proof, HANDSHAKE_PROOF_SIZE))) {
        complain_of(link, other_secret);
        link_close(link);
        return false;
    }
    hello.purpose = link->purpose;
    char text[FOUNDING_TEXT_SIZE];
    const char *problem = hello_problem(link, &hello, link->position + 1, text);
    if (problem != NULL) {
        if (!has_hung_up(link, problem)) complain_of(link, problem);
        link_close(link);
        return false;
    }
    char proof[HANDSHAKE_PROOF_SIZE];
    make_proof(link, proof);
    link->protocol = agree_on_protocol(link, &hello);
    link->state = LINK_PROOF;
    send_text_frame(link, FRAME_PROOF, bytes_of(proof, sizeof(proof)));
    return link->stream.fd >= 0 && (link->purpose != LINK_SHARD || shard_link_introduce(link));
}

/* A node that replaces a member at the same address dials that address until the member is removed.
 * The nonce distinguishes this process from another one with a copy of its data directory. */
static bool is_own_connection(const struct peers *peers, const struct hello *hello) {
    if (memcmp(own(peers)->node, hello->node, IDENTITY_ID_SIZE) != 0) return false;
    for (size_t i = 0; i < COUNT_OF(peers->dialled_nonces) && i < peers->dialled_count; i++)
        if (memcmp(peers->dialled_nonces[i], hello->nonce, HANDSHAKE_NONCE_SIZE) == 0) return true;
    return false;
}

bool acceptor_takes_hello(struct link *link, struct bytes body) {
    struct hello hello;
    if (handshake_take_hello(body, &hello) != ERROR_NONE ||
        is_own_connection(link->peers, &hello)) {
        link_close(link);
        return false;
    }
    bool early = hello.purpose != LINK_FOUNDING && !link->peers->founded;
    if (early && hello.purpose == LINK_CONTROL) guest_note_claim(link);
    link->protocol = agree_on_protocol(link, &hello);
    link->is_incompatible = link->protocol == 0;
    char text[FOUNDING_TEXT_SIZE];
    const char *problem = early ? came_too_early : hello_problem(link, &hello, 0, text);
    bool is_member =
        problem == NULL && (hello.purpose == LINK_CONTROL || hello.purpose == LINK_BULK);
    const char *host = is_member ? link->peers->peer[hello.id - 1].status.host : NULL;
    if (is_member && !is_at_host(link, host)) problem = describe_other_host(link, host, text);
    link->is_trusted = is_member || link->stream.tls == NULL || has_secret(link->peers);
    /* A member of a configuration that this node has not heard of yet, or of an old one. */
    bool is_unknown = problem == no_member && hello.id >= 1 && hello.id <= RAFT_NODES_MAX;
    if (problem != NULL && !is_unknown) {
        refuse(link, problem);
        return false;
    }
    link->is_outsider =
        is_unknown && link->peers->handlers.is_in_touch(link->peers->handlers.context, hello.id);
    link->members_index = link->peers->members_index;
    link->purpose = (uint8_t)hello.purpose;
    link->position = hello.purpose == LINK_SHARD ? 0 : hello.id;
    memcpy(link->other_uuid, hello.node, IDENTITY_ID_SIZE);
    memcpy(link->other_nonce, hello.nonce, HANDSHAKE_NONCE_SIZE);
    link->state = LINK_PROOF;
    send_hello(link);
    return link->stream.fd >= 0;
}

bool acceptor_takes_proof(struct link *link, struct bytes body) {
    if (!proof_holds(link, body)) {
        refuse(link, other_secret);
        return false;
    }
    if (link->is_outsider) {
        struct buffer text = {0};
        handshake_put_removal(link->members_index, &text);
        buffer_append_byte(&text, '\0');
        refuse(link, text.data);
        buffer_clear(&text);
        return false;
    }
    if (link->purpose == LINK_SHARD) {
        link->state = LINK_INTRODUCTION;
        return true;
    }
    link_ready(link);
    send_text_frame(link, FRAME_WELCOME, (struct bytes){0});
    return link->stream.fd >= 0;
}

static void send_address(struct link *link) {
    const struct peers *peers = link->peers;
    if (peers->own_host[0] == '\0') return;
    struct buffer body = {0};
    handshake_put_address(peers->own_host, peers->own_port, &body);
    send_text_frame(link, FRAME_ADDRESS, buffer_bytes(&body));
    buffer_clear(&body);
}

bool dialler_takes_welcome(struct link *link) {
    link_ready(link);
    if (is_guest(link)) {
        ask_as_guest(link);
        return link->stream.fd >= 0;
    }
    if (link->purpose == LINK_CONTROL) send_address(link);
    if (link->stream.fd >= 0) tell_up_or_down(link->peers, link->position);
    return link->stream.fd >= 0;
}

/* Whoever says so has proved to be a member: its HELLO came with its proof. */
static void look_at_removal(struct link *link, struct bytes body) {
    uint64_t index;
    bool tells = link->state == LINK_PROOF && handshake_take_removal(body, &index) == ERROR_NONE;
    if (tells) link->peers->handlers.outside(link->peers->handlers.context, index);
}

bool take_refusal(struct link *link, struct bytes body) {
    look_at_removal(link, body);
    if (bytes_equal(body, bytes_of_text(came_too_early))) {
        if (link->purpose == LINK_SHARD) note_problem(link, "has not bootstrapped its cluster yet");
        peer_of(link)->status.fault = PEER_FAULT_NONE;
    } else {
        struct buffer text = {0};
        handshake_describe_refusal(body, &text);
        complain_of(link, text.data);
        buffer_clear(&text);
        if (bytes_equal(body, bytes_of_text(other_cluster)))
            peer_of(link)->status.fault = PEER_FAULT_FOREIGN;
    }
    link_close(link);
    return false;
}

/* Members dial an unreachable peer every second. */
bool peers_hear_other_cluster(const struct peers *peers) {
    enum { SILENCE_US = 3000 * 1000 };
    return peers->other_cluster_us != 0 && clock_us() - peers->other_cluster_us < SILENCE_US;
}
