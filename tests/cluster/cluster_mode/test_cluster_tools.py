"""The cluster options of redis-cli and redis-benchmark, against three nodes in cluster mode and single ones."""
import os
import re
import subprocess

import pytest

from harness import build, nodes, programs, shards
from harness.checks import check, expect
from harness.sentinels import ask
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers, programs.with_reference("debian", "redis_8", "valkey")]

KEYS = 20


@pytest.fixture
def cli(reference):
    return reference.removesuffix("-server") + "-cli"


@pytest.fixture
def cluster():
    with nodes.Cluster(build.SERVER, 3, ["--cluster-enabled", "yes"]) as members:
        nodes.avoid_elections(members)
        await_fact(lambda: all([len(slots) for slots in ask(node, "CLUSTER SLOTS")] == [5] for node in members),
                   "every node lists a master and two replicas")
        yield members


def run(*command, text=None):
    done = subprocess.run([str(word) for word in command], input=text, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=PATIENCE_SECONDS, check=False)
    return done.returncode, re.sub(r"\x1b\[[0-9;]*m", "", done.stdout)


def expect_output(command, patterns):
    status, output = run(*command)
    check(status == 0 and all(re.search(pattern, output) for pattern in patterns), f"{command}: {status}\n{output}")


def address(node):
    return "%s:%d" % node.address


def test_cli(cli, cluster):
    commands = "".join(f"SET key:{number} {number}\n" for number in range(KEYS))
    for node in cluster:
        expect(run(cli, "-c", "-p", node.address[1], text=commands), (0, "OK\n" * KEYS), "-c is never redirected")
        expect_output([cli, "--cluster", "check", address(node), "--cluster-search-multiple-owners"],
                      ["All nodes agree about slots configuration", "All 16384 slots covered",
                       r"2 additional replica\(s\)", "No multiple owners found"])
    first = address(nodes.follower(cluster))
    expect_output([cli, "--cluster", "info", first],
                  [rf"{address(nodes.leader(cluster))} .* -> {KEYS} keys \| 16384 slots \| 2 (slaves|replicas)"])
    expect_output([cli, "--cluster", "call", first, "DBSIZE"], [rf"{address(node)}: {KEYS}\n" for node in cluster])


def test_benchmark(reference, cluster):
    """Redis's benchmark needs two masters, with a Redis Cluster too. Valkey's accepts one."""
    benchmark = reference.removesuffix("-server") + "-benchmark"
    command = [benchmark, "--cluster", "-p", cluster[0].address[1], "-q", "-c", 4, "-n", 200, "-t", "set,get,mset"]
    if "valkey" in os.path.basename(benchmark):
        expect_output(command, [rf"{test}: [0-9.]+ requests per second" for test in ("SET", "GET", r"keys\)")])
    else:
        status, output = run(*command)
        check(status == 1 and "Invalid cluster: 1 node(s)" in output, f"{command}: {status}\n{output}")


def test_after_failover(cli, cluster):
    nodes.set_election_timeout(cluster, 400)
    dead = nodes.leader(cluster)
    dead.kill()
    nodes.avoid_elections(cluster.running())
    leader = nodes.leader(cluster)
    nodes.await_ok(leader, "SET key:0 again")
    expect_output([cli, "--cluster", "check", address(leader)],
                  [rf"M: \w+ {address(leader)}", "All nodes agree", "All 16384 slots covered"])


def known_nodes(node):
    return len(ask(node, "CLUSTER NODES").splitlines())


def test_create(cli):
    with shards.Shards(build.SERVER, [1] * 6, meet=False) as groups:
        singles = [node for (node,) in groups]
        status, output = run(cli, "--cluster", "create", *map(address, singles), "--cluster-replicas", 1,
                             "--cluster-yes")
        check(status == 1 and "docs/operate/shards.md" in output, f"create: {status}\n{output}")
        unused = nodes.free_port([])
        for node in singles:
            check("MEET is refused" in ask(node, f"CLUSTER MEET 127.0.0.1 {unused}"), "each master and replica refuses")
            expect(known_nodes(node), 1, "no node has joined")
        groups[1][0].kill()
        groups[1].restart()
        expect(groups[1].do("CLUSTER", "MEET", *singles[0].address), "+OK", "MEET works after a restart")


def test_add_node(cli):
    with shards.Shards(build.SERVER, [1, 1], meet=False) as ((first,), (second,)):
        # A script for a Redis Cluster of one node asks for all slots.
        for line in ("ADDSLOTSRANGE 0 99 101 16383", "ADDSLOTS 100 100", "ADDSLOTS x", "ADDSLOTSRANGE 0 16384"):
            check("is not supported" in ask(second, f"CLUSTER {line}"), line)
        expect([ask(second, "SET key 1"), ask(second, "DEL key")], ["+OK", 1], "the node keeps serving")
        add_node = [cli, "--cluster", "add-node", address(second), address(first)]
        status, output = run(*add_node, "--cluster-slave")
        check(status == 1 and "has left the cluster again" in output, f"a replica: {status}\n{output}")
        await_fact(lambda: known_nodes(first) == 1, "no shard is left behind")
        check(ask(second, "SET key 1").startswith("-MOVED"), "the node does not become a master of all slots")
        for value in ("no", "yes"):
            nodes.await_ok(second, f"CONFIG SET cluster-enabled {value}")
        expect_output(add_node, ["New node added correctly"])
        await_fact(lambda: known_nodes(first) == 2, "a plain add-node adds a shard")
        reply = ask(first, f"CLUSTER REPLICATE {ask(second, 'CLUSTER MYID')}")
        check(reply.endswith("use RAFT ADD"), f"a shard with slots stays: {reply}")
