"""hamok recover and hamok leader."""
import os
import re
import shlex
import signal
import subprocess

import pytest

from harness import build, nodes, scope, shards
from harness.admin import PROGRAM, Admin, SetUp
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.waits import await_fact


def run(admin, status, text, *words):
    done = admin.run(*words)
    check(done.returncode == status and text in done.stdout + done.stderr, done)
    return done.stdout


class Recovery:
    """A run of hamok recover that waits for the survivor. `step` is the printed command."""

    def __init__(self, admin, *words):
        self.process = subprocess.Popen([PROGRAM, *admin.target, "recover", "--yes", *words], env=admin.environment,
                                        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        scope.on_exit(self.process.kill)
        self.output = ""
        while "Waiting for" not in (line := self.process.stdout.readline()):
            check(line, self.output)
            self.output += line
        self.step = [build.SERVER, *shlex.split(re.search("  hamok-server (.*)", self.output)[1])]

    def run_step(self, status=0):
        done = subprocess.run(self.step, capture_output=True, text=True, check=False)
        expect(done.returncode, status, done)
        return done.stdout + done.stderr

    def end(self, status, text):
        self.output += self.process.communicate()[0]
        check(self.process.returncode == status and text in self.output, self.output)


def address(node):
    return "%s:%d" % node.address


def folders(setup):
    return sorted(name for name in os.listdir(setup.path) if name.endswith(".example"))


@pytest.mark.smoke
def test_leader():
    with nodes.Cluster(build.SERVER, 3, witnesses=1) as members:
        admin, (*data_nodes, witness) = Admin.of(members), members
        for node in *data_nodes, data_nodes[-1]:
            run(admin, 0, "is the leader", "leader", address(node))
            expect(Connection(node).info("raft_role"), "leader", "the role")
        run(admin, 1, "is a witness", "leader", address(witness))
        run(admin, 1, "is not a member", "leader", "127.0.0.1:1")
        run(admin, 2, "needs a port", "leader", "127.0.0.1")
        data_nodes[0].kill()
        await_fact(lambda: "not a working voter" in admin.run("leader", address(data_nodes[0])).stderr, "a refusal")
        run(admin, 1, "a majority works", "recover", "--yes")


def test_newest_of_two_survivors():
    with nodes.Cluster(build.SERVER, 5) as members:
        admin, leader = Admin.of(members), members.leader()
        stale, newest, *lost = (node for node in members if node is not leader)
        stale.kill()
        expect(newest.do("SET", "key", "kept"), "+OK", "SET")
        for node in leader, *lost:
            node.kill()
        stale.start()
        await_fact(lambda: b"raft_state:up" in stale.ask("INFO raft"), "the stale survivor has loaded")
        recovery = Recovery(admin)
        check(newest.directory in recovery.step and "will be lost" in recovery.output, recovery.output)
        check("Power off the members" in recovery.output, recovery.output)
        newest.kill()
        check("Recovered" in recovery.run_step() and "recovered already" in recovery.run_step(), "a repetition")
        newest.start()
        recovery.end(0, f"Recovered: {address(newest)} serves")
        expect(newest.do("GET", "key"), "kept", "the newest write")
        run(admin, 0, "Recovered", "recover")

        for node in leader, *lost:
            node.start()
        for node in leader, *lost, stale:
            await_fact(lambda node=node: "replaced by a recovery" in (reply := node.ask("INCR n").decode())
                       or check(not reply.startswith(":"), "the old cluster accepts no write"), "it refuses clients")
        newest.kill()
        check(b"replaced by a recovery" in leader.ask("GET key"), "nor while the recovered node restarts")


@pytest.mark.long
def test_paused_majority():
    with nodes.Cluster(build.SERVER, 3) as members:
        admin, leader, survivor = Admin.of(members), members.leader(), members.follower()
        paused = [node for node in members if node is not survivor]
        clients = [Connection(node) for node in paused]
        expect([client.ask("SET key old") for client in clients], ["+OK"] * 2, "SET")
        for node in paused:
            suspend(node)
        recovery = Recovery(admin)
        survivor.kill()
        recovery.run_step()
        survivor.start()
        recovery.end(0, "Recovered")
        for client in clients:
            client.send("SET", "key", "lost")
        for node in sorted(paused, key=lambda node: node is leader):
            node.process.send_signal(signal.SIGCONT)
        for client in clients:
            check("replaced by a recovery" in (reply := client.read()), reply)


@pytest.mark.long
def test_majority_returns():
    with nodes.Cluster(build.SERVER, 3) as members:
        admin, (survivor, *others) = Admin.of(members), members
        for node in others:
            node.kill()
        run(admin, 1, "no terminal to ask", "recover")
        run(admin, 1, "no member of a stopped group", "recover", "--from", "127.0.0.1:1")
        recovery = Recovery(admin)
        others[0].start()
        recovery.end(1, "the majority is back")
        expect(survivor.do("SET", "key", "later"), "+OK", "SET")
        survivor.kill()
        check("is not its last index" in recovery.run_step(1), "the printed command changes nothing")
        recovery.step[recovery.step.index("--supersede") + 1] = "0123456789abcdef"
        check("does not belong" in recovery.run_step(1), "nor in another cluster")
        others[0].kill()
        run(admin, 1, "no survivor answers", "recover", "--yes")


@pytest.mark.isolated
def test_set_up_with_a_lost_machine_and_a_lost_volume():
    setup = SetUp("a.example", "b.example", "c.example")
    a, b, c = setup.nodes.values()
    run(setup, 0, "OK", "cli", "-h", "a.example", "SET", "key", "kept")
    for machine in b, c:
        machine.kill()
    a.kill()
    a.start()  # It then has to accept the login without a leader.
    setup.start("b.example")
    await_fact(lambda: re.search(r"a.example .* not ready .*\nb.example .* empty ", setup.run("status").stdout),
               "the survivor has loaded, and the empty node runs")
    output = run(setup, 2, "there is no quorum, because c.example is down", "status")
    check("hamok recover" in output and "hamok add" not in output, output)
    recovery = Recovery(setup)
    recovery.process.kill()
    a.kill()
    recovery.run_step()
    a.start()
    await_fact(lambda: "raft_serves:1" in setup.run("cli", "-h", "a.example", "INFO", "raft").stdout, "it serves")
    run(setup, 0, "Moved the old folder of c.example", "recover")
    expect(folders(setup), ["a.example", "b.example"], "the machine that joins again keeps its folder")
    run(setup, 0, "The voters are: a.example:6379,b.example:6379", "add", "b.example")
    run(setup, 0, "kept", "cli", "-h", "b.example", "GET", "key")


@pytest.mark.long
@pytest.mark.parametrize("witnesses", [0, 1])
def test_one_shard_of_two(witnesses):
    with shards.Shards(build.SERVER, [3, 3], witnesses=witnesses) as (group, other):
        shards.migrate(group, other, (0, 99))
        key, (*lost, survivor) = shards.tag_in(1000, 1999), group + group.witnesses
        admin = Admin.of([*lost, survivor, *other])
        run(admin, 0, "is the leader", "leader", address(lost[1]))
        lost[0].kill()
        expect(group.do("SET", key, "kept"), "+OK", "SET")
        lost[1].kill()
        recovery = Recovery(admin)
        survivor.kill()
        recovery.run_step()
        survivor.set_role("data")
        survivor.start()
        recovery.end(0, "--shard-of")
        expect(survivor.do("GET", key), "kept", "the shard has its slots")
        run(admin, 0, "Recovered", "recover")
