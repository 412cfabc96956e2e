"""INFO keyspace on the standalone port of several shards: it agrees with DBSIZE, or names what it could not count."""
import itertools
import re
import signal
import time

import pytest

from harness import build, nodes, shards, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.replicas import info
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

KEYS = [f"key{number}" for number in range(1000)]
WHOLE = {"db0": "keys=1000,expires=100", "db3": "keys=2,expires=1"}
PROMPT_SECONDS = 4  # below raft-unsealed-timeout, for which DBSIZE waits
ARGUMENTS = ["--raft-unsealed-timeout", "60000"]


def fill(node):
    with Connection(node.standalone) as client:
        expect(client.do("MSET", *itertools.chain(*((key, 1) for key in KEYS))), "+OK", "MSET")
        for key in KEYS[:100]:
            client.do("EXPIRE", key, 1000)
        for line in ("SELECT 3", "SET a 1", "SET b 1 EX 1000"):
            expect(client.ask(line), "+OK", line)


def parse(text):
    """The Keyspace section, without avg_ttl."""
    lines = text.partition("# Keyspace\r\n")[2].partition("\r\n\r\n")[0].split()
    return dict(re.sub(r",avg_ttl=\d+,subexpiry=0", "", line).split(":") for line in lines)


def half(node):
    """What is reported if only this node's shard is counted."""
    own = parse(node.do("INFO", "keyspace"))
    return {**own, "db0": f"{own['db0']},uncounted_slots=8192,uncounted_other_dbs={int('db3' not in own)}"}


def keyspace(client):
    began = time.monotonic()
    text = client.do("INFO", "keyspace")
    check(time.monotonic() - began < PROMPT_SECONDS, "INFO answers promptly")
    return parse(text)


def await_keyspace(client, wanted, title):
    """A busy machine may make a shard miss the time limit."""
    await_fact(lambda: keyspace(client) == wanted, title)


@pytest.mark.smoke
def test_agrees_with_dbsize():
    cluster = shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True)
    (first,), (second,) = cluster.groups
    second.http_port = nodes.free_port([])
    second.command += ["--http-port", str(second.http_port)]
    with cluster:
        fill(first)
        for node in (first, second):
            with Connection(node.standalone) as client:
                await_keyspace(client, WHOLE, "all databases of all shards")
                for words in ([], ["everything"], ["ALL"], ["default"], ["server", "KeySpace"]):
                    await_fact(lambda words=words: parse(client.do("INFO", *words)) == WHOLE, f"INFO {words}")
                average = re.search(r"avg_ttl=(\d+)", info(client, "keyspace")["db0"])[1]
                check(900_000 < int(average) <= 1_000_000, "avg_ttl")
        own = [int(info(Connection(node), "keyspace")["db0"].split(",")[0][5:]) for node in (first, second)]
        expect(own, [first.do("DBSIZE"), second.do("DBSIZE")], "the cluster port counts one shard")
        await_fact(lambda: web.metrics(second).get('redis_db_keys{db="db0"}') == own[1], "so do the metrics")

        with Connection(second.standalone) as client:
            for words in (("SET", "new", 1), ("INFO", "keyspace"), ("DEL", "new"), ("PING",)):
                client.send(*words)
            replies = [client.read() for _ in range(4)]
            expect([replies[0], *replies[2:]], ["+OK", 1, "+PONG"], "a pipeline keeps its order")
            check("keys=1001," in replies[1] or "uncounted" in replies[1], f"INFO in it: {replies[1]}")
            (text,) = [client.ask(line) for line in ("MULTI", "INFO keyspace", "EXEC")][-1]
            expect(parse(text), half(second), "a transaction cannot ask other shards")

            for name, rule in (("watcher", "+info"), ("other", "+dbsize")):
                expect(client.do("ACL", "SETUSER", name, "on", ">pw", rule), "+OK", "ACL SETUSER")
            client.do("AUTH", "watcher", "pw")
            await_keyspace(client, WHOLE, "INFO needs no other permission")
            client.do("AUTH", "other", "pw")
            check(shards.is_error(client.do("INFO", "keyspace"), "-NOPERM"), "but it needs its own")


def test_while_slots_move():
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as (first, second):
        fill(first[0])
        seen = set()
        with Connection(first[0].standalone) as client:
            for source, target in ((second, first), (first, second)):
                expect(shards.start_migration(source, target, (9000, 16000)), "+OK", "MIGRATESLOTS")
                while any(job["state"] not in shards.FINAL_STATES for job in source.jobs()):
                    seen.add(keyspace(client)["db0"])
            expect({line.partition(",")[0] for line in seen if "uncounted" not in line}, {"keys=1000"},
                   "each slot is counted once")
            await_keyspace(client, WHOLE, "afterwards")


def test_while_a_shard_is_down():
    with shards.Shards(build.SERVER, [1, 3], ARGUMENTS, spread=True, standalone=True) as (first, second):
        fill(first[0])
        survivor = second.leader()
        followers = [node for node in second if node is not survivor]
        with Connection(first[0].standalone) as home, Connection(survivor.standalone) as other:
            suspend(first[0])
            await_keyspace(other, half(survivor), "without the owner of slot 0")
            first[0].process.send_signal(signal.SIGCONT)
            await_keyspace(other, WHOLE, "it is back")
            for node in followers:
                node.kill()
            for client in (home, other):
                await_keyspace(client, half(first[0]), "without a majority")
            second.restart(followers[0])
            await_keyspace(home, WHOLE, "with a majority again")
