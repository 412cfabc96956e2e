/* commands.h: the table of commands, which drives the dispatch, the help, the man page and the
 * completion. Each NAME_command is defined in commands/NAME.c. */
#pragma once

#include "src/admin/command.h"

/* clang-format off */
#define ADMIN_COMMANDS(X) \
    X(status) \
    X(cli) \
    X(agent) \
    X(backup) \
    X(backup_list) \
    X(backup_verify) \
    X(restore) \
    X(add) \
    X(remove) \
    X(rebalance) \
    X(shard_add) \
    X(shard_remove) \
    X(leader) \
    X(recover) \
    X(recover_here) \
    X(set) \
    X(password) \
    X(rotate_secret) \
    X(follow) \
    X(cut_over) \
    X(compare) \
    X(go_back) \
    X(help)
/* clang-format on */

#define DECLARE_COMMAND(name) extern const struct command name##_command;
ADMIN_COMMANDS(DECLARE_COMMAND)

extern const struct command *const commands[];    /* ends with NULL */
extern const struct option_row general_options[]; /* of every command, like target_options */

/* NULL if there is no such command. */
const struct command *commands_find(const char *name);
/* Whether the command's name is that word, or begins with it. */
bool commands_is_in_group(const struct command *command, const char *word);
/* Ends the program, and names the commands that begin with that word. */
_Noreturn void commands_fail(const char *word);
