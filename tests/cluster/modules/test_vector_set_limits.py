"""A slow VSIM, or many in one transaction or script, cause no election, and ordinary ones succeed."""
import random
import struct
import time

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.memory_limits import pipeline
from harness.sentinels import fields
from harness.waits import await_fact

COUNT = 2000
QUERY = ("VSIM", "set", "ELE", "e7")
LISTED = (*QUERY, "TRUTH", "FILTER", ".doc in [" + ",".join(f'"d{n + COUNT - 1}"' for n in range(100_000)) + "]")
TIMEOUT = "-Timeout limit was reached"
SCRIPT = """redis.call('INCR', 'written')
local reply
for i = 1, KEYS[1] do reply = redis.call(unpack(ARGV)) end
return reply"""


def chain(terms):
    """Only e7 passes."""
    return *QUERY, "TRUTH", "FILTER", " or ".join([".doc == 'd7'"] * terms)


def connect(node):
    client, generator = Connection(node), random.Random(1)
    for start in range(0, COUNT, 500):
        pipeline(client, [("VADD", "set", "FP32", struct.pack("16f", *(generator.gauss(0, 1) for _ in range(16))),
                           f"e{n}", "M", 4, "EF", 10, "SETATTR", f'{{"doc":"d{n}"}}')
                          for n in range(start, start + 500)])
    return client


def transaction(client, commands):
    """The reads come before a write, so the nodes must know that their replies fit."""
    *replies, written = pipeline(client, [("MULTI",), *commands, ("INCR", "written"), ("EXEC",)])[-1]
    check(isinstance(written, int), f"the write runs: {written}")
    return replies


def term(node):
    with Connection(node) as client:
        return int(client.info("raft_current_term"))


@pytest.mark.smoke
def test_the_time_limit_stops_only_slow_queries():
    with nodes.Cluster(build.SERVER, 1, ["--enabled-modules", "all"]) as (node,):
        client = connect(node)
        expect(client.ask("CONFIG SET search-timeout 0"), "+OK", "a busy machine must not fail the next queries")
        expect(client.do(*LISTED), [f"e{COUNT - 1}"], "a long list")
        expect(client.do("EVAL", SCRIPT, 1, 1, *LISTED), [f"e{COUNT - 1}"], "a long list in the log")
        expect(len(client.do(*QUERY, "COUNT", 10 ** 9, "EF", 10 ** 6)), COUNT, "all elements")

        expect(client.ask("CONFIG SET search-timeout 1"), "+OK", "a short limit")
        client.do("VADD", "wide", "VALUES", 1, 1, "e", "SETATTR", '{"text":"%s","n":1}' % ("x" * 10 ** 7))
        for query in (chain(20000), (*QUERY, *chain(20000)[-2:] * 20), ("VSIM", "wide", "ELE", "e", "FILTER", ".n")):
            for reply in (client.do(*query), *transaction(client, [query])):
                check(str(reply).startswith(TIMEOUT), f"{query[:2]} times out: {reply}")
        reply = client.do("EVALSHA_RO", client.do("SCRIPT", "LOAD", "return redis.call(unpack(ARGV))"), 0,
                          *chain(20000))
        check(str(reply).startswith(TIMEOUT), f"in a script that only reads: {reply}")
        expect(client.do("EVAL", SCRIPT, 1, 1, *chain(100)), ["e7"], "a script that has written is not cut short")


@pytest.mark.cluster(nodes=3)
def test_a_transaction_uses_the_graph(cluster):
    """So narrow a search misses some neighbors, which a scan would find."""
    client = connect(nodes.leader(cluster))
    await_fact(lambda: client.info("search_unlinked_vectors") == "0", "the set is linked")
    queries = [("VSIM", "set", "ELE", f"e{n}", "COUNT", 3, "EF", 1) for n in range(500)]
    alone = pipeline(client, queries)
    check(alone != pipeline(client, [(*query, "TRUTH") for query in queries]), "the graph is not exact")
    expect(transaction(client, queries), alone, "the results in a transaction")
    expect(len(fields(client.ask("RAFT VERIFY"))["agree"]), 3, "the nodes that agree")


@pytest.mark.long
@pytest.mark.parametrize("unit", ["transaction", "script", "timeouts"])
@pytest.mark.cluster(nodes=3)
def test_a_long_unit_causes_no_election(cluster, unit):
    """Peers wait for a busy leader for 5 s, unless it reports progress."""
    leader = nodes.leader(cluster)
    client = connect(leader)
    nodes.set_election_timeout(cluster, 1000)
    before = term(leader)
    if unit == "timeouts":
        slow = "1**" * 900 + "1+" * 200_000 + ".doc"  # With a lower COUNT, few elements would be tested.
        replies = transaction(client, [(*QUERY, "COUNT", COUNT, "TRUTH", "FILTER", slow)] * 50)
        check(all(str(reply).startswith(TIMEOUT) for reply in replies), "all fail")
        check("share one limit" in replies[-1], f"the last ones do not begin: {replies[-1]}")
    else:
        expect(client.ask("CONFIG SET search-timeout 0"), "+OK", "no query times out")
        terms, seconds = 10, 0
        while seconds < 8 and terms < 20000:
            query, began = chain(terms), time.monotonic()
            if unit == "transaction":
                replies = pipeline(client, [("MULTI",), ("SET", "written", 1), *[query] * 500, ("EXEC",)])[-1]
                expect(replies, ["+OK", *[["e7"]] * 500], "all succeed")
            else:
                expect(client.do("EVAL", SCRIPT, 1, 500, *query), ["e7"], "it succeeds")
            seconds = time.monotonic() - began
            terms = int(terms * min(10 / seconds, 20))
    nodes.await_ok(leader, "SET served yes")
    expect(term(leader), before, "the term")
    expect(len(fields(client.ask("RAFT VERIFY"))["agree"]), 3, "the nodes that agree")
