/* meet_command.c: CLUSTER MEET, which makes this Raft group a shard of another group's cluster.
 *
 * The call waits for the other group's answer, and then becomes RAFT SHARDS JOIN, whose apply
 * replies. */
#include "base/memory.h"
#include "base/number.h"
#include "src/replica/shards/shards.h"
#include "src/replica/state/availability.h"
#include "src/replica/state/task.h"
#include "src/server/cluster/shard_port.h"
#include "src/server/commands/cluster_setup.h"
#include "src/server/commands/commands.h"
#include "src/server/config/log_arguments.h"
#include "src/server/peer/profile.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/shard_commands.h"

/* Longer than a connection attempt, so that its failure can be reported. */
static const uint64_t timeout_us = 4000L * 1000;

static struct bytes quoted_argument(const struct command_call *call, uint32_t index) {
    return bytes_slice(call->args[index], 0, 128);
}

static bool take_port(struct command_call *call, uint32_t index, const char *kind, int64_t *port) {
    if (number_parse_i64(call->args[index], port)) return true;
    struct bytes typed = quoted_argument(call, index);
    reply_error_format(call->reply, "ERR Invalid TCP %s port specified: %.*s", kind,
                       (int)typed.size, typed.data);
    return false;
}

/* A node's address is its host and its peer port less 10000. False after an error reply. */
static bool take_address(struct command_call *call, struct shard_address *address) {
    int64_t port, bus_port = 0;
    if (!take_port(call, 3, "base", &port)) return false;
    if (call->count == 5 && !take_port(call, 4, "bus", &bus_port)) return false;
    bool has_port = port > 0 && port <= UINT16_MAX;
    if (has_port && call->count == 4)
        bus_port = client_ports_to_own(&call_server(call)->config, port) + PEER_PORT_OFFSET;
    if (!profile_is_valid_host(call->args[2]) || !has_port || bus_port <= PEER_PORT_OFFSET ||
        bus_port > UINT16_MAX) {
        struct bytes host = quoted_argument(call, 2), typed = quoted_argument(call, 3);
        reply_error_format(call->reply, "ERR Invalid node address specified: %.*s:%.*s",
                           (int)host.size, host.data, (int)typed.size, typed.data);
        return false;
    }
    *address = (struct shard_address){.port = (uint16_t)(bus_port - PEER_PORT_OFFSET)};
    memcpy(address->host, call->args[2].data, call->args[2].size);
    return true;
}

/* Returns the ticket of the meeting, or 0 after an error reply. */
static uint64_t begin(struct command_call *call, const struct shard_address *address) {
    uint64_t ticket = 0;
    struct server *server = call_server(call);
    struct buffer error = {0};
    if (!cluster_setup_allows_meet(call)) return 0;
    if (call->in_group) {
        reply_error(call->reply, "ERR CLUSTER MEET is not allowed in a transaction");
    } else if (storages_level(call->storages) < LEVEL_FLOOR) {
        reply_error(call->reply, replica_unavailable_error(server->replica));
    } else if (!shard_port_open(server, &error)) {
        reply_error_format(call->reply, "ERR other shards can't reach this node: %.*s",
                           (int)error.size, error.data);
    } else {
        peers_retry_shard(server->peers, address);
        ticket = replica_meet_begin(server->replica, address);
    }
    buffer_clear(&error);
    return ticket;
}

static void propose_join(struct command_call *call, struct bytes answer) {
    struct log_arguments *arguments = call_server(call)->user_arguments;
    log_arguments_clear(arguments);
    log_arguments_add(arguments, BYTES("raft"));
    log_arguments_add(arguments, BYTES("shards"));
    log_arguments_add(arguments, BYTES("join"));
    log_arguments_add(arguments, answer);
    log_arguments_end(arguments);
    call->instead = command_by_id(call->registry, COMMAND_ID_RAFT_SHARDS);
    call->instead_args = arguments->args;
    call->instead_count = arguments->count;
}

static void warn_of_differences(struct server *server, const struct shard_address *address) {
    struct buffer parts = {0};
    bool adopts = replica_meet_differences(server->replica, &parts);
    if (parts.size > 0 && adopts)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "CLUSTER MEET: this group takes over the cluster's %.*s", (int)parts.size,
                 parts.data);
    else if (parts.size > 0)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "CLUSTER MEET: this group and the shard at %s:%u differ in their %.*s",
                 address->host, address->port, (int)parts.size, parts.data);
    buffer_clear(&parts);
}

/* Replies with the reason why no answer has come. False: one may still come. */
static bool give_up(struct command_call *call, const struct shard_address *address) {
    const struct server *server = call_server(call);
    struct shard_link_status link = {.is_refused = true,
                                     .problem = "this node has closed its peer port"};
    if (server->peers != NULL) link = peers_shard_status(server->peers, address);
    if (!link.is_refused && call->waited_us < timeout_us) return false;
    if (link.is_connected)
        reply_error_format(call->reply,
                           "ERR no answer from %s:%u, although it is connected: check that its "
                           "group has a leader, and that it can reach this node's peer port %lld",
                           address->host, address->port,
                           (long long)config_own_port(&server->config) + PEER_PORT_OFFSET);
    else if (link.is_refused)
        reply_error_format(call->reply, "ERR can't meet %s:%u: %s", address->host, address->port,
                           link.problem);
    else
        reply_error_format(call->reply,
                           "ERR no answer from %s:%u (%s): check that it runs in cluster mode, and "
                           "that its peer port %u is reachable",
                           address->host, address->port, link.problem,
                           address->port + PEER_PORT_OFFSET);
    return true;
}

struct meet_task {
    struct task task;
    struct shard_address address;
    uint64_t ticket;
};

static bool poll_meet(struct task *task, struct command_call *call) {
    const struct meet_task *meet = (struct meet_task *)task;
    struct bytes answer;
    switch (replica_meet_poll(call_server(call)->replica, meet->ticket, &answer)) {
    case MEET_WAITING:
        return give_up(call, &meet->address);
    case MEET_ANSWERED:
        warn_of_differences(call_server(call), &meet->address);
        propose_join(call, answer);
        break;
    case MEET_JOINED:
        reply_ok(call->reply);
        break;
    case MEET_REFUSED:
        reply_error_format(call->reply, "%.*s", (int)answer.size, answer.data);
        break;
    }
    return true;
}

void commands_cluster_meet(struct command_call *call) {
    struct shard_address address;
    if (call->count > 5) {
        reply_error_format(
            call->reply,
            "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try CLUSTER HELP.",
            (int)call->args[1].size, call->args[1].data);
        return;
    }
    if (!take_address(call, &address)) return;
    uint64_t ticket = begin(call, &address);
    if (ticket == 0) return;
    struct meet_task *meet = memory_allocate(sizeof(*meet));
    *meet = (struct meet_task){
        .task = {.poll = poll_meet, .release = task_free}, .address = address, .ticket = ticket};
    task_start(call, &meet->task);
}
