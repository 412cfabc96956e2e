/* filter_access.h: what the commands of filters and sketches share. */
#pragma once

#include "storages/filter/filter.h"

#define REPLY_FILTER_NOT_FOUND "ERR not found"
#define REPLY_FILTER_EXISTS "ERR item exists"
#define REPLY_FILTER_TOO_LARGE "ERR the value would exceed the size limit of filters and sketches"

enum { FILTER_LARGE_SIZE = 1 << 20 }; /* bytes */

/* The fields that all rows have. `name` is the group in COMMAND DOCS. */
#define FILTER_ROW(name, category)                                                                 \
    .module = MODULE_BLOOM, .group = (name), .categories = (category), .since = "8.0.0",           \
    .prefetches_value = true
#define FILTER_KEY .keys = {.first = 1, .last = 1, .step = 1}
#define FILTER_READS                                                                               \
    .place = COMMAND_READ, .flags = COMMAND_READONLY | COMMAND_FAST, FILTER_KEY,                   \
    .key_flags = "RO ACCESS"
#define FILTER_GROWS(function)                                                                     \
    .place = COMMAND_LOG, .flags = COMMAND_WRITE | COMMAND_DENYOOM, FILTER_KEY,                    \
    .growth = GROWTH_BY_VALUE, .most_growth = (function)

/* Both reply with an error and return false. */
bool filter_refuse(struct command_call *call, const char *text);
bool filter_refuse_arity(struct command_call *call);

/* The error for one item of a command that goes on. The module replicates such commands, so from a
 * source or an AOF it is no sign that the data have diverged. */
void filter_refuse_item(struct command_call *call, const char *text);

/* The value of args[1], or NULL if the key is absent or has another type. Replies nothing. */
struct filter *filter_find(struct command_call *call, enum item_type type);
/* NULL after an error reply, which is `absent` or WRONGTYPE. */
struct filter *filter_open(struct command_call *call, struct bytes key, enum item_type type,
                           const char *absent);
/* Whether args[1] is absent. False after an error reply. */
bool filter_key_is_free(struct command_call *call, enum item_type type);
/* For command.most_growth: the item's value if it has this type, or NULL. */
const struct filter *filter_of_item(const struct item *item, enum item_type type);

/* Counts the work of allocating this much logical size, although most of it happens at later
 * writes, and requires the memory. False if the command is refused. */
bool filter_afford(struct command_call *call, uint64_t bytes) MUST_USE;
/* work_try() for a product that may overflow. */
bool filter_try_work(struct command_call *call, uint64_t count, uint64_t units) MUST_USE;

/* Replies with a name and a number of an INFO command. */
void filter_reply_field(struct reply *reply, const char *name, uint64_t value);
