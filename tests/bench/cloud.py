"""Latency with a simulated cloud volume and network, compared with Valkey that syncs; and `raft-fsync no`."""
import concurrent.futures
import contextlib
import copy
import os
import statistics
import subprocess
import sys
import time
from argparse import Namespace
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

import contenders
import goals
import servers
from contenders import VALUE_SIZE, Contender, Run, ratio, thousands
from figures import Void, expect
from harness.process import die_with_parent

DISK_US, ROUND_TRIP_US = 2000, 1000
WRITERS, WRITES_PER_S = 20, 1500
SAMPLES = 200
WORKERS = 6
EVERYSEC = ["--raft-fsync", "no"]
IOPS_DEVICE = "2 ms, 3,000 IOPS"
# The settings of slow_disk.c: the least time of a request and between the starts of two, and the MB per second at which
# a write cache is flushed.
Device = tuple[int, int, int]
DEVICES = {"2 ms": (DISK_US, 0, 0), "2 ms, one request at a time": (DISK_US, DISK_US, 0),
           IOPS_DEVICE: (DISK_US, 333, 0), "0.7 ms, 3,000 IOPS": (700, 333, 0)}
CACHING_DEVICE = (5000, 0, 125)
READ_SCRIPT = "return redis.call('get', KEYS[1])"
# RQ forks for each job unless it is told otherwise, and that would measure the cores.
RQ_WORKER = """import sys, redis, rq
client = redis.Redis(port=int(sys.argv[1]))
rq.SimpleWorker(["jobs"], connection=client).work(logging_level="ERROR")"""
RQ_PRODUCER = """import sys, redis, rq
queue = rq.Queue("jobs", connection=redis.Redis(port=int(sys.argv[1])))
queue.enqueue_many([rq.Queue.prepare_data("os.getpid") for _ in range(int(sys.argv[2]))])"""

Command = tuple[object, ...]
Case = Callable[[Namespace, list[servers.Node]], str]


def on_device(options: Namespace, contender: Contender, device: Device) -> Contender:
    def start() -> servers.Cluster:
        names = ("BENCH_DISK_US", "BENCH_DISK_GAP_US", "BENCH_DISK_FLUSH_MB")
        with mock.patch.dict(os.environ, zip(names, map(str, device)), LD_PRELOAD=options.slow_disk):
            return contender.start()
    return contender._replace(start=start)


@contextlib.contextmanager
def on_slow_disk(options: Namespace, contender: Contender, device: Device) -> Iterator[servers.Cluster]:
    cluster = on_device(options, contender, device).start()
    try:
        yield cluster
    finally:
        cluster.stop()


def distant_nodes(options: Namespace) -> Contender:
    delayed = copy.copy(options)
    delayed.delay_us = ROUND_TRIP_US // 2
    return Contender("Hamok, 3 nodes", lambda: contenders.start_delayed(
        delayed, lambda ports, host: contenders.start_announced(options, ports, host)))


def milliseconds(times: list[float]) -> str:
    return f"{statistics.median(times) * 1000:.2f}"


def round_trips(*commands: Command) -> Case:
    """The median time of one pipeline, sent by a single client."""
    def measure(_options: Namespace, nodes: list[servers.Node]) -> str:
        times = []
        with nodes[0].connect() as connection:
            connection.call("SET", "lock", "taken", "EX", 3600)
            for _ in range(SAMPLES):
                started = time.perf_counter()
                connection.load_now(commands)
                times.append(time.perf_counter() - started)
        return milliseconds(times)
    return measure


def run_load(options: Namespace, node: servers.Node, clients: int, pipeline: int, *rate: int,
             seconds: float = 0) -> Any:
    seconds = seconds or 3 * options.run_seconds
    words = [options.load, "resp", "set", node.port, clients, pipeline, options.keys, VALUE_SIZE,
             round(seconds * 1000), *rate]
    return contenders.run_load([str(word) for word in words], seconds)


def independent_writers(options: Namespace, nodes: list[servers.Node]) -> str:
    """They share the nodes evenly, and write at random times."""
    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        clients, rate = round(WRITERS / len(nodes)), WRITES_PER_S // len(nodes)
        results = pool.map(lambda node: run_load(options, node, clients, 1, rate), nodes)
        return f"{statistics.mean(result['p50'] for result in results):.2f}"


def blocked_xread(_options: Namespace, nodes: list[servers.Node]) -> str:
    """From XADD on the leader to the reply on the first node, in an otherwise quiet cluster."""
    times, last = [], b"0"
    leader = next(node for node in nodes if node.is_leader())
    with leader.connect() as writer, nodes[0].connect() as reader:
        for number in range(SAMPLES // 4):
            reader.send([("XREAD", "BLOCK", 0, "STREAMS", f"events:{nodes[0].port}", last)])
            time.sleep(0.02 + number / 1000)
            started = time.perf_counter()
            writer.send([("XADD", f"events:{nodes[0].port}", "*", "number", number)])
            reader.receive()
            times.append(time.perf_counter() - started)
            last = writer.receive()
    return milliseconds(times)


def rq_jobs_per_second(options: Namespace, nodes: list[servers.Node]) -> str:
    port, jobs = str(nodes[0].port), round(300 * options.run_seconds)
    nodes[0].ask("FLUSHALL")
    with contextlib.ExitStack() as stack:
        for _ in range(WORKERS):
            worker = stack.enter_context(subprocess.Popen([sys.executable, "-c", RQ_WORKER, port],
                                                          preexec_fn=die_with_parent))
            stack.callback(worker.kill)
        connection = stack.enter_context(nodes[0].connect())

        def await_count(command: Command, count: int) -> float:
            deadline = time.monotonic() + 120
            while connection.call(*command) < count:
                if time.monotonic() > deadline:
                    raise Void(f"RQ did not reach {count} in {command}")
                time.sleep(0.02)
            return time.perf_counter()

        await_count(("SCARD", "rq:workers"), WORKERS)
        subprocess.run([sys.executable, "-c", RQ_PRODUCER, port, str(jobs)], check=True, timeout=120)
        finished = ("ZCARD", "rq:finished:jobs")
        first, started = connection.call(*finished), time.perf_counter()
        return f"{(jobs - first) / (await_count(finished, jobs) - started):.0f}"


def writes_while_keys_expire(node: servers.Node) -> float:
    """Log writes per second, while 1,000 keys expire in each."""
    def appends() -> int:
        return int(node.info("raft")["raft_log_appends"])

    with node.connect() as connection:
        connection.call("FLUSHALL")
        connection.load(("SET", f"key:{number}", 1, "PX", 500 + number) for number in range(3000))
    time.sleep(0.8)
    before, started = appends(), time.perf_counter()
    time.sleep(2)
    return (appends() - before) / (time.perf_counter() - started)


def watch_loop(port: int, deadline: float) -> int:
    successes = 0
    with servers.Connection(port) as connection:
        while time.monotonic() < deadline:
            connection.call("WATCH", "counter")
            value = int(connection.call("GET", "counter") or 0)
            connection.send([("MULTI",), ("SET", "counter", value + 1), ("EXEC",)])
            successes += [connection.receive() for _ in range(3)][-1] is not None
    return successes


def watch_shares(options: Namespace, nodes: list[servers.Node]) -> str:
    seconds = 4 * options.run_seconds
    deadline = time.monotonic() + seconds
    with concurrent.futures.ProcessPoolExecutor(len(nodes)) as pool:
        successes = list(pool.map(watch_loop, [node.port for node in nodes], [deadline] * len(nodes)))
    expect("the counter", int(nodes[0].ask("GET", "counter")), sum(successes))
    shares = ", ".join(f"{100 * count / sum(successes):.0f}%" for count in successes)
    return f"{shares} of {sum(successes) / seconds:.0f} successes per second"


CASES: dict[str, Case] = {
    "A lone write": round_trips(("SET", "key", 1)),
    "A failed SET NX": round_trips(("SET", "lock", "mine", "NX", "PX", 1000)),
    "A pop from an empty list": round_trips(("LPOP", "empty")),
    "A MULTI of reads": round_trips(("MULTI",), ("GET", "lock"), ("GET", "key"), ("EXEC",)),
    "A script that reads a key with a TTL": round_trips(("EVAL", READ_SCRIPT, 1, "lock")),
    "XADD to a blocked XREAD": blocked_xread,
    f"{WRITERS} independent writers": lambda options, nodes: independent_writers(options, nodes[:1]),
    f"{WORKERS} RQ workers, jobs per second": rq_jobs_per_second,
}


def measure_cases(options: Namespace, report: Any) -> None:
    def column(nodes: list[servers.Node]) -> list[str]:
        return [case(options, nodes) for case in CASES.values()]

    valkey, device = contenders.valkey(options, "always"), DEVICES["2 ms"]
    with on_slow_disk(options, valkey, device) as cluster:
        columns = [column(cluster.nodes)]
    with on_slow_disk(options, contenders.hamok(options, 1), device) as cluster:
        columns.append(column(cluster.nodes))
        expiring = writes_while_keys_expire(cluster.nodes[0])
    with on_slow_disk(options, contenders.hamok(options, 1, EVERYSEC), device) as cluster:
        columns.append(column(cluster.nodes))
    with on_slow_disk(options, distant_nodes(options), device) as cluster:
        nodes = [cluster.leader(), *cluster.followers()]
        columns.append(column(nodes))
        spread, shares = independent_writers(options, nodes), watch_shares(options, nodes)
        cluster.await_equal()
    with on_slow_disk(options, distant_nodes(options), device) as cluster:
        columns.append(column([*cluster.followers(), cluster.leader()]))
    report.block("cloud", "Median latency in ms with simulated delays",
                 ["Case", valkey.name, "Hamok, 1 node", "1 node, `raft-fsync no`", "3 nodes, leader",
                  "3 nodes, follower"],
                 [list(row) for row in zip(CASES, *columns)])
    print(f"cloud: {WRITERS} independent writers spread over three nodes: {spread} ms\n"
          f"cloud: one WATCH loop on each node, the leader first: {shares}\n"
          f"cloud: log writes of an idle node while 1,000 keys expire each second: {expiring:.0f} per second",
          flush=True)


def measure_devices(options: Namespace, report: Any) -> None:
    rows = []
    for name, device in DEVICES.items():
        with on_slow_disk(options, contenders.hamok(options, 1), device) as cluster:
            node = cluster.nodes[0]
            latency = independent_writers(options, [node])
            results = [run_load(options, node, contenders.CLIENTS, pipeline) for pipeline in (1, 16)]
        rows.append([name, latency, *(f"{one['requests'] / one['seconds'] / 1000:.1f}k" for one in results)])
    report.block("cloud-devices", "One node on simulated devices",
                 ["Device", f"{WRITERS} independent writers, ms", "SETs per second", "In pipelines of 16"], rows)


def measure_cloud(options: Namespace, report: Any) -> None:
    measure_cases(options, report)
    measure_devices(options, report)


def measure_everysec(options: Namespace, report: Any) -> None:
    redis = contenders.redis(options, syncs="everysec")
    builds = [contenders.hamok(build, 1, EVERYSEC) for build in contenders.builds(options)]
    rows = []
    with contenders.running(options, [redis, *builds]) as clusters:
        for clients, pipeline in ((1, 1), (1, 16), (contenders.CLIENTS, 1), (contenders.CLIENTS, 16)):
            def run(contender: Contender, clients: int = clients, pipeline: int = pipeline) -> Run:
                result = run_load(options, clusters[contender].nodes[0], clients, pipeline, seconds=options.run_seconds)
                contenders.await_idle(clusters[contender])
                return Run(result["requests"] / result["seconds"], 0)

            runs = contenders.alternate(options, list(clusters), run)
            rows.append([[str(clients), str(pipeline), thousands(runs[redis]), thousands(runs[one]),
                          ratio(runs[one], runs[redis]).text()] for one in builds])
            if clients == pipeline == 1:
                report.compare(goals.EVERYSEC, "one client", [ratio(runs[one], runs[redis]).median for one in builds])
    report.block_of_builds("everysec", "SETs per second without a sync before the reply",
                           ["Clients", "Pipeline", redis.name, "Hamok, 1 node, raft-fsync no", "Ratio"], rows)
