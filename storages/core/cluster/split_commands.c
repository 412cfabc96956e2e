/* split_commands.c: see split_commands.h. */
#include "storages/core/cluster/split_commands.h"

static const struct split_command commands[] = {
    {"mget", SPLIT_VALUES}, {"mset", SPLIT_OK},    {"del", SPLIT_SUM},
    {"unlink", SPLIT_SUM},  {"exists", SPLIT_SUM}, {"touch", SPLIT_SUM},
};

const struct split_command *split_command_of(const struct command *command) {
    if (LIKELY(command->keys.last != -1)) return NULL;
    for (size_t i = 0; i < COUNT_OF(commands); i++)
        if (strcmp(command->name, commands[i].name) == 0) return &commands[i];
    return NULL;
}
