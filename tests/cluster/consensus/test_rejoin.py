"""raft-replace-lost: a member that returns with an empty directory rejoins without a command."""
import os
import pathlib
import shutil

import pytest

from harness import build, hanging, nodes, scope, shards, web
from harness.admin import Admin, SetUp
from harness.checks import check, expect
from harness.config_files import with_files
from harness.connection import Connection
from harness.sentinels import fields
from harness.waits import await_fact

ON = ["--raft-replace-lost", "yes"]
LOST = "has lost its data directory"


def name(node):
    return "%s:%d" % node.address


def node_id(node):
    with Connection(node) as client:
        return int(client.info("raft_node_id"))


def wipe(node):
    """Returns the id that it had, and the place of its old directory."""
    old, kept = node_id(node), os.path.join(scope.directory(), "old")
    node.kill()
    shutil.move(node.directory, kept)
    return old, kept


def standings(node):
    try:
        reply = node.do("RAFT", "NODES")
    except OSError:
        return {}
    return {row["id"]: row["standing"] for row in map(fields, reply)} if isinstance(reply, list) else {}


def await_replaced(members, old):
    def is_replaced(seen):
        return old not in seen and list(seen.values()) == ["voter"] * len(members)
    await_fact(lambda: all(is_replaced(standings(node)) for node in members), f"node {old} is replaced")


def await_value(node, key, value):
    await_fact(lambda: node.ask(f"GET {key}") == f"${len(value)}\r\n{value}\r\n".encode(), f"{key} is {value}")


def await_rejection(node, old, reason):
    text = f"RAFT ADD {name(node)} REPLACE {old} (raft-replace-lost does not apply: {reason}"
    await_fact(lambda: text in node.log(), f"the log has the remedy and the reason: {reason}")


def await_hamok(admin, *words):
    """It refuses during an election."""
    await_fact(lambda: admin.run(*words).returncode == 0, f"hamok {words} succeeds")


@pytest.mark.smoke
def test_old_directory_stays_out():
    with nodes.Cluster(build.SERVER, 3, ON) as members:
        nodes.await_ok(members[0], "SET key 1")
        lost = members.leader()
        old, kept = wipe(lost)
        lost.start()
        await_replaced(members, old)
        await_value(lost, "key", "1")
        await_fact(lambda: any(f"node {old} ({name(lost)}) {LOST}" in node.log() for node in members), "a log line")
        _, new = wipe(lost)
        shutil.move(kept, lost.directory)
        lost.start()
        await_fact(lambda: "was removed from its cluster" in lost.log(), "the old directory learns of its removal")
        check(lost.ask("GET key").startswith(b"-"), "it serves nothing")
        lost.kill()
        shutil.rmtree(lost.directory)
        shutil.move(new, lost.directory)
        lost.start()
        await_value(lost, "key", "1")


@pytest.mark.http
def test_rolling_wipe():
    """As a rolling update does, it goes on as soon as the new node is ready."""
    with web.cluster(build.SERVER, 3, ON) as members:
        for number, node in enumerate(members):
            nodes.await_ok(node, f"SET key{number} 1")
            old, _ = wipe(node)
            node.start()
            await_fact(lambda node=node: web.get(node, "/readyz").status == 200, "the new node is ready")
            check(old not in standings(node), "the old member is gone by then")
        for number, node in enumerate(members):
            await_value(node, f"key{number}", "1")


@pytest.mark.parametrize("forgetful, reason", [("node", "the new node was started without it"),
                                               ("members", "it is not set on the member that was asked")])
def test_forgotten_setting(forgetful, reason):
    cluster = nodes.Cluster(build.SERVER, 3)
    lost, *others = cluster.nodes
    for node in others if forgetful == "node" else [lost]:
        node.command += ON
    with cluster as members:
        old, _ = wipe(lost)
        lost.start()
        await_rejection(lost, old, reason)
        expect(sorted(standings(others[0])), [1, 2, 3], "the members")
        if forgetful == "node":
            lost.kill()
            lost.command += ON
            lost.start()
        else:
            nodes.await_ok(others[0], "CONFIG SET raft-replace-lost yes")
        await_replaced(members, old)


@pytest.mark.http
@pytest.mark.no_sanitizers
def test_lost_learner():
    """A disk hangs, so the first newcomer's learner is logged but not committed when that node is wiped too."""
    arguments = [*ON, "--raft-disk-timeout", "60000"]
    with hanging.cluster(build.SERVER, build.preload("faulty_disk"), 3, arguments) as members:
        nodes.avoid_elections(members)
        leader = members.leader()
        slow, lost = (node for node in members if node is not leader)
        nodes.await_ok(slow, "SET key 1")
        old, _ = wipe(lost)
        hanging.hang(slow)
        lost.start()
        await_fact(lambda: standings(leader).get(4) == "learner", "the leader has logged the learner")
        lost.kill()
        shutil.rmtree(lost.directory)
        hanging.resume(slow)
        lost.start()
        await_replaced(members, old)
        expect(node_id(lost), 5, "the id of the second newcomer")
        await_value(lost, "key", "1")


def test_witness():
    with nodes.Cluster(build.SERVER, 3, ON, witnesses=1) as members:
        data, _, witness = members
        nodes.await_ok(data, "SET key 1")
        for node, role, wrong in ((data, "data", "witness"), (witness, "witness", "data")):
            old, _ = wipe(node)
            node.set_role(wrong)
            node.start()
            await_rejection(node, old, "the new node's raft-role differs")
            node.kill()
            shutil.rmtree(node.directory)
            node.set_role(role)
            node.start()
            await_replaced(members, old)
            await_fact(lambda: all(sum(fields(row)["node-role"] == "witness" for row in each.do("RAFT", "NODES")) == 1
                                   for each in members[:2]), "the data nodes know the roles")
        await_value(data, "key", "1")


def test_lost_majority():
    with nodes.Cluster(build.SERVER, 3, ON) as members:
        survivor, first, second = members
        nodes.await_ok(survivor, "SET key 1")
        (_, kept), (old, _) = wipe(first), wipe(second)
        survivor.kill()
        for node in (first, second):
            node.start()
        for node in (first, second):
            await_fact(lambda node=node: f"{name(survivor)} (can't connect" in node.log(), "it waits for the survivor")
        survivor.start()
        for node in (first, second):
            await_fact(lambda node=node: "recover from a lost quorum" in node.log(), "it names the remedy")
            check(node.ask("GET key").startswith(b"-LOADING"), "it serves nothing")
            expect(node.log().count("Bootstrapped"), 1, "bootstraps")
        first.kill()
        shutil.rmtree(first.directory)
        shutil.move(kept, first.directory)
        first.start()
        await_replaced(members, old)
        await_value(second, "key", "1")


def test_first_node_without_a_list():
    """The cluster has grown from this node, which knows no other member once it is wiped."""
    arguments = ["--raft-secret", "the-first-secret"]
    members = [nodes.Cluster(build.SERVER, 1, arguments).nodes[0] for _ in range(3)]
    first, *others = members
    first.start()
    nodes.await_ok(first, "SET key 1")
    first.kill()
    for node in members:
        node.command += ON if node is first else [*ON, "--join", name(first)]
        node.start()
    await_replaced(members, None)
    old, _ = wipe(first)
    first.start()
    await_fact(lambda: first.process.poll() == 1, "it does not serve an empty cluster of its own")
    check("add --cluster or --join" in first.log(), "it names the remedy")
    first.command += ["--join", name(others[0])]
    first.start()
    await_replaced(members, old)
    await_value(first, "key", "1")


@pytest.mark.parametrize("has_secret", [False, True])
def test_single_node(has_secret):
    cluster = nodes.Cluster(build.SERVER, 1, ON)
    (node,) = cluster.nodes
    if has_secret:
        node.command += ["--raft-secret", "the-first-secret", "--cluster", name(node)]
    with cluster:
        nodes.await_ok(node, "SET key 1")


def test_shards():
    cluster = shards.Shards(build.SERVER, [1, 3], ON, spread=True)
    (single,) = cluster.groups[0]
    single.command += ["--cluster", name(single)]
    with cluster as (home, group):
        key = shards.tag_in(shards.SLOTS - 1)
        with shards.Client(home, group) as client:
            expect(client.do("SET", key, "1"), "+OK", "SET")
        lost = group.leader()
        old, _ = wipe(lost)
        lost.start()
        await_replaced(group, old)
        await_fact(lambda: lost.ask("DBSIZE") == b":1\r\n", "it has its shard's key")
        shards.await_agreement([home, group])
        with shards.Client(home, group) as client:
            expect(client.do("GET", key), "1", "GET")


def test_removed_member():
    with with_files(3, lines=["raft-replace-lost yes"]) as members:
        admin, removed = Admin.of(members[:2]), members[2]
        admin.await_health("healthy")
        await_hamok(admin, "remove", name(removed), "--yes")
        removed.kill()
        starts = removed.log().count("was removed from its cluster")
        removed.start()
        await_fact(lambda: removed.log().count("was removed from its cluster") > starts, "it knows of its removal")
        expect(len(standings(members[0])), 2, "the members")


def test_with_the_program():
    with with_files(3, ["--raft-secret", "the-first-secret"]) as members:
        admin, lost = Admin.of(members), members[2]
        admin.await_health("healthy")
        await_hamok(admin, "set", "raft-replace-lost", "yes")
        nodes.await_ok(lost, "SET key 1")
        await_hamok(admin, "backup", "copies")
        nodes.await_ok(lost, "SET key 2")
        (backup,) = pathlib.Path(admin.directory, "copies").iterdir()
        await_hamok(admin, "restore", backup, "--yes")
        outdated = lost.config.read_text(encoding="utf-8")
        await_hamok(admin, "rotate-secret")
        current = lost.config.read_text(encoding="utf-8")

        old, _ = wipe(lost)
        lost.config.write_text(outdated, encoding="utf-8")
        size = len(lost.log())
        lost.start()
        await_fact(lambda: "has a different raft-secret: set the same one" in lost.log()[size:], "it names the remedy")
        lost.kill()
        lost.config.write_text(current, encoding="utf-8")
        lost.start()
        await_hamok(admin, "add", name(lost), "--replace", name(lost))
        await_replaced(members, old)
        await_value(lost, "key", "1")
        expect(len(admin.await_health("healthy")["nodes"]), 3, "the members")


@pytest.mark.isolated
@pytest.mark.long
def test_setup():
    """With TLS, a secret, users and host names."""
    setup = SetUp("a.example", "b.example", "--witness", "c.example")
    await_hamok(setup, "set", "raft-replace-lost", "yes")
    await_hamok(setup, "cli", "SET", "key", "1")

    def is_whole():
        status = setup.status()
        return status["health"] == "healthy" and len(status["nodes"]) == 3

    for new, host in enumerate(("a.example", "c.example", "b.example"), 4):
        setup.nodes[host].kill()
        setup.start(host)
        await_fact(lambda host=host, new=new: f"this is node {new} of" in setup.nodes[host].log(), f"{host} joins")
        await_fact(is_whole, "it has replaced the old member")
    await_fact(lambda: setup.run("cli", "GET", "key").stdout == "1\n", "the value is there")
