"""Vector sets on their way to Redis, which needs their links. Replicated state has our form, without links."""
import pathlib
import random
import struct
import subprocess

import pytest

from harness import build, nodes, programs
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.replicas import Replica, Stream, await_log, info
from harness.waits import await_fact, wait_until

pytestmark = pytest.mark.no_sanitizers

OURS, REDIS = bytes.fromhex("8185a9a892fb1eb400"), bytes.fromhex("81bde72da2bb1eb400")  # hamokvset, vectorset
REDIS_8 = ("listening-port", 7, "capa", "eof", "capa", "psync2", "capa", "rdb-channel-repl")


def vectors(count, dimension=16, seed=1):
    generator = random.Random(seed)
    return [struct.pack(f"<{dimension}f", *(generator.gauss(0, 1) for _ in range(dimension))) for _ in range(count)]


def do_all(client, commands):
    replies = []
    for at in range(0, len(commands), 500):
        client.socket.sendall(b"".join(request(*words) for words in commands[at:at + 500]))
        replies += [client.read() for _ in commands[at:at + 500]]
    return replies


def fill(client, key, values, *options):
    replies = do_all(client, [("VADD", key, "FP32", value, name, *options) for name, value in enumerate(values)])
    expect(set(replies), {1}, "VADD")


def read_bulk(client):
    line = client.file.readline()
    return client.file.read(int(line[1:]) + 2)[:-2] if line.startswith(b"$") else line


def dump(client, key):
    while True:
        client.send("DUMP", key)
        if not (payload := read_bulk(client)).startswith(b"-TRYAGAIN"):
            return payload


def logged_dump(client, key):
    do_all(client, [("MULTI",), ("SET", "written", 1), ("DUMP", key)])
    client.send("EXEC")
    expect([client.file.readline(), client.read()], [b"*2\r\n", "+OK"], "EXEC")
    return read_bulk(client)


def connect(node, *options):
    stream = Stream(node)
    expect(stream.do("REPLCONF", *options), "+OK", "REPLCONF")
    return stream


def full_sync(stream):
    """The reply and the file."""
    reply, line, file = stream.psync(), stream.first_line(), b""
    if not line.startswith("$EOF:"):
        return reply, stream.file.read(int(line[1:]))
    while not file.endswith(line[5:].encode()):
        piece = stream.file.read1()
        check(piece, "the file is complete")
        file += piece
    return reply, file


def go_online(stream, client):
    """As with a real replica, the first ACK may come too early."""
    def is_online():
        stream.send("REPLCONF", "ACK", 0)
        return "send_bulk" not in client.ask("INFO replication")
    await_fact(is_online, "the replica is online")


def convert(node, out, *options):
    result = subprocess.run([build.SERVER, "--convert-dump", f"{node.directory}/dump.rdb", out, "--for", *options],
                            capture_output=True, text=True, check=False)
    return result.returncode, result.stdout + result.stderr


def test_only_a_local_dump_has_links():
    with nodes.Cluster(build.SERVER, 1) as (node,), \
            nodes.Cluster(build.SERVER, 1, ["--search-vector-graphs", "no"]) as (without_graphs,):
        client, other = Connection(node), Connection(without_graphs)
        fill(client, "set", vectors(300), "SETATTR", "{}")
        expect([dump(client, "set")[1:10], logged_dump(client, "set")[1:10]], [REDIS, OURS], "the forms")
        expect(client.do("MIGRATE", *without_graphs.address, "set", 0, 60000, "COPY"), "+OK", "MIGRATE")
        expect(dump(other, "set"), logged_dump(client, "set"), "a node without graphs has our form of the same set")


def test_a_dump_waits_for_a_limited_time():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client = Connection(node)
        fill(client, "set", vectors(20000))
        replies = do_all(client, [("COPY", "set", "copy"), ("DUMP", "copy")])
        check(replies[1].startswith("-TRYAGAIN") and replies[1].endswith(" vectors are left"), replies[1][:200])
        check(int(replies[1].split()[-4]) > 17000, f"it gives up early if it cannot finish: {replies[1]}")
        fill(client, "small", vectors(2500))
        client.socket.sendall(request("COPY", "small", "copy", "REPLACE") + request("DUMP", "copy"))
        expect([client.read(), read_bulk(client)[1:10]], [1, REDIS], "a smaller set is linked at once")


def test_a_dump_counts_the_matrix():
    with nodes.Cluster(build.SERVER, 1, ["--memory-limit", "256mb"]) as (node,):
        client = Connection(node)
        for key, dimension in ("small", 10), ("large", 8000):
            client.do("VADD", key, "REDUCE", dimension, "FP32", vectors(1, 8000)[0], "a")
        expect(client.do("RESTORE", "copy", 0, dump(client, "small")), "+OK", "RESTORE")
        check(dump(client, "large").startswith(b"-OOM"), "DUMP is refused")


def test_a_full_sync_needs_memory_for_the_largest_set():
    with nodes.Cluster(build.SERVER, 1, ["--memory-limit", "256mb", "--maxmemory", "0"]) as (node,):
        client = Connection(node)
        add = ("local text = ('x'):rep(60000) "
               "for i = 1, 100 do redis.call('VADD', KEYS[1], 'VALUES', 1, 1, i + ARGV[1], 'SETATTR', text) end")
        for first in range(0, 2300, 100):
            await_fact(lambda first=first: client.do("EVAL", add, 1, "large", first) is None, "the set grows")
        check("memory for a copy of the largest vector set" in connect(node, *REDIS_8).psync(), "Redis is refused")
        fill(client, "small", vectors(10))
        client.ask("DEL large")
        await_fact(lambda: connect(node, *REDIS_8).psync().startswith("+FULLRESYNC"), "a small set is served")


def test_conversion(tmp_path):
    with nodes.Cluster(build.SERVER, 1) as (node,):
        client, out = Connection(node), tmp_path / "out.rdb"
        fill(client, "set", vectors(100))
        client.ask("HSETEX hash EX 1000 FIELDS 1 field value")
        expect(client.ask("SAVE"), "+OK", "SAVE")
        for options in ["redis-7.0"], ["valkey", "--keep-modules", "all"], ["valkey", "--keep-modules", "vectorset"]:
            status, output = convert(node, out, *options)
            check(status == 1 and "--for redis-8" in output and not out.exists(), f"{options}: {output}")
        expect(convert(node, out, "valkey", "--keep-modules", "all", "--drop-modules")[0], 0, "without the set")
        check(REDIS not in out.read_bytes(), "Valkey gets no set")
        expect(convert(node, out, "redis-8"), (0, f"Wrote 2 keys to {out} for Redis 8.\n"), "for Redis 8")
        file = out.read_bytes()
        check(file.startswith(b"REDIS0012") and REDIS in file and OURS not in file, "it has Redis's form")


def test_each_kind_of_replica():
    with nodes.Cluster(build.SERVER, 1, ["--repl-check-features", "no"]) as (node,):
        client = Connection(node)
        fill(client, "set", vectors(100))
        redis_7, valkey = REDIS_8[:6], (*REDIS_8[:6], "version", "9.1.0")
        check(connect(node, *redis_7).psync().endswith("add vectorset to replica-modules"), "Redis 7 is refused")
        client.ask("CONFIG SET replica-modules vectorset")
        check(connect(node, *valkey).psync().endswith("vector sets, which need Redis 8"), "Valkey is refused")
        check(REDIS in full_sync(connect(node, *redis_7))[1], "Redis 8 without repl-rdb-channel gets links")
        client.do("CONFIG", "SET", "replica-modules", "")
        backup = connect(node, "capa", "eof", "rdb-only", 1)
        backup.send("SYNC")
        check(OURS in backup.rdb(), "a backup is unchanged")

        for words in ("COPY", "set", "copy"), ("RESTORE", "restored", 0, dump(client, "set")):
            redis, hamok = connect(node, *REDIS_8), connect(node, *valkey, "capa", "hamok-vectorset")
            reply, file = full_sync(redis)
            check(REDIS in file and OURS not in file, "Redis 8 gets links")
            check(OURS in full_sync(hamok)[1], "Hamok gets our form")
            go_online(redis, client)
            for line in "VADD other VALUES 2 1 0 a", "VSETATTR other a {}", "VREM other a":
                client.ask(line)
                expect([redis.command(), hamok.command()], [line.split()] * 2, "the effect")
            client.do(*words)
            expect(hamok.command()[0], "RESTORE", "Hamok's stream")
            check(OURS not in redis.file.read(), "Redis's stream ends")
            await_log(node, "which Redis can get only in a full sync")
            _, replid, offset = reply.split()
            check(connect(node, *REDIS_8).psync(replid, int(offset) + 1).startswith("+FULLRESYNC"), "no partial sync")


def test_hamok_follows_a_copy():
    with nodes.Cluster(build.SERVER, 1) as (node,), nodes.Cluster(build.SERVER, 1) as (follower,):
        client, other = Connection(node), Connection(follower)
        fill(client, "set", vectors(10))
        other.do("REPLICAOF", *node.address)
        wait_until(lambda: other.ask("VCARD set") == 10, "the full sync")
        client.ask("COPY set copy")
        wait_until(lambda: other.ask("VCARD copy") == 10, "the stream")
        expect(info(client, "stats")["sync_full"], "1", "the number of full syncs")


def recall(client, key):
    queries = [("VSIM", key, "FP32", query, "COUNT", 10, "EF", 20, "WITHSCORES") for query in vectors(300, seed=2)]
    pairs = zip(do_all(client, queries), do_all(client, [(*query, "TRUTH") for query in queries]))
    return sum(float(score) >= float(truth[-1]) for found, truth in pairs for score in found[1::2]) / 3000


@programs.with_reference("redis_8")
def test_redis_8_uses_the_links(reference):
    values, kinds = vectors(3000), ("NOQUANT", "Q8", "BIN")
    with nodes.Cluster(build.SERVER, 1) as (node,), nodes.RedisServer(program=reference) as redis:
        client, own = Connection(node), Connection(redis)
        for kind in kinds:
            fill(client, kind, values, kind)
            fill(own, kind, values, kind)
        client.ask("EXPIRE Q8 1000")
        client.ask("HSETEX hash EX 1000 FIELDS 1 field value")
        expect(own.do("RESTORE", "k", 0, logged_dump(client, "Q8")), "-ERR Bad data format", "a logged DUMP")
        client.ask("SAVE")
        out = pathlib.Path(redis.directory) / "converted.rdb"
        expect(convert(node, out, "redis-8")[0], 0, "the conversion")
        with nodes.RedisServer(f"dir {out.parent}", f"dbfilename {out.name}", program=reference) as loaded, \
                Replica(node, program=reference) as replica:
            converted = Connection(loaded)
            await_fact(lambda: replica.has_caught_up(client) and converted.ask("PING") == "+PONG", "both have loaded")
            for server in converted, replica.connection:
                check(server.ask("TTL Q8") > 0 and server.ask("HTTL hash FIELDS 1 field")[0] > 0, "expiry is kept")
            client.ask("COPY BIN copy")
            await_fact(lambda: replica.connection.ask("VCARD copy") == len(values), "a full sync brings the copy")
            await_fact(lambda: replica.has_caught_up(client), "the replica is online")
            for kind in kinds:
                expect(own.do("RESTORE", "k", 0, dump(client, kind), "REPLACE"), "+OK", "RESTORE")
                found = [recall(own, "k"), recall(converted, kind), recall(replica.connection, kind)]
                check(min(found) >= recall(own, kind) - 0.02, f"the recall of {kind} is {found}")
                do_all(own, [("VADD", "k", "FP32", value, name, kind) for name, value in enumerate(values[::-6])])
                expect(set(do_all(own, [("VREM", "k", name) for name in range(len(values))])), {1}, "VREM")
