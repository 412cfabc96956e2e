/* user_comparison.h: compares users by their two parts: the passwords, and the rules, which include
 * `on` and `off`. The results are stored in the edit history, so changing one needs a feature
 * level. Pure. */
#pragma once

#include "storages/core/acl/user.h"

static inline uint32_t user_password_count(const struct user *user) {
    return (uint32_t)(user->passwords.size / PASSWORD_SIZE);
}

static inline struct bytes user_password_at(const struct user *user, uint32_t index) {
    return bytes_of(user->passwords.data + (size_t)index * PASSWORD_SIZE, PASSWORD_SIZE);
}

/* Of all passwords in any order, or of `nopass`. */
uint64_t user_hash_passwords(const struct user *user);
uint64_t user_hash_rules(const struct user *user);

/* Whether the rules of `wide` allow all that those of `narrow` do. False if that is not obvious:
 * patterns are compared as text, and very long lists not at all. */
bool user_rules_are_within(const struct user *narrow, const struct user *wide,
                           const struct rights *rights);
