"""Checks that a node's replies and its reported version belong to the same Redis, and ways to give it old data."""
import os
import pathlib

from harness import build, nodes
from harness.admin import Admin
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import wait_until

# The version, and the form in which a script stores a price.
OLD, NEW = ("7.0.15", "19.989999999999998"), ("8.6.0", "19.99")
SCRIPT = "return {redis.REDIS_VERSION, redis.call('INFO', 'server'):match('redis_version:([%d.]+)')}"
STORE = "redis.call('SET', KEYS[1], 19.99) return redis.call('GET', KEYS[1])"


def expect_replies(node, wanted, title):
    version, price = wanted
    wait_until(lambda: node.ask("DBSIZE").startswith(b":"), "the node serves", [node])
    with Connection(node) as client:
        expect(client.do("EVAL", STORE, 1, "price"), price, title)
        expect([*client.do("EVAL", SCRIPT, 0), client.info("redis_version"), client.ask("HELLO 2")[3]],
               [version] * 4, title)
        check(version in client.ask("LOLWUT"), f"LOLWUT: {title}")


def restart(node, *arguments):
    node.kill()
    node.command += arguments
    node.start()


def started_from(data, *arguments):
    cluster = nodes.Cluster(build.SERVER, 1, arguments)
    os.mkdir(cluster.nodes[0].directory)
    pathlib.Path(cluster.nodes[0].directory, "dump.rdb").write_bytes(data)
    return cluster


def restore(node, data):
    path = pathlib.Path(node.directory).with_name("file.rdb")
    path.write_bytes(data)
    done = Admin.of([node]).run("restore", "--yes", path)
    expect(done.returncode, 0, done.stdout + done.stderr)
