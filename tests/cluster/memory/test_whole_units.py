"""At a limit, a script or transaction runs wholly or not at all."""
import re
import shutil
import subprocess

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.memory_limits import fill, limited, pipeline, restart
from harness.replicas import Replica
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

# It moves 30 from a to b, and writes a receipt of ARGV[1] bytes in between.
TRANSFER = ("redis.call('DECRBY', 'a', 30) redis.call('PUBLISH', 'news', 'moved') "
            "redis.call('SETRANGE', 'receipt', ARGV[1], 'x') return redis.call('INCRBY', 'b', 30)")
HOG = "redis.call('DEL', 'a') return ('x'):rep(2e9)"


def rollbacks(members):
    return [int(Connection(node).info("raft_rollbacks")) for node in members]


def expect_everywhere(members, line, value):
    for node in members:
        await_fact(lambda node=node: not str(node.do(*line.split())).startswith("-"), "the node serves")
        expect(node.do(*line.split()), value, line)


def test_script_at_the_memory_limit():
    with limited("rlimit", [96] * 3) as members:
        client, worker, subscriber = (Connection(node) for node in members)
        client.ask("MSET a 100 b 0")
        subscriber.ask("SUBSCRIBE news")
        worker.send("BLPOP", "jobs", 0)
        await_fact(lambda: members[1].ask("INFO clients").count(b"blocked_clients:1"), "the worker waits")
        stopped = ["EVAL", TRANSFER, 0, 200_000_000]
        replies = pipeline(client, [["INCR", "n"], stopped, ["MGET", "a", "b"], ["INCR", "n"], stopped])
        check(re.fullmatch("-OOM the script was stopped: .*; it wrote nothing", replies[1]), replies[1])
        expect([replies[0], *replies[2:4]], [1, ["100", "0"], 2], "the rest of the pipeline")
        check("was recently stopped" in replies[4], f"a retry is refused: {replies[4]}")
        expect_everywhere(members, "MGET a b", ["100", "0"])
        expect(rollbacks(members), [1] * 3, "the rollbacks")
        check("The rollback has ended" in members[0].log(), "they are logged")

        pipeline(client, [["RPUSH", "jobs", "job"], ["PUBLISH", "news", "next"]])
        expect([worker.read(), subscriber.read()], [["jobs", "job"], ["message", "news", "next"]], "the other clients")
        await_fact(lambda: client.do("EVAL", TRANSFER, 0, 10) == 30, "the script runs again")
        restart(members)
        expect_everywhere(members, "MGET a b", ["70", "30"])
        expect(rollbacks(members), [0] * 3, "a restart omits the script")


@pytest.mark.parametrize("pops, wanted", [
    (["LPOP q 1000"], 0), (["RPOP q 100"] * 10, 0), (["RENAME q r", "LPOP r 1000"], 1)], ids=["count", "repeated", "renamed"])
def test_transaction_on_a_full_node(pops, wanted):
    with limited("rlimit", [64] * 3) as members:
        client = Connection(members.follower())
        client.ask("MSET a 1 b 1")
        length = len(fill(client, lambda _: ["RPUSH", "q", b"j" * 30000], 20))
        reply = pipeline(client, [line.split() for line in ("MULTI", "DEL a", *pops, "DEL b", "EXEC")])[-1]
        check(str(reply).startswith("-EXECABORT Transaction discarded because of: OOM"), str(reply)[:200])
        expect(pipeline(client, [["EXISTS", "a", "b"], ["LLEN", "q"]]), [2, length], "the keys")
        expect(rollbacks([members.follower()]), [wanted], "the rollbacks")
        restart(members)
        expect_everywhere(members, "EXISTS a b", 2)
        reply = pipeline(Connection(members[0]), [["MULTI"], ["DEL", "a"], *[["LPOP", "q"]] * 20, ["EXEC"]])[-1]
        expect(reply, [1, *["j" * 30000] * 20], "pops that fit")


@pytest.mark.smoke
def test_export_and_recovery():
    """Without the log's later entries and the file `skips`, they find the stop by themselves."""
    def run(directory, *words):
        return subprocess.run([build.SERVER, "--dir", directory, *words], capture_output=True, text=True, check=False).stdout

    with nodes.Cluster(build.SERVER, 1) as (node,):
        node.do("MSET", "a", 1, "b", 1)
        check(node.do("EVAL", HOG, 0).endswith("it wrote nothing"), "the script is stopped")
        node.kill()
        early = shutil.copytree(node.directory, node.directory + "-early", ignore=shutil.ignore_patterns("skips"))
        node.start()
        nodes.wait_until_served([node])
        expect(node.do("EXISTS", "a", "b"), 2, "after a restart")
        node.kill()
        for directory in (node.directory, early):
            check("Exported 2 keys" in run(directory, "--export", directory + ".rdb"), "the export")
            check(" has 2 keys" in run(directory, "--recover"), "the recovery")


def test_redis_replica_and_feed():
    with nodes.Cluster(build.SERVER, 1) as (node,), Replica(node) as replica:
        client = Connection(node)
        client.ask("SET a 1")
        expect(client.ask("RAFT FEED CREATE feed MATCH * MAXLEN 100"), "+OK", "a feed")
        await_fact(lambda: replica.has_caught_up(client), "the first sync")
        reply = client.do("EVAL", "redis.call('SET', 'large', ('v'):rep(3e6)) " + HOG, 0)
        check(reply.endswith("it wrote nothing"), reply)
        client.ask("SET b 1")
        await_fact(lambda: replica.has_caught_up(client), "the stream goes on")
        expect(replica.connection.ask("EXISTS a b large"), 2, "the replica's keys")
        expect(client.info_fields("sync_full", "sync_partial_ok"), ["1", "0"], "it has stayed connected")
        expect(client.ask("XLEN feed"), 1, "the feed has only the later write")


def test_transaction_through_a_gateway():
    """The gateway puts the reply of CLIENT GETNAME between two parts of the shard's reply."""
    with shards.Shards(build.SERVER, [1, 1], standalone=True) as groups:
        slot = shards.key_slot("a")
        shards.migrate(*groups, (slot, slot))
        shards.await_agreement(groups)
        client = Connection(groups[0][0].standalone)
        commands = [["SET", "a", 1], ["WATCH", "a"], ["MULTI"], ["INCR", "a"], ["CLIENT", "GETNAME"],
                    ["EVAL", HOG, 1, "a"], ["EXEC"], ["INCR", "a"]]
        aborted, value = pipeline(client, commands)[-2:]
        check(re.fullmatch("-EXECABORT .* it wrote nothing", aborted), aborted)
        expect([value, rollbacks(groups[1])], [2, [1]], "the key and the rollbacks")


def test_statistics_that_one_node_resets():
    """An expiry inside the transaction would need a rollback. Under WATCH, the reset runs inside it."""
    with nodes.Cluster(build.SERVER, 3, nodes.CALM) as members:
        client = Connection(members[0])
        client.ask("SET short 1 PX 1")
        await_fact(lambda: client.info("expired_keys") == "1", "the key expires")
        commands = [["WATCH", "a"], ["MULTI"], ["PUBLISH", "news", "x"], ["CONFIG", "RESETSTAT"],
                    ["EVAL", "return ('x'):rep(2e9)", 0], ["EXEC"], ["INCR", "n"]]
        check(pipeline(client, commands)[-2].endswith("it wrote nothing"), "the transaction is stopped")
        check(nodes.equal_states(members), "the states are equal")
        expect(rollbacks(members), [0] * 3, "the rollbacks")


@pytest.mark.parametrize("line", ["CLIENT UNBLOCK {}", "ACL SETUSER reader resetkeys"], ids=["unblock", "permission"])
def test_stream_reader_that_the_transaction_has_unblocked(line):
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client, reader = Connection(node), Connection(node)
        client.ask("ACL SETUSER reader on nopass ~* +@all")
        reader.ask("AUTH reader any")
        words = line.format(reader.ask("CLIENT ID")).split()
        reader.send("XREAD", "BLOCK", 0, "STREAMS", "s", "$")
        await_fact(lambda: client.info("blocked_clients") == "1", "the reader waits")
        pipeline(client, [["MULTI"], words, ["EVAL", HOG, 0], ["EXEC"]])
        check(reader.read().startswith("-UNBLOCKED"), "the reader gets a reply")
        expect(reader.ask("XLEN s"), 0, "its next command")


@pytest.mark.parametrize("change, question, wanted", [
    ("ACL SETUSER new on >pw +@all", "AUTH new pw", "-WRONGPASS"),
    ("CONFIG SET maxmemory-policy allkeys-lru", "CONFIG GET maxmemory-policy", "noeviction"),
], ids=["user", "setting"])
def test_configuration_of_a_stopped_transaction(change, question, wanted):
    with nodes.Cluster(build.SERVER, 1) as (node,):
        replies = pipeline(Connection(node), [["MULTI"], change.split(), ["EVAL", HOG, 0], ["EXEC"], question.split()])
        check(replies[-2].startswith("-EXECABORT") and wanted in str(replies[-1]), f"nothing is seen: {replies}")


def test_without_a_log():
    with nodes.Cluster(build.SERVER, 1, ["--raft-log", "no"]) as (node,):
        node.do("SET", "a", 1)
        check(node.do("EVAL", HOG, 0).endswith("what it wrote stays"), "the error says so")
        expect([node.do("EXISTS", "a"), Connection(node).info("raft_partial_scripts")], [0, "1"], "and it is counted")
