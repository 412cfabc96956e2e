"""GET with `raft-read-mode index` compared with `lease`, on three nodes. `--at` chooses the node."""
import functools

import contenders
from contenders import CLIENTS, Run, ratio, thousands

LOADS = [(1, 1), (CLIENTS, 1), (CLIENTS, 16)]  # clients and pipeline depth


def run_once(options, clusters, load, contender):
    clients, pipeline = load
    port = contenders.target(options, clusters[contender]).port
    command = contenders.load_command(options, contender, "get", port, pipeline, options.run_seconds, clients=clients)
    result = contenders.run_load(command, options.run_seconds)
    return Run(result["requests"] / result["seconds"], 0)


def measure_read_modes(options, report):
    rows = []
    lease, index = (contenders.hamok(options, 3, ["--raft-read-mode", mode]) for mode in ("lease", "index"))
    with contenders.running(options, [lease, index]) as clusters:
        for load in LOADS:
            runs = contenders.alternate(options, [lease, index], functools.partial(run_once, options, clusters, load))
            rows.append([*map(str, load), thousands(runs[index]), thousands(runs[lease]),
                         ratio(runs[index], runs[lease]).text()])
    report.block("read-modes", "GETs per second by raft-read-mode",
                 ["Clients", "Pipeline", "`index`", "`lease`", "Ratio"], rows)
