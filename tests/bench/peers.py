"""Throughput and CPU time compared with Redis 8 and Valkey, and the effect of `io-threads`."""
import functools
import os
import subprocess

import contenders
from chart import Bar
from contenders import CLIENTS, VALUE_SIZE, Run, median, ratio, thousands
from figures import Void, fields

COMMANDS = ["GET", "80% GET", "SET"]
PIPELINES = [1, 16]
IO_THREAD_CASES = [("GET", 1), ("GET", 16), ("SET", 16)]
WARM_UP_PIPELINES_PER_S = 20_000


def requests_per_second(options, command, port, pipeline, requests):
    is_mix = command == "80% GET"
    if is_mix:
        words = [options.mix, "mix", port, requests, CLIENTS, pipeline, options.keys, VALUE_SIZE]
    else:
        words = ["redis-benchmark", "-p", port, "-c", CLIENTS, "-n", requests, "-P", pipeline, "-d", VALUE_SIZE,
                 "-r", options.keys, "--csv", "-t", command]
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=300)
    if done.returncode != 0 or "rror" in done.stderr:
        raise Void(f"the load ended with {done.returncode}: {done.stderr.strip()[-200:]}")
    last = done.stdout.strip().splitlines()[-1]
    return float(last if is_mix else fields(last)[1])


def main_thread_cpu_s(node):
    with open(f"/proc/{node.process.pid}/task/{node.process.pid}/schedstat", encoding="ascii") as file:
        return int(file.read().split()[0]) / 1e9


def run_once(options, cluster, command, pipeline, requests):
    node = contenders.target(options, cluster)
    before = node.info("stats")
    cpu_s, main_cpu_s = cluster.cpu_s(), main_thread_cpu_s(node)
    rate = requests_per_second(options, command, node.port, pipeline, requests)
    contenders.await_finished(cluster)
    cpu_s, main_cpu_s = cluster.cpu_s() - cpu_s, main_thread_cpu_s(node) - main_cpu_s
    contenders.await_idle_disk(cluster)
    after = node.info("stats")
    executed, misses = (int(after[name]) - int(before[name])
                        for name in ("total_commands_processed", "keyspace_misses"))
    if executed < requests or misses > 0:
        raise Void(f"{cluster.name} executed {executed} of {requests} commands, and {misses} found no key")
    return Run(rate, cpu_s * 1e6 / requests, main_cpu_s * 1e6 / requests)


def measure_cell(options, clusters, command, pipeline, seconds):
    """Each run is sized from the same server's previous run, so that it takes about `seconds`."""
    rates = dict.fromkeys(clusters, WARM_UP_PIPELINES_PER_S * pipeline)

    def run(contender):
        step = CLIENTS * pipeline
        requests = max(1, round(rates[contender] * seconds / step)) * step
        result = run_once(options, clusters[contender], command, pipeline, requests)
        rates[contender] = result.rate
        return result

    return contenders.alternate(options, list(clusters), run)


def measure_peers(options, report):
    redis, valkey = contenders.redis(options), contenders.valkey(options)
    durable = contenders.valkey(options, "always")
    ours = {count: contenders.hamok(options, count) for count in options.nodes}
    everyone = [redis, *ours.values(), valkey, durable]
    cells = {}
    with contenders.running(options, everyone) as clusters:
        for command in COMMANDS:
            taking_part = {one: clusters[one] for one in everyone if one != durable or command == "SET"}
            for pipeline in PIPELINES:
                seconds = options.run_seconds * contenders.LONGER_RUNS.get((command, pipeline), 1)
                cells[command, pipeline] = runs = measure_cell(options, taking_part, command, pipeline, seconds)
                print(f"{command}, P={pipeline}: " + "; ".join(f"{one.name} {thousands(runs[one])}" for one in runs),
                      flush=True)

    columns = [*ours.values(), redis, valkey, durable]
    for block, title, text in (("peers", "Requests per second", thousands),
                               ("peers-cpu", "CPU µs per request", lambda runs: f"{median(runs, 'cpu_us'):.2f}")):
        report.block(block, title, ["Command", "Pipeline", *(one.name for one in columns)],
                     [[command, str(pipeline), *(text(runs[one]) if one in runs else "" for one in columns)]
                      for (command, pipeline), runs in cells.items()])
    others = [redis, valkey, durable]
    report.block("peers-ratios", "Hamok's throughput relative to the other servers",
                 ["Nodes", "Command", "Pipeline", *(one.name for one in others)],
                 [[str(count), command, str(pipeline),
                   *(ratio(runs[hamok], runs[one]).text() if one in runs else "" for one in others)]
                  for count, hamok in ours.items() for (command, pipeline), runs in cells.items()])

    report.chart.baseline = redis.name
    for (command, pipeline), runs in cells.items():
        report.chart.baseline_rates[command, pipeline] = median(runs[redis], "rate")
        report.chart.bars += [Bar(one.name, command, pipeline, median(runs[one], "rate"),
                                  ratio(runs[one], runs[redis]).median)
                              for one in columns if one in runs and one != redis]


def run_saturated(options, clusters, command, contender):
    """Without pipelining, redis-benchmark is slower than an I/O thread. The main thread then gets a few commands at a
    time and pays mostly for waking up. The program `load` is fast enough to keep the server busy."""
    cluster = clusters[contender]
    node = cluster.nodes[0]
    cpu_s, main_cpu_s = cluster.cpu_s(), main_thread_cpu_s(node)
    result = contenders.run_load(
        contenders.load_command(options, contender, command.lower(), node.port, 1, options.run_seconds),
        options.run_seconds)
    cpu_s, main_cpu_s = cluster.cpu_s() - cpu_s, main_thread_cpu_s(node) - main_cpu_s
    requests = result["requests"]
    return Run(requests / result["seconds"], cpu_s * 1e6 / requests, main_cpu_s * 1e6 / requests)


def measure_io_threads(options, report):
    without, threaded = (contenders.hamok(options, 1, ["--io-threads", count]) for count in ("1", "2"))
    rows = []
    with contenders.running(options, [without, threaded]) as clusters:
        threads = [len(os.listdir(f"/proc/{cluster.nodes[0].process.pid}/task")) for cluster in clusters.values()]
        if threads[1] <= threads[0]:
            print("io-threads: skipped, because `io-threads 2` starts no thread in this build", flush=True)
            return
        for command, pipeline in IO_THREAD_CASES:
            cells = {"redis-benchmark": measure_cell(options, clusters, command, pipeline, options.run_seconds)}
            if pipeline == 1:
                cells["load"] = contenders.alternate(
                    options, list(clusters), functools.partial(run_saturated, options, clusters, command))
            for client, runs in cells.items():
                main, total, rate = (ratio(runs[threaded], runs[without], field)
                                     for field in ("main_cpu_us", "cpu_us", "rate"))
                rows.append([command, str(pipeline), f"`{client}`",
                             *(f"{median(runs[one], 'main_cpu_us'):.2f}" for one in clusters),
                             main.text(), f"{total.median:.2f}", f"{rate.median:.2f}"])
    report.block("io-threads", "One I/O thread compared with none",
                 ["Command", "Pipeline", "Client", "Main thread µs, `io-threads 1`", "`io-threads 2`", "Ratio",
                  "Total CPU ratio", "Throughput ratio"], rows)
