/* module_lines.c: see module_lines.h. */
#include "src/server/config/module_lines.h"

#include "base/glob.h"
#include "base/number.h"
#include "storages/core/command/module_table.h"

enum treatment {
    OPTION_SETTING,      /* the directive is a row of config_rows.h */
    OPTION_LIMIT,        /* the same, and a value above the maximum means the maximum */
    OPTION_IGNORED,      /* `text` is the reason */
    OPTION_IGNORED_FLAG, /* the same, and it has no value in a `loadmodule` line */
    OPTION_FIXED,        /* `text` is the only value that is accepted */
};

struct option {
    const char *directive, *argument; /* patterns, except a row's directive; either may be NULL */
    enum treatment treatment;
    const char *text;
};

static const char tuning[] = "it tunes a part of the module that Hamok does not have";
static const char threads[] = "search has no thread pools";
static const char no_partial[] = "a query that exceeds a limit fails, and has no partial result";
static const char all_terms[] = "a prefix or pattern always matches all its terms";
static const char cursors[] = "the defaults and limits of cursors are fixed";
static const char no_feature[] = "its feature is not supported, and returns an error";
static const char no_module[] = "the module is not supported, and its commands return an error";

static const struct option options[] = {
    {"bf-error-rate", "ERROR_RATE", OPTION_SETTING, NULL},
    {"bf-initial-size", "INITIAL_SIZE", OPTION_SETTING, NULL},
    {"cf-max-expansions", "CF_MAX_EXPANSIONS", OPTION_SETTING, NULL},
    {"search-default-dialect", "DEFAULT_DIALECT", OPTION_SETTING, NULL},
    {"search-min-prefix", "MINPREFIX", OPTION_SETTING, NULL},
    {"search-max-search-results", "MAXSEARCHRESULTS", OPTION_LIMIT, NULL},
    {"search-timeout", "TIMEOUT", OPTION_LIMIT, NULL},
    {"ts-retention-policy", "RETENTION_POLICY", OPTION_SETTING, NULL},
    {"ts-chunk-size-bytes", "CHUNK_SIZE_BYTES", OPTION_SETTING, NULL},
    {"ts-duplicate-policy", "DUPLICATE_POLICY", OPTION_SETTING, NULL},
    {"ts-encoding", "ENCODING", OPTION_SETTING, NULL},
    {"ts-encoding", "CHUNK_TYPE", OPTION_SETTING, NULL},
    {"ts-ignore-max-time-diff", "IGNORE_MAX_TIME_DIFF", OPTION_SETTING, NULL},
    {"ts-ignore-max-val-diff", "IGNORE_MAX_VAL_DIFF", OPTION_SETTING, NULL},
    {"ts-compaction-policy", "COMPACTION_POLICY", OPTION_SETTING, NULL},

    {"search-default-scorer", "DEFAULT_SCORER", OPTION_FIXED, "BM25STD"},
    {"search-ext-load", "EXTLOAD", OPTION_FIXED, ""},
    {"search-min-stem-len", "MINSTEMLEN", OPTION_FIXED, "4"},
    {"search-multi-text-slop", "MULTI_TEXT_SLOP", OPTION_FIXED, "100"},

    {"search-on-timeout", "ON_TIMEOUT", OPTION_IGNORED, no_partial},
    {"search-on-oom", "ON_OOM", OPTION_IGNORED, no_partial},
    {"search-max-aggregate-results", "MAXAGGREGATERESULTS", OPTION_IGNORED,
     "search-query-memory limits the result of FT.AGGREGATE"},
    {"search-max-expansions", "MAXEXPANSIONS", OPTION_IGNORED, all_terms},
    {"search-max-prefix-expansions", "MAXPREFIXEXPANSIONS", OPTION_IGNORED, all_terms},
    {"search-cursor-*", "CURSOR_*", OPTION_IGNORED, cursors},
    {"search-index-cursor-limit", "INDEX_CURSOR_LIMIT", OPTION_IGNORED, cursors},
    {"search-friso-ini", "FRISOINI", OPTION_IGNORED, no_feature},
    {"search-min-phonetic-term-len", "MIN_PHONETIC_TERM_LEN", OPTION_IGNORED, no_feature},
    /* An example in the manual of Redis Stack. */
    {NULL, "RETENTION_POLICY=*", OPTION_IGNORED_FLAG, "write a space in place of the equals sign"},
    {"ts-num-threads", "NUM_THREADS", OPTION_IGNORED, tuning},
    {"search-*workers*", "*WORKERS*", OPTION_IGNORED, threads},
    {"search-*threads", "*THREADS*", OPTION_IGNORED, threads},
    {"search.*-threads", NULL, OPTION_IGNORED, threads},
    {"search.hnsw-block-size", NULL, OPTION_IGNORED, tuning},
    {"search.log-level", NULL, OPTION_IGNORED, tuning},
    {NULL, "MT_MODE", OPTION_IGNORED, threads},
    {NULL, "SAFEMODE", OPTION_IGNORED_FLAG, threads},
    {"search-concurrent-write-mode", "CONCURRENT_WRITE_MODE", OPTION_IGNORED_FLAG, threads},
    {"search-no-gc", "NOGC", OPTION_IGNORED_FLAG, tuning},
    {"search-no-mem-pools", "NO_MEM_POOLS", OPTION_IGNORED_FLAG, tuning},
    {NULL, "FORK_GC_CLEAN_NUMERIC_EMPTY_NODES", OPTION_IGNORED_FLAG, tuning},
    {"search-_*", "_*", OPTION_IGNORED, tuning},
    {"search-bg-index-*", "BG_INDEX_*", OPTION_IGNORED, tuning},
    {"search-bm25std-tanh-factor", "BM25STD_TANH_FACTOR", OPTION_IGNORED,
     "the factor is 4, unless the query has BM25STD_TANH_FACTOR"},
    {"search-conn-per-shard", "CONN_PER_SHARD", OPTION_IGNORED, tuning},
    {"search-enable-unstable-features", "ENABLE_UNSTABLE_FEATURES", OPTION_IGNORED, tuning},
    {"search-fork-gc-*", "FORK*GC_*", OPTION_IGNORED, tuning},
    {"search-gc-*", "GC*", OPTION_IGNORED, tuning},
    {"search-indexer-yield-every-ops", "INDEXER_YIELD_EVERY_OPS", OPTION_IGNORED, tuning},
    {"search-max-doctablesize", "MAXDOCTABLESIZE", OPTION_IGNORED, tuning},
    {"search-partial-indexed-docs", "PARTIAL_INDEXED_DOCS", OPTION_IGNORED, tuning},
    {"search-raw-docid-encoding", "RAW_DOCID_ENCODING", OPTION_IGNORED, tuning},
    {"search-tiered-hnsw-buffer-limit", "TIERED_HNSW_BUFFER_LIMIT", OPTION_IGNORED, tuning},
    {"search-topology-validation-timeout", "TOPOLOGY_VALIDATION_TIMEOUT", OPTION_IGNORED, tuning},
    {"search-union-iterator-heap", "UNION_ITERATOR_HEAP", OPTION_IGNORED, tuning},
    {"search-vss-max-resize", "VSS_MAX_RESIZE", OPTION_IGNORED, tuning},
    {NULL, "OSS_GLOBAL_PASSWORD", OPTION_IGNORED, tuning},
    {NULL, "PARTITIONS", OPTION_IGNORED, tuning},
    {"ts-libmr-*", NULL, OPTION_IGNORED, tuning},
    {"redisgears_2.*", NULL, OPTION_IGNORED, no_module},
};

/* The bundled modules that are not built in. They act only on their own commands and data, which
 * fail with an error. Any other module is refused, because it might guard access or change writes.
 */
static const char *const missing_modules[] = {"rediscompat", "redisgears", "redisgraph"};

static bool matches(const char *pattern, struct bytes name) {
    return pattern != NULL && glob_match(bytes_of_text(pattern), name, true);
}

static const struct option *find_option(struct bytes name, bool is_argument) {
    for (size_t i = 0; i < COUNT_OF(options); i++)
        if (matches(is_argument ? options[i].argument : options[i].directive, name))
            return &options[i];
    return NULL;
}

bool module_lines_have(struct bytes name) {
    return matches("loadmodule", name) || find_option(name, false) != NULL;
}

/* The value is left out, because it may be a password. */
static void warn(struct config *config, struct bytes name, const char *reason) {
    buffer_append_format(&config->module_warnings, "%.*s is ignored: %s\n", (int)name.size,
                         name.data, reason);
}

static bool assign_limit(struct config *config, enum config_id id, struct bytes value,
                         struct buffer *error) {
    const struct config_row *row = &config_rows[id];
    char maximum[NUMBER_TEXT_MAX];
    int64_t number;
    if (number_parse_i64(value, &number) && (number == -1 || number > row->maximum)) {
        value = bytes_of(maximum, number_print_i64(maximum, row->maximum));
        buffer_append_format(&config->module_warnings, "%s is limited to %lld\n", row->name,
                             (long long)row->maximum);
    }
    return config_assign(config, id, CONFIG_FROM_FILE, &value, 1, error);
}

/* `words` has the name, and the value unless the option is a flag. A directive takes precedence
 * over an argument wherever it is, because CONFIG REWRITE changes only directives. */
static bool take_option(struct config *config, const struct option *option,
                        const struct bytes *words, bool is_argument, struct buffer *error) {
    if (option->treatment == OPTION_IGNORED || option->treatment == OPTION_IGNORED_FLAG) {
        warn(config, words[0], option->text);
        return true;
    }
    if (option->treatment == OPTION_FIXED) {
        if (bytes_equal_ignoring_case(words[1], bytes_of_text(option->text))) return true;
        buffer_append_format(error,
                             "%.*s is always \"%s\", so queries would have other results than on "
                             "Redis: remove it",
                             (int)words[0].size, words[0].data, option->text);
        return false;
    }
    enum config_id id = config_find(bytes_of_text(option->directive));
    CHECK(id != CONFIG_ROW_COUNT);
    if (is_argument && config->values[id].given) {
        warn(config, words[0], "the configuration already has a value for it");
        return true;
    }
    if (option->treatment == OPTION_LIMIT) return assign_limit(config, id, words[1], error);
    return config_assign(config, id, CONFIG_FROM_FILE, &words[1], 1, error);
}

static bool take_arguments(struct config *config, const struct config_words *words,
                           struct buffer *error) {
    for (uint32_t at = 2, count; at < words->count; at += count) {
        struct bytes name = words->at[at];
        const struct option *option = find_option(name, true);
        count = option != NULL && option->treatment == OPTION_IGNORED_FLAG ? 1 : 2;
        if (option == NULL || at + count > words->count) {
            buffer_append_format(error, "the module argument '%.*s' %s: correct or remove it",
                                 (int)name.size, name.data,
                                 option == NULL ? "is not supported" : "has no value");
            return false;
        }
        if (!take_option(config, option, &words->at[at], true, error)) return false;
    }
    return true;
}

/* `enabled-modules` takes precedence, wherever it is. */
static bool load_module(struct config *config, const struct config_words *words,
                        struct buffer *error) {
    struct bytes path = words->count > 1 ? words->at[1] : BYTES("");
    enum module module = module_of_file(path);
    if (module != 0) {
        config->loads_module = true;
        if (!CONFIG_IS_GIVEN(config, ENABLED_MODULES))
            CONFIG_NUMBER(config, ENABLED_MODULES) |= modules_implied_by((uint8_t)module);
        return take_arguments(config, words, error);
    }
    for (size_t i = 0; i < COUNT_OF(missing_modules); i++) {
        if (!matches(missing_modules[i], module_file_stem(path))) continue;
        warn(config, path, no_module);
        return true;
    }
    buffer_append_format(error, "only the JSON, Bloom, search, time series and vector set modules "
                                "are built in, and others cannot be loaded: remove it");
    return false;
}

bool module_lines_read(struct config *config, const struct config_words *words,
                       struct buffer *error) {
    const struct option *option = find_option(words->at[0], false);
    if (option == NULL) return load_module(config, words, error);
    if (words->count == 2) return take_option(config, option, words->at, false, error);
    buffer_append_format(error, "wrong number of arguments");
    return false;
}
