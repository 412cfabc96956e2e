"""Text from a client cannot add a line or a field to INFO, or a line to the server log."""
import re

import pytest

from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

pytestmark = pytest.mark.cluster(nodes=1, arguments=["--enable-debug-command", "yes"])

ERRORS = ["x\r\nrole:slave\r\n", "x\nrole:slave", "role:slave", "#y", "é" * 20, "MINE is kept"]


@pytest.mark.smoke
def test_errors_stay_in_their_field(cluster):
    client = Connection(cluster[0])
    client.ask("CONFIG RESETSTAT")
    for text in ERRORS:
        reply = client.do("EVAL", "return {err=ARGV[1]}", 0, text)
        check(reply.startswith("-"), f"{text!r} is an error: {reply}")
    expect(client.ask("INFO errorstats").split("\r\n"),
           ["# Errorstats", "errorstat_MINE:count=1", f"errorstat_{'_' * 23}:count=1",
            "errorstat__y:count=1", "errorstat_role_slave:count=1", "errorstat_x:count=2", ""],
           "errorstats")


def test_log_lines_stay_whole(cluster):
    node, client = cluster[0], Connection(cluster[0])
    for name, command in (("config", ["CONFIG", "SET", "cluster-announce-human-nodename"]),
                          ("debug", ["DEBUG", "LOG"]),
                          ("script", ["EVAL", "redis.log(redis.LOG_WARNING, ARGV[1])", 0])):
        client.do(*command, f"{name}\r\nsecond line\x1b[2J é")
        await_fact(lambda name=name: rf"{name}\r\nsecond line\x1b[2J é" in node.log(),
                   f"{command} is logged with escapes")
    expect([line for line in node.log().splitlines() if not re.match(r"\d+:[CXSM] ", line)], [],
           "lines without a prefix")
