/* string_condition.h: evaluates a compare-and-set condition on a string key. */
#pragma once

#include "storages/core/command/comparison.h"
#include "storages/core/keyspace/keyspace.h"

struct string_condition {
    enum comparison comparison;
    struct bytes operand; /* a value or a digest; lent */
};

enum condition_result {
    CONDITION_TRUE,
    CONDITION_FALSE,
    CONDITION_WRONG_TYPE, /* the key holds something other than a string */
    CONDITION_BAD_DIGEST, /* the key holds a string, and the operand has the wrong length */
};

#define REPLY_BAD_DIGEST "ERR must be exactly 16 hexadecimal characters"

/* `item` is NULL for a missing key, which differs from every value and every digest.
 * COMPARISON_NONE is always true. Counts the work (work.h), and does not reply. */
enum condition_result string_condition_evaluate(struct storages *storages,
                                                struct string_condition condition,
                                                const struct item *item);

/* The reply to DIGEST: the value's unseeded XXH3-64 in lower-case hex. Counts the work. */
enum { STRING_DIGEST_SIZE = 16 };
struct bytes string_digest(struct storages *storages, const struct item *item,
                           char digest[static STRING_DIGEST_SIZE]);
