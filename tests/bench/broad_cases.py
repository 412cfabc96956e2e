"""The rows of the broad comparison (broad.py). The commands also train the profile-guided build (train.py).

Commands are words with spaces between them, and ";" separates the commands of one request. Each # stands for the
request's number, and each @ for another random one. Both have 12 digits. ACL categories keep their @. A row must
cost the same however often it has run, so a command that removes something is paired with one that adds it."""
from typing import NamedTuple

REDIS, VALKEY = "Redis", "Valkey"
NUMBERS = 10_000
SPACE = "␣"  # stands for a space within a word


class Load(NamedTuple):
    clients: int
    pipeline: int
    appendfsync: str = "everysec"  # of the peers; Hamok syncs every write


PIPELINED, UNPIPELINED, LONE = Load(50, 16), Load(50, 1), Load(1, 1, "always")
HEAVY = Load(4, 16)  # for requests that take more than about 20 µs
SLOW = Load(1, 4)    # and for those that visit 10,000 elements


class Case(NamedTuple):
    name: str
    request: str
    setup: tuple = ()          # pairs of a count and a command that is repeated so often, with # counting up
    load: Load = PIPELINED
    numbers: int = NUMBERS     # the numbers are below this one
    peers: tuple = (REDIS, VALKEY)
    settings: tuple = ()       # pairs for CONFIG SET
    idle_clients: int = 0
    raw_protocol: int = 0      # 2 or 3, for replies that `mix` cannot parse: RESP3, or deeply nested ones
    users: int = 0             # with the names user:#
    subscribers: int = 0       # of the channel `news`
    scripts: int = 0           # that are loaded; <sha> in the request names a random one
    may_be_empty: bool = False  # Otherwise, a last reply such as nil or 0 shows that the row has missed its data.
    reason: str = ""           # why the design makes it cost more than the peers


class Data(NamedTuple):
    """`keys` keys of `elements` elements each. Sending `request` with the numbers below `requests` creates them."""
    kind: str
    elements: int
    keys: int
    request: str
    requests: int
    peers: tuple = (REDIS, VALKEY)
    reason: str = ""
    is_connections: bool = False  # Each request has a connection of its own instead, which stays open.

    @property
    def name(self):
        if self.is_connections:
            return f"Memory of {self.kind}"
        return f"Memory of {self.kind}, {self.elements:,} element{'s' * (self.elements > 1)}"


VALUE, KIB, LARGE = "v" * 32, "v" * 1024, "v" * 65536
HUGE = (("256 KiB", 4 * LARGE, Load(4, 4)), ("2 MiB", 32 * LARGE, Load(4, 1)))
DIGEST = "05c891635620db97"  # of VALUE
FAR_S = 4_000_000_000  # a Unix time
SYNC = "Hamok syncs before it replies, and the peers once a second"
USERS_SYNC = "Hamok syncs each change of users, and the peers keep it in memory"
USER_RULES = "on >password:@ ~tenant:#:* +@read +@write -@dangerous"


def numbered(element, count):
    return " ".join(element.format(n) for n in range(count))


def sized(name, request, add, sizes=(10, NUMBERS), **fields):
    """A row for each size of the key `key`. `add` adds an element to it, and # in `request` names an existing one."""
    return [Case(f"{name}, {size:,} elements", request, ((size, add),), numbers=size, **fields) for size in sizes]


def whole(name, request, add, **fields):
    """Like sized(), for a command that visits every element."""
    return [*sized(name, request, add, (10, 100), **fields),
            *sized(name, request, add, (NUMBERS,), load=SLOW, **fields)]


def combining(name, request, add):
    """Rows for a command that reads the keys `one` and `two`, which share half of their elements."""
    return [Case(f"{name}, {size:,} elements", request,
                 ((size, add.format("one")), (size // 2, add.format("two"))), load)
            for size, load in ((10, PIPELINED), (100, HEAVY), (NUMBERS, SLOW))]


def strings(value=VALUE, count=NUMBERS):
    return ((count, f"SET key:# {value}"),)


EXPIRING = strings(f"{VALUE} EX 3600")
STRINGS = [
    *(Case(f"{command}, {size}", request.format(value), strings(value, count), load, count)
      for command, request in (("GET", "GET key:#"), ("SET", "SET key:# {}"))
      for size, value, count, load in (("32 bytes", VALUE, NUMBERS, PIPELINED), ("1 KiB", KIB, 1000, PIPELINED),
                                       ("64 KiB", LARGE, 10, HEAVY))),
    *(Case(f"SET, {size}", f"SET key:# {value}", load=load, numbers=10, reason=SYNC) for size, value, load in HUGE),
    Case("GET, no pipeline", "GET key:#", strings(), UNPIPELINED),
    Case("GET, one client", "GET key:#", strings(), LONE),
    Case("GET, missing key", "GET missing:#", may_be_empty=True),
    Case("SET, no pipeline", f"SET key:# {VALUE}", strings(), UNPIPELINED, reason=SYNC),
    Case("SET, one client", f"SET key:# {VALUE}", strings(), LONE),
    Case("SET, new key", f"SET key:# {VALUE}", numbers=10**11),
    Case("SET with eviction", f"SET new:# {8 * VALUE}", strings(8 * VALUE, 40_000), numbers=10**11,
         settings=(("maxmemory-policy", "allkeys-lru"), ("maxmemory", "10mb"))),
    Case("SET EX", f"SET key:# {VALUE} EX 3600", EXPIRING),
    Case("SET NX, existing key", f"SET key:# {VALUE} NX", strings(), may_be_empty=True),
    Case("SET GET", f"SET key:# {VALUE} GET", strings()),
    Case("SET IFEQ", f"SET key:# {VALUE} IFEQ {VALUE}", strings()),
    Case("SET IFDEQ", f"SET key:# {VALUE} IFDEQ {DIGEST}", strings(), peers=(REDIS,)),
    Case("SET and GETDEL", f"SET key:# {VALUE}; GETDEL key:#"),
    Case("SET and DELEX", f"SET key:# {VALUE}; DELEX key:# IFEQ {VALUE}", peers=(REDIS,)),
    Case("SET and DELIFEQ", f"SET key:# {VALUE}; DELIFEQ key:# {VALUE}", peers=(VALKEY,)),
    Case("SET and APPEND", f"SET key:# {VALUE}; APPEND key:# {VALUE}", strings()),
    Case("GETEX", "GETEX key:# EX 3600", EXPIRING),
    *(Case(f"MGET, {count} keys", "MGET" + count * " key:@", strings(), load)
      for count, load in ((10, PIPELINED), (100, HEAVY))),
    *(Case(f"MSET, {count} keys", "MSET" + count * f" key:@ {VALUE}", strings(), load)
      for count, load in ((10, PIPELINED), (100, HEAVY))),
    Case("MSETEX", "MSETEX 3" + 3 * f" key:@ {VALUE}" + " EX 3600", EXPIRING),
    Case("INCR", "INCR key:#", strings("1")),
    Case("INCRBYFLOAT", "INCRBYFLOAT key:# 0.1", strings("1")),
    Case("INCREX", "INCREX key:# BYINT 1 UBOUND 1000000 EX 3600", strings("1"), peers=(REDIS,)),
    Case("STRLEN", "STRLEN key:#", strings()),
    Case("DIGEST", "DIGEST key:#", strings(), peers=(REDIS,)),
    Case("GETRANGE, 64 KiB", "GETRANGE key:# 1000 1099", strings(LARGE, 10), numbers=10),
    Case("SETRANGE, 64 KiB", f"SETRANGE key:# 1000 {VALUE}", strings(LARGE, 10), numbers=10),
]

HSET, RPUSH, SADD, INTEGERS = f"HSET key f:# {VALUE}", "RPUSH key item:#", "SADD key m:#", "SADD key 1#"
ZADD, XADD = "ZADD key #.37 m:#", "XADD key 1#-1 job #"

KEYS = [
    Case("EXISTS", "EXISTS key:#", strings()),
    Case("TYPE", "TYPE key:#", strings()),
    Case("SET and DEL", f"SET key:# {VALUE}; DEL key:#"),
    Case("SET and UNLINK", f"SET key:# {VALUE}; UNLINK key:#"),
    Case("EXPIRE", "EXPIRE key:# 3600", EXPIRING),
    Case("EXPIRE and PERSIST", "EXPIRE key:# 3600; PERSIST key:#", strings()),
    Case("TTL", "TTL key:#", EXPIRING),
    Case("RENAME", "RENAME key:# other; RENAME other key:#", strings(), Load(1, 256)),
    Case("RANDOMKEY", "RANDOMKEY", strings()),
    Case("SCAN of 100 keys", "SCAN 0 COUNT 100", strings(), HEAVY),
    Case("KEYS among 10,000", "KEYS key:*00", strings(), SLOW),
    Case("OBJECT ENCODING", "OBJECT ENCODING key:#", strings()),
    Case("MEMORY USAGE", "MEMORY USAGE key:#", strings()),
    *whole("COPY of a hash", "COPY key other REPLACE", HSET, reason="Counting its work visits every field"),
    *whole("DUMP of a hash", "DUMP key", HSET,
           reason="The compressor's table is cleared each time, so that all nodes give the same bytes"),
    *whole("SORT", "SORT key LIMIT 0 10", "LPUSH key #"),
]

SESSIONS = ((NUMBERS, f"HSET key:# user # token {VALUE} theme dark visits 1"),
            (NUMBERS, "HEXPIRE key:# 3600 FIELDS 1 token"))
HSETEX = f"HSETEX key EX 3600 FIELDS 1 f:# {VALUE}"
HASHES = [
    *sized("HGET", "HGET key f:#", HSET, (10, 100, NUMBERS)),
    *sized("HSET", HSET, HSET, (10, 100, NUMBERS), may_be_empty=True),
    *sized("HSET and HDEL", f"HSET key new:# {VALUE}; HDEL key new:#", HSET),
    *sized("HMGET", "HMGET key" + 5 * " f:@", HSET),
    *sized("HINCRBY", "HINCRBY key f:# 1", "HSET key f:# 1"),
    *sized("HEXISTS", "HEXISTS key f:#", HSET),
    *sized("HRANDFIELD", "HRANDFIELD key", HSET),
    *sized("HSCAN", "HSCAN key 0", HSET),
    *whole("HGETALL", "HGETALL key", HSET),
    *sized("HKEYS", "HKEYS key", HSET, (100,)),
    *sized("HVALS", "HVALS key", HSET, (100,)),
    *sized("HLEN", "HLEN key", HSET, (100,)),
    Case("HSET of 10 fields and DEL", f"HSET key:# {numbered('f:{} ' + VALUE, 10)}; DEL key:#"),
    Case("HEXPIRE, many hashes", "HEXPIRE key:# 3600 FIELDS 1 token", SESSIONS),
    *sized("HEXPIRE and HPERSIST", "HEXPIRE key 3600 FIELDS 1 f:#; HPERSIST key FIELDS 1 f:#", HSET),
    *sized("HTTL", "HTTL key FIELDS 1 f:#", HSETEX),
    *sized("HGETEX", "HGETEX key EX 3600 FIELDS 1 f:#", HSETEX),
    *sized("HSETEX", HSETEX, HSETEX),
    *sized("HSET and HGETDEL", f"HSET key new:# {VALUE}; HGETDEL key FIELDS 1 new:#", HSET),
]

LISTS = [
    *sized("RPUSH and LPOP", f"{RPUSH}; LPOP key", RPUSH),
    *sized("LPUSH and BRPOP", "LPUSH key item:#; BRPOP key 1", RPUSH),
    *sized("LPUSH and LTRIM", "LPUSH key item:#; LTRIM key 0 99", RPUSH, (100,)),
    Case("RPUSH and LPOP, 1 KiB", f"RPUSH key {KIB}; LPOP key", ((100, f"RPUSH key {KIB}"),)),
    *(Case(f"RPUSH and LTRIM, {size}", f"RPUSH key {value}; LTRIM key -10 -1", load=load, reason=SYNC)
      for size, value, load in (("64 KiB", LARGE, HEAVY), *HUGE)),
    Case("RPUSH and LPOP of 100 integers", f"RPUSH key {numbered('1700000000{:03d}', 100)}; LPOP key 100", load=HEAVY),
    *(Case(f"{name}, 1,000 integers", request, ((1000, "RPUSH key 1#"),), HEAVY, 1000, may_be_empty=True)
      for name, request in (("LRANGE", "LRANGE key 0 -1"), ("LPOS", "LPOS key 1#"))),
    Case("RPUSH and LPOP of 100", f"RPUSH key {numbered('item:{}', 100)}; LPOP key 100", ((NUMBERS, RPUSH),), HEAVY),
    *sized("LMOVE", "LMOVE key key LEFT RIGHT", RPUSH),
    *sized("LINDEX", "LINDEX key 5", RPUSH),
    *sized("LSET", "LSET key 5 item:#", RPUSH),
    *sized("LLEN", "LLEN key", RPUSH, (100,)),
    *whole("LRANGE", "LRANGE key 0 -1", RPUSH),
    *whole("LPOS", "LPOS key item:#", RPUSH, may_be_empty=True),
    *whole("LINSERT and LREM", "LINSERT key AFTER item:# new; LREM key 1 new", RPUSH),
]

SETS = [
    *sized("SISMEMBER", "SISMEMBER key m:#", SADD, (10, 100, NUMBERS)),
    *sized("SISMEMBER of integers", "SISMEMBER key 1#", INTEGERS, (100,)),
    *sized("SMISMEMBER", "SMISMEMBER key" + 5 * " m:@", SADD),
    *sized("SADD and SREM", "SADD key new:#; SREM key new:#", SADD, (10, 100, NUMBERS)),
    *sized("SADD and SREM of integers", "SADD key 2#; SREM key 2#", INTEGERS, (100,)),
    Case("SADD and SPOP", "SADD key new:#; SPOP key", ((NUMBERS, SADD),), numbers=10**11),
    Case("SADD of 10 members and DEL", f"SADD key:# {numbered('m:{}', 10)}; DEL key:#"),
    *sized("SRANDMEMBER", "SRANDMEMBER key", SADD),
    *sized("SCARD", "SCARD key", SADD, (100,)),
    *sized("SSCAN", "SSCAN key 0", SADD),
    *whole("SMEMBERS", "SMEMBERS key", SADD),
    *sized("SMEMBERS of integers", "SMEMBERS key", INTEGERS, (100,)),
    *combining("SINTER", "SINTER one two", "SADD {} m:#"),
    *combining("SINTER of integers", "SINTER one two", "SADD {} 1#"),
    *combining("SUNION", "SUNION one two", "SADD {} m:#"),
    *combining("SDIFF", "SDIFF one two", "SADD {} m:#"),
    *combining("SUNIONSTORE", "SUNIONSTORE result one two", "SADD {} m:#"),
]

SORTED_SETS = [
    *sized("ZADD", "ZADD key @ m:#", ZADD, (10, 100, NUMBERS), may_be_empty=True),
    *sized("ZADD and ZREM", "ZADD key # new:#; ZREM key new:#", ZADD),
    *sized("ZADD and ZPOPMIN", "ZADD key -1 new:#; ZPOPMIN key", ZADD),
    *sized("ZADD and ZREMRANGEBYSCORE", "ZADD key -1 new:#; ZREMRANGEBYSCORE key -inf -1", ZADD),
    *sized("ZINCRBY", "ZINCRBY key 1 m:#", ZADD),
    *sized("ZSCORE", "ZSCORE key m:#", ZADD),
    *sized("ZRANK", "ZREVRANK key m:#", ZADD),
    *sized("ZCOUNT", "ZCOUNT key # +inf", ZADD),
    *sized("ZCARD", "ZCARD key", ZADD, (100,)),
    *sized("ZRANGE BYSCORE", "ZRANGE key # +inf BYSCORE LIMIT 0 10", ZADD),
    *sized("ZRANGE BYLEX", "ZRANGE key [m:# + BYLEX LIMIT 0 10", "ZADD key 0 m:#"),
    *sized("ZSCAN", "ZSCAN key 0", ZADD),
    *whole("ZRANGE", "ZRANGE key 0 -1", ZADD),
    *sized("ZRANGE WITHSCORES, integers", "ZRANGE key 0 99 WITHSCORES", "ZADD key # m:#", (100, NUMBERS), load=HEAVY),
    *sized("ZRANGE WITHSCORES, fractions", "ZRANGE key 0 99 WITHSCORES", ZADD, (100, NUMBERS), load=HEAVY),
    *combining("ZUNIONSTORE", "ZUNIONSTORE result 2 one two", "ZADD {} # m:#"),
    *combining("ZINTERSTORE", "ZINTERSTORE result 2 one two", "ZADD {} # m:#"),
]

GROUP = ((NUMBERS, XADD), (1, "XGROUP CREATE key group 0"),
         (NUMBERS // 100, "XREADGROUP GROUP group one COUNT 100 STREAMS key >"))
READ_NEW = "XADD key MAXLEN ~ 10000 * job #; XREADGROUP GROUP group one COUNT 1 NOACK STREAMS key >"
STREAMS = [
    Case("XADD", "XADD key * name value other #"),
    Case("XADD MAXLEN, 1 KiB", f"XADD key MAXLEN ~ 1000 * job {KIB}"),
    Case("XADD IDMPAUTO", "XADD key IDMPAUTO producer * job #", numbers=10**11, peers=(REDIS,)),
    Case("XADD and XREADGROUP", READ_NEW, GROUP),
    Case("XCLAIM and XACK", "XCLAIM key group two 0 1#-1 FORCE JUSTID; XACK key group 1#-1", GROUP),
    Case("XAUTOCLAIM of 10", "XAUTOCLAIM key group two 0 1#-1 COUNT 10", GROUP, HEAVY),
    Case("XNACK", "XNACK key group FAIL IDS 1 1#-1", GROUP, peers=(REDIS,)),
    Case("XPENDING of 10", "XPENDING key group 1#-1 + 10", GROUP),
    *sized("XLEN", "XLEN key", XADD, (100,)),
    *sized("XREAD of 10", "XREAD COUNT 10 STREAMS key 1#-0", XADD),
    *sized("XREVRANGE of 1", "XREVRANGE key + - COUNT 1", XADD),
    *whole("XRANGE", "XRANGE key - +", XADD),
    *sized("XINFO STREAM", "XINFO STREAM key", XADD, (10, 10 * NUMBERS)),
    Case("XINFO GROUPS", "XINFO GROUPS key", GROUP),
]


def bitmaps(size):
    """`a` and `b` have bits throughout, and `last` has only its last one."""
    return (*((1, f"SETRANGE {key} {at} {key * min(size, 65536)}") for key in "ab" for at in range(0, size, 65536)),
            (1, f"SETBIT last {8 * size - 1} 1"))


def counters(count):
    """Seven HyperLogLogs. With 100 they are sparse, and with 10,000 dense."""
    return tuple((count // 100, f"PFADD key:{key} {numbered(f'{key}:#:{{}}', 100)}") for key in range(7))


SEVEN = numbered("key:{}", 7)
PLACES = tuple((1, "GEOADD key " + " ".join(f"{12.5 + x * 0.03:.2f} {36.7 + y * 0.015:.3f} p:{100 * y + x:012d}"
                                            for x in range(100))) for y in range(100))
OTHER_TYPES = [
    Case("SETBIT to 1 and 0", "SETBIT a 1000 1; SETBIT a 1000 0", bitmaps(1024)),
    Case("GETBIT", "GETBIT a 1", bitmaps(1024)),
    Case("BITFIELD", "BITFIELD a INCRBY u8 800 1 GET u16 16", bitmaps(1024)),
    *(Case(f"{name}, {size}", request, bitmaps(count), load)
      for name, request in (("BITCOUNT", "BITCOUNT a"), ("BITPOS", "BITPOS last 1"), ("BITOP", "BITOP AND result a b"))
      for size, count, load in (("1 KiB", 1024, PIPELINED), ("1 MiB", 1 << 20, HEAVY))),
    *(Case(f"{name}, {form}", request, counters(count), load, numbers, may_be_empty=name.startswith("PFADD"),
           reason="" if name.startswith("PFCOUNT") else SYNC)
      for form, count, numbers in (("sparse", 100, 100), ("sparse and full", 1000, 500), ("dense", NUMBERS, 10**11))
      for name, request, load in (("PFADD", "PFADD key:0 #", PIPELINED), ("PFCOUNT", "PFCOUNT key:0", PIPELINED),
                                  ("PFADD without a pipeline", "PFADD key:0 #", UNPIPELINED),
                                  ("PFADD and PFCOUNT", "PFADD key:0 #; PFCOUNT key:0", HEAVY),
                                  ("PFCOUNT of 7 keys", f"PFCOUNT {SEVEN}", HEAVY),
                                  ("PFMERGE of 2 keys", "PFMERGE result key:0 key:1", HEAVY),
                                  ("PFMERGE of 7 keys", f"PFMERGE result {SEVEN}", HEAVY))),
    Case("PFADD, new keys", "PFADD key:# @ @ @", numbers=10**11),
    Case("GEOADD and ZREM", "GEOADD key 13.36 38.11 new:#; ZREM key new:#", PLACES),
    Case("GEOPOS", "GEOPOS key p:#", PLACES,
         reason="The C library prints Redis 7.0's 17 decimals, and Redis 8 prints fewer"),
    Case("GEODIST", "GEODIST key p:# p:@", PLACES),
    Case("GEOSEARCH", "GEOSEARCH key FROMLONLAT 14 37.5 BYRADIUS 10 km ASC", PLACES, HEAVY),
]

HELPER = """
local function step_{n}(prefix, id, options)
    --[[ Moves a job on if all that it depends on is done. ]]
    local key = prefix .. ':' .. id
    local parent = redis.call('hget', key, 'parent:{n}')
    if parent and options and options.fail_parent_{n} then
        for index, sibling in ipairs(redis.call('smembers', parent .. ':dependencies')) do
            redis.call('zadd', prefix .. ':failed:{n}', index, sibling)
        end
    end
    return redis.call('scard', key .. ':waiting') > {n}
end"""


def script(mark):
    """3 KB, as a library's scripts are: helpers, of which a call uses few. It reads its key."""
    helpers = "".join(HELPER.format(n=n) for n in range(6))
    return f"{helpers} return redis.call('get', KEYS[1]) or '{mark}'".replace("\n", " ").replace(" ", SPACE)


SYNC_ALONE = "Hamok syncs a subscription, and the peers do not store it"
SUBSCRIBE = "SUBSCRIBE reply:#; UNSUBSCRIBE reply:#"
SERVER = [
    Case("PING", "PING"),
    Case("PUBLISH, no subscriber", f"PUBLISH news {VALUE}", may_be_empty=True),
    Case("PUBLISH, 1 subscriber", f"PUBLISH news {VALUE}", subscribers=1),
    Case("PUBLISH, 10 subscribers", f"PUBLISH news {VALUE}", subscribers=10),
    Case("PUBLISH, one client", f"PUBLISH news {VALUE}", load=LONE, subscribers=1,
         reason="Hamok first polls the other clients, so that no message overtakes an earlier write"),
    Case("SUBSCRIBE and UNSUBSCRIBE", SUBSCRIBE),
    Case("SUBSCRIBE and UNSUBSCRIBE, no pipeline", SUBSCRIBE, load=UNPIPELINED, reason=SYNC_ALONE),
    Case("SUBSCRIBE and UNSUBSCRIBE, one client", SUBSCRIBE, load=LONE, reason=SYNC_ALONE),
    Case("MULTI of reads", "MULTI; GET key:#; TTL key:#; EXEC", EXPIRING),
    Case("MULTI of writes", "MULTI; INCR key:#; EXPIRE key:# 3600; EXEC", strings("1")),
    Case("WATCH and UNWATCH", "WATCH key:#; UNWATCH", strings()),
    Case("EVAL of a GET", "EVAL return(redis.call('get',KEYS[1])) 1 key:#", strings()),
    Case("EVAL of a SET", f"EVAL return(redis.call('set',KEYS[1],ARGV[1])) 1 key:# {VALUE}", strings()),
    *sized("EVAL of an HGETALL", "EVAL return(cjson.encode(redis.call('hgetall',KEYS[1]))) 1 key", HSET, (10,)),
    Case("EVAL of a new text", "EVAL return(redis.call('get',KEYS[1])or'@') 1 key:#", strings(), numbers=10**11),
    Case("EVAL of a new text, 3 KB", f"EVAL {script('@')} 1 key:#", strings(), HEAVY, numbers=10**11),
    *(Case(f"EVALSHA among {count:,} scripts of 3 KB", "EVALSHA <sha> 1 key:#", strings(), scripts=count)
      for count in (300, 3000, 30_000)),
    Case("DBSIZE", "DBSIZE", strings()),
    Case("SELECT", "SELECT 0"),
    Case("TIME", "TIME"),
    Case("HELLO", "HELLO 2"),
    Case("CLIENT SETNAME", "CLIENT SETNAME name:#"),
    Case("CLIENT INFO", "CLIENT INFO"),
    Case("CLIENT LIST, 100 clients", "CLIENT LIST", load=LONE, idle_clients=100),
    Case("CONFIG GET of one name", "CONFIG GET maxmemory"),
    Case("COMMAND INFO", "COMMAND INFO get"),
    *(Case(f"{request}, RESP{protocol}", request, load=SLOW, raw_protocol=protocol)
      for request in ("COMMAND", "COMMAND DOCS") for protocol in (2, 3)),
    Case("COMMAND COUNT", "COMMAND COUNT"),
    *(Case(f"ACL SETUSER, {name}", f"ACL SETUSER user:# reset {USER_RULES}", load=load, numbers=users, users=users,
           idle_clients=clients, reason=USERS_SYNC)
      for name, load, users, clients in (("5,000 users", UNPIPELINED, 5000, 0), ("5,000 clients", UNPIPELINED, 10, 5000),
                                         ("5,000 users, one client", LONE, 5000, 0))),
    Case("ACL SETUSER and ACL SAVE, 5,000 users", f"ACL SETUSER user:# reset {USER_RULES}; ACL SAVE", load=LONE,
         numbers=5000, users=5000, reason="Hamok also records a hash of each line, to detect later edits of the file"),
    Case("INFO", "INFO", load=LONE),
    Case("INFO, 5,000 clients", "INFO", load=LONE, idle_clients=5000),
    *(Case(f"INFO {section}", f"INFO {section}", load=LONE) for section in ("server", "memory", "replication")),
]

COMMANDS = [*STRINGS, *KEYS, *HASHES, *LISTS, *SETS, *SORTED_SETS, *STREAMS, *OTHER_TYPES, *SERVER]

# The number of keys for each number of elements.
KEY_COUNTS = {1: 200_000, 10: 50_000, 100: 10_000, 500_000: 1}


def collection(kind, add, element, **fields):
    """A row for each size. In `element`, each {} stands for a number of 14 digits."""
    def request(key, count, digits):
        return add.format(key=key, count=count, elements=numbered(element.replace("{}", digits), count))

    return [Data(kind, size, keys, request("key:#", size, "1{0:013d}"), keys, **fields) if keys > 1
            else Data(kind, size, keys, request("key", 10, "1#{0}"), size // 10, **fields)
            for size, keys in KEY_COUNTS.items()]


MEMORY = [
    *(Data(f"strings, {kind}{ttl_name}", 1, 400_000, f"SET key:# {value}{ttl}", 400_000)
      for kind, value in (("integers", "1#"), ("32 bytes", VALUE), ("180 bytes", "v" * 180))
      for ttl_name, ttl in (("", ""), (", with a TTL", " EX 86400"))),
    *collection("hashes", "HSET {key} {elements}", "f:{} v:{}"),
    *collection("hashes with field TTLs", f"HSETEX {{key}} EXAT {FAR_S} FIELDS {{count}} {{elements}}", "f:{} v:{}"),
    *collection("hashes with 100-byte values", "HSET {key} {elements}", "f:{} " + "v" * 100,
                reason="A long value needs a table, which takes over 200 bytes even for one field"),
    *collection("lists", "RPUSH {key} {elements}", "i:{}"),
    *collection("lists of integers", "RPUSH {key} {elements}", "{}"),
    *(Data(f"lists of {size}-digit integers", 100, 10_000, "RPUSH key:#" + 100 * f" {size * '7'}", 10_000)
      for size in (2, 6, 9)),
    *collection("sets", "SADD {key} {elements}", "m:{}"),
    *collection("sets of integers", "SADD {key} {elements}", "{}"),
    *collection("sorted sets", "ZADD {key} {elements}", "{} m:{}"),
    *(Data("streams", size, keys, "; ".join(min(size, 100) * [f"XADD key{':#' * (keys > 1)} * field valu@"]),
           keys if keys > 1 else size // 100) for size, keys in KEY_COUNTS.items()),
    *(Data(f"idle connections{name}", 1, 5000, request, 5000, is_connections=True,
           reason="A connection has the state of every feature in one block")
      for name, request in (("", ""), (" after a command", "GET key"), (" after a write", f"SET key {VALUE}"))),
]
