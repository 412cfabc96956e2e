"""The commands whose results the recorded files hold. A command that one server lacks is marked with the other."""
from harness import corpus

YEAR_2100_MS = 4102444800000
LONG_S = 2000000000  # a TTL that does not end while the recordings are in use


def numbered(pattern, count):
    return " ".join(pattern.format(i) for i in range(count))


# Every type in every encoding. The server runs with small limits, so that few elements reach the large encodings.
LIMITS = ["hash-max-listpack-entries 8", "set-max-intset-entries 8", "set-max-listpack-entries 8",
          "zset-max-listpack-entries 8", "list-max-listpack-size 4", "stream-node-max-entries 4"]
DATA = f"""
SET string:text hello
SET string:empty ""
SET string:binary "\\x00\\xff\\r\\n"
MSET string:int8 -7 string:int16 300 string:int32 70000 string:int64 5000000000
SET string:compressed {"abc" * 40}
SET string:expiring value PXAT {YEAR_2100_MS}
SETBIT bitmap 100 1
PFADD hyperloglog a b c
RPUSH list:packed a 1 -4096
RPUSH list:nodes {numbered("e{0}", 10)}
SADD set:integers 1 -2 70000
SADD set:packed a b 3
SADD set:table {numbered("m{0}", 10)}
ZADD zset:packed 0.1 a -inf b 1e17 c
ZADD zset:tree {numbered("{0}.5 m{0}", 10)}
GEOADD geo 13.361389 38.115556 palermo
HSET hash:packed a 1 b two
HSET hash:table {numbered("f{0} v{0}", 10)}

HSET expiry:packed a 1 b 2 c 3 d 4
HPEXPIREAT expiry:packed {YEAR_2100_MS + 7} FIELDS 1 a
HPEXPIREAT expiry:packed {YEAR_2100_MS} FIELDS 1 c
HSET expiry:table {numbered("f{0} v{0}", 10)}
HPEXPIREAT expiry:table {YEAR_2100_MS + 500} FIELDS 2 f7 f2
HEXPIRE expiry:table {LONG_S} FIELDS 1 f4
PEXPIREAT expiry:table {YEAR_2100_MS + 9000}
HSETEX expiry:all PXAT {YEAR_2100_MS} FIELDS 2 a 1 b 2
HSETEX expiry:persisted PXAT {YEAR_2100_MS} FIELDS 1 a 1
HPERSIST expiry:persisted FIELDS 1 a

{"".join(f"XADD stream:groups {i}-1 field {i}{chr(10)}" for i in range(1, 11))}
XADD stream:groups 11-0 other x more y
XDEL stream:groups 5-1
XGROUP CREATE stream:groups readers 0
XGROUP CREATE stream:groups idle $
XGROUP CREATECONSUMER stream:groups idle nobody
XREADGROUP GROUP readers alice COUNT 3 STREAMS stream:groups >
XREADGROUP GROUP readers bob COUNT 1 STREAMS stream:groups >
XACK stream:groups readers 1-1
XGROUP CREATE stream:empty group $ MKSTREAM
redis: XADD stream:nacked 1-0 a 1
redis: XADD stream:nacked 2-0 a 2
redis: XADD stream:nacked 3-0 a 3
redis: XGROUP CREATE stream:nacked group 0
redis: XREADGROUP GROUP group alice STREAMS stream:nacked >
redis: XNACK stream:nacked group FAIL IDS 1 2-0
redis: XADD stream:idempotent 1-0 a 1
redis: XCFGSET stream:idempotent IDMP-DURATION 86400 IDMP-MAXSIZE 50
redis: XADD stream:idempotent IDMP producer first * a 2

FUNCTION LOAD "#!lua name=library\\nredis.register_function('answer', function() return 42 end)"
SELECT 5
HSETEX other:database PXAT {YEAR_2100_MS} FIELDS 1 a 1
SELECT 0
"""

# The newer commands, which follow the base of the AOF in the form in which each server logs them.
CHANGES = f"""
MSET set:ifeq old set:ifne old set:digest old delete:if old delete:plain old
SET set:ifeq new IFEQ old EX {LONG_S}
redis: SET set:ifne new IFNE other GET
redis: SET set:digest new IFDNE 0000000000000000
redis: DELEX delete:if IFEQ old
redis: DELEX delete:plain
valkey: DELIFEQ delete:if old
MSETEX 2 msetex:a 1 msetex:b 2 EX {LONG_S}
MSETEX 2 msetex:a 3 msetex:b 4 XX KEEPTTL
MSETEX 1 msetex:c 5 NX
redis: INCREX increx:integer BYINT 5 EX {LONG_S}
redis: INCREX increx:integer BYINT 2
redis: INCREX increx:float BYFLOAT 0.25

HSET hash:changed {numbered("f{0} {0}", 8)}
HEXPIRE hash:changed {LONG_S} FIELDS 4 f0 f1 f2 missing
HPEXPIRE hash:changed {LONG_S}999 GT FIELDS 2 f1 f3
HEXPIREAT hash:changed {YEAR_2100_MS // 1000} NX FIELDS 2 f0 f3
HPERSIST hash:changed FIELDS 1 f2
HINCRBY hash:changed f0 1
HINCRBYFLOAT hash:changed f1 0.5
HINCRBYFLOAT hash:changed f2 0.5
HGETEX hash:changed EX {LONG_S} FIELDS 1 f4
HGETEX hash:changed PERSIST FIELDS 1 f3
HGETDEL hash:changed FIELDS 2 f5 missing
HPEXPIREAT hash:changed 1 FIELDS 1 f6
HSETEX hash:changed FXX KEEPTTL FIELDS 1 f4 kept
HSETEX hash:changed FNX EX {LONG_S} FIELDS 1 f8 new
HSETEX hash:changed PXAT 1 FIELDS 1 f7 gone
HSETEX expiry:all FIELDS 1 a cleared
valkey: HSETEX fields:nx NX EX {LONG_S} FIELDS 1 a 1
COPY expiry:packed expiry:copy
MULTI
HSETEX in:transaction EX {LONG_S} FIELDS 1 a 1
EVAL "redis.call('hset', KEYS[1], 'b', 2) return redis.call('hexpire', KEYS[1], {LONG_S}, 'FIELDS', 1, 'b')" 1 in:script
EXEC

MSET bits:a "\\x0f\\xf0" bits:b "\\x3c"
redis: BITOP DIFF bits:diff bits:a bits:b
redis: BITOP ONE bits:one bits:a bits:b
redis: ZUNIONSTORE zset:counted 2 zset:packed zset:tree AGGREGATE COUNT
valkey: GEOSEARCHSTORE geo:polygon geo BYPOLYGON 3 10 35 16 35 13 42

{"".join(f"XADD stream:changed {i}-0 field {i}{chr(10)}" for i in range(1, 13))}
XGROUP CREATE stream:changed group 0
XREADGROUP GROUP group alice COUNT 10 STREAMS stream:changed >
XADD stream:changed MAXLEN ~ 9 LIMIT 100 13-0 field 13
XAUTOCLAIM stream:changed group bob 0 9-0 COUNT 1
redis: XADD stream:changed DELREF MINID 6 14-0 field 14
XACK stream:changed group 6-0
redis: XTRIM stream:changed MAXLEN 7 ACKED
redis: XDELEX stream:changed DELREF IDS 1 7-0
redis: XACKDEL stream:changed group ACKED IDS 1 8-0
redis: XNACK stream:changed group SILENT IDS 1 10-0
redis: XREADGROUP GROUP group carol COUNT 1 CLAIM 0 STREAMS stream:changed >
redis: XNACK stream:changed group FATAL IDS 1 9-0
redis: XTRIM stream:changed MAXLEN 5 KEEPREF
XREADGROUP GROUP group alice COUNT 1 STREAMS stream:changed >
XCLAIM stream:changed group dave 0 2-0
XGROUP DELCONSUMER stream:changed group bob
redis: XADD stream:idempotent IDMP producer second * a 4
redis: XADD stream:idempotent IDMPAUTO producer * a 3
"""

# Values that Hamok cannot hold, by the name of their dump.
UNSUPPORTED = {"array.rdb": "ARSET unsupported 0 x", "vector-set.rdb": "VADD unsupported VALUES 2 1 2 element"}

USERS = """
ACL SETUSER app on >secret ~app:* &events:* +@read +@hash -hexpire +hsetex -@dangerous (+get ~shared:*)
ACL SETUSER disabled
ACL SETUSER monitor on nopass +client|no-touch +client|setinfo +waitaof +cluster|myshardid +cluster|slot-stats
redis: ACL SETUSER newer on nopass ~* +@all -@array +arget -vadd -hotkeys -hotkeys|get -trimslots -delex -xnack
valkey: ACL SETUSER newer on nopass ~* +@all -clusterscan -client|import-source -commandlog -delifeq -script|show
"""


def commands(text, server):
    """The commands of `text` for "redis" or "valkey", as lists of words."""
    for line in filter(None, text.splitlines()):
        first, _, rest = line.partition(" ")
        if not first.endswith(":"):
            yield corpus.split_words(line)
        elif first == server + ":":
            yield corpus.split_words(rest)
