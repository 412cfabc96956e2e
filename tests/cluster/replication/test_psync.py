"""Redis replicas and redis-cli behind Hamok: backups, full and partial sync, limits and FAILOVER."""
import contextlib
import os
import pathlib
import signal
import subprocess
import tempfile
import threading

import pytest

from harness import build, dataset, nodes, programs, scope
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.process import suspend
from harness.replicas import Replica, Stream, await_log, check_same_data, info
from harness.waits import PATIENCE_SECONDS, await_fact

with_each_reference = programs.with_reference("debian", "redis_8", "valkey")

LIBRARY = "#!lua name=library\nredis.register_function('one', function() return 1 end)"
YEAR_2100_MS = 4102444800000
MEGABYTE = 1 << 20
TRANSFERS_MAX = 8


def fill(client):
    for line in ("SET string value", f"SET expiring value PXAT {YEAR_2100_MS}", "RPUSH list a b", "HSET hash f v",
                 "ZADD zset 1.5 m", "XADD stream * f v", "XGROUP CREATE stream group 0",
                 "XREADGROUP GROUP group consumer STREAMS stream >", "SELECT 3", "SADD set a 1", "SELECT 0"):
        check(not str(client.ask(line)).startswith("-"), line)
    expect(client.do("FUNCTION", "LOAD", LIBRARY), "library", "FUNCTION LOAD")


def redis_cli(node, *arguments, stdin=None):
    return subprocess.run(["redis-cli", "-p", str(node.address[1]), *arguments], capture_output=True, check=False,
                          input=stdin, timeout=PATIENCE_SECONDS)


def download(node, option, *login):
    with tempfile.NamedTemporaryFile(prefix="hamok-test-") as file:
        done = redis_cli(node, *login, option, file.name)
        expect(done.returncode, 0, f"redis-cli {option}: {done.stderr}")
        return pathlib.Path(file.name).read_bytes()


def loaded_by_redis(rdb):
    with tempfile.TemporaryDirectory(prefix="hamok-test-") as directory:
        pathlib.Path(directory, "dump.rdb").write_bytes(rdb)
        with RedisServer(f"dir {directory}") as redis:
            await_fact(lambda: Connection(redis).ask("PING") == "+PONG", "Redis loads the file")
            return dataset.all_values(redis.address)


@contextlib.contextmanager
def restored(rdb):
    cluster = nodes.Cluster(build.SERVER, 1)
    directory = pathlib.Path(cluster.nodes[0].directory)
    directory.mkdir()
    (directory / "dump.rdb").write_bytes(rdb)
    with cluster as (node,):
        yield Connection(node)


def normalized(values):
    return {key: dataset.normalize(value) for key, value in values.items()}


def syncs(*cluster):
    """(full, partial), over these nodes."""
    stats = [info(Connection(node), "stats") for node in cluster]
    return tuple(sum(int(each[name]) for each in stats) for name in ("sync_full", "sync_partial_ok"))


def await_online(node, replica):
    wanted = f"port={replica.address[1]},state=online"
    await_fact(lambda: wanted in Connection(node).ask("INFO replication") and replica.is_linked(), wanted)


# --- redis-cli --------------------------------------------------------------------------------

@pytest.mark.smoke
@pytest.mark.threaded
def test_backups():
    with nodes.Cluster(build.SERVER, 3, nodes.CALM + nodes.AS_REDIS_7) as cluster:
        writer, follower = Connection(nodes.leader(cluster)), nodes.follower(cluster)
        fill(writer)
        writer.ask("ACL SETUSER backup on >secret +sync +replconf")
        writer.ask("RAFT FEED CREATE changes MATCH last MAXLEN 5")
        writer.ask("SET last acknowledged")
        rdb = download(follower, "--rdb")
        expect(normalized(loaded_by_redis(rdb)), normalized(dataset.all_values(follower.address)), "--rdb")
        with restored(rdb) as client:
            expect(client.ask("ACL USERS"), ["backup", "default"], "a backup has the users")
            expect(client.ask("RAFT FEED LIST"), writer.ask("RAFT FEED LIST"), "a backup has the feeds")
            client.ask("SET last restored")
            expect([fields[1] for _, fields in client.ask("XRANGE changes - +")], ["1", "2"], "the feed continues")

        rdb = download(follower, "--rdb", "--user", "backup", "--pass", "secret")
        check(b"hamok-users" not in rdb, "a user without ACL LIST gets no password hashes")
        with restored(rdb) as client:
            expect((client.ask("ACL USERS"), client.ask("GET last")), (["default"], "acknowledged"), "only data")

        expect(loaded_by_redis(download(follower, "--functions-rdb")), {"libraries": [(b"$", LIBRARY.encode())]},
               "--functions-rdb")
        expect(info(writer)["repl_backlog_active"], "0", "a backup starts no stream")
        expect(follower.log().count("Background saving started"), 1, "an unchanged snapshot is sent again")

        with open(os.path.join(follower.directory, "snapshot.rdb"), "r+b") as file:
            file.seek(-12, os.SEEK_END)
            file.write(b"!")
        check(redis_cli(follower, "--rdb", os.devnull).returncode != 0, "a corrupt snapshot is no backup")
        await_log(follower, "its checksum is wrong")


@pytest.mark.threaded
def test_backup_with_renamed_acl():
    with nodes.Cluster(build.SERVER, 1, ["--rename-command", "ACL", "renamed"]) as (node,):
        Connection(node).ask("renamed SETUSER backup on >secret +sync +replconf")
        expect([b"hamok-users" in download(node, "--rdb", *login)
                for login in ([], ["--user", "backup", "--pass", "secret"])], [True, False], "with ACL renamed")


# --- the protocol -----------------------------------------------------------------------------

def check_handshake(node):
    client = Connection(node)
    client.ask("ACL SETUSER limited on nopass ~* +@all -@admin")
    for line, reply in (("REPLCONF listening-port", "-ERR syntax error"), ("REPLCONF capa future", "+OK"),
                        ("REPLCONF x y", "-ERR Unrecognized REPLCONF option: x"),
                        ("PSYNC ? x", "-ERR value is not an integer or out of range"),
                        ("PSYNC ? -1 FAILOVER", "-ERR PSYNC FAILOVER can't be sent to a master."),
                        ("MULTI", "+OK"), ("SYNC", "-ERR Command not allowed inside a transaction"),
                        ("DISCARD", "+OK"), ("AUTH limited x", "+OK")):
        expect(client.ask(line), reply, line)
    for line in ("SYNC", "PSYNC ? -1", "REPLCONF rdb-only 1"):
        check(client.ask(line).startswith("-NOPERM"), f"{line} needs a permission")


def check_positions(node, client, replid, offset):
    """The stream is `SET a 1` after the offset."""
    continued = Stream(node)
    continued.ask("REPLCONF capa psync2")
    expect(continued.psync(replid, offset + 1), f"+CONTINUE {replid}", "a position in the backlog")
    expect(continued.command(), ["SET", "a", "1"], "the missing bytes follow")
    for other_id, next_byte in ((replid, offset + 10**9), ("f" * 40, offset + 1), (replid, -5), ("short", 1)):
        check(Stream(node).psync(other_id, next_byte).startswith("+FULLRESYNC"), f"PSYNC {other_id} {next_byte}")
    expect(info(client, "stats")["sync_partial_err"], "4", "failed partial syncs are counted")
    continued.send("GET", "a")
    check(continued.ends(), "a replica that sends a command is disconnected")
    check("'get'" in info(client)["repl_last_replica_error"], "INFO has the reason")


@pytest.mark.threaded
def test_protocol():
    with nodes.Cluster(build.SERVER, 1, ["--repl-backlog-size", "20mb"]) as (node,):
        check_handshake(node)
        client, stream = Connection(node), Stream(node)
        stream.ask("REPLCONF listening-port 7 ip-address replica.example")
        _, replid, offset = stream.psync().split()
        rdb = stream.rdb()
        check(b"hamok-users" not in rdb and b"raft-members" not in rdb, "a replica gets only data")
        client.ask("SET a 1")
        expect(stream.command(), ["SET", "a", "1"], "a write is sent")

        fields = info(client)
        end = fields["master_repl_offset"]
        stream.send("REPLCONF", "ACK", end)
        await_fact(lambda: client.ask("ROLE")[2] == [["replica.example", "7", end]], "ROLE lists the replica")
        check(info(client)["slave0"].startswith(f"ip=replica.example,port=7,state=online,offset={end},"), "slave0")
        expect([fields[name] for name in ("connected_slaves", "master_replid", "repl_backlog_first_byte_offset",
                                          "repl_backlog_histlen", "repl_backlog_size", "master_replid2",
                                          "second_repl_offset")],
               ["1", replid, "1", end, str(20 * MEGABYTE), "0" * 40, "-1"], "INFO replication")
        for name in ("mem_replication_backlog", "mem_total_replication_buffers", "total_net_repl_output_bytes"):
            check(int(client.info(name)) > 0, name)
        check(" flags=S " in client.ask("CLIENT LIST TYPE replica"), "CLIENT LIST")
        check(" flags=S " not in client.ask("CLIENT LIST TYPE normal"), "a replica is no normal client")
        expect([client.ask("CLIENT KILL TYPE master"), client.ask("CLIENT KILL TYPE replica")], [0, 1], "CLIENT KILL")
        check(stream.ends(), "the replica is killed")
        check_positions(node, client, replid, int(offset))

        command = ["timeout", str(PATIENCE_SECONDS), "stdbuf", "-oL", "redis-cli", "-p", str(node.address[1])]
        with subprocess.Popen([*command, "--replica"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True) as cli:
            # The first text is that of redis-cli 7.0.
            check(any("SYNC done" in line or "Full resync done" in line for line in cli.stdout),
                  "redis-cli --replica attaches")
            client.ask("INCRBYFLOAT a 0.5")
            check(any('"a","1.5"' in line for line in cli.stdout), "redis-cli --replica prints effects")
            cli.terminate()


@pytest.mark.full
@pytest.mark.heavy
@pytest.mark.parametrize("size", [1, 3])
def test_wait(size):
    with nodes.Cluster(build.SERVER, size) as cluster:
        leader = nodes.leader(cluster)
        client, stream = Connection(leader), Stream(leader)
        stream.full_sync()
        # INFO lists the other members as replicas too.
        await_fact(lambda: client.ask("INFO replication").count("state=online") == size, "the transfer has ended")
        client.ask("SET a 1")
        end = info(client)["master_repl_offset"]
        client.send("WAIT", size, 0)
        expect([stream.command()[0], stream.command()], ["SET", ["REPLCONF", "GETACK", "*"]], "WAIT sends GETACK")
        stream.send("REPLCONF", "ACK", end)
        expect(client.read(), size, "WAIT counts the replica after the members")
        client.ask("SET a 2")
        check(client.do("WAIT", size, 20) < size, "but not before it has acknowledged")
        if size > 1:
            with stopped(nodes.follower(cluster)):
                client.ask("SET a 3")
                stream.send("REPLCONF", "ACK", info(client)["master_repl_offset"])
                check(client.ask("WAIT 2 50") == 1 or info(client)["connected_slaves"] == "2",
                      "and not in place of a member that INFO still lists")


@pytest.mark.full
@pytest.mark.heavy
def test_output_limit():
    with nodes.Cluster(build.SERVER, 1, ["--client-output-buffer-limit", "replica 1mb 0 0"]) as (node,):
        client, stuck = Connection(node), Stream(node)
        stuck.full_sync()
        for _ in range(40):
            client.do("SET", "large", "x" * MEGABYTE)
        await_log(node, "fell further behind than client-output-buffer-limit allows")
        expect(info(client)["connected_slaves"], "0", "a replica that does not read is dropped")
        await_fact(lambda: int(info(client)["repl_backlog_histlen"]) <= 17 * MEGABYTE, "its bytes are dropped")
        check(int(client.info("mem_replication_backlog")) < 19 * MEGABYTE, "their memory is freed")


def check_transfer_limit(node, client):
    def states():
        text = client.ask("INFO replication")
        return text.count("state=send_bulk"), text.count("state=wait_bgsave")

    streams = []
    for count in range(1, TRANSFERS_MAX + 3):
        streams.append(Stream(node))
        streams[-1].send("PSYNC", "?", -1)
        await_fact(lambda count=count: sum(states()) == count, "the replica is listed")
    await_fact(lambda: states()[0] >= TRANSFERS_MAX, "the transfers have begun")
    streams[0].first_line()
    streams[0].rdb()
    check(streams[-2].first_line().startswith("+FULLRESYNC"), "a completed transfer lets the next one begin")
    expect(states(), (TRANSFERS_MAX, 1), "further replicas wait")
    streams[1].close()
    check(streams[-1].first_line().startswith("+FULLRESYNC"), "so does a closed connection")
    client.ask("CLIENT KILL TYPE replica")


def check_new_feature_during_transfer(node, client):
    stream = Stream(node)
    stream.ask("REPLCONF listening-port 7 capa eof capa psync2")
    check(stream.psync().startswith("+FULLRESYNC"), "Redis 7.0 gets a full sync")
    expect(client.ask("HSETEX hash EX 1000 FIELDS 1 f v"), 1, "HSETEX during the transfer")
    stream.rdb()
    expect(stream.file.read(1), b"", "the replica is disconnected before a command that it would skip")


@pytest.mark.full
@pytest.mark.heavy
def test_slow_transfers():
    with nodes.Cluster(build.SERVER, 1, ["--rdbcompression", "no"]) as (node,):
        client = Connection(node)
        client.do("SETRANGE", "larger-than-socket-buffers", 16 * MEGABYTE, "x")
        check_transfer_limit(node, client)
        check_new_feature_during_transfer(node, client)


@pytest.mark.full
@pytest.mark.heavy
def test_unsynced_restart():
    with nodes.Cluster(build.SERVER, 1, ["--raft-fsync", "no"]) as (node,):
        replid, offset = Stream(node).full_sync()
        for stop, reply in ((signal.SIGTERM, "+CONTINUE"), (signal.SIGKILL, "+FULLRESYNC")):
            node.process.send_signal(stop)
            node.process.wait()
            node.start()
            nodes.await_ok(node, "SET a 1")
            expect(Stream(node).psync(replid, offset + 1).split()[0], reply, f"after {stop.name}")


# --- real replicas ----------------------------------------------------------------------------

@pytest.mark.full
@pytest.mark.heavy
@with_each_reference
def test_partial_sync(reference):
    with nodes.Cluster(build.SERVER, 3, nodes.CALM) as cluster:
        first, leader = nodes.follower(cluster), nodes.leader(cluster)
        (other,) = (node for node in cluster if node not in (first, leader))
        client = Connection(first)
        fill(client)
        with Replica(first, program=reference) as replica:
            await_online(first, replica)
            for line in ("SELECT 3", "SPOP set", "SET brief value PX 1"):
                client.ask(line)
            check_same_data(first, replica, "a full sync from a follower")

            leader.kill()
            client.ask("INCR counter")
            check_same_data(first, replica, "after an election")
            expect(syncs(first), (1, 0), "the connection survives an election")

            leader.start()
            nodes.await_ok(leader, "SET restarted yes")
            for node, title in ((other, "on another node"), (leader, "on a restarted node")):
                client.ask("INCR counter")
                replica.follow(node)
                client.ask("INCR counter")
                await_online(node, replica)
                check_same_data(node, replica, title)
                expect(syncs(node), (0, 1), f"a partial sync {title}")


def field_expiry(connection):
    return connection.ask("HPEXPIRETIME hash FIELDS 1 f")


def check_tool_gets_everything(node, client):
    """RedisShake sends a port like a server, but no capabilities."""
    stream = Stream(node)
    stream.ask("REPLCONF listening-port 9")
    stream.full_sync()
    client.ask(f"HPEXPIREAT hash {YEAR_2100_MS + 1} FIELDS 1 f")
    expect(stream.command()[0], "HPEXPIREAT", "a tool receives field expiry")
    expect(client.ask("FAILOVER TO 127.0.0.1 9"), "-ERR FAILOVER requires connected replicas.", "a tool is no target")


@pytest.mark.full
@pytest.mark.heavy
@with_each_reference
def test_field_expiry(reference):
    with nodes.Cluster(build.SERVER, 1) as (node,), Replica(node, program=reference) as replica:
        client = Connection(node)
        await_online(node, replica)
        fill(client)
        check_same_data(node, replica, "before a field has an expiry")
        client.ask(f"HPEXPIREAT hash {YEAR_2100_MS} FIELDS 1 f")
        if programs.redis_version(reference) < (7, 4):
            await_log(node, f"Disconnected replica 127.0.0.1:{replica.address[1]}: the data has hash fields with")
            check("hash fields with" in client.do("FAILOVER", "TO", *replica.address), "FAILOVER names the reason")
            check("hash fields with" in refusal_of_old_server(node), "a full sync is refused")
            check("repl-check-features no" in refusal_of_old_server(node), "the refusal names the directive")
            check_tool_gets_everything(node, client)
            expect(replica.connection.ask("GET string"), "value", "the replica keeps its data")
            return
        await_fact(lambda: field_expiry(replica.connection) == [YEAR_2100_MS], "the stream has the expiry")
        client.ask("SELECT 3")
        client.ask("SADD set before")
        with Replica(node, program=reference) as second:
            await_online(node, second)
            client.ask("SADD set after")
            check_same_data(node, second, "a full sync with field expiry")
            expect(field_expiry(second.connection), [YEAR_2100_MS], "the RDB file has the expiry")


@pytest.mark.long
@with_each_reference
def test_lowered_stream_id(reference):
    """Redis 8 and Valkey refuse an XSETID below a deleted entry, and would then refuse the XADD too."""
    cluster = nodes.Cluster(build.SERVER, 1, ["--redis-compatibility", "7.0"])
    with cluster as (node,), Replica(node, program=reference) as replica:
        client = Connection(node)
        await_online(node, replica)
        for line in ("XADD stream 1-0 f v", "XADD stream 9-0 f v", "XDEL stream 9-0", "XGROUP CREATE stream group 0",
                     "XREADGROUP GROUP group consumer STREAMS stream >", f"PEXPIREAT stream {YEAR_2100_MS}",
                     "XSETID stream 2-0", "XADD stream 3-0 f v"):
            check(not str(client.ask(line)).startswith("-"), line)
        await_fact(lambda: replica.has_caught_up(client), "the replica has the writes")
        for line in ("XRANGE stream - +", "XPENDING stream group", "PEXPIRETIME stream"):
            expect(replica.connection.ask(line), client.ask(line), line)
        expect(replica.errors(), {}, "the replica's errors")


@pytest.mark.full
@pytest.mark.heavy
@with_each_reference
@pytest.mark.parametrize("command", ["LOAD", "RESTORE"])
def test_valkey_library(reference, command):
    reason = "a function library that uses the name server"
    library = "#!lua name=valkey\nserver.register_function{function_name='two', callback=function() return 2 end, " \
              "flags={'no-writes'}}"
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        client.do("FUNCTION", "LOAD", library)
        check(reason in refusal_of_old_server(node), "a full sync is refused")
        dump = redis_cli(node, "FUNCTION", "DUMP").stdout.removesuffix(b"\n")
        client.ask("FUNCTION FLUSH")
        with Replica(node, program=reference) as replica:
            await_online(node, replica)
            fill(client)
            check_same_data(node, replica, "with a library that uses the name redis")
            redis_cli(node, "-x", "FUNCTION", command, stdin=library.encode() if command == "LOAD" else dump)
            if "valkey_version" in info(replica.connection, "server"):
                await_fact(lambda: replica.connection.ask("FCALL_RO two 0") == 2, "Valkey loads the library")
                return
            await_log(node, f"Disconnected replica 127.0.0.1:{replica.address[1]}: the data has {reason}")
            client.ask("FUNCTION DELETE valkey")
            await_online(node, replica)
            check_same_data(node, replica, "after the library was deleted")


def refusal_of_old_server(node):
    stream = Stream(node)
    stream.ask("REPLCONF listening-port 7 capa eof capa psync2")
    line = stream.psync()
    return line if line.startswith("-NOMASTERLINK") else ""


# --- FAILOVER ---------------------------------------------------------------------------------

class Writer(threading.Thread):
    """Pushes numbers until one is refused."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.client, self.acknowledged, self.refusal = Connection(node), 0, None
        self.start()
        scope.on_exit(self.join, PATIENCE_SECONDS)

    def run(self):
        with contextlib.suppress(ConnectionError):  # A failed case kills the node.
            while isinstance(reply := self.client.do("RPUSH", "numbers", self.acknowledged), int):
                self.acknowledged += 1
            self.refusal = reply


def await_no_failover(client):
    await_fact(lambda: info(client)["master_failover_state"] == "no-failover", "the failover ends")


@contextlib.contextmanager
def stopped(server):
    suspend(server)
    try:
        yield
    finally:
        server.process.send_signal(signal.SIGCONT)


def check_aborted_failovers(node, replica):
    client = Connection(node)
    with stopped(replica):
        client.ask("INCR unacknowledged")
        expect(client.do("FAILOVER", "TO", *replica.address, "TIMEOUT", 50), "+OK", "FAILOVER with a timeout")
        await_log(node, "aborted: the replica did not catch up")
        await_no_failover(client)
        expect(client.do("FAILOVER", "TO", *replica.address, "TIMEOUT", 600000), "+OK", "FAILOVER")
        expect(info(client)["master_failover_state"], "waiting-for-sync", "it waits for the replica")
        expect(client.ask("FAILOVER"), "-ERR FAILOVER already in progress.", "a second FAILOVER")
        expect(client.ask("FAILOVER ABORT"), "+OK", "FAILOVER ABORT")
        await_no_failover(client)
    expect(client.ask("SET writable yes"), "+OK", "writes continue after an abort")

    replica.connection.ask("ACL SETUSER default -psync")
    expect(client.do("FAILOVER", "TO", *replica.address), "+OK", "FAILOVER to a replica that refuses")
    await_log(node, "NOPERM")
    await_no_failover(client)
    expect(client.ask("SET writable again"), "+OK", "writes continue after a refusal")
    replica.connection.ask("ACL SETUSER default +psync")
    replica.connection.ask("CONFIG RESETSTAT")
    await_online(node, replica)


@pytest.mark.full
@pytest.mark.heavy
@with_each_reference
def test_failover(reference):
    with nodes.Cluster(build.SERVER, 3, nodes.CALM) as cluster:
        node = nodes.follower(cluster)
        with Replica(node, program=reference) as replica:
            await_online(node, replica)
            check_aborted_failovers(node, replica)
            client, writer = Connection(node), Writer(nodes.leader(cluster))
            await_fact(lambda: writer.acknowledged > 20, "the writer is under way")
            expect(client.do("FAILOVER", "TO", *replica.address), "+OK", "FAILOVER TO a Redis")
            writer.join(PATIENCE_SECONDS)
            check(str(writer.refusal).startswith("-READONLY"), f"the cluster is a replica: {writer.refusal}")
            await_no_failover(client)
            expect(info(replica.connection)["role"], "master", "Redis is the primary")
            expect(replica.connection.ask("LRANGE numbers 0 -1"), [str(i) for i in range(writer.acknowledged)],
                   "Redis has exactly the acknowledged writes")
            replica.connection.ask("SET from redis")
            await_fact(lambda: client.ask("GET from") == "redis", "the cluster follows Redis")
            expect(info(replica.connection, "stats")["sync_full"], "0", "without a full sync")
            check(Stream(node).psync().startswith("-NOMASTERLINK"), "a cluster that follows has no stream")
            expect([client.do("EVAL", f"#!lua {flags}\nreturn 1", 0) for flags in ("", "flags=no-writes")],
                   ["-READONLY You can't write against a read only replica.", 1], "scripts that declare their flags")
            check(b"redis" in download(node, "--rdb"), "backups still work")

            leader = next(each for each in cluster if Connection(each).info("raft_role") == "leader")
            expect(replica.connection.do("FAILOVER", "TO", *leader.address), "+OK", "FAILOVER back to the cluster")
            await_no_failover(replica.connection)
            nodes.await_ok(node, "SET from hamok")
            await_fact(lambda: replica.connection.ask("GET from") == "hamok", "Redis follows the cluster again")
            expect(syncs(leader), (0, 1), "with a partial sync")


@pytest.mark.long
@with_each_reference
def test_forced_failover(reference):
    with nodes.Cluster(build.SERVER, 1) as (node,), Replica(node, program=reference) as replica:
        client = Connection(node)
        await_online(node, replica)
        with stopped(replica):
            client.ask("SET a 1")
            expect(client.do("FAILOVER", "TO", *replica.address, "TIMEOUT", 50, "FORCE"), "+OK", "FAILOVER FORCE")
            await_fact(lambda: info(client)["master_failover_state"] == "failover-in-progress", "it goes on")
        await_no_failover(client)
        expect(replica.connection.ask("SET b 2"), "+OK", "Redis is the primary")
        await_fact(lambda: client.ask("GET b") == "2", "the node follows Redis")


# --- tests that take longer -------------------------------------------------------------------

@pytest.mark.long
def test_timers():
    options = ["--repl-ping-replica-period", "1", "--repl-backlog-ttl", "2", "--repl-timeout", "4"]
    with nodes.Cluster(build.SERVER, 1, options) as (node,):
        client, stream = Connection(node), Stream(node)
        stream.full_sync()
        for _ in range(5):  # longer than the TTL and the timeout
            expect(stream.read()[0].upper(), "PING", "an idle stream has keepalives")
            stream.send("REPLCONF", "ACK", 0)
        check(stream.ends(), "a silent replica is dropped")
        await_log(node, "no acknowledgement within repl-timeout")
        await_fact(lambda: info(client)["repl_backlog_active"] == "0", "the stream ends without replicas")


@pytest.mark.long
def test_partition():
    with nodes.Cluster(build.SERVER, 3, ["--raft-unsealed-timeout", "1000"]) as cluster:
        for choose in (nodes.follower, nodes.leader):
            node = choose(cluster)
            stream = Stream(node)
            replid, offset = stream.full_sync()
            with contextlib.ExitStack() as stack:
                for other in cluster:
                    if other is not node:
                        stack.enter_context(stopped(other))
                check(stream.ends(), "a partitioned node drops its replicas")
                check(Stream(node).psync(replid, offset + 1).startswith("-NOMASTERLINK"), "and refuses them")
                check(redis_cli(node, "--rdb", os.devnull).returncode != 0, "and refuses backups")
            nodes.await_ok(node, "SET healed yes")
            expect(Stream(node).psync(replid, offset + 1), "+CONTINUE", "after the partition")


@pytest.mark.long
@with_each_reference
def test_installed_snapshot(reference):
    options = ["--raft-log-retain", "0", "--raft-snapshot-log-min", "1mb", "--raft-log-memory", "1mb"]
    with nodes.Cluster(build.SERVER, 3, options) as cluster:
        node, client = nodes.follower(cluster), Connection(nodes.leader(cluster))
        with Replica(node, program=reference) as replica:
            await_online(node, replica)
            with stopped(node):
                for number in range(160):
                    client.do("SET", f"key{number % 10}", f"{number:04}" * (MEGABYTE // 4))
                client.ask("RAFT SNAPSHOT")
            await_fact(lambda: Connection(node).info("raft_snapshots_installed") != "0", "a snapshot is installed")
            nodes.await_ok(node, "SET installed yes")
            check_same_data(node, replica, "after a snapshot was installed")


@pytest.mark.long
@with_each_reference
def test_writes_during_full_sync(reference):
    # Compressing random values gains nothing, and takes minutes under TSan.
    with nodes.Cluster(build.SERVER, 1, ["--rdbcompression", "no"]) as (node,):
        client = Connection(node)
        for number in range(40):
            client.do("SET", f"key{number}", os.urandom(MEGABYTE // 2).hex())
        writer = Writer(node)
        with Replica(node, program=reference) as first, Replica(node, program=reference) as second:
            for replica in (first, second):
                await_online(node, replica)
            client.ask("SET numbers stop")
            writer.join(PATIENCE_SECONDS)
            for replica in (first, second):
                check_same_data(node, replica, "writes during a full sync")
            expect(syncs(node), (2, 0), "one full sync each")


@pytest.mark.long
@with_each_reference
def test_tls_and_users(reference):
    with tempfile.TemporaryDirectory(prefix="hamok-test-") as folder:
        subprocess.run([build.ROOT / "scripts/certificates", folder, "localhost"], check=True)
        files = {"tls-cert-file": "localhost.crt", "tls-key-file": "localhost.key", "tls-ca-cert-file": "ca.crt"}
        lines, port = [f"{name} {folder}/{file}" for name, file in files.items()], nodes.free_port([])
        options = [word for line in (*lines, f"tls-port {port}") for word in f"--{line}".split()]
        with nodes.Cluster(build.SERVER, 1, options) as (node,):
            client = Connection(node)
            client.ask("ACL SETUSER replica on >secret +psync +replconf +ping")
            client.do("SET", "large", os.urandom(4 * MEGABYTE).hex())
            with Replica(node, *lines, "tls-replication yes", f"replicaof 127.0.0.1 {port}", "masteruser replica",
                         "masterauth secret", program=reference) as replica:
                await_fact(replica.is_linked, "the replica connects over TLS")
                client.do("SET", "larger", os.urandom(5 * MEGABYTE).hex())
                check_same_data(node, replica, "over TLS")
                client.ask("ACL DELUSER replica")
                await_fact(lambda: not replica.is_linked(), "the replica of a deleted user is disconnected")
