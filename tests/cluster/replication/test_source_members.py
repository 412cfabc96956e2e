"""REPLICAOF with the address of a member must not make the cluster follow itself, also while that member is down."""
import contextlib

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

ANNOUNCED = "127.0.0.2"


@contextlib.contextmanager
def group():
    """Yields the nodes, and the ports of the last one by directive."""
    cluster = nodes.Cluster(build.SERVER, 3, standalone=True)
    last, cluster_port = cluster.nodes[2], nodes.free_port([])
    last.command += ["--cluster-client-port", str(cluster_port), "--replica-announce-ip", ANNOUNCED]
    with cluster as members:
        yield members, {"port": last.address[1], "standalone-port": last.standalone[1],
                        "cluster-client-port": cluster_port}


def expect_own_master(node, what):
    expect([node.do("JSON.SET", "key", "$", 1), node.do("DEL", "key")], ["+OK", 1], f"writes and modules {what}")


def restart(node):
    node.kill()
    node.start()
    nodes.wait_until_served([node])


@pytest.mark.smoke
def test_command():
    with group() as ((asked, _, down), ports), nodes.RedisServer() as redis:
        await_fact(lambda: asked.do("REPLICAOF", *down.standalone) == "+OK", "the node knows the member's ports")
        down.kill()
        nodes.wait_until_served([asked])
        for name, port in ports.items():
            for host in ("127.0.0.1", ANNOUNCED):
                expect(asked.do("REPLICAOF", host, port), "+OK", f"{name} of a known member at {host}")
                expect_own_master(asked, f"after {name} of a known member at {host}")

        restart(asked)
        for name, port in ports.items():
            for option in ([], ["DISCARD"]):
                reply = asked.do("REPLICAOF", "localhost", port, *option)
                check(reply == "+OK" if name == "port" else "member that is down" in reply, f"{name}: {reply}")
            with Connection(asked) as client:
                replies = [client.ask(line) for line in ("MULTI", f"SLAVEOF 127.0.0.1 {port}", "EXEC")]
                check(name == "port" or "member that is down" in replies[-1][0], f"{name} in MULTI: {replies}")
            expect_own_master(asked, f"after {name} of a member that has been down since the start")

        expect(asked.do("REPLICAOF", *redis.address), "+OK", "a Redis on the machine of that member")
        await_fact(lambda: "master_link_status:up" in asked.do("INFO", "replication"), "the cluster follows it")


def test_directive():
    with group() as ((edited, other, down), ports):
        down.kill()
        edited.kill()
        edited.command += ["--replicaof", "127.0.0.1", str(ports["standalone-port"])]
        edited.start()
        await_fact(lambda: "The directive replicaof waits" in edited.log(), "the node explains the wait")
        expect_own_master(other, "while the directive waits")
        down.start()
        nodes.wait_until_served([edited])
        expect_own_master(edited, "when the member is back")
