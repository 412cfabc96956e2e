"""A subscription applies to the commands that its node receives afterwards, although its client has not waited for
the confirmation (docs/internals/gateway.md). Failures are in tests/unit/shards/test_gateway_ordering.c."""
from functools import partial

import pytest
import redis

from harness import build, nodes, shards
from harness.checks import expect
from harness.waits import PATIENCE_SECONDS

pytestmark = pytest.mark.no_sanitizers

ROUNDS = 4
# A command waits for a fifth of this at most, which a busy machine must not reach.
PATIENT = ["--raft-unsealed-timeout", "60000"]


def in_transaction(client, command, name, text):
    client.pipeline().set(name, 1).execute_command(command, name, text).execute()


def in_script(client, command, name, text):
    client.eval("return redis.call(ARGV[1], KEYS[1], ARGV[2])", 1, name, command, text)


def in_script_without_keys(client, command, name, text):
    client.eval("return redis.call(unpack(ARGV))", 0, command, name, text)


def directly(client, command, name, text):
    client.execute_command(command, name, text)


def check_first_message(client, commands, publish):
    """Like redis-py's subscribe() and ssubscribe(), this sends the commands without reading their replies."""
    with client.pubsub() as subscriber:
        def read():
            return subscriber.parse_response(False, PATIENCE_SECONDS)

        subscriber.ping()  # In place of the handshake of newer versions: the node has accepted the connection.
        read()
        # TCP would keep a long series of small writes in the client's kernel.
        subscriber.connection.send_packed_command(subscriber.connection.pack_commands(commands[:-1]))
        subscriber.execute_command(*commands[-1])
        publish("set")
        expect([read()[0] for _ in commands], [command[0].lower() for command in commands], "the confirmations")
        publish("append")
        expect(read()[-1], "set", f"the first message after {commands[-1]}")


def check_channels(client, name):
    for ways, subscribe, publish in (((directly, in_transaction, in_script), "SSUBSCRIBE", "SPUBLISH"),
                                     ((in_transaction, in_script, in_script_without_keys), "SUBSCRIBE", "PUBLISH")):
        for way in ways:
            channel = name + subscribe + way.__name__
            check_first_message(client, [(subscribe, channel)], partial(way, client, publish, channel))


def check_pipelines(client, name):
    many = [("SSUBSCRIBE", f"other{number}") for number in range(50)]
    for number, earlier in enumerate([many, [("SUBSCRIBE", "other")], [*many[:1], ("SUNSUBSCRIBE", "other0")]]):
        for subscribe, publish in ("SSUBSCRIBE", "SPUBLISH"), ("SUBSCRIBE", "PUBLISH"):
            channel = f"{name}{subscribe}{number}"
            check_first_message(client, [*earlier, (subscribe, channel)], partial(directly, client, publish, channel))


def check_events(client, name):
    commands = [("PSUBSCRIBE", "__keyspace@0__:other*"), ("SUBSCRIBE", f"__keyspace@0__:{name}")]
    check_first_message(client, commands, lambda command: client.execute_command(command, name, 1))


def test_subscriptions_precede_later_commands():
    tags = [shards.tag_in(first + 1, last) for first, last in shards.even_ranges(2)]
    with shards.Shards(build.SERVER, [3, 1], PATIENT, spread=True, standalone=True) as (first, second):
        first.do("CONFIG", "SET", "notify-keyspace-events", "K$")
        for node in nodes.follower(first), second[0]:
            with redis.Redis(*node.standalone, decode_responses=True) as client:
                for number in range(ROUNDS):
                    for check in check_events, check_channels, check_pipelines:
                        check(client, f"{tags[number % 2]}{node.address[1]}.{number}")


@pytest.mark.smoke
def test_a_group_in_cluster_mode_without_other_shards():
    with shards.Shards(build.SERVER, [1], PATIENT, standalone=True) as (group,):
        with redis.Redis(*group[0].standalone, decode_responses=True) as client:
            for number in range(ROUNDS):
                check_channels(client, str(number))
