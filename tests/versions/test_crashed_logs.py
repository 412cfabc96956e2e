"""A release logs a command and aborts while applying it. This build must start on the same
directories, apply the command correctly and keep all other data, on one node and on three."""
import resource

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact
from versions import old_releases

pytestmark = [pytest.mark.long, pytest.mark.no_sanitizers, old_releases.MAY_COMPILE]

RELEASE = "a82b1c9"
COPY_AFTER_DELETION = ("redis.call('SREM', 's', 'a') "
                       "redis.call('RESTORE', 'copy', 0, redis.call('DUMP', 's'))")
STORE_HUGE = ("SORT", "list", "BY", "nosort", "GET", "huge:*", "STORE", "precious")
# The commands that prepare the crash, the one that causes it, and commands with their replies
# after the upgrade.
CASES = (
    (["SADD s a b c"], ("EVAL", COPY_AFTER_DELETION, 0),
     [("SORT s ALPHA", ["b", "c"]), ("SORT copy ALPHA", ["b", "c"])]),
    (["CONFIG SET proto-max-bulk-len 2gb", f"SETRANGE huge:a {1 << 30} x", "RPUSH list a"],
     STORE_HUGE,
     [(" ".join(STORE_HUGE), "-ERR Element too large: a list element can have at most 1 GiB"),
      ("STRLEN huge:a", (1 << 30) + 1)]),
)


@pytest.mark.parametrize("count", [1, 3], ids=["one_node", "three_nodes"])
@pytest.mark.parametrize("case", CASES, ids=["copy_after_deletion", "store_huge"])
def test_crashed_log(case, count):
    old, new = old_releases.server(RELEASE), build.SERVER
    preparation, fatal, afterwards = case
    cluster = nodes.Cluster(old, count)
    with cluster as members:
        for node in members:
            resource.prlimit(node.process.pid, resource.RLIMIT_CORE, (0, 0))
        client = Connection(nodes.leader(members))
        for line in ("SET precious 1", *preparation):
            reply = client.ask(line)
            check(not str(reply).startswith("-"), f"{line}: {reply}")
        client.send(*fatal)
        await_fact(lambda: any(node.process.poll() is not None for node in members),
                   f"{RELEASE} aborts on {fatal[0]}")
        for node in members:
            node.kill()
        for node in members:
            node.command[0] = new
            node.start()
        cluster.wait_until_served()
        for node in members:
            client = Connection(node)
            for line, reply in (*afterwards, ("GET precious", "1")):
                expect(client.ask(line), reply, f"{count} nodes: {line}")
        check(nodes.equal_states(members), f"{count} nodes have the same state")
