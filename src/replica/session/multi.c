/* multi.c: MULTI to EXEC. The session keeps what was queued, encoded as the log has it; EXEC makes
 * one group of it in the open batch, applied together and answered as one (apply.c). */
#include "base/memory.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/node_checks.h"
#include "src/replica/session/output.h"
#include "src/replica/session/run.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/session/slot_checks.h"
#include "src/replica/session/tracking.h"
#include "src/replica/state/request_record.h"
#include "storages/core/subscribers/emitter.h"
#include "storages/generic/user_commands.h"

/* Literals stand in the log: a group's long ones end where its body has this size. */
enum { LITERALS_UNTIL_BYTES = 256 << 20 };
/* A literal's memory: in the output, and up to three times in a batch that doubles. */
enum { LITERAL_COPIES = 4 };

/* --- queueing ----------------------------------------------------------------------------------
 */

void multi_forget(struct session *session) {
    session->in_multi = session->multi_failed = session->multi_selects = false;
    session->multi_runs_alone = false;
    session->multi_restrictions = 0;
    session->multi_count = 0;
    buffer_clear(&session->multi);
    buffer_clear(&session->multi_logins.decisions);
    session->multi_logins = (struct multi_logins){0};
}

/* Whatever EXEC or DISCARD comes to, nothing is watched any more. */
static void multi_end(struct replica *replica, struct session *session) {
    if (session->in_multi && session_watches(session)) session_unwatch(replica, session);
    multi_forget(session);
}

bool multi_plan_database(const struct replica *replica, const struct session *session,
                         const struct request *request, uint8_t *selected) {
    return (request->command->flags & COMMAND_SELECTS) != 0 &&
           session_parse_database(replica, session, request->args[1], selected);
}

void multi_queue(struct replica *replica, struct session *session, const struct request *request) {
    struct immediate immediate = immediate_begin(replica, session, request->silent);
    if (request->command->flags & COMMAND_NO_MULTI) {
        session->multi_failed = true;
        reply_error(&immediate.reply, "ERR Command not allowed inside a transaction");
    } else {
        struct command_record fields = {.id = request->command->id,
                                        .client = request_name_case(request),
                                        .count = request->count - 1};
        size_t size = command_record_size(request->args + 1, fields.count);
        if (!client_memory_reserve(session, &session->multi, size)) return;
        command_record_write(buffer_reserve(&session->multi, size), &fields, request->args + 1);
        session->multi.size += size;
        session->multi_count++;
        session->multi_runs_alone |= command_runs_alone(request->command);
        session->multi_logins.is_queued |= (request->command->flags & COMMAND_NO_AUTH) != 0;
        session->multi_restrictions |= request_restrictions(replica, request);
        session->multi_selects |=
            multi_plan_database(replica, session, request, &session->multi_db);
        reply_simple(&immediate.reply, "QUEUED");
    }
    immediate_end(replica, session, &immediate);
}

/* A group will fail that this command stands in. A refused EXEC ends its group at once, and says
 * why in its own words. */
void multi_refuse(struct replica *replica, struct session *session, const struct command *command,
                  struct verdict refusal, struct reply *reply) {
    const char *text = refusal.text;
    /* What it was to watch nobody does: its EXEC must not take that for "untouched". */
    if (command->id == ID_WATCH && !session->in_multi && refusal.reason != REASON_ROUTING &&
        refusal.reason != REASON_PERMISSION)
        session->watches_open++;
    if (command->id != ID_EXEC) {
        session->multi_failed = session->in_multi;
        reply_error(reply, text);
        return;
    }
    session_unwatch(replica, session); /* also without MULTI, as in Redis */
    multi_forget(session);
    if (refusal.reason == REASON_ROUTING) {
        reply_error(reply, text);
        return;
    }
    reply_error_format(reply, "EXECABORT Transaction discarded because of: %s",
                       strncmp(text, "ERR ", 4) == 0 ? text + 4 : text);
}

/* --- the group ---------------------------------------------------------------------------------
 */

bool multi_next(const struct replica *replica, const struct session *session, struct bytes *rest,
                struct queued *queued) {
    struct command_record record;
    if (!command_record_take(rest, &record)) return false;
    const struct command *command = command_by_id(replica->config.registry, record.id);
    struct request *request = &queued->request;
    *request = request_of_record(command, &record, request_args_init(&queued->args, &record));
    request->name_case = record.client;
    request->db = session->db;
    request->protocol = session->protocol;
    request->no_touch = session->no_touch;
    request->in_group = true;
    queued->is_local = command_is_node_local(command);
    return true;
}

void multi_append_record(struct replica *replica, struct session *session,
                         const struct request *request, uint32_t user) {
    struct command_record fields = {
        .id = request->command->id,
        .db = request->db,
        .flags = (uint8_t)(request->protocol | RECORD_IN_GROUP),
        .restrictions = record_restrictions(replica, session, request->command),
        .client = session->id,
        .user = user,
        .count = request->count - 1,
    };
    fields.flags |= session_memory_flag(session, request->command) | request_touch_flag(request);
    if (UNLIKELY(session->is_standalone)) fields.flags |= standalone_span_flag(request);
    batch_append(replica->proposer.open, &fields, request->args + 1, NULL);
}

/* A command of the group that touches only this node runs now; its reply travels as a literal.
 * Returns the substitute that it has logged instead, or NULL. `misses_users`: the group has changed
 * users, which the command cannot see yet. */
static const struct command *append_literal(struct replica *replica, struct session *session,
                                            const struct request *request, bool misses_users,
                                            size_t *literal_bytes) {
    struct buffer text = {0};
    struct reply reply = {.out = &text,
                          .protocol = session->protocol,
                          .error_counts = &replica->error_counts,
                          .limit_bytes = session_output_limit(replica, session),
                          .guard = &session->memory.guard};
    struct command_call call = {0};
    if (misses_users && strcmp(request->command->name, "acl|save") == 0)
        reply_error(&reply, "ERR ACL SAVE cannot save this transaction's changes of users, because "
                            "ACL LOAD follows: send these commands outside of MULTI");
    else if (run_begin(replica, RUN_IN_EXEC, run_caller_of(session), request, &reply, &call) ==
             RUN_ALLOWED)
        session_run_call(replica, &call, request->name_case, NULL);
    replica->statistics.error_replies += reply.errors;
    if (call.instead != NULL) {
        (void)session_log_substitute(replica, session, request, &call);
        buffer_clear(&text);
        return call.instead;
    }
    struct command_record fields = {
        .id = RECORD_LITERAL, .flags = RECORD_IN_GROUP, .client = session->id, .count = 1};
    static const struct bytes too_large =
        BYTES("-ERR the replies of this transaction are too large\r\n");
    /* All of a group's literals end up in the output. */
    *literal_bytes += text.size;
    if (reply.overflowed || (reply.limit_bytes != 0 && *literal_bytes > reply.limit_bytes))
        session_overflow(replica, session);
    if (!client_memory_claim(session, *literal_bytes * LITERAL_COPIES) || session->has_overflowed)
        text.size = 0;
    bool fits =
        text.size <= too_large.size || replica->proposer.open->body_size < LITERALS_UNTIL_BYTES;
    struct bytes literal = fits ? buffer_bytes(&text) : too_large;
    batch_append(replica->proposer.open, &fields, &literal, NULL);
    buffer_clear(&text);
    return NULL;
}

static bool changes_users(const struct command *logged) {
    return logged->id == COMMAND_ID_RAFT_USER || logged->id == COMMAND_ID_RAFT_USERS ||
           logged->id == COMMAND_ID_RAFT_PASSWORD || logged->run == users_run_delete;
}

/* The session keeps a node-local command, and runs it when the apply reaches this record. */
static void append_own(struct replica *replica, struct session *session,
                       const struct request *request, uint32_t user, struct login login) {
    struct command_record fields = {.id = RECORD_OWN,
                                    .flags = (uint8_t)(request->protocol | RECORD_IN_GROUP),
                                    .client = session->id};
    session_keep_own(session, request, user, login);
    batch_append(replica->proposer.open, &fields, NULL, NULL);
}

/* A subcommand of CLUSTER that has to see the writes before it. */
static bool reads_slot(const struct replica *replica, const struct request *request) {
    if (request->command->parts == NULL || !replica_is_in_cluster_mode(replica)) return false;
    const struct command *part = command_find_part(request->command, request->args[1]);
    return part != NULL && part->place == COMMAND_READ;
}

/* Whether it may change the node when EXEC arrives, like CONFIG SET. */
static bool acts_early(const struct queued *queued) {
    const struct request *request = &queued->request;
    const struct command *command = request->command;
    if (!queued->is_local || (command->flags & COMMAND_FOLLOWS_WRITES) != 0) return false;
    return (command->flags & COMMAND_ADMIN) != 0 && !command_has_category(command, "connection") &&
           (command->only_substitutes == NULL ||
            !command->only_substitutes(request->args, request->count));
}

struct group_outline {
    bool writes;
    /* The bytes of the queue behind the last command that acts early. A command before it cannot
     * wait for the apply, because it would be overtaken. */
    size_t deferrable_bytes;
    size_t deferrable_users_bytes; /* for commands that show users: only ACL LOAD overtakes them */
};

static struct group_outline outline_group(const struct replica *replica,
                                          const struct session *session) {
    struct bytes rest = buffer_bytes(&session->multi);
    struct group_outline outline = {.deferrable_bytes = rest.size,
                                    .deferrable_users_bytes = rest.size};
    for (struct queued queued; multi_next(replica, session, &rest, &queued);) {
        outline.writes |= queued.request.command->place == COMMAND_LOG;
        if (acts_early(&queued)) outline.deferrable_bytes = rest.size;
        if (strcmp(queued.request.command->name, "acl|load") == 0)
            outline.deferrable_users_bytes = rest.size;
        request_args_clear(&queued.args);
    }
    return outline;
}

/* Whether a node-local command waits for the apply. `later_bytes` of the queue follow it. */
static bool is_deferred(const struct group_outline *outline, const struct command *command,
                        bool follows_write, size_t later_bytes) {
    if ((command->flags & COMMAND_FOLLOWS_WRITES) == 0) return false;
    /* As in Redis, BGSAVE and BGREWRITEAOF store the whole transaction, wherever they are in it. */
    if ((command->flags & COMMAND_NO_ASYNC_LOADING) != 0 && (outline->writes || follows_write))
        return true;
    bool shows_users = (command->flags & COMMAND_LOGS_IN) != 0;
    return follows_write && later_bytes < (shows_users ? outline->deferrable_users_bytes
                                                       : outline->deferrable_bytes);
}

static void append_guard(struct replica *replica, const struct session *session,
                         const struct request *exec) {
    struct buffer text = {0};
    struct bytes *args;
    struct command_record fields = {.id = RECORD_GUARD,
                                    .flags = (uint8_t)(session->protocol | RECORD_IN_GROUP),
                                    .client = session->id};
    struct guard_conditions conditions = {exec->args + 1, exec->count - 1};
    if (conditions.count > 0) {
        fields.db = exec->db;
        fields.user = session->user;
    }
    fields.count = guard_write(session, replica->storages, conditions, &args, &text);
    batch_append(replica->proposer.open, &fields, args, NULL);
    memory_release(args);
    buffer_clear(&text);
}

/* If the guard fails nothing of the group may have been done, on this node either, and
 * what the client sent behind it must find that: so it waits where it matters. */
static void append_guarded(struct replica *replica, struct session *session,
                           const struct request *exec) {
    uint8_t db = session->db;
    bool matters = session->multi_runs_alone;
    struct bytes rest = buffer_bytes(&session->multi);
    struct queued queued;
    reply_queue_keep_group_db(&session->queue, session->db);
    session_drop_own(session); /* left by a group that was refused before it was applied */
    append_guard(replica, session, exec);
    struct login_walk logins = login_walk_begin(session);
    while (multi_next(replica, session, &rest, &queued)) {
        const struct request *request = &queued.request;
        if (queued.is_local) {
            append_own(replica, session, request, RECORD_OF_NOBODY,
                       login_walk_step(&logins, request->command));
            (void)multi_plan_database(replica, session, request, &session->db);
        } else {
            multi_append_record(replica, session, request, logins.user);
        }
        /* It is planned only in the apply, but the client may disconnect before that. */
        session->subscribed_ever |= command_begins_subscription(request->command);
        matters |= queued.is_local || (request->command->flags & COMMAND_PUBSUB) != 0;
        request_args_clear(&queued.args);
    }
    session->db = db;
    if (matters) session_wait_for_last(session);
}

/* CLIENT TRACKING and CACHING in the group itself are done when EXEC is parsed, and count for all
 * of it: what is noted without need costs a message, no more. (In a guarded group they are done in
 * their turn.) */
static void track_group(struct session *session, bool was_on) {
    bool is_chosen = (session->tracking & TRACKING_CHOSEN) != 0;
    if (session_tracks(session) && (is_chosen || !was_on)) reply_queue_track_last(&session->queue);
    session->tracking &= (uint8_t)~TRACKING_CHOSEN;
}

bool multi_is_guarded(const struct session *session, const struct request *exec) {
    return session_watches(session) || exec->count > 1;
}

static void append_group(struct replica *replica, struct session *session,
                         const struct request *exec) {
    bool is_guarded = multi_is_guarded(session, exec), was_on = session->tracking != 0;
    struct command_record group = {
        .id = RECORD_EXEC,
        .flags = (uint8_t)(session->protocol | RECORD_GROUP | (exec->silent ? RECORD_SILENT : 0) |
                           (is_guarded ? RECORD_GUARDED : 0)),
        .client = session->id,
        .user = session->user,
        .count = session->multi_count + is_guarded,
        .position = session->position,
    };
    session_push_write(replica, session, exec);
    session_keep_group_cases(replica, session);
    batch_append(replica_open_batch(replica), &group, NULL, session);
    batch_reserve(replica->proposer.open, session->multi.size);
    if (is_guarded) {
        append_guarded(replica, session, exec);
        return;
    }
    struct bytes rest = buffer_bytes(&session->multi);
    struct queued queued;
    size_t literal_bytes = 0;
    struct group_outline outline = {0};
    if (session->multi_runs_alone) outline = outline_group(replica, session);
    bool has_write = false, has_changed_users = false;
    if (session->multi_runs_alone) session_drop_own(session); /* as in append_guarded() */
    while (multi_next(replica, session, &rest, &queued)) {
        if (!queued.is_local) {
            session_plan(replica, session, &queued.request);
            multi_append_record(replica, session, &queued.request, session->user);
            has_write |= queued.request.command->place == COMMAND_LOG;
            has_changed_users |= session->multi_runs_alone && changes_users(queued.request.command);
        } else if (reads_slot(replica, &queued.request) ||
                   is_deferred(&outline, queued.request.command, has_write, rest.size)) {
            append_own(replica, session, &queued.request, session->user, (struct login){0});
        } else {
            const struct command *logged = append_literal(replica, session, &queued.request,
                                                          has_changed_users, &literal_bytes);
            has_write |= logged != NULL;
            has_changed_users |= logged != NULL && changes_users(logged);
        }
        request_args_clear(&queued.args);
    }
    reply_queue_keep_group_db(&session->queue, session->db);
    if (UNLIKELY(session->tracking != 0)) track_group(session, was_on);
    if (session->multi_runs_alone) session_wait_for_last(session);
}

bool multi_runs_early(const struct replica *replica) {
    return subscriptions_are_early(replica) || replica->config.is_witness;
}

/* While the log is read, what may be queued can be done at once, as in Redis: all of it touches
 * only this node. The same holds on a witness. */
static void run_early(struct replica *replica, struct session *session, bool silent) {
    struct immediate immediate = immediate_begin(replica, session, silent);
    struct buffer own = {0};
    reply_array(&immediate.reply, session->multi_count);
    struct bytes rest = buffer_bytes(&session->multi);
    struct queued queued;
    while (multi_next(replica, session, &rest, &queued)) {
        struct command_call call = {0};
        if (run_begin(replica, RUN_ADMITTED, run_caller_of(session), &queued.request,
                      &immediate.reply, &call) == RUN_ALLOWED) {
            call.is_alone = true;
            if (!queued.is_local) session_plan(replica, session, &queued.request);
            session_run_call(replica, &call, queued.request.name_case,
                             queued.is_local ? NULL : &own);
        }
        if (call.instead != NULL)
            reply_error(&immediate.reply, check_node_state(replica, call.instead).text);
        request_args_clear(&queued.args);
    }
    buffer_append_bytes(immediate.out, buffer_bytes(&own));
    buffer_clear(&own);
    immediate_end(replica, session, &immediate);
}

/* --- the commands ------------------------------------------------------------------------------
 */

static void observe_transaction(const struct replica *replica, struct session *session,
                                const struct request *exec) {
    const struct replica_observer *observer = replica->config.observer;
    if (observer == NULL || observer->executes == NULL) return;
    observer->executes(session, &(struct replica_observed){.command = exec->command,
                                                           .args = exec->args,
                                                           .count = exec->count,
                                                           .db = exec->db});
}

/* True if the group is carried out, here or by the log, which will answer. */
static bool take_exec(struct replica *replica, struct session *session,
                      const struct request *exec) {
    if (!session->in_multi || session->multi_failed) return false;
    observe_transaction(replica, session, exec);
    bool is_watched = session_watches(session);
    bool is_empty = session->multi_count == 0 && exec->count == 1;
    if (is_watched ? session_watch_is_lost(replica, session) : is_empty) return false;
    if (UNLIKELY(multi_runs_early(replica)))
        run_early(replica, session, exec->silent);
    else if (!session_try_transaction(replica, session, exec))
        append_group(replica, session, exec);
    multi_end(replica, session);
    return true;
}

static void answer_exec(struct replica *replica, struct session *session, struct reply *reply) {
    if (!session->in_multi)
        reply_error(reply, "ERR EXEC without MULTI");
    else if (session->multi_failed)
        reply_error(reply, "EXECABORT Transaction discarded because of previous errors.");
    else if (session_watches(session))
        reply_null_array(reply);
    else
        reply_array(reply, 0);
    multi_end(replica, session);
}

/* The client is parsed on when it is known from which moment on its keys are watched. */
static void take_watch(struct replica *replica, struct session *session,
                       const struct request *request) {
    uint32_t open = session->watches_open++;
    if (replica->state != REPLICA_RUNNING ||
        replica->is_unloaded) { /* Nobody can tell: EXEC will say so. */
        struct immediate immediate = immediate_begin(replica, session, request->silent);
        reply_ok(&immediate.reply);
        immediate_end(replica, session, &immediate);
        return;
    }
    session_read(replica, session, request);
    if (session->watches_open > open) session_wait_for_last(session);
}

static void answer(struct replica *replica, struct session *session, uint16_t id,
                   struct reply *reply) {
    if (id == ID_EXEC) {
        answer_exec(replica, session, reply);
    } else if (id == ID_MULTI && session->in_multi) {
        reply_error(reply, "ERR MULTI calls can not be nested");
    } else if (id == ID_MULTI) {
        session->in_multi = true;
        reply_ok(reply);
    } else if (id == ID_DISCARD && !session->in_multi) {
        reply_error(reply, "ERR DISCARD without MULTI");
    } else if (id == ID_DISCARD) {
        multi_end(replica, session);
        reply_ok(reply);
    } else if (id == ID_UNWATCH) {
        session_unwatch(replica, session);
        reply_ok(reply);
    } else {
        reply_error(reply, "ERR WATCH inside MULTI is not allowed");
    }
}

void multi_take(struct replica *replica, struct session *session, const struct request *request) {
    uint16_t id = request->command->id;
    if (id == ID_EXEC && take_exec(replica, session, request)) return;
    if (id == ID_WATCH && !session->in_multi) {
        take_watch(replica, session, request);
        return;
    }
    uint64_t began_ns = observe_begin(replica);
    struct immediate immediate = immediate_begin(replica, session, request->silent);
    struct reply_extent before = reply_extent(&immediate.reply);
    answer(replica, session, id, &immediate.reply);
    struct reply_extent added = reply_since(&immediate.reply, before);
    immediate_end(replica, session, &immediate);
    replica_observe_request(replica, session, request, added, &began_ns);
}

/* --- rows --------------------------------------------------------------------------------------
 */

/* multi_take() carries them out: what they do concerns the session. */
static void run_nothing(struct command_call *call) {
    (void)call;
    CHECK(false && "carried out by multi_take()");
}

/* In a group: EXEC has forgotten what was watched. */
static void run_unwatch(struct command_call *call) {
    reply_ok(call->reply);
}

#define MULTI_FLAGS                                                                                \
    (COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST | COMMAND_ALLOW_BUSY)

static const struct command multi_commands[] = {
    {.id = ID_MULTI,
     .name = "multi",
     .scope = SCOPE_NODE,
     .run = run_nothing,
     .arity = 1,
     .place = COMMAND_SESSION,
     .pipelines = true,
     .flags = MULTI_FLAGS,
     .categories = "transaction",
     .group = "transactions",
     .since = "1.2.0",
     .complexity = "O(1)",
     .summary = "Queue this connection's next commands until EXEC"},
    {.id = ID_EXEC,
     .name = "exec",
     .scope = SCOPE_NODE,
     .run = run_nothing,
     .arity = 1,
     .takes_conditions = true,
     .place = COMMAND_SESSION,
     .pipelines = true,
     .flags = COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_SKIP_SLOWLOG,
     .categories = "slow transaction",
     .group = "transactions",
     .since = "1.2.0",
     .complexity = "The sum over the queued commands",
     .summary = "Apply the queued commands as one atomic step"},
    {.id = ID_DISCARD,
     .name = "discard",
     .scope = SCOPE_NODE,
     .run = run_nothing,
     .arity = 1,
     .place = COMMAND_SESSION,
     .pipelines = true,
     .flags = MULTI_FLAGS,
     .categories = "transaction",
     .group = "transactions",
     .since = "2.0.0",
     .complexity = "O(N) for N commands and watched keys",
     .summary = "Drop the queued commands and all watches"},
    {.id = ID_WATCH,
     .name = "watch",
     .run = session_run_watch,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = MULTI_FLAGS | COMMAND_NO_MULTI,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "RO",
     .categories = "transaction",
     .group = "transactions",
     .since = "2.2.0",
     .complexity = "O(1) per key",
     .summary = "Make the next EXEC fail if one of these keys changes first"},
    {.id = ID_UNWATCH,
     .name = "unwatch",
     .scope = SCOPE_NODE,
     .run = run_unwatch,
     .arity = 1,
     .place = COMMAND_SESSION,
     .pipelines = true,
     .flags = MULTI_FLAGS,
     .categories = "transaction",
     .group = "transactions",
     .since = "2.2.0",
     .complexity = "O(N) for N watched keys",
     .summary = "End this connection's watches"},
};

const struct command_family *replica_family(void) {
    static const struct command_family family = {multi_commands, COUNT_OF(multi_commands)};
    return &family;
}
