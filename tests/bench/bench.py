#!/usr/bin/env python3
"""Compares Hamok with Redis, Valkey and etcd on this machine, in alternating pairs.

PARTS lists the measurements. The part `throughput` is in this file, and uses Debian's redis-server.
A cell is a command, a pipeline depth and a number of nodes. In each cell both servers start empty,
run once to warm up, then take turns. A run counts only if the data it left is right: the number of
keys, the sum of the counters, the length of the list, and equal digests on all nodes. Redis runs
without persistence; Hamok as built and shipped, so it syncs before it replies.
"""
import argparse
import json
import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import time

sys.path.insert(1, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

import broad
import cloud
import cluster_mode
import consensus
import contenders
import discovery
import encrypted
import fetching
import following
import fragmentation
import growth
import instructions
import interfaces
import latency
import libraries
import limited
import manual
import memory_only
import modules
import once
import operations
import peers
import proxied
import read_modes
import replicated
import restoring
import scraping
import scripting
import search
import servers
import sharding
import stalls
import standalone
import streaming
import tools
import vector_sets
import vectors
import waiting
import witness
import workloads
from chart import Chart
from figures import FAILURES, Summary, Void, expect, expect_distinct, fields
from harness import scope

CLIENTS = 50
VALUE_SIZE = 256
KEYS = 200_000
WARM_UP_RUNS = 1
# So that a run takes one to three seconds on a quiet machine of 2 cores, and all of them half an hour.
REQUESTS = {1: 80_000, 16: 400_000, 64: 512_000}
VALUE = b"x" * VALUE_SIZE


def key(number):
    return b"key:%012d" % number


def load_nothing(_connection, _requests):
    pass


def load_keys(connection, _requests):
    connection.load(("SET", key(number), VALUE) for number in range(KEYS))


def load_list(connection, requests):
    connection.load((("RPUSH", "mylist", *[VALUE] * 100) for _ in range(requests // 100)), 20)


def check_keys(node, requests):
    expect_distinct("DBSIZE", node.ask("DBSIZE"), requests, KEYS)


def check_all_keys(node, _requests):
    expect("DBSIZE", node.ask("DBSIZE"), KEYS)


def check_counters(node, requests):
    total = 0
    with node.connect() as connection:
        for start in range(0, KEYS, 1000):
            names = [b"counter:%012d" % number for number in range(start, start + 1000)]
            total += sum(int(value) for value in connection.call("MGET", *names) if value)
    expect("the sum of the counters", total, requests)


def check_pushed(node, requests):
    expect("LLEN", node.ask("LLEN", "mylist"), requests)


def check_popped(node, _requests):
    expect("LLEN", node.ask("LLEN", "mylist"), 0)


def check_map(node, requests):
    expect_distinct("HLEN", node.ask("HLEN", "myhash"), requests, KEYS)


def check_set(node, requests):
    expect_distinct("SCARD", node.ask("SCARD", "myset"), requests, KEYS)


def check_sorted_set(node, requests):
    expect_distinct("ZCARD", node.ask("ZCARD", "myzset"), requests, KEYS)


def check_nothing(node, _requests):
    expect("DBSIZE", node.ask("DBSIZE"), 0)


# Name: redis-benchmark's arguments (None: our own mix), what to load before, how to check after.
COMMANDS = {
    "SET": (["-t", "set"], load_nothing, check_keys),
    "GET": (["-t", "get"], load_keys, check_all_keys),
    "INCR": (["-t", "incr"], load_nothing, check_counters),
    "LPUSH": (["-t", "lpush"], load_nothing, check_pushed),
    "RPOP": (["-t", "rpop"], load_list, check_popped),
    "HSET": (["-t", "hset"], load_nothing, check_map),
    "ZADD": (["-t", "zadd"], load_nothing, check_sorted_set),
    "SADD": (["-t", "sadd"], load_nothing, check_set),
    "PUBLISH": (["PUBLISH", "channel:__rand_int__", VALUE.decode()], load_nothing, check_nothing),
    "80/20": (None, load_keys, check_all_keys),
}


def requests_per_second(options, command, port, pipeline, requests):
    if command is None:
        arguments = [options.mix, "mix", port, requests, CLIENTS, pipeline, KEYS, VALUE_SIZE]
    else:
        arguments = ["redis-benchmark", "-p", port, "-c", CLIENTS, "-n", requests, "-P", pipeline,
                     "-d", VALUE_SIZE, "-r", KEYS, "--csv", *command]
    done = subprocess.run([str(a) for a in arguments], capture_output=True, text=True, timeout=300)
    if done.returncode != 0 or "rror" in done.stderr:
        raise Void(f"the load ended with {done.returncode}: {done.stderr.strip()[-200:]}")
    last = done.stdout.strip().splitlines()[-1]
    return float(last if command is None else fields(last)[1])


class Run:
    """What one run gave: requests per second, processor seconds per million requests."""

    def __init__(self, rate, cpu):
        self.rate, self.cpu = rate, cpu


def run_once(options, cluster, command, pipeline):
    arguments, load, check = COMMANDS[command]
    requests = options.requests or REQUESTS.get(pipeline, 400_000)
    requests -= requests % (100 * pipeline)
    node = cluster.leader() if options.at == "leader" or len(cluster.nodes) == 1 \
        else cluster.followers()[0]
    with node.connect() as connection:
        connection.call("FLUSHALL")
        load(connection, requests)
    cluster.await_equal()
    before = cluster.cpu_s()
    rate = requests_per_second(options, arguments, node.port, pipeline, requests)
    cluster.await_equal()
    cpu = (cluster.cpu_s() - before) * 1e6 / requests
    for each in cluster.nodes:
        check(each, requests)
    contenders.await_idle(cluster)
    return Run(rate, cpu)


def measure_cell(options, nodes, command, pipeline):
    """Alternating pairs; returns one row of texts."""
    other = servers.start_other(options, nodes)
    try:
        hamok = servers.start_hamok(options.server, nodes, options.directive)
        try:
            pairs = run_pairs(options, other, hamok, command, pipeline)
        finally:
            hamok.stop()
    finally:
        other.stop()
    ours, theirs = [pair[1] for pair in pairs], [pair[0] for pair in pairs]
    rate = Summary([b.rate / a.rate for a, b in pairs])
    cpu = Summary([b.cpu / max(a.cpu, 1e-9) for a, b in pairs])
    return [
        str(nodes), command, str(pipeline),
        Summary([run.rate for run in theirs]).thousands(),
        Summary([run.rate for run in ours]).thousands(),
        rate.text(),
        Summary([run.cpu for run in theirs]).text(),
        Summary([run.cpu for run in ours]).text(),
        cpu.text(),
    ]


def run_pairs(options, other, hamok, command, pipeline):
    pairs = []
    for turn in range(WARM_UP_RUNS + options.pairs):
        order = [other, hamok] if turn % 2 == 0 else [hamok, other]
        runs = {cluster.name: run_once(options, cluster, command, pipeline) for cluster in order}
        if turn >= WARM_UP_RUNS:
            pairs.append((runs[other.name], runs[hamok.name]))
    return pairs


def throughput_head(options):
    other = "Redis" if options.beside is None else "other"
    return ["nodes", "command", "P", f"{other} req/s", "Hamok req/s", "ratio",
            f"{other} CPU s/M", "Hamok CPU s/M", "ratio"]


def measure_cell_or_void(options, report, nodes, command, pipeline):
    try:
        return measure_cell(options, nodes, command, pipeline)
    except FAILURES as error:
        report.void(f"{nodes} nodes, {command}, P={pipeline}: {error!r}")
        return [str(nodes), command, str(pipeline), "void"] + [""] * 5


def measure_throughput(options, report):
    head = throughput_head(options)
    print("  ".join(head), flush=True)
    rows = []
    for nodes in options.nodes:
        for command in options.only:
            for pipeline in options.pipelines:
                rows.append(measure_cell_or_void(options, report, nodes, command, pipeline))
                print("  ".join(rows[-1]), flush=True)
    report.table("Throughput and processor time", head, rows)


PARTS = {
    "workloads": workloads.measure_workloads,
    "workloads-builds": workloads.measure_workloads_builds,
    "workloads-iops": workloads.measure_workloads_iops,
    "bulk-load": stalls.measure_bulk_load,
    "after-load": stalls.measure_after_load,
    "write-cache": stalls.measure_write_cache,
    "slow-script": stalls.measure_slow_script,
    "disk-space": stalls.measure_disk_space,
    "witness": witness.measure_witness,
    "cloud": cloud.measure_cloud,
    "everysec": cloud.measure_everysec,
    "memory-only": memory_only.measure_memory_only,
    "peers": peers.measure_peers,
    "etcd": consensus.measure_etcd,
    "latency": latency.measure_latency,
    "io-threads": peers.measure_io_threads,
    "read-modes": read_modes.measure_read_modes,
    "throughput": measure_throughput,
    "broad": broad.measure_broad,
    "modules": modules.measure_modules,
    "search": search.measure_search,
    "vectors": vectors.measure_vectors,
    "vector-sets": vector_sets.measure_vector_sets,
    "fragmentation": fragmentation.measure_fragmentation,
    "instructions": instructions.measure_instructions,
    "growth": growth.measure_growth,
    "failover": operations.measure_failover,
    "transfer": operations.measure_transfer,
    "sentinel": discovery.measure_sentinel,
    "libraries": libraries.measure_libraries,
    "agent": proxied.measure_agent,
    "agent-pauses": proxied.measure_agent_pauses,
    "agent-memory": proxied.measure_agent_memory,
    "snapshot": operations.measure_snapshot,
    "stream": streaming.measure_stream,
    "restart": operations.measure_restart,
    "restore": restoring.measure_restore,
    "restore-shards": restoring.measure_restore_shards,
    "fetch": fetching.measure_fetch,
    "following": following.measure_following,
    "full-sync": following.measure_full_sync,
    "waiting": waiting.measure_waiting,
    "scripts": scripting.measure_scripts,
    "once": once.measure_once,
    "users": limited.measure_users,
    "cluster-mode": cluster_mode.measure_cluster_mode,
    "slot-index": cluster_mode.measure_slot_index,
    "shards": sharding.measure_shards,
    "migration": sharding.measure_migration,
    "backup": sharding.measure_backup,
    "standalone": standalone.measure_standalone,
    "http": scraping.measure_http,
    "replica": replicated.measure_replica,
    "tls": encrypted.measure_tls,
    "interfaces": interfaces.measure_interfaces,
    "tools": tools.measure_tools,
}
# The options that a part cannot run without. By default, such a part runs only if they are given.
NEEDS = {"peers": ["--redis-8", "--valkey"], "etcd": ["--etcd"], "latency": ["--redis-8", "--valkey", "--etcd"],
         "workloads": ["--redis-8", "--valkey"], "vectors": ["--redis-8"], "fragmentation": ["--redis-8"],
         "cloud": ["--valkey"], "everysec": ["--redis-8"], "memory-only": ["--redis-8"],
         "broad": ["--redis-8", "--valkey"], "vector-sets": ["--redis-8"], "libraries": ["--redis-8"],
         "workloads-builds": ["--beside"], "tools": ["--redis-8"]}


class Report:
    """The tables, printed as they come and written as markdown at the end."""

    def __init__(self):
        self.parts, self.voids, self.goals = [], [], []
        self.chart, self.blocks, self.last_rows = Chart(), {}, []  # for --update-manual

    def compare(self, goal, case, seen):
        self.goals.append(goal.row(case, seen))

    def print_goals(self):
        if self.goals:
            head = ["Figure", "Goal", "Reached", "This build", "The other build"][:max(map(len, self.goals))]
            self.block("goals", "Goals", head, [row + [""] * (len(head) - len(row)) for row in self.goals])

    def void(self, text):
        print("VOID " + text, flush=True)
        self.voids.append(text)

    def table(self, title, head, rows):
        self.last_rows = rows
        lines = [f"### {title}", "", "| " + " | ".join(head) + " |", "|---" * len(head) + "|"]
        lines += ["| " + " | ".join(row) + " |" for row in rows]
        self.parts.append("\n".join(lines) + "\n")

    def block(self, name, title, head, rows, note=""):
        """A table that is printed at once, and goes into the manual as it is."""
        self.table(title, head, rows)
        self.parts[-1] += f"\n{note}\n" if note else ""
        print(self.parts[-1], flush=True)
        self.blocks[name] = self.parts[-1].split("\n\n", 1)[1].rstrip()

    def block_of_builds(self, name, title, head, rows):
        """Each of `rows` has one row for each build. Only this build's table can go into the manual."""
        ours, *others = zip(*rows)
        self.block(name, title, head, ours)
        for other in others:
            self.block(f"{name}-beside", f"{title} (the other build)", head, other)

    def markdown(self, options, command):
        intro = (f"`{command}`\n\n{machine(options)}. Medians of alternating pairs with quartiles in "
                 f"brackets; redis-benchmark -c {CLIENTS} -d {VALUE_SIZE} -r {KEYS}.\n")
        voids = "".join(f"\nVoid: {text}\n" for text in self.voids)
        return intro + "\n" + "\n".join(self.parts) + voids


def build_name(server):
    """How the server was optimized, if it is in its build directory."""
    path = pathlib.Path(server).resolve().parent / "../../meson-info/intro-buildoptions.json"
    if not path.exists():
        return "unknown build"
    values = {row["name"]: row["value"] for row in json.loads(path.read_text(encoding="utf-8"))}
    if values["b_pgo"] == "use":
        return "PGO build"
    has_lto = values["lto"] and values["optimization"] == "3" and not values["tests"]  # as in meson.build
    return "LTO build" if has_lto else "development build"


def machine(options):
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        model = next((line.split(":")[1].strip() for line in file if "model name" in line), "?")
    output = subprocess.run([options.server, "--version"], capture_output=True, text=True, check=True).stdout
    version = re.search(r"\d+\.\d+\.\d+", output).group()
    disk = subprocess.run(["df", "--output=fstype", servers.DISK], capture_output=True, text=True)
    return (f"Hamok {version} ({build_name(options.server)}), measured on {time.strftime('%Y-%m-%d')} "
            f"on {os.cpu_count()} cores of {model}, Linux {'.'.join(platform.release().split('.')[:2])}, "
            f"{disk.stdout.split()[-1]}")


def choices(allowed, convert=str):
    def parse(text):
        values = [convert(word) for word in text.split(",")]
        unknown = [value for value in values if value not in allowed]
        if unknown:
            raise argparse.ArgumentTypeError(f"{unknown[0]} is none of {', '.join(map(str, allowed))}")
        return values
    return parse


def positive(convert):
    def positive_number(text):
        if not 0 < convert(text) < float("inf"):
            raise ValueError(text)
        return convert(text)
    return positive_number


def check_parts(parser, options):
    """Refuses at the start what would otherwise fail after minutes of measuring."""
    paths = {"--server": options.server, "--redis-8": options.redis_8, "--valkey": options.valkey,
             "--etcd": options.etcd, "--beside": options.beside}
    for option, path in paths.items():
        if path is not None and shutil.which(path) is None:
            parser.error(f"{option}: {path} is not an executable file")
    missing = {part: [option for option in NEEDS.get(part, []) if paths[option] is None] for part in PARTS}
    options.parts = options.parts or [part for part in PARTS if not missing[part]]
    for part in options.parts:
        if missing[part]:
            parser.error(f"the part {part} needs {' and '.join(missing[part])}")
    if not options.update_manual:
        return
    has_other_keys = options.keys != KEYS and not manual.ANY_KEYS.issuperset(options.parts)
    if has_other_keys or options.run_seconds < 1:
        parser.error("--update-manual cannot be combined with --keys or with shorter runs")
    if options.cases.pattern:
        parser.error("--update-manual cannot be combined with --cases")
    for path, name in manual.missing_blocks(options.parts):
        parser.error(f"--update-manual: {path.name} has no block <!-- {name} -->")


def parse_options(arguments):
    parser = argparse.ArgumentParser(prog="scripts/bench", description=__doc__.split("\n")[0])
    parser.add_argument("--nodes", type=choices([1, 3, 5], int), default=[1, 3],
                        help="cluster sizes, e.g. 1,3")
    parser.add_argument("--only", type=choices(list(COMMANDS)), default=list(COMMANDS),
                        help="commands, of " + ",".join(COMMANDS).replace("%", "%%"))
    parser.add_argument("--pipelines", type=choices([1, 4, 16, 64, 256], int), default=[1, 16, 64],
                        help="pipeline depths, e.g. 1,16")
    parser.add_argument("--pairs", type=int, default=5, help="pairs of runs in each cell")
    parser.add_argument("--requests", type=int, help="requests of one run (default: by depth)")
    parser.add_argument("--at", choices=["leader", "follower"], default="leader",
                        help="which node of a cluster is asked")
    parser.add_argument("--parts", type=choices(PARTS),
                        help="what to measure, of " + ",".join(PARTS))
    parser.add_argument("--beside", metavar="SERVER",
                        help="throughput: another build of hamok-server in Redis's place; "
                             "workloads-builds, workloads-iops, bulk-load, after-load, write-cache, slow-script, "
                             "disk-space, everysec, search, instructions: one to compare with")
    parser.add_argument("--server",
                        help="measure this hamok-server, and build only the load generators (default: build-lto's)")
    parser.add_argument("--redis-8", metavar="SERVER", help="the path of Redis 8's server")
    parser.add_argument("--valkey", metavar="SERVER", help="the path of Valkey 9's server")
    parser.add_argument("--etcd", metavar="SERVER", help="the path of etcd 3.4 or later")
    parser.add_argument("--run-seconds", type=positive(float), default=1.0,
                        help="workloads, workloads-iops, witness, peers, etcd, io-threads, standalone, everysec, "
                             "memory-only, read-modes: the length of one run; it also scales broad, cloud, "
                             "after-load, write-cache and disk-space")
    parser.add_argument("--keys", type=positive(int), default=KEYS,
                        help="peers, etcd, latency, io-threads, shards, migration, backup, standalone, everysec, "
                             "memory-only, after-load, write-cache: the number of keys; bulk-load: a third of it")
    parser.add_argument("--delay-us", type=positive(int), default=1000,
                        help="etcd, latency: the delay between nodes, in each direction")
    parser.add_argument("--latency-seconds", type=positive(float), default=20,
                        help="latency: how long each server is measured")
    parser.add_argument("--rate", type=positive(int), default=1000,
                        help="latency, migration: reads per second, and as many writes")
    parser.add_argument("--cases", metavar="REGEX", type=re.compile, default="",
                        help="broad, modules, search, interfaces, workloads, workloads-iops, fragmentation: only "
                             "the cases whose names match, e.g. '^X'; vector-sets: the quantizations, instead of Q8")
    parser.add_argument("--documents", type=positive(int), default=search.DOCUMENTS,
                        help="search, vectors, vector-sets: the most documents, a multiple of 10. "
                             "The cases of search: " + ", ".join(search.CASES))
    parser.add_argument("--failovers", type=int, default=operations.FAILOVERS,
                        help="how many leaders to kill")
    parser.add_argument("--megabytes", type=positive(int), default=witness.MEGABYTES,
                        help="witness, fragmentation (at most 200): the size of the data whose memory is measured")
    parser.add_argument("--restore-megabytes", type=positive(int), default=restoring.MEGABYTES,
                        help="restore, restore-shards, fetch: the size of the file")
    parser.add_argument("--elements", type=int, default=growth.SIZES[-1],
                        help="growth, slot-index: how far the data grows")
    parser.add_argument("--plot", metavar="FILE", help="draw what growth costs there, as an SVG")
    parser.add_argument("--quick", action="store_true",
                        help="SET and GET, P = 1 and 16, 2 pairs, 3 failovers, at most 100 megabytes; "
                             "libraries: one fault of each kind")
    parser.add_argument("--directive", action="append", default=[],
                        help="one more argument for each Hamok node, e.g. --directive=--raft-fsync --directive=no")
    parser.add_argument("--markdown", metavar="FILE", help="write the tables there")
    parser.add_argument("--update-manual", action="store_true",
                        help="write the tables and the chart into docs/reference and the README")
    parser.epilog = "The data is kept in the system's directory for temporary files, or in " \
                    "$BENCH_DIRECTORY: it should be on a real disk."
    parser.add_argument("--mix", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--load", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--delay", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--slow-disk", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--library", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--storages", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--packages", required=True, help=argparse.SUPPRESS)
    options = parser.parse_args(arguments)
    if options.update_manual and (options.directive or options.at != "leader"):
        parser.error("--update-manual cannot be combined with --directive or --at")
    check_parts(parser, options)
    if options.quick:
        options.only, options.pipelines = ["SET", "GET"], [1, 16]
        options.pairs, options.failovers = 2, 3
        options.megabytes = min(options.megabytes, 100)
        options.restore_megabytes = min(options.restore_megabytes, 100)
    return options


def measure_part(options, report, part):
    """Updates the manual after each part, so that a void run costs only its own part."""
    report.last_rows, voids = [], len(report.voids)  # last_rows stays empty if the part is skipped
    try:
        with scope.opened():
            PARTS[part](options, report)
    except FAILURES as error:
        report.void(f"{part}: {error!r}")
    if options.update_manual and len(report.voids) > voids:
        print(f"the manual was not updated for {part}, because a run was void", flush=True)
    elif options.update_manual:
        manual.update(part, report, machine(options))


def main(arguments):
    options = parse_options(arguments)
    hidden = ("--server=", "--mix=", "--load=", "--delay=", "--slow-disk=", "--storages=", "--packages=")
    shown = [a for a in arguments if not a.startswith(hidden)]
    for program in ("redis-server", "redis-benchmark"):
        if shutil.which(program) is None:
            sys.exit(f"bench: {program} is missing")
    report, started_s = Report(), time.monotonic()
    print(f"{machine(options)}. The redis-server in PATH is {contenders.version('redis-server')}.", flush=True)
    for part in options.parts:
        measure_part(options, report, part)
    report.print_goals()
    print(f"took {(time.monotonic() - started_s) / 60:.0f} minutes", flush=True)
    if options.markdown:
        with open(options.markdown, "w", encoding="utf-8") as file:
            file.write(report.markdown(options, " ".join(["scripts/bench", *shown])))
    return 1 if report.voids else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
