/* test_search_definitions.c: the definitions of search indexes: their syntax, their commands, their
 * place in the replicated state, and the permissions that they need. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/glob.h"
#include "base/memory.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/state.h"
#include "storages/search/index/indexes.h"
#include "storages/search/schema/schema_set.h"
#include "storages/search/schema/word_list.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "tests/unit/fixtures/storages_fixture.h"

static struct fixture *fixture;
static struct buffer words, text;

static void begin(void) {
    fixture = fixture_create();
    (void)fixture_run(fixture, "%level 18");
}

static void end(void) {
    fixture_destroy(fixture);
    buffer_clear(&words);
    buffer_clear(&text);
}

TestSuite(syntax, .fini = end, .init = begin);
TestSuite(definitions, .fini = end, .init = begin);
TestSuite(permissions, .fini = end, .init = begin);

#define EXPECT(line, answer)                                                                       \
    do {                                                                                           \
        const char *got = fixture_run(fixture, (line));                                            \
        cr_expect_str_eq(got, (answer), "%s\n  answers %s", (line), got);                          \
    } while (0)
#define OK(line) EXPECT((line), "+OK")

static void split(const char *line) {
    words.size = 0;
    for (size_t size; *line != '\0'; line += size + (line[size] == ' '))
        words_add(&words, bytes_of(line, size = strcspn(line, " ")));
}

/* The canonical form, or "-" and the error. */
static const char *canonical(const char *line) {
    split(line);
    text.size = 0;
    buffer_append_byte(&text, '-');
    const struct schema *schema = schema_parse(words_of(&words), words_count(&words), &text);
    if (schema != NULL) text.size = 0;
    for (uint32_t i = 0; schema != NULL && i < schema->argument_count; i++) {
        if (i > 0) buffer_append_byte(&text, ' ');
        buffer_append_bytes(&text, schema->arguments[i]);
    }
    schema_release(schema);
    buffer_append_byte(&text, '\0');
    return text.data;
}

/* --- the syntax ------------------------------------------------------------------------------- */

/* These forms are stored and digested. */
Test(syntax, has_one_canonical_form) {
    static const char *const cases[][2] = {
        {"i on hash prefix 0 score 1.0 async language ENGLISH schema t text weight 1",
         "i SCHEMA t TEXT"},
        {"i temporary 9 payload_field p schema t text",
         "i PAYLOAD_FIELD p TEMPORARY 9 SCHEMA t TEXT"},
        {"i STOPWORDS 3 b a b NOOFFSETS INDEXALL ENABLE SCORE_FIELD s SCORE .5 LANGUAGE_FIELD l "
         "LANGUAGE German FILTER @n>1 PREFIX 2 y x SKIPINITIALSCAN SCHEMA n NUMERIC SORTABLE",
         "i PREFIX 2 y x FILTER @n>1 LANGUAGE german LANGUAGE_FIELD l SCORE 0.5 SCORE_FIELD s "
         "NOOFFSETS NOHL SKIPINITIALSCAN INDEXALL ENABLE STOPWORDS 2 a b SCHEMA n NUMERIC SORTABLE "
         "UNF"},
        {"i STOPWORDS 0 SCHEMA t TEXT NOINDEX SORTABLE NOSTEM WEIGHT 2.50 p GEO UNF",
         "i STOPWORDS 0 SCHEMA t TEXT WEIGHT 2.5 NOSTEM SORTABLE NOINDEX p GEO"},
        {"i SCHEMA a AS a TAG SEPARATOR , b AS c TAG SORTABLE CASESENSITIVE SEPARATOR |",
         "i SCHEMA a TAG b AS c TAG SEPARATOR | CASESENSITIVE SORTABLE UNF"},
        {"i ON JSON SCHEMA $.a AS a TAG SEPARATOR , $.b TAG SORTABLE",
         "i ON JSON SCHEMA $.a AS a TAG SEPARATOR , $.b TAG SORTABLE UNF"},
        {"i SCHEMA v VECTOR hnsw 12 m 16 dim 3 ef_runtime 7 distance_metric ip type int8 "
         "BLOCK_SIZE 5 INDEXMISSING",
         "i SCHEMA v VECTOR HNSW 8 TYPE INT8 DIM 3 DISTANCE_METRIC IP EF_RUNTIME 7 INDEXMISSING"},
        /* Fields that are named like keywords. */
        {"i SCHEMA a TEXT SORTABLE weight NUMERIC",
         "i SCHEMA a TEXT SORTABLE weight AS weight NUMERIC"},
        {"i SCHEMA a TEXT SORTABLE tag TAG CASESENSITIVE text TEXT",
         "i SCHEMA a TEXT SORTABLE tag TAG CASESENSITIVE text TEXT"},
        {"schema SCHEMA schema TEXT weight AS w NUMERIC",
         "schema SCHEMA schema TEXT weight AS w NUMERIC"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        cr_expect_str_eq(canonical(cases[i][0]), cases[i][1]);
        cr_expect_str_eq(canonical(cases[i][1]), cases[i][1]);
    }
}

Test(syntax, errors_name_the_problem) {
    static const char *const cases[][2] = {
        {"i TEMPORARY -1 SCHEMA t TEXT",
         "-Bad arguments for TEMPORARY: Could not convert argument to expected type"},
        {"i LANGUAGE chinese SCHEMA t TEXT", "-ERR the language Chinese is not supported"},
        {"i SCHEMA t TEXT PHONETIC dm:en", "-ERR PHONETIC is not supported"},
        {"i SCHEMA g GEOSHAPE FLAT", "-ERR GEOSHAPE is not supported"},
        {"i SCHEMA v VECTOR SVS-VAMANA 0", "-ERR SVS-VAMANA is not supported"},
        {"i ON HASH", "-No schema found"},
        {"i ON HASH SCHEMA", "-Fields arguments are missing"},
        {"i ON", "-ON requires an argument"},
        {"i PREFIX 3 a", "-Bad arguments for PREFIX: Expected an argument"},
        {"i PREFIX 1025 a", "-Bad arguments for PREFIX: Value is outside"},
        {"i INDEXALL yes SCHEMA t TEXT", "-Invalid argument for `INDEXALL`"},
        {"i SCORE 1.5 SCHEMA t TEXT", "-Invalid score"},
        {"i FILTER @a> SCHEMA t TEXT", "-Syntax error"},
        {"i SCHEMA t TEXT WEIGHT inf", "-Bad arguments for WEIGHT: Value is outside"},
        {"i SCHEMA b TAG a TEXT c AS b GEO", "-Duplicate field in schema - b"},
        {"i SCHEMA t NUMERIC NOSTEM", "-Field `NOSTEM` does not have a type"},
        {"i ON JSON SCHEMA $.a[ TAG", "-Invalid JSONPath '$.a[': "},
        {"i SCHEMA v VECTOR FLAT 2 DIM 32769", "-Bad arguments for DIM: Value is outside"},
        {"i SCHEMA v VECTOR FLAT 3 DIM 2 TYPE FLOAT32", "-TYPE requires an argument"},
        {"i SCHEMA v VECTOR FLAT 2 TYPE FLOAT32", "-Missing mandatory parameter"},
        {"i SCHEMA a\r\nb X", "-Invalid field type for field `a\\r\\nb`"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *got = canonical(cases[i][0]);
        cr_expect(strncmp(got, cases[i][1], strlen(cases[i][1])) == 0, "%s: %s", cases[i][0], got);
    }
}

static const char *with_fields(const char *head, const char *type, unsigned count) {
    struct buffer line = {0};
    buffer_append_format(&line, "%s", head);
    for (unsigned i = 0; i < count; i++)
        buffer_append_format(&line, " f%u %s", i, type);
    buffer_append_byte(&line, '\0');
    const char *answer = fixture_run(fixture, line.data);
    buffer_clear(&line);
    return answer;
}

Test(syntax, limits_the_fields) {
    cr_expect_str_eq(with_fields("FT.CREATE a SCHEMA", "TEXT", SCHEMA_TEXT_FIELDS_MAX), "+OK");
    EXPECT("FT.ALTER a SCHEMA ADD more TEXT", "-Schema is limited to 128 TEXT fields");
    cr_expect_str_eq(with_fields("FT.CREATE b SCHEMA", "TEXT", SCHEMA_NARROW_TEXT_FIELDS), "+OK");
    cr_expect_not_null(strstr(fixture_run(fixture, "FT.ALTER b SCHEMA ADD t TEXT"), "MAXTEXT"));

    split("c SCHEMA");
    char(*names)[8] = memory_allocate(SCHEMA_FIELDS_MAX * sizeof(*names));
    for (unsigned i = 0; i < SCHEMA_FIELDS_MAX; i++) {
        words_add(&words, bytes_of(names[i], (size_t)snprintf(names[i], 8, "%u", i)));
        words_add(&words, BYTES("GEO"));
    }
    const struct schema *schema = schema_parse(words_of(&words), words_count(&words), &text);
    cr_assert_not_null(schema);
    for (unsigned i = 0; i < SCHEMA_FIELDS_MAX; i++)
        cr_assert_eq(schema_find_field(schema, bytes_of_text(names[i])), i);
    cr_expect_eq(schema_find_field(schema, BYTES("")), SCHEMA_NO_FIELD);
    cr_expect_eq(schema_find_field(schema, BYTES("10x")), SCHEMA_NO_FIELD);
    split("more GEO");
    cr_expect_null(schema_extend(schema, words_of(&words), 2, &text));
    cr_expect(bytes_equal(buffer_bytes(&text), BYTES("Schema is limited to 1024 fields")));
    schema_release(schema);
    memory_release(names);
}

Test(syntax, a_key_matches_any_prefix) {
    split("i PREFIX 5 b:x ab b: d ab SCHEMA t TAG");
    const struct schema *schema = schema_parse(words_of(&words), words_count(&words), &text);
    static const char *const inside[] = {"ab", "abc", "b:", "b:x1", "b:y", "d", "d\xff"};
    static const char *const outside[] = {"", "a", "ac", "b", "b;", "c", "e"};
    for (size_t i = 0; i < COUNT_OF(inside); i++) {
        cr_expect(schema_has_prefix_of(schema, bytes_of_text(inside[i])), "%s", inside[i]);
        cr_expect_not(schema_has_prefix_of(schema, bytes_of_text(outside[i])), "%s", outside[i]);
    }
    schema_release(schema);
}

/* --- commands --------------------------------------------------------------------------------- */

Test(definitions, are_created_altered_and_dropped) {
    OK("FT.CREATE a SCHEMA t TEXT");
    EXPECT("FT.CREATE a SCHEMA n NUMERIC", "-Index already exists");
    OK("FT._CREATEIFNX a SCHEMA n NUMERIC");
    OK("FT.CREATE \"b\\r\\n\" SCHEMA t TEXT");
    EXPECT("FT._LIST", "[+a, \"b\\r\\n\"]");
    EXPECT("FT.ALTER a SCHEMA ADD n NUMERIC t TAG", "-Duplicate field in schema - t");
    EXPECT("FT.ALTER a SKIPINITIALSCAN SCHEMA ADD", "-No fields provided");
    EXPECT("FT.ALTER a FIELDS ADD n TAG", "-ALTER must be followed by SCHEMA");
    EXPECT("FT.ALTER no SCHEMA ADD n TAG", "-Unknown index name");
    OK("FT.ALTER a SKIPINITIALSCAN SCHEMA ADD weight NUMERIC");
    OK("_FT._ALTERIFNX a SCHEMA ADD other AS weight TAG");
    const struct schema *schema = schemas_at(fixture_storages(fixture), 0);
    cr_assert_eq(schema->field_count, 2);
    cr_expect_eq(schema->fields[schema_find_field(schema, BYTES("weight"))].type, SCHEMA_NUMERIC);
    EXPECT("FT.DROPINDEX a KEEPDOCS", "-Unknown argument");
    EXPECT("FT.DROPINDEX a DD DD", "-Unknown argument");
    OK("FT.DROPINDEX a \"\"");
    EXPECT("FT.DROPINDEX a", "-Unknown index name");
    OK("FT._DROPINDEXIFX a");
    (void)fixture_run(fixture, "%db 1");
    EXPECT("FT.CREATE a SCHEMA t TEXT", "-Cannot create index on db != 0");
}

static const char *target_of(const char *name) {
    const struct schema *schema = schemas_find(fixture_storages(fixture), bytes_of_text(name));
    text.size = 0;
    if (schema != NULL) buffer_append_bytes(&text, schema->name);
    buffer_append_byte(&text, '\0');
    return text.data;
}

Test(definitions, have_aliases) {
    OK("FT.CREATE a SCHEMA t TEXT");
    OK("FT.CREATE b SCHEMA t TEXT");
    OK("FT.ALIASADD x a");
    OK("FT.ALIASADD y a");
    OK("FT.ALIASUPDATE z a");
    EXPECT("FT.ALIASADD x b", "-Alias already exists");
    OK("FT._ALIASADDIFNX x b");
    EXPECT("FT.ALIASADD b a", "-Alias conflicts with an existing index name");
    EXPECT("FT.ALIASUPDATE y x", "-Unknown index name");
    OK("FT.ALIASUPDATE y b");
    OK("FT.ALTER x SCHEMA ADD n NUMERIC");
    cr_expect_str_eq(target_of("z"), "a");
    OK("FT.CREATE z SCHEMA t TEXT");
    cr_expect_str_eq(target_of("z"), "z");
    OK("FT.DROPINDEX x");
    EXPECT("FT._LIST", "[+b, +z]");
    EXPECT("FT.ALIASDEL z", "-Alias does not exist");
    OK("FT._ALIASDELIFX z");
    cr_expect_str_eq(target_of("y"), "b");
    OK("FT.ALIASDEL y");
    cr_expect_str_eq(target_of("y"), "");
}

Test(definitions, end_with_a_flush_of_database_0) {
    struct storages *storages = fixture_storages(fixture);
    OK("FT.CREATE a SCHEMA t TEXT");
    OK("FT.ALIASADD x a");
    uint64_t generation = schemas_generation(storages);
    OK("SWAPDB 0 1");
    (void)fixture_run(fixture, "%db 1");
    OK("FLUSHDB");
    cr_expect_eq(schemas_generation(storages), generation);
    OK("FLUSHALL");
    EXPECT("FT._LIST", "[]");
    cr_expect_str_eq(target_of("x"), "");
    cr_expect_neq(schemas_generation(storages), generation);
    (void)fixture_run(fixture, "%db 0");
    OK("FT.CREATE a SCHEMA t TEXT");
    OK("FLUSHDB");
    EXPECT("FT._LIST", "[]");
}

Test(definitions, count_as_memory) {
    (void)fixture_run(fixture, "%room 1000000");
    const struct meter *meter = storages_meter(fixture_storages(fixture));
    int64_t before = meter->growth;
    cr_expect_str_eq(with_fields("FT.CREATE a SCHEMA", "TAG", 20), "+OK");
    cr_expect_geq(meter->growth - before, (int64_t)(20 * sizeof(struct schema_field)));
    cr_expect_eq(demand_of(command_find(fixture_registry(fixture), BYTES("ft.create"))),
                 DEMAND_MEMORY);
    cr_expect_eq(demand_of(command_find(fixture_registry(fixture), BYTES("ft.dropindex"))),
                 DEMAND_NONE);
}

Test(definitions, options_are_cluster_settings) {
    const struct storages_settings *settings = storages_settings(fixture_storages(fixture));
    OK("FT.CONFIG SET default_dialect 2");
    cr_expect_eq(settings->search_default_dialect, 2);
    OK("RAFT SET search-timeout 70");
    EXPECT("FT.CONFIG GET timeout", "[[+TIMEOUT, \"70\"]]");
    EXPECT("FT.CONFIG SET TIMEOUT 9000", "-ERR TIMEOUT must be between 0 and 2000 inclusive");
    OK("FT.CONFIG SET MAXSEARCHRESULTS -1");
    cr_expect_eq(settings->search_max_results, INT32_MAX);
    OK("FT.CONFIG SET MAXEXPANSIONS 100000");
    OK("FT.CONFIG SET ON_TIMEOUT FAIL");
    cr_expect_not_null(strstr(fixture_run(fixture, "FT.CONFIG SET MAXEXPANSIONS 5"), "supported"));
    cr_expect_not_null(strstr(fixture_run(fixture, "FT.CONFIG SET ON_TIMEOUT return"), "support"));
    cr_expect_not_null(strstr(fixture_run(fixture, "FT.CONFIG SET TIMEOUT"), "syntax error"));
    cr_expect_not_null(strstr(fixture_run(fixture, "FT.CONFIG GET *"), "[+MINPREFIX, \"2\"]"));
    (void)fixture_run(fixture, "%protocol 3");
    EXPECT("FT.CONFIG HELP TIMEOUT",
           "{+TIMEOUT: {+Description: +Milliseconds after which a query fails, +Value: \"70\"}}");
    EXPECT("RAFT SET search-timeout 9000",
           "-ERR search-timeout must be between 0 and 2000 inclusive");
    (void)fixture_run(fixture, "%level 22");
    OK("FT.CONFIG SET TIMEOUT 60000");
}

/* --- FT.INFO: the corpus has its layout ------------------------------------------------------- */

static void expect_info(const char *part) {
    const char *info = fixture_run(fixture, "FT.INFO i");
    cr_expect_not_null(strstr(info, part), "%s is not in %s", part, info);
}

Test(definitions, info_counts_the_keys_that_are_invalid_now) {
    EXPECT("FT.INFO i", "-Unknown index name");
    OK("FT.CREATE i LANGUAGE_FIELD l STOPWORDS 1 The SCHEMA g GEO n NUMERIC");
    EXPECT("HSET good n 1", ":1");
    EXPECT("HSET bad n x", ":1");
    (void)fixture_run(fixture, "%protocol 3");
    expect_info("+language_field: +l, +default_score: ,1,");
    expect_info("+stopwords_list: [\"the\"]");
    expect_info("+num_docs: :1,");
    expect_info("+hash_indexing_failures: :1,");
    expect_info(
        "+attribute: +g, +Index Errors: {+indexing failures: :0, +last indexing error: +N/A");
    expect_info("+attribute: +n, +Index Errors: {+indexing failures: :1,");
    expect_info("+last indexing error key: \"bad\"}}]");
    EXPECT("HSET bad n 2", ":0");
    expect_info("+num_docs: :2,");
    expect_info("+attribute: +n, +Index Errors: {+indexing failures: :0,");
}

static bool is_disabled(struct search_host *host, struct bytes name) {
    (void)host;
    return bytes_equal(name, BYTES("i"));
}

Test(definitions, info_describes_a_disabled_index) {
    static struct search_host host = {.is_disabled = is_disabled};
    indexes_set_host(fixture_storages(fixture), &host);
    OK("FT.CREATE i SCHEMA v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2");
    expect_info("+dim, :2,");
    expect_info("+percent_indexed, \"0\",");
    expect_info("+background indexing status, +disabled after crashes");
}

/* A field that is named like an option begins a new effect, which repeats the index's name. */
Test(definitions, effects_beyond_the_budget_change_nothing) {
    static const char refused[] =
        "-ERR the command was refused: it needs more work than command-budget";
    for (unsigned i = 0; i < 500; i++)
        buffer_append_format(&text, " unf AS f%u GEO", i);
    buffer_append_byte(&text, '\0');
    OK("RAFT SET command-budget 1000000");
    cr_expect_str_eq(fixture_format(fixture, "FT.CREATE %020000d SCHEMA%s", 1, text.data), "+OK");
    OK("FLUSHALL");

    (void)fixture_run(fixture, "RAFT EFFECTS ON 0 1000");
    cr_expect_str_eq(fixture_format(fixture, "FT.CREATE %020000d SCHEMA%s", 1, text.data), refused);
    cr_assert_eq(schemas_count(fixture_storages(fixture)), 0);
    cr_expect_str_eq(fixture_format(fixture, "FT.CREATE %020000d SCHEMA t TAG", 1), "+OK");
    cr_expect_str_eq(fixture_format(fixture, "FT.ALTER %020000d SCHEMA ADD%s", 1, text.data),
                     refused);
    cr_expect_eq(schemas_at(fixture_storages(fixture), 0)->field_count, 1);
    cr_expect_str_eq(fixture_format(fixture, "FT.CREATE short SCHEMA%s", text.data), "+OK");
}

/* --- DD --------------------------------------------------------------------------------------- */

Test(definitions, dd_deletes_only_documents) {
    OK("FT.CREATE i PREFIX 1 k: FILTER \"@t != 'no'\" SCHEMA t TAG n NUMERIC");
    EXPECT("HSET k:hole t yes", ":1");
    EXPECT("HSET k:valid t yes n 1", ":2");
    EXPECT("HSET k:invalid t yes n x", ":2");
    EXPECT("HSET k:filtered t no", ":1");
    EXPECT("HSET other t yes", ":1");
    OK("SET k:string yes");
    OK("JSON.SET k:json $ {}");
    (void)fixture_run(fixture, "%group");
    EXPECT("DEL k:hole", ":1");
    EXPECT("HSET k:new t yes", ":1");
    (void)fixture_run(fixture, "%db 1");
    EXPECT("HSET k:valid t yes", ":1");
    OK("FT.DROPINDEX i DD");
    EXPECT("DBSIZE", ":1");
    (void)fixture_run(fixture, "%end");
    (void)fixture_run(fixture, "%db 0");
    EXPECT("EXISTS k:valid k:new", ":0");
    EXPECT("EXISTS k:invalid k:filtered other k:string k:json", ":5");

    OK("FT.CREATE j ON JSON SCHEMA $.a TAG");
    OK("FT.DROP j KEEPDOCS");
    EXPECT("EXISTS k:json", ":1");
    OK("FT.CREATE j ON JSON SCHEMA $.a TAG");
    OK("RAFT SET notify-keyspace-events 127");
    (void)fixture_run(fixture, "SUBSCRIBE __keyevent@0__:del");
    cr_expect_not_null(strstr(fixture_run(fixture, "FT.DROP j"), "\"k:json\""));
    EXPECT("DBSIZE", ":4");
}

Test(definitions, dd_beyond_its_budget_changes_nothing) {
    OK("FT.CREATE all SCHEMA n NUMERIC");
    OK("FT.CREATE few PREFIX 1 k99 SCHEMA n NUMERIC");
    fixture_set_checks(fixture, false);
    for (unsigned i = 0; i < 8000; i++)
        (void)fixture_format(fixture, "HSET k%u n 1", i);
    OK("RAFT SET command-budget 1000000");
    EXPECT("FT.DROPINDEX all DD",
           "-ERR the command was refused: it needs more work than command-budget");
    EXPECT("FT._LIST", "[+all, +few]");
    EXPECT("DBSIZE", ":8000");
    OK("FT.DROPINDEX all");
    OK("FT.DROPINDEX few DD");
    EXPECT("DBSIZE", ":7989");
}

/* --- the state part --------------------------------------------------------------------------- */

static struct storages *reload(const struct storages *storages) {
    struct storages *copy = storages_create(9);
    struct rdb_writer *writer = rdb_writer_create(storages, &(struct rdb_write_options){0});
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = copy, .mode = RDB_LITERAL});
    text.size = 0;
    while (!rdb_writer_next(writer, &text, 1 << 20))
        continue;
    cr_expect_eq(rdb_reader_feed(reader, buffer_bytes(&text)), ERROR_NONE);
    cr_expect_eq(rdb_reader_end(reader), ERROR_NONE);
    rdb_reader_destroy(reader);
    rdb_writer_destroy(writer);
    return copy;
}

Test(definitions, are_in_snapshots_and_digests) {
    static const char *const changes[] = {
        "FT.CREATE b SCHEMA t TEXT", "FT.CREATE a ON JSON SCHEMA $.n NUMERIC", "FT.ALIASADD x a",
        "FT.ALIASUPDATE x b", "FT.ALTER b SCHEMA ADD g GEO"};
    struct storages *storages = fixture_storages(fixture);
    uint64_t empty = schemas_digest(storages, 1), before = empty;
    for (size_t i = 0; i < COUNT_OF(changes); i++) {
        uint64_t rolling = storages_rolling_digest(storages);
        OK(changes[i]);
        cr_expect_neq(schemas_digest(storages, 1), before);
        cr_expect_neq(storages_rolling_digest(storages), rolling);
        before = schemas_digest(storages, 1);
    }
    struct storages *copy = reload(storages);
    cr_expect_eq(storages_digest(copy), storages_digest(storages));
    cr_expect_eq(storages_rolling_digest(copy), storages_rolling_digest(storages));
    cr_expect_eq(schemas_find(copy, BYTES("x")), schemas_at(copy, 0));
    storages_unload(copy);
    cr_expect_eq(schemas_count(copy), 0);
    cr_expect_eq(storages_rolling_digest(copy), storages_rolling_digest(storages));
    storages_destroy(copy);

    OK("FLUSHALL");
    cr_expect_eq(schemas_digest(storages, 1), empty);
    storages_destroy(reload(storages));
    cr_expect_null(memmem(text.data, text.size, RDB_AUX_INDEXES, strlen(RDB_AUX_INDEXES)));
}

Test(definitions, a_corrupt_field_is_refused) {
#define INDEX "*4\r\n$1\r\ni\r\n$6\r\nSCHEMA\r\n$1\r\nt\r\n$3\r\nTAG\r\n"
    struct storages *storages = storages_create(1);
    struct bytes good = BYTES(INDEX "*1\r\n$1\r\nx\r\n");
    for (size_t size = 0; size < good.size; size++)
        cr_expect_not(schemas_load(storages, bytes_slice(good, 0, size)), "%zu", size);
    cr_expect_not(schemas_load(storages, BYTES(INDEX "*0\r\n" INDEX "*0\r\n")));
    cr_expect_not(schemas_load(storages, BYTES(INDEX "*2\r\n$1\r\nx\r\n$1\r\nx\r\n")));
    cr_expect_not(schemas_load(storages, BYTES("*0\r\n*0\r\n")));
    cr_expect_not(schemas_load(storages, BYTES("*1\r\n$18446744073709551615\r\n")));
    cr_expect(schemas_load(storages, good));
    cr_expect_not(schemas_load(storages, good));
    storages_destroy(storages);
}

static const char *add_index(struct storages *storages, unsigned number, struct bytes field) {
    char name[16];
    struct bytes args[] = {bytes_of(name, (size_t)snprintf(name, sizeof(name), "%u", number)),
                           BYTES("SCHEMA"), field, BYTES("TAG")};
    const struct schema *schema = schema_parse(args, COUNT_OF(args), &text);
    const char *error = schema == NULL ? "invalid" : schemas_add(storages, schema);
    schema_release(schema);
    return error;
}

Test(definitions, are_limited_in_number_and_size) {
    struct storages *storages = storages_create(1);
    unsigned count = 0;
    while (add_index(storages, count, BYTES("t")) == NULL)
        count++;
    cr_expect_eq(count, SCHEMAS_MAX);
    for (count = 0; count <= SCHEMAS_ALIASES_MAX; count++)
        if (schemas_add_alias(storages, bytes_of(&count, sizeof(count)), schemas_at(storages, 7)))
            break;
    cr_expect_eq(count, SCHEMAS_ALIASES_MAX);

    schemas_remove_all(storages);
    char *name = memory_allocate_zeroed(SCHEMA_SIZE_MAX);
    cr_expect_str_eq(add_index(storages, 0, bytes_of(name, SCHEMA_SIZE_MAX - 35)), "invalid");
    for (count = 0; add_index(storages, count, bytes_of(name, SCHEMA_SIZE_MAX - 100)) == NULL;)
        count++;
    cr_expect_eq(count, SCHEMAS_SIZE_MAX / SCHEMA_SIZE_MAX);
    cr_expect_not_null(schemas_add_alias(storages, bytes_of(name, 2000), schemas_at(storages, 0)));
    schemas_remove(storages, schemas_at(storages, 3));
    cr_expect_null(schemas_add_alias(storages, bytes_of(name, 2000), schemas_at(storages, 0)));
    memory_release(name);
    storages_destroy(storages);
}

/* --- permissions ------------------------------------------------------------------------------ */

static enum acl_verdict verdict_in(uint8_t db, const char *line) {
    struct storages *storages = fixture_storages(fixture);
    split(line);
    struct acl_request request = {.args = words_of(&words), .count = words_count(&words), .db = db};
    request.command = command_lookup(fixture_registry(fixture), request.args, request.count);
    return storages_judge(storages, fixture_registry(fixture),
                          storages_find_user(storages, BYTES("u"))->number, &request, NULL);
}

static enum acl_verdict verdict_for(const char *line) {
    return verdict_in(0, line);
}

static void set_rules(const char *rules) {
    cr_assert_str_eq(fixture_format(fixture, "RAFT USER u resetchannels reset on %s", rules), "+OK",
                     "%s", rules);
}

Test(permissions, patterns_must_cover_every_prefix) {
    static const struct {
        const char *rules, *line;
        enum acl_verdict verdict;
    } cases[] = {
        {"+@search ~a:* ~b*", "FT.ALTER ab SCHEMA ADD n GEO", VERDICT_ALLOWED},
        {"+@read %R~a:*", "FT.INFO to-a", VERDICT_ALLOWED},
        {"+@read %R~a:*", "FT.INFO ab", VERDICT_NO_KEY},
        {"+@search ~a:*", "FT.ALTER ab SCHEMA ADD n GEO", VERDICT_NO_KEY},
        {"+@search ~a:* (+@search ~b:*)", "FT.DROPINDEX ab", VERDICT_NO_KEY},
        {"+get ~x (+@search ~[ab]:*)", "FT.DROPINDEX ab", VERDICT_ALLOWED},
        {"+@search %R~a:*", "FT.DROPINDEX to-a", VERDICT_ALLOWED},
        {"+@search %W~a:*", "FT.DROPINDEX to-a", VERDICT_NO_KEY},
        {"+@search %R~a:*", "FT.DROPINDEX to-a dd", VERDICT_NO_KEY},
        {"+@search %R~a:*", "_FT._DROPINDEXIFX a DD", VERDICT_NO_KEY},
        {"+@search %R~a:*", "FT.DROP a", VERDICT_NO_KEY},
        {"+@search %R~a:*", "FT.DROP a KEEPDOCS", VERDICT_ALLOWED},
        {"+@search ~a:*", "FT.DROPINDEX a DD", VERDICT_ALLOWED},
        {"+@search ~a:*", "FT.DROPINDEX absent DD", VERDICT_ALLOWED},
        {"+@search ~a:*", "FT.CREATE n PREFIX 1 a:b SCHEMA t TAG", VERDICT_ALLOWED},
        {"+@search ~a:*", "FT.CREATE n PREFIX 1 a: PREFIX 1 b: SCHEMA t TAG", VERDICT_NO_KEY},
        {"+@search ~a:*", "FT.CREATE n SCHEMA t TAG", VERDICT_NO_KEY},
        {"+@search %R~*", "FT.CREATE n SCHEMA t TAG", VERDICT_ALLOWED},
        {"+@search ~b:*", "FT.CREATE to-a PREFIX 1 b: SCHEMA t TAG", VERDICT_NO_KEY},
        {"+@search ~a:*", "FT.ALIASADD x a", VERDICT_ALLOWED},
        {"+@search ~a:*", "FT.ALIASADD x ab", VERDICT_NO_KEY},
        {"+@search ~b:*", "FT.ALIASUPDATE to-a b", VERDICT_NO_KEY},
        {"+@search ~b:*", "FT.ALIASDEL to-a", VERDICT_NO_KEY},
        {"+@search", "FT._LIST", VERDICT_ALLOWED},
        {"+@all -@search ~*", "FT._LIST", VERDICT_NO_COMMAND},
        {"+@all -@dangerous ~*", "FT.DROPINDEX a", VERDICT_NO_COMMAND},
        {"+@all -ft.create ~*", "_FT._CREATEIFNX n SCHEMA t TAG", VERDICT_NO_COMMAND},
        {"+@all -ft.dropindex ~*", "FT._DROPINDEXIFX a", VERDICT_NO_COMMAND},
        {"+@all -ft.aliasupdate ~*", "_FT.ALIASUPDATE x a", VERDICT_NO_COMMAND},
        {"+@all ~* db=1", "FT.DROPINDEX a", VERDICT_NO_DATABASE},
        {"+@all ~* db=1", "FT.CONFIG GET TIMEOUT", VERDICT_ALLOWED},
    };
    OK("FT.CREATE a PREFIX 1 a: SCHEMA t TAG");
    OK("FT.CREATE b PREFIX 1 b: SCHEMA t TAG");
    OK("FT.CREATE ab PREFIX 2 a: b: SCHEMA t TAG");
    OK("FT.ALIASADD to-a a");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        set_rules(cases[i].rules);
        cr_expect_eq(verdict_for(cases[i].line), cases[i].verdict, "%s: %s", cases[i].rules,
                     cases[i].line);
    }
    set_rules("+@search ~a:*");
    OK("FT.ALIASUPDATE to-a b");
    cr_expect_eq(verdict_for("FT.DROPINDEX to-a DD"), VERDICT_NO_KEY);
}

Test(permissions, whatever_deletes_keys_needs_write_access) {
    static const char *const lines[] = {"FT.CREATE n TEMPORARY 1 SCHEMA t TAG",
                                        "_FT._CREATEIFNX n TEMPORARY 1 SCHEMA t TAG",
                                        "FT.DROPINDEX temporary", "FT.DEL temporary k"};
    (void)fixture_format(fixture, "%%level %d", LEVEL_OF_INDEX_STATE);
    OK("FT.CREATE temporary TEMPORARY 10 SCHEMA t TAG");
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        set_rules("+@search %R~*");
        cr_expect_eq(verdict_for(lines[i]), VERDICT_NO_KEY, "%s", lines[i]);
        set_rules("+@search ~*");
        cr_expect_eq(verdict_for(lines[i]), VERDICT_ALLOWED, "%s", lines[i]);
    }
}

Test(permissions, a_temporary_index_needs_a_command_that_deletes) {
    static const struct {
        const char *rules, *line;
        enum acl_verdict verdict;
    } cases[] = {
        {"+@all -@write ~*", "FT.CREATE n SCHEMA t TAG", VERDICT_ALLOWED},
        {"+@all -@write ~*", "FT.CREATE n PREFIX 1 temporary SCHEMA t TAG", VERDICT_ALLOWED},
        {"+@all -@write ~*", "FT.CREATE n TEMPORARY 1 SCHEMA t TAG", VERDICT_NO_COMMAND},
        {"+@all -@write ~*", "_FT._CREATEIFNX n TEMPORARY 1 SCHEMA t TAG", VERDICT_NO_COMMAND},
        {"+ft.create|n ~*", "FT.CREATE n TEMPORARY 1 SCHEMA t TAG", VERDICT_NO_COMMAND},
        {"+@all -@dangerous ~*", "FT.CREATE n TEMPORARY 1 SCHEMA t TAG", VERDICT_ALLOWED},
        {"+@search ~*", "FT.CREATE n TEMPORARY 1 SCHEMA t TAG", VERDICT_ALLOWED},
    };
    (void)fixture_format(fixture, "%%level %d", LEVEL_OF_IMPLIED_RIGHTS - 1);
    set_rules("+@all -@write ~*");
    cr_expect_eq(verdict_for("FT.CREATE n TEMPORARY 1 SCHEMA t TAG"), VERDICT_ALLOWED);
    (void)fixture_format(fixture, "%%level %d", LEVEL_OF_IMPLIED_RIGHTS);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        set_rules(cases[i].rules);
        cr_expect_eq(verdict_for(cases[i].line), cases[i].verdict, "%s: %s", cases[i].rules,
                     cases[i].line);
    }
}

/* The rules are stored at the level before these commands. */
Test(permissions, older_rules_apply_to_suggestions_and_inspection) {
    static const struct {
        const char *rules, *line;
        enum acl_verdict verdict;
    } cases[] = {
        {"+@search ~s", "FT.SUGADD s x 1", VERDICT_ALLOWED},
        {"+@search %R~s", "FT.SUGDEL s x", VERDICT_NO_KEY},
        {"+@search %R~s", "FT.SUGGET s x", VERDICT_ALLOWED},
        {"+@read %R~s", "FT.SUGGET s x", VERDICT_NO_COMMAND},
        {"+@read ~s", "FT.SUGADD s x 1", VERDICT_NO_COMMAND},
        {"+@all -@write ~s", "FT.SUGDEL s x", VERDICT_NO_COMMAND},
        {"+@all -@search ~s", "FT.SUGLEN s", VERDICT_NO_COMMAND},
        {"+ft.explain ~a:*", "FT.EXPLAIN a *", VERDICT_ALLOWED},
        {"+@all -ft.profile ~*", "FT.PROFILE a SEARCH QUERY *", VERDICT_NO_COMMAND},
        {"+@search %R~a:*", "FT.MGET a a:1", VERDICT_ALLOWED},
        {"+@search ~a:1", "FT.GET a a:1", VERDICT_NO_KEY},
        {"+@search ~b:*", "FT.MGET a b:1", VERDICT_NO_KEY},
        {"+@search ~b:*", "FT.PROFILE a SEARCH QUERY *", VERDICT_NO_KEY},
        {"+@search ~b:*", "FT.EXPLAINCLI a *", VERDICT_NO_KEY},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        fixture_destroy(fixture);
        fixture = fixture_create();
        (void)fixture_format(fixture, "%%level %d", LEVEL_OF_SUGGESTIONS - 1);
        OK("FT.CREATE a PREFIX 1 a: SCHEMA t TAG");
        set_rules(cases[i].rules);
        (void)verdict_for("PFCOUNT k");
        (void)fixture_format(fixture, "%%level %d", LEVEL_OF_SUGGESTIONS);
        cr_expect_eq(verdict_for(cases[i].line), cases[i].verdict, "%s: %s", cases[i].rules,
                     cases[i].line);
    }
    set_rules("+@all ~* db=1");
    cr_expect_eq(verdict_in(1, "FT.SUGLEN s"), VERDICT_ALLOWED);
    set_rules("+@all ~* db=0");
    cr_expect_eq(verdict_in(1, "FT.SUGLEN s"), VERDICT_NO_DATABASE);
}

/* A short command can name an index with many or long prefixes, and a script can repeat it. */
Test(permissions, the_check_counts_its_prefixes_as_work) {
    enum { COUNT = 100, SIZE = 50 };
    struct buffer line = {0};
    buffer_append_format(&line, "FT.CREATE a PREFIX %d", COUNT);
    for (int i = 0; i < COUNT; i++)
        buffer_append_format(&line, " %0*dx", SIZE - 1, i);
    buffer_append_format(&line, " SCHEMA t TAG%c", '\0');
    OK(line.data);
    buffer_clear(&line);
    set_rules("+@search ~*x*");
    uint64_t before = fixture_storages(fixture)->work.done;
    cr_expect_eq(verdict_for("FT.INFO a"), VERDICT_ALLOWED);
    cr_expect_geq(fixture_storages(fixture)->work.done - before, (uint64_t)COUNT * SIZE);
}

Test(permissions, only_a_final_star_covers_a_prefix) {
    static const char *const covering[] = {"*", "a*", "a?*", "*x*", "a[x]*", "a\\x*", "ax**"};
    static const char *const others[] = {"ax", "a?", "*x", "axy*", "a[x*", "a*[x*", "a*\\*", ""};
    for (size_t i = 0; i < COUNT_OF(covering); i++)
        cr_expect(glob_covers_prefix(bytes_of_text(covering[i]), BYTES("ax")), "%s", covering[i]);
    for (size_t i = 0; i < COUNT_OF(others); i++)
        cr_expect_not(glob_covers_prefix(bytes_of_text(others[i]), BYTES("ax")), "%s", others[i]);
    cr_expect_not(glob_covers_prefix(BYTES("a\\*"), BYTES("a*")));
    cr_expect_not(glob_covers_prefix(BYTES("?*"), BYTES("")));
}

/* Below the level, these categories and commands could be named, but had no effect. */
Test(permissions, older_rules_apply_to_sketches_and_time_series) {
    static const struct {
        const char *rules, *line;
        enum acl_verdict verdict;
    } cases[] = {
        {"+@topk ~*", "TOPK.ADD k a", VERDICT_ALLOWED},
        {"+@topk ~*", "TDIGEST.ADD k 1", VERDICT_NO_COMMAND},
        {"+@all -@tdigest ~*", "TDIGEST.MIN k", VERDICT_NO_COMMAND},
        {"+@write -topk.add ~*", "TOPK.ADD k a", VERDICT_NO_COMMAND},
        {"+@write -topk.add ~*", "TOPK.INCRBY k a 1", VERDICT_ALLOWED},
        {"+@all -@write +tdigest.add ~*", "TDIGEST.ADD k 1", VERDICT_ALLOWED},
        {"+@tdigest ~k", "TDIGEST.MERGE k 1 other", VERDICT_NO_KEY},
        {"+@timeseries ~*", "TS.ADD k 1 1", VERDICT_ALLOWED},
        {"+@all -@timeseries ~*", "TS.GET k", VERDICT_NO_COMMAND},
        {"+@write -ts.del ~*", "TS.DEL k 1 1", VERDICT_NO_COMMAND},
        {"+@write -ts.del ~*", "TS.ADD k 1 1", VERDICT_ALLOWED},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        fixture_destroy(fixture);
        fixture = fixture_create();
        (void)fixture_format(fixture, "%%level %d", LEVEL_OF_SKETCHES - 1);
        set_rules(cases[i].rules);
        (void)verdict_for("PFCOUNT k");
        (void)fixture_format(fixture, "%%level %d", LEVEL_OF_SKETCHES);
        cr_expect_eq(verdict_for(cases[i].line), cases[i].verdict, "%s: %s", cases[i].rules,
                     cases[i].line);
    }
}

/* Below the level these names covered nothing, or no command of a category. */
Test(permissions, rules_from_level_17_apply_after_the_upgrade) {
    static const struct {
        const char *rules, *line;
        enum acl_verdict verdict;
    } cases[] = {
        {"+@search", "FT._LIST", VERDICT_ALLOWED},
        {"+@all -@search", "FT._LIST", VERDICT_NO_COMMAND},
        {"+@read -ft._list", "FT._LIST", VERDICT_NO_COMMAND},
        {"+ft.create -@write ~*", "FT.CREATE i SCHEMA t TAG", VERDICT_NO_COMMAND},
        {"+ft.config|get +ft.config|other", "FT.CONFIG GET TIMEOUT", VERDICT_ALLOWED},
        {"+@write -@keyspace -@list -@admin -@dangerous ~*", "FT.DROP i", VERDICT_NO_COMMAND},
        {"+ft.config|get", "FT.CONFIG SET TIMEOUT 1", VERDICT_NO_COMMAND},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        fixture_destroy(fixture);
        fixture = fixture_create();
        (void)fixture_run(fixture, "%level 17");
        set_rules(cases[i].rules);
        (void)fixture_run(fixture, "%level 18");
        cr_expect_eq(verdict_for(cases[i].line), cases[i].verdict, "%s", cases[i].rules);
    }
}

/* At level 18 these names were foreign commands, which were in no category. */
Test(permissions, rules_from_level_18_apply_to_aggregation) {
    static const struct {
        const char *rules, *line;
        enum acl_verdict verdict;
    } cases[] = {
        {"+@search", "FT.AGGREGATE i *", VERDICT_ALLOWED},
        {"+@read", "FT.CURSOR READ i 1", VERDICT_ALLOWED},
        {"+ft.aggregate", "FT.AGGREGATE i *", VERDICT_ALLOWED},
        {"+@all -ft.aggregate", "FT.AGGREGATE i *", VERDICT_NO_COMMAND},
        {"+@search -ft.aggregate", "FT.AGGREGATE i *", VERDICT_NO_COMMAND},
        {"+@read -ft.cursor", "FT.CURSOR READ i 1", VERDICT_NO_COMMAND},
        {"+ft.aggregate -@read", "FT.AGGREGATE i *", VERDICT_NO_COMMAND},
        {"+ft.cursor|read +ft.cursor|other", "FT.CURSOR READ i 1", VERDICT_ALLOWED},
        {"+ft.cursor|read", "FT.CURSOR DEL i 1", VERDICT_NO_COMMAND},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        fixture_destroy(fixture);
        fixture = fixture_create();
        (void)fixture_run(fixture, "%level 18");
        set_rules(cases[i].rules);
        (void)verdict_for("PFCOUNT k");
        (void)fixture_run(fixture, "%level 19");
        cr_expect_eq(verdict_for(cases[i].line), cases[i].verdict, "%s", cases[i].rules);
    }
}

/* Each user is given before and after the upgrade. */
Test(permissions, categories_are_those_of_redis_but_stored_users_keep_their_rights) {
    static const struct {
        const char *rules, *line;
        bool was_allowed, is_allowed;
    } cases[] = {
        {"+@read +@write -@dangerous", "FT.CREATE i SCHEMA t TAG", true, false},
        {"+@read +@write -@dangerous", "_FT._CREATEIFNX i SCHEMA t TAG", true, false},
        {"+@read +@write -@dangerous", "FT.ALIASUPDATE a i", true, false},
        {"+@read +@write -@dangerous", "FT.INFO i", true, false},
        {"+@read +@write -@dangerous", "FT.SEARCH i *", true, true},
        {"+@read +@write -@dangerous", "FT.DROPINDEX i", false, false},
        {"+@write", "FT.DROPINDEX i", true, true},
        {"+@all -@admin", "FT._LIST", true, false},
        {"+@all -@dangerous", "FT._LIST", true, true},
        {"+@all -@write", "FT.ALTER i SCHEMA ADD n GEO", false, true},
        {"+@search -@slow", "FT.CURSOR READ i 1", false, true},
        {"+@fast", "FT.AGGREGATE i *", false, true},
        {"+get (+@write ~*)", "FT.ALIASDEL a", true, false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char rules[64];
        snprintf(rules, sizeof(rules), "~* %s", cases[i].rules);
        fixture_destroy(fixture);
        fixture = fixture_create();
        (void)fixture_run(fixture, "%level 21");
        set_rules(rules);
        cr_expect_eq(verdict_for(cases[i].line) == VERDICT_ALLOWED, cases[i].was_allowed, "%zu", i);
        (void)fixture_run(fixture, "%level 22");
        cr_expect_eq(verdict_for(cases[i].line) == VERDICT_ALLOWED, cases[i].was_allowed, "%zu", i);
        OK("RAFT USER u resetchannels +set");
        cr_expect_eq(verdict_for(cases[i].line) == VERDICT_ALLOWED, cases[i].was_allowed, "%zu", i);
        set_rules(rules);
        cr_expect_eq(verdict_for(cases[i].line) == VERDICT_ALLOWED, cases[i].is_allowed, "%zu", i);
    }
}
