"""The instructions of one SET with default settings, counted by Callgrind, so that the machine's load does not matter.

Callgrind slows a server down about fifty times, so the count leaves out the timer that runs ten times a second, and the
snapshots that a slow apply would cause."""
import os
import re
import shutil
import tempfile

import servers
from figures import Void, expect

KEYS, VALUE = 1_000, b"x" * 32
REQUESTS = {1: 4_000, 16: 32_000, 500: 50_000}  # by the depth of the pipeline
UNCOUNTED = ["--toggle-collect=on_cron*", "--toggle-collect=serverCron", "--collect-atstart=yes"]
NO_SNAPSHOTS = ["--raft-snapshot-replay-time", "0"]


def count_run(command, pipeline, requests):
    """The instructions of all threads, from start-up to exit."""
    directory = tempfile.mkdtemp(prefix="bench-instructions-", dir=servers.DISK)
    (port,) = servers.free_ports(1)
    data, counts = os.path.join(directory, "data"), os.path.join(directory, "counts")
    node = servers.Node(["valgrind", "--tool=callgrind", f"--callgrind-out-file={counts}", *UNCOUNTED,
                         *command, "--port", str(port), "--dir", data], port, data)
    try:
        servers.Cluster("callgrind", [node], directory)
        with node.connect() as connection:
            connection.load((("SET", b"key:%012d" % (n % KEYS), VALUE) for n in range(KEYS + requests)), pipeline)
            expect("DBSIZE", connection.call("DBSIZE"), KEYS)
        node.stop()
        with open(counts, encoding="utf-8", errors="replace") as file:
            total = re.search(r"^totals: (\d+)", file.read(), re.MULTILINE)
    finally:
        node.stop()
        shutil.rmtree(directory, ignore_errors=True)
    if total is None:
        raise Void("Callgrind has written no total")
    return int(total[1])


def count_per_request(command, pipeline):
    requests = REQUESTS[pipeline]
    return (count_run(command, pipeline, requests) - count_run(command, pipeline, 0)) / requests


def measure_instructions(options, report):
    commands = {"Hamok": [options.server, *NO_SNAPSHOTS, *options.directive]}
    if options.beside:
        commands["other"] = [options.beside, *NO_SNAPSHOTS, *options.directive]
    if options.redis_8:
        commands["Redis 8"] = [options.redis_8, "--save", "", "--activedefrag", "yes"]
    rows = []
    for pipeline in REQUESTS:
        counts = {name: count_per_request(command, pipeline) for name, command in commands.items()}
        rows.append([str(pipeline), *(f"{count:,.0f}" for count in counts.values())])
        print("instructions: " + "  ".join(rows[-1]), flush=True)
    report.table("Instructions for one SET", ["P", *commands], rows)
