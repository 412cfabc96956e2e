"""The first users and cluster settings are the same whichever node leads, and a backup restores
them."""
import os
import re
import shutil
import time

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import PATIENCE_SECONDS, await_fact

LIBRARY = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)"
ADMIN = ("admin", "secret")


def ask(node, *words, login=()):
    """The reply, the error of the login, or None if the node is not listening."""
    try:
        client = Connection(node)
    except OSError:
        return None
    try:
        reply = client.do("AUTH", *login) if login else "+OK"
        return client.do(*words) if reply == "+OK" else reply
    finally:
        client.close()


def setting(node, name, login=()):
    reply = ask(node, "CONFIG", "GET", name, login=login)
    return reply[1] if isinstance(reply, list) else reply


def plan_path(node):
    return os.path.join(node.directory, "bootstrap")


class Configured(nodes.Cluster):
    """One node for each tuple of configuration lines, in the order of their ids."""

    def __init__(self, program, *configurations):
        super().__init__(program, len(configurations))
        self.nodes.sort(key=lambda node: node.address)
        for node, lines in zip(self.nodes, configurations):
            os.makedirs(node.directory)
            with open(node.directory + ".conf", "w", encoding="utf-8") as file:
                file.write("\n".join(lines))
            node.command.insert(1, node.directory + ".conf")

    def wait_until_served(self):
        for node in self.nodes:
            await_fact(lambda node=node: "Ready to accept" in node.log()
                       and not os.path.exists(plan_path(node)), "the bootstrap is complete")


@pytest.mark.smoke
def test_different_files():
    """Each node wins one setting, so no leader's own files would give this result."""
    first = ("maxmemory-samples 7", "requirepass ignored")
    second = ("maxmemory-samples 8", "hash-max-listpack-entries 9", "user app on >pw ~* +@all",
              "requirepass shared")
    third = ("maxmemory-policy allkeys-lru", "user other on nopass")
    with Configured(build.SERVER, first, second, third) as members:
        login = ("shared",)
        for node in members:
            expect(ask(node, "ACL", "USERS", login=login), ["app", "default"], "node 2's users")
            expect(ask(node, "PING")[:7], "-NOAUTH", "its password protects every node")
            check(ask(node, "PING", login=("ignored",)).startswith("-WRONGPASS"), "no other does")
            names = ("maxmemory-samples", "hash-max-listpack-entries", "maxmemory-policy")
            expect([setting(node, name, login) for name in names], ["7", "9", "allkeys-lru"],
                   "each setting comes from the first node that names it")
            check("configure different users (user, aclfile, requirepass): using those of node 2"
                  in node.log(), "the difference in users is logged")
        check('maxmemory-samples is "7", from the configuration of node 1, instead of this '
              'node\'s "8"' in members[1].log(), "the difference in a setting is logged")


def cluster_settings():
    """Their names, from the list that is generated from the server's table. CONFIG does not know rename-command."""
    path = build.ROOT / "docs/reference/configuration.md"
    with open(path, encoding="utf-8") as file:
        listed = file.read().split("<!-- CLUSTER -->")[1].split("<!-- END -->")[0]
    return ["databases", *(name for name in re.findall("`(.+?)`", listed) if name != "rename-command")]


def other_value(name, default):
    """A value that differs from the one in an empty log."""
    choices = {"maxmemory-policy": "allkeys-lru", "notify-keyspace-events": "AK", "rdb-version-check": "relaxed",
               "redis-compatibility": "8", "cluster-shard-wide-numsub": "no", "enabled-modules": "json",
               "bf-error-rate": "0.02", "cluster-rebalance": "on-join",
               "ts-duplicate-policy": "last", "ts-encoding": "uncompressed",
               "ts-ignore-max-val-diff": "0.5"}
    if name in choices:
        return choices[name]
    if default in ("yes", "no"):
        return "no" if default == "yes" else "yes"
    return str(int(default) - 1 if int(default) > 1 else int(default) + 1)


def test_every_setting():
    """The bootstrap writes all cluster settings to the log in one command."""
    with Configured(build.SERVER, ()) as (node,):
        wanted = {name: other_value(name, setting(node, name)) for name in cluster_settings()}
    lines = [f"{name} {value}" for name, value in wanted.items()]
    for configurations in ([lines], [(), lines, ()]):
        with Configured(build.SERVER, *configurations) as members:
            for node in members:
                await_fact(lambda node=node: {name: setting(node, name) for name in wanted} == wanted,
                           "every setting applies")


def test_crash():
    """All nodes die as soon as they have formed the cluster."""
    cluster = Configured(build.SERVER, ("requirepass first",), ("lfu-log-factor 3",),
                         ("user app on nopass ~* +@all",))
    for node in cluster.nodes:
        node.start()
    while not any("Bootstrapped: " in node.log() for node in cluster.nodes):
        assert all(node.process.poll() is None for node in cluster.nodes)
        time.sleep(0.002)
    for node in cluster.nodes:
        node.kill()
        os.remove(node.log_path)
    with cluster as members:
        for node in members:
            login = ("app", "any")
            expect(ask(node, "ACL", "USERS", login=login), ["app", "default"], "the users")
            expect(setting(node, "lfu-log-factor", login), "3", "the setting")


def test_early_setuser():
    """Clients send ACL SETUSER before the last node has started."""
    for configurations in ([("aclfile users.acl",)] * 3, [(), (), ("aclfile users.acl",)]):
        cluster = Configured(build.SERVER, *configurations)
        for node in cluster.nodes:
            with open(os.path.join(node.directory, "users.acl"), "w", encoding="utf-8") as file:
                file.write("user filed on nopass\n")
        *early, last = cluster.nodes
        clients = []
        for number, node in enumerate(early):
            node.start()
            await_fact(lambda node=node: ask(node, "INFO", "server") is not None, "it listens")
            clients.append(Connection(node))
            clients[-1].send("ACL", "SETUSER", f"early{number}", "on")
        last.start()
        expect([client.read() for client in clients], ["+OK"] * 2, "SETUSER waits")
        cluster.wait_until_served()
        for node in cluster.nodes:
            expect(ask(node, "ACL", "USERS"), ["default", "early0", "early1", "filed"], "the users")
        cluster.__exit__()


def first_replies(node, *lines):
    """Repeats the pipeline from the node's start until its first command succeeds."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < deadline:
        time.sleep(0.002)
        try:
            client = Connection(node)
        except OSError:
            continue
        client.socket.sendall("".join(line + "\r\n" for line in lines).encode())
        replies = [client.read() for _ in lines]
        client.close()
        if not str(replies[0]).startswith("-"):
            return replies
    raise TimeoutError(node.log())


def test_first_commands():
    """The very first commands of a new node find its configured users and settings."""
    lines = ("set-max-intset-entries 1", "maxmemory-samples 7", "databases 4", "user app on nopass")
    reads = {"SADD s 1 2": 2, "OBJECT ENCODING s": "hashtable", "ACL USERS": ["app", "default"],
             "CONFIG GET maxmemory-samples": ["maxmemory-samples", "7"],
             "SELECT 5": "-ERR DB index is out of range", "AUTH app any": "+OK"}
    changes = {"CONFIG SET maxmemory-samples 8": "+OK"}
    for configurations, commands in (([lines], reads), ([lines], changes), ([lines] * 3, changes),
                                     ([(), (), lines], reads)):
        cluster = Configured(build.SERVER, *configurations)
        for node in reversed(cluster.nodes):
            node.start()
        expect(first_replies(cluster.nodes[0], *commands), list(commands.values()),
               f"the first commands of {len(configurations)} nodes")
        if commands is changes:
            cluster.wait_until_served()
            expect(setting(cluster.nodes[0], "maxmemory-samples"), "8", "CONFIG SET is kept")
        cluster.__exit__()


def test_no_quorum():
    """A node that is left alone during the bootstrap can still be inspected and stopped."""
    cluster = Configured(build.SERVER, *[("requirepass pw", "raft-election-timeout 20000")] * 3)
    first, *others = cluster.nodes
    for node in cluster.nodes:
        node.start()
    await_fact(lambda: "Bootstrapped: " in first.log(), "the cluster is formed")
    for node in others:
        node.kill()
    client = Connection(first)
    client.ask("AUTH pw")
    await_fact(lambda: client.ask("PING") == "+PONG", "PING")
    for line in ("INFO", "ROLE", "RAFT STATUS", "RAFT HEALTH", "RAFT NODES", "CLIENT LIST", "CONFIG GET port"):
        check(not str(client.ask(line)).startswith("-"), f"{line} without a quorum")
    client.send("SHUTDOWN", "NOSAVE", "NOW")
    check(client.ends(), "SHUTDOWN without a quorum")
    cluster.__exit__()


def fill(node):
    for words in (("ACL", "SETUSER", "admin", "on", ">secret", "~*", "&*", "+@all"),
                  ("ACL", "SETUSER", "app", "on", ">old", "~*", "+get"),
                  ("CONFIG", "SET", "maxmemory-policy", "volatile-lru", "maxmemory-samples", "9",
                   "set-max-intset-entries", "3", "raft-election-timeout", "500"),
                  ("RAFT", "SET", "databases", "32"),
                  ("SET", "key", "value"),
                  ("ACL", "SETUSER", "default", "resetpass", ">backup", "-@all", "+ping")):
        expect(ask(node, *words), "+OK", f"{words}")
    expect(ask(node, "COPY", "key", "key", "DB", 9, login=ADMIN), 1, "COPY")
    expect(ask(node, "FUNCTION", "LOAD", LIBRARY, login=ADMIN), "lib", "FUNCTION LOAD")
    expect(ask(node, "SAVE", login=ADMIN), "+OK", "SAVE")


def check_restored(node, password, app_password, samples):
    expect(ask(node, "ACL", "USERS", login=ADMIN), ["admin", "app", "default"], "the users")
    expect(ask(node, "FCALL", "answer", 0, login=ADMIN), 42, "the function")
    names = ("maxmemory-policy", "set-max-intset-entries", "raft-election-timeout",
             "maxmemory-samples")
    expect([setting(node, name, ADMIN) for name in names], ["volatile-lru", "3", "500", samples],
           "the settings")
    expect(ask(node, "GET", "key")[:7], "-NOAUTH", "the data is protected")
    expect([word for word in ("backup", "file") if ask(node, "PING", login=(word,)) == "+PONG"],
           [password], "the password of default")
    expect(ask(node, "GET", "key", login=(password,))[:7], "-NOPERM", "the rules of default")
    expect([word for word in ("old", "new")
            if ask(node, "GET", "key", login=("app", word)) == "value"], [app_password], "app")


def test_restore_names_the_users_that_gain_a_login():
    with Configured(build.SERVER, ()) as (origin,):
        for rules in ("same on >1 >2", "rotated on >2", "disabled off >1", "open on nopass", "closed on >1",
                      "unused on >2", "default resetpass >new"):
            expect(ask(origin, "ACL", "SETUSER", *rules.split()), "+OK", rules)
        expect(ask(origin, "SAVE", login=("new",)), "+OK", "the backup")
        lines = (*(f"user {name} on >1" for name in ("same", "rotated", "disabled", "open", "deleted")),
                 "user closed on nopass", "user unused off >1")
        for files, wanted in (((*lines, "requirepass new"), ["closed", "deleted", "disabled", "rotated"]),
                              (("requirepass old",), ["default"])):
            cluster = Configured(build.SERVER, files)
            shutil.copy(os.path.join(origin.directory, "dump.rdb"), cluster.nodes[0].directory)
            with cluster as (node,):
                named = re.findall(r"# Bootstrap: the configuration gives user (\S+) a login", node.log())
                expect(sorted(named), wanted, "the users in the warnings")


def test_restore():
    with Configured(build.SERVER, ()) as (origin,):
        fill(origin)
        backup = os.path.join(origin.directory, "dump.rdb")

        files = ("user app on >new ~* +get", "requirepass file", "maxmemory-samples 5")
        cluster = Configured(build.SERVER, (), files, ())
        shutil.copy(backup, cluster.nodes[2].directory)
        with cluster as members:
            for node in members:
                check_restored(node, "file", "new", "5")
            check("gives user app a login" in members[1].log(), "the node with the line warns")
            expect(ask(members[0], "ACL", "DELUSER", "app", login=ADMIN), 1, "DELUSER")
            members[1].kill()
            members[1].start()
            await_fact(lambda: ask(members[1], "ACL", "USERS", login=ADMIN) == ["admin", "default"],
                       "a restart does not repeat the bootstrap")

        cluster = Configured(build.SERVER, ("aclfile users.acl", "databases 4"))
        shutil.copy(backup, cluster.nodes[0].directory)
        with open(os.path.join(cluster.nodes[0].directory, "users.acl"), "w",
                  encoding="utf-8") as file:
            file.write("user app on >new ~* +get\n")
        with cluster as (node,):
            check_restored(node, "backup", "new", "9")
            await_fact(lambda: "Without effect: databases 4" in node.log(), "no key is hidden")

        expect(ask(origin, "ACL", "SETUSER", "later", login=ADMIN), "+OK", "SETUSER")
        origin.kill()
        shutil.copy(backup, os.path.join(origin.directory, "restore.rdb"))
        origin.start()
        await_fact(lambda: origin.log().count("Ready to accept") == 2
                   and not os.path.exists(plan_path(origin)), "the restore is complete")
        check_restored(origin, "backup", "old", "9")
        await_fact(lambda: setting(origin, "databases", ADMIN) == "32", "the number of databases")
