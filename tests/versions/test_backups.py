"""`hamok backup` with the nodes and the backups of the last release."""
import os
import pathlib
import shutil
import subprocess

import pytest

from harness import build, nodes, shards
from harness.admin import Admin
from harness.checks import check, expect
from harness.waits import await_fact
from versions import old_releases

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers, old_releases.MAY_COMPILE]


def succeeds(done):
    """A busy machine may make a shard miss all its holds."""
    check(done.returncode == 0 or "no backup was made" in done.stderr, done)
    return done.returncode == 0


@pytest.mark.parametrize("has_shards", [False, True])
def test_last_release(directory, has_shards):
    old_releases.unpack_sources(directory / "old")
    server = old_releases.server()
    with shards.Shards(server, [1, 1], spread=True) if has_shards else nodes.Cluster(server, 1) as cluster:
        node = cluster[0][0] if has_shards else cluster[0]
        expect(node.do("SET", shards.tag_in(0, 100), "value"), "+OK", "SET")
        admin = Admin.of([node])
        backups = pathlib.Path(admin.directory, "all")
        script = ["bash", directory / "old/src/tools/backup", "%s:%d" % node.address, backups]
        await_fact(lambda: succeeds(subprocess.run(script, capture_output=True, text=True, check=False)), "its script")
        (old,) = os.listdir(backups)
        kept = shutil.copytree(backups / old, directory / "kept")
        check("has not been upgraded" in admin.run("restore", "--yes", kept).stderr, "its nodes are not restored")
        check(old in admin.run("backup", "list", backups).stdout, "the list has the old backup")
        check("is intact: 1 keys" in admin.run("backup", "verify", backups).stdout, "it is verified")
        await_fact(lambda: succeeds(admin.run("backup", backups, "--keep", "1", "--merge")), "a new backup")
    (new,) = backups.iterdir()
    check(new.name != old, "the old backup is pruned")
    with nodes.Cluster(build.SERVER, 1) as (node,):
        expect(Admin.of([node]).run("restore", "--yes", new).returncode, 0, "the restore")
        expect(node.do("DBSIZE"), 1, "the restored keys")
    with shards.Shards(build.SERVER, [1, 1], spread=True) as groups:
        expect(Admin.of(groups[1]).run("restore", "--yes", kept).returncode, 0, "the restore into shards")
        expect([group.do("DBSIZE") for group in groups], [1, 0], "their keys")
