/* observer_commands.c: LATENCY and MONITOR: what this node's commands cost, and which ones
 * there are. Each node tells of its own clients. */
#include "base/number.h"
#include "src/server/commands/commands.h"
#include "src/server/monitor/observer.h"

static struct observer *call_observer(const struct command_call *call) {
    return call_server(call)->observer;
}

/* --- LATENCY ---------------------------------------------------------------------------------- */

static const struct latency_sample *newest_sample(const struct latency_samples *samples) {
    return &samples->samples[(samples->at + LATENCY_SAMPLES - 1) % LATENCY_SAMPLES];
}

static void run_latency_latest(struct command_call *call) {
    size_t mark = reply_deferred_open(call->reply);
    uint64_t count = 0;
    for (enum latency_event event = 0; event < LATENCY_EVENTS; event++) {
        const struct latency_samples *samples = observer_latencies(call_observer(call), event);
        if (samples->count == 0) continue;
        reply_array(call->reply, 4);
        reply_bulk_text(call->reply, samples->name);
        reply_integer(call->reply, (int64_t)newest_sample(samples)->time_s);
        reply_integer(call->reply, (int64_t)newest_sample(samples)->took_ms);
        reply_integer(call->reply, (int64_t)samples->max_ms);
        count++;
    }
    reply_deferred_array(call->reply, mark, count);
}

/* NULL if there is no such event. */
static struct latency_samples *find_samples(const struct command_call *call, struct bytes name) {
    for (enum latency_event event = 0; event < LATENCY_EVENTS; event++) {
        struct latency_samples *samples = observer_latencies(call_observer(call), event);
        if (bytes_equal(name, bytes_of_text(samples->name))) return samples;
    }
    return NULL;
}

static void run_latency_history(struct command_call *call) {
    const struct latency_samples *samples = find_samples(call, call->args[2]);
    uint32_t count = samples == NULL ? 0 : samples->count;
    reply_array(call->reply, count);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t at = (samples->at + LATENCY_SAMPLES - count + i) % LATENCY_SAMPLES;
        reply_array(call->reply, 2);
        reply_integer(call->reply, (int64_t)samples->samples[at].time_s);
        reply_integer(call->reply, (int64_t)samples->samples[at].took_ms);
    }
}

static bool is_named(const struct command_call *call, const char *name) {
    for (uint32_t i = 2; i < call->count; i++)
        if (bytes_equal(call->args[i], bytes_of_text(name))) return true;
    return call->count == 2;
}

static void run_latency_reset(struct command_call *call) {
    int64_t count = 0;
    for (enum latency_event event = 0; event < LATENCY_EVENTS; event++) {
        struct latency_samples *samples = observer_latencies(call_observer(call), event);
        if (samples->count == 0 || !is_named(call, samples->name)) continue;
        observer_forget_latencies(samples);
        count++;
    }
    reply_integer(call->reply, count);
}

/* How many calls took up to 1, 2, 4, … microseconds, as far as their number grows. */
static void reply_histogram(struct reply *reply, const struct command *command,
                            const struct histogram *histogram) {
    reply_bulk_text(reply, command->name);
    reply_map(reply, 2);
    reply_bulk_text(reply, "calls");
    reply_integer(reply, (int64_t)histogram->total);
    reply_bulk_text(reply, "histogram_usec");
    size_t mark = reply_deferred_open(reply);
    uint64_t pairs = 0, before = 0;
    for (uint64_t limit = 1024; before < histogram->total; limit *= 2) {
        uint64_t count = histogram_count_until(histogram, limit);
        if (count > before) {
            reply_integer(reply, (int64_t)(histogram_highest(limit) / 1000));
            reply_integer(reply, (int64_t)count);
            pairs++;
        }
        before = count;
    }
    reply_deferred_map(reply, mark, pairs);
}

/* A container stands for its subcommands. */
static bool is_asked_for(const struct command_call *call, const struct command *command) {
    const struct command *parent = command_parent(call->registry, command);
    for (uint32_t i = 2; i < call->count; i++) {
        const struct command *asked = command_find(command_names(call->registry), call->args[i]);
        if (asked != NULL && (asked == command || asked == parent)) return true;
    }
    return call->count == 2;
}

static void run_latency_histogram(struct command_call *call) {
    size_t mark = reply_deferred_open(call->reply);
    uint64_t count = 0;
    for (uint32_t i = 0; i < command_registry_count(call->registry); i++) {
        const struct command *command = command_registry_at(call->registry, i);
        const struct histogram *histogram =
            observer_figures(call_observer(call), command)->latencies;
        if (histogram == NULL || histogram->total == 0 || !is_asked_for(call, command)) continue;
        reply_histogram(call->reply, command, histogram);
        count++;
    }
    reply_deferred_map(call->reply, mark, count);
}

static uint64_t oldest_sample(const struct latency_samples *samples) {
    return (samples->at + LATENCY_SAMPLES - samples->count) % LATENCY_SAMPLES;
}

/* One line a sample, the oldest first, as long as it took. */
static void run_latency_graph(struct command_call *call) {
    enum { WIDTH = 60 };
    struct buffer text = {0};
    const struct latency_samples *samples = find_samples(call, call->args[2]);
    if (samples == NULL || samples->count == 0) {
        reply_error_format(call->reply, "ERR No samples available for event '%.*s'",
                           (int)call->args[2].size, call->args[2].data);
        return;
    }
    uint64_t now_s = newest_sample(samples)->time_s, high = 1;
    for (uint32_t i = 0; i < samples->count; i++)
        if (samples->samples[i].took_ms > high) high = samples->samples[i].took_ms;
    buffer_append_format(&text, "%s: seconds before the newest, milliseconds (worst ever %llu)\n",
                         samples->name, (unsigned long long)samples->max_ms);
    for (uint32_t i = 0; i < samples->count; i++) {
        const struct latency_sample *sample =
            &samples->samples[(oldest_sample(samples) + i) % LATENCY_SAMPLES];
        buffer_append_format(&text, "%8llu ", (unsigned long long)(now_s - sample->time_s));
        for (uint64_t bar = 0; bar < sample->took_ms * WIDTH / high; bar++)
            buffer_append_bytes(&text, BYTES("#"));
        buffer_append_format(&text, " %llu\n", (unsigned long long)sample->took_ms);
    }
    reply_verbatim(call->reply, "txt", buffer_bytes(&text));
    buffer_clear(&text);
}

static void describe_event(const struct latency_samples *samples, struct buffer *out) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < samples->count; i++)
        sum += samples->samples[i].took_ms;
    uint64_t since_s =
        newest_sample(samples)->time_s - samples->samples[oldest_sample(samples)].time_s;
    buffer_append_format(
        out, "%s: %u spikes within %llu s, %llu ms on the average, %llu ms at worst.\n",
        samples->name, samples->count, (unsigned long long)since_s,
        (unsigned long long)(sum / samples->count), (unsigned long long)samples->max_ms);
}

static void run_latency_doctor(struct command_call *call) {
    struct buffer text = {0};
    for (enum latency_event event = 0; event < LATENCY_EVENTS; event++) {
        const struct latency_samples *samples = observer_latencies(call_observer(call), event);
        if (samples->count > 0) describe_event(samples, &text);
    }
    int64_t threshold = CONFIG_NUMBER(&call_server(call)->config, LATENCY_MONITOR_THRESHOLD);
    if (text.size > 0)
        buffer_append_format(&text, "SLOWLOG GET names slow commands, with their arguments; what "
                                    "writes wait for the disk is in INFO raft.\n");
    else if (threshold == 0)
        buffer_append_format(&text, "Nothing is watched. CONFIG SET latency-monitor-threshold 100 "
                                    "notes whatever takes 100 ms.\n");
    else
        buffer_append_format(&text, "No command has taken %lld ms.\n", (long long)threshold);
    reply_verbatim(call->reply, "txt", buffer_bytes(&text));
    buffer_clear(&text);
}

static void run_latency_help(struct command_call *call) {
    static const char *const lines[] = {
        "DOCTOR",
        "    Summarize the recorded delays as text.",
        "GRAPH <event>",
        "    Draw the recorded delays of <event> as a bar chart.",
        "HISTORY <event>",
        "    Show when <event> was slow, in Unix seconds, and by how many milliseconds.",
        "LATEST",
        "    Show the newest and the worst delay of each event.",
        "RESET [<event> ...]",
        "    Forget the recorded delays of these events, or of all.",
        "HISTOGRAM [COMMAND ...]",
        "    Count the calls of these commands, or of all, by duration. Each bucket includes the",
        "    faster ones.",
    };
    commands_reply_help(call, lines, COUNT_OF(lines));
}

/* --- MONITOR ---------------------------------------------------------------------------------- */

static void run_monitor(struct command_call *call) {
    if (call->in_group) {
        reply_error(call->reply, "ERR MONITOR isn't allowed for DENY BLOCKING client");
        return;
    }
    client_set_monitor(call_client(call), true);
    reply_ok(call->reply);
}

/* --- rows ---------------------------------------------------------------------------------------
 */

#define LATENCY_FLAGS (COMMANDS_LOG_FLAGS | COMMAND_NOSCRIPT)
#define LATENCY_TIPS "nondeterministic_output request_policy:all_nodes response_policy:special"

static const struct command observer_commands[] = {
    {.id = 805,
     .name = "latency",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .group = "server",
     .since = "2.8.13",
     .complexity = "That of the subcommand",
     .summary = "Inspect how long commands take on this node"},
    {.id = 806,
     .name = "latency|latest",
     .scope = SCOPE_NODE,
     .run = run_latency_latest,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = LATENCY_FLAGS,
     .tips = LATENCY_TIPS,
     .group = "server",
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "Show the newest and the worst delay of each event"},
    {.id = 807,
     .name = "latency|history",
     .scope = SCOPE_NODE,
     .run = run_latency_history,
     .arity = 3,
     .place = COMMAND_LOCAL,
     .flags = LATENCY_FLAGS,
     .tips = LATENCY_TIPS,
     .group = "server",
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "Show when an event was slow, and by how many milliseconds",
     .arguments = "s:event"},
    {.id = 808,
     .name = "latency|reset",
     .scope = SCOPE_NODE,
     .run = run_latency_reset,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = LATENCY_FLAGS,
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .group = "server",
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "Forget the recorded delays of some or all events",
     .arguments = "s:event?*"},
    {.id = 809,
     .name = "latency|histogram",
     .scope = SCOPE_NODE,
     .run = run_latency_histogram,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = LATENCY_FLAGS,
     .tips = LATENCY_TIPS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N known commands",
     .summary = "Count each command's calls by duration, in cumulative buckets",
     .arguments = "s:command?*"},
    {.id = 810,
     .name = "latency|help",
     .scope = SCOPE_NODE,
     .run = run_latency_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .group = "server",
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "List the subcommands of LATENCY"},
    {.id = 812,
     .name = "latency|doctor",
     .scope = SCOPE_NODE,
     .run = run_latency_doctor,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = LATENCY_FLAGS,
     .tips = LATENCY_TIPS,
     .group = "server",
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "Summarize the recorded delays as text"},
    {.id = 813,
     .name = "latency|graph",
     .scope = SCOPE_NODE,
     .run = run_latency_graph,
     .arity = 3,
     .place = COMMAND_LOCAL,
     .flags = LATENCY_FLAGS,
     .tips = LATENCY_TIPS,
     .group = "server",
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "Draw the recorded delays of an event as a bar chart",
     .arguments = "s:event"},
    {.id = 811,
     .name = "monitor",
     .scope = SCOPE_NODE,
     .run = run_monitor,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE,
     .group = "server",
     .since = "1.0.0",
     .summary = "Stream the commands of this node's clients to this connection"},
};

const struct command_family *observer_family(void) {
    static const struct command_family family = {observer_commands, COUNT_OF(observer_commands)};
    return &family;
}
