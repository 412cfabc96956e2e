"""Resident bytes of both servers with the same data: many small values, and single large ones."""
import time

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


# What, how many, the commands that make them, what DBSIZE is then, the goal as a share of Redis's bytes.
SHAPES = [
    ("strings, 16-byte keys and 32-byte values", 1_000_000, strings, 1_000_000, 0.70),
    ("hashes of 10 fields, 8-byte values", 200_000, hashes, 200_000, 0.75),
    ("lists of 20 elements, 8 bytes each", 100_000, lists, 100_000, 0.75),
    ("set members, 16 bytes each", 1_000_000, one_set, 1, 0.75),
    ("sorted set members, 16 bytes each", 1_000_000, one_sorted_set, 1, 0.75),
    ("stream entries, 10-byte values", 1_000_000, one_stream, 1, 0.90),
]
# These are compared with Redis 8.
FIELD_EXPIRY_SHAPES = [
    ("fields in one hash", 1_000_000, lambda: expiring_fields(1_000_000), 1, 1.0),
    ("fields in hashes of 10", 1_000_000, lambda: expiring_fields(10), 100_000, 1.0),
    ("fields in hashes of 1", 1_000_000, lambda: expiring_fields(1), 1_000_000, 1.0),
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
    return [f"{count:,} {what}", theirs.text(0), ours.text(0), f"{ratio:.2f}"]


def measure_shapes(options, report, shapes, redis):
    rows = []
    for shape in shapes:
        row = measure_shape(options, report, shape, redis)
        if row is not None:
            rows.append(row)
            print("memory: " + "  ".join(row), flush=True)
    return rows


def measure_memory(options, report):
    rows = measure_shapes(options, report, SHAPES, "redis-server")
    report.table("Resident bytes of each", ["what", "Redis", "Hamok", "ratio"], rows)


def measure_field_memory(options, report):
    if options.redis_8 is None:
        print("field-memory: skipped, because it needs --redis-8", flush=True)
        return
    rows = measure_shapes(options, report, FIELD_EXPIRY_SHAPES, options.redis_8)
    report.table("Resident bytes of each field with an expiry", ["what", "Redis 8", "Hamok", "ratio"], rows)
