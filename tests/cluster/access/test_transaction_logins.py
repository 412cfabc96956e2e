"""AUTH, HELLO and RESET in a transaction that watches keys, or that the standalone port forwards."""
import signal

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.waits import await_fact

TAG = shards.tag_in(9000, 16383)  # of the second shard
OWN, SECRET = TAG + "own", TAG + "secret"
SCRIPT = f"EVAL \"return redis.pcall('set', '{SECRET}', 'stolen').ok or 'denied'\" 1 {OWN}"
USERS = {"app": "~*own +@all", "admin": "~* &* +@all", "off": "~* +@all off"}

# The user of the connection, and the transaction.
TRANSACTIONS = [
    ("admin", ["AUTH app pw", f"SET {OWN} 1", f"SET {SECRET} stolen", "ACL WHOAMI"]),
    ("admin", ["HELLO 2 SETNAME auth AUTH app pw", f"GET {SECRET}"]),
    ("admin", ["AUTH app pw", SCRIPT]),
    ("admin", ["AUTH app pw", f"SORT {TAG}none-own", f"GET {OWN}"]),
    ("admin", [f"GET {SECRET}", "AUTH app pw", f"INCR {OWN}"]),
    ("admin", [f"INCR {OWN}", "AUTH app pw", SCRIPT]),
    ("admin", [f"GET {SECRET}", "AUTH app pw"]),
    ("admin", ["AUTH app pw", "AUTH admin wrong", f"GET {SECRET}"]),
    ("admin", ["AUTH app pw", "AUTH admin pw", f"GET {SECRET}"]),
    ("admin", ["AUTH app pw", "AUTH default any", f"GET {SECRET}"]),
    ("app", ["AUTH admin pw", SCRIPT]),
    ("app", ["AUTH admin wrong", SCRIPT]),
    ("app", ["AUTH admin pw", f"GET {SECRET}"]),
    ("app", ["AUTH any", SCRIPT]),
    *[("admin", [failing, f"SET {SECRET} changed", "ACL WHOAMI"])
      for failing in ("AUTH app wrong", "AUTH nobody pw", "AUTH off pw", "AUTH app pw more", "HELLO 2 AUTH app wrong",
                      "HELLO 4 AUTH app pw", "HELLO 2")],
    ("admin", ["AUTH app pw", "RESET", f"GET {SECRET}"]),
]


def pipeline(client, *lines):
    client.socket.sendall("".join(line + "\r\n" for line in lines).encode())
    return [client.read() for _ in lines]


def prepare(server):
    with Connection(server) as client:
        for name, rules in USERS.items():
            expect(client.ask(f"ACL SETUSER {name} on >pw {rules}"), "+OK", name)


def outcome(server, user, lines, watch=(f"WATCH {OWN}",)):
    """The reply to EXEC, and the user and the keys after it."""
    with Connection(server) as client:
        pipeline(client, f"MSET {OWN} 0 {SECRET} value", f"AUTH {user} pw")
        reply, *rest = pipeline(client, *watch, "MULTI", *lines, "EXEC", "ACL WHOAMI", "AUTH admin pw",
                                f"MGET {OWN} {SECRET}")[-4:]
    if isinstance(reply, list):
        reply = ["HELLO" if isinstance(part, list) and "proto" in part else part for part in reply]
    return reply, rest[0], rest[2]


@pytest.fixture(scope="module")
def redis():
    with nodes.RedisServer() as server:
        prepare(server)
        yield server


@pytest.fixture(scope="module")
def group():
    with nodes.Cluster(build.SERVER, 3) as cluster:
        nodes.avoid_elections(cluster)
        prepare(cluster.leader())
        yield cluster


@pytest.fixture(scope="module")
def gateway():
    with shards.Shards(build.SERVER, [1, 1], ["--enabled-modules", "timeseries"], spread=True,
                       standalone=True) as (first, _):
        prepare(first[0].standalone)
        yield first[0].standalone


@pytest.mark.smoke
def test_watched_like_redis(redis, group):
    only_watched = [("admin", [f"SET {SECRET} changed", "AUTH app pw", f"GET {SECRET}", SCRIPT]),
                    ("admin", ["AUTH app pw", f"SORT {TAG}none-own GET *"]),
                    ("admin", ["ACL DELUSER off", "AUTH off pw", f"GET {SECRET}"])]
    for user, lines in TRANSACTIONS + only_watched:
        expect(outcome(group.follower(), user, lines), outcome(redis, user, lines), f"as {user}: {lines}")


def test_forwarded_like_redis(redis, gateway):
    for user, lines in TRANSACTIONS:
        for watch in ([], [f"WATCH {OWN}"]):
            expect(outcome(gateway, user, lines, watch), outcome(redis, user, lines, watch), f"as {user}: {lines}")


def test_refused_transaction_does_nothing(group, gateway):
    for server, lines in ((gateway, [f"SET {SECRET} changed", "AUTH app pw", f"GET {SECRET}"]),
                          (gateway, [SCRIPT, "AUTH app pw", SCRIPT]),
                          (gateway, [SCRIPT, "AUTH app pw", f"TS.ADD {TAG}series-own 1 1"]),
                          (group.leader(), ["ACL SETUSER new on >pw", "AUTH new pw", f"SET {SECRET} stolen"]),
                          (group.leader(), ["CONFIG SET requirepass new", "AUTH new", f"SET {SECRET} stolen"])):
        reply, *state = outcome(server, "admin", lines)
        check(reply[:10] == "-EXECABORT" and reply.endswith("before MULTI"), f"{lines}: {reply}")
        expect(state, ["admin", ["0", "value"]], "the user and the keys")


def test_unwatched_login_that_needs_a_change_of_the_transaction(group):
    lines = ["ACL SETUSER new on >pw", "AUTH new pw", f"SET {SECRET} stolen"]
    reply, *state = outcome(group.leader(), "admin", lines, [])
    check(reply.startswith("-EXECABORT"), reply)
    expect(state, ["admin", ["0", "value"]], "the user and the keys")
    for lines, user in ((["ACL SETUSER app +get", "AUTH app pw"], "app"),
                        (["ACL SETUSER admin >other", "AUTH admin other"], "admin")):
        reply, *state = outcome(group.leader(), "admin", [*lines, f"INCR {OWN}"], [])
        expect([reply[-1], state[0]], [1, user], f"{lines} runs")


@pytest.mark.parametrize("change, wanted", [("resetkeys", ["+OK", "-NOPERM"]), ("resetpass", ["-WRONGP", None])])
def test_lagging_follower(group, change, wanted):
    with Connection(group.leader()) as admin, Connection(group.follower()) as client:
        expect(admin.ask("ACL SETUSER narrowed reset on >pw ~* +@all"), "+OK", "the user")
        pipeline(client, "WATCH a", "MULTI", "AUTH narrowed pw", "GET a")
        follower = group.follower()
        suspend(follower)
        try:
            expect(admin.ask(f"ACL SETUSER narrowed {change}"), "+OK", "the revocation")
            client.send("EXEC")
        finally:
            follower.process.send_signal(signal.SIGCONT)
        expect([reply and reply[:7] for reply in client.read()], wanted, "EXEC uses the new rules")


@pytest.mark.parametrize("revocation", ["ACL SETUSER app resetpass", "ACL DELUSER app"])
def test_login_that_is_revoked_in_flight_ends_with_its_transaction(revocation):
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as (first, second):
        prepare(first[0].standalone)
        with Connection(first[0].standalone) as client, Connection(first[0].standalone) as admin:
            expect(second.do("CLIENT", "PAUSE", 60000, "WRITE"), "+OK", "the pause")
            pipeline(client, "CLIENT SETNAME late", "MULTI", "AUTH app pw", f"SET {SECRET} stolen", "ACL WHOAMI")
            client.socket.sendall(b"EXEC\r\nPING\r\n")
            await_fact(lambda: any("name=late" in line and "cmd=exec" in line and "multi=-1" in line
                                   for line in admin.ask("CLIENT LIST").splitlines()), "EXEC is in flight")
            admin.send(*revocation.split())
            await_fact(lambda: not any("user app on #" in line for line in first.do("ACL", "LIST")), "the revocation")
            second.do("CLIENT", "UNPAUSE")
            admin.read()
            if "DELUSER" not in revocation:
                check(client.read()[1].startswith("-NOPERM"), "the commands run as the new user")
            check(b"PONG" not in client.file.read(), "the connection is closed")
            expect(admin.do("GET", SECRET), None, "the key")
