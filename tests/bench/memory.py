"""Resident bytes of both servers with the same data: many small values, and single large ones."""
import time

import contenders
import servers
from figures import FAILURES, Summary, expect

SETTLING_S = 10  # in which both allocators give back what only the load needed
RUNS_MAX = 3


def strings():
    return (("SET", b"k%015d" % n, b"v%031d" % n) for n in range(1_000_000))


def hashes():
    for n in range(200_000):
        pairs = ((b"field:%d" % field, b"v%07d" % (10 * n + field)) for field in range(10))
        yield ("HSET", b"h%015d" % n, *(text for pair in pairs for text in pair))


def lists():
    for n in range(100_000):
        yield ("RPUSH", b"l%015d" % n, *(b"i%07d" % (20 * n + item) for item in range(20)))


def members(first):
    return (b"member:%09d" % n for n in range(first, first + 20))


def one_set():
    return (("SADD", "set", *members(n)) for n in range(0, 1_000_000, 20))


def one_sorted_set():
    for n in range(0, 1_000_000, 20):
        scored = ((7919 * (n + at) % 1_000_003, member) for at, member in enumerate(members(n)))
        yield ("ZADD", "zset", *(part for pair in scored for part in pair))


def one_stream():
    return (("XADD", "stream", "*", "field", b"v%09d" % n) for n in range(1_000_000))


def expiring_fields(per_hash):
    """A million fields with the same absolute expiry."""
    expiry, per_command = int(time.time()) + 86_400, min(per_hash, 100)
    for first in range(0, 1_000_000, per_command):
        pairs = ((b"field:%d" % (n % per_hash), b"v%09d" % n) for n in range(first, first + per_command))
        yield ("HSETEX", b"hash:%d" % (first // per_hash), "EXAT", expiry, "FIELDS", per_command,
               *(text for pair in pairs for text in pair))


# What, how many, the commands that make them, what DBSIZE is then, the goal as a share of Redis 7.0's bytes.
SHAPES = [
    ("strings, 16-byte keys and 32-byte values", 1_000_000, strings, 1_000_000, 0.70),
    ("hashes of 10 fields, 8-byte values", 200_000, hashes, 200_000, 0.75),
    ("lists of 20 elements, 8 bytes each", 100_000, lists, 100_000, 0.75),
    ("set members, 16 bytes each", 1_000_000, one_set, 1, 0.75),
    ("sorted set members, 16 bytes each", 1_000_000, one_sorted_set, 1, 0.75),
    ("stream entries, 10-byte values", 1_000_000, one_stream, 1, 0.90),
]
# These need Redis 8.
FIELD_EXPIRY_SHAPES = [
    ("fields with an expiry, in one hash", 1_000_000, lambda: expiring_fields(1_000_000), 1, 1.0),
    ("fields with an expiry, in hashes of 10", 1_000_000, lambda: expiring_fields(10), 100_000, 1.0),
    ("fields with an expiry, in hashes of 1", 1_000_000, lambda: expiring_fields(1), 1_000_000, 1.0),
]


def bytes_of_each(cluster, count, commands, keys):
    """RSS of the (one) node, loaded less empty."""
    node = cluster.nodes[0]
    empty = node.rss_bytes()
    with node.connect() as connection:
        connection.load(commands(), 1000)
    time.sleep(SETTLING_S)
    expect("DBSIZE", node.ask("DBSIZE"), keys)
    return (node.rss_bytes() - empty) / count


def measure_shape(options, report, shape, redis):
    """One row of texts, or None."""
    what, count, commands, keys, goal = shape
    figures = {"redis": [], "hamok": []}
    for _ in range(min(options.pairs, RUNS_MAX)):
        for name, start in (("redis", lambda: servers.start_redis(program=redis)),
                            ("hamok", lambda: servers.start_hamok(options.server, 1))):
            cluster = start()
            try:
                figures[name].append(bytes_of_each(cluster, count, commands, keys))
            except FAILURES as error:
                report.void(f"memory of {name}, {what}: {error!r}")
            finally:
                cluster.stop()
    if not all(figures.values()):
        return None
    theirs, ours = Summary(figures["redis"]), Summary(figures["hamok"])
    ratio = ours.median / theirs.median
    report.judge(f"memory, {what}", f"at most {goal}", f"{ratio:.2f}", ratio <= goal)
    return [f"{count:,} {what}", f"{theirs.median:.0f}", f"{ours.median:.0f}", f"{ratio:.2f}"]


def measure_shapes(options, report, shapes, redis):
    rows = []
    for shape in shapes:
        row = measure_shape(options, report, shape, redis)
        if row is not None:
            rows.append(row)
            print("memory: " + "  ".join(row), flush=True)
    return rows


def measure_memory(options, report):
    """Against Redis 8, the goal is to need no more memory."""
    redis, shapes = options.redis_8 or "redis-server", SHAPES
    if options.redis_8:
        shapes = [(*shape[:-1], 1.0) for shape in SHAPES] + FIELD_EXPIRY_SHAPES
    report.block("memory", "Resident bytes of each", ["Data", f"Redis {contenders.version(redis)}", "Hamok", "Ratio"],
                 measure_shapes(options, report, shapes, redis))
