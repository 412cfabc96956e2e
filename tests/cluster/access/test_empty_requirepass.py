"""CONFIG SET requirepass "" removes a password that requirepass has set. As in Redis, it changes nothing if requirepass
is empty already, so the passwords of ACL SETUSER, a user line or an ACL file stay."""
import pathlib

import pytest

from harness import build, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

CLEAR = 'CONFIG SET requirepass ""'
LINE = "user default on >pw ~* &* +@all"


def run(node, *lines):
    """The replies to one pipeline of a client that knows the password."""
    with Connection(node) as client:
        client.ask("AUTH default pw")
        client.socket.sendall("".join(line + "\r\n" for line in lines).encode())
        return [client.read() for _ in lines]


def is_protected(node):
    run(node, "GET key")  # The node catches up.
    return node.do("PING").startswith("-NOAUTH")


def restart(members, *lines):
    """With these lines as the configuration file."""
    for node in members:
        node.kill()
    for node in members:
        path = pathlib.Path(node.directory).with_suffix(".conf")
        path.write_text("".join(line + "\n" for line in lines), encoding="utf-8")
        if str(path) not in node.command:
            node.command.insert(1, str(path))
        node.start()
    for node in members:
        await_fact(node.has_logged_ready, "the start")


def create_node(directory):
    return nodes.Node(build.SERVER, nodes.free_port([]), str(directory / "data"), [])


@pytest.fixture(scope="module", name="cluster")
def start_cluster():
    with nodes.Cluster(build.SERVER, 3) as members:
        nodes.avoid_elections(members)
        yield members


@pytest.mark.parametrize("lines, stays", [
    (["ACL SETUSER default >pw"], True),
    (["ACL SETUSER default >old", "ACL SETUSER default reset on >pw ~* &* +@all"], True),
    (["CONFIG SET requirepass old", CLEAR, "ACL SETUSER default >pw"], True),
    (["CONFIG SET requirepass pw"], False),
    (["ACL SETUSER default >old", "CONFIG SET requirepass pw"], False),
    (["CONFIG SET requirepass old", "ACL SETUSER default nopass", "ACL SETUSER default >pw"], False),
])
@pytest.mark.parametrize("way", ["pipeline", "transaction", "other node"])
def test_commands(cluster, lines, stays, way):
    leader, follower = cluster.leader(), cluster.follower()
    if way == "pipeline":
        replies = run(follower, *lines, CLEAR)
    elif way == "transaction":
        replies = run(follower, "MULTI", *lines, CLEAR, "EXEC")[-1]
    else:
        replies = run(leader, *lines) + run(follower, CLEAR)
    try:
        expect(replies, ["+OK"] * (len(lines) + 1), "the replies")
        expect([is_protected(node) for node in cluster], [stays] * 3, "whether a password is required")
        expect(run(follower, "CONFIG GET requirepass"), [["requirepass", ""]], "the value")
    finally:
        run(leader, "ACL SETUSER default nopass", CLEAR)


def test_value_that_another_node_has_cleared(cluster):
    leader, follower = cluster.leader(), cluster.follower()
    run(follower, "CONFIG SET requirepass pw", "CONFIG GET requirepass")
    run(leader, CLEAR, "ACL SETUSER default >pw")
    expect(run(follower, CLEAR, "CONFIG GET requirepass"), ["+OK", ["requirepass", ""]], "the replies")
    check(is_protected(follower), "the password of ACL SETUSER stays")
    run(leader, "ACL SETUSER default nopass")


@pytest.mark.parametrize("command, stays", [("ACL SETUSER default >pw", True), ("CONFIG SET requirepass pw", False)])
def test_restart_from_a_snapshot(command, stays):
    with nodes.Cluster(build.SERVER, 1) as (node,):
        expect(run(node, command, "SAVE"), ["+OK"] * 2, "the password")
        restart([node])
        expect([run(node, CLEAR), is_protected(node)], [["+OK"], stays], "the outcome")


@pytest.mark.parametrize("starts, stays", [
    ([[LINE]], True),
    ([["aclfile {path}"]], True),
    ([[], [LINE]], True),
    ([["requirepass old"], [LINE]], True),
    ([["requirepass pw"]], False),
    ([[], ["requirepass pw"]], False),
    ([["requirepass other", LINE]], False),
])
def test_files(starts, stays, tmp_path):
    path = tmp_path / "users.acl"
    path.write_text(LINE + "\n")
    node = create_node(tmp_path)
    for lines in starts:
        restart([node], *(line.format(path=path) for line in lines))
    expect([run(node, CLEAR), is_protected(node)], [["+OK"], stays], "the outcome")
    expect(run(node, "CONFIG SET requirepass new", CLEAR), ["+OK"] * 2, "another password, and none")
    check(not is_protected(node), "a password that CONFIG SET has set is removed")


def test_password_of_a_file_through_a_node_without_it():
    with nodes.Cluster(build.SERVER, 3) as members:
        restart(members[:1], "requirepass pw")
        check(is_protected(members[1]), "the edit applies")
        expect([run(members[1], CLEAR), is_protected(members[0])], [["+OK"], False], "the outcome")
        await_fact(lambda: "removes the default user's passwords" in members[1].log(), "the warning")


def test_unknown_origin(tmp_path):
    """The same password moves from requirepass to a user line, which changes nothing in the log."""
    node = create_node(tmp_path)
    restart([node], "requirepass pw")
    restart([node], LINE)
    check("ACL SETUSER default nopass" in run(node, CLEAR)[0], "the error names the remedy")
    check(is_protected(node), "the password stays")
    expect(run(node, "CONFIG SET requirepass new", CLEAR), ["+OK"] * 2, "another password, and none")
    check(not is_protected(node), "that one is removed")


def test_password_that_acl_save_has_stored(tmp_path):
    """After the restart, requirepass is empty and the password is the file's, so Redis keeps it."""
    path = tmp_path / "users.acl"
    path.write_text("user default on nopass ~* &* +@all\n")
    node = create_node(tmp_path)
    restart([node], f"aclfile {path}")
    expect(run(node, "CONFIG SET requirepass pw", "ACL SAVE"), ["+OK"] * 2, "the password")
    restart([node], f"aclfile {path}")
    check("ACL SETUSER default nopass" in run(node, CLEAR)[0], "the error names the remedy")
    check(is_protected(node), "the password stays")
    expect(run(node, "CONFIG SET requirepass pw", CLEAR), ["+OK"] * 2, "the same password, and none")
    check(not is_protected(node), "a password that CONFIG GET shows is removed")


def test_shards():
    """The second shard does not change the catalog itself."""
    with shards.Shards(build.SERVER, [1, 1]) as ((home,), (other,)):
        expect(run(other, "ACL SETUSER default >pw", CLEAR), ["+OK"] * 2, "a password of ACL")
        check(is_protected(home) and is_protected(other), "it stays")
        expect(run(home, "CONFIG SET requirepass pw") + run(other, CLEAR), ["+OK"] * 2, "one of requirepass")
        await_fact(lambda: not is_protected(home) and not is_protected(other), "it is removed")
