"""All shards have the same users, functions and settings (docs/internals/shards.md#the-catalog)."""
import itertools
import threading

import pytest
import redis

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import Replica
from harness.waits import await_fact
from versions import old_releases

pytestmark = [pytest.mark.libraries, pytest.mark.no_sanitizers]

LIBRARY = "#!lua name={name}\nredis.register_function('{name}', function() return {result} end)"


def library(name, result=1):
    return LIBRARY.format(name=name, result=result)


def all_nodes(groups):
    return [node for group in groups for node in group.running()]


def follower(group):
    leader = group.leader()
    return next(node for node in group.running() if node is not leader)


def logs_in(node, *credentials):
    return shards.do(node, "AUTH", *credentials) == "+OK"


def cluster_info(node, field):
    return dict(line.split(":", 1) for line in shards.do(node, "CLUSTER", "INFO").split())[field]


@pytest.mark.smoke
def test_changes_hold_everywhere():
    with shards.Shards(build.SERVER, [1, 3, 1], spread=True) as groups:
        home, other, third = groups
        nodes.avoid_elections(other)
        everyone = all_nodes(groups)
        expect({cluster_info(node, "cluster_catalog") for node in everyone}, {"shared"}, "CLUSTER INFO")
        with Connection(follower(other)) as admin:
            expect(admin.ask("ACL SETUSER ann on >secret ~* +@all -@admin"), "+OK", "SETUSER on a follower")
            check(all(logs_in(node, "ann", "secret") for node in everyone), "the user exists at once")
            expect(admin.do("FUNCTION", "LOAD", library("one")), "one", "FUNCTION LOAD")
            expect({shards.do(node, "FCALL", "one", 0) for node in everyone}, {1}, "the function exists at once")
            expect(admin.ask("CONFIG SET maxmemory-policy allkeys-lru maxclients 777"), "+OK", "a mixed CONFIG SET")
            expect([group.do("CONFIG", "GET", "maxmemory-policy")[1] for group in groups], ["allkeys-lru"] * 3,
                   "the cluster setting is everywhere")
            check(third.do("CONFIG", "GET", "maxclients")[1] != "777", "the node setting is not")
            check(admin.ask("ACL SETUSER ann +nonsense").startswith("-ERR Error in ACL SETUSER"), "the home's error")

        with Connection(third[0]) as idle, Connection(other.leader()) as blocked:
            expect([idle.ask("AUTH ann secret"), blocked.ask("AUTH ann secret")], ["+OK"] * 2, "two logins")
            for command in ("CLUSTER UNIFY", "ACL SETUSER ann +@all", "CONFIG SET lfu-log-factor 1"):
                check(idle.ask(command).startswith("-NOPERM"), f"{command} needs @admin")
            blocked.send("BLPOP", shards.tag_in(*shards.even_ranges(3)[1]), 0)
            await_fact(lambda: "cmd=blpop" in other.do("CLIENT", "LIST"), "a client waits")
            expect(home.do("ACL", "SETUSER", "ann", "-blpop"), "+OK", "a revocation")
            check(str(blocked.read()).startswith("-NOPERM"), "it unblocks the client of another shard")
            expect([group.do("ACL", "DELUSER", "ann") for group in groups], [1] * 3, "DELUSER through each shard")
            check(idle.ends() and blocked.ends(), "its connections end")

        with Connection(third[0]) as client:
            expect([client.ask("ACL SETUSER bob on nopass +@all"), client.ask("AUTH bob x")], ["+OK"] * 2, "a user")
            expect(client.ask("ACL DELUSER bob"), 1, "it gets the reply when it deletes itself")
            check(client.ends(), "and is disconnected")
        with Connection(third[0]) as client:
            client.send("CLIENT", "REPLY", "SKIP")
            client.send("FUNCTION", "FLUSH")
            expect(client.ask("FUNCTION LIST"), [], "a silent change keeps its place")
            expect(client.ask("CONFIG SET requirepass everywhere"), "+OK", "a password")
        check(all(logs_in(node, "everywhere") for node in everyone), "all nodes ask for it")


def test_cluster_client():
    """redis-py sends these to every master, and fails unless all succeed."""
    with shards.Shards(build.SERVER, [1, 1, 1], spread=True) as groups:
        client = redis.RedisCluster(*groups[1][0].address, decode_responses=True)
        expect(list(client.function_load(library("one")).values()), ["one"] * 3, "FUNCTION LOAD")
        expect(list(client.function_load(library("one", 2), replace=True).values()), ["one"] * 3, "with REPLACE")
        expect({client.fcall("one", 1, key) for key in "abc"}, {2}, "FCALL on each shard")
        dump = redis.Redis(*groups[0][0].address).function_dump()
        check(all(client.function_delete("one").values()), "FUNCTION DELETE")
        check(all(client.function_restore(dump).values()), "FUNCTION RESTORE")
        check(str(groups[2].do("FUNCTION", "LOAD", library("one"))).endswith("already exists"), "a real conflict")
        client.close()


def test_redis_replica_follows():
    with shards.Shards(build.SERVER, [1, 1]) as (home, other), Replica(other[0]) as replica:
        await_fact(replica.is_linked, "the replica is linked")
        for result in (1, 2):
            expect(home.do("FUNCTION", "LOAD", "REPLACE", library("one", result)), "one", "a library on the home")
            await_fact(lambda result=result: library("one", result) in str(
                shards.do(replica, "FUNCTION", "LIST", "WITHCODE")).replace("\\n", "\n"), "the replica has it")
        expect(home.do("FUNCTION", "DELETE", "one"), "+OK", "it is deleted")
        await_fact(lambda: shards.do(replica, "FUNCTION", "LIST") == [], "also on the replica")


def test_failovers():
    """Each command adds a selector, so one that ran twice would show."""
    with shards.Shards(build.SERVER, [3, 3], spread=True) as groups:
        home, other = groups
        sent, confirmed, done = [], [], threading.Event()

        def change(node):
            for number in itertools.count():
                if done.wait(0.002):
                    return
                sent.append(f"k{number}")
                if shards.do(node, "ACL", "SETUSER", "ann", f"(~k{number} +get)") == "+OK":
                    confirmed.append(f"k{number}")

        def await_progress():
            wanted = len(confirmed) + 5
            await_fact(lambda: len(confirmed) >= wanted, "changes succeed")

        writer = threading.Thread(target=change, args=(follower(other),), daemon=True)
        writer.start()
        try:
            await_progress()
            home.kill_leader()
            await_progress()
            shards.migrate(home, other, (0, 0))
            await_progress()
        finally:
            done.set()
            writer.join()
        home.restart()
        for group in groups:
            for node in group:
                node.kill()
            group.restart()
        await_fact(lambda: home.do("ACL", "SETUSER", "last") == "+OK", "a change after a restart of everything")
        rules = {str(shards.do(node, "ACL", "GETUSER", "ann")) for node in map(shards.Group.leader, groups)}
        expect(len(rules), 1, "the shards are equal")
        counts = {key: next(iter(rules)).count(f"'~{key}'") for key in sent}
        check(all(counts[key] == 1 for key in confirmed) and max(counts.values()) == 1, f"once each: {counts}")
        check(all(nodes.equal_states(group) for group in groups), "the nodes of each shard are equal")


def test_home_is_down():
    with shards.Shards(build.SERVER, [1, 1], spread=True) as (home, other):
        expect(other.do("ACL", "SETUSER", "ann", "on", ">secret", "+@all"), "+OK", "a user")
        home[0].kill()
        await_fact(lambda: cluster_info(other[0], "cluster_state") == "fail", "the home is unreachable")
        check(other.do("ACL", "DELUSER", "ann").startswith("-CLUSTERDOWN"), "changes are refused")
        check(logs_in(other[0], "ann", "secret"), "logins go on")
        expect(other.do("CONFIG", "SET", "raft-election-timeout", 999), "+OK", "so do the settings of Raft")


def test_other_shard_is_down():
    """A change that gets -INCOMPLETE has been made, so the node must neither undo its own part nor try again."""
    with shards.Shards(build.SERVER, [1, 1]) as ((home,), (other,)):
        expect(shards.do(home, "CONFIG", "SET", "requirepass", "old"), "+OK", "a password")
        other.kill()
        home.kill()
        home.command += ["--requirepass", "new"]
        home.start()
        await_fact(lambda: home.ask("AUTH new") == b"+OK\r\n", "the file's password applies")
        with Connection(home) as admin:
            expect(admin.ask("AUTH new"), "+OK", "a login")
            reply = admin.ask("CONFIG SET maxmemory-policy allkeys-lru maxclients 777")
            check(reply.startswith("-INCOMPLETE"), f"a mixed CONFIG SET: {reply}")
            expect([admin.do("CONFIG", "GET", name)[1] for name in ("maxmemory-policy", "maxclients")],
                   ["allkeys-lru", "777"], "both parts")
        await_fact(lambda: "Configuration edit" in home.log(), "the outcome is logged")
        check("applied to the cluster: requirepass" in home.log(), "the password counts as applied")


def test_forgotten_shard():
    with shards.Shards(build.SERVER, [1, 1]) as (home, other):
        expect(home.do("CLUSTER", "FORGET", other.node_id()), "+OK", "FORGET")
        await_fact(lambda: cluster_info(other[0], "cluster_catalog") == "apart", "it shares nothing any more")
        expect(home.do("ACL", "SETUSER", "ann", "on", ">a"), "+OK", "a change that it misses")
        shards.meet(other, home)
        check(logs_in(other[0], "ann", "a"), "it gets the change when it returns")


@old_releases.MAY_COMPILE
def test_upgrade_and_unify():
    with shards.Shards(old_releases.server(), [1, 1], old_releases.held_at(18), spread=True) as groups:
        first, second = groups
        expect(second.do("ACL", "SETUSER", "bob", "on", ">b"), "+OK", "a user of one shard")
        old_releases.upgrade(*first, *second)
        await_fact(lambda: cluster_info(first[0], "cluster_catalog") == "apart", "they are apart")
        expect(first.do("ACL", "SETUSER", "ann", "on", ">a"), "+OK", "a change")
        check(not logs_in(second[0], "ann", "a") and not logs_in(first[0], "bob", "b"), "each keeps its own")
        with Connection(second[0]) as bob:
            expect(bob.ask("AUTH bob b"), "+OK", "a login")
            await_fact(lambda: second.do("CLUSTER", "UNIFY") == "+OK", "UNIFY")
            check(logs_in(first[0], "bob", "b") and not logs_in(first[0], "ann", "a"), "the second has won")
            check(bob.ask("PING").startswith("-NOPERM"), "its clients stay connected")
        expect({cluster_info(node, "cluster_catalog") for node in all_nodes(groups)}, {"shared"}, "CLUSTER INFO")
