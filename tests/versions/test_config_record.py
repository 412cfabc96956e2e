"""Release 0.23 and this one read each other's file `configured`, and decide safely by it."""
import pathlib

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact
from versions import old_releases

pytestmark = [pytest.mark.full, old_releases.MAY_COMPILE]

RELEASE = "d04f3b0"
DEFAULT = "user default on >old ~* &* +@all"


def restart(node, program, *lines):
    node.kill()
    pathlib.Path(node.command[1]).write_text("".join(line + "\n" for line in lines))
    node.command[0] = program
    node.start()
    await_fact(node.has_logged_ready, "a start")
    check("configured is corrupt" not in node.log(), "it reads the record")


def create(count, *lines):
    cluster = nodes.Cluster(old_releases.server(RELEASE), count)
    for number, node in enumerate(cluster.nodes):
        file = pathlib.Path(cluster.root, f"{number}.conf")
        file.write_text("".join(line + "\n" for line in lines))
        node.command.insert(1, str(file))
    return cluster


def accepts(node, *login):
    return shards.do(node, "AUTH", *login) == "+OK"


def test_upgrade_and_rollback():
    lines = ("maxmemory-policy noeviction", "user a on >2")
    with create(2, "maxmemory-policy allkeys-lru", "user a on >1") as (node, _):
        await_fact(lambda: '"tracked" 1' in pathlib.Path(node.directory, "configured").read_text(), "the record")
        for command in ("CONFIG SET maxmemory-policy noeviction", "CONFIG SET maxmemory-policy allkeys-lru",
                        "ACL SETUSER a resetpass >2", "ACL SETUSER a resetpass >1"):
            nodes.await_ok(node, command)
        restart(node, build.SERVER, *lines)
        expect(node.do("CONFIG", "GET", "maxmemory-policy")[1], "noeviction", "the edit applies")
        check(not accepts(node, "a", "2"), "a replaced password stays replaced")
        restart(node, old_releases.server(RELEASE), *lines, "user b on >1")
        expect((accepts(node, "a", "2"), accepts(node, "b", "1")), (False, True), "0.23 finds only the new edit")
        restart(node, build.SERVER, *lines, "user b on >2")
        expect((accepts(node, "a", "2"), accepts(node, "b", "2")), (False, True), "and so does the next upgrade")


@pytest.mark.parametrize("line, command, stays_closed", [
    ("requirepass old", "PING", False),
    ("requirepass old", "CONFIG SET requirepass new", True),
    (DEFAULT, "CONFIG SET requirepass new", True)])
def test_removal_at_the_upgrade(line, command, stays_closed):
    cluster = create(1, line)
    (node,) = cluster.nodes
    try:
        node.start()
        await_fact(node.has_logged_ready, "a start")
        with Connection(node) as client:
            check(not any(shards.is_error(client.ask(words)) for words in ("AUTH old", command)), command)
        restart(node, build.SERVER)
        expect(shards.is_error(shards.do(node, "GET", "key"), "-NOAUTH"), stays_closed, "the password stays")
    finally:
        cluster.__exit__()
