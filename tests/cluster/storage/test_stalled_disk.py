"""Real nodes whose syncs do not return: what they report, and what becomes of their clients."""
import pathlib
import re
import subprocess
import time

import pytest

from harness import build, hanging, nodes, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.http]

LIBRARY = build.preload("faulty_disk")
SOON = ["--raft-disk-timeout", "1000"]


def info(node, field):
    client = Connection(node)
    value = client.info(field)
    client.close()
    return value


def trouble(node):
    found = re.search(r"^trouble +(.*)\r$", node.ask("RAFT STATUS").decode(), re.M)
    return found[1] if found else ""


def await_health(node, level, code, severity, text=""):
    web.await_finding(node, code, severity, text)
    await_fact(lambda: web.status(node)["health"]["level"] == level, f"the level is {level}")


def await_probe(node, status):
    await_fact(lambda: web.get(node, "/readyz").status == status, f"/readyz is {status}")


def roles(members):
    leader = nodes.leader(members)
    return leader, *(node for node in members if node is not leader)


def sentinel_flags(node, about):
    replicas = Connection(("127.0.0.1", node.sentinel_port)).ask("SENTINEL REPLICAS mymaster")
    rows = [dict(zip(row[::2], row[1::2])) for row in replicas]
    return next((row["flags"] for row in rows if row["port"] == str(about.address[1])), "")


def cluster_flags(node, about):
    return next(line for line in Connection(node).ask("CLUSTER NODES").splitlines()
                if f":{about.address[1]}@" in line).split()[2]


def follower_is_reported(leader, hung, other):
    hung_id = info(hung, "raft_node_id")
    await_health(hung, "critical", "disk-stalled", "at-risk", web.name(hung))
    for node in (leader, other):
        await_health(node, "warning", "disk-stalled", "at-risk", web.name(hung))
        check("disk=stalled" in info(node, f"raft_node{hung_id}").split(","), "INFO names the member's disk")
        check("not a majority" in Connection(node).ask("SHUTDOWN SAFE"), "SHUTDOWN SAFE is refused")
        await_fact(lambda: "s_down" in sentinel_flags(node, hung), "Sentinel reports it as down")
        check("fail" in cluster_flags(node, hung), "CLUSTER NODES reports it as failed")
        expect(web.metrics(node)["hamok_voters_up"], 2, "hamok_voters_up")
    expect(info(leader, "connected_slaves"), "1", "connected_slaves")
    check("[-]disk failed" in web.get(hung, "/readyz").text, "/readyz names the disk")
    expect(web.get(hung, "/livez").status, 200, "/livez")
    expect([info(hung, field) for field in ("raft_serves", "raft_disk_state")], ["0", "stalled"], "its INFO")
    expect([info(node, "aof_last_write_status") for node in (hung, leader)], ["err", "ok"], "what Redis's tools watch")
    metrics = web.metrics(hung)
    check(metrics["hamok_disk_stalled"] == 1 and metrics["hamok_oldest_disk_write_seconds"] >= 1, "its metrics")
    check(f"The disk of {hung.directory} is stalled" in trouble(hung), "its trouble line")
    await_fact(lambda: f"The disk of {hung.directory} is stalled" in hung.log(), "its log")
    check("disk is stalled" in Connection(hung).ask("CLUSTER SLOTS"), "its error")


@pytest.mark.smoke
def test_three_nodes():
    cluster = hanging.cluster(build.SERVER, LIBRARY, 3, [*SOON, "--cluster-enabled", "yes"])
    for node in cluster.nodes:
        node.sentinel_port = nodes.free_port([])
        node.command += ["--sentinel-port", str(node.sentinel_port)]
    with cluster as members:
        leader, hung, other = roles(members)
        hanging.hang(hung)
        nodes.await_ok(leader, "SET a 1")
        follower_is_reported(leader, hung, other)

        writer = Connection(leader)
        other.kill()
        writer.send("SET", "a", 2)
        await_health(leader, "critical", "disk-stalled", "stopped")
        expect(web.codes(leader)[0], "no-quorum", "the worst finding")
        await_probe(leader, 503)
        expect(info(leader, "raft_serves"), "0", "raft_serves without a majority of disks")
        await_fact(lambda: int(info(leader, "raft_oldest_uncommitted_ms")) > 0, "the age of the entry")
        check("has a stalled disk" in trouble(leader) and "is unreachable" in trouble(leader), trouble(leader))

        hanging.resume(hung)
        await_probe(hung, 200)
        await_probe(leader, 200)
        expect(trouble(hung), "", "no trouble afterwards")

        leader = nodes.leader([leader, hung])
        survivor_log = len(leader.log())
        next(node for node in members if node not in (leader, other)).kill()
        await_fact(lambda: info(leader, "raft_role") == "pre-candidate", "the former leader campaigns")
        check(re.fullmatch(r"No quorum: node \d is unreachable, node \d is unreachable", trouble(leader)),
              f"the trouble line without a majority: {trouble(leader)}")
        check("since start-up" not in leader.log()[survivor_log:], "it does not log that it has seen no leader")


@pytest.mark.parametrize("copies_on_write", [pytest.param(True, id="copy_on_write"),
                                             pytest.param(False, id="in_place", marks=pytest.mark.long)])
def test_full_follower(copies_on_write):
    """It counts as failed too, but its disk needs another remedy."""
    with hanging.cluster(build.SERVER, LIBRARY, 3, SOON) as members:
        leader, full, _ = roles(members)
        full_id, worker = info(full, "raft_node_id"), Connection(full)
        worker.send("BLPOP", "jobs", 0)
        await_fact(lambda: info(full, "blocked_clients") == "1", "the worker waits")
        pathlib.Path(full.directory + (".copying" if copies_on_write else ".full")).touch()
        nodes.await_ok(leader, "SET a 1")
        if not copies_on_write:
            writer = Connection(leader)
            await_fact(lambda: writer.do("SET", "a", "x" * 100_000) and trouble(full), "its log files are used up")
        await_health(leader, "warning", "disk-full", "at-risk", web.name(full))
        check("disk=full" in info(leader, f"raft_node{full_id}").split(","), "INFO names the member's disk")
        await_fact(lambda: "disk-full" in leader.do("RAFT", "STATUS"), "and so does RAFT STATUS")
        await_fact(lambda: f"Node {full_id} has a full disk" in leader.log(), "the leader's log")
        await_fact(lambda: f"The disk of {full.directory} is full" in trouble(full), "its trouble line")
        await_fact(lambda: web.metrics(full)["hamok_disk_full"] == 1, "hamok_disk_full")
        expect(web.metrics(full)["hamok_disk_stalled"], 0, "hamok_disk_stalled")
        if not copies_on_write:
            expect(worker.read(), "-UNBLOCKED this node's disk is full: nothing was taken", "the worker")
            expect(Connection(full).ask("GET a"), "-CLUSTERDOWN this node's disk is full: this attempt was not executed", "a read")
            full.process.terminate()
            expect(full.process.wait(PATIENCE_SECONDS), 1, "SIGTERM does not wait for space")
        check("is stalled" not in full.log(), "its log does not call the disk stalled")


def test_single_node():
    with hanging.cluster(build.SERVER, LIBRARY, 1, [*SOON, "--shutdown-timeout", "1"]) as (node,):
        hanging.hang(node)
        writer = Connection(node)
        writer.send("SET", "a", 1)
        await_health(node, "critical", "disk-stalled", "stopped")
        check(int(info(node, "raft_oldest_write_ms")) >= 1000, "the age of the write")
        node.process.terminate()
        expect(node.process.wait(PATIENCE_SECONDS), 1, "the exit status after SIGTERM")
        check("Exiting without closing the Raft log" in node.log(), "the log says why")


@pytest.mark.long
def test_new_cluster():
    """Commands wait for a new cluster's settings, which take a few slow commits here."""
    cluster = hanging.cluster(build.SERVER, LIBRARY, 3)
    cluster.nodes[0].command += ["--maxmemory-policy", "allkeys-lru"]
    for node in cluster.nodes:
        hanging.slow_down(node, 300)
        node.start()
    try:
        await_probe(cluster.nodes[1], 200)
        expect(info(cluster.nodes[1], "maxmemory_policy"), "allkeys-lru", "a ready node has the settings")
    finally:
        cluster.__exit__()


def test_short_timeout_is_refused():
    done = subprocess.run([build.SERVER, "--port", "0", "--raft-disk-timeout", "4"], capture_output=True, text=True,
                          timeout=PATIENCE_SECONDS, check=False)
    check(done.returncode == 1 and "at least 500 milliseconds" in done.stderr, f"seconds given by mistake: {done}")


@pytest.mark.long
@pytest.mark.parametrize("arguments", [[], ["--io-threads", "2"]], ids=["plain", "io_threads"])
def test_clients_move(arguments):
    with hanging.cluster(build.SERVER, LIBRARY, 3, arguments) as members:
        hung, other, _ = roles(members)
        subscriber, worker, idle = Connection(hung), Connection(hung), Connection(hung)
        subscriber.ask("SUBSCRIBE c")
        worker.send("BLPOP", "jobs", 0)
        await_fact(lambda: info(hung, "blocked_clients") == "1", "the worker waits")
        hanging.hang(hung)
        nodes.await_ok(other, "SET a 1")
        check(subscriber.ends(), "the subscriber is disconnected")
        expect(worker.read(), "-UNBLOCKED this node's disk is stalled: nothing was taken", "the worker")
        expect(idle.ask("PING"), "+PONG", "PING")
        expect(idle.ask("GET a"), "-CLUSTERDOWN this node's disk is stalled: this attempt was not executed", "a new command")
        check(idle.ends(), "a refused client is disconnected")
        check(nodes.leader(members) is not hung, "another node leads")
        expect(Connection(other).ask("RPUSH jobs x"), 1, "a push")
        hanging.resume(hung)
        await_probe(hung, 200)
        expect(Connection(hung).ask("LPOP jobs"), "x", "the job is still there")


@pytest.mark.long
def test_slow_disks():
    with hanging.cluster(build.SERVER, LIBRARY, 3) as members:
        for node in members:
            await_probe(node, 200)
        term = info(members[0], "raft_current_term")
        for node in members:
            hanging.slow_down(node, 1500)
        writers, serves = [Connection(node) for node in members], set()
        end = time.monotonic() + 20
        while time.monotonic() < end:
            for node, writer in zip(members, writers):
                writer.send("SET", "a", "x" * 1000)
                serves.add(info(node, "raft_serves"))
            time.sleep(0.05)
        expect(serves, {"1"}, "raft_serves with syncs of 1.5 s")
        expect(info(members[0], "raft_current_term"), term, "the term")
        check(all("stalled" not in node.log() for node in members), "no disk was reported")
