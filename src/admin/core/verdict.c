/* verdict.c: see verdict.h. Each function judge_*() adds the findings on one subject. */
#include "src/admin/core/verdict.h"

#include <stdio.h>

#include "base/memory.h"
#include "src/admin/core/text.h"

enum { CERTIFICATE_DAYS_MIN = 30 };

#define RECOVERY "operate/disaster-recovery.md in the manual"

static const struct {
    int exit_status;
    const char *health, *lead;
} severities[] = {
    [SEVERITY_HEALTHY] = {0, "healthy", "Healthy"},
    [SEVERITY_FOLLOWING] = {0, "healthy", "Serving reads only"},
    [SEVERITY_DEGRADED] = {1, "degraded", "Serving, but degraded"},
    [SEVERITY_AT_RISK] = {1, "degraded", "Serving, but one more failure stops it"},
    [SEVERITY_NO_WRITES] = {2, "not serving", "Refusing writes"},
    [SEVERITY_SOME_KEYS] = {2, "not serving", "Not serving some keys"},
    [SEVERITY_STOPPED] = {2, "not serving", "Not serving"},
    [SEVERITY_UNKNOWN] = {2, "unknown", "Cannot ask the cluster"},
    [SEVERITY_SPLIT] = {2, "not serving", "Split brain"},
};

/* `text` follows the node's name, and %s in `next` is that name. */
static const struct {
    const char *name, *text, *next;
    bool is_replaceable;
} states[] = {
    [NODE_UP] = {"up"},
    [NODE_SAVE_FAILED] = {"cannot save", "cannot write snapshots",
                          "check the disk and the server log of %s"},
    [NODE_LAGGING] = {"lagging", "is far behind the leader",
                      "if this lasts, check the network, disk and CPU of %s"},
    [NODE_LEARNING] = {"catching up", "is catching up, and does not vote yet",
                       "wait. If this lasts, read the server log of %s"},
    [NODE_STUCK] = {"not gaining", "does not vote yet, and shows no progress in catching up",
                    "if this lasts, reduce the writes, or check the network, disk and CPU of %s"},
    [NODE_NOT_READY] = {"not ready", "runs, but does not work with a leader",
                        "check the network between %s and the others, including port + 10000"},
    [NODE_DISK_FULL] = {"disk full", "has a full disk",
                        "free space on %s, or enlarge its volume. Do not delete Raft log files"},
    [NODE_DISK_STALLED] = {"disk stalled", "has a disk that does not respond",
                           "check the volume of %s", true},
    [NODE_BOOTSTRAPPING] = {"bootstrapping", "waits for the bootstrap",
                            "start all nodes. If this lasts, read the server log of %s"},
    [NODE_JOINING] = {"joining", "waits to be admitted", "run: hamok add %s"},
    [NODE_LOADING] = {"loading", "is loading its data", "wait until %s has finished"},
    [NODE_REPAIRING] = {"repairing", "is repairing corrupt data, and does not vote",
                        "keep the other nodes running, and then check the disk of %s"},
    [NODE_HALTED] = {"halted", "is halted at a command that crashes it",
                     "if %s stays halted, see \"Crashing commands\" in " RECOVERY},
    [NODE_DIVERGED] = {"diverged", "has diverged from the other nodes",
                       "keep the data directory of %s, and see \"Diverged node\" in " RECOVERY,
                       true},
    [NODE_DAMAGED] = {"damaged", "has stopped participating",
                      "keep the data directory of %s, and see " RECOVERY, true},
    [NODE_CONFLICT] =
        {"conflict", "does not serve, because it conflicts with another cluster",
         "run RAFT STATUS on %s, and see \"Two clusters instead of one\" in " RECOVERY},
    [NODE_REMOVED] = {"removed", "was removed from its cluster",
                      "stop %s, and connect to a remaining member"},
    [NODE_DOWN] = {"down", "is down", "start %s", true},
    [NODE_UNKNOWN] = {"unknown"},
};

/* Returns the finding's `next`, which is valid until another one is added. */
PRINTF_LIKE(3, 4)
static char *add(struct verdict *verdict, enum severity severity, const char *format, ...) {
    size_t at = verdict->count++;
    verdict->findings = memory_resize(verdict->findings, verdict->count * sizeof(struct finding));
    for (; at > 0 && verdict->findings[at - 1].severity < severity; at--)
        verdict->findings[at] = verdict->findings[at - 1];
    struct finding *finding = &verdict->findings[at];
    *finding = (struct finding){.severity = severity};
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(finding->text, sizeof(finding->text), format, arguments);
    va_end(arguments);
    return finding->next;
}

PRINTF_LIKE(2, 3) static void append(char text[static FINDING_SIZE], const char *format, ...) {
    size_t size = strlen(text);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text + size, FINDING_SIZE - size, format, arguments);
    va_end(arguments);
}

/* --- A shard's voters ------------------------------------------------------------------------- */

static bool works(const struct node *node) {
    return node->state <= NODE_LAGGING;
}

struct census {
    int voters, working, working_data, down, data, full_disks;
    int explained; /* nodes whose state is a reason why the shard does not serve */
    int tolerated; /* further failures, whichever nodes they hit */
    char down_names[FINDING_SIZE];
};

static struct census count_voters(const struct view *view, const struct shard *shard) {
    struct census census = {0};
    const struct node *nodes = &view->nodes[shard->first];
    for (const struct node *node = nodes; node < nodes + shard->count; node++) {
        if (!node->is_voter) continue;
        census.voters++;
        census.working += works(node);
        census.working_data += works(node) && !node->is_witness;
        census.down += node->state == NODE_DOWN;
        census.data += !node->is_witness && node->state != NODE_DOWN;
        census.full_disks += !node->is_witness && node->state == NODE_DISK_FULL;
        census.explained += node->state > NODE_NOT_READY && node->state < NODE_DOWN;
    }
    int left = census.down;
    for (const struct node *node = nodes; left > 0; node++) {
        if (!node->is_voter || node->state != NODE_DOWN) continue;
        left--;
        append(census.down_names, "%s%s", node->name, left > 1 ? ", " : left == 1 ? " and " : "");
    }
    int spare = census.working - (census.voters / 2 + 1);
    census.tolerated = spare < census.working_data - 1 ? spare : census.working_data - 1;
    return census;
}

/* The severity of an outage of this shard. */
static enum severity outage(const struct view *view, const struct shard *shard) {
    if (view->shard_count == 1) return SEVERITY_STOPPED;
    for (size_t i = 0; i < view->shard_count; i++)
        if (view->shards[i].serves && view->shards[i].slots > 0)
            return shard->slots > 0 ? SEVERITY_SOME_KEYS : SEVERITY_DEGRADED;
    return SEVERITY_STOPPED;
}

static void judge_state(struct verdict *verdict, const struct view *view, const struct node *node,
                        enum severity severity) {
    if (states[node->state].text == NULL) return;
    char *next = add(verdict, severity, "%s %s%s%.*s%s", node->name, states[node->state].text,
                     node->trouble.size > 0 ? " (" : "", SPAN(node->trouble),
                     node->trouble.size > 0 ? ")" : "");
    append(next, states[node->state].next, node->name);
    if (!states[node->state].is_replaceable || view->shard_count > 1 || !view->shards[0].serves)
        return;
    if (node->is_voter)
        append(next, ", or run: hamok add NEW%s --replace %s", node->is_witness ? " --witness" : "",
               node->name);
    else
        append(next, ", or run: hamok remove %s", node->name);
}

static void judge_outage(struct verdict *verdict, const struct view *view,
                         const struct shard *shard, const struct census *census) {
    enum severity severity = outage(view, shard);
    bool lacks_quorum = census->down > 0 && 2 * census->down >= census->voters;
    if (lacks_quorum)
        append(add(verdict, severity, "there is no quorum, because %s %s down", census->down_names,
                   census->down == 1 ? "is" : "are"),
               "start %s, or repair the network. If the data is lost, see \"Lost quorum\" in %s",
               census->down_names, RECOVERY);
    else if (census->explained == 0)
        append(add(verdict, severity, "the group of %s has no working leader",
                   view->nodes[shard->first].name),
               "try again in a few seconds. If this lasts, check the network between the nodes, "
               "including port + 10000, and their server logs");
    for (size_t i = shard->first; i < shard->first + shard->count; i++) {
        const struct node *node = &view->nodes[i];
        if (node->state == NODE_NOT_READY || (node->state == NODE_DOWN && lacks_quorum)) continue;
        bool is_cause = node->is_voter && node->state > NODE_NOT_READY && node->state != NODE_DOWN;
        judge_state(verdict, view, node, is_cause ? severity : SEVERITY_DEGRADED);
    }
}

static void judge_members(struct verdict *verdict, const struct view *view,
                          const struct shard *shard, const struct census *census) {
    for (size_t i = shard->first; i < shard->first + shard->count; i++) {
        const struct node *node = &view->nodes[i];
        enum severity severity = SEVERITY_DEGRADED;
        if (node->is_voter && !works(node) && census->tolerated <= 0) severity = SEVERITY_AT_RISK;
        if (node->state == NODE_DISK_FULL && census->full_disks == census->data)
            severity = SEVERITY_NO_WRITES;
        judge_state(verdict, view, node, severity);
    }
}

/* --- Other subjects --------------------------------------------------------------------------- */

static void judge_source(struct verdict *verdict, const struct answer *reporter) {
    struct bytes state = answer_field(reporter, "source_state");
    if (state.size == 0 || text_is(state, "none")) return;
    char source[FINDING_SIZE] = "";
    struct bytes host = answer_field(reporter, "master_host"),
                 port = answer_field(reporter, "master_port"),
                 error = answer_field(reporter, "source_error");
    append(source, "Redis at %.*s:%.*s", SPAN(host), SPAN(port));
    if (text_is(state, "streaming") && text_is(answer_field(reporter, "master_link_status"), "up"))
        append(add(verdict, SEVERITY_FOLLOWING, "the cluster follows %s", source),
               "to take over its writes, run: hamok cut-over");
    else if (text_is(state, "loading"))
        append(add(verdict, SEVERITY_STOPPED, "the cluster is loading the data of %s", source),
               "wait. If this lasts, check that Redis, and source_error in INFO replication");
    else if (!text_is(state, "streaming") && answer_number(reporter, "loading") == 1 &&
             text_is(answer_field(reporter, "raft_state"), "up"))
        append(add(verdict, SEVERITY_STOPPED,
                   "a full sync from %s has deleted the data, and has not finished (%.*s)", source,
                   SPAN(error)),
               "remove that cause, or accept an empty database: hamok cli REPLICAOF NO ONE FORCE, "
               "and then: hamok cut-over");
    else
        append(add(verdict, SEVERITY_NO_WRITES, "the cluster is not in sync with %s (%.*s%s%.*s)",
                   source, SPAN(state), error.size > 0 ? ": " : "", SPAN(error)),
               "check that Redis, and see \"If following stops\" in start/migrate-from-redis.md in "
               "the "
               "manual");
}

static void judge_restore(struct verdict *verdict, const struct answer *reporter) {
    struct bytes state = answer_field(reporter, "restore_state");
    if (state.size == 0 || text_is(state, "none")) return;
    bool is_paused = text_is(state, "paused");
    if (text_is(answer_field(reporter, "restore_result"), "running"))
        append(add(verdict, is_paused ? SEVERITY_NO_WRITES : SEVERITY_STOPPED, "a restore is %s",
                   is_paused ? "about to replace the data" : "loading its file"),
               "wait until hamok restore has ended");
    else
        append(add(verdict, SEVERITY_STOPPED,
                   "a restore has deleted the data, and has not finished (%.*s)",
                   SPAN(answer_field(reporter, "restore_error"))),
               "run: hamok restore FILE. For the earlier data, name the safety backup in the "
               "directory hamok-restore");
}

static void judge_min_replicas(struct verdict *verdict, const struct node *leader) {
    struct bytes settings = buffer_bytes(&leader->answer->settings);
    int64_t possible = answer_number(leader->answer, "min_slaves_possible_slaves");
    int64_t wanted = text_number(text_field(settings, "min-replicas-to-write"));
    if (possible >= 0 && possible < wanted)
        append(add(verdict, SEVERITY_NO_WRITES, "%s has fewer replicas than min-replicas-to-write",
                   leader->name),
               "add members, or run: hamok set min-replicas-to-write 0");
}

/* What the other shards report about a shard that serves. */
static void judge_shard_line(struct verdict *verdict, const struct view *view,
                             const struct shard *shard) {
    struct bytes condition = text_part(shard->line, "condition");
    const char *name = view->nodes[shard->first].name;
    bool is_full = text_is(condition, "full");
    if (text_is(text_part(shard->line, "reachable"), "0"))
        append(add(verdict, SEVERITY_DEGRADED, "another shard cannot reach the shard of %s", name),
               "if this lasts, check the network between the shards, including port + 10000");
    if (shard->reporter == NULL && (is_full || text_is(condition, "degraded")))
        append(add(verdict, is_full ? SEVERITY_NO_WRITES : SEVERITY_DEGRADED,
                   "the shard of %s is %.*s", name, SPAN(condition)),
               "run hamok status on a node of that shard");
}

/* Returns how many more failures it tolerates, or -1 if that is unknown. */
static int judge_shard(struct verdict *verdict, const struct view *view, size_t index) {
    const struct shard *shard = &view->shards[index];
    const struct node *leader = view_leader(view, index);
    struct census census = count_voters(view, shard);
    if (!shard->serves) {
        judge_outage(verdict, view, shard, &census);
        return 0;
    }
    judge_shard_line(verdict, view, shard);
    if (shard->reporter == NULL) return -1;
    judge_members(verdict, view, shard, &census);
    judge_source(verdict, shard->reporter);
    judge_restore(verdict, shard->reporter);
    if (leader != NULL) judge_min_replicas(verdict, leader);
    return census.tolerated;
}

static void judge_resources(struct verdict *verdict, const struct node *node) {
    if (node->is_memory_only)
        add(verdict, SEVERITY_NOTE,
            "%s keeps its data only in memory (raft-log no): a restart loses all unsaved data",
            node->name);
    if (node->answer != NULL && answer_number(node->answer, "promotion_pending") == 1)
        append(
            add(verdict, SEVERITY_DEGRADED, "%s refuses writes after REPLICAOF NO ONE", node->name),
            "send it REPLICAOF with its own address, or remove it with hamok remove");
    bool is_full = node->memory == MEMORY_FULL;
    if (node->memory != MEMORY_OK)
        append(add(verdict, is_full ? SEVERITY_NO_WRITES : SEVERITY_DEGRADED,
                   "the memory of %s is %sfull", node->name, is_full ? "" : "nearly "),
               "delete keys, or give the nodes more memory and raise maxmemory if it is set");
    if (node->certificate_days >= 0 && node->certificate_days < CERTIFICATE_DAYS_MIN)
        append(add(verdict, SEVERITY_DEGRADED, "a certificate of %s has %lld day%s left",
                   node->name, (long long)node->certificate_days,
                   node->certificate_days == 1 ? "" : "s"),
               "renew the certificate or CA that the server log names. For a set-up of hamok-init, "
               "run: hamok-init --renew");
    if (node->outdated_copy != NULL)
        add(verdict, SEVERITY_NOTE,
            "The set-up's hamok.conf of %s has %s: do not copy it to the machine again", node->name,
            node->outdated_copy);
}

/* A node that only we cannot reach does not harm the cluster. Without the answer of any data node,
 * however, its health is unknown. So is that of a shard that hangs, which the others notice late.
 */
static void judge_access(struct verdict *verdict, const struct view *view) {
    bool has_answer = false, has_data_answer = false, has_unasked = false;
    for (size_t i = 0; i < view->node_count; i++) {
        has_answer |= view->nodes[i].answer != NULL;
        has_data_answer |= view->nodes[i].answer != NULL && !view->nodes[i].is_witness;
        has_unasked |= view->nodes[i].failure == FAILURE_NOT_ASKED;
    }
    for (enum failure failure = FAILURE_LOGIN; failure > FAILURE_NOT_ASKED; failure--) {
        for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
            bool is_plainly_down = node->state == NODE_DOWN && failure < FAILURE_TLS;
            if (node->failure != failure || is_plainly_down) continue;
            bool is_unknown =
                !has_answer || (!has_data_answer && node->state != NODE_DOWN) ||
                (failure == FAILURE_TIMEOUT && view->shards[node->shard].reporter == NULL);
            append(
                add(verdict, is_unknown ? SEVERITY_UNKNOWN : SEVERITY_NOTE, "%s%s: %s", node->name,
                    works(node) && !is_unknown ? " works in the cluster, but we cannot ask it" : "",
                    node->error),
                "%s", failure_advice(failure));
        }
    }
    if (has_unasked)
        add(verdict, SEVERITY_NOTE, "Some nodes are shown as the others see them; %s",
            failure_advice(FAILURE_NOT_ASKED));
}

static struct bytes data_node_setting(const struct node *node, const char *name) {
    return text_field(buffer_bytes(&node->answer->settings), name);
}

static bool has_settings(const struct node *node) {
    return node->answer != NULL && node->answer->settings.size > 0 && !node->is_witness;
}

static void judge_settings(struct verdict *verdict, const struct view *view) {
    const struct node *first = view->nodes, *end = first + view->node_count;
    while (first < end && !has_settings(first))
        first++;
    if (first == end) return;
    struct bytes rest = buffer_bytes(&first->answer->settings), value, key;
    while (text_split(&rest, '\n', &value)) {
        text_split(&value, ':', &key);
        if (text_contains(key, "-port")) continue;
        char name[64];
        snprintf(name, sizeof(name), "%.*s", SPAN(key));
        for (const struct node *node = first + 1; node < end; node++) {
            if (!has_settings(node) || bytes_equal(data_node_setting(node, name), value)) continue;
            struct bytes other = data_node_setting(node, name);
            if (other.size == 0) other = BYTES("empty");
            if (value.size == 0) value = BYTES("empty");
            add(verdict, SEVERITY_NOTE, "Settings differ: %s is %.*s on %s, %.*s on %s", name,
                SPAN(value), first->name, SPAN(other), node->name);
            break;
        }
    }
}

static void judge_slots(struct verdict *verdict, const struct view *view) {
    int64_t vacant = SLOT_COUNT;
    for (size_t i = 0; i < view->shard_count; i++)
        vacant -= view->shards[i].slots;
    if (vacant > 0)
        append(add(verdict, vacant < SLOT_COUNT ? SEVERITY_SOME_KEYS : SEVERITY_STOPPED,
                   "no shard owns %lld of the slots", (long long)vacant),
               "see \"Recover from a lost shard\" in operate/shards.md in the manual");
}

/* Appends the names of those that have answered, and returns their number. */
static int list_nodes(char text[static FINDING_SIZE], const struct node *nodes, size_t count,
                      enum standing standing) {
    int listed = 0;
    for (const struct node *node = nodes; node < nodes + count; node++)
        if (node->answer != NULL && node->standing == standing)
            append(text, "%s%s", listed++ > 0 ? ", " : "", node->name);
    return listed;
}

static void judge_sides(struct verdict *verdict, const struct view *view) {
    char own[FINDING_SIZE] = "", others[FINDING_SIZE] = "";
    list_nodes(own, view->nodes, view->node_count, STANDING_MEMBER);
    list_nodes(others, view->outsiders, view->outsider_count, STANDING_RIVAL);
    if (view->is_split)
        append(add(verdict, SEVERITY_SPLIT, "two clusters serve, one on %s and another on %s", own,
                   others),
               "stop the nodes of one of them. To use one meanwhile, choose its node with -h");
    if (view->standing != STANDING_MEMBER)
        append(add(verdict, SEVERITY_STOPPED, "the group of %s %s", own,
                   view->standing == STANDING_REMOVED ? "was removed from its cluster"
                                                      : "has not joined its cluster"),
               "name a node of the cluster. To use this group, choose its node with -h");
}

static void add_healthy(struct verdict *verdict, const struct view *view, int tolerated) {
    char text[FINDING_SIZE] = "";
    if (view->node_count == 1)
        append(text, "a single node");
    else if (view->shard_count == 1)
        append(text, "%zu nodes", view->node_count);
    else
        append(text, "%zu shards", view->shard_count);
    if (tolerated == 0) append(text, ", and no node may fail");
    if (tolerated > 0)
        append(text, ", and any %d%s may fail", tolerated,
               view->shard_count == 1 ? "" : " of each shard's nodes");
    add(verdict, SEVERITY_HEALTHY, "%s", text);
}

struct verdict verdict_of(const struct view *view) {
    struct verdict verdict = {0};
    int tolerated = INT32_MAX;
    judge_sides(&verdict, view);
    bool is_known = view->shard_count > 1 || view->shards[0].reporter != NULL;
    for (size_t i = 0; i < view->shard_count && is_known; i++) {
        int own = judge_shard(&verdict, view, i);
        if (own < tolerated) tolerated = own;
    }
    judge_slots(&verdict, view);
    for (size_t i = 0; i < view->node_count; i++)
        judge_resources(&verdict, &view->nodes[i]);
    judge_access(&verdict, view);
    judge_settings(&verdict, view);
    if (verdict.count == 0 || verdict.findings[0].severity == SEVERITY_NOTE)
        add_healthy(&verdict, view, tolerated);
    enum severity worst = verdict.findings[0].severity;
    verdict.exit_status = severities[worst].exit_status;
    verdict.health = severities[worst].health;
    verdict.lead = severities[worst].lead;
    return verdict;
}

void verdict_clear(struct verdict *verdict) {
    memory_release(verdict->findings);
    *verdict = (struct verdict){0};
}

const char *verdict_state_name(const struct node *node) {
    return node->state == NODE_UP && node->memory == MEMORY_FULL ? "memory full"
                                                                 : states[node->state].name;
}
