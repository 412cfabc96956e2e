/* auth_cache.c: see auth_cache.h. The file's lines: the cluster's id, the two digests ("-": none),
 * and what users_save() writes, if anything was ever said of users. Else "founding", as long as a
 * founder's files have some that the cluster may not know: a start that ends early must not open it
 * to all. Or "witness", if the node has never been a data node.
 *
 * The file admits only users with full permissions, so it omits the others, apart from "default".
 * It still has the number of all changes, because they must wait until the log is that far. An
 * empty file has missed a change, and admits nobody until the node has caught up.
 */
#include "src/server/acl/auth_cache.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/config/log_arguments.h"
#include "src/server/disk/own_files.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"
#include "src/server/state/after_sync.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/user_commands.h"

static const uint64_t ACCESS_REQUEST = (1ull << 62) + 1;

struct auth_cache {
    struct users users; /* as the file had them; they judge until the log is as far */
    bool was_read;      /* the file had them */
    bool is_over;       /* they do no more */
    bool admits_nobody; /* until the log has users: a former witness, whose files restrict "default"
                         */
    struct buffer of_file, of_client; /* digests of passwords; empty: none */
    struct buffer of_previous;        /* of_file, as the start found it */
    struct buffer expected;           /* a password, as CONFIG SET has it */
    bool is_expected;
    uint64_t first_barrier;                 /* since it serves. 0: not begun */
    uint64_t written_changes;               /* of users */
    uint64_t stored_changes;                /* likewise, of the last write that has completed */
    bool is_stale, is_writing, is_founding; /* the last as written */
    struct users listed;                    /* those that are written */
    uint64_t listed_epoch;                  /* replica_users_epoch() of that copy, plus 1 */
    struct buffer text;                     /* lent to the disk while it is written */
    struct bytes span;
    struct after_sync write; /* is_writing includes this wait */
};

static const struct bytes founding_line = BYTES("founding\n");
static const struct bytes witness_lines = BYTES("\n-\n-\nwitness\n"); /* after the cluster's id */

static void set(struct buffer *to, struct bytes from) {
    to->size = 0;
    buffer_append_bytes(to, from);
}

static bool is_same(const struct buffer *one, const struct buffer *other) {
    return bytes_equal(buffer_bytes(one), buffer_bytes(other));
}

static void digest_of_config(const struct server *server, struct buffer *digest) {
    struct bytes password = CONFIG_BYTES(&server->config, REQUIREPASS);
    digest->size = 0;
    if (password.size == 0) return;
    password_digest(password, buffer_reserve(digest, PASSWORD_SIZE));
    digest->size = PASSWORD_SIZE;
}

/* --- the file -----------------------------------------------------------------------------------
 */

static void print_cluster(const struct server *server, struct buffer *out) {
    char text[2 * IDENTITY_ID_SIZE + 1];
    identity_print_id(server->identity.cluster, IDENTITY_ID_SIZE, text);
    buffer_append_bytes(out, bytes_of_text(text));
}

static bool take_line(struct bytes *text, struct bytes *line) {
    const char *end = text->size == 0 ? NULL : memchr(text->data, '\n', text->size);
    if (end == NULL) return false;
    size_t size = (size_t)(end - text->data);
    *line = bytes_slice(*text, 0, size);
    *text = bytes_slice(*text, size + 1, SIZE_MAX);
    return true;
}

static bool take_digest(struct bytes *text, struct buffer *digest) {
    struct bytes line;
    if (!take_line(text, &line)) return false;
    if (line.size == PASSWORD_SIZE) set(digest, line);
    return line.size == PASSWORD_SIZE || bytes_equal(line, BYTES("-"));
}

/* False: it is another cluster's, or damaged. */
static bool read_text(const struct server *server, struct auth_cache *cache, struct bytes text) {
    struct buffer cluster = {0};
    struct bytes line;
    print_cluster(server, &cluster);
    bool is_good = take_line(&text, &line) && bytes_equal(line, buffer_bytes(&cluster)) &&
                   take_digest(&text, &cache->of_file) && take_digest(&text, &cache->of_client);
    cache->is_founding = is_good && bytes_equal(text, founding_line);
    bool has_users = text.size > 0 && !cache->is_founding;
    is_good = is_good && (!has_users || users_load(&cache->users, text, 0));
    buffer_clear(&cluster);
    return is_good;
}

bool auth_cache_convert(const struct identity *old, const struct identity *new,
                        struct buffer *text) {
    char id[2 * IDENTITY_ID_SIZE + 1];
    size_t size = sizeof(id) - 1;
    if (!text_file_read("access", text)) return errno == ENOENT;
    identity_print_id(old->cluster, IDENTITY_ID_SIZE, id);
    if (text->size < size || memcmp(text->data, id, size) != 0) text->size = 0;
    identity_print_id(new->cluster, IDENTITY_ID_SIZE, id);
    if (text->size > 0) memcpy(text->data, id, size);
    return true;
}

static void print_digest(const struct buffer *digest, struct buffer *out) {
    buffer_append_bytes(out, digest->size == 0 ? BYTES("-") : buffer_bytes(digest));
    buffer_append_byte(out, '\n');
}

static void list_users(const struct server *server, struct users *listed) {
    struct storages *storages = replica_storages(server->replica);
    const struct users *users = storages_users(storages);
    users_clear(listed);
    for (uint32_t i = 0; i < users_count(users); i++) {
        const struct account *account = users_at(users, i);
        if (account->number != USER_DEFAULT &&
            !user_is_free(storages_user(storages, server->registry, account->number)))
            continue;
        struct account *copy = users_add(listed, account_name(account), account->number, 0);
        buffer_append_bytes(&copy->text, buffer_bytes(&account->text));
    }
}

static void print_users(const struct server *server, const struct users *users) {
    struct auth_cache *cache = server->access;
    uint64_t epoch = replica_users_epoch(server->replica) + 1;
    if (epoch != cache->listed_epoch) list_users(server, &cache->listed);
    cache->listed_epoch = epoch;
    cache->listed.changes = users->changes;
    cache->listed.last_number = users->last_number;
    users_save(&cache->listed, &cache->text);
}

static void print_file(struct server *server) {
    struct auth_cache *cache = server->access;
    const struct users *users = storages_users(replica_storages(server->replica));
    cache->written_changes = users->changes;
    cache->is_founding = server->startup->offers_users;
    cache->text.size = 0;
    print_cluster(server, &cache->text);
    buffer_append_byte(&cache->text, '\n');
    print_digest(&cache->of_file, &cache->text);
    print_digest(&cache->of_client, &cache->text);
    if (users->changes > 0) print_users(server, users);
    if (cache->is_founding) buffer_append_bytes(&cache->text, founding_line);
}

static void prepare_write(struct server *server) {
    struct auth_cache *cache = server->access;
    cache->is_stale = false;
    cache->is_writing = true;
    print_file(server);
    after_sync_begin(&cache->write, server->replica);
}

static void write_file(struct server *server) {
    struct auth_cache *cache = server->access;
    cache->span = buffer_bytes(&cache->text);
    struct disk_request request = {.number = ACCESS_REQUEST,
                                   .call = DISK_REPLACE,
                                   .name = "access",
                                   .sync = true,
                                   .spans = &cache->span,
                                   .span_count = 1};
    disk_submit(server->disk, &request);
}

/* This needs neither disk space nor a writable directory. */
static void empty_file(void) {
    int fd = open("access", O_WRONLY | O_TRUNC | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) return;
    (void)fsync(fd);
    close(fd);
}

bool auth_cache_completed(struct server *server, const struct disk_completion *completion) {
    if (completion->number != ACCESS_REQUEST) return false;
    struct auth_cache *cache = server->access;
    bool has_failed = completion->error != ERROR_NONE;
    cache->is_writing = false;
    cache->is_stale |= has_failed;
    if (has_failed && cache->written_changes != cache->stored_changes) empty_file();
    cache->stored_changes = cache->written_changes;
    return true;
}

/* --- life ---------------------------------------------------------------------------------------
 */

void auth_cache_mark_witness(const struct server *server) {
    if (access("access", F_OK) == 0) return;
    struct buffer text = {0};
    print_cluster(server, &text);
    buffer_append_bytes(&text, witness_lines);
    if (!own_files_write(&server->config, "access", buffer_bytes(&text)))
        log_line(&server->log, LOG_LEVEL_WARNING, "Can't write %s/access: %s", server->directory,
                 node_file_error("access", NULL).text);
    buffer_clear(&text);
}

static bool is_of_witness(struct bytes text) {
    const size_t id_size = 2 * (size_t)IDENTITY_ID_SIZE;
    return text.size > id_size && bytes_equal(bytes_slice(text, id_size, SIZE_MAX), witness_lines);
}

void auth_cache_open(struct server *server, struct startup_directory *directory) {
    struct auth_cache *cache = server->access = memory_allocate_zeroed(sizeof(*cache));
    struct buffer text = {0}, digest = {0};
    bool is_there = own_files_read(&server->config, "access", &text);
    bool was_witness = is_there && is_of_witness(buffer_bytes(&text));
    bool is_known = is_there && !was_witness && read_text(server, cache, buffer_bytes(&text));
    cache->was_read = is_known && !cache->is_founding;
    cache->admits_nobody = was_witness && server->startup->restricts_default;
    cache->stored_changes = cache->users.changes;
    if (is_there && text.size == 0) {
        cache->admits_nobody = true;
        cache->users.changes = UINT64_MAX;
    } else if (is_there && !is_known && !was_witness) {
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "%s/access is corrupt or belongs to another cluster: rewriting it",
                 server->directory);
        users_clear(&cache->users);
    }
    digest_of_config(server, &digest);
    directory->has_new_password = is_known && digest.size > 0 &&
                                  !is_same(&digest, &cache->of_file) &&
                                  !is_same(&digest, &cache->of_client);
    set(&cache->of_previous, buffer_bytes(&cache->of_file));
    directory->previous_password = buffer_bytes(&cache->of_previous);
    if (digest.size > 0 || !is_known) set(&cache->of_file, buffer_bytes(&digest));
    if (!is_known) cache->of_client.size = 0;
    cache->is_stale = true;
    directory->offered_users = is_known && cache->is_founding;
    buffer_clear(&text);
    buffer_clear(&digest);
}

bool auth_cache_has_ignored_password(const struct server *server) {
    struct auth_cache *cache = memory_allocate_zeroed(sizeof(*cache));
    struct buffer text = {0}, digest = {0};
    digest_of_config(server, &digest);
    bool is_unchanged = digest.size > 0 && own_files_read(&server->config, "access", &text) &&
                        read_text(server, cache, buffer_bytes(&text)) &&
                        is_same(&digest, &cache->of_file);
    const struct account *account =
        is_unchanged ? users_find(&cache->users, BYTES("default")) : NULL;
    const uint32_t open = USER_ON | USER_NEEDS_NO_PASSWORD;
    struct rights *rights = rights_create(server->registry);
    struct user user;
    bool is_open = account != NULL && user_load(&user, rights, buffer_bytes(&account->text));
    if (is_open) {
        user_settle_own(&user, buffer_bytes(&digest));
        is_open = (user.flags & open) == open;
        user_clear(&user);
    }
    rights_destroy(rights);
    buffer_clear(&text);
    buffer_clear(&digest);
    auth_cache_destroy(cache);
    return is_open;
}

void auth_cache_begin(struct server *server) {
    struct auth_cache *cache = server->access;
    if (!server->startup->offers_users) return;
    print_file(server);
    if (!own_files_write(&server->config, "access", buffer_bytes(&cache->text)))
        log_line(&server->log, LOG_LEVEL_WARNING, "Can't write %s/access: %s", server->directory,
                 node_file_error("access", NULL).text);
}

void auth_cache_destroy(struct auth_cache *cache) {
    if (cache == NULL) return;
    users_clear(&cache->users);
    users_clear(&cache->listed);
    buffer_clear(&cache->of_file);
    buffer_clear(&cache->of_client);
    buffer_clear(&cache->of_previous);
    buffer_clear(&cache->expected);
    buffer_clear(&cache->text);
    memory_release(cache);
}

/* --- judging ------------------------------------------------------------------------------------
 */

bool auth_cache_has_users(const struct server *server) {
    return server->access != NULL && server->access->was_read;
}

bool auth_cache_judges(const struct server *server) {
    const struct auth_cache *cache = server->access;
    if (cache == NULL || cache->is_over) return false;
    uint64_t changes = storages_users(replica_storages(server->replica))->changes;
    return cache->users.changes > changes || (cache->admits_nobody && changes == 0);
}

uint64_t auth_cache_changes(const struct server *server) {
    return auth_cache_judges(server) ? server->access->users.changes : 0;
}

void auth_cache_settle(const struct server *server, struct user *user) {
    struct bytes password = CONFIG_BYTES(&server->config, REQUIREPASS);
    char digest[PASSWORD_SIZE];
    if (password.size > 0) password_digest(password, digest);
    if (password.size == 0 && server->startup->keeps_password)
        user_settle_own(user, buffer_bytes(&server->access->of_file));
    else
        user_settle_own(user, bytes_of(digest, password.size > 0 ? sizeof(digest) : 0));
}

/* What was known of the user of this name; false: there was none. */
static bool load(const struct server *server, struct bytes name, const struct rights *rights,
                 struct user *user, uint32_t *number) {
    const struct account *account = users_find(&server->access->users, name);
    bool is_default = bytes_equal(name, BYTES("default"));
    if (account == NULL && !is_default) return false;
    *number = account == NULL ? USER_DEFAULT : account->number;
    if (account == NULL)
        user_init_default(user, &(struct user_rules){.rights = rights});
    else if (!user_load(user, rights, buffer_bytes(&account->text)))
        return false;
    if (is_default) auth_cache_settle(server, user);
    return true;
}

/* Whether the user may log in and do everything; without a digest: without a password. */
static bool is_free(const struct server *server, struct bytes name, const char *digest,
                    uint32_t *number) {
    if (server->access->admits_nobody) return false;
    struct rights *rights = rights_create(server->registry);
    struct user user;
    bool is_in = load(server, name, rights, &user, number);
    if (is_in) {
        bool is_open = (user.flags & USER_NEEDS_NO_PASSWORD) != 0 && (user.flags & USER_OFF) == 0;
        is_in = user_is_free(&user) &&
                (digest == NULL ? is_open : user_accepts(&user, bytes_of(digest, PASSWORD_SIZE)));
        user_clear(&user);
    }
    rights_destroy(rights);
    return is_in;
}

bool auth_cache_lets_in(const struct server *server) {
    uint32_t number;
    return is_free(server, BYTES("default"), NULL, &number);
}

bool auth_cache_accepts(const struct server *server, struct bytes name,
                        const char digest[static PASSWORD_SIZE], uint32_t *number) {
    return is_free(server, name, digest, number);
}

/* --- requirepass --------------------------------------------------------------------------------
 */

void auth_cache_note_password(struct server *server) {
    if (server->access == NULL) return;
    digest_of_config(server, &server->access->of_client);
    server->access->is_stale = true;
}

void auth_cache_expect_password(struct server *server, struct bytes password) {
    CHECK(server->access != NULL);
    set(&server->access->expected, password);
    server->access->is_expected = true;
}

bool auth_cache_has_empty_password(const struct server *server) {
    const struct auth_cache *cache = server->access;
    if (cache->is_expected) return cache->expected.size == 0;
    return CONFIG_BYTES(&server->config, REQUIREPASS).size == 0;
}

static const struct user *find_default(const struct server *server) {
    return storages_user(replica_storages(server->replica), server->registry, USER_DEFAULT);
}

static bool keeps_own(const struct user *user) {
    return user == NULL || (user->flags & USER_KEEPS_OWN) != 0;
}

bool auth_cache_has_own_password(const struct server *server) {
    const struct auth_cache *cache = server->access;
    struct buffer digest = {0};
    digest_of_config(server, &digest);
    bool has_own =
        keeps_own(find_default(server))
            ? digest.size > 0 || server->startup->keeps_password
            : digest.size > 0 && !cache->is_expected && !is_same(&digest, &cache->of_client);
    buffer_clear(&digest);
    return has_own;
}

static bool is_in_force(const struct server *server, struct bytes password) {
    const struct user *user = find_default(server);
    char digest[PASSWORD_SIZE];
    if (keeps_own(user)) return false;
    if (password.size == 0 &&
        users_requirepass(replica_storages(server->replica), server->registry) == REQUIREPASS_EMPTY)
        return true;
    bool needs_none = (user->flags & USER_NEEDS_NO_PASSWORD) != 0;
    if (needs_none || password.size == 0) return needs_none && password.size == 0;
    password_digest(password, digest);
    struct user enabled = *user; /* A disabled user has its password too. */
    enabled.flags &= ~(uint32_t)USER_OFF;
    return user_accepts(&enabled, bytes_of(digest, sizeof(digest)));
}

void auth_cache_refresh_password(struct server *server) {
    struct auth_cache *cache = server->access;
    if (cache == NULL || !cache->is_expected) return;
    struct bytes password = buffer_bytes(&cache->expected);
    if (!is_in_force(server, password)) return;
    config_set_password(&server->config, password);
    cache->is_expected = false;
    buffer_clear(&cache->expected);
    auth_cache_note_password(server);
}

/* Whether all that was committed when this was first asked is applied here. */
static bool has_caught_up(struct server *server, uint64_t *barrier) {
    if (*barrier == 0) *barrier = replica_barrier_begin(server->replica);
    return replica_barrier_is_passed(server->replica, *barrier);
}

bool auth_cache_is_current(const struct server *server) {
    const struct auth_cache *cache = server->access;
    return !cache->is_writing && !auth_cache_judges(server) &&
           cache->written_changes == storages_users(replica_storages(server->replica))->changes;
}

static void follow_users(struct server *server) {
    struct auth_cache *cache = server->access;
    /* A log that has lost its end never comes as far as the file. */
    if (!cache->is_over) cache->is_over = has_caught_up(server, &cache->first_barrier);
    const struct users *users = storages_users(replica_storages(server->replica));
    bool is_changed = users->changes != cache->written_changes;
    if (is_changed) auth_cache_refresh_password(server);
    cache->is_stale |= is_changed;
    cache->is_stale |= server->startup->offers_users != cache->is_founding;
    if (cache->is_stale && !cache->is_writing && !auth_cache_judges(server) && !server->stopping)
        prepare_write(server);
}

void auth_cache_tend(struct server *server) {
    if (server->access == NULL) return;
    /* During a rollback, the users may include the changes of a stopped transaction. */
    if (replica_serves(server->replica) && !replica_is_unloaded(server->replica))
        follow_users(server);
    if (after_sync_is_due(&server->access->write, server->replica)) write_file(server);
}
