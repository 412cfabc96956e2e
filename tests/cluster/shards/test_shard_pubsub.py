"""Pub/sub with several shards, on real processes: the relay of PUBLISH through leader failures, and sharded channels
whose slot moves. tests/unit/test_shard_pubsub.c covers lost messages and the limits.

usage: tests/cluster/shards/test_shard_pubsub.py SERVER
Ends with "N passed, N failed"."""
import os
import sys

from harness import nodes, shards
from harness.checks import check, expect
from harness.connection import Connection


def subscribe(node, command, name):
    connection = Connection(node)
    expect(connection.do(command, name), [command.lower(), name, 1], command)
    return connection


def publish(connection, texts):
    for text in texts:
        connection.send("PUBLISH", "news", text)
    return {connection.read() for _ in texts}


def receive(connection, count):
    return [connection.read()[-1] for _ in range(count)]


def numbers(first, count):
    return [str(number) for number in range(first, first + count)]


def try_relay(a, b, c):
    writer = Connection(nodes.follower(a))
    readers = [subscribe(nodes.follower(b), "SUBSCRIBE", "news"), subscribe(c[0], "PSUBSCRIBE", "n*")]

    texts = numbers(0, 5000) + ["x" * (6 << 20), "after the large one"]
    expect(publish(writer, texts), {0}, "PUBLISH counts its own shard only")
    for reader in readers:
        check(receive(reader, len(texts)) == texts, "all messages arrive in order")

    publish(writer, numbers(0, 500))
    b.kill_leader()
    publish(writer, numbers(500, 500))
    for reader in readers:
        expect(receive(reader, 1000), numbers(0, 1000), "the receiving leader dies")
    b.restart()

    a.kill_leader()
    expect(writer.do("SET", "written", "by the new leader"), "+OK", "a write after the election")
    publish(writer, ["new leader"])
    for reader in readers:
        expect(receive(reader, 1), ["new leader"], "the sending leader dies, and nothing is repeated")
    a.restart()


def try_sharded_channels(a, b):
    moving, staying = shards.tag_in(0, 99), shards.tag_in(100, 199)
    readers = [subscribe(node, "SSUBSCRIBE", moving) for node in a]
    expect(readers[0].do("SSUBSCRIBE", staying), ["ssubscribe", staying, 2], "a channel of another slot")
    shards.migrate(a, b, (0, 99))
    expect([reader.read() for reader in readers],
           [["sunsubscribe", moving, 1], ["sunsubscribe", moving, 0], ["sunsubscribe", moving, 0]],
           "every node ends the subscriptions")
    check(readers[0].do("GET", staying).startswith("-ERR Can't execute 'get'"), "one client is still subscribed")
    expect(readers[1].do("GET", staying), None, "the others have left the subscribed context")
    for words in (("SSUBSCRIBE", moving), ("SPUBLISH", moving, "x")):
        check(readers[1].do(*words).startswith(f"-MOVED {shards.key_slot(moving)} "), f"{words[0]} is redirected")

    reader = subscribe(nodes.follower(b), "SSUBSCRIBE", moving)
    expect(b.do("SPUBLISH", moving, "x"), 1, "SPUBLISH at the new owner")
    expect(reader.read(), ["smessage", moving, "x"], "its message")


def main():
    with shards.Shards(os.environ.get("HAMOK_SERVER") or sys.argv[1], [3, 3, 1]) as (a, b, c):
        try_relay(a, b, c)
        try_sharded_channels(a, b)
    return finish()


if __name__ == "__main__":
    sys.exit(main())
