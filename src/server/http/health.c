/* health.c: see health.h. */
#include "src/server/http/health.h"

#include <stdio.h>

static const struct {
    const char *state;
    struct health health;
} state_cases[] = {
    {"founding",
     {"starting", "This node is waiting for the other nodes to bootstrap the cluster.",
      "Start every node of the cluster list, and check that they can reach each other's peer port.",
      "start/cluster.md"}},
    {"joining",
     {"starting", "This node is waiting to be admitted to the cluster.",
      "If this lasts, run RAFT STATUS: it names the command that admits the node.",
      "operate/membership.md"}},
    {"loading",
     {"starting", "This node is loading its data.",
      "No action is needed. Clients receive -LOADING until it has finished.", ""}},
    {"repairing",
     {"warning", "This node lost data on its disk and is re-replicating it.",
      "Keep the other nodes running until the repair has finished, then check the disk.",
      "operate/disaster-recovery.md"}},
    {"halted",
     {"critical", "This node is halted at a command that crashes the server.",
      "Run RAFT STATUS to see the command and whether it can be skipped.",
      "operate/disaster-recovery.md"}},
    {"damaged",
     {"critical", "This node has stopped participating in the cluster.",
      "Run RAFT STATUS for the reason, then repair or replace the node.",
      "operate/disaster-recovery.md"}},
    {"conflict",
     {"critical", "This node serves no clients, because it is a second cluster beside another one.",
      "Run RAFT STATUS for the other node's address and the remedy.",
      "operate/disaster-recovery.md#two-clusters-instead-of-one"}},
    {"removed",
     {"critical", "This node has been removed from the cluster.",
      "Point its clients at the remaining members, then stop it.", "operate/membership.md"}},
};

/* The source's error text is not shown, because it may quote keys. */
static const struct health source_cases[] = {
    [HEALTH_SOURCE_UP] = {"ok", "Healthy: the cluster is a read-only replica of a Redis source.",
                          "", ""},
    [HEALTH_SOURCE_LOADING] =
        {"starting", "The cluster is loading the data of its Redis source.",
         "No action is needed. Clients receive -LOADING until it has finished.", ""},
    [HEALTH_SOURCE_INCOMPLETE] =
        {"critical", "A full sync from Redis has deleted the data, and has not finished.",
         "Clients receive -LOADING until a sync completes. Read source_error in INFO replication.",
         "start/migrate-from-redis.md#if-following-stops"},
    [HEALTH_SOURCE_DOWN] = {"warning", "The link to the Redis source is down.",
                            "Read source_error in INFO replication. The cluster keeps retrying.",
                            "start/migrate-from-redis.md#if-following-stops"},
    [HEALTH_SOURCE_STOPPED] = {"critical", "Replication from the Redis source has stopped.",
                               "Read source_error in INFO replication for the cause.",
                               "start/migrate-from-redis.md#if-following-stops"},
    [HEALTH_SOURCE_CUT_OVER] = {"warning", "A cut-over with Redis is in progress, so writes wait.",
                                "If this lasts, read source_state in INFO replication.", ""},
    [HEALTH_SOURCE_CUT_OVER_STUCK] =
        {"critical", "A cut-over with Redis cannot finish, and the cluster accepts no writes.",
         "Read source_error in INFO replication, and restore the connection to that Redis.",
         "start/go-back-to-redis.md"},
    [HEALTH_SOURCE_UNKNOWN_LINK] =
        {"ok",
         "This witness participates. The cluster replicates from a Redis source, and only the data "
         "nodes know the state of that link.",
         "", ""},
};

/* --- names and commands ----------------------------------------------------------------------- */

struct name {
    char text[MEMBER_HOST_MAX + sizeof("[]:65535")];
};

/* The id stands in for a node that this one does not know as a member yet. */
static struct name name_of(const struct health_facts *facts, uint32_t id) {
    struct name name;
    if (facts->names[id] != NULL)
        snprintf(name.text, sizeof(name.text), "%s", facts->names[id]);
    else
        snprintf(name.text, sizeof(name.text), "%u", id);
    return name;
}

static uint32_t first_of(uint32_t nodes) {
    return (uint32_t)__builtin_ctz(nodes);
}

static struct health with_command(struct health health, const char *purpose, const char *command) {
    health.purpose = purpose;
    snprintf(health.command, sizeof(health.command), "hamok %s", command);
    return health;
}

/* This command needs neither a leader nor a quorum. */
static struct health with_status(struct health health) {
    return with_command(health, "To check all members", "status");
}

/* Operators paste the command into a shell, so it never quotes a host with other characters. */
static struct health with_member_command(const struct health_facts *facts, struct health health,
                                         const char *purpose, const char *command, uint32_t id) {
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]";
    const char *name = facts->names[id];
    bool is_plain = name != NULL && name[0] != '-' && name[strspn(name, plain)] == '\0';
    health.purpose = purpose;
    snprintf(health.command, sizeof(health.command), "hamok %s %s", command,
             is_plain ? name : "HOST");
    return health;
}

/* Requires a leader. The commands rewrite the configuration files, they do not cover several
 * shards, and one change has to finish before the next begins. */
static bool can_change_members(const struct health_facts *facts) {
    return !facts->has_read_only_config && !facts->has_other_shards && facts->catching_up == 0 &&
           facts->voters_available > facts->voters / 2;
}

static struct health with_removal(const struct health_facts *facts, struct health health,
                                  const char *purpose, uint32_t id) {
    if (!can_change_members(facts)) return with_status(health);
    return with_member_command(facts, health, purpose, "remove", id);
}

static struct health with_replacement(const struct health_facts *facts, struct health health,
                                      const char *purpose, uint32_t id) {
    if (!can_change_members(facts)) return with_status(health);
    bool is_witness = (facts->witnesses & 1u << id) != 0;
    return with_member_command(facts, health, purpose,
                               is_witness ? "add NEW --witness --replace" : "add NEW --replace",
                               id);
}

/* `hamok set` has to reach every node, and rewrites its configuration file. */
static struct health with_maxmemory(const struct health_facts *facts, struct health health,
                                    const char *purpose) {
    bool all_work = (facts->unreachable | facts->stalled | facts->not_serving) == 0;
    if (!all_work || facts->has_read_only_config || facts->unreachable_shards > 0 ||
        facts->degraded_shards > 0)
        return with_status(health);
    return with_command(health, purpose, "set maxmemory SIZE");
}

static struct health with_largest_keys(const struct health_facts *facts, struct health health) {
    if (facts->has_other_shards) return with_status(health);
    return with_command(health, "To find the largest keys", "cli --memkeys");
}

/* --- verdicts --------------------------------------------------------------------------------- */

/* "Node a is", "Nodes a and b are", "Nodes a, b and c are", "Witness c is" */
static void append_subject(struct buffer *out, const struct health_facts *facts, uint32_t nodes) {
    bool is_one = __builtin_popcount(nodes) == 1;
    if ((nodes & ~facts->witnesses) == 0)
        buffer_append_format(out, "%s", is_one ? "Witness " : "Witnesses ");
    else
        buffer_append_format(out, "%s", is_one ? "Node " : "Nodes ");
    while (nodes != 0) {
        struct name name = name_of(facts, first_of(nodes));
        nodes &= nodes - 1;
        int left = __builtin_popcount(nodes);
        buffer_append_format(out, "%s%s", name.text, left == 0 ? "" : left == 1 ? " and " : ", ");
    }
    buffer_append_format(out, "%s", is_one ? " is" : " are");
}

static uint32_t spare_voters(const struct health_facts *facts) {
    uint32_t quorum = facts->voters / 2 + 1;
    return facts->voters_available > quorum ? facts->voters_available - quorum : 0;
}

/* After which service continues, whichever nodes fail: that takes a quorum and a data node. */
static uint32_t tolerated_failures(const struct health_facts *facts) {
    uint32_t spare = spare_voters(facts);
    if (facts->witnesses == 0) return spare;
    uint32_t data = (uint32_t)__builtin_popcount(facts->data_available);
    uint32_t spare_data = data > 0 ? data - 1 : 0;
    return spare < spare_data ? spare : spare_data;
}

/* A witness keeps writes safe without keeping the cluster available, so the two are told apart. */
static void append_risk(struct buffer *text, const struct health_facts *facts) {
    if (__builtin_popcount(facts->data_available) == 1)
        buffer_append_format(text, ", but only node %s has the data loaded. %s failure",
                             name_of(facts, first_of(facts->data_available)).text,
                             spare_voters(facts) > 0                   ? "Its"
                             : facts->voters_available < facts->voters ? "Another"
                                                                       : "Any");
    else
        buffer_append_format(text, ", but another failure");
    bool has_second_copy =
        facts->voters_available >= 2 + (uint32_t)__builtin_popcount(facts->lagging);
    buffer_append_format(text, " would stop the service%s.",
                         has_second_copy ? ", although no write would be lost" : "");
}

static void take_summary(struct health *health, struct buffer *text) {
    snprintf(health->summary, sizeof(health->summary), "%.*s", (int)text->size, text->data);
    buffer_clear(text);
}

static struct health describe_nodes(const struct health_facts *facts, uint32_t nodes,
                                    const char *problem, struct health health) {
    struct buffer text = {0};
    uint32_t spare = tolerated_failures(facts);
    append_subject(&text, facts, nodes);
    buffer_append_format(&text, " %s; the cluster is serving", problem);
    if (spare == 0 && facts->witnesses != 0)
        append_risk(&text, facts);
    else if (spare == 0)
        buffer_append_format(&text, ", but cannot tolerate another failure.");
    else
        buffer_append_format(&text, " and can tolerate %u more failure%s.", spare,
                             spare == 1 ? "" : "s");
    take_summary(&health, &text);
    return with_status(health);
}

static struct health describe_unreachable(const struct health_facts *facts) {
    struct health health = describe_nodes(
        facts, facts->unreachable, "unreachable",
        (struct health){"warning", "",
                        "Restart unreachable nodes or repair the network. Replace a node only "
                        "if its data is lost.",
                        "operate/membership.md"});
    uint32_t learners = facts->unreachable & facts->learners;
    if (learners != 0)
        return with_removal(facts, health, "To give up adding that node", first_of(learners));
    return with_replacement(facts, health, "To replace a lost machine",
                            first_of(facts->unreachable));
}

/* For a node that cannot serve. No change of the members is advised, because that needs a quorum.
 */
static struct health name_unreachable(const struct health_facts *facts, struct health health) {
    if (facts->unreachable != 0) {
        struct buffer text = {0};
        buffer_append_format(&text, "%s ", health.summary);
        append_subject(&text, facts, facts->unreachable);
        buffer_append_format(&text, " unreachable.");
        take_summary(&health, &text);
    }
    return with_status(health);
}

/* A quorum works, but none of its nodes can serve yet. */
static struct health describe_wait_for_data_node(const struct health_facts *facts) {
    if (facts->data_available == 0)
        return (struct health){
            "critical", "Only witnesses are reachable, so the cluster cannot serve.",
            "Start a data node. Service resumes when it has caught up.", "operate/monitoring.md"};
    struct health health = {"critical", "",
                            "Keep the witness running. Service resumes automatically.",
                            "operate/monitoring.md"};
    snprintf(health.summary, sizeof(health.summary),
             "Witness %s leads until a data node has caught up, so the cluster cannot serve yet.",
             name_of(facts, facts->interim_leader).text);
    return health;
}

static struct health describe_leaderless(const struct health_facts *facts) {
    bool has_quorum = facts->voters_available > facts->voters / 2;
    bool lacks_data = facts->witnesses != 0 && facts->data_available == 0;
    if (has_quorum && (facts->interim_leader != 0 || lacks_data))
        return describe_wait_for_data_node(facts);
    if (has_quorum)
        return (struct health){"warning", "The cluster is electing a leader.",
                               "If this lasts, check for nodes that are loading, "
                               "slow disks and a slow network.",
                               "operate/membership.md"};
    struct health health = {"critical", "",
                            "Restart the missing nodes or repair the network. Service resumes "
                            "automatically when a majority is reachable.",
                            "operate/disaster-recovery.md"};
    snprintf(health.summary, sizeof(health.summary),
             "No quorum: this node reaches only %u of %u voters, so it cannot serve.",
             facts->voters_available, facts->voters);
    return health;
}

static const char stalled_advice[] =
    "Check the volume and its storage system. A node returns by itself when its disk does, "
    "unless its files were deleted.";
static const char full_advice[] =
    "Free disk space or enlarge the volume. A full node returns by itself.";

static struct health describe_outage(const struct health_facts *facts) {
    if (facts->files_are_deleted)
        return (struct health){"critical", "This node's data files were deleted.",
                               "Replace this node. If no other node has the data, first save it "
                               "with redis-cli --rdb.",
                               "operate/disks.md"};
    if (facts->outage == OUTAGE_NO_COMMIT)
        return (struct health){"critical", "Writes are waiting: no entry is being committed.",
                               "Check the disks of all nodes and the network between them.",
                               "operate/disks.md"};
    bool is_full = facts->outage == OUTAGE_OWN_DISK ? facts->lacks_space : facts->full != 0;
    struct health health = {"critical", "", is_full ? full_advice : stalled_advice,
                            "operate/disks.md"};
    bool has_quorum = facts->voters_available > facts->voters / 2;
    if (!has_quorum && facts->unreachable != 0)
        health.advice =
            "Restart the unreachable nodes or repair the network, and check the failed volumes. "
            "Service resumes automatically when a majority works.";
    if (facts->outage == OUTAGE_OWN_DISK)
        snprintf(health.summary, sizeof(health.summary), "This node's disk is %s, %s.",
                 is_full ? "full" : "stalled",
                 has_quorum ? "so clients must use the other nodes"
                            : "and writes cannot be committed");
    else
        snprintf(health.summary, sizeof(health.summary),
                 "No quorum: only %u of %u voters %s reachable and %s a working disk.",
                 facts->voters_available, facts->voters,
                 facts->voters_available == 1 ? "is" : "are",
                 facts->voters_available == 1 ? "has" : "have");
    return health;
}

static struct health describe_healthy(const struct health_facts *facts) {
    struct health health = {"ok", "", "", ""};
    uint32_t spare = tolerated_failures(facts);
    if (spare == 0 && facts->witnesses != 0) {
        struct buffer text = {0};
        buffer_append_format(&text, "Healthy: the cluster is serving");
        append_risk(&text, facts);
        take_summary(&health, &text);
    } else if (facts->is_memory_only)
        snprintf(health.summary, sizeof(health.summary),
                 "Healthy: a single node is serving from memory only (raft-log no). A restart "
                 "loses all unsaved data.");
    else if (facts->voters == 1)
        snprintf(health.summary, sizeof(health.summary), "Healthy: a single node is serving.");
    else if (spare == 0)
        snprintf(health.summary, sizeof(health.summary),
                 "Healthy, but a cluster of %u voters cannot tolerate a failure.", facts->voters);
    else
        snprintf(health.summary, sizeof(health.summary),
                 "Healthy: the cluster is serving and can tolerate %u node failure%s.", spare,
                 spare == 1 ? "" : "s");
    return health;
}

static struct health describe_unreachable_shards(const struct health_facts *facts) {
    struct health health = {facts->unavailable_slots > 0 ? "critical" : "warning", "",
                            "Restart its nodes or repair the network. This shard keeps serving its "
                            "own slots.",
                            "operate/shards.md"};
    bool is_one = facts->unreachable_shards == 1;
    snprintf(health.summary, sizeof(health.summary),
             "%u other shard%s unreachable, with %u slot%s.", facts->unreachable_shards,
             is_one ? " is" : "s are", facts->unavailable_slots,
             facts->unavailable_slots == 1 ? "" : "s");
    return health;
}

/* "1 other shard has PROBLEM", "2 other shards have PROBLEM" */
static struct health describe_shards(uint32_t count, const char *kind, const char *problem,
                                     const char *advice) {
    struct health health = {"warning", "", advice, "operate/shards.md"};
    snprintf(health.summary, sizeof(health.summary), "%u %s%s %s.", count, kind,
             count == 1 ? " has" : "s have", problem);
    return health;
}

/* Every slot is served. The summary is empty if there is nothing to warn of. */
static struct health assess_other_shards(const struct health_facts *facts) {
    if (facts->unreachable_shards > 0) return describe_unreachable_shards(facts);
    if (facts->full_shards > 0)
        return describe_shards(
            facts->full_shards, "other shard", "run out of memory or disk space",
            "Add memory or disk space there. For memory, CLUSTER REBALANCE may help.");
    if (facts->degraded_shards > 0)
        return describe_shards(facts->degraded_shards, "other shard", "a node that is down",
                               "Open the status page of one of its nodes.");
    if (facts->has_failed_migration)
        return (struct health){"warning", "The last slot migration from this shard failed.",
                               "Run CLUSTER GETSLOTMIGRATIONS for the reason. No data was lost.",
                               "reference/cluster-commands.md"};
    if (facts->has_failed_rebalance)
        return (struct health){"warning", "The last rebalance or drain failed.",
                               "Run CLUSTER REBALANCE STATUS for the reason.", "operate/shards.md"};
    if (facts->apart_shards > 0)
        return describe_shards(facts->apart_shards, "shard",
                               "separate users, functions and settings",
                               "Compare them, and run CLUSTER UNIFY to share them.");
    if (facts->behind_shards > 0)
        return describe_shards(facts->behind_shards, "shard",
                               "not received the last change of users, functions or settings",
                               "If this lasts, check the disks and the links between the shards.");
    return (struct health){0};
}

/* Removing or replacing the node helps only if the others would not be full too. */
static struct health describe_memory(const struct health_facts *facts, uint32_t node,
                                     const char *level, const char *state) {
    struct health health = {level, "", "Delete keys, or give that node more memory.",
                            "operate/sizing.md"};
    (void)snprintf(health.summary, sizeof(health.summary), "The memory of node %s is %s.",
                   name_of(facts, node).text, state);
    bool is_down = (facts->unreachable & 1u << node) != 0;
    if (is_down)
        health.advice = "That node is unreachable, but counts until it is removed. Delete keys, or "
                        "start it with more memory.";
    if (!facts->is_fullest_smallest) return with_largest_keys(facts, health);
    if (is_down) return with_removal(facts, health, "To go on without it", node);
    return with_replacement(facts, health, "To replace it with a larger machine", node);
}

/* A higher maxmemory is no remedy if the memory itself is nearly full. */
static struct health describe_maxmemory(const struct health_facts *facts) {
    struct health health = {
        "critical", "This node has reached maxmemory and refuses writes that add data.",
        "Delete keys, raise maxmemory, or choose an eviction policy.", "operate/sizing.md"};
    if (facts->low_on_memory != 0) return with_largest_keys(facts, health);
    return with_maxmemory(facts, health, "To raise the limit");
}

/* The node cannot tell the two causes apart. */
static const char retry_indexing[] =
    "Check the memory limit and the liveness probe, because a kill counts as a crash. Then restart "
    "the node to try again.";

static struct health describe_failed_save(const struct health_facts *facts) {
    struct health health = {"warning", "", "Free disk space or repair the disk, and run BGSAVE.",
                            "operate/backup-and-restore.md"};
    snprintf(health.summary, sizeof(health.summary),
             "The last snapshot or backup on this node failed: %s.", error_text(facts->save_error));
    return health;
}

static struct health describe_failed_fetch(const struct health_facts *facts) {
    bool lacks_source = facts->lacks_snapshot_source || facts->save_error == ERROR_NOT_FOUND;
    struct health health = {"warning", "",
                            lacks_source ? "Check that the data nodes can write snapshots."
                                         : "Check its disk and its links to the data nodes.",
                            "operate/monitoring.md"};
    snprintf(health.summary, sizeof(health.summary),
             "This witness cannot fetch a snapshot, so its Raft log keeps growing: %s.",
             lacks_source ? "no data node can supply one" : error_text(facts->save_error));
    return health;
}

static struct health describe_expiry(const struct health_facts *facts) {
    struct health health = {"warning", "",
                            "Replace its file, which the node reloads automatically.",
                            "operate/acl-and-tls.md"};
    snprintf(health.summary, sizeof(health.summary), "%s %s has expired or expires within 14 days.",
             facts->is_ca_expiring ? "A CA certificate that is used with"
                                   : "The TLS certificate in",
             facts->expiring_certificate);
    return health;
}

static struct health describe_difference(const struct health_facts *facts) {
    struct health health = {
        "warning", "",
        "The cluster's value applies. Change it with a command, or update the files.",
        "operate/configuration.md"};
    snprintf(health.summary, sizeof(health.summary),
             "This node's configuration differs from the cluster's in the directive %s.",
             facts->differing_directive);
    return health;
}

static struct health describe_edits(const struct health_facts *facts) {
    struct health health = {"starting", "This node is applying its edited configuration.",
                            "No action is needed. Clients wait until it has finished.",
                            "operate/configuration.md"};
    if (facts->edit_error == NULL) return health;
    health.advice = "Remove the cause of that error, or undo the edit and restart the node.";
    snprintf(health.summary, sizeof(health.summary),
             "This node is retrying its edited configuration after the error %s.",
             facts->edit_error);
    return health;
}

/* The cluster has a leader, and all members are in order. */
static struct health assess_resources(const struct health_facts *facts) {
    if (facts->has_disabled_index)
        return (struct health){
            "warning", "A search index is disabled on this node, because indexing crashed twice.",
            retry_indexing, "operate/search-indexes.md"};
    if (facts->has_oversized_index)
        return (struct health){"warning", "A search index does not fit in this node's memory.",
                               "Delete keys, raise the memory limit, or drop the index.",
                               "operate/search-indexes.md"};
    if (facts->has_crashed_graphs)
        return (struct health){
            "warning",
            "Vector graphs are disabled on this node after two crashes, so vector queries are "
            "slow.",
            retry_indexing, "operate/search-indexes.md"};
    if (facts->exceeds_memory_limit)
        return (struct health){"warning", "The data do not fit this node's memory limit.",
                               "Delete keys, add memory, or set memory-limit.",
                               "operate/sizing.md"};
    if (facts->low_on_memory != 0)
        return describe_memory(facts, facts->low_on_memory, "warning", "almost full");
    if (facts->has_unenforced_maxmemory)
        return with_maxmemory(
            facts,
            (struct health){"warning", "This node is far above its maxmemory.",
                            "Set the same maxmemory on all data nodes. The leader's applies.",
                            "operate/sizing.md"},
            "To set it everywhere");
    if (facts->is_disk_low)
        return (struct health){"warning", "This node's disk is almost full.",
                               "Free disk space or enlarge the volume.", "operate/disks.md"};
    if (facts->cannot_store_level)
        return (struct health){
            "warning", "This node cannot store its feature level, so it writes no snapshots.",
            "RAFT STATUS has the error. Free disk space or repair the disk.", "operate/disks.md"};
    if (facts->is_witness && (facts->save_error != ERROR_NONE || facts->lacks_snapshot_source))
        return describe_failed_fetch(facts);
    if (facts->save_error != ERROR_NONE) return describe_failed_save(facts);
    if (facts->is_promoted)
        return (struct health){
            "warning", "This node refuses writes after REPLICAOF NO ONE.",
            "Send any data node REPLICAOF with this node's address, or remove this node.",
            "reference/by-hand.md#replicaof-no-one-does-not-remove-a-node"};
    if (facts->is_fenced)
        return (struct health){
            "warning", "This node refuses writes, because min-replicas-to-write cannot be met.",
            "Add members, or lower it with CONFIG SET.", "reference/errors.md#noreplicas"};
    if (facts->expiring_certificate != NULL) return describe_expiry(facts);
    struct health shards = assess_other_shards(facts);
    if (shards.summary[0] != '\0') return shards;
    struct health health =
        facts->source != HEALTH_SOURCE_NONE ? source_cases[facts->source] : describe_healthy(facts);
    if (strcmp(health.level, "ok") != 0) return health;
    if (facts->awaits_removal)
        return (struct health){"warning", "A line was removed from only some of the nodes' files.",
                               "It stays in force. Restore it, or remove it on all data nodes.",
                               "operate/configuration.md"};
    if (facts->differing_directive != NULL) return describe_difference(facts);
    if (facts->has_skipped_edit)
        return (struct health){"warning", "This node has skipped an edit of its configuration.",
                               "The cluster's value applies. See the server log for the edit.",
                               "operate/configuration.md"};
    return health;
}

static struct health describe_vacant_slots(const struct health_facts *facts) {
    struct health health = {"critical", "",
                            "Start or restore the group that claims them. To serve them without "
                            "their keys, run CLUSTER ADDSLOTSRANGE.",
                            "operate/shards.md"};
    snprintf(health.summary, sizeof(health.summary), "%u slot%s vacant, and cannot be used.",
             facts->vacant_slots, facts->vacant_slots == 1 ? " is" : "s are");
    return health;
}

static struct health assess_shards(const struct health_facts *facts) {
    if (facts->is_joining)
        return (struct health){
            facts->has_claim_problem ? "warning" : "starting",
            "This group has not joined its cluster of shards, and serves no keys.",
            "If this lasts, read cluster_claim_problem in INFO cluster.", "operate/shards.md"};
    if (facts->is_forgotten)
        return (struct health){"warning", "This shard has been removed from the cluster.",
                               "Point its clients at the remaining shards, then stop its nodes.",
                               "reference/cluster-commands.md"};
    if (facts->has_unconfirmed_slots)
        return (struct health){
            "critical", "Slots were handed to another shard, which has not confirmed them.",
            "Restart the target's nodes or repair the network. The keys are in the target's log.",
            "reference/cluster-commands.md"};
    if (facts->unreachable_shards > 0 && facts->unavailable_slots > 0)
        return describe_unreachable_shards(facts);
    return describe_vacant_slots(facts);
}

static struct health advise_on_catch_up(const struct catch_up_status *status, const char *level) {
    struct health health = {"warning", "", "", "operate/membership.md"};
    if (status->is_stalled) {
        health.advice = "The catch-up has stalled. Check that node's status page, its disk and its "
                        "link to the leader.";
    } else if (status->lacks_space) {
        health.advice = "The leader lacks the disk space to keep what that node needs. Enlarge its "
                        "volume, or reduce writes and saves.";
    } else if (status->falls_behind) {
        health.advice = "Writes arrive faster than that node receives them. If this lasts, reduce "
                        "the writes, or check its link, disk and CPU.";
    } else {
        health.level = level;
        health.advice = status->slows_writes
                            ? "Writes are slowed down by at most half until it has caught up. Do "
                              "not restart any node meanwhile."
                            : "No action is needed. Do not restart any node until it has finished.";
    }
    return health;
}

static bool describes_own_catch_up(const struct health_facts *facts) {
    return facts->is_catching_up && facts->outage != OUTAGE_OWN_DISK &&
           (strcmp(facts->state, "up") == 0 || strcmp(facts->state, "loading") == 0);
}

static struct health describe_own_catch_up(const struct health_facts *facts) {
    struct health health = advise_on_catch_up(&facts->catch_up, "starting");
    snprintf(health.summary, sizeof(health.summary), "This node is catching up with the leader.");
    return health;
}

static struct health describe_catch_up(const struct health_facts *facts) {
    char problem[sizeof(struct name) + 32] = "catching up";
    if (__builtin_popcount(facts->being_replaced) == 1)
        snprintf(problem, sizeof(problem), "catching up to replace node %s",
                 name_of(facts, first_of(facts->being_replaced)).text);
    return describe_nodes(facts, facts->catching_up, problem,
                          advise_on_catch_up(&facts->catch_up, "warning"));
}

static struct health assess_members(const struct health_facts *facts) {
    uint32_t failed = facts->unreachable | facts->stalled;
    if (facts->catching_up != 0 && (failed & ~facts->being_replaced) == 0)
        return describe_catch_up(facts);
    if (facts->full != 0)
        return describe_nodes(facts, facts->full, "down with a full disk",
                              (struct health){"warning", "", full_advice, "operate/disks.md"});
    if (facts->stalled != 0)
        return describe_nodes(facts, facts->stalled, "down with a stalled disk",
                              (struct health){"warning", "", stalled_advice, "operate/disks.md"});
    if (facts->unreachable != 0) return describe_unreachable(facts);
    if (facts->not_serving != 0)
        return describe_nodes(
            facts, facts->not_serving, "not ready",
            (struct health){"warning", "",
                            "Wait until all nodes are ready before you restart another one.",
                            "operate/membership.md"});
    if (facts->paced_successor != 0)
        return describe_nodes(
            facts, 1u << facts->paced_successor, "falling behind, so writes are slowed down",
            (struct health){"warning", "",
                            "If this lasts, check that node's disk, CPU and network.",
                            "operate/monitoring.md"});
    if (facts->lagging != 0)
        return describe_nodes(facts, facts->lagging, "lagging",
                              (struct health){"warning", "",
                                              "Check the disk, CPU and network of lagging nodes.",
                                              "operate/monitoring.md"});
    return assess_resources(facts);
}

static bool has_state(const struct health_facts *facts, const char *state) {
    return strcmp(facts->state, state) == 0;
}

static const struct health witness_loading = {
    "starting", "This witness is verifying its snapshot and its Raft log.", "No action is needed.",
    ""};
static const struct health witness_divergence = {
    "critical", "The data nodes' states differ, and no majority of them agrees.",
    "Keep this witness's directory: an export of it can show which state is right.",
    "operate/disaster-recovery.md"};
static const struct health witness_corruption = {
    "warning",
    "This witness's snapshot or log is unusable, so it is not a complete copy until it has fetched "
    "a new snapshot.",
    "Keep the data nodes running until it has finished, then check its disk.", "operate/disks.md"};

static struct health describe_held_witness(const struct health_facts *facts) {
    uint32_t id = first_of(facts->held_witnesses);
    struct health health = {"warning", "", "Remove it, or restart it with raft-role data.",
                            "operate/membership.md"};
    snprintf(health.summary, sizeof(health.summary),
             "Witness %s stays a learner, because it would replace the last data node.",
             name_of(facts, id).text);
    return with_removal(facts, health, "To remove it", id);
}

static const struct health witness_cannot_hand_over = {
    "critical",
    "No data node has the newest writes, and this witness's snapshot or log is unusable.",
    "Repair this witness's disk, or start the data node that was the leader last.",
    "operate/disaster-recovery.md"};

/* The restore's error text is not shown, because it may quote keys. */
static struct health describe_restore(enum health_restore restore) {
    if (restore == HEALTH_RESTORE_PAUSED)
        return (struct health){"warning", "A restore is about to replace the data.",
                               "No action is needed. Writes are refused until it has finished.",
                               "operate/backup-and-restore.md"};
    if (restore == HEALTH_RESTORE_LOADING)
        return (struct health){
            "starting", "A restore is loading its file.",
            "No action is needed. Clients receive -LOADING until it has finished.", ""};
    return with_command(
        (struct health){"critical", "A restore has deleted the data, and has not finished.",
                        "Clients receive -LOADING until you restore the file again, or the safety "
                        "backup in the directory hamok-restore.",
                        "operate/backup-and-restore.md"},
        "To finish it", "restore FILE");
}

struct health health_assess(const struct health_facts *facts) {
    if (facts->is_stopping)
        return (struct health){"warning", "This node is shutting down.", "", ""};
    if (describes_own_catch_up(facts)) return describe_own_catch_up(facts);
    if (facts->is_witness && has_state(facts, "loading")) return witness_loading;
    for (size_t i = 0; i < COUNT_OF(state_cases); i++)
        if (has_state(facts, state_cases[i].state)) return state_cases[i].health;
    if (facts->sees_divergence) return witness_divergence;
    if (facts->replaces_files && facts->interim_leader != 0) return witness_cannot_hand_over;
    if (facts->lacks_candidate && facts->outage != OUTAGE_OWN_DISK)
        return (struct health){
            "critical", "No leader is being elected, and this node has raft-priority 0.",
            "Run CONFIG SET raft-priority 1 on this node, or start a node that may lead.",
            "operate/membership.md"};
    bool is_outage_the_cause =
        facts->outage == OUTAGE_NO_COMMIT ? facts->has_leader : facts->outage != OUTAGE_NONE;
    if (is_outage_the_cause && !facts->refuses_writes)
        return name_unreachable(facts, describe_outage(facts));
    if (!facts->has_leader) return name_unreachable(facts, describe_leaderless(facts));
    if (facts->refuses_writes)
        return (struct health){
            "critical", "Writes are refused because the disk is full.",
            "Free disk space or enlarge the volume. Writes resume automatically.",
            "operate/disks.md"};
    if (facts->stops_writes)
        return (struct health){"critical", "Writes are refused because the last save has failed.",
                               "Read the server log, fix the cause, and run BGSAVE.",
                               "reference/storage.md#memory-only"};
    if (facts->restore != HEALTH_RESTORE_NONE) return describe_restore(facts->restore);
    if (facts->full_memory != 0)
        return describe_memory(facts, facts->full_memory, "critical",
                               "full, so writes that add data are refused");
    if (facts->is_out_of_memory) return describe_maxmemory(facts);
    if (facts->source == HEALTH_SOURCE_STOPPED || facts->source == HEALTH_SOURCE_LOADING ||
        facts->source == HEALTH_SOURCE_INCOMPLETE || facts->source == HEALTH_SOURCE_CUT_OVER_STUCK)
        return source_cases[facts->source];
    if (facts->replaces_files) return witness_corruption;
    if (facts->held_witnesses != 0) return describe_held_witness(facts);
    if (facts->is_learner)
        return (struct health){"starting", "This node is a learner and is catching up.",
                               "No action is needed. It becomes a voter automatically.",
                               "operate/membership.md"};
    if (facts->awaits_indexes)
        return (struct health){"starting", "This node is building its search indexes.",
                               "No action is needed. It serves keys, and queries wait.",
                               "operate/search-indexes.md"};
    if (facts->awaits_edits) return describe_edits(facts);
    if (!facts->is_ready)
        return (struct health){"starting", "This node is catching up with the leader.",
                               "If this lasts, check its disk and its connection to the leader.",
                               "operate/monitoring.md"};
    if (facts->is_joining || facts->is_forgotten || facts->has_unconfirmed_slots ||
        facts->vacant_slots > 0 || (facts->unreachable_shards > 0 && facts->unavailable_slots > 0))
        return assess_shards(facts);
    return assess_members(facts);
}
