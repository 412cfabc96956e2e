"""Other users cannot read the files that a node writes, and a kill leaves no temporary file for ever."""
import os
import pathlib
import signal
import subprocess

import pytest

from harness import build, nodes, process
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact

MEMORY = ["--raft-log", "no"]
ABANDONED = "temp-" + "1" * 20


def mode(path):
    return path.stat().st_mode & 0o777


def with_umask(node, umask):
    node.command[:0] = ["sh", "-c", f'umask {umask:o} && exec "$@"', "sh"]


def start(node):
    node.start()
    nodes.wait_until_served([node])


@pytest.mark.parametrize("options", [pytest.param([], marks=pytest.mark.smoke), MEMORY], ids=["durable", "memory"])
@pytest.mark.parametrize("umask, expected", [(0o000, 0o660), (0o022, 0o640), (0o077, 0o600)])
def test_modes_in_the_data_directory(options, umask, expected):
    (node,) = nodes.Cluster(build.SERVER, 1, options).nodes
    with_umask(node, umask)
    start(node)
    expect([node.do("SET", "a", 1), node.do("SAVE")], ["+OK"] * 2, "SAVE")
    expect(mode(pathlib.Path(node.directory, "dump.rdb")), expected, "the dump's mode")
    node.kill()  # A running node may rename a file while its directory is read.
    readable = {path.name for path in pathlib.Path(node.directory).iterdir() if mode(path) & 0o007}
    expect(readable - {"node"}, set(), "files that others can read")


@pytest.mark.parametrize("lines, command, name, before, after", [
    ("aclfile {}/users.acl", "ACL SAVE", "users.acl", 0o644, 0o640),
    ("aclfile {}/users.acl", "ACL SAVE", "users.acl", 0o600, 0o600),
    ("", "ACL SETUSER app on >secret; CONFIG REWRITE", "hamok.conf", 0o644, 0o640),
    ("", "CONFIG SET requirepass secret; CONFIG REWRITE", "hamok.conf", 0o644, 0o640),
    ("", "CONFIG SET timeout 5; CONFIG REWRITE", "hamok.conf", 0o644, 0o644),
])
def test_modes_of_rewritten_files(directory, lines, command, name, before, after):
    (directory / "users.acl").write_text("")
    (directory / "hamok.conf").write_text(lines.format(directory) + "\n")
    (directory / name).chmod(before)
    (node,) = nodes.Cluster(build.SERVER, 1).nodes
    node.command.insert(1, str(directory / "hamok.conf"))
    with_umask(node, 0o022)
    start(node)
    with Connection(node) as client:
        for line in command.split("; "):
            expect(client.ask(line), "+OK", line)
    expect(mode(directory / name), after, "the mode")


def test_kill_during_a_save_in_a_shared_directory():
    (saving,), (other,) = (nodes.Cluster(build.SERVER, 1, MEMORY).nodes for _ in range(2))
    other.command += ["--dir", saving.directory, "--dbfilename", "other.rdb"]
    folder = pathlib.Path(saving.directory)
    start(saving)
    saving.do("SET", "a", os.urandom(4 << 20))

    def is_stopped_in_a_save():
        saving.process.send_signal(signal.SIGCONT)
        saving.do("BGSAVE")  # Each waits for the next second before its rename.
        process.suspend(saving)
        return list(folder.glob("temp-*.rdb"))

    await_fact(is_stopped_in_a_save, "a save is under way")
    (temporary,) = folder.glob("temp-*.rdb")
    foreign = [folder / name for name in ("temp-4711.rdb", "temp-0123456789abcdef.rdb", ABANDONED + ".txt")]
    for path in foreign:
        path.write_text("of Redis, release 0.24 or the user")
    start(other)
    check(temporary.exists(), "a running server's file stays")
    saving.kill()
    start(saving)
    expect(sorted(folder.glob("temp-*")), sorted(foreign), "only the abandoned file is gone")


@pytest.mark.no_sanitizers
def test_kill_during_other_writes(directory):
    folders = [directory / name for name in ("config", "acl", "export")]
    for folder in folders:
        folder.mkdir()
    (folders[1] / "users.acl").write_text("")
    (folders[0] / "hamok.conf").write_text(f"aclfile {folders[1]}/users.acl\n")
    (node,) = nodes.Cluster(build.SERVER, 1).nodes
    node.command.insert(1, str(folders[0] / "hamok.conf"))
    os.makedirs(node.directory)
    leftovers = [folder / (ABANDONED + ".tmp") for folder in (*folders[:2], pathlib.Path(node.directory))]
    for path in leftovers:
        path.write_text("left by a kill")
    start(node)
    expect([path for path in leftovers if path.exists()], [], "after a start")
    node.kill()
    export = [build.SERVER, "--dir", node.directory, "--export", str(folders[2] / "a.rdb")]
    killing = ["env", f"LD_PRELOAD={build.preload('failing_step')}", "HAMOK_FAILING_STEP=-1"]
    subprocess.run([*killing, *export], timeout=PATIENCE_SECONDS, check=False, capture_output=True)
    expect(len(list(folders[2].glob("temp-*.tmp"))), 1, "the file of a killed export")
    subprocess.run(export, timeout=PATIENCE_SECONDS, check=True, capture_output=True)
    expect(os.listdir(folders[2]), ["a.rdb"], "after the next export")
