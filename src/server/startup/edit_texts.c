/* edit_texts.c: names an edit in the server log, and the command with which an operator applies it.
 */
#include "base/config/config_text.h"
#include "src/server/startup/machine.h"

/* Whether the edit of "default" is one of requirepass. */
static bool is_of_requirepass(const struct startup *startup, struct bytes name, unsigned parts) {
    return parts == PART_PASSWORDS && bytes_equal(name, ITEM_DEFAULT_USER) &&
           edit_value(startup, name) == config_record_current(&startup->record, ITEM_PASSWORD) &&
           (edit_value(startup, name) != 0 || config_record_current(&startup->record, name) == 0);
}

void edit_print(const struct step *step, struct bytes name, unsigned parts, struct buffer *out) {
    const struct startup *startup = step->startup;
    struct bytes user;
    if (is_of_requirepass(startup, name, parts)) name = ITEM_PASSWORD;
    bool is_removed = config_record_current(&startup->record, name) == 0;
    if (is_removed) buffer_append_format(out, "removal of ");
    if (item_is_user(name, &user)) {
        buffer_append_format(out, "user ");
        config_print_escaped(out, user);
        if (!is_removed && parts != PART_ALL)
            buffer_append_format(out, " (its %s)", parts == PART_VALUE ? "rules" : "passwords");
        return;
    }
    buffer_append_bytes(out, name);
    enum config_id id = item_setting(name);
    if (is_removed || id == CONFIG_ROW_COUNT || id == CONFIG_RENAME_COMMAND_ROW) return;
    buffer_append_byte(out, ' ');
    config_print_number(id, startup->files.values[id], out);
}

static const char *setter_of(enum config_id id) {
    return (config_rows[id].flags & CONFIG_MUTABLE) != 0 ? "CONFIG" : "RAFT";
}

static void print_setting_command(enum config_id id, int64_t number, struct buffer *out) {
    struct buffer value = {0};
    if (id != CONFIG_RENAME_COMMAND_ROW) config_print_number(id, number, &value);
    buffer_append_format(out, "%s SET %s ", setter_of(id), config_rows[id].name);
    if (value.size == 0 || memchr(value.data, ' ', value.size) != NULL)
        config_print_quoted(out, buffer_bytes(&value));
    else
        buffer_append_bytes(out, buffer_bytes(&value));
    buffer_clear(&value);
}

static void print_default_command(unsigned parts, struct buffer *out) {
    if (parts == PART_PASSWORDS)
        buffer_append_format(out, "CONFIG SET requirepass \"\"");
    else
        buffer_append_format(out, "ACL SETUSER default on ~* &* +@all%s",
                             parts == PART_ALL ? " nopass" : "");
}

void edit_print_remedy(const struct step *step, struct bytes name, unsigned parts,
                       struct buffer *out) {
    const struct configured *files = &step->startup->files;
    bool is_removed = config_record_current(&step->startup->record, name) == 0;
    bool has_password = configured_password(files).size > 0;
    struct bytes user;
    if (bytes_equal(name, ITEM_SOURCE)) {
        buffer_append_format(out, "REPLICAOF NO ONE");
    } else if (!item_is_user(name, &user)) {
        enum config_id id = item_setting(name);
        print_setting_command(id, configured_value(files, step->storages, id), out);
    } else if (is_of_requirepass(step->startup, name, parts) && has_password) {
        buffer_append_format(out, "CONFIG SET requirepass with the password");
    } else if (is_removed && bytes_equal(name, ITEM_DEFAULT_USER)) {
        print_default_command(has_password ? PART_VALUE : parts, out);
        if (has_password && parts == PART_ALL) buffer_append_format(out, " with the password");
        if (!has_password && (parts & PART_PASSWORDS) != 0)
            buffer_append_format(out, ", which lets clients in without a password");
    } else {
        buffer_append_format(out, "ACL %s ", is_removed ? "DELUSER" : "SETUSER");
        config_print_escaped(out, user);
        if (!is_removed) buffer_append_format(out, " reset, with the rules of its line");
    }
}

/* Where the removal uncovers another value, only the nodes that have dropped the line know it. */
struct removal_texts removal_print(const struct step *step, const struct config_item *item,
                                   uint64_t value, bool hides_user) {
    struct removal_texts texts = {0};
    struct bytes name = buffer_bytes(&item->name), user;
    unsigned parts = edit_removal_parts(value);
    bool is_whole = (value & REMOVAL_OF_WHOLE_LINE) != 0;
    bool is_default = bytes_equal(name, ITEM_DEFAULT_USER);
    if (bytes_equal(name, ITEM_SOURCE)) {
        buffer_append_bytes(&texts.line, name);
        edit_print_remedy(step, name, parts, &texts.remedy);
    } else if (!item_is_user(name, &user)) {
        enum config_id id = item_setting(name);
        if (id == CONFIG_MAXMEMORY_ROW)
            buffer_append_format(&texts.line, "the value of CONFIG SET ");
        buffer_append_bytes(&texts.line, name);
        if (is_whole)
            print_setting_command(id, configured_default(step->storages, id), &texts.remedy);
        else
            buffer_append_format(&texts.remedy, "%s SET %s with the new value", setter_of(id),
                                 config_rows[id].name);
    } else if (is_default && is_whole) {
        buffer_append_format(&texts.line, parts == PART_PASSWORDS ? "requirepass" : "user default");
        print_default_command(parts, &texts.remedy);
    } else {
        buffer_append_format(&texts.line, hides_user && !is_default ? "a user" : "user ");
        buffer_append_format(&texts.remedy, is_whole ? "ACL DELUSER" : "ACL SETUSER");
        if (!hides_user || is_default) {
            config_print_escaped(&texts.line, user);
            buffer_append_byte(&texts.remedy, ' ');
            config_print_escaped(&texts.remedy, user);
        }
        if (!is_whole) buffer_append_format(&texts.remedy, " with the new passwords and rules");
    }
    return texts;
}
