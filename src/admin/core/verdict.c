/* verdict.c: see verdict.h. Each function judge_*() adds the findings on one subject. */
#include "src/admin/core/verdict.h"

#include <stdio.h>

#include "base/memory.h"
#include "src/admin/core/survivors.h"
#include "src/admin/core/text.h"

enum { SEVERITY_UNKNOWN = HEALTH_SEVERITY_COUNT, SEVERITY_SPLIT, COMMAND_WORDS_MAX = 16 };

#define TWO_CLUSTERS "operate/disaster-recovery.md#two-clusters-instead-of-one in the manual"

struct judge {
    const struct view *view;
    const char *options;
    struct verdict verdict;
};

/* --- Findings --------------------------------------------------------------------------------- */

static const struct health_severity_row *severity_row(int severity) {
    static const struct health_severity_row own[] = {{"unknown", "Cannot ask the cluster", 2},
                                                     {"split", "Split brain", 2}};
    return severity < SEVERITY_UNKNOWN ? &health_severities[severity]
                                       : &own[severity - SEVERITY_UNKNOWN];
}

PRINTF_LIKE(2, 3) static void append(char text[static FINDING_SIZE], const char *format, ...) {
    size_t size = strlen(text);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text + size, FINDING_SIZE - size, format, arguments);
    va_end(arguments);
}

/* The result is valid until another finding is added. */
static struct finding *insert(struct verdict *verdict, const struct finding *finding) {
    size_t at = verdict->count++;
    verdict->findings = memory_resize(verdict->findings, verdict->count * sizeof(*finding));
    for (; at > 0 && verdict->findings[at - 1].severity < finding->severity; at--)
        verdict->findings[at] = verdict->findings[at - 1];
    verdict->findings[at] = *finding;
    return &verdict->findings[at];
}

PRINTF_LIKE(4, 5)
static struct finding *add(struct judge *judge, int severity, const char *code, const char *format,
                           ...) {
    struct finding finding = {.severity = severity, .code = bytes_of_text(code)};
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(finding.text, sizeof(finding.text), format, arguments);
    va_end(arguments);
    return insert(&judge->verdict, &finding);
}

static const struct finding *state_finding(const struct verdict *verdict, const struct node *node) {
    for (size_t i = 0; i < verdict->count; i++)
        if (verdict->findings[i].node == node && verdict->findings[i].state.size > 0)
            return &verdict->findings[i];
    return NULL;
}

/* --- A shard's voters, as far as we reach them ------------------------------------------------ */

static bool works(const struct node *node) {
    return node->state <= NODE_LAGGING;
}

struct census {
    const struct shard *shard;
    const struct node *nodes, *end;
    bool lacks_quorum;
    int tolerated; /* further failures, whichever nodes they hit */
    int outage;    /* the severity if the shard does not serve */
};

static int outage_severity(const struct view *view, const struct shard *shard) {
    for (const struct shard *other = view->shards; other < view->shards + view->shard_count;
         other++)
        if (other != shard && other->serves && other->slots > 0)
            return shard->slots > 0 ? HEALTH_SEVERITY_SOME_KEYS : HEALTH_SEVERITY_DEGRADED;
    return HEALTH_SEVERITY_STOPPED;
}

static struct census take_census(const struct view *view, const struct shard *shard) {
    const struct node *nodes = &view->nodes[shard->first], *end = nodes + shard->count;
    int voters = 0, working = 0, working_data = 0, down = 0, empty = 0;
    for (const struct node *node = nodes; node < end; node++) {
        if (!node->is_voter) continue;
        voters++;
        working += works(node);
        working_data += works(node) && !node->is_witness;
        down += node->state == NODE_DOWN;
        empty += node->state != NODE_DOWN && survivors_runs_empty(view, &node->address);
    }
    /* If no member with data runs, the group may be bootstrapping. */
    int missing = down + (!shard->serves && down + empty < voters ? empty : 0);
    int spare = working - (voters / 2 + 1);
    return (struct census){.shard = shard,
                           .nodes = nodes,
                           .end = end,
                           .lacks_quorum = down > 0 && 2 * missing >= voters,
                           .tolerated = spare < working_data - 1 ? spare : working_data - 1,
                           .outage = outage_severity(view, shard)};
}

/* What it means for clients that this member does not work. */
static int member_severity(const struct census *census, const struct node *node) {
    if (!node->is_voter || works(node)) return HEALTH_SEVERITY_DEGRADED;
    if (!census->shard->serves)
        return node->state == NODE_DOWN ? HEALTH_SEVERITY_DEGRADED : census->outage;
    return census->tolerated <= 0 ? HEALTH_SEVERITY_AT_RISK : HEALTH_SEVERITY_DEGRADED;
}

/* --- The nodes' findings ---------------------------------------------------------------------- */

/* A node calls itself "this node" until it knows the members. */
static void append_named(char out[static FINDING_SIZE], struct bytes text, const char *name) {
    while (text.size > 0) {
        if (text_skip(&text, "this node")) {
            append(out, "%s", name);
        } else {
            append(out, "%c", text.data[0]);
            text = bytes_slice(text, 1, SIZE_MAX);
        }
    }
}

static void append_command(char out[static FINDING_SIZE], struct bytes list, const char *options) {
    char copy[FINDING_SIZE] = "";
    const char *words[COMMAND_WORDS_MAX + 1] = {copy};
    append(copy, "%.*s", SPAN(list));
    for (size_t at = 0, count = 1; copy[at] != '\0' && count < COMMAND_WORDS_MAX; at++) {
        if (copy[at] != '\t') continue;
        copy[at] = '\0';
        words[count++] = &copy[at + 1];
    }
    struct buffer command = {0};
    bool is_ours = strcmp(words[0], "hamok") == 0;
    if (is_ours) text_append_command(&command, words + 1, options);
    for (size_t i = 0; !is_ours && words[i] != NULL; i++) {
        if (i > 0) buffer_append_byte(&command, ' ');
        text_append_word(&command, bytes_of_text(words[i]));
    }
    /* A command that is cut short could reach another cluster. */
    if (strlen(out) + command.size < FINDING_SIZE) append(out, "%.*s", SPAN(command));
    buffer_clear(&command);
}

static void read_advice(struct finding *finding, struct bytes fields, const struct node *sender,
                        const char *options) {
    struct bytes manual = text_field(fields, "manual"), command = text_field(fields, "command");
    append_named(finding->next, text_field(fields, "advice"), sender->name);
    if (finding->next[0] != '\0' && text_contains(manual, "#"))
        append(finding->next, " (see %.*s in the manual)", SPAN(manual));
    if (command.size == 0) return;
    if (text_is(finding->code, "down"))
        append(finding->next, ", or run: ");
    else
        append(finding->next, "%s%.*s: ", finding->next[0] == '\0' ? "" : ". ",
               SPAN(text_field(fields, "purpose")));
    append_command(finding->next, command, options);
}

/* A severity of a later release counts as a warning. */
static int read_severity(struct bytes name) {
    for (int severity = 0; severity < HEALTH_SEVERITY_COUNT; severity++)
        if (text_is(name, health_severities[severity].name)) return severity;
    return HEALTH_SEVERITY_DEGRADED;
}

static struct finding read_finding(const struct judge *judge, const struct census *census,
                                   const struct node *sender, struct bytes fields) {
    struct finding finding = {.severity = read_severity(text_field(fields, "severity")),
                              .code = text_field(fields, "code"),
                              .shard = census->shard,
                              .state = text_field(fields, "state")};
    int64_t id = text_number(text_field(fields, "node"));
    for (const struct node *node = census->nodes; node < census->end && id > 0; node++)
        if (node->id == id) finding.node = node;
    if (id > 0 ? id == answer_number(sender->answer, "raft_node_id") : finding.state.size > 0)
        finding.node = sender;
    /* A node knows neither of the other shards, nor that the others serve without it. */
    if (finding.severity == HEALTH_SEVERITY_STOPPED) finding.severity = census->outage;
    int limit = member_severity(census, sender);
    bool is_left_out = !works(sender) && sender->answer != census->shard->reporter;
    if (census->shard->serves && is_left_out && finding.severity > limit) finding.severity = limit;
    append_named(finding.text, text_field(fields, "text"), sender->name);
    read_advice(&finding, fields, sender, judge->options);
    return finding;
}

/* Whether the survey knows better than the node that has sent this finding. */
static bool is_overruled(const struct judge *judge, const struct census *census,
                         const struct node *sender, const struct finding *finding) {
    const struct node *node = finding->node;
    struct bytes code = finding->code;
    if (text_is(code, "healthy") || text_is(code, "no-quorum") || text_is(code, "no-leader"))
        return true;
    if (text_is(code, "down"))
        return census->lacks_quorum ||
               (node != NULL && (node->answer != NULL || node->failure >= FAILURE_REFUSED));
    if (text_is(code, "not-ready")) return node != NULL && node != sender && node->answer != NULL;
    if (!text_skip(&code, "other-shard-")) return false;
    for (size_t i = 0; i < judge->view->shard_count; i++)
        if (judge->view->shards[i].reporter == NULL) return false;
    return true;
}

static bool is_known(const struct verdict *verdict, const struct finding *finding) {
    for (size_t i = 0; i < verdict->count; i++) {
        const struct finding *old = &verdict->findings[i];
        if (bytes_equal(old->code, finding->code) &&
            ((old->shard == finding->shard && old->node == finding->node) ||
             strcmp(old->text, finding->text) == 0))
            return true;
    }
    return false;
}

/* What a member says of itself comes first. A vague state comes last, if there is no other. */
enum pass { PASS_OWN, PASS_OTHERS, PASS_VAGUE, PASS_COUNT };

static enum pass pass_of(const struct node *sender, const struct finding *finding) {
    if (text_is(finding->code, "not-ready") || text_is(finding->code, "joining")) return PASS_VAGUE;
    return finding->node == sender ? PASS_OWN : PASS_OTHERS;
}

/* The member whose findings about the others count: the leader, unless it has sent none. */
static const struct node *find_speaker(const struct census *census) {
    const struct node *speaker = NULL;
    for (const struct node *node = census->nodes; node < census->end; node++) {
        if (node->answer == NULL || node->answer->health.size == 0) continue;
        if (node->answer == census->shard->reporter) return node;
        if (works(node) && (speaker == NULL || speaker->is_witness)) speaker = node;
    }
    return speaker;
}

static void relay(struct judge *judge, const struct census *census, const struct node *sender,
                  enum pass pass) {
    const struct node *speaker = find_speaker(census);
    bool tells_of_group = speaker == NULL || !census->shard->serves;
    struct bytes rest = buffer_bytes(&sender->answer->health), fields;
    while (text_split(&rest, FINDING_END, &fields)) {
        struct finding finding = read_finding(judge, census, sender, fields);
        bool counts =
            sender == speaker || finding.node == sender || (finding.node == NULL && tells_of_group);
        if (!counts || pass_of(sender, &finding) != pass ||
            is_overruled(judge, census, sender, &finding) || is_known(&judge->verdict, &finding) ||
            (pass == PASS_VAGUE && state_finding(&judge->verdict, finding.node) != NULL))
            continue;
        insert(&judge->verdict, &finding);
    }
}

/* --- Without RAFT HEALTH: a node of 0.24, a restricted user, or no answer --------------------- */

static void judge_member(struct judge *judge, const struct census *census,
                         const struct node *node) {
    bool is_down = node->state == NODE_DOWN;
    if (node->state == NODE_UP || node->state == NODE_UNKNOWN ||
        (is_down && census->lacks_quorum) ||
        (node->state == NODE_NOT_READY && !census->shard->serves) ||
        state_finding(&judge->verdict, node) != NULL)
        return;
    const char *state = verdict_state_name(node);
    struct finding *finding =
        add(judge, member_severity(census, node), is_down ? "down" : "not-ready", "%s is %s%s",
            node->name, is_down || node->state == NODE_NOT_READY ? "" : "in the state ", state);
    finding->node = node;
    finding->state = bytes_of_text(state);
    if (node->trouble.size > 0) append(finding->text, " (%.*s)", SPAN(node->trouble));
    append(finding->next,
           is_down ? "start %s"
                   : "if this lasts, read the server log of %s, and check its network to the "
                     "others, including port + 10000",
           node->name);
}

static void judge_refusals(struct judge *judge, const struct census *census) {
    static const struct {
        const char *field, *values;
        bool stops_reads;
    } refusals[] = {{"loading", " 1 ", true},
                    {"restore_state", " paused ", false},
                    {"raft_memory_state", " full exhausted ", false},
                    {"master_link_status", " down ", false}};
    const struct answer *reporter = census->shard->reporter;
    for (size_t i = 0; i < COUNT_OF(refusals); i++) {
        struct bytes value = answer_field(reporter, refusals[i].field);
        char word[32];
        snprintf(word, sizeof(word), " %.*s ", SPAN(value));
        if (strstr(refusals[i].values, word) != NULL)
            append(add(judge, refusals[i].stops_reads ? census->outage : HEALTH_SEVERITY_NO_WRITES,
                       "refusing", "INFO of the group of %s has %s:%.*s", census->nodes->name,
                       refusals[i].field, SPAN(value))
                       ->next,
                   "see reference/info.md in the manual");
    }
    int64_t limit = answer_number(reporter, "maxmemory");
    int64_t uncounted = answer_number(reporter, "mem_not_counted_for_evict");
    if (limit > 0 && answer_has(reporter, "maxmemory_policy", "noeviction") &&
        answer_number(reporter, "used_memory") - limit >= (uncounted > 0 ? uncounted : 0))
        append(add(judge, HEALTH_SEVERITY_NO_WRITES, "maxmemory-reached",
                   "the group of %s has reached maxmemory", census->nodes->name)
                   ->next,
               "delete keys, or raise maxmemory");
}

static void judge_unchecked(struct judge *judge) {
    const struct view *view = judge->view;
    int64_t vacant = SLOT_COUNT;
    for (size_t i = 0; i < view->shard_count; i++)
        vacant -= view->shards[i].slots;
    const struct answer *home = view->shards[view->home_shard].reporter;
    if (vacant > 0 && view->standing == STANDING_MEMBER && home->health.size == 0)
        append(add(judge, vacant < SLOT_COUNT ? HEALTH_SEVERITY_SOME_KEYS : HEALTH_SEVERITY_STOPPED,
                   "slots-vacant", "no shard owns %lld of the slots", (long long)vacant)
                   ->next,
               "see operate/shards.md#recover-from-a-lost-shard in the manual");
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        if (node->answer == NULL || node->answer->health.size > 0) continue;
        add(judge, HEALTH_SEVERITY_NOTE, "unchecked",
            "Memory, disks and certificates are not fully checked, because RAFT HEALTH needs "
            "version 0.25 and the permission, and has failed on %s",
            node->name);
        return;
    }
}

/* --- Shards ----------------------------------------------------------------------------------- */

static void judge_quorum(struct judge *judge, const struct census *census) {
    char names[FINDING_SIZE] = "";
    const struct node *last = NULL;
    for (const struct node *node = census->nodes; node < census->end; node++) {
        if (!node->is_voter || node->state != NODE_DOWN) continue;
        if (last != NULL) append(names, "%s%s", names[0] == '\0' ? "" : ", ", last->name);
        last = node;
    }
    const char *verb = names[0] == '\0' ? "is" : "are";
    append(names, "%s%s", names[0] == '\0' ? "" : " and ", last->name);
    char *next = add(judge, census->outage, "no-quorum", "there is no quorum, because %s %s down",
                     names, verb)
                     ->next;
    bool has_survivor = census->shard->reporter != NULL;
    append(next,
           "start %s, or repair the network (see operate/disaster-recovery.md#lost-quorum in the "
           "manual). If %s: ",
           names, has_survivor ? "the data is lost" : "no data directory has survived");
    char command[FINDING_SIZE] = "";
    append(command,
           has_survivor ? "hamok\trecover" : "hamok\tshard\tremove\t%s\t--lost\t--from\tBACKUP",
           last->name);
    append_command(next, bytes_of_text(command), judge->options);
}

static size_t count_from(const struct verdict *verdict, int severity) {
    size_t count = 0;
    while (count < verdict->count && verdict->findings[count].severity >= severity)
        count++;
    return count;
}

static void judge_shard(struct judge *judge, const struct census *census) {
    const struct shard *shard = census->shard;
    size_t reasons = count_from(&judge->verdict, census->outage);
    if (!shard->serves && census->lacks_quorum) judge_quorum(judge, census);
    for (enum pass pass = PASS_OWN; pass < PASS_COUNT; pass++)
        for (const struct node *node = census->nodes; node < census->end; node++)
            if (node->answer != NULL) relay(judge, census, node, pass);
    for (const struct node *node = census->nodes; node < census->end; node++)
        judge_member(judge, census, node);
    if (shard->serves && shard->reporter != NULL && find_speaker(census) == NULL)
        judge_refusals(judge, census);
    if (!shard->serves && count_from(&judge->verdict, census->outage) == reasons)
        append(add(judge, census->outage, "no-leader", "the group of %s has no working leader",
                   census->nodes->name)
                   ->next,
               "try again in a few seconds. If this lasts, check the network between the nodes, "
               "including port + 10000, and their server logs");
}

/* A shard that does not serve comes first, because the others only report the consequences. Returns
 * how many more failures each tolerates, or -1 if that is unknown. */
static int judge_shards(struct judge *judge) {
    const struct view *view = judge->view;
    int tolerated = INT32_MAX;
    for (size_t i = 0; i < 2 * view->shard_count; i++) {
        const struct shard *shard = &view->shards[i % view->shard_count];
        if (shard->serves != (i >= view->shard_count)) continue;
        struct census census = take_census(view, shard);
        judge_shard(judge, &census);
        if (shard->reporter == NULL) census.tolerated = -1;
        if (census.tolerated < tolerated) tolerated = census.tolerated;
    }
    judge_unchecked(judge);
    return tolerated;
}

/* --- Which cluster has answered --------------------------------------------------------------- */

/* Appends the names of those that have answered. False if there are none. */
static bool list_nodes(char text[static FINDING_SIZE], const struct node *nodes, size_t count,
                       enum standing standing) {
    for (size_t i = 0; i < count; i++)
        if (nodes[i].answer != NULL && nodes[i].standing == standing)
            append(text, "%s%s", text[0] == '\0' ? "" : ", ", nodes[i].name);
    return text[0] != '\0';
}

static void judge_home(struct judge *judge) {
    const struct view *view = judge->view;
    char own[FINDING_SIZE] = "", others[FINDING_SIZE] = "";
    list_nodes(own, view->nodes, view->node_count, STANDING_MEMBER);
    list_nodes(others, view->outsiders, view->outsider_count, STANDING_RIVAL);
    if (view->is_split)
        append(add(judge, SEVERITY_SPLIT, "two-clusters",
                   "two clusters serve, one on %s and another on %s", own, others)
                   ->next,
               "stop one of them (see " TWO_CLUSTERS "). To use one, choose its node with -h");
    if (view->standing == STANDING_MEMBER) return;
    bool is_removed = view->standing == STANDING_REMOVED;
    struct finding *finding = add(
        judge, HEALTH_SEVERITY_STOPPED, is_removed ? "shard-removed" : "shard-joining",
        "the group of %s %s its cluster", own, is_removed ? "was removed from" : "has not joined");
    finding->shard = view->shards;
    append(finding->next, "name a node of the cluster. To use this group, choose its node with -h");
}

static void judge_outsiders(struct judge *judge) {
    static const struct {
        const char *code, *text, *next;
    } rows[] = {
        [STANDING_NO_GROUP] = {"not-a-member", "Not a member yet"},
        [STANDING_NOT_JOINED] = {"not-joined", "Not joined to the cluster yet"},
        [STANDING_REMOVED] = {"left", "Removed from the cluster, but still running"},
        [STANDING_OTHER] = {"other-cluster", "another cluster, which does not serve now, runs on",
                            "stop it, so that clients cannot reach both (see " TWO_CLUSTERS ")"},
        [STANDING_RIVAL] = {"other-cluster", "Another cluster serves on"},
    };
    const struct view *view = judge->view;
    for (enum standing standing = STANDING_NO_GROUP; standing < COUNT_OF(rows); standing++) {
        char names[FINDING_SIZE] = "";
        if (!list_nodes(names, view->outsiders, view->outsider_count, standing) ||
            (standing == STANDING_RIVAL && view->is_split))
            continue;
        const char *next = rows[standing].next;
        append(add(judge, next != NULL ? HEALTH_SEVERITY_DEGRADED : HEALTH_SEVERITY_NOTE,
                   rows[standing].code, "%s%s %s", rows[standing].text,
                   standing < STANDING_OTHER ? ":" : "", names)
                   ->next,
               "%s", next != NULL ? next : "");
    }
}

/* --- What we cannot reach, and what differs --------------------------------------------------- */

/* A node that only we cannot reach does not harm the cluster, but a failed TLS handshake locks out
 * its clients too. Without the answer of any data node, the health is unknown. So is that of a
 * shard that hangs or has exited, which the others notice late. */
static int access_severity(const struct view *view, const struct node *node) {
    bool has_answer = false, has_data_answer = false;
    for (const struct node *each = view->nodes; each < view->nodes + view->node_count; each++) {
        bool has_told = each->answer != NULL || each->state == NODE_BOOTSTRAPPING;
        has_answer |= has_told;
        has_data_answer |= has_told && !each->is_witness;
    }
    if (node->state == NODE_BOOTSTRAPPING) return HEALTH_SEVERITY_STOPPED;
    bool is_silent = node->failure == FAILURE_TIMEOUT ||
                     (node->failure == FAILURE_NETWORK && strstr(node->error, "refused") != NULL);
    if (is_silent && view->shard_count > 1 && view->shards[node->shard].reporter == NULL)
        return SEVERITY_UNKNOWN;
    if (!has_answer || (!has_data_answer && node->state != NODE_DOWN)) return SEVERITY_UNKNOWN;
    return node->failure == FAILURE_TLS ? HEALTH_SEVERITY_DEGRADED : HEALTH_SEVERITY_NOTE;
}

static void judge_failure(struct judge *judge, const struct node *node) {
    const struct finding *known = state_finding(&judge->verdict, node);
    if ((node->state == NODE_DOWN && node->failure < FAILURE_TLS) ||
        (node->failure == FAILURE_STARTING && known != NULL && !text_is(known->code, "not-ready")))
        return;
    int severity = access_severity(judge->view, node);
    const char *code = node->state == NODE_BOOTSTRAPPING ? "bootstrapping"
                       : node->failure == FAILURE_TLS    ? "tls-failed"
                                                         : "no-answer";
    bool is_ours = works(node) && severity != SEVERITY_UNKNOWN;
    struct finding *finding =
        add(judge, severity, code, "%s%s: %s", node->name,
            is_ours ? " works in the cluster, but we cannot ask it" : "", node->error);
    finding->node = node;
    append(finding->next, "%s", failure_advice(node->failure));
}

static void judge_access(struct judge *judge) {
    const struct node *nodes = judge->view->nodes, *end = nodes + judge->view->node_count;
    for (enum failure failure = FAILURE_LOGIN; failure > FAILURE_NOT_ASKED; failure--)
        for (const struct node *node = nodes; node < end; node++)
            if (node->failure == failure) judge_failure(judge, node);
    while (nodes < end && nodes->failure != FAILURE_NOT_ASKED)
        nodes++;
    if (nodes < end)
        add(judge, HEALTH_SEVERITY_NOTE, "not-asked",
            "Some nodes are shown as the others see them; %s", failure_advice(FAILURE_NOT_ASKED));
}

static bool has_settings(const struct node *node) {
    return node->answer != NULL && node->answer->settings.size > 0 && !node->is_witness;
}

/* Each version has its own list of settings. */
static void judge_settings(struct judge *judge) {
    const struct node *first = judge->view->nodes, *end = first + judge->view->node_count;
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
            if (!has_settings(node) || !bytes_equal(node->version, first->version)) continue;
            struct bytes other = text_field(buffer_bytes(&node->answer->settings), name);
            if (bytes_equal(other, value)) continue;
            if (other.size == 0) other = BYTES("empty");
            if (value.size == 0) value = BYTES("empty");
            add(judge, HEALTH_SEVERITY_NOTE, "settings-differ",
                "Settings differ: %s is %.*s on %s, %.*s on %s", name, SPAN(value), first->name,
                SPAN(other), node->name);
            break;
        }
    }
}

static void judge_copies(struct judge *judge) {
    const struct view *view = judge->view;
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++)
        if (node->outdated_copy != NULL)
            add(judge, HEALTH_SEVERITY_NOTE, "outdated-copy",
                "The set-up's hamok.conf of %s has %s: do not copy it to the machine again",
                node->name, node->outdated_copy)
                ->node = node;
}

/* --- The verdict ------------------------------------------------------------------------------ */

static void add_healthy(struct judge *judge, int tolerated) {
    const struct view *view = judge->view;
    char *text = add(judge, HEALTH_SEVERITY_HEALTHY, "healthy", "%s", "")->text;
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
}

struct verdict verdict_of(const struct view *view, const char *options) {
    static const char *const healths[] = {"healthy", "degraded", "not serving"};
    struct judge judge = {.view = view, .options = options};
    judge_home(&judge);
    int tolerated = view->shards[view->home_shard].reporter != NULL ? judge_shards(&judge) : -1;
    judge_outsiders(&judge);
    judge_access(&judge);
    judge_settings(&judge);
    judge_copies(&judge);
    if (count_from(&judge.verdict, HEALTH_SEVERITY_HEALTHY) == 0) add_healthy(&judge, tolerated);
    struct verdict verdict = judge.verdict;
    int worst = verdict.findings[0].severity;
    verdict.exit_status = severity_row(worst)->exit_status;
    verdict.health = worst == SEVERITY_UNKNOWN ? "unknown" : healths[verdict.exit_status];
    verdict.lead = severity_row(worst)->lead;
    return verdict;
}

void verdict_clear(struct verdict *verdict) {
    memory_release(verdict->findings);
    *verdict = (struct verdict){0};
}

const char *verdict_severity_name(const struct finding *finding) {
    return severity_row(finding->severity)->name;
}

struct bytes verdict_state(const struct verdict *verdict, const struct node *node) {
    const struct finding *finding = state_finding(verdict, node);
    return finding != NULL ? finding->state : bytes_of_text(verdict_state_name(node));
}

const char *verdict_state_name(const struct node *node) {
    static const char *const standings[] = {[STANDING_NOT_JOINED] = "not joined",
                                            [STANDING_REMOVED] = "removed",
                                            [STANDING_OTHER] = "other cluster",
                                            [STANDING_RIVAL] = "other cluster"};
    static const char *const states[] = {
        [NODE_UP] = "up",
        [NODE_LAGGING] = "lagging",
        [NODE_LEARNING] = "catching up",
        [NODE_NOT_READY] = "not ready",
        [NODE_DISK_FULL] = "disk full",
        [NODE_DISK_STALLED] = "disk stalled",
        [NODE_BOOTSTRAPPING] = "bootstrapping",
        [NODE_JOINING] = "joining",
        [NODE_LOADING] = "loading",
        [NODE_REPAIRING] = "repairing",
        [NODE_HALTED] = "halted",
        [NODE_DAMAGED] = "damaged",
        [NODE_CONFLICT] = "conflict",
        [NODE_REMOVED] = "removed",
        [NODE_DOWN] = "down",
        [NODE_UNKNOWN] = "unknown",
    };
    return standings[node->standing] != NULL ? standings[node->standing] : states[node->state];
}
