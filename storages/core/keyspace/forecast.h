/* forecast.h: decides before a transaction starts whether it fits its allowance (allowance.h), so
 * that it runs completely or not at all.
 *
 * The decision depends only on the replicated state and the commands, and changes neither. Scripts
 * are left out of it: they are stopped when they reach the limit. */
#pragma once

#include "storages/core/command/command.h"

struct forecast_command {
    const struct command *command;
    const struct bytes *args; /* lent; the name is the first */
    uint32_t count;
    uint8_t db;
    uint64_t seed; /* of the call that will run it */
};

enum { COMMAND_ID_APPEND = 17 }; /* It may move its string to a larger block. */

/* A transaction needs no forecast of its results unless this is true of one of its commands. */
static inline bool forecast_is_needed_for(const struct command *command) {
    return command->growth != GROWTH_BY_ARGUMENTS && command->growth != GROWTH_MOVES &&
           command->growth != GROWTH_DELIVERS;
}

/* What the arguments of a write are likely to take once they are stored: `bytes` in `count`. */
static inline uint64_t forecast_of_arguments(uint64_t bytes, uint64_t count) {
    enum { ELEMENT_OVERHEAD = 32 };
    return bytes + count * ELEMENT_OVERHEAD;
}

/* Nor does it need one if the smallest member has room for this many writes, even if each of them
 * converts a small collection to its large encoding. `stored`: forecast_of_arguments() of all. */
bool forecast_has_room_for(const struct storages *storages, uint64_t writes, uint64_t stored);

enum forecast { FORECAST_FITS, FORECAST_EXCEEDS_MAXMEMORY, FORECAST_EXCEEDS_MEMBER };

/* Call after allowance_admit(). If the transaction fits, its limits in the meter get a margin for
 * errors of the forecast. */
enum forecast forecast_admit(struct storages *storages, const struct forecast_command *commands,
                             uint32_t count) MUST_USE;

/* For databases.c during a dry run: the real state's item for a key that the scratch state lacks,
 * or NULL. It must not be changed. */
struct item *forecast_find_original(const struct command_call *call, struct bytes key);
