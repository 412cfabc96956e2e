"""hamok go-back, to a real Redis."""
import itertools
import pathlib
import threading
import time

import pytest

from harness import moves
from harness.admin import Admin
from harness.checks import check, expect
from harness.connection import Connection
from harness.moves import PASSWORD, run, url
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers


def start_redis(*lines):
    return moves.start_redis("appendonly yes", *lines)


def ask(server, *words):
    with moves.connect(server) as connection:
        return connection.do(*words)


def go_back(server, *words):
    return "go-back", url(server), *words


def start_node(text=""):
    node = moves.start_node(text)
    return node, Admin.of([node], SOURCE_AUTH=PASSWORD)


class Writer(threading.Thread):
    """Adds numbers to a set on any server that accepts them."""

    def __init__(self, *servers):
        super().__init__(daemon=True)
        self.servers, self.acknowledged, self.is_stopped = servers, set(), False
        self.start()
        await_fact(lambda: self.acknowledged, "the writer works")

    def run(self):
        for number, server in enumerate(itertools.cycle(self.servers)):
            if self.is_stopped:
                return
            try:
                if ask(server, "SADD", "numbers", number) == 1:
                    self.acknowledged.add(str(number))
            except OSError:
                pass
            time.sleep(0.01)  # limits the load

    def check(self, server):
        self.is_stopped = True
        self.join()
        expect(self.acknowledged - set(ask(server, "SMEMBERS", "numbers")), set(), "the lost writes")


def check_finished(redis, node):
    expect(ask(redis, "SET", "after", "1"), "+OK", "Redis accepts writes")
    await_fact(lambda: node.do("GET", "after") == "1", "the cluster follows")
    expect(node.do("ACL", "GETUSER", "hamok-go-back"), None, "the user for replication")
    text = pathlib.Path(redis.command[1]).read_text(encoding="utf-8")
    check(not any(word in text for word in ("hamok-go-back", "replicaof", "1000000", "announce-ip")), text)


@pytest.mark.smoke
def test_back_and_in_again():
    (node, admin), redis = start_node("cluster-enabled yes\ncluster-slots 0-16383\nport-mode standalone\n"), \
        start_redis("masterauth own")
    replica = start_redis("replicaof %s %d" % redis.address)
    node.do("ACL", "SETUSER", "app", "on", ">app", "~*", "+get", "+ft._list", "(%R~a* +strlen)")
    node.do("ACL", "SETUSER", "known", "on", ">ours", "+get")
    ask(redis, "ACL", "SETUSER", "known", "on", ">theirs", "+get")
    ask(redis, "SET", "old", "1")
    writer = Writer(node)
    output = run(admin, 0, "Nothing was changed", *go_back(redis, "--dry-run"))
    check("lacks: app" in output and "known need another login" in output and "Cluster mode" in output, output)
    run(admin, 1, "which has keys", *go_back(redis))
    expect([ask(redis, "INCR", "old"), ask(redis, "ACL", "GETUSER", "app")], [2, None], "Redis is unchanged")

    for _ in range(2):
        run(admin, 0, "is the master", *go_back(redis, "--yes"))
        writer.check(redis)
        check_finished(redis, node)
        run(admin, 0, "is the master", *go_back(redis))
        expect([ask(redis, "AUTH", *login) for login in (("app", "app"), ("known", "theirs"))], ["+OK"] * 2, "users")
        node.do("ACL", "SETUSER", "known", ">theirs")
        expect(ask(redis, "CONFIG", "GET", "masterauth")[1], "own", "Redis's own login")
        expect(ask(replica, "CONFIG", "GET", "min-replicas-to-write")[1], "0", "the fence of its replica")
        await_fact(lambda: "master_link_status:up" in ask(replica, "INFO", "replication"), "that replica is in sync")
        output = run(admin, 0, "The cluster accepts writes", "cut-over")
        check("Warning" not in output, output)
        writer = Writer(node)
    writer.check(node)
    text = node.path.read_text()
    check(PASSWORD not in text and "cluster-enabled yes" not in text and "16383" not in text, text)


def test_refusals():
    (node, admin), redis = start_node(), start_redis("databases 2")

    def refused(text):
        run(admin, 1, text, *go_back(redis, "--yes"))
        expect([ask(redis, "INCR", "old") > 0, node.do("ACL", "USERS"), node.do("CONFIG", "GET", "masterauth")[1]],
               [True, ["default"], ""], "nothing has changed")

    for name, bad, good, text in ("appendonly", "no", "yes", "no persistence"), ("maxmemory", "3mb", 0, "may use only"):
        node.do("SETRANGE", "large", 4_000_000, "x")
        ask(redis, "CONFIG", "SET", "save", "", name, bad)
        refused(text)
        ask(redis, "CONFIG", "SET", name, good)
    for text, *words in (("cannot load the data", "JSON.SET", "key", "$", "1"),
                         ("lacks database 2", "COPY", "large", "k", "DB", 2)):
        node.do(*words)
        refused(text)
        node.do("DEL", "key")
    node.do("FLUSHALL")
    with Connection(redis) as sentinel:
        for words in ("AUTH", PASSWORD), ("CLIENT", "SETNAME", "sentinel-1-pubsub"), ("SUBSCRIBE", "hello"):
            sentinel.do(*words)
        refused("monitored by the Sentinels")
    run(admin, 1, "is a Hamok node", *go_back(node, "--yes"))
    ask(redis, "ACL", "SETUSER", "default", "-replicaof")
    refused("does not allow REPLICAOF")


@pytest.mark.long
def test_redis_cannot_replicate():
    (node, admin), redis = start_node(), start_redis()
    ask(redis, "SET", "old", "1")
    done = admin.run_paused(("REPLICAOF", 2), lambda _: node.do("ACL", "SETUSER", "hamok-go-back", "off"),
                            *go_back(redis, "--yes"))
    output = done.stdout + done.stderr
    check(done.returncode == 1 and "cannot replicate from" in output, output)
    check("Redis has its old data, and accepts writes" in output and PASSWORD not in node.path.read_text(), output)
    expect([ask(redis, "INCR", "old"), node.do("INCR", "n"), node.do("ACL", "USERS")], [2, 1, ["default"]], "undone")


@pytest.mark.parametrize("victim, requests", [
    ("redis", [("MULTI", 1)]), ("node", [("FAILOVER", 2)]),
    *(pytest.param(victim, None, marks=pytest.mark.long) for victim in ("none", "redis", "node"))])
def test_killed(victim, requests):
    """hamok is killed before a request, with the victim. The writer also uses Redis once it has been the master."""
    (node, admin), redis = start_node(), start_redis("appendfsync always")
    run(admin, 0, "is the master", *go_back(redis, "--yes"))
    writer = Writer(node, redis)
    for request in requests or itertools.count(25):
        run(admin, 0, "The cluster accepts writes", "cut-over")
        if not admin.run_killed(request, *go_back(redis, "--yes")):
            check(not requests, "it is killed")
            break
        server = {"redis": redis, "node": node}.get(victim)
        was_open = ask(redis, "CONFIG", "GET", "min-replicas-to-write")[1] == "0"
        if server is not None and not (server is redis and was_open):
            server.kill()
            server.start()
            await_fact(lambda: b"loading:0" in node.ask("INFO persistence") and redis.accepts(), "it has restarted")
        output = run(admin, 0, "is the master", *go_back(redis, "--yes"))
        check(not (was_open and "Copying" in output), f"request {request} replaced an open Redis: {output}")
        check_finished(redis, node)
    writer.check(redis)


def test_restart_as_the_master():
    """Without the fence, Redis may have writes of its own, so neither side may be replaced unasked."""
    (node, admin), redis = start_node(), start_redis()
    check(admin.run_killed(("DELUSER", 1), *go_back(redis, "--yes")), "it is killed")
    node.kill()
    ask(redis, "SET", "own", "1")
    redis.kill()
    redis.start()
    node.start()
    await_fact(lambda: b"source_state:stopped" in node.ask("INFO replication"), "the cluster notices the restart")
    run(admin, 1, "each side may have writes", *go_back(redis, "--yes"))
    expect([ask(redis, "GET", "own"), node.do("ACL", "USERS")], ["1", ["default"]], "Redis's write, and the users")


def test_restart_after_an_earlier_replicaof_line():
    (node, admin), redis = start_node(), start_redis()
    run(admin, 0, "has all data", "follow", url(redis))
    node.do("CONFIG", "STORE", "replicaof")
    moves.restart(node)
    run(admin, 0, "The cluster accepts writes", "cut-over")
    run(admin, 0, "is the master", *go_back(redis, "--yes"))
    moves.restart(node)
    expect(Connection(node).info("source_state"), "streaming", "the cluster still follows")
    check_finished(redis, node)
