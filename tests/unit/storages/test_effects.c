/* test_effects.c: the exact effects of commands, and the life of the replication stream. That the
 * effects lead to equal data is checked by the fixture, in every test that uses it. */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "storages/core/keyspace/state.h"
#include "storages/generic/eviction.h"
#include "tests/unit/fixtures/shadow.h"
#include "tests/unit/fixtures/storages_fixture.h"

static const char as_given[] = "as given";

struct effect_case {
    const char *line;
    const char *effects; /* NULL: whatever they are */
};

/* Log time and wall time are 1000 at first. */
static const struct effect_case string_cases[] = {
    {"set k 1", "SELECT 0; set k 1"},
    {"SET k 2 NX", ""},
    {"set k 2 xx get", "set k 2"},
    {"set k 3 ex 5", "set k 3 PXAT 6000"},
    {"set k 4 keepttl ifeq 3", "set k 4 KEEPTTL"},
    {"incrbyfloat k 0.5", "set k 4.5 KEEPTTL"},
    {"setex k 2 v", "set k v PXAT 3000"},
    {"psetex k 2 v", "set k v PXAT 1002"},
    {"getset k 1", "set k 1"},
    {"getex k", ""},
    {"getex k persist", ""},
    {"getex k px 7", "PEXPIREAT k 1007"},
    {"getex k persist", "PERSIST k"},
    {"getex k pxat 1", "DEL k"},
    {"setnx k 1", as_given},
    {"raft populate 2 p 7", "MULTI; setnx p:0 value:0; setnx p:1 value:1; EXEC"},
    {"raft populate 2 p", ""},
    {"incr k", as_given},
    {"decr k", as_given},
    {"incrby k 2", as_given},
    {"decrby k 2", as_given},
    {"increx k byint 4 ex 1", "set k 5 PXAT 2000"},
    {"increx k ubound 5", ""},
    {"increx k pxat 1", "DEL k"},
    {"append k x", as_given},
    {"incr k", ""},
    {"setrange k 1 y", as_given},
    {"getdel k", "DEL k"},
    {"mset a 1 b 2", as_given},
    {"msetnx c 1 d 2", as_given},
    {"msetex 2 c 1 d 2 px 5", "MULTI; set c 1 PXAT 1005; set d 2 PXAT 1005; EXEC"},
    {"delex c ifeq 1", "DEL c"},
    {"delifeq d 2", "DEL d"},
    {"setbit bits 1 1", as_given},
    {"bitfield bits set u8 0 65", as_given},
    {"bitfield bits get u8 0", ""},
    {"bitop or to bits a", as_given},
    {"bitop diff to bits a", "set to @"},
    {"bitop diff nothing none none", ""},
    {"pfadd hll a", as_given},
    {"pfcount hll", as_given},
    {"pfcount hll", ""},
    {"pfmerge hll2 hll", as_given},
    {"pfdebug todense hll", as_given},
};

static const struct effect_case key_cases[] = {
    {"mset a 1 b 2 c 3", NULL},
    {"del none", ""},
    {"del c none", as_given},
    {"unlink b", as_given},
    {"expire a 1 nx", "PEXPIREAT a 2000"},
    {"expire a 1 nx", ""},
    {"pexpire a 1", "PEXPIREAT a 1001"},
    {"expireat a 9", "PEXPIREAT a 9000"},
    {"persist a", as_given},
    {"copy a b", as_given},
    {"rename b c", as_given},
    {"renamenx c b", as_given},
    {"pexpireat b 5", "DEL b"},
    {"move a 1", as_given},
    {"swapdb 0 1", as_given},
    {"swapdb 0 99", ""},
    {"rpush l 2 1", as_given},
    {"sort l", ""},
    {"sort l store to", "MULTI; DEL to; RPUSH to 1 2; EXEC"},
    {"sort none store to", "DEL to"},
    {"publish channel text", as_given},
    {"spublish channel text", as_given},
    {"raft set lfu-decay-time 2", ""},
    {"flushdb", as_given},
    {"flushall async", as_given},
};

static const struct effect_case hash_cases[] = {
    {"hset h a 1 b 2", NULL},
    {"hmset h c 3", as_given},
    {"hsetnx h d 4", as_given},
    {"hincrby h a 1", as_given},
    {"hincrbyfloat h a 0.5", "HSET h a 2.5"},
    {"hdel h d", as_given},
    {"hsetex h fnx fields 1 e 5", "HSET h e 5"},
    {"hsetex h keepttl fields 1 e 6", "HSET h e 6"},
    {"hgetdel h fields 2 e none", "HDEL h e"},
    {"hexpire h 1 fields 2 a none", "HPEXPIREAT h 2000 FIELDS 1 a"},
    {"hpexpire h 500 nx fields 2 a b", "HPEXPIREAT h 1500 FIELDS 1 b"},
    {"hincrbyfloat h a 1", "HSETEX h KEEPTTL FIELDS 1 a 3.5"},
    {"hpersist h fields 2 a c", "HSET h a 3.5"},
    {"hexpireat h 3 fields 1 a", "HPEXPIREAT h 3000 FIELDS 1 a"},
    {"hpexpireat h 1 fields 1 c", "HDEL h c"},
    {"hgetex h fields 1 a", ""},
    {"hgetex h px 600 fields 1 a", "HPEXPIREAT h 1600 FIELDS 1 a"},
    {"hsetex h ex 1 fields 1 f 1", "MULTI; HSET h f 1; HPEXPIREAT h 2000 FIELDS 1 f; EXEC"},
    {"%now 1600", ""},
    {"hget h a", ""},
    {"hincrby h a 1", "MULTI; HDEL h a; hincrby h a 1; EXEC"},
    {"%expire 10", "HDEL h b"},
};

static const struct effect_case list_cases[] = {
    {"rpush l 1 2 3 4 5 6 7 8 9 a b c d e", NULL},
    {"lpush l 0", as_given},
    {"lpushx l 0", as_given},
    {"rpushx l f", as_given},
    {"lset l 0 x", as_given},
    {"linsert l before 1 y", as_given},
    {"lrem l 1 x", as_given},
    {"lrem l -9223372036854775808 y", "lrem l 0 y"},
    {"ltrim l 1 -1", as_given},
    {"lpop l", as_given},
    {"rpop l 2", as_given},
    {"lmove l m LEFT RIGHT", as_given},
    {"rpoplpush l m", as_given},
    {"blmove l m LEFT RIGHT 0", "lmove l m LEFT RIGHT"},
    {"brpoplpush l m 0", "rpoplpush l m"},
    {"blpop none l 0", "lpop l"},
    {"brpop l 0", "rpop l"},
    {"lmpop 2 none l left", "lpop l 1"},
    {"blmpop 0 1 m right count 9", "rpop m 4"},
    {"blpop w 0", ""},
    {"%client 12", ""},
    {"blmove w m LEFT LEFT 0", ""},
    {"%client 13", ""},
    {"rpush w a b", "rpush w a b; lpop w; lmove w m LEFT LEFT"},
};

static const struct effect_case set_cases[] = {
    {"sadd s a", NULL},
    {"sadd s a", ""},
    {"sunionstore u s", as_given},
    {"sinterstore i s u", as_given},
    {"sdiffstore d s none", as_given},
    {"smove d e a", as_given},
    {"srem e a", as_given},
    {"spop s", "SREM s a"},
    {"spop u 5", "DEL u"},
    {"zadd z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h 9 i 10 j", as_given},
    {"zincrby z 0.5 a", as_given},
    {"zunionstore to 1 z", as_given},
    {"zinterstore to 2 z to weights 1 2", as_given},
    {"zdiffstore to 2 z none", as_given},
    {"zrangestore to z 0 0", as_given},
    {"zunionstore to 1 to aggregate count", "MULTI; DEL to; ZADD to 1 a; EXEC"},
    {"zrangestore to to - + bylex", "MULTI; DEL to; ZADD to 1 a; EXEC"},
    {"zremrangebylex to - +", "ZREMRANGEBYRANK to 0 0"},
    {"zrem z a", as_given},
    {"zremrangebyrank z 0 0", as_given},
    {"zremrangebyscore z 3 3", as_given},
    {"zpopmin z", as_given},
    {"zpopmax z 1", as_given},
    {"bzpopmin z 0", "ZPOPMIN z"},
    {"bzpopmax none z 0", "ZPOPMAX z"},
    {"zmpop 1 z min", "ZPOPMIN z 1"},
    {"bzmpop 0 1 z max count 9", "ZPOPMAX z 2"},
    {"geoadd g ch 1 1 a", "zadd g ch 3377822707026402 a"},
    {"geoadd g 1 1 a", ""},
    {"georadius g 1 1 1 km", ""},
    {"georadius g 1 1 1 km store to", "MULTI; DEL to; ZADD to 3377822707026402 a; EXEC"},
    {"georadiusbymember g a 1 km storedist to", "MULTI; DEL to; ZADD to 0 a; EXEC"},
    {"geosearchstore to g fromlonlat 9 9 byradius 1 m", "DEL to"},
};

static const struct effect_case stream_cases[] = {
    {"xadd s * a 1", "SELECT 0; xadd s 1000-0 a 1"},
    {"xadd s keepref maxlen ~ 1 limit 5 2000-* a 2", "xadd s 2000-0 a 2"},
    {"xadd s minid 1500 2001 a 3", "xadd s MAXLEN = 2 2001-0 a 3"},
    {"xgroup create s g 0", as_given},
    {"xgroup createconsumer s g c", "XGROUP CREATECONSUMER s g c"},
    {"xreadgroup group g c streams s >",
     "MULTI; XCLAIM s g c 0 2000-0 2001-0 TIME 1000 RETRYCOUNT 1 FORCE JUSTID; "
     "XGROUP SETID s g 2001-0 ENTRIESREAD 3; EXEC"},
    {"%now 1100", ""},
    {"xreadgroup group g c count 1 streams s 0", "XCLAIM s g c 0 2000-0 TIME 1100"},
    {"xclaim s g d 50 2000 2001 justid",
     "MULTI; XGROUP CREATECONSUMER s g d; XCLAIM s g d 0 2001-0 TIME 1100 JUSTID; EXEC"},
    {"xdel s 2000", as_given},
    {"xautoclaim s g c 0 -", "MULTI; XCLAIM s g c 0 2001-0 TIME 1100; XACK s g 2000-0; EXEC"},
    {"xnack s g fail ids 1 2001", as_given},
    {"xack s g 2001", as_given},
    {"xcfgset s idmp-maxsize 5", as_given},
    {"xadd s idmp p i * a 4", "MULTI; xadd s 2001-1 a 4; XIDMPRECORD s p i 2001-1; EXEC"},
    {"xadd s idmp p i * a 4", ""},
    {"xidmprecord s p j 2001-1", as_given},
    {"xgroup setid s g -", "XGROUP SETID s g 0-0 ENTRIESREAD -1"},
    {"xadd s 3000 a 5", NULL},
    {"xadd s 3001 a 6", NULL},
    {"xadd s 3002 a 7", NULL},
    {"xreadgroup group g c streams s >", NULL},
    {"xackdel s g ids 1 3002", "MULTI; XACK s g 3002-0; XDEL s 3002-0; EXEC"},
    {"xack s g 2001-0 3000", NULL},
    {"xtrim s maxlen 0 acked", "MULTI; XDEL s 3000-0; XTRIM s MAXLEN 2; EXEC"},
    {"xdelex s delref ids 1 3001", "MULTI; XACK s g 3001-0; XDEL s 3001-0; EXEC"},
    {"xtrim s minid 9999", "xtrim s MAXLEN = 0"},
    {"xsetid s 5000", as_given},
    {"xgroup delconsumer s g d", as_given},
    {"xgroup destroy s g", as_given},
};

static const struct effect_case json_cases[] = {
    {"%level 17", NULL},
    {"json.set k . '[ [1], [], true, \"s\", {} ]'",
     "SELECT 0; JSON.SET k $ [[1],[],true,\"s\",{}]"},
    {"json.set k $ 1 nx", ""},
    {"json.set k [-1].a 1e2 nx", "JSON.SET k $[4][\"a\"] 100.0"},
    {"json.merge k $[4] '{\"a\":null,\"b\":2}'", "JSON.MERGE k $[4] {\"a\":null,\"b\":2}"},
    {"json.merge k $[4].b 3", "JSON.SET k $[4][\"b\"] 3"},
    {"json.numincrby k $..b 1", "JSON.SET k $[4][\"b\"] 4"},
    {"json.nummultby k $..b 2", "JSON.SET k $[4][\"b\"] 8"},
    {"json.numpowby k $..b 2", "JSON.SET k $[4][\"b\"] 64"},
    {"json.set k '$[4][\" c\"]' 1", "JSON.SET k $[4] {\"b\":64,\" c\":1}"},
    {"json.del k '$[4][\" c\"]'", "JSON.SET k $[4] {\"b\":64}"},
    {"json.forget k $..b", "JSON.DEL k $[4][\"b\"]"},
    {"json.toggle k $.*", "JSON.SET k $[2] false"},
    {"json.strappend k [3] '\"t\"'", "JSON.STRAPPEND k $[3] \"t\""},
    {"json.arrappend k $[0] 2 3", "JSON.ARRAPPEND k $[0] 2 3"},
    {"json.arrappend k $[1] 2", "JSON.SET k $[1] [2]"},
    {"json.arrinsert k $[0] -1 4", "JSON.ARRINSERT k $[0] -1 4"},
    {"json.arrpop k $[0] 99", "JSON.ARRPOP k $[0] 3"},
    {"json.arrtrim k $[0] 1 -1", "JSON.ARRTRIM k $[0] 1 -1"},
    {"json.numincrby k $[0].* 1", "JSON.SET k $[0] [3,5]"},
    {"json.clear k $[1]", "JSON.SET k $[1] []"},
    {"json.clear k $[1]", ""},
    {"json.arrpop k $[1]", ""},
    {"json.del k $[-1]", "JSON.DEL k $[4]"},
    {"json.del k $[0,2]", "JSON.SET k $ [[],\"st\"]"},
    {"json.mset k [0] 1 new . 2", "MULTI; JSON.SET k $[0] 1; JSON.SET new $ 2; EXEC"},
    {"json.del k $.*", "DEL k"},
};

static const struct effect_case filter_cases[] = {
    {"%level 17", NULL},
    {"raft set bf-initial-size 7 bf-expansion-factor 3 cf-bucket-size 1 cf-initial-size 9", NULL},
    {"bf.add b x", "SELECT 0; BF.INSERT b CAPACITY 7 ERROR 0.01 EXPANSION 3 ITEMS x"},
    {"bf.add b x", as_given},
    {"bf.madd b y z", as_given},
    {"bf.insert b capacity 5 items w", as_given},
    {"bf.loadchunk b 2 x", as_given},
    {"bf.reserve r 0.9 10", "BF.RESERVE r 0.25 10 EXPANSION 3"},
    {"bf.reserve n 1e-3 10 nonscaling", "BF.RESERVE n 0.001 10 NONSCALING"},
    {"bf.reserve z 0.1 1 expansion 0", "BF.RESERVE z 0.1 1 EXPANSION 0"},
    {"bf.madd z a b", "bf.madd z a"},
    {"bf.add z b", ""},
    {"bf.insert i capacity 1 nonscaling items a b",
     "BF.INSERT i CAPACITY 1 ERROR 0.01 EXPANSION 2 NONSCALING ITEMS a"},
    {"cf.add c x",
     "MULTI; CF.RESERVE c 9 BUCKETSIZE 1 MAXITERATIONS 20 EXPANSION 1; CF.INSERT c ITEMS x; EXEC"},
    {"cf.addnx c x", ""},
    {"cf.addnx c y", "CF.INSERT c ITEMS y"},
    {"cf.insert c capacity 2 items x", "CF.INSERT c ITEMS x"},
    {"cf.insertnx c nocreate items x z", "CF.INSERT c ITEMS z"},
    {"cf.del c x", as_given},
    {"cf.del c never", ""},
    {"cf.compact c", as_given},
    {"cf.loadchunk c 2 x", as_given},
    {"cf.reserve d 20 expansion 0", "CF.RESERVE d 20 BUCKETSIZE 1 MAXITERATIONS 20 EXPANSION 0"},
    {"cms.initbydim s 20 3", "CMS.INITBYDIM s 20 3"},
    {"cms.initbyprob t 0.1 0.125", "CMS.INITBYDIM t 20 3"},
    {"cms.incrby s x 2", as_given},
    {"cms.merge t 1 s weights 3", as_given},
    {"cms.merge t 1 s weights -3", ""},
    {"topk.reserve top 2 8 2 1", as_given},
    {"topk.add top a b c", as_given},
    {"topk.incrby top a 3", as_given},
    {"topk.incrby top a 1 b x c 2", "TOPK.INCRBY top a 1 c 2"},
    {"topk.incrby top a -1", ""},
    {"tdigest.create times compression 10", as_given},
    {"tdigest.add times 1 2.5", as_given},
    {"tdigest.add times 1 inf", ""},
    {"tdigest.merge alltimes 1 times", as_given},
    {"tdigest.reset times", as_given},
    {"ts.create raw", "TS.CREATE raw RETENTION 0 ENCODING COMPRESSED CHUNK_SIZE 4096 "
                      "DUPLICATE_POLICY block IGNORE 0 0"},
    {"ts.incrby raw 1 timestamp 5", "ts.incrby raw 1 TIMESTAMP 5"},
    {"ts.decrby raw 1 timestamp 4", ""},
    {"ts.decrby raw 1 timestamp 6", "ts.decrby raw 1 TIMESTAMP 6"},
    {"ts.add raw 7 1.5 labels a b", "TS.ADD raw 7 1.5"},
    {"ts.add raw 7 1.5", ""},
    {"ts.alter raw duplicate_policy sum", as_given},
    {"ts.add raw 7 1", "TS.ADD raw 7 1 ON_DUPLICATE sum"},
    {"ts.madd raw 8 1 none 8 1", "TS.MADD raw 8 1"},
    {"copy raw sums", "copy raw sums"},
    {"ts.createrule raw sums aggregation sum 10", as_given},
    {"ts.add raw 25 1", "TS.ADD raw 25 1"},
    {"ts.del raw 0 6", as_given},
    {"ts.deleterule raw sums", as_given},
    {"ft.sugadd words a 1.5 payload p", as_given},
    {"ft.sugadd words b 2 incr", as_given},
    {"ft.sugadd words c 0", ""},
    {"ft.sugdel words a", as_given},
    {"ft.sugdel words a", ""},
    {"ft.sugdel words b", "DEL words"},
    {"%level 24", NULL},
    {"vadd points reduce 1 values 2 1 2 a setattr {}", as_given},
    {"vadd points values 1 1 a", ""},
    {"vsetattr points a 1", as_given},
    {"vsetattr points b 1", ""},
    {"vrem points b", ""},
    {"vrem points a", as_given},
};

static const struct effect_case search_cases[] = {
    {"%level 18", NULL},
    {"ft.create a on hash prefix 1 k schema t tag sortable separator ;",
     "SELECT 0; _FT._CREATEIFNX a PREFIX 1 k SCHEMA t TAG SEPARATOR ; SORTABLE"},
    {"ft._createifnx a schema t tag", ""},
    {"ft._createifnx b schema t text weight as w geo",
     "MULTI; _FT._CREATEIFNX b SCHEMA t TEXT; _FT._ALTERIFNX b SCHEMA ADD weight AS w GEO; EXEC"},
    {"_ft._createifnx c schema t tag", "_FT._CREATEIFNX c SCHEMA t TAG"},
    {"ft.aliasadd x a", "_FT._ALIASADDIFNX x a"},
    {"ft._aliasaddifnx y a", "_FT._ALIASADDIFNX y a"},
    {"_ft._aliasaddifnx z a", "_FT._ALIASADDIFNX z a"},
    {"ft.alter x schema add n numeric g geo", "_FT._ALTERIFNX a SCHEMA ADD n NUMERIC g GEO"},
    {"ft.alter x schema add n numeric", ""},
    {"ft._alterifnx b schema add n geo", "_FT._ALTERIFNX b SCHEMA ADD n GEO"},
    {"_ft._alterifnx c schema add n geo", "_FT._ALTERIFNX c SCHEMA ADD n GEO"},
    {"ft.aliasupdate y b", "_FT.ALIASUPDATE y b"},
    {"_ft.aliasupdate w b", "_FT.ALIASUPDATE w b"},
    {"ft.aliasdel w", "_FT._ALIASDELIFX w"},
    {"ft._aliasdelifx y", "_FT._ALIASDELIFX y"},
    {"_ft._aliasdelifx z", "_FT._ALIASDELIFX z"},
    {"ft.config set timeout 9", ""},
    {"hset k t v", as_given},
    {"ft.del x k", "DEL k"},
    {"ft.del x k", ""},
    {"hset k t v", NULL},
    {"ft.dropindex x dd", "MULTI; DEL k; _FT._DROPINDEXIFX a _FORCEKEEPDOCS; EXEC"},
    {"ft._dropindexifx b", "_FT._DROPINDEXIFX b _FORCEKEEPDOCS"},
    {"_ft._dropindexifx c _FORCEKEEPDOCS", "_FT._DROPINDEXIFX c _FORCEKEEPDOCS"},
    {"ft.create d schema t tag", NULL},
    {"ft.drop d", "_FT._DROPINDEXIFX d _FORCEKEEPDOCS"},
    {"ft.create d schema t tag", NULL},
    {"ft._dropifx d", "_FT._DROPINDEXIFX d _FORCEKEEPDOCS"},
    {"ft.create d schema t tag", NULL},
    {"_ft._dropifx d", "_FT._DROPINDEXIFX d _FORCEKEEPDOCS"},
    {"ft.create e prefix 1 k temporary 1 schema t text",
     "_FT._CREATEIFNX e PREFIX 1 k TEMPORARY 1 SCHEMA t TEXT"},
    {"ft.alter e skipinitialscan schema add n geo",
     "_FT._ALTERIFNX e SKIPINITIALSCAN SCHEMA ADD n GEO"},
    {"ft.aliasadd x e", NULL},
    {"ft.synupdate x g skipinitialscan A b", "FT.SYNUPDATE e g skipinitialscan A b"},
    {"_ft.synupdate e g c", "FT.SYNUPDATE e g c"},
    {"hset k t a", NULL},
    {"ft._temporary used e", ""},
    {"%now 9000", NULL},
    {"ft._temporary expire e", "MULTI; DEL k; _FT._DROPINDEXIFX e _FORCEKEEPDOCS; EXEC"},
};

static const struct effect_case unit_cases[] = {
    {"%group", NULL},
    {"set a 1", NULL},
    {"get a", NULL},
    {"%end", "SELECT 0; set a 1"},
    {"%group", NULL},
    {"set a 1 px 10", NULL},
    {"%db 1", NULL},
    {"set b 1 px 10", NULL},
    {"set c 1 px 10", NULL},
    {"set d 1 px 10", NULL},
    {"%end",
     "MULTI; set a 1 PXAT 1010; SELECT 1; set b 1 PXAT 1010; set c 1 PXAT 1010; set d 1 PXAT 1010; "
     "EXEC"},
    {"%now 2000", ""},
    {"get b", ""},
    {"incr b", "MULTI; DEL b; incr b; EXEC"},
    {"expire c 5", "DEL c"},
    {"%expire 10", "SELECT 0; DEL a; SELECT 1; DEL d"},
};

static struct fixture *create_fixture(void) {
    struct fixture *fixture = fixture_create();
    (void)fixture_run(fixture, "%level 10");
    (void)fixture_leader(fixture);
    return fixture;
}

static const struct command *row_of(const struct fixture *fixture, const char *line) {
    size_t name = strcspn(line, " ");
    const char *rest = line + name + (line[name] != '\0');
    const struct bytes args[] = {bytes_of(line, name), bytes_of(rest, strcspn(rest, " "))};
    return command_lookup(fixture_registry(fixture), args, COUNT_OF(args));
}

static void run_cases(const struct effect_case *cases, size_t count, bool *has_emitted) {
    struct fixture *fixture = create_fixture();
    for (const struct effect_case *at = cases; at < cases + count; at++) {
        (void)fixture_run(fixture, at->line);
        const char *effects = fixture_effects(fixture);
        const char *expected = at->effects == as_given ? at->line : at->effects;
        if (at->effects != NULL)
            cr_expect_str_eq(effects, expected, "%s\n  emits    %s\n  expected %s", at->line,
                             effects, expected);
        if (at->line[0] != '%' && effects[0] != '\0')
            has_emitted[row_of(fixture, at->line)->id] = true;
    }
    fixture_destroy(fixture);
}

static struct bytes run_directly(struct fixture *fixture, const struct bytes *args, uint32_t count,
                                 struct buffer *out) {
    struct storages *leader = fixture_leader(fixture);
    out->size = 0;
    struct reply reply = {.out = out, .protocol = 2};
    struct command_call call = {.command = command_lookup(fixture_registry(fixture), args, count),
                                .storages = leader,
                                .args = args,
                                .count = count,
                                .reply = &reply,
                                .now_ms = storages_now_ms(leader)};
    storages_run(&call);
    return buffer_bytes(out);
}

/* Valkey 9.1 refuses hexadecimal numbers and leading spaces. */
Test(effects, scores_are_emitted_in_decimal) {
    static const struct effect_case cases[] = {
        {"zadd 0x1 0x10 0x2", "SELECT 0; zadd 0x1 16 0x2"},
        {"zadd z ch 1.50 a -0x1p-1 b +INFINITY c", "zadd z ch 1.50 a -0.5 b inf c"},
        {"zadd z +2 d -inf e 0.1 f", as_given},
        {"zadd z nx 0x3 a", ""},
        {"zadd z incr 0x.8 a", "zadd z incr 0.5 a"},
        {"zincrby z 1e1 a", "zincrby z 10 a"},
        {"zunionstore to 2 z 0x1 weights 0x2 3 aggregate max",
         "zunionstore to 2 z 0x1 weights 2 3 aggregate max"},
        {"zinterstore to 1 z weights 0X2", "zinterstore to 1 z weights 2"},
        {"zinterstore none 1 none weights 0x2", ""},
        {"zunionstore to 1 0x1 weights 0x2 aggregate count", "MULTI; DEL to; ZADD to 2 0x2; EXEC"},
        {"zrangestore to z \"( 9\" \"\" byscore rev", "zrangestore to z (9 0 byscore rev"},
        {"zrangestore to z 0x20 0x21 byscore", "zrangestore to z 32 33 byscore"},
        {"zrangestore to z 0x20 0x21 byscore", ""},
        {"zremrangebyscore z (0x1 1e400", "zremrangebyscore z (1 inf"},
        {"zremrangebyscore z (0 +inf", as_given},
    };
    bool has_emitted[COMMAND_IDS];
    run_cases(cases, COUNT_OF(cases), has_emitted);
}

Test(effects, scores_are_emitted_as_given_in_a_log_of_level_12) {
    struct fixture *fixture = create_fixture();
    fixture_leader(fixture)->level = LEVEL_OF_SHARDS;
    cr_expect_str_eq(fixture_run(fixture, "zadd z 0x10 m"), ":1");
    cr_expect_str_eq(fixture_effects(fixture), "SELECT 0; zadd z 0x10 m");
    fixture_destroy(fixture);
}

/* Redis 8 refuses this XSETID. The shadow checks the payload. */
Test(effects, xsetid_below_a_deleted_entry_is_emitted_as_restore) {
    struct fixture *fixture = fixture_create();
    (void)fixture_leader(fixture);
    static const char *const lines[] = {"%level 10", "xadd s 1 a b", "xadd s 9 a b",
                                        "xdel s 9",  "pexpire s 50", "xsetid s 2"};
    for (size_t i = 0; i < COUNT_OF(lines); i++)
        (void)fixture_run(fixture, lines[i]);
    const char *effects = fixture_effects(fixture), *start = "MULTI; RESTORE s 0 ";
    cr_expect(strncmp(effects, start, strlen(start)) == 0, "%s", effects);
    fixture_destroy(fixture);
}

/* Restores the key "from" as "to", with a TTL of 5 s. */
static const char *restore(struct fixture *fixture, const char *name) {
    struct buffer out = {0};
    struct bytes reply =
        run_directly(fixture, (struct bytes[]){BYTES("dump"), BYTES("from")}, 2, &out);
    size_t header = (size_t)((const char *)memchr(reply.data, '\n', reply.size) - reply.data) + 1;
    const struct bytes args[] = {bytes_of_text(name), BYTES("to"), BYTES("5000"),
                                 bytes_slice(reply, header, reply.size - header - 2),
                                 BYTES("replace")};
    cr_expect_str_eq(fixture_run_args(fixture, args, COUNT_OF(args)), "+OK");
    buffer_clear(&out);
    return fixture_effects(fixture);
}

static void run_binary_cases(bool *has_emitted) {
    struct fixture *fixture = create_fixture();
    (void)fixture_run(fixture, "set from value");
    const char *effects = restore(fixture, "restore-asking");
    cr_expect(strncmp(effects, "restore to 6000 ", 16) == 0, "%s", effects);
    cr_expect(strstr(effects, " replace ABSTTL") != NULL, "%s", effects);
    has_emitted[row_of(fixture, "restore-asking")->id] = true;

    (void)fixture_run(fixture, "del from");
    (void)fixture_run(fixture, "hsetex from px 9 fields 1 f v");
    cr_expect_str_eq(
        restore(fixture, "restore"),
        "MULTI; DEL to; HSET to f v; HPEXPIREAT to 1009 FIELDS 1 f; PEXPIREAT to 6000; EXEC");
    has_emitted[row_of(fixture, "restore")->id] = true;

    struct eviction eviction = {0};
    struct buffer names = {0};
    (void)fixture_format(fixture, "raft set maxmemory-policy %d", EVICT_ALL_LRU);
    (void)eviction_choose(&eviction, fixture_leader(fixture), 1 << 20, &names);
    (void)fixture_run_args(
        fixture, (struct bytes[]){BYTES("raft"), BYTES("evict"), buffer_bytes(&names)}, 3);
    effects = fixture_effects(fixture);
    cr_expect(strstr(effects, "DEL to") != NULL && strstr(effects, "MULTI") == NULL, "%s", effects);
    has_emitted[COMMAND_ID_RAFT_EVICT] = true;
    eviction_clear(&eviction);
    buffer_clear(&names);
    fixture_destroy(fixture);
}

Test(effects, every_write_emits_what_is_listed) {
    bool has_emitted[COMMAND_IDS] = {0};
    run_cases(string_cases, COUNT_OF(string_cases), has_emitted);
    run_cases(key_cases, COUNT_OF(key_cases), has_emitted);
    run_cases(hash_cases, COUNT_OF(hash_cases), has_emitted);
    run_cases(list_cases, COUNT_OF(list_cases), has_emitted);
    run_cases(set_cases, COUNT_OF(set_cases), has_emitted);
    run_cases(stream_cases, COUNT_OF(stream_cases), has_emitted);
    run_cases(json_cases, COUNT_OF(json_cases), has_emitted);
    run_cases(filter_cases, COUNT_OF(filter_cases), has_emitted);
    run_cases(search_cases, COUNT_OF(search_cases), has_emitted);
    run_cases(unit_cases, COUNT_OF(unit_cases), has_emitted);
    run_binary_cases(has_emitted);

    struct command_registry *registry = command_registry_create();
    storages_register(registry);
    for (uint32_t i = 0; i < command_registry_count(registry); i++) {
        const struct command *row = command_registry_at(registry, i);
        bool needs_one = row->effect > EFFECT_NONE || (row->flags & COMMAND_WRITE) != 0;
        cr_expect_eq(has_emitted[row->id], needs_one, "%s needs a case with its effect", row->name);
    }
    command_registry_destroy(registry);
}

Test(effects, a_large_effect_is_not_held_in_the_encoder) {
    enum { SIZE = 3 << 20 };
    struct fixture *fixture = create_fixture();
    char *value = memory_allocate_zeroed(SIZE);
    (void)fixture_run_args(fixture,
                           (struct bytes[]){BYTES("set"), BYTES("k"), bytes_of(value, SIZE)}, 3);
    cr_expect(strncmp(fixture_effects(fixture), "SELECT 0; MULTI; set k ", 23) == 0);
    cr_expect_lt(fixture_leader(fixture)->effects.held.capacity, 1 << 20);
    memory_release(value);
    fixture_destroy(fixture);
}

Test(effects, repeating_a_long_name_is_refused) {
    struct fixture *fixture = create_fixture();
    (void)fixture_run(fixture, "xgroup create s g $ mkstream");
    (void)fixture_run(fixture, "raft effects on 0 1000");
    cr_assert_str_eq(fixture_run(fixture, "raft set command-budget 1000000"), "+OK");
    cr_expect_str_eq(fixture_format(fixture, "xreadgroup group g %01100000d streams s s 0 0", 1),
                     "-ERR the command was refused: it needs more work than command-budget");
    cr_expect_str_eq(fixture_effects(fixture), "");
    fixture_destroy(fixture);
}

Test(effects, the_state_has_the_needs_of_the_stream) {
    struct fixture *fixture = create_fixture();
    const struct effects_state *state = storages_effects_state(fixture_leader(fixture));
    (void)fixture_run(fixture, "hsetex h fields 1 a 1");
    (void)fixture_run(fixture, "xadd s delref maxlen 0 * a 1");
    cr_expect_eq(effects_needs_after(state, 0), 0);
    (void)fixture_run(fixture, "hexpire h 5 fields 1 a");
    uint64_t offset = state->offset;
    (void)fixture_run(fixture, "hdel h a");
    cr_expect_eq(effects_needs_after(state, offset - 1), 1u << EFFECTS_NEED_FIELD_EXPIRY);
    cr_expect_eq(effects_needs_after(state, offset), 0);
    (void)fixture_run(fixture, "xadd s idmpauto p * a 1");
    cr_expect_eq(effects_needs_after(state, offset), 1u << EFFECTS_NEED_REDIS_8_STREAMS);
    fixture_destroy(fixture);
}

static size_t stored_words(const struct effects_state *state) {
    struct buffer text = {0};
    effects_state_print(state, &text);
    size_t words = 1;
    for (size_t i = 0; i < text.size; i++)
        words += text.data[i] == ' ';
    buffer_clear(&text);
    return words;
}

Test(effects, modules_are_noted_for_effects_and_counted_for_keys) {
    static const struct {
        const char *line;
        unsigned needed, stored;
    } steps[] = {
        {"json.del missing", 0, 0},
        {"json.set j $ [1]", MODULE_JSON, MODULE_JSON},
        {"json.numincrby j $[0] 1", MODULE_JSON, MODULE_JSON},
        {"bf.add b x", MODULE_BLOOM, MODULE_JSON | MODULE_BLOOM},
        {"copy b b2 db 1", MODULE_BLOOM, MODULE_JSON | MODULE_BLOOM},
        {"rename b j", 0, MODULE_BLOOM},
        {"set j text", 0, MODULE_BLOOM},
        {"swapdb 0 1", 0, MODULE_BLOOM},
        {"move b2 2", 0, MODULE_BLOOM},
        {"flushdb", 0, MODULE_BLOOM},
        {"flushall", 0, 0},
        {"cms.initbydim c 4 2", MODULE_BLOOM, MODULE_BLOOM},
        {"del c", 0, 0},
    };
    struct fixture *fixture = create_fixture();
    const struct effects_state *state = storages_effects_state(fixture_leader(fixture));
    cr_expect_eq(stored_words(state), 12, "as at level 16");
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        uint64_t offset = state->offset;
        (void)fixture_run(fixture, steps[i].line);
        cr_expect_eq(effects_needs_after(state, offset), effects_needs_of_modules(steps[i].needed),
                     "%s", steps[i].line);
        cr_expect_eq(storages_stored_modules(fixture_leader(fixture)), steps[i].stored, "%s",
                     steps[i].line);
    }
    cr_expect_eq(stored_words(state), 14, "as at level 17");
    struct effects_state with_search = *state, parsed;
    with_search.needed_until[EFFECTS_NEED_SEARCH] = state->offset;
    struct buffer text = {0};
    effects_state_print(&with_search, &text);
    cr_assert(effects_state_parse(buffer_bytes(&text), &parsed));
    cr_expect_arr_eq(parsed.needed_until, with_search.needed_until, sizeof(parsed.needed_until));
    buffer_clear(&text);
    fixture_destroy(fixture);
}

/* --- the stream's life: the fixture also saves and loads the state after each line ------------ */

static void expect_answer(struct fixture *fixture, const char *line, const char *answer) {
    const char *text = fixture_run(fixture, line);
    cr_expect_str_eq(text, answer, "%s answers %s", line, text);
}

Test(effects, pings_and_ends_by_log_time) {
    struct fixture *fixture = create_fixture();
    const struct effects_state *state = storages_effects_state(fixture_storages(fixture));
    expect_answer(fixture, "raft effects ping", "+OK");
    cr_expect_not(state->is_on);
    expect_answer(fixture, "raft effects on 2500 1000", "+OK");
    cr_expect_eq(strspn(state->id, "0123456789abcdef"), EFFECTS_ID_SIZE);
    expect_answer(fixture, "%next", ":2000");
    (void)fixture_run(fixture, "%now 2000");
    (void)fixture_run(fixture, "%expire 1");
    cr_expect_eq(state->offset, strlen("*1\r\n$4\r\nping\r\n"));
    (void)fixture_run(fixture, "%now 2900");
    (void)fixture_run(fixture, "set k v");
    expect_answer(fixture, "%next", ":3500");

    struct effects_state before = *state;
    expect_answer(fixture, "raft effects on 700 1000", "+OK");
    cr_expect_str_eq(state->id, before.id);
    cr_expect_eq(state->db, -1);
    expect_answer(fixture, "raft effects getack", "+OK");
    cr_expect(effects_continue_from(state, bytes_of_text(before.id), before.offset));
    cr_expect_not(effects_continue_from(state, bytes_of_text(before.id), state->offset + 1));
    expect_answer(fixture, "raft effects newid", "+OK");
    cr_expect_not(effects_continue_from(state, bytes_of_text(before.id), before.offset));

    (void)fixture_run(fixture, "%now 3600");
    (void)fixture_run(fixture, "%expire 1");
    cr_expect_not(state->is_on);
    cr_expect_null(effects_backlog(storages_effects(fixture_storages(fixture))));
    expect_answer(fixture, "raft effects on 1 0", "-ERR ping-ms must be at least 100");
    expect_answer(fixture, "raft effects off now", "-ERR syntax error");
    fixture_destroy(fixture);
}

Test(effects, continues_a_source) {
    const struct bytes id = BYTES("0123456789012345678901234567890123456789");
    struct storages *storages = storages_create(1);
    const struct effects_state *state = storages_effects_state(storages);
    effects_begin(storages_effects(storages), 1, (struct effects_timing){.ping_ms = 1000},
                  &(struct effects_ancestor){id, 500});
    effects_emit_keepalive(storages_effects(storages), EFFECTS_GETACK);
    cr_expect(effects_continue_from(state, id, 500));
    cr_expect_not(effects_continue_from(state, id, 501));
    cr_expect_eq(backlog_first_offset(effects_backlog(storages_effects(storages))), 500);

    struct buffer text = {0};
    struct effects_state parsed;
    effects_state_print(state, &text);
    cr_assert(effects_state_parse(buffer_bytes(&text), &parsed));
    cr_expect_eq(effects_state_digest(&parsed, 0), effects_state_digest(state, 0));
    for (size_t size = 0; size + strlen("1000") <= text.size; size++)
        cr_expect_not(effects_state_parse(bytes_of(text.data, size), &parsed), "%zu", size);
    buffer_clear(&text);
    storages_destroy(storages);
}

/* --- injected bugs ---------------------------------------------------------------------------- */

/* The lines set up, and the last command runs at a later time, past the fixture's own shadow. */
static bool shadow_objects(unsigned bugs, const char *const lines[3], const struct bytes args[3]) {
    struct fixture *fixture = create_fixture();
    struct storages *leader = fixture_leader(fixture);
    for (unsigned i = 0; i < 3; i++)
        (void)fixture_run(fixture, lines[i]);
    storages_set_now(leader, 5000);
    struct shadow *shadow = shadow_create(fixture_registry(fixture), leader);
    struct buffer out = {0};
    effects_inject_bugs(storages_effects(leader), bugs);
    (void)run_directly(fixture, args, 3, &out);
    bool objects = shadow_follow(shadow, leader) != NULL;
    buffer_clear(&out);
    shadow_destroy(shadow);
    fixture_destroy(fixture);
    return objects;
}

/* The replica keeps the wall times that it was sent, even after the offset has returned. */
Test(effects, the_shadow_notices_a_clock_offset_that_has_changed_back) {
    static const struct effect_case cases[] = {
        {"set k v px 100", "set k v PXAT 600"},
        {"xreadgroup group g c streams s >", "XCLAIM s g c 0 1-1 TIME 500"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture *fixture = fixture_create();
        struct storages *leader = fixture_leader(fixture);
        (void)fixture_run(fixture, "xadd s 1-1 a b");
        (void)fixture_run(fixture, "xgroup create s g 0");
        struct shadow *shadow = shadow_create(fixture_registry(fixture), leader);
        cr_assert(storages_set_offset(leader, 0, 0));
        cr_expect(shadow_can_follow(shadow, leader));
        cr_assert(storages_set_offset(leader, -500, 0));
        (void)fixture_run(fixture, cases[i].line);
        cr_assert(storages_set_offset(leader, 0, 0));
        cr_expect_not(shadow_can_follow(shadow, leader));
        cr_expect_not_null(shadow_follow(shadow, leader), "the times differ by the step");
        cr_expect_not_null(strstr(shadow_effects(shadow), cases[i].effects), "%s",
                           shadow_effects(shadow));
        shadow_destroy(shadow);
        fixture_destroy(fixture);
    }
}

Test(effects, the_shadow_finds_the_injected_bugs) {
    const char *const lines[] = {"sadd old a", "pexpire old 5", "blpop list 0"};
    const struct bytes store[] = {BYTES("sunionstore"), BYTES("to"), BYTES("old")};
    const struct bytes push[] = {BYTES("rpush"), BYTES("list"), BYTES("v")};
    cr_expect_not(shadow_objects(0, lines, push));
    cr_expect(shadow_objects(EFFECTS_BUG_NO_EFFECT_IN_SERVE, lines, push));

    const char *const with_target[] = {"sadd old a", "pexpire old 5", "sadd to b"};
    cr_expect_not(shadow_objects(0, with_target, store));
    cr_expect(shadow_objects(EFFECTS_BUG_NO_DEL_IN_FIND, with_target, store));
}
