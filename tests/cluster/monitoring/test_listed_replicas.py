"""INFO and ROLE list no member as a replica where it reports the role master."""
import pytest

from harness import build, nodes, web
from harness.checks import expect
from harness.connection import Connection
from harness.replicas import Replica, info
from harness.waits import await_fact


def listed(address):
    """The ports of the replicas in INFO, and those in ROLE."""
    with Connection(address) as client:
        lines, role = info(client), client.ask("ROLE")
    ports = [int(lines[f"slave{i}"].split(",")[1][5:]) for i in range(int(lines["connected_slaves"]))]
    return ports, [int(port) for _, port, _ in role[2]]


@pytest.mark.smoke
@pytest.mark.http
def test_followers_that_report_master():
    cluster = web.cluster(build.SERVER, 2)
    for node in cluster.nodes:
        node.add_standalone_port()
        node.cluster_port = nodes.free_port([])
        node.command += ["--cluster-client-port", str(node.cluster_port)]
    with cluster as members:
        nodes.avoid_elections(members)
        leader, follower = members.leader(), members.follower()
        with Replica(leader) as replica:
            redis = replica.address[1]
            await_fact(lambda: listed(leader) == ([follower.address[1], redis],) * 2, "by default")
            expect(listed(leader.standalone), ([redis],) * 2, "standalone-port")
            for node in members:
                expect(node.do("CONFIG", "SET", "announce-as-master", "yes"), "+OK", "CONFIG SET")
            expect([listed(leader), listed(follower)], [([redis],) * 2, ([],) * 2], "announce-as-master")
            await_fact(lambda: listed(("127.0.0.1", leader.cluster_port)) == ([follower.cluster_port, redis],) * 2,
                       "cluster-client-port")
            await_fact(lambda: web.metrics(leader)["redis_connected_slaves"] == 2, "the metrics")
            expect(leader.do("WAIT", 2, 0), 2, "WAIT")
