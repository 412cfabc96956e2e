"""hamok shard add and hamok shard remove."""
import contextlib
import glob
import os
import pathlib
import shutil
import subprocess

import pytest

from harness import all_types, build, nodes, scope, shards
from harness.admin import PROGRAM, Admin, SetUp
from harness.admin_steps import accepted, refuse, start, succeed, values
from harness.checks import check, expect
from harness.config_files import use_file, with_files
from harness.connection import Connection
from harness.memory_limits import pipeline
from harness.waits import await_fact, wait_until
from versions.old_releases import use_release

pytestmark = pytest.mark.no_sanitizers

SECRET = f"raft-secret {shards.SECRET}"
FAST = ["--cluster-migration-pace", "100"]
KEYS = {f"key:{number}": str(number) for number in range(50)}
LOW, HIGH = (shards.tag_in(*slots) for slots in shards.even_ranges(2))


def name(*members):
    return ",".join("%s:%d" % node.address for node in members)


def do(node, *words, password="word"):
    with Connection(node) as client:
        client.do("AUTH", password)
        return client.do(*words)


def read_keys(node, **login):
    return {key: do(node, "GET", key, **login) for key in KEYS}


@contextlib.contextmanager
def adding(admin, *words):
    """The block runs once the command waits for the new nodes."""
    with subprocess.Popen([PROGRAM, *admin.target, "shard", "add", *words], cwd=admin.directory, text=True,
                          env=admin.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          start_new_session=True) as process:
        try:
            lines = []
            for line in process.stdout:
                lines.append(line)
                if "Waiting for" in line:
                    break
            check(process.poll() is None, lines)
            yield
            lines.append(process.stdout.read())
            check(process.wait() == 0, "".join(lines))
        finally:
            process.kill()


def prepared_node(admin):
    """A node that can start once the command has written its file."""
    port = nodes.free_port([])
    node = nodes.Node(build.SERVER, port, os.path.join(scope.directory(), "data"), [])
    node.config = pathlib.Path(admin.directory, f"hamok-127.0.0.1-{port}.conf")
    node.command.insert(1, str(node.config))
    scope.on_exit(node.kill)
    return node


def check_precheck(admin, first, new):
    """The guards of the first addition change nothing, and --yes waives none."""
    text, words = first.config.read_text(), ("shard", "add", name(new), "--yes")
    refuse(admin, "Start a precheck", *words[:-1])
    refuse(admin, "has only just started", *words)
    do(first, "RAFT", "FEED", "CREATE", "feed", "MATCH", "none", "MAXLEN", 9)
    refuse(admin, "has a change feed", *words)
    do(first, "RAFT", "FEED", "DROP", "feed")
    do(first, "SUNION", "a", "b")
    done = admin.run(*words)
    check('command=sunion,reason=crossslot,count=1,key="a"' in done.stdout and done.returncode == 1, done)
    reset = done.stderr.partition("count again: hamok")[2]
    subprocess.run(PROGRAM + reset, shell=True, check=True, env=admin.environment)
    do(first, "EXISTS", "a", "b")
    refuse(admin, "standalone-split yes", *words)
    status, screen = admin.converse(words[:-1], ("Split them", "y"), ("all their work", "n"))
    check(status == 1 and "command=exists" in screen, screen)
    expect((first.config.read_text(), new.config.exists()), (text, False), "the files")


@pytest.mark.smoke
def test_first_addition_and_removal():
    (first,) = with_files(1, FAST, lines=[SECRET, "requirepass word"]).nodes
    start([first])
    admin = Admin.of([first], REDISCLI_AUTH="word")
    second = prepared_node(admin)
    with Connection(first) as application:
        application.do("AUTH", "word")
        pipeline(application, [["SET", *pair] for pair in KEYS.items()])
        check_precheck(admin, first, second)
        status, screen = admin.converse(
            ("shard", "add", name(second)), ("Split them", "y"), ("all their work", "y"),
            ("Waiting for", lambda: second.start() or ""))
        check(status == 0 and "The cluster has 2 shards" in screen, screen)
        expect(application.do("MGET", *KEYS), list(KEYS.values()), "a connection from before")
    check("slots=8192" in do(second, "INFO", "cluster").partition("own_shard")[2][:60], "half of the slots")
    check("Moved" not in succeed(admin, "shard", "add", name(second)), "a repetition")
    check(second.do("GET", "key:1").startswith("-NOAUTH"), "the new shard has the password")

    do(first, "CONFIG", "SET", "requirepass", "newer")
    start([first, second])
    expect(accepted(second, "default", "word", "newer"), ["newer"], "the passwords after a restart")
    expect(read_keys(second, password="newer"), KEYS, "a standalone client after a restart")

    admin = Admin.of([first], REDISCLI_AUTH="newer")
    refuse(admin, "still serves", "shard", "remove", name(first), "--lost", "--yes")
    refuse(admin, "no shard would remain", "shard", "remove", name(first, second), "--yes")
    refuse(admin, "belongs to no shard", "shard", "remove", "127.0.0.1:1", "--yes")
    refuse(admin, "Move all keys", "shard", "remove", name(first))
    # It has slot 0, and is the only node of the URL.
    check(admin.run_killed(("SET", 1), "shard", "remove", name(first), "--yes"), "it is killed after the drain")
    check("cluster-enabled no" in succeed(admin, "shard", "remove", name(first), "--yes"), "the way to a plain group")
    first.kill()
    check(name(first) not in second.config.read_text(), second.config.read_text())
    succeed(Admin.of([second], REDISCLI_AUTH="newer"), "set", "cluster-enabled", "no")
    start([second])
    expect((do(second, "RENAME", "key:1", "key:1", password="newer"), do(second, "DBSIZE", password="newer")),
           ("+OK", len(KEYS)), "the plain group")


def test_running_group():
    (first,), (second,), (old,) = (with_files(1, FAST, lines=[SECRET, *more]).nodes
                                   for more in (["requirepass word", "cluster-enabled yes"], [], []))
    use_release(old, 24)
    start([first, second, old])
    admin, text = Admin.of([first], REDISCLI_AUTH="word"), first.config.read_text()
    words = "shard", "add", name(second), "--no-rebalance"
    refuse(admin, "does not run 0.25", "shard", "add", name(old))
    refuse(Admin.of([old]), "does not run 0.25", *words)
    refuse(admin, "member of another shard", "shard", "add", name(first))
    refuse(admin, "has no password", *words)
    second.do("CONFIG", "SET", "requirepass", "other")
    refuse(admin, "cannot be asked", *words)
    do(second, "CONFIG", "SET", "requirepass", "word", password="other")
    for fault, make, undo in (
            ("has keys", "SET k v", "DEL k"),
            ("has a search index", "FT.CREATE i SCHEMA t TEXT", "FT.DROPINDEX i"),
            ("has a change feed", "RAFT FEED CREATE feed MATCH none MAXLEN 9", "RAFT FEED DROP feed"),
            ("follows a Redis", f"REPLICAOF 127.0.0.1 {nodes.free_port([])}", "REPLICAOF NO ONE FORCE")):
        expect(do(second, *make.split()), "+OK", make)
        refuse(admin, fault, *words)
        check(not shards.is_error(do(second, *undo.split())), undo)
    expect(first.config.read_text(), text, "the cluster's file")
    succeed(admin, *words)
    expect([do(node, "CONFIG", "GET", "cluster-meet")[1] for node in (first, second)], [name(first, second)] * 2,
           "cluster-meet")
    check("cluster_slots_owned:0" in do(second, "INFO", "cluster"), "no slot has moved")
    check(do(second, "GET", "k").startswith("-MOVED"), "cluster clients keep their port")


@pytest.mark.isolated
def test_setup_with_a_witness():
    admin = SetUp("a.example")
    succeed(admin, "set", "cluster-migration-pace", "100", "cluster-precheck", "yes")
    succeed(admin, "cli", stdin="".join(f"SET {key} {value}\n" for key, value in KEYS.items()))
    with adding(admin, "b.example,c.example", "--witness", "d.example", "--yes"):
        succeed(admin, "cli", "ACL", "SETUSER", "app", "resetpass", ">newer")
        for host in "bcd":
            admin.start(f"{host}.example")
    admin.await_health("healthy")
    revoked = pathlib.Path(admin.path, "app-password").read_text().strip()
    expect([succeed(admin, "cli", "-h", "b.example", stdin=f"AUTH app {word}\n")[:2] for word in (revoked, "newer")],
           ["WR", "OK"], "the logins")
    succeed(admin, "shard", "remove", "d.example", "--yes")
    expect(sorted(os.listdir(f"{admin.path}/removed_machines")), [f"{host}.example.1" for host in "bcd"], "the folders")
    check("b.example" not in pathlib.Path(admin.path, "a.example/hamok.conf").read_text(), "cluster-meet in the set-up")
    expect(succeed(admin, "cli", "DBSIZE"), f"{len(KEYS)}\n", "the keys")


def sharded(sizes, *lines):
    """Groups with files and a standalone `port`, whose slots are spread."""
    cluster = shards.Shards(build.SERVER, sizes, FAST, spread=True)
    for node in (node for group in cluster.groups for node in group):
        use_file(node, *lines)
    return cluster


def lose(group):
    for node in group:
        node.kill()
        shutil.rmtree(node.directory)


def back_up(admin):
    directory = scope.directory()
    succeed(admin, "backup", directory)
    return glob.glob(f"{directory}/backup-*")[0]


ODD_KEYS = [f"{LOW}{'x' * 20000}", *(key for key in map(str, range(-200, 70000, 997)) if shards.key_slot(key) < 8000)]


def fill_low_slots(node):
    all_types.create(node, range(1, 5), LOW)
    with Connection(node) as client:
        pipeline(client, [["SET", key, 1, "EXAT", 33177117420] for key in ODD_KEYS]
                 + [["TS.CREATE", f"{LOW}{key}"] for key in ("raw", "sum")]
                 + [["TS.CREATERULE", f"{LOW}raw", f"{LOW}sum", "AGGREGATION", "sum", 10],
                    ["HSETEX", f"{LOW}relative", "EX", 9000, "FIELDS", 1, "f", 1],
                    ["XADD", f"{LOW}once", "IDMP", "producer", "message", "*", "f", 1], ["SELECT", 3],
                    ["RPUSH", "jobs", "a", "b"]])


def test_lost_shard_from_a_backup():
    """The lost shard has slot 0 and a database above 0, and has got slots since the backup."""
    with sharded([1, 1]) as (lost, kept):
        (node,), admin = kept, Admin.of(kept)
        succeed(admin, "set", "port-mode", "standalone")
        fill_low_slots(lost[0])
        moved = shards.tag_in(16000, 16383)
        expect([node.do("SET", key, "old") for key in (HIGH, moved)], ["+OK"] * 2, "the other shard's keys")
        earlier = back_up(admin)
        node.do("DEL", ODD_KEYS[0])
        backup, contents = back_up(admin), all_types.contents(node)
        slot = shards.key_slot(moved)
        node.do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", lost[0].do("CLUSTER", "MYSHARDID"))
        await_fact(lambda: "slots=8193" in node.do("INFO", "cluster"), "the slot has moved")
        node.do("SET", HIGH, "new")
        lose(lost)

        words = "shard", "remove", name(*lost), "--lost", "--from"
        refuse(admin, "is down", *words[:3], "--yes")
        refuse(admin, "cannot read the slots", *words, f"{backup}/shard-0.rdb", "--yes")
        refuse(admin, "Give up the shard", *words, backup)
        check("cluster_shards:2" in node.do("INFO", "cluster"), "nothing has changed")
        check(admin.run_killed(("ADDSLOTSRANGE", 1), *words, earlier, "--yes"), "it is killed after the load")
        with Connection(node) as client:
            for reply in pipeline(client, [["GET", moved], ["KEYS", "*"]]):
                check(shards.is_error(reply, "-CLUSTERDOWN"), reply)
        succeed(admin, *words, backup, "--yes")
        expect(node.do("SET", HIGH, "old", "GET"), "new", "a newer write of the other shard")
        expect(all_types.contents(node), contents, "the keys of the second backup, and no others")
        node.do("XADD", f"{LOW}once", "IDMP", "producer", "message", "*", "f", 1)
        expect(node.do("XLEN", f"{LOW}once"), 1, "a stream that remembers its producers")
        check(8000 < node.do("HTTL", f"{LOW}relative", "FIELDS", 1, "f")[0] <= 9000, "the TTL of a field")
        expect(node.do("EXPIRETIME", ODD_KEYS[1]), 33177117420, "the expiry of a key")
        check(f"{LOW}sum" in str(node.do("TS.INFO", f"{LOW}raw")), "the compaction rule")


def leave_room(node, size):
    with Connection(node) as client:
        expect(client.do("CONFIG", "SET", "maxmemory", client.counted_memory() + size), "+OK", "maxmemory")


def fill_high_slots(node):
    """With 16 MB."""
    keys = [key for key in map(str, range(4000)) if shards.key_slot(key) > 8191][:1600]
    with Connection(node) as client:
        expect(pipeline(client, [["SET", key, "x" * 10000] for key in keys]), ["+OK"] * 1600, "the keys")


@pytest.mark.long
def test_removal_without_room():
    with sharded([1, 1]) as ((kept,), (leaving,)):
        admin, words = Admin.of([kept]), ("shard", "remove", name(leaving), "--yes")
        fill_high_slots(leaving)
        succeed(admin, "set", "maxmemory-policy", "allkeys-lru")
        leave_room(kept, 4000000)
        refuse(admin, "accept the loss with --evict", *words)
        expect(kept.do("DBSIZE") + leaving.do("DBSIZE"), 1600, "the keys after a refusal")
        check("has evicted" in succeed(admin, *words, "--evict"), "the report")
        check(0 < kept.do("DBSIZE") < 1600, "the keys that fit are left")


@pytest.mark.long
def test_lost_shard_without_room():
    with sharded([1, 1]) as ((kept,), (lost,)):
        admin = Admin.of([kept])
        fill_high_slots(lost)
        words = "shard", "remove", name(lost), "--lost", "--from", back_up(admin), "--yes"
        lose([lost])
        leave_room(kept, 4000000)
        refuse(admin, "raise maxmemory with CONFIG SET", *words)
        check("cluster_shards:2" in kept.do("INFO", "cluster"), "nothing has changed")
        expect(kept.do("CONFIG", "SET", "maxmemory", 0), "+OK", "the remedy")
        succeed(admin, *words)
        expect(kept.do("DBSIZE"), 1600, "the keys")


def test_lost_shard_without_a_backup():
    with sharded([1, 3]) as (kept, lost):
        (node,), admin = kept, Admin.of(kept)
        succeed(admin, "set", "port-mode", "standalone")
        expect([node.do("SET", key, 1) for key in (LOW, HIGH)], ["+OK"] * 2, "the keys")
        survivor = lost.follower()
        lose([other for other in lost if other is not survivor])
        words = "shard", "remove", name(survivor), "--lost", "--yes"
        await_fact(lambda: "reachable=0" in node.do("INFO", "cluster"), "the shard is down")
        refuse(admin, "hamok recover", *words)
        lose([survivor])
        succeed(admin, *words)
        expect([node.do("GET", key) for key in (LOW, HIGH)], ["1", None], "the keys")


@pytest.mark.long
def test_lost_shard_with_a_failover():
    with sharded([3, 1, 1]) as (kept, *lost):
        admin, keys = Admin.of(kept), [f"key:{number}" for number in range(9000)]
        succeed(admin, "set", "port-mode", "standalone")
        with Connection(kept[0]) as client:
            pipeline(client, [["SET", key, key] for key in keys])
        words = "--lost", "--from", back_up(admin), "--yes"
        for group in lost:
            lose(group)
        refuse(admin, "all lost shards at once", "shard", "remove", name(*lost[0]), *words)
        done = admin.run_paused(("RESTORE", 2500), lambda _: kept.kill_leader(), "shard", "remove",
                                name(*lost[0], *lost[1]), *words)
        check(done.returncode == 0, done)
        with Connection(kept.leader()) as client:
            expect(pipeline(client, [["GET", key] for key in keys]), keys, "the keys")


@pytest.mark.long
def test_interruptions():
    """Each command is killed before each of its requests, while a client works."""
    with with_files(3, FAST, lines=[SECRET, "cluster-precheck yes"]) as first, with_files(1, lines=[SECRET]) as second:
        admin, replies = Admin.of(first), []
        with shards.writing(first[0].address, replies):
            check(list(admin.interruptions("shard", "add", name(*second), "--yes")), "the additions")
            expect(values(first + second, "port-mode"), ["standalone"] * 4, "the ports")
            for _ in admin.interruptions("shard", "remove", name(*second), "--yes"):
                if name(*second) not in ",".join(values(first, "cluster-meet")):
                    break
        expect(replies, [count // 2 + 1 for count in range(len(replies))], "the client's replies")
        wait_until(lambda: "cluster_shards:1" in first[0].do("INFO", "cluster"), "one shard is left")


@pytest.mark.long
def test_addition_while_a_shard_is_lost():
    with sharded([1, 1]) as (lost, kept):
        admin = Admin.of(kept)
        lost[0].do("SET", LOW, 1)
        backup = back_up(admin)
        lose(lost)
        third = prepared_node(admin)
        with adding(admin, name(third), "--no-rebalance"):
            third.start()
        succeed(admin, "shard", "remove", name(*lost), "--lost", "--from", backup, "--yes")
        with shards.Client(kept) as client:
            expect(client.do("GET", LOW), "1", "the lost key")


@pytest.mark.long
def test_shard_lost_during_a_restore():
    with sharded([1, 1]) as (kept, lost):
        admin = Admin.of(kept)
        expect([kept[0].do("SET", LOW, 1), lost[0].do("SET", HIGH, 1)], ["+OK"] * 2, "the keys")
        backup = back_up(admin)
        check(admin.run_killed(("DATA", 2), "restore", backup, "--yes"), "it is killed")
        lose(lost)
        succeed(admin, "shard", "remove", name(*lost), "--lost", "--yes")
        succeed(admin, "restore", backup, "--yes")
        expect([kept[0].do("GET", key) for key in (LOW, HIGH)], ["1", "1"], "the restored keys")
