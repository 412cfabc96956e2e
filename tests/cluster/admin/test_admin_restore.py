"""hamok restore on real nodes."""
import contextlib
import gzip
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import threading
import time

import pytest

from harness import build, nodes, rdb, scope, web
from harness.admin import PROGRAM, Admin, SetUp
from harness.checks import check, expect
from harness.connection import Connection
from harness.memory_limits import exhaust, fill, limited
from harness.nodes import RedisServer
from harness.slow_link import SlowLink
from harness.waits import await_fact

KEYS = 1500
BACKUP = "backup-20231114T221320Z-250-1a2b3c4d"
MODULE_ADVICE = "hamok set enabled-modules none"
PAUSE, FIRST_PIECE, SECOND_PIECE = ("PAUSE", 1), ("DATA", 1), ("DATA", 2)  # requests


def dump_of_redis(script, *arguments):
    path = pathlib.Path(scope.directory(), "dump.rdb")
    with RedisServer() as redis, Connection(redis) as client:
        client.do("EVAL", script, 0, *arguments)
        client.ask("SAVE")
        shutil.copy(os.path.join(redis.directory, "dump.rdb"), path)
    return path


@pytest.fixture(scope="module", name="dump")
def three_pieces():
    return dump_of_redis(f"for i = 1, {KEYS} do redis.call('set', i, ARGV[1]) end", os.urandom(800))


@pytest.fixture(name="node")
def single_node():
    with web.cluster(build.SERVER, 1, ["--raft-history", "1h", "--admin-socket", "yes"]) as (node,):
        node.do("SET", "old", 1)
        yield node


def expect_run(done, status, *parts):
    check(done.returncode == status and all(part in done.stdout + done.stderr for part in parts), (parts, done))
    return done


def safety_backups(admin):
    return sorted(pathlib.Path(admin.directory).glob("hamok-restore/backup-*Z-*/dump.rdb"))


def await_state(node, state):
    await_fact(lambda: f"restore_state:{state}".encode() in node.ask("INFO persistence"), f"the state is {state}")


@contextlib.contextmanager
def reading(node):
    """Checks that DBSIZE counts only the old key or all new keys."""
    seen, stop = set(), threading.Event()

    def read():
        with Connection(node) as client:
            while not stop.wait(0.005):
                seen.add(client.ask("DBSIZE"))
    thread = threading.Thread(target=read)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    check(seen and all(reply in (1, KEYS) or str(reply).startswith("-") for reply in seen), seen)


@pytest.mark.smoke
def test_restore_and_undo(node, dump):
    admin = Admin.of([node])
    expect_run(admin.run("restore", dump), 1, f"has {KEYS} keys", "from Redis 7.", "The cluster's 1 keys will be",
               "--yes")
    expect(os.listdir(admin.directory), [], "the files after a refusal")
    expect_run(admin.run("restore", "-", "--yes", stdin=dump.read_bytes()), 0, "To undo it", MODULE_ADVICE)
    (safety,) = safety_backups(admin)
    expect((node.do("DBSIZE"), safety.stat().st_mode & 0o777, len(os.listdir(safety.parents[1]))), (KEYS, 0o600, 1),
           "the keys, the safety backup's mode, and the files that are left")
    local = Admin("--socket", node.directory + "/admin.sock")
    undone = expect_run(local.run("restore", safety.parent, "--yes"), 0, "has 1 keys", "from this cluster",
                        "seconds old", f"at least {KEYS - 1} keys will be lost")
    check("raft-history" not in undone.stdout, "a node with a history needs no hold")
    expect(node.do("KEYS", "*"), ["old"], "the earlier data")
    node.do("CONFIG", "SET", "enabled-modules", "none")
    for done in (undone, expect_run(admin.run("restore", dump, "--yes"), 0)):
        check(MODULE_ADVICE not in done.stdout + done.stderr, "our own backup, or no modules: no advice")


def test_only_the_users_and_feeds_that_the_cluster_lacks_are_named(node):
    for name in ("kept", "gone"):
        node.do("ACL", "SETUSER", name)
        node.do("RAFT", "FEED", "CREATE", name, "MATCH", "none", "MAXLEN", 1)
    node.do("SAVE")
    node.do("ACL", "DELUSER", "gone")
    node.do("RAFT", "FEED", "DROP", "gone")
    done = expect_run(Admin.of([node]).run("restore", os.path.join(node.directory, "dump.rdb")), 1, "--yes")
    expect(re.findall(r"(\w+) of the file are not restored: (.*)", done.stdout), [("users", "gone"), ("feeds", "gone")],
           "the names")


def test_refusals(node, dump):
    admin, data = Admin.of([node]), dump.read_bytes()
    for name, content, argument, text in (
            ("cut.rdb", data[:-20], "cut.rdb", "truncated"), ("a.gz", gzip.compress(b"REDIS"), "a.gz", "zcat"),
            ("log", b"*1\r\n$5\r\nMULTI\r\n", "log", "redis-cli --rdb"), ("x", b"", "y", "No such file"),
            ("redis/appendonlydir/x", b"", "redis", "has an AOF"),
            (f"all/{BACKUP}/dump.rdb", data, "all", f"hamok restore all/{BACKUP}"), ("x", b"", "-", "empty")):
        path = pathlib.Path(admin.directory, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        expect_run(admin.run("restore", argument, "--yes"), 1, text)
    expect_run(admin.run("restore", dump, "--yes", "--safety-dir", "x"), 1, "--safety-dir")
    expect_run(admin.run("restore", dump, "--yes", "-n", "1"), 2, "replaces all databases")
    expect_run(admin.run("restore", dump, "--before-flush"), 2, "either a file")
    expect_run(admin.run("restore", "--before-flush", "--yes"), 1, "has no FLUSHALL")
    for rule, text in (("-flushall", "NOPERM"), ("-sync", "safety backup has failed")):
        node.do("ACL", "SETUSER", "ann", "on", "nopass", "~*", "+@all", rule)
        expect_run(admin.run("restore", dump, "--yes", "--user", "ann"), 1, text, "nothing was changed")
    expect([node.do("INCR", "old"), safety_backups(admin)], [2, []], "the data and the safety backups")
    with RedisServer() as redis:
        node.do("FLUSHALL")
        expect(node.do("REPLICAOF", *redis.address), "+OK", "REPLICAOF")
        expect_run(admin.run("restore", dump, "--yes"), 1, "follows a Redis", "hamok cut-over --url")


def test_one_group_in_cluster_mode(dump):
    with nodes.Cluster(build.SERVER, 1, ["--cluster-enabled", "yes"]) as (node,):
        admin = Admin.of([node])
        expect_run(admin.run("restore", dump, "--yes"), 0)
        expect(node.do("DBSIZE"), KEYS, "the keys")
        expect_run(admin.run("restore", *pathlib.Path(admin.directory).glob("hamok-restore/*"), "--yes"), 0)
        expect(node.do("DBSIZE"), 0, "the earlier data")


def test_file_changes_during_the_question(node):
    admin, path = Admin.of([node]), pathlib.Path(node.directory, "dump.rdb")
    node.do("SAVE")
    shown = path.read_bytes()

    def save():
        node.do("SET", "new", 1)
        node.do("SAVE")
        return "y"

    def overwrite():
        path.write_bytes(shown)
        return "y"
    status, screen = admin.converse(["restore", str(path)], ("[y/N]", save))
    expect([status, node.do("KEYS", "*")], [0, ["old"]], f"the file that was shown: {screen}")
    node.do("SET", "newest", 1)
    status, screen = admin.converse(["restore", str(path)], ("[y/N]", overwrite))
    check(status == 1 and "has changed since it was checked" in screen and "paused" not in screen, screen)
    expect(sorted(node.do("KEYS", "*")), ["newest", "old"], "the data")


def test_file_of_another_cluster(node):
    with nodes.Cluster(build.SERVER, 1) as (other,):
        admin = Admin.of([other])
        other.do("SET", "other", 1)
        expect_run(admin.run("backup", "all"), 0)
        (backup,) = pathlib.Path(admin.directory).glob("all/backup-*")
        export = subprocess.run([PROGRAM, "restore", "--until", str(time.time() + 1), "--stdout", "--data-dir",
                                 other.directory], capture_output=True, check=True).stdout
    expect_run(Admin.of([node]).run("restore", backup), 1, "another cluster", f":{other.address[1]}")
    expect_run(Admin.of([node]).run("restore", "-", stdin=export), 1, "another cluster")


def test_client_limits(node):
    path = dump_of_redis("for i = 1, 8000 do redis.call('set', i, ARGV[1]) end", os.urandom(800))
    node.do("CONFIG", "SET", "maxmemory-clients", "256kb", "client-query-buffer-limit", "1mb",
            "proto-max-bulk-len", "1mb")
    check("Starting again" not in expect_run(Admin.of([node]).run("restore", path, "--yes"), 0).stdout, "one attempt")
    expect(node.do("DBSIZE"), 8000, "the keys")


def test_earlier_flush_without_a_history():
    with nodes.Cluster(build.SERVER, 1, ["--raft-log-retain", "0"]) as (node,):
        admin, data = Admin.of([node]), pathlib.Path(scope.directory(), "my data")
        data.symlink_to(node.directory)
        node.do("SET", "first", 1)
        while os.path.exists(data / "log-0000000001"):  # It would lead to both flushes without any snapshot.
            node.do("PERSIST", "x" * 500000)
            node.do("SAVE")
        for command in ("SET second 1", "FLUSHALL", "SET third 1", "FLUSHALL"):
            node.do(*command.split())
        export = subprocess.run([PROGRAM, "restore", "--before-flush", "--stdout", "--data-dir", data],
                                capture_output=True, check=True)
        done = expect_run(admin.run("restore", "-", "--yes", "--safety-dir", "my backups", stdin=export.stdout), 0,
                          "from this cluster", "in raft-history until 2")
        expect(node.do("KEYS", "*"), ["third"], "the data before the last flush")
        node.do("SAVE")
        node.kill()
        node.start()
        nodes.await_ok(node, "SET later 1")
        _, *words = shlex.split(re.search("prints: (.*)", export.stderr.decode())[1])
        listed = subprocess.run([build.SERVER, *words], capture_output=True, text=True, check=True).stdout
        expect_run(admin.run("restore", "--before", re.search(r"(\S+)  FLUSHALL removed 2", listed)[1], "--yes"), 0)
        expect(sorted(node.do("KEYS", "*")), ["first", "second"], "the data before the first flush")
        undo = shlex.split(re.search("To undo it, run: hamok (.*)", done.stdout)[1])
        subprocess.run([PROGRAM, *undo, "--yes"], cwd=admin.directory, env=admin.environment, check=True)
        expect(node.do("DBSIZE"), 0, "the data of the first safety backup")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_killed_before_each_request(node, dump):
    admin, rounds = Admin.of([node]), 0
    with reading(node):
        for rounds in admin.interruptions("restore", dump, "--yes"):
            expect_run(admin.run("restore", dump, "--yes"), 0)
            expect(node.do("DBSIZE"), KEYS, f"the keys after a kill before request {rounds}")
            check(f"round {rounds - 1}.".encode() in safety_backups(admin)[-1].read_bytes() or rounds == 1,
                  "the newest safety backup has the earlier data")
            node.do("EVAL", "redis.call('flushall') redis.call('set', 'old', ARGV[1])", 0, f"round {rounds}.")
    expect((rounds, node.do("DBSIZE")), (16, KEYS), "the requests, and the uninterrupted run")


@pytest.mark.no_sanitizers
def test_ctrl_c(node, dump):
    admin = Admin.of([node])

    def interrupt(request, state):
        def press(program):
            await_state(node, state)
            program.send_signal(signal.SIGINT)
        return admin.run_paused(request, press, "restore", dump, "--yes")
    expect_run(interrupt(PAUSE, "none"), -signal.SIGINT, "nothing was changed")
    done = interrupt(SECOND_PIECE, "loading")
    (safety,) = safety_backups(admin)
    expect_run(done, -signal.SIGINT, f"-LOADING until you run: hamok restore {dump}", safety.parent.name)
    await_state(node, "incomplete")
    expect_run(admin.run("status"), 2, "has not finished", ": hamok restore FILE --url")
    await_fact(lambda: web.status(node)["health"].get("command") == "hamok restore FILE", "the page names it too")
    check("source" not in web.status(node), "the page shows no followed Redis")
    expect_run(admin.run("restore", safety, "--yes"), 0)
    expect([node.do("KEYS", "*"), safety_backups(admin)], [["old"], [safety]], "the data and the safety backups")


def test_slow_safety_backup(node, dump):
    port = nodes.free_port([])
    SlowLink(port, node.address[1], rate=1_000_000)
    node.do("SET", "three seconds", os.urandom(1_500_000).hex())
    node.do("CONFIG", "SET", "repl-timeout", 2)
    admin = Admin("--url", f"redis://127.0.0.1:{port}")
    expect_run(admin.run("restore", dump, "--yes"), 0)
    expect(len(safety_backups(admin)), 1, "the attempts")


@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.parametrize("request_number", [("SYNC", 1), FIRST_PIECE, SECOND_PIECE], ids=str)
def test_leader_is_killed(dump, request_number):
    with nodes.Cluster(build.SERVER, 3, nodes.CALM) as members:
        leader, follower = members.leader(), members.follower()
        leader.do("SET", "old", 1)

        def kill(_):
            await_state(follower, "paused" if request_number[0] == "SYNC" else "loading")
            leader.kill()
        admin = Admin.of([leader])
        with reading(follower):
            expect_run(admin.run_paused(request_number, kill, "restore", dump, "--yes"), 0, "Starting again")
        expect(follower.do("DBSIZE"), KEYS, "the keys")
        expect({b"\3old" in path.read_bytes() for path in safety_backups(admin)}, {True}, "the safety backups")


@pytest.mark.no_sanitizers
def test_file_is_overwritten_while_it_is_sent(node, dump):
    admin, data = Admin.of([node]), dump.read_bytes()
    path = pathlib.Path(shutil.copy(dump, admin.directory))
    with reading(node):
        def overwrite(_):
            await_state(node, "loading")
            path.write_bytes(data[:-1] + bytes([data[-1] ^ 1]))
        done = admin.run_paused(SECOND_PIECE, overwrite, "restore", path, "--yes")
    expect_run(done, 1, "the earlier data is back", "has changed since it was checked")
    expect([node.do("KEYS", "*"), node.do("INCR", "old")], [["old"], 2], "the data")


@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.parametrize("megabytes, text", [(100, "of memory, and 127.0.0.1 has 64 MB"), (45, "earlier data is back")])
def test_oversized_file(megabytes, text):
    path = dump_of_redis(f"for i = 1, {megabytes * 8} do redis.call('setrange', i, 130000, 'x') end")
    with limited("rlimit", [64]) as (node,):
        node.do("SET", "old", 1)
        expect_run(Admin.of([node]).run("restore", path, "--yes"), 1, text)
        expect([node.do("KEYS", "*"), node.do("INCR", "old")], [["old"], 2], "the data")


@pytest.mark.no_sanitizers
@pytest.mark.no_emulator
def test_data_that_could_not_be_put_back(dump):
    """Scripts fill a node further than a restore can."""
    with limited("rlimit", [64]) as (node,):
        admin, client, value = Admin.of([node]), Connection(node), os.urandom(10000)
        fill(client, lambda number: ["SET", number, value], 20)
        exhaust(client, "list")
        keys = client.ask("DBSIZE")
        client.ask("SAVE")
        expect_run(admin.run("restore", os.path.join(node.directory, "dump.rdb"), "--yes"), 1, "may not fit again")
        expect([client.ask("DBSIZE"), client.info("restore_state")], [keys, "none"], "the data")
        expect_run(admin.run("restore", dump, "--yes"), 0)
        expect(client.ask("DBSIZE"), KEYS, "the data of a small file")


def test_refusal_names_the_exported_file(node):
    """A safety backup can remove the log that the file was exported from."""
    admin = Admin.of([node])
    node.do("ACL", "SETUSER", "ann", "on", "nopass", "~*", "+@all", "-sync")
    node.do("FLUSHALL")
    refusal = admin.run("restore", "--before-flush", "--yes", "--user", "ann")
    expect_run(refusal, 1, "safety backup has failed")
    node.do("SAVE")
    expect_run(admin.run("restore", re.search(r"Then run: hamok restore (\S+)", refusal.stderr)[1], "--yes"), 0)
    expect(node.do("KEYS", "*"), ["old"], "the data")


def test_history(node):
    admin = Admin.of([node])
    moment = time.time() + 0.2  # The cluster's clock may be 100 ms off.
    await_fact(lambda: time.time() > moment + 0.2, "the moment has passed")
    for command in ("SET later 1", "FLUSHALL", "FLUSHALL", "SET after 1"):
        node.do(*command.split())
    for text in ("FLUSHALL removed 2 keys", "A restore came after it"):
        expect_run(admin.run("restore", "--before-flush", "--yes"), 0, text)
        expect(sorted(node.do("KEYS", "*")), ["later", "old"], "the keys before the flush")
    expect_run(admin.run("restore", "--until", f"{moment:.3f}", "--yes"), 0)
    expect(node.do("KEYS", "*"), ["old"], "the keys at that time")
    for more in (["--yes"], ["--stdout", "--data-dir", node.directory]):
        expect_run(admin.run("restore", "--until", int(time.time()) + 3600, *more), 1, "in the future")
    expect_run(admin.run("restore", "--until", int(time.time()) + 1, "--yes"), 0)
    huge = pathlib.Path(admin.directory, "snapshot.rdb")
    huge.touch()
    os.truncate(huge, 1 << 42)
    expect_run(admin.run("restore", "--before-flush", "--data-dir", admin.directory), 1, "MB are free")


def mount(*arguments):
    subprocess.run(["mount", *arguments], check=True)


@pytest.mark.isolated
def test_undo_on_a_setup():
    """With TLS and a witness. A shell in an empty directory stands for ssh, on a private /var/lib and /data."""
    setup = SetUp("a.example", "b.example", "--witness", "c.example")
    for path in filter(os.path.isdir, ("/var/lib", "/data")):
        mount("-t", "tmpfs", "tmpfs", path)
    os.mkdir("/var/lib/hamok")
    data = {host: os.path.dirname(node.command[1]) + "/data" for host, node in setup.nodes.items()}
    mount("--bind", data["a.example"], "/var/lib/hamok")
    for command in ("SET old 1", "FLUSHALL", "DBSIZE"):
        setup.run("cli", "-h", "a.example", *command.split())

    def shell(command, directory):
        ssh = f'ssh() {{ shift; cd {scope.directory()}; "$@"; }}; '
        return subprocess.run(["bash", "-c", ssh + command], cwd=directory, capture_output=True, text=True, check=False,
                              env={**setup.environment, "PATH": f"{os.path.dirname(PROGRAM)}:{os.environ['PATH']}"})
    refusal = expect_run(shell("hamok restore --before-flush", scope.directory()), 1, "no set-up directory",
                         "add --url")
    pipe = re.search("run: (ssh .*)", refusal.stderr)[1]
    expect_run(shell(pipe + " --yes", os.path.dirname(setup.path)), 0, "removed 1 keys")
    expect(setup.run("cli", "-h", "b.example", "GET", "old").stdout, "1\n", "the data")
    setup.await_health("healthy")
    for path in data.values():
        mount("-t", "tmpfs", "tmpfs", path)
        pathlib.Path(path, "node").write_text("cluster 0123\n", encoding="utf-8")
    expect_run(setup.run("restore", "--until", "17"), 1, ".example hamok restore --until 17 --stdout | hamok restore -")


def test_newer_versions(node, directory):
    admin, path = Admin.of([node]), directory / "newer.rdb"
    data = dump_of_redis("redis.call('set', 'new', 1)").read_bytes()
    path.write_bytes(rdb.file_as_version(data, 16))
    expect_run(admin.run("restore", path, "--yes"), 1, "set rdb-version-check relaxed")
    expect(node.do("KEYS", "*"), ["old"], "the keys after a refusal")
    path.write_bytes(rdb.file_as_version(data, 15))
    expect_run(admin.run("restore", path, "--yes"), 0, "has 1 keys")
    expect(node.do("KEYS", "*"), ["new"], "the restored keys")
