"""More than 16 databases: commands compared with Debian's redis-server, imports, snapshots, backups,
eviction, and raising the number in an existing cluster."""
import os
import shutil

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.waits import await_fact
from versions import old_releases

SCRIPT = "redis.call('select',ARGV[1])return(redis.call('incr','counter'))"
STORY = f"""
SET first 1
MOVE first 210
SELECT 256
SELECT 255
SET a 1 EX 100000
RPUSH list x y
MOVE a 64
MOVE list 256
COPY list copy DB 16
SWAPDB 255 100
SWAPDB 255 256
SWAPDB 0 -1
DBSIZE
SET b 2
EVAL {SCRIPT} 0 200
EVAL {SCRIPT} 0 256
WATCH b
SWAPDB 254 255
MULTI
SET lost 1
EXEC
WATCH b
MULTI
SELECT 128
SET c 3
SET d 4
DEL c
SWAPDB 128 255
EXEC
SELECT 33
SET flushed 1
FLUSHDB
"""


def contents(server):
    client = Connection(server)
    found = {}
    for line in client.ask("INFO keyspace").split()[2:]:
        db = int(line[2:line.index(":")])
        expect(client.do("SELECT", db), "+OK", f"SELECT {db}")
        for key in client.ask("KEYS *"):
            is_list = client.do("TYPE", key) == "+list"
            value = client.do("LRANGE", key, 0, -1) if is_list else client.do("GET", key)
            found[db, key] = value, client.do("TTL", key) > 0
    return found


def restart(node):
    node.kill()
    node.start()
    nodes.await_ok(node, "SET served 1")
    node.ask("DEL served")


def databases(node):
    return Connection(node).ask("CONFIG GET databases")[1]


def try_import(source, wanted, *arguments):
    cluster = nodes.Cluster(build.SERVER, 1, arguments)
    target = os.path.join(cluster.nodes[0].directory, os.path.basename(source))
    os.makedirs(cluster.nodes[0].directory)
    (shutil.copytree if os.path.isdir(source) else shutil.copy)(source, target)
    with cluster as (node,):
        expect(contents(node), wanted, f"imported {source} with {arguments}")
        restart(node)
        expect(contents(node), wanted, f"imported {source} with {arguments}, after a restart")


@pytest.mark.smoke
def test_commands_and_files():
    with RedisServer("databases 256", "appendonly yes", "appendfsync always") as redis, \
            nodes.Cluster(build.SERVER, 1, ["--databases", "256"]) as (node,):
        ours, theirs = Connection(node), Connection(redis)
        for line in STORY.strip().split("\n"):
            got, wanted = ours.ask(line), theirs.ask(line)
            is_script_error = line.startswith("EVAL") and isinstance(wanted, str)
            expect(got[:29] if is_script_error else got, wanted[:29] if is_script_error else wanted, line)
        wanted = contents(redis)
        check(any(db == 255 for db, _ in wanted), "the last database holds a key")
        expect(contents(node), wanted, "after the commands")
        restart(node)
        expect(contents(node), wanted, "after replaying the log")
        expect(Connection(node).ask("SAVE"), "+OK", "SAVE")
        restart(node)
        expect(contents(node), wanted, "after loading the snapshot")
        theirs.ask("SAVE")
        try_import(os.path.join(redis.directory, "dump.rdb"), wanted, "--databases", "256")
        try_import(os.path.join(redis.directory, "appendonlydir"), wanted)
        try_import(os.path.join(node.directory, "dump.rdb"), wanted)
        Connection(node).ask("FLUSHALL")
        expect(contents(node), {}, "after FLUSHALL")


def in_database(node, db):
    client = Connection(node)
    expect(client.do("SELECT", db), "+OK", f"SELECT {db}")
    return client


def try_clients(members):
    writer, blocked, subscriber = (in_database(node, 199) for node in members)
    writer.ask("CONFIG SET notify-keyspace-events Ex")
    subscriber.ask("SUBSCRIBE __keyevent@199__:expired")
    writer.ask("SET brief 1 PX 1")
    expect(subscriber.read(), ["message", "__keyevent@199__:expired", "brief"], "a keyspace event")
    blocked.send("BLPOP", "jobs", 0)
    await_fact(lambda: Connection(members[1]).info("blocked_clients") == "1", "BLPOP blocks")
    in_database(members[0], 199 % 64).ask("RPUSH jobs other")
    writer.ask("RPUSH jobs mine")
    expect(blocked.read(), ["jobs", "mine"], "BLPOP")
    blocked.ask("WATCH watched")
    writer.ask("SET watched 1")
    expect([blocked.ask(line) for line in ("MULTI", "SET watched 2", "EXEC")][-1], None, "WATCH")
    writer.ask("CONFIG SET maxmemory-policy allkeys-random")
    for node in members:  # maxmemory is per node, and only the leader evicts
        Connection(node).ask("CONFIG SET maxmemory 1")
    await_fact(lambda: writer.ask("SET more 1") and writer.ask("EXISTS watched") == 0, "eviction")
    for node in members:
        Connection(node).ask("CONFIG SET maxmemory 0")


def test_raising(cluster):
    expect(Connection(cluster[0]).ask("RAFT SET databases 200"), "+OK", "RAFT SET")
    await_fact(lambda: all(databases(node) == "200" for node in cluster), "raised by RAFT SET")
    try_clients(cluster)
    check(nodes.equal_states(cluster), "equal states")


@old_releases.MAY_COMPILE
def test_upgrade():
    """Below feature level 8, a cluster has at most 16 databases."""
    with old_releases.cluster(7, 3) as members:
        members[0].command += ["--databases", "100"]
        members[2].command += ["--databases", "50"]
        old_releases.upgrade(*members)
        await_fact(lambda: all(databases(node) == "100" for node in members), "the largest file value")


def test_early_select():
    """A client library sends SELECT as soon as it can connect."""
    cluster = nodes.Cluster(build.SERVER, 3, ["--databases", "64"])
    first = cluster.nodes[0]
    first.start()
    await_fact(lambda: first.ask("SELECT 0") == b"+OK\r\n", "the node listens")
    client = Connection(first)
    expect(client.ask("SELECT 64"), "-ERR DB index is out of range", "above the file's value")
    client.send("SELECT", 63)
    for node in cluster.nodes[1:]:
        node.start()
    reply = client.read()
    while reply.startswith("-LOADING"):
        reply = client.ask("SELECT 63")
    expect(reply, "+OK", "SELECT during the bootstrap")
