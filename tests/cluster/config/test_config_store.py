"""CONFIG CHECK, STORE and EXPORT, and that no stored file fails at start-up."""
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.config_files import use_file, with_files
from harness.connection import Connection
from harness.waits import wait_until

ALL = "~* &* +@all"
REQUESTS = {"export": ("CONFIG", "EXPORT"), "store": ("CONFIG", "STORE", "hz"), "check": ("CONFIG", "CHECK", "hz"),
            "value": ("CONFIG", "CHECK", "hz=5"), "user": ("CONFIG", "STORE", "user:default")}
USERS = {
    ALL: "export store check value user",
    "+@admin": "export store check value user",
    "+@admin -config|export": "store check value user",
    f"{ALL} -acl|save": "store check value",
    f"{ALL} -config|rewrite": "",
    f"{ALL} -@dangerous +config|export +config|store +config|check": "",
    "+config": "store check value",
    "+config|rewrite": "store check",
    "+config|get +config|export": "",
    "~* +@read": "",
}
VALUES = ("yes", "no", "1", "1000", "60000", "100mb", "50%", "1h", "", "text", "1 1")
# The command line of the test's node has the first, and the others would lock it out.
UNTESTED = {"port", "bind", "requirepass", "maxclients", "protected-mode", "unauthenticated-maxclients"}


def describe(node, *items):
    return [dict(zip(row[::2], row[1::2])) for row in node.do("CONFIG", "CHECK", *items)]


def start_error(node):
    done = subprocess.run([*node.command, "--check-config"], capture_output=True, text=True, check=False)
    return done.stderr if done.returncode != 0 else ""


@pytest.mark.smoke
def test_permissions_and_contexts(directory):
    (directory / "users.acl").write_text("")
    (directory / "secret").write_text("hidden-in-a-file")
    lines = [f"aclfile {directory}/users.acl", "rename-command KEYS hidden-name", "masterauth hidden-word",
             f"sentinel-requirepass-file {directory}/secret", "slowlog-log-slower-than 0", "lfu-log-factor 3"]
    with with_files(1, lines=lines) as (node,), Connection(node) as monitor:
        monitor.do("MONITOR")
        for rules, allowed in USERS.items():
            expect(node.do("ACL", "SETUSER", "user", "reset", "on", "nopass", *rules.split()), "+OK", rules)
            with Connection(node) as client:
                client.do("AUTH", "user", "any")
                replies = {name: str(client.do(*words)) for name, words in REQUESTS.items()}
            expect([name for name, reply in replies.items() if "-NOPERM" not in reply], allowed.split(), rules)
        text = node.do("CONFIG", "EXPORT")
        check("rename-command KEYS hidden-name\n" in text and f"-file {directory}/secret\n" in text, text)
        check(not any(word in text for word in ("hidden-in-a-file", "aclfile", "lfu-log-factor")), text)
        for words in REQUESTS.values():
            check("not allowed" in node.do("EVAL", "return redis.call(unpack(ARGV))", 0, *words), words)
        with Connection(node) as client:
            replies = [client.do(*words) for words in (["MULTI"], ["CONFIG", "SET", "lfu-log-factor", 4],
                                                       ["CONFIG", "STORE", "lfu-log-factor"], REQUESTS["check"],
                                                       REQUESTS["export"], ["EXEC"])][-1]
        expect(replies[:2] + replies[3:], ["+OK", "+OK", text], "the transaction")
        check("lfu-log-factor 4" in node.config.read_text(), "the value that the transaction has set")
        for item in ("nonsense", "hz=5", "user:", "user:a b"):
            check(node.do("CONFIG", "STORE", item).startswith("-ERR CONFIG STORE takes"), item)
        node.config.write_text(node.config.read_text() + "rename-command NONSENSE hidden-other\n")
        shown = [describe(node, "masterauth=hidden", "rename-command"), node.do("CONFIG", "STORE", "hz"),
                 node.do("CONFIG", "GET", "@shared"), node.do("SLOWLOG", "GET", 128)]
        check("rename-command line is wrong" in shown[1] and "timeout" in shown[2], shown)
        node.do("ECHO", "end")
        while '"end"' not in (line := monitor.read()):
            shown.append(line)
        check("hidden" not in str(shown), shown)


def test_witness_and_node_without_a_leader():
    cluster = nodes.Cluster(build.SERVER, 3, ["--requirepass", "word", "--admin-socket", "yes"], witnesses=1)
    for node in cluster.nodes:
        use_file(node, "lfu-log-factor 3")
        node.start()
    first, second, witness = cluster.nodes
    wait_until(lambda: all(node.has_logged_ready() for node in cluster.nodes), "the nodes serve", cluster.nodes)
    for node, next_lost in ((witness, [second, witness]), (first, [])):
        with Connection(node) as client:
            client.do("AUTH", "word")
            expect(client.do("CONFIG", "SET", "hz", 20), "+OK", "CONFIG SET")
            expect(client.do("CONFIG", "STORE", "hz", "lfu-log-factor", "user:app"), "+OK", "CONFIG STORE")
            check("hz 20" in client.do("CONFIG", "EXPORT") and client.do("CONFIG", "CHECK", "hz=1"), "the others")
        check("hz 20" in node.config.read_text() and "lfu-log-factor 3" in node.config.read_text(), "the file")
        for lost in next_lost:
            lost.kill()


def test_node_that_does_not_know_the_settings():
    node = with_files(2, lines=["requirepass word", "maxmemory-policy allkeys-lru"]).nodes[0]
    node.start()
    wait_until(lambda: node.ask("PING"), "the node answers", [node])
    with Connection(node) as client:
        client.do("AUTH", "word")
        check(client.do("CONFIG", "STORE", "maxmemory-policy").startswith("-LOADING"), node.config.read_text())
        expect(client.do("CONFIG", "STORE", "hz"), "+OK", "a node setting")


@pytest.mark.parametrize("words", [("STORE", "cluster-enabled"), ("REWRITE",)])
def test_cluster_mode_ends(directory, words):
    (directory / "more.conf").write_text("cluster-slots 0-16383\n")
    (node,) = with_files(1, lines=["cluster-enabled yes", f"include {directory}/more.conf"]).nodes
    node.config.write_text(node.config.read_text() + f"cluster-meet 127.0.0.1:{node.address[1]}\n")
    node.start()
    nodes.await_ok(node, "CONFIG SET cluster-enabled no")
    expect((node.do("CONFIG", *words), start_error(node)), ("+OK", ""), node.config.read_text())


def test_contradiction_is_not_stored():
    with with_files(1, lines=["cluster-databases 2", "raft-heartbeat-interval 50"]) as (node,):
        text = node.config.read_text()
        check("only database 0" in describe(node, "cluster-enabled=yes")[0]["problem"], "the preview")
        node.do("CONFIG", "SET", "raft-heartbeat-interval", 10, "raft-election-timeout", 90)
        check("too short" in node.do("CONFIG", "STORE", "raft-election-timeout"), "only one of two")
        node.do("CONFIG", "SET", "cluster-enabled", "yes")
        check("would fail at start-up" in node.do("CONFIG", "REWRITE"), "CONFIG REWRITE")
        expect(node.config.read_text(), text, "the file")


@pytest.mark.parametrize("has_log", ["yes", "no"])
def test_every_stored_value_starts(has_log):
    """Each value goes to every directive that takes it, and the stored file must pass --check-config."""
    with with_files(1, lines=[f"raft-log {has_log}"]) as (node,), Connection(node) as client:
        defaults = client.do("CONFIG", "GET", "*")
        names = sorted({row["name"] for row in describe(node, *defaults[::2])} - UNTESTED)
        names, stored = [name for name in names if not name.endswith("-port")], set()
        for value in VALUES:
            taken = [name for name in names if client.do("CONFIG", "SET", name, value) == "+OK"]
            expect(client.do("CONFIG", "STORE", *taken), "+OK", f"the value {value}")
            expect(start_error(node), "", f"the value {value}")
            stored.update(taken)
        check(len(stored) > 200, sorted(set(names) - stored))
