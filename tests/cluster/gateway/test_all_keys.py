"""SCAN, KEYS, FLUSHALL and scripts on the standalone port of three shards, while slots move and a leader dies.
tests/unit/shards/test_all_keys.c covers the replies, and each moment of a step."""
import contextlib
import itertools
import threading

import pytest

from harness import build, shards
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.replicas import Replica, check_same_data
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

MOVING = shards.even_ranges(3)[1]
TAGS = [shards.tag_in(*slots) for slots in shards.even_ranges(3)]
KEYS = [f"key{number}" for number in range(600)] + [f"{TAGS[1]}{number}" for number in range(400)]
SCRIPT = "return redis.call('incr', KEYS[1])"


@pytest.fixture
def groups():
    with shards.Shards(build.SERVER, [1, 3, 1], spread=True, standalone=True) as started:
        yield started


@pytest.fixture
def clients(groups):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(Connection(group[0].standalone)) for group in groups]


def fill(client):
    expect(client.do("FLUSHDB"), "+OK", "FLUSHDB")
    expect(client.do("MSET", *itertools.chain(*((key, 1) for key in KEYS))), "+OK", "MSET")


@contextlib.contextmanager
def moving(source, target):
    """Moves slots away and back until the block ends. Yields a function that is false after the first return."""
    done, jobs = threading.Event(), []

    def move():
        while not done.is_set():
            jobs.append(shards.migrate(source, target, MOVING))
            jobs.append(shards.migrate(target, source, MOVING))

    thread = threading.Thread(target=move)
    thread.start()
    try:
        yield lambda: len(jobs) < 2 and thread.is_alive()
    finally:
        done.set()
        thread.join()
    check(len(jobs) >= 2 and len(jobs) % 2 == 0, "all jobs have succeeded")


def scan(clients, between=lambda cursor: None):
    """Each call goes to the next client, and the cursor passes through a double."""
    cursor, keys = 0, set()
    for client in itertools.cycle(clients):
        cursor, found = client.do("SCAN", cursor, "COUNT", 50)
        cursor = int(float(cursor))
        keys.update(found)
        if cursor == 0:
            break
        between(cursor)
    return keys


def is_within_large_slot(cursor):
    return cursor >> 39 == shards.key_slot(TAGS[1]) and cursor % (1 << 22) != 0


@pytest.mark.smoke
def test_walks(groups, clients):
    fill(clients[0])
    with moving(groups[1], groups[2]) as is_moving:
        while True:
            expect(set(KEYS) ^ scan(clients), set(), "SCAN while slots move")
            expect(sorted(clients[1].do("KEYS", "*")), sorted(KEYS), "KEYS while slots move")
            expect(clients[2].do("DBSIZE"), len(KEYS), "DBSIZE while slots move")
            check(clients[0].do("RANDOMKEY") in KEYS, "RANDOMKEY while slots move")
            if not is_moving():
                break


def test_scan_through_failover(groups, clients):
    def kill(cursor):
        if is_within_large_slot(cursor) and len(groups[1].running()) == len(groups[1]):
            groups[1].kill_leader()
            groups[1].leader()

    fill(clients[0])
    expect(set(KEYS) ^ scan([clients[0], clients[2]], kill), set(), "SCAN while a leader changes")
    check(len(groups[1].running()) < len(groups[1]), "the leader has died within a slot")


def test_flushes(groups, clients):
    for client, (source, target) in zip(clients, (groups[1:], groups[:0:-1])):
        fill(client)
        expect(shards.start_migration(source, target, MOVING), "+OK", "MIGRATESLOTS")
        expect(client.do("FLUSHALL"), "+OK", "FLUSHALL while slots move")
        expect(client.do("SET", TAGS[1] + "new", 1), "+OK", "a write after it")
        expect({job["state"] for job in shards.await_jobs(source)}, {"success"}, "the job has continued")
        expect(client.do("KEYS", "*"), [TAGS[1] + "new"], "only the later write is left")
    with Replica(groups[2][0]) as replica:
        await_fact(replica.is_linked, "a Redis replica is linked")
        fill(clients[0])
        expect(clients[0].do("FLUSHDB"), "+OK", "FLUSHDB")
        check_same_data(groups[2][0], replica, "after a flush through another shard")
    fill(clients[0])
    expect(groups[2].do("FLUSHALL"), "+OK", "FLUSHALL on the cluster port")
    check(0 < clients[0].do("DBSIZE") < len(KEYS), "it flushes one shard")


def test_other_databases(clients):
    client = clients[2]
    for db, flush, left in ((1, "FLUSHDB", [len(KEYS), 0]), (0, "FLUSHDB", [0, 1]), (2, "FLUSHALL", [0, 0])):
        fill(clients[0])
        client.do("SELECT", 1)
        client.do("SET", "other", 1)
        client.do("SELECT", db)
        expect(client.do(flush), "+OK", f"{flush} in database {db}")
        client.do("SELECT", 1)
        expect([clients[1].do("DBSIZE"), client.do("DBSIZE")], left, f"keys after {flush} in database {db}")
    client.do("MULTI")
    expect(client.do("KEYS", "*"), "+QUEUED", "KEYS in a transaction of database 1")
    check(shards.is_error(client.do("FLUSHALL"), "-CROSSSLOT"), "FLUSHALL in a transaction of database 1")
    client.do("DISCARD")
    client.do("SELECT", 0)


def test_permissions(clients):
    commands = {"scan": ["0"], "keys": ["*"], "dbsize": [], "randomkey": [], "flushdb": [], "flushall": []}
    for allowed in commands:
        expect(clients[0].do("ACL", "SETUSER", "ann", "reset", "on", ">pw", "+" + allowed), "+OK", "ACL SETUSER")
        expect(clients[1].do("AUTH", "ann", "pw"), "+OK", "AUTH")
        for name, arguments in commands.items():
            reply = clients[1].do(name, *arguments)
            is_refused = shards.is_error(reply, "-NOPERM") and f"'{name}'" in reply
            check(not shards.is_error(reply) if name == allowed else is_refused, f"+{allowed}, {name}: {reply}")
    sha = clients[0].do("SCRIPT", "LOAD", SCRIPT)
    clients[0].do("SCRIPT", "FLUSH")
    clients[0].do("EVAL", SCRIPT, 1, TAGS[0] + "n")
    clients[0].do("ACL", "SETUSER", "ann", "~*", "+evalsha", "+incr")
    expect(clients[1].do("EVALSHA", sha, 1, TAGS[2] + "n"), 1, "EVALSHA needs no permission to copy its script")
    expect(clients[1].do("AUTH", "default", ""), "+OK", "AUTH")


def test_script_pipeline(clients):
    client = clients[2]
    sha = client.do("SCRIPT", "LOAD", SCRIPT)
    for order in ("slot", "connection"):
        client.do("CONFIG", "SET", "standalone-pipeline-order", order)
        expect([client.do("SCRIPT", "FLUSH"), client.do("FLUSHALL")], ["+OK", "+OK"], "flushing")
        later = [request(*words, tag) for tag in TAGS * 3 for words in (["EVALSHA", sha, 1], ["INCR"])]
        client.socket.sendall(request("EVAL", SCRIPT, 1, TAGS[2] + "first") + b"".join(later))
        expect([client.read() for _ in range(19)], [1] + [1, 2] * 3 + [3, 4] * 3 + [5, 6] * 3,
               f"EVAL, then EVALSHA on other shards, in the order of the {order}")


def test_output_limit(groups, clients):
    for tag in TAGS:
        clients[0].do("SET", tag + "x" * 100_000, 1)
    expect(clients[0].do("CONFIG", "SET", "client-output-buffer-limit", "normal 150000 0 0"), "+OK", "CONFIG SET")
    with contextlib.closing(Connection(groups[0][0].standalone)) as client:
        try:
            check(False, f"KEYS beyond the output limit: {len(client.do('KEYS', '*'))} keys")
        except ConnectionError:
            check(True, "KEYS beyond the output limit ends the connection")
    clients[0].do("CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0")
