"""The broad comparison: CPU time per request and resident memory of one node, against the better of Redis and Valkey.

broad_cases.py has the rows. The servers take turns in short runs, so that a change of the machine's speed affects all
of them. A row above LIMIT is measured again at the end, with more and longer runs, and only that result counts."""
import argparse
import contextlib
import hashlib
import pathlib
import re
import resource
import socket
import statistics
import subprocess
import tempfile
import threading
import time
from typing import NamedTuple

import contenders
import servers
from broad_cases import COMMANDS, KEY_COUNTS, MEMORY, REDIS, SPACE, USER_RULES, VALKEY, Case, Data, script
from figures import FAILURES, Void, expect
from repeating import REPEAT

HAMOK = "Hamok"
LIMIT = 1.3
RUN_CPU_S, FIRST_ROUNDS = 0.025, 3
CONNECTIONS_SETTLING_S = 12  # All servers shrink the buffers of an idle connection, within several seconds.
# The replies of a command that found no key, field or entry, or whose condition was false.
EMPTY_REPLIES = (None, 0, [], [None], [0], [-1], [-2])
# Creating the data would otherwise start a snapshot or a rewrite during the next run.
NO_SNAPSHOTS, NO_REWRITES = ["--raft-snapshot-replay-time", "0"], ["--auto-aof-rewrite-percentage", "0"]


class Result(NamedTuple):
    row: Case | Data
    ours: float  # µs per request, or bytes per element
    theirs: float
    peer: str
    ratio: float

    @property
    def is_above(self):
        return round(self.ratio, 2) > LIMIT

    def cells(self):
        form = "{:,.1f} bytes" if isinstance(self.row, Data) else "{:,.2f} µs"
        return [self.row.name, form.format(self.ours), f"{form.format(self.theirs)} ({self.peer})", f"{self.ratio:.2f}",
                (self.row.reason or "**none**") if self.is_above else ""]


def result_of(row, figures):
    """`figures` has each server's figure of each round."""
    peer = min(row.peers, key=lambda name: statistics.median(figures[name]))
    ratio = statistics.median(ours / theirs for ours, theirs in zip(figures[HAMOK], figures[peer]))
    return Result(row, statistics.median(figures[HAMOK]), statistics.median(figures[peer]), peer, ratio)


def commands_of(request, number, other):
    return [[word.replace(SPACE, " ") for word in command.split()]
            for command in re.sub("(?<![-+])@", other, request.replace("#", number)).split(";")]


def stored_scripts(case):
    return [script(f"{number:012d}").replace(SPACE, " ") for number in range(case.scripts)]


def variants_of(case):
    """The request for each stored script, or the only one."""
    return [case.request.replace("<sha>", hashlib.sha1(text.encode()).hexdigest())
            for text in stored_scripts(case)] or [case.request]


def send(options, node, kind, request, *counts):
    """Runs `mix`, which fails at an error reply. `counts` are its requests, clients, pipeline and keys."""
    encoded = b"".join(map(servers.encode, commands_of(request, 12 * "#", 12 * "@")))
    done = subprocess.run([options.mix, kind, *map(str, [node.port, *counts, 1])], input=encoded, capture_output=True,
                          timeout=300, check=False)
    if done.returncode != 0:
        raise Void(done.stderr.decode(errors="replace").strip()[:200])


def send_raw(node, case, pipelines):
    """One client, which reads the replies without parsing them."""
    commands = [*commands_of(case.request, "", "") * case.load.pipeline, ["ECHO", "the end"]]
    with node.connect() as connection:
        connection.socket.sendall(servers.encode(["HELLO", case.raw_protocol]))
        for _ in range(pipelines):
            connection.socket.sendall(b"".join(map(servers.encode, commands)))
            tail = b""
            while not tail.endswith(b"\nthe end\r\n"):
                if not (received := connection.socket.recv(1 << 20)):
                    raise Void("the server has closed the connection")
                tail = tail[-16:] + received[-16:]


@contextlib.contextmanager
def started(options, syncs=None):
    """Yields the three servers by name."""
    with tempfile.TemporaryDirectory() as directory:
        def with_acl_file(name, directives):
            path = pathlib.Path(directory, name)
            path.touch()
            return [*directives, "--aclfile", str(path)]

        everyone = [contenders.hamok(options, 1, with_acl_file(HAMOK, NO_SNAPSHOTS)),
                    contenders.redis(options, with_acl_file(REDIS, NO_REWRITES), syncs),
                    contenders.valkey(options, syncs, with_acl_file(VALKEY, NO_REWRITES))]
        with contenders.started(everyone) as clusters:
            yield dict(zip((HAMOK, REDIS, VALKEY), clusters.values()))


@contextlib.contextmanager
def subscribed(node):
    """A subscriber that discards its messages."""
    def discard():
        with contextlib.suppress(ConnectionResetError):  # if a message arrives after the shutdown
            while connection.socket.recv(1 << 20):
                pass

    with node.connect(timeout_s=None) as connection:
        connection.call("SUBSCRIBE", "news")
        reader = threading.Thread(target=discard)
        reader.start()
        try:
            yield
        finally:
            connection.socket.shutdown(socket.SHUT_RDWR)
            reader.join()


@contextlib.contextmanager
def prepared(cluster, case):
    """Gives a server the row's data, settings and other clients, and checks that the request finds its data."""
    node = cluster.leader()
    with contextlib.ExitStack() as stack:
        connection = stack.enter_context(node.connect())
        connection.call("FLUSHALL")
        connection.load(("EVAL", REPEAT, 0, count, *command.split()) if count > 1
                        else commands_of(command, 12 * "0", "")[0] for count, command in case.setup)
        if case.scripts:
            stack.callback(connection.call, "SCRIPT", "FLUSH")
            connection.load(("SCRIPT", "LOAD", text) for text in stored_scripts(case))
        for name, value in case.settings:
            stack.callback(connection.call, "CONFIG", "SET", *connection.call("CONFIG", "GET", name))
            connection.call("CONFIG", "SET", name, value)
        if case.users > 0:
            numbers = [f"{number:012d}" for number in range(case.users)]
            stack.callback(connection.call, "ACL", "DELUSER", *(f"user:{number}" for number in numbers))
            connection.load(commands_of(f"ACL SETUSER user:# {USER_RULES}", number, number)[0] for number in numbers)
        for _ in range(case.idle_clients):
            stack.enter_context(node.connect()).call("PING")
        for _ in range(case.subscribers):
            stack.enter_context(subscribed(node))
        reply = [connection.call(*command) for command in commands_of(variants_of(case)[0], 12 * "0", 12 * "0")][-1]
        if reply in EMPTY_REPLIES and not case.may_be_empty:
            raise Void(f"{cluster.name} replies {reply!r}")
        cluster.await_true(lambda: node.info("memory")["lazyfree_pending_objects"] == "0", 60,
                           "the flushed data is not freed")
        yield


def measure_command(options, clusters, case, rounds, run_cpu_s):
    names, batch = [HAMOK, *case.peers], case.load.clients * case.load.pipeline
    batches = dict.fromkeys(names, 1)
    kind, request = "pick" if case.scripts else "repeat", ";".join(variants_of(case))

    def run(name):
        """Also sizes the server's next run."""
        node, requests = clusters[name].nodes[0], batches[name] * batch
        before_s = node.cpu_s()
        if case.raw_protocol:
            send_raw(node, case, batches[name])
        else:
            send(options, node, kind, request, requests, case.load.clients, case.load.pipeline, case.numbers)
        cpu_s = node.cpu_s() - before_s
        batches[name] = max(1, round(batches[name] * run_cpu_s * options.run_seconds / cpu_s))
        return cpu_s * 1e6 / requests

    with contextlib.ExitStack() as stack:
        for name in case.peers:
            clusters[name].nodes[0].ask("CONFIG", "SET", "appendfsync", case.load.appendfsync)
        for name in names:
            stack.enter_context(prepared(clusters[name], case))
        contenders.await_finished(clusters[HAMOK])
        return result_of(case, contenders.alternate(argparse.Namespace(pairs=rounds), names, run, warm_ups=2))


def settled_rss_bytes(cluster):
    """MEMORY PURGE returns at once the free pages that the allocator would return within ten seconds."""
    contenders.await_finished(cluster)
    cluster.nodes[0].ask("MEMORY", "PURGE")
    return cluster.nodes[0].rss_bytes()


def open_connections(stack, node, data):
    for _ in range(data.requests):
        connection = stack.enter_context(node.connect())
        if data.request:
            connection.call(*data.request.split())


def measure_memory(options, data, settling_s):
    """The growth of new servers. Writes to a single key first fill the buffers that do not depend on the data."""
    with started(options) as everyone, contextlib.ExitStack() as stack:
        clusters, empty = {name: everyone[name] for name in (HAMOK, *data.peers)}, {}
        for name, cluster in clusters.items():
            send(options, cluster.nodes[0], "repeat", f"SET key {1024 * 'v'}; DEL key", 8192, 4, 64, 1)
            empty[name] = settled_rss_bytes(cluster)
            if data.is_connections:
                open_connections(stack, cluster.nodes[0], data)
                continue
            send(options, cluster.nodes[0], "fill", data.request, data.requests, 4, 16 if data.elements > 10 else 128,
                 data.requests)
            expect("DBSIZE", cluster.nodes[0].ask("DBSIZE"), data.keys)
        time.sleep(CONNECTIONS_SETTLING_S if data.is_connections else settling_s)
        return result_of(data, {name: [(settled_rss_bytes(cluster) - empty[name]) / (data.keys * data.elements)]
                                for name, cluster in clusters.items()})


def measure_rows(options, report, rows):
    results = {}
    with started(options, "everysec") as clusters:
        def measure(row, rounds, run_cpu_s, settling_s):
            try:
                results[row] = (measure_memory(options, row, settling_s) if isinstance(row, Data)
                                else measure_command(options, clusters, row, rounds, run_cpu_s))
                print("broad: " + "  ".join(results[row].cells()[:4]), flush=True)
            except FAILURES as error:
                results.pop(row, None)
                report.void(f"broad, {row.name}: {error!r}")

        for row in rows:
            measure(row, min(options.pairs, FIRST_ROUNDS), RUN_CPU_S, 0.2)
        if again := [row for row, result in results.items() if result.is_above]:
            print(f"broad: measuring the rows above {LIMIT} again", flush=True)
        for row in again:
            measure(row, options.pairs, 2 * RUN_CPU_S, 1)
    return list(results.values())


def memory_table(results):
    kinds = {}
    for result in results:
        if isinstance(result.row, Data) and not result.row.is_connections:
            kinds.setdefault(result.row.kind, {})[result.row.elements] = f"{result.ours:.0f} ({result.ratio:.2f})"
    return [[kind.capitalize().replace("ttl", "TTL"), *(cells.get(size, "") for size in KEY_COUNTS)]
            for kind, cells in kinds.items()]


def measure_broad(options, report):
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))  # for the idle clients
    results = measure_rows(options, report, [row for row in (*COMMANDS, *MEMORY) if options.cases.search(row.name)])
    if not results:
        raise Void("no row was measured")
    head = ["Case", "Hamok", "Better peer", "Ratio", "Reason"]
    report.table("All rows of the broad comparison", head, [result.cells() for result in results])
    if rows := memory_table(results):
        report.block("broad-memory", "Resident bytes per element", ["Data", *map("{:,}".format, KEY_COUNTS)], rows)
    above = sorted((result for result in results if result.is_above), key=lambda result: -result.ratio)
    median = statistics.median(result.ratio for result in results)
    report.block("broad", f"Rows above {LIMIT}", head, [result.cells() for result in above],
                 f"The median ratio of all {len(results)} cases is **{median:.2f}**, against Redis "
                 f"{contenders.version(options.redis_8)} and Valkey {contenders.version(options.valkey)}.")
