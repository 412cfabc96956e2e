"""A new leader publishes on __Booksleeve_MasterChanged, which makes StackExchange.Redis read the nodes' roles again."""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS

pytestmark = pytest.mark.no_sanitizers

CHANNEL = "__Booksleeve_MasterChanged"
MESSAGE = ["message", CHANNEL, "*"]


class Multiplexer:
    """Like StackExchange.Redis 2.8, it has two connections to each node and writes only to the master that it knows. It
    reads the roles when it connects, and after a message."""

    def __init__(self, cluster):
        self.interactive = {node: Connection(node) for node in cluster}
        self.subscriptions = {node: Connection(node) for node in cluster}
        for connection in self.subscriptions.values():
            connection.do("SUBSCRIBE", CHANNEL)

    def masters(self):
        return [node for node, connection in self.interactive.items()
                if node.process is not None and "role:master" in connection.do("INFO", "replication")]

    def follow(self, leader, text):
        """The library drops a message while it waits for the node that is gone, so the first one is not enough."""
        for _ in range(2):
            expect(self.subscriptions[leader].read(), MESSAGE, f"the message after {text}")
        expect(self.masters(), [leader], f"the roles after {text}")
        expect(self.interactive[leader].do("SET", "key", text), "+OK", "the connections stay open")


@pytest.mark.smoke
def test_leader_notice():
    with nodes.Cluster(build.SERVER, 5) as cluster:
        client = Multiplexer(cluster)
        bystanders = {node: Connection(node) for node in cluster}
        for connection in bystanders.values():
            connection.ask("PSUBSCRIBE *")
            connection.ask("SUBSCRIBE other")
        first = nodes.leader(cluster)
        first.kill()
        second = nodes.leader(cluster)
        client.follow(second, "kill -9")
        second.process.terminate()
        second.process.wait(PATIENCE_SECONDS)
        second.process = None
        third = nodes.leader(cluster)
        client.follow(third, "SIGTERM")
        expect(bystanders[third].ask("PING"), ["pong", ""], "other channels and patterns get nothing")
        followers = [node for node in cluster if node.process is not None and "Became leader" not in node.log()]
        check(followers and all(client.subscriptions[node].ask("PING") == ["pong", ""] for node in followers),
              "followers send nothing")
        check(nodes.equal_states([third, *followers]), "equal digests")
