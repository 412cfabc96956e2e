"""The HTTP port: probes and status through a cluster's life, and bad requests."""
import contextlib
import json
import os
import select
import signal
import socket
import subprocess
import threading

import pytest

from harness import build, nodes, scope, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.waits import PATIENCE_SECONDS, await_fact


CONNECTIONS_MAX = 64
HEALTHY = "Healthy: 3 nodes, and any 1 may fail."


@pytest.fixture
def node():
    with web.cluster(build.SERVER, 1) as (node,):
        yield node


def await_status(node, path, status):
    await_fact(lambda: web.get(node, path).status == status, f"{path} returns {status}")


def await_summary(node, text):
    await_fact(lambda: web.summary(node) == text, f"the summary is {text!r}")


def connect(node):
    return socket.create_connection(("127.0.0.1", node.http_port), PATIENCE_SECONDS)


def read_until_closed(connection):
    received = b""
    with contextlib.suppress(ConnectionError):
        while data := connection.recv(65536):
            received += data
    return received


def probes_during_bootstrap(cluster):
    first = cluster.nodes[0]
    first.start()
    await_summary(first, "Not serving: this node waits for the bootstrap.")
    expect([web.get(first, path).status for path in ("/livez", "/readyz", "/health", "/leader", "/metrics", "/")],
           [200, 503, 503, 503, 200, 200], "statuses during the bootstrap")
    check("[-]serving failed\n" in web.get(first, "/readyz").text, "a failure lists the checks")
    expect(json.loads(web.get(first, "/health").text), {"health": "false", "reason": "serving"}, "/health")
    for node in cluster.nodes[1:]:
        node.start()


def probes_when_healthy(members):
    for node in members:
        await_status(node, "/readyz", 200)
        await_summary(node, HEALTHY)
    node = nodes.follower(members)
    await_fact(lambda: web.get(node, "/health").text == '{"health":"true"}\n', "/health")
    await_fact(lambda: web.get(node, "/readyz").text == "ok\n", "/readyz")
    await_fact(lambda: "[+]read_index ok\n" in web.get(node, "/readyz?verbose").text, "?verbose lists the checks")
    await_fact(lambda: [web.get(node, "/leader").status for node in members]
               == [200 if b"master" in node.ask("ROLE") else 503 for node in members], "only the leader has /leader")
    version = Connection(node).info("hamok_version")
    await_fact(lambda: sorted((member["role"], member.get("version"), "lag_entries" in member, "http_port" in member)
                              for member in web.status(node)["members"])
               == [(role, version, True, True) for role in ("follower", "follower", "leader")],
               "a follower knows each member's role, version, lag and HTTP port")


def probes_after_failures(members):
    leader = nodes.leader(members)
    leader_id = Connection(leader).info("raft_node_id")
    survivors = [node for node in members if node is not leader]
    leader.kill()
    for node in survivors:
        await_summary(node, f"Serving, but one more failure stops it: {web.name(leader)} is down.")
        web.await_finding(node, "down", "at-risk")
        await_status(node, "/readyz", 200)
        await_fact(lambda node=node: web.metrics(node)[
            f'hamok_peer_up{{peer="{leader_id}",address="127.0.0.1:{leader.address[1]}"}}'] == 0, "hamok_peer_up")
    await_fact(lambda: str(web.status(survivors[0])["elections"][0]["leader"]) != leader_id, "the election is listed")
    newest, older, *_ = web.status(survivors[0])["elections"]
    check(newest["cause"] and newest["term"] > older["term"], f"with its cause and term: {newest}")

    last = nodes.leader(survivors)
    nodes.follower(survivors).kill()
    lost = " and ".join(f"127.0.0.1:{member['port']}" for member in web.status(last)["members"]
                        if member["port"] != last.address[1])
    await_summary(last, f"Not serving: there is no quorum, because {lost} are down.")
    web.await_finding(last, "no-quorum", "stopped")
    await_status(last, "/readyz", 503)
    await_status(last, "/leader", 503)
    expect(web.get(last, "/livez").status, 200, "/livez without a quorum")
    figures = web.metrics(last)
    expect([figures[name] for name in ("hamok_has_leader", "hamok_voters_up", "hamok_ready")], [0, 1, 0], "metrics")


@pytest.mark.smoke
@pytest.mark.http
@pytest.mark.threaded
def test_three_nodes():
    cluster = web.cluster(build.SERVER, 3)
    try:
        probes_during_bootstrap(cluster)
        probes_when_healthy(cluster.nodes)
        probes_after_failures(cluster.nodes)
    finally:
        cluster.__exit__()


def blocked_event_loop(node):
    """scripts/bench --parts http measures the response time."""
    await_status(node, "/readyz", 200)
    client = Connection(node)
    client.send("DEBUG", "SLEEP", 7)
    await_fact(lambda: web.metrics(node)["hamok_event_loop_stall_seconds"] > 0.5, "the stall is reported")
    expect(web.get(node, "/readyz").status, 200, "/readyz early in a slow command")
    await_fact(lambda: "[-]event_loop failed" in web.get(node, "/readyz").text, "/readyz fails after five seconds")
    expect([web.get(node, path).status for path in ("/livez", "/leader")], [200, 503], "late in a slow command")
    check(not select.select([client.socket], [], [], 0)[0], "the command was still running")
    expect(client.read(), "+OK", "the slow command")
    await_status(node, "/readyz", 200)


def trickle(connection):
    """Sends a request that never ends, a byte at a time, until the server responds or closes."""
    with contextlib.suppress(OSError):
        connection.sendall(b"GET /livez HTTP/1.1\r\nHost: a\r\nSlow: ")
        for _ in range(PATIENCE_SECONDS * 10):  # longer than the reader waits
            if select.select([connection], [], [], 0.2)[0]:
                return
            connection.sendall(b"x")


# A request, and the statuses that it may get. b"": the connection is closed without a response.
BAD_REQUESTS = [
    (b"GET /<script> HTTP/1.0\r\n\r\n", [b"404"]),
    (b"GET /../../etc/passwd HTTP/1.0\r\n\r\n", [b"404"]),
    (b"GET /node HTTP/1.0\r\n\r\n", [b"404"]),
    (b"POST /readyz HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999999\r\n\r\n", [b"405"]),
    (b"DELETE / HTTP/1.1\r\nHost: a\r\n\r\n", [b"405"]),
    (b"GET /livez HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n", [b"200"]),
    (b"GET /livez HTTP/1.1\r\nHost: a\r\nContent-Length: -1\r\n\r\n", [b"400", b""]),
    (b"GET / HTTP/9.9\r\n\r\n", [b"505"]),
    (b"GET /" + b"a" * 100_000 + b" HTTP/1.1\r\n\r\n", [b"414", b""]),
    (b"GET / HTTP/1.1\r\n" + b"Name: value\r\n" * 10_000 + b"\r\n", [b"431", b""]),
    (b"GET /?" + b"a&" * 5_000 + b" HTTP/1.1\r\n\r\n", [b"431", b"414", b""]),
    (b"*1\r\n$4\r\nPING\r\n", [b"400", b""]),
    (bytes(range(256)) * 4, [b"400", b""]),
]


@pytest.mark.http
@pytest.mark.threaded
def test_bad_requests(node):
    for request, statuses in BAD_REQUESTS:
        with connect(node) as connection:
            with contextlib.suppress(ConnectionError):
                connection.sendall(request)
            response = read_until_closed(connection)
        check(response[9:12] in statuses and b"<script>" not in response, f"{request[:40]} gets {response[:60]}")
    head = web.get(node, "/", "HEAD")
    expect((head.status, head.text), (200, ""), "HEAD")
    check("default-src 'none'" in head.headers["Content-Security-Policy"]
          and "unsafe" not in head.headers["Content-Security-Policy"], "the page has a strict policy")


@pytest.mark.http
@pytest.mark.threaded
def test_idle_connections(node):
    def descriptors():
        return len(os.listdir(f"/proc/{node.process.pid}/fd"))

    before, client = descriptors(), Connection(node)
    with contextlib.ExitStack() as stack:
        idle = []
        for _ in range(4):
            idle += [stack.enter_context(connect(node)) for _ in range(CONNECTIONS_MAX)]
            expect(web.get(node, "/livez").status, 200, "idle connections do not lock out a probe")
            check(descriptors() <= before + CONNECTIONS_MAX + 8, "descriptors are limited")
        expect(read_until_closed(idle[0]), b"", "the oldest connection is closed")
        expect(client.ask("SET a 1"), "+OK", "a client is served")
    await_fact(lambda: descriptors() <= before + 8, "descriptors are released")


@pytest.mark.http
@pytest.mark.threaded
def test_burst_of_connections(node):
    """Many wait in the backlog while the server is almost full. libmicrohttpd 1.0 reports them only after a delay."""
    with contextlib.ExitStack() as stack:
        for _ in range(CONNECTIONS_MAX - 3):
            stack.enter_context(connect(node))
        expect(web.get(node, "/livez").status, 200, "before the burst")
        suspend(node)
        for _ in range(CONNECTIONS_MAX):
            stack.enter_context(connect(node))
        node.process.send_signal(signal.SIGCONT)
        expect(web.get(node, "/livez").status, 200, "after a burst of connections")


@pytest.mark.http
@pytest.mark.threaded
def test_addresses():
    for directives, expected in (([], [200, 0]), (["--http-bind", "127.0.0.2"], [0, 200])):
        with web.cluster(build.SERVER, 1, directives) as (node,):
            expect([web.get(node, "/livez", host=host).status for host in ("127.0.0.1", "127.0.0.2")], expected,
                   f"addresses with {directives}")
            with connect(node) if not directives else contextlib.nullcontext():
                node.process.terminate()
                expect(node.process.wait(), 0, "a clean exit, also with an open connection")


@pytest.mark.http
@pytest.mark.threaded
def test_busy_port(node):
    directory = scope.directory()
    done = subprocess.run([build.SERVER, "--port", str(nodes.free_port([])), "--dir", directory, "--bind", "127.0.0.1",
                           "--http-port", str(node.http_port)], capture_output=True, text=True,
                          timeout=PATIENCE_SECONDS)
    check(done.returncode == 1 and "--http-port" in done.stderr, f"a busy port fails the start: {done.stderr}")
    check(not os.path.exists(os.path.join(directory, "node")), "and does not create a cluster")


@pytest.mark.http
@pytest.mark.full
@pytest.mark.no_sanitizers
def test_timeouts():
    with web.cluster(build.SERVER, 1, ["--enable-debug-command", "yes"]) as (node,), connect(node) as slow:
        sender = threading.Thread(target=trickle, args=[slow])
        sender.start()
        try:
            blocked_event_loop(node)
            expect(read_until_closed(slow), b"", "a request that never ends is closed")
        finally:
            node.kill()  # This ends the sender.
            sender.join()


@pytest.mark.no_sanitizers
@pytest.mark.skipif(build.has_http(), reason="the build has an HTTP port")
def test_http_disabled():
    done = subprocess.run([build.SERVER, "--http-port", "9121", "--check-config"], capture_output=True, text=True,
                          timeout=PATIENCE_SECONDS)
    check(done.returncode != 0, f"a build without libmicrohttpd refuses --http-port: {done.stdout}{done.stderr}")
