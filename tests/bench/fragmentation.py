"""Resident memory after a load that fragments it, in Hamok with default settings and in Redis with activedefrag."""
import contextlib
import time

import servers
from figures import FAILURES

SMALL, LARGE = b"x" * 600, b"x" * 3000
MEGABYTES = 200
WATCH_S = 30  # Both allocators take ten seconds to return a freed page.


def member(number, value):
    return b"%d%s" % (number, value)


def delete_key(number):
    return "DEL", number


# Name: the commands that add and delete an element.
CASES = {
    "strings": (lambda n, value: ("SET", n, value), delete_key),
    "hashes": (lambda n, value: ("HSET", n, "field", value), delete_key),
    "one hash": (lambda n, value: ("HSET", "key", n, value), lambda n: ("HDEL", "key", n)),
    "lists": (lambda n, value: ("RPUSH", n, value), delete_key),
    "one set": (lambda n, value: ("SADD", "key", member(n, value)), lambda n: ("SREM", "key", member(n, SMALL))),
    "one sorted set": (lambda n, value: ("ZADD", "key", n, member(n, value)),
                       lambda n: ("ZREM", "key", member(n, SMALL))),
    "streams": (lambda n, value: ("XADD", n, "1-1", "field", value), delete_key),
    "JSON": (lambda n, value: ("JSON.SET", n, "$", b'"%s"' % value), delete_key),
}


def fragment(connection, case, count):
    """Fills the server with small values, deletes four in five, and writes as many bytes in large values."""
    add, delete = CASES[case]
    connection.load(add(n, SMALL) for n in range(count))
    connection.load(delete(n) for n in range(count) if n % 5 != 0)
    connection.load(add(count + n, LARGE) for n in range(count * 4 // 5 * len(SMALL) // len(LARGE)))


def main_thread_cpu_s(node):
    with open(f"/proc/{node.process.pid}/schedstat", encoding="ascii") as file:
        return int(file.read().split()[0]) / 1e9


def watch(node):
    """Sends PINGs. Returns the longest one in ms, and the most CPU time that the main thread took during one."""
    longest_s = most_cpu_s = 0
    with node.connect() as connection:
        end_s = time.monotonic() + WATCH_S
        while time.monotonic() < end_s:
            cpu_s = main_thread_cpu_s(node)
            time.sleep(0.001)
            began_s = time.monotonic()
            connection.call("PING")
            longest_s = max(longest_s, time.monotonic() - began_s)
            most_cpu_s = max(most_cpu_s, main_thread_cpu_s(node) - cpu_s)
    return longest_s * 1000, most_cpu_s * 1000


def measure_case(start, case, count):
    """The peak of the resident memory in MB, its final ratio to used_memory, and the two results of watch()."""
    with contextlib.ExitStack() as stack:
        cluster = start()
        stack.callback(cluster.stop)
        node = cluster.nodes[0]
        if node.ask("COMMAND", "INFO", CASES[case][0](0, SMALL)[0]) == [None]:
            return None
        with node.connect() as connection:
            fragment(connection, case, count)
        pauses = watch(node)
        return node.rss_bytes("VmHWM") / 2**20, node.rss_bytes() / int(node.info("memory")["used_memory"]), *pauses


def texts(figures):
    return ["no such type"] if figures is None else ["{:.0f} MB, {:.2f}, {:.1f} ms, {:.1f} ms".format(*figures)]


def measure_fragmentation(options, report):
    def start_redis():
        return servers.start_redis(None, ["--activedefrag", "yes"], options.redis_8)

    def start_hamok():
        return servers.start_hamok(options.server, 1, options.directive)

    rows, count = [], (min(options.megabytes, MEGABYTES) << 20) // len(SMALL)
    for case in filter(options.cases.search, CASES):
        try:
            redis, hamok = (measure_case(start, case, count)
                            for start in (start_redis, start_hamok))
        except FAILURES as error:
            report.void(f"fragmentation, {case}: {error!r}")
            continue
        rows.append([case, *texts(redis), *texts(hamok)])
        print("fragmentation: " + "  ".join(rows[-1]), flush=True)
    report.table("After fragmentation: peak RSS, final RSS / used_memory, the longest PING, the most CPU time for one",
                 ["data", "Redis 8, activedefrag yes", "Hamok"], rows)
