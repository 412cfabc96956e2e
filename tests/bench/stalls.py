"""Waits that a user would notice: after a bulk load, during a snapshot and for a slow script. Also the disk space and
the bulk throughput, which depend on how log segments are prepared. Each part supports --beside."""
import concurrent.futures
import contextlib
import os
import statistics
import threading
import time
from argparse import Namespace
from collections.abc import Iterator
from typing import Any

import cloud
import contenders
import goals
import servers
from contenders import VALUE_SIZE, Contender, Run
from figures import Summary, expect

RATES = (50, 1000)  # writes per second
WINDOW_RUNS = 4  # the time for which latency is measured, in units of --run-seconds
SNAPSHOT_RATE = 200
SCRIPT_CALLS = 15
SLOW_SCRIPT = "local sum = 0 for i = 1, ARGV[1] do sum = sum + i % 7 end return redis.call('incr', KEYS[1])"
SCRIPT_ITERATIONS = 300_000
SPACE_DATA_BYTES, SPACE_RATE, SPACE_RUNS = 30_000_000, 600, 60
BULK_FACTOR = 3  # times --keys


def run_load(options: Namespace, cluster: servers.Cluster, kind: str, seconds: float = 0, rate: int = 0) -> Any:
    contender = contenders.hamok(options, len(cluster.nodes))
    command = contenders.load_command(options, contender, kind, cluster.leader().port, 1 if rate else 16, seconds, rate)
    return contenders.run_load(command, seconds)


@contextlib.contextmanager
def idle_cluster(contender: Contender) -> Iterator[servers.Cluster]:
    with contenders.started([contender]) as clusters:
        contenders.await_idle(clusters[contender])
        yield clusters[contender]
        clusters[contender].await_equal()


def report_latencies(report: Any, name: str, head: list[str], goal: goals.Goal,
                     builds: list[list[dict[str, tuple[float, float]]]]) -> None:
    """Each run of each build has a baseline and a measured time for each case."""
    rows = []
    for case in builds[0][0]:
        pairs = [[run[case] for run in runs] for runs in builds]
        ratios = [Summary([measured / baseline for baseline, measured in each]) for each in pairs]
        rows.append([[case, *(Summary(column).text() for column in zip(*each)), ratio.text()]
                     for each, ratio in zip(pairs, ratios)])
        report.compare(goal, case, [ratio.median for ratio in ratios])
    report.block_of_builds(name, goal.figure, head, rows)


def measure_after_load(options: Namespace, report: Any) -> None:
    def pair(build: Namespace, rate: int) -> tuple[float, float]:
        with idle_cluster(contenders.hamok(build, 3)) as cluster:
            run_load(build, cluster, "fill")
            after = run_load(build, cluster, "set", WINDOW_RUNS * options.run_seconds, rate)
            contenders.await_idle(cluster)
            idle = run_load(build, cluster, "set", WINDOW_RUNS * options.run_seconds, rate)
            contenders.check_keys(build, cluster)
        return idle["p99"], after["p99"]

    def run(build: Namespace) -> dict[str, tuple[float, float]]:
        return {f"{rate:,} writes per second": pair(build, rate) for rate in RATES}

    report_latencies(report, "after-load", ["Load", "Idle, ms", "After the bulk load, ms", "Ratio"],
                     goals.AFTER_LOAD, contenders.alternate_builds(options, run))


def save_until(node: servers.Node, command: str, stop: threading.Event) -> None:
    with node.connect() as connection:
        while not stop.is_set():
            connection.call(command)
            while b"rdb_bgsave_in_progress:1" in connection.call("INFO", "persistence"):
                time.sleep(0.005)


def measure_write_cache(options: Namespace, report: Any) -> None:
    """One snapshot follows another, so that all measured writes fall into one.

    Compression is off, because a slow CPU would otherwise write the snapshot no faster than the device flushes it."""
    def p90_ms(build: Namespace, cluster: servers.Cluster, command: str | None) -> float:
        contenders.await_idle(cluster)
        stop = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            saving = pool.submit(save_until, cluster.nodes[0], command, stop) if command else None
            try:
                result = run_load(build, cluster, "set", WINDOW_RUNS * options.run_seconds / 2, SNAPSHOT_RATE)
            finally:
                stop.set()
            if saving:
                saving.result()
        return float(result["p90"])

    def run(build: Namespace) -> dict[str, tuple[float, float]]:
        contender = contenders.hamok(build, 1, ["--rdbcompression", "no"])
        with idle_cluster(cloud.on_device(build, contender, cloud.CACHING_DEVICE)) as cluster:
            run_load(build, cluster, "fill")
            first, bgsave, save, last = (p90_ms(build, cluster, command) for command in (None, "BGSAVE", "SAVE", None))
        idle = min(first, last)  # A stall in the baseline would make the ratios look good.
        return {"BGSAVE": (idle, bgsave), "SAVE": (idle, save)}

    report_latencies(report, "write-cache", ["Snapshot", "Idle, ms", "During the snapshot, ms", "Ratio"],
                     goals.DURING_SNAPSHOT, contenders.alternate_builds(options, run))


def script_ms(node: servers.Node) -> float:
    times = []
    with node.connect() as connection:
        connection.call("DEL", "counter")
        for number in range(SCRIPT_CALLS):
            started = time.perf_counter()
            expect("the counter", connection.call("EVAL", SLOW_SCRIPT, 1, "counter", SCRIPT_ITERATIONS), number + 1)
            times.append(time.perf_counter() - started)
    return statistics.median(times) * 1000


def measure_slow_script(options: Namespace, report: Any) -> None:
    """Every data node runs the script. With two data nodes running, two cores are enough to run it in parallel."""
    def run(build: Namespace) -> dict[str, tuple[float, float]]:
        with contenders.started([contenders.hamok(build, 1), contenders.hamok(build, 3),
                                 contenders.with_witness(build)]) as clusters:
            single, three, with_witness = clusters.values()

            def pair(node: servers.Node) -> tuple[float, float]:
                return script_ms(single.nodes[0]), script_ms(node)

            for cluster in clusters.values():
                contenders.await_idle(cluster)
            pairs = {"3 nodes, leader": pair(three.leader())}
            stopped = three.followers()[0]
            stopped.stop()
            three.nodes.remove(stopped)
            for name, cluster in (("2 of 3 nodes", three), ("2 + 1", with_witness)):
                pairs[f"{name}, leader"] = pair(cluster.leader())
                pairs[f"{name}, follower"] = pair(cluster.followers()[0])
                cluster.await_equal()
        return pairs

    report_latencies(report, "slow-script", ["Cluster and client's node", "One node, ms", "Cluster, ms", "Ratio"],
                     goals.SLOW_SCRIPT, contenders.alternate_builds(options, run))


def used_mb(directory: str) -> float:
    blocks = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                blocks += os.stat(os.path.join(folder, name)).st_blocks
    return blocks * 512 / 1e6


def space_mb(build: Namespace, cluster: servers.Cluster) -> tuple[float, float]:
    """The space of the fullest node: its peak from the bulk load on, and its value at the end."""
    build = Namespace(**{**vars(build), "keys": SPACE_DATA_BYTES // VALUE_SIZE})

    def load() -> None:
        run_load(build, cluster, "fill")
        run_load(build, cluster, "set", SPACE_RUNS * build.run_seconds, SPACE_RATE)

    samples = []
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        loading = pool.submit(load)
        while not samples or not loading.done():
            time.sleep(0.1)
            samples.append(max(used_mb(node.directory) for node in cluster.nodes))
        loading.result()
    cluster.await_equal()
    contenders.check_keys(build, cluster)
    return max(samples), samples[-1]


def measure_disk_space(options: Namespace, report: Any) -> None:
    """The builds run at the same time, because the load is light and no time is measured."""
    builds = contenders.builds(options)
    with contenders.started([contenders.hamok(build, 3) for build in builds]) as clusters, \
            concurrent.futures.ThreadPoolExecutor(len(builds)) as pool:
        sizes = list(pool.map(space_mb, builds, clusters.values()))
    case = f"{SPACE_DATA_BYTES // 1_000_000} MB of data, {SPACE_RATE} writes per second"
    rows = [[f"{case} for {SPACE_RUNS * options.run_seconds:g} s", f"{peak:.0f}", f"{last:.0f}"]
            for peak, last in sizes]
    report.block_of_builds("disk-space", "Disk space of a node", ["Load", "Peak, MB", "At the end, MB"], [rows])
    report.compare(goals.DISK_SPACE, case, [peak for peak, _ in sizes])


def measure_bulk_load(options: Namespace, report: Any) -> None:
    """Each run fills a new cluster, which has to create its log segments on the way."""
    def run(build: Namespace, count: int, device: cloud.Device | None) -> Run:
        build = Namespace(**{**vars(build), "keys": BULK_FACTOR * build.keys})
        contender = contenders.hamok(build, count)
        with idle_cluster(cloud.on_device(build, contender, device) if device else contender) as cluster:
            result = run_load(build, cluster, "fill")
            cluster.await_equal()
            contenders.check_keys(build, cluster)
        return Run(result["requests"] / result["seconds"], 0)

    rows = []
    for disk, device in (("real disk", None), (cloud.IOPS_DEVICE, cloud.DEVICES[cloud.IOPS_DEVICE])):
        for count in options.nodes:
            builds = contenders.alternate_builds(options, run, count, device)
            rows.append([[disk, str(count), Summary([one.rate for one in runs]).thousands()] for runs in builds])
            if options.beside:
                report.compare(goals.THROUGHPUT, f"bulk load, {contenders.hamok(options, count).name}, {disk}",
                               [contenders.ratio(*builds).median])
    report.block_of_builds("bulk-load", f"Loading {BULK_FACTOR * options.keys:,} keys",
                           ["Disk", "Nodes", "Keys per second"], rows)
