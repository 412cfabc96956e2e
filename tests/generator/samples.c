/* samples.c: see samples.h. */
#include "tests/generator/samples.h"

enum { ELEMENTS_MIN = 4 };

/* A string has no elements to delete: it is deleted and comes back within the unit. */
#define STRING(text, format, command_groups, command)                                              \
    {                                                                                              \
        .name = (text), .type = "string", .encoding = (format), .groups = (command_groups),        \
        .create = (command), .deletion = "del {anykey} {key};" command, .overwrite = (command)     \
    }
#define SET_CHANGES                                                                                \
    .deletion = "srem {key} 0|srem {key} 1 {d} {n}|spop {key};srem {key} 0|smove {key} k0 1",      \
    .overwrite = "srem {key} 0;sadd {key} 0|sunionstore {key} {key}"
#define SORTED_SET_CHANGES                                                                         \
    .deletion = "zrem {key} 0|zrem {key} 1 {d} {n}|zpopmin {key}|zremrangebyrank {key} 0 1",       \
    .overwrite = "zadd {key} {n} 0 -1 1|zincrby {key} 2.5 {d}|zunionstore {key} 1 {key}"
#define HASH_CHANGES                                                                               \
    .deletion = "hdel {key} 0|hdel {key} 1 {d} {n}",                                               \
    .overwrite = "hset {key} 0 {binary} 1 {n}|hdel {key} 0;hset {key} 0 1"
/* Field 2 outlives the others, so that the hash keeps its encoding. */
#define FIELD_DEADLINES                                                                            \
    .finish = "hexpire {key} 100000 fields 1 2;hpexpire {key} 1{n} fields 2 0 4;"                  \
              "hpexpireat {key} {milliseconds} fields 2 3 5",                                      \
    .deletion = "hdel {key} 0|hgetdel {key} fields 2 1 3|hpexpire {key} 0 fields 1 0",             \
    .overwrite = "hset {key} 0 {binary}|hsetex {key} px {n} fields 2 0 {n} 1 {d}"
/* The paths in values.c lead to these members. */
#define JSON_DOCUMENT                                                                              \
    "json.set {key} $ {\"a\":[{d}],\"o\":{\"a\":[],\"n\":1.5},\"n\":{d},\"s\":\"x\",\"b\":true}"
#define JSON_CHANGES                                                                               \
    .deletion = "json.del {key} $.a[0]|json.del {key} $.o.k{d}|json.del {key} $..[?@.n<{d}]|"      \
                "json.arrtrim {key} $.a 1 -2|json.clear {key} $.o",                                \
    .overwrite = "json.set {key} $.a[{d}] \"{hugetext}\"|json.numincrby {key} $..n 1|"             \
                 "json.merge {key} $.o {\"k0\":null,\"k1\":[{n}]}|" JSON_DOCUMENT

#define SERIES_CHANGES                                                                             \
    .deletion = "ts.del {key} 0 {d}|ts.del {key} - +",                                             \
    .overwrite = "ts.add {key} 1 -1{n}|ts.incrby {key} 1{d}"
#define SERIES_WITH_RULE(rule)                                                                     \
    "del {key}:to;ts.create {key}:to labels a 1;ts.create {key} duplicate_policy max;"             \
    "ts.createrule {key} {key}:to aggregation " rule ";ts.madd"

#define VECTOR_SET(vector, options)                                                                \
    .element = "vadd {key} " vector " {i}" options "|"                                             \
               "vadd {key} " vector " {i} setattr {\"n\":{d},\"s\":\"{long}\"}" options,           \
    .deletion = "vrem {key} 0|vrem {key} 1;vrem {key} 2",                                          \
    .overwrite = "vadd {key} " vector " 0" options "|vsetattr {key} {d} {binary}"

const struct sample samples[] = {
    {.name = "missing key",
     .type = "none",
     .encoding = "",
     .groups = "",
     .deletion = "sadd {key} a b;del {key}|set {key} 1;unlink {key}|rpush {key} a;lpop {key}",
     .overwrite = "set {key} 1;set {key} 2 pxat 1"},
    STRING("integer", "int", "string", "set {key} {n}"),
    STRING("short string", "embstr", "string bitmap", "set {key} {d}.5"),
    {.name = "long string",
     .type = "string",
     .encoding = "raw",
     .groups = "string bitmap",
     .create = "set {key} {long}{huge}",
     .deletion = "del {anykey} {key};set {key} {long}",
     .overwrite = "set {key} {long}{huge}|setrange {key} {n} {binary}",
     .enlargement = "setrange {key} 1048576 {huge}"},
    STRING("sparse HyperLogLog", "raw", "hyperloglog", "del {key};pfadd {key} {n} {n} {n}"),
    STRING("dense HyperLogLog", "raw", "hyperloglog",
           "del {key};pfadd {key} {n} {n};pfdebug todense {key}"),
    STRING("corrupt HyperLogLog", "raw", "hyperloglog",
           "del {key};pfadd {key} {n} {n} {n};setrange {key} 1{d} {binary}"),
    {.name = "list",
     .type = "list",
     .encoding = "quicklist",
     .groups = "list",
     .create = "rpush {key}",
     .element = "{i}",
     .finish = "|||rpush {key} {huge} 0 {long}|lset {key} 2 {huge}",
     .deletion = "lpop {key}|rpop {key} 2|lrem {key} 0 1|ltrim {key} 1 -2",
     .overwrite = "lset {key} 1 {huge}|lset {key} -1 0|sort {key} alpha store {key}",
     .elements_max = 3000},
    {.name = "set of integers",
     .type = "set",
     .encoding = "intset",
     .groups = "set",
     .create = "sadd {key}",
     .element = "{i}",
     .finish = "||sadd {key} -70000|sadd {key} {max}",
     SET_CHANGES,
     .elements_max = 500},
    {.name = "set",
     .type = "set",
     .encoding = "hashtable",
     .groups = "set",
     .create = "sadd {key} 1.5 2.5|sadd {key} a {long}",
     .element = "{i}",
     SET_CHANGES,
     .elements_max = 1100},
    {.name = "small sorted set",
     .type = "zset",
     .encoding = "listpack",
     .groups = "sorted-set",
     .create = "zadd {key}",
     .element = "{d} {i}",
     .finish = "||zadd {key} inf a -inf b",
     SORTED_SET_CHANGES,
     .elements_max = 120},
    {.name = "large sorted set",
     .type = "zset",
     .encoding = "skiplist",
     .groups = "sorted-set",
     .create = "zadd {key} 5 {long}",
     .element = "{d} {i}",
     SORTED_SET_CHANGES,
     .elements_max = 3000},
    {.name = "geo index",
     .type = "zset",
     .encoding = "listpack",
     .groups = "geo",
     .create = "geoadd {key}",
     .element = "13.{n} 38.{n} {i}",
     SORTED_SET_CHANGES,
     .elements_max = 120},
    {.name = "small hash",
     .type = "hash",
     .encoding = "listpack",
     .groups = "hash",
     .create = "hset {key}",
     .element = "{i} {d}",
     HASH_CHANGES,
     .elements_max = 120},
    {.name = "large hash",
     .type = "hash",
     .encoding = "hashtable",
     .groups = "hash",
     .create = "hset {key} a {long}",
     .element = "{i} {d}",
     HASH_CHANGES,
     .elements_max = 1100},
    {.name = "small hash with field deadlines",
     .type = "hash",
     .encoding = "listpackex",
     .groups = "hash",
     .create = "hset {key}",
     .element = "{i} {d}",
     FIELD_DEADLINES,
     .elements_max = 120},
    {.name = "large hash with field deadlines",
     .type = "hash",
     .encoding = "hashtable",
     .groups = "hash",
     .create = "hset {key} a {long}",
     .element = "{i} {d}",
     FIELD_DEADLINES,
     .elements_max = 1100},
    {.name = "stream",
     .type = "stream",
     .encoding = "stream",
     .groups = "stream",
     .element = "xadd {key} {i}-1 f {d}|xadd {key} {i}-1 f {d}|xadd {key} {i}-1 {d} {long} f 1",
     .finish = "xgroup create {key} g0 0;xreadgroup group g0 c0 count 3 streams {key} >|"
               "xgroup create {key} g0 $;xgroup create {key} g1 0;"
               "xreadgroup group g1 c1 streams {key} >|"
               "xgroup create {key} g0 0;xreadgroup group g0 c0 claim 0 streams {key} >;"
               "xnack {key} g0 fail ids 2 {d}-1 0-1;xidmprecord {key} p0 i0 0-1;"
               "xidmprecord {key} p1 i{d}{d} 1-1",
     .deletion = "xdel {key} 0-1|xdel {key} {d}-1 1-1|xtrim {key} maxlen 2|xtrim {key} maxlen 0|"
                 "xack {key} g0 1-1;xgroup delconsumer {key} g0 c0|xgroup destroy {key} g0|"
                 "xackdel {key} g0 delref ids 1 0-1|xtrim {key} maxlen 1 acked",
     .overwrite = "xgroup setid {key} g0 0|xclaim {key} g0 c1 0 0-1 1-1 force",
     .elements_max = 250},
    {.name = "Bloom filter",
     .type = "MBbloom--",
     .encoding = "raw",
     .groups = "bf",
     .create = "bf.insert {key} capacity 2{d} items|bf.insert {key} capacity 9 expansion 1 items",
     .element = "{i}",
     .deletion = "del {key};bf.insert {key} capacity 2{d} nonscaling items {d}",
     .overwrite = "bf.madd {key} {n} {binary}|bf.loadchunk {key} 3 {d}",
     .elements_max = 300},
    {.name = "Cuckoo filter",
     .type = "MBbloomCF",
     .encoding = "raw",
     .groups = "cf",
     .create = "cf.reserve {key} 2{d} expansion 2;cf.insert {key} items|"
               "cf.reserve {key} 3{d} bucketsize 3;cf.insert {key} items",
     .element = "{i}",
     .deletion = "cf.del {key} 0|cf.del {key} 1;cf.del {key} {d};cf.compact {key}",
     .overwrite = "cf.del {key} 0;cf.add {key} 0|cf.loadchunk {key} 3 {d}",
     .elements_max = 400},
    {.name = "count-min sketch",
     .type = "CMSk-TYPE",
     .encoding = "raw",
     .groups = "cms",
     .create = "cms.initbydim {key} 20 3;cms.incrby {key} {d} {n} {d} 1",
     .deletion = "cms.merge {key} 1 {key} weights 0",
     .overwrite = "cms.incrby {key} {d} {n}|cms.merge {key} 2 {key} {key}",
     .enlargement = "del {key};cms.initbydim {key} 50000 3;cms.incrby {key} {d} {n} {n} 1"},
    {.name = "top-k sketch",
     .type = "TopK-TYPE",
     .encoding = "raw",
     .groups = "topk",
     .create = "topk.reserve {key} 1{d};topk.add {key}|topk.reserve {key} 3 4 2 1;topk.add {key}",
     .element = "{i}",
     .deletion = "topk.incrby {key} {long} 1{n}",
     .overwrite = "topk.incrby {key} 0 1{n}|topk.add {key} {binary} {d} {d}",
     .enlargement = "del {key};topk.reserve {key} 300 9000 3 1;topk.add {key} {d} {n} {long}",
     .elements_max = 100},
    {.name = "t-digest",
     .type = "TDIS-TYPE",
     .encoding = "raw",
     .groups = "tdigest",
     .create = "tdigest.create {key} compression 1{d};tdigest.add {key}|"
               "tdigest.create {key};tdigest.add {key}",
     .element = "{i}.{d}",
     .deletion = "tdigest.reset {key}",
     .overwrite = "tdigest.add {key} -{n}|tdigest.merge {key} 1 {key}",
     .elements_max = 400},
    {.name = "time series",
     .type = "TSDB-TYPE",
     .encoding = "raw",
     .groups = "timeseries",
     .create = "ts.create {key} chunk_size 48 duplicate_policy last labels a {d} b x;ts.madd|"
               "ts.create {key} uncompressed retention 2000{d} duplicate_policy sum;ts.madd",
     .element = "{key} {i} {d}.5|{key} 1{i} {n}",
     SERIES_CHANGES,
     .elements_max = 1500},
    {.name = "time series with a rule",
     .type = "TSDB-TYPE",
     .encoding = "raw",
     .groups = "timeseries",
     .create = SERIES_WITH_RULE("avg 1{d}") "|" SERIES_WITH_RULE("twa 3 1"),
     .element = "{key} {i} {d}",
     SERIES_CHANGES,
     .elements_max = 600},
    {.name = "suggestions",
     .type = "trietype0",
     .encoding = "raw",
     .groups = "suggestion",
     .element = "ft.sugadd {key} {i} 1{d}|ft.sugadd {key} {i} {d}.5 payload {long}",
     .deletion = "ft.sugdel {key} 0|ft.sugdel {key} 1;ft.sugdel {key} 2",
     .overwrite = "ft.sugadd {key} 0 1{n} incr|ft.sugadd {key} {d} -1 payload {binary}",
     .elements_max = 400},
    {.name = "vector set",
     .type = "vectorset",
     .encoding = "raw",
     .groups = "vectorset",
     VECTOR_SET("values 2 {n} -{d}", ""),
     .elements_max = 400},
    {.name = "reduced vector set of floats",
     .type = "vectorset",
     .encoding = "raw",
     .groups = "vectorset",
     VECTOR_SET("reduce 2 values 3 {d} {n} 1", " noquant m 4"),
     .elements_max = 100},
    {.name = "JSON document with an array",
     .type = "ReJSON-RL",
     .encoding = "raw",
     .groups = "json",
     .create = JSON_DOCUMENT ";json.arrappend {key} $.a",
     .element = "{i}|{\"n\":{i},\"s\":\"{long}\",\"b\":false}|[{d},\"\\n\"]",
     .finish = "||json.strappend {key} $.s \"{hugetext}\"",
     JSON_CHANGES,
     .elements_max = 1500},
    {.name = "JSON document with an object",
     .type = "ReJSON-RL",
     .encoding = "raw",
     .groups = "json",
     .create = JSON_DOCUMENT ";json.mset",
     .element = "{key} $.o.k{i} {n}|{key} $.o.k{i} {\"n\":{d},\"a\":[\"{long}\"]}",
     JSON_CHANGES,
     .elements_max = 600},
};
const uint32_t sample_count = COUNT_OF(samples);

/* Mostly few, because small samples keep the test fast. */
static uint32_t choose_size(struct generator *generator, bool is_large, uint32_t elements_max) {
    if (is_large) return elements_max - generator_below(generator, elements_max - ELEMENTS_MIN);
    return ELEMENTS_MIN + generator_below(generator, generator_one_in(generator, 8) ? 80 : 6);
}

void sample_build(struct generator *generator, bool is_large, struct commands *commands) {
    const struct sample *sample = &samples[generator->sample];
    template_commands(generator, "del {key}|unlink {key}", commands);
    if (sample->create != NULL) template_commands(generator, sample->create, commands);
    uint32_t size =
        sample->element == NULL ? 0 : choose_size(generator, is_large, sample->elements_max);
    for (generator->element = 0; generator->element < size; generator->element++) {
        if (sample->create == NULL) commands_add(commands);
        template_words(generator, sample->element, &commands->at[commands->count - 1]);
    }
    if (sample->finish != NULL) template_commands(generator, sample->finish, commands);
    if (is_large && sample->enlargement != NULL)
        template_commands(generator, sample->enlargement, commands);
    if (generator_one_in(generator, 6))
        template_commands(generator, "pexpire {key} 1{n}|expire {key} 1000", commands);
}

bool sample_suits_group(const struct sample *sample, const char *group) {
    size_t size = strlen(group);
    for (const char *at = sample->groups; *at != 0; at += strspn(at, " ")) {
        size_t length = strcspn(at, " ");
        if (length == size && memcmp(at, group, size) == 0) return true;
        at += length;
    }
    return false;
}

uint32_t sample_for_group(struct generator *generator, const char *group) {
    uint32_t chosen = generator_below(generator, sample_count), found = 0;
    for (uint32_t i = 0; i < sample_count; i++)
        if (sample_suits_group(&samples[i], group) && generator_one_in(generator, ++found))
            chosen = i;
    return chosen;
}
