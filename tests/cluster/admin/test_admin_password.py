"""hamok password --finish closes the connections that used a removed password, and no others."""
import contextlib
import signal

import pytest

from harness import build, nodes, shards
from harness.admin import Admin
from harness.checks import check, expect
from harness.config_files import use_file, with_files
from harness.connection import Connection
from harness.process import suspend
from harness.waits import await_fact

USERS = ["user app on >old ~* &* +@all", "user other on >old ~* &* +@all"]


@pytest.fixture
def stack():
    with contextlib.ExitStack() as connections:
        yield connections


def log_in(stack, address, *login):
    def is_accepted():
        with contextlib.suppress(OSError):
            clients.append(stack.enter_context(Connection(address)))
            return clients[-1].do("AUTH", *login) == "+OK"
        return False
    clients = []
    await_fact(is_accepted, f"the login {login}")
    return clients[-1]


def change(admin, user, password, *options, status=0):
    done = admin.run("password", user, "--stdin", *options, stdin=password.encode())
    check(done.returncode == status, done)
    return done


def add_sentinel_port(node):
    address = ("127.0.0.1", nodes.free_port([]))
    node.command += ["--sentinel-port", str(address[1])]
    return address


def expect_outcome(closed, kept):
    check(all(client.ends() for client in closed), "the connections of the removed password are closed")
    expect([client.ask("PING") for client in kept], ["+PONG"] * len(kept), "the other connections")


@pytest.mark.smoke
def test_single_node(stack):
    with with_files(1, lines=USERS) as (node,):
        admin = Admin.of([node])
        closed = [log_in(stack, node, "app", "old") for _ in range(4)]
        change(admin, "app", "new")
        closed[0].send("BLPOP", "jobs", 0)
        closed[1].ask("SUBSCRIBE news")
        closed[2].ask("HELLO 2 AUTH app old")
        check(closed[3].ask("AUTH app wrong").startswith("-WRONGPASS"), "a failed login changes nothing")
        kept = [log_in(stack, node, *login) for login in (("app", "new"), ("other", "old"), *[("app", "old")] * 2)]
        expect([kept[2].ask("AUTH app new"), kept[3].ask("RESET")], ["+OK", "+RESET"], "later logins")
        check(node.do("CLIENT", "KILL", "PASSWORD", "old").startswith("-ERR syntax"), "the filter takes no password")
        change(admin, "app", "new", "--finish")
        expect_outcome(closed, kept)
        node.do("ACL", "SETUSER", "other", "resetpass", ">new")
        change(admin, "app", "new", "--finish")
        expect_outcome([], kept)
        expect(node.do("CLIENT", "LIST", "PASSWORD", "removed").count("user=other"), 1, "ACL SETUSER closes nothing")


@pytest.mark.parametrize("is_killed", [False, pytest.param(True, marks=[pytest.mark.long, pytest.mark.no_sanitizers])])
def test_witness_and_sentinel_ports(stack, is_killed):
    members = nodes.Cluster(build.SERVER, 3, witnesses=1).nodes
    addresses = [*members, *map(add_sentinel_port, members)]
    for node in members:
        use_file(node, "requirepass 0")
        node.start()
    await_fact(lambda: all(node.has_logged_ready() for node in members), "the nodes serve")
    closed = [log_in(stack, address, "0") for address in addresses]
    for request in range(1, 100):
        new, admin = str(request), Admin.of(members, REDISCLI_AUTH=str(request - 1))
        change(admin, "default", new)
        kept = [log_in(stack, address, new) for address in addresses[:2] + addresses[3:5]]
        was_killed = is_killed and admin.run_killed(request, "password", "default", "--stdin", "--finish",
                                                    stdin=new.encode())
        change(admin, "default", new, "--finish")
        expect_outcome(closed, kept)
        closed = kept + [log_in(stack, address, new) for address in addresses[2::3]]
        if not was_killed:
            break


@pytest.mark.parametrize("through", ["log", pytest.param("snapshot", marks=pytest.mark.long)])
def test_absent_node(stack, through):
    cluster = with_files(3, lines=USERS)
    sentinels = {node: add_sentinel_port(node) for node in cluster.nodes}
    with cluster as members:
        admin, absent = Admin.of(members), members.follower()
        others = nodes.Members(node for node in members if node is not absent)

        @contextlib.contextmanager
        def restarted_alone():
            absent.kill()
            for node in others:
                suspend(node)
            absent.start()
            yield
            for node in others:
                node.process.send_signal(signal.SIGCONT)
            nodes.await_ok(absent, "SET caught-up 1")

        change(admin, "app", "new")
        absent.do("SAVE")
        absent.kill()
        closed = [log_in(stack, node, "app", "old") for node in others]
        check(str(absent.address[1]) in change(admin, "app", "new", "--finish", status=1).stderr, "it names the node")
        expect_outcome(closed, [])
        if through == "snapshot":
            for node in others:
                nodes.compact_log(node, int(stack.enter_context(Connection(node)).info("raft_commit_index")))
        with restarted_alone():
            closed, kept = ([log_in(stack, address, "app", password) for address in (absent, sentinels[absent])]
                            for password in ("old", "new"))
        expect_outcome(closed, kept)
        check(nodes.equal_states(members), "all nodes come to one state")
        change(admin, "app", "new", "--finish")

        change(admin, "app", "third")
        with restarted_alone():
            kept = [log_in(stack, address, "app", "third") for address in (absent, sentinels[absent])]
        expect_outcome([], kept)  # The replayed kill is older than this password.


def test_shards(stack):
    both = shards.Shards(build.SERVER, [1, 1], spread=True, standalone=True)
    members = [cluster.nodes[0] for cluster in both.clusters]
    for node in members:
        use_file(node, *USERS)
    with both:
        admin, addresses = Admin.of(members[:1]), members + [node.standalone for node in members]
        change(admin, "app", "new")
        closed, kept = ([log_in(stack, address, "app", password) for address in addresses]
                        for password in ("old", "new"))
        change(admin, "app", "new", "--finish")
        expect_outcome(closed, kept)
        expect(members[1].do("ACL", "SETUSER", "app", "resetpass", ">third"), "+OK", "ACL SETUSER")
        others = [log_in(stack, address, "app", "third") for address in addresses]
        expect_outcome([], kept)
        expect(members[1].do("CLIENT", "KILL", "USER", "app", "PASSWORD", "removed"), 2, "the count of one node")
        expect_outcome(kept, others)
