/* definition_commands.h: the commands that change or describe the definitions of indexes. */
#pragma once

#include "storages/core/command/command.h"
#include "storages/core/command/levels.h"

extern const struct command_family definition_family, index_info_family, search_config_family;

/* The command.key_prefixes of a command that reads the index args[1]. */
bool prefixes_of_named_index(const struct storages *storages, const struct bytes *args,
                             uint32_t count, struct buffer *prefixes);

/* A simple string, as Redis sends names; a bulk string if the text cannot be one. */
void reply_name(struct reply *reply, struct bytes text);

#define SEARCH_ROW(...) SEARCH_ROW_FROM(LEVEL_OF_SEARCH, __VA_ARGS__)
#define SEARCH_ROW_FROM(first_level, number, command_name, function, arguments_count)              \
    .id = (number), .name = (command_name), .run = (function), .arity = (arguments_count),         \
    .level = (first_level), .module = MODULE_SEARCH, .group = "search"
