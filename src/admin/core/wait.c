/* wait.c: see wait.h. */
#include "src/admin/core/wait.h"

#include <stdio.h>

#include "src/admin/core/text.h"

/* A member that needs longer to reach a goal gets a newer one. */
enum { GOAL_AGE_MAX_MS = 5000 };

/* Why the member is not ready for the next one's restart, or empty. */
static struct bytes find_obstacle(const struct view *view, const struct verdict *verdict,
                                  const struct node *node) {
    for (const struct finding *each = verdict->findings; each < verdict->findings + verdict->count;
         each++)
        if (each->node == node && each->state.size > 0 && !text_is(each->state, "cannot save") &&
            !text_is(each->state, "memory full"))
            return each->state;
    if (node->state != NODE_UP) return bytes_of_text(verdict_state_name(node));
    if (!view->shards[node->shard].serves) return BYTES("no quorum");
    if (node->answer == NULL)
        return node->failure == FAILURE_TLS || node->failure == FAILURE_STARTING
                   ? bytes_of_text(node->error)
                   : BYTES("");
    if (answer_has(node->answer, "loading", "1")) return BYTES("loading");
    bool is_indexing = node->answer->health.size == 0 &&
                       answer_number(node->answer, "search_indexes_scanning") > 0;
    return is_indexing ? BYTES("indexing") : BYTES("");
}

static void await_node(struct wait *wait, const struct node *node, struct bytes reason) {
    size_t size = strlen(wait->awaited);
    snprintf(wait->awaited + size, FINDING_SIZE - size, "%s%s (%.*s)", size > 0 ? ", " : "",
             node->name, SPAN(reason));
}

static void set_goals(struct wait *wait, const struct view *view, int64_t now_ms) {
    wait->goals.size = 0;
    wait->goal_ms = now_ms;
    for (size_t i = 0; i < view->shard_count; i++) {
        int64_t goal = answer_number(view->shards[i].reporter, "raft_commit_index");
        buffer_append(&wait->goals, &goal, sizeof(goal));
    }
}

/* Returns whether they are the same as at the last look. */
static bool note_processes(struct wait *wait, const struct view *view) {
    struct buffer processes = {0};
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        struct bytes id = node->answer != NULL ? answer_field(node->answer, "run_id") : BYTES("");
        buffer_append_format(&processes, "%zu %.*s\n", node->shard, SPAN(id));
    }
    bool are_same = bytes_equal(buffer_bytes(&processes), buffer_bytes(&wait->processes));
    buffer_clear(&wait->processes);
    wait->processes = processes;
    return are_same;
}

/* Of a member that we cannot ask, only a leader knows the index. */
static bool is_behind(const struct node *node, int64_t goal) {
    if (node->answer == NULL) return node->match_index >= 0 && node->match_index < goal;
    const char *field = node->is_witness ? "raft_witness_scanned_index" : "raft_last_applied_index";
    return answer_number(node->answer, field) < goal;
}

/* The others need this long to notice that a member which we cannot ask has stopped. */
static int64_t doubt_ms(const struct view *view, const struct node *node) {
    const struct answer *reporter = view->shards[node->shard].reporter;
    if (node->answer != NULL) return 0;
    int64_t election_ms = answer_number(reporter, "raft_election_timeout_ms");
    return 1500 + 2 * (election_ms < INT32_MAX ? election_ms : INT32_MAX);
}

bool wait_look(struct wait *wait, const struct view *view, const struct verdict *verdict,
               int64_t now_ms) {
    const struct node *end = view->nodes + view->node_count;
    wait->awaited[0] = '\0';
    for (const struct node *node = view->nodes; node < end; node++) {
        struct bytes obstacle = find_obstacle(view, verdict, node);
        if (obstacle.size == 0 && view->shards[node->shard].reporter == NULL)
            obstacle = BYTES("no answer");
        if (obstacle.size > 0) await_node(wait, node, obstacle);
    }
    if (view->is_split || view->standing != STANDING_MEMBER)
        snprintf(wait->awaited, FINDING_SIZE, "%s",
                 view->is_split ? "one of the two clusters to stop"
                                : "the group to join a cluster");
    if (wait->awaited[0] == '\0' && verdict->findings[0].severity >= HEALTH_SEVERITY_SOME_KEYS)
        snprintf(wait->awaited, FINDING_SIZE, "all keys to be served");
    if (wait->awaited[0] != '\0') {
        wait->processes.size = 0;
        return false;
    }
    if (!note_processes(wait, view)) {
        wait->since_ms = now_ms;
        set_goals(wait, view, now_ms);
        return false;
    }
    bool is_sure = true;
    for (const struct node *node = view->nodes; node < end; node++) {
        if (is_behind(node, ((const int64_t *)wait->goals.data)[node->shard]))
            await_node(wait, node, BYTES("catching up"));
        is_sure &= now_ms - wait->since_ms >= doubt_ms(view, node);
    }
    if (wait->awaited[0] == '\0') return is_sure;
    if (now_ms - wait->goal_ms > GOAL_AGE_MAX_MS) set_goals(wait, view, now_ms);
    return false;
}

bool wait_is_hopeless(const struct view *view) {
    for (size_t i = 0; i < view->node_count; i++)
        if (view->nodes[i].failure < FAILURE_PERMISSION) return false;
    return true;
}

void wait_clear(struct wait *wait) {
    buffer_clear(&wait->processes);
    buffer_clear(&wait->goals);
}
