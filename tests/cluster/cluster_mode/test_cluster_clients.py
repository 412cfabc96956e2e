"""Unchanged Redis Cluster clients work while leadership is transferred and the leader is killed.

A transfer must cause no error. No acknowledged write may be lost, and no read from a replica may be stale."""
import contextlib
import shutil

import pytest

from harness import build, nodes, packages, shards
from harness.checks import check, expect
from harness.cluster_clients import ALL, LIBRARIES, MORE_LIBRARIES, Client, await_progress, check_data, repeats
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = [pytest.mark.libraries, pytest.mark.no_sanitizers]

# Activities that continue only when the killed node is back, because the library does not look for a new master.
WAIT_FOR_RESTART = {"redis": ALL}


def transfer_leadership(cluster, clients):
    """Moves it away and back, so that the node that the clients know as the master leads again."""
    before = nodes.leader(cluster)
    nodes.await_ok(before, "RAFT TRANSFER")
    await_fact(lambda: nodes.leader(cluster) is not before, "another node leads")
    await_progress(clients, "after a transfer")
    for client in clients:
        expect(client.errors, [], f"errors of {client.library} in a transfer")
        with shards.Client([before]) as reader:
            expect(repeats(reader, client), 0, f"writes that {client.library} repeats in a transfer")
    with contextlib.closing(Connection(before)) as connection:
        nodes.await_ok(before, f"RAFT TRANSFER {connection.info('raft_node_id')}")


def stop(node, clients):
    """The node redirects its clients first, so even node-redis 5 moves its commands to the next leader."""
    node.process.terminate()
    node.process.wait(PATIENCE_SECONDS)
    await_progress(clients, "while a node is stopped", {"redis": ("message", "smessage")})
    node.start()
    nodes.await_ok(node, "SET back yes")
    await_progress(clients, "after its restart")
    for client in clients:
        if client.library in ("ioredis", "ioredis-6", "bullmq"):
            expect(client.errors, [], f"errors of {client.library} in a shutdown")


def kill(node, cluster, clients):
    node.kill()
    nodes.leader(cluster)
    await_progress(clients, "while a node is dead", WAIT_FOR_RESTART)
    node.start()
    nodes.await_ok(node, "SET back yes")
    await_progress(clients, "after its restart")


@pytest.mark.parametrize("is_thorough", [pytest.param(False, id="basic", marks=pytest.mark.full),
                                         pytest.param(True, id="thorough", marks=pytest.mark.long)])
def test_cluster_clients(is_thorough):
    """`is_thorough` adds Ruby's redis and the newer Node.js libraries, stops the leader, and kills three leaders in
    turn."""
    if is_thorough and shutil.which("sidekiq") is None:
        packages.skip("there is no ruby-sidekiq, which brings Ruby's redis")
    packages.install(build.NPM)
    libraries = {**LIBRARIES, **(MORE_LIBRARIES if is_thorough else {})}
    kills = 3 if is_thorough else 1
    with nodes.Cluster(build.SERVER, 3, ["--cluster-enabled", "yes"]) as cluster:
        nodes.avoid_elections(cluster)
        clients = [Client(library, activities, cluster, build.NPM) for library, activities in libraries.items()]
        try:
            await_progress(clients, "at the start")
            transfer_leadership(cluster, clients)
            if is_thorough:
                stop(nodes.leader(cluster), clients)
            nodes.set_election_timeout(cluster, 400)
            for _ in range(kills):
                kill(nodes.leader(cluster), cluster, clients)
            with shards.Client(cluster) as reader:
                for client in clients:
                    check_data(reader, client, kills)
        finally:
            for client in clients:
                client.stop()
        check(nodes.equal_states(cluster), "equal digests on all nodes")
