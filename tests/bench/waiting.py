"""Clients that wait, watch and listen: what they get, and what they cost the others."""
import resource
import subprocess
import time

import servers
from figures import FAILURES, Summary, Void

CLIENTS = 50
VALUE_SIZE = 256
CYCLES = {"hand": "BLPOP answered by RPUSH", "watch": "WATCH, GET, MULTI SET EXEC"}
REQUESTS = 40_000
DELIVERIES = 200
TIMEOUTS = 50             # of a client on each node
WAITING = 10_000
GET_REQUESTS = 400_000


def rate_of(options, kind, port, requests=REQUESTS):
    arguments = [options.mix, kind, port, requests, CLIENTS, 1, 200_000, VALUE_SIZE]
    done = subprocess.run([str(a) for a in arguments], capture_output=True, text=True, timeout=120)
    if done.returncode != 0:
        raise Void(f"{kind} ended with {done.returncode}: {done.stderr.strip()[-200:]}")
    return float(done.stdout)


def measure_cycles(options, report):
    """Alternating pairs, one node each; both sync before they reply."""
    redis, hamok = servers.start_redis("always"), servers.start_hamok(options.server, 1)
    rows = []
    try:
        for kind, name in CYCLES.items():
            rates = {redis.name: [], hamok.name: []}
            for turn in range(options.pairs + 1):
                for cluster in (redis, hamok) if turn % 2 == 0 else (hamok, redis):
                    rates[cluster.name].append(rate_of(options, kind, cluster.nodes[0].port))
            theirs, ours = rates[redis.name][1:], rates[hamok.name][1:]
            ratio = Summary([b / a for a, b in zip(theirs, ours)])
            rows.append([name, Summary(theirs).thousands(), Summary(ours).thousands(),
                         ratio.text()])
            print("waiting: " + "  ".join(rows[-1]), flush=True)
    finally:
        redis.stop()
        hamok.stop()
    report.table("Cycles a second, 50 clients; Redis with appendfsync always",
                 ["cycle", "Redis", "Hamok", "ratio"], rows)


def deliveries_ms(cluster, tell, ask, asks_again):
    """From a client of one follower to a client of the other, with nothing else to do."""
    first, second = cluster.followers()
    times = []
    with first.connect() as teller, second.connect() as hearer:
        hearer.send([ask])
        if not asks_again:
            hearer.receive()  # It is confirmed.
        for _ in range(DELIVERIES):
            time.sleep(0.02)
            start_s = time.monotonic()
            teller.send([tell])
            hearer.receive()
            times.append(1000 * (time.monotonic() - start_s))
            teller.receive()
            if asks_again:
                hearer.send([ask])
    return times


def reads_ms(cluster):
    """GET on one follower, right behind a SET that the other one has acknowledged."""
    first, second = cluster.followers()
    times = []
    with first.connect() as writer, second.connect() as reader:
        for number in range(DELIVERIES):
            time.sleep(0.02)
            writer.call("SET", "key", number)
            start_s = time.monotonic()
            value = reader.call("GET", "key")
            times.append(1000 * (time.monotonic() - start_s))
            if int(value) != number:
                raise Void(f"GET shows {value}, and {number} was acknowledged")
    return times


def late_ms(node):
    """How long after its time BLPOP answers, on an idle cluster."""
    late = []
    with node.connect() as client:
        for number in range(TIMEOUTS):
            timeout_s = 0.05 + number / 1000
            start_s = time.monotonic()
            client.call("BLPOP", "nothing", f"{timeout_s:.3f}")
            late.append(1000 * (time.monotonic() - start_s - timeout_s))
    return late


def measure_deliveries(options, report):
    cluster = servers.start_hamok(options.server, 3)
    try:
        times = {
            "RPUSH to BLPOP": deliveries_ms(cluster, ("RPUSH", "list", "x"),
                                            ("BLPOP", "list", 0), True),
            "PUBLISH to SUBSCRIBE": deliveries_ms(cluster, ("PUBLISH", "channel", "x"),
                                                  ("SUBSCRIBE", "channel"), False),
            "GET behind SET": reads_ms(cluster),
        }
        late = [each for node in cluster.nodes for each in late_ms(node)]
    finally:
        cluster.stop()
    rows = [[name, Summary(seen).text(), f"{max(seen):.2f}"]
            for name, seen in {**times, "A timeout is late by": late}.items()]
    report.block("deliveries", "From follower to follower, ms", ["case", "median", "longest"], rows)


def cpu_of_get(cluster, port):
    """Of all nodes, in microseconds a command."""
    before = cluster.cpu_s()
    subprocess.run(["redis-benchmark", "-p", str(port), "-c", str(CLIENTS),
                    "-n", str(GET_REQUESTS), "-P", "16", "-r", "200000", "-t", "get", "--csv"],
                   capture_output=True, check=True, timeout=120)
    return (cluster.cpu_s() - before) * 1e6 / GET_REQUESTS


def state_bytes(node):
    """What the node holds but for its log's end, which is bounded: in that each command stands for a
    while, whatever it does. It comes in blocks of 1 MiB, so one difference alone may mislead."""
    return int(node.info("memory")["used_memory"]) - int(node.info("raft")["raft_log_memory_bytes"])


def measure_cost(options, report):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    cluster = servers.start_hamok(options.server, 3, ["--maxclients", str(2 * WAITING)])
    clients = []
    try:
        first, second = cluster.followers()
        ratios, sizes = [], []
        for _ in range(options.pairs):
            without = cpu_of_get(cluster, first.port)
            used = state_bytes(second)
            clients = [first.connect() for _ in range(WAITING)]
            for number, client in enumerate(clients):
                client.send([("BLPOP", f"awaited:{number}", 0)])
            cluster.await_true(lambda: int(first.info("clients")["blocked_clients"]) == WAITING, 60,
                               "not all clients wait")
            cluster.await_equal()
            sizes.append((state_bytes(second) - used) / WAITING)
            ratios.append(cpu_of_get(cluster, first.port) / without)
            for client in clients:
                client.close()
            cluster.await_true(lambda: int(first.info("clients")["blocked_clients"]) == 0, 60,
                               "clients that left still wait")
    finally:
        cluster.stop()
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    report.block("blocked", f"{WAITING} blocked clients", ["CPU of a GET, ratio", "bytes each on another node"],
                 [[Summary(ratios).text(), Summary(sizes).text(0)]])


def measure_waiting(options, report):
    for measure in (measure_cycles, measure_deliveries, measure_cost):
        try:
            measure(options, report)
        except FAILURES as error:
            report.void(f"{measure.__name__}: {error!r}")
