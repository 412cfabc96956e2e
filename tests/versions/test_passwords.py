"""Upgrades three nodes from before ACL users, each of which has its own `requirepass`. They keep their passwords until
an operator sets one for all. Meanwhile clients try every password, and none, on each node: the right one is never
refused, and no other is accepted."""
import os
import pathlib
import signal
import threading

import pytest
import redis

from harness import scope
from harness.checks import check, expect
from harness.connection import Connection
from versions import old_releases, stored

pytestmark = [pytest.mark.long, pytest.mark.heavy, old_releases.MAY_COMPILE]

BEFORE_USERS = 4  # a feature level
OWN = ("own1", "own2", "own3")  # of each node
ALL = "one for all"
ADDED = "beside the others"
KNOWN = (None, *OWN, ADDED, ALL)  # None: without AUTH


class Node(stored.Node):
    """One that we know the password of."""

    def __init__(self, program, port, directory, arguments, password):
        super().__init__(program, port, directory, [*arguments, "--requirepass", password])
        self.password = password

    def connect(self):
        return redis.Connection(*self.address, password=self.password,
                                socket_timeout=stored.PATIENCE_SECONDS)

    def lets_in(self, password):
        """None while it says neither: it is away, or loads."""
        try:
            client = Connection(self)
            answer = client.do("PING") if password is None else client.do("AUTH", password)
            client.close()
        except OSError:
            return None
        return {"+PONG": True, "+OK": True, "-NOAUTH": False, "-WRONGPASS": False}.get(
            answer.split()[0])

    def set_password(self, password):
        """The connection that says so stays."""
        expect(self.do("CONFIG", "SET", "requirepass", password), b"OK", "CONFIG SET requirepass")


class Knocker(threading.Thread):
    """Tries a node's doors, as long as it has the password that it began with."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node = node
        self.ends = threading.Event()
        self.opened = 0
        self.wrong = set()

    def run(self):
        while not self.ends.is_set():
            for password in KNOWN:
                answer = self.node.lets_in(password)
                is_right = password == self.node.password
                self.opened += answer is True and is_right
                if answer is not None and answer != is_right:
                    self.wrong.add(f"{self.node.address}: {password} {answer}")


def knock(nodes, act):
    """Does it while somebody knocks at all of them; each lets its own in before and afterwards."""
    knockers = [Knocker(node) for node in nodes]
    for knocker in knockers:
        knocker.start()
    try:
        await_opened(knockers)
        act()
        await_opened(knockers)
    finally:
        for knocker in knockers:
            knocker.ends.set()
            knocker.join()
    for knocker in knockers:
        check(not knocker.wrong, f"each goes by its own: {knocker.wrong}")


def await_opened(knockers):
    wanted = [knocker.opened + 1 for knocker in knockers]
    stored.until(lambda: all(knocker.wrong or knocker.opened >= count
                             for knocker, count in zip(knockers, wanted)), "the right one lets in")


def restart(node):
    expect(node.end(signal.SIGTERM), 0, "a node stops as it should")
    node.start()
    node.await_serving()
    node.do("RAFT", "BARRIER", stored.PATIENCE_SECONDS * 1000)


def expect_passwords(nodes, wanted, *added):
    """Each has one of these, all have the rest."""
    for node, password in zip(nodes, wanted):
        expect([known for known in KNOWN if node.lets_in(known)], [password, *added],
               f"{node.address}")


def try_upgrade(nodes):
    def stop_and_start_all():
        for node in nodes:
            expect(node.end(signal.SIGTERM), 0, "the exit status")
            for name in ("access", "configured"):  # The releases of that level wrote neither.
                pathlib.Path(node.directory, name).unlink(missing_ok=True)
        old_releases.upgrade(*nodes)

    knock(nodes, stop_and_start_all)
    expect_passwords(nodes, OWN)
    for node in nodes:
        knock(nodes, lambda at=node: restart(at))


def change_default(node, *rules):
    expect(node.do("ACL", "SETUSER", "default", *rules), b"OK", f"ACL SETUSER default {rules}")


def try_rules(nodes):
    """What is said of the default user, but not of its password, opens no node; one more password
    leaves the others, and whoever takes a node's own away means what all have of their own."""
    change_default(nodes[0], "-debug")
    expect_passwords(nodes, OWN)
    for node in nodes:
        knock(nodes, lambda at=node: restart(at))
    change_default(nodes[1], ">" + ADDED)
    expect_passwords(nodes, OWN, ADDED)
    change_default(nodes[2], "<" + OWN[2])
    for node in nodes:
        node.password = ADDED
    expect_passwords(nodes, (ADDED, ADDED, ADDED))


def try_one_for_all(nodes):
    """Set on one node, it counts on all, and no unchanged file brings an old one back."""
    nodes[1].set_password(ALL)
    for node in nodes:
        node.password = ALL
    expect_passwords(nodes, (ALL, ALL, ALL))
    for node in nodes:
        knock(nodes, lambda at=node: restart(at))
    verdict = nodes[0].do("RAFT", "VERIFY", stored.PATIENCE_SECONDS * 1000)
    expect(len(dict(zip(verdict[::2], verdict[1::2]))[b"agree"]), 3, "all nodes have one state")


def test_passwords():
    old, root = old_releases.server(), scope.directory()
    ports = []
    for _ in OWN:
        ports.append(stored.nodes.free_port(ports))
    arguments = ["--cluster", ",".join(f"127.0.0.1:{port}" for port in ports), *old_releases.held_at(BEFORE_USERS)]
    nodes = [Node(old, port, os.path.join(root, f"node{port}"), arguments, password)
             for port, password in zip(ports, OWN)]
    for node in nodes:
        node.start()
    for node in nodes:
        node.await_serving()
    old_releases.await_level(nodes, BEFORE_USERS)
    expect_passwords(nodes, OWN)
    try_upgrade(nodes)
    try_rules(nodes)
    try_one_for_all(nodes)
