/* multi_logins.c: AUTH and HELLO in a transaction that is guarded or forwarded.
 *
 * Such a login takes effect only when the transaction is applied, but the records of the commands
 * behind it have to name their user before that. So the admission of EXEC decides the login in
 * advance, by current users, and refuses the transaction if it cannot. */
#include "src/replica/session/session_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/generic/user_commands.h"

static bool may_log_in(const struct command *command) {
    return (command->flags & COMMAND_NO_AUTH) != 0;
}

struct login login_walk_step(struct login_walk *walk, const struct command *command) {
    struct login login = {.outcome = LOGIN_NONE};
    if (walk->rest.size == 0 || !may_log_in(command)) return login;
    memcpy(&login, walk->rest.data, sizeof(login));
    walk->rest = bytes_slice(walk->rest, sizeof(login), SIZE_MAX);
    if (login.outcome == LOGIN_ACCEPTED) walk->user = login.user;
    return login;
}

/* --- changes of users in the same transaction ------------------------------------------------- */

/* Each value outweighs those before it. */
enum user_change { USER_UNCHANGED, USER_GETS_RULES, USER_DELETED, USER_MAY_CHANGE };

static bool has_argument(const struct request *request, struct bytes word) {
    for (uint32_t i = 2; i < request->count; i++)
        if (bytes_equal(request->args[i], word)) return true;
    return false;
}

/* Whether an ACL SETUSER enables the user or adds a password. */
static bool may_add_login(const struct request *request) {
    for (uint32_t i = 3; i < request->count; i++) {
        struct bytes rule = request->args[i], first = bytes_slice(rule, 0, 1);
        if (bytes_equal(first, BYTES(">")) || bytes_equal(first, BYTES("#")) ||
            bytes_equal_ignoring_case(rule, BYTES("on")) ||
            bytes_equal_ignoring_case(rule, BYTES("nopass")))
            return true;
    }
    return false;
}

static enum user_change change_by(const struct request *request, struct bytes name) {
    const struct command *command = request->command;
    bool is_default = bytes_equal(name, BYTES("default")), changes = false;
    if (command->run == users_run_delete) {
        if (has_argument(request, BYTES("default"))) return USER_UNCHANGED; /* It fails. */
        return has_argument(request, name) ? USER_DELETED : USER_UNCHANGED;
    }
    if (strcmp(command->name, "acl|setuser") == 0 || command->id == COMMAND_ID_RAFT_USER ||
        command->id == COMMAND_ID_RAFT_PASSWORD) {
        changes = bytes_equal(request->args[2], name);
        if (changes && !may_add_login(request)) return USER_GETS_RULES;
    } else if (strcmp(command->name, "config|set") == 0) {
        for (uint32_t i = 2; is_default && i < request->count; i += 2)
            changes |= bytes_equal_ignoring_case(request->args[i], BYTES("requirepass"));
    } else {
        changes = strcmp(command->name, "acl|load") == 0 || command->id == COMMAND_ID_RAFT_USERS;
    }
    return changes ? USER_MAY_CHANGE : USER_UNCHANGED;
}

static enum user_change find_change(const struct replica *replica, const struct session *session,
                                    struct bytes commands, struct bytes name) {
    enum user_change strongest = USER_UNCHANGED;
    for (struct queued queued; multi_next(replica, session, &commands, &queued);) {
        enum user_change change = change_by(&queued.request, name);
        if (change > strongest) strongest = change;
        request_args_clear(&queued.args);
    }
    return strongest;
}

/* --- deciding the logins ---------------------------------------------------------------------- */

struct deciding {
    bool is_deferred;   /* its node-local commands run when the transaction is applied */
    struct bytes admin; /* the queued commands up to the last administrative one so far */
    bool has_switched;  /* an earlier login is accepted */
};

static bool is_own_user(const struct replica *replica, const struct session *session,
                        struct bytes name) {
    const struct account *account = storages_find_user(replica->storages, name);
    if (account != NULL) return account->number == session->user;
    return session->user == USER_DEFAULT && bytes_equal(name, BYTES("default"));
}

static struct verdict decide_login(struct replica *replica, struct session *session,
                                   const struct deciding *deciding, const struct request *request,
                                   struct login *login) {
    struct bytes name;
    *login =
        replica->config.try_login(session, request->command, request->args, request->count, &name);
    if (login->outcome == LOGIN_NONE) return verdict_run();
    if (login->outcome == LOGIN_UNKNOWN)
        return replica_is_overdue(replica, session->last_active_us)
                   ? verdict_refuse(REASON_STARTUP,
                                    "LOADING this node cannot check the transaction's login yet")
                   : verdict_wait(REASON_STARTUP);
    enum user_change change = find_change(replica, session, deciding->admin, name);
    if (change == USER_UNCHANGED || (change == USER_GETS_RULES && login->outcome == LOGIN_REJECTED))
        return verdict_run();
    /* Such a login sees the users from before the transaction. If it fails only for that reason,
     * the later commands must not run as the connection's user instead. */
    if (!deciding->is_deferred && (login->outcome == LOGIN_ACCEPTED || change == USER_DELETED ||
                                   is_own_user(replica, session, name)))
        return verdict_run();
    login->outcome = LOGIN_REJECTED;
    /* The deletion could fail as another user than the one that queued it, or in a shard. */
    if (change == USER_DELETED && !deciding->has_switched &&
        storages_shards(replica->storages) == NULL)
        return verdict_run();
    return verdict_refuse(REASON_NOT_ALLOWED,
                          "ERR a transaction cannot change a user and then log in as that user: "
                          "change it before MULTI");
}

/* A login at the end affects no other command, and is left to the apply. */
static struct verdict decide_logins(struct replica *replica, struct session *session,
                                    bool is_deferred) {
    struct deciding deciding = {.is_deferred = is_deferred};
    struct verdict verdict = verdict_run();
    struct bytes all = buffer_bytes(&session->multi), rest = all;
    struct queued queued;
    while (verdict.kind == VERDICT_RUN && multi_next(replica, session, &rest, &queued)) {
        const struct command *command = queued.request.command;
        if ((command->flags & COMMAND_ADMIN) != 0)
            deciding.admin = bytes_slice(all, 0, all.size - rest.size);
        if (may_log_in(command) && rest.size > 0) {
            struct login login;
            verdict = decide_login(replica, session, &deciding, &queued.request, &login);
            deciding.has_switched |= login.outcome == LOGIN_ACCEPTED;
            buffer_append(&session->multi_logins.decisions, &login, sizeof(login));
        }
        request_args_clear(&queued.args);
    }
    return verdict;
}

/* --- the user of a forwarded transaction ------------------------------------------------------ */

/* Through the patterns of SORT, the labels and rules of time series, or a search index. */
static bool may_reach_unnamed_keys(const struct request *request) {
    const struct command *command = request->command;
    bool is_sort = strncmp(command->name, "sort", strlen("sort")) == 0;
    for (uint32_t i = 2; is_sort && i < request->count; i++)
        if (bytes_equal_ignoring_case(request->args[i], BYTES("by")) ||
            bytes_equal_ignoring_case(request->args[i], BYTES("get")))
            return true;
    return command->module == MODULE_TIME_SERIES || command->key_prefixes != NULL;
}

/* What a script or an administrative command needs is known only while it runs. */
static bool is_surely_allowed(const struct replica *replica, uint32_t number,
                              const struct request *request) {
    struct storages *storages = replica->storages;
    const struct command_registry *registry = replica->config.registry;
    struct acl_request judged = {.command = request->command,
                                 .args = request->args,
                                 .count = request->count,
                                 .db = request->db,
                                 .storages = storages};
    uint32_t at;
    if (storages_judge(storages, registry, number, &judged, &at) != VERDICT_ALLOWED) return false;
    const struct user *user = storages_user(storages, registry, number);
    if (user == NULL || user_is_free(user)) return true; /* NULL: it is allowed without rules. */
    if ((request->command->flags & (COMMAND_SCRIPTED | COMMAND_ADMIN)) != 0) return false;
    struct acl_indirect keys = {.reads_all = true,
                                .writes_all = request->command->place == COMMAND_LOG};
    return !may_reach_unnamed_keys(request) ||
           storages_allows_indirect(storages, registry, number, &judged, keys);
}

/* Whether `stand_in` may run a command of `user`: that must not give it more permissions. Nor
 * fewer, but the connection's user has been checked when the command was queued. */
static bool may_run_as(struct replica *replica, const struct session *session, uint32_t stand_in,
                       uint32_t user, const struct request *request) {
    if (stand_in == user) return true;
    return session_is_current(replica, session) && is_surely_allowed(replica, user, request) &&
           (stand_in == session->user || is_surely_allowed(replica, stand_in, request));
}

/* Whether `stand_in` may run all that the shard gets. Sets *last to the last command's user. */
static bool may_forward_as(struct replica *replica, const struct session *session,
                           const struct request *exec, uint32_t stand_in, uint32_t *last) {
    bool may = !request_has_conditions(exec) ||
               may_run_as(replica, session, stand_in, session->user, exec);
    struct login_walk walk = login_walk_begin(session);
    uint8_t db = session->db;
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct queued queued; multi_next(replica, session, &rest, &queued);) {
        queued.request.db = db;
        (void)multi_plan_database(replica, session, &queued.request, &db);
        (void)login_walk_step(&walk, queued.request.command);
        if (!queued.is_local) {
            may = may && may_run_as(replica, session, stand_in, walk.user, &queued.request);
            *last = walk.user;
        }
        request_args_clear(&queued.args);
    }
    return may;
}

/* The protocol between shards has one user for a whole transaction. The last one is preferred,
 * because the shard then checks the commands behind the login itself. */
static struct verdict choose_forwarded_user(struct replica *replica, struct session *session,
                                            const struct request *exec) {
    uint32_t last = session->user;
    bool first_may = may_forward_as(replica, session, exec, session->user, &last);
    bool last_may = may_forward_as(replica, session, exec, last, &last);
    if (last_may) session->multi_logins.forwarded_user = last;
    if (first_may || last_may) return verdict_run();
    return verdict_refuse(REASON_NOT_ALLOWED,
                          "ERR a transaction that the standalone port forwards cannot run these "
                          "commands as different users: log in before MULTI");
}

/* --- admission -------------------------------------------------------------------------------- */

struct verdict multi_logins_admit(struct replica *replica, struct session *session,
                                  const struct request *exec) {
    session->multi_logins.decisions.size = 0;
    session->multi_logins.forwarded_user = session->user;
    if (multi_runs_early(replica)) return verdict_run();
    /* Users may have changed since the login was queued. */
    if (session_is_outdated(replica, session)) return verdict_wait(REASON_STALE_STATE);
    bool is_forwarded = session->is_standalone && replica->callbacks->gateway->takes(session);
    struct verdict verdict =
        decide_logins(replica, session, is_forwarded || multi_is_guarded(session, exec));
    if (verdict.kind != VERDICT_RUN || !is_forwarded) return verdict;
    return choose_forwarded_user(replica, session, exec);
}
