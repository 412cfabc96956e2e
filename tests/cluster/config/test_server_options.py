"""Connection and server commands of Redis 8 and Valkey 9 whose effects need sockets, files or several nodes.
Their syntax errors are in the corpus."""
import os
import re

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact

# As Valkey writes them.
USERS = """user default on nopass sanitize-payload ~* &* alldbs +@all
user tenant on nopass sanitize-payload ~* resetchannels db=1,2 +@all (~x resetchannels resetdbs -@all +get)
"""
NO_DATABASE = "-NOPERM No permissions to access database"


@pytest.fixture
def node(directory):
    users = directory / "users.acl"
    users.write_text(USERS)
    options = ["--aclfile", str(users), "--raft-fsync", "no"]
    with nodes.Cluster(build.SERVER, 1, options) as (single,):
        yield single


@pytest.mark.smoke
def test_filters(node):
    me, one, two = Connection(node), Connection(node), Connection(node)
    for client, lines in ((me, ["CLIENT SETNAME me"]),
                          (one, ["CLIENT SETNAME one", "AUTH tenant x", "SELECT 1", "CLIENT CAPA redirect"]),
                          (two, ["CLIENT SETNAME two", "CLIENT SETINFO lib-name lib", "CLIENT SETINFO lib-ver 2",
                                 "CLIENT NO-TOUCH on", "CLIENT NO-EVICT on"])):
        expect([client.ask(line) for line in lines], ["+OK"] * len(lines), lines)

    def names(words):
        return " ".join(re.findall(r" name=(\w+)", me.ask(f"CLIENT LIST {words}")))
    ids = f"{two.ask('CLIENT ID')} {one.ask('CLIENT ID')}"
    address = "%s:%d" % one.socket.getsockname()
    for words, wanted in (
            ("USER tenant", "one"), ("NOT-USER tenant", "me two"), ("NAME two", "two"), ("DB 1", "one"),
            ("NOT-DB 1 SKIPME yes", "two"), ("CAPA r", "one"), ("FLAGS Te", "two"), ("FLAGS TP", ""),
            ("NOT-FLAGS N", "two"), ("LIB-NAME lib LIB-VER 2", "two"), ("NOT-LIB-VER 2", "me one"),
            (f"ID {ids}", "two one"), (f"ID {ids} DB 0", "two"), (f"NOT-ID {ids}", "me"), (f"ADDR {address}", "one"),
            ("IP 127.0.0.1", "me one two"), ("NOT-IP 127.0.0.1", ""), ("NOT-TYPE normal", ""), ("MAXAGE 1000", "")):
        expect(names(words), wanted, words)
    await_fact(lambda: names("IDLE 1") == "one two", "IDLE")
    expect(me.ask("CLIENT KILL MAXAGE 1 USER tenant"), 1, "KILL by age and user")
    check(one.ends(), "the client is gone")
    expect([two.ask("RESET"), names("FLAGS T")], ["+RESET", ""], "RESET ends NO-TOUCH")


def test_command_log(node):
    client = Connection(node)

    def entries(kind):
        found = [(entry[2], entry[3]) for entry in client.ask(f"COMMANDLOG GET -1 {kind}")]
        return [entry for entry in found if entry[1][0] != "COMMANDLOG"]
    value = "v" * 100
    client.ask("CONFIG SET commandlog-request-larger-than 127 commandlog-reply-larger-than 107")
    for line in (f"SET a {value}", f"SET b {value[1:]}", "GET a", "GET b", "MULTI", "GETSET a 1", "EXEC",
                 f"AUTH default {value}", "EVAL redis.call('set','c',string.rep('x',200)) 0"):
        client.ask(line)
    expect(entries("large-reply"), [(108, ["GETSET", "a", "1"]), (108, ["GET", "a"])], "large replies")
    expect(entries("large-request"), [(135, ["AUTH", "(redacted)", "(redacted)"]), (128, ["SET", "a", value])],
           "large requests")
    client.ask("CONFIG SET commandlog-reply-larger-than -1 commandlog-large-request-max-len 1")
    client.ask(f"ECHO {value * 2}")
    expect(entries("large-request"), [(222, ["ECHO", "v" * 128 + "... (72 more bytes)"])], "the oldest are dropped")
    client.ask("CONFIG SET commandlog-execution-slower-than 0")
    client.ask("CONFIG SET slowlog-log-slower-than -1")
    expect(client.ask("COMMANDLOG GET 1 slow"), client.ask("SLOWLOG GET 1"), "there is one slow log")
    check(client.ask("COMMANDLOG LEN slow") > 0, "the alias sets its threshold")
    expect([client.ask(line) for line in ("COMMANDLOG RESET slow", "SLOWLOG LEN", "COMMANDLOG LEN large-request")],
           ["+OK", 0, 1], "RESET empties one log")
    client.ask("CONFIG SET redis-compatibility 7.0")
    expect(len(client.ask("CONFIG GET commandlog*")), 0, "patterns match only the names of Redis 7.0")


def test_cancel(node):
    client = Connection(node)
    dump = os.path.join(node.directory, "dump.rdb")
    for line in ("MULTI", "BGSAVE", "BGSAVE CANCEL"):
        client.ask(line)
    expect(client.ask("EXEC")[1], "+Scheduled background saving cancelled", "before it begins")
    expect(client.info("rdb_bgsave_in_progress") + client.info("aof_rewrite_in_progress"), "00", "nothing is left")
    client.do("EVAL", "for i = 1, 64 do redis.call('setrange', i, 2^20, 'x') end", 0)
    expect(client.ask("BGSAVE"), "+Background saving started", "BGSAVE")
    await_fact(lambda: "Background saving started" in node.log(), "it has begun")
    was_cancelled = client.ask("BGSAVE CANCEL") == "+Background saving cancelled"
    await_fact(lambda: client.info("rdb_bgsave_in_progress") + client.info("aof_rewrite_in_progress") == "00",
               "it ends")
    if was_cancelled and "Saved the snapshot as" not in node.log():  # a fast save may win the race
        check(not os.path.exists(dump), "no dump is written")
    expect(client.info("rdb_last_bgsave_status"), "ok", "cancelling is not a failure")
    expect([client.ask("FLUSHALL"), client.ask("SAVE"), os.path.exists(dump)], ["+OK", "+OK", True], "a later save")


def test_raft_snapshot_behind_a_cancelled_one():
    with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as saver, Connection(node) as waiter:
        saver.do("EVAL", "for i = 1, 16 do redis.call('setrange', i, 2^20, 'x') end", 0)

        def cancels_in_time():
            await_fact(lambda: saver.ask("BGSAVE") == "+Background saving started", "the previous save ends")
            waiter.send("RAFT", "SNAPSHOT")
            is_behind = saver.info("aof_rewrite_scheduled") == "1"
            is_cancelled = saver.ask("BGSAVE CANCEL") == "+Background saving cancelled"
            check(isinstance(waiter.read(), int), "RAFT SNAPSHOT replies with the index")
            return is_behind and is_cancelled

        await_fact(cancels_in_time, "a save is cancelled while RAFT SNAPSHOT waits for it")


def test_database_rules(node):
    operator, tenant = Connection(node), Connection(node)
    expect([tenant.ask(line) for line in ("AUTH tenant x", "GET a", "SELECT 2", "SET a 1")],
           ["+OK", NO_DATABASE, "+OK", "+OK"], "the rules of the file apply")
    entry = operator.ask("ACL LOG 1")[0]
    expect(entry[2:8], ["reason", "database", "context", "toplevel", "object", "get"], "ACL LOG")
    expect(operator.info("acl_access_denied_db"), "1", "INFO")
    user = operator.ask("ACL GETUSER tenant")
    expect([user[10:12], user[13][0][6:]], [["databases", "db=1,2"], ["databases", ""]], "ACL GETUSER")
    listed = operator.ask("ACL LIST")
    expect(listed, USERS.replace(" alldbs", "").replace("user default on nopass sanitize-payload", listed[0][:-12])
           .splitlines(), "ACL LIST")
    expect([operator.ask(line) for line in ("ACL SAVE", "ACL LOAD", "ACL LIST")], ["+OK", "+OK", listed], "saved")


def test_lax_single_node(node):
    client = Connection(node)
    expect([client.ask("SET a 1"), client.ask("WAITAOF 1 0 0")], ["+OK", [1, 0]], "WAITAOF with raft-fsync no")
    expect(client.ask("WAITAOF 1 1 1"), [1, 0], "it times out without other nodes")
    expect(client.ask("SHUTDOWN FAILOVER"), "-ERR SHUTDOWN FAILOVER is only supported in cluster mode.", "FAILOVER")
    client.send("SHUTDOWN", "SAFE")
    expect(node.process.wait(PATIENCE_SECONDS), 0, "a single node stops with SAFE")


def test_lrm_policy_at_start_up():
    options = ["--maxmemory-policy", "allkeys-lrm", "--maxmemory-samples", "9"]
    with nodes.Cluster(build.SERVER, 1, options) as (node,), Connection(node) as client:
        await_fact(lambda: client.ask("CONFIG GET maxmemory-samples")[1] == "9", "the settings apply")
        expect(client.ask("CONFIG GET maxmemory-policy")[1], "allkeys-lrm", "CONFIG GET")
        for line in ("INFO memory", "EVAL return(redis.call('info','memory')) 0"):
            check("maxmemory_policy:allkeys-lrm" in client.ask(line), line)


def test_no_touch(cluster):
    client = Connection(nodes.follower(cluster))
    observers = [Connection(node) for node in cluster]
    for observer in observers:
        observer.ask("CONFIG SET maxmemory-policy allkeys-lfu lfu-log-factor 0 lfu-decay-time 0")

    def frequencies():
        return [observer.ask("OBJECT FREQ k") for observer in observers]
    client.ask("SET k 1")
    before = frequencies()
    for line in ("CLIENT NO-TOUCH on", "GET k", "INCR k", "SET k 5", "MULTI", "GET k", "APPEND k 1", "EXEC",
                 "EVAL return(redis.call('incr','k')) 0", "EVAL_RO return(redis.call('get','k')) 0"):
        client.ask(line)
    expect(frequencies(), before, "no node counts a use")
    client.ask("TOUCH k")
    expect(frequencies(), [then + 1 for then in before], "TOUCH counts")
    client.ask("CLIENT NO-TOUCH off")
    client.ask("INCR k")
    expect(frequencies(), [then + 2 for then in before], "otherwise a write counts")


def test_waitaof(cluster):
    nodes.avoid_elections(cluster)
    leader, follower = nodes.leader(cluster), nodes.follower(cluster)
    client, other = Connection(leader), Connection(follower)
    expect([client.ask("SET a 1"), client.ask("WAITAOF 1 2 0")], ["+OK", [1, 2]], "all nodes sync")
    expect([other.ask("SET a 2"), other.ask("WAITAOF 1 1 0")], ["+OK", [1, 1]], "a follower knows of a majority")
    follower.kill()
    expect(client.ask("SET a 3"), "+OK", "two nodes remain")
    await_fact(lambda: client.ask("WAITAOF 1 2 1") == [1, 1], "a node that is down does not count")
    await_fact(lambda: b"disconnected" in leader.ask("INFO raft"), "the leader has noticed")
    expect(client.ask("SHUTDOWN SAFE")[:45], "-ERR the other reachable voters are not a maj", "SAFE keeps the quorum")
    follower.command += ["--raft-fsync", "no"]
    follower.start()
    expect(client.ask("WAIT 2 0"), 2, "the node is back")
    await_fact(lambda: client.ask("WAITAOF 1 2 1") == [1, 1], "a node without raft-fsync does not count")
    other = Connection(follower)
    expect([client.info("aof_enabled"), other.info("aof_enabled")], ["1", "0"], "aof_enabled is per node")
    expect(other.ask("WAITAOF 0 0 0"), [0, 0], "it claims nothing itself")
    expect(other.ask("WAITAOF 1 0 0")[:27], "-ERR WAITAOF cannot be used", "it refuses to wait for its own sync")


def test_failover(cluster):
    nodes.avoid_elections(cluster)
    leader = nodes.leader(cluster)
    Connection(leader).send("SHUTDOWN", "SAFE", "FAILOVER", "NOW")
    expect(leader.process.wait(PATIENCE_SECONDS), 0, "the leader stops")
    check(re.search(r"User requested shutdown.*Transferring leadership", leader.log(), re.S),
          "it was no longer the leader")
