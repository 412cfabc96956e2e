"""Two data nodes and a witness: the witness's memory and CPU time, and throughput and failover against three."""
import argparse
import signal
import statistics
import time

import applications
import contenders
import operations
from contenders import VALUE_SIZE, median, ratio, thousands
from figures import Void, expect

MEGABYTES = 2000
KEY_SIZE = 16
SUSTAINED_RUNS, FETCH_TIMEOUT_S = 10, 600
LOADS = [applications.SETS, applications.LOCKS, applications.LIMITS]
# A stopped follower later reads the messages that were in flight, and a leader has at most 64 for each follower.
MISSED_WRITES = 100


def raft_number(node, field):
    return int(node.info("raft")[f"raft_{field}"])


# --- memory


def measure_memory(options):
    """The peak since the start, through the fill, sustained writes and the fetch of a snapshot of all data."""
    sized = argparse.Namespace(**{**vars(options), "keys": options.megabytes * 10**6 // (KEY_SIZE + VALUE_SIZE)})
    contender = contenders.with_witness(options)
    with contenders.running(sized, [contender]) as clusters:
        cluster = clusters[contender]
        (witness,) = cluster.witnesses
        filled_index = raft_number(cluster.leader(), "commit_index")
        runs, deadline_s = 0, time.monotonic() + FETCH_TIMEOUT_S
        with witness.connect(FETCH_TIMEOUT_S) as asking:
            while runs < SUSTAINED_RUNS or raft_number(witness, "snapshot_last_idx") < filled_index:
                if time.monotonic() > deadline_s:
                    raise Void("the witness did not fetch a snapshot")
                contenders.run_load(contenders.load_command(sized, contender, "set", cluster.leader().port, 16,
                                                            options.run_seconds), options.run_seconds)
                if runs == 0:
                    asking.send([("RAFT", "SNAPSHOT")])  # Its reply is not awaited, so that the writes go on.
                runs += 1
        cluster.await_equal()
        ours, theirs = (node.rss_bytes("VmHWM") / 1e6 for node in (witness, cluster.followers()[0]))
    figure = f"Peak resident memory with {options.megabytes:,} MB of data"
    return [figure, f"{ours:,.0f} MB", f"{theirs:,.0f} MB", f"{ours / theirs:.2f}"]


# --- failover


def lagging_failover_s(cluster):
    """Like operations.failover_s(), but the surviving data node lacks writes that only the witness has."""
    leader, (survivor,) = cluster.leader(), cluster.followers()
    term = raft_number(survivor, "current_term")
    with survivor.connect() as connection, leader.connect() as writer:
        connection.call("INCR", "acknowledged")
        survivor.process.send_signal(signal.SIGSTOP)
        try:
            for _ in range(MISSED_WRITES):
                count = writer.call("INCR", "acknowledged")
            leader.kill()
        finally:
            survivor.process.send_signal(signal.SIGCONT)
        start_s = time.monotonic()
        count_after = operations.increment_when_served(connection)
        elapsed_s = time.monotonic() - start_s
    expect("the counter after a failover", count_after, count + 1)
    if raft_number(survivor, "current_term") < term + 2:
        raise Void("the data node was elected at once, so it did not lack any entries")
    leader.start()
    cluster.await_ready()
    cluster.await_equal()
    return elapsed_s


def measure_failovers(options, three, two):
    cases = [(operations.failover_s, three), (operations.failover_s, two), (lagging_failover_s, two)]
    rounds = [[failover(cluster) for failover, cluster in cases] for _ in range(options.failovers)]
    theirs, usual, lagging = (statistics.median(times) for times in zip(*rounds))
    return [[figure, f"{ours:.2f} s", f"{theirs:.2f} s", f"{ours / theirs:.2f}"] for figure, ours in
            (("Median failover", usual), ("The same if only the witness has the last entries", lagging))]


def measure_witness(options, report):
    own, shared = [], []
    three = contenders.hamok(options, 3, applications.MAXMEMORY)
    two = contenders.with_witness(options, applications.MAXMEMORY)
    with contenders.started([three, two]) as clusters:
        # First, because a restarted node would otherwise replay the loads.
        failovers = measure_failovers(options, clusters[three], clusters[two])
        for cluster in clusters.values():
            cluster.leader().ask("FLUSHALL")
        for program in LOADS:
            runs = applications.measure(options, clusters, program)
            share = statistics.median(run.witness_cpu_us / run.follower_cpu_us for run in runs[two])
            own.append([f"{program.name}, CPU time per request",
                        *(f"{median(runs[two], field):.2f} µs" for field in ("witness_cpu_us", "follower_cpu_us")),
                        f"{share:.2f}"])
            shared.append([f"{program.name}, requests per second", thousands(runs[two]), thousands(runs[three]),
                           f"{ratio(runs[two], runs[three]).median:.2f}"])
    report.block("witness-cluster", "Two data nodes and a witness, compared with three data nodes",
                 ["Figure", "2 + 1", "3 data nodes", "Ratio"], shared + failovers)
    own.append(measure_memory(options))
    report.block("witness", "A witness, compared with the data follower of its cluster",
                 ["Figure", "Witness", "Data follower", "Ratio"], own)
