"""Files that are deleted under a running node: it stops acknowledging writes, and can hand out its data."""
import os
import pathlib
import shutil
import subprocess

import pytest

from harness import build, nodes, web
from harness.admin import Admin
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = pytest.mark.http

NOTICE = "were deleted or moved while this node was running"
REFUSAL = "CLUSTERDOWN this node's data files were deleted: not executed"
REPLACEMENT = "was deleted or moved, but a restart needs it"
LAST_SPARE = "log-0000000004"
SOON = ["--raft-unsealed-timeout", "200"]
UNSYNCED = ["--raft-fsync", "no"]


def delete(node, pattern="*"):
    """A spare segment that was being created would appear after the deletion, so this waits for the last one."""
    await_fact(lambda: pathlib.Path(node.directory, LAST_SPARE).exists(), "the spare segments are ready")
    for path in pathlib.Path(node.directory).glob(pattern):
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)


def await_notice(node):
    await_fact(lambda: NOTICE in node.log(), "the node notices the deletion")


def stop(node):
    node.process.terminate()
    return node.process.wait(PATIENCE_SECONDS)


def expect_in_dump(path, value):
    cluster = nodes.Cluster(build.SERVER, 1)
    os.makedirs(cluster.nodes[0].directory, exist_ok=True)
    shutil.copy(path, os.path.join(cluster.nodes[0].directory, "dump.rdb"))
    with cluster as (node,):
        expect(node.do("GET", "a"), value, "the value in the dump")


@pytest.mark.smoke
@pytest.mark.parametrize("pattern, arguments", [("*", []), ("*", UNSYNCED), ("node", []), ("log-*", UNSYNCED)])
def test_single_node(pattern, arguments, directory):
    with web.cluster(build.SERVER, 1, [*SOON, *arguments]) as (node,):
        expect(node.do("SET", "a", "1"), "+OK", "SET")
        delete(node, pattern)
        await_notice(node)
        left = set(os.listdir(node.directory))
        check(REFUSAL in Connection(node).ask("SET a 2"), "a write is refused")
        expect(node.do("GET", "a"), "1", "a read")
        await_fact(lambda: "[-]disk failed" in web.get(node, "/readyz").text, "/readyz names the disk")
        web.await_finding(node, "files-deleted")
        expect(Connection(node).info("raft_disk_state"), "stalled", "INFO")
        check(NOTICE in node.ask("RAFT STATUS").decode(), "RAFT STATUS")

        fetched = os.path.join(directory, "fetched.rdb")
        subprocess.run(["redis-cli", "-p", str(node.address[1]), "--rdb", fetched], check=True, capture_output=True,
                       timeout=PATIENCE_SECONDS)
        expect(stop(node), 1, "the exit status")
        expect(set(os.listdir(node.directory)) - left, {"rescued-data.rdb"} if "node" in left else set(), "new files")
    expect_in_dump(fetched, "1")


@pytest.mark.parametrize("name, written", [("dump.rdb", "dump.rdb"), ("snapshot.rdb", "restore.rdb")])
def test_save_and_restart_keep_the_data(name, written):
    with nodes.Cluster(build.SERVER, 1, ["--save", "3600 1", "--dbfilename", name]) as (node,):
        expect(node.do("SET", "a", "1"), "+OK", "SET")
        delete(node)
        await_notice(node)
        expect([node.do("SAVE"), node.do("SAVE")], ["+OK", "+OK"], "SAVE")
        expect(stop(node), 1, "the exit status")
        expect(os.listdir(node.directory), [written], "the files")
        node.start()
        nodes.wait_until_served([node])
        expect(node.do("INCR", "a"), 2, "the value after the restart")


@pytest.mark.parametrize("arguments, files", [([], []), (["--save", "3600 1"], ["dump.rdb"])])
def test_shutdown_directly_after_the_deletion(arguments, files):
    with nodes.Cluster(build.SERVER, 1, arguments) as (node,):
        expect(node.do("SET", "a", "1"), "+OK", "SET")
        delete(node)
        expect(stop(node), 1, "the exit status")
        check(NOTICE in node.log(), "the log has the reason")
        expect(os.listdir(node.directory), files, "the files")


@pytest.mark.no_sanitizers
def test_shutdown_waits_for_a_slow_save(tmp_path, monkeypatch):
    """A shutdown gives up a save that has not begun within 5 s. This one has begun, and is the only copy."""
    monkeypatch.setenv("LD_PRELOAD", build.preload("faulty_disk"))
    monkeypatch.setenv("HAMOK_FAULTY_DISK", str(tmp_path / "disk"))
    with nodes.Cluster(build.SERVER, 1, ["--save", "3600 1"]) as (node,):
        expect(node.do("SET", "a", "1"), "+OK", "SET")
        delete(node)
        await_notice(node)
        (tmp_path / "disk.hung").touch()
        node.process.terminate()
        with pytest.raises(subprocess.TimeoutExpired):
            node.process.wait(6)
        (tmp_path / "disk.hung").unlink()
        expect(node.process.wait(PATIENCE_SECONDS), 1, "the exit status")
        expect_in_dump(os.path.join(node.directory, "dump.rdb"), "1")


def test_hamok_backup():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        admin = Admin.of([node])
        expect(node.do("SET", "a", "1"), "+OK", "SET")
        delete(node)
        await_notice(node)
        done = admin.run("backup", "copies")
        expect(done.returncode, 0, done.stderr)
    (path,) = pathlib.Path(admin.directory).glob("copies/*/dump.rdb")
    expect_in_dump(path, "1")


def test_the_directory_itself_is_deleted(directory):
    with nodes.Cluster(build.SERVER, 1) as (node,):
        expect(node.do("SET", "a", "1"), "+OK", "SET")
        shutil.rmtree(node.directory)
        await_notice(node)
        check("not written" in Connection(node).ask("SAVE"), "SAVE fails")
        fetched = os.path.join(directory, "fetched.rdb")
        subprocess.run(["redis-cli", "-p", str(node.address[1]), "--rdb", fetched], check=True, capture_output=True,
                       timeout=PATIENCE_SECONDS)
    expect_in_dump(fetched, "1")


def test_a_member_neither_acknowledges_nor_votes():
    with nodes.Cluster(build.SERVER, 3, SOON) as members:
        leader = members.leader()
        emptied, other = (node for node in members if node is not leader)
        delete(emptied)
        await_notice(emptied)
        check("REPLACE" in emptied.log(), "the log names the remedy")
        check("redis-cli --rdb" in emptied.log(), "the log has the first step if all nodes were emptied")
        await_fact(lambda: Connection(leader).info("connected_slaves") == "1", "the leader counts it as failed")
        nodes.await_ok(leader, "SET a 1")

        leader.kill()
        await_fact(lambda: Connection(other).info("raft_role") != "follower", "the other node campaigns")
        check("CLUSTERDOWN" in Connection(other).ask("SET a 2"), "two nodes without its vote are no majority")
        leader.start()
        nodes.await_ok(other, "SET b 1")
        expect(other.do("GET", "a"), "1", "the acknowledged write")
        expect(os.listdir(emptied.directory), [], "the files")


def compact(node):
    """After that, the node cannot start without its snapshot."""
    expect(node.do("SET", "a", "1"), "+OK", "SET")
    node.do("BGREWRITEAOF")
    await_fact(lambda: not pathlib.Path(node.directory, "log-0000000001").exists(), "the log is compacted")
    await_fact(lambda: Connection(node).info("aof_rewrite_in_progress") == "0", "the rewrite ends")


@pytest.mark.parametrize("count, witnesses", [(1, 0), pytest.param(3, 1, marks=pytest.mark.long)])
def test_deleted_snapshot_is_replaced(count, witnesses):
    """`rm *.rdb` is harmless under a running Redis."""
    with nodes.Cluster(build.SERVER, count, witnesses=witnesses) as members:
        compact(members[0])
        snapshots = [pathlib.Path(node.directory, "snapshot.rdb") for node in members]
        for node, path in zip(members, snapshots):
            node.do("RAFT", "SNAPSHOT")
            check(REPLACEMENT not in node.log(), "no false alarm")
        for path in snapshots:
            path.unlink()
        await_fact(lambda: all(path.exists() for path in snapshots), "the nodes have new snapshots")
        # A data node may first write one for the witness, and then has nothing to report.
        expect(members[-1].log().count(REPLACEMENT), 1, "warnings")
        for node in members:
            node.kill()
        for node in members:
            node.start()
        nodes.wait_until_served(members)
        expect(members[0].do("GET", "a"), "1", "the value after the restart")


def test_shutdown_replaces_a_deleted_snapshot():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        compact(node)
        expect(node.do("SAVE"), "+OK", "a current dump does not replace it")
        pathlib.Path(node.directory, "snapshot.rdb").unlink()
        expect(stop(node), 0, "the exit status")
        node.start()
        nodes.wait_until_served([node])
        expect(node.do("GET", "a"), "1", "the value after the restart")


@pytest.mark.parametrize("stops, files, options", [
    pytest.param(True, "log-0000000002", [], id="shutdown-middle"),
    pytest.param(True, "log-0000000002", ["--hz", "1"], id="shutdown-before-the-first-periodic-check"),
    pytest.param(True, "log-0000000001", [], id="shutdown-oldest", marks=pytest.mark.long),
    pytest.param(False, "log-0000000002", [], id="kill-middle", marks=pytest.mark.long),
    pytest.param(False, "log-000000000[13]", [], id="kill-gaps", marks=pytest.mark.long)])
def test_snapshot_replaces_deleted_older_log_files(stops, files, options):
    with nodes.Cluster(build.SERVER, 1, options) as (node,):
        expect(node.do("SET", "a", "1"), "+OK", "SET")
        for _ in range(4):
            node.do("SET", "filler", "x" * 3_000_000)
        delete(node, files)
        if stops:
            expect(stop(node), 0, "the exit status")
        else:
            await_fact(lambda: "saving terminated with success" in node.log(), "the node has a snapshot")
            await_fact(lambda: Connection(node).info("aof_rewrite_in_progress") == "0", "the log is replaced")
            node.kill()
        node.start()
        nodes.wait_until_served([node])
        expect(node.do("GET", "a"), "1", "the value after the restart")


def test_ordinary_changes_of_the_directory_are_no_deletion():
    with nodes.Cluster(build.SERVER, 1, ["--raft-log-retain", "0"]) as (node,):
        expect(node.do("SAVE"), "+OK", "SAVE")
        delete(node, "dump.rdb")
        moved = node.directory + "-moved"
        os.rename(node.directory, moved)
        for _ in range(5):
            expect(node.do("SET", "a", "x" * (4 << 20)), "+OK", "SET")
            check(node.do("RAFT", "SNAPSHOT") > 0, "a snapshot, after which log files are removed or reused")
        os.rename(moved, node.directory)
        check(REPLACEMENT not in node.log(), "no file is reported as missing")
        expect(stop(node), 0, "the exit status")


@pytest.mark.long
@pytest.mark.parametrize("has_quorum", [True, False], ids=["quorum", "no_quorum"])
def test_shutdown_of_a_member_with_a_gap_in_its_log(has_quorum):
    """Replacing the log needs a leader, but a snapshot does not."""
    with nodes.Cluster(build.SERVER, 3) as members:
        node = members.leader()
        others = [] if has_quorum else [each for each in members if each is not node]
        expect(node.do("SET", "a", "1"), "+OK", "SET")
        for _ in range(4):
            node.do("SET", "filler", "x" * 3_000_000)
        for other in others:
            other.kill()
        delete(node, "log-0000000002")
        expect(stop(node), 0, "the exit status")
        check(pathlib.Path(node.directory, "snapshot.rdb").exists(), "the node has a snapshot")
        for each in (node, *others):
            each.start()
        nodes.wait_until_served(members)
        expect(node.do("GET", "a"), "1", "the value after the restart")
