/* commands.c: see commands.h. */
#include "src/admin/commands.h"

#include <string.h>

#include "src/admin/terminal.h"

#define COMMAND_ROW(name) &name##_command,
const struct command *const commands[] = {ADMIN_COMMANDS(COMMAND_ROW) NULL};

const struct option_row general_options[] = {
    {"--yes", NULL, "do not ask before destroying data"},
    {"--help", NULL, "describe the command"},
    {"--version", NULL, "print the version"},
    {0},
};

const struct command *commands_find(const char *name) {
    for (size_t i = 0; commands[i] != NULL; i++)
        if (strcmp(commands[i]->name, name) == 0) return commands[i];
    misuse("run: hamok help", "there is no command '%s'", name);
}
