"""Servers as processes: start, ask, measure, stop. Debian's redis-server and Hamok side by side.

Every server gets a private directory and ports nobody else uses, and dies with this program."""
import os
import shutil
import socket
import subprocess
import tempfile
import time

from harness import nodes
from harness.process import Process

# Where Hamok's log is synced to during a measurement: must be a real disk.
DISK = os.environ.get("BENCH_DIRECTORY") or tempfile.gettempdir()


def free_ports(count):
    ports = []
    for _ in range(count):
        ports.append(nodes.free_port(ports))
    return ports


class ReplyError(Exception):
    """An error reply."""


class Connection:
    """A RESP2 client for questions and bulk loads; what is measured uses redis-benchmark."""

    def __init__(self, port, timeout_s=60, host="127.0.0.1"):
        self.socket = socket.create_connection((host, port), timeout_s)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb", 1 << 16)

    def close(self):
        self.file.close()
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def send(self, commands):
        self.socket.sendall(b"".join(map(encode, commands)))

    def receive(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the server closed the connection")
        mark, rest = line[:1], line[1:-2]
        if mark == b"-":
            return ReplyError(rest.decode(errors="replace"))
        if mark == b":":
            return int(rest)
        if mark == b"$":
            return None if rest == b"-1" else self.file.read(int(rest) + 2)[:-2]
        if mark == b"*":
            return None if rest == b"-1" else [self.receive() for _ in range(int(rest))]
        return rest.decode()

    def call(self, *command):
        self.send([command])
        reply = self.receive()
        if isinstance(reply, ReplyError):
            raise reply
        return reply

    def load(self, commands, batch=500):
        """Many commands whose replies must not be errors, a pipeline at a time."""
        waiting = []
        for command in commands:
            waiting.append(command)
            if len(waiting) == batch:
                self.load_now(waiting)
                waiting = []
        self.load_now(waiting)

    def load_now(self, commands):
        self.send(commands)
        for command in commands:
            reply = self.receive()
            if isinstance(reply, ReplyError):
                raise ReplyError(f"{command[0]}: {reply}")


def encode(command):
    parts = [part if isinstance(part, bytes) else str(part).encode() for part in command]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts)


class Node(Process):
    """One server process."""

    def __init__(self, command, port, directory):
        super().__init__(command, os.path.join(os.path.dirname(directory), f"{port}.log"))
        self.port, self.directory = port, directory
        os.makedirs(directory, exist_ok=True)
        self.start()

    def connect(self, timeout_s=60):
        return Connection(self.port, timeout_s)

    def ask(self, *command):
        with self.connect() as connection:
            return connection.call(*command)

    def info(self, section):
        text = self.ask("INFO", section).decode()
        return dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line)

    def is_leader(self):
        try:
            return self.ask("ROLE")[0] == b"master"
        except (OSError, ReplyError):
            return False

    def cpu_s(self):
        """Processor seconds of all threads so far, exact to the nanosecond (/proc/PID/stat counts
        in hundredths): the clock of a process has the number (~PID << 3) | 2."""
        return time.clock_gettime((~self.process.pid << 3) | 2)

    def written_bytes(self):
        """To files so far, whether or not they have reached the disk."""
        with open(f"/proc/{self.process.pid}/io", encoding="ascii") as file:
            return next(int(line.split()[1]) for line in file if line.startswith("write_bytes:"))

    def rss_bytes(self, field="VmRSS"):
        """The resident memory now, or with "VmHWM" its peak."""
        with open(f"/proc/{self.process.pid}/status", encoding="ascii", errors="replace") as file:
            for line in file:
                if line.startswith(f"{field}:"):
                    return int(line.split()[1]) * 1024
        raise RuntimeError(f"no {field}")

    def stop(self):
        if self.process is not None and self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(20)
            except subprocess.TimeoutExpired:
                self.kill()


class Cluster:
    """One or more nodes that hold the same data. A Redis is a cluster of one.

    Witnesses hold no data, so they are not among `nodes`."""

    def __init__(self, name, members, directory, witnesses=()):
        self.name, self.nodes, self.directory = name, members, directory
        self.witnesses = witnesses
        try:
            self.await_ready()
        except BaseException:
            for node in self.processes():
                node.stop()
            raise

    def processes(self):
        return [*self.nodes, *self.witnesses]

    def await_ready(self, timeout_s=30):
        """Until every node answers a read, so a leader is known everywhere."""
        for node in self.nodes:
            self.await_true(lambda node=node: answers(node), timeout_s,
                            f"the node on port {node.port} does not answer")

    def await_true(self, condition, timeout_s, complaint):
        deadline_s = time.monotonic() + timeout_s
        while not condition():
            if time.monotonic() > deadline_s:
                raise TimeoutError(f"{self.name}: {complaint} (logs: {self.directory})")
            time.sleep(0.01)

    def leader(self):
        found = []

        def look():
            found[:] = [node for node in self.nodes if node.is_leader()]
            return len(found) == 1

        self.await_true(look, 30, "no single leader")
        return found[0]

    def followers(self):
        leader = self.leader()
        return [node for node in self.nodes if node is not leader]

    def cpu_s(self):
        return sum(node.cpu_s() for node in self.processes())

    def written_bytes(self):
        return sum(node.written_bytes() for node in self.processes())

    def await_equal(self, timeout_s=60):
        """Until all nodes have applied the same index; then their digests must be equal."""
        if len(self.nodes) == 1:
            return
        states = []

        def equal():
            states[:] = [node.info("raft") for node in self.nodes]
            return len({state["raft_last_applied_index"] for state in states}) == 1

        self.await_true(equal, timeout_s, "the nodes do not reach the same index")
        digests = {state["raft_state_digest"] for state in states}
        if len(digests) != 1:
            raise AssertionError(f"the digests differ at an equal index: {sorted(digests)}")

    def stop(self):
        for node in self.processes():
            node.stop()
        shutil.rmtree(self.directory, ignore_errors=True)


def answers(node):
    try:
        return node.ask("EXISTS", "readiness") == 0
    except (OSError, ReplyError):
        return False


def start_redis(syncs=None, directives=(), program="redis-server"):
    """`syncs`: when its append-only file does, "always" or "everysec". None: it has none."""
    directory = tempfile.mkdtemp(prefix="bench-redis-", dir=DISK)
    (port,) = free_ports(1)
    command = [program, "--port", str(port), "--save", "", "--appendonly",
               "yes" if syncs else "no", "--appendfsync", syncs or "no", "--dir", directory,
               *directives]
    return Cluster("redis", [Node(command, port, os.path.join(directory, "data"))], directory)


def start_redis_pair(directives, program):
    """The replica gets no requests, so it counts like a witness: with its CPU time only."""
    directives = [*directives, "--repl-diskless-sync-delay", "0"]
    cluster = start_redis("everysec", directives, program)
    (port,) = free_ports(1)
    data = os.path.join(cluster.directory, "replica")
    cluster.witnesses = [Node([program, "--port", str(port), "--save", "", "--appendonly", "yes", "--appendfsync",
                               "everysec", "--dir", data, "--replicaof", "127.0.0.1", str(cluster.nodes[0].port),
                               *directives], port, data)]
    cluster.await_true(lambda: "state=online" in cluster.nodes[0].info("replication").get("slave0", ""), 30,
                       "the replica does not connect")
    return cluster


def start_other(options, count):
    """What Hamok is compared with: Redis, or the build that --beside names."""
    if options.beside is None:
        return start_redis()
    cluster = start_hamok(options.beside, count, options.directive)
    cluster.name = "other"
    return cluster


def start_hamok(server, count, directives=(), witnesses=0, with_files=False):
    """`count` data nodes, and `witnesses` more voters."""
    directory = tempfile.mkdtemp(prefix="bench-hamok-", dir=DISK)
    ports = free_ports(count + witnesses)
    addresses = ",".join(f"127.0.0.1:{port}" for port in ports)
    members = []
    for port in ports:
        data = os.path.join(directory, str(port))
        command = [server, "--port", str(port), "--dir", data, *directives]
        if with_files:
            command.insert(1, f"{data}.conf")
            open(command[1], "x", encoding="ascii").close()
        if len(ports) > 1:
            command += ["--cluster", addresses]
        if port in ports[count:]:
            command += ["--raft-role", "witness"]
        members.append(Node(command, port, data))
    return Cluster(f"hamok-{count}", members[:count], directory, members[count:])
