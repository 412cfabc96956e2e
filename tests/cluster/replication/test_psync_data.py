"""A real replica behind Hamok holds the same data after random commands, and after each write of the corpus.

usage: tests/cluster/replication/test_psync_data.py SERVER [--replica VARIABLE] [--corpus] [--seed N] [--sequences N]
  VARIABLE   an environment variable with the path of a newer Redis or Valkey; default: Debian's redis-server
Ends with "N passed, N failed"."""
import argparse
import glob
import os
import sys

from compare import sides
from compare.grammar import read_commands
from compare.sequences import Sequences
from compare.values import take_dumps
from harness import corpus, dataset, nodes, references
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import Comparer, Replica, info, server_program
from harness.waits import await_fact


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
        if errors:
            self.replica.connection.ask("CONFIG RESETSTAT")
        return not found and not errors

    def has_new_effects(self):
        before, self.offset = self.offset, info(self.admin)["master_repl_offset"]
        return before != self.offset


def run_section(pair, name, section):
    clients, protocol = {}, section.protocols[0]
    pair.reset()
    is_same = True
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
        if is_same and pair.has_new_effects():
            is_same = pair.compare(f"{name}:{line.number} {line.command[:100]}")
    for client in clients.values():
        client.close()
    if is_same:
        pair.compare(f"{name}: the section that ends at {section.lines[-1].number}")


def run_corpus(pair):
    for path in sorted(glob.glob(f"{os.path.dirname(corpus.__file__)}/*.corpus")):
        name = os.path.basename(path).removesuffix(".corpus")
        for section in corpus.read(path) if name not in LEFT_OUT else ():
            run_section(pair, name, section)


def run_random_commands(pair, seed, count):
    """Only commands that both servers know, so that the replica can hold the result."""
    side = sides.Side("hamok", pair.node.address)
    known = read_commands(side.value)
    theirs = read_commands(sides.Side("replica", pair.replica.address).value)
    take_dumps(side)
    sequences = Sequences({name: row for name, row in theirs.items() if name in known}, seed)
    for number in range(count):
        pair.reset()
        for step in sequences.make(number):
            dataset.ask_all(side.client(2), [asked.words for asked in step])
            shown = [corpus.join_words(asked.words)[:200] for asked in step]
            if pair.has_new_effects() and not pair.compare(f"seed {seed}, sequence {number}: {shown}"):
                break
        else:
            pair.compare(f"seed {seed}, sequence {number}")
        dataset.ask_all(side.client(2), [[b"DISCARD"], [b"SELECT", b"0"]])


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("server")
    parser.add_argument("--replica")
    parser.add_argument("--corpus", action="store_true")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--sequences", type=int, default=20)
    options = parser.parse_args()
    program = server_program(options.replica)
    server = os.path.abspath(os.environ.get("HAMOK_SERVER") or options.server)
    cluster = nodes.Cluster(server, 1, ["--enable-debug-command", "yes"])
    with cluster as (node,), Replica(node, program=program) as replica:
        await_fact(replica.is_linked, "the replica connects")
        pair = Pair(node, replica)
        if references.identify(replica.address)[0] is references.REDIS_8:  # It stores ENTRIESREAD differently.
            nodes.await_ok(node, "CONFIG SET redis-compatibility 8")
        if options.corpus:
            run_corpus(pair)
        run_random_commands(pair, options.seed, options.sequences)
        expect(info(pair.admin)["repl_last_replica_error"], "", "the replica was never dropped")
        applied = [name.removeprefix("cmdstat_") for name in info(replica.connection, "commandstats")]
        check(len(applied) > 40, f"the replica has applied many kinds of commands: {applied}")
        print(f"{program} has run {len(applied)} different commands")
    return finish()


if __name__ == "__main__":
    sys.exit(main())
