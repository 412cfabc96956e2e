/* memory_commands.c: MEMORY's subcommands about the process, and MODULE LIST. What MEMORY USAGE
 * says of a key stands in storages/generic/keys.c. */
#include "src/server/commands/commands.h"
#include "src/server/commands/module_list.h"
#include "src/server/os/memory_usage.h"
#include "src/server/state/process_memory.h"
#include "storages/core/scripts/scripts.h"

/* --- STATS ------------------------------------------------------------------------------------ */

struct memory_facts {
    struct memory_usage usage;
    uint64_t peak, startup, keys, scripts;
};

static struct memory_facts look_at_memory(const struct command_call *call) {
    struct server *server = call_server(call);
    struct storages *storages = replica_storages(server->replica);
    struct memory_facts facts = {.peak = server->peak_memory, .startup = server->startup_memory};
    process_memory_read_usage(server, &facts.usage);
    if (facts.peak < facts.usage.allocated) facts.peak = facts.usage.allocated;
    for (unsigned db = 0; db < storages_database_count(storages); db++)
        facts.keys += storages_db_size(storages, (uint8_t)db);
    facts.scripts = scripts_count(storages_scripts(storages));
    return facts;
}

static double ratio(uint64_t part, uint64_t whole) {
    return whole == 0 ? 0 : (double)part / (double)whole;
}

/* Redis's names; what has no meaning here is left out, as in INFO. */
static void run_stats(struct command_call *call) {
    struct memory_facts facts = look_at_memory(call);
    const struct memory_usage *usage = &facts.usage;
    uint64_t data = usage->allocated > facts.startup ? usage->allocated - facts.startup : 0;
    const struct {
        const char *name;
        uint64_t whole, part; /* `part`: what is subtracted */
    } numbers[] = {
        {"peak.allocated", facts.peak, 0},
        {"total.allocated", usage->allocated, 0},
        {"startup.allocated", facts.startup, 0},
        {"overhead.total", facts.startup, 0},
        {"keys.count", facts.keys, 0},
        {"keys.bytes-per-key", facts.keys == 0 ? 0 : data / facts.keys, 0},
        {"dataset.bytes", data, 0},
        {"allocator.allocated", usage->allocated, 0},
        {"allocator.active", usage->active, 0},
        {"allocator.resident", usage->resident, 0},
        {"allocator-fragmentation.bytes", usage->active, usage->allocated},
        {"allocator-rss.bytes", usage->resident, usage->active},
        {"rss-overhead.bytes", usage->resident_set, usage->resident},
        {"fragmentation.bytes", usage->resident_set, usage->allocated},
    };
    const struct {
        const char *name;
        double value;
    } ratios[] = {
        {"dataset.percentage", 100 * ratio(data, usage->allocated)},
        {"peak.percentage", 100 * ratio(usage->allocated, facts.peak)},
        {"allocator-fragmentation.ratio", ratio(usage->active, usage->allocated)},
        {"allocator-rss.ratio", ratio(usage->resident, usage->active)},
        {"rss-overhead.ratio", ratio(usage->resident_set, usage->resident)},
        {"fragmentation", ratio(usage->resident_set, usage->allocated)},
    };
    reply_map(call->reply, COUNT_OF(numbers) + COUNT_OF(ratios));
    for (size_t i = 0; i < COUNT_OF(numbers); i++) {
        reply_bulk_text(call->reply, numbers[i].name);
        reply_integer(call->reply, (int64_t)(numbers[i].whole - numbers[i].part));
    }
    for (size_t i = 0; i < COUNT_OF(ratios); i++) {
        reply_bulk_text(call->reply, ratios[i].name);
        reply_double(call->reply, ratios[i].value);
    }
}

/* --- DOCTOR, MALLOC-STATS, PURGE -------------------------------------------------------------- */

static void run_doctor(struct command_call *call) {
    enum { WORTH_A_LOOK = 5 << 20, WORTH_A_WORD = 10 << 20, MANY_SCRIPTS = 1000 };
    struct memory_facts facts = look_at_memory(call);
    const struct memory_usage *usage = &facts.usage;
    struct buffer text = {0};
    if (usage->allocated < WORTH_A_LOOK)
        buffer_append_format(&text, "Less than 5 MB are in use: too little to judge.\n");
    else if (facts.peak > usage->allocated / 2 * 3)
        buffer_append_format(&text,
                             "* Peak: %.1f times the memory was in use at another time. The system "
                             "gets back what is free now within seconds; MEMORY PURGE does it at "
                             "once.\n",
                             ratio(facts.peak, usage->allocated));
    if (usage->resident_set > usage->allocated + WORTH_A_WORD &&
        usage->resident_set > usage->allocated / 5 * 7)
        buffer_append_format(&text,
                             "* Fragmentation: the process occupies %.1f times what it uses. A "
                             "restart of this node orders it anew.\n",
                             ratio(usage->resident_set, usage->allocated));
    if (facts.scripts > MANY_SCRIPTS)
        buffer_append_format(&text,
                             "* Scripts: %llu are kept. Scripts that differ in a number should "
                             "take it as an argument; SCRIPT FLUSH forgets them.\n",
                             (unsigned long long)facts.scripts);
    if (text.size == 0) buffer_append_format(&text, "Nothing strange about this node's memory.\n");
    reply_verbatim(call->reply, "txt", buffer_bytes(&text));
    buffer_clear(&text);
}

static void run_malloc_stats(struct command_call *call) {
    struct buffer text = {0};
    memory_describe_allocator(&text);
    reply_verbatim(call->reply, "txt", buffer_bytes(&text));
    buffer_clear(&text);
}

static void run_purge(struct command_call *call) {
    memory_give_back();
    reply_ok(call->reply);
}

/* --- MODULE ----------------------------------------------------------------------------------- */

/* Clients ask which modules are there before they use them. */
static void run_module_list(struct command_call *call) {
    module_list_reply(call);
}

static void run_module_help(struct command_call *call) {
    static const char *const lines[] = {"LIST", "    Name the built-in modules that are enabled."};
    commands_reply_help(call, lines, COUNT_OF(lines));
}

/* --- rows ---------------------------------------------------------------------------------------
 */

#define MEMORY_ROW .arity = 2, .place = COMMAND_LOCAL, .group = "server", .since = "4.0.0"

static const struct command memory_commands[] = {
    {.id = 860,
     .name = "memory|doctor",
     .scope = SCOPE_NODE,
     .run = run_doctor,
     MEMORY_ROW,
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special",
     .complexity = "O(1)",
     .summary = "Explain anything unusual about this node's use of memory"},
    {.id = 861,
     .name = "memory|malloc-stats",
     .scope = SCOPE_NODE,
     .run = run_malloc_stats,
     MEMORY_ROW,
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special",
     .complexity = "That of the allocator's report",
     .summary = "Print the report of this node's allocator"},
    {.id = 862,
     .name = "memory|purge",
     .scope = SCOPE_NODE,
     .run = run_purge,
     MEMORY_ROW,
     .tips = "request_policy:all_shards response_policy:all_succeeded",
     .complexity = "O(N) for N free pages",
     .summary = "Give this node's free pages back to the operating system"},
    {.id = 863,
     .name = "memory|stats",
     .scope = SCOPE_NODE,
     .run = run_stats,
     MEMORY_ROW,
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special",
     .complexity = "O(1)",
     .summary = "Break down this node's memory into data, overhead and fragmentation"},
    {.id = 864,
     .name = "module",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .group = "server",
     .since = "4.0.0",
     .complexity = "That of the subcommand",
     .summary = "Inspect the built-in modules"},
    {.id = 865,
     .name = "module|list",
     .scope = SCOPE_NODE,
     .run = run_module_list,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT,
     .tips = "nondeterministic_output_order",
     .group = "server",
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Name the built-in modules that are enabled"},
    {.id = 866,
     .name = "module|help",
     .scope = SCOPE_NODE,
     .run = run_module_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .group = "server",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of MODULE"},
};

const struct command_family *memory_family(void) {
    static const struct command_family family = {memory_commands, COUNT_OF(memory_commands)};
    return &family;
}
