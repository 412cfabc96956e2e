"""Compares the commands for slot migration with those of a Valkey cluster, and uses valkey-cli as the balancer."""
import contextlib
import re
import subprocess

from harness import build, nodes, programs, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.sentinels import fields
from harness.shards import do
from harness.waits import PATIENCE_SECONDS, wait_until

KEYS = 300
# The first node owns the slots 0 to 9999, and the second the rest. SELF and OTHER are their ids.
REQUESTS = [f"MIGRATESLOTS {arguments}" for arguments in (
    "", "SLOTSRANGE", "SLOTSRANGE 1", "SLOTSRANGE 16384", "SLOTSRANGE 1 2", "SLOTSRANGE 1 2 3", "SLOTSRANGE 1 2 NODE",
    "SLOTSRANGE NODE OTHER", "SLOTSRANGE 1 NODE OTHER", "SLOTS 1 2 NODE OTHER", "SLOTSRANGE a 2 NODE OTHER",
    "SLOTSRANGE 1 b NODE OTHER", "SLOTSRANGE -1 2 NODE OTHER", "SLOTSRANGE 1 16384 NODE OTHER",
    "SLOTSRANGE 3 2 NODE OTHER", "SLOTSRANGE 1 5 3 8 NODE OTHER", "SLOTSRANGE 1 2 TO OTHER", "SLOTSRANGE 1 2 NODE abc",
    f"SLOTSRANGE 1 2 NODE {'z' * 40}", "SLOTSRANGE 1 2 NODE SELF", "SLOTSRANGE 10000 10001 NODE OTHER",
    "SLOTSRANGE 1 2 NODE OTHER x", "SLOTSRANGE 1 2 NODE OTHER SLOTSRANGE",
    "SLOTSRANGE 1 2 NODE OTHER SLOTSRANGE 2 3 NODE OTHER")] + [
    "CANCELSLOTMIGRATIONS", "CANCELSLOTMIGRATIONS x", "GETSLOTMIGRATIONS x", "FORGET", "FORGET abc",
    "COUNTKEYSINSLOT 16000", "GETKEYSINSLOT 16000 1", "COUNT-FAILURE-REPORTS OTHER", "REPLICAS OTHER",
    "migrateslots slotsrange 1 1 7 9 node OTHER"]


@contextlib.contextmanager
def valkey_cluster(program):
    lines = ["cluster-enabled yes", "repl-diskless-sync-delay 0"]
    with RedisServer(*lines, program=program) as first, RedisServer(*lines, program=program) as second:
        do(first, "CLUSTER", "ADDSLOTSRANGE", 0, 9999)
        do(second, "CLUSTER", "ADDSLOTSRANGE", 10000, 16383)
        do(first, "CLUSTER", "MEET", *second.address)
        wait_until(lambda: all("cluster_state:ok" in do(node, "CLUSTER", "INFO") for node in (first, second)), "Valkey")
        yield first, second


def transcript(first, second):
    """The replies to REQUESTS, and then the job that the last one has started, without its ids and times."""
    ids = {"SELF": do(first, "CLUSTER", "MYID"), "OTHER": do(second, "CLUSTER", "MYID")}
    replies = [do(first, "CLUSTER", *(ids.get(word, word) for word in line.split())) for line in REQUESTS]
    wait_until(lambda: fields(do(first, "CLUSTER", "GETSLOTMIGRATIONS")[0])["state"] == "success", "the job's end")
    job = fields(do(first, "CLUSTER", "GETSLOTMIGRATIONS")[0])
    expect((job.pop("source_node"), job.pop("target_node")), (ids["SELF"], ids["OTHER"]), "the job's nodes")
    check(re.fullmatch("[0-9a-f]{40}", job.pop("name")), "the job's name")
    with contextlib.closing(Connection(first)) as client:
        client.send("HELLO", 3)
        client.send("PING")
        client.send("CLUSTER", "GETSLOTMIGRATIONS")
        while client.file.readline() != b"+PONG\r\n":
            pass
        client.file.readline()
        expect(client.file.read(1), b"%", "a job is a map in RESP3")
    return replies, [(name, type(value) if name.endswith(("_time", "_size")) else value) for name, value in job.items()]


def compare(valkey, a, b):
    shards.migrate(a, b, (10000, 16383))
    with valkey_cluster(valkey) as pair:
        wanted, wanted_job = transcript(*pair)
    got, job = transcript(a.leader(), b.leader())
    for line, ours, theirs in zip(REQUESTS, got, wanted):
        expect(ours, theirs, line)
    expect(job[:len(wanted_job)], wanted_job, "the job's fields")


def run_cli(cli, *arguments):
    done = subprocess.run([cli, "--cluster", *arguments], capture_output=True, text=True, check=False,
                          timeout=2 * PATIENCE_SECONDS)
    check(done.returncode == 0 and "ERR" not in done.stdout, f"{arguments}: {done.stdout[-600:]}{done.stderr}")


def slot_counts(groups):
    return [sum(last - first + 1 for first, last in ranges) for ranges in shards.await_agreement(groups)]


def balance(cli, groups):
    entry, atomic = "%s:%d" % nodes.follower(groups[0]).address, "--cluster-use-atomic-slot-migration"
    with shards.Client(*groups) as client:
        for number in range(KEYS):
            client.do("SET", f"key:{number}", number)
        shards.await_agreement(groups)
        run_cli(cli, "check", entry)
        run_cli(cli, "rebalance", entry, "--cluster-use-empty-primaries", atomic)
        counts = slot_counts(groups)
        check(max(counts) - min(counts) <= 2, f"the slots are balanced: {counts}")
        run_cli(cli, "check", entry, "--cluster-search-multiple-owners")
        run_cli(cli, "reshard", entry, "--cluster-from", groups[2].node_id(), "--cluster-to", groups[1].node_id(),
                "--cluster-slots", "100", "--cluster-yes", atomic)
        expect(slot_counts(groups), [counts[0], counts[1] + 100, counts[2] - 100], "reshard")
        run_cli(cli, "rebalance", entry, "--cluster-weight", f"{groups[1].node_id()}=0", f"{groups[2].node_id()}=0",
                atomic)
        expect(slot_counts(groups), [shards.SLOTS, 0, 0], "the weight 0 empties a shard")
        expect([group.do("DBSIZE") for group in groups], [KEYS, 0, 0], "all keys are back")


@programs.with_reference("valkey")
def test_compare_and_balance(reference):
    with shards.Shards(build.SERVER, [3, 1, 1]) as groups:
        compare(reference, *groups[:2])
        balance(reference.removesuffix("-server") + "-cli", groups)
