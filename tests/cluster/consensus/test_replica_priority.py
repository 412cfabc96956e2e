"""A node with replica-priority 0 leads only while no other can."""
import pytest

from harness import build, nodes
from harness.checks import expect
from harness.connection import Connection
from harness.sentinels import NAME, Cluster, ask, fields
from harness.waits import await_fact

FAILOVER = f"SENTINEL FAILOVER {NAME}"
QUICK = ["--raft-election-timeout", "300", "--raft-heartbeat-interval", "30"]


def create(priorities, arguments=QUICK, witnesses=0):
    cluster = Cluster(build.SERVER, arguments=arguments, witnesses=witnesses)
    for node, priority in zip(cluster.nodes, priorities):
        node.command += ["--replica-priority", str(priority)]
    return cluster


def await_leadership(node):
    await_fact(lambda: b"master" in node.ask("ROLE"), f"{node.address} leads")


def priorities(node):
    replicas = ask(node.sentinel, f"SENTINEL REPLICAS {NAME}")
    return [] if isinstance(replicas, str) else sorted(fields(one)["slave-priority"] for one in replicas)


@pytest.mark.smoke
def test_preferred_node_leads():
    with create([100, 0, 7], nodes.CALM) as cluster:
        first, second, third = cluster.nodes
        nodes.await_ok(first, "REPLICAOF NO ONE")
        expect(third.do("REPLICAOF", *first.address), "+OK", "REPLICAOF")
        await_leadership(first)
        await_fact(lambda: priorities(first) == ["0", "7"], "the Sentinel port shows the values")
        expect([Connection(node).info("slave_priority") for node in (second, third)], ["0", "7"], "INFO")
        expect(ask(first.sentinel, FAILOVER), "+OK", "SENTINEL FAILOVER")
        await_leadership(third)
        expect(ask(third, "CONFIG SET slave-priority 0"), "+OK", "the old name")
        await_leadership(first)
        await_fact(lambda: "its replica-priority is 0" in third.log(), "the server log has the reason")
        await_fact(lambda: ask(first.sentinel, FAILOVER).startswith("-NOGOODSLAVE"), "as in Redis")

        expect([ask(second, "REPLICAOF NO ONE"), third.do("REPLICAOF", *second.address)], ["+OK"] * 2, "a failover")
        await_leadership(second)
        for number in range(1, 50):
            expect([ask(second, "INCR n"), ask(second, "ROLE")[0]], [number, "master"], "it overrides the priority")
        expect(ask(second.sentinel, FAILOVER), "+OK", "the way back")
        await_leadership(first)
        await_fact(lambda: ask(first.sentinel, FAILOVER).startswith("-NOGOODSLAVE"), "the override has ended")


@pytest.mark.parametrize("witnesses", [0, 1])
def test_never_without_a_leader(witnesses):
    with create([100, 0, 0], witnesses=witnesses) as cluster:
        preferred, other, _ = cluster.nodes
        for fault in (cluster.restart, cluster.kill):
            await_leadership(preferred)
            with fault(preferred):
                nodes.await_ok(other, "SET key value")
        await_leadership(preferred)


def test_all_at_zero():
    with create([0, 0, 0], nodes.CALM) as cluster:
        leader = cluster.settled_leader()
        term = int(Connection(leader).info("raft_current_term"))
        expect(ask(leader.sentinel, FAILOVER), "+OK", "SENTINEL FAILOVER")
        leader = cluster.settled_leader()
        nodes.await_ok(leader, "SET key value")
        expect(int(Connection(leader).info("raft_current_term")), term + 1, "one election")
