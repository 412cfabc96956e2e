"""A node that does not know its cluster's users gives an anonymous client neither secrets nor administration. Each
case puts a node into one such state, and sends it every command of the registry."""
import contextlib
import functools
import os
import pathlib
import resource
import shutil

import pytest

from harness import build, nodes, slow_link, web
from harness.checks import check, expect
from harness.connection import Connection, request
from harness.replicas import await_log
from harness.waits import await_fact, wait_until

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.http]

SECRET, PASSWORD = "secret-of-the-nodes", "password-of-the-cluster"
ARGUMENTS = ["--raft-secret", SECRET, "--admin-socket", "yes", "--enable-debug-command", "yes",
             "--raft-unsealed-timeout", "2000", *slow_link.ARGUMENTS]
REFUSALS = ("-LOADING", "-CLUSTERDOWN", "-NOAUTH", "-ERR nodes write this", "-ERR this node is a witness")
ALLOWED = set("""auth hello quit reset ping echo time info role raft|status raft|nodes cluster|info cluster|myid
    raft|health cluster|nodes cluster|shards cluster|slots command select asking readonly readwrite multi exec discard unwatch
    acl|whoami client|capa client|getname client|id client|info client|no-touch client|reply client|setinfo
    client|setname agent""".split())


@pytest.fixture(autouse=True)
def limits():
    """A connection for each command, and no core files."""
    files, cores = resource.getrlimit(resource.RLIMIT_NOFILE), resource.getrlimit(resource.RLIMIT_CORE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files[1], files[1]))
    resource.setrlimit(resource.RLIMIT_CORE, (0, cores[1]))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, files)
    resource.setrlimit(resource.RLIMIT_CORE, cores)


@functools.cache
def registry():
    """{name: a call with enough arguments}"""
    with nodes.Cluster(build.SERVER, 1, ["--redis-compatibility", "8"]) as (node,):
        rows = [row for command in Connection(node).do("COMMAND") for row in command[9] or [command]]
    return {name: (name.split("|") + ["1"] * abs(arity))[:abs(arity)] for name, arity, *_ in rows}


def add_ports(node):
    node.http_port, node.sentinel = nodes.free_port([]), ("127.0.0.1", nodes.free_port([]))
    node.command += ["--http-port", str(node.http_port), "--sentinel-port", str(node.sentinel[1])]


def create(count, *arguments, witnesses=0):
    cluster = nodes.Cluster(build.SERVER, count, ["--bind", "127.0.0.1", *ARGUMENTS, *arguments], witnesses)
    for node in cluster.nodes:
        add_ports(node)
    return cluster


def operator(node):
    return Connection(node.directory + "/admin.sock")


def set_password(node):
    with operator(node) as client:
        wait_until(lambda: client.do("CONFIG", "SET", "requirepass", PASSWORD) == "+OK", "the password", [node])


def start(node):
    node.start()
    wait_until(lambda: node.ask("PING"), "the node listens", [node])


def kill(*members):
    for node in members:
        node.kill()


def expect_refusal(reply, what):
    check(str(reply).startswith(REFUSALS), f"{what} is refused: {str(reply)[:150]}")


def expect_closed(node, may_stop=False):
    """Commands may wait before they are refused, so each has its own connection. early_clients() covers those that
    wait without limit."""
    skipped = {"shutdown"} if may_stop else set()
    if b"loading:1" in node.ask("INFO persistence"):
        skipped |= {"acl|setuser", "acl|deluser"}
    calls = {name: words for name, words in registry().items()
             if not name.endswith("subscribe") and name not in skipped}
    unused = ["127.0.0.1", nodes.free_port([])]  # A command that is wrongly accepted must not reach another host.
    for name in "migrate", "replicaof", "slaveof", "cluster|meet":
        words = name.split("|")
        calls[name] = [*words, *unused, *calls[name][len(words) + len(unused):]]
    calls["once"] = ["ONCE", "token", "INCR", "x"]
    with contextlib.ExitStack() as stack:
        clients = {name: stack.enter_context(Connection(node)) for name in calls}
        for name, words in calls.items():
            clients[name].send(*words)
        detours = ["AUTH default guess", "HELLO 2 AUTH default guess", "RESET", "MULTI"]
        others = [stack.enter_context(Connection(node)) for _ in detours]
        for client, line in zip(others, detours):
            client.socket.sendall(request(*line.split()) + request("CONFIG", "GET", "raft-secret"))
        replies = {name: str(client.read()) for name, client in clients.items()}
        for client, line in zip(others, detours):
            client.read()
            expect_refusal(client.read(), f"CONFIG GET after {line}")
    expect({name: reply[:60] for name, reply in replies.items()
            if ALLOWED.isdisjoint({name, name.split("|")[0]}) and not reply.startswith(REFUSALS)}, {}, "not refused")
    check(SECRET not in str(replies), "no reply has the secret")
    check("admin-socket" in replies["config|get"], f"the error names a remedy: {replies['config|get']}")
    check("redis_version" in replies["info"] and replies["raft|status"][0] != "-", "the node can be inspected")
    expect(operator(node).ask("CONFIG GET raft-secret"), ["raft-secret", SECRET], "the admin socket")
    with Connection(node.sentinel) as client:
        expect(client.ask("PING"), "+PONG", "the Sentinel port")
        for line in ("AUTH default guess", "CLIENT LIST", "CLIENT KILL ID 1", "CLIENT PAUSE 1", "CLIENT UNPAUSE",
                     "SENTINEL FAILOVER mymaster"):
            expect_refusal(client.ask(line), f"{line} on the Sentinel port")
    for path in "/", "/livez", "/readyz", "/health", "/member", "/leader", "/metrics", "/status.json":
        response = web.get(node, path)
        check(response.status != 0 and SECRET not in response.text, f"{path} responds without the secret")


@contextlib.contextmanager
def early_clients(node):
    """They connect before the node learns of the password, and must not keep their access."""
    client, subscriber = Connection(node), Connection(node)
    client.ask("AUTH default guess")
    subscriber.send("PSUBSCRIBE", "*")
    changers = {name: Connection(node) for name in ("acl|setuser", "acl|deluser")}
    for name, changer in changers.items():
        changer.send(*registry()[name])
    yield
    for name, changer in changers.items():
        expect_refusal(changer.read(), f"an earlier {name}")
    await_fact(lambda: node.ask("PING").startswith(b"-NOAUTH"), "the node learns of the password")
    expect(client.ask("GET k"), "-NOAUTH Authentication required.", "an earlier connection")
    with contextlib.suppress(ConnectionError):
        if not str(subscriber.read()).startswith(REFUSALS):
            check(subscriber.ends(), "an earlier subscriber is disconnected")


@pytest.mark.full
def test_empty_volume():
    """It waits for its bootstrap peers, and then for RAFT ADD."""
    with create(3) as (*others, node):
        set_password(node)
        old_id = operator(node).info("raft_node_id")
        kill(node, *others)
        shutil.rmtree(node.directory)
        start(node)
        expect_closed(node)
        for other in others:
            start(other)
        await_log(node, "RAFT ADD")
        expect_closed(node)
        with early_clients(node):
            wait_until(lambda: operator(others[0]).do("RAFT", "ADD", "%s:%d" % node.address, "REPLACE", old_id) == 4,
                       "RAFT ADD", others)


@pytest.mark.long
def test_joining():
    """It waits to be admitted, and then for its first snapshot. Its reads need no leader."""
    with create(2) as members:
        slow_link.fill(members, 2)
        node = slow_link.add_node(members, 1 << 30, [*ARGUMENTS, "--raft-read-mode", "local"])
        add_ports(node)
        node.link.bytes_left = 1 << 18
        set_password(members[0])
        kill(*members)
        start(node)
        expect_closed(node)
        for other in members[:2]:
            start(other)
        wait_until(lambda: node.link.bytes_left < 0, "the transfer begins", members)
        expect_closed(node)
        with early_clients(node):
            node.link.bytes_left = float("inf")


@pytest.mark.smoke
@pytest.mark.parametrize("damage", [pathlib.Path.unlink, lambda path: path.write_text("corrupt")],
                         ids=["missing_file", "corrupt_file"])
def test_loading(damage):
    with create(1) as (node,):
        set_password(node)
        access, held = pathlib.Path(node.directory, "access"), pathlib.Path(node.directory + ".held")
        wait_until(access.exists, "the file is written", [node])
        node.kill()
        damage(access)
        held.touch()
        node.command[:0] = ["env", "LD_PRELOAD=" + build.preload("faulty_disk"), f"HAMOK_FAULTY_DISK={node.directory}"]
        start(node)
        expect_closed(node)
        with early_clients(node):
            held.unlink()


def test_importing():
    """An import cannot be held, so one command is repeated until the backup's password applies."""
    with create(1) as (node,):
        set_password(node)
        client = operator(node)
        expect([client.do("SET", "large", bytes(16 << 20)), client.ask("SAVE")], ["+OK"] * 2, "the backup")
        node.kill()
        os.rename(node.directory + "/dump.rdb", node.directory + "/restore.rdb")
        start(node)
        replies = set()

        def has_password():
            replies.add(reply := node.ask("CONFIG SET loglevel notice"))
            return reply.startswith(b"-NOAUTH")

        wait_until(has_password, "the backup's users apply")
        check(b"+OK\r\n" not in replies, f"CONFIG SET is always refused: {replies}")


@pytest.mark.full
def test_halted():
    """A skip needs the absent member, so the other two stay halted."""
    with create(3) as (node, other, absent):
        absent.kill()
        wait_until(lambda: node.ask("DEL k") == b":0\r\n", "the others serve", [node, other])
        node.ask("RAFT CRASH")

        def has_halted():
            for member in node, other:
                if member.process.poll() is not None:
                    pathlib.Path(member.directory, "access").unlink(missing_ok=True)
                    member.start()
            return b"raft_state:halted" in node.ask("INFO raft")

        wait_until(has_halted, "the node halts")
        expect_closed(node)


def test_removed():
    with create(3) as members:
        leader, node = nodes.leader(members), nodes.follower(members)
        expect(operator(leader).do("RAFT", "REMOVE", operator(node).info("raft_node_id")), "+OK", "RAFT REMOVE")
        await_log(node, "was removed from its cluster")
        set_password(leader)
        expect_closed(node, may_stop=True)


@pytest.mark.long
def test_witness():
    """It is alone. Then it reaches only a data node that lacks the users. Then it becomes a data node."""
    with create(5, witnesses=1) as (behind, *others, node):
        kill(node, behind)
        set_password(others[0])
        kill(*others)
        start(node)
        expect_closed(node, may_stop=True)
        pathlib.Path(behind.directory, "access").unlink(missing_ok=True)
        start(behind)
        expect_closed(behind)
        expect_closed(node, may_stop=True)
        kill(node, behind)
        node.set_role("data")
        start(node)
        expect_closed(node)


def test_missed_password():
    """A node that last knew an open cluster can be repaired, but shows no secrets."""
    with create(3) as (*others, node):
        wait_until(pathlib.Path(node.directory, "access").exists, "the file is written", [node])
        node.kill()
        set_password(others[0])
        kill(*others)
        start(node)
        client = Connection(node)
        for line in "CONFIG SET loglevel notice", "AUTH default guess":
            expect(client.ask(line), "+OK", line)
            expect_refusal(client.ask("CONFIG GET port RAFT-SECRET"), "a secret's name")
            check("port" in (reply := client.ask("CONFIG GET *")) and SECRET not in reply, "a pattern omits secrets")
        with early_clients(node):
            for other in others:
                start(other)


def test_no_password():
    """The restriction ends for the same connection. A node's own password lifts it at once."""
    with contextlib.ExitStack() as stack:
        node, other = stack.push(create(2)).nodes
        node.command += ["--requirepass", "own"]
        start(node)
        client = Connection(node)
        expect([client.ask("AUTH own"), client.ask("CONFIG GET raft-secret")[1]], ["+OK", SECRET], "its own password")
        for line in ("CLIENT LIST", "CONFIG GET maxmemory", "SLOWLOG LEN", "CONFIG SET appendfsync always",
                     "LATENCY RESET"):
            check(not str(client.ask(line)).startswith("-"), f"{line} during the bootstrap")
        node.kill()
        del node.command[-2:]
        start(node)
        client = Connection(node)
        expect_refusal(client.ask("CONFIG GET raft-secret"), "CONFIG GET before the bootstrap")
        start(other)
        await_fact(lambda: client.ask("CONFIG GET raft-secret") == ["raft-secret", SECRET], "and works after it")
