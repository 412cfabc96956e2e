/* wait_commands.c: WAIT counts the other nodes that have a client's writes, and WAITAOF the nodes
 * that have synced them. The counts are lower bounds. */
#include "base/memory.h"
#include "src/replica/gateway/gateway.h"
#include "src/replica/state/task.h"
#include "src/server/cluster/node_figures.h"
#include "src/server/commands/commands.h"
#include "src/server/persistence/unsynced.h"
#include "src/server/psync/psync.h"
#include "storages/core/command/wait_arguments.h"

/* The other nodes in `nodes` (bits 1 << id) that have the log up to this index. A follower knows
 * only that an acknowledged write is on a majority, which may include every voter outside of
 * `nodes`. */
static int64_t count_holders(const struct server *server, uint32_t nodes, uint64_t index) {
    const struct raft *raft = replica_raft(server->replica);
    if (raft == NULL) return 0;
    nodes &= ~(1u << server->identity.id);
    if (raft_role(raft) != RAFT_LEADER) {
        uint32_t voters = members_voters(raft_members(raft));
        int majority = __builtin_popcount(voters) / 2 + 1;
        int uncounted = __builtin_popcount(voters & ~nodes);
        return majority > uncounted ? majority - uncounted : 0;
    }
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = raft_peers(raft, peers, RAFT_NODES_MAX);
    int64_t holders = 0;
    for (uint32_t i = 0; i < count; i++)
        holders += (nodes & 1u << peers[i].id) != 0 && peers[i].match_index >= index;
    return holders;
}

struct wait_task {
    struct task task;
    struct wait_arguments wanted;
    struct gateway_writes forwarded;
    uint64_t index;         /* in the log: the client's earlier writes are applied up to it */
    bool has_offset;        /* WAIT: `stream_offset` is set */
    uint64_t stream_offset; /* WAIT: the same position in the stream to Redis replicas */
};

static void start_wait(struct command_call *call, struct wait_arguments wanted,
                       bool (*poll)(struct task *task, struct command_call *call)) {
    struct wait_task *wait = memory_allocate(sizeof(*wait));
    *wait = (struct wait_task){
        .task = {.poll = poll,
                 .release = task_free,
                 .may_never_end = wanted.timeout_ms == 0,
                 .is_unblockable = true},
        .wanted = wanted,
        .forwarded = session_gateway_writes(call_session(call)),
        .index = replica_applied_index(call_server(call)->replica),
    };
    if (wait->index < wait->forwarded.own_index) wait->index = wait->forwarded.own_index;
    task_start(call, &wait->task);
}

/* Waiting would show nothing more of the writes in other shards, so they only limit the reply. */
static int64_t limit_by_other_shards(const struct wait_task *wait, int64_t count, int64_t known) {
    if (!wait->forwarded.has_foreign || known >= count) return count;
    return known > 0 ? known : 0;
}

static bool may_go_on(const struct wait_task *wait, const struct command_call *call) {
    uint64_t timeout_ms = (uint64_t)wait->wanted.timeout_ms;
    bool is_in_time = timeout_ms == 0 || call->waited_us / 1000 < timeout_ms;
    return is_in_time && wait->task.unblocked == UNBLOCK_NOT && !call->in_group;
}

/* True after an error reply. */
static bool refuse_unblocked(const struct task *task, struct command_call *call) {
    if (task->unblocked == UNBLOCK_WITH_ERROR) reply_error(call->reply, REPLY_UNBLOCKED);
    return task->unblocked == UNBLOCK_WITH_ERROR;
}

/* The members that INFO lists as replicas. A follower lists none. */
struct online_members {
    int64_t count;
    bool have_index;
};

static struct online_members find_online_members(const struct server *server, uint64_t index) {
    struct node_figures nodes[RAFT_NODES_MAX];
    struct online_members online = {.have_index = true};
    for (uint32_t i = node_figures_list(server, nodes); i-- > 0;) {
        if (!nodes[i].is_online) continue;
        online.count++;
        online.have_index &= nodes[i].match_index >= index;
    }
    return online;
}

/* They count only after the members that INFO lists. A fast Redis replica therefore cannot replace
 * a slow member, and WAIT can still reach connected_slaves. */
static int64_t count_redis_replicas(struct wait_task *wait, const struct command_call *call,
                                    int64_t members) {
    struct server *server = call_server(call);
    if (replica_members(server->replica) == NULL || call->in_group) return 0;
    bool is_first = !wait->has_offset;
    if (is_first) wait->stream_offset = psync_stream_offset(server);
    wait->has_offset = true;
    if (psync_replica_count(server) == 0) return 0;
    struct online_members online = find_online_members(server, wait->index);
    if (is_first && wait->wanted.replicas > members && wait->wanted.replicas > online.count)
        psync_request_acknowledgements(server);
    return online.have_index ? psync_count_acknowledged(server, wait->stream_offset) : 0;
}

static bool poll_wait(struct task *task, struct command_call *call) {
    struct wait_task *wait = (struct wait_task *)task;
    int64_t holders = count_holders(call_server(call), UINT32_MAX, wait->index);
    holders += count_redis_replicas(wait, call, holders);
    if (holders < wait->wanted.replicas && may_go_on(wait, call)) return false;
    holders = limit_by_other_shards(wait, holders, wait->forwarded.copies - 1);
    if (!refuse_unblocked(task, call)) reply_integer(call->reply, holders);
    return true;
}

static void run_wait(struct command_call *call) {
    struct wait_arguments wanted;
    if (wait_arguments_parse(call->args, call->count, call->reply, &wanted))
        start_wait(call, wanted, poll_wait);
}

static bool poll_waitaof(struct task *task, struct command_call *call) {
    struct wait_task *wait = (struct wait_task *)task;
    const struct server *server = call_server(call);
    bool syncs = unsynced_keeps_syncs(server);
    if (wait->wanted.local > 0 && !syncs) {
        reply_error_format(call->reply,
                           "ERR WAITAOF cannot be used when numlocal is set but %s is disabled.",
                           config_is_memory_only(&server->config) ? "appendonly" : "raft-fsync");
        return true;
    }
    /* In a transaction it runs before the transaction's writes are in the log. */
    uint64_t index = call->in_group ? UINT64_MAX : wait->index;
    int64_t local = syncs && replica_sync_through(server->replica, index);
    int64_t holders = count_holders(server, replica_syncing_peers(server->replica), index);
    bool is_satisfied = local >= wait->wanted.local && holders >= wait->wanted.replicas;
    if (!is_satisfied && may_go_on(wait, call)) return false;
    if (refuse_unblocked(task, call)) return true;
    reply_array(call->reply, 2);
    reply_integer(call->reply, limit_by_other_shards(wait, local, wait->forwarded.synced_copies));
    reply_integer(call->reply,
                  limit_by_other_shards(wait, holders, wait->forwarded.synced_copies - 1));
    return true;
}

static void run_waitaof(struct command_call *call) {
    struct wait_arguments wanted;
    if (wait_arguments_parse(call->args, call->count, call->reply, &wanted))
        start_wait(call, wanted, poll_waitaof);
}

static const struct command commands[] = {
    {.id = 775,
     .name = "wait",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_wait,
     .arity = 3,
     .place = COMMAND_LOCAL,
     .waits = true,
     .flags = COMMAND_NOSCRIPT,
     .categories = "connection",
     .tips = "request_policy:all_shards response_policy:agg_min",
     .group = "generic",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Wait until enough other nodes and replicas have this connection's last write",
     .arguments = "i:numreplicas i:timeout"},
    {.id = 777,
     .name = "waitaof",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_waitaof,
     .arity = 4,
     .place = COMMAND_LOCAL,
     .waits = true,
     .flags = COMMAND_BLOCKING,
     .categories = "connection",
     .tips = "request_policy:all_shards response_policy:agg_min",
     .group = "generic",
     .since = "7.2.0",
     .complexity = "O(1)",
     .summary = "Wait until this node and other nodes have synced the connection's writes to disk",
     .arguments = "i:numlocal i:numreplicas i:timeout"},
};

const struct command_family *wait_family(void) {
    static const struct command_family family = {commands, COUNT_OF(commands)};
    return &family;
}
