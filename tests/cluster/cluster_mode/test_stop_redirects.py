"""In cluster mode, a former leader answers with MOVED before it stops. go-redis 9 and Lettuce depend on that.

The node redirects for only a second. So the commands under test are pipelined behind a BLPOP, and are parsed when the
redirection ends its wait."""
import contextlib
import signal
import time

import pytest

from harness import build, nodes, sentinels, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.shards import do, key_slot
from harness.waits import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.no_sanitizers

ON = ["--cluster-enabled", "yes"]


def moved(key, node, host="127.0.0.1"):
    return f"-MOVED {key_slot(key)} {host}:{node.address[1]}"


def pipeline(node, *lines, connection=None):
    """Sends the lines in one piece, and waits until the first one blocks."""
    connection = connection or Connection(node)
    number = connection.ask("CLIENT ID")
    connection.socket.sendall("".join(line + "\r\n" for line in lines).encode())
    wait_until(lambda: " flags=b " in do(node, "CLIENT", "LIST", "ID", number), f"{lines[0]} blocks", [node])
    return connection


def remaining_replies(connection):
    replies = []
    with contextlib.suppress(ConnectionError):
        while True:
            replies.append(connection.read())
    return replies


def transfer(cluster):
    """Returns the former leader and the new one."""
    nodes.avoid_elections(cluster)
    former = nodes.leader(cluster)
    nodes.await_ok(former, "RAFT TRANSFER")
    return former, nodes.leader([node for node in cluster if node is not former])


def await_exit(node):
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")
    node.process = None


@pytest.mark.smoke
def test_commands():
    with nodes.Cluster(build.SERVER, 3, [*ON, "--io-threads", "2"]) as cluster:
        former, leader = transfer(cluster)
        do(leader, "XGROUP", "CREATE", "stream", "group", "$", "MKSTREAM")
        do(leader, "ACL", "SETUSER", "worker", "on", "nopass", "~queue", "+blpop", "+client|id")
        key = moved("key", leader)
        exchange = [("BLPOP queue 0", moved("queue", leader)), ("SET key 1", key), ("GET key", key), ("WATCH key", key),
                    ("EVAL \"return redis.call('set', KEYS[1], 1)\" 1 key", key), ("SPUBLISH key text", key),
                    ("SSUBSCRIBE key", key), ("MULTI", "+OK"), ("INCR key", key),
                    ("EXEC", "-EXECABORT Transaction discarded because of previous errors."),
                    ("MSET a 1 b 2", "-CROSSSLOT Keys in request don't hash to the same slot"),
                    ("PING", "+PONG")]
        client = pipeline(former, *(line for line, _ in exchange))
        blocked = {"stream": pipeline(former, "XREAD BLOCK 0 STREAMS stream $"),
                   "{stream}b": pipeline(former, "BLMOVE {stream}b {stream}c LEFT LEFT 0"),
                   "{stream}": pipeline(former, "XREADGROUP GROUP group one BLOCK 0 STREAMS stream >")}
        worker = Connection(former)
        worker.ask("AUTH worker any")
        pipeline(former, "BLPOP queue 0", connection=worker)
        transaction = Connection(former)
        expect([transaction.ask("MULTI"), transaction.ask("INCR key")], ["+OK", "+QUEUED"], "an open transaction")

        former.process.terminate()
        expect(worker.read(), moved("queue", leader), "a user who may not run CLIENT UNBLOCK")
        transaction.send("EXEC")
        check(remaining_replies(transaction) in ([key], []), "EXEC is redirected, unless it came too late")
        expect(remaining_replies(client), [reply for _, reply in exchange], "the replies to a pipeline")
        for name, connection in blocked.items():
            expect(remaining_replies(connection), [moved(name, leader)], f"a client that is blocked on {name}")
        await_exit(former)
        expect([do(leader, "EXISTS", "key"), do(leader, "RPUSH", "queue", "job"), do(leader, "LLEN", "queue")],
               [0, 1, 1], "no redirected command has run")


def test_abort():
    """SHUTDOWN of the current leader. Like go-redis, the client asks for CLUSTER SLOTS after MOVED."""
    arguments = [*ON, "--cluster-announce-hostname", "node.example", "--cluster-preferred-endpoint-type", "hostname"]
    with nodes.Cluster(build.SERVER, 3, arguments) as cluster:
        nodes.avoid_elections(cluster)
        former = nodes.leader(cluster)
        client = pipeline(former, "BLPOP queue 0", "INCR key", "SHUTDOWN ABORT", "INCR key", "CLUSTER SLOTS")
        operator = Connection(former)
        operator.send("SHUTDOWN")
        replies = [client.read() for _ in range(5)]
        leader = nodes.leader([node for node in cluster if node is not former])
        expect(replies[:4], [moved("queue", leader, "node.example"), moved("key", leader, "node.example"), "+OK", 1],
               "SHUTDOWN ABORT ends the redirection")
        expect(replies[4][0][2][:2], ["node.example", leader.address[1]], "CLUSTER SLOTS names the same node")
        check(operator.read().startswith("-ERR Errors trying to SHUTDOWN"), "the reply to SHUTDOWN")

        client = pipeline(former, "BLPOP queue 0")
        operator.send("SHUTDOWN", "NOW")
        expect(remaining_replies(client), [], "SHUTDOWN NOW does not redirect")
        await_exit(former)


@pytest.mark.long
def test_without_redirection():
    def stop(node, text):
        client = pipeline(node, "BLPOP queue 0")
        node.process.terminate()
        expect(remaining_replies(client), [], text)
        await_exit(node)

    with nodes.Cluster(build.SERVER, 3) as cluster:
        stop(nodes.leader(cluster), "without cluster mode")
    with nodes.Cluster(build.SERVER, 3, [*ON, "--shutdown-timeout", "2"]) as cluster:
        followers = [node for node in cluster if node is not nodes.leader(cluster)]
        stop(next(node for node in followers if "Became leader" not in node.log()), "a node that has never led")
        leader = nodes.leader([node for node in cluster if node.process is not None])
        client = pipeline(leader, "BLPOP queue 0")
        for node in cluster:
            if node is not leader:
                node.kill()
        leader.process.terminate()
        check(not any(shards.is_error(reply, "-MOVED") for reply in remaining_replies(client)), "no other leader")
        await_exit(leader)


@pytest.mark.long
def test_shards():
    with shards.Shards(build.SERVER, [3, 1]) as (first, second):
        foreign = shards.tag_in(0)
        shards.migrate(first, second, (0, 0))
        shards.await_agreement([first, second])
        former, leader = transfer(first)
        client = pipeline(former, "BLPOP queue 0", f"SET {foreign} 1", "SET key 1")
        former.process.terminate()
        expect([client.read() for _ in range(3)],
               [moved("queue", leader), moved(foreign, second[0]), moved("key", leader)], "each slot's own leader")
        former.process.send_signal(signal.SIGTERM)
        await_exit(former)


@pytest.mark.long
def test_sentinel_port():
    """Sentinel clients cannot follow MOVED, so the node serves and releases them first."""
    with sentinels.Cluster(build.SERVER, 3, ON) as cluster:
        former = cluster.settled_leader()
        client = pipeline(former, "BLPOP queue 0")
        began = time.monotonic()
        former.process.terminate()
        reply = client.read()
        check(time.monotonic() - began >= 1, "no redirection in the first second")
        leader = nodes.leader([node for node in cluster.nodes if node is not former])
        expect(reply, moved("queue", leader), "the clients that stay are redirected")
        await_exit(former)
