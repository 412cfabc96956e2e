"""hamok-server --export: an RDB file from a stopped node's directory, which stays as it is."""
import os
import pathlib
import re
import shutil
import subprocess
import time

import pytest

from harness import build, nodes, scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.process import suspend
from harness.waits import PATIENCE_SECONDS, await_fact

NOBODY = 65534
FILE = pathlib.Path("out.rdb")


@pytest.fixture(autouse=True)
def working_directory(directory, monkeypatch):
    monkeypatch.chdir(directory)


def fingerprint(directory):
    return {path.name: (path.stat().st_mtime_ns, path.read_bytes())
            for path in pathlib.Path(directory).iterdir()}


def run(*arguments, program=build.SERVER, **options):
    return subprocess.run([program, *map(str, arguments)], capture_output=True, text=True,
                          check=False, timeout=PATIENCE_SECONDS, **options)


def export(directory, *arguments):
    """The strings of the exported file, as Redis loads them."""
    before = fingerprint(directory)
    FILE.unlink(missing_ok=True)
    result = run("--dir", directory, "--export", FILE.name, *arguments)
    expect((result.returncode, result.stderr), (0, ""), f"export {arguments}")
    expect(fingerprint(directory), before, "the directory is unchanged")
    with RedisServer(f"dir {os.getcwd()}", f"dbfilename {FILE.name}") as redis:
        client = Connection(redis)
        await_fact(lambda: client.ask("PING") == "+PONG", "Redis loads the file")
        return {key: client.do("GET", key) for key in client.ask("KEYS *")}


def expect_refusal(text, *arguments):
    FILE.unlink(missing_ok=True)
    result = run(*arguments)
    check(result.returncode == 1 and text in result.stderr and result.stderr.count("\n") == 1,
          f"{arguments} is refused with {text!r}: {result.returncode}, {result.stderr}")
    expect(list(FILE.parent.glob("out*")), [], "no file is left")
    return result.stderr


def flip(path, offset):
    data = bytearray(path.read_bytes())
    data[offset] ^= 1
    path.write_bytes(data)


def copy_of(node):
    return pathlib.Path(shutil.copytree(node.directory, scope.directory(), dirs_exist_ok=True))


def test_lost_majority():
    with nodes.Cluster(build.SERVER, 3) as cluster:
        leader = nodes.leader(cluster)
        client = Connection(leader)
        client.do("EVAL", "redis.call('set', 'script', 'ran')", 0)
        expect(client.ask("SET k v"), "+OK", "the write is acknowledged")
        for node in cluster:
            node.process.kill()
        for node in cluster:
            node.kill()
        found = [export(node.directory) for node in cluster]
        check(found.count({"script": "ran", "k": "v"}) >= 2, f"a majority has the write: {found}")
        export(cluster[found.index({"script": "ran", "k": "v"})].directory)
    with nodes.Cluster(build.SERVER, 1) as (node,):
        node.kill()
        shutil.rmtree(node.directory)
        os.mkdir(node.directory)
        shutil.copy(FILE, os.path.join(node.directory, "dump.rdb"))
        node.start()
        await_fact(lambda: node.ask("GET k") == b"$1\r\nv\r\n", "Hamok loads the file")
        nodes.await_ok(node, "SET more 1")
        node.kill()
        expect(export(node.directory), {"script": "ran", "k": "v", "more": "1"}, "imported data")
        expect_refusal("before the snapshot", "--dir", node.directory, "--export", FILE,
                       "--until-index", 0)
        os.remove(os.path.join(node.directory, "snapshot.rdb"))
        expect_refusal("snapshot.rdb is missing", "--dir", node.directory, "--export", FILE)


@pytest.mark.smoke
def test_uncommitted_entries():
    with nodes.Cluster(build.SERVER, 3, ["--raft-election-timeout", "1000"]) as cluster:
        leader = nodes.leader(cluster)
        client = Connection(leader)
        expect(client.ask("DBSIZE"), 0, "its login is confirmed")
        for node in cluster:
            if node is not leader:
                suspend(node)
        client.send("SET", "uncommitted", "only-on-the-leader")
        await_fact(lambda: any(b"only-on-the-leader" in path.read_bytes()
                               for path in pathlib.Path(leader.directory).glob("log-*[0-9]")),
                   "the entry is written")
        leader.kill()
        expect(export(leader.directory), {"uncommitted": "only-on-the-leader"}, "the whole log")


def mark(client):
    """The index and the time of the present state; later entries have later times."""
    index = int(client.info("raft_last_applied_index"))
    moment = time.time() + 0.05
    await_fact(lambda: time.time() > moment + 0.05, "time passes")
    return index, f"{moment:.3f}"


def write_history(node):
    """Returns the index before the first write, and a mark after each of the first two."""
    client = Connection(node)
    before_all = client.info("raft_last_applied_index")
    client.ask("SET early 1")
    first = mark(client)
    client.ask("RAFT SNAPSHOT")
    client.ask("SET late 2")
    second = mark(client)
    client.ask("FLUSHALL")
    client.ask("SET after the-mistake")
    client.ask("SET last 3")
    return before_all, first, second


def stop(node):
    node.process.terminate()
    node.process.wait()


@pytest.fixture
def node():
    """A stopped node with that history."""
    with nodes.Cluster(build.SERVER, 1) as (node,):
        write_history(node)
        stop(node)
        yield node


@pytest.mark.cluster(nodes=1)
def test_limits(cluster):
    (node,) = cluster
    before_all, first, second = write_history(node)
    result = run("--dir", node.directory, "--export", FILE)
    check(result.stdout.startswith("Exported 2 keys") and "the node is running" in result.stderr,
          f"a running node: {result}")
    stop(node)
    expect(export(node.directory), {"after": "the-mistake", "last": "3"}, "without a limit")
    for (index, moment), keys in (first, {"early": "1"}), (second, {"early": "1", "late": "2"}):
        expect(export(node.directory, "--until-index", index), keys, "until an index")
        expect(export(node.directory, "--until", moment), keys, "until a time")
    expect(export(node.directory, "--until-index", before_all), {}, "before the snapshot")
    expect_refusal("after the last entry", "--dir", node.directory, "--export", FILE,
                   "--until-index", 10**6)


def test_arguments(node, directory):
    usual = ("--dir", node.directory, "--export", FILE)
    for text, arguments in (
            ("requires --dir", ("--export", FILE)),
            ("'--export' requires a value", ("--dir", node.directory, "--export")),
            ("'--export' requires a value", ("--export", "--dir", node.directory)),
            ("'--port' cannot be used", (*usual, "--port", 1)),
            ("given twice", (*usual, "--export", FILE)),
            ("not both", (*usual, "--until", 1, "--until-index", 1)),
            ("Unix time in seconds", (*usual, "--until", "yesterday")),
            ("Unix time in seconds", (*usual, "--until", 1700000000000)),
            ("requires the index", (*usual, "--until-index", -1)),
            ("No such file", ("--dir", "missing", "--export", FILE)),
            ("No such file", (*usual[:3], "missing/out.rdb")),
            ("not a regular file", (*usual[:3], directory)),
            ("choose a path outside", (*usual[:3], f"{node.directory}/dump.rdb")),
            ("'node' is missing", ("--dir", scope.directory(), "--export", FILE))):
        expect_refusal(text, *arguments)
    check(not (directory / "missing").exists(), "no directory is created")


def test_corruption(node):
    copy = copy_of(node)
    flip(copy / "snapshot.rdb", -20)
    expect_refusal("snapshot.rdb is corrupt", "--dir", copy, "--export", FILE)
    (copy / "snapshot.rdb").unlink()
    expect(export(copy), {"after": "the-mistake", "last": "3"}, "from the log alone")
    segment = copy / "log-0000000001"
    flip(segment, segment.read_bytes().index(b"the-mistake"))
    refusal = expect_refusal("the Raft log is corrupt", "--dir", copy, "--export", FILE)
    expect(export(copy, *re.search(r"--until-index \d+", refusal)[0].split()), {}, "the intact part")
    flip(copy / "node", 30)
    expect_refusal("'node' is corrupt", "--dir", copy, "--export", FILE)


def test_read_only(node, directory):
    copy, target = copy_of(node), pathlib.Path(scope.directory())
    scope.on_exit(copy.chmod, 0o755)
    for path in copy.iterdir():
        path.chmod(0o444)
    for path, mode in (copy, 0o555), (target, 0o777), (directory, 0o755):
        path.chmod(mode)
    unprivileged = {"user": NOBODY, "program": shutil.copy(build.SERVER, target)}
    result = run("--dir", copy, "--export", target / "a.rdb",
                 **(unprivileged if os.geteuid() == 0 else {}))
    check(result.stdout.startswith("Exported 2 keys"), f"a read-only directory: {result}")
    expect((target / "a.rdb").stat().st_mode & 0o777, 0o600, "only the owner can read the file")


def test_compacted_log():
    with nodes.Cluster(build.SERVER, 1, ["--raft-log-retain", "0"]) as (node,):
        client = Connection(node)
        while os.path.exists(os.path.join(node.directory, "log-0000000001")):
            client.do("SET", "large", "x" * 500000)
            client.ask("SET large small")
            client.ask("RAFT SNAPSHOT")
        node.kill()
        usual = ("--dir", node.directory, "--export", FILE)
        refusal = expect_refusal("before the snapshot", *usual, "--until", 1)
        for earliest in re.findall(r"--until\S* [\d.]+", refusal):
            check("large" in export(node.directory, *earliest.split()), f"{earliest} works")
        os.remove(os.path.join(node.directory, "snapshot.rdb"))
        expect_refusal("is missing", *usual)
