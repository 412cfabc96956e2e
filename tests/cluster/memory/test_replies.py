"""Huge and unread replies do not exhaust a node, alone or as a follower of three. Each case has 700
MB of replies or more, and compares the node's peak resident memory with what it had before."""
import contextlib
import resource

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

MB = 1 << 20
COUNT = 700
VALUE = "v" * MB
MGET = "MGET" + " big" * COUNT + "\r\n"
GETS = "GET big\r\n" * COUNT
REPEATS = -(1 << 24)
HUGE_REPLIES = (
    MGET,
    f"SET other 1\r\n{MGET}",
    f"MULTI\r\n{GETS}INCR done\r\nEXEC\r\n",
    "WATCH other\r\nMULTI\r\n" + "GETEX big\r\n" * COUNT + "INCR done\r\nEXEC\r\n",
    f"SRANDMEMBER set {REPEATS}\r\n",
    f"HRANDFIELD hash {REPEATS} WITHVALUES\r\n",
    f"ZRANDMEMBER zset {REPEATS}\r\n",
    "SORT set ALPHA" + " GET #" * COUNT + "\r\n",
    "XREAD STREAMS" + " stream" * COUNT + " 0" * COUNT + "\r\n",
)


def peak_mb(node):
    with open(f"/proc/{node.process.pid}/status", encoding="ascii") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("VmHWM:")) // 1024


@contextlib.contextmanager
def growing_at_most(node, limit_mb, text):
    expect(Connection(node).ask("MEMORY PURGE"), "+OK", "free memory is returned")
    with open(f"/proc/{node.process.pid}/clear_refs", "w", encoding="ascii") as file:
        file.write("5")  # resets the peak
    before = peak_mb(node)
    yield
    growth = peak_mb(node) - before
    check(growth <= limit_mb, f"{text[:40]!r} took {growth} MB, more than {limit_mb}")


def sending(node, requests):
    client = Connection(node)
    client.socket.sendall(requests.encode())
    return client


def expect_disconnection(node, requests, limit_mb):
    with growing_at_most(node, limit_mb, requests):
        received = sending(node, requests).file.read(MB)
        check(len(received) < 16 * COUNT, f"{requests[:40]!r}: nothing of the reply is sent")


def try_configured_limit(node, control):
    expect(control.do("CONFIG", "SET", "client-output-buffer-limit", "normal 8mb 0 0"), "+OK", "8mb")
    for requests in HUGE_REPLIES:
        expect_disconnection(node, requests, 40)
    expect(control.info("client_output_buffer_limit_disconnections"), str(len(HUGE_REPLIES)),
           "INFO counts them")
    expect(control.ask("GET done"), "2", "both transactions ran to their end")
    expect(control.do("MGET", *["big"] * 7), [VALUE] * 7, "a reply below the limit arrives")
    expect(control.do("CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0"), "+OK", "0")


def try_implied_limit(node, control):
    """At most 100 MB, by the limit of the process."""
    _, hard_limit = resource.prlimit(node.process.pid, resource.RLIMIT_DATA)
    resource.prlimit(node.process.pid, resource.RLIMIT_DATA, (400 * MB, hard_limit))
    await_fact(lambda: control.info("raft_memory_limit_bytes") == str(400 * MB), "the node has read its limit")
    with growing_at_most(node, 150, MGET), sending(node, MGET + "PING\r\n") as client:
        expect([client.read()[:4], client.read()], ["-OOM", "+PONG"], "the read gets an error")


def try_unread_pipeline(node, control, before, after):
    """The reads return the value from between the two writes, however late the client reads."""
    with growing_at_most(node, 40, before + GETS):
        client = sending(node, before + GETS + after)
        await_fact(lambda: " events=rw " in control.ask("CLIENT LIST"), "the socket is full")
        for _ in range(before.count("\n")):
            client.read()
        reply = f"${MB}\r\n{VALUE}\r\n".encode()
        check(all(client.file.read(len(reply)) == reply for _ in range(COUNT)), "all values")
        if after:
            expect(client.read(), "+OK", "the write behind the reads")
    client.close()


@pytest.mark.smoke
@pytest.mark.parametrize("count", [pytest.param(1, id="one_node"),
                                   pytest.param(3, id="follower", marks=pytest.mark.full)])
def test_replies(count):
    with nodes.Cluster(build.SERVER, count) as members:
        node = members[0] if count == 1 else nodes.follower(members)
        control = Connection(node)
        for words in (("SET", "big"), ("SADD", "set"), ("HSET", "hash", "field"),
                      ("ZADD", "zset", 1), ("XADD", "stream", "*", "field")):
            control.do(*words, VALUE)
        try_configured_limit(node, control)
        try_unread_pipeline(node, control, "SET other 1\r\n" + "GET other\r\n" * 100, "")
        try_implied_limit(node, control)
        try_unread_pipeline(node, control, "SET other 1\r\n", "SET big small\r\n")
        check(nodes.equal_states(members), "all nodes have the same state")
