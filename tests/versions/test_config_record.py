"""This build decides safely by the file `configured` of an earlier release, and the last release by this build's."""
import pathlib

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact
from versions import old_releases

pytestmark = [pytest.mark.full, old_releases.MAY_COMPILE]

END = '"end" 0 0\n'
DEFAULT = "user default on >old ~* &* +@all"


def restart(node, program, *lines):
    node.kill()
    pathlib.Path(node.command[1]).write_text("".join(line + "\n" for line in lines))
    node.command[0] = program
    node.start()
    await_fact(node.has_logged_ready, "a start")
    check("configured is corrupt" not in node.log(), "it reads the record")


def create(count, level, *lines):
    cluster = nodes.Cluster(old_releases.server(), count, old_releases.held_at(level))
    for number, node in enumerate(cluster.nodes):
        file = pathlib.Path(cluster.root, f"{number}.conf")
        file.write_text("".join(line + "\n" for line in lines))
        node.command.insert(1, str(file))
    return cluster


def reduce_to_format_of_0_23(node):
    """That release wrote only the first two parts of the file (src/server/config/config_record.c)."""
    node.kill()
    file = pathlib.Path(node.directory, "configured")
    first, second, third, _ = file.read_text().split(END)
    check('"passwords"' in third, f"the third part: {third}")
    file.write_text(first + END + second + END)


def accepts(node, *login):
    return shards.do(node, "AUTH", *login) == "+OK"


def test_upgrade_and_rollback():
    lines = ("maxmemory-policy noeviction", "user a on >2")
    with create(2, old_releases.LEVEL, "maxmemory-policy allkeys-lru", "user a on >1") as (node, _):
        await_fact(lambda: '"tracked" 1' in pathlib.Path(node.directory, "configured").read_text(), "the record")
        for command in ("CONFIG SET maxmemory-policy noeviction", "CONFIG SET maxmemory-policy allkeys-lru",
                        "ACL SETUSER a resetpass >2", "ACL SETUSER a resetpass >1"):
            nodes.await_ok(node, command)
        reduce_to_format_of_0_23(node)
        restart(node, build.SERVER, *lines)
        expect(node.do("CONFIG", "GET", "maxmemory-policy")[1], "noeviction", "the edit applies")
        check(not accepts(node, "a", "2"), "a replaced password stays replaced")
        restart(node, old_releases.server(), *lines, "user b on >1")
        expect((accepts(node, "a", "2"), accepts(node, "b", "1")), (False, True), "only the new edit applies")
        restart(node, build.SERVER, *lines, "user b on >2")
        expect((accepts(node, "a", "2"), accepts(node, "b", "2")), (False, True), "and so does the next upgrade")


@pytest.mark.parametrize("line, command, stays_closed", [
    ("requirepass old", "PING", False),
    ("requirepass old", "CONFIG SET requirepass new", True),
    (DEFAULT, "CONFIG SET requirepass new", True)])
def test_removal_at_the_upgrade(line, command, stays_closed):
    cluster = create(1, 23, line)
    (node,) = cluster.nodes
    try:
        node.start()
        await_fact(node.has_logged_ready, "a start")
        with Connection(node) as client:
            check(not any(shards.is_error(client.ask(words)) for words in ("AUTH old", command)), command)
        reduce_to_format_of_0_23(node)
        old_releases.remove_hold(node)
        restart(node, build.SERVER)
        expect(shards.is_error(shards.do(node, "GET", "key"), "-NOAUTH"), stays_closed, "the password stays")
    finally:
        cluster.__exit__()
