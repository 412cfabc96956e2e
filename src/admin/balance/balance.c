/* balance.c: see balance.h. Every shard has a copy of the goal, which may be outdated. The goal's
 * number tells such a copy from the present one, so any data node can be polled. */
#include "src/admin/balance/balance.h"

#include <unistd.h>

#include "src/admin/terminal.h"

enum { SILENCE_MS = 60 * 1000, SETTLING_MS = 10 * 1000, REPORT_MS = 2000, POLL_US = 100 * 1000 };
enum { LEVEL_NEEDED = 25, WORDS_MAX = 72 };

struct session {
    const struct target *target;
    const struct view *view;
    const struct balance_goal *goal;
    size_t node; /* the one that is asked, as an index of the view */
    struct remote remote;
    const char *notice; /* the last one printed */
    long long number;   /* of the goal, once it is set */
};

/* --- Replies ---------------------------------------------------------------------------------- */

static const redisReply *field(const redisReply *map, const char *name) {
    static const redisReply absent;
    for (size_t i = 0; i + 1 < map->elements; i += 2)
        if (strcmp(map->element[i]->str ?: "", name) == 0) return map->element[i + 1];
    return &absent;
}

static const char *text_of(const redisReply *map, const char *name) {
    return field(map, name)->str ?: "";
}

static bool has(const redisReply *map, const char *name, const char *value) {
    return strcmp(text_of(map, name), value) == 0;
}

static double megabytes(const redisReply *map, const char *name) {
    return (double)field(map, name)->integer / 1e6;
}

static bool is_open(const redisReply *status) {
    return has(status, "state", "running") || has(status, "state", "waiting");
}

static bool lists(const redisReply *status, struct bytes id) {
    const redisReply *shards = field(status, "shards");
    for (size_t i = 0; i < shards->elements; i++)
        if (text_is(id, text_of(shards->element[i], "id"))) return true;
    return false;
}

/* --- Shards and nodes ------------------------------------------------------------------------- */

static struct bytes id_of(const struct session *session, size_t shard) {
    return text_part(session->view->shards[shard].line, "id");
}

static const char *name_of(const struct session *session, const char *id) {
    const struct view *view = session->view;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (!node->is_witness && text_is(id_of(session, node->shard), id)) return node->name;
    return id;
}

static bool is_drained(const struct session *session, size_t shard) {
    for (const char *const *id = session->goal->drained; id != NULL && *id != NULL; id++)
        if (text_is(id_of(session, shard), *id)) return true;
    return false;
}

/* A node that has missed the survey may have returned since. */
static bool select_node(struct session *session, size_t index) {
    const struct view *view = session->view;
    const struct node *node = &view->nodes[index];
    const struct answer *reporter = view->shards[view->home_shard].reporter;
    struct address address = node->answer != NULL ? node->answer->address : node->address;
    if (node->is_witness) return false;
    if (node->answer == NULL && (reporter == NULL || !answer_route(reporter, &address)))
        return false;
    remote_disconnect(&session->remote);
    session->remote.endpoint = target_endpoint(session->target, &address);
    session->node = index;
    return true;
}

static void select_next(struct session *session) {
    size_t count = session->view->node_count, last = session->node;
    for (size_t step = 1; step <= count; step++)
        if (select_node(session, (last + step) % count)) return;
    fail(request_advice(), "no data node has answered");
}

/* It begins with the shard that owns slot 0, which decides. */
static struct session begin(const struct target *target, const struct view *view,
                            const struct balance_goal *goal) {
    struct session session = {target, view, goal, .node = view->node_count - 1, .notice = ""};
    select_next(&session);
    return session;
}

static void notify(struct session *session, const char *notice) {
    if (strcmp(notice, session->notice) != 0) progress("%s", notice);
    session->notice = notice;
}

/* --- Requests --------------------------------------------------------------------------------- */

static const char *advice_for(const struct session *session, const char *reason) {
    if (strstr(reason, "EVICT") == NULL) return request_advice();
    if (session->goal->drained != NULL) return "raise maxmemory, or accept the loss with --evict";
    return "raise maxmemory, or balance by bytes. To accept the loss, use hamok-rebalance --evict";
}

/* How long it is worth asking other nodes, or asking again. */
static int64_t patience_ms(const struct remote *remote) {
    if (remote->failure >= FAILURE_PERMISSION) return 0;
    if (remote->failure != FAILURE_REFUSED || request_is_temporary(remote->error) ||
        strstr(remote->error, "has been forgotten") != NULL ||
        strncmp(remote->error, "INCOMPLETE ", 11) == 0)
        return SILENCE_MS;
    /* Shards that have just met, or have just been upgraded, need a moment to learn that. */
    static const char *const signs[] = {"upgrade", "UNIFY", "has not met", "Unknown node"};
    for (size_t i = 0; i < COUNT_OF(signs); i++)
        if (strstr(remote->error, signs[i]) != NULL) return SETTLING_MS;
    return 0;
}

/* NULL if the error contains `excuse`, which may be NULL. */
static const redisReply *call(struct session *session, const char *const *words,
                              const char *excuse) {
    struct remote *remote = &session->remote;
    int64_t since_ms = connection_now_ms();
    for (size_t failures = 1; remote_try(remote, words) == NULL; failures++) {
        if (excuse != NULL && strstr(remote->error, excuse) != NULL) return NULL;
        /* A witness that has missed the survey looks like a data node, but refuses us. */
        bool is_known = session->view->nodes[session->node].answer != NULL;
        if (!request_pause(since_ms + (is_known ? patience_ms(remote) : SILENCE_MS)))
            fail(remote->failure >= FAILURE_PERMISSION ? failure_advice(remote->failure)
                                                       : advice_for(session, remote->error),
                 "CLUSTER %s on %s: %s", words[1], remote_name(remote), remote->error);
        if (failures == 2 * session->view->node_count)
            notify(session, formatted("Waiting for %s: %s", remote_name(remote), remote->error));
        select_next(session);
    }
    return remote->reply;
}

typedef bool status_test(const struct session *session, const redisReply *status);

/* Gives each remaining shard that answers a few seconds to pass the test. */
static void await_shards(struct session *session, status_test *passes) {
    const struct view *view = session->view;
    int64_t deadline_ms = connection_now_ms() + SETTLING_MS;
    for (size_t i = 0; i < view->node_count; i++) {
        const struct shard *shard = &view->shards[view->nodes[i].shard];
        if (is_drained(session, view->nodes[i].shard) || !select_node(session, i)) continue;
        const redisReply *status;
        do
            status = remote_try(&session->remote, WORDS("CLUSTER", "REBALANCE", "STATUS"));
        while (status != NULL && !passes(session, status) && request_pause(deadline_ms));
        if (status != NULL) i = shard->first + shard->count - 1;
    }
    session->node = view->node_count - 1;
    select_next(session);
}

static bool knows_all(const struct session *session, const redisReply *status) {
    for (size_t shard = 0; shard < session->view->shard_count; shard++)
        if (session->view->shards[shard].reporter != NULL && !is_drained(session, shard) &&
            !lists(status, id_of(session, shard)))
            return false;
    return true;
}

static bool has_forgotten(const struct session *session, const redisReply *status) {
    for (const char *const *id = session->goal->drained; id != NULL && *id != NULL; id++)
        if (lists(status, bytes_of_text(*id))) return false;
    return true;
}

/* A goal would end without a new shard that the owner of slot 0 has yet to hear of. */
static const redisReply *send_goal(struct session *session, bool is_dry) {
    const struct balance_goal *goal = session->goal;
    balance_check_versions(session->view);
    await_shards(session, knows_all);
    const char *words[WORDS_MAX] = {"CLUSTER", goal->drained == NULL ? "REBALANCE" : "DRAIN"};
    size_t count = 2;
    for (const char *const *id = goal->drained; id != NULL && *id != NULL; id++)
        if (count < WORDS_MAX - 4) words[count++] = *id;
    if (goal->drained == NULL && goal->is_by_slots) words[count++] = "SLOTS";
    if (goal->evicts && count > 2) words[count++] = "EVICT";
    words[count++] = "WITHGOAL";
    if (is_dry) words[count] = "DRYRUN";
    return call(session, words, NULL);
}

/* --- Waiting ---------------------------------------------------------------------------------- */

static void report(struct session *session, const redisReply *status, int64_t *due_ms) {
    if (has(status, "state", "waiting")) {
        notify(session, formatted("Waiting: %s", text_of(status, "reason")));
    } else if (!has(status, "source", "") && connection_now_ms() >= *due_ms) {
        notify(session,
               formatted("Moving slots from %s to %s: %lld slots and %.1f MB so far",
                         name_of(session, text_of(status, "source")),
                         name_of(session, text_of(status, "target")),
                         field(status, "moved_slots")->integer, megabytes(status, "moved_bytes")));
        *due_ms = connection_now_ms() + REPORT_MS;
    }
}

/* The final status of that goal, or of a later one that has taken it over. A shard that has been
 * removed no longer learns of goals, and reports its own part as done. */
static const redisReply *await_end(struct session *session) {
    int64_t heard_ms = connection_now_ms(), due_ms = 0;
    for (;; usleep(POLL_US)) {
        const redisReply *status = call(session, WORDS("CLUSTER", "REBALANCE", "STATUS"), NULL);
        if (field(status, "goal")->integer >= session->number &&
            lists(status, id_of(session, session->view->nodes[session->node].shard))) {
            if (!is_open(status)) return status;
            report(session, status, &due_ms);
            heard_ms = connection_now_ms();
        } else if (connection_now_ms() < heard_ms + SILENCE_MS) {
            select_next(session);
        } else {
            fail(request_advice(), "no shard that answers knows goal %lld", session->number);
        }
    }
}

/* Only the state of our own goal says what has become of the request. */
static bool is_reached(const struct session *session, const redisReply *status) {
    const struct balance_goal *goal = session->goal;
    if (goal->drained != NULL && has_forgotten(session, status)) return true;
    if (!has(status, "state", "done") && !has(status, "state", "uneven")) return false;
    if (field(status, "goal")->integer == session->number) return true;
    return goal->drained == NULL && field(status, "rebalance")->integer == 1 &&
           (!goal->is_by_slots || has(status, "measure", "slots"));
}

static bool knows_end(const struct session *session, const redisReply *status) {
    long long number = field(status, "goal")->integer;
    return has_forgotten(session, status) &&
           (number > session->number || (number == session->number && !is_open(status)));
}

static _Noreturn void fail_goal(const struct session *session, const redisReply *status) {
    const char *what = session->goal->drained != NULL ? "drain" : "rebalance",
               *reason = text_of(status, "reason");
    if (has(status, "state", "failed"))
        fail(advice_for(session, reason), "the %s has failed: %s", what, reason);
    if (has(status, "state", "cancelled"))
        fail("to go on, repeat the command", "the %s was cancelled: %s", what, reason);
    fail("to go on, repeat the command", "another goal has replaced the %s", what);
}

/* --- The operations --------------------------------------------------------------------------- */

void balance_check_versions(const struct view *view) {
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node->level >= 0 && node->level < LEVEL_NEEDED)
            fail("finish the upgrade first, or use CLUSTER REBALANCE and CLUSTER DRAIN",
                 "%s does not run 0.25 yet", node->name);
}

void balance_check(const struct target *target, const struct view *view,
                   const struct balance_goal *goal) {
    struct session session = begin(target, view, goal);
    send_goal(&session, true);
    remote_clear(&session.remote);
}

void balance_show_plan(const struct target *target, const struct view *view,
                       const struct balance_goal *goal) {
    struct session session = begin(target, view, goal);
    const redisReply *plan = send_goal(&session, true), *shards = field(plan, "shards");
    bool is_by_slots = has(plan, "measure", "slots");
    for (size_t i = 0; i < shards->elements; i++) {
        const redisReply *shard = shards->element[i];
        long long share = field(shard, "share")->integer;
        progress("The shard of %s has %lld slots and %.1f MB, and %s",
                 name_of(&session, text_of(shard, "id")), field(shard, "slots")->integer,
                 megabytes(shard, "bytes"),
                 share == field(shard, is_by_slots ? "slots" : "bytes")->integer ? "would keep them"
                 : is_by_slots ? formatted("would end with %lld slots", share)
                               : formatted("would end with %.1f MB", megabytes(shard, "share")));
    }
    if (!has(plan, "reason", "")) progress("It would wait: %s", text_of(plan, "reason"));
    remote_clear(&session.remote);
}

void balance_start(const struct target *target, const struct view *view,
                   const struct balance_goal *goal) {
    struct session session = begin(target, view, goal);
    send_goal(&session, false);
    remote_clear(&session.remote);
}

const char *balance_run(const struct target *target, const struct view *view,
                        const struct balance_goal *goal) {
    struct session session = begin(target, view, goal);
    session.number = send_goal(&session, false)->integer;
    const redisReply *status = await_end(&session);
    long long evicted = field(status, "evicted_keys")->integer;
    if (field(status, "moved_slots")->integer > 0)
        progress("Moved %lld slots and %.1f MB", field(status, "moved_slots")->integer,
                 megabytes(status, "moved_bytes"));
    if (evicted > 0) progress("The cluster has evicted %lld keys meanwhile", evicted);
    if (!is_reached(&session, status)) fail_goal(&session, status);
    const char *reason =
        has(status, "state", "uneven") ? formatted("%s", text_of(status, "reason")) : NULL;
    await_shards(&session, knows_end);
    remote_clear(&session.remote);
    return reason;
}

bool balance_cancel(const struct target *target, const struct view *view) {
    struct session session = begin(target, view, &(struct balance_goal){});
    bool was_open = call(&session, WORDS("CLUSTER", "REBALANCE", "CANCEL"), "in progress") != NULL;
    remote_clear(&session.remote);
    return was_open;
}
