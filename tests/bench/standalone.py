"""The standalone port of three shards: its CPU time beside a cluster client and a proxy, and its round trips."""
import concurrent.futures
import contextlib
import copy
import itertools
import os
import random
import shutil
import statistics
import tempfile
import time

import contenders
import servers
import sharding
from figures import Void, expect
from harness import shards
from harness.nodes import PEER_PORT_DISTANCE

CLIENTS, MANY_CLIENTS = 54, 540  # They are divided evenly among 1, 3 or 9 ports.
PIPELINE, MGET_KEYS = 16, 100
DELAY_US, SAMPLES = 10_000, 9
ORDERS = ("connection", "slot")


class Layout:
    """Servers, and the ports that the clients use. A port may be followed by the range of slots for it."""

    def __init__(self, name, clusters, ports, order=None, proxy=None):
        self.name, self.clusters, self.ports, self.order, self.proxy = name, clusters, ports, order, proxy

    def cpu_s(self):
        return sum(each.cpu_s() for each in (*self.clusters, *([self.proxy] if self.proxy else ())))

    def load(self, options, kind, clients, pipeline, ports=None):
        """Returns the number of requests, and their rate."""
        ports = ports or self.ports
        commands = [[options.load, "resp", kind, port, clients // len(ports), pipeline, options.keys,
                     contenders.VALUE_SIZE, max(1, round(options.run_seconds * 1000))] for port in ports]
        with concurrent.futures.ThreadPoolExecutor(len(ports)) as pool:
            results = list(pool.map(lambda words: contenders.run_load(list(map(str, words)), options.run_seconds),
                                    commands))
        return sum(each["requests"] for each in results), sum(each["requests"] / each["seconds"] for each in results)

    def fill(self, options):
        self.load(options, "fill", CLIENTS, PIPELINE, self.ports[:1])
        self.check(options)

    def check(self, options):
        expect("the number of keys", sum(each.leader().ask("DBSIZE") for each in self.clusters), options.keys)

    def run(self, options, kind, clients, pipeline):
        set_order(self.clusters, self.order)
        before_s = self.cpu_s()
        requests, rate = self.load(options, kind, clients, pipeline)
        for cluster in self.clusters:
            contenders.await_idle(cluster)
        # The program `load` does not count the first pipeline of each client.
        return contenders.Run(rate, (self.cpu_s() - before_s) * 1e6 / (requests + clients * pipeline))


def nodes_of(clusters):
    return [node for cluster in clusters for node in cluster.nodes]


def set_order(clusters, order):
    for node in nodes_of(clusters) if order else ():
        node.ask("CONFIG", "SET", "standalone-pipeline-order", order)


def open_ports(clusters):
    for node in nodes_of(clusters):
        (node.standalone_port,) = servers.free_ports(1)
        node.ask("CONFIG", "SET", "standalone-port", node.standalone_port, "standalone-split", "yes")


@contextlib.contextmanager
def nutcracker(clusters):
    """One proxy with its defaults, in front of the groups' leaders."""
    program = shutil.which("nutcracker", path=os.environ["PATH"] + ":/usr/sbin")
    if program is None:
        raise Void("nutcracker is missing: scripts/install bench")
    port, statistics_port = servers.free_ports(2)
    leaders = [f"127.0.0.1:{cluster.leader().port}:1" for cluster in clusters]
    with tempfile.TemporaryDirectory(prefix="bench-nutcracker-") as directory:
        path = os.path.join(directory, "nutcracker.yml")
        with open(path, "w", encoding="ascii") as file:
            file.write(f"pool:\n  listen: 127.0.0.1:{port}\n  redis: true\n  servers:\n")
            file.writelines(f"   - {leader}\n" for leader in leaders)
        proxy = servers.Node([program, "-c", path, "-a", "127.0.0.1", "-s", str(statistics_port)], port,
                             os.path.join(directory, "data"))
        try:
            clusters[0].await_true(lambda: servers.answers(proxy), 30, "nutcracker does not answer")
            yield proxy
        finally:
            proxy.kill()


@contextlib.contextmanager
def layouts(options, size):
    """Yields the layouts to compare, by the number of clients and the pipeline. The first is the cluster client."""
    with contextlib.ExitStack() as stack:
        groups = stack.enter_context(sharding.started(options, 3, size, sharding.MODE))
        shards.spread_slots(groups)
        clusters = [group.cluster for group in groups]
        open_ports(clusters)
        leaders = [cluster.leader() for cluster in clusters]
        direct = Layout("cluster client", clusters, [f"{node.port}/{first}-{last}" for node, (first, last)
                                                     in zip(leaders, shards.even_ranges(3))])
        ports = [node.standalone_port for node in leaders]
        plain = [Layout("standalone port", clusters, ports, ORDERS[0])]
        if size > 1:
            plain.append(Layout("standalone port, clients on all nodes", clusters,
                                [node.standalone_port for node in nodes_of(clusters)], ORDERS[0]))
        ordered = [Layout(f"standalone port, order `{order}`", clusters, ports, order) for order in ORDERS]
        separate = [stack.enter_context(sharding.started(options, 1, size, []))[0].cluster for _ in range(3)]
        proxy = stack.enter_context(nutcracker(separate))
        proxied = Layout("three groups behind nutcracker", separate, [proxy.port], proxy=proxy)
        for layout in (ordered[1], proxied):
            set_order(layout.clusters, layout.order)
            layout.fill(options)
        yield {(CLIENTS, 1): [direct, *plain, proxied], (MANY_CLIENTS, 1): [direct, *plain, proxied],
               (CLIENTS, PIPELINE): [direct, *ordered, proxied]}
        for layout in (direct, proxied):
            layout.check(options)


def report_blocks(options, report, cells):
    """`cells` has the runs of each layout, in the order of layouts()."""
    lone, pipelined = [], []
    for (size, kind, clients, pipeline), runs in cells.items():
        labels = [str(size), kind.upper(), str(clients)]
        if pipeline > 1:
            pipelined.append([*labels, *map(contenders.thousands, runs)])
            continue
        *plain, proxied = (contenders.ratio(own, runs[0], "cpu_us").text() for own in runs[1:])
        lone.append([*labels, f"{contenders.median(runs[0], 'cpu_us'):.0f}", *plain, *[""] * (size == 1), proxied])
    head = ["Nodes per shard", "Command", "Clients"]
    report.block("standalone", "The standalone port: CPU time relative to a cluster client",
                 [*head, "Cluster client, µs", "Port of the leaders", "Port of all nodes", "nutcracker"], lone,
                 f"The shards held {options.keys:,} keys.")
    report.block("standalone-pipelines", f"The standalone port: requests per second in pipelines of {PIPELINE}",
                 [*head, "Cluster client", *(f"Order `{order}`" for order in ORDERS), "nutcracker"], pipelined)


def measure_cpu(options, report):
    rows, cells = [], {}
    for size in options.nodes:
        with layouts(options, size) as by_load:
            for ((clients, pipeline), compared), kind in itertools.product(by_load.items(), ("get", "set")):
                runs = contenders.alternate(options, compared,
                                            lambda layout: layout.run(options, kind, clients, pipeline))
                cells[size, kind, clients, pipeline] = [runs[layout] for layout in compared]
                for layout in compared:
                    ratio = contenders.ratio(runs[layout], runs[compared[0]], "cpu_us")
                    rows.append([str(size), kind.upper(), str(clients), str(pipeline), layout.name,
                                 contenders.thousands(runs[layout]),
                                 f"{contenders.median(runs[layout], 'cpu_us'):.2f}", ratio.text()])
                    print("standalone: " + "  ".join(rows[-1]), flush=True)
    report.table("The standalone port of three shards: CPU time of all servers",
                 ["nodes per shard", "command", "clients", "P", "access", "req/s", "µs per command", "ratio"], rows)
    report_blocks(options, report, cells)


@contextlib.contextmanager
def distant_shards(options):
    """Three single nodes whose messages to each other are delayed. Yields their clusters."""
    ports = servers.free_ports(3)
    slow = copy.copy(options)
    slow.delay_us, slow.directive = DELAY_US, options.directive + sharding.MODE
    with contextlib.ExitStack() as stack:
        stack.callback(contenders.stop_relay,
                       contenders.start_relay(slow, [port + PEER_PORT_DISTANCE for port in ports]))
        clusters = []
        for port in ports:
            clusters.append(contenders.start_announced(slow, [port], contenders.DELAYED_HOST))
            stack.callback(clusters[-1].stop)
        groups = [sharding.Group(cluster) for cluster in clusters]
        for group in groups[1:]:
            shards.meet(group, groups[0])
        shards.await_agreement(groups)
        shards.spread_slots(groups)
        open_ports(clusters)
        yield clusters


def latency_ms(connection, requests):
    """The median over the requests, each of which is a pipeline."""
    times_ms = []
    for commands in requests:
        began_s = time.perf_counter()
        connection.load_now(commands)
        times_ms.append((time.perf_counter() - began_s) * 1000)
    return statistics.median(times_ms)


def measure_round_trips(options, report):
    """The unit is the latency of a GET for another shard. An MGET that asked two shards in turn would take two."""
    chance = random.Random(1)

    def samples(count):
        return [[sharding.key(chance.randrange(options.keys)) for _ in range(count)] for _ in range(SAMPLES)]

    cases = [(f"MGET of {MGET_KEYS} keys", ORDERS[0], [[("MGET", *keys)] for keys in samples(MGET_KEYS)]),
             (f"MSET of {MGET_KEYS} keys", ORDERS[0],
              [[("MSET", *(word for key in keys for word in (key, 1)))] for keys in samples(MGET_KEYS)]),
             *((f"{PIPELINE} pipelined {command[0]}s", order,
                [[(command[0], key, *command[1:]) for key in keys] for keys in samples(PIPELINE)])
               for command in (("GET",), ("SET", 1)) for order in ORDERS)]
    rows = []
    with distant_shards(options) as clusters, servers.Connection(clusters[0].nodes[0].standalone_port) as connection:
        unit_ms = latency_ms(connection, [[("GET", shards.tag_in(*shards.even_ranges(3)[1]))]] * SAMPLES)
        expect("a GET for another shard is delayed", unit_ms >= 2 * DELAY_US / 1000, True)
        for name, order, requests in cases:
            set_order(clusters, order)
            took_ms = latency_ms(connection, requests)
            rows.append([name, order, f"{took_ms:.1f}", f"{took_ms / unit_ms:.1f}"])
            print("standalone: " + "  ".join(rows[-1]), flush=True)
    report.table(f"The standalone port, with a round trip of {unit_ms:.1f} ms between the shards",
                 ["request", "standalone-pipeline-order", "ms", "round trips"], rows)


def measure_standalone(options, report):
    if options.keys < MGET_KEYS:
        raise Void(f"--keys must be at least {MGET_KEYS}, so that every shard has some")
    measure_cpu(options, report)
    measure_round_trips(options, report)
