"""CPU time, memory and pauses of search indexes, on one node.

The query engine is in no package, so the baselines are other commands of Hamok, or figures recorded from Redis 8."""
import contextlib
import itertools
import random
import struct
import time

import modules
import operations
import repeating
import servers
from figures import FAILURES, Summary, expect

DOCUMENTS = 100_000
SMALL = 100_000  # also the most documents that are written per run, or that have a vector
BATCH = repeating.CLIENTS * repeating.PIPELINE
RESULTS = 10
QUERIES = 32_000
WORDS, VOCABULARY = 100, 50_000
DIMENSION, VECTOR_QUERIES = 768, 20
HYBRID_DOCUMENTS, HYBRID_QUERIES = 10_000, 100
PATIENCE_S = 300

FIVE_FIELDS = "group TAG color TAG city TAG price NUMERIC created NUMERIC"
TEXT = "body TEXT"
VECTOR = f"v VECTOR FLAT 6 TYPE FLOAT32 DIM {DIMENSION} DISTANCE_METRIC COSINE"
REDIS_BYTES = {FIVE_FIELDS: 320, TEXT: 1770}  # per document


# --- data ----------------------------------------------------------------------------------------

def key(number):
    return f"doc:{number:012}"


def records(count, seed=1):
    """Each group has RESULTS documents, which are far apart."""
    generator = random.Random(seed)
    for number in range(count):
        yield ("HSET", key(number), "group", f"{(number + seed) % (count // RESULTS):012}",
               "color", f"color{generator.randrange(20)}", "city", f"city{generator.randrange(1000)}",
               "price", generator.randrange(100_000) / 100, "created", 1_700_000_000 + number + seed)


def groups(count):
    """The same groups as sets, which a program without an index would keep."""
    for group in range(count // RESULTS):
        yield "SADD", f"group:{group:012}", *map(key, range(group, count, count // RESULTS))


def texts(count):
    """The words have a Zipf distribution."""
    generator = random.Random(1)
    words = ["".join(generator.choices("aeioubcdfglmnprst", k=generator.randint(3, 9))) for _ in range(VOCABULARY)]
    weights = list(itertools.accumulate(1 / rank for rank in range(1, VOCABULARY + 1)))
    for number in range(count):
        yield "HSET", key(number), "body", " ".join(generator.choices(words, cum_weights=weights, k=WORDS))


def vectors(count):
    """Overlapping parts of one list of random numbers."""
    generator = random.Random(1)
    numbers = b"".join(struct.pack("<f", generator.uniform(-1, 1)) for _ in range(count + DIMENSION))
    for number in range(count):
        yield "HSET", key(number), "v", numbers[4 * number:4 * (number + DIMENSION)]


# --- nodes ---------------------------------------------------------------------------------------

@contextlib.contextmanager
def running(options, commands=(), server=None):
    """Yields a new node as a cluster, after the commands."""
    cluster = servers.start_hamok(server or options.server, 1, [*options.directive, "--raft-snapshot-replay-time", "0"])
    try:
        with cluster.nodes[0].connect() as connection:
            connection.load(commands, BATCH)
        yield cluster
    finally:
        cluster.stop()


def create_index(cluster, fields):
    cluster.nodes[0].ask("FT.CREATE", "index", "PREFIX", 1, "doc:", "SCHEMA", *fields.split())


def await_index(cluster, count):
    """A query waits for the scan and the backlog."""
    with cluster.nodes[0].connect(PATIENCE_S) as connection:
        reply = connection.call("FT.SEARCH", "index", "*", "LIMIT", 0, 0)
    expect("the number of documents", reply[0], count)


def row(name, pairs, unit):
    """`pairs`: the baseline and the measured figure of each run. `unit` formats one of them."""
    figures = [unit.format(Summary(column).median) for column in zip(*pairs)]
    return modules.ratio_row(name, figures, Summary([b / a for a, b in pairs]).median, "search")


# --- writes --------------------------------------------------------------------------------------

def write_us(options, batches, fields=None, server=None):
    """The CPU time per HSET of new keys, and then of the same keys with other values. It includes their indexing."""
    with running(options, server=server) as cluster, cluster.nodes[0].connect() as connection:
        if fields:
            create_index(cluster, fields)
        times = []
        for commands in batches:
            before = cluster.cpu_s()
            connection.load(commands, BATCH)
            if fields:
                await_index(cluster, len(commands))
            times.append((cluster.cpu_s() - before) * 1e6 / len(commands))
        return times


def write_rows(options):
    batches = [list(records(min(options.documents, SMALL), seed)) for seed in (1, 2)]
    if options.beside:
        pairs = [[sum(write_us(options, batches, server=server)) / 2 for server in (options.beside, options.server)]
                 for _ in range(options.pairs)]
        yield row("HSET without an index, against the other build", pairs, "{:.2f} µs")
    runs = [[write_us(options, batches, fields) for fields in (None, FIVE_FIELDS)] for _ in range(options.pairs)]
    for step, name in enumerate(("a new key", "new values")):
        yield row(f"HSET of {name} with five indexed fields, against no index",
                  [(plain[step], indexed[step]) for plain, indexed in runs], "{:.2f} µs")


# --- queries, memory and restarts ----------------------------------------------------------------

def command_us(cluster, command, numbers):
    return repeating.cpu_us(cluster, command.split(), QUERIES, numbers)


def tag_query_row(options, cluster, count):
    expect("the results", cluster.nodes[0].ask("FT.SEARCH", "index", f"@group:{{{1:012}}}")[0], RESULTS)
    pairs = [(command_us(cluster, "SMEMBERS group:__rand_int__", count // RESULTS)
              + RESULTS * command_us(cluster, "HGETALL doc:__rand_int__", count),
              command_us(cluster, "FT.SEARCH index @group:{__rand_int__}", count // RESULTS))
             for _ in range(options.pairs)]
    return row(f"Tag query among {count:,} documents, against SMEMBERS and ten HGETALLs", pairs, "{:.1f} µs")


def longest_pause_ms(cluster, fields):
    """Builds the index while a client reads. A read counts with at most the node's CPU time in that period. On a busy
    machine the result is still too high, because the node goes on indexing while the client waits for a core."""
    node, longest_s = cluster.nodes[0], 0
    with node.connect() as connection:
        create_index(cluster, fields)
        deadline_s = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline_s:
            wall_s, cpu_s = time.monotonic(), node.cpu_s()
            reply = connection.call("INFO", "search")
            longest_s = max(longest_s, min(node.cpu_s() - cpu_s, time.monotonic() - wall_s))
            if b"search_indexes_scanning:0\r\n" in reply:
                return longest_s * 1000
    raise TimeoutError("the index is not built")


def building_rows(cluster, name, fields, count):
    """Creates the index of a node that has the documents."""
    before, cpu_s = modules.data_bytes(cluster), cluster.cpu_s()
    pause_ms = longest_pause_ms(cluster, fields)
    await_index(cluster, count)
    print(f"search: indexing {name} took {(cluster.cpu_s() - cpu_s) * 1e6 / count:.1f} µs per document", flush=True)
    size = (modules.data_bytes(cluster) - before) / count
    baseline, against = (REDIS_BYTES[fields], "Redis 8.0") if fields in REDIS_BYTES else (4 * DIMENSION, "its elements")
    yield row(f"Memory for {name}, {count:,} documents, against {against}", [(baseline, size)], "{:,.0f} bytes")
    yield modules.without_baseline(f"Longest pause while indexing {name}, {count:,} documents", pause_ms,
                                   "{:.1f} ms", "search")


def restart_row(options, cluster, count):
    node, keys = cluster.nodes[0], cluster.nodes[0].ask("DBSIZE")
    pairs = []
    for _ in range(options.pairs):
        node.ask("FT.DROPINDEX", "index")
        node.ask("RAFT", "SNAPSHOT")
        plain = operations.restart_s(cluster, keys)
        create_index(cluster, FIVE_FIELDS)
        node.ask("RAFT", "SNAPSHOT")
        pairs.append((plain, operations.restart_s(cluster, keys)))
    await_index(cluster, count)
    return row(f"Start-up with an index of {count:,} documents, against no index", pairs, "{:.2f} s")


def record_rows(options):
    for count in sorted({min(options.documents, SMALL), options.documents}):
        with running(options, itertools.chain(records(count), groups(count))) as cluster:
            yield from building_rows(cluster, "five fields", FIVE_FIELDS, count)
            yield tag_query_row(options, cluster, count)
            if count == options.documents:
                yield restart_row(options, cluster, count)


def text_rows(options):
    for count in sorted({min(options.documents, SMALL), options.documents}):
        with running(options, texts(count)) as cluster:
            yield from building_rows(cluster, f"a text of {WORDS} words", TEXT, count)


def nearest_ms(cluster, probes):
    before = cluster.cpu_s()
    with cluster.nodes[0].connect() as connection:
        for _, name, _, vector in probes:
            reply = connection.call("FT.SEARCH", "index", f"*=>[KNN {RESULTS} @v $v]", "NOCONTENT",
                                    "PARAMS", 2, "v", vector, "DIALECT", 2)
            expect("the nearest key", reply[1], name.encode())
    return (cluster.cpu_s() - before) * 1000 / len(probes)


def vector_rows(options):
    count = min(options.documents, SMALL)
    with running(options, vectors(count)) as cluster:
        yield from building_rows(cluster, f"a vector of {DIMENSION} floats", VECTOR, count)
        probes = list(itertools.islice(vectors(count), VECTOR_QUERIES))
        time_ms = Summary([nearest_ms(cluster, probes) for _ in range(options.pairs)]).median
    yield modules.without_baseline(f"The exact ten nearest of {count:,} such vectors", time_ms,
                                   "{:.1f} ms", "search")


def query_ms(cluster, queries):
    before = cluster.cpu_s()
    with cluster.nodes[0].connect() as connection:
        for query in queries:
            connection.call(*query)
    return (cluster.cpu_s() - before) * 1000 / len(queries)


def hybrid_rows(options):
    """Each query has three words and the vector of a document."""
    count = min(options.documents, HYBRID_DOCUMENTS)
    documents = [text + vector[2:] for text, vector in zip(texts(count), vectors(count))]
    words, nearest, hybrid = [], [], []
    for _, _, _, body, _, vector in documents[:HYBRID_QUERIES]:
        text, parameters = "|".join(body.split()[:3]), ("PARAMS", 2, "v", vector)
        words.append(("FT.SEARCH", "index", text, "NOCONTENT", "WITHSCORES", "LIMIT", 0, 2 * RESULTS, "DIALECT", 2))
        nearest.append(("FT.SEARCH", "index", f"*=>[KNN {RESULTS} @v $v]", "NOCONTENT", *parameters, "DIALECT", 2))
        hybrid.append(("FT.HYBRID", "index", "SEARCH", text, "VSIM", "@v", "$v", *parameters))
    with running(options, documents) as cluster:
        create_index(cluster, f"{TEXT} {VECTOR}")
        await_index(cluster, count)
        pairs = [(query_ms(cluster, words) + query_ms(cluster, nearest), query_ms(cluster, hybrid))
                 for _ in range(options.pairs)]
    yield row(f"FT.HYBRID among {count:,} documents, against its two halves", pairs, "{:.2f} ms")


CASES = {"writes": write_rows, "records": record_rows, "texts": text_rows, "vectors": vector_rows,
         "hybrid": hybrid_rows}


def measure_search(options, report):
    rows = []
    for name in filter(options.cases.search, CASES):
        try:
            rows.extend(CASES[name](options))
        except FAILURES as error:
            report.void(f"search, {name}: {error!r}")
    report.table("Search, one node", ["case", "baseline", "measured", "ratio"], rows)
