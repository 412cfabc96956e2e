"""A node takes a snapshot after its data has shrunk, so that a restart does not need the memory of the peak."""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

MB = 1 << 20
KEYS = [f"key{n}" for n in range(40)]


def fill(client):
    """The log stays too small to cause a snapshot."""
    client.ask("SET kept 1")
    for key in KEYS:
        expect(client.do("SET", key, bytes(MB + 1)), "+OK", "SET")
    await_fact(lambda: client.counted_memory() > 40 * MB, "the data is measured")


def snapshots(client):
    return int(client.info("rdb_saves"))


@pytest.mark.parametrize("way", [pytest.param("DEL", marks=pytest.mark.smoke), "expiry", "eviction", "restart"])
def test_snapshot_follows(way):
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        fill(client)
        if way == "eviction":
            for key in KEYS:
                client.do("EXPIRE", key, 1000)
            expect(client.ask("CONFIG SET maxmemory-policy volatile-random maxmemory 6mb"), "+OK", "CONFIG SET")
        else:
            for key in KEYS:
                client.do(*(("PEXPIRE", key, 50) if way == "expiry" else ("DEL", key)))
        if way == "restart":
            node.kill()
            node.start()
            nodes.wait_until_served([node])
            client = Connection(node)
        await_fact(lambda: int(client.info("snapshot_index")) > 2 * len(KEYS), "a snapshot covers the shrink")
        node.kill()
        node.start()
        nodes.wait_until_served([node])
        client = Connection(node)
        check(int(client.info("used_memory_peak")) < 30 * MB, "the start does not replay the peak")
        expect(client.ask("GET kept"), "1", "the remaining key")


def test_flush_can_still_be_undone():
    """The other node shows when a snapshot would have been written."""
    with nodes.Cluster(build.SERVER, 1) as (flushed,), nodes.Cluster(build.SERVER, 1) as (other,):
        first, second = Connection(flushed), Connection(other)
        fill(first)
        first.ask("FLUSHALL")
        fill(second)
        second.do("DEL", *KEYS)
        await_fact(lambda: snapshots(second) == 1, "the deletion causes a snapshot")
        expect(snapshots(first), 0, "the snapshots after the flush")
