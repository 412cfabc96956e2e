"""A steady stream of large writes: what snapshots cost it, in speed, pauses and memory."""
import subprocess
import threading
import time

import contenders
import servers
from figures import FAILURES, Summary, Void, expect_distinct, fields

CLIENTS = 50
PIPELINE = 16
VALUE_SIZE = 4096
KEYS = 250_000  # a GB
REQUESTS = 400_000
SNAPSHOTS = 5
NEVER = ["--raft-snapshot-log-min", "1000gb"]


def start_load(node, requests):
    return subprocess.Popen(["redis-benchmark", "-p", str(node.port), "-c", str(CLIENTS), "-n",
                             str(requests), "-P", str(PIPELINE), "-d", str(VALUE_SIZE), "-r",
                             str(KEYS), "--csv", "-t", "set"], stdout=subprocess.PIPE,
                            stderr=subprocess.PIPE, text=True)


def end_load(load):
    """Requests a second."""
    output, errors = load.communicate(timeout=300)
    if load.returncode != 0 or "rror" in errors:
        raise Void(f"the load ended with {load.returncode}: {errors.strip()[-200:]}")
    return float(fields(output.strip().splitlines()[-1])[1])


def measure_rates(options, report):
    """In turns: Redis, Hamok with its defaults, Hamok that never makes a snapshot."""
    clusters, rates = [], {}
    try:
        clusters.append(servers.start_redis("always"))
        for name, directives in (("hamok", []), ("never", NEVER)):
            clusters.append(servers.start_hamok(options.server, 1, options.directive + directives))
            clusters[-1].name = name
        rates = {cluster.name: [] for cluster in clusters}
        for turn in range(options.pairs + 1):
            for at in range(len(clusters)):
                cluster = clusters[(at + turn) % len(clusters)]
                rates[cluster.name].append(end_load(start_load(cluster.nodes[0], REQUESTS)))
                contenders.await_idle(cluster)
        for cluster in clusters:
            expect_distinct("DBSIZE", cluster.nodes[0].ask("DBSIZE"),
                            REQUESTS * (options.pairs + 1), KEYS)
    finally:
        for cluster in clusters:
            cluster.stop()
    rates = {name: values[1:] for name, values in rates.items()}
    rows = []
    for other, what in (("redis", "Redis that syncs always and rewrites its file"), ("never", "no snapshots at all")):
        ratio = Summary([a / b for a, b in zip(rates["hamok"], rates[other])])
        rows.append([what, Summary(rates[other]).thousands(), Summary(rates["hamok"]).thousands(),
                     ratio.text()])
        print("stream: " + "  ".join(rows[-1]), flush=True)
    report.table(f"SET of {VALUE_SIZE} bytes, P = {PIPELINE}, one node, {KEYS} keys",
                 ["beside", "other req/s", "Hamok req/s", "ratio"], rows)


class Watch:
    """The most memory that a node takes until it is ended."""

    def __init__(self, node):
        self.node, self.most, self.ended = node, node.rss_bytes(), threading.Event()
        self.thread = threading.Thread(target=self.look)
        self.thread.start()

    def look(self):
        while not self.ended.wait(0.005):
            self.most = max(self.most, self.node.rss_bytes())

    def end(self):
        self.ended.set()
        self.thread.join()
        return self.most


def snapshot_under_load(node):
    """(how long the loop stood still at its beginning, in ms; bytes of memory more than before)."""
    load = start_load(node, REQUESTS)
    try:
        time.sleep(1)
        watch = Watch(node)
        before = watch.most
        try:
            node.ask("BGSAVE")
            while node.info("persistence")["rdb_bgsave_in_progress"] == "1":
                time.sleep(0.02)
        finally:
            most = watch.end()
    finally:
        end_load(load)
    return int(node.info("stats")["latest_fork_usec"]) / 1000, most - before


def measure_beginnings(options, report):
    cluster = servers.start_hamok(options.server, 1, options.directive + NEVER)
    try:
        node = cluster.nodes[0]
        for _ in range(4):  # all but 2 keys of 1,000 are there
            end_load(start_load(node, REQUESTS))
        seen = [snapshot_under_load(node) for _ in range(SNAPSHOTS)]
    finally:
        cluster.stop()
    pauses, memory = Summary([each[0] for each in seen]), Summary([each[1] / 1e6 for each in seen])
    print(f"stream: the loop stands still for {pauses.text()} ms, {memory.text(0)} MB more memory",
          flush=True)
    report.table("1 GB saved while clients write", ["pause at the beginning, ms", "memory, MB"],
                 [[pauses.text(), memory.text(0)]])


def measure_stream(options, report):
    for measure in (measure_rates, measure_beginnings):
        try:
            measure(options, report)
        except FAILURES as error:
            report.void(f"stream: {error!r}")
