"""A node that cannot learn that a CLIENT PAUSE has ended."""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection


@pytest.mark.smoke
def test_info_without_a_majority():
    cluster = nodes.Cluster(build.SERVER, 3)
    with cluster as (node, *others):
        cluster.wait_until_served()
        client = Connection(node)
        expect(client.ask("CLIENT PAUSE 600000 ALL"), "+OK", "the pause")
        for other in others:
            other.kill()
        reply = client.ask("INFO raft")
        check("raft_node_id:" in reply, f"an operator can inspect the node: {reply}")
        for command in "GET k", "PING":
            check(client.ask(command).startswith("-CLUSTERDOWN"), f"{command} is refused")
