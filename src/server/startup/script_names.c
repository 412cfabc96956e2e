/* script_names.c: brings this node's `rename-command` lines into the list that scripts follow
 * (storages/core/structures/renamed_commands.h).
 *
 * Any node adds the commands that its lines rename and the list lacks, so a missing line on one
 * node gives nothing back to scripts. A command leaves the list with the last line of the last
 * node, by an edit on a single node, or by RAFT SET. */
#include "src/server/startup/machine.h"
#include "storages/core/structures/settings.h"

typedef void entry_printer(const struct renamed_command *entry, struct buffer *text);

/* Prints the entries of `list` whose commands `other` lacks. */
static void print_difference(const struct renamed_commands *list,
                             const struct renamed_commands *other, entry_printer *print,
                             struct buffer *text) {
    for (uint32_t i = 0; i < renamed_commands_count(list); i++) {
        const struct renamed_command *entry = renamed_commands_at(list, i);
        if (renamed_commands_find(other, bytes_of_text(entry->name)) == NULL) print(entry, text);
    }
}

static void add_names_command(const struct step *step, struct buffer *text) {
    log_arguments_add_words(&step->actions->proposal, BYTES("raft set rename-command"));
    log_arguments_add(&step->actions->proposal, buffer_bytes(text));
    buffer_clear(text);
}

/* An empty text clears the list. */
void script_names_add_edit(const struct step *step) {
    const struct renamed_commands *own = &step->startup->config->renamed_commands, none = {0};
    struct buffer text = {0};
    if (renamed_commands_count(own) > 0 && removal_is_immediate(step, EDIT_SCOPE_CATALOG))
        print_difference(storages_renamed_commands(step->storages), own,
                         renamed_command_print_removal, &text);
    print_difference(own, &none, renamed_command_print, &text);
    add_names_command(step, &text);
}

/* It changes with the list, and is never 0. A group that joins other shards takes their list. */
static uint64_t hash_of_names(const struct step *step) {
    return (uint64_t)storages_settings(step->storages)->renamed_commands_hash << 1 | 1;
}

static struct buffer print_missing_names(const struct step *step) {
    struct buffer text = {0};
    if (step->startup->names.accepted != hash_of_names(step))
        print_difference(&step->startup->config->renamed_commands,
                         storages_renamed_commands(step->storages), renamed_command_print, &text);
    return text;
}

bool script_names_are_due(const struct step *step) {
    struct buffer text = print_missing_names(step);
    bool are_due = text.size > 0;
    buffer_clear(&text);
    return are_due;
}

void script_names_propose(const struct step *step) {
    struct buffer text = print_missing_names(step);
    step->startup->names.proposed = hash_of_names(step);
    if (text.size > 0) add_names_command(step, &text);
}

/* If the home has the commands already, a shard that has just been upgraded gets them only with the
 * next change of the catalog. Repeating the proposal would not help. */
void script_names_done(const struct step *step, struct bytes reply) {
    struct script_names *names = &step->startup->names;
    if (!reply_is_failure(reply) && names->proposed == hash_of_names(step))
        names->accepted = names->proposed;
}

void script_names_warn(const struct step *step) {
    if (step->startup->names.has_warned) return;
    step->startup->names.has_warned = true;
    struct buffer text = {0};
    print_difference(storages_renamed_commands(step->storages),
                     &step->startup->config->renamed_commands, renamed_command_print_removal,
                     &text);
    if (text.size > 0)
        step_log(step, LOG_LEVEL_WARNING,
                 "Scripts follow rename-command lines that this node lacks. If no node has them "
                 "any more, run RAFT SET rename-command \"%.*s\"",
                 (int)text.size, text.data);
    buffer_clear(&text);
}
