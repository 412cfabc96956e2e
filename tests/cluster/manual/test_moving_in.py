"""Runs the manual's examples for moving from Redis that need no package. The others are in
package/test_move_from_redis.py."""
import contextlib

import pytest

from harness import nodes
from harness.checks import check
from harness.connection import Connection
from harness.example_shell import local_cluster
from harness.examples import Section, Step, check_step
from harness.nodes import RedisServer
from harness.sentinels import ask
from harness.waits import await_fact


def copy_keys(shell, source, target, output, client="Redis"):
    (program,) = Section("docs/start/migrate-from-redis.md", "Managed services without PSYNC").blocks("python")
    (shell.directory / "copy_keys.py").write_text(program.replace("target = redis.Redis", f"target = redis.{client}"))
    command = "FROM=redis://%s:%d TO=redis://%s:%d /usr/bin/python3 copy_keys.py" % (*source, *target)
    check_step(Step(None, command, output), shell.execute)


@contextlib.contextmanager
def redis_cluster(keys):
    """Two masters with so many keys in all. Yields their addresses."""
    with RedisServer("cluster-enabled yes") as first, RedisServer("cluster-enabled yes") as second:
        ask(first, "CLUSTER ADDSLOTSRANGE 0 8191")
        ask(second, "CLUSTER ADDSLOTSRANGE 8192 16383")
        ask(first, "CLUSTER MEET %s %d" % second.address)
        for master, tag in ((first, "b"), (second, "a")):
            await_fact(lambda master=master: "cluster_state:ok" in ask(master, "CLUSTER INFO"), "Redis Cluster is up")
            with contextlib.closing(Connection(master)) as connection:
                connection.do("EVAL", "for i = 1, ARGV[1] do redis.call('SADD', KEYS[1] .. i, i) end", 1,
                              f"{{{tag}}}", keys // 2)
        ask(second, "EXPIRE {a}1 1000")
        yield first.address, second.address


@pytest.mark.heavy
@pytest.mark.full
def test_managed_cluster(shell):
    start = Step(None, "scripts/run -- --cluster-enabled yes", "")
    with redis_cluster(2000) as masters, local_cluster(shell, start) as ports:
        node = ("127.0.0.1", ports[7001])
        for master in masters:
            copy_keys(shell, master, node, "1000 keys copied", "RedisCluster")
        shell.run(Step(None, "redis-cli -p 7001 DBSIZE", "(integer) 2000"), ports)
        check(0 < ask(node, "TTL {a}1") <= 1000, "the copy keeps a TTL")


@pytest.mark.heavy
def test_cut_over_with_failover(shell):
    steps = Section("docs/reference/replication.md", "Cut over with FAILOVER").steps()
    with RedisServer("repl-diskless-sync-delay 0") as redis, nodes.Cluster(shell.server, 3) as cluster:
        ask(redis, "SET visits 1")
        ports = {6379: redis.address[1], 5000: 5000, **{7001 + i: node.address[1] for i, node in enumerate(cluster)}}
        for step in [*steps, Step(None, "redis-cli -p 7003 INCR visits", "(integer) 2")]:
            shell.run(step, ports)


@pytest.mark.heavy
def test_managed_service(shell):
    with RedisServer('rename-command PSYNC ""', 'rename-command SYNC ""') as redis, \
            nodes.Cluster(shell.server, 1) as (node,):
        ask(redis, "SET lasting 1")
        ask(redis, "SET expiring 1 EX 1000")
        ask(node, "REPLICAOF %s %d" % redis.address)
        await_fact(lambda: "the source refused PSYNC" in ask(node, "INFO replication"), "the reason")
        nodes.await_ok(node, "REPLICAOF NO ONE FORCE")
        copy_keys(shell, redis.address, node.address, "2 keys copied")
        check(0 < ask(node, "TTL expiring") <= 1000, "the copy keeps a TTL")
