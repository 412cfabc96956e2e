"""On a plain connection, a write without an outcome runs at most once, and only a resend repeats it."""
import signal

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.process import suspend
from harness.waits import await_fact


@pytest.mark.long
def test_crash_of_the_clients_node():
    with nodes.Cluster(build.SERVER, 3) as members:
        nodes.avoid_elections(members)
        leader, follower = members.leader(), members.follower()
        with Connection(follower) as client, Connection(follower) as observer, Connection(leader) as other:
            expect(client.ask("RPUSH jobs a b"), 2, "RPUSH")
            suspend(leader)
            client.socket.sendall(request("INCR", "counter") + request("LPOP", "jobs"))
            await_fact(lambda: int(observer.info("raft_inflight_batches")) > 0, "the writes are in flight")
            observer.ask("PING")  # The iteration that has sent them has ended.
            follower.kill()
            leader.process.send_signal(signal.SIGCONT)
            with pytest.raises(ConnectionError):
                client.read()
            await_fact(lambda: other.ask("LRANGE jobs 0 -1") == ["b"], "the pop runs, but no client gets its element")
            follower.start()
            nodes.wait_until_served(members)
            expect(other.ask("INCR counter"), 2, "a resend is the second execution")
            check(nodes.equal_states(members), "the nodes agree")
