"""Function libraries that arrive in an RDB file, or meet a smaller node, and so have not passed its FUNCTION LOAD."""
import os
import pathlib
import struct
import subprocess

import pytest

from harness import build, nodes, scope
from harness.admin import Admin
from harness.checks import check, expect
from harness.connection import Connection
from harness.memory_limits import fill, limited, pipeline, prefix, restart
from harness.nodes import RedisServer
from harness.replicas import await_log
from harness.waits import PATIENCE_SECONDS, await_fact

GOOD = "#!lua name=good\nredis.register_function('one', function() return 1 end)"
RUNAWAY = "local t, s = {}, ('x'):rep(100000) for i = 1, 1e9 do t[i] = s .. i end"
TOO_LARGE = "is too large for a node with 96 MB"
BAD = [("return (", "Error compiling"), ("local unused", "No functions registered"), ("missing()", "nonexistent global"),
       ("redis.register_function('ONE', function() end)", "already exists"), (RUNAWAY, TOO_LARGE),
       ("local s = ('x'):rep(1e6) for i = 1, 1e9 do "
        "redis.register_function{function_name='f' .. i, callback=function() end, description=s} end", "timeout")]
ENDLESS = ["while true do end", "for i = 1, 1e9 do redis.register_function('f' .. i, function() end) end"]


def library(code):
    return f"#!lua name=lib\n{code}"


def holding(megabytes):
    return library(f"local t, s = {{}}, ('x'):rep(65000) for i = 1, {16 * megabytes} do t[i] = s .. i end "
                   "redis.register_function('count', function() return #t end)")


def dump_with(*libraries):
    """It has the key k, and no checksum."""
    records = b"".join(b"\xf5\x80" + struct.pack(">I", len(text)) + text.encode() for text in libraries)
    path = pathlib.Path(scope.directory(), "dump.rdb")
    path.write_bytes(b"REDIS0010" + records + b"\xfe\0\0\1k\1v\xff" + bytes(8))
    return path


def run_small(*arguments):
    return subprocess.run([*prefix("rlimit", 96), build.SERVER, *map(str, arguments)], capture_output=True, text=True,
                          check=False, timeout=PATIENCE_SECONDS)


def restore(client, data, piece=512 << 10):
    """Returns the first error, or the last reply."""
    restore_id, reply = client.do("RAFT", "RESTORE", "BEGIN", len(data)), "+OK"
    for at in range(0, len(data), piece):
        if reply == "+OK":
            reply = client.do("RAFT", "RESTORE", "DATA", restore_id, at, data[at:at + piece])
    return reply


def check_named(text, reason):
    check("library 'lib'" in text and reason in text, f"the library and '{reason}' are named: {text}")


@pytest.mark.smoke
def test_check_dump():
    for code, reason in BAD:
        done = subprocess.run([build.SERVER, "--check-dump", dump_with(GOOD, library(code)), "--memory-limit", "96mb"],
                              capture_output=True, text=True, check=False, timeout=PATIENCE_SECONDS)
        expect([done.returncode, done.stdout], [1, ""], code)
        check_named(done.stderr, reason)


@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.parametrize("code", ENDLESS)
def test_endless_top_level(code):
    path = dump_with(library(code))
    check_named(run_small("--check-dump", path).stderr, "timeout")
    with limited("rlimit", [96]) as (node,):
        check_named(restore(Connection(node), path.read_bytes()), "timeout")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_restore_without_the_tool():
    with limited("rlimit", [96, 512, 512]) as members:
        client = Connection(members.leader())
        for (code, reason), piece in zip(BAD, [1000, 30] * 3):
            check_named(restore(client, dump_with(GOOD, library(code)).read_bytes(), piece), reason)
            check(client.ask("FCALL one 0").startswith("-LOADING"), "nothing of the file is served")
        expect([restore(client, dump_with(GOOD, holding(16)).read_bytes(), 30), client.ask("FCALL one 0"),
                client.ask("FCALL count 0")], ["+OK", 1, 256], "a good file")
        restart(members)


@pytest.mark.no_sanitizers
def test_the_tool_refuses_before_any_change():
    with limited("rlimit", [96], "--lua-memory", "20mb") as (node,):
        admin = Admin.of([node])
        node.do("SET", "old", 1)
        for setting, text, reason in (("20mb", holding(22), "not enough memory"), ("1gb", holding(40), TOO_LARGE)):
            node.do("CONFIG", "SET", "lua-memory", setting)
            done = admin.run("restore", "--yes", str(dump_with(text)))
            check_named(done.stderr, reason)
            expect([done.returncode, Connection(node).info("restore_id"), node.do("GET", "old")], [1, "0", "1"], reason)
        expect([admin.run("restore", "--yes", str(dump_with(holding(16)))).returncode, node.do("FCALL", "count", 0)],
               [0, 256], "a library that fits")


@pytest.mark.no_sanitizers
def test_full_sync():
    with RedisServer("repl-diskless-sync-delay 0") as redis:
        source = Connection(redis)
        expect(source.do("FUNCTION", "LOAD", holding(90)), "lib", "Redis has the memory")
        node = nodes.Node(build.SERVER, nodes.free_port([]), scope.directory(), ["--replicaof", *map(str, redis.address)])
        node.command = [*prefix("rlimit", 96), *node.command]
        node.start()
        await_log(node, TOO_LARGE)
        client = Connection(node)
        await_fact(lambda: client.info("source_state") == "stopped", "the following stops")
        check_named(str(client.ask("INFO replication")), TOO_LARGE)
        source.do("FUNCTION", "LOAD", "REPLACE", holding(1))
        client.do("REPLICAOF", *redis.address)
        await_fact(lambda: client.info("source_state") == "streaming", "a smaller library arrives")
        expect(client.info("number_of_functions"), "1", "its function")


@pytest.mark.no_sanitizers
def test_function_restore():
    with RedisServer() as redis, limited("rlimit", [96]) as (node,):
        Connection(redis).do("FUNCTION", "LOAD", holding(90))
        payload = subprocess.check_output(["redis-cli", "-p", str(redis.address[1]), "FUNCTION", "DUMP"])[:-1]
        check(node.do("FUNCTION", "RESTORE", payload).startswith("-OOM loading the library"), "it is refused")


@pytest.mark.no_sanitizers
def test_import():
    for code, reason in (BAD[0], (RUNAWAY, TOO_LARGE)):
        done = run_small("--dir", dump_with(library(code)).parent, "--port", nodes.free_port([]))
        expect(done.returncode, 1, code)
        check_named(done.stdout + done.stderr, reason)


def test_a_backup_with_a_library_that_its_cluster_could_not_load():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        client.do("FUNCTION", "LOAD", holding(2))
        for command in ("SET k v", "CONFIG SET lua-memory 1mb", "SAVE"):
            client.ask(command)
        directory = scope.directory()
        pathlib.Path(directory, "dump.rdb").write_bytes(pathlib.Path(node.directory, "dump.rdb").read_bytes())
    node = nodes.Node(build.SERVER, nodes.free_port([]), directory, [])
    node.start()
    nodes.wait_until_served([node])
    check_named(node.log(), "not enough memory")
    check_named(node.do("FCALL", "count", 0), "Function not found")
    other = "#!lua name=other\nredis.register_function('count', function() return 0 end)"
    commands = [("FUNCTION", "LOAD", other), ("CONFIG", "SET", "lua-memory", "1gb"), ("FCALL", "count", 0),
                ("FUNCTION", "DELETE", "lib"), ("FCALL", "count", 0), ("GET", "k")]
    expect([node.do(*command) for command in commands], ["other", "+OK", 32, "+OK", 0, "v"], "a higher limit")


@pytest.mark.no_sanitizers
def test_a_node_becomes_smaller():
    with limited("rlimit", [512]) as (node,):
        for text in (GOOD, holding(120)):
            node.do("FUNCTION", "LOAD", text)
        node.ask("RAFT SNAPSHOT")
        await_fact(pathlib.Path(node.directory, "snapshot.rdb").exists, "the snapshot is written")
        command = node.command[2:]
        for limit_mb, wanted in ((96, "library 'lib' cannot be loaded"), (512, "1920")):
            node.command = [*prefix("rlimit", limit_mb), *command]
            restart([node])
            client = Connection(node)
            await_fact(lambda client=client, limit=str(limit_mb << 20): client.info("raft_memory_limit_bytes") == limit,
                       "the log has the limit")
            check(wanted in str(client.ask("FCALL count 0")), f"the large library with {limit_mb} MB")
            expect(client.ask("FCALL one 0"), 1, "the small one")


@pytest.mark.no_sanitizers
def test_a_full_node_with_a_large_library():
    with limited("rlimit", [96]) as (node,):
        client, value = Connection(node), os.urandom(20000)
        reader = "#!lua name=good\nredis.register_function{function_name='one', flags={'no-writes'}, " \
                 "callback=function() return 1 end}"
        expect([client.do("FUNCTION", "LOAD", text) for text in (reader, holding(16))], ["good", "lib"], "both load")
        keys = len(fill(client, lambda number: ["SET", number, value], 20))
        expect(client.ask("SAVE"), "+OK", "SAVE")
        data = pathlib.Path(node.directory, "dump.rdb").read_bytes()
        restart([node])
        client = Connection(node)
        check_named(client.ask("FCALL count 0"), "-OOM")
        expect([restore(client, data), client.ask("DBSIZE"), client.ask("FCALL one 0")], ["+OK", keys, 1], "its backup")


@pytest.mark.no_sanitizers
@pytest.mark.parametrize("megabytes, has_snapshot", [(120, False), (120, True), (50, True)],
                         ids=["load", "call", "image"])
def test_a_node_is_too_small_for_its_log(megabytes, has_snapshot):
    """Every node must get the same result, so this one ends as it does with too many keys."""
    with nodes.Cluster(build.SERVER, 1, ["--memory-limit", "512mb"]) as (node,):
        node.do("FUNCTION", "LOAD", holding(megabytes))
        if has_snapshot:
            node.do("RAFT", "SNAPSHOT")
        commands = [["MULTI"], ["INCR", "calls"], ["FCALL", "count", 0], ["EXEC"]]
        expect(pipeline(Connection(node), commands)[-1], [1, 16 * megabytes], "a logged call")
        large = node.command
        node.kill()
        node.command = [*prefix("rlimit", 96), *large[:-2]]
        node.start()
        await_fact(lambda: node.process.poll() is not None, "the small node ends")
        for text in ("96 MB. If the node ends now, start it with more memory", "out of memory"):
            check(text in node.log(), f"its log has: {text}")
        node.command = large
        node.start()
        nodes.wait_until_served([node])
        expect(node.do("GET", "calls"), "1", "the data with more memory")
