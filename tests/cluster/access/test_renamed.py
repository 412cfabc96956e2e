"""rename-command: on this node's clients a command has another name, or none, as in Debian's
redis-server. Rights, scripts and the other nodes keep the old one."""
import os
import re
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.waits import PATIENCE_SECONDS

LINES = ["rename-command CONFIG Secret-Config", "rename-command get fetch",
         'rename-command FLUSHALL ""', "rename-command SET x1", "rename-command x1 put",
         "rename-command ZRANGEBYSCORE a-rather-long-name-for-a-command", 'rename-command PSYNC ""',
         "rename-command SLOWLOG slowlog"]

STORY = """
SET a 1
PUT a 1
put a
GET a
FETCH a
fetch
FLUSHALL
CONFIG GET port
SECRET-CONFIG GET maxmemory
secret-config nosuch
secret-config
secret-config get
secret-config help
CONFIG|GET port
SECRET-CONFIG|GET port
ZRANGEBYSCORE z 0 1
A-rather-long-name-for-a-COMMAND z 0 1
A-rather-long-name-for-a-commanD z
COMMAND INFO get fetch fetch|x secret-config|get config|get flushall
COMMAND DOCS fetch
COMMAND DOCS get
COMMAND DOCS flushall
COMMAND GETKEYS fetch a
COMMAND GETKEYS get a
COMMAND LIST FILTERBY pattern flusha*
COMMAND LIST FILTERBY pattern get
ACL SETUSER u +flushall
ACL LIST
ACL SETUSER u +get +config|get
ACL SETUSER u +fetch
ACL SETUSER u +secret-config|get
ACL DRYRUN default get a
ACL DRYRUN default fetch a
ACL DRYRUN u fetch a
ACL DRYRUN default flushall
ACL DRYRUN u put a 1
MULTI
PUT a 2
FETCH a
EXEC
MULTI
GET a
EXEC
ACL SETUSER w on nopass ~x +@all -get -config
AUTH w x
FETCH x
PUT a 1
SECRET-CONFIG GET port
AUTH default x
ACL DELUSER u w
"""


@pytest.fixture
def members():
    """The second node has the renamed commands."""
    cluster = nodes.Cluster(build.SERVER, 3)
    path = os.path.join(cluster.root, "renamed.conf")
    with open(path, "w", encoding="utf-8") as file:
        file.write("\n".join([*LINES, ""]))
    cluster.nodes[1].command.insert(1, path)
    with cluster as started:
        yield started


def tell(server):
    """The story's replies, and what MONITOR shows of it."""
    seen = []
    client, monitor = Connection(server), Connection(server)
    client.do("DBSIZE")  # Earlier writes are applied before MONITOR begins.
    expect(monitor.do("MONITOR"), "+OK", "MONITOR")
    replies = [(line, client.ask(line)) for line in STORY.strip().split("\n")]
    client.do("ECHO", "the end")
    while not seen or "the end" not in seen[-1]:
        seen.append(re.sub(r"^\+[\d.]+ \[(\d+) [^]]*\]", r"\1", monitor.read()))
    return replies, seen


@pytest.mark.redis_7_0
def test_story(members):
    with RedisServer(*LINES) as redis_server:
        wanted, wanted_seen = tell(redis_server)
    got, seen = tell(members[1])
    for (line, reply), (_, right) in zip(got, wanted):
        expect(reply, right, line)
    expect(seen, wanted_seen, "MONITOR")
    check(nodes.equal_states(members), "all nodes come to one state")


def test_others(members):
    """The log and scripts have the old names."""
    here, there = Connection(members[1]), Connection(members[0])
    expect(here.ask("PUT k here"), "+OK", "written by its new name")
    expect(there.ask("GET k"), "here", "and read by the old one")
    expect(here.do("EVAL", "return redis.call('get', 'k')", 0), "here", "a script knows that, too")
    expect(there.ask("FETCH k"), "-ERR unknown command 'FETCH', with args beginning with: 'k' ",
           "the new one is for one node")
    expect(there.ask("FLUSHALL"), "+OK", "what is gone here is there")
    expect(here.ask("FETCH k"), None, "and done")
    here.ask("SECRET-CONFIG SET slowlog-log-slower-than 0")
    here.ask("PUT k 1")
    here.ask("SECRET-CONFIG SET slowlog-log-slower-than -1")
    shown = [entry[3][0] for entry in here.ask("SLOWLOG GET 10")]
    check("PUT" in shown and "SET" not in shown, f"SLOWLOG: {shown}")
    check("cmdstat_set:" in here.ask("INFO commandstats"), "INFO has the old names")
    check(nodes.equal_states(members), "all nodes come to one state")


def test_refusals(directory):
    for words, text in ((("NOSUCH", "x"), "No such command in rename-command"),
                        (("config|get", "x"), "No such command in rename-command"),
                        (("GET", "set"), "Target command name already exists"),
                        (("GET", "x" * 129), "longer than 128 bytes"),
                        (("GET",), "wrong number of arguments")):
        result = subprocess.run([build.SERVER, "--port", "0", "--unixsocket", f"{directory}/s", "--dir",
                                 f"{directory}/refused", "--rename-command", *words],
                                capture_output=True, text=True, timeout=PATIENCE_SECONDS,
                                check=False)
        expect(result.returncode, 1, f"{words} end the start")
        check(text in result.stderr, f"{words}: {result.stderr}")
