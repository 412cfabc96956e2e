/* test_json.c: the JSON commands where the recorded replies of RedisJSON are no guide. Those are in
 * tests/corpus/modules. See also test_json_model.c and test_json_limits.c. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/rdb/rdb_format.h"
#include "tests/unit/fixtures/storages_fixture.h"

/* In all four, an apostrophe stands for a double quote. */
struct json_case {
    const char *before; /* the document in the key k */
    const char *line;
    const char *answer; /* without the quotes of bulk strings; it may end with "..." */
    const char *after;  /* NULL: it is unchanged */
};

static struct fixture *create_fixture(void) {
    struct fixture *fixture = fixture_create();
    (void)fixture_run(fixture, "%level 17");
    return fixture;
}

static void expect(struct fixture *fixture, const char *line, const char *expected) {
    char *words = strdup(line), *rest = words;
    struct bytes args[32];
    uint32_t count = 0;
    for (char *at = words; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    while (rest != NULL)
        args[count++] = bytes_of_text(strsep(&rest, " "));
    struct buffer answer = {0};
    for (const char *at = fixture_run_args(fixture, args, count); *at != '\0'; at++) {
        if (*at == '"') continue;
        at += at[0] == '\\' && (at[1] == '"' || at[1] == '\\');
        buffer_append_byte(&answer, *at == '"' ? '\'' : *at);
    }
    buffer_append_byte(&answer, '\0');
    const char *dots = strstr(expected, "...");
    cr_expect_eq(
        strncmp(answer.data, expected, dots == NULL ? answer.size : (size_t)(dots - expected)), 0,
        "%s\n  answers  %s\n  expected %s", line, answer.data, expected);
    buffer_clear(&answer);
    free(words);
}

static void run_cases(const struct json_case *cases, size_t count) {
    struct fixture *fixture = create_fixture();
    for (const struct json_case *at = cases; at < cases + count; at++) {
        char line[200];
        snprintf(line, sizeof(line), "json.set k $ %s", at->before);
        expect(fixture, line, "+OK");
        expect(fixture, at->line, at->answer);
        expect(fixture, "json.get k", at->after == NULL ? at->before : at->after);
    }
    fixture_destroy(fixture);
}

Test(json, avoids_the_faults_of_the_module) {
    static const struct json_case cases[] = {
        {"[1.5,2.5]", "json.numincrby k $[0] 0.1", "[1.6]", "[1.6,2.5]"},
        {"[1.5,2.5]", "json.numincrby k $[1] 5000", "[5002.5]", "[1.5,5002.5]"},
        {"['a','b','c']", "json.del k $[1,1]", ":1", "['a','c']"},
        {"['a']", "json.get k $[?(false)]", "[]"},
        {"['a','-']", "json.get k $[?(@=~'\\\\w')]", "['a']"},
        {"{'a':2}", "json.set k $['\\u0020a'] 1", "+OK", "{'a':2,' a':1}"},
        {"[0.333251953125,0.5]", "json.get k $[0]", "[0.333251953125]"},
        {"[0.10000000149011612]", "json.get k $[0]", "[0.10000000149011612]"},
        {"[1,2]", "json.merge k $[0] 5", "+OK", "[5,2]"},
        {"[1,2]", "json.clear k $[0]", ":1", "[0,2]"},
        {"['a','b']", "json.get k $[-9]", "[]"},
        {"['a','b']", "json.del k $[-9]", ":0"},
        {"0.013114189588902203", "json.set k $ 916.3453718085519", "+OK", "916.3453718085519"},
        {"138.76741839890317", "json.set k $ 0.9723372896865363", "+OK", "0.9723372896865363"},
    };
    run_cases(cases, COUNT_OF(cases));
    struct fixture *fixture = create_fixture();
    (void)fixture_run(fixture, "json.set k $ '{\" a\":1,\"a\":2}'");
    cr_expect_str_eq(fixture_run(fixture, "json.get k '$[\" a\"]'"), "\"[1]\"");
    fixture_destroy(fixture);
}

Test(json, a_value_that_is_matched_twice_changes_once) {
    static const struct json_case cases[] = {
        {"[1,2]", "json.set k $[0,0,-2] [3]", "+OK", "[[3],2]"},
        {"[{'a':1}]", "json.merge k $[0,0] {'a':null,'b':2}", "+OK", "[{'b':2}]"},
        {"{'a':1,'b':2,'c':3}", "json.del k $['a','a']", ":1", "{'c':3,'b':2}"},
        {"[1,2]", "json.clear k $[0,0]", ":1", "[0,2]"},
        {"[3]", "json.numincrby k $[0,0] 1", "[4,4]", "[4]"},
        {"[3]", "json.nummultby k $[0,0] 2", "[6,6]", "[6]"},
        {"[3]", "json.numpowby k $[0,0] 2", "[9,9]", "[9]"},
        {"[true]", "json.toggle k $[0,0]", "[:0, :0]", "[false]"},
        {"['a']", "json.strappend k $[0,0] 'b'", "[:2, :2]", "['ab']"},
        {"[[]]", "json.arrappend k $[0,0] 1", "[:1, :1]", "[[1]]"},
        {"[[2]]", "json.arrinsert k $[0,0] 0 1", "[:2, :2]", "[[1,2]]"},
        {"[[1,2]]", "json.arrpop k $[0,0]", "[2, 2]", "[[1]]"},
        {"[[1,2,3,4]]", "json.arrtrim k $[0,0] 1 -2", "[:2, :2]", "[[2,3]]"},
    };
    run_cases(cases, COUNT_OF(cases));
}

Test(json, nested_matches_see_the_old_document) {
    static const struct json_case cases[] = {
        {"{'a':{'a':1},'b':{'a':2}}", "json.set k $..a []", "+OK", "{'a':[],'b':{'a':[]}}"},
        {"{'a':{'a':{}}}", "json.merge k $..a {'x':1}", "+OK", "{'a':{'a':{},'x':1}}"},
        {"{'a':{'a':1},'b':{'a':2,'c':3}}", "json.del k $..a", ":2", "{'b':{'c':3}}"},
        {"[[1,[2,3]],4,5]", "json.del k $..[1]", ":2", "[[1],5]"},
        {"{'a':{'a':1}}", "json.del k $..*", ":1", "nil"},
        {"[[1,[2]],3]", "json.clear k $..*", ":2", "[[],0]"},
        {"[[[]]]", "json.arrappend k $..* 1", "[:2, :1]", "[[[1],1]]"},
        {"[[[]]]", "json.arrinsert k $..* 0 1", "[:2, :1]", "[[1,[1]]]"},
        {"[[[1,2],[3,4]]]", "json.arrpop k $..[0:2]", "[[3,4], 2, 4, nil, nil, nil, nil]",
         "[[[1]]]"},
        {"[[[1,2],[3,4]]]", "json.arrtrim k $..* 1 1", "[:1, :1, :1, nil, nil, nil, nil]",
         "[[[4]]]"},
        /* The member that moves into the gap has changed too. */
        {"{'a':1,'b':2,'c':{'x':1,'y':2}}", "json.merge k $ {'a':null,'c':{'x':null}}", "+OK",
         "{'c':{'y':2},'b':2}"},
    };
    run_cases(cases, COUNT_OF(cases));
}

Test(json, an_error_changes_nothing) {
    static const struct json_case cases[] = {
        {"[1,9223372036854775807]", "json.numincrby k $.* 1", "-ERR numeric overflow"},
        {"[1,1e308]", "json.nummultby k $.* 10", "-ERR result is not a number"},
        {"[1,10]", "json.numpowby k $.* 19", "-ERR numeric overflow"},
        {"[['x','y'],[]]", "json.arrinsert k $.* 1 0", "-ERR index out of bounds"},
        {"[[],['x','y']]", "json.arrinsert k $.* 1 0", "-ERR index out of bounds"},
        {"[]", "json.arrappend k $ 1 2 x", "-ERR invalid JSON at byte 0: expected a value"},
        {"[]", "json.set k $ [1,]", "-ERR invalid JSON at byte 3: expected a value"},
        {"[]", "json.set k $ 1e309", "-ERR invalid JSON..."},
        {"[]", "json.set k $ '\\ud800'", "-ERR invalid JSON at byte 1: invalid escape"},
        {"[]", "json.set k $ '\xff'", "-Couldn't parse as UTF-8 string"},
        {"[]", "json.set k $ '\xc0\xaf'", "-Couldn't parse as UTF-8 string"},
        {"[]", "json.set k $ '\xed\xa0\x80'", "-Couldn't parse as UTF-8 string"},
        {"[]", "json.set k $ '\xf4\x90\x80\x80'", "-Couldn't parse as UTF-8 string"},
        {"''", "json.strappend k $ '\xe2\x82'", "-Couldn't parse as UTF-8 string"},
        {"{}", "json.set k $.\xff 1", "-ERR invalid path at byte 0: it is not valid UTF-8"},
        {"{}", "json.set k $['\\udc00'] 1", "-ERR invalid path at byte 3: invalid escape"},
        {"[1]", "json.del k $[0", "-ERR invalid path..."},
        {"[1]", "json.set k $ [1e9] fpha fp16", "-ERR a number is out of range..."},
    };
    run_cases(cases, COUNT_OF(cases));
}

Test(json, mset_is_atomic) {
    static const struct json_case cases[] = {
        {"{}", "json.mset k $.a 1 k $.b x", "-ERR invalid JSON..."},
        {"{}", "json.mset k $.a 1 k $[ 1", "-ERR invalid path..."},
        {"{}", "json.mset k $.a 1 new $.a 1", "-ERR new objects must be created at the root"},
        {"{}", "json.mset k $.a 1 new $ {} new $.a 1", "-ERR new objects must be..."},
        {"{}", "exists new", ":0"},
        {"{}", "set string v", "+OK"},
        {"{}", "json.mset k $.a 1 string $ 1", "-Existing key has wrong Redis type"},
        {"{}", "json.mset k $.a 1 k $.* 1", "-Err wrong static path"},
        {"{}", "json.mset k $.a 1 k $.b 2", "+OK", "{'a':1,'b':2}"},
        {"{}", "json.mset k $.a 1 k $.a 2", "+OK", "{'a':1}"},
        {"{'a':0}", "json.mset k $.a 1 k $.a 2", "+OK", "{'a':2}"},
        {"{'a':{'b':1}}", "json.mset k $.a 5 k $.a.b 2 k $.c 3", "+OK", "{'a':5,'c':3}"},
        {"[1]", "json.mset k $ [1,2,3] k $.* [0,0] k $[1] 7", "-ERR array index out of range"},
        {"[1]", "json.mset k $ [1,2,3] k $.* [0,0] k $[0] 7", "+OK", "[7,[0,0],[0,0]]"},
        {"[1]", "json.mset k $ 5 k $.* 6", "+OK", "5"},
    };
    run_cases(cases, COUNT_OF(cases));
}

Test(json, a_write_does_not_depend_on_the_protocol) {
    for (int protocol = 2; protocol <= 3; protocol++) {
        struct fixture *fixture = create_fixture();
        (void)fixture_format(fixture, "%%protocol %d", protocol);
        expect(fixture, "json.set k $ [1,'a',[2,[3]]]", "+OK");
        expect(fixture, "json.numincrby k .* 1", protocol == 2 ? "2" : "[:2, nil, nil]");
        expect(fixture, "json.arrpop k format expand $[2]", "[[:3]]");
        expect(fixture, "json.get k", "[2,'a',[2]]");
        fixture_destroy(fixture);
    }
}

Test(json, feeds_get_whole_documents) {
    struct fixture *fixture = create_fixture();
    expect(fixture, "raft feed create f match k maxlen 9", "+OK");
    expect(fixture, "json.set k $ [1,2]", "+OK");
    expect(fixture, "json.numincrby k $[0] 2", "[3]");
    expect(fixture, "json.del k $[7]", ":0");
    expect(fixture, "json.del k $.*", ":2");
    expect(fixture, "xrange f - +",
           "[[1000-0, [n, 1, tx, 1, key, k, event, json.set, new, [1,2]]], "
           "[1000-1, [n, 2, tx, 2, key, k, event, json.numincrby, old, [1,2], new, [3,2]]], "
           "[1000-2, [n, 3, tx, 3, key, k, event, json.del, old, [3,2]]]]");
    fixture_destroy(fixture);
}

/* The fields have a tag: 2 for an integer, 5 for a string, and 0 at the end. */
Test(json, restores_each_encoding) {
    const struct {
        char encoding;
        struct bytes fields;
        const char *document; /* NULL: it is refused */
    } cases[] = {
        {3, BYTES("\5\6[1, 2]\0"), "[1,2]"},
        {3, BYTES("\5\xc0\x07\0"), "7"},
        {2, BYTES("\5\2{}\2\0\0"), "{}"},
        {2, BYTES("\5\2[]\2\1\5\1i\5\1j\0"), "[]"},
        {4, BYTES("\5\7\xa2\x61x\1\x61x\2\0"), "{'x':2}"},
        {3, BYTES("\5\0\0")},
        {3, BYTES("\5\2[1\0")},
        {3, BYTES("\5\3\"\xff\"\0")},
        {3, BYTES("\5\2[]\2\0\0")},
        {2, BYTES("\5\2[]\0")},
        {2, BYTES("\5\2[]\2\1\5\1i\0")},
        {4, BYTES("\5\2\x61\xff\0")},
        {4, BYTES("\5\2\x82\1\0")},
        {1, BYTES("\5\2[]\0")},
        {5, BYTES("\5\2[]\0")},
    };
    struct fixture *fixture = create_fixture();
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer dump = {0};
        buffer_append_byte(&dump, RDB_MODULE_2);
        buffer_append_bytes(&dump, BYTES("\x81\x45\xe2\x52\x38\xdf\x91\x2c")); /* ReJSON-RL */
        buffer_append_byte(&dump, cases[i].encoding);
        buffer_append_bytes(&dump, cases[i].fields);
        dump_seal(&dump);
        (void)fixture_run(fixture, "del k");
        const char *answer = fixture_run_args(
            fixture,
            (struct bytes[]){BYTES("restore"), BYTES("k"), BYTES("0"), buffer_bytes(&dump)}, 4);
        cr_expect_eq(answer[0], cases[i].document == NULL ? '-' : '+', "case %zu: %s", i, answer);
        expect(fixture, "json.get k", cases[i].document == NULL ? "nil" : cases[i].document);
        buffer_clear(&dump);
    }
    fixture_destroy(fixture);
}
