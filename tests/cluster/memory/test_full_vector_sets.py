"""Vector sets stay within a node's memory limit, although the node frees and links their vectors later."""
import os

import pytest

from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection
from harness.memory_limits import exhaust, fill, is_refusal, limited, pipeline, restart
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers]

OPTIONS = ["--enabled-modules", "all"]
VECTOR = "struct.pack('<ff', math.random(), math.random()):rep(4096)"


def addition(key, name):
    """Of 32 KB. Each byte is below 64, so the floats are finite."""
    return ["VADD", key, "FP32", bytes(byte % 64 for byte in os.urandom(64)) * 512, name, "NOQUANT", "EF", 16]


def await_links(client, key):
    await_fact(lambda: not str(client.do("VLINKS", key, client.do("VRANDMEMBER", key))).startswith("-"), "it is linked")


@pytest.mark.smoke
def test_removals_make_room():
    with limited("rlimit", [96], *OPTIONS) as members:
        client = Connection(members[0])
        names = fill(client, lambda name: addition("k", name), 20)
        check(len(names) * 32768 > 30 * MB, f"{len(names)} vectors fit")
        await_links(client, "k")
        exhaust(client, "ballast")
        _, score = client.do("VSIM", "k", "ELE", names[0], "COUNT", 1, "WITHSCORES")  # Others may be as near.
        check(float(score) > 0.999, f"a full node answers: {score}")
        reply = client.do("VSIM", "k", "ELE", names[0], "FILTER", "1+" * 500000 + "1")
        check(is_refusal(reply), f"a long filter is refused: {reply}")
        expect(set(pipeline(client, [["VREM", "k", name] for name in names if name % 4])), {1}, "removals")
        await_fact(lambda: client.counted_memory() < 40 * MB, "the memory is freed")
        await_fact(lambda: client.do(*addition("k", "new")) == 1, "additions resume")


@pytest.mark.parametrize("kind", ["set", "FLAT", "HNSW"])
def test_removing_every_other_vector_makes_room(kind):
    def vector():
        return os.urandom(16384).translate(bytes(range(64)) * 4)
    with limited("rlimit", [96], *OPTIONS) as members:
        client = Connection(members[0])
        if kind == "set":
            names = fill(client, lambda name: ["VADD", "k", "FP32", vector(), name, "NOQUANT", "EF", 1000], 100)
            removals = [["VREM", "k", name] for name in names[::2]]
        else:
            client.ask(f"FT.CREATE i SCHEMA v VECTOR {kind} 6 TYPE FLOAT32 DIM 4096 DISTANCE_METRIC L2")
            names = range(800)
            pipeline(client, [["HSET", name, "v", vector()] for name in names])
            removals = [["DEL", name] for name in names[::2]]

        def size():
            if kind == "set":
                return client.ask("MEMORY USAGE k")
            client.ask("FT.SEARCH i * LIMIT 0 0")
            info = [str(word).lstrip("+") for word in client.ask("FT.INFO i")]
            return float(info[info.index("vector_index_sz_mb") + 1])
        before = size()
        expect(set(pipeline(client, removals)), {1}, "removals")
        await_fact(lambda: size() < before * 0.55, "the memory is freed")
        await_fact(lambda: client.do("SET", "new", "x" * MB) == "+OK", "writes are accepted")


def test_a_transaction_deletes_no_results_that_it_cannot_return():
    with limited("rlimit", [96], *OPTIONS) as members:
        client = Connection(members[0])
        attributes = os.urandom(100000)
        names = fill(client, lambda name: ["VADD", "k", "VALUES", 1, 1, name, "SETATTR", attributes], 10)

        def pop(*options):
            return pipeline(client, [["MULTI"], ["VSIM", "k", "ELE", 0, *options], ["VREM", "k", 1], ["EXEC"]])[-1]
        reply = pop("COUNT", len(names), "WITHATTRIBS")
        check(str(reply).startswith("-EXECABORT"), f"it is refused whole: {str(reply)[:200]}")
        found, removed = pop("COUNT", len(names))
        expect((len(found), removed), (len(names), 1), "the names alone fit")


@pytest.mark.long
@pytest.mark.parametrize("body", [
    "redis.call('VADD', 'k' .. i, 'VALUES', 1, 1, 'a')",
    "redis.call('VADD', 'tiny', 'VALUES', 1, 1, i, 'M', 4096)",
    f"redis.call('VADD', 'k', 'FP32', {VECTOR}, i, 'NOQUANT')",
    f"redis.call('VREM', 'k', i % 900) redis.call('VADD', 'l', 'FP32', {VECTOR}, i, 'NOQUANT')",
    "redis.call('VSETATTR', 'k', i % 900, string.rep('x', 500000))",
    "redis.call('COPY', 'small', 'k' .. i)",
    "redis.call('RESTORE', 'k' .. i, 0, redis.call('DUMP', 'small'))",
], ids=["tiny_sets", "most_links", "one_set", "moves", "attributes", "copy", "restore"])
def test_a_script_is_stopped(body):
    with limited("rlimit", [96], *OPTIONS) as members:
        client = Connection(members[0])
        expect(set(pipeline(client, [addition("k", name) for name in range(900)])), {1}, "the large set")
        pipeline(client, [["VADD", "small", "VALUES", 1, 1, name, "M", 128] for name in range(1000)])
        await_links(client, "k")
        reply = client.do("EVAL", f"for i = 1, 1000000 do {body} end", 0)
        check("OOM" in reply, f"it runs out of memory: {reply}")
        restart(members)


@pytest.mark.long
def test_sets_are_evicted():
    with limited("rlimit", [96], *OPTIONS, "--maxmemory", "24mb", "--maxmemory-policy", "allkeys-lru") as members:
        client = Connection(members[0])
        for key in range(200):
            expect(set(pipeline(client, [addition(key, name) for name in range(20)])), {1}, "every write is accepted")
        check(10 < client.do("DBSIZE") < 40, f"{client.do('DBSIZE')} sets remain")
