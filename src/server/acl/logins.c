/* logins.c: see logins.h. */
#include "src/server/acl/logins.h"

#include "src/server/acl/auth_cache.h"
#include "src/server/config/log_arguments.h"
#include "src/server/state/server_state.h"
#include "storages/core/acl/users.h"
#include "storages/generic/user_commands.h"

/* Each case names a source of the users, so a new state of the node lacks them by default. */
bool logins_lack_users(const struct server *server) {
    const struct replica *replica = server->replica;
    if (replica_is_witness(replica)) return logins_witness_access(server) == CLUSTER_ACCESS_UNKNOWN;
    if (replica_is_removed(replica)) return true; /* No change of users reaches it again. */
    bool has_bootstrapped =
        server->founded_now && server->identity.joined_index == 0 && server->access != NULL;
    return !(server->startup->has_served || replica_serves(replica) ||
             auth_cache_has_users(server) || has_bootstrapped || server->imports_without_users);
}

bool logins_is_unconfirmed(const struct session *session) {
    const struct server *server = session->server;
    return session->awaits_user ||
           (!session->login.rests_on_password &&
            !replica_barrier_is_passed(server->replica, session->login_barrier));
}

const char *logins_unknown_error(const struct server *server) {
    if (replica_is_witness(server->replica))
        return "LOADING this witness has no password, and no data node has reported yet whether "
               "the cluster requires one: retry, or restart it with requirepass or admin-socket";
    if (replica_is_removed(server->replica))
        return "CLUSTERDOWN this node was removed from its cluster and does not know its users: "
               "use another node, or the admin-socket";
    return "LOADING this node does not know yet whether its cluster requires a login: retry, use "
           "another node, or stop it with SIGTERM and start it with admin-socket yes";
}

bool server_knows_users(const struct server *server) {
    return replica_state(server->replica) == REPLICA_RUNNING && !server->startup->awaits_users &&
           server->startup->edited_users.size == 0 && !auth_cache_judges(server) &&
           !logins_lack_users(server);
}

/* --- the default user ---------------------------------------------------------------------------
 */

void logins_take_default(const struct server *server, struct user *user) {
    struct storages *storages = replica_storages(server->replica);
    const struct user *told = storages_user(storages, server->registry, USER_DEFAULT);
    struct user_rules by = {.rights = storages_rights(storages, server->registry)};
    if (told == NULL)
        user_init_default(user, &by);
    else
        user_copy(user, told);
    auth_cache_settle(server, user);
}

static uint32_t flags_of_default(const struct server *server) {
    struct user user;
    logins_take_default(server, &user);
    uint32_t flags = user.flags;
    user_clear(&user);
    return flags;
}

enum cluster_access logins_witness_access(const struct server *server) {
    if (LIKELY(!replica_is_witness(server->replica))) return CLUSTER_ACCESS_OPEN;
    enum cluster_access access = replica_cluster_access(server->replica);
    if (access == CLUSTER_ACCESS_OPEN) return access;
    const uint32_t open = USER_ON | USER_NEEDS_NO_PASSWORD;
    struct user user;
    logins_take_default(server, &user);
    bool is_unguarded = (user.flags & open) == open && user_is_free(&user);
    user_clear(&user);
    return is_unguarded ? access : CLUSTER_ACCESS_OPEN;
}

static bool is_default_locked(const struct server *server) {
    return logins_witness_access(server) == CLUSTER_ACCESS_RESTRICTED;
}

bool server_has_password(const struct server *server) {
    if (server->startup->has_edits && startup_awaits_user(server->startup, BYTES("default")))
        return true;
    if (auth_cache_judges(server)) return !auth_cache_lets_in(server);
    return (server->startup->restricts_default && server->startup->awaits_users) ||
           (flags_of_default(server) & USER_NEEDS_NO_PASSWORD) == 0;
}

bool server_lets_in(const struct server *server) {
    return !server_has_password(server) && (flags_of_default(server) & USER_ON) != 0 &&
           !is_default_locked(server);
}

/* --- logging in ---------------------------------------------------------------------------------
 */

bool server_accepts(const struct server *server, struct bytes name, struct bytes password,
                    uint32_t *number) {
    struct storages *storages = replica_storages(server->replica);
    const struct account *account = storages_find_user(storages, name);
    char digest[PASSWORD_SIZE];
    password_digest(password, digest);
    if (auth_cache_judges(server)) return auth_cache_accepts(server, name, digest, number);
    *number = account == NULL ? USER_DEFAULT : account->number;
    struct user user;
    if (*number == USER_DEFAULT)
        logins_take_default(server, &user);
    else
        user_copy(&user, storages_user(storages, server->registry, *number));
    bool accepts = user_accepts(&user, bytes_of(digest, sizeof(digest)));
    bool needs_none = (user.flags & USER_NEEDS_NO_PASSWORD) != 0;
    user_clear(&user);
    /* Such a login proves nothing, and would outlast the arrival of the cluster's users. */
    if (needs_none && logins_lack_users(server)) return false;
    if (*number == USER_DEFAULT && is_default_locked(server)) return false;
    return accepts && (account != NULL || bytes_equal(name, BYTES("default")));
}

struct used_password logins_note_password(const struct server *server, uint32_t number,
                                          struct bytes password) {
    const struct users *users = storages_users(replica_storages(server->replica));
    struct used_password used = {
        .changes = auth_cache_changes(server),
        .last_kill_ms = user_kills_find(users, number, KILL_REMOVED_PASSWORDS).wall_ms};
    password_digest(password, used.digest);
    return used;
}

bool logins_is_password_removed(const struct server *server, uint32_t number,
                                const struct used_password *used) {
    if (used->digest[0] == '\0' || !server_knows_users(server)) return false;
    if (number != USER_DEFAULT) {
        const struct user *user =
            storages_user(replica_storages(server->replica), server->registry, number);
        return user != NULL && used_password_is_removed(used, user);
    }
    struct user user;
    logins_take_default(server, &user);
    bool is_removed = used_password_is_removed(used, &user);
    user_clear(&user);
    return is_removed;
}

bool logins_still_accept(const struct server *server, uint32_t number,
                         const struct used_password *used) {
    const struct bytes digest = bytes_of(used->digest, PASSWORD_SIZE);
    if (number != USER_DEFAULT) {
        const struct user *user =
            storages_user(replica_storages(server->replica), server->registry, number);
        return user != NULL && user_accepts(user, digest);
    }
    struct user user;
    logins_take_default(server, &user);
    bool accepts = user_accepts(&user, digest);
    user_clear(&user);
    return accepts;
}

bool server_knows(const struct server *server, struct bytes name, uint32_t *number) {
    struct storages *storages = replica_storages(server->replica);
    const struct account *account = storages_find_user(storages, name);
    if (account == NULL) return false;
    *number = account->number;
    return (storages_user(storages, server->registry, *number)->flags & USER_ON) != 0;
}

/* --- requirepass --------------------------------------------------------------------------------
 */

/* The apply decides, so this node can only warn about the state that it knows. */
static void warn_of_removal(struct server *server, const struct command_call *call, bool has_own) {
    enum requirepass_state state = users_requirepass(call->storages, call->registry);
    bool may_be_of_acl =
        has_own ? state == REQUIREPASS_EMPTY
                : state == REQUIREPASS_UNKNOWN && auth_cache_has_empty_password(server);
    const struct user *user = storages_user(call->storages, call->registry, USER_DEFAULT);
    if (may_be_of_acl && user != NULL && (user->flags & USER_NEEDS_NO_PASSWORD) == 0)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Insecure: CONFIG SET requirepass \"\" removes the default user's passwords, "
                 "which ACL SETUSER, a file or another node has set");
}

void logins_propose_password(struct command_call *call, struct bytes password) {
    struct session *session = call->session;
    struct server *server = session->server;
    struct log_arguments *arguments = server->user_arguments;
    auth_cache_refresh_password(server);
    bool has_own = auth_cache_has_own_password(server);
    struct bytes context = users_context_word(true, has_own ? ORIGIN_REQUIREPASS : ORIGIN_UNSTATED);
    const struct bytes head[] = {BYTES("raft"), BYTES("password"), BYTES("default"), context,
                                 BYTES("resetpass")};
    if (password.size == 0) warn_of_removal(server, call, has_own);
    auth_cache_expect_password(server, password);
    log_arguments_clear(arguments);
    for (size_t i = 0; i < COUNT_OF(head); i++)
        log_arguments_add(arguments, head[i]);
    if (password.size == 0) {
        log_arguments_add(arguments, BYTES("nopass"));
    } else {
        struct buffer rule = {0};
        buffer_append_byte(&rule, '>');
        buffer_append_bytes(&rule, password);
        log_arguments_add_rule(arguments, buffer_bytes(&rule));
        buffer_clear(&rule);
    }
    log_arguments_end(arguments);
    call->instead = command_by_id(call->registry, COMMAND_ID_RAFT_PASSWORD);
    call->instead_args = arguments->args;
    call->instead_count = arguments->count;
}
