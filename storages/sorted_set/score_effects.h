/* score_effects.h: the effect of a command that has scores, weights or bounds among its arguments.
 *
 * We parse these as Redis does. Valkey 9.1 refuses some of those forms, such as hexadecimal numbers
 * and leading spaces, and would then skip the command. */
#pragma once

#include "storages/core/command/command.h"

/* Every `step`th argument from `first` on, before `end`. */
struct score_arguments {
    uint32_t first, end, step;
};

/* Call it after the command has changed a key, unless it has emitted another effect. If one of
 * these arguments is a number in an unusual form, it emits the command with that number in decimal.
 * Otherwise the command is emitted as given. */
void score_effect(struct command_call *call, struct score_arguments scores);
