"""Backup jobs written for one Redis, after the group has grown to shards: they get all keys or an error."""
import contextlib
import itertools
import os
import pathlib
import shutil
import subprocess

import pytest

from harness import build, dataset, nodes, scope, shards
from harness.admin import HAMOK_BACKUP
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import await_log, differences, info
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

pytestmark = pytest.mark.no_sanitizers

KEYS = [f"key{number}" for number in range(1000)]
LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"
CLUSTER_MODE = ("--cluster-enabled", "yes")
ONE_SHARD = "is the backup of one shard"


def run(*command, **environment):
    return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False,
                          env={**os.environ, "HAMOK_SERVER": str(build.SERVER), **environment})


def back_up(node):
    """The directory that hamok-backup --merge has written. A busy machine may make a shard miss its holds."""
    def attempt():
        result = run(HAMOK_BACKUP, "--merge", "%s:%d" % node.standalone, scope.directory())
        assert result.returncode == 0 or "no backup was made" in result.stderr, result.stderr
        return result.returncode == 0 and pathlib.Path(result.stdout.splitlines()[-1].removeprefix("Wrote "))

    return wait_until(attempt, "a backup")


def cluster_with(path, *arguments):
    cluster = nodes.Cluster(build.SERVER, 1, arguments)
    os.makedirs(cluster.nodes[0].directory)
    shutil.copy(path, f"{cluster.nodes[0].directory}/dump.rdb")
    return cluster


@contextlib.contextmanager
def redis_with(path):
    with nodes.RedisServer(f"dir {path.parent}", f"dbfilename {path.name}") as redis:
        await_log(redis, "Ready to accept connections")
        yield redis


def write(node, *lines):
    with Connection(node.standalone) as client:
        expect(client.do("MSET", *itertools.chain(*((key, key) for key in KEYS))), "+OK", "MSET")
        for line in lines:
            reply = client.ask(line)
            check(not shards.is_error(reply), f"{line}: {reply}")


def restore_in_cluster_mode(dump, keys):
    """Of the shard with the slots 0 to 8191."""
    (node,) = cluster_with(dump, *CLUSTER_MODE).nodes
    plain = list(node.command)
    result = run(*plain)
    check(result.returncode == 1 and ONE_SHARD in result.stdout + result.stderr
          and "add cluster-meet" in result.stdout + result.stderr, f"the start is refused: {result}")
    for arguments in (["--cluster-meet", "%s:%d" % node.address], []):  # The remedy, and a restart without it.
        node.command = plain + arguments
        node.start()
        await_fact(lambda: node.has_logged_ready() and "cluster_slots_vacant:8192" in node.do("CLUSTER", "INFO"),
                   "the group serves only the file's slots")
        expect([node.do("DBSIZE"), node.do("SAVE")], [keys, "+OK"], "its keys, and a new dump")
        node.kill()

    for is_as_in_the_chart in (False, True):
        (node,) = cluster_with(dump, *CLUSTER_MODE, "--cluster-slots", "0-16383").nodes
        node.command += ["--cluster-meet", "%s:%d" % node.address] * is_as_in_the_chart
        node.start()
        await_log(node, "Ready to accept connections")
        check(ONE_SHARD not in node.log(), "no warning if the group claims the file's slots")
        node.kill()


def test_save():
    with shards.Shards(build.SERVER, [1, 1], standalone=True) as (first, second), \
            Connection(first[0].standalone) as client:
        dump = pathlib.Path(first[0].directory, "dump.rdb")
        write(first[0])
        expect(client.do("SAVE"), "+OK", "SAVE on a shard that has all slots")
        check(client.do("LASTSAVE") > 0, "LASTSAVE there")
        with cluster_with(dump, *CLUSTER_MODE) as (node,):
            check(node.do("DBSIZE") == len(KEYS) and ONE_SHARD not in node.log(), "its file is complete")
        check("hamok-backup" in shards.do(second[0].standalone, "SAVE"), "SAVE on a shard without slots")

        shards.spread_slots([first, second])
        dump.unlink()
        for line in ("SAVE", "BGSAVE", "BGSAVE SCHEDULE", "LASTSAVE", "SYNC"):
            reply = client.ask(line)
            check(shards.is_error(reply, "-ERR") and "hamok-backup" in reply, f"{line}: {reply}")
        replies = [client.ask(line) for line in ("MULTI", "SET a 1", "BGSAVE", "EXEC")][-1]
        check("hamok-backup" in replies[1] and "BGSAVE SHARD" in replies[1], f"in a transaction: {replies}")
        check(not dump.exists() and client.info("rdb_bgsave_in_progress") == "0", "nothing was saved")

        expect(client.ask("BGSAVE shard"), "+Background saving started", "one shard on request")
        await_fact(lambda: info(client, "persistence")["rdb_bgsave_in_progress"] == "0", "the save ends")
        with cluster_with(dump) as (node,):
            expect(node.do("DBSIZE"), first.do("DBSIZE"), "the keys of one shard")
            check(f"# dump.rdb {ONE_SHARD}, and lacks the keys of 8192 of the 16384 slots" in node.log(), node.log())
        restore_in_cluster_mode(dump, first.do("DBSIZE"))
        with cluster_with(back_up(first[0]) / "dump.rdb", *CLUSTER_MODE) as (node,):
            expect(node.do("DBSIZE"), first.do("DBSIZE") + second.do("DBSIZE"), "a merged file starts in cluster mode")
        with redis_with(dump) as redis:
            check("only one shard" in redis.log(), "Redis logs it too")
        result = run(build.SERVER, "--convert-dump", dump, f"{scope.directory()}/out.rdb", "--for", "redis-7.0")
        check(result.returncode == 0 and ONE_SHARD in result.stderr, f"so does a conversion: {result}")

        expect(first.do("SAVE"), "+OK", "SAVE on the cluster port")
        expect(client.do("CONFIG", "SET", "save", "1 1"), "+OK", "save points")
        write(first[0])
        await_log(first[0], "The save points write only this shard's keys")


@pytest.mark.long
def test_one_file():
    lines = [f"{command} {tag}{command} {arguments}" for tag in (shards.tag_in(0, 100), shards.tag_in(16000, 16383))
             for command, arguments in (("RPUSH", "a 1 b"), ("HSET", "a 1 b 2"), ("SADD", "1 2 3"), ("ZADD", "1.5 a"),
                                        ("XADD", "1-1 a b"), ("SETRANGE", "3000000 end"), ("PFADD", "a b"))]
    with shards.Shards(build.SERVER, [1, 1, 1], standalone=True) as (first, second, third):
        write(first[0], *lines, "PEXPIREAT key1 4000000000123", "EXPIRE key2 5000", "ACL SETUSER ann on >pw +get ~*",
              "CONFIG SET maxmemory-policy volatile-lru", "SELECT 5", "SET other 1")
        expect(first.do("FUNCTION", "LOAD", LIBRARY), "lib", "FUNCTION LOAD")
        wanted = dataset.all_values(first[0].standalone)
        shards.migrate(first, second, (8192, 16383))
        expect(shards.start_migration(second, first, (9000, 15000)), "+OK", "slots move during the backup")
        backup = back_up(third[0])
        later = back_up(first[0])
    with cluster_with(backup / "dump.rdb") as (node,), redis_with(backup / "dump.rdb") as redis:
        for server in (node, redis):
            with Connection(server) as client:
                expect([client.ask(line) for line in ("DBSIZE", "PEXPIRETIME key1", "FCALL one 0")],
                       [len(KEYS) + len(lines), 4000000000123, 1], f"{server.command[0]} has loaded it")
                check(4000 < client.do("TTL", "key2") <= 5000, "a TTL")
            expect(differences(wanted, dataset.all_values(server.address)), [], "the values")
        expect([node.do("ACL", "USERS"), node.do("CONFIG", "GET", "maxmemory-policy")[1], node.do("SELECT", 5)],
               [["ann", "default"], "volatile-lru", "+OK"], "users and settings, but not cluster mode")
        check(ONE_SHARD not in node.log(), "no warning")

    files, out = sorted(backup.glob("shard-*.rdb")), backup / "out.rdb"
    corrupt, short = backup / "corrupt.rdb", backup / "short.rdb"
    corrupt.write_bytes(files[1].read_bytes().replace(b"key", b"kez", 1))
    short.write_bytes(files[1].read_bytes()[:-20])
    for inputs, error in (([files[0], files[2]], "no file has slot"), ([*files, files[1]], "in an earlier file too"),
                          ([files[0], later / "shard-1.rdb"], "of another backup"), ([files[0], corrupt], "checksum"),
                          ([files[0], short], "truncated"), ([backup / "manifest.txt"], "not an RDB file"),
                          ([backup / "none"], "can't read"), ([], "usage")):
        result = run(build.SERVER, "--merge-dumps", out, *inputs)
        check(result.returncode == 1 and error in result.stderr and not out.exists(), f"{error}: {result}")
    check("exists" in run(build.SERVER, "--merge-dumps", *files).stderr, "a forgotten OUT overwrites no file")
    result = run(HAMOK_BACKUP, "--merge", "127.0.0.1:1", backup, HAMOK_SERVER=str(backup / "none"))
    check(result.returncode == 1 and "HAMOK_SERVER" in result.stderr, f"without the server: {result}")


@pytest.mark.smoke
@pytest.mark.parametrize("sizes", [[1], [1, 1]])
def test_modules_and_field_expiry(sizes):
    """Only a single group can have search indexes."""
    tag = shards.tag_in(16000, 16383)
    reads = [f"JSON.GET {tag}j", f"BF.EXISTS {tag}b x", f"HPEXPIRETIME {tag}h FIELDS 2 a b", "FT._LIST", "DBSIZE"]
    arguments = ["--enabled-modules", "all", "--redis-compatibility", "8"]
    with shards.Shards(build.SERVER, sizes, arguments, spread=True, standalone=True) as ((node,), *others):
        write(node, f"JSON.SET {tag}j $ [1,2]", f"BF.ADD {tag}b x", f"HSET {tag}h a 1 b 2",
              f"HPEXPIREAT {tag}h 4000000000123 FIELDS 1 a", *([] if others else ["FT.CREATE idx SCHEMA a TAG"]))
        with Connection(node.standalone) as client:
            wanted = [client.ask(line) for line in reads]
        backup = back_up(node)
    with cluster_with(backup / "dump.rdb") as (node,), Connection(node) as client:
        expect([client.ask(line) for line in reads], wanted, "the data")
