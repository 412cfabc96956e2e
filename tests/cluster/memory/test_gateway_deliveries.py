"""Large replies through the standalone port arrive if the nodes have the room. Otherwise no element is lost."""
import concurrent.futures
import contextlib
import signal

import pytest

from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection
from harness.memory_limits import exhaust, fill, limited_shards, pipeline
from harness.process import suspend
from harness.waits import await_fact

pytestmark = [pytest.mark.no_sanitizers]

NODE_MB = 256
# How the element is stored, and the commands that return it
FORMS = {
    "get": ("SET {a}", "GET {a}"),
    "getdel": ("SET {a}", "GETDEL {a}"),
    "reads_behind_a_write": ("SET {a}", "INCR {a}n; GET {a}; GET {a}"),
    "lpop": ("RPUSH {a}", "LPOP {a}"),
    "blpop": ("RPUSH {a}", "BLPOP {a} 0"),
    "blmpop": ("RPUSH {a}", "BLMPOP 0 1 {a} RIGHT COUNT 2"),
    "blmove": ("RPUSH {a}", "BLMOVE {a} {a}taken LEFT LEFT 0"),
    "bzpopmin": ("ZADD {a} 1", "BZPOPMIN {a} 0"),
    "transaction": ("RPUSH {a}", "MULTI; LRANGE {a} 0 -1; DEL {a}; EXEC"),
    "script": ("RPUSH {a}", "EVAL return(redis.call('LPOP',KEYS[1])) 1 {a}"),
    "reading_script": ("RPUSH {a}", "EVAL return(redis.call('LINDEX',KEYS[1],0)) 1 {a}"),
}


def commands_of(text):
    return [line.split() for line in text.split(";")]


def large_parts(reply):
    """The sizes of its elements, or its errors."""
    if isinstance(reply, list):
        return [part for element in reply for part in large_parts(element)]
    text = str(reply)
    return [text] if text.startswith("-") else [len(text)] if len(text) > 1000 else []


def store(owner, command, size):
    with Connection(owner.leader()) as client:
        await_fact(lambda: "OOM" not in str(client.do(*command.split(), b"v" * size)), "the element is stored")


def await_blocked(node, count):
    with Connection(node) as client:
        await_fact(lambda: int(client.info("blocked_clients")) == count, f"{count} clients are blocked")


def try_form(owner, entry, form, size):
    storing, reading = FORMS[form]
    owner.do("DEL", "{a}", "{a}taken")
    store(owner, storing, size)
    with Connection(entry.standalone) as client:
        expect(large_parts(pipeline(client, commands_of(reading))), [size] * max(reading.count("GET"), 1), form)


def try_waiting_worker(owner, entry, size):
    owner.do("DEL", "{a}", "{a}taken")
    with Connection(entry.standalone) as worker:
        worker.send("BLPOP", "{a}", 0)
        await_blocked(entry, 1)
        store(owner, "RPUSH {a}", size)
        expect(large_parts(worker.read()), [size], "a worker that has waited")


@pytest.mark.smoke
def test_usual_forms():
    with limited_shards([NODE_MB], [NODE_MB]) as ((gateway,), owner):
        try_waiting_worker(owner, gateway, 20 * MB)
        try_form(owner, gateway, "blpop", 20 * MB)
        try_form(owner, gateway, "get", 30 * MB)


def entry_of(other, owner, place):
    return other[0] if place == "other_shard" else getattr(owner, place)()


@pytest.mark.long
@pytest.mark.parametrize("place", ["other_shard", "leader", "follower"])
def test_every_form(place):
    with limited_shards([NODE_MB], [NODE_MB] * 3) as (other, owner):
        for form in FORMS:
            try_form(owner, entry_of(other, owner, place), form, 26 * MB)
        try_waiting_worker(owner, entry_of(other, owner, place), 26 * MB)


@pytest.mark.long
@pytest.mark.parametrize("place", ["other_shard", "leader", "follower"])
@pytest.mark.parametrize("form", ["get", "lpop", "blpop", "script"])
@pytest.mark.sampled
def test_many_replies_at_once(form, place):
    """Together they need more memory than the nodes have."""
    count, size = 5, 16 * MB
    storing, reading = FORMS[form]

    def store_all():
        for _ in range(1 if form == "get" else count):
            store(owner, storing, size)

    def take(times):
        with Connection(entry_of(other, owner, place).standalone) as client:
            return large_parts(pipeline(client, commands_of(reading) * times))

    with limited_shards([NODE_MB], [NODE_MB] * 3) as (other, owner):
        store_all()
        with concurrent.futures.ThreadPoolExecutor(count) as pool:
            expect(list(pool.map(take, [1] * count)), [[size]] * count, "several clients")
        store_all()
        expect(take(count), [size] * count, "a pipeline")


@pytest.mark.long
@pytest.mark.parametrize("pop", ["LPOP {a}", "BLPOP {a} 0"])
def test_workers_that_fill_their_gateway(pop):
    """They read nothing until each has its reply. The queue's shard has far more memory."""
    count, size = 16, 8 * MB
    with limited_shards([128], [1024]) as ((gateway,), owner), contextlib.ExitStack() as stack:
        for _ in range(count):
            store(owner, "RPUSH {a}", size)
        workers = [stack.enter_context(Connection(gateway.standalone)) for _ in range(count)]
        for worker in workers:
            worker.send(*pop.split())
        for worker in workers:
            worker.file.peek(1)
        replies = [part for worker in workers for part in large_parts(worker.read())]
        check(all(reply == size or "OOM" in reply for reply in replies), f"the replies: {replies}")
        check(replies.count(size) > 0, "some workers get a job")
        expect(replies.count(size) + owner.do("LLEN", "{a}"), count, "the jobs")


@pytest.mark.long
def test_blocked_workers_that_read_nothing_hold_up_nobody():
    """Their jobs become ready faster than the gateway can report its memory."""
    count, size = 16, 8 * MB
    with limited_shards([128], [2048]) as ((gateway,), owner), contextlib.ExitStack() as stack:
        for _ in range(count):
            store(owner, "RPUSH {a}staged", size)
        workers = [stack.enter_context(Connection(gateway.standalone)) for _ in range(count)]
        for worker in workers:
            worker.send("BLPOP", "{a}", 0)
        await_blocked(gateway, count)
        with Connection(owner[0]) as producer:
            for _ in range(count):
                producer.ask("EVAL redis.call('LMOVE',KEYS[1],KEYS[2],'LEFT','RIGHT') 2 {a}staged {a}")
        with Connection(gateway.standalone) as bystander:
            expect(bystander.ask("INCR {a}n"), 1, "another client")
        replies = [part for worker in workers for part in large_parts(worker.read())]
        check(all(reply == size or "OOM" in reply for reply in replies), f"the replies: {replies}")
        expect(replies.count(size) + owner.do("LLEN", "{a}"), count, "the jobs")


@pytest.mark.long
def test_readers_that_fill_their_gateway():
    """Some may be evicted, but the node survives."""
    with limited_shards([128], [1024]) as ((gateway,), owner), contextlib.ExitStack() as stack:
        store(owner, "SET {a}", 15 * MB)
        readers = [stack.enter_context(Connection(gateway.standalone)) for _ in range(16)]
        for reader in readers:
            reader.send("GET", "{a}")
        for reader in readers:
            with contextlib.suppress(ConnectionError):
                reader.file.peek(1)
        expect(gateway.ask("PING")[:5], b"+PONG", "the node")


@pytest.mark.long
def test_full_gateway_gets_results_that_have_piled_up():
    count, size = 24, 1500_000
    with limited_shards([128], [1024]) as ((gateway,), owner), contextlib.ExitStack() as stack:
        fill(Connection(gateway), lambda _: ["RPUSH", "{b}ballast", b"b" * 60000], 20)
        workers = [stack.enter_context(Connection(gateway.standalone)) for _ in range(count)]
        for worker in workers:
            worker.send("BLPOP", "{a}", 0)
        await_blocked(gateway, count)
        with Connection(owner[0]) as producer:
            suspend(gateway)
            try:
                for _ in range(count):
                    producer.do("RPUSH", "{a}", b"v" * size)
            finally:
                gateway.process.send_signal(signal.SIGCONT)
        with concurrent.futures.ThreadPoolExecutor(count) as pool:
            replies = [large_parts(reply)[0] for reply in pool.map(Connection.read, workers)]
        check(all(reply == size or "OOM" in reply for reply in replies), f"the replies: {replies}")
        expect(replies.count(size) + owner.do("LLEN", "{a}"), count, "the jobs")


@pytest.mark.long
def test_request_that_its_shard_cannot_read():
    with limited_shards([1024], [64]) as ((gateway,), _), Connection(gateway.standalone) as client:
        replies = pipeline(client, [["INCR", "{a}n"], ["SET", "{a}", b"v" * 70 * MB], ["INCR", "{a}n"]])
        expect([replies[0], replies[1][:4], replies[2]], [1, "-OOM", 2], "only that command fails")


@pytest.mark.full
def test_full_gateway_does_not_decide_for_another():
    with limited_shards([64], [NODE_MB]) as ((full,), owner), Connection(full.standalone) as bystander:
        fill(Connection(full), lambda _: ["RPUSH", "{b}ballast", b"b" * 60000], 20)
        expect(bystander.ask("INCR {a}n"), 1, "the full node uses the shard")
        try_waiting_worker(owner, owner[0], 15 * MB)


@pytest.mark.long
@pytest.mark.parametrize("place", ["other_shard", "leader", "follower"])
def test_full_shard(place):
    """It delivers a twenty-fifth of its memory, and refuses a reply that would not fit."""
    size = NODE_MB * MB // 25
    with limited_shards([NODE_MB], [NODE_MB] * 3) as (other, owner):
        for _ in range(6):
            store(owner, "RPUSH {a}", size)
        with Connection(entry_of(other, owner, place).standalone) as client, Connection(owner.leader()) as producer:
            for line in "LINDEX {a} 0", "LPOP {a}", "BLPOP {a} 0":
                fill(producer, lambda _: ["RPUSH", "{a}ballast", b"b" * 60000], 20)
                expect(large_parts(client.ask(line))[:1], [size], line)
            for line in "LPOP {a} 9", "BLMPOP 0 1 {a} LEFT COUNT 9":
                check("OOM" in client.ask(line), f"{line} is refused")
            expect(client.ask("LLEN {a}"), 4, "the other jobs")


@pytest.mark.long
@pytest.mark.parametrize("pop", ["LPOP {a}", "BLPOP {a} 0"])
def test_gateway_that_fills_while_its_pop_is_in_flight(pop):
    size = 20 * MB
    with limited_shards([NODE_MB], [1024]) as ((gateway,), owner), Connection(gateway.standalone) as worker:
        store(owner, "RPUSH {a}", size)
        expect(worker.ask("INCR {a}n"), 1, "the gateway has an origin")
        suspend(owner[0])
        try:
            worker.send(*pop.split())
            with Connection(gateway) as client:
                fill(client, lambda _: ["RPUSH", "{b}ballast", b"b" * 60000], 20)
                exhaust(client, "{b}ballast")
        finally:
            owner[0].process.send_signal(signal.SIGCONT)
        (reply,) = large_parts(worker.read())
        check(reply == size or "OOM" in reply, f"the reply: {reply}")
        expect(owner.do("LLEN", "{a}"), 0 if reply == size else 1, "the job")
