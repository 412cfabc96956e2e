"""Clients of `hamok agent` while a script keeps a node busy."""
import contextlib

import pytest

from harness import build, sentinels
from harness.agent import Agent, url_of
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.waits import await_fact

ENDLESS = ["--lua-budget", str(1 << 50)]
LOOP = "while true do end"


def probe_of(node):
    probe = Connection(node)
    check(probe.ask("AGENT PING").startswith(("+leader", "+follower")), "the node passes")
    return probe


def await_busy(probe, count):
    """The lines are at least 100 ms apart."""
    expect([probe.read() for _ in range(count)], ["+busy"] * count, "the lines on a probe's connection")


@pytest.mark.parametrize("threads, tls", [pytest.param(1, False, marks=pytest.mark.smoke), (2, True)])
def test_script_kill(threads, tls):
    arguments = [*ENDLESS, "--busy-reply-threshold", "50", "--io-threads", str(threads)]
    with sentinels.Cluster(build.SERVER, 1, arguments=arguments, tls=tls) as cluster, contextlib.ExitStack() as stack:
        (node,) = cluster.nodes
        expect(node.do("ACL", "SETUSER", "operator", "on", ">word", "~*", "+@all"), "+OK", "ACL SETUSER")
        agent = Agent([node]) if not tls else Agent(
            None, "--url", url_of([("127.0.0.1", node.tls_port)], "rediss"), "--cacert", f"{cluster.tls}/ca.crt",
            "--cert", f"{cluster.tls}/client.crt", "--key", f"{cluster.tls}/client.key")
        runner, old, writer, new = [stack.enter_context(Connection(agent)) for _ in range(4)]
        probe = stack.enter_context(probe_of(node))
        expect([old.ask("INCR n"), writer.ask("INCR n")], [1, 2], "INCR")
        runner.send("EVAL_RO", LOOP, 0)
        await_busy(probe, 1)
        writer.send("INCR", "n")
        if threads == 1:
            check(old.ask("PING").startswith("-BUSY"), "PING on an established connection")
            check("not allowed through" in old.ask("SHUTDOWN NOSAVE"), "SHUTDOWN stays refused")
        new.socket.sendall(request("AUTH", "operator", "word") + request("SELECT", 2) + request("SCRIPT", "KILL") +
                           request("INCR", "n"))
        expect([new.read() for _ in range(4)], ["+OK", "+OK", "+OK", 1], "the replies to a new client")
        check(runner.read().startswith("-ERR Script killed"), "the script's reply")
        expect([writer.read(), old.ask("INCR n")], [3, 4], "the other clients")
        with cluster.restart(node):
            pass
        await_fact(lambda: agent.log().count("Using node") > 1, "the agent uses the node again")
        expect([new.ask("ACL WHOAMI"), new.ask("GET n")], ["operator", "1"], "the state from during the script")


@pytest.mark.long
@pytest.mark.cluster(nodes=3, arguments=ENDLESS)
def test_long_read_stays_on_its_node(cluster):
    agent = Agent(cluster)
    with Connection(agent) as runner, Connection(agent) as other, probe_of(agent.node(cluster)) as probe:
        runner.send("EVAL_RO", LOOP, 0)
        await_busy(probe, 1)
        other.send("INCR", "n")
        await_busy(probe, 75)
        expect(agent.do("SCRIPT", "KILL"), "+OK", "SCRIPT KILL")
        check(runner.read().startswith("-ERR Script killed"), "the script's reply")
        expect((other.read(), other.info("agent_moves")), (1, "0"), "the other client")
    expect(sum("busy-reply-threshold" in node.log() for node in cluster), 1, "the nodes that have run the script")


@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.cluster(nodes=3, arguments=["--lua-write-budget", "4000000000"])
def test_clients_wait_for_a_script_on_all_nodes_and_its_rollback(cluster):
    agent = Agent(cluster)
    with Connection(agent) as runner, Connection(agent) as old, Connection(agent) as new, \
            probe_of(agent.node(cluster)) as probe:
        expect(old.ask("INCR n"), 1, "INCR")
        runner.send("EVAL", "redis.call('SET', 'n', 100) " + LOOP, 0)
        await_busy(probe, 1)
        for client in runner, old, new:
            client.socket.settimeout(300)
        old.send("INCR", "n")
        new.send("INCR", "n")
        check(runner.read().endswith("it wrote nothing"), "the script's reply")
        expect(sorted([old.read(), new.read()]), [2, 3], "the other clients' replies")
