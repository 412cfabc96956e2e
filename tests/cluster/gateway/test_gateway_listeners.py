"""Sharded channels, keyspace events and CLIENT TRACKING on the standalone port
(docs/internals/gateway.md). Races and failures are in tests/unit/shards/test_gateway_listeners.c."""
import os
import subprocess

import pytest
import redis

from harness import build, packages, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import die_with_parent
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = pytest.mark.no_sanitizers

# A shard that is silent for most of an election timeout invalidates all keys, which a busy machine must not cause.
PATIENT = ["--raft-election-timeout", "30000", "--raft-unsealed-timeout", "60000"]


class Resp3(Connection):
    """Keeps the keys of invalidations, with None for all keys."""

    def __init__(self, address):
        super().__init__(address)
        self.invalid = []
        self.ask("HELLO 3")

    def read(self):
        value = super().read()
        if isinstance(value, str) and value[:1] in ("%", ">") and value[1:].isdigit():
            items = [self.read() for _ in range(int(value[1:]) * (2 if value[0] == "%" else 1))]
            if items[0] != "invalidate":
                return items
            self.invalid += items[1] or [None]
            return self.read()
        return None if value == "_" else value

    def take_invalid(self, last):
        await_fact(lambda: self.ask("PING") and last in self.invalid, f"{last} is invalidated")
        taken, self.invalid = self.invalid, []
        return taken


def sharded(sizes, arguments=()):
    return shards.Shards(build.SERVER, sizes, arguments, spread=True, standalone=True)


def tags(count):
    """One hash tag for each shard."""
    return [shards.tag_in(first + 1, last) for first, last in shards.even_ranges(count)]


def move(source, target, tag):
    shards.migrate(source, target, (shards.key_slot(tag),) * 2)


def library(node):
    return redis.Redis(*node.standalone, decode_responses=True)


@pytest.mark.smoke
def test_sharded_channels():
    a, b = tags(2)
    with sharded([1, 3]) as (first, second), Connection(first[0].standalone) as writer:
        with Connection(first[0].standalone) as plain, Resp3(first[0].standalone) as pushed:
            for client in plain, pushed:
                expect([client.ask(f"SSUBSCRIBE {a} {b}"), client.read()],
                       [["ssubscribe", a, 1], ["ssubscribe", b, 2]], "confirmations")
            expect(writer.ask(f"PUBSUB SHARDNUMSUB {a} {b}"), [a, 2, b, 2], "SHARDNUMSUB")
            check(" ssub=2 " in writer.ask("CLIENT LIST"), "CLIENT LIST")
            expect(writer.ask(f"SPUBLISH {b} 0"), 2, "the receivers")
            for number, disturb in enumerate([second.kill_leader, lambda: move(second, first, b),
                                              lambda: move(first, second, b)], 1):
                disturb()
                writer.ask(f"SPUBLISH {b} {number}")
                await_fact(lambda: writer.ask(f"PUBSUB SHARDNUMSUB {b}") == [b, 2], "the subscriptions follow")
            for client in plain, pushed:
                expect([client.read() for _ in range(4)], [["smessage", b, str(n)] for n in range(4)], "messages")
            expect(plain.ask("RESET"), "+RESET", "RESET")
            await_fact(lambda: writer.ask(f"SPUBLISH {a} x") == 1, "RESET unsubscribes")
            expect([plain.ask("MULTI"), plain.ask("SUNSUBSCRIBE")[:10]], ["+OK", "-CROSSSLOT"], "inside MULTI")


@pytest.mark.parametrize("order", ["connection", "slot"])
def test_own_messages_precede_later_replies(order):
    a, b = tags(2)
    with sharded([1, 1], ["--standalone-pipeline-order", order]) as (first, _), Resp3(first[0].standalone) as client:
        expect([client.ask(f"SSUBSCRIBE {a} {b}"), client.read()],
               [["ssubscribe", a, 1], ["ssubscribe", b, 2]], "confirmations")
        client.socket.sendall(f"SPUBLISH {b} 1\r\nGET {b}\r\nSPUBLISH {a} 2\r\nPING\r\n"
                              f"SPUBLISH {b} 3\r\nRESET\r\n".encode())
        for wanted in (1, ["smessage", b, "1"], None, 1, ["smessage", a, "2"], "+PONG",
                       1, ["smessage", b, "3"], "+RESET"):
            expect(client.read(), wanted, "the next reply or message")


def test_permissions():
    _, b = tags(2)
    with sharded([1, 1]) as (first, _), Connection(first[0].standalone) as client:
        first.do("ACL", "SETUSER", "ann", "on", ">a", "+@all", f"&{b}mine")
        client.ask("AUTH ann a")
        check(client.ask(f"SSUBSCRIBE {b}mine {b}other").startswith("-NOPERM"), "a forbidden channel")
        expect(client.ask(f"SSUBSCRIBE {b}mine"), ["ssubscribe", f"{b}mine", 1], "an allowed one")
        first.do("ACL", "SETUSER", "ann", "resetchannels")
        check(client.ends(), "the subscriber is disconnected")


def test_keyspace_events():
    a, b = tags(2)
    with shards.Shards(build.SERVER, [1, 1], PATIENT, meet=False, standalone=True) as (first, second):
        with library(first[0]) as writer, library(second[0]) as far, writer.pubsub() as early, far.pubsub() as late:
            def received(pubsub, count):
                messages = (pubsub.get_message(timeout=PATIENCE_SECONDS) for _ in range(count))
                return sorted((message["channel"], message["data"]) for message in messages)

            writer.config_set("notify-keyspace-events", "E$x")
            early.psubscribe("*")
            expect(received(early, 1), [("*", 1)], "a subscription before the second shard")
            shards.meet(second, first)
            shards.await_agreement([first, second])
            move(first, second, b)
            late.psubscribe("__keyevent@*")
            late.subscribe("news")
            received(late, 2)

            writer.mset({a: 1, b: 1})
            writer.set(f"{b}short", 1, px=1)
            with Connection(second[0].standalone) as other:
                other.ask("SELECT 1")
                other.ask("SET whole 1")
            expect(writer.pubsub_numsub("news"), [("news", 1)], "NUMSUB covers all shards")
            expect(writer.publish("news", "text"), 2, "PUBLISH covers all shards")
            wanted = sorted([*(("__keyevent@0__:set", key) for key in (a, b, f"{b}short")), ("news", "text"),
                             ("__keyevent@0__:expired", f"{b}short"), ("__keyevent@1__:set", "whole")])
            for pubsub in early, late:
                expect(received(pubsub, len(wanted)), wanted, "events and messages")
            writer.mset({a: 2, b: 2})
            for pubsub in early, late:
                expect([key for _, key in received(pubsub, 2)], sorted([a, b]), "none is repeated")


def test_tracking():
    _, b = tags(2)
    table = [  # options, commands, the keys that are invalidated
        ("", [f"GET {b}1", f"MGET none {b}2"], "12"),
        ("OPTIN", [f"GET {b}1", "CLIENT CACHING YES", f"GET {b}2", f"GET {b}3"], "2"),
        ("OPTIN", ["CLIENT CACHING YES", "MULTI", f"PTTL {b}1", f"GET {b}2", "EXEC", f"GET {b}3"], "12"),
        ("OPTIN", ["MULTI", "CLIENT CACHING YES", f"GET {b}1", "EXEC", f"GET {b}2"], "1"),
        ("OPTOUT", [f"GET {b}1", "CLIENT CACHING NO", f"GET {b}2", f"GET {b}3"], "13"),
        ("", [f"EVAL_RO return(redis.call('get',KEYS[1])) 1 {b}3"], "3"),
        ("NOLOOP", [f"GET {b}1", f"SET {b}1 own", f"GET {b}2"], "2"),
        (f"BCAST PREFIX {b}2 PREFIX {b}end", [], "2"),
    ]
    with sharded([1, 1], PATIENT) as (first, second), Connection(second[0]) as writer:
        for options, commands, wanted in table:
            with Resp3(first[0].standalone) as client:
                expect(client.ask(f"CLIENT TRACKING ON {options}"), "+OK", options)
                for command in *commands, *(["CLIENT CACHING YES"] if options == "OPTIN" else []), f"GET {b}end":
                    client.ask(command)
                for name in "1", "2", "3", "end":
                    writer.ask(f"SET {b}{name} x")
                expect(client.take_invalid(f"{b}end"), [b + name for name in (*wanted, "end")], str(commands))

        with Connection(first[0].standalone) as client, Connection(first[0].standalone) as target:
            identity = target.ask("CLIENT ID")
            target.ask("SUBSCRIBE __redis__:invalidate")
            client.ask(f"CLIENT TRACKING ON REDIRECT {identity}")
            client.ask(f"GET {b}1")
            writer.ask(f"PEXPIRE {b}1 1")
            expect(target.read(), ["message", "__redis__:invalidate", [f"{b}1"]], "REDIRECT in RESP2")
            writer.ask("FLUSHDB")
            expect(target.read(), ["message", "__redis__:invalidate", None], "a flush of another shard")


def test_tracking_of_a_restricted_user():
    a, b = tags(2)
    with sharded([1, 1], PATIENT) as ((first,), (second,)), Connection(second.standalone) as writer:
        def write():
            for command in ("SELECT 1", f"SET {a}cache:other x", "SELECT 0", f"SET {a}secret x", f"SET {b}secret x",
                            f"SET {a}cache:1 x", f"SET {b}cache:1 x"):
                expect(writer.ask(command), "+OK", command)

        expect(writer.ask("ACL SETUSER app on >word +@all &* ~*cache:* %W~* db=0"), "+OK", "the user")
        await_fact(lambda: first.do("AUTH", "app", "word") == "+OK", "the other shard has the user")
        # `second` is not the home of database 1, so it gets that change from the other shard.
        with Resp3(second.standalone) as plain, Resp3(first) as cluster, Resp3(first) as later, \
                Connection(first) as old, Connection(first) as target:
            identity = target.ask("CLIENT ID")
            target.ask("SUBSCRIBE __redis__:invalidate")
            for client, options in (plain, ""), (cluster, f"PREFIX {a}"), (old, f"REDIRECT {identity}"):
                expect([client.ask("AUTH app word"), client.ask(f"CLIENT TRACKING ON BCAST {options}")], ["+OK"] * 2,
                       options)
            expect([later.ask("CLIENT TRACKING ON BCAST"), later.ask("AUTH app word")], ["+OK"] * 2, "a later AUTH")
            write()
            own, both = {f"{a}cache:1"}, {f"{a}cache:1", f"{b}cache:1"}
            await_fact(lambda: plain.ask("PING") and both <= set(plain.invalid), "the keys of both shards")
            expect(set(plain.invalid) - {None}, both, "the standalone port")
            expect(set(cluster.take_invalid(*own)), own, "a prefix")
            expect(set(later.take_invalid(*own)), {None, *own}, "after AUTH")
            expect(target.read(), ["message", "__redis__:invalidate", [*own]], "REDIRECT in RESP2")


@pytest.mark.full
@pytest.mark.libraries
@pytest.mark.parametrize("program", ["ioredis", "redis"])
def test_node_library(program):
    packages.install(build.NPM)
    with sharded([1, 1, 1], PATIENT) as groups:
        def run(script, *arguments):
            command = ["node", os.path.join(build.NPM, script), program, *map(str, arguments)]
            return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False,
                                  timeout=4 * PATIENCE_SECONDS, preexec_fn=die_with_parent).stdout

        groups[0].do("CONFIG", "SET", "notify-keyspace-events", "K$")
        expect(run("listeners.mjs", groups[1][0].standalone[1]), "ok\n", "sharded channels and keyspace events")
        others = [group[0].standalone[1] for group, (first, last) in zip(groups, shards.even_ranges(3))
                  if not first <= shards.key_slot("cached") <= last]
        expect(run("sessions.mjs", *others, "caches"), "ok caches\n", "a cache of a third shard's key")
