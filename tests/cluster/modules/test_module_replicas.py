"""JSON documents, filters, sketches and search indexes in the replication stream. Debian's redis-server is the replica
without the modules; a raw connection and another Hamok are the ones with them."""
import pytest

from harness import build, module_values as values, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import Replica, Stream, await_log, info
from harness.waits import await_fact, wait_until

pytestmark = pytest.mark.no_sanitizers

KEYS = values.keys()
JSON_ID = bytes.fromhex("8145e25238df912c03")  # ReJSON-RL, encoding 3
INDEXES_ID = bytes.fromhex("817edfe29dd7b1d018")  # ft_index0, encoding 24


def as_server(node, *options):
    stream = Stream(node)
    stream.do("REPLCONF", "listening-port", 7, "capa", "eof", "capa", "psync2", *options)
    return stream


def expect_refusal(line, module):
    check(line.startswith("-NOMASTERLINK the data has") and line.endswith(f"add {module} to replica-modules"), line)


def await_sync(replica, client):
    await_fact(lambda: replica.has_caught_up(client), "the replica catches up")


@pytest.mark.smoke
def test_redis_without_modules():
    with nodes.Cluster(build.SERVER, 1, ["--repl-check-features", "no"]) as (node,), Replica(node) as replica:
        client = Connection(node)
        client.ask("SET plain 1")
        await_sync(replica, client)
        values.create(client, ["small:json"])
        await_log(node, f"Disconnected replica 127.0.0.1:{replica.address[1]}: the data has JSON documents")
        check("add json to replica-modules" in info(client)["repl_last_replica_error"], "INFO names the setting")
        check("replica-modules" in client.do("FAILOVER", "TO", *replica.address), "FAILOVER names the setting")
        expect_refusal(as_server(node).psync(), "json")
        expect(replica.connection.ask("KEYS *"), ["plain"], "the replica keeps its data")
        client.ask("DEL small:json")
        client.ask("SET plain 2")
        await_sync(replica, client)
        expect(replica.connection.ask("GET plain"), "2", "it syncs once the key is gone")
        expect(replica.errors(), {}, "it has received no unknown command")


def test_each_write_ends_the_stream():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        values.create(client, KEYS[:len(values.KINDS)])
        payloads = values.payloads(node, KEYS[:len(values.KINDS)])
        writes = [("JSON.SET", "k", "$", 1), ("JSON.MSET", "k", "$", 1), ("BF.ADD", "k", "a"), ("CF.ADD", "k", "a"),
                  ("CMS.INITBYPROB", "k", 0.1, 0.1), ("FT.SUGADD", "k", "a", 1), ("TOPK.RESERVE", "k", 1),
                  ("TDIGEST.CREATE", "k"), ("TS.CREATE", "k"), ("TS.ADD", "k", 1, 1), ("TS.INCRBY", "k", 1),
                  ("EVAL", "redis.call('JSON.SET','k','$',1) redis.call('DEL','k')", 0),
                  *(("RESTORE", "k", 0, payload) for payload in payloads.values())]
        for words in writes:
            client.ask("FLUSHALL")
            stream = as_server(node)
            replid, offset = stream.full_sync()
            client.do(*words)
            rest = stream.file.read()
            check(b"\r\nk\r\n" not in rest, f"{words[0]} is not sent: {rest[:100]}")
            client.ask("DEL k")
            check(as_server(node).psync(replid, offset + 1).startswith("+FULLRESYNC"), f"no partial sync: {words[0]}")


def test_the_setting_lists_modules():
    with nodes.Cluster(build.SERVER, 1, ["--replica-modules", "json"]) as (node,):
        client = Connection(node)
        expect(client.ask("CONFIG GET replica-modules"), ["replica-modules", "json"], "CONFIG GET")
        values.create(client, ["small:json"])
        stream = as_server(node)
        _, replid, offset = stream.psync().split()
        check(JSON_ID in stream.rdb(), "the file has the document")
        values.create(client, ["small:bloom"])
        check(stream.ends(), "a filter ends the stream")
        expect_refusal(as_server(node).psync(), "bloom")
        expect(client.do("CONFIG", "SET", "replica-modules", "json bloom"), "+OK", "CONFIG SET")
        stream = as_server(node)
        check(stream.psync(replid, int(offset) + 1).startswith("+CONTINUE"), "a partial sync")
        expect([stream.command()[0] for _ in range(2)], ["BF.RESERVE", "BF.ADD"], "the missed writes")
        client.ask("COPY small:bloom copy DB 1")
        expect(stream.command()[:2], ["RESTORE", "copy"], "RedisBloom has no COPY")
        client.do("CONFIG", "SET", "replica-modules", "")
        expect_refusal(as_server(node).psync(), "json")
        node.kill()
        node.start()
        nodes.await_ok(node, "SAVE")
        node.kill()
        node.start()
        nodes.await_ok(node, "SET served yes")
        expect_refusal(as_server(node).psync(), "bloom")


def test_a_key_arrives_during_the_full_sync():
    """The file can have a key that was created after the request, and is deleted before the transfer."""
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        for _ in range(20):
            stream = as_server(node)
            stream.send("PSYNC", "?", -1)
            for _ in range(5):
                client.ask("JSON.SET k $ 1")
                client.ask("DEL k")
            line = stream.first_line()
            if line.startswith("+FULLRESYNC"):
                check(JSON_ID not in stream.rdb(), "the file has no document")
            else:
                expect_refusal(line, "json")
            stream.close()


def test_tools_get_everything():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        values.create(client, KEYS)
        backup, stream = Stream(node), Stream(node)
        backup.ask("REPLCONF rdb-only 1")
        for each in (backup, stream):
            each.send("SYNC")
            check(JSON_ID in each.rdb(), "the file has the documents")
        values.add(client, KEYS[:1], "second")
        expect(stream.command()[0], "JSON.ARRAPPEND", "the stream")


def test_hamok_needs_no_setting():
    """A hash field with an expiry makes the node transcode the file."""
    with nodes.Cluster(build.SERVER, 1) as (node,), nodes.Cluster(build.SERVER, 1) as (follower,):
        client, other = Connection(node), Connection(follower)
        values.create(client, KEYS)
        client.ask("HSETEX hash EX 1000 FIELDS 1 field value")
        expect(other.do("REPLICAOF", *node.address), "+OK", "REPLICAOF")
        wait_until(lambda: other.ask("EXISTS hash") == 1, "the full sync")
        values.add(client, KEYS, "second")
        for key in KEYS:
            client.do("COPY", key, f"copied:{key}")
        values.create(client, values.keys("new:"))
        client.ask("SET last 1")
        wait_until(lambda: other.ask("EXISTS last") == 1, "the stream")
        names = KEYS + values.keys("copied:") + values.keys("new:")
        # A full sync merges a t-digest, which its payload counts.
        merged = [key for key in KEYS if values.kind_of(key) == "tdigest"]
        values.expect_payloads(follower, values.payloads(node, set(names) - set(merged)), "on the follower")
        for key in merged:
            ranks = ("TDIGEST.BYREVRANK", key, 0, 1, 2, 7000)
            expect(other.do(*ranks), client.do(*ranks), f"{key} on the follower")
        expect(info(client, "stats")["sync_full"], "1", "the number of full syncs")


def test_indexes_need_the_query_engine():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client, stream = Connection(node), as_server(node)
        replid, offset = stream.full_sync()
        values.create_index(client)
        check(b"products" not in stream.file.read(), "the definition is not sent")
        expect_refusal(as_server(node).psync(), "search")
        expect_refusal(as_server(node, "capa", "hamok-json-bloom").psync(replid, offset + 1), "search")
        client.ask("CONFIG SET replica-modules search")
        stream = as_server(node)
        check(stream.psync().startswith("+FULLRESYNC") and INDEXES_ID in stream.rdb(), "the file has the index")
        client.do("CONFIG", "SET", "replica-modules", "")
        client.ask("FT.DROPINDEX products")
        stream = as_server(node)
        check(stream.psync(replid, offset + 1).startswith("+FULLRESYNC"), "a full sync once no index exists")
        check(INDEXES_ID not in stream.rdb(), "the file has no record of indexes")


def test_hamok_gets_indexes():
    """The second full sync is transcoded, because a hash field has an expiry."""
    with nodes.Cluster(build.SERVER, 1) as (node,), nodes.Cluster(build.SERVER, 1) as (follower,):
        client, other = Connection(node), Connection(follower)
        values.create_index(client)
        other.ask("FT.CREATE own SCHEMA t TAG")
        check("DISCARD" in other.do("REPLICAOF", *node.address), "an index is data of its own")
        for count, write in enumerate(("HSET product:1 name hat", "HSETEX product:2 EX 1000 FIELDS 1 name cap"), 1):
            client.ask(write)
            expect(other.do("REPLICAOF", *node.address, "DISCARD"), "+OK", "REPLICAOF")
            wait_until(lambda: other.info("source_state") == "streaming", "the full sync")
            expect(info(client, "stats")["sync_full"], str(count), "the number of full syncs")
            expect(values.indexes(other), ["products"], "the indexes")
            expect(values.definition(other), values.definition(client), "the definition")
        for command in ("FT.CREATE next SCHEMA t TAG", "FT.ALTER next SCHEMA ADD n NUMERIC",
                        "FT.ALIASUPDATE current next", "FT.DROPINDEX products DD", "SET last 1"):
            expect(client.ask(command), "+OK", command)
        wait_until(lambda: other.ask("EXISTS last") == 1, "the stream")
        expect((values.indexes(other), other.ask("DBSIZE")), (["next"], 1), "the indexes and keys")
        expect(values.definition(other), values.definition(client), "the new definition")


def test_slot_import():
    slot = shards.key_slot("{a}")
    with shards.Shards(build.SERVER, [1, 1]) as (source, target):
        values.create(Connection(source[0]), ["{a}small:cms"])
        stream = as_server(target[0])
        stream.full_sync()
        shards.migrate(source, target, (slot, slot))
        check(b"small:cms" not in stream.file.read(), "the imported key is not sent")
        expect_refusal(as_server(target[0]).psync(), "bloom")
        await_fact(lambda: as_server(source[0]).psync().startswith("+FULLRESYNC"), "the source has no such key left")
