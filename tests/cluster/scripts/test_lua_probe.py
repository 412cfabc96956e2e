"""A build whose Lua computes differently does not replay another build's scripts, and the documented
ways across such an update work. The other build is this one with another strtod()."""
import os
import re
import subprocess
import threading

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact
from versions import old_releases

pytestmark = pytest.mark.no_sanitizers

SCRIPT = "return redis.call('SET', KEYS[1], tostring(tonumber(ARGV[1])))"
OLD, NEW = "0.1", "0.1000000001"  # what each build stores
REFUSAL = "computes differently from the one that ran the scripts"


class Builds:
    def __init__(self, program, library):
        self.program = program
        self.other = ["env", f"LD_PRELOAD={os.path.abspath(library)}", program]

    def start_other(self, node, *arguments):
        command = node.command
        node.command = [*self.other, *command[1:], *arguments]
        node.start()
        node.command = command

    def refusal(self, node, *arguments):
        """What the other build prints before it exits."""
        before = len(node.log())
        self.start_other(node, *arguments)
        expect(node.process.wait(PATIENCE_SECONDS), 1, "the exit status")
        return node.log()[before:]

    def export(self, node):
        command = [*self.other, "--dir", node.directory, "--export", node.directory + ".rdb"]
        return subprocess.run(command, capture_output=True, text=True, check=True).stderr


@pytest.fixture
def builds():
    return Builds(build.SERVER, build.preload("other_strtod"))


def store(node, key):
    expect(Connection(node).do("EVAL", SCRIPT, 1, key, "0.1"), "+OK", f"the script stores {key}")


def await_value(node, key, value):
    await_fact(lambda: node.ask(f"GET {key}").endswith(f"\n{value}\r\n".encode()),
               f"{key} is {value}")


def run_scripts_until_closed(client):
    try:
        while True:
            client.do("EVAL", "return redis.call('INCR', 'busy')", 0)
    except OSError:
        pass


def stop_with_snapshots(members):
    """The procedure of the manual, while a client keeps sending scripts."""
    load = threading.Thread(target=run_scripts_until_closed, args=(Connection(members[-1]),))
    load.start()
    await_fact(lambda: members[0].ask("EXISTS busy") == b":1\r\n", "the client runs scripts")
    expect(Connection(members[0]).ask("CLIENT PAUSE 600000 WRITE"), "+OK", "the pause")
    # A script that was already on its way still enters the log. The read makes the client's node apply the pause,
    # and the second pause follows that node's last script in the log.
    members[-1].ask("EXISTS busy")
    expect(Connection(members[-1]).ask("CLIENT PAUSE 600000 WRITE"), "+OK", "the pause is renewed")
    for node in members:
        expect(Connection(node).ask("SAVE"), "+OK", "the last snapshot")
    for node in members:
        node.ask("SHUTDOWN NOW")
        expect(node.process.wait(PATIENCE_SECONDS), 0, "the node stops")
    load.join()


@pytest.mark.smoke
def test_without_scripts(builds):
    with nodes.Cluster(builds.program, 1) as (node,):
        node.ask("SET plain 1")
        node.kill()
        builds.start_other(node)
        await_value(node, "plain", 1)
        store(node, "key")
        await_value(node, "key", NEW)
        node.kill()
        node.start()
        expect(node.process.wait(PATIENCE_SECONDS), 1, "now the first build is refused")


def test_override(builds):
    with nodes.Cluster(builds.program, 1) as (node,):
        client = Connection(node)
        client.ask("MULTI")
        client.do("EVAL", SCRIPT, 1, "key", "0.1")
        expect(client.ask("EXEC"), ["+OK"], "a script in a transaction")
        node.kill()
        probe = re.search(r"--lua-accept-probe (\w+)", builds.refusal(node))[1]
        check(REFUSAL in builds.refusal(node, "--lua-accept-probe", "yes"), "another value")
        check("may differ" in builds.export(node), "an export warns")
        builds.start_other(node, "--lua-accept-probe", probe)
        await_value(node, "key", NEW)
        node.kill()
        builds.start_other(node)
        await_value(node, "key", NEW)


def test_single_node(builds):
    with nodes.Cluster(builds.program, 1) as (node,):
        store(node, "key")
        node.kill()
        check(REFUSAL in builds.refusal(node), "the other build is refused")
        node.start()
        await_value(node, "key", OLD)
        stop_with_snapshots([node])
        expect(builds.export(node), "", "an export has no script to run")
        builds.start_other(node)
        await_value(node, "key", OLD)
        node.kill()
        os.remove(os.path.join(node.directory, "snapshot.rdb"))
        builds.start_other(node)
        await_fact(lambda: "would not repeat the results" in node.log(), "no replay from index 1")
        check(NEW.encode() not in node.ask("GET key"), "no other data is served")


@old_releases.MAY_COMPILE
@pytest.mark.parametrize("spoil", [os.remove, lambda name: os.truncate(name, 45)], ids=["missing", "truncated"])
def test_unusable_record(builds, spoil):
    """Early releases write none."""
    with old_releases.cluster(22) as (node,):
        store(node, "key")
        node.kill()
        spoil(os.path.join(node.directory, "lua-probe"))
        old_releases.upgrade(node)
        await_value(node, "key", OLD)
        node.kill()
        check(REFUSAL in builds.refusal(node), "the record was written again")


def test_cluster(builds):
    with nodes.Cluster(builds.program, 3) as members:
        store(members[0], "old")
        stop_with_snapshots(members)
        for node in members:
            builds.start_other(node)
        nodes.await_ok(members[0], "CLIENT UNPAUSE")
        store(members[0], "new")
        for node in members:  # A later start must remember which scripts were the old build's.
            node.kill()
        for node in members:
            builds.start_other(node)
        await_value(members[0], "new", NEW)
        joiner = nodes.Node(builds.program, nodes.free_port([]), members[0].directory + "-joiner",
                            ["--join", "%s:%d" % members[0].address])
        builds.start_other(joiner)
        for node in (*members, joiner):
            await_value(node, "old", OLD)
            await_value(node, "new", NEW)
        check(nodes.equal_states([*members, joiner]), "a node that joins has the same state")
