"""If the node's files are corrupt or missing, a rollback or a shutdown must not discard the only copy of the data."""
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact

RESCUED = "rescued-data.rdb"
NOTICE = f"{RESCUED} has this node's data"
UNUSABLE = "the next start could not use"
HOG = "redis.call('SET', 'part', 1) return ('x'):rep(2e9)"
IN_SNAPSHOT, IN_LOG = b"value in the snapshot", b"value in the log"


def prepare(members):
    """The rewrite compacts the log, so a start needs the snapshot."""
    expect(members[0].do("SET", "a", IN_SNAPSHOT), "+OK", "SET")
    for node in members:
        node.do("BGREWRITEAOF")
        await_fact(lambda node=node: not pathlib.Path(node.directory, "log-0000000001").exists(), "compaction")
        await_fact(lambda node=node: Connection(node).info("aof_rewrite_in_progress") == "0", "the rewrite ends")
    expect(members[0].do("SET", "b", IN_LOG), "+OK", "SET")
    expect(members[0].do("SET", "filler", "x" * 20_000), "+OK", "the next append does not rewrite that block")


def corrupt(node, pattern, value):
    """Swaps the case of the value, so a second call repairs the file."""
    for path in pathlib.Path(node.directory).glob(pattern):
        offset = path.read_bytes().lower().find(value) if path.exists() else -1
        if offset < 0:
            continue
        with path.open("r+b") as file:
            file.seek(offset)
            text = file.read(len(value))
            file.seek(offset)
            file.write(text.swapcase())
        return
    raise AssertionError(f"no file {pattern} has {value!r}")


def stop_script(node):
    check("it wrote nothing" in node.do("EVAL", HOG, 0), "the script is stopped")


def await_rescue(node):
    await_fact(lambda: NOTICE in node.log(), "the data is saved")


def expect_data_after_start(node):
    node.start()
    nodes.wait_until_served([node])
    expect(node.ask("MGET a b").count(b"value in the"), 2, "the acknowledged writes")


def restore(node):
    """Follows the message of the failed start."""
    notices = node.log().count(NOTICE)
    node.start()
    expect(node.process.wait(PATIENCE_SECONDS), 1, "the exit status of a start from the corrupt files")
    expect(node.log().count(NOTICE), notices + 1, "the start names the file")
    os.rename(os.path.join(node.directory, RESCUED), os.path.join(node.directory, "restore.rdb"))
    expect_data_after_start(node)


@pytest.mark.parametrize("pattern, value", [("snapshot.rdb", IN_SNAPSHOT), ("log-*[0-9]", IN_LOG)], ids=["rdb", "log"])
def test_single_node_saves_its_data(pattern, value):
    with nodes.Cluster(build.SERVER, 1) as members:
        (node,) = members
        prepare(members)
        corrupt(node, pattern, value)
        stop_script(node)
        await_rescue(node)
        for line in ("GET part", "SET c 1", "SAVE"):
            check("-LOADING this node can't reload its data" in Connection(node).ask(line), f"{line} is refused")
        node.kill()
        restore(node)


@pytest.mark.parametrize("insists", [False, True])
def test_shutdown_waits_until_the_data_is_saved(insists):
    with nodes.Cluster(build.SERVER, 1) as members:
        (node,) = members
        prepare(members)
        corrupt(node, "snapshot.rdb", IN_SNAPSHOT)
        obstacle = pathlib.Path(node.directory, RESCUED)
        obstacle.mkdir()
        stop_script(node)
        await_fact(lambda: "Can't save this node's data" in node.log(), "the first attempt fails")
        saver = Connection(node)
        saver.send("SHUTDOWN", "SAVE")
        await_fact(lambda: "User requested shutdown" in node.log(), "the shutdown begins")
        node.process.terminate()
        await_fact(lambda: "SIGTERM" in node.log(), "the signal arrives")
        if insists:
            Connection(node).send("SHUTDOWN", "NOSAVE")
            expect(node.process.wait(PATIENCE_SECONDS), 1, "the exit status")
            check("are lost" in node.log(), "the loss is logged")
            return
        obstacle.rmdir()
        node.process.wait(PATIENCE_SECONDS)
        restore(node)


@pytest.mark.parametrize("options", [[], ["--shutdown-timeout", "0"]], ids=["default", "no_timeout"])
def test_shutdown_waits_for_the_verification(options):
    with nodes.Cluster(build.SERVER, 1, options) as members:
        (node,) = members
        expect(node.do("SET", "large", os.urandom(20 << 20)), "+OK", "a snapshot that takes time to verify")
        prepare(members)
        corrupt(node, "snapshot.rdb", IN_SNAPSHOT)
        stop_script(node)
        node.process.terminate()
        node.process.wait(PATIENCE_SECONDS)
        check(pathlib.Path(node.directory, RESCUED).exists(), "the data is saved")


def test_deleted_copy_is_saved_again():
    with nodes.Cluster(build.SERVER, 1) as members:
        (node,) = members
        prepare(members)
        corrupt(node, "snapshot.rdb", IN_SNAPSHOT)
        stop_script(node)
        await_rescue(node)
        pathlib.Path(node.directory, RESCUED).unlink()
        node.process.terminate()
        node.process.wait(PATIENCE_SECONDS)
        restore(node)


def test_data_is_saved_without_the_directory():
    with nodes.Cluster(build.SERVER, 1) as members:
        (node,) = members
        prepare(members)
        corrupt(node, "snapshot.rdb", IN_SNAPSHOT)
        stop_script(node)
        await_rescue(node)
        await_fact(lambda: shutil.rmtree(node.directory, ignore_errors=True) or not os.path.exists(node.directory),
                   "the directory is deleted")
        node.process.terminate()
        await_fact(lambda: "The data directory is gone" in node.log(), "the data is saved elsewhere")
        saved = pathlib.Path(re.search(r"is gone, so (\S+)", node.log())[1])
        try:
            expect(saved.parent.stat().st_mode & 0o777, 0o700, "the mode of its directory")
            with pytest.raises(subprocess.TimeoutExpired):
                node.process.wait(0.5)
            os.mkdir(node.directory)
            shutil.move(saved, os.path.join(node.directory, "restore.rdb"))
            node.process.wait(PATIENCE_SECONDS)
            check(not saved.parent.exists(), "the temporary directory is removed")
        finally:
            shutil.rmtree(saved.parent, ignore_errors=True)
        check("are lost" not in node.log() and "--rdb" not in node.log(), "no false report or advice")
        expect_data_after_start(node)


def flip(name, offset):
    def change(node):
        with open(os.path.join(node.directory, name), "r+b") as file:
            byte = os.pread(file.fileno(), 1, offset)
            os.pwrite(file.fileno(), bytes([byte[0] ^ 0x20]), offset)
    return change


def resize(name, size):
    return lambda node: os.truncate(path := os.path.join(node.directory, name), size(os.path.getsize(path)))


FAULTS = {
    "snapshot": lambda node: corrupt(node, "snapshot.rdb", IN_SNAPSHOT),
    "longer_snapshot": resize("snapshot.rdb", lambda size: size + 5),
    "entry": lambda node: corrupt(node, "log-*[0-9]", IN_LOG),
    "header": flip("log-0000000002", 20),
    "spare_header": flip("log-0000000003", 20),
    "deleted_log": lambda node: os.unlink(os.path.join(node.directory, "log-0000000002")),
    "empty_spare": resize("log-0000000003", lambda _: 0),
}


def stop(node, command=None):
    client = Connection(node)
    client.send(*command.split()) if command else node.process.terminate()
    return node.process.wait(PATIENCE_SECONDS)


@pytest.mark.parametrize("fault, command", [
    *((fault, None) for fault in FAULTS), ("entry", "SHUTDOWN NOW"), ("entry", "SHUTDOWN SAVE")])
def test_shutdown_saves_what_corrupt_files_lack(fault, command):
    with nodes.Cluster(build.SERVER, 1) as members:
        (node,) = members
        prepare(members)
        FAULTS[fault](node)
        expect(stop(node, command), 1, "the exit status")
        expect(node.log().count(UNUSABLE), 1, "warnings")
        restore(node)


def test_second_signal_does_not_skip_the_verification():
    with nodes.Cluster(build.SERVER, 1) as members:
        (node,) = members
        prepare(members)
        corrupt(node, "snapshot.rdb", IN_SNAPSHOT)
        client = Connection(node)
        expect(client.do("CLIENT", "PAUSE", 60_000, "WRITE"), "+OK", "CLIENT PAUSE")
        client.send("SET", "holds", "the shutdown")
        await_fact(lambda: Connection(node).info("blocked_clients") == "1", "the write waits")
        node.process.terminate()
        await_fact(lambda: "SIGTERM" in node.log(), "the first signal arrives")
        node.process.terminate()
        expect(node.process.wait(PATIENCE_SECONDS), 1, "the exit status")
        restore(node)


@pytest.mark.parametrize("fault", [flip("node", 30), resize("node", lambda _: 0)], ids=["flipped", "empty"])
def test_shutdown_rewrites_a_corrupt_identity(fault):
    with nodes.Cluster(build.SERVER, 1) as members:
        (node,) = members
        prepare(members)
        fault(node)
        expect(stop(node), 0, "the exit status")
        expect_data_after_start(node)


def test_shutdown_repeats_the_rescue_despite_a_second_signal():
    with nodes.Cluster(build.SERVER, 1) as members:
        (node,) = members
        prepare(members)
        corrupt(node, "log-*[0-9]", IN_LOG)
        obstacle = pathlib.Path(node.directory, RESCUED)
        obstacle.mkdir()
        expect(node.do("SET", "expires", 1, "PX", 500), "+OK", "a timer that is due while the log is closed")
        node.do("BGSAVE")
        node.process.terminate()
        await_fact(lambda: "Can't save this node's data" in node.log(), "the first attempt fails")
        node.process.terminate()
        await_fact(lambda: node.log().count("Can't save this node's data") > 1, "the second attempt fails")
        obstacle.rmdir()
        expect(node.process.wait(PATIENCE_SECONDS), 1, "the exit status")
        restore(node)


@pytest.mark.parametrize("has_snapshot", [False, True])
def test_shutdown_accepts_intact_files(has_snapshot):
    with nodes.Cluster(build.SERVER, 1) as members:
        (node,) = members
        if has_snapshot:
            prepare(members)
        expect(stop(node), 0, "the exit status")
        check(UNUSABLE not in node.log(), "no false alarm")


def test_emptied_directory_does_not_start_without_the_saved_data():
    with nodes.Cluster(build.SERVER, 1) as members:
        (node,) = members
        prepare(members)
        corrupt(node, "snapshot.rdb", IN_SNAPSHOT)
        stop_script(node)
        await_rescue(node)
        node.kill()
        for path in pathlib.Path(node.directory).iterdir():
            if path.name != RESCUED:
                path.unlink()
        restore(node)


def test_users_of_the_stopped_transaction_do_not_apply():
    with nodes.Cluster(build.SERVER, 1) as members:
        (node,) = members
        prepare(members)
        corrupt(node, "snapshot.rdb", IN_SNAPSHOT)
        client = Connection(node)
        client.ask("MULTI")
        client.ask("ACL SETUSER eve on >secret ~* +@all")
        client.do("EVAL", HOG, 0)
        check("EXECABORT" in client.ask("EXEC"), "the transaction is stopped")
        await_rescue(node)
        check("-LOADING" in Connection(node).ask("AUTH eve secret"), "the login is refused")
        check("eve" not in pathlib.Path(node.directory, "access").read_text(), "the next start does not know the user")


def test_repaired_file_completes_the_rollback():
    with nodes.Cluster(build.SERVER, 1) as members:
        (node,) = members
        prepare(members)
        corrupt(node, "snapshot.rdb", IN_SNAPSHOT)
        stop_script(node)
        await_rescue(node)
        corrupt(node, "snapshot.rdb", IN_SNAPSHOT)
        nodes.await_ok(node, "SET c 1")
        expect(node.do("EXISTS", "a", "b", "part"), 2, "the keys")
        check(not pathlib.Path(node.directory, RESCUED).exists(), "the copy is removed")


@pytest.mark.long
def test_member_gets_a_snapshot_and_keeps_no_copy():
    with nodes.Cluster(build.SERVER, 3) as members:
        prepare(members)
        leader = members.leader()
        corrupt(leader, "snapshot.rdb", IN_SNAPSHOT)
        stop_script(leader)
        nodes.await_ok(leader, "SET c 1")
        expect(leader.do("EXISTS", "a", "b", "part"), 2, "the keys")
        check(not pathlib.Path(leader.directory, RESCUED).exists(), "no copy is left")


@pytest.mark.long
def test_both_members_save_their_data():
    """The follower does not campaign, so it still names the leader that has resigned."""
    with nodes.Cluster(build.SERVER, 2) as members:
        prepare(members)
        for node in members:
            corrupt(node, "snapshot.rdb", IN_SNAPSHOT)
        stop_script(next(node for node in members if node is not members.leader()))
        for node in members:
            await_fact(pathlib.Path(node.directory, RESCUED).exists, "the data is saved")
        notices = members[0].log().count(NOTICE)
        members[0].kill()
        members[0].start()
        await_fact(lambda: members[0].log().count(NOTICE) > notices, "a member's start names the file")
