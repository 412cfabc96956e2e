"""Upgrades the last release while a client writes to every type: with a witness, and with shards whose slots move."""
import contextlib
import itertools
import threading

import pytest

from harness import all_types, build, module_values, nodes, scope, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.memory_limits import pipeline
from harness.waits import PATIENCE_SECONDS, await_fact, wait_until
from versions import old_releases

pytestmark = [pytest.mark.no_sanitizers, old_releases.MAY_COMPILE]


class Load(threading.Thread):
    """It changes the node when a connection ends."""

    def __init__(self, addresses):
        super().__init__(daemon=True)
        self.addresses, self.acknowledged, self.errors, self.ends = addresses, [], [], threading.Event()
        all_types.create(addresses[0], [0], "{a}")
        scope.on_exit(self.ends.set)
        self.start()

    def run(self):
        items, addresses = itertools.count(1000), itertools.cycle(self.addresses)
        while not self.ends.wait(0.01):
            with contextlib.suppress(OSError), Connection(next(addresses)) as client:
                while not self.ends.wait(0.03):
                    item = next(items)
                    errors = list(filter(shards.is_error, pipeline(client, all_types.writes(item, "{a}"))))
                    self.errors += [each for each in errors if not each.startswith(("-UNKNOWN", *shards.RETRY_ERRORS))]
                    self.acknowledged += [] if errors else [item]

    def await_progress(self):
        count = len(self.acknowledged) + 2
        await_fact(lambda: self.errors or len(self.acknowledged) > count, "the writes go on")
        expect(self.errors, [], "the errors")

    def finish(self):
        self.ends.set()
        self.join()
        # Top-k forgets items, and a count-min sketch counts too many.
        keys = ["{a}" + key for key in all_types.MODULE_KEYS if module_values.kind_of(key) not in ("topk", "cms")]
        with Connection(self.addresses[0]) as client:
            expect([item for item in self.acknowledged if not client.do("SISMEMBER", "{a}set", f"m{item}")], [], "lost")
            expect({key for key in keys for item in self.acknowledged if not module_values.has(client, key, str(item))},
                   set(), "the values that lack an item")
            check(min(client.do("CMS.QUERY", "{a}small:cms", *self.acknowledged)) > 0, "the sketch has all items")
            expect([item for item in self.acknowledged if not client.do("VISMEMBER", "{a}vectors", f"e{item}")], [],
                   "lost vectors")


def restart(members, node, program):
    node.process.terminate()
    expect(node.process.wait(PATIENCE_SECONDS), 0, "the exit status")
    node.command[0] = program
    node.start()
    wait_until(node.has_logged_ready, "the node is ready", members)


@pytest.mark.long
@pytest.mark.parametrize("order", ["leader witness follower", "follower leader witness", "witness follower leader"])
def test_witness(order):
    with nodes.Cluster(old_releases.server(), 3, ["--raft-log-retain", "0"], witnesses=1) as members:
        roles = {"leader": members.leader(), "follower": nodes.follower(members[:2]), "witness": members[2]}
        *earlier, last = (roles[role] for role in order.split())
        load = Load([node.address for node in members[:2]])
        for node, program in itertools.product(earlier, [build.SERVER, old_releases.server(), build.SERVER]):
            check(all(isinstance(each.do("RAFT", "SNAPSHOT"), int) for each in members), "all write a snapshot")
            restart(members, node, program)
            load.await_progress()
            all_types.check_agreement(members)
        restart(members, last, build.SERVER)
        old_releases.await_level(members, old_releases.NEXT_LEVEL)
        load.await_progress()
        load.finish()
        all_types.check_agreement(members)


@pytest.mark.full
@pytest.mark.parametrize("first, size", [(0, 1), (1, 3)], ids=["home_first", "home_last_with_witnesses"])
def test_shards_at_different_levels(first, size):
    with shards.Shards(old_releases.server(), [size] * 2, witnesses=size // 3, standalone=True) as groups:
        new, old, owners = groups[first], groups[1 - first], list(groups)
        load = Load([node.standalone for group in groups for node in group])

        def move_there_and_back():
            for _ in groups:
                shards.migrate(*owners, (shards.key_slot("a"),) * 2)
                owners.reverse()
                load.await_progress()

        def upgrade(group):
            for node in group + group.witnesses:
                restart(group, node, build.SERVER)
            old_releases.await_level(group, old_releases.NEXT_LEVEL)
        upgrade(new)
        move_there_and_back()
        upgrade(old)
        move_there_and_back()
        load.finish()
