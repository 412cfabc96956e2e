"""A successful SENTINEL FAILOVER ends CLIENT PAUSE, which in Redis stays with the former master. Nothing else does."""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.replicas import Replica
from harness.sentinels import NAME, Cluster, ask
from harness.waits import await_fact

FAILOVER = f"SENTINEL FAILOVER {NAME}"


def pause(node, mode="WRITE"):
    expect(ask(node, f"CLIENT PAUSE 600000 {mode}"), "+OK", "CLIENT PAUSE")


def is_paused(node):
    """ACL SETUSER goes through the log behind the write, and is not paused."""
    with Connection(node) as writer, Connection(node) as observer:
        writer.ask("PING")
        writer.send("SET", "probe", "written")
        return [observer.ask("ACL SETUSER bystander"), observer.ask("EXISTS probe")] == ["+OK", 0]


def other_than(cluster, node):
    return next(other for other in cluster.nodes if other is not node)


@pytest.mark.parametrize("mode, asks_leader", [pytest.param("WRITE", True, id="write", marks=pytest.mark.smoke),
                                               pytest.param("ALL", False, id="all")])
def test_ends_the_pause(mode, asks_leader):
    with Cluster(build.SERVER, arguments=nodes.CALM) as cluster:
        leader = cluster.settled_leader()
        follower = other_than(cluster, leader)
        with Connection(follower) as writer:
            pause(leader, mode)
            writer.send("INCR", "n")
            expect(ask((leader if asks_leader else follower).sentinel, FAILOVER), "+OK", "SENTINEL FAILOVER")
            expect(writer.read(), 1, "the write that waited")
        expect([ask(node, "INCR n") for node in cluster.nodes], [2, 3, 4], "every node takes writes")


def test_client_that_leaves():
    with Cluster(build.SERVER, arguments=nodes.CALM) as cluster:
        leader = cluster.settled_leader()
        pause(leader)
        with Connection(leader.sentinel) as sentinel:
            sentinel.socket.sendall(f"PING\r\n{FAILOVER}\r\n".encode())
            sentinel.socket.recv(1)  # Closing with unread input resets the connection.
        expect(ask(leader, "INCR n"), 1, "the write")


def test_keeps_the_pause():
    with Cluster(build.SERVER, arguments=nodes.CALM) as cluster:
        leader = cluster.settled_leader()
        ask(leader, "ACL SETUSER operator on >o +failover")
        pause(leader)
        with Connection(leader.sentinel) as sentinel:
            expect([sentinel.ask("AUTH operator o"), sentinel.ask(FAILOVER)], ["+OK"] * 2, "SENTINEL FAILOVER")
        check(is_paused(leader), "after the failover of a user that may not run CLIENT UNPAUSE")
        await_fact(lambda: "may not run CLIENT UNPAUSE" in leader.log(), "the server log says why")

        expect(ask(leader, "RAFT TRANSFER"), "+OK", "RAFT TRANSFER")
        with cluster.restart(cluster.settled_leader()):
            pass
        leader = cluster.settled_leader()
        check(is_paused(leader), "after a transfer, and a restart of the leader")

        for node in cluster.nodes:
            if node is not leader:
                expect(ask(node, "CONFIG SET raft-priority 0"), "+OK", "raft-priority")
        await_fact(lambda: ask(leader, "RAFT TRANSFER").startswith("-"), "no node can take over")
        check(ask(leader.sentinel, FAILOVER).startswith("-NOGOODSLAVE"), "SENTINEL FAILOVER is refused")
        check(is_paused(leader), "after a refused failover")


def test_failover_to_a_redis_keeps_its_pause():
    with Cluster(build.SERVER, arguments=nodes.CALM) as cluster:
        leader = cluster.settled_leader()
        with Replica(leader) as replica, Connection(leader) as client:
            await_fact(lambda: replica.has_caught_up(client), "the full sync")
            suspend(replica)
            client.ask("SET key unacknowledged")
            await_fact(lambda: client.do("FAILOVER", "TO", *replica.address, "TIMEOUT", 600000) == "+OK", "FAILOVER")
            check(ask(leader.sentinel, FAILOVER).startswith("-INPROG"), "SENTINEL FAILOVER is refused")
