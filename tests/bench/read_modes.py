"""GET with `raft-read-mode index` compared with `lease`: on one node, and on the leader and a follower of three."""
import argparse
import functools

import contenders
from contenders import CLIENTS, Run, ratio, thousands

LOADS = [(1, 1), (CLIENTS, 1), (CLIENTS, 16)]  # clients and pipeline depth
PLACES = {1: {"leader": "Single node"}, 3: {"leader": "Leader of three", "follower": "Follower of three"}}


def run_once(options, clusters, load, contender):
    clients, pipeline = load
    port = contenders.target(options, clusters[contender]).port
    command = contenders.load_command(options, contender, "get", port, pipeline, options.run_seconds, clients=clients)
    result = contenders.run_load(command, options.run_seconds)
    return Run(result["requests"] / result["seconds"], 0)


def measure_read_modes(options, report):
    rows = []
    for count, places in PLACES.items():
        lease, index = (contenders.hamok(options, count, ["--raft-read-mode", mode]) for mode in ("lease", "index"))
        with contenders.running(options, [lease, index]) as clusters:
            for place, name in places.items():
                placed = argparse.Namespace(**{**vars(options), "at": place})
                for load in LOADS:
                    run = functools.partial(run_once, placed, clusters, load)
                    runs = contenders.alternate(options, [lease, index], run)
                    rows.append([name, *map(str, load), thousands(runs[index]), thousands(runs[lease]),
                                 ratio(runs[index], runs[lease]).text()])
    report.block("read-modes", "GETs per second by raft-read-mode",
                 ["Node", "Clients", "Pipeline", "`index`", "`lease`", "Ratio"], rows)
