"""Upgrades three shards: the last release node by node, while its gateways exchange commands with this build's, and
the first feature level with shards by one stop of all nodes. Afterwards, every node serves every key."""
import collections
import signal
import subprocess

import pytest

from harness import balancer, build, nodes, shards
from harness.admin import HAMOK_REBALANCE, Admin
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until
from versions import old_releases

pytestmark = [pytest.mark.long, pytest.mark.no_sanitizers, old_releases.MAY_COMPILE]

FIRST_WITH_SHARDS = 12  # a feature level
# Two keys for each shard.
KEYS = [f"{shards.tag_in(*slots)}:{name}" for slots in shards.even_ranges(3) for name in ("a", "b")]
LIBRARY = "#!lua name=counting\nredis.register_function('count', function(keys) return redis.call('INCR', keys[1]) end)"


class Upgrade:
    def __init__(self, server, groups):
        self.server, self.groups = server, groups
        self.counts = collections.Counter()
        expect(groups[1].do("ACL", "SETUSER", "reader", "on", ">pw", "~*", "+@read"), "+OK", "ACL SETUSER")
        expect(groups[2].do("FUNCTION", "LOAD", LIBRARY), "counting", "FUNCTION LOAD")

    def count(self, client, keys, when):
        for key in keys:
            self.counts[key] += 1
            expect(client.do("INCR", key), self.counts[key], f"INCR {key} {when}")

    def count_as_cluster_client(self, when):
        with shards.Client(*self.groups) as client:
            self.count(client, KEYS, when)

    def upgrade(self, group):
        """The leader comes last. The first node starts from a snapshot, and the others from their logs."""
        leader = group.leader()
        ordered = sorted(group, key=lambda node: node is leader)
        expect(shards.do(ordered[0], "SAVE"), "+OK", "SAVE")
        for node in ordered:
            node.process.send_signal(signal.SIGTERM)
            expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")
            node.command[0] = self.server
            group.restart(node)
            self.count_as_cluster_client(f"after the upgrade of {node.address}")
        for node in group:
            wait_until(lambda node=node: "support peer protocol version 25" in node.log(), "the new level", group)

    def use_port(self, node):
        with Connection(node.standalone) as client:
            # The node may not have the other shards' new levels yet.
            await_fact(lambda: not shards.is_error(client.do("MGET", *KEYS)), f"MGET on {node.standalone}")
            self.count(client, KEYS, f"on {node.standalone}")
            for key in KEYS:
                self.counts[key] += 1
                expect(client.do("FCALL", "count", 1, key), self.counts[key], "a function that the release has loaded")
            expect(client.do("MGET", *KEYS), [str(self.counts[key]) for key in KEYS], "MGET")
            expect([sorted(client.ask("KEYS *")), client.ask("DBSIZE")], [sorted(KEYS), len(KEYS)], "all keys")
            expect(client.ask("SELECT 1"), "+OK", "SELECT")
            self.count(client, ["in database 1"], f"on {node.standalone}")
            expect([client.ask("SELECT 0"), client.ask("AUTH reader pw"), client.do("GET", KEYS[-1])],
                   ["+OK", "+OK", str(self.counts[KEYS[-1]])], "a user that the release has created")
            check(shards.is_error(client.do("INCR", KEYS[-1]), "-NOPERM"), "its permissions")

    def publish(self):
        """Each message arrives once and in order, whichever versions its shards have."""
        readers = [Connection(group[-1].standalone) for group in self.groups]
        for reader in readers:
            expect(reader.ask("SUBSCRIBE news"), ["subscribe", "news", 1], "SUBSCRIBE")
        for group in self.groups:
            texts = [f"{group[0].address} {number}" for number in range(3)]
            for text in texts:
                check(shards.do(group[0].standalone, "PUBLISH", "news", text) >= 1, "PUBLISH")
            for reader in readers:
                expect([reader.read()[-1] for _ in texts], texts, "the messages")
        for reader in readers:
            reader.close()

    def use_all_ports(self):
        for group in self.groups:
            for node in group:
                self.use_port(node)


def test_upgrade_of_the_first_shards():
    held = old_releases.held_at(FIRST_WITH_SHARDS)
    with shards.Shards(old_releases.server(), [3, 3, 1], held, spread=True) as groups:
        first, second, third = groups
        upgrade = Upgrade(build.SERVER, groups)
        # At that level, each shard has its own users and functions.
        for group in groups:
            expect(group.do("ACL", "SETUSER", "reader", "on", ">pw", "~*", "+@read"), "+OK", "ACL SETUSER")
            expect(group.do("FUNCTION", "LOAD", "REPLACE", LIBRARY), "counting", "FUNCTION LOAD")
        upgrade.count_as_cluster_client("on the release")
        members = [*first, *second, *third]
        for node in members:
            node.add_standalone_port()
            node.command += ["--standalone-split", "yes"]
        old_releases.upgrade(*members)
        upgrade.count_as_cluster_client("after the upgrade")
        await_fact(lambda: first.do("CLUSTER", "UNIFY") == "+OK", "CLUSTER UNIFY")
        upgrade.use_all_ports()
        with Connection(first[0]) as operator:
            balancer.ask(operator, "DRAIN", third.node_id())
            expect(balancer.await_end(operator)["state"], "done", "CLUSTER DRAIN")
        upgrade.use_port(second[0])
        check(nodes.equal_states(first) and nodes.equal_states(second), "equal digests")


def test_upgrade_of_gateways():
    """The logs and snapshots have remote origins, and keys in database 1."""
    with shards.Shards(old_releases.server(), [3, 3, 1], spread=True, standalone=True) as groups:
        upgrade = Upgrade(build.SERVER, groups)
        upgrade.use_all_ports()
        for group in groups:
            upgrade.upgrade(group)
            upgrade.use_all_ports()
            upgrade.publish()
        check(all(nodes.equal_states(group) for group in groups), "equal digests")


def test_balancing_during_the_upgrade():
    """The shard with slot 0 runs the release, which does not know the new options."""
    with shards.Shards(old_releases.server(), [1, 1]) as groups:
        old, new = groups
        old_releases.upgrade(*new)
        for option in ("SLOTS", "WITHGOAL"):
            check("older than 0.25" in new.do("CLUSTER", "REBALANCE", option), option)
        by_old_name = subprocess.run([HAMOK_REBALANCE, *("%s:%d" % group[0].address for group in groups)],
                                     capture_output=True, text=True, check=False)
        for done in (Admin.of(new).run("rebalance"), by_old_name):
            check(done.returncode == 1 and "finish the upgrade" in done.stderr, done)
        with Connection(new[0]) as operator:
            expect(balancer.ask(operator, "REBALANCE"), "+OK", "the released form")
            expect(balancer.await_end(operator)["moved_slots"], 8192, "its result")
        old_releases.upgrade(*old)
        done = Admin.of(new).run("rebalance", "--by", "slots")
        check(done.returncode == 0, done)
