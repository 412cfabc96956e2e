"""Commands that one node refuses for its own clients: writes after REPLICAOF NO ONE on a follower, and while
min-replicas-to-write cannot be met."""
import contextlib
import hashlib
import os
import shutil
import signal

import pytest

from harness import build, nodes, shards, web
from harness.admin import Admin
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.nodes import RedisServer
from harness.process import suspend
from harness.replicas import Replica
from harness.waits import await_fact
from versions import old_releases

NOT_DETACHED = "REPLICAOF NO ONE does not detach this node, so the flush would empty the whole cluster"
PROMOTED = "READONLY REPLICAOF NO ONE does not detach this node, so the write would change the whole cluster"
NO_REPLICAS = "-NOREPLICAS Not enough good replicas to write."
LIBRARY = """#!lua name=library
redis.register_function('flush', function() return redis.call('FLUSHALL') end)
redis.register_function('flagless', function() return 1 end)
redis.register_function{function_name='reads', callback=function() return 1 end, flags={'no-writes'}}"""
SET_SCRIPT = "return redis.call('SET', KEYS[1], 'script')"
FLUSHES = (["FLUSHALL"], ["FLUSHDB", "ASYNC"], ["EVAL", "return redis.call('FLUSHALL')", 0],
           ["EVAL", "return redis.pcall('FLUSHDB')", 1, "key"], ["FCALL", "flush", 1, "key"])
WRITES = ("DEL key", "UNLINK key", "EXPIRE key 0", "GETDEL key", "BLPOP list 0", "FUNCTION FLUSH",
          ["EVAL", SET_SCRIPT, 1, "key"], ["EVAL", "#!lua\nreturn redis.call('DEL', KEYS[1])", 1, "key"])


def ask(server, line):
    with Connection(server) as client:
        return client.ask(line)


def pipeline(server, *commands):
    with Connection(server) as client:
        client.socket.sendall(b"".join(request(*(one.split() if isinstance(one, str) else one)) for one in commands))
        return [client.read() for _ in commands]


def expect_no_flush(server):
    for flush in FLUSHES:
        check("does not detach" in pipeline(server, flush)[0], f"{flush}")
        check("does not detach" in str(pipeline(server, "MULTI", flush, "EXEC")), f"{flush} in a transaction")


def expect_no_write(server):
    expect_no_flush(server)
    for write in WRITES:
        check(pipeline(server, write)[0].startswith("-" + PROMOTED), f"{write}")
        check(PROMOTED in str(pipeline(server, "MULTI", write, "EXEC")), f"{write} in a transaction")
    expect(pipeline(server, "GET key", ["EVAL", "return redis.call('GET', KEYS[1])", 1, "key"], "PUBLISH channel 1"),
           ["value", "value", 0], "other commands")


def leads(node):
    return Connection(node).info("raft_role") == "leader"


def await_failover(node):
    nodes.await_ok(node, "SET other 1")
    await_fact(lambda: leads(node), "the promoted node leads")


@contextlib.contextmanager
def three_nodes(*arguments):
    with nodes.Cluster(build.SERVER, 3, arguments) as members:
        nodes.avoid_elections(members)
        expect(pipeline(members[0], "SET key value", ["FUNCTION", "LOAD", LIBRARY]), ["+OK", "library"], "the data")
        yield members


def restart(node):
    node.kill()
    node.start()
    await_fact(lambda: node.ask("RAFT BARRIER").startswith((b"+", b":")), "it has caught up")


# --- REPLICAOF NO ONE ---------------------------------------------------------------------------------------------


@pytest.mark.smoke
def test_writes_after_promotion():
    with three_nodes() as members:
        node, former = members.follower(), members.leader()
        with Connection(node) as earlier:
            expect([earlier.ask("MULTI"), earlier.ask("FLUSHALL")], ["+OK", "+QUEUED"], "an earlier transaction")
            promoted, flushed = pipeline(node, "SLAVEOF NO ONE", "FLUSHALL")
            check(promoted == "+OK" and NOT_DETACHED in flushed, f"a pipeline: {promoted}, {flushed}")
            check(earlier.ask("EXEC").startswith("-EXECABORT"), "the earlier transaction")
        expect(ask(node, "ROLE")[0], "master", "the manual failover")
        expect(ask(node, "REPLICAOF NO ONE"), "+OK", "a second attempt")
        check(ask(node, "REPLICAOF 127.0.0.1 x").startswith("-ERR"), "a REPLICAOF that fails")
        expect_no_write(node)
        check(nodes.equal_states(members), "every node has refused the scripts' calls")
        expect([Connection(node).info("role"), leads(former)], ["master", True], "it does not take the leadership")

        expect(ask(former, "FLUSHDB"), "+OK", "another node")
        remedy = ask(node, "SET key 1").split()[-3:]
        expect(pipeline(node, remedy, "SET key 1", "FLUSHALL"), ["+OK"] * 3, "after the error's remedy")
        expect(ask(node, "ROLE")[0], "slave", "it is a follower again")
        expect(pipeline(former, "REPLICAOF NO ONE", "FLUSHALL"), ["+OK"] * 2, "on the leader, as on a Redis master")


@pytest.mark.http
def test_promotion_and_probes():
    with web.cluster(build.SERVER, 3, nodes.CALM) as members:
        node, former = nodes.follower(members), nodes.leader(members)
        await_fact(lambda: web.get(node, "/readyz").status == 200, "it is ready")
        expect(ask(node, "REPLICAOF NO ONE"), "+OK", "REPLICAOF NO ONE")
        await_fact(lambda: web.get(node, "/readyz").status == 503, "it is not ready")
        expect(web.get(node, "/member").status, 200, "it is still a working member")
        web.await_finding(node, "promoted", "degraded")
        expect(former.do("REPLICAOF", *node.address), "+OK", "the former master names it")
        expect(pipeline(node, "SET key 1", "ROLE")[1][0], "master", "its role does not change")
        await_failover(node)
        await_fact(lambda: web.get(node, "/readyz").status == 200, "it is ready again")


@pytest.mark.parametrize("witnesses", [0, 1])
@pytest.mark.parametrize("fails_first", [True, False])
def test_promotion_with_a_failed_leader(witnesses, fails_first):
    with nodes.Cluster(build.SERVER, 3, nodes.CALM, witnesses=witnesses) as members:
        data = nodes.Members(members[:3 - witnesses])
        leader = data.leader()
        node = others(data, leader)[0]
        expect(ask(leader, "SET key value"), "+OK", "the data")
        if fails_first:
            leader.kill()
            expect(pipeline(node, "REPLICAOF NO ONE", "SET other 1"), ["+OK"] * 2, "a real failover")
        else:
            promote(data, node)
            leader.kill()
        await_failover(node)
        leader.start()
        nodes.await_ok(leader, "SET other 2")
        expect(ask(node, "SET other 3"), "+OK", "the refusal does not return")
        check(fails_first or NOT_DETACHED in ask(node, "FLUSHALL"), "the failure may have been a coincidence")


def test_own_pause_is_no_failover():
    """When the node resumes, all others seem to have been silent."""
    with nodes.Cluster(build.SERVER, 3) as members:
        node = promote(members)
        suspend(node)
        await_fact(lambda: all("has been silent" in other.log() for other in others(members, node)), "a long pause")
        node.process.send_signal(signal.SIGCONT)
        await_fact(lambda: "'down'" not in str(ask(node, "RAFT NODES")), "it has its links again")
        check(PROMOTED in ask(node, "SET key 1"), "it still refuses writes")


def test_failed_witness_is_no_failover():
    with nodes.Cluster(build.SERVER, 3, nodes.CALM, witnesses=1) as members:
        data = nodes.Members(members[:2])
        members[2].kill()
        await_fact(lambda: "'down'" in str(ask(data.follower(), "RAFT NODES")), "the follower has noticed it")
        node = promote(data)
        expect(ask(others(data, node)[0], "SET key 1"), "+OK", "the leader")


@pytest.mark.parametrize("witnesses", [0, 1])
def test_promotion_of_every_node(witnesses):
    with nodes.Cluster(build.SERVER, 3, nodes.CALM, witnesses=witnesses) as members:
        data = nodes.Members(members[:3 - witnesses])
        leader = data.leader()
        expect([ask(node, "REPLICAOF NO ONE") for node in [*data, *data]], ["+OK"] * 2 * len(data), "the commands")
        expect([node for node in data if ask(node, "SET key 1") == "+OK"], [leader], "the leader accepts writes")
        for node in data:
            node.kill()
        for node in data:
            node.start()
        await_fact(lambda: any(node.ask("SET key 2") == b"+OK\r\n" and leads(node) for node in data), "after restarts")


@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.parametrize("witnesses", [0, 1])
@pytest.mark.parametrize("is_forced", [True, False])
def test_promotion_by_a_real_sentinel(directory, witnesses, is_forced):
    with nodes.Cluster(build.SERVER, 3, nodes.CALM, witnesses=witnesses) as members:
        data = nodes.Members(members[:3 - witnesses])
        leader, address = data.leader(), ("127.0.0.1", nodes.free_port([]))
        path = directory / "sentinel.conf"
        path.write_text(f"bind 127.0.0.1\nport {address[1]}\ndir {directory}\n"
                        f"sentinel monitor main 127.0.0.1 {leader.address[1]} 1\n"
                        "sentinel down-after-milliseconds main 3000\n")
        sentinel = nodes.Node("redis-server", address[1], f"{directory}/sentinel", [])
        sentinel.command = ["redis-server", str(path), "--sentinel"]
        sentinel.start()
        await_fact(lambda: sentinel.ask("SENTINEL REPLICAS main").count(b"\nok\r") == len(data) - 1, "its replicas")
        if is_forced:
            await_fact(lambda: ask(address, "SENTINEL FAILOVER main") == "+OK", "SENTINEL FAILOVER")
        else:
            leader.kill()

        def master():
            port = int(ask(address, "SENTINEL GET-MASTER-ADDR-BY-NAME main")[1])
            return next(node for node in data if node.address[1] == port)
        await_fact(lambda: master() is not leader, "the Sentinel has promoted a node")
        await_failover(master())


@old_releases.MAY_COMPILE
def test_promotion_beside_0_24():
    with nodes.Cluster(old_releases.server(), 3, nodes.CALM) as members:
        node = members.follower()
        expect(ask(node, "REPLICAOF NO ONE"), "+OK", "REPLICAOF NO ONE")
        node.command[0] = build.SERVER
        restart(node)
        nodes.await_ok(node, "SET key value")
        check(NOT_DETACHED in ask(node, "FLUSHALL"), "a stored refusal covers only flushes")

        node = next(other for other in members if not leads(other))
        node.command[0] = build.SERVER
        restart(node)
        promote(members, node)
        check(node.do("EVAL", SET_SCRIPT, 1, "key").startswith(NO_REPLICAS), "the error that older nodes know")
        check(nodes.equal_states(members), "every node has refused the script's call")
        older = next(other for other in members if other.command[0] != build.SERVER)
        expect(older.do("REPLICAOF", *node.address), "+OK", "an older node names it")
        await_failover(node)


def test_flush_in_the_same_transaction():
    with three_nodes() as members:
        node = members.follower()
        for watch in ("PING", "WATCH key"):
            for commands in (["REPLICAOF NO ONE", "FLUSHALL"], ["FLUSHDB", "SLAVEOF no one"],
                             ["REPLICAOF NO ONE", "DEL key"]):
                replies = pipeline(node, watch, "MULTI", *commands, "EXEC")
                check("does not detach" in str(replies) and replies[-1].startswith("-EXECABORT"), f"{replies}")
        replies = pipeline(node, "MULTI", "REPLICAOF NO ONE", "DISCARD", "SELECT 1", "FLUSHDB")
        expect(replies[-1], "+OK", "the command has not run")
        promoted, flushed = pipeline(node, "MULTI", "REPLICAOF NO ONE", FLUSHES[2], "EXEC")[-1]
        check(promoted == "+OK" and NOT_DETACHED in flushed, f"a script: {promoted}, {flushed}")
        expect_no_write(node)

        restart(node)
        expect_no_write(node)
        expect(pipeline(node, ["REPLICAOF", *node.address]), ["+OK"], "REPLICAOF")
        restart(node)
        expect(pipeline(node, "GET key", "FLUSHALL"), ["value", "+OK"], "a restart replays the refusals")


def test_flush_after_cut_over():
    with three_nodes() as members, RedisServer("repl-diskless-sync-delay 0") as redis:
        earlier = members.follower()
        expect(pipeline(earlier, "REPLICAOF NO ONE", ["REPLICAOF", *redis.address])[0], "+OK", "a manual failover")
        check(NOT_DETACHED in ask(earlier, "FLUSHALL"), "the cluster has refused to follow, because it has data")
        expect(ask(earlier, "REPLICAOF %s %d DISCARD" % redis.address), "+OK", "REPLICAOF")
        node = members.follower()
        await_fact(lambda: Connection(node).info("source_state") == "streaming", "the full sync")
        expect(pipeline(node, "REPLICAOF NO ONE", "FLUSHALL"), ["+OK"] * 2, "the cut-over")
        expect(ask(earlier, "FLUSHALL"), "+OK", "the node of the earlier failover")

        node = members.follower()
        expect(pipeline(node, "SET key value", "REPLICAOF NO ONE"), ["+OK"] * 2, "a later failover")
        restart(node)
        check(NOT_DETACHED in ask(node, "FLUSHALL"), "the replay of the migration lifts nothing")


def refusing(members):
    """The nodes that refuse a flush, on which INFO must agree."""
    found = [node for node in members.running() if NOT_DETACHED in ask(node, "FLUSHDB")]
    expect([node for node in members.running() if Connection(node).info("flush_refused") == "1"], found, "INFO")
    return found


def others(members, node):
    return [other for other in members if other is not node]


def promote(members, node=None):
    node = node or members.follower()
    expect(ask(node, "REPLICAOF NO ONE"), "+OK", "REPLICAOF NO ONE")
    check(PROMOTED in ask(node, "SET other 1"), "it refuses writes")
    return node


def await_followers(members, node):
    await_fact(lambda: all(ask(other, "ROLE")[2] == node.address[1] for other in others(members, node)), "it leads")


def test_failover_is_completed():
    with three_nodes() as members:
        node = promote(members)
        first, second = others(members, node)
        expect(first.do("REPLICAOF", *second.address), "+OK", "the address of a third member")
        expect(refusing(members), [node], "the failover is not complete")
        expect([first.do("REPLICAOF", *node.address), ask(node, "FLUSHDB")], ["+OK"] * 2, "NO ONE came first")
        expect(second.do("REPLICAOF", *node.address), "+OK", "the remaining member")
        await_followers(members, node)

        expect(second.do("REPLICAOF", *first.address), "+OK", "REPLICAOF before NO ONE")
        expect(pipeline(first, "REPLICAOF NO ONE", "FLUSHDB"), ["+OK"] * 2, "NO ONE came last")

        await_followers(members, first)
        expect(first.do("RAFT", "TRANSFER", Connection(second).info("raft_node_id")), "+OK", "the leader changes")
        await_followers(members, second)
        expect(ask(node, "REPLICAOF NO ONE"), "+OK", "a later NO ONE")
        expect(ask(first, "REPLICAOF NO ONE"), "+OK", "a node that another member has named in an earlier term")
        expect(set(refusing(members)), {node, first}, "earlier failovers excuse nothing")

        remedy = ask(node, "FLUSHDB").split()[-3:]
        expect([remedy[0], node.do(*remedy), refusing(members)], ["REPLICAOF", "+OK", [first]], "the error's remedy")
        replies = pipeline(second, "MULTI", ["SLAVEOF", *first.address], "CLIENT KILL TYPE pubsub", "EXEC")
        expect(replies[-1][0], "+OK", "the transaction of a Sentinel")
        await_fact(lambda: not refusing(members), "it completes the failover too")


def test_failover_by_any_address():
    cluster = nodes.Cluster(build.SERVER, 3, standalone=True)
    for number, node in enumerate(cluster.nodes):
        node.command += ["--replica-announce-ip", f"node-{number}.invalid", "--cluster-announce-ip", "shared.invalid",
                         "--cluster-announce-port", "7000"]
    with cluster as members:
        nodes.avoid_elections(members)
        for address in (lambda node: node.standalone, lambda node: ("localhost", node.address[1]),
                        lambda node: (f"NODE-{members.index(node)}.invalid", node.address[1])):
            node = promote(members)
            other = others(members, node)[0]
            expect([other.do("REPLICAOF", "shared.invalid", 7000), refusing(members)], ["+OK", [node]], "no one's own")
            expect([other.do("REPLICAOF", *address(node)), refusing(members)], ["+OK", []], f"{address(node)}")
            await_followers(members, node)


def test_failover_by_resolved_address():
    """127.1 stands for a host name: it resolves to another spelling."""
    cluster = nodes.Cluster(build.SERVER, 2, ["--raft-secret", shards.SECRET])
    for node in cluster.nodes:
        node.command = [word.replace("127.0.0.1:", "127.1:") for word in node.command]
    with cluster as members:
        nodes.avoid_elections(members)
        node = promote(members)
        expect(ask(node, "FLUSHDB").split()[-2], "127.1", "the member's host")
        expect([others(members, node)[0].do("REPLICAOF", *node.address), refusing(members)], ["+OK", []], "its IP")


def test_failover_and_restarts():
    with three_nodes() as members:
        node = promote(members)
        nodes.set_election_timeout(members, 500)
        restart(node)
        expect(refusing(members), [node], "after a restart")
        expect(others(members, node)[0].do("REPLICAOF", *node.address), "+OK", "REPLICAOF")
        await_fact(lambda: not refusing(members), "the failover is complete")
        restart(node)
        expect(refusing(members), [], "after another restart")


@pytest.mark.parametrize("witnesses", [0, 1])
def test_cut_over_on_every_node(witnesses):
    with nodes.Cluster(build.SERVER, 3, witnesses=witnesses) as members, \
            RedisServer("repl-diskless-sync-delay 0") as redis:
        data = nodes.Members(members[:3 - witnesses])
        nodes.avoid_elections(data)
        for _ in range(2):
            expect(data[0].do("REPLICAOF", *redis.address, "DISCARD"), "+OK", "REPLICAOF")
            await_fact(lambda: all(Connection(node).info("source_state") == "streaming" for node in data), "the sync")
            for node in data:
                expect(refusing(data), data[1:data.index(node)], "the cut-over has not reached every node")
                expect(ask(node, "REPLICAOF NO ONE"), "+OK", "the cut-over")
            await_fact(lambda: not refusing(data), "the cut-over has reached every node")
            node = promote(data)
            expect(refusing(data), [node], "a later NO ONE")


# --- min-replicas-to-write ----------------------------------------------------------------------------------------

FENCED = (
    "CONFIG SET min-slaves-to-write 99", "SET key 1", "SET key value NX", "DEL none", "GET key", "BLPOP none 1",
    "SORT none", "GETEX key", "PFCOUNT none", "PUBLISH channel message", "FLUSHALL", "FUNCTION FLUSH",
    "XREAD STREAMS none 0", "FCALL flagless 0", "FCALL_RO flagless 0", "FCALL reads 0", "FCALL none 0",
    *[["EVAL", "return 1", 0]] * 3, ["EVAL", SET_SCRIPT, 1, "key"], ["EVAL", "return redis.pcall('DEL', 'key')", 0],
    ["EVAL", "return redis.call('PUBLISH', 'channel', 'message')", 0], ["EVAL", "#!lua\nreturn 1", 0],
    ["EVAL", "#!lua flags=no-writes\nreturn 1", 0], ["EVAL_RO", "return redis.pcall('DEL', 'key')", 0],
    ["SCRIPT", "LOAD", "#!lua\nreturn 2"],
    "MULTI", ["EVALSHA", hashlib.sha1(b"#!lua\nreturn 2").hexdigest(), 0], "EXEC",
    "MULTI", "SET key 1", "EXEC", "MULTI", "FCALL flagless 0", "EXEC", "MULTI", ["EVAL", "#!lua\nreturn 2", 0], "EXEC",
    "MULTI", "GET key", ["EVAL", SET_SCRIPT, 1, "key"], "EXEC",
    "CONFIG SET min-replicas-max-lag 0", "SET key 2",
    "MULTI", "CONFIG SET min-slaves-max-lag 10", "SET key 3", "EXEC", "SET key 4",
    "CONFIG SET min-replicas-to-write 0", "GETSET key 5")


def fence_with_open_requests(server):
    """A client that is blocked already stays blocked."""
    with Connection(server) as blocked, Connection(server) as queued, Connection(server) as operator:
        blocked.send("BLPOP", "list", 0)
        await_fact(lambda: operator.info("blocked_clients") == "1", "the client is blocked")
        return [queued.ask("MULTI"), queued.ask("SET key 6"), operator.ask("CONFIG SET min-replicas-to-write 3"),
                queued.ask("EXEC"), operator.info("blocked_clients"),
                operator.ask("CONFIG SET min-replicas-to-write 0"), operator.ask("RPUSH list job"), blocked.read()]


def test_fence_as_in_redis():
    with three_nodes() as members, RedisServer() as redis:
        pipeline(redis, "SET key value", ["FUNCTION", "LOAD", LIBRARY])
        node = members.follower()
        with Connection(members.leader()) as client:
            one_by_one = [client.ask(one) if isinstance(one, str) else client.do(*one) for one in FENCED]
        ask(node, "SET key value")
        for command, *replies in zip(FENCED, pipeline(redis, *FENCED), one_by_one, pipeline(node, *FENCED)):
            expect(replies[1:], [replies[0]] * 2, f"{command}")
        expect(fence_with_open_requests(node), fence_with_open_requests(redis), "open requests")
        check(nodes.equal_states(members), "every node has refused the scripts' calls")


def writing(members):
    return [ask(node, "SET key 1") for node in members]


@pytest.mark.parametrize("witnesses", [0, 1])
def test_fence_of_the_cluster(witnesses):
    with nodes.Cluster(build.SERVER, 3, [*nodes.CALM, "--min-slaves-to-write", "2"], witnesses=witnesses) as members:
        data = nodes.Members(members[:3 - witnesses])
        leader, follower = data.leader(), data.follower()
        expect(ask(follower, "CONFIG GET min-replicas-to-write")[1], "2", "the line")
        members[2 if witnesses else members.index(follower)].kill()
        expect(set(writing(data.running())), {"+OK"}, "a member that is down counts")
        next(node for node in members if node.process is None).start()
        nodes.wait_until_served(members)

        expect(pipeline(follower, "SET short 1 PX 100", "CONFIG SET min-replicas-to-write 3", "SET key 2"),
               ["+OK", "+OK", NO_REPLICAS], "the fence")
        restart(follower)
        await_fact(lambda: set(writing(data)) == {NO_REPLICAS}, "it covers all nodes, and survives a restart")
        await_fact(lambda: Connection(leader).info("expired_keys") == "1", "keys still expire")
        expect(ask(follower, "ACL SETUSER app on"), "+OK", "users can be changed")
        with Replica(follower):
            await_fact(lambda: set(writing(data)) == {"+OK"}, "a Redis replica counts on every node")
        await_fact(lambda: set(writing(data)) == {NO_REPLICAS}, "the Redis replica is gone")
        expect(ask(leader, "CONFIG SET min-replicas-to-write 2"), "+OK", "lowering it")
        expect(set(writing(reversed(data))), {"+OK"}, "it applies on every node at once")


def test_fence_reaches_a_follower_before_the_reply():
    with nodes.Cluster(build.SERVER, 2) as members, Connection(members.leader()) as leader, \
            Connection(members.follower()) as follower:
        for value, reply in [(99, NO_REPLICAS), (0, "+OK")] * 5:
            expect([leader.do("CONFIG", "SET", "min-replicas-to-write", value), follower.ask("SET key 1")],
                   ["+OK", reply], "the next write")


@pytest.mark.http
@pytest.mark.parametrize("log", ["yes", "no"])
def test_line_on_a_single_node(directory, log):
    path = directory / "redis.conf"
    path.write_text("min-replicas-to-write 1\n")
    node = nodes.Node(build.SERVER, nodes.free_port([]), f"{directory}/node", ["--raft-log", log])
    node.http_port = nodes.free_port([node.address[1]])
    node.command[1:1] = [str(path), "--http-port", str(node.http_port)]
    node.start()
    await_fact(lambda: node.ask("SET key 1")[:8] not in (b"", b"-LOADING"), "it serves")
    expect(pipeline(node, "SET key 1", "GET key"), [NO_REPLICAS, None], "as in Redis")
    await_fact(lambda: "min-replicas-to-write is 1" in node.log(), "the server log")
    web.await_finding(node, "min-replicas", "no-writes")
    node.kill()
    path.write_text("")
    node.start()
    nodes.await_ok(node, "SET key 1")


def test_hamok_and_the_fences():
    def output(*words):
        done = Admin.of(members).run(*words)
        return done.stdout + done.stderr

    with three_nodes("--min-replicas-to-write", "2") as members:
        node = promote(members)
        check("refuses writes after REPLICAOF NO ONE" in output("status"), "hamok status")
        removal = ("remove", "%s:%d" % node.address, "--yes")
        check("hamok set min-replicas-to-write 1" in output(*removal), "the removal would stop all writes")
        expect(ask(node, "CONFIG SET min-replicas-to-write 3"), "+OK", "a promoted node changes settings")
        await_fact(lambda: "fewer replicas than min-replicas-to-write" in output("status"), "hamok status")
        output("set", "min-replicas-to-write", "1")
        output(*removal)
        remaining = others(members, node)
        expect([len(ask(remaining[0], "RAFT NODES")), *writing(remaining)], [2, "+OK", "+OK"], "the removal")


def test_backup_of_a_fenced_node():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        expect(pipeline(node, "SET key 1", "CONFIG SET min-replicas-to-write 99", "SAVE"), ["+OK"] * 3, "the backup")
        restored = nodes.Cluster(build.SERVER, 1)
        os.makedirs(restored.nodes[0].directory)
        shutil.copy(f"{node.directory}/dump.rdb", restored.nodes[0].directory)
        with restored as (copy,):
            expect(ask(copy, "INCR key"), 2, "the restored node accepts writes")


@old_releases.MAY_COMPILE
@pytest.mark.parametrize("count, lines, value", [(1, [0], 1), (3, [0, 1, 2], 2), (3, [0], 3), (3, [2], 3)])
def test_line_in_an_upgrade(count, lines, value):
    cluster = nodes.Cluster(old_releases.server(), count, nodes.CALM)
    for number in lines:
        cluster.nodes[number].command += ["--min-replicas-to-write", str(value)]
    with cluster as members:
        for node in members:
            nodes.wait_until_served(members)
            node.command[0] = build.SERVER
            restart(node)
        await_fact(lambda: all(ask(node, "CONFIG GET min-replicas-to-write")[1] == str(value) for node in members),
                   "the line applies after the upgrade")
        expect(set(writing(members)), {NO_REPLICAS if value >= count else "+OK"}, "writes")
        expect(ask(members[0], "CONFIG SET min-replicas-to-write 0"), "+OK", "lowering it")
        restart(members[lines[0]])
        expect(set(writing(members)), {"+OK"}, "an unchanged line does not undo the command")
        expect(ask(members[0], "CONFIG GET min-replicas-to-write")[1], "0", "the setting")


# --- both, through the standalone port ----------------------------------------------------------------------------


def test_several_shards():
    with shards.Shards(build.SERVER, [3, 1], spread=True, standalone=True) as (group, (single,)):
        nodes.avoid_elections(group)
        node = group.follower()
        port = node.standalone
        expect(pipeline(port, "SET key value", ["FUNCTION", "LOAD", LIBRARY]), ["+OK", "library"], "the data")
        check(shards.key_slot("key") >= 8192, "the other shard has the key")

        refused, flushed = pipeline(port, "REPLICAOF NO ONE", "FLUSHALL")
        check("cluster mode" in refused and NOT_DETACHED in flushed, f"a pipeline: {refused}, {flushed}")
        expect_no_write(port)
        other = others(group, node)[0].standalone
        expect([*pipeline(other, ["REPLICAOF", *node.address]), ask(port, "SET b 1")], ["+OK"] * 2, "a failover")

        script = ["EVAL", SET_SCRIPT, 1, "key"]
        replies = pipeline(port, "CONFIG SET min-replicas-to-write 99", "MSET key 1 b 2", script, "MULTI", script,
                           "EXEC", "GET key", "CONFIG SET min-replicas-to-write 0")
        check(all(reply.startswith(NO_REPLICAS) for reply in (replies[1], replies[2], replies[5][0])), f"{replies}")
        expect(replies[6], "value", "the key")
        expect(ask(port, "CONFIG SET min-replicas-to-write 99"), "+OK", "the fence")
        await_fact(lambda: ask(single.standalone, "SET key 1") == NO_REPLICAS, "it covers the other shard")
        expect(ask(single.standalone, "CONFIG SET min-replicas-to-write 0"), "+OK", "lowering it there")
        await_fact(lambda: ask(port, "SET b 1") == "+OK", "it reaches this shard")
        expect(pipeline(port, "FLUSHALL", "DBSIZE"), ["+OK", 0], "both are lifted")
