/* acl_log.c: see acl_log.h. */
#include "src/server/monitor/acl_log.h"

#include "base/memory.h"
#include "src/server/client/client.h"
#include "src/server/monitor/login_log.h"
#include "src/server/state/server_state.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/compatibility.h"

struct refusal {
    uint64_t count, time_ms; /* how often; the last time, by the wall clock */
    uint64_t id, created_ms;
    enum refusal_reason reason;
    const char *context;
    struct buffer object, user, client; /* CLIENT LIST's line, as of the last time */
};

struct acl_log {
    struct refusal *refusals; /* the newest first */
    uint32_t count;
    uint64_t next_id;
};

/* Redis's own bounds of what it takes for the same. */
enum { LOOKED_AT = 10, SAME_WITHIN_MS = 60000 };

/* Any client chooses these texts, and they outlive its connection. */
enum { TEXT_SIZE_MAX = 2048 };

static void refusal_clear(struct refusal *refusal) {
    buffer_clear(&refusal->object);
    buffer_clear(&refusal->user);
    buffer_clear(&refusal->client);
}

static void shorten(struct acl_log *log, uint64_t max) {
    while (log->count > max)
        refusal_clear(&log->refusals[--log->count]);
}

struct acl_log *acl_log_create(void) {
    return memory_allocate_zeroed(sizeof(struct acl_log));
}

void acl_log_destroy(struct acl_log *log) {
    if (log == NULL) return;
    shorten(log, 0);
    memory_release(log->refusals);
    memory_release(log);
}

/* --- what happens -------------------------------------------------------------------------------
 */

static bool is_same(const struct refusal *one, const struct refusal *other) {
    return one->reason == other->reason && one->context == other->context &&
           other->time_ms - one->time_ms <= SAME_WITHIN_MS &&
           bytes_equal(buffer_bytes(&one->object), buffer_bytes(&other->object)) &&
           bytes_equal(buffer_bytes(&one->user), buffer_bytes(&other->user));
}

/* Takes the refusal over: at the head, where one that is the same moves too. */
static void add(struct acl_log *log, struct refusal *refusal, uint64_t max) {
    uint32_t at = 0, looked_at = log->count < LOOKED_AT ? log->count : LOOKED_AT;
    while (at < looked_at && !is_same(&log->refusals[at], refusal))
        at++;
    if (at < looked_at) {
        refusal->count += log->refusals[at].count;
        refusal->id = log->refusals[at].id;
        refusal->created_ms = log->refusals[at].created_ms;
        refusal_clear(&log->refusals[at]);
    } else {
        refusal->id = log->next_id++;
        refusal->created_ms = refusal->time_ms;
        at = log->count++;
        log->refusals = memory_resize(log->refusals, log->count * sizeof(*log->refusals));
    }
    bool is_new = refusal->count == 1;
    memmove(log->refusals + 1, log->refusals, at * sizeof(*log->refusals));
    log->refusals[0] = *refusal;
    if (is_new) shorten(log, max);
}

static void note(struct session *session, struct refusal refusal, struct bytes object,
                 struct bytes user) {
    struct server *server = session->server;
    if (session->owner == NULL) return;
    refusal.count = 1;
    refusal.time_ms = wall_clock_ms();
    struct buffer client = {0};
    client_describe(session->owner, &client);
    buffer_append_bytes(&refusal.object, bytes_slice(object, 0, TEXT_SIZE_MAX));
    buffer_append_bytes(&refusal.user, bytes_slice(user, 0, TEXT_SIZE_MAX));
    buffer_append_bytes(&refusal.client, bytes_slice(buffer_bytes(&client), 0, TEXT_SIZE_MAX));
    buffer_clear(&client);
    server->statistics.refusals[refusal.reason]++;
    add(server->acl_log, &refusal, (uint64_t)CONFIG_NUMBER(&server->config, ACLLOG_MAX_LEN));
}

static const char *const contexts[] = {
    [CONTEXT_TOP_LEVEL] = "toplevel", [CONTEXT_MULTI] = "multi", [CONTEXT_SCRIPT] = "lua"};

void acl_log_forbidden(struct session *session, const struct replica_forbidden *forbidden) {
    static const enum refusal_reason reasons[] = {[VERDICT_NO_DATABASE] = REFUSAL_DATABASE,
                                                  [VERDICT_NO_COMMAND] = REFUSAL_COMMAND,
                                                  [VERDICT_NO_KEY] = REFUSAL_KEY,
                                                  [VERDICT_NO_CHANNEL] = REFUSAL_CHANNEL};
    const struct server *server = session->server;
    struct refusal refusal = {.reason = reasons[forbidden->verdict],
                              .context = contexts[forbidden->context]};
    note(session, refusal, forbidden->object,
         storages_user_name(replica_storages(server->replica), session->user));
}

void acl_log_wrong_login(struct session *session, struct bytes command, struct bytes user) {
    enum replica_context context = session->in_multi ? CONTEXT_MULTI : CONTEXT_TOP_LEVEL;
    struct refusal refusal = {.reason = REFUSAL_AUTH, .context = contexts[context]};
    note(session, refusal, command, user);
    if (session->owner != NULL) login_log_note(session->server, session->owner, user);
}

void acl_log_wrong_certificate(struct session *session, struct bytes user) {
    struct refusal refusal = {.reason = REFUSAL_CERTIFICATE,
                              .context = contexts[CONTEXT_TOP_LEVEL]};
    note(session, refusal, (struct bytes){0}, user);
}

/* --- ACL LOG ------------------------------------------------------------------------------------
 */

static void reply_text(struct reply *reply, const char *name, struct bytes text) {
    reply_bulk_text(reply, name);
    reply_bulk(reply, text);
}

static const char *const reason_names[REFUSAL_REASONS] = {[REFUSAL_AUTH] = "auth",
                                                          [REFUSAL_COMMAND] = "command",
                                                          [REFUSAL_KEY] = "key",
                                                          [REFUSAL_CHANNEL] = "channel",
                                                          [REFUSAL_CERTIFICATE] = "tls-cert",
                                                          [REFUSAL_DATABASE] = "database"};

static void reply_number(struct reply *reply, const char *name, uint64_t number) {
    reply_bulk_text(reply, name);
    reply_integer(reply, (int64_t)number);
}

static void reply_refusal(struct command_call *call, const struct refusal *refusal,
                          uint64_t now_ms) {
    struct reply *reply = call->reply;
    bool as_redis_8 = storages_replies_as_redis_8(call->storages);
    reply_map(reply, as_redis_8 ? 10 : 7);
    reply_number(reply, "count", refusal->count);
    reply_text(reply, "reason", bytes_of_text(reason_names[refusal->reason]));
    reply_text(reply, "context", bytes_of_text(refusal->context));
    reply_text(reply, "object", buffer_bytes(&refusal->object));
    reply_text(reply, "username", buffer_bytes(&refusal->user));
    reply_bulk_text(reply, "age-seconds");
    compatibility_reply_double(call, (double)(int64_t)(now_ms - refusal->time_ms) / 1000);
    reply_text(reply, "client-info", buffer_bytes(&refusal->client));
    if (!as_redis_8) return;
    reply_number(reply, "entry-id", refusal->id);
    reply_number(reply, "timestamp-created", refusal->created_ms);
    reply_number(reply, "timestamp-last-updated", refusal->time_ms);
}

void acl_log_run(struct command_call *call) {
    struct acl_log *log = call_server(call)->acl_log;
    int64_t count = 10;
    if (call->count > 3) {
        command_refuse_arguments(call);
        return;
    }
    if (call->count == 3 && command_option(call, 2, "reset")) {
        shorten(log, 0);
        reply_ok(call->reply);
        return;
    }
    if (call->count == 3 && !command_integer(call, 2, &count)) return;
    if (count < 0) count = 0;
    if (count > log->count) count = log->count;
    reply_array(call->reply, (uint64_t)count);
    for (int64_t i = 0; i < count; i++)
        reply_refusal(call, &log->refusals[i], wall_clock_ms());
}
