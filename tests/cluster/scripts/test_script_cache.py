"""The cache of EVAL scripts: which scripts stay, and that they do not displace keys."""
import hashlib
import re

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.replicas import Replica
from harness.waits import await_fact

KEYS = 2000  # of 10 KB


def pipeline(client, commands):
    for start in range(0, len(commands), 500):
        part = commands[start:start + 500]
        for command in part:
            client.send(*command)
        errors = [reply for reply in (client.read() for _ in part) if str(reply).startswith("-")]
        if errors:
            check(False, errors[0])


def known(client, *texts):
    return client.do("SCRIPT", "EXISTS", *(hashlib.sha1(text.encode()).hexdigest() for text in texts))


def expect_keys(client, when):
    expect(client.ask("SET key:0 1"), "+OK", f"a write {when}")
    expect(client.ask("DBSIZE"), KEYS, f"keys {when}")


def restart(node):
    node.kill()
    node.start()
    await_fact(lambda: node.ask("DBSIZE").startswith(b":"), "the node serves again")
    return Connection(node)


@pytest.mark.smoke
@pytest.mark.no_sanitizers  # They distort the memory that maxmemory counts.
@pytest.mark.parametrize("texts", [5000, pytest.param(30000, marks=pytest.mark.long)])
def test_keys_stay(texts):
    with nodes.Cluster(build.SERVER, 1, ["--maxmemory", "50mb", "--maxmemory-policy", "allkeys-lru"]) as (node,):
        client = Connection(node)
        pipeline(client, [("SET", f"key:{number}", "v" * 10000) for number in range(KEYS)])
        client.do("SCRIPT", "LOAD", "return 'loaded'")
        client.do("EVAL", "return 'loaded later'", 0)
        client.do("SCRIPT", "LOAD", "return 'loaded later'")
        pipeline(client, [("EVAL", "return 'in use'" if number % 400 == 0 else f"return {number}", 0)
                          for number in range(texts)])
        for when in (f"after {texts} texts", "after a restart"):
            expect_keys(client, when)
            expect(client.info("number_of_cached_scripts"), "502", f"scripts {when}")
            check(int(client.info("used_memory_scripts")) < 4 << 20, "evicted scripts leave no image")
            expect(known(client, "return 'loaded'", "return 'loaded later'", "return 'in use'",
                         f"return {texts - 1}", "return 1"), [1, 1, 1, 1, 0], f"which scripts stay {when}")
            client = restart(node)

        # These texts stay. They take 5 MB, and their images more than maxmemory.
        body = "local function f() end " * 100
        pipeline(client, [("SCRIPT", "LOAD", f"{body} return {number}") for number in range(2000)])
        expect_keys(client, "after SCRIPT LOAD")
        expect(client.do("EVAL", f"{body} return 0", 0), 0, "a dropped image is compiled again")
        client = restart(node)
        expect_keys(client, "after the replay of SCRIPT LOAD")
        client.ask("SCRIPT FLUSH")
        expect(client.info("used_memory_scripts"), "0", "SCRIPT FLUSH frees texts and images")


@pytest.mark.no_sanitizers  # They distort the free memory.
@pytest.mark.parametrize("limit_mb, least_mb, most_mb", [(1024, 70, 256), (96, 4, 24)])
def test_images_follow_the_memory_limit(limit_mb, least_mb, most_mb):
    """A large node keeps all loaded scripts compiled. A small one gives them a quarter of its free memory, even within
    one transaction."""
    body = "local t = {" + "function() end," * 500 + "}"
    with nodes.Cluster(build.SERVER, 1, ["--memory-limit", f"{limit_mb}mb"]) as (node,), Connection(node) as client:
        texts = [f"{body} return {number}" for number in range(900)]
        pipeline(client, [("SCRIPT", "LOAD", text) for text in texts])
        pipeline(client, [["MULTI"], *(("EVALSHA", hashlib.sha1(text.encode()).hexdigest(), 0) for text in texts)])
        client.do("INFO", "memory")
        *results, info = client.do("EXEC")
        expect(results, list(range(len(texts))), "the results")
        images = int(re.search(r"used_memory_scripts_eval:(\d+)", info)[1]) - sum(map(len, texts))
        check(least_mb << 20 < images < most_mb << 20, f"the images take {images >> 20} MB")


@pytest.mark.parametrize("command, text", [("EVAL", "return redis.call('EXISTS', 'a')"), ("EVALSHA", "return 0"),
                                           ("EVALSHA", "#!lua flags=no-writes\nreturn 0"), ("EVAL_RO", "return 0"),
                                           ("EVALSHA_RO", "return 0")])
def test_script_that_only_reads_stays(cluster, command, text):
    nodes.avoid_elections(cluster)
    with Connection(cluster.follower()) as reader, Connection(cluster.leader()) as other:
        name = hashlib.sha1(text.encode()).hexdigest() if "SHA" in command else text
        for _ in range(10):  # From now on it is tried as a read.
            reader.do("EVAL", text, 0)
        applied = int(other.info("raft_commands_applied"))
        for step in range(60):
            pipeline(other, [("EVAL", f"return {step} + {number}", 0) for number in range(10)])
            expect([reader.do(command, name, 0) for _ in range(5)], [0] * 5, f"after {step * 10} other scripts")
            expect(known(other, text), [1], "it is cached")
        logged = int(other.info("raft_commands_applied")) - applied - 600
        expect(logged, 0, "its runs in the log")
        expect(other.info("raft_script_uses_proposed"), "12", "one entry for every 50 new scripts")
        expect(known(other, "return 0 + 0"), [0], "an unused script is evicted")
    nodes.equal_states(cluster)


def age(client, first):
    pipeline(client, [("EVAL", f"return {number}", 0) for number in range(first, first + 50)])


@pytest.mark.cluster(nodes=1, arguments=["--busy-reply-threshold", "50", "--lua-budget", str(1 << 50)])
@pytest.mark.parametrize("command", ["EVAL", "EVAL_RO"])
def test_aging_script_is_an_ordinary_read(cluster, command):
    (node,) = cluster
    text = "for i = 1, ARGV[1] do end return redis.call('INFO', 'server')"
    with Connection(node) as client:
        fields = [[line.partition(":")[0] for line in client.do(command, text, 0, 1).splitlines()] for _ in range(10)]
        age(client, 0)
        expect([line.partition(":")[0] for line in client.do(command, text, 0, 1).splitlines()], fields[-1], "INFO")
        age(client, 50)
        client.send(command, text, 0, 1 << 50)
        await_fact(lambda: "has exceeded busy-reply-threshold" in node.log(), "the node is busy")
        expect(node.do("SCRIPT", "KILL"), "+OK", "SCRIPT KILL")
        check(client.read().startswith("-ERR Script killed"), "its reply")


@pytest.mark.cluster(nodes=1)
def test_use_is_no_command(cluster):
    """It needs no permission or memory, and neither a monitor nor a Redis replica sees it."""
    (node,) = cluster
    with Connection(node) as admin, Connection(node) as reader, Connection(node) as monitor, Replica(node) as replica:
        await_fact(replica.is_linked, "the replica")
        name = hashlib.sha1(b"return 'read'").hexdigest()
        admin.do("EVAL", "return 'read'", 0)
        age(admin, 0)
        for line in ("ACL SETUSER reader on >pw +evalsha_ro", "CONFIG SET maxmemory 1", "CLIENT PAUSE 60000 WRITE"):
            expect(admin.ask(line), "+OK", line)
        before = admin.info_fields("master_repl_offset", "rdb_changes_since_last_save")
        expect([reader.ask("AUTH reader pw"), monitor.ask("MONITOR")], ["+OK"] * 2, "the clients")
        expect(reader.do("EVALSHA_RO", name, 0), "read", "the read")
        admin.ask("ECHO end")
        check('"EVALSHA_RO"' in monitor.read() and '"ECHO"' in monitor.read(), "the monitor sees one command")
        await_fact(lambda: admin.info("raft_script_uses_proposed") == "1", "the entry")
        expect(admin.info_fields("master_repl_offset", "rdb_changes_since_last_save"), before, "no change of data")


@pytest.mark.parametrize("flush", [["SCRIPT FLUSH"], ["MULTI", "SCRIPT FLUSH", "EXEC"]], ids=["alone", "in_multi"])
def test_pipelined_flush(cluster, flush):
    for node in cluster:
        with Connection(node) as client:
            name = client.do("SCRIPT", "LOAD", "return 7")
            commands = [*(line.split() for line in flush), ["EVAL_RO", "return 7", 0], ["EVALSHA", name, 0]]
            client.socket.sendall(b"".join(request(*words) for words in commands))
            expect([client.read() for _ in commands][-2:], [7, 7], "EVAL_RO has cached the script again")
