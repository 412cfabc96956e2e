"""Recall, CPU time and memory of vector graphs, beside a vector set (VADD, VSIM) of Redis 8 with equal M and EF."""
import itertools
import time

import modules
import search
import servers
from figures import Summary, expect

DIMENSIONS = [768, 128]
CLUSTERS, DIRECTIONS = 200, 24
QUERIES, RESULTS = 500, 10
LINKS, BUILD_WIDTH, WIDTHS = 16, 200, [10, 100]
FILTER_DIVISOR = 50
BATCH, PATIENCE_S = 500, 3600


def samples(count, dimension):
    """Like embeddings, they lie in clusters near a subspace of few dimensions."""
    import numpy  # Only this part needs it.
    generator = numpy.random.default_rng(1)

    def normal(*shape):
        return generator.standard_normal(shape, dtype="f4")
    points = normal(CLUSTERS, DIRECTIONS)[generator.integers(CLUSTERS, size=count)] + 0.8 * normal(count, DIRECTIONS)
    vectors = points @ normal(DIRECTIONS, dimension) + normal(count, dimension)
    return (vectors / numpy.linalg.norm(vectors, axis=1, keepdims=True)).astype("<f4")


class Hamok:
    def __init__(self, cluster):
        self.cluster, self.node, self.pause_ms = cluster, cluster.nodes[0], None

    def unlinked(self):
        return int(self.node.info("search")["search_unlinked_vectors"])

    def await_graph(self, count):
        search.await_index(self.cluster, count)
        self.cluster.await_true(lambda: time.sleep(0.2) or self.unlinked() == 0, PATIENCE_S, "vectors stay unlinked")

    def build(self, vectors):
        """Returns the bytes of the index. Loading the keys counts as CPU time, but not as memory."""
        with self.node.connect(PATIENCE_S) as connection:
            connection.load((("HSET", search.key(n), "v", vector.tobytes(), "part", n % FILTER_DIVISOR)
                             for n, vector in enumerate(vectors)), BATCH)
        before = modules.data_bytes(self.cluster)
        search.create_index(self.cluster, f"part TAG v VECTOR HNSW 10 TYPE FLOAT32 DIM {vectors.shape[1]} "
                                          f"DISTANCE_METRIC COSINE M {LINKS} EF_CONSTRUCTION {BUILD_WIDTH}")
        search.await_index(self.cluster, len(vectors))
        self.pause_ms = self.longest_pause_ms()
        self.await_graph(len(vectors))
        return modules.data_bytes(self.cluster) - before

    def longest_pause_ms(self):
        """Of reads during ten seconds of linking. See search.longest_pause_ms()."""
        longest_s, end_s = 0, time.monotonic() + 10
        with self.node.connect() as connection:
            while time.monotonic() < end_s:
                wall_s, cpu_s = time.monotonic(), self.node.cpu_s()
                connection.call("HGET", search.key(0), "part")
                longest_s = max(longest_s, min(self.node.cpu_s() - cpu_s, time.monotonic() - wall_s))
                time.sleep(0.005)
        return longest_s * 1000

    def restart_s(self, count):
        """From the start of the process until all but the unsaved vectors are linked."""
        self.node.ask("RAFT", "SNAPSHOT")
        self.node.kill()
        began_s = time.monotonic()
        self.node.start()
        self.cluster.await_ready(PATIENCE_S)
        search.await_index(self.cluster, count)
        self.cluster.await_true(lambda: self.unlinked() < count / 16, PATIENCE_S, "the graph is not restored")
        return time.monotonic() - began_s

    @staticmethod
    def query(vector, width, condition="*"):
        return ("FT.SEARCH", "index", f"{condition}=>[KNN {RESULTS} @v $v EF_RUNTIME {width}]", "NOCONTENT",
                "PARAMS", 2, "v", vector.tobytes(), "DIALECT", 2)


class Redis:
    def __init__(self, cluster):
        self.cluster, self.node = cluster, cluster.nodes[0]

    def build(self, vectors):
        before = int(self.node.info("memory")["used_memory"])
        with self.node.connect(PATIENCE_S) as connection:
            connection.load((("VADD", "set", "FP32", vector.tobytes(), search.key(n), "NOQUANT", "M", LINKS,
                              "EF", BUILD_WIDTH) for n, vector in enumerate(vectors)), BATCH)
        return int(self.node.info("memory")["used_memory"]) - before

    @staticmethod
    def query(vector, width):
        return "VSIM", "set", "FP32", vector.tobytes(), "COUNT", RESULTS, "EF", width, "NOTHREAD"


def true_neighbors(vectors, queries, step=1):
    rows = []
    for first in range(0, len(queries), 50):
        products = queries[first:first + 50] @ vectors[::step].T
        rows.extend(products.argpartition(-RESULTS)[:, -RESULTS:])
    return [{search.key(int(n) * step).encode() for n in row} for row in rows]


def run_queries(server, commands, truth):
    """Returns the recall, and the server's CPU time per query in µs."""
    with server.node.connect() as connection:
        before, replies = server.node.cpu_s(), []
        for first in range(0, len(commands), 10):
            connection.send(commands[first:first + 10])
            replies += [connection.receive() for _ in commands[first:first + 10]]
        cpu_us = (server.node.cpu_s() - before) * 1e6 / len(commands)
    expect("the failed queries", sum(not isinstance(reply, list) for reply in replies), 0)
    return sum(len(wanted & set(reply)) for wanted, reply in zip(truth, replies)) / RESULTS / len(truth), cpu_us


def compare_commands(options, pair, commands, truth):
    """Returns the recall and the median CPU time of each server."""
    runs = [[run_queries(server, own, truth) for server, own in zip(pair, commands)] for _ in range(options.pairs)]
    return [(own[0][0], Summary([cpu_us for _, cpu_us in own]).median) for own in zip(*runs)]


def ratio_row(name, figures, unit):
    return modules.ratio_row(name, [unit.format(figure) for figure in figures], figures[1] / figures[0], "vectors")


def grouped(rows: list[list[str]]) -> list[list[str]]:
    """Turns the prefix that rows share, up to ": ", into a row above them."""
    result = []
    for prefix, group in itertools.groupby(rows, lambda row: row[0].partition(": ")[0]):
        result.append([f"**{prefix}**", "", "", ""])
        result += ([name.partition(": ")[2], *figures] for name, *figures in group)
    return result


def recall_row(name, theirs, ours):
    return [name, "" if theirs is None else f"{theirs:.3f}", f"{ours:.3f}", ""]


def measure_size(options, pair, count, dimension):
    data = samples(count + QUERIES, dimension)
    queries, vectors, hamok = data[:QUERIES], data[QUERIES:], pair[1]
    size = f"{count:,} × {dimension}"
    memory = [server.build(vectors) / count for server in pair]
    yield ratio_row(f"{size}: CPU time per insertion", [server.node.cpu_s() * 1e6 / count for server in pair],
                    "{:,.0f} µs")
    yield ratio_row(f"{size}: memory per vector", memory, "{:,.0f} bytes")
    truth = true_neighbors(vectors, queries)
    for width in WIDTHS:
        commands = [[server.query(vector, width) for vector in queries] for server in pair]
        results = compare_commands(options, pair, commands, truth)
        yield recall_row(f"{size}: recall at EF {width}", results[0][0], results[1][0])
        yield ratio_row(f"{size}: CPU time per query at EF {width}", [us for _, us in results], "{:,.0f} µs")
    recall, cpu_us = run_queries(hamok, [hamok.query(vector, WIDTHS[0], "@part:{0}") for vector in queries],
                                 true_neighbors(vectors, queries, FILTER_DIVISOR))
    yield recall_row(f"{size}: recall with a filter that keeps 2 %, in {cpu_us:,.0f} µs", None, recall)
    yield modules.without_baseline(f"{size}: longest pause while linking", hamok.pause_ms, "{:.1f} ms", "vectors")
    yield [f"{size}: restart until the graph is in use", "", f"{hamok.restart_s(count):.1f} s", ""]


def measure_vectors(options, report):
    rows, count = [], options.documents
    for dimension in DIMENSIONS:
        redis = servers.start_redis(program=options.redis_8)
        try:
            with search.running(options) as hamok:
                rows.extend(measure_size(options, (Redis(redis), Hamok(hamok)), count, dimension))
        finally:
            redis.stop()
    report.block("vectors", "Vector graphs", ["Case", "Redis 8.8", "Hamok", "Ratio"], grouped(rows))
