/* script_commands.c: see script_commands.h.
 *
 * A script that may write runs in the apply of its log entry, on every node. Its text is remembered
 * there, so EVALSHA finds it everywhere. A read runs on one node and leaves nothing. */
#include "src/lua/script_commands.h"

#include "src/lua/once.h"
#include "src/lua/runner.h"
#include "src/lua/vm/shebang.h"
#include "storages/core/command/once_syntax.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/scripts/scripts.h"
#include "storages/generic/intake.h"

/* --- running ------------------------------------------------------------------------------------
 */

/* The name, in lower case, and the text of a script; and what its first line says. */
struct source {
    char name[SHA1_TEXT_SIZE];
    struct bytes text;
    struct shebang shebang;
};

static struct engine_program program_of(const struct source *source) {
    return (struct engine_program){
        .name = bytes_of(source->name, sizeof(source->name)),
        .text = bytes_slice(source->text, source->shebang.size, SIZE_MAX),
    };
}

static bool read_key_count(struct command_call *call, uint32_t *count) {
    return runner_read_key_count(call, REPLY_NOT_INTEGER, count);
}

/* `script`: as it is remembered; or NULL. */
static void run_source(struct command_call *call, const struct source *source, uint32_t key_count,
                       const struct script *script) {
    struct engine_program program = program_of(source);
    if (script != NULL && !call->only_reads) storages_touch_script(call->storages, script);
    if (script != NULL && call->only_reads) storages_note_script_read(call->storages, script);
    struct habit habit = runner_run(call, &program, (struct bytes){0}, key_count, &source->shebang,
                                    script == NULL ? (struct habit){0} : script->habit);
    if (script != NULL) storages_note_run(call->storages, script, habit);
}

/* --- EVAL ---------------------------------------------------------------------------------------
 */

static bool read_text(struct bytes text, struct source *source, struct reply *reply) {
    source->text = text;
    sha1_text(text, source->name);
    return shebang_read(text, &source->shebang, reply);
}

/* What can't be compiled is not remembered: false after an error reply. A read finds the text gone
 * only if it was flushed or evicted just now: then it runs in the log once more; *script is NULL.
 * So it is after EVAL_RO on a full member. */
static bool remember(struct command_call *call, const struct source *source, bool is_evictable,
                     const struct script **script) {
    *script = storages_find_script(call->storages, bytes_of(source->name, sizeof(source->name)));
    if (*script != NULL) return true;
    struct engine_program program = program_of(source);
    struct engine *engine = runner_of(call->storages)->engine;
    /* Compiling a short text takes less memory than every script may use. */
    enum { SHORT_TEXT_BYTES = 64 << 10 };
    struct engine_room room = caller_room(call->storages);
    bool is_short = source->text.size <= SHORT_TEXT_BYTES, is_compiled;
    if (is_short && is_evictable && !call->only_reads)
        is_compiled = engine_compile_for_run(engine, &program, call->reply);
    else if (is_short || room.limit == NULL)
        is_compiled = engine_compile(engine, &program, call->reply);
    else
        is_compiled = engine_load(engine, &program, room, NULL, call->reply);
    if (!is_compiled) return false;
    if (call->only_reads) {
        call->to_be_logged = true;
        return true;
    }
    if ((call->command->flags & COMMAND_NEVER_GROWS) != 0 &&
        !intake_admit_optional(storages_meter(call->storages), source->text.size))
        return true;
    *script = storages_add_script(call->storages, source->name, source->text, is_evictable);
    char evicted[SHA1_TEXT_SIZE];
    if (storages_evict_script(call->storages, evicted))
        engine_drop_image(engine, bytes_of(evicted, sizeof(evicted)));
    return true;
}

static void run_eval(struct command_call *call) {
    struct source source;
    const struct script *script;
    uint32_t key_count;
    bool is_evictable = storages_level(call->storages) >= LEVEL_OF_PARITY;
    if (read_key_count(call, &key_count) && read_text(call->args[1], &source, call->reply) &&
        remember(call, &source, is_evictable, &script))
        run_source(call, &source, key_count, script);
}

/* Under a name in any case; or NULL. */
static const struct script *find_script(const struct storages *storages, struct bytes name) {
    char lower[SHA1_TEXT_SIZE];
    if (name.size != sizeof(lower)) return NULL;
    for (size_t i = 0; i < sizeof(lower); i++)
        lower[i] = byte_lower(name.data[i]);
    return storages_find_script(storages, bytes_of(lower, sizeof(lower)));
}

static void run_evalsha(struct command_call *call) {
    struct source source;
    uint32_t key_count;
    if (!read_key_count(call, &key_count)) return;
    const struct script *script = find_script(call->storages, call->args[1]);
    if (script == NULL) {
        reply_error(call->reply, "NOSCRIPT No matching script. Please use EVAL.");
        return;
    }
    memcpy(source.name, script->name, sizeof(source.name));
    source.text = script_text(script);
    if (shebang_read(source.text, &source.shebang, call->reply))
        run_source(call, &source, key_count, script);
}

/* --- what runs as a read -------------------------------------------------------------------------
 */

/* The text is the same for ever under its name, so what it says counts until the script runs; only
 * a new one has to go through the log, to be remembered. */
static bool text_may_write(const struct script *script) {
    struct shebang shebang;
    struct reply nowhere = {.protocol = 2};
    if (script == NULL || script->size < 2 || script->text[0] != '#') return true;
    return !shebang_read(script_text(script), &shebang, &nowhere) ||
           (shebang.flags & SHEBANG_NO_WRITES) == 0;
}

static const struct script *find_text(const struct storages *storages, struct bytes text) {
    char name[SHA1_TEXT_SIZE];
    sha1_text(text, name);
    return storages_find_script(storages, bytes_of(name, sizeof(name)));
}

static bool eval_may_write(const struct storages *storages, const struct bytes *args,
                           uint32_t count) {
    (void)count;
    return args[1].size < 2 || args[1].data[0] != '#' ||
           text_may_write(find_text(storages, args[1]));
}

static bool evalsha_may_write(const struct storages *storages, const struct bytes *args,
                              uint32_t count) {
    (void)count;
    return text_may_write(find_script(storages, args[1]));
}

/* Nearly all scripts that only read do not say so. Of a long text the name alone takes longer than
 * the log. */
static enum read_odds eval_likely_reads(const struct command_trial *trial) {
    enum { TEXT_MAX = 1024 };
    struct bytes text = trial->args[1];
    if (text.size > TEXT_MAX) return READS_UNLIKELY;
    const struct script *script = find_text(trial->storages, text);
    return script == NULL ? runner_read_odds((struct habit){0}, text)
                          : runner_read_odds(script->habit, script_text(script));
}

static enum read_odds evalsha_likely_reads(const struct command_trial *trial) {
    const struct script *script = find_script(trial->storages, trial->args[1]);
    return script == NULL ? READS_UNLIKELY : runner_read_odds(script->habit, script_text(script));
}

/* Only a new text would go through the log. */
static enum read_odds eval_ro_likely_reads(const struct command_trial *trial) {
    enum read_odds odds = runner_read_odds((struct habit){0}, trial->args[1]);
    return odds != READS_UNLIKELY && find_text(trial->storages, trial->args[1]) == NULL
               ? odds
               : READS_UNLIKELY;
}

static bool eval_ro_may_write(const struct storages *storages, const struct bytes *args,
                              uint32_t count) {
    (void)count;
    return find_text(storages, args[1]) == NULL;
}

/* --- what CLIENT PAUSE WRITE lets through --------------------------------------------------------
 */

static bool text_only_reads(struct storages *storages, struct bytes text) {
    (void)storages;
    struct shebang shebang;
    struct reply nowhere = {.protocol = 2};
    return shebang_read(text, &shebang, &nowhere) && (shebang.flags & SHEBANG_NO_WRITES) != 0;
}

static bool name_only_reads(struct storages *storages, struct bytes name) {
    const struct script *script = find_script(storages, name);
    return script != NULL && text_only_reads(storages, script_text(script));
}

static bool text_declares_writes(struct storages *storages, struct bytes text) {
    (void)storages;
    struct shebang shebang;
    struct reply nowhere = {.protocol = 2};
    return shebang_read(text, &shebang, &nowhere) && shebang.is_there &&
           (shebang.flags & SHEBANG_NO_WRITES) == 0;
}

static bool name_declares_writes(struct storages *storages, struct bytes name) {
    const struct script *script = find_script(storages, name);
    return script != NULL && text_declares_writes(storages, script_text(script));
}

/* --- SCRIPT -------------------------------------------------------------------------------------
 */

static void run_load(struct command_call *call) {
    struct source source;
    const struct script *script;
    if (!read_text(call->args[2], &source, call->reply) || !remember(call, &source, false, &script))
        return;
    if (script->is_evictable) storages_keep_script(call->storages, script);
    reply_bulk(call->reply, bytes_of(source.name, sizeof(source.name)));
}

static void run_exists(struct command_call *call) {
    reply_array(call->reply, call->count - 2);
    for (uint32_t i = 2; i < call->count; i++)
        reply_integer(call->reply, find_script(call->storages, call->args[i]) != NULL);
}

static void run_show(struct command_call *call) {
    const struct script *script = find_script(call->storages, call->args[2]);
    if (script == NULL)
        reply_error(call->reply, "NOSCRIPT No matching script.");
    else
        reply_bulk(call->reply, script_text(script));
}

static void run_flush(struct command_call *call) {
    bool is_known =
        call->count == 2 ||
        (call->count == 3 && (command_option(call, 2, "sync") || command_option(call, 2, "async")));
    if (!is_known) {
        reply_error(call->reply, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        return;
    }
    storages_flush_scripts(call->storages);
    runner_shrink_images(call->storages, 0);
    reply_ok(call->reply);
}

/* While a script runs, the server answers this command itself (src/server/busy.c). */
void script_run_kill(struct command_call *call) {
    reply_error(call->reply, "NOTBUSY No scripts in execution right now.");
}

static void run_help(struct command_call *call) {
    static const char *const lines[] = {
        "EXISTS <sha1> [<sha1> ...]",
        "    For each digest, reply with 1 if its script is cached, and otherwise with 0.",
        "FLUSH [ASYNC|SYNC]",
        "    Empty the script cache of every node. Both modes do the same.",
        "KILL",
        "    Stop the script that this node is running, if it runs as a read.",
        "LOAD <script>",
        "    Compile <script>, cache it on every node, and reply with its SHA-1 for EVALSHA.",
        "SHOW <sha1>",
        "    Return the source of a cached script.",
        NULL,
    };
    command_reply_help(call, lines);
}

/* --- rows ---------------------------------------------------------------------------------------
 */

#define RUN_FLAGS                                                                                  \
    (COMMAND_NOSCRIPT | COMMAND_STALE | COMMAND_SKIP_MONITOR | COMMAND_NO_MANDATORY_KEYS |         \
     COMMAND_MOVABLEKEYS | COMMAND_SCRIPTED)
#define RUN_ARGUMENTS "i:numkeys k:key#0?* s:arg?*"
#define RUN_COMPLEXITY "That of the script's code and of the commands that it calls"

static const struct command script_commands[] = {
    {.id = 870,
     .name = "eval",
     .run = run_eval,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .writes_with = "",
     .may_write = eval_may_write,
     .likely_reads = eval_likely_reads,
     .flags = RUN_FLAGS | COMMAND_MAY_REPLICATE,
     .only_reads = text_only_reads,
     .declares_writes = text_declares_writes,
     .keys = {.numkeys_at = 2},
     .key_flags = "RW ACCESS UPDATE",
     .key_notes = "The script may read or change any key that it is given",
     .categories = "scripting",
     .group = "scripting",
     .since = "2.6.0",
     .complexity = RUN_COMPLEXITY,
     .summary = "Run Lua source as one atomic step, and cache it",
     .arguments = "s:script " RUN_ARGUMENTS},
    {.id = 871,
     .name = "evalsha",
     .run = run_evalsha,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .writes_with = "",
     .may_write = evalsha_may_write,
     .likely_reads = evalsha_likely_reads,
     .flags = RUN_FLAGS | COMMAND_MAY_REPLICATE,
     .only_reads = name_only_reads,
     .declares_writes = name_declares_writes,
     .keys = {.numkeys_at = 2},
     .key_flags = "RW ACCESS UPDATE",
     .categories = "scripting",
     .group = "scripting",
     .since = "2.6.0",
     .complexity = RUN_COMPLEXITY,
     .summary = "Run the cached script that has this SHA-1 as one atomic step",
     .arguments = "s:sha1 " RUN_ARGUMENTS},
    {.id = 872,
     .name = "eval_ro",
     .run = run_eval,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .writes_with = "",
     .may_write = eval_ro_may_write,
     .likely_reads = eval_ro_likely_reads,
     .flags = RUN_FLAGS | COMMAND_READONLY | COMMAND_NEVER_GROWS,
     .keys = {.numkeys_at = 2},
     .key_flags = "RO ACCESS",
     .key_notes = "The script may read any key that it is given",
     .categories = "scripting",
     .group = "scripting",
     .since = "7.0.0",
     .complexity = RUN_COMPLEXITY,
     .summary = "Run Lua source as a read, in which writes fail",
     .arguments = "s:script " RUN_ARGUMENTS},
    {.id = 873,
     .name = "evalsha_ro",
     .run = run_evalsha,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .writes_with = "",
     .flags = RUN_FLAGS | COMMAND_READONLY | COMMAND_NEVER_GROWS,
     .keys = {.numkeys_at = 2},
     .key_flags = "RO ACCESS",
     .categories = "scripting",
     .group = "scripting",
     .since = "7.0.0",
     .complexity = RUN_COMPLEXITY,
     .summary = "Run the cached script that has this SHA-1 as a read, in which writes fail",
     .arguments = "s:sha1 " RUN_ARGUMENTS},
    {.id = 874,
     .name = "script",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .group = "scripting",
     .since = "2.6.0",
     .complexity = "That of the subcommand",
     .summary = "Manage the replicated cache of Lua scripts"},
    {.id = 875,
     .name = "script|load",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_load,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = COMMAND_NOSCRIPT | COMMAND_STALE,
     .categories = "scripting",
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .group = "scripting",
     .since = "2.6.0",
     .complexity = "O(N) for N bytes of source",
     .summary = "Compile a script, cache it on every node, and return its SHA-1",
     .arguments = "s:script"},
    {.id = 876,
     .name = "script|exists",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_exists,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_NOSCRIPT,
     .categories = "scripting",
     .tips = "request_policy:all_shards response_policy:agg_logical_and",
     .group = "scripting",
     .since = "2.6.0",
     .complexity = "O(1) per digest",
     .summary = "Test which SHA-1 digests belong to a cached script",
     .arguments = "s:sha1*"},
    {.id = 877,
     .name = "script|flush",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_flush,
     .arity = -2,
     .place = COMMAND_LOG,
     .waits = true, /* The cache decides whether the client's next script goes through the log. */
     .effect = EFFECT_NONE,
     .flags = COMMAND_NOSCRIPT | COMMAND_NEVER_GROWS,
     .categories = "scripting",
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .group = "scripting",
     .since = "2.6.0",
     .complexity = "O(N) for N cached scripts",
     .summary = "Empty the script cache of every node",
     .arguments = "o:async@6.2.0?(t:async=ASYNC t:sync=SYNC)"},
    {.id = 878,
     .name = "script|kill",
     .scope = SCOPE_NODE,
     .run = script_run_kill,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_NOSCRIPT | COMMAND_ALLOW_BUSY,
     .categories = "scripting",
     .tips = "request_policy:all_shards response_policy:one_succeeded",
     .group = "scripting",
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Abort a script that this node runs as a read"},
    {.id = 879,
     .name = "script|help",
     .scope = SCOPE_NODE,
     .run = run_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "scripting",
     .group = "scripting",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of SCRIPT"},
    {.id = 869,
     .name = "script|show",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_show,
     .arity = 3,
     .place = COMMAND_READ,
     .flags = COMMAND_NOSCRIPT | COMMAND_STALE,
     .categories = "scripting",
     .group = "scripting",
     .since = "8.0.0",
     .complexity = "O(N) for N bytes of source",
     .summary = "Return the source of a cached script",
     .arguments = "s:sha1"},
    {.id = COMMAND_ID_ONCE,
     .name = "once",
     .run = once_run,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = COMMAND_SCRIPTED | COMMAND_MAY_REPLICATE | COMMAND_NOSCRIPT | COMMAND_MOVABLEKEYS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS INSERT;? RW ACCESS UPDATE",
     .key_notes = "The token, which stores the reply;The keys of the command",
     .level = LEVEL_OF_ONCE,
     .categories = "write",
     .group = "generic",
     .since = "7.0.0",
     .complexity = "That of the command, and O(N) for N bytes of its arguments and reply",
     .summary = "Run a command unless its token exists, and store its reply under the token",
     .arguments = "k:token#0 i:seconds=EX? s:command s:argument?*"},
};

const struct command_family script_family = {script_commands, COUNT_OF(script_commands)};
