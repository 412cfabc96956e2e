/* client_filter.h: the filters of CLIENT LIST and CLIENT KILL.
 *
 * A client matches if it meets every condition. If a filter is given twice, the last one applies.
 * A filter borrows the arguments of its call. */
#pragma once

#include "src/server/client/client.h"

enum client_field {
    CLIENT_FIELD_ID,
    CLIENT_FIELD_TYPE,
    CLIENT_FIELD_ADDR,
    CLIENT_FIELD_LADDR,
    CLIENT_FIELD_IP,
    CLIENT_FIELD_USER,
    CLIENT_FIELD_NAME,
    CLIENT_FIELD_LIB_NAME,
    CLIENT_FIELD_LIB_VER,
    CLIENT_FIELD_DB,
    CLIENT_FIELD_FLAGS,
    CLIENT_FIELD_CAPA,
    CLIENT_FIELD_MAXAGE,
    CLIENT_FIELD_IDLE,
    CLIENT_FIELD_PASSWORD,
    CLIENT_FIELDS
};

struct client_condition {
    const struct bytes *values; /* NULL: the filter was not given */
    uint32_t count;             /* of values; only ID takes more than one */
    int64_t number;             /* the parsed type, user, database or number of seconds */
};

struct client_filter {
    struct client_condition required[CLIENT_FIELDS], excluded[CLIENT_FIELDS]; /* NAME, NOT-NAME */
    bool skips_caller;
};

/* Whether the argument is the name of a filter. */
bool client_filter_is_keyword(struct bytes word);
/* Adds the call's filters, which begin at its third argument. False after an error reply. */
bool client_filter_parse(struct command_call *call, struct client_filter *filter) MUST_USE;
bool client_filter_matches(const struct client_filter *filter, const struct client *client,
                           const struct client *caller);
