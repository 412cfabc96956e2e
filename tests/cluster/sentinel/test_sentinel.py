"""The Sentinel ports of real nodes: discovery and events through failures, authentication and limits."""
import contextlib
import errno
import os
import select
import socket
import ssl
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.sentinels import NAME, Cluster, ask, fields
from harness.waits import PATIENCE_SECONDS, wait_until

WHERE = f"SENTINEL GET-MASTER-ADDR-BY-NAME {NAME}"
FAILOVER = f"SENTINEL FAILOVER {NAME}"


def address_of(node):
    return ["127.0.0.1", str(node.address[1])]


def subscribe(node):
    subscriber = Connection(node.sentinel)
    subscriber.ask("PSUBSCRIBE *")
    return subscriber


def await_event(subscriber, channel, text):
    """Returns the events before it."""
    earlier = []
    while (event := subscriber.read()[2:])[0] != channel or text not in event[1]:
        earlier.append(event)
    return earlier


def others(cluster, node):
    return [other for other in cluster.nodes if other is not node]


@pytest.fixture
def cluster():
    arguments = [*nodes.CALM, "--raft-unsealed-timeout", "2000"]
    with Cluster(build.SERVER, arguments=arguments, tls=True, network=True) as started:
        yield started


@pytest.mark.smoke
def test_discovery(cluster):
    leader = cluster.settled_leader()
    context = ssl.create_default_context(cafile=f"{cluster.tls}/ca.crt")
    context.load_cert_chain(f"{cluster.tls}/client.crt", f"{cluster.tls}/client.key")
    for node in cluster.nodes:
        plain, encrypted = Connection(node.sentinel), Connection(("127.0.0.1", node.sentinel_tls_port), context)
        master = fields(plain.ask(f"SENTINEL MASTER {NAME}"))
        expect(master["runid"], Connection(leader).info("run_id"), "the master's run id")
        expect(master["config-epoch"], Connection(node).info("raft_current_term"), "the epoch is the term")
        expect({(one["port"], one["runid"]) for one in map(fields, plain.ask(f"SENTINEL SENTINELS {NAME}"))},
               {(str(other.sentinel[1]), ask(other.sentinel, "SENTINEL MYID")) for other in others(cluster, node)},
               "the other Sentinels")
        expect(encrypted.ask(WHERE), ["127.0.0.1", str(leader.tls_port)], "a TLS client gets the TLS port")
    check(ask(leader, "SENTINEL MASTERS").startswith("-ERR unknown command"), "the data port has no SENTINEL")

    follower = others(cluster, leader)[0]
    ask(follower, "CONFIG SET replica-announce-ip a.example sentinel-announce-port 99")
    wait_until(lambda: ("a.example", "99") in [(one["ip"], one["port"]) for one in map(
        fields, ask(leader.sentinel, f"SENTINEL SENTINELS {NAME}"))], "announced addresses reach the others")
    refusal = Connection(follower).do("CONFIG", "SET", "replica-announce-ip", "a b\r\n")
    check("it must be a host name" in refusal, f"an invalid host is refused: {refusal}")
    Connection(follower).do("CONFIG", "SET", "replica-announce-ip", "", "sentinel-announce-port", 0)
    wait_until(lambda: {fields(one)["ip"] for one in ask(leader.sentinel, f"SENTINEL SENTINELS {NAME}")}
               == {"127.0.0.1"}, "the own address is announced again")


def count_until_released(client):
    answered = 0
    with contextlib.suppress(ConnectionError):
        while True:
            answered = client.ask("INCR released")
    return answered


def test_transfer(cluster):
    old = cluster.settled_leader()
    client, subscribers = Connection(old), [subscribe(node) for node in cluster.nodes]
    expect(ask(others(cluster, old)[0].sentinel, FAILOVER), "+OK", "SENTINEL FAILOVER on a follower")
    new = cluster.settled_leader()
    for subscriber in subscribers:
        await_event(subscriber, "+switch-master", " ".join([NAME, *address_of(old), *address_of(new)]))
    expect(client.ask("SET stays 1"), "+OK", "the former leader keeps its clients")


def test_transfer_releases_go_redis(cluster):
    """That library closes its busy connections as soon as it learns of a new master, and resends their commands."""
    old = cluster.settled_leader()
    idle, blocked, busy, watching, other = clients = [Connection(old) for _ in range(5)]
    sentinel = Connection(others(cluster, old)[0].sentinel)
    for connection in [*clients[:-1], sentinel]:
        expect(connection.ask("CLIENT SETINFO LIB-NAME go-redis(,go1.26)"), "+OK", "the library's name")
    watching.ask("WATCH watched")
    blocked.send("BLPOP", "nothing", 0)
    with ThreadPoolExecutor() as pool:
        writes = pool.submit(count_until_released, busy)
        expect(ask(old.sentinel, FAILOVER), "+OK", "SENTINEL FAILOVER")
        wait_until(lambda: sentinel.ask(WHERE) != address_of(old), "the new master is named")
        check(idle.ends() and blocked.ends(), "waiting connections are closed")
        expect(other.ask("GET released"), str(writes.result(PATIENCE_SECONDS)), "the writes that were answered")
    expect(watching.ask("PING"), "+PONG", "a transaction is not interrupted")
    with Connection(old) as late:
        expect([late.ask("CLIENT SETINFO LIB-NAME go-redis"), late.ask("PING")], ["+OK", "+PONG"], "a new connection")


def test_partition(cluster):
    leader = cluster.settled_leader()
    isolated, witness = others(cluster, leader)
    inside, outside = subscribe(isolated), subscribe(witness)
    client, operator = Connection(isolated), Connection(isolated)
    with cluster.partition(isolated):
        await_event(outside, "+sdown", f"slave 127.0.0.1:{isolated.address[1]} ")
        check(inside.ends(), "a partitioned node disconnects its subscribers")
        expect(ask(isolated.sentinel, WHERE), None, "and names no master")
        expect(fields(ask(isolated.sentinel, "SENTINEL MASTERS")[0])["flags"], "s_down,master,disconnected", "flags")
        check(client.ask("SET a 1").startswith("-CLUSTERDOWN") and client.ends(), "it closes after -CLUSTERDOWN")
        expect([operator.ask("PING"), operator.ask("PING")], ["+PONG"] * 2, "other connections stay")
    await_event(outside, "-sdown", f"127.0.0.1 {isolated.address[1]}")


def test_shutdown(cluster):
    old = cluster.settled_leader()
    client, transaction, subscriber = Connection(old), Connection(old), subscribe(old)
    transaction.ask("MULTI")
    old.process.terminate()
    writes = 0
    with contextlib.suppress(ConnectionError):
        while not select.select([client.socket], [], [], 0.01)[0]:
            writes += 1
            expect(transaction.ask("PING"), "+QUEUED", "a transaction is not interrupted")
            client.ask("INCR counted")
    await_event(subscriber, "+switch-master", " ".join([NAME, *address_of(old)]))
    check(client.ends(), "the client is released")
    expect(old.process.wait(PATIENCE_SECONDS), 0, "exit status")
    old.start()
    check(writes - 1 <= int(ask(cluster.settled_leader(), "GET counted") or 0) <= writes, "its writes are kept")


def is_refused(address):
    with socket.socket() as probe:
        return probe.connect_ex(address) == errno.ECONNREFUSED


def abort_once_refused(cluster):
    """Returns the node, or None if it has ended before the abort, as it may on a busy machine."""
    old = cluster.settled_leader()
    with Connection(old) as stopping, Connection(old) as operator:
        operator.ask("WATCH stays")
        stopping.send("SHUTDOWN")
        wait_until(lambda: is_refused(old.address), "the node stops accepting")
        with contextlib.suppress(ConnectionError):
            if operator.ask("SHUTDOWN ABORT") == "+OK":
                return old
    old.process.wait(PATIENCE_SECONDS)
    old.start()
    return None


def test_shutdown_closes_the_ports_first(cluster):
    """A connection that is released after its HELLO would cost the client an error."""
    old = wait_until(lambda: abort_once_refused(cluster), "a stop is aborted after the ports are closed")
    expect(ask(old, "PING"), "+PONG", "it accepts again")


def test_connections(cluster):
    leader = cluster.settled_leader()
    client, operator = Connection(leader.sentinel), Connection(leader.sentinel)
    # rueidis and valkey-go pipeline this handshake, and give up after an error in its first two replies.
    client.socket.sendall(b"HELLO 3\r\nCLIENT TRACKING ON OPTIN\r\nCLIENT SETINFO LIB-NAME rueidis\r\n"
                          b"CLIENT SETINFO LIB-VER 1.0.76\r\n")
    expect(client.read(), "%6", "HELLO 3")
    expect([client.read() for _ in range(15)][12:], ["+OK"] * 3, "the rest of rueidis's handshake")
    expect(client.ask(WHERE), address_of(leader), "its query")

    address = "{}:{}".format(*client.socket.getsockname())
    listed = operator.ask(f"CLIENT LIST ID {client.ask('CLIENT ID')}")
    check(f" addr={address} laddr=127.0.0.1:{leader.sentinel[1]} " in listed and "=rueidis" in listed, listed)
    began = time.monotonic()
    expect([operator.ask("CLIENT PAUSE 200"), client.ask("PING")], ["+OK", "+PONG"], "CLIENT PAUSE ends")
    check(time.monotonic() - began > 0.15, "it has held the command")
    expect(operator.ask(f"CLIENT KILL {address}"), "+OK", "CLIENT KILL")
    check(client.ends(), "it closes the connection")


def test_access(cluster):
    leader = cluster.settled_leader()
    admin = Connection(leader)
    admin.ask("ACL SETUSER reader on >r +get")
    admin.ask("ACL SETUSER operator on >o +failover")
    admin.ask("CONFIG SET sentinel-requirepass s")
    client = Connection(leader.sentinel)
    for line, wanted in [(WHERE, "-NOAUTH"), ("AUTH wrong", "-WRONGPASS"), ("AUTH default wrong", "-WRONGPASS"),
                         ("AUTH reader s", "-WRONGPASS"), ("PING", "-NOAUTH"), ("AUTH reader r", "+OK"),
                         ("PING", "+PONG"), (FAILOVER, "-NOPERM"), ("CLIENT KILL ID 9999", "-NOPERM")]:
        expect(client.ask(line).split()[0], wanted, line)
    check("Failed login from 127.0.0.1" in leader.log(), "a wrong password is logged")
    admin.ask("ACL DELUSER reader")
    admin.ask("ACL SETUSER later on >l +failover")
    check(client.ask(FAILOVER).startswith("-NOPERM"), "a deleted user has no permissions")
    for revocation in ("off", "resetpass >other"):  # A node that lags may have accepted the login after that.
        admin.ask("ACL SETUSER later on >l +client")
        expect([client.ask("AUTH later l"), client.ask("CLIENT UNPAUSE")], ["+OK"] * 2, "a valid login")
        admin.ask(f"ACL SETUSER later {revocation}")
        check(client.ask("CLIENT UNPAUSE").startswith("-NOPERM"), "a revoked login has no permissions")
    admin.ask("CONFIG SET requirepass d")
    client = Connection(leader.sentinel)
    for line, wanted in [("AUTH s", "+OK"), ("PING", "+PONG"), (FAILOVER, "-NOAUTH"),
                         ("CLIENT PAUSE 1", "-NOAUTH"), ("AUTH d", "+OK"), ("CLIENT PAUSE 1", "+OK"),
                         ("AUTH operator o", "+OK"), (FAILOVER, "+OK")]:
        expect(client.ask(line).split()[0], wanted, line)
    admin.do("CONFIG", "SET", "sentinel-requirepass", "")
    expect(ask(leader.sentinel, "PING"), "+PONG", "requirepass does not apply to discovery")


def test_limits():
    with Cluster(build.SERVER, 1, ["--maxclients", "20", "--sentinel-master-name", NAME, "second"]) as cluster:
        (node,) = cluster.nodes
        first = Connection(node.sentinel)
        expect(first.ask("SENTINEL GET-MASTER-ADDR-BY-NAME second"), address_of(node), "a single node is its master")
        check(first.ask(FAILOVER).startswith("-NOGOODSLAVE"), "it cannot fail over")

        large = Connection(node.sentinel)
        large.socket.sendall(b"*2\r\n$4\r\nPING\r\n$1000000\r\n")
        check(large.read().startswith("-ERR Protocol error") and large.ends(), "an oversized request")

        pipeline = Connection(node.sentinel)
        pipeline.socket.sendall(b"SENTINEL MASTERS\r\n" * 1000)
        pipeline.socket.shutdown(socket.SHUT_WR)
        expect(pipeline.file.read().count(b"config-epoch"), 2000, "a long pipeline is answered after its end")

        crowd = [Connection(node.sentinel) for _ in range(9)]
        expect([one.ask("PING") for one in crowd], ["+PONG"] * 9, "half of maxclients is admitted")
        expect(Connection(node.sentinel).read(), "-ERR max number of clients reached", "and no more")
        expect(ask(node, "SET a 1"), "+OK", "the data port still has room")


def test_only_tls():
    """Client certificates are all that protects the data port."""
    with Cluster(build.SERVER, 1, tls=True) as cluster:
        (node,) = cluster.nodes
        ask(node, "CONFIG SET port 0")
        check(ask(node.sentinel, FAILOVER).startswith("-NOPERM"), "a plain client cannot start a failover")
        check(ask(node.sentinel, "CLIENT LIST").startswith("-NOPERM"), "nor list the connections")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_slow_clients():
    with Cluster(build.SERVER, 1, ["--unauthenticated-timeout", "1"]) as cluster:
        (node,) = cluster.nodes
        subscriber, incomplete, deaf = subscribe(node), Connection(node.sentinel), Connection(node.sentinel)
        incomplete.socket.sendall(b"*1\r\n$4\r\nPI")
        deaf.socket.settimeout(1)
        with contextlib.suppress(TimeoutError):
            deaf.socket.sendall(b"COMMAND\r\n" * 2_000_000)
        expect(ask(node.sentinel, "PING"), "+PONG", "others are served meanwhile")
        check(incomplete.ends(), "an incomplete request times out")
        wait_until(lambda: "connected_clients:2\r" in ask(node.sentinel, "INFO"), "so does unread output")
        ask(node, "CONFIG SET sentinel-requirepass s")
        check(Connection(node.sentinel).ends(), "and a client that does not authenticate")
        expect(subscriber.ask("PING"), ["pong", ""], "an idle subscriber stays")


def protected_mode():
    """Runs in a network namespace, in which this machine has an address besides loopback."""
    host = "192.0.2.1"
    subprocess.run(f"ip link set lo up && ip address add {host}/32 dev lo", shell=True, check=True)
    with Cluster(build.SERVER, 1) as cluster:
        (node,) = cluster.nodes
        check(Connection((host, node.sentinel[1])).read().startswith("-DENIED"), "protected mode applies")
        ask(node, "CONFIG SET requirepass d")
        expect(ask((host, node.sentinel[1]), WHERE), [host, str(node.address[1])], "no loopback address is named")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_protected_mode():
    if subprocess.run(["unshare", "-rn", "true"], check=False).returncode != 0:
        pytest.skip("protected mode needs a network namespace")
    program = "import runpy, sys; runpy.run_path(sys.argv[1])['protected_mode']()"
    done = subprocess.run(["unshare", "-rn", sys.executable, "-c", program, __file__], cwd=build.TESTS, check=False,
                          env=os.environ | {"HAMOK_SERVER": build.SERVER})
    expect(done.returncode, 0, "protected mode")
