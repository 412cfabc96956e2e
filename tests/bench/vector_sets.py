"""Recall, CPU time and memory of a vector set, beside that of Redis 8. Both get the same commands."""
import argparse
import time
from collections.abc import Iterator
from typing import Any, NamedTuple

import goals
import modules
import search
import servers
import vectors
from vectors import BATCH, PATIENCE_S, QUERIES, RESULTS

QUANTIZATIONS = ["Q8", "NOQUANT", "BIN"]
WIDTHS, FILTER_DIVISORS, FILTERED_QUERIES = [10, 40], [10, 100, 1000], 50


class Server(NamedTuple):
    node: Any

    def load(self, commands: Iterator[tuple]) -> None:
        with self.node.connect(PATIENCE_S) as connection:
            connection.load(commands, BATCH)


def build(redis: Any, hamok: Any, data: Any, quantization: str) -> list[int]:
    """Returns the bytes of each set. Hamok links its vectors while Redis is loaded."""
    def used() -> list[int]:
        return [int(redis.nodes[0].info("memory")["used_memory"]), modules.data_bytes(hamok)]
    before = used()
    for cluster in (hamok, redis):
        Server(cluster.nodes[0]).load(("VADD", "set", "FP32", vector.tobytes(), search.key(n), quantization)
                                      for n, vector in enumerate(data))
    hamok.await_true(lambda: time.sleep(0.2) or hamok.nodes[0].info("search")["search_unlinked_vectors"] == "0",
                     PATIENCE_S, "vectors stay unlinked")
    return [after - first for after, first in zip(used(), before)]


def compare(options: argparse.Namespace, pair: list[Server], queries: Any, truth: list[set[bytes]],
            *arguments: Any) -> tuple[list[float], list[float]]:
    """Returns the recalls and the CPU times. NOTHREAD spares Redis the start of a thread for each query."""
    commands = [("VSIM", "set", "FP32", vector.tobytes(), "COUNT", RESULTS, *arguments, "NOTHREAD")
                for vector in queries]
    recalls, times = zip(*vectors.compare_commands(options, pair, [commands, commands], truth))
    return list(recalls), list(times)


def measure_set(options: argparse.Namespace, report: Any, clusters: tuple[Any, Any], dimension: int,
                quantization: str) -> Iterator[list[str]]:
    count, pair = options.documents, [Server(cluster.nodes[0]) for cluster in clusters]
    samples = vectors.samples(count + QUERIES, dimension)
    queries, data = samples[:QUERIES], samples[QUERIES:]

    def row(name: str, figures: list[float], unit: str, goal: goals.Goal | None = None) -> list[str]:
        name = f"{count:,} × {dimension}, {quantization}: {name}"
        if goal:
            report.compare(goal, name, [figures[1] / figures[0]])
        return vectors.ratio_row(name, figures, unit)

    memory = build(*clusters, data, quantization)
    yield row("CPU time of VADD", [server.node.cpu_s() * 1e6 / count for server in pair], "{:,.0f} µs", goals.VADD)
    yield row("memory per vector", [size / count for size in memory], "{:,.0f} bytes", goals.VECTOR_SET_MEMORY)
    truth = vectors.true_neighbors(data, queries)
    for name, arguments in [("the default EF", ()), *((f"EF {width}", ("EF", width)) for width in WIDTHS)]:
        recalls, times = compare(options, pair, queries, truth, *arguments)
        yield row(f"recall at {name}", recalls, "{:.3f}")
        yield row(f"CPU time of VSIM at {name}", times, "{:,.0f} µs", goals.VSIM)
    for server in pair:
        server.load(("VSETATTR", "set", search.key(n), f'{{"n":{n}}}') for n in range(count))
    queries = queries[:FILTERED_QUERIES]
    for divisor in (divisor for divisor in FILTER_DIVISORS if count >= divisor * RESULTS):
        recalls, times = compare(options, pair, queries, vectors.true_neighbors(data, queries, divisor),
                                 "FILTER", f".n % {divisor} == 0")
        yield row(f"recall if FILTER passes {100 / divisor:g} %", recalls, "{:.3f}")
        yield row(f"CPU time of VSIM if FILTER passes {100 / divisor:g} %", times, "{:,.0f} µs")


def measure_vector_sets(options: argparse.Namespace, report: Any) -> None:
    """Without --cases, only the default quantization is measured."""
    rows = []
    for quantization in filter(options.cases.search, QUANTIZATIONS if options.cases.pattern else QUANTIZATIONS[:1]):
        for dimension in vectors.DIMENSIONS:
            redis = servers.start_redis(program=options.redis_8)
            try:
                with search.running(options) as hamok:
                    rows.extend(measure_set(options, report, (redis, hamok), dimension, quantization))
            finally:
                redis.stop()
    report.block("vector-sets", "Vector sets", ["Case", "Redis 8.8", "Hamok", "Ratio"], vectors.grouped(rows))
