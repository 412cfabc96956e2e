/* watching.c: WATCH and UNWATCH, and what a watched group does on its client's node alone.
 *
 * WATCH is a read: it takes effect at a read index, behind its client's own writes, and its client
 * is not parsed on until then. EXEC puts the guard in front of its group (watches.h).
 *
 * Commands of such a group that are this node's affair (SELECT, CONFIG SET, …) must not run before
 * the guard is known to hold, so the session keeps them; the log has an empty record in the place
 * of each, and their passwords never get there. Unwatched groups have them run when EXEC is parsed.
 */
#include "base/number.h"
#include "src/replica/session/run.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/state/request_record.h"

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

/* A login is never checked against a user, so its record has the decision in `db` and `user`. */
void session_keep_own(struct session *session, const struct request *request, uint32_t user,
                      struct login login) {
    struct command_record fields = {.id = request->command->id,
                                    .db = (uint8_t)login.outcome,
                                    .user = login.outcome == LOGIN_ACCEPTED ? login.user : user,
                                    .client = request_name_case(request),
                                    .count = request->count - 1};
    size_t size = command_record_size(request->args + 1, fields.count);
    command_record_write(buffer_reserve(&session->own, size), &fields, request->args + 1);
    session->own.size += size;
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
    session->multi_logins.running = (struct login){record.db, record.user};
    if (record.user != RECORD_OF_NOBODY && record.db == LOGIN_NONE) caller.user = record.user;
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
    session->own_consumed = 0;
    buffer_clear(&session->own);
}
