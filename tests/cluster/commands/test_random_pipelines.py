"""Sends random pipelines to Debian's redis-server, to a leader and to a follower, and compares the
replies, the pushes and the resulting data. The pipelines mix reads, writes and blocking commands with
everything that changes a connection's state, for users with different permissions.

On shards, they go to the standalone port of three shards whose slots keep moving. In database 0
they leave out what that port refuses. Otherwise, they run in the databases 1 and 2 instead of 0 and 1.
Each pipeline is generated from its own seed. One that fails is shrunk, and printed with its seed.
With HAMOK_SEED set to that seed, test_fresh_seeds begins with that pipeline."""
import contextlib
import functools
import itertools
import random
import re
import select
import socket
import time

import pytest

from harness import balancer, build, nodes, seeds, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.waits import PATIENCE_SECONDS

pytestmark = pytest.mark.redis_7_0

LONG_SECONDS = 25
ATTEMPTS = 10  # of a pipeline whose replies a moving slot may change
DATABASES = (0, 1)
USERS = {
    "admin": "~* &* +@all",
    "app": "~app:* &app:* +@all -@admin",
    "reader": "%R~* &* +@read +@connection +@transaction +@pubsub +eval +acl|whoami",
    "narrow": "~app:* +set +get",
    "split": "~app:* +@write +@connection +@transaction (~secret* +@read)",
    "changing": "~* &* +@all",  # The pipelines change this user.
}

# --- generating -----------------------------------------------------------------------------------

# A word in braces is replaced by one of these.
WORDS = {
    "string": ("app:s", "secret"),
    "list": ("app:l", "secret:l"),
    "hash": ("app:h", "secret:h"),
    "stream": ("app:x", "secret:x"),
    "channel": ("app:c", "private"),
    "value": ("1", "2", "3"),
    "db": ("0", "1", "99"),
    "user": ("default", *USERS),
    "switch": ("on", "off"),
    "protocol": ("2", "3", "3"),
    "rule": ("-get", "-set", "-ping", "-select", "-multi", "-client", "resetkeys", "+@all", "~*"),
}
READS = ("GET {string}", "MGET {string} {string}", "EXISTS {list}", "HGETALL {hash}", "KEYS secre?",
         "LRANGE {list} 0 -1", "GET app:missing", "XLEN {stream}", "PUBSUB NUMSUB {channel}",
         "EVAL_RO return{redis.pcall('get','{string}')} 0", "EVAL return(redis.call('get',KEYS[1])) 1 {string}")
WRITES = ("SET {string} {value}", "INCR {string}", "DEL {string}", "RPUSH {list} {value}",
          "LPOP {list}", "HSET {hash} f {value}", "HINCRBY {hash} f x", "SET {string} {value} GET",
          "EVAL return{redis.pcall('incr','{string}')} 0")
BLOCKING = ("BLPOP {list} 0.002", "BLMOVE {list} {list} LEFT RIGHT 0.002",
            "XREAD BLOCK 1 STREAMS {stream} $", "XREAD BLOCK 1 STREAMS {stream} 0")
OBSERVERS = ("PING", "ECHO {value}", "ACL WHOAMI", "CLIENT INFO", "CLIENT GETNAME",
             "CLIENT TRACKINGINFO", "CONFIG GET slowlog-max-len", "NOSUCHCOMMAND", "GET")
CHANGES = ("SELECT {db}", "SELECT {db}", "HELLO {protocol}", "CLIENT SETNAME n{value}",
           "CLIENT NO-EVICT {switch}", "CLIENT TRACKING {switch}", "CLIENT TRACKING on OPTIN",
           "CLIENT TRACKING on OPTOUT", "CLIENT TRACKING on NOLOOP", "CLIENT CACHING yes",
           "CLIENT CACHING no", "CONFIG SET slowlog-max-len {value}", "UNWATCH", "READONLY",
           "ACL SETUSER changing {rule}")
LOGINS = ("AUTH {user} pw", "AUTH {user} pw", "AUTH {user} wrong", "HELLO {protocol} AUTH {user} pw")
SUBSCRIPTIONS = ("SUBSCRIBE {channel}", "UNSUBSCRIBE {channel}", "PSUBSCRIBE app:*",
                 "PUNSUBSCRIBE app:*")
# Inside EXEC's reply, Redis 7.0 omits or inserts elements for these, or they would not block.
UNQUEUED = ("PUBLISH {channel} {value}", "PUBLISH {channel} {value}", "SSUBSCRIBE {channel}",
            "SUNSUBSCRIBE {channel}", "SPUBLISH {channel} {value}", "CLIENT REPLY OFF",
            "CLIENT REPLY ON", "CLIENT REPLY ON", "CLIENT REPLY SKIP", "WATCH {string}",
            "WATCH {string}", "BLPOP app:gate 0")
ENDINGS = ("QUIT", "ACL DELUSER changing", "CLIENT KILL USER changing SKIPME no")

# The hash tags of the keys on several shards.
TAGS = {"app:s": "{a}", "secret:l": "{a}", "app:h": "{a}", "secret": "{b}", "app:l": "{b}", "secret:x": "{b}",
        "secret:h": "{c}", "app:x": "{c}", "app:missing": "{c}", "app:gate": "{d}"}
KEY = r"\b(?:%s)\b(?!:)" % "|".join(TAGS)

QUEUED = {READS: 5, WRITES: 5, BLOCKING: 1, OBSERVERS: 3, CHANGES: 4, LOGINS: 1, SUBSCRIPTIONS: 1}
ANYWHERE = {**QUEUED, UNQUEUED: 4, ("RESET",): 1, ENDINGS: 0.2}


def fill(chance, template):
    return re.sub(r"\{(\w+)\}", lambda match: chance.choice(WORDS[match[1]]), template)


def draw(chance, weights):
    return fill(chance, chance.choice(chance.choices(list(weights), list(weights.values()))[0]))


def is_known_difference(before, line):
    """Whether Hamok and Redis may differ on this command."""
    text = "\n".join(before) + "\n"
    transaction = re.search(r"^MULTI\n(?![\s\S]*^(EXEC|DISCARD|RESET)$)([\s\S]*)", text, re.M)
    # Redis also invalidates the keys that were read before tracking last ended.
    if line.startswith("CLIENT TRACKING on") and re.search(
            r"TRACKING on[\s\S]*(TRACKING off|RESET)", text):
        return True
    since_reset = text.rpartition("RESET")[2]
    if line in ENDINGS:  # Redis 7.0 does not close the connection unless it has a reply to send.
        return "REPLY OFF" in since_reset or "REPLY SKIP" in since_reset
    if line.startswith("WATCH"):  # If it is refused, the next EXEC returns nil.
        return "SUBSCRIBE" in since_reset or " pw" not in since_reset
    if transaction is None:
        return False
    if line.startswith(("CLIENT TRACKING ", "CLIENT CACHING")):
        return transaction[2] != ""  # It applies to the whole transaction.
    if "SUBSCRIBE" in line:  # If it is denied only at EXEC, the connection ends.
        return "AUTH" in transaction[2]
    return line.startswith("ACL SETUSER") and "\nWATCH" in text


class OneGroup:
    """The kind of server under test: which commands it takes, and in which form."""

    def allows(self, _before, _line):
        return True

    def adapt(self, lines):
        """Also for the administrator's commands."""
        return lines

    def enter(self, lines):
        """The pipeline of a new connection."""
        return self.adapt(lines)

    def attempts(self, _lines):
        """How often a pipeline has to differ."""
        return 1

    def replace_data(self, users, data):
        return ["MULTI", "FLUSHALL", *users, *data, "EXEC"]


def open_transaction(before):
    """The commands since MULTI, or None."""
    found = re.search(r"^MULTI\n(?![\s\S]*^(EXEC|DISCARD|RESET)$)([\s\S]*)", "\n".join(before) + "\n", re.M)
    return found and found[2].splitlines()


class Sharded(OneGroup):
    """A transaction runs on one shard. It cannot change users or mix keys and subscriptions, and a login or a change of
    the protocol does not apply to its commands on keys."""

    def allows(self, before, line):
        queued = open_transaction(before)
        if line == "CLIENT INFO" and watched(before):  # Only EXEC learns that a watched key has changed.
            return False
        if queued is None:
            return True
        text = "\n".join([*queued, line])
        has_keys = re.search(r"^WATCH", "\n".join(before), re.M) or re.search(f"{KEY}|^(KEYS|EVAL)", text, re.M)
        if re.search(f"{KEY}|^(KEYS|EVAL)", line) and re.search("^(AUTH|HELLO)", text, re.M):
            return False
        if has_keys and "PUBSUB" in text:  # It counts the subscribers on the shard of the keys.
            return False
        return not line.startswith("ACL SETUSER") and not (has_keys and "SUBSCRIBE" in text)

    def attempts(self, lines):
        """A subscriber is disconnected if its channel's slot moves twice before its node has followed."""
        return ATTEMPTS if any(line.startswith("SSUBSCRIBE") for line in lines) else 1

    def replace_data(self, users, data):
        """FLUSHALL would end the migrations."""
        return [*users, *in_each_database("DEL " + " ".join(TAGS)), *data]


class Slots(Sharded):
    """Database 0, with the keys in several slots. A transaction, with its watched keys, needs a single one."""

    def allows(self, before, line):
        queued = open_transaction(before)
        if line.startswith("EVAL") and line.endswith(" 0"):  # It does not declare its key.
            return False
        if line.startswith("BLMOVE") and len(tags_of(line)) > 1:
            return False
        if queued is None and not line.startswith("WATCH"):
            return line not in ("SELECT 1", "CLIENT INFO") or not watched(before)
        if line.startswith(("KEYS", "SELECT")):
            return False
        return len(tags_of(" ".join([*watched(before), *(queued or ()), line]))) <= 1 and super().allows(before, line)

    def adapt(self, lines):
        return [re.sub(KEY, lambda key: key[0] + TAGS[key[0]], line).replace("secre?", "secre?{*") for line in lines]

    def attempts(self, lines):
        """EXEC returns nil if the slot of a watched key has moved."""
        return ATTEMPTS if watched(lines) and "EXEC" in lines else super().attempts(lines)


def tags_of(text):
    return {TAGS[key] for key in re.findall(KEY, text)}


def watched(before):
    """The WATCH commands that may be in force. A refused EXEC or UNWATCH does not end them."""
    return [line for line in before if line.startswith("WATCH")]


class WholeDatabases(Sharded):
    """The databases 1 and 2, which have no rules about slots."""
    ENTRY = ["AUTH admin pw", "SELECT 1"]

    def adapt(self, lines):
        return [{"SELECT 0": "SELECT 1", "SELECT 1": "SELECT 2"}.get(line, line) for line in lines]

    def enter(self, lines):
        """Only the administrator is sure to be allowed to leave database 0."""
        return self.ENTRY + [each for line in self.adapt(lines) for each in [line, *self.ENTRY * (line == "RESET")]]


def generate(seed, kind):
    """Whether the default user needs a password, and the commands."""
    chance = random.Random(seed)
    is_protected = chance.random() < 0.5
    lines = [fill(chance, "HELLO {protocol} AUTH {user} pw")]
    for _ in range(chance.randint(3, 30)):
        if chance.random() < 0.1:
            lines += [fill(chance, "WATCH {string}")] * (chance.random() < 0.2)
            lines += ["MULTI", *(draw(chance, QUEUED) for _ in range(chance.randint(0, 4))),
                      chance.choice(("EXEC",) * 6 + ("DISCARD", "RESET"))]
        else:
            lines.append(draw(chance, ANYWHERE))
        if lines[-1] == "RESET" and chance.random() < 0.8:
            lines.append(draw(chance, {LOGINS: 1}))
    if chance.random() < 0.05:  # Unlike Redis, Hamok does not let a monitor subscribe or watch.
        lines += ["MONITOR", draw(chance, {WRITES: 1, ("GET {string}",): 1})]
    allowed = []
    for line in lines:
        allowed += [line] * kind.allows(allowed, line)
    return is_protected, [line for at, line in enumerate(allowed) if not is_known_difference(allowed[:at], line)]


# --- reading replies ------------------------------------------------------------------------------

def parse(data, at):
    """The value at this offset as (type, content), and the offset after it."""
    end = data.index(b"\r\n", at)
    kind, text, at = chr(data[at]), data[at + 1:end].decode(), end + 2
    if kind in "$=" and text != "-1":
        return (kind, data[at:at + int(text)].decode()), at + int(text) + 2
    if kind not in "*%~>" or text == "-1":
        return (kind, text), at
    elements = []
    for _ in range(int(text) * (2 if kind == "%" else 1)):
        element, at = parse(data, at)
        elements.append(element)
    return (kind, elements), at


def normalize(value):
    """Removes what describes the server or the socket from the replies of HELLO and CLIENT INFO."""
    kind, content = value
    if isinstance(content, str):
        if " laddr=" in content:
            return kind, re.findall(r" ((?:name|flags|db|p?s?sub|multi|user|redir|resp)=\S*)", content)
        return value
    if content[:1] == [("$", "server")]:
        return kind, content[4:6]
    return kind, [normalize(element) for element in content]


def is_message(value):
    return value[0] == ">" and value[1][0][1] in ("message", "pmessage", "smessage")


def split(data):
    """The replies and pushes in their order, without MONITOR's lines."""
    values, at = [], 0
    while at < len(data):
        try:
            value, at = parse(data, at)
        except ValueError:
            return [*values, ("malformed", data[at:])]
        if not (value[0] == "+" and re.match(r"\d+\.\d+ \[", value[1])):
            values.append(normalize(value))
    return values


def delay_messages(values):
    """Moves messages behind the integers that follow them. Redis 7.0 sends a client's message to
    itself before the reply of PUBLISH, and Hamok after it."""
    ordered, held = [], []
    for value in values:
        if is_message(value):
            held.append(value)
        elif value[0] == ":":
            ordered.append(value)
        else:
            ordered += [*held, value]
            held = []
    return ordered + held


def take_invalidations(values):
    """The other values, and the invalidated keys. None stands for all keys."""
    others, keys = [], set()
    for value in values:
        if value[0] == ">" and value[1][0][1] == "invalidate":
            kind, content = value[1][1]
            keys |= {key for _, key in content} if kind == "*" else {None}
        else:
            others.append(value)
    return others, keys


# --- running --------------------------------------------------------------------------------------

def encode(lines):
    return b"".join(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)
                    for words in (line.encode().split() for line in lines))


def in_each_database(*lines):
    return [line for db in DATABASES for line in (f"SELECT {db}", *(text.format(db=db) for text in lines))]


class Side:
    """A server, with an administrator's connection that prepares and inspects it."""

    def __init__(self, name, address, kind):
        self.name, self.address, self.kind = name, address, kind
        self.admin = Connection(address)

    def administer(self, *lines):
        self.admin.socket.sendall(encode(self.kind.adapt(lines)))
        replies = [self.admin.read() for _ in lines]
        if any(str(reply).startswith("-") for reply in replies):
            raise RuntimeError(f"{self.name}: {lines}: {replies}")
        return replies

    def prepare(self, is_protected):
        users = [f"ACL SETUSER changing reset on >pw {USERS['changing']}",
                 f"ACL SETUSER default {'>pw' if is_protected else 'nopass'}"]
        data = in_each_database("MSET app:s 1{db} secret 2{db}", "RPUSH app:l a{db}", "RPUSH secret:l b{db}",
                                "HSET secret:h f {db}", "XADD secret:x 1-1 f {db}")
        self.administer("CONFIG SET slowlog-max-len 9", *self.kind.replace_data(users, data))

    def open_gate(self):
        """Serves a client that may be blocked in BLPOP app:gate."""
        self.administer(*in_each_database("RPUSH app:gate open"))

    def send(self, client, lines):
        client.sendall(encode(lines))

    def exchange(self, lines):
        """All output up to the end of the connection."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        has_gate, output = "BLPOP app:gate 0" in lines, b""
        with socket.create_connection(self.address) as client:
            self.send(client, [*self.kind.enter(lines), "RESET", "QUIT"])
            while time.monotonic() < deadline:
                if select.select([client], [], [], 0.005 if has_gate else 1)[0]:
                    data = client.recv(65536)
                    if not data:
                        return output
                    output += data
                elif has_gate:
                    self.open_gate()
        raise TimeoutError(f"{self.name} does not finish {lines}: {output}")

    def run(self, is_protected, lines):
        self.prepare(is_protected)
        values = delay_messages(split(self.exchange(lines)))
        data = self.administer(*in_each_database(
            "MGET app:s secret", "LRANGE app:l 0 -1", "LRANGE secret:l 0 -1", "HGETALL app:h",
            "HGETALL secret:h"), "CONFIG GET slowlog-max-len")
        return values, data


class Reference(Side):
    """Redis drops an unauthenticated client that has unsent replies. So it gets a command that logs
    out only when it has answered the earlier ones, and its reply buffers keep their full size."""

    def __init__(self, name, address, kind):
        super().__init__(name, address, kind)
        self.administer("DEBUG REPLYBUFFER RESIZING 0")

    def send(self, client, lines):
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        starts = [at for at, line in enumerate(lines) if line in ("RESET", "ACL DELUSER changing") and at > 0]
        for start, end in itertools.pairwise([0, *starts, len(lines)]):
            client.sendall(encode(lines[start:end]))
            if not self.await_idle(client):
                return

    def await_idle(self, client):
        """False if the connection has ended."""
        self.administer("PING")  # Redis accepts the connection at the latest now,
        self.administer("PING")  # and reads from it now.
        deadline = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < deadline:
            line = re.search(r" addr=%s:%d .*" % client.getsockname(), self.administer("CLIENT LIST")[0])
            if line is None or re.search(r" flags=[^bc ]* .* qbuf=0 .* obl=0 oll=0 ", line[0]):
                return line is not None
            self.open_gate()
            time.sleep(0.001)
        raise TimeoutError(f"Redis does not answer: {line[0]}")


def first_difference(redis, side, is_protected, lines):
    """A description of the first one, or None."""
    (wanted, wanted_data), (got, data) = redis.run(is_protected, lines), side.run(is_protected, lines)
    if isinstance(side.kind, Sharded):  # The port sends more invalidations, for example when a slot moves.
        (wanted, wanted_keys), (got, keys) = take_invalidations(wanted), take_invalidations(got)
        if None not in keys and not wanted_keys <= keys:
            return f"{wanted_keys - keys} is not invalidated"
    for at, (theirs, ours) in enumerate(itertools.zip_longest(wanted, got)):
        if theirs != ours:
            return f"value {at} is {ours}, not {theirs}"
    return None if data == wanted_data else f"the data is {data}, not {wanted_data}"


def difference(redis, side, is_protected, lines):
    for _ in range(side.kind.attempts(lines)):
        if (text := first_difference(redis, side, is_protected, lines)) is None:
            break
    return text


def shrink(redis, side, is_protected, lines, text):
    """Removes each command without which a difference remains."""
    for at in reversed(range(len(lines))):
        if lines[at] in ("EXEC", "DISCARD", "RESET") and "MULTI" in lines[:at]:
            continue  # Commands of UNQUEUED might be queued.
        shorter = lines[:at] + lines[at + 1:]
        found = difference(redis, side, is_protected, shorter)
        if found is not None:
            lines, text = shorter, found
    return lines, text


@contextlib.contextmanager
def with_redis(started):
    """Yields Redis and the sides to compare with it, all with the same users."""
    # With `hz`, Redis notices the short timeouts of blocked clients soon.
    with started as sides, RedisServer("hz 500", "enable-debug-command yes") as server:
        redis = Reference("Redis", server.address, sides[0].kind)
        for side in (redis, *sides):
            side.administer(*(f"ACL SETUSER {name} reset on >pw {rules}" for name, rules in USERS.items()),
                            "AUTH admin pw")
        yield redis, sides


def compare(started, numbers):
    with with_redis(started) as (redis, sides):
        for seed in numbers:
            for side in sides:
                is_protected, lines = generate(seed, side.kind)
                text = difference(redis, side, is_protected, lines)
                if text is not None:
                    lines, text = shrink(redis, side, is_protected, lines, text)
                check(text is None, f"HAMOK_SEED={seed}, on the {side.name}: {text}\n    {'; '.join(lines)}")


@contextlib.contextmanager
def one_group(directives=()):
    """Yields the sides to compare with Redis."""
    with nodes.Cluster(build.SERVER, 3, [*nodes.AS_REDIS_7, *directives]) as cluster:
        leader = nodes.leader(cluster)
        nodes.await_ok(leader, "ACL SETUSER admin")
        yield [Side("leader", leader.address, OneGroup()),
               Side("follower", nodes.follower(cluster).address, OneGroup())]


@contextlib.contextmanager
def three_shards(kind, directives=()):
    arguments = ["--raft-unsealed-timeout", "60000", *nodes.AS_REDIS_7, *directives]
    with shards.Shards(build.SERVER, [2, 2, 1], arguments, spread=True, standalone=True) as groups:
        sides = [Side("leader of slot 0", groups[0].leader().standalone, kind),
                 Side("follower of another shard", nodes.follower(groups[1]).standalone, kind)]
        with balancer.Shuffler(groups) as shuffler:
            yield sides
        print(f"{shuffler.rebalances} rebalances moved {shuffler.moved_slots} slots")
        check(shuffler.moved_slots > 0, "slots have moved")


@pytest.mark.smoke
@pytest.mark.parametrize("count", [50, pytest.param(100, marks=pytest.mark.long)])
def test_one_group(count):
    compare(one_group(), range(1, count + 1))


def test_subscriber_switches_to_a_user_without_channels():
    """A change of another user does not disconnect it."""
    lines = ["HELLO 3 AUTH admin pw", "SSUBSCRIBE app:c", "MULTI", "ACL SETUSER changing -ping", "AUTH split pw", "EXEC"]
    with with_redis(one_group()) as (redis, sides):
        for side in sides:
            text = difference(redis, side, False, lines)
            check(text is None, f"on the {side.name}: {text}")


@pytest.mark.full
@pytest.mark.no_sanitizers
def test_invalidation_before_resp3():
    """The node applies the SET before it runs the HELLO of that transaction."""
    lines = ["CLIENT TRACKING on", "GET app:s", "MULTI", "SET app:s 1", "HELLO 3", "EXEC"]
    with shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True) as groups:
        started = [Side(f"shard {at}", group.leader().standalone, WholeDatabases()) for at, group in enumerate(groups)]
        with with_redis(contextlib.nullcontext(started)) as (redis, sides):
            for side in sides:
                expect(difference(redis, side, False, lines), None, f"the difference on {side.name}")


@pytest.mark.long
@pytest.mark.no_sanitizers
def test_three_shards():
    compare(three_shards(Slots()), range(1, 21))


@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.parametrize("start", [
    pytest.param(one_group, id="one_group"),
    pytest.param(functools.partial(one_group, ["--io-threads", "2"]), id="io_threads"),
    *(pytest.param(functools.partial(three_shards, kind, ["--standalone-pipeline-order", order]), id=f"{name}-{order}")
      for name, kind in (("slots", Slots()), ("whole_databases", WholeDatabases()))
      for order in ("connection", "slot"))])
@pytest.mark.sampled
def test_fresh_seeds(start):
    compare(start(), seeds.for_seconds(LONG_SECONDS))
