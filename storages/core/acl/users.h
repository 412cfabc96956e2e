/* users.h: the users of the cluster: part of the replicated state, so that what one node refuses
 * all refuse from that entry on.
 *
 * What is state is each user's name, number and rules as a text (user_save()). What follows from
 * them is found out when it is first asked for, by one function, wherever the state came from.
 *
 * Clients and records in the log name a user by its number. It is never given again: who is deleted
 * and made anew is somebody else. Pure; owned by struct storages. */
#pragma once

#include "storages/core/acl/acl_check.h"

struct storages;
struct table;

enum { USER_DEFAULT = 0 }; /* "default", who can't be deleted */
/* Who came in by a node's admin socket: no account, and allowed everything. */
static const uint32_t USER_OPERATOR = UINT32_MAX - 1;

/* The last CLIENT KILL USER of a user: see user_kills.h. Zeroed: there was none. */
struct user_kill {
    int64_t wall_ms; /* when it was issued; it rises with each kill */
    uint64_t caller; /* identifies the connection that issued it */
};

enum kill_kind { KILL_ALL, KILL_REMOVED_PASSWORDS, KILL_KINDS };

struct account {
    uint32_t number;
    struct buffer text; /* user_save() */
    struct user rules;  /* what follows from it; without selectors: not asked for yet */
    uint64_t list;      /* the last that named it (struct users); not kept */
    struct user_kill kills[KILL_KINDS];
    uint32_t name_size;
    char name[];
};

static inline struct bytes account_name(const struct account *account) {
    return bytes_of(account->name, account->name_size);
}

struct users {                         /* zeroed: nobody has said anything of users */
    struct table *by_name, *by_number; /* the same accounts; the first owns them */
    struct account *standard;          /* "default"; NULL: it was never changed */
    struct account *recent;            /* whose rules were asked for last, or NULL; not kept */
    uint64_t changes;                  /* of all users, ever */
    uint32_t last_number;
    struct user_kill default_kills[KILL_KINDS]; /* "default" may have no account */
    uint64_t lists;        /* that storages_set_users() has taken over; not kept */
    struct rights *rights; /* node-local, as all that follows from it; NULL: not asked for yet */
};

void users_clear(struct users *users);
/* Without any change it is the chain as it was. */
uint64_t users_digest(const struct users *users, uint64_t chain);
void users_save(const struct users *users, struct buffer *out);
/* Into empty ones. False: it is damaged. */
bool users_load(struct users *users, struct bytes text, uint64_t hash_seed) MUST_USE;
uint32_t users_count(const struct users *users);
const struct account *users_at(const struct users *users, uint32_t position);
/* NULL: there is none. */
struct account *users_find(const struct users *users, struct bytes name);
struct account *users_find_number(const struct users *users, uint32_t number);
/* Without rules yet. Neither name nor number may be there. */
struct account *users_add(struct users *users, struct bytes name, uint32_t number,
                          uint64_t hash_seed);
void users_remove(struct users *users, struct account *account);

/* --- for commands and for who drives the storages ------------------------------------------------
 */

const struct users *storages_users(const struct storages *storages);
/* What is known of commands at the present level. */
const struct rights *storages_rights(struct storages *storages,
                                     const struct command_registry *registry);

/* NULL: there is none. That is also said of "default" until somebody has changed it. */
const struct account *storages_find_user(const struct storages *storages, struct bytes name);
/* Empty if it is deleted. */
struct bytes storages_user_name(const struct storages *storages, uint32_t number);
/* What the user may do; NULL: it is deleted. Lent until users change. */
const struct user *storages_user(struct storages *storages, const struct command_registry *registry,
                                 uint32_t number);

/* Whether rules may bind this user; else it is "default" as it always was, and nothing is asked. */
static inline bool users_may_bind(const struct users *users, uint32_t number) {
    return number != USER_DEFAULT || users->standard != NULL;
}
/* Whether the user may run the command. A user that is deleted may run none. */
enum acl_verdict storages_judge(struct storages *storages, const struct command_registry *registry,
                                uint32_t number, const struct acl_request *judged, uint32_t *at);

/* The same for acl_check_indirect(). */
bool storages_allows_indirect(struct storages *storages, const struct command_registry *registry,
                              uint32_t number, const struct acl_request *judged,
                              struct acl_indirect keys);

/* By a log entry only: */
/* Makes the user, or changes it; appends why not, in Redis's words without "ERR". */
bool storages_change_user(struct storages *storages, const struct user_rules *by, struct bytes name,
                          const struct bytes *rules, uint32_t count, struct buffer *complaint);
bool storages_delete_user(struct storages *storages, struct bytes name);
/* All users are these, each a line "name rule …" as an ACL file has it, or nothing is changed. Who
 * is named and is there already keeps its number; "default" stays as it is unless it is named. */
bool storages_set_users(struct storages *storages, const struct user_rules *by,
                        const struct bytes *lines, uint32_t count, struct buffer *complaint);

/* The same, but users that no line names stay. It always counts as a change. */
bool storages_add_users(struct storages *storages, const struct user_rules *by,
                        const struct bytes *lines, uint32_t count, struct buffer *complaint);

/* All users are these pairs of a name and a user_save() text. "default" must be among them. Users
 * that exist already keep their numbers. */
void storages_replace_users(struct storages *storages, const struct bytes *pairs, uint32_t count);

/* See old_logs/old_rights.h. */
void storages_keep_search_rights(struct storages *storages, const struct command_registry *registry,
                                 uint32_t level);

/* Loads the users of a backup (users_save()) into the initial data of a new cluster. Their history
 * counts as USERS_RESTORED_CHANGES. Returns false if the text is corrupt. */
enum { USERS_RESTORED_CHANGES = 1 };
bool storages_restore_users(struct storages *storages, struct bytes text) MUST_USE;

/* Such a line's first word, and what its rules make of a new user. */
struct bytes user_line_name(struct bytes line);
bool user_line_read(struct bytes line, const struct user_rules *by, struct user *user,
                    struct buffer *complaint);
/* Takes the next rule off the rest of such a line. False at its end. */
bool user_line_next_rule(struct bytes *rest, struct bytes *rule);
/* Whether storages_set_users() would change nothing where "default" is this one: the log may say
 * nothing of that user, or leave its password to each node. */
bool storages_has_users(const struct storages *storages, const struct user_rules *by,
                        const struct user *standard, const struct bytes *lines, uint32_t count);
