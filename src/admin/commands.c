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
    return NULL;
}

bool commands_is_in_group(const struct command *command, const char *word) {
    return text_is(bytes_of(command->name, strcspn(command->name, " ")), word);
}

/* A URL in the place of the command may have a password. */
void commands_fail(const char *word) {
    const char *names = "";
    for (size_t i = 0; commands[i] != NULL; i++)
        if (commands_is_in_group(commands[i], word))
            names = formatted("%s%s%s", names, names[0] == '\0' ? "" : ", ", commands[i]->name);
    if (names[0] != '\0')
        misuse(formatted("use one of: %s", names), "%s needs a second word", word);
    if (strchr(word, '@') != NULL) misuse("give a URL with --url", "the command is missing");
    misuse("run: hamok help", "there is no command '%s'", word);
}
