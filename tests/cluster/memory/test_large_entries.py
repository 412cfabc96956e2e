"""A large log entry fitted when it was accepted. Later it is replayed, read back and received by nodes that are full,
or that hold other entries."""
import concurrent.futures
import pathlib
import signal
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection, request
from harness.memory_limits import KINDS, fill, is_refusal, limited, pipeline, prefix, restart
from harness.process import suspend
from harness.waits import await_fact, wait_until

pytestmark = [pytest.mark.no_sanitizers]

WHOLE_LOG = ["--raft-snapshot-log-min", "4gb", "--raft-log-retain", "4gb", "--raft-snapshot-replay-time", "0"]
ROOMY, DATA, WITNESS = 1024, 256, 128
# The witness can hold this once, but not twice.
WITNESS_VALUE_MB = 60
JOB_BYTES = 4000

kinds = pytest.mark.parametrize("kind", [pytest.param(kind, marks=pytest.mark.long) for kind in KINDS])


def fill_queue(client):
    return len(fill(client, lambda _: ["RPUSH", "queue", *[b"j" * JOB_BYTES] * 10], 20)) * 10


def pass_through(client, megabytes):
    """Leaves nothing but a large entry in the log. A member may not have reported the last deletion yet."""
    value = b"v" * megabytes * MB
    await_fact(lambda: client.do("SET", "large", value) == "+OK", f"{megabytes} MB are accepted")
    expect(client.ask("DEL large"), 1, "they are deleted")


def lead(node, members):
    leader = members.leader()
    if leader is not node:
        nodes.await_ok(leader, "RAFT TRANSFER " + Connection(node).info("raft_node_id"))
    wait_until(lambda: members.leader() is node, "leadership is transferred", members)


def restart_and_serve(members):
    for node in members:
        node.kill()
        node.start()
    nodes.wait_until_served(members)


def await_while_running(node, fact, text):
    await_fact(lambda: node.process.poll() is not None or fact(), text)
    check(node.process.poll() is None, "the node still runs")


@pytest.mark.long
@pytest.mark.parametrize("kind, size, entry_mb, has_snapshot", [
    pytest.param("rlimit", 128, 23, True, marks=pytest.mark.full),
    *(pytest.param(kind, DATA, 70, has_snapshot, marks=pytest.mark.long)
      for kind in KINDS for has_snapshot in (True, False))])
def test_start_of_a_full_node(kind, size, entry_mb, has_snapshot):
    with limited(kind, [size], *WHOLE_LOG) as members:
        client = Connection(members[0])
        if not has_snapshot:
            fill_queue(client)
            client.ask("DEL queue")
        pass_through(client, entry_mb)
        length = fill_queue(client)
        if has_snapshot:
            expect(client.ask("SAVE"), "+OK", "the snapshot covers the entry")
        expect(client.info("raft_first_index"), "1", "the log still has it")
        restart(members)
        expect(members[0].do("LLEN", "queue"), length, "the node has its data")


def expect_export(node, size, *options):
    path = pathlib.Path(node.directory + ".rdb")
    path.unlink(missing_ok=True)
    done = subprocess.run([*prefix("rlimit", size), build.SERVER, "--dir", node.directory, "--export", path, *options],
                          capture_output=True, check=False)
    expect(done.returncode, 0, f"an export within {size} MB: {done.stderr[-300:]}")


@pytest.mark.long
def test_truncated_entry_takes_no_memory():
    size = 64
    with nodes.Cluster(build.SERVER, 3, [*nodes.CALM, *WHOLE_LOG]) as members:
        nodes.avoid_elections(members)
        deposed = members.leader()
        others = nodes.Members(node for node in members if node is not deposed)
        client, observer = Connection(deposed), Connection(deposed)
        expect(client.ask("EXISTS large"), 0, "its login is confirmed")
        text = request("SET", "large", b"v" * size * MB)
        client.socket.sendall(text[:-2])
        for node in others:
            suspend(node)
        client.socket.sendall(text[-2:])
        await_fact(lambda: int(observer.info("raft_inflight_bytes")) > size * MB, "the entry is in the log")
        await_fact(lambda: observer.info("raft_durable_index") == observer.info("raft_current_index"), "it is durable")
        deposed.kill()
        restart_and_serve(others)
        restart_and_serve([deposed])
        expect(deposed.do("SET", "small", "v"), "+OK", "another leader has replaced the entry")
        index = int(Connection(deposed).info("raft_current_index"))
        await_fact(lambda: int(Connection(deposed).info("raft_durable_index")) >= index, "that is durable")
        deposed.kill()
        deposed.command = [*prefix("rlimit", size), *deposed.command]
        deposed.start()
        await_while_running(deposed, lambda: deposed.ask("DBSIZE") == b":1\r\n", "the node starts")
        deposed.kill()
        expect_export(deposed, size)


def test_export_of_a_large_entry_after_a_full_snapshot():
    size = 128
    with limited("rlimit", [size], *WHOLE_LOG) as members:
        client = Connection(members[0])
        fill_queue(client)
        expect(client.ask("SAVE"), "+OK", "the snapshot leaves no room for the entry")
        before = skipped = 0
        while skipped != before + 1:  # The node may add entries of its own.
            before = int(client.info("raft_commit_index"))
            client.ask("LPOP queue")
            skipped = int(client.info("raft_commit_index"))
        client.ask("DEL queue")
        pass_through(client, 31)
        members[0].kill()
        expect_export(members[0], size - 12)
        expect_export(members[0], size - 12, "--skip", str(skipped))
        restart(members)


@kinds
@pytest.mark.parametrize("earlier_mb", [0, 3])
def test_full_leader_feeds_a_follower(kind, earlier_mb):
    """Without earlier entries, the leader reads the large one whenever it probes the follower that is down."""
    with limited(kind, [DATA] * 3, *WHOLE_LOG) as members:
        leader, follower = members.leader(), members.follower()
        client = Connection(leader)
        follower.kill()
        for _ in range(2 * earlier_mb):
            client.do("SET", "earlier", b"e" * (MB // 2))
        pass_through(client, 40)
        length = fill_queue(client)
        check(length * JOB_BYTES > 0.7 * DATA * MB, f"{length} jobs take most of the memory")
        follower.start()
        await_while_running(leader, lambda: follower.ask("LLEN queue") == b":%d\r\n" % length, "it catches up")


@kinds
@pytest.mark.parametrize("is_killed", [True, False])
def test_slow_follower(kind, is_killed):
    """The follower gets the large entries while it is full of data that earlier entries delete."""
    with limited(kind, [ROOMY, ROOMY, DATA], *WHOLE_LOG) as members:
        lead(members[0], members)
        client, follower = Connection(members[0]), members[2]
        fill_queue(client)
        check(nodes.equal_states(members), "the follower is full")
        if is_killed:
            follower.kill()
        else:
            suspend(follower)
        client.ask("DEL queue")
        for _ in range(4):
            pass_through(client, 40)
        if is_killed:
            follower.start()
        else:
            follower.process.send_signal(signal.SIGCONT)
        await_while_running(follower, lambda: follower.ask("DBSIZE") == b":0\r\n", "the follower catches up")


@pytest.mark.long
def test_follower_discards_an_entry_until_it_fits():
    with nodes.Cluster(build.SERVER, 3, nodes.CALM) as members:
        leader, follower = members.leader(), members.follower()
        follower.kill()
        expect(leader.do("SET", "k", b"v" * 32 * MB), "+OK", "the others store the entry")
        follower.command += ["--memory-limit", "32mb"]
        follower.start()
        await_while_running(follower, lambda: "No memory for a log entry of 32 MB" in follower.log(), "it reports that")
        nodes.await_ok(follower, "CONFIG SET memory-limit 0")
        await_fact(lambda: follower.ask("STRLEN k") == b":%d\r\n" % (32 * MB), "it gets the entry again")
        check("Rejected a packet" not in follower.log(), "it has skipped exactly that packet")


@pytest.mark.parametrize("kind, size, entry_mb", [
    pytest.param("rlimit", 64, 23, marks=pytest.mark.full),
    *(pytest.param(kind, WITNESS, WITNESS_VALUE_MB, marks=pytest.mark.long) for kind in KINDS)])
def test_witness_stores_entries_in_a_row(kind, size, entry_mb):
    """The entries are as large as the witness accepts, so it has no memory for I/O threads."""
    with limited(kind, [ROOMY, ROOMY, size], *WHOLE_LOG, "--io-threads", "1", witnesses=1) as members:
        writes = [["SET", "k", b"v" * entry_mb * MB]] * 3
        expect(pipeline(Connection(members.leader()), writes), ["+OK"] * 3, "all are accepted")
        index = int(Connection(members.leader()).info("raft_current_index"))
        await_while_running(members[2], lambda: int(Connection(members[2]).info("raft_durable_index")) >= index,
                            "the witness stores them")
        restart(members)


@kinds
def test_witness_stores_uncommitted_entries(kind):
    """Writes of several clients are in flight at once, and none commits without the witness."""
    with limited(kind, [ROOMY, ROOMY, WITNESS], *WHOLE_LOG, witnesses=1) as members:
        leader, follower = members.leader(), members.follower()
        follower.kill()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            replies = list(pool.map(lambda key: leader.do("SET", key, b"v" * WITNESS_VALUE_MB * MB), "abc"))
        check("+OK" in replies and all(reply == "+OK" or is_refusal(reply) for reply in replies), f"{replies}")
        follower.start()
        nodes.wait_until_served(members)


@kinds
def test_witness_feeds_a_data_node(kind):
    with limited(kind, [ROOMY, ROOMY, WITNESS], *WHOLE_LOG, witnesses=1) as members:
        leader, follower = members.leader(), members.follower()
        follower.kill()
        for key in "abc":
            expect(leader.do("SET", key, b"v" * WITNESS_VALUE_MB * MB), "+OK", "the witness stores the write")
        leader.kill()
        follower.start()
        await_while_running(members[2], lambda: follower.ask("DBSIZE") == b":3\r\n", "the witness passes them on")
        leader.start()
        nodes.wait_until_served(members)
