"""What one Redis replica costs: SET with a replica attached, compared with the same server without one."""
import subprocess

import servers
from figures import FAILURES, Summary, Void, expect

CLIENTS = 50
PIPELINE = 16
KEYS = 200_000
REQUESTS = 500_000


def run_sets(cluster, requests):
    """Commands per second, and the server's CPU time for one in microseconds."""
    before = cluster.cpu_s()
    done = subprocess.run(["redis-benchmark", "-p", str(cluster.nodes[0].port), "-c", str(CLIENTS), "-n", str(requests),
                           "-P", str(PIPELINE), "-r", str(KEYS), "-d", "256", "-t", "set", "--csv"],
                          capture_output=True, text=True, timeout=300, check=False)
    if done.returncode != 0 or "rror" in done.stderr:
        raise Void(f"SET ended with {done.returncode}: {done.stderr.strip()[-200:]}")
    rate = float(done.stdout.splitlines()[-1].split(",")[1].strip('"'))
    return rate, (cluster.cpu_s() - before) * 1e6 / requests


def await_replica(primary, replica):
    def has_caught_up():
        here, there = primary.nodes[0].info("replication"), replica.nodes[0].info("replication")
        return there["master_link_status"] == "up" and there["master_repl_offset"] == here["master_repl_offset"]

    primary.await_true(has_caught_up, 60, "the replica does not catch up")


def measure_replica(options, report):
    """The replica needs a core of its own. Without one, only the CPU time shows the server's cost."""
    alone, primary = (servers.start_hamok(options.server, 1, options.directive) for _ in range(2))
    replica = servers.start_redis(directives=["--replicaof", "127.0.0.1", str(primary.nodes[0].port)])
    rows = []
    try:
        await_replica(primary, replica)
        pairs = []
        for _ in range(options.pairs + 1):
            pairs.append([run_sets(cluster, options.requests or REQUESTS) for cluster in (alone, primary)])
            await_replica(primary, replica)
        expect("the replica's keys", replica.nodes[0].ask("DBSIZE"), primary.nodes[0].ask("DBSIZE"))
        expect("the number of full syncs", primary.nodes[0].info("stats")["sync_full"], "1")
        for at, name in enumerate(("commands per second", "µs of CPU time per command")):
            without, attached = ([pair[side][at] for pair in pairs[1:]] for side in (0, 1))
            ratio = Summary([b / a for a, b in zip(without, attached)])
            rows.append([name, Summary(without).text(), Summary(attached).text(), ratio.text()])
            print("replica: " + "  ".join(rows[-1]), flush=True)
    except FAILURES as error:
        report.void(f"replica: {error!r}")
    finally:
        for cluster in (replica, primary, alone):
            cluster.stop()
    report.table(f"SET on one node, P = {PIPELINE}", ["", "no replica", "one Redis replica", "ratio"], rows)
