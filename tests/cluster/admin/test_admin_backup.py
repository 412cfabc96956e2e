"""hamok backup, with list and verify. storage/test_backup_tool.py covers the name hamok-backup."""
import contextlib
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import threading

import pytest

from harness import all_types, build, module_values, nodes, rdb, scope, shards
from harness.admin import PROGRAM, Admin
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

RULES = ["+cluster|backup", "+sync", "+replconf", "+acl|list"]


def back_up(admin, *options, **environment):
    """The new directory, and the number of keys that the program shows."""
    done = admin.run("backup", "all", *options, **environment)
    expect((done.returncode, done.stderr), (0, ""), done)
    keys, path = re.search(r"has (\d+) keys.*\nWrote (.*)\n$", done.stdout).groups()
    return pathlib.Path(admin.directory, path), int(keys)


def entries(admin):
    return set(pathlib.Path(admin.directory, "all").iterdir())


def expect_run(done, status, text):
    check(done.returncode == status and text in done.stdout + done.stderr, done)


class FakeNode:
    """Answers every SYNC with `payload`, as the start of a file of `size` bytes. Then it closes the connection, unless
    it `stalls`."""

    def __init__(self, payload, size, port=0, stalls=False):
        self.listener = socket.create_server(("127.0.0.1", port))
        self.address = self.listener.getsockname()
        self.replies = [b"-ERR This instance has cluster support disabled\r\n", b"+OK\r\n",
                        b"\n\n$%d\r\n%s" % (size, payload)]
        self.stalls = stalls
        threading.Thread(target=self.serve, daemon=True).start()
        scope.on_exit(self.close)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def serve(self):
        while True:
            try:
                client = self.listener.accept()[0]
            except OSError:
                return
            with client, contextlib.suppress(OSError):
                for reply in self.replies:
                    client.recv(1024)
                    client.sendall(reply)
                if self.stalls:
                    client.recv(1)

    def options(self):
        return "-h", "127.0.0.1", "-p", str(self.address[1])


@pytest.mark.smoke
def test_one_group():
    with nodes.Cluster(build.SERVER, 1, ["--admin-socket", "yes"]) as (node,), Connection(node) as client:
        all_types.create(node, range(1, 200))
        module_values.create_index(client)
        client.do("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
        keys = client.do("DBSIZE") + 2
        for command in ("XGROUP CREATE stream group 0", "XREADGROUP GROUP group reader COUNT 3 STREAMS stream >",
                        "SELECT 9", "SET a 1 EX 9999", "HSET h f v", "HEXPIRE h 9999 FIELDS 1 f"):
            check(not shards.is_error(client.do(*command.split())), command)
        client.do("ACL", "SETUSER", "job", "on", ">word", *RULES)
        admin = Admin("-h", "127.0.0.1", "-p", str(node.address[1]))
        first, count = back_up(admin, "--user", "job", REDISCLI_AUTH="word")
        expect((count, client.do("ACL", "LOG")), (keys, []), "the keys of all types and databases, and no denial")
        local = Admin("--socket", node.directory + "/admin.sock")
        local.directory = admin.directory
        second, _ = back_up(local, "--keep", "1")
        expect(entries(admin), {second}, f"{first} has the same ID")
        cluster_id = re.search(r"^cluster +(\w{8})", client.do("RAFT", "STATUS"), re.M)[1]
    listing = admin.run("backup", "list", "all").stdout
    check(re.search(rf"{second.name} +20\S+Z +{keys} +[\d.]+ +{cluster_id} ", listing), listing)
    for path in ("all", second, second / "dump.rdb"):
        expect_run(admin.run("backup", "verify", path), 0, f"is intact: {keys} keys")
    data = (second / "dump.rdb").read_bytes()
    for corrupt in (data[:-1], data + b"\0", data[:2000] + bytes([data[2000] ^ 1]) + data[2001:], b""):
        (second / "dump.rdb").write_bytes(corrupt)
        for path in ("all", second):
            expect_run(admin.run("backup", "verify", path), 1, "dump.rdb ")
    for word in ("list", "verify"):
        expect_run(admin.run("backup", word), 2, f"./{word}")
        expect_run(admin.run("backup", word, "absent"), 1, "No such file")
    expect(os.listdir(admin.directory), ["all"], "these create nothing")


def test_pruning():
    with nodes.Cluster(build.SERVER, 1) as (node,), nodes.Cluster(build.SERVER, 1) as (other,):
        admin, stranger = Admin.of([node]), Admin.of([other])
        stranger.directory = admin.directory
        foreign, undescribed, elsewhere, replaced = (back_up(each)[0] for each in (stranger, stranger, admin, admin))
        (undescribed / ".description").unlink()  # as 0.24 wrote it
        text = (elsewhere / ".description").read_text()
        (elsewhere / ".description").write_text(text.replace("ids:", "ids:0").replace("@", "@other-"))
        old_partial, running, notes = map(foreign.with_name, (".backup-partial-a", ".backup-partial-b", "x"))
        for path in (old_partial, running, notes):
            (path / "inner").mkdir(parents=True)
        for path in (old_partial, notes):
            os.utime(path, (0, 0))
        node.kill()
        shutil.rmtree(node.directory)
        node.start()  # with a new ID, as after an offline restore
        nodes.wait_until_served([node])
        own = back_up(admin, "--keep", "2")[0]
        spared = {foreign, elsewhere, running, notes}
        expect(entries(admin), {*spared, replaced, own}, "only this cluster's backups count")
        own = back_up(admin, "--keep", "1")[0]
        expect(entries(admin), {*spared, own}, "the address is the same")


def test_death_of_the_node():
    """The backup user cannot ask for the members, so they come from the head of the file."""
    with nodes.Cluster(build.SERVER, 3) as members:
        for command in (["SET", "key", os.urandom(20000).hex()], ["ACL", "SETUSER", "job", "on", ">word", *RULES]):
            expect(members.leader().do(*command), "+OK", command[0])
        victim = members.leader()
        admin = Admin("-h", "127.0.0.1", "-p", str(victim.address[1]))
        data = (back_up(admin)[0] / "dump.rdb").read_bytes()
        victim.kill()
        FakeNode(data[:-9000], len(data), victim.address[1])
        members.leader()
        done = admin.run("backup", "all", "--keep", "1")
        expect_run(done, 0, "Starting again")
        expect_run(admin.run("backup", "verify", *entries(admin)), 0, "1 keys")


SMALL_FILE = rdb.with_checksum(b"REDIS0010\xfa\x09redis-ver\x017" + b"\0\1k\x80\0\1\0\0" + bytes(65536) + b"\xff")


@pytest.fixture(name="admin")
def admin_with_a_backup():
    """Afterwards, its directory must show the same entries."""
    admin = Admin(*FakeNode(SMALL_FILE, len(SMALL_FILE)).options())
    path, _ = back_up(admin)
    yield admin
    expect(list(path.parent.glob("[!.]*")), [path], "a failure adds and deletes no backup")


def start(admin, *prefix):
    return subprocess.Popen([*prefix, PROGRAM, *admin.target, "backup", "all", "--keep", "1"], cwd=admin.directory,
                            env=admin.environment, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)


def test_bad_file_and_full_disk(admin):
    with start(admin, "prlimit", "--fsize=9999") as program:
        check("cannot write" in program.stderr.read() and program.wait() == 1, "the disk is full")
    for payload, cause in ((SMALL_FILE[:-1] + b"?", "wrong checksum"), (SMALL_FILE[:-1], "closed the connection")):
        admin.target = FakeNode(payload, len(SMALL_FILE)).options()
        expect_run(admin.run("backup", "all", "--keep", "1"), 1, cause)
    expect(len(entries(admin)), 1, "nothing is left")


@pytest.mark.parametrize("number, prefix", [
    (signal.SIGTERM, []), (signal.SIGKILL, []),
    pytest.param(signal.SIGTERM, ["unshare", "--pid", "--fork"],
                 marks=[pytest.mark.isolated, pytest.mark.no_sanitizers])])
def test_signals(admin, number, prefix):
    admin.target = FakeNode(SMALL_FILE[:-1], len(SMALL_FILE), stalls=True).options()
    with start(admin, *prefix) as program:
        await_fact(lambda: list(pathlib.Path(admin.directory).glob("all/.*/dump.rdb")), "the file arrives")
        children = pathlib.Path(f"/proc/{program.pid}/task/{program.pid}/children")
        os.kill(int(children.read_text()) if prefix else program.pid, number)
        expect(program.wait(), 1 if number == signal.SIGTERM else -number, "the exit status")
    expect(len(entries(admin)), 1 if number == signal.SIGTERM else 2, "only SIGKILL leaves a hidden folder")


def test_progress(admin):
    fake = FakeNode(SMALL_FILE[:-1], len(SMALL_FILE), stalls=True)
    admin.target = fake.options()
    expect(admin.converse(["backup", "all"], ("dump.rdb: 0 of 0 MB", "\x03"))[0], 1, "Ctrl-C at the progress line")


def test_cluster_mode_through_a_socket():
    """The node's port needs a password, and the admin socket has none."""
    with nodes.Cluster(build.SERVER, 1, ["--admin-socket", "yes", "--cluster-enabled", "yes"]) as (node,):
        expect(node.do("CONFIG", "SET", "requirepass", "word"), "+OK", "the password")
        admin = Admin("--socket", node.directory + "/admin.sock")
        await_fact(lambda: admin.run("backup", "all").returncode == 0, "a backup")
    expect_run(admin.run("backup", "verify", "all"), 0, "0 keys")


@pytest.mark.no_sanitizers
def test_shards():
    with shards.Shards(build.SERVER, [1, 1], ["--admin-socket", "yes"], spread=True) as groups:
        for group, slots in zip(groups, shards.even_ranges(2)):
            expect(group.do("SET", shards.tag_in(*slots), "x"), "+OK", "SET")
        admin = Admin("--socket", groups[1][0].directory + "/admin.sock")

        def attempt():
            """A busy machine may make a shard miss all its holds."""
            done = admin.run("backup", "all", "--merge")
            check(done.returncode == 0 or "no backup was made" in done.stderr, done)
            return done.returncode == 0 and "has 2 keys" in done.stdout

        await_fact(attempt, "a backup")
        await_fact(attempt, "another")
    first, second = entries(admin)
    expect_run(admin.run("backup", "verify", "all"), 0, "2 keys")
    expect_run(admin.run("backup", "verify", first / "shard-0.rdb"), 1, "only the slots of one shard")
    for name, source, cause in (("shard-1.rdb", second / "shard-1.rdb", "same moment"),
                                ("shard-1.rdb", first / "shard-0.rdb", "same shard"),
                                ("shard-1.rdb", None, "No such"), ("manifest.txt", None, "No such"),
                                ("dump.rdb", first / "manifest.txt", "not an RDB file")):
        copy = pathlib.Path(shutil.copytree(first, scope.directory() + "/copy"))
        (copy / name).unlink()
        if source:
            shutil.copy(source, copy / name)
        expect_run(admin.run("backup", "verify", copy), 1, cause)
