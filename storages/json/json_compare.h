/* json_compare.h: equality and order of JSON values. */
#pragma once

#include "storages/json/json_budget.h"

enum json_equality {
    JSON_EQUAL_VALUES, /* 1 equals 1.0, as in a filter */
    JSON_EQUAL_TYPES,  /* it does not, as in JSON.ARRINDEX */
};

/* The order of members does not matter. `a` may be plain text of any size. */
bool json_equal(struct json_value a, struct json_value b, enum json_equality equality,
                struct json_budget *budget);

/* Two numbers, two strings and two booleans have an order. False for any other pair. */
bool json_is_less(struct json_value a, struct json_value b, struct json_budget *budget);
