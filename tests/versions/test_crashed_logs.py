"""A release logged a command and aborted while applying it. This build must start on the recorded directories, apply
the command correctly and keep all other data.

The release cannot replay these logs, so they have no digests. Each begins with `SET precious 1`, and ends with:

    crashed-copy   SADD s a b c
                   EVAL "redis.call('SREM', 's', 'a') redis.call('RESTORE', 'copy', 0, redis.call('DUMP', 's'))" 0
    crashed-sort   CONFIG SET proto-max-bulk-len 2gb, SETRANGE huge:a 1073741824 x, RPUSH list a, and STORE_HUGE
    crashed-json   writes that nearly fill a node of 64 MB, and JSON.SET other $ with a string of 2.6 MB"""
import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from versions import stored

pytestmark = [pytest.mark.no_sanitizers, pytest.mark.xdist_group("stored")]

STORE_HUGE = "SORT list BY nosort GET huge:* STORE precious"
COPIED = {"SORT s ALPHA": ["b", "c"], "SORT copy ALPHA": ["b", "c"]}
NOT_STORED = {STORE_HUGE: "-ERR Element too large: a list element can have at most 1 GiB", "STRLEN huge:a": (1 << 30) + 1}
REPLIES = {
    "a82b1c9/crashed-copy": COPIED,
    "a82b1c9/crashed-copy-cluster": COPIED,
    "a82b1c9/crashed-sort": NOT_STORED,
    "a82b1c9/crashed-sort-cluster": NOT_STORED,
    "7965ca1/crashed-json": {"EXISTS other": 0},
}


@pytest.mark.parametrize("name", [pytest.param(name, marks=pytest.mark.long if replies is NOT_STORED else ())
                                  for name, replies in REPLIES.items()])
def test_crashed_log(name):
    with stored.Copy(name, build.SERVER) as copy:
        copy.start()
        for node in copy.nodes:
            client = Connection(node)
            for line, reply in {**REPLIES[name], "GET precious": "1"}.items():
                expect(client.ask(line), reply, line)
        check(nodes.equal_states(copy.nodes), "all nodes have the same state")
