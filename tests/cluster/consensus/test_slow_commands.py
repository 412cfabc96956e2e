"""A slow script or query makes other clients wait, but causes no error or disconnect."""
import contextlib
import select
import time

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.waits import await_fact, wait_until

ENDLESS_BUDGETS = ["--lua-budget", str(1 << 50), "--lua-write-budget", str(1 << 50)]
WRITING_LOOP = "redis.call('INCR', 'runs') for i = 1, tonumber(ARGV[1]) do end return 1"
SLOW_QUERY = ["FT.SEARCH", "i", "|".join(f"%%%w{n}x0%%%" for n in range(3000)), "NOCONTENT", "TIMEOUT"]
FILL = """local words = {}
for i = 1, 200 do words[i] = 'w' .. i .. 'x' .. ARGV[1] end
redis.call('HSET', 'k:' .. ARGV[1], 't', table.concat(words, ' '))"""


def term_of(node):
    with Connection(node) as client:
        return client.info("raft_current_term")


def has_reply(client):
    return bool(select.select([client.socket], [], [], 0)[0])


def await_busy(node, observer):
    with Connection(observer) as client:
        heard = int(client.info("raft_busy_heard"))
        wait_until(lambda: int(client.info("raft_busy_heard")) > heard + 4, "it is busy", [node])


@contextlib.contextmanager
def bystanders(members):
    """Yields a function that sends a read and a write to each data node. No client may notice anything but a wait."""
    data_nodes = [node for node in members if not node.is_witness]
    with contextlib.ExitStack() as stack:
        subscribers, workers, readers, writers = (
            [stack.enter_context(Connection(node)) for node in data_nodes] for _ in range(4))
        for subscriber, worker, reader in zip(subscribers, workers, readers):
            subscriber.ask("SUBSCRIBE news")
            worker.send("BLPOP", "jobs", 0)
            wait_until(lambda reader=reader: "flags=b" in reader.ask("CLIENT LIST"), "it blocks", members)
        for client in subscribers + workers + readers + writers:
            client.socket.settimeout(120)

        def send():
            for reader, writer in zip(readers, writers):
                reader.send("GET", "missing")
                writer.send("SET", "key", 1)
            return dict(zip(data_nodes, writers))
        yield send
        count = len(data_nodes)
        expect([client.read() for client in readers + writers], [None] * count + ["+OK"] * count, "the commands")
        expect(writers[0].ask("PUBLISH news text"), count, "the subscribers")
        writers[0].do("RPUSH", "jobs", *["job"] * count)
        expect([client.read()[-1] for client in subscribers + workers], ["text"] * count + ["job"] * count,
               "the subscribers and the blocked clients")


@pytest.mark.smoke
@pytest.mark.parametrize("witnesses", [0, 1], ids=["three_data_nodes", "witness"])
def test_nodes_run_a_script_together(witnesses):
    options = [*ENDLESS_BUDGETS, *nodes.CALM, "--busy-reply-threshold", "20"]
    with nodes.Cluster(build.SERVER, 3, options, witnesses) as cluster, Connection(cluster.leader()) as runner:
        logs = {node: len(node.log()) for node in cluster if not node.is_witness}
        runner.send("EVAL", WRITING_LOOP, 0, "1e18")
        await_fact(lambda: all("busy-reply-threshold" in node.log()[at:] for node, at in logs.items()),
                   "every data node runs it")
        for node in cluster:
            node.kill()
        for node, at in logs.items():
            check("term" not in node.log()[at:], f"no election: {node.log()[at:]}")


@pytest.mark.parametrize("witnesses", [0, 1], ids=["three_data_nodes", "witness"])
def test_leader_announces_commits_after_a_slow_script(witnesses):
    with nodes.Cluster(build.SERVER, 3, nodes.CALM, witnesses) as cluster, Connection(cluster.leader()) as leader:
        data_nodes = [node for node in cluster if not node.is_witness]
        with bystanders(cluster) as send:
            leader.do("EVAL", WRITING_LOOP, 0, 2_000_000)
            announced = int(leader.info("raft_commits_announced"))
            for runs, node in enumerate(data_nodes, 2):
                node.do("EVAL", WRITING_LOOP, 0, 2_000_000)
                expect([other.do("GET", "runs") for other in data_nodes], [str(runs)] * len(data_nodes), "the counter")
            check(int(leader.info("raft_commits_announced")) >= announced + len(data_nodes), "each is announced")
            send()


def test_time_limits_do_not_count_a_slow_command():
    limits = [word for name in ("unsealed", "give-up", "sealed") for word in (f"--raft-{name}-timeout", "1500")]
    with nodes.Cluster(build.SERVER, 3, ["--enable-debug-command", "yes"]) as cluster:
        for node in cluster:
            node.kill()
            node.command += limits
            node.start()
        nodes.wait_until_served(cluster)
        leader = cluster.leader()
        with Connection(leader) as runner, bystanders(cluster) as send:
            runner.send("DEBUG", "SLEEP", 3)
            await_busy(leader, next(node for node in cluster if node is not leader))
            send()
            expect(runner.read(), "+OK", "the slow command")


@pytest.mark.parametrize("is_logged", [False, True], ids=["killable", "logged"])
def test_commands_get_busy_only_if_a_kill_would_help(is_logged):
    options = [*ENDLESS_BUDGETS, "--busy-reply-threshold", "20", "--raft-give-up-timeout", "200"]
    busy = "-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
    with nodes.Cluster(build.SERVER, 1, options) as (node,), Connection(node) as runner:
        runner.send("EVAL", WRITING_LOOP if is_logged else "while true do end", 0, "1e18")
        await_fact(lambda: "busy-reply-threshold" in node.log(), "the script runs")
        with Connection(node) as writer, Connection(node) as watcher, Connection(node) as transaction:
            watcher.send("WATCH", "n")
            transaction.socket.sendall(request("MULTI") + request("INCR", "n") + request("EXEC"))
            writer.send("INCR", "n")
            if is_logged:
                for _ in range(25):  # The node answers every 20 ms, so this outlasts the timeout.
                    expect(node.do("PING"), busy, "PING")
                check(not has_reply(writer), "the write waits")
                node.kill()
                return
            expect([writer.read(), writer.ask("GET n")], [busy] * 2, "a write and a read")
            expect(node.do("SCRIPT", "KILL"), "+OK", "SCRIPT KILL")
            expect([watcher.read(), *(transaction.read() for _ in range(3))], ["+OK", "+OK", "+QUEUED", [1]],
                   "a transaction has waited, and the refused write has not run")


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.parametrize("witnesses", [0, 1], ids=["three_data_nodes", "witness"])
def test_script_of_eight_seconds(witnesses):
    with nodes.Cluster(build.SERVER, 3, ["--busy-reply-threshold", "1000"], witnesses) as cluster:
        leader, steps, seconds = cluster.leader(), 50_000_000, 0
        term = term_of(leader)
        with Connection(leader) as runner:
            runner.socket.settimeout(120)
            while seconds < 8:
                with bystanders(cluster) as send:
                    began, runs = time.monotonic(), leader.log().count("busy-reply-threshold")
                    runner.send("EVAL", WRITING_LOOP, 0, steps)
                    await_fact(lambda runs=runs: has_reply(runner) or leader.log().count("busy-reply-threshold") > runs,
                               "the script runs")
                    send()
                    expect(runner.read(), 1, "the script")
                    seconds = time.monotonic() - began
                print(f"script {seconds:.1f} s, all clients served after {time.monotonic() - began:.1f} s")
                steps = int(steps * 9 / seconds)
        expect([term_of(node) for node in cluster], [term] * 3, "the terms")


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.parametrize(("place", "seconds"), [pytest.param("leader", 60, marks=pytest.mark.no_sanitizers),
                                                ("only_candidate", 12), ("follower", 12)])
def test_long_query(place, seconds):
    with nodes.Cluster(build.SERVER, 3, ["--search-query-memory", "4000000000"]) as cluster:
        leader = cluster.leader()
        followers = [node for node in cluster if node is not leader]
        for node in followers if place == "only_candidate" else ():
            node.kill()
            node.command += ["--raft-priority", "0"]
            node.start()
            nodes.wait_until_served(cluster)
        node = followers[0] if place == "follower" else leader
        with Connection(node) as runner:
            runner.socket.settimeout(120)
            wait_until(lambda: runner.ask("FT.CREATE i PREFIX 1 k: SCHEMA t TEXT") == "+OK", "an index", cluster)
            for number in range(1000):
                runner.do("EVAL", FILL, 0, number)
            expect(runner.ask("FT.SEARCH i * LIMIT 0 0"), [1000], "the index is built")
            term = term_of(leader)
            with bystanders(cluster) as send:
                began = time.monotonic()
                runner.send(*SLOW_QUERY, seconds * 1000)
                await_busy(node, followers[1])
                writers = send()
                if place != "only_candidate":
                    await_fact(lambda: has_reply(writers[followers[1]]), "a write through another node")
                    print(f"the others serve after {time.monotonic() - began:.1f} s")
                    check(not has_reply(runner), "it has not waited for the query")
                check("Timeout limit was reached" in runner.read(), "the query ends at its own limit")
            expect(term_of(leader) != term, place == "leader", "whether there was an election")
