"""Starts a node on each dump in tests/corpus/modules/dumps, restarts it from its own snapshot, and compares its
replies with the recorded ones. The case `indexes` starts nodes on the dumps in tests/data/search.

usage: tests/migration/test_module_dumps.py SERVER [NAME...]
Ends with "N passed, N failed"."""
import pathlib
import subprocess
import sys

from harness import module_values as values, references, shards
from harness.checks import check, expect
from harness.connection import Connection
from migration import servers

import cases

DUMPS = pathlib.Path(references.MODULE_DUMPS.directory)


def load(program, name):
    with servers.running(program, {"dump.rdb": DUMPS / f"{name}.rdb"}, references.MODULES.hamok_arguments) as (node,):
        node.kill()
        pathlib.Path(node.directory, "dump.rdb").unlink(missing_ok=True)
        node.start()
        servers.await_serving(node)
        result = subprocess.run([servers.TESTS / "cluster" / "replay-corpus", "{}:{}".format(*node.address), "--modules",
                                 "--keep-data", DUMPS / f"{name}.expected"], capture_output=True, text=True, check=False)
        check(result.returncode == 0, f"{name}.rdb:\n{result.stdout}{result.stderr}")


def indexes(program):
    recordings = servers.TESTS / "data" / "search"
    mode = ["--cluster-enabled", "yes", "--raft-secret", shards.SECRET]
    with servers.running(program, {"dump.rdb": recordings / "hash-indexes.rdb"}, mode) as (node,):
        node.kill()
        pathlib.Path(node.directory, "dump.rdb").unlink(missing_ok=True)
        node.start()
        servers.await_serving(node)
        client = Connection(node)
        expect(values.indexes(client), ["full", "plain", "vectors"], "the indexes")
        expect(values.definition(client)[-1], 2, "the documents of the alias")
        with shards.Shards(str(program), [1]) as (other,):
            reply = other.do("CLUSTER", "MEET", *node.address)
            check(reply.startswith("-") and "index" in reply, f"no shard can join: {reply}")
    with servers.running(program, {"dump.rdb": recordings / "json-index.rdb"}, count=3) as cluster:
        expect([values.definition(Connection(node), "docs")[-1] for node in cluster], [1] * 3, "the documents")


def main(program, *names):
    chosen = [cases.named(name, load, name) for name in names or sorted(path.stem for path in DUMPS.glob("*.rdb"))]
    return cases.run(chosen if names else [*chosen, indexes], pathlib.Path(program).resolve())


if __name__ == "__main__":
    sys.exit(main(*cases.ARGUMENTS) if cases.ARGUMENTS else __doc__)
