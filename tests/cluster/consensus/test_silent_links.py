"""Links behind a proxy that keeps them open and forwards nothing are dialled again, and healthy ones are not. Each
case waits for the limit of 6 s at least once."""
import signal
import subprocess
import time

import pytest

from harness import build, nodes, scope, shards, slow_link
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.process import suspend
from harness.sidecar import BULK, CONTROL, JOIN, SHARD, Sidecar, group_behind_sidecars, node_behind_sidecar
from harness.waits import await_fact, wait_until

SILENT = "has been silent for 6 s"
# The longest election timeout that keeps the limit at 6 s.
TIMING = ["--raft-election-timeout", "600"]


def start(members):
    for node in members:
        node.start()
    nodes.wait_until_served(members)
    wait_until(lambda: all_connected(members), "all links are up", members)
    return members


def three(arguments=()):
    return group_behind_sidecars(build.SERVER, 3, [*TIMING, *arguments])


def info(node, field):
    with Connection(node) as client:
        return client.info(field)


def node_id(node):
    return int(info(node, "raft_node_id"))


def links(node):
    """The fields of each other member's line in INFO, by its id."""
    lines = [line.partition(":")[2] for line in node.do("INFO", "raft").splitlines() if ":id=" in line]
    members = [dict(field.split("=") for field in line.split(",")) for line in lines]
    return {int(member["id"]): member for member in members if int(member["id"]) != node_id(node)}


def all_connected(members):
    return all([link["state"] for link in links(node).values()] == ["connected"] * (len(members) - 1)
               for node in members)


def connects(members):
    return [{peer: int(link["conn_oks"]) for peer, link in links(node).items()} for node in members]


def pass_seconds(node, seconds):
    """For a case that checks that nothing happens."""
    until = int(info(node, "uptime_in_seconds")) + seconds
    with Connection(node) as client:
        while int(client.info("uptime_in_seconds")) < until:
            client.do("BLPOP", "nothing", 1)


def others(members, node):
    return [other for other in members if other is not node]


def lose_host(members, node):
    """Its connections stay open at the other nodes' ends. Returns its id."""
    lost_id = node_id(node)
    node.sidecar.silence()
    for other in others(members, node):
        for purpose in (CONTROL, BULK):
            for pair in other.sidecar.pairs(purpose, lost_id):
                pair[0].is_silent = pair[1].is_silent = True
    node.kill()
    return lost_id


def check_survives_next_failure(members, returned):
    await_fact(lambda: returned.ask("SET back 1") == b"+OK\r\n", "the restarted node serves")
    await_fact(lambda: all_connected(members), "all links are up")
    others(members, returned)[0].kill()
    nodes.await_ok(returned, "SET back 2")


@pytest.mark.smoke
def test_restarted_node_rejoins():
    members = start(three())
    lost = members.follower()
    lose_host(members, lost)
    lost.start()
    check_survives_next_failure(members, lost)


def test_silent_node_is_disconnected_while_handshakes_hang():
    members = three()
    members[2].set_role("witness")
    start(members)
    lost = members[2]
    lost.sidecar.silences_new = True
    lost_id = lose_host(members, lost)
    lost.start()
    count = len(lost.sidecar.connections)
    await_fact(lambda: len(lost.sidecar.connections) >= count + 4, "both data nodes dial both links again")
    for node in others(members, lost):
        await_fact(lambda node=node: links(node)[lost_id]["state"] == "disconnected", "the state of the link")
        check(SILENT in node.log(), "the reason is logged")
    lost.sidecar.silences_new = False
    await_fact(lambda: all_connected(members), "the handshakes that hang are repeated")
    members.leader().kill()
    nodes.await_ok(next(node for node in others(members, lost) if node.process is not None), "SET key 1")


def test_single_connections_in_one_direction():
    """The other connections between the same nodes work, and are kept."""
    members = start(three())
    leader = members.leader()
    first, second = others(members, leader)
    expected = connects(members)
    for dialler, acceptor, purpose, direction in ((leader, first, BULK, 0), (first, second, CONTROL, 1),
                                                  (second, first, BULK, 1), (second, leader, BULK, 0)):
        acceptor.sidecar.pairs(purpose, node_id(dialler))[-1][direction].is_silent = True
        expected[members.index(dialler)][node_id(acceptor)] += 1
    nodes.await_ok(leader, "SET key value")
    await_fact(lambda: connects(members) == expected, "exactly these connections are replaced")
    expect(first.do("GET", "key"), "value", "the write arrives")
    expect(second.do("SET", "key", "other"), "+OK", "a forwarded write")


def test_node_that_cannot_reach_its_leader_does_not_claim_to_serve():
    members = start(three())
    nodes.avoid_elections(members)
    leader, follower = members.leader(), members.follower()
    leader.sidecar.silences_new = True
    flows = [pair[0] for pair in leader.sidecar.pairs(CONTROL, node_id(follower))]
    for connection, flow in list(leader.sidecar.flows.items()):
        if flow in flows:
            slow_link.shut_down(connection)
    await_fact(lambda: links(follower)[node_id(leader)]["state"] == "disconnected", "the link is down")
    expect([info(follower, field) for field in ("raft_leader_id", "raft_serves")], [str(node_id(leader)), "0"],
           "it still receives heartbeats")
    leader.sidecar.silences_new = False
    await_fact(lambda: info(follower, "raft_serves") == "1", "it connects again")


def test_restarted_node_is_dialled_without_the_pause():
    """After six failures of each link, the next attempt is a second away. Load can slow down a start, so one fast
    round is enough."""
    with nodes.Cluster(build.SERVER, 3, nodes.CALM) as members:
        leader, follower = members.leader(), members.follower()
        follower_id = node_id(follower)

        def link():
            return links(leader)[follower_id]

        def is_dialled_early():
            wait_until(lambda: link()["state"] == "connected", "the link is up", members)
            errors = int(link()["conn_errors"])
            follower.kill()
            wait_until(lambda: int(link()["conn_errors"]) >= errors + 12, "the pause is at its maximum", members)
            began = time.monotonic()
            follower.start()
            wait_until(lambda: link()["state"] == "connected", "the link is up again", members)
            return time.monotonic() - began < 0.6
        await_fact(is_dialled_early, "the leader dials back before its pause ends")


def test_encrypted_links():
    folder = scope.directory()
    subprocess.run([build.ROOT / "scripts/certificates", folder, "server"], check=True)
    members = start(three(["--tls-cluster", "yes", "--tls-cert-file", f"{folder}/server.crt", "--tls-key-file",
                           f"{folder}/server.key", "--tls-ca-cert-file", f"{folder}/ca.crt"]))
    hidden = members.follower()
    before = connects(members)
    hidden.sidecar.silence()
    expected = [{peer: count + 2 * (peer == node_id(hidden)) for peer, count in each.items()} for each in before]
    await_fact(lambda: connects(members) == expected, "only the links to that node are replaced")
    nodes.await_ok(hidden, "SET key 1")


def test_node_that_waits_to_join():
    members = start(three())
    for node in members[1:]:
        node.kill()
    wait_until(lambda: info(members[0], "raft_leader_id") == "0", "no leader", members)
    new = node_behind_sidecar(build.SERVER, [*TIMING, "--join", "%s:%d" % members[0].announced])
    new.start()
    wait_until(lambda: "it knows no leader" in new.log(), "the node waits", [new])
    for flow in members[0].sidecar.pairs(JOIN)[-1]:
        flow.is_silent = True
    for node in members[1:]:
        node.start()
    await_fact(lambda: new.ask("SET key 1") == b"+OK\r\n", "the node joins")


def test_busy_node_keeps_its_links():
    """It answers no ping for longer than the limit, but its watchdog speaks for the first 5 s."""
    members = start(three(["--enable-debug-command", "yes"]))
    before = connects(members)
    expect(members.follower().do("DEBUG", "SLEEP", 8), "+OK", "the long command")
    pass_seconds(members[0], 2)
    expect(connects(members), before, "connections")


def test_paused_node_does_not_blame_its_peers():
    members = start(three())
    paused = members.follower()
    paused_id = node_id(paused)
    suspend(paused)
    for node in others(members, paused):
        await_fact(lambda node=node: links(node)[paused_id]["state"] == "disconnected", "the state of the link")
    paused.process.send_signal(signal.SIGCONT)
    await_fact(lambda: all_connected(members), "all links are up")
    nodes.await_ok(paused, "SET key 1")
    check(SILENT not in paused.log(), "its own pause is no silence")


def test_slow_link_with_one_large_entry():
    """The entry needs longer than the limit."""
    with nodes.Cluster(build.SERVER, 3, TIMING) as members:
        slow = slow_link.add_node(members, 1 << 30, TIMING)
        slow.start()
        nodes.wait_until_served(members)
        wait_until(lambda: all_connected(members), "all links are up", members)
        before = connects(members)
        slow.link.rate = 200_000
        expect(nodes.leader(members).do("SET", "large", "x" * 2_000_000), "+OK", "the write")
        await_fact(lambda: slow.ask("STRLEN large") == b":2000000\r\n", "the entry arrives")
        expect(connects(members), before, "connections")


def test_between_shards():
    arguments = [*TIMING, "--cluster-enabled", "yes", "--raft-secret", shards.SECRET]
    first, second = (node_behind_sidecar(build.SERVER, arguments) for _ in range(2))
    for node in (first, second):
        node.start()
        wait_until(lambda node=node: node.ask("DBSIZE").startswith(b":"), "the node serves", [node])
    expect(second.do("CLUSTER", "MEET", *first.announced), "+OK", "MEET")
    with Connection(second) as subscriber:
        subscriber.do("SUBSCRIBE", "channel")

        def arrives(text):
            first.do("PUBLISH", "channel", text)
            subscriber.send("PING")
            return ["message", "channel", text] in list(iter(subscriber.read, ["pong", ""]))

        wait_until(lambda: arrives("before"), "a relayed PUBLISH", [first, second])
        healthy = len(first.sidecar.pairs(SHARD))
        second.sidecar.silence()
        await_fact(lambda: arrives("after"), "a PUBLISH over a new link")
    pass_seconds(first, 2)
    expect(len(first.sidecar.pairs(SHARD)), healthy, "connections in the other direction")


def follow_through_sidecar(node, source):
    port = nodes.free_port([])
    sidecar = Sidecar(port, source.address[1])
    expect(node.do("REPLICAOF", "127.0.0.1", port), "+OK", "REPLICAOF")
    wait_until(lambda: info(node, "master_link_status") == "up", "the link is up", [node, source])
    return sidecar


@pytest.mark.cluster(nodes=1, arguments=["--repl-timeout", "3600"])
def test_followed_redis(cluster):
    """One source is idle and never sends a PING. The other one's stream is stuck."""
    lines = "repl-ping-replica-period 3600", "repl-diskless-sync-delay 0"
    with RedisServer(*lines) as idle, RedisServer(*lines) as source, nodes.Cluster(build.SERVER, 1) as (other,):
        follow_through_sidecar(other, idle)
        follow_through_sidecar(cluster[0], source).silence()
        shards.do(source, "SET", "key", "value")
        await_fact(lambda: cluster[0].do("GET", "key") == "value", "the write arrives")
        expect([info(source, "sync_full"), info(source, "sync_partial_ok")], ["1", "1"], "a partial sync")
        expect([info(idle, "sync_full"), info(idle, "sync_partial_ok")], ["1", "0"], "the idle source's syncs")


@pytest.mark.cluster(nodes=1, arguments=["--repl-timeout", "3", "--enable-debug-command", "yes"])
def test_followed_redis_that_is_slow_to_save(cluster):
    """Neither the wait for the RDB file nor a blocked loop of this node counts as silence."""
    with RedisServer("repl-diskless-sync no", "rdb-key-save-delay 5000000", "repl-ping-replica-period 1") as source:
        shards.do(source, "SET", "key", "value")
        follow_through_sidecar(cluster[0], source)
        expect(cluster[0].do("DEBUG", "SLEEP", 4), "+OK", "the long command")
        shards.do(source, "SET", "key", "other")
        await_fact(lambda: cluster[0].do("GET", "key") == "other", "the write arrives")
        expect([info(source, "sync_full"), info(source, "sync_partial_ok")], ["1", "0"], "one connection")
