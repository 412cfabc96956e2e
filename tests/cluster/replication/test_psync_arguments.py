"""A real replica holds the same data after writes whose numbers, ranges, IDs and options have unusual forms.

Each argument that begins with "?" is replaced by each spelling in turn."""
import re

import pytest

from harness import build, nodes, programs, references
from harness.checks import check
from harness.connection import Connection
from harness.replicas import Comparer, Replica
from harness.waits import await_fact

pytestmark = [pytest.mark.long, pytest.mark.no_sanitizers]

SPELLINGS = [
    "", " ", " 1", "1 ", "\t1", "\n1", "1\0", "+1", "01", "-0", "+0", "00", "0", "-1", "2", "--1", "1_0",
    "2147483648", "4294967296", "9223372036854775807", "-9223372036854775807", "-9223372036854775808",
    "18446744073709551615", "9007199254740993", "1" + "0" * 30, "0" * 200 + "1", "1." + "0" * 6000 + "1",
    "1.", ".5", "+.5", "-.5", "1.5", "-0.0", "1e0", "1E+0", "1e-0", "1e00000000000000000001", "1e308", "1e400",
    "-1e400", "1e-400", "0e999999", "4.9e-324", "2e-308", "1.00000000000000011102230246251565404236316680908203126",
    "0x10", "0X1", "-0x1p-1", "0x.8", "0x1p-1074", "inf", "+inf", "-inf", "INF", "iNfInItY", "-Infinity", "+infinity",
    "(", "(1", "( 1", "(+1", "(0x1", "(inf", "(-infinity", "(1e400", "(1e-400", "(.5", "[", "[a", "-", "+", "$", "*",
    "1-1", "+1-+1", "01-01", "1-+1", "9-+1", "+9", "09", "9-*", "+9-*", "0" * 120 + "1-1",
    "#1", "#01", "#+1", "#0", "u8", "U8", "i08", "I8", "u+8", "u1", "i64",
]
SETUP = [
    "FLUSHALL", "SET n 5", "RPUSH l a b c a", "HSET h f 1", "SADD s a b c", "PFADD p a",
    "ZADD z -inf low -1 neg 0 zero 0.5 half 1 a 2 b 16 c inf high", "ZADD y 1 a 2 b", "GEOADD g 1 1 a",
    "XADD x 1-0 f v", "XADD x 1-1 f v", "XADD x 2-0 f v", "XGROUP CREATE x g 0",
]
DELIVERY = "XREADGROUP GROUP g c STREAMS x >"
COMMANDS = """
ZADD z ?1 m | ZADD z ?1 a 3 m | ZADD z GT CH 3 m ?1 a | ZADD z INCR ?1 a | ZINCRBY z ?1 a
ZADD z XX XX CH CH 7 a | ZADD z INCR INCR 1 a | ZADD z -0 m | ZADD z -0 zero | ZINCRBY z -0 m
ZREMRANGEBYSCORE z ?0 5 | ZREMRANGEBYSCORE z -5 ?1 | ZREMRANGEBYRANK z ?0 ?1 | ZREMRANGEBYLEX y ?- ?+
ZRANGESTORE d z ?0 ?5 BYSCORE | ZRANGESTORE d z ?5 ?0 BYSCORE REV | ZRANGESTORE d z ?0 ?1
ZRANGESTORE d z 0 9 BYSCORE LIMIT ?0 ?1 | ZRANGESTORE d z 0 1 LIMIT ?1 -1 | ZRANGESTORE d y ?- ?+ BYLEX
ZRANGESTORE d z 0 9 BYSCORE LIMIT 0 1 LIMIT 1 1
ZUNIONSTORE d ?2 z y WEIGHTS ?1 2 | ZINTERSTORE d 2 z y WEIGHTS 1 ?2 AGGREGATE MAX | ZDIFFSTORE d ?2 z y
ZUNIONSTORE d 2 z y WEIGHTS ?1 1 WEIGHTS 2 2 AGGREGATE MIN AGGREGATE SUM
ZPOPMIN z ?1 | ZPOPMAX z ?1 | ZMPOP 1 z MIN COUNT ?1 | BZPOPMIN z ?0
GEOADD g ?2 ?2 m | GEOADD g NX NX CH 2 2 m | GEOSEARCHSTORE d g FROMLONLAT ?1 1 BYRADIUS ?500 km STOREDIST
INCRBY n ?1 | DECRBY n ?1 | INCRBYFLOAT n ?1 | INCREX n BYFLOAT ?1 | HINCRBY h f ?1 | HINCRBYFLOAT h f ?1
SET n v EX ?1000 | SET n v PXAT ?99999999999999 | GETEX n EX ?1000 | EXPIRE n ?1000 | PEXPIREAT n ?99999999999999
SETRANGE n ?1 x | SETBIT n ?1 ?1 | BITFIELD n SET ?u8 ?0 ?1 | BITFIELD n OVERFLOW sat INCRBY ?i8 ?0 ?1
BITFIELD n OVERFLOW FAIL OVERFLOW WRAP SET u8 0 1 OVERFLOW SAT | BITOP not d n | PFMERGE d p | PFMERGE d
LPOP l ?1 | LSET l ?1 x | LTRIM l ?1 ?2 | LREM l ?1 a | LINSERT l bEfOrE a x | LMOVE l d lEfT rIgHt
LMPOP 1 l LEFT COUNT ?1 | SPOP s ?1 | SORT l ALPHA LIMIT ?0 ?2 STORE d
COPY n d DB ?1 | COPY n n DB 1 DB 2 REPLACE REPLACE | MOVE n ?1 | SWAPDB ?0 ?1 | FLUSHDB aSyNc | FLUSHALL sYnC
RESTORE d ?0 @ | RESTORE d 0 @ IDLETIME ?1 | RESTORE d 0 @ FREQ ?1 | RESTORE n 0 @ REPLACE REPLACE ABSTTL ABSTTL
XADD x ?9-1 f v | XADD x MAXLEN ?1 9-1 f v | XADD x MINID ~ ?2 LIMIT ?1 9-1 f v | XTRIM x MINID ?2 | XDEL x ?1-1
XDEL x 1-1 1-1 | XACK x g ?1-1 | XDELEX x IDS 1 ?1-1 | XACKDEL x g IDS 1 ?1-1
XSETID x ?9-1 | XSETID x 9-1 ENTRIESADDED ?9 MAXDELETEDID ?1-1 | XSETID x 9-1 ENTRIESADDED 9 ENTRIESADDED 8
XGROUP CREATE x new ?1-1 | XGROUP CREATE d new ?0 MKSTREAM MKSTREAM | XGROUP CREATE x new 0 ENTRIESREAD ?1
XGROUP SETID x g ?1-1 ENTRIESREAD ?1 | XAUTOCLAIM x g o 0 ?0 COUNT ?1
XCLAIM x g o ?0 ?1-1 RETRYCOUNT ?1 | XCLAIM x g o 0 1-1 TIME ?1 LASTID ?9-1
"""
# Only Redis 8.8 can apply these.
REDIS_8_COMMANDS = """
XNACK x g FAIL IDS ?1 ?1-1 RETRYCOUNT ?1 | XNACK x g silent FORCE IDS 1 1-1 | XIDMPRECORD x p i ?1-1
XCFGSET x IDMP-DURATION ?9 IDMP-MAXSIZE ?9
"""
# A string of 512 MB would take long to compare, and the two servers can differ in whether a key has just expired.
LEFT_OUT = {"SETBIT": ("2147483648",), "BITFIELD": ("2147483648",), "RESTORE": ("2",), "SET": ("2",), "GETEX": ("2",),
            "EXPIRE": ("2",)}
PAYLOAD = b"\x00\x01v\n\x00\x91\x08\xce\xb2\x19\x38\x8a\xce"


def variants(line):
    words = [word.removeprefix("?") for word in line.split()]
    yield words
    for at, word in enumerate(line.split()):
        for spelling in SPELLINGS if word.startswith("?") else ():
            if spelling not in LEFT_OUT.get(words[0], ()):
                yield [*words[:at], spelling, *words[at + 1:]]


class Sender(Connection):
    def send(self, *words):
        parts = [PAYLOAD if word == "@" else word.encode() for word in words]
        self.socket.sendall(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts))

    def reset(self):
        for line in [*SETUP, DELIVERY]:
            self.send(*line.split())
        for _ in [*SETUP, DELIVERY]:
            self.read()


def run(node, replica, commands):
    sender, comparer = Sender(node), Comparer(node, replica)
    sender.reset()
    for line in commands.replace("\n", "|").split("|"):
        for number, words in enumerate(variants(line) if line.strip() else ()):
            if re.match("-[A-Z]", str(reply := sender.do(*words))):
                check(number > 0, f"{line}: {reply}")
                continue
            found, errors = comparer.differences(), replica.errors()
            check(not found and not errors, f"{[word[:40] for word in words]}: {errors or found[:1]}")
            sender.reset()


@pytest.mark.starts_first
@programs.with_reference("debian", "redis_8", "valkey")
def test_spellings(reference):
    with nodes.Cluster(build.SERVER, 1) as (node,), Replica(node, program=reference) as replica:
        await_fact(replica.is_linked, "the replica connects")
        is_redis_8 = references.identify(replica.address)[0] is references.REDIS_8
        if is_redis_8:  # It stores ENTRIESREAD differently.
            nodes.await_ok(node, "CONFIG SET redis-compatibility 8")
        is_redis_8_8 = is_redis_8 and programs.redis_version(reference) >= (8, 8)
        run(node, replica, COMMANDS + (REDIS_8_COMMANDS if is_redis_8_8 else ""))
