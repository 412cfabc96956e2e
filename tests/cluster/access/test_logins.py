"""Who could not log in, and what was refused: ACL LOG as Debian's redis-server has it, what INFO
counts, and what the server's log tells."""
import contextlib
import pathlib
import re
import signal
import time

import pytest

from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import AS_REDIS_7, RedisServer
from harness.process import suspend
from harness.waits import PATIENCE_SECONDS, await_fact, poll

SECRET = "a-secret-that-nobody-may-see"
FAILED_LOGINS = 5 + 3  # of the story, and of try_counts()
WRONGPASS = "-WRONGPASS invalid username-password pair or user is disabled."

# Two clients: the operator, and "b>", who is refused.
STORY = f"""
ACL LOG
ACL SETUSER alice on >{SECRET} ~a* &c +get +set +eval +publish +multi +exec +subscribe
b> AUTH {SECRET}x
b> AUTH alice {SECRET}x
b> AUTH alice {SECRET}x
b> auth alice {SECRET}x
b> AUTH nobody {SECRET}
b> HELLO 2 AUTH alice {SECRET}x
ACL LOG
b> AUTH alice {SECRET}
b> GET b
b> GET a
b> SET b 1
b> CONFIG GET port
b> DEL a
b> PUBLISH d x
b> SUBSCRIBE d
b> MULTI
b> GET b
b> EXEC
b> EVAL return(redis.pcall('get','b')) 0
ACL LOG 3
ACL LOG 100
ACL LOG 0
ACL LOG -1
ACL LOG x
ACL LOG 1 2
CONFIG SET acllog-max-len 2
ACL LOG 100
b> GET b
ACL LOG 100
b> GET bb
ACL LOG 100
CONFIG SET acllog-max-len 0
b> GET bbb
ACL LOG
CONFIG SET acllog-max-len 5
b> GET bbb
ACL LOG
ACL LOG reset
ACL LOG
ACL DELUSER alice
"""


def comparable(reply):
    """Of ACL LOG: without what differs from run to run."""
    if not isinstance(reply, list):
        return reply
    entries = []
    for entry in reply:
        fields = dict(zip(entry[::2], entry[1::2]))
        check(0 <= float(fields.pop("age-seconds")) < PATIENCE_SECONDS, "its age")
        client = fields.pop("client-info")
        fields["client"] = re.findall(r"(?<= )(?:name|db|sub|multi|cmd|user|resp)=\S*", client)
        entries.append((entry[::2], fields))
    return entries


def tell(server):
    """The story's replies."""
    operator, other = Connection(server), Connection(server)
    replies = []
    for line in STORY.strip().split("\n"):
        client = other if line.startswith("b> ") else operator
        reply = client.ask(line.removeprefix("b> "))
        is_log = line.startswith("ACL LOG") and "reset" not in line
        replies.append((line, comparable(reply) if is_log else reply))
    return replies


@pytest.mark.smoke
@pytest.mark.redis_7_0
@pytest.mark.cluster(nodes=1, arguments=AS_REDIS_7)
def test_story(cluster):
    (node,) = cluster
    with RedisServer() as redis_server:
        wanted = tell(redis_server)
    for (line, got), (_, right) in zip(tell(node), wanted):
        expect(got, right, line)


@pytest.mark.redis_7_0
@pytest.mark.cluster(nodes=1, arguments=AS_REDIS_7)
def test_disabled_default_user(cluster):
    """Clients decide by NOAUTH that they need a password, whatever the default user may do."""
    def replies(server):
        Connection(server).ask("ACL SETUSER default off -@all resetkeys")
        client = Connection(server)
        return [client.ask(line) for line in ("PING", "INFO", "SET a 1", "GET a", "MULTI", "SUBSCRIBE c", "RESET")]

    with RedisServer() as redis_server:
        expect(replies(cluster[0]), replies(redis_server), "the replies")


def try_counts(node):
    operator, client = Connection(node), Connection(node)
    operator.ask("CONFIG RESETSTAT")
    operator.ask("ACL SETUSER bob on nopass ~a +get +publish")
    for _ in range(3):
        expect(client.ask("AUTH default x y"), "-ERR syntax error", "no attempt")
        expect(client.ask("AUTH nobody x"), WRONGPASS, "an attempt")
    client.ask("AUTH bob x")
    client.ask("SET a 1")
    client.ask("GET b")
    client.ask("GET c")
    client.ask("PUBLISH c 1")
    shown = [operator.info(field) for field in ("acl_access_denied_auth", "acl_access_denied_cmd",
                                                "acl_access_denied_key", "acl_access_denied_channel")]
    expect(shown, ["3", "1", "2", "1"], "INFO counts them")
    operator.ask("CONFIG RESETSTAT")
    expect(operator.info("acl_access_denied_auth"), "0", "until CONFIG RESETSTAT")
    operator.ask("ACL DELUSER bob")


@pytest.mark.cluster(nodes=1)
def test_counts_and_log(cluster):
    """One line at once, one for the many behind it; all are counted."""
    (node,) = cluster
    tell(node)
    try_counts(node)
    lines = re.findall(r"Failed login.*", node.log())
    expect(lines[:1], ['Failed login from 127.0.0.1 as "alice"'], "the first is told")

    def told():
        later = re.findall(r"Failed logins from 127.0.0.1: (\d+) more", node.log())
        return node.log().count("Failed login from") + sum(map(int, later))
    await_fact(lambda: told() == FAILED_LOGINS, "all are counted")
    check(SECRET not in node.log(), "no password is told")


def connect_while_lagging(cluster, operator, change, commands):
    """Sends each command on a new connection to a node that has missed an acknowledged change."""
    lagging = cluster[-1]
    lagging.kill()
    await_fact(lambda: cluster[0].ask("DEL a") == b":0\r\n", "the other nodes serve")
    expect(operator.ask(change), "+OK", change)
    for node in cluster[:-1]:
        suspend(node)
    lagging.start()
    await_fact(lambda: b"raft_state:up" in lagging.ask("INFO raft"), "the node has loaded")
    clients = [Connection(lagging) for _ in commands]
    for client, command in zip(clients, commands):
        expect(client.ask("ECHO in"), "in", "without a leader, local commands work")
        client.send(*command.split())
    for node in cluster[:-1]:
        node.process.send_signal(signal.SIGCONT)
    return [client.read() for client in clients]


def test_lagging_node(cluster):
    operator = Connection(cluster[0])
    expect(operator.ask("DBSIZE"), 0, "a connection from before the changes")
    commands = ["DBSIZE", "SET a 1", "SUBSCRIBE c", "ACL SETUSER other on", "CONFIG SET requirepass other"]
    for change in (f"CONFIG SET requirepass {SECRET}", "ACL SETUSER default off"):
        replies = connect_while_lagging(cluster, operator, change, commands)
        # CONFIG SET refuses a password with LOADING until the node knows the cluster's users.
        if replies[-1].startswith("-LOADING"):
            replies.pop()
        expect(replies, ["-NOAUTH Authentication required."] * len(replies), change)
        expect(operator.ask("ACL SETUSER default on nopass"), "+OK", "it stays authenticated")
        await_fact(lambda: cluster[-1].ask("DBSIZE") == b":0\r\n", "the node is open again")
        await_fact(lambda: " on nopass" in pathlib.Path(cluster[-1].directory, "access").read_text(),
                   "it has stored that for its next start")


@pytest.mark.parametrize("source", ["access", pytest.param("snapshot", marks=pytest.mark.long)])
def test_revoked_login_on_lagging_node(cluster, source):
    """Without a leader, a node goes by the users that it knew last. Such a login ends when the node catches up."""
    operator, lagging = Connection(cluster[0]), cluster[-1]
    users = {"admin": "allchannels +@all", "former": "allchannels +@all", "kept": "allchannels +@all"}
    if source == "snapshot":  # The file has only users with all permissions.
        users["app"] = "+@string +ping"
    for name, rules in users.items():
        expect(operator.ask(f"ACL SETUSER {name} on >old ~* {rules}"), "+OK", name)
    expect(operator.ask("CONFIG SET requirepass old"), "+OK", "default")
    access = pathlib.Path(lagging.directory, "access")
    await_fact(lambda: " default " in access.read_text(), "the node has stored its users")
    if source == "snapshot":
        with Connection(lagging) as client:
            expect([client.ask("AUTH old"), client.ask("SAVE")], ["+OK", "+OK"], "a snapshot")
    lagging.kill()
    await_fact(lambda: operator.ask("DEL a") == 0, "the other nodes serve")
    for change in ("default resetpass >new", "admin resetpass >new", "former off", "kept >new", "app resetpass >new"):
        expect(operator.ask(f"ACL SETUSER {change}"), "+OK", change)
    for node in cluster[:-1]:
        suspend(node)
    lagging.start()
    await_fact(lambda: lagging.ask("PING").startswith(b"-NOAUTH"), "the node runs")
    clients = {name: Connection(lagging) for name in ("default", *users)}
    for name, client in clients.items():
        await_fact(lambda: client.ask(f"AUTH {name} old") == "+OK", f"{name} logs in")
        await_fact(lambda: client.ask("PING") == "+PONG", "local commands work")
    for name, client in clients.items():
        client.send("SET", name, "1")
    for node in cluster[:-1]:
        node.process.send_signal(signal.SIGCONT)
    for client in clients.values():
        client.read()
    await_fact(lambda: clients["kept"].ask("SET kept 1") == "+OK", "a valid login stays")
    expect(clients.pop("kept").ask("KEYS *"), ["kept"], "what was written")
    for name, client in clients.items():
        expect(client.ask("GET kept"), "-NOAUTH Authentication required.", name)


@pytest.mark.long
def test_access_file_that_cannot_be_replaced(cluster):
    """The outdated file must not admit a revoked password at the next start."""
    operator, node = Connection(cluster[0]), cluster[-1]
    access, obstacle = pathlib.Path(node.directory, "access"), pathlib.Path(node.directory, "access.new")
    expect(operator.ask("CONFIG SET requirepass old"), "+OK", "a password")
    await_fact(lambda: " default " in access.read_text() and obstacle.exists(), "the node has stored it")
    obstacle.unlink()
    obstacle.mkdir()
    expect(operator.ask("CONFIG SET requirepass new"), "+OK", "another password")
    await_fact(lambda: access.read_text() == "", "the node has emptied the file")
    node.kill()
    obstacle.rmdir()
    for other in cluster[:-1]:
        suspend(other)
    node.start()
    await_fact(lambda: node.ask("PING").startswith(b"-NOAUTH"), "the node runs")
    with Connection(node) as client:
        check(client.ask("AUTH old").startswith("-LOADING"), "the node admits nobody")
        for other in cluster[:-1]:
            other.process.send_signal(signal.SIGCONT)
        await_fact(lambda: client.ask("AUTH new") == "+OK", "it has caught up")
        expect(client.ask("AUTH old"), WRONGPASS, "the revoked password")
    await_fact(lambda: " default " in access.read_text(), "the file is back")


def ask_while_loading(node, lines):
    """Restarts the node. Returns the replies to a restricted user, or None if the load has ended first."""
    node.kill()
    node.start()
    while node.process.poll() is None:
        with contextlib.suppress(ConnectionRefusedError), Connection(node) as client:
            if client.ask("AUTH bob pw") == "+OK":
                replies = [client.ask(line) for line in lines]
                return replies if b"loading:1" in node.ask("INFO persistence") else None
        time.sleep(0.001)
    return None


@pytest.mark.cluster(nodes=1)
@pytest.mark.full
def test_loading_node(cluster):
    """A single node runs pub/sub commands at once while it loads, and no apply checks them later."""
    (node,) = cluster
    allowed = {"PUBLISH public x": "0", "MULTI": "+OK", "EXEC": "-EXECABORT"}
    lines = ["PUBLISH public x", "PUBLISH secret x", "SPUBLISH secret x", "PUBSUB CHANNELS", "MULTI",
             "PUBLISH secret x", "EXEC", "SUBSCRIBE secret", "SSUBSCRIBE secret", "PSUBSCRIBE *"]
    with Connection(node) as operator:
        expect(operator.ask("ACL SETUSER bob on >pw &public +@all -pubsub|channels"), "+OK", "a restricted user")
        for round_number in range(30):
            pairs = b"".join(b"$6\r\n%02d%04d\r\n$1\r\nx\r\n" % (round_number, key) for key in range(10000))
            operator.socket.sendall(b"*20001\r\n$4\r\nMSET\r\n" + pairs)
            expect(operator.read(), "+OK", "MSET")
        expect(operator.ask("SAVE"), "+OK", "a snapshot that takes a while to load")
    replies = poll(lambda: ask_while_loading(node, lines)) or [None] * len(lines)
    for line, reply in zip(lines, replies):
        check(str(reply).startswith(allowed.get(line, "-NOPERM")), f"{line} on a loading node: {reply}")


@pytest.mark.cluster(nodes=1)
def test_access_file_follows_each_change(cluster):
    """It lists only the users that it can admit, and counts all changes, so that other logins wait for the replay."""
    (node,) = cluster

    def recorded():
        changes, *users = pathlib.Path(node.directory, "access").read_text().splitlines()[3:] or ["0"]
        return int(changes.split()[0]), {line.split()[1]: line.count("#") for line in users}

    steps = [("SETUSER admin on >1 ~* &* +@all", {"admin": 1}), ("SETUSER app on >1 ~* +@all", {"admin": 1}),
             ("SETUSER app off", {"admin": 1}), ("SETUSER admin >2", {"admin": 2}),
             ("SETUSER app on &*", {"admin": 2, "app": 1}), ("SETUSER admin -del", {"app": 1}), ("DELUSER app", {}),
             ("SETUSER default -del", {"default": 0})]
    with Connection(node) as operator:
        operator.ask("PING")
        await_fact(pathlib.Path(node.directory, "access").exists, "the file is written")
        for changes, (line, users) in enumerate(steps, 1):
            check(operator.ask(f"ACL {line}") in ("+OK", 1), line)
            await_fact(lambda wanted=(changes, users): recorded() == wanted, f"the file after {line}")
