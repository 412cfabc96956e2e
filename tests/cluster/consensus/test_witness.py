"""Two data nodes and a witness, as real processes."""
import contextlib
import os
import pathlib
import re
import shutil
import ssl
import subprocess

import pytest

from harness import build, nodes, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.replicas import Replica, await_log
from harness.waits import PATIENCE_SECONDS, wait_until

CERTIFICATES = build.ROOT / "scripts/certificates"
FAULTY_DISK = build.preload("faulty_disk")
OTHER_STRTOD = build.preload("other_strtod")
SHORT_LOG = ["--raft-snapshot-log-min", "256kb", "--raft-log-retain", "0", "--save", ""]
VALUE = "v" * 16384


# --- helpers -------------------------------------------------------------------------------------

def trio(*arguments):
    return nodes.Cluster(build.SERVER, 3, arguments, witnesses=1)


@contextlib.contextmanager
def stopped(count=3, arguments=(), witnesses=1):
    """Nodes that have not been started."""
    cluster = nodes.Cluster(build.SERVER, count, arguments, witnesses)
    try:
        for node in cluster.nodes:
            os.makedirs(node.directory)
        yield cluster.nodes
    finally:
        cluster.__exit__()


@contextlib.contextmanager
def joining(member, role, *arguments):
    with stopped(1, ["--join", "%s:%d" % member.address, "--raft-role", role, *arguments], 0) as (node,):
        node.start()
        yield node


def await_ready(*members):
    for node in members:
        wait_until(lambda node=node: node.has_logged_ready() or node.process.poll() is not None, "it is ready", [node])
        assert node.has_logged_ready(), node.log()


def start(*members):
    for node in members:
        node.start()
    await_ready(*members)


def stop(node):
    node.process.terminate()
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")
    node.process = None


def restart(node, role):
    stop(node)
    node.set_role(role)
    start(node)


def expect_exit(node, text):
    expect(node.process.wait(PATIENCE_SECONDS), 1, f"the exit status with {text!r}")
    check(text in node.log(), f"{text!r} is in:\n{node.log()}")


def expect_error(reply, text):
    check(str(reply).startswith("-") and text in reply, f"an error with {text!r}, not {reply!r}")


def ask(node, line, password=None):
    with Connection(node) as client:
        if password is not None:
            expect(client.do("AUTH", password), "+OK", "the password")
        return client.ask(line)


def status(node, name):
    return re.search(rf"^{name} +(.*)\r$", ask(node, "RAFT STATUS"), re.M)[1]


def number(node, name):
    return int(status(node, name))


def by_role(data_nodes):
    leader = wait_until(lambda: next((node for node in data_nodes if status(node, "role") == "leader"), None),
                        "a leader", data_nodes)
    return leader, next(node for node in data_nodes if node is not leader)


def members_of(node):
    return {row[1]: dict(zip(row[::2], row[1::2])) for row in ask(node, "RAFT NODES")}


def write(node, keys, value=VALUE):
    with Connection(node) as client:
        for key in keys:
            client.send("SET", key, value)
        expect({client.read() for _ in keys}, {"+OK"}, "the writes are acknowledged")


def offline(node, *arguments):
    return subprocess.run([build.SERVER, "--dir", node.directory, *map(str, arguments)], capture_output=True,
                          text=True, check=False, timeout=PATIENCE_SECONDS)


def exported_keys(node, *arguments):
    result = offline(node, "--export", node.directory + ".rdb", *arguments)
    assert result.returncode == 0, result
    os.remove(node.directory + ".rdb")
    return int(re.match(r"Exported (\d+) keys", result.stdout)[1])


# --- no write is lost ----------------------------------------------------------------------------

@pytest.mark.long
def test_last_data_node_lost():
    """The only data node that is left has missed writes that the other logs no longer have."""
    with trio(*SHORT_LOG) as (first, second, witness):
        write(first, ["before"])
        stop(first)
        nodes.await_ok(second, "SET elected yes")
        missed = number(second, "last-index")
        keys = ["before"]

        def is_compacted():
            if len(keys) < 128:  # On a slow machine, ever larger snapshots would delay the compaction.
                keys.extend(f"key:{len(keys) + i}" for i in range(32))
            write(second, keys[-32:])
            return min(number(node, "first-index") for node in (second, witness)) > missed
        wait_until(is_compacted, "both logs are compacted", [second, witness])
        keys.append("last")
        write(second, keys[-1:])
        second.kill()
        shutil.rmtree(second.directory)
        start(first)
        nodes.await_ok(first, "SET after yes")
        with Connection(first) as client:
            expect([key for key in keys if client.do("GET", key) != VALUE], [], "the lost writes")
        check("Installed the received snapshot" in first.log(), "it has needed the witness's snapshot")
        for text in ("Fetched snapshot.rdb", "This witness leads only until a data node has its log"):
            check(text in witness.log(), f"the witness logs {text!r}")
        for text in ("Background saving", "Loading the received", "were compacted"):
            check(text not in witness.log(), f"the witness does not log {text!r}")


@pytest.mark.smoke
def test_witness_catches_up():
    with trio(*SHORT_LOG, "--user", "operator", "on", ">own", "+info") as (first, second, witness):
        missed = number(witness, "last-index")
        stop(witness)

        def is_compacted():
            write(first, range(32))
            return min(number(node, "first-index") for node in (first, second)) > missed + 1
        wait_until(is_compacted, "both logs are compacted", [first, second])
        start(witness)
        check("Installed the received snapshot" in witness.log(), "it has needed a snapshot")
        client = Connection(witness)
        expect(client.ask("AUTH operator own"), "+OK", "its own users remain")
        expect_error(client.ask("CONFIG GET port"), "NOPERM")
        stop(witness)
        expect(exported_keys(witness), 32, "its files are complete")


# --- start-up ------------------------------------------------------------------------------------

def test_refused_starts():
    for arguments, file, text in (
            ([], None, "add --cluster or --join"),
            (["--replicaof", "127.0.0.1", "1"], None, "remove replicaof"),
            (["--join", "127.0.0.1:1"], "dump.rdb", "contains dump.rdb, but a witness can't import"),
            (["--join", "127.0.0.1:1"], "restore.rdb", "contains restore.rdb, but a witness can't import"),
            (["--join", "127.0.0.1:1"], "appendonly.aof", "contains appendonly.aof, but a witness can't import")):
        with stopped(1, arguments) as (node,):
            if file is not None:
                pathlib.Path(node.directory, file).write_text("data")
            node.start()
            expect_exit(node, text)
            check(not os.path.exists(f"{node.directory}/node"), f"{text}: the directory stays unused")
    with nodes.Cluster(build.SERVER, 1) as (node,):
        stop(node)
        node.set_role("witness")
        node.start()
        expect_exit(node, "only node of its cluster")


def test_only_witnesses():
    with stopped(2, witnesses=2) as members:
        for node in members:
            node.start()
        first = wait_until(lambda: next((node for node in members if node.process.poll() is not None), None),
                           "one of them exits")
        expect_exit(first, "all nodes in --cluster are witnesses")
        first.set_role("data")
        for node in members:
            node.kill()
        start(*members)
        stop(first)
        first.set_role("witness")
        first.start()
        expect_exit(first, "no voter of the cluster is a data node")


def test_requirepass_beside_an_acl_file():
    with stopped() as members:
        witness = members[2]
        users = pathlib.Path(witness.directory + ".acl")
        users.write_text("user probe on >probe +ping\n")
        witness.command += ["--aclfile", str(users), "--requirepass", "secret"]
        start(*members)
        with Connection(witness) as client:
            expect_error(client.ask("INFO"), "NOAUTH")
            expect([client.ask("AUTH probe probe"), client.ask("AUTH secret")], ["+OK", "+OK"], "both logins")


def test_shared_configuration():
    with stopped() as members:
        first, _, witness = members
        users = pathlib.Path(first.directory + ".acl")
        users.write_text("user default on >secret ~* &* +@all\nuser probe on >probe +ping +info\n")
        for node in members:
            pathlib.Path(node.directory + ".conf").write_text(
                f"aclfile {users}\nmaxmemory 100gb\nmaxmemory-policy allkeys-lru\nsave 1 1\ncluster-enabled yes\n"
                "appendonly yes\nio-threads 2\nraft-election-timeout 500\nraft-secret between-nodes\n")
            node.command.insert(1, node.directory + ".conf")
        start(*members)
        expect(ask(first, "SET a 1", "secret"), "+OK", "a write")
        expect(ask(first, "CONFIG GET maxmemory-policy", "secret")[1], "allkeys-lru", "the setting")
        check(not any("Bootstrap:" in node.log() for node in members), "the configurations do not conflict")
        expect_error(ask(witness, "INFO"), "NOAUTH")
        client = Connection(witness)
        expect([client.ask("AUTH probe probe"), client.ask("PING")], ["+OK", "+PONG"], "a user of its file")
        expect_error(client.ask("SHUTDOWN"), "NOPERM")
        client.ask("AUTH secret")
        expect([client.do("CONFIG", "GET", name) for name in ("raft-snapshot-log-ratio", "maxmemory-policy")],
               [["raft-snapshot-log-ratio", "400"], []], "its own default, and no cluster setting")
        expect_error(client.ask("CONFIG SET requirepass other"), "aclfile")
        expect(client.ask("CONFIG REWRITE"), "+OK", "CONFIG REWRITE")
        text = pathlib.Path(witness.directory + ".conf").read_text()
        check("allkeys-lru" in text and "cluster-enabled yes" in text, f"the cluster's settings stay: {text}")
        check("raft-snapshot-log-ratio" not in text and "raft-log-memory" not in text, f"no default is added: {text}")

        # As a data node it has no users until it has loaded them, and must not be open meanwhile.
        for node in members:
            node.kill()
        for path in pathlib.Path(witness.directory).glob("log-*"):
            path.unlink()
        witness.set_role("data")
        witness.start()
        expect_error(wait_until(lambda: witness.ask("CONFIG GET raft-secret"), "a reply", [witness]).decode(), "NOAUTH")


def test_initial_data():
    """The witness's settings do not count, although it is node 1, and it has the dump's keys before it votes."""
    with nodes.Cluster(build.SERVER, 1) as (source,), stopped(witnesses=0) as members:
        write(source, range(10))
        expect(ask(source, "SAVE"), "+OK", "the dump")
        witness, first, second = sorted(members, key=lambda node: node.address)
        shutil.copy(f"{source.directory}/dump.rdb", second.directory)
        witness.command += ["--raft-role", "witness", "--lfu-decay-time", "9", "--requirepass", "own"]
        start(*members)
        expect([ask(first, "DBSIZE"), ask(first, "CONFIG GET lfu-decay-time")[1]], [10, "1"], "the data nodes' state")
        stop(witness)
        expect(exported_keys(witness), 10, "the witness has the initial data")


# --- clients -------------------------------------------------------------------------------------

ANSWERED = """
acl|cat acl|dryrun acl|genpass acl|getuser acl|list acl|log acl|users acl|whoami auth client|capa client|getname
client|id client|info client|kill client|list client|no-evict client|no-touch client|reply client|setinfo client|setname
command debug discard echo exec hello info lolwut monitor multi ping quit raft|health raft|nodes raft|snapshot
raft|status reset
role select shutdown time unwatch bgrewriteaof""".split()
ANSWERED_CONTAINERS = ("agent|", "command|", "commandlog|", "config|", "latency|", "slowlog|")


def registry(node):
    """The name of each row, and the shortest request for it."""
    for container in ask(node, "COMMAND"):
        for name, arity, *_ in [*container[9], *([container] if not container[9] or container[1] == -1 else [])]:
            words = name.split("|")
            yield name, words + ["x"] * (abs(arity) - len(words))


def log_position(data_nodes):
    """A read makes sure that the node has all committed entries."""
    ask(data_nodes[0], "DBSIZE")
    return {"index": number(data_nodes[0], "last-index"), "term": number(data_nodes[0], "term"),
            "ticks": sum(int(Connection(node).info("raft_ticks_proposed")) for node in data_nodes),
            "batches": Connection(data_nodes[0]).info("raft_batches_applied")}


def test_every_command():
    with trio("--enable-debug-command", "yes") as (first, second, witness):
        wait_until(lambda: Connection(first).info("raft_memory_limit_node") != "0", "the last entry of the start-up")
        before = log_position([first, second])
        for name, words in registry(first):
            if name == "shutdown":  # a syntax error
                words.append("x")
            if name == "once":
                words[-1:] = ["INCR", "x"]
            for is_queued in (False, True):
                with Connection(witness) as client:
                    if is_queued:
                        client.ask("MULTI")
                    reply = client.do(*words)
                    is_refused = str(reply).startswith("-") and "witness" in reply
                    if not name.endswith("|help"):
                        expect(not is_refused, name in ANSWERED or name.startswith(ANSWERED_CONTAINERS),
                               f"whether {name} is answered: {reply}")
                    if reply == "+QUEUED":
                        expect(len(client.ask("EXEC")), 1, f"EXEC with {name}")
                    elif is_queued and is_refused:
                        expect_error(client.ask("EXEC"), "EXECABORT")
        client = Connection(witness)
        for line in ("CONFIG SET maxmemory-policy allkeys-lru", "CONFIG SET loglevel verbose lfu-decay-time 3",
                     "DEBUG DIGEST", "DEBUG RELOAD", "PSYNC ? -1", "EXEC IFEQ a 1"):
            expect_error(client.ask(line), "witness")
        replies = [client.ask(line) for line in ("MULTI", "CONFIG SET lfu-decay-time 3", "CONFIG SET requirepass own",
                                                 "CONFIG SET maxmemory 1", "EXEC")][-1]
        expect_error(replies[0], "witness")
        expect(replies[1:], ["+OK", "+OK"], "its own settings change")
        expect_error(ask(witness, "PING"), "NOAUTH")
        expect_error(ask(witness, "SET a 1", "own"), "witness")
        after = log_position([first, second])
        grown = {name: after[name] - before[name] for name in ("index", "term", "ticks")}
        check(after["batches"] == before["batches"] and grown["index"] <= grown["term"] + grown["ticks"],
              f"only elections and ticks have added to the log: {before}, {after}")
        expect(ask(first, "SET a 1"), "+OK", "the cluster has no password")
        client.send("SHUTDOWN", "SAVE")
        expect(witness.process.wait(PATIENCE_SECONDS), 0, "it has nothing to save")


def test_no_password():
    with stopped(arguments=["--raft-secret", "between-nodes"]) as (first, second, witness):
        witness.command += ["--admin-socket", "yes"]
        start(first, second, witness)
        early, monitor = Connection(witness), Connection(witness)
        expect(early.ask("CONFIG GET raft-secret")[1], "between-nodes", "an open cluster has an open witness")
        expect(monitor.ask("MONITOR"), "+OK", "MONITOR")
        expect(ask(first, "CONFIG SET requirepass secret"), "+OK", "the cluster's password")
        await_log(witness, "its cluster requires a login")
        check(monitor.ends(), "the monitor is disconnected")
        for client in (early, Connection(witness)):
            expect_error(client.ask("AUTH default secret"), "WRONGPASS")
            for line in ("CONFIG GET raft-secret", "CONFIG SET requirepass mine", "SHUTDOWN", "INFO", "MULTI"):
                expect_error(client.ask(line), "NOAUTH this witness has no password")
        expect(ask(witness.directory + "/admin.sock", "CONFIG SET requirepass own"), "+OK", "the admin socket")
        expect_error(early.ask("INFO"), "NOAUTH")
        expect(ask(witness, "PING", "own"), "+PONG", "its own password")
        expect_error(ask(first, "AUTH own"), "WRONGPASS")

        for node in (first, second, witness):
            node.kill()
        witness.start()
        wait_until(lambda: witness.ask("PING") == b"+PONG\r\n", "it runs without the data nodes", [witness])
        for line in ("CONFIG GET raft-secret", "CONFIG SET requirepass mine", "MONITOR", "EVAL x 0"):
            expect_error(ask(witness, line), "witness")
        check("of 3" in ask(witness, "RAFT STATUS"), "RAFT STATUS")
        Connection(witness).send("SHUTDOWN")
        expect(witness.process.wait(PATIENCE_SECONDS), 0, "a local client may stop it")


def test_administration():
    with trio("--raft-election-timeout", "1000") as (*data_nodes, witness):
        leader, follower = by_role(data_nodes)
        ids = {node: number(node, "node") for node in (leader, follower, witness)}
        client = Connection(leader)
        client.ask("SET a 1")
        expect([client.ask("WAIT 2 0"), client.ask("WAITAOF 1 2 0")], [2, [1, 2]], "the witness's disk counts")
        index = number(leader, "commit-index")
        check(ask(witness, "RAFT SNAPSHOT") >= index, "RAFT SNAPSHOT fetches a file with the write")
        check(ask(witness, "RAFT SNAPSHOT") >= index, "and again without a new write")
        expect(ask(follower, "RAFT VERIFY")[5::2], [sorted([ids[leader], ids[follower]]), []], "RAFT VERIFY")
        for node in (leader, follower):
            expect_error(ask(node, f"RAFT TRANSFER {ids[witness]}"), "witness")
        expect_error(client.ask("FAILOVER TO %s %d" % witness.address), "witness")

        Connection(follower).send("SHUTDOWN", "SAFE")
        expect(follower.process.wait(PATIENCE_SECONDS), 0, "one data node may stop")
        wait_until(lambda: members_of(leader)[ids[follower]]["link"] == "down", "the leader notices")
        client.ask("SET a 2")
        expect([client.ask("WAIT 1 0"), client.ask("WAITAOF 1 1 0")], [1, [1, 1]], "only the witness has the write")
        for line in ("SHUTDOWN SAFE", "SHUTDOWN FAILOVER"):
            expect_error(client.ask(line), "no other data node serves")
        expect_error(ask(witness, "SHUTDOWN SAFE"), "not a majority")
        expect_error(client.ask("FAILOVER"), "requires connected replicas")
        expect(client.ask(f"RAFT REMOVE {ids[follower]}"), "+OK", "the other data node is removed")
        expect_error(client.ask("RAFT LEAVE"), "no data node would be left")
        expect_error(client.ask("RAFT TRANSFER"), "ERR")
        stop(leader)
        check("Transferring" not in leader.log(), "the leader does not transfer to the witness")
        times = [sum(float(part) * 60 ** i for i, part in enumerate(reversed(line.split()[4].split(":"))))
                 for line in leader.log().splitlines() if "Received SIGTERM" in line or "ready to exit" in line]
        check((times[1] - times[0]) % 86400 < 3, f"nor does it wait three election timeouts for a successor: {times}")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_safe_shutdown():
    """The witnesses would remain a majority."""
    with nodes.Cluster(build.SERVER, 3, witnesses=2) as (data, witness, _):
        expect_error(ask(data, "SHUTDOWN SAFE"), "no other data node serves")
        stop(data)
        expect_error(ask(witness, "RAFT SNAPSHOT"), "no data node can supply")
        await_log(witness, "No data node can supply a snapshot")
        start(data)
        await_log(witness, "Fetched snapshot.rdb")


# --- membership and roles ------------------------------------------------------------------------

def await_voters(node, *voters):
    wanted = {"%s:%d" % voter.address: "voter" for voter in voters}
    wait_until(lambda: {row["address"]: row["standing"] for row in members_of(node).values()} == wanted,
               "the members", voters)


def replace(member, lost, role):
    old = next(key for key, row in members_of(member).items() if row["address"] == "%s:%d" % lost.address)
    lost.kill()
    shutil.rmtree(lost.directory)
    lost.set_role(role)
    with Connection(member) as client:
        # A node with --join exits if it is rejected, so the replacement is announced first.
        client.send("RAFT", "ADD", "%s:%d" % lost.address, "REPLACE", old)
        lost.start()
        check(isinstance(client.read(), int), f"replaced by {role}")
    await_ready(lost)
    wait_until(lambda: old not in members_of(member), "the old member leaves", [member, lost])


def test_joining_and_replacing():
    secret = ["--raft-secret", "between-the-nodes"]
    with nodes.Cluster(build.SERVER, 1, secret) as (first,), joining(first, "witness", *secret) as witness:
        await_ready(witness)
        write(first, range(10))
        with joining(witness, "data", *secret) as second:
            await_voters(first, first, witness, second)
            for lost, role in ((witness, "witness"), (second, "witness"), (witness, "data")):
                replace(first, lost, role)
                await_voters(first, first, witness, second)
            first.kill()
            nodes.await_ok(witness, "SET after yes")
            expect(ask(witness, "DBSIZE"), 11, "the keys")


@pytest.mark.http
def test_replacing_the_last_data_node():
    """The witness stays a learner, the verdict says so, and its advice works."""
    secret = ["--raft-secret", "between-the-nodes"]
    with web.cluster(build.SERVER, 1, secret) as (first,), \
            stopped(1, ["--join", "%s:%d" % first.address, "--raft-role", "witness", *secret], 0) as (second,):
        write(first, range(10))
        with Connection(first) as client:
            client.send("RAFT", "ADD", "%s:%d" % second.address, "REPLACE", 1)
            second.start()
            check(isinstance(client.read(), int), "the witness is added")
        web.await_finding(first, "witness-held")
        expect(sorted(row["standing"] for row in members_of(first).values()), ["learner", "voter"], "the members")
        expect(ask(first, "SET after yes"), "+OK", "the data node serves")
        restart(second, "data")
        await_voters(second, second)
        expect(ask(second, "DBSIZE"), 11, "the keys")


def test_changing_roles():
    with trio() as (first, second, third):
        write(first, range(10))
        expect(ask(first, "ACL SETUSER app on >app +get ~*"), "+OK", "a user")
        expect(ask(first, "EVAL return(redis.call('INCR','count')) 0"), 1, "a script")
        ask(third, "RAFT SNAPSHOT")
        write(first, ["tail"])
        restart(third, "data")
        check("corrupt" not in third.log(), f"the files of a witness are in order:\n{third.log()}")
        expect([ask(third, "DBSIZE"), ask(third, "AUTH app app")], [12, "+OK"], "the former witness has the state")
        blocked = Connection(first)
        blocked.send("BLPOP", "jobs", 0)
        wait_until(lambda: Connection(first).info("blocked_clients") == "1", "the client is blocked")
        first.kill()
        first.set_role("witness")
        start(first)
        expect_error(ask(first, "AUTH app app"), "WRONGPASS")
        expect([ask(second, "RPUSH jobs 1"), ask(second, "LLEN jobs")], [1, 1], "its former client takes nothing")
        check(ask(first, "RAFT SNAPSHOT") > 0, "the former data node fetches")
        restart(first, "data")
        expect(len(ask(first, "RAFT VERIFY")[5]), 3, "three data nodes agree")


def test_unsynced():
    """With raft-fsync no, a witness's directory is as unsafe after a reboot as any other, in either role."""
    with trio("--raft-fsync", "no") as (first, _, witness):
        expect(ask(first, "WAITAOF 0 1 1"), [0, 0], "WAITAOF counts no disk")
        marker = pathlib.Path(witness.directory, "unsynced")
        stop(witness)
        check(not marker.exists(), "a clean stop removes the marker")
        start(witness)
        witness.kill()
        marker.write_text("another boot")
        for role in ("witness", "data"):
            witness.set_role(role)
            witness.start()
            expect_exit(witness, "was not synced")


# --- its directory -------------------------------------------------------------------------------

def test_its_directory():
    with trio("--raft-history", "1h", "--raft-log-retain", "0") as (first, second, witness):
        write(first, range(10))
        ask(witness, "RAFT SNAPSHOT")
        expect(ask(first, "FLUSHALL"), "+OK", "the mistake")
        write(first, range(3))
        ask(witness, "RAFT SNAPSHOT")
        write(first, ["tail"])
        index = number(first, "commit-index")
        wait_until(lambda: number(witness, "commit-index") >= index, "the witness knows of the commit")
        expect(exported_keys(witness), 4, "an export of the running witness")
        listed = offline(witness, "--list").stdout
        place = re.search(r"(?<!\S)(\d+:\d+)\s.*flushall", listed, re.I)
        check(place, f"--list finds the command in its history: {listed}")
        expect(exported_keys(witness, "--before", place[1]), 10, "the state before it")
        for node in (first, second, witness):
            node.kill()
        last = re.search(r"--confirm (\d+)", offline(witness, "--recover").stderr)[1]
        expect(offline(witness, "--recover", "--confirm", last).returncode, 0, "--recover")
        witness.start()
        expect_exit(witness, "start it with raft-role data")
        witness.set_role("data")
        start(witness)
        expect(ask(witness, "DBSIZE"), 4, "the recovered keys")


def corrupt_snapshot_of(node):
    path = pathlib.Path(node.directory, "snapshot.rdb")
    contents = bytearray(path.read_bytes())
    contents[len(contents) // 2] ^= 1
    path.write_bytes(contents)


def test_corrupt_snapshot():
    with trio() as (first, _, witness):
        write(first, range(10), os.urandom(1000))
        ask(witness, "RAFT SNAPSHOT")
        stop(witness)
        corrupt_snapshot_of(witness)
        start(witness)
        ask(witness, "RAFT SNAPSHOT")
        stop(witness)
        expect(exported_keys(witness), 10, "its files are complete again")


@pytest.mark.long
@pytest.mark.heavy
def test_corrupt_snapshot_of_former_single_node():
    """Only the snapshot says that it has got company, once its log is compacted."""
    options = ["--raft-secret", "between-the-nodes", "--raft-log-retain", "0", "--save", ""]
    with nodes.Cluster(build.SERVER, 1, options) as (first,), joining(first, "data", *options) as second:
        await_ready(second)
        with joining(first, "data", *options) as third:
            await_voters(first, first, second, third)
            for role in ("data", "witness"):
                restart(first, role)
                start_index = number(first, "last-index")
                while number(first, "first-index") <= start_index:
                    write(second, range(10), os.urandom(500_000))
                    ask(first, "RAFT SNAPSHOT")
                stop(first)
                corrupt_snapshot_of(first)
                for node in (second, third):
                    stop(node)
                first.start()
                wait_until(lambda: b"raft_state:repairing" in first.ask("INFO raft"), "it awaits a repair", [first])
                stop(first)
                for node in (first, second, third):
                    node.start()
                await_ready(first, second, third)
                ask(first, "RAFT SNAPSHOT")
                stop(first)
                expect(exported_keys(first), 10, f"the files of the {role} node are complete again")
                start(first)


# --- other features ------------------------------------------------------------------------------

def test_following_redis():
    with RedisServer("repl-diskless-sync-delay 0") as redis, trio() as (*data_nodes, witness):
        write(redis, range(10))
        expect(ask(data_nodes[0], "REPLICAOF %s %d" % redis.address), "+OK", "REPLICAOF")
        wait_until(lambda: ask(data_nodes[0], "DBSIZE") == 10, "the full sync")
        check(ask(witness, "RAFT SNAPSHOT") > 0, "the witness fetches meanwhile")
        leader, follower = by_role(data_nodes)
        leader.kill()
        write(redis, ["later"])
        wait_until(lambda: ask(follower, "DBSIZE") == 11, "the other data node takes over the link")
        expect(Connection(redis).info("connected_slaves"), "1", "the witness opens no link")
        expect(ask(follower, "REPLICAOF NO ONE"), "+OK", "the cut-over")
        nodes.await_ok(follower, "SET own yes")


def test_redis_replicas():
    with trio() as (first, _, witness), Replica(first) as replica:
        write(first, range(10))
        wait_until(lambda: ask(replica, "DBSIZE") == 10, "a data node feeds a replica")
        for line in ("REPLCONF listening-port 1", "PSYNC ? -1", "SYNC"):
            expect_error(ask(witness, line), "witness")


def test_tls(directory):
    with stopped() as members:
        subprocess.run([CERTIFICATES, directory], check=True)
        for node in members:
            node.command += ["--port", "0", "--tls-port", str(node.address[1]), "--tls-cluster", "yes",
                             "--tls-cert-file", f"{directory}/server.crt", "--tls-key-file", f"{directory}/server.key",
                             "--tls-ca-cert-file", f"{directory}/ca.crt", "--tls-auth-clients-user", "CN",
                             "--user", "default", "off", "--user", "client", "on", "~*", "+@all", "-shutdown"]
        start(*members)
        context = ssl.create_default_context(cafile=f"{directory}/ca.crt")
        context.load_cert_chain(f"{directory}/client.crt", f"{directory}/client.key")
        first, _, witness = (Connection(node, context) for node in members)
        expect(first.ask("SET a 1"), "+OK", "a write")
        expect(witness.ask("ACL WHOAMI"), "client", "a certificate names one of the witness's users")
        expect_error(witness.ask("SHUTDOWN"), "NOPERM")
        check(witness.ask("RAFT SNAPSHOT") > 0, "it fetches over TLS")


# --- long ----------------------------------------------------------------------------------------

def resident_megabytes(node):
    """The peak."""
    return int(re.search(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{node.process.pid}/status").read_text())[1]) >> 10


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_memory():
    """The data and the log are each larger than the limit. The witness fetches, and later feeds a data node."""
    with trio("--save", "", "--rdbcompression", "no", "--raft-snapshot-log-min", "64mb", "--raft-log-retain", "0",
              "--raft-election-timeout", "2000") as (first, second, witness):
        stop(first)
        nodes.await_ok(second, "SET elected yes")
        for begin in range(0, 24000, 4000):
            write(second, [key % 16000 for key in range(begin, begin + 4000)])
        ask(witness, "RAFT SNAPSHOT")
        write(second, range(8000))
        second.kill()
        start(first)
        expect(ask(first, "DBSIZE"), 16001, "the keys")
        peak = resident_megabytes(witness)
        print(f"the witness's peak resident memory: {peak} MiB")
        check(peak < 95, f"at most 100 MB, not {peak} MiB")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_memory_with_large_entries():
    """The witness stores them, feeds a data node, and reads them again at a start."""
    size = 80
    with trio("--save", "", "--raft-election-timeout", "2000") as (first, second, witness):
        stop(first)
        nodes.await_ok(second, "SET elected yes")
        for _ in range(3):
            write(second, ["large"], bytes(size << 20))
        check(resident_megabytes(witness) < 95 + size, "storing takes at most 100 MB plus one entry")
        second.kill()
        start(first)
        expect(ask(first, "STRLEN large"), size << 20, "the value")
        check(resident_megabytes(witness) < 95 + 2 * size, "feeding takes at most 100 MB plus two entries")
        restart(witness, "witness")
        check(resident_megabytes(witness) < 95 + size, "a start takes at most 100 MB plus one entry")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_slow_successor():
    with stopped(arguments=["--save", ""]) as (leader, follower, witness):
        switch = follower.directory + ".disk"
        follower.command = ["env", f"LD_PRELOAD={FAULTY_DISK}", f"HAMOK_FAULTY_DISK={switch}", *follower.command,
                            "--raft-priority", "0"]
        start(leader, follower, witness)
        pathlib.Path(switch + ".late").write_text("400")

        def has_logged(text):
            write(leader, range(256))
            return text in leader.log()
        wait_until(lambda: has_logged("is falling behind"), "the leader slows down")
        os.remove(switch + ".late")
        await_log(leader, "no longer slowed down")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_differing_digests():
    """One data node has a script's result in its snapshot, and the other replays it with a Lua that differs."""
    with trio() as members:
        first, _, witness = members
        ask(witness, "RAFT SNAPSHOT")
        expect(ask(first, "EVAL return(redis.call('SET','a',tostring(tonumber(ARGV[1])))) 0 0.1"), "+OK", "a script")
        ask(first, "RAFT SNAPSHOT")
        for node in members:
            node.kill()
            node.command = ["env", f"LD_PRELOAD={OTHER_STRTOD}", *node.command]
        witness.start()
        expect_exit(witness, "here RAFT SNAPSHOT")
        probe = re.search(r"--lua-accept-probe (\w+)", witness.log())[1]
        for node in members:
            node.command += ["--lua-accept-probe", probe]
        start(*members)
        first.ask("RAFT VERIFY")
        await_log(witness, "digests differ")
        expect_error(ask(witness, "RAFT SNAPSHOT"), "no snapshot was made")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_crashing_command():
    """The witness's promise lets the cluster skip the command, and it is skipped again after a change of role."""
    with trio("--enable-debug-command", "yes") as (*data_nodes, witness):
        Connection(data_nodes[0]).send("RAFT", "CRASH")

        def is_skipped():
            for node in data_nodes:
                if node.process.poll() is not None:
                    node.start()
            return all("Skipped index" in node.log() for node in data_nodes)
        wait_until(is_skipped, "the command is skipped")
        nodes.await_ok(data_nodes[0], "SET after yes")
        restart(witness, "data")
        expect(ask(witness, "GET after"), "yes", "the former witness gets past it")
