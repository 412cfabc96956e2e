/* configured.h: the cluster settings and users in this node's files and on its command line.
 *
 * Unlike server->config, this does not follow CONFIG SET. Each directive and each user is an item,
 * which can be hashed for a record, turned into a command, and compared with the cluster. */
#pragma once

#include "src/server/acl/log_arguments.h"
#include "src/server/config/config_record.h"
#include "src/server/state/server_state.h"

/* The items that are no cluster setting. The last two only record that there was such a file. */
#define ITEM_USER "user:"
#define ITEM_DEFAULT_USER BYTES(ITEM_USER "default")
#define ITEM_PASSWORD BYTES("requirepass")
#define ITEM_ACL_FILE BYTES("aclfile")
#define ITEM_CONFIG_FILE BYTES("file")

/* As the value of an item, this differs from every configured one, whose hashes are odd. */
enum { ITEM_OTHER_VALUE = 2 };

struct configured { /* A zeroed one is empty. */
    int64_t values[CONFIG_ROW_COUNT];
    bool is_given[CONFIG_ROW_COUNT];
    bool only_adds_modules;           /* there is `loadmodule`, but no `enabled-modules` */
    char password[1 + PASSWORD_SIZE]; /* requirepass as the rule "#hash"; zeros if there is none */
    bool has_config_file, has_acl_file, all_channels;
    struct log_arguments users; /* "name rule …" for each user that the files name */
};

void configured_clear(struct configured *files);
/* A password that requirepass-file names, and that `config` has not read, stays as it is. */
void configured_set_directives(struct configured *files, const struct config *config);
void configured_set_users(struct configured *files, const struct bytes *lines, uint32_t count);
/* After CONFIG REWRITE, with what the next start would read. An item that the rewrite did not write
 * stays as it was: it comes from an included file, and may be an edit. */
void configured_take_rewrite(struct configured *files, const struct server *server,
                             const struct config *reloaded);

/* Replaces the items of the record. */
void configured_describe(const struct configured *files, struct config_record *record);
/* Whether the item concerns a user, and which. requirepass concerns "default". */
bool configured_user_of(struct bytes item, struct bytes *user);
/* The cluster setting of this item, or CONFIG_ROW_COUNT. */
enum config_id configured_setting_of(struct bytes item);
/* Adds the command that gives a setting, a user or the password its configured value. If it is not
 * configured, that is what a new cluster would have. */
void configured_add_command(const struct configured *files, struct server *server,
                            struct bytes item, struct log_arguments *arguments);

/* Whether these lines of an ACL file describe exactly the cluster's users. */
bool configured_users_apply(const struct configured *files, const struct server *server,
                            const struct log_arguments *users);
/* Whether the cluster differs from something that is configured. `log` gets a line for each
 * difference, unless it is NULL. */
bool configured_differs(const struct configured *files, struct server *server,
                        const struct log *log);
