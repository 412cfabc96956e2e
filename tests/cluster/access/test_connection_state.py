"""A command runs with the state that its connection had when it was sent, whatever follows it in
the pipeline. Each case runs on a leader and on a follower."""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection

NO_KEY = "-NOPERM this user has no permissions to access one of the keys used as arguments"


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
    check(reply.startswith("-ERR The user executing"), f"a script before RESET: {reply}")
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
