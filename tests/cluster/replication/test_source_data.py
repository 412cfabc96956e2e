"""Hamok behind a real Redis holds the same data as a real replica, after random commands and after each write of the
corpus. The source itself is no reference, because Redis does not replicate everything, such as a group's entries-read.
"""
import glob
import os
import re
import time

import pytest

from compare import sides
from compare.grammar import read_commands
from compare.judge import UnorderedStores, elements
from compare.sequences import Asked, Sequences, probes
from compare.values import take_dumps
from harness import build, corpus, dataset, nodes, programs, references, seeds
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.replicas import info, normalize
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = [pytest.mark.no_sanitizers]

# These families change users, connections or the server, and no data of their own.
LEFT_OUT = {"client-side-caching", "command-docs", "commands", "connection", "server", "users", "wire"}
NOT_FOR_VALKEY = {"functions"}  # One of its scripts crashes Valkey 9.1.
# Arguments with which Redis 6.2.6 crashes, or stores a result that later versions reject.
NOT_FOR_REDIS_6 = {"setrange": rb"\d{19}", "hincrbyfloat": rb"(?i)[+-]?inf(inity)?",
                   "decrby": rb"-9223372036854775808"}


def read_scores(client, key):
    """In place of a sorted set's digest. Redis 6.2 keeps a score of -0, where 7.0 stores 0 in a small set."""
    (_, ttl), (_, words) = dataset.ask_all(client, [[b"PTTL", key], [b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"]])
    scores = [(member, float(score) + 0.0) for (_, member), (_, score) in zip(words[::2], words[1::2])]
    return repr((int(ttl) != -1, scores)).encode()


def read_digests(client):
    """For Redis 6.2, which has neither PEXPIRETIME nor functions. A digest covers whether the key has an expiry."""
    values = {}
    for db in range(16):
        keys = [key for _, key in dataset.ask_all(client, [[b"SELECT", b"%d" % db], [b"KEYS", b"*"]])[1][1]]
        digests = dataset.ask_all(client, [[b"DEBUG", b"DIGEST-VALUE", *keys]])[0][1]
        values.update({(db, key): digest for key, (_, digest) in zip(keys, digests, strict=True)})
        types = dataset.ask_all(client, [[b"TYPE", key] for key in keys])
        values.update({(db, key): read_scores(client, key) for key, (_, name) in zip(keys, types) if name == b"zset"})
    return values


def comparable(entry):
    """Valkey computes a group's lag differently, and the last digit of a distance."""
    entry = normalize(entry)
    if isinstance(entry, tuple) and entry[0] == b"stream":
        return (*entry[:2], corpus.without(entry[2], b"lag"))
    if isinstance(entry, tuple) and entry[0] == b"zset":
        return (*entry[:2], [(member, score if score.is_integer() else f"{score:.12g}") for member, score in entry[2]])
    return entry


def first_difference(here, there):
    """Of two results of reading all values, or None."""
    for key in sorted(here.keys() | there.keys(), key=repr):
        if here.get(key) == there.get(key) or comparable(here.get(key)) == comparable(there.get(key)):
            continue
        ours, theirs = repr(comparable(here.get(key))), repr(comparable(there.get(key)))
        start = max(0, len(os.path.commonprefix([ours, theirs])) - 70)
        return f"{key}: {ours[start:start + 170]} here, {theirs[start:start + 170]} on the replica"
    return None


def with_lengths(values, keys):
    """Reduces the lists under these keys to their expiry and length. A digest shows only that the key exists."""
    def reduced(entry):
        if isinstance(entry, bytes):
            return "exists"
        return [entry[1], len(elements(entry[2]))] if entry[0] == b"list" else entry
    return {key: reduced(entry) if key[1] in keys else entry for key, entry in values.items()}


class Pair:
    def __init__(self, redis, replica, node):
        self.node, self.replica = node, Connection(replica)
        self.redis, self.source, self.follower = redis, Connection(redis), Connection(node)
        self.clients = [corpus.Client(server.address, 2, PATIENCE_SECONDS) for server in (node, replica)]
        self.server = info(self.source, "server")
        self.is_old = self.server["redis_version"].startswith("6.")
        self.is_new = not self.server["redis_version"].startswith(("6.", "7.0."))
        self.read = read_digests if self.is_old else dataset.read_values
        self.offset = None
        if self.is_new:
            self.follower.ask("CONFIG SET redis-compatibility 8")
        self.synchronize()

    def synchronize(self):
        self.replica.ask("REPLICAOF NO ONE")  # which changes its ID, so that it needs a full sync too
        self.replica.ask("CONFIG RESETSTAT")
        self.replica.do("REPLICAOF", *self.redis.address)
        expect(self.follower.do("REPLICAOF", *self.redis.address, "DISCARD"), "+OK", "REPLICAOF")
        await_fact(lambda: all(info(each)["master_link_status"] == "up" for each in (self.follower, self.replica)),
                   "the full syncs end")

    def reset(self):
        self.source.ask("FLUSHALL")
        self.source.ask("FUNCTION FLUSH")

    def await_copy(self):
        """The reason why there is none, or None."""
        wanted, deadline = int(info(self.source)["master_repl_offset"]), time.monotonic() + PATIENCE_SECONDS
        while True:
            state = info(self.follower)
            if min(int(each["slave_repl_offset"]) for each in (state, info(self.replica))) >= wanted:
                return None
            if state["source_state"] != "streaming" or time.monotonic() > deadline:
                return f"{state['source_state']}: {state['source_error']}"
            time.sleep(0.001)

    def replica_has_errors(self):
        await_fact(lambda: info(self.replica)["slave_repl_offset"] == info(self.source)["master_repl_offset"],
                   "the replica catches up")
        return info(self.replica, "stats")["unexpected_error_replies"] != "0"

    def compare(self, title, unordered=()):
        """A key may expire between the two readings, so a difference must persist. The lists under the keys in
        `unordered` may have other elements."""
        for _ in range(3):
            if problem := self.await_copy():
                # Redis 8.8 sends MSETEX with two expiry options, which its own replica skips with an error.
                check("command failed" in problem and self.replica_has_errors(), f"{title}: {problem}")
                self.reset()
                self.synchronize()
                return False
            if not (found := first_difference(*(with_lengths(self.read(each), unordered) for each in self.clients))):
                break
        check(not found, f"{title}: {found}")
        return True

    def has_new_writes(self):
        before, self.offset = self.offset, info(self.source)["master_repl_offset"]
        return before != self.offset


def run_section(pair, name, section):
    clients, protocol = {}, section.protocols[0]
    pair.reset()
    is_same = True
    for line in section.lines:
        if line.client not in clients or clients[line.client].closed:
            clients[line.client] = corpus.Client(pair.redis.address, protocol)
        client, reply = clients[line.client], line.replies[protocol]
        if line.blocked() is not None:
            client.wait_for_blocked(line.blocked())
            continue
        client.send(line.request())
        count = len(corpus.parse_all(reply.removesuffix(corpus.CLOSED))[0])
        if line.command != "@read" or name != "blocking":
            count = 0 if line.command == "@read" else min(1, count)
        client.receive(count, expect_end=reply.endswith(corpus.CLOSED))
        if is_same and pair.has_new_writes():
            is_same = pair.compare(f"{name}:{line.number} {line.command[:100]}")
    for client in clients.values():
        client.close()


def run_corpus(pair):
    """A newer server gets the families of its own folder too, and no section with several clients."""
    folder = "valkey-9" if "valkey_version" in pair.server else "redis-8" if pair.is_new else None
    left_out = LEFT_OUT | (NOT_FOR_VALKEY if folder == "valkey-9" else set())
    root = references.DIRECTORY
    for path in sorted(glob.glob(f"{root}/*.corpus")) + sorted(glob.glob(f"{root}/{folder}/*.corpus")):
        name = os.path.basename(path).removesuffix(".corpus")
        for section in corpus.read(path) if name not in left_out else ():
            if not pair.is_new or len({line.client for line in section.lines}) == 1:
                run_section(pair, name, section)


def breaks_redis_6(asked):
    pattern = NOT_FOR_REDIS_6.get(asked.name)
    return pattern is not None and any(re.fullmatch(pattern, word) for word in asked.words)


def has_ambiguous_key(asked):
    """For Valkey: see test_valkey_drops_the_key()."""
    key = asked.words[4:5] if asked.words[0] == b"EVAL" else asked.words[1:2]
    return asked.name == "hsetex" and re.fullmatch(rb"(?i)fields|f?[nx]x", b"".join(key))


def run_sequence(pair, side, steps, title):
    stores = UnorderedStores()
    for step in steps:
        if pair.is_old and any(map(breaks_redis_6, step)):
            continue
        if "valkey_version" in pair.server and any(map(has_ambiguous_key, step)):
            continue
        client = side.client(2)
        # Redis 6.2 has no SORT_RO.
        dataset.send_all(client, [[b"SORT", *asked.words[1:]] if pair.is_old and asked.is_probe
                                  and asked.name == "sort_ro" else asked.words for asked in step])
        unordered = stores.destinations(step, sides.read(client, len(step)))
        shown = [corpus.join_words(asked.words)[:200] for asked in step]
        if pair.has_new_writes() and not pair.compare(f"{title}: {shown}", unordered):
            break
        if unordered:  # Later commands would spread the difference.
            dataset.ask_all(client, [[b"DEL", *unordered]])


def run_random_commands(pair, numbered):
    """Every tenth sequence also goes through a full sync. `numbered` yields the seed and the number of each."""
    side = sides.Side("source", pair.redis.address)
    known = read_commands(sides.Side("hamok", pair.node.address).value)
    theirs = known if pair.is_old else read_commands(side.value)
    take_dumps(side)
    commands = {name: row for name, row in theirs.items() if name in known}
    for seed, number in numbered:
        pair.reset()
        run_sequence(pair, side, Sequences(commands, seed).make(number), f"seed {seed}, sequence {number}")
        dataset.ask_all(side.client(2), [[b"DISCARD"], [b"SELECT", b"0"]])
        if number % 10 == 0:
            pair.synchronize()
            pair.compare(f"seed {seed}, sequence {number}, after a full sync")


@pytest.fixture
def pair(reference):
    with (nodes.Cluster(build.SERVER, 1, ["--enable-debug-command", "yes"]) as (node,),
          RedisServer("repl-diskless-sync no", "hz 500", program=reference) as redis,
          RedisServer(program=reference) as replica):
        yield Pair(redis, replica, node)


@pytest.mark.full
def test_random_commands(pair):
    run_random_commands(pair, ((1, number) for number in range(10)))


@pytest.mark.full
def test_sort_with_equal_weights(pair):
    """Each Redis process orders the ties by its own hash table, so even its replicas differ from each other."""
    members = " ".join(f"{number} m{number}" for number in range(20))
    sort = Asked.text("SORT z BY missing* LIMIT 2 3 ALPHA STORE list")
    step = [*probes(sort.name, sort.words), sort]
    steps = [[Asked.text(f"ZADD z {members}")], step, [Asked.text("MULTI")], step, [Asked.text("EXEC")]]
    run_sequence(pair, sides.Side("source", pair.redis.address), steps, "equal weights")


@pytest.mark.long
@programs.with_reference("redis_8", "valkey")
def test_truncated_index(pair):
    pair.reset()
    indexes = (b"-9223372036854775808", b"4294967297", b"-4294967297")
    dataset.ask_all(sides.Side("source", pair.redis.address).client(2),
                    [[b"RPUSH", b"list", b"a", b"b", b"c"], *([b"LSET", b"list", index, index] for index in indexes)])
    check(pair.compare("LSET with indexes beyond 32 bits"), "the cluster still follows")
    expect(Connection(pair.node).do("LRANGE", "list", 0, -1), [index.decode() for index in indexes], "the list")


@pytest.mark.long
@programs.with_reference("valkey")
def test_lax_field_commands(pair):
    source, hamok = pair.source, Connection(pair.node)
    for line, reply in [("HSETEX h PXAT junk PXAT 9999999999999 FIELDS 3 a 1 b 2 c 3", 1),
                        ("HSETEX h KEEPTTL XX keepttl FIELDS 1 a 4", 1),
                        ("HPERSIST h junk 1 b", [1]), ("HGETDEL h FIFEQ 1 c", ["3"])]:
        expect(source.ask(line), reply, line)
        check(pair.compare(line), "the cluster still follows")
    expect(hamok.ask("HPEXPIRETIME h FIELDS 3 a b c"), [9999999999999, -1, -2], "the expiries")


@pytest.mark.long
@programs.with_reference("valkey")
def test_valkey_drops_the_key(pair):
    """Valkey replicates these two commands alike, so its own replica writes the wrong key after the second one."""
    for line in "HSETEX FIELDS 2 a 1 b 2", "HSETEX nx FNX FIELDS 2 a 1 b 2":
        pair.reset()
        expect(pair.source.ask(line), 1, line)
        expect(pair.await_copy(), "stopped: the source's command failed: hsetex FIELDS: ERR unknown argument: 2", line)
        check(not pair.replica_has_errors(), "Valkey's replica accepts it")
        expect(pair.replica.ask("KEYS *"), ["FIELDS"], "the key on Valkey's replica")
        pair.synchronize()
        expect(pair.follower.ask("KEYS *"), [line.split()[1]], "a full sync brings the right key")


@pytest.mark.long
@programs.with_reference("debian", "redis_6", "redis_8", "valkey")
def test_fresh_random_commands(pair):
    run_random_commands(pair, ((seed, number) for seed in seeds.for_seconds(10) for number in range(10)))


@pytest.mark.long
@pytest.mark.starts_first
@programs.with_reference("debian", "redis_8", "valkey")  # The corpus crashes Redis 6.2.
def test_corpus(pair):
    run_corpus(pair)
