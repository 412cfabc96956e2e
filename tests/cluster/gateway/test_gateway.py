"""On the standalone port, any node serves any key (docs/internals/gateway.md)."""
import contextlib
import itertools
import signal
import threading

import pytest

from harness import build, shards
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.process import suspend
from harness.waits import await_fact, wait_until

pytestmark = pytest.mark.no_sanitizers

SMALL = ["--raft-unsealed-timeout", "500"]
QUICK = ["--raft-heartbeat-interval", "30", "--raft-election-timeout", "300"]


def sharded(sizes, arguments=()):
    return shards.Shards(build.SERVER, sizes, arguments, spread=True, standalone=True)


def tags(count):
    """One hash tag for each shard."""
    return [shards.tag_in(first + 1, last) for first, last in shards.even_ranges(count)]


def move(source, target, tag):
    shards.migrate(source, target, (shards.key_slot(tag),) * 2)


def follower(group):
    leader = group.leader()
    return next(node for node in group.running() if node is not leader)


def pipeline(client, commands):
    client.socket.sendall(b"".join(request(*command) for command in commands))
    return [client.read() for _ in commands]


def await_blocked(node, count):
    with Connection(node) as client:
        await_fact(lambda: client.info("blocked_clients") == str(count), f"{count} blocked clients")


def converse(client, table):
    """A wanted error may be only the beginning of the reply."""
    for line, wanted in table:
        got = client.ask(line)
        expect(got[:len(wanted)] if shards.is_error(wanted) and shards.is_error(got) else got, wanted, line)


def takes_one_send(client, keys):
    before = int(client.info("total_writes_processed"))
    expect(pipeline(client, [("GET", key) for key in keys]), [None] * len(keys), "the replies")
    return int(client.info("total_writes_processed")) - before == 2  # The other one is INFO's.


def test_commands():
    a, b = tags(2)
    table = [
        (f"SET {a}s 1", "+OK"), (f"SET {b}s 2", "+OK"), (f"INCR {b}s", 3), (f"GET {a}s", "1"),
        (f"LPUSH {b}s x", "-WRONGTYPE"), (f"RENAME {b}s {b}t", "+OK"),
        (f"RENAME {a}s {b}s", "-CROSSSLOT Keys in request don't hash to the same slot: give them the same hash tag"),
        (f"MSET {a}1 a {b}1 b x y {a}1 c", "+OK"), (f"MGET {b}1 none {a}1 x", ["b", None, "c", "y"]),
        (f"MSET {a}1 a {b}1", "-ERR wrong number of arguments for 'mset' command"),
        (f"MSETNX {a}2 a {b}2 b", "-CROSSSLOT"), (f"EXISTS {a}1 {b}1 {a}1 none", 3), (f"TOUCH {a}1 {b}1", 2),
        (f"DEL {a}1 {b}1 none", 2), (f"UNLINK {a}s {b}t x", 3),
        ("MULTI", "+OK"), (f"SET {b}m 1", "+QUEUED"), ("ECHO between", "+QUEUED"), (f"GET {b}m", "+QUEUED"),
        ("CLIENT SETNAME named", "+QUEUED"), ("EXEC", ["+OK", "between", "1", "+OK"]), ("CLIENT GETNAME", "named"),
        ("MULTI", "+OK"), (f"DEL {b}m", "+QUEUED"), ("CLIENT SETNAME other", "+QUEUED"), (f"SET {a}m 1", "+QUEUED"),
        ("EXEC", "-CROSSSLOT"), (f"MGET {a}m {b}m", [None, "1"]), ("CLIENT GETNAME", "named"),
        ("MULTI", "+OK"), (f"MGET {a}m {b}m", "-CROSSSLOT"), ("EXEC", "-EXECABORT"),
        ("MULTI", "+OK"), (f"DEL {b}m", "+QUEUED"), ("SUBSCRIBE channel", "+QUEUED"), ("EXEC", "-CROSSSLOT"),
        ("MULTI", "+OK"), (f"BLPOP {b}none 0", "+QUEUED"), ("EXEC", [None]),
        (f"EVAL return(redis.call('incr',KEYS[1])) 1 {b}m", 2),
        (f"EVAL_RO return(redis.call('get',KEYS[1])) 1 {b}m", "2"),
        (f"PFADD {b}h x y", 1), (f"PFCOUNT {b}h", 2), (f"BLPOP {b}none 0.01", None), (f"DEL {b}m {b}h", 2),
        ("SELECT 1", "+OK"), (f"MSETNX {a}1 a {b}1 b", 1), (f"RENAME {a}1 {b}2", "+OK"), (f"DEL {b}1 {b}2", 2),
    ]
    with sharded([3, 1]) as (first, second):
        for node in first.leader(), follower(first), second[0]:
            with Connection(node.standalone) as client:
                converse(client, table)
        with Connection(second[0].standalone) as client:
            await_fact(lambda: takes_one_send(client, [b, a]), "one shard's reply waits for the next one's")
        with Connection(first[0].standalone) as client:
            large = "x" * (20 << 20)
            for tag in a, b:
                expect(pipeline(client, [("SET", tag, large), ("GET", tag), ("GET", tag)]), ["+OK", large, large], tag)
            client.ask(f"SET {b}short 1 PX 20")
            await_fact(lambda: client.ask(f"GET {b}short") is None, "a key expires")
            client.ask("CONFIG SET standalone-split no")
            check(client.ask(f"MGET {a} {b}").startswith("-CROSSSLOT"), "standalone-split no")


def test_commands_are_split_only_on_request():
    a, b = tags(2)
    neighbor = shards.tag_in(shards.key_slot(a) + 1, 8000)
    with shards.Shards(build.SERVER, [1, 1], meet=False, standalone=True, split=False) as (first, second), \
            Connection(first[0].standalone) as client:
        converse(client, [(f"MSET {a} 1 {b} 2", "+OK"), (f"MGET {a} {b}", ["1", "2"]), (f"EXISTS {a}1 {a}2", 0)])
        check("would_break:2\r\nwould_split:0\r\n" in client.ask("RAFT PRECHECK"), "it needs no cluster-precheck")
        reply = second.do("CLUSTER", "MEET", *first[0].address)
        check("(mset:split+mget:split)" in reply, f"a second shard is refused: {reply}")
        client.ask("CONFIG SET standalone-split yes")
        check("would_break:0\r\nwould_split:2\r\n" in client.ask("RAFT PRECHECK"), "the directive is a remedy")
        shards.meet(second, first)
        shards.await_agreement([first, second])
        shards.spread_slots([first, second])
        converse(client, [(f"MGET {a} {b}", ["1", "2"])])
        with Connection(second[0].standalone) as other:
            for line in f"MSET {a} 3 {b} 3", f"DEL {a} {b}", f"MGET {a} {neighbor}":
                reply = other.ask(line)
                check(shards.is_error(reply, "-CROSSSLOT") and "standalone-split yes" in reply, f"{line}: {reply}")
            converse(other, [(f"MGET {a} {a}1", ["1", None]), ("SELECT 1", "+OK"), (f"MSET {a} 1 {b} 2", "+OK")])


@pytest.mark.smoke
def test_watching():
    a, b = tags(2)

    def transaction(wanted):
        return [("MULTI", "+OK"), (f"INCR {b}n", "+QUEUED"), ("EXEC", wanted)]

    with sharded([1, 1]) as (first, second), Connection(first[0].standalone) as client:
        converse(client, [(f"WATCH {b}x", "+OK"), *transaction([1])])
        converse(client, [(f"WATCH {b}x", "+OK"), (f"SET {b}x 1", "+OK"), *transaction(None)])
        converse(client, [(f"WATCH {b}x", "+OK"), (f"SET {b}y 1", "+OK"), (f"WATCH {b}y", "+OK"), *transaction([2])])
        converse(client, [(f"WATCH {b}x", "+OK"), (f"SET {b}x 2", "+OK"), (f"WATCH {b}y", "+OK"), *transaction(None)])
        converse(client, [(f"WATCH {b}x", "+OK"), (f"SET {b}x 3", "+OK"), ("UNWATCH", "+OK"), *transaction([3])])
        converse(client, [(f"WATCH {a}x", "+OK"), (f"WATCH {b}x", "-CROSSSLOT"), *transaction("-CROSSSLOT")])
        converse(client, [(f"WATCH {b}x", "+OK"), ("MULTI", "+OK"), ("PING", "+QUEUED"), ("EXEC", ["+PONG"])])
        for watch in ("UNWATCH", f"WATCH {b}x"):
            reply = [client.ask(line) for line in (watch, "MULTI", f"GET {b}x", "CLIENT INFO", "EXEC")][-1]
            check(" multi=2 " in reply[1], f"CLIENT INFO in a transaction: {reply}")
        client.ask(f"WATCH {b}x")
        move(second, first, b)
        converse(client, [*transaction(None), (f"WATCH {b}x", "+OK"), *transaction([4])])


def test_blocking():
    _, b = tags(2)
    with sharded([1, 3], QUICK) as (first, second), contextlib.ExitStack() as stack:
        node = first[0]
        client, popper, reader = (stack.enter_context(Connection(node.standalone)) for _ in range(3))
        popper.send("BLPOP", f"{b}list", 0)
        popper.send("LLEN", f"{b}list")
        await_blocked(node, 1)
        second.kill_leader()
        expect(client.ask(f"RPUSH {b}list 1 2"), 2, "a push during the failover")
        expect([popper.read(), popper.read()], [[f"{b}list", "1"], 1], "the pop, and then the next command")

        identity = popper.ask("CLIENT ID")
        popper.send("BLPOP", f"{b}none", 0)
        await_blocked(node, 1)
        expect(client.ask(f"CLIENT UNBLOCK {identity} ERROR"), 1, "CLIENT UNBLOCK")
        check(popper.read().startswith("-UNBLOCKED"), "its error")

        with Connection(node.standalone) as leaving:
            leaving.send("BLPOP", f"{b}left", 0)
            await_blocked(node, 1)
        await_blocked(node, 0)
        client.ask(f"RPUSH {b}left 1")
        await_fact(lambda: client.ask(f"LLEN {b}left") == 1, "a client that has left takes nothing")

        client.ask(f"XADD {b}stream 1-1 f v")
        popper.send("BLMPOP", 3600, 1, f"{b}moved", "LEFT")
        reader.send("XREAD", "BLOCK", 3600000, "STREAMS", f"{b}stream", "$")
        await_blocked(node, 2)
        move(second, first, b)
        pipeline(client, [("RPUSH", f"{b}moved", "x"), ("XADD", f"{b}stream", "2-1", "f", "v")])
        expect(popper.read(), [f"{b}moved", ["x"]], "a pop whose slot has moved")
        expect(reader.read(), [[f"{b}stream", [["2-1", ["f", "v"]]]]], "a reader whose slot has moved")


@pytest.mark.parametrize("threads", ["1", "2"], ids=["main_thread", "io_threads"])
def test_leaving_while_the_node_stalls(threads):
    """The node finds the end of the connection, which may be behind other input, together with the popped element."""
    _, b = tags(2)
    with sharded([1, 1], ["--io-threads", threads]) as (first, second):
        for number in range(4):
            key = f"{b}{number}"
            with Connection(first[0].standalone) as leaving:
                leaving.send("BLPOP", key, 0)
                await_blocked(first[0], 1)
                suspend(first[0])
                if number % 2 == 1:
                    leaving.send("PING")
            second.do("RPUSH", key, "element")
            first[0].process.send_signal(signal.SIGCONT)
            await_fact(lambda key=key: second.do("LLEN", key) == 1, "the element is put back")


def test_leaving_during_an_election():
    """The pop is in flight, and the push reaches the new leader first."""
    _, b = tags(2)
    with sharded([1, 3], QUICK) as (first, second), Connection(follower(second)) as producer:
        leader = second.leader()
        with Connection(first[0].standalone) as leaving, Connection(first[0]) as observer:
            expect(leaving.do("DEL", b), 0, "a write, which opens the route")
            suspend(leader)
            leaving.send("BLPOP", b, 0)
            wait_until(lambda: "cmd=blpop" in observer.ask("CLIENT LIST"), "the pop is read", first)
            leaving.close()
            producer.send("RPUSH", b, "element")
            leader.kill()
            expect(producer.read(), 1, "RPUSH")
            await_fact(lambda: "cmd=blpop" not in observer.ask("CLIENT LIST"), "its connection is closed")
        await_fact(lambda: producer.do("LLEN", b) == 1, "the element is put back")


def test_blocked_before_the_first_shard():
    _, b = tags(2)
    with shards.Shards(build.SERVER, [1, 1], meet=False, standalone=True) as (first, second):
        with Connection(first[0].standalone) as client, Connection(first[0].standalone) as popper:
            converse(client, [("MSET a 1 b 2", "+OK"), ("MGET b a", ["2", "1"]), ("SUNION a b", "-CROSSSLOT")])
            popper.send("BRPOP", f"{b}list", 3600)
            await_blocked(first[0], 1)
            shards.meet(second, first)
            shards.await_agreement([first, second])
            move(first, second, b)
            client.ask(f"RPUSH {b}list x")
            expect(popper.read(), [f"{b}list", "x"], "the pop")


def test_stopping_with_blocked_clients():
    _, b = tags(2)
    with sharded([1, 1]) as (first, second), Connection(first[0].standalone) as popper:
        popper.send("BLPOP", b, 0)
        await_blocked(first[0], 1)
        first[0].process.terminate()
        first[0].process.wait()
        expect(second.do("RPUSH", b, "job"), 1, "a push right after the stop")
        expect(second.do("LLEN", b), 1, "nobody has taken it")


@pytest.mark.parametrize("order", ["connection", "slot"])
def test_exactly_once_and_in_order(order):
    keys = tags(3)
    with sharded([1, 3, 3], [*QUICK, "--standalone-pipeline-order", order]) as groups:
        stop, rounds, failures = threading.Event(), [0], []

        def count():
            with Connection(groups[0][0].standalone) as client:
                for done in itertools.count(0, 2):
                    batch = [(name, key) for name in ("INCR", "GET", "INCR") for key in keys]
                    replies = pipeline(client, batch)
                    if replies != [done + 1] * 3 + [str(done + 1)] * 3 + [done + 2] * 3:
                        failures.append(replies)
                    rounds[0] += 1
                    if failures or stop.is_set():
                        return

        def await_progress():
            wanted = rounds[0] + 5
            wait_until(lambda: rounds[0] >= wanted or not counter.is_alive(), "progress")

        counter = threading.Thread(target=count)
        counter.start()
        try:
            for source, target in (1, 2), (2, 1):
                await_progress()
                groups[source].kill_leader()
                await_progress()
                move(groups[source], groups[target], keys[1])
            await_progress()
            check(counter.is_alive(), "the client is still connected")
        finally:
            stop.set()
            counter.join()
        expect(failures, [], "replies")


def test_users():
    a, b = tags(2)
    with sharded([1, 1]) as (first, second), Connection(first[0].standalone) as client:
        first.do("ACL", "SETUSER", "ann", "on", ">a", "+@all", "~*mine")
        converse(client, [("MULTI", "+OK"), ("AUTH ann a", "+QUEUED"), (f"SET {b}mine 1", "+QUEUED"),
                          ("EXEC", ["+OK", "+OK"]), (f"GET {b}other", "-NOPERM"),
                          (f"MGET {a}mine {b}other", "-NOPERM"), (f"MGET {a}mine {b}mine", [None, "1"]),
                          (f"EVAL return(redis.call('get','{b}other')) 1 {b}mine", "-ERR")])
        converse(client, [(f"WATCH {b}other", "-NOPERM"), ("MULTI", "+OK"), (f"INCR {b}mine", "+QUEUED"),
                          ("EXEC", [2])])
        client.send("BLPOP", f"{b}list-mine", 0)
        await_blocked(first[0], 1)
        second.do("ACL", "SETUSER", "ann", "-blpop")
        check(client.read().startswith("-NOPERM"), "a blocked client loses its permission")


def test_memory_and_pause():
    a, b = tags(2)
    with sharded([1, 1]) as (first, second), Connection(first[0].standalone) as client:
        second.do("CLIENT", "PAUSE", 3600000, "WRITE")
        with Connection(first[0].standalone) as paused:
            paused.send("SET", b, 1)
            converse(client, [(f"SET {a} 1", "+OK"), (f"GET {b}", None)])
            second.do("CLIENT", "UNPAUSE")
            expect(paused.read(), "+OK", "the write after the pause")

        with Connection(second[0]) as owner:
            owner.do("CONFIG", "SET", "maxmemory", owner.counted_memory() + (4 << 20))
        writes = [("SET", f"{b}{number}", "x" * 100000) for number in range(200)]
        expect({reply[:4] for reply in pipeline(client, writes)}, {"+OK", "-OOM"}, "writes up to maxmemory")
        check(client.do("MSET", a, 2, f"{b}large", "x" * 100000).startswith("-UNKNOWN this command was executed for"),
              "a split command that has run in part")
        with Connection(second[0].standalone) as full:
            expect(full.ask(f"SET {a} 3"), "+OK", "a full node serves another shard's key")
        second.do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        expect(set(pipeline(client, writes)), {"+OK"}, "writes with eviction")


def test_waiting_for_copies():
    a, b, c = tags(3)
    with sharded([3, 3, 1]) as (first, _, _), Connection(first.leader().standalone) as client:
        converse(client, [(f"SET {a} 1", "+OK"), ("WAIT 2 0", 2), ("WAITAOF 1 2 0", [1, 2]),
                          (f"GET {c}", None), ("WAIT 2 0", 2),
                          (f"SET {b} 1", "+OK"), ("WAIT 2 0", 1), ("WAITAOF 1 2 0", [1, 1]),
                          (f"MSET {a} 1 {c} 1", "+OK"), ("WAIT 1 0", 0), ("WAITAOF 1 0 0", [1, 0])])


def test_shard_is_down():
    a, b = tags(2)
    with sharded([1, 1], SMALL) as (first, second), Connection(first[0].standalone) as client:
        expect(client.ask(f"SET {b} 1"), "+OK", "a write")
        second[0].process.send_signal(signal.SIGSTOP)
        await_fact(lambda: shards.is_error(client.ask(f"GET {b}"), "-CLUSTERDOWN"), "a read fails")
        replies = pipeline(client, [("INCR", b)] * 100 + [("INCR", a)])
        expect({str(reply)[:12] for reply in replies}, {"-CLUSTERDOWN", "1"}, "only that shard's writes fail")
        second[0].process.send_signal(signal.SIGCONT)
        await_fact(lambda: client.ask(f"GET {b}") == "1", "the refused writes have not run")
        second[0].kill()
        second.restart()
        await_fact(lambda: client.ask(f"INCR {b}") == 2, "a write after a restart")


def test_removed_shard():
    """It gets no more changes of users, so it must not wait for them, and its users may have been deleted."""
    a, b = tags(2)
    refusal = "-CLUSTERDOWN this shard was removed from its cluster: not executed"
    with sharded([1, 1]) as (first, second), contextlib.ExitStack() as stack:
        client, cache, subscriber = (stack.enter_context(Connection(second[0].standalone)) for _ in range(3))
        expect(client.ask(f"SET {b} 1"), "+OK", "a write")
        cache.socket.sendall(b"HELLO 3\r\nCLIENT TRACKING ON BCAST\r\n")
        check("proto" in list(iter(cache.read, "+OK")), "tracking with RESP3")
        first.do("CLUSTER", "DRAIN", second.do("CLUSTER", "MYSHARDID"))
        await_fact(lambda: "cluster_state:fail" in second.do("CLUSTER", "INFO"), "the shard knows that it is removed")
        converse(client, [("FLUSHALL", refusal), ("FLUSHDB", refusal), (f"INCR {b}", 2)])
        expect(subscriber.ask("SSUBSCRIBE channel"), refusal, "SSUBSCRIBE")
        first.do("ACL", "SETUSER", "ann", "on", ">a")
        first.do("SET", "secret", 1)
        commands = [("INCR", b), ("GET", a), ("MSET", a, 3, b, 3), ("DBSIZE",)]
        expect(pipeline(client, commands), [refusal] * len(commands), "commands after a change of users")
        second.do("ACL", "SETUSER", "bob", "on", ">b")
        expect(client.do("INCR", b), refusal, "a command after a change in the removed shard")
        expect(first.do("GET", b), "2", "the refused writes have not run")
        cache.send("PING")
        check("secret" not in str(list(iter(cache.read, "+PONG"))), "a cache gets no more names of keys")
