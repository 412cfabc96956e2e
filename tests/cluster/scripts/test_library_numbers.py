"""A function fails if it changes a number that its library has set at load, because the change would be lost."""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

LIBRARY = """#!lua name=lib
local count, limit, nan, lazy, text, cache = 0, 5, 0 / 0, nil, 'a', {}
local state = {n = 0, list = {3, 1, 2}, flag = false, [2.5] = 1}
state.cycle = state
local function raise() count = count + 1 return count end
local function counter() local own = 0 return function() own = own + 1 return own end end
local loaded = counter()
redis.register_function('tested', function(keys, args) %s end)"""

# The body, and the name in the error.
REFUSED = [
    ("return raise()", "count"),
    ("count = nil", "count"),
    ("count = 'text'", "count"),
    ("return loaded()", "own"),
    ("return (function() limit = limit - 1 return limit end)()", "limit"),
    ("return coroutine.wrap(raise)()", "count"),
    ("pcall(raise) return 1", "count"),
    ("raise() return redis.pcall('SET', 'after', 1)", "count"),
    ("loaded() loaded = nil collectgarbage()", "own"),
    ("state.n = state.n + 1 return state.n", "n"),
    ("pcall(function() state.cycle.n = 1 end) return redis.call('SET', 'after', 1)", "n"),
    ("state.n = 1 state.n = 0", "n"),
    ("state.list[1] = 0 state.list = nil collectgarbage()", "?"),
    ("rawset(state, 'n', 1)", "n"),
    ("for i = 1, 1000 do state['k' .. i] = i end collectgarbage() state.n = nil", "n"),
    ("state.list[2] = 7", "?"),
    ("state[2.5] = 7", "?"),
    ("return table.remove(state.list)", "?"),
    ("table.insert(state.list, 1, 0)", "?"),
]
# The body, and its reply.
ALLOWED = [
    ("return count + limit + state.n + state.list[1]", 8),
    ("if not lazy then lazy = 7 end lazy = lazy + limit return nan ~= nan and lazy", 12),
    ("cache[args[1]] = 1 cache[args[1]] = cache[args[1]] + 1 return cache[args[1]]", 2),
    ("state.new = 1 state.new = state.new + 1 state.flag = 1 state.flag = 2 return state.new + state.flag", 4),
    ("text = text .. 'b' state.list = {} state.cycle = nil return text", "ab"),
    ("table.insert(state.list, 9) state.list[4] = 8 return table.remove(state.list)", 8),
    ("table.sort(state.list) return state.list", [1, 2, 3]),
    ("state.n = state.n or 9 return redis.call('ECHO', state.n)", "0"),
    ("local memo = state.list for i = 1, 4 do memo[i] = memo[i] or i end return memo", [3, 1, 2, 4]),
    ("local fresh = counter() fresh() return fresh()", 2),
    ("local count, copy = count, {n = state.n} count = count + 1 copy.n = copy.n + 1 return count + copy.n", 2),
    ("state.list = nil for i = 1, 60000 do local t = {i, n = i} t[1] = 0 t.n = 0 end return 1", 1),
]


def load(client, body):
    expect(client.do("FUNCTION", "LOAD", "REPLACE", LIBRARY % body), "lib", f"the library with {body}")


def is_refusal(reply, name):
    return str(reply).startswith(f"-ERR Attempt to modify '{name}', a number that the library set at load")


@pytest.mark.smoke
def test_assignments(cluster):
    with Connection(cluster.follower()) as client:
        for body, name in REFUSED:
            load(client, body)
            replies = [client.do("FCALL", "tested", 0, "a") for _ in range(3)]
            check(all(is_refusal(reply, name) and reply.endswith("script: tested") for reply in replies),
                  f"{body}: {replies}")
        expect(client.do("EXISTS", "after"), 0, "no command runs after the change")
        for body, wanted in ALLOWED:
            load(client, body)
            expect([client.do("FCALL", "tested", 0, "a") for _ in range(3)], [wanted] * 3, body)
        script = "local n, t = 0, {n = 0} local function f() n = n + 1 t.n = t.n + n end f() f() return t.n"
        expect(client.do("EVAL", script, 0), 3, "a script has no load")
    check(nodes.equal_states(cluster), "the nodes agree")


def test_older_entries_replay_as_before():
    with nodes.Cluster(build.SERVER, 1, ["--raft-peer-protocol", "24"]) as (node,):
        with Connection(node) as client:
            load(client, "state.n = state.n + raise() return redis.call('INCRBY', 'sum', state.n)")
            expect([client.do("FCALL", "tested", 0) for _ in range(2)], [1, 2], "at feature level 24")
        node.kill()
        del node.command[-2:]
        node.start()
        nodes.wait_until_served([node])
        expect(node.do("GET", "sum"), "2", "after the replay")
        await_fact(lambda: is_refusal(node.do("FCALL", "tested", 0), "n"), "the stored library at the new level")
