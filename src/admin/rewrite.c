/* rewrite.c: see rewrite.h. */
#include "src/admin/rewrite.h"

#include "src/admin/client/request.h"
#include "src/admin/core/text.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

static bool has_file(const struct node *node) {
    return answer_field(node->answer, "config_file").size > 0;
}

static void check_answer(const struct node *node) {
    if (node->failure == FAILURE_NOT_ASKED)
        fail(failure_advice(node->failure),
             "this command needs every node, but this connection does not reach %s", node->name);
    if (node->answer == NULL)
        fail(node->state == NODE_DOWN && node->failure < FAILURE_TLS
                 ? formatted("start %s, or see: hamok status", node->name)
                 : failure_advice(node->failure),
             "this command needs every node, but cannot ask %s: %s", node->name, node->error);
}

/* A user who may not run ACL DRYRUN may still be allowed to rewrite, so an error decides nothing.
 */
static void check_permission(const struct target *target, const struct node *node) {
    struct outcome outcome = request_try(target, node, WORDS("ACL", "WHOAMI"));
    if (outcome.error != NULL) return;
    const char *user = formatted("%s", outcome.reply->str);
    outcome = request_try(target, node, WORDS("ACL", "DRYRUN", user, "CONFIG", "REWRITE"));
    if (outcome.error == NULL && outcome.reply->type == REDIS_REPLY_STRING)
        fail(failure_advice(FAILURE_PERMISSION), "the user %s may not run CONFIG REWRITE", user);
}

const struct node *rewrite_check(const struct target *target, const struct view *view,
                                 const struct node *except) {
    const struct node *without_file = NULL, *data_node = view_data_node(view);
    if (data_node == NULL || data_node->answer == NULL) survey_fail(view);
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (node == except) continue;
        check_answer(node);
        if (!has_file(node))
            without_file = node;
        else if (answer_number(node->answer, "config_file_writable") == 0)
            fail("let the server's user write the file and its directory. If a chart or another "
                 "tool owns the file, make the change there",
                 "%s cannot write %.*s, so a restart would undo the change", node->name,
                 SPAN(answer_field(node->answer, "config_file")));
    }
    if (has_file(data_node)) check_permission(target, data_node);
    return without_file;
}

void rewrite_all(const struct target *target, const struct view *view, const struct node *except) {
    const char *failures = NULL;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (node == except || (node->answer != NULL && !has_file(node))) continue;
        const char *error = node->answer == NULL
                                ? node->error
                                : request_try(target, node, WORDS("CONFIG", "REWRITE")).error;
        if (error == NULL)
            progress("Stored the configuration of %s", node->name);
        else
            failures = formatted("%s %s (%s)", failures == NULL ? "" : failures, node->name, error);
    }
    if (failures != NULL)
        fail("remove the cause, and repeat the command before a node restarts",
             "the change is in force, but CONFIG REWRITE failed on%s", failures);
}

bool rewrite_is_overridden(const struct node *node, const char *name) {
    struct bytes names = answer_field(node->answer, "config_arguments");
    return strstr(formatted(" %.*s ", SPAN(names)), formatted(" %s ", name)) != NULL;
}

void rewrite_warn(const struct view *view, const char *name) {
    const char *overridden = "";
    const struct node *without_file = NULL;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (rewrite_is_overridden(node, name))
            overridden = formatted("%s %s", overridden, node->name);
        if (!has_file(node)) without_file = node;
    }
    const char *example =
        without_file == NULL ? "" : formatted(", as in: scripts/run start -- --%s VALUE", name);
    if (overridden[0] != '\0')
        progress("Warning: --%s on the command line of%s can bring the old value back at the next "
                 "start. Change it there too%s",
                 name, overridden, example);
    else if (without_file != NULL && strcmp(name, "user") != 0) /* Users are in the Raft log. */
        progress("Warning: %s has no configuration file, so a restart may undo the change. Add it "
                 "to the command line too%s",
                 without_file->name, example);
}
