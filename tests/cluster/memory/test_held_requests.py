"""A node holds a large request while it is partitioned. The others do not know that, and fill up meanwhile."""
import itertools
import signal

import pytest

from harness import nodes
from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection, request
from harness.memory_limits import KINDS, fill, limited, restart
from harness.process import suspend
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers]

LIMIT_MB, VALUE_MB = 256, 36
OPTIONS = ["--raft-snapshot-log-min", "4gb", "--raft-snapshot-replay-time", "0", "--raft-unsealed-timeout", "600000"]
PLACES = ["arriving", "multi", "open", "sealed", "log"]


def hold_request(node, others, place):
    """Returns the request's client. The other nodes are down afterwards."""
    client, observer = Connection(node), Connection(node)
    expect(client.ask("EXISTS held"), 0, "its login is confirmed")
    text = request("SET", "held", b"v" * VALUE_MB * MB)
    if place == "multi":
        expect(client.ask("MULTI"), "+OK", "a transaction begins")
    client.socket.sendall(text[:-2])
    for other in others:
        suspend(other)
        if place == "open":
            other.kill()
    if place != "arriving":
        client.socket.sendall(text[-2:])
    if place == "multi":
        expect(client.read(), "+QUEUED", "the request is queued")
    elif place != "arriving":
        await_fact(lambda: int(observer.info("mem_clients_normal")) < MB, "the request is in a batch")
    check(int(observer.info("used_memory")) > VALUE_MB * MB, "the node holds it")
    suspend(node)
    for other in others:
        other.kill()
    return client


def fill_up(client, step_mb):
    """With step_mb, a few bytes of the log or of the snapshot allocate much memory at once."""
    if step_mb:
        fill(client, lambda number: ["SETRANGE", f"large:{number}", step_mb * MB - 100, "x"], 1)
    fill(client, lambda number: ["SET", number, b"j" * 60000], 20)


@pytest.mark.parametrize("kind, place, way, step_mb", [
    pytest.param(*case, marks=() if case == ("rlimit", "log", "snapshot", 0) else pytest.mark.long)
    for case in itertools.product(KINDS, PLACES, ["log", "snapshot"], [0, 20])])
@pytest.mark.sampled
def test_catch_up_with_a_full_cluster(kind, place, way, step_mb):
    with limited(kind, [LIMIT_MB] * 3, *OPTIONS, "--raft-log-retain", "4gb" if way == "log" else "0") as members:
        node = members.leader() if place == "log" else members.follower()
        others = nodes.Members(other for other in members if other is not node)
        client = hold_request(node, others, place)
        for other in others:
            other.start()
        nodes.wait_until_served(others)
        writer = Connection(others.leader())
        fill_up(writer, step_mb)
        if way == "snapshot":
            expect(writer.ask("SAVE"), "+OK", "the leader saves")
            await_fact(lambda: writer.info("raft_first_index") != "1", "it compacts its log")
        keys = b":%d\r\n" % writer.ask("DBSIZE")
        node.process.send_signal(signal.SIGCONT)
        await_fact(lambda: node.process.poll() is not None or node.ask("DBSIZE") == keys, "the node catches up")
        check(node.process.poll() is None, "it still runs")
        if place not in ("arriving", "multi"):
            reply = client.read()
            check(reply.endswith("not executed") or reply.startswith(("-UNKNOWN", "-OOM")), reply)
        expect(node.do("DEL", "held"), 0, "it accepts writes, and the request has not run")
        restart(members)
