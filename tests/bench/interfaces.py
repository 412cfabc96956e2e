"""JSON, time series, search and feeds through each interface, at a usual size and at ten times that.

The modules are in no package of Redis, so the baseline is the plain port of the leader of three nodes. The CPU time is
that of all nodes and the agent."""
import contextlib
import pathlib
import statistics
import subprocess
import tempfile
from typing import Callable, NamedTuple

import contenders
import encrypted
import modules
import proxied
import servers
import sharding
import standalone
from figures import Void
from harness import shards

CLIENTS, PIPELINE, KEYS, RUN_CPU_S = 8, 4, 200, 0.15
BATCH = CLIENTS * PIPELINE
SCALES = 1, 10
KEY = "key:__rand_int__"


class Case(NamedTuple):
    name: str
    size: int  # the usual one, for the {} in the name
    setup: Callable  # of the size: commands
    request: Callable  # of the size
    spans_shards: bool = True  # Otherwise it sees one shard only, and is not sent to the standalone port.


class Way(NamedTuple):
    arguments: list  # of redis-benchmark
    processes: list


def keys(count=KEYS):
    return [f"key:{number:012d}" for number in range(count)]


def document(records):
    return modules.text_of({"n": 1, "users": [modules.record(number) for number in range(records)]})


def documents(records):
    return [("JSON.SET", key, "$", document(records)) for key in keys()]


def series(samples):
    return [command for key in keys() for command in (
        ("TS.CREATE", key, "DUPLICATE_POLICY", "LAST", "LABELS", "group", key[-1]),
        ("TS.MADD", *(word for at in range(samples) for word in (key, 1000 * at, at % 17 + 0.5))))]


def indexed(count):
    return [("FT.CREATE", "index", "SCHEMA", "title", "TEXT", "kind", "TAG", "price", "NUMERIC", "SORTABLE"),
            *(("HSET", key, "title", f"item word{at % 100} other{at}", "kind", at % 10, "price", at)
              for at, key in enumerate(keys(count)))]


def fed(size):
    return [("RAFT", "FEED", "CREATE", "feed", "MATCH", "key:*", "MAXLEN", 1000),
            *(("SET", key, "v" * size) for key in keys())]


CASES = [
    Case("JSON.GET, {} records", 10, documents, lambda _: ["JSON.GET", KEY]),
    Case("JSON.SET, {} records", 10, documents, lambda size: ["JSON.SET", KEY, "$", document(size)]),
    Case("JSON.NUMINCRBY, {} records", 10, documents, lambda _: ["JSON.NUMINCRBY", KEY, "$.n", 1]),
    Case("TS.ADD, {} samples", 100, series, lambda _: ["TS.ADD", KEY, "*", 1.5]),
    Case("TS.RANGE, {} samples", 100, series, lambda _: ["TS.RANGE", KEY, "-", "+"]),
    Case("TS.MRANGE of 20 averages, {} samples", 100, series,
         lambda _: ["TS.MRANGE", "-", "+", "AGGREGATION", "avg", 10**9, "FILTER", "group=1"], False),
    Case("FT.SEARCH, {} documents", 1000, indexed, lambda _: ["FT.SEARCH", "index", "word7"], False),
    Case("FT.AGGREGATE, {} documents", 1000, indexed,
         lambda _: ["FT.AGGREGATE", "index", "@kind:{3}", "GROUPBY", 1, "@kind", "REDUCE", "SUM", 1, "@price"], False),
    Case("HSET with an index, {} documents", 1000, indexed,
         lambda _: ["HSET", KEY, "title", "item __rand_int__"], False),
    Case("SET with a feed, {} bytes", 100, fed, lambda size: ["SET", KEY, "__rand_int__".ljust(size, "v")], False),
    Case("XRANGE of 100 changes, {} bytes", 100, fed, lambda _: ["XRANGE", "feed", "-", "+", "COUNT", 100], False),
]


@contextlib.contextmanager
def started(options):
    """Yields the ways by name, and the nodes that take the data: the leader, and the standalone port of two shards."""
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-tls-"))
        subprocess.run([encrypted.CERTIFICATES, folder], check=True, capture_output=True)
        cluster = servers.start_hamok(options.server, 3, [
            *options.directive, "--unixsocket", "clients.sock", "--tls-auth-clients", "no",
            "--tls-cert-file", f"{folder}/server.crt", "--tls-key-file", f"{folder}/server.key"])
        stack.callback(cluster.stop)
        leader, (tls_port,) = cluster.leader(), servers.free_ports(1)
        leader.ask("CONFIG", "SET", "tls-port", tls_port)
        agent = stack.enter_context(proxied.agent_for(options, [node.port for node in cluster.nodes]))
        groups = stack.enter_context(sharding.started(options, 2, 3, sharding.MODE))
        shards.spread_slots(groups)
        clusters = [group.cluster for group in groups]
        standalone.open_ports(clusters)
        port = clusters[0].leader().standalone_port
        yield {"Plain": Way(["-p", leader.port], [cluster]),
               "Follower": Way(["-p", cluster.followers()[0].port], [cluster]),
               "TLS": Way(["-p", tls_port, "--tls", "--cacert", f"{folder}/ca.crt"], [cluster]),
               "Unix socket": Way(["-s", pathlib.Path(leader.directory, "clients.sock")], [cluster]),
               "RESP3": Way(["-p", leader.port, "-3"], [cluster]),
               "Agent": Way(["-p", agent.port], [cluster, agent]),
               "Standalone": Way(["-p", port], clusters)}, leader.port, port


def fill(port, commands):
    with servers.Connection(port) as connection:
        connection.call("RAFT", "FEED", "DROP", "feed")
        connection.call("FLUSHALL")
        connection.load(commands, 100)


def cpu_s(way, request, batches):
    before_s = sum(each.cpu_s() for each in way.processes)
    words = [*way.arguments, "-c", CLIENTS, "-P", PIPELINE, "-n", batches * BATCH, "-r", KEYS, "--csv", *request]
    done = subprocess.run(["redis-benchmark", *map(str, words)], capture_output=True, text=True, timeout=120,
                          check=False)
    if done.returncode != 0 or "rror" in done.stderr:
        raise Void(f"{request[0]} with {way.arguments}: {done.stderr.strip()[-200:]}")
    return sum(each.cpu_s() for each in way.processes) - before_s


def measure_request(options, ways, request):
    """The median µs per request of each way. The cost of a run of one batch, with its handshakes, is left out."""
    batches = 4
    for _ in range(2):
        batches = max(1, round(batches * RUN_CPU_S * options.run_seconds / cpu_s(ways["Plain"], request, batches)))

    def run(name):
        return (cpu_s(ways[name], request, 1 + batches) - cpu_s(ways[name], request, 1)) * 1e6 / (batches * BATCH)

    return {name: statistics.median(runs)
            for name, runs in contenders.alternate(options, list(ways), run, warm_ups=0).items()}


def measure_interfaces(options, report):
    rows = []
    with started(options) as (ways, plain_port, standalone_port):
        others = list(ways)[1:]
        for case in (case for case in CASES if options.cases.search(case.name)):
            used = {name: way for name, way in ways.items() if case.spans_shards or name != "Standalone"}
            for size in (case.size * scale for scale in SCALES):
                for port in (plain_port, standalone_port) if case.spans_shards else (plain_port,):
                    fill(port, case.setup(size))
                cpu_us = measure_request(options, used, case.request(size))
                rows.append([case.name.format(f"{size:,}"), f"{cpu_us['Plain']:.1f}",
                             *(f"{cpu_us[name] / cpu_us['Plain']:.2f}" if name in used else "" for name in others)])
                print("interfaces: " + "  ".join(rows[-1]), flush=True)
    report.table("Interfaces: µs of CPU time per request on the plain port, and the others' ratios to it",
                 ["Case", "Plain", *others], rows)
