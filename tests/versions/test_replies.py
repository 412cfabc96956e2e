"""An upgraded cluster keeps its replies and its version until redis-compatibility is set. Its scripts become safe."""
import pathlib

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.compatibility import NEW, OLD, expect_replies, restart, restore, started_from
from harness.replicas import await_log
from versions import old_releases

pytestmark = old_releases.MAY_COMPILE

MIXED = (NEW[0], OLD[1])
LINES = ["--redis-version", "8.6.0", "--lua-rename-commands", "no", "--standalone-strict-scripts", "no",
         "--rename-command", "GETDEL", ""]
CALL = "return redis.pcall('getdel', 'missing')"


@pytest.mark.parametrize("value, wanted, by_edit", [("8", NEW, False), ("7.0", OLD, False), ("7.0", OLD, True)])
def test_upgrade(value, wanted, by_edit):
    with nodes.Cluster(old_releases.server(), 2, LINES) as members:
        old_releases.await_level(members, old_releases.LEVEL)
        for node in members:
            expect_replies(node, MIXED, "before the node's upgrade")
            expect(node.do("EVAL", CALL, 0), None, "scripts can call a disabled command")
            node.command[0] = build.SERVER
            restart(node)
            nodes.wait_until_served(members)
        await_log(members[0], "peer protocol version 25")
        expect_replies(members[0], MIXED, "after the upgrade")
        check("Unknown Redis command" in members[0].do("EVAL", CALL, 0), "scripts follow rename-command")
        expect(members[0].do("CONFIG", "GET", "standalone-strict-scripts")[1], "yes", "and the rules for shards")
        if by_edit:
            restart(members[1], "--redis-compatibility", value)
            nodes.wait_until_served(members)
        else:
            nodes.await_ok(members[1], f"CONFIG SET redis-compatibility {value}")
        restart(members[0])
        expect_replies(members[0], wanted, "after the step of the changelog")
        check(nodes.equal_states(members), "equal states")


def test_backup():
    with nodes.Cluster(old_releases.server(), 1) as (node,):
        nodes.await_ok(node, "SET key value")
        nodes.await_ok(node, "SAVE")
        data = pathlib.Path(node.directory, "dump.rdb").read_bytes()
    for arguments, wanted in (([], MIXED), (["--raft-log", "no"], MIXED), (["--redis-compatibility", "7.0"], OLD)):
        with started_from(data, *arguments) as (node,):
            expect_replies(node, wanted, f"a start from it with {arguments}")
    with nodes.Cluster(build.SERVER, 1) as (node,):
        restore(node, data)
        expect_replies(node, MIXED, "hamok restore")
