"""Moves a Redis Cluster of one shard into cluster mode, by its dump and by REPLICAOF."""
import contextlib
import os
import shutil

import pytest

from harness import build, nodes, programs
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.sentinels import ask
from harness.waits import await_fact

pytestmark = [pytest.mark.long, pytest.mark.no_sanitizers, programs.with_reference("debian", "redis_8", "valkey")]

KEYS = [f"{{{number % 20}}}{number}" for number in range(200)] + [f"key:{number}" for number in range(100)]


def keys_by_slot(server):
    """The count and the keys of each slot that KEYS occupy."""
    with contextlib.closing(Connection(server)) as connection:
        slots = {connection.do("CLUSTER", "KEYSLOT", key) for key in KEYS}
        return {slot: (connection.do("CLUSTER", "COUNTKEYSINSLOT", slot),
                       sorted(connection.do("CLUSTER", "GETKEYSINSLOT", slot, len(KEYS)))) for slot in slots}


def fill(redis):
    expect(ask(redis, "CLUSTER ADDSLOTSRANGE 0 16383"), "+OK", "the master takes all slots")
    await_fact(lambda: "cluster_state:ok" in ask(redis, "CLUSTER INFO"), "the Redis Cluster is up")
    expect({ask(redis, f"SET {key} value") for key in KEYS}, {"+OK"}, "the keys are written")


@pytest.fixture
def redis(reference):
    with RedisServer("cluster-enabled yes", "repl-diskless-sync-delay 0", program=reference) as server:
        fill(server)
        yield server


def test_import_dump(redis):
    expect(ask(redis, "SAVE"), "+OK", "SAVE")
    cluster = nodes.Cluster(build.SERVER, 3, ["--cluster-enabled", "yes"])
    os.makedirs(cluster.nodes[0].directory)
    shutil.copy(os.path.join(redis.directory, "dump.rdb"), cluster.nodes[0].directory)
    with cluster as members:
        for node in members:  # two of them have received the keys in a snapshot
            expect(keys_by_slot(node), keys_by_slot(redis), "the slots after an import")


def test_replicate(redis):
    with nodes.Cluster(build.SERVER, 3) as members:
        expect(ask(members[0], "REPLICAOF %s %d" % redis.address), "+OK", "REPLICAOF")
        await_fact(lambda: "source_state:streaming" in ask(members[0], "INFO replication"), "the full sync ends")
        expect(ask(redis, f"DEL {KEYS[0]}"), 1, "a last write")
        expect(ask(members[0], "REPLICAOF NO ONE"), "+OK", "the cut-over")
        nodes.await_ok(members[0], "CONFIG SET cluster-enabled yes")
        for node in members:
            nodes.await_ok(node, "READONLY")
            expect(keys_by_slot(node), keys_by_slot(redis), "the slots after replication")
        check(nodes.equal_states(members), "equal digests on all nodes")
