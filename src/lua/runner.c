/* runner.c: see runner.h. */
#include "src/lua/runner.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/compatibility.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/scripts/scripts.h"
#include "storages/core/structures/restore_state.h"
#include "storages/generic/intake.h"

static void destroy(void *object) {
    struct runner *runner = object;
    engine_destroy(runner->engine);
    functions_clear(&runner->functions);
    memory_release(runner);
}

/* Enough for all stored scripts if the node has the memory. The images of programs that no longer
 * exist must not fill a large node. */
static uint64_t images_max(void *storages) {
    enum { BYTES_PER_SCRIPT = 4096, BYTES_PER_TEXT_BYTE = 16 };
    const struct scripts *scripts = storages_scripts(storages);
    uint64_t room = storages_script_watch(storages)->images_room;
    uint64_t wanted = ENGINE_IMAGES_BYTES + BYTES_PER_TEXT_BYTE * scripts->size +
                      BYTES_PER_SCRIPT * (uint64_t)scripts_count(scripts);
    if (room == 0) return ENGINE_IMAGES_BYTES;
    return wanted < room ? wanted : room;
}

struct runner *runner_of(struct storages *storages) {
    struct runner *runner = storages_engine(storages);
    const struct storages_settings *settings = storages_settings(storages);
    struct engine_config wanted = {
        .region = storages_region(storages),
        .memory = (uint64_t)settings->lua_memory,
        .level = storages_level(storages),
        .as_redis_8 = storages_replies_as_redis_8(storages),
        .reports_redis_8 = compatibility_reports_redis_8(settings),
    };
    if (LIKELY(wanted.level >= LEVEL_OF_RESTORE))
        wanted.library_room = functions_room(&storages_meter(storages)->limit);
    if (LIKELY(runner != NULL)) {
        const struct engine_config *config = engine_config(runner->engine);
        if (LIKELY(config->memory == wanted.memory && config->level == wanted.level &&
                   config->library_room.bytes == wanted.library_room.bytes &&
                   config->as_redis_8 == wanted.as_redis_8 &&
                   config->reports_redis_8 == wanted.reports_redis_8))
            return runner;
        storages_set_engine(storages, NULL, NULL); /* Two can't have one region. */
    }
    wanted.images_max = images_max;
    wanted.owner = storages;
    runner = memory_allocate_zeroed(sizeof(*runner));
    runner->engine = engine_create(&wanted);
    storages_set_engine(storages, runner, destroy);
    return runner;
}

struct runner *runner_with_functions(struct storages *storages) {
    struct runner *runner = runner_of(storages);
    functions_follow(&runner->functions, runner->engine, NULL, storages_libraries(storages));
    return runner;
}

bool runner_read_key_count(struct command_call *call, const char *text, uint32_t *count) {
    int64_t wanted;
    if (!number_parse_i64(call->args[2], &wanted)) {
        reply_error(call->reply, text);
        return false;
    }
    if (wanted > (int64_t)call->count - 3) {
        reply_error(call->reply, "ERR Number of keys can't be greater than number of args");
        return false;
    }
    if (wanted < 0) {
        reply_error(call->reply, "ERR Number of keys can't be negative");
        return false;
    }
    *count = (uint32_t)wanted;
    return true;
}

static uint64_t write_budget_of(const struct storages_settings *settings) {
    if (settings->lua_write_budget > 0) return (uint64_t)settings->lua_write_budget;
    if (settings->lua_budget > INT64_MAX / LUA_WRITE_BUDGET_FACTOR) return INT64_MAX;
    return (uint64_t)settings->lua_budget * LUA_WRITE_BUDGET_FACTOR;
}

/* Any difference between the nodes' runs shows in the digest. */
static void record_run(const struct caller *caller, const struct engine_run *run) {
    struct storages *storages = caller->outer->storages;
    storages_work(storages)->unit_messages += caller_message_bytes(caller);
    storages_mix_digest(storages, hash_chain(run->budget_left, run->memory_reached));
    if (caller->has_time) storages_mix_digest(storages, (uint64_t)caller->time_us);
}

/* The rest has run on one node at most, so it is not recorded: see caller.has_left_log. */
static void record_run_until_query(const struct caller *caller, const struct engine_run *run,
                                   uint64_t work_before) {
    struct storages *storages = caller->outer->storages;
    struct work *work = storages_work(storages);
    caller->outer->only_reads = false;
    work->done = work_before + (run->budget - caller->logged_budget_left);
    work->unit_messages += caller->logged_message_bytes;
    storages_mix_digest(storages, caller->logged_budget_left);
}

/* NULL if the script has had all that it asked for, even if it has then raised an error. */
static const char *why_cut_short(const struct caller *caller, const struct engine_run *run) {
    if (caller->exceeds_maxmemory || run->outcome == ENGINE_ROOM) return "the memory limit";
    if (run->outcome == ENGINE_MEMORY) return "lua-memory";
    if (run->outcome == ENGINE_BUDGET) return "lua-write-budget";
    return caller->is_incomplete || caller->missed_key ? "the keys of other shards" : NULL;
}

static void report_if_partial(const struct caller *caller, const struct engine_run *run) {
    const struct script_watch *watch = storages_script_watch(caller->outer->storages);
    if (caller->unit != NULL && caller->unit->stop != UNIT_NOT_STOPPED) {
        if (caller->unit->has_changed && watch->rolls_back != NULL)
            watch->rolls_back(watch->driver, &caller->script);
        return;
    }
    const char *reason = why_cut_short(caller, run);
    if (reason != NULL && watch->left_partial != NULL)
        watch->left_partial(watch->driver, &caller->script, reason);
}

static void reply_incomplete(struct reply *reply, size_t before) {
    reply_rewind(reply, before);
    reply_error(reply, "INCOMPLETE the script has run, but its command for all keys reached only "
                       "one shard: send that from the client, or use a database above 0");
}

static bool may_loop_forever(struct bytes text) {
    return text.size > 0 && (memmem(text.data, text.size, "while", strlen("while")) != NULL ||
                             memmem(text.data, text.size, "repeat", strlen("repeat")) != NULL);
}

enum read_odds runner_read_odds(struct habit habit, struct bytes text) {
    return habit_is_new(habit) && may_loop_forever(text) ? READS_NOW : habit_odds(habit);
}

static bool is_probe(const struct command_call *call, struct habit habit) {
    return UNLIKELY(call->is_trial) && habit_is_new(habit);
}

/* For a program whose flags allow writes. If it returns true, it has replied with the error. */
static bool refuse_declared_writes(struct command_call *call, bool may_take_memory) {
    const char *refusal = restriction_write_refusal(call->restrictions);
    if (refusal == NULL && (call->command->flags & COMMAND_READONLY) != 0)
        refusal = "ERR Can not execute a script with write flag using *_ro command.";
    if (refusal == NULL) refusal = storages_read_only_error(call->storages);
    if (refusal != NULL) {
        reply_error(call->reply, refusal);
        return true;
    }
    const struct meter *meter = storages_meter(call->storages);
    bool is_full = intake_refuses_script(meter, NULL) && !call->only_reads;
    if (may_take_memory || !(call->is_out_of_memory || is_full)) return false;
    reply_error(call->reply,
                call->is_out_of_memory ? caller_no_memory : intake_refusal(meter).text);
    return true;
}

struct run_result {
    bool may_have_written;
    bool was_stopped; /* by a client or by its budget */
    bool lacked_node; /* caller.lacked_node, and it has called no write and no query */
};

static struct run_result run_program(struct command_call *call,
                                     const struct engine_program *program, struct bytes function,
                                     uint32_t key_count, const struct shebang *shebang,
                                     struct habit habit) {
    bool writes_nothing = (shebang->flags & SHEBANG_NO_WRITES) != 0;
    bool must_not_write = (call->command->flags & COMMAND_READONLY) != 0;
    const struct unit_progress *unit = storages_unit(call->storages);
    /* Like a script, a transaction that has begun to write may finish. */
    bool may_take_memory =
        (shebang->flags & SHEBANG_ALLOW_OOM) != 0 || (unit->is_open && unit->has_changed);
    bool is_cluster = storages_settings(call->storages)->cluster_enabled != 0 && call->db == 0;
    if (is_cluster && (shebang->flags & SHEBANG_NO_CLUSTER) != 0) {
        reply_error(call->reply, "ERR Can not run script on cluster, 'no-cluster' flag is set.");
        return (struct run_result){0};
    }
    if (shebang->is_there && !writes_nothing && refuse_declared_writes(call, may_take_memory))
        return (struct run_result){0};
    struct caller caller;
    caller_init(&caller, call, must_not_write || writes_nothing);
    caller.may_take_memory = may_take_memory;
    caller.is_probe = is_probe(call, habit);
    caller.script = (struct running_script){.name = program->is_library ? function : program->name,
                                            .args = call->args,
                                            .count = call->count,
                                            .user = call->user,
                                            .is_function = program->is_library};
    if (UNLIKELY(call->is_of_gateway)) {
        const struct storages_settings *settings = storages_settings(call->storages);
        const struct shard_state *shards = storages_shards(call->storages);
        caller.is_strict = slot_rules_are_strict(settings, shards);
        caller.guards_all_keys =
            slot_rules_guard_all_keys(settings, shards, storages_level(call->storages));
    }
    caller.keeps_slot_until_write = !shebang->is_there;
    if (is_cluster && (shebang->is_there || caller.is_strict) &&
        (shebang->flags & SHEBANG_ALLOW_CROSS_SLOT_KEYS) == 0)
        caller_keep_slot(&caller);
    struct engine_run run = {
        .program = *program,
        .function = function,
        .keys = call->args + 3,
        .key_count = key_count,
        .args = call->args + 3 + key_count,
        .arg_count = call->count - 3 - key_count,
        .seed = call->seed,
        .budget = (uint64_t)storages_settings(call->storages)->lua_budget,
        .write_budget = write_budget_of(storages_settings(call->storages)),
        .host = &caller.host,
        .reply = call->reply,
    };
    struct work *work = storages_work(call->storages);
    uint64_t began = work->done;
    struct runner *runner = runner_of(call->storages);
    size_t reply_before = call->reply->out == NULL ? 0 : call->reply->out->size;
    caller.stores_reply = runner->report != NULL;
    runner->is_running = true;
    engine_run(runner->engine, &run);
    runner->is_running = false;
    if (UNLIKELY(caller.exceeds_member) && caller.unit == NULL)
        engine_reply_out_of_room(&caller.host, call->reply);
    else if (UNLIKELY(caller.exceeds_maxmemory) && caller.unit == NULL)
        reply_error(call->reply, "OOM the script was stopped: its keys far exceed 'maxmemory'; "
                                 "what it wrote stays");
    else if (UNLIKELY(caller.is_incomplete) && run.outcome == ENGINE_DONE)
        reply_incomplete(call->reply, reply_before);
    caller_end(&caller, &run);
    if (UNLIKELY(caller.stores_reply))
        *runner->report =
            (struct program_report){.has_effect = caller.host.has_changed || caller.has_published,
                                    .is_final = run.stop == 0 && !caller.was_refused};
    if (caller.host.has_changed) report_if_partial(&caller, &run);
    /* A read that has met an expired key would run again. */
    if (UNLIKELY(caller.is_killed)) call->deadline_met_ms = 0;
    work->done = began + run.spent; /* which includes the work of its calls */
    call->only_ran = storages_rolling_digest(call->storages) == caller.first_digest;
    if (caller.errors > run.repeated_errors) call->caught = caller.errors - run.repeated_errors;
    if (UNLIKELY(caller.has_left_log))
        record_run_until_query(&caller, &run, began);
    else if (!call->only_reads)
        record_run(&caller, &run);
    return (struct run_result){caller.may_have_written,
                               caller.is_killed || run.outcome == ENGINE_BUDGET,
                               caller.lacked_node && !caller.has_called_write &&
                                   !caller.has_queried && !caller.stores_reply};
}

static struct run_result run_probe(struct command_call *call, const struct engine_program *program,
                                   struct bytes function, uint32_t key_count,
                                   const struct shebang *shebang) {
    struct run_result result = {0};
    if (may_loop_forever(program->text)) {
        struct reply_error_counts *counts = call->reply->error_counts, before = {0};
        if (counts != NULL) before = *counts;
        result = run_program(call, program, function, key_count, shebang, (struct habit){0});
        if (counts != NULL && !result.was_stopped) *counts = before;
    }
    call->has_failed |= !result.was_stopped;
    return result;
}

/* A run in the log that has written nothing can be repeated as a read, where INFO and OBJECT have
 * their true values. Appends the reply to `out`, or returns false if that run tries to write. Only
 * the nodes that need the reply get here, so the counters of the apply must not change. */
static bool repeat_as_read(struct command_call *call, const struct engine_program *program,
                           struct bytes function, uint32_t key_count, const struct shebang *shebang,
                           struct buffer *out) {
    struct storages *storages = call->storages;
    struct outbox *outbox = storages_outbox(storages);
    struct work work = *storages_work(storages);
    struct gate_progress gate = storages_meter(storages)->gate;
    uint64_t letters = outbox->count, message_bytes = outbox->message_bytes;
    struct reply reply = {.out = out,
                          .protocol = call->reply->protocol,
                          .limit_bytes = (size_t)storages_settings(storages)->lua_memory};
    struct command_call read = *call;
    read.reply = &reply;
    read.session = call->own_session;
    read.witness = NULL;
    read.only_reads = read.is_node_local = read.is_trial = read.is_repeated = true;
    read.caught = 0;
    (void)run_program(&read, program, function, key_count, shebang, (struct habit){.reads = 1});

    bool is_answered = !read.has_failed && !reply.overflowed;
    if (is_answered)
        call->caught = read.caught;
    else
        outbox_take_back(outbox, (uint32_t)(outbox->count - letters));
    outbox->message_bytes = message_bytes;
    storages_meter(storages)->gate = gate;
    *storages_work(storages) = work;
    return is_answered;
}

struct habit runner_run(struct command_call *call, const struct engine_program *program,
                        struct bytes function, uint32_t key_count, const struct shebang *shebang,
                        struct habit habit) {
    bool probes = is_probe(call, habit);
    struct reply *reply = call->reply;
    size_t reply_before = reply->out == NULL ? 0 : reply->out->size;
    uint32_t errors_before = reply->errors;
    struct run_result result =
        probes ? run_probe(call, program, function, key_count, shebang)
               : run_program(call, program, function, key_count, shebang, habit);
    if (UNLIKELY(result.lacked_node) && !result.was_stopped && !call->only_reads &&
        !reply_is_discarded(reply) && command_has_level(call, LEVEL_OF_TRUE_FIGURES)) {
        struct buffer out = {0};
        if (repeat_as_read(call, program, function, key_count, shebang, &out)) {
            reply_rewind(reply, reply_before);
            reply->errors = errors_before;
            reply_encoded(reply, buffer_bytes(&out));
        }
        buffer_clear(&out);
    }
    /* Caching its text would run it again, on every node. */
    if (result.was_stopped) call->to_be_logged = false;
    if (!probes && (!result.was_stopped || result.may_have_written))
        habit_note(&habit, result.may_have_written);
    return habit;
}

uint64_t runner_heap_excess(const struct storages *storages) {
    const struct runner *runner = storages_engine(storages);
    return runner == NULL ? 0 : engine_heap_excess(runner->engine);
}

uint64_t runner_images_size(const struct storages *storages) {
    const struct runner *runner = storages_engine(storages);
    return runner == NULL ? 0 : engine_images_size(runner->engine);
}

void runner_shrink_images(struct storages *storages, uint64_t size) {
    struct runner *runner = storages_engine(storages);
    if (runner != NULL) engine_shrink_images(runner->engine, size);
}

struct runner_figures runner_look(struct storages *storages, uint64_t process_bytes) {
    bool has_libraries = libraries_count(storages_libraries(storages)) > 0;
    const struct runner *runner = storages_engine(storages);
    bool is_large_enough = process_bytes >= storages_meter(storages)->limit.process_bytes;
    if (has_libraries && is_large_enough && (runner == NULL || !runner->is_running))
        runner = runner_with_functions(storages);
    if (runner == NULL) return (struct runner_figures){0};
    return (struct runner_figures){
        .size = engine_size(runner->engine),
        .images = engine_images_size(runner->engine),
        .functions = has_libraries ? functions_count(&runner->functions) : 0,
    };
}
