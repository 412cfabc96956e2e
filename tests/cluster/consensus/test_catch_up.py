"""A new node catches up over a slow link while saves replace the snapshot in transfer, with raft-history on.
tests/unit/replica/test_catch_up.c has the other cases, in virtual time."""
import glob
import re

import pytest

from harness import build, corpus, nodes, slow_link, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.http]

MEGABYTES = 8
PROGRESS = r"phase=transfer,done_bytes=[1-9]\d*,total_bytes=\d+,eta_seconds=[1-9]\d*,slows_writes=no"
STATUS = r"node 4: receiving the snapshot, \d of 9 MiB, about [1-9]\d* s left\r"


def kept_files(members):
    return [path for node in members for path in glob.glob(f"{node.directory}/snapshot-s*.tmp")]


def shows_progress(node):
    return (re.search(f"raft_catch_up4:{PROGRESS}", node.ask("INFO raft").decode())
            and re.search(f"^catch-up +{STATUS}", node.ask("RAFT STATUS").decode(), re.M))


def exports_progress(node):
    metrics = web.metrics(node)
    done, size, remaining = (metrics.get(f'hamok_catch_up_{name}{{peer="4",phase="transfer"}}', 0)
                             for name in ("done_bytes", "size_bytes", "remaining_seconds"))
    return 0 < done < size and remaining > 0


def resp3_status(node):
    client = corpus.Client(node.address, 3)
    reply = client.ask("RAFT STATUS").decode()
    client.close()
    return reply


def write_and_save(members):
    """More than a log file, so that each save could compact the log."""
    client = Connection(nodes.leader(members))
    for _ in range(64):
        client.do("SET", "changing", "y" * 65536)
    for node in members:
        expect(Connection(node).do("SAVE"), "+OK", "SAVE during the transfer")


@pytest.mark.full
def test_catch_up_over_slow_link():
    with web.cluster(build.SERVER, 3, [*slow_link.ARGUMENTS, "--raft-history", "1h"]) as members:
        slow_link.fill(members, MEGABYTES)
        founders = list(members)
        new = slow_link.add_node(members, 1_000_000)
        new.link.bytes_left = 6_000_000  # so the transfer outlasts the saves, however slow they are
        new.start()
        for node in members:
            await_fact(lambda: shows_progress(node), f"INFO and RAFT STATUS on {node.address} show the progress")
        await_fact(lambda: exports_progress(founders[0]), "/metrics has the progress")
        expect(Connection(new).info("master_sync_in_progress"), "1", "the field that Redis's tools watch")
        check(re.search(r"inflight-bytes\s+:\d+\s+\$5\s+nodes.*catch-up\s+\$\d+\s+node 4: [^\n]*\n\$9\s+node-role",
                        resp3_status(founders[0]), re.S), "in RESP3 it keeps its place after the members")
        for _ in range(2):
            write_and_save(founders)
        expect(len(kept_files(founders)), 1, "kept snapshots")

        new.link.rate, new.link.bytes_left = 1e9, float("inf")
        await_fact(lambda: b"raft_num_voting_nodes:4" in new.ask("INFO raft"), "the new node becomes a voter")
        check(nodes.equal_states(members), "all nodes have the same state")
        client = Connection(new)
        expect(client.info("raft_snapshots_installed"), "1", "installed snapshots")
        check(int(client.info("rdb_last_load_keys_loaded")) > 0, "their keys are counted")
        expect(client.info("raft_snapshot_parts_received"), str(4 * MEGABYTES + 1), "received parts")
        await_fact(lambda: not kept_files(founders), "the kept snapshot is removed")
        await_fact(lambda: not any(b"raft_catch_up" in node.ask("INFO raft") for node in members), "the catch-up ends")
        expect({Connection(node).info("raft_history_gaps") for node in founders}, {"0"}, "gaps in the history")


@pytest.mark.full
def test_rewrite_waits_for_a_transfer():
    """Otherwise a job that repeats BGREWRITEAOF would restart every long transfer."""
    with nodes.Cluster(build.SERVER, 2, slow_link.ARGUMENTS) as members:
        slow_link.fill(members, MEGABYTES)
        client, new = Connection(members.leader()), slow_link.add_node(members, 1_000_000)
        new.link.bytes_left = 6_000_000
        new.start()
        await_fact(lambda: re.search("transfer,done_bytes=[1-9]", client.do("INFO", "raft")), "the transfer begins")

        def rewrites_until(done_bytes):
            client.do("INCR", "n")
            client.do("BGREWRITEAOF")
            return int(Connection(new).info("raft_snapshot_parts_received")) << 18 >= done_bytes

        await_fact(lambda: rewrites_until(4_000_000), "the transfer continues")
        expect(client.info("aof_rewrite_in_progress"), "1", "the rewrite waits")
        new.link.rate, new.link.bytes_left = 1e9, float("inf")
        await_fact(lambda: b"raft_num_voting_nodes:3" in new.ask("INFO raft"), "the new node becomes a voter")
        expect(Connection(new).info("raft_snapshot_parts_received"), str(4 * MEGABYTES + 1), "received parts")
        await_fact(lambda: client.info("aof_rewrite_in_progress") == "0", "the rewrite ends")
        expect(kept_files(members), [], "kept snapshots")


@pytest.mark.long
def test_rewrite_waits_for_a_witness():
    """It fetches a snapshot in order to compact its log."""
    with nodes.Cluster(build.SERVER, 2, slow_link.ARGUMENTS) as members:
        data_nodes = list(members)
        witness = slow_link.add_node(members, 1e9, [*slow_link.ARGUMENTS, "--raft-role", "witness"])
        witness.start()
        await_fact(lambda: b"raft_num_voting_nodes:3" in witness.ask("INFO raft"), "the witness becomes a voter")
        slow_link.fill(data_nodes, MEGABYTES)
        client = Connection(witness)
        client.do("RAFT", "SNAPSHOT")
        before = int(client.info("raft_snapshot_parts_received"))
        witness.link.rate = 1_000_000
        data_nodes[0].do("INCR", "n")
        client.do("BGREWRITEAOF")

        def has_finished():
            for node in data_nodes:
                node.do("INCR", "n")
                node.do("BGREWRITEAOF")
            return client.info("aof_rewrite_in_progress") == "0"

        await_fact(has_finished, "the witness has fetched a whole snapshot")
        check(int(client.info("raft_snapshot_parts_received")) >= before + 4 * MEGABYTES, "over the slow link")
        await_fact(lambda: not kept_files(data_nodes), "the kept snapshot is removed")
