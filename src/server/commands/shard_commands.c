/* shard_commands.c: CLUSTER, READONLY, READWRITE and ASKING.
 *
 * Without cluster mode they all reply with the error of a standalone Redis, by which tools detect
 * the kind of server. That is why CLUSTER is one row with its own table of subcommands. ACL rules
 * know the subcommands from storages/acl/foreign_commands.c. */
#include "src/server/cluster/status.h"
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
    return own->master != NULL && storages_level(call->storages) >= LEVEL_OF_SHARDS &&
           catch_up_may_lag(call);
}

/* False if the call has to wait. During an election the old master would be of no use to a client,
 * and its commands could not run before the election ends anyway. After the wait, the node replies
 * with what it knows. */
static bool read_map(struct command_call *call, struct shard_map *map) {
    struct shard own;
    shard_view_read_own(call_client(call), &own);
    call->later =
        !call->in_group && shard_view_awaits_leader(call_server(call), &own, call->waited_us);
    if (call->later || catch_up(call, needs_catching_up(call, &own)) == CATCH_UP_WAITING)
        return false;
    shard_view_read(call_client(call), &own, map);
    return true;
}

static void read_map_now(const struct command_call *call, struct shard_map *map) {
    struct shard own;
    shard_view_read_own(call_client(call), &own);
    shard_view_read(call_client(call), &own, map);
}

static void describe(struct command_call *call,
                     void (*generate)(const struct shard_map *map, struct reply *reply)) {
    struct shard_map map;
    if (!read_map(call, &map)) return;
    generate(&map, call->reply);
    shard_map_clear(&map);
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
    struct shard_map map;
    if (!read_map(call, &map)) return;
    shards_reply_replicas(&map, call->args[2], call->reply);
    shard_map_clear(&map);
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

/* Makes the call a linearizable read. False if it has to wait or has replied with an error. */
static bool may_read_keys(struct command_call *call) {
    const struct server *server = call_server(call);
    if (!catch_up_or_refuse(call, !replica_may_read_at_once(server->replica))) return false;
    if (replica_is_unloaded(server->replica))
        reply_error(call->reply, commands_cluster_loading);
    else if (storages_settings(call->storages)->cluster_enabled == 0)
        reply_error(call->reply, disabled);
    else
        return true;
    return false;
}

static void run_countkeysinslot(struct command_call *call) {
    int64_t slot;
    if (!command_integer(call, 2, &slot)) return;
    if (slot < 0 || slot >= SLOT_COUNT)
        reply_error(call->reply, "ERR Invalid slot");
    else if (may_read_keys(call))
        slot_keys_reply_count(call, (uint16_t)slot);
}

static void run_getkeysinslot(struct command_call *call) {
    int64_t slot, keys_max;
    if (!command_integer(call, 2, &slot) || !command_integer(call, 3, &keys_max)) return;
    if (slot < 0 || slot >= SLOT_COUNT || keys_max < 0)
        reply_error(call->reply, "ERR Invalid slot or number of keys");
    else if (may_read_keys(call))
        slot_keys_reply_list(call, (uint16_t)slot, (uint64_t)keys_max);
}

/* --- administration --------------------------------------------------------------------------- */

/* FORCE and TAKEOVER change nothing: a new leader always needs a quorum and the complete log. */
static void run_failover(struct command_call *call) {
    const struct server *server = call_server(call);
    bool has_begun = call_session(call)->wait_operation != 0;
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
    else if (!has_begun && status_is_leader(server))
        reply_error(call->reply, "ERR You should send CLUSTER FAILOVER to a replica");
    else
        commands_transfer_leadership(call, server->identity.id);
}

/* The members and the setting are durable before they take effect, so they are always saved. */
static void run_saveconfig(struct command_call *call) {
    reply_ok(call->reply);
}

static void run_help(struct command_call *call);

/* --- dispatch --------------------------------------------------------------------------------- */

static const char slots[] =
    "the first shard starts with all slots: move them with CLUSTER MIGRATESLOTS (valkey-cli "
    "--cluster-use-atomic-slot-migration)";
static const char epochs[] = "the epoch is the Raft term, which rises with each election";

static void refuse(struct command_call *call, const char *name, const char *reason) {
    reply_error_format(call->reply, "ERR 'cluster|%s' is not supported: %s", name, reason);
}

static void run_addslots(struct command_call *call) {
    cluster_setup_note_slots(call);
    refuse(call, "addslots", slots);
}

static void run_addslotsrange(struct command_call *call) {
    cluster_setup_note_slot_ranges(call);
    refuse(call, "addslotsrange", slots);
}

static const struct subcommand {
    const char *name;
    command_function *run; /* NULL: it is refused, and `text` says why */
    int arity;
    const char *usage, *text; /* for HELP */
} subcommands[] = {
    {"cancelslotmigrations", cluster_run_cancelslotmigrations, 2, "CANCELSLOTMIGRATIONS",
     "    End this shard's migrations. Slots that have moved stay with their new shard."},
    {"countkeysinslot", run_countkeysinslot, 3, "COUNTKEYSINSLOT <slot>",
     "    Return the number of keys in a slot."},
    {"count-failure-reports", run_count_failure_reports, 3, "COUNT-FAILURE-REPORTS <node-id>",
     "    Return 0: nodes do not report failures to each other."},
    {"failover", run_failover, -2, "FAILOVER [FORCE|TAKEOVER]",
     "    Transfer leadership to this node."},
    {"forget", cluster_run_forget, -3, "FORGET <node-id> [FORCE]",
     "    Remove that node's shard. With FORCE, take over the slots of a lost shard, empty."},
    {"getkeysinslot", run_getkeysinslot, 4, "GETKEYSINSLOT <slot> <count>",
     "    Return up to <count> keys of a slot."},
    {"getslotmigrations", cluster_run_getslotmigrations, 2, "GETSLOTMIGRATIONS",
     "    Return the current and recent migrations from this shard."},
    {"info", run_info, 2, "INFO", "    Return the state of the cluster."},
    {"keyslot", run_keyslot, 3, "KEYSLOT <key>", "    Return the hash slot of a key."},
    {"links", run_links, 2, "LINKS", "    Return this node's connections to the other nodes."},
    {"meet", commands_cluster_meet, -4, "MEET <host> <port> [<bus-port>]",
     "    Make this empty Raft group a shard of that node's cluster."},
    {"migrateslots", cluster_run_migrateslots, -4,
     "MIGRATESLOTS SLOTSRANGE <first> <last> [<first> <last> ...] NODE <node-id> [SLOTSRANGE ...]",
     "    Start to move slots from this shard to that node's shard."},
    {"myid", run_myid, 2, "MYID", "    Return this node's id."},
    {"myshardid", run_myshardid, 2, "MYSHARDID", "    Return the id of this node's shard."},
    {"nodes", run_nodes, 2, "NODES",
     "    Return all nodes with their addresses, roles and slots, one per line."},
    {"replicas", run_replicas, 3, "REPLICAS <node-id>",
     "    Return the replicas of a master, in the format of NODES."},
    {"saveconfig", run_saveconfig, 2, "SAVECONFIG",
     "    Return OK: the configuration is always on disk."},
    {"shards", run_shards, 2, "SHARDS", "    Return each shard with its slots and nodes."},
    {"slots", run_slots, 2, "SLOTS",
     "    Return each range of slots with its master and usable replicas."},
    {.name = "slaves", .run = run_replicas, .arity = 3},
    {.name = "help", .run = run_help, .arity = 2},
    {.name = "replicate", .run = cluster_run_replicate, .arity = -2},
    {.name = "reset",
     .text = "remove the node with RAFT REMOVE, or its whole shard with CLUSTER FORGET, and start "
             "it with an empty directory"},
    {.name = "bumpepoch", .text = epochs},
    {.name = "set-config-epoch", .text = epochs},
    {.name = "addslots", .run = run_addslots, .arity = -2},
    {.name = "addslotsrange", .run = run_addslotsrange, .arity = -2},
    {.name = "delslots", .text = slots},
    {.name = "delslotsrange", .text = slots},
    {.name = "flushslots", .text = slots},
    {.name = "setslot", .text = slots},
    {.name = "migration", .text = slots},
    {.name = "syncslots", .text = slots},
    {.name = "flushslot", .text = "use CLUSTER GETKEYSINSLOT and UNLINK"},
    {.name = "slot-stats", .text = "use CLUSTER COUNTKEYSINSLOT for the number of keys"},
};

static void run_help(struct command_call *call) {
    const char *lines[2 * COUNT_OF(subcommands)];
    uint32_t count = 0;
    for (size_t i = 0; i < COUNT_OF(subcommands); i++) {
        if (subcommands[i].usage == NULL) continue;
        lines[count++] = subcommands[i].usage;
        lines[count++] = subcommands[i].text;
    }
    commands_reply_help(call, lines, count);
}

static const struct subcommand *find_subcommand(const struct command_call *call) {
    for (size_t i = 0; i < COUNT_OF(subcommands); i++)
        if (command_option(call, 1, subcommands[i].name)) return &subcommands[i];
    return NULL;
}

static bool arity_fits(const struct subcommand *subcommand, uint32_t count) {
    return subcommand->arity > 0 ? count == (uint32_t)subcommand->arity
                                 : count >= (uint32_t)-subcommand->arity;
}

static void run_cluster(struct command_call *call) {
    const struct subcommand *subcommand = find_subcommand(call);
    struct bytes typed = bytes_slice(call->args[1], 0, 128);
    /* A call that waits for a barrier or a transfer goes on, whatever the mode is now. */
    const struct session *session = call_session(call);
    bool has_begun = session->wait_number != 0 || session->wait_operation != 0;
    if (!has_begun && !server_is_cluster_mode(call_server(call)))
        reply_error(call->reply, disabled);
    else if (subcommand == NULL)
        reply_error_format(call->reply, "ERR unknown subcommand '%.*s'. Try CLUSTER HELP.",
                           (int)typed.size, typed.data);
    else if (subcommand->run == NULL)
        refuse(call, subcommand->name, subcommand->text);
    else if (!arity_fits(subcommand, call->count))
        reply_error_format(call->reply, "ERR wrong number of arguments for 'cluster|%s' command",
                           subcommand->name);
    else
        subcommand->run(call);
}

/* Every node serves reads and writes of its shard, and none replies ASK, so a connection needs no
 * state for these. */
static void run_routing_hint(struct command_call *call) {
    if (server_is_cluster_mode(call_server(call)))
        reply_ok(call->reply);
    else
        reply_error(call->reply, disabled);
}

static const struct command shard_commands[] = {
    {.id = COMMANDS_ID_CLUSTER,
     .name = "cluster",
     .run = run_cluster,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .waits = true,
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "Depends on subcommand.",
     .summary = "A container for cluster commands"},
    {.id = 791,
     .name = "readonly",
     .run = run_routing_hint,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .pipelines = true,
     .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST,
     .categories = "connection",
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Enables read queries for a connection to a cluster replica node"},
    {.id = 792,
     .name = "readwrite",
     .run = run_routing_hint,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .pipelines = true,
     .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST,
     .categories = "connection",
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Disables read queries for a connection to a cluster replica node"},
    {.id = 793,
     .name = "asking",
     .run = run_routing_hint,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .pipelines = true,
     .flags = COMMAND_FAST,
     .categories = "connection",
     .group = "cluster",
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Sent by cluster clients after an -ASK redirect"},
};

const struct command_family *shard_family(void) {
    static const struct command_family family = {shard_commands, COUNT_OF(shard_commands)};
    return &family;
}
