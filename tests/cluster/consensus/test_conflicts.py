"""Nodes that were meant to be one cluster do not serve as several
(docs/operate/disaster-recovery.md#two-clusters-instead-of-one)."""
import re
import shutil
import signal
import subprocess

import pytest

from harness import build, nodes, shards, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.waits import await_fact, wait_until

pytestmark = pytest.mark.http

SECRET = ["--raft-secret", shards.SECRET]
SECOND_CLUSTER = "-CLUSTERDOWN this node is a cluster of its own"
OTHER_SHARD = "expects another shard at this address"


def name(node):
    return "%s:%d" % node.address


def is_up(node):
    return b"raft_state:up" in node.ask("INFO raft")


def first_reply(node, *words):
    """The reply to the first such command that the node does not refuse while it starts."""
    def ask():
        try:
            reply = node.do(*words)
        except OSError:
            return None
        is_early = shards.is_error(reply, ("-LOADING", "-CLUSTERDOWN")) and "address" not in reply
        return None if is_early and not reply.startswith(SECOND_CLUSTER) else [reply]
    return wait_until(ask, "a reply", [node])[0]


def lock(node):
    return first_reply(node, "SET", "lock", name(node), "NX")


def await_conflict(node, text):
    await_fact(lambda: text in str(node.do("GET", "key")), f"{name(node)} stops serving")


def wipe(node):
    node.kill()
    shutil.rmtree(node.directory)


def run_alone(node):
    """Gives the node a cluster of its own, and stops it."""
    command = node.command
    at = command.index("--cluster")
    node.command = command[:at] + command[at + 2:]
    node.start()
    expect(first_reply(node, "SET", "key", name(node)), "+OK", "a write to the single node")
    node.kill()
    node.command = command


def await_members(node, count):
    await_fact(lambda: Connection(node).info("raft_num_voting_nodes") == str(count), f"{count} voters")


@pytest.fixture
def three():
    """Not started. They have one list, and announce their addresses, as the pods of a StatefulSet do."""
    members = web.cluster(build.SERVER, 3, SECRET).nodes
    for node in members:
        node.command += ["--announce", name(node)]
    return members


@pytest.mark.smoke
def test_single_nodes_with_one_list(three):
    for node in three:
        run_alone(node)
    for node in three:
        node.start()
    replies = [lock(node) for node in three]
    check(sum(not str(reply).startswith(SECOND_CLUSTER) for reply in replies) <= 1, f"one lock at most: {replies}")
    for node in three:
        await_conflict(node, "restart the other nodes with empty data directories")
        for path in ("/readyz", "/health", "/member", "/leader"):
            await_fact(lambda: web.get(node, path).status == 503, f"{path} fails")
    kept = three[0]
    expect(web.get(kept, "/livez").status, 200, "a restart would not help")
    web.await_finding(kept, "conflict", "stopped")
    with Connection(kept) as client:
        expect(client.info_fields("raft_state", "raft_serves"), ["conflict", "0"], "INFO")
        check("belongs to another" in str(client.ask("RAFT STATUS")), "RAFT STATUS has the reason")
        for command in ("EVAL return(1) 0", "BLPOP queue 0", "PUBLISH channel text", "DBSIZE", "SUBSCRIBE channel"):
            check(client.ask(command).startswith(SECOND_CLUSTER), f"{command} is refused")
    expect(kept.log().count("Not serving clients"), 1, "log lines")
    for node in three[1:]:
        wipe(node)
        node.start()
    await_members(kept, 3)
    await_fact(lambda: web.get(kept, "/readyz").status == 200, "the remedy works without a restart")
    expect([first_reply(node, "GET", "key") for node in three], [name(kept)] * 3, "the data")


def test_single_node_whose_peers_are_down_or_silent(three):
    first, second, _ = three
    for node in (first, second):
        run_alone(node)
    first.start()
    expect(lock(first), "+OK", "nothing listens at the other addresses")
    with Connection(first) as client:
        expect([client.ask("MULTI"), client.ask("SET queued 1")], ["+OK", "+QUEUED"], "a transaction")
        second.start()
        check(lock(second).startswith(SECOND_CLUSTER), "the later node never serves")
        await_conflict(first, name(second))
        check("cluster of its own" in client.ask("EXEC"), "EXEC is refused")
    suspend(second)
    first.kill()
    first.start()
    expect(first_reply(first, "EXISTS", "key", "queued"), 1, "a silent node delays the start only")
    second.process.send_signal(signal.SIGCONT)
    await_conflict(first, name(second))
    second.kill()
    await_fact(lambda: first.do("EXISTS", "key") == 1, "it serves when the other node is stopped")


def test_single_node_with_join(three):
    first, second, _ = three
    for node in (first, second):
        run_alone(node)
        del node.command[node.command.index("--cluster"):node.command.index("--cluster") + 2]
    first.start()
    expect(lock(first), "+OK", "the first node")
    second.command += ["--join", name(first)]
    second.start()
    check(lock(second).startswith(SECOND_CLUSTER), "the node that should have joined")
    expect(first.do("GET", "lock"), name(first), "the first node lists no other, and goes on")


def test_stray_node_stops_no_cluster(three):
    for node in three:
        node.start()
    nodes.wait_until_served(three)
    stray = three[2]
    wipe(stray)
    run_alone(stray)
    stray.start()
    check(lock(stray).startswith(SECOND_CLUSTER), "the stray node")
    three[0].kill()
    three[0].start()
    expect([lock(node) for node in three[:2]], ["+OK", None], "the cluster grants the lock once")


def test_node_with_another_secret_stops_nothing(three):
    for node in three[:2]:
        run_alone(node)
    three[1].command += ["--raft-secret", "another-" + shards.SECRET]
    three[1].start()
    expect(lock(three[1]), "+OK", "the unrelated node")
    three[0].start()
    expect(lock(three[0]), "+OK", "the single node")


def test_growing_from_one_node(three):
    first = three[0]
    run_alone(first)
    first.start()
    expect(lock(first), "+OK", "alone")
    for node in three[1:]:
        node.start()
    await_members(first, 3)
    expect([lock(node) for node in three], [None] * 3, "one cluster")
    check("Not serving" not in first.log(), "the first node has never stopped")


def test_recovered_node_beside_old_nodes(three):
    for node in three:
        node.start()
    nodes.wait_until_served(three)
    for node in three:
        node.kill()
    survivor = three[0]
    command = [build.SERVER, "--dir", survivor.directory, "--recover"]
    index = re.search(r"--confirm (\d+)", subprocess.run(command, capture_output=True, text=True, check=False).stderr)
    subprocess.run([*command, "--confirm", index[1]], capture_output=True, check=True)
    three[1].start()
    wait_until(lambda: is_up(three[1]), "an old node runs", three[1:2])
    survivor.start()
    expect(lock(survivor), "+OK", "the recovered node")


@pytest.mark.parametrize("size, arguments", [(1, []), (3, []), (1, ["--cluster-slots", "8192-16383"])],
                         ids=["one node", "three nodes", "with a claim"])
def test_shard_that_returns_empty(size, arguments):
    with shards.Shards(build.SERVER, [1, size], spread=True) as (first, lost):
        lost_id, key = lost.do("CLUSTER", "MYSHARDID"), shards.tag_in(8192, 16383)
        for node in lost:
            wipe(node)
            node.command += arguments
        for node in lost:
            node.start()
        for node in lost:
            reply = first_reply(node, "SET", key, 1, "NX")
            check(OTHER_SHARD in str(reply) and f"CLUSTER FORGET {lost_id} FORCE" in reply, f"no lock: {reply}")
        expect(first.do("SET", shards.tag_in(0, 8191), 1), "+OK", "the other shard goes on")
        if arguments:
            return
        await_fact(lambda: first.do("CLUSTER", "FORGET", lost_id, "FORCE") == "+OK", "the remedy's first step")
        expect(lost[0].do("CLUSTER", "MEET", *first[0].address), "+OK", "its second")
        for node in lost:
            await_fact(lambda: str(node.do("GET", key)).startswith("-MOVED"), "the group is a shard without slots")


def test_new_group_at_the_address_of_a_forgotten_shard():
    with shards.Shards(build.SERVER, [1, 1]) as (first, second):
        expect(first.do("CLUSTER", "FORGET", second.do("CLUSTER", "MYSHARDID")), "+OK", "FORGET")
        wipe(second[0])
        second[0].start()
        wait_until(lambda: is_up(second[0]), "the new group runs", second)
        first[0].kill()
        first[0].start()  # A new leader sends the forgotten shard a report.
        expect(first_reply(first[0], "DBSIZE"), 0, "the old cluster")
        expect(first_reply(second[0], "DBSIZE"), 0, "the new group serves")
        shards.meet(second, first)
        shards.await_agreement([first, second])
