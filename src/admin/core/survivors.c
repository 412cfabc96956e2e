/* survivors.c: see survivors.h. */
#include "src/admin/core/survivors.h"

#include "src/admin/core/members.h"
#include "src/admin/core/text.h"

static bool is_empty(const struct answer *answer) {
    return answer->awaits_bootstrap || answer->awaits_admission ||
           answer_has(answer, "raft_state", "joining") ||
           answer_has(answer, "raft_state", "founding");
}

bool survivors_runs_empty(const struct view *view, const struct address *address) {
    for (size_t i = 0; i < view->answer_count; i++)
        if (address_equal(&view->answers[i].address, address) && is_empty(&view->answers[i]))
            return true;
    return false;
}

bool survivors_may_work(const struct view *group, const struct node *node) {
    if (node->answer != NULL) return !members_is_lost(node) && node->state != NODE_REPAIRING;
    if (node->failure == FAILURE_FOREIGN || survivors_runs_empty(group, &node->address))
        return false;
    return node->state != NODE_DOWN || node->failure == FAILURE_TLS;
}

bool survivors_have_majority(const struct view *group) {
    int voters = 0, data_nodes = 0;
    for (const struct node *node = group->nodes; node < group->nodes + group->node_count; node++) {
        if (!node->is_voter || !survivors_may_work(group, node)) continue;
        voters++;
        data_nodes += !node->is_witness;
    }
    return data_nodes > 0 && 2 * voters > members_count_voters(group, NULL);
}

bool survivors_has_log(const struct node *node) {
    return node->answer != NULL && answer_number(node->answer, "raft_last_entry_term") > 0 &&
           !is_empty(node->answer);
}

int survivors_compare(const struct node *a, const struct node *b) {
    for (const char *const *name = WORDS("raft_last_entry_term", "raft_current_index");
         *name != NULL; name++) {
        int64_t first = answer_number(a->answer, *name), second = answer_number(b->answer, *name);
        if (first != second) return first > second ? 1 : -1;
    }
    return 0;
}

const struct node *survivors_choose(const struct view *group) {
    const struct node *best = NULL;
    for (const struct node *node = group->nodes; node < group->nodes + group->node_count; node++) {
        if (!survivors_has_log(node) || !survivors_may_work(group, node)) continue;
        int order = best == NULL ? 1 : survivors_compare(node, best);
        if (order > 0 || (order == 0 && best->is_witness && !node->is_witness)) best = node;
    }
    return best;
}

bool survivors_supersedes(const struct answer *answer, struct bytes id) {
    return id.size >= SUPERSEDED_DIGITS &&
           bytes_equal(bytes_slice(answer_group(answer), SUPERSEDED_DIGITS, SUPERSEDED_DIGITS),
                       bytes_slice(id, 0, SUPERSEDED_DIGITS));
}
