/* debug_commands.c: the subcommands of DEBUG that people and client libraries' tests use. They are
 * node-local, so none changes the keyspace. POPULATE is in storages/generic/populate.h. */
#include <stdint.h>
#include <stdio.h>
#include <time.h>

#include "src/server/commands/commands.h"
#include "src/server/os/version.h"
#include "storages/generic/keys.h"
#include "storages/generic/value_digest.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"

/* --- SLEEP, LOG, ERROR, SEGFAULT, DIGEST
 * ------------------------------------------------------------------ */

/* Holds the whole loop, as Redis's does: that is what it is for. */
static void run_sleep(struct command_call *call) {
    double seconds;
    if (!command_double(call, 2, &seconds)) return;
    if (seconds < 0 || seconds > 3600) seconds = 0;
    struct timespec pause = {.tv_sec = (time_t)seconds,
                             .tv_nsec = (long)((seconds - (double)(time_t)seconds) * 1e9)};
    nanosleep(&pause, NULL);
    reply_ok(call->reply);
}

static void run_log(struct command_call *call) {
    log_line(&call_server(call)->log, LOG_LEVEL_WARNING, "DEBUG LOG: %.*s", (int)call->args[2].size,
             call->args[2].data);
    reply_ok(call->reply);
}

static void run_error(struct command_call *call) {
    reply_error_format(call->reply, "%.*s", (int)call->args[2].size, call->args[2].data);
}

static void run_object(struct command_call *call) {
    struct buffer text = {0};
    if (keys_describe(call, call->args[2], &text)) {
        buffer_append_byte(&text, '\0');
        reply_simple(call->reply, text.data);
    } else {
        reply_error(call->reply, REPLY_NO_SUCH_KEY);
    }
    buffer_clear(&text);
}

/* A crash: nothing is flushed, no client is told. */
static void run_crash(struct command_call *call) {
    log_line(&call_server(call)->log, LOG_LEVEL_WARNING, "DEBUG SEGFAULT: crashing this process");
    volatile uintptr_t nowhere = 1;
    *(volatile char *)nowhere = 1;
}

/* The full digest of this node's state at what it has applied, in Redis's 40 digits. */
static void run_digest(struct command_call *call) {
    char text[41];
    snprintf(text, sizeof(text), "%040llx", (unsigned long long)storages_digest(call->storages));
    reply_simple(call->reply, text);
}

/* Of each value; zeros for a key that is not there. */
static void run_digest_value(struct command_call *call) {
    reply_array(call->reply, call->count - 2);
    for (uint32_t i = 2; i < call->count; i++) {
        const struct item *item = keyspace_find_silently(call, call->args[i]);
        char digest[SHA1_SIZE] = {0}, text[SHA1_TEXT_SIZE + 1] = {0};
        if (item != NULL) value_digest(call->storages, item, digest);
        sha1_print(digest, text);
        reply_simple(call->reply, text);
    }
}

static bool read_switch(struct command_call *call, bool *is_on) {
    int64_t number;
    if (!command_integer(call, 2, &number)) return false;
    *is_on = number != 0;
    reply_ok(call->reply);
    return true;
}

static void run_set_active_expire(struct command_call *call) {
    bool is_active;
    if (read_switch(call, &is_active))
        replica_expire_lazily(call_server(call)->replica, !is_active);
}

static void run_without_effect(struct command_call *call) {
    bool is_paused;
    (void)read_switch(call, &is_paused);
}

/* Redis's bound: a megabyte below what 32 bits hold. */
static void run_packed_threshold(struct command_call *call) {
    int64_t size = 0;
    bool is_size = call->args[2].size == 0 || config_parse_memory(call->args[2], &size);
    if (is_size && size >= 0 && size <= (1ll << 32) - (1 << 20))
        reply_ok(call->reply);
    else
        reply_error(call->reply, "ERR argument must be a memory value bigger than 1 and smaller "
                                 "than 4gb");
}

/* The state as a file, piece by piece, and what that file gives: in storages of their own, since
 * nothing but the log may change those in use. The reader compares the digests. */
static void run_reload(struct command_call *call) {
    enum { PIECE_SIZE = 1 << 20 };
    const struct rdb_write_options options = {.redis_version = BYTES(REDIS_VERSION),
                                              .compress = true};
    struct storages *copy = storages_create(call->seed);
    struct rdb_writer *writer = rdb_writer_create(call->storages, &options);
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = copy, .mode = RDB_LITERAL});
    struct buffer piece = {0};
    enum error error = ERROR_NONE;
    for (bool is_last = false; !is_last && error == ERROR_NONE;) {
        piece.size = 0;
        is_last = rdb_writer_next(writer, &piece, PIECE_SIZE);
        error = rdb_reader_feed(reader, buffer_bytes(&piece));
    }
    if (error == ERROR_NONE) error = rdb_reader_end(reader);
    if (error == ERROR_NONE)
        reply_ok(call->reply);
    else
        reply_error_format(call->reply, "ERR the state does not come back from its file: %s",
                           rdb_reader_error(reader));
    buffer_clear(&piece);
    rdb_reader_destroy(reader);
    rdb_writer_destroy(writer);
    storages_destroy(copy);
}

/* --- PROTOCOL: one reply of each kind ------------------------------------------------------------
 */

static void protocol_string(struct reply *reply) {
    reply_bulk_text(reply, "Hello World");
}
static void protocol_integer(struct reply *reply) {
    reply_integer(reply, 12345);
}
static void protocol_double(struct reply *reply) {
    reply_double(reply, 3.141);
}
static void protocol_null(struct reply *reply) {
    reply_null(reply);
}
static void protocol_array(struct reply *reply) {
    reply_array(reply, 3);
    for (int64_t i = 0; i < 3; i++)
        reply_integer(reply, i);
}
static void protocol_set(struct reply *reply) {
    reply_set(reply, 3);
    for (int64_t i = 0; i < 3; i++)
        reply_integer(reply, i);
}
static void protocol_map(struct reply *reply) {
    reply_map(reply, 3);
    for (int64_t i = 0; i < 3; i++) {
        reply_integer(reply, i);
        reply_boolean(reply, i == 1);
    }
}
static void protocol_attribute(struct reply *reply) {
    if (reply->protocol > 2) {
        reply_attribute(reply, 1);
        reply_bulk_text(reply, "key-popularity");
        reply_array(reply, 2);
        reply_bulk_text(reply, "key:123");
        reply_integer(reply, 90);
    }
    reply_bulk_text(reply, "Some real reply following the attribute");
}
static void protocol_push(struct reply *reply) {
    if (reply->protocol < 3) {
        reply_error(reply, "ERR RESP2 is not supported by this command");
        return;
    }
    reply_push(reply, 2);
    reply_bulk_text(reply, "server-cpu-usage");
    reply_integer(reply, 42);
    reply_bulk_text(reply, "Some real reply following the push reply");
}
static void protocol_big_number(struct reply *reply) {
    reply_big_number(reply, BYTES("1234567999999999999999999999999999999"));
}
static void protocol_true(struct reply *reply) {
    reply_boolean(reply, true);
}
static void protocol_false(struct reply *reply) {
    reply_boolean(reply, false);
}
static void protocol_verbatim(struct reply *reply) {
    reply_verbatim(reply, "txt", BYTES("This is a verbatim\nstring"));
}

static const struct {
    const char *word;
    void (*write)(struct reply *reply);
} protocol_kinds[] = {
    {"string", protocol_string},     {"integer", protocol_integer},  {"double", protocol_double},
    {"null", protocol_null},         {"array", protocol_array},      {"set", protocol_set},
    {"map", protocol_map},           {"attrib", protocol_attribute}, {"push", protocol_push},
    {"bignum", protocol_big_number}, {"true", protocol_true},        {"false", protocol_false},
    {"verbatim", protocol_verbatim},
};

static void run_protocol(struct command_call *call) {
    for (size_t i = 0; i < COUNT_OF(protocol_kinds); i++) {
        if (!command_option(call, 2, protocol_kinds[i].word)) continue;
        protocol_kinds[i].write(call->reply);
        return;
    }
    reply_error(call->reply, "ERR Wrong protocol type name. Please use one of the following: "
                             "string|integer|double|bignum|null|array|set|map|attrib|push|"
                             "verbatim|true|false");
}

/* --- the subcommands ---------------------------------------------------------------------------
 */

static void reply_scope(struct reply *reply, const struct command *command) {
    static const char *const words[] = {[SCOPE_ALL_SHARDS] = "all",
                                        [SCOPE_SHARD] = "shard",
                                        [SCOPE_NODE] = "node",
                                        [SCOPE_REFUSED] = "refused"};
    reply_bulk_text(reply, command->name);
    reply_bulk_text(reply, words[command->scope]);
}

/* Returns how many commands have a scope. `reply` may be NULL. */
static uint32_t list_scopes(const struct command_registry *registry, struct reply *reply) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < command_registry_count(registry); i++) {
        const struct command *command = command_registry_at(registry, i);
        bool has_scope = command->scope != SCOPE_UNDECLARED;
        count += has_scope + command->part_count;
        if (reply != NULL && has_scope) reply_scope(reply, command);
        for (uint32_t part = 0; reply != NULL && part < command->part_count; part++)
            reply_scope(reply, &command->parts[part]);
    }
    return count;
}

static void run_scopes(struct command_call *call) {
    const struct command_registry *registry = call_server(call)->registry;
    reply_map(call->reply, list_scopes(registry, NULL));
    (void)list_scopes(registry, call->reply);
}

static void run_help(struct command_call *call) {
    static const char *const lines[] = {
        "DIGEST",
        "    Return the digest of this node's whole state, as far as it has applied the log.",
        "DIGEST-VALUE <key> [<key> ...]",
        "    Return a digest of each key's value, the same as Redis's.",
        "ERROR <string>",
        "    Fail with exactly this text, for testing a client.",
        "LOADAOF",
        "    The same as RELOAD.",
        "LOG <message>",
        "    Add a line with this text to the node's log file.",
        "OBJECT <key>",
        "    Show where the value stands, its encoding, its size in a file, and its last use.",
        "PAUSE-CRON <0|1>",
        "    Changes nothing: there is no periodic job that could wait.",
        "POPULATE <count> [<prefix>] [<size>]",
        "    Create the string keys <prefix>:0 and so on, unless they exist, on all nodes. The",
        "    default prefix is 'key'. Values are cut or padded to <size> bytes.",
        "PROTOCOL <type>",
        "    Send a sample of one RESP3 type, for testing a client's parser: array, attrib,",
        "    bignum, double, false, integer, map, null, push, set, string, true or verbatim.",
        "QUICKLIST-PACKED-THRESHOLD <size>",
        "    Changes nothing: lists keep elements of all sizes alike.",
        "RELOAD",
        "    Write this node's state as a file, load that beside it, and compare the two.",
        "SCOPES",
        "    List what each command without keys covers on the standalone port of several shards.",
        "SEGFAULT",
        "    End this process as a crash would.",
        "SET-ACTIVE-EXPIRE <0|1>",
        "    0: while this node leads, keys that are due stay until a read meets them or",
        "    something is written. Hash fields still expire on time.",
        "SET-DISABLE-DENY-SCRIPTS <0|1>",
        "    Changes nothing: scripts may call DEBUG PROTOCOL, and no other command that",
        "    belongs to a node.",
        "SLEEP <seconds>",
        "    Block this node's event loop. <seconds> may have a fraction.",
    };
    commands_reply_help(call, lines, COUNT_OF(lines));
}

static const struct {
    const char *word;
    uint32_t count; /* of arguments, DEBUG and the word included */
    command_function *run;
    bool takes_more, needs_data;
} subcommands[] = {
    {"HELP", 2, run_help},
    {"DIGEST", 2, run_digest, .needs_data = true},
    {"DIGEST-VALUE", 2, run_digest_value, .takes_more = true, .needs_data = true},
    {"ERROR", 3, run_error},
    {"LOG", 3, run_log},
    {"OBJECT", 3, run_object, .needs_data = true},
    {"PROTOCOL", 3, run_protocol},
    {"SCOPES", 2, run_scopes},
    {"SEGFAULT", 2, run_crash},
    {"SLEEP", 3, run_sleep},
    {"SET-ACTIVE-EXPIRE", 3, run_set_active_expire},
    {"PAUSE-CRON", 3, run_without_effect},
    {"QUICKLIST-PACKED-THRESHOLD", 3, run_packed_threshold},
    {"RELOAD", 2, run_reload, .needs_data = true},
    {"LOADAOF", 2, run_reload,
     .needs_data = true}, /* no client may take the log away from the state */
    {"SET-DISABLE-DENY-SCRIPTS", 3, run_without_effect},
};

static void run_debug(struct command_call *call) {
    for (size_t i = 0; i < COUNT_OF(subcommands); i++) {
        bool fits = subcommands[i].takes_more ? call->count >= subcommands[i].count
                                              : call->count == subcommands[i].count;
        if (!fits || !command_option(call, 1, subcommands[i].word)) continue;
        if (subcommands[i].needs_data && replica_is_witness(call_server(call)->replica))
            reply_error(call->reply,
                        "ERR this node is a witness: send this command to a data node");
        else
            subcommands[i].run(call);
        return;
    }
    reply_error_format(call->reply,
                       "ERR unknown subcommand or wrong number of arguments for '%.*s'. "
                       "Try DEBUG HELP.",
                       (int)(call->args[1].size < 128 ? call->args[1].size : 128),
                       call->args[1].data);
}

static const struct command debug_commands[] = {
    {.id = COMMANDS_ID_DEBUG,
     .name = "debug",
     .scope = SCOPE_NODE,
     .run = run_debug,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE,
     .group = "server",
     .since = "1.0.0",
     .complexity = "That of the subcommand",
     .summary = "Inspect or disturb a node in tests"},
};

const struct command_family *debug_family(void) {
    static const struct command_family family = {debug_commands, COUNT_OF(debug_commands)};
    return &family;
}
