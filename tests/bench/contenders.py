"""The servers that Hamok is compared with, how each is started, and the alternating rounds that measure them."""
import argparse
import contextlib
import glob
import json
import os
import re
import statistics
import subprocess
import tempfile
import time
from typing import Callable, NamedTuple

import etcd
import servers
from figures import Summary, Void, expect
from harness.nodes import PEER_PORT_DISTANCE
from harness.process import die_with_parent

CLIENTS = 50
VALUE_SIZE = 256
KEYS = 200_000
# Hamok writes a snapshot every few seconds of pipelined SETs. The median of shorter runs would leave its cost out.
LONGER_RUNS = {("SET", 16): 3}
# The program `delay` listens here, and relays to the same port of 127.0.0.1.
DELAYED_HOST = "127.0.0.2"
IDLE_CPU_SHARE, IDLE_CHECK_S, IDLE_TIMEOUT_S = 0.1, 0.03, 3
DISK_IDLE_BYTES, DISK_CHECK_S, DISK_TIMEOUT_S = 64 << 10, 0.2, 20


class Contender(NamedTuple):
    name: str
    start: Callable[[], servers.Cluster]
    protocol: str = "resp"


class Run(NamedTuple):
    rate: float                 # requests per second
    cpu_us: float               # per request, of all server processes
    main_cpu_us: float = 0      # per request, of the leader's main thread
    client_share: float = 0     # of one core, used by the load generator
    follower_cpu_us: float = 0  # per request, of one data follower
    witness_cpu_us: float = 0   # per request, of one witness
    leader_cpu_us: float = 0    # per request, of the leader or the Redis primary


def version(program):
    """Major and minor version, e.g. "8.8"."""
    output = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
    return re.search(r"(?:v=|Version: )(\d+\.\d+)", output).group(1)


def redis(options, directives=(), syncs=None):
    name = f"Redis {version(options.redis_8)}" + (f", fsync {syncs}" if syncs else "")
    return Contender(name, lambda: servers.start_redis(syncs, directives, options.redis_8))


def redis_pair(options, directives=()):
    """What Sentinel's users run: a primary and a replica, each with `appendfsync everysec`."""
    return Contender(f"Redis {version(options.redis_8)} with a replica",
                     lambda: servers.start_redis_pair(directives, options.redis_8))


def valkey(options, syncs=None, directives=()):
    name = f"Valkey {version(options.valkey)}" + (f", fsync {syncs}" if syncs else "")
    return Contender(name, lambda: servers.start_redis(syncs, directives, options.valkey))


def hamok(options, count, directives=()):
    name = f"Hamok, {count} node{'s' if count > 1 else ''}"
    return Contender(name, lambda: servers.start_hamok(options.server, count, [*options.directive, *directives]))


def with_witness(options, directives=()):
    return Contender("Hamok, 2 + 1",
                     lambda: servers.start_hamok(options.server, 2, [*options.directive, *directives], witnesses=1))


def three_nodes(options, delayed):
    """Hamok and etcd. If `delayed`, the traffic between their nodes passes through the program `delay`."""
    def starter(start):
        return lambda: start_delayed(options, start) if delayed else start(servers.free_ports(3), "127.0.0.1")

    return [Contender("Hamok, 3 nodes", starter(lambda ports, host: start_announced(options, ports, host))),
            Contender(f"etcd {version(options.etcd)}, 3 nodes",
                      starter(lambda ports, host: etcd.start(options.etcd, ports, host)), "etcd")]


def start_announced(options, ports, host):
    """Hamok nodes that listen on 127.0.0.1 and reach each other at `host`."""
    directory = tempfile.mkdtemp(prefix="bench-hamok-", dir=servers.DISK)
    addresses = ",".join(f"{host}:{port}" for port in ports)
    members = []
    for port in ports:
        data = os.path.join(directory, str(port))
        members.append(servers.Node([options.server, "--port", str(port), "--dir", data, "--bind", "127.0.0.1",
                                     "--announce", f"{host}:{port}", "--cluster", addresses, *options.directive],
                                    port, data))
    return servers.Cluster("hamok-3", members, directory)


def start_relay(options, ports):
    relay = subprocess.Popen([options.delay, str(options.delay_us), *map(str, ports)], stdout=subprocess.PIPE,
                             preexec_fn=die_with_parent)
    with relay.stdout:
        if not relay.stdout.readline():
            raise Void(f"the relay ended with {relay.wait()}")
    return relay


def stop_relay(relay):
    relay.kill()
    relay.wait()


def start_delayed(options, start):
    ports = servers.free_ports(3)
    with contextlib.ExitStack() as stack:
        stack.callback(stop_relay, start_relay(options, [port + PEER_PORT_DISTANCE for port in ports]))
        cluster = start(ports, DELAYED_HOST)
        stack.callback(cluster.stop)
        cluster.stop = stack.pop_all().close
        return cluster


def round_trip_ms(options):
    """The median time of a PING through an idle relay."""
    with contextlib.ExitStack() as stack:
        cluster = servers.start_redis(directives=["--bind", "127.0.0.1"])
        stack.callback(cluster.stop)
        port = cluster.nodes[0].port
        stack.callback(stop_relay, start_relay(options, [port]))
        connection = stack.enter_context(servers.Connection(port, host=DELAYED_HOST))
        times = []
        for _ in range(200):
            started = time.perf_counter()
            connection.call("PING")
            times.append(time.perf_counter() - started)
    return statistics.median(times) * 1000


def load_command(options, contender, kind, port, pipeline, seconds, rate=None, clients=CLIENTS):
    words = [options.load, contender.protocol, kind, port, clients, pipeline, options.keys, VALUE_SIZE,
             max(1, round(seconds * 1000)), *([rate] if rate else [])]
    return [str(word) for word in words]


def run_load(command, seconds):
    """The result of the program `load`."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=seconds + 300)
    if done.returncode != 0:
        raise Void(f"the load ended with {done.returncode}: {done.stderr.strip()[-200:]}")
    return json.loads(done.stdout)


def target(options, cluster):
    """The node that gets the requests."""
    return cluster.leader() if options.at == "leader" or len(cluster.nodes) == 1 else cluster.followers()[0]


def builds(options):
    """The options for each build of Hamok: this one, and then the one that --beside names."""
    return [argparse.Namespace(**{**vars(options), "server": server})
            for server in (options.server, options.beside) if server]


def await_finished(cluster):
    """Lets a snapshot or an AOF rewrite finish, so that its CPU time counts for the run that caused it."""
    cluster.await_equal()
    if cluster.name == "redis":
        cluster.await_true(lambda: cluster.nodes[0].info("persistence")["aof_rewrite_in_progress"] == "0", 60,
                           "the AOF rewrite does not end")
    deadline_s = time.monotonic() + IDLE_TIMEOUT_S
    while time.monotonic() < deadline_s:
        before = cluster.cpu_s()
        time.sleep(IDLE_CHECK_S)
        if cluster.cpu_s() - before < IDLE_CPU_SHARE * IDLE_CHECK_S:
            return


def await_idle_disk(cluster):
    """Waits until the nodes have prepared their log segments, and then flushes the file system.

    A node writes nothing while it waits for the sync of a new segment, so the temporary file is looked for too."""
    def state():
        return cluster.written_bytes(), glob.glob("*/log-*.new", root_dir=cluster.directory)

    deadline_s, (before, was_creating) = time.monotonic() + DISK_TIMEOUT_S, state()
    while True:
        time.sleep(DISK_CHECK_S)
        written, is_creating = state()
        if written - before < DISK_IDLE_BYTES and not was_creating and not is_creating:
            break
        if time.monotonic() > deadline_s:
            print(f"{cluster.name} still writes after {DISK_TIMEOUT_S} s", flush=True)
            break
        before, was_creating = written, is_creating
    subprocess.run(["sync", "--file-system", cluster.directory], check=True, timeout=60)


def await_idle(cluster):
    """Keeps one server's background work out of the next server's run."""
    await_finished(cluster)
    await_idle_disk(cluster)


def check_keys(options, cluster):
    for node in cluster.nodes:
        expect("the number of keys", node.key_count() if cluster.name == "etcd" else node.ask("DBSIZE"), options.keys)


@contextlib.contextmanager
def started(contenders):
    """Yields each contender's cluster, empty."""
    with contextlib.ExitStack() as stack:
        clusters = {}
        for contender in contenders:
            clusters[contender] = contender.start()
            stack.callback(clusters[contender].stop)
        yield clusters


@contextlib.contextmanager
def running(options, contenders):
    """Yields each contender's cluster, filled with all keys, and checks the keys again at the end."""
    with started(contenders) as clusters:
        for contender, cluster in clusters.items():
            run_load(load_command(options, contender, "fill", cluster.leader().port, 16, 0), 0)
            await_idle(cluster)
        yield clusters
        for cluster in clusters.values():
            check_keys(options, cluster)


def alternate(options, contenders, run, warm_ups=1):
    """Calls run(contender) in warm-up rounds and in `--pairs` more rounds, and returns each contender's results.

    The order is reversed after every round, so that a drift in the machine's speed favors nobody."""
    results = {contender: [] for contender in contenders}
    for number in range(warm_ups + options.pairs):
        for contender in contenders if number % 2 == 0 else reversed(contenders):
            results[contender].append(run(contender))
    return {contender: runs[warm_ups:] for contender, runs in results.items()}


def alternate_builds(options, run, *arguments):
    """The results of run(build, *arguments) for each of builds(). Each run starts its own servers, so none warms up."""
    each = builds(options)
    return list(alternate(options, range(len(each)), lambda at: run(each[at], *arguments), warm_ups=0).values())


def median(runs, field):
    return statistics.median(getattr(run, field) for run in runs)


def ratio(ours, theirs, field="rate"):
    """The ratios of the runs of the same round."""
    return Summary([getattr(a, field) / getattr(b, field) for a, b in zip(ours, theirs)])


def thousands(runs):
    rate = median(runs, "rate") / 1000
    if rate < 1:
        return f"{rate * 1000:.0f}"
    return f"{rate:,.0f}k" if rate >= 100 else f"{rate:.1f}k"
