"""ONCE together with the other features of a server. tests/unit/replica/test_once.c has its own rules."""
import hashlib

import pytest

from harness import build, corpus, memory_limits, nodes, replicas, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

OTHER_REQUEST = "-ERR the token of ONCE was used with another command"
COUNT = "return redis.call('INCR', KEYS[1])"
COUNT_SHA = hashlib.sha1(COUNT.encode()).hexdigest()


@pytest.fixture(scope="module")
def node():
    arguments = ["--rename-command", "DECR", "down", "--rename-command", "GETDEL", "", "--enabled-modules", "search"]
    with nodes.Cluster(build.SERVER, 1, arguments) as (only,):
        yield only


@pytest.fixture
def client(node):
    with Connection(node) as connection:
        connection.ask("FLUSHALL")
        yield connection


def run(connection, *steps):
    """A step is a command and its reply, or the start of its error."""
    for command, wanted in steps:
        reply = connection.ask(command) if isinstance(command, str) else connection.do(*command)
        is_error = isinstance(wanted, str) and wanted.startswith("-")
        expect(str(reply)[:len(wanted)] if is_error else reply, wanted, f"{command}: {reply}"[:300])


@pytest.mark.smoke
def test_permissions(node, client):
    client.ask("ACL SETUSER app reset on nopass ~app:* %R~ro:* &news +@all -decrby -sort_ro")
    client.ask("ACL SETUSER reader reset on nopass ~* +@read")
    client.ask("ACL LOG RESET")
    secret = ("EVAL", "return redis.call('GET', 'secret')", 0)
    run(client, ("SET secret s", "+OK"), (("ONCE", "app:theirs", *secret), "s"),
        ("ACL DRYRUN app ONCE app:t DECRBY app:n 1", "User app has no permissions to run the 'decrby' command"),
        ("ACL DRYRUN app ONCE app:t down secret", "User app has no permissions to access the 'secret' key"))
    with Connection(node) as app, Connection(node) as reader:
        run(reader, ("AUTH reader x", "+OK"), ("ONCE t GET a", "-NOPERM User reader has no permissions to run the 'once'"))
        run(app, ("AUTH app x", "+OK"),
            ("ONCE t INCR app:n", "-NOPERM No permissions to access a key"),
            ("ONCE ro:t INCR app:n", "-NOPERM No permissions to access a key"),
            ("ONCE app:t INCR ro:n", "-NOPERM No permissions to access a key"),
            ("ONCE app:t PUBLISH other m", "-NOPERM No permissions to access a channel"),
            ("ONCE app:t SORT app:l BY secret*", "-ERR BY option of SORT denied"),
            (("ONCE", "app:t", *secret), "-ERR ACL failure in script"),
            ("ONCE app:t DECRBY app:n 1", "-NOPERM User app has no permissions to run the 'decrby' command"),
            (("ONCE", "app:theirs", *secret), OTHER_REQUEST),
            ("ONCE app:t INCR app:n", 1), ("ONCE app:u GET ro:n", None), ("ONCE app:v PUBLISH news m", 0))
        entry = client.ask("ACL LOG 1")[0]
        expect(entry[entry.index("object") + 1], "decrby", "the ACL log names the command")
        client.ask("ACL SETUSER app -incr")
        run(app, ("ONCE app:t INCR app:n", "-NOPERM User app has no permissions to run the 'incr' command"))


def test_renamed_commands(client):
    run(client, ("ONCE t DECR n", "-ERR unknown command 'DECR'"), ("ONCE t GETDEL n", "-ERR unknown command 'GETDEL'"),
        ("ONCE t down n", -1), ("ONCE t DOWN n", -1), ("MULTI", "+OK"), ("ONCE u down n", "+QUEUED"), ("EXEC", [-2]),
        ("COMMAND GETKEYS ONCE t down n", ["t", "n"]))


def test_keys(client):
    run(client, ("COMMAND GETKEYS ONCE t EX 5 EVAL x 2 a b c", ["t", "a", "b"]),
        ("COMMAND GETKEYS ONCE t EVAL x 0", ["t"]), ("COMMAND GETKEYS ONCE t FLUSHALL", ["t"]),
        ("COMMAND GETKEYSANDFLAGS ONCE t GET a", [["t", ["+RW", "+access", "+insert"]], ["a", ["+RO", "+access"]]]))


def test_protocols(node, client):
    client.ask("HSET h f v")
    newer = corpus.Client(node.address, 3)
    expect([newer.ask("ONCE t HGETALL h") for _ in range(2)], [b"%1\r\n$1\r\nf\r\n$1\r\nv\r\n"] * 2, "a map")
    newer.close()
    run(client, ("ONCE t HGETALL h", OTHER_REQUEST))


def test_search(client):
    run(client, ("FT.CREATE i SCHEMA f TAG", "+OK"), ("ONCE t HSET h f v", 1),
        *((("ONCE", "u", name, "return redis.call('FT.SEARCH', 'i', '*')", 0), "-ERR a script inside ONCE cannot run a search")
          for name in ("EVAL", "EVAL_RO")),
        ("FT.SEARCH i @f:{v} NOCONTENT", [1, "h"]))


def test_observers(node, client):
    """A resend shows as ONCE alone."""
    with Connection(node) as monitor, Connection(node) as events, Connection(node) as tracker:
        events_id = events.ask("CLIENT ID")
        run(client, ("CONFIG SET notify-keyspace-events KA", "+OK"), ("CONFIG RESETSTAT", "+OK"))
        run(tracker, (f"CLIENT TRACKING ON REDIRECT {events_id}", "+OK"), ("GET n", None))
        events.ask("PSUBSCRIBE __keyspace*")
        events.ask("SUBSCRIBE __redis__:invalidate")
        monitor.ask("MONITOR")
        run(client, ("ONCE t INCR n", 1), ("ONCE t INCR n", 1), ("ONCE u AUTH password", "-ERR ONCE cannot run 'auth'"),
            ("DEL n", 1))
        expect([monitor.read().split("] ")[1] for _ in range(4)],
               ['"ONCE" "t" "INCR" "n"', '"INCR" "n"', '"ONCE" "t" "INCR" "n"', '"DEL" "n"'], "MONITOR")
        messages = [events.read()[-2:] for _ in range(5)]
    check(["__redis__:invalidate", ["n"]] in messages, f"the cache is invalidated: {messages}")
    expect([f"{channel[-1]} {event}" for channel, event in messages if "keyspace" in channel],
           ["n incrby", "t set", "t expire", "n del"], "keyspace events")
    expect([field.split(",")[0] for field in client.info_fields("cmdstat_once", "cmdstat_incr")], ["calls=2", "calls=1"],
           "command statistics")
    client.do("CONFIG", "SET", "notify-keyspace-events", "")


def test_slow_log(client):
    run(client, ("CONFIG SET slowlog-log-slower-than 0", "+OK"), ("SLOWLOG RESET", "+OK"), ("ONCE t EX 50 INCR n", 1),
        ("ONCE t EX 50 INCR n", 1), ("ONCE u AUTH password", "-ERR ONCE cannot run 'auth'"),
        ("ONCE v ACL SETUSER other >password", "-ERR ONCE cannot run"),
        ("ONCE w CONFIG SET requirepass password", "-ERR ONCE cannot run"))
    entries = [" ".join(entry[3]) for entry in reversed(client.ask("SLOWLOG GET"))]
    client.ask("CONFIG SET slowlog-log-slower-than 10000")
    expect(entries, ["SLOWLOG RESET", "INCR n", "ONCE t EX 50 INCR n", "ONCE t EX 50 INCR n"], "the entries")


def test_replica_and_feed(node, client):
    """A Redis replica gets the token too, so a cluster that follows that Redis later still knows it."""
    with replicas.Replica(node) as replica:
        run(client, ("RAFT FEED CREATE changes MATCH s MAXLEN 100", "+OK"), ("SADD s a b c d", 4))
        popped = client.ask("ONCE t SPOP s")
        run(client, ("ONCE t SPOP s", popped), (("ONCE", "u", "EVAL", COUNT, 1, "n"), 1), ("XLEN changes", 5),
            ("RAFT FEED DROP changes", 1))
        await_fact(lambda: replica.has_caught_up(client), "the replica has caught up")
        replicas.check_same_data(node, replica, "after ONCE")
        with nodes.Cluster(build.SERVER, 1) as (next_node,), Connection(next_node) as follower:
            follower.do("REPLICAOF", *replica.address)
            await_fact(lambda: follower.ask("EXISTS t") == 1, "the full sync is loaded")
            run(follower, ("ONCE t SPOP s", popped), ("ONCE v GET n", "-READONLY"), ("REPLICAOF NO ONE", "+OK"),
                ("ONCE v GET n", "1"))


@pytest.mark.no_sanitizers
@pytest.mark.parametrize("log", ["yes", "no"])
def test_reply_that_does_not_fit(log):
    """A pop knows the size of its reply before it writes, but a script does not."""
    script = "redis.call('INCR', 'n') local s, t = ('x'):rep(100000), {} for i = 1, 250 do t[i] = s end return t"
    with memory_limits.limited("rlimit", [160], "--raft-log", log) as (only,), Connection(only) as client:
        for _ in range(300):
            client.do("RPUSH", "q", "v" * 100000)
        run(client, ("ONCE t LRANGE q 0 -1", "-OOM"), ("ONCE t LPOP q 300", "-OOM"), ("LLEN q", 300), ("EXISTS t", 0))
        error = "-OOM" if log == "yes" else "-ERR the command of ONCE has run"
        run(client, *[(("ONCE", "t", "EVAL", script, 0), error)] * 2,
            ("MGET n", [None if log == "yes" else "1"]), ("EXISTS t", int(log == "no")))
        expect(client.info("raft_rollbacks"), str(int(log == "yes")), "only the script needs a rollback")


@pytest.mark.cluster(arguments=nodes.CALM)
def test_hello_in_a_watched_transaction(cluster):
    """Only the client's node knows that the protocol changes."""
    connection = corpus.Client(cluster.follower().address, 2)
    for command in "HSET h f v", "WATCH h", "MULTI", "HELLO 3", "ONCE t HGETALL h":
        connection.ask(command)
    check(b"$1\r\nv\r\n" in connection.ask("EXEC"), "the transaction has run")
    connection.close()
    expect(len({node.do("GET", "t") for node in cluster}), 1, "all nodes store the same reply")


def test_shards():
    here, there = shards.tag_in(0, 100), shards.tag_in(16000, 16383)
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as (first, second), \
            Connection(first[0]) as routed, Connection(first[0].standalone) as plain:
        for connection in routed, plain:
            run(connection, (f"ONCE {here}t INCR {there}n", "-CROSSSLOT"), (f"ONCE {here}t INCR {here}n", 1),
                (f"ONCE {here}u FLUSHALL", "-ERR in cluster mode, the command of ONCE needs a key"))
        run(routed, (f"ONCE {there}t INCR {there}n", "-MOVED"), (("EVAL", COUNT, 1, f"{here}m"), 1))
        far = [(f"ONCE {there}t INCR {there}n", 1), (f"ONCE {there}u EVALSHA {COUNT_SHA} 1 {there}n", 2),
               (f"ONCE {there}v LPOP {there}q", "a")]
        run(plain, (f"RPUSH {there}q a b", 2), *far, *far, (f"ONCE {there}w EVALSHA {'0' * 40} 0", "-NOSCRIPT"),
            ("SELECT 1", "+OK"), ("ONCE t INCR n", 1), ("ONCE t INCR n", 1), ("SELECT 0", "+OK"))
        slot = shards.key_slot(there)
        expect(shards.start_migration(second, first, (slot, slot)), "+OK", "the slot begins to move")
        requests = []
        while not requests or second.jobs()[0]["state"] not in shards.FINAL_STATES:
            requests.append((f"ONCE {there}{len(requests)} INCR {there}moving", len(requests) + 1))
            run(plain, requests[-1])
        expect(second.jobs()[0]["state"], "success", "the slot has moved")
        run(plain, *far, *requests)
