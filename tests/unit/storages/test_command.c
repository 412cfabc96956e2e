/* The registry: names, ids, arities, keys, and what COMMAND says of them. The answers were compared
 * with redis-server 7.0.15's; the descriptions are our own, and COMMAND DOCS lacks "history". */
#include <criterion/criterion.h>

#include "tests/unit/fixtures/storages_fixture.h"

Test(command, unknown_commands_and_wrong_arities) {
    static const struct fixture_case cases[] = {
        {"FOO", "-ERR unknown command 'FOO', with args beginning with: "},
        {"FOO a \"b c\" \"with\\r\\nlines\"",
         "-ERR unknown command 'FOO', with args beginning with: 'a' 'b c' 'with  lines' "},
        {"\"fo\\r\\no\" x", "-ERR unknown command 'fo  o', with args beginning with: 'x' "},
        {"FOO "
         "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
         "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa b",
         "-ERR unknown command 'FOO', with args beginning with: "
         "'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
         "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa' "},
        {"FOO aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa "
         "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb c",
         "-ERR unknown command 'FOO', with args beginning with: "
         "'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa' "
         "'bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb' "},
        {"FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF"
         "FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF",
         "-ERR unknown command "
         "'FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF"
         "FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF', with args beginning with: "},
        {"FOO \"a\\x00b\"", "-ERR unknown command 'FOO', with args beginning with: 'a' "},
        {"\"GET\\x00\" a", "-ERR unknown command 'GET', with args beginning with: 'a' "},
        {"\"\" a", "-ERR unknown command '', with args beginning with: 'a' "},
        {"GET", "-ERR wrong number of arguments for 'get' command"},
        {"get a b", "-ERR wrong number of arguments for 'get' command"},
        {"OBJECT", "-ERR wrong number of arguments for 'object' command"},
        {"OBJECT foo", "-ERR unknown subcommand 'foo'. Try OBJECT HELP."},
        {"object \"bar\\x00x\" y", "-ERR unknown subcommand 'bar'. Try OBJECT HELP."},
        {"object|help", "-ERR unknown command 'object|help', with args beginning with: "},
        {"object|encoding a",
         "-ERR unknown command 'object|encoding', with args beginning with: 'a' "},
        {"command foo", "-ERR unknown subcommand 'foo'. Try COMMAND HELP."},
        {"COMMAND COUNT 1", "-ERR wrong number of arguments for 'command|count' command"},
        {"command getkeys", "-ERR wrong number of arguments for 'command|getkeys' command"},
        {"command getkeys get", "-ERR wrong number of arguments for 'command|getkeys' command"},
    };
    RUN_CASES(cases);
}

Test(command, get_keys) {
    static const struct fixture_case cases[] = {
        {"COMMAND GETKEYS GET k", "[\"k\"]"},
        {"COMMAND GETKEYS MSET a 1 b 2", "[\"a\", \"b\"]"},
        {"COMMAND GETKEYS MSET a 1 b", "[\"a\", \"b\"]"},
        {"COMMAND GETKEYS MSET a", "-ERR Invalid number of arguments specified for command"},
        {"COMMAND GETKEYS foo x", "-ERR Invalid command specified"},
        {"COMMAND GETKEYS PFMERGE a b", "[\"a\", \"b\"]"},
        {"COMMAND GETKEYS PFMERGE a", "-ERR Invalid arguments specified for command"},
        {"COMMAND GETKEYS DBSIZE", "-ERR wrong number of arguments for 'command|getkeys' command"},
        {"COMMAND GETKEYS FLUSHALL sync", "-ERR The command has no key arguments"},
        {"COMMAND GETKEYS OBJECT HELP", "-ERR The command has no key arguments"},
        {"COMMAND GETKEYS OBJECT ENCODING x", "[\"x\"]"},
        {"COMMAND GETKEYS OBJECT foo x", "-ERR Invalid command specified"},
        {"COMMAND GETKEYS RENAME a b", "[\"a\", \"b\"]"},
        {"COMMAND GETKEYS DEL a b c", "[\"a\", \"b\", \"c\"]"},
        {"COMMAND GETKEYS ZUNIONSTORE d 2 a b WEIGHTS 1 2", "[\"d\", \"a\", \"b\"]"},
        {"COMMAND GETKEYS ZUNION 2 a b", "[\"a\", \"b\"]"},
        {"COMMAND GETKEYS ZUNION 3 a b", "-ERR Invalid arguments specified for command"},
        {"COMMAND GETKEYS ZUNION 0 a b", "-ERR Invalid arguments specified for command"},
        {"COMMAND GETKEYS ZUNION x a b", "-ERR Invalid arguments specified for command"},
        {"COMMAND GETKEYS XREAD COUNT 1 STREAMS a", "-ERR Invalid arguments specified for command"},
        {"COMMAND GETKEYS SINTERSTORE d a b", "[\"d\", \"a\", \"b\"]"},
        {"COMMAND GETKEYS SET a 1 EX 10", "[\"a\"]"},
        {"COMMAND GETKEYS SORT a STORE b STORE c", "[\"a\", \"c\"]"},
        {"COMMAND GETKEYS SORT a STORE b GET store ALPHA", "[\"a\", \"b\"]"},
        {"COMMAND GETKEYS SORT a BY store LIMIT STORE b", "[\"a\"]"},
        {"COMMAND GETKEYS SORT a AUTH STORE b", "[\"a\", \"b\"]"},
        {"COMMAND GETKEYS GEORADIUSBYMEMBER k store 5 km", "[\"k\"]"},
        {"COMMAND GETKEYS GEORADIUSBYMEMBER k store 5 km STORE d", "[\"k\", \"d\"]"},
        {"COMMAND GETKEYS GEORADIUS k 0 0 5 km BY STORE d", "[\"k\", \"d\"]"},
        {"COMMAND GETKEYS GEORADIUS k 0 0 STORE km", "[\"k\"]"},
        {"COMMAND GETKEYSANDFLAGS SET a 1", "[[\"a\", [+OW, +update]]]"},
        {"COMMAND GETKEYSANDFLAGS BITFIELD a OVERFLOW SAT GET u8 0", "[[\"a\", [+RO, +access]]]"},
        {"COMMAND GETKEYSANDFLAGS BITFIELD a GET u8", "[[\"a\", [+RW, +access, +update]]]"},
        {"COMMAND GETKEYSANDFLAGS RENAME a b",
         "[[\"a\", [+RW, +access, +delete]], [\"b\", [+OW, +update]]]"},
        {"COMMAND GETKEYSANDFLAGS SINTERSTORE d a b",
         "[[\"d\", [+RW, +update]], [\"a\", [+RO, +access]], [\"b\", [+RO, +access]]]"},
        {"COMMAND GETKEYSANDFLAGS ZUNIONSTORE d 2 a b",
         "[[\"d\", [+OW, +update]], [\"a\", [+RO, +access]], [\"b\", [+RO, +access]]]"},
        {"COMMAND GETKEYSANDFLAGS LMPOP 2 a b LEFT",
         "[[\"a\", [+RW, +access, +delete]], [\"b\", [+RW, +access, +delete]]]"},
        {"COMMAND GETKEYSANDFLAGS DBSIZE x", "-ERR The command has no key arguments"},
        {"%protocol 3", NULL},
        {"COMMAND GETKEYSANDFLAGS COPY a b",
         "[[\"a\", ~[+RO, +access]], [\"b\", ~[+OW, +update]]]"},
        {"COMMAND GETKEYSANDFLAGS MSET a 1 b 2",
         "[[\"a\", ~[+OW, +update]], [\"b\", ~[+OW, +update]]]"},
    };
    RUN_CASES(cases);
}

Test(command, info_and_docs) {
    static const struct fixture_case cases[] = {
        {"COMMAND INFO get",
         "[[\"get\", :2, [+readonly, +fast], :1, :1, :1, [+@read, +@string, +@fast], [], "
         "[[\"flags\", [+RO, +access], \"begin_search\", [\"type\", \"index\", \"spec\", "
         "[\"index\", :1]], \"find_keys\", [\"type\", \"range\", \"spec\", [\"lastkey\", :0, "
         "\"keystep\", :1, \"limit\", :0]]]], []]]"},
        {"COMMAND INFO GET foo set",
         "[[\"get\", :2, [+readonly, +fast], :1, :1, :1, [+@read, +@string, +@fast], [], "
         "[[\"flags\", [+RO, +access], \"begin_search\", [\"type\", \"index\", \"spec\", "
         "[\"index\", :1]], \"find_keys\", [\"type\", \"range\", \"spec\", [\"lastkey\", :0, "
         "\"keystep\", :1, \"limit\", :0]]]], []], nil, [\"set\", :-3, [+write, +denyoom], :1, :1, "
         ":1, [+@write, +@string, +@slow], [], [[\"notes\", \"With GET, the reply reveals the "
         "previous value\", \"flags\", [+RW, +access, +update, +variable_flags], \"begin_search\", "
         "[\"type\", \"index\", \"spec\", [\"index\", :1]], \"find_keys\", [\"type\", \"range\", "
         "\"spec\", [\"lastkey\", :0, \"keystep\", :1, \"limit\", :0]]]], []]]"},
        {"COMMAND INFO rename",
         "[[\"rename\", :3, [+write], :1, :2, :1, [+@keyspace, +@write, +@slow], [], [[\"flags\", "
         "[+RW, +access, +delete], \"begin_search\", [\"type\", \"index\", \"spec\", [\"index\", "
         ":1]], \"find_keys\", [\"type\", \"range\", \"spec\", [\"lastkey\", :0, \"keystep\", :1, "
         "\"limit\", :0]]], [\"flags\", [+OW, +update], \"begin_search\", [\"type\", \"index\", "
         "\"spec\", [\"index\", :2]], \"find_keys\", [\"type\", \"range\", \"spec\", [\"lastkey\", "
         ":0, \"keystep\", :1, \"limit\", :0]]]], []]]"},
        {"COMMAND INFO zunionstore",
         "[[\"zunionstore\", :-4, [+write, +denyoom, +movablekeys], :1, :1, :1, [+@write, "
         "+@sortedset, +@slow], [], [[\"flags\", [+OW, +update], \"begin_search\", [\"type\", "
         "\"index\", \"spec\", [\"index\", :1]], \"find_keys\", [\"type\", \"range\", \"spec\", "
         "[\"lastkey\", :0, \"keystep\", :1, \"limit\", :0]]], [\"flags\", [+RO, +access], "
         "\"begin_search\", [\"type\", \"index\", \"spec\", [\"index\", :2]], \"find_keys\", "
         "[\"type\", \"keynum\", \"spec\", [\"keynumidx\", :0, \"firstkey\", :1, \"keystep\", "
         ":1]]]], []]]"},
        {"COMMAND INFO sinterstore",
         "[[\"sinterstore\", :-3, [+write, +denyoom], :1, :-1, :1, [+@write, +@set, +@slow], [], "
         "[[\"flags\", [+RW, +update], \"begin_search\", [\"type\", \"index\", \"spec\", "
         "[\"index\", :1]], \"find_keys\", [\"type\", \"range\", \"spec\", [\"lastkey\", :0, "
         "\"keystep\", :1, \"limit\", :0]]], [\"flags\", [+RO, +access], \"begin_search\", "
         "[\"type\", \"index\", \"spec\", [\"index\", :2]], \"find_keys\", [\"type\", \"range\", "
         "\"spec\", [\"lastkey\", :-1, \"keystep\", :1, \"limit\", :0]]]], []]]"},
        {"COMMAND INFO mset",
         "[[\"mset\", :-3, [+write, +denyoom], :1, :-1, :2, [+@write, +@string, +@slow], "
         "[\"request_policy:multi_shard\", \"response_policy:all_succeeded\"], [[\"flags\", [+OW, "
         "+update], \"begin_search\", [\"type\", \"index\", \"spec\", [\"index\", :1]], "
         "\"find_keys\", [\"type\", \"range\", \"spec\", [\"lastkey\", :-1, \"keystep\", :2, "
         "\"limit\", :0]]]], []]]"},
        {"COMMAND INFO lmpop",
         "[[\"lmpop\", :-4, [+write, +movablekeys], :0, :0, :0, [+@write, +@list, +@slow], [], "
         "[[\"flags\", [+RW, +access, +delete], \"begin_search\", [\"type\", \"index\", \"spec\", "
         "[\"index\", :1]], \"find_keys\", [\"type\", \"keynum\", \"spec\", [\"keynumidx\", :0, "
         "\"firstkey\", :1, \"keystep\", :1]]]], []]]"},
        {"COMMAND INFO object|encoding",
         "[[\"object|encoding\", :3, [+readonly], :2, :2, :1, [+@keyspace, +@read, +@slow], "
         "[\"nondeterministic_output\"], [[\"flags\", [+RO], \"begin_search\", [\"type\", "
         "\"index\", \"spec\", [\"index\", :2]], \"find_keys\", [\"type\", \"range\", \"spec\", "
         "[\"lastkey\", :0, \"keystep\", :1, \"limit\", :0]]]], []]]"},
        {"COMMAND INFO \"object encoding\"", "[nil]"},
        {"COMMAND DOCS foo", "[]"},
        {"COMMAND DOCS get", "[\"get\", [\"summary\", \"Read a string\", \"since\", \"1.0.0\", "
                             "\"group\", \"string\", \"complexity\", \"O(1)\", \"arguments\", "
                             "[[\"name\", \"key\", \"type\", \"key\", \"key_spec_index\", :0]]]]"},
        {"COMMAND DOCS object|encoding",
         "[\"object|encoding\", [\"summary\", \"Name the encoding that Redis would report for a "
         "key\", \"since\", \"2.2.3\", \"group\", \"generic\", \"complexity\", \"O(1)\", "
         "\"arguments\", [[\"name\", \"key\", \"type\", \"key\", \"key_spec_index\", :0]]]]"},
        {"COMMAND LIST FILTERBY PATTERN mget*", "[\"mget\"]"},
        {"COMMAND LIST FILTERBY PATTERN OBJECT|ENC*", "[\"object|encoding\"]"},
        {"COMMAND LIST FILTERBY MODULE x", "[]"},
        {"COMMAND LIST FILTERBY ACLCAT nothing", "[]"},
        {"COMMAND LIST FILTERBY FOO x", "-ERR syntax error"},
        {"COMMAND LIST FILTERBY", "-ERR syntax error"},
        {"COMMAND LIST FILTERBY PATTERN", "-ERR syntax error"},
        {"COMMAND LIST FILTERBY PATTERN a b", "-ERR syntax error"},
        {"COMMAND LIST x", "-ERR syntax error"},
        {"COMMAND HELP",
         "[+COMMAND <subcommand> [<arg> [value] [opt] ...]. Subcommands are:, +(no subcommand), +  "
         "  The same as INFO without a name., +COUNT, +    Count the commands, without their "
         "subcommands., +LIST, +    Name the commands and subcommands., +INFO [<command-name> "
         "...], +    Show the arity, flags and key positions of these commands, or of all., +DOCS "
         "[<command-name> ...], +    Show the purpose and the arguments of these commands, or of "
         "all., +GETKEYS <full-command>, +    Pick out the arguments of a command line that are "
         "keys., +GETKEYSANDFLAGS <full-command>, +    The same, and say how the command uses each "
         "key., +HELP, +    List these subcommands.]"},
        {"%protocol 3", NULL},
        {"COMMAND INFO get",
         "[[\"get\", :2, ~[+readonly, +fast], :1, :1, :1, ~[+@read, +@string, +@fast], ~[], "
         "~[{\"flags\": ~[+RO, +access], \"begin_search\": {\"type\": \"index\", \"spec\": "
         "{\"index\": :1}}, \"find_keys\": {\"type\": \"range\", \"spec\": {\"lastkey\": :0, "
         "\"keystep\": :1, \"limit\": :0}}}], ~[]]]"},
        {"COMMAND INFO substr foo",
         "[[\"substr\", :4, ~[+readonly], :1, :1, :1, ~[+@read, +@string, +@slow], ~[], "
         "~[{\"flags\": ~[+RO, +access], \"begin_search\": {\"type\": \"index\", \"spec\": "
         "{\"index\": :1}}, \"find_keys\": {\"type\": \"range\", \"spec\": {\"lastkey\": :0, "
         "\"keystep\": :1, \"limit\": :0}}}], ~[]], nil]"},
        {"COMMAND INFO memory|usage",
         "[[\"memory|usage\", :-3, ~[+readonly], :2, :2, :1, ~[+@read, +@slow], ~[], ~[{\"flags\": "
         "~[+RO], \"begin_search\": {\"type\": \"index\", \"spec\": {\"index\": :2}}, "
         "\"find_keys\": {\"type\": \"range\", \"spec\": {\"lastkey\": :0, \"keystep\": :1, "
         "\"limit\": :0}}}], ~[]]]"},
        {"COMMAND DOCS substr",
         "{\"substr\": {\"summary\": \"The old name of GETRANGE\", \"since\": \"1.0.0\", "
         "\"group\": \"string\", \"complexity\": \"O(N) for a reply of N bytes\", \"doc_flags\": "
         "~[+deprecated], \"deprecated_since\": \"2.0.0\", \"replaced_by\": \"`GETRANGE`\", "
         "\"arguments\": [{\"name\": \"key\", \"type\": \"key\", \"key_spec_index\": :0}, "
         "{\"name\": \"start\", \"type\": \"integer\"}, {\"name\": \"end\", \"type\": "
         "\"integer\"}]}}"},
        {"COMMAND DOCS setnx",
         "{\"setnx\": {\"summary\": \"Store a string unless the name is taken\", \"since\": "
         "\"1.0.0\", \"group\": \"string\", \"complexity\": \"O(1)\", \"arguments\": [{\"name\": "
         "\"key\", \"type\": \"key\", \"key_spec_index\": :0}, {\"name\": \"value\", \"type\": "
         "\"string\"}]}}"},
        {"COMMAND DOCS strlen foo",
         "{\"strlen\": {\"summary\": \"Measure a string in bytes\", \"since\": \"2.2.0\", "
         "\"group\": \"string\", \"complexity\": \"O(1)\", \"arguments\": [{\"name\": \"key\", "
         "\"type\": \"key\", \"key_spec_index\": :0}]}}"},
        {"COMMAND DOCS flushall",
         "{\"flushall\": {\"summary\": \"Empty every database\", \"since\": \"1.0.0\", \"group\": "
         "\"server\", \"complexity\": \"O(1) per database. The keys are freed in steps "
         "afterwards\", \"arguments\": [{\"name\": \"async\", \"type\": \"oneof\", \"flags\": "
         "~[+optional], \"arguments\": [{\"name\": \"async\", \"type\": \"pure-token\", \"token\": "
         "\"ASYNC\", \"since\": \"4.0.0\"}, {\"name\": \"sync\", \"type\": \"pure-token\", "
         "\"token\": \"SYNC\", \"since\": \"6.2.0\"}]}]}}"},
        {"COMMAND DOCS zrange",
         "{\"zrange\": {\"summary\": \"Read members in order, between two ranks, scores or "
         "strings\", \"since\": \"1.2.0\", \"group\": \"sorted-set\", \"complexity\": \"O(log N) "
         "to seek in a B+tree of N members, then O(1) per member\", \"arguments\": [{\"name\": "
         "\"key\", \"type\": \"key\", \"key_spec_index\": :0}, {\"name\": \"start\", \"type\": "
         "\"string\"}, {\"name\": \"stop\", \"type\": \"string\"}, {\"name\": \"sortby\", "
         "\"type\": \"oneof\", \"since\": \"6.2.0\", \"flags\": ~[+optional], \"arguments\": "
         "[{\"name\": \"byscore\", \"type\": \"pure-token\", \"token\": \"BYSCORE\"}, {\"name\": "
         "\"bylex\", \"type\": \"pure-token\", \"token\": \"BYLEX\"}]}, {\"name\": \"rev\", "
         "\"type\": \"pure-token\", \"token\": \"REV\", \"since\": \"6.2.0\", \"flags\": "
         "~[+optional]}, {\"name\": \"offset_count\", \"type\": \"block\", \"token\": \"LIMIT\", "
         "\"since\": \"6.2.0\", \"flags\": ~[+optional], \"arguments\": [{\"name\": \"offset\", "
         "\"type\": \"integer\"}, {\"name\": \"count\", \"type\": \"integer\"}]}, {\"name\": "
         "\"withscores\", \"type\": \"pure-token\", \"token\": \"WITHSCORES\", \"flags\": "
         "~[+optional]}]}}"},
        {"COMMAND LIST FILTERBY PATTERN getde*", "[\"getdel\"]"},
    };
    RUN_CASES(cases);
}

/* --- ids ----------------------------------------------------------------------------------------
 */

/* They stand in logs: a row may be added, none may ever change. */
static const struct {
    uint16_t id;
    const char *name;
} pinned[] = {
    {1, "get"},
    {2, "set"},
    {3, "setnx"},
    {4, "setex"},
    {5, "psetex"},
    {6, "getset"},
    {7, "getdel"},
    {8, "getex"},
    {9, "mget"},
    {10, "mset"},
    {11, "msetnx"},
    {12, "incr"},
    {13, "decr"},
    {14, "incrby"},
    {15, "decrby"},
    {16, "incrbyfloat"},
    {17, "append"},
    {18, "strlen"},
    {19, "getrange"},
    {20, "substr"},
    {21, "setrange"},
    {22, "lcs"},
    {23, "setbit"},
    {24, "getbit"},
    {25, "bitcount"},
    {26, "bitpos"},
    {27, "bitop"},
    {28, "bitfield"},
    {29, "bitfield_ro"},
    {30, "pfadd"},
    {31, "pfcount"},
    {32, "pfmerge"},
    {33, "pfdebug"},
    {34, "pfselftest"},
    {40, "geoadd"},
    {41, "geodist"},
    {42, "geohash"},
    {43, "geopos"},
    {44, "geosearch"},
    {45, "geosearchstore"},
    {46, "georadius"},
    {47, "georadius_ro"},
    {48, "georadiusbymember"},
    {49, "georadiusbymember_ro"},
    {50, "delex"},
    {51, "delifeq"},
    {52, "digest"},
    {53, "msetex"},
    {54, "increx"},
    {100, "del"},
    {101, "unlink"},
    {102, "exists"},
    {103, "type"},
    {104, "keys"},
    {105, "scan"},
    {106, "rename"},
    {107, "renamenx"},
    {108, "randomkey"},
    {109, "touch"},
    {110, "dbsize"},
    {111, "flushdb"},
    {112, "flushall"},
    {113, "expire"},
    {114, "pexpire"},
    {115, "expireat"},
    {116, "pexpireat"},
    {117, "ttl"},
    {118, "pttl"},
    {119, "expiretime"},
    {120, "pexpiretime"},
    {121, "persist"},
    {122, "object"},
    {123, "object|encoding"},
    {124, "object|refcount"},
    {125, "object|idletime"},
    {126, "object|freq"},
    {127, "object|help"},
    {128, "memory"},
    {129, "memory|usage"},
    {130, "memory|help"},
    {131, "copy"},
    {132, "move"},
    {133, "swapdb"},
    {134, "dump"},
    {135, "restore"},
    {136, "restore-asking"},
    {140, "sort"},
    {141, "sort_ro"},
    {200, "hset"},
    {201, "hsetnx"},
    {202, "hget"},
    {203, "hmget"},
    {204, "hmset"},
    {205, "hgetall"},
    {206, "hkeys"},
    {207, "hvals"},
    {208, "hlen"},
    {209, "hexists"},
    {210, "hdel"},
    {211, "hincrby"},
    {212, "hincrbyfloat"},
    {213, "hstrlen"},
    {214, "hrandfield"},
    {215, "hscan"},
    {216, "hexpire"},
    {217, "hpexpire"},
    {218, "hexpireat"},
    {219, "hpexpireat"},
    {220, "hpersist"},
    {221, "httl"},
    {222, "hpttl"},
    {223, "hexpiretime"},
    {224, "hpexpiretime"},
    {225, "hgetex"},
    {226, "hsetex"},
    {227, "hgetdel"},
    {300, "lpush"},
    {301, "rpush"},
    {302, "lpushx"},
    {303, "rpushx"},
    {304, "lpop"},
    {305, "rpop"},
    {306, "llen"},
    {307, "lindex"},
    {308, "lset"},
    {309, "lrange"},
    {310, "ltrim"},
    {311, "lrem"},
    {312, "linsert"},
    {313, "lpos"},
    {314, "lmove"},
    {315, "rpoplpush"},
    {316, "lmpop"},
    {317, "blpop"},
    {318, "brpop"},
    {319, "blmove"},
    {320, "brpoplpush"},
    {321, "blmpop"},
    {400, "sadd"},
    {401, "srem"},
    {402, "smembers"},
    {403, "sismember"},
    {404, "smismember"},
    {405, "scard"},
    {406, "spop"},
    {407, "srandmember"},
    {408, "smove"},
    {409, "sscan"},
    {410, "sinter"},
    {411, "sinterstore"},
    {412, "sunion"},
    {413, "sunionstore"},
    {414, "sdiff"},
    {415, "sdiffstore"},
    {416, "sintercard"},
    {500, "zadd"},
    {501, "zrem"},
    {502, "zincrby"},
    {503, "zscore"},
    {504, "zmscore"},
    {505, "zcard"},
    {506, "zcount"},
    {507, "zlexcount"},
    {508, "zrank"},
    {509, "zrevrank"},
    {510, "zrange"},
    {511, "zrangebyscore"},
    {512, "zrevrangebyscore"},
    {513, "zrevrange"},
    {514, "zrangebylex"},
    {515, "zrevrangebylex"},
    {516, "zpopmin"},
    {517, "zpopmax"},
    {518, "zrandmember"},
    {519, "zscan"},
    {520, "zremrangebyrank"},
    {521, "zremrangebyscore"},
    {522, "zremrangebylex"},
    {523, "zrangestore"},
    {524, "zunion"},
    {525, "zinter"},
    {526, "zdiff"},
    {527, "zunionstore"},
    {528, "zinterstore"},
    {529, "zdiffstore"},
    {530, "zintercard"},
    {531, "zmpop"},
    {532, "bzpopmin"},
    {533, "bzpopmax"},
    {534, "bzmpop"},
    {600, "subscribe"},
    {601, "unsubscribe"},
    {602, "psubscribe"},
    {603, "punsubscribe"},
    {604, "publish"},
    {605, "pubsub"},
    {606, "pubsub|channels"},
    {607, "pubsub|numsub"},
    {608, "pubsub|numpat"},
    {609, "pubsub|help"},
    {610, "ssubscribe"},
    {611, "sunsubscribe"},
    {612, "spublish"},
    {613, "pubsub|shardchannels"},
    {614, "pubsub|shardnumsub"},
    {615, "pubsub|setmeta"},
    {616, "pubsub|subscribers"},
    {650, "command"},
    {651, "command|count"},
    {652, "command|list"},
    {653, "command|info"},
    {654, "command|docs"},
    {655, "command|getkeys"},
    {656, "command|getkeysandflags"},
    {657, "command|help"},
    {664, "raft|populate"},
    {665, "raft|edit"},
    {666, "raft|shards"},
    {667, "raft|handover"},
    {668, "raft|replicaof"},
    {669, "raft|slaveof"},
    {670, "raft"},
    {671, "raft|set"},
    {686, "raft|kill"},
    {687, "raft|feed"},
    {688, "raft|effects"},
    {689, "raft|evict"},
    {695, "raft|user"},
    {696, "raft|password"},
    {697, "raft|users"},
    {900, "xadd"},
    {901, "xtrim"},
    {902, "xdel"},
    {903, "xsetid"},
    {904, "xlen"},
    {905, "xrange"},
    {906, "xrevrange"},
    {907, "xread"},
    {908, "xreadgroup"},
    {910, "xgroup"},
    {911, "xgroup|create"},
    {912, "xgroup|setid"},
    {913, "xgroup|destroy"},
    {914, "xgroup|createconsumer"},
    {915, "xgroup|delconsumer"},
    {916, "xgroup|help"},
    {917, "xack"},
    {918, "xpending"},
    {919, "xclaim"},
    {920, "xautoclaim"},
    {921, "xinfo"},
    {922, "xinfo|stream"},
    {923, "xinfo|groups"},
    {924, "xinfo|consumers"},
    {925, "xinfo|help"},
    {926, "xdelex"},
    {927, "xackdel"},
    {928, "xnack"},
    {929, "xcfgset"},
    {930, "xidmprecord"},
    {1000, "json.get"},
    {1001, "json.mget"},
    {1002, "json.type"},
    {1003, "json.strlen"},
    {1004, "json.arrlen"},
    {1005, "json.objlen"},
    {1006, "json.objkeys"},
    {1007, "json.resp"},
    {1008, "json.arrindex"},
    {1009, "json.debug"},
    {1015, "json.set"},
    {1016, "json.mset"},
    {1017, "json.merge"},
    {1018, "json.del"},
    {1019, "json.forget"},
    {1020, "json.clear"},
    {1030, "json.numincrby"},
    {1031, "json.nummultby"},
    {1032, "json.numpowby"},
    {1033, "json.toggle"},
    {1034, "json.strappend"},
    {1035, "json.arrappend"},
    {1036, "json.arrinsert"},
    {1037, "json.arrpop"},
    {1038, "json.arrtrim"},
    {1050, "bf.reserve"},
    {1051, "bf.add"},
    {1052, "bf.madd"},
    {1053, "bf.insert"},
    {1054, "bf.exists"},
    {1055, "bf.mexists"},
    {1056, "bf.card"},
    {1057, "bf.info"},
    {1058, "bf.debug"},
    {1059, "bf.scandump"},
    {1060, "bf.loadchunk"},
    {1065, "cf.reserve"},
    {1066, "cf.add"},
    {1067, "cf.addnx"},
    {1068, "cf.insert"},
    {1069, "cf.insertnx"},
    {1070, "cf.exists"},
    {1071, "cf.mexists"},
    {1072, "cf.count"},
    {1073, "cf.del"},
    {1074, "cf.compact"},
    {1075, "cf.info"},
    {1076, "cf.debug"},
    {1077, "cf.scandump"},
    {1078, "cf.loadchunk"},
    {1085, "cms.initbydim"},
    {1086, "cms.initbyprob"},
    {1087, "cms.incrby"},
    {1088, "cms.query"},
    {1089, "cms.merge"},
    {1090, "cms.info"},
    {1100, "ft.create"},
    {1101, "ft.alter"},
    {1102, "ft.dropindex"},
    {1103, "ft.drop"},
    {1104, "ft.aliasadd"},
    {1105, "ft.aliasupdate"},
    {1106, "ft.aliasdel"},
    {1107, "ft._list"},
    {1108, "ft.info"},
    {1109, "ft.config"},
    {1110, "ft._createifnx"},
    {1111, "_ft._createifnx"},
    {1112, "ft._alterifnx"},
    {1113, "_ft._alterifnx"},
    {1114, "ft._dropindexifx"},
    {1115, "_ft._dropindexifx"},
    {1116, "ft._dropifx"},
    {1117, "_ft._dropifx"},
    {1118, "ft._aliasaddifnx"},
    {1119, "_ft._aliasaddifnx"},
    {1120, "ft._aliasdelifx"},
    {1121, "_ft._aliasdelifx"},
    {1122, "_ft.aliasupdate"},
    {1123, "ft.synupdate"},
    {1124, "_ft.synupdate"},
    {1125, "ft.syndump"},
    {1126, "ft._temporary"},
    {1127, "ft.del"},
    {1130, "ft.search"},
    {1131, "ft.tagvals"},
    {1132, "ft.aggregate"},
    {1133, "ft.cursor"},
    {1134, "ft.hybrid"},
    {1135, "ft.explain"},
    {1136, "ft.explaincli"},
    {1137, "ft.profile"},
    {1138, "ft.get"},
    {1139, "ft.mget"},
    {1140, "ft.sugadd"},
    {1141, "ft.sugget"},
    {1142, "ft.sugdel"},
    {1143, "ft.suglen"},
    {1150, "topk.reserve"},
    {1151, "topk.add"},
    {1152, "topk.incrby"},
    {1153, "topk.query"},
    {1154, "topk.count"},
    {1155, "topk.list"},
    {1156, "topk.info"},
    {1160, "tdigest.create"},
    {1161, "tdigest.reset"},
    {1162, "tdigest.add"},
    {1163, "tdigest.merge"},
    {1164, "tdigest.quantile"},
    {1165, "tdigest.cdf"},
    {1166, "tdigest.rank"},
    {1167, "tdigest.revrank"},
    {1168, "tdigest.byrank"},
    {1169, "tdigest.byrevrank"},
    {1170, "tdigest.trimmed_mean"},
    {1171, "tdigest.min"},
    {1172, "tdigest.max"},
    {1173, "tdigest.info"},
    {1180, "ts.create"},
    {1181, "ts.alter"},
    {1182, "ts.add"},
    {1183, "ts.madd"},
    {1184, "ts.incrby"},
    {1185, "ts.decrby"},
    {1186, "ts.del"},
    {1187, "ts.createrule"},
    {1188, "ts.deleterule"},
    {1189, "ts.get"},
    {1190, "ts.range"},
    {1191, "ts.revrange"},
    {1192, "ts.info"},
    {1193, "ts.queryindex"},
    {1194, "ts.mget"},
    {1195, "ts.mrange"},
    {1196, "ts.mrevrange"},
    {1200, "vadd"},
    {1201, "vrem"},
    {1202, "vsetattr"},
    {1203, "vsim"},
    {1204, "vismember"},
    {1205, "vgetattr"},
    {1206, "vemb"},
    {1207, "vlinks"},
    {1208, "vcard"},
    {1209, "vdim"},
    {1210, "vinfo"},
    {1211, "vrandmember"},
    {1212, "vrange"},
};

Test(command, ids_never_change) {
    struct fixture *fixture = fixture_create();
    const struct command_registry *registry = fixture_registry(fixture);
    for (size_t i = 0; i < COUNT_OF(pinned); i++) {
        const struct command *command = command_by_id(registry, pinned[i].id);
        cr_assert_not_null(command, "%s", pinned[i].name);
        cr_expect_str_eq(command->name, pinned[i].name);
        cr_expect_eq(command_find(registry, bytes_of_text(pinned[i].name)), command);
    }
    cr_expect_eq(command_registry_count(registry), COUNT_OF(pinned),
                 "a new row needs its line here");
    fixture_destroy(fixture);
}

/* Which ids belong to whom: storages/core/command/command.h. */
static const struct {
    const char *group;
    uint16_t first, last;
} id_ranges[] = {
    {"string", 1, 99},          {"bitmap", 1, 99},
    {"hyperloglog", 1, 99},     {"geo", 1, 99},
    {"generic", 100, 199},      {"hash", 200, 299},
    {"list", 300, 399},         {"set", 400, 499},
    {"sorted-set", 500, 599},   {"pubsub", 600, 649},
    {"server", 100, 699},       {"stream", 900, 999},
    {"bf", 1050, 1099},         {"cf", 1050, 1099},
    {"cms", 1050, 1099},        {"json", 1000, 1049},
    {"search", 1100, 1149},     {"suggestion", 1100, 1149},
    {"topk", 1150, 1179},       {"tdigest", 1150, 1179},
    {"timeseries", 1180, 1199}, {"vectorset", 1200, 1249},
};

Test(command, rows_are_complete_and_in_their_range) {
    struct fixture *fixture = fixture_create();
    const struct command_registry *registry = fixture_registry(fixture);
    for (uint32_t i = 0; i < command_registry_count(registry); i++) {
        const struct command *command = command_registry_at(registry, i);
        bool in_range = false;
        for (size_t r = 0; r < COUNT_OF(id_ranges); r++) {
            bool is_group = strcmp(command->group, id_ranges[r].group) == 0;
            in_range = in_range || (is_group && command->id >= id_ranges[r].first &&
                                    command->id <= id_ranges[r].last);
        }
        cr_expect(in_range, "%s has id %u", command->name, command->id);
        cr_expect(command->summary != NULL && command->since != NULL, "%s", command->name);
        bool writes = (command->flags & COMMAND_WRITE) != 0;
        cr_expect(!writes || command->place == COMMAND_LOG, "%s writes", command->name);
        bool has_keys = command->keys.first > 0 || command->keys.numkeys_at > 0 ||
                        command->keys.list_behind != NULL;
        cr_expect_eq(has_keys, command->key_flags != NULL, "%s", command->name);
    }
    fixture_destroy(fixture);
}

Test(command, categories_include_what_flags_imply) {
    struct fixture *fixture = fixture_create();
    const struct command_registry *registry = fixture_registry(fixture);
    const char *categories[COMMAND_CATEGORIES_MAX];
    static const char *const expected[] = {"keyspace", "write", "slow", "dangerous"};
    const struct command *flushall = command_find(registry, BYTES("FLUSHALL"));
    cr_assert_eq(command_categories(flushall, categories), COUNT_OF(expected));
    for (size_t i = 0; i < COUNT_OF(expected); i++)
        cr_expect_str_eq(categories[i], expected[i]);
    cr_expect(command_is_container(registry, command_find(registry, BYTES("object"))));
    const struct command *encoding = command_find(registry, BYTES("object|encoding"));
    cr_expect_str_eq(command_parent(registry, encoding)->name, "object");
    cr_expect_null(command_parent(registry, flushall));
    cr_expect_null(command_by_id(registry, 0));
    cr_expect_null(command_by_id(registry, UINT16_MAX));
    fixture_destroy(fixture);
}

static const struct command *found(const struct command_registry *registry, const char *name,
                                   const char *subcommand) {
    struct bytes args[] = {bytes_of_text(name), bytes_of_text(subcommand)};
    return command_lookup(command_names(registry), args, subcommand[0] == '\0' ? 1 : 2);
}

Test(command, is_found_under_the_name_that_it_was_given) {
    struct command_registry *registry = command_registry_create();
    storages_register(registry);
    static const struct {
        const char *old, *name, *error;
    } steps[] = {
        {"get", "Fetch", NULL},
        {"GET", "other", "No such command in rename-command"},
        {"set", "fetch", "Target command name already exists"},
        {"object|encoding", "x", "No such command in rename-command"},
        {"del", "a|b", "The new name holds a '|', which stands before subcommands"},
        {"object", "an-object-by-another-name", NULL},
        {"flushall", "", NULL},
        {"flushall", "x", "No such command in rename-command"},
        {"set", "x", NULL}, /* two change places */
        {"fetch", "set", NULL},
        {"x", "get", NULL},
        {"expire", "EXPIRE", NULL},
    };
    cr_expect_eq(command_names(registry), registry);
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        const char *error =
            command_rename(registry, bytes_of_text(steps[i].old), bytes_of_text(steps[i].name));
        cr_expect((error == NULL) == (steps[i].error == NULL), "step %zu", i);
        if (error != NULL && steps[i].error != NULL) cr_expect_str_eq(error, steps[i].error);
    }
    const struct command *get = command_find(registry, BYTES("get"));
    cr_expect_str_eq(get->name, "get", "the registry itself keeps its names");
    cr_expect_eq(found(registry, "SET", ""), get);
    cr_expect_eq(found(registry, "get", ""), command_find(registry, BYTES("set")));
    cr_expect(bytes_equal(command_called(registry, get), BYTES("set")));
    const struct command *encoding = command_find(registry, BYTES("object|encoding"));
    cr_expect_eq(found(registry, "An-Object-by-another-name", "encoding"), encoding);
    cr_expect(bytes_equal(command_called(registry, encoding), BYTES("an-object-by-another-name")));
    cr_expect_null(found(registry, "object", "encoding"));
    cr_expect_null(found(registry, "flushall", ""));
    cr_expect_eq(command_called(registry, command_find(registry, BYTES("flushall"))).size, 0);
    cr_expect_eq(found(registry, "expire", ""), command_find(registry, BYTES("expire")));
    command_registry_destroy(registry);
}

static struct buffer describe(const struct command_registry *registry, const char *subcommand,
                              unsigned variant) {
    const struct bytes args[] = {BYTES("command"), bytes_of_text(subcommand)};
    struct buffer text = {0};
    struct command_call call = {.command = command_lookup(registry, args, 2),
                                .args = args,
                                .count = 2,
                                .registry = registry,
                                .reply =
                                    &(struct reply){.out = &text, .protocol = 2 + (variant & 1)},
                                .replies_as_redis_8 = (variant & 2) != 0,
                                .hidden_modules = (variant & 4) != 0 ? MODULE_JSON : 0};
    call.command->run(&call);
    return text;
}

static struct command_registry *full_registry(bool lacks_get) {
    struct command_registry *registry = command_registry_create();
    storages_register(registry);
    if (lacks_get) cr_assert_null(command_rename(registry, BYTES("get"), BYTES("")));
    return registry;
}

/* Successive variants differ in one respect, and the last two lack GET. */
Test(command, cached_replies_equal_those_of_a_new_registry) {
    static const char *const subcommands[] = {"info", "docs", "count", "list"};
    static const unsigned variants[] = {0, 2, 6, 7, 5, 1, 1, 0};
    enum { RENAMED_FROM = 6 };
    struct command_registry *used = full_registry(false);
    for (size_t i = 0; i < COUNT_OF(variants); i++) {
        if (i == RENAMED_FROM) cr_assert_null(command_rename(used, BYTES("get"), BYTES("")));
        for (size_t k = 0; k < COUNT_OF(subcommands); k++) {
            struct command_registry *fresh = full_registry(i >= RENAMED_FROM);
            struct buffer wanted = describe(fresh, subcommands[k], variants[i]);
            for (int round = 0; round < 2; round++) {
                struct buffer got = describe(used, subcommands[k], variants[i]);
                cr_expect(bytes_equal(buffer_bytes(&got), buffer_bytes(&wanted)), "%s, step %zu",
                          subcommands[k], i);
                buffer_clear(&got);
            }
            buffer_clear(&wanted);
            command_registry_destroy(fresh);
        }
    }
    command_registry_destroy(used);
}
