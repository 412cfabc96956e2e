"""Three nodes that follow a Redis: whether they keep up with its writes, and what a full sync costs."""
import subprocess
import time

import servers
from figures import FAILURES, expect

WRITES = 2_000_000
STRINGS, STRING_BYTES = 2_500_000, 256  # with the sorted set, about 1 GB in Redis
MEMBERS = 2_000_000  # about 200 MB
UNLIMITED = ["--repl-backlog-size", "256mb", "--client-output-buffer-limit", "replica 0 0 0",
             "--repl-diskless-sync-delay", "0", "--rdbcompression", "no", "--enable-debug-command", "yes"]


def await_offset(redis, cluster, timeout_s):
    offset = int(redis.nodes[0].info("replication")["master_repl_offset"])

    def has_it(node):
        state = node.info("replication")
        return state["master_link_status"] == "up" and int(state["slave_repl_offset"]) >= offset

    cluster.await_true(lambda: all(map(has_it, cluster.nodes)), timeout_s, "the nodes do not catch up")


def terms(cluster):
    return [node.info("raft")["raft_current_term"] for node in cluster.nodes]


def peak_rss_bytes(node):
    with open(f"/proc/{node.process.pid}/status", encoding="ascii", errors="replace") as file:
        return next(int(line.split()[1]) * 1024 for line in file if line.startswith("VmHWM:"))


def run_stream(redis, cluster, report):
    """The source writes as fast as it can. The time counts until every node has applied the last write."""
    cluster.nodes[0].ask("REPLICAOF", "127.0.0.1", redis.nodes[0].port)
    await_offset(redis, cluster, 60)
    began_s, cpu_s = time.monotonic(), cluster.cpu_s()
    subprocess.run(["redis-benchmark", "-p", str(redis.nodes[0].port), "-n", str(WRITES), "-P", "32", "-r", "200000",
                    "-d", "64", "-t", "set", "-q"], stdout=subprocess.DEVNULL, timeout=600, check=True)
    written_s = time.monotonic()
    await_offset(redis, cluster, 600)
    ended_s = time.monotonic()
    rate = WRITES / (ended_s - began_s)
    expect("the number of full syncs", redis.nodes[0].info("stats")["sync_full"], "1")
    expect("the number of keys", cluster.nodes[0].ask("DBSIZE"), redis.nodes[0].ask("DBSIZE"))
    report.block("following", "Three nodes follow a Redis",
                 ["SETs a second", "lag at the end, s", "µs of CPU time per SET and node"],
                 [[f"{rate:.0f}", f"{ended_s - written_s:.2f}", f"{(cluster.cpu_s() - cpu_s) * 1e6 / WRITES / 3:.2f}"]])


def run_full_sync(redis, cluster, report):
    with redis.nodes[0].connect(600) as source:
        source.call("DEBUG", "POPULATE", STRINGS, "key", STRING_BYTES)
        source.load(("ZADD", "ranks", *(word for i in range(first, first + 1000) for word in (i, f"member:{i}")))
                    for first in range(0, MEMBERS, 1000))
    terms_before, began_s = terms(cluster), time.monotonic()
    cluster.nodes[0].ask("REPLICAOF", "127.0.0.1", redis.nodes[0].port)
    await_offset(redis, cluster, 1200)
    took_s = time.monotonic() - began_s
    ratio = max(peak_rss_bytes(node) / int(node.info("memory")["used_memory"]) for node in cluster.nodes)
    expect("the number of keys", cluster.nodes[0].ask("DBSIZE"), STRINGS + 1)
    has_election = terms(cluster) != terms_before
    report.block("full-sync", "Full sync to three nodes",
                 ["memory of Redis", "seconds", "peak RSS / final used_memory", "elections"],
                 [[redis.nodes[0].info("memory")["used_memory_human"], f"{took_s:.1f}", f"{ratio:.2f}",
                   "some" if has_election else "none"]])


def measure(run, options, report):
    redis = servers.start_redis(directives=UNLIMITED)
    cluster = servers.start_hamok(options.server, 3, options.directive)
    try:
        run(redis, cluster, report)
    except FAILURES as error:
        report.void(f"following: {error!r}")
    finally:
        cluster.stop()
        redis.stop()


def measure_following(options, report):
    measure(run_stream, options, report)


def measure_full_sync(options, report):
    measure(run_full_sync, options, report)
