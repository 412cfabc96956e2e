"""A full cluster refuses writes and stays up: the incidents that users have, and what they see of them."""
import os
import shutil
import signal
import subprocess

import pytest

from harness import build, nodes, web
from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection
from harness.memory_limits import KINDS, exhaust, fill, is_refusal, limited, pipeline, prefix, restart
from harness.process import suspend
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers]

SMALL = 96


def sizes(*long_sizes):
    """RLIMIT_DATA is the default case. The control group's files are on a disk, which takes longer."""
    return pytest.mark.parametrize("kind, size", [
        pytest.param("rlimit", SMALL, marks=pytest.mark.full), pytest.param("cgroup", SMALL, marks=pytest.mark.long),
        *(pytest.param(kind, size, marks=pytest.mark.long) for kind in KINDS for size in long_sizes)])


def fill_queue(client, size=1000):
    value = os.urandom(size)
    return len(fill(client, lambda _: ["RPUSH", "queue", *[value] * 10], 50)) * 10


@pytest.mark.long
@pytest.mark.parametrize("kind", KINDS)
def test_queue_without_consumer(kind):
    with limited(kind, [SMALL]) as members:
        client = Connection(members[0])
        length = fill_queue(client)
        expect(client.ask("LLEN queue"), length, "the queue has every acknowledged job")
        check(length * 1000 > SMALL * MB // 2, f"{length} jobs take most of the memory")
        restart(members)
        client = Connection(members[0])
        expect(client.ask("LLEN queue"), length, "so it has after a restart")
        expect(client.ask("SAVE"), "+OK", "it can be saved")
        restart(members)
        expect(pipeline(Connection(members[0]), [["DEL", "queue"], ["SET", "k", "v" * MB]]), [1, "+OK"],
               "its deletion makes room for the next write")


@pytest.mark.long
@pytest.mark.parametrize("kind, size, share", [*((kind, 512, 0.85) for kind in KINDS), ("cgroup", 4096, 0.92)])
@pytest.mark.sampled
def test_capacity(kind, size, share):
    with limited(kind, [size]) as members:
        client = Connection(members[0])
        value = os.urandom(1000)
        count = len(fill(client, lambda number: ["MSET", *(word for n in range(20) for word in (f"{number}:{n}", value))], 50))
        check(client.counted_memory() > share * size * MB, f"{client.counted_memory() // MB} MB of data fit")
        client.socket.settimeout(None)
        expect(client.ask("SAVE"), "+OK", "they can be saved")
        restart(members)
        expect(members[0].do("DBSIZE"), 20 * count, "and loaded")


@sizes(256)
def test_pipelined_copies(kind, size):
    with limited(kind, [size]) as members:
        client = Connection(members[0])
        client.do("SETRANGE", "large", size * MB // 12 - 1, "x")
        replies = pipeline(client, [["COPY", "large", f"copy:{n}"] for n in range(25)])
        check(all(reply == 1 or is_refusal(reply) for reply in replies), f"each copy is made or refused: {replies}")
        check(2 <= replies.count(1) < 12, f"{replies.count(1)} copies fit")
        restart(members)


@pytest.mark.long
@sizes(256)
@pytest.mark.parametrize("maxmemory", ["0", "70%"])
@pytest.mark.sampled
def test_values_of_another_size(kind, size, maxmemory):
    with limited(kind, [size], "--maxmemory", maxmemory) as members:
        client = Connection(members[0])

        def fill_with(name, length):
            for start in range(0, 10**7, 500):
                if set(pipeline(client, [["SET", f"{name}:{n}", "v" * length] for n in range(start, start + 500)])) != {"+OK"}:
                    return start
            return None
        count = fill_with("small", 600)
        full = client.counted_memory()
        for start in range(0, count, 1000):
            client.do("DEL", *(f"small:{n}" for n in range(start, start + 1000) if n % 5 != 0))
        fill_with("large", 3000)
        check(client.counted_memory() > 0.9 * full, f"{client.counted_memory()} of {full} bytes are in use again")
        restart(members)
        members[0].kill()
        export = subprocess.run([*prefix(kind, size), build.SERVER, "--dir", members[0].directory, "--export",
                                 members[0].directory + ".rdb"], capture_output=True, check=False)
        expect(export.returncode, 0, f"an export within the same limit: {export.stderr[-300:]}")
        restart(members)


@sizes(256)
def test_replacement_in_one_script(kind, size):
    """Its deletions free no page, and nothing runs between its commands."""
    with limited(kind, [size]) as members:
        client = Connection(members[0])
        count = 100 * len(fill(client, lambda number: ["EVAL", "for i = 1, 100 do redis.call('SET', ARGV[1] * 100 + i, "
                                                       "string.rep('v', 600)) end return 1", 0, number], 5))
        client.do("DEL", *range(count - 6000, count + 500))
        script = (f"for i = 1, {count} do if i % 5 ~= 0 then redis.call('DEL', i) end end "
                  f"return redis.call('SETRANGE', 'large', {count * 300}, 'x')")
        expect(client.do("EVAL", script, 0), count * 300 + 1, "a large value takes the memory of the small ones")
        restart(members)


@pytest.mark.long
@sizes(256)
@pytest.mark.parametrize("limits", [[1], [2, 1, 1]], ids=["one_node", "unequal_nodes"])
@pytest.mark.sampled
def test_cache(kind, size, limits):
    """The larger node's maxmemory is more than the others can hold."""
    options = ["--maxmemory", "70%", "--maxmemory-policy", "allkeys-lru"]
    with limited(kind, [size * factor for factor in limits], *options) as members:
        client = Connection(members[0])
        client.do("RAFT", "TRANSFER", client.info("raft_node_id"))
        for length in (600, 3000):
            for start in range(0, size * MB // length, 500):
                replies = pipeline(client, [["SET", f"{length}:{n}", "v" * length] for n in range(start, start + 500)])
                expect(set(replies), {"+OK"}, "a cache refuses nothing")
        check(client.counted_memory() > 0.4 * size * MB, "nor does it evict much more than it must")
        restart(members)


@sizes(256)
def test_unequal_nodes(kind, size):
    with limited(kind, [2 * size, size, size], "--maxmemory", "70%") as members:
        client = Connection(members[0])
        length = fill_queue(client)
        small = [Connection(node).info("raft_node_id") for node in members[1:]]
        await_fact(lambda: is_refusal(client.do("RPUSH", "queue", "v" * 100_000)), "the queue stays full")
        check(client.info("raft_memory_fullest_node") in small, "a small node is the fullest")
        restart(members)
        check(members[1].do("LLEN", "queue") >= length, "it has every acknowledged job")


@pytest.mark.parametrize("is_killed, others_mb", [
    pytest.param(True, 2 * SMALL, id="killed", marks=pytest.mark.long),
    pytest.param(False, 2 * SMALL, id="frozen", marks=pytest.mark.long),
    pytest.param(True, None, id="only_it_has_a_limit")])
def test_absent_member(is_killed, others_mb):
    """It will apply the log later, so it still counts. But writes do not wait for its reports."""
    with limited("rlimit", [others_mb, others_mb, SMALL]) as members:
        *large, small = members
        client = Connection(large[0])
        client.do("RAFT", "TRANSFER", client.info("raft_node_id"))
        if is_killed:
            small.kill()
        else:
            suspend(small)
        length = fill_queue(client)
        expect(pipeline(client, [["LTRIM", "queue", length // 2, -1], ["SET", "k", 1]]), ["+OK", "+OK"], "room is made")
        length = length - length // 2 + fill_queue(client)
        if is_killed:
            small.start()
        else:
            small.process.send_signal(signal.SIGCONT)
        await_fact(lambda: small.ask("LLEN queue") == b":%d\r\n" % length, "the small node catches up")


@pytest.mark.long
@sizes(256)
def test_pending_entries(kind, size):
    """XREADGROUP runs on a full node, so that a stream can be drained. Without XACK it exhausts the node."""
    with limited(kind, [size]) as members:
        client = Connection(members[0])
        client.ask("XGROUP CREATE stream workers 0 MKSTREAM")
        script = "for i = 1, 2000 do redis.call('XADD', 'stream', '*', 'job', ARGV[1]) end return 1"
        fill(client, lambda _: ["EVAL", script, 0, "v" * 60], 5)
        read = "return #redis.call('XREADGROUP', 'GROUP', 'workers', 'a', 'COUNT', 2000, 'STREAMS', 'stream', '>')"
        check(len(fill(client, lambda _: ["EVAL", read, 0], 5)) > 10, "many entries are delivered")
        await_fact(lambda: is_refusal(client.ask("XREADGROUP GROUP workers a COUNT 2000 STREAMS stream >")),
                   "XREADGROUP is refused")
        expect(client.ask("SAVE"), "+OK", "the pending entries are saved")
        restart(members)
        client = Connection(members[0])
        first = client.ask("XPENDING stream workers")[1]
        expect(client.do("XACK", "stream", "workers", first), 1, "XACK runs")
        expect(client.ask("XTRIM stream MAXLEN 0") > 0 and client.ask("SET k 1"), "+OK", "XTRIM makes room")


@pytest.mark.long
def test_copies_of_large_values():
    """Their arguments are small. tests/unit/storages/test_pieces.c has the other such commands."""
    with limited("rlimit", [192]) as members:
        client = Connection(members[0])
        expect(client.do("RPUSH", "jobs", b"v" * 36 * MB), 1, "a large job")
        script = "for i = 1, 1000 do redis.call('ZADD', 'scores', i, ARGV[1] .. i .. ARGV[2]) end return 1"
        expect(pipeline(client, [["EVAL", script, 0, f"{n}:", "v" * 1000] for n in range(50)]), [1] * 50, "a large set")
        fill_queue(client)
        expect(client.ask("LTRIM queue 2000 -1"), "+OK", "a little room is made")
        for keys in "jobs jobs", "jobs active", "active jobs":
            client.ask("BGSAVE")
            expect(len(client.ask(f"LMOVE {keys} LEFT LEFT")), 36 * MB, "a move has the delivery reserve")
        for line in ("SORT jobs ALPHA STORE copy", "ZRANGESTORE copy scores 0 -1"):
            check(is_refusal(client.ask(line)), f"{line} is refused")
        expect(pipeline(client, [["DEL", "queue", "scores"], ["SORT", "jobs", "ALPHA", "STORE", "copy"]]), [2, 1],
               "with room it runs")
        restart(members)


@pytest.mark.long
def test_witness():
    with limited("rlimit", [1024, 1024, 64], witnesses=1) as members:
        witness = Connection(members[2]).info("raft_node_id")
        for node in members[:2]:
            check(f"node {witness} (64 MB)" in node.do("SET", "k", b"v" * 66 * MB), "the error names the witness")
        expect(pipeline(Connection(members[0]), [["SET", "k", b"v" * 14 * MB]] * 6), ["+OK"] * 6, "less is accepted")


@pytest.mark.full
def test_free_memory_does_not_depend_on_addresses():
    """They are random, and the allocator's metadata counts against RLIMIT_DATA."""
    free = []
    for _ in range(12):
        with limited("rlimit", [800]) as (node,), Connection(node) as client:
            expect(client.do("SETRANGE", "untouched", 400 * MB, "x"), 400 * MB + 1, "a large value")
            await_fact(lambda client=client: int(client.info("mem_free")) < 400 * MB, "it is measured")
            free.append(int(client.info("mem_free")))
    check(max(free) - min(free) < 4 * MB, f"the free memory of each start: {free}")


@pytest.mark.long
def test_import_names_the_remedy(tmp_path):
    with limited("rlimit", [128]) as (node,):
        client = Connection(node)
        fill_queue(client)
        expect(client.ask("SAVE"), "+OK", "a dump")
        shutil.copy(f"{node.directory}/dump.rdb", tmp_path)
    done = subprocess.run([*prefix("rlimit", 64), build.SERVER, "--dir", tmp_path, "--port", str(nodes.free_port([]))],
                          capture_output=True, text=True, errors="replace", timeout=120, check=False)
    check("start it with more memory" in done.stdout, f"the log of a smaller node: {done.stdout[-1000:]}")


@pytest.mark.smoke
@pytest.mark.http
def test_what_operators_see():
    with web.cluster(build.SERVER, 1, ["--memory-limit", "48mb"]) as (node,):
        client = Connection(node)
        expect(client.info_fields("raft_memory_state", "total_system_memory"), ["ok", str(48 * MB)], "at first")

        def shows(low, full, level):
            metrics = web.metrics(node)
            return (metrics["hamok_memory_low"], metrics["hamok_memory_full"],
                    web.status(node)["health"]["level"]) == (low, full, level)
        push = ["RPUSH", "queue", *["v" * 1000] * 300]
        while client.info("raft_memory_state") == "ok":
            check(isinstance(client.do(*push), int), "nothing is refused before the warning")
        check(isinstance(client.do(*push), int), "nor right after it")
        await_fact(lambda: shows(1, 0, "warning"), "the warning")
        web.await_finding(node, "memory-low", "degraded")
        exhaust(client, "queue")
        expect(client.do(*push), "-OOM command not allowed when the memory of node 1 (48 MB) is full: delete keys, "
               "or give that node more memory.", "the error")
        await_fact(lambda: shows(1, 1, "critical"), "the full node")
        check(int(client.info("raft_memory_headroom_bytes")) < 0, "it has no headroom")
        check("is nearly full" in node.log() and "writes that add data are refused" in node.log(), "the server log")
        expect(client.ask("CONFIG SET memory-limit 64mb"), "+OK", "the node gets more memory")
        await_fact(lambda: client.ask("SET k 1") == "+OK", "writes resume")
