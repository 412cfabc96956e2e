"""Empty nodes of this build, started with --cluster, join a cluster of the last release: as new
members, and in the place of a member that has lost its volume."""
import os
import shutil

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact
from versions import old_releases

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers, old_releases.MAY_COMPILE]


def expect_voters(cluster):
    for node in cluster:
        await_fact(lambda: node.ask("GET key") == b"$5\r\nvalue\r\n", f"{node.address} has the data")
        client = Connection(node)
        await_fact(lambda: client.info_fields("raft_num_nodes", "raft_num_voting_nodes") == [str(len(cluster))] * 2,
                   f"{node.address} counts {len(cluster)} voters")


def grow(cluster, program, count):
    """The earlier nodes keep their list."""
    ports = [node.address[1] for node in cluster]
    while len(ports) < count:
        ports.append(nodes.free_port(ports))
    members = ",".join(f"127.0.0.1:{port}" for port in ports)
    for port in ports[len(cluster):]:
        directory = os.path.join(os.path.dirname(cluster[0].directory), f"node-{port}")
        cluster.append(nodes.Node(program, port, directory,
                                  ["--cluster", members, "--raft-secret", "secret"]))
        cluster[-1].start()
    expect_voters(cluster)


def replace_lost_volume(cluster, program):
    lost = cluster[1]
    node_id = Connection(lost).info("raft_node_id")
    lost.kill()
    shutil.rmtree(lost.directory)
    lost.command[0] = program
    lost.start()
    await_fact(lambda: f"REPLACE {node_id}" in lost.log(), "the empty node logs the remedy")
    reply = Connection(cluster[0]).do("RAFT", "ADD", "%s:%d" % lost.address, "REPLACE", node_id)
    check(isinstance(reply, int), f"RAFT ADD: {reply}")
    expect_voters(cluster)


@pytest.mark.parametrize("count", [1, 3], ids=["one_node", "three_nodes"])
def test_joining(count):
    with nodes.Cluster(old_releases.server(), count, ["--raft-secret", "secret"]) as cluster:
        expect(cluster[0].do("SET", "key", "value"), "+OK", "SET")
        if count > 1:
            replace_lost_volume(cluster, build.SERVER)
        grow(cluster, build.SERVER, count + 2)


@pytest.mark.parametrize("old_leads", [True, False], ids=["old_leader", "new_leader"])
def test_rejoining_beside_an_old_member(old_leads):
    cluster = nodes.Cluster(build.SERVER, 3)
    old, new, lost = cluster.nodes
    old.command[0] = old_releases.server()
    for node in (new, lost):
        node.command += ["--raft-replace-lost", "yes"]
    with cluster as members:
        nodes.await_ok(old, "SET key value")
        leader = old if old_leads else new
        transfer = f"RAFT TRANSFER {Connection(leader).info('raft_node_id')}"
        await_fact(lambda: new.ask(transfer) and b"master" in leader.ask("ROLE"), "the leader is chosen")
        lost.kill()
        shutil.rmtree(lost.directory)
        lost.start()
        expect_voters(members)
