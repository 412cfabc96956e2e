"""A node without maxmemory that follows a larger Redis, and a full node with a Redis replica or a change feed."""
import contextlib
import os

import pytest

from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection
from harness.memory_limits import exhaust, fill, limited, pipeline, restart
from harness.nodes import RedisServer
from harness.replicas import Replica, await_log
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers]

SMALL = 64


def write_values(client):
    value = os.urandom(20000)
    for start in range(0, 4000, 50):
        pipeline(client, [["SET", n, value] for n in range(start, start + 50)])


def write_transaction(client):
    value = os.urandom(MB // 2)
    pipeline(client, [["MULTI"], *(["SET", n, value] for n in range(140)), ["EXEC"]])


# Each adds more than a node of SMALL can hold.
LOADS = {
    "many_values": write_values,
    "compressible_values": lambda client: pipeline(client, [["SETRANGE", n, 200_000, "x"] for n in range(500)]),
    "one_value": lambda client: client.do("SET", "key", os.urandom(70 * MB)),
    "one_compressible_value": lambda client: client.do("SETRANGE", "key", 100 * MB, "x"),
    "one_transaction": write_transaction,
}


@contextlib.contextmanager
def following(limits):
    """A Redis, a connection to it, and the nodes."""
    with RedisServer("repl-diskless-sync-delay 0") as redis, limited("rlimit", limits) as members:
        yield redis, Connection(redis), members


def await_state(node, state):
    line = f"source_state:{state}".encode()
    await_fact(lambda: node.process.poll() is not None or line in node.ask("INFO replication"), f"the state is {state}")
    check(node.process.poll() is None, f"the node runs: {node.log()[-500:]}")


def check_stop(members):
    for node in members:
        await_state(node, "stopped")
        error = Connection(node).info("source_error")
        check("memory" in error, f"INFO has the reason: {error}")
        await_log(node, f"following has stopped: {error}")
    restart(members)


@pytest.mark.long
@pytest.mark.parametrize("load", [name for name in LOADS if name != "one_transaction"])
def test_full_sync_exceeds_the_memory(load):
    with following([SMALL]) as (redis, source, members):
        LOADS[load](source)
        expect(members[0].do("REPLICAOF", *redis.address), "+OK", "REPLICAOF")
        check_stop(members)
        source.ask("FLUSHALL")
        source.do("SETRANGE", "key", 10 * MB, "x")
        expect(members[0].do("REPLICAOF", *redis.address), "+OK", "REPLICAOF")
        await_state(members[0], "streaming")


@pytest.mark.full
@pytest.mark.parametrize("load", LOADS)
def test_stream_exceeds_the_memory(load):
    with following([SMALL]) as (redis, source, members):
        expect(members[0].do("REPLICAOF", *redis.address), "+OK", "REPLICAOF")
        await_state(members[0], "streaming")
        source.do("SET", "fits", os.urandom(3 * MB))
        expect(source.ask("WAIT 1 0"), 1, "a large command that fits is applied")
        LOADS[load](source)
        check_stop(members)


@pytest.mark.long
@pytest.mark.parametrize("load", LOADS)
@pytest.mark.parametrize("is_streaming", [False, True], ids=["full_sync", "stream"])
def test_follower_is_too_small(load, is_streaming):
    with following([1024, 1024, SMALL]) as (redis, source, members):
        members[0].do("RAFT", "TRANSFER", Connection(members[0]).info("raft_node_id"))
        if not is_streaming:
            LOADS[load](source)
        expect(members[0].do("REPLICAOF", *redis.address), "+OK", "REPLICAOF")
        if is_streaming:
            await_state(members[0], "streaming")
            LOADS[load](source)
        check_stop(members)


@pytest.mark.full
def test_replica_of_an_exhausted_node():
    with limited("rlimit", [SMALL]) as (node,):
        client = Connection(node)
        value = os.urandom(1000)
        length = client.do("RPUSH", "queue", *[value] * 20)  # With I/O threads, the string alone fills the node.
        client.do("SETRANGE", "large", 8 * MB - 1, "x")
        length += 10 * len(fill(client, lambda _: ["RPUSH", "queue", *[value] * 10], 50))
        exhaust(client, "rest")
        with Replica(node) as replica:
            await_fact(replica.is_linked, "the full sync")
            expect(replica.connection.ask("LLEN queue"), length, "the replica has the queue")
            for _ in range(300):  # Messages pass the gate, and enter the backlog.
                expect(client.do("PUBLISH", "channel", "m" * 60000), 0, "PUBLISH")
            expect(client.ask("LTRIM queue 0 9"), "+OK", "a deletion")
            await_fact(lambda: replica.connection.ask("LLEN queue") == 10, "it is replicated")


@pytest.mark.long
def test_change_feed_of_an_exhausted_node():
    """Each pop would copy its element into the feed."""
    with limited("rlimit", [SMALL]) as members:
        client = Connection(members[0])
        value = os.urandom(200)
        length = 50 * len(fill(client, lambda _: ["RPUSH", "queue", *[value] * 50], 50))
        expect(client.ask("LTRIM queue 10000 -1"), "+OK", "room for the feed")
        expect(client.ask("RAFT FEED CREATE feed MATCH queue MAXLEN 10000000"), "+OK", "the feed")
        exhaust(client, "rest")
        popped = 0
        while elements := client.ask("LPOP queue 1000"):
            popped += len(elements)
        expect(popped, length - 10000, "the queue is drained")
        restart(members)
