/* query_access.h: the first and last steps of every command with COMMAND_READS_INDEX.
 *
 * The contents of an index are node-local. These steps keep them out of the replicated state. */
#pragma once

#include "storages/command/command.h"
#include "storages/search_index/indexes.h"

struct query_access {
    const struct schema *schema;
    const struct search_index *index; /* up to date */
    struct search_guard guard;        /* with the limits of the cluster's settings */
    struct reply_extent reply_before;
};

/* Opens the index args[1]. Returns false if the command is finished: it has got an error, or its
 * client is on another node. `missing_error` says which error an unknown name gets. */
enum missing_index_error { MISSING_NO_SUCH_INDEX, MISSING_UNKNOWN_INDEX_NAME };
bool query_begin(struct query_access *access, struct command_call *call,
                 enum missing_index_error missing_error) MUST_USE;
/* Applies a query's TIMEOUT, as far as the largest `search-timeout` allows. */
void query_set_timeout(struct query_access *access, int64_t timeout_ms);
/* If the guard has stopped the query, replaces its reply with the error. */
void query_end(struct query_access *access, struct command_call *call);
