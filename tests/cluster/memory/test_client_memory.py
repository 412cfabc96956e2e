"""Clients cannot exhaust a node's memory. A full cache runs in a limited process, and clients that
read nothing make it hold far more than that limit. The node must refuse or disconnect them, and keep its keys."""
import contextlib
import re

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.client_loads import LOCAL_LOADS, LOGGED_LOADS, MB, Crowd, create_keys, encode, number, peak_mb
from harness.connection import Connection
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

THREADS = ("--io-threads", "3")
ALL_LOADS = LOCAL_LOADS + LOGGED_LOADS
CLOSED = (ConnectionError, ValueError)


# --- the default limit ----------------------------------------------------------------------------

def fill(control):
    """Only the keys with an expiry can be evicted."""
    create_keys(control)
    key, replies = 0, set()
    while number(control, "evicted_keys") == 0 and control.ask("DBSIZE") == key + 3:
        for key in range(key + 1, key + 101):
            control.send("SET", key, "v" * 10_000, "EX", 100_000)
        replies |= {control.read() for _ in range(100)}
    expect(replies, {"+OK"}, "the cache is filled")


def turned_away(control):
    """Clients that were disconnected, and replies that were replaced with -OOM."""
    refusals = re.search(r"errorstat_OOM:count=(\d+)", control.ask("INFO errorstats"))
    return number(control, "evicted_clients") + (int(refusals[1]) if refusals else 0)


def try_loads(node, loads, scale):
    control = Connection(node)
    expect(control.ask("CLIENT NO-EVICT ON"), "+OK", "the control connection stays")
    crowd = Crowd(node, control, scale)
    for load in loads:
        before, keys = turned_away(control), control.ask("DBSIZE")
        load(crowd)
        await_fact(lambda: turned_away(control) > before, f"{load.__name__}: clients are refused or evicted")
        if load in LOCAL_LOADS:
            expect(control.ask("SET small 1"), "+OK", f"{load.__name__}: the cache accepts writes")
            check(control.ask("DBSIZE") > keys * 0.85, f"{load.__name__}: the keys stay")
        if scale == 1:
            crowd.leave()
    crowd.leave()


def try_tracked_keys(node, limit_mb):
    client = Connection(node)
    expect(client.ask("CLIENT TRACKING ON"), "+OK", "tracking")
    count = limit_mb * 2
    for key in range(count):
        client.do("GET", f"{key:500000}")
    check(number(client, "tracking_total_keys") < count / 2, "the node forgets tracked keys")
    client.close()


@pytest.mark.long
@pytest.mark.parametrize("count, limit_mb, maxmemory_mb, loads, scale, options, on_leader", [
    pytest.param(1, 200, 40, ALL_LOADS, 1, THREADS, False, id="one_node", marks=pytest.mark.full),
    pytest.param(3, 200, 40, LOCAL_LOADS[3:5], 1, (), False, id="follower", marks=pytest.mark.full),
    pytest.param(3, 200, 40, LOCAL_LOADS[:5], 1, (), False, id="follower_more_loads", marks=pytest.mark.long),
    pytest.param(1, 512, 358, ALL_LOADS, 2, THREADS, False, id="one_full_node", marks=pytest.mark.long),
    pytest.param(3, 512, 358, ALL_LOADS, 2, (), False, id="full_follower", marks=pytest.mark.long),
    pytest.param(3, 512, 358, ALL_LOADS, 2, THREADS, True, id="full_leader", marks=pytest.mark.long)])
@pytest.mark.sampled
def test_limited(count, limit_mb, maxmemory_mb, loads, scale, options, on_leader):
    """A `scale` of 2 has twice the clients, and all loads at once."""
    cluster = nodes.Cluster(build.SERVER, count, [
        "--maxmemory", f"{maxmemory_mb}mb", "--maxmemory-policy", "volatile-lru", *options])
    for node in cluster.nodes:
        node.command[:0] = ["prlimit", f"--data={limit_mb * MB}"]
    with cluster as members:
        fill(Connection(nodes.leader(members)))
        node = nodes.leader(members) if on_leader or count == 1 else nodes.follower(members)
        try_loads(node, loads, scale)
        try_tracked_keys(node, limit_mb)
        check(nodes.equal_states(members), "all nodes have the same state")
        peaks = [peak_mb(member) for member in members]
        print(f"{limit_mb} MB, maxmemory {maxmemory_mb} MB {' '.join(options)}: peaks {peaks}")
        check(max(peaks) < limit_mb, "a control group would not have killed a node")


@pytest.mark.full
def test_replies_through_io_threads(directory):
    """The replies of one batch take all free memory, so the threads cannot hold copies of them. A Unix socket
    takes little of a reply."""
    path, value = f"{directory}/socket", "v" * 1_250_000
    cluster = nodes.Cluster(build.SERVER, 1, [*THREADS, "--unixsocket", path])
    cluster.nodes[0].command[:0] = ["prlimit", f"--data={200 * MB}"]
    with cluster as (node,):
        control, clients = Connection(node), [Connection(path) for _ in range(100)]
        expect([control.do("SET", "big", value), control.ask("CLIENT PAUSE 100000 WRITE")], ["+OK"] * 2, "the set-up")
        for client in clients:
            client.socket.sendall(b"SET small 1\r\nGET big\r\nGET big\r\nSET small 2\r\n")
        await_fact(lambda: " cmd=NULL " not in control.ask("CLIENT LIST"), "the requests arrive")
        expect([control.ask("CLIENT UNPAUSE"), control.ask("SET small 3")], ["+OK"] * 2, "the writes run")
        await_fact(lambda: turned_away(control) > 0, "not all replies fit")
        served = 0
        for client in clients:
            with contextlib.suppress(*CLOSED):
                served += [client.read() for _ in range(4)] == ["+OK", value, value, "+OK"]
        check(served >= 25, f"many clients get their whole replies: {served}")
        expect(control.ask("PING"), "+PONG", "the node is alive")


# --- the directive --------------------------------------------------------------------------------

def holding(node, size, *first):
    """A client with so many bytes in its open transaction."""
    client = Connection(node)
    for command in (*first, "MULTI"):
        client.ask(command)
    expect(client.do("SET", "never", "v" * size), "+QUEUED", f"{size} bytes are queued")
    return client


def stays(client):
    with contextlib.suppress(*CLOSED):
        return client.ask("PING") == "+QUEUED"
    return False


@pytest.mark.smoke
@pytest.mark.cluster(nodes=1)
def test_directive(cluster):
    (node,) = cluster
    control = Connection(node)
    clients = [holding(node, size * MB) for size in (1, 4, 2)]
    clients.append(holding(node, 5 * MB, "CLIENT NO-EVICT ON"))
    total = sum(int(line.split(" tot-mem=")[1].split()[0])
                for line in control.ask("CLIENT LIST").splitlines())
    check(12 * MB < total < 16 * MB, f"tot-mem shows the transactions: {total}")
    check(abs(number(control, "mem_clients_normal") - total) < MB, "so does mem_clients_normal")
    expect(control.ask("CONFIG SET maxmemory-clients 50%"), "+OK", "a percentage")
    expect([stays(client) for client in clients], [True] * 4, "it has no effect without maxmemory")
    expect(control.ask("CONFIG SET maxmemory 24mb"), "+OK", "maxmemory")
    expect([stays(client) for client in clients], [True, False, True, True], "the largest goes")
    expect(control.ask("CONFIG GET maxmemory-clients")[1], "50%", "CONFIG GET")
    expect(control.ask("CONFIG SET maxmemory-clients 1mb maxmemory 0"), "+OK", "bytes")
    expect([stays(client) for client in clients], [False, False, False, True], "NO-EVICT stays")
    expect(control.info("evicted_clients"), "3", "INFO counts them")
    expect(control.info("client_output_buffer_limit_disconnections"), "0", "and only there")
    expect(node.log().count("Evicting client: id="), 3, "the log names them")
    expect(control.ask("CONFIG RESETSTAT"), "+OK", "RESETSTAT")
    expect(control.info("evicted_clients"), "0", "it resets the counter")

    replica = Connection(node)
    replica.send("SYNC")
    await_fact(lambda: " flags=S " in control.ask("CLIENT LIST"), "a replica connects")
    replica.socket.sendall(encode("PING", b"v" * 4 * MB)[:-MB])
    await_fact(lambda: f" qbuf={3 * MB + 26} " in control.ask("CLIENT LIST"), "a replica stays")


@pytest.mark.cluster(nodes=1)
def test_idle_client(cluster):
    (node,) = cluster
    control, client = Connection(node), Connection(node)
    client_id = client.ask("CLIENT ID")

    def field(name):
        return int(re.search(rf" {name}=(\d+)", control.ask(f"CLIENT LIST ID {client_id}"))[1])

    expect(field("qbuf-free"), 0, "a client that sends little keeps no query buffer")
    for n in range(1, 41):
        expect(client.ask("INCR n"), n, "INCR")
    await_fact(lambda: field("tot-mem") <= 1280 + 448, "an idle client has only its two structures")
    expect(client.ask("INCR n"), 41, "its next write")


@pytest.mark.cluster(nodes=1)
def test_large_reply(cluster):
    (node,) = cluster
    control = Connection(node)
    expect(control.ask("CONFIG SET maxmemory-clients 0 maxmemory 100mb"), "+OK", "ample memory")
    control.do("SET", "big", "v" * MB)
    check(control.do("MGET", *["big"] * 140) == ["v" * MB] * 140, "a reply above maxmemory arrives")


@pytest.mark.cluster(nodes=1)
def test_reset_ends_no_evict_as_in_redis_8(cluster):
    with Connection(cluster[0]) as client:
        for replies, flags in (("7.0", "e"), ("8", "N")):
            for line in (f"CONFIG SET redis-compatibility {replies}", "CLIENT NO-EVICT ON", "RESET"):
                client.ask(line)
            check(f" flags={flags} " in client.ask("CLIENT INFO"), f"the flags with the replies of {replies}")
