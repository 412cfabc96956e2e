/* file_users.c: see file_users.h. */
#include "src/server/acl/file_users.h"

#include "src/server/acl/user_files.h"
#include "src/server/config/user_lines.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/storages.h"

/* No line is made of requirepass, so that CONFIG SET can change that password. */
static bool save_for_witness(struct storages *scratch, const struct user_rules *by,
                             const struct log_arguments *lines, struct buffer *out,
                             struct buffer *error) {
    if (lines->count == 0) return true;
    if (!storages_set_users(scratch, by, lines->args, lines->count, error)) return false;
    if (storages_users(scratch)->changes > 0) users_save(storages_users(scratch), out);
    return true;
}

bool file_users_check_place(const struct config *config, struct buffer *error) {
    if (CONFIG_STRING(config, ACLFILE)[0] == '\0' || CONFIG_STRING(config, USER)[0] == '\0')
        return true;
    buffer_append_format(
        error, "Configuring Redis with users defined in redis.conf and at the same setting an "
               "ACL file path is invalid. This setup is very likely to lead to configuration "
               "errors and security holes, please define either an ACL file or declare users "
               "directly in your redis.conf, but not both.");
    return false;
}

bool file_users_read(const struct server *server, struct log_arguments *lines,
                     struct buffer *of_witness, struct buffer *error) {
    const struct config *config = &server->config;
    const char *name = CONFIG_STRING(config, ACLFILE);
    if (!file_users_check_place(config, error)) return false;
    struct storages *scratch = storages_create(0);
    storages_raise_level(scratch, LEVEL_NEWEST);
    /* Building the table of rights would delay every start. */
    bool has_rules = name[0] != '\0' || config_is_witness(config);
    struct user_rules by = {has_rules ? storages_rights(scratch, server->registry) : NULL,
                            CONFIG_NUMBER(config, ACL_PUBSUB_DEFAULT) == 0 /* allchannels */};
    struct buffer wrong = {0};
    if (name[0] == '\0') user_lines_add(config, lines);
    bool is_good = name[0] == '\0' || user_files_read(name, &by, lines, &wrong);
    log_arguments_end(lines);
    if (is_good) {
        is_good =
            !config_is_witness(config) || save_for_witness(scratch, &by, lines, of_witness, error);
    } else {
        user_lines_add_remedy(&wrong);
        buffer_append_format(error, "Aborting startup because of ACL errors: %.*s", (int)wrong.size,
                             wrong.data);
    }
    buffer_clear(&wrong);
    storages_destroy(scratch);
    return is_good;
}
