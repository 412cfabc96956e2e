"""The cost of cluster mode: CPU time and memory with and without it, and turning it on in a full cluster."""
import random
import time

import contenders
import servers
import string_memory
from contenders import Contender, Run
from figures import expect

MODE = ["--cluster-enabled", "yes"]
KEYS, BATCH = 500_000, 1000
VALUE = b"v" * 32
# In the order in which they run: a title, the command without its key, and its reply.
STEPS = [
    ("SET, new key", ("SET", VALUE), b"+OK\r\n"),
    ("SET, existing key", ("SET", VALUE), b"+OK\r\n"),
    ("GET", ("GET",), b"$32\r\n" + VALUE + b"\r\n"),
    ("DEL", ("DEL",), b":1\r\n"),
]
# Cases of string_memory.py. The first has the smallest keys, for which the index weighs most.
MEMORY_CASES = [(1_000_000, 10, string_memory.INTEGER), (1_000_000, 16, 32)]


def pipelines(command, seed):
    """The command for every key, in random order. Long pipelines leave little other work to hide the mode's cost."""
    numbers = random.Random(seed).sample(range(KEYS), KEYS)
    template = servers.encode([command[0], b"key:" + b"@" * 12, *command[1:]]).replace(b"@" * 12, b"%012d")
    return [b"".join(template % number for number in numbers[start:start + BATCH]) for start in range(0, KEYS, BATCH)]


def run_step(cluster, batches, reply):
    before_s, began_s = cluster.cpu_s(), time.monotonic()
    with cluster.nodes[0].connect() as connection:
        for batch in batches:
            connection.socket.sendall(batch)
            expect("the correct replies", connection.file.read(BATCH * len(reply)).count(reply), BATCH)
    return Run(KEYS / (time.monotonic() - began_s), (cluster.cpu_s() - before_s) * 1e6 / KEYS)


def measure_cpu(options, report, off, on):
    steps = [(pipelines(command, seed), reply) for seed, (_, command, reply) in enumerate(STEPS)]

    def run(contender):
        cluster = contender.start()
        try:
            return [run_step(cluster, batches, reply) for batches, reply in steps]
        finally:
            cluster.stop()

    results, rows = contenders.alternate(options, [off, on], run), []
    for number, (title, _, _) in enumerate(STEPS):
        without, within = ([runs[number] for runs in results[contender]] for contender in (off, on))
        ratio = contenders.ratio(within, without, "cpu_us")
        rows.append([title, *(f"{contenders.median(runs, 'cpu_us'):.3f}" for runs in (without, within)), ratio.text()])
        print("cluster-mode: " + "  ".join(rows[-1]), flush=True)
    report.table("Cluster mode: µs of CPU time per command", ["command", "off", "on", "ratio"], rows)


def measure_memory(report, off, on):
    rows = []
    for case in MEMORY_CASES:
        without, within = string_memory.bytes_per_string([off.start, on.start], case)
        ratio = within / without
        rows.append([*string_memory.case_texts(case), f"{without:.1f}", f"{within:.1f}", f"{ratio:.2f}"])
        print("cluster-mode: " + "  ".join(rows[-1]), flush=True)
    report.table("Cluster mode: resident bytes per key", ["keys", "key", "value", "off", "on", "ratio"], rows)


def measure_cluster_mode(options, report):
    off = Contender("off", lambda: servers.start_hamok(options.server, 1, options.directive))
    on = Contender("on", lambda: servers.start_hamok(options.server, 1, options.directive + MODE))
    measure_cpu(options, report, off, on)
    measure_memory(report, off, on)


def timed(connection, *command):
    began_s = time.monotonic()
    connection.send([command])
    return connection.receive(), time.monotonic() - began_s


def turn_on(connection):
    """Returns the seconds until the index is complete, and the longest wait for a reply until then."""
    began_s = time.monotonic()
    reply, longest_s = timed(connection, "CONFIG", "SET", "cluster-enabled", "yes")
    expect("CONFIG SET", reply, "OK")
    while not isinstance(reply, int):
        reply, seconds = timed(connection, "CLUSTER", "COUNTKEYSINSLOT", 0)
        expect("COUNTKEYSINSLOT is answered in time", time.monotonic() - began_s < 60, True)
        longest_s = max(longest_s, seconds)
    return time.monotonic() - began_s, longest_s


def measure_slot_index(options, report):
    case = (max(1, options.elements // string_memory.BATCH) * string_memory.BATCH, 10, string_memory.INTEGER)
    cluster = servers.start_hamok(options.server, 3, options.directive)
    try:
        leader = cluster.leader()
        string_memory.load([leader], case)
        for node in cluster.nodes:
            cluster.await_true(lambda node=node: not string_memory.is_saving(node), 600, "a snapshot does not end")
        term = int(leader.info("raft")["raft_current_term"])
        with leader.connect() as connection:
            build_s, longest_s = turn_on(connection)
            listings = [timed(connection, "CLUSTER", "GETKEYSINSLOT", slot, case[0]) for slot in range(0, 16384, 128)]
            expect("the listed keys of a slot", len(listings[0][0]), connection.call("CLUSTER", "COUNTKEYSINSLOT", 0))
        cluster.await_equal()
        elections = int(leader.info("raft")["raft_current_term"]) - term
    finally:
        cluster.stop()
    listing_s = sorted(seconds for _, seconds in listings)[len(listings) // 2]
    row = [f"{case[0]:,}", f"{build_s:.2f}", f"{longest_s * 1000:.1f}", str(elections), f"{listing_s * 1000:.2f}"]
    print("slot-index: " + "  ".join(row), flush=True)
    report.table("Turning cluster mode on, three nodes",
                 ["keys", "until indexed, s", "longest wait, ms", "elections", "listing one slot, ms"], [row])
