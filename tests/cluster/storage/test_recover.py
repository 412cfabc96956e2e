"""hamok-server --recover: a survivor's directory becomes a new cluster of one."""
import itertools
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.process import suspend
from harness.replicas import Stream, await_log, info
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until

NOBODY = 65534
LIBRARY = "#!lua name=kept\nredis.register_function('answer', function() return 42 end)"


@pytest.fixture
def node():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        yield node


def fingerprint(directory):
    return {str(path.relative_to(directory)): path.is_file() and path.read_bytes()
            for path in pathlib.Path(directory).rglob("*")}


def run(directory, *arguments, **options):
    return subprocess.run([build.SERVER, "--dir", directory, *map(str, arguments)], capture_output=True, text=True,
                          check=False, timeout=PATIENCE_SECONDS, **options)


def expect_refusal(directory, text, *arguments):
    before = fingerprint(directory)
    result = run(directory, *arguments)
    check(result.returncode == 1 and text in result.stderr, f"{arguments} is refused with {text!r}: {result}")
    expect(fingerprint(directory), before, f"{arguments} changes nothing")
    return result


def last_index(directory):
    return int(re.search(r"--confirm (\d+)\n", expect_refusal(directory, "is unchanged", "--recover").stderr)[1])


def recover(node):
    result = run(node.directory, "--recover", "--confirm", last_index(node.directory))
    assert result.returncode == 0, result
    return result


def start(node):
    node.start()
    wait_until(lambda: b"raft_serves:1" in node.ask("INFO raft"), f"the node serves:\n{node.log()}", [node])
    return Connection(node)


def voters(node):
    return Connection(node).info("raft_num_voting_nodes")


def log_files(node):
    return sorted(pathlib.Path(node.directory).glob("log-*[0-9]"))


def await_in_log(node, text):
    wait_until(lambda: any(text in path.read_bytes() for path in log_files(node)), f"{text} is on the disk")


# --- a cluster -----------------------------------------------------------------------------------

def fill(client):
    for command in ("SET counter 7", "SET lease holder EX 1000", "ACL SETUSER reports on >secret +get ~*",
                    "CONFIG SET hash-max-listpack-entries 77"):
        expect(client.ask(command), "+OK", command)
    client.ask("RAFT SNAPSHOT")
    client.do("FUNCTION", "LOAD", LIBRARY)
    return client.do("SCRIPT", "LOAD", "return 1")


def check_contents(client, script):
    expect(client.ask("MGET counter tail"), ["7", "only-on-the-survivor"], "the keys, with the uncommitted one")
    check(900 < client.ask("TTL lease") <= 1000, "the expiry")
    expect(client.ask("CONFIG GET hash-max-listpack-entries")[1], "77", "the setting")
    expect([client.ask("FCALL answer 0"), client.do("EVALSHA", script, 0)], [42, 1], "the function and the script")
    expect(client.ask("AUTH reports secret"), "+OK", "the user")


def test_lost_quorum():
    with nodes.Cluster(build.SERVER, 3, ["--raft-history", "1h", "--raft-election-timeout", "1000"]) as cluster:
        survivor = nodes.leader(cluster)
        lost = [node for node in cluster if node is not survivor]
        client, waiter, subscriber = Connection(survivor), Connection(lost[0]), Connection(lost[1])
        script = fill(client)
        subscriber.ask("SUBSCRIBE news")
        waiter.send("BLPOP", "jobs", 0)
        wait_until(lambda: waiter_count(lost[0]) == "1", "the client is blocked")
        replication_id, offset = Stream(survivor).full_sync()
        old_cluster = cluster_id(survivor)
        for node in lost:
            suspend(node)
        client.send("SET", "tail", "only-on-the-survivor")
        await_in_log(survivor, b"only-on-the-survivor")
        result = run(survivor.directory, "--recover")
        check(result.returncode == 1 and "it is in use" in result.stderr, f"a running node: {result}")
        for node in cluster:
            node.kill()

        index = last_index(survivor.directory)
        expect_refusal(survivor.directory, "is not its last index", "--recover", "--confirm", index - 1)
        warnings = recover(survivor).stderr
        for text in ("will be lost", "fencing tokens", "can still form the old cluster"):
            check(text in warnings, f"the warning {text!r}: {warnings}")
        expect_refusal(survivor.directory, "has been recovered before", "--recover", "--confirm", index)
        old = os.path.join(survivor.directory, "before-recovery-1")
        expect(run(old, "--list").returncode, 0, "the old directory and its history can be read")

        client = start(survivor)
        expect([client.ask("RPUSH jobs one"), client.ask("LLEN jobs"), client.ask("PUBLISH news x")], [1, 1, 0],
               "the lost nodes' clients are gone")
        check(cluster_id(survivor) != old_cluster and info(client)["master_replid"] != replication_id, "new ids")
        check(Stream(survivor).psync(replication_id, offset + 1).startswith("+FULLRESYNC"), "no partial resync")
        check_contents(client, script)
        check("corrupt" not in survivor.log(), survivor.log())

        lost[0].start()
        await_log(lost[0], "belongs to another cluster")
        expect(voters(survivor), "1", "an old node is refused")
        lost[0].kill()
        for node in lost:
            shutil.rmtree(node.directory)
            node.start()
        await_fact(lambda: voters(survivor) == "3", "empty nodes join at the old addresses")
        check(nodes.equal_states(cluster), "the nodes have the same state")
        nodes.await_ok(lost[0], "SET later 1")
        check_contents(Connection(lost[0]), script)


def waiter_count(node):
    return Connection(node).info("blocked_clients")


def cluster_id(node):
    return re.search(r"^cluster (\w+)$", pathlib.Path(node.directory, "node").read_text("ascii"), re.M)[1]


@pytest.mark.smoke
def test_joined_node_with_source():
    """The survivor has --join in its command line, and an id other than 1."""
    with nodes.Cluster(build.SERVER, 1, ["--raft-secret", shards.SECRET]) as (first,), RedisServer() as redis:
        node = nodes.Node(build.SERVER, nodes.free_port([]), first.directory + "-joined",
                          ["--raft-secret", shards.SECRET, "--join", "%s:%d" % first.address])
        try:
            client, source = start(node), Connection(redis)
            source.ask("CONFIG SET repl-diskless-sync-delay 0")
            source.ask("SET early 1")
            expect(client.do("REPLICAOF", *redis.address), "+OK", "REPLICAOF")
            wait_until(lambda: node.ask("GET early") == b"$1\r\n1\r\n", "the full sync")
            first.kill()
            node.kill()
            recover(node)
            source.ask("SET late 2")
            client = start(node)
            await_fact(lambda: client.ask("MGET early late") == ["1", "2"], "the link to the source continues")
        finally:
            node.kill()


def test_corrupt_log(node):
    client = Connection(node)
    for value in ("intact", "to-be-corrupted", "after-the-corruption"):
        client.do("SET", "key", value)
    node.kill()
    (path,) = (path for path in log_files(node) if b"to-be-corrupted" in path.read_bytes())
    path.write_bytes(path.read_bytes().replace(b"to-be-corrupted", b"to-be-corrupteD"))
    if os.geteuid() == 0:
        subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", node.directory], check=True)
    check("the Raft log is corrupt" in recover(node).stderr, "the loss is announced")
    expect(len({path.stat().st_uid for path in pathlib.Path(node.directory).rglob("*")}), 1, "the files' owner")
    expect(start(node).ask("GET key"), "intact", "the intact part of the log")
    node.kill()


def test_bad_input(node):
    node.kill()
    recover(node)
    start(node)
    node.kill()
    for text, arguments in (("requires the last index", ("--recover", "--confirm", "yes")),
                            ("requires a value", ("--recover", "--confirm")),
                            ("cannot be used with", ("--recover", "--until-index", 1)),
                            ("cannot be used with", ("--recover", "--port", 1)),
                            ("requires --recover", ("--list", "--confirm", 1))):
        expect_refusal(node.directory, text, *arguments)
    snapshot = pathlib.Path(node.directory, "snapshot.rdb")
    snapshot.write_bytes(snapshot.read_bytes()[:-20])
    expect_refusal(node.directory, "snapshot.rdb is corrupt", "--recover")
    empty = node.directory + "-empty"
    os.mkdir(empty)
    expect_refusal(empty, "not a node's data directory", "--recover", "--confirm", 0)
    for name in "lock", "before-recovery-1/node":
        shutil.copy(os.path.join(node.directory, name), empty)
    expect_refusal(empty, "no intact log entry", "--recover", "--confirm", 0)


# --- interruptions -------------------------------------------------------------------------------

@pytest.mark.long
@pytest.mark.no_sanitizers
@pytest.mark.parametrize("tries_both", [pytest.param(False, id="in_turn", marks=pytest.mark.full),
                                        pytest.param(True, id="both", marks=pytest.mark.long)])
def test_interruptions(node, tries_both):
    """After any failure the directory is the old one, or a start or another run makes it the new one.
    Each step fails by a crash or a full disk, or by both."""
    library = build.preload("failing_step")
    client = Connection(node)
    for command in ("SET early 1", "RAFT SNAPSHOT", "SET late 2"):
        client.ask(command)
    node.kill()
    original = node.directory + "-original"
    os.rename(node.directory, original)
    pathlib.Path(original, "log-0000000099.new").touch()  # The kill may leave such an unfinished spare segment.
    index, old_names = last_index(original), set(os.listdir(original))
    unfinished = {path.name for path in pathlib.Path(original).glob("log-*.new")}
    confirmation = ("--recover", "--confirm", index)
    outcomes = set()
    steps = (sign * number for number in itertools.count(1) for sign in (-1, 1))
    for step in (step for step in steps if tries_both or (step < 0) == (step % 2 == 0)):
        shutil.rmtree(node.directory, ignore_errors=True)
        shutil.copytree(original, node.directory, copy_function=os.link)
        result = run(node.directory, *confirmation, env={"LD_PRELOAD": library, "HAMOK_FAILING_STEP": str(step)})
        if result.returncode == 0:
            break
        names = set(os.listdir(node.directory))
        if step > 0 and "is unchanged" in result.stderr:
            check("there is no space" in result.stderr and names == old_names, f"step {step}: {result}, {names}")
        if "recovery.part" in names:
            check("was interrupted" in run(node.directory, "--list").stderr, f"step {step}: a mixture is not read")
        is_committed = not names.isdisjoint({"recovery.part", "before-recovery-1"})
        by_start = is_committed and step % 8 == 0
        if not by_start and "before-recovery-1" not in names:
            expect(run(node.directory, *confirmation).returncode, 0, f"step {step}: the second run")
        if by_start:
            expect(start(node).ask("MGET early late"), ["1", "2"], f"step {step}: the data")
            node.kill()
        else:
            expect(set(os.listdir(node.directory)) - {"known-dumps"},
                   {"access", "before-recovery-1", "last-run", "lock", "node", "recovered", "snapshot.rdb"},
                   f"step {step}")
            check(pathlib.Path(node.directory, "last-run").samefile(pathlib.Path(original, "last-run")),
                  f"step {step}: the record of the dump, the AOF and the configuration stays with them")
            check(f"2 keys: term 2, last index {index + 1}," in run(node.directory, "--recover").stdout,
                  f"step {step}: the new directory")
        old = pathlib.Path(node.directory, "before-recovery-1")
        kept = old_names - {"lock", "known-dumps", "last-run"} - (unfinished if by_start else set())
        check(all(old.joinpath(name).samefile(pathlib.Path(original, name)) for name in kept),
              f"step {step}: the old files are kept, but every start deletes unfinished segments")
        outcomes.add((is_committed, by_start))
    expect(len(outcomes), 3, "failures before and after the commit point")


# --- shards --------------------------------------------------------------------------------------

@pytest.mark.no_sanitizers
def test_one_of_three_shards():
    with shards.Shards(build.SERVER, [3, 1, 1]) as (group, target, third):
        moved, kept = shards.tag_in(0, 99), shards.tag_in(1000, 1999)
        for key in moved, kept:
            expect(group.do("SET", key, "old"), "+OK", "SET")
        survivor = nodes.follower(group)
        check(nodes.equal_states(group), "the survivor has both keys")
        survivor.kill()
        shards.migrate(group, target, (0, 99))
        expect(target.do("SET", moved, "new"), "+OK", "SET after the move")
        lost = group.running()
        for node in *lost, third[0]:
            node.kill()

        check("only after all other shards have confirmed" in recover(survivor).stderr, "the warning")
        client = start(survivor)
        await_fact(lambda: shards.is_error(client.do("GET", moved), "-MOVED"), "it learns of the move")
        expect(client.do("GET", kept), "-CLUSTERDOWN Hash slot not served", "while a shard is down")
        third.restart()
        await_fact(lambda: client.do("GET", kept) == "old", "it serves after the confirmation")
        expect(client.ask("KEYS *"), [kept], "the keys of the moved slots are deleted")
        recovered = shards.Group([survivor])
        expect(shards.await_agreement([recovered, target, third]), [[(100, 16383)], [(0, 99)], []], "the slot map")
        await_log(target[0], "or replaced with --recover")

        for node in lost:
            node.start()
        await_fact(lambda: all("This shard was removed" in node.log() for node in lost), "the old group is refused")
        check(shards.is_error(shards.do(lost[0], "GET", kept)), "the old group serves no slot")
        for node in lost:
            node.kill()
            shutil.rmtree(node.directory)
        group.restart()
        shards.migrate(target, group, (0, 99))
        expect(shards.await_agreement([group, target, third]), [[(0, 16383)], [], []], "with three nodes again")
        expect(group.do("GET", moved), "new", "slots move to the new shard")
