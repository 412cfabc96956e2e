/* calls.h: generates a call of a command from its row: the argument tree, or else the key positions
 * and the arity. */
#pragma once

#include "tests/generator/generator.h"

enum call_style {
    CALL_PLAUSIBLE, /* follows the syntax, with ordinary values */
    CALL_EXTREME,   /* follows the syntax, with some boundary and malformed values */
    CALL_MANGLED,   /* arguments are dropped, repeated or replaced afterwards */
};

enum call_style call_choose_style(struct generator *generator);
bool call_takes_keys(const struct command *command);

/* Fills the empty `words`. Returns whether the generator's sample is among the call's keys. */
bool call_generate(struct generator *generator, const struct command *command,
                   enum call_style style, struct words *words);

/* Appends ONCE with its token and option; a command has to follow. */
void call_begin_once(struct generator *generator, struct words *words);
