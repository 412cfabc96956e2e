"""CLUSTER MEET is refused if the new group is open to clients without a password and the cluster is not."""
import contextlib

import pytest

from harness import build
from harness.checks import check, expect
from harness.connection import Connection
from harness.shards import Shards
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

PASSWORD = "CONFIG SET requirepass pw"
GUEST = "ACL SETUSER guest on nopass &* +subscribe"
LIBRARY = "#!lua name=one\nredis.register_function('f', function() return 1 end)"
OPEN = "requires a password, but this group admits clients without one"
NOTICE = "CLUSTER MEET: this group "

# Commands for the cluster and for the new group, a part of the reply to MEET, and what the new group takes over.
CASES = [
    ([], [], "+OK", None),
    ([PASSWORD], [], OPEN, None),
    ([PASSWORD], [PASSWORD], "+OK", None),
    ([PASSWORD], ["ACL SETUSER default reset on >pw ~* &* +@all"], "+OK", None),
    ([PASSWORD], [PASSWORD, GUEST], OPEN, None),
    ([PASSWORD], [PASSWORD, "ACL SETUSER probe on nopass +ping +info"], "+OK", "users"),
    ([PASSWORD, GUEST], [GUEST], OPEN, None),
    ([PASSWORD, GUEST], [GUEST, PASSWORD], "+OK", None),
    (["ACL SETUSER default off"], [], OPEN, None),
    (["ACL SETUSER default -@all +ping"], [], OPEN, None),
    ([], [PASSWORD, "CONFIG SET maxmemory-policy allkeys-lru"], "+OK", "users, settings"),
    ([("FUNCTION", "LOAD", LIBRARY)], [], "+OK", "functions"),
]


@contextlib.contextmanager
def prepared(commands):
    """A single node, and a connection that stays logged in."""
    with Shards(build.SERVER, [1]) as ((node,),), contextlib.closing(Connection(node)) as connection:
        for command in commands:
            reply = connection.do(*(command.split() if isinstance(command, str) else command))
            check(not reply.startswith("-"), f"{command}: {reply}")
        yield node, connection


@pytest.mark.smoke
def test_joined_shards():
    """The guard applies only to joining, which includes the return of a forgotten shard."""
    with prepared([]) as (known, first), prepared([]) as (_, second):
        meet = ("CLUSTER", "MEET", *known.address)
        own_id, other_id = first.ask("CLUSTER MYID"), second.ask("CLUSTER MYID")
        expect(second.do(*meet), "+OK", "MEET")
        await_fact(lambda: other_id in first.ask("CLUSTER NODES"), "the first shard lists the second")
        expect([first.ask("SET b 1"), first.ask(PASSWORD), second.do(*meet)], ["+OK"] * 3, "MEET of a member")
        for source, target, target_id in ((first, second, other_id), (second, first, own_id)):
            expect(source.ask(f"CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE {target_id}"), "+OK", "a migration")
            await_fact(lambda: target.ask("GET b") == "1" and "success" in str(source.ask("CLUSTER GETSLOTMIGRATIONS")),
                       "the slot moves")
        await_fact(lambda: first.ask(f"CLUSTER FORGET {other_id}") == "+OK", "FORGET")
        await_fact(lambda: "cluster_state:fail" in second.ask("CLUSTER INFO"), "the shard knows that it is forgotten")
        expect(second.ask("ACL SETUSER default nopass"), "+OK", "its users are its own again")
        check(OPEN in second.do(*meet), "MEET of a forgotten shard")
        expect([second.ask(PASSWORD), second.do(*meet)], ["+OK"] * 2, "the same with a password")


def test_own_password():
    """requirepass in the file of a cluster without a password protects only that node."""
    with prepared([]) as (known, _), prepared([]) as (_, new):
        known.kill()
        known.command += ["--requirepass", "pw"]
        known.start()
        await_fact(lambda: known.ask("AUTH pw") == b"+OK\r\n", "the restart")
        await_fact(lambda: OPEN in new.do("CLUSTER", "MEET", *known.address), "MEET is refused")


@pytest.mark.long
def test_meet():
    for of_cluster, of_new, wanted, replaced in CASES:
        title = f"{of_cluster} and {of_new}"
        with prepared(of_cluster) as (known, _), prepared(of_new) as (node, new):
            reply = new.do("CLUSTER", "MEET", *known.address)
            check(wanted in reply, f"{title}: {reply}")
            expect(len(new.ask("CLUSTER SHARDS")), 2 if wanted == "+OK" else 1, f"{title}: shards")
            if replaced is None:
                check(NOTICE not in node.log(), f"{title}: no notice")
            else:
                await_fact(lambda: f"takes over the cluster's {replaced}\n" in node.log(), f"{title}: the notice")
