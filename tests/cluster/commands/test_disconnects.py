"""A disconnect takes effect before the commands that the node receives after it."""
import contextlib
import itertools
import os
import signal
import socket
import ssl
import struct
import subprocess

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.waits import await_fact, wait_until

CERTIFICATES = build.ROOT / "scripts/certificates"
# With two shards, the second one has these keys.
TAG = shards.tag_in(8192, 16383)
KEYS = (f"{TAG}{number}" for number in itertools.count())

# A wait, the command that would serve it, and one that finds the job if it has not. "@" is the key.
LIST = ("RPUSH @ job", "LPOP @")
SORTED_SET = ("ZADD @ 1 job", "ZPOPMIN @")
STREAM = ("XADD @ * job 1", "XREADGROUP GROUP g live STREAMS @ >")
MOVE = ("BLMOVE @ @taken LEFT RIGHT 0", *LIST)
WAITS = [MOVE, ("BRPOPLPUSH @ @taken 0", *LIST), ("BLPOP @ 0", *LIST), ("BRPOP @ 0", *LIST),
         ("BLMPOP 0 1 @ LEFT", *LIST), ("BZPOPMIN @ 0", *SORTED_SET), ("BZPOPMAX @ 0", *SORTED_SET),
         ("BZMPOP 0 1 @ MIN", *SORTED_SET), ("XREADGROUP GROUP g gone BLOCK 0 STREAMS @ >", *STREAM),
         ("XREADGROUP GROUP g gone BLOCK 0 NOACK STREAMS @ >", *STREAM)]


@contextlib.contextmanager
def suspended(*stopped):
    """The nodes see everything that is sent meanwhile in one event-loop iteration."""
    for node in stopped:
        suspend(node)
    try:
        yield
    finally:
        for node in stopped:
            node.process.send_signal(signal.SIGCONT)


def send(client, key, *lines):
    client.socket.sendall("".join(f"{line}\r\n" for line in lines).replace("@", key).encode())


def half_close(client):
    socket.socket.shutdown(client.socket, socket.SHUT_WR)  # The method of a TLS socket would end the decryption.


def reset(client):
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.close()


class Port:
    def __init__(self, node, address=None, context=None):
        self.node, self.address, self.context = node, address or node.address, context
        self.observer = self.connect()

    def connect(self):
        client = Connection(self.address, self.context)
        client.id = client.ask("CLIENT ID")
        return client

    def await_listed(self, client, text):
        wait_until(lambda: text in self.observer.do("CLIENT", "LIST", "ID", client.id), text, [self.node])

    @contextlib.contextmanager
    def job(self, commands, what):
        """Yields a worker, a producer and a key. The producer must have sent commands[1:] in the end."""
        with self.connect() as worker, self.connect() as producer:
            key = next(KEYS)
            if commands[1:] == STREAM:
                producer.ask(f"XGROUP CREATE {key} g $ MKSTREAM")
            yield worker, producer, key
            replies = [producer.read(), producer.read()]
            check("job" in str(replies[1]), f"{commands[0]}, {what}: the job is gone: {replies}")


def blocked_workers(port):
    for commands, leave in [*((each, Connection.close) for each in WAITS), (MOVE, half_close), (MOVE, reset)]:
        with port.job(commands, leave.__name__) as (worker, producer, key):
            send(worker, key, commands[0])
            port.await_listed(worker, "flags=b")
            with suspended(port.node):
                leave(worker)
                send(producer, key, *commands[1:])

    with port.job(MOVE, "unread input, and a producer that is readable first") as (worker, producer, key):
        send(worker, key, MOVE[0])
        port.await_listed(worker, "flags=b")
        with suspended(port.node):
            send(producer, key, "")
            send(worker, key, "PING")
            worker.close()
            send(producer, key, *LIST)

    with port.job(MOVE, "CLIENT KILL") as (worker, producer, key):
        send(worker, key, MOVE[0])
        port.await_listed(worker, "flags=b")
        send(producer, key, f"CLIENT KILL ID {worker.id}", *LIST)
        expect(producer.read(), 1, "CLIENT KILL")


def unapplied_waits(port, others):
    """Nothing is committed without the `others`."""
    for commands in (MOVE, WAITS[-1]):
        with port.job(commands, "not applied yet") as (worker, producer, key), suspended(*others):
            send(worker, key, commands[0])
            port.await_listed(worker, f"cmd={commands[0].split()[0].lower()}")
            worker.close()
            send(producer, key, *commands[1:])
            port.await_listed(producer, f"cmd={commands[2].split()[0].lower()}")


def unread_wait(port):
    """Only without I/O threads, because commands on different threads have no order."""
    with port.job(MOVE, "not read yet") as (worker, producer, key):
        port.observer.ask("PING")  # The poll for this command takes the producer off epoll's ready list.
        with suspended(port.node):
            send(worker, key, MOVE[0])
            worker.close()
            send(producer, key, *LIST)


def subscribers(port):
    kinds = [("SUBSCRIBE", "PUBLISH"), ("PSUBSCRIBE", "PUBLISH"), ("SSUBSCRIBE", "SPUBLISH")]
    for (subscribe, publish), leave in itertools.product(kinds, (Connection.close, reset, None)):
        with port.connect() as leaving, port.connect() as publisher, port.connect() as staying:
            channel = next(KEYS)
            for client in (leaving, staying):
                client.do(subscribe, channel)
            if leave is None:
                send(publisher, channel, f"CLIENT KILL ID {leaving.id}", f"{publish} @ text")
                expect(publisher.read(), 1, "CLIENT KILL")
            else:
                with suspended(port.node):
                    leave(leaving)
                    publisher.send(publish, channel, "text")
            expect(publisher.read(), 1, f"receivers after {subscribe} and {leave.__name__ if leave else 'a kill'}")
            expect(staying.read()[-1], "text", "the remaining subscriber's message")


def half_closed_clients(port):
    with port.connect() as client:
        key = next(KEYS)
        with suspended(port.node):
            send(client, key, "RPUSH @ a b", "BLPOP @ 0", "LLEN @", "BLPOP @ 0", "BLPOP @ 0", "RPUSH @ never")
            half_close(client)
        expect([client.read() for _ in range(4)], [2, [key, "a"], 1, [key, "b"]], "the replies before a wait")
        check(client.ends(), "the wait ends the connection")
        expect(port.observer.do("LLEN", key), 0, "nothing runs behind the wait")
    with port.connect() as client:
        client.ask("SUBSCRIBE a")
        with suspended(port.node):
            send(client, "", "SUBSCRIBE b", "PING", "UNSUBSCRIBE a")
            half_close(client)
        expect([client.read() for _ in range(3)], [["subscribe", "b", 2], ["pong", ""], ["unsubscribe", "a", 1]],
               "a subscriber's replies")
    with port.connect() as client:
        with suspended(port.node):
            send(client, next(KEYS), "HELLO 3", "SUBSCRIBE a", "RPUSH @ a", "BLPOP @ 0", "SUBSCRIBE b")
            half_close(client)
        check(client.file.read().endswith(b"$1\r\nb\r\n:2\r\n"), "a subscription outlasts a BLPOP that does not block")


def replies_before_a_wait_are_sent(port):
    """The reply is larger than the socket's buffers."""
    key, element = next(KEYS), "x" * (8 << 20)
    port.observer.do("RPUSH", key, element)
    with port.connect() as client:
        with suspended(port.node):
            send(client, key, "BLPOP @ 0", "BLPOP @ 0")
            half_close(client)
        await_fact(lambda: port.observer.do("LLEN", key) == 0, "the element is popped")
        check(client.read() == [key, element] and client.ends(), "it arrives, and the wait ends the connection")


def common(port):
    blocked_workers(port)
    subscribers(port)
    half_closed_clients(port)


@pytest.mark.long
@pytest.mark.parametrize("threads", [1, 4], ids=["main_thread", "io_threads"])
def test_single_node(directory, threads):
    subprocess.run([CERTIFICATES, directory, "server"], check=True)
    tls_port, path = nodes.free_port([]), os.path.join(directory, "socket")
    context = ssl.create_default_context(cafile=os.path.join(directory, "ca.crt"))
    options = ["--io-threads", str(threads), "--unixsocket", path, "--tls-port", str(tls_port),
               "--tls-auth-clients", "no", "--tls-cert-file", os.path.join(directory, "server.crt"),
               "--tls-key-file", os.path.join(directory, "server.key")]
    with nodes.Cluster(build.SERVER, 1, options) as (node,):
        replies_before_a_wait_are_sent(Port(node))
        for port in (Port(node), Port(node, ("127.0.0.1", tls_port), context), Port(node, path)):
            common(port)
            if threads == 1:
                unread_wait(port)


@pytest.mark.smoke
def test_leader_and_follower():
    with nodes.Cluster(build.SERVER, 3) as cluster:
        for node in (nodes.leader(cluster), nodes.follower(cluster)):
            port = Port(node)
            common(port)
            unapplied_waits(port, [other for other in cluster if other is not node])


def test_workers_leave_during_an_election():
    """They leave before and after the node has lost its leader, and have connected before or after the failure."""
    with nodes.Cluster(build.SERVER, 3) as cluster:
        port = Port(nodes.follower(cluster))
        keys, established = [next(KEYS) for _ in range(4)], [port.connect(), port.connect()]
        for key in keys:
            expect(port.observer.do("RPUSH", key, "job"), 1, "a job")
        with suspended(*(other for other in cluster if other is not port.node)):
            for pair in (keys[:2], keys[2:]):
                for key, connect in zip(pair, (established.pop, port.connect)):
                    with connect() as worker:
                        send(worker, key, "BLPOP @ 0")
                        port.await_listed(worker, "cmd=blpop")
                wait_until(lambda: port.observer.info("raft_leader_id") == "0", "the leader is lost", [port.node])
            await_fact(lambda: "cmd=blpop" not in port.observer.ask("CLIENT LIST"), "their connections are closed")
        nodes.await_ok(port.node, "SET elected 1")
        await_fact(lambda: [port.observer.do("LLEN", key) for key in keys] == [1] * 4, "the jobs are in their lists")


def test_job_is_pushed_during_an_election():
    """Each follower has workers that leave, and pushes the jobs for those of the other one."""
    with nodes.Cluster(build.SERVER, 3, nodes.CALM) as cluster, contextlib.ExitStack() as stack:
        leader = nodes.leader(cluster)
        ports = [Port(node) for node in cluster if node is not leader]
        jobs = []
        for (port, other), commands, is_blocked in itertools.product(
                (ports, ports[::-1]), (MOVE, WAITS[-1]), (True, False)):
            worker, key = port.connect(), next(KEYS)
            if commands[1:] == STREAM:
                port.observer.ask(f"XGROUP CREATE {key} g $ MKSTREAM")
            if is_blocked:
                send(worker, key, commands[0])
                port.await_listed(worker, "flags=b")
            jobs.append((port, worker, stack.enter_context(other.connect()), key, commands, is_blocked))
        suspend(leader)
        for port, worker, _, key, commands, is_blocked in jobs:
            if not is_blocked:
                send(worker, key, commands[0])
                port.await_listed(worker, f"cmd={commands[0].split()[0].lower()}")
            worker.close()
            port.observer.ask("PING")
        for _, _, producer, key, commands, _ in jobs:
            send(producer, key, commands[1])
        leader.kill()
        for _, _, producer, key, commands, is_blocked in jobs:
            producer.read()
            send(producer, key, commands[2])
            check("job" in str(producer.read()), f"{commands[0]}, blocked: {is_blocked}: the job is gone")


def test_worker_connects_during_a_failover():
    """The node holds its command back, and does not read the end of its input."""
    with nodes.Cluster(build.SERVER, 3) as cluster:
        leader, port, key = nodes.leader(cluster), Port(nodes.follower(cluster)), next(KEYS)
        expect(port.observer.do("RPUSH", key, "job"), 1, "a job")
        with suspended(*(other for other in cluster if other not in (leader, port.node))):
            leader.kill()
            with Connection(port.node) as worker:
                send(worker, key, "BLPOP @ 0")
                wait_until(lambda: "cmd=blpop" in port.observer.ask("CLIENT LIST"), "it is read", [port.node])
        nodes.await_ok(port.node, "SET elected 1")
        await_fact(lambda: "cmd=blpop" not in port.observer.ask("CLIENT LIST"), "its connection is closed")
        expect(port.observer.do("LLEN", key), 1, "the job is in its list")


def test_standalone_port():
    with shards.Shards(build.SERVER, [1, 1], ["--io-threads", "1"], spread=True,
                       standalone=True) as ((gateway,), (owner,)):
        ports = [Port(node, node.standalone) for node in (gateway, owner)]
        for port in ports:
            common(port)
            unread_wait(port)
        unapplied_waits(ports[0], [owner])
