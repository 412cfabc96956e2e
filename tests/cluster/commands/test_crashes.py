"""Commands that once aborted a node or locked everyone out of a cluster, on one node and on three."""
import os

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

ARGUMENTS = ["--enable-debug-command", "yes", "--admin-socket", "yes"]
LONG = "x" * 100  # too long for a packed hash or sorted set
# The commands that fill the key "k", remove one of its three elements and count those of a copy.
COLLECTIONS = ((f"SADD k a b {LONG}", "SREM k a", "SCARD copy"),
               (f"HSET k a 1 b 2 c {LONG}", "HDEL k a", "HLEN copy"),
               (f"ZADD k 1 a 2 b 3 {LONG}", "ZREM k a", "ZCARD copy"))
COPY_AFTER = ("redis.call(unpack(ARGV)) "
              "return redis.call('RESTORE', 'copy', 0, redis.call('DUMP', 'k'))")


@pytest.fixture(params=[1, 3], ids=["one_node", "three_nodes"])
def members(request):
    with nodes.Cluster(build.SERVER, request.param, ARGUMENTS) as started:
        yield started


def expect_equal_states(members):
    check(nodes.equal_states(members), "all nodes have the same state")


def transaction(client, *lines):
    for line in ("MULTI", *lines):
        client.ask(line)
    return client.ask("EXEC")


@pytest.mark.smoke
def test_dump_after_deletion(members):
    client = Connection(members[-1])
    for fill, remove, count in COLLECTIONS:
        client.ask(fill)
        expect(client.do("EVAL", COPY_AFTER, 0, *remove.split()), "+OK", f"{remove} in a script")
        expect(client.ask(count), 2, "the copy has the remaining elements")
        client.ask(fill)
        removed, dump, _ = transaction(client, remove, "DUMP k", "DEL k copy")
        check(removed == 1 and not dump.startswith("-"), f"{remove} in a transaction: {dump}")
    expect_equal_states(members)


def test_debug_after_deletion(members):
    """With WATCH, a node's own commands run in the middle of the transaction."""
    client = Connection(members[-1])
    client.ask("MSET a 1 b 2 c 3")
    client.ask("APPEND c 4")  # its encoding is recorded by its position in the file
    client.ask("WATCH a")
    _, digest, reloaded = transaction(client, "DEL a", "DEBUG DIGEST", "DEBUG RELOAD")
    expect((len(digest), reloaded), (41, "+OK"), "DEBUG DIGEST and RELOAD after a deletion")
    expect_equal_states(members)


def test_reload_with_users(members):
    client = Connection(members[-1])
    client.do("MSET", *(word for number in range(20000) for word in (f"key:{number}", 1)))
    expect(client.ask("ACL SETUSER u on"), "+OK", "a user")
    expect(client.ask("DEBUG RELOAD"), "+OK", "users follow many changed keys in the file")
    expect_equal_states(members)


def test_huge_announcement(members):
    client = Connection(members[-1])
    expect(client.ask(f"CONFIG SET proto-max-bulk-len {2**63 - 1}"), "+OK", "no limit")
    client.socket.sendall(b"*2\r\n$4\r\nECHO\r\n$%d\r\n" % 2**62)
    expect(client.read(), "-ERR Protocol error: invalid bulk length", "an argument above 1 GiB")
    expect_equal_states(members)


def admin_of(node):
    """A connection to the admin socket, once the node serves."""
    def serves():
        try:
            return Connection(path).info("raft_serves") == "1"
        except OSError:
            return False

    path = os.path.join(node.directory, "admin.sock")
    await_fact(serves, "the admin socket answers")
    return Connection(path)


def await_blocked(admin, count, text):
    await_fact(lambda: admin.info("blocked_clients") == str(count), text)


def test_pause(members):
    expect(Connection(members[0]).ask("CLIENT PAUSE 86400000"), "+OK", "a pause of one day")
    for node in members:
        node.kill()
        node.command += ["--requirepass", "secret"]
    for node in members:
        node.start()
    admin = admin_of(members[-1])
    expect(admin.ask("PING"), "+PONG", "PING on the admin socket")
    check(admin.ask("RAFT STATUS").startswith("Node "), "RAFT STATUS on the admin socket")
    expect(transaction(admin, "SET a 5", "GET a"), ["+OK", "5"], "a write on the admin socket")
    expect(admin.ask("CONFIG SET lua-memory 32mb timeout 1000"), "+OK", "CONFIG SET there")

    watcher = Connection(members[-1])
    await_fact(lambda: watcher.ask("AUTH secret") == "+OK", "AUTH during the pause")
    check(watcher.ask("RAFT STATUS").startswith("Node "), "RAFT STATUS on an ordinary connection")

    waiting, leaving, operator = (Connection(members[-1]) for _ in range(3))
    for client in (waiting, leaving):
        await_fact(lambda c=client: c.ask("AUTH secret") == "+OK", "AUTH during the pause")
        client.send("INCR", "a")
    await_blocked(admin, 2, "the pause has survived the restart")
    leaving.close()
    await_blocked(admin, 1, "a client that disconnects does not keep its place")
    expect(operator.ask("HELLO 2 AUTH default secret")[0], "server", "HELLO during the pause")
    for line in ("SELECT 1", "CLIENT SETNAME me", "CLIENT SETINFO lib-name it", "CLIENT UNPAUSE"):
        expect(operator.ask(line), "+OK", line)
    expect(waiting.read(), 6, "the waiting write runs, and only that one")
