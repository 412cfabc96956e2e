"""Commands that crash the apply, on real processes under a supervisor that restarts them."""
import os
import resource
import re
import shutil
import signal
import subprocess
import threading
import time

import pytest

from harness import build, nodes, scope, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.waits import await_fact
from versions import old_releases

pytestmark = pytest.mark.heavy

DEBUG = ["--enable-debug-command", "yes"]
LIMITED = ["prlimit", f"--data={300 << 20}"]
# Each value fits into the memory of a LIMITED node, and their sum does not.
TOO_MUCH = f"for i = 1, 8 do redis.call('SETRANGE', 'large' .. i, {50 << 20}, 'x') end"
# From feature level 22 on, the memory gate stops that script.
BEFORE_THE_GATE = 21
HALTED = "-CLUSTERDOWN this node is halted"
CRASH = (["MULTI"], ["SET", "poisoned", 1], ["RAFT", "CRASH"], ["EXEC"])


@pytest.fixture(autouse=True)
def no_core_dumps():
    limits = resource.getrlimit(resource.RLIMIT_CORE)
    resource.setrlimit(resource.RLIMIT_CORE, (0, limits[1]))
    yield
    resource.setrlimit(resource.RLIMIT_CORE, limits)


class Supervisor:
    """Restarts the nodes that end, on a thread that outlives them (see die_with_parent)."""

    def __init__(self, supervised):
        self.nodes = list(supervised)
        self.restarts = 0
        self.lock = threading.Lock()
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.thread.join()

    def run(self):
        while not self.ended.wait(0.02):
            with self.lock:
                for node in self.nodes:
                    if node.process is None or node.process.poll() is not None:
                        node.start()
                        self.restarts += 1

    def restart(self, node, change=lambda: None):
        with self.lock:
            node.kill()
            change()


def ask(node, *words):
    """None if the node does not answer."""
    try:
        connection = Connection(node)
        try:
            return connection.do(*words)
        finally:
            connection.close()
    except OSError:
        return None


def info(node, field):
    text = ask(node, "INFO", "raft") or ""
    return dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line).get(field)


def trouble(node):
    lines = (ask(node, "RAFT", "STATUS") or "").split("\r\n")
    return next((line for line in lines if line.startswith("trouble")), "")


def send(node, commands):
    """The last reply, or None if the connection ends before it."""
    connection = Connection(node)
    try:
        for words in commands:
            connection.send(*words)
        return [connection.read() for _ in commands][-1]
    except OSError:
        return None
    finally:
        connection.close()


def await_service(cluster, text):
    for node in cluster:
        await_fact(lambda node=node: ask(node, "SET", "served", 1) == "+OK", f"{text}: serves")


def await_halt(node, kind, remedy):
    await_fact(lambda: info(node, "raft_halt") == kind and remedy in trouble(node),
               f"halted as {kind} with '{remedy}'")
    return info(node, "raft_halt_index")


def expect_equal_states(cluster, text):
    await_service(cluster, text)
    verdict = ask(cluster[0], "RAFT", "VERIFY")
    expect(len(verdict[verdict.index("agree") + 1]), len(cluster), f"{text}: all nodes agree")


def set_debug(node, value):
    node.command[node.command.index(DEBUG[0]) + 1] = value


def lead(node):
    def leads():
        ask(node, "RAFT", "TRANSFER", info(node, "raft_node_id"))
        return info(node, "raft_role") == "leader"
    await_fact(leads, "leads")


def restart_without_debug(cluster, node):
    node.kill()
    set_debug(node, "no")
    node.start()
    await_service(cluster, "restarted")


class Writer(threading.Thread):
    """Writes numbered keys through one node and remembers which were acknowledged."""

    def __init__(self, node):
        super().__init__()
        self.node = node
        self.acknowledged = []
        self.ended = threading.Event()

    def run(self):
        for number in range(100000):
            if self.ended.wait(0.005):
                return
            if ask(self.node, "SADD", "written", number) == 1:
                self.acknowledged.append(str(number))

    def stop(self):
        self.ended.set()
        self.join()


@pytest.mark.smoke
@pytest.mark.parametrize("count", [1, 3], ids=["one_node", "three_nodes"])
def test_skipped_automatically(count):
    with nodes.Cluster(build.SERVER, count, DEBUG) as cluster, Supervisor(cluster) as supervisor:
        expect(ask(cluster[0], "ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all"), "+OK", "user")
        writer = Writer(cluster[-1])
        writer.start()
        scope.on_exit(writer.stop)
        await_fact(lambda: len(writer.acknowledged) >= 10, "writes before the crash")
        expect(send(cluster[0], (["AUTH", "app", "pw"], *CRASH)), None, "no reply")
        for node in cluster:
            await_fact(lambda node=node: info(node, "raft_commands_skipped") == "1", "skipped")
        await_service(cluster, "after the skip")
        writer.stop()
        expect(supervisor.restarts, 2 * count, "each node crashed twice")
        index = info(cluster[0], "raft_last_skipped_index")
        for node in cluster:
            check(set(writer.acknowledged) <= set(ask(node, "SMEMBERS", "written")), "no write lost")
            expect(ask(node, "GET", "poisoned"), None, "the whole transaction is skipped")
            log = node.log()
            check(f"applying command 'raft|crash' at index {index}," in log, "the crash report")
            check(f"Halted at index {index}," in log, "the halt is logged")
            line = "command 'exec' of user 'app' crashed the node that applied it. Decided automatically"
            await_fact(lambda node=node, line=line: line in node.log(), "the skip is logged")
        for node in cluster:
            supervisor.restart(node)
        expect_equal_states(cluster, "after a restart")
        expect(supervisor.restarts, 3 * count, "the command does not crash them again")


def test_halted_nodes_take_a_snapshot():
    """The leader crashes, and so does another node. The third has applied the transaction."""
    with nodes.Cluster(build.SERVER, 3, DEBUG) as cluster:
        restart_without_debug(cluster, cluster[2])
        lead(cluster[0])
        with Supervisor(cluster[:2]):
            send(cluster[0], CRASH)
            for node in cluster[:2]:
                await_fact(lambda node=node: info(node, "raft_snapshots_installed") == "1",
                           "installs a snapshot")
            expect_equal_states(cluster, "after the snapshot")
            for node in cluster:
                expect(ask(node, "GET", "poisoned"), "1", "nothing is skipped")
                expect(info(node, "raft_last_skipped_index"), "0", "no decision")


@pytest.mark.http
def test_operator_forces_a_skip():
    """The only node that applied the transaction is unreachable, and returns later."""
    with web.cluster(build.SERVER, 3, DEBUG) as cluster:
        absent = cluster[2]
        restart_without_debug(cluster, absent)
        lead(absent)
        name = f"node {info(absent, 'raft_node_id')}"
        send(cluster[0], CRASH)
        await_fact(lambda: all(node.process.poll() is not None for node in cluster[:2]), "crashed")
        suspend(absent)
        with Supervisor(cluster[:2]):
            index = await_halt(cluster[0], "never-applied", f"waiting for {name}")
            await_halt(cluster[1], "never-applied", f"RAFT SKIP {index} FORCE")
            node = cluster[0]
            check(ask(node, "GET", "k").startswith(HALTED), "reads are refused")
            check(ask(node, "SET", "k", 1).startswith(HALTED), "writes are refused")
            check(ask(node, "BGSAVE").startswith(HALTED), "no dump")
            check("cannot save" in ask(node, "SHUTDOWN", "SAVE"), "no shutdown without its dump")
            check("halted" in ask(node, "RAFT", "SNAPSHOT"), "no snapshot")
            expect((ask(node, "PING"), info(node, "raft_state")), ("+PONG", "halted"), "it is up")
            expect(info(node, "raft_halt_command"), "exec", "INFO names the command")
            web.await_finding(node, "halted", "stopped")
            for words, error in ((["SKIP", 0], "not a positive"), (["SKIP", "x"], "not a positive"),
                                 (["SKIP", index, "NOW"], "syntax error"),
                                 (["SKIP", int(index) + 1, "FORCE"], "not halted at that index"),
                                 (["SKIP", index], f"{name} may have applied")):
                check(error in ask(node, "RAFT", *words), f"RAFT {words}: {error}")
            follower = next(node for node in cluster[:2] if info(node, "raft_role") != "leader")
            # A new leader refuses until it has waited an election time-out for the third node.
            await_fact(lambda: ask(follower, "RAFT", "SKIP", index, "FORCE") == "+OK", "forced")
            await_service(cluster[:2], "after the forced skip")
            absent.process.send_signal(signal.SIGCONT)
            await_fact(lambda: info(absent, "raft_snapshots_installed") == "1", "state discarded")
            check("includes a command that the cluster skipped" in absent.log(), "and logged")
            expect_equal_states(cluster, "after its return")
            expect(ask(absent, "GET", "poisoned"), None, "the transaction is gone there too")


def test_fourth_skip_waits():
    with nodes.Cluster(build.SERVER, 1, DEBUG) as cluster, Supervisor(cluster):
        node = cluster[0]
        for number in range(4):
            await_fact(lambda: ask(node, "GET", "k") is None and info(node, "raft_serves") == "1",
                       f"serves after {number} skips")
            send(node, [["RAFT", "CRASH"]])
        index = await_halt(node, "never-applied", "Stop the client")
        expect(ask(node, "RAFT", "SKIP", index), "+OK", "FORCE is not needed")
        await_service(cluster, "after RAFT SKIP")
        send(node, [["RAFT", "CRASH"]])
        await_fact(lambda: int(info(node, "raft_last_skipped_index") or 0) > int(index),
                   "automatic again after a write")


def test_unsure_without_a_marker():
    """As after a reboot. The operator removes the cause, and the command is not lost."""
    with nodes.Cluster(build.SERVER, 1, DEBUG) as cluster:
        node = cluster[0]
        send(node, CRASH)
        node.process.wait()
        os.remove(os.path.join(node.directory, "apply-marker"))
        with Supervisor(cluster) as supervisor:
            index = await_halt(node, "may-have-applied", "RAFT RETRY")
            check("node 1 may have applied" in ask(node, "RAFT", "SKIP", index), "needs FORCE")
            restarts = supervisor.restarts
            ask(node, "RAFT", "RETRY", index)
            await_fact(lambda: supervisor.restarts == restarts + 2, "the retry crashes twice")
            await_halt(node, "may-have-applied", "RAFT RETRY")
            supervisor.restart(node, lambda: set_debug(node, "no"))
            await_service(cluster, "with the cause removed")
            expect(ask(node, "GET", "poisoned"), "1", "the transaction has run")


@pytest.mark.no_sanitizers
def test_acknowledged_is_never_skipped():
    """A command that fitted into memory once, and does not at the next start."""
    with nodes.Cluster(build.SERVER, 1) as cluster:
        node = cluster[0]
        expect(ask(node, "SETRANGE", "large", 400 << 20, "x"), (400 << 20) + 1, "acknowledged")
        expect(ask(node, "DEL", "large"), 1, "deleted")
        node.kill()
        unlimited = node.command
        node.command = [*LIMITED, *unlimited]
        with Supervisor(cluster) as supervisor:
            index = await_halt(node, "applied-before", "with more memory")
            check("must not be skipped" in ask(node, "RAFT", "SKIP", index, "FORCE"), "refused")
            supervisor.restart(node, lambda: setattr(node, "command", unlimited))
            await_service(cluster, "with its memory")
            expect(info(node, "raft_last_skipped_index"), "0", "nothing was skipped")


@pytest.mark.no_sanitizers
def test_less_memory_takes_a_snapshot():
    """The same on one node of three: the others have a state after the command."""
    with nodes.Cluster(build.SERVER, 3) as cluster:
        node = cluster[0]
        expect(send(node, (["SETRANGE", "large", 400 << 20, "x"], ["DEL", "large"])), 1, "applied")
        node.kill()
        node.command = [*LIMITED, *node.command]
        with Supervisor([node]):
            await_fact(lambda: info(node, "raft_snapshots_installed") == "1", "takes a snapshot")
            expect_equal_states(cluster, "with less memory")
            expect(info(node, "raft_last_skipped_index"), "0", "nothing was skipped")


def limit_memory(cluster):
    for node in cluster:
        node.kill()
        node.command = [*LIMITED, *node.command]
        node.start()
    await_service(cluster, "with a memory limit")


@pytest.mark.no_sanitizers
@old_releases.MAY_COMPILE
@pytest.mark.parametrize("count", [1, 3], ids=["one_node", "three_nodes"])
def test_out_of_memory_is_skipped(count):
    """The script ends an old log, so this build must skip it before it can raise the feature level."""
    with old_releases.cluster(BEFORE_THE_GATE, count) as cluster:
        expect(ask(cluster[0], "SET", "precious", 1), "+OK", "acknowledged")
        limit_memory(cluster)
        nodes.avoid_elections(cluster)
        node = cluster.leader()
        expect(send(node, [["EVAL", TOO_MUCH, 0]]), None, "no reply")
        for each in cluster:
            each.kill()
            old_releases.use_this_build(each)
        with Supervisor(cluster):
            await_fact(lambda: ask(node, "GET", "precious") == "1", "serves again")
            await_fact(lambda: "command 'eval' of user 'default' crashed the node" in node.log(), "the skip is logged")


@pytest.mark.no_sanitizers
def test_marker_cannot_be_written():
    """The kernel cannot write the marker at the crash, as on a full file system that copies on write."""
    with nodes.Cluster(build.SERVER, 1, DEBUG) as cluster:
        node = cluster[0]
        os.truncate(os.path.join(node.directory, "apply-marker"), 4096)
        expect(ask(node, "SET", "k", 1), "+OK", "the node goes on")
        send(node, CRASH)
        with Supervisor(cluster):
            await_halt(node, "may-have-applied", "RAFT RETRY")


def test_late_record_is_skipped():
    """The marker keeps the low byte of a command's position apart from the rest."""
    with nodes.Cluster(build.SERVER, 1, DEBUG) as cluster:
        node = cluster[0]
        connection = Connection(node)
        connection.socket.sendall(b"INCR n\r\n" * 510 + b"RAFT CRASH\r\n")  # Record 0 is the allowance.
        with Supervisor(cluster):
            await_fact(lambda: ask(node, "GET", "n") == "510", "only the last command is skipped")
        check("record 511" in node.log(), "the commands were in one batch")


def export(node, *arguments):
    """Under the memory limit. The number of keys, or what the export says instead."""
    file = node.directory + ".rdb"
    result = subprocess.run([*LIMITED, build.SERVER, "--dir", node.directory, "--export", file, *map(str, arguments)],
                            capture_output=True, text=True, check=False)
    keys = re.match(r"Exported (\d+) keys", result.stdout)
    return int(keys[1]) if keys else result.stdout + result.stderr


@pytest.mark.no_sanitizers
@old_releases.MAY_COMPILE
def test_export_skips():
    with old_releases.cluster(BEFORE_THE_GATE) as (node,):
        limit_memory([node])
        batch = f'SET before 1\r\nEVAL "{TOO_MUCH}" 0\r\nSET after 1\r\n'
        connection = Connection(node)
        connection.socket.sendall(batch.encode())
        node.process.wait()
        connection.close()
        report = re.search(r"applying command 'eval' at index (\d+), record 1", export(node))
        check(report, "the export's crash report names the command")
        index = int(report[1])
        expect(export(node, "--skip", f"{index}:1"), 3, "the other commands of the entry stay")
        expect(export(node, "--skip", f"{index}:0,{index}:1"), 2, "several skips")
        expect(export(node, "--skip", index), 3, "the marker names the record")
        for skip, error in (("x", "requires INDEX"), (f"{index}:", "requires INDEX"),
                            (f"{index}:3", "names no command"), (1, "names no command"),
                            (index + 100, "ends before that entry")):
            check(error in export(node, "--skip", skip), f"--skip {skip}: {error}")
        os.remove(os.path.join(node.directory, "apply-marker"))
        check("has several commands" in export(node, "--skip", index), "without the marker")


def test_recovery_honors_the_file():
    """The survivor has a decision in its file `skips`, but not in its log."""
    with nodes.Cluster(build.SERVER, 1, DEBUG) as cluster:
        node = cluster[0]
        expect(ask(node, "SET", "precious", 1), "+OK", "acknowledged")
        expect(send(node, CRASH), None, "no reply")
        node.process.wait()
        survivor = shutil.copytree(node.directory, node.directory + "-survivor")
        with Supervisor(cluster):
            await_service(cluster, "after the skip")
        node.kill()
        shutil.copy(os.path.join(node.directory, "skips"), survivor)
        result = subprocess.run([build.SERVER, "--dir", survivor, "--recover"], capture_output=True, text=True,
                                check=False)
        check(" has 1 keys" in result.stdout, f"the skipped transaction is omitted: {result}")


def test_abandoned_decisions():
    """RAFT SKIP and RETRY do not reach a later leader after their clients have disconnected."""
    with nodes.Cluster(build.SERVER, 3, DEBUG) as cluster:
        node, partner, absent = cluster
        restart_without_debug(cluster, absent)
        lead(absent)
        send(node, CRASH)
        await_fact(lambda: all(each.process.poll() is not None for each in cluster[:2]), "crashed")
        suspend(absent)
        with Supervisor(cluster[:2]) as supervisor:
            index = await_halt(node, "never-applied", "waiting for node")
            await_halt(partner, "never-applied", "FORCE")
            with supervisor.lock:
                partner.kill()
                await_fact(lambda: info(node, "raft_leader_id") == "0", "no leader")
                for words in (["RETRY", index], ["SKIP", index, "FORCE"]):
                    with Connection(node) as client:
                        client.send("CLIENT", "SETNAME", "operator")
                        client.send("RAFT", *words)
                        await_fact(lambda: "cmd=raft|" in ask(node, "CLIENT", "LIST"), "it waits")
                        expect(ask(node, "CLIENT", "KILL", "NAME", "operator"), 1, "its client is disconnected")
                restarts = supervisor.restarts + 1
            await_fact(lambda: info(node, "raft_leader_id") != "0", "a new leader")
            time.sleep(0.5)  # An open request is sent again every 200 ms.
            expect(info(node, "raft_last_skipped_index"), "0", "nothing is skipped")
            await_fact(lambda: ask(node, "RAFT", "SKIP", index, "FORCE") == "+OK", "a new request is carried out")
            expect(supervisor.restarts, restarts, "the command was not retried")


def test_crash_needs_debug():
    with nodes.Cluster(build.SERVER, 1) as cluster:
        check("DEBUG command not allowed" in ask(cluster[0], "RAFT", "CRASH"), "locked")
        check("not halted" in ask(cluster[0], "RAFT", "RETRY", 1), "nothing to retry")
