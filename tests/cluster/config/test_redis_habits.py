"""The usual procedures of a Redis operator work as they do with Redis, or fail with an error."""
import contextlib
import os
import pathlib
import re
import shutil

import pytest

from harness import build, nodes, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.replicas import await_log
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until
from versions import old_releases

ENDLESS_DRAIN = ["--shutdown-timeout", "1000"]  # A shutdown that waits for its timeout fails the test.


def ask(server, line):
    with Connection(server) as client:
        return client.ask(line)


def path(server, name="dump.rdb"):
    return pathlib.Path(server.directory, name)


def await_level(node):
    """Edits are detected from the feature level on that the directory records."""
    level = ask(node, "CONFIG GET raft-peer-protocol")[1]
    wait_until(lambda: f"level {level}\n" in path(node, "node").read_text(), "the feature level", [node])


@contextlib.contextmanager
def single(*arguments):
    with nodes.Cluster(build.SERVER, 1, arguments) as (node,):
        await_level(node)
        yield node


def stop(node):
    node.process.terminate()
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the status of a clean shutdown")


def launch(node, arguments):
    command = node.command
    node.command = [*command, *map(str, arguments)]
    node.start()
    node.command = command


def start(node, *arguments):
    launch(node, arguments)
    wait_until(node.has_logged_ready, "the start", [node])


def expect_refusal(node, text, *arguments):
    before = node.log().count(text)
    launch(node, arguments)
    expect(node.process.wait(PATIENCE_SECONDS), 1, "the status of a refused start")
    check(node.log().count(text) > before and not node.has_logged_ready(), f"the reason: {node.log()}")


def copy_redis_files(node, *names):
    with RedisServer("appendonly yes", "appendfsync always") as redis:
        expect([ask(redis, "SET key redis"), ask(redis, "SAVE")], ["+OK"] * 2, "Redis writes its files")
        for name in names:
            (shutil.copytree if path(redis, name).is_dir() else shutil.copy)(path(redis, name), path(node, name))


def empty_directory(node):
    node.kill()
    shutil.rmtree(node.directory)
    os.mkdir(node.directory)


@pytest.mark.smoke
@pytest.mark.parametrize("name, end", [("dump.rdb", stop), ("dump.rdb", nodes.Node.kill), ("appendonlydir", stop)],
                         ids=["dump", "dump_after_a_crash", "aof"])
def test_copied_in(name, end):
    with single() as node:
        ask(node, "SET key own")
        end(node)
        copy_redis_files(node, name)
        for _ in range(2):
            expect_refusal(node, "To start with the current data, move it away")
        path(node, name).rename(path(node, "away"))
        start(node)
        expect(ask(node, "GET key"), "own", "the data is intact")


def test_newest_backup_copied_back():
    with single() as node:
        expect([ask(node, line) for line in ("SET key saved", "SAVE", "FLUSHALL")], ["+OK"] * 3, "a mistake")
        backup = path(node).read_bytes()
        stop(node)
        path(node).write_bytes(backup)
        expect_refusal(node, "rename it to restore.rdb")
        path(node).rename(path(node, "restore.rdb"))
        start(node)
        expect(ask(node, "GET key"), "saved", "the remedy works")


def test_restart_after_a_flush():
    with single() as node:
        check("If your backups copy dump.rdb, set save" in node.log(), "the default writes no dump")
        expect([ask(node, line) for line in ("SET key saved", "SAVE", "FLUSHALL")], ["+OK"] * 3, "a mistake")
        node.kill()
        start(node)
        check("after a FLUSHALL, rename it to restore.rdb" in node.log(), "the remedy")
        node.kill()
        path(node).rename(path(node, "restore.rdb"))
        start(node)
        expect(ask(node, "GET key"), "saved", "the remedy works")


def test_missing_directory():
    with single() as node:
        stop(node)
        expect_refusal(node, "mount its volume", "--dir", path(node, "unmounted"))
        check(not path(node, "unmounted").exists(), "nothing is created")


@pytest.mark.parametrize("variables, arguments", [
    (["HAMOK_CREATE_DIR=yes"], []),
    (["HAMOK_LIBRARY=yes"], []),  # The installed libhamok may be older than the server, and set only this variable.
    ([], ["--raft-replace-lost", "yes"]),
])
def test_directory_is_created_on_request(variables, arguments):
    (node,) = nodes.Cluster(build.SERVER, 1, arguments).nodes
    node.command[:0] = ["env", *variables]
    start(node, "--dir", path(node, "new"))
    check(f"Created the data directory {path(node, 'new')}." in node.log(), "the start explains the empty node")
    node.kill()


def test_internal_commands_name_the_public_ones():
    with single() as node:
        for line, remedy in (("RAFT HANDOVER 2", "RAFT TRANSFER or FAILOVER"), ("RAFT REPLICAOF a 1", "REPLICAOF"),
                             ("RAFT SLAVEOF a 1", "REPLICAOF")):
            expect(ask(node, line).partition(": use ")[2], remedy, line)


def change_owner(node):
    """Returns whether the file system's clock has advanced since the last write."""
    files = list(path(node, "").iterdir())
    for file in files:
        os.chown(file, os.getuid(), -1)
    return path(node, "node").stat().st_ctime_ns > max(file.stat().st_mtime_ns for file in files)


def test_older_backup_copied_back():
    with single("--save", "3600 1") as node:
        expect([ask(node, line) for line in ("SET key saved", "SAVE", "FLUSHALL")], ["+OK"] * 3, "a mistake")
        stop(node)
        path(node).write_bytes(path(node).read_bytes())
        start(node)
        expect(ask(node, "DBSIZE"), 0, "a copy of the final dump is no restore")
        expect([ask(node, line) for line in ("SET key saved", "SAVE", "FLUSHALL")], ["+OK"] * 3, "the same mistake")
        backup = path(node).read_bytes()
        stop(node)
        path(node).write_bytes(backup)
        wait_until(lambda: change_owner(node), "a later time stamp")
        expect_refusal(node, "rename it to restore.rdb")


def test_stale_files_are_reported():
    with single("--shutdown-on-sigterm", "nosave") as node:
        expect([ask(node, line) for line in ("SET key saved", "SAVE")], ["+OK"] * 2, "a dump")
        ask(node, "SET key later")
        stop(node)
        expect(node.log().count("dump.rdb may lack the latest writes"), 1, "a shutdown without a dump")
        start(node, "--shutdown-on-sigterm", "save")
        stop(node)
        expect(node.log().count("dump.rdb may lack the latest writes"), 1, "and one with a dump")
        path(node).unlink()
        start(node)
        check("dump.rdb is missing, but this node keeps its data" in node.log(), "a reset by removing the dump")
        empty_directory(node)
        copy_redis_files(node, "appendonlydir")
        start(node)
        expect(node.log().count("is not updated, so a backup of it"), 1, "an imported AOF")
        check(ask(node, "BGREWRITEAOF").startswith("+Background"), "BGREWRITEAOF")
        expect(node.log().count("is not updated, so a backup of it"), 2, "the first step of its backup")


def test_rewritten_file_suits_redis():
    with single() as node, RedisServer("repl-diskless-sync-delay 0") as source:
        file, line = path(node, "redis.conf"), "replicaof %s %d" % source.address
        file.write_text("appendonly no\n")
        node.command.insert(1, str(file))
        node.kill()
        start(node)
        for commands, wanted in (([line, "CONFIG REWRITE"], [line]),
                                 (["REPLICAOF NO ONE FORCE", "CONFIG REWRITE"], [])):
            expect([ask(node, command) for command in commands], ["+OK"] * 2, f"{commands}")
            expect(re.findall("^(?:appendonly|replicaof).*", file.read_text(), re.M), ["appendonly no", *wanted],
                   "the file")
            expect(ask(node, "CONFIG GET replicaof")[1], "".join(wanted).partition(" ")[2], "CONFIG GET")
            node.kill()
            start(node)
        check("replicaof was edited" not in node.log(), "a rewritten line is no edit")
        with Connection(node) as client:
            expect([client.do("CONFIG", "SET", "save", ""), client.ask("CONFIG REWRITE")], ["+OK"] * 2, "no points")
        check('save ""' in file.read_text().splitlines(), "the default points of Redis cannot return")


def test_rewrite_and_edits_of_replicaof():
    with single() as node, RedisServer("repl-diskless-sync-delay 0") as source:
        file, included, line = path(node, "redis.conf"), path(node, "more.conf"), "replicaof %s %d\n" % source.address
        file.write_text(f"include {included}\n")
        included.write_text("")
        node.command.insert(1, str(file))
        node.kill()
        start(node)
        included.write_text(line)
        expect(ask(node, "CONFIG REWRITE"), "+OK", "CONFIG REWRITE")
        node.kill()
        start(node)
        check(ask(node, "SET key own").startswith("-READONLY"), "the edit of the included file applies")
        included.write_text("")
        for command in ("REPLICAOF NO ONE FORCE", "SET key own", "CONFIG REWRITE"):
            expect(ask(node, command), "+OK", command)
        node.kill()
        file.write_text(line)
        start(node)
        expect(ask(node, "GETSET key later"), "own", "the old line returns after the cut-over")


def test_stale_reads_of_a_replica():
    with single() as node:
        with RedisServer("repl-diskless-sync-delay 0") as source:
            ask(source, "SET key redis")
            for line in ("CONFIG SET replica-serve-stale-data no", "REPLICAOF %s %d" % source.address):
                expect(ask(node, line), "+OK", line)
            await_fact(lambda: ask(node, "GET key") == "redis", "the full sync")
        for line in ("GET key", "EVAL return(redis.call('get','key')) 0"):
            await_fact(lambda line=line: ask(node, line).startswith("-MASTERDOWN"), f"{line} without a link")
        check(ask(node, "SET key own").startswith("-READONLY"), "a write")
        for value, after in (("yes", "PING"), ("no", "REPLICAOF NO ONE FORCE")):
            ask(node, f"CONFIG SET replica-serve-stale-data {value}")
            ask(node, after)
            expect(ask(node, "GET key"), "redis", f"with {value}, after {after}")


@old_releases.MAY_COMPILE
def test_files_that_are_no_restore():
    with single() as node:
        empty_directory(node)
        copy_redis_files(node, "dump.rdb", "appendonlydir")
        node.command += ["--appendonly", "yes", "--save", "", "--enable-protected-configs", "yes"]
        old_releases.use_release(node, 21)
        start(node)
        ask(node, "SET key own")
        stop(node)
        old_releases.use_this_build(node)
        path(node, "last-run").unlink()  # as in the directory of an older version
        start(node)
        await_level(node)
        for copy in (shutil.copy, shutil.copy2, os.link):
            stop(node)
            os.rename(node.directory, f"{node.directory}.{copy.__name__}")
            shutil.copytree(f"{node.directory}.{copy.__name__}", node.directory, copy_function=copy)
            start(node)
            expect([ask(node, "GET key"), ask(node, "SAVE")], ["own", "+OK"], f"after {copy.__name__} of all files")
        for end in (stop, nodes.Node.kill):
            path(node).write_text(f"the output of a backup job before {end.__name__}")
            wait_until(lambda: ask(node, "INCR writes") and any(
                log.stat().st_mtime_ns > path(node).stat().st_ctime_ns for log in path(node, "").glob("log-*[0-9]")),
                "a later write")
            end(node)
            start(node)
            expect(ask(node, "GET key"), "own", "a file that arrived while the node ran")
        stop(node)
        next(path(node, "appendonlydir").glob("*.rdb")).unlink()
        start(node)
        path(node).write_text("the output of a backup job before a crash and chown -R")
        node.kill()
        wait_until(lambda: change_owner(node), "a later time stamp")
        start(node)
        expect(ask(node, "GET key"), "own", "after chown -R")
        expect(ask(node, "CONFIG SET dbfilename other.rdb"), "+OK", "another name until the restart")
        stop(node)
        start(node)


def test_dump_at_shutdown():
    points = ["--save", "3600 1"]
    with single(*ENDLESS_DRAIN) as node:
        stop(node)
        check(not path(node).exists(), "no dump by default")
        for number, (arguments, command, saves) in enumerate((
                (points, None, True), (points, "SHUTDOWN", True), (points, "SHUTDOWN NOW", True),
                (points, "SHUTDOWN NOSAVE", False), ([*points, "--shutdown-on-sigterm", "nosave"], None, False),
                (["--shutdown-on-sigterm", "save"], None, True), ([], "SHUTDOWN NOSAVE", False))):
            start(node, *arguments)
            client = Connection(node)
            client.ask(f"SET key value-{number}")
            if command is None:
                stop(node)
            else:
                client.send(*command.split())
                check(client.ends(), f"{command} closes the connection")
            expect(b"value-%d" % number in path(node).read_bytes(), saves, f"the dump after {command}, {arguments}")
            node.process.wait(PATIENCE_SECONDS)
        start(node, *points)
        path(node).unlink()
        path(node).mkdir()
        stop(node)
        check("dump.rdb was not updated" in node.log(), "a failed save does not prevent the shutdown")


def test_writes_during_shutdown_save():
    with single(*ENDLESS_DRAIN) as node:
        admin, writer, count = Connection(node), Connection(node), 0
        writer.ask("SET key-0- 1")
        admin.send("SHUTDOWN", "SAVE")
        with contextlib.suppress(ConnectionError):
            while writer.ask(f"SET key-{count + 1}- 1") == "+OK":
                count += 1
        check(admin.ends() and b"key-%d-" % count in path(node).read_bytes(), "the dump has the last write")


def test_inherited_dump():
    with single() as node:
        empty_directory(node)
        copy_redis_files(node, "dump.rdb")
        for value in ("first-value", "second-value"):
            start(node)
            expect(ask(node, "CONFIG GET save")[1], "3600 1 300 100 60 10000", "the save points of Redis")
            ask(node, f"SET key {value}")
            stop(node)
            check(value.encode() in path(node).read_bytes(), "the dump is up to date")
        start(node, "--save", "")
        expect(ask(node, "CONFIG GET save")[1], "", "the directive takes precedence")


def test_edited_replicaof():
    with single() as node, RedisServer("repl-diskless-sync-delay 0") as first, \
            RedisServer("repl-diskless-sync-delay 0") as second:
        for source, value in ((first, "first"), (second, "second")):
            ask(source, f"SET key {value}")
            node.kill()
            start(node, "--replicaof", *source.address)
            check(ask(node, "SET key own").startswith("-READONLY"), "a replica refuses writes")
            await_fact(lambda wanted=value: ask(node, "GET key") == wanted, f"it follows the {value} source")
        node.kill()
        start(node)
        nodes.await_ok(node, "SET key own")
        node.kill()
        for _ in range(2):
            expect_refusal(node, "REPLICAOF host port DISCARD", "--replicaof", *first.address)
        start(node, "--replicaof", *node.address)
        expect(ask(node, "GETSET key later"), "own", "the address of a member has no effect")
        expect(ask(node, "REPLICAOF %s %d DISCARD" % first.address), "+OK", "the remedy")
        await_fact(lambda: ask(node, "GET key") == "first", "the full sync")
        node.kill()
        start(node)
        check(ask(node, "SET key own").startswith("-READONLY"), "removing the line does not undo the command")


def test_maxmemory_on_a_follower_only():
    with web.cluster(build.SERVER, 3, [*nodes.CALM, "--maxmemory-policy", "allkeys-lru"]) as members:
        follower = next(node for node in members if "role:master" not in ask(node, "INFO replication"))
        stop(follower)
        start(follower, "--maxmemory", "10mb")
        for number in range(30):
            expect(ask(follower, f"SETRANGE key{number} 1000000 x"), 1000001, "the leader has no limit")
        web.await_finding(follower, "maxmemory-unenforced", "degraded")
        expect(ask(follower, "DBSIZE"), 30, "a follower's line evicts nothing")
        expect(ask(follower, "CONFIG SET maxmemory 10mb"), "+OK", "the limit")
        await_fact(lambda: ask(follower, "DBSIZE") < 10 and "healthy" in web.codes(follower), "the remedy")


def test_three_nodes():
    with nodes.Cluster(build.SERVER, 3, ["--min-replicas-to-write", "2"]) as members, \
            RedisServer("repl-diskless-sync-delay 0") as redis:
        *others, last = members
        await_level(last)
        stop(last)
        for node in others:
            nodes.await_ok(node, "FLUSHALL")
        copy_redis_files(last, "dump.rdb")
        expect_refusal(last, "bootstrap a new cluster")
        path(last).unlink()
        ask(redis, "SET key redis")
        start(last, "--replicaof", *redis.address)
        await_fact(lambda: ask(others[0], "GET key") == "redis", "an edit on one node applies to the cluster")
        stop(last)
        start(last)
        nodes.await_ok(others[0], "SET key own")
        source = " ".join(map(str, redis.address))
        await_fact(lambda: source not in path(last, "last-run").read_text().splitlines(), "the removal is recorded")
        stop(last)
        start(last, "--replicaof", *redis.address)
        await_log(last, "the cluster has made its cut-over")
        expect(ask(last, "GETSET key later"), "own", "an outdated edit stops no member")
        for command, warning in (("CLIENT KILL USER default TYPE normal", "it has other filters"),
                                 ("REPLICAOF NO ONE", "REPLICAOF NO ONE does not detach this node")):
            ask(last, command)
            await_log(last, warning)


def test_appendfsync_always():
    with single("--appendonly", "yes", "--appendfsync", "no") as node:
        client = Connection(node)
        expect(client.ask("CONFIG SET appendfsync always"), "+OK", "CONFIG SET")
        expect(client.ask("CONFIG GET appendfsync")[1], "always", "the value in effect")
        for _ in range(5):
            replies = [client.ask(line) for line in ("SET key 1", "WAITAOF 0 0 0")]
            expect(replies, ["+OK", [1, 0]], "an acknowledged write is synced")
    with single("--raft-fsync", "no") as node:
        check("raft-fsync no" in ask(node, "CONFIG SET appendfsync always"), "refused where it cannot apply")


def test_renamed_commands_in_scripts():
    cluster = nodes.Cluster(build.SERVER, 3)
    cluster.nodes[1].command += ["--rename-command", "FLUSHALL", "", "--rename-command", "flushdb", "secret",
                                 "--rename-command", "KEYS", "", "--rename-command", "SWAPDB", ""]
    lines = 'rename-command FLUSHALL ""', "rename-command flushdb secret", 'rename-command KEYS ""'
    with cluster as members, RedisServer(*lines) as redis:
        ask(members[0], "SET key 1")
        for node in members:
            for line in ("EVAL redis.call('flush'..'all') 0", "EVAL return(redis.pcall('FLUSHDB')) 0",
                         "EVAL_RO return(redis.call('keys','*')) 0"):
                expect(ask(node, line), ask(redis, line), line)
        check(nodes.equal_states(members), "all nodes come to one state")
        expect(ask(members[0], "CONFIG SET lua-deny-keys no"), "+OK", "CONFIG SET")
        expect(ask(members[1], "EVAL return(redis.call('keys','*')) 0"), ["key"], "no flush has run")
    with single("--lua-deny-keys", "no", "--rename-command", "KEYS", "") as node:
        expect(ask(node, "EVAL return(redis.call('keys','*')) 0"), [], "the setting takes precedence")


def test_raft_does_not_undo_a_renaming():
    command, warning = "RAFT SET maxmemory-samples 7", "Clients can change the members and the leader"
    with single("--admin-socket", "yes") as node:
        stop(node)
        start(node, "--rename-command", "CONFIG", "secret")
        check("disabled because CONFIG is renamed" in ask(node, command), "RAFT SET is refused")
        expect(ask(node, "SECRET SET maxmemory-samples 6"), "+OK", "the new name works")
        expect(ask(str(path(node, "admin.sock")), command), "+OK", "so does the admin socket")
        stop(node)
        start(node, "--rename-command", "CONFIG", "", "--rename-command", "RAFT", "secret")
        expect(ask(node, command.replace("RAFT", "SECRET")), "+OK", "and a renamed RAFT")
        expect(node.log().count(warning), 1, "only the first start warns")
