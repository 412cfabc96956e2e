"""The graphs of vector sets on real nodes: their files, and the time that they and their queries get."""
import contextlib
import os
import pathlib
import random
import signal
import struct

import pytest

from harness import build, nodes, web
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

pytestmark = pytest.mark.http

COUNT, DIMENSION = 1500, 256
ARGUMENTS = ["--enabled-modules", "all", "--loglevel", "verbose"]
RESTORED = "Restored a vector graph of a vector set"


def vector(n):
    generator = random.Random(n)
    return struct.pack("4f", *(generator.gauss(0, 1) for _ in range(4))) * (DIMENSION // 4)


def pipeline(client, commands):
    commands = [request(*words) for words in commands]
    client.socket.sendall(b"".join(commands))
    return [client.read() for _ in commands]


def fill(node, count=COUNT, first=0):
    with Connection(node) as client:
        for start in range(first, first + count, 100):
            expect(pipeline(client, (("VADD", "set", "FP32", vector(n), f"e{n}", "NOQUANT", "M", 6, "EF", 20)
                                     for n in range(start, start + 100))), [1] * 100, "elements are added")


def expect_found(node, numbers, key="set"):
    with Connection(node) as client:
        found = sum(client.do("VSIM", key, "FP32", vector(n), "COUNT", 1, "EF", 10) == [f"e{n}"] for n in numbers)
    check(found >= len(numbers) * 0.9, f"{found} of {len(numbers)} are found")


def number(node, field):
    with Connection(node) as client:
        return int(client.info(field))


def files(node):
    return list(pathlib.Path(node.directory).glob("search-graphs/" + "?" * 16))


def await_linked(node):
    wait_until(lambda: number(node, "search_unlinked_vectors") == 0, "all vectors are linked", [node])


def await_ready(node):
    wait_until(lambda: web.get(node, "/readyz").status == 200, "the node is ready", [node])


def await_file(node):
    def saved():
        return [int(line.split()[-5]) for line in node.log().splitlines() if "Saved a vector graph" in line]
    wait_until(lambda: max(saved(), default=0) > COUNT * 0.96, "the graph is saved", [node])


@pytest.mark.smoke
def test_a_file_follows_its_key():
    with web.cluster(build.SERVER, 1, ARGUMENTS) as (node,):
        fill(node)
        await_file(node)
        (file,) = files(node)
        fill(node, 100, COUNT)
        node.kill()
        node.start()
        await_ready(node)
        check(RESTORED in node.log(), "it is ready only with its graph")
        await_linked(node)
        expect_found(node, range(0, COUNT + 100, 50))
        node.ask("RENAME set other")
        await_fact(lambda: files(node) not in ([], [file]) and not file.exists(), "the file has another name")
        node.ask("FLUSHALL")
        await_fact(lambda: not file.parent.exists(), "the file goes with its set")


@pytest.mark.heavy
def test_a_follower_keeps_its_graph_through_a_snapshot():
    with web.cluster(build.SERVER, 3, [*ARGUMENTS, "--raft-log-retain", "0"]) as cluster:
        leader, follower = nodes.leader(cluster), nodes.follower(cluster)
        fill(leader)
        await_file(follower)
        follower.kill()
        fill(leader, 100, COUNT)
        needed = number(leader, "raft_commit_index")
        for node in cluster:
            if node is not follower:
                nodes.compact_log(node, needed)
        follower.start()
        await_ready(follower)
        check(number(follower, "raft_snapshots_installed") > 0, "it has installed a snapshot")
        check(RESTORED in follower.log(), "its file serves for the new set")
        await_linked(follower)
        expect_found(follower, range(0, COUNT + 100, 50))
        check(nodes.equal_states(cluster), "the states are equal")


@pytest.mark.parametrize("change, key", [("DEL set", None), ("FLUSHALL", None), ("RENAME set other", "other")])
def test_a_set_changes_during_its_restore(change, key):
    """The file is a FIFO, so the test decides how far the restore gets."""
    with web.cluster(build.SERVER, 1, ARGUMENTS) as (node,):
        fill(node)
        await_file(node)
        (file,) = files(node)
        node.kill()
        data = file.read_bytes()
        file.unlink()
        os.mkfifo(file)
        node.start()
        with open(file, "wb", buffering=0) as fifo, Connection(node) as waiter:
            fifo.write(data[:len(data) // 2])
            expect_found(node, range(0, COUNT, 100))
            check(number(node, "search_unlinked_vectors") > 0, "INFO counts the vectors of sets")
            waiter.send("VLINKS", "set", "e0")
            expect_found(node, [0])
            node.ask(change)
            expect(waiter.read(), None, "VLINKS has waited for the restore")
            with contextlib.suppress(BrokenPipeError):
                fifo.write(data[len(data) // 2:])
        await_ready(node)
        await_linked(node)
        await_fact(lambda: not file.exists(), "the old file is deleted")
        if key:
            expect_found(node, range(0, COUNT, 50), key)


def test_linking_without_a_log():
    with nodes.Cluster(build.SERVER, 1, [*ARGUMENTS, "--raft-log", "no"]) as (node,):
        fill(node)
        await_linked(node)
        check(number(node, "search_total_indexing_time") > 0, "it has linked")
        expect_found(node, range(0, COUNT, 50))
        expect(files(node), [], "the files")


def expect_no_graph(node):
    expect_found(node, range(0, 100, 10))
    check(b"builds no vector graphs" in node.ask("VLINKS set e0"), "VLINKS names the reason")
    expect(number(node, "search_unlinked_vectors"), 0, "no vector waits")


def test_without_graphs():
    with nodes.Cluster(build.SERVER, 1, [*ARGUMENTS, "--search-vector-graphs", "no"]) as (node,), \
            Connection(node) as client:
        fill(node, 2 * COUNT)
        expect_no_graph(node)
        before = client.ask("MEMORY USAGE set")
        pipeline(client, (("VREM", "set", f"e{n}") for n in range(2 * COUNT) if n % 10 != 0))
        await_fact(lambda: client.ask("MEMORY USAGE set") < before / 3, "the set is compacted")
        expect_found(node, range(0, 2 * COUNT, 100))


def test_two_crashes_while_linking():
    with nodes.Cluster(build.SERVER, 1, [*ARGUMENTS, "--enable-debug-command", "yes"]) as (node,):
        fill(node, 100)
        await_linked(node)
        with Connection(node) as client:
            client.ask("FT.CREATE raft:crash-graph SCHEMA n NUMERIC")
            client.send("VADD", "other", "VALUES", 1, 1, "e")
            expect(node.process.wait(PATIENCE_SECONDS), -signal.SIGABRT, "the first crash")
        node.start()
        expect(node.process.wait(PATIENCE_SECONDS), -signal.SIGABRT, "the second crash")
        node.start()
        nodes.await_ok(node, "SET key value")
        expect_no_graph(node)


SLOW = ("ELE", "e0", "TRUTH", "FILTER", " or ".join([".n == 1"] * 400))


@pytest.mark.parametrize("query", [
    ("VSIM", "set", *SLOW), ("EVAL_RO", "return redis.call('VSIM', KEYS[1], unpack(ARGV))", 1, "set", *SLOW)
], ids=["command", "script"])
def test_slow_queries_let_a_write_pass(query):
    """All commands arrive in one event-loop iteration. Together, the queries would take more than a second."""
    with nodes.Cluster(build.SERVER, 1, ARGUMENTS) as (node,), Connection(node) as writer, \
            contextlib.ExitStack() as stack:
        fill(node, 2 * COUNT)
        pipeline(writer, (("VSETATTR", "set", f"e{n}", f'{{"n":{n}}}') for n in range(2 * COUNT)))
        readers = [stack.enter_context(Connection(node)) for _ in range(100)]
        for reader in readers:
            reader.do("PING")
        expect(writer.do(*query), ["e1"], "the first run, which is logged if it caches a script")
        node.process.send_signal(signal.SIGSTOP)
        for reader in readers:
            reader.send(*query)
        writer.send("DEL", "set")
        node.process.send_signal(signal.SIGCONT)
        expect({tuple(reader.read()) for reader in readers} - {("e1",)}, {()}, "the write overtakes some queries")
