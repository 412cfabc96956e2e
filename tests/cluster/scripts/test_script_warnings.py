"""The server's log names scripts that rely on something that only Redis does."""
import pytest

from harness.checks import expect
from harness.connection import Connection
from harness.waits import await_fact

pytestmark = pytest.mark.cluster(nodes=1)

KEY_USAGE = "has called OBJECT IDLETIME or FREQ"


@pytest.fixture(autouse=True)
def has_memory_limit(cluster):
    """A new limit in the log replaces the Lua engine, and the new one warns again."""
    await_fact(lambda: Connection(cluster[0]).info("raft_memory_limit_bytes") not in (None, "0"), "the limit is set")


def warnings(node, text):
    return [line for line in node.log().splitlines() if text in line]


@pytest.mark.smoke
def test_idle_time_in_the_log(cluster):
    text = "return redis.call('OBJECT', 'IDLETIME', 'key')"
    with Connection(cluster[0]) as client:
        client.ask("SET key 1")
        client.do("EVALSHA_RO", client.do("SCRIPT", "LOAD", text), 0)
        client.do("EVAL", "return redis.call('MEMORY', 'USAGE', 'key')", 0)
        expect(warnings(cluster[0], KEY_USAGE), [], "a read gets the real value")
        expect([client.do("EVAL", text, 0) for _ in range(3)], [0] * 3, "the replies in the log")
    expect(len(warnings(cluster[0], KEY_USAGE)), 1, "warnings")
