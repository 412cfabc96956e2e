"""CONFIG SET maxmemory holds for the whole group, and a line in a file only for its node."""
import pathlib

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection
from harness.memory_limits import exhaust, limited, pipeline
from harness.replicas import await_log
from harness.waits import await_fact, wait_until

CACHE = ["--maxmemory-policy", "allkeys-lru"]


def set_limit(node, *words):
    expect(node.do("CONFIG", "SET", "maxmemory", *words), "+OK", "CONFIG SET")


def await_limit(members, megabytes):
    for node in members:
        with Connection(node) as client:
            await_fact(lambda client=client: client.info("maxmemory") == str(megabytes * MB), f"{megabytes} MB")
            expect(client.ask("CONFIG GET maxmemory")[1], str(megabytes * MB), "CONFIG GET")


def restart(members, *arguments):
    for node in members:
        node.kill()
    for node in members:
        node.command += arguments
        node.start()
    for node in members:
        wait_until(node.has_logged_ready, "the start", members)


def add_megabytes(node, count):
    for number in range(count):
        expect(node.do("SETRANGE", f"key{number}", MB - 1000, "x"), MB - 999, "a write")


@pytest.mark.no_sanitizers
def test_holds_whoever_leads():
    with nodes.Cluster(build.SERVER, 3, CACHE) as members:
        set_limit(members.follower(), "20mb")
        await_limit(members, 20)
        members.leader().kill()
        leader = members.leader()
        add_megabytes(leader, 40)
        await_fact(lambda: leader.do("DBSIZE") < 20, "the new leader evicts")
        expect(leader.do("SAVE"), "+OK", "a snapshot")
        restart(members)
        await_limit(members, 20)
        check(nodes.equal_states(members), "equal states")


@pytest.mark.smoke
def test_forms_of_the_command(cluster):
    client = Connection(cluster.follower())
    set_limit(cluster.follower(), "901mb", "maxmemory-samples", 7, "hz", 20)
    await_limit(cluster, 901)
    check(client.ask("CONFIG SET maxmemory 1 raft-election-timeout 10").startswith("-ERR"), "a refused part")
    await_limit(cluster, 901)
    lines = ["MULTI", "CONFIG SET maxmemory 902mb", "CONFIG GET maxmemory", "EXEC"]
    expect([client.ask(line) for line in lines][-1], ["+OK", ["maxmemory", str(902 * MB)]], "a transaction")
    await_limit(cluster, 902)
    lines = ["WATCH key", "MULTI", "CONFIG SET maxmemory 903mb", "EXEC"]
    expect([client.ask(line) for line in lines][-1], ["+OK"], "a transaction that watches")
    await_limit(cluster, 903)
    expect(client.ask("CONFIG SET maxmemory 904mb requirepass secret"), "+OK", "with a password")
    expect(client.do("CONFIG", "SET", "requirepass", ""), "+OK", "no password")
    nodes.wait_until_served(cluster)
    await_limit(cluster, 904)
    for number, node in enumerate(cluster, 1):
        expect(node.do("CONFIG", "SET", "memory-limit", f"{number}gb"), "+OK", "unequal nodes")
    set_limit(cluster[0], "50%")
    for number, node in enumerate(cluster, 1):
        await_limit([node], number * 512)


@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize("lines", [
    ["WATCH key", "MULTI", "CONFIG SET maxmemory 901mb", "EXEC"],
    ["CONFIG SET maxmemory 901mb requirepass secret"],
    ["MULTI", "CONFIG SET maxmemory 901mb requirepass secret", "EXEC"]], ids=["watch", "password", "multi"])
def test_crash_after_the_reply(cluster, lines):
    """In these forms, the limit follows in an entry of its own."""
    with Connection(cluster[0]) as client:
        check([client.ask(line) for line in lines][-1] in ("+OK", ["+OK"]), "the command succeeds")
        restart(cluster)
    with Connection(cluster[0]) as client:
        client.ask("AUTH secret")
        expect(client.info("maxmemory"), str(901 * MB), "the limit")


@pytest.mark.no_sanitizers
def test_pipeline_and_exhausted_node():
    with limited("rlimit", [64]) as (node,), Connection(node) as client:
        lines = ["CONFIG SET maxmemory 1", "SET a 1", "CONFIG SET maxmemory 0", "SET a 1"]
        replies = pipeline(client, [line.split() for line in lines])
        expect([reply[:4] for reply in replies], ["+OK", "-OOM", "+OK", "+OK"], "each write sees the new limit")
        exhaust(client, "list")
        set_limit(node, "20mb", "maxmemory-policy", "allkeys-lru")
        await_fact(lambda: client.ask("EXISTS list") == 0, "the node evicts")


def test_edit_needs_all_data_nodes():
    with nodes.Cluster(build.SERVER, 3, [*CACHE, "--maxmemory", "10mb"]) as members:
        set_limit(members.follower(), 0)
        await_limit(members, 0)
        add_megabytes(members[0], 20)
        restart(members[:1], "--maxmemory", "5mb")
        await_log(members[0], "removal of the value of CONFIG SET maxmemory waits for")
        for node in members:
            await_limit(members, 0)
            restart([node], "--maxmemory", "900mb")
        await_limit(members, 900)
        expect(members[0].do("DBSIZE"), 20, "no old or single line has evicted keys")


def test_one_reverted_file():
    with nodes.Cluster(build.SERVER, 3, [*CACHE, "--maxmemory", "10mb"]) as members:
        follower = members.follower()
        set_limit(follower, "900mb")
        for line in "900mb", "10mb":
            restart([follower], "--maxmemory", line)
        for node in members:
            await_log(node, "removal of the value of CONFIG SET maxmemory waits for")
        await_limit(members, 900)


def test_files_of_a_single_node():
    cluster = nodes.Cluster(build.SERVER, 1)
    config = pathlib.Path(cluster.root, "hamok.conf")
    config.write_text("maxmemory 900mb\n")
    cluster.nodes[0].command.insert(1, str(config))
    with cluster as members:
        set_limit(members[0], "901mb")
        restart(members)
        await_limit(members, 901)
        await_log(members[0], f"Without effect: maxmemory {900 * MB}")
        expect(members[0].do("CONFIG", "REWRITE"), "+OK", "CONFIG REWRITE")
        set_limit(members[0], "902mb")
        restart(members)
        await_limit(members, 902)
        expect(members[0].do("RAFT", "SET", "maxmemory", -1), "+OK", "back to the file")
        await_limit(members, 901)
        for text, megabytes in ("maxmemory 900mb\n", 900), ("", 0):
            set_limit(members[0], "903mb")
            config.write_text(text)
            restart(members)
            await_limit(members, megabytes)


def test_witness_has_no_say():
    with nodes.Cluster(build.SERVER, 3, CACHE, witnesses=1) as (*data, witness):
        set_limit(data[0], "900mb")
        restart([witness], "--maxmemory", "2")
        set_limit(witness, 1)
        nodes.wait_until_served(data)
        await_limit(data, 900)
        restart(data, "--maxmemory", "901mb")
        await_limit(data, 901)


@pytest.mark.parametrize("missed, reason", [(None, None), ("CONFIG SET maxmemory 900mb", "another value was set"),
                                            ("ACL SETUSER other on", "the users changed")])
def test_without_a_leader(cluster, missed, reason):
    lonely = cluster.follower()
    others = [node for node in cluster if node is not lonely]
    set_limit(lonely, "900mb")
    expect(lonely.do("SAVE"), "+OK", "the node knows that this is committed")
    lonely.kill()
    if missed:
        nodes.wait_until_served(others)
        nodes.await_ok(others[0], missed)
    for node in others:
        node.kill()
    lonely.start()
    nodes.await_ok(lonely, "CONFIG SET maxmemory 901mb")
    await_limit([lonely], 901)
    await_fact(lambda: b"\nloading:0" in lonely.ask("INFO persistence"), "it has loaded its data")
    restart(others)
    if missed:
        await_log(lonely, f"CONFIG SET maxmemory was cancelled, because {reason}")
    await_limit(cluster, 900 if missed else 901)


def test_while_loading():
    with nodes.Cluster(build.SERVER, 1) as (node,):
        for _ in range(30):
            expect(node.do("EVAL", "for i = 1, 2e6 do end return redis.call('SET', 'a', 1)", 0), "+OK", "a slow entry")
        set_limit(node, "900mb")
        node.kill()
        node.start()
        nodes.await_ok(node, "CONFIG SET maxmemory 901mb")
        nodes.wait_until_served([node])
        await_limit([node], 901)
        dump = pathlib.Path(node.directory, "dump.rdb")
        values = str(901 * MB).encode(), (901 * MB).to_bytes(4, "little")
        await_fact(lambda: node.do("SAVE") == "+OK" and any(value in dump.read_bytes() for value in values),
                   "the value reaches the replicated state")
        restart([node])
        await_limit([node], 901)


def test_each_shard_has_its_own():
    with shards.Shards(build.SERVER, [1, 2]) as (first, second):
        set_limit(second[0], "900mb", "maxmemory-samples", 7)
        await_fact(lambda: first[0].do("CONFIG", "GET", "maxmemory-samples")[1] == "7", "the shared setting")
        await_limit(first, 0)
        set_limit(first[0], "901mb", "maxmemory-samples", 8)
        await_fact(lambda: second[0].do("CONFIG", "GET", "maxmemory-samples")[1] == "8", "the shared setting")
        await_limit(first, 901)
        await_limit(second, 900)


def test_shard_changes_limit_and_policy_together():
    with shards.Shards(build.SERVER, [1, 1], CACHE, spread=True) as (_, (node,)):
        for number in range(20):
            node.do("SETRANGE", f"{shards.tag_in(9000, 9100)}{number}", MB, "x")
        for megabytes, policy in (5, "noeviction"), (900, "allkeys-lru"):
            set_limit(node, megabytes * MB, "maxmemory-policy", policy)
            await_limit([node], megabytes)
            expect(node.do("DBSIZE"), 20, "the keys")
