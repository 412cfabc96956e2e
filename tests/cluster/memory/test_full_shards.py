"""Full shards without maxmemory: clients of the standalone port, and slots that move out of them and into them."""
import concurrent.futures
import contextlib
import os
import re
import signal

import pytest

from harness import shards
from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection
from harness.memory_limits import fill, is_refusal, limited_shards, pipeline, restart
from harness.process import suspend
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers]

SMALL, LARGE = 64, 1024
SLOT = (3300, 3300)  # of the keys {b}…


def fill_queue(client, name):
    value = os.urandom(1000)
    return 10 * len(fill(client, lambda _: ["RPUSH", name, *[value] * 10], 50))


def exhaust(client, tag):
    """A script that has written goes on above the first threshold."""
    script = "redis.call('DEL', KEYS[1] .. 'none') return redis.call('RPUSH', KEYS[1], ARGV[1])"
    value = os.urandom(60000)
    fill(client, lambda _: ["EVAL", script, 1, f"{tag}rest", value], 5)


def outcome(source, target, *ranges):
    """The state of a new job, or the reason for its failure."""
    expect(shards.start_migration(source, target, *ranges), "+OK", "CLUSTER MIGRATESLOTS")
    pair = source[0], target[0]

    def has_ended():
        newest = source[0].ask("CLUSTER GETSLOTMIGRATIONS").partition(b"message")[0]
        return re.search(b"success|failed", newest) or any(node.process.poll() is not None for node in pair)
    await_fact(has_ended, "the job ends")
    for node in pair:
        check(node.process.poll() is None, f"the node runs: {node.log()[-2000:]}")
    job = source.jobs()[0]
    return job["message"] if job["state"] == "failed" else job["state"]


# --- the standalone port ---------------------------------------------------------------------------------------------

@pytest.mark.smoke
@pytest.mark.parametrize("entry", [0, 1], ids=["own_shard", "other_shard"])
def test_writes_through_the_gateway(entry):
    with limited_shards([SMALL], [LARGE]) as groups:
        client = Connection(groups[entry][0].standalone)
        length = fill_queue(client, "{b}")
        exhaust(client, "{b}")
        check("node 1 (64 MB) is full" in client.do("SET", "{b}k", "v"), "the error names the node")
        expect(pipeline(client, [["LLEN", "{b}"], ["SET", "{a}", "v"]]), [length, "+OK"], "reads, and the other shard")
        expect(len(client.ask("LPOP {b} 100")), 100, "a pop")
        expect(pipeline(client, [["LTRIM", "{b}", length // 2, -1], ["SET", "{b}k", "v" * 100_000]]), ["+OK", "+OK"],
               "a deletion makes room for the next write")


@pytest.mark.long
def test_many_writers_through_the_gateway():
    """The fullest node is a follower, so a refusal needs its report, while new writes keep arriving."""
    def write(_):
        with Connection(other[0].standalone) as writer:
            return [writer.do("RPUSH", "{b}", "v" * 1000) for _ in range(20)]

    with limited_shards([LARGE, LARGE, SMALL], [LARGE]) as (full, other):
        full[0].do("RAFT", "TRANSFER", Connection(full[0]).info("raft_node_id"))
        client = Connection(other[0].standalone)
        fill_queue(client, "{b}")
        exhaust(client, "{b}")
        before = int(Connection(full[0]).info("raft_last_applied_index"))
        with concurrent.futures.ThreadPoolExecutor(20) as pool:
            replies = [reply for part in pool.map(write, range(20)) for reply in part]
        check(all(map(is_refusal, replies)), f"all are refused: {set(replies)}")
        entries = int(Connection(full[0]).info("raft_last_applied_index")) - before
        check(entries < 3 * len(replies), f"{len(replies)} refusals take {entries} log entries")


@pytest.mark.parametrize("entry", [0, 1], ids=["own_shard", "other_shard"])
def test_large_replies_through_the_gateway(entry):
    with limited_shards([SMALL], [LARGE]) as groups:
        client = Connection(groups[0][0])
        fill_queue(client, "{b}")
        exhaust(client, "{b}")
        read = ["LRANGE", "{b}", 0, 20000]
        for commands in [read], [["MULTI"], read, ["EXEC"]], [["LRANGE", "{b}", 0, 500]] * 60:
            with Connection(groups[entry][0].standalone) as reader, contextlib.suppress(ConnectionError):
                pipeline(reader, commands)
            expect(client.ask("PING"), "+PONG", "the node runs")
        expect(len(Connection(groups[entry][0].standalone).ask("LRANGE {b} 1 200")), 200, "a smaller reply")


# --- moving slots ----------------------------------------------------------------------------------------------------

def repeat(statement, count):
    script = f"for i = ARGV[1] * {count}, ARGV[1] * {count} + {count - 1} do redis.call({statement}) end return 1"
    return lambda client: fill(client, lambda number: ["EVAL", script, 1, "{b}", number], 2)


def grow_document(client):
    client.do("JSON.SET", "{b}", "$", "[]")
    fill(client, lambda _: ["JSON.ARRAPPEND", "{b}", "$", *['{"a":"%s"}' % ("v" * 500)] * 20], 20)


SHAPES = {
    "list": lambda client: fill_queue(client, "{b}"),
    "string": lambda client: client.do("SETRANGE", "{b}", 15 * MB, "x"),
    "document": grow_document,
    "long_names": repeat("'SET', '{b}' .. string.rep('n', 500) .. i, i", 200),
    "small_keys": repeat("'SET', '{b}' .. i, i", 1000),
    "hash": repeat("'HSET', '{b}', i, string.rep('v', 100)", 1000),
    "sorted_set": repeat("'ZADD', '{b}', i, string.rep('v', 100) .. i", 1000),
    "stream": repeat("'XADD', '{b}', '*', 'job', string.rep('v', 100)", 1000),
}
QUICK_SHAPES = ("list", "string", "document", "long_names")


@pytest.mark.parametrize("shape", [
    pytest.param(name, marks=pytest.mark.full if name in QUICK_SHAPES else pytest.mark.long) for name in SHAPES])
def test_slot_leaves_an_exhausted_shard(shape):
    with limited_shards([SMALL], [LARGE]) as (source, target):
        expect(source.do("CONFIG", "SET", "enabled-modules", "json"), "+OK", "JSON")
        client = Connection(source[0])
        SHAPES[shape](client)
        exhaust(client, "{b}")
        digests = ["DEBUG", "DIGEST-VALUE", "{b}", "{b}rest"]
        content = [client.do("DBSIZE"), client.do(*digests)]
        check(isinstance(content[1], list), f"the digests: {content[1]}")
        expect(client.ask("CONFIG SET cluster-migration-max-slot-size 100mb"), "+OK", "a setting can be changed")
        expect(outcome(source, target, SLOT), "success", "the job")
        expect([target.do("DBSIZE"), target.do(*digests)], content, "the target has the keys")
        expect(client.do("SET", "key", "v" * MB), "+OK", "the source accepts writes again")


@pytest.mark.long
def test_target_stops_reading():
    """The source repeats the pieces of a step until it times out. It rests after the first step, for up to 2 s."""
    with limited_shards([SMALL], [LARGE]) as (source, target):
        client = Connection(source[0])
        client.do("SETRANGE", "{b}", 2 * MB, "x")
        length = fill_queue(client, "{c}")
        exhaust(client, "{c}")
        expect(client.ask("CONFIG SET cluster-migration-max-slot-size 100mb cluster-migration-pace 1"), "+OK",
               "the settings")
        expect(shards.start_migration(source, target, SLOT, (7365, 7365)), "+OK", "CLUSTER MIGRATESLOTS")
        await_fact(lambda: target.do("DBSIZE") > 0, "the first slot moves")
        expect(target.do("SET", "{a}", "v"), "+OK", "a write, by which time the target has answered the source")
        suspend(target[0])
        await_fact(lambda: source.jobs()[0]["message"] == "the target does not answer", "the source waits")
        client.ask("DEL {c}rest")  # It waits until the step has ended.
        expect(client.ask("LLEN {c}"), length, "the source runs")
        target[0].process.send_signal(signal.SIGCONT)
        expect(shards.await_jobs(source)[0]["state"], "success", "the job")
        expect(target.do("LLEN", "{c}"), length, "the target has the queue")


def fill_slots(client):
    value = os.urandom(5000)
    return len(fill(client, lambda number: ["SET", f"{{{number % 2000}}}{number}", value], 100))


@pytest.mark.long
def test_slots_fill_the_target():
    """The target's own clients fill it at the same time."""
    with limited_shards([2 * SMALL], [SMALL]) as (source, target):
        count = fill_slots(Connection(source[0].standalone))
        expect(source.do("CONFIG", "SET", "cluster-migration-pace", 100), "+OK", "the pace")
        expect(shards.start_migration(source, target, (0, 15000)), "+OK", "CLUSTER MIGRATESLOTS")
        await_fact(lambda: target.do("DBSIZE") > 1000, "keys arrive")
        length = fill_queue(Connection(target[0]), "{a}")
        job = shards.await_jobs(source)[0]
        expect((job["state"], job["message"]), ("failed", "the target has too little memory on its smallest node"),
               "the job")
        restart(target)
        expect(source.do("DBSIZE") + target.do("DBSIZE"), count + 1, "no key is lost")
        expect(target.do("LLEN", "{a}"), length, "nor is any job")


@pytest.mark.long
def test_target_fills_up_while_a_slot_is_staged():
    """The source stops in the middle of a large step. The target saves and loads the staged keys with its own."""
    with limited_shards([LARGE], [2 * SMALL]) as (source, target):
        source.do("SETRANGE", "{b}", 20 * MB - 1, "x")
        client = Connection(target[0])
        expect(shards.start_migration(source, target, SLOT), "+OK", "CLUSTER MIGRATESLOTS")
        await_fact(lambda: int(client.info("cluster_staged_bytes")) > 12 * MB or client.do("DBSIZE"), "pieces arrive")
        suspend(source[0])
        length = fill_queue(client, "{a}")
        exhaust(client, "{a}")
        expect(client.ask("SAVE"), "+OK", "SAVE")
        restart(target)
        source[0].process.send_signal(signal.SIGCONT)
        expect(pipeline(Connection(target[0]), [["LLEN", "{a}"], ["DEL", "{a}"]]), [length, 1], "the queue is kept")
        if shards.await_jobs(source)[0]["state"] != "success":
            await_fact(lambda: outcome(source, target, SLOT) == "success", "the slot moves when there is room")
        expect(target.do("STRLEN", "{b}"), 20 * MB, "the value")


@pytest.mark.full
def test_full_gateway_loses_no_job():
    """The queue's shard has room for the reply, but the client's node does not."""
    with limited_shards([SMALL], [LARGE]) as ((gateway,), (owner,)):
        producer, client = Connection(owner), Connection(gateway.standalone)
        fill_queue(Connection(gateway), "{b}ballast")
        client.send("BLPOP", "{a}jobs", 0)
        await_fact(lambda: Connection(gateway).info("blocked_clients") == "1", "a worker waits")
        expect(producer.do("RPUSH", "{a}jobs", b"v" * 20 * MB, b"v" * (MB // 2)), 2, "a large job and a smaller one")
        forms = [[line.split() for line in form.split(";")] for form in (
            "LPOP {a}jobs", "BLPOP {a}jobs 0", "LINDEX {a}jobs 0", "EVAL return(redis.call('LPOP',KEYS[1])) 1 {a}jobs",
            "MULTI; LRANGE {a}jobs 0 -1; DEL {a}jobs; EXEC")]
        with concurrent.futures.ThreadPoolExecutor(len(forms)) as pool:  # Each waits for memory first.
            replies = list(pool.map(lambda form: pipeline(Connection(gateway.standalone), form)[-1], forms))
        replies.append(client.read())
        check(all("OOM" in reply for reply in replies), f"the large job is refused: {replies}")
        expect([len(client.ask("RPOP {a}jobs")), len(producer.ask("LPOP {a}jobs"))], [MB // 2, 20 * MB], "the jobs")


def test_deletion_after_a_refused_read():
    with limited_shards([SMALL], [SMALL]) as (first, second), Connection(second[0].standalone) as client:
        length = fill_queue(Connection(first[0]), "{b}queue")
        commands = [["LRANGE", "{b}queue", 0, -1], ["LTRIM", "{b}queue", length, -1], ["LLEN", "{b}queue"]]
        read, deletion, left = pipeline(client, commands)
        expect([read[:4], deletion[:4], left], ["-OOM", "-OOM", length], "the pipeline")
        _, read, deletion, left = pipeline(client, [["LREM", "{b}none", 0, "v"], *commands])
        expect([read[:4], deletion[:4], left], ["-OOM", "-OOM", length], "the same behind a write")


def test_deletions_do_not_wait_for_reads_of_other_slots():
    """A client library may send the commands of all its callers on one connection."""
    pairs = 200
    with limited_shards([LARGE], [LARGE]) as (first, second), Connection(second[0].standalone) as client:
        def entries():
            return int(Connection(first[0]).info("raft_entries_applied"))

        before = entries()
        expect(pipeline(client, [["GET", "{c}read"], ["DEL", "{b}deleted"]] * pairs), [None, 0] * pairs, "the replies")
        check(entries() - before < pairs / 4, "the deletions share log entries")
