"""What clients hold on a node that is short of memory: connections, blocked commands, replies and log entries."""
import contextlib
import os

import pytest

from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection
from harness.memory_limits import fill, is_refusal, limited, pipeline, restart
from harness.waits import await_fact

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers]


def fill_strings(client):
    fill(client, lambda _: ["SET", os.urandom(8), "v" * 10000], 50)


@pytest.mark.long
def test_blocked_clients_of_a_larger_node():
    """Every node holds them, but only their own node counts them among its clients."""
    with limited("rlimit", [512, 64, 64]) as members, contextlib.ExitStack() as stack:
        operator = Connection(members[0])
        for number in range(200):
            client = stack.enter_context(Connection(members[0]))
            client.send("BLPOP", *(f"queue:{number}:{key}" for key in range(5000)), 0)
            await_fact(lambda number=number: int(operator.info("blocked_clients")) > number or
                       "errorstat_OOM" in operator.ask("INFO errorstats"), "BLPOP blocks or is refused")
            if int(operator.info("blocked_clients")) == number:
                break
        check(number < 199 and is_refusal(client.read()), f"client {number} is refused")
        restart(members)


@pytest.mark.long
@pytest.mark.parametrize("add, pop, count", [
    ("RPUSH key", "LPOP key", "LLEN key"), ("RPUSH key", "BLPOP key 0", "LLEN key"),
    ("ZADD key 1", "BZPOPMIN key 0", "ZCARD key"), ("SADD key", "SPOP key", "SCARD key"),
    ("SET key", "GETDEL key", "EXISTS key")], ids=lambda line: line.split()[0])
def test_popped_element_is_not_lost(add, pop, count):
    with limited("rlimit", [128]) as (node,):
        client = Connection(node)
        for size in 3 * MB, 24 * MB:
            client.ask("FLUSHALL")
            await_fact(lambda size=size: client.do(*add.split(), b"v" * size) in (1, "+OK"), "the element is added")
            fill_strings(client)
            reply = client.ask(pop)
            check(len(str(reply)) >= size, f"{size} bytes: {str(reply)[:200]}")
            expect(client.ask(count), 0, "the key")


def test_idle_connections_lock_nobody_out():
    with limited("rlimit", [64]) as (node,), contextlib.ExitStack() as stack:
        for _ in range(900):
            expect(stack.enter_context(Connection(node)).ask("PING"), "+PONG", "an idle connection")
        fill_strings(Connection(node))
        client = Connection(node)
        expect(pipeline(client, [["DEL", "none"], ["PING"]]), [0, "+PONG"], "a new client is served")
        expect(client.info("evicted_clients"), "0", "no client is evicted")


def test_long_names_in_logs():
    with limited("rlimit", [64], "--slowlog-log-slower-than", "0") as (node,):
        client = Connection(node)
        expect(client.do("CLIENT", "SETNAME", "n" * (MB // 2)), "+OK", "a long name")
        for number in range(128):
            check("WRONGPASS" in client.do("AUTH", f"{number}{'u' * (MB // 2)}", "password"), "AUTH fails")
            client.ask("PING")
        expect(pipeline(client, [["SLOWLOG", "LEN"], ["SET", "key", 1]]), [128, "+OK"], "the logs leave room for data")
