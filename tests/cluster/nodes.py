"""Servers under test: real hamok-server processes that die with the test, on free ports, each with a
private directory."""
import ctypes
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import traceback

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))),
                                "corpus"))

import corpus  # noqa: E402

READY_SECONDS = 20
PATIENCE_SECONDS = 60
PEER_PORT_DISTANCE = 10000
# Below the ports that the system gives to outgoing connections (32768 and up), the peer ports too;
# and apart from those of harness.c.
PORTS = range(16000, 20000)
PR_SET_PDEATHSIG = 1


class HarnessTimeout(TimeoutError):
    """tests/tally may retry a test that ends with this exception and has no other failure."""


def timeout_error(text, watched):
    """The exception for a wait that says nothing about data: for a start, an election or progress. Load does not
    explain it if one of `watched`, which have a `process`, has exited."""
    has_exited = any(each.process is not None and each.process.poll() is not None for each in watched)
    return TimeoutError(text) if has_exited else HarnessTimeout(text)


def is_marked(error):
    """A timeout that follows another exception is not."""
    return isinstance(error, HarnessTimeout) and error.__context__ is None


def report_uncaught(kind, error, trace):
    if is_marked(error):
        traceback.print_tb(trace)
        print(f"TIMED OUT: {error}")
    else:
        sys.__excepthook__(kind, error, trace)


sys.excepthook = report_uncaught


def die_with_parent():
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def is_free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


reserved = []  # sockets whose names say whose a port is, until this process ends


def reserve(port):
    name = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    try:
        name.bind(f"\0hamok-test-port-{port}")
    except OSError:
        name.close()
        return False
    reserved.append(name)
    return True


def free_port(taken):
    while True:
        port = random.choice(PORTS)
        if (port not in taken and reserve(port) and is_free(port)
                and is_free(port + PEER_PORT_DISTANCE)):
            return port


class Node:
    def __init__(self, program, port, directory, arguments):
        self.address = ("127.0.0.1", port)
        self.directory = directory
        self.log_path = directory + ".log"
        self.command = [program, "--port", str(port), "--dir", directory, *arguments]
        self.process = None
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
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, preexec_fn=die_with_parent)

    def ask(self, command):
        """The raw reply, empty if there is none."""
        try:
            client = corpus.Client(self.address, 2, timeout=2)
        except OSError:
            return b""
        reply = client.ask(command)
        client.close()
        return reply

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def log(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as file:
            return file.read()


class Cluster:
    """`with Cluster(program, 3) as nodes:` gives nodes that serve. The last `witnesses` of them are witnesses:
    `with Cluster(program, 3, witnesses=1) as (first, second, witness):`. With `standalone`, each data node has a
    standalone port, at the address `node.standalone`."""

    def __init__(self, program, count, arguments=(), witnesses=0, standalone=False):
        memory = "/dev/shm"
        self.root = tempfile.mkdtemp(prefix="hamok-test-",
                                     dir=memory if os.access(memory, os.W_OK) else None)
        ports = []
        for _ in range(count):
            ports.append(free_port(ports))
        members = ",".join(f"127.0.0.1:{port}" for port in ports)
        founding = ["--cluster", members] if count > 1 else []
        self.nodes = [Node(program, port, os.path.join(self.root, f"node-{port}"),
                           [*founding, *arguments]) for port in ports]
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
        """A write succeeds through every data node, and every witness participates."""
        deadline = time.monotonic() + READY_SECONDS
        for node in self.nodes:
            while not (node.has_logged_ready() if node.is_witness else node.ask("DEL served") == b":0\r\n"):
                if time.monotonic() > deadline or node.process.poll() is not None:
                    raise timeout_error(f"{node.command} does not serve:\n{node.log()}", self.nodes)
                time.sleep(0.02)

    def __exit__(self, *_):
        for node in self.nodes:
            node.kill()
        shutil.rmtree(self.root, ignore_errors=True)


def suspend(server):
    """Sends SIGSTOP to `server.process`. Its threads run on until they get the signal, so this waits for all."""
    server.process.send_signal(signal.SIGSTOP)
    if server.process.returncode is None:
        os.waitid(os.P_PID, server.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)


def follower(nodes):
    """A node that is not the leader."""
    return next(node for node in nodes if b"slave" in node.ask("ROLE"))


def state(node):
    fields = dict(line.split(b":", 1) for line in node.ask("INFO raft").split(b"\r\n")
                  if b":" in line)
    return fields.get(b"raft_last_applied_index"), fields.get(b"raft_state_digest")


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
