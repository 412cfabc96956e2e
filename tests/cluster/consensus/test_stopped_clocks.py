"""With the default raft-read-mode, no reply depends on the leader's clocks."""
import select
import signal

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.process import suspend
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

# Each of them is answered without a log entry.
READS = {
    "GET lock": "first",
    "SET lock second NX": None,
    "LPOP jobs": None,
    "EVAL_RO return(redis.call('get','lock')) 0": "first",
    "PUBLISH news text": 0,
}


def has_reply(client):
    return bool(select.select([client.socket], [], [], 0)[0])


@pytest.mark.parametrize("arguments", [pytest.param([], marks=pytest.mark.smoke), ["--raft-read-mode", "lease"]],
                         ids=["default", "lease"])
def test_leader_with_stopped_clocks_answers_alone_only_with_a_lease(directory, arguments):
    """It cannot tell followers that are suspended from followers that have elected another leader."""
    cluster = nodes.Cluster(build.SERVER, 3, arguments)
    for node in cluster.nodes:
        node.command[:0] = ["env", "LD_PRELOAD=" + build.preload("stopped_clock"),
                            f"HAMOK_CLOCK_FILE={directory}/{node.address[1]}"]
    with cluster as members:
        nodes.avoid_elections(members)
        leader = members.leader()
        admin, clients = Connection(leader), {line: Connection(leader) for line in READS}
        expect(admin.ask("SET lock first"), "+OK", "SET")
        for line, client in clients.items():
            expect(client.ask(line), READS[line], line)

        def stops_with_lease():
            switch = directory / str(leader.address[1])
            switch.touch()
            if int(admin.info("raft_lease_usec")) == 0:
                switch.unlink()
            return switch.exists()

        await_fact(stops_with_lease, "the clocks stop during a lease")
        followers = [node for node in members if node is not leader]
        for node in followers:
            suspend(node)
        received = int(admin.info("total_net_input_bytes")) + sum(len(request(*line.split())) for line in READS)
        for line, client in clients.items():
            client.send(*line.split())
        await_fact(lambda: int(admin.info("total_net_input_bytes")) > received, "the commands arrive")
        if not arguments:
            for _ in range(10):
                expect(admin.ask("PING"), "+PONG", "another iteration of the event loop")
            check(not any(map(has_reply, clients.values())), "no reply without a majority")
            for node in followers:  # Without a clock, the leader asks only the one that answered last.
                node.process.send_signal(signal.SIGCONT)
        for line, client in clients.items():
            expect(client.read(), READS[line], line)
