/* shard_commands.c: CLUSTER, READONLY, READWRITE and ASKING.
 *
 * Without cluster mode they all reply with the error of a standalone Redis, by which tools detect
 * the kind of server. That is why CLUSTER is one row with its own table of subcommands. ACL rules
 * know the subcommands from storages/core/acl/foreign_commands.c. A standalone client gets that
 * error in cluster mode too, except from the subcommands that administer the cluster. */
#include "base/memory.h"
#include "src/replica/state/task.h"
#include "src/server/client/appearance.h"
#include "src/server/cluster/status.h"
#include "src/server/commands/backup_command.h"
#include "src/server/commands/claim_commands.h"
#include "src/server/commands/cluster_setup.h"
#include "src/server/commands/commands.h"
#include "src/server/commands/slot_migration_commands.h"
#include "src/server/shards/catch_up.h"
#include "src/server/shards/shard_replies.h"
#include "src/server/shards/shard_view.h"
#include "storages/generic/slot_keys.h"

static const char disabled[] = "ERR This instance has cluster support disabled";

/* --- the topology ----------------------------------------------------------------------------- */

/* A client may have got MOVED or OK from another node, so this one catches up. It cannot skip that
 * for a single shard, because the entry that it lacks may be the CLUSTER MEET. */
static bool needs_catching_up(const struct command_call *call, const struct shard *own) {
    return own->master != NULL && catch_up_may_lag(call);
}

static void read_map_now(const struct command_call *call, struct shard_map *map) {
    struct shard own;
    shard_view_read_own(call_client(call), &own);
    shard_view_read(call_client(call), &own, map);
}

typedef void map_reply(const struct shard_map *map, struct reply *reply);

struct topology_task {
    struct task task;
    uint64_t barrier;
    map_reply *reply; /* NULL: REPLICAS, which also needs its argument */
};

/* During an election the old master would be of no use to a client, and its commands could not run
 * before the election ends anyway. After the wait, the node replies with what it knows. */
static bool poll_topology(struct task *task, struct command_call *call) {
    struct topology_task *topology = (struct topology_task *)task;
    struct server *server = call_server(call);
    if (topology->barrier == 0 && !server_is_cluster_mode(server)) {
        reply_error(call->reply, disabled); /* It was turned off during the election. */
        return true;
    }
    struct shard own;
    shard_view_read_own(call_client(call), &own);
    if (!call->in_group && shard_view_awaits_leader(server, &own, call->waited_us)) return false;
    if (catch_up_poll(call, &topology->barrier, needs_catching_up(call, &own)) == CATCH_UP_WAITING)
        return false;
    struct shard_map map;
    shard_view_read(call_client(call), &own, &map);
    if (topology->reply != NULL)
        topology->reply(&map, call->reply);
    else
        shards_reply_replicas(&map, call->args[2], call->reply);
    shard_map_clear(&map);
    return true;
}

static void describe(struct command_call *call, map_reply *reply) {
    struct topology_task *topology = memory_allocate(sizeof(*topology));
    *topology = (struct topology_task){.task = {.poll = poll_topology, .release = task_free},
                                       .reply = reply};
    task_start(call, &topology->task);
}

static void run_info(struct command_call *call) {
    describe(call, shards_reply_info);
}

static void run_nodes(struct command_call *call) {
    describe(call, shards_reply_nodes);
}

static void run_slots(struct command_call *call) {
    describe(call, shards_reply_slots);
}

static void run_shards(struct command_call *call) {
    describe(call, shards_reply_shards);
}

static void run_replicas(struct command_call *call) {
    describe(call, NULL);
}

static void run_links(struct command_call *call) {
    struct shard_map map;
    read_map_now(call, &map);
    shards_reply_links(&map, call->reply);
    shard_map_clear(&map);
}

static void run_count_failure_reports(struct command_call *call) {
    struct shard_map map;
    read_map_now(call, &map);
    shards_reply_failure_reports(&map, call->args[2], call->reply);
    shard_map_clear(&map);
}

static void run_myid(struct command_call *call) {
    char id[SHARD_ID_SIZE];
    shard_format_id(call_server(call)->identity.node, id);
    reply_bulk_text(call->reply, id);
}

static void run_myshardid(struct command_call *call) {
    char id[SHARD_ID_SIZE];
    shard_view_own_id(call_server(call), id);
    reply_bulk_text(call->reply, id);
}

/* --- keys ------------------------------------------------------------------------------------- */

static void run_keyslot(struct command_call *call) {
    reply_integer(call->reply, key_slot(call->args[2]));
}

struct slot_keys_task {
    struct task task;
    uint64_t barrier;
    struct slot_query query;
};

/* The wait makes the call a linearizable read. */
static bool poll_slot_keys(struct task *task, struct command_call *call) {
    struct slot_keys_task *keys = (struct slot_keys_task *)task;
    struct replica *replica = call_server(call)->replica;
    enum catch_up result = catch_up_poll(call, &keys->barrier, !replica_may_read_at_once(replica));
    if (result == CATCH_UP_WAITING) return false;
    if (result == CATCH_UP_TIMED_OUT)
        catch_up_refuse(call);
    else if (replica_is_unloaded(replica))
        reply_error(call->reply, commands_cluster_loading);
    else if (storages_settings(call->storages)->cluster_enabled == 0)
        reply_error(call->reply, disabled);
    else
        slot_keys_reply(call, &keys->query);
    return true;
}

static void run_slot_keys(struct command_call *call) {
    struct slot_query query;
    if (!slot_keys_parse(call, &query)) return;
    struct slot_keys_task *keys = memory_allocate(sizeof(*keys));
    *keys = (struct slot_keys_task){.task = {.poll = poll_slot_keys, .release = task_free},
                                    .query = query};
    task_start(call, &keys->task);
}

/* --- administration --------------------------------------------------------------------------- */

/* FORCE and TAKEOVER change nothing: a new leader always needs a quorum and the complete log. */
static void run_failover(struct command_call *call) {
    const struct server *server = call_server(call);
    if (call->count > 3)
        reply_error_format(
            call->reply,
            "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try CLUSTER HELP.",
            (int)call->args[1].size, call->args[1].data);
    else if (call->count == 3 && !command_option(call, 2, "force") &&
             !command_option(call, 2, "takeover"))
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
    else if (call->in_group)
        reply_error(call->reply, "ERR CLUSTER FAILOVER is not allowed in a transaction");
    else if (status_is_leader(server))
        reply_error(call->reply, "ERR You should send CLUSTER FAILOVER to a replica");
    else
        commands_transfer_leadership(call, server->identity.id);
}

/* The members and the setting are durable before they take effect, so they are always saved. */
static void run_saveconfig(struct command_call *call) {
    reply_ok(call->reply);
}

static void run_help(struct command_call *call) {
    static const char *const lines[] = {
        "ADDSLOTS <slot> [<slot> ...]",
        "    Serve vacant slots that this shard holds, empty.",
        "ADDSLOTSRANGE <first> <last> [<first> <last> ...]",
        "    The same for ranges of slots.",
        "BACKUP [NOFILES]",
        "    Save a file of each shard, all from one moment. NOFILES only logs a restore point.",
        "BACKUP VERIFY <backup-id>",
        "    Check this node's file of a backup, and return its size.",
        "BACKUP READ <backup-id> <offset> <count>",
        "    Return a part of this node's file of a backup.",
        "CANCELSLOTMIGRATIONS",
        "    End this shard's migrations. Slots that have moved stay with their new shard.",
        "CLAIMSLOTS [FIRST|DISCARD] [FORCE] [NONE | <first> <last> ...]",
        "    Claim slots for this group's keys, before MEET. With FIRST, form a cluster instead.",
        "    DISCARD deletes the keys outside of these slots.",
        "COUNTKEYSINSLOT <slot>",
        "    Count the keys that this shard has in <slot>.",
        "COUNT-FAILURE-REPORTS <node-id>",
        "    Return 0: nodes do not report failures to each other.",
        "DRAIN <id> [<id> ...] [EVICT] [WITHGOAL] [DRYRUN]",
        "    Move all slots away from these shards, or the shards of these nodes, and remove them.",
        "    With EVICT, the other shards may evict keys to make room.",
        "FAILOVER [FORCE|TAKEOVER]",
        "    Transfer leadership to this node.",
        "FORGET <id> [FORCE [VACANT]]",
        "    Remove that shard, or that node's shard. With FORCE, take over the slots of a lost",
        "    shard, empty. With VACANT, keep them for a group that is restored from its backup.",
        "GETKEYSINSLOT <slot> <count>",
        "    Return up to <count> keys of a slot.",
        "GETSLOTMIGRATIONS",
        "    Return the current and recent migrations from this shard.",
        "INFO",
        "    Return the state of the cluster.",
        "KEYSLOT <key>",
        "    Show to which of the 16384 slots the name <key> belongs.",
        "LINKS",
        "    Return this node's connections to the other nodes.",
        "MEET <host> <port> [<bus-port>]",
        "    Make this empty Raft group a shard of that node's cluster.",
        "MIGRATESLOTS SLOTSRANGE <first> <last> [...] NODE <id> [SLOTSRANGE ...] [EVICT]",
        "    Start to move slots from this shard to that shard, or to that node's shard.",
        "    With EVICT, that shard may evict keys to make room.",
        "MYID",
        "    Show the 40 hexadecimal digits that name this node in NODES.",
        "MYSHARDID",
        "    Return the id of this node's shard.",
        "NODES",
        "    Return all nodes with their addresses, roles and slots, one per line.",
        "REBALANCE [SLOTS [EVICT]] [WITHGOAL] [DRYRUN] | REBALANCE STATUS|CANCEL",
        "    Move slots until all shards have equal data or slots; or show or end that.",
        "    WITHGOAL returns the goal's number. DRYRUN only returns the plan.",
        "REPLICAS <node-id>",
        "    Return the replicas of a master, in the format of NODES.",
        "SAVECONFIG",
        "    Return OK: the configuration is always on disk.",
        "SHARDS",
        "    Return each shard with its slots and nodes.",
        "SLOTS",
        "    Return each range of slots with its master and usable replicas.",
        "UNIFY",
        "    Replace the users, functions and settings of all shards with this shard's.",
    };
    commands_reply_help(call, lines, COUNT_OF(lines));
}

/* --- dispatch --------------------------------------------------------------------------------- */

static const char slots[] = ADVICE_ON_SLOTS;
static const char epochs[] = "the epoch is the Raft term, which rises with each election";

static const struct {
    const char *name, *advice;
} unsupported[] = {
    {"reset", "remove the node with RAFT REMOVE, or its whole shard with CLUSTER FORGET, and start "
              "it with an empty directory"},
    {"bumpepoch", epochs},
    {"set-config-epoch", epochs},
    {"delslots", slots},
    {"delslotsrange", slots},
    {"flushslots", slots},
    {"setslot", slots},
    {"migration", slots},
    {"syncslots", slots},
    {"flushslot", "use CLUSTER GETKEYSINSLOT and UNLINK"},
    {"slot-stats", "use CLUSTER COUNTKEYSINSLOT for the number of keys"},
};

static void refuse_subcommand(struct command_call *call) {
    for (size_t i = 0; i < COUNT_OF(unsupported); i++) {
        if (!command_option(call, 1, unsupported[i].name)) continue;
        reply_error_format(call->reply, "ERR 'cluster|%s' is not supported: %s",
                           unsupported[i].name, unsupported[i].advice);
        return;
    }
    struct bytes typed = bytes_slice(call->args[1], 0, 128);
    reply_error_format(call->reply, "ERR unknown subcommand '%.*s'. Try CLUSTER HELP.",
                       (int)typed.size, typed.data);
}

#define ADMIN_FLAGS (COMMAND_ADMIN | COMMAND_STALE | COMMAND_NO_ASYNC_LOADING)

/* MYSHARDID gives the argument of the other ones, and no library detects cluster mode with it. */
static bool is_available(const struct command_call *call, const struct command *subcommand) {
    bool administers = subcommand != NULL && ((subcommand->flags & ADMIN_FLAGS) == ADMIN_FLAGS ||
                                              subcommand->run == run_myshardid);
    return administers ? server_is_cluster_mode(call_server(call))
                       : appearance_is_cluster(call_server(call), call_client(call));
}

static void run_cluster(struct command_call *call) {
    const struct command *subcommand = command_find_part(call->command, call->args[1]);
    if (!is_available(call, subcommand))
        reply_error(call->reply, disabled);
    else if (command_option(call, 1, "replicate"))
        cluster_run_replicate(call);
    else if (subcommand == NULL)
        refuse_subcommand(call);
    else if (!command_arity_fits(subcommand, call->count))
        reply_error_format(call->reply, "ERR wrong number of arguments for '%s' command",
                           subcommand->name);
    else
        subcommand->run(call);
}

/* Every node serves reads and writes of its shard, and none replies ASK, so a connection needs no
 * state for these. */
static void run_routing_hint(struct command_call *call) {
    if (appearance_is_cluster(call_server(call), call_client(call)))
        reply_ok(call->reply);
    else
        reply_error(call->reply, disabled);
}

static const struct command subcommands[] = {
    {.name = "cluster|addslots",
     .scope = SCOPE_SHARD,
     .run = cluster_run_addslots,
     .arity = -3,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(N) for N slots",
     .summary = "Serve vacant slots, empty",
     .arguments = "i:slot*"},
    {.name = "cluster|addslotsrange",
     .scope = SCOPE_SHARD,
     .run = cluster_run_addslotsrange,
     .arity = -4,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "7.0.0",
     .complexity = "O(N) for N slots",
     .summary = "Serve ranges of vacant slots, empty",
     .arguments = "b:range*(i:start-slot i:end-slot)"},
    {.name = "cluster|backup",
     .scope = SCOPE_ALL_SHARDS,
     .run = cluster_run_backup,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "7.0.0",
     .complexity = "O(N) where N is the number of keys in all shards",
     .summary = "Save a file of each shard, all from one moment",
     .arguments = "o:action?(t:nofiles=NOFILES s:verified-id=VERIFY "
                  "b:part(s:backup-id=READ i:offset i:count))"},
    {.name = "cluster|cancelslotmigrations",
     .scope = SCOPE_SHARD,
     .run = cluster_run_cancelslotmigrations,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "9.0.0",
     .complexity = "O(N) for N migrations",
     .summary = "End this shard's slot migrations"},
    {.name = "cluster|claimslots",
     .scope = SCOPE_SHARD,
     .run = cluster_run_claimslots,
     .arity = -3,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "7.0.0",
     .complexity = "O(N) for N slots",
     .summary = "Limit this group to some slots, before it joins or forms a cluster",
     .arguments = "o:mode?(t:first=FIRST t:discard=DISCARD) "
                  "t:force=FORCE? o:slots?(t:none=NONE b:range*(i:first i:last))"},
    {.name = "cluster|count-failure-reports",
     .scope = SCOPE_REFUSED,
     .run = run_count_failure_reports,
     .arity = 3,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_ADMIN | COMMAND_STALE,
     .tips = "nondeterministic_output",
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(N) for N nodes",
     .summary = "Return 0, because nodes do not report failures to each other",
     .arguments = "s:node-id"},
    {.name = "cluster|countkeysinslot",
     .scope = SCOPE_REFUSED,
     .run = run_slot_keys,
     .arity = 3,
     .place = COMMAND_READ,
     .flags = COMMAND_STALE,
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Count the keys of a slot",
     .arguments = "i:slot"},
    {.name = "cluster|drain",
     .scope = SCOPE_ALL_SHARDS,
     .run = cluster_run_drain,
     .arity = -3,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "7.0.0",
     .complexity = "O(N) for N slots",
     .summary = "Start to move all slots away from shards, and remove them",
     .arguments = "s:id* t:evict=EVICT? t:withgoal=WITHGOAL? t:dryrun=DRYRUN?"},
    {.name = "cluster|failover",
     .scope = SCOPE_SHARD,
     .run = run_failover,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Transfer leadership to this node",
     .arguments = "o:options?(t:force=FORCE t:takeover=TAKEOVER)"},
    {.name = "cluster|forget",
     .scope = SCOPE_ALL_SHARDS,
     .run = cluster_run_forget,
     .arity = -3,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Drop a shard from the cluster, even a lost one with FORCE",
     .arguments = "s:node-id t:force=FORCE? t:vacant=VACANT?"},
    {.name = "cluster|getkeysinslot",
     .scope = SCOPE_REFUSED,
     .run = run_slot_keys,
     .arity = 4,
     .place = COMMAND_READ,
     .flags = COMMAND_STALE,
     .tips = "nondeterministic_output",
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "At most O(N) for the shard's N keys",
     .summary = "List the keys of a slot",
     .arguments = "i:slot i:count"},
    {.name = "cluster|getslotmigrations",
     .scope = SCOPE_SHARD,
     .run = cluster_run_getslotmigrations,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "9.0.0",
     .complexity = "O(N) for N migrations",
     .summary = "List this shard's current and recent slot migrations"},
    {.name = "cluster|help",
     .scope = SCOPE_REFUSED,
     .run = run_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .group = "cluster",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of CLUSTER"},
    {.name = "cluster|info",
     .scope = SCOPE_REFUSED,
     .run = run_info,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_STALE,
     .tips = "nondeterministic_output",
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(N) for N nodes",
     .summary = "Show the state of the cluster"},
    {.name = "cluster|keyslot",
     .scope = SCOPE_REFUSED,
     .run = run_keyslot,
     .arity = 3,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_STALE,
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(N) for a name of N bytes",
     .summary = "Show to which of the 16384 slots a name belongs",
     .arguments = "s:key"},
    {.name = "cluster|links",
     .scope = SCOPE_REFUSED,
     .run = run_links,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_STALE,
     .tips = "nondeterministic_output",
     .group = "cluster",
     .since = "7.0.0",
     .complexity = "O(N) for N nodes",
     .summary = "List this node's connections to the other members"},
    {.name = "cluster|meet",
     .scope = SCOPE_ALL_SHARDS,
     .run = commands_cluster_meet,
     .arity = -4,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Make this Raft group a shard of another node's cluster",
     .arguments = "s:ip i:port i:cluster_bus_port@4.0.0?"},
    {.name = "cluster|migrateslots",
     .scope = SCOPE_SHARD,
     .run = cluster_run_migrateslots,
     .arity = -4,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "9.0.0",
     .complexity = "O(N) for N slots",
     .summary = "Start to move slots to other shards",
     .arguments = "b:migration*(t:slotsrange=SLOTSRANGE b:range*(i:first i:last) s:node-id=NODE) "
                  "t:evict=EVICT?"},
    {.name = "cluster|myid",
     .scope = SCOPE_REFUSED,
     .run = run_myid,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_STALE,
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Show this node's id"},
    {.name = "cluster|myshardid",
     .scope = SCOPE_SHARD,
     .run = run_myshardid,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .tips = "nondeterministic_output",
     .group = "cluster",
     .since = "7.2.0",
     .complexity = "O(1)",
     .summary = "Show the id of this node's shard"},
    {.name = "cluster|nodes",
     .scope = SCOPE_REFUSED,
     .run = run_nodes,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_STALE,
     .tips = "nondeterministic_output",
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(N) for N nodes",
     .summary = "List all nodes with their addresses, roles and slots"},
    {.name = "cluster|rebalance",
     .scope = SCOPE_ALL_SHARDS,
     .run = cluster_run_rebalance,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "7.0.0",
     .complexity = "O(N) for N slots",
     .summary = "Start to spread the data evenly over the shards, or show or cancel that",
     .arguments = "o:action?(t:status=STATUS t:cancel=CANCEL t:slots=SLOTS) t:evict=EVICT? "
                  "t:withgoal=WITHGOAL? t:dryrun=DRYRUN?"},
    {.name = "cluster|replicas",
     .scope = SCOPE_REFUSED,
     .run = run_replicas,
     .arity = 3,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_ADMIN | COMMAND_STALE,
     .tips = "nondeterministic_output",
     .group = "cluster",
     .since = "5.0.0",
     .complexity = "O(N) for N nodes",
     .summary = "List the replicas of a master",
     .arguments = "s:node-id"},
    {.name = "cluster|saveconfig",
     .scope = SCOPE_NODE,
     .run = run_saveconfig,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Return OK, because the configuration is always on disk"},
    {.name = "cluster|shards",
     .scope = SCOPE_REFUSED,
     .run = run_shards,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_STALE,
     .tips = "nondeterministic_output",
     .group = "cluster",
     .since = "7.0.0",
     .complexity = "O(N) for N nodes",
     .summary = "List each shard with its slots and nodes"},
    {.name = "cluster|slaves",
     .scope = SCOPE_REFUSED,
     .run = run_replicas,
     .arity = 3,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_ADMIN | COMMAND_STALE,
     .tips = "nondeterministic_output",
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(N) for N nodes",
     .summary = "The same as CLUSTER REPLICAS",
     .arguments = "s:node-id"},
    {.name = "cluster|slots",
     .scope = SCOPE_REFUSED,
     .run = run_slots,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_STALE,
     .tips = "nondeterministic_output",
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(N) for N nodes",
     .summary = "List each range of slots with its nodes"},
    {.name = "cluster|unify",
     .scope = SCOPE_ALL_SHARDS,
     .run = cluster_run_unify,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = ADMIN_FLAGS,
     .group = "cluster",
     .since = "7.0.0",
     .complexity = "O(N) where N is the size of the users and functions",
     .summary = "Give all shards the users, functions and settings of this one"},
};

static const struct command shard_commands[] = {
    {.id = COMMANDS_ID_CLUSTER,
     .name = "cluster",
     .run = run_cluster,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .waits = true,
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "That of the subcommand",
     .summary = "Inspect and change the shards and their slots",
     .parts = subcommands,
     .part_count = COUNT_OF(subcommands)},
    {.id = 791,
     .name = "readonly",
     .scope = SCOPE_REFUSED,
     .run = run_routing_hint,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .pipelines = true,
     .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST,
     .categories = "connection",
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Reply with OK, because followers always serve reads"},
    {.id = 792,
     .name = "readwrite",
     .scope = SCOPE_REFUSED,
     .run = run_routing_hint,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .pipelines = true,
     .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST,
     .categories = "connection",
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Reply with OK, because READONLY has changed nothing"},
    {.id = 793,
     .name = "asking",
     .scope = SCOPE_REFUSED,
     .run = run_routing_hint,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .pipelines = true,
     .flags = COMMAND_FAST,
     .categories = "connection",
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Reply with OK, because no node ever sends -ASK"},
};

const struct command_family *shard_family(void) {
    static const struct command_family family = {shard_commands, COUNT_OF(shard_commands)};
    return &family;
}
