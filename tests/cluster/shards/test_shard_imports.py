"""Migrations to a target that is short of memory, is flushed, or has a Redis replica while a slot arrives in portions.
tests/unit/shards/test_shard_imports.c covers the races."""
import resource

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import Replica, await_log, check_same_data, info
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

MB = 1 << 20
SLOT = (3300, 3300)  # of the keys {b}…
OWN = (15495, 15495)  # of the keys {a}…
FILL = "for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, string.rep('x', ARGV[2])) end"


@pytest.fixture
def groups():
    with shards.Shards(build.SERVER, [1, 1]) as started:
        yield started


def fill(group, prefix, count, size):
    expect(group.do("EVAL", FILL, 1, prefix, count, size), None, f"{count} keys {prefix}")


def failure_of(source, target, *ranges):
    """The message of a new job, if it fails."""
    expect(shards.start_migration(source, target, *ranges), "+OK", "CLUSTER MIGRATESLOTS")
    job = shards.await_jobs(source)[0]
    return job["state"] == "failed" and job["message"]


def limit_memory(node, size):
    resource.prlimit(node.process.pid, resource.RLIMIT_DATA, (size, resource.RLIM_INFINITY))


@pytest.mark.long
def test_process_limit():
    """Only a follower is short of memory, and no node has a maxmemory."""
    with shards.Shards(build.SERVER, [1, 3], ["--raft-log-memory", "4mb"]) as (source, target):
        nodes.avoid_elections(target)
        small = next(node for node in target if node is not target.leader())
        limit_memory(small, 256 * MB)
        shards.migrate(source, target, OWN)
        for part in range(9):
            fill(target, f"{{a}}{part}:", 100, 100000)
        for part in range(4):
            fill(source, f"{{b}}{part}:", 130, 100000)
        expect(failure_of(source, target, SLOT), "the target has too little memory on its smallest node", "the job")
        expect(source.do("DBSIZE"), 520, "the source keeps the slot")
        expect(shards.do(small, "SET", "{a}", "1"), "+OK", "the small node serves")
        expect(target.do("FLUSHALL", "SYNC"), "+OK", "FLUSHALL")
        limit_memory(small, 512 * MB)
        await_fact(lambda: not failure_of(source, target, SLOT), "the slot moves when there is room")
        expect(shards.do(small, "STRLEN", "{b}3:130"), 100000, "the small node has the slot")


def test_maxmemory():
    with shards.Shards(build.SERVER, [1, 1], ["--cluster-migration-pace", "100"]) as (source, target):
        fill(source, "key:", 30000, 1000)
        shards.migrate(source, target, OWN)
        expect(target.do("CONFIG", "SET", "maxmemory", "20mb"), "+OK", "maxmemory")
        expect(failure_of(source, target, (0, 15000)), "the target would exceed 90% of its maxmemory", "the job")
        check(target.do("DBSIZE") > 10000, "the job has used most of the memory")
        client = Connection(target.leader())
        replies = {client.do("SET", f"{{a}}{i}", "x" * 1000) for i in range(1000)}
        expect(replies, {"+OK"}, "the target accepts writes to its own slots")


@pytest.mark.smoke
def test_flushes(groups):
    source, target = groups
    for first, second in ((target, source), (source, target)):
        fill(source, "key:", 20000, 1)
        ranges = shards.await_agreement([source, target])[0]
        expect(shards.start_migration(source, target, *ranges), "+OK", "CLUSTER MIGRATESLOTS")
        await_fact(lambda: target.do("DBSIZE") > 0, "keys arrive")
        expect((first.do("FLUSHALL"), second.do("FLUSHALL")), ("+OK", "+OK"), "FLUSHALL")
        shards.await_jobs(source)
        expect((source.do("DBSIZE"), target.do("DBSIZE")), (0, 0), "no keys are left")
        shards.migrate(target, source, *shards.await_agreement([source, target])[1])


def test_portions(groups):
    source, target = groups
    with Replica(source.leader()) as of_source, Replica(target.leader()) as of_target:
        pairs = ((source.leader(), of_source), (target.leader(), of_target))
        for _, replica in pairs:
            await_fact(replica.is_linked, "the replica is linked")
        fill(source, "{b}", 2000, 1000)
        expect(target.do("CLIENT", "PAUSE", 60000, "WRITE"), "+OK", "CLIENT PAUSE")
        expect(shards.start_migration(source, target, SLOT), "+OK", "CLUSTER MIGRATESLOTS")
        await_log(source.leader(), "is waiting: the target's clients are paused")
        expect(target.do("CLIENT", "UNPAUSE"), "+OK", "CLIENT UNPAUSE")
        expect(shards.await_jobs(source)[0]["state"], "success", "the job")
        for node, replica in pairs:
            check_same_data(node, replica, "after a migration in portions")
            expect(info(Connection(node), "stats")["sync_full"], "1", "no second full sync")
        expect([replica.connection.do("DBSIZE") for _, replica in pairs], [0, 2000], "the keys of the replicas")
