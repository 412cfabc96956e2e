/* wait_commands.c: WAIT counts the other nodes that have a client's writes, and WAITAOF the nodes
 * that have synced them. The counts are lower bounds. */
#include "src/server/cluster/node_figures.h"
#include "src/server/commands/commands.h"
#include "src/server/psync/psync.h"
#include "storages/command/levels.h"
#include "storages/command/wait_arguments.h"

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

/* The client's earlier writes are applied here, so the index is fixed at the first call. */
static uint64_t awaited_index(const struct command_call *call) {
    struct session *session = call->session;
    if (session->wait_index == 0)
        session->wait_index = replica_applied_index(call_server(call)->replica);
    return session->wait_index;
}

/* True if the caller is to reply with its counts now. */
static bool end_wait(struct command_call *call, const struct wait_arguments *wanted,
                     bool is_satisfied) {
    const struct session *session = call->session;
    bool in_time = wanted->timeout_ms == 0 || call->waited_us / 1000 < (uint64_t)wanted->timeout_ms;
    uint8_t unblocked = session->unblocked;
    call->later = !is_satisfied && in_time && unblocked == UNBLOCK_NOT && !call->in_group;
    if (call->later) return false;
    if (unblocked == UNBLOCK_WITH_ERROR) reply_error(call->reply, REPLY_UNBLOCKED);
    return unblocked != UNBLOCK_WITH_ERROR;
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
static int64_t count_redis_replicas(const struct command_call *call, int64_t members,
                                    const struct wait_arguments *wanted) {
    struct server *server = call_server(call);
    struct session *session = call->session;
    if (replica_members(server->replica) == NULL || call->in_group) return 0;
    bool is_first_call = session->wait_number == 0;
    if (is_first_call) session->wait_number = psync_stream_offset(server) + 1;
    if (psync_replica_count(server) == 0) return 0;
    struct online_members online = find_online_members(server, awaited_index(call));
    if (is_first_call && wanted->replicas > members && wanted->replicas > online.count)
        psync_request_acknowledgements(server);
    return online.have_index ? psync_count_acknowledged(server, session->wait_number - 1) : 0;
}

static void run_wait(struct command_call *call) {
    struct wait_arguments wanted;
    if (!wait_arguments_parse(call->args, call->count, call->reply, &wanted)) return;
    int64_t holders = count_holders(call_server(call), UINT32_MAX, awaited_index(call));
    holders += count_redis_replicas(call, holders, &wanted);
    if (end_wait(call, &wanted, holders >= wanted.replicas)) reply_integer(call->reply, holders);
}

static void run_waitaof(struct command_call *call) {
    const struct server *server = call_server(call);
    struct session *session = call->session;
    struct wait_arguments wanted;
    if (!wait_arguments_parse(call->args, call->count, call->reply, &wanted)) return;
    /* Without raft-fsync a node discards its directory after a power loss, even what was synced. */
    bool syncs = CONFIG_IS_ON(&server->config, RAFT_FSYNC);
    if (wanted.local > 0 && !syncs) {
        reply_error(call->reply,
                    "ERR WAITAOF cannot be used when numlocal is set but raft-fsync is disabled.");
        return;
    }
    /* In a transaction it runs before the transaction's writes are in the log. */
    uint64_t index = call->in_group ? UINT64_MAX : awaited_index(call);
    int64_t local = syncs && replica_has_synced(server->replica, index, &session->wait_number);
    int64_t holders = count_holders(server, replica_syncing_peers(server->replica), index);
    if (!end_wait(call, &wanted, local >= wanted.local && holders >= wanted.replicas)) return;
    reply_array(call->reply, 2);
    reply_integer(call->reply, local);
    reply_integer(call->reply, holders);
}

static const struct command commands[] = {
    {.id = 775,
     .name = "wait",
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
     .summary =
         "Wait for the synchronous replication of all the write commands sent in the context "
         "of the current connection",
     .arguments = "i:numreplicas i:timeout"},
    {.id = 777,
     .name = "waitaof",
     .run = run_waitaof,
     .arity = 4,
     .place = COMMAND_LOCAL,
     .waits = true,
     .script_level = LEVEL_OF_REDIS_8,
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
