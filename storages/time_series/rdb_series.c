/* rdb_series.c: time series in RDB files, as the module RedisTimeSeries stores them.
 *
 *     series   name, retention, chunk size, options, last time, last value, samples, duplicate
 *              policy, has source [source], the two differences of IGNORE, labels, rules, chunks
 *     rule     destination, duration, alignment, function, start of the open bucket, has samples
 *              (from encoding 9 on), and the fields of aggregate.h
 *     chunk    plain: first time, samples, size, data
 *              compressed: size, samples, bits, first value, first time, last time, distance, last
 *              value, leading and trailing zeros, data (sample_block.h)
 *
 * Each list begins with its length. A DUMP payload has no source and no rules. */
#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/time_series/series.h"

enum { OPTION_PLAIN = 1, OPTION_COMPRESSED = 2 };
enum { ENCODING_WITHOUT_HAS_SAMPLES = 8 };

static rdb_step begin_reading;

static const struct rdb_form forms[] = {
    {RDB_MODULE_2, .module = {SERIES_TYPE_NAME, 9}, .is_ours = true, .begin = begin_reading},
    {RDB_MODULE_2, .module = {SERIES_TYPE_NAME, ENCODING_WITHOUT_HAS_SAMPLES},
     .begin = begin_reading},
};

/* --- writing ---------------------------------------------------------------------------------- */

#define AFTER_BLOCKS UINT64_MAX

/* Without an output, the fields only enter the digest, as they would in a file. */
struct writer {
    struct rdb_output *output;
    uint64_t digest;
};

static void put_integer(struct writer *writer, uint64_t value) {
    if (writer->output != NULL)
        rdb_module_put_integer(writer->output, value);
    else
        writer->digest = hash_chain(writer->digest, value);
}

static void put_double(struct writer *writer, double value) {
    value = canonical_value(value);
    if (writer->output != NULL)
        rdb_module_put_double(writer->output, value);
    else
        writer->digest = hash_chain(writer->digest, load_u64(&value));
}

static void put_string(struct writer *writer, struct bytes value) {
    if (writer->output != NULL)
        rdb_module_put_string(writer->output, value);
    else
        writer->digest = hash_chain(writer->digest, hash_bytes(value, 0));
}

/* A chunk always has some bytes, because the module may append to it. */
static void put_chunk(struct writer *writer, const struct sample_block *block) {
    static const char zeros[SERIES_CHUNK_SIZE_MIN];
    const struct sample_coder *coder = &block->coder;
    struct bytes data =
        coder->bits == 0 ? bytes_of(zeros, sizeof(zeros)) : sample_block_data(block);
    if (coder->is_plain) {
        put_integer(writer, (uint64_t)block->first.time);
        put_integer(writer, block->count);
        put_integer(writer, data.size);
    } else {
        const uint64_t fields[] = {data.size,
                                   block->count,
                                   coder->bits,
                                   load_u64(&block->first.value),
                                   (uint64_t)block->first.time,
                                   (uint64_t)coder->last.time,
                                   coder->distance,
                                   load_u64(&coder->last.value),
                                   coder->leading_zeros,
                                   coder->trailing_zeros};
        for (size_t i = 0; i < COUNT_OF(fields); i++)
            put_integer(writer, fields[i]);
    }
    put_string(writer, data);
}

static void put_rule(struct writer *writer, const struct rule *rule) {
    put_string(writer, name_of(rule->destination));
    put_integer(writer, (uint64_t)rule->buckets.duration);
    put_integer(writer, (uint64_t)rule->buckets.alignment);
    put_integer(writer, rule->open.aggregator);
    put_integer(writer, (uint64_t)rule->open_from);
    put_integer(writer, rule->open.has_samples);
    const char *types = aggregate_field_types(rule->open.aggregator);
    for (size_t i = 0; types[i] != '\0'; i++) {
        if (types[i] == 'd')
            put_double(writer, rule->open.fields[i].real);
        else
            put_integer(writer, rule->open.fields[i].integer);
    }
}

/* All between the name and the first block. The module needs a chunk even without samples. */
static void put_head(struct writer *writer, const struct series *series, bool has_links) {
    const struct samples *samples = &series->samples;
    const struct series_options *options = &series->options;
    struct sample last = samples->count == 0 ? (struct sample){0} : samples_last(samples);
    put_integer(writer, (uint64_t)options->retention);
    put_integer(writer, options->chunk_size);
    put_integer(writer, samples->is_plain ? OPTION_PLAIN : OPTION_COMPRESSED);
    put_integer(writer, (uint64_t)last.time);
    put_double(writer, last.value);
    put_integer(writer, samples->count);
    put_integer(writer, options->policy == DUPLICATES_BY_SETTING ? 0 : options->policy + 1);
    put_integer(writer, has_links && series_names_source(series));
    if (has_links && series_names_source(series))
        put_string(writer, name_of(series->links->source));
    put_integer(writer, (uint64_t)options->ignored_time_difference);
    put_double(writer, options->ignored_value_difference);
    put_integer(writer, series_label_count(series));
    for (uint32_t i = 0; i < series_label_count(series); i++) {
        put_string(writer, label_name(&series->labels->at[i]));
        put_string(writer, label_value(&series->labels->at[i]));
    }
    put_integer(writer, has_links ? series_rule_count(series) : 0);
    for (uint32_t i = 0; has_links && i < series_rule_count(series); i++)
        put_rule(writer, &series->links->rules[i]);
    put_integer(writer, samples->count == 0 ? 1 : samples->block_count);
    if (samples->count == 0)
        put_chunk(writer,
                  &(struct sample_block){.coder = sample_coder_of(samples->is_plain, last)});
}

uint64_t series_digest(const void *value) {
    const struct series *series = value;
    struct writer writer = {0};
    put_head(&writer, series, true);
    for (uint32_t i = 0; i < series->samples.block_count; i++)
        put_chunk(&writer, samples_block(&series->samples, i));
    return writer.digest;
}

static enum rdb_type form_of(const void *value) {
    (void)value;
    return RDB_MODULE_2;
}

static void write_block(struct rdb_output *output, const void *block) {
    put_chunk(&(struct writer){.output = output}, block);
}

/* The name repeats the key, so it is neither digested nor read, and a long one is cut. */
static bool write_series(struct rdb_output *output, const void *value, struct rdb_walk *walk) {
    const struct series *series = value;
    if (walk->at > series->samples.block_count) {
        rdb_module_put_end(output);
        return true;
    }
    if (walk->at++ > 0) {
        write_block(output, samples_block(&series->samples, (uint32_t)walk->at - 2));
        return false;
    }
    rdb_module_put_id(output, &forms[0].module);
    rdb_put_length(output, RDB_TAG_STRING);
    rdb_put_string(output, bytes_slice(name_of(series->name), 0, SERIES_LINKED_NAME_MAX));
    put_head(&(struct writer){.output = output}, series, !output->is_payload);
    return false;
}

/* --- reading ---------------------------------------------------------------------------------- */

struct reader;

/* Takes a complete group of fields, and says which comes next. Returns false if it is invalid. */
typedef bool group_function(struct reader *reader);

struct reader {
    struct rdb_loader *loader;
    const char *types; /* of the group: `i` integer, `d` double; `s` string, only at its end */
    group_function *take;
    uint32_t field_count;
    union aggregate_field fields[10];
    struct bytes string;

    uint64_t left;         /* in the current list */
    struct buffer texts;   /* the names and values of the labels */
    struct buffer lengths; /* a struct bytes for each of those */
};

static group_function take_options, take_source, take_ignore, take_label_text, take_rule_count,
    take_destination, take_rule, take_rule_state, take_chunk_count, take_chunk;

static bool expect(struct reader *reader, const char *types, group_function *take) {
    reader->types = types;
    reader->take = take;
    return true;
}

static struct series *series_of(const struct reader *reader) {
    return reader->loader->value;
}

static uint64_t integer_at(const struct reader *reader, unsigned index) {
    return reader->fields[index].integer;
}

/* A payload must not link its key with others. */
static bool accepts_link(const struct reader *reader) {
    bool is_payload = reader->loader->input->is_limited && !reader->loader->literal &&
                      !reader->loader->source.is_of_file;
    return !is_payload && reader->string.size <= SERIES_LINKED_NAME_MAX;
}

static bool take_name(struct reader *reader) {
    return expect(reader, "iiiidiii", take_options);
}

/* The last sample and the count follow from the chunks. */
static bool take_options(struct reader *reader) {
    enum { RETENTION, CHUNK_SIZE, OPTIONS, LAST_TIME, LAST_VALUE, COUNT, POLICY, HAS_SOURCE };
    uint64_t chunk_size = integer_at(reader, CHUNK_SIZE), policy = integer_at(reader, POLICY);
    if (integer_at(reader, RETENTION) > INT64_MAX || chunk_size > UINT32_MAX ||
        policy > DUPLICATES_BY_SETTING)
        return false;
    struct series_options options = {
        .retention = (int64_t)integer_at(reader, RETENTION),
        .chunk_size =
            chunk_size < SERIES_CHUNK_SIZE_MIN ? SERIES_CHUNK_SIZE_MIN : (uint32_t)chunk_size,
        .policy = policy == 0 ? DUPLICATES_BY_SETTING : (enum duplicate_policy)(policy - 1)};
    reader->loader->value = series_create(options, integer_at(reader, OPTIONS) & OPTION_PLAIN);
    return integer_at(reader, HAS_SOURCE) != 0 ? expect(reader, "s", take_source)
                                               : expect(reader, "idi", take_ignore);
}

static bool take_source(struct reader *reader) {
    if (!accepts_link(reader)) return false;
    series_set_source(series_of(reader), &reader->string);
    return expect(reader, "idi", take_ignore);
}

static bool next_label_text(struct reader *reader) {
    if (reader->left-- > 0) return expect(reader, "s", take_label_text);
    struct bytes *texts = (struct bytes *)(void *)reader->lengths.data;
    size_t count = reader->lengths.size / sizeof(*texts);
    for (size_t i = 0, at = 0; i < count; at += texts[i++].size)
        texts[i] = bytes_slice(buffer_bytes(&reader->texts), at, texts[i].size);
    series_set_labels(series_of(reader), texts, (uint32_t)count / 2, NULL);
    return expect(reader, "i", take_rule_count);
}

static bool take_ignore(struct reader *reader) {
    enum { TIME, VALUE, LABELS };
    struct series_options *options = &series_of(reader)->options;
    options->ignored_time_difference = (int64_t)integer_at(reader, TIME);
    options->ignored_value_difference = reader->fields[VALUE].real;
    reader->left = 2 * integer_at(reader, LABELS);
    return options->ignored_time_difference >= 0 && options->ignored_value_difference >= 0 &&
           integer_at(reader, LABELS) <= SERIES_LABELS_MAX && next_label_text(reader);
}

static bool take_label_text(struct reader *reader) {
    if (reader->texts.size + reader->string.size > SERIES_LABEL_BYTES_MAX) return false;
    buffer_append_bytes(&reader->texts, reader->string);
    buffer_append(&reader->lengths, &reader->string, sizeof(reader->string));
    return next_label_text(reader);
}

static bool next_rule(struct reader *reader) {
    return reader->left-- > 0 ? expect(reader, "s", take_destination)
                              : expect(reader, "i", take_chunk_count);
}

static bool take_rule_count(struct reader *reader) {
    reader->left = integer_at(reader, 0);
    return reader->left <= SERIES_RULES_MAX && next_rule(reader);
}

static bool lacks_has_samples(const struct reader *reader) {
    return reader->loader->form->module.encoding == ENCODING_WITHOUT_HAS_SAMPLES;
}

static bool take_destination(struct reader *reader) {
    if (!accepts_link(reader) || series_find_rule(series_of(reader), reader->string) != NULL)
        return false;
    (void)series_add_rule(series_of(reader), reader->string);
    return expect(reader, lacks_has_samples(reader) ? "iiii" : "iiiii", take_rule);
}

static struct rule *last_rule(const struct reader *reader) {
    struct series_links *links = series_of(reader)->links;
    return &links->rules[links->rule_count - 1];
}

static bool take_rule(struct reader *reader) {
    enum { DURATION, ALIGNMENT, FUNCTION, OPEN_FROM, HAS_SAMPLES };
    struct rule *rule = last_rule(reader);
    uint64_t function = integer_at(reader, FUNCTION);
    rule->buckets = (struct buckets){(int64_t)integer_at(reader, DURATION),
                                     (int64_t)integer_at(reader, ALIGNMENT)};
    if (rule->buckets.duration <= 0 || rule->buckets.alignment < 0 || function == AGGREGATE_NONE ||
        function >= AGGREGATOR_END)
        return false;
    if (integer_at(reader, OPEN_FROM) <= INT64_MAX)
        rule->open_from = (int64_t)integer_at(reader, OPEN_FROM);
    rule->open.aggregator = (enum aggregator)function;
    rule->open.has_samples =
        lacks_has_samples(reader) ? rule->open_from >= 0 : integer_at(reader, HAS_SAMPLES) != 0;
    return expect(reader, aggregate_field_types(rule->open.aggregator), take_rule_state);
}

static bool take_rule_state(struct reader *reader) {
    memcpy(last_rule(reader)->open.fields, reader->fields,
           strlen(reader->types) * sizeof(*reader->fields));
    return next_rule(reader);
}

static bool next_chunk(struct reader *reader) {
    if (reader->left-- == 0) return expect(reader, "", NULL);
    return expect(reader, series_of(reader)->samples.is_plain ? "iiis" : "iiiiiiiiiis", take_chunk);
}

static bool take_chunk_count(struct reader *reader) {
    reader->left = integer_at(reader, 0);
    return next_chunk(reader);
}

/* Each chunk begins a block, and our own ones fit into one, so they come back as they were. */
static bool take_chunk(struct reader *reader) {
    enum { COUNT = 1, FIRST_VALUE = 3, FIRST_TIME };
    enum { SAMPLE_COST = 16 };                     /* with its repeats */
    enum { DATA_MAX = 4 * SERIES_CHUNK_SIZE_MAX }; /* The module lets a chunk grow a little. */
    struct samples *samples = &series_of(reader)->samples;
    struct sample first = {(int64_t)integer_at(reader, FIRST_TIME),
                           reader->fields[FIRST_VALUE].real};
    struct sample_coder coder = sample_coder_of(samples->is_plain, first);
    uint64_t count = integer_at(reader, COUNT);
    if (reader->string.size > DATA_MAX) return false;
    for (uint64_t i = 0; i < count; i++) {
        if (!rdb_loader_try_work(reader->loader, SAMPLE_COST)) return false;
        if ((i > 0 || samples->is_plain) && !sample_decode(&coder, reader->string)) return false;
        if (coder.last.time < 0 || !samples_end_before(samples, coder.last.time)) return false;
        samples_append(samples, coder.last, i == 0 ? 0 : BLOCK_BYTES_MAX);
        i += samples_append_repeats(samples, &coder, reader->string, count - i - 1);
    }
    return next_chunk(reader);
}

static void destroy_reader(void *state) {
    struct reader *reader = state;
    buffer_clear(&reader->texts);
    buffer_clear(&reader->lengths);
    memory_release(reader);
}

static enum rdb_progress read_end(struct rdb_loader *loader) {
    return rdb_module_read_end(loader->input);
}

static enum rdb_progress read_field(struct rdb_loader *loader) {
    struct reader *reader = loader->state;
    if (reader->take == NULL) {
        destroy_reader(reader);
        loader->state = NULL;
        loader->step = read_end;
        return RDB_GO_ON;
    }
    struct rdb_module_field field;
    enum rdb_progress progress = rdb_module_read_field(loader->input, &field);
    if (progress == RDB_NEED_MORE || progress == RDB_FAILED) return progress;
    char type = reader->types[reader->field_count];
    bool is_valid = type == 'i' ? rdb_module_is_integer(&field)
                                : field.tag == (type == 'd' ? RDB_TAG_DOUBLE : RDB_TAG_STRING);
    if (type == 's')
        reader->string = field.string;
    else
        reader->fields[reader->field_count].integer = field.number;
    if (is_valid && reader->types[++reader->field_count] == '\0') {
        reader->field_count = 0;
        is_valid = reader->take(reader);
    }
    return is_valid
               ? RDB_GO_ON
               : rdb_malformed(loader->input, "a time series is corrupt, or beyond the limits");
}

static enum rdb_progress begin_reading(struct rdb_loader *loader) {
    struct reader *reader = memory_allocate(sizeof(*reader));
    *reader = (struct reader){.loader = loader, .types = "s", .take = take_name};
    loader->state = reader;
    loader->destroy_state = destroy_reader;
    loader->step = read_field;
    return RDB_GO_ON;
}

const struct rdb_codec series_codec = {
    .type = ITEM_TIME_SERIES,
    .form_of = form_of,
    .write = write_series,
    .write_block = write_block,
    .behind_blocks = AFTER_BLOCKS,
    .forms = forms,
    .form_count = COUNT_OF(forms),
};
