"""Vector graphs and their files on real nodes (docs/operate/search-indexes.md)."""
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
from harness.nodes import compact_log
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

pytestmark = pytest.mark.http

COUNT, DIMENSION = 2000, 512
FIELD = f"v VECTOR HNSW 12 TYPE FLOAT32 DIM {DIMENSION} DISTANCE_METRIC COSINE M 6 EF_CONSTRUCTION 20 EF_RUNTIME 30"
RESTORED = "Restored a vector graph of the search index 'i'"


def vector(n):
    generator = random.Random(n)
    return struct.pack("4f", *(generator.gauss(0, 1) for _ in range(4))) * (DIMENSION // 4)


def fill(client, count=COUNT, first=0):
    for start in range(first, first + count, 100):
        client.socket.sendall(b"".join(request("HSET", f"k:{n}", "v", vector(n)) for n in range(start, start + 100)))
        expect([client.read() for _ in range(100)], [1] * 100, "keys are added")


def nearest(client, n, index="i"):
    return client.do("FT.SEARCH", index, "*=>[KNN 1 @v $v]", "NOCONTENT", "PARAMS", 2, "v", vector(n), "DIALECT", 2)


def expect_found(node, numbers, text):
    with Connection(node) as client:
        found = sum(nearest(client, n) == [1, f"k:{n}"] for n in numbers)
    check(found >= len(numbers) * 0.9, f"{text}: {found} of {len(numbers)} are found")


def number(node, field):
    with Connection(node) as client:
        return int(client.info(field))


def files(node):
    return list(pathlib.Path(node.directory).glob("search-graphs/" + "?" * 16))


def await_linked(node, count=COUNT):
    wait_until(lambda: (number(node, "search_total_num_docs_in_indexes"), number(node, "search_unlinked_vectors"))
               == (count, 0), "all vectors are linked", [node])


def await_ready(node):
    wait_until(lambda: web.get(node, "/readyz").status == 200, "the node is ready", [node])


def create_after_filling(node, name="i"):
    with Connection(node) as client:
        fill(client)
        wait_until(lambda: client.ask(f"FT.CREATE {name} SCHEMA {FIELD}") == "+OK", "the module is on", [node])


def await_file(node):
    await_linked(node)
    wait_until(lambda: saved_most(node), "the graph is saved", [node])


def saved_most(node):
    counts = [int(line.split()[-5]) for line in node.log().splitlines() if "Saved a vector graph" in line]
    return max(counts, default=0) > COUNT * 0.96


@pytest.mark.heavy
def test_through_failover():
    with web.cluster(build.SERVER, 3, ["--loglevel", "verbose"]) as cluster:
        leader, follower = nodes.leader(cluster), nodes.follower(cluster)
        create_after_filling(leader)
        for node in cluster:
            await_file(node)
        leader.kill()
        nodes.await_ok(follower, "SET key value")
        with Connection(follower) as client:
            fill(client, 100, COUNT)
            expect(nearest(client, COUNT + 99), [1, f"k:{COUNT + 99}"], "a new vector")
            client.ask("DEL k:7")
        leader.start()
        await_ready(leader)
        check(RESTORED in leader.log(), "it is ready only with its graph")
        expect_found(leader, range(8, COUNT + 100, 50), "after the restart")
        with Connection(leader) as client:
            check(nearest(client, 7) != [1, "k:7"], "a key that was deleted meanwhile")
        check(nodes.equal_states(cluster), "the states are equal")


@pytest.mark.long
@pytest.mark.heavy
def test_after_a_snapshot():
    with web.cluster(build.SERVER, 3, ["--loglevel", "verbose", "--raft-log-retain", "0"]) as cluster:
        leader, follower = nodes.leader(cluster), nodes.follower(cluster)
        create_after_filling(leader)
        await_file(follower)
        follower.kill()
        nodes.await_ok(leader, "FT.ALTER i SCHEMA ADD n NUMERIC")
        needed = number(leader, "raft_commit_index")
        for node in cluster:
            if node is not follower:
                compact_log(node, needed)
        follower.start()
        await_ready(follower)
        check(number(follower, "raft_snapshots_installed") > 0, "it has installed a snapshot")
        check(RESTORED in follower.log(), "its file serves for the new contents")
        expect_found(follower, range(0, COUNT, 50), "after the snapshot")


def has_file_job(node):
    with contextlib.suppress(OSError):
        return any(task.read_text() == "hamok-file-job\n"
                   for task in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/comm"))
    return False


def make_fifo(path):
    with contextlib.suppress(FileExistsError):
        os.mkfifo(path)
    return path.is_fifo()


@pytest.mark.smoke
def test_blocked_file():
    """Opening a FIFO blocks until it has a reader, and it cannot be synced."""
    with nodes.Cluster(build.SERVER, 1, ["--loglevel", "verbose"]) as (node,), Connection(node) as client:
        create_after_filling(node)
        await_file(node)
        (file,) = files(node)
        wait_until(lambda: make_fifo(file.parent / "hamok-graph.tmp"), "no save is under way", [node])
        saved = file.read_bytes()
        fill(client, 200, COUNT)
        wait_until(lambda: has_file_job(node), "the graph is being saved", [node])
        fill(client, 100, COUNT + 200)
        await_linked(node, COUNT + 300)
        (file.parent / "hamok-graph.tmp").read_bytes()
        await_fact(lambda: "Can't save a vector graph of the search index 'i'" in node.log(), "the server log")
        await_fact(lambda: list(file.parent.iterdir()) == [file], "the unfinished file is removed")
        check(file.read_bytes() == saved, "the old file stays")


def test_rewrite_replaces_the_file():
    with web.cluster(build.SERVER, 1, ["--loglevel", "verbose"]) as (node,):
        create_after_filling(node)
        await_file(node)
        (file,) = files(node)
        with file.open("rb") as old:
            node.ask("DEL k:0")
            node.ask("BGREWRITEAOF")
            await_fact(lambda: number(node, "aof_rewrite_in_progress") == 0, "the rewrite ends")
            expect(os.fstat(old.fileno()).st_nlink, 0, "the links of the file that has the deleted vector's hash")
        await_fact(file.exists, "the graph is saved again")


def test_life_of_a_file():
    with web.cluster(build.SERVER, 1, ["--loglevel", "verbose"]) as (node,):
        create_after_filling(node)
        await_file(node)
        (file,) = files(node)
        data = file.read_bytes()
        node.kill()
        file.write_bytes(data[:-100] + bytes([data[-100] ^ 1]) + data[-99:])
        (file.parent / "hamok-graph.tmp").write_text("left by a crash")
        node.start()
        await_ready(node)
        check("graph of the search index 'i': it is corrupt" in node.log(), "a corrupt file is logged")
        expect_found(node, range(0, COUNT, 50), "without the file")
        await_linked(node)
        await_fact(lambda: file.read_bytes()[:36] != data[:36], "it is replaced")
        await_fact(lambda: list(file.parent.iterdir()) == [file], "nothing else is left")
        check(RESTORED not in node.log(), "it was not used")
        node.ask("FT.DROPINDEX i")
        await_fact(lambda: not file.parent.exists(), "the file goes with its index")


def test_without_graphs():
    with nodes.Cluster(build.SERVER, 1, ["--search-vector-graphs", "no"]) as (node,):
        create_after_filling(node)
        with Connection(node) as client:
            expect(nearest(client, 5), [1, "k:5"], "the query is exact")
        expect([number(node, "search_vector_graphs_enabled"), number(node, "search_unlinked_vectors")], [0, 0], "INFO")
        check(number(node, "search_used_memory_vector_index") < COUNT * (DIMENSION * 4 + 160), "the memory")


def test_crash_while_linking():
    with web.cluster(build.SERVER, 1, ["--enable-debug-command", "yes"]) as (node,):
        with Connection(node) as client:
            fill(client, 100)
            client.send(*f"FT.CREATE raft:crash-graph SCHEMA {FIELD}".split())
            expect(node.process.wait(PATIENCE_SECONDS), -signal.SIGABRT, "the first crash")
        node.start()
        expect(node.process.wait(PATIENCE_SECONDS), -signal.SIGABRT, "the second crash")
        node.start()
        nodes.await_ok(node, "SET key value")
        with Connection(node) as client:
            expect(nearest(client, 5, "raft:crash-graph"), [1, "k:5"], "the index works without its graph")
        expect(number(node, "search_vector_graphs_enabled"), 0, "INFO")
        await_fact(lambda: "Vector graphs are disabled on this node" in node.log(), "the server log")
        await_fact(lambda: web.status(node).get("search", {}).get("graphs_crashed"), "the status page")


@pytest.mark.no_sanitizers
@pytest.mark.full
def test_as_a_full_cache():
    with nodes.Cluster(build.SERVER, 1, ["--maxmemory-policy", "allkeys-random"]) as (node,), \
            Connection(node) as client:
        create_after_filling(node)
        await_linked(node)
        limit = client.counted_memory()
        client.do("CONFIG", "SET", "maxmemory", limit)
        fill(client, 3 * COUNT, COUNT)
        await_fact(lambda: number(node, "search_unlinked_vectors") == 0 and client.counted_memory() <= limit,
                   "within the limit")
        client.ask("CONFIG SET maxmemory 0")
        client.ask("DEL k:0")  # Evictions that are under way come before it.
        check(client.ask("DBSIZE") > COUNT / 3, f"{client.ask('DBSIZE')} keys are left")
        expect_found(node, [int(key[2:]) for key in client.ask("KEYS k:*")[:50]], "after evictions")
