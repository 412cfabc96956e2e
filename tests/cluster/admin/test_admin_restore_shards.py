"""hamok restore with several shards."""
import contextlib
import itertools
import os
import pathlib
import re
import struct
import subprocess
import threading

import pytest

from harness import all_types, build, module_values, nodes, rdb, scope, shards
from harness.admin import PROGRAM, Admin, SetUp
from harness.checks import check, expect
from harness.connection import Connection
from harness.memory_limits import limited_shards
from harness.waits import await_fact

LIBRARY = "#!lua name=lib\nredis.register_function{function_name='one', callback=function() return 1 end}"
TAGS = [shards.tag_in(*slots) for slots in shards.even_ranges(2)]
# The requests to the first and the second shard. The second round of STATE follows the data.
STEPS = [("PAUSE", 2), ("BACKUP", 1), ("HOLD", 1), ("HOLD", 2), ("DELETE", 1), ("DELETE", 2), ("DATA", 2), ("DATA", 4),
         ("STATE", 3), ("RESUME", 1), ("RESUME", 2)]


def expect_run(done, status, *parts):
    check(done.returncode == status and all(part in done.stdout + done.stderr for part in parts), (parts, done))
    return done


def write_dump(generation, filling=(600_000, 600_000)):
    """For each shard, its first and its last key have the generation. The filling between them takes two pieces."""
    def entry(key, value):
        return b"\0" + b"".join(b"\x80" + struct.pack(">I", len(text)) + text for text in (key.encode(), value))
    path = pathlib.Path(scope.directory(), "dump.rdb")
    path.write_bytes(b"REDIS0010\xfe\0" + b"".join(
        entry(f"{tag}first", b"%d" % generation)
        + b"".join(entry(f"{tag}{offset}", os.urandom(100_000)) for offset in range(0, size, 100_000))
        + entry(f"{tag}last", b"%d" % generation) for tag, size in zip(TAGS, filling)) + b"\xff" + bytes(8))
    return path


def read_generations(client):
    return [client.do("GET", f"{tag}{name}") for tag in TAGS for name in ("first", "last")]


def expect_generation(groups, generation):
    with shards.Client(*groups) as client:
        expect(read_generations(client), [str(generation)] * 4, "the data")
        expect([client.do("SET", f"{tag}written", 1) for tag in TAGS], ["+OK"] * 2, "both shards take writes")


@contextlib.contextmanager
def reading(groups):
    """Asks every node in turn. No key may be missing, and no generation may follow a later one."""
    seen, stop = [], threading.Event()

    def read():
        turns = [(node, f"{tag}{name}") for name in ("first", "last") for members in zip(*groups)
                 for node, tag in zip(members, TAGS)]
        for node, key in itertools.takewhile(lambda _: not stop.wait(0.002), itertools.cycle(turns)):
            with contextlib.suppress(OSError), Connection(node) as client:
                seen.append(client.do("GET", key))
    thread = threading.Thread(target=read)
    thread.start()
    try:
        yield
        await_fact(lambda: not all(map(shards.is_error, seen)), "the reader has got data")
    finally:
        stop.set()
        thread.join()
    values = [value for value, _ in itertools.groupby(reply for reply in seen if not shards.is_error(reply))]
    check(None not in values and values == sorted(values, key=int), values)


def safety_backups(admin):
    return sorted(pathlib.Path(admin.directory).glob("hamok-restore/backup-*"))


def take_backup(admin, name):
    """A busy machine may make a shard miss its holds."""
    await_fact(lambda: admin.run("backup", name).returncode == 0, "a backup")
    return max(pathlib.Path(admin.directory, name).iterdir())


@contextlib.contextmanager
def filled(sizes, *options, **more):
    """Two shards with generation 0, and a way to them."""
    with shards.Shards(build.SERVER, sizes, [*nodes.CALM, *options], spread=True, **more) as groups:
        admin = Admin.of([node for group in groups for node in group])
        expect_run(admin.run("restore", write_dump(0), "--yes"), 0)
        yield groups, admin


@pytest.mark.smoke
def test_any_backup_fits_any_shards():
    """One group, two shards, those with other slots, and one group again. The shards are reached on a standalone
    port."""
    with nodes.Cluster(build.SERVER, 1) as (node,), \
            shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as groups:
        all_types.create(node, range(1, 5))
        node.do("FUNCTION", "LOAD", LIBRARY)
        node.do("EVAL", "redis.call('select', 3) redis.call('set', 'in 3', 1)", 0)
        contents, plain = all_types.contents(node), Admin.of([node])
        admin, client = Admin("--url", "redis://%s:%d" % groups[1][0].standalone), Connection(groups[1][0].standalone)
        client.do("SET", "old", 1)
        done = expect_run(admin.run("restore", take_backup(plain, "all"), "--yes"), 0, "from another cluster")
        expect([client.do("GET", "old"), *(group.do("FCALL", "one", 0) for group in groups)], [None, 1, 1], "the data")
        expect([path.name for path in pathlib.Path(admin.directory, "hamok-restore").iterdir()],
               [re.search(r"To undo it, run: hamok restore \S+/(\S+)", done.stdout)[1]], "the files that are left")
        backup = take_backup(admin, "all")
        shards.migrate(*groups, (1, 5000))
        shards.await_agreement(groups)
        expect_run(admin.run("restore", safety_backups(admin)[0], "--yes"), 0, "has 1 keys", "from this cluster")
        expect(client.do("KEYS", "*"), ["old"], "the earlier data")
        expect_run(admin.run("restore", backup, "--yes"), 0)
        node.do("FLUSHALL")
        node.do("FUNCTION", "FLUSH")
        expect_run(plain.run("restore", take_backup(admin, "later"), "--yes"), 0)
        expect(all_types.contents(node), contents, "the data after the round trip")


def test_dumps_of_other_servers():
    """A round trip through two shards gives the same data as a restore into one group."""
    with nodes.Cluster(build.SERVER, 1) as (node,), \
            shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as groups:
        plain, admin = Admin.of([node]), Admin.of(groups[0])
        for name in ("valkey-9.1/dump.rdb", "redis-8.8/dump.rdb", "redis-8.8/vector-set.rdb"):
            path = build.ROOT / "tests/data/servers" / name
            expect_run(plain.run("restore", path, "--yes"), 0)
            contents = all_types.contents(node)
            expect_run(admin.run("restore", "-", "--yes", stdin=path.read_bytes()), 0,
                       f"It comes from {name[:name.index('/')].title().replace('-', ' ')}")
            expect_run(plain.run("restore", take_backup(admin, name.replace("/", "-")), "--yes"), 0)
            expect(all_types.contents(node), contents, name)


def test_refusals():
    with filled([1, 1]) as (groups, admin), nodes.Cluster(build.SERVER, 1) as (node,):
        first, second = take_backup(admin, "first"), take_backup(admin, "second")
        data, other = (first / "shard-1.rdb").read_bytes(), (second / "shard-1.rdb").read_bytes()

        def refuse(path, text):
            expect_run(admin.run("restore", path, "--yes"), 1, text)
        for content, text in ((other, "of another backup"), (data[:-20], "truncated"),
                              (data[:-1] + bytes([data[-1] ^ 1]), "checksum")):
            (first / "shard-1.rdb").write_bytes(content)
            refuse(first, text)
        (first / "shard-1.rdb").unlink()
        refuse(first, "no file has slot 8192")
        refuse(first / "shard-0.rdb", "no file has slot 8192")
        expect_run(Admin.of([node]).run("restore", first, "--yes"), 1, "no file has slot 8192")
        (first / "manifest.txt").rename(first / "dump.rdb")
        refuse(first, "both a dump.rdb and files of shards")
        saved = os.path.join(node.directory, "dump.rdb")
        node.do("EVAL", "redis.call('select', 3) redis.call('set', 'a', 1)", 0)
        node.do("SAVE")
        refuse(saved, "databases above 0")
        module_values.create_index(Connection(node))
        node.do("SAVE")
        refuse(saved, "search indexes")
        newer = write_dump(1, (0, 0))
        newer.write_bytes(rdb.file_as_version(newer.read_bytes(), 16))
        refuse(newer, "set rdb-version-check relaxed")
        expect_generation(groups, 0)
        groups[1][0].kill()
        refuse(second, "hamok shard remove 127.0.0.1")
        expect([len(safety_backups(admin)), groups[0].do("SET", TAGS[0], 1)], [1, "+OK"], "nothing has changed")


@pytest.mark.no_sanitizers
def test_slots_move_before_the_pause():
    with filled([1, 1]) as (groups, admin):
        def move(_):
            shards.migrate(*groups, (8000, 8191))
            shards.await_agreement(groups)
        words = "restore", write_dump(1), "--yes"
        expect_run(admin.run_paused(("PAUSE", 1), move, *words), 1, "slots have moved", "nothing was changed")
        expect_generation(groups, 0)
        expect_run(admin.run(*words), 0)
        expect_generation(groups, 1)


@pytest.mark.no_sanitizers
def test_program_is_killed():
    """A repetition finishes the restore, and keeps the safety backup. After the last kill, that backup undoes it."""
    with filled([1, 1]) as (groups, admin):
        with reading(groups):
            for generation, request in enumerate(STEPS, 1):
                words = "restore", write_dump(generation), "--yes"
                check(admin.run_killed(request, *words), f"it is killed before {request}")
                with shards.Client(*groups) as client:
                    is_served = request == ("RESUME", 2) and client.do("SET", f"{TAGS[0]}kept", 1) == "+OK"
                    done = expect_run(admin.run(*words), 0)
                    expect(client.do("EXISTS", f"{TAGS[0]}kept"), int(is_served), "a write to the new data stays")
                expect_generation(groups, generation)
                if STEPS.index(request) > STEPS.index(("DATA", 2)):
                    check("Taking a safety backup" not in done.stdout, done)
        earlier = set(safety_backups(admin))
        check(admin.run_killed(("STATE", 3), "restore", write_dump(99), "--yes"), "it is killed")
        (safety,) = set(safety_backups(admin)) - earlier
        expect_run(admin.run("status"), 2, "hamok restore")
        expect_run(admin.run("restore", safety, "--yes"), 0)
        expect_generation(groups, len(STEPS))


@pytest.mark.no_sanitizers
@pytest.mark.parametrize("steps, victim, witnesses", [
    pytest.param([("DATA", 4), ("RESUME", 2)], 1, 1, id="short"),
    *(pytest.param(STEPS, victim, victim, marks=pytest.mark.long, id=f"shard{victim}") for victim in (0, 1))])
def test_leader_is_killed(steps, victim, witnesses):
    with filled([3, 3], witnesses=witnesses) as (groups, admin), reading(groups):
        for generation, request in enumerate(steps, 1):
            done = admin.run_paused(request, lambda _: groups[victim].kill_leader(), "restore", write_dump(generation),
                                    "--yes")
            expect_run(done, 0)
            groups[victim].restart()
            admin.await_health("healthy")
            expect_generation(groups, generation)


@pytest.mark.no_sanitizers
@pytest.mark.parametrize("request_number, victim", [
    (("DATA", 4), 0), *(pytest.param(request, victim, marks=pytest.mark.long)
                        for request in (("HOLD", 2), ("STATE", 3), ("RESUME", 2)) for victim in (0, 1))], ids=str)
def test_shard_is_lost(request_number, victim):
    with filled([1, 1]) as (groups, admin):
        lost, heir = groups[victim], groups[1 - victim]
        words, shard = ("restore", write_dump(1), "--yes"), lost.do("CLUSTER", "MYSHARDID")
        check(admin.run_killed(request_number, *words), "it is killed")
        lost[0].kill()
        expect_run(admin.run(*words), 1, "--lost")
        await_fact(lambda: heir.do("CLUSTER", "FORGET", shard, "FORCE") == "+OK", "the shard is forgotten")
        await_fact(lambda: Connection(heir[0]).info("cluster_slots_owned") == "16384", "the heir has its slots")
        expect_run(admin.run(*words), 0)
        expect_generation([heir], 1)


@pytest.mark.no_sanitizers
def test_history():
    """The command prints the steps. A shell function stands for ssh, and takes the shards in turn."""
    with filled([1, 1], "--raft-history", "1h", standalone=True) as (groups, admin):
        take_backup(admin, "all")
        groups[0].do("SET", f"{TAGS[0]}later", 1)
        expect(Connection(groups[0][0].standalone).do("FLUSHALL"), "+OK", "FLUSHALL")
        expect_run(admin.run("restore", "--before", "5:1"), 2, "only one of the shards")
        refusal = expect_run(admin.run("restore", "--before-flush"), 1, "its own history")
        script = (f"dirs=({groups[0][0].directory} {groups[1][0].directory}); "
                  'ssh() { shift; "$@" --data-dir "${dirs[n++]}"; }; ' + re.search("run: (.*)", refusal.stderr)[1])
        environment = {**admin.environment, "PATH": f"{os.path.dirname(PROGRAM)}:{os.environ['PATH']}"}
        expect_run(subprocess.run(["bash", "-c", script + " --yes"], cwd=admin.directory, capture_output=True,
                                  text=True, check=False, env=environment), 0)
        expect_generation(groups, 0)


@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.no_emulator
@pytest.mark.parametrize("megabytes, text", [(100, "of memory, and 127.0.0.1"), (45, "earlier data is back")])
def test_part_exceeds_a_shard(megabytes, text):
    """The first shard has both tags."""
    with limited_shards([64], [200]) as groups:
        admin = Admin.of(groups[0])
        expect_run(admin.run("restore", write_dump(0), "--yes"), 0)
        expect_run(admin.run("restore", write_dump(1, (megabytes << 20, 0)), "--yes"), 1, text)
        expect_generation(groups, 0)


@pytest.mark.isolated
def test_setup_with_tls_and_a_witness():
    setup = SetUp("--shard", "a.example,b.example", "--witness", "c.example", "--shard", "d.example")
    keys = [f"{tag}last" for tag in TAGS]
    for generation in (1, 2):
        expect_run(setup.run("restore", write_dump(generation), "--yes"), 0)
    expect_run(setup.run("restore", safety_backups(setup)[-1], "--yes"), 0, "from this cluster")
    expect([setup.run("cli", "-c", "GET", key).stdout for key in keys], ["1\n"] * 2, "the earlier data")
    setup.await_health("healthy")
