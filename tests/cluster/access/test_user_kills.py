"""CLIENT KILL USER reaches the other nodes and shards. Late kills are in tests/unit/replica/test_rights.c."""
import contextlib

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import await_log

USER = "ACL SETUSER u on nopass ~* &* +@all"


def log_in(stack, node, user="u"):
    client = stack.enter_context(Connection(node))
    expect(client.do("AUTH", user, "any"), "+OK", "AUTH")
    return client


def test_all_nodes():
    with nodes.Cluster(build.SERVER, 3) as members, contextlib.ExitStack() as stack:
        operator = log_in(stack, members.follower(), "default")
        expect(operator.ask(USER), "+OK", "ACL SETUSER")
        clients = [log_in(stack, node) for node in members]
        for client in clients:
            client.send("BLPOP", "jobs", 0)
        expect(operator.ask("CLIENT KILL USER u"), 1, "the reply counts this node's connections")
        check(all(client.ends() for client in clients), "the connections of all nodes are closed")

        clients = [log_in(stack, node) for node in members]
        expect([operator.ask(line) for line in ("MULTI", "ACL SETUSER u off", "CLIENT KILL USER u", "EXEC")][-1],
               ["+OK", 1], "in a transaction")
        check(all(client.ends() for client in clients), "the transaction closes them too")

        clients = [log_in(stack, node, "default") for node in members]
        operator.ask("CLIENT KILL USER default")
        check(all(client.ends() for client in clients), "the default user's connections are closed")
        expect(operator.ask("SET key 1"), "+OK", "the caller's is not")
        check(operator.ask("CLIENT KILL USER default SKIPME no") >= 1 and operator.ends(), "except with SKIPME no")
        check(nodes.equal_states(members), "all nodes come to one state")
        check(not any("query buffer" in node.log() for node in members), "no limit is blamed")


@pytest.mark.parametrize("count", [1, 2])
def test_sentinel_port(count):
    """A connection there has its user's permission for SENTINEL FAILOVER and CLIENT PAUSE."""
    cluster = nodes.Cluster(build.SERVER, count)
    port = ("127.0.0.1", nodes.free_port([]))
    cluster.nodes[-1].command += ["--sentinel-port", str(port[1])]
    with cluster as members, contextlib.ExitStack() as stack:
        operator = log_in(stack, members[0], "default")
        expect(members[-1].do(*USER.split()), "+OK", "ACL SETUSER")
        operator.ask("RAFT BARRIER")  # Its node must know the user.
        client, other = log_in(stack, port), log_in(stack, port, "default")
        expect(operator.ask("CLIENT KILL USER u"), 0, "the reply counts only the data ports")
        check(client.ends(), "the user's connection is closed")
        expect([each.ask("CLIENT UNPAUSE") for each in (other, log_in(stack, port))], ["+OK"] * 2,
               "another user's connection, and a later login")


def test_without_leader():
    with nodes.Cluster(build.SERVER, 3) as members, contextlib.ExitStack() as stack:
        last = members.follower()
        operator = log_in(stack, last, "default")
        expect(operator.ask(USER), "+OK", "ACL SETUSER")
        client = log_in(stack, last)
        for node in members:
            if node is not last:
                node.kill()
        expect(operator.ask("CLIENT KILL USER u"), 1, "the reply")
        check(client.ends(), "this node's connection is closed")
        await_log(last, "CLIENT KILL USER may not have reached the other nodes")


def test_all_shards():
    with shards.Shards(build.SERVER, [1, 1, 1]) as groups, contextlib.ExitStack() as stack:
        members = [group[0] for group in groups]
        expect(members[0].do(*USER.split()), "+OK", "ACL SETUSER")
        for caller in members[:2]:
            clients = [log_in(stack, node) for node in members]
            expect(caller.do("CLIENT", "KILL", "USER", "u"), 1, "the reply")
            check(all(client.ends() for client in clients), "the connections of all shards are closed")
        clients = [log_in(stack, node) for node in members]
        expect(members[1].do("ACL", "SETUSER", "other"), "+OK", "a later change of the catalog")
        expect([client.ask("PING") for client in clients], ["+PONG"] * 3, "it does not repeat the kill")
