"""The listeners for standalone clients in cluster mode: how a node presents itself on each port, which addresses it
announces, and the way from one group to several shards with an unchanged address."""
import contextlib
import pathlib
import signal
import socket
import ssl
import subprocess

import pytest

from harness import build, nodes, sentinels, shards
from harness.admin import HAMOK_BACKUP, HAMOK_REBALANCE
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.process import suspend
from harness.sentinels import ask, fields
from harness.shards import do
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

ON = ["--cluster-enabled", "yes"]
DISABLED = "-ERR This instance has cluster support disabled"
# What libraries send to find out whether a server is in cluster mode.
PROBES = ["CLUSTER INFO", "CLUSTER NODES", "CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER MYID", "CLUSTER KEYSLOT key",
          "CLUSTER COUNTKEYSINSLOT 1", "CLUSTER REPLICAS id", "READONLY", "READWRITE", "ASKING",
          "CONFIG GET cluster-enabled", "CONFIG GET databases"]


def local(port):
    return "127.0.0.1", port


def info(address, *names):
    with Connection(address) as client:
        return client.info_fields(*names)


def looks(client):
    hello = fields(client.ask("HELLO"))
    return [*client.info_fields("redis_mode", "cluster_enabled", "role"), hello["mode"], hello["role"],
            client.ask("ROLE")[0], *map(client.ask, PROBES)]


def slot_ports(client):
    return {node[1] for each in client.ask("CLUSTER SLOTS") for node in each[2:]}


def run(*command):
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False,
                          timeout=3 * PATIENCE_SECONDS)
    return done.returncode, done.stdout + done.stderr


def succeeds(*command):
    status, output = run(*command)
    check(status == 0, f"{command}: {output}")
    return output


@pytest.mark.smoke
def test_single_redis():
    """Every data node looks like Redis on its standalone port, and is unchanged on `port`."""
    cluster = nodes.Cluster(build.SERVER, 3, [*ON, "--io-threads", "2"], witnesses=1, standalone=True)
    cluster.nodes[2].add_standalone_port()
    with cluster as (*members, witness), RedisServer() as redis, Connection(redis) as reference:
        for node in members:
            with Connection(node.standalone) as client:
                expect(looks(client), looks(reference), "the standalone port")
                expect(client.info_fields("tcp_port", "standalone_connection", "cluster_mode", "cluster_client_port"),
                       [str(node.standalone[1]), "1", "1", str(node.address[1])], "INFO on the standalone port")
                await_fact(lambda node=node: info(node, "standalone_clients") == ["1"], "one standalone client")
                expect(list(map(client.ask, ["MULTI", "CLUSTER KEYSLOT key", "GET key", "EXEC"])),
                       ["+OK", "+QUEUED", "+QUEUED", [DISABLED, None]], "CLUSTER in a transaction")
            expect(info(node, "redis_mode", "cluster_enabled", "standalone_connection"), ["cluster", "1", "0"], "port")
            expect(do(node, "CONFIG", "GET", "cluster-enabled")[1], "yes", "the setting on port")
        await_fact(lambda: sorted(do(node, "ROLE")[0] for node in members) == ["master", "slave"], "the roles on port")
        expect(do(witness.standalone, "ROLE")[0], "witness", "a witness is never a master")
        expect(do(witness.standalone, "GET", "key"), do(witness, "GET", "key"), "a witness refuses on both ports")


def test_listeners():
    """The ports share their limits, and CONFIG SET changes one without touching the others."""
    cluster = nodes.Cluster(build.SERVER, 1, [*ON, "--unixsocket", "socket", "--admin-socket", "yes"], standalone=True)
    (node,) = cluster.nodes
    path = pathlib.Path(cluster.root, "hamok.conf")
    path.write_text("port-mode standalone\n", encoding="utf-8")
    node.command.insert(1, str(path))
    with cluster, Connection(node) as operator, Connection(node.standalone) as early:
        expect(operator.info_fields("redis_mode", "cluster_client_port"), ["standalone", "0"], "port-mode in a file")
        expect(info(f"{node.directory}/socket", "redis_mode"), ["standalone"], "unixsocket follows port-mode")
        expect(info(f"{node.directory}/admin.sock", "redis_mode"), ["cluster"], "the admin socket does not")
        status, output = run(HAMOK_REBALANCE, "%s:%d" % node.address)
        check(status == 0 and "over 1 shard" in output, f"it needs no port for cluster clients: {output}")

        with socket.create_server(local(nodes.free_port([]))) as taken:
            reply = operator.do("CONFIG", "SET", "standalone-port", taken.getsockname()[1], "port-mode", "cluster")
        check("Unable to listen on this port" in reply, reply)
        expect(info(node.standalone, "redis_mode") + info(node, "redis_mode"), ["standalone"] * 2, "after a failure")

        moved, added = nodes.free_port([]), nodes.free_port([])
        settings = {"standalone-port": moved, "cluster-client-port": added, "standalone-pipeline-order": "slot",
                    "standalone-split": "yes"}
        expect(operator.do("CONFIG", "SET", *(word for each in settings.items() for word in each)), "+OK", "CONFIG SET")
        check(nodes.is_free(node.standalone[1]), "the former port is closed")
        expect(early.ask("PING"), "+PONG", "its connections stay")
        expect(info(local(moved), "redis_mode") + info(local(added), "redis_mode"), ["standalone", "cluster"], "modes")
        expect(operator.ask("CONFIG REWRITE"), "+OK", "CONFIG REWRITE")
        lines = path.read_text(encoding="utf-8").splitlines()
        for name, value in {**settings, "port-mode": "standalone", "cluster-enabled": "yes"}.items():
            check(f"{name} {value}" in lines, f"{name} in {lines}")

        wait_until(lambda: operator.info("connected_clients") == "2", "the other connections are closed")
        operator.ask("CONFIG SET maxclients 2")
        for port in (moved, added):
            with Connection(local(port)) as client:
                expect(client.read(), "-ERR max number of clients reached", "maxclients counts all ports")
    status, output = run(build.SERVER, "--port", moved, "--standalone-port", moved, "--check-config")
    check(status == 1 and f"port and standalone-port are both {moved}" in output, output)


def test_members_by_standalone_port():
    """Without cluster mode, commands that name a member accept the port under which ROLE lists it."""
    with nodes.Cluster(build.SERVER, 2, standalone=True) as members:
        named = {}

        def fails_over():
            leader = named["leader"] = nodes.leader(members)
            follower = named["follower"] = next(node for node in members if node is not leader)
            return do(leader.standalone, "FAILOVER", "TO", *follower.standalone) == "+OK"

        await_fact(fails_over, "FAILOVER TO a standalone port")
        expect(do(named["leader"], "REPLICAOF", *named["follower"].standalone), "+OK", "REPLICAOF a standalone port")
        expect(do(members[0], "SET", "key", "value"), "+OK", "the cluster does not follow itself")


def test_members_by_tls_port():
    with sentinels.Cluster(build.SERVER, 2, tls=True) as cluster:
        asked, other = cluster.nodes
        await_fact(lambda: "flags" in str(do(asked.sentinel, "SENTINEL", "SENTINELS", sentinels.NAME)), "its profile")
        expect(do(asked, "REPLICAOF", "127.0.0.1", other.tls_port), "+OK", "REPLICAOF a member's tls-port")
        expect(do(asked, "SET", "key", "value"), "+OK", "the cluster does not follow itself")


def test_sentinel_and_tls():
    """Sentinel clients get the standalone ports, and the real roles there."""
    cluster = sentinels.Cluster(build.SERVER, 2, ON, tls=True)
    for node in cluster.nodes:
        node.add_standalone_port()
        node.standalone_tls, node.cluster_tls = nodes.free_port([]), nodes.free_port([])
        node.command += ["--standalone-tls-port", str(node.standalone_tls)]
    context = ssl.create_default_context(cafile=f"{cluster.tls}/ca.crt")
    context.load_cert_chain(f"{cluster.tls}/server.crt", f"{cluster.tls}/server.key")

    def master_port(address, tls=None):
        with Connection(address, tls) as client:
            return int((client.do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", sentinels.NAME) or [0, 0])[1])

    def names_standalone_ports():
        leader = nodes.leader(cluster.nodes)
        (follower,) = (node for node in cluster.nodes if node is not leader)
        with Connection(local(follower.standalone_tls), context) as client:
            return ([master_port(follower.sentinel), master_port(local(follower.sentinel_tls_port), context),
                     do(follower.standalone, "ROLE")[:3], client.info_fields("redis_mode", "role", "master_port")]
                    == [leader.standalone[1], leader.standalone_tls, ["slave", "127.0.0.1", leader.standalone[1]],
                        ["standalone", "slave", str(leader.standalone_tls)]]
                    and f"port={follower.standalone[1]}," in (info(leader.standalone, "slave0")[0] or ""))

    def on_all(name, value_of):
        for node in cluster.nodes:
            expect(do(node, "CONFIG", "SET", name, value_of(node)), "+OK", f"CONFIG SET {name}")

    with cluster:
        first = cluster.nodes[0]
        await_fact(names_standalone_ports, "Sentinel, ROLE and INFO name the standalone ports")
        on_all("standalone-announce-port", lambda _: 1234)
        await_fact(lambda: master_port(first.sentinel) == 1234, "standalone-announce-port")
        on_all("port-mode", lambda _: "standalone")
        await_fact(lambda: master_port(first.sentinel) == nodes.leader(cluster.nodes).address[1], "port-mode")
        on_all("cluster-client-tls-port", lambda node: node.cluster_tls)
        with Connection(local(first.tls_port), context) as client:
            expect(client.info_fields("redis_mode", "cluster_client_port"), ["standalone", str(first.cluster_tls)],
                   "tls-port follows port-mode")
        with Connection(local(first.cluster_tls), context) as client:
            await_fact(lambda: slot_ports(client) == {node.cluster_tls for node in cluster.nodes}, "the TLS ports")
            on_all("cluster-announce-tls-port", lambda _: 4321)
            await_fact(lambda: slot_ports(client) == {4321}, "cluster-announce-tls-port")


def give_port_to_standalone_clients(node):
    node.cluster = local(nodes.free_port([]))
    expect(ask(node, f"CONFIG SET port-mode standalone cluster-client-port {node.cluster[1]}"), "+OK", "port-mode")


def test_same_address():
    """A running group becomes a shard. Operators keep using its address too."""
    secret = ["--raft-secret", shards.SECRET]
    cluster = nodes.Cluster(build.SERVER, 2, [*secret, "--announce-as-master", "yes"])
    with cluster as (first, second), nodes.Cluster(build.SERVER, 1, [*secret, *ON]) as (other,):
        early, late = Connection(first), Connection(second)
        early.ask("SET a 1")
        give_port_to_standalone_clients(first)
        expect(early.ask("CONFIG SET cluster-enabled yes"), "+OK", "cluster mode")
        expect([early.info("redis_mode"), early.ask("CLUSTER INFO")], ["standalone", DISABLED], "an open connection")
        await_fact(lambda: late.info("redis_mode") == "cluster", "a node without the setting")
        await_fact(lambda: slot_ports(late) == {first.cluster[1], second.address[1]}, "a mixed group")
        give_port_to_standalone_clients(second)
        expect([late.info("redis_mode"), *info(second, "redis_mode")], ["cluster", "standalone"],
               "in cluster mode, only new connections change")
        expect([do(node, "ROLE")[0] for node in (first, second)], ["master"] * 2, "announce-as-master on port")
        await_fact(lambda: sorted(do(node.cluster, "ROLE")[0] for node in (first, second)) == ["master", "slave"],
                   "the real roles for cluster clients")

        give_port_to_standalone_clients(other)
        expect(do(other, "CLUSTER", "MEET", *first.address), "+OK", "MEET between two standalone ports")
        succeeds(HAMOK_REBALANCE, "%s:%d" % first.address, "%s:%d" % other.address)
        ports = {node.cluster[1] for node in (first, second, other)}
        for node in (first, other):
            with Connection(node.cluster) as client:
                await_fact(lambda client=client: slot_ports(client) == ports, "other shards learn the new ports")
        expect(do(first.cluster, "GET", "a"), "-MOVED %d %s:%d" % (shards.key_slot("a"), *other.cluster), "MOVED")
        peer_port = other.address[1] + nodes.PEER_PORT_DISTANCE
        check(f":{other.cluster[1]}@{peer_port}" in ask(first.cluster, "CLUSTER NODES"), "the peer port stays")
        report = succeeds("redis-cli", "--cluster", "check", "%s:%d" % first.cluster)
        check("All 16384 slots covered" in report, report)
        succeeds(HAMOK_BACKUP, "%s:%d" % second.address, f"{cluster.root}/backups")
        expect(len(list(pathlib.Path(cluster.root).glob("backups/*/*.rdb"))), 2, "the files of the backup")


def test_meet_by_any_port():
    """Two machines with the same ports."""
    cluster = nodes.Cluster(build.SERVER, 1, [*ON, "--bind", "127.0.0.1"], standalone=True)
    (known,) = cluster.nodes
    for host, arguments in (("127.0.0.2", []), ("127.0.0.3", ["--cluster-meet", "%s:%d" % known.standalone])):
        node = nodes.Node(build.SERVER, known.address[1], f"{cluster.root}/{host}",
                          [*ON, "--bind", host, "--standalone-port", str(known.standalone[1]), *arguments])
        node.address = host, known.address[1]
        cluster.nodes.append(node)
    with contextlib.ExitStack() as stack:
        stack.push(cluster)
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            wait_until(lambda node=node: node.ask("DBSIZE").startswith(b":"), "the node serves", cluster.nodes)
        expect(do(cluster.nodes[1], "CLUSTER", "MEET", *known.standalone), "+OK", "MEET with the standalone port")
        await_fact(lambda: "cluster_known_nodes:3" in ask(known, "CLUSTER INFO"), "cluster-meet with that port")


def test_replication():
    """A replica must not take one shard's keys for all."""
    with shards.Shards(build.SERVER, [1, 1], meet=False, standalone=True) as (first, second):
        do(first[0], "SET", "key", "value")
        with RedisServer("replicaof %s %d" % first[0].standalone) as redis:
            await_fact(lambda: do(redis, "GET", "key") == "value", "a replica of a single shard")
            shards.meet(second, first)
            await_fact(lambda: info(redis, "master_link_status") == ["down"], "the replica is disconnected")
            check("would get the keys of only one shard" in first[0].log(), "the reason is logged")
        for command in ("SYNC", "PSYNC ? -1"):
            check("would copy only one shard" in ask(first[0].standalone, command), command)
        succeeds("redis-cli", "-p", first[0].address[1], "--rdb", f"{first[0].directory}.rdb")


def test_migrate():
    """MIGRATE runs on the client's node, and reaches the keys of another shard."""
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as (first, second), RedisServer() as redis:
        client = Connection(first[0].standalone)
        target = "MIGRATE %s %d" % redis.address
        expect(client.ask("MSET {a}1 x {a}2 y b z"), "+OK", "keys of both shards")
        check(client.do(*target.split(), "", 0, 60000, "KEYS", "{a}1", "b").startswith("-CROSSSLOT"), "several slots")
        expect([client.do(*target.split(), "", 0, 60000, "KEYS", "{a}1", "{a}2"), client.ask(f"{target} b 0 60000"),
                client.ask(f"{target} b 0 60000")], ["+OK", "+OK", "+NOKEY"], "MIGRATE")
        expect(ask(redis, "MGET {a}1 {a}2 b"), ["x", "y", "z"], "the target has the keys")
        expect([do(group[0], "DBSIZE") for group in (first, second)], [0, 0], "and no shard has")


def test_figures():
    """Keys a and b are on the second and the first shard."""
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as (first, second):
        (node,), (owner,) = first, second
        client, monitor, observer = Connection(node.standalone), Connection(node.standalone), Connection(node)

        def rises(source, name):
            await_fact(lambda: int(source.info(name)) > 0, name)

        monitor.ask("MONITOR")
        expect([client.ask("SET a 1"), client.ask("MGET a b")], ["+OK", ["1", None]], "forwarded commands")
        check('"SET" "a" "1"' in monitor.read(), "MONITOR shows a command that has run on another shard")
        expect(observer.info_fields("gateway_commands", "gateway_spanning_commands"), ["2", "1"], "the counters")
        rises(observer, "gateway_batches")
        with Connection(owner) as other:
            rises(other, "gateway_served_sessions")
            other.ask("CLIENT PAUSE 600000 WRITE")
            client.send("SET", "a", 2)
            rises(observer, "gateway_rerouted_commands")
            other.ask("CLIENT UNPAUSE")
            expect(client.read(), "+OK", "a write waits for the pause of its shard")

            client.send("BLPOP", "{a}list", 0)
            wait_until(lambda: observer.info("blocked_clients") == "1", "the client blocks", [node])
            suspend(node)
            other.ask("RPUSH {a}list element")
            rises(other, "gateway_reply_bytes")
            node.process.send_signal(signal.SIGCONT)
            expect(client.read(), ["{a}list", "element"], "the reply that was kept")


def test_figures_of_outages():
    """A write is in flight only if it is sent before the node notices the outage, so each step may be repeated."""
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as (first, second):
        (node,), (owner,) = first, second

        def figure(name):
            return int(info(node, name)[0])

        def write_to_suspended_owner():
            client = Connection(node.standalone)
            wait_until(lambda: do(node.standalone, "SET", "a", 1) == "+OK", "the owner serves", [node, owner])
            suspend(owner)
            client.send("SET", "a", 2)
            return client

        def is_resent():
            with write_to_suspended_owner() as client:
                wait_until(lambda: figure("gateway_unreachable_shards") == 1, "the owner is missed", [node])
                owner.kill()
                second.restart()
                return client.read() == "+OK" and figure("gateway_resent_batches") > 0

        def is_given_up():
            with write_to_suspended_owner() as client:
                reply = client.read()
                owner.process.send_signal(signal.SIGCONT)
                return reply.startswith("-UNKNOWN its shard did not answer in time") and client.ends()

        await_fact(is_resent, "a batch is sent again after a restart")
        node.kill()
        node.command += ["--raft-sealed-timeout", "1000"]
        first.restart()
        await_fact(is_given_up, "a write without an outcome gets UNKNOWN")
        check(figure("gateway_lost_sessions") > 0, "and is counted")


def test_graceful_stop():
    """A former leader redirects its cluster clients, and goes on serving the standalone ones."""
    with nodes.Cluster(build.SERVER, 3, ON, standalone=True) as cluster:
        nodes.avoid_elections(cluster)
        former = nodes.leader(cluster)
        blocked, redirected, writer = Connection(former.standalone), Connection(former), Connection(former.standalone)
        for client in (blocked, redirected):
            client.send("BLPOP", "queue", 0)
        wait_until(lambda: info(former, "blocked_clients") == ["2"], "both clients block", cluster)
        former.process.terminate()
        check(redirected.read().startswith("-MOVED"), "the cluster client is redirected")
        replies = []
        with contextlib.suppress(OSError):
            replies.append(writer.ask("INCR key"))
        with contextlib.suppress(OSError):
            replies.append(blocked.read())
        check(not any(shards.is_error(reply, "-MOVED") for reply in replies), f"the standalone clients: {replies}")
        expect(former.process.wait(PATIENCE_SECONDS), 0, "the exit status")
