/* observer.c: see observer.h. The hot path is observer_ran(): a few additions to memory of the
 * command's own, and a few comparisons. */
#include "src/server/monitor/observer.h"

#include <time.h>

#include "base/config/config_text.h"
#include "base/memory.h"
#include "src/replica/state/name_case.h"
#include "src/server/client/client.h"
#include "src/server/monitor/hotkeys.h"
#include "src/server/monitor/precheck.h"
#include "src/server/os/stopwatch.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/cluster/split_commands.h"
#include "storages/core/structures/memory_gate.h"

struct observer {
    struct hotkeys *hotkeys; /* or NULL */
    struct command_figures figures[COMMAND_IDS];
    struct command_log logs[COMMAND_LOG_KINDS];
    struct latency_samples latencies[LATENCY_EVENTS];
    struct buffer script;      /* for monitors: the script that runs, and what it has called */
    struct buffer tentative;   /* struct counted_call: what it has called in a trial */
    struct buffer name;        /* scratch space of shown_name() */
    struct precheck *precheck; /* NULL until it is needed */
};

/* --- life ------------------------------------------------------------------------------------ */

struct observer *observer_create(void) {
    struct observer *observer = memory_allocate_zeroed(sizeof(*observer));
    observer->latencies[LATENCY_COMMAND].name = "command";
    observer->latencies[LATENCY_FAST_COMMAND].name = "fast-command";
    return observer;
}

void observer_destroy(struct observer *observer) {
    if (observer == NULL) return;
    observer_reset(observer);
    hotkeys_destroy(observer->hotkeys);
    for (enum command_log_kind kind = 0; kind < COMMAND_LOG_KINDS; kind++)
        command_log_trim(&observer->logs[kind], 0);
    buffer_clear(&observer->script);
    buffer_clear(&observer->tentative);
    buffer_clear(&observer->name);
    memory_release(observer);
}

const struct command_figures *observer_figures(const struct observer *observer,
                                               const struct command *command) {
    return &observer->figures[command->id];
}

void observer_reset(struct observer *observer) {
    for (size_t id = 0; id < COMMAND_IDS; id++)
        memory_release(observer->figures[id].latencies);
    memset(observer->figures, 0, sizeof(observer->figures));
    precheck_destroy(observer->precheck);
    observer->precheck = NULL;
}

/* --- cluster-precheck ------------------------------------------------------------------------- */

bool observer_prechecks(const struct server *server) {
    return UNLIKELY(CONFIG_IS_ON(&server->config, CLUSTER_PRECHECK)) &&
           shard_state_is_whole(storages_shards(replica_storages(server->replica)));
}

/* Only scripts, transactions, and MGET and the like still change when a group in cluster mode gets
 * a second shard. Those of standalone clients are always checked, because that step depends on it.
 */
static bool checks_units_of(const struct session *session) {
    const struct server *server = session->server;
    return session->owner != NULL &&
           (session->is_standalone || CONFIG_IS_ON(&server->config, CLUSTER_PRECHECK)) &&
           shard_state_is_whole(storages_shards(replica_storages(server->replica)));
}

static bool is_of_script(const struct replica_observed *observed) {
    return observed->in_script || (observed->command->flags & COMMAND_SCRIPTED) != 0;
}

static bool may_change_with_shards(const struct replica_observed *observed) {
    const struct command *command = observed->command;
    return is_of_script(observed) || (command->module != 0 && precheck_needs_one_shard(command)) ||
           (command->keys.last < 0 && observed->count > 1 + (uint32_t)command->keys.step &&
            split_command_of(command) != NULL);
}

const struct precheck *observer_precheck(const struct observer *observer) {
    return observer->precheck;
}

void observer_describe_breakage(const struct server *server, char *text, size_t size) {
    text[0] = '\0';
    if (server->observer->precheck != NULL)
        precheck_summarize(server->observer->precheck,
                           CONFIG_IS_ON(&server->config, STANDALONE_SPLIT), text, size);
}

static struct precheck *precheck_of(struct observer *observer) {
    if (observer->precheck == NULL) observer->precheck = precheck_create();
    return observer->precheck;
}

static struct precheck_rules precheck_rules_of(const struct server *server) {
    return (struct precheck_rules){.registry = server->registry,
                                   .settings =
                                       storages_settings(replica_storages(server->replica))};
}

static void observer_executes(struct session *session, const struct replica_observed *exec) {
    const struct server *server = session->server;
    if (LIKELY(!checks_units_of(session))) return;
    struct precheck_rules rules = precheck_rules_of(server);
    precheck_executes(precheck_of(server->observer), &rules, session, exec);
}

/* --- arguments that are shown ----------------------------------------------------------------- */

/* From which argument on a command's are secret, and how many; count: none are. */
struct secret {
    uint32_t from, until;
};

/* MIGRATE … AUTH password, or AUTH2 user password. */
static struct secret secret_of_migrate(const struct replica_observed *observed) {
    const struct bytes *args = observed->args;
    for (uint32_t i = 6; i + 1 < observed->count; i++) {
        if (bytes_equal_ignoring_case(args[i], BYTES("keys"))) break;
        if (bytes_equal_ignoring_case(args[i], BYTES("auth"))) return (struct secret){i + 1, i + 2};
        if (bytes_equal_ignoring_case(args[i], BYTES("auth2")))
            return (struct secret){i + 1, i + 3};
    }
    return (struct secret){observed->count, observed->count};
}

static struct secret secret_of(const struct replica_observed *observed) {
    const char *name = observed->command->name;
    uint32_t count = observed->count;
    if (strcmp(name, "auth") == 0) return (struct secret){1, count};
    if (strcmp(name, "acl|setuser") == 0) return (struct secret){2, count};
    if (strcmp(name, "raft|user") == 0) return (struct secret){2, count};
    if (strcmp(name, "raft|users") == 0) return (struct secret){4, count};
    if (strcmp(name, "raft|edit") == 0) return (struct secret){2, count};
    if (strcmp(name, "raft|password") == 0) return (struct secret){2, count};
    if (strcmp(name, "acl|dryrun") == 0) return (struct secret){4, count}; /* of any command */
    if (strcmp(name, "migrate") == 0) return secret_of_migrate(observed);
    for (uint32_t i = 2; strcmp(name, "hello") == 0 && i + 2 < count; i++)
        if (bytes_equal_ignoring_case(observed->args[i], BYTES("auth")))
            return (struct secret){i + 1, i + 3};
    return (struct secret){count, count};
}

/* As its client called it; of what has waited meanwhile only the row's name is known. A
 * subcommand's row has that of its container, too. */
static struct bytes called_name(const struct command_registry *registry,
                                const struct replica_observed *observed) {
    struct bytes arg = observed->args[0];
    const char *own = observed->command->name, *bar = memchr(arg.data, '|', arg.size);
    struct bytes name = bar == NULL ? arg : bytes_of(arg.data, (size_t)(bar - arg.data));
    bool is_own = bytes_equal_ignoring_case(name, bytes_of(own, strcspn(own, "|")));
    if (command_names(registry) == registry || observed->in_script || !is_own) return name;
    struct bytes called = command_called(registry, observed->command);
    return called.size > 0 ? called : name;
}

/* The name in the letter case in which the client typed it. Valid until the next call. */
static struct bytes shown_name(struct server *server, const struct replica_observed *observed) {
    struct buffer *name = &server->observer->name;
    name->size = 0;
    buffer_append_bytes(name, called_name(server->registry, observed));
    name_case_apply(observed->name_case | name_case_of(observed->args[0]), name->data, name->size);
    return buffer_bytes(name);
}

/* The argument as people may see it. */
static struct bytes shown_argument(struct server *server, const struct replica_observed *observed,
                                   uint32_t at) {
    if (at == 0) return shown_name(server, observed);
    struct bytes arg = observed->args[at];
    struct secret secret = secret_of(observed);
    bool is_value = strcmp(observed->command->name, "config|set") == 0 && at >= 3 && at % 2 == 1;
    enum config_id id = is_value ? config_find(observed->args[at - 1]) : CONFIG_ROW_COUNT;
    const char *sign = strcmp(observed->command->name, "config|check") == 0 && arg.size > 0
                           ? memchr(arg.data, '=', arg.size)
                           : NULL;
    if (sign != NULL) id = config_find(bytes_slice(arg, 0, (size_t)(sign - arg.data)));
    bool is_secret = id != CONFIG_ROW_COUNT && (config_rows[id].flags & CONFIG_SECRET) != 0;
    if (is_secret || (at >= secret.from && at < secret.until)) return BYTES("(redacted)");
    return arg;
}

/* --- the command logs ------------------------------------------------------------------------- */

static void copy_arguments(struct server *server, struct logged_command *entry,
                           const struct replica_observed *observed) {
    size_t size_max = (size_t)CONFIG_NUMBER(&server->config, SLOWLOG_ENTRY_MAX_STRING_LEN);
    for (uint32_t i = 0; i < entry->count; i++) {
        struct buffer *out = &entry->args[i];
        if (observed->count > entry->count && i == entry->count - 1) {
            buffer_append_format(out, "... (%u more arguments)", observed->count - i);
            continue;
        }
        struct bytes arg = shown_argument(server, observed, i);
        buffer_append_bytes(out, bytes_slice(arg, 0, size_max));
        if (arg.size > size_max)
            buffer_append_format(out, "... (%zu more bytes)", arg.size - size_max);
    }
}

static int64_t length_max(const struct config *config, enum command_log_kind kind) {
    if (kind == COMMAND_LOG_REQUEST) return CONFIG_NUMBER(config, COMMANDLOG_REQUEST_MAX_LEN);
    if (kind == COMMAND_LOG_REPLY) return CONFIG_NUMBER(config, COMMANDLOG_REPLY_MAX_LEN);
    return CONFIG_NUMBER(config, SLOWLOG_MAX_LEN);
}

static void log_command(const struct session *session, const struct replica_observed *observed,
                        enum command_log_kind kind, uint64_t value) {
    if ((observed->command->flags & COMMAND_SKIP_SLOWLOG) != 0) return;
    struct server *server = session->server;
    struct command_log *log = &server->observer->logs[kind];
    uint32_t args_max = (uint32_t)CONFIG_NUMBER(&server->config, SLOWLOG_ENTRY_MAX_ARGC);
    struct logged_command *entry =
        command_log_add(log, observed->count < args_max ? observed->count : args_max);
    char address[CLIENT_ADDRESS_SIZE];
    entry->command = observed->command->name;
    entry->value = value;
    entry->time_s = wall_clock_ms() / 1000;
    copy_arguments(server, entry, observed);
    client_peer_address(session->owner, address);
    buffer_append_bytes(&entry->address, bytes_of_text(address));
    enum { NAME_SIZE_MAX = 2048 };
    buffer_append_bytes(&entry->name, bytes_slice(buffer_bytes(&session->name), 0, NAME_SIZE_MAX));
    command_log_trim(log, (uint64_t)length_max(&server->config, kind));
}

/* The size of a RESP header such as "$12\r\n". */
static uint64_t header_size(uint64_t number) {
    uint64_t size = sizeof("$0\r\n") - 1;
    for (; number >= 10; number /= 10)
        size++;
    return size;
}

/* As a RESP array. A queued command no longer has the bytes that its client sent. */
static uint64_t request_size(struct server *server, const struct replica_observed *observed) {
    uint64_t size = header_size(observed->count);
    for (uint32_t i = 0; i < observed->count; i++) {
        size_t length = (i == 0 ? called_name(server->registry, observed) : observed->args[i]).size;
        size += header_size(length) + length + sizeof("\r\n") - 1;
    }
    return size;
}

/* A limit of -1 converts to a size that nothing reaches. */
static void log_if_large(const struct session *session, const struct replica_observed *observed) {
    struct server *server = session->server;
    if (observed->in_script) return; /* no client sent it or receives its reply */
    uint64_t size = request_size(server, observed);
    if (size > (uint64_t)CONFIG_NUMBER(&server->config, COMMANDLOG_REQUEST_LARGER_THAN))
        log_command(session, observed, COMMAND_LOG_REQUEST, size);
    size = observed->reply_bytes;
    if (size > (uint64_t)CONFIG_NUMBER(&server->config, COMMANDLOG_REPLY_LARGER_THAN))
        log_command(session, observed, COMMAND_LOG_REPLY, size);
}

/* The hot path does not size the request: it is no larger than the largest query buffer that its
 * client has had. */
static bool may_be_large(const struct session *session, const struct replica_observed *observed) {
    const struct config *config = &((const struct server *)session->server)->config;
    enum { FRAMING_MAX = 16 }; /* what RESP adds to an argument of an inline command */
    uint64_t request_max = session->input_peak + (observed->count + UINT64_C(1)) * FRAMING_MAX;
    return request_max > (uint64_t)CONFIG_NUMBER(config, COMMANDLOG_REQUEST_LARGER_THAN) ||
           observed->reply_bytes > (uint64_t)CONFIG_NUMBER(config, COMMANDLOG_REPLY_LARGER_THAN);
}

struct command_log *observer_command_log(struct observer *observer, enum command_log_kind kind) {
    return &observer->logs[kind];
}

/* --- HOTKEYS ---------------------------------------------------------------------------------- */

struct hotkeys *observer_hotkeys(const struct observer *observer) {
    return observer->hotkeys;
}

void observer_set_hotkeys(struct observer *observer, struct hotkeys *hotkeys) {
    hotkeys_destroy(observer->hotkeys);
    observer->hotkeys = hotkeys;
}

static bool tracks_keys(const struct observer *observer) {
    return observer->hotkeys != NULL && observer->hotkeys->is_active;
}

/* --- latency events ----------------------------------------------------------------------------
 */

struct latency_samples *observer_latencies(struct observer *observer, enum latency_event event) {
    return &observer->latencies[event];
}

void observer_forget_latencies(struct latency_samples *samples) {
    samples->max_ms = samples->at = samples->count = 0;
}

static void note_latency(struct latency_samples *samples, uint64_t took_ms) {
    uint64_t time_s = wall_clock_ms() / 1000;
    struct latency_sample *last =
        &samples->samples[(samples->at + LATENCY_SAMPLES - 1) % LATENCY_SAMPLES];
    if (took_ms > samples->max_ms) samples->max_ms = took_ms;
    if (samples->count > 0 && last->time_s == time_s) {
        if (took_ms > last->took_ms) last->took_ms = took_ms;
        return;
    }
    samples->samples[samples->at] = (struct latency_sample){time_s, took_ms};
    samples->at = (samples->at + 1) % LATENCY_SAMPLES;
    if (samples->count < LATENCY_SAMPLES) samples->count++;
}

/* --- MONITOR -----------------------------------------------------------------------------------
 */

enum { MONITOR_HELD_MAX = 65536 }; /* bytes */

static void feed_monitors(struct server *server, struct buffer *lines) {
    for (struct client *client = server->clients; client != NULL; client = client->next)
        if (client->session->monitors && !client->closing)
            replica_client_push(server->replica, client->session, buffer_bytes(lines));
    buffer_clear(lines);
}

/* A line can be four times as large as its command, so a long one goes out in pieces. Only the
 * monitors' output holds all of it, and that is limited. True if a piece was sent. */
static bool print_argument(struct server *server, struct bytes argument, struct buffer *line) {
    bool is_split = false;
    buffer_append(line, " \"", 2);
    for (size_t at = 0; at < argument.size; at += MONITOR_HELD_MAX) {
        config_print_escaped(line, bytes_slice(argument, at, MONITOR_HELD_MAX));
        if (line->size <= MONITOR_HELD_MAX) continue;
        feed_monitors(server, line);
        is_split = true;
    }
    buffer_append_byte(line, '"');
    return is_split;
}

/* +1339518083.107412 [0 127.0.0.1:60866] "set" "a" "b" */
static void print_monitored(const struct session *session, const struct replica_observed *observed,
                            struct buffer *line) {
    const struct client *client = session->owner;
    char address[CLIENT_ADDRESS_SIZE];
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    client_peer_address(client, address);
    size_t path_size = strlen(address) - strlen(":0");
    buffer_append_format(line, "+%lld.%06ld [%u ", (long long)now.tv_sec, now.tv_nsec / 1000,
                         observed->db);
    if (observed->in_script)
        buffer_append_format(line, "lua]");
    else if (client->door != DOOR_PORT)
        buffer_append_format(line, "unix:%.*s]", (int)path_size, address);
    else
        buffer_append_format(line, "%s]", address);
    bool is_split = false;
    for (uint32_t i = 0; i < observed->count; i++)
        is_split |=
            print_argument(client->server, shown_argument(client->server, observed, i), line);
    buffer_append(line, "\r\n", 2);
    if (is_split) feed_monitors(client->server, line);
}

/* A script is shown before the commands that it calls. They wait for its end, since one that turns
 * out to write begins once more. */
static void observer_begins(struct session *session, const struct replica_observed *observed) {
    struct server *server = session->server;
    struct buffer *script = &server->observer->script;
    buffer_clear(script);
    server->observer->tentative.size = 0;
    if (checks_units_of(session)) precheck_script_begins(precheck_of(server->observer), observed);
    if (session->owner != NULL && server->monitor_count > 0)
        print_monitored(session, observed, script);
}

static void show_monitors(struct server *server, const struct session *session,
                          const struct replica_observed *observed) {
    struct buffer *script = &server->observer->script, line = {0};
    if (observed->in_script) {
        print_monitored(session, observed, script);
        if (script->size > MONITOR_HELD_MAX) feed_monitors(server, script);
    } else if ((observed->command->flags & COMMAND_SCRIPTED) != 0) {
        feed_monitors(server, script);
    } else {
        print_monitored(session, observed, &line);
        feed_monitors(server, &line);
    }
}

/* --- what the replica calls --------------------------------------------------------------------
 */

static void note_seldom(struct server *server, struct session *session,
                        const struct replica_observed *observed) {
    const struct config *config = &server->config;
    uint64_t flags = observed->command->flags;
    uint64_t slower_us = (uint64_t)CONFIG_NUMBER(config, SLOWLOG_LOG_SLOWER_THAN);
    int64_t threshold_ms = CONFIG_NUMBER(config, LATENCY_MONITOR_THRESHOLD);
    uint64_t took_us = observed->took_ns / 1000, took_ms = took_us / 1000;
    if (took_us >= slower_us) log_command(session, observed, COMMAND_LOG_SLOW, took_us);
    if (tracks_keys(server->observer) && !observed->in_script)
        hotkeys_count(server->observer->hotkeys, observed, request_size(server, observed));
    if (threshold_ms > 0 && took_ms >= (uint64_t)threshold_ms)
        note_latency(observer_latencies(server->observer, flags & COMMAND_FAST
                                                              ? LATENCY_FAST_COMMAND
                                                              : LATENCY_COMMAND),
                     took_ms);
    bool is_shown = (flags & (COMMAND_SKIP_MONITOR | COMMAND_ADMIN)) == 0 ||
                    (flags & COMMAND_SCRIPTED) != 0; /* as in Redis, in spite of its flag */
    if (server->monitor_count > 0 && is_shown) show_monitors(server, session, observed);
    if (may_change_with_shards(observed) ? !checks_units_of(session) : !observer_prechecks(server))
        return;
    struct precheck_rules rules = precheck_rules_of(server);
    precheck_ran(precheck_of(server->observer), &rules, observed);
}

struct counted_call {
    uint64_t took_ns;
    uint16_t id;
    bool has_failed;
};

static inline void count_call(struct server *server, struct counted_call call) {
    struct command_figures *figures = &server->observer->figures[call.id];
    figures->calls++;
    figures->time_ns += call.took_ns;
    figures->failed += call.has_failed;
    if (!CONFIG_IS_ON(&server->config, LATENCY_TRACKING)) return;
    /* The histograms of all commands would take most of a small node's reserve. */
    if (UNLIKELY(figures->latencies == NULL) &&
        memory_state_of(server->process_memory, server->free_memory) == MEMORY_OPEN) {
        figures->latencies = memory_allocate_zeroed(sizeof(*figures->latencies));
        server->statistics.histogram_bytes += memory_usable_size(figures->latencies);
    }
    if (LIKELY(figures->latencies != NULL)) histogram_add(figures->latencies, call.took_ns);
}

/* The calls of a trial count when its script has ended. Returns true if this one was put off. */
static __attribute__((noinline)) bool count_script(struct server *server, struct counted_call call,
                                                   bool is_tentative) {
    enum { TENTATIVE_BYTES_MAX = 64 << 10 };
    struct buffer *tentative = &server->observer->tentative;
    if (is_tentative && tentative->size < TENTATIVE_BYTES_MAX) {
        buffer_append(tentative, &call, sizeof(call));
        return true;
    }
    for (size_t at = 0; at < tentative->size; at += sizeof(call)) {
        memcpy(&call, tentative->data + at, sizeof(call));
        count_call(server, call);
    }
    tentative->size = 0;
    return false;
}

static void observer_ran(struct session *session, const struct replica_observed *observed) {
    struct server *server = session->server;
    if (session->owner == NULL) return; /* the server asks itself (cluster_settings.c) */
    struct counted_call call = {observed->took_ns, observed->command->id, observed->errors > 0};
    bool may_wait = observed->is_tentative || (observed->command->flags & COMMAND_SCRIPTED) != 0;
    if (LIKELY(!may_wait) || !count_script(server, call, observed->is_tentative))
        count_call(server, call);
    uint64_t slower_us = (uint64_t)CONFIG_NUMBER(&server->config, SLOWLOG_LOG_SLOWER_THAN);
    bool is_slow = observed->took_ns / 1000 >= slower_us; /* a negative one is beyond all */
    if (UNLIKELY(is_slow || server->monitor_count > 0 || tracks_keys(server->observer) ||
                 CONFIG_IS_ON(&server->config, CLUSTER_PRECHECK) ||
                 (session->is_standalone && may_change_with_shards(observed)) ||
                 CONFIG_NUMBER(&server->config, LATENCY_MONITOR_THRESHOLD) > 0))
        note_seldom(server, session, observed);
    if (UNLIKELY(may_be_large(session, observed))) log_if_large(session, observed);
}

static void observer_refused(struct session *session, const struct command *command) {
    const struct server *server = session->server;
    server->observer->figures[command->id].refused++;
}

static void observer_failed(struct session *session, const struct command *command) {
    const struct server *server = session->server;
    server->observer->figures[command->id].failed++;
}

const struct replica_observer *observer_hooks(void) {
    static const struct replica_observer hooks = {.clock_ns = stopwatch_ns,
                                                  .ran = observer_ran,
                                                  .refused = observer_refused,
                                                  .failed = observer_failed,
                                                  .begins = observer_begins,
                                                  .executes = observer_executes};
    return &hooks;
}
