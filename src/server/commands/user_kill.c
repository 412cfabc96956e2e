/* user_kill.c: see user_kill.h. */
#include "src/server/commands/user_kill.h"

#include "base/memory.h"
#include "base/number.h"
#include "src/replica/state/task.h"
#include "src/server/acl/logins.h"
#include "src/server/cluster/status.h"
#include "src/server/commands/commands.h"
#include "src/server/config/log_arguments.h"
#include "src/server/sentinel/sentinel.h"
#include "src/server/state/submission.h"
#include "storages/core/acl/user_kills.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/catalog_changes.h"

/* Freed when the log has replied and the session has released the task, in either order. */
struct pending_kill {
    struct task task;
    struct server *server;
    struct pending_kill *next;      /* in server->unsent_kills */
    struct log_arguments arguments; /* until it is sent */
    uint64_t count;
    bool is_answered, is_released;
};

static void warn(const struct server *server, struct bytes reason) {
    log_line(&server->log, LOG_LEVEL_WARNING,
             "CLIENT KILL USER may not have reached the other nodes (%.*s): repeat it there, or "
             "use ACL DELUSER",
             (int)reason.size, reason.data);
}

static void abandon(void *context) {
    struct pending_kill *kill = context;
    kill->is_answered = true;
    if (kill->is_released) memory_release(kill);
}

static void note_reply(void *context, struct bytes reply) {
    const struct pending_kill *kill = context;
    if (reply.data[0] == '-') warn(kill->server, bytes_slice(reply, 1, SIZE_MAX));
    abandon(context);
}

/* A write would wait much longer for its outcome. */
static bool has_waited_enough(const struct server *server, uint64_t waited_ms) {
    uint64_t limit_ms = (uint64_t)CONFIG_NUMBER(&server->config, RAFT_UNSEALED_TIMEOUT);
    return waited_ms > USER_KILL_TOLERANCE_MS &&
           (waited_ms > limit_ms || !status_takes_writes(server));
}

static bool poll_kill(struct task *task, struct command_call *call) {
    const struct pending_kill *kill = (struct pending_kill *)task;
    if (!kill->is_answered && !call->in_group) { /* A transaction cannot wait. */
        if (!has_waited_enough(kill->server, call->waited_us / 1000)) return false;
        warn(kill->server, BYTES("the leader has not confirmed it"));
    }
    reply_integer(call->reply, (int64_t)kill->count);
    return true;
}

static void release_kill(struct task *task) {
    struct pending_kill *kill = (struct pending_kill *)task;
    kill->is_released = true;
    if (kill->is_answered) memory_release(kill);
}

/* The command may be running inside the apply or a half-written transaction, so it cannot submit.
 */
static void enqueue(struct command_call *call, struct bytes user, uint64_t count) {
    struct server *server = call_server(call);
    struct session *session = call_session(call);
    while (session->kill_caller == 0)
        entropy_fill(&session->kill_caller, sizeof(session->kill_caller));
    int64_t wall_ms = replica_cluster_wall_ms(server->replica);
    char time[NUMBER_TEXT_MAX], caller[NUMBER_TEXT_MAX];
    const struct bytes args[] = {
        BYTES("raft"), BYTES("kill"), user, bytes_of(time, number_print_i64(time, wall_ms)),
        bytes_of(caller, number_print_i64(caller, (int64_t)session->kill_caller))};
    struct pending_kill *kill = memory_allocate(sizeof(*kill));
    *kill = (struct pending_kill){.task = {.poll = poll_kill, .release = release_kill},
                                  .server = server,
                                  .next = server->unsent_kills,
                                  .count = count};
    log_arguments_add_all(&kill->arguments, args, COUNT_OF(args));
    log_arguments_end(&kill->arguments);
    server->unsent_kills = kill;
    task_start(call, &kill->task);
}

static bool has_other_conditions(const struct client_filter *filter) {
    for (enum client_field field = 0; field < CLIENT_FIELDS; field++)
        if (filter->excluded[field].values != NULL ||
            (field != CLIENT_FIELD_USER && field != CLIENT_FIELD_PASSWORD &&
             filter->required[field].values != NULL))
            return true;
    return false;
}

static bool is_for_passwords(const struct client_filter *filter) {
    return filter->required[CLIENT_FIELD_PASSWORD].values != NULL;
}

/* NULL if the kill can go to the log. */
static const char *find_obstacle(const struct command_call *call,
                                 const struct client_filter *filter) {
    const struct server *server = call_server(call);
    if (has_other_conditions(filter)) return "it has other filters";
    if (replica_is_witness(server->replica)) return "this node is a witness";
    if (!status_takes_writes(server) || logins_is_unconfirmed(call_session(call)))
        return "this node has no leader, or is not up to date";
    if (is_for_passwords(filter) && catalog_level(call->storages) < LEVEL_OF_PASSWORD_KILLS)
        return "a node is older than 0.25";
    return NULL;
}

void user_kill_finish(struct command_call *call, const struct client_filter *filter,
                      uint64_t count) {
    struct server *server = call_server(call);
    const struct bytes *user = filter->required[CLIENT_FIELD_USER].values;
    if (user != NULL && !has_other_conditions(filter))
        sentinel_kill_user(server, (uint32_t)filter->required[CLIENT_FIELD_USER].number,
                           is_for_passwords(filter));
    bool has_others =
        identity_known(&server->identity).count > 1 || storages_shards(call->storages) != NULL;
    if (user != NULL && has_others) {
        const char *obstacle = find_obstacle(call, filter);
        if (obstacle == NULL) {
            struct buffer name = {0};
            buffer_append_bytes(&name, *user);
            if (is_for_passwords(filter))
                buffer_append_bytes(&name, BYTES(USER_KILL_PASSWORDS_SUFFIX));
            enqueue(call, buffer_bytes(&name), count);
            buffer_clear(&name);
            return;
        }
        warn(server, bytes_of_text(obstacle));
    }
    reply_integer(call->reply, (int64_t)count);
}

void user_kill_send(struct server *server) {
    for (struct pending_kill *kill; (kill = server->unsent_kills) != NULL;) {
        server->unsent_kills = kill->next;
        struct log_arguments *arguments = &kill->arguments;
        submission_on_abandon(
            server_submit(server, arguments->args, arguments->count, note_reply, kill), abandon);
        log_arguments_clear(arguments);
    }
}

void user_kill_close(struct server *server) {
    for (struct pending_kill *kill; (kill = server->unsent_kills) != NULL;) {
        server->unsent_kills = kill->next;
        log_arguments_clear(&kill->arguments);
        abandon(kill);
    }
}
