/* expression.h: parses and evaluates the FILTER of an index, such as `@n > 1 && exists(@t)`.
 *
 * The apply evaluates these, so their operations are exact and their work is counted. */
#pragma once

#include "storages/json/json_budget.h"

struct expression;

/* Returns NULL after appending the error reply's text. Its time, memory and depth are limited. */
struct expression *expression_parse(struct bytes text, struct buffer *error);
void expression_destroy(struct expression *expression); /* NULL is allowed. */
