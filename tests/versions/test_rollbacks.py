"""Upgrades the last release under load, with a witness and with shards. The files have a password and a user. On the
way, each group has a node rolled back and a node killed. No acknowledged write may be lost, and no login may change."""
import contextlib
import itertools
import signal
import threading

import pytest

from harness import build, nodes, scope, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.sentinels import fields
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until
from versions import old_releases

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers, old_releases.MAY_COMPILE]

CONFIGURATION = f"requirepass of-default\nuser worker on >of-worker ~* +@list\nraft-secret {shards.SECRET}\n"
CALLS = 10  # of each writer, before the next step
PAUSE_SECONDS = 0.01  # between a writer's calls


def do(address, *words):
    with Connection(address) as client:
        reply = client.do("AUTH", "of-default")
        return client.do(*words) if reply == "+OK" else reply


def info(node, field):
    """None while the node does not answer."""
    with contextlib.suppress(OSError), Connection(node) as client:
        return client.info(field) if client.do("AUTH", "of-default") == "+OK" else None
    return None


def await_ready(node):
    field = "raft_participates" if node.is_witness else "raft_serves"
    wait_until(lambda: info(node, field) == "1", f"{node.address} is ready", [node])


def data_nodes(group):
    return [node for node in group if not node.is_witness]


def start_group(count, witnesses, arguments=(), standalone=False):
    group = nodes.Cluster(old_releases.server(), count, arguments, witnesses, standalone).nodes
    for node in group:
        node.command.insert(1, node.directory + ".conf")
        with open(node.command[1], "w", encoding="ascii") as file:
            file.write(CONFIGURATION)
        node.start()
    for node in group:
        await_ready(node)
    return group


class Writer(threading.Thread):
    """Appends rising numbers to a list, and changes the node after an error."""

    def __init__(self, key, addresses):
        super().__init__(daemon=True)
        self.key, self.addresses = key, addresses
        self.acknowledged, self.in_doubt, self.failures = [], set(), []
        self.ends = threading.Event()
        scope.on_exit(self.ends.set)
        self.start()

    def write(self, client, numbers):
        reply = client.do("AUTH", "worker", "of-worker")
        while not shards.is_error(reply) and not self.ends.wait(PAUSE_SECONDS):
            number = str(next(numbers))
            self.in_doubt.add(number)
            reply = client.do("RPUSH", self.key, number)
            if not shards.is_error(reply, "-UNKNOWN"):
                self.in_doubt.remove(number)
            if not shards.is_error(reply):
                self.acknowledged.append(number)
        if shards.is_error(reply) and not shards.is_error(reply, ("-UNKNOWN", *shards.RETRY_ERRORS)):
            self.failures.append(reply)

    def run(self):
        numbers, addresses = itertools.count(), itertools.cycle(self.addresses)
        while not self.ends.wait(PAUSE_SECONDS):
            with contextlib.suppress(OSError), Connection(next(addresses)) as client:
                self.write(client, numbers)

    def finish(self):
        """Returns the list."""
        self.ends.set()
        self.join()
        for address in self.addresses:
            stored = do(address, "LRANGE", self.key, 0, -1)
            expect([number for number in stored if number not in self.in_doubt], self.acknowledged, self.key)
        return stored


def await_writes(writers):
    for writer, count in [(writer, len(writer.acknowledged) + CALLS) for writer in writers]:
        await_fact(lambda: writer.failures or len(writer.acknowledged) >= count, f"{writer.key} grows")
        expect(writer.failures, [], f"the errors for {writer.key}")


def verify(group):
    verdict = fields(do(data_nodes(group)[0], "RAFT", "VERIFY", PATIENCE_SECONDS * 1000))
    expect(len(verdict["agree"]), len(data_nodes(group)), f"the nodes that agree: {verdict}")


def upgrade(order, writers, before_each=lambda: None):
    def restart(node, program, how=signal.SIGTERM):
        before_each()
        node.process.send_signal(how)
        expect(node.process.wait(PATIENCE_SECONDS), 0 if how == signal.SIGTERM else -how, "the exit status")
        node.command[0] = program
        node.start()
        for each in order:
            await_ready(each)
            check(each.ask("PING").startswith(b"-NOAUTH"), f"{each.address} demands a password")
        await_writes(writers)

    first, *others = order
    old = first.command[0]
    restart(first, build.SERVER)
    if others:
        expect(do(first, "CONFIG", "REWRITE"), "+OK", "CONFIG REWRITE")
        check(not shards.is_error(do(first, "RAFT", "SNAPSHOT")), "RAFT SNAPSHOT")
        restart(first, old)
        verify(order)
        restart(first, build.SERVER)
    for node in others:
        leader = wait_until(lambda: [each for each in order if info(each, "role") == "master"], "a leader", order)[0]
        restart(leader, leader.command[0], signal.SIGKILL)
        verify(order)
        restart(node, build.SERVER)
    for node in order:
        wait_until(lambda node=node: "support peer protocol version 25" in node.log(), "the new level", order)
    restart(first, build.SERVER, signal.SIGKILL)
    verify(order)


@pytest.mark.parametrize("step", [-1, 1], ids=["witness_first", "witness_last"])
def test_witness(step):
    group = start_group(3, witnesses=1)
    addresses = [node.address for node in data_nodes(group)]
    expect(do(group[0], "RAFT", "FEED", "CREATE", "feed", "MATCH", "first", "MAXLEN", 1000000), "+OK", "the feed")
    writers = [Writer("first", addresses), Writer("second", addresses[::-1])]
    await_writes(writers)
    upgrade(group[::step], writers)
    first, _ = (writer.finish() for writer in writers)
    for address in addresses:
        expect([fields(entry)["new"] for _, entry in do(address, "XRANGE", "feed", "-", "+")], first, "the feed")


def test_shards():
    """A slot starts to move before each restart."""
    groups = [start_group(count, witnesses, ["--cluster-enabled", "yes"], standalone=True)
              for count, witnesses in ((3, 0), (3, 1), (1, 0))]
    for group in groups[1:]:
        expect(do(group[0], "CLUSTER", "MEET", *groups[0][0].address), "+OK", "CLUSTER MEET")
    members = [node for group in groups for node in data_nodes(group)]
    for node in members:
        wait_until(lambda node=node: len(do(node, "CLUSTER", "SHARDS")) == len(groups), "all shards are known", members)
    keys = ["first", "second", "third"]
    ports = [node.standalone for node in members]
    writers = [Writer(key, ports[2 * number:] + ports[:2 * number]) for number, key in enumerate(keys)]
    moves, owners = itertools.cycle(keys), set()

    def move():
        """Only the slot's owner accepts the command."""
        key = next(moves)
        for source, target in zip(groups, groups[1:] + groups[:1]):
            slots = ("SLOTSRANGE", shards.key_slot(key), shards.key_slot(key))
            if do(source[0], "CLUSTER", "MIGRATESLOTS", *slots, "NODE", do(target[0], "CLUSTER", "MYID")) == "+OK":
                owners.add((key, source[0].address))
                return

    await_writes(writers)
    for group in (groups[1], groups[0], groups[2]):
        upgrade(group, writers, move)
    for writer in writers:
        writer.finish()
    check(len(owners) > 2 * len(keys), f"the slots have moved: {owners}")
