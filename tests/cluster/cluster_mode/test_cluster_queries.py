"""What clients ask a node in cluster mode: its subscribers, the keys of a slot, and the subcommands of CLUSTER."""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.shards import do, key_slot
from harness.waits import await_fact
from versions import old_releases

ON = ["--cluster-enabled", "yes"]
SETTING = "cluster-shard-wide-numsub"
SLOT = key_slot("{t}")
COUNT, LIST = f"CLUSTER COUNTKEYSINSLOT {SLOT}", f"CLUSTER GETKEYSINSLOT {SLOT} 10"
CALL = "return redis.call(unpack(ARGV))"
STORE = "local reply = redis.call(unpack(ARGV)) redis.call('SET', KEYS[1], cjson.encode(reply)) return reply"


@pytest.fixture
def members():
    with nodes.Cluster(build.SERVER, 3, ON) as started:
        nodes.avoid_elections(started)
        yield started
        check(nodes.equal_states(started), "all nodes have the same state")


def transaction(client, *lines):
    """Pipelined, with a command after EXEC."""
    for line in ("MULTI", *lines, "EXEC", "ECHO after"):
        client.send(*line.split())
    replies = [client.read() for _ in range(len(lines) + 3)]
    expect(replies[-1], "after", "the command after EXEC")
    return replies[-2]


def subscribe(node, command):
    client = Connection(node)
    client.do(command, "news")
    return client


def await_setting(node, value):
    await_fact(lambda: do(node, "CONFIG", "GET", SETTING) == [SETTING, value], f"{SETTING} is {value}")


@pytest.mark.smoke
def test_subscribers(members):
    for node in members:
        await_setting(node, "no")
    for command, query in (("SUBSCRIBE", "NUMSUB"), ("SSUBSCRIBE", "SHARDNUMSUB")):
        subscribers = [subscribe(node, command) for own, node in enumerate(members) for _ in range(own)]
        for own, node in enumerate(members):
            client = Connection(node)
            expect(client.ask(f"PUBSUB {query} news none"), ["news", own, "none", 0], query)
            expect(transaction(client, "SET x 1", f"PUBSUB {query} news"), ["+OK", ["news", own]], f"{query} in MULTI")
            expect(client.do("EVAL", STORE, 1, "x", "PUBSUB", query, "news"), ["news", 3], f"{query} in a script")
            expect(client.do("EVAL_RO", CALL, 0, "PUBSUB", query, "news"), ["news", 3], f"{query} in EVAL_RO")
        for name, other, usual in ((SETTING, "yes", "no"), ("cluster-enabled", "no", "yes")):
            expect(do(members[0], "CONFIG", "SET", name, other), "+OK", "CONFIG SET")
            expect([do(node, "PUBSUB", query, "news")[1] for node in members], [3, 3, 3], f"{query}, {name} {other}")
            expect(do(members[0], "CONFIG", "SET", name, usual), "+OK", "CONFIG SET")
        for client in subscribers:
            client.close()


@pytest.mark.parametrize("find_node", [nodes.leader, nodes.follower])
def test_slot_keys(members, find_node):
    client = Connection(find_node(members))
    client.ask("FLUSHALL")
    lines = (COUNT, "MSET {t}a 1 {t}b 2", COUNT, "DEL {t}a", LIST, "CLUSTER KEYSLOT {t}", "FLUSHALL", COUNT,
             "CLUSTER COUNTKEYSINSLOT 16384")
    replies = [0, "+OK", 2, 1, ["{t}b"], SLOT, "+OK", 0, "-ERR Invalid slot"]
    expect(transaction(client, *lines), replies, "a transaction sees its writes")
    client.ask("WATCH {t}c")
    expect(transaction(client, *lines), replies, "and so does one that watches keys")
    expect(transaction(client, "SET {t}a 1", "CONFIG SET lfu-decay-time 2", "CLIENT SETNAME n", COUNT, "DEL {t}a"),
           ["+OK", "+OK", "+OK", 1, 1], "with other node-local commands")
    script = ("redis.call('MSET', '{t}a', 1, '{t}b', 2, '{t}c', 3) redis.call('DEL', '{t}a', '{t}c') " + STORE)
    expect(client.do("EVAL", script, 1, "{t}a", *COUNT.split()), 1, "a script counts its writes")
    expect(client.do("EVAL", script, 1, "{t}a", *LIST.split()), ["{t}b"], "a script lists its writes")
    expect(client.do("EVAL_RO", CALL, 0, *COUNT.split()), 2, "EVAL_RO")
    check("Invalid slot" in client.do("EVAL", CALL, 0, "CLUSTER", "GETKEYSINSLOT", -1, 1), "a wrong slot in a script")
    check("not allowed from script" in client.do("EVAL", CALL, 0, "CLUSTER", "MYID"), "MYID in a script")
    client.ask("ACL SETUSER limited on nopass ~* +@all -cluster|countkeysinslot")
    client.ask("AUTH limited any")
    check("no permissions to run" in client.do("EVAL", CALL, 0, *COUNT.split()), "permissions in a script")


def described(server):
    return {row[0]: row for row in do(server, "COMMAND", "INFO", "cluster")[0][9]}


@pytest.mark.redis_7_0
@pytest.mark.cluster(nodes=1, arguments=ON)
def test_descriptions_as_in_redis(cluster):
    (node,) = cluster
    own = described(node)
    with RedisServer() as redis:
        of_redis = described(redis)
    expect(sorted(own.keys() - of_redis.keys()),
           [f"cluster|{name}" for name in ("backup", "cancelslotmigrations", "claimslots", "drain", "getslotmigrations",
                                           "migrateslots", "myshardid", "rebalance", "unify")],
           "subcommands that Redis 7.0 lacks")
    for name in of_redis.keys() - own.keys():
        check("is not supported" in do(node, *name.split("|")), f"{name} is not listed, because it is refused")
    of_redis["cluster|forget"][1] = -3  # FORCE
    for name in own.keys() & of_redis.keys():
        expect(own[name], of_redis[name], name)


def test_descriptions(members):
    node = members[0]
    own = described(node)
    expect(do(node, "COMMAND", "INFO", "CLUSTER|Slots", "cluster|reset", "cluster|", "|", "get|slots"),
           [own["cluster|slots"], None, None, None, None], "COMMAND INFO of a subcommand")
    expect(do(node, "COMMAND", "LIST", "FILTERBY", "PATTERN", "cluster|*"), list(own), "COMMAND LIST")
    docs = do(node, "COMMAND", "DOCS", "cluster")[1][-1]
    expect(docs[::2], list(own), "COMMAND DOCS")
    expect(do(node, "COMMAND", "DOCS", *own), docs, "COMMAND DOCS of the subcommands")
    do(node, "ACL", "SETUSER", "plain", "+@all", "-@admin")
    for name, row in own.items():
        is_admin = "+@admin" in row[6]
        expect(name in do(node, "ACL", "CAT", "admin"), is_admin, f"{name} in ACL CAT")
        expect(do(node, "ACL", "DRYRUN", "plain", *name.split("|")) != "+OK", is_admin, f"-@admin and {name}")


@old_releases.MAY_COMPILE
def test_upgrade():
    """A cluster from before the setting keeps its behavior."""
    with old_releases.cluster(13, 1, ON) as (node,):
        expect(transaction(Connection(node), "SET {t}a 1", COUNT), ["+OK", 1], "a transaction")
        old_releases.upgrade(node)
        expect(do(node, "EVAL", CALL, 0, *COUNT.split()), 1, "a script")
        expect(do(node, "CONFIG", "GET", SETTING), [SETTING, "yes"], "after the upgrade")
        check(SETTING not in node.log(), "the default is not reported as without effect")
        expect(do(node, "CONFIG", "SET", SETTING, "no"), "+OK", "CONFIG SET after the upgrade")
