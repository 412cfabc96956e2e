"""Moves a Redis Cluster into Hamok with scripts/move-in."""
import contextlib
import itertools
import os
import pathlib
import re
import signal
import ssl
import subprocess
import threading
import time

import pytest

from harness import admin, build, dataset, nodes, programs, replicas, scope, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.redis_cluster import RedisCluster
from harness.waits import PATIENCE_SECONDS, wait_until
from versions import old_releases

pytestmark = [pytest.mark.no_sanitizers, programs.with_reference("debian", "redis_8", "valkey")]

SCRIPT = build.ROOT / "scripts/move-in"
LIBRARY = "#!lua name=moved\nredis.register_function('answer', function() return 42 end)"
# Runs the script, but stops before it sends a command that matches a pattern, until its standard input ends.
BREAKPOINT = """
import re, runpy, sys
pattern, script = sys.argv.pop(1), runpy.run_path(sys.argv.pop(1))
send = script["Node"].pipeline
def pipeline(node, commands):
    if re.match(pattern, " ".join(map(str, (node.address, *commands[0])))):
        script["Node"].pipeline = send
        print("BREAKPOINT", flush=True)
        sys.stdin.read()
    return send(node, commands)
script["Node"].pipeline = pipeline
sys.exit(script["main"]())
"""


def address(server):
    return "%s:%d" % server.address


class Operator(contextlib.ExitStack):
    """Runs the script in a directory of its own."""

    def __init__(self, **variables):
        super().__init__()
        self.directory = pathlib.Path(scope.directory())
        self.environment = {name: value for name, value in os.environ.items() if not name.endswith("_AUTH")} | variables
        self.environment["PATH"] = f"{os.path.dirname(admin.PROGRAM)}:{os.environ['PATH']}"

    def start(self, *arguments, program=(SCRIPT,)):
        process = self.enter_context(subprocess.Popen(
            ["/usr/bin/python3", *program, *map(str, arguments)], cwd=self.directory, env=self.environment, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        self.callback(process.kill)
        return process

    def start_until(self, pattern, *arguments):
        process = self.start(*arguments, program=("-c", BREAKPOINT, pattern, SCRIPT))
        output = list(itertools.takewhile(lambda line: line != "BREAKPOINT\n", iter(process.stdout.readline, "")))
        assert process.poll() is None, f"{pattern} was not sent: {output}"
        return process

    def succeeds(self, *arguments):
        return await_exit(self.start(*arguments), 0, "")

    def refuses(self, text, *arguments):
        await_exit(self.start(*arguments), 1, text)


def await_exit(process, status, text):
    output = process.communicate(timeout=3 * PATIENCE_SECONDS)[0]
    assert process.returncode == status and text in output and "Traceback" not in output, \
        f"{process.args[-3:]} should exit with {status} and '{text}', but exited with {process.returncode}:\n{output}"
    check(True, text)
    return output


def follow(source, groups):
    return ["follow", "--from", address(source.masters[0]), *(address(group[0]) for group in groups)]


def new_groups(sizes, arguments=()):
    return shards.Shards(build.SERVER, sizes, arguments, meet=False)


def key_of(source, index):
    return shards.tag_in(*shards.even_ranges(source.count)[index])


def write_to_each(source, value):
    source.await_ok()
    return [source.do(master, "SET", key_of(source, index), value) for index, master in enumerate(source.masters)]


def check_moved(source, groups):
    expect(shards.await_agreement(groups), [[each] for each in shards.even_ranges(source.count)], "the slots")
    for master, group in zip(source.masters, groups):
        expect(replicas.differences(dataset.all_values(master.address), dataset.all_values(group.leader().address))[:3],
               [], "the data")
        check(nodes.equal_states(group.running()), "equal digests in a group")
    expect({reply.split()[0] for reply in write_to_each(source, "late")}, {"-NOREPLICAS"}, "a write to the source")
    with shards.Client(*groups) as client:
        expect({client.do("SET", key_of(source, index), "new") for index in range(source.count)}, {"+OK"},
               "a write to Hamok")


class Writer(threading.Thread):
    """Adds numbers to sets in all slots, until the source refuses that."""

    def __init__(self, source, name):
        super().__init__(name=name, daemon=True)
        self.client, self.acknowledged, self.last_reply = shards.Client(source.servers), [], None
        self.stopped = threading.Event()
        self.start()

    def stop(self):
        self.stopped.set()
        self.join()

    def run(self):
        deadline = time.monotonic() + 4 * PATIENCE_SECONDS
        for number in itertools.takewhile(lambda _: time.monotonic() < deadline, itertools.count()):
            key = f"{self.name}:{number % 50}"
            with contextlib.suppress(OSError):
                self.last_reply = self.client.do("SADD", key, number)
                if shards.is_error(self.last_reply):
                    return
                self.acknowledged.append((key, str(number)))
            if self.stopped.wait(0.004):  # limits the load
                return

    def await_writes(self):
        """Returns how many writes were acknowledged by then."""
        wanted = len(self.acknowledged) + 100
        wait_until(lambda: len(self.acknowledged) >= wanted, f"more writes after {self.last_reply}")
        return wanted


@pytest.mark.full
def test_under_load(reference):
    """One master dies, another becomes a replica, and a group loses the leader that the script was given."""
    with RedisCluster(3, 1, reference) as source, new_groups([3, 1, 1]) as groups, Operator() as operator:
        for master in source.masters:
            source.do(master, "FUNCTION", "LOAD", LIBRARY)
        writers = [Writer(source, name) for name in ("first", "second")]
        for writer in writers:
            operator.callback(writer.stop)
        writers[0].await_writes()
        groups[0].sort(key=lambda node, leader=groups[0].leader(): node is not leader)
        operator.succeeds(*follow(source, groups))
        source.fail_over(1)
        history = source.replication(source.masters[1])["master_replid"]
        wait_until(lambda: history in groups[1][0].ask("INFO replication").decode(),
                   "the group continues through its former master")
        watch = operator.start("watch")
        source.fail_over(0, kills=True)
        groups[0][0].kill()
        for master, group in zip(source.masters, groups):
            wait_until(lambda: f"master_port:{master.address[1]}\r\nmaster_link_status:up".encode()
                       in group[-1].ask("INFO replication"), "watch points the group at the new master")
        groups[0].restart()
        # Redis itself may have lost earlier writes, in its failover.
        kept_from = [writer.await_writes() for writer in writers]
        writers[0].await_writes()
        operator.succeeds("cut-over", "--max-pause", PATIENCE_SECONDS)
        await_exit(watch, 0, "nothing more to watch")
        with shards.Client(*groups) as client:
            for writer, start in zip(writers, kept_from):
                writer.join()
                check(shards.is_error(writer.last_reply, "-NOREPLICAS"), f"the last reply: {writer.last_reply}")
                sets = {key: set(client.do("SMEMBERS", key)) for key in {key for key, _ in writer.acknowledged}}
                expect([write for write in writer.acknowledged[start:] if write[1] not in sets[write[0]]], [], "lost")
            expect(client.do("FCALL", "answer", 0), 42, "the function")
        check_moved(source, groups)


@contextlib.contextmanager
def changed(source, server, change, undo):
    assert not shards.is_error(reply := source.do(server, *change)), reply
    yield
    assert not shards.is_error(reply := source.do(server, *undo)), reply


@pytest.mark.long
def test_bad_setups(reference):
    with RedisCluster(2, 0, reference) as source, new_groups([1, 1]) as groups, Operator() as operator:
        (first, second), (one, other) = source.masters, (group[0] for group in groups)
        command = follow(source, groups)
        for text, arguments in (
                ("the source has 2, and the command lists 1", command[:-1]),
                ("are in the same group", [*command[:-1], address(one)]),
                ("is not a Hamok node", [*command[:-1], address(second)]),
                ("is a Hamok node", ["follow", "--from", address(one), *command[3:]]),
                ("is not HOST:PORT", [*command[:-1], "7001"]),
                ("cannot reach", [*command[:-1], f"127.0.0.1:{nodes.free_port([])}"]),
                ("run follow first", ["cut-over"])):
            operator.refuses(text, *arguments)
        for text, node, change, undo in (
                ("use an empty group", other, ["SET", "key", 1], ["DEL", "key"]),
                ("has an open slot migration", second, ["CLUSTER", "SETSLOT", 9000, "MIGRATING", source.id_of(first)],
                 ["CLUSTER", "SETSLOT", 9000, "STABLE"]),
                ("different functions", first, ["FUNCTION", "LOAD", LIBRARY], ["FUNCTION", "FLUSH"]),
                ("min-replicas-max-lag", second, ["CONFIG", "SET", "min-replicas-max-lag", 0],
                 ["CONFIG", "SET", "min-replicas-max-lag", 10])):
            with changed(source, node, change, undo):
                operator.refuses(text, *command)
        for text, mode in (("only 100 of the source's 16384 slots", "yes"), ("is not in cluster mode", "no")):
            with RedisServer(f"cluster-enabled {mode}", program=reference) as single:
                shards.do(single, "CLUSTER", "ADDSLOTSRANGE", 0, 99)
                operator.refuses(text, "follow", "--from", address(single), address(one))
        check(not (operator.directory / "move-in.json").exists(), "no refusal leaves a state file")
        for node in (one, other):
            check(b"source_state:none" in node.ask("INFO replication") and b"cluster_enabled:1" in node.ask("INFO"),
                  "no refusal changes a group")


@pytest.mark.long
@old_releases.MAY_COMPILE
def test_outdated_group(reference):
    with RedisCluster(1, 0, reference) as source, Operator() as operator:
        with shards.Shards(old_releases.server(), [1], meet=False) as groups:
            operator.refuses("is too old: upgrade it", *follow(source, groups))
            check(b"source_state:none" in groups[0][0].ask("INFO replication"), "the group is unchanged")


def give_empty_slot(source, slot, target):
    for server in (target, *source.masters):
        expect(source.do(server, "CLUSTER", "SETSLOT", slot, "NODE", source.id_of(target)), "+OK", "SETSLOT")
    source.do(target, "CLUSTER", "BUMPEPOCH")


@pytest.mark.long
def test_resharding(reference):
    with RedisCluster(2, 0, reference) as source, new_groups([1, 1]) as groups, Operator() as operator:
        first, second = source.masters
        write_to_each(source, "early")
        source.do(second, "ACL", "SETUSER", "application")
        check("lacks these users: application" in operator.succeeds(*follow(source, groups)), "a warning")
        operator.refuses("add --skip-users", "cut-over")
        operator.refuses("already follows", *follow(source, groups), "--state", "other.json")
        operator.refuses("other groups", *follow(source, groups[::-1]))
        give_empty_slot(source, 8191, second)
        for command in (["cut-over"], ["watch"], follow(source, groups)):
            operator.refuses("start again with follow --restart", *command)
        expect(write_to_each(source, "late"), ["+OK"] * 2, "the source after a refusal")
        operator.succeeds(*follow(source, groups), "--restart")
        expect(shards.do(groups[1][0], "CONFIG", "SET", "enabled-modules", "json"), "+OK", "as after a JSON key")
        operator.succeeds("cut-over", "--skip-users")
        expect([group.do("CONFIG", "GET", "enabled-modules")[1] for group in groups], ["json"] * 2, "the modules")
        expect(shards.await_agreement(groups), [[(0, 8190)], [(8191, 16383)]], "the new slots")
        expect([group.do("GET", key_of(source, index)) for index, group in enumerate(groups)], ["late"] * 2, "the keys")


@pytest.mark.long
def test_interruptions(reference):
    with RedisCluster(2, 0, reference) as source, new_groups([1, 1]) as groups, Operator() as operator:
        second, (one, other) = address(source.masters[1]), (address(group[0]) for group in groups)
        operator.start_until(f"{other} REPLICAOF", *follow(source, groups)).kill()
        operator.succeeds(*follow(source, groups))
        source.do(source.masters[0], "CONFIG", "SET", "min-replicas-to-write", 1)
        half_fenced = f"{second} CONFIG SET"
        process = operator.start_until(half_fenced, "cut-over")
        process.send_signal(signal.SIGTERM)
        await_exit(process, 130, "The source accepts writes")
        expect(write_to_each(source, "after SIGTERM"), ["+OK"] * 2, "the source")
        operator.start_until(half_fenced, "cut-over").kill()
        operator.succeeds("abort")
        expect(write_to_each(source, "after abort"), ["+OK"] * 2, "the source")
        expect(source.do(source.masters[0], "CONFIG", "GET", "min-replicas-to-write")[1], "1", "its own setting")
        # A write that is acknowledged because the pause has ended early, and that its group lacks at the fence.
        process = operator.start_until(half_fenced, "cut-over", "--max-pause", PATIENCE_SECONDS)
        source.do(source.masters[1], "CLIENT", "UNPAUSE")
        groups[1][0].kill()
        expect(source.do(source.masters[1], "SET", key_of(source, 1), "last"), "+OK", "the last write")
        process.stdin.close()
        wait_until(lambda: shards.is_error(source.do(source.masters[1], "DEL", key_of(source, 1) + "x")), "the fence")
        check('"following"' in (operator.directory / "move-in.json").read_text(), "the cut-over waits for that write")
        process.kill()
        groups[1].restart()
        for step in (f"{other} REPLICAOF NO", f"{one} CLUSTER CLAIMSLOTS", f"{other} CLUSTER MEET"):
            operator.start_until(step, "cut-over").kill()
        operator.refuses("run cut-over again", *follow(source, groups))
        for _ in range(2):
            operator.succeeds("cut-over")
        check_moved(source, groups)
        operator.refuses("add --force", "abort")
        operator.succeeds("abort", "--force")
        expect(source.do(source.masters[1], "SET", key_of(source, 1), "back"), "+OK", "the source after abort --force")


@pytest.mark.long
def test_abort_removes_the_password(reference):
    with RedisCluster(2, 0, reference, "old") as source, new_groups([1, 1]) as groups, \
            Operator(SOURCE_AUTH="old") as operator:
        operator.succeeds(*follow(source, groups))
        operator.start_until(f"{address(groups[1][0])} REPLICAOF NO", "cut-over", "--skip-users").kill()
        groups[0][0].kill()
        output = operator.succeeds("abort")
        check(f"{address(groups[0][0])} may still have the source's password" in output, output)
        expect(shards.do(groups[1][0], "CONFIG", "GET", "masterauth")[1], "", "the password of the running group")
        expect(write_to_each(source, "back"), ["+OK"] * 2, "the source")
        groups[0].restart()
        groups[0].do("CONFIG", "SET", "masterauth", "old")
        check("password" not in operator.succeeds("abort"), "a repetition")
        expect(groups[0].do("CONFIG", "GET", "masterauth")[1], "", "the password of the other group")


@pytest.mark.long
def test_failover_during_the_pause(reference):
    with RedisCluster(3, 1, reference) as source, new_groups([1, 1, 1]) as groups, Operator() as operator:
        operator.succeeds(*follow(source, groups))
        write_to_each(source, "early")
        process = operator.start_until(r"\S+ CONFIG SET", "cut-over", "--max-pause", PATIENCE_SECONDS)
        source.fail_over(2, kills=True)
        source.await_ok()
        with Connection(source.masters[2]) as waiting:
            waiting.send("SET", key_of(source, 2), "during the pause")
            await_exit(process, 1, "the cut-over did not happen")
            expect(waiting.read(), "+OK", "a write that has waited on the new master")
        check("Do not start that node again" in operator.succeeds("cut-over"), "a warning about the dead master")
        check_moved(source, groups)
        # Replicas are fenced too.
        source.fail_over(1)
        check(shards.is_error(write_to_each(source, "late")[1], "-NOREPLICAS"), "a master that is promoted later")


def restart_of(server):
    server.kill()
    server.start()
    server.__enter__()


@pytest.mark.long
def test_restarted_masters(reference):
    with RedisCluster(3, 1, reference) as source, new_groups([1, 1, 1]) as groups, Operator() as operator:
        write_to_each(source, "early")
        operator.succeeds(*follow(source, groups))
        # Without watch, a group reconnects to its former master, which comes back without its data.
        source.fail_over(0, kills=True)
        restart_of(source.replicas[0])
        operator.succeeds(*follow(source, groups))
        expect(shards.do(groups[0][0], "GET", key_of(source, 0)), "early", "the copy after a failover")
        # Without a failover, the group has the only copy.
        source.replicas[1].process.kill()
        restart_of(source.masters[1])
        wait_until(lambda: b"source_state:stopped" in groups[1][0].ask("INFO replication"), "the group stops")
        operator.refuses("may have restarted without its data", "cut-over")
        expect(shards.do(groups[1][0], "GET", key_of(source, 1)), "early", "the only copy")
        operator.succeeds(*follow(source, groups), "--restart")
        operator.succeeds("cut-over")
        check_moved(source, groups)
        restart_of(source.masters[0])
        check(shards.is_error(write_to_each(source, "late")[0], "-NOREPLICAS"), "the fence survives a restart")


@pytest.mark.long
def test_passwords_and_tls(reference):
    with Operator(SOURCE_AUTH="old", REDISCLI_AUTH="new") as operator:
        subprocess.run([build.ROOT / "scripts/certificates", operator.directory], check=True, capture_output=True)
        files = {"tls-cert-file": "server.crt", "tls-key-file": "server.key", "tls-ca-cert-file": "ca.crt"}
        lines = [f"{name} {operator.directory / file}" for name, file in files.items()] + ["tls-replication yes"]
        source = operator.enter_context(RedisCluster(
            2, 0, reference, "old", lambda: [*lines, "tls-cluster yes", f"tls-port {nodes.free_port([])}"]))
        started = new_groups([1, 1], [word for line in lines for word in f"--{line}".split()])
        ports = [nodes.free_port([]) for _ in started.groups]
        for group, port in zip(started.groups, ports):
            group[0].command += ["--tls-port", str(port)]
        groups = operator.enter_context(started)
        write_to_each(source, "early")
        seed = "127.0.0.1:" + source.do(source.masters[0], "CONFIG", "GET", "tls-port")[1]
        command = ["follow", "--from", seed, *(f"127.0.0.1:{port}" for port in ports)]
        for prefix in ("--", "--source-"):
            command += [f"{prefix}cacert", "ca.crt", f"{prefix}cert", "client.crt", f"{prefix}key", "client.key"]
        operator.refuses("(check REDISCLI_AUTH)", *command)
        for group in groups:
            group.do("CONFIG", "SET", "requirepass", "new")
        operator.refuses("cannot load", *command, "--source-cacert", "missing.crt")
        context = ssl.create_default_context(cafile=operator.directory / "ca.crt")
        context.load_cert_chain(operator.directory / "client.crt", operator.directory / "client.key")

        def do(port, *words):
            with Connection(("127.0.0.1", port), context) as connection:
                connection.do("AUTH", "new")
                return connection.do(*words)

        operator.succeeds(*command)
        operator.succeeds("cut-over")
        expect([do(port, "GET", key_of(source, index)) for index, port in enumerate(ports)], ["early"] * 2, "the keys")
        expect([do(port, "CONFIG", "GET", "masterauth")[1] for port in ports], [""] * 2, "the source's password")
        check(not re.search(r'"(old|new)"', (operator.directory / "move-in.json").read_text()), "no stored password")


@pytest.mark.long
def test_empty_cluster(reference):
    """As hamok-init sets it up."""
    with RedisCluster(2, 0, reference) as source, Operator() as operator:
        write_to_each(source, "early")
        with shards.Shards(build.SERVER, [1, 1, 1]) as groups:
            operator.refuses("with further shards", *follow(source, groups[:2]))
        with shards.Shards(build.SERVER, [1, 1], spread=True) as groups:
            groups[1].do("SET", key_of(source, 1), "own")
            operator.refuses("use an empty group", *follow(source, groups))
            groups[1].do("DEL", key_of(source, 1))
            source.do(source.masters[1], "ACL", "SETUSER", "worker", "on", ">w", "~*", "+@all")
            source.do(source.masters[0], "CONFIG", "SET", "timeout", 300, "maxmemory-policy", "allkeys-lru")
            operator.start_until(r"\S+ CONFIG SET cluster-enabled|\S+ REPLICAOF", *follow(source, groups[::-1])).kill()
            operator.succeeds(*follow(source, groups[::-1]), "--copy-users", "--copy-settings")
            source.do(source.masters[1], "ACL", "SETUSER", "worker", "off")
            with Operator() as elsewhere:
                elsewhere.refuses("were copied: worker", "cut-over", "--state", operator.directory / "move-in.json")
            source.do(source.masters[1], "ACL", "SETUSER", "worker", "on")
            operator.succeeds("cut-over")
            check_moved(source, groups[::-1])
            for group in groups:
                expect([group.do("AUTH", "worker", "w"), group.do("CONFIG", "GET", "timeout")[1],
                        group.do("CONFIG", "GET", "maxmemory-policy")[1]], ["+OK", "300", "allkeys-lru"], "the copies")


@pytest.mark.long
def test_replaced_vector(reference):
    with RedisCluster(2, 0, reference) as source, new_groups([1, 1]) as groups, Operator() as operator:
        key, master = key_of(source, 1), source.masters[1]
        operator.succeeds(*follow(source, groups))
        if shards.is_error(source.do(master, "VADD", key, "VALUES", 1, 1, "element", "NOQUANT")):
            pytest.skip("this server has no vector sets")
        source.do(master, "VADD", key, "VALUES", 1, 2, "element", "NOQUANT")
        source.do(master, "CONFIG", "RESETSTAT")
        operator.refuses("--skip-resync", "cut-over")
        operator.succeeds("cut-over", "--yes")
        expect(groups[1].do("VEMB", key, "element"), ["2"], "the vector")


@pytest.mark.long
def test_one_master(reference):
    with RedisCluster(1, 0, reference) as source, new_groups([3]) as groups, Operator() as operator:
        write_to_each(source, "early")
        operator.succeeds(*follow(source, groups))
        operator.succeeds("cut-over")
        check_moved(source, groups)


@pytest.mark.long
def test_standalone_addresses(reference):
    """The groups are named by ports that hide cluster mode."""
    with (RedisCluster(2, 0, reference) as source,
          shards.Shards(build.SERVER, [1, 1], meet=False, standalone=True) as groups, Operator() as operator):
        write_to_each(source, "early")
        operator.succeeds("follow", "--from", address(source.masters[0]),
                          *("%s:%d" % group[0].standalone for group in groups))
        operator.succeeds("cut-over")
        check_moved(source, groups)
