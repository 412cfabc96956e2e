/* string_condition.c: see string_condition.h. */
#include "storages/record/string_condition.h"

#include "base/hash.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "storages/record/record_value.h"

struct bytes string_digest(struct storages *storages, const struct item *item,
                           char digest[static STRING_DIGEST_SIZE]) {
    char scratch[RECORD_SCRATCH_SIZE];
    struct bytes value = record_bytes(item, scratch);
    work_add(storages, cost_of_bytes(value.size));
    uint64_t hash = hash_bytes(value, 0); /* XXH3 with seed 0 equals XXH3 without a seed. */
    for (size_t i = STRING_DIGEST_SIZE; i > 0; i--, hash >>= 4)
        digest[i - 1] = "0123456789abcdef"[hash & 0xf];
    return bytes_of(digest, STRING_DIGEST_SIZE);
}

static bool has_value(const struct item *item, struct bytes value) {
    char scratch[RECORD_SCRATCH_SIZE];
    return bytes_equal(record_bytes(item, scratch), value);
}

static bool has_digest(struct storages *storages, const struct item *item, struct bytes digest) {
    char actual[STRING_DIGEST_SIZE];
    return bytes_equal_ignoring_case(string_digest(storages, item, actual), digest);
}

enum condition_result string_condition_evaluate(struct storages *storages,
                                                struct string_condition condition,
                                                const struct item *item) {
    enum comparison comparison = condition.comparison;
    if (comparison == COMPARISON_NONE) return CONDITION_TRUE;
    bool wants_equal = comparison == COMPARISON_EQUAL || comparison == COMPARISON_DIGEST_EQUAL;
    if (item == NULL) return wants_equal ? CONDITION_FALSE : CONDITION_TRUE;
    if (item_type(item) != ITEM_RECORD) return CONDITION_WRONG_TYPE;

    bool by_value = comparison == COMPARISON_EQUAL || comparison == COMPARISON_NOT_EQUAL;
    if (!by_value && condition.operand.size != STRING_DIGEST_SIZE) return CONDITION_BAD_DIGEST;
    bool is_equal = by_value ? has_value(item, condition.operand)
                             : has_digest(storages, item, condition.operand);
    return is_equal == wants_equal ? CONDITION_TRUE : CONDITION_FALSE;
}
