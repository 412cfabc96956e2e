"""A rolling upgrade from 0.24, which kept an empty last line in a secret, neither splits nor locks clients out."""
import pathlib
import subprocess

import pytest

from harness import build, nodes
from harness.admin import Admin
from harness.checks import check, expect
from harness.config_files import use_file
from harness.connection import Connection
from harness.waits import await_fact
from versions import old_releases

pytestmark = [pytest.mark.full, old_releases.MAY_COMPILE]


def restart(node, program):
    node.kill()
    node.command[0] = program
    node.start()
    await_fact(lambda: node.process.poll() is not None or node.has_logged_ready(), "it serves or refuses")
    return node.process.poll() is None


def write(node, password):
    await_fact(node.has_logged_ready, "the node serves")
    with Connection(node) as client:
        await_fact(lambda: client.do("AUTH", password) == "+OK" and client.ask("SET key 1") == "+OK", "a write")


@pytest.mark.parametrize("directive", ["raft-secret-file", "requirepass-file"])
def test_empty_last_line(directory, directive):
    old = old_releases.server()
    members = nodes.Cluster(old, 3).nodes
    for name in ("raft-secret-file", "requirepass-file"):
        (directory / name).write_bytes(b"Gate7\n\n" if name == directive else b"\xef\xbb\xbfGate7\r\n")
    for node in members:
        use_file(node, *(f"{name} {directory / name}" for name in ("raft-secret-file", "requirepass-file")))
        node.start()
    password = "Gate7\n" if directive == "requirepass-file" else "Gate7"
    for node in members:
        write(node, password)
    checked = subprocess.run([build.SERVER, *members[0].command[1:], "--check-config"], capture_output=True, text=True,
                             check=False)
    check(checked.returncode == 1 and f"would change the secret of {directive}" in checked.stderr, checked)
    check(not restart(members[0], build.SERVER) and "empty last line" in members[0].log(), members[0].log())
    write(members[1], password)
    check(restart(members[0], old), "the old release starts again")

    # The steps of the changelog.
    if directive == "requirepass-file":
        added = Admin.of(members).run("password", "default", "--stdin", stdin=b"Gate7", REDISCLI_AUTH=password)
        check(added.returncode == 0, added)
    (directory / directive).write_text("Gate7\n")
    if directive == "raft-secret-file":
        await_fact(lambda: all("reloaded secret" in node.log() for node in members), "the nodes have reloaded it")
    for node in members:
        check(restart(node, build.SERVER), node.log())
        for each in members:
            write(each, "Gate7")
    await_fact(lambda: "\nlevel 24\n" not in (directory / members[0].directory / "node").read_text(), "the new level")
    (directory / directive).write_text("Gate7\n\n")
    check(restart(members[0], build.SERVER), "after the upgrade, the empty line does not matter")
    write(members[0], "Gate7")


def test_single_node_with_saved_users(directory):
    """It has no peers to lose."""
    (directory / "secret").write_text("Gate7\n\n")
    (directory / "users.acl").touch()
    for lines, command in (([f"aclfile {directory}/users.acl"], "ACL SAVE"), ([], "CONFIG REWRITE")):
        cluster = nodes.Cluster(old_releases.server(), 1)
        use_file(cluster.nodes[0], f"raft-secret-file {directory}/secret", *lines)
        with cluster as (node,):
            for rules in (("default\u00a0off",), ("a\u00a0", "on", "~b\u3000", "(~c)\t+get)", "(+set ~d)")):
                expect(node.do("ACL", "SETUSER", *rules), "+OK", rules)
            expect(node.do(*command.split()), "+OK", command)
            users = node.do("ACL", "LIST")
            check(restart(node, build.SERVER), node.log())
            if lines:
                expect(node.do("ACL", "LOAD"), "+OK", "ACL LOAD")
            expect(node.do("ACL", "LIST"), users, "the users")


@pytest.mark.parametrize("remedy", ["a line for default", "no requirepass"])
def test_ignored_requirepass(directory, remedy):
    """0.24 ignored it beside an aclfile. The upgrade must neither keep the cluster open nor lock its clients out."""
    (node,), users = nodes.Cluster(old_releases.server(), 1).nodes, directory / "users.acl"
    users.write_text("user app on >app ~* +@all\n")
    node.command += ["--aclfile", str(users), "--requirepass", "Gate7"]
    node.start()
    await_fact(lambda: node.ask("SET key 1") == b"+OK\r\n", "it is open")
    await_fact(lambda: " default " in pathlib.Path(node.directory, "access").read_text(), "it has stored the users")
    checked = subprocess.run([build.SERVER, *node.command[1:], "--check-config"], capture_output=True, text=True,
                             check=False)
    check(checked.returncode == 1 and "requirepass has had no effect" in checked.stderr, checked)
    check(not restart(node, build.SERVER) and "requirepass has had no effect" in node.log(), node.log())
    if remedy == "no requirepass":
        del node.command[-2:]
        check(restart(node, build.SERVER), node.log())
        expect(node.ask("GET key"), b"$1\r\n1\r\n", "a client without a password")
        return
    users.write_text(users.read_text() + "user default on >Gate7 ~* &* +@all\n")
    check(restart(node, build.SERVER), node.log())
    check(node.ask("GET key").startswith(b"-NOAUTH"), "it needs the password")
    write(node, "Gate7")
