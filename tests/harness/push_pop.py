"""Counts what client libraries with their defaults double, lose or report as an error while servers fail.

A set-up has the methods of sentinels.Faults, and:
  settings         how clients connect: {"port": ..., "sentinels": [...]}
  hides_faults     whether clients must continue while a fault lasts
  settle()         waits until all servers are back, and returns the leader, which fails next
  replace(node)    waits until another server has taken over
HAMOK_PYTHON and HAMOK_RUBY name interpreters with newer libraries than Debian's. go-redis needs `go`."""
import collections
import contextlib
import json
import os
import shutil
import signal
import subprocess
import time
from typing import NamedTuple

from harness import build, nodes, packages, scope, sentinels
from harness.agent import Agent
from harness.connection import Connection
from harness.process import die_with_parent, show_on_failure
from harness.waits import PATIENCE_SECONDS, poll, wait_until


class Library(NamedTuple):
    title: str
    language: str
    has_worker: bool = False  # in a second process
    interval: float = 0  # after each push, so that the workers keep up
    recovery_seconds: int = 10  # after which a missing number counts as lost


LIBRARIES = {
    "redis-py": Library("redis-py {}, `Redis(host=)`", "py"),
    "redis-py-url": Library("redis-py {}, `from_url`", "py"),
    "redis-py-lock": Library("redis-py {}, `lock()`", "py"),
    "ioredis-6": Library("ioredis {}", "mjs"),
    "redis-6": Library("node-redis {}", "mjs"),
    "go-redis": Library("go-redis {}", "go"),
    "bullmq": Library("BullMQ {}", "mjs", interval=0.01, recovery_seconds=90),  # It repeats stalled jobs.
    "sidekiq": Library("Sidekiq {}", "rb", has_worker=True, interval=0.005),
    "celery": Library("Celery {}", "py", has_worker=True, interval=0.02),
}


def available():
    return [name for name, library in LIBRARIES.items() if library.language != "go" or shutil.which("go")]


def program(language):
    if language == "mjs":
        packages.install(build.NPM)
        return ["node", os.path.join(build.NPM, "push_pop.mjs")]
    if language == "go":
        folder = shutil.copytree(os.path.join(packages.CLIENTS, "go"), scope.directory(), dirs_exist_ok=True)
        subprocess.run(["go", "build", "-mod=mod"], cwd=folder, check=True)
        return [os.path.join(folder, "push_pop")]
    interpreters = {"py": [os.environ.get("HAMOK_PYTHON") or "/usr/bin/python3", "-P"],
                    "rb": [os.environ.get("HAMOK_RUBY") or "ruby"]}
    return [*interpreters[language], os.path.join(packages.CLIENTS, f"push_pop.{language}")]


class Client:
    """One library's processes, and what they have printed."""

    def __init__(self, name, settings, interval):
        self.name, self.library = name, LIBRARIES[name]
        settings = {**settings, "library": name, "interval": max(interval, self.library.interval)}
        self.command = [*program(self.library.language), json.dumps(settings)]
        self.lines = collections.defaultdict(list)  # by their first word
        self.path, self.offset, self.processes = os.path.join(scope.directory(), name), 0, []
        show_on_failure(f"{self.path}.log")
        scope.on_exit(self.kill)

    def start(self):
        with open(self.path, "ab") as output, open(f"{self.path}.log", "ab") as log:
            self.processes = [subprocess.Popen(self.command + role, stdin=subprocess.PIPE, stdout=output, stderr=log,
                                               start_new_session=True, preexec_fn=die_with_parent)
                              for role in ([[], ["worker"]] if self.library.has_worker else [[]])]

    def stop_pushing(self):
        for process in self.processes:
            process.stdin.close()

    def kill(self):
        self.stop_pushing()
        for process in self.processes:
            os.killpg(process.pid, signal.SIGKILL)  # Celery's worker has children.
            process.wait()
        self.processes = []

    def restart(self):
        self.lines["error"].append("it has stalled")
        self.kill()
        self.start()
        stalled([self])

    def progress(self):
        with open(self.path, "rb") as file:
            file.seek(self.offset)
            text = file.read()
        text = text[:text.rfind(b"\n") + 1]
        self.offset += len(text)
        for line in text.decode(errors="replace").splitlines():
            word, _, rest = line.partition(" ")
            self.lines[word].append(rest)
        return len(self.lines["ok"]), len(self.lines["done"])

    def missing(self):
        return set(self.lines["ok"]) - set(self.lines["done"])

    def drain(self):
        """Waits until every acknowledged number has been popped, or until no more arrive."""
        seen, seen_at = self.progress(), time.monotonic()
        while self.missing() and time.monotonic() < seen_at + self.library.recovery_seconds:
            time.sleep(0.1)
            if (now := self.progress()) != seen:
                seen, seen_at = now, time.monotonic()


def stalled(clients, seconds=PATIENCE_SECONDS):
    """The clients that do not push and pop a few more numbers in that time."""
    goals = {client: [count + 10 for count in client.progress()] for client in clients}
    deadline = time.monotonic() + seconds
    while clients and time.monotonic() < deadline:
        time.sleep(0.03)
        clients = [client for client in clients if any(map(int.__lt__, client.progress(), goals[client]))]
    return clients


class Outcome(NamedTuple):
    title: str
    doubled: int  # numbers that were popped more than once
    lost: int  # acknowledged numbers that were never popped; or locks that stay held
    errors: list[str]


def held_locks(leader):
    """A lock that is in use is released within a moment."""
    time_limit = time.monotonic() + LIBRARIES["redis-py-lock"].recovery_seconds
    poll(lambda: not sentinels.ask(leader, "KEYS lock:*") or time.monotonic() > time_limit)
    return len(sentinels.ask(leader, "KEYS lock:*"))


def outcome(client, leader):
    """The plain clients push faster than they pop. With an empty queue, a push would serve a waiting pop, and a resent
    push would make up for the lost pop."""
    if not client.library.has_worker:
        client.lines["done"] += sentinels.ask(leader, f"LPOP {client.name} {1 << 30}") or []
    client.drain()
    if client.name == "celery" and sentinels.ask(leader, "LLEN celery") > 0:  # Its worker can hang at any time.
        client.restart()
        client.stop_pushing()
        client.drain()
    done = client.lines["done"]
    lost = held_locks(leader) if client.name == "redis-py-lock" else len(client.missing())
    version = ".".join(client.lines["version"][0].split(".")[:2])
    return Outcome(client.library.title.format(version), len(done) - len(set(done)), lost, client.lines["error"])


def run(setup, names, faults, interval=0, stall_seconds=PATIENCE_SECONDS):
    """`faults` has pairs: a method of sentinels.Faults, and its least duration in seconds. A client that stalls is
    restarted, which counts as an error. Returns the Outcome of each library."""
    def restart_stalled():
        for client in stalled(clients, stall_seconds):
            client.restart()

    setup.settle()
    clients = [Client(name, setup.settings, interval) for name in names]
    for client in clients:
        client.start()
    if silent := stalled(clients):
        raise TimeoutError(f"{silent[0].name} does not start: {silent[0].lines['error'][-3:]}")
    for fault, seconds in faults:
        leader, end = setup.settle(), time.monotonic() + seconds
        with getattr(setup, fault)(leader):
            setup.replace(leader)
            if setup.hides_faults:
                restart_stalled()
            time.sleep(max(0, end - time.monotonic()))
        setup.settle()
        restart_stalled()
    for client in clients:
        client.stop_pushing()
    return {client.name: outcome(client, setup.settle()) for client in clients}


class Cluster(sentinels.Cluster):
    """The node that the clients use is made the leader, so that each fault hits both roles."""
    hides_faults = False

    def __init__(self, program, **options):
        super().__init__(program, network=True, **options)

    def settle(self):
        def leads():
            if self.settled_leader() is node:
                return True
            with Connection(node) as operator:
                operator.do("RAFT", "TRANSFER", operator.info("raft_node_id"))
            return False

        nodes.wait_until_served(self.nodes)
        node = self.used_node()
        wait_until(leads, "the clients' node leads", self.nodes)
        return node

    def replace(self, node):
        nodes.leader([other for other in self.nodes if other is not node])


class BehindBalancer(Cluster):
    """A load balancer sends new connections to one node. If that fails, it takes the next."""

    def __init__(self, program, **options):
        super().__init__(program, **options)
        self.chosen, self.settings = self.nodes[0], {"port": nodes.free_port([]), "sentinels": []}
        self.network.add(self.settings["port"], lambda: self.chosen)

    def used_node(self):
        return self.chosen

    def replace(self, node):
        self.chosen = self.nodes[(self.nodes.index(node) + 1) % len(self.nodes)]
        super().replace(node)


class BehindAgent(Cluster):
    hides_faults = True

    def used_node(self):
        return self.agent.node(self.nodes)

    def __enter__(self):
        super().__enter__()
        self.agent = Agent(self.nodes)
        self.settings = {"port": self.agent.address[1], "sentinels": []}
        return self


class RedisWithSentinel(sentinels.Faults):
    """A primary and two replicas with `appendfsync everysec`, and three Sentinels, which never fail."""
    hides_faults = False
    DOWN_AFTER_MS = 2000

    def __init__(self, program):
        self.network = sentinels.Network()
        ports = [nodes.free_port([]) for _ in range(3)]
        self.servers = {port: self.start_server(program, number, port, ports[0]) for number, port in enumerate(ports)}
        self.network.thread.start()
        scope.on_exit(self.network.close)
        self.sentinels = [self.start_sentinel(program, ports[0]) for _ in range(3)]
        self.settings = {"port": 0, "sentinels": [sentinel.address[1] for sentinel in self.sentinels]}

    def start_server(self, program, number, port, primary):
        host = f"127.0.0.{11 + number}"
        server = nodes.RedisServer("appendonly yes", "repl-diskless-sync-delay 0", f"bind-source-addr {host}",
                                   "replica-announce-ip 127.0.0.1", f"replica-announce-port {port}",
                                   f"replicaof 127.0.0.1 {primary}" if port != primary else "", program=program)
        server.source_host = host
        self.network.add(port, lambda: server)
        return server

    def start_sentinel(self, program, primary):
        return nodes.RedisServer("bind-source-addr 127.0.0.14", "sentinel announce-ip 127.0.0.1",
                                 f"sentinel monitor mymaster 127.0.0.1 {primary} 2",
                                 f"sentinel down-after-milliseconds mymaster {self.DOWN_AFTER_MS}",
                                 f"sentinel failover-timeout mymaster {2 * self.DOWN_AFTER_MS}",
                                 program=program, arguments=["--sentinel"])

    def ask_sentinels(self, command):
        return [sentinels.ask(sentinel, f"SENTINEL {command} mymaster") for sentinel in self.sentinels]

    def primary(self):
        """The server that all Sentinels name, if any."""
        ports = {int(port) for _, port in self.ask_sentinels("GET-MASTER-ADDR-BY-NAME")}
        return self.servers[ports.pop()] if len(ports) == 1 else None

    def settle(self):
        def healthy_primary():
            with contextlib.suppress(ConnectionError):
                replicas = [sentinels.fields(one) for view in self.ask_sentinels("REPLICAS") for one in view]
                states = [(one["flags"], one.get("master-link-status")) for one in replicas]
                peers = list(map(len, self.ask_sentinels("SENTINELS")))
                return states == 6 * [("slave", "ok")] and peers == [2, 2, 2] and self.primary()
            return None
        return wait_until(healthy_primary, "the Sentinels see a primary and two replicas")

    def replace(self, node):
        wait_until(lambda: self.primary() not in (None, node), "the Sentinels promote a replica")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        """Everything ends with the scope."""
