/* values.h: the values of arguments, chosen by the type and the name that a command row gives them.
 *
 * An argument whose name is not listed gets the values of its type, so a new command needs no entry
 * unless it takes a syntax of its own. */
#pragma once

#include "tests/generator/generator.h"

struct argument_name {
    const struct command *command;
    char type; /* the letter of storages/core/command/command_docs.c */
    struct bytes name;
};

/* Appends a plausible value, or a boundary or malformed one if `is_extreme`. */
void value_add(struct generator *generator, const struct argument_name *argument, bool is_extreme,
               struct words *words);
/* Appends an extreme value of any type. */
void value_add_any(struct generator *generator, struct words *words);
