"""raft-history, and --export and --list on it: point-in-time restore."""
import concurrent.futures
import contextlib
import ctypes
import datetime
import os
import pathlib
import random
import re
import shlex
import shutil
import struct
import subprocess
import threading
import time

import pytest

from harness import admin, build, nodes, scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.examples import Section, check_step, run_in_terminal
from harness.nodes import RedisServer
from harness.waits import PATIENCE_SECONDS, await_fact
from versions import old_releases

pytestmark = pytest.mark.no_sanitizers

FILE = pathlib.Path("dump.rdb")
PAGE = "docs/operate/backup-and-restore.md"
WITH_HISTORY = ["--raft-history", "1h", "--raft-log-retain", "0"]
FILLER = random.randbytes(150000).hex()
MB = 1 << 20
CLONE_NEWNS = 0x20000


@pytest.fixture(autouse=True)
def working_directory(directory, monkeypatch):
    monkeypatch.chdir(directory)


def run(directory, *arguments):
    return subprocess.run([build.SERVER, "--dir", str(directory), *map(str, arguments)], capture_output=True,
                          text=True, check=False, timeout=PATIENCE_SECONDS)


def exported_keys(directory, *limit):
    """The number of keys, or the error."""
    result = run(directory, "--export", FILE, *limit)
    found = re.match(r"Exported (\d+) keys", result.stdout)
    return int(found[1]) if found else result.stderr


def listed(directory):
    """The option and the description of each line of --list."""
    result = run(directory, "--list")
    expect((result.returncode, result.stderr), (0, ""), "--list")
    return [(option.split(), text) for _, option, text in
            (line.split("  ") for line in result.stdout.splitlines() if "  " in line)]


def figure(client, name):
    return int(client.info(name))


def live_segments(node):
    return sorted(pathlib.Path(node.directory).glob("log-*[0-9]"))


def retained(directory, pattern="*"):
    return sorted(pathlib.Path(directory, "raft-history").glob(pattern))


def compact(node):
    """Writes until the present segment has left the live log. The keys stay as they are."""
    client = Connection(node)
    index = figure(client, "raft_current_index")
    while figure(client, "raft_first_index") <= index:
        client.do("PERSIST", FILLER)
        client.ask("RAFT SNAPSHOT")


def add_key(client, number):
    """Returns the index of the write."""
    expect(client.do("SET", f"key:{number}", number), "+OK", "SET")
    return figure(client, "raft_last_applied_index")


def restart(node):
    node.kill()
    node.start()
    await_fact(lambda: node.ask("DEL served") == b":0\r\n", "the node serves")
    return Connection(node)


@contextlib.contextmanager
def writing(node, command, count_max=100000, pause_seconds=0):
    """Sends command(1), command(2), ... one after the other. Yields the list of their replies."""
    replies, stop = [], threading.Event()

    def write():
        with contextlib.suppress(OSError):
            client = Connection(node)
            while not stop.wait(pause_seconds) and len(replies) < count_max:
                replies.append(client.do(*command(len(replies) + 1)))

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield replies
    finally:
        stop.set()
        thread.join()


class Manual:
    """Runs the manual's steps, with the nodes as machines a, b and c, and the test as systemd."""

    def __init__(self, cluster):
        self.machines = dict(zip("abc", cluster))
        self.samples = {}  # the manual's values in commands, and the real ones

    def execute(self, node, command):
        command = re.sub(r"^ssh \S+ |^s(?=cp )|root@a.example:", "", command)
        if command.startswith(("systemctl stop", "chown")):
            node.kill()
            return 0, ""
        if command.startswith("systemctl start"):
            node.start()
            if "--no-block" not in command:
                await_fact(lambda: node.ask("DEL served") == b":0\r\n", "the cluster serves")
            return 0, ""
        for text, real in {**self.samples, "/backup": os.getcwd(), "/var/lib/hamok": node.directory,
                           "hamok-server": shlex.quote(build.SERVER),
                           "hamok ": f"{admin.PROGRAM} --url redis://127.0.0.1:{node.address[1]} "}.items():
            command = re.sub(f"(?<![^ ]){re.escape(text)}", str(real), command)
        status, output = run_in_terminal(["bash", "-ec", command])
        if found := re.search(r"--before \S+", output):
            self.samples["--before 5312:7"] = found[0]
        for pattern, sample in ((r"\d+ keys", "20000 keys"), ("user default", "user admin"),
                                (re.escape(os.getcwd()), "/backup")):
            output = re.sub(pattern, sample, output)
        return status, output

    def follow(self, steps, machine=None):
        for step in steps:
            node = self.machines[machine or step.machine or "a"]
            check_step(step, lambda command, node=node: self.execute(node, command))


def send_together(node, *commands):
    """In one packet, so that they share a log entry."""
    client = Connection(node)
    client.socket.sendall("".join(f"{command}\r\n" for command in commands).encode())
    return [client.read() for _ in commands]


@pytest.mark.long
def test_manual(directory):
    """A FLUSHALL under load, followed by BGSAVE, is undone to the last write before it."""
    cluster = nodes.Cluster(build.SERVER, 3, ["--raft-log-retain", "0", "--raft-election-timeout", "1000"])
    for number, node in enumerate(cluster.nodes):
        (directory / f"{number}.conf").touch()
        node.command.insert(1, str(directory / f"{number}.conf"))
    with cluster as members:
        manual = Manual(members)
        manual.follow(Section(PAGE, "Turn on the history").steps())
        client = Connection(members[0])
        for command in ("SET greeting hello", "ACL SETUSER app on >secret ~* +get",
                        "CONFIG SET maxmemory-samples 9"):
            expect(client.ask(command), "+OK", command)
        with contextlib.ExitStack() as stack:
            counters = [stack.enter_context(writing(node, lambda _, n=n: ("INCR", f"counter:{n}"), pause_seconds=0.005))
                        for n, node in enumerate(members)]
            await_fact(lambda: all(len(replies) > 50 for replies in counters), "the load runs")
            compact(members[0])
            manual.samples["2023-11-14T22:13:20.250Z"] = datetime.datetime.now().astimezone().isoformat()
            send_together(members[1], "SET last before", "FLUSHALL", "SET last after")
            await_fact(lambda: all(replies.count(1) == 2 for replies in counters), "the load goes on")
            for node in members:
                saver = Connection(node)
                await_fact(lambda saver=saver: saver.ask("BGSAVE").startswith("+"), "BGSAVE")
            await_fact(lambda: all("Saved the snapshot" in node.log() for node in members), "the saves end")
            compact(members[0])
            manual.follow(Section(PAGE, "Restore to a given time").sessions()[-1])
            manual.follow(Section(PAGE, "Keep the writes after a FLUSHALL").steps())
        check(not manual.samples["--before 5312:7"].endswith(":0"), "the entry has an earlier write")
        stop, place, start = Section("docs/reference/backups.md", "Restore a cluster").sessions()
        for machine in "abc":
            manual.follow(stop, machine)
        manual.follow(place + start)
        await_fact(lambda: members[1].ask("DEL served") == b":0\r\n", "another node serves")
        client = Connection(members[1])
        expect(client.ask("GET last"), "before", "the last write before the FLUSHALL")
        for number, replies in enumerate(counters):
            numbers = [reply for reply in replies if isinstance(reply, int)]
            expect(client.ask(f"GET counter:{number}"), str(numbers[numbers.index(1, 1) - 1]),
                   "the last increment before the FLUSHALL")
        expect(client.ask("ACL USERS"), ["app", "default"], "the users")
        expect(client.ask("CONFIG GET maxmemory-samples")[1], "9", "the cluster's settings")


@pytest.mark.smoke
def test_list():
    with nodes.Cluster(build.SERVER, 1, WITH_HISTORY) as (node,):
        client = Connection(node)
        send_together(node, "MSET a 1 b 2", "SELECT 3", "SET c 3", "FLUSHDB", "SWAPDB 0 1", "SWAPDB 0 999",
                      "FLUSHALL NONSENSE", "WATCH w", "SET w 1", "MULTI", "FLUSHALL", "EXEC",
                      "MULTI", "SET d 4", "FLUSHALL", "EXEC", "SET e 5")
        client.do("EVAL", "if false then redis.call('flushall') end", 0)
        client.do("EVAL", "redis.call('set', 'f', 6) redis.call('flush' .. 'all')", 0)
        lines = listed(node.directory)[1:-1]
        expect([(text, exported_keys(node.directory, *option)) for option, text in lines],
               [("FLUSHDB of database 3 removed 1 keys (user default)", 3),
                ("SWAPDB 0 1 (user default)", 2),
                ("FLUSHALL removed 4 keys (in MULTI, user default)", 3),
                ("FLUSHALL removed 2 keys (in a script, user default)", 1)], "the commands that took effect")
        piped = subprocess.run([build.SERVER, "--dir", node.directory, "--export", "-", *lines[0][0]],
                               capture_output=True, check=False)
        check(piped.stdout.startswith(b"REDIS") and piped.stdout[-9] == 0xff
              and piped.stderr.startswith(b"Exported 3 keys"), f"standard output: {piped.stderr}")
        index = lines[0][0][1].split(":")[0]
        for text, limit in (("names no command", ("--before", f"{index}:999")),
                            ("after the last entry", ("--before", "99999:1")),
                            ("requires INDEX", ("--before", "0")),
                            ("not both", ("--before", index, "--until", 1)),
                            ("cannot be used", ("--list",)),
                            ("with a time zone", ("--until", "2023-11-14T22:13:20")),
                            ("outside this node's history", ("--until", "2023-11-14T22:13:20Z"))):
            check(text in str(exported_keys(node.directory, *limit)), f"{limit}: {text}")
        check("must be a duration" in client.ask("CONFIG SET raft-history 1week"), "a wrong duration")

        node.kill()  # as if between the link and the removal
        history, segment = pathlib.Path(node.directory, "raft-history"), live_segments(node)[0]
        history.mkdir()
        os.link(segment, history / segment.name)
        expect(exported_keys(node.directory, *lines[0][0]), 3, "a file with both names")
        restart(node)
        compact(node)
        expect(listed(node.directory)[1:-1], lines, "the same list from the retained files")


def test_limits_and_corruption():
    with nodes.Cluster(build.SERVER, 1, [*WITH_HISTORY, "--raft-history-max-size", "12mb"]) as (node,):
        client, indexes = Connection(node), []
        for number in range(3):
            indexes.append(add_key(client, number))
            compact(node)
        expect([exported_keys(node.directory, "--until-index", index) for index in indexes], [1, 2, 3],
               "every moment")
        snapshot = retained(node.directory, "snapshot-*")[0]
        contents, covered = snapshot.read_bytes(), int(snapshot.stem.split("-")[1])
        node.kill()
        snapshot.write_bytes(contents[:-1] + bytes([contents[-1] ^ 1]))
        expect(exported_keys(node.directory, "--until-index", covered),
               sum(index <= covered for index in indexes), "an earlier base replaces a corrupt snapshot")
        snapshot.write_bytes(contents)
        client = restart(node)
        await_fact(lambda: figure(client, "raft_history_bytes") >= 7 * MB, "the size is shown")
        check(0 <= time.time() + 1 - figure(client, "raft_history_since") < 600, "the earliest moment")

        node.command[node.command.index("1h")] = "0"
        client = restart(node)
        check("raft-history is off, but" in node.log(), "a start without the directive warns")
        expect(exported_keys(node.directory, "--until-index", indexes[0]), 1, "and keeps the history")
        node.command[node.command.index("--raft-history") + 1] = "1h"

        node.kill()
        _, second, *_ = retained(node.directory, "log-*")
        with open(second, "r+b") as file:
            file.seek(MB)
            file.write(b"corrupt")
        client = restart(node)
        expect(exported_keys(node.directory, "--until-index", indexes[0]), 1, "before the corruption")
        warning = run(node.directory, "--list").stderr
        intact = int(re.search(r"is corrupt.*--until-index (\d+)", warning)[1])
        check("is corrupt" in str(exported_keys(node.directory, "--until-index", intact + 1)), "in it")
        expect(exported_keys(node.directory, "--until-index", indexes[2]), 3, "from a later snapshot")
        pathlib.Path(node.directory, "raft-history/snapshot-1.rdb").write_text("not a snapshot")
        pathlib.Path(node.directory, "raft-history/notes").write_text("not ours")

        client.ask("CONFIG SET raft-history-max-size 1")
        await_fact(lambda: [path.name for path in retained(node.directory)] == ["notes"], "the byte limit")
        await_fact(lambda: figure(client, "raft_history_first_index") > indexes[2], "the start moves")
        check("has reached raft-history-max-size" in node.log(), "the node warns")
        check("outside this node's history" in exported_keys(node.directory, "--until-index", indexes[2]),
              "a moment before the history")
        expect(exported_keys(node.directory, "--until", figure(client, "raft_history_since")), 3,
               "the earliest moment works")

        client.ask("CONFIG SET raft-history-max-size 1gb")
        index = add_key(client, 3)
        client.ask("RAFT SNAPSHOT")
        check(retained(node.directory, "snapshot-*"), "the replaced snapshot is kept")
        expect(exported_keys(node.directory, "--before", index), 3, "from that snapshot")
        client.ask("CONFIG SET raft-history 0")
        await_fact(lambda: len(retained(node.directory)) == 1, "turning it off deletes the history")
        await_fact(lambda: figure(client, "raft_history_since") == 0, "and resets INFO")


def restore_own_dump(node):
    """With a snapshot after BEGIN, as for a safety backup, and more of them later."""
    data = pathlib.Path(node.directory, "dump.rdb").read_bytes()
    with Connection(node) as client:
        restore_id = client.do("RAFT", "RESTORE", "BEGIN", len(data))
        client.ask("RAFT SNAPSHOT")
        expect(client.do("RAFT", "RESTORE", "DATA", restore_id, 0, data), "+OK", "the restore")
    compact(node)


def age_hold(node, *hours):
    """Moves the first and the latest restore of the hold into the past."""
    node.kill()
    path = pathlib.Path(node.directory, "raft-history/restore-hold")
    index, *times = struct.unpack("Qqq", path.read_bytes())
    path.write_bytes(struct.pack("Qqq", index, *(ms - count * 3600000 for ms, count in zip(times, hours))))
    return restart(node)


def test_restore_holds_the_log_before_it():
    with nodes.Cluster(build.SERVER, 1, ["--raft-log-retain", "0"]) as (node,):
        client, folder = Connection(node), pathlib.Path(node.directory, "raft-history")
        add_key(client, 0)
        client.ask("SAVE")
        index = add_key(client, 1)
        client.ask("FLUSHALL")
        expect([folder.exists(), figure(client, "raft_history_held_until")], [False, 0], "before a restore")
        restore_own_dump(node)
        compact(node)
        client = age_hold(node, 23, 23)
        expect([exported_keys(node.directory, "--until-index", index), retained(node.directory, "log-*")],
               [2, [folder / "log-0000000001"]], "the earlier data after 23 hours, without the later log")
        check(0 < figure(client, "raft_history_held_until") - time.time() <= 3601, "INFO shows the end")
        check("raft-history is off, but" not in node.log(), "no warning")
        expect(client.info_fields("raft_history_since", "raft_history_gaps"), ["0", "0"], "the history is still off")
        client = age_hold(node, 2, 0)
        check(figure(client, "raft_history_held_until") > 0, "a later restore prolongs it")
        client = age_hold(node, 0, 1)
        await_fact(lambda: not folder.exists(), "the hold expires")

        restore_own_dump(node)
        await_fact(lambda: retained(node.directory, "log-*"), "another hold")
        client.ask("BGREWRITEAOF")
        await_fact(lambda: client.info("aof_rewrite_in_progress") == "0", "the erasure ends")
        check(not folder.exists(), "it covers the hold")

        restore_own_dump(node)
        client.ask("CONFIG SET raft-history 1h")
        await_fact(lambda: not retained(node.directory, "restore-hold"), "the history takes the files over")
        client = restart(node)
        check("raft-history is off, but" in node.log(), "so they no longer expire")
        index = add_key(client, 2)
        restore_own_dump(node)
        expect(exported_keys(node.directory, "--until-index", index), 2, "a restore adds to a frozen history")


def test_gap():
    """A leader is killed with an uncommitted entry, and returns when the others have compacted."""
    with nodes.Cluster(build.SERVER, 3, [*WITH_HISTORY, "--raft-election-timeout", "1000"]) as members:
        node = nodes.leader(members)
        others = [other for other in members if other is not node]
        client = Connection(node)
        add_key(client, 0)
        before = add_key(client, 1)
        expect(exported_keys(node.directory), 2, "a running node's export has the acknowledged writes")
        for other in others:
            other.kill()
        client.send("SET", "uncommitted", "only-on-the-leader")
        await_fact(lambda: any(b"only-on-the-leader" in path.read_bytes() for path in live_segments(node)),
                   "the entry is written")
        node.kill()
        for other in others:
            other.start()
        nodes.await_ok(others[0], "SET key:2 2")
        missed = add_key(Connection(others[0]), 2)
        for other in others:
            compact(other)
        client = restart(node)
        after = add_key(client, 3)
        compact(node)
        await_fact(lambda: figure(client, "raft_history_gaps") == 1, "INFO shows the gap")
        expect([exported_keys(node.directory, "--until-index", index) for index in (before, after)], [2, 4],
               "both sides of the gap")
        for index in before + 1, missed:
            refusal = str(exported_keys(node.directory, "--until-index", index))
            check("in a gap" in refusal and f"--until-index {before} " in refusal, f"in the gap: {refusal}")
        expect(exported_keys(others[0].directory, "--until-index", missed), 3, "another node has it")
        expect([text for _, text in listed(node.directory)],
               ["the history begins", "the history ends", "the history continues after a gap",
                "the history ends"], "--list shows the gap")


def test_followed_redis():
    with RedisServer("repl-diskless-sync-delay 0") as redis, nodes.Cluster(build.SERVER, 1, WITH_HISTORY) as (node,):
        client, source = Connection(node), Connection(redis)
        client.ask("SET own 1")
        source.ask("MSET a 1 b 2")
        expect(client.do("REPLICAOF", *redis.address, "DISCARD"), "+OK", "REPLICAOF")
        await_fact(lambda: client.ask("GET b") == "2", "the full sync")
        send_together(redis, "SET c 3", "FLUSHALL", "SET d 4", "MULTI", "SET e 5", "FLUSHALL", "EXEC", "SET f 6")
        await_fact(lambda: client.ask("GET f") == "6", "the stream")
        lines = listed(node.directory)[1:-1]
        expect([(text, exported_keys(node.directory, *option)) for option, text in lines],
               [("a full sync from a Redis removed 1 keys", 1),
                ("FLUSHALL removed 3 keys (from the followed Redis)", 3),
                ("FLUSHALL removed 2 keys (in MULTI, from the followed Redis)", 1)], "the source's commands")
        check("full sync" in str(exported_keys(node.directory, "--until-index", lines[0][0][1].split(":")[0])),
              "a moment during the full sync")
        expect(exported_keys(node.directory, *lines[1][0]), 3, "the file to restore")
        node.kill()
        shutil.copy(FILE, os.path.join(node.directory, "restore.rdb"))
        client = restart(node)
        expect((client.ask("DBSIZE"), client.info("role")), (3, "master"), "the restored node follows nothing")
        expect(exported_keys(node.directory), 3, "a new history begins")


def large_write(number):
    return "SET", f"large:{number % 20}", FILLER


@pytest.mark.long
def test_crashes():
    """Kills at random moments of compaction, and exports while the log is written and compacted."""
    with nodes.Cluster(build.SERVER, 1, [*WITH_HISTORY, "--raft-snapshot-log-min", "2mb"]) as (node,):
        client, indexes = Connection(node), []
        for number in range(20):
            client.do(*large_write(number))
        for number in range(8):
            indexes.append(add_key(client, number))
            with writing(node, large_write, 60):
                expect(exported_keys(node.directory), 21 + number, "an export under load")
            with writing(node, large_write, 40) as replies:
                wanted = random.randrange(40)
                await_fact(lambda replies=replies, wanted=wanted: len(replies) >= wanted, "writes")
                node.kill()
            client = restart(node)
            await_fact(lambda client=client: figure(client, "raft_history_since") > 0, "the history is read")
            expect(figure(client, "raft_history_gaps"), 0, "a crash leaves no gap")
        for number, index in enumerate(indexes):
            expect(exported_keys(node.directory, "--until-index", index), 21 + number, "every moment")


@pytest.mark.long
def test_expiry_and_clock_steps(directory):
    shift = directory / "shift"
    cluster = nodes.Cluster(build.SERVER, 1, WITH_HISTORY)
    cluster.nodes[0].command[:0] = ["env", "LD_PRELOAD=" + build.preload("shifted_clock"), f"HAMOK_CLOCK_FILE={shift}"]
    with cluster as (node,):
        client = Connection(node)
        index = add_key(client, 0)
        compact(node)
        shift.write_text("86400000")
        add_key(client, 1)
        compact(node)
        expect(exported_keys(node.directory, "--until", time.time() + 3600), 1, "before the step")
        expect(exported_keys(node.directory, "--until-index", index), 1, "a step expires nothing")
        client.ask("CONFIG SET raft-history 1s")
        await_fact(lambda: not retained(node.directory), "the history of an idle node expires")


@pytest.mark.long
def test_small_volume():
    """A mount namespace belongs to a thread, so the case has a thread of its own."""
    thread = concurrent.futures.ThreadPoolExecutor(1)
    scope.on_exit(thread.shutdown)
    if thread.submit(ctypes.CDLL(None).unshare, CLONE_NEWNS).result() != 0:
        pytest.skip("the small volume needs a mount namespace, which only root can create")
    thread.submit(fill_small_volume).result()


def fill_small_volume():
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    cluster = nodes.Cluster(build.SERVER, 1, ["--raft-history", "1h"])
    directory = cluster.nodes[0].directory
    os.mkdir(directory)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=160m", "none", directory], check=True)
    with cluster as (node,):
        client, sizes = Connection(node), []

        def write(count):
            replies = set()
            for number in range(count):
                replies.add(client.do(*large_write(number)))
                sizes.append(figure(client, "raft_history_bytes"))
            expect(replies, {"+OK"}, "no write is refused")

        write(800)
        check(max(sizes) > 16 * MB, f"the history uses spare space: {max(sizes)}")
        check("the node needs the disk space" in node.log(), "the node warns")
        expect(client.ask("SAVE"), "+OK", "a save has space")
        while figure(client, "raft_history_bytes") == 0:
            write(10)
        with open(os.path.join(directory, "other"), "wb", buffering=0) as other:
            while figure(client, "raft_history_bytes") > 0:
                await_fact(lambda: shutil.disk_usage(directory).free > 8 * MB, "the history gives way")
                other.write(bytes(MB))
        write(150)
        check("Snapshot not saved" not in node.log(), "no snapshot fails")
        # A snapshot that is still being written moves the earliest moment.
        await_fact(lambda: exported_keys(directory, "--until", figure(client, "raft_history_since")) == 20,
                   "the rest works")
        node.kill()
        subprocess.run(["umount", directory], check=True)


@pytest.mark.long
@old_releases.MAY_COMPILE
def test_gap_of_an_older_release():
    """A release before the history, which a node was rolled back to, has left the folder as it was."""
    with old_releases.cluster(9, 1, WITH_HISTORY) as (node,):
        before = add_key(Connection(node), 0)
        compact(node)
        node.kill()
        history, command = pathlib.Path(node.directory, "raft-history"), node.command
        set_aside = history.rename(node.directory + ".history")
        node.command = [word for word in command if word not in WITH_HISTORY[:2]]
        add_key(restart(node), 1)
        compact(node)
        node.kill()
        set_aside.rename(history)
        node.command = command
        old_releases.upgrade(node)
        client = Connection(node)
        after = add_key(client, 2)
        compact(node)
        await_fact(lambda: figure(client, "raft_history_gaps") == 1, "the rollback left a gap")
        expect([exported_keys(node.directory, "--until-index", index) for index in (before, after)], [1, 3],
               "both sides of the rollback")
