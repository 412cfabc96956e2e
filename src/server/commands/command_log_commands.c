/* command_log_commands.c: SLOWLOG and COMMANDLOG. SLOWLOG shows the `slow` log of COMMANDLOG. */
#include "src/server/commands/commands.h"
#include "src/server/monitor/observer.h"

static struct command_log *log_of(const struct command_call *call, enum command_log_kind kind) {
    return observer_command_log(call_server(call)->observer, kind);
}

static void reply_entry(struct reply *reply, const struct logged_command *entry) {
    reply_array(reply, 6);
    reply_integer(reply, (int64_t)entry->id);
    reply_integer(reply, (int64_t)entry->time_s);
    reply_integer(reply, (int64_t)entry->value);
    reply_array(reply, entry->count);
    for (uint32_t i = 0; i < entry->count; i++)
        reply_bulk(reply, buffer_bytes(&entry->args[i]));
    reply_bulk(reply, buffer_bytes(&entry->address));
    reply_bulk(reply, buffer_bytes(&entry->name));
}

/* -1 converts to a count that includes all entries. */
static void reply_entries(struct reply *reply, const struct command_log *log, int64_t wanted) {
    uint64_t count = (uint64_t)wanted < log->count ? (uint64_t)wanted : log->count;
    reply_array(reply, count);
    for (const struct logged_command *entry = log->newest; count > 0; entry = entry->older, count--)
        reply_entry(reply, entry);
}

static bool parse_count(struct command_call *call, int64_t *count) {
    return command_at_least(call, 2, -1, "ERR count should be greater than or equal to -1", count);
}

/* --- SLOWLOG ---------------------------------------------------------------------------------- */

static void run_slowlog_get(struct command_call *call) {
    int64_t count = 10;
    if (call->count > 3)
        command_refuse_arguments(call);
    else if (call->count == 2 || parse_count(call, &count))
        reply_entries(call->reply, log_of(call, COMMAND_LOG_SLOW), count);
}

static void run_slowlog_len(struct command_call *call) {
    reply_integer(call->reply, (int64_t)log_of(call, COMMAND_LOG_SLOW)->count);
}

static void run_slowlog_reset(struct command_call *call) {
    command_log_trim(log_of(call, COMMAND_LOG_SLOW), 0);
    reply_ok(call->reply);
}

static void run_slowlog_help(struct command_call *call) {
    static const char *const lines[] = {
        "GET [<count>]",
        "    Show this node's 10 newest slow commands, or <count> of them, or with -1 all. Each",
        "    has an id, a Unix time, a duration in microseconds, the arguments, and the client's",
        "    address and name.",
        "LEN",
        "    Count the slow commands that this node has recorded.",
        "RESET",
        "    Forget the slow commands that this node has recorded.",
    };
    commands_reply_help(call, lines, COUNT_OF(lines));
}

/* --- COMMANDLOG ------------------------------------------------------------------------------- */

/* The log that the last argument names. NULL after an error reply. */
static struct command_log *named_log(struct command_call *call) {
    static const char *const names[COMMAND_LOG_KINDS] = {[COMMAND_LOG_SLOW] = "slow",
                                                         [COMMAND_LOG_REQUEST] = "large-request",
                                                         [COMMAND_LOG_REPLY] = "large-reply"};
    for (enum command_log_kind kind = 0; kind < COMMAND_LOG_KINDS; kind++)
        if (command_option(call, call->count - 1, names[kind])) return log_of(call, kind);
    reply_error(call->reply,
                "ERR type should be one of the following: slow, large-request, large-reply");
    return NULL;
}

static void run_get(struct command_call *call) {
    int64_t count;
    if (!parse_count(call, &count)) return;
    const struct command_log *log = named_log(call);
    if (log != NULL) reply_entries(call->reply, log, count);
}

static void run_len(struct command_call *call) {
    const struct command_log *log = named_log(call);
    if (log != NULL) reply_integer(call->reply, (int64_t)log->count);
}

static void run_reset(struct command_call *call) {
    struct command_log *log = named_log(call);
    if (log == NULL) return;
    command_log_trim(log, 0);
    reply_ok(call->reply);
}

static void run_help(struct command_call *call) {
    static const char *const lines[] = {
        "GET <count> (SLOW|LARGE-REQUEST|LARGE-REPLY)",
        "    Show the newest <count> entries of a log, or all of them with -1. Each has an id,",
        "    a Unix time, a duration in microseconds or a size in bytes, the arguments, and the",
        "    client's address and name.",
        "LEN (SLOW|LARGE-REQUEST|LARGE-REPLY)",
        "    Count the entries of a log.",
        "RESET (SLOW|LARGE-REQUEST|LARGE-REPLY)",
        "    Empty a log.",
    };
    commands_reply_help(call, lines, COUNT_OF(lines));
}

/* --- rows ------------------------------------------------------------------------------------- */

#define TYPE_ARGUMENT "o:type(t:slow=SLOW t:large-request=LARGE-REQUEST t:large-reply=LARGE-REPLY)"

static const struct command commands[] = {
    {.id = 800,
     .name = "slowlog",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .group = "server",
     .since = "2.2.12",
     .complexity = "That of the subcommand",
     .summary = "Inspect this node's record of slow commands"},
    {.id = 801,
     .name = "slowlog|get",
     .scope = SCOPE_NODE,
     .run = run_slowlog_get,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = COMMANDS_LOG_FLAGS,
     .tips = "request_policy:all_nodes nondeterministic_output",
     .group = "server",
     .since = "2.2.12",
     .complexity = "O(N) for N records in the reply",
     .summary = "Show the slow commands that this node has recorded, newest first",
     .arguments = "i:count?"},
    {.id = 802,
     .name = "slowlog|len",
     .scope = SCOPE_NODE,
     .run = run_slowlog_len,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMANDS_LOG_FLAGS,
     .tips = "request_policy:all_nodes response_policy:agg_sum nondeterministic_output",
     .group = "server",
     .since = "2.2.12",
     .complexity = "O(1)",
     .summary = "Count the slow commands that this node has recorded"},
    {.id = 803,
     .name = "slowlog|reset",
     .scope = SCOPE_NODE,
     .run = run_slowlog_reset,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMANDS_LOG_FLAGS,
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .group = "server",
     .since = "2.2.12",
     .complexity = "O(N) for N records",
     .summary = "Forget the slow commands that this node has recorded"},
    {.id = 804,
     .name = "slowlog|help",
     .scope = SCOPE_NODE,
     .run = run_slowlog_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .group = "server",
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of SLOWLOG"},
    {.id = 814,
     .name = "commandlog",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .group = "server",
     .since = "8.1.0",
     .complexity = "That of the subcommand",
     .summary = "Inspect this node's logs of slow commands, large requests and large replies"},
    {.id = 815,
     .name = "commandlog|get",
     .scope = SCOPE_NODE,
     .run = run_get,
     .arity = 4,
     .place = COMMAND_LOCAL,
     .flags = COMMANDS_LOG_FLAGS,
     .tips = "request_policy:all_nodes nondeterministic_output",
     .group = "server",
     .since = "8.1.0",
     .complexity = "O(N) for N records in the reply",
     .summary = "Show the newest entries of a command log",
     .arguments = "i:count " TYPE_ARGUMENT},
    {.id = 816,
     .name = "commandlog|len",
     .scope = SCOPE_NODE,
     .run = run_len,
     .arity = 3,
     .place = COMMAND_LOCAL,
     .flags = COMMANDS_LOG_FLAGS,
     .tips = "request_policy:all_nodes response_policy:agg_sum nondeterministic_output",
     .group = "server",
     .since = "8.1.0",
     .complexity = "O(1)",
     .summary = "Count the entries of a command log",
     .arguments = TYPE_ARGUMENT},
    {.id = 817,
     .name = "commandlog|reset",
     .scope = SCOPE_NODE,
     .run = run_reset,
     .arity = 3,
     .place = COMMAND_LOCAL,
     .flags = COMMANDS_LOG_FLAGS,
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .group = "server",
     .since = "8.1.0",
     .complexity = "O(N) for N records",
     .summary = "Empty a command log",
     .arguments = TYPE_ARGUMENT},
    {.id = 818,
     .name = "commandlog|help",
     .scope = SCOPE_NODE,
     .run = run_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .group = "server",
     .since = "8.1.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of COMMANDLOG"},
};

const struct command_family *command_log_family(void) {
    static const struct command_family family = {commands, COUNT_OF(commands)};
    return &family;
}
