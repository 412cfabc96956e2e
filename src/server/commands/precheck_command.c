/* precheck_command.c: RAFT PRECHECK, which reports what stands between this group and a cluster of
 * several shards: its replicated state, and the commands that monitor/precheck.h has counted. */
#include "base/config/config_text.h"
#include "src/replica/agent/agent.h"
#include "src/server/cluster/profiles.h"
#include "src/server/commands/commands.h"
#include "src/server/config/client_ports.h"
#include "src/server/monitor/observer.h"
#include "src/server/monitor/precheck.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/search/schema/schema_set.h"

struct report {
    const struct command_call *call;
    struct buffer lines; /* those after the totals */
    uint32_t obstacles;
    uint64_t breaking, split;
};

static bool may_see_keys(const struct command_call *call, uint8_t db) {
    struct acl_request judged = {
        .command = call->command, .args = call->args, .count = call->count, .db = db};
    return storages_allows_indirect(call->storages, call->registry, call->user, &judged,
                                    (struct acl_indirect){.reads_all = true});
}

static void print_name(struct buffer *out, const char *field, struct bytes name) {
    buffer_append_format(out, ",%s=", field);
    config_print_quoted(out, name);
}

/* --- obstacles -------------------------------------------------------------------------------- */

/* Begins a line, which the caller ends. */
static struct buffer *begin_obstacle(struct report *report, const char *kind) {
    buffer_append_format(&report->lines, "obstacle%u:kind=%s", report->obstacles++, kind);
    return &report->lines;
}

/* An agent whose clients are between two connections has only its probe, which never logs in. */
static bool has_agent(const struct server *server) {
    for (const struct client *client = server->clients; client != NULL; client = client->next)
        if (client->session->agent != NULL || agent_is_probe(client->session)) return true;
    return false;
}

static void print_obstacles(struct report *report) {
    const struct command_call *call = report->call;
    const struct storages *storages = call->storages;
    if (!client_ports_have_standalone(&call_server(call)->config))
        buffer_append_format(begin_obstacle(report, "no-standalone-port"), "\r\n");
    if (source_is_followed(&storages->source))
        buffer_append_format(begin_obstacle(report, "source"), "\r\n");
    if (has_agent(call_server(call))) buffer_append_format(begin_obstacle(report, "agent"), "\r\n");
    for (uint32_t i = 0; i < storages->feeds.count; i++) {
        const struct feed *feed = &storages->feeds.at[i];
        struct buffer *line = begin_obstacle(report, "feed");
        buffer_append_format(line, ",db=%u", feed->db);
        if (may_see_keys(call, feed->db)) print_name(line, "key", buffer_bytes(&feed->key));
        buffer_append_format(line, "\r\n");
    }
    for (uint32_t i = 0; i < schemas_count(storages); i++) {
        struct buffer *line = begin_obstacle(report, "index");
        print_name(line, "name", schemas_at(storages, i)->name);
        buffer_append_format(line, "\r\n");
    }
}

/* --- findings --------------------------------------------------------------------------------- */

static void print_text(struct buffer *out, const char *field, const struct precheck_text *text) {
    if (text->is_set) print_name(out, field, bytes_of(text->data, text->size));
}

static void print_findings(struct report *report, const struct precheck *precheck) {
    struct buffer *out = &report->lines;
    bool allows_splits = CONFIG_IS_ON(&call_server(report->call)->config, STANDALONE_SPLIT);
    bool shows_keys = may_see_keys(report->call, 0);
    size_t count;
    const struct precheck_finding *findings = precheck_findings(precheck, &count);
    for (size_t i = 0; i < count; i++) {
        const struct precheck_finding *finding = &findings[i];
        *(precheck_breaks(finding, allows_splits) ? &report->breaking : &report->split) +=
            finding->count;
        buffer_append_format(out, "finding%zu:command=%s,reason=%s,count=%llu", i,
                             finding->command->name, precheck_reason_name(finding->reason),
                             (unsigned long long)finding->count);
        if (finding->inner != NULL) buffer_append_format(out, ",in=%s", finding->inner->name);
        print_text(out, "script", &finding->script);
        if (shows_keys) print_text(out, "key", &finding->keys[0]);
        if (shows_keys) print_text(out, "other", &finding->keys[1]);
        buffer_append_format(out, "\r\n");
    }
}

/* --- the command ------------------------------------------------------------------------------ */

static void print_refusing_nodes(const struct server *server, struct buffer *out) {
    uint32_t nodes = profiles_breaking_nodes(server);
    if (nodes == 0) return;
    buffer_append_format(out, "refusing_nodes");
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++)
        if ((nodes & 1u << id) != 0)
            buffer_append_format(out, "%c%u", (nodes & ((1u << id) - 1)) == 0 ? ':' : ',', id);
    buffer_append_format(out, "\r\n");
}

static void run_precheck(struct command_call *call) {
    struct server *server = call_server(call);
    observer_describe_breakage(server, server->breakage, sizeof(server->breakage));
    const struct precheck *precheck = observer_precheck(server->observer);
    struct report report = {.call = call};
    print_obstacles(&report);
    if (precheck != NULL) print_findings(&report, precheck);
    struct buffer text = {0};
    buffer_append_format(
        &text,
        "counting:%s\r\nchecked:%llu\r\nwould_break:%llu\r\nwould_split:%llu\r\nobstacles:%u\r\n",
        observer_prechecks(server) ? "yes" : "no",
        (unsigned long long)(precheck == NULL ? 0 : precheck_checked(precheck)),
        (unsigned long long)report.breaking, (unsigned long long)report.split, report.obstacles);
    buffer_append_bytes(&text, buffer_bytes(&report.lines));
    print_refusing_nodes(server, &text);
    reply_verbatim(call->reply, "txt", buffer_bytes(&text));
    buffer_clear(&text);
    buffer_clear(&report.lines);
}

static const struct command commands[] = {
    {.id = 685,
     .name = "raft|precheck",
     .scope = SCOPE_NODE,
     .run = run_precheck,
     .arity = 2,
     COMMANDS_RAFT_ROW,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT,
     .tips = "nondeterministic_output",
     .complexity = "O(N) where N is the number of findings, feeds and indexes",
     .summary = "Report what would break in a cluster of several shards"},
};

const struct command_family *precheck_family(void) {
    static const struct command_family family = {commands, COUNT_OF(commands)};
    return &family;
}
