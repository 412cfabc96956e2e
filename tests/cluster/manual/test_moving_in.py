"""Runs the manual's examples for connecting clients, and for moving from Redis and back."""
import contextlib
import dataclasses

import pytest

from harness import nodes
from harness.checks import check
from harness.connection import Connection
from harness.example_shell import local_cluster, with_ports
from harness.examples import Section, Step
from harness.nodes import RedisServer
from harness.sentinels import ask
from harness.waits import await_fact


@pytest.mark.heavy
@pytest.mark.full
def test_sentinel_clients(shell):
    page = "docs/start/sentinel-clients.md"
    section = Section(page, "Try a failover")
    (start,), steps = section.sessions()
    (program,) = section.blocks("python")
    (shell.directory / "bin/python3").symlink_to("/usr/bin/python3")
    with local_cluster(shell, start) as ports:
        (shell.directory / "count.py").write_text(with_ports(program, ports))
        for step in steps + Section(page, "Require a password").steps():
            shell.run(dataclasses.replace(step, output=with_ports(step.output, ports)), ports)


@contextlib.contextmanager
def redis_cluster(keys):
    """Two masters with so many keys in all. Yields the port of one."""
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
        yield first.address[1]


@pytest.mark.heavy
@pytest.mark.full
def test_cluster_mode(shell):
    page = "docs/start/cluster-mode.md"
    trial = Section(page, "Try it")
    move = Section("docs/start/migrate-from-redis-cluster.md", "Managed services without PSYNC")
    (start,), steps = trial.sessions()
    (shell.directory / "bin/python3").symlink_to("/usr/bin/python3")
    with redis_cluster(2000) as redis_port, local_cluster(shell, start) as ports:
        ports.update({6379: redis_port, 1000: 1000})
        for name, section in (("count.py", trial), ("copy_keys.py", move)):
            (program,) = section.blocks("python")
            (shell.directory / name).write_text(with_ports(program, ports))
        for step in [*steps, Step(None, "redis-cli -p 7001 FLUSHALL", "OK"), *move.steps()]:
            shell.run(step, ports)
        check(0 < ask(("127.0.0.1", ports[7001]), "TTL {a}1") <= 1000, "the copy keeps a TTL")


@pytest.mark.heavy
def test_go_back_to_redis(shell):
    page = "docs/start/go-back-to-redis.md"
    steps = Section(page, "Attach the new server as a replica").steps() + Section(page, "Switch roles").steps()
    with local_cluster(shell, Step(None, "scripts/run", "")) as ports:
        ports[6380] = nodes.free_port([])
        try:
            for step in steps:
                shell.run(dataclasses.replace(step, output=with_ports(step.output, ports)), ports)
        finally:
            shell.execute(f"redis-cli -p {ports[6380]} SHUTDOWN NOSAVE")


@pytest.mark.heavy
def test_migrate_without_downtime(shell):
    page = "docs/start/migrate-without-downtime.md"
    for cut_over in ("Cut over", "Cut over without FAILOVER"):
        steps = [step for heading in ("Prepare", "Start replicating", cut_over)
                 for step in Section(page, heading).steps()]
        with RedisServer("repl-diskless-sync-delay 0") as redis, nodes.Cluster(shell.server, 3) as cluster:
            ports = {6379: redis.address[1], 5000: 5000,
                     **{7001 + i: node.address[1] for i, node in enumerate(cluster)}}
            for step in steps:
                shell.run(step, ports)


@pytest.mark.heavy
def test_managed_service(shell):
    section = Section("docs/start/migrate-without-downtime.md", "Managed services without PSYNC")
    (program,) = section.blocks("python")
    with RedisServer('rename-command PSYNC ""', 'rename-command SYNC ""') as redis, \
            nodes.Cluster(shell.server, 1) as (node,):
        ask(redis, "SET lasting 1")
        ask(redis, "SET expiring 1 EX 1000")
        ask(node, "REPLICAOF %s %d" % redis.address)
        await_fact(lambda: "the source refused PSYNC" in ask(node, "INFO replication"), "the documented error")
        nodes.await_ok(node, "REPLICAOF NO ONE FORCE")
        ports = {6379: redis.address[1], 7001: node.address[1], 1000: 1000}
        (shell.directory / "copy_database.py").write_text(with_ports(program, ports))
        shell.run(Step(None, "/usr/bin/python3 copy_database.py", "2 keys in Hamok"), {})
        check(0 < ask(node, "TTL expiring") <= 1000, "the copy keeps a TTL")


@pytest.mark.heavy
def test_client_library(shell):
    section = Section("docs/start/client-libraries.md", "Connect with a client library")
    (program,) = section.blocks("python")
    with nodes.Cluster(shell.server, 1) as (node,):
        nodes.await_ok(node, "CONFIG SET requirepass PASSWORD")
        host, port = node.address
        program = program.replace("hamok.example", host).replace("6379", str(port))
        (shell.directory / "client.py").write_text(program + 'print(client.get("greeting"))\n')
        shell.run(Step(None, "/usr/bin/python3 client.py", "b'hello'"), {})
