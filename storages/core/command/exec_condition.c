/* exec_condition.c: see exec_condition.h. */
#include "storages/core/command/exec_condition.h"

bool exec_condition_next(const struct bytes *args, uint32_t count, uint32_t *at,
                         struct exec_condition *condition) {
    if (*at >= count) return false;
    struct bytes word = args[*at];
    enum comparison comparison = comparison_of_word(word);
    bool compares = comparison == COMPARISON_EQUAL || comparison == COMPARISON_NOT_EQUAL;
    bool must_exist = bytes_equal_ignoring_case(word, BYTES("xx"));
    if (!compares && !must_exist && !bytes_equal_ignoring_case(word, BYTES("nx"))) return false;
    uint32_t words = compares ? 3 : 2;
    if (count - *at < words) return false;
    *condition = (struct exec_condition){
        .key_at = *at + 1, .comparison = comparison, .must_exist = must_exist};
    *at += words;
    return true;
}

bool exec_conditions_are_valid(const struct bytes *args, uint32_t count) {
    uint32_t at = 1;
    for (struct exec_condition condition; exec_condition_next(args, count, &at, &condition);)
        continue;
    return at == count;
}
