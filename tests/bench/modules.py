"""Memory and CPU time of JSON documents, filters, sketches and time series, against strings on the same node.

The modules themselves are in no package, so each figure is a ratio of two commands in Hamok."""
import collections
import json
import random
import time

import repeating
import servers
from figures import FAILURES, Summary, expect

KEYS = 10_000
REQUESTS = 320_000
MEMORY_BYTES = 40_000_000  # of the text in each measurement
KEY = "doc:#"  # redis-benchmark and the loader put a number of 12 digits in place of #

# One side of a comparison. `load` fills an empty node, and the benchmark picks # below `numbers`.
Side = collections.namedtuple("Side", "load command numbers", defaults=[KEYS])
Case = collections.namedtuple("Case", "name baseline measured requests", defaults=[REQUESTS])


def text_of(value):
    return json.dumps(value, separators=(",", ":"))


def record(number):
    return {"id": number, "name": f"user {number}", "email": f"user{number}@example.com", "active": True,
            "visits": 17, "tags": ["red", "new"]}


def floats(count):
    generator = random.Random(1)
    return [round(generator.uniform(-1, 1), 8) for _ in range(count)]


SMALL = text_of({**record(100_000), "n": 1})
RECORDS = text_of({"version": 3, "users": [record(100 + number) for number in range(10)], "n": 1})
VECTOR = text_of({"id": 1, "embedding": floats(384)})
DOCUMENTS = {"120 bytes": SMALL, "1.1 KB of records": RECORDS, "384 floats in 4.4 KB": VECTOR}


def repeated(count, *command):
    return lambda connection: connection.load(
        [word.replace("#", f"{number:012}") for word in command] for number in range(count))


def large_document(size):
    """An object and an array of records, each half of the size, and the number of records in each."""
    count = size // 2 // len(text_of(record(1000)))
    document = {"by_id": {f"{number:012}": record(number) for number in range(count)},
                "list": [record(number) for number in range(count)]}
    return text_of(document), count


def in_large_document(size, *command):
    """@ in the command is the index of the middle record."""
    text, count = large_document(size)
    return Side(lambda connection: connection.call("JSON.SET", "doc", "$", text),
                [word.replace("@", str(count // 2)) for word in command], count)


def string_cases(name, text):
    strings, documents = repeated(KEYS, "SET", KEY, text), repeated(KEYS, "JSON.SET", KEY, "$", text)
    requests = min(REQUESTS, 160_000_000 // len(text))
    yield Case(f"JSON.GET of {name}, against GET", Side(strings, ["GET", KEY]),
               Side(documents, ["JSON.GET", KEY]), requests)
    yield Case(f"JSON.SET of {name}, against SET", Side(strings, ["SET", KEY, text]),
               Side(documents, ["JSON.SET", KEY, "$", text]), requests // 2)
    if text == RECORDS:
        yield Case(f"One field of {name}, against GET", Side(strings, ["GET", KEY]),
                   Side(documents, ["JSON.GET", KEY, "$.users[5].name"]), requests)


def size_cases():
    for name, command in (("JSON.GET of a member's field", ["JSON.GET", "doc", "$.by_id.#.name"]),
                          ("JSON.GET of an element's field", ["JSON.GET", "doc", "$.list[@].name"]),
                          ("JSON.NUMINCRBY of a member's field", ["JSON.NUMINCRBY", "doc", "$.by_id.#.visits", "1"]),
                          ("JSON.ARRAPPEND", ["JSON.ARRAPPEND", "doc", "$.list", "1"])):
        yield Case(f"{name}, 10 MB against 100 KB", in_large_document(100_000, *command),
                   in_large_document(10_000_000, *command), REQUESTS // 4)


def filter_cases():
    strings, value = repeated(KEYS, "SET", KEY, "v" * 16), "v" * 16

    def load_filter(connection):
        connection.call("BF.RESERVE", "seen", 0.01, 1_000_000)
        connection.call("EVAL", repeating.REPEAT, 0, 500_000, "BF.ADD", "seen", "item:#")

    yield Case("BF.ADD, against SET", Side(strings, ["SET", KEY, value]),
               Side(load_filter, ["BF.ADD", "seen", "item:#"], 1_000_000))
    yield Case("BF.EXISTS, against GET", Side(strings, ["GET", KEY]),
               Side(load_filter, ["BF.EXISTS", "seen", "item:#"], 1_000_000))
    yield Case("TOPK.ADD, against SET", Side(strings, ["SET", KEY, value]),
               Side(repeated(1, "TOPK.RESERVE", "top", "10"), ["TOPK.ADD", "top", "item:#"]))
    yield Case("TDIGEST.ADD, against SET", Side(strings, ["SET", KEY, value]),
               Side(repeated(1, "TDIGEST.CREATE", "times"), ["TDIGEST.ADD", "times", "#.25"]))


def counter(count):
    """A regular counter with a sample every second. Timestamps have 13 digits."""
    def load(connection):
        for start in range(0, count, 50_000):
            connection.call("EVAL", "for i = ARGV[1], ARGV[2] - 1 do "
                            "redis.call('TS.ADD', 'counter', 1e12 + i * 1000, i) end",
                            0, start, min(count, start + 50_000))
    return load


def series_cases():
    strings, value = repeated(KEYS, "SET", KEY, "v" * 16), "v" * 16
    yield Case("TS.ADD, against SET", Side(strings, ["SET", KEY, value]),
               Side(repeated(KEYS, "TS.CREATE", KEY, "DUPLICATE_POLICY", "LAST"), ["TS.ADD", KEY, "*", "0.#"]))
    middle = [Side(counter(count), ["TS.RANGE", "counter", *(str(10 ** 12 + (count // 2 + offset) * 1000)
                                                             for offset in (0, 99))]) for count in (10_000, 10_000_000)]
    yield Case("TS.RANGE of 100 samples, among 10 million against 10,000", *middle, REQUESTS // 16)


def all_cases():
    for name, text in DOCUMENTS.items():
        yield from string_cases(name, text)
    yield from size_cases()
    yield from filter_cases()
    yield from series_cases()


def reload(cluster, load):
    with cluster.nodes[0].connect() as connection:
        connection.call("FLUSHALL")
        load(connection)
    cluster.await_true(lambda: cluster.nodes[0].info("memory")["lazyfree_pending_objects"] == "0",
                       30, "the flushed data is not freed")


def cpu_us(cluster, side, requests):
    reload(cluster, side.load)
    command = [word.replace("#", "__rand_int__") for word in side.command]
    misses = cluster.nodes[0].info("stats")["keyspace_misses"]
    cpu = repeating.cpu_us(cluster, command, requests, side.numbers)
    expect("keyspace_misses", cluster.nodes[0].info("stats")["keyspace_misses"], misses)
    return cpu


def ratio_row(name, figures, ratio, part="modules"):
    """One row of texts."""
    row = [name, *figures, f"{ratio:.2f}"]
    print(f"{part}: " + "  ".join(row), flush=True)
    return row


def without_baseline(name, figure, unit, part="modules"):
    """One row of texts. `unit` formats the figure."""
    print(f"{part}: {name}  {unit.format(figure)}", flush=True)
    return [name, "", unit.format(figure), ""]


def cpu_row(options, cluster, case):
    pairs = [[cpu_us(cluster, side, case.requests) for side in (case.baseline, case.measured)]
             for _ in range(options.pairs)]
    figures = [f"{Summary(column).median:.2f} µs" for column in zip(*pairs)]
    return ratio_row(case.name, figures, Summary([b / a for a, b in pairs]).median)


def start_node(options):
    return servers.start_hamok(options.server, 1, [*options.directive, "--raft-snapshot-replay-time", "0"])


def data_bytes(cluster):
    node = cluster.nodes[0]
    cluster.await_true(lambda: node.info("persistence")["rdb_bgsave_in_progress"] == "0", 60, "a snapshot does not end")
    memory = node.info("memory")
    return int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"])


def bytes_per_key(options, count, *command):
    """On a new node, because flushed values are freed only gradually."""
    cluster = start_node(options)
    try:
        time.sleep(0.5)  # Just after the start, the log's buffer may still count as data.
        before = data_bytes(cluster)
        with cluster.nodes[0].connect() as connection:
            repeated(count, *command)(connection)
        expect("DBSIZE", cluster.nodes[0].ask("DBSIZE"), count)
        # A large string is not counted while it shares its memory with the log.
        cluster.await_true(lambda: data_bytes(cluster) - before >= count * len(command[-1]), 30,
                           "the values are not counted")
        return (data_bytes(cluster) - before) / count
    finally:
        cluster.stop()


def memory_rows(options):
    for name, text in {**DOCUMENTS, "10 MB of records": large_document(10_000_000)[0]}.items():
        if not options.cases.search(f"Memory of {name}"):
            continue
        count = min(100_000, MEMORY_BYTES // len(text))
        sizes = [bytes_per_key(options, count, "SET", KEY, text),
                 bytes_per_key(options, count, "JSON.SET", KEY, "$", text)]
        yield ratio_row(f"Memory of {name}, against a string", [f"{size:,.0f} bytes" for size in sizes],
                        sizes[1] / sizes[0])


def small_value_rows(options):
    """The sizes include the key."""
    full_top_k = "redis.call('TOPK.RESERVE', KEYS[1], 10) for i = 1, 10 do redis.call('TOPK.ADD', KEYS[1], i) end"
    ten_samples = "for i = 1, 10 do redis.call('TS.ADD', KEYS[1], 1e12 + i * 1000, i) end"
    for name, command in (("a default Bloom filter", ["BF.ADD", KEY, "item"]),
                          ("a full top-k of 10", ["EVAL", full_top_k, "1", KEY]),
                          ("an empty t-digest", ["TDIGEST.CREATE", KEY]),
                          ("a time series of 10 samples", ["EVAL", ten_samples, "1", KEY])):
        if options.cases.search(f"Memory of {name}"):
            size = bytes_per_key(options, 100_000, *command)
            yield without_baseline(f"Memory of {name}", size, "{:,.0f} bytes")


def sample_rows(options):
    name, count = "Memory of a sample of a regular counter", 1_000_000
    if not options.cases.search(name):
        return
    cluster = start_node(options)
    try:
        with cluster.nodes[0].connect() as connection:
            counter(count)(connection)
            size = connection.call("MEMORY", "USAGE", "counter", "SAMPLES", 0) / count
    finally:
        cluster.stop()
    yield without_baseline(name, size, "{:.2f} bytes")


def measure_modules(options, report):
    rows = [*memory_rows(options), *small_value_rows(options), *sample_rows(options)]
    cluster = start_node(options)
    try:
        for case in (case for case in all_cases() if options.cases.search(case.name)):
            try:
                rows.append(cpu_row(options, cluster, case))
            except FAILURES as error:
                report.void(f"modules, {case.name}: {error!r}")
    finally:
        cluster.stop()
    report.table(f"JSON, filters, sketches and time series, P = {repeating.PIPELINE}, one node",
                 ["case", "baseline", "measured", "ratio"], rows)
