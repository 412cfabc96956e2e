"""What a write waits for: `appendfsync` at run time, WAITAOF, and overlapping writes on a slow disk."""
import concurrent.futures

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

WRITES = 200


def syncs_for_writes(client):
    before = int(client.info("raft_log_syncs"))
    for _ in range(WRITES):
        client.do("INCR", "counter")
    return int(client.info("raft_log_syncs")) - before


@pytest.mark.smoke
def test_appendfsync_changes_at_run_time():
    with nodes.Cluster(build.SERVER, 1, ["--appendonly", "yes"]) as (node,):
        client = Connection(node)
        values = ["everysec", "always", "no"]
        for value in values:
            expect(client.do("CONFIG", "SET", "appendfsync", value), "+OK", value)
            expect(client.info("aof_fsync_policy"), value, "the value in effect")
            expect(syncs_for_writes(client) >= WRITES, value == "always", f"with {value}, each write is synced")
            expect(client.ask("WAITAOF 1 0 0"), [1, 0], "the writes are synced on request")
        client.do("INCR", "counter")
        node.kill()
        node.start()
        await_fact(node.has_logged_ready, "the node restarts")
        expect(Connection(node).ask("GET counter"), str(len(values) * WRITES + 1), "a process crash loses nothing")


@pytest.mark.parametrize("count, options", [(1, []), (3, ["--appendonly", "yes"])], ids=["default", "cluster"])
def test_other_nodes_keep_syncing(count, options):
    with nodes.Cluster(build.SERVER, count, options) as members:
        client = Connection(members.leader())
        expect(client.ask("CONFIG SET appendfsync everysec"), "+OK", "it is accepted")
        expect(client.ask("CONFIG SET appendonly yes"), "+OK", "and so is this")
        expect(client.ask("CONFIG GET appendfsync")[1], "everysec", "it is stored")
        expect(client.info("aof_fsync_policy"), "always", "but without effect")
        check(syncs_for_writes(client) > WRITES // 4, "writes are synced")


@pytest.mark.parametrize("lines, command, shown", [
    ("appendonly no\nappendfsync everysec\n", "appendonly yes", ["yes", "everysec"]),
    ("", "appendonly yes appendfsync no", ["yes", "no"]),
    ("appendonly yes\nappendfsync everysec\n", "appendonly no", ["no", "everysec"]),
    ("appendonly yes\nraft-fsync no\n", "timeout 0", ["yes", "always"]),
], ids=["stock-file", "empty-file", "turned-off", "raft-fsync"])
def test_rewrite_does_not_weaken_the_next_start(directory, lines, command, shown):
    path = directory / "redis.conf"
    path.write_text(lines)
    cluster = nodes.Cluster(build.SERVER, 1)
    cluster.nodes[0].command.insert(1, str(path))
    with cluster as (node,):
        expect([node.do(*line.split()) for line in (f"CONFIG SET {command}", "CONFIG REWRITE")], ["+OK"] * 2, command)
        node.kill()
        node.command += ["--raft-fsync", "yes"]
        node.start()
        nodes.wait_until_served([node])
        client = Connection(node)
        expect(client.ask("CONFIG GET appendonly appendfsync")[1::2], shown, "the stored values")
        expect(client.info("aof_fsync_policy"), "always", "the policy")
        check(syncs_for_writes(client) >= WRITES, "each write is synced")


@pytest.fixture(name="slow_disk")
def fixture_slow_disk(tmp_path, monkeypatch):
    (tmp_path / "disk.late").write_text("5")
    monkeypatch.setenv("LD_PRELOAD", build.preload("faulty_disk"))
    monkeypatch.setenv("HAMOK_FAULTY_DISK", str(tmp_path / "disk"))


@pytest.mark.no_sanitizers
@pytest.mark.usefixtures("slow_disk")
def test_cache_on_a_slow_disk():
    with nodes.Cluster(build.SERVER, 1, ["--save", ""]) as (node,), concurrent.futures.ThreadPoolExecutor(8) as pool:
        clients = [Connection(node) for _ in range(8)]
        counts = []

        def overlaps():
            counts.extend(pool.map(lambda client: [client.do("INCR", "counter") for _ in range(20)][-1], clients))
            return int(clients[0].info("raft_log_overlapped_appends")) > 100

        await_fact(overlaps, "the writes overlap")
        await_fact(lambda: 'restart it with "appendonly yes" and "appendfsync everysec"' in node.log(), "the hint")
        node.kill()
        node.start()
        await_fact(node.has_logged_ready, "the node restarts")
        expect(Connection(node).ask("GET counter"), str(max(counts)), "the padded log is replayed")
