"""What a write waits for: `appendfsync`, `raft-fsync`, WAITAOF, and overlapping writes on a slow disk."""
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
@pytest.mark.parametrize("count", [1, 3])
def test_every_appendfsync_value_syncs(count):
    with nodes.Cluster(build.SERVER, count, ["--appendonly", "yes", "--appendfsync", "everysec"]) as members:
        client = Connection(members.leader())
        for shown, following in (("everysec", "no"), ("no", "always"), ("always", "always")):
            expect(client.ask("CONFIG GET appendfsync")[1], shown, "the stored value")
            expect(client.info("aof_fsync_policy"), "always", "the policy")
            check(syncs_for_writes(client) >= (WRITES if count == 1 else WRITES // 4), f"{shown} syncs")
            expect(client.do("CONFIG", "SET", "appendfsync", following), "+OK", following)


def test_single_node_without_raft_fsync():
    with nodes.Cluster(build.SERVER, 1, ["--raft-fsync", "no"]) as (node,):
        client = Connection(node)
        expect(client.info_fields("aof_enabled", "aof_fsync_policy"), ["1", "everysec"], "INFO")
        check(syncs_for_writes(client) < WRITES, "not each write is synced")
        expect(client.ask("WAITAOF 1 0 0"), [1, 0], "the writes are synced on request")
        client.do("INCR", "counter")
        node.kill()
        node.start()
        await_fact(node.has_logged_ready, "the node restarts")
        expect(Connection(node).ask("GET counter"), str(WRITES + 1), "a process crash loses nothing")


def test_member_without_raft_fsync():
    with nodes.Cluster(build.SERVER, 3, ["--raft-fsync", "no"]) as members:
        client = Connection(members.leader())
        expect(client.info_fields("aof_enabled", "aof_fsync_policy"), ["0", "no"], "INFO")
        check("raft-fsync is disabled" in client.ask("WAITAOF 1 0 0"), "a sync would not outlast a power failure")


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
        await_fact(lambda: 'restart it with "raft-fsync no"' in node.log(), "the hint")
        node.kill()
        node.start()
        await_fact(node.has_logged_ready, "the node restarts")
        expect(Connection(node).ask("GET counter"), str(max(counts)), "the padded log is replayed")
