"""Latency percentiles of reads and writes that arrive together, at a fixed rate that every server can sustain."""
import concurrent.futures

import contenders

KINDS = ["get", "set"]
PERCENTILES = ["p50", "p99", "p99.9"]


def measure_one(options, contender):
    """Reads and writes use separate connections, so that a read never waits for a connection that a write holds."""
    with contenders.running(options, [contender]) as clusters:
        port = contenders.target(options, clusters[contender]).port
        commands = [contenders.load_command(options, contender, kind, port, 1, options.latency_seconds, options.rate)
                    for kind in KINDS]
        with concurrent.futures.ThreadPoolExecutor(len(commands)) as pool:
            results = list(pool.map(lambda command: contenders.run_load(command, options.latency_seconds), commands))
        clusters[contender].await_equal()
    return [f"{result[percentile]:.2f}" for result in results for percentile in PERCENTILES]


def measure_latency(options, report):
    single = [contenders.redis(options), contenders.valkey(options, "always"), contenders.hamok(options, 1)]
    cases = [(one, "") for one in single]
    cases += [(one, "none") for one in contenders.three_nodes(options, False)]
    cases += [(one, f"{options.delay_us / 1000:g} ms") for one in contenders.three_nodes(options, True)]
    rows = []
    for contender, delay in cases:
        rows.append([contender.name, delay, *measure_one(options, contender)])
        print("  ".join(rows[-1]), flush=True)
    report.block("latency", "Latency in ms",
                 ["Server", "Delay", "Read p50", "p99", "p99.9", "Write p50", "p99", "p99.9"], rows,
                 f"Each server got {options.rate:,} reads and {options.rate:,} writes per second for "
                 f"{options.latency_seconds:g} s. "
                 f"The measured round trip with delay is {contenders.round_trip_ms(options):.2f} ms.")
