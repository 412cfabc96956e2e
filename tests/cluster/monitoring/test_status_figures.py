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
        await_fact(lambda: "down" in web.codes(leader), "the pause lasts for seconds")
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


def shown_memory(node):
    """The state and the limit in MB of each member."""
    return {member["name"]: (member.get("memory"), member.get("memory_limit_bytes", 0) // MB)
            for member in web.status(node)["members"]}


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_memory_of_the_members():
    cluster = web.cluster(build.SERVER, 3, nodes.CALM, witnesses=1)
    large, small, witness = cluster.nodes
    for node, limit in ((large, "256mb"), (small, "48mb"), (witness, "128mb")):
        node.command += ["--memory-limit", limit]

    def memory_with(figures):
        return {web.name(large): ("ok", 256), web.name(small): figures, web.name(witness): ("ok", 128)}

    def await_full(node, figures, command=None):
        """Buffers that are released make room again, and so does the estimate for a node that is down."""
        def is_shown():
            memory_limits.exhaust(writer, "queue")
            health = web.status(node)["health"]
            is_advised = f"{web.name(small)} is full" in health["summary"] and health["command"] == command
            return shown_memory(node) == memory_with(figures) and (command is None or is_advised)
        await_fact(is_shown, f"{figures}, with {command!r}")

    with cluster:
        for node in cluster.nodes:
            await_fact(lambda node=node: shown_memory(node) == memory_with(("ok", 48)), "the members' memory")
        writer = Connection(large)
        for node in cluster.nodes:
            await_full(node, ("full", 48), f"hamok add NEW --replace {web.name(small)}")
        full, = (member for member in web.status(large)["members"] if member["name"] == web.name(small))
        check(36 * MB <= full["memory_bytes"] <= 48 * MB, f"the full node's use: {full}")

        small.kill()
        await_full(large, (None, 0), f"hamok remove {web.name(small)}")
        await_full(witness, (None, 0))
        expect(large.do("RAFT", "REMOVE", full["id"]), "+OK", "the advice can be followed")
        nodes.await_ok(large, "SET key value")
