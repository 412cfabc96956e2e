/* watching.c: WATCH and UNWATCH, and what a watched group does on its client's node alone.
 *
 * WATCH is a read: it takes effect at a read index, behind its client's own writes, and its client
 * is not parsed on until then. EXEC puts the guard in front of its group (watches.h).
 *
 * Commands of such a group that are this node's affair (SELECT, CONFIG SET, …) must not run before
 * the guard is known to hold, so the session keeps them; the log has an empty record in the place
 * of each, and their passwords never get there. Unwatched groups have them run when EXEC is parsed.
 */
#include "base/hash.h"
#include "base/number.h"
#include "src/replica/session/run.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/state/request_record.h"
#include "storages/core/acl/users.h"

void session_begin_watching(struct replica *replica, struct session *session,
                            const struct request *request) {
    CHECK(session->watches_open > 0);
    session->watches_open--;
    for (uint32_t i = 1; i < request->count; i++)
        watches_add(&replica->watches, replica->storages, session, request->db, request->args[i]);
}

void session_unwatch(struct replica *replica, struct session *session) {
    watches_remove(&replica->watches, session);
    buffer_clear(&session->remote_watches);
    session->watches_open = 0;
}

bool session_watches(const struct session *session) {
    return session->watches != NULL || session->watches_open > 0 ||
           session->remote_watches.size > 0;
}

bool session_watch_is_lost(struct replica *replica, const struct session *session) {
    watches_catch_up(&replica->watches, replica->storages);
    return session->watch_is_hit || session->watches_open > 0 || session->remote_watches.size > 0;
}

/* A deadline that only a tick settles is met first: then session_run() begins anew. */
void session_run_watch(struct command_call *call) {
    for (uint32_t i = 1; i < call->count; i++)
        watched_meet(call, call->args[i]);
    reply_ok(call->reply);
}

struct request exec_of_guard(struct replica *replica, const struct command_record *guard) {
    struct bytes *args = replica_args(replica, guard->count);
    command_record_arguments(guard, args);
    uint32_t count = 1 + guard_condition_words(args);
    args += guard->count - count;
    args[0] = BYTES("exec");
    return (struct request){.command = command_by_id(replica->config.registry, ID_EXEC),
                            .args = args,
                            .count = count,
                            .db = guard->db};
}

/* --- this node's own commands -------------------------------------------------------------------
 */

/* Finds the user that AUTH or HELLO names. False for a HELLO without a login. */
static bool find_login(const struct request *request, struct bytes *name) {
    bool has_login = strcmp(request->command->name, "auth") == 0;
    *name = request->count == 3 ? request->args[1] : BYTES("default");
    for (uint32_t i = 2; i + 2 < request->count; i += 2) {
        if (!bytes_equal_ignoring_case(request->args[i], BYTES("auth"))) continue;
        *name = request->args[++i];
        has_login = true;
    }
    return has_login;
}

/* 0 if there is no such user. */
static uint64_t hash_rules(const struct replica *replica, uint32_t number) {
    const struct account *account = users_find_number(storages_users(replica->storages), number);
    return account == NULL ? 0 : hash_bytes(buffer_bytes(&account->text), 0);
}

/* After several logins, the user depends on which of them succeed. */
static void note_login(const struct replica *replica, struct session *session,
                       const struct request *request) {
    struct bytes name;
    if (!find_login(request, &name)) return;
    const struct account *account = storages_find_user(replica->storages, name);
    bool is_known = account != NULL && !session->has_own_login;
    session->own_login = is_known ? account->number : RECORD_OF_NOBODY;
    session->own_rules_hash = hash_rules(replica, session->own_login);
    session->has_own_login = true;
}

void session_keep_own(const struct replica *replica, struct session *session,
                      const struct request *request, uint32_t user) {
    if ((request->command->flags & COMMAND_NO_AUTH) != 0) note_login(replica, session, request);
    struct command_record fields = {.id = request->command->id,
                                    .user = user,
                                    .client = request_name_case(request),
                                    .count = request->count - 1};
    size_t size = command_record_size(request->args + 1, fields.count);
    command_record_write(buffer_reserve(&session->own, size), &fields, request->args + 1);
    session->own.size += size;
}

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
                              const struct request *request, uint8_t db) {
    struct acl_request judged = {.command = request->command,
                                 .args = request->args,
                                 .count = request->count,
                                 .db = db,
                                 .storages = replica->storages};
    uint32_t at;
    if ((request->command->flags & (COMMAND_SCRIPTED | COMMAND_ADMIN)) != 0 ||
        storages_judge(replica->storages, replica->config.registry, number, &judged, &at) !=
            VERDICT_ALLOWED)
        return false;
    struct acl_indirect keys = {.reads_all = true,
                                .writes_all = request->command->place == COMMAND_LOG};
    return !may_reach_unnamed_keys(request) ||
           storages_allows_indirect(replica->storages, replica->config.registry, number, &judged,
                                    keys);
}

void session_note_data_after_own(const struct replica *replica, struct session *session,
                                 const struct request *request, uint8_t db) {
    if (!session->has_own_login) return;
    session->own_before_data = session->own.size;
    if (session->own_login == RECORD_OF_NOBODY ||
        !is_surely_allowed(replica, session->own_login, request, db))
        session->own_before_denial = session->own.size;
}

bool replica_session_login_is_late(const struct replica *replica, const struct session *session) {
    bool is_check_current = session->own_rules_hash == hash_rules(replica, session->own_login);
    return session->own_consumed > 0 &&
           session->own_consumed <=
               (is_check_current ? session->own_before_denial : session->own_before_data);
}

void session_run_own(struct replica *replica, struct session *session, const char *reason,
                     struct reply *reply) {
    struct command_record record;
    struct bytes rest =
        bytes_slice(buffer_bytes(&session->own), session->own_consumed, session->own.size);
    enum error error = command_record_read(rest, &record);
    CHECK(error == ERROR_NONE); /* The group has as many. */
    session->own_consumed += record.size;
    const struct command *command = command_by_id(replica->config.registry, record.id);
    struct request_args args;
    struct request request = request_of_record(command, &record, request_args_init(&args, &record));
    request.db = session->db;
    request.in_group = true;
    /* As in a group without a guard, CLIENT INFO shows the transaction. Nothing is parsed
     * meanwhile. */
    session->in_multi = true;
    session->multi_count = (uint32_t)(session->group_cases.size / sizeof(uint64_t));
    struct command_call call = {0};
    struct run_caller caller = run_caller_of(session);
    if (record.user != RECORD_OF_NOBODY) caller.user = record.user;
    if (run_begin(replica, RUN_IN_EXEC, caller, &request, reply, &call) == RUN_ALLOWED) {
        call.is_alone = true;
        session_run_call(replica, &call, record.client, NULL);
    }
    multi_forget(session);
    if (call.instead != NULL)
        reply_error_format(
            reply, "ERR a setting of the whole cluster can't be changed in a transaction that %s",
            reason);
    request_args_clear(&args);
    if (session->own_consumed == session->own.size) session_drop_own(session);
}

void session_drop_own(struct session *session) {
    session->own_consumed = session->own_before_data = session->own_before_denial = 0;
    session->has_own_login = false;
    buffer_clear(&session->own);
}
