"""A node with io-threads: what it shows, and that no byte is lost, reordered or buffered without
limit on the way through a thread, over TCP, TLS and a Unix socket."""
import concurrent.futures
import os
import signal
import socket
import ssl
import struct
import subprocess
import time

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = pytest.mark.threaded

CERTIFICATES = build.ROOT / "scripts/certificates"
LARGE = "".join(f"{n:07x}," for n in range(400_000))  # 3.2 MB, more than any window
FLOOD = 4  # replies of that size, which are more than a socket takes
OUTPUT_LIMITS = "normal 5mb 0 0 pubsub 256kb 0 0"


class Listeners:
    """The options of a node with I/O threads, a TLS port and a Unix socket."""

    def __init__(self, folder):
        subprocess.run([CERTIFICATES, folder, "server"], check=True)
        self.tls_port, self.path = nodes.free_port([]), os.path.join(folder, "socket")
        self.context = ssl.create_default_context(cafile=os.path.join(folder, "ca.crt"))
        self.options = ["--io-threads", "3", "--unixsocket", self.path, "--tls-port", str(self.tls_port),
                        "--tls-auth-clients", "no", "--tls-cert-file", os.path.join(folder, "server.crt"),
                        "--tls-key-file", os.path.join(folder, "server.key")]

    def connect_with_tls(self):
        return Connection(("127.0.0.1", self.tls_port), self.context)


@pytest.fixture
def listeners(directory):
    return Listeners(directory)


@pytest.fixture
def node(listeners):
    with nodes.Cluster(build.SERVER, 1, listeners.options) as (started,):
        yield started


@pytest.fixture
def admin(node):
    with Connection(node) as client:
        yield client


def store_large(client):
    expect(client.do("SET", "large", LARGE), "+OK", "a large value")


def client_field(admin, client_id, name):
    line = admin.do("CLIENT", "LIST", "ID", client_id)
    return dict(word.split("=", 1) for word in line.split())[name] if line else None


def await_gone(admin, client_id, text):
    await_fact(lambda: client_field(admin, client_id, "id") is None, text)


def flood(admin, client, last=b""):
    """Requests more than the socket takes, and returns the client's id when output is stuck."""
    client_id = client.ask("CLIENT ID")
    client.socket.sendall(b"GET large\r\n" * FLOOD + last)
    await_fact(lambda: "w" in client_field(admin, client_id, "events"), "the output is blocked")
    return client_id


def reads_flood(client):
    return all(client.read() == LARGE for _ in range(FLOOD))


def io_thread_count(node):
    tasks = f"/proc/{node.process.pid}/task"
    names = []
    for task in os.listdir(tasks):
        try:
            with open(f"{tasks}/{task}/comm", encoding="utf-8") as file:
                names.append(file.read())
        except (FileNotFoundError, ProcessLookupError):
            pass
    return sum(name.startswith("io-") for name in names)


@pytest.mark.smoke
def test_shown(node, admin):
    expect(io_thread_count(node), 2, "threads")
    expect(admin.info("io_threads_active"), "1", "io_threads_active")
    await_fact(lambda: admin.info("connected_clients") == "1", "only this client is left")
    clients = [Connection(node) for _ in range(3)]
    numbers = [client_field(admin, client.ask("CLIENT ID"), "fd") for client in clients]
    expect(len(set(numbers)), 3, "descriptors")
    expect(admin.ask("CONFIG RESETSTAT"), "+OK", "RESETSTAT")
    for client in clients:
        client.ask("PING")
    lines = admin.ask("INFO threads").split()
    expect(lines[2], "io_thread_0:clients=0,reads=0,writes=0", "the main thread")
    expect(sorted(line.split(":")[1] for line in lines[3:]),
           ["clients=2,reads=2,writes=2"] * 2, "the clients are spread evenly")
    expect(admin.info("io_threaded_reads_processed"), "5", "reads")
    expect(admin.info("io_threaded_writes_processed"), "6", "writes")
    expect(admin.ask("CONFIG SET io-threads 8 io-threads-do-reads yes"), "+OK", "CONFIG SET")
    expect(admin.ask("CONFIG GET io-threads"), ["io-threads", "8"], "the value for the next start")
    expect([admin.info(f"io_thread_{number}") is None for number in (2, 3)], [False, True], "the threads that run")
    check("Without effect: CONFIG SET io-threads 8" in node.log(), "CONFIG SET is logged")
    for client in clients:
        client.close()


def run_pipelines(connect, key):
    """Writes each pipeline whole before it reads, with values of many sizes."""
    client = connect()
    is_right = True
    for count in (1, 2, 17, 300):
        values = [LARGE[n:n + (n * 7919 % 40_000 if n % 16 == 0 else n)] for n in range(count)]
        for value in values:
            client.send("SET", key, value)
            client.send("GET", key)
        is_right &= all([client.read(), client.read()] == ["+OK", value] for value in values)
    client.close()
    return is_right


@pytest.mark.parametrize("name", ["tcp", "tls", "unix_socket"])
def test_transfers(listeners, node, admin, name):
    connect = {"tcp": lambda: Connection(node), "tls": listeners.connect_with_tls,
               "unix_socket": lambda: Connection(listeners.path)}[name]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        check(all(pool.map(lambda n: run_pipelines(connect, f"key{n}"), range(4))), f"{name}: pipelines")
    client = connect()
    store_large(client)
    flood(admin, client, b"QUIT\r\n")
    check(reads_flood(client) and client.read() == "+OK" and client.ends(), f"{name}: QUIT")
    client.close()

    client = connect()
    flood(admin, client, b"*1\r\n$x\r\n")
    check(reads_flood(client) and "Protocol error" in client.read() and client.ends(),
          f"{name}: a protocol error")
    client.close()

    client = connect()
    client_id = flood(admin, client)
    client.close()
    await_gone(admin, client_id, f"{name}: a client that leaves with unread replies")


def test_endings(node, admin):
    store_large(admin)
    client = Connection(node)
    flood(admin, client, b"INCR half\r\n")
    client.socket.shutdown(socket.SHUT_WR)
    check(reads_flood(client) and client.read() == 1 and client.ends(), "a half-closed client")

    client = Connection(node)
    expect(admin.do("CLIENT", "KILL", "ID", flood(admin, client)), 1, "CLIENT KILL")
    check(client.ends(), "a killed client is closed")

    for linger in (0, 1):  # with FIN, and with RST
        client = Connection(node)
        client.send("BLPOP", "list", 0)
        await_fact(lambda: admin.info("blocked_clients") == "1", "the client is blocked")
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", linger, 0))
        client.close()
        await_fact(lambda: admin.info("blocked_clients") == "0", "the blocked client is gone")


def test_limits(node, admin):
    """The limit holds one reply and not two, so the second must wait for the first to be sent."""
    store_large(admin)
    expect(admin.do("CONFIG", "SET", "client-output-buffer-limit", OUTPUT_LIMITS), "+OK", "limits")
    client = Connection(node)
    client_id = flood(admin, client)
    unsent = int(client_field(admin, client_id, "omem"))
    check(unsent < len(LARGE) + (2 << 20), f"the output of a slow client: {unsent}")
    check(reads_flood(client), "a slow client within its limit is served")
    await_fact(lambda: client_field(admin, client_id, "omem") == "0", "its output is sent")

    subscriber = Connection(node)
    subscriber.ask("SUBSCRIBE news")
    for _ in range(2000):
        if admin.do("PUBLISH", "news", LARGE[:50_000]) == 0:
            break
    expect(admin.info("client_output_buffer_limit_disconnections"), "1", "a stuck subscriber")
    check(subscriber.ends(), "it is closed")


def test_backpressure(node, admin):
    """A blocked client's requests are kept up to half of the query buffer limit."""
    expect(admin.ask("CONFIG SET client-query-buffer-limit 1mb"), "+OK", "the query buffer limit")
    client = Connection(node)
    client_id = client.ask("CLIENT ID")
    count = 300
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        sending = pool.submit(client.socket.sendall,
                              b"BLPOP gate 0\r\n" + b"STRLEN %s\r\n" % (b"k" * 10_000) * count)
        await_fact(lambda: "r" not in client_field(admin, client_id, "events"), "reading stops")
        await_fact(lambda: admin.info("blocked_clients") == "1", "the client is blocked")
        kept = int(client_field(admin, client_id, "qbuf"))
        check(512 << 10 <= kept <= (512 + 160) << 10, f"the query buffer has {kept} bytes")
        admin.ask("RPUSH gate open")
        expect(client.read(), ["gate", "open"], "BLPOP")
        check(all(client.read() == 0 for _ in range(count)), "the requests behind it")
        sending.result()


def test_shutdown(node, admin):
    store_large(admin)
    expect(admin.do("CONFIG", "SET", "client-output-buffer-limit", OUTPUT_LIMITS), "+OK", "limits")
    client = Connection(node)
    client_id = client.ask("CLIENT ID")
    client.socket.sendall(b"GET large\r\n" * FLOOD)
    await_fact(lambda: client_field(admin, client_id, "cmd") == "get", "the requests are read")
    node.process.send_signal(signal.SIGTERM)
    check(reads_flood(client) and client.ends(), "a shutdown delivers the replies")
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")


def test_cluster_ports(listeners):
    """The loop must still know that a client uses TLS after a thread has taken its TLS state."""
    with nodes.Cluster(build.SERVER, 1, [*listeners.options, "--cluster-enabled", "yes"]) as (node,):
        plain, secure = Connection(node), listeners.connect_with_tls()
        await_fact(lambda: isinstance(plain.ask("CLUSTER SLOTS"), list), "cluster mode is on")
        expect([client.ask("CLUSTER SLOTS")[0][2][1] for client in (plain, secure)],
               [node.address[1], listeners.tls_port], "the ports in CLUSTER SLOTS")


def test_idle_timeout():
    """A reply restarts the idle timeout, so that a client that was blocked for long can use it."""
    with nodes.Cluster(build.SERVER, 1, ["--io-threads", "3", "--timeout", "1"]) as (node,):
        client = Connection(node)
        began = time.monotonic()
        expect(client.do("BLPOP", "list", 2), None, "BLPOP")
        check(client.ends() and time.monotonic() - began > 3.5, "the timeout counts from the reply")


def test_counts(directory):
    with nodes.Cluster(build.SERVER, 1, ["--io-threads", "1"]) as (node,):
        admin = Connection(node)
        expect(io_thread_count(node), 0, "no threads")
        expect([admin.info("io_threads_active"), admin.info("io_threaded_reads_processed"),
                admin.ask("INFO threads")], ["0", "0", ""], "INFO without threads")

    node = nodes.Node(build.SERVER, nodes.free_port([]), str(directory / "limited"),
                      ["--io-threads", "128", "--maxclients", "10"])
    node.command = ["prlimit", "--nofile=256", *node.command]
    node.start()
    await_fact(lambda: node.ask("SET k v") == b"+OK\r\n", "a node with few descriptors serves")
    check("Started only 16 of 127 I/O threads" in node.log(), "the missing threads are logged")
    node.kill()
