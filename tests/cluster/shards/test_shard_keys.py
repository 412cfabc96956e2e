"""What a migration of slots means for the users of their keys: WATCH, client-side caches and Redis replicas.
tests/unit/shards/test_slot_transfer.c covers the values and their times."""
import pytest

from harness import build, nodes, shards
from harness.checks import expect
from harness.connection import Connection
from harness.replicas import Replica, check_same_data, info
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

MOVING = (0, 8191)
HERE, THERE = shards.tag_in(8192, 16383), shards.tag_in(*MOVING)


@pytest.fixture
def groups():
    with shards.Shards(build.SERVER, [3, 1]) as started:
        nodes.avoid_elections(started[0])
        yield started


def follower_of(group):
    leader = group.leader()
    return next(node for node in group if node is not leader)


def watcher(node, key):
    client = Connection(node)
    expect(client.do("WATCH", key), "+OK", f"WATCH {key}")
    return client


def execute(client, *command):
    client.do("MULTI")
    client.do(*command)
    return client.do("EXEC")


@pytest.mark.smoke
def test_watch(groups):
    source, target = groups
    node = follower_of(source)
    source.do("SET", THERE + "present", 1)
    unrelated, present, absent, returned = (
        watcher(node, key) for key in (HERE + "k", THERE + "present", THERE + "absent", THERE + "absent"))
    shards.migrate(source, target, MOVING)
    expect(execute(unrelated, "SET", HERE + "k", 1), ["+OK"], "a watched key whose slot stays")
    expect(execute(present, "SET", HERE + "k", 2), None, "a watched key that has moved")
    expect(execute(absent, "PING"), None, "an absent key whose slot has moved")
    target.do("SET", THERE + "absent", 1)
    target.do("DEL", THERE + "absent", THERE + "present")
    shards.migrate(target, source, MOVING)
    shards.await_agreement([source, target])
    expect(execute(returned, "SET", THERE + "absent", 2), None, "an absent key whose slot was away meanwhile")


class Cache:
    """A client with tracking, and the connection that receives its invalidations."""

    def __init__(self, node, *options):
        self.listener, self.client = Connection(node), Connection(node)
        redirect = self.listener.do("CLIENT", "ID")
        self.listener.do("SUBSCRIBE", "__redis__:invalidate")
        expect(self.client.do("CLIENT", "TRACKING", "ON", "REDIRECT", redirect, *options), "+OK", "tracking")

    def invalidated_until(self, last):
        """The keys up to this one. None stands for all keys."""
        keys = []
        while last not in keys:
            keys += self.listener.read()[2] or [None]
        return keys


def test_tracking(groups):
    source, target = groups
    node = follower_of(source)
    moving = [f"{shards.tag_in(first, first + 99)}k" for first in (0, 4000, 8000)]
    for key in moving[:2]:
        source.do("SET", key, 1)
    reader = Cache(node)
    for key in [*moving, HERE + "k", HERE + "end"]:
        reader.client.do("GET", key)
    broadcast = Cache(node, "BCAST")  # The node has applied the writes by now.
    shards.migrate(source, target, MOVING)
    expect(sorted(broadcast.invalidated_until(None)[:-1]), sorted(moving[:2]), "BCAST: the keys, then all at once")
    source.do("SET", HERE + "end", 1)
    expect(sorted(reader.invalidated_until(HERE + "end")), sorted([*moving, HERE + "end"]),
           "the tracked keys of these slots are invalid, absent ones too")
    shards.migrate(target, source, MOVING)


def fill(group):
    client = Connection(group.leader())
    lines = ["SET a{} v EX 1000", "SET b{} 5 EXAT 4000000000", "RPUSH c{} a b", "SADD d{} 1 2", "ZADD e{} 0.5 m",
             "HSET f{} f v", "XADD g{} 1-1 f v", "XGROUP CREATE g{} g 0"]
    for number in range(8):
        for line in lines:
            client.ask(line.format(number))


def test_replicas(groups):
    source, target = groups
    with Replica(source.leader()) as of_source, Replica(target.leader()) as of_target:
        pairs = ((source.leader(), of_source), (target.leader(), of_target))
        for _, replica in pairs:
            await_fact(replica.is_linked, "the replica is linked")
        fill(source)
        keys = source.do("DBSIZE")
        shards.migrate(source, target, MOVING)
        for node, replica in pairs:
            check_same_data(node, replica, "after a migration")
            expect(info(Connection(node), "stats")["sync_full"], "1", "no second full sync")
        sizes = [replica.connection.do("DBSIZE") for _, replica in pairs]
        expect((sum(sizes), min(sizes) > 20), (keys, True), "each key is on one replica")
