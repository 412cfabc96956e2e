"""CLUSTER MEET and the connections between shards, on real processes."""
import contextlib
import os
import resource
import socket
import struct
import subprocess
import sys

import pytest

from harness import build, nodes, scope, shard_peer, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.process import die_with_parent, suspend
from harness.shard_peer import Peer, frame
from harness.shards import SECRET, Group, Shards, await_agreement, do
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

CERTIFICATES = build.ROOT / "scripts/certificates"
ON = ["--cluster-enabled", "yes"]
WITH_SECRET = ["--raft-secret", SECRET]
CONNECTIONS_MAX = 256
IDLE_SECONDS = 120
FAILURE_LINE = "no connection to another shard's node"


def meet(new, known):
    return do(new, "CLUSTER", "MEET", *getattr(known, "address", known))


def expect_error(reply, text):
    check(shards.is_error(reply, "-ERR ") and text in reply, f"{reply!r} is no error with {text!r}")


def peer_port_is_open(address):
    with socket.socket() as probe:
        return probe.connect_ex(shard_peer.peer_address(address)) == 0


@contextlib.contextmanager
def single_nodes(server, *argument_lists):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(nodes.Cluster(server, 1, arguments))[0] for arguments in argument_lists]


def shut_down(node):
    node.process.terminate()
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")
    node.process = None


def publish_arrives(source, target, text="text"):
    """PUBLISH is repeated, because it may be lost while a connection or a leader is new."""
    with contextlib.closing(Connection(target)) as subscriber:
        subscriber.do("SUBSCRIBE", "channel")

        def has_arrived():
            do(source, "PUBLISH", "channel", text)
            subscriber.send("PING")
            replies = list(iter(subscriber.read, ["pong", ""]))
            return ["message", "channel", text] in replies

        return wait_until(has_arrived, "a relayed PUBLISH")


@pytest.mark.no_sanitizers
@pytest.mark.redis_7_0
def test_arguments_as_in_redis():
    port = nodes.free_port([])
    lines = ["", "127.0.0.1", "127.0.0.1 x", "127.0.0.1 1.5", "127.0.0.1 0", "127.0.0.1 -1", "127.0.0.1 65536",
             "127.0.0.1 55536", f"127.0.0.1 {port} x", f"127.0.0.1 {port} 0", f"127.0.0.1 {port} 65536", f"a/b {port}",
             f"127.0.0.1 {port} {port + nodes.PEER_PORT_DISTANCE} 1"]
    with RedisServer("cluster-enabled yes") as redis, single_nodes(build.SERVER, ON) as (node,):
        for line in lines:
            words = ["CLUSTER", "MEET", *line.split()]
            expect(do(node, *words), do(redis, *words), f"MEET {line}")


@pytest.mark.no_sanitizers
def test_arguments():
    with single_nodes(build.SERVER, ON, ON) as (node, other):
        expect_error(do(node, "CLUSTER", "MEET", "h" * 256, other.address[1]), "Invalid node address")
        with contextlib.closing(Connection(node)) as client:
            client.do("MULTI")
            client.do("CLUSTER", "MEET", *other.address)
            expect(client.do("EXEC"), ["-ERR CLUSTER MEET is not allowed in a transaction"], "inside MULTI")


@pytest.mark.smoke
def test_refusals():
    with single_nodes(build.SERVER, ON + WITH_SECRET, [*ON, "--raft-secret", "another"],
                      WITH_SECRET) as (node, stranger, standalone):
        for _ in range(3):
            expect_error(meet(node, stranger), "has a different raft-secret")
        expect(node.log().count("has a different raft-secret"), 1, "log lines about the secret")
        expect_error(meet(node, node), "own")
        expect_error(meet(standalone, node), "cluster support disabled")
        expect_error(meet(node, standalone), "is not in cluster mode")
        expect(do(standalone, "CONFIG", "SET", "cluster-enabled", "yes"), "+OK", "cluster mode")
        do(node, "SET", "key", "value")
        expect_error(meet(node, standalone), "has keys")
        do(node, "DEL", "key")
        expect(meet(node, standalone), "+OK", "MEET when all causes are gone")
        await_agreement([Group([standalone]), Group([node])])


@pytest.mark.no_sanitizers
def test_groups():
    with Shards(build.SERVER, [3, 3, 1], meet=False) as (a, b, c):
        expect_error(meet(nodes.follower(b), b.leader()), "own")
        expect(meet(nodes.follower(b), nodes.follower(a)), "+OK", "from a follower to a follower")
        await_agreement([a, b])
        expect(meet(b.leader(), a.leader()), "+OK", "a second time")
        expect(meet(a.leader(), b.leader()), "+OK", "in the other direction")
        bus_port = shard_peer.peer_address(b[0].address)[1]
        expect(do(c[0], "CLUSTER", "MEET", "localhost", 1, bus_port), "+OK", "by name and bus port")
        expect(await_agreement([a, b, c]), [[(0, shards.SLOTS - 1)], [], []], "the slots")
        a.kill_leader()
        check(publish_arrives(c[0], a.leader()), "messages reach a new leader")
        check(publish_arrives(a.leader(), c[0]), "messages come from a new leader")


def test_single_nodes():
    """Without a secret, a single node opens its peer port for shards only."""
    with single_nodes(build.SERVER, [], ON) as (first, second):
        check(not peer_port_is_open(first.address), "no peer port without cluster mode")
        for value in ("yes", "no", "yes"):
            expect(do(first, "CONFIG", "SET", "cluster-enabled", value), "+OK", "CONFIG SET")
            await_fact(lambda value=value: peer_port_is_open(first.address) == (value == "yes"),
                       f"the peer port: {value}")
        before, moved = first.address, ("127.0.0.1", nodes.free_port([]))
        for origin, target in ((before, moved), (moved, before)):
            expect(do(origin, "CONFIG", "SET", "port", target[1]), "+OK", "the port may change before MEET")
            await_fact(lambda o=origin, t=target: peer_port_is_open(t) and not peer_port_is_open(o),
                       "the peer port follows")
        expect(meet(second, first), "+OK", "two single nodes")
        groups = [Group([first]), Group([second])]
        await_agreement(groups)
        expect_error(do(first, "CONFIG", "SET", "port", moved[1]), "can't change")

        for group, stop in zip(groups, (nodes.Node.kill, shut_down)):
            stop(group[0])
            group.restart()
            check(publish_arrives(first, second) and publish_arrives(second, first), "after a restart")
        check(first.log().count(FAILURE_LINE) <= 2, "a failure is not logged at each attempt")

        joiner = nodes.Node(build.SERVER, moved[1], second.directory + "-joiner", ["--join", "%s:%d" % second.address])
        try:
            joiner.start()
            await_fact(lambda: "accepts no members yet" in joiner.log(), "--join is refused")
            expect(do(second, "RAFT", "ADD", "%s:%d" % moved), 2, "until RAFT ADD")
            groups[1].append(joiner)
            await_agreement(groups)
        finally:
            joiner.kill()


@pytest.mark.no_sanitizers
def test_other_loopback():
    """Single nodes that do not listen on 127.0.0.1 announce the address that they are bound to."""
    hosts = ["127.0.0.2", "127.0.0.3"]
    with contextlib.suppress(OSError), socket.create_server(("::1", 0), family=socket.AF_INET6):
        hosts[1] = "::1"
    cluster = Shards(build.SERVER, [1, 1])
    for (node,), host in zip(cluster.groups, hosts):
        node.command += ["--bind", host]
        node.address = host, node.address[1]
    with cluster as (a, b):
        shards.migrate(a, b, (12182, 12182))
        expect(a.do("GET", "foo"), "-MOVED 12182 %s:%d" % b[0].address, "MOVED")
        check("%s:%d@" % a[0].address in a.do("CLUSTER", "NODES"), "the node's own address")


@pytest.mark.no_sanitizers
def test_mutual_meet():
    """Both may be refused, but they never both give their slots up."""
    for _ in range(3):
        with Shards(build.SERVER, [1, 1], meet=False) as groups:
            clients = [Connection(group[0]) for group in groups]
            for client, other in zip(clients, reversed(groups)):
                client.send("CLUSTER", "MEET", *other[0].address)
            replies = [client.read() for client in clients]
            for client in clients:
                client.close()
            if "+OK" in replies:
                expect(sorted(await_agreement(groups)), [[], [(0, shards.SLOTS - 1)]], f"the slots after {replies}")
            else:
                check(all(shards.is_error(reply, "-ERR ") for reply in replies), f"errors: {replies}")
                expect([group.do("SET", "key", "value") for group in groups], ["+OK"] * 2, "both keep their slots")
                for line in ("DEL key", "CONFIG SET cluster-enabled no", "CONFIG SET cluster-enabled yes"):
                    groups[1].do(*line.split())
                expect(meet(groups[1][0], groups[0][0]), "+OK", "after the documented remedy")


def test_tls():
    folder = scope.directory()
    subprocess.run([CERTIFICATES, folder, "server", "other=other.example"], check=True)

    def files(name):
        return [*ON, "--tls-cert-file", f"{folder}/{name}.crt", "--tls-key-file", f"{folder}/{name}.key",
                "--tls-ca-cert-file", f"{folder}/ca.crt"]

    encrypts = ["--tls-cluster", "yes"]
    arguments = files("server") + encrypts, files("server"), files("other") + encrypts
    with single_nodes(build.SERVER, *arguments) as (first, second, other):
        expect_error(meet(second, first), "does not use TLS")
        expect_error(meet(first, other), "failed the TLS handshake")
        expect_error(meet(other, first), "certificate that does not match its address")
        expect(do(second, "CONFIG", "SET", "tls-cluster", "yes"), "+OK", "TLS at run time")
        expect(meet(second, first), "+OK", "over TLS")
        await_agreement([Group([first]), Group([second])])
        large = "x" * (17 << 20)
        with contextlib.closing(Connection(second)) as subscriber:
            check(publish_arrives(first, second), "a small message")
            do(second, "CONFIG", "SET", "client-output-buffer-limit", "pubsub 0 0 0")
            subscriber.do("SUBSCRIBE", "large")
            do(first, "PUBLISH", "large", large)
            check(subscriber.read() == ["message", "large", large], "a message larger than the queue")


def test_bad_input():
    with Shards(build.SERVER, [3], meet=False) as (group,):
        nodes.avoid_elections(group)
        node, member = group.leader(), nodes.follower(group)
        own = "127.0.0.1", nodes.free_port([])

        def connect(**options):
            peer = Peer.dial(node)
            peer.prove(SECRET, **options)
            expect(peer.introduce(node, own)[0], shard_peer.WELCOME, "the answer to an introduction")
            return peer

        with Peer.dial(node) as peer:
            peer.prove("another")
            expect(peer.read()[0], shard_peer.REFUSAL, "the answer to a wrong proof")
        for data in (shard_peer.message(b"early"), frame(shard_peer.INTRODUCTION, b"short"),
                     frame(shard_peer.WELCOME, b"")):
            with Peer.dial(node) as peer:
                peer.prove(SECRET)
                peer.send(data)
                expect(peer.read()[0], None, f"instead of an introduction: {data!r}")

        with Peer.dial(member) as peer:
            identity = peer.prove(SECRET)
        as_member = {"node_id": int(info_field(member, "raft_node_id")), "identity": identity}
        joining = shard_peer.introduction(("127.0.0.1", nodes.free_port([])), node.address)
        inputs = [frame(kind, joining) for kind in range(16) if kind != shard_peer.PING]
        inputs += [b"\xff" * 64, shard_peer.message(b"text")[:-1] + b"?", frame(shard_peer.MESSAGE, b"")]
        for data in inputs:
            with connect(**as_member) as peer:
                peer.send(data)
                expect(peer.read()[0], None, f"the connection ends after {data[:8]!r}")
        check("Rejected a packet" not in node.log() and "requests to join" not in node.log(),
              "no frame counts as a member's")

        with connect() as peer:
            def is_logged():
                peer.send(b"".join(shard_peer.message(os.urandom(size)) for size in (0, 1, 100, 100000)))
                return "does not understand" in node.log()

            await_fact(is_logged, "an unknown message is logged")
            check(peer.is_open(), "and the connection stays")

        with connect() as peer:
            peer.send(struct.pack("<IIQ", 1 << 30, shard_peer.MESSAGE << 24 | 8, 0))
            do(node, "SET", "key", "value")
            check(int(info_field(node, "used_memory")) < 1 << 29, "a header alone reserves little memory")

        with contextlib.ExitStack() as stack:
            peers = [stack.enter_context(connect()) for _ in range(CONNECTIONS_MAX + 4)]
            expect([peer.read()[0] for peer in peers[:4]], [None] * 4, "the oldest connections make room")
            check(all(peer.is_open() for peer in peers[4:]), "the others stay")
            expect(do(member, "SET", "key", "value"), "+OK", "the group serves")


def info_field(node, field):
    with contextlib.closing(Connection(node)) as client:
        return client.info(field)


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_timeouts():
    with Shards(build.SERVER, [3, 1], meet=False) as (group, (node,)):
        closed = "127.0.0.1", nodes.free_port([])
        expect_error(meet(node, closed), "Connection refused")
        expect(node.log().count(FAILURE_LINE), 1, "log lines about a closed port")
        suspend(group[0])
        expect_error(meet(node, group[0]), "does not respond")
        group[0].kill()
        group[1].kill()
        await_fact(lambda: b"master" not in group[2].ask("ROLE"), "no leader")
        expect_error(meet(node, group[2]), "has a leader")
        with contextlib.closing(Connection(node)) as client:
            client.send("CLUSTER", "MEET", *closed)
        group.restart()
        expect(meet(node, group[0]), "+OK", "after a MEET whose client has gone")


@pytest.mark.no_sanitizers
def test_descriptors():
    with Shards(build.SERVER, [1, 1], ["--maxclients", "100"], meet=False) as (a, b):
        pid, files = b[0].process.pid, resource.RLIMIT_NOFILE
        resource.prlimit(pid, files, (256, resource.getrlimit(files)[1]))
        shards.meet(b, a)
        await_fact(lambda: resource.prlimit(pid, files)[0] >= 100 + 256, "more open files")
        expect(b.do("CONFIG", "GET", "maxclients")[1], "100", "maxclients")


@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.starts_first
def test_idle():
    """Neither connection carries a second message."""
    with single_nodes(build.SERVER, ON + WITH_SECRET) as (node,), Peer.dial(node) as incoming:
        def sockets():
            with open(f"/proc/{node.process.pid}/net/tcp", encoding="ascii") as table:
                peer_port = ":%04X" % shard_peer.peer_address(node.address)[1]
                return sum(row[2].endswith(peer_port) and row[3] == "01" for row in map(str.split, table))

        incoming.prove(SECRET)
        incoming.introduce(node, ("127.0.0.1", nodes.free_port([])))
        expect_error(meet(node, node), "own")
        expect(sockets(), 2, "connections to the peer port")
        incoming.socket.settimeout(2 * IDLE_SECONDS)
        expect(incoming.read()[0], None, "the receiver closes an idle connection")
        incoming.socket.close()
        await_fact(lambda: sockets() == 0, "no connection is left")
        expect_error(meet(node, node), "own")


NEAR, FAR = "192.0.2.1", "192.0.2.2"


@contextlib.contextmanager
def second_machine():
    """Yields the prefix of a command that runs in another network namespace, which has the address FAR."""
    with subprocess.Popen(["unshare", "-n", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        there = ["nsenter", "-t", str(holder.pid), "-n"]
        subprocess.run(["ip", "link", "add", "near", "type", "veth", "peer", "name", "far", "netns", str(holder.pid)],
                       check=True)
        for prefix, device, address in (([], "near", NEAR), (there, "far", FAR)):
            for command in (f"addr add {address}/24 dev {device}", f"link set {device} up", "link set lo up"):
                subprocess.run([*prefix, "ip", *command.split()], check=True)
        yield there


def try_two_machines(server):
    """Runs in a network namespace of its own, where no name resolves."""
    common = [*ON, "--protected-mode", "no"]
    with second_machine() as there:
        def remote_node(arguments):
            cluster = nodes.Cluster(server, 1, arguments)
            (node,) = cluster.nodes
            node.command[:0], node.address = there, (FAR, node.address[1])
            return cluster

        with remote_node(common) as (far,), single_nodes(server, common) as (near,):
            expect_error(meet(near, far), "no raft-secret is set")
            expect_error(meet(near, ("nowhere.invalid", 7000)), "resolve")
        common += WITH_SECRET
        with remote_node(common) as (far,), nodes.Cluster(server, 3, common) as group, \
                single_nodes(server, common, [*common, "--bind", "127.0.0.1"]) as (near, hidden):
            expect_error(meet(group[0], far), "this node has a loopback address")
            expect_error(meet(far, (NEAR, group[0].address[1])), "has a loopback address")
            expect_error(meet(hidden, far), "set --announce")
        with remote_node(common) as (far,), single_nodes(server, common) as (near,):
            expect(meet(near, far), "+OK", "single nodes on two machines")
            groups = [Group([far]), Group([near])]
            await_agreement(groups)
            expect(do(near, "GET", "foo"), f"-MOVED 12182 {FAR}:{far.address[1]}", "MOVED")
            check(f"{NEAR}:{near.address[1]}" in do(far, "CLUSTER", "NODES"), "the address of the node that joined")
            for group in groups:
                group[0].kill()
                group.restart()
            check(publish_arrives(near, far) and publish_arrives(far, near), "after restarts")

            subprocess.run([*there, "ip", "addr", "del", f"{FAR}/24", "dev", "far"], check=True)
            lines = [f"{FAR}:{far.address[1]}: {text}" for text in ("unreachable", "can't connect: No route")]
            await_fact(lambda: any(line in near.log() for line in lines), "a dead connection is noticed")
            subprocess.run([*there, "ip", "addr", "add", f"{FAR}/24", "dev", "far"], check=True)
            check(publish_arrives(near, far) and publish_arrives(far, near), "after a partition")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_two_machines():
    probe = "unshare -rn ip link add type veth"
    if subprocess.run(probe, shell=True, check=False).returncode != 0:
        pytest.skip(f"two machines need network namespaces, and this fails: {probe}")
    code = f"import runpy; runpy.run_path({__file__!r})['try_two_machines']({build.SERVER!r})"
    done = subprocess.run(["unshare", "-rn", sys.executable, "-c", code], check=False, preexec_fn=die_with_parent,
                          env={**os.environ, "PYTHONPATH": str(build.TESTS)})
    expect(done.returncode, 0, "two machines")
