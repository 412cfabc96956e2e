"""CLUSTER BACKUP and hamok-backup with real processes: the reply, the files and their lifetime, restore points, and
backups under writes, migrations and failures. tests/unit/shards/test_cuts.c covers the races of the protocol."""
import contextlib
import glob
import itertools
import os
import pathlib
import re
import shutil
import subprocess
import threading

import pytest

from harness import build, nodes, shards
from harness.admin import HAMOK_BACKUP, HAMOK_REBALANCE
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import info
from harness.sentinels import fields
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

pytestmark = pytest.mark.no_sanitizers

SCRIPTS = build.ROOT / "scripts"
CHAIN_TAGS = 64
SNAPSHOT_BEGINS = "Background saving started"
# A busy machine may make a shard miss all its holds. The command may then be repeated.
TRANSIENT = re.compile("in time|before the mark|unreachable|CLUSTERDOWN|another backup")


def back_up(node, *words):
    """The reply of a complete backup, as a dictionary."""
    def attempt():
        reply = shards.do(node, "CLUSTER", "BACKUP", *words)
        assert not shards.is_error(reply) or TRANSIENT.search(reply), reply
        return not shards.is_error(reply) and fields(reply)

    backup = wait_until(attempt, "a complete backup")
    backup["shards"] = [fields(shard) for shard in backup["shards"]]
    return backup


def holders(shard, groups):
    """The nodes that the reply names."""
    return [node for group in groups for node in group if "%s:%d" % node.address in shard["nodes"].split()]


def files_of(node):
    return sorted(os.path.relpath(path, node.directory) for path in glob.glob(f"{node.directory}/cluster-backups/*"))


def read(path):
    with open(path, "rb") as file:
        return file.read()


def label_of(path):
    """The AUX field that names a file's cut. The writer may have compressed its value."""
    return re.search(rb"\xfa\x08raft-cut(.{20,70}?)\xfa", read(path), re.S)[1]


def keys_in(path):
    cluster = nodes.Cluster(build.SERVER, 1)
    os.makedirs(cluster.nodes[0].directory)
    shutil.copy(path, os.path.join(cluster.nodes[0].directory, "dump.rdb"))
    with cluster as (node,):
        return set(shards.do(node, "KEYS", "*"))


class Unstarted(shards.Shards):
    def __enter__(self):
        return self.groups


@contextlib.contextmanager
def restoring(paths):
    """Yields a new node for each file."""
    with Unstarted(build.SERVER, [1] * len(paths)) as groups:
        for (node,), path in zip(groups, paths):
            os.makedirs(node.directory)
            shutil.copy(path, os.path.join(node.directory, "dump.rdb"))
            node.command += ["--cluster-meet", *("%s:%d" % group[0].address for group in groups)]
            node.start()
        yield [node for (node,) in groups]


def restored_keys(paths):
    """The keys of each shard of a cluster that is restored from these files."""
    with restoring(paths) as restored:
        for node in restored:
            wait_until(lambda node=node: b"cluster_state:ok" in node.ask("CLUSTER INFO"), "the restore", restored)
        return [shards.do(node, "KEYS", "*") for node in restored]


def run_script(name, *arguments, **environment):
    """`name` is in scripts/, or an absolute path."""
    return subprocess.run([SCRIPTS / name, *arguments], capture_output=True, text=True,
                          timeout=PATIENCE_SECONDS, env={**os.environ, **environment}, check=False)


def fetch_backup(address, directory, *options, may_fail=False, **environment):
    """The directory that hamok-backup has written. It may fail if the only node with a file dies."""
    def attempt():
        result = run_script(HAMOK_BACKUP, *options, "%s:%d" % address, directory, **environment)
        assert result.returncode == 0 or may_fail or TRANSIENT.search(result.stderr), result.stderr
        return result.returncode == 0 and result.stdout.splitlines()[-1].removeprefix("Wrote ")

    return wait_until(attempt, "a fetched backup")


@pytest.mark.smoke
def test_one_group():
    with shards.Shards(build.SERVER, [3], witnesses=1) as (group,):
        follower = nodes.follower(group)
        expect(info(Connection(follower), "cluster").get("cluster_backup_id"), None, "no backup yet")
        expect(group.do("SET", "a", "1"), "+OK", "SET")
        first = back_up(follower)
        (shard,) = first["shards"]
        expect((shard["shard"], shard["slots"]), (group.do("CLUSTER", "MYSHARDID"), "0-16383"), "the shard")
        node = holders(shard, [group])[0]
        path = os.path.join(node.directory, shard["file"])
        saved = read(path)
        expect(group.do("SET", "b", "1"), "+OK", "a later write")
        expect(shards.do(node, "SAVE"), "+OK", "SAVE")
        expect(read(path), saved, "a later snapshot leaves the file alone")
        expect(keys_in(path), {"a"}, "the keys in the file")
        check(b"raft-cut" not in read(os.path.join(node.directory, "dump.rdb")), "a later file names no cut")
        expect(files_of(group.witnesses[0]), [], "a witness has no file")
        await_fact(lambda: info(Connection(node), "cluster").get("cluster_backup_id") == first["id"], "INFO has the id")
        expect(int(info(Connection(node), "cluster")["cluster_backup_time"]), first["time"] // 1000, "and the time")
        expect(info(Connection(node), "cluster").get("cluster_shard_id"), None, "the group has not become a shard")

        (newer,) = back_up(node)["shards"]
        for each in group:
            await_fact(lambda each=each: set(files_of(each)) <= {newer["file"]}, "the older file is deleted")
        expect(shards.do(node, "CLUSTER", "BACKUP", "VERIFY", first["id"]),
               f"-ERR the file of backup {first['id']} is not on this node", "VERIFY of the older one")


def test_second_backup_waits():
    """A restore that starts again after a failover can meet its own earlier backup."""
    with shards.Shards(build.SERVER, [1]) as ((node,),), Connection(node) as first, Connection(node) as second:
        for client in first, second:
            client.send("CLUSTER", "BACKUP")
        replies = [first.read(), second.read()]
        check(not any(map(shards.is_error, replies)), replies)
        check(fields(replies[0])["id"] != fields(replies[1])["id"], "each client gets its own backup")


def test_arguments_and_permissions():
    with shards.Shards(build.SERVER, [1]) as ((node,),), contextlib.closing(Connection(node)) as client:
        backup = back_up(node)
        name, path = backup["id"], os.path.join(node.directory, backup["shards"][0]["file"])
        size = os.path.getsize(path)
        integer = "-ERR value is not an integer or out of range"
        bad_id = "-ERR invalid backup id: it looks like 7-1a2b3c4d"
        for words, expected in ((["VERIFY", name], size), (["READ", name, 0, 5], "REDIS"), (["READ", name, 0, 0], ""),
                                (["READ", name, size, 9], ""), (["READ", name, 2 ** 63 - 1, 9], ""),
                                (["READ", name, 2 ** 63, 9], integer), (["READ", name, -1, 9], integer),
                                (["READ", name, 0, (8 << 20) + 1], "-ERR count must be at most 8388608"),
                                (["VERIFY", "../snapshot.rdb"], bad_id), (["VERIFY", "0" + name], bad_id),
                                (["VERIFY"], "-ERR syntax error"), (["NOFILES", "x"], "-ERR syntax error")):
            expect(client.do("CLUSTER", "BACKUP", *words), expected, f"CLUSTER BACKUP {words}")
        expect([client.do(*words) for words in (["MULTI"], ["CLUSTER", "BACKUP"], ["EXEC"])][2],
               ["-ERR CLUSTER BACKUP is not allowed in a transaction"], "in MULTI")
        check(client.do("CLUSTER", "BACKUP", "NOFILES").endswith("a node has raft-history off"), "NOFILES")

        for rules, error in ((["+@all", "-@admin"], "-NOPERM"), (["+cluster|backup"], "-NOPERM a backup contains"),
                             (["+cluster|backup", "+acl|list"], "REDIS")):
            expect(shards.do(node, "ACL", "SETUSER", "job", "reset", "on", ">secret", *rules), "+OK", "ACL SETUSER")
            expect(client.do("AUTH", "job", "secret"), "+OK", "AUTH")
            check(client.do("CLUSTER", "BACKUP", "READ", name, 0, 5).startswith(error), f"READ with {rules}")

        os.unlink(path)  # It is also snapshot.rdb.
        with open(path, "wb") as file:
            file.write(b"REDIS0010" + bytes(100))
        expect(client.do("CLUSTER", "BACKUP", "VERIFY", name), f"-ERR the file of backup {name} is corrupt", "VERIFY")


def test_no_file_is_an_error():
    with shards.Shards(build.SERVER, [1, 1]) as (first, (node,)):
        blocker = os.path.join(node.directory, "cluster-backups")
        with open(blocker, "w", encoding="ascii"):
            pass
        wait_until(lambda: "could not link its snapshot" in first.do("CLUSTER", "BACKUP"), "the error")
        expect(info(Connection(node), "cluster")["cluster_backup_id"], "", "INFO has no backup")
        expect(len(files_of(first[0])), 1, "failed attempts leave one file")
        os.unlink(blocker)
        expect(len(back_up(node)["shards"]), 2, "the next backup")


@contextlib.contextmanager
def with_faulty_disks(count):
    library = build.preload("faulty_disk")
    with Unstarted(build.SERVER, [count], ["--raft-disk-timeout", "3000"]) as (group,):
        for node in group:
            node.command[:0] = ["env", f"LD_PRELOAD={library}", f"HAMOK_FAULTY_DISK={node.directory}"]
        group.restart()
        yield group


@pytest.mark.long
def test_hung_disk():
    with with_faulty_disks(3) as group:
        leader = group.leader()
        hung = next(node for node in group if node is not leader)
        pathlib.Path(hung.directory + ".hung").touch()
        (shard,) = back_up(leader)["shards"]
        check(hung not in holders(shard, [group]), "the backup does not wait for that node, and does not name it")


@pytest.mark.long
def test_full_disk():
    with with_faulty_disks(1) as (node,), contextlib.closing(Connection(node)) as client:
        back_up(node)
        expect([client.do("SET", "a", "1"), client.do("SAVE")], ["+OK", "+OK"], "the file takes space of its own")
        pathlib.Path(node.directory + ".full").touch()
        wait_until(lambda: shards.is_error(client.do("SET", "a", "x" * 500000), "-MISCONF"), "a full log")
        await_fact(lambda: "Deleted the files in cluster-backups" in node.log(), "the node makes room")
        expect(files_of(node), [], "its files")


def test_hamok_backup(directory):
    with shards.Shards(build.SERVER, [1, 1], spread=True) as groups:
        low, high = shards.tag_in(0, 100), shards.tag_in(16000, 16383)
        expect(groups[0].do("SET", low, os.urandom(5 << 19).hex()), "+OK", "a file of several parts")
        expect(groups[1].do("SET", high, "x"), "+OK", "SET")
        oldest, *kept = [fetch_backup(groups[1][0].address, directory, "--keep", "2") for _ in range(3)]
        expect(set(glob.glob(f"{directory}/*")), set(kept), f"{oldest} is deleted")
        for number, (node,) in enumerate(groups):
            await_fact(lambda node=node: len(files_of(node)) == 1, "the node has one file")
            original = read(os.path.join(node.directory, *files_of(node)))
            check(read(f"{kept[1]}/shard-{number}.rdb") == original, "the copy is equal")
        expect(read(f"{kept[1]}/manifest.txt").decode().splitlines(),
               [f"shard-{number}.rdb {groups[number].do('CLUSTER', 'MYSHARDID')} {slots}"
                for number, slots in enumerate(("0-8191", "8192-16383"))], "the manifest")
        expect(label_of(f"{kept[1]}/shard-0.rdb"), label_of(f"{kept[1]}/shard-1.rdb"), "the files name one cut")
        check(label_of(f"{kept[0]}/shard-0.rdb") != label_of(f"{kept[1]}/shard-0.rdb"), "and another cut differs")

        expect(groups[0].do("ACL", "SETUSER", "job", "on", ">secret", "+cluster|backup"), "+OK", "ACL SETUSER")
        result = run_script(HAMOK_BACKUP, "--keep", "1", "%s:%d" % groups[0][0].address, directory,
                            REDIS_CLI="redis-cli --user job", REDISCLI_AUTH="secret")
        check(result.returncode == 1 and result.stderr.startswith("backup: "), f"a failure: {result}")
        expect(set(glob.glob(f"{directory}/*")), set(kept), "it deletes no backup, and leaves nothing")


@pytest.mark.long
def test_scripts_with_tls_and_resp3(directory):
    """The nodes have a plain port too, so the replies must name the TLS ports. The last shard gets no slots."""
    cluster = shards.Shards(build.SERVER, [1, 1, 1], meet=False)
    expect(run_script("certificates", directory).returncode, 0, "scripts/certificates")
    secure = [("127.0.0.1", nodes.free_port([])) for _ in cluster.groups]
    for (node,), (_, port) in zip(cluster.groups, secure):
        node.command += ["--tls-port", str(port), "--tls-ca-cert-file", f"{directory}/ca.crt",
                         "--tls-cert-file", f"{directory}/server.crt", "--tls-key-file", f"{directory}/server.key"]
    client = (f"redis-cli --tls --cacert {directory}/ca.crt "
              f"--cert {directory}/client.crt --key {directory}/client.key")
    with cluster as groups:
        # Enough keys that hamok-rebalance has to wait for the migration.
        expect(groups[0].do("EVAL", "for i = 0, 9999 do redis.call('SET', 'k' .. i, i) end", 0), None, "EVAL")
        moved = {key for key in map("k{}".format, range(10000)) if shards.key_slot(key) >= 8192}
        result = run_script(HAMOK_REBALANCE, *("%s:%d" % node.address for (node,) in groups[:2]),
                            REDIS_CLI="redis-cli -3")
        assert result.returncode == 0, result
        shards.meet(groups[2], groups[0])
        shards.await_agreement(groups)
        for protocol in ("-2", "-3"):
            backup = fetch_backup(secure[1], f"{directory}/backups", REDIS_CLI=f"{client} {protocol}")
            expect(read(f"{backup}/manifest.txt").decode().splitlines(),
                   [f"shard-{number}.rdb {groups[number].do('CLUSTER', 'MYSHARDID')} {slots}"
                    for number, slots in enumerate(("0-8191", "8192-16383", ""))], f"the manifest with {protocol}")
            check(keys_in(f"{backup}/shard-1.rdb") == moved, f"the keys with {protocol}")


def test_restore_points(directory):
    with shards.Shards(build.SERVER, [1, 1], ["--raft-history", "1h"], spread=True) as groups, \
            shards.Client(*groups) as client:
        keys = [shards.tag_in(*slots) for slots in shards.even_ranges(2)]
        for key in keys:
            expect(client.do("SET", key, 1), "+OK", "SET")
        point = back_up(groups[0][0], "NOFILES")
        expect([shard["file"] for shard in point["shards"]], ["", ""], "the reply names no file")
        expect(files_of(groups[0][0]), [], "and there is none")
        other = Connection(groups[1][0])
        await_fact(lambda: info(other, "cluster")["cluster_restore_point_id"] == point["id"], "INFO has the id")
        shown = info(other, "cluster")
        expect(int(shown["cluster_restore_point_time"]), point["time"] // 1000, "and the time")
        expect(shown["cluster_backup_id"], "", "it is no backup")
        check(int(shown["cluster_backup_pause_ms"]) <= point["pause_ms"], "this shard's pause")
        check(int(shown["cluster_backup_aborted_cuts"]) < int(point["id"].partition("-")[0]), "the failed attempts")
        for group in groups:
            expect(group.do("FLUSHALL"), "+OK", "FLUSHALL")
        later = back_up(groups[0][0])

        def offline(node, *options):
            return subprocess.run([build.SERVER, "--dir", node.directory, *options], capture_output=True, text=True,
                                  timeout=PATIENCE_SECONDS, check=False)

        for number, (node,) in enumerate(groups):
            await_fact(lambda node=node: re.findall(r"--restore-point (\S+)", offline(node, "--list").stdout)[-1:]
                       == [later["id"]], "--list has the restore points")
            for cut in (point, later):
                path = f"{directory}/{cut['id']}-{number}.rdb"
                result = offline(node, "--export", path, "--restore-point", cut["id"])
                check(f"index {cut['shards'][number]['index']}," in result.stdout, f"the export: {result}")
        before, after = (sorted(glob.glob(f"{directory}/{cut['id']}-*")) for cut in (point, later))
        expect(restored_keys(before), [[key] for key in keys], "the restore of the first")
        expect(restored_keys(after), [[], []], "the restore of the second")
        with restoring([before[0], after[1]]) as (first, second):
            await_fact(lambda: re.search(rb"cluster_claim_problem:.*backup", second.ask("CLUSTER INFO")),
                       "a file of another cut is refused")
            check("vacant slots" in shards.do(first, "CLUSTER", "BACKUP"), "an incomplete restore gives no backup")
            check("has not joined" in shards.do(second, "CLUSTER", "BACKUP"), "nor does a group that waits")
        for options, error in ((["9-00000000"], "has no restore point 9-00000000"), (["9"], "requires an id"),
                               ([point["id"], "--until-index", "1"], "cannot be used with")):
            result = offline(groups[0][0], "--export", f"{directory}/none.rdb", "--restore-point", *options)
            check(result.returncode == 1 and error in result.stderr, f"{options}: {result}")


def link(number):
    return f"{{{number % CHAIN_TAGS}}}link:{number}"


class Chain(threading.Thread):
    """Writes one key after the other, all over the slots."""

    def __init__(self, groups):
        super().__init__(daemon=True)
        self.groups, self.length, self.ends = groups, 0, threading.Event()

    def run(self):
        with shards.Client(*self.groups) as client:
            while not self.ends.is_set():
                with contextlib.suppress(OSError):
                    self.length += client.do("SET", link(self.length), "x") == "+OK"

    def grow(self):
        """Returns the length after more links than there are tags."""
        wanted = self.length + CHAIN_TAGS
        wait_until(lambda: self.length >= wanted, "the chain grows")
        return self.length


def check_chain(directory, length):
    keys = list(itertools.chain(*restored_keys(glob.glob(f"{directory}/*.rdb"))))
    check(sorted(keys) == sorted(map(link, range(len(keys)))), f"{directory} has a prefix of the chain, each key once")
    check(len(keys) >= length, f"it has {len(keys)} links, and {length} were acknowledged before")


def kill_at_mark(node, snapshots, has_ended):
    """Kills the node when it begins one more snapshot than this, or else after the backup."""
    while node.log().count(SNAPSHOT_BEGINS) == snapshots and not has_ended.wait(0.001):
        pass
    node.kill()


@pytest.mark.long
def test_chain_under_faults(directory):
    with shards.Shards(build.SERVER, [3, 3, 1], spread=True) as groups:
        first, second, third = groups
        chain, backups = Chain(groups), {}
        chain.start()
        try:
            for source, target, slots in ((first, second, (0, 5000)), (second, third, (5461, 9000)),
                                          (third, first, (11000, 15000))):
                length = chain.grow()
                expect(shards.start_migration(source, target, slots), "+OK", "CLUSTER MIGRATESLOTS")
                backups[fetch_backup(third[0].address, directory)] = length
                victim, has_ended = first if source is third else source, threading.Event()
                leader = victim.leader()
                killer = threading.Thread(target=kill_at_mark, daemon=True,
                                          args=(leader, leader.log().count(SNAPSHOT_BEGINS), has_ended))
                if source is third:  # The command has to wait for an election.
                    has_ended.set()
                length = chain.length
                killer.start()
                backups[fetch_backup(third[0].address, directory, may_fail=True)] = length
                has_ended.set()
                killer.join()
                victim.restart()
                expect(shards.await_jobs(source)[0]["state"], "success", "the migration")
        finally:
            chain.ends.set()
            chain.join()
        for path, length in backups.items():
            check_chain(path, length)
        for group in groups:
            check(nodes.equal_states(group), "the nodes agree")
