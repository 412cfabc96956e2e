"""The comparison accepts the differences from Redis 7.0 that random sequences rarely produce, and still reports a wrong
reply in similar sequences."""
import pytest

from compare import sequences, sides
from compare.judge import Judge
from harness import build, corpus, nodes, references
from harness.checks import check, expect
from harness.nodes import RedisServer

LETTERS = "a b c d e f g h i j k l"
WEIGHTS = "MSET wa 1 wb 2 wc 3"
PLACES = "GEOADD z 2 0 a 1 0 b 1 0 c 0 0 d 0 0 e 2 0 f 1 0 g"
NEAREST = "FROMLONLAT 1 0 BYRADIUS 1000 km COUNT"

ACCEPTED = (
    ("MULTI", "SET k a", "OBJECT REFCOUNT k", "EXEC"),
    ("SET k a PXAT 1", "SCAN 0 TYPE none"),
    ('COMMAND GETKEYS LMPOP " 1" a LEFT', r'COMMAND GETKEYS SINTERCARD "1\x00" a', "COMMAND GETKEYS ZDIFF 1- a",
     "COMMAND GETKEYS ZDIFF 1.5 a", "COMMAND GETKEYS ZDIFF 9007199254740993 a"),
    ("COMMAND GETKEYS GEORADIUS z 0 0 1 km STORE a STORE b",),
    (WEIGHTS, f"SADD s {LETTERS}", "SORT s BY nosort GET w*", "SORT s BY nosort LIMIT 0 6 GET w*"),
    (f"SADD s {LETTERS}", "SORT s BY w* ALPHA STORE l", "LPOP l 12"),
    (f"SADD s {LETTERS}", "MULTI", "SORT s BY w* ALPHA STORE l", "EXEC", "LPOP l 12"),
    ("ZADD z 1 a 2 b 3 c 4 d 5 e 6 f", "SORT z BY w* ALPHA", "SORT z BY w* ALPHA STORE l", "LPOP l 6"),
    (WEIGHTS, f"RPUSH l {LETTERS}", "SORT l BY w* ALPHA LIMIT 0 4", "SORT l BY w* ALPHA LIMIT 0 4 STORE l", "LPOP l 4"),
    (r'RPUSH l "\x00\xff" ""', "SORT l ALPHA LIMIT 1 1"),
    ("SETBIT wa 9 1", "SETBIT wb 10 1", "RPUSH l a b", "SORT l BY w* ALPHA"),
    (PLACES, f"GEOSEARCH z {NEAREST} 1"),
    (PLACES, f"GEOSEARCHSTORE near z {NEAREST} 1", "ZRANGE near 0 -1"),
    ("XADD x 1 a 1", "WATCH x", "XSETID x 2", "MULTI", "SET k a", "EXEC", "GET k"),
)


def array(text):
    return sides.encode(text.encode().split())


# Each sequence with a wrong reply to its last command.
REPORTED = (
    (("SET k a", "OBJECT REFCOUNT k"), b":2\r\n"),
    (("MULTI", "SET k a", "OBJECT REFCOUNT k", "EXEC"), b"*2\r\n+OK\r\n:0\r\n"),
    (("SET k a", "SCAN 0 TYPE none"), b"*2\r\n$1\r\n0\r\n" + array("k")),
    (("SET k a", "SCAN 0 TYPE string"), b"*2\r\n$1\r\n0\r\n*0\r\n"),
    (("COMMAND GETKEYS ZDIFF 1 a",), b"-ERR Invalid arguments specified for command\r\n"),
    (("COMMAND GETKEYS ZADD z 1.5 a",), array("a")),
    (("COMMAND GETKEYS GEORADIUS z 0 0 1 km STORE a",), array("z b")),
    (("SADD s a b c", "SORT s BY nosort"), array("a b d")),
    (("SADD s a b c", "SORT s BY nosort LIMIT 0 2"), array("a")),
    (("SADD s a b c", "SORT s BY w*"), array("c b a")),
    (("SADD s a b c", "SORT s BY nosort STORE l", "LRANGE l 0 -1"), array("c b a")),
    ((WEIGHTS, "SADD s a b c", "SORT s BY w* ALPHA LIMIT 0 2"), array("b a")),
    (("ZADD z 1 a 2 b", "SORT z BY nosort"), array("b a")),
    (("RPUSH l a b", "SORT l BY w* ALPHA"), array("b a")),
    ((r'RPUSH l a "\x00"', "SORT l ALPHA"), sides.encode([b"a", b"\0"])),
    (("GEOADD z 1 0 a 2 0 b", f"GEOSEARCH z {NEAREST} 1"), array("b")),
    ((PLACES, f"GEOSEARCH z {NEAREST} 2"), array("b")),
    (("XADD x 1 a 1", "XSETID x 2", "MULTI", "SET k a", "EXEC"), b"*-1\r\n"),
)


@pytest.fixture
def judge():
    return Judge(references.REDIS_7)


@pytest.fixture
def servers():
    with RedisServer() as redis, nodes.Cluster(build.SERVER, 1, nodes.AS_REDIS_7) as (node,):
        yield sides.Side("redis", redis.address), sides.Side("hamok", node.address)


def asked_of(commands):
    for command in commands:
        words = corpus.split_words(command)
        name = b"|".join(words[:2] if words[0] in (b"OBJECT", b"COMMAND") else words[:1]).decode().lower()
        yield from sequences.probes(name, words)
        yield sequences.Asked(words, name)


def run(servers, commands, protocol):
    """The arguments of Judge.first_difference()."""
    asked = list(asked_of(commands))
    return asked, *(side.run(protocol, [one.words for one in asked]) for side in servers)


@pytest.mark.smoke
@pytest.mark.redis_7_0
def test_accepted(judge, servers):
    for commands in ACCEPTED:
        for protocol in (2, 3):
            found = judge.first_difference(*run(servers, commands, protocol))
            check(found is None, f"{commands}: {found and (found.wanted, found.got)}")


@pytest.mark.redis_7_0
def test_reported(judge, servers):
    for commands, wrong in REPORTED:
        asked, wanted, got = run(servers, commands, 2)
        check(judge.first_difference(asked, wanted, got) is None, f"{commands}: the real replies pass")
        check(judge.first_difference(asked, wanted, [*got[:-1], wrong]) is not None, f"{commands}: {wrong} passes")


def test_shared_integers(judge, servers):
    """Redis replies like this only after it has run for a quarter of an hour."""
    asked, wanted, got = run(servers, ("SET k 7", "OBJECT IDLETIME k"), 2)
    old = b":1273\r\n"
    check(judge.first_difference(asked, [*wanted[:-1], old], got) is None, "from Redis")
    check(judge.first_difference(asked, wanted, [*got[:-1], old]) is not None, "from Hamok")


def test_short_durations():
    for command, result in (("psetex k 1 1", "psetex k LONG 1"), ("set k 1 PX 127", "set k 1 PX LONG"),
                            ("xclaim k g c 1 1", "xclaim k g c LONG 1"), ("pexpire k 0", "pexpire k 0"),
                            ("pexpire k 01", "pexpire k 01"), ("pexpireat k 1", "pexpireat k 1")):
        words = sequences.without_short_durations(command.split()[0], command.encode().split())
        expect(b" ".join(words), result.encode().replace(b"LONG", sequences.LONG_DURATION), command)
