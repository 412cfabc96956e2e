"""What Redisson 3.52 and Lettuce 6.8 and 7 need from the server. Debian packages neither, so each class below sends
the library's commands and makes its decisions."""
import contextlib
import os

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import Replica, info
from harness.sentinels import NAME, Cluster, ask, fields
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

pytestmark = [pytest.mark.no_sanitizers]


class Redisson:
    """With every lock operation it waits for as many replicas as INFO has reported. It uses WAITAOF if INFO says that
    there is an append-only file."""

    def __init__(self, node):
        self.connection = Connection(node)

    def lock(self, timeout_ms=PATIENCE_SECONDS * 500):
        """Returns the command that it chose, the number of replicas, and whether they were reached."""
        reported = info(self.connection, "all")
        count = int(reported["connected_slaves"])
        wait = ["WAITAOF", 1] if reported["aof_enabled"] == "1" else ["WAIT"]
        self.connection.do("EVAL", "return redis.call('hincrby', KEYS[1], 'owner', 1)", 1, "lock")
        reply = self.connection.do(*wait, count, timeout_ms)
        reached = reply[1] if isinstance(reply, list) else reply
        return wait[0], count, isinstance(reached, int) and reached >= count


class Lettuce:
    """A MasterReplica connection. It lists the replicas when it connects, and then only after certain events."""
    REPLICA_EVENTS = ("+slave", "+sdown", "-sdown", "+convert-to-slave", "+role-change")

    def __init__(self, node):
        self.sentinel = node.sentinel
        self.subscriber = Connection(node.sentinel)
        self.subscriber.ask("PSUBSCRIBE *")
        self.refresh()

    def refresh(self):
        replicas = wait_until(lambda: isinstance(reply := ask(self.sentinel, f"SENTINEL REPLICAS {NAME}"), list)
                              and reply, "the Sentinel knows a master")
        self.replicas = {int(one["port"]) for one in map(fields, replicas)
                         if not {"s_down", "o_down", "disconnected"} & set(one["flags"].split(","))}
        return self.replicas

    def comes_to_read_from(self, replicas):
        with contextlib.suppress(TimeoutError):
            while self.replicas != ports_of(replicas):
                channel, message = self.subscriber.read()[2:]
                if channel == "+switch-master" or (channel in self.REPLICA_EVENTS and f"@ {NAME} " in message):
                    self.refresh()
        return self.replicas == ports_of(replicas)


def ports_of(some):
    return {node.address[1] for node in some}


def await_listed(leader, replicas, text):
    client = Connection(leader)

    def listed():
        lines, role = info(client), client.ask("ROLE")
        if (lines["role"], role[0]) != ("master", "master"):
            return None
        ports = [int(lines[f"slave{i}"].split(",")[1][5:]) for i in range(int(lines["connected_slaves"]))]
        return sorted(ports), sorted(int(one[1]) for one in role[2])
    await_fact(lambda: listed() == (sorted(ports_of(replicas)),) * 2, f"INFO and ROLE: {text}")


@pytest.fixture
def cluster(request):
    """Only the first node may lead, so that a loaded machine causes no failover."""
    marker = request.node.get_closest_marker("cluster")
    cluster = Cluster(build.SERVER, **(marker.kwargs if marker else {}))
    for node in cluster.nodes[1:]:
        node.command += ["--raft-priority", "0"]
    with cluster:
        wait_until(lambda: cluster.settled_leader() is cluster.nodes[0], "the first node leads", cluster.nodes)
        yield cluster


@pytest.mark.smoke
@pytest.mark.cluster(arguments=["--enable-debug-command", "yes"])
def test_silent_members(cluster):
    leader, first, second = cluster.nodes
    redisson = Redisson(leader)
    for fault in (cluster.kill, cluster.freeze):
        with fault(first):
            await_listed(leader, [second], f"{fault.__name__} removes a member")
            expect(redisson.lock(), ("WAITAOF", 1, True), f"a lock after {fault.__name__}")
        await_listed(leader, [first, second], "the member returns")
        expect(redisson.lock(), ("WAITAOF", 2, True), "a lock with all members")
    client = Connection(leader)
    for line in ("MULTI", "DEBUG SLEEP 1", "ROLE"):
        client.ask(line)
    expect(len(client.ask("EXEC")[1][2]), 2, "a slow command on the leader makes no member silent")


def test_replica_discovery(cluster):
    leader, first, second = cluster.nodes
    lettuce = Lettuce(leader)
    with cluster.restart(first):
        await_fact(lambda: lettuce.refresh() == ports_of([second]), "a refresh drops a stopped node")
    check(lettuce.comes_to_read_from([first, second]), "it is found again after its restart")

    port = nodes.free_port([])
    added = nodes.Node(leader.command[0], port, os.path.join(cluster.root, "added"),
                       ["--join", f"127.0.0.1:{leader.address[1]}", "--raft-priority", "0"])
    cluster.nodes.append(added)
    added.start()
    wait_until(lambda: isinstance(ask(leader, f"RAFT ADD 127.0.0.1:{port}"), int), "RAFT ADD", cluster.nodes)
    check(lettuce.comes_to_read_from([first, second, added]), "a new member is found")
    wait_until(lambda: ask(added, "RAFT LEAVE") == "+OK", "RAFT LEAVE", cluster.nodes)
    check(lettuce.comes_to_read_from([first, second]), "a removed member is dropped")


@pytest.mark.cluster(arguments=["--raft-fsync", "no"])
def test_without_fsync(cluster):
    """Redisson then uses WAIT, which also counts Redis replicas."""
    leader, first, second = cluster.nodes
    await_listed(leader, [first, second], "all members")
    expect(Redisson(leader).lock(), ("WAIT", 2, True), "a lock with raft-fsync no")
    expect(ask(leader, "WAITAOF 0 2 1"), [0, 0], "WAITAOF counts no copy")
    with Replica(leader) as replica, Replica(second), Replica(second):
        await_fact(lambda: all(ask(node, "INFO replication").count("state=online") == count
                               for node, count in ((leader, 3), (second, 2))), "the Redis replicas are online")
        expect(Redisson(second).lock(), ("WAIT", 2, True), "a lock on a follower with Redis replicas")
        first.kill()
        await_listed(leader, [second, replica], "a Redis replica stays")
        expect(Redisson(leader).lock(), ("WAIT", 2, True), "a lock with a Redis replica and a dead member")
