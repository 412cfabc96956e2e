"""A scan repeats no element while others are deleted, and its cursor is valid everywhere."""
import random

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

NAMES = [f"file-{number}" for number in range(3000)]
# The command that adds a name, the one that deletes it, and the scan.
KINDS = [(lambda name: ["SET", name, 1], ["DEL"], ["SCAN"]),
         (lambda name: ["SADD", "key", name], ["SREM", "key"], ["SSCAN", "key"]),
         (lambda name: ["HSET", "key", name, 1], ["HDEL", "key"], ["HSCAN", "key"]),
         (lambda name: ["ZADD", "key", 1, name], ["ZREM", "key"], ["ZSCAN", "key"])]


def scan_while_deleting(client, kind, run_page):
    """Returns the number of repeats."""
    add, delete, scan = kind
    client.ask("FLUSHALL")
    words = add(NAMES[0])
    client.do("EVAL", "for i = 0, 2999 do ARGV[KEYS[1] + 0] = 'file-' .. i redis.call(unpack(ARGV)) end",
              1, words.index(NAMES[0]) + 1, *words)
    chance, present, returned, cursor = random.Random(1), set(NAMES), [], None
    while cursor != "0":
        cursor, page = run_page(*scan, cursor or 0, "COUNT", 100)
        check(int(cursor) < 2 ** 31, f"{cursor} fits an int")
        returned += [name for name in page if name != "1"]
        victims = chance.sample(sorted(present), 10)
        present -= set(victims)
        expect(client.do(*delete, *victims), 10, "the deletion")
    expect(present - set(returned), set(), f"elements that {scan[0]} has hidden")
    return len(returned) - len(set(returned))


@pytest.mark.smoke
def test_no_repeats(cluster):
    node = cluster.follower()
    with Connection(node) as first, Connection(node) as second:
        chance = random.Random(1)
        for kind in KINDS:
            repeats = scan_while_deleting(first, kind, lambda *words: chance.choice([first, second]).do(*words))
            expect(repeats, 0, f"repeats of {kind[2][0]} through a pool")


def test_cursor_is_valid_everywhere(cluster):
    with Connection(cluster.follower()) as client, Connection(cluster.leader()) as other:
        def in_script(*words):
            return client.do("EVAL", "local page = redis.call(unpack(ARGV)) redis.call('SELECT', 1) "
                                     "redis.call('SET', 'page', cmsgpack.pack(page)) return page", 0, *words)

        def in_transaction(*words):
            for queued in (["MULTI"], ["PUBLISH", "channel", "message"], words):
                client.do(*queued)
            return client.ask("EXEC")[1]

        for kind, way in zip(KINDS, (other.do, in_script, in_transaction, other.do)):
            ways = [client.do] * 10 + [way] + [client.do] * 100
            scan_while_deleting(client, kind, lambda *words, ways=ways: ways.pop(0)(*words))
            check(nodes.equal_states(cluster), "the nodes have one state")


def test_replaced_key_hides_nothing(cluster):
    """The scan continues on a node that has loaded the new key from a snapshot."""
    follower, names = cluster.follower(), NAMES[:500]
    with Connection(cluster.leader()) as client:
        client.do("SADD", "key", *names)
        cursor, returned = client.ask("SSCAN key 0 COUNT 250")
        client.do("SADD", "new", *reversed(names))
        client.ask("RENAME new key")
        check(nodes.equal_states(cluster), "the nodes have one state")
        expect(follower.do("SAVE"), "+OK", "a snapshot")
    follower.kill()
    follower.start()
    nodes.wait_until_served(cluster)
    with Connection(follower) as client:
        while cursor != "0":
            cursor, page = client.do("SSCAN", "key", cursor, "COUNT", 100)
            returned += page
    expect(set(names) - set(returned), set(), "the members that the scan has missed")


@pytest.mark.no_sanitizers
def test_replaced_key_moves_to_another_shard():
    names = NAMES[:20]
    with shards.Shards(build.SERVER, [1, 1]) as (home, away):
        home.do("SADD", "key", *names)
        cursor, first = home.do("SSCAN", "key", 0)
        home.do("SADD", "{key}new", *reversed(names))
        home.do("RENAME", "{key}new", "key")
        shards.migrate(home, away, (shards.key_slot("key"),) * 2)
        cursor, second = away.do("SSCAN", "key", cursor, "COUNT", 100)
        expect((cursor, set(first + second)), ("0", set(names)), "the scan across the move")


def test_similar_keys_share_no_record(cluster):
    """The record of a paused scan passes to the scan of another key, which has the same names in reverse order.
    The keys differ in the same bits as the databases, which a weak hash would cancel."""
    names = NAMES[:20]
    with Connection(cluster.leader()) as client, Connection(cluster.leader()) as other:
        client.do("SELECT", 2)
        client.do("SADD", "k:0", *names)
        for db, key in ((1, "k:1"), (1, "k:3"), (3, "k:1"), (3, "k:3"), (4, "k:2"), (4, "k:6"), (0, "k:2"), (0, "k:6")):
            other.do("SELECT", db)
            other.do("SADD", key, *reversed(names))
            cursor, first = client.ask("SSCAN k:0 0")
            for _ in range(64):
                other.do("SSCAN", key, 0)
            cursor, second = client.do("SSCAN", "k:0", cursor)
            expect((cursor, sorted(first + second)), ("0", sorted(names)), f"the scan beside {key} in database {db}")


@pytest.mark.no_sanitizers
def test_slot_returns_to_an_old_record():
    slots = (shards.key_slot("key"),) * 2
    with shards.Shards(build.SERVER, [1, 1]) as (home, away):
        home.do("SADD", "key", *NAMES[:20])
        home.do("SSCAN", "key", 0)
        home.do("SREM", "key", NAMES[0])  # moves a name that this scan has returned
        home.do("SADD", "key", NAMES[0])
        shards.migrate(home, away, slots)
        cursor, first = away.do("SSCAN", "key", 0)
        shards.migrate(away, home, slots)
        cursor, second = home.do("SSCAN", "key", cursor)
        expect((cursor, sorted(first + second)), ("0", sorted(NAMES[:20])), "the scan across the move")


@pytest.mark.no_sanitizers
@pytest.mark.cluster(nodes=1)
def test_records_do_not_count_for_maxmemory(cluster):
    with Connection(cluster[0]) as client:
        client.do("MSET", *(word for number in range(14000) for word in (number, 1)))
        client.ask("SCAN 0 COUNT 14000")
        before = client.counted_memory()
        for _ in range(4):
            client.ask("SCAN 0 COUNT 13000")
        await_fact(lambda: client.counted_memory() < before + 500_000, "1 MB of records does not count")
