"""Administration of shards whose nodes have only standalone ports. tests/cluster/manual runs the runbooks there."""
import re
import subprocess

import pytest

from harness import build, shards
from harness.checks import check, expect
from harness.waits import PATIENCE_SECONDS

pytestmark = pytest.mark.no_sanitizers


def rebalance(*arguments):
    done = subprocess.run([build.ROOT / "scripts/rebalance", *arguments], capture_output=True, text=True, check=False,
                          timeout=PATIENCE_SECONDS)
    check(done.returncode == 0, f"{arguments}: {done}")


def own_ranges(group):
    return re.search(r"^own_shard:.*,slot_ranges=([-\d ]*)", group.do("INFO", "cluster"), re.M)[1]


@pytest.mark.smoke
def test_tool_and_ids():
    with shards.Shards(build.SERVER, [1, 1], ["--port-mode", "standalone"], meet=False) as groups:
        first, second = groups
        addresses = ["%s:%d" % group[0].address for group in groups]
        rebalance(*addresses)
        expect(list(map(own_ranges, groups)), ["0-8191", "8192-16383"], "the second group has joined")
        own, other = (group.do("CLUSTER", "MYSHARDID") for group in groups)
        check(f"shard0:id={other}," in first.do("INFO", "cluster"), "INFO has the same id")
        for words, error in [(["FORGET", own], "own id"), (["FORGET", other], "owns slots"),
                             (["FORGET", other, "FORCE"], "is reachable"), (["FORGET", "0" * 40], "Unknown node"),
                             (["MIGRATESLOTS", "SLOTSRANGE", 1, 1, "NODE", own], "in this shard"),
                             (["DRAIN", "EVICT"], "Unknown node")]:
            reply = first.do("CLUSTER", *words)
            check(shards.is_error(reply) and error in reply, f"{words}: {reply}")
        rebalance("--remove-others", addresses[0])
        expect(own_ranges(first), "0-16383", "the second shard is empty")
        check(other not in first.do("INFO", "cluster"), "and forgotten")
