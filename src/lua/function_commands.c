/* function_commands.c: FUNCTION and FCALL. The state keeps the libraries' texts; which functions
 * they have is found by loading them (functions.h). */
#include "base/glob.h"
#include "src/lua/runner.h"
#include "src/lua/script_commands.h"
#include "src/lua/vm/shebang.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/scripts/scripts.h"

/* runner_with_functions(), but the driver learns of the memory that the libraries take. */
static struct runner *runner_for(const struct command_call *call) {
    struct runner *runner = runner_of(call->storages);
    functions_follow(&runner->functions, runner->engine, &storages_meter(call->storages)->watch,
                     storages_libraries(call->storages));
    return runner;
}

/* --- FCALL --------------------------------------------------------------------------------------
 */

/* A stored library has no functions if a limit has fallen, or if a release before 0.24 took it from
 * a file. */
static void refuse_unknown(const struct command_call *call, const struct functions *functions) {
    const struct libraries *libraries = storages_libraries(call->storages);
    for (uint32_t i = 0; i < libraries_count(libraries); i++) {
        struct bytes name = library_name(libraries_at(libraries, i));
        if (functions_first_of(functions, name) != NULL) continue;
        reply_error_format(call->reply,
                           "ERR Function not found: the library '%.*s' cannot be loaded, and "
                           "FUNCTION LOAD REPLACE with its code shows why",
                           (int)name.size, name.data);
        return;
    }
    reply_error(call->reply, "ERR Function not found");
}

/* A run takes the library's heap, and as much again if this node has no image. The room leaves a
 * quarter of the free memory unused. True after an error reply. */
static bool lacks_room(const struct command_call *call, const struct function *function) {
    if (LIKELY(function->heap_bytes <= MEMBER_MINIMUM_BYTES) ||
        storages_level(call->storages) < LEVEL_OF_RESTORE)
        return false;
    struct engine_room room = caller_room(call->storages);
    if (room.limit == NULL || function->heap_bytes / 2 * 3 <= room.bytes) return false;
    reply_error_format(call->reply, "OOM loading the library '%.*s' would exceed %s",
                       (int)function->library.size, function->library.data,
                       memory_limit_name(room.limit).text);
    return true;
}

static void run_fcall(struct command_call *call) {
    struct runner *runner = runner_for(call);
    const struct function *function = functions_find(&runner->functions, call->args[1]);
    uint32_t key_count;
    if (function == NULL) {
        refuse_unknown(call, &runner->functions);
        return;
    }
    if (!runner_read_key_count(call, "ERR Bad number of keys provided", &key_count)) return;
    if (lacks_room(call, function)) return;
    struct shebang shebang = {.is_there = true, .flags = function->flags};
    const struct library *library =
        libraries_find(storages_libraries(call->storages), function->library);
    struct engine_program program = functions_program_of(function, library_text(library));
    ((struct function *)function)->habit =
        runner_run(call, &program, function->name, key_count, &shebang, function->habit);
    runner->functions.recent = function;
}

/* By what this node knows at the moment: what runs in the log without need does no harm, and a
 * function that has come to write meanwhile is refused there as any read-only one. */
static const struct functions *known_functions(const struct storages *storages) {
    const struct runner *runner = storages_engine(storages);
    bool is_current =
        runner != NULL && runner->functions.changes == storages_libraries(storages)->changes;
    return is_current ? &runner->functions : NULL;
}

static const struct function *look_up(const struct storages *storages, struct bytes name) {
    const struct functions *functions = known_functions(storages);
    return functions == NULL ? NULL : functions_find(functions, name);
}

static bool is_known_to_read(const struct storages *storages, struct bytes name) {
    const struct function *function = look_up(storages, name);
    return function != NULL && (function->flags & SHEBANG_NO_WRITES) != 0;
}

static enum read_odds fcall_likely_reads(const struct command_trial *trial) {
    const struct libraries *libraries = storages_libraries(trial->storages);
    /* After a change of the libraries, only a probe finds out which text the function has. */
    if (known_functions(trial->storages) == NULL)
        return libraries_count(libraries) > 0 ? READS_NOW : READS_UNLIKELY;
    const struct function *function = look_up(trial->storages, trial->args[1]);
    if (function == NULL) return READS_UNLIKELY;
    if (!habit_is_new(function->habit)) return habit_odds(function->habit);
    return runner_read_odds(function->habit,
                            library_text(libraries_find(libraries, function->library)));
}

static bool fcall_may_write(const struct storages *storages, const struct bytes *args,
                            uint32_t count) {
    (void)count;
    return !is_known_to_read(storages, args[1]);
}

/* Here the log can't find it out: CLIENT PAUSE stops what comes there. */
static bool function_only_reads(struct storages *storages, struct bytes name) {
    (void)runner_with_functions(storages);
    return is_known_to_read(storages, name);
}

static bool function_declares_writes(struct storages *storages, struct bytes name) {
    return !function_only_reads(storages, name) && look_up(storages, name) != NULL;
}

static void refuse_count(struct command_call *call) {
    reply_error_format(call->reply,
                       "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try "
                       "FUNCTION HELP.",
                       (int)call->args[1].size, call->args[1].data);
}

/* --- changes ------------------------------------------------------------------------------------
 */

static void note_need_of_valkey(struct command_call *call) {
    if (effects_are_on(call->storages))
        effects_note_need(storages_effects(call->storages), EFFECTS_NEED_VALKEY_LIBRARY);
}

/* False after an error reply; then nothing has changed. */
static bool load_library(struct command_call *call, struct bytes name, struct bytes text) {
    struct runner *runner = runner_for(call);
    struct buffer found = {0};
    if (!functions_admit(runner->engine, caller_room(call->storages), &runner->functions, name,
                         text, &found, call->reply))
        return false;
    functions_add(&runner->functions, name, &found);
    if (functions_first_of(&runner->functions, name)->needs_valkey) note_need_of_valkey(call);
    storages_put_library(call->storages, name, text);
    functions_note_change(&runner->functions, storages_libraries(call->storages));
    return true;
}

static void run_load(struct command_call *call) {
    struct buffer name = {0}, complaint = {0};
    struct bytes text = call->args[call->count - 1];
    bool replaces = false;
    for (uint32_t i = 2; i + 1 < call->count; i++) {
        if (!command_option(call, i, "replace")) {
            reply_error_format(call->reply, "ERR Unknown option given: %.*s",
                               (int)call->args[i].size, call->args[i].data);
            return;
        }
        replaces = true;
    }
    if (!library_read_name(text, &name, &complaint)) {
        buffer_append_byte(&complaint, '\0');
        reply_error_format(call->reply, "ERR %s", complaint.data);
    } else if (!replaces &&
               libraries_find(storages_libraries(call->storages), buffer_bytes(&name)) != NULL) {
        reply_error_format(call->reply, "ERR Library '%.*s' already exists", (int)name.size,
                           name.data);
    } else if (load_library(call, buffer_bytes(&name), text)) {
        reply_bulk(call->reply, buffer_bytes(&name));
    }
    buffer_clear(&name);
    buffer_clear(&complaint);
}

static void run_delete(struct command_call *call) {
    struct runner *runner = runner_for(call);
    if (!storages_remove_library(call->storages, call->args[2])) {
        reply_error(call->reply, "ERR Library not found");
        return;
    }
    functions_remove(&runner->functions, call->args[2]);
    functions_note_change(&runner->functions, storages_libraries(call->storages));
    reply_ok(call->reply);
}

static void run_flush(struct command_call *call) {
    if (call->count > 3) {
        refuse_count(call);
    } else if (call->count == 3 && !command_option(call, 2, "sync") &&
               !command_option(call, 2, "async")) {
        reply_error(call->reply, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
    } else {
        storages_flush_libraries(call->storages);
        reply_ok(call->reply);
    }
}

/* --- DUMP and RESTORE ---------------------------------------------------------------------------
 */

static void run_dump(struct command_call *call) {
    struct buffer dump = {0};
    dump_write_libraries(storages_libraries(call->storages), &dump);
    dump_seal(&dump);
    reply_bulk(call->reply, buffer_bytes(&dump));
    buffer_clear(&dump);
}

/* What there will be if all goes well. */
struct restoring {
    struct storages *storages;
    struct engine *engine;
    struct functions functions;
    struct libraries all, restored;
    bool replaces;
    uint64_t room_bytes; /* for the decompressed texts (allowance.h) */
};

/* False after an error reply. */
static bool restore_library(struct restoring *restoring, struct bytes text, struct reply *reply) {
    struct buffer name_buffer = {0}, complaint = {0}, found = {0};
    bool good = false;
    if (!library_read_name(text, &name_buffer, &complaint)) {
        buffer_append_byte(&complaint, '\0');
        reply_error_format(reply, "ERR %s", complaint.data);
        goto done;
    }
    struct bytes name = buffer_bytes(&name_buffer);
    if (libraries_find(&restoring->restored, name) != NULL) {
        reply_error_format(reply, "ERR Library '%.*s' already exists", (int)name.size, name.data);
    } else if (!restoring->replaces && libraries_find(&restoring->all, name) != NULL) {
        reply_error_format(reply, "ERR Library %.*s already exists", (int)name.size, name.data);
    } else if (functions_admit(restoring->engine, caller_room(restoring->storages),
                               &restoring->functions, name, text, &found, reply)) {
        functions_add(&restoring->functions, name, &found);
        libraries_put(&restoring->restored, name, text);
        good = true;
    }
done:
    buffer_clear(&name_buffer);
    buffer_clear(&complaint);
    return good;
}

static bool restore_all(struct restoring *restoring, struct bytes dump, struct reply *reply) {
    struct dump_reader reader = {.input = {.at = dump.data, .end = dump.data + dump.size}};
    reader.input.is_limited = true;
    reader.input.unpack_room = restoring->room_bytes;
    struct bytes text;
    bool good = true;
    while (good && dump_next_library(&reader, &text))
        good = restore_library(restoring, text, reply);
    const struct meter *meter = storages_meter(restoring->storages);
    if (reader.input.error == ERROR_FULL)
        meter_reply_too_large(meter, !meter->is_active || meter_is_bound_by_member(meter), "",
                              reply);
    else if (good && reader.wrong != NULL)
        reply_error_format(reply, "ERR %s", reader.wrong);
    good = good && reader.wrong == NULL;
    dump_reader_clear(&reader);
    return good;
}

/* With the lowest payload version, which every replica accepts. */
static void emit_restore(struct command_call *call, struct bytes libraries, const char *policy) {
    if (!effects_are_on(call->storages)) return;
    struct buffer payload = {0};
    buffer_append_bytes(&payload, libraries);
    dump_seal(&payload);
    EFFECT(call, BYTES("function"), BYTES("restore"), buffer_bytes(&payload),
           bytes_of_text(policy));
    buffer_clear(&payload);
}

/* Everything or nothing. */
static void run_restore(struct command_call *call) {
    static const char *const policies[] = {"append", "replace", "flush"};
    enum { APPEND, REPLACE, FLUSH, NONE };
    int policy = APPEND;
    if (call->count > 4) {
        refuse_count(call);
        return;
    }
    if (call->count == 4)
        while (policy < NONE && !command_option(call, 3, policies[policy]))
            policy++;
    struct bytes dump = call->args[2];
    if (policy == NONE) {
        reply_error(call->reply, "ERR Wrong restore policy given, value should be either FLUSH, "
                                 "APPEND or REPLACE.");
        return;
    }
    bool is_relaxed = storages_settings(call->storages)->rdb_version_is_relaxed != 0;
    struct rdb_source source = {.level = command_level(call), .is_relaxed = is_relaxed};
    if (!dump_open(&dump, &source)) {
        reply_error(call->reply, REPLY_PAYLOAD_VERSION);
        return;
    }
    struct runner *runner = runner_for(call);
    struct restoring restoring = {
        .storages = call->storages, .engine = runner->engine, .replaces = policy == REPLACE};
    restoring.room_bytes = allowance_room(call) / 4; /* each text is held four times meanwhile */
    const struct libraries *present = storages_libraries(call->storages);
    for (uint32_t i = 0; policy != FLUSH && i < libraries_count(present); i++)
        libraries_put(&restoring.all, library_name(libraries_at(present, i)),
                      library_text(libraries_at(present, i)));
    functions_follow(&restoring.functions, runner->engine, &storages_meter(call->storages)->watch,
                     &restoring.all);
    if (restore_all(&restoring, dump, call->reply)) {
        emit_restore(call, dump, policies[policy]);
        if (functions_need_valkey(&restoring.functions, &restoring.restored))
            note_need_of_valkey(call);
        if (policy == FLUSH) storages_flush_libraries(call->storages);
        for (uint32_t i = 0; i < libraries_count(&restoring.restored); i++)
            storages_put_library(call->storages, library_name(libraries_at(&restoring.restored, i)),
                                 library_text(libraries_at(&restoring.restored, i)));
        functions_clear(&runner->functions);
        runner->functions = restoring.functions;
        functions_note_change(&runner->functions, present);
        restoring.functions = (struct functions){0};
        reply_ok(call->reply);
    }
    functions_clear(&restoring.functions);
    libraries_clear(&restoring.all);
    libraries_clear(&restoring.restored);
}

/* --- telling ------------------------------------------------------------------------------------
 */

static void reply_flags(struct reply *reply, uint32_t flags) {
    reply_set(reply, (uint64_t)__builtin_popcount(flags));
    for (uint32_t i = 0; shebang_flag_name(i) != NULL; i++)
        if ((flags & 1u << i) != 0) reply_simple(reply, shebang_flag_name(i));
}

static void reply_functions(struct reply *reply, const struct functions *functions,
                            struct bytes library) {
    const struct function *first = functions_first_of(functions, library);
    uint32_t count = 0;
    for (const struct function *function = first; function != NULL; function = function->next)
        count++;
    reply_array(reply, count);
    for (const struct function *function = first; function != NULL; function = function->next) {
        reply_map(reply, 3);
        reply_bulk_text(reply, "name");
        reply_bulk(reply, function->name);
        reply_bulk_text(reply, "description");
        if (function->description.data == NULL)
            reply_null(reply);
        else
            reply_bulk(reply, function->description);
        reply_bulk_text(reply, "flags");
        reply_flags(reply, function->flags);
    }
}

static void reply_library(struct reply *reply, const struct functions *functions,
                          const struct library *library, bool with_code) {
    reply_map(reply, with_code ? 4 : 3);
    reply_bulk_text(reply, "library_name");
    reply_bulk(reply, library_name(library));
    reply_bulk_text(reply, "engine");
    reply_bulk_text(reply, "LUA");
    reply_bulk_text(reply, "functions");
    reply_functions(reply, functions, library_name(library));
    if (!with_code) return;
    reply_bulk_text(reply, "library_code");
    reply_bulk(reply, library_text(library));
}

/* LIBRARYNAME pattern and WITHCODE, each once; false after an error reply. */
static bool read_list_options(struct command_call *call, struct bytes *pattern, bool *with_code) {
    for (uint32_t i = 2; i < call->count; i++) {
        if (!*with_code && command_option(call, i, "withcode")) {
            *with_code = true;
        } else if (pattern->data == NULL && command_option(call, i, "libraryname")) {
            if (++i == call->count) {
                reply_error(call->reply, "ERR library name argument was not given");
                return false;
            }
            *pattern = call->args[i];
        } else {
            reply_error_format(call->reply, "ERR Unknown argument %.*s", (int)call->args[i].size,
                               call->args[i].data);
            return false;
        }
    }
    return true;
}

static void run_list(struct command_call *call) {
    const struct functions *functions = &runner_for(call)->functions;
    const struct libraries *libraries = storages_libraries(call->storages);
    struct bytes pattern = {0};
    bool with_code = false;
    if (!read_list_options(call, &pattern, &with_code)) return;
    if (pattern.data == NULL) pattern = BYTES("*");
    uint32_t count = 0;
    for (uint32_t i = 0; i < libraries_count(libraries); i++)
        count += glob_match(pattern, library_name(libraries_at(libraries, i)), true);
    reply_array(call->reply, count);
    for (uint32_t i = 0; i < libraries_count(libraries); i++) {
        const struct library *library = libraries_at(libraries, i);
        if (glob_match(pattern, library_name(library), true))
            reply_library(call->reply, functions, library, with_code);
    }
}

static void reply_running(struct reply *reply, const struct running_script *script,
                          uint64_t duration_ms) {
    reply_map(reply, 3);
    reply_bulk_text(reply, "name");
    reply_bulk(reply, script->name);
    reply_bulk_text(reply, "command");
    reply_array(reply, script->count);
    for (uint32_t i = 0; i < script->count; i++)
        reply_bulk(reply, script->args[i]);
    reply_bulk_text(reply, "duration_ms");
    reply_integer(reply, (int64_t)duration_ms);
}

void function_reply_stats(struct command_call *call, const struct running_script *script,
                          uint64_t duration_ms) {
    reply_map(call->reply, 2);
    reply_bulk_text(call->reply, "running_script");
    if (script == NULL)
        reply_null(call->reply);
    else
        reply_running(call->reply, script, duration_ms);
    reply_bulk_text(call->reply, "engines");
    reply_map(call->reply, 1);
    reply_bulk_text(call->reply, "LUA");
    reply_map(call->reply, 2);
    reply_bulk_text(call->reply, "libraries_count");
    reply_integer(call->reply, libraries_count(storages_libraries(call->storages)));
    reply_bulk_text(call->reply, "functions_count");
    reply_integer(call->reply, (int64_t)runner_look(call->storages, UINT64_MAX).functions);
}

static void run_stats(struct command_call *call) {
    function_reply_stats(call, NULL, 0);
}

static void run_help(struct command_call *call) {
    static const char *const lines[] = {
        "DELETE <library name>",
        "    Delete a library with all its functions, on every node of the cluster.",
        "DUMP",
        "    Give all libraries in a form that RESTORE takes, here or in Redis.",
        "FLUSH [ASYNC|SYNC]",
        "    Remove every library from every node. Both modes do the same.",
        "KILL",
        "    Stop the function that this node is running, if it runs as a read.",
        "LIST [LIBRARYNAME <pattern>] [WITHCODE]",
        "    Tell the libraries, their functions and, if wanted, their texts.",
        "LOAD [REPLACE] <library code>",
        "    Make a library of this text, which begins with #!lua name=<library name>.",
        "RESTORE <dump> [FLUSH|APPEND|REPLACE]",
        "    Take libraries from a dump: all of them or none.",
        "STATS",
        "    Tell how many libraries and functions there are.",
        NULL,
    };
    command_reply_help(call, lines);
}

/* --- rows ---------------------------------------------------------------------------------------
 */

#define CALL_FLAGS                                                                                 \
    (COMMAND_NOSCRIPT | COMMAND_STALE | COMMAND_SKIP_MONITOR | COMMAND_NO_MANDATORY_KEYS |         \
     COMMAND_MOVABLEKEYS | COMMAND_SCRIPTED)
#define CHANGE_TIPS "request_policy:all_shards response_policy:all_succeeded"

static const struct command function_commands[] = {
    {.id = 880,
     .name = "fcall",
     .run = run_fcall,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .writes_with = "",
     .may_write = fcall_may_write,
     .likely_reads = fcall_likely_reads,
     .flags = CALL_FLAGS | COMMAND_MAY_REPLICATE,
     .only_reads = function_only_reads,
     .declares_writes = function_declares_writes,
     .keys = {.numkeys_at = 2},
     .key_flags = "RW ACCESS UPDATE",
     .key_notes = "The function may read or change any key that it is given",
     .categories = "scripting",
     .group = "scripting",
     .since = "7.0.0",
     .complexity = "That of the function's code and of the commands that it calls",
     .summary = "Run a library's function as one atomic step",
     .arguments = "s:function i:numkeys k:key#0?* s:arg?*"},
    {.id = 881,
     .name = "fcall_ro",
     .run = run_fcall,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .writes_with = "",
     .flags = CALL_FLAGS | COMMAND_READONLY | COMMAND_NEVER_GROWS,
     .keys = {.numkeys_at = 2},
     .key_flags = "RO ACCESS",
     .key_notes = "The function may read any key that it is given",
     .categories = "scripting",
     .group = "scripting",
     .since = "7.0.0",
     .complexity = "That of the function's code and of the commands that it calls",
     .summary = "Run a function that is flagged no-writes, as a read",
     .arguments = "s:function i:numkeys k:key#0?* s:arg?*"},
    {.id = 882,
     .name = "function",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOCAL,
     .group = "scripting",
     .since = "7.0.0",
     .complexity = "That of the subcommand",
     .summary = "Manage the Lua libraries that all nodes store"},
    {.id = 883,
     .name = "function|load",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_load,
     .arity = -3,
     .place = COMMAND_LOG,
     .changes_catalog = command_always_changes_catalog,
     .waits = true,
     .effect = EFFECT_UNLESS_FAILED,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_NOSCRIPT,
     .categories = "scripting",
     .tips = CHANGE_TIPS,
     .group = "scripting",
     .since = "7.0.0",
     .complexity = "O(N) for N bytes of source, plus the library's top-level code",
     .summary = "Compile a Lua library and store it on every node",
     .arguments = "t:replace=REPLACE? s:function-code"},
    {.id = 884,
     .name = "function|delete",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_delete,
     .arity = 3,
     .place = COMMAND_LOG,
     .changes_catalog = command_always_changes_catalog,
     .waits = true,
     .effect = EFFECT_UNLESS_FAILED,
     .flags = COMMAND_WRITE | COMMAND_NOSCRIPT | COMMAND_NEVER_GROWS,
     .categories = "scripting",
     .tips = CHANGE_TIPS,
     .group = "scripting",
     .since = "7.0.0",
     .complexity = "O(N) for N registered functions",
     .summary = "Remove a library, and all its functions, from every node",
     .arguments = "s:library-name"},
    {.id = 885,
     .name = "function|flush",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_flush,
     .arity = -2,
     .place = COMMAND_LOG,
     .changes_catalog = command_always_changes_catalog,
     .waits = true,
     .effect = EFFECT_UNLESS_FAILED,
     .flags = COMMAND_WRITE | COMMAND_NOSCRIPT | COMMAND_NEVER_GROWS,
     .categories = "scripting",
     .tips = CHANGE_TIPS,
     .group = "scripting",
     .since = "7.0.0",
     .complexity = "O(N) for N registered functions",
     .summary = "Remove every library from every node",
     .arguments = "o:async?(t:async=ASYNC t:sync=SYNC)"},
    {.id = 886,
     .name = "function|restore",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_restore,
     .arity = -3,
     .place = COMMAND_LOG,
     .changes_catalog = command_always_changes_catalog,
     .waits = true,
     .effect = EFFECT_UNLESS_FAILED,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_NOSCRIPT,
     .categories = "scripting",
     .tips = CHANGE_TIPS,
     .group = "scripting",
     .since = "7.0.0",
     .complexity = "That of FUNCTION LOAD for each library",
     .summary = "Load the libraries of a FUNCTION DUMP, all or none",
     .arguments = "s:serialized-value o:policy?(t:flush=FLUSH t:append=APPEND t:replace=REPLACE)"},
    {.id = 887,
     .name = "function|dump",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_dump,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_NOSCRIPT,
     .categories = "scripting",
     .group = "scripting",
     .since = "7.0.0",
     .complexity = "O(N) for N bytes of source",
     .summary = "Export the libraries in the format that FUNCTION RESTORE reads"},
    {.id = 888,
     .name = "function|list",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_list,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_NOSCRIPT,
     .categories = "scripting",
     .tips = "nondeterministic_output_order",
     .group = "scripting",
     .since = "7.0.0",
     .complexity = "O(N) for N registered functions, plus the source if it is returned",
     .summary = "Show each library with its functions, and optionally its source",
     .arguments = "s:library-name-pattern=LIBRARYNAME? t:withcode=WITHCODE?"},
    {.id = 889,
     .name = "function|stats",
     .scope = SCOPE_NODE,
     .run = run_stats,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_NOSCRIPT | COMMAND_ALLOW_BUSY,
     .categories = "scripting",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special",
     .group = "scripting",
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Count the libraries and functions, and name a function that is running"},
    {.id = 890,
     .name = "function|kill",
     .scope = SCOPE_NODE,
     .run = script_run_kill,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_NOSCRIPT | COMMAND_ALLOW_BUSY,
     .categories = "scripting",
     .tips = "request_policy:all_shards response_policy:one_succeeded",
     .group = "scripting",
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Abort a function that this node runs as a read"},
    {.id = 891,
     .name = "function|help",
     .scope = SCOPE_NODE,
     .run = run_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "scripting",
     .group = "scripting",
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of FUNCTION"},
};

const struct command_family function_family = {function_commands, COUNT_OF(function_commands)};
