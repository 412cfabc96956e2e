"""DEBUG POPULATE is a replicated write, with all the limits of one."""
import pytest

from harness import build, nodes, replicas, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

DEBUG = ["--enable-debug-command", "local"]
FORMS = ["12", "13 key", "11 short 7", "11 padded 20", "3 zero 0", "0", "1 a 1 b", "", "-1", "x", "1 a -1", "1 a x"]


def one_node(*arguments):
    return pytest.mark.cluster(nodes=1, arguments=[*DEBUG, *arguments])


def contents(client):
    return {key: client.do("GET", key) for key in client.ask("KEYS *")}


@pytest.mark.smoke
@pytest.mark.cluster(arguments=DEBUG)
def test_as_in_redis(cluster):
    with nodes.RedisServer("enable-debug-command yes") as redis, Connection(redis) as there, \
            Connection(cluster.follower()) as here:
        for line in ["SET key:3 kept", *(f"DEBUG populate {form}" for form in FORMS),
                     "WATCH w", "MULTI", "DEBUG POPULATE 2 queued", "GET queued:1", "EXEC"]:
            expect(here.ask(line), there.ask(line), line)
        wanted = contents(there)
    for node in cluster:
        with Connection(node) as client:
            expect(contents(client), wanted, "the keys on each node")


@pytest.mark.cluster(nodes=1)
def test_needs_the_directive(cluster):
    for name in ("DEBUG", "RAFT"):
        check("DEBUG command not allowed" in cluster[0].do(name, "POPULATE", 1), name)


@one_node()
def test_permissions_are_those_of_debug(cluster):
    for rules, is_allowed in (("+debug", True), ("+debug|populate", True), ("+debug|sleep", False),
                              ("+@all -debug ~*", False)):
        with Connection(cluster[0]) as client:
            expect(client.ask(f"ACL SETUSER ann reset on nopass {rules}"), "+OK", rules)
            client.ask("AUTH ann any")
            for name in ("DEBUG", "RAFT"):
                expect(client.ask(f"{name} POPULATE 1")[:7], "+OK" if is_allowed else "-NOPERM", f"{name}: {rules}")


@one_node("--maxmemory", "20mb")
def test_too_much_changes_nothing(cluster):
    with Connection(cluster[0]) as client:
        for form, error in (("9223372036854775807", "-ERR DEBUG POPULATE creates at most"), ("5000000", "-OOM"),
                            ("20 a 100000000", "-OOM"), ("1 a 9223372036854775807", "-ERR string exceeds")):
            check(client.ask(f"DEBUG POPULATE {form}").startswith(error), form)
        client.ask("CONFIG SET command-budget 1000000")
        check("command-budget" in client.ask("DEBUG POPULATE 100000"), "the budget applies")
        expect(client.ask("DBSIZE"), 0, "keys")
        expect(client.ask("DEBUG POPULATE 30 a 1000000"), "+OK", "one command may exceed maxmemory")
        await_fact(lambda: client.ask("DEBUG POPULATE 1").startswith("-OOM"), "the next one is refused")


@pytest.mark.no_sanitizers
@one_node("--memory-limit", "128mb")
def test_pipeline_stops_at_the_memory_limit(cluster):
    with Connection(cluster[0]) as client:
        for number in range(40):
            client.send("DEBUG", "POPULATE", 100, number, 100000)
        replies = [client.read()[:4] for _ in range(40)]
        expect(set(replies), {"+OK", "-OOM"}, "the replies")
        expect(client.ask("DBSIZE"), 100 * replies.count("+OK"), "each has run completely or not at all")
        check(int(client.info("used_memory")) < 128 << 20, "the node is within its limit")


@one_node()
def test_reaches_replicas_and_feeds(cluster):
    with replicas.Replica(cluster[0]) as replica, Connection(cluster[0]) as client:
        await_fact(replica.is_linked, "the replica has synchronized")
        expect(client.ask("RAFT FEED CREATE feed MATCH key:* MAXLEN 1000"), "+OK", "the feed")
        client.ask("SET key:1 kept")
        expect(client.ask("DEBUG POPULATE 100 key 30"), "+OK", "DEBUG POPULATE")
        expect(client.ask("XLEN feed"), 100, "one entry for each key")
        replicas.check_same_data(cluster[0], replica, "after DEBUG POPULATE")


def test_creates_only_keys_of_its_shard():
    with shards.Shards(build.SERVER, [1, 1], DEBUG, spread=True) as (first, _):
        check("hash tag" in first.do("DEBUG", "POPULATE", 100), "keys of both shards are refused")
        expect(first.do("DEBUG", "POPULATE", 100, shards.tag_in(0, 100)), "+OK", "keys with a hash tag")
        expect(first.do("DBSIZE"), 100, "keys")
