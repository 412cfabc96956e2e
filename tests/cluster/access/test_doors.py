"""By which doors clients come in, and as whom: admin-socket, certificates, who needs no password, and
what is for clients of this machine, as Debian's redis-server has it. All on the loopback."""
import os
import signal
import ssl
import stat
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection, is_listening
from harness.nodes import RedisServer
from harness.waits import PATIENCE_SECONDS, await_fact

SECRET = "a-secret-that-nobody-knows-any-more"


def restart(node, *arguments):
    """As an operator does it."""
    node.process.send_signal(signal.SIGTERM)
    expect(node.process.wait(PATIENCE_SECONDS), 0, "a clean end")
    node.command += arguments
    node.start()


def admin_path(node):
    return os.path.join(node.directory, "admin.sock")


# No machine has that source for tests: then the system chooses one.
@pytest.mark.smoke
@pytest.mark.cluster(arguments=["--bind-source-addr", "203.0.113.9"])
def test_locked_out(cluster):
    """The last user that could change others is locked out, on all nodes."""
    members = cluster
    operator = Connection(members[0])
    check(not os.path.exists(admin_path(members[0])), "there is no such socket by default")
    expect(operator.ask("SET a 1"), "+OK", "at first all is open")
    expect(operator.ask(f"ACL SETUSER default resetpass >{SECRET} -@all"), "+OK", "a mistake")
    expect(operator.ask("GET a"), "-NOPERM User default has no permissions to run the 'get' command",
           "and nobody may do anything")
    restart(members[1], "--admin-socket", "yes", "--rename-command", "ACL", "", "--maxclients", "1")
    await_fact(lambda: is_listening(admin_path(members[1])), "the socket is there")
    await_fact(lambda: Connection(admin_path(members[1])).ask("SET b 1") == "+OK", "it serves")
    path = admin_path(members[1])
    expect(stat.S_IMODE(os.stat(path).st_mode), 0o600, "for the server's user alone")
    others = [Connection(path) for _ in range(3)]
    admin = others[0]
    expect(admin.ask("ACL WHOAMI"), "(admin-socket)", "a user of its own, in spite of maxclients")
    check("user=(admin-socket)" in admin.ask("CLIENT LIST"), "CLIENT LIST names it")
    expect([admin.ask(line) for line in ("MULTI", "SET a 2", "GET a", "EXEC")],
           ["+OK", "+QUEUED", "+QUEUED", ["+OK", "2"]], "it may do all, in a transaction")
    expect(admin.do("EVAL", "return redis.call('incr', KEYS[1])", 1, "a"), 3, "and in a script")
    expect(admin.ask("SORT a BY nosuch* GET x*")[:10], "-WRONGTYPE", "and read all keys")
    expect(admin.ask("RESET"), "+RESET", "RESET")
    expect(admin.ask("ACL SETUSER default resetpass nopass +@all"), "+OK", "the way back in")
    expect(operator.ask("GET a"), "3", "it counts on all nodes")
    expect(Connection(members[2]).ask("PING"), "+PONG", "for new clients, too")
    expect(admin.ask("ACL SETUSER bob on nopass ~b +get"), "+OK", "another user")
    expect(admin.ask("AUTH bob x"), "+OK", "which it may become")
    expect(admin.ask("GET a")[:7], "-NOPERM", "with all that follows")
    expect(others[1].ask("ACL DELUSER bob"), 1, "until that one goes")
    check(admin.ends(), "with its connections")
    expect(others[1].ask("ACL WHOAMI"), "(admin-socket)", "others stay")
    members[1].process.send_signal(signal.SIGTERM)
    members[1].process.wait(PATIENCE_SECONDS)
    check(not os.path.exists(path), "the socket goes with the server")


CHANGES = ["PING", "ACL SETUSER default >x", "ACL SETUSER default nopass", "ACL SETUSER default off",
           "ACL SETUSER default on", "ACL SETUSER default resetpass", "CONFIG SET requirepass y",
           "CONFIG SET requirepass ", "ACL SETUSER default resetpass nopass -@all +ping"]
QUESTIONS = ["PING", "HELLO 2 SETNAME x y", "AUTH x", "AUTH default x", "ACL WHOAMI", "RESET", "PING",
             "GET a"]


def tell_strangers(server):
    """Who has come before a change, and who comes after it."""
    operator, replies = Connection(server), []
    operator.ask("ACL SETUSER root on nopass ~* &* +@all")
    operator.ask("AUTH root x")
    before = Connection(server)
    for change in CHANGES:
        replies.append((change, operator.do(*change.split(" "))))
        after = Connection(server)
        replies += [(change, "before", before.ask("PING"))]
        replies += [(change, question, after.ask(question)) for question in QUESTIONS]
        before = Connection(server)
    return replies


def tell_guards(server):
    """For clients of this machine."""
    client, path = Connection(server), os.path.join(server.directory, "socket")
    lines = ("DEBUG", "DEBUG NOSUCH", "CONFIG SET dbfilename x.rdb", "CONFIG GET dbfilename",
             "CONFIG SET enable-debug-command yes", "CONFIG SET unixsocketperm 700")
    return ([(line, client.ask(line), Connection(path).ask(line)) for line in lines]
            + [stat.S_IMODE(os.stat(path).st_mode)])


@pytest.mark.redis_7_0
def test_as_redis():
    with RedisServer() as redis_server:
        wanted = tell_strangers(redis_server)
    with nodes.Cluster(build.SERVER, 1, nodes.AS_REDIS_7) as members:
        for got, right in zip(tell_strangers(members[0]), wanted):
            expect(got, right, "who needs a password")


def test_guards_as_redis():
    for value, mode in (("no", "0"), ("local", "700"), ("yes", "777")):
        lines = {"enable-protected-configs": value, "enable-debug-command": value,
                 "unixsocketperm": mode, "unixsocket": "socket"}
        with RedisServer(*map(" ".join, lines.items())) as redis_server:
            wanted = tell_guards(redis_server)
        options = [word for name, word in lines.items() for word in ("--" + name, word)]
        with nodes.Cluster(build.SERVER, 1, [*options, *nodes.AS_REDIS_7]) as members:
            expect(tell_guards(members[0]), wanted, f"{value}, {mode}")


def certified(folder, name):
    context = ssl.create_default_context(cafile=os.path.join(folder, "ca.crt"))
    if name is not None:
        context.load_cert_chain(*(os.path.join(folder, f"{name}.{end}") for end in ("crt", "key")))
    return context


def leaves_from(address):
    """Whether connections that stand do so from this address of the loopback."""
    digits = "".join(f"{int(part):02X}" for part in reversed(address.split(".")))
    with open("/proc/net/tcp", encoding="ascii") as table:
        return any(line.split()[1].startswith(digits) and line.split()[3] == "01"
                   for line in list(table)[1:])


@pytest.mark.parametrize("rounds", [10, pytest.param(30, marks=pytest.mark.long)])
def test_certificates(rounds):
    """A certificate's name is a user, on a follower that has not heard of it yet, too."""
    cluster = nodes.Cluster(build.SERVER, 3, ["--bind-source-addr", "127.0.7.9"])
    folder = os.path.join(cluster.root, "tls")
    subprocess.run([build.ROOT / "scripts/certificates", folder, "server",
                    "alice", "bob", "nobody"], check=True)
    ports = []
    for node in cluster.nodes:
        ports.append(nodes.free_port(ports))
        node.command += ["--tls-port", str(ports[-1]), "--tls-auth-clients", "optional",
                         "--tls-auth-clients-user", "CN",
                         "--tls-cert-file", os.path.join(folder, "server.crt"),
                         "--tls-key-file", os.path.join(folder, "server.key"),
                         "--tls-ca-cert-file", os.path.join(folder, "ca.crt")]
    with cluster as members:
        check(leaves_from("127.0.7.9"), "nodes connect from bind-source-addr")
        leader = nodes.leader(members)
        at = next(i for i, node in enumerate(members) if node is not leader)
        door = ("127.0.0.1", ports[at])
        operator = Connection(leader)
        alice, bob, nobody, plain = (certified(folder, name)
                                     for name in ("alice", "bob", "nobody", None))
        for _ in range(rounds):
            operator.ask("ACL SETUSER alice on resetpass ~a +@all")
            client = Connection(door, alice)
            expect(client.ask("ACL WHOAMI"), "alice", "who has just been made")
            expect(client.ask("SET b 1")[:7], "-NOPERM", "with its rights")
            expect(operator.ask("ACL DELUSER alice"), 1, "gone")
            check(client.ends(), "and its connections")
            expect(Connection(door, alice).ask("ACL WHOAMI"), "default", "then it is nobody's")
        operator.ask(f"ACL SETUSER default >{SECRET}")
        operator.ask("ACL SETUSER alice on resetpass ~* +@all")
        operator.ask("ACL SETUSER bob off nopass ~* +@all")
        client = Connection(door, alice)
        expect(client.do("MSET", *range(40)), "+OK", "a long command comes first")
        expect(client.ask("RESET"), "+RESET", "RESET")
        expect(client.ask("ACL WHOAMI"), "alice", "leads back to it")
        expect(Connection(door, alice).do("AUTH", "default", SECRET), "+OK", "AUTH changes it")
        expect(Connection(door, alice).ask("AUTH alice x")[:10], "-WRONGPASS", "it has no password")
        before = Connection(members[at])
        before.do("AUTH", SECRET)
        before.ask("CONFIG RESETSTAT")
        for context in (bob, nobody, plain):
            expect(Connection(door, context).ask("PING"), "-NOAUTH Authentication required.",
                   "off, unknown, or without a certificate")
        expect(before.info("acl_access_denied_tls_cert"), "2", "INFO counts certificates")
        entries = [dict(zip(entry[::2], entry[1::2])) for entry in before.ask("ACL LOG 2")]
        expect([(entry["reason"], entry["username"], entry["object"]) for entry in entries],
               [("tls-cert", "nobody", ""), ("tls-cert", "bob", "")], "ACL LOG names them")
        expect(before.ask("CONFIG SET tls-auth-clients-user off"), "+OK", "it can be switched off")
        expect(Connection(door, alice).ask("PING")[:7], "-NOAUTH", "then nobody is let in so")
