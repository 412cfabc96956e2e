"""The cluster options of redis-cli and redis-benchmark, against three nodes in cluster mode and single ones.

usage: tests/cluster/cluster_mode/test_cluster_tools.py SERVER [VARIABLE]
  VARIABLE  names another redis-server or valkey-server, whose directory has the tools to use instead of Debian's

Ends with "N passed, N failed"."""
import os
import re
import subprocess
import sys

from harness import nodes, programs, shards
from harness.checks import check, expect
from harness.sentinels import ask
from harness.waits import PATIENCE_SECONDS, await_fact

KEYS = 20


def find_tools(variable):
    """Returns the path of the tools without "-cli" or "-benchmark"."""
    if variable is None:
        return "redis"
    return programs.find_or_skip(variable.removeprefix("HAMOK_").lower()).removesuffix("-server")


def run(*command, text=None):
    done = subprocess.run([str(word) for word in command], input=text, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=PATIENCE_SECONDS, check=False)
    return done.returncode, re.sub(r"\x1b\[[0-9;]*m", "", done.stdout)


def expect_output(command, patterns):
    status, output = run(*command)
    check(status == 0 and all(re.search(pattern, output) for pattern in patterns), f"{command}: {status}\n{output}")


def address(node):
    return "%s:%d" % node.address


def check_cli(cli, cluster):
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


def check_benchmark(benchmark, cluster):
    """Redis's benchmark needs two masters, with a Redis Cluster too. Valkey's accepts one."""
    command = [benchmark, "--cluster", "-p", cluster[0].address[1], "-q", "-c", 4, "-n", 200, "-t", "set,get,mset"]
    if "valkey" in os.path.basename(benchmark):
        expect_output(command, [rf"{test}: [0-9.]+ requests per second" for test in ("SET", "GET", r"keys\)")])
    else:
        status, output = run(*command)
        check(status == 1 and "Invalid cluster: 1 node(s)" in output, f"{command}: {status}\n{output}")


def check_after_failover(cli, cluster):
    dead = nodes.leader(cluster)
    dead.kill()
    leader = nodes.leader(cluster)
    nodes.await_ok(leader, "SET key:0 again")
    expect_output([cli, "--cluster", "check", address(leader)],
                  [rf"M: \w+ {address(leader)}", "All nodes agree", "All 16384 slots covered"])


def known_nodes(node):
    return len(ask(node, "CLUSTER NODES").splitlines())


def check_create(cli, server):
    with shards.Shards(server, [1] * 6, meet=False) as groups:
        singles = [node for (node,) in groups]
        status, output = run(cli, "--cluster", "create", *map(address, singles), "--cluster-replicas", 1,
                             "--cluster-yes")
        check(status == 1 and "docs/operate/shards.md" in output, f"create: {status}\n{output}")
        for node in singles:
            check("MEET is refused" in ask(node, "CLUSTER MEET 127.0.0.1 1"), "each master and replica refuses")
            expect(known_nodes(node), 1, "no node has joined")
        groups[1][0].kill()
        groups[1].restart()
        expect(groups[1].do("CLUSTER", "MEET", *singles[0].address), "+OK", "MEET works after a restart")


def check_add_node(cli, server):
    with shards.Shards(server, [1, 1], meet=False) as ((first,), (second,)):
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


def main(server, variable=None):
    tools = find_tools(variable)
    server = os.environ.get("HAMOK_SERVER") or server
    check_create(f"{tools}-cli", server)
    check_add_node(f"{tools}-cli", server)
    with nodes.Cluster(server, 3, ["--cluster-enabled", "yes"]) as cluster:
        await_fact(lambda: all([len(slots) for slots in ask(node, "CLUSTER SLOTS")] == [5] for node in cluster),
                   "every node lists a master and two replicas")
        check_cli(f"{tools}-cli", cluster)
        check_benchmark(f"{tools}-benchmark", cluster)
        check_after_failover(f"{tools}-cli", cluster)
    return finish()


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) in (2, 3) else __doc__)
