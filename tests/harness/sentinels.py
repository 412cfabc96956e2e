"""What the tests and the benchmark of the Sentinel ports share: a cluster that can be partitioned, client libraries
that write through Sentinel discovery, and the faults that they are put through."""
import collections
import contextlib
import json
import os
import selectors
import signal
import socket
import subprocess
import threading
import time

from harness import build, nodes
from harness.connection import Connection
from harness.process import die_with_parent, suspend
from harness.waits import PATIENCE_SECONDS, timeout_error, wait_until

HERE = os.path.dirname(os.path.abspath(__file__))
CERTIFICATES = str(build.ROOT / "scripts/certificates")
NAME = "mymaster"
# "redis" is node-redis. The names of Node's libraries are those in clients/package.json.
LIBRARIES = ("redis-py", "sidekiq", "ioredis", "redis")
NEWER_LIBRARIES = ("ioredis-6", "redis-6")


def ask(address, line):
    with contextlib.closing(Connection(address)) as connection:
        return connection.ask(line)


def fields(reply):
    return dict(zip(reply[::2], reply[1::2]))


class Network:
    """Relays the connections between nodes. Each node dials from its own loopback address, so the relay knows both
    ends. It stops reading the connections of an isolated node, which looks like lost packets to both sides. Clients
    dial from 127.0.0.1, and can still reach that node."""

    def __init__(self):
        self.isolated = None
        self.selector = selectors.DefaultSelector()
        self.links = {}  # socket: (the other socket, the hosts of the two nodes)
        self.held = []
        self.is_running = True
        self.thread = threading.Thread(target=self.run, daemon=True)

    def add(self, port, choose_node, distance=0):
        """Relays `port` to the port of the node that the function returns, each plus `distance`."""
        listener = socket.create_server(("127.0.0.1", port + distance))
        self.selector.register(listener, selectors.EVENT_READ, (choose_node, distance))

    def accept(self, listener, choose_node, distance):
        near, (source, _) = listener.accept()
        node = choose_node()
        try:
            far = socket.create_connection(("127.0.0.1", node.address[1] + distance))
        except OSError:
            near.close()
            return
        for one, other in ((near, far), (far, near)):
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.links[one] = other, () if source == "127.0.0.1" else (source, node.source_host)
            self.selector.register(one, selectors.EVENT_READ)

    def relay(self, one):
        other, hosts = self.links[one]
        if self.isolated in hosts:
            self.selector.unregister(one)
            self.held.append(one)
            return
        with contextlib.suppress(OSError):
            if data := one.recv(65536):
                other.sendall(data)
                return
        for end in (one, other):
            if end in self.held:
                self.held.remove(end)
            else:
                self.selector.unregister(end)
            del self.links[end]
            end.close()

    def run(self):
        while self.is_running:
            while self.isolated is None and self.held:
                self.selector.register(self.held.pop(), selectors.EVENT_READ)
            for key, _ in self.selector.select(0.05):
                if key.data is not None:
                    self.accept(key.fileobj, *key.data)
                elif key.fileobj in self.links:
                    self.relay(key.fileobj)

    def close(self):
        self.is_running = False
        self.thread.join()
        for end in self.held + [key.fileobj for key in self.selector.get_map().values()]:
            end.close()


class Faults:
    """Each fault lasts for a `with` statement. partition() needs a Network as `self.network`."""

    @contextlib.contextmanager
    def partition(self, node):
        """The node cannot reach the others, but clients can reach it."""
        self.network.isolated = node.source_host
        yield
        self.network.isolated = None

    @contextlib.contextmanager
    def freeze(self, node):
        """Nobody gets an answer from the node, as if its network cable were pulled."""
        suspend(node)
        yield
        node.process.send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def kill(self, node):
        node.kill()
        yield
        node.start()

    @contextlib.contextmanager
    def restart(self, node):
        node.process.terminate()
        node.process.wait(PATIENCE_SECONDS)
        yield
        node.start()


class Cluster(nodes.Cluster, Faults):
    """Nodes with a Sentinel port each, and with `tls` TLS ports too. With `network`, partition() works."""

    def __init__(self, program, count=3, arguments=(), tls=False, network=False, sentinel_password=None, witnesses=0,
                 on_disk=False):
        super().__init__(program, count, arguments, witnesses, on_disk=on_disk)
        self.sentinel_password = sentinel_password
        self.tls = os.path.join(self.root, "tls") if tls else None
        self.network = Network() if network else None
        if tls:
            subprocess.run([CERTIFICATES, self.tls], check=True, capture_output=True)
        for node in self.nodes:
            node.sentinel = ("127.0.0.1", nodes.free_port([]))
            node.command += ["--sentinel-port", str(node.sentinel[1])]
            if sentinel_password:
                node.command += ["--sentinel-requirepass", sentinel_password]
            if tls:
                node.tls_port, node.sentinel_tls_port = nodes.free_port([]), nodes.free_port([])
                node.command += ["--tls-port", str(node.tls_port), "--sentinel-tls-port", str(node.sentinel_tls_port),
                                 "--tls-ca-cert-file", f"{self.tls}/ca.crt", "--tls-cert-file",
                                 f"{self.tls}/server.crt", "--tls-key-file", f"{self.tls}/server.key"]
        if network:
            self.route_through_network()

    def route_through_network(self):
        announced = [nodes.free_port([]) for _ in self.nodes]
        for number, (node, port) in enumerate(zip(self.nodes, announced)):
            node.source_host = f"127.0.0.{11 + number}"
            node.command[node.command.index("--cluster") + 1] = ",".join(f"127.0.0.1:{one}" for one in announced)
            node.command += ["--announce", f"127.0.0.1:{port}", "--replica-announce-port", str(node.address[1]),
                             "--bind-source-addr", node.source_host]
            self.network.add(port, lambda node=node: node, nodes.PEER_PORT_DISTANCE)
        self.network.thread.start()

    def __enter__(self):
        super().__enter__()
        return self

    def __exit__(self, *_):
        super().__exit__()
        if self.network is not None:
            self.network.close()

    def connect_to_sentinel(self, node):
        """For a `with` statement."""
        connection = Connection(node.sentinel)
        if self.sentinel_password:
            connection.do("AUTH", self.sentinel_password)
        return contextlib.closing(connection)

    def settled_leader(self):
        """Waits until every Sentinel names the same node and sees all the others up."""
        def view(node):
            with self.connect_to_sentinel(node) as sentinel:
                replicas = sentinel.do("SENTINEL", "REPLICAS", NAME)
                if isinstance(replicas, str) or any(fields(one)["flags"] != "slave" for one in replicas):
                    return None
                return (sentinel.do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME) or [None, None])[1]

        def agreed():
            with contextlib.suppress(ConnectionError):
                ports = {view(node) for node in self.nodes}
                return next((node for node in self.nodes if ports == {str(node.address[1])}), None)
            return None
        return wait_until(agreed, "the Sentinels agree on a master")

    @contextlib.contextmanager
    def transfer(self, node):
        """Also waits for +switch-master, to which some libraries react."""
        with self.connect_to_sentinel(node) as subscriber, self.connect_to_sentinel(node) as operator:
            subscriber.ask("SUBSCRIBE +switch-master")
            wait_until(lambda: operator.ask(f"SENTINEL FAILOVER {NAME}") == "+OK", "SENTINEL FAILOVER")
            subscriber.read()
        yield


class Writer:
    """A library that pushes 1, 2, 3, ... onto a list of its own."""

    def __init__(self, library, settings, packages):
        self.library, self.key = library, f"queue:{library}"
        self.acknowledged, self.times, self.errors = [], [], []
        program = {"redis-py": ["/usr/bin/python3", "-P", os.path.join(HERE, "clients", "sentinel.py")],
                   "sidekiq": ["ruby", os.path.join(HERE, "clients", "sentinel.rb")],
                   }.get(library, ["node", os.path.join(packages, "sentinel.mjs")])
        self.process = subprocess.Popen([*program, json.dumps({**settings, "library": library, "key": self.key})],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                        preexec_fn=die_with_parent)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            if line.startswith("ok "):
                self.times.append(time.monotonic())
                self.acknowledged.append(int(line.split()[1]))
            elif line.startswith("error "):  # node-redis prints lines of its own
                self.errors.append(line.strip())

    def longest_pause(self, since):
        """In seconds, between two acknowledged writes of which the second came after `since`."""
        times = list(self.times)
        return max(later - earlier for earlier, later in zip(times, times[1:]) if later > since)

    def stored(self, connection):
        """How often each number is in the list."""
        values = [json.loads(text) for text in connection.do("LRANGE", self.key, 0, -1)]
        return collections.Counter(value["args"][0] if self.library == "sidekiq" else value for value in values)


class Writers(list):
    """`with Writers(...) as writers:` gives libraries that are already writing. `timeout` is theirs, in seconds.
    They are given the Sentinel ports of the nodes `known`, by default of all. `interval` is the pause after a
    write, in seconds."""

    def __init__(self, cluster, libraries, packages, timeout, known=None, interval=0.01):
        ports = [node.sentinel_tls_port if cluster.tls else node.sentinel[1] for node in known or cluster.nodes]
        settings = {"sentinels": ports, "tls": cluster.tls, "timeout": timeout, "interval": interval,
                    "sentinel_password": cluster.sentinel_password}
        super().__init__(Writer(library, settings, packages) for library in libraries)

    def await_progress(self, writes=10):
        for writer, goal in [(writer, len(writer.acknowledged) + writes) for writer in self]:
            with contextlib.suppress(TimeoutError):
                wait_until(lambda: len(writer.acknowledged) >= goal or writer.process.poll() is not None, "")
            if len(writer.acknowledged) < goal:
                raise timeout_error(f"{writer.library} does not continue: {writer.errors[-3:]}", self)

    def stop(self):
        for writer in self:
            writer.process.stdin.close()
        for writer in self:
            writer.process.wait(PATIENCE_SECONDS)
            writer.reader.join()

    def __enter__(self):
        try:
            self.await_progress()
        except TimeoutError:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for writer in self:
            writer.process.kill()
            writer.process.wait()


def survive(cluster, writers, fault, node):
    """Applies one of the cluster's faults until all writers have continued. Returns each library's longest pause and
    its errors."""
    errors_before = [len(writer.errors) for writer in writers]
    began = time.monotonic()
    with fault(node):
        writers.await_progress()
    cluster.settled_leader()
    writers.await_progress()
    return {writer.library: (writer.longest_pause(began), writer.errors[before:])
            for writer, before in zip(writers, errors_before)}
