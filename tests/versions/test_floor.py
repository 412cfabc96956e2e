"""Clusters below the oldest supported feature level: their nodes are refused, and both ways that the changelog gives
for their upgrade keep all data, users and settings. The last release, held at a lower level, is the older cluster."""
import contextlib
import itertools
import pathlib
import signal
import subprocess
import threading

import pytest

from harness import all_types, build, nodes, scope, shards, web
from harness.checks import check, expect
from harness.connection import Connection
from harness.replicas import await_log
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until
from versions import old_releases

pytestmark = old_releases.MAY_COMPILE

FLOOR, NEWEST = old_releases.LEVEL, old_releases.NEXT_LEVEL
BELOW, FAR_BELOW = FLOOR - 1, 6
REMEDY = f"but {FLOOR} is required: finish the upgrade to 0.{FLOOR} first"
USERS = {"operator": "on >of-operator ~* +@all", "reader": "on >of-reader ~* +@read",
         "disabled": "off >of-disabled ~* +@all"}
SETTING = ["hash-max-listpack-entries", "7"]


def info(node, field):
    """None while the node does not answer."""
    with contextlib.suppress(OSError), Connection(node) as client:
        return client.info(field)
    return None


def await_level(members, level):
    for node in members:
        await_fact(lambda node=node: info(node, "raft_feature_level") == str(level), f"{node.address} shows {level}")


def await_ready(members):
    for node in members:
        wait_until(node.has_logged_ready, f"{node.address} is ready", members)


def data_nodes(members):
    return [node for node in members if not node.is_witness]


def stop(members):
    for node in members:
        node.process.send_signal(signal.SIGTERM)
    for node in members:
        expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")


def start_this_build(members):
    for node in members:
        old_releases.use_this_build(node)
        node.start()


def configure(node):
    for name, rules in USERS.items():
        expect(node.do("ACL", "SETUSER", name, *rules.split()), "+OK", name)
    expect(node.do("CONFIG", "SET", *SETTING), "+OK", "CONFIG SET")


def expect_configured(members):
    for node in data_nodes(members):
        expect([node.do("AUTH", name, f"of-{name}").split()[0] for name in USERS], ["+OK", "+OK", "-WRONGPASS"],
               "the logins")
        expect([node.do("ACL", "DRYRUN", "reader", command, "key") == "+OK" for command in ("GET", "DEL")],
               [True, False], "the permissions")
        expect(node.do("CONFIG", "GET", SETTING[0]), SETTING, "the setting")


class Writer(threading.Thread):
    """Appends rising numbers to a list, and changes the node after an error."""

    def __init__(self, members, key="list"):
        super().__init__(daemon=True)
        self.members, self.key = data_nodes(members), key
        self.acknowledged, self.in_doubt, self.ends = [], set(), threading.Event()
        scope.on_exit(self.ends.set)
        self.start()
        self.await_progress()

    def run(self):
        numbers, members = map(str, itertools.count()), itertools.cycle(self.members)
        while not self.ends.wait(0.01):
            with contextlib.suppress(OSError), Connection(next(members)) as client:
                while not self.ends.wait(0.01):
                    self.in_doubt.add(number := next(numbers))
                    reply = client.do("RPUSH", self.key, number)
                    if not shards.is_error(reply, "-UNKNOWN"):
                        self.in_doubt.remove(number)
                    if shards.is_error(reply):
                        break
                    self.acknowledged.append(number)

    def await_progress(self):
        count = len(self.acknowledged) + 5
        await_fact(lambda: len(self.acknowledged) >= count, f"{self.key} grows")

    def finish(self):
        self.await_progress()
        self.ends.set()
        self.join()
        for node in self.members:
            stored = wait_until(lambda node=node: (reply := node.do("LRANGE", self.key, 0, -1))
                                and not shards.is_error(reply, shards.RETRY_ERRORS) and reply, "a read", self.members)
            expect([number for number in stored if number not in self.in_doubt], self.acknowledged, self.key)


def fill(members, key="list"):
    """The first node will start from a snapshot, and the others from their logs."""
    configure(members[0])
    writer = Writer(members, key)
    nodes.await_ok(members[0], "SAVE")
    writer.await_progress()
    return writer


def expect_upgraded(members, writer):
    await_level(members, NEWEST)
    writer.finish()
    expect_configured(members)
    all_types.check_agreement(data_nodes(members))


# --- the directive and INFO -------------------------------------------------------------------------------------------


@pytest.mark.smoke
def test_info_shows_the_level():
    with nodes.Cluster(build.SERVER, 1, old_releases.held_at(FLOOR)) as (node,):
        check(f"\r\nraft_feature_level:{FLOOR}\r\n" in node.do("INFO", "raft"), "a node that is held back")
        node.kill()
        old_releases.remove_hold(node)
        node.start()
        await_level([node], NEWEST)


@pytest.mark.parametrize("options", [[], ["--check-config"]], ids=["start", "check"])
def test_directive_below_the_floor(directory, options):
    file = directory / "hamok.conf"
    file.write_text(f"port {nodes.free_port([])}\ndir {directory}\nraft-peer-protocol {BELOW}\n")
    done = subprocess.run([build.SERVER, file, *options], capture_output=True, text=True, timeout=PATIENCE_SECONDS,
                          check=False)
    expect(done.returncode, 1, "the exit status")
    check(f"versions below {FLOOR} are not supported: remove this line" in done.stdout + done.stderr, done)
    expect(list(directory.iterdir()), [file], "the directory stays unused")


# --- refusals ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("level", [BELOW, FAR_BELOW])
def test_one_member_is_upgraded_too_early(level):
    with old_releases.cluster(level, 3, nodes.CALM) as members:
        new = members.follower()
        older = [node for node in members if node is not new]
        writer = fill(older)
        stop([new])
        start_this_build([new])
        await_log(new, f"supports only peer protocol version {BELOW} or lower, {REMEDY}")
        await_log(new, f"supports only peer protocol version {level}, {REMEDY}")
        for node in older:
            await_log(node, f"refuses this node: it supports only peer protocol version {level}, {REMEDY}")
        writer.await_progress()
        expect(info(new, "raft_serves"), "0", "the new node does not serve")

        new.kill()
        old_releases.use_release(new, level)
        new.start()
        await_ready([new])
        writer.finish()
        all_types.check_agreement(members)


@pytest.mark.http
def test_upgrade_to_the_last_release_is_unfinished():
    """Its leader keeps the old level while a member is down, although all running nodes support the floor."""
    cause = f"has not finished its upgrade to 0.{FLOOR}"
    with old_releases.cluster(BELOW, 3, nodes.CALM) as members:
        lost, running = members[0], members[1:]
        lost_id = info(lost, "raft_node_id")
        nodes.await_ok(lost, "SET key value")
        for node in members:
            node.kill()
        for node in running:
            old_releases.remove_hold(node)
            node.start()
        await_ready(running)
        leader = nodes.leader(running)
        new = next(node for node in running if node is not leader)
        new.kill()
        new.command += ["--raft-priority", "0", "--raft-unsealed-timeout", "100"]
        web.add_port(new)
        start_this_build([new])
        await_log(new, cause)
        web.await_finding(new, "upgrade-unfinished", "at-risk")
        check(cause in new.do("RAFT", "STATUS"), "RAFT STATUS names the cause")
        await_fact(lambda: cause in new.do("GET", "key"), "so does a command's error")
        joining = nodes.Node(build.SERVER, nodes.free_port([]), scope.directory() + "/new",
                             ["--join", "%s:%d" % new.address])
        joining.start()
        await_log(joining, cause)
        joining.kill()

        nodes.await_ok(leader, f"RAFT REMOVE {lost_id}")
        await_fact(lambda: new.do("GET", "key") == "value", "the new node serves")
        check(cause not in new.do("RAFT", "STATUS"), "the cause is gone")


def test_joining():
    with old_releases.cluster(BELOW, 2) as members:
        new = nodes.Node(build.SERVER, nodes.free_port([]), scope.directory() + "/new",
                         ["--join", "%s:%d" % members[0].address])
        new.start()
        await_log(new, f"supports only peer protocol version {BELOW} or lower, {REMEDY}")
        expect(info(members[0], "raft_num_nodes"), "2", "the members")


def test_meeting():
    arguments = ["--cluster-enabled", "yes", "--raft-secret", shards.SECRET]
    with old_releases.cluster(BELOW, 1, arguments) as (old,), nodes.Cluster(build.SERVER, 1, arguments) as (new,):
        for node, other in ((new, old), (old, new)):
            await_fact(lambda node=node, other=other: REMEDY in node.do("CLUSTER", "MEET", *other.address),
                       "CLUSTER MEET names the remedy")
            expect(len(node.do("CLUSTER", "SHARDS")), 1, "the shards")


# --- the two ways -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("level", [BELOW, FAR_BELOW])
def test_through_the_last_release(level):
    def roll(change):
        for node in members:
            stop([node])
            change(node)
            node.start()
            await_ready(members)
            writer.await_progress()

    with old_releases.cluster(level, 3) as members:
        writer = fill(members)
        roll(old_releases.remove_hold)
        old_releases.await_level(members, FLOOR)
        roll(old_releases.use_this_build)
        expect_upgraded(members, writer)


@pytest.mark.parametrize("level, witnesses", [(BELOW, 0), (FAR_BELOW, 0), (BELOW, 1), (16, 1)])
def test_stop_of_all_nodes(level, witnesses):
    with old_releases.cluster(level, 3, witnesses=witnesses) as members:
        writer = fill(members)
        stop(members)
        start_this_build(members)
        await_ready(members)
        expect_upgraded(members, writer)


@pytest.mark.parametrize("level, witnesses, down", [(BELOW, 0, 1), (FAR_BELOW, 0, 0), (BELOW, 1, 1), (BELOW, 1, 2)],
                         ids=["below", "far_below", "beside_a_witness", "witness"])
def test_one_member_stays_down(level, witnesses, down):
    with old_releases.cluster(level, 3, witnesses=witnesses) as members:
        writer = fill(members)
        for node in members:
            node.kill()
        late, others = members[down], members[:down] + members[down + 1:]
        start_this_build(others)
        await_ready(others)
        writer.await_progress()
        await_level(others, FLOOR)
        expect_configured(others)

        late.start()
        await_log(late, f"refuses this node: it supports only peer protocol version {level}, {REMEDY}")
        late.kill()
        await_level(others, FLOOR)
        start_this_build([late])
        await_ready(members)
        expect_upgraded(members, writer)


@pytest.mark.parametrize("level", [BELOW, 19])
def test_stop_of_all_shards(level):
    """From level 19 on, shards share their users and settings."""
    with shards.Shards(old_releases.server(), [2, 1], old_releases.held_at(level), spread=True) as groups:
        members = [node for group in groups for node in group]
        old_releases.await_level(members, level)
        keys = [shards.tag_in(*slots) for slots in shards.even_ranges(2)]
        writers = [fill(groups[0], keys[0]), Writer(groups[1], keys[1])]
        stop(members)
        start_this_build(members)
        await_ready(members)
        for group, writer in zip(groups, writers):
            expect_upgraded(group, writer)
        expect(shards.await_agreement(groups), [[slots] for slots in shards.even_ranges(2)], "the slots")
        values = groups[0].do("LRANGE", keys[0], 0, -1)
        shards.migrate(*groups, (shards.key_slot(keys[0]),) * 2)
        with shards.Client(groups[1]) as client:
            expect(client.do("LRANGE", keys[0], 0, -1), values, "a slot that moves after the upgrade")


# --- without a leader -------------------------------------------------------------------------------------------------


def try_login(node, login):
    """The first words of the replies to AUTH and to a PING after it. None if the node does not listen yet."""
    with contextlib.suppress(ConnectionRefusedError), Connection(node) as client:
        return [client.ask(line).split()[0] for line in (f"AUTH {login}", "PING")]
    return None


def expect_logins(node, accepted, refused):
    """The refused logins are also tried while the node loads its files."""
    def has_loaded():
        expect([login for login in refused if "+OK" in (try_login(node, login) or [])], [], "accepted while loading")
        return try_login(node, accepted[0]) == ["+OK", "+PONG"]

    await_fact(has_loaded, f"the node accepts {accepted[0]}")
    expect(node.do("PING").split()[0], "-NOAUTH", "without a login")
    for login in refused:
        expect(try_login(node, login), ["-WRONGPASS", "-NOAUTH"], login)
    for login in accepted:
        expect(try_login(node, login), ["+OK", "+PONG"], login)


@pytest.mark.parametrize("snapshot", [None, "before", "after"], ids=["log", "older_snapshot", "snapshot"])
@pytest.mark.parametrize("level", [BELOW, FAR_BELOW])
def test_logins_without_a_leader(level, snapshot):
    """The passwords have changed since the older snapshot, and since the configuration was written."""
    with old_releases.cluster(level, 2) as members, Connection(members[0]) as client:
        node = members[0]
        lines = ["ACL SETUSER operator on >former ~* +@all", "ACL SETUSER disabled on >of-disabled ~* +@all",
                 "CONFIG SET requirepass former", *["SAVE"] * (snapshot == "before"),
                 "ACL SETUSER operator resetpass >of-operator", "ACL SETUSER disabled off",
                 "CONFIG SET requirepass of-default", *["SAVE"] * (snapshot == "after")]
        expect([client.ask(line) for line in lines], ["+OK"] * len(lines), "the users")
        stop(members)
        start_this_build([node])
        logins = (["of-default", "operator of-operator"],
                  ["former", "wrong", "operator former", "operator of-default", "disabled of-disabled", "unknown any"])
        expect_logins(node, *logins)
        with Connection(node) as operator:
            operator.ask("AUTH of-default")
            check(int(operator.info("raft_feature_level")) <= level, "the node stays below the floor")
            start_this_build(members[1:])
            await_ready(members)
            await_fact(lambda: operator.ask("SET key value") == "+OK", "the earlier login stays valid")
        expect_logins(node, *logins)


def test_own_password_without_a_leader():
    """Below level 5, there are no users, and requirepass belongs to its node."""
    members = nodes.Cluster(old_releases.server(), 2, [*old_releases.held_at(4), "--requirepass", "own"]).nodes
    for node in members:
        node.start()
    await_ready(members)
    old_releases.await_level(members, 4)
    stop(members)
    for name in ("access", "configured"):  # The releases of that level wrote neither.
        pathlib.Path(members[0].directory, name).unlink(missing_ok=True)
    start_this_build(members[:1])
    expect_logins(members[0], ["own", "default own"], ["wrong", "default wrong", "unknown own"])
