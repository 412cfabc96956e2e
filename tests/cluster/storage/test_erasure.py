"""BGREWRITEAOF leaves no deleted value in a node's directory (docs/operate/disks.md#erase-deleted-data)."""
import concurrent.futures
import contextlib
import os
import pathlib
import random
import shutil
import threading

import pytest

from harness import build, nodes, replicas
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact, wait_until

SECRET = "Qz7-private-Kx4"
STARTED = "+Background append only file rewriting started"
PLAIN = ["--rdbcompression", "no"]
# A command that stores the secret, and one that deletes it.
DELETIONS = [("SET a {}", "DEL a"), ("SET {} 1", "UNLINK {}"), ("SET b {}", "SET b other"), ("SET c {}", "GETDEL c"),
             ("SET d {}", "PEXPIREAT d 1"), ("HSET h kept 1 f {}", "HDEL h f"), ("RPUSH l kept {}", "RPOP l"),
             ("RPUSH q {} kept", "BLPOP q 0"), ("SADD s kept {}", "SREM s {}"), ("ZADD z 1 kept 2 {}", "ZREM z {}"),
             ("XADD x 1-1 f kept; XADD x 2-1 f {}", "XDEL x 2-1"), ("XADD y 1-1 f {}; XADD y 2-1 f kept", "XDEL y 1-1"),
             ("XADD t 1-1 f {}; XADD t 2-1 f kept", "XTRIM t MAXLEN 1"),
             ('JSON.SET j $ {{"kept":1,"f":"{}"}}', "JSON.DEL j $.f"),
             ("VADD v VALUES 2 1 2 kept; VADD v VALUES 2 2 1 {}", "VREM v {}"),
             ("FT.CREATE i PREFIX 1 doc: SCHEMA f TAG; HSET doc:1 f {}", "DEL doc:1")]


def holders(node):
    """The files that have the secret."""
    found = []
    for path in pathlib.Path(node.directory).rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            if path.is_file() and SECRET.encode() in path.read_bytes():
                found.append(str(path.relative_to(node.directory)))
    return sorted(found)


def run(node, lines):
    with Connection(node) as client:
        for line in lines.format(*[SECRET] * lines.count("{}")).split("; "):
            check(not str(reply := client.ask(line)).startswith("-"), f"{line}: {reply}")


def await_end(node):
    with Connection(node) as client:
        wait_until(lambda: client.info("aof_rewrite_in_progress") == "0", "the rewrite ends", [node])


def rewrite(node):
    expect(node.do("BGREWRITEAOF"), STARTED, "BGREWRITEAOF")
    await_end(node)


def restart(node):
    node.kill()
    node.start()
    nodes.wait_until_served([node])


@pytest.mark.smoke
@pytest.mark.parametrize("options", [[], ["--raft-fsync", "no"]], ids=["default", "unsynced"])
def test_every_kind_of_deletion(options):
    with nodes.Cluster(build.SERVER, 1, [*PLAIN, *options]) as (node,):
        run(node, "; ".join(storing for storing, _ in DELETIONS) + "; RAFT SNAPSHOT")
        run(node, "; ".join(deleting for _, deleting in DELETIONS))
        check({"log-0000000001", "snapshot.rdb"} <= set(holders(node)), "the log and the snapshot have the value")
        size = node.do("DBSIZE")
        rewrite(node)
        expect(holders(node), [], "after it")
        restart(node)
        expect([node.do("DBSIZE"), node.do("LRANGE", "l", 0, -1)], [size, ["kept"]], "the other data")


def test_after_a_flush_and_a_restart():
    with nodes.Cluster(build.SERVER, 1, PLAIN) as (node,):
        run(node, "SET a {}; FLUSHALL; SAVE")
        restart(node)
        check(holders(node), "the log has the value")
        for name in ("damaged-log-0000000001", "damaged-snapshot.rdb", "rescued-data.rdb", "damaged-notes"):
            shutil.copy(pathlib.Path(node.directory, "log-0000000001"), pathlib.Path(node.directory, name))
        rewrite(node)
        expect(holders(node), ["damaged-notes"], "only the user's own file")


@pytest.mark.long
def test_reused_files():
    limits = ["--raft-log-retain", "1mb", "--raft-snapshot-log-min", "8mb"]
    with nodes.Cluster(build.SERVER, 1, [*PLAIN, *limits]) as (node,):
        with Connection(node) as client:
            for _ in range(300):
                client.do("SET", "a", SECRET * 60000)
            # Each snapshot removes or renames files, so their number varies.
            await_fact(lambda: client.do("SET", "a", SECRET * 60000) and len(holders(node)) > 3,
                       "spares have the value too")
            client.ask("DEL a")
        rewrite(node)
        expect(holders(node), [], "after the rewrite")


def test_in_a_transaction_and_during_a_save():
    with nodes.Cluster(build.SERVER, 1, PLAIN) as (node,):
        run(node, "SET a {}; MULTI; BGREWRITEAOF; DEL a; EXEC")
        await_end(node)
        expect(holders(node), [], "after the transaction")
        run(node, "SET a {}; BGSAVE; DEL a; BGREWRITEAOF")
        await_end(node)
        await_fact(lambda: set(holders(node)) <= {"dump.rdb"}, "only the dump may have it")


def test_repeated_rewrites_take_no_more_files():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        for _ in range(6):
            rewrite(node)
        await_fact(lambda: len(list(pathlib.Path(node.directory).glob("log-" + "?" * 10))) == 4, "a log and 3 spares")


@pytest.mark.parametrize("witnesses", [0, 1])
def test_every_member(witnesses):
    with nodes.Cluster(build.SERVER, 3, [*PLAIN, *nodes.CALM], witnesses=witnesses) as members:
        run(members[0], "SET kept 1; SET a {}")
        for node in members:
            await_fact(lambda node=node: holders(node), "each log has the value")
            run(node, "RAFT SNAPSHOT")
        run(members[0], "DEL a")
        for node in reversed(members):
            rewrite(node)
            expect(holders(node), [], f"the files of {node.address}")
        check(not any("Installed" in node.log() for node in members if not node.is_witness), "no node fell behind")
        for node in members:
            node.kill()
        for node in members:
            node.start()
        nodes.wait_until_served(members)
        expect(members[1].do("GET", "kept"), "1", "the other data")


def test_lagging_member_and_redis_replica():
    with nodes.Cluster(build.SERVER, 3, [*PLAIN, *nodes.CALM]) as members:
        leader, behind = members.leader(), members.follower()
        replicas.Stream(leader).full_sync()  # It reads nothing more.
        run(leader, "SET a {}")
        await_fact(lambda: holders(behind), "the follower has the value")
        behind.kill()
        run(leader, "DEL a; SET kept 1")
        rewrite(leader)
        expect(holders(leader), [], "the leader's files")
        behind.start()
        wait_until(lambda: behind.ask("BGREWRITEAOF").startswith(b"+"), "the follower accepts it", [behind])
        await_end(behind)
        expect([holders(behind), behind.do("GET", "kept")], [[], "1"], "the follower has caught up first")


def test_the_procedure_that_erases_everything():
    with nodes.Cluster(build.SERVER, 1, [*PLAIN, "--raft-history", "1h"]) as (node,):
        run(node, "SET a {}; SAVE; DEL a")
        rewrite(node)
        expect({name.split("/")[0] for name in holders(node)}, {"dump.rdb", "raft-history"}, "what was asked for")
        run(node, "CONFIG SET raft-history 0")
        rewrite(node)
        run(node, "SAVE")
        await_fact(lambda: not holders(node), "no file has the value")
        run(node, "CONFIG SET raft-history 1h; SET b 1; SAVE")
        expect(holders(node), [], "with the new history")


@pytest.mark.parametrize("rounds", [5, pytest.param(60, marks=pytest.mark.long)])
def test_kills_during_rewrites_under_load(rounds):
    def count(node, is_writing):
        acknowledged = 0
        with contextlib.suppress(OSError), Connection(node) as client:
            while True:
                acknowledged = client.do("APPEND", "text", "x")
                client.do("SET", "filler", os.urandom(20000))
                is_writing.set()
        return acknowledged

    with nodes.Cluster(build.SERVER, 1) as (node,), concurrent.futures.ThreadPoolExecutor(1) as pool:
        for _ in range(rounds):
            is_writing = threading.Event()
            writer = pool.submit(count, node, is_writing)
            await_fact(is_writing.is_set, "the writer runs")
            with Connection(node) as client:
                for _ in range(random.randrange(1, 200)):
                    client.ask("BGREWRITEAOF")
            node.kill()
            acknowledged = writer.result()
            restart(node)
            check(node.do("STRLEN", "text") >= acknowledged > 0, "every acknowledged write")
