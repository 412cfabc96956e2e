"""The log's files follow the write rate, and a node may end while it fills one with zeros."""
import contextlib
import os
import pathlib
import signal
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact
from versions import old_releases

MIB = 1 << 20
VALUE = "x" * (MIB // 4)


def sizes(node, pattern):
    found = []
    for path in pathlib.Path(node.directory).glob(pattern):
        with contextlib.suppress(FileNotFoundError):
            found.append(path.stat().st_size)
    return found


def write(node, mebibytes):
    with Connection(node) as client:
        for _ in range(4 * mebibytes):
            expect(client.do("SET", "large", VALUE), "+OK", "SET")


def await_log_below(node, mebibytes):
    for limit in range(900, mebibytes - 1, -10):  # Each step has its own timeout.
        await_fact(lambda limit=limit: sum(sizes(node, "log-*")) < limit * MIB, f"the log is below {limit} MiB")


@pytest.mark.smoke
def test_a_short_burst_leaves_small_log_files():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        write(node, 20)
        check(max(sizes(node, "log-*")) <= 8 * MIB, "no segment exceeds 8 MiB")


@pytest.mark.parametrize("ending", [signal.SIGKILL, signal.SIGTERM], ids=["kill", "shutdown"])
def test_a_node_ends_while_it_fills_a_segment(ending):
    with nodes.Cluster(build.SERVER, 1, ["--save", ""]) as (node,):
        client = Connection(node)
        counts = []

        def is_filling():
            client.do("SET", "large", VALUE)
            counts.append(client.do("INCR", "counter"))
            return len(counts) >= 16 and sizes(node, "log-*.new")

        await_fact(is_filling, "a segment is being filled")
        node.process.send_signal(ending)
        expect(node.process.wait(), 0 if ending == signal.SIGTERM else -ending, "the exit status")
        pathlib.Path(node.directory, "log-0000000001.new").write_bytes(bytes(MIB))
        node.start()
        nodes.wait_until_served([node])
        expect(node.do("GET", "counter"), str(counts[-1]), "no write is lost")
        await_fact(lambda: not sizes(node, "log-*.new"), "no half-filled segment is left")


def test_a_start_keeps_files_that_only_resemble_a_segment():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        paths = [pathlib.Path(node.directory, name) for name in ("log-rotation.new", "log-2024.new")]
        for path in paths:
            path.write_text("another program's")
        node.kill()
        node.start()
        nodes.wait_until_served([node])
        expect([path.name for path in paths if not path.exists()], [], "no file is removed")


@pytest.mark.long
def test_a_flush_can_be_undone_after_the_write_rate_has_fallen():
    with nodes.Cluster(build.SERVER, 3, nodes.CALM, witnesses=1) as members, nodes.Cluster(build.SERVER, 1) as (other,):
        write(members.leader(), 50)
        expect(members.leader().do("FLUSHALL"), "+OK", "FLUSHALL")
        write(other, 50)
        await_fact(lambda: sizes(other, "snapshot.rdb"), "the same load without a flush leads to a snapshot")
        for node in members:
            listed = subprocess.run([build.SERVER, "--dir", node.directory, "--list"], capture_output=True, text=True,
                                    check=True, timeout=PATIENCE_SECONDS)
            check("FLUSHALL removed 1 key" in listed.stdout, listed.stdout)


@pytest.mark.long
def test_the_log_of_a_burst_is_released_afterwards():
    with nodes.Cluster(build.SERVER, 1, ["--save", ""]) as (node,):
        write(node, 300)
        await_log_below(node, 150)


@pytest.mark.long
@old_releases.MAY_COMPILE
def test_an_upgrade_releases_spares_and_the_release_opens_them_again():
    release = old_releases.server()
    with nodes.Cluster(release, 3, nodes.CALM, on_disk=True) as members:
        node = members.follower()
        await_fact(lambda: write(members.leader(), 20) or sum(sizes(node, "log-*[0-9]")) > 400 * MIB,
                   "the release prepares its spares")
        for program in (build.SERVER, release):
            node.kill()
            node.command[0] = os.fspath(program)
            node.start()
            nodes.wait_until_served(members)
            if program == build.SERVER:
                await_log_below(node, 120)
            write(members.leader(), 30)
            check(nodes.equal_states(members), "all nodes have the same data")
        check("corrupt" not in node.log(), "both versions find the log intact")
