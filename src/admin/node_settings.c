/* node_settings.c: see node_settings.h. */
#include "src/admin/node_settings.h"

#include "base/config/config_edit.h"
#include "src/admin/client/request.h"
#include "src/admin/rewrite.h"
#include "src/admin/terminal.h"

enum { NAMES_MAX = 1024 };

static void add_export(const struct target *target, const struct node *node,
                       struct exports *exports) {
    if (!rewrite_is_supported(node) || exports->count == EXPORTS_MAX) return;
    struct outcome outcome = request_try(target, node, WORDS("CONFIG", "EXPORT"));
    if (outcome.error != NULL) {
        exports->error = formatted("CONFIG EXPORT failed on %s: %s", node->name, outcome.error);
        return;
    }
    if (exports->count == 0) exports->model = node;
    exports->texts[exports->count++] =
        bytes_of_text(formatted("%.*s", (int)outcome.reply->len, outcome.reply->str));
}

struct exports node_settings_read(const struct membership *cluster, const struct node *except) {
    const struct view *view = &cluster->group;
    const struct node *first = view_data_node(view);
    struct exports exports = {0};
    if (view->node_count == 0) return (struct exports){.error = "no node of the shard answers"};
    if (first != except) add_export(&cluster->target, first, &exports);
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node != first && node != except && node->serves && node->is_voter && !node->is_witness)
            add_export(&cluster->target, node, &exports);
    return exports;
}

/* The directives of some texts as they are spelled there, each once, and what the server knows. */
struct names {
    const char *at[NAMES_MAX + 1];
    size_t count;
    const struct directive *directives;
};

static void add_name(struct names *names, struct bytes name) {
    for (size_t i = 0; i < names->count; i++)
        if (bytes_equal_ignoring_case(name, bytes_of_text(names->at[i]))) return;
    if (names->count < NAMES_MAX) names->at[names->count++] = formatted("%.*s", SPAN(name));
}

/* Asking for `user` would need permissions that nothing else here does. */
static void add_names(struct names *names, struct bytes text) {
    struct config_words words = {0};
    for (struct bytes line; config_next_line(&text, &line);)
        if (line.size > 0 && line.data[0] != '#' && config_split(line, &words) && words.count > 0 &&
            !bytes_equal_ignoring_case(words.at[0], BYTES("user")))
            add_name(names, words.at[0]);
    config_words_clear(&words);
}

/* An alias then comes after its directive, if an export has that. */
static void find_names(const struct target *target, const struct exports *exports,
                       struct bytes text, struct names *names) {
    for (size_t i = 0; i < exports->count; i++)
        add_names(names, exports->texts[i]);
    add_names(names, text);
    if (names->count > 0) names->directives = rewrite_ask(target, exports->model, names->at);
}

static bool concerns(const struct directive *directive, struct new_node node) {
    return directive_has(directive, "exported") &&
           !(node.is_witness && directive_has(directive, "data-only")) &&
           !(node.shares_machine && directive_has(directive, "exclusive")) &&
           !(node.has_own_paths && directive_has(directive, "machine"));
}

void node_settings_apply(const struct membership *cluster, const struct exports *exports,
                         struct new_node node, struct buffer *text) {
    struct names names = {0};
    struct buffer lines = {0};
    if (exports->count > 0) find_names(&cluster->target, exports, buffer_bytes(text), &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct directive *directive = &names.directives[i];
        if (!concerns(directive, node)) continue;
        lines.size = 0;
        enum agreement agreement =
            exports_choose(exports->texts, exports->count, directive, &lines);
        if (agreement != EXPORTS_AGREE && !directive_has(directive, "machine"))
            progress("The data nodes have different values of %s. Check the new node's file.",
                     directive->name);
        if (agreement != EXPORTS_DISPUTED &&
            exports_merge(text, names.at[i], directive, buffer_bytes(&lines)))
            progress("Replaced %s in the new node's file with the data nodes' value", names.at[i]);
    }
    buffer_clear(&lines);
}

/* --- after the join --------------------------------------------------------------------------- */

/* Returns NULL, or why the node keeps its own value. */
static const char *copy_setting(const struct target *target, const struct node *model,
                                const struct node *added, const struct directive *directive,
                                bool is_new) {
    const char *name = directive->name, *value = request_setting(target, model, name);
    if (value == NULL) return "it cannot change while the node runs";
    const char *item = directive_has(directive, "secret") ? name : formatted("%s=%s", name, value);
    const struct directive *check = rewrite_ask(target, added, WORDS(item));
    if (check->edit[0] != '\0') return check->edit;
    if (check->problem[0] != '\0') return check->problem;
    if (check->loss[0] != '\0' && !is_new)
        return formatted("with the others' value, it %s", check->loss);
    const char *error = request_try(target, added, WORDS("CONFIG", "SET", name, value)).error;
    if (error == NULL) progress("Copied %s from the other data nodes", name);
    return error;
}

/* Whether the node has the others' value afterwards. CONFIG SET of a cluster setting would change
 * all nodes. A secret may come from a file on one node, and from a line on another. */
static bool align(const struct target *target, const struct exports *exports,
                  const struct exports *own, const struct directive *directive, bool is_new) {
    const struct node *added = own->model;
    const char *name = directive->name;
    bool is_renaming = strcmp(name, "rename-command") == 0;
    if (!concerns(directive, (struct new_node){added->is_witness, true, true}) ||
        (directive_has(directive, "cluster") && !is_renaming) ||
        directive_has(directive, "links") || strcmp(name, "raft-secret") == 0 ||
        strstr(name, "-file") != NULL)
        return false;
    struct buffer wanted = {0}, present = {0};
    bool agree =
        exports_choose(exports->texts, exports->count, directive, &wanted) == EXPORTS_AGREE;
    exports_find(own->texts[0], name, &present);
    bool differs = agree && !bytes_equal(buffer_bytes(&wanted), buffer_bytes(&present));
    buffer_clear(&wanted);
    buffer_clear(&present);
    const char *obstacle =
        differs ? copy_setting(target, exports->model, added, directive, is_new) : NULL;
    if (obstacle != NULL)
        progress("Warning: %s differs on %s. Edit its file, and restart it: %s", name, added->name,
                 obstacle);
    return agree && obstacle == NULL;
}

/* A line on the new node would keep alive a user or a password that the others' files have lost. */
static bool may_store_users(const struct membership *cluster, const struct node *added) {
    const struct view *view = &cluster->group;
    if (added->is_witness || request_has(&cluster->target, added, "aclfile")) return false;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (!node->serves || node->is_witness) continue;
        if (!rewrite_is_supported(node) || request_has(&cluster->target, node, "aclfile") ||
            answer_number(node->answer, "raft_config_edits_pending") > 0)
            return false;
        const struct directive *check =
            rewrite_ask(&cluster->target, node, WORDS("user", "requirepass"));
        if (check[0].edit[0] != '\0' || check[1].edit[0] != '\0' || check->problem[0] != '\0')
            return false;
    }
    return true;
}

/* It also stores the settings that are equal already, which an interrupted run may have set. */
static void store(const struct membership *cluster, const struct node *added, struct names *names) {
    if (answer_field(added->answer, "config_file").size == 0) {
        progress("%s has no configuration file, so a restart undoes copied settings", added->name);
        return;
    }
    const struct directive *checks =
        names->count == 0 ? NULL : rewrite_ask(&cluster->target, added, names->at);
    size_t count = 0;
    for (size_t i = 0; i < names->count; i++)
        if (checks[i].edit[0] == '\0') names->at[count++] = names->at[i];
    if (count < NAMES_MAX && may_store_users(cluster, added)) names->at[count++] = "user";
    names->at[count] = NULL;
    if (count > 0) rewrite_node(&cluster->target, added, names->at);
}

bool node_settings_copy(const struct membership *cluster, const struct node *added, bool is_new) {
    const struct target *target = &cluster->target;
    if (added->answer == NULL || !rewrite_is_supported(added)) return true;
    if (!added->is_witness && request_try(target, added, WORDS("RAFT", "BARRIER")).reply == NULL)
        return false;
    struct exports exports = node_settings_read(cluster, added), own = {0};
    add_export(target, added, &own);
    const char *error = own.error != NULL ? own.error : exports.error;
    if (error != NULL && strstr(error, "NOPERM ") == NULL) return false;
    struct names names = {0}, equal = {0};
    if (error != NULL) {
        progress("Warning: the settings were not compared: %s", error);
    } else if (exports.count > 0) {
        const redisReply *shared = request(target, added, WORDS("CONFIG", "GET", "@shared"));
        for (size_t i = 0; i < shared->elements; i += 2)
            add_name(&names, bytes_of(shared->element[i]->str, shared->element[i]->len));
        find_names(target, &exports, own.texts[0], &names);
    }
    for (size_t i = 0; i < names.count; i++)
        if (align(target, &exports, &own, &names.directives[i], is_new))
            add_name(&equal, bytes_of_text(names.at[i]));
    store(cluster, added, &equal);
    return true;
}
