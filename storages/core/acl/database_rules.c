/* database_rules.c: see database_rules.h. */
#include "storages/core/acl/database_rules.h"

enum { PREFIX_SIZE = sizeof("db=") - 1 };

bool database_rules_is_rule(struct bytes word) {
    return bytes_equal_ignoring_case(word, BYTES("alldbs")) ||
           bytes_equal_ignoring_case(word, BYTES("resetdbs")) ||
           bytes_equal_ignoring_case(bytes_slice(word, 0, PREFIX_SIZE), BYTES("db="));
}

/* Unlike an argument of a command, it may have a plus sign and leading zeros. */
static enum database_rule_error add_id(struct database_rules *rules, struct bytes text) {
    bool is_negative = text.size > 0 && text.data[0] == '-';
    if (is_negative || (text.size > 0 && text.data[0] == '+'))
        text = bytes_slice(text, 1, SIZE_MAX);
    if (text.size == 0) return DATABASE_RULE_IS_MALFORMED;
    uint64_t id = 0;
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] < '0' || text.data[i] > '9') return DATABASE_RULE_IS_MALFORMED;
        if (id <= INT32_MAX) id = id * 10 + (uint64_t)(text.data[i] - '0');
    }
    if (id > INT32_MAX || (is_negative && id != 0)) return DATABASE_RULE_IS_OUT_OF_RANGE;
    if (id < DATABASE_RULES_IDS) rules->allowed[id / 64] |= UINT64_C(1) << id % 64;
    return DATABASE_RULE_IS_GOOD;
}

static enum database_rule_error add_ids(struct database_rules *rules, struct bytes list) {
    size_t begin = 0;
    for (size_t end = 0; end <= list.size; end++) {
        if (end < list.size && list.data[end] != ',') continue;
        enum database_rule_error error = add_id(rules, bytes_slice(list, begin, end - begin));
        if (error != DATABASE_RULE_IS_GOOD) return error;
        begin = end + 1;
    }
    return DATABASE_RULE_IS_GOOD;
}

enum database_rule_error database_rules_set(struct database_rules *rules, struct bytes word) {
    CHECK(database_rules_is_rule(word));
    struct database_rules changed = {.is_restricted =
                                         !bytes_equal_ignoring_case(word, BYTES("alldbs"))};
    enum database_rule_error error = DATABASE_RULE_IS_GOOD;
    if (word.data[PREFIX_SIZE - 1] == '=')
        error = add_ids(&changed, bytes_slice(word, PREFIX_SIZE, SIZE_MAX));
    if (error == DATABASE_RULE_IS_GOOD) *rules = changed;
    return error;
}

void database_rules_print(const struct database_rules *rules, struct buffer *out) {
    if (!rules->is_restricted) {
        buffer_append_bytes(out, BYTES("alldbs"));
        return;
    }
    size_t before = out->size;
    for (unsigned db = 0; db < DATABASE_RULES_IDS; db++)
        if (database_rules_allow(rules, (uint8_t)db))
            buffer_append_format(out, "%s%u", out->size == before ? "db=" : ",", db);
    if (out->size == before) buffer_append_bytes(out, BYTES("resetdbs"));
}
