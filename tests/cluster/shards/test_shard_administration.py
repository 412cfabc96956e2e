"""hamok-rebalance, and the administration of shards whose nodes have only standalone ports."""
import os
import re
import subprocess

import pytest

from harness import build, shards
from harness.admin import HAMOK_REBALANCE
from harness.checks import check, expect
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = pytest.mark.no_sanitizers


def rebalance(*arguments, status=0, text="", **environment):
    done = subprocess.run([HAMOK_REBALANCE, *arguments], capture_output=True, text=True, check=False,
                          timeout=PATIENCE_SECONDS, env={**os.environ, **environment})
    check(done.returncode == status and text in done.stdout + done.stderr, f"{arguments}: {done}")


def own_ranges(group):
    return re.search(r"^own_shard:.*,slot_ranges=([-\d ]*)", group.do("INFO", "cluster"), re.M)[1]


@pytest.mark.smoke
def test_tool_and_ids():
    with shards.Shards(build.SERVER, [1, 1], ["--port-mode", "standalone"], meet=False) as groups:
        first, second = groups
        addresses = ["%s:%d" % group[0].address for group in groups]
        for wrong in ([], ["host"], ["--all", *addresses], [*addresses, "--evict"], addresses * 33):
            rebalance(*wrong, status=2, text="usage:")
        rebalance(*addresses, status=1, text="connects by itself", REDIS_CLI="docker exec hamok redis-cli")
        rebalance(addresses[0], addresses[0], status=1, text="are in the same group")
        second.do("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
        rebalance(*addresses, status=1, text="have different functions")
        second.do("ACL", "SETUSER", "app", "on", ">secret")
        rebalance(*addresses, status=1, text="have different users")
        rebalance("--skip-checks", *addresses, text="The slots are spread evenly over 2 shards\n")
        rebalance(addresses[0], status=1, text=f"also has the shard of {addresses[1]}")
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
        await_fact(lambda: "cluster_shard_state:forgotten" in second.do("INFO", "cluster"), "it knows that")
        rebalance(*reversed(addresses), status=1, text="was removed")
        rebalance(*addresses, text="joins the cluster")
        expect(list(map(own_ranges, groups)), ["0-8191", "8192-16383"], "the shard has returned")


def test_tool_replaces_a_shard():
    """One group joins while another is removed, and the slots are counted although the data is skewed."""
    with shards.Shards(build.SERVER, [1, 1, 1], ["--cluster-migration-pace", "100"], meet=False) as groups:
        first, second, third = ("%s:%d" % group[0].address for group in groups)
        groups[0].do("SETRANGE", shards.tag_in(1, 100), 5_000_000, "x")
        rebalance(first, second)
        rebalance("--remove-others", second, third, text=f"Removed the shard of {first}")
        expect([sum(last - start + 1 for start, last in ranges) for ranges in shards.await_agreement(groups[1:])],
               [8192, 8192], "the slots")
