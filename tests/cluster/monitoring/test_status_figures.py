"""The figures of the status page, read from status.json: the chart of writes, the last save, and the members'
memory."""
import signal

import pytest

from harness import build, memory_limits, nodes, web
from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection
from harness.process import suspend
from harness.waits import await_fact

pytestmark = pytest.mark.http

WRITES = 5000


def write(node):
    with Connection(node) as client:
        expect(set(memory_limits.pipeline(client, [["SET", "key", "value"]] * WRITES)), {"+OK"}, "the writes")


def uptime_ms(node):
    return web.status(node).get("node", {}).get("uptime_ms", 0)


def await_charted(node, since_ms=0):
    """Waits for two points in a row with a known rate. Returns the writes that are charted after `since_ms`."""
    def is_charted():
        charts = web.status(node).get("charts")
        return charts and charts["writes_unknown"][-2:] == [0, 0] and charts["uptime_ms"][-2] > start_ms
    start_ms = uptime_ms(node)
    await_fact(is_charted, "the node charts writes")
    charts = web.status(node)["charts"]
    times, rates = charts["uptime_ms"], charts["writes_per_second"]
    return sum(rate * (end - start) / 1000 for start, end, rate in zip(times, times[1:], rates[1:]) if end > since_ms)


def expect_only_new_writes(node, since_ms=0):
    """A start or an election adds a few commands."""
    old = await_charted(node, since_ms)
    check(old < WRITES / 50, f"{old} old writes are charted")
    write(node)
    new = await_charted(node, since_ms) - old
    check(0.9 * WRITES < new < 1.1 * WRITES, f"{new} of {WRITES} new writes are charted")


@pytest.mark.full
def test_replay_is_not_charted():
    with web.cluster(build.SERVER, 1) as (node,):
        write(node)
        node.kill()
        node.start()
        expect_only_new_writes(node)


@pytest.mark.long
def test_catch_up_is_not_charted():
    with web.cluster(build.SERVER, 3, ["--raft-log-retain", "0"]) as members:
        nodes.avoid_elections(members)
        leader, node = nodes.leader(members), nodes.follower(members)
        await_charted(node)
        paused_ms = uptime_ms(node)
        suspend(node)
        write(leader)
        await_fact(lambda: "unreachable" in web.summary(leader), "the pause lasts for seconds")
        node.process.send_signal(signal.SIGCONT)
        await_fact(lambda: uptime_ms(node) > paused_ms + 3000, "the node reports again")
        expect_only_new_writes(node, paused_ms)

        node.kill()
        nodes.compact_log(leader, int(Connection(leader).info("raft_commit_index")) + 1)
        write(leader)
        node.start()
        expect_only_new_writes(node)
        expect(Connection(node).info("raft_snapshots_installed"), "1", "it has caught up from a snapshot")


@pytest.mark.smoke
def test_last_save():
    def await_node(node, saves, has_saved):
        await_fact(lambda: {"state": "up", "saves": saves, "has_saved": has_saved}.items()
                   <= web.status(node).get("node", {}).items(), f"{saves} snapshots, and has_saved is {has_saved}")

    with web.cluster(build.SERVER, 1) as (node,):
        started = node.do("LASTSAVE")
        check(isinstance(node.do("RAFT", "SNAPSHOT"), int), "a snapshot without a dump")
        await_node(node, 1, False)
        expect(node.do("LASTSAVE"), started, "LASTSAVE is the time of the start, as in Redis")
        expect(node.do("SAVE"), "+OK", "SAVE")
        await_fact(lambda: web.status(node)["node"]["has_saved"], "the save is shown")
        saved = node.do("LASTSAVE")
        node.kill()
        node.start()
        await_node(node, 0, True)
        expect(web.status(node)["node"]["last_save_time"], saved, "the dump's time after a restart")


def await_memory(node, wanted):
    """`wanted` has the state and the limit in MB of each member."""
    def shown():
        return {member["name"]: (member.get("memory"), member.get("memory_limit_bytes", 0) // MB)
                for member in web.status(node)["members"]}
    await_fact(lambda: shown() == {web.name(member): figures for member, figures in wanted}, "the members' memory")


def await_command(node, summary, command):
    def is_advised():
        health = web.status(node)["health"]
        return summary in health["summary"] and health["command"] == command
    await_fact(is_advised, f"{summary!r}, with {command!r}")


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_memory_of_the_members():
    cluster = web.cluster(build.SERVER, 3, nodes.CALM, witnesses=1)
    large, small, witness = cluster.nodes
    for node, limit in ((large, "256mb"), (small, "48mb"), (witness, "128mb")):
        node.command += ["--memory-limit", limit]
    with cluster:
        for node in cluster.nodes:
            await_memory(node, [(large, ("ok", 256)), (small, ("ok", 48)), (witness, ("ok", 128))])
        memory_limits.exhaust(Connection(large), "queue")
        is_full = f"The memory of node {web.name(small)} is full"
        for node in cluster.nodes:
            await_memory(node, [(large, ("ok", 256)), (small, ("full", 48)), (witness, ("ok", 128))])
            await_command(node, is_full, f"hamok add NEW --replace {web.name(small)}")
        full, = (member for member in web.status(large)["members"] if member["memory"] == "full")
        check(36 * MB <= full["memory_bytes"] <= 48 * MB, f"the full node's use: {full}")

        small.kill()
        for node in (large, witness):
            await_memory(node, [(large, ("ok", 256)), (small, (None, 0)), (witness, ("ok", 128))])
        await_command(large, is_full, f"hamok remove {web.name(small)}")
        expect(large.do("RAFT", "REMOVE", full["id"]), "+OK", "the advice can be followed")
        nodes.await_ok(large, "SET key value")
