"""A rolling upgrade: three nodes of the last release become nodes of this build, one after the
other, under clients that go elsewhere when a connection ends and repeat what had no answer. No call
fails, none is done twice, all nodes come to one state. Until the last node is new each can be set
back, and what came later is refused; afterwards there is no way back, and it works."""
import os
import signal
import threading

import pytest
import redis

from harness import build, scope
from harness.checks import check
from versions import interface, old_releases, stored

pytestmark = old_releases.MAY_COMPILE

CLIENTS = 6
CALLS = 30  # of each client, before the next step
PAUSE_SECONDS = 0.005  # between a client's calls
FAR_S = 33177117420  # the year 3021
# However slow the machine is, a write waits for its leader. Who was away finds the log cut.
OPTIONS = ("--raft-unsealed-timeout", "60000", "--raft-give-up-timeout", "60000",
           "--raft-sealed-timeout", "90000", "--shutdown-timeout", "60", "--raft-log-retain", "0",
           "--enable-debug-command", "local")

# The commands that the last release lacks, as (words, reply). A str is a part of an error. They are refused until all
# nodes are upgraded. Every write command that is not in interface.facts needs a row.
NEWER = (
    (("RAFT", "SET", "min-replicas-to-write", 0), b"OK"),
    (("ONCE", "once:token", "INCR", "once:counter"), 1),
)
# Writes by commands that every version knows, so it need not wait for a level.
FREE = {"command migrate"}
# Logged by each node once a downgrade is impossible.
RAISED = f"All members support peer protocol version {old_releases.NEXT_LEVEL}"


class Client(threading.Thread):
    """One user of the cluster. Counts what was answered."""

    def __init__(self, number, nodes):
        super().__init__(daemon=True)
        self.name = f"client{number}"
        self.addresses = [node.address for node in nodes]
        self.at = number % len(nodes)
        self.connection = None
        self.answered = 0
        self.ends = threading.Event()
        self.is_abandoned = False  # The case has ended, and no node will answer.
        self.failure = None

    def connect(self):
        host, port = self.addresses[self.at]
        self.connection = redis.Redis(host=host, port=port, socket_timeout=stored.PATIENCE_SECONDS, retry=None)

    def call(self, work):
        while True:
            try:
                return work(self.connection)
            except redis.BusyLoadingError:
                raise
            except redis.ConnectionError:  # no answer: the node says that it did nothing
                if self.is_abandoned:
                    raise
                self.at = (self.at + 1) % len(self.addresses)
                self.connect()

    def work(self, connection):
        """One transaction; its replies say how often it was done."""
        group = connection.pipeline(transaction=True)
        group.incr(f"{self.name}:count")
        group.rpush(f"{self.name}:list", self.answered)
        group.hset(f"{self.name}:hash", f"field{self.answered % 200}", self.answered)
        group.setex(f"{self.name}:soon gone", 1, self.answered)
        return group.execute()[:2]

    def run(self):
        try:
            self.connect()
            while not self.ends.wait(PAUSE_SECONDS):
                done = self.answered + 1
                replies = self.call(self.work)
                if replies != [done, done]:
                    raise ValueError(f"transaction {done} answers {replies}")
                self.answered = done
                count = int(self.call(lambda connection: connection.get(f"{self.name}:count")))
                if count != done:
                    raise ValueError(f"read {count} after transaction {done}")
        except (redis.RedisError, ValueError) as error:
            self.failure = f"{self.name} at {self.addresses[self.at]}: {error!r}"


class Upgrade:
    def __init__(self, old, new, root):
        self.old, self.new = old, new
        ports = []
        for _ in range(3):
            ports.append(stored.nodes.free_port(ports))
        members = ",".join(f"127.0.0.1:{port}" for port in ports)
        self.nodes = [stored.Node(old, port, os.path.join(root, f"node{port}"),
                                  ["--cluster", members, *OPTIONS]) for port in ports]
        self.clients = [Client(number, self.nodes) for number in range(CLIENTS)]
        scope.on_exit(self.abandon)

    def abandon(self):
        for node in self.nodes:
            node.kill()
        for client in self.clients:
            client.is_abandoned = True
        for client in self.clients:
            if client.is_alive():
                client.join()

    def begin(self):
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.await_serving()
        self.nodes[0].do("SET", "until", 1, "EXAT", FAR_S)
        for client in self.clients:
            client.start()
        self.go_on("with the release alone")

    def go_on(self, when):
        """Every client gets on."""
        wanted = {client: client.answered + CALLS for client in self.clients}
        stored.until(lambda: all(client.failure or client.answered >= wanted[client]
                                 for client in self.clients), f"clients get on {when}")
        for client in self.clients:
            check(client.failure is None, f"no call fails {when}: {client.failure}")

    def restart(self, node, program, meanwhile=lambda: None):
        """As docs/operate/upgrade.md has it."""
        check(node.end(signal.SIGTERM) == 0, "a node stops as it should")
        meanwhile()
        node.command[0] = program
        node.start()
        node.await_serving()
        node.do("RAFT", "BARRIER", stored.PATIENCE_SECONDS * 1000)

    def restart_behind(self, node, program):
        """It needs the leader's snapshot, which the other version has made."""
        others = [other for other in self.nodes if other is not node]

        def is_cut(index):
            for other in others:
                for _ in range(12):
                    other.do("SET", "filling", bytes(100000))
                other.do("RAFT", "SNAPSHOT")
            return all(int(other.info("raft_first_index")) > index for other in others)

        def cut():
            index = int(others[0].info("raft_current_index")) + 1
            stored.until(lambda: is_cut(index), "the log is cut")

        self.restart(node, program, cut)
        installed = node.info("raft_snapshots_installed")
        check(installed == "1", f"a snapshot of the other version is taken: {installed}")

    def lead(self, node):
        number = node.info("raft_node_id")
        if node.info("raft_leader_id") != number:
            node.do("RAFT", "TRANSFER", number)

    def verify(self, when):
        """Old and new compute the digest of the whole state at one entry."""
        reply = self.nodes[0].do("RAFT", "VERIFY", stored.PATIENCE_SECONDS * 1000)
        verdict = dict(interface.pairs(reply))
        check(len(verdict[b"agree"]) == 3, f"all agree {when}: {verdict}")

    def find_newer(self):
        """None is left out of NEWER."""
        client = interface.corpus.Client(self.nodes[0].address, 2)
        commands = interface.plain(interface.ask(client, "COMMAND"))
        client.close()
        listed = FREE | {what for what, _ in interface.read(interface.FACTS)}
        rows = [words for words, _ in NEWER]
        listed |= {f"command {words[0]}".lower() for words in rows}
        listed |= {f"command {words[0]}|{words[1]}".lower() for words in rows if len(words) > 1}
        missing = [what for what, value in interface.describe_commands(commands)
                   if what not in listed and "write" in value]
        check(not missing, f"no row in NEWER: {missing}")

    def try_newer(self, is_known):
        for words, reply in NEWER:
            try:
                got = self.nodes[0].do(*words)
                check(is_known and got == reply, f"{words} answers {got}")
            except redis.ResponseError as error:
                expected = reply if is_known else "not known to all nodes"
                check(isinstance(expected, str) and expected in str(error), f"{words} answers {error}")

    def upgrade_first(self):
        """One new among old ones: it follows, leads, and is set back with a snapshot of its own."""
        first = self.nodes[0]
        self.restart(first, self.new)
        self.go_on("with one new node")
        self.lead(first)
        self.go_on("with a new leader of old nodes")
        self.restart_behind(self.nodes[2], self.old)
        self.verify("with one new node")
        self.try_newer(is_known=False)
        first.do("RAFT", "SNAPSHOT")
        self.restart(first, self.old)
        self.go_on("with a node that was set back")
        self.verify("with a node that was set back")
        self.restart(first, self.new)

    def upgrade_others(self):
        self.lead(self.nodes[2])
        self.restart_behind(self.nodes[1], self.new)
        self.go_on("with an old leader of new nodes")
        check(not any(RAISED in node.log() for node in self.nodes), "an old node can stay")
        self.restart(self.nodes[2], self.new)
        for node in self.nodes:
            stored.until(lambda at=node: RAISED in at.log(), f"all are new:\n{node.log()}")
        self.go_on("with new nodes alone")
        version = self.nodes[0].do("EVAL", "return redis.REDIS_VERSION", 0)
        check(version == b"8.6.0", f"the reported version stays: {version}")
        self.try_newer(is_known=True)
        self.find_newer()

    def try_to_go_back(self):
        """Too late: the old server says so, and harms nothing."""
        node = self.nodes[0]
        node.end(signal.SIGTERM)
        node.command[0] = self.old
        node.start()
        status = node.process.wait(timeout=stored.PATIENCE_SECONDS)
        said = node.log().splitlines()[-1]
        check(status == 1 and "written by a newer" in said,
              f"the old server ends with {status}: {said}")
        node.command[0] = self.new
        node.start()
        node.await_serving()
        self.go_on("after an old server has tried")

    def finish(self):
        for client in self.clients:
            client.ends.set()
        for client in self.clients:
            client.join()
            check(client.failure is None, client.failure)
        self.verify("at the end")
        for node in self.nodes:
            node.do("RAFT", "BARRIER", stored.PATIENCE_SECONDS * 1000)
            for client in self.clients:
                counts = (int(node.do("GET", f"{client.name}:count")),
                          node.do("LLEN", f"{client.name}:list"))
                check(counts == (client.answered, client.answered),
                      f"{client.name}: {client.answered} answered, {counts} done")
            check(node.do("EXPIRETIME", "until") == FAR_S, "a date stays")
            check(node.info("raft_unknown_replies") == "0", "every outcome was known")
            check("differs" not in node.log(), f"no state differs:\n{node.log()}")

    def run(self):
        self.begin()
        self.upgrade_first()
        self.upgrade_others()
        self.try_to_go_back()
        self.finish()


@pytest.mark.full
@pytest.mark.heavy
def test_upgrade():
    Upgrade(old_releases.server(), build.SERVER, scope.directory()).run()
