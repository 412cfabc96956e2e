"""A group never has both a search index and other shards, so no query answers from a part of the keys."""
import signal

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.process import suspend
from harness.shards import Shards, meet, migrate

pytestmark = pytest.mark.no_sanitizers

CREATE = ("FT.CREATE", "index", "SCHEMA", "tag", "TAG")
HAS_INDEX = "group has a search index: remove it with FT.DROPINDEX"
HAS_SHARDS = "-ERR search indexes are not available in a cluster of several shards"


def expect_no_index(group, title):
    reply = group.do(*CREATE)
    check(reply.startswith(HAS_SHARDS), f"{title}: {reply}")
    expect(group.do("FT._LIST"), [], title)


@pytest.mark.smoke
def test_index_first():
    with Shards(build.SERVER, [1, 1], meet=False) as (first, second):
        for group, subject in ((first, "that node's"), (second, "this")):
            expect(group.do(*CREATE), "+OK", "one shard in cluster mode")
            expect(second.do("CLUSTER", "MEET", *first[0].address), f"-ERR {subject} {HAS_INDEX}", "MEET")
            expect(group.do("FT.DROPINDEX", "index"), "+OK", "the remedy")
        meet(second, first)


def test_shards_first():
    with Shards(build.SERVER, [1, 1]) as (first, second):
        expect_no_index(first, "with all slots")
        expect_no_index(second, "without slots")
        migrate(first, second, (0, 10))
        with Connection(first[0]) as client:
            replies = [client.ask("MULTI"), client.do(*CREATE), client.ask("EXEC")]
            check(replies[2][0].startswith(HAS_SHARDS), f"in a transaction: {replies}")
        migrate(second, first, (0, 10))
        nodes.await_ok(first[0], f"CLUSTER FORGET {second.node_id()}")
        expect_no_index(first, "a group that was welcomed may still join")
        for value in ("no", "yes"):
            nodes.await_ok(first[0], f"CONFIG SET cluster-enabled {value}")
        expect(first.do(*CREATE), "+OK", "after the reset")


@pytest.mark.parametrize("creator", [0, 1], ids=["in_known_group", "in_new_group"])
def test_race(creator):
    """The known group is suspended, so that FT.CREATE arrives while MEET is under way."""
    with Shards(build.SERVER, [1, 1], meet=False) as groups:
        (known,), (new,) = groups
        with Connection(new) as meeting, Connection(groups[creator][0]) as creating:
            suspend(known)
            meeting.send("CLUSTER", "MEET", *known.address)
            new.ask("PING")
            creating.send(*CREATE)
            known.process.send_signal(signal.SIGCONT)
            met, created = meeting.read(), creating.read()
        check(met.endswith(HAS_INDEX) if created == "+OK" else met == "+OK" and created.startswith(HAS_SHARDS),
              f"exactly one succeeds: {met}, {created}")
