/* series_access.h: how commands find a time series, and the series that it is linked with. */
#pragma once

#include "storages/time_series/series.h"

#define SERIES_ERROR(text) "ERR TSDB: " text
#define SERIES_WRONG_TYPE "ERR " REPLY_WRONG_TYPE

/* What the rows of the commands have in common. */
#define SERIES_ROW(number, command_name, function, arguments_count, version)                       \
    .id = (number), .name = (command_name), .run = (function), .arity = (arguments_count),         \
    .since = (version), .module = MODULE_TIME_SERIES, .group = "timeseries",                       \
    .categories = "timeseries"
#define SERIES_KEY .keys = {.first = 1, .last = 1, .step = 1}, .prefetches_value = true

/* These reply with the error, and return false. */
bool series_refuse(struct command_call *call, const char *error);
bool series_refuse_arity(struct command_call *call);

/* NULL after an error reply, also if the key is absent. */
struct series *series_open(struct command_call *call, struct bytes key);

/* For the functions that count their work. */
uint64_t *series_work(struct command_call *call);

/* The other side of a link, or NULL if that is gone or names another series. The call may change it
 * if it may change `series`. */
struct series *series_destination(struct command_call *call, const struct series *series,
                                  const struct rule *rule);
struct series *series_source(struct command_call *call, const struct series *series);
