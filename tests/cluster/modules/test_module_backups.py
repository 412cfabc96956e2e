"""JSON documents, filters, sketches and search indexes in DUMP payloads, backups, exports and converted dumps."""
import contextlib
import io
import pathlib
import shutil
import subprocess

import pytest

from harness import build, corpus, module_values as values, nodes, references
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS

pytestmark = pytest.mark.no_sanitizers

KEYS = values.keys()
DUMPS = pathlib.Path(references.MODULE_DUMPS.directory)
TOP_K_ID = 0x4e8a4af9360f1000


# --- the fields of a payload, without the choices of its writer (compression, integer strings) ----

def decompress(data):
    out, source = bytearray(), io.BytesIO(data)
    while control := source.read(1):
        size = control[0] >> 5
        if size == 0:
            out += source.read(control[0] + 1)
            continue
        size += source.read(1)[0] if size == 7 else 0
        distance = ((control[0] & 31) << 8 | source.read(1)[0]) + 1
        for _ in range(size + 2):
            out.append(out[-distance])
    return bytes(out)


def read_length(source):
    (first,) = source.read(1)
    if first >= 0x80:
        return int.from_bytes(source.read(4 if first == 0x80 else 8), "big")
    return first if first < 0x40 else (first & 0x3f) << 8 | source.read(1)[0]


def read_string(source):
    (first,) = source.read(1)
    if first == 0xc3:
        size, _ = read_length(source), read_length(source)
        return decompress(source.read(size))
    if first >= 0xc0:
        return b"%d" % int.from_bytes(source.read(1 << (first & 3)), "little", signed=True)
    source.seek(-1, io.SEEK_CUR)
    return source.read(read_length(source))


def fields_of(payload):
    source = io.BytesIO(payload)
    found = [source.read(1), read_length(source)]
    while tag := read_length(source):
        found.append((tag, {2: read_length, 4: lambda source: source.read(8), 5: read_string}[tag](source)))
    if found[1] == TOP_K_ID:  # Each record of its heap has a stale pointer, and padding.
        heap = found[7][1]
        found[7] = [(heap[at:at + 8], heap[at + 16:at + 20]) for at in range(0, len(heap), 24)]
    return found


# --- cases ---------------------------------------------------------------------------------------

def recorded_payloads(name):
    lines = [line for section in corpus.read(DUMPS / f"{name}-payloads.corpus") for line in section.lines]
    commands = [corpus.split_words(line.command) for line in lines if line.command.startswith("RESTORE")]
    return {words[1].decode(): words[3] for words in commands}


@pytest.mark.smoke
@pytest.mark.parametrize("name", ["bloom", "cuckoo", "cms", "topk", "tdigest"])
def test_filters_as_recorded(name):
    """The commands that made the recorded values make the same fields here."""
    wanted = recorded_payloads(name)
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        for line in corpus.read(DUMPS / f"{name}-payloads.corpus")[0].lines:
            client.do(*corpus.split_words(line.command))
        check(wanted, "there are recorded payloads")
        expect(client.ask("SAVE"), "+OK", "SAVE")
        file = pathlib.Path(node.directory, "dump.rdb").read_bytes()
        for key, payload in values.payloads(node, wanted).items():
            expect(fields_of(payload), fields_of(wanted[key]), f"the payload of {key}")
            start = file.index(b"\x07%c%s" % (len(key), key.encode())) + 2 + len(key)
            expect(fields_of(b"\x07" + file[start:]), fields_of(wanted[key]), f"{key} in the backup")


def test_documents_as_recorded():
    """Encoding 3, which valkey-json writes, is the one that both modules load."""
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        for key, payload in recorded_payloads("valkey-json").items():
            expect(client.do("RESTORE", key, 0, payload), "+OK", f"RESTORE {key}")
            expect(fields_of(values.payloads(node, [key])[key]),
                   [*fields_of(payload)[:2], (5, client.do("JSON.GET", key).encode())], key)


def run(*words):
    done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False,
                          errors="replace", timeout=PATIENCE_SECONDS)
    return done.returncode, done.stdout


@contextlib.contextmanager
def started_from(path):
    cluster = nodes.Cluster(build.SERVER, 1)
    directory = pathlib.Path(cluster.nodes[0].directory)
    directory.mkdir()
    shutil.copy(path, directory / "dump.rdb")
    with cluster as (node,):
        yield node


def expect_file(path, wanted):
    status, output = run("redis-check-rdb", path)
    check(status == 0 and "RDB looks OK" in output, f"redis-check-rdb {path.name}: {output}")
    with started_from(path) as node:
        values.expect_payloads(node, wanted, path.name)


def test_backup_and_export():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client, directory = Connection(node), pathlib.Path(node.directory)
        values.create(client, KEYS)
        earlier, index = values.payloads(node, KEYS), client.info("raft_last_applied_index")
        values.add(client, KEYS, "second")
        latest = values.payloads(node, KEYS)
        for name, options, wanted in (("all.rdb", [], latest), ("earlier.rdb", ["--until-index", index], earlier)):
            status, output = run(build.SERVER, "--dir", directory, "--export", directory.parent / name, *options)
            expect(status, 0, output)
            expect_file(directory.parent / name, wanted)
        expect(client.ask("SAVE"), "+OK", "SAVE")
        expect_file(directory / "dump.rdb", latest)


def test_conversion():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        values.create(client, KEYS)
        expect(client.ask("SAVE"), "+OK", "SAVE")
        out = pathlib.Path(node.directory).parent / "out.rdb"

        def convert(target, *options):
            return run(build.SERVER, "--convert-dump", f"{node.directory}/dump.rdb", out, "--for", target, *options)

        for arguments in (["redis-7.0"], ["valkey"], ["valkey", "--keep-modules", "json"]):
            status, output = convert(*arguments)
            check(status == 1 and "--keep-modules" in output and not out.exists(), f"{arguments}: {output}")
        for options in (["--keep-modules"], ["--keep-modules", "graph"]):
            check("usage" in convert("valkey", *options)[1], f"{options} is invalid")
        check(f"Dropped {len(KEYS)} keys of modules" in convert("redis-7.0", "--drop-modules")[1], "all keys are dropped")
        output = convert("valkey", "--keep-modules", "json", "--drop-modules")[1]
        check("Wrote 2 keys" in output and f"Dropped {len(KEYS) - 2} keys of modules" in output, output)
        with started_from(out) as other:
            values.expect_payloads(other, values.payloads(node, ["small:json", "large:json"]), "for Valkey")
        expect(convert("redis-7.0", "--keep-modules", "all")[0], 0, "--keep-modules all")
        expect_file(out, values.payloads(node, KEYS))


def expect_index(path, wanted):
    with started_from(path) as node:
        expect(values.definition(Connection(node)), wanted, f"the index in {path.name}")


def test_indexes_in_backups():
    with nodes.Cluster(build.SERVER, 1, ["--raft-history", "1h"]) as (node,):
        client, root = Connection(node), pathlib.Path(node.directory).parent
        values.create_index(client)
        client.ask("HSET product:1 name hat")
        wanted, index = values.definition(client), client.info("raft_last_applied_index")
        expect(client.ask("SAVE"), "+OK", "SAVE")
        shutil.copy(f"{node.directory}/dump.rdb", root / "saved.rdb")
        host, port = node.address
        expect(run("redis-cli", "-h", host, "-p", str(port), "--rdb", root / "fetched.rdb")[0], 0, "redis-cli --rdb")
        client.ask("FT.DROPINDEX products")
        expect(client.ask("SAVE"), "+OK", "the second SAVE")
        status, output = run(build.SERVER, "--dir", node.directory, "--export", root / "earlier.rdb",
                             "--until-index", index)
        expect(status, 0, output)
        for name in ("saved.rdb", "fetched.rdb", "earlier.rdb"):
            expect_index(root / name, wanted)
        check("RDB looks OK" in run("redis-check-rdb", root / "saved.rdb")[1], "redis-check-rdb")
        status, output = run("redis-server", "--port", "0", "--unixsocket", root / "socket", "--dir", root,
                             "--dbfilename", "saved.rdb")
        check(status == 1 and "ft_index0" in output, f"a Redis without the query engine refuses the file: {output}")


def test_indexes_in_conversions():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client, out = Connection(node), pathlib.Path(node.directory).parent / "out.rdb"
        values.create_index(client)
        wanted = values.definition(client)
        expect(client.ask("SAVE"), "+OK", "SAVE")
        convert = (build.SERVER, "--convert-dump", f"{node.directory}/dump.rdb", out, "--for", "redis-7.0")
        check("Kept 1 search indexes" in run(*convert, "--keep-modules", "search")[1], "the index is kept")
        expect_index(out, wanted)
        status, output = run(*convert)
        expect((status, output.splitlines()[2:]), (0, [values.INDEX, "FT.ALIASADD current products"]), output)
        check(b"products" not in out.read_bytes(), "the index is dropped")


def test_migrate():
    with nodes.Cluster(build.SERVER, 1) as (node,), nodes.Cluster(build.SERVER, 1) as (target,):
        client = Connection(node)
        values.create(client, KEYS)
        wanted = values.payloads(node, KEYS)
        expect(client.do("MIGRATE", *target.address, "", 0, 60000, "KEYS", *KEYS), "+OK", "MIGRATE")
        expect(client.do("EXISTS", *KEYS), 0, "the keys that are left")
        values.expect_payloads(target, wanted, "on the target")
