"""Scripts of standalone clients, before and after their group gets a second shard."""
import pytest

from harness import build, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

HERE, THERE, NEAR = shards.tag_in(0, 99), shards.tag_in(16000, 16383), shards.tag_in(100, 199)
PURGE = "for _, key in ipairs(redis.call('KEYS', ARGV[1])) do redis.call('DEL', key) end return 1"
# Like Dramatiq's: it declares a namespace, and derives its keys from that.
FETCH = "redis.call('ZADD', ARGV[1], 1, 'worker') return redis.call('LPOP', ARGV[2])"
ONE_SHARD = "-ERR Command '{}' in script would reach only one shard"
OTHER_SLOT = "-ERR Script attempted to access keys that do not hash to the same slot: declare a key"


def key(tag, name="k"):
    return tag + name


@pytest.fixture(scope="module")
def groups():
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as started:
        yield started


@pytest.fixture
def client(groups):
    with Connection(groups[0][0].standalone) as connection:
        expect(connection.ask("FLUSHALL"), "+OK", "FLUSHALL")
        expect(connection.do("MSET", key(HERE), 1, key(THERE), 1), "+OK", "a key on each shard")
        yield connection


@pytest.mark.smoke
@pytest.mark.parametrize("call", ["'KEYS', '*'", "'SCAN', 0", "'SCAN', 0, 'MATCH', 'a*'", "'DBSIZE'", "'RANDOMKEY'",
                                  "'FLUSHDB'", "'FLUSHALL'", "'INFO', 'server', 'keyspace'"])
def test_all_keys_are_refused(client, call):
    script, wanted = f"return redis.call({call})", ONE_SHARD.format(call.split("'")[1].lower())
    commands = [["EVAL", script, 0], ["EVAL", script, 1, key(THERE)]]
    if "FLUSH" not in call:
        commands.append(["EVALSHA_RO", client.do("SCRIPT", "LOAD", script), 0])
    for words in commands:
        check(client.do(*words).startswith(wanted), f"{words}")
        client.ask("MULTI")
        client.do(*words)
        check(client.ask("EXEC")[0].startswith(wanted), f"{words} in a transaction")
    expect(client.ask("DBSIZE"), 2, "no key is gone")


def test_what_stays_allowed(client, groups):
    expect(client.do("EVAL", "return 1", 0), 1, "a script without any key")
    check("redis_version" in client.do("EVAL", "return redis.call('INFO')", 0), "INFO without a section")
    expect(client.do("EVAL", PURGE, 1, key(THERE), key(THERE, "*")), 1, "a pattern in the declared slot")
    expect(client.ask("DBSIZE"), 1, "it has deleted its key")
    crossing = "#!lua flags=allow-cross-slot-keys\nreturn redis.call('GET', ARGV[1])"
    expect(client.do("EVAL", crossing, 1, key(NEAR), key(HERE)), "1", "a script that asks for several slots")
    expect(groups[0][0].do("EVAL", "return redis.call('DBSIZE')", 0), 1, "a cluster client's script")
    expect([client.ask("SELECT 1"), client.ask("SET a 1"), client.do("EVAL", PURGE, 0, "*"), client.ask("DBSIZE")],
           ["+OK", "+OK", 1, 0], "a database above 0")
    check(client.do("EVAL", "return redis.call('FLUSHALL')", 0).startswith(ONE_SHARD.format("flushall")),
          "except for FLUSHALL")


def test_undeclared_slot_is_refused_from_the_first_call(client):
    expect(client.do("RPUSH", key(NEAR), "job"), 1, "RPUSH")
    check(client.do("EVAL", FETCH, 1, key(HERE), key(NEAR, "beats"), key(NEAR)).startswith(OTHER_SLOT),
          "although this shard has all its keys")
    expect(client.ask("DBSIZE"), 3, "it has changed nothing")


def test_partial_scripts_are_reported(client, groups):
    with Connection(groups[0][0]) as admin:
        before = int(admin.info("raft_partial_scripts"))
        script = "redis.call('SET', KEYS[1], 2) return redis.call(unpack(ARGV))"
        expect(client.do("EVAL", script, 1, key(HERE), "SET", key(NEAR), 1), "+OK", "another slot after a write")
        check(client.do("EVAL", script, 1, key(HERE), "KEYS", "*").startswith("-INCOMPLETE"), "KEYS after a write")
        check("non local key" in client.do("EVAL", script, 1, key(HERE), "GET", key(THERE)), "another shard's key")
        expect(int(admin.info("raft_partial_scripts")) - before, 2, "both are counted")
    check("was cut short by the keys of other shards" in groups[0][0].log(), "and logged")


def test_rules_cannot_be_turned_off(client):
    check("always yes" in client.ask("CONFIG SET standalone-strict-scripts no"), "CONFIG SET is refused")
    check(client.do("EVAL", PURGE, 1, key(THERE), "*").startswith(ONE_SHARD.format("keys")), "the rules apply")


def test_second_shard_is_refused_while_scripts_would_break():
    with shards.Shards(build.SERVER, [3, 1], ["--cluster-precheck-enforce", "no"], meet=False,
                       standalone=True) as (first, second):
        follower = first.follower()
        with Connection(follower.standalone) as application:
            expect(application.do("EVAL", PURGE, 1, key(HERE), key(HERE, "*")), 1, "a harmless script")
            expect(application.do("EVAL", PURGE, 0, "cache:*"), 1, "KEYS works with one shard")
            expect(application.do("EVAL", FETCH, 1, "app", "app:beats", "app:queue"), None, "and so do other slots")
            check("would_break:2\r\n" in application.ask("RAFT PRECHECK"), "they count without cluster-precheck")
            number = application.info("raft_node_id")
            await_fact(lambda: f"refusing_nodes:{number}\r\n" in first.do("RAFT", "PRECHECK"), "the leader hears of it")
            reply = second.do("CLUSTER", "MEET", *first.leader().address)
            check("(eval:all-shards" in reply and f"On its node {number}," in reply and
                  reply.endswith("CONFIG RESETSTAT"), f"the error: {reply}")
            expect(application.do("EVAL", PURGE, 0, "cache:*"), 1, "the refusal has changed nothing")
            expect(application.ask("CONFIG RESETSTAT"), "+OK", "the remedy")
            await_fact(lambda: second.do("CLUSTER", "MEET", *first.leader().address) == "+OK", "MEET")
            await_fact(lambda: application.do("EVAL", PURGE, 0, "cache:*") != 1, "the script is refused now")


def shard_id(group):
    return group.do("CLUSTER", "MYSHARDID")


def test_after_a_drain():
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as (kept, removed), \
            Connection(kept[0].standalone) as home, Connection(removed[0].standalone) as client:
        expect([home.ask("SET a 1"), home.ask("ACL SETUSER bob on")], ["+OK"] * 2, "a key and a user")
        await_fact(lambda: home.do("CLUSTER", "DRAIN", shard_id(removed)) == "+OK", "DRAIN")
        await_fact(lambda: "was removed" in str(removed.do("SUBSCRIBE", "c")), "the shard knows of its removal")
        check(client.do("EVAL", PURGE, 0, "*").startswith(ONE_SHARD.format("keys")), "a script for all keys")
        for line in ("ACL DELUSER bob", "ACL SETUSER bob off", "CONFIG SET maxmemory-policy allkeys-lru",
                     "FUNCTION FLUSH"):
            check(client.ask(line).startswith("-CLUSTERDOWN this shard was removed"), line)
        expect(client.ask("GET a"), "1", "it still serves the cluster's keys")
        expect(client.ask("CONFIG SET slowlog-max-len 7"), "+OK", "and changes its own settings")

        await_fact(lambda: home.do("EVAL", PURGE, 0, "*") == 1, "the only shard runs the script")
        await_fact(lambda: "refusing_nodes" in home.ask("RAFT PRECHECK"), "which is a finding again")
        reply = removed.do("CLUSTER", "MEET", *kept[0].address)
        check("would break" in reply, f"the shard may not return: {reply}")
        expect(client.ask("CONFIG SET cluster-enabled no"), "+OK", "it may become a server of its own")


def test_while_slots_are_vacant():
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as (kept, lost), \
            Connection(kept[0].standalone) as client:
        lost_id = shard_id(lost)
        lost[0].kill()
        await_fact(lambda: client.do("CLUSTER", "FORGET", lost_id, "FORCE", "VACANT") == "+OK", "FORGET")
        await_fact(lambda: "vacant_ranges" in client.ask("INFO cluster"), "the slots are vacant")
        check(client.do("EVAL", PURGE, 0, "*").startswith(ONE_SHARD.format("keys")), "a script for all keys")
        for line in ("SAVE", "SYNC"):
            check("hamok-backup" in client.ask(line), line)
