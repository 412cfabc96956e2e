"""Scripts and commands that once held every node for hours or exhausted its memory, on one node and
on three. Each node may use 500 MB, also when it replays its log. Not for sanitizers."""
import resource

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers]

MEMORY_CAP = 500 << 20
# Small budgets keep the test short. The released server needs a minute to use them up.
ARGUMENTS = ["--maxmemory", "100mb", "--lua-budget", "10000000", "--lua-memory", "64mb",
             "--loglevel", "notice"]
STOPPED = "-ERR the script was stopped: "
KB = "local kb = ('x'):rep(1000) "


def cap_memory(node):
    resource.prlimit(node.process.pid, resource.RLIMIT_DATA, (MEMORY_CAP, MEMORY_CAP))


def expect_stopped(client, text, reason):
    reply = str(client.do("EVAL", text, 0))
    check(reply.startswith(STOPPED + reason), f"{text}: {reply[:200]}")


def try_work(client):
    client.do("RPUSH", "list", *range(10000))
    client.do("MSET", *(word for number in range(10000) for word in (f"key:{number}", 1)))
    for call in ("'LPOS', 'list', 'x'", "'KEYS', 'none*'"):
        expect_stopped(client, f"while true do redis.call({call}) end", "it has used up lua-budget")
    searches = "for i = 1, %d do redis.call('INCR', 'n') redis.call('LPOS', 'list', 'x') end"
    client.do("EVAL", searches % 500, 0)
    expect_stopped(client, searches % 20000, "it has used up lua-write-budget")
    expect(client.ask("GET n"), "500", "each LPOS is charged for its search")
    expect(client.do("EVAL", "local t, p = {}, ('x'):rep(500) for i = 1000, 3999 do t[i] = i .. p "
                     "end for i = 1, 1e6 do end return 1", 0), 1, "long similar strings")


def try_single_commands(client):
    client.do("SET", "a", "a" * 11500)
    expect(client.ask("LCS a a LEN"), 11500, "the largest LCS")
    client.ask("CONFIG SET command-budget 10000000")
    client.do("SADD", "set", *(f"m{number}" for number in range(20000)))
    reply = client.do("SINTERSTORE", "list", *["set"] * 20000)
    check("command-budget" in str(reply), f"a quadratic SINTERSTORE: {reply}")
    expect(client.ask("LLEN list"), 10000, "its destination is unchanged")


def try_messages(members, client):
    subscriber = Connection(members[0])
    subscriber.ask("PSUBSCRIBE channel __keyspace@0__:x*")
    for text in ("while true do redis.call('PUBLISH', 'channel', kb) end",
                 "while true do redis.log(redis.LOG_DEBUG, kb) end",
                 "redis.call('SADD', 't', kb) return #redis.call('SRANDMEMBER', 't', -1000000)",
                 "local t, mb = {}, kb:rep(1000) for i = 1, 1000 do t[i] = mb end return t"):
        expect_stopped(client, KB + "redis.call('INCR', 'n') " + text, "it wants more than lua-memory")
    subscriber.close()
    subscriber = Connection(members[0])
    subscriber.ask("PSUBSCRIBE __keyspace@0__:x*")
    client.ask("CONFIG SET notify-keyspace-events KA")
    expect_stopped(client, KB + "while true do redis.call('INCR', kb) end",
                   "it wants more than lua-memory")
    client.do("CONFIG", "SET", "notify-keyspace-events", "")
    subscriber.close()


def try_leftovers(members, client):
    """These scripts leave 600 MB or more behind, and run to their end."""
    invalidations = Connection(members[0])
    target = invalidations.ask("CLIENT ID")
    invalidations.ask("SUBSCRIBE __redis__:invalidate")
    tracking = Connection(members[0])
    tracking.ask(f"CLIENT TRACKING on REDIRECT {target}")
    tracking.ask("GET cached")
    text = ("local key = ('k'):rep(60000) redis.call('SADD', key, 'a', 'b') for i = 1, 10000 do "
            "redis.call('SREM', key, 'a') redis.call('SADD', key, 'a') end "
            "return redis.call('SET', 'cached', 1)")
    expect(client.do("EVAL", text, 0), "+OK", "holes, and changes of tracked keys")
    expect(invalidations.read(), ["message", "__redis__:invalidate", None], "all is invalidated")
    tracking.close()
    text = "local s = ('x'):rep(1e7) for i = 1, 70 do redis.call('SET', 'w', s) end return 1"
    expect(client.do("EVAL", text, 0), 1, "replaced values")


def try_restart(members, client):
    count = client.ask("GET n")
    for node in members:
        node.kill()
    for node in members:
        node.start()
        cap_memory(node)
    for node in members:
        await_fact(lambda: node.ask("GET n").endswith(f"\n{count}\r\n".encode()),
                   "the node replays its log")


@pytest.mark.long
@pytest.mark.parametrize("count", [pytest.param(1, id="one_node", marks=pytest.mark.long),
                                   pytest.param(3, id="three_nodes", marks=pytest.mark.starts_first)])
def test_limits(count):
    with nodes.Cluster(build.SERVER, count, ARGUMENTS) as members:
        for node in members:
            cap_memory(node)
        client = Connection(members[-1])
        nodes.await_ok(members[-1], "CONFIG SET lua-write-budget 50000000")
        try_work(client)
        try_single_commands(client)
        try_messages(members, client)
        try_leftovers(members, client)
        check(nodes.equal_states(members), "all nodes have the same state")
        try_restart(members, client)
        check(nodes.equal_states(members), "all nodes have the same state after the restart")
