"""Hamok's features with JSON documents, filters, sketches and suggestions, as real processes."""
import json

import pytest

from harness import build, module_values as values, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.sentinels import fields
from harness.waits import await_fact, wait_until

pytestmark = pytest.mark.no_sanitizers

KEYS = values.keys()
SHORT_LOG = ["--raft-snapshot-log-min", "256kb", "--raft-log-retain", "0"]


def filled(node, names=KEYS):
    client = Connection(node)
    values.create(client, names)
    return client


def restart(node):
    node.kill()
    node.start()
    nodes.await_ok(node, "SET served yes")
    return Connection(node)


def expect_agreement(node, count):
    expect(len(fields(Connection(node).ask("RAFT VERIFY"))["agree"]), count, "the nodes that agree in RAFT VERIFY")


def expect_error(reply, prefix, text):
    check(shards.is_error(reply, prefix), f"{text}: {str(reply)[:200]}")


# --- replication and persistence -----------------------------------------------------------------

@pytest.mark.smoke
def test_leader_kill():
    with nodes.Cluster(build.SERVER, 3) as cluster:
        leader, client = nodes.leader(cluster), filled(nodes.follower(cluster))
        leader.kill()
        values.add(client, KEYS, "second")
        back = restart(leader)
        for item in ("first", "second"):
            values.expect_item(back, KEYS, item)
        expect_agreement(leader, 3)


def test_restarts():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        filled(node)
        wanted = values.payloads(node, KEYS)
        client = restart(node)
        values.expect_payloads(node, wanted, "from the log")
        expect(client.ask("SAVE"), "+OK", "SAVE")
        values.add(client, KEYS, "second")
        wanted = values.payloads(node, KEYS)
        restart(node)
        values.expect_payloads(node, wanted, "from the snapshot and the log")


def test_snapshot_under_writes():
    """A write that leaked into the snapshot would be replayed twice."""
    names = [key for copy in range(8) for key in values.keys(f"{copy}:") if "large" in key]
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client, number = filled(node, names), 0

        def writes_during_snapshot():
            nonlocal number
            created = client.info("raft_snapshots_created")
            values.add(client, names[:1], f"before{number}")
            with Connection(node) as other:
                other.send("SAVE")
                overlapped = False
                while client.info("raft_snapshots_created") == created:
                    number += 1
                    for key in names:
                        client.send(*values.addition(key, f"item{number}"))
                    client.send("INFO", "raft")
                    *_, info = [client.read() for _ in range(len(names) + 1)]
                    overlapped |= "raft_snapshot_in_progress:1" in info
                expect(other.read(), "+OK", "SAVE")
            return overlapped

        wait_until(writes_during_snapshot, "writes during a snapshot")
        wanted = values.payloads(node, names)
        restart(node)
        values.expect_payloads(node, wanted, "after the restart")


def test_snapshot_install():
    with nodes.Cluster(build.SERVER, 3, SHORT_LOG) as cluster:
        leader, behind = nodes.leader(cluster), nodes.follower(cluster)
        behind.kill()
        client = filled(leader)
        for _ in range(3):
            for _ in range(20):
                client.do("SET", "padding", "v" * 16384)
            expect(client.ask("SAVE"), "+OK", "SAVE")
        back = restart(behind)
        check(int(back.info("raft_snapshots_installed")) > 0, "the node installed a snapshot")
        values.add(back, KEYS, "second")
        values.expect_item(back, KEYS, "first")
        expect_agreement(leader, 3)


def test_witness():
    with nodes.Cluster(build.SERVER, 3, witnesses=1) as (*data, _):
        leader = nodes.leader(data)
        (other,) = (node for node in data if node is not leader)
        client = filled(other)
        leader.kill()
        nodes.await_ok(other, "SET served yes")
        values.add(client, KEYS, "second")
        values.expect_item(restart(leader), KEYS, "second")
        values.expect_payloads(leader, values.payloads(other, KEYS), "both data nodes")


# --- expiry and memory ---------------------------------------------------------------------------

def test_expiry():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = filled(node)
        for key in KEYS:
            client.do("EXPIRE", key, 1000)
        values.add(client, KEYS, "second")
        check(all(client.do("TTL", key) > 0 for key in KEYS), "a write keeps the TTL")
        for key in KEYS:
            client.do("PEXPIRE", key, 20)
        await_fact(lambda: client.info("expired_keys") == str(len(KEYS)), "all keys expire without a read")
        expect(client.do("EXISTS", *KEYS), 0, "the keys that are left")


def test_memory_usage():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = filled(node)
        for kind in values.KINDS:
            small, large = (client.do("MEMORY", "USAGE", f"{size}:{kind}") for size in ("small", "large"))
            check(0 < small < 8192 and 32768 < large < 1 << 20, f"MEMORY USAGE of {kind}: {small}, {large}")


@pytest.mark.long
def test_eviction():
    with nodes.Cluster(build.SERVER, 1, ["--maxmemory", "4mb", "--maxmemory-policy", "volatile-ttl"]) as (node,):
        client = Connection(node)
        for kind in values.KINDS:
            client.ask("FLUSHALL")
            names = [f"{number}:large:{kind}" for number in range(40)]
            for key in names:
                values.create(client, [key])
                client.do("EXPIRE", key, 1000)
            await_fact(lambda names=names: 0 < client.do("EXISTS", *names) < len(names), f"some of {kind} are evicted")


def test_out_of_memory():
    with nodes.Cluster(build.SERVER, 1, ["--maxmemory", "8mb"]) as (node,):
        client = filled(node)
        wanted = values.payloads(node, KEYS)
        text = json.dumps("v" * 30000)  # 180 MB for all matches, which is beyond the overshoot
        for words in (("JSON.SET", "large:json", "$.records[*].name", text),
                      ("JSON.STRAPPEND", "large:json", "$..name", text), ("BF.RESERVE", "new", 0.01, 10 ** 9),
                      ("CF.RESERVE", "new", 10 ** 9), ("CMS.INITBYDIM", "new", 10 ** 8, 4),
                      ("TOPK.RESERVE", "new", 10, 10 ** 8, 4, 0.9)):
            expect_error(client.do(*words), "-OOM", words[0])
            expect_error(client.do("EVAL", "return redis.call(unpack(ARGV))", 0, *words), "-OOM",
                         f"{words[0]} in a script")
            client.ask("MULTI")
            client.do(*words)
            check("OOM" in str(client.ask("EXEC"))[:200], f"{words[0]} in a transaction")
        expect(client.ask("EXISTS new"), 0, "no key was created")
        values.expect_payloads(node, wanted, "after the refusals")


# --- transactions and observers ------------------------------------------------------------------

def test_transactions():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client, other = filled(node), Connection(node)
        for key in KEYS:
            for disturbs in (True, False):
                client.do("WATCH", key)
                if disturbs:
                    values.add(other, [key], "second")
                else:
                    check(not values.has(other, key, "third"), f"{key}: the aborted write is absent")
                client.ask("MULTI")
                client.do(*values.addition(key, "third"))
                expect(client.ask("EXEC") is None, disturbs, f"{key}: EXEC is aborted")
            client.do("EVAL", "return redis.call(unpack(ARGV))", 1, key, *values.addition(key, "fourth"))
        for item in ("third", "fourth"):
            values.expect_item(client, KEYS, item)


def test_client_side_caching():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        writer, reader, listener = filled(node), Connection(node), Connection(node)
        expect(reader.do("CLIENT", "TRACKING", "ON", "REDIRECT", listener.ask("CLIENT ID")), "+OK", "CLIENT TRACKING")
        listener.ask("SUBSCRIBE __redis__:invalidate")
        for key in KEYS:
            check(not values.has(reader, key, "second"), f"{key} before the write")
            values.add(writer, [key], "second")
            expect(listener.read()[2], [key], "the invalidation")


def test_change_feed():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = filled(node)
        old = {key: client.do("JSON.GET", key) for key in ("small:json", "large:json")}
        expect(client.ask("RAFT FEED CREATE feed MATCH * MAXLEN 100"), "+OK", "RAFT FEED CREATE")
        values.add(client, KEYS, "second")
        entries = {entry["key"]: entry for entry in (fields(each[1]) for each in client.ask("XRANGE feed - +"))}
        expect({key: entry["event"] for key, entry in entries.items()},
               {key: values.addition(key, "")[0].lower() for key in KEYS}, "the events")
        small, large = entries["small:json"], entries["large:json"]
        expect((small["old"], small["new"]), (old["small:json"], '{"items":["first","second"]}'), "a small document")
        size = len(old["large:json"].encode())
        expect((large["old-size"], large["new-size"]), (str(size), str(size + len(',"second"'))), "a large document")


# --- cluster mode --------------------------------------------------------------------------------

def test_cluster_mode():
    with shards.Shards(build.SERVER, [1]) as ((node,),):
        client = filled(node, values.keys("{a}") + ["{b}small:json", "{b}small:cms", "{b}small:tdigest"])
        for line in ("JSON.MGET {a}small:json %slarge:json $.items", "JSON.MSET {a}new $ 1 %snew2 $ 2",
                     "CMS.MERGE {a}small:cms 1 %ssmall:cms", "TDIGEST.MERGE {a}small:tdigest 1 %ssmall:tdigest"):
            expect_error(client.ask(line % "{b}"), "-CROSSSLOT", line)
            check(not shards.is_error(client.ask(line % "{a}")), f"{line} in one slot")
        check(client.ask("JSON.DEBUG MEMORY {b}small:json") > 0, "JSON.DEBUG MEMORY")
        check(isinstance(client.ask("JSON.DEBUG HELP"), list), "JSON.DEBUG HELP")


def test_slot_migration():
    names, slot = values.keys("{a}"), shards.key_slot("{a}")
    with shards.Shards(build.SERVER, [1, 1]) as (source, target):
        filled(source[0], names).do("EXPIRE", names[0], 1000)
        wanted = values.payloads(source[0], names)
        shards.migrate(source, target, (slot, slot))
        shards.await_agreement([source, target])
        for words in (("JSON.GET", names[0]), ("JSON.DEBUG", "MEMORY", names[0]), ("BF.EXISTS", names[1], "first")):
            expect_error(source.do(*words), "-MOVED", f"{words[0]} on the source")
        check(target.do("TTL", names[0]) > 0, "the TTL has moved too")
        target[0].kill()
        target.restart()
        values.expect_payloads(target[0], wanted, "on the target")
