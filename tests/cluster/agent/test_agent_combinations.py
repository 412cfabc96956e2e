"""`hamok agent` and ONCE together with a restore, a rollback, a full node, a second shard and an upgrade."""
import signal

import pytest

from harness import build, nodes
from harness.admin import Admin
from harness.admin_steps import refuse, start, succeed
from harness.agent import Agent
from harness.checks import check, expect
from harness.config_files import with_files
from harness.connection import Connection
from harness.process import suspend
from harness.shards import SECRET
from harness.waits import await_fact
from versions import old_releases


def subscriber_of(agent, *login):
    client = Connection(agent)
    if login:
        expect(client.do("AUTH", *login), "+OK", "AUTH")
    expect(client.ask("SUBSCRIBE news"), ["subscribe", "news", 1], "SUBSCRIBE")
    return client


def block(worker, node):
    worker.send("BLPOP", "jobs", 0)
    await_fact(lambda: "blocked_clients:1" in node.do("INFO", "clients"), "the worker is blocked")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_interrupted_restore(directory):
    """All nodes lack the data, so the clients get the reason at once, and keep their connections."""
    with nodes.Cluster(build.SERVER, 3) as members:
        admin, agent = Admin.of(members), Agent(members)
        with Connection(agent) as client, Connection(agent) as worker, subscriber_of(agent) as subscriber:
            expect(client.ask("ONCE early INCR n"), 1, "ONCE")
            succeed(admin, "backup", directory)
            (backup,) = directory.iterdir()
            expect(client.ask("ONCE late INCR n"), 2, "ONCE after the backup")
            block(worker, agent.node(members))
            check(admin.run_killed(("DATA", 1), "restore", backup, "--yes"), "the restore is interrupted")
            agent.node(members).kill()
            check(worker.read().startswith("-UNBLOCKED"), "the worker's reply")
            for line in ("GET n", "INCR n", "ONCE late INCR n", "SAVE"):
                reply = client.ask(line)
                check(reply.startswith("-LOADING") and "hamok restore" in reply, f"{line}: {reply}")
            succeed(admin, "restore", backup, "--yes")
            expect([client.ask(line) for line in ("ONCE early INCR n", "GET n", "ONCE late INCR n", "PUBLISH news x")],
                   [1, "1", 2, 1], "the tokens go back with the data")
            expect(subscriber.read(), ["message", "news", "x"], "the message")


@pytest.mark.long
@pytest.mark.parametrize("witnesses", [0, 1])
def test_move_after_a_rollback(witnesses):
    """The agent's node has delivered neither the job nor the message, and the other nodes' snapshots cover both."""
    with nodes.Cluster(build.SERVER, 3, ["--lua-write-budget", "1000000"], witnesses) as members:
        agent = Agent(members)
        with Connection(agent) as worker, subscriber_of(agent) as subscriber:
            node = agent.node(members)
            others = [each for each in members if each is not node and not each.is_witness]
            block(worker, node)
            suspend(agent)
            node.kill()
            nodes.wait_until_served(others)
            expect([others[0].do("RPUSH", "jobs", "job"), others[0].do("PUBLISH", "news", "x")], [1, 1], "the writes")
            for each in others:
                expect([each.do("GET", "n"), each.do("SAVE")], [None, "+OK"], "a snapshot after a read")
            script = "redis.call('INCR', 'n') redis.call('PUBLISH', 'news', 'y') while true do end"
            check(others[0].do("ONCE", "token", "EVAL", script, 0).endswith("it wrote nothing"), "the script's reply")
            agent.process.send_signal(signal.SIGCONT)
            expect([worker.read(), worker.ask("EXISTS jobs n token")], [["jobs", "job"], 0], "the worker's replies")
            expect([subscriber.read(), subscriber.ask("PING")], [["message", "news", "x"], ["pong", ""]], "the message")


@pytest.mark.long
def test_restricted_user_moves_between_full_nodes(cluster):
    node = cluster[0]
    expect([node.do("ACL", "SETUSER", "app", "on", ">word", "~jobs", "&news", "+blpop", "+subscribe"),
            node.do("RPUSH", "later", "job"), node.do("SET", "large", "x" * 3_000_000),
            node.do("CONFIG", "SET", "maxmemory", "1mb")], ["+OK", 1, "+OK", "+OK"], "the set-up")
    agent = Agent(cluster)
    with Connection(agent) as client, Connection(agent) as worker, subscriber_of(agent, "app", "word") as subscriber:
        await_fact(lambda: client.ask("SET k v").startswith("-OOM"), "the nodes are full")
        expect(worker.ask("AUTH app word"), "+OK", "AUTH")
        block(worker, agent.node(cluster))
        agent.node(cluster).kill()
        expect([client.ask("RENAME later jobs"), client.ask("PUBLISH news x")], ["+OK", 1], "commands that add nothing")
        expect([worker.read(), subscriber.read()], [["jobs", "job"], ["message", "news", "x"]], "their effects")
        check(worker.ask("GET jobs").startswith("-NOPERM"), "the user has gained no permission")


def test_no_cluster_mode_while_an_agent_runs():
    """An application with short connections has none open most of the time."""
    members = with_files(1, lines=[f"raft-secret {SECRET}", "requirepass word"]).nodes
    start(members)
    admin, agent = Admin.of(members, REDISCLI_AUTH="word"), Agent(members)
    words = ("shard", "add", f"127.0.0.1:{nodes.free_port([])}", "--yes")
    agent.await_log("Using node")
    refuse(admin, "hamok agent", *words)
    refuse(admin, "hamok agent", "set", "cluster-enabled", "yes")
    succeed(admin, "set", "cluster-enabled", "no")
    agent.kill()
    await_fact(lambda: "kind=agent" not in admin.run("cli", "RAFT", "PRECHECK").stdout, "the obstacle ends with it")
    succeed(admin, "set", "cluster-enabled", "yes")


@pytest.mark.long
@old_releases.MAY_COMPILE
def test_agent_that_starts_before_the_upgrade_ends():
    """It starts while no node answers, so it cannot refuse. One node goes back to the last release meanwhile."""
    def restart(node, program):
        node.kill()
        node.command[0] = program
        node.start()
        nodes.wait_until_served(members)

    with nodes.Cluster(old_releases.server(), 3) as members:
        first, second, third = members
        restart(first, build.SERVER)
        done = Admin.of(members).run("agent", "--listen", nodes.free_port([]))
        check(done.returncode == 1 and "0.25 or later" in done.stderr, f"systemd starts it again: {done}")
        for node in members:
            suspend(node)
        agent = Agent(members)
        for node in members:
            node.process.send_signal(signal.SIGCONT)
        agent.await_log("too old")
        check("not known to all nodes" in first.do("ONCE", "token", "INCR", "n"), "ONCE waits for the upgrade too")
        restart(second, build.SERVER)
        restart(first, old_releases.server())
        with Connection(second) as direct, Connection(agent) as worker:
            block(direct, second)
            restart(first, build.SERVER)
            restart(third, build.SERVER)
            old_releases.await_level(members, old_releases.NEXT_LEVEL)
            expect([worker.ask("ONCE token INCR n"), first.do("RPUSH", "jobs", "old")], [1, 1], "the first writes")
            expect(direct.read(), ["jobs", "old"], "the reply to a worker that blocked before the level rose")
            block(worker, agent.node(members))
            agent.node(members).kill()
            expect([agent.do("ONCE", "token", "INCR", "n"), agent.do("RPUSH", "jobs", "new"), worker.read()],
                   [1, 1, ["jobs", "new"]], "the replies after a crash")
