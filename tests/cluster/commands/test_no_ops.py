"""Commands that are answered without the log keep their errors, statistics and events."""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

CACHING = "return redis.call('get', KEYS[1]) or redis.call('set', KEYS[1], 1) and '1'"


@pytest.fixture(name="client", params=["leader", "follower"])
def fixture_client(request):
    with nodes.Cluster(build.SERVER, 3, nodes.CALM) as members:
        client = Connection(getattr(members, request.param)())
        client.do("SET", "lock", "taken")
        yield client


def calls(client, command):
    return int(client.info(f"cmdstat_{command}").split(",")[0].removeprefix("calls="))


@pytest.mark.smoke
def test_statistics(client):
    for _ in range(20):
        client.do("EVAL", CACHING, 1, "lock")
    client.ask("CONFIG RESETSTAT")
    before = client.info("raft_batches_sealed")
    replies = [client.ask(line) for line in ("SET lock mine NX", "LPOP none", "DEL none", "MULTI", "GET lock", "EXEC")]
    expect(replies, [None, None, 0, "+OK", "+QUEUED", ["taken"]], "the replies")
    expect(client.do("EVAL", CACHING, 1, "lock"), "taken", "the script reads")
    expect(client.info("raft_batches_sealed"), before, "none took the log")
    expect(client.do("EVAL", CACHING, 1, "missing"), "1", "the script writes after all")
    expect([calls(client, name) for name in ("set", "lpop", "del", "exec", "eval", "get")], [2, 1, 1, 1, 2, 3], "calls")
    expect([client.info(f"keyspace_{name}") for name in ("hits", "misses")], ["2", "1"], "only reads count")


def test_errors(client):
    expect(client.ask("ACL SETUSER reader on nopass ~* +@read +@transaction +auth"), "+OK", "a restricted user")
    expect(client.ask("CONFIG SET maxmemory 1"), "+OK", "the node is full")
    await_fact(lambda: str(client.ask("SET lock mine NX")).startswith("-OOM"), "SET NX is refused as in Redis")
    expect(client.ask("DEL none"), 0, "DEL is not")
    expect(client.ask("AUTH reader x"), "+OK", "AUTH")
    check(client.ask("DEL none").startswith("-NOPERM"), "a write needs its permission")
