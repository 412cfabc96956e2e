"""A joining node that stops before its admission does not stay a learner, and can still join later."""
import contextlib
import os
import signal

import pytest

from harness import build, hanging, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.http]

LIBRARY = build.preload("faulty_disk")
REMOVING = "which stopped before its admission"


def counts(node):
    with Connection(node) as client:
        return [int(count) for count in client.info_fields("raft_num_nodes", "raft_num_voting_nodes")]


def await_voters(members, count):
    await_fact(lambda: all(counts(node) == [count] * 2 for node in members), f"the members are {count} voters")


def joiner(members, asked):
    """It asks one member or, for None, all of them."""
    port = nodes.free_port([])
    listed = ",".join(f"127.0.0.1:{each}" for each in (*(node.address[1] for node in members), port))
    arguments = ["--join", "%s:%d" % asked.address] if asked else ["--cluster", listed]
    return nodes.Node(build.SERVER, port, os.path.join(os.path.dirname(members[0].directory), str(port)), arguments)


@contextlib.contextmanager
def uncommitted_request(asks_all=False):
    """Yields the members and a joiner whose learner the leader has logged, but cannot commit yet."""
    with hanging.cluster(build.SERVER, LIBRARY, 2, ["--raft-disk-timeout", "60000"]) as members:
        nodes.avoid_elections(members)
        leader, follower = members.leader(), members.follower()
        nodes.await_ok(leader, "SET key 1")
        new = joiner(members, None if asks_all else leader)
        hanging.hang(follower)
        new.command = ["env", f"LD_PRELOAD={LIBRARY}", f"HAMOK_FAULTY_DISK={new.directory}", *new.command]
        new.start()
        await_fact(lambda: counts(leader) == [3, 2], "the leader has logged the learner")
        yield members, follower, new


@pytest.mark.parametrize("is_killed", [True, False])
def test_logged_request(is_killed):
    with uncommitted_request(asks_all=is_killed) as (members, follower, new):
        if is_killed:
            new.kill()
        else:
            suspend(new)
        hanging.resume(follower)
        await_voters(members, 2)
        if is_killed:
            new.start()
        else:
            new.process.send_signal(signal.SIGCONT)
        await_voters(members, 3)
        nodes.wait_until_served([new])
        expect(new.do("GET", "key"), "1", "the node has joined after all")


@pytest.mark.smoke
def test_prompt_restart():
    with uncommitted_request() as (members, follower, new):
        new.kill()
        hanging.resume(follower)
        await_fact(lambda: counts(follower) == [3, 2], "the learner is committed")
        new.start()
        await_voters(members, 3)
        check(REMOVING not in members.leader().log(), "it keeps its learner")


def test_slow_start_after_the_admission():
    """Its disk hangs while it stores its identity, for longer than a member waits for a learner without one."""
    with uncommitted_request(asks_all=True) as (members, follower, new), Connection(follower) as client:
        await_fact(lambda: "requests to join" in follower.log(), "both members have a request")
        hanging.hang(new)
        hanging.resume(follower)
        until = int(client.info("uptime_in_seconds")) + 8
        await_fact(lambda: int(client.info("uptime_in_seconds")) >= until, "that time has passed")
        expect(counts(follower), [3, 2], "the learner stays")
        hanging.resume(new)
        await_voters(members, 3)


def test_waiting_request():
    """While a replacement is awaited at an unknown address, no other node is admitted."""
    with nodes.Cluster(build.SERVER, 2) as members, Connection(members[0]) as operator:
        nodes.avoid_elections(members)
        stopped, later = joiner(members, members[1]), joiner(members, members[1])
        identity = operator.ask("CLIENT ID")
        operator.send("RAFT", "ADD", f"127.0.0.1:{nodes.free_port([])}", "REPLACE", 2)
        await_fact(lambda: Connection(members[0]).info("blocked_clients") == "1", "RAFT ADD waits")
        stopped.start()
        await_fact(lambda: "is awaited in the place of" in stopped.log(), "the request waits")
        stopped.kill()
        expect(members[0].do("CLIENT", "KILL", "ID", identity), 1, "RAFT ADD ends")
        later.start()
        await_voters(members, 3)
        nodes.wait_until_served([later])
        expect(Connection(later).info("raft_node_id"), "3", "the stopped node never had an id")
