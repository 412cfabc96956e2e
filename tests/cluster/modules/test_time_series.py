"""Compaction rules write keys that a command does not name, and queries by label name none at all."""
import threading

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import Stream
from harness.waits import await_fact

ONE_NODE = pytest.mark.cluster(nodes=1, arguments=["--enabled-modules", "all"])


def link(client, source="raw", destination="sums"):
    """The open bucket has the sum 5."""
    replies = [client.do(*words) for words in (
        ("TS.CREATE", source, "LABELS", "kind", "raw"), ("TS.CREATE", destination, "LABELS", "kind", "sums"),
        ("TS.CREATERULE", source, destination, "AGGREGATION", "sum", 10), ("TS.ADD", source, 1, 5))]
    expect(replies, ["+OK", "+OK", "+OK", 1], "a rule")
    return client


def expect_error(reply, part):
    check(str(reply).startswith("-") and part in reply, f"{reply} has {part}")


@pytest.mark.smoke
@ONE_NODE
def test_watch_caches_and_feeds_see_the_destination(cluster):
    writer, watcher, cache = link(Connection(cluster[0])), Connection(cluster[0]), Connection(cluster[0])
    expect(writer.ask("RAFT FEED CREATE feed MATCH sums MAXLEN 10"), "+OK", "a feed")
    cache_id = cache.ask("CLIENT ID")
    cache.ask("SUBSCRIBE __redis__:invalidate")
    for line in (f"CLIENT TRACKING ON REDIRECT {cache_id}", "TS.GET sums", "WATCH sums", "MULTI", "PING"):
        watcher.ask(line)
    writer.ask("TS.ADD raw 10 1")
    expect(watcher.ask("EXEC"), None, "the transaction")
    expect(cache.read()[-1], ["sums"], "the invalidated keys")
    expect([entry[1][-3:] for entry in writer.ask("XRANGE feed - +")], [["sums", "event", "ts.add:dest"]], "the feed")


@ONE_NODE
def test_a_user_needs_the_destination(cluster):
    admin, user = link(Connection(cluster[0])), Connection(cluster[0])
    admin.ask("ACL SETUSER u on nopass ~raw %R~sums +@timeseries +eval")
    user.ask("AUTH u x")
    for line in ("TS.ADD raw 10 1", "TS.INCRBY raw 1", "TS.DEL raw 1 1", "TS.DELETERULE raw sums"):
        expect_error(user.ask(line), "NOPERM")
    expect_error(user.ask("TS.MADD raw 10 1")[0], "NOPERM")
    expect_error(user.do("EVAL", "return redis.call('TS.ADD', 'raw', 10, 1)", 0), "NOPERM")
    expect(user.ask("TS.MGET LATEST FILTER kind=(raw,sums)"), [["raw", [], [1, "+5"]], ["sums", [], [0, "+5"]]], "reads")
    admin.ask("ACL SETUSER u ~sums")
    expect(user.ask("TS.ADD raw 10 1"), 10, "with the right")


def test_directives():
    arguments = ["--loadmodule", "redistimeseries.so", "RETENTION_POLICY", "50", "NUM_THREADS", "3",
                 "--ts-duplicate-policy", "LAST", "--ts-ignore-max-time-diff", "5", "--ts-ignore-max-val-diff", "1.5"]
    with nodes.Cluster(build.SERVER, 1, arguments) as (node,):
        client = Connection(node)
        expect([client.ask(f"TS.ADD k {sample}") for sample in ("100 1", "104 2", "105 9", "105 7")],
               [100, 100, 105, 105], "the times")
        expect_error(client.ask("TS.ADD k 54 1"), "older than retention")
        expect_error(client.ask("CONFIG SET ts-ignore-max-val-diff -1"), "from 0 on")
        expect_error(client.ask("CONFIG SET ts-compaction-policy max:1M:1h"), "TS.CREATERULE")


def add_samples(node, first, step, acknowledged, stop):
    with Connection(node) as client:
        for time in range(first, 10 ** 9, step):
            if stop.is_set():
                return
            acknowledged.append(client.do("TS.ADD", "raw", time, 1, "ON_DUPLICATE", "SUM"))


@pytest.mark.no_sanitizers
def test_leader_kill():
    """SUM would show a sample that was added twice. The writers overtake each other, so buckets are computed again."""
    with nodes.Cluster(build.SERVER, 3) as cluster:
        leader, stop, acknowledged = nodes.leader(cluster), threading.Event(), []
        others = [node for node in cluster if node is not leader]
        client = link(Connection(others[0]))
        writers = [threading.Thread(target=add_samples, args=(others[i % 2], 10 + i, 4, acknowledged, stop))
                   for i in range(4)]
        for writer in writers:
            writer.start()
        try:
            await_fact(lambda: len(acknowledged) > 100, "samples before")
            expect(Connection(leader).ask("SAVE"), "+OK", "a snapshot with an open bucket")
            leader.kill()
            count = len(acknowledged)
            await_fact(lambda: len(acknowledged) > count + 200, "samples afterwards")
        finally:
            stop.set()
            for writer in writers:
                writer.join()
        client.ask("TS.ADD raw 1000000000 0")
        leader.start()
        nodes.await_ok(leader, "SET served yes")
        sums = {}
        for time in sorted(acknowledged):
            sums[time // 10 * 10] = sums.get(time // 10 * 10, 0) + 1
        for node in cluster:
            reader = Connection(node)
            expect(reader.ask("TS.RANGE raw 10 999999999"), [[time, "+1"] for time in sorted(acknowledged)], "the source")
            expect(reader.ask("TS.RANGE sums 10 +"), [[time, f"+{n}"] for time, n in sums.items()], "the compaction")


@pytest.mark.no_sanitizers
def test_a_rule_moves_with_its_slot():
    slot = shards.key_slot("{a}")
    with shards.Shards(build.SERVER, [1, 1]) as (source, target):
        client = link(Connection(source[0]), "{a}raw", "{a}sums")
        for line in ("TS.QUERYINDEX kind=raw", "TS.MGET FILTER kind=raw", "TS.MRANGE - + FILTER kind=raw"):
            expect_error(client.ask(line), "several shards")
        replica = Stream(target[0])
        replid, offset = replica.full_sync()
        shards.migrate(source, target, (slot, slot))
        expect(target.do("TS.ADD", "{a}raw", 10, 1), 10, "a sample on the target")
        expect(target.do("TS.RANGE", "{a}sums", "-", "+"), [[0, "+5"]], "the bucket that was open")
        check(Stream(target[0]).psync(replid, offset + 1).startswith("+FULLRESYNC"), "a replica gets the rule by a file")


@pytest.mark.no_sanitizers
def test_a_rule_that_is_older_than_cluster_mode():
    slot = shards.key_slot("sums")
    with shards.Shards(build.SERVER, [1, 1], meet=False) as (source, target):
        client = Connection(source[0])
        expect(client.ask("CONFIG SET cluster-enabled no"), "+OK", "no slots")
        expect(link(client).ask("CONFIG SET cluster-enabled yes"), "+OK", "slots")
        shards.meet(target, source)
        expect(client.ask("TS.ADD raw 2 1"), 2, "both keys are still here")
        shards.migrate(source, target, (slot, slot))
        expect_error(client.ask("TS.ADD raw 10 1"), "TS.DELETERULE")
        expect([client.ask("TS.DELETERULE raw sums"), client.ask("TS.ADD raw 10 1")], ["+OK", 10], "the remedy")
