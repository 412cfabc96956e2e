"""The setting redis-version: which clusters report which version (docs/reference/compatibility.md#redis-8-replies)."""
import os
import pathlib

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import await_log
from harness.waits import await_fact, wait_until

OLD, NEW = "7.0.15", "8.6.0"
BEFORE_THE_SETTING = ["--raft-peer-protocol", "21"]
WITH_THE_SETTING = ["--raft-peer-protocol", "24"]
SCRIPT = "return {redis.REDIS_VERSION, redis.call('INFO', 'server'):match('redis_version:([%d.]+)')}"


def reported(address):
    with Connection(address) as client:
        return client.info("redis_version")


def expect_version(node, version, title):
    wait_until(lambda: node.ask("DBSIZE").startswith(b":"), "the node serves", [node])
    with Connection(node) as client:
        expect([*client.do("EVAL", SCRIPT, 0), client.info("redis_version"), client.ask("HELLO 2")[3]],
               [version] * 4, title)
        check(version in client.ask("LOLWUT"), f"LOLWUT: {title}")


def restart(node, *arguments):
    node.kill()
    node.command += arguments
    node.start()


@pytest.mark.smoke
def test_new_cluster():
    cluster = nodes.Cluster(build.SERVER, 3, witnesses=1)
    sentinel = ("127.0.0.1", nodes.free_port([]))
    cluster.nodes[0].command += ["--sentinel-port", str(sentinel[1])]
    with cluster as (first, second, _), Connection(first) as client:
        expect_version(second, NEW, "by default")
        expect(client.ask("ZINCRBY scores 0.1 a"), "0.10000000000000001", "the replies of Redis 7.0")
        for setting, version in (("version 7.0.15", OLD), ("compatibility 8", OLD), ("version auto", NEW),
                                 ("compatibility 7.0", OLD), ("version 8.6.0", NEW)):
            expect(client.ask(f"CONFIG SET redis-{setting}"), "+OK", setting)
            client.do("EVAL", "redis.call('RPUSH', 'seen', redis.REDIS_VERSION)", 0)
            expect_version(second, version, setting)
            await_fact(lambda: reported(sentinel) == version, f"the Sentinel port after {setting}")
        restart(second)
        expect_version(second, NEW, "after a restart")
        expect(Connection(second).ask("LRANGE seen 0 -1"), [OLD, OLD, NEW, OLD, NEW], "the replayed scripts")
        check(nodes.equal_states([first, second]), "equal states")


def test_directives():
    """Only one node has them. It reports the version even before the others have started."""
    for arguments, version in (("", NEW), ("--redis-compatibility 7.0", OLD), ("--redis-compatibility 8", NEW),
                               ("--redis-version 7.0.15", OLD),
                               ("--redis-compatibility 7.0 --redis-version 8.6.0", NEW)):
        cluster = nodes.Cluster(build.SERVER, 3)
        *others, last = cluster.nodes
        try:
            last.command += arguments.split()
            last.start()
            wait_until(lambda: last.ask("INFO server").startswith(b"$"), "INFO", [last])
            expect(reported(last), version, f"before the bootstrap: {arguments}")
            for node in others:
                node.start()
            for node in cluster.nodes:
                expect_version(node, version, arguments)
        finally:
            cluster.__exit__()


def test_upgrade():
    """The nodes that bootstrapped keep running until the last member is new enough."""
    cluster = nodes.Cluster(build.SERVER, 3)
    cluster.nodes[2].command += BEFORE_THE_SETTING
    with cluster as (first, _, old):
        expect_version(first, OLD, "with an older member")
        check("older version" in first.do("CONFIG", "SET", "redis-version", "8.6.0"), "CONFIG SET is refused")
        restart(old, *WITH_THE_SETTING)
        await_log(first, "peer protocol version 24")
        nodes.await_ok(first, "SET key value")
        expect_version(old, OLD, "after the upgrade")
        nodes.await_ok(first, "CONFIG SET redis-version 8.6.0")
        expect_version(old, NEW, "after CONFIG SET")


def test_rewritten_file():
    for arguments, version in (([], NEW), (BEFORE_THE_SETTING, OLD)):
        with nodes.Cluster(build.SERVER, 1, arguments) as (node,):
            path = pathlib.Path(node.directory).with_name("redis.conf")
            path.touch()
            node.command.insert(1, str(path))
            for _ in range(2):
                restart(node, *WITH_THE_SETTING)
                expect_version(node, version, f"after a restart: {arguments}")
                nodes.await_ok(node, "CONFIG REWRITE")
            check("redis-version" not in path.read_text() + node.log(), f"no line and no warning: {node.log()}")


def test_dumps():
    files = [(b"REDIS0010\x00\x03key\x05value\xff" + bytes(8), NEW)]
    for arguments, version in (([], NEW), (BEFORE_THE_SETTING, OLD), (["--redis-version", OLD], OLD)):
        with nodes.Cluster(build.SERVER, 1, arguments) as (node,):
            nodes.await_ok(node, "SAVE")
            files.append((pathlib.Path(node.directory, "dump.rdb").read_bytes(), version))
    for number, (data, version) in enumerate(files):
        cluster = nodes.Cluster(build.SERVER, 1)
        os.mkdir(cluster.nodes[0].directory)
        pathlib.Path(cluster.nodes[0].directory, "dump.rdb").write_bytes(data)
        with cluster as (node,):
            expect_version(node, version, f"from dump {number}")


def test_joining_shards():
    """Shards of level 18 have no catalog."""
    mode = ["--cluster-enabled", "yes"]
    for others, own, version in ((BEFORE_THE_SETTING, [], OLD), (["--raft-peer-protocol", "18"], [], OLD),
                                 ([], ["--redis-version", OLD], NEW)):
        with nodes.Cluster(build.SERVER, 1, mode + others) as (first,), \
                nodes.Cluster(build.SERVER, 1, mode + own) as (second,):
            nodes.await_ok(second, "CLUSTER MEET {} {}".format(*first.address))
            expect([reported(first), reported(second)], [version] * 2, f"the cluster's version: {others}")
            check("differ in" not in second.log(), second.log())
            if not others:
                nodes.await_ok(first, f"CONFIG SET redis-version {OLD}")
                await_fact(lambda: reported(second) == OLD, "CONFIG SET reaches the other shard")
