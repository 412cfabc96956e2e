/* json_regex.h: the regular expressions of the filter operator =~.
 *
 * The matcher simulates all alternatives at once (Thompson), so its time is at most the size of the
 * program times the size of the text. Patterns and texts are UTF-8. */
#pragma once

#include "base/bytes.h"

struct json_regex;

/* Each function subtracts its work from *budget, in the units of keyspace/work.h. If the budget is
 * too small, it sets *budget to 0 and gives up. The work depends only on the pattern and text. */

/* NULL if the pattern is malformed or too large. Such a pattern matches nothing. */
struct json_regex *json_regex_create(struct bytes pattern, uint64_t *budget);
void json_regex_destroy(struct json_regex *regex); /* NULL is allowed. */

/* Whether the pattern matches any part of the text, which must be valid UTF-8. */
bool json_regex_search(struct json_regex *regex, struct bytes text, uint64_t *budget);
