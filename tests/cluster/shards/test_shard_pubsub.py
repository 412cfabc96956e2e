"""Pub/sub with several shards, on real processes: the relay of PUBLISH through leader failures, and sharded channels
whose slot moves. tests/unit/shards/test_shard_pubsub.c covers lost messages and the limits."""
import shutil
import signal

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers


def subscribe(node, command, name):
    connection = Connection(node)
    expect(connection.do(command, name), [command.lower(), name, 1], command)
    return connection


def publish(connection, texts):
    connection.socket.sendall(b"".join(request("PUBLISH", "news", text) for text in texts))
    return {connection.read() for _ in texts}


def receive(connection, count):
    return [connection.read()[-1] for _ in range(count)]


def numbers(first, count):
    return [str(number) for number in range(first, first + count)]


def try_relay(a, b, c):
    for group in a, b:
        nodes.avoid_elections(group)
    writer = Connection(nodes.follower(a))
    readers = [subscribe(nodes.follower(b), "SUBSCRIBE", "news"), subscribe(c[0], "PSUBSCRIBE", "n*")]

    texts = numbers(0, 5000) + ["x" * (6 << 20), "after the large one"]
    expect(publish(writer, texts), {0}, "the cluster port counts its own shard only")
    for reader in readers:
        check(receive(reader, len(texts)) == texts, "all messages arrive in order")

    nodes.set_election_timeout(b, 1000)
    publish(writer, numbers(0, 500))
    b.kill_leader()
    publish(writer, numbers(500, 500))
    for reader in readers:
        expect(receive(reader, 1000), numbers(0, 1000), "the receiving leader dies")
    b.restart()

    nodes.set_election_timeout(a, 1000)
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


@pytest.mark.long
def test_relay():
    with shards.Shards(build.SERVER, [3, 3, 1]) as groups:
        try_relay(*groups)


@pytest.mark.smoke
def test_sharded_channels():
    with shards.Shards(build.SERVER, [3, 3]) as groups:
        try_sharded_channels(*groups)


def test_leader_transfer_while_a_shard_is_slow():
    with shards.Shards(build.SERVER, [3, 1], standalone=True) as (a, b):
        reader = subscribe(b[0].standalone, "SUBSCRIBE", "news")
        former, successor = a.leader(), nodes.follower(a)
        writer = Connection(successor)
        b[0].process.send_signal(signal.SIGSTOP)
        try:
            for text in numbers(0, 10):
                publish(writer, [text])
            expect(shards.do(former, "RAFT", "TRANSFER", writer.info("raft_node_id")), "+OK", "RAFT TRANSFER")
            publish(writer, numbers(10, 10))
        finally:
            b[0].process.send_signal(signal.SIGCONT)
        expect(receive(reader, 20), numbers(0, 20), "the messages")


def test_subscriber_is_disconnected_in_place_of_a_gap():
    with shards.Shards(build.SERVER, [1, 1], standalone=True) as (a, b):
        reader = subscribe(b[0].standalone, "SUBSCRIBE", "news")
        with Connection(a[0].standalone) as writer:
            publish(writer, ["before", "x" * (33 << 20), "after"])
            expect(receive(reader, 1), ["before"], "the message before one that is too large")
            check(reader.ends(), "the connection ends")
            reader = subscribe(b[0].standalone, "SUBSCRIBE", "news")
            publish(writer, ["again"])
            expect(receive(reader, 1), ["again"], "a new subscription")


@pytest.mark.parametrize("lost_terms", [1, 3])
def test_shard_that_starts_from_an_old_directory(lost_terms):
    """The other shard has seen the numbers of its next messages before."""
    with shards.Shards(build.SERVER, [1, 1], standalone=True) as (a, b):
        def restart_and_publish(texts):
            a.restart()
            with Connection(a[0].standalone) as writer:
                return publish(writer, texts)

        reader = subscribe(b[0].standalone, "SUBSCRIBE", "news")
        a[0].kill()
        copy = shutil.copytree(a[0].directory, a[0].directory + ".old")
        for _ in range(lost_terms):
            expect(restart_and_publish(numbers(0, 20)), {1}, "PUBLISH after the copy")
            expect(receive(reader, 20), numbers(0, 20), "its messages")
            a[0].kill()
        shutil.rmtree(a[0].directory)
        shutil.move(copy, a[0].directory)
        expect(restart_and_publish(["missed"]), {0}, "the count of a message that is not delivered")
        check(reader.ends(), "the connection ends")
        reader = subscribe(b[0].standalone, "SUBSCRIBE", "news")
        a[0].kill()
        expect(restart_and_publish(["again"]), {1}, "PUBLISH in the next term")
        expect(receive(reader, 1), ["again"], "a new subscription")


@pytest.mark.parametrize("threads", [1, 2])
def test_count_of_receivers(threads):
    with shards.Shards(build.SERVER, [2, 1], ["--io-threads", str(threads)], standalone=True) as (a, b):
        readers = [subscribe(b[0].standalone, "SUBSCRIBE", "news") for _ in range(10)]
        for node in a:
            with Connection(node.standalone) as writer:
                expect(publish(writer, numbers(0, 300)), {10}, "a pipeline")
                expect([writer.ask(line) for line in ("PUBLISH other x", "MULTI", "PUBLISH news x", "PING", "EXEC")],
                       [0, "+OK", "+QUEUED", "+QUEUED", [10, "+PONG"]], "a transaction")
                writer.socket.sendall(b"HELLO 3\r\nSUBSCRIBE news\r\nPUBLISH news own\r\nUNSUBSCRIBE\r\n"
                                      b"PUBLISH news last\r\nQUIT\r\n")
                expect(b" ".join(writer.file.read().split()).partition(b"news :1 ")[2],
                       b":11 >3 $7 message $4 news $3 own >3 $11 unsubscribe $4 news :0 :10 +OK",
                       "its own message follows the reply, and QUIT waits for one")
            expect(shards.do(node, "PUBLISH", "news", "x"), 0, "the cluster port counts as Redis Cluster does")
        expect(receive(readers[0], 300), numbers(0, 300), "the messages")


def test_publish_through_a_drained_shard():
    removed = "-CLUSTERDOWN this shard was removed from its cluster"
    script = "return redis.call('PUBLISH', 'news', ARGV[1])"
    with shards.Shards(build.SERVER, [1, 1, 1], standalone=True) as (a, b, drained):
        shards.migrate(a, drained, (100, 199))
        a.do("ACL", "SETUSER", "ann", "on", ">a", "+@all", "&news")
        readers = [subscribe(a[0].standalone, "SUBSCRIBE", "news"), subscribe(b[0], "PSUBSCRIBE", "n*")]
        local = subscribe(drained[0].standalone, "SUBSCRIBE", "other")
        writers = [Connection(drained[0].standalone), Connection(drained[0])]
        late = Connection(drained[0].standalone)
        expect([writers[0].do("AUTH", "ann", "a"), late.do("MULTI"), late.do("SUBSCRIBE", "news")],
               ["+OK", "+OK", "+QUEUED"], "before the drain")

        texts = []

        def publish_until_removed():
            texts.extend(numbers(len(texts), 10))
            expect(publish(writers[0], texts[-10:]), {2}, "PUBLISH during the drain")
            return "cluster_shard_state:forgotten" in shards.do(drained[0], "INFO", "cluster")

        expect(a.do("CLUSTER", "DRAIN", drained.node_id()), "+OK", "DRAIN")
        await_fact(publish_until_removed, "the shard is removed")
        for writer, count in zip(writers, (2, 0)):
            expect([writer.do("PUBLISH", "news", "plain"), writer.do("EVAL", script, 0, "script"), writer.do("MULTI"),
                    writer.do("PUBLISH", "news", "multi"), writer.do("EXEC")],
                   [count, 0, "+OK", "+QUEUED", [count]], "replies")
            texts += ["plain", "script", "multi"]
        check(writers[0].do("PUBLISH", "other", "x").startswith("-NOPERM"), "a forbidden channel")
        for reader in readers:
            check(receive(reader, len(texts)) == texts, "all messages arrive in order")

        check(local.ends(), "the drained shard disconnects its subscriber")
        late.do("EXEC")
        check(late.ends(), "and one whose transaction began before")
        for command in "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE":
            check(Connection(drained[0].standalone).do(command, "news").startswith(removed), f"{command} is refused")

        a.do("ACL", "DELUSER", "ann")
        await_fact(lambda: str(writers[0].do("PUBLISH", "news", "x")).startswith(removed), "its users are outdated")
        check(writers[1].do("EVAL", script, 0, "x").startswith(removed), "a script gets the error too")
