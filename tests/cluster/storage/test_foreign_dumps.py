"""RDB files with the records of modules, or of a newer version: as a dump, as the base of an AOF, in a full sync
and in --convert-dump."""
import contextlib
import pathlib
import socket
import string
import subprocess
import tempfile
import threading

import pytest

from harness import build, module_values as values, nodes, scope
from harness.admin import Admin
from harness.checks import check, expect
from harness.connection import Connection
from harness.rdb import file_as_version, with_checksum
from harness.replicas import await_log
from harness.waits import await_fact
from migration import contents, servers

PAGE = "docs/start/migrate-from-redis.md"
RECORDINGS = build.TESTS / "data" / "search"
RELAXED = ["--rdb-version-check", "relaxed"]
STRICT = ["--rdb-version-check", "strict"]
WARNING = "uses RDB version 16, which is newer than Hamok knows"
# As Redis with RediSearch 2.2 writes them if there is no index: one without values, and one with a count of 0.
EMPTY_RECORDS = bytes.fromhex("f7 81b1c76dca97b4d001 0201 00" "f7 817edfe29dd7b1d012 0201 0200 00")
INDEX = bytes.fromhex("f7 817edfe29dd7b1d012 0201 0201 0503696478 00")
JSON_KEY = b"\x07\x04doc\n" + bytes.fromhex("8145e25238df912c03") + b"\x05\x02{}\x00"
PLAIN_KEY = b"\x00\x03key\x05value"
VALUE = b"$5\r\nvalue\r\n"
# Payloads in RDB version 16: the string "v", and an empty FUNCTION DUMP.
NEWER_PAYLOAD = with_checksum(b"\x00\x01v\x10\x00")
NO_FUNCTIONS = with_checksum(b"\x10\x00")


def rdb(*parts, magic=b"REDIS0010"):
    return magic + b"".join(parts) + b"\xff" + bytes(8)


STACK = rdb(EMPTY_RECORDS, PLAIN_KEY, EMPTY_RECORDS)
WITH_DATA = rdb(EMPTY_RECORDS, INDEX, b"\xfe\x02", JSON_KEY, b"\xfe\x00", PLAIN_KEY)
NEWER = rdb(PLAIN_KEY, magic=b"REDIS0016")
UNKNOWN = [(rdb(PLAIN_KEY, b"\x1e\x04user\x00", magic=b"REDIS0015"),
            'key "user": a key of unknown type 30: on the source, delete'),
           (rdb(b"\xf0", PLAIN_KEY, magic=b"REDIS0016"), "unknown opcode 240: on the source, stop using"),
           (b"VCS\x01\x01\x00\x01\x04\x22\x4d\x18" + bytes(40),
            "VCS, so Valkey 9.2 or later has compressed it (rdbcompression lz4): for a plain")]


def as_dump(data):
    return {"dump.rdb": data}


def as_aof(data):
    return {"appendonlydir/appendonly.aof.manifest": b"file base.rdb seq 1 type b\n", "appendonlydir/base.rdb": data}


@contextlib.contextmanager
def started(files, *arguments):
    cluster = nodes.Cluster(build.SERVER, 1, arguments)
    (node,) = cluster.nodes
    for name, data in files.items():
        path = pathlib.Path(node.directory, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
    try:
        node.start()
        yield node
    finally:
        cluster.__exit__()


def await_key(node, title):
    await_fact(lambda: node.ask("GET key") == VALUE, f"{title}: the key is loaded")


def expect_refusal(files, texts, *arguments):
    with started(files, *arguments) as node:
        status = node.process.wait(nodes.READY_SECONDS)
        check(status == 1 and all(text in node.log() for text in [*texts, PAGE]), f"{texts}: {node.log()}")
        check("start empty" not in node.log(), node.log())


@pytest.mark.smoke
@pytest.mark.parametrize("form", [as_dump, as_aof])
def test_imports(form):
    with started(form(STACK)) as node:
        await_key(node, "empty records")
        check(": scdtype00, ft_index0\n" in node.log(), f"the log names each module once: {node.log()}")
    expect_refusal(form(WITH_DATA), ["ft_index0", "--drop-modules"])
    expect_refusal(form(NEWER), ["RDB version 16", "rdb-version-check relaxed"], *STRICT)
    with started(form(NEWER), *RELAXED) as node:
        await_key(node, "a newer version")
        check(WARNING in node.log(), node.log())


@pytest.mark.parametrize(("data", "text"), UNKNOWN, ids=["type", "opcode", "compressed"])
def test_unknown_data(data, text):
    for form in as_dump, as_aof:
        expect_refusal(form(data), [text])
    printed, output = convert(data)
    check(text in printed and output is None, printed)
    checked = subprocess.run([build.SERVER, "--check-dump", "/dev/stdin"], input=data, capture_output=True, check=False)
    check(checked.returncode == 1 and text in checked.stderr.decode(), f"{checked}")
    with started({}, *Source(data).directive, *RELAXED) as node:
        await_log(node, text)
        check(node.ask("GET key").startswith(b"-LOADING"), "no part of the file is served")
    with started({}, *RELAXED) as node:
        nodes.await_ok(node, "SET key old")
        client = Connection(node)
        reply = client.do("RAFT", "RESTORE", "DATA", client.do("RAFT", "RESTORE", "BEGIN", len(data)), 0, data)
        check(text in reply, reply)


def test_compressed_dump_in_tools(directory):
    data, text = UNKNOWN[-1]
    path = directory / "dump.rdb"
    path.write_bytes(data)
    merged = subprocess.run([build.SERVER, "--merge-dumps", directory / "out", path], capture_output=True, check=False)
    check(merged.returncode == 1 and text in merged.stderr.decode(), merged)
    with started({}) as node:
        nodes.await_ok(node, "SET key value")
        restored = Admin.of([node]).run("restore", path, "--yes")
        check(restored.returncode == 1 and text in restored.stderr, restored)
        node.kill()
        path.rename(pathlib.Path(node.directory, "restore.rdb"))
        node.start()
        check(node.process.wait(nodes.READY_SECONDS) == 1 and text in node.log(), node.log())


def test_payloads():
    words = [b"RESTORE", b"other", b"0", NEWER_PAYLOAD]
    command = b"*4\r\n" + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)
    files = {"appendonly.aof": rdb(PLAIN_KEY) + command}
    expect_refusal(files, ["DUMP payload version"], *STRICT)
    with started(files) as node:
        await_key(node, "a newer payload")
        check(WARNING in node.log(), node.log())
        expect(node.ask("GET other"), b"$1\r\nv\r\n", "the restored key")
        restore = 'FUNCTION RESTORE "%s"' % "".join(f"\\x{byte:02x}" for byte in NO_FUNCTIONS)
        nodes.await_ok(node, "CONFIG SET rdb-version-check relaxed")
        nodes.await_ok(node, restore)
        nodes.await_ok(node, "CONFIG SET rdb-version-check strict")
        check(b"payload version" in node.ask(restore), "FUNCTION RESTORE follows the setting")


class Source(threading.Thread):
    """Answers every PSYNC with a full sync of one file, and then the stream."""

    def __init__(self, data, stream=b""):
        super().__init__(daemon=True)
        self.stream = stream
        self.data, self.listener = data, socket.create_server(("127.0.0.1", nodes.free_port([])))
        self.directive = ["--replicaof", *map(str, self.listener.getsockname())]
        self.start()
        scope.on_exit(self.stop)

    def run(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=[self.listener.accept()[0]], daemon=True).start()

    def stop(self):
        """The thread of a connection ends with its node."""
        self.listener.shutdown(socket.SHUT_RDWR)
        self.join()
        self.listener.close()

    def serve(self, peer):
        connection = Connection.__new__(Connection)
        connection.file = peer.makefile("rb")
        with peer, contextlib.suppress(OSError):
            while (words := connection.read())[0].upper() != "PSYNC":
                peer.sendall(b"+PONG\r\n" if words[0].upper() == "PING" else b"+OK\r\n")
            peer.sendall(b"+FULLRESYNC %s 0\r\n$%d\r\n%s" % (b"a" * 40, len(self.data), self.data + self.stream))
            connection.file.read()


def test_full_syncs():
    with started({}, *Source(STACK).directive) as node:
        await_key(node, "a full sync with empty records")
        await_log(node, "in the full sync: scdtype00, ft_index0\n")
    with started({}, *Source(WITH_DATA).directive) as node:
        await_log(node, f"--drop-modules (see {PAGE})")
    source = Source(NEWER)
    with started({}, *source.directive) as node:
        await_log(node, "set rdb-version-check relaxed")
        nodes.await_ok(node, "CONFIG SET rdb-version-check relaxed")
        nodes.await_ok(node, "REPLICAOF " + " ".join(source.directive[1:]))
        await_key(node, "a repeated full sync of a newer version")
    with started(as_dump(rdb(magic=b"REDIS0016")), *source.directive, *RELAXED) as node:
        await_key(node, "the setting applies to the first full sync of a former replica")


@pytest.mark.parametrize(("server", "version"), [("redis-8.8", 15), ("valkey-9.1", 81)])
def test_full_sync_of_a_newer_server(server, version):
    recording = servers.RECORDINGS / server
    source = Source(file_as_version((recording / "dump.rdb").read_bytes(), version))
    with started({}, *source.directive, "--redis-compatibility", "8") as node:
        await_fact(lambda: b"source_state:streaming" in node.ask("INFO replication"), "the full sync ends")
        sides = contents.read(contents.Client(node.address)), contents.load(recording / "dump.json")
        expect(contents.differences(*map(contents.without_idempotence, sides)), [], "the differences")


def test_indexes():
    dump, lacking, aof = ((RECORDINGS / name).read_bytes()
                          for name in ("hash-indexes.rdb", "synonyms-and-dictionary.rdb", "replicated.aof"))
    # The first three commands then create an index and its alias again.
    commands = aof + aof[:aof.index(b"*3\r\n$15\r\n_FT.ALIASUPDATE")]
    commands += b"*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n" + VALUE
    for title, files, arguments in (("an AOF", {"appendonly.aof": dump + commands}, []),
                                    ("a source", {}, Source(dump, commands).directive)):
        with started(files, *arguments) as node:
            await_key(node, title)
            client = Connection(node)
            expect(values.indexes(client), ["a", "full", "plain", "vectors"], f"the indexes of {title}")
            expect([values.definition(client, alias)[1] for alias in ("current", "one")], ["+full", "+a"], "aliases")
    expect_refusal(as_dump(lacking), ['"words" uses PHONETIC', "--drop-modules"])
    printed, output = convert(lacking, "--keep-modules", "json", "--drop-modules")
    check(printed.startswith('Dropped the search index "words": it uses PHONETIC') and output == convert(rdb())[1],
          printed)
    check('FILTER "@n > 0"' in convert(dump)[0], "the printed commands are quoted")


def test_suggestions():
    """The value is from a recorded dump of Redis 8."""
    recorded = (RECORDINGS / "synonyms-and-dictionary.rdb").read_bytes()
    dump = rdb(recorded[recorded.index(b"\x07\x08complete"):recorded.index(b"\xf7\x81\xb1")])
    add = b"*4\r\n$9\r\nFT.SUGADD\r\n$8\r\ncomplete\r\n$%d\r\n%s\r\n$1\r\n2\r\n"
    # Redis ignores a long string, but replicates the command.
    commands = add % (4, b"Hand") + add % (5000, b"h" * 5000) + b"*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n" + VALUE
    for title, files, arguments in (("an AOF", {"appendonly.aof": dump + commands}, []),
                                    ("a source", {}, Source(dump, commands).directive)):
        with started(files, *arguments) as node:
            await_key(node, title)
            expect(Connection(node).ask("FT.SUGGET complete h"), ["Hand", "hat"], title)
    check(b"hat\0" in convert(dump, "--keep-modules", "search")[1], "a conversion keeps them on request")


def convert(data, *options):
    with tempfile.TemporaryDirectory(prefix="hamok-test-") as root:
        pathlib.Path(root, "in.rdb").write_bytes(data)
        done = subprocess.run([build.SERVER, "--convert-dump", "in.rdb", "out.rdb", "--for", "redis-7.0", *options],
                              cwd=root, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        output = pathlib.Path(root, "out.rdb")
        expect(output.exists(), done.returncode == 0, f"{options}: only a success has an output")
        return done.stdout, output.read_bytes() if output.exists() else None


def test_old_time_series():
    """The id names the module and its encoding; the fields after it are not read."""
    letters = string.ascii_uppercase + string.ascii_lowercase + string.digits + "-_"
    module = sum(letters.index(letter) << 10 + 6 * place for place, letter in enumerate(reversed("TSDB-TYPE")))
    old, newer = (rdb(b"\x07\x01s\x81" + (module + encoding).to_bytes(8, "big") + b"\x02\x01\x00", PLAIN_KEY)
                  for encoding in (7, 10))
    remedy = "load the data into Redis 8 with its modules, run SAVE, and use that dump"
    for form in as_dump, as_aof:
        expect_refusal(form(old), [remedy])
    check(remedy in convert(old)[0] and remedy not in convert(newer)[0], "only an older encoding can be saved again")
    expect(convert(old, "--drop-modules")[1], convert(rdb(PLAIN_KEY))[1], "the series can still be dropped")
    with started({}, *Source(old).directive) as node:
        await_log(node, "upgrade the source to Redis 8")


def test_conversions():
    _, plain = convert(rdb(PLAIN_KEY))
    wrote = "Wrote 1 keys to out.rdb for Redis 7.0.\n"
    skipped = "Skipped the empty records of these modules: scdtype00, ft_index0.\n"
    expect(convert(STACK), (wrote + skipped, plain), "empty records")
    dropped = ("Dropped data of the module ft_index0 that belongs to no key.\n"
               'Dropped a key of the module ReJSON-RL in database 2: "doc\\n"\n')
    expect(convert(WITH_DATA, "--drop-modules"),
           (dropped + wrote + "Dropped 1 keys of modules.\n" + skipped, plain), "--drop-modules")
    expect(convert(file_as_version(NEWER, 15), *STRICT), (wrote, plain), "the newest known version")
    for options in [], RELAXED:
        printed, output = convert(NEWER, *options)
        check(WARNING in printed and wrote in printed and output == plain, f"a newer version: {printed}")
    for data, options, text in ((WITH_DATA, [], "add --drop-modules"), (NEWER, STRICT, "remove --rdb-version-check"),
                                (NEWER, STRICT, PAGE), (STACK, RELAXED[:1], "usage"),
                                (STACK, ["--rdb-version-check", "no"], "usage"), (STACK, ["--drop"], "usage")):
        printed, output = convert(data, *options)
        check(text in printed and output is None, f"{options}: {printed}")
