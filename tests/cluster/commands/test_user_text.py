"""Text from a client cannot add a line or a field to INFO, or a line to the server log.

usage: tests/cluster/commands/test_user_text.py SERVER
Ends with "N passed, N failed"."""
import os
import re
import sys

from harness import nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

ERRORS = ["x\r\nrole:slave\r\n", "x\nrole:slave", "role:slave", "#y", "é" * 20, "MINE is kept"]


def errors_stay_in_their_field(client):
    client.ask("CONFIG RESETSTAT")
    for text in ERRORS:
        reply = client.do("EVAL", "return {err=ARGV[1]}", 0, text)
        check(reply.startswith("-"), f"{text!r} is an error: {reply}")
    expect(client.ask("INFO errorstats").split("\r\n"),
           ["# Errorstats", "errorstat_MINE:count=1", f"errorstat_{'_' * 23}:count=1",
            "errorstat__y:count=1", "errorstat_role_slave:count=1", "errorstat_x:count=2", ""],
           "errorstats")


def log_lines_stay_whole(node, client):
    for name, command in (("config", ["CONFIG", "SET", "cluster-announce-human-nodename"]),
                          ("debug", ["DEBUG", "LOG"]),
                          ("script", ["EVAL", "redis.log(redis.LOG_WARNING, ARGV[1])", 0])):
        client.do(*command, f"{name}\r\nsecond line\x1b[2J é")
        await_fact(lambda name=name: rf"{name}\r\nsecond line\x1b[2J é" in node.log(),
                   f"{command} is logged with escapes")
    expect([line for line in node.log().splitlines() if not re.match(r"\d+:[CXSM] ", line)], [],
           "lines without a prefix")


def main(server):
    with nodes.Cluster(server, 1, ["--enable-debug-command", "yes"]) as cluster:
        client = Connection(cluster[0])
        errors_stay_in_their_field(client)
        log_lines_stay_whole(cluster[0], client)
    return finish()


if __name__ == "__main__":
    sys.exit(main(os.environ.get("HAMOK_SERVER") or sys.argv[1]))
