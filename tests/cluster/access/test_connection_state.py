"""A command runs with the state that its connection had when it was sent, whatever follows it in
the pipeline. Each case runs on a leader and on a follower."""
import pathlib

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import wait_until

NO_KEY = "-NOPERM No permissions to access a key"


@pytest.fixture(scope="module")
def roles():
    with nodes.Cluster(build.SERVER, 3) as cluster:
        nodes.avoid_elections(cluster)
        leader, follower = nodes.leader(cluster), nodes.follower(cluster)
        nodes.await_ok(leader, "ACL SETUSER app on >pw ~app:* +@all")
        nodes.await_ok(leader, "SET secret value")
        expect(leader.do("CONFIG", "SET", "requirepass", "pw"), "+OK", "the password")
        yield {"leader": leader, "follower": follower}


@pytest.fixture(params=["leader", "follower"])
def node(request, roles):
    return roles[request.param]


@pytest.fixture
def other_node(node, roles):
    return next(other for other in roles.values() if other is not node)


def connect(node, user="default"):
    client = Connection(node)
    expect(client.do("AUTH", user, "pw"), "+OK", f"{user} logs in")
    return client


def send(client, *lines):
    client.socket.sendall("".join(line + "\r\n" for line in lines).encode())


def pipeline(client, *lines):
    send(client, *lines)
    return [client.read() for _ in lines]


def output_of(client, *lines):
    """All bytes that the pipeline brings."""
    send(client, *lines, "QUIT")
    return client.file.read()


@pytest.mark.smoke
def test_user(node):
    for read in ("GET secret", "MGET app:x secret", "XREAD STREAMS secret 0", "WATCH secret",
                 "EVAL_RO return(1) 1 secret"):
        for before in ([], ["SET app:x 1"]):
            for behind in ("RESET", "AUTH pw", "HELLO 2 AUTH default pw"):
                replies = pipeline(connect(node, "app"), *before, read, behind)
                expect(replies[-2], NO_KEY, f"{before}, {read}, {behind}")
    script = "EVAL_RO return(redis.pcall([[get]],[[secret]])) 0"
    reply = pipeline(connect(node, "app"), "SET app:x 1", script, "RESET")[1]
    check(reply.startswith("-ERR ACL failure in script"), f"a script before RESET: {reply}")
    expect(pipeline(connect(node, "app"), "SET app:x 1", "ACL WHOAMI", "RESET")[1], "app", "WHOAMI")


def test_own_permissions(node):
    connect(node).ask("ACL SETUSER fading on >pw ~* +@all")
    replies = pipeline(connect(node, "fading"), "ACL SETUSER fading -echo", "ECHO a",
                       "MULTI", "ACL SETUSER fading -time", "EXEC", "TIME")
    expect([replies[1][:7], replies[5][:7]], ["-NOPERM"] * 2, "after the user's own ACL SETUSER")
    expect(output_of(connect(node, "fading"), "ACL DELUSER fading", "PING"), b":1\r\n",
           "after the user's own ACL DELUSER")


def test_local_commands(node):
    info = pipeline(connect(node), "SET a 1", "CLIENT INFO", "SELECT 1", "CLIENT SETNAME later")[1]
    check(" db=0 " in info and " name= " in info, f"CLIENT INFO before SELECT: {info}")
    replies = pipeline(connect(node), "CONFIG SET slowlog-max-len 5", "SET a 1",
                       "CONFIG GET slowlog-max-len", "CONFIG SET slowlog-max-len 6")
    expect(replies[2], ["slowlog-max-len", "5"], "CONFIG GET before CONFIG SET")
    client = connect(node)
    output_of(client, "SET a 1", f"CLIENT KILL ID {client.ask('CLIENT ID')} SKIPME no", "SET a 2")
    expect(connect(node).ask("GET a"), "1", "nothing runs after a client has killed itself")


def test_monitor(node):
    monitor = connect(node)
    expect(pipeline(monitor, "SET a 1", "MONITOR", "SET a 2"),
           ["+OK", "+OK", "-ERR Replica can't interact with the keyspace"], "a write after MONITOR")
    pipeline(connect(node), "MULTI", "SELECT 2", "SET a 1", "EXEC", "SELECT 3")
    line = ""
    while '"EXEC"' not in line:
        line = monitor.read()
    check(" [2 " in line, f"EXEC is shown with its own database: {line}")
    monitor.close()


def test_pushes(node):
    for behind in (["HELLO 2"], ["RESET"], ["MULTI", "HELLO 2", "EXEC"]):
        output = output_of(connect(node), "HELLO 3", "SUBSCRIBE c", "PUBLISH c m", *behind)
        check(b">3\r\n$7\r\nmessage\r\n" in output, f"a message before {behind}: {output}")
    output = output_of(connect(node), "HELLO 3", "CLIENT TRACKING on", "GET a", "SET a 3",
                       "CLIENT TRACKING off")
    check(b"invalidate" in output, f"an invalidation before CLIENT TRACKING off: {output}")
    output = output_of(connect(node), "HELLO 3", "CLIENT TRACKING on", "CLIENT REPLY OFF", "MULTI", "GET a",
                       "EXEC", "SET a 4", "RESET")
    check(b"invalidate" in output, f"a read in a transaction without a reply is tracked: {output}")


def test_reset_of_subscriber(node, other_node):
    publisher = connect(other_node)
    for _ in range(10):
        client = connect(node)
        client.ask("SUBSCRIBE news")
        send(publisher, *["PUBLISH news m"] * 20)
        output = output_of(client, "RESET", "AUTH pw", "PUBSUB NUMSUB news")
        expect(output.partition(b"+RESET\r\n")[2], b"+OK\r\n*2\r\n$4\r\nnews\r\n:0\r\n+OK\r\n",
               "no subscription and no message after RESET")
        expect(sum(publisher.read() for _ in range(20)), output.count(b"message"),
               "every counted message was delivered")


def test_batching(node):
    """Commands whose effect is copied into each later command do not interrupt a pipeline."""
    client, rounds = connect(node), 100
    before = int(client.info("raft_batches_sealed"))
    pipeline(client, *["SELECT 1", "SET a 1", "PING", "TIME", "CLIENT REPLY ON", "MULTI", "SELECT 0",
                       "INCR n", "EXEC", "UNWATCH"] * rounds)
    batches = int(client.info("raft_batches_sealed")) - before
    check(batches < rounds // 4, f"{batches} batches for {rounds} rounds")


def test_transaction_shows_its_writes_before_a_login(node):
    connect(node).ask("ACL SETUSER blind on >pw ~* +@all -info")
    for later in ("AUTH blind pw", "HELLO 2 AUTH blind pw", "CLIENT LIST", "CLIENT KILL ID 999999"):
        replies = pipeline(connect(node), "SELECT 9", "FLUSHDB", "MULTI", "SET a 1", "INFO keyspace", later, "EXEC")
        check("db9:keys=1," in replies[-1][1], f"INFO before {later}: {replies[-1]}")


def test_transaction_shows_its_users_before_a_node_setting(node):
    replies = pipeline(connect(node), "ACL DELUSER new", "MULTI", "ACL SETUSER new", "ACL USERS",
                       "CONFIG SET timeout 0", "EXEC")
    check("new" in replies[-1][1], f"ACL USERS: {replies[-1]}")


def test_transaction_is_in_its_snapshot(node):
    client = connect(node)
    for number, lines in enumerate((["SET a 1", "BGSAVE", "AUTH pw"], ["BGSAVE", "SET a 1"],
                                    ["SET a 1", "BGSAVE", "CONFIG SET timeout 0"])):
        saved = [str(int(client.info("rdb_saves")) + 1), "0"]
        pipeline(client, "MULTI", *[line.replace("SET a 1", f"SET a saved-{number}") for line in lines], "EXEC")
        wait_until(lambda saved=saved: client.info_fields("rdb_saves", "rdb_bgsave_in_progress") == saved, "the dump")
        check(b"saved-%d" % number in pathlib.Path(node.directory, "dump.rdb").read_bytes(), f"the dump of {lines}")


def test_password_returns(node):
    """A connection that was never logged in may work only while no password is required."""
    admin, stranger = connect(node), Connection(node)
    expect(stranger.ask("GET secret")[:7], "-NOAUTH", "at first")
    admin.do("CONFIG", "SET", "requirepass", "")
    try:
        expect(stranger.ask("GET secret"), "value", "without a password")
        newcomer = Connection(node)
        expect(newcomer.ask("GET secret"), "value", "a new connection")
    finally:
        admin.ask("CONFIG SET requirepass pw")
    expect([stranger.ask("GET secret")[:7], newcomer.ask("GET secret")], ["-NOAUTH", "value"], "with a password again")
    expect(pipeline(stranger, "AUTH pw", "CONFIG SET requirepass pw", "GET secret")[-1], "value", "after a login")


def test_password_of_disabled_user_reads_back():
    with nodes.Cluster(build.SERVER, 1) as (node,), Connection(node) as client:
        replies = pipeline(client, "ACL SETUSER default off", "CONFIG SET requirepass pw", "CONFIG GET requirepass")
        expect(replies, ["+OK", "+OK", ["requirepass", "pw"]], "the replies")


def test_acl_save_that_would_miss_a_change(tmp_path):
    path = tmp_path / "users.acl"
    path.write_text("user app on >pw +get\n")
    with nodes.Cluster(build.SERVER, 1, ["--aclfile", str(path)]) as (node,), Connection(node) as client:
        for change in ("ACL SETUSER app off", "ACL DELUSER app", "CONFIG SET requirepass pw"):
            saved = pipeline(client, "MULTI", change, "ACL SAVE", "ACL LOAD", "EXEC")[-1][1]
            check("outside of MULTI" in saved, f"after {change}: {saved}")
        replies = pipeline(client, "MULTI", "SET key 1", "ACL SAVE", "ACL LOAD", "EXEC")
        expect(replies[-1], ["+OK"] * 3, "without a change of users")


def test_populate_with_renamed_debug():
    arguments = ["--enable-debug-command", "yes", "--rename-command", "DEBUG", ""]
    with nodes.Cluster(build.SERVER, 1, arguments) as (node,):
        check("DEBUG is renamed" in node.do("RAFT", "POPULATE", 1), "the command's other name")
        expect(node.do("DBSIZE"), 0, "the keys")


def test_killed_client_is_not_listed(node):
    victim = connect(node)
    number = victim.ask("CLIENT ID")
    expect(pipeline(connect(node), f"CLIENT KILL ID {number}", f"CLIENT LIST ID {number}"), [1, ""], "in one pipeline")
