"""The commands that newer.py measures, with the data that each one needs."""
import dataclasses

REDIS, VALKEY = "Redis 8", "Valkey 9"
NUMBERS = 10_000


@dataclasses.dataclass
class Case:
    """In `command`, each # is a random number below `numbers`.

    `setup` lists pairs of a count and a command that is repeated so often, with # counting up."""
    name: str
    command: str
    setup: list
    server: str = REDIS
    requests: int = 40_000
    numbers: int = NUMBERS
    consumes: bool = False  # The data is loaded again before each run.


def consuming(name, command, setup, server=REDIS):
    """A command that works only once on each element. Four of five requests find a fresh one."""
    return Case(name, command, setup, server, requests=NUMBERS, numbers=2 * NUMBERS, consumes=True)


VALUE = 32 * "v"
DIGEST = "05c891635620db97"  # of VALUE
FAR_S = 4_000_000_000  # a Unix time


def strings(count=NUMBERS):
    return [(count, f"SET key:# {VALUE}")]


def sessions(count=NUMBERS):
    """Small hashes, in which one field has a TTL."""
    return [(count, f"HSET session:# user # token {VALUE} theme dark visits 1"),
            (count, "HEXPIRE session:# 3600 FIELDS 1 token")]


def cache(count=NUMBERS):
    """One large hash, in which every field has a TTL."""
    return [(count, f"HSETEX cache EX 3600 FIELDS 1 field:# {VALUE}")]


def jobs(count=NUMBERS):
    """A stream whose entries are all pending in one group."""
    return [(count, "XADD jobs 1#-1 job #"), (1, "XGROUP CREATE jobs group 0"),
            (count // 100, "XREADGROUP GROUP group one COUNT 100 STREAMS jobs >")]


def bitmaps(size):
    return [(1, f"SET {key} {key * size}") for key in ("a", "b", "c")]


SCORES = [(NUMBERS, "ZADD scores #.37 member:#")]
SMALL_SCORES = [(20, "ZADD one #.37 member:#"), (20, "ZADD two # member:#")]
PLACES = [(1, "GEOADD places " + " ".join(f"{12.5 + x * 0.03:.2f} {36.7 + y * 0.015:.3f} p{x}:{y}"
                                          for x in range(100))) for y in range(100)]
POLYGON = "BYPOLYGON 5 13.9 37.45 14.1 37.45 14.12 37.52 14 37.58 13.88 37.52"

CASES = (
    Case("SET IFEQ", f"SET key:# {VALUE} IFEQ {VALUE}", strings()),
    Case("SET IFNE", f"SET key:# {VALUE} IFNE other", strings()),
    Case("SET IFDEQ", f"SET key:# {VALUE} IFDEQ {DIGEST}", strings()),
    Case("SET IFDNE", f"SET key:# {VALUE} IFDNE 0123456789abcdef", strings()),
    consuming("DELEX", f"DELEX key:# IFEQ {VALUE}", strings(2 * NUMBERS)),
    consuming("DELIFEQ", f"DELIFEQ key:# {VALUE}", strings(2 * NUMBERS), VALKEY),
    Case("DIGEST", "DIGEST key:#", strings()),
    Case("MSETEX", "MSETEX 3" + 3 * f" key:# {VALUE}" + " EX 3600", strings()),
    Case("INCREX BYINT", "INCREX count:# BYINT 1 UBOUND 1000000 EX 3600", []),
    Case("INCREX BYFLOAT", "INCREX sum:# BYFLOAT 0.1", []),

    Case("HEXPIRE", "HEXPIRE session:# 3600 FIELDS 1 token", sessions()),
    Case("HEXPIRE, large hash", "HEXPIRE cache 3600 FIELDS 1 field:#", cache()),
    Case("HPEXPIRE", "HPEXPIRE session:# 3600000 FIELDS 2 token theme", sessions()),
    Case("HEXPIREAT", f"HEXPIREAT session:# {FAR_S} FIELDS 1 token", sessions()),
    Case("HPEXPIREAT, large hash", "HPEXPIREAT cache 4# FIELDS 1 field:#", cache()),
    Case("HTTL", "HTTL session:# FIELDS 1 token", sessions()),
    Case("HPTTL, large hash", "HPTTL cache FIELDS 1 field:#", cache()),
    Case("HEXPIRETIME", "HEXPIRETIME session:# FIELDS 1 token", sessions()),
    Case("HPEXPIRETIME, large hash", "HPEXPIRETIME cache FIELDS 1 field:#", cache()),
    consuming("HPERSIST", "HPERSIST session:# FIELDS 1 token", sessions(2 * NUMBERS)),
    consuming("HPERSIST, large hash", "HPERSIST cache FIELDS 1 field:#", cache(2 * NUMBERS)),
    Case("HGETEX", "HGETEX session:# EX 3600 FIELDS 1 token", sessions()),
    Case("HGETEX, large hash", "HGETEX cache EX 3600 FIELDS 1 field:#", cache()),
    Case("HSETEX", f"HSETEX session:# EX 3600 FIELDS 1 token {VALUE}", sessions()),
    Case("HSETEX, large hash", f"HSETEX cache EX 3600 FIELDS 1 field:# {VALUE}", cache()),
    consuming("HGETDEL", "HGETDEL session:# FIELDS 1 token", sessions(2 * NUMBERS)),
    consuming("HGETDEL, large hash", "HGETDEL cache FIELDS 1 field:#", cache(2 * NUMBERS)),
    Case("HSCAN NOVALUES", "HSCAN session:# 0 NOVALUES", sessions()),

    consuming("XDELEX", "XDELEX jobs DELREF IDS 1 1#-1", jobs(2 * NUMBERS)),
    consuming("XACKDEL", "XACKDEL jobs group ACKED IDS 1 1#-1", jobs(2 * NUMBERS)),
    Case("XNACK", "XNACK jobs group FAIL IDS 1 1#-1", jobs()),
    Case("XREADGROUP CLAIM", "XREADGROUP GROUP group two COUNT 1 CLAIM 0 STREAMS jobs >", jobs()),
    Case("XADD DELREF", f"XADD jobs DELREF MAXLEN {NUMBERS} * job #", jobs(), requests=NUMBERS,
         consumes=True),
    Case("XADD IDMP", "XADD events IDMP producer # * job #", []),
    Case("XADD IDMPAUTO", "XADD events IDMPAUTO producer * job #", []),
    Case("XIDMPRECORD", "XIDMPRECORD jobs producer # 1000000000001-1", jobs()),
    Case("XCFGSET", "XCFGSET jobs IDMP-DURATION 300", jobs()),
    Case("XREAD +", "XREAD STREAMS jobs +", jobs()),

    *(Case(f"BITOP {operation}", f"BITOP {operation} result a b c", bitmaps(1024))
      for operation in ("DIFF", "DIFF1", "ANDOR", "ONE")),
    *(Case(f"BITOP {operation}, 64 KiB", f"BITOP {operation} result a b c", bitmaps(65536),
           requests=4_000) for operation in ("DIFF", "ONE")),
    Case("BITCOUNT without end", "BITCOUNT a 10", bitmaps(1024), VALKEY),

    Case("ZRANK WITHSCORE", "ZRANK scores member:# WITHSCORE", SCORES),
    Case("ZREVRANK WITHSCORE", "ZREVRANK scores member:# WITHSCORE", SCORES),
    Case("ZSCORE", "ZSCORE scores member:#", SCORES),
    Case("ZRANGE WITHSCORES", "ZRANGE scores 0 99 WITHSCORES", SCORES, requests=4_000),
    Case("ZUNIONSTORE COUNT", "ZUNIONSTORE result 2 one two AGGREGATE COUNT", SMALL_SCORES,
         requests=8_000),
    Case("ZINTER COUNT", "ZINTER 2 one two AGGREGATE COUNT WITHSCORES", SMALL_SCORES,
         requests=8_000),
    Case("ZSCAN NOSCORES", "ZSCAN one 0 NOSCORES", SMALL_SCORES, VALKEY),
    Case("GEOSEARCH BYPOLYGON", f"GEOSEARCH places {POLYGON}", PLACES, VALKEY, requests=4_000),
)
