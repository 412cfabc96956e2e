/* survey.c: see survey.h. */
#include "src/admin/survey.h"

#include <stdio.h>
#include <time.h>

#include "base/printable.h"
#include "src/admin/core/text.h"
#include "src/admin/core/verdict.h"
#include "src/admin/terminal.h"

/* The other nodes get less time than a seed, whose login may have waited for an election. */
enum { SEED_TIMEOUT_MS = 1500, OTHER_TIMEOUT_MS = 1200, REFRESH_TIMEOUT_MS = 300 };
enum { ADDRESSES_MAX = 2048, LEVEL_OLDEST = 24 };

/* An answer needs only the first two. */
enum step { STEP_INFO, STEP_STATUS, STEP_SETTINGS, STEP_CLUSTER_NODES, STEP_DONE };

static const char *const *const requests[] = {
    [STEP_INFO] =
        WORDS("INFO", "server", "memory", "persistence", "replication", "cluster", "raft"),
    [STEP_STATUS] = WORDS("RAFT", "STATUS"),
    /* Node settings that should be equal, and the ports for answer_route(). None is a secret.
     * maxmemory is not compared, because a percentage gives each machine its own value. */
    [STEP_SETTINGS] =
        WORDS("CONFIG", "GET", "client-output-buffer-limit", "maxclients", "maxmemory-clients",
              "min-replicas-to-write", "port-mode", "raft-fsync", "raft-history", "raft-read-mode",
              "replica-serve-stale-data", "save", "sentinel-master-name", "timeout",
              "tls-auth-clients", "cluster-client-port", "standalone-port", "tls-port"),
    [STEP_CLUSTER_NODES] = WORDS("CLUSTER", "NODES"),
};

/* The arrays have the indexes of the view's answers. */
struct survey {
    const struct target *target;
    struct view view;
    struct connection *connections[ADDRESSES_MAX];
    enum step steps[ADDRESSES_MAX];
    bool is_refresh, ends_early, has_data_node;
};

static void ask(struct survey *survey, const struct address *address, int timeout_ms) {
    size_t count = survey->view.answer_count;
    for (size_t i = 0; i < count; i++)
        if (address_equal(&survey->view.answers[i].address, address)) return;
    if (count == ADDRESSES_MAX) return;
    struct endpoint endpoint = target_endpoint(survey->target, address);
    view_add_answer(&survey->view, address)->has_tls = endpoint.tls != NULL;
    survey->connections[count] = connection_open(&endpoint, timeout_ms);
    connection_send_words(survey->connections[count], requests[STEP_INFO]);
}

/* The view's answers may move. */
static void ask_named_nodes(struct survey *survey, const struct answer *answer) {
    struct buffer routes = {0};
    answer_list_routes(answer, &routes);
    for (size_t at = 0; at < routes.size; at += sizeof(struct address))
        ask(survey, (const struct address *)(routes.data + at), OTHER_TIMEOUT_MS);
    buffer_clear(&routes);
}

static void store(struct answer *answer, enum step step, const redisReply *reply) {
    struct buffer *const buffers[] = {&answer->info, &answer->status, &answer->settings,
                                      &answer->cluster_nodes};
    struct buffer *out = buffers[step];
    out->size = 0;
    if (reply->type == REDIS_REPLY_STRING) buffer_append(out, reply->str, reply->len);
    for (size_t i = 0; reply->type == REDIS_REPLY_ARRAY && i < reply->elements; i++) {
        printable_append(out, bytes_of(reply->element[i]->str, reply->element[i]->len));
        buffer_append_byte(out, i % 2 == 0 ? ':' : '\n');
    }
}

/* A failure of an optional step, or of the refresh, leaves the answer as it is. */
static void finish(struct survey *survey, size_t index, enum failure failure, const char *error) {
    struct answer *answer = &survey->view.answers[index];
    bool is_needed = survey->steps[index] <= STEP_STATUS;
    survey->steps[index] = STEP_DONE;
    if (survey->is_refresh) return;
    answer->failure = is_needed ? failure : FAILURE_NONE;
    if (answer->failure != FAILURE_NONE) {
        snprintf(answer->error, sizeof(answer->error), "%s", error);
        return;
    }
    survey->has_data_node |= answer_number(answer, "raft_serves") == 1;
    ask_named_nodes(survey, answer);
}

static void handle(struct survey *survey, size_t index, const redisReply *reply) {
    struct answer *answer = &survey->view.answers[index];
    enum step step = survey->steps[index];
    if (reply->type != REDIS_REPLY_ERROR) {
        store(answer, step, reply);
    } else if (step <= STEP_STATUS) {
        finish(survey, index, failure_of_error_reply(bytes_of(reply->str, reply->len)), reply->str);
        return;
    }
    enum step last = survey->is_refresh                            ? STEP_STATUS
                     : answer_number(answer, "cluster_shards") > 1 ? STEP_CLUSTER_NODES
                                                                   : STEP_SETTINGS;
    /* CLUSTER NODES may wait for a leader. */
    if (step == STEP_SETTINGS && step != last) ask_named_nodes(survey, answer);
    if (answer_field(&survey->view.answers[index], "hamok_version").size == 0)
        finish(survey, index, FAILURE_FOREIGN, "this is not the client port of a Hamok node");
    else if (step == last)
        finish(survey, index, FAILURE_NONE, "");
    else
        connection_send_words(survey->connections[index], requests[++survey->steps[index]]);
}

/* Returns whether it waits for more. */
static bool take_replies(struct survey *survey, size_t index) {
    struct connection *connection = survey->connections[index];
    const redisReply *reply;
    while (survey->steps[index] != STEP_DONE && (reply = connection_take(connection)) != NULL)
        handle(survey, index, reply);
    if (survey->steps[index] != STEP_DONE && connection_failure(connection) != FAILURE_NONE)
        finish(survey, index, connection_failure(connection), connection_error(connection));
    return survey->steps[index] != STEP_DONE;
}

static void await_answers(struct survey *survey) {
    for (;;) {
        struct connection *waiting[ADDRESSES_MAX];
        size_t count = 0;
        for (size_t i = 0; i < survey->view.answer_count; i++)
            if (take_replies(survey, i)) waiting[count++] = survey->connections[i];
        if (count == 0 || (survey->ends_early && survey->has_data_node)) return;
        connection_poll(waiting, count, -1);
    }
}

/* If a node has just hung, the first answers are older than the others' knowledge of that. */
static void refresh(struct survey *survey) {
    const struct view *view = &survey->view;
    for (size_t i = 0; i < view->answer_count; i++)
        survey->is_refresh |= view->answers[i].failure == FAILURE_TIMEOUT;
    for (size_t i = 0; i < view->answer_count && survey->is_refresh; i++) {
        if (view->answers[i].failure != FAILURE_NONE) continue;
        survey->steps[i] = STEP_INFO;
        connection_set_timeout(survey->connections[i], REFRESH_TIMEOUT_MS);
        connection_send_words(survey->connections[i], requests[STEP_INFO]);
    }
    await_answers(survey);
}

static struct view run(const struct target *target, bool ends_early) {
    struct survey survey = {.target = target, .ends_early = ends_early};
    for (size_t i = 0; i < target->seed_count; i++)
        ask(&survey, &target->seeds[i], SEED_TIMEOUT_MS);
    await_answers(&survey);
    if (!ends_early) refresh(&survey);
    for (size_t i = 0; i < survey.view.answer_count; i++)
        connection_close(survey.connections[i]);
    view_build(&survey.view, time(NULL));
    return survey.view;
}

struct view survey(const struct target *target) {
    static struct view view; /* reachable for a leak checker */
    view = run(target, false);
    /* The exit status is 2, because for `hamok status` 1 would mean that the cluster serves. */
    for (const struct node *node = view.nodes; node < view.nodes + view.node_count; node++)
        if (node->level >= 0 && node->level < LEVEL_OLDEST)
            misuse("upgrade all nodes to 0.24, and remove raft-peer-protocol from their "
                   "configuration. Until then, use the tools of 0.24",
                   "%s works at a feature level below %d", node->name, LEVEL_OLDEST);
    return view;
}

/* A single node whose files were deleted still serves reads, from the only copy of the data. */
static bool serves_reads(const struct view *view, const struct node *node) {
    return node->serves || (view->node_count == 1 && text_contains(node->trouble, "were deleted"));
}

struct address survey_data_node(const struct target *target, bool must_serve) {
    struct view view = run(target, true);
    const struct node *node = view_data_node(&view);
    if (node == NULL || (must_serve && node->answer != NULL && !serves_reads(&view, node)))
        survey_fail(&view);
    struct address address = node->answer != NULL ? node->answer->address : node->address;
    view_clear(&view);
    return address;
}

void survey_fail(const struct view *view) {
    static struct verdict verdict; /* reachable for a leak checker */
    verdict = verdict_of(view);
    const struct finding *worst = &verdict.findings[0];
    if (verdict.exit_status == 0)
        fail("connect to a data node, or run: hamok status", "no suitable node has answered");
    fail(worst->next, "%s: %s", verdict.lead, worst->text);
}
