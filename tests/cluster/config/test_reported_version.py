"""The replies and the reported version agree (docs/reference/compatibility.md#redis-8-replies)."""
import pathlib

import pytest

from harness import build, nodes, programs
from harness.checks import check, expect
from harness.compatibility import NEW, OLD, expect_replies, restart, restore, started_from
from harness.connection import Connection
from harness.waits import await_fact, wait_until
from versions import old_releases

BEFORE_THE_SETTING = 8  # a feature level


def reported(address):
    with Connection(address) as client:
        return client.info("redis_version")


def dump_of(*fields):
    pairs = b"".join(b"\xfa" + b"".join(bytes([len(word)]) + word.encode() for word in field.split("="))
                     for field in fields)
    return b"REDIS0010" + pairs + b"\x00\x03key\x05value\xff" + bytes(8)


def backup_of(*arguments):
    with nodes.Cluster(build.SERVER, 1, arguments) as (node,):
        nodes.await_ok(node, "SET key value")
        nodes.await_ok(node, "SAVE")
        return pathlib.Path(node.directory, "dump.rdb").read_bytes()


@pytest.mark.smoke
def test_new_cluster():
    cluster = nodes.Cluster(build.SERVER, 3, witnesses=1)
    sentinel = ("127.0.0.1", nodes.free_port([]))
    cluster.nodes[0].command += ["--sentinel-port", str(sentinel[1])]
    with cluster as (first, second, _), Connection(first) as client:
        expect_replies(second, NEW, "by default")
        for value, wanted, other in (("7.0", OLD, NEW), ("8", NEW, OLD), ("7.0", OLD, NEW)):
            expect(client.ask(f"CONFIG SET redis-compatibility {value}"), "+OK", value)
            client.do("EVAL", "redis.call('RPUSH', 'seen', redis.REDIS_VERSION)", 0)
            check("set redis-compatibility" in client.ask(f"CONFIG SET redis-version {other[0]}"), "no other version")
            expect_replies(second, wanted, value)
            await_fact(lambda: reported(sentinel) == wanted[0], f"the Sentinel port after {value}")
        restart(second)
        expect_replies(second, OLD, "after a restart")
        expect(Connection(second).ask("LRANGE seen 0 -1"), [OLD[0], NEW[0], OLD[0]], "the replayed scripts")
        check(nodes.equal_states([first, second]), "equal states")


def test_directives():
    """Only one node has them. It reports the version even before the others have started."""
    for arguments, wanted in (("", NEW), ("--redis-compatibility 7.0", OLD), ("--redis-version 7.0.15", NEW),
                              ("--redis-compatibility 7.0 --redis-version 8.6.0", OLD)):
        cluster = nodes.Cluster(build.SERVER, 3)
        *others, last = cluster.nodes
        try:
            last.command += arguments.split()
            last.start()
            wait_until(lambda: last.ask("INFO server").startswith(b"$"), "INFO", [last])
            expect(reported(last), wanted[0], f"before the bootstrap: {arguments}")
            for node in others:
                node.start()
            for node in cluster.nodes:
                expect_replies(node, wanted, arguments)
            expect("Without effect: redis-version" in last.log(), "version" in arguments, "the log")
        finally:
            cluster.__exit__()


@pytest.mark.parametrize("name, value", [("lua-rename-commands", "no"), ("standalone-strict-scripts", "no"),
                                         ("cluster-precheck-enforce", "no")])
def test_switch_without_a_choice(name, value):
    with nodes.Cluster(build.SERVER, 1, [f"--{name}", value]) as (node,):
        check(f"Without effect: {name}" in node.log(), node.log())
        check(node.do("CONFIG", "SET", name, value).startswith("-ERR"), "CONFIG SET refuses the value")
        if name != "cluster-precheck-enforce":
            expect(node.do("CONFIG", "GET", name)[1], "yes", "the value in force")
            expect(node.do("CONFIG", "SET", name, "yes"), "+OK", "CONFIG SET of that value")


def try_rewriting(node, wanted):
    path = pathlib.Path(node.directory).with_name("redis.conf")
    path.touch()
    node.command.insert(1, str(path))
    for _ in range(2):
        restart(node)
        expect_replies(node, wanted, "after a restart")
        nodes.await_ok(node, "CONFIG REWRITE")
    text = path.read_text() + node.log()
    check("redis-version" not in text and "redis-compatibility" not in text, f"no line or warning: {text}")


@old_releases.MAY_COMPILE
def test_upgrade():
    with old_releases.cluster(BEFORE_THE_SETTING) as (node,):
        old_releases.upgrade(node)
        expect_replies(node, OLD, "after the upgrade")
        try_rewriting(node, OLD)
        nodes.await_ok(node, "CONFIG SET redis-compatibility 8")
        expect_replies(node, NEW, "after CONFIG SET")


def test_rewritten_file():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        try_rewriting(node, NEW)


def test_dumps():
    files = [(dump_of("redis-ver=6.2.14"), OLD), (dump_of("redis-ver=7.0.15"), OLD), (dump_of("redis-ver=7.2.4"), NEW),
             (dump_of("valkey-ver=8.1.0"), NEW), (backup_of(), NEW), (backup_of("--redis-compatibility", "7.0"), OLD)]
    for number, (data, wanted) in enumerate(files):
        with started_from(data) as (node,):
            expect_replies(node, wanted, f"from dump {number}")
        with nodes.Cluster(build.SERVER, 1) as (node,):
            restore(node, data)
            expect_replies(node, wanted, f"after the restore of dump {number}")
    with started_from(files[1][0], "--redis-compatibility", "8") as (node,):
        expect_replies(node, NEW, "the configuration takes precedence")


@pytest.mark.parametrize("arguments, command, wanted", [([], None, OLD), (["--redis-compatibility", "8"], None, NEW),
                                                        ([], "CONFIG SET redis-compatibility 8", NEW)])
def test_following_an_old_redis(arguments, command, wanted):
    if programs.redis_version() >= (7, 2):
        pytest.skip("needs Redis 7.0")
    with nodes.RedisServer("repl-diskless-sync-delay 0") as source, \
            nodes.Cluster(build.SERVER, 1, arguments) as (node,):
        if command:
            nodes.await_ok(node, command)
        follow_and_take_over(node, source)
        expect_replies(node, wanted, "after the cut-over")
        restart(node)
        expect_replies(node, wanted, "after a restart")


def follow_and_take_over(node, source):
    nodes.await_ok(node, "REPLICAOF {} {}".format(*source.address))
    await_fact(lambda: Connection(node).info("master_link_status") == "up", "the full sync")
    nodes.await_ok(node, "REPLICAOF NO ONE")


def test_following_another_cluster():
    with nodes.Cluster(build.SERVER, 1, ["--repl-diskless-sync-delay", "0"]) as (source,), \
            nodes.Cluster(build.SERVER, 1) as (node,):
        follow_and_take_over(node, source)
        expect_replies(node, NEW, "it is not taken for an old Redis")


def test_joining_shards():
    mode = ["--cluster-enabled", "yes"]
    for others, own, wanted in ((["--redis-compatibility", "7.0"], [], OLD), ([], ["--redis-compatibility", "7.0"], NEW)):
        with nodes.Cluster(build.SERVER, 1, mode + others) as (first,), \
                nodes.Cluster(build.SERVER, 1, mode + own) as (second,):
            nodes.await_ok(second, "CLUSTER MEET {} {}".format(*first.address))
            expect([reported(first), reported(second)], [wanted[0]] * 2, f"the cluster's version: {others}")
            check("differ in" not in second.log(), second.log())
            if not others:
                nodes.await_ok(first, "CONFIG SET redis-compatibility 7.0")
                await_fact(lambda: reported(second) == OLD[0], "CONFIG SET reaches the other shard")
