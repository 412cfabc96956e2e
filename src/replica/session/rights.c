/* rights.c: see rights.h. */
#include "src/replica/session/rights.h"

#include "base/memory.h"
#include "base/table.h"
#include "src/replica/session/provisional_login.h"
#include "storages/core/acl/user_kills.h"
#include "storages/core/command/once_syntax.h"
#include "storages/core/keyspace/compatibility.h"

/* --- texts --------------------------------------------------------------------------------------
 */

static const char *refusal_text(struct replica *replica, uint32_t user,
                                const struct command *command, enum acl_verdict verdict) {
    _Static_assert(sizeof(replica->refusal_text) >= ACL_VERDICT_TEXT_SIZE, "it has room");
    return compatibility_denial(replica->storages, user, verdict, command, replica->refusal_text);
}

static const char *const group_reasons[] = {
    [VERDICT_NO_DATABASE] = "no permission",
    [VERDICT_NO_COMMAND] = "no permission to execute the command or subcommand",
    [VERDICT_NO_KEY] = "no permission to touch the specified keys",
    [VERDICT_NO_CHANNEL] = "no permission to access one of the channels used as arguments",
};

static void reply_refusal(struct replica *replica, uint32_t user, const struct request *request,
                          const struct command *denied, enum acl_verdict verdict,
                          struct reply *reply) {
    if (request->in_group)
        reply_error_format(reply,
                           "NOPERM ACLs rules changed between the moment the transaction was "
                           "accumulated and the EXEC call. This command is no longer allowed for "
                           "the following reason: %s",
                           group_reasons[verdict]);
    else
        reply_error(reply, refusal_text(replica, user, denied, verdict));
}

/* --- judging ------------------------------------------------------------------------------------
 */

struct finding {
    enum acl_verdict verdict;
    uint32_t at;                   /* the argument that it was for */
    const struct command *command; /* that was denied; it may be inside a ONCE */
};

static struct finding judge(const struct replica *replica, uint32_t user,
                            const struct request *request) {
    struct acl_request judged = {.command = request->command,
                                 .args = request->args,
                                 .count = request->count,
                                 .db = request->db};
    struct finding finding = {.verdict = VERDICT_ALLOWED};
    if (user != RECORD_OF_NOBODY)
        finding.verdict =
            storages_judge(replica->storages, replica->config.registry, user, &judged, &finding.at);
    if (finding.verdict != VERDICT_ALLOWED)
        finding.command =
            command_of_argument(request->command, request->args, request->count, finding.at);
    return finding;
}

static void tell(const struct replica *replica, struct session *session,
                 const struct request *request, struct finding finding,
                 enum replica_context context) {
    bool is_command = finding.verdict == VERDICT_NO_COMMAND ||
                      (finding.verdict == VERDICT_NO_DATABASE && finding.at == 0);
    struct replica_forbidden forbidden = {
        .verdict = finding.verdict,
        .context = context,
        .object = is_command ? bytes_of_text(finding.command->name) : request->args[finding.at]};
    if (session != NULL && replica->config.forbidden != NULL)
        replica->config.forbidden(session, &forbidden);
}

bool replica_refuses(struct replica *replica, uint32_t user, struct session *session,
                     const struct request *request, struct reply *reply) {
    struct finding finding = judge(replica, user, request);
    if (LIKELY(finding.verdict == VERDICT_ALLOWED)) return false;
    tell(replica, session, request, finding, request->in_group ? CONTEXT_MULTI : CONTEXT_TOP_LEVEL);
    const struct replica_observer *observer = replica->config.observer;
    if (session != NULL && !request->in_group && observer != NULL)
        observer->refused(session, request->command);
    reply_refusal(replica, user, request, finding.command, finding.verdict, reply);
    return true;
}

void replica_note_refused_call(const struct replica *replica, struct session *session,
                               const struct command_call *call) {
    struct request request = {
        .command = call->command, .args = call->args, .count = call->count, .db = call->db};
    if (!users_may_bind(storages_users(replica->storages), session->user)) return;
    struct finding finding = judge(replica, session->user, &request);
    if (finding.verdict != VERDICT_ALLOWED)
        tell(replica, session, &request, finding, CONTEXT_SCRIPT);
}

static bool goes_by_users(const struct request *request) {
    if ((request->command->flags & COMMAND_LOGS_IN) == 0) return false;
    if (strcmp(request->command->name, "hello") != 0) return true;
    for (uint32_t i = 2; i < request->count; i++)
        if (bytes_equal_ignoring_case(request->args[i], BYTES("auth"))) return true;
    return false;
}

/* False: the node has to catch up first. A witness has its own users from the start. Without a
 * leader, a new or very old directory stays below LEVEL_OF_USERS, and its state has no users. */
static bool find_user(struct replica *replica, struct session *session) {
    bool users_are_known =
        replica->config.is_witness ||
        (replica->state >= REPLICA_RUNNING && storages_level(replica->storages) >= LEVEL_OF_USERS);
    if (users_are_known && session_is_outdated(replica, session)) return false;
    replica->config.log_in(session, users_are_known);
    if (!users_are_known) session_await_user(session);
    return true;
}

/* Whether permissions are checked again when the command runs, so that a node with outdated users
 * need not deny it early. A command that a loading node runs at once has no later check. */
static bool is_judged_anew(const struct replica *replica, const struct command *command) {
    if (UNLIKELY(replica->state < REPLICA_RUNNING) && (command->flags & COMMAND_LOADING) != 0 &&
        subscriptions_are_early(replica))
        return false;
    return command->place == COMMAND_LOG || command->place == COMMAND_READ;
}

struct verdict check_against_users(struct replica *replica, struct session *session,
                                   const struct request *request) {
    if (UNLIKELY(session->awaits_user) && !find_user(replica, session))
        return verdict_wait(REASON_STALE_STATE);
    if (storages_level(replica->storages) < LEVEL_OF_USERS && !replica->config.is_witness)
        return verdict_run();
    if (goes_by_users(request)) {
        if (session_is_outdated(replica, session)) return verdict_wait(REASON_STALE_STATE);
        if ((request->command->flags & COMMAND_NO_AUTH) != 0)
            return verdict_run(); /* nobody is refused */
    }
    /* A read that is refused for the connection's mode never runs, and NOPERM takes precedence.
     * A standalone client's may run on another node, whose ACL LOG does not know the client. */
    bool is_judged_later = request->command->place == COMMAND_READ && !session->in_multi &&
                           !session->monitors && !session->is_standalone &&
                           !session_is_out_of_context(session, request->command) &&
                           is_judged_anew(replica, request->command);
    if (!session->is_bound || is_judged_later) return verdict_run();
    struct request planned = *request;
    if (session->multi_selects && request->command->id != ID_EXEC) planned.db = session->multi_db;
    struct finding finding = judge(replica, session->user, &planned);
    if (LIKELY(finding.verdict == VERDICT_ALLOWED)) return verdict_run();
    bool is_early = INJECTED(replica->config.planted, REPLICA_PLANTED_FORBID_EARLY);
    if (!is_early && session_is_outdated(replica, session)) return verdict_wait(REASON_STALE_STATE);
    if (!is_early && is_judged_anew(replica, request->command) &&
        !session_is_current(replica, session))
        return verdict_run();
    tell(replica, session, request, finding, session->in_multi ? CONTEXT_MULTI : CONTEXT_TOP_LEVEL);
    return verdict_refuse(REASON_PERMISSION,
                          refusal_text(replica, session->user, finding.command, finding.verdict));
}

/* --- CLIENT KILL USER on any node ----------------------------------------------------------------
 *
 * A kill concerns only earlier logins, however late it is committed or applied. Both have the
 * cluster's wall time, which one wrong clock does not move. If the node was up to date at the
 * login, a kill that follows in its log is probably later, so a close call goes against the login.
 * After a restart or in a partition, it does not. */

static uint64_t begin_login_barrier(struct replica *replica, const struct session *session) {
    if (replica->config.is_witness) return 0;
    if (replica->is_unloaded) return UINT64_MAX; /* It may apply old entries again. */
    if (replica->config.read_mode != REPLICA_READ_LOCAL && session_is_current(replica, session))
        return 0;
    return replica_barrier_begin(replica);
}

static void note_login(struct replica *replica, struct session *session) {
    session->login.wall_ms = replica_cluster_wall_ms(replica);
    session->login.barrier = begin_login_barrier(replica, session);
    session->login.last_kill_ms =
        user_kills_find(storages_users(replica->storages), session->user, KILL_ALL).wall_ms;
    memory_release(session->login.password);
    session->login.password = NULL;
    session->login.rests_on_password = false;
}

static bool has_logged_in_before(const struct replica *replica, const struct session *session,
                                 struct user_kill kill) {
    bool was_current = replica_barrier_is_passed(replica, session->login.barrier);
    return session->login.wall_ms <= kill.wall_ms + (was_current ? USER_KILL_TOLERANCE_MS : 0);
}

static bool is_caller(const struct session *session, struct user_kill kill) {
    return session->kill_caller != 0 && session->kill_caller == kill.caller;
}

static bool is_user_killed(struct replica *replica, struct session *session) {
    struct user_kill kill =
        user_kills_find(storages_users(replica->storages), session->user, KILL_ALL);
    if (kill.wall_ms <= session->login.last_kill_ms) return false;
    session->login.last_kill_ms = kill.wall_ms;
    return !is_caller(session, kill) && has_logged_in_before(replica, session, kill);
}

static bool is_password_killed(struct replica *replica, struct session *session) {
    struct user_kill kill =
        user_kills_find(storages_users(replica->storages), session->user, KILL_REMOVED_PASSWORDS);
    return session->login.password != NULL && !is_caller(session, kill) &&
           storages_kills_password(replica->storages, replica->config.registry, session->user,
                                   session->login.password);
}

static void follow_kills(struct replica *replica, struct session *session) {
    if (!is_user_killed(replica, session) && !is_password_killed(replica, session)) return;
    session->login.is_killed = true;
    session_end(session, SESSION_ENDS_NOW);
    session_mark_dirty(replica, session);
}

/* --- sessions -----------------------------------------------------------------------------------
 */

/* NULL if the user has no account. */
static const struct user *user_of(struct replica *replica, const struct session *session) {
    return users_may_bind(storages_users(replica->storages), session->user)
               ? storages_user(replica->storages, replica->config.registry, session->user)
               : NULL;
}

bool replica_user_may_hear(struct replica *replica, uint32_t number, struct bytes name,
                           bool is_pattern) {
    if (!users_may_bind(storages_users(replica->storages), number)) return true;
    const struct user *user = storages_user(replica->storages, replica->config.registry, number);
    return user != NULL && user_may_hear(user, name, is_pattern);
}

static void bind(struct replica *replica, struct session *session) {
    const struct user *user = user_of(replica, session);
    session->is_bound = session->awaits_user || (user != NULL && !user_is_free(user));
    session_review_tracking(replica, session);
}

/* As in Redis, a subscriber that switches users keeps its subscriptions. They are checked only when
 * the new user's channel permissions change. */
static void inherit_topics(struct replica *replica, struct session *session) {
    const struct user *user = session->subscriptions == 0 ? NULL : user_of(replica, session);
    session->login.has_inherited_topics = user != NULL && !session_may_hear_all(session, user);
    if (session->login.has_inherited_topics)
        session->login.channels_hash = user_channels_hash(user);
}

static bool keeps_topics(struct session *session, const struct user *user) {
    if (session->login.has_inherited_topics &&
        session->login.channels_hash == user_channels_hash(user))
        return true;
    session->login.has_inherited_topics = false;
    return session->subscriptions == 0 || session_may_hear_all(session, user);
}

/* The driver has admitted it by users that this node's log has not come to yet, or has outdated. */
static bool has_logged_in_early(const struct users *users, const struct session *session) {
    return (session->user > users->last_number && session->user != USER_OPERATOR) ||
           (session->login.rests_on_password && session->login_barrier != 0) ||
           (session->login.password != NULL && session->login.password->changes > users->changes);
}

void replica_session_log_in(struct replica *replica, struct session *session, uint32_t user) {
    bool switches = user != session->user;
    session->user = user;
    if (switches) inherit_topics(replica, session);
    session->authenticated = true;
    session->is_tolerated = false;
    session->awaits_user = false;
    session->login_barrier = 0;
    note_login(replica, session);
    bind(replica, session);
    replica->has_early_login |= has_logged_in_early(storages_users(replica->storages), session);
}

void replica_session_note_password(struct session *session, struct used_password used) {
    session->login.password = memory_resize(session->login.password, sizeof(used));
    *session->login.password = used;
}

void replica_session_confirm_password(struct replica *replica, struct session *session) {
    if (replica_barrier_is_passed(replica, session->login.barrier)) return;
    session->login.rests_on_password = replica->has_early_login = true;
    replica_session_confirm_login(replica, session);
}

static void review_sessions(struct replica *replica) {
    const struct users *users = storages_users(replica->storages);
    replica->has_early_login = false;
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        replica->has_early_login |= has_logged_in_early(users, session);
        follow_kills(replica, session);
        if (login_is_provisional(replica, session) || session->is_tolerated)
            provisional_login_review(replica, session);
        /* Above the last number: no account, or one that this node's log has not come to yet. */
        if (!users_may_bind(users, session->user) || session->user > users->last_number) continue;
        const struct user *user =
            storages_user(replica->storages, replica->config.registry, session->user);
        bind(replica, session);
        if (user != NULL && keeps_topics(session, user)) continue;
        session->authenticated = session->authenticated && user != NULL;
        session->login.is_killed = true;
        /* A blocking command that is still allowed could keep the connection open for ever. */
        bool is_blocked = user != NULL && session_waits_for_keys(session);
        session_end(session, is_blocked ? SESSION_ENDS_NOW : SESSION_ENDS_AFTER_OUTPUT);
        session_mark_dirty(replica, session);
    }
}

/* Commands, keys and passwords are checked when they are used, so sessions store nothing of them.
 * Only a client that caches by broadcast has to learn of other key permissions. */
void replica_note_user_change(struct replica *replica, enum user_change change) {
    /* An idle follower would learn of the commit only from the next heartbeat. */
    if (replica->leading) replica->notify_nodes = UINT32_MAX;
    replica->users_epoch += change == USER_CHANGE_ANY;
    if (change <= USER_CHANGE_CHANNELS || replica->has_early_login ||
        (change == USER_CHANGE_KEYS && replica->tracking.clients > 0))
        review_sessions(replica);
}

void replica_note_users(struct replica *replica) {
    replica_note_user_change(replica, USER_CHANGE_ANY);
}

uint64_t replica_users_epoch(const struct replica *replica) {
    return replica->users_epoch;
}
