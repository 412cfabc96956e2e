"""An import of Redis's append-only files loses no write: it gives the same values, or it fails and says why.

The whole corpus and seeded random commands go to the redis-server on PATH. Its AOF is then loaded by a second
redis-server and by Hamok, and all values are compared."""
import contextlib
import glob
import os
import pwd
import re
import shutil
import subprocess
import tempfile
from unittest import mock

import pytest

from compare import sides
from compare.grammar import read_commands
from compare.judge import UnorderedStores
from compare.sequences import Asked, Sequences, probes
from compare.values import BY_NAME, take_dumps
from harness import build, corpus, nodes, scope, seeds
from harness.checks import check, expect
from harness.connection import Connection
from harness.dataset import all_values, ask_all, normalize, send_all
from harness.nodes import RedisServer
from harness.process import die_with_parent, prctl
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers]

MANY = 1_100_000
USED_DATABASES = [db for db in range(16) if db != 11]

# Later commands overwrite most values, so this copies the named keys to database 11, which no command under test
# uses. ARGV: a unique prefix, then the names. A TTL that could end during the test is removed from the copy.
ARCHIVE = b"""
for db = 0, 15 do
    redis.call('select', db)
    for i = 2, (db == 11 or redis.call('dbsize') == 0) and 0 or #ARGV do
        local copy = ARGV[1] .. ':' .. db .. ':' .. ARGV[i]
        if redis.call('copy', ARGV[i], copy, 'db', 11) == 1 then
            redis.call('select', 11)
            if redis.call('pttl', copy) < 3600000 then redis.call('persist', copy) end
            redis.call('select', db)
        end
    end
end"""

# Redis 7.0 lets XSETID lower a stream's last ID below a deleted entry, but cannot load the XSETID that a rewrite
# writes for that stream. This raises the last ID of the streams in database 11 for which it refuses that command.
RAISE_STREAM_IDS = b"""
redis.call('select', 11)
redis.setresp(3)
for _, key in ipairs(redis.call('scan', 0, 'count', 1000000, 'type', 'stream')[2]) do
    local info = redis.call('xinfo', 'stream', key).map
    local deleted = info['max-deleted-entry-id']
    if redis.pcall('xsetid', key, info['last-generated-id'], 'maxdeletedid', deleted).err then
        redis.call('xsetid', key, deleted)
    end
end"""


def encode(*commands):
    return b"".join(sides.encode(corpus.split_words(command)) for command in commands)


# --- importing -------------------------------------------------------------------------------

def write(directory, name, data):
    path = os.path.join(directory, name)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(data)
    return path


@contextlib.contextmanager
def new_node(aof=None):
    """A node that has not been started."""
    cluster = nodes.Cluster(build.SERVER, 1, ["--save", ""])
    (node,) = cluster.nodes
    os.mkdir(node.directory)
    if aof is not None:
        write(node.directory, "appendonly.aof", aof)
    try:
        yield node
    finally:
        cluster.__exit__()


def serve(node):
    node.start()
    await_fact(lambda: node.process.poll() is not None or node.ask("DEL served") == b":0\r\n", "the node serves")
    check(node.process.poll() is None, node.log())
    return Connection(node)


def obey_permissions():
    """Root ignores the modes of files, unless the program lacks these two capabilities."""
    pr_capbset_drop, cap_dac_override, cap_dac_read_search = 24, 1, 2
    die_with_parent()
    for capability in (cap_dac_override, cap_dac_read_search):
        prctl(pr_capbset_drop, capability, 0, 0, 0)


def refusal(node):
    """The output of a start that must fail, and must leave no file but the lock."""
    before = set(os.listdir(node.directory))
    done = subprocess.run(node.command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False,
                          timeout=PATIENCE_SECONDS, preexec_fn=obey_permissions)
    expect(done.returncode, 1, "the exit status")
    expect(set(os.listdir(node.directory)), before | {"lock"}, "the files after a failed import")
    return done.stdout


# --- comparing values ------------------------------------------------------------------------

def without_local_fields(entry):
    """Spares most streams the slow parser of normalize(), which removes the same fields."""
    if not isinstance(entry, tuple) or entry[0] != b"stream":
        return entry
    return *entry[:2], re.sub(rb"\n(radix-tree-keys|radix-tree-nodes|seen-time|active-time)\r\n:-?\d+", b"", entry[2])


def with_consumers(aof):
    """A rewritten AOF has only XCLAIMs for a consumer with pending entries. If they are all deleted, Redis 7.0 does not
    create it, unlike Redis 8 and an import."""
    claim = rb"\*12\r\n\$6\r\nXCLAIM\r\n((?:\$\d+\r\n[^\r]*\r\n){3})"
    return re.sub(claim, rb"*5\r\n$6\r\nXGROUP\r\n$14\r\nCREATECONSUMER\r\n\1\g<0>", aof)


def compare_import(aof, title):
    """Returns the number of keys."""
    with new_node(aof) as node, tempfile.TemporaryDirectory(dir=scope.directory()) as directory:
        write(directory, "appendonly.aof", with_consumers(aof))
        with RedisServer("appendonly yes", f"dir {directory}") as redis:
            with serve(node) as client:
                # XINFO computes a group's lag by the rules of the reported version. The import is complete by now.
                expect(client.ask("CONFIG SET redis-compatibility 7.0"), "+OK", "CONFIG SET")
            loading = Connection(redis)
            await_fact(lambda: loading.ask("PING") == "+PONG", "Redis has loaded its AOF")
            wanted, got = all_values(redis.address), all_values(node.address)
    for key in sorted(wanted.keys() | got.keys(), key=repr):
        here, there = got.get(key), wanted.get(key)
        if here != there and without_local_fields(here) != without_local_fields(there):
            expect(normalize(here), normalize(there), f"{title}: {key}")
    expect(len(got), len(wanted), f"{title}: the number of keys")
    return len(wanted) - 1


class Source:
    """A Redis that writes an AOF of commands only."""

    SETTINGS = ("appendonly yes", "appendfsync no", "aof-use-rdb-preamble no", "auto-aof-rewrite-percentage 0",
                "hz 500")  # so that blocking commands time out promptly

    def __init__(self, redis):
        self.address = redis.address
        self.folder = os.path.join(redis.directory, "appendonlydir")
        self.admin = corpus.Client(self.address, 2)
        self.admin.ask("PING")
        self.trials = Connection(redis)
        self.trials.ask("SELECT 11")
        (self.increment,) = glob.glob(f"{self.folder}/*.incr.aof")
        self.archived_size = 0

    def ask(self, commands):
        if not self.admin.closed:
            self.admin.fetch(0)
        if self.admin.closed:  # by CLIENT KILL
            self.admin = corpus.Client(self.address, 2)
        return ask_all(self.admin, commands)

    def archive(self, prefix, names):
        """Copies these keys, if anything was written since the last call."""
        if os.path.getsize(self.increment) > self.archived_size:
            reply = self.ask([[b"EVAL", ARCHIVE, b"0", prefix.encode(), *set(names)]])[0]
            check(reply[0] != b"-", f"{prefix}: {reply}")
            self.archived_size = os.path.getsize(self.increment)

    def flush(self):
        self.ask([command for db in USED_DATABASES for command in ([b"SELECT", b"%d" % db], [b"FLUSHDB"])])

    def aof(self):
        """Its base and its increment, followed by a flush of all but the archive: those keys may expire."""
        data = b""
        for path in sorted(glob.glob(f"{self.folder}/*.aof")):
            with open(path, "rb") as file:
                data += file.read()
        return data + b"".join(encode(f"SELECT {db}", "FLUSHDB") for db in USED_DATABASES)

    def rewrite(self):
        self.flush()
        reply, _ = self.ask([[b"EVAL", RAISE_STREAM_IDS, b"0"], [b"BGREWRITEAOF"]])
        check(reply[0] != b"-", f"the streams' IDs are raised: {reply}")
        await_fact(lambda: not os.path.exists(self.increment), "the AOF is rewritten")


def flushes_all(line):
    return "flushall" in line.command.lower() and not line.command.startswith("COMMAND")


def run_section(source, name, section):
    clients, protocol = {}, section.protocols[0]
    source.flush()
    for line in section.lines:
        if flushes_all(line) and source.ask([[b"SELECT", b"11"], [b"DBSIZE"]])[1] != (b":", b"0"):
            compare_import(source.aof(), f"before {name}:{line.number}")
        if line.client not in clients or clients[line.client].closed:
            clients[line.client] = corpus.Client(source.address, protocol)
        client, reply = clients[line.client], line.replies[protocol]
        if line.blocked() is not None:
            client.wait_for_blocked(line.blocked())
            continue
        client.send(line.request())
        # Archiving adds notifications, which may have been read along with an earlier reply.
        count = 0 if line.command == "@read" else min(1, len(corpus.parse_all(reply.removesuffix(corpus.CLOSED))[0]))
        if line.command == "@read" and name == "blocking":
            count = len(corpus.parse_all(reply.removesuffix(corpus.CLOSED))[0])
        client.receive(count, expect_end=reply.endswith(corpus.CLOSED))
        if not line.command.startswith("@"):
            source.archive(f"{name}:{line.number}", corpus.split_words(line.command)[1:])
    for client in clients.values():
        client.close()


@pytest.mark.long
@pytest.mark.redis_7_0
def test_corpus():
    sections = [(os.path.basename(path).removesuffix(".corpus"), section)
                for path in sorted(build.TESTS.glob("corpus/*.corpus")) for section in corpus.read(path)]
    # FLUSHALL deletes the archive, so each one needs an import before it. These are short while the AOF is.
    sections.sort(key=lambda pair: not any(map(flushes_all, pair[1].lines)))
    with RedisServer(*Source.SETTINGS) as redis:
        source = Source(redis)
        for name, section in sections:
            run_section(source, name, section)
        check(compare_import(source.aof(), "corpus") > 2000, "the corpus leaves thousands of values")


def with_logged_key(trials, asked):
    """If all its writes overflow, Redis 7.0 creates the key of a BITFIELD without logging that, and later commands of
    the AOF fail in Redis too. So the key of such a call is created first. `trials` is a client of database 11."""
    words = [word.lower() for word in asked.words]
    if asked.name != "bitfield" or b"fail" not in words:
        return [asked]
    key, *operations = asked.words[words.index(b"bitfield") + 1:]
    results = trials.do("BITFIELD", "trial", *operations)
    trials.ask("DEL trial")
    if isinstance(results, list) and 0 < results.count(None) == words.count(b"set") + words.count(b"incrby"):
        return [Asked([b"SET", key, b"\0", b"NX"]), asked]
    return [asked]


def run_sequence(source, client, title, steps):
    """The AOF has SORT itself, and each process orders ties by its own hash table. So a list that it stores in an
    unspecified order is deleted before other commands read it."""
    stores, batch = UnorderedStores(), []
    source.flush()
    for step in steps:
        batch += [each for asked in step for each in with_logged_key(source.trials, asked)]
        if step is steps[-1] or any(asked.name in ("sort", "exec") for asked in step):
            send_all(client, [asked.words for asked in batch])
            if unordered := stores.destinations(batch, sides.read(client, len(batch))):
                ask_all(client, [[b"DEL", *unordered]])
            batch = []
    source.archive(title, [word for step in steps for asked in step for word in asked.words if len(word) == 2])


def compare_random_commands(seed, count):
    payloads = {"serialized-value": BY_NAME["serialized-value"].copy()}  # take_dumps() adds to them
    with RedisServer(*Source.SETTINGS) as redis, new_node() as node, mock.patch.dict(BY_NAME, payloads):
        source, side = Source(redis), sides.Side("redis", redis.address)
        serve(node).close()
        known = read_commands(sides.Side("hamok", node.address).value)
        take_dumps(side)
        sequences = Sequences({name: row for name, row in read_commands(side.value).items() if name in known}, seed)
        for number in range(count):
            run_sequence(source, side.client(2), f"sequence {number}", sequences.make(number))
        check(compare_import(source.aof(), f"seed {seed}") > count, "the sequences leave values")
        source.rewrite()
        compare_import(source.aof(), f"seed {seed}, rewritten")


@pytest.mark.long
def test_random_commands():
    compare_random_commands(1, 150)


@pytest.mark.long
def test_random_commands_with_fresh_seeds():
    for seed in seeds.for_seconds(20):
        compare_random_commands(seed, 400)


# --- single cases ----------------------------------------------------------------------------

def test_sort_with_equal_weights():
    members = " ".join(f"{number} m{number}" for number in range(20))
    sorts = [Asked.text("SORT z1 BY missing* ALPHA STORE l1"), Asked.text("SORT z1 ALPHA STORE l2")]
    steps = [[Asked.text(f"ZADD z1 {members}")], *([*probes(sort.name, sort.words), sort] for sort in sorts)]
    with RedisServer(*Source.SETTINGS) as redis:
        source = Source(redis)
        run_sequence(source, sides.Side("redis", redis.address).client(2), "sorts", steps)
        expect(compare_import(source.aof(), "sorts"), 2, "the sorted set and the list with a specified order")


def test_bitfield_that_overflows():
    lines = ["BITFIELD k1 OVERFLOW FAIL INCRBY u2 100 9", "RENAME k1 k2",
             "BITFIELD k3 OVERFLOW FAIL SET u2 0 1 INCRBY u2 100 9"]
    with RedisServer(*Source.SETTINGS) as redis:
        source = Source(redis)
        run_sequence(source, sides.Side("redis", redis.address).client(2), "bits", [[*map(Asked.text, lines)]])
        expect(compare_import(source.aof(), "bits"), 2, "the renamed key and the one that a write has changed")


def test_stream_id_below_a_deleted_entry():
    lines = ["XADD x1 5-0 f v", "XDEL x1 5-0", "XSETID x1 2-0", "XADD x1 3-0 f v"]
    with RedisServer(*Source.SETTINGS) as redis:
        source = Source(redis)
        run_sequence(source, sides.Side("redis", redis.address).client(2), "ids", [[*map(Asked.text, lines)]])
        expect(compare_import(source.aof(), "ids"), 1, "the stream")
        source.rewrite()
        expect(compare_import(source.aof(), "ids, rewritten"), 1, "the stream")


def test_approximate_trimming():
    with RedisServer("appendonly yes") as redis, new_node() as node:
        source = Connection(redis)
        for _ in range(1500):
            source.ask("XADD s MAXLEN ~ 1000 LIMIT 100 * f 1")
        source.ask("XTRIM s MAXLEN ~ 500 LIMIT 200")
        shutil.copytree(f"{redis.directory}/appendonlydir", f"{node.directory}/appendonlydir")
        client = serve(node)
        check(client.ask("XRANGE s - +") == source.ask("XRANGE s - +"), "the trimmed stream")
        refused = "XADD s MAXLEN = 5 LIMIT 1 * f 1"
        expect(client.ask(refused), source.ask(refused), "a client's exact trim with LIMIT")


def test_forms_of_other_versions():
    aof = encode("SET k old", "SET k new IFEQ old", "HSETEX h KEEPTTL FIELDS 1 f 1.5",
                 "HSETEX h KEEPTTL KEEPTTL FIELDS 1 g 1", "HPERSIST h junk 1 f",
                 '''EVAL "redis.call('setbit', 'bits', 1, 1) redis.call('xadd', 's', '1-1', 'f', 'v')" 0''',
                 "MULTI", '''EVAL "redis.call('set', 'half', 1) redis.call('lpush', 'k', 1)" 0''', "EXEC")
    with new_node(aof) as node:
        client = serve(node)
        expect([client.ask(line) for line in ("GET k", "HGET h f", "GET bits", "XLEN s", "GET half")],
               ["new", "1.5", "@", 1, "1"], "values from newer and older servers")
        check("1 scripts in the AOF returned an error" in node.log(), node.log())


def test_once():
    """No Redis writes such a file, and the expiry of its token is unknown."""
    for commands in ["ONCE t INCR n"], ["MULTI", "ONCE t EX 500 INCR n", "EXEC"]:
        with new_node(encode("SET n 1", *commands)) as node:
            check("ONCE t failed: it sets a TTL whose start was not logged" in refusal(node), commands)


def test_errors_fail_the_import():
    good = encode("SET k v", "MULTI", "SET other v")
    with new_node() as node:
        write(node.directory, "appendonlydir/appendonly.aof.manifest", b"file one.aof seq 1 type i\n")
        for command, text in [("LPUSH k 1", "LPUSH k failed: WRONGTYPE"),
                              ("ARSET a 0 v", "ARSET a failed: this command is not supported"),
                              (f"EVALSHA {'0' * 40} 0", "failed: NOSCRIPT"),
                              ('''EVAL "return string.rep('x', 2e9)" 0''', "failed: ERR the script was stopped"),
                              ('''EVAL "redis.call('expire', 'k', 86400)" 0''', "failed: it sets a TTL")]:
            write(node.directory, "appendonlydir/one.aof", good + encode(command, "EXEC"))
            output = refusal(node)
            check(f"appendonlydir/one.aof can't be imported: byte {len(good)}: " in output and text in output, output)
        write(node.directory, "appendonlydir/one.aof", good + encode("EXEC"))
        expect(serve(node).ask("MGET k other"), ["v", "v"], "the import of the repaired file")


def test_unreadable_files():
    manifest, part = "appendonlydir/appendonly.aof.manifest", "appendonlydir/one.aof"
    owner = f"uid {os.geteuid()}"
    with contextlib.suppress(KeyError):
        owner = f"{pwd.getpwuid(os.geteuid()).pw_name} ({owner})"
    for name, locked in [("dump.rdb", "dump.rdb"), ("restore.rdb", "restore.rdb"), ("appendonly.aof", "appendonly.aof"),
                         (part, part), (part, manifest), (part, "appendonlydir"), ("old/dump.rdb", "old")]:
        with new_node() as node:
            write(node.directory, name, b"REDIS0009\xff" + bytes(8))
            if name == part:
                write(node.directory, manifest, b"file one.aof seq 1 type b\n")
            if locked == "old":
                os.symlink(name, f"{node.directory}/dump.rdb")
            os.chmod(f"{node.directory}/{locked}", 0)
            output = refusal(node)
            check(f"Permission denied: {locked} is owned by {owner} with mode 0000" in output and "move" not in output,
                  output)
            os.chmod(f"{node.directory}/{locked}", 0o700)
            expect(serve(node).ask("DBSIZE"), 0, f"the start after chmod of {locked}")


@pytest.mark.long
def test_many_arguments():
    thousand = b"".join(b"$8\r\nm????%03d\r\n" % number for number in range(1000))
    members = b"".join(thousand.replace(b"????", b"%04d" % number) for number in range(MANY // 1000))
    with new_node(b"*%d\r\n$4\r\nSADD\r\n$1\r\ns\r\n" % (MANY + 2) + members) as node:
        client = serve(node)
        expect(client.ask("SCARD s"), MANY, "members from an AOF")
        client.socket.sendall(b"*%d\r\n$4\r\nSADD\r\n$1\r\nt\r\n" % (MANY + 2) + members)
        expect(client.read(), MANY, "members from a client")
        # 12 MB on the wire, and 15 MB more in the parser
        expect(client.ask("CONFIG SET client-query-buffer-limit 16mb"), "+OK", "a lower limit")
        with contextlib.suppress(ConnectionError):
            client.socket.sendall(b"*2147483647\r\n" + b"$0\r\n\r\n" * 2_000_000)
        check(client.ends(), "the memory for arguments counts towards client-query-buffer-limit")
