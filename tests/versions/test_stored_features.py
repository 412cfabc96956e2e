"""Servers of this build start on the recordings of recording/features.py. They show what the release showed, raise the
feature level, accept writes, and keep all data over a restart from their own snapshots."""
import signal

import pytest

from harness import build, shards
from harness.checks import check, expect
from harness.waits import await_fact
from versions import stored
from versions.recording import features

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.xdist_group("stored")]  # The recorded nodes share their addresses.

IN_CI = ("shards-12", "saved-shards-19", "shards-24", "source-10", "saved-feeds-10", "maxmemory-21", "history-8")


def has_newest_level(node):
    return node.info("raft_feature_level").encode() == node.do("CONFIG", "GET", "raft-peer-protocol")[1]


def write(node):
    """To the first slot that the node owns."""
    slots = shards.do(node, "CLUSTER", "SLOTS")
    first = next(first for first, _, owner in slots if owner[0] == node.address[0]) if isinstance(slots, list) else 0
    if node.info("role", "replication") == "slave":
        expect(node.do("REPLICAOF", "NO", "ONE"), b"OK", "REPLICAOF NO ONE")
    expect(node.do("RPUSH", shards.tag_in(first, first + 100), "new"), 1, "a write")


@pytest.mark.parametrize("name", [pytest.param(name, marks=() if name.split("/")[1] in IN_CI else pytest.mark.long)
                                  for name in stored.all_names() if features.feature_of(name)])
def test_feature(name):
    feature, level = features.feature_of(name), stored.level_of(name)
    with stored.Copy(name, build.SERVER, feature.arguments) as copy:
        stored.compare(name, stored.read_state(name)[1], feature.observe(copy, level))
        for node in copy.nodes:
            await_fact(lambda node=node: has_newest_level(node), f"{name}: the level rises")
            write(node)
        databases = 1 if len(copy.nodes) > 1 else stored.DATABASES
        before = [features.observe_data(node, level, databases) for node in copy.nodes]
        for node in copy.nodes:
            check(node.do("RAFT", "SNAPSHOT") > 0, f"{name}: a snapshot")
            node.end(signal.SIGKILL)
        copy.start()
        for node, expected in zip(copy.nodes, before, strict=True):
            stored.compare(f"{name}: after a restart", expected, features.observe_data(node, level, databases))
