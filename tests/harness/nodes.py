"""Servers under test: real hamok-server processes that die with the test, on free ports, each with a
private directory."""
import os
import random
import re
import shutil
import socket
import time

from harness import corpus, scope
from harness.connection import Connection
from harness.process import Process
from harness.waits import PATIENCE_SECONDS, timeout_error, wait_until

READY_SECONDS = 20
LOADING = re.compile(r": \d+ of (?:about )?\d+ MiB$", re.M)
PEER_PORT_DISTANCE = 10000
# Below the ports that the system gives to outgoing connections (32768 and up), the peer ports too;
# and apart from those of harness.c. None is a number of slots, because tests mask the ports in replies.
PORTS = range(16400, 20000)
# Arguments for a case that causes its own elections, and must see no other on a loaded machine.
CALM = ["--raft-election-timeout", "2000", "--raft-heartbeat-interval", "50"]
# Arguments for a case that compares replies with those of Redis 7.0.
AS_REDIS_7 = ["--redis-compatibility", "7.0"]


def is_free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


def reserve(port):
    """A socket's name shows other tests that the port is taken, until the scope ends."""
    name = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    try:
        name.bind(f"\0hamok-test-port-{port}")
    except OSError:
        name.close()
        return False
    scope.on_exit(name.close)
    return True


def free_port(taken):
    while True:
        port = random.choice(PORTS)
        if (port not in taken and reserve(port) and is_free(port)
                and is_free(port + PEER_PORT_DISTANCE)):
            return port


class Node(Process):
    def __init__(self, program, port, directory, arguments):
        super().__init__([program, "--port", str(port), "--dir", directory, *arguments], directory + ".log")
        self.address = ("127.0.0.1", port)
        self.directory = directory
        self.standalone = None

    def add_standalone_port(self):
        """Sets standalone-port for the next start. `standalone` is its address."""
        self.standalone = ("127.0.0.1", free_port([]))
        self.command += ["--standalone-port", str(self.standalone[1])]

    @property
    def is_witness(self):
        return ("--raft-role", "witness") in zip(self.command, self.command[1:])

    def set_role(self, role):
        """Sets raft-role for the next start."""
        if "--raft-role" not in self.command:
            self.command += ["--raft-role", role]
        self.command[self.command.index("--raft-role") + 1] = role

    def has_logged_ready(self):
        """Since its last start."""
        return "Ready to accept connections" in self.log().partition(f", PID: {self.process.pid},")[2]

    def start(self):
        os.makedirs(self.directory, exist_ok=True)
        super().start()

    def do(self, *words):
        """Sends one command on a new connection."""
        with Connection(self) as connection:
            return connection.do(*words)

    def ask(self, command):
        """The raw reply, empty if there is none."""
        try:
            client = corpus.Client(self.address, 2, timeout=2)
        except OSError:
            return b""
        reply = client.ask(command)
        client.close()
        return reply


class Members(list):
    """The nodes of one Raft group."""

    def running(self):
        return [node for node in self if node.process is not None]

    def leader(self):
        return leader(self.running())

    def follower(self):
        return follower(self.running())


class Cluster:
    """`with Cluster(program, 3) as nodes:` gives nodes that serve. The last `witnesses` of them are witnesses:
    `with Cluster(program, 3, witnesses=1) as (first, second, witness):`. With `standalone`, each data node has a
    standalone port, at the address `node.standalone`."""

    def __init__(self, program, count, arguments=(), witnesses=0, standalone=False, on_disk=False):
        self.root = scope.directory(on_disk)
        ports = []
        for _ in range(count):
            ports.append(free_port(ports))
        members = ",".join(f"127.0.0.1:{port}" for port in ports)
        founding = ["--cluster", members] if count > 1 else []
        self.nodes = Members(Node(program, port, os.path.join(self.root, f"node-{port}"),
                                  [*founding, *arguments]) for port in ports)
        for node in self.nodes[count - witnesses:]:
            node.set_role("witness")
        for node in self.nodes[:count - witnesses] if standalone else ():
            node.add_standalone_port()

    def __enter__(self):
        for node in self.nodes:
            node.start()
        try:
            self.wait_until_served()
        except BaseException:
            self.__exit__()
            raise
        return self.nodes

    def wait_until_served(self):
        wait_until_served(self.nodes)

    def __exit__(self, *_):
        """The logs stay until the scope ends."""
        for node in self.nodes:
            node.kill()
            shutil.rmtree(node.directory, ignore_errors=True)


class RedisServer(Process):
    """Debian's, or the given program, with these lines of redis.conf."""

    def __init__(self, *lines, program="redis-server", arguments=()):
        self.address = ("127.0.0.1", free_port([]))
        root = scope.directory()
        self.directory = os.path.join(root, "data")
        os.mkdir(self.directory)
        path = os.path.join(self.directory, "redis.conf")
        with open(path, "w", encoding="utf-8") as file:
            file.write("\n".join(["bind 127.0.0.1", f"port {self.address[1]}", 'save ""',
                                  f"dir {self.directory}", *lines, ""]))
        super().__init__([program, path, *arguments], os.path.join(root, "redis.log"))
        self.start()

    def accepts(self):
        with socket.socket() as probe:
            return probe.connect_ex(self.address) == 0

    def __enter__(self):
        wait_until(self.accepts, f"{self.command[0]} does not listen", [self])
        return self

    def __exit__(self, *_):
        self.kill()
        shutil.rmtree(self.directory, ignore_errors=True)


def follower(nodes):
    """A node that is not the leader."""
    return next(node for node in nodes if b"slave" in node.ask("ROLE"))


def state(node):
    fields = dict(line.split(b":", 1) for line in node.ask("INFO raft").split(b"\r\n")
                  if b":" in line)
    return fields.get(b"raft_last_applied_index"), fields.get(b"raft_state_digest")


def loading_progress(members):
    """Grows while a node loads its files."""
    return len({(node, line) for node in members for line in LOADING.findall(node.log())})


def wait_until_served(members):
    """A write succeeds through every data node, and every witness participates."""
    deadline, loaded = time.monotonic() + READY_SECONDS, 0
    for node in members:
        while not (node.has_logged_ready() if node.is_witness else node.ask("DEL served") == b":0\r\n"):
            if time.monotonic() > deadline and loading_progress(members) > loaded:
                deadline, loaded = time.monotonic() + READY_SECONDS, loading_progress(members)
            if time.monotonic() > deadline or node.process.poll() is not None:
                raise timeout_error(f"{node.command} does not serve", members)
            time.sleep(0.02)


def equal_states(cluster):
    """All data nodes come to one index, and have one digest there."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        states = {state(node) for node in cluster if not getattr(node, "is_witness", False)}
        if len({index for index, _ in states}) == 1:
            return len(states) == 1
        time.sleep(0.02)
    return False


def leader(cluster):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        for node in cluster:
            if b"master" in node.ask("ROLE"):
                return node
        time.sleep(0.02)
    raise timeout_error("no leader", cluster)


def await_ok(node, command):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while node.ask(command) != b"+OK\r\n":
        if time.monotonic() > deadline:
            raise timeout_error(node.log(), [node])
        time.sleep(0.02)


def compact_log(node, index):
    """Only whole log files are removed, so it needs some more writes."""
    def is_compacted():
        for _ in range(16):
            client.do("SET", "padding", "x" * 65536)
        client.ask("SAVE")
        return int(client.info("raft_first_index")) > index
    with Connection(node) as client:
        wait_until(is_compacted, "the log is compacted", [node])


def set_election_timeout(members, milliseconds):
    await_ok(members[0], f"CONFIG SET raft-election-timeout {milliseconds}")
    for node in members:
        wait_until(lambda node=node: node.do("CONFIG", "GET", "raft-election-timeout")[1] == str(milliseconds),
                   "the election timeout applies", members)


def avoid_elections(members):
    """For a case that relies on the roles of a group's nodes. The timeout outlasts the stalls of a busy machine. A much
    longer one would delay the case, because nodes exchange their addresses twice per timeout."""
    set_election_timeout(members, 4000)
