"""RAFT RESTORE and --check-dump on real processes. tests/unit/replica has the steps and the simulation."""
import os
import pathlib
import subprocess

import pytest

from harness import build, nodes, web
from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection
from harness.memory_limits import fill, limited
from harness.nodes import RedisServer
from harness.replicas import Replica, Stream, await_log
from harness.waits import PATIENCE_SECONDS, await_fact

PIECE = 512 << 10
LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"


def tool(*arguments):
    return subprocess.run([build.SERVER, *map(str, arguments)], capture_output=True, check=False,
                          timeout=PATIENCE_SECONDS)


def backup(server):
    with Stream(server) as stream:
        stream.ask("REPLCONF rdb-only 1")
        stream.send("SYNC")
        return stream.rdb()


def send(client, restore_id, data, offset=0):
    """Pipelines the pieces, and returns the first error or the last reply."""
    positions = range(0, len(data), PIECE)
    for at in positions:
        client.send("RAFT", "RESTORE", "DATA", restore_id, offset + at, data[at:at + PIECE])
    replies = [client.read() for _ in positions]
    return next((reply for reply in replies if reply != "+OK"), "+OK")


def restore(client, data):
    return send(client, client.do("RAFT", "RESTORE", "BEGIN", len(data)), data)


def break_off(node, data):
    """Leaves the cluster without data."""
    with Connection(node) as client:
        send(client, client.do("RAFT", "RESTORE", "BEGIN", len(data)), data[:-1])
        await_fact(lambda: client.info("restore_state") == "loading", "the load begins")
    await_fact(lambda: b"restore_state:incomplete" in node.ask("INFO persistence"), "the restore is interrupted")


def start(node):
    node.start()
    await_fact(node.has_logged_ready, "the node starts, although it has no data")
    return Connection(node)


@pytest.mark.smoke
def test_restore_with_a_witness_and_a_redis_replica():
    with web.cluster(build.SERVER, 3, nodes.CALM, witnesses=1) as members:
        leader = members.leader()
        follower = next(node for node in members[:2] if node is not leader)
        client = Connection(leader)
        client.do("EVAL", "for i = 1, 3000 do redis.call('set', i, ARGV[1]) end", 0, os.urandom(500))
        client.do("FUNCTION", "LOAD", LIBRARY)
        client.ask("FT.CREATE index PREFIX 1 doc SCHEMA t TEXT")
        client.ask("HSET doc t hello")
        data = backup(leader)
        for command in ("FLUSHALL", "FUNCTION FLUSH", "SET old 1", "ACL SETUSER ann on nopass +ping"):
            client.ask(command)
        check(follower.do("RAFT", "RESTORE", "BEGIN", 1).startswith("-NOTLEADER"), "a follower refuses it")
        with Replica(follower) as replica:
            await_fact(replica.is_linked, "the replica has the old data")
            restore_id = client.do("RAFT", "RESTORE", "BEGIN", len(data))
            check("hamok restore FILE" in follower.do("SET", "a", 1), "writes are paused")
            check(b"old" in backup(follower), "a backup still works")
            expect(send(client, restore_id, data[:PIECE]), "+OK", "the first piece")
            await_fact(lambda: [web.get(node, "/readyz").status for node in members[:2]] == [503, 503], "/readyz fails")
            check("[-]restore failed" in web.get(follower, "/readyz").text, "it names the reason")
            expect([web.get(node, "/member").status for node in members], [200] * 3, "/member")
            expect(client.info_fields("loading", "restore_state", "restore_result", "role", "source_state"),
                   ["1", "loading", "running", "master", "none"], "INFO")
            for command in ("GET old", "SAVE", "BGSAVE", "SYNC", "PSYNC ? -1", "RAFT VERIFY", "FT.SEARCH index *", "FT._LIST"):
                check(follower.do(*command.split()).startswith("-LOADING"), f"{command} while loading")
            expect(replica.connection.ask("KEYS *"), ["old"], "the replica keeps the old data")
            expect(send(client, restore_id, data[PIECE:], PIECE), "+OK", "the rest")
            expect([follower.do("DBSIZE"), follower.do("FCALL", "one", 0)], [3001, 1], "the new data")
            await_fact(lambda: follower.do("FT.SEARCH", "index", "hello", "NOCONTENT") == [1, "doc"], "the index")
            client.ask("FT.DROPINDEX index DD")  # which this Redis cannot load
            await_fact(lambda: replica.connection.ask("DBSIZE") == 3000, "the replica has it too")
        expect(client.info_fields("restore_state", "restore_id", "restore_result", "restore_loaded_bytes", "loading"),
               ["none", str(restore_id), "completed", str(len(data)), "0"], "INFO afterwards")
        expect([client.ask("ACL USERS"), client.ask("JSON.SET doc $ 1")], [["ann", "default"], "+OK"],
               "users and modules stay")
        await_fact(lambda: web.get(follower, "/readyz").status == 200, "/readyz passes")
        await_log(follower, f"Restore {restore_id} of {len(data)} bytes: completed")


def test_no_file_gets_the_missing_data(directory):
    with nodes.Cluster(build.SERVER, 1, ["--save", "3600 1", "--raft-history", "1h"]) as (node,):
        client, dump = Connection(node), pathlib.Path(node.directory, "dump.rdb")
        out = pathlib.Path(directory, "out.rdb")
        client.ask("SET old 1")
        expect(client.ask("SAVE"), "+OK", "SAVE")
        data = dump.read_bytes()
        break_off(node, data)
        client.do("CONFIG", "SET", "save", "1 1")
        check("add FORCE" in client.ask("SHUTDOWN SAVE"), "SHUTDOWN SAVE is refused")
        check(isinstance(client.ask("RAFT SNAPSHOT"), int), "the log can be compacted")
        node.process.terminate()
        expect(node.process.wait(PATIENCE_SECONDS), 0, "a shutdown")
        expect(dump.read_bytes(), data, "the dump")
        for arguments in (["--check-dump", pathlib.Path(node.directory, "snapshot.rdb")],
                          ["--dir", node.directory, "--export", out]):
            done = tool(*arguments)
            check(done.returncode == 1 and b"a restore" in done.stderr, f"the missing data is refused: {done}")
        listed = next(line for line in tool("--dir", node.directory, "--list").stdout.decode().splitlines()
                      if line.endswith("  a restore removed 1 keys"))
        exported = tool("--dir", node.directory, "--export", "-", *listed.split()[1:3]).stdout
        client = start(node)
        check(client.ask("GET old").startswith("-LOADING a restore has deleted the data"), "after a restart")
        expect([restore(client, exported), client.ask("GET old")], ["+OK", "1"], "the data from the history")


def test_a_running_save_does_not_start_again_on_the_missing_data():
    """A snapshot that would keep too much of the deleted data is abandoned, and another one follows."""
    with nodes.Cluster(build.SERVER, 1, ["--raft-snapshot-memory", "1mb"]) as (node,):
        client, dump = Connection(node), pathlib.Path(node.directory, "dump.rdb")
        client.do("EVAL", "for i = 1, 2000 do redis.call('set', i, ARGV[1]) end", 0, os.urandom(20000))
        expect(client.ask("SAVE"), "+OK", "SAVE")
        with Connection(node) as restorer:
            restore_id = restorer.do("RAFT", "RESTORE", "BEGIN", 100)
            client.ask("BGSAVE")
            client.ask("RAFT BARRIER")
            expect(send(restorer, restore_id, b"REDIS0009"), "+OK", "the first piece")
        await_fact(lambda: client.info_fields("restore_state", "rdb_bgsave_in_progress") == ["incomplete", "0"],
                   "the restore and the save end")
        check(b"\nkeys: 2000\n" in tool("--check-dump", dump).stdout, "the dump has the old data")


def test_a_running_save_starts_again_after_flushall():
    with nodes.Cluster(build.SERVER, 1, ["--raft-snapshot-memory", "1mb"]) as (node,):
        client, dump = Connection(node), pathlib.Path(node.directory, "dump.rdb")
        client.do("EVAL", "for i = 1, 2000 do redis.call('set', i, ARGV[1]) end", 0, os.urandom(20000))
        for command in ("BGSAVE", "RAFT BARRIER", "FLUSHALL"):
            client.ask(command)
        await_fact(lambda: client.info("rdb_bgsave_in_progress") == "0", "the save ends")
        expect([client.info("rdb_last_bgsave_status"), tool("--check-dump", dump).returncode], ["ok", 0], "the save")


def test_recover_in_the_middle_of_the_file():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        client.ask("SET old 1")
        data = backup(node)
        send(client, client.do("RAFT", "RESTORE", "BEGIN", len(data)), data[:-1])
        await_fact(lambda: client.info("restore_loaded_bytes") == str(len(data) - 1), "the piece is applied")
        node.kill()
        done = tool("--dir", node.directory, "--recover")
        check(b"incomplete, because a restore" in done.stderr, f"the warning: {done}")
        confirmation = done.stderr.decode().split()[-2:]
        expect(tool("--dir", node.directory, "--recover", *confirmation).returncode, 0, "--recover")
        client = start(node)
        check(client.ask("DBSIZE").startswith("-LOADING"), "the part of the file is not served")
        expect([restore(client, data), client.ask("GET old")], ["+OK", "1"], "another restore")


def test_every_command_on_data_is_refused():
    """Those that pass show no keys, functions or indexes."""
    passing = {"script|exists", "script|show", "script|help", "function|help", "function|stats", "function|kill",
               "watch", "lolwut", "raft|populate"}
    with nodes.Cluster(build.SERVER, 1) as (node,):
        break_off(node, backup(node))
        client = Connection(node)
        rows = [part for row in client.ask("COMMAND") for part in row[9] or [row]]
        tried = []
        for name, arity, flags, first_key, *_ in rows:
            on_data = {"+readonly", "+write"} & set(flags) or first_key > 0 or name.startswith(("function|", "fcall"))
            if not on_data or "+pubsub" in flags or name in passing:
                continue
            words = ["once", "token", "del", "key"] if name == "once" else name.split("|")
            tried.append((name, str(client.do(*words, *["0"] * (abs(arity) - len(words))))))
        check(len(tried) > 300, f"{len(tried)} commands were tried")
        expect([row for row in tried if not row[1].startswith("-LOADING")], [], "the commands that ran")


@pytest.mark.parametrize("rules, error", [
    ("~* +@all", None), ("%W~* +raft +replicaof +flushall", None), ("~* +raft", "-NOPERM"),
    ("~* +@all -flushall", "-NOPERM"), ("~* +@all -replicaof +raft|restore", "-NOPERM"), ("~a* +@all", "-NOPERM"),
    ("~* +@all db=0", "-NOPERM"), ("~* +replicaof +flushall", "-NOPERM")])
def test_permissions(single, rules, error):
    expect(single.do("ACL", "SETUSER", "ann", "reset", "on", "nopass", *rules.split()), "+OK", "ACL SETUSER")
    with Connection(single) as client:
        client.ask("AUTH ann any")
        reply = client.ask("RAFT RESTORE CANCEL")
        check(reply.startswith(error or "+OK"), f"{rules}: {reply}")


@pytest.fixture(scope="module", name="single")
def single_node():
    """Bitnami's images disable FLUSHALL."""
    with nodes.Cluster(build.SERVER, 1, ["--rename-command", "FLUSHALL", ""]) as (node,):
        yield node


def test_renamed_commands():
    arguments = ["--rename-command", "FLUSHALL", "", "--rename-command", "REPLICAOF", "", "--admin-socket", "yes"]
    with nodes.Cluster(build.SERVER, 1, arguments) as (node,):
        check("admin-socket" in node.do("RAFT", "RESTORE", "CANCEL"), "a client cannot get around them")
        expect(Connection(os.path.join(node.directory, "admin.sock")).ask("RAFT RESTORE CANCEL"), "+OK", "the operator can")


@pytest.mark.no_sanitizers
def test_a_full_node_gets_its_data_back_after_an_oversized_file():
    with RedisServer() as redis, limited("rlimit", [96]) as (node,):
        source, client, value = Connection(redis), Connection(node), os.urandom(20000)
        source.do("EVAL", "for i = 1, 500 do redis.call('setrange', i, 200000, 'x') end", 0)
        source.ask("SAVE")
        oversized = pathlib.Path(source.ask("CONFIG GET dir")[1], "dump.rdb").read_bytes()
        keys = len(fill(client, lambda number: ["SET", number, value], 20))
        client.do("CONFIG", "SET", "maxmemory", 40 * MB)
        data = backup(node)
        check("no memory" in restore(client, oversized), "the file is rejected")
        expect(client.info_fields("restore_state", "restore_result"), ["incomplete", "failed"], "INFO")
        expect([restore(client, data), client.ask("DBSIZE")], ["+OK", keys], "the backup of the full node")


def test_check_dump(directory):
    path = pathlib.Path(directory, "dump.rdb")
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        client.do("RAFT", "FEED", "CREATE", "odd\nname", "MATCH", "none", "MAXLEN", 1)
        client.do("FUNCTION", "LOAD", LIBRARY)
        for command in ("ACL SETUSER ann on", "FT.CREATE index PREFIX 1 none SCHEMA t TEXT", "SELECT 5"):
            client.ask(command)
        client.do("EVAL", "for i = 1, 2000 do redis.call('hset', i, 'a', string.rep('x', 100)) end", 0)
        usage = 2000 * client.ask("MEMORY USAGE 1000")
        client.ask("SAVE")
        data = pathlib.Path(node.directory, "dump.rdb").read_bytes()
    path.write_bytes(data)
    lines = tool("--check-dump", path).stdout.decode().splitlines()
    wanted = {f"bytes: {len(data)}", "keys: 2000", "expired_keys: 0", "highest_database: 5", "functions: 1",
              "indexes: 1", "one_shard: no", "user: ann", 'feed: "odd\\nname"'}
    expect(wanted - set(lines), set(), "the missing lines")
    memory = int(dict(line.split(": ", 1) for line in lines)["memory_bytes"])
    check(0.8 * usage < memory < 1.2 * usage, f"the estimate {memory} is near {usage}")
    for content, error in ((data[:-9], b"truncated"), (data[:-1] + bytes([data[-1] ^ 1]), b"checksum"),
                           (b"", b"truncated"), (b"REDIS0019", b"rdb-version-check")):
        path.write_bytes(content)
        done = tool("--check-dump", path, "--rdb-version-check", "strict")
        check(done.returncode == 1 and error in done.stderr and not done.stdout, f"a bad file: {done}")
    path.write_bytes(b"REDIS0019\xfc\1\0\0\0\0\0\0\0\0\1k\1v\xff" + bytes(8))
    for options in [], ["--rdb-version-check", "relaxed"]:
        done = tool("--check-dump", path, *options)
        check(b"expired_keys: 1" in done.stdout and b"uses RDB version 19" in done.stderr, f"a newer format: {done}")
    for arguments, error in (([], b"usage"), ([directory], b"can't read"), ([path, "--for"], b"usage")):
        check(error in tool("--check-dump", *arguments).stderr, f"the arguments {arguments}")
