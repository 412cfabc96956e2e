"""The HTTP port: what scraping costs SET and GET, /livez during a slow command, and the CPU under a flood."""
import contextlib
import os
import subprocess
import threading
import time

import servers
from figures import FAILURES, Summary, Void, expect
from harness import web

REQUESTS = 1_000_000
IDLE_SECONDS = 10
FLOOD_SECONDS = 5


def start(options, with_http):
    (port,) = servers.free_ports(1)
    directives = ["--bind", "127.0.0.1", "--enable-debug-command", "yes", "--http-port", str(port if with_http else 0)]
    cluster = servers.start_hamok(options.server, 1, [*options.directive, *directives])
    cluster.nodes[0].http_port = port
    return cluster


@contextlib.contextmanager
def requesting(node, interval_s, threads=1):
    """Fetches /metrics in the background."""
    stop = threading.Event()

    def fetch():
        while not stop.wait(interval_s):
            web.get(node, "/metrics")

    workers = [threading.Thread(target=fetch) for _ in range(threads)]
    for worker in workers:
        worker.start()
    try:
        yield
    finally:
        stop.set()
        for worker in workers:
            worker.join()


def requests_per_second(options, node, command):
    done = subprocess.run(["redis-benchmark", "-p", str(node.port), "-n", str(options.requests or REQUESTS), "-P", "16",
                           "-r", "200000", "-d", "256", "-t", command.lower(), "--csv"],
                          capture_output=True, text=True, timeout=300)
    if done.returncode != 0:
        raise Void(f"{command} ended with {done.returncode}: {done.stderr.strip()[-200:]}")
    return float(done.stdout.splitlines()[-1].split(",")[1].strip('"'))


def throughput_ratio(options, plain, scraped, command):
    ratios = []
    for turn in range(options.pairs + 1):
        order = (plain, scraped) if turn % 2 == 0 else (scraped, plain)
        rates = {node: requests_per_second(options, node, command) for node in order}
        ratios.append(rates[scraped] / rates[plain])
    return Summary(ratios[1:])


def idle_cpu_share(plain, scraped):
    """The cost as a share of one core. Throughput varies too much between runs to show 1 %."""
    before = scraped.cpu_s() - plain.cpu_s()
    time.sleep(IDLE_SECONDS)
    return (scraped.cpu_s() - plain.cpu_s() - before) / IDLE_SECONDS


def slowest_livez_ms(node):
    times = []
    with node.connect() as connection:
        connection.send([("DEBUG", "SLEEP", 3)])
        end = time.monotonic() + 2.9
        while (began := time.monotonic()) < end:
            expect("the status of /livez", web.get(node, "/livez").status, 200)
            times.append(1000 * (time.monotonic() - began))
            time.sleep(0.05)
        connection.receive()
    return max(times)


def thread_cpu_s(node, name):
    tasks = f"/proc/{node.process.pid}/task"
    for task in os.listdir(tasks):
        with open(f"{tasks}/{task}/stat", encoding="ascii") as file:
            thread, fields = file.read().split(" (", 1)[1].rsplit(") ", 1)
        if thread == name:
            return sum(map(int, fields.split()[11:13])) / os.sysconf("SC_CLK_TCK")
    raise Void(f"there is no thread {name}")


def flood_cpu_share(node):
    before = thread_cpu_s(node, "http")
    with requesting(node, 0, threads=8):
        time.sleep(FLOOD_SECONDS)
    return (thread_cpu_s(node, "http") - before) / FLOOD_SECONDS


def measure(options, plain, scraped):
    with requesting(scraped, 1):
        share = idle_cpu_share(plain, scraped)
        rows = [["CPU for a scrape every second, % of a core", f"{100 * share:.2f}"]]
        for command in ("SET", "GET"):
            ratio = throughput_ratio(options, plain, scraped, command)
            rows.append([f"{command} throughput while scraped, ratio", ratio.text()])
    livez_ms = slowest_livez_ms(scraped)
    rows.append(["Slowest /livez during a 3 s command, ms", f"{livez_ms:.1f}"])
    rows.append(["HTTP thread's CPU under a flood, % of a core", f"{100 * flood_cpu_share(scraped):.0f}"])
    return rows


def measure_http(options, report):
    with contextlib.ExitStack() as stack:
        clusters = []
        for with_http in (False, True):
            clusters.append(start(options, with_http))
            stack.callback(clusters[-1].stop)
        try:
            rows = measure(options, *(cluster.nodes[0] for cluster in clusters))
        except FAILURES as error:
            report.void(f"http: {error!r}")
            return
    for row in rows:
        print("http: " + "  ".join(row), flush=True)
    report.table("The HTTP port", ["figure", "value"], rows)
