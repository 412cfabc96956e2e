/* report.c: see report.h. */
#include "src/admin/core/report.h"

#include "base/printable.h"
#include "src/admin/core/text.h"

static const char *role_name(const struct node *node) {
    if (node->is_witness) return "witness";
    if (!node->is_voter) return "learner";
    if (node->is_leader) return "leader";
    return node->answer == NULL && node->id < 0 ? "-" : "follower";
}

/* Whether this finding has advice that no earlier one has. */
static bool has_new_advice(const struct verdict *verdict, size_t index) {
    for (size_t i = 0; i < index; i++)
        if (strcmp(verdict->findings[i].next, verdict->findings[index].next) == 0) return false;
    return verdict->findings[index].next[0] != '\0';
}

/* The members, and then the outsiders. */
static const struct node *node_at(const struct view *view, size_t index) {
    return index < view->node_count ? &view->nodes[index]
                                    : &view->outsiders[index - view->node_count];
}

static int64_t shard_number(const struct node *node) {
    return node->standing == STANDING_MEMBER ? (int64_t)node->shard + 1 : -1;
}

static struct bytes slot_ranges(const struct shard *shard) {
    return text_part(shard->line, "slot_ranges");
}

/* CLUSTER REBALANCE STATUS if a rebalance or drain is open, or else empty. */
static struct bytes find_rebalance(const struct view *view) {
    const struct answer *home = view->shards[view->home_shard].reporter;
    struct bytes fields = home != NULL ? buffer_bytes(&home->rebalance) : BYTES("");
    struct bytes state = text_field(fields, "state");
    return text_is(state, "running") || text_is(state, "waiting") ? fields : BYTES("");
}

/* --- Text ------------------------------------------------------------------------------------- */

enum { RANGES_SHOWN = 4 };

enum column {
    SHARD,
    MACHINE,
    ID,
    ROLE,
    STATE,
    LAG,
    KEYS,
    MEMORY,
    DISK,
    VERSION,
    CERTIFICATE,
    COLUMN_COUNT
};

static const char *const titles[] = {"SHARD",     "MACHINE", "ID",         "ROLE",
                                     "STATE",     "LAG",     "KEYS",       "MEMORY",
                                     "DISK FREE", "VERSION", "CERTIFICATE"};

static void append_seconds(struct buffer *out, long long seconds) {
    if (seconds < 120)
        buffer_append_format(out, "%lld s", seconds);
    else if (seconds < 2 * 3600)
        buffer_append_format(out, "%lld m", seconds / 60);
    else
        buffer_append_format(out, "%lld h", seconds / 3600);
}

/* Appends the size in the unit that suits `scale`, and returns that unit. */
static const char *append_size(struct buffer *out, int64_t bytes, int64_t scale) {
    bool is_large = scale >= 1 << 30;
    long long tenths = (long long)((double)bytes * 10 / (is_large ? 1 << 30 : 1 << 20) + 0.5);
    if (tenths >= 100 || tenths % 10 == 0)
        buffer_append_format(out, "%lld", (tenths + 5) / 10);
    else
        buffer_append_format(out, "%lld.%lld", tenths / 10, tenths % 10);
    return is_large ? "GB" : "MB";
}

static void append_memory(struct buffer *out, const struct node *node) {
    if (node->memory_bytes < 0 || node->memory_limit_bytes < 0) return;
    /* "4 MB/8 GB" says more than "0/8 GB". */
    bool is_tiny = node->memory_bytes < 100 << 20 && node->memory_limit_bytes >= 1 << 30;
    append_size(out, node->memory_bytes, is_tiny ? 0 : node->memory_limit_bytes);
    buffer_append_format(out, "%s/", is_tiny ? " MB" : "");
    const char *unit = append_size(out, node->memory_limit_bytes, node->memory_limit_bytes);
    buffer_append_format(out, " %s", unit);
}

static void append_lag(struct buffer *out, const struct node *node) {
    if (node->lag_ms >= 1000)
        append_seconds(out, node->lag_ms / 1000);
    else if (node->lag_ms >= 0)
        buffer_append_format(out, "%lld%s", (long long)node->lag_ms, node->lag_ms > 0 ? " ms" : "");
}

static void append_count(struct buffer *out, int64_t count) {
    if (count < 0)
        buffer_append_byte(out, '-');
    else
        buffer_append_format(out, "%lld", (long long)count);
}

static void fill_row(struct buffer cells[COLUMN_COUNT], const struct verdict *verdict,
                     const struct node *node) {
    append_count(&cells[SHARD], shard_number(node));
    append_count(&cells[ID], node->id);
    printable_append(&cells[MACHINE], bytes_of_text(node->name));
    buffer_append_format(&cells[ROLE], "%s", role_name(node));
    printable_append(&cells[STATE], verdict_state(verdict, node));
    if (node->down_seconds > 0) {
        buffer_append_byte(&cells[STATE], ' ');
        append_seconds(&cells[STATE], node->down_seconds);
    }
    if (node->state == NODE_DOWN) return;
    append_lag(&cells[LAG], node);
    append_count(&cells[KEYS], node->keys);
    append_memory(&cells[MEMORY], node);
    if (node->disk_free_bytes >= 0) {
        const char *unit = append_size(&cells[DISK], node->disk_free_bytes, node->disk_free_bytes);
        buffer_append_format(&cells[DISK], " %s", unit);
    }
    printable_append(&cells[VERSION], node->version);
    if (node->certificate_days >= 0)
        buffer_append_format(&cells[CERTIFICATE], "%lld day%s", (long long)node->certificate_days,
                             node->certificate_days == 1 ? "" : "s");
    for (enum column column = LAG; column < COLUMN_COUNT; column++)
        if (cells[column].size == 0) buffer_append_byte(&cells[column], '-');
}

/* Row 0 has the titles. It widens the columns as needed. */
static void append_row(struct buffer *out, const struct view *view, const struct verdict *verdict,
                       size_t row, size_t *widths) {
    struct buffer cells[COLUMN_COUNT] = {0};
    if (row > 0) fill_row(cells, verdict, node_at(view, row - 1));
    for (enum column column = SHARD; column < COLUMN_COUNT; column++) {
        struct bytes cell = row > 0 ? buffer_bytes(&cells[column]) : bytes_of_text(titles[column]);
        if (cell.size > widths[column]) widths[column] = cell.size;
        if (column != SHARD || view->shard_count > 1)
            buffer_append_format(out, "%-*.*s", (int)widths[column] + 2, SPAN(cell));
        buffer_clear(&cells[column]);
    }
    while (out->data[out->size - 1] == ' ')
        out->size--;
    buffer_append_byte(out, '\n');
}

static void append_table(struct buffer *out, const struct view *view,
                         const struct verdict *verdict) {
    size_t widths[COLUMN_COUNT] = {0}, start = out->size;
    for (int pass = 0; pass < 2; pass++) { /* The first pass only measures. */
        out->size = start;
        for (size_t row = 0; row <= view->node_count + view->outsider_count; row++)
            append_row(out, view, verdict, row, widths);
    }
}

/* A rebalance by bytes can leave hundreds of ranges. */
static void append_slots(struct buffer *out, const struct shard *shard) {
    struct bytes rest = slot_ranges(shard), range;
    buffer_append_format(out, "%lld slot%s", (long long)shard->slots, shard->slots == 1 ? "" : "s");
    for (int i = 0; i < RANGES_SHOWN && text_split(&rest, ' ', &range); i++)
        buffer_append_format(out, "%s%.*s", i == 0 ? ": " : " ", SPAN(range));
    if (rest.size > 0) buffer_append_format(out, " ...");
}

static void append_rebalance(struct buffer *out, struct bytes fields) {
    struct bytes reason = text_field(fields, "reason");
    buffer_append_format(out, "A %s is %.*s, and has moved %.*s slots%s%.*s",
                         text_field(fields, "draining").size > 0 ? "drain" : "rebalance",
                         SPAN(text_field(fields, "state")), SPAN(text_field(fields, "moved_slots")),
                         reason.size > 0 ? ": " : "", SPAN(reason));
}

/* Moves the line to `out`. */
static void end_line(struct buffer *out, struct buffer *line) {
    printable_append(out, buffer_bytes(line));
    buffer_append_byte(out, '\n');
    buffer_clear(line);
}

static void append_details(struct buffer *out, const struct view *view) {
    struct buffer line = {0};
    for (size_t i = 0; i < view->shard_count && view->shard_count > 1; i++) {
        buffer_append_format(&line, "Shard %zu (%.*s) has ", i + 1,
                             SPAN(text_part(view->shards[i].line, "id")));
        append_slots(&line, &view->shards[i]);
        end_line(out, &line);
    }
    if (find_rebalance(view).size > 0) {
        append_rebalance(&line, find_rebalance(view));
        end_line(out, &line);
    }
    for (const struct node *node = view->nodes; node < view->nodes + view->node_count; node++) {
        struct redis_replica replica = {0};
        while (view_next_replica(view, node, &replica)) {
            buffer_append_format(&line, "%s feeds the Redis replica %s (%.*s)", node->name,
                                 address_text(&replica.address).text, SPAN(replica.state));
            end_line(out, &line);
        }
    }
}

static void append_sentence(struct buffer *out, const char *text) {
    printable_append(out, bytes_of_text(text));
    buffer_append_format(out, "%s\n", out->data[out->size - 1] == '.' ? "" : ".");
}

void report_text(const struct view *view, const struct verdict *verdict, struct buffer *out) {
    buffer_append_format(out, "%s: ", verdict->lead);
    append_sentence(out, verdict->findings[0].text);
    buffer_append_byte(out, '\n');
    append_table(out, view, verdict);
    buffer_append_byte(out, '\n');
    size_t table_end = out->size;
    append_details(out, view);
    for (size_t i = 1; i < verdict->count; i++) {
        bool is_note = verdict->findings[i].severity == HEALTH_SEVERITY_NOTE;
        buffer_append_format(out, is_note ? "Note: " : "Also, ");
        append_sentence(out, verdict->findings[i].text);
    }
    for (size_t i = 0; i < verdict->count; i++) {
        if (!has_new_advice(verdict, i)) continue;
        buffer_append_format(out, "Next: ");
        printable_append(out, bytes_of_text(verdict->findings[i].next));
        buffer_append_byte(out, '\n');
    }
    if (out->size == table_end) out->size--;
}

/* --- JSON ------------------------------------------------------------------------------------- */

/* Appends the comma before an element, and its name unless that is NULL. */
static void begin(struct buffer *out, const char *name) {
    char last = out->data[out->size - 1];
    if (last != '{' && last != '[') buffer_append_byte(out, ',');
    if (name != NULL) buffer_append_format(out, "\"%s\":", name);
}

static void put_raw(struct buffer *out, const char *name, const char *json) {
    begin(out, name);
    buffer_append_format(out, "%s", json);
}

static void put_bytes(struct buffer *out, const char *name, struct bytes bytes) {
    put_raw(out, name, bytes.size == 0 ? "null" : "\"");
    if (bytes.size == 0) return;
    struct buffer text = {0};
    printable_append(&text, bytes);
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] == '"' || text.data[i] == '\\') buffer_append_byte(out, '\\');
        buffer_append_byte(out, text.data[i]);
    }
    buffer_append_byte(out, '"');
    buffer_clear(&text);
}

static void put_text(struct buffer *out, const char *name, const char *text) {
    put_bytes(out, name, bytes_of_text(text));
}

static void put_number(struct buffer *out, const char *name, int64_t number) {
    put_raw(out, name, number < 0 ? "null" : "");
    if (number >= 0) buffer_append_format(out, "%lld", (long long)number);
}

static void put_replicas(struct buffer *out, const struct view *view, const struct node *node) {
    put_raw(out, "redis_replicas", "[");
    struct redis_replica replica = {0};
    while (view_next_replica(view, node, &replica)) {
        put_raw(out, NULL, "{");
        put_text(out, "address", address_text(&replica.address).text);
        put_bytes(out, "state", replica.state);
        buffer_append_byte(out, '}');
    }
    buffer_append_byte(out, ']');
}

static void put_node(struct buffer *out, const struct view *view, const struct verdict *verdict,
                     const struct node *node) {
    put_raw(out, NULL, "{");
    put_text(out, "machine", node->name);
    put_text(out, "address", node->address.port == 0 ? "" : address_text(&node->address).text);
    put_number(out, "shard", shard_number(node));
    put_number(out, "id", node->id);
    put_bytes(out, "cluster_id", node->answer != NULL ? answer_group(node->answer) : BYTES(""));
    put_text(out, "role", strcmp(role_name(node), "-") == 0 ? "" : role_name(node));
    put_bytes(out, "state", verdict_state(verdict, node));
    put_raw(out, "answered", node->answer != NULL ? "true" : "false");
    put_text(out, "error", node->error);
    put_number(out, "down_seconds", node->down_seconds);
    put_number(out, "lag_entries", node->lag_entries);
    put_number(out, "lag_ms", node->lag_ms);
    put_number(out, "keys", node->keys);
    put_number(out, "memory_bytes", node->memory_bytes);
    put_number(out, "memory_limit_bytes", node->memory_limit_bytes);
    put_number(out, "disk_free_bytes", node->disk_free_bytes);
    put_bytes(out, "version", node->version);
    put_number(out, "feature_level", node->level);
    put_number(out, "certificate_days", node->certificate_days);
    if (node->standing == STANDING_MEMBER) put_replicas(out, view, node);
    buffer_append_byte(out, '}');
}

static void put_finding(struct buffer *out, const struct finding *finding) {
    put_raw(out, NULL, "{");
    put_bytes(out, "code", finding->code);
    put_text(out, "severity", verdict_severity_name(finding));
    put_text(out, "machine", finding->node != NULL ? finding->node->name : "");
    put_text(out, "text", finding->text);
    put_text(out, "next", finding->next);
    buffer_append_byte(out, '}');
}

static void put_shard(struct buffer *out, const struct view *view, size_t index) {
    const struct shard *shard = &view->shards[index];
    put_raw(out, NULL, "{");
    put_number(out, "shard", (int64_t)index + 1);
    put_bytes(out, "id", text_part(shard->line, "id"));
    put_number(out, "slots", shard->slots);
    put_bytes(out, "slot_ranges", slot_ranges(shard));
    buffer_append_byte(out, '}');
}

static void put_rebalance(struct buffer *out, struct bytes fields) {
    put_raw(out, "rebalance", fields.size == 0 ? "null" : "{");
    if (fields.size == 0) return;
    put_bytes(out, "state", text_field(fields, "state"));
    put_bytes(out, "reason", text_field(fields, "reason"));
    put_raw(out, "drains", text_field(fields, "draining").size > 0 ? "true" : "false");
    put_number(out, "moved_slots", text_number(text_field(fields, "moved_slots")));
    buffer_append_byte(out, '}');
}

/* Ends one list, and begins the next. */
static void next_list(struct buffer *out, const char *name) {
    buffer_append_byte(out, ']');
    put_raw(out, name, "[");
}

void report_json(const struct view *view, const struct verdict *verdict, struct buffer *out) {
    buffer_append_byte(out, '{');
    put_text(out, "health", verdict->health);
    put_text(out, "verdict", verdict->lead);
    put_rebalance(out, find_rebalance(view));
    put_raw(out, "findings", "[");
    for (size_t i = 0; i < verdict->count; i++)
        put_finding(out, &verdict->findings[i]);
    next_list(out, "nodes");
    for (size_t i = 0; i < view->node_count; i++)
        put_node(out, view, verdict, &view->nodes[i]);
    next_list(out, "other_nodes");
    for (size_t i = 0; i < view->outsider_count; i++)
        put_node(out, view, verdict, &view->outsiders[i]);
    next_list(out, "shards");
    for (size_t i = 0; i < view->shard_count; i++)
        put_shard(out, view, i);
    buffer_append_format(out, "]}\n");
}
