/* forecast.h: decides before a transaction starts whether it fits its allowance (allowance.h), so
 * that it runs completely or not at all.
 *
 * The decision depends only on the replicated state and the commands, and changes neither. Scripts
 * are left out of it: they are stopped when they reach the limit. */
#pragma once

#include "storages/command/command.h"

struct forecast_command {
    const struct command *command;
    const struct bytes *args; /* lent; the name is the first */
    uint32_t count;
    uint8_t db;
    uint64_t seed; /* of the call that will run it */
};

/* A transaction needs no forecast unless this is true of one of its commands. */
static inline bool forecast_is_needed_for(const struct command *command) {
    return command->growth != GROWTH_BY_ARGUMENTS && command->growth != GROWTH_MOVES &&
           command->growth != GROWTH_DELIVERS;
}

/* Call after allowance_admit(). If the transaction fits, its meter.unit_limit gets a margin for
 * errors of the forecast. */
bool forecast_admit(struct storages *storages, const struct forecast_command *commands,
                    uint32_t count) MUST_USE;

/* For databases.c during a dry run: the real state's item for a key that the scratch state lacks,
 * or NULL. It must not be changed. */
struct item *forecast_find_original(const struct command_call *call, struct bytes key);
