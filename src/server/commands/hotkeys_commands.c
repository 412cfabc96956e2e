/* hotkeys_commands.c: HOTKEYS: which keys cost this node the most time and traffic. */
#include "base/number.h"
#include "src/server/commands/commands.h"
#include "src/server/monitor/hotkeys.h"
#include "src/server/monitor/observer.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/command/levels.h"
#include "storages/core/structures/settings.h"

static struct hotkeys *hotkeys_of(const struct command_call *call) {
    return observer_hotkeys(call_server(call)->observer);
}

/* The standalone port serves all slots. */
static bool serves_slot(const struct command_call *call, uint32_t slot) {
    const struct shard_state *shards = storages_shards(call->storages);
    return shards == NULL || call_session(call)->is_standalone ||
           shard_state_owns(shards, (uint16_t)slot);
}

/* --- START. Each parser returns false after an error reply. ----------------------------------- */

static bool refuse(struct command_call *call, const char *error) {
    reply_error(call->reply, error);
    return false;
}

static bool parse_number(struct command_call *call, uint32_t at, int64_t min, int64_t max,
                         const char *error, int64_t *value) {
    return (number_parse_i64(call->args[at], value) && *value >= min && *value <= max) ||
           refuse(call, error);
}

/* Redis ignores an unknown metric if the other one is valid. */
static bool parse_metrics(struct command_call *call, uint32_t *at,
                          struct hotkeys_options *options) {
    static const char *const names[] = {[HOTKEYS_CPU] = "CPU", [HOTKEYS_NET] = "NET"};
    int64_t count;
    if (call->count < 4 || !command_option(call, 2, "metrics"))
        return refuse(call, "ERR METRICS parameter is required");
    if (!parse_number(call, 3, 1, HOTKEYS_METRICS, "ERR METRICS count must be > 0 and <= 2",
                      &count))
        return false;
    if (4 + count > call->count)
        return refuse(call, "ERR METRICS count does not match number of metric types provided");
    for (*at = 4; *at < 4 + count; ++*at) {
        for (enum hotkeys_metric metric = 0; metric < HOTKEYS_METRICS; metric++) {
            if (!command_option(call, *at, names[metric])) continue;
            if (options->has_metric[metric]) {
                reply_error_format(call->reply, "ERR METRICS %s defined more than once!",
                                   names[metric]);
                return false;
            }
            options->has_metric[metric] = true;
        }
    }
    return options->has_metric[HOTKEYS_CPU] || options->has_metric[HOTKEYS_NET] ||
           refuse(call, "ERR METRICS no valid metrics passed. Supported: CPU|NET");
}

/* `*at` is the position after the count, and moves past the slots. */
static bool parse_slots(struct command_call *call, uint32_t *at, struct hotkeys_options *options) {
    int64_t count, slot;
    if (storages_settings(call->storages)->cluster_enabled == 0 ||
        call_session(call)->is_standalone)
        return refuse(call, "ERR SLOTS parameter cannot be used in non-cluster mode");
    if (options->has_slots) return refuse(call, "ERR SLOTS parameter already specified");
    if (!parse_number(call, *at - 1, 1, SLOT_COUNT, "ERR SLOTS count must be between 1 and 16384",
                      &count))
        return false;
    if (*at + count > call->count) return refuse(call, "ERR not enough slot numbers provided");
    for (; count > 0; count--, ++*at) {
        if (!parse_number(call, *at, 0, SLOT_COUNT - 1, "ERR Invalid or out of range slot", &slot))
            return false;
        if (!serves_slot(call, (uint32_t)slot)) {
            reply_error_format(call->reply, "ERR slot %d not handled by this node", (int)slot);
            return false;
        }
        if (hotkeys_has_slot(options, (uint32_t)slot))
            return refuse(call, "ERR duplicate slot number");
        options->slots[slot / 8] |= (uint8_t)(1U << slot % 8);
    }
    options->has_slots = true;
    return true;
}

static bool parse_option(struct command_call *call, uint32_t *at, struct hotkeys_options *options) {
    uint32_t word = *at, value = word + 1;
    *at += 2;
    if (value == call->count) return refuse(call, REPLY_SYNTAX_ERROR);
    if (command_option(call, word, "count"))
        return parse_number(call, value, 1, 64, "ERR COUNT must be between 1 and 64",
                            &options->count);
    if (command_option(call, word, "duration"))
        return parse_number(call, value, 1, 1000000, "ERR DURATION must be between 1 and 1000000",
                            &options->duration_s);
    if (command_option(call, word, "sample"))
        return parse_number(call, value, 1, INT32_MAX, "ERR SAMPLE ratio must be positive",
                            &options->sample_ratio);
    if (command_option(call, word, "slots")) return parse_slots(call, at, options);
    return refuse(call, REPLY_SYNTAX_ERROR);
}

static void run_start(struct command_call *call) {
    if (hotkeys_update(hotkeys_of(call))) {
        reply_error(call->reply, "ERR hotkey tracking session already in progress");
        return;
    }
    struct hotkeys_options options = {.count = 10, .sample_ratio = 1};
    uint32_t at;
    if (!parse_metrics(call, &at, &options)) return;
    while (at < call->count)
        if (!parse_option(call, &at, &options)) return;
    observer_set_hotkeys(call_server(call)->observer, hotkeys_start(&options));
    reply_ok(call->reply);
}

/* --- GET -------------------------------------------------------------------------------------- */

/* A map whose fields depend on the options. */
struct fields {
    struct reply *reply;
    uint64_t count;
};

static void put_name(struct fields *fields, const char *name) {
    reply_bulk_text(fields->reply, name);
    fields->count++;
}

static void put_number(struct fields *fields, const char *name, uint64_t value) {
    put_name(fields, name);
    reply_integer(fields->reply, (int64_t)value);
}

static bool is_selected(const struct command_call *call, const struct hotkeys_options *options,
                        uint32_t slot) {
    if (slot == SLOT_COUNT) return false;
    return options->has_slots ? hotkeys_has_slot(options, slot) : serves_slot(call, slot);
}

static void reply_slots(const struct command_call *call, const struct hotkeys_options *options) {
    size_t mark = reply_deferred_open(call->reply);
    uint64_t ranges = 0;
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (!is_selected(call, options, slot)) continue;
        uint32_t first = slot;
        while (is_selected(call, options, slot + 1))
            slot++;
        reply_array(call->reply, slot == first ? 1 : 2);
        reply_integer(call->reply, first);
        if (slot != first) reply_integer(call->reply, slot);
        ranges++;
    }
    reply_deferred_array(call->reply, mark, ranges);
}

static const struct {
    uint64_t unit;
    const char *sampled, *selected, *all, *keys;
} metric_fields[] = {
    [HOTKEYS_CPU] = {1000, "sampled-commands-selected-slots-us", "all-commands-selected-slots-us",
                     "all-commands-all-slots-us", "by-cpu-time-us"},
    [HOTKEYS_NET] = {1, "net-bytes-sampled-commands-selected-slots",
                     "net-bytes-all-commands-selected-slots", "net-bytes-all-commands-all-slots",
                     "by-net-bytes"},
};

/* It rounds up, because a tool may divide by a total. */
static uint64_t in_units(enum hotkeys_metric metric, uint64_t value) {
    return (value + metric_fields[metric].unit - 1) / metric_fields[metric].unit;
}

static void put_totals(struct fields *fields, const struct hotkeys *hotkeys,
                       enum hotkeys_metric metric) {
    const struct hotkeys_figures *figures = &hotkeys->of[metric];
    if (hotkeys->options.has_slots && hotkeys->options.sample_ratio > 1)
        put_number(fields, metric_fields[metric].sampled, in_units(metric, figures->sampled));
    if (hotkeys->options.has_slots)
        put_number(fields, metric_fields[metric].selected, in_units(metric, figures->selected));
    put_number(fields, metric_fields[metric].all, in_units(metric, figures->all));
}

static void put_keys(struct fields *fields, const struct hotkeys *hotkeys,
                     enum hotkeys_metric metric) {
    struct heavy_key *keys[HEAVY_KEYS_MAX];
    uint32_t count =
        heavy_keys_list(&hotkeys->of[metric].keys, (uint32_t)hotkeys->options.count, keys);
    put_name(fields, metric_fields[metric].keys);
    reply_array(fields->reply, 2 * (uint64_t)count);
    for (uint32_t i = 0; i < count; i++) {
        reply_bulk(fields->reply, bytes_of(keys[i]->name, keys[i]->size));
        reply_integer(fields->reply, (int64_t)in_units(metric, keys[i]->weight));
    }
}

static void put_period(struct fields *fields, const struct hotkeys *hotkeys) {
    struct hotkeys_clocks elapsed = hotkeys_elapsed(hotkeys);
    put_number(fields, "collection-start-time-unix-ms", hotkeys->start_ms);
    put_number(fields, "collection-duration-ms", elapsed.real_us / 1000);
    if (hotkeys->options.has_metric[HOTKEYS_CPU]) {
        put_number(fields, "total-cpu-time-user-ms", elapsed.user_us / 1000);
        put_number(fields, "total-cpu-time-sys-ms", elapsed.system_us / 1000);
    }
    if (hotkeys->options.has_metric[HOTKEYS_NET])
        put_number(fields, "total-net-bytes", hotkeys->of[HOTKEYS_NET].sampled);
}

static void run_get(struct command_call *call) {
    struct hotkeys *hotkeys = hotkeys_of(call);
    if (hotkeys == NULL) {
        reply_null(call->reply);
        return;
    }
    struct fields fields = {.reply = call->reply};
    reply_array(call->reply, 1);
    size_t mark = reply_deferred_open(call->reply);
    put_number(&fields, "tracking-active", hotkeys_update(hotkeys));
    put_number(&fields, "sample-ratio", (uint64_t)hotkeys->options.sample_ratio);
    put_name(&fields, "selected-slots");
    reply_slots(call, &hotkeys->options);
    for (enum hotkeys_metric metric = 0; metric < HOTKEYS_METRICS; metric++)
        put_totals(&fields, hotkeys, metric);
    put_period(&fields, hotkeys);
    for (enum hotkeys_metric metric = 0; metric < HOTKEYS_METRICS; metric++)
        if (hotkeys->options.has_metric[metric]) put_keys(&fields, hotkeys, metric);
    reply_deferred_map(call->reply, mark, fields.count);
}

/* --- the other subcommands -------------------------------------------------------------------- */

static void run_stop(struct command_call *call) {
    if (!hotkeys_update(hotkeys_of(call))) {
        reply_null(call->reply);
        return;
    }
    hotkeys_stop(hotkeys_of(call));
    reply_ok(call->reply);
}

static void run_reset(struct command_call *call) {
    if (hotkeys_update(hotkeys_of(call))) {
        reply_error(call->reply, "ERR hotkey tracking session in progress, stop tracking first");
        return;
    }
    observer_set_hotkeys(call_server(call)->observer, NULL);
    reply_ok(call->reply);
}

static void run_help(struct command_call *call) {
    static const char *const lines[] = {
        "START METRICS <count> [CPU] [NET] [COUNT <k>] [DURATION <seconds>] [SAMPLE <ratio>]",
        "      [SLOTS <count> <slot> ...]",
        "    Find the <k> keys (default 10) on which this node's clients spend the most time (CPU)",
        "    or bytes (NET). SAMPLE counts one command in <ratio>. SLOTS needs cluster mode.",
        "STOP",
        "    Stop tracking, and keep the results.",
        "GET",
        "    Show the results of the running or the last session.",
        "RESET",
        "    Discard the results of a stopped session.",
    };
    commands_reply_help(call, lines, COUNT_OF(lines));
}

/* --- rows ------------------------------------------------------------------------------------- */

#define ROW .place = COMMAND_LOCAL, .level = LEVEL_OF_LOCAL_COMMANDS, .group = "server"
/* In a transaction, it sees the commands before it, and only those. */
#define ADMIN_ROW                                                                                  \
    ROW, .scope = SCOPE_NODE, .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_FOLLOWS_WRITES,  \
         .since = "8.6.0"

static const struct command commands[] = {
    {.id = 852,
     .name = "hotkeys",
     .run = command_run_container,
     .arity = -2,
     ROW,
     .since = "8.6.0",
     .complexity = "That of the subcommand",
     .summary = "Find the keys that cost this node the most time or traffic"},
    {.id = 853,
     .name = "hotkeys|start",
     .run = run_start,
     .arity = -2,
     ADMIN_ROW,
     .tips = "request_policy:special",
     .complexity = "O(N) for N slots",
     .summary = "Start tracking the keys that this node's clients use",
     .arguments = "b:metrics=METRICS(i:count t:cpu=CPU? t:net=NET?) i:k=COUNT? i:seconds=DURATION? "
                  "i:ratio=SAMPLE? b:slots=SLOTS?(i:count i:slot*)"},
    {.id = 854,
     .name = "hotkeys|stop",
     .run = run_stop,
     .arity = 2,
     ADMIN_ROW,
     .tips = "request_policy:special",
     .complexity = "O(1)",
     .summary = "Stop tracking keys, and keep the results"},
    {.id = 855,
     .name = "hotkeys|get",
     .run = run_get,
     .arity = 2,
     ADMIN_ROW,
     .tips = "nondeterministic_output request_policy:special response_policy:special",
     .complexity = "O(K) for K keys in the reply",
     .summary = "Show the hottest keys of the running or the last session"},
    {.id = 856,
     .name = "hotkeys|reset",
     .run = run_reset,
     .arity = 2,
     ADMIN_ROW,
     .tips = "request_policy:special",
     .complexity = "O(1)",
     .summary = "Discard the results of a stopped session"},
    {.id = 857,
     .name = "hotkeys|help",
     .scope = SCOPE_NODE,
     .run = run_help,
     .arity = 2,
     ROW,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .since = "8.6.1",
     .complexity = "O(1)",
     .summary = "List the subcommands of HOTKEYS"},
};

const struct command_family *hotkeys_family(void) {
    static const struct command_family family = {commands, COUNT_OF(commands)};
    return &family;
}
