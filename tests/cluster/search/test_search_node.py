"""Search indexes on real nodes: waiting, readiness, memory, time-outs and crashes (docs/operate/search-indexes.md)."""
import re
import signal

import pytest

from harness import build, nodes, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import compact_log
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

pytestmark = pytest.mark.http

COUNT = "FT.SEARCH i * LIMIT 0 0"
COUNT_IN_LUA = "return redis.call('FT.SEARCH', 'i', '*', 'LIMIT', 0, 0)[1]"
CREATE = "FT.CREATE i PREFIX 1 k: SCHEMA t TEXT n NUMERIC"
# Each key has 200 words, and shares each of them with few other keys.
FILL = """local words = {}
for i = 1, 200 do words[i] = 'w' .. i .. 'x%d' end
local pattern = table.concat(words, ' ')
for n = tonumber(ARGV[1]), ARGV[2] - 1 do
    redis.call('HSET', 'k:' .. n, 'n', n, 't', (pattern:gsub('%%d', n % ARGV[3])))
end"""
SLOW_KEYS = 4000  # Their scan takes some tenths of a second.


def fill(client, count, first=0, variants=50):
    for at in range(first, first + count, 200):
        expect(client.do("EVAL", FILL, 0, at, min(at + 200, first + count), variants), None, "keys are added")


def number(client, field):
    return int(client.info(field))


def await_served(node):
    wait_until(lambda: node.ask("EXISTS k:0").startswith(b":"), "the node serves", [node])


@pytest.mark.smoke
def test_on_a_follower():
    arguments = ["--raft-log-retain", "0"]
    with nodes.Cluster(build.SERVER, 3, arguments) as cluster:
        leader, follower = nodes.leader(cluster), nodes.follower(cluster)
        with Connection(leader) as writer:
            wait_until(lambda: writer.ask(CREATE) == "+OK", "the module is on", cluster)
            with Connection(follower) as reader:
                for n in range(20):
                    writer.do("HSET", f"k:{n}", "n", n)
                    expect(reader.do("FT.SEARCH", "i", f"@n:[{n} +inf]", "NOCONTENT"), [1, f"k:{n}"], "after a write")
                for words in (["MULTI"], ["DEL", "k:0"], COUNT.split(), ["EVAL_RO", COUNT_IN_LUA, 0], ["EXEC"],
                              ["DEL", "k:1"], COUNT.split(), ["EVAL_RO", COUNT_IN_LUA, 0], ["DEL", "k:2"],
                              ["EVAL_RO", COUNT_IN_LUA + " + #redis.call('INFO') * 0", 0]):
                    reader.send(*words)
                expect([reader.read() for _ in range(10)][4:], [[1, [19], 19], 1, [18], 18, 1, 17], "a pipeline")
                expect(reader.do("EVAL", COUNT_IN_LUA, 0), 17, "a script that writes nothing")
            follower.kill()
            writer.ask("DEL k:3")
            needed = number(writer, "raft_commit_index")
        for node in cluster:
            if node is not follower:
                compact_log(node, needed)
        follower.start()
        await_fact(lambda: follower.ask(COUNT) == b"*1\r\n:16\r\n", "the follower has the new contents")
        with Connection(follower) as reader:
            expect(number(reader, "raft_snapshots_installed"), 1, "it has installed a snapshot")
        check(nodes.equal_states(cluster), "the states are equal")


def test_restricted_user():
    with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as admin, Connection(node) as client:
        admin.ask(CREATE)
        admin.ask("FT.CREATE secret PREFIX 1 s: SCHEMA n NUMERIC")
        admin.ask("ACL SETUSER reader on nopass ~k:* +@all")
        client.ask("AUTH reader x")
        expect(client.ask(COUNT), [0], "its own index")
        check(client.ask("FT.SEARCH secret *").startswith("-NOPERM"), "another index")
        reply = client.do("EVAL_RO", "return redis.call('FT.SEARCH', 'secret', '*')", 0)
        check("can't access" in reply or "ACL failure" in reply, f"also from a script: {reply}")


def start_scan(node, admin, command):
    """Returns a client whose query waits. The admin's command runs as soon as the scan has begun."""
    admin.socket.sendall(f"BLPOP go 0\r\n{command}\r\n".encode())
    client = Connection(node)
    client.socket.sendall(f"{CREATE}\r\nLPUSH go now\r\n{COUNT} TIMEOUT 200\r\n".encode())
    expect(admin.read(), ["go", "now"], "the index is created")
    return client


@pytest.mark.long
@pytest.mark.heavy
def test_long_scan():
    with web.cluster(build.SERVER, 1) as (node,), Connection(node) as admin:
        fill(admin, SLOW_KEYS)
        await_fact(lambda: web.get(node, "/readyz").status == 200, "the node is ready")
        with start_scan(node, admin, "HGET k:1 n\r\nINFO search clients") as client:
            expect(admin.read(), "1", "other clients are served")
            info = admin.read()
            for line in ("search_waiting_clients:1", "blocked_clients:1", "search_indexes_scanning:1",
                         "search_unready_index0:name=i,state=scanning"):
                check(line in info, f"{line} in {info}")
            expect(web.get(node, "/readyz").status, 200, "FT.CREATE does not affect readiness")
            expect([client.read() for _ in range(3)], ["+OK", 1, [SLOW_KEYS]], "the wait is not timed")
        for field, value in (("search_number_of_indexes", 1), ("search_total_num_docs_in_indexes", SLOW_KEYS),
                             ("search_backlog_keys", 0), ("search_total_query_waits", 1),
                             ("search_total_queries_processed", 1), ("search_waiting_clients", 0)):
            expect(number(admin, field), value, field)
        check(number(admin, "search_used_memory_indexes") > SLOW_KEYS * 200, "the index's memory")
        check(number(admin, "search_total_indexing_time") > 0, "the time of the scan")
        await_fact(lambda: web.status(node).get("search", {}).get("documents") == SLOW_KEYS, "the status page")

        reply = admin.ask("FT.SEARCH i w1*|w2*|w3*|w4*|w5* TIMEOUT 1")
        check(str(reply).startswith("-Timeout limit was reached"), f"a slow query: {str(reply)[:80]}")
        expect(number(admin, "search_total_query_timeouts"), 1, "it is counted")

        admin.ask("FT.DROPINDEX i")
        with start_scan(node, admin, "CLIENT KILL TYPE normal SKIPME yes") as client:
            expect(admin.read(), 1, "CLIENT KILL")
            check(b"*" not in client.file.read(), "it ends the wait")
        admin.ask("FT.DROPINDEX i")
        with start_scan(node, admin, "SHUTDOWN NOSAVE") as client:
            expect(client.file.read(), b"+OK\r\n:1\r\n", "a shutdown does not wait for the scan")
            expect(node.process.wait(), 0, "it is clean")

        node.start()
        wait_until(lambda: web.get(node, "/readyz").status == 200, "the node is ready again", [node])
        with Connection(node) as client:
            check(number(client, "search_total_num_docs_in_indexes") > SLOW_KEYS * 0.9, "only with its index")
            expect(client.ask(COUNT), [SLOW_KEYS], "after a restart")


def limit_memory(client, more):
    counted = client.counted_memory()
    expect(client.do("CONFIG", "SET", "maxmemory", counted + more), "+OK", "maxmemory is set")
    return counted + more


@pytest.mark.no_sanitizers
def test_without_eviction():
    with web.cluster(build.SERVER, 1) as (node,), Connection(node) as client:
        fill(client, 300, variants=300)
        limit_memory(client, 1 << 20)
        client.ask(CREATE)
        check(str(client.ask(COUNT)).startswith("-OOM the index 'i'"), "the index does not fit")
        expect(client.ask("FT.INFO i")[:2], ["+index_name", "+i"], "FT.INFO describes it")
        await_fact(lambda: client.ask("SET key value") == "+OK", "its memory is freed")
        await_fact(lambda: web.metrics(node).get("hamok_search_indexes_out_of_memory") == 1, "the metric")
        web.await_finding(node, "index-too-large", "degraded")
        await_fact(lambda: "The search index 'i' does not fit in memory" in node.log(), "the server log")
        client.ask("CONFIG SET maxmemory 0")
        await_fact(lambda: client.ask(COUNT) == [300], "it is built when there is memory")


@pytest.mark.no_sanitizers
def test_with_eviction():
    with nodes.Cluster(build.SERVER, 1, ["--maxmemory-policy", "allkeys-random"]) as (node,), \
            Connection(node) as client:
        fill(client, 300, variants=10000)
        limit = limit_memory(client, 3 << 20)
        client.ask(CREATE)
        check(isinstance(client.ask(COUNT), list), "keys are evicted for the index")
        for n in range(300, 900, 20):
            fill(client, 20, n, variants=10000)
        await_fact(lambda: client.counted_memory() <= limit, "the memory is within the limit")
        check(number(client, "evicted_keys") > 0, "keys were evicted")
        check(number(client, "search_used_memory_indexes") > 1 << 20, "but not many more than necessary")
        await_fact(lambda: client.ask(COUNT) == [client.ask("DBSIZE")], "the index has the remaining keys")


@pytest.mark.no_sanitizers
def test_with_too_few_volatile_keys():
    with nodes.Cluster(build.SERVER, 1, ["--maxmemory-policy", "volatile-lru"]) as (node,), Connection(node) as client:
        fill(client, 300, variants=300)
        # With these, the whole index is smaller than maxmemory, so it fits however slow eviction is.
        for n in range(50):
            client.do("SETRANGE", f"padding:{n}", 100000, "x")
        limit_memory(client, 1 << 20)
        client.ask(CREATE)
        check(str(client.ask(COUNT)).startswith("-OOM the index 'i'"), "the index does not fit")
        await_fact(lambda: number(client, "search_used_memory_indexes") == 0, "its memory is freed")
        await_fact(lambda: client.ask("SET session x EX 1000") == "+OK", "a key may be evicted")
        check(str(client.ask(COUNT)).startswith("-OOM the index 'i'"), "it still does not fit")
        expect(client.ask("GET session"), "x", "nothing is evicted for an attempt that has to fail")
        client.ask("CONFIG SET maxmemory-policy allkeys-lru")
        await_fact(lambda: isinstance(client.ask(COUNT), list), "it is built when more keys may be evicted")


@pytest.mark.no_sanitizers
def test_restart_at_maxmemory():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        with Connection(node) as client:
            fill(client, 300, variants=300)
            client.ask(CREATE)
            expect(client.ask(COUNT), [300], "the index is built")
            limit = limit_memory(client, -number(client, "search_used_memory_indexes") // 12)
        node.process.send_signal(signal.SIGTERM)
        node.process.wait()
        node.command += ["--maxmemory", str(limit)]
        node.start()
        await_served(node)
        with Connection(node) as client:
            expect(client.ask(COUNT), [300], "a full node gets its index back")


@pytest.mark.no_sanitizers
@pytest.mark.long
def test_outgrows_the_process():
    cluster = nodes.Cluster(build.SERVER, 1)
    cluster.nodes[0].command[:0] = ["prlimit", f"--data={160 << 20}"]
    with cluster as (node,), Connection(node) as client:
        client.ask(CREATE)
        keys = 0
        while keys < 50000 and isinstance(reply := client.ask(COUNT), list):
            fill(client, 200, keys, variants=1 << 30)
            keys += 200
        check(str(reply).startswith("-OOM the index 'i'"), f"the index is given up: {reply}")
        await_fact(lambda: number(client, "search_used_memory_indexes") < 1 << 20, "it is freed")
        expect(client.ask("DBSIZE"), keys, "the keys are served")


def test_crash_while_indexing():
    with web.cluster(build.SERVER, 1, ["--enable-debug-command", "yes"]) as (node,):
        with Connection(node) as client:
            client.ask(CREATE)
            client.ask("FT.CREATE raft:crash PREFIX 1 k: SCHEMA n NUMERIC")
            client.socket.sendall(b"MULTI\r\nHSET k:0 n 0\r\nFT.SEARCH raft:crash *\r\nEXEC\r\n")
            check(client.ends(), "the transaction crashes the node")
        expect(node.process.wait(), -signal.SIGABRT, "the first crash")
        check("indexing keys for search" in node.log(), "the report names the indexing")
        node.start()
        expect(node.process.wait(PATIENCE_SECONDS), -signal.SIGABRT, "the second crash")
        node.start()
        await_served(node)
        with Connection(node) as client:
            expect(client.ask("HGET k:0 n"), "0", "the transaction is not blamed")
            expect(client.ask(COUNT), [1], "other indexes work")
            check("is disabled on this node" in client.ask("FT.SEARCH raft:crash *"), "its queries fail")
            expect(number(client, "search_indexes_disabled"), 1, "INFO")
        web.await_finding(node, "index-disabled", "degraded")
        await_fact(lambda: "The search index 'raft:crash' is disabled" in node.log(), "the server log")
        node.process.send_signal(signal.SIGTERM)
        node.process.wait()
        node.command += ["--enable-debug-command", "local"]  # Any client could create such an index.
        node.start()
        await_fact(lambda: node.ask("FT.SEARCH raft:crash * LIMIT 0 0") == b"*1\r\n:1\r\n", "a restart enables it")


def test_temporary_index():
    """Queries on a follower keep it alive through a failover. It then expires with its keys."""
    with nodes.Cluster(build.SERVER, 3) as cluster:
        leader, follower = nodes.leader(cluster), nodes.follower(cluster)
        with Connection(follower) as client:
            wait_until(lambda: client.ask(CREATE.replace("SCHEMA", "TEMPORARY 4 SCHEMA")) == "+OK", "it is on", cluster)
            client.ask("MSET other 1")
            client.ask("HSET k:1 n 1")
            client.ask("SET timer 1 PX 6000")
            leader.kill()
            wait_until(lambda: client.ask(COUNT) != [1] or not client.do("EXISTS", "timer"), "time passes", cluster)
            expect(client.ask(COUNT), [1], "an index that is in use")
            wait_until(lambda: client.ask("FT._LIST") == [], "the index expires", cluster)
            expect(client.ask("KEYS *"), ["other"], "the keys")
        wait_until(lambda: any("'i' has expired" in node.log() for node in cluster), "the leader logs it", cluster)


def test_outage_is_not_idle_time():
    def uptime():
        return int(re.search(r"uptime_in_seconds:(\d+)", leader.do("INFO", "server"))[1])

    with nodes.Cluster(build.SERVER, 3) as cluster:
        leader = nodes.leader(cluster)
        with Connection(leader) as client:
            wait_until(lambda: client.ask(CREATE.replace("SCHEMA", "TEMPORARY 5 SCHEMA")) == "+OK", "it is on", cluster)
            client.ask("HSET k:1 n 1")
        followers = [node for node in cluster if node is not leader]
        for node in followers:
            node.kill()
        due = uptime() + 7
        wait_until(lambda: uptime() >= due, "the period passes", cluster)
        for node in followers:
            node.start()
        nodes.wait_until_served(cluster)
        leader.do("SET", "timer", 1, "PX", 500)
        wait_until(lambda: leader.do("EXISTS", "timer") == 0, "the leader has looked at the index", cluster)
        expect(leader.do("EXISTS", "k:1"), 1, "the key")
