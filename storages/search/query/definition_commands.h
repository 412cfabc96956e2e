/* definition_commands.h: the commands that change or describe the definitions of indexes. */
#pragma once

#include "storages/core/command/command.h"
#include "storages/core/command/levels.h"

struct schema;

extern const struct command_family definition_family, index_info_family, search_config_family;
extern const struct command_family synonym_family, temporary_family;

/* False if the index has keys that its SKIPINITIALSCAN should have left out. */
bool definition_may_delete_keys(const struct command_call *call, const struct schema *schema);
/* Removes the index. Returns false, without a change, if the command is refused. */
bool definition_drop(struct command_call *call, const struct schema *schema,
                     bool deletes_keys) MUST_USE;

/* The command.key_prefixes of a command that reads the index args[1]. */
bool prefixes_of_named_index(const struct storages *storages, const struct bytes *args,
                             uint32_t count, struct buffer *prefixes);

/* A simple string, as Redis sends names; a bulk string if the text cannot be one. */
void reply_name(struct reply *reply, struct bytes text);

#define SEARCH_ROW(number, command_name, function, arguments_count)                                \
    .id = (number), .name = (command_name), .run = (function), .arity = (arguments_count),         \
    .module = MODULE_SEARCH, .group = "search"
