/* database_rules.h: the databases that a selector may use: Valkey's `alldbs`, `resetdbs` and
 * `db=1,2`. Zeroed rules allow all databases. */
#pragma once

#include "base/buffer.h"

enum { DATABASE_RULES_IDS = UINT8_MAX + 1 }; /* a database's id is a uint8_t */

struct database_rules {
    bool is_restricted;
    uint64_t allowed[DATABASE_RULES_IDS / 64]; /* a bit for each id, if restricted */
};

static inline bool database_rules_allow(const struct database_rules *rules, uint8_t db) {
    return !rules->is_restricted || (rules->allowed[db / 64] >> db % 64 & 1) != 0;
}

/* Whether the word is a rule on databases, valid or not. */
bool database_rules_is_rule(struct bytes word);

enum database_rule_error {
    DATABASE_RULE_IS_GOOD,
    DATABASE_RULE_IS_MALFORMED,
    DATABASE_RULE_IS_OUT_OF_RANGE
};
/* Each such rule replaces the earlier ones. An id that no database can have is left out. */
enum database_rule_error database_rules_set(struct database_rules *rules, struct bytes word);

/* Appends the one rule that recreates them. */
void database_rules_print(const struct database_rules *rules, struct buffer *out);
