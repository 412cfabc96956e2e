/* placeholder_log.c: see placeholder_log.h. */
#include "src/server/monitor/placeholder_log.h"

#include "base/hash.h"
#include "src/server/acl/file_users.h"
#include "src/server/config/log_arguments.h"
#include "storages/core/acl/users.h"

enum { SHOWN_NAMES_BYTES_MAX = 200 };

/* tests/purity/test_example_passwords.py compares this list with the manual and the packaged files.
 */
static const char *const placeholders[] = {
    "ADMIN_PASSWORD",
    "APP_PASSWORD",
    "NEW_PASSWORD",
    "PASSWORD",
    "REPORTS_PASSWORD",
    "SECRET",
    "only-for-the-demo-and-not-a-secret",
    "secret",
};

static bool is_placeholder(struct bytes password) {
    for (size_t i = 0; i < COUNT_OF(placeholders); i++)
        if (bytes_equal(password, bytes_of_text(placeholders[i]))) return true;
    return false;
}

static void check_directives(struct placeholder_log *logged, const struct server *server) {
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        if ((config_rows[id].flags & CONFIG_SECRET) == 0 || id == CONFIG_USER_ROW) continue;
        const struct config_value *value = &server->config.values[id];
        bool has_placeholder = is_placeholder(bytes_of(value->text, value->size));
        if (has_placeholder && !logged->has_placeholder[id])
            log_line(&server->log, LOG_LEVEL_WARNING,
                     "Insecure: %s is a placeholder from the manual. Replace it with the output of "
                     "openssl rand -hex 32",
                     config_rows[id].name);
        logged->has_placeholder[id] = has_placeholder;
    }
}

/* This runs for all users after each change, so it compares only what follows a "#". */
static bool has_digest(struct bytes text, const char *digests, size_t count) {
    const char *mark;
    while (text.size > PASSWORD_SIZE &&
           (mark = memchr(text.data, '#', text.size - PASSWORD_SIZE)) != NULL) {
        text = bytes_slice(text, (size_t)(mark + 1 - text.data), SIZE_MAX);
        for (const char *at = digests; at < digests + count * PASSWORD_SIZE; at += PASSWORD_SIZE)
            if (*at == *text.data && memcmp(at, text.data, PASSWORD_SIZE) == 0) return true;
    }
    return false;
}

static void list_users_with_placeholders(const struct users *users, struct buffer *names) {
    char digests[COUNT_OF(placeholders) * PASSWORD_SIZE];
    for (size_t i = 0; i < COUNT_OF(placeholders); i++)
        password_digest(bytes_of_text(placeholders[i]), digests + i * PASSWORD_SIZE);
    for (uint32_t position = 0; position < users_count(users); position++) {
        const struct account *account = users_at(users, position);
        if (!has_digest(buffer_bytes(&account->text), digests, COUNT_OF(placeholders))) continue;
        buffer_append_byte(names, ' ');
        buffer_append_bytes(names, account_name(account));
    }
}

static void check_users(struct placeholder_log *logged, const struct server *server,
                        const struct users *users) {
    if (users->changes == logged->user_changes) return;
    logged->user_changes = users->changes;
    struct buffer names = {0};
    list_users_with_placeholders(users, &names);
    uint64_t hash = hash_bytes(buffer_bytes(&names), 0);
    struct bytes shown = bytes_slice(buffer_bytes(&names), 0, SHOWN_NAMES_BYTES_MAX);
    if (names.size > 0 && hash != logged->users_hash)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Insecure: a placeholder from the manual is the password of these users:%.*s%s. "
                 "Replace it with the output of openssl rand -hex 32",
                 (int)shown.size, shown.data, shown.size < names.size ? "..." : "");
    logged->users_hash = hash;
    buffer_clear(&names);
}

void placeholder_log_update(struct placeholder_log *logged, const struct server *server) {
    check_directives(logged, server);
    /* Before that, the node may be replaying passwords that have been replaced. */
    if (server->startup->is_ready)
        check_users(logged, server, storages_users(replica_storages(server->replica)));
}

void placeholder_log_files(const struct server *server) {
    struct placeholder_log logged = {0};
    struct log_arguments lines = {0};
    struct buffer unused = {0};
    struct storages *scratch = storages_create(0);
    storages_raise_level(scratch, LEVEL_NEWEST);
    struct user_rules by = {.rights = storages_rights(scratch, server->registry)};
    check_directives(&logged, server);
    if (file_users_read(server, &lines, &unused, &unused) && lines.count > 0 &&
        storages_set_users(scratch, &by, lines.args, lines.count, &unused))
        check_users(&logged, server, storages_users(scratch));
    storages_destroy(scratch);
    buffer_clear(&unused);
    log_arguments_clear(&lines);
}
