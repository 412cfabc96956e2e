/* psync_commands.c: SYNC, PSYNC and REPLCONF, which Redis replicas and redis-cli --rdb send.
 *
 * SYNC and PSYNC only validate the request. The link (src/server/psync/link.h) writes the reply. */
#include "src/server/client/appearance.h"
#include "src/server/commands/commands.h"
#include "src/server/psync/link.h"
#include "storages/core/acl/users.h"
#include "storages/core/structures/restore_state.h"

enum { ID_SYNC = 778, ID_PSYNC, ID_REPLCONF };

bool commands_admit_from_replica(struct client *client, const struct command *command) {
    if (command->id >= ID_SYNC && command->id <= ID_REPLCONF) return true;
    if (link_is_listed(client->psync_link))
        link_fail(client->psync_link, "it sent the command '%s' on the replication connection",
                  command->name);
    return false;
}

static void run_replconf(struct command_call *call) {
    struct psync_link *link = link_of(call_client(call));
    struct replconf unused = {0};
    uint64_t offset = 0;
    /* The options of a replica cannot change once it has attached. */
    enum replconf_result result =
        replconf_parse(link->state == LINK_HANDSHAKE ? &link->replconf : &unused, call->args + 1,
                       call->count - 1, &offset, call->reply);
    if (result == REPLCONF_ACK) link_acknowledge(link, offset);
    /* EXEC needs a reply for each command. */
    if (result == REPLCONF_STORED || (result != REPLCONF_INVALID && call->in_group))
        reply_ok(call->reply);
}

bool commands_may_read_users(const struct command_call *call) {
    return commands_may_run(call, "acl", "list", NULL);
}

static const char *why_refused(const struct command_call *call,
                               const struct link_request *request) {
    const struct session *session = call_session(call);
    const struct source_state *source = storages_source(call->storages);
    if (session->subscriptions > 0 || session->monitors || session->tracking != 0)
        return "ERR SYNC and PSYNC are not allowed with subscriptions, MONITOR or CLIENT TRACKING";
    if (appearance_hides_shards(call_server(call), call_client(call)))
        return "ERR SYNC and PSYNC would copy only one shard: use hamok-backup, or "
               "replicate each shard from its port for cluster clients";
    if (request->is_failover)
        return source_is_followed(source) ? NULL : "ERR PSYNC FAILOVER can't be sent to a master.";
    if (link_of(call_client(call))->replconf.is_rdb_only)
        return storages_incomplete_error(call->storages);
    if (source_is_followed(source) && source->phase != SOURCE_TAKING_OVER)
        return "NOMASTERLINK Can't SYNC while this cluster follows another server: replicate from "
               "that server";
    return storages_incomplete_error(call->storages);
}

static void attach(struct command_call *call, struct link_request request) {
    struct psync_link *link = link_of(call_client(call));
    if (link->state != LINK_HANDSHAKE) return;
    const char *error = why_refused(call, &request);
    if (error != NULL) {
        reply_error(call->reply, error);
        return;
    }
    request.may_read_users = commands_may_read_users(call);
    link_attach(link, &request);
}

static void run_sync(struct command_call *call) {
    attach(call, (struct link_request){0});
}

static void run_psync(struct command_call *call) {
    int64_t next;
    if (!command_integer(call, 2, &next)) return;
    attach(call, (struct link_request){
                     .is_psync = true,
                     .is_failover = call->count > 3 && command_option(call, 3, "failover"),
                     .position = resync_request_of(call->args[1], next),
                 });
}

#define SYNC_FLAGS (COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_NO_ASYNC_LOADING | COMMAND_NO_MULTI)

/* `waits` keeps what the client sends next from being parsed as an ordinary client's commands. */
static const struct command psync_commands[] = {
    {.id = ID_SYNC,
     .name = "sync",
     .scope = SCOPE_REFUSED,
     .run = run_sync,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .waits = true,
     .flags = SYNC_FLAGS,
     .group = "server",
     .since = "1.0.0",
     .summary = "Send a snapshot, and then the replication stream"},
    {.id = ID_PSYNC,
     .name = "psync",
     .scope = SCOPE_REFUSED,
     .run = run_psync,
     .arity = -3,
     .place = COMMAND_LOCAL,
     .waits = true,
     .flags = SYNC_FLAGS,
     .group = "server",
     .since = "2.8.0",
     .summary = "Continue the replication stream at an offset, or send a snapshot first",
     .arguments = "s:replicationid i:offset"},
    {.id = ID_REPLCONF,
     .name = "replconf",
     .scope = SCOPE_NODE,
     .run = run_replconf,
     .arity = -1,
     .place = COMMAND_SESSION,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE |
              COMMAND_ALLOW_BUSY | COMMAND_IGNORES_PAUSE | COMMAND_INTERNAL,
     .group = "server",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Set the options of a replication connection, or acknowledge an offset"},
};

const struct command_family *psync_family(void) {
    static const struct command_family family = {psync_commands, COUNT_OF(psync_commands)};
    return &family;
}
