/* user.h: one user: how it logs in, and what it may do, as ACL SETUSER says it.
 *
 * A user may do what one of its selectors allows: the databases, commands, keys and channels of a
 * command have to be among those of the same one. The first selector is the user's own; others came
 * in parentheses.
 *
 * Passwords are SHA-256 digests only, as 64 digits: whoever takes one in makes a digest of it
 * (">secret" becomes "#2bb8…", "<secret" "!2bb8…"). "<2bb8…" is a rule that only nodes make: what
 * their own password for USER_KEEPS_OWN is. Pure: the same rules in the same order make the same
 * user on every node, and user_save() gives them all. */
#pragma once

#include "base/offset_index.h"
#include "storages/core/acl/command_rules.h"
#include "storages/core/acl/database_rules.h"

enum { PASSWORD_SIZE = 64 };

/* In the order in which they are shown. */
enum user_flag {
    USER_ON = 1 << 0,
    USER_OFF = 1 << 1,
    USER_NEEDS_NO_PASSWORD = 1 << 2,
    /* Without effect: every payload is looked through. */
    USER_SKIPS_SANITIZING = 1 << 3,
    USER_SANITIZES = 1 << 4,
};
enum { USER_FLAGS = 5 };
const char *user_flag_name(uint32_t flag); /* of 1 << flag */
/* Not shown. Of "default", until somebody says what its passwords are: whoever judges a login has
 * one of its own for it, which counts beside those that were added. */
enum { USER_KEEPS_OWN = 1 << USER_FLAGS };

/* Patterns one behind the other. */
struct pattern {
    uint8_t access; /* of keys: enum key_access */
    struct bytes text;
};
/* False at the end. */
bool pattern_next(struct bytes *rest, struct pattern *pattern);
/* Whether one of them that gives all of this access matches. */
bool patterns_match(const struct buffer *patterns, uint8_t access, struct bytes text);

struct selector {
    bool all_keys, all_channels;
    struct buffer keys, channels; /* patterns */
    struct command_rules commands;
    struct database_rules databases;
    struct offset_index key_index, channel_index; /* find duplicates while patterns are added */
};

struct user {
    uint32_t flags;          /* enum user_flag */
    struct buffer passwords; /* PASSWORD_SIZE digits each */
    struct selector *selectors;
    uint32_t selector_count; /* at least 1 */
    struct offset_index password_index;
};

/* What rules are read by. */
struct user_rules {
    const struct rights *rights;
    bool all_channels; /* acl-pubsub-default: what a new user and selector may listen to */
};

/* Off, without password, and allowed nothing: as ACL SETUSER begins. */
void user_init(struct user *user, const struct user_rules *by);
/* "default" as it is until somebody says otherwise: on, without password, allowed everything. */
void user_init_default(struct user *user, const struct user_rules *by);
/* What USER_KEEPS_OWN comes to for one whose own password has this digest; none: without a digest.
 */
void user_settle_own(struct user *user, struct bytes digest);
void user_clear(struct user *user);
void user_copy(struct user *user, const struct user *from);

/* Changes the user by all rules, or by none: then appends why, in Redis's words without "ERR". */
bool user_change(struct user *user, const struct user_rules *by, const struct bytes *rules,
                 uint32_t count, struct buffer *complaint) MUST_USE;

/* By one rule; one in parentheses is whole. NULL; or why not, in Redis's words, and then the user
 * is of no use. *is_unknown: the rule names a command or a category that there is not. */
const char *user_add_rule(struct user *user, const struct user_rules *by, struct bytes rule,
                          bool *is_unknown);

/* No rule binds it: its own selector allows everything. */
static inline bool user_is_free(const struct user *user) {
    const struct selector *own = &user->selectors[0];
    return own->all_keys && own->all_channels && own->commands.allows_all &&
           own->commands.text.size == 0 && !own->databases.is_restricted;
}

/* Whether this digest of a password, PASSWORD_SIZE digits, lets somebody in. Takes as long
 * whichever it is like. */
bool user_accepts(const struct user *user, struct bytes password);

/* As ACL LIST shows a user behind its name. */
void user_print(const struct user *user, struct buffer *out);
/* The same, except for patterns that would be read back from a file as something else. */
void user_print_for_file(const struct user *user, struct buffer *out);
void selector_print_keys(const struct selector *selector, struct buffer *out);
void selector_print_channels(const struct selector *selector, struct buffer *out);

/* A text that user_load() makes the same user of. False: it is none. */
void user_save(const struct user *user, struct buffer *out);
bool user_load(struct user *user, const struct rights *rights, struct bytes text) MUST_USE;
/* Whether two such texts are equal, apart from how their rules for commands were given. */
bool user_saved_is_equivalent(struct bytes one, struct bytes other);
