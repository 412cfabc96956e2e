/* set_options.h: parses the options of SET, GETEX and MSETEX. INCREX shares the expiry options. */
#pragma once

#include "storages/record/string_condition.h"

enum set_option {
    SET_NX = 1 << 0,
    SET_XX = 1 << 1,
    SET_GET = 1 << 2,
    SET_KEEPTTL = 1 << 3,
    SET_EX = 1 << 4,
    SET_PX = 1 << 5,
    SET_EXAT = 1 << 6,
    SET_PXAT = 1 << 7,
    SET_PERSIST = 1 << 8,
    SET_COMPARISON = 1 << 9, /* any of comparison.h */
};
enum {
    SET_DEADLINE = SET_EX | SET_PX | SET_EXAT | SET_PXAT,
    SET_LIFETIME = SET_DEADLINE | SET_KEEPTTL | SET_PERSIST,
};

struct set_request {
    unsigned options;     /* enum set_option */
    uint32_t deadline_at; /* the argument with the expiry or TTL; 0: none */
    struct string_condition condition;
};

/* The option at argument `at` if it is among `allowed`, otherwise 0. Never SET_COMPARISON. */
unsigned set_options_find(const struct command_call *call, uint32_t at, unsigned allowed);

/* Parses all arguments from `at` on. An option may be repeated, and its last value applies. False
 * after an error reply. */
bool set_options_parse(struct command_call *call, uint32_t at, unsigned allowed,
                       struct set_request *request);

/* The requested expiry, or no_deadline. False after an error reply. */
bool set_options_deadline(struct command_call *call, const struct set_request *request,
                          struct deadline *deadline);

/* The expiry options in the argument tree of a command's row. */
#define SET_DEADLINE_ARGUMENTS                                                                     \
    "i:seconds=EX i:milliseconds=PX u:unix-time-seconds=EXAT u:unix-time-milliseconds=PXAT"
