/* units.c: see units.h. */
#include "tests/generator/units.h"

#include "storages/core/command/once_syntax.h"
#include "tests/generator/programs.h"
#include "tests/generator/samples.h"
#include "tests/generator/searches.h"

enum { GREEDY_REPEATS = 30 };

static const struct command *any_row(struct generator *generator) {
    return generator->rows[generator_below(generator, generator->row_count)];
}

struct unit_plan unit_plan_random(struct generator *generator, const struct command *command) {
    struct unit_plan plan = {.command = command != NULL ? command : any_row(generator)};
    const char *group = plan.command->group;
    if (is_search_command(plan.command)) group = generator_one_in(generator, 2) ? "hash" : "json";
    plan.sample = generator_one_in(generator, 5) ? generator_below(generator, sample_count)
                                                 : sample_for_group(generator, group);
    plan.style = call_choose_style(generator);
    plan.mode = generator_below(generator, UNIT_MODES);
    plan.prelude = generator_below(generator, UNIT_PRELUDES);
    plan.rebuilds = generator_one_in(generator, 4);
    plan.is_large = generator_one_in(generator, 100);
    return plan;
}

/* A data command, mostly one for the sample's type. */
static const struct command *choose_data_command(struct generator *generator, uint32_t sample) {
    for (;;) {
        const struct command *command = any_row(generator);
        if ((command->flags & (COMMAND_WRITE | COMMAND_READONLY)) == 0) continue;
        if (sample_suits_group(&samples[sample], command->group)) return command;
        bool is_indexed = sample_suits_group(&samples[sample], "hash") ||
                          sample_suits_group(&samples[sample], "json");
        /* Not FT.INFO, because the replies of a unit that has it are not compared. */
        bool is_query = (command->flags & COMMAND_READS_INDEX) != 0 && !command->is_of_node;
        if (is_indexed && is_query) return command;
        bool is_generic = strcmp(command->group, "generic") == 0;
        if (generator_one_in(generator, is_generic ? 5 : 40)) return command;
    }
}

struct unit_plan unit_plan_for_sample(struct generator *generator, uint32_t sample) {
    struct unit_plan plan = unit_plan_random(generator, choose_data_command(generator, sample));
    plan.sample = sample;
    return plan;
}

/* --- the commands ----------------------------------------------------------------------------- */

static bool add_call(struct generator *generator, const struct command *command,
                     enum call_style style, struct commands *commands, struct unit *unit) {
    bool is_keyless =
        !call_takes_keys(command) && (command->flags & (COMMAND_PUBSUB | COMMAND_WRITE)) == 0;
    bool shows_links = strcmp(command->name, "vlinks") == 0 || strcmp(command->name, "vinfo") == 0;
    unit->is_of_node |= command->is_of_node || shows_links;
    unit->changes_setup |= is_keyless && command->place != COMMAND_READ;
    return call_generate(generator, command, style, commands_add(commands));
}

static void add_neighbors(struct generator *generator, struct commands *commands,
                          struct unit *unit) {
    while (generator_one_in(generator, 3)) {
        const struct command *command = choose_data_command(generator, generator->sample);
        if (command->flags & COMMAND_BLOCKING) continue; /* It would hold up the rest. */
        enum call_style style = generator_one_in(generator, 3) ? CALL_EXTREME : CALL_PLAUSIBLE;
        add_call(generator, command, style, commands, unit);
    }
}

static void add_prelude(struct generator *generator, enum unit_prelude prelude,
                        struct commands *commands) {
    const struct sample *sample = &samples[generator->sample];
    if (prelude == PRELUDE_DELETION) {
        template_commands(generator, "||||del {anykey}", commands);
        template_commands(generator, sample->deletion, commands);
    } else if (prelude == PRELUDE_OVERWRITE) {
        const char *whole = "copy {anykey} {key} replace|rename {anykey} {key}|"
                            "restore {key} 0 {payload} replace|rename {key} k0;rename k0 {key}";
        template_commands(generator, generator_one_in(generator, 3) ? whole : sample->overwrite,
                          commands);
    }
}

/* --- the requests ----------------------------------------------------------------------------- */

/* Moves the commands into the unit. */
static void flush(struct commands *commands, struct unit *unit) {
    for (uint32_t i = 0; i < commands->count; i++)
        words_write(&commands->at[i], &unit->requests);
    unit->request_count += commands->count;
    commands_clear(commands);
}

static void write_template(struct generator *generator, const char *template, struct unit *unit) {
    struct commands commands = {0};
    template_commands(generator, template, &commands);
    flush(&commands, unit);
}

static void flush_as_transaction(struct generator *generator, struct commands *commands,
                                 struct unit *unit) {
    write_template(generator, "multi|multi|multi|watch {key} {anykey};multi", unit);
    flush(commands, unit);
    const char *conditional = "exec xx {key}|exec nx {anykey}|exec ifne {anykey} {d}|"
                              "exec ifeq {key} {d}|exec ifne {key} {binary} xx {anykey} nx {key}|"
                              "exec ifeq {key}";
    write_template(generator, generator_one_in(generator, 6) ? conditional : "exec", unit);
}

/* Replaces the commands with `call`, a call of a runner (programs.h) that runs them. */
static void wrap_in_script(struct words call, struct commands *commands) {
    for (uint32_t i = 0; i < commands->count; i++) {
        words_add_integer(&call, words_count(&commands->at[i]));
        for (uint32_t k = 0; k < words_count(&commands->at[i]); k++)
            words_add(&call, words_at(&commands->at[i], k));
    }
    commands_clear(commands);
    *commands_add(commands) = call;
}

static struct words choose_runner(struct generator *generator, const struct command *command) {
    struct words call = {0};
    /* A script that may write cannot run a query. */
    if ((command->flags & COMMAND_READS_INDEX) != 0 && generator_one_in(generator, 2)) {
        words_add_text(&call, "eval");
        words_add_text(&call, program_reading_runner);
        words_add_text(&call, "0");
        return call;
    }
    if (generator_one_in(generator, 4)) {
        template_words(generator, "fcall run 0", &call);
        return call;
    }
    words_add_text(&call, generator_one_in(generator, 8) ? "eval_ro" : "eval");
    words_add_text(&call, program_runners[generator_below(generator, program_runner_count)]);
    words_add_text(&call, "0");
    return call;
}

/* Appends copies of the last command. In each, the argument at `varied` has another suffix. */
static void repeat_call(struct commands *commands, uint32_t varied) {
    uint32_t original = commands->count - 1;
    struct buffer word = {0};
    for (uint32_t i = 0; i < GREEDY_REPEATS; i++) {
        struct words *copy = commands_add(commands);
        for (uint32_t k = 0; k < words_count(&commands->at[original]); k++) {
            word.size = 0;
            buffer_append_bytes(&word, words_at(&commands->at[original], k));
            if (k == varied && k > 0) buffer_append_format(&word, "%u", i);
            words_add(copy, buffer_bytes(&word));
        }
    }
    buffer_clear(&word);
}

static void make_greedy(struct generator *generator, enum unit_mode mode,
                        struct commands *commands) {
    uint32_t count = words_count(&commands->at[commands->count - 1]);
    uint32_t varied = generator_below(generator, count < 4 ? count : 4);
    if (mode != UNIT_SCRIPT) {
        repeat_call(commands, varied);
        return;
    }
    struct words call = {0};
    words_add_text(&call, "eval");
    words_add_text(&call, program_endless_runner);
    words_add_integer(&call, 1);
    words_add_integer(&call, varied);
    wrap_in_script(call, commands);
}

static bool has_once(const struct generator *generator) {
    for (uint32_t i = 0; i < generator->row_count; i++)
        if (generator->rows[i]->id == COMMAND_ID_ONCE) return true;
    return false;
}

/* Sends the last command again inside ONCE, and resends that. Every node then stores its reply, so
 * the digests show a reply that differs between nodes. */
static void repeat_in_once(struct generator *generator, struct commands *commands) {
    uint32_t last = commands->count - 1;
    for (uint32_t from = last; from < last + 2; from++) {
        struct words *copy = commands_add(commands);
        if (from == last) call_begin_once(generator, copy);
        for (uint32_t k = 0; k < words_count(&commands->at[from]); k++)
            words_add(copy, words_at(&commands->at[from], k));
    }
}

static void add_sequel(struct generator *generator, const struct unit_plan *plan,
                       struct commands *commands, struct unit *unit) {
    if (plan->mode != UNIT_SCRIPT && generator_one_in(generator, 12) && has_once(generator))
        repeat_in_once(generator, commands);
    add_neighbors(generator, commands, unit);
    if (generator_one_in(generator, 30))
        template_commands(generator, "swapdb 0 1|swapdb 0 1|flushdb|move {key} 1", commands);
    if (plan->mode == UNIT_SCRIPT)
        wrap_in_script(choose_runner(generator, plan->command), commands);
}

struct unit unit_generate(struct generator *generator, const struct unit_plan *plan) {
    struct unit unit = {0};
    struct commands commands = {0};
    generator->sample = plan->sample;
    if (plan->rebuilds && is_search_command(plan->command))
        search_build(generator, plan->is_large, &commands);
    if (plan->rebuilds) sample_build(generator, plan->is_large, &commands);
    if (!generator_one_in(generator, 4)) flush(&commands, &unit);
    if (!plan->rebuilds) add_neighbors(generator, &commands, &unit);
    add_prelude(generator, plan->prelude, &commands);
    if (strcmp(plan->command->name, "pubsub|setmeta") == 0)
        template_commands(generator, "subscribe c0 c1", &commands);
    unit.names_sample = add_call(generator, plan->command, plan->style, &commands, &unit);
    unit.call_hash = words_hash(&commands.at[commands.count - 1]);
    if (plan->is_greedy)
        make_greedy(generator, plan->mode, &commands);
    else
        add_sequel(generator, plan, &commands, &unit);
    if (plan->mode == UNIT_MULTI || (plan->mode == UNIT_SCRIPT && generator_one_in(generator, 6)))
        flush_as_transaction(generator, &commands, &unit);
    else
        flush(&commands, &unit);
    return unit;
}

struct unit unit_blocking(struct generator *generator, uint32_t sample) {
    const struct command *command;
    do {
        command = any_row(generator);
    } while ((command->flags & COMMAND_BLOCKING) == 0);
    struct unit unit = {0};
    struct commands commands = {0};
    generator->sample =
        generator_one_in(generator, 2) ? sample : sample_for_group(generator, command->group);
    /* Most commands block only on a missing key; XREADGROUP blocks only on an existing one. */
    if (command->flags & COMMAND_NEEDS_KEY)
        template_commands(generator, "xgroup create {key} g0 $ mkstream", &commands);
    else
        template_commands(generator, "del {key}", &commands);
    add_call(generator, command, CALL_PLAUSIBLE, &commands, &unit);
    flush(&commands, &unit);
    return unit;
}

struct unit unit_of_template(struct generator *generator, const char *template) {
    struct unit unit = {0};
    write_template(generator, template, &unit);
    return unit;
}

struct unit unit_setup(struct generator *generator, const char *template) {
    struct unit unit = unit_of_template(generator, template);
    struct commands commands = {0};
    template_commands(generator, "function load replace {library}", &commands);
    for (uint32_t i = 0; i < program_script_count; i++) {
        struct words *words = commands_add(&commands);
        template_words(generator, "script load", words);
        words_add_text(words, program_scripts[i]);
    }
    flush(&commands, &unit);
    return unit;
}
