"""Without raft-secret, only processes of the same user are peers."""
import os
import shutil
import socket

import pytest

from harness import build, isolation, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact
from versions import old_releases

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")

OTHER_USER = 54321
REFUSAL = "is not a process of the same user"
PASSWORD = ["--requirepass", "a-password-for-this-test"]


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


def run_as(node, user):
    root = os.path.dirname(node.directory)
    os.makedirs(node.directory, exist_ok=True)
    os.chmod(root, 0o755)
    for path in (node.directory, *(f"{parent}/{name}" for parent, folders, names in os.walk(node.directory)
                                   for name in folders + names)):
        os.chown(path, user, user)
    program = shutil.copy(node.command[0], f"{root}/server-{node.address[1]}")
    node.command[:1] = ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", "--pdeathsig=KILL", program]


def do(node, *words):
    """None if the node does not listen."""
    try:
        with Connection(node) as connection:
            connection.do("AUTH", PASSWORD[1])
            return connection.do(*words)
    except OSError:
        return None


def await_data(node):
    await_fact(lambda: do(node, "GET", "key") == "private", "the node has the data")


def start_pair(host="127.0.0.1", arguments=()):
    members = nodes.Cluster(build.SERVER, 2, [*PASSWORD, *arguments]).nodes
    for node in members:
        node.address = (host, node.address[1])
        if ":" in host:
            node.command = [word.replace("127.0.0.1", f"[{host}]") for word in node.command]
        node.start()
    await_fact(lambda: do(members[0], "SET", "key", "private") == "+OK", "the cluster serves")
    return members


def joining(member, arguments=()):
    host, port = member.address
    address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    node = nodes.Cluster(build.SERVER, 1, ["--join", address, *arguments]).nodes[0]
    node.address = (host, node.address[1])
    return node


@pytest.mark.parametrize("host", [pytest.param("127.0.0.1", marks=pytest.mark.smoke),
                                  pytest.param("::1", marks=pytest.mark.skipif(not has_ipv6(), reason="needs IPv6"))])
def test_joining(host):
    first, _ = start_pair(host)
    other, same = joining(first), joining(first)
    run_as(other, OTHER_USER)
    other.start()
    await_fact(lambda: REFUSAL in first.log() and REFUSAL in other.log(), "both log the refusal")
    same.start()
    await_data(same)
    check("raft_num_nodes:3" in do(first, "INFO", "raft"), "only the node of the same user has joined")


def test_a_secret_admits_other_users():
    secret = ["--raft-secret", "a-secret-for-this-test"]
    other = joining(start_pair(arguments=secret)[0], secret)
    run_as(other, OTHER_USER)
    other.start()
    await_data(other)


@pytest.mark.no_sanitizers
@old_releases.MAY_COMPILE
@pytest.mark.full
def test_another_user_on_the_port_of_a_member():
    """Release 0.24 accepts any user, so only the node that dials can refuse."""
    first, second = start_pair(arguments=["--raft-peer-protocol", "24"])
    second.kill()
    second.command[0] = old_releases.server()
    second.start()
    await_data(second)
    second.kill()
    run_as(second, OTHER_USER)
    second.start()
    for line in (f"127.0.0.1:{second.address[1]} {REFUSAL}", f"a node at 127.0.0.1 {REFUSAL}"):
        await_fact(lambda line=line: line in first.log(), "both directions are refused")
    check("connected=yes" not in do(first, "INFO", "raft").split(f"port={second.address[1]}")[1].split()[0], "no link")


def test_shards():
    first, second = (nodes.Cluster(build.SERVER, 1, ["--cluster-enabled", "yes"]) for _ in range(2))
    run_as(second.nodes[0], OTHER_USER)
    with first as (ours,), second as (theirs,):
        for node, known in ((ours, theirs), (theirs, ours)):
            reply = node.do("CLUSTER", "MEET", *known.address)
            check(REFUSAL in reply, reply)


@pytest.mark.no_sanitizers
def test_restrictions_of_a_service(monkeypatch):
    """No netlink, and as with systemd's PrivateUsers, ProtectProc and ProcSubset."""
    if obstacle := isolation.obstacle():
        pytest.skip(obstacle)
    monkeypatch.setenv("HAMOK_CONFINED", build.SERVER)
    script = 'mount -t proc -o hidepid=invisible,subset=pid proc /proc && exec unshare --map-current-user "$@"'
    cluster = nodes.Cluster(str(build.TESTS / "harness/confined"), 2)
    for node in cluster.nodes:
        node.command[:0] = ["unshare", "--mount", "sh", "-c", script, "sh"]
    with cluster as (first, _):
        expect(first.do("SET", "key", "value"), "+OK", "SET")
        other = joining(first)
        run_as(other, OTHER_USER)
        other.start()
        await_fact(lambda: REFUSAL in first.log(), "a user that the service cannot see is refused")
