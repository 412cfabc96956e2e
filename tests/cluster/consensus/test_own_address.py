"""A node that reaches itself at a former member's address does not take itself for a second process."""
import shutil

import pytest

from harness import nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import await_log
from harness.waits import await_fact

WARNING = "two processes use the same data directory"


@pytest.mark.smoke
def test_replaced_volume(cluster):
    node = cluster[2]
    old_id = Connection(node).info("raft_node_id")
    node.kill()
    shutil.rmtree(node.directory)
    node.start()
    expect(shards.do(nodes.leader(cluster[:2]), "RAFT", "ADD", "%s:%d" % node.address, "REPLACE", old_id), 4,
           "RAFT ADD")
    await_log(node, "is now a voter")
    check(WARNING not in node.log() and "refuses this node" not in node.log(), f"no warning:\n{node.log()}")


def test_copied_directory(cluster):
    """The copy runs at another member's address."""
    original, displaced = cluster[:2]
    original.kill()
    displaced.kill()
    shutil.rmtree(displaced.directory)
    shutil.copytree(original.directory, displaced.directory)
    displaced.command += ["--announce", "%s:%d" % original.address]
    original.start()
    displaced.start()
    await_fact(lambda: WARNING in original.log() and WARNING in displaced.log(), "both processes warn")
