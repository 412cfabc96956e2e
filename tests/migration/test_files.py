"""Hamok starts on the recorded files of Redis 8 and Valkey 9, and converts its own for the way back.

Converted dumps are loaded by the redis-server on PATH. In the long cases, Redis 8 and Valkey 9 load our dumps and
payloads too."""
import pathlib
import shutil
import subprocess

import pytest

from harness import build, nodes, programs, rdb
from harness.checks import check, expect
from harness.waits import PATIENCE_SECONDS, await_fact
from migration import contents, servers

REDIS, VALKEY = servers.RECORDINGS / "redis-8.8", servers.RECORDINGS / "valkey-9.1"

with_each_recording = pytest.mark.parametrize("recording", [REDIS, VALKEY], ids=lambda path: path.name)


def expect_contents(got, expected, text):
    """Only Redis 8 shows the IDMP settings of a stream, so they count if both sides have them."""
    if any(side == contents.without_idempotence(side) for side in (got, expected)):
        got, expected = contents.without_idempotence(got), contents.without_idempotence(expected)
    differences = contents.differences(got, expected)
    check(not differences, "\n  ".join([text, *differences]))


def hamok(files, arguments=(), configuration=None):
    """A single node, which waits for one election timeout after an import."""
    timing = ["--raft-heartbeat-interval", "10", "--raft-election-timeout", "40"]
    return servers.running(build.SERVER, files, [*timing, *arguments], configuration=configuration)


def expect_setting(node, value, text):
    await_fact(lambda: node.client("CONFIG", "GET", "redis-compatibility")[1] == value,
               f"{text}: redis-compatibility is {value}")


def refusal(files, arguments=()):
    try:
        with hamok(files, arguments):
            return "the node started"
    except servers.StartFailure as failure:
        return str(failure)


def expect_in(text, part):
    check(part in text, f"{part!r} is not in {text!r}")


def save(node, path):
    node.client("SAVE")
    path.write_bytes(pathlib.Path(node.directory, "dump.rdb").read_bytes())
    return path


# --- their files -----------------------------------------------------------------------------

def restore_all(client, payloads, expected):
    client("FLUSHALL")
    for name, payload in payloads.items():
        database, key = name.split("/", 1)
        client("SELECT", database)
        client("RESTORE", key, max(expected[name][1], 0), bytes.fromhex(payload), "ABSTTL")


@pytest.mark.smoke
@with_each_recording
def test_dump_and_payloads(recording, directory):
    expected = contents.load(recording / "dump.json")
    with hamok({"dump.rdb": recording / "dump.rdb"}) as (node,):
        expect_setting(node, "8", f"{recording.name}: dump.rdb")
        expect_contents(contents.read(node.client), expected, f"{recording.name}: dump.rdb")
        expect(node.client("FCALL", "answer", 0), 42, "a function of the dump")
        backup = save(node, directory / f"from-{recording.name}.rdb")
        expect(backup.read_bytes()[:9], b"REDIS0012", "a dump with field expiry")

        node.kill()
        node.start()
        servers.await_serving(node)
        node.client = contents.Client(node.address)
        expect_contents(contents.read(node.client), expected, f"{recording.name}: after a restart")
        expect_setting(node, "8", "after a restart")

        restore_all(node.client, contents.load(recording / "payloads.json"), expected)
        expect_contents(contents.read(node.client), expected, f"{recording.name}: RESTORE")

        for _, key in contents.keys(node.client):
            if node.client("TYPE", key) == "hash":
                node.client("DEL", key)
        expect(save(node, directory / "lowest.rdb").read_bytes()[:9], b"REDIS0010", "a dump without field expiry")


@pytest.mark.parametrize(("recording", "version", "is_known"),
                         [(REDIS, 15, True), (VALKEY, 81, True), (REDIS, 16, False), (VALKEY, 82, False)],
                         ids=["15", "81", "16", "82"])
@pytest.mark.parametrize("name", ["dump.rdb", "restore.rdb", "appendonlydir"])
def test_newer_version(recording, version, is_known, name, directory):
    """No server with these versions is packaged, so the recordings get another number and checksum."""
    is_aof = name == "appendonlydir"
    copy = directory / f"{version}-{name}"
    (shutil.copytree if is_aof else shutil.copy)(recording / (name if is_aof else "dump.rdb"), copy)
    file = copy / "appendonly.aof.2.base.rdb" if is_aof else copy
    file.write_bytes(rdb.file_as_version(file.read_bytes(), version))
    expected = contents.load(recording / ("appendonlydir.json" if is_aof else "dump.json"))
    with hamok({name: copy}, ["--rdb-version-check", "strict"] if is_known else []) as (node,):
        expect_contents(contents.read(node.client), expected, f"RDB {version}")
        expect(node.client("FCALL", "answer", 0), 42, "a function of the dump")
        expect(f"uses RDB version {version}, which is newer" in node.log(), not is_known, "the warning")
        expect(node.client("CONFIG", "GET", "rdb-version-check")[1], "strict", "the cluster's setting")


@pytest.mark.parametrize(("recording", "version"), [(REDIS, 15), (VALKEY, 81)], ids=["15", "81"])
def test_newer_version_in_a_running_cluster(recording, version):
    expected = contents.load(recording / "dump.json")
    data = rdb.file_as_version((recording / "dump.rdb").read_bytes(), version)
    payloads = {name: rdb.payload_as_version(bytes.fromhex(payload), version).hex()
                for name, payload in contents.load(recording / "payloads.json").items()}
    with hamok({}, ["--redis-compatibility", "8"]) as (node,):
        client = node.client
        client("RAFT", "RESTORE", "DATA", client("RAFT", "RESTORE", "BEGIN", len(data)), 0, data)
        expect_contents(contents.read(client), expected, "RAFT RESTORE")
        restore_all(client, payloads, expected)
        expect_contents(contents.read(client), expected, "RESTORE")
        functions = rdb.payload_as_version(client("FUNCTION", "DUMP").encode("latin-1"), version)
        client("FUNCTION", "FLUSH")
        client("FUNCTION", "RESTORE", functions)
        expect(client("FCALL", "answer", 0), 42, "FUNCTION RESTORE")


@programs.with_reference("redis_8")
@with_each_recording
def test_redis_8_restores(recording, reference):
    expected = contents.load(recording / "dump.json")
    with hamok({"dump.rdb": recording / "dump.rdb"}) as (node,), servers.running(reference, {}) as (redis,):
        restore_all(node.client, contents.load(recording / "payloads.json"), expected)
        payloads = {name: node.client("DUMP", key).encode("latin-1").hex() for name, key in contents.keys(node.client)}
        restore_all(redis.client, payloads, expected)
        redis.client("FUNCTION", "RESTORE", node.client("FUNCTION", "DUMP"))
        expect_contents(contents.read(redis.client), expected, "our payloads in Redis 8")


@with_each_recording
def test_aof(recording):
    """Only an RDB base selects the setting."""
    for name, setting in (("appendonlydir", "8"), ("appendonly.aof", "7.0")):
        with hamok({name: recording / name}) as (node,):
            expect_setting(node, setting, f"{recording.name}: {name}")
            expected = contents.load(recording / f"{name}.json")
            expect_contents(contents.read(node.client), expected, f"{recording.name}: {name}")


def test_cluster():
    """Only one node has the dump, and the others fetch it."""
    expected = contents.load(VALKEY / "dump.json")
    with servers.running(build.SERVER, {"dump.rdb": VALKEY / "dump.rdb"}, count=3) as cluster:
        for node in cluster:
            expect_setting(node, "8", "three nodes")
            expect_contents(contents.read(node.client), expected, "three nodes")
        check(nodes.equal_states(cluster), "three nodes have one digest")


def test_setting_is_kept(directory):
    """The directive has precedence over the dump, and so has the setting of a backup."""
    with hamok({"dump.rdb": REDIS / "dump.rdb"}, ["--redis-compatibility", "7.0"]) as (node,):
        expect_setting(node, "7.0", "the directive and a newer dump")
        backup = save(node, directory / "backup.rdb")
    with hamok({"dump.rdb": backup}) as (node,):
        expect_setting(node, "7.0", "a backup with field expiry")


def test_refusals(directory):
    cut = directory / "cut.rdb"
    cut.write_bytes((VALKEY / "dump.rdb").read_bytes()[:9])
    text = refusal({"dump.rdb": cut})
    check("dump.rdb" in text and "byte 9" in text, f"file and offset: {text}")
    expect_in(refusal({"dump.rdb": REDIS / "array.rdb"}),
              'key "unsupported": an array: not supported by this version: on the source, delete')


def expect_users(node, text):
    """With an open default user, a node may serve just before the other users are in its log."""
    await_fact(lambda: node.client("ACL", "USERS") == ["app", "default", "disabled", "monitor", "newer"], text)
    expect(node.client("ACL", "DRYRUN", "app", "HSETEX", "app:1", "FIELDS", 1, "f", "v"), "OK", text)
    expect_in(node.client("ACL", "DRYRUN", "app", "HEXPIRE", "app:1", 1, "FIELDS", 1, "f"), "no permissions")


@with_each_recording
def test_configuration(recording, directory):
    """The stock file, every directive and the output of CONFIG REWRITE, as one file."""
    joined = directory / "joined.conf"
    parts = [recording / name for name in ("stock.conf", "all.conf", "rewritten.conf")]
    joined.write_text("".join(part.read_text() for part in parts if part.exists()))
    with hamok({"file": joined}, configuration="file") as (node,):
        expect_users(node, f"{recording.name}: CONFIG REWRITE")
        expect_setting(node, "8", "a configuration file does not select the setting")
        expect_in(node.log(), "locale-collate")
        expect(node.client("CONFIG", "REWRITE"), "OK", "our CONFIG REWRITE of their file")
    with hamok({"users.acl": recording / "users.acl"}, ["--aclfile", "users.acl"]) as (node,):
        expect_users(node, f"{recording.name}: ACL SAVE")


def test_newer_directives(directory):
    group = directory.group()
    arguments = ["--unixsocket", "socket", "--unixsocketgroup", group, "--primaryauth", "secret",
                 "--slowlog-entry-max-argc", "3", "--slowlog-entry-max-string-len", "4"]
    with hamok({}, arguments) as (node,):
        client = node.client
        expect(pathlib.Path(node.directory, "socket").group(), group, "unixsocketgroup")
        expect(client("CONFIG", "GET", "masterauth"), ["masterauth", "secret"], "an alias")
        client("CONFIG", "SET", "slowlog-log-slower-than", 0)
        client("MGET", "longer", "b", "c")
        expect(client("SLOWLOG", "GET", 1)[0][3], ["MGET", "long... (2 more bytes)", "... (2 more arguments)"],
               "the limits of the slow log")
        expect(client("CONFIG", "GET", "lookahead"), ["lookahead", "16"], "a newer directive by name")
        expect(client("CONFIG", "GET", "lookah*"), ["lookahead", "16"], "by pattern under 8")
        client("CONFIG", "SET", "redis-compatibility", "7.0")
        expect(client("CONFIG", "GET", "lookah*"), [], "by pattern under 7.0")
    expect_in(refusal({}, ["--import-mode", "yes"]), "expiry and eviction cannot be suspended")
    expect_in(refusal({}, ["--unixsocket", "socket", "--unixsocketgroup", "no-such-group"]), "there is no group")


# --- the way back ----------------------------------------------------------------------------

def convert(*arguments):
    """(exit status, output)."""
    done = subprocess.run([build.SERVER, "--convert-dump", *map(str, arguments)], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False, timeout=PATIENCE_SECONDS)
    return done.returncode, done.stdout


@pytest.fixture
def dump(recording, directory):
    """Our own dump of the recorded data."""
    with hamok({"dump.rdb": recording / "dump.rdb"}) as (node,):
        expect_setting(node, "8", f"{recording.name}: dump.rdb")
        return save(node, directory / f"from-{recording.name}.rdb")


@with_each_recording
def test_conversion(recording, dump, directory):
    expected, converted = contents.load(recording / "dump.json"), directory / "converted.rdb"
    files = {"dump.rdb": converted}
    status, output = convert(dump, converted, "--for", "redis-7.0")
    expect(status, 0, output)
    expect_in(output, f"Wrote {len(expected) - 1} keys")
    expect_in(output, "Dropped the expiry of 8 hash fields")
    expect("2 streams use idempotent XADD or XNACK" in output, "0/stream:nacked" in expected, output)
    expect_contents(servers.load("redis-server", files), contents.without_field_expiry(expected), "for Redis 7.0")

    status, output = convert(dump, converted, "--for", "valkey")
    check(status == 0 and "Dropped" not in output, output)
    expect(converted.read_bytes()[:9], b"VALKEY080", "the format for Valkey")
    expect_contents(servers.load(build.SERVER, files), expected, "for Valkey")


@programs.with_reference("redis_8")
@with_each_recording
def test_redis_8_loads_our_dump(recording, dump, reference):
    expect_contents(contents.without_idempotence(servers.load(reference, {"dump.rdb": dump})),
                    contents.load(recording / "dump.json"), "our dump in Redis 8")


@programs.with_reference("valkey")
@with_each_recording
def test_valkey_loads_our_conversion(recording, dump, directory, reference):
    converted = directory / "converted.rdb"
    status, output = convert(dump, converted, "--for", "valkey")
    expect(status, 0, output)
    expect_contents(servers.load(reference, {"dump.rdb": converted}), contents.load(recording / "dump.json"),
                    "for Valkey")


def test_conversion_failures(directory):
    source, target = directory / "in.rdb", directory / "out.rdb"
    source.write_bytes((REDIS / "dump.rdb").read_bytes()[:-1])
    target.write_bytes(b"kept")
    for arguments, text in (((source, target, "--for", "valkey"), "in.rdb: byte "),
                            ((REDIS / "array.rdb", target, "--for", "valkey"), 'key "unsupported"'),
                            ((directory / "missing", target, "--for", "valkey"), "missing"),
                            ((source, directory / "missing" / "out", "--for", "valkey"), "missing/out"),
                            ((source, source, "--for", "valkey"), "the same file"),
                            ((source, target, "--for", "redis"), "usage"),
                            ((source, target), "usage")):
        status, output = convert(*arguments)
        check(status == 1 and text in output, f"{arguments}: {status}, {output}")
    expect((sorted(directory.iterdir()), target.read_bytes()), ([source, target], b"kept"), "a failure changes nothing")
