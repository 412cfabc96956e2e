"""One node with `raft-log no`, compared with Redis without persistence: CPU time, start-up time and memory."""
import os
import statistics
import tempfile
import time
from argparse import Namespace
from typing import Any

import contenders
import goals
import servers
import string_memory
from contenders import Contender
from figures import Summary, expect

VALUE_SIZE = 32
MEMORY_ONLY = ["--raft-log", "no"]
# The name, the number of clients, the depth of their pipelines, and the goal.
LOADS = [("1 client", 1, 1, goals.MEMORY_ONLY_LONE_SET), ("50 clients", 50, 1, goals.MEMORY_ONLY_SET),
         ("50 clients, pipelines of 16", 50, 16, goals.MEMORY_ONLY_PIPELINED_SET)]
STARTS_PER_ROUND, POLL_S, START_TIMEOUT_S = 5, 0.0002, 30
STRINGS = (1_000_000, 16, VALUE_SIZE)  # the number of keys, and the sizes of key and value


def run_load(options: Namespace, node: servers.Node, kind: str, clients: int, pipeline: int, seconds: float) -> Any:
    words = [options.load, "resp", kind, node.port, clients, pipeline, options.keys, VALUE_SIZE,
             max(1, round(seconds * 1000))]
    return contenders.run_load([str(word) for word in words], seconds)


def cpu_us_of_set(options: Namespace, node: servers.Node, clients: int, pipeline: int) -> float:
    before = node.cpu_s()
    result = run_load(options, node, "set", clients, pipeline, options.run_seconds)
    expect("DBSIZE", node.ask("DBSIZE"), options.keys)
    return float((node.cpu_s() - before) * 1e6 / result["requests"])


def start_ms(command: list[str]) -> float:
    """From the execution of the program to its first answer to a read."""
    with tempfile.TemporaryDirectory(prefix="bench-start-", dir=servers.DISK) as directory:
        (port,) = servers.free_ports(1)
        data = os.path.join(directory, "data")
        node = servers.Node([*command, "--port", str(port), "--dir", data], port, data)
        try:
            began_s = time.perf_counter()
            while not servers.answers(node):
                if time.perf_counter() - began_s > START_TIMEOUT_S:
                    raise TimeoutError(f"{command[0]} does not answer")
                time.sleep(POLL_S)
            return (time.perf_counter() - began_s) * 1000
        finally:
            node.stop()


def resident_megabytes(everyone: list[Contender]) -> list[list[float]]:
    with contenders.started(everyone) as clusters:
        nodes = [cluster.nodes[0] for cluster in clusters.values()]
        string_memory.load(nodes, STRINGS)
        time.sleep(string_memory.SETTLING_S)
        for node in nodes:
            expect("DBSIZE", node.ask("DBSIZE"), STRINGS[0])
        return [[node.rss_bytes() / 1e6] for node in nodes]


def measure_memory_only(options: Namespace, report: Any) -> None:
    everyone = [contenders.redis(options), contenders.hamok(options, 1, MEMORY_ONLY)]
    rows = []

    def add_row(figure: str, case: str, goal: goals.Goal, theirs: list[float], ours: list[float]) -> None:
        ratio = Summary([a / b for a, b in zip(ours, theirs)])
        rows.append([f"{figure}, {case}", f"{statistics.median(theirs):.1f}", f"{statistics.median(ours):.1f}",
                     ratio.text() if len(ours) > 1 else f"{ratio.median:.2f}"])
        report.compare(goal, case, [ratio.median])

    with contenders.started(everyone) as clusters:
        nodes = [cluster.nodes[0] for cluster in clusters.values()]
        for node in nodes:
            run_load(options, node, "fill", contenders.CLIENTS, 16, 0)
        for case, clients, pipeline, goal in LOADS:
            def run(node: servers.Node, clients: int = clients, pipeline: int = pipeline) -> float:
                return cpu_us_of_set(options, node, clients, pipeline)

            add_row("CPU µs per SET", case, goal, *contenders.alternate(options, nodes, run).values())

    commands = [[options.redis_8, "--save", ""], [options.server, *options.directive, *MEMORY_ONLY]]
    starts = contenders.alternate(options, range(len(commands)),
                                  lambda at: statistics.median(start_ms(commands[at]) for _ in range(STARTS_PER_ROUND)))
    add_row("Start-up in ms", "until the first reply", goals.MEMORY_ONLY_START, *starts.values())
    add_row("Resident MB", "a million keys", goals.MEMORY_ONLY_MEMORY, *resident_megabytes(everyone))
    report.block("memory-only", "One node without persistence", ["Figure", everyone[0].name, "Hamok", "Ratio"], rows)
