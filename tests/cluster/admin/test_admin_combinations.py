"""The commands of hamok together with vector sets, absent members, lost volumes and raft-log no."""
import pathlib
import shutil

import pytest

from harness import all_types, build, module_values, nodes, scope
from harness.admin import Admin, SetUp
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact

pytestmark = pytest.mark.no_sanitizers

SECOND_PIECE, THIRD_PIECE = ("DATA", 2), ("DATA", 3)  # requests
OPTIONS = ["--raft-replace-lost", "yes", "--raft-log-retain", "0", "--raft-secret", "the-first-secret"]


@pytest.fixture(scope="module", name="backup")
def backup_of_all_types():
    """Its path and its contents. It takes three pieces."""
    with nodes.Cluster(build.SERVER, 1, ["--rdbcompression", "no"]) as (node,):
        all_types.create(node, range(1, 60))
        module_values.create_index(Connection(node))
        node.do("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
        for number in range(12):
            node.do("SETRANGE", f"filling{number}", 100_000, "x")
            node.do("VADD", f"vectors{number}", "VALUES", 1, 1, "only")
        node.do("SAVE")
        return shutil.copy(pathlib.Path(node.directory, "dump.rdb"), scope.directory()), all_types.contents(node)


def succeed(admin, *words):
    done = admin.run(*words)
    check(done.returncode == 0, done)


def await_state(node, state):
    await_fact(lambda: f"restore_state:{state}".encode() in node.ask("INFO persistence"), f"the state is {state}")


def check_restored(members, contents):
    nodes.wait_until_served(members)
    await_fact(lambda: Connection(members[0]).info_fields("raft_num_nodes", "raft_num_voting_nodes")
               == [str(len(members))] * 2, "all members vote")
    for node in (node for node in members if not node.is_witness):
        expect(all_types.contents(node), contents, f"the data of {node.address}")
        expect(module_values.indexes(Connection(node)), ["products"], "the indexes")
    all_types.check_agreement(members)


def restart(members):
    for node in members:
        node.kill()
    for node in members:
        node.start()


@pytest.mark.parametrize("way, state, witnesses", [
    ("lost", "loading", 1),
    *(pytest.param(*case, marks=pytest.mark.long) for case in (
        ("log", "none", 0), ("log", "loading", 1), ("snapshot", "none", 1), ("snapshot", "incomplete", 0),
        ("lost", "none", 0), ("lost", "incomplete", 0)))])
def test_restore_with_an_absent_member(backup, way, state, witnesses):
    """The member returns after the restore, in the middle of it, or after hamok has been killed there."""
    path, contents = backup
    with nodes.Cluster(build.SERVER, 3, OPTIONS, witnesses) as members:
        leader, absent = members.leader(), nodes.follower(members[:3 - witnesses])
        all_types.create(leader, range(100, 103))
        absent.kill()
        admin, words = Admin.of([leader]), ("restore", path, "--yes")

        def rejoin(_=None):
            await_state(leader, state)
            if way == "snapshot":
                leader.do("RAFT", "SNAPSHOT")
            if way == "lost":
                shutil.rmtree(absent.directory)
            absent.start()
            if state != "none":
                await_state(absent, state)
                check(absent.ask("DBSIZE").startswith(b"-LOADING"), "it serves no part of the file")
        if state == "incomplete":
            check(admin.run_killed(THIRD_PIECE, *words), "it is killed")
            rejoin()
        done = admin.run_paused(THIRD_PIECE, rejoin, *words) if state == "loading" else admin.run(*words)
        check(done.returncode == 0, done)
        if state == "none":
            rejoin()
        check_restored(members, contents)
        if way != "lost":
            expect(Connection(absent).info("raft_snapshots_installed"), str(int(way == "snapshot")), "the snapshots")
        restart(members)
        check_restored(members, contents)


def test_restore_without_a_log(backup):
    path, contents = backup
    with nodes.Cluster(build.SERVER, 1, ["--raft-log", "no", "--save", "3600 1"]) as members:
        (node,), admin, words = members, Admin.of(members), ("restore", path, "--yes")
        all_types.create(node, range(100, 103))
        node.do("SAVE")
        old = all_types.contents(node)

        def crash(_):
            await_state(node, "loading")
            restart(members)
            nodes.wait_until_served(members)
            expect(all_types.contents(node), old, "the saved data after a crash")
        check(admin.run_killed(SECOND_PIECE, *words), "it is killed")
        await_state(node, "incomplete")
        node.process.terminate()
        expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")
        restart(members)
        nodes.wait_until_served(members)
        expect(all_types.contents(node), old, "the saved data after a shutdown")
        done = admin.run_paused(SECOND_PIECE, crash, *words)
        check(done.returncode == 0, done)
        check_restored(members, contents)
        node.do("SAVE")
        restart(members)
        check_restored(members, contents)


@pytest.mark.isolated
@pytest.mark.long
def test_machine_is_replaced_after_interrupted_changes():
    """The survivor has the changes, but not in its file."""
    setup = SetUp("a.example", "b.example", "--witness", "c.example", "--no-tls")
    file = pathlib.Path(setup.path, "app-password")
    passwords = [file.read_text(encoding="utf-8").strip()]
    succeed(setup, "password", "app")
    passwords.append(file.read_text(encoding="utf-8").strip())

    def state(host):
        with Connection((host, 6379)) as client:
            logins = "".join(client.do("AUTH", "app", password)[0] for password in passwords)
        return logins, setup.run("cli", "-h", host, "CONFIG", "GET", "timeout").stdout.split()[-1]
    next(_ for _ in setup.interruptions("password", "app", "--finish") if state("b.example")[0] == "-+")
    next(_ for _ in setup.interruptions("set", "timeout", "77") if state("b.example")[1] == "77")
    setup.nodes["a.example"].kill()
    setup.await_health("degraded")
    setup.run("add", "a.example", "--replace", "a.example", "--timeout=0")
    setup.start("a.example")
    succeed(setup, "add", "a.example", "--replace", "a.example")
    expect(state("a.example"), ("-+", "77"), "the new machine")
    succeed(setup, "set", "timeout", "77")
    restart(setup.nodes.values())
    setup.await_health("healthy")
    expect([state(host) for host in ("a.example", "b.example")], [("-+", "77")] * 2, "the logins and the setting")
    check("agree" in setup.run("cli", "RAFT", "VERIFY").stdout, "the states are equal")
