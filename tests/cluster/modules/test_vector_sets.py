"""Vector sets with Hamok's features, and their migration from Redis 8."""
import math
import pathlib

import pytest

from harness import build, nodes, programs, scope, shards
from harness.admin import Admin
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.sentinels import fields
from harness.waits import await_fact
from migration import servers

CALL = "return redis.pcall(unpack(ARGV))"
WRITING_CALL = "redis.call('SET', 'written', 1) " + CALL


def point(number):
    """Up to 300 distinct points on a circle."""
    return "VALUES", 2, math.cos(number / 50), math.sin(number / 50)


def add(client, numbers, key="set"):
    for number in numbers:
        expect(client.do("VADD", key, *point(number), f"e{number}", "NOQUANT", "SETATTR", f'{{"n":{number}}}'), 1,
               f"VADD of {number}")
    return client


def expect_found(client, numbers, key="set"):
    expect([client.do("VSIM", key, *point(number), "COUNT", 1) for number in numbers],
           [[f"e{number}"] for number in numbers], f"the nearest elements in {key}")


def expect_error(reply, part):
    check(str(reply).startswith("-") and part in reply, f"{reply} has {part}")


def transaction(client, *commands):
    client.ask("MULTI")
    for words in commands:
        client.do(*words)
    return client.ask("EXEC")


@pytest.mark.smoke
@pytest.mark.cluster(nodes=3)
def test_leader_kill(cluster):
    leader, follower = nodes.leader(cluster), nodes.follower(cluster)
    writer, reader = Connection(leader), Connection(follower)
    for number in range(60):
        add(writer, [number])
        expect_found(reader, [number])
    expect([writer.ask("SAVE"), writer.ask("VREM set e0")], ["+OK", 1], "a removal after the snapshot")
    leader.kill()
    nodes.await_ok(follower, "SET served yes")
    expect_found(add(reader, range(60, 80)), range(1, 80))
    leader.start()
    nodes.await_ok(leader, "SET served yes")
    expect_found(Connection(leader), range(1, 80))
    expect(leader.do("VSIM", "set", *point(0), "COUNT", 1), ["e1"], "the neighbor of the removed element")
    expect(len(fields(reader.ask("RAFT VERIFY"))["agree"]), 3, "the nodes that agree")


@pytest.mark.cluster(nodes=3)
def test_transactions_and_scripts(cluster):
    client = add(Connection(nodes.follower(cluster)), range(100))
    query = ("VSIM", "set", *point(10.2), "COUNT", 3, "EF", 1, "FILTER", ".n % 30 == 0", "FILTER-EF", 1)
    exact, links = ["e0", "e30", "e60"], ("VLINKS", "set", "e1")
    replies = transaction(client, ("VREM", "set", "e99"), query, links)
    expect(replies[:2], [1, exact], "a transaction that writes")
    expect_error(replies[2], "send it alone")
    expect(client.do("EVAL", WRITING_CALL, 0, *query), exact, "a script that writes")
    expect_error(client.do("EVAL", WRITING_CALL, 0, *links), "send it alone")
    for reply in (client.do(*links), client.do("EVALSHA_RO", client.do("SCRIPT", "LOAD", CALL), 0, *links)):
        check(isinstance(reply, list) and reply[-1], f"VLINKS outside the log: {reply}")
    client.do("EVAL", "return redis.call('VSETATTR', 'set', redis.call('VRANDMEMBER', 'set'), '')", 0)
    expect(len(fields(client.ask("RAFT VERIFY"))["agree"]), 3, "the nodes that agree")
    expect(client.ask("CONFIG SET command-budget 1000000"), "+OK", "a small budget")
    expect(len(transaction(client, query)[0]), 3, "within the budget")
    client.do("VADD", "set", *point(10.2), "long", "NOQUANT", "SETATTR", '{"text":"%s","n":1}' % ("x" * 2000000))
    expect_error(transaction(client, query)[0], "command-budget")


@pytest.mark.cluster(nodes=1)
def test_restricted_users(cluster):
    admin = add(Connection(cluster[0]), [1])
    commands = ("VSIM set ELE e1", "VCARD set", "VADD set VALUES 2 1 1 e1 NOQUANT", "VREM set absent", "VDIM other")
    for rules, wanted in (("~set +@read", [True, True, False, False, False]),
                          ("~set +@all -@write +vrem", [True, True, False, True, False]),
                          ("~set +@all -VSIM", [False, True, True, True, False]),
                          ("%R~set +@all", [True, True, False, False, False])):
        expect(admin.ask(f"ACL SETUSER user reset on nopass {rules}"), "+OK", rules)
        with Connection(cluster[0]) as user:
            user.ask("AUTH user any")
            expect([not str(user.ask(line)).startswith("-NOPERM") for line in commands], wanted, rules)
    expect_error(admin.ask("ACL SETUSER user +@vectorset"), "Unknown command or category")  # as in Redis
    for line in ("vcard", "ACL DRYRUN user vcard"):
        expect(admin.ask(line), "-ERR wrong number of arguments for 'VCARD' command", line)


@pytest.mark.cluster(nodes=1)
def test_generic_commands_and_feeds(cluster):
    client = add(Connection(cluster[0]), range(20))
    expect([client.ask(line) for line in ("EXPIRE set 1000", "COPY set copy", "RENAME set renamed", "VREM copy e0")],
           [1, 1, "+OK", 1], "the generic commands")
    expect_found(add(client, [20], "renamed"), range(21), "renamed")
    expect_found(client, range(1, 20), "copy")
    check(client.ask("VCARD copy") == 19 and client.ask("TTL renamed") > 0, "the copy is separate, and the TTL stays")
    client.ask("PEXPIRE renamed 1")
    await_fact(lambda: client.info("expired_keys") == "1", "the set expires")
    expect(client.ask("VSIM renamed ELE e1"), [], "after the expiry")
    expect(client.ask("RAFT FEED CREATE feed MATCH set MAXLEN 10"), "+OK", "a feed")
    add(client, [1])
    for line in ("VSETATTR set e1 {}", "VREM set absent", "VREM set e1"):
        client.ask(line)
    expect([fields(entry[1])["event"] for entry in client.ask("XRANGE feed - +")], ["vadd", "vsetattr", "vrem", "del"],
           "the events")


def test_moving_slot():
    slot = shards.key_slot("set")
    with shards.Shards(build.SERVER, [1, 1]) as (source, target):
        if shards.is_error(source.do("VCARD", "set"), "-MOVED"):
            source, target = target, source
        client = add(Connection(source[0]), range(50))
        expect(shards.start_migration(source, target, (slot, slot)), "+OK", "the migration")
        count = 50
        while count < 300 and client.do("VADD", "set", *point(count), f"e{count}", "NOQUANT") == 1:
            count += 1
        shards.await_jobs(source)
        shards.await_agreement([source, target])
        expect_error(client.ask("VSIM set ELE e1"), "-MOVED")
        expect(target.do("VCARD", "set"), count, "the acknowledged elements")
        expect_found(Connection(target[0]), range(count))


@pytest.mark.cluster(nodes=1)
def test_backup_and_restore(cluster):
    client, admin = add(Connection(cluster[0]), range(30)), Admin.of(cluster)
    backup = pathlib.Path(scope.directory(), "backup")
    done = admin.run("backup", backup)
    check(done.returncode == 0, done)
    (dump,) = backup.rglob("*.rdb")
    add(client, [30])
    client.ask("CONFIG SET enabled-modules none")
    done = admin.run("restore", dump, "--yes")
    check(done.returncode == 0, done)
    expect([client.ask("CONFIG GET enabled-modules")[1], client.ask("VCARD set"), client.ask("VGETATTR set e7")],
           ["vectorset", 30, '{"n":7}'], "after the restore")
    expect_found(client, range(30))
    with servers.running(build.SERVER, {"dump.rdb": dump}) as (node,):
        expect_found(Connection(node), range(30))


# --- a real Redis 8 ------------------------------------------------------------------------------

def write_all_forms(client, prefix):
    for kind, before, after in (("q8", (), ("CAS",)), ("bin", (), ("BIN", "M", 8)), ("f32", (), ("NOQUANT", "EF", 50)),
                                ("reduced", ("REDUCE", 3), ())):
        key = prefix + kind
        for number in range(50):  # Redis replicates a replacement only after VREM.
            name, values = number % 40, [math.sin(number * 7 + at * at) for at in range(6)]
            transaction(client, ("VREM", key, name),
                        ("VADD", key, *before, "VALUES", 6, *values, name, *after, "SETATTR", f'{{"n":{number}}}'))
        transaction(client, ("VREM", key, 1), ("VSETATTR", key, 2, ""), ("VSETATTR", key, 3, '{"n":"x"}'))
        client.do("EVAL", CALL, 0, "VADD", key, *before, "VALUES", 6, *range(6), "scripted", *after)
    add(client, [1], "gone").ask("VREM gone e1")


def expect_same_sets(redis, hamok):
    keys = sorted(redis.ask("KEYS *"))
    expect(sorted(hamok.ask("KEYS *")), keys, "the keys")
    for key in keys:
        names = redis.ask(f"VRANGE {key} - +")
        expect([hamok.ask(f"VRANGE {key} - +"), len(names)], [names, 40], f"the elements of {key}")
        for name in names:
            expect(hamok.do("VGETATTR", key, name), redis.do("VGETATTR", key, name), f"the attributes of {name}")
            ours, theirs = ([float(value) for value in each.do("VEMB", key, name)] for each in (hamok, redis))
            assert ours == pytest.approx(theirs, abs=1e-5), (key, name)


@programs.with_reference("redis_8")
def test_following_redis(reference):
    with RedisServer("repl-diskless-sync-delay 0", program=reference) as source, Connection(source) as redis:
        write_all_forms(redis, "synced:")
        with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as hamok:
            done = Admin.of([node]).run("follow", "redis://{}:{}".format(*source.address))
            check(done.returncode == 0, done)
            write_all_forms(redis, "streamed:")
            await_fact(lambda: redis.ask("WAIT 1 100") == 1, "the node has caught up")
            expect_same_sets(redis, hamok)
            expect(hamok.ask("CONFIG GET enabled-modules")[1], "vectorset", "the modules")


@programs.with_reference("redis_8")
def test_append_only_file_of_redis(reference):
    with RedisServer("appendonly yes", "appendfsync always", program=reference) as source, Connection(source) as redis:
        write_all_forms(redis, "base:")
        redis.ask("BGREWRITEAOF")
        await_fact(lambda: redis.info("aof_rewrite_in_progress") == "0", "the rewrite ends")
        write_all_forms(redis, "logged:")
        files = {"appendonlydir": pathlib.Path(source.directory, "appendonlydir")}
        with servers.running(build.SERVER, files) as (node,):
            expect_same_sets(redis, Connection(node))
