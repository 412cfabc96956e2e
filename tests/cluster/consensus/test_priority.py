"""Survivors that all have raft-priority 0 name the trouble and a remedy that works."""
import pytest

from harness import build, nodes, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact, wait_until

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.http]

TROUBLE = "No leader is being elected, and this node has raft-priority 0"
REMEDY = "CONFIG SET raft-priority 1"


def ask(node, line):
    """On a new connection, as an operator would during the outage."""
    with Connection(node) as client:
        client.ask("AUTH secret")
        return client.ask(line)


@pytest.mark.smoke
@pytest.mark.parametrize("leader_returns", [
    pytest.param(False, id="leader_fails"),
    pytest.param(True, id="leader_returns_with_priority_0", marks=pytest.mark.full)])
def test_no_candidate(leader_returns):
    with web.cluster(build.SERVER, 3) as cluster:
        survivors = cluster[1:]
        for node in survivors:
            nodes.await_ok(node, "CONFIG SET raft-priority 0")
        wait_until(lambda: b"master" in cluster[0].ask("ROLE"), "the only node with priority 1 leads")
        nodes.await_ok(cluster[0], "CONFIG SET requirepass secret")
        cluster[0].kill()
        if leader_returns:
            cluster[0].command += ["--raft-priority", "0"]
            cluster[0].start()

        for node in survivors:
            web.await_finding(node, "no-candidate", "stopped", by_status=False)
            health = web.status(node)["health"]
            check(health["level"] == "critical" and REMEDY in health["advice"], f"the status page: {health}")
            await_fact(lambda node=node: f"{TROUBLE}: run {REMEDY}" in ask(node, "RAFT STATUS"), "RAFT STATUS")
            await_fact(lambda node=node: f"{TROUBLE}: run {REMEDY}" in node.log(), "the server log")
            check("raft_serves:0" in ask(node, "INFO raft"), "it does not claim to serve")
            check("raft_leader_id:0" in ask(node, "INFO raft"), "it names no leader")

        expect(ask(survivors[0], REMEDY), "+OK", "the remedy")
        for node in survivors:
            await_fact(lambda node=node: ask(node, "SET key value") == "+OK", "the cluster serves again")
            await_fact(lambda node=node: TROUBLE not in ask(node, "RAFT STATUS") and "no-candidate" not in web.codes(node),
                       "no trouble")
