"""A cluster follows a real Redis with REPLICAOF, and takes over from it."""
import contextlib
import os
import pathlib
import socket
import subprocess
import threading
import time

import pytest

from harness import build, nodes, programs, scope, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.replicas import await_log, info
from harness.waits import PATIENCE_SECONDS, await_fact
from versions import old_releases

with_each_reference = programs.with_reference("debian", "redis_6", "redis_8", "valkey")

READ_ONLY = "-READONLY You can't write against a read only replica."


def start_source(program, *lines):
    return RedisServer("repl-diskless-sync-delay 0", "repl-backlog-size 16mb", "hz 100", *lines, program=program)


def await_info(connection, text=None, **wanted):
    """`text` is a part of source_error."""
    def has_them():
        got = info(connection)
        return wanted.items() <= got.items() and (text is None or text in got["source_error"])

    await_fact(has_them, f"INFO shows {wanted} {text}")


def await_link(connection):
    await_info(connection, master_link_status="up")


def await_copy(source, connection):
    offset = int(info(source)["master_repl_offset"])
    await_fact(lambda: int(info(connection)["slave_repl_offset"]) >= offset, "the cluster catches up")


def leader_of(cluster):
    found = []

    def has_leader():
        found[:] = [node for node in cluster
                    if node.process is not None and b"raft_role:leader" in node.ask("INFO raft")]
        return len(found) == 1

    await_fact(has_leader, "there is a leader")
    return found[0]


class Pusher(threading.Thread):
    """Pushes 0, 1, 2 and so on to a list in database 3, until the server refuses."""

    def __init__(self, server):
        super().__init__(daemon=True)
        self.connection, self.count = Connection(server), 0
        self.connection.ask("SELECT 3")
        self.start()
        scope.on_exit(self.join, PATIENCE_SECONDS)

    def run(self):
        try:
            while isinstance(self.connection.do("RPUSH", "pushed", self.count), int):
                self.count += 1
                time.sleep(0.002)  # limits the load
        except ConnectionError:
            pass

    def await_more(self):
        wanted = self.count + 200
        await_fact(lambda: self.count >= wanted, "the source takes writes")


@pytest.mark.smoke
@with_each_reference
def test_failover_after_a_leader_change(reference):
    with (start_source(reference, "repl-diskless-sync yes") as redis,
          nodes.Cluster(build.SERVER, 3, nodes.CALM) as cluster):
        source = Connection(redis)
        source.do("EVAL", "for i = 1, 20000 do redis.call('set', 'key' .. i, i, 'ex', 1000) end", 0)
        pusher = Pusher(redis)
        expect(Connection(cluster[0]).do("REPLICAOF", *redis.address), "+OK", "REPLICAOF")
        await_link(Connection(cluster[0]))  # Redis changes its ID for its first replica.
        for node in cluster:
            client = Connection(node)
            await_info(client, role="slave", source_state="streaming", master_link_status="up", source_error="",
                       master_port=str(redis.address[1]), master_replid=info(source)["master_replid"],
                       slave_priority="100", slave_read_only="1")
            expect(client.ask("ROLE")[:3], ["slave", *redis.address], "ROLE")
            expect(client.ask("SET key1 other"), READ_ONLY, "a write")
            check(0 < client.ask("TTL key20000") <= 1000, "a key has its TTL")
        expect([source.ask("SET durable 1"), source.ask("WAIT 1 60000")], ["+OK", 1], "WAIT on the source")
        full_syncs = info(source, "stats")["sync_full"]
        first = leader_of(cluster)
        first.kill()
        expect(Connection(leader_of(cluster)).ask("GET durable"), "1", "what WAIT confirmed survives the leader")
        pusher.await_more()
        first.start()

        def has_handed_over():
            state = info(source)
            if state["role"] == "master" and state["master_failover_state"] == "no-failover":
                source.do("FAILOVER", "TO", *leader_of(cluster).address, "TIMEOUT", 5000)
            return state["role"] == "slave" and state["master_failover_state"] == "no-failover"

        await_fact(has_handed_over, "Redis hands over")
        pusher.join()
        expect(info(source, "stats")["sync_full"], full_syncs, "the new leader continued by partial resync")
        client = Connection(leader_of(cluster))
        client.ask("SELECT 3")
        expect(client.ask("LRANGE pushed 0 -1"), [str(i) for i in range(pusher.count)], "every push is there once")
        expect(client.ask("SET back 1"), "+OK", "the cluster accepts writes")
        await_info(client, role="master", source_state="none")
        source.ask("SELECT 3")
        await_fact(lambda: source.ask("GET back") == "1", "Redis follows the cluster")
        nodes.await_ok(first, "SET restarted yes")
        expect([info(Connection(node), "stats")["sync_full"] for node in cluster], ["0"] * 3, "without a full sync")
        check(nodes.equal_states(cluster), "the nodes agree")


@with_each_reference
def test_no_one_on_a_follower(reference):
    with (start_source(reference, "repl-diskless-sync no") as redis,
          nodes.Cluster(build.SERVER, 3, nodes.CALM) as cluster):
        source, leader = Connection(redis), leader_of(cluster)
        follower = next(node for node in cluster if node is not leader)
        client = Connection(follower)
        client.ask("SET own 1")
        check("DISCARD" in client.do("REPLICAOF", *redis.address), "own data is not replaced")
        expect(client.do("SLAVEOF", *leader.address), "+OK", "REPLICAOF of a member")
        expect(info(client)["source_state"], "none", "does nothing")
        expect(client.do("SLAVEOF", "localhost", redis.address[1], "DISCARD"), "+OK", "DISCARD, and a name")
        await_link(client)
        client.ask("CLIENT PAUSE 600000 WRITE")
        source.do("PUBLISH", "channel", "during a pause")
        source.ask("SET paused 1")
        await_fact(lambda: client.ask("GET paused") == "1", "a pause does not hold the stream back")
        client.ask("CLIENT UNPAUSE")
        source.do("EVAL", "for i = 1, 20000 do redis.call('incr', 'n') end", 0)
        expect(client.ask("REPLICAOF NO ONE"), "+OK", "REPLICAOF NO ONE")
        expect(client.ask("ROLE")[0], "master", "the node that was asked leads")
        expect([client.ask("INCR n"), client.ask("EXISTS own")], [20001, 0], "it has the source's last write")
        await_log(follower, "no longer follows a source")
        check(nodes.equal_states(cluster), "the nodes agree")


@with_each_reference
def test_redis_follows_after_no_one(reference):
    """The source's PING would take it beyond the offset at which the cluster has ended."""
    with start_source(reference, "repl-ping-replica-period 3600") as redis, nodes.Cluster(build.SERVER, 1) as (node,):
        source, client = Connection(redis), Connection(node)
        client.do("REPLICAOF", *redis.address)
        await_link(client)
        source.ask("INCR n")
        expect([client.ask("REPLICAOF NO ONE"), client.ask("INCR n")], ["+OK", 2], "the cut-over")
        source.do("REPLICAOF", *node.address)
        await_fact(lambda: source.ask("GET n") == "2", "Redis follows")
        expect(info(client, "stats")["sync_full"], "0", "by partial resync")


@with_each_reference
def test_bad_sources(reference):
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client, port = Connection(node), nodes.free_port([])
        client.do("REPLICAOF", "127.0.0.1", port)
        await_info(client, "Connection refused", source_state="connecting", master_link_status="down",
                   slave_priority="0")
        await_log(node, "the link is down: cannot connect to the source")
        check("FORCE" in client.ask("REPLICAOF NO ONE"), "an incomplete copy is not promoted")
        with start_source(reference, "requirepass right", "user copier on >other +psync +replconf") as redis:
            source = Connection(redis)
            source.ask("AUTH right")
            source.ask("SET key 1")
            client.do("REPLICAOF", *redis.address)
            await_info(client, "set masterauth")
            client.ask("CONFIG SET masterauth hidden-wrong")
            await_info(client, "WRONGPASS")
            client.ask("CONFIG SET masteruser copier masterauth other")
            await_info(client, source_state="streaming", source_error="")
            check("hidden-wrong" not in node.log(), "the log has no password")
        await_info(client, "source", master_link_status="down", source_state="streaming")
        client.do("CONFIG", "SET", "masterauth", "")
        restarted = start_source(reference, f"port {redis.address[1]}")
        restarted.address = redis.address
        with restarted:
            await_info(client, "restarted", source_state="stopped", slave_priority="0")
        await_log(node, "following has stopped")
        expect([client.ask("REPLICAOF NO ONE FORCE"), client.ask("INCR key")], ["+OK", 2], "the copy was kept")


def accept_psync(listener):
    listener.settimeout(PATIENCE_SECONDS)
    connection = listener.accept()[0]
    connection.sendall(b"+OK\r\n" * 5)
    received = b""
    while b"PSYNC" not in received:
        received += connection.recv(1000)
    return connection


def test_truncated_file():
    with web.cluster(build.SERVER, 1) as (node,), socket.create_server(("127.0.0.1", 0)) as listener:
        client = Connection(node)
        client.do("REPLICAOF", *listener.getsockname())
        with accept_psync(listener) as connection:
            connection.sendall(b"+FULLRESYNC %s 0\r\n$100\r\nREDIS0009\0\1k\1v" % (b"a" * 40))
            await_info(client, source_state="loading", master_sync_in_progress="1", master_sync_read_bytes="14",
                       master_sync_total_bytes="100", master_sync_perc="14.00", source_lag_bytes="-1")
            expect([info(client, "persistence")["loading"], client.ask("ROLE")[3]], ["1", "sync"], "INFO and ROLE")
            for command in ("GET k", "RAFT VERIFY"):
                check(client.ask(command).startswith("-LOADING"), f"{command} while loading")
            web.await_finding(node, "source-loading", "stopped")
            check("[-]full_sync failed" in web.get(node, "/readyz").text, "/readyz fails during the sync")
            node.process.terminate()
            expect(node.process.wait(PATIENCE_SECONDS), 0, "a shutdown while loading")
        done = subprocess.run([build.SERVER, "--export", f"{node.directory}.rdb", "--dir", node.directory],
                              capture_output=True, text=True, check=False)
        check(done.returncode == 1 and "full sync" in done.stderr, f"half a data set is not exported: {done}")
        node.start()
        await_log(node, "the leader changed during the full sync")
        client = Connection(node)
        client.ask("REPLCONF rdb-only 1")
        for command in ("DBSIZE", "BGSAVE", "SYNC"):
            check(client.ask(command).startswith("-LOADING"), f"{command} after the broken sync")
        web.await_finding(node, "source-incomplete", "stopped")
        await_fact(lambda: web.get(node, "/member").status == 200, "the node participates")
        check("[-]full_sync failed" in web.get(node, "/readyz").text, "/readyz fails after the broken sync")
        check("FORCE" in client.ask("REPLICAOF NO ONE"), "the form that Sentinel sends is refused")
        expect([client.ask("REPLICAOF NO ONE FORCE"), client.ask("DBSIZE")], ["+OK", 0], "the partial data is dropped")
        await_fact(lambda: web.get(node, "/readyz").status == 200, "/readyz passes again")


def test_readiness_with_a_sentinel_port_in_a_full_sync():
    """Without the exclusion, a Service in Kubernetes has no endpoint at which clients could ask for the master."""
    port = nodes.free_port([])
    with (web.cluster(build.SERVER, 1, ["--sentinel-port", str(port)]) as (node,),
          socket.create_server(("127.0.0.1", 0)) as listener):
        node.do("REPLICAOF", *listener.getsockname())
        with accept_psync(listener) as connection:
            connection.sendall(b"+FULLRESYNC %s 0\r\n$100\r\nREDIS0009" % (b"a" * 40))
            web.await_finding(node, "source-loading", "stopped")
            check(node.do("GET", "key").startswith("-LOADING"), "GET")
            expect([web.get(node, f"/readyz{query}").status
                    for query in ("", "?exclude", "?exclude=restore", "?exclude=full_sync")],
                   [503, 503, 503, 200], "/readyz")


def first_write(node):
    """The reply to a write that is repeated from the moment the node listens."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(ConnectionRefusedError):
            client = Connection(node)
            while (reply := client.ask("SET early 1")).startswith("-LOADING") and time.monotonic() < deadline:
                pass
            return reply
    return None


@with_each_reference
@pytest.mark.parametrize("arguments", [[], ["--raft-secret", "a-secret-that-opens-the-peer-port"]],
                         ids=["plain", "secret"])
def test_directive(reference, directory, arguments):
    with start_source(reference) as redis:
        Connection(redis).ask("SET key 1")
        node = nodes.Node(build.SERVER, nodes.free_port([]), f"{directory}/node",
                          ["--replicaof", *map(str, redis.address), *arguments])
        node.start()
        expect(first_write(node), READ_ONLY, "no write gets ahead of the directive")
        await_fact(lambda: node.ask("GET key") == b"$1\r\n1\r\n", "a new cluster follows")
        expect([node.ask("REPLICAOF NO ONE"), node.ask("FLUSHALL")], [b"+OK\r\n"] * 2, "the cut-over")
        node.kill()
        node.start()
        await_log(node, "applies only at bootstrap")
        nodes.await_ok(node, "SET key 2")


@with_each_reference
@old_releases.MAY_COMPILE
def test_leftover_bootstrap_file(reference, directory):
    """The file `bootstrap` is removed in the background, so a crash after the cut-over can leave it behind."""
    with start_source(reference) as redis:
        Connection(redis).ask("SET key 1")
        # At feature level 9 the directive cannot be applied, so the file stays.
        node = nodes.Node(build.SERVER, nodes.free_port([]), f"{directory}/node",
                          ["--replicaof", *map(str, redis.address)])
        old_releases.use_release(node, 9)
        file = pathlib.Path(node.directory, "bootstrap")
        node.start()
        await_log(node, "Ready to accept connections")
        node.kill()
        plan = file.read_bytes()
        old_releases.use_this_build(node)
        node.start()
        await_fact(lambda: node.ask("GET key") == b"$1\r\n1\r\n", "an interrupted bootstrap still follows")
        check("is ignored" not in node.log(), "a directive that takes effect is not logged as ignored")
        # Without keys, only the cluster's memory of its source prevents another full sync.
        client = Connection(node)
        expect([client.ask("REPLICAOF NO ONE"), client.ask("FLUSHALL")], ["+OK"] * 2, "the cut-over")
        for restarts, state in enumerate(("log", "snapshot"), 1):
            if state == "snapshot":
                check(isinstance(Connection(node).ask("RAFT SNAPSHOT"), int), "RAFT SNAPSHOT")
            node.kill()
            file.write_bytes(plan)
            node.start()
            expect(first_write(node), "+OK", f"a write after a restart from the {state}")
            expect(Connection(node).ask("DEL early key"), 1, "the source's key has not come back")
            await_fact(lambda count=restarts: node.log().count("applies only at bootstrap") == count,
                       "the directive is logged as ignored")
            await_fact(lambda: not file.exists(), "the file is removed")


def test_permissions():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        admin, client = Connection(node), Connection(node)
        admin.ask("ACL SETUSER sentinel on nopass +slaveof +multi +exec")
        client.ask("AUTH sentinel any")
        check(client.ask("REPLICAOF NO ONE").startswith("-NOPERM"), "REPLICAOF needs its own permission")
        expect(client.do("SLAVEOF", "127.0.0.1", nodes.free_port([])), "+OK", "SLAVEOF needs no other")
        replies = [client.ask(line) for line in ("MULTI", "SLAVEOF NO ONE FORCE", "EXEC")]
        expect(replies, ["+OK", "+QUEUED", ["+OK"]], "in a transaction")
        check(admin.ask("RAFT REPLICAOF NO ONE").startswith("-ERR"), "the log's record is not for clients")
        expect(admin.ask("SET key 1"), "+OK", "the cluster accepts writes")


def test_another_cluster():
    with nodes.Cluster(build.SERVER, 1) as (old,), nodes.Cluster(build.SERVER, 1) as (new,):
        source, client = Connection(old), Connection(new)
        source.ask("HSETEX hash EX 1000 FIELDS 1 field 1")
        client.do("REPLICAOF", *old.address)
        await_link(client)
        source.ask("HINCRBY hash field 1")
        await_fact(lambda: source.do("FAILOVER", "TO", *new.address) == "+OK", "FAILOVER TO another cluster")
        await_info(client, source_state="none")
        expect(client.ask("HINCRBY hash field 1"), 3, "the new cluster takes writes")
        await_fact(lambda: source.ask("HGET hash field") == "3", "the old cluster follows it")
        check(0 < source.ask("HTTL hash FIELDS 1 field")[0] <= 1000, "the field keeps its expiry")


@pytest.mark.long
@pytest.mark.no_sanitizers
@with_each_reference
def test_real_sentinel(reference, directory):
    with nodes.Cluster(build.SERVER, 3, nodes.CALM) as cluster:
        sentinel = nodes.Node(reference, nodes.free_port([]), f"{directory}/sentinel", [])
        with start_source(reference) as redis:
            source, leader = Connection(redis), leader_of(cluster)
            client = Connection(leader)
            client.do("REPLICAOF", *redis.address)
            await_link(client)
            (directory / "sentinel.conf").write_text(
                f"bind 127.0.0.1\nport {sentinel.address[1]}\ndir {directory}\n"
                f"sentinel monitor old 127.0.0.1 {redis.address[1]} 1\nsentinel down-after-milliseconds old 3000\n")
            sentinel.command = [reference, f"{directory}/sentinel.conf", "--sentinel"]
            sentinel.start()
            await_fact(lambda: b"master-link-status\r\n$2\r\nok" in sentinel.ask("SENTINEL REPLICAS old"),
                       "the Sentinel finds the leader")
            other = next(node for node in cluster if node is not leader)
            source.ask("SET key 1")
            expect(source.ask("WAIT 1 60000"), 1, "WAIT")
            other_id = info(Connection(other), "raft")["raft_node_id"]
            expect(client.do("RAFT", "TRANSFER", other_id), "+OK", "TRANSFER")
        await_log(sentinel, "+switch-master")
        host, port = Connection(sentinel).ask("SENTINEL GET-MASTER-ADDR-BY-NAME old")
        promoted = Connection((host, int(port)))
        expect([promoted.ask("ROLE")[0], promoted.ask("INCR key")], ["master", 2], "the promoted node")


@pytest.mark.long
@pytest.mark.no_sanitizers
@with_each_reference
def test_tls(reference, directory):
    subprocess.run([build.ROOT / "scripts/certificates", directory], check=True, capture_output=True)
    files = [f"tls-cert-file {directory}/server.crt", f"tls-key-file {directory}/server.key",
             f"tls-ca-cert-file {directory}/ca.crt"]
    port = nodes.free_port([])
    arguments = [f"--{line}" for line in (*files, "tls-replication yes")]
    with (start_source(reference, *files, f"tls-port {port}") as redis,
          nodes.Cluster(build.SERVER, 1, arguments) as (node,)):
        source, client = Connection(redis), Connection(node)
        source.do("SET", "large", os.urandom(1 << 20).hex())
        client.do("REPLICAOF", "localhost", port)
        await_link(client)
        source.do("APPEND", "large", "x" * (3 << 20))
        await_copy(source, client)
        expect(client.ask("STRLEN large"), 5 << 20, "the file and the stream arrive over TLS")
        client.do("REPLICAOF", *redis.address)
        await_info(client, "source", master_link_status="down")


@pytest.mark.long
@pytest.mark.no_sanitizers
@with_each_reference
def test_maxmemory(reference):
    arguments = ["--maxmemory", "30mb", "--maxmemory-policy", "allkeys-lru"]
    with (start_source(reference, "repl-backlog-size 100mb") as redis,
          nodes.Cluster(build.SERVER, 1, arguments) as (node,)):
        source, client = Connection(redis), Connection(node)
        client.do("REPLICAOF", *redis.address)
        await_link(client)
        for number in range(600):
            source.do("SET", number, "x" * 100_000)
        await_info(client, "maxmemory", source_state="stopped")
        expect(info(client)["source_lag_bytes"], "-1", "INFO shows that the lag is unknown")
        expect(info(client, "stats")["evicted_keys"], "0", "nothing is evicted")
        client.ask("CONFIG SET maxmemory 0")
        expect(client.do("REPLICAOF", *redis.address), "+OK", "REPLICAOF again")
        await_copy(source, client)
        expect([client.ask("DBSIZE"), info(source, "stats")["sync_full"]], [600, "1"], "it resumes")
        await_info(client, source_lag_bytes="0")


@pytest.mark.long
@pytest.mark.no_sanitizers
@with_each_reference
def test_node_returns_after_compaction(reference):
    arguments = [*nodes.CALM, "--raft-log-retain", "0", "--raft-snapshot-log-min", "1mb"]
    with start_source(reference) as redis, nodes.Cluster(build.SERVER, 3, arguments) as cluster:
        source, leader = Connection(redis), leader_of(cluster)
        absent = next(node for node in cluster if node is not leader)
        absent.kill()
        for number in range(100):
            source.do("SET", number, os.urandom(100_000).hex())
        client = Connection(leader)
        client.do("REPLICAOF", *redis.address)
        await_link(client)

        def is_compacted():
            source.do("SET", "filler", "x" * 500_000)
            return info(client, "raft")["raft_log_cuts"] != "0"

        await_fact(is_compacted, "the log is compacted after the full sync")
        absent.start()
        await_fact(lambda: absent.ask("DBSIZE") == b":101\r\n", "the node catches up")
        returned = Connection(absent)
        await_info(returned, source_state="streaming", master_link_status="up")
        check(info(returned, "raft")["raft_snapshots_installed"] != "0", "by a snapshot")
        check(nodes.equal_states(cluster), "the nodes agree")


@pytest.mark.parametrize("arguments, advice", [
    ([], None),
    (["--masterauth", "same", "--requirepass", "same"], None),
    (["--masterauth", "same"], "clear the source's masterauth"),
    (["--masterauth", "same", "--requirepass", "other"], "to a user of this cluster"),
    (["--requirepass", "other"], "to a user of this cluster"),
])
def test_warning_before_a_failover(directory, arguments, advice):
    with start_source("redis-server", *(["requirepass same"] if "--masterauth" in arguments else [])) as redis:
        node = nodes.Node(build.SERVER, nodes.free_port([]), str(directory / "node"),
                          [*arguments, "--replicaof", *map(str, redis.address)])
        node.start()
        await_log(node, "the copy is complete")
        node.process.terminate()
        node.process.wait(PATIENCE_SECONDS)
        warnings = [line for line in node.log().splitlines() if "FAILOVER" in line]
        check(len(warnings) == 1 and advice in warnings[0] and "hamok cut-over" in warnings[0] if advice
              else not warnings, f"warnings: {warnings}")


@pytest.mark.parametrize("way_out", ["FAILOVER ABORT", "CONFIG SET masterauth right"])
def test_redis_cannot_log_in_after_its_failover(way_out):
    with start_source("redis-server", "masterauth wrong") as redis, nodes.Cluster(build.SERVER, 1) as (node,):
        source, client = Connection(redis), Connection(node)
        expect(client.ask("CONFIG SET requirepass right"), "+OK", "CONFIG SET")
        expect(client.do("REPLICAOF", *redis.address), "+OK", "REPLICAOF")
        await_fact(lambda: "state=online" in source.ask("INFO replication"), "the cluster is a replica")
        expect(source.ask("FAILOVER TIMEOUT 20000"), "+OK", "FAILOVER")
        await_info(client, "run FAILOVER ABORT on the source", source_state="streaming")
        await_log(node, "neither side accepts writes")
        expect(source.ask(way_out), "+OK", way_out)
        master = source if way_out == "FAILOVER ABORT" else client
        await_fact(lambda: master.ask("SET key value") == "+OK", "one side accepts writes again")
        await_info(client, source_error="")
        expect(node.log().count("neither side accepts writes"), 1, "log lines")
