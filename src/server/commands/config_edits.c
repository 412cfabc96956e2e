/* config_edits.c: see config_edits.h. */
#include "src/server/commands/config_edits.h"

#include "base/config/config_text.h"
#include "src/server/acl/user_files.h"
#include "src/server/config/user_lines.h"
#include "src/server/control/startup_driver.h"
#include "storages/core/acl/user_comparison.h"
#include "storages/core/acl/users.h"

static struct user_rules rules_of(const struct command_call *call) {
    return (struct user_rules){storages_rights(call->storages, call->registry),
                               CONFIG_NUMBER(&call_server(call)->config, ACL_PUBSUB_DEFAULT) == 0};
}

void config_edits_init(struct config_edits *edits, const struct command_call *call,
                       const struct config *files, struct bytes acl_text,
                       const struct config *running) {
    struct buffer text = {0};
    *edits = (struct config_edits){call, files, running};
    if (CONFIG_STRING(files, ACLFILE)[0] != '\0') {
        user_files_list_named(acl_text, &edits->file_users);
    } else {
        user_lines_add(files, &edits->file_users);
        log_arguments_end(&edits->file_users);
    }
    acl_print_users(call, &text);
    user_files_list_named(buffer_bytes(&text), &edits->running_users);
    buffer_clear(&text);
}

void config_edits_clear(struct config_edits *edits) {
    log_arguments_clear(&edits->file_users);
    log_arguments_clear(&edits->running_users);
}

/* --- users ------------------------------------------------------------------------------------ */

/* Empty if there is none. */
static struct bytes line_of(const struct log_arguments *users, struct bytes name) {
    for (uint32_t i = 0; i < users->count; i++)
        if (bytes_equal(user_line_name(users->args[i]), name)) return users->args[i];
    return BYTES("");
}

/* 0 for no line, or for one that the feature level does not support. */
static uint64_t hash_of_user(const struct config_edits *edits, struct bytes line) {
    struct user_rules by = rules_of(edits->call);
    struct buffer complaint = {0};
    struct user user = {0};
    bool is_read = line.size > 0 && user_line_read(line, &by, &user, &complaint);
    uint64_t hash = is_read ? (user_hash_passwords(&user) ^ 3 * user_hash_rules(&user)) | 1 : 0;
    user_clear(&user);
    buffer_clear(&complaint);
    return hash;
}

/* Lists the users of `items` whose lines have changed, and that are, or are not, in force. */
static void list_changed_users(const struct config_edits *edits, const struct config_items *items,
                               bool is_in_force, struct config_items *changed) {
    const struct log_arguments *stored = startup_driver_stored_users(call_server(edits->call));
    const struct log_arguments *lists[] = {stored, &edits->file_users};
    for (size_t list = 0; list < COUNT_OF(lists); list++) {
        for (uint32_t i = 0; i < lists[list]->count; i++) {
            struct bytes name = user_line_name(lists[list]->args[i]);
            if (!config_items_have_user(items, name)) continue;
            struct bytes line = line_of(&edits->file_users, name);
            if (bytes_equal(line, line_of(stored, name))) continue;
            uint64_t running = hash_of_user(edits, line_of(&edits->running_users, name));
            if ((hash_of_user(edits, line) == running) == is_in_force)
                config_items_add_user(changed, name);
        }
    }
}

/* --- directives and users --------------------------------------------------------------------- */

static bool is_changed(const struct config_edits *edits, enum config_id id) {
    return id != CONFIG_USER_ROW &&
           config_hash(edits->files, id) != call_server(edits->call)->config.values[id].stored_hash;
}

static bool files_agree(const struct config_edits *edits, const struct config *other,
                        enum config_id id) {
    return config_hash(edits->files, id) == config_hash(other, id);
}

/* CONFIG_ROW_COUNT if there is none. Users cannot be stored while they move to another file. */
static enum config_id find_edited_row(const struct config_edits *edits,
                                      const struct config_items *items,
                                      const struct config *wanted) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if ((items->has_row[id] || (id == CONFIG_ACLFILE_ROW && config_items_have_users(items))) &&
            is_changed(edits, id) && !files_agree(edits, edits->running, id) &&
            !files_agree(edits, wanted, id))
            return id;
    return CONFIG_ROW_COUNT;
}

void config_edits_describe(const struct config_edits *edits, const struct config_items *items,
                           const struct config *wanted, struct buffer *out) {
    const char *file = call_server(edits->call)->config_path.data;
    struct bytes included = buffer_bytes(&edits->files->included), user;
    struct config_items changed = {0};
    enum config_id id = find_edited_row(edits, items, wanted);
    list_changed_users(edits, items, false, &changed);
    struct bytes users = buffer_bytes(&changed.users);
    if (id != CONFIG_ROW_COUNT) {
        buffer_append_format(out, "an edit of %s", config_rows[id].name);
    } else if (config_next_line(&users, &user)) {
        buffer_append_format(out, "an edit of the user %.*s", (int)user.size, user.data);
        if (CONFIG_STRING(edits->files, ACLFILE)[0] != '\0') {
            file = CONFIG_STRING(edits->files, ACLFILE);
            included.size = 0;
        }
    }
    if (id != CONFIG_ROW_COUNT || changed.users.size > 0) {
        buffer_append_format(out, " awaits a restart in %s", file == NULL ? "its files" : file);
        const char *before = " or in a file that it includes (";
        for (struct bytes name; config_next_line(&included, &name); before = ", ")
            buffer_append_format(out, "%s%.*s%s", before, (int)name.size, name.data,
                                 included.size == 0 ? ")" : "");
    }
    buffer_clear(&changed.users);
}

/* A line that the command line overrides is noted too, for the start that lacks that argument. */
void config_edits_settle(const struct config_edits *edits, const struct config_items *items) {
    struct server *server = call_server(edits->call);
    struct config_items settled = {0};
    list_changed_users(edits, items, true, &settled);
    bool has_any = settled.users.size > 0;
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if (!items->has_row[id] || id == CONFIG_USER_ROW) continue;
        settled.has_row[id] = is_changed(edits, id) ? files_agree(edits, edits->running, id)
                                                    : edits->files->values[id].is_argument;
        has_any |= settled.has_row[id];
        if (settled.has_row[id])
            server->config.values[id].stored_hash = config_hash(edits->files, id);
    }
    if (has_any) startup_driver_note_items(server, &settled, edits->files, &edits->file_users);
    buffer_clear(&settled.users);
}
