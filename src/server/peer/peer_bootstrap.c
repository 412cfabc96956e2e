/* peer_bootstrap.c: how a node that belongs to no cluster yet founds one with others, or joins one;
 * and what it is answered.
 *
 * A link of purpose FOUNDING carries ANSWER frames both ways until the cluster is founded, one of
 * purpose JOIN questions and answers (joining.h); an accepted one counts as unproved and ends when
 * no question comes.
 *
 * With --cluster, a peer's control link is the FOUNDING link. Its bulk link becomes a JOIN link
 * while that peer answers that it has a cluster. All such peers are asked at once, because any of
 * them may have been removed or be partitioned. */
#include <stdio.h>

#include "base/memory.h"
#include "src/server/config/bootstrap_plan.h"
#include "src/server/os/clock.h"
#include "src/server/peer/peers_internal.h"

static const double founding_seconds = 0.1;
static const double question_seconds = 5; /* an accepted FOUNDING link ends after such a silence */

static const double rejected_seconds = 1; /* before a rejected node asks to join again */
/* Members dial an unreachable peer every second, or every four if the connection times out. */
static const uint64_t claim_us = 5000L * 1000;
static const uint64_t rejection_us = 15000L * 1000; /* for which the log shows the last one */

struct guest {
    uint64_t began_us;
    uint64_t claimed_us; /* when a member of some cluster last dialled this node; 0: never */
    char claimant[INET6_ADDRSTRLEN];
    bool has_found_cluster;
    uint64_t rejected_us; /* 0: never */
    char rejection[JOINING_TEXT_SIZE];
    struct founding founding;
    uint64_t list_hash;
    bool decided;
    struct complaint missing;
    struct bootstrap_plan plans[RAFT_NODES_MAX]; /* by position; each precedes its node's answer */
    bool has_plan[RAFT_NODES_MAX];
};

static void set_timer(struct link *link, double seconds) {
    ev_timer_stop(link->peers->config.loop, &link->timer);
    ev_timer_set(&link->timer, seconds, 0);
    ev_timer_start(link->peers->config.loop, &link->timer);
}

void await_question(struct link *link) {
    set_timer(link, question_seconds);
}

/* --- joining ---------------------------------------------------------------------------------- */

static void ask_to_join(struct link *link) {
    struct buffer body = {0};
    const struct peers *peers = link->peers;
    const struct founding_address *via = &peers->config.list[link->position];
    struct joining_question question = {.self = {.port = peers->config.own.port},
                                        .via_port = via->port,
                                        .is_witness = peers->config.plan->is_of_witness};
    question.replaces_lost = CONFIG_IS_ON(peers->config.directives, RAFT_REPLACE_LOST);
    memcpy(question.self.host, peers->config.own.host, sizeof(question.self.host));
    memcpy(question.self.uuid, own(peers)->node, sizeof(question.self.uuid));
    memcpy(question.via_host, via->host, sizeof(question.via_host));
    joining_question_encode(&question, &body);
    send_text_frame(link, FRAME_JOIN, buffer_bytes(&body));
    buffer_clear(&body);
}

bool take_join(struct link *link, struct bytes body) {
    struct peers *peers = link->peers;
    struct joining_question question;
    if (!peers->founded || joining_question_decode(body, &question) != ERROR_NONE) {
        link_close(link);
        return false;
    }
    question.protocol = link->protocol;
    struct joining_answer answer = {.state = JOINING_REFUSED};
    if (is_at_host(link, question.self.host)) {
        peers->handlers.join_asked(peers->handlers.context, &question, &answer);
    } else {
        static const char refusal[] = "the cluster rejected this node: it ";
        char text[FOUNDING_TEXT_SIZE];
        complain_of_accepted(link, describe_other_host(link, question.self.host, text));
        snprintf(answer.text, sizeof(answer.text), "%s%.*s", refusal,
                 (int)(sizeof(answer.text) - sizeof(refusal)), text);
    }
    struct buffer out = {0};
    joining_answer_encode(&answer, &out);
    send_text_frame(link, FRAME_JOINED, buffer_bytes(&out));
    buffer_clear(&out);
    if (link->stream.fd >= 0) await_question(link);
    return link->stream.fd >= 0;
}

/* With --cluster the node keeps asking: an operator can admit it without a restart. */
static void note_rejection(struct link *link, const char *text) {
    struct guest *guest = link->peers->guest;
    guest->rejected_us = clock_us();
    snprintf(guest->rejection, sizeof(guest->rejection), "%s", text);
    complain(link->peers, &guest->missing, guest->rejection);
    set_timer(link, rejected_seconds);
}

/* A member that was asked would otherwise conclude that this node stopped before its admission. */
static void send_receipts(struct peers *peers) {
    for (uint32_t i = 0; i < peers->config.list_count; i++) {
        struct link *link = peers->config.joins ? &peers->peer[i].control : &peers->peer[i].bulk;
        if (link->purpose == LINK_JOIN && link->state == LINK_READY)
            send_text_frame(link, FRAME_JOINED, BYTES(""));
    }
}

bool take_joined(struct link *link, struct bytes body) {
    struct peers *peers = link->peers;
    struct joining_answer answer;
    bool is_sound = joining_answer_decode(body, &answer) == ERROR_NONE &&
                    (answer.state != JOINING_DONE ||
                     memcmp(answer.identity.node, own(peers)->node, IDENTITY_ID_SIZE) == 0);
    if (!is_sound || peers->guest->decided) {
        link_close(link);
        return false;
    }
    switch (answer.state) {
    case JOINING_WAITS:
        note_problem(link, "%s", answer.text);
        break;
    case JOINING_DONE:
        peers->guest->decided = true;
        send_receipts(peers);
        peers->handlers.founded(peers->handlers.context, &answer.identity);
        break;
    case JOINING_REFUSED:
        if (!peers->config.joins) {
            note_rejection(link, answer.text);
            break;
        }
        peers->guest->decided = true;
        peers->handlers.refused(peers->handlers.context, answer.text);
        break;
    }
    return link->stream.fd >= 0;
}

/* --- founding --------------------------------------------------------------------------------- */

static void send_answer(struct link *link) {
    struct founding_answer answer;
    founding_own_answer(own(link->peers), link->peers->guest->list_hash, &answer);
    struct buffer body = {0};
    founding_answer_encode(&answer, &body);
    send_text_frame(link, FRAME_ANSWER, buffer_bytes(&body));
    buffer_clear(&body);
}

bool take_plan(struct link *link, struct bytes body) {
    struct peers *peers = link->peers;
    if (link->accepted) {
        struct buffer text = {0};
        bootstrap_plan_encode(peers->config.plan, &text);
        send_text_frame(link, FRAME_PLAN, buffer_bytes(&text));
        buffer_clear(&text);
    } else if (bootstrap_plan_decode(body, &peers->guest->plans[link->position])) {
        peers->guest->has_plan[link->position] = true;
    } else {
        link_close(link);
    }
    return link->stream.fd >= 0;
}

/* A node that has completed the bootstrap may have restarted without its backup or with other
 * files. Then the plan that this node stored with its promise stays. */
static bool report_plans(struct peers *peers, const struct identity *identity) {
    struct guest *guest = peers->guest;
    guest->plans[guest->founding.self] = *peers->config.plan;
    for (uint32_t i = 0; i < guest->founding.count; i++) {
        if (i == guest->founding.self || !guest->founding.answered[i]) continue;
        if (guest->founding.answers[i].phase == IDENTITY_FOUNDED) return true;
    }
    return peers->handlers.planned(peers->handlers.context, identity, guest->plans);
}

static void set_join_link(struct peers *peers, uint32_t position, bool is_wanted) {
    struct link *link = &peers->peer[position].bulk;
    if (is_wanted == (link->purpose == LINK_JOIN)) return;
    link_reset(link);
    link_init(link, peers, is_wanted ? LINK_JOIN : LINK_BULK, position);
    if (!is_wanted) return;
    if (!peers->guest->has_found_cluster)
        peers->handlers.cluster_found(peers->handlers.context, &peers->config.list[position]);
    peers->guest->has_found_cluster = true;
    link_dial(link);
}

/* A claim is not authenticated, so it can only delay a bootstrap. A node that is alone in its list
 * has no other way to learn of a cluster: it listens first, and never forgets a claim. */
static bool is_claimed(const struct guest *guest) {
    return guest->claimed_us != 0 &&
           (guest->founding.count == 1 || clock_us() - guest->claimed_us < claim_us);
}

static bool is_held(const struct guest *guest) {
    bool listens = guest->founding.count == 1 && clock_us() - guest->began_us < claim_us;
    return listens || is_claimed(guest);
}

void guest_note_claim(struct link *link) {
    struct guest *guest = link->peers->guest;
    guest->claimed_us = clock_us();
    memcpy(guest->claimant, link->address, sizeof(guest->claimant));
}

static void decide(struct peers *peers) {
    if (peers->founded || peers->guest->decided) return;
    struct identity identity;
    char text[FOUNDING_TEXT_SIZE];
    struct founding *founding = &peers->guest->founding;
    founding->is_held = is_held(peers->guest);
    enum founding_decision decision = founding_decide(founding, &identity, text);
    for (uint32_t i = 0; i < founding->count; i++)
        set_join_link(peers, i, decision == FOUNDING_JOIN && founding_has_cluster(founding, i));
    bool goes_on = decision == FOUNDING_PREPARE || decision == FOUNDING_DONE;
    if (goes_on && !report_plans(peers, &identity)) {
        peers->guest->decided = true;
        return;
    }
    switch (decision) {
    case FOUNDING_WAITS:
    case FOUNDING_JOIN:
        return;
    case FOUNDING_PREPARE:
        peers->handlers.founded(peers->handlers.context, &identity);
        if (own(peers)->phase != IDENTITY_PREPARED) {
            peers->guest->decided = true; /* It could not be made durable. */
            return;
        }
        founding_note_prepared(&peers->guest->founding, &identity);
        decide(peers);
        return;
    case FOUNDING_DONE:
        peers->guest->decided = true;
        peers->handlers.founded(peers->handlers.context, &identity);
        return;
    case FOUNDING_REFUSED:
        peers->guest->decided = true;
        peers->handlers.refused(peers->handlers.context, text);
        return;
    }
}

/* Whoever asks decides for itself; here it is only told. */
static void look_at_question(struct link *link, const struct founding_answer *question) {
    struct peers *peers = link->peers;
    if (peers->founded) return; /* Its time runs: one answer is enough for it. */
    if (question->list_hash != peers->guest->list_hash) {
        complain_of_accepted(link,
                             "has a different --cluster list: use the same list on all nodes");
    }
    await_question(link);
}

bool take_answer(struct link *link, struct bytes body) {
    struct founding_answer answer;
    if (founding_answer_decode(body, &answer) != ERROR_NONE) {
        link_close(link);
        return false;
    }
    struct peers *peers = link->peers;
    if (link->accepted) { /* a question: ours is the answer */
        look_at_question(link, &answer);
        send_answer(link);
        return link->stream.fd >= 0;
    }
    if (peers->founded) return true;
    founding_note_answer(&peers->guest->founding, link->position, &answer);
    decide(peers);
    return link->stream.fd >= 0;
}

void guest_forget_answer(struct peers *peers, uint32_t position) {
    founding_forget_answer(&peers->guest->founding, position);
    peers->guest->has_plan[position] = false;
}

/* --- asking ----------------------------------------------------------------------------------- */

static void ask_to_found(struct link *link) {
    if (!link->peers->guest->has_plan[link->position]) send_text_frame(link, FRAME_PLAN, BYTES(""));
    if (link->stream.fd >= 0) send_answer(link);
}

void ask_as_guest(struct link *link) {
    if (link->purpose == LINK_JOIN)
        ask_to_join(link);
    else
        ask_to_found(link);
    if (link->stream.fd >= 0 && link->state == LINK_READY) set_timer(link, founding_seconds);
}

static void log_waiting_to_join(struct peers *peers, const struct peer *peer) {
    struct guest *guest = peers->guest;
    char text[FOUNDING_TEXT_SIZE];
    bool is_closed = strncmp(peer->problem, "can't connect", strlen("can't connect")) == 0;
    snprintf(text, sizeof(text), "waiting for admission by %s:%u: %s%s", peer->status.host,
             peer->status.port, peer->problem[0] == '\0' ? "no response yet" : peer->problem,
             is_closed ? "; check that it is running, and its bind and raft-secret" : "");
    bool is_rejected = guest->rejected_us != 0 && clock_us() - guest->rejected_us < rejection_us;
    complain(peers, &guest->missing, is_rejected ? guest->rejection : text);
}

static void log_waiting_to_bootstrap(struct peers *peers) {
    struct guest *guest = peers->guest;
    const char *problems[RAFT_NODES_MAX];
    char text[FOUNDING_TEXT_SIZE];
    for (uint32_t i = 0; i < guest->founding.count; i++)
        problems[i] = peers->peer[i].problem;
    if (!founding_describe(&guest->founding, problems, text)) {
        if (guest->founding.prepared || !is_claimed(guest)) return;
        snprintf(text, sizeof(text),
                 "not bootstrapping, because a node at %s has this address as a member of its "
                 "cluster: restart this node with all members in --cluster, or after that cluster "
                 "is stopped",
                 guest->claimant);
    }
    complain(peers, &guest->missing, text);
}

const char *peers_waiting_reason(const struct peers *peers) {
    return peers->guest->missing.text;
}

void guest_look(struct peers *peers) {
    if (!peers->config.joins) decide(peers);
    if (peers->guest->decided || peers->founded) return;
    for (uint32_t i = 0; i < peers->config.list_count; i++) {
        if (!peers->config.joins && peers->peer[i].bulk.purpose != LINK_JOIN) continue;
        log_waiting_to_join(peers, &peers->peer[i]);
        return;
    }
    log_waiting_to_bootstrap(peers);
}

/* --- life ------------------------------------------------------------------------------------- */

static void dial_as_guest(struct peers *peers, uint32_t position, enum link_purpose purpose) {
    struct peer *peer = &peers->peer[position];
    peer->used = true;
    link_init(&peer->control, peers, purpose, position);
    link_init(&peer->bulk, peers, LINK_BULK, position);
    link_dial(&peer->control);
}

static void begin_founding(struct peers *peers, const struct peers_config *config) {
    peers->guest->began_us = clock_us();
    peers->self = config->list_self;
    peers->guest->list_hash = founding_list_hash(config->list, config->list_count);
    peers->guest->founding =
        (struct founding){.count = config->list_count, .self = config->list_self};
    memcpy(peers->guest->founding.list, config->list, sizeof(peers->guest->founding.list));
    memcpy(peers->guest->founding.node, config->identity->node, IDENTITY_ID_SIZE);
    peers->guest->founding.initial = config->identity->initial;
    if (config->identity->phase == IDENTITY_PREPARED) {
        founding_note_prepared(&peers->guest->founding, config->identity);
    }
    for (uint32_t i = 0; i < config->list_count; i++) {
        set_address(peers, i, config->list[i].host, config->list[i].port);
        if (i == peers->self) continue;
        dial_as_guest(peers, i, LINK_FOUNDING);
    }
}

static void begin_joining(struct peers *peers) {
    peers->self = RAFT_NODES_MAX;
    set_address(peers, 0, peers->config.list[0].host, peers->config.list[0].port);
    dial_as_guest(peers, 0, LINK_JOIN);
}

void guest_create(struct peers *peers) {
    peers->guest = memory_allocate_zeroed(sizeof(*peers->guest));
}

void guest_destroy(struct peers *peers) {
    memory_release(peers->guest);
}

void guest_begin(struct peers *peers, const struct peers_config *config) {
    if (config->joins)
        begin_joining(peers);
    else
        begin_founding(peers, config);
}
