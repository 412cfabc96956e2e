"""Hamok starts with the directory and the configuration file of a Redis Cluster node, or of a replica."""
import contextlib
import os
import pathlib
import shutil
import subprocess

import pytest

from harness import build, nodes, programs, scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.replicas import await_log, info
from harness.shards import do
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

with_each_reference = programs.with_reference("debian", "redis_8", "valkey")

READ_ONLY = b"-READONLY You can't write against a read only replica.\r\n"
CLUSTER_PAGE = "docs/start/migrate-from-redis-cluster.md"
CLUSTER_FILE = "nodes-6379.conf"


def stop(redis, *options):
    with contextlib.suppress(ConnectionError):
        do(redis, "SHUTDOWN", *options)
    redis.process.wait()


def files_in(directory):
    """Without the empty lock file, which any start creates."""
    return {path: path.read_bytes() for path in pathlib.Path(directory).rglob("*")
            if path.is_file() and path.name != "lock"}


def swap(redis, *arguments):
    """A node with the directory and the configuration file of a Redis that has stopped."""
    node = nodes.Node(build.SERVER, redis.address[1], redis.directory, arguments)
    node.command.insert(1, f"{redis.directory}/redis.conf")
    return node


@contextlib.contextmanager
def running(*cluster):
    try:
        for node in cluster:
            pathlib.Path(node.log_path).unlink(missing_ok=True)
            node.start()
        yield cluster[0]
    finally:
        for node in cluster:
            node.kill()


def expect_refusal(node, texts, title):
    before = files_in(node.directory)
    for attempt in ("first", "second"):
        done = subprocess.run(node.command, capture_output=True, text=True, timeout=nodes.READY_SECONDS, check=False)
        check(done.returncode == 1 and all(text in done.stderr for text in texts),
              f"{title}, {attempt} start: {done.returncode} {done.stderr}")
    check(files_in(node.directory) == before, f"{title}: the directory is unchanged")


def first_reply(node, command):
    """The first reply that is not about start-up."""
    replies = []

    def has_reply():
        replies.append(node.ask(command))
        return replies[-1] != b"" and not replies[-1].startswith((b"-LOADING", b"-CLUSTERDOWN"))

    await_fact(has_reply, f"{node.command} replies to {command}")
    return replies[-1]


def write_backup(directory):
    with nodes.Cluster(build.SERVER, 1) as (node,):
        expect([do(node, "SET", "restored", 1), do(node, "SAVE")], ["+OK"] * 2, "a backup")
        shutil.copy(f"{node.directory}/dump.rdb", directory)


# --- Redis Cluster ---------------------------------------------------------------------------------------------------

def form_cluster(first, second, replica):
    do(first, "CLUSTER", "ADDSLOTSRANGE", 0, 8191)
    do(second, "CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
    for one, other in ((second, first), (replica, first), (replica, second)):
        do(one, "CLUSTER", "MEET", *other.address)
    await_fact(lambda: do(replica, "CLUSTER", "REPLICATE", do(first, "CLUSTER", "MYID")) == "+OK", "a replica")
    await_fact(lambda: do(first, "SET", "b", 1) == do(second, "SET", "a", 1) == "+OK", "Redis Cluster accepts writes")


@with_each_reference
def test_cluster_nodes(reference):
    lines = ["cluster-enabled yes", f"cluster-config-file {CLUSTER_FILE}", "repl-diskless-sync-delay 0"]
    with RedisServer(*lines, program=reference) as first, RedisServer(*lines, program=reference) as replica, \
            RedisServer(*lines, "appendonly yes", program=reference) as second:
        form_cluster(first, second, replica)
        for redis, option in ((replica, "SAVE"), (first, "SAVE"), (second, "NOSAVE")):
            stop(redis, option)
        texts = [CLUSTER_FILE, "another master", CLUSTER_PAGE]
        expect_refusal(swap(first), texts, "a master with a dump")
        expect_refusal(swap(second), texts, "a master with an AOF")
        expect_refusal(swap(replica), texts, "a replica")
        peers = ["--cluster", f"127.0.0.1:{replica.address[1]},127.0.0.1:{nodes.free_port([])}"]
        expect_refusal(swap(replica, *peers), texts, "one of several nodes")
        os.remove(f"{replica.directory}/dump.rdb")
        expect_refusal(swap(replica), texts, "a node without persistence")
        with running(swap(replica, *peers)) as node:
            await_log(node, "Bootstrapping the cluster")

        first.start()
        await_fact(lambda: swap(first).ask("DBSIZE") == b":1\r\n", "Redis starts again with its key")
        stop(first, "NOSAVE")

        write_backup(first.directory)
        with running(swap(first)) as node:
            expect(first_reply(node, "GET restored"), b"$1\r\n1\r\n", "a backup is restored beside the old file")
        with running(swap(second, "--cluster-enabled", "no")) as node:
            expect(first_reply(node, "GET a"), b"$1\r\n1\r\n", "without cluster mode, one shard is imported")
        with running(swap(second)) as node:
            expect(first_reply(node, "SET a 2"), b"+OK\r\n", "an existing data directory starts")


@pytest.mark.smoke
@with_each_reference
def test_only_master(reference):
    with RedisServer("cluster-enabled yes", program=reference) as redis:
        do(redis, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        stop(redis, "SAVE")
        with open(f"{redis.directory}/nodes.conf", "a", encoding="ascii") as file:
            file.write(f"{'a' * 40} 127.0.0.1:1@10001 master - 0 0 0 connected\n")
        expect_refusal(swap(redis, "--cluster-config-file", "."), ["can't read", CLUSTER_PAGE], "unreadable")
        with running(swap(redis)) as node:
            expect(first_reply(node, "SET a 1"), b"+OK\r\n", "the only master with slots is imported")


# --- replicas --------------------------------------------------------------------------------------------------------

@contextlib.contextmanager
def stopped_replica(reference, directive, *lines):
    """Yields a primary whose key has changed since its replica stopped, and which now requires a password."""
    with RedisServer("repl-diskless-sync-delay 0", "hz 100", program=reference) as primary:
        source = Connection(primary)
        source.ask("SET key stale")
        with RedisServer(f"{directive} 127.0.0.1 {primary.address[1]}", "hz 100", *lines, program=reference) as replica:
            await_fact(lambda: do(replica, "GET", "key") == "stale", "the replica has the key")
            await_fact(lambda: info(Connection(replica), "persistence")["aof_rewrite_in_progress"] == "0", "its AOF")
            stop(replica, "NOSAVE" if lines else "SAVE")
            source.ask("SET key fresh")
            source.ask("CONFIG SET requirepass secret")
            yield source, replica


def expect_stale_replica(cluster, title):
    for node in cluster:
        expect(first_reply(node, "SET key mine"), READ_ONLY, f"{title}: a write")
        expect(first_reply(node, "GET key"), b"$5\r\nstale\r\n", f"{title}: the imported data")


def sync_and_cut_over(source, cluster, title):
    source.do("CONFIG", "SET", "requirepass", "")
    for node in cluster:
        await_fact(lambda node=node: node.ask("GET key") == b"$5\r\nfresh\r\n", f"{title}: the primary's data")
    expect(cluster[0].ask("SET key mine"), READ_ONLY, f"{title}: a write after the full sync")
    expect(do(cluster[0], "REPLICAOF", "NO", "ONE"), "+OK", f"{title}: the cut-over")
    nodes.await_ok(cluster[-1], "SET key mine")


@with_each_reference
@pytest.mark.parametrize("directive, lines", [("replicaof", []), ("slaveof", ["appendonly yes"])], ids=["dump", "aof"])
def test_single_replica(reference, directive, lines):
    with stopped_replica(reference, directive, *lines) as (source, replica):
        before = files_in(replica.directory)
        with running(swap(replica)) as node:
            expect_stale_replica([node], directive)
            node.kill()
            node.start()
            expect_stale_replica([node], f"{directive}, restarted before the first sync")
            sync_and_cut_over(source, [node], directive)
            node.kill()
            node.start()
            expect(first_reply(node, "APPEND key !"), b":5\r\n", "a restart does not undo the cut-over")
            node.kill()  # A running node may rename a file while its directory is read.
            after = files_in(replica.directory)
            after.update({path.with_suffix(""): data for path, data in after.items() if path.suffix == ".imported"})
            check(before.items() <= after.items(), "Redis's files are kept")


@with_each_reference
def test_three_nodes(reference, directory):
    with stopped_replica(reference, "replicaof") as (source, replica):
        ports = [nodes.free_port([]) for _ in range(3)]
        members = ["--cluster", ",".join(f"127.0.0.1:{port}" for port in ports)]
        cluster = [nodes.Node(build.SERVER, port, f"{directory}/{port}", members) for port in ports]
        for node in cluster[:2]:  # The third has neither the file nor the directive.
            os.mkdir(node.directory)
            shutil.copy(f"{replica.directory}/dump.rdb", node.directory)
            node.command.insert(1, f"{replica.directory}/redis.conf")
        with running(*cluster):
            expect_stale_replica(cluster[::-1], "three nodes")
            sync_and_cut_over(source, cluster, "three nodes")
            check(nodes.equal_states(cluster), "three nodes: equal states")


@with_each_reference
def test_unreachable_primary(reference):
    with RedisServer(program=reference) as redis:
        do(redis, "SET", "key", "stale")
        stop(redis, "SAVE")
        directive = ["--replicaof", "127.0.0.1", str(nodes.free_port([]))]
        with running(swap(redis, *directive)) as node:
            expect_stale_replica([node], "an unreachable primary")
            await_log(node, "cannot connect to the source")
            expect([node.ask("REPLICAOF NO ONE FORCE"), node.ask("APPEND key !")], [b"+OK\r\n", b":6\r\n"],
                   "a forced promotion keeps the imported data")
            node.kill()
            shutil.copy(f"{redis.directory}/dump.rdb", f"{redis.directory}/restore.rdb")
            node.start()
            expect(first_reply(node, "APPEND key ?"), b":6\r\n", "restore.rdb is a restore, whoever wrote it")
    directory = f"{scope.directory()}/node"
    os.mkdir(directory)
    write_backup(directory)
    with running(nodes.Node(build.SERVER, nodes.free_port([]), directory, directive)) as node:
        expect(first_reply(node, "INCR restored"), b":2\r\n", "beside a backup, the directive is ignored")


def test_interrupted_bootstrap():
    """Empty nodes are killed after their bootstrap, before the directive can be in the log."""
    slow = ["--raft-election-timeout", "600000"]
    group = nodes.Cluster(build.SERVER, 2, ["--replicaof", "127.0.0.1", str(nodes.free_port([])), *slow])
    try:
        for node in group.nodes:
            node.start()
        for node in group.nodes:
            await_log(node, "Bootstrapped")
        for node in group.nodes:
            node.kill()
        for node in group.nodes:
            del node.command[-len(slow):]
            node.start()
        for node in group.nodes:
            expect(first_reply(node, "SET key mine"), READ_ONLY, "the directive survives a restart")
    finally:
        group.__exit__()
