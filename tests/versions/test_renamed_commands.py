"""An upgrade with `rename-command` lines makes scripts follow them when the last node is upgraded."""
import pathlib

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.waits import await_fact
from versions import old_releases

pytestmark = [pytest.mark.long, old_releases.MAY_COMPILE]

RELEASE = "74968c4"
UNKNOWN = "-ERR Unknown Redis command called from script"


def replies(node):
    return [node.do("EVAL", f"return redis.pcall('{name}', 'k')", 0) for name in ("get", "fetch")]


def test_upgrade():
    with nodes.Cluster(old_releases.server(RELEASE), 3, ["--rename-command", "GET", "fetch"]) as members:
        for node in members:
            await_fact(lambda node=node: "level 22\n" in pathlib.Path(node.directory, "node").read_text(),
                       "the directory records the level, so that edits are detected")
        for node in members:
            expect(replies(node), [None, UNKNOWN], "scripts keep the original names")
            node.kill()
            node.command[0] = build.SERVER
            node.start()
            nodes.wait_until_served(members)
            check(isinstance(node.do("CLIENT", "KILL", "USER", "default"), int), "CLIENT KILL USER replies")
            check(nodes.equal_states(members), "all nodes come to one state")
        await_fact(lambda: replies(members[1]) == [UNKNOWN, None], "scripts follow the lines")
        check(nodes.equal_states(members), "all nodes come to one state")
