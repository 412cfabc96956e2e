/* configured.h: the cluster settings and users in this node's files and on its command line.
 *
 * Unlike server->config, this does not follow CONFIG SET. Each directive and each user is an item,
 * which has a hash in the record. */
#pragma once

#include "src/server/config/config.h"
#include "src/server/config/config_record.h"
#include "src/server/config/log_arguments.h"
#include "storages/generic/replaced_values.h"

#define ITEM_MAXMEMORY BYTES("maxmemory")
/* The items that are no cluster setting. The last two only record that there was such a file. */
#define ITEM_DEFAULT_USER BYTES(EDIT_ITEM_USER "default")
#define ITEM_PASSWORD BYTES("requirepass")
#define ITEM_SOURCE BYTES("replicaof")
#define ITEM_ACL_FILE BYTES("aclfile")
#define ITEM_CONFIG_FILE BYTES("file")

/* As the value of an item, this differs from every configured one, whose hashes are odd. */
enum { ITEM_OTHER_VALUE = 2 };

struct configured { /* A zeroed one is empty. */
    int64_t values[CONFIG_ROW_COUNT];
    bool is_given[CONFIG_ROW_COUNT];
    bool only_adds_modules;       /* there is `loadmodule`, but no `enabled-modules` */
    char password[PASSWORD_SIZE]; /* the digest of requirepass; zeros if there is none */
    bool has_config_file, has_acl_file, has_source, all_channels;
    struct log_arguments users; /* "name rule …" for each user that the files name */
    /* The hashes of what a later line or a flag overrides, or 0; and all `user` lines. */
    uint64_t overridden[CONFIG_ROW_COUNT];
    struct log_arguments user_lines;
};

void configured_clear(struct configured *files);
/* A password that requirepass-file names, and that `config` has not read, stays as it is. */
void configured_set_directives(struct configured *files, const struct config *config);
void configured_set_users(struct configured *files, const struct log_arguments *users);
/* After CONFIG REWRITE of `written`, with what the next start would read. An item that the rewrite
 * did not write stays as it was: it comes from an included file, and may be an edit. */
void configured_take_rewrite(struct configured *files, const struct config *written,
                             const struct config *reloaded);
/* After CONFIG STORE: takes only these items, so that the edits of all others stay edits. `users`
 * are those of the files, which may have an aclfile. */
void configured_take_items(struct configured *files, const struct config_items *items,
                           const struct config *reloaded, const struct log_arguments *users);

struct bytes configured_password(const struct configured *files); /* its digest, or empty */
const struct bytes *configured_line(const struct configured *files,
                                    struct bytes user); /* or NULL */
/* Appends the line of a default user that may do everything, with the password of requirepass. */
void configured_print_default(const struct configured *files, struct buffer *line);
/* The value of a setting without a line, and the one that it gets from these files. */
int64_t configured_default(const struct storages *storages, enum config_id id);
int64_t configured_value(const struct configured *files, struct storages *storages,
                         enum config_id id);

/* Sets `current` and `overrides` in all items of the record, which then has those that are defined
 * above. */
void configured_describe(const struct configured *files, struct config_record *record);
uint64_t configured_hash_of_password(struct bytes digest);
/* Whether the item is a user, and which. */
bool item_is_user(struct bytes item, struct bytes *user);
/* The cluster setting of this item, or CONFIG_ROW_COUNT. */
enum config_id item_setting(struct bytes item);
enum edit_scope item_scope(struct bytes item);
