"""A real replica behind Hamok holds the same data after random commands, and after each write of the corpus."""
import pytest

from compare import sides
from compare.grammar import read_commands
from compare.sequences import Sequences
from compare.values import take_dumps
from harness import build, corpus, dataset, nodes, programs, references, seeds
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import Comparer, Replica, info
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers]
with_each_reference = programs.with_reference("debian", "redis_8", "valkey")

# These families change users, connections or the server, and no data of their own.
LEFT_OUT = {"client-side-caching", "command-docs", "commands", "connection", "server", "users", "wire"}


class Pair:
    def __init__(self, node, replica):
        self.node, self.replica = node, replica
        self.admin, self.comparer = Connection(node), Comparer(node, replica)
        self.offset = None

    def reset(self):
        for line in ("FLUSHALL", "FUNCTION FLUSH"):
            expect(self.admin.ask(line), "+OK", line)

    def compare(self, title):
        found, errors = self.comparer.differences(), self.replica.errors()
        check(not found and not errors, f"{title}: {found[:2]} {errors}")

    def has_new_effects(self):
        before, self.offset = self.offset, info(self.admin)["master_repl_offset"]
        return before != self.offset


def run_section(pair, name, section):
    clients, protocol = {}, section.protocols[0]
    pair.reset()
    for line in section.lines:
        if line.client not in clients or clients[line.client].closed:
            clients[line.client] = corpus.Client(pair.node.address, protocol)
        client, reply = clients[line.client], line.replies[protocol]
        if line.blocked() is not None:
            client.wait_for_blocked(line.blocked())
            continue
        command = line.command.removeprefix("@tidy ")
        if command.startswith("CONFIG SET hll-sparse-max-bytes"):  # It changes the bytes that GET returns.
            pair.replica.connection.ask(command)
        client.send(line.request())
        # The comparison adds notifications, so only blocked clients are read exactly.
        count = len(corpus.parse_all(reply.removesuffix(corpus.CLOSED))[0])
        if line.command != "@read" or name != "blocking":
            count = 0 if line.command == "@read" else min(1, count)
        client.receive(count, expect_end=reply.endswith(corpus.CLOSED))
        if pair.has_new_effects():
            pair.compare(f"{name}:{line.number} {line.command[:100]}")
    for client in clients.values():
        client.close()
    pair.compare(f"{name}: the section that ends at {section.lines[-1].number}")


def run_corpus(pair):
    for name in references.REDIS_7.families():
        for section in corpus.read(references.REDIS_7.path(name)) if name not in LEFT_OUT else ():
            run_section(pair, name, section)


def run_random_commands(pair, numbered):
    """Only commands that both servers know, so that the replica can hold the result. `numbered` yields the seed and
    the number of each sequence."""
    side = sides.Side("hamok", pair.node.address)
    known = read_commands(side.value)
    theirs = read_commands(sides.Side("replica", pair.replica.address).value)
    take_dumps(side)
    commands = {name: row for name, row in theirs.items() if name in known}
    for seed, number in numbered:
        pair.reset()
        for step in Sequences(commands, seed).make(number):
            dataset.ask_all(side.client(2), [asked.words for asked in step])
            shown = [corpus.join_words(asked.words)[:200] for asked in step]
            if pair.has_new_effects():
                pair.compare(f"seed {seed}, sequence {number}: {shown}")
        pair.compare(f"seed {seed}, sequence {number}")
        dataset.ask_all(side.client(2), [[b"DISCARD"], [b"SELECT", b"0"]])


@pytest.fixture
def pair(reference):
    cluster = nodes.Cluster(build.SERVER, 1, ["--enable-debug-command", "yes"])
    with cluster as (node,), Replica(node, program=reference) as replica:
        await_fact(replica.is_linked, "the replica connects")
        if references.identify(replica.address)[0] is references.REDIS_8:  # It stores ENTRIESREAD differently.
            nodes.await_ok(node, "CONFIG SET redis-compatibility 8")
        yield Pair(node, replica)


def check_replica(pair):
    expect(info(pair.admin)["repl_last_replica_error"], "", "the replica was never dropped")
    applied = [name.removeprefix("cmdstat_") for name in info(pair.replica.connection, "commandstats")]
    check(len(applied) > 40, f"the replica has applied many kinds of commands: {applied}")


@pytest.mark.full
def test_random_commands(pair):
    run_random_commands(pair, ((1, number) for number in range(20)))
    check_replica(pair)


@pytest.mark.long
@with_each_reference
def test_fresh_random_commands(pair):
    run_random_commands(pair, ((seed, number) for seed in seeds.for_seconds(10) for number in range(40)))
    check_replica(pair)


@pytest.mark.long
@pytest.mark.starts_first
@with_each_reference
def test_corpus(pair):
    run_corpus(pair)
    check_replica(pair)
