"""Resident bytes of both servers with the same data: many small values, and single large ones."""
import contextlib
import itertools
import statistics
import time

import contenders
import goals
import servers
from figures import expect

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


def small_sets(count, size):
    for n in range(count):
        yield ("SADD", b"s%015d" % n, *(b"member:%09d" % (size * n + member) for member in range(size)))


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


# What, how many, the commands that make them, what DBSIZE is then.
SHAPES = [
    ("strings, 16-byte keys and 32-byte values", 1_000_000, strings, 1_000_000),
    ("hashes of 10 fields, 8-byte values", 200_000, hashes, 200_000),
    ("lists of 20 elements, 8 bytes each", 100_000, lists, 100_000),
    ("sets of 1 member of 16 bytes", 500_000, lambda: small_sets(500_000, 1), 500_000),
    ("sets of 10 members, 16 bytes each", 100_000, lambda: small_sets(100_000, 10), 100_000),
    ("sets of 100 members, 16 bytes each", 20_000, lambda: small_sets(20_000, 100), 20_000),
    ("set members, 16 bytes each", 1_000_000, one_set, 1),
    ("sorted set members, 16 bytes each", 1_000_000, one_sorted_set, 1),
    ("stream entries, 10-byte values", 1_000_000, one_stream, 1),
]
# These need Redis 8.
FIELD_EXPIRY_SHAPES = [
    ("fields with an expiry, in one hash", 1_000_000, lambda: expiring_fields(1_000_000), 1),
    ("fields with an expiry, in hashes of 10", 1_000_000, lambda: expiring_fields(10), 100_000),
    ("fields with an expiry, in hashes of 1", 1_000_000, lambda: expiring_fields(1), 1_000_000),
]


def load(clusters, commands):
    """Sends the same commands to the single node of each cluster."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(cluster.nodes[0].connect()) for cluster in clusters]
        while batch := list(itertools.islice(commands, 1000)):
            request = b"".join(map(servers.encode, batch))
            for connection in connections:
                connection.socket.sendall(request)
            for reply in (connection.receive() for connection in connections for _ in batch):
                if isinstance(reply, servers.ReplyError):
                    raise reply


def bytes_of_each(everyone, shapes):
    """For each shape and server, the RSS when loaded less the RSS when empty. All servers settle at the same time."""
    with contextlib.ExitStack() as stack:
        empty = []
        for _, _, commands, _ in shapes:
            clusters = stack.enter_context(contenders.started(everyone)).values()
            empty.append({cluster.nodes[0]: cluster.nodes[0].rss_bytes() for cluster in clusters})
            load(clusters, commands())
        time.sleep(SETTLING_S)
        sizes = []
        for (_, count, _, keys), nodes in zip(shapes, empty):
            for node in nodes:
                expect("DBSIZE", node.ask("DBSIZE"), keys)
            sizes.append([(node.rss_bytes() - before) / count for node, before in nodes.items()])
        return sizes


def measure_memory(options, report):
    program = options.redis_8 or "redis-server"
    redis = contenders.Contender(f"Redis {contenders.version(program)}", lambda: servers.start_redis(program=program))
    everyone = [redis, *(contenders.hamok(build, 1) for build in contenders.builds(options))]
    shapes = [shape for shape in SHAPES + (FIELD_EXPIRY_SHAPES if options.redis_8 else [])
              if options.cases.search(shape[0])]
    runs, rows = [bytes_of_each(everyone, shapes) for _ in range(min(options.pairs, RUNS_MAX))], []
    for (what, count, commands, _), sizes in zip(shapes, zip(*runs)):
        theirs, *builds = map(statistics.median, zip(*sizes))
        rows.append([[f"{count:,} {what}", f"{theirs:.0f}", f"{ours:.0f}", f"{ours / theirs:.2f}"] for ours in builds])
        if commands is one_set and options.redis_8:
            report.compare(goals.SET_MEMORY, f"{count:,} {what}", [ours / theirs for ours in builds])
    if rows:
        report.block_of_builds("memory", "Resident bytes of each", ["Data", redis.name, "Hamok", "Ratio"], rows)
