/* subscriptions.c: what this node's clients listen to, where the log does not say it yet: planned
 * when their commands are parsed, and answered while this node, alone, reads its log. */
#include <stdio.h>

#include "base/memory.h"
#include "base/table.h"
#include "src/replica/session/rights.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/session/slot_checks.h"
#include "storages/core/acl/users.h"
#include "storages/core/ledgers/ledgers.h"
#include "storages/core/subscribers/emitter.h"

/* --- ahead of the log ---------------------------------------------------------------------------
 */

/* Whether a RESP2 client may still send ordinary commands is decided when they are parsed, before
 * the subscriptions in front of them are applied: so the session plans ahead which ones it has. */

struct plan {
    uint64_t applied_at; /* session.queue.popped when the last command that asked for it runs */
    uint32_t size;
    char name[];
};

static struct bytes planned_key(const void *entry) {
    const struct plan *plan = entry;
    return bytes_of(plan->name, plan->size);
}

/* With its place in the table. */
static size_t plan_bytes(const struct plan *plan) {
    return memory_round_up(sizeof(*plan) + plan->size) + 2 * sizeof(void *);
}

static void plans_clear(struct session *session, struct table **plans) {
    if (*plans == NULL) return;
    for (uint32_t i = 0; i < table_size(*plans); i++)
        session->memory.topic_bytes -= plan_bytes(table_at(*plans, i));
    uint64_t all = UINT64_MAX;
    (void)table_release_some(*plans, &all);
    table_destroy(*plans);
    *plans = NULL;
}

void session_forget_plans(struct session *session) {
    for (int kind = 0; kind < TOPIC_KINDS; kind++)
        plans_clear(session, &session->topics_planned[kind]);
    session->subscriptions = 0;
}

static struct plan *plan_open(struct replica *replica, struct session *session,
                              struct table **plans, struct bytes name) {
    if (*plans == NULL) *plans = table_create(planned_key, replica->config.hash_seed);
    struct plan *plan = table_get(*plans, name);
    if (plan != NULL) return plan;
    plan = memory_allocate(sizeof(*plan) + name.size);
    plan->size = (uint32_t)name.size;
    if (name.size > 0) memcpy(plan->name, name.data, name.size);
    (void)table_add(*plans, plan);
    session->memory.topic_bytes += plan_bytes(plan);
    return plan;
}

static void plan_remove(struct session *session, struct table *plans, struct bytes name) {
    uint32_t position = plans == NULL ? TABLE_NONE : table_find(plans, name);
    if (position == TABLE_NONE) return;
    session->memory.topic_bytes -= plan_bytes(table_at(plans, position));
    memory_release(table_remove(plans, position));
}

bool command_begins_subscription(const struct command *command) {
    return (command->flags & COMMAND_SUBSCRIBES) != 0 && !emitter_subscribing(command).ends;
}

uint32_t session_subscriptions(const struct session *session, enum topic_kind kind) {
    const struct table *plans = session->topics_planned[kind];
    return plans == NULL ? 0 : table_size(plans);
}

struct bytes session_planned_topic(const struct session *session, enum topic_kind kind,
                                   uint32_t index) {
    return planned_key(table_at(session->topics_planned[kind], index));
}

bool session_has_planned(const struct session *session, enum topic_kind kind, struct bytes name) {
    const struct table *plans = session->topics_planned[kind];
    return plans != NULL && table_get(plans, name) != NULL;
}

bool session_may_hear_all(const struct session *session, const struct user *user) {
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        const struct table *plans = session->topics_planned[kind];
        for (uint32_t i = 0; i < session_subscriptions(session, (enum topic_kind)kind); i++)
            if (!user_may_hear(user, planned_key(table_at(plans, i)), kind == TOPIC_PATTERN))
                return false;
    }
    return true;
}

void session_plan_topics(struct replica *replica, struct session *session,
                         const struct request *request) {
    struct subscribing subscribing = emitter_subscribing(request->command);
    /* It will be refused, as in Redis. */
    if (subscribing.kind == TOPIC_SHARDED && !subscribing.ends && request->in_group) return;
    struct table **plans = &session->topics_planned[subscribing.kind];
    if (subscribing.ends && request->count == 1) plans_clear(session, plans);
    for (uint32_t i = 1; i < request->count; i++) {
        if (subscribing.ends)
            plan_remove(session, *plans, request->args[i]);
        else
            plan_open(replica, session, plans, request->args[i])->applied_at =
                session->queue.popped + session->queue.count + 1;
    }
    if (!subscribing.ends) session->subscribed_ever = true;
    /* It was queued in MULTI, or sent to its channel's shard, before the removal. */
    if (!subscribing.ends && replica_shard_is_removed(replica))
        session_end_subscriber(replica, session);
    session->subscriptions = 0;
    for (int kind = 0; kind < TOPIC_KINDS; kind++)
        session->subscriptions += session_subscriptions(session, kind);
}

static struct ledger_holder subscriber_of(struct replica *replica, const struct session *session) {
    return ledgers_subscriber_of(storages_ledgers(replica->storages),
                                 (struct ledger_holder){replica->proposer.origin, session->id});
}

bool session_is_subscriber(struct replica *replica, const struct session *session) {
    struct ledger_holder id = subscriber_of(replica, session);
    return emitter_has_subscriber(storages_emitter(replica->storages), id.origin, id.client);
}

bool session_adopt_topics(struct replica *replica, struct session *session) {
    const struct emitter *emitter = storages_emitter(replica->storages);
    struct ledger_holder id = subscriber_of(replica, session);
    struct bytes name;
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        for (uint32_t i = 0; emitter_subscription_at(emitter, id.origin, id.client, kind, i, &name);
             i++) {
            if (!replica_user_may_hear(replica, session->user, name, kind == TOPIC_PATTERN))
                return false;
            plan_open(replica, session, &session->topics_planned[kind], name)->applied_at = 0;
            session->subscriptions++;
            session->subscribed_ever = true;
        }
    }
    return true;
}

void session_unplan_sharded(struct session *session, struct bytes channel) {
    struct table *plans = session->topics_planned[TOPIC_SHARDED];
    const struct plan *plan = plans == NULL ? NULL : table_get(plans, channel);
    /* A later SSUBSCRIBE is in flight, and the slot may be back by then. Its apply decides. */
    if (plan == NULL || plan->applied_at > session->queue.popped) return;
    plan_remove(session, plans, channel);
    session->subscriptions--;
}

bool session_unplan_refused(struct replica *replica, struct session *session,
                            const struct request *request) {
    if ((request->command->flags & COMMAND_SUBSCRIBES) == 0) return true;
    if (request->in_group) return false;
    /* Of these commands, only SSUBSCRIBE and SUNSUBSCRIBE have a slot. */
    for (uint32_t i = 1; i < request->count; i++) {
        if (emitter_has_subscription(storages_emitter(replica->storages), replica->proposer.origin,
                                     session->id, TOPIC_SHARDED, request->args[i]))
            return false;
        session_unplan_sharded(session, request->args[i]);
    }
    return true;
}

struct verdict refuse_subscriber(struct replica *replica, const struct command *command) {
    (void)snprintf(replica->refusal_text, sizeof(replica->refusal_text),
                   "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / "
                   "RESET are allowed in this context",
                   command->name);
    return verdict_refuse(REASON_NOT_ALLOWED, replica->refusal_text);
}

/* --- while the log is read ----------------------------------------------------------------------
 */

/* A Redis that loads lets clients subscribe and publish. So does a node that is alone: all who can
 * hear or publish anything are its own clients. They do it in storages of their own, of which
 * nothing but the subscriptions is kept. In a cluster a subscriber hears, and is counted by, others
 * as soon as it is confirmed: so there that waits until the node serves. A node in cluster mode may
 * be a shard, whose channels have subscribers and publishers on other shards. */
bool subscriptions_are_early(const struct replica *replica) {
    bool loads = replica->state == REPLICA_FOUNDING || replica->state == REPLICA_RECOVERING;
    return loads && replica->config.is_alone && !replica->config.expects_cluster_mode;
}

void subscriptions_run_early(struct replica *replica, struct command_call *call,
                             struct buffer *own) {
    if (replica->early == NULL) replica->early = storages_create(replica->config.hash_seed);
    call->storages = replica->early;
    storages_run(call);
    replica->has_published_early |= call->command->id == ID_PUBLISH;
    struct letter letter;
    while (outbox_take(storages_outbox(replica->early), &letter)) {
        struct session *session = replica_find_session(replica, letter.client);
        CHECK(session != NULL); /* Who goes is forgotten. */
        struct reply reply = {.out = letter.client == call->client ? own : &session->output,
                              .protocol = session->protocol};
        letter_reply(&reply, &letter);
        session_mark_dirty(replica, session);
    }
}

void subscriptions_forget_early(struct replica *replica, const struct session *session) {
    if (replica->early == NULL) return;
    emitter_remove_client(storages_emitter(replica->early), 0, session->id);
}

/* They were confirmed already. */
static void put_into_log(struct replica *replica, struct session *session, struct bytes name,
                         const struct table *plans) {
    uint32_t count = plans == NULL ? 0 : table_size(plans);
    if (count == 0) return;
    struct bytes *args = memory_allocate((count + 1) * sizeof(struct bytes));
    args[0] = name;
    for (uint32_t i = 0; i < count; i++)
        args[i + 1] = planned_key(table_at(plans, i));
    struct request request = {.command = command_find(replica->config.registry, name),
                              .args = args,
                              .count = count + 1,
                              .db = session->db,
                              .protocol = session->protocol,
                              .silent = true};
    session_write(replica, session, &request);
    memory_release(args);
}

void subscriptions_end_early(struct replica *replica) {
    static const char *const names[] = {[TOPIC_CHANNEL] = "subscribe",
                                        [TOPIC_PATTERN] = "psubscribe",
                                        [TOPIC_SHARDED] = "ssubscribe"};
    /* Who subscribed to one of several nodes has waited for its log, and begins to wait for a
     * leader now. */
    if (replica->proposer.open != NULL) replica->proposer.open->opened_us = replica->now.now_us;
    if (replica->early == NULL) return;
    storages_destroy(replica->early);
    replica->early = NULL;
    bool is_alone = replica->state == REPLICA_RUNNING && raft_members(replica->raft)->count == 1;
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        if (session->subscriptions == 0) continue;
        if (is_alone) {
            for (int kind = 0; kind < TOPIC_KINDS; kind++)
                put_into_log(replica, session, bytes_of_text(names[kind]),
                             session->topics_planned[kind]);
        } else {
            session_end_subscriber(replica, session);
        }
    }
}
