"""Typical users may run the same commands as in the last release, after an upgrade and in a new cluster."""
import pathlib

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact
from versions import old_releases

pytestmark = old_releases.MAY_COMPILE

ALL = "allkeys allchannels"
# The rules, and the commands that 0.22 allowed and later releases deny on purpose; see docs/SECURITY.md.
USERS = {
    "administrator": (f"{ALL} +@all", []),
    "application": (f"{ALL} +@all -@admin -@dangerous +info", []),
    "no-admin": (f"{ALL} +@all -@admin", []),
    "no-flush": (f"{ALL} +@all -flushall -flushdb -keys -config -debug", ["raft|crash"]),
    "no-failover": (f"{ALL} +@all -replicaof -failover -shutdown",
                    ["raft|add", "raft|leave", "raft|promote", "raft|remove", "raft|transfer"]),
    "no-writes": (f"{ALL} +@all -@write", []),
    "reader": (f"{ALL} +@read +@connection", []),
    "reader-by-keys": ("%R~* +@all", []),
    "tenant": ("~tenant:* &tenant:* +@all -@dangerous", []),
    "one-database": (f"{ALL} db=1 +@all", []),
    "queue": (f"{ALL} +@read +@write +@scripting +@blocking +@pubsub +@transaction +@connection +info", []),
    "exporter": ("+@connection +info +config|get +client|list +slowlog +latency +memory +cluster|info +scan", []),
    "replica": ("+psync +replconf +ping", []),
    "sentinel": ("allchannels +multi +slaveof +ping +exec +subscribe +config|rewrite +role +publish +info "
                 "+client|setname +client|kill +script|kill", []),
    "selectors": ("+@connection (~a:* +@string) (%R~* +@read)", []),
}


def calls(node):
    """A call of each command and subcommand, with the fewest arguments."""
    rows = [row for command in node.do("COMMAND") for row in command[9] or [command]]
    return {name: (name.split("|") + ["1"] * abs(arity))[:max(abs(arity), name.count("|") + 1)]
            for name, arity, *_ in rows}


def create_users(node):
    for name, (rules, _) in USERS.items():
        expect(node.do("ACL", "SETUSER", name, "on", ">secret", *rules.split()), "+OK", name)


def allowed(node, commands):
    with Connection(node.address) as client:
        return {user: {name for name, words in commands.items() if client.do("ACL", "DRYRUN", user, *words) == "+OK"}
                for user in USERS}


def compare(release, before, after):
    for user, (_, denied) in USERS.items():
        check(before[user], f"{user} may run some commands")
        expect(sorted(after[user] - before[user]), [], f"the commands that {user} has gained")
        expect(sorted(before[user] - after[user]), denied if release == "74968c4" else [],
               f"the commands that {user} has lost")


@pytest.mark.full
@pytest.mark.parametrize("release", [old_releases.NEWEST, "74968c4"])
def test_permissions(release):
    with nodes.Cluster(old_releases.server(release), 1) as (node,):
        create_users(node)
        commands = calls(node)
        before = allowed(node, commands)
        node.kill()
        node.command[0] = build.SERVER
        node.start()
        nodes.wait_until_served([node])
        level = f"level {node.do('CONFIG', 'GET', 'raft-peer-protocol')[1]}\n"
        await_fact(lambda: level in pathlib.Path(node.directory, "node").read_text(), "the newest feature level")
        compare(release, before, allowed(node, commands))
    with nodes.Cluster(build.SERVER, 1) as (node,):
        create_users(node)
        compare(release, before, allowed(node, commands))
