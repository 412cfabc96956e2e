"""A single node that does not sync each write loses power: no file may be ahead of its log.

faulty_disk.c keeps each log file as it was at its last sync, and a power failure puts that back."""
import pathlib
import shutil

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact
from versions import old_releases

pytestmark = pytest.mark.no_sanitizers

UNSYNCED = ["--raft-fsync", "no"]


def single_node(*arguments):
    (node,) = nodes.Cluster(build.SERVER, 1, arguments).nodes
    node.command[:0] = ["env", f"LD_PRELOAD={build.preload('faulty_disk')}", f"HAMOK_FAULTY_DISK={node.directory}"]
    pathlib.Path(node.directory + ".volatile").touch()
    return node


def start(node):
    node.start()
    await_fact(node.has_logged_ready, "the node serves")
    return Connection(node)


def lose_power(node):
    node.kill()
    for synced in pathlib.Path(node.directory).parent.glob("*.synced"):
        synced.replace(pathlib.Path(node.directory, synced.stem))


def write_unsynced(client):
    """Leaves a write that the next periodic sync covers only in half a second."""
    for _ in range(20):
        count = client.do("INCR", "counter")
    return str(count)


def accepts(node, password):
    with Connection(node) as client:
        return client.do("AUTH", password) == "+OK"


def test_unsynced_writes_are_lost():
    """Shows that these tests do cut the power."""
    node = single_node(*UNSYNCED)

    def loses_writes():
        count = write_unsynced(start(node))
        lose_power(node)
        is_lost = start(node).ask("GET counter") != count
        node.kill()
        return is_lost

    await_fact(loses_writes, "a power failure takes the last writes")


@pytest.mark.parametrize("value", ["everysec", "no"])
def test_appendfsync_loses_nothing(value):
    node = single_node("--appendonly", "yes", "--appendfsync", value)
    count = write_unsynced(start(node))
    lose_power(node)
    expect(start(node).ask("GET counter"), count, "the acknowledged writes")


@old_releases.MAY_COMPILE
@pytest.mark.parametrize("value", ["everysec", "no"])
def test_power_loss_under_release_24(value):
    """That release followed appendfsync."""
    node = single_node("--appendonly", "yes", "--appendfsync", value)
    program = node.command.index(build.SERVER)
    node.command[program] = old_releases.server()
    client = start(node)
    saved = write_unsynced(client)
    expect(client.ask("SAVE"), "+OK", "SAVE")
    write_unsynced(client)
    lose_power(node)
    node.command[program] = build.SERVER
    client = start(node)
    check(int(client.ask("GET counter")) >= int(saved), "the synced writes")
    count = write_unsynced(client)
    lose_power(node)
    expect(start(node).ask("GET counter"), count, "every write since the upgrade")


@pytest.mark.smoke
def test_power_loss_after_a_save():
    node = single_node(*UNSYNCED)
    client = start(node)
    count = write_unsynced(client)
    client.ask("BGSAVE")
    await_fact(lambda: client.info("rdb_saves") == "1" and client.info("rdb_bgsave_in_progress") == "0", "BGSAVE ends")
    lose_power(node)
    expect(start(node).ask("GET counter"), count, "the saved writes")
    check("Storage fault" not in node.log(), "the log reaches the snapshot")


def test_power_loss_after_a_sync():
    """The event loop has made the writes, and another thread the sync."""
    node = single_node(*UNSYNCED)
    client = start(node)
    count = write_unsynced(client)
    expect(client.ask("WAITAOF 1 0 0"), [1, 0], "WAITAOF")
    lose_power(node)
    expect(start(node).ask("GET counter"), count, "the synced writes")


def test_power_loss_after_a_new_password():
    node = single_node(*UNSYNCED, "--requirepass", "old")
    start(node)
    node.kill()
    node.command[-1] = "new"
    start(node)
    lose_power(node)
    start(node)
    expect((accepts(node, "new"), accepts(node, "old")), (True, False), "the passwords that work")


@pytest.mark.parametrize("lines", ["ACL DELUSER app", "ACL SETUSER app off", "MULTI; ACL SETUSER app <secret; EXEC"])
def test_power_loss_after_a_revocation(lines):
    node = single_node(*UNSYNCED, "--user", "app", "on", ">secret", "~*", "+@all")
    client = start(node)
    write_unsynced(client)
    for line in lines.split("; "):
        check(client.ask(line) in (1, "+OK", "+QUEUED", ["+OK"]), line)
    lose_power(node)
    check(start(node).do("AUTH", "app", "secret").startswith("-WRONGPASS"), "the login stays revoked")


def test_power_loss_after_the_bootstrap():
    node = single_node(*UNSYNCED, "--user", "app", "on", ">secret", "~*", "+@all")
    start(node)
    await_fact(lambda: "founding" not in pathlib.Path(node.directory, "access").read_text(), "the users are recorded")
    lose_power(node)
    expect(start(node).do("AUTH", "app", "secret"), "+OK", "the configured user")


def test_power_loss_after_config_rewrite(tmp_path):
    (tmp_path / "redis.conf").write_text("raft-fsync no\nrequirepass old\n")
    node = single_node()
    node.command.insert(node.command.index(build.SERVER) + 1, str(tmp_path / "redis.conf"))
    client = start(node)
    client.do("AUTH", "old")
    write_unsynced(client)
    expect([client.ask("CONFIG SET requirepass new"), client.ask("CONFIG REWRITE")], ["+OK"] * 2, "the change")
    lose_power(node)
    start(node)
    expect((accepts(node, "new"), accepts(node, "old")), (True, False), "the passwords that work")


@old_releases.MAY_COMPILE
@pytest.mark.parametrize("arguments", [UNSYNCED, ["--appendonly", "yes", "--appendfsync", "everysec"]],
                         ids=["raft-fsync", "appendfsync"])
def test_snapshot_that_release_22_left_ahead_of_the_log(tmp_path, arguments):
    node = single_node()
    old_releases.use_release(node, 22)
    client = start(node)
    expect(client.ask("SET synced 1"), "+OK", "the last write that the log keeps")
    first = shutil.copy(pathlib.Path(node.directory, "log-0000000001"), tmp_path)
    count = write_unsynced(client)
    expect(client.ask("SAVE"), "+OK", "SAVE")
    lose_power(node)
    shutil.copy(first, node.directory)
    old_releases.use_this_build(node)
    node.command += arguments
    client = start(node)
    check("snapshot.rdb is ahead of the log" in node.log(), "the warning")
    expect(client.ask("GET counter"), count, "the saved writes")
    count = write_unsynced(client)
    node.kill()
    expect(start(node).ask("GET counter"), count, "the log continues after the snapshot")
