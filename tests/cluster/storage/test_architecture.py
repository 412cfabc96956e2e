"""A log is not replayed on another architecture if a result could differ. Here the other architecture is an edit of the
directory's record; tests/arm64 uses a real one."""
import pathlib
import platform
import re
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.waits import PATIENCE_SECONDS, wait_until

MODELS = {"x86-64": 64, "arm64": 113}
OWN, OTHER = MODELS if platform.machine() == "x86_64" else reversed(MODELS)
REFUSAL = f"was written on {OTHER}, and this architecture could compute"

pytestmark = pytest.mark.cluster(nodes=1, arguments=["--raft-history", "1h"])


def swap_architectures(node):
    path = pathlib.Path(node.directory, "lua-probe")
    text, count = re.subn(r"(?<=float-model )\d+", lambda model: str(sum(MODELS.values()) - int(model[0])),
                          path.read_text())
    check(count > 0, "the architecture is recorded")
    path.write_text(text)


def move(node):
    node.ask("SHUTDOWN")
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the node stops")
    swap_architectures(node)


def start(node):
    node.start()
    nodes.wait_until_served([node])


def run_offline(node, *arguments):
    done = subprocess.run([build.SERVER, "--dir", node.directory, *arguments], capture_output=True, text=True)
    return done.returncode, done.stderr


def export(node, *arguments):
    return run_offline(node, "--export", node.directory + ".rdb", *arguments)


def last_index(node):
    return nodes.state(node)[0].decode()


@pytest.mark.smoke
@pytest.mark.parametrize("command", ["INCRBYFLOAT k 0.1", "HINCRBYFLOAT k f 0.1", "INCREX k BYFLOAT 0.1",
                                     "BLPOP k 0.001", "EVAL \"return redis.call('SET', 'k', 458.07 % 0.7)\" 0"],
                         ids=lambda command: command.split()[0])
def test_replay_is_refused(cluster, command):
    node = cluster[0]
    before = last_index(node)
    check(not node.ask(command).startswith(b"-"), "the command runs")
    move(node)
    node.start()
    expect(node.process.wait(PATIENCE_SECONDS), 1, "the start fails")
    check(REFUSAL in node.log(), "the start names the cause")
    for status, errors in export(node), run_offline(node, "--recover"):
        check(status == 1 and REFUSAL in errors, errors)
    expect(export(node, "--until-index", before), (0, ""), "an export that ends earlier")
    swap_architectures(node)
    start(node)


def test_other_commands_are_replayed(cluster):
    node = cluster[0]
    expect(node.do("ZINCRBY", "z", "0.1", "m"), "0.1", "a double")
    for line in ('SCRIPT LOAD "return 1"', 'EVAL_RO "return 2" 0', "SCRIPT FLUSH"):
        check(not node.ask(line).startswith(b"-"), line)
    move(node)
    expect(export(node), (0, ""), "an export")
    start(node)
    expect(node.do("ZSCORE", "z", "m"), "0.1", "the replayed score")


def test_history_keeps_the_architecture_of_each_entry(cluster):
    node = cluster[0]
    node.do("INCRBYFLOAT", "k", "0.1")
    before_move = last_index(node)
    node.do("SET", "later", 1)
    node.do("SAVE")
    move(node)
    start(node)
    node.do("INCRBYFLOAT", "k", "0.1")
    node.kill()
    start(node)
    expect(node.do("GET", "k"), "0.2", "this architecture replays its own entries")
    node.kill()
    expect(export(node), (0, ""), "the present state")
    check(REFUSAL in export(node, "--until-index", before_move)[1], "a state before the move")
    check(REFUSAL in run_offline(node, "--list")[1], "the list of the history")
    swap_architectures(node)
    expect(export(node, "--until-index", before_move), (0, ""), "that state, on the previous architecture")
    check(REFUSAL in export(node)[1], "the present state, on the previous architecture")


def test_history_after_a_move(cluster):
    """The snapshot of the move is the only one from which this architecture can replay."""
    node = cluster[0]
    node.do("INCRBYFLOAT", "k", "0.1")
    node.do("SAVE")
    move(node)
    start(node)
    node.do("INCRBYFLOAT", "k", "0.1")
    before_flush = last_index(node)
    for line in ("FLUSHALL", "SAVE", "SET a 1", "SAVE", "SHUTDOWN"):
        node.ask(line)
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the node stops")
    expect(export(node, "--until-index", before_flush), (0, ""), "the state before the FLUSHALL")
    listed = subprocess.run([build.SERVER, "--dir", node.directory, "--list"], capture_output=True, text=True).stdout
    check(re.search(r"--before .*FLUSHALL", listed, re.I), listed)


@pytest.mark.parametrize("kept_bytes", [None, 4096])
def test_an_incomplete_copy_is_not_taken_over(cluster, kept_bytes):
    node = cluster[0]
    node.do("SET", "padding", "v" * 10000)
    node.do("INCRBYFLOAT", "k", "0.1")
    move(node)
    whole = {path: path.read_bytes() for path in pathlib.Path(node.directory).glob("log-*")}
    for path in whole:
        path.unlink()
        if kept_bytes:
            path.write_bytes(whole[path][:kept_bytes])
    node.start()
    expect(node.process.wait(PATIENCE_SECONDS), 1, "the start fails")
    check("copy the whole directory again" in node.log(), "the start names the remedy")
    for path, data in whole.items():
        path.write_bytes(data)
    node.start()
    expect(node.process.wait(PATIENCE_SECONDS), 1, "the whole log is still refused")
    check(REFUSAL in node.log(), "the start names the cause")


def test_record_of_a_release(cluster):
    """It has no float model, but its Lua probe tells the architecture."""
    node = cluster[0]
    node.do("INCRBYFLOAT", "k", "0.1")
    node.kill()
    path = pathlib.Path(node.directory, "lua-probe")
    own = re.sub(r"(float-model|level 22) .*\n", "", path.read_text())
    path.write_text(re.sub(r"(?m)^(level \d+) .*", r"\1 " + {"x86-64": "2be0750a", "arm64": "3a6b88d2"}[OTHER], own))
    check(REFUSAL in export(node)[1], "an export")
    node.start()
    expect(node.process.wait(PATIENCE_SECONDS), 1, "the start fails")
    path.write_text(own)
    start(node)
    expect(node.do("GET", "k"), "0.1", "the architecture that wrote it opens it")


@pytest.mark.parametrize("text", [None, "node"], ids=["missing", "corrupt"])
def test_lost_record(cluster, text):
    node = cluster[0]
    path, identity = (pathlib.Path(node.directory, name) for name in ("lua-probe", "node"))
    level = node.do("CONFIG", "GET", "raft-peer-protocol")[1]
    wait_until(lambda: f"level {level}\n" in identity.read_text(), "the feature level", [node])

    def lose_record():
        node.kill()
        path.unlink()
        if text:
            path.write_text(text)

    lose_record()
    start(node)
    node.do("INCRBYFLOAT", "k", "0.1")
    lose_record()
    check("if another architecture wrote the log" in export(node)[1], "an export warns")
    node.start()
    expect(node.process.wait(PATIENCE_SECONDS), 1, "with a command that depends on the architecture, the start fails")
    node.command += re.search(r"lua-probe is (?:missing|corrupt), .* start once with (.*)", node.log())[1].split()
    start(node)
    node.kill()
    del node.command[-2:]
    start(node)
    expect(node.do("GET", "k"), "0.1", "the data")
