"""Our RDB files against Debian's redis-server and redis-check-rdb, in both directions.

Ours: the same commands run on our storages (rdb_tool) and on a Redis; the file that our storages
are saved to is loaded by a second Redis, whose data has to equal the first one's, encodings and
deadlines included.
Theirs: a Redis saves; our reader loads the file and saves it again; a Redis that loads that has to
have equal data.
Data is equal when DEBUG DIGEST is."""
import itertools
import os
import random
import shutil
import subprocess

import pytest

from harness import build, corpus, nodes, scope, seeds
from harness.checks import check
from harness.process import Process
from harness.waits import PATIENCE_SECONDS, wait_until

NOW_MS = 1700000000000
FAR_MS = 33177117420000  # the year 3021
DATABASES = (0, 3)
SHAPES = list(itertools.product([1, 2, 7, 100, 127, 128, 129, 511, 512, 513], range(7)))  # a key's size and kind


# --- a Redis ------------------------------------------------------------------------------------

class Reply(Exception):
    """An error reply."""


class Redis(Process):
    """A redis-server in a directory of its own; loads the dump.rdb that is there."""

    def __init__(self, dump=None, arguments=()):
        self.directory = scope.directory()
        if dump is not None:
            shutil.copy(dump, self.dump)
        self.port = nodes.free_port([])
        super().__init__(["redis-server", "--port", str(self.port), "--bind", "127.0.0.1", "--dir",
                          self.directory, "--save", "", "--appendonly", "no", "--enable-debug-command",
                          "yes", "--sanitize-dump-payload", "yes", *arguments], os.path.join(self.directory, "log"))
        self.start()
        self.client = None
        wait_until(self.connect, "redis-server does not serve", [self])

    @property
    def dump(self):
        return os.path.join(self.directory, "dump.rdb")

    def connect(self):
        try:
            self.client = corpus.Client(("127.0.0.1", self.port), 2, PATIENCE_SECONDS)
            return self.ask("PING") == b"PONG"
        except (OSError, Reply, IndexError):
            return False

    def ask(self, *words):
        return self.ask_all([words])[0]

    def ask_all(self, commands):
        """The replies to many commands; an error reply is raised."""
        self.client.send(b"".join(encode(words) for words in commands))
        replies = []
        for _ in commands:
            reply = read_reply(self.client)
            if isinstance(reply, Reply):
                raise reply
            replies.append(reply)
        return replies


def encode(words):
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word)
                                              for word in words)


def read_line(client):
    while b"\r\n" not in client.pending:
        if not client.fetch(client.timeout):
            raise OSError("no reply")
    line, client.pending = client.pending.split(b"\r\n", 1)
    return line


def read_reply(client):
    line = read_line(client)
    kind, rest = line[:1], line[1:]
    if kind == b"-":
        return Reply(rest.decode("latin-1"))
    if kind == b"+":
        return rest
    if kind == b":":
        return int(rest)
    if int(rest) < 0:
        return None
    if kind == b"*":
        return [read_reply(client) for _ in range(int(rest))]
    size = int(rest)
    while len(client.pending) < size + 2:
        if not client.fetch(client.timeout):
            raise OSError("no reply")
    data, client.pending = client.pending[:size], client.pending[size + 2:]
    return data


def picture(redis, databases=DATABASES):
    """What a Redis holds: its digest, and each key's encoding, deadline and digest; libraries."""
    found = {"digest": redis.ask("DEBUG", "DIGEST")}
    for db in databases:
        redis.ask("SELECT", db)
        keys = sorted(redis.ask("KEYS", "*"))
        encodings = redis.ask_all([("OBJECT", "ENCODING", key) for key in keys])
        deadlines = redis.ask_all([("PEXPIRETIME", key) for key in keys])
        digests = [value for (value,) in
                   redis.ask_all([("DEBUG", "DIGEST-VALUE", key) for key in keys])]
        found[db] = dict(zip(keys, zip(encodings, deadlines, digests)))
        for key, encoding in zip(keys, encodings):
            if encoding == b"stream":  # the digest leaves out its groups
                found[db, key] = redis.ask("XINFO", "STREAM", key, "FULL", "COUNT", 0)
    redis.ask("SELECT", 0)
    libraries = redis.ask("FUNCTION", "LIST", "WITHCODE")
    found["libraries"] = {library[1]: library[-1] for library in libraries}
    return found


# --- commands -----------------------------------------------------------------------------------

def text(chance, longest):
    """A string of a kind that some encoding treats in its own way."""
    kind = chance.randrange(8)
    if kind == 0:
        return str(chance.choice([0, 12, -1, 127, 128, 255, 4095, 4096, -4096, -4097, 32767, 32768,
                                  8388607, 8388608, 2**31 - 1, 2**31, -2**31, -2**31 - 1, 2**63 - 1,
                                  -2**63])).encode()
    if kind == 1:
        return str(chance.randrange(-10**chance.randrange(1, 19), 10**chance.randrange(1, 19))
                   ).encode()
    if kind == 2:
        return chance.choice([b"", b"007", b"-0", b"+1", b"1.5", b" 1", b"9223372036854775808"])
    size = chance.choice([1, 5, 20, 21, 44, 45, 63, 64, 65, 127, 128, 255, 300, 4095, 4096, 16384])
    size = min(size, longest)
    if kind < 5:
        return chance.randbytes(size)
    return chance.randbytes(size).translate(b"ab" * 128)


def number(chance):
    """A score. Not -0: DEBUG DIGEST tells it from 0, as no reply does, and we keep only one zero."""
    return chance.choice([str(chance.randrange(-5, 200)), repr(chance.uniform(-1e3, 1e3)), "inf",
                          "-inf", "1e300", "0.1", "5e-324", str(2**53), str(10**18)])


def stream_commands(chance, key, size, longest):
    """Entries with the names of the first and with others, some of them deleted."""
    for entry in range(1, size + 1):
        names = chance.choice([(b"f",), (b"f",), (b"f", b"g"), (b"", b"7")])
        yield ("XADD", key, f"{entry * entry}-{entry % 3}",
               *[word for name in names for word in (name, text(chance, longest))])
    yield ("XDEL", key, *[f"{entry * entry}-{entry % 3}" for entry in range(1, size + 1)
                          if chance.randrange(5) == 0], "9-9")
    yield ("XTRIM", key, "MAXLEN", size // chance.choice([1, 1, 2, 5]))


def random_commands(chance, count):
    """Commands that give every type in every encoding, each below and above its thresholds."""
    yield from [("SET", "huge", chance.randbytes(300000)), ("SET", "monotonous", b"x" * 300000),
                ("SET", b"k" * 70000, "a long key"), ("SET", "1234", "a number as key"),
                ("APPEND", "raw", "55"), ("APPEND", "raw:long", "x" * 100),
                ("SETRANGE", "holes", 5, "x"), ("SET", "counted", 5), ("INCRBYFLOAT", "float", 3),
                ("RPUSH", "long items", "y" * 70000, "z" * 200000, chance.randbytes(70000), 1, 2),
                ("SADD", "int16", *range(-200, 100)), ("SADD", "int32", 1, 70000),
                ("SADD", "int64", 1, -2**40), ("SADD", "many integers", *range(600)),
                ("HSET", "long fields", b"f" * 70000, b"v" * 70000, "a", chance.randbytes(70000)),
                ("ZADD", "long members", 1, b"m" * 70000, "2.5", chance.randbytes(70000)),
                ("SADD", "long members of a set", b"m" * 70000, chance.randbytes(70000))]
    shapes = itertools.cycle(SHAPES)
    for db in DATABASES:
        yield ("SELECT", db)
        for number_of_key in range(count):
            key = chance.choice([b"", b"key:"]) + str(number_of_key).encode()
            size, kind = next(shapes)
            longest = chance.choice([10, 64, 65, 20000]) if size < 50 else 64
            if size < 8:
                longest = 20000
            if kind == 0:
                yield ("SET", key, text(chance, 20000))
            elif kind == 1:
                yield ("RPUSH", key, *[text(chance, longest) for _ in range(size)])
            elif kind == 2:
                yield ("SADD", key, *[text(chance, longest) for _ in range(size)])
            elif kind == 3:
                yield ("SADD", key, *[chance.randrange(-2**chance.choice([7, 31, 63]),
                                                       2**chance.choice([7, 31, 63]))
                                      for _ in range(size)])
            elif kind == 4:
                yield ("HSET", key, *[text(chance, longest) for _ in range(2 * size)])
            elif kind == 5:
                yield from stream_commands(chance, key, size, longest)
            else:
                yield ("ZADD", key, *[word for _ in range(size)
                                      for word in (number(chance), text(chance, longest))])
            if chance.randrange(4) == 0:
                yield ("PEXPIREAT", key, FAR_MS + chance.randrange(10**6))


LIBRARY = "#!lua name={0}\nredis.register_function('{0}', function() end)"

# Settings under which a Redis saves, and what it runs besides the random commands.
REDIS_KINDS = (
    (("--maxmemory-policy", "allkeys-lfu"),  # each key's frequency is saved
     [("FUNCTION", "LOAD", LIBRARY.format("one")),
      ("FUNCTION", "LOAD", LIBRARY.format("two") + " --" + "x" * 100000)]),
    (("--rdbcompression", "no", "--rdbchecksum", "no", "--maxmemory-policy", "allkeys-lru"), ()),
    # No packed lists but in queues of one item a node, and plain nodes.
    (("--hash-max-listpack-entries", "0", "--zset-max-listpack-entries", "0",
      "--set-max-intset-entries", "0", "--list-max-listpack-size", "1"),
     [("DEBUG", "QUICKLIST-PACKED-THRESHOLD", "100B"),
      ("RPUSH", "plain", "x" * 99, "y" * 100, "z" * 5000, "1"),
      ("XADD", "handed out", "1-1", "f", "v"), ("XADD", "handed out", "2-1", "f", "w"),
      ("XGROUP", "CREATE", "handed out", "first", "0"), ("XGROUP", "CREATE", "handed out", "idle", "$"),
      ("XREADGROUP", "GROUP", "first", "one", "COUNT", 1, "STREAMS", "handed out", ">"),
      ("XREADGROUP", "GROUP", "first", "two", "STREAMS", "handed out", ">"),
      ("XGROUP", "CREATECONSUMER", "handed out", "idle", "nobody")]),
    # Everything packed, whatever its size.
    (("--hash-max-listpack-entries", "100000", "--zset-max-listpack-entries", "100000",
      "--set-max-intset-entries", "100000", "--list-max-listpack-size", "100000",
      "--list-compress-depth", "1"),
     [("HSET", "wide", *range(8000)), ("SADD", "wide set", *range(70000)),
      ("ZADD", "wide zset", *range(8000))]),
)


# --- the test -----------------------------------------------------------------------------------

def run_tool(*words, given=b"", compress=True):
    environment = dict(os.environ, COMPRESS="yes" if compress else "no")
    result = subprocess.run([build.program("cluster/rdb_tool"), *map(str, words)], input=given,
                            env=environment, capture_output=True, timeout=120, check=False)
    check(result.returncode == 0, f"rdb_tool {' '.join(map(str, words))}: " + result.stderr.decode("latin-1"))


def expect_equal(what, wanted, found):
    differences = (f"  {db} {key}: {wanted[db].get(key)} became {found[db].get(key)}"
                   for db in (*DATABASES, "libraries")
                   for key in sorted(set(wanted[db]) | set(found[db]))
                   if wanted[db].get(key) != found[db].get(key))
    check(wanted == found, f"{what}: the data differs ({wanted['digest']} became {found['digest']})\n"
          + "\n".join(itertools.islice(differences, 20)))


def check_rdb(path):
    result = subprocess.run(["redis-check-rdb", path], capture_output=True, timeout=60,
                            check=False)
    check(result.returncode == 0 and b"RDB looks OK" in result.stdout,
          "redis-check-rdb: " + result.stdout.decode("latin-1")[-2000:])


@pytest.fixture(params=["fixed_seed", pytest.param("fresh_seed", marks=pytest.mark.long)])
def commands(request):
    """The fixed seed is the case's name, so that each case has other data. It gives one key of each shape."""
    if request.param == "fixed_seed":
        return list(random_commands(random.Random(request.node.name), len(SHAPES) // len(DATABASES)))
    return list(random_commands(random.Random(seeds.fresh()), 150))


@pytest.mark.smoke
@pytest.mark.parametrize("compress", [True, False], ids=["compressed", "plain"])
def test_saved_by_us(directory, commands, compress):
    """Redis loads what we save, as if it had run the commands itself."""
    wanted = Redis()
    for at in range(0, len(commands), 50):
        wanted.ask_all(commands[at:at + 50])
    wanted.ask("DEBUG", "RELOAD")  # a file has no room for some encodings
    path = directory / "ours.rdb"
    run_tool("run", NOW_MS, path, given=b"".join(map(encode, commands)), compress=compress)
    check_rdb(path)
    expect_equal("saved by us", picture(wanted), picture(Redis(path)))
    # What a literal load gives is saved to the same file again.
    again = directory / "again.rdb"
    run_tool("copy", "literal", NOW_MS, path, again, compress=compress)
    check(path.read_bytes() == again.read_bytes(), "a literal copy is another file")


@pytest.mark.parametrize("arguments, extra", [
    pytest.param(*kind, id=name, marks=[pytest.mark.redis_7_0] if name == "unpacked" else [])
    for name, kind in zip(["lfu", "uncompressed", "unpacked", "packed"], REDIS_KINDS, strict=True)])
def test_saved_by_redis(directory, commands, arguments, extra):
    """We load what a Redis saves, as another Redis does."""
    commands += extra
    redis = Redis(arguments=arguments)
    for at in range(0, len(commands), 50):
        redis.ask_all(commands[at:at + 50])
    redis.ask("SELECT", 0)
    redis.ask("SAVE")
    wanted = Redis(redis.dump)
    path = directory / "imported.rdb"
    run_tool("copy", "import", NOW_MS, redis.dump, path)
    check_rdb(path)
    expect_equal("saved by Redis", picture(wanted), picture(Redis(path)))
