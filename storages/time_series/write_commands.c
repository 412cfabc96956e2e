/* write_commands.c: the commands that create and change time series.
 *
 * Replicas get only the samples that were stored, each with its time as a number. */
#include "base/hash.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/time_series/compaction.h"
#include "storages/time_series/range_query.h"
#include "storages/time_series/sample_text.h"
#include "storages/time_series/series_access.h"
#include "storages/time_series/series_options.h"

static const char not_a_series[] = SERIES_ERROR("the key is not a TSDB key");
static const char unlogged_time[] =
    SERIES_ERROR("the time of the sample was not logged: run BGREWRITEAOF, or import a dump");

/* --- definitions ------------------------------------------------------------------------------ */

static void set_labels(struct command_call *call, struct series *series,
                       const struct series_definition *definition) {
    if (definition->labels == NULL) return;
    work_add(call->storages,
             4ULL * COST_INSERT * (definition->label_count + series_label_count(series)));
    series_set_labels(series, definition->labels, definition->label_count,
                      storages_label_index(call->storages, call->db));
}

/* Requires that the key is absent. */
static struct series *add_series(struct command_call *call,
                                 const struct series_definition *definition) {
    struct series *series = series_create(definition->options, definition->is_plain);
    work_add(call->storages, 4 * COST_INSERT);
    keyspace_add(call, call->args[1], ITEM_TIME_SERIES, series);
    set_labels(call, series, definition);
    series_emit_definition(call, definition);
    return series;
}

/* With the options from argument `first` on. NULL after an error reply. */
static struct series *create_series(struct command_call *call, uint32_t first) {
    struct series_definition definition = series_default_definition(call->storages);
    return series_parse_definition(call, first, &definition) ? add_series(call, &definition) : NULL;
}

static void run_create(struct command_call *call) {
    struct series_definition definition = series_default_definition(call->storages);
    if (!series_parse_definition(call, 2, &definition)) return;
    if (keyspace_find(call, call->args[1]) != NULL) {
        reply_error(call->reply, SERIES_ERROR("key already exists"));
        return;
    }
    (void)add_series(call, &definition);
    keyspace_changed(call, call->args[1], "ts.create", 0);
    reply_ok(call->reply);
}

/* As in Redis, ENCODING is checked but changes nothing. */
static void run_alter(struct command_call *call) {
    struct series *series = series_open(call, call->args[1]);
    if (series == NULL) return;
    struct series_definition definition = {.options = series->options};
    if (!series_parse_definition(call, 2, &definition)) return;
    series_drop_hidden(series, series_work(call));
    series->options = definition.options;
    set_labels(call, series, &definition);
    keyspace_changed(call, call->args[1], "ts.alter", 0);
    reply_ok(call->reply);
}

/* --- adding one sample ------------------------------------------------------------------------ */

struct addition {
    struct series *series;
    struct sample sample;
    enum duplicate_policy policy; /* for this sample */
    const char *event;
};

static int64_t wall_ms(const struct command_call *call) {
    int64_t now_ms = storages_wall_ms(call->storages, (struct deadline){.at_ms = call->now_ms});
    return now_ms < 0 ? 0 : now_ms;
}

/* These return NULL or an error. */

static const char *parse_time(const struct command_call *call, struct bytes text, int64_t *time) {
    if (bytes_equal(text, BYTES("*")) && call->is_imported) return unlogged_time;
    if (bytes_equal(text, BYTES("*")))
        *time = wall_ms(call);
    else if (!number_parse_i64(text, time))
        return SERIES_ERROR("invalid timestamp");
    return *time < 0 ? SERIES_ERROR("invalid timestamp, must be a nonnegative integer") : NULL;
}

static const char *parse_sample(struct command_call *call, const struct bytes *texts,
                                struct sample *sample) {
    work_add(call->storages, cost_of_parsing(texts[1]));
    if (!sample_parse_value(texts[1], &sample->value)) return SERIES_ERROR("invalid value");
    return parse_time(call, texts[0], &sample->time);
}

static const char *resolve_duplicate(enum duplicate_policy policy, double old, double *value) {
    bool mixes_nan = (isnan(old) != 0) != (isnan(*value) != 0);
    if (policy == DUPLICATES_BLOCK || (mixes_nan && policy >= DUPLICATES_MIN))
        return SERIES_ERROR("Error at upsert, update is not supported when DUPLICATE_POLICY is set "
                            "to BLOCK mode, or either current or new value is NaN and "
                            "DUPLICATE_POLICY is MAX/MIN/SUM");
    if (policy == DUPLICATES_SUM)
        *value += old;
    else if (policy == DUPLICATES_MIN   ? old <= *value
             : policy == DUPLICATES_MAX ? old >= *value
             : mixes_nan                ? isnan(*value) != 0
                                        : policy == DUPLICATES_FIRST)
        *value = old;
    return NULL;
}

/* For a sample that is not the newest. */
static const char *fit_among_others(struct command_call *call, struct addition *addition) {
    struct sample_cursor cursor;
    struct sample old, *sample = &addition->sample;
    if (sample->time < series_horizon(addition->series))
        return SERIES_ERROR("Timestamp is older than retention");
    series_cursor(&cursor, addition->series, (struct time_range){sample->time, sample->time}, false,
                  series_work(call));
    return sample_cursor_next(&cursor, &old)
               ? resolve_duplicate(addition->policy, old.value, &sample->value)
               : NULL;
}

/* A series from an old file may leave its policy to the cluster's setting. */
static enum duplicate_policy policy_of(struct command_call *call, const struct series *series) {
    if (series->options.policy != DUPLICATES_BY_SETTING) return series->options.policy;
    return (enum duplicate_policy)storages_settings(call->storages)->ts_duplicate_policy;
}

/* IGNORE drops a sample that is close to the newest one. */
static bool is_ignored(struct command_call *call, const struct addition *addition) {
    const struct series *series = addition->series;
    if (addition->policy != DUPLICATES_LAST || policy_of(call, series) != DUPLICATES_LAST ||
        series->samples.count == 0)
        return false;
    struct sample last = samples_last(&series->samples), sample = addition->sample;
    return sample.time >= last.time &&
           sample.time - last.time <= series->options.ignored_time_difference &&
           fabs(sample.value - last.value) <= series->options.ignored_value_difference &&
           series_source(call, series) == NULL;
}

/* Another server also replicates the samples that it has refused, so those are no errors here. */
static bool refuse_sample(struct command_call *call, const char *error) {
    if (!command_is_replayed(call) || error == unlogged_time) return series_refuse(call, error);
    reply_null(call->reply);
    return false;
}

/* Replies with one value. Returns whether the sample was stored. */
static bool add_sample(struct command_call *call, struct addition addition) {
    struct series *series = addition.series;
    if (is_ignored(call, &addition)) {
        reply_integer(call->reply, samples_last(&series->samples).time);
        return false;
    }
    bool is_newest = samples_end_before(&series->samples, addition.sample.time);
    bool has_rules = series_rule_count(series) > 0;
    const char *error = is_newest ? NULL : fit_among_others(call, &addition);
    if (error == NULL && has_rules) error = compaction_refusal(call, series);
    if (error == NULL && has_rules && !is_newest)
        error = compaction_budget_refusal(call, series, &addition.sample.time, 1);
    if (error != NULL) return refuse_sample(call, error);
    if (has_rules && !allowance_require(call, compaction_most_growth(series))) return false;
    struct sample sample = {addition.sample.time, canonical_value(addition.sample.value)};
    work_add(call->storages, COST_INSERT);
    series_put(series, sample, series_work(call));
    if (has_rules) compaction_note_sample(call, series, sample, is_newest);
    keyspace_changed(call, name_of(series->name), addition.event,
                     hash_chain((uint64_t)sample.time, load_u64(&sample.value)));
    reply_integer(call->reply, sample.time);
    return true;
}

/* --- TS.ADD and TS.MADD ----------------------------------------------------------------------- */

static void run_add(struct command_call *call) {
    struct addition addition = {.policy = DUPLICATES_BY_SETTING, .event = "ts.add"};
    const char *error = parse_sample(call, call->args + 2, &addition.sample);
    const struct item *item = error == NULL ? keyspace_find(call, call->args[1]) : NULL;
    if (item != NULL && item_type(item) != ITEM_TIME_SERIES) error = not_a_series;
    if (error != NULL) {
        (void)refuse_sample(call, error);
        return;
    }
    if (!series_parse_policy(call, 4, "ON_DUPLICATE", &addition.policy)) return;
    addition.series = item == NULL ? create_series(call, 4) : item_value(item);
    if (addition.series == NULL) return;
    bool is_newest = samples_end_before(&addition.series->samples, addition.sample.time);
    bool has_own_policy = addition.policy != DUPLICATES_BY_SETTING;
    if (!has_own_policy) addition.policy = policy_of(call, addition.series);
    if (!add_sample(call, addition)) return;
    if (is_newest && !has_own_policy)
        EFFECT(call, BYTES("TS.ADD"), call->args[1], EFFECT_INTEGER(addition.sample.time),
               call->args[3]);
    else
        EFFECT(call, BYTES("TS.ADD"), call->args[1], EFFECT_INTEGER(addition.sample.time),
               call->args[3], BYTES("ON_DUPLICATE"),
               bytes_of_text(duplicate_policy_name(addition.policy)));
}

/* An old sample makes each rule compute a whole bucket again, so the work can exceed any bound that
 * follows from the arguments. */
static void add_one_of_many(struct command_call *call, const struct bytes *triple) {
    struct addition addition = {.event = "ts.add"};
    const char *error = parse_sample(call, triple + 1, &addition.sample);
    const struct item *item = error == NULL ? keyspace_find(call, triple[0]) : NULL;
    if (error == NULL && (item == NULL || item_type(item) != ITEM_TIME_SERIES))
        error = not_a_series;
    if (error == NULL && work_left(call) == 0 && !command_is_replayed(call))
        error = SERIES_ERROR("not added, because the samples before it have used up the budget");
    if (error != NULL) {
        (void)refuse_sample(call, error);
        return;
    }
    addition.series = item_value(item);
    addition.policy = policy_of(call, addition.series);
    if (add_sample(call, addition))
        EFFECT(call, BYTES("TS.MADD"), triple[0], EFFECT_INTEGER(addition.sample.time), triple[2]);
}

static void run_madd(struct command_call *call) {
    if (call->count % 3 != 1) {
        (void)series_refuse_arity(call);
        return;
    }
    reply_array(call->reply, call->count / 3);
    for (uint32_t at = 1; at < call->count; at += 3)
        add_one_of_many(call, call->args + at);
}

/* --- TS.INCRBY and TS.DECRBY ------------------------------------------------------------------ */

/* Redis replicates the command without the time that it chose, and its clock may be ahead. */
static const char *parse_increment(struct command_call *call, const struct series *series,
                                   struct sample *step) {
    struct sample last = {0};
    if (series != NULL && series->samples.count > 0) last = samples_last(&series->samples);
    uint32_t at = series_find_option(call, 3, "TIMESTAMP");
    struct bytes time = at == 0 ? BYTES("*") : at < call->count ? call->args[at] : BYTES("");
    work_add(call->storages, cost_of_parsing(call->args[2]));
    if (!number_parse_double(call->args[2], &step->value))
        return SERIES_ERROR("invalid increase/decrease value");
    const char *error = parse_time(call, time, &step->time);
    if (error != NULL) return error == unlogged_time ? error : SERIES_ERROR("invalid timestamp");
    if (step->time < last.time && bytes_equal(time, BYTES("*")) && command_is_replayed(call))
        step->time = last.time;
    if (step->time < last.time)
        return "TSDB: timestamp must be equal to or higher than the maximum existing timestamp";
    return isnan(last.value) ? SERIES_ERROR("cannot increment/decrement NaN value") : NULL;
}

static void increment(struct command_call *call, bool subtracts) {
    const struct item *item = keyspace_find(call, call->args[1]);
    if (item != NULL && item_type(item) != ITEM_TIME_SERIES) {
        reply_error(call->reply, SERIES_WRONG_TYPE);
        return;
    }
    struct series *series = item == NULL ? NULL : item_value(item);
    struct sample step;
    const char *error = parse_increment(call, series, &step);
    if (error != NULL) {
        (void)refuse_sample(call, error);
        return;
    }
    if (series == NULL) series = create_series(call, 3);
    if (series == NULL) return;
    double value = series->samples.count == 0 ? 0 : samples_last(&series->samples).value;
    struct sample sample = {step.time, subtracts ? value - step.value : value + step.value};
    const char *name = call->command->name;
    if (add_sample(call, (struct addition){series, sample, DUPLICATES_LAST, name}))
        EFFECT(call, bytes_of_text(name), call->args[1], call->args[2], BYTES("TIMESTAMP"),
               EFFECT_INTEGER(step.time));
}

static void run_incrby(struct command_call *call) {
    increment(call, false);
}

static void run_decrby(struct command_call *call) {
    increment(call, true);
}

/* --- TS.DEL ----------------------------------------------------------------------------------- */

/* The buckets at both ends are computed again, and that of the sample that may become the newest.
 */
static const char *refuse_costly_deletion(struct command_call *call, const struct series *series,
                                          struct time_range range) {
    if (series_rule_count(series) == 0) return NULL;
    struct sample_cursor cursor;
    struct sample before;
    series_cursor(&cursor, series, (struct time_range){0, range.from - 1}, true, series_work(call));
    bool deletes_newest =
        sample_cursor_next(&cursor, &before) && samples_last(&series->samples).time <= range.to;
    const int64_t times[] = {range.from, range.to, deletes_newest ? before.time : 0};
    return compaction_budget_refusal(call, series, times, deletes_newest ? 3 : 2);
}

static void run_del(struct command_call *call) {
    struct time_range range;
    if (!series_parse_range(call, 2, &range)) return;
    struct series *series = series_open(call, call->args[1]);
    if (series == NULL) return;
    const char *error = compaction_refusal(call, series);
    if (error == NULL && !command_is_replayed(call) &&
        !compaction_can_recompute(call, series, range.from))
        error = SERIES_ERROR("cannot delete from a compaction bucket that begins before the "
                             "retention period: give a later fromTimestamp");
    if (error == NULL) error = refuse_costly_deletion(call, series, range);
    if (error != NULL) {
        reply_error(call->reply, error);
        return;
    }
    uint64_t count = series_delete(series, range, series_work(call));
    if (count > 0) compaction_note_deletion(call, series, range);
    keyspace_changed(call, call->args[1], "ts.del", count);
    reply_integer(call->reply, (int64_t)count);
}

/* --- rules ------------------------------------------------------------------------------------ */

static bool parse_rule(struct command_call *call, struct range_query *rule) {
    if (call->count > 7 || !command_option(call, 3, "AGGREGATION"))
        return series_refuse_arity(call);
    if (!range_parse_aggregation(call, 4, rule)) return false;
    if (rule->aggregator_count > 1)
        return series_refuse(call,
                             SERIES_ERROR("CREATERULE requires exactly one aggregation type"));
    if (call->count == 7 && !series_parse_time(call, 6, &rule->buckets.alignment))
        return series_refuse(call, SERIES_ERROR("Couldn't parse alignTimestamp"));
    return !bytes_equal(call->args[1], call->args[2]) ||
           series_refuse(call,
                         SERIES_ERROR("the source key and destination key should be different"));
}

static void run_create_rule(struct command_call *call) {
    struct range_query rule = {0};
    if (!parse_rule(call, &rule)) return;
    struct series *source = series_open(call, call->args[1]);
    struct series *destination = source == NULL ? NULL : series_open(call, call->args[2]);
    if (destination == NULL) return;
    const char *error =
        compaction_link(call, source, destination, rule.aggregators[0], rule.buckets);
    if (error != NULL) {
        reply_error(call->reply, error);
        return;
    }
    keyspace_changed(call, call->args[1], "ts.createrule:src", 0);
    keyspace_changed(call, call->args[2], "ts.createrule:dest", 0);
    reply_ok(call->reply);
}

static void run_delete_rule(struct command_call *call) {
    struct series *source = series_open(call, call->args[1]);
    if (source == NULL) return;
    const char *error = compaction_unlink(call, source, call->args[2]);
    if (error != NULL) {
        reply_error(call->reply, error);
        return;
    }
    keyspace_changed(call, call->args[1], "ts.deleterule:src", 0);
    keyspace_changed(call, call->args[2], "ts.deleterule:dest", 0);
    reply_ok(call->reply);
}

/* --- rows ------------------------------------------------------------------------------------- */

#define WRITES(more_flags, effect_kind)                                                            \
    .place = COMMAND_LOG, .effect = (effect_kind), .flags = COMMAND_WRITE | (more_flags)
#define OPTIONS                                                                                    \
    "i:retention=RETENTION? i:chunk-size=CHUNK_SIZE? "                                             \
    "o:policy=DUPLICATE_POLICY?(" POLICIES ") b:ignore=IGNORE?(i:max-time-diff d:max-value-diff) "
#define POLICIES "t:block=BLOCK t:first=FIRST t:last=LAST t:min=MIN t:max=MAX t:sum=SUM"
#define ENCODING "o:encoding=ENCODING?(t:compressed=COMPRESSED t:uncompressed=UNCOMPRESSED) "
#define LABELS "b:labels=LABELS?*(s:label s:value)"
#define PER_RULE "O(M) where M is the number of compaction rules"

/* clang-format off */
static const struct command commands[] = {
    {SERIES_ROW(1180, "ts.create", run_create, -2, "1.0.0"), SERIES_KEY,
     WRITES(COMMAND_DENYOOM | COMMAND_FAST, EFFECT_OWN), .key_flags = "RW INSERT",
     .complexity = "O(1)", .summary = "Create a time series",
     .arguments = "k:key#0 " ENCODING OPTIONS LABELS},
    {SERIES_ROW(1181, "ts.alter", run_alter, -2, "1.0.0"), SERIES_KEY,
     WRITES(COMMAND_DENYOOM, EFFECT_AS_GIVEN), .key_flags = "RW UPDATE",
     .complexity = "O(N) where N is the number of labels",
     .summary = "Change the options or labels of a time series",
     .arguments = "k:key#0 " OPTIONS LABELS},
    {SERIES_ROW(1182, "ts.add", run_add, -4, "1.0.0"), SERIES_KEY,
     WRITES(COMMAND_DENYOOM, EFFECT_OWN), .key_flags = "RW INSERT UPDATE", .complexity = PER_RULE,
     .summary = "Add a sample to a time series",
     .arguments = "k:key#0 s:timestamp d:value o:on-duplicate=ON_DUPLICATE?(" POLICIES ") "
                  ENCODING OPTIONS LABELS},
    {SERIES_ROW(1183, "ts.madd", run_madd, -4, "1.0.0"), .keys = {.first = 1, .last = -1, .step = 3},
     WRITES(COMMAND_DENYOOM, EFFECT_OWN), .key_flags = "RW INSERT UPDATE",
     .complexity = "O(N*M) for N samples and M compaction rules",
     .summary = "Add samples to existing time series",
     .arguments = "b:sample*(k:key#0 s:timestamp d:value)"},
    {SERIES_ROW(1184, "ts.incrby", run_incrby, -3, "1.0.0"), SERIES_KEY,
     WRITES(COMMAND_DENYOOM, EFFECT_OWN), .key_flags = "RW ACCESS UPDATE", .complexity = PER_RULE,
     .summary = "Add a sample whose value is that of the newest one plus a number",
     .arguments = "k:key#0 d:addend s:timestamp=TIMESTAMP? " ENCODING OPTIONS LABELS},
    {SERIES_ROW(1185, "ts.decrby", run_decrby, -3, "1.0.0"), SERIES_KEY,
     WRITES(COMMAND_DENYOOM, EFFECT_OWN), .key_flags = "RW ACCESS UPDATE", .complexity = PER_RULE,
     .summary = "Add a sample whose value is that of the newest one minus a number",
     .arguments = "k:key#0 d:subtrahend s:timestamp=TIMESTAMP? " ENCODING OPTIONS LABELS},
    {SERIES_ROW(1186, "ts.del", run_del, 4, "1.6.0"), SERIES_KEY,
     WRITES(COMMAND_NEVER_GROWS, EFFECT_AS_GIVEN), .key_flags = "RW DELETE",
     .complexity = "O(N) for N deleted samples",
     .summary = "Delete the samples of a time range",
     .arguments = "k:key#0 s:from-timestamp s:to-timestamp"},
    {SERIES_ROW(1187, "ts.createrule", run_create_rule, -6, "1.0.0"),
     .keys = {.first = 1, .last = 2, .step = 1},
     WRITES(COMMAND_FAST, EFFECT_AS_GIVEN), .key_flags = "RW ACCESS UPDATE; RW UPDATE",
     .complexity = "O(1)", .summary = "Aggregate the new samples of a time series into another one",
     .arguments = "k:source#0 k:destination#1 "
                  "b:aggregation=AGGREGATION(s:aggregator i:bucket-duration) i:alignment?"},
    /* The destination is no key, so that a rule that leads to another shard can be removed. */
    {SERIES_ROW(1188, "ts.deleterule", run_delete_rule, 3, "1.0.0"), SERIES_KEY,
     WRITES(COMMAND_FAST | COMMAND_NEVER_GROWS, EFFECT_AS_GIVEN), .key_flags = "RW UPDATE",
     .complexity = "O(1)", .summary = "Delete a compaction rule",
     .arguments = "k:source#0 s:destination"},
};
/* clang-format on */

const struct command_family series_write_family = {commands, COUNT_OF(commands)};
