"""Compares the replies in cluster mode with those of a real Redis Cluster node that owns all slots, in RESP2 and RESP3.

Node ids, ports, epochs and offsets differ, so they are masked in replies about the topology. All else must be equal.
Redis 8 is compared with redis-compatibility 8."""
import re

import pytest

from harness import build, corpus, nodes, programs
from harness.checks import expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers, programs.with_reference("debian", "redis_8")]

RULES = r"""
MSET {t}a 1 {t}b 2
MGET {t}a {t}b
MSET a 1 b 2
MSET a b a b
MGET a b
MGET a a
MGET {}a {}b
MGET a {a}x y{a}
DEL a b
UNLINK a b
EXISTS a b
TOUCH a b
RENAME a b
RENAME {t}a {t}c
SMOVE a b m
SINTERSTORE a b
SINTERCARD 2 a b
SINTERCARD 1 a LIMIT 1
ZUNIONSTORE a 1 b
ZUNIONSTORE {t}z 2 {t}x {t}y WEIGHTS 1 2
ZUNION 2 a b
ZUNION 3 a b
ZRANGESTORE a b 0 -1
BITOP AND a b
BITOP AND {t}d {t}b
PFCOUNT a b
PFMERGE a b
LCS a b
LMOVE a b LEFT LEFT
LMPOP 2 a b LEFT
BLPOP a b 1
BLPOP {t}x {t}y 0.01
BLMPOP 1 2 a b LEFT
BZPOPMIN a b 1
BLMOVE a b LEFT LEFT 1
XREAD STREAMS a b 0 0
XREAD BLOCK 1000 STREAMS a b 0 0
XREAD COUNT 1 STREAMS {t}x {t}y 0 0
XREADGROUP GROUP g c STREAMS a b > >
GEORADIUS a 0 0 1 km STORE b
GEOSEARCHSTORE a b FROMLONLAT 0 0 BYRADIUS 1 km
OBJECT ENCODING a
MIGRATE 127.0.0.1 $PORT "" 0 10 KEYS a b
SELECT 0
SELECT 1
SELECT -1
SELECT 99
SELECT x
MOVE a 1
MOVE a 0
MOVE a x
SWAPDB 0 0
SWAPDB x y
COPY a b
COPY {t}b {t}e DB 1
COPY {t}b {t}e DB 99
COPY {t}b {t}e DB 0
RPUSH {t}list 2 1
SORT {t}list
SORT {t}list STORE b
SORT {t}list STORE {t}sorted
SORT {t}list BY nosort
SORT {t}list BY x*
SORT {t}list BY {t}*
SORT {t}list BY {t}x*->f
SORT {t}list BY *{t}
SORT {t}list BY {t*}
SORT {t}list BY ?{t}*
SORT {t}list BY {}{t}*
SORT {t}list GET #
SORT {t}list GET t
SORT {t}list GET x
SORT_RO {t}list GET {t}* GET x*
REPLICAOF NO ONE
REPLICAOF 127.0.0.1 $PORT
FAILOVER
SSUBSCRIBE a b
SPUBLISH a message
PUBSUB SHARDNUMSUB a b
READONLY
READWRITE
ASKING
INFO cluster
MULTI
SET a 1
SET b 1
EXEC
EXEC
MULTI
SET {t}a 1
PING
GET {t}a
EXEC
MULTI
MGET a b
EXEC
MULTI
SPUBLISH a message
GET b
EXEC
MULTI
SELECT 1
SET {t}selected 1
CLUSTER KEYSLOT a
READONLY
EXEC
WATCH a b
WATCH a
WATCH b
MULTI
SELECT 1
SET {t}watched 1
EXEC
EXISTS a b{a} {t}x
EXISTS {t}selected {t}watched
WATCH a
MULTI
GET a
GET b
EXEC
SET a 2
MULTI
GET a
EXEC
EVAL "return 1" 2 a b
EVAL "return 1" 3 a b
EVAL_RO "return 1" 2 a b
EVAL "return redis.call('mget','a','b')" 0
EVAL "redis.call('get','a') return redis.call('get','b')" 1 c
EVAL "#!lua\nredis.call('get','a') return redis.call('get','b')" 0
EVAL "#!lua\nredis.call('get','{t}a') return redis.call('incr','{t}b')" 1 t
EVAL "#!lua\nreturn redis.call('get','b')" 1 a
EVAL "#!lua\nreturn redis.pcall('mget','a','b')" 1 a
EVAL "#!lua\nreturn redis.call('spublish','b','message')" 1 a
EVAL "#!lua flags=no-writes\nreturn redis.call('get','b')" 1 a
EVAL "#!lua flags=allow-cross-slot-keys\nredis.call('get','a') return redis.call('get','b')" 1 c
EVAL "#!lua flags=allow-cross-slot-keys\nreturn redis.call('mget','a','b')" 0
EVAL "#!lua flags=no-cluster\nreturn 1" 0
EVAL_RO "#!lua flags=no-cluster\nreturn 1" 0
EVAL "return redis.call('select',1)" 0
EVAL "return redis.call('select',0)" 0
EVAL "return redis.call('move','a',1)" 0
EVAL "return redis.call('cluster','keyslot','a')" 0
EVAL "return redis.call('info','cluster')" 0
FUNCTION LOAD REPLACE "#!lua name=l\nredis.register_function('f', function() return redis.call('get','b') end)"
FCALL f 1 a
FCALL f 1 b
FCALL f 2 a b
CLUSTER
CLUSTER other
CLUSTER INFO x
CLUSTER KEYSLOT
CLUSTER KEYSLOT ""
CLUSTER KEYSLOT {user1000}.following
CLUSTER KEYSLOT foo{}{bar}
CLUSTER COUNTKEYSINSLOT 15891
CLUSTER COUNTKEYSINSLOT 0
CLUSTER COUNTKEYSINSLOT x
CLUSTER COUNTKEYSINSLOT -1
CLUSTER COUNTKEYSINSLOT 16384
CLUSTER GETKEYSINSLOT 15495 10
CLUSTER GETKEYSINSLOT 15495 0
CLUSTER GETKEYSINSLOT x 1
CLUSTER GETKEYSINSLOT 1 x
CLUSTER GETKEYSINSLOT 16384 1
CLUSTER GETKEYSINSLOT 1 -1
CLUSTER REPLICAS other
CLUSTER REPLICAS $ID
CLUSTER SLAVES $ID
CLUSTER COUNT-FAILURE-REPORTS other
CLUSTER COUNT-FAILURE-REPORTS $ID
CLUSTER FAILOVER
CLUSTER FAILOVER x
CLUSTER FAILOVER FORCE x
CLUSTER LINKS
CLUSTER SAVECONFIG
FLUSHALL
""".strip().split("\n")

ANNOUNCEMENTS = [
    'cluster-announce-ip 192.0.2.1 cluster-announce-hostname "" cluster-preferred-endpoint-type ip',
    "cluster-announce-hostname node.example cluster-announce-port 7",
    "cluster-preferred-endpoint-type hostname",
    "cluster-preferred-endpoint-type unknown-endpoint cluster-announce-port 0",
]


def masked(reply, port):
    """Without the lengths of strings, and without the statistics that Redis 8 adds to CLUSTER INFO."""
    reply = re.sub(rb"\b[0-9a-f]{40}\b", b"ID", reply)
    reply = reply.replace(b"%d" % port, b"PORT").replace(b"%d" % (port + nodes.PEER_PORT_DISTANCE), b"BUS")
    reply = re.sub(rb"(?m)^([$=])\d+", rb"\1", reply)
    reply = re.sub(rb"cluster_slot_migration\w+:0\r\n", b"", reply)
    return re.sub(rb"(epoch:|replication-offset\r\n:|- 0 0 )\d+", rb"\1N", reply)


class Side:
    def __init__(self, server, protocol):
        self.port = server.address[1]
        self.client = corpus.Client(server.address, protocol)
        self.id = self.client.ask("CLUSTER MYID").split()[1].decode()

    def ask(self, line):
        return self.client.ask(line.replace("$ID", self.id).replace("$PORT", str(self.port)))


def compare(ours, theirs, protocol):
    sides = [Side(server, protocol) for server in (ours, theirs)]
    for line in RULES:
        expect(*(side.ask(line) for side in sides), f"RESP{protocol} {line}")
    for line, pattern in (("HELLO", rb"mode\s+\S+\s+(\w+)"), ("INFO server", rb"redis_mode:(\w+)")):
        expect([re.search(pattern, side.ask(line))[1] for side in sides], [b"cluster"] * 2, line)
    for pairs in ANNOUNCEMENTS:
        expect([side.ask(f"CONFIG SET {pairs}") for side in sides], [b"+OK\r\n"] * 2, pairs)
        for name in ("MYID", "INFO", "NODES", "SLOTS", "SHARDS"):
            replies = [masked(side.ask(f"CLUSTER {name}"), side.port) for side in sides]
            expect(*replies, f"RESP{protocol} CLUSTER {name} with {pairs}")


@pytest.fixture
def servers(reference):
    compatibility = "8" if programs.redis_version(reference) >= (8, 0) else "7.0"
    arguments = ["--cluster-enabled", "yes", "--redis-compatibility", compatibility]
    with RedisServer("cluster-enabled yes", program=reference) as theirs, \
            nodes.Cluster(build.SERVER, 1, arguments) as (ours,):
        client = Connection(theirs)
        expect(client.ask("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK", "Redis takes all slots")
        await_fact(lambda: "cluster_state:ok" in client.ask("CLUSTER INFO"), "Redis serves")
        yield ours, theirs


@pytest.mark.smoke
def test_replies(servers):
    for protocol in (2, 3):
        compare(*servers, protocol)


def test_sunsubscribe(reference, servers):
    """Redis 8 allows it and sends two replies, so each protocol has its own connections."""
    if programs.redis_version(reference) == (8, 0):
        pytest.skip("Redis 8.0 refuses SUNSUBSCRIBE of several slots, unlike the later version that Hamok follows")
    for protocol in (2, 3):
        expect(*(Side(server, protocol).ask("SUNSUBSCRIBE a b") for server in servers), f"RESP{protocol} SUNSUBSCRIBE")
