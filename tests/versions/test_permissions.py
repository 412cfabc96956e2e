"""Typical users may run the same commands as in the last release, after an upgrade and in a new cluster."""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from versions import old_releases

pytestmark = old_releases.MAY_COMPILE

ALL = "allkeys allchannels"
# The rules, and the commands that feature level 22 allows and later levels deny on purpose.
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
# The release lists them even if it is held at level 22.
AFTER_LEVEL_22 = {"raft|kill", "raft|populate", "raft|restore"}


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


def compare(level, before, after):
    for user, (_, denied) in USERS.items():
        check(before[user], f"{user} may run some commands")
        expect(sorted(after[user] - before[user]), [], f"the commands that {user} has gained")
        expect(sorted(before[user] - after[user]), denied if level == 22 else [],
               f"the commands that {user} has lost")


@pytest.mark.full
@pytest.mark.parametrize("level", [old_releases.LEVEL, 22])
def test_permissions(level):
    with old_releases.cluster(level) as (node,):
        create_users(node)
        commands = {name: words for name, words in calls(node).items() if level > 22 or name not in AFTER_LEVEL_22}
        before = allowed(node, commands)
        old_releases.upgrade(node)
        compare(level, before, allowed(node, commands))
    with nodes.Cluster(build.SERVER, 1) as (node,):
        create_users(node)
        compare(level, before, allowed(node, commands))
