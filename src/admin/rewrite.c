/* rewrite.c: see rewrite.h. */
#include "src/admin/rewrite.h"

#include "base/memory.h"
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
                 ? formatted("start %s, or see: %s", node->name, HAMOK("status"))
                 : failure_advice(node->failure),
             "this command needs every node, but cannot ask %s: %s", node->name, node->error);
}

bool rewrite_is_supported(const struct node *node) {
    struct bytes version = node->version;
    return !text_skip(&version, "0.24.");
}

static size_t count_items(const char *const *items) {
    size_t count = 0;
    while (items[count] != NULL)
        count++;
    return count;
}

static struct outcome send_items(const struct target *target, const struct node *node,
                                 const char *subcommand, const char *const *items) {
    size_t count = count_items(items);
    const char **words = memory_allocate((count + 3) * sizeof(*words));
    words[0] = "CONFIG";
    words[1] = subcommand;
    memcpy(words + 2, items, (count + 1) * sizeof(*words));
    struct outcome outcome = request_try(target, node, words);
    memory_release(words);
    return outcome;
}

static const char *field_of(const redisReply *map, const char *name) {
    for (size_t i = 0; i + 1 < map->elements; i += 2)
        if (text_is(bytes_of(map->element[i]->str, map->element[i]->len), name))
            return formatted("%.*s", (int)map->element[i + 1]->len, map->element[i + 1]->str);
    return "";
}

const struct directive *rewrite_ask(const struct target *target, const struct node *node,
                                    const char *const *items) {
    static struct buffer replies; /* of pointers, for a leak checker */
    if (!rewrite_is_supported(node))
        fail("finish the upgrade first, or use the hamok of 0.24, which erases edits of the files",
             "%s runs Hamok 0.24, and this command needs 0.25", node->name);
    struct outcome outcome = send_items(target, node, "CHECK", items);
    size_t count = count_items(items);
    if (outcome.error != NULL && strncmp(outcome.error, "NOPERM ", strlen("NOPERM ")) == 0)
        fail(failure_advice(FAILURE_PERMISSION), "%s: %s", node->name,
             strstr(outcome.error, "'config|check'") == NULL
                 ? outcome.error
                 : "the user may not run CONFIG REWRITE");
    if (outcome.error != NULL || outcome.reply->elements != count)
        fail("remove the cause, and repeat the command", "CONFIG CHECK failed on %s: %s",
             node->name, outcome.error == NULL ? "the reply is incomplete" : outcome.error);
    struct directive *directives = memory_allocate(count * sizeof(*directives));
    buffer_append(&replies, &directives, sizeof(void *));
    for (size_t i = 0; i < count; i++) {
        const redisReply *map = outcome.reply->element[i];
        directives[i] = (struct directive){field_of(map, "name"),    field_of(map, "flags"),
                                           field_of(map, "mistake"), field_of(map, "edit"),
                                           field_of(map, "problem"), field_of(map, "loss")};
    }
    return directives;
}

static void check_writable(const struct node *node) {
    if (has_file(node) && answer_number(node->answer, "config_file_writable") == 0)
        fail("let the server's user write the file and its directory. If a chart or another "
             "tool owns the file, make the change there",
             "%s cannot write %.*s, so a restart would undo the change", node->name,
             SPAN(answer_field(node->answer, "config_file")));
}

const struct directive *rewrite_check_node(const struct target *target, const struct node *node,
                                           const char *const *items) {
    check_writable(node);
    const struct directive *directives = rewrite_ask(target, node, items);
    for (const struct directive *item = directives; item < directives + count_items(items);
         item++) {
        if (item->mistake[0] != '\0')
            misuse("correct the value, and repeat the command", "%s", item->mistake);
        if (item->edit[0] != '\0')
            fail(formatted("restart %s or undo that edit, and repeat the command", node->name),
                 "on %s, %s. This command would overwrite it, so nothing was changed", node->name,
                 item->edit);
    }
    if (directives->problem[0] != '\0')
        fail("correct the value or the file, and repeat the command",
             "nothing was changed, because %s cannot store it: %s", node->name,
             directives->problem);
    return directives;
}

const struct node *rewrite_check(const struct target *target, const struct view *view,
                                 const struct node *except, const char *const *items) {
    const struct node *without_file = NULL, *data_node = view_data_node(view);
    const struct node *end = view->nodes + view->node_count;
    if (data_node == NULL || data_node->answer == NULL) survey_fail(view);
    for (const struct node *node = view->nodes; node < end; node++) {
        if (node == except) continue;
        check_answer(node);
        check_writable(node);
        if (!has_file(node)) without_file = node;
    }
    for (const struct node *node = view->nodes; node < end && items != NULL; node++)
        if (node != except) rewrite_check_node(target, node, items);
    return without_file;
}

/* A node without a configuration file may still have an aclfile. */
void rewrite_all(const struct target *target, const struct view *view, const struct node *except,
                 const char *const *items) {
    const char *failures = NULL;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (node == except) continue;
        const char *error =
            node->answer == NULL ? node->error : send_items(target, node, "STORE", items).error;
        if (error == NULL)
            progress("Stored the configuration of %s", node->name);
        else if (strstr(error, "without a config file") == NULL)
            failures = formatted("%s %s (%s)", failures == NULL ? "" : failures, node->name, error);
    }
    if (failures != NULL)
        fail("remove the cause, and repeat the command before a node restarts",
             "the change is in force, but CONFIG STORE failed on%s", failures);
}

void rewrite_node(const struct target *target, const struct node *node, const char *const *items) {
    const char *error = send_items(target, node, "STORE", items).error;
    if (error != NULL)
        fail("remove the cause, and repeat the command", "CONFIG STORE failed on %s: %s",
             node->name, error);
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
