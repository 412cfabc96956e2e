"""A value's form in memory is node-local. A node that has loaded a snapshot packs sets that the others keep as
tables, and older releases store the numbers of a list as text. Random commands must leave all nodes in one state,
also beside a node of the last release."""
import json
import random

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.memory_limits import pipeline
from harness.waits import PATIENCE_SECONDS
from versions import old_releases

pytestmark = [pytest.mark.full, old_releases.MAY_COMPILE]

# S, H, L and Q are keys of a set, a hash, a HyperLogLog and a list. M is a member, MANY are up to 150, and N is a small
# number. E and ELEMENTS are the same for lists.
PATTERNS = ("SADD S M", "SADD S M M M", "SADD S MANY", "SADD S N N N", "SREM S M", "SREM S MANY", "SMOVE S S M",
            "SPOP S", "SPOP S N", "SRANDMEMBER S N", "SMEMBERS S", "SSCAN S N COUNT N", "SORT S BY nosort LIMIT N N",
            "SINTERSTORE S S S", "SUNIONSTORE S S S", "SDIFFSTORE S S S", "SUNION S S", "SINTER S S", "DEL S",
            "COPY S S REPLACE", "RENAME S S", "DUMP S", "OBJECT ENCODING S",
            "HSET H M M", "HDEL H M M", "HGETALL H", "HRANDFIELD H N",
            "PFADD L MANY", "PFMERGE L L L", "PFCOUNT L L", "PFCOUNT L", "BITCOUNT L", "GET L",
            "RPUSH Q ELEMENTS", "LPUSH Q ELEMENTS", "LPOP Q N", "LMOVE Q Q RIGHT LEFT", "LSET Q N E", "LREM Q 0 E",
            "LINSERT Q AFTER N E", "LPOS Q E COUNT 0", "LRANGE Q N -1", "SORT Q ALPHA STORE Q", "DUMP Q")
# Makes the replies a part of the state.
STORING = ("for _, words in ipairs(cjson.decode(ARGV[1])) do "
           "redis.call('APPEND', 'replies', redis.sha1hex(cmsgpack.pack(redis.pcall(unpack(words))))) end")


def member(rng):
    number = rng.randrange(200)
    return "m" * (70 if rng.random() < 0.002 else number % 20) + str(number)


def element(rng):
    digits = str(rng.randrange(10 ** rng.randint(1, 22)))
    return rng.choice([digits, "-" + digits, digits[:2], "0." + digits, "e" * rng.choice([0, 9, 225, 226, 254, 255])])


def command(rng):
    words = []
    for word in rng.choice(PATTERNS).split():
        if word in ("M", "MANY"):
            words += [member(rng) for _ in range(1 if word == "M" else rng.randint(1, 150))]
        elif word in ("E", "ELEMENTS"):
            words += [element(rng) for _ in range(1 if word == "E" else rng.randint(1, 60))]
        elif word in ("S", "H", "L", "Q"):
            words.append(f"{word}{rng.randrange(6)}")
        else:
            words.append(str(rng.randrange(1, 40)) if word == "N" else word)
    return words


def run_and_compare(members, rng, when):
    with Connection(rng.choice(members)) as client:
        for _ in range(15):
            plain, queued, scripted = ([command(rng) for _ in range(20)] for _ in range(3))
            script = ["EVAL", STORING, 0, json.dumps(scripted)]
            pipeline(client, [*plain, ["MULTI"], *queued, script, ["EXEC"], script])
        check(client.do("STRLEN", "replies") > 0, "the scripts have run")
        verdict = client.do("RAFT", "VERIFY", PATIENCE_SECONDS * 1000)
        expect(len(verdict[verdict.index("agree") + 1]), len(members), f"the nodes that agree {when}: {verdict}")
        client.do("DEL", "replies")


def restart_from_snapshot(cluster, node):
    nodes.await_ok(node, "SAVE")
    node.kill()
    node.command[0] = build.SERVER
    node.start()
    cluster.wait_until_served()


def test_random_commands():
    rng = random.Random(1)
    cluster = nodes.Cluster(build.SERVER, 2, ["--hll-sparse-max-bytes", "300"])
    cluster.nodes[0].command[0] = old_releases.server()
    with cluster as (old, new):
        run_and_compare([old, new], rng, "of both versions")
        restart_from_snapshot(cluster, new)
        run_and_compare([old, new], rng, "after a restart")
        restart_from_snapshot(cluster, old)
        old_releases.await_level([old, new], old_releases.NEXT_LEVEL)
        run_and_compare([old, new], rng, "after the upgrade")
