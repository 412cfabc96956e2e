/* acl_check.h: whether a user may run a command with these arguments. Nothing is allocated but for
 * commands whose keys are counted or searched for. */
#pragma once

#include "storages/core/acl/user.h"

struct database_set;

/* The later, the more is told of why: as in Redis. */
enum acl_verdict {
    VERDICT_ALLOWED,
    VERDICT_NO_DATABASE,
    VERDICT_NO_COMMAND,
    VERDICT_NO_KEY,
    VERDICT_NO_CHANNEL,
};

/* What the client is told, in Redis's words; `room` is for those that name the command. */
enum { ACL_VERDICT_TEXT_SIZE = 256 };
const char *acl_verdict_text(enum acl_verdict verdict, const struct command *command,
                             char room[ACL_VERDICT_TEXT_SIZE]);

/* A command as it is to be run: its row, and its arguments, the name first. Lent. */
struct acl_request {
    const struct command *command;
    const struct bytes *args;
    uint32_t count;
    uint8_t db;         /* the selected database */
    uint32_t databases; /* how many there are; storages_judge() sets it */
    /* For command.key_prefixes; storages_judge() sets it. Without it, all keys are required. */
    const struct storages *storages;
};

/* `at`, if not NULL: the argument that a key, channel or database was refused for; 0 if no argument
 * names the database. For the keys of a search index it is 1. */
enum acl_verdict acl_check(const struct user *user, const struct rights *rights,
                           const struct acl_request *judged, uint32_t *at);

/* Keys that a command uses although its row does not declare them, as in SORT's BY and GET. */
struct acl_indirect {
    bool reads_all, writes_all;
    const struct bytes *read, *written; /* or NULL */
};
/* Whether one selector allows both the command and these keys. */
bool acl_check_indirect(const struct user *user, const struct rights *rights,
                        const struct acl_request *judged, struct acl_indirect keys);

/* Whether it may hear this channel, or what matches this pattern. */
bool user_may_hear(const struct user *user, struct bytes channel, bool is_pattern);
/* A hash of its channel permissions, to find out later whether they have changed. */
uint64_t user_channels_hash(const struct user *user);

/* Whether one selector gives this access (enum key_access; 0: any) to the key, in at least one of
 * the databases. NULL stands for all databases. */
bool user_may_use_key(const struct user *user, uint8_t access, struct bytes key,
                      const struct database_set *databases);
/* A hash of the permissions that this depends on. */
uint64_t user_keys_hash(const struct user *user);
