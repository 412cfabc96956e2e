/* acl_lines.h: compares the users of Redis with the cluster's. A line is an element of ACL LIST,
 * and a list has a line feed after each. Results point into the given text. */
#pragma once

#include "base/bytes.h"

/* Returns the user's name, and leaves the rules in `line`. */
struct bytes acl_take_name(struct bytes *line);
/* Advances `rules` to the next one. A selector is one rule. */
bool acl_next_rule(struct bytes *rules, struct bytes *rule);
/* False if the list has no such user. */
bool acl_find_rules(struct bytes list, struct bytes name, struct bytes *rules);
/* Whether a client without a password may do everything. */
bool acl_is_open(struct bytes list);

enum acl_match {
    ACL_SAME,
    ACL_OTHER_RULES,
    ACL_REPLICATION, /* missing, but it serves only Redis's replicas or Sentinels */
    /* Clients of the users below cannot log in to the cluster. */
    ACL_OTHER_LOGIN,
    ACL_MISSING,
    ACL_PASSWORDLESS, /* missing, and a copy would let clients in without a password */
    ACL_MATCHES,
};

/* How the cluster's list has that user of Redis. Its copy may also have the rules in `denials`. */
enum acl_match acl_compare(struct bytes line, struct bytes list, struct bytes denials);

/* Whether this error of ACL SETUSER rejects the rule because it names something that Hamok lacks,
 * and the user gains no permission without it. */
bool acl_may_omit(struct bytes rule, struct bytes error);
