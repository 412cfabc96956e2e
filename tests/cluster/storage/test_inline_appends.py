"""A single node that does not sync each write makes small log writes on its event loop."""
import concurrent.futures
import pathlib
import re
import select

import pytest

from harness import build, hanging, nodes, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact

UNSYNCED = ["--raft-fsync", "no"]
WRITES = 50
BLOCK = 4096


def loop_bytes(node):
    """What the loop's thread has written. Replies do not count, because they leave through send()."""
    text = pathlib.Path(f"/proc/{node.process.pid}/task/{node.process.pid}/io").read_text(encoding="utf-8")
    return int(re.search(r"wchar: (\d+)", text)[1])


def inline_blocks(node, client, value="x"):
    """How many blocks the loop writes for WRITES commands."""
    before = loop_bytes(node)
    for _ in range(WRITES):
        expect(client.do("SET", "key", value), "+OK", "SET")
    return (loop_bytes(node) - before) // BLOCK


def await_inline(node, client):
    await_fact(lambda: inline_blocks(node, client) >= WRITES, "the loop writes each command")


def restart(node):
    node.kill()
    node.start()
    await_fact(node.has_logged_ready, "the node restarts")
    return Connection(node)


@pytest.mark.smoke
@pytest.mark.threaded
def test_only_small_unsynced_writes():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        expect(inline_blocks(node, Connection(node)), 0, "synced writes")
    with nodes.Cluster(build.SERVER, 1, UNSYNCED) as (node,):
        client = Connection(node)
        await_inline(node, client)
        before = int(client.info("raft_log_appends"))
        await_inline(node, client)
        check(int(client.info("raft_log_appends")) >= before + WRITES, "INFO counts the writes")


def test_large_writes_use_the_thread():
    with nodes.Cluster(build.SERVER, 1, UNSYNCED) as (node,):
        check(inline_blocks(node, Connection(node), "x" * 70_000) < WRITES, "the loop writes at most marks")


@pytest.mark.threaded
@pytest.mark.parametrize("io_threads", [1, 2])
def test_loop_and_thread_take_turns(io_threads):
    """The writes have all sizes and fill several segments, while another client requests syncs."""
    def write(number):
        with Connection(node) as client:
            for step in range(150):
                size = 70_000 if step % 30 == number else step * 37 % 9000
                expect(client.do("RPUSH", f"list{number}", chr(97 + step % 26) * size), step + 1, "RPUSH")
                if number == 0 and step % 10 == 0:
                    expect(client.ask("WAITAOF 1 0 0"), [1, 0], "WAITAOF")

    def lists(client):
        return [client.do("LRANGE", f"list{number}", 0, -1) for number in range(4)]

    with nodes.Cluster(build.SERVER, 1, [*UNSYNCED, "--io-threads", str(io_threads)]) as (node,):
        await_inline(node, Connection(node))
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(write, range(4)))
        await_inline(node, Connection(node))
        written = lists(Connection(node))
        check(lists(restart(node)) == written, "a process crash loses nothing")


def test_second_member_ends_it():
    """With raft-fsync no, the writes stay unsynced."""
    options = ["--raft-fsync", "no", "--raft-secret", "between-the-nodes"]
    with nodes.Cluster(build.SERVER, 1, options) as (first,):
        client = Connection(first)
        await_inline(first, client)
        with nodes.Cluster(build.SERVER, 1, ["--join", "%s:%d" % first.address, *options]) as (second,):
            expect(inline_blocks(first, client), 0, "the writes of a cluster")
            expect(second.do("GET", "key"), "x", "the new member has the data")


def faulty_node(*arguments):
    if not build.has_http():
        pytest.skip("this build has no HTTP port")
    return hanging.cluster(build.SERVER, build.preload("faulty_disk"), 1, [*UNSYNCED, *arguments])


def count_until(client, condition, what):
    """Increments a counter until the condition holds while a reply is missing. Returns the last value."""
    values = [0]

    def is_stuck():
        if select.select([client.socket], [], [], 0)[0]:
            values.append(client.read())
            client.send("INCR", "counter")
            return False
        return condition() and not select.select([client.socket], [], [], 0)[0]

    client.send("INCR", "counter")
    await_fact(is_stuck, what)
    return values[-1]


@pytest.mark.no_sanitizers
def test_frozen_volume():
    with faulty_node() as (node,):
        client, switch = Connection(node), pathlib.Path(node.directory + ".frozen")
        switch.touch()
        count = count_until(client, lambda: web.status(node).get("stalled_ms", 0) > 1100,
                            "the reply waits for the write, and the HTTP port reports the blocked loop")
        switch.unlink()
        expect(client.read(), count + 1, "the reply")
        await_fact(lambda: "blocked all clients for" in node.log(), "the log names the cause")
        expect(inline_blocks(node, client), 0, "the thread takes over after a slow write")
        expect(client.info("raft_disk_state"), "ok", "the disk's state")


@pytest.mark.no_sanitizers
def test_slow_writes():
    with faulty_node() as (node,):
        client, switch = Connection(node), pathlib.Path(node.directory + ".throttled")
        await_inline(node, client)
        switch.touch()
        check(inline_blocks(node, client) < WRITES // 2, "the thread takes over")
        switch.unlink()
        await_inline(node, client)


@pytest.mark.no_sanitizers
def test_hung_sync():
    with faulty_node("--raft-disk-timeout", "1000") as (node,):
        writer, reader = Connection(node), Connection(node)
        await_inline(node, writer)
        hanging.hang(node)
        count = count_until(writer, lambda: reader.info("raft_disk_state") == "stalled", "writes wait for the sync")
        expect(reader.ask("GET key"), "x", "reads continue")
        hanging.resume(node)
        expect(writer.read(), count + 1, "the reply")
        await_inline(node, writer)


@pytest.mark.no_sanitizers
def test_full_disk():
    with faulty_node() as (node,):
        writer, reader = Connection(node), Connection(node)
        await_inline(node, writer)
        switch = pathlib.Path(node.directory + ".copying")
        switch.touch()
        count = count_until(writer, lambda: reader.info("raft_disk_state") == "full", "the write waits for space")
        expect(count, 0, "acknowledged writes")
        expect(reader.ask("GET key"), "x", "reads continue")
        switch.unlink()
        await_fact(lambda: reader.info("raft_disk_state") == "ok", "the node notices the space")
        reply = writer.read()
        check(reply == 1 or reply.startswith(("-UNKNOWN", "-MISCONF")), f"the reply: {reply}")
        await_inline(node, writer)
        counter = reader.ask("GET counter")
        expect(restart(node).ask("GET counter"), counter, "the log is intact")


@pytest.mark.no_sanitizers
def test_failed_write():
    with faulty_node() as (node,):
        client = Connection(node)
        await_inline(node, client)
        pathlib.Path(node.directory + ".failing").touch()
        client.send("SET", "key", "lost")
        expect(node.process.wait(PATIENCE_SECONDS), 1, "the exit status")
        with pytest.raises(ConnectionError):
            client.read()
        check(re.search(r"writing of log-\d+ failed: Input/output error", node.log()), "the log says why")
