"""Starts a node on each dump in tests/corpus/modules/dumps, restarts it from its own snapshot, and compares its
replies with the recorded ones. The case `test_indexes` starts nodes on the dumps in tests/data/search."""
import pathlib

import pytest

from harness import build, module_values as values, references, replay, shards
from harness.checks import check, expect
from harness.connection import Connection
from migration import servers


DUMPS = pathlib.Path(references.MODULE_DUMPS.directory)


@pytest.mark.smoke
@pytest.mark.parametrize("name", sorted(path.stem for path in DUMPS.glob("*.rdb")))
def test_load(name):
    files = {"dump.rdb": DUMPS / f"{name}.rdb"}
    with servers.running(build.SERVER, files, references.MODULES.hamok_arguments) as (node,):
        node.kill()
        pathlib.Path(node.directory, "dump.rdb").unlink(missing_ok=True)
        node.start()
        servers.await_serving(node)
        replay.replay(node.address, ["--modules", "--keep-data"], [DUMPS / f"{name}.expected"])


def test_indexes():
    recordings = build.TESTS / "data" / "search"
    mode = ["--cluster-enabled", "yes", "--raft-secret", shards.SECRET]
    with servers.running(build.SERVER, {"dump.rdb": recordings / "hash-indexes.rdb"}, mode) as (node,):
        node.kill()
        pathlib.Path(node.directory, "dump.rdb").unlink(missing_ok=True)
        node.start()
        servers.await_serving(node)
        client = Connection(node)
        expect(values.indexes(client), ["full", "plain", "vectors"], "the indexes")
        expect(values.definition(client)[-1], 2, "the documents of the alias")
        with shards.Shards(build.SERVER, [1]) as (other,):
            reply = other.do("CLUSTER", "MEET", *node.address)
            check(reply.startswith("-") and "index" in reply, f"no shard can join: {reply}")
    with servers.running(build.SERVER, {"dump.rdb": recordings / "json-index.rdb"}, count=3) as cluster:
        expect([values.definition(Connection(node), "docs")[-1] for node in cluster], [1] * 3, "the documents")
