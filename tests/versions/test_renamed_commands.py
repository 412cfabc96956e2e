"""Below feature level 23, scripts ignore `rename-command` lines. After the upgrade, they follow them."""
import pytest

from harness import nodes
from harness.checks import check, expect
from harness.waits import await_fact
from versions import old_releases

pytestmark = [pytest.mark.long, old_releases.MAY_COMPILE]

UNKNOWN = "-ERR Unknown Redis command called from script"


def replies(node):
    return [node.do("EVAL", f"return redis.pcall('{name}', 'k')", 0) for name in ("get", "fetch")]


def test_upgrade():
    with old_releases.cluster(22, 3, ["--rename-command", "GET", "fetch"]) as members:
        expect(replies(members[0]), [None, UNKNOWN], "scripts keep the original names")
        old_releases.upgrade(*members)
        await_fact(lambda: replies(members[1]) == [UNKNOWN, None], "scripts follow the lines")
        check(nodes.equal_states(members), "all nodes come to one state")
