"""Cluster mode on real processes: the topology through failures, turning the mode on and off, bootstrap, restarts,
backups, and what is refused. test_cluster_replies.py compares the replies with Redis's."""
import os
import shutil
import signal
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.process import suspend
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = pytest.mark.no_sanitizers

ON = ["--cluster-enabled", "yes"]
ARGUMENTS = [*ON, "--raft-unsealed-timeout", "3000"]
DISABLED = "-ERR This instance has cluster support disabled"
CROSSSLOT = "-CROSSSLOT Keys in request don't hash to the same slot"
OTHER_DATABASE = "-ERR only database 0 is available in cluster mode: run SELECT 0"
REFUSED = "-ERR cluster-enabled can't be turned on: "

# What a node of a Redis Cluster may have in its redis.conf.
REDIS_CONF = """cluster-enabled yes
cluster-config-file nodes-6379.conf
cluster-node-timeout 5000
cluster-port 16379
cluster-replica-validity-factor 0
cluster-migration-barrier 1
cluster-allow-replica-migration no
cluster-require-full-coverage no
cluster-replica-no-failover no
cluster-allow-reads-when-down yes
cluster-allow-pubsubshard-when-down yes
cluster-link-sendbuf-limit 1gb
cluster-announce-bus-port 16380
cluster-announce-ip 192.0.2.1
cluster-announce-port 6380
cluster-announce-hostname node.example
cluster-announce-human-nodename first
cluster-preferred-endpoint-type hostname
appendonly yes
"""


@pytest.fixture
def members():
    with nodes.Cluster(build.SERVER, 3, ARGUMENTS) as started:
        nodes.avoid_elections(started)
        yield started


def ask(node, line):
    client = Connection(node)
    try:
        return client.ask(line)
    finally:
        client.close()


def listed_ports(node):
    """Those in CLUSTER SLOTS, the master's first; or the error."""
    reply = ask(node, "CLUSTER SLOTS")
    return reply if isinstance(reply, str) else [entry[1] for entry in reply[0][2:]]


def flags(node):
    """{port: flags} of CLUSTER NODES."""
    lines = [line.split() for line in ask(node, "CLUSTER NODES").splitlines()]
    return {int(words[1].split("@")[0].split(":")[1]): words[2].split(",") for words in lines}


def healths(node):
    entries = [dict(zip(entry[::2], entry[1::2])) for entry in ask(node, "CLUSTER SHARDS")[0][3]]
    return {entry["port"]: entry["health"] for entry in entries}


def port(node):
    return node.address[1]


def await_all_listed(members):
    for node in members:
        await_fact(lambda node=node: node.ask("CLUSTER SLOTS").startswith(b"*1\r\n*%d" % (2 + len(members))),
                   "all members are listed")


@pytest.mark.smoke
def test_bootstrap():
    """No node ever looks like a standalone server."""
    cluster = nodes.Cluster(build.SERVER, 3, ARGUMENTS)
    first = cluster.nodes[0]
    first.start()
    await_fact(lambda: first.ask("SELECT 0") == b"+OK\r\n", "the node listens")
    expect(Connection(first).info("cluster_enabled"), "1", "INFO before the bootstrap")
    expect(ask(first, "CLUSTER SLOTS"), "-CLUSTERDOWN this node has not loaded its data yet", "before the bootstrap")
    for node in cluster.nodes[1:]:
        node.start()
    for node in cluster.nodes:
        await_fact(lambda node=node: node.ask("MSET a 1 b 2")[:8] not in (b"", b"-LOADING"), "the node serves")
        expect(ask(node, "EXISTS a"), 0, "the first write to several slots was refused")


def try_topology(members):
    await_all_listed(members)
    leader = nodes.leader(members)
    follower, other = (node for node in members if node is not leader)
    ids = {port(node): ask(node, "CLUSTER MYID") for node in members}
    expect(len({ask(node, "CLUSTER MYSHARDID") for node in members}), 1, "one shard id")
    for node in members:
        expect({entry[1]: entry[2] for entry in ask(node, "CLUSTER SLOTS")[0][2:]}, ids, "ids")
        expect(listed_ports(node)[0], port(leader), "the leader is the master")
        expect(len(ask(node, "CLUSTER LINKS")), 2, "links")
        expect(ask(node, f"SET {{t}}{port(node)} 1"), "+OK", "every node takes writes")
    expect(ask(other, "CLUSTER COUNTKEYSINSLOT 15891"), 3, "a follower counts all acknowledged keys")
    expect(len(ask(follower, "CLUSTER GETKEYSINSLOT 15891 2")), 2, "GETKEYSINSLOT")
    expect(sorted(line.split()[0] for line in ask(other, f"CLUSTER REPLICAS {ids[port(leader)]}")),
           sorted(ids[port(node)] for node in (follower, other)), "REPLICAS")

    expect(ask(other, "CONFIG SET cluster-announce-port 7"), "+OK", "CONFIG SET")
    await_fact(lambda: 7 in listed_ports(leader), "another node reports the announced port")
    ask(other, "CONFIG SET cluster-announce-port 0")
    await_fact(lambda: 7 not in listed_ports(leader) + listed_ports(follower), "and the real port again")

    expect(ask(follower, "CLUSTER FAILOVER"), "+OK", "CLUSTER FAILOVER")
    expect(flags(follower)[port(follower)], ["myself", "master"], "after CLUSTER FAILOVER")
    return ids


def test_quick_switches(members):
    """CONFIG SET takes effect although its node has not applied the previous switch yet."""
    leader = nodes.leader(members)
    first, second = Connection(leader), Connection(nodes.follower(members))
    for _ in range(5):
        expect(first.ask("CONFIG SET cluster-enabled no"), "+OK", "off on the leader")
        expect(second.ask("CONFIG SET cluster-enabled yes"), "+OK", "on through a follower")
        expect(first.ask("EXISTS a b"), CROSSSLOT, "after two switches on different nodes")
    first.socket.sendall(b"CONFIG SET cluster-enabled no\r\nCONFIG SET cluster-enabled yes\r\nEXISTS a b\r\n")
    expect([first.read() for _ in range(3)], ["+OK", "+OK", CROSSSLOT], "two switches in one pipeline")
    await_all_listed(members)
    check(nodes.equal_states(members), "equal states")


def test_quick_changes(members):
    """The same holds for the other cluster settings."""
    first, second = Connection(nodes.leader(members)), Connection(nodes.follower(members))
    for _ in range(5):
        expect(first.ask("CONFIG SET maxmemory-samples 7"), "+OK", "changed on the leader")
        expect(second.ask("CONFIG SET maxmemory-samples 5"), "+OK", "changed back through a follower")
        expect(first.ask("SET barrier 1"), "+OK", "the leader has applied both")
        expect(first.ask("CONFIG GET maxmemory-samples"), ["maxmemory-samples", "5"], "the later value")
    for line, reply in (("WATCH a", "+OK"), ("MULTI", "+OK"), ("CONFIG SET maxmemory-samples 5", "+QUEUED"),
                        ("EXEC", ["+OK"])):
        expect(first.ask(line), reply, "an unchanged value in a transaction that watches keys")
    refusal = ("-ERR a setting of the whole cluster can't be changed in a transaction "
               "that watches keys or has conditions")
    for lines in (("WATCH a", "MULTI", "CONFIG SET maxmemory-samples 6", "EXEC"),
                  ("MULTI", "CONFIG SET maxmemory-samples 6", "EXEC NX missing")):
        expect([first.ask(line) for line in lines][-1], [refusal], lines)
        expect(first.ask("CONFIG GET maxmemory-samples"), ["maxmemory-samples", "5"], "the refused value is not set")
    check(nodes.equal_states(members), "equal states")


def try_failures(members, ids):
    leader = nodes.leader(members)
    follower, other = (node for node in members if node is not leader)
    suspend(other)
    await_fact(lambda: port(other) not in listed_ports(follower), "a follower detects a frozen follower")
    other.process.send_signal(signal.SIGCONT)
    await_all_listed(members)

    leader = nodes.leader(members)
    follower, other = (node for node in members if node is not leader)
    leader.kill()
    await_fact(lambda: ids[port(leader)] not in [link[3] for link in ask(follower, "CLUSTER LINKS")], "the link ends")
    listed = listed_ports(follower)
    check(listed[0] in (port(follower), port(other)) and port(leader) not in listed,
          f"the first query after a crash gets the new master: {listed}")
    expect(flags(follower)[port(leader)], ["slave", "fail"], "the dead node in NODES")
    expect(healths(follower)[port(leader)], "fail", "the dead node in SHARDS")

    survivor = nodes.follower([follower, other])
    (other if survivor is follower else follower).kill()
    await_fact(lambda: ask(survivor, "CLUSTER LINKS") == [], "the last link ends")
    expect(listed_ports(survivor), "-CLUSTERDOWN no leader is known to this node", "SLOTS without a quorum")
    check("cluster_state:fail" in ask(survivor, "CLUSTER INFO"), "INFO without a quorum")
    expect(flags(survivor)[port(survivor)], ["myself", "slave"], "NODES without a quorum")

    for node in members:
        if node.process is None:
            node.start()
    await_all_listed(members)
    expect({port(node): ask(node, "CLUSTER MYID") for node in members}, ids, "ids after restarts")
    check(nodes.equal_states(members), "equal states")


def test_topology_and_failures(members):
    ids = try_topology(members)
    nodes.set_election_timeout(members, 400)
    try_failures(members, ids)


def try_switching(node):
    client = Connection(node)
    for line in ("CLUSTER SLOTS", "CLUSTER other", "READONLY"):
        expect(client.ask(line), DISABLED, line)
    with RedisServer() as source:
        expect(client.do("REPLICAOF", *source.address), "+OK", "REPLICAOF")
        expect(client.ask("CONFIG SET cluster-enabled yes"),
               REFUSED + "the cluster follows a Redis: run REPLICAOF NO ONE first", "while following")
        expect(client.ask("REPLICAOF NO ONE FORCE"), "+OK", "REPLICAOF NO ONE")
    for line, reply in (
            ("SELECT 3", "+OK"),
            ("SET k 1", "+OK"),
            ("CONFIG SET cluster-enabled yes hz 20", REFUSED + "database 3 has keys: move them to database 0 or "
                                                               "delete them"),
            ("CONFIG GET hz", ["hz", "10"]),
            ("MOVE k 0", 1),
            ("CONFIG SET cluster-enabled yes", "+OK"),
            ("GET k", OTHER_DATABASE),
            ("SELECT 0", "+OK"),
            ("CLUSTER GETKEYSINSLOT 7629 10", ["k"]),
            ("CLUSTER FORGET x", "-ERR Unknown node x"),
            ("ACL SETUSER app on nopass +@all -@admin", "+OK"),
            ("AUTH app x", "+OK"),
            ("CLUSTER KEYSLOT k", 7629),
            ("CLUSTER FAILOVER", "-NOPERM User app has no permissions to run the 'cluster' command")):
        expect(client.ask(line), reply, line)

    with RedisServer(f"replicaof 127.0.0.1 {port(node)}") as replica:
        expect(ask(node, "SET replicated 1"), "+OK", "SET")
        await_fact(lambda: ask(replica, "GET replicated") == "1", "a Redis replica follows")

    expect(ask(node, "SAVE"), "+OK", "SAVE")
    node.kill()
    node.start()
    await_fact(lambda: node.ask("CLUSTER COUNTKEYSINSLOT 7629") == b":1\r\n", "the mode survives a restart")


def try_restore(server, dump):
    for arguments, reply in (([], CROSSSLOT), (["--cluster-enabled", "no"], ["1", None])):
        cluster = nodes.Cluster(server, 1, arguments)
        os.makedirs(cluster.nodes[0].directory)
        shutil.copy(dump, cluster.nodes[0].directory)
        with cluster as (node,):
            expect(ask(node, "MGET k other"), reply, f"a backup restored with {arguments}")


def failed_start(server, arguments, dump=None):
    """The output of a start that must fail."""
    cluster = nodes.Cluster(server, 1, [*ON, *arguments])
    try:
        os.makedirs(cluster.nodes[0].directory)
        if dump is not None:
            shutil.copy(dump, cluster.nodes[0].directory)
        done = subprocess.run(cluster.nodes[0].command, capture_output=True, text=True, check=False,
                              timeout=PATIENCE_SECONDS)
        expect(done.returncode, 1, f"the exit status with {arguments}")
        return done.stdout + done.stderr
    finally:
        cluster.__exit__()


def test_one_node():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        try_switching(node)
        dump = os.path.join(node.directory, "dump.rdb")
        try_restore(build.SERVER, dump)
        client = Connection(node)
        for line in ("CONFIG SET cluster-enabled no", "SELECT 1", "MSET a 1 b 2", "SAVE"):
            expect(client.ask(line), "+OK", line)
        expect(client.ask("CLUSTER SLOTS"), DISABLED, "after turning it off")
        check("database 1 has keys" in failed_start(build.SERVER, [], dump), "a dump with another database")
        for arguments, text in ((["--replicaof", "127.0.0.1", str(port(node))], "replicaof is not allowed"),
                                (["--cluster-databases", "2"], "only database 0")):
            check(text in failed_start(build.SERVER, arguments), text)


def test_redis_conf():
    cluster = nodes.Cluster(build.SERVER, 1)
    path = os.path.join(cluster.root, "redis.conf")
    with open(path, "w", encoding="utf-8") as file:
        file.write(REDIS_CONF)
    cluster.nodes[0].command.insert(1, path)
    with cluster as (node,):
        expect(ask(node, "CLUSTER SLOTS")[0][2][:2], ["node.example", 6380], "the announced endpoint")
        check("Without effect: cluster-node-timeout" in node.log(), "a directive without effect is logged")
