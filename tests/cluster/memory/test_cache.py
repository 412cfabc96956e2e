"""A cache accepts every write, and evicts only for data: not for the Raft log, a snapshot, a full
sync or a follower's catch-up. On three nodes with allkeys-lru."""
import os
import signal
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.replicas import Stream, info
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

MB = 1 << 20
VALUE = "x" * 100000


@pytest.fixture
def members():
    """The leader is first."""
    with nodes.Cluster(build.SERVER, 3, ["--maxmemory", "30mb", "--maxmemory-policy", "allkeys-lru",
                                         "--save", "", "--raft-election-timeout", "2000"]) as cluster:
        leader = nodes.leader(cluster)
        yield sorted(cluster, key=lambda node: node is not leader)


@pytest.fixture
def client(members):
    with Connection(members[0]) as connection:
        await_fact(lambda: connection.ask("HTTL none FIELDS 1 f") == [-2], "the feature level is set")
        yield connection


def pipeline(client, commands):
    for command in commands:
        client.send(*command)
    return [client.read() for _ in commands]


def fill(client, megabytes, prefix="key"):
    replies = pipeline(client, [["SET", f"{prefix}:{n}", VALUE] for n in range(10 * megabytes)])
    expect(set(replies), {"+OK"}, "every SET succeeds")


def push_list(client, megabytes):
    pipeline(client, [["RPUSH", "list", *["x" * 1000] * 1000]] * megabytes)


def used_memory(node):
    return int(info(Connection(node), "memory")["used_memory"])


def evicted_keys(client):
    return int(info(client, "stats")["evicted_keys"])


@pytest.mark.smoke
def test_deferred_batches(client, members):
    replies = pipeline(client, [["SETBIT", f"k{n}", 8000000, 1] for n in range(180)])
    expect(set(replies), {0}, "every SETBIT succeeds")
    expect(client.ask("SET k v"), "+OK", "a SET succeeds afterwards")
    check(client.ask("DBSIZE") > 15, "the cache is full of keys")
    client.ask("FLUSHALL")
    await_fact(lambda: max(map(used_memory, members)) < 16 * MB, "FLUSHALL frees the memory")


@pytest.mark.long
def test_benchmark(client, members):
    result = subprocess.run(["redis-benchmark", "-p", str(members[0].address[1]),
                             *"-c 50 -P 16 -d 1000 -t set -r 100000000 -n 60000 -q".split()],
                            capture_output=True, check=False, text=True)
    expect((result.returncode, result.stderr), (0, ""), "redis-benchmark gets no error")
    check("errorstat_OOM" not in info(client, "errorstats"), "nothing was refused")


@pytest.mark.long
def test_former_leader(client, members):
    """It must not wait for the answers to its last poll about the use of keys."""
    fill(client, 40)
    expect(client.ask("RAFT TRANSFER"), "+OK", "another node leads")
    fill(client, 40, "later")
    check(nodes.equal_states(members), "the nodes agree")


@pytest.mark.long
@pytest.mark.parametrize("rounds", [2, pytest.param(5, marks=pytest.mark.long)])
def test_change_of_policy(client, rounds):
    fill(client, 20)
    for _ in range(rounds):
        client.ask("CONFIG SET maxmemory-policy noeviction")
        client.ask("CONFIG SET maxmemory 18mb")
        check(client.ask("SET k v").startswith("-OOM"), "noeviction refuses")
        client.ask("CONFIG SET maxmemory-policy allkeys-lru")
        expect(client.ask("SET k v"), "+OK", "a cache accepts the next write")
        client.ask("CONFIG SET maxmemory 30mb")
        fill(client, 20)


@pytest.mark.long
def test_full_sync_of_valkey(client, members):
    """The replica stops reading in the middle of the list, so the conversion is under way."""
    fill(client, 2)
    pipeline(client, [["RPUSH", "list", os.urandom(500000).hex()] for _ in range(18)])
    client.ask("HSET hash f v")
    client.ask("HEXPIRE hash 1000 FIELDS 1 f")
    before = evicted_keys(client)
    replica = Stream(members[0])
    replica.ask("REPLCONF listening-port 7 capa eof capa psync2")
    replica.ask("REPLCONF version 9.1.0")
    replica.psync()
    mark = replica.first_line().removeprefix("$EOF:").encode()
    received = replica.file.read(4 * MB)
    fill(client, 2)
    expect(evicted_keys(client), before, "a full sync evicts nothing")
    while mark not in received[-MB:] and (more := replica.file.read1(MB // 2)):
        received += more
    check(received.startswith(b"VALKEY080") and mark in received[-MB:], "the file is complete")
    replica.close()


@pytest.mark.long
def test_snapshot(client):
    """The list is removed when the snapshot has hardly begun, so that the snapshot keeps it."""
    for policy, removal in (("allkeys-lru", "FLUSHALL"), ("allkeys-lru", "DEL list"),
                            ("noeviction", "FLUSHALL")):
        client.ask(f"CONFIG SET maxmemory-policy {policy}")
        client.ask("FLUSHALL")
        push_list(client, 20)
        before = evicted_keys(client)
        client.ask("BGSAVE SCHEDULE")
        client.ask("SET started 1")
        replies = pipeline(client, [removal.split(),
                                    *(["SETRANGE", n, MB - 1000, "x"] for n in range(20))])
        expect(set(replies[1:]), {MB - 999}, f"{policy} accepts writes after {removal}")
        await_fact(lambda: info(client, "persistence")["rdb_bgsave_in_progress"] == "0",
                   "the save ends")
        expect(evicted_keys(client), before, f"a snapshot evicts nothing after {removal}")
    client.ask("CONFIG SET maxmemory-policy allkeys-lru")


@pytest.mark.long
def test_catch_up(client, members):
    fill(client, 22)
    before = evicted_keys(client)
    suspend(members[2])
    for _ in range(2):
        fill(client, 22)
    members[2].process.send_signal(signal.SIGCONT)
    check(nodes.equal_states(members), "the follower catches up")
    expect(evicted_keys(client), before, "entries in flight evict nothing")
