/* values.c: see values.h. The values are templates (templates.h). */
#include "tests/generator/values.h"

#include "tests/generator/searches.h"

#define INTEGERS "{d}|{d}|{d}|1|2|-1|-{d}|{n}"
#define EXTREME_INTEGERS                                                                           \
    "0|-1|-0|+1|01|1.5|{empty}|x|127|128|255|256|32767|65535|65536|-65536|8388607|2147483647|"     \
    "2147483648|-2147483648|-2147483649|4294967295|4294967296|-4294967296|9007199254740993|"       \
    "-16777216|4611686018427387903|4611686018427387904|-4611686018427387903|-4611686018427387905|" \
    "9223372036854775|9223372036854775806|{max}|{max}|-{max}|-9223372036854775808|"                \
    "9223372036854775808|{umax}"
#define DOUBLES "{d}|{d}|{d}.5|-{d}|{n}|1e2"
#define EXTREME_DOUBLES                                                                            \
    "0|-0|inf|-inf|+inf|nan|1e308|-1e308|1.7976931348623157e308|1e309|4.9e-324|1e-400|1e4932|"     \
    "0x1p3|{max}|-{max}|9007199254740993|9223372036854775.807|{empty}|{space}1|(|(1|0.{long}"
#define STRINGS "{d}|{d}|{d}|{d}|{n}|a|b|{d}.5"
#define EXTREME_STRINGS                                                                            \
    "{empty}|{binary}|{long}|{huge}|{huge}|{max}|-9223372036854775808|-0|007|1e308|-70000|nan|"    \
    "\r\n|HYLL{binary}"
#define PATTERNS "*|k*|k?|{d}*|[0-5]|c*|*[^1]"
#define EXTREME_PATTERNS                                                                           \
    "{empty}|[|[^|[a-|\\|*\\|[]|[z-a]|{binary}|*{huge}|*a*a*a*a*a*a*a*a*a*a*b|*?*?*?*?*?*?*?*?y"
#define STREAM_IDS "{d}-1|{d}-1|{d}|{n}-{d}"
#define EXTREME_STREAM_IDS                                                                         \
    "0|0-0|0-1|-|+|$|>|*|{d}-*|{umax}|{umax}-{umax}|{umax}-*|0-{umax}|{max}-1|({umax}-{umax}|"     \
    "(0-0|(-|1-|-1|{empty}|18446744073709551616|{milliseconds}"
#define LEX_RANGES "-|+|[{d}|({d}|[a"
#define SCORE_RANGES "-inf|+inf|{d}|({d}|{n}"
#define JSON_PATHS                                                                                 \
    "$|.|$.a|.a|$.a[{d}]|$.a[-1]|$.a[{d}:{n}:2]|$.o|$.o.k{d}|$.o.k{n}|$.n|n|$.s|$.b|$.*|$.*|$..a|" \
    "$..n|$..s|$..b|$.a[0,0]|$.a[?@.n>{d}]|$..[?@.s=~\"^x+\"].n"
#define EXTREME_JSON_PATHS                                                                         \
    "{empty}|{binary}|$[|$..*|$..*..*..*|$.{hugetext}|$.a[{max}]|$.a[-{max}:{max}:{max}]|"         \
    "$.a[::-1]|$[\"\\u0000\"]|$.o[\"{space}\"]|$..[?@==$.o]|$..[?count(@.*)>length($.s)]"
#define JSON_VALUES                                                                                \
    "{d}|{d}.5|true|null|\"{long}\"|[]|{}|[{n},[{d}]]|{\"a\":[{d}],\"n\":{d},\"s\":\"\",\"b\":"    \
    "true}|"                                                                                       \
    "{\"n\":null,\"k{d}\":null,\"k{n}\":{}}"
#define EXTREME_JSON_VALUES                                                                        \
    "\"{hugetext}\"|\"{huge}\"|{\"{hugetext}\":[\"{hugetext}\",1]}|{\"a\":1,\"a\":2}|{umax}|-0|"   \
    "1e308|1e309|\"\\ud800\"|[|{empty}|{binary}"
#define AGGREGATORS "avg|sum|min|max|range|count|first|last|std.p|var.s|twa|countnan|countall"
#define QUERIES                                                                                    \
    "*|*|red|run{space}-{d}|shoe{bar}{d}|\"red{space}running\"|@t:(sho*{bar}*ing)|%shoo%|xx*|"     \
    "w'r?d'|~red{space}@n:[{d}{space}+inf]|@g:{{d}{bar}true}|-@g:{$p}|ismissing(@g)|@n!={d}|"      \
    "@p:[13.5{space}38.5{space}{n}{space}km]|(red{space}shoe)=>{$slop:{d}{semicolon}$weight:2}|"   \
    "*=>[KNN{space}{d}{space}@v{space}$p]|(-@g:{0})=>[KNN{space}$p{space}@v{space}$p{space}AS{"    \
    "space}d]|"                                                                                    \
    "@v:[VECTOR_RANGE{space}{n}{space}$p]=>{$yield_distance_as:d}"
#define EXTREME_QUERIES                                                                            \
    EXTREME_STRINGS "|(|@g:{|{hugetext}*|%%%{hugetext}%%%|w'*x*x*x*x*x*x*y'|\"{binary}\"|@t:\"\"|" \
                    "@n:[(-inf{space}({umax}]|*=>[KNN{space}{umax}{space}@v{space}$p]|"            \
                    "@p:[180{space}-90{space}1e308{space}mi]|red=>{$weight:1e308}|--~-{d}"
#define SEARCH_OPTIONS                                                                             \
    "nocontent|withscores|verbatim|limit {d} 1{d}|limit 0 0|sortby n|sortby t desc withsortkeys|"  \
    "return 3 n t d|return 4 $.a[*] as a 0|inkeys 2 {key} {anykey}|infields 1 u|slop {d} inorder|" \
    "filter n {d} inf|geofilter p 13 38 {n} km|language german|timeout {n}"
#define EXTREME_SEARCH_OPTIONS                                                                     \
    "limit 1000000 1000000|limit {max} 1|return 2 {huge} {empty}|return 1 $..*..*|sortby v|"       \
    "sortby p|inkeys 1 {empty}|slop 2147483647|timeout {max}|timeout 1|return {max}|highlight"
#define PIPELINES                                                                                  \
    "load *|load 4 __key t as title addscores|load * withcursor count 1 maxidle {n}1|"             \
    "sortby 4 @n desc @t asc max {d} withcursor count 1{d}|filter @n>{d} limit {d} 1{d}|"          \
    "groupby 1 @g reduce count 0 reduce sum 1 @n reduce tolist 1 @t reduce quantile 2 @n 0.{d}|"   \
    "apply split(@t,$p) as w groupby 1 @w reduce first_value 3 @u by @n reduce stddev 1 @n|"       \
    "apply matched_terms() as m apply upper(@t) as u groupby 0 reduce random_sample 2 @u {d}"
#define EXTREME_PIPELINES                                                                          \
    "load 3 {huge} as {empty}|load 1 $..*..*|load {max}|apply {binary}|apply timefmt(@n,@t)|"      \
    "sortby 1 @v max {max} limit {max} {max}|withcursor count {max} maxidle {max}|"                \
    "apply split(@t,'x') as a apply @a as b groupby 2 @a @b|groupby 1 @v reduce avg 1 @v"
#define VSIMS                                                                                      \
    "vsim @v $p|vsim @v $p knn 2 k 1{d} yield_score_as b|vsim @v $p filter @n>{d} policy adhoc|"   \
    "yield_score_as a vsim @v $p range 2 radius {n} filter 1 -@g:{0}"
#define EXTREME_VSIMS                                                                              \
    "vsim @v $p knn 4 k {max} ef_runtime 4294967295|vsim @v $p range 2 radius 1e308|"              \
    "vsim {huge} {empty}|yield_score_as {huge} vsim @v $p yield_score_as {empty}|vsim @v $p knn "  \
    "{max}"
#define FUSIONS                                                                                    \
    "combine rrf 4 window 1{d} constant {d}|combine linear 6 alpha 0.{d} beta {d} yield_score_as " \
    "c"
#define EXTREME_FUSIONS                                                                            \
    "combine rrf 4 window {max} constant 1e308|combine linear 4 alpha 1e308 beta -1e308"
#define DEFINITIONS                                                                                \
    "prefix 2 k1 {anykey} " SEARCH_HASH_SCHEMA "|on json " SEARCH_JSON_SCHEMA                      \
    "|prefix 1 k skipinitialscan temporary {d} payload_field t " SEARCH_HASH_SCHEMA                \
    "|prefix 1 k stopwords 1 red score_field 1 schema {d} as t text indexempty f as g tag"
#define EXTREME_DEFINITIONS                                                                        \
    "prefix 1 {huge} schema {huge} text|language_field 0 schema {binary} tag separator {d}|"       \
    "on json schema $..* as t text $..*..* as g tag|filter {binary} schema t text|"                \
    "schema v vector flat 6 type float64 dim {max} distance_metric ip|schema 0 text weight 1e308"
#define ADDITIONS                                                                                  \
    "values 2 {d} {n} {d}|values 2 -1 0.{n} {n}|fp32 abc{d}def{d} {d}|values 2 {d} -1 {d} bin|"    \
    "reduce 2 values 3 {n} -1 {d} {d} noquant m 4"
#define EXTREME_ADDITIONS                                                                          \
    "values 2 0 0 {huge}|values 2 1e-45 3e38 {empty}|values 2 inf 1 0|fp32 {huge} {binary} bin|"   \
    "reduce 1 fp32 {long} 0 m 4096|reduce 2 values 3 3e38 3e38 3e38 0 noquant m 4"
#define SIMILARITY_OPTIONS                                                                         \
    "withscores|withattribs|count 1{d}|epsilon 0.{n}1|ef 1{d}|filter .n>{d}|truth|nothread|"       \
    "filter \"x\"in.s filter-ef 1{d}"
#define EXTREME_SIMILARITY_OPTIONS                                                                 \
    "count {max}|epsilon inf|ef 1000000|filter-ef {max}|filter {binary}|filter .{hugetext}|"       \
    "filter .n**1e308%0"

/* The first row that matches applies. NULL matches everything. */
static const struct values {
    const char *scope; /* a command's name or group */
    const char *names; /* of arguments, each between spaces */
    const char *usual, *extreme;
} by_name[] = {
    {"bitop", " operation ", "and|or|xor|not|diff|diff1|andor|one", EXTREME_STRINGS},
    {"bitmap", " encoding ", "u8|i8|u1|i5|u63|i64", "u64|i65|u0|i0|i|x8|i-1|u{max}"},
    {"setbit", " value ", "0|1", EXTREME_INTEGERS},
    {"bitmap", " bit ", "0|1", EXTREME_INTEGERS},
    {"bitmap", " offset ", "{d}|{n}|{n}{d}|#{d}", EXTREME_INTEGERS "|#{d}|#{max}|#131071|8388544"},
    {"bitfield", " value increment ", INTEGERS "|200|-200|{max}|-{max}", EXTREME_INTEGERS},
    {"setrange", " offset ", "{d}|{n}|409{d}", EXTREME_INTEGERS "|1048575"},
    {"increx", " lowerbound upperbound ", INTEGERS, EXTREME_INTEGERS "|inf|-inf|1e4932|-1e4932"},
    /* The first digest is that of "1". */
    {"string", " ifdeq-digest ifdne-digest ", "65cd25028f98f158|0123456789ABCDEF", EXTREME_STRINGS},
    {"pfdebug", " subcommand ", "getreg|decode|encoding|todense", EXTREME_STRINGS},
    {"geo", " longitude ", "13.{n}", EXTREME_DOUBLES "|180|-180|179.999999|180.1"},
    {"geo", " latitude ", "38.{n}", EXTREME_DOUBLES "|85.05112878|-85.05112878|90"},
    {"geo", " radius width height ", "{n}|{n}000", EXTREME_DOUBLES "|20037726|40075017"},
    {"zrange", " start stop ", INTEGERS "|" LEX_RANGES "|" SCORE_RANGES, EXTREME_INTEGERS},
    {"zrangestore", " min max ", INTEGERS "|" LEX_RANGES "|" SCORE_RANGES, EXTREME_INTEGERS},
    {"xadd", " id ", "{n}-*|{n}-{d}|{milliseconds}", EXTREME_STREAM_IDS},
    {"xread", " id ", STREAM_IDS "|$|$|+", EXTREME_STREAM_IDS},
    {"xreadgroup", " id ", ">|>|0|{d}-1", EXTREME_STREAM_IDS},
    {"stream", " id max_deleted_entry_id stream-id ", STREAM_IDS, EXTREME_STREAM_IDS},
    {"stream", " last-id ", "{n}-1|{milliseconds}", EXTREME_STREAM_IDS},
    {"stream", " start ", STREAM_IDS "|-|-|({d}-1", EXTREME_STREAM_IDS},
    {"stream", " end ", STREAM_IDS "|+|+|({d}-1", EXTREME_STREAM_IDS},
    {"stream", " count ", "1|{d}|{n}", EXTREME_INTEGERS},
    {"stream", " threshold ", "{d}|{n}", EXTREME_STREAM_IDS "|{max}"},
    {"stream", " min-idle-time ", "0|0|{d}|{n}", EXTREME_INTEGERS},
    {"stream", " pid ", "p0|p0|p{d}", EXTREME_STRINGS},
    {"stream", " iid ", "i0|i{d}", EXTREME_STRINGS},
    {"stream", " idmp-duration idmp-maxsize ", "1|2|1{d}", EXTREME_INTEGERS},
    {"stream", " group groupname ", "g0|g0|g0|g1|g{d}", EXTREME_STRINGS},
    {"stream", " consumer consumername ", "c0|c1|c{d}", EXTREME_STRINGS},
    {NULL, " error-rate probability ", "0.01|0.1|0.{n}1", EXTREME_DOUBLES "|1|0.999|1e-300"},
    {"bf", " capacity ", "1|1{d}|1{n}", EXTREME_INTEGERS},
    {"cf", " capacity ", "2{d}|10{n}", EXTREME_INTEGERS},
    {"cf", " bucketsize maxiterations ", "1|2|3|1{d}", EXTREME_INTEGERS},
    {NULL, " expansion ", "0|1|2|{d}", EXTREME_INTEGERS "|32768"},
    {NULL, " iterator ", "0|1|{d}|1{d}", EXTREME_INTEGERS},
    {"cms", " width depth ", "1|3|20", EXTREME_INTEGERS},
    {"cms", " increment weight ", "{d}|{n}", EXTREME_INTEGERS},
    {"topk", " topk width depth ", "1|3|20", EXTREME_INTEGERS "|100000"},
    {"topk", " increment ", "{d}|{n}", EXTREME_INTEGERS "|100000"},
    {"topk", " decay ", "0.9|0.{d}1|1", EXTREME_DOUBLES "|0.999999999|1e-300"},
    {"tdigest", " compression ", "1|1{d}|100", EXTREME_INTEGERS "|100000"},
    {"tdigest", " quantile ", "0|0.{n}|1", EXTREME_DOUBLES},
    {"tdigest", " low-quantile ", "0|0.0{d}|0.3", EXTREME_DOUBLES},
    {"tdigest", " high-quantile ", "0.5|0.9{d}|1", EXTREME_DOUBLES},
    {"tdigest", " value ", DOUBLES, EXTREME_DOUBLES},
    {"tdigest", " rank ", "{d}|{n}", EXTREME_INTEGERS},
    {"timeseries", " timestamp ", "{d}|{n}|{n}|{n}0|*", EXTREME_INTEGERS},
    {"timeseries", " from-timestamp ", "-|-|{d}", EXTREME_INTEGERS},
    {"timeseries", " to-timestamp ", "+|{n}|{n}", EXTREME_INTEGERS},
    {"timeseries", " retention max-time-diff alignment ", "0|{d}|{n}", EXTREME_INTEGERS},
    {"timeseries", " bucket-duration count ", "1|1{d}|1{n}", EXTREME_INTEGERS},
    {"timeseries", " chunk-size ", "48|64|4096", EXTREME_INTEGERS "|1048576"},
    {"timeseries", " aggregator aggregators reducer ", AGGREGATORS, EXTREME_STRINGS "|min,max|,"},
    {"timeseries", " align ", "{d}|end|0", EXTREME_INTEGERS "|start"},
    {"timeseries", " bucket-timestamp ", "-|+|~", EXTREME_STRINGS},
    {"timeseries", " value min max addend subtrahend max-value-diff ", DOUBLES, EXTREME_DOUBLES},
    {"timeseries", " label ", "a|b|{d}", EXTREME_STRINGS},
    {"timeseries", " filter ", "a={d}|a=(0,1,2,3)|b=x a!=1|b=x c=", EXTREME_STRINGS "|a=(|a!=|="},
    {"ts.deleterule", " destination ", "{key}:to|{key}:to|{anykey}", EXTREME_STRINGS},
    {"vadd", " addition ", ADDITIONS, EXTREME_ADDITIONS},
    {"vadd", " build-exploration-factor ", "1|1{n}", EXTREME_INTEGERS "|1000000"},
    {"vsim", " target ", "ele {d}|values 2 {d} -{n}|fp32 abc{d}def{d}",
     "ele {huge}|values 2 0 0|values 3 1e-45 1 3e38|values 2 inf 1|fp32 {binary}"},
    {"vsim", " similarity-option ", SIMILARITY_OPTIONS, EXTREME_SIMILARITY_OPTIONS},
    {"vrange", " start ", "-|[{d}|({d}", EXTREME_STRINGS "|[|+|[{huge}"},
    {"vrange", " end ", "+|[{d}|({n}", EXTREME_STRINGS "|(|-|({huge}"},
    {"vectorset", " attributes ", JSON_VALUES, EXTREME_JSON_VALUES},
    {"json", " path ", JSON_PATHS, EXTREME_JSON_PATHS},
    {"json.strappend", " value ", "\"{d}\"|\"\\n{long}\"", EXTREME_JSON_VALUES},
    {"json.numincrby", " value ", DOUBLES, EXTREME_DOUBLES},
    {"json.nummultby", " value ", DOUBLES, EXTREME_DOUBLES},
    {"json.numpowby", " value ", DOUBLES, EXTREME_DOUBLES},
    {"json", " value ", JSON_VALUES, EXTREME_JSON_VALUES},
    {"search", " index ", "h|h|h|j|j|j|live|live|i{d}", EXTREME_STRINGS},
    {"search", " new-index ", "i{d}|i{d}|h", EXTREME_STRINGS "|live"},
    {"search", " alias ", "live|a{d}", EXTREME_STRINGS "|h"},
    {"search", " term ", "red|blue|w{d}|{d}", EXTREME_STRINGS},
    {"search", " definition ", DEFINITIONS, EXTREME_DEFINITIONS},
    {"search", " new-field ", "{d} as f{n} tag|$.b as f{n} tag|$.s as f{n} text", EXTREME_STRINGS},
    {"search", " field identifier ", "g|g|n|t|p|$.s|{d}", EXTREME_STRINGS},
    {"search", " key ", "{key}|{key}|{anykey}", EXTREME_STRINGS},
    {"search", " query ", QUERIES, EXTREME_QUERIES},
    {"search", " search-option ", SEARCH_OPTIONS, EXTREME_SEARCH_OPTIONS},
    {"search", " pipeline ", PIPELINES, EXTREME_PIPELINES},
    {"ft.hybrid", " vsim ", VSIMS, EXTREME_VSIMS},
    {"ft.hybrid", " fusion ", FUSIONS, EXTREME_FUSIONS},
    {"ft.hybrid", " vector ", "params 2 p {d}", "params 2 p {huge}|params 2 p {empty}"},
    {"search", " parameters ", "params 2 p {d} dialect 2|params 2 p {d} dialect 3|params 2 p {d}",
     "params 2 p {huge} dialect 2|params 2 p {empty} dialect 4|params 2 p {binary}"},
    {"ft.config", " option ", "timeout|default_dialect|minprefix|maxsearchresults|*",
     EXTREME_STRINGS},
    {"sort", " pattern ", "k*|k*->{d}|#|nosort", EXTREME_PATTERNS "|k*->|->*|*->*"},
    {"sort_ro", " pattern ", "k*|k*->{d}|#|nosort", EXTREME_PATTERNS "|k*->|->*|*->*"},
    {"function|restore", " serialized-value ", "{functions}", "{functions}{corrupt}|{payload}"},
    {"config|set", " parameter ", "{setting}|{setting}|maxmemory", EXTREME_STRINGS},
    {"config|set", " value ", INTEGERS "|KEA|allkeys-lru|volatile-ttl|1{d}mb", EXTREME_INTEGERS},
    {"config|get", " parameter ", "{setting}|*", EXTREME_PATTERNS},
    {NULL, " serialized-value ", "{payload}|{payload}{corrupt}", "{payload}{corrupt}|{binary}"},
    {NULL, " script ", "{script}", EXTREME_STRINGS "|#!lua|#!lua{space}flags={binary}"},
    {NULL, " sha1 ", "{sha1}", EXTREME_STRINGS},
    {NULL, " function ", "read|write|run", EXTREME_STRINGS},
    {NULL, " function-code ", "{library}", EXTREME_STRINGS "|{script}|{library}{binary}"},
    {NULL, " library-name library-name-pattern ", "lib", EXTREME_PATTERNS},
    {NULL, " channel shardchannel ", "c0|c1|__keyspace@0__:{key}|__pubsub__:c0", EXTREME_STRINGS},
    {NULL, " metadata old-metadata ", "|m{d}", EXTREME_STRINGS},
    {NULL, " client-id ", "{client}|{n}", EXTREME_INTEGERS},
    {NULL, " cursor ", "0|0|{d}|{n}", EXTREME_INTEGERS},
    {NULL, " db destination-db index1 index2 ", "0|0|1|15", EXTREME_INTEGERS "|16"},
    {NULL, " seconds ttl ", "{d}|{n}", EXTREME_INTEGERS "|{milliseconds}"},
    {NULL, " milliseconds ms ", "{d}|{n}|{n}000", EXTREME_INTEGERS},
    {NULL, " unix-time-seconds ", "{seconds}", EXTREME_INTEGERS},
    {NULL, " unix-time-milliseconds ", "{milliseconds}", EXTREME_INTEGERS},
    {NULL, " type ", "string|list|set|zset|hash|stream", EXTREME_STRINGS},
    {NULL, " command command-name ", "{command}", EXTREME_STRINGS},
    {NULL, " category categoryname ", "{category}", EXTREME_STRINGS},
    {NULL, " username ", "u0|u1|u1|u2|default", EXTREME_STRINGS},
    {NULL, " rule ",
     "on|on|off|nopass|>secret|reset|allkeys|~k*|~k{d}|%R~k1*|%W~*|resetkeys|&c0|allchannels|"
     "resetchannels|+@all|+@all|+@{category}|-@{category}|+{command}|-{command}|(~k1{space}+get)|"
     "clearselectors",
     EXTREME_STRINGS "|(|)|()|%|%R|~{huge}|#{long}|+|-@|<other|(+get"},
    {NULL, " user-line ", "user{space}u{d}{space}on{space}nopass{space}~k*{space}+@{category}",
     EXTREME_STRINGS "|user|user{space}default{space}("},
    {NULL, " setting ", "{setting}", EXTREME_STRINGS},
    {NULL, " victims ", "{victim}|{victim}{victim}", EXTREME_STRINGS},
};

/* Where the type decides between several meanings of a name. */
static const struct values lex_ranges = {.usual = LEX_RANGES, .extreme = EXTREME_STRINGS "|[|("};
static const struct values score_ranges = {.usual = SCORE_RANGES, .extreme = EXTREME_DOUBLES};
static const struct values timeouts = {.usual = "0|0.01|0.{n}|{d}", .extreme = EXTREME_DOUBLES};

static const struct values integers = {.usual = INTEGERS, .extreme = EXTREME_INTEGERS};
static const struct values doubles = {.usual = DOUBLES, .extreme = EXTREME_DOUBLES};
static const struct values strings = {.usual = STRINGS, .extreme = EXTREME_STRINGS};
static const struct values patterns = {.usual = PATTERNS, .extreme = EXTREME_PATTERNS};

static bool lists(const char *names, struct bytes name) {
    for (const char *at = names; (at = memmem(at, strlen(at), name.data, name.size)) != NULL; at++)
        if (at[-1] == ' ' && at[name.size] == ' ') return true;
    return false;
}

static const struct values *find_values(const struct argument_name *argument) {
    const struct command *command = argument->command;
    for (size_t i = 0; i < COUNT_OF(by_name); i++) {
        const char *scope = by_name[i].scope;
        bool in_scope = scope == NULL || strcmp(scope, command->name) == 0 ||
                        strcmp(scope, command->group) == 0;
        if (in_scope && lists(by_name[i].names, argument->name)) return &by_name[i];
    }
    bool is_range = lists(" min max ", argument->name);
    switch (argument->type) {
    case 'i':
    case 'u':
        return &integers;
    case 'd':
        if (lists(" timeout ", argument->name)) return &timeouts;
        return is_range ? &score_ranges : &doubles;
    case 'p':
        return &patterns;
    default:
        return is_range ? &lex_ranges : &strings;
    }
}

void value_add(struct generator *generator, const struct argument_name *argument, bool is_extreme,
               struct words *words) {
    const struct values *values = find_values(argument);
    template_words(generator, is_extreme ? values->extreme : values->usual, words);
}

void value_add_any(struct generator *generator, struct words *words) {
    static const struct values *const all[] = {&integers, &doubles, &strings, &patterns};
    template_words(generator, all[generator_below(generator, COUNT_OF(all))]->extreme, words);
}
