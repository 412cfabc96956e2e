/* replicaof_commands.c: REPLICAOF and SLAVEOF. The log's part is in
 * storages/snapshot/source_commands.c. */
#include "base/memory.h"
#include "src/replica/state/task.h"
#include "src/server/cluster/status.h"
#include "src/server/commands/commands.h"
#include "src/server/replication/member_address.h"
#include "src/server/replication/promotion.h"
#include "src/server/replication/promotion_guard.h"
#include "src/server/replication/source.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/command/restrictions.h"
#include "storages/snapshot/source_commands.h"

static const uint64_t primary_wait_us = 1000 * 1000;

/* Sets the call's substitute, which its caller proposes unless it is removed again. */
static void substitute(struct command_call *call) {
    struct bytes *args = call_server(call)->replicaof_args;
    bool is_slaveof = call->command->id == COMMAND_ID_SLAVEOF;
    args[0] = BYTES("raft");
    args[1] = bytes_of_text(call->command->name);
    memcpy(args + 2, call->args + 1, (call->count - 1) * sizeof(*args));
    call->instead = command_by_id(call->registry,
                                  is_slaveof ? COMMAND_ID_RAFT_SLAVEOF : COMMAND_ID_RAFT_REPLICAOF);
    call->instead_args = args;
    call->instead_count = call->count + 1;
}

static void follow(struct command_call *call) {
    substitute(call);
    if (bootstrap_plan_keeps_modules(call_server(call)->startup->plan, &call_server(call)->config))
        call_server(call)->replicaof_args[call->instead_count++] = BYTES(SOURCE_KEEP_MODULES);
}

struct follow_task {
    struct task task;
    struct address_check *check;
    uint64_t until_us; /* for which the reply waits for the named member; 0: none was named yet */
};

/* The client may flush through that member next. */
static bool await_primary(const struct follow_task *task, struct command_call *call) {
    if (!call->in_group && clock_us() < task->until_us &&
        promotion_guard_awaits_primary(call_server(call)))
        return false;
    reply_ok(call->reply);
    return true;
}

/* A transaction cannot wait for the check. */
static bool poll_follow(struct task *task, struct command_call *call) {
    struct follow_task *following = (struct follow_task *)task;
    if (following->until_us != 0) return await_primary(following, call);
    struct source_request request;
    const char *problem = source_parse_request(call->args + 1, call->count - 1, &request);
    CHECK(problem == NULL); /* run_replicaof() has parsed the same arguments. */
    const struct server *server = call_server(call);
    enum address_owner owner =
        call->in_group ? member_address_owner(server, request.address)
                       : member_address_check(server, request.address, &following->check);
    if (owner == ADDRESS_IN_DOUBT && !call->in_group) return false;
    if (owner == ADDRESS_OF_MEMBER && !call->is_alone) {
        promotion_guard_note_primary(call_server(call),
                                     member_address_nodes(server, request.address));
        following->until_us = clock_us() + primary_wait_us;
        return await_primary(following, call);
    }
    if (owner == ADDRESS_OF_MEMBER)
        reply_ok(call->reply);
    else if (owner == ADDRESS_OF_OTHER)
        follow(call);
    else
        reply_error_format(call->reply,
                           "ERR that address may belong to a member that is down, and a cluster "
                           "cannot follow itself: if it is another server, %s",
                           call->in_group ? "send this command outside of MULTI"
                                          : "start it first");
    return true;
}

static void release_follow(struct task *task) {
    member_address_end_check(&((struct follow_task *)task)->check);
    task_free(task);
}

static void follow_unless_member(struct command_call *call) {
    struct follow_task *task = memory_allocate(sizeof(*task));
    *task = (struct follow_task){.task = {.poll = poll_follow, .release = release_follow}};
    task_start(call, &task->task);
}

static void promote(struct command_call *call) {
    struct server *server = call_server(call);
    substitute(call);
    if (call->is_alone) return; /* The caller refuses it, or asks again. */
    if (!source_is_followed(server_source(server)) && identity_known(&server->identity).count > 1)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "REPLICAOF NO ONE does not detach this node%s: use RAFT LEAVE to remove it",
                 status_is_promoted(server)
                     ? ", so it refuses writes until it or another member receives REPLICAOF with "
                       "its address"
                     : ", so its writes still change the data of the whole cluster");
    if (source_is_followed(server_source(server)) && config_is_memory_only(&server->config) &&
        server->config_path.size > 0)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "With raft-log no, a replicaof line makes every start follow that server, whose "
                 "data replaces this node's: CONFIG REWRITE or hamok cut-over removes the line");
    if (call->in_group) {
        promotion_expect(server);
        return;
    }
    call->instead = NULL;
    promotion_begin(server, call, call->instead_args, call->instead_count);
}

/* In cluster mode NO ONE is refused, but a standalone client's cleanup may be on its way. */
static void run_replicaof(struct command_call *call) {
    struct server *server = call_server(call);
    struct source_request request;
    const char *problem = source_parse_request(call->args + 1, call->count - 1, &request);
    bool is_cluster_mode = storages_settings(call->storages)->cluster_enabled != 0;
    if (problem == NULL && request.is_no_one && !call->is_alone &&
        (!is_cluster_mode || call_session(call)->is_standalone))
        promotion_guard_note_no_one(server);
    bool may_lift = problem == NULL && !request.is_no_one &&
                    promotion_guard_may_lift(server, member_address_nodes(server, request.address));
    if (is_cluster_mode && !may_lift) problem = REPLY_REPLICAOF_IN_CLUSTER;
    if (problem != NULL)
        reply_error(call->reply, problem);
    else if (request.is_no_one)
        promote(call);
    else
        follow_unless_member(call);
}

#define REPLICAOF_ROW                                                                              \
    .run = run_replicaof, .arity = -3, .place = COMMAND_SESSION, .waits = true,                    \
    .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_STALE | COMMAND_NO_ASYNC_LOADING,          \
    .group = "server", .complexity = "O(1)",                                                       \
    .summary = "Make the cluster follow a Redis, or accept writes again",                          \
    .arguments = "s:host i:port o:option?(t:discard=DISCARD t:force=FORCE)"

static const struct command commands[] = {
    {.id = COMMAND_ID_REPLICAOF,
     .name = "replicaof",
     .scope = SCOPE_REFUSED,
     .since = "5.0.0",
     REPLICAOF_ROW},
    {.id = COMMAND_ID_SLAVEOF,
     .name = "slaveof",
     .scope = SCOPE_REFUSED,
     .since = "1.0.0",
     .deprecated_since = "5.0.0",
     .replaced_by = "`REPLICAOF`",
     REPLICAOF_ROW},
};

const struct command_family *replicaof_family(void) {
    static const struct command_family family = {commands, COUNT_OF(commands)};
    return &family;
}
