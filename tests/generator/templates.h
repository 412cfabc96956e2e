/* templates.h: expands text with placeholders into arguments and commands.
 *
 * In a template ';' separates commands, ' ' separates arguments and '|' separates alternatives, of
 * which one is chosen at random. The placeholders, such as {key}, are listed in templates.c. A
 * brace that no letter follows is plain text, as in JSON. */
#pragma once

#include "tests/generator/generator.h"

/* A growing list of commands. A zeroed struct is empty. */
struct commands {
    struct words *at;
    uint32_t count;
};

/* Appends an empty command. The pointer is valid until the next one is appended. */
struct words *commands_add(struct commands *commands);
void commands_clear(struct commands *commands);

/* Appends the arguments of one of the alternatives. */
void template_words(struct generator *generator, const char *template, struct words *words);
/* Appends the commands of one of the alternatives. */
void template_commands(struct generator *generator, const char *template,
                       struct commands *commands);
