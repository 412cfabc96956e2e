/* survey.c: see survey.h. */
#include "src/admin/survey.h"

#include <stdio.h>
#include <time.h>

#include "base/printable.h"
#include "src/admin/core/text.h"
#include "src/admin/core/verdict.h"
#include "src/admin/terminal.h"

/* The other nodes get less time than a seed, whose login may have waited for an election. */
enum { SEED_TIMEOUT_MS = 1500, OTHER_TIMEOUT_MS = 1200, REFRESH_TIMEOUT_MS = 450 };
enum { FURTHER_ANSWERS_MS = 1000, ADDRESSES_MAX = 2048, LEVEL_OLDEST = 24 };

/* In the order in which they are sent. A set of steps is a mask of 1 << step. */
enum step { INFO, STATUS, HEALTH, SETTINGS, KEYSPACE, CLUSTER_NODES, REBALANCE, PROBE, STEP_COUNT };

static const char *const *const requests[] = {
    [INFO] = WORDS("INFO", "server", "memory", "persistence", "replication", "cluster", "raft",
                   "search"),
    [STATUS] = WORDS("RAFT", "STATUS"),
    [HEALTH] = WORDS("RAFT", "HEALTH"),
    /* The node settings that should be equal, and the ports for view_next_replica(). */
    [SETTINGS] = WORDS("CONFIG", "GET", "@shared", "cluster-client-port", "standalone-port"),
    [KEYSPACE] = WORDS("INFO", "keyspace"),
    [CLUSTER_NODES] = WORDS("CLUSTER", "NODES"),
    [REBALANCE] = WORDS("CLUSTER", "REBALANCE", "STATUS"),
    [PROBE] = WORDS("RAFT", "HEALTH"),
};

/* The first two only choose a node. A glance suffices as a rule, and leaves no refused command in
 * the ACL log of an application's user. */
enum depth { GLANCE, CLOSE, FULL };

static const unsigned first_steps[] = {[GLANCE] = 1u << INFO,
                                       [CLOSE] = 1u << INFO | 1u << STATUS | 1u << HEALTH,
                                       [FULL] = 1u << INFO | 1u << STATUS | 1u << HEALTH |
                                                1u << SETTINGS};

struct visit {
    struct connection *connection;
    unsigned awaited; /* the steps whose replies are outstanding */
    bool lists_ips;   /* the other addresses of its name have yet to be asked */
};

/* `visits` has the indexes of the view's answers. */
struct survey {
    const struct target *target;
    struct view view;
    struct visit visits[ADDRESSES_MAX];
    enum depth depth;
    bool is_refresh;
    int64_t deadline_ms; /* 0 for none */
};

static void send_steps(struct visit *visit, unsigned steps) {
    visit->awaited |= steps;
    for (enum step step = INFO; step < STEP_COUNT; step++)
        if ((steps & 1u << step) != 0) connection_send_words(visit->connection, requests[step]);
}

/* The view's answers may move. */
static void ask(struct survey *survey, const struct address *address, bool is_seed) {
    size_t count = survey->view.answer_count;
    for (size_t i = 0; i < count; i++) {
        const struct address *asked = &survey->view.answers[i].address;
        if (address_equal(asked, address) &&
            (address->ip[0] == '\0' || strcmp(asked->ip, address->ip) == 0))
            return;
    }
    if (count == ADDRESSES_MAX) return;
    struct endpoint endpoint = target_endpoint(survey->target, address);
    struct answer *answer = view_add_answer(&survey->view, address);
    answer->has_tls = endpoint.tls != NULL;
    answer->is_seed = is_seed;
    struct visit *visit = &survey->visits[count];
    visit->connection = connection_open(&endpoint, is_seed ? SEED_TIMEOUT_MS : OTHER_TIMEOUT_MS);
    visit->lists_ips = is_seed && (survey->target->setup == NULL || survey->target->is_chosen);
    send_steps(visit, first_steps[survey->depth]);
}

/* One name may stand for several machines, even of different clusters. */
static void ask_other_ips(struct survey *survey, struct visit *visit) {
    size_t count = connection_ip_count(visit->connection);
    for (size_t i = 1; i < count; i++) {
        struct address address = connection_ip(visit->connection, i);
        ask(survey, &address, true);
    }
    visit->lists_ips = count == 0;
}

static void ask_named_nodes(struct survey *survey, size_t index) {
    struct buffer routes = {0};
    answer_list_routes(&survey->view.answers[index], &routes);
    for (size_t at = 0; at < routes.size; at += sizeof(struct address))
        ask(survey, (const struct address *)(routes.data + at), false);
    buffer_clear(&routes);
}

static void append_scalar(struct buffer *out, const redisReply *reply) {
    if (reply->type == REDIS_REPLY_INTEGER) buffer_append_format(out, "%lld", reply->integer);
    if (reply->type == REDIS_REPLY_STRING || reply->type == REDIS_REPLY_STATUS)
        printable_append(out, bytes_of(reply->str, reply->len));
}

/* As lines "name:value". The elements of a list are separated by tabs. */
static void append_map(struct buffer *out, const redisReply *map) {
    for (size_t i = 0; i < map->elements; i++) {
        const redisReply *item = map->element[i];
        append_scalar(out, item);
        for (size_t k = 0; k < item->elements; k++) {
            if (k > 0) buffer_append_byte(out, '\t');
            append_scalar(out, item->element[k]);
        }
        buffer_append_byte(out, i % 2 == 0 ? ':' : '\n');
    }
}

static void store(struct answer *answer, enum step step, const redisReply *reply) {
    struct buffer *const buffers[] = {
        [INFO] = &answer->info,          [STATUS] = &answer->status,
        [HEALTH] = &answer->health,      [SETTINGS] = &answer->settings,
        [KEYSPACE] = &answer->keyspace,  [CLUSTER_NODES] = &answer->cluster_nodes,
        [REBALANCE] = &answer->rebalance};
    struct buffer *out = buffers[step];
    out->size = 0;
    if (reply->type == REDIS_REPLY_STRING) buffer_append(out, reply->str, reply->len);
    if (step != HEALTH) append_map(out, reply);
    for (size_t i = 0; step == HEALTH && i < reply->elements; i++) {
        append_map(out, reply->element[i]);
        buffer_append_byte(out, FINDING_END);
    }
}

/* What to ask once INFO has arrived. With several shards, INFO keyspace may wait for the others. */
static unsigned further_steps(const struct answer *answer) {
    if (answer_number(answer, "cluster_shards") <= 1) return 1u << KEYSPACE;
    bool leads = answer_has(answer, "raft_role", "leader");
    return 1u << CLUSTER_NODES | (leads ? 1u << REBALANCE : 0);
}

/* A node holds a login back until it knows its users. Without one, it still replies with an error,
 * which may name its state. */
static void record_start(struct answer *answer, struct bytes reply) {
    answer->failure = FAILURE_STARTING;
    answer->awaits_bootstrap = text_skip(&reply, "LOADING bootstrapping");
    answer->awaits_admission = text_skip(&reply, "LOADING joining");
    snprintf(answer->error, sizeof(answer->error), "%s",
             answer->awaits_bootstrap ? "it waits for the bootstrap"
             : answer->awaits_admission
                 ? "it has no data, and waits to be admitted"
                 : "it runs, but checks no login until it has its data and a leader");
}

/* Only INFO and RAFT STATUS are needed. To choose a node, the user need not be allowed the latter.
 */
static void fail_step(struct survey *survey, size_t index, enum step step, enum failure failure,
                      const char *error) {
    bool is_excused = survey->depth != FULL && failure == FAILURE_PERMISSION;
    if (survey->is_refresh || step > STATUS || (step == STATUS && is_excused)) return;
    struct answer *answer = &survey->view.answers[index];
    answer->failure = failure;
    snprintf(answer->error, sizeof(answer->error), "%s", error);
    if (strncmp(error, "LOADING ", 8) == 0) record_start(answer, bytes_of_text(error));
    survey->visits[index].awaited = 0;
}

static void handle(struct survey *survey, size_t index, enum step step, const redisReply *reply) {
    struct answer *answer = &survey->view.answers[index];
    struct visit *visit = &survey->visits[index];
    bool is_error = reply->type == REDIS_REPLY_ERROR;
    if (step == PROBE) {
        record_start(answer, bytes_of(reply->str, reply->len));
        return;
    }
    if (is_error)
        fail_step(survey, index, step, failure_of_error_reply(bytes_of(reply->str, reply->len)),
                  reply->str);
    else
        store(answer, step, reply);
    if (survey->is_refresh || answer->failure > FAILURE_NOT_ASKED) return;
    if (step == INFO && answer_field(answer, "hamok_version").size == 0) {
        fail_step(survey, index, step, FAILURE_FOREIGN,
                  "this is not the client port of a Hamok node");
        return;
    }
    if (step == INFO && survey->depth == FULL) send_steps(visit, further_steps(answer));
    if (step == (survey->depth == GLANCE ? INFO : STATUS)) answer->failure = FAILURE_NONE;
    if (step == INFO || step == CLUSTER_NODES) ask_named_nodes(survey, index);
}

static void end_visit(struct survey *survey, size_t index) {
    struct answer *answer = &survey->view.answers[index];
    const struct connection *connection = survey->visits[index].connection;
    if (answer->failure != FAILURE_NONE || survey->is_refresh) return;
    if (connection_ip_count(connection) > 1) answer->address = connection_peer(connection);
    if (survey->depth != FULL && survey->deadline_ms == 0 && answer_has(answer, "raft_serves", "1"))
        survey->deadline_ms = connection_now_ms() + FURTHER_ANSWERS_MS;
}

/* Returns whether it waits for more. */
static bool take_replies(struct survey *survey, size_t index) {
    struct visit *visit = &survey->visits[index];
    if (visit->lists_ips) ask_other_ips(survey, visit);
    while (visit->awaited != 0) {
        enum step step = (enum step)__builtin_ctz(visit->awaited);
        const redisReply *reply = connection_take(visit->connection);
        enum failure failure = connection_failure(visit->connection);
        if (reply == NULL && failure == FAILURE_NONE) return true;
        visit->awaited &= ~(1u << step);
        if (reply != NULL)
            handle(survey, index, step, reply);
        else
            fail_step(survey, index, step, failure, connection_error(visit->connection));
        if (visit->awaited == 0) end_visit(survey, index);
    }
    return false;
}

static void await_answers(struct survey *survey) {
    for (;;) {
        struct connection *waiting[ADDRESSES_MAX];
        size_t count = 0;
        for (size_t i = 0; i < survey->view.answer_count; i++)
            if (take_replies(survey, i)) waiting[count++] = survey->visits[i].connection;
        int64_t left_ms = survey->deadline_ms - connection_now_ms();
        if (count == 0 || (survey->deadline_ms != 0 && left_ms <= 0)) return;
        connection_poll(waiting, count, survey->deadline_ms == 0 ? -1 : (int)left_ms);
    }
}

/* Tells a node that holds our login back from one that hangs. */
static void probe(struct survey *survey, size_t index) {
    struct visit *visit = &survey->visits[index];
    struct endpoint endpoint =
        target_endpoint(survey->target, &survey->view.answers[index].address);
    endpoint.password = NULL;
    connection_close(visit->connection);
    visit->connection = connection_open(&endpoint, REFRESH_TIMEOUT_MS);
    send_steps(visit, 1u << PROBE);
}

/* If a node has just hung, the first answers are older than the others' knowledge of that. */
static void refresh(struct survey *survey) {
    const struct view *view = &survey->view;
    for (size_t i = 0; i < view->answer_count; i++)
        survey->is_refresh |= view->answers[i].failure == FAILURE_TIMEOUT;
    for (size_t i = 0; i < view->answer_count && survey->is_refresh; i++) {
        struct visit *visit = &survey->visits[i];
        if (connection_awaited_login(visit->connection)) probe(survey, i);
        if (view->answers[i].failure != FAILURE_NONE || survey->depth != FULL) continue;
        connection_set_timeout(visit->connection, REFRESH_TIMEOUT_MS);
        send_steps(visit, 1u << INFO | 1u << STATUS | 1u << HEALTH);
    }
    await_answers(survey);
}

static struct view ask_all(const struct target *target, enum depth depth) {
    struct survey survey = {.target = target, .depth = depth};
    for (size_t i = 0; i < target->seed_count; i++)
        ask(&survey, &target->seeds[i], true);
    await_answers(&survey);
    if (survey.deadline_ms == 0) refresh(&survey);
    for (size_t i = 0; i < survey.view.answer_count; i++)
        connection_close(survey.visits[i].connection);
    view_build(&survey.view, time(NULL));
    return survey.view;
}

/* -h chooses between two clusters, unless its name stands for nodes of both. */
static void refuse_split(const struct target *target, const struct view *view) {
    for (size_t i = 0; i < view->outsider_count && view->is_split; i++) {
        const struct node *node = &view->outsiders[i];
        if (node->standing == STANDING_RIVAL && (!target->is_chosen || node->answer->is_seed))
            survey_fail(view);
    }
}

static void refuse_outsider(const struct target *target, const struct view *view) {
    if (view->standing != STANDING_MEMBER && !target->is_chosen) survey_fail(view);
}

struct view survey_for_status(const struct target *target) {
    static struct view view; /* reachable for a leak checker */
    view = ask_all(target, FULL);
    /* The answers are not from one moment, so a shard that has just joined can look like a second
     * cluster. A real one is still there in the next survey. */
    if (view.is_split) {
        view_clear(&view);
        view = ask_all(target, FULL);
    }
    /* The exit status is 2, because for `hamok status` 1 would mean that the cluster serves. */
    for (const struct node *node = view.nodes; node < view.nodes + view.node_count; node++)
        if (node->level >= 0 && node->level < LEVEL_OLDEST)
            misuse("upgrade all nodes to 0.24, and remove raft-peer-protocol from their "
                   "configuration. Until then, use the tools of 0.24",
                   "%s works at a feature level below %d", node->name, LEVEL_OLDEST);
    return view;
}

struct view survey(const struct target *target) {
    struct view view = survey_for_status(target);
    refuse_split(target, &view);
    refuse_outsider(target, &view);
    return view;
}

/* A single node whose files were deleted still serves reads, from the only copy of the data. */
static bool serves_reads(const struct view *view, const struct node *node) {
    return node->serves || (view->node_count == 1 && text_contains(node->trouble, "were deleted"));
}

/* A node that the user may not survey is taken on trust, except as the leader. */
static const struct node *choose(const struct view *view, enum survey_choice choice) {
    if (choice == SURVEY_LEADER) return view_leader(view, view->home_shard);
    const struct node *node = view_data_node(view);
    bool is_refused = choice == SURVEY_SERVING && node != NULL && node->answer != NULL &&
                      !serves_reads(view, node);
    return is_refused ? NULL : node;
}

static struct address route_to(const struct node *node) {
    return node->answer != NULL ? node->answer->address : node->address;
}

/* Without RAFT STATUS, a node of another group may be a follower that lags. */
static bool is_in_doubt(const struct view *view, enum survey_choice choice) {
    for (size_t i = 0; i < view->outsider_count; i++)
        if (view->outsiders[i].serves && view->outsiders[i].standing >= STANDING_OTHER) return true;
    bool has_answer = view->shards[view->home_shard].reporter != NULL;
    return has_answer && choice != SURVEY_ANY && choose(view, choice) == NULL;
}

struct address survey_data_node(const struct target *target, enum survey_choice choice,
                                struct buffer *others) {
    if (choice == SURVEY_ANY && target->is_chosen) return target->seeds[0];
    static struct view view; /* reachable for a leak checker */
    view = ask_all(target, GLANCE);
    if (is_in_doubt(&view, choice)) {
        view_clear(&view);
        view = ask_all(target, CLOSE);
    }
    refuse_split(target, &view);
    struct address address = target->seeds[0];
    if (choice != SURVEY_ANY || target->seed_count > 1 || view_has_several_seeds(&view)) {
        refuse_outsider(target, &view);
        const struct node *node = choose(&view, choice);
        if (node == NULL) survey_fail(&view);
        address = choice == SURVEY_SERVING ? route_to(node)
                                           : view_client_route(&view, node, choice == SURVEY_ANY);
        for (const struct node *each = view.nodes; each < view.nodes + view.node_count; each++) {
            struct address other = route_to(each);
            bool is_usable = each->answer != NULL || each->failure == FAILURE_PERMISSION;
            if (others != NULL && each != node && is_usable && !each->is_witness)
                buffer_append(others, &other, sizeof(other));
        }
    }
    view_clear(&view);
    return address;
}

void survey_fail(const struct view *view) {
    static struct verdict verdict; /* reachable for a leak checker */
    verdict = verdict_of(view, terminal_options());
    const struct finding *worst = &verdict.findings[0];
    if (verdict.exit_status == 0)
        fail(formatted("connect to a data node, or run: %s", HAMOK("status")),
             "no suitable node has answered");
    fail(worst->next, "%s: %s", verdict.lead, worst->text);
}
