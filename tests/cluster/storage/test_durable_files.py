"""In a call trace, a directory sync follows each rename, and precedes the reply of the command that caused it."""
import contextlib
import os
import pathlib
import re
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS

pytestmark = pytest.mark.no_sanitizers


@contextlib.contextmanager
def traced_node():
    """Its configuration and ACL file are outside the data directory."""
    cluster = nodes.Cluster(build.SERVER, 1)
    root, (node,) = pathlib.Path(cluster.root), cluster.nodes
    (root / "users.acl").write_text("user reader on nopass +get\n")
    (root / "hamok.conf").write_text(f"aclfile {root}/users.acl\n")
    node.trace = root / "trace"
    node.traced = ["env", "LD_PRELOAD=" + build.preload("tracer"), f"HAMOK_TRACE_FILE={node.trace}", build.SERVER]
    node.command[:1] = [*node.traced, str(root / "hamok.conf")]
    with cluster:
        yield cluster, node


def read_trace(node):
    return [line.split() for line in node.trace.read_text().splitlines()]


def renames(calls):
    """For each: the new name, whether the file was synced before, and whether its thread synced both directories."""
    for at, call in enumerate(calls):
        if call[0] == "M":
            _, thread, inode, *directories, path = call
            yield (os.path.basename(path), ["F", thread, inode] in calls[:at],
                   all(["F", thread, directory] in calls[at:] for directory in directories))


def stop(node):
    node.process.terminate()
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")


def expect_synced(node, *names):
    """Empties the trace, so that a later process cannot make up for a missing sync."""
    found = list(renames(read_trace(node)))
    node.trace.unlink()
    expect([name for name, _, is_synced in found if not is_synced], [], "renames without a directory sync")
    expect(set(names) - {name for name, _, _ in found}, set(), "renames that the trace lacks")


@pytest.mark.smoke
def test_replies():
    with traced_node() as (_, node):
        for command, name in ("CONFIG REWRITE", "hamok.conf"), ("ACL SAVE", "users.acl"), ("SAVE", "dump.rdb"):
            start = len(read_trace(node))
            expect(Connection(node).ask(command), "+OK", command)
            calls = read_trace(node)[start:]
            found = list(renames(calls[:calls.index(["K"])]))
            check((name, True, True) in found, f"{command} replies when {name} is durable: {found}")


def test_life_of_a_directory():
    with traced_node() as (cluster, node):
        def run_tool(*arguments):
            return subprocess.run([*node.traced, "--dir", node.directory, *arguments], capture_output=True, text=True,
                                  timeout=PATIENCE_SECONDS, check=False).stdout

        for command in "SET a 1", "SAVE":
            expect(Connection(node).ask(command), "+OK", command)
        stop(node)
        expect_synced(node, "node", "access", "known-dumps", "snapshot.rdb", "dump.rdb")

        exported = os.path.join(cluster.root, "exported.rdb")
        run_tool("--export", exported)
        expect_synced(node, "exported.rdb")

        run_tool("--recover", "--confirm", re.search(r"last index (\d+)", run_tool("--recover"))[1])
        expect_synced(node, "recovery.part", "node", "before-recovery-1")

        os.rename(exported, os.path.join(node.directory, "restore.rdb"))
        node.start()
        cluster.wait_until_served()
        stop(node)
        expect_synced(node, "before-restore-1", "snapshot.rdb", "dump.rdb")


def test_no_private_copies():
    """Covers the paths that the traces do not reach."""
    sources = build.ROOT / "src"
    callers = {str(path.relative_to(sources)) for path in sources.rglob("*.[ch]")
               if re.search(r"\b(rename|renameat2?|directory_sync)\(", path.read_text())}
    of_server = {"server/disk/disk.c", "server/os/durable_file.c", "server/os/durable_file.h"}
    of_admin = {"admin/files.c", "admin/setup.c"}  # That program shares no code with the server.
    expect(callers, of_server | of_admin, "files that rename, or sync an open directory")
