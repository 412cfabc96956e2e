"""The server's log names scripts that rely on something that only Redis does."""
import pytest

from harness.checks import expect
from harness.connection import Connection
from harness.waits import await_fact

pytestmark = pytest.mark.cluster(nodes=1)

VARIABLES = "has changed a variable of its library"
KEY_USAGE = "has called OBJECT IDLETIME or FREQ"
LIBRARY = """#!lua name=lib
local count, cache, nested = 0, {}, {list = {1, 2}, flag = false}
nested.cycle = nested
local function raise() count = count + 1 return count end
redis.register_function('tested', function(keys, args) %s end)"""
# Collects garbage, and changes only what the call itself has created.
HARMLESS = """local own = {} for i = 1, 100000 do own[i % 9] = {i, count, cache.x, nested.list[1]} end
    count = count return redis.call('INCR', 'n')"""


@pytest.fixture(autouse=True)
def has_memory_limit(cluster):
    """A new limit in the log replaces the Lua engine, and the new one warns again."""
    await_fact(lambda: Connection(cluster[0]).info("raft_memory_limit_bytes") not in (None, "0"), "the limit is set")


def warnings(node, text):
    return [line for line in node.log().splitlines() if text in line]


@pytest.mark.parametrize("body", [pytest.param("return raise()", marks=pytest.mark.smoke), "cache[args[1]] = 1",
                                  "nested.list[2] = 3", "nested.flag = true error('afterwards')",
                                  "if args[1] ~= '0' then count = 1 end"])
def test_function_that_changes_its_library(cluster, body):
    with Connection(cluster[0]) as client:
        expect(client.do("FUNCTION", "LOAD", LIBRARY % body), "lib", "FUNCTION LOAD")
        replies = {client.do("FCALL", "tested", 0, number) for number in range(130)}
    expect(len(replies), 1, "no call sees an earlier change")
    expect(["tested" in line for line in warnings(cluster[0], VARIABLES)], [True], "one warning names the function")


def test_function_that_only_reads_its_library(cluster):
    expect(cluster[0].do("FUNCTION", "LOAD", LIBRARY % HARMLESS), "lib", "FUNCTION LOAD")
    expect(cluster[0].do("FCALL", "tested", 0), 1, "FCALL")
    expect(warnings(cluster[0], VARIABLES), [], "warnings")


def test_idle_time_in_the_log(cluster):
    text = "return redis.call('OBJECT', 'IDLETIME', 'key')"
    with Connection(cluster[0]) as client:
        client.ask("SET key 1")
        client.do("EVALSHA_RO", client.do("SCRIPT", "LOAD", text), 0)
        client.do("EVAL", "return redis.call('MEMORY', 'USAGE', 'key')", 0)
        expect(warnings(cluster[0], KEY_USAGE), [], "a read gets the real value")
        expect([client.do("EVAL", text, 0) for _ in range(3)], [0] * 3, "the replies in the log")
    expect(len(warnings(cluster[0], KEY_USAGE)), 1, "warnings")
