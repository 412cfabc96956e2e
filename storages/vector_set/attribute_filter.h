/* attribute_filter.h: the FILTER expressions of VSIM, such as `.year > 2000 and "x" in .tags`.
 *
 * Results and syntax errors are those of Redis 8.8. Results and counted units are equal on every
 * node, and do not depend on earlier calls. A filter owns a copy of its text. It also holds the
 * working memory of a match, so only one thread may use it at a time. */
#pragma once

#include "base/buffer.h"

enum {
    ATTRIBUTE_FILTER_SIZE_MAX = 1 << 20,
    ATTRIBUTE_FILTER_MEMORY_PER_BYTE = 64, /* of the text; the most that parsing takes */
    /* Operators and parentheses that are open at the same time. */
    ATTRIBUTE_FILTER_DEPTH_MAX = 1000,
};

struct attribute_filter;

/* NULL after it has appended the error's text, such as
 * "ERR syntax error in FILTER expression near: .year >". */
struct attribute_filter *attribute_filter_parse(struct bytes text, struct buffer *error);
void attribute_filter_destroy(struct attribute_filter *filter); /* NULL is allowed. */

/* Makes the test of a long list take constant time. That changes the counted units, but no result.
 * The seed affects neither. Call it at most once. */
void attribute_filter_index_lists(struct attribute_filter *filter, uint64_t hash_seed);

/* A match then asks before it allocates memory. A refusal is an error whose text is empty. */
void attribute_filter_limit_memory(struct attribute_filter *filter,
                                   bool (*may_allocate)(void *context, uint64_t bytes),
                                   void *context);

/* `attributes` may be any bytes. False if they are empty, or if any field that the expression names
 * is missing or malformed. Adds its work to *units (storages/core/keyspace/work.h). */
bool attribute_filter_matches(struct attribute_filter *filter, struct bytes attributes,
                              uint64_t *units);

/* NULL, or the error's text if a match has exceeded a limit of attribute_scan.h. That match and
 * all later ones return false, so the command must reply with this error instead of its results. */
const char *attribute_filter_error(const struct attribute_filter *filter);
