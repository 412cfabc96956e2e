"""A message does not overtake a write that its node has received on another connection."""
import socket

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.shards import Shards, tag_in

ROUNDS = 40
# The request that publishes a text, and the number of its replies.
PUBLISHERS = {
    "PUBLISH": (lambda text: request("PUBLISH", "news", text), 1),
    "SPUBLISH": (lambda text: request("SPUBLISH", "news", text), 1),
    "script": (lambda text: request("EVAL", "return redis.call('publish', 'news', ARGV[1])", 0, text), 1),
    "transaction": (lambda text: request("MULTI") + request("PUBLISH", "news", text) + request("EXEC"), 3),
}


def connect(address):
    client = Connection(address)
    client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    expect(client.ask("EXISTS none"), 0, "its first command")
    return client


def check_order(address, other, kind="PUBLISH", key="value"):
    """The writer and the publisher use `address`. The subscriber uses `other`, and reads the key there."""
    publish, replies = PUBLISHERS[kind]
    with connect(address) as writer, connect(address) as publisher, connect(other) as reader, \
            connect(other) as subscriber:
        publisher.socket.sendall(publish("first"))
        for _ in range(replies):
            publisher.read()
        subscriber.do("SSUBSCRIBE" if kind == "SPUBLISH" else "SUBSCRIBE", "news")
        for number in map(str, range(ROUNDS)):
            writer.send("SET", key, number)
            publisher.socket.sendall(publish(number))
            expect(subscriber.read()[-1], number, f"the message of {kind}")
            expect(reader.do("GET", key), number, f"the value after the message of {kind}")
            expect(writer.read(), "+OK", "SET")
            for _ in range(replies):
                publisher.read()


@pytest.mark.parametrize("count, arguments", [
    pytest.param(1, [], marks=pytest.mark.smoke), (1, ["--io-threads", "3"]),
    (3, []), (3, ["--io-threads", "3"]), (3, ["--raft-read-mode", "lease"]),
], ids=["single", "single-threads", "three", "three-threads", "three-lease"])
def test_subscriber_reads_the_earlier_write(count, arguments):
    with nodes.Cluster(build.SERVER, count, arguments, on_disk=True) as members:
        nodes.avoid_elections(members)
        leader = members.leader()
        with Connection(leader) as admin:
            check_order(leader, leader)
            expect(int(admin.info("raft_publish_direct")), 1 + ROUNDS, "the messages without a log entry")
        places = [(leader, leader)] if count == 1 else [(leader, members.follower()), (members.follower(), leader)]
        for address, other in places:
            for kind in PUBLISHERS:
                check_order(address, other, kind)


@pytest.mark.parametrize("arguments", [[], ["--io-threads", "3"]], ids=["no-threads", "threads"])
def test_publisher_that_never_waits(arguments):
    """Its socket is readable before the writer's is, so the order of a poll's results does not help."""
    with nodes.Cluster(build.SERVER, 1, arguments) as (node,), connect(node) as writer, connect(node) as publisher, \
            connect(node) as subscriber:
        subscriber.ask("CONFIG SET notify-keyspace-events K$")
        subscriber.ask("SUBSCRIBE __keyspace@0__:value")
        for _ in range(500):
            writer.send("SET", "value", "text")
            publisher.send("PUBLISH", "__keyspace@0__:value", "message")
        lead = 0
        for _ in range(1000):
            lead += 1 if subscriber.read()[-1] == "set" else -1
            check(lead >= 0, "each message follows the event of its write")


def test_write_to_another_shard():
    with Shards(build.SERVER, [1, 3], spread=True, standalone=True) as (first, second):
        for node in first[0], second.leader():
            for slot in 0, 16000:
                check_order(node.standalone, node.standalone, key=tag_in(slot, slot + 100))


@pytest.mark.parametrize("count, arguments", [(1, []), (1, ["--io-threads", "3"]), (3, [])],
                         ids=["single", "threads", "three"])
def test_publisher_that_closes_at_once(count, arguments):
    """Its command still waits in the query buffer when the connection ends."""
    with nodes.Cluster(build.SERVER, count, arguments) as members, connect(members[0]) as subscriber:
        subscriber.ask("SUBSCRIBE news")
        for node in members:
            for before in b"", request("CLIENT", "REPLY", "OFF"), request("PING"), request("SET", "key", 1):
                with connect(node) as publisher:
                    publisher.socket.sendall(before + request("PUBLISH", "news", "last"))
                expect(subscriber.read()[-1], "last", f"the message behind {before}")
