"""rename-command: on this node's clients a command has another name, or none, as in Debian's
redis-server. Permissions and the clients of other nodes keep the old one. Scripts follow the lines of all nodes."""
import os
import pathlib
import re
import subprocess

import pytest

from harness import build, corpus, descriptions, nodes, shards
from harness.checks import check, expect
from harness.connection import Connection
from harness.nodes import RedisServer
from harness.replicas import await_log
from harness.waits import PATIENCE_SECONDS, await_fact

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
    cluster = nodes.Cluster(build.SERVER, 3, nodes.AS_REDIS_7)
    path = os.path.join(cluster.root, "renamed.conf")
    with open(path, "w", encoding="utf-8") as file:
        file.write("\n".join([*LINES, ""]))
    cluster.nodes[1].command.insert(1, path)
    with cluster as started:
        yield started


def tell(server):
    """The story's replies, and what MONITOR shows of it."""
    seen = []
    client, monitor = corpus.Client(server.address, 2, PATIENCE_SECONDS), Connection(server)
    client.ask("DBSIZE")  # Earlier writes are applied before MONITOR begins.
    expect(monitor.do("MONITOR"), "+OK", "MONITOR")
    replies = [(line, descriptions.removed(line, client.ask(line))) for line in STORY.strip().split("\n")]
    client.ask('ECHO "the end"')
    client.close()
    while not seen or "the end" not in seen[-1]:
        seen.append(re.sub(r"^\+[\d.]+ \[(\d+) [^]]*\]", r"\1", monitor.read()))
    return replies, seen


@pytest.mark.smoke
@pytest.mark.redis_7_0
def test_story(members):
    with RedisServer(*LINES) as redis_server:
        wanted, wanted_seen = tell(redis_server)
    got, seen = tell(members[1])
    for (line, reply), (_, right) in zip(got, wanted):
        if line == "secret-config help":  # Redis lacks three of the nine lines.
            reply = re.sub(rb"\+(CHECK|EXPORT|STORE)\b.*\n", b"", reply).replace(b"*9\r", b"*6\r", 1)
        expect(reply, right, line)
    expect(seen, wanted_seen, "MONITOR")
    check(nodes.equal_states(members), "all nodes come to one state")


def test_others(members):
    """The log has the old names."""
    here, there = Connection(members[1]), Connection(members[0])
    expect(here.ask("PUT k here"), "+OK", "written by its new name")
    expect(there.ask("GET k"), "here", "and read by the old one")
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


CALL = "return redis.pcall(unpack(ARGV))"
UNKNOWN = "-ERR Unknown Redis command called from script"


def call(node, line, script=CALL):
    with Connection(node) as client:
        return client.do("EVAL", script, 0, *line.split())


def restart(node, *lines):
    """With these `rename-command` arguments in place of the earlier ones."""
    node.kill()
    if "--rename-command" in node.command:
        del node.command[node.command.index("--rename-command"):]
    for line in lines:
        node.command += ["--rename-command", *line]
    node.start()
    nodes.wait_until_served([node])


@pytest.mark.redis_7_0
def test_scripts(members):
    await_fact(lambda: call(members[0], "get k") == UNKNOWN, "the lines of one node apply to all scripts")
    with RedisServer(*LINES) as redis_server:
        for line in ("set k 1", "x1 k 1", "PUT k 1", "put k", "get k", "Fetch k", "flushall", "secret-config get port",
                     "secret-config nosuch", "config get port"):
            for node in members[:2]:
                expect(call(node, line), call(redis_server, line), line)
        for line in ("get k", "fetch k"):
            script = "return (pcall(redis.acl_check_cmd, unpack(ARGV)))"
            expect(call(members[0], line, script), call(redis_server, line, script), f"acl_check_cmd: {line}")
    check(nodes.equal_states(members), "all nodes come to one state")
    expect(members[0].do("SAVE"), "+OK", "SAVE")
    restart(members[0])
    expect(call(members[0], "fetch k"), "1", "the names are in the snapshot")
    members[0].kill()  # A running node may rename a file while its directory is read.
    stored = b"".join(path.read_bytes() for path in pathlib.Path(members[0].directory).rglob("*") if path.is_file())
    check(b"rather-long-name" not in stored, "a new name is not stored unless a script uses it")


def await_recorded_level(node):
    """Edits are detected from the feature level on that the directory records."""
    level = node.do("CONFIG", "GET", "raft-peer-protocol")[1]
    await_fact(lambda: f"level {level}\n" in pathlib.Path(node.directory, "node").read_text(), "the feature level")


def test_edits_of_single_node():
    with nodes.Cluster(build.SERVER, 1, ["--rename-command", "GET", "a", "--rename-command", "TYPE", ""]) as (node,):
        expect([call(node, line) for line in ("a k", "type k")], [None, UNKNOWN], "from the first command on")
        await_recorded_level(node)
        restart(node, ("GET", "b"))
        expect([call(node, line) for line in ("a k", "b k", "type k")], [UNKNOWN, None, "+none"], "an edit")
        restart(node)
        expect([call(node, line) for line in ("b k", "get k")], [UNKNOWN, None], "a removal")


def test_one_missing_line_gives_nothing_back():
    arguments = ["--rename-command", "GET", "", "--rename-command", "TYPE", ""]
    with shards.Shards(build.SERVER, [1, 1], arguments) as ((first,), (second,)):
        await_recorded_level(second)
        for node in second, first:
            node.kill()
            del node.command[-3:]
            node.start()
            await_log(node, 'run RAFT SET rename-command "-type"')
        expect(second.do("RAFT", "SET", "rename-command", "-type"), "+OK", "the command that the warning names")
        for node in first, second:
            expect(call(node, "get k"), UNKNOWN, "the other line stays")
            check(call(node, "type k") != UNKNOWN, "all shards have the change")


def test_refusals(directory):
    for words, text in ((("NOSUCH", "x"), "No such command in rename-command"),
                        (("config|get", "x"), "No such command in rename-command"),
                        (("GET", "set"), "Target command name already exists"),
                        (("GET", "x" * 129), "longer than 128 bytes"),
                        (("GET",), "wrong number of arguments")):
        result = subprocess.run([build.SERVER, "--port", "0", "--unixsocket", f"{directory}/s", "--dir",
                                 directory, "--rename-command", *words],
                                capture_output=True, text=True, timeout=PATIENCE_SECONDS,
                                check=False)
        expect(result.returncode, 1, f"{words} end the start")
        check(text in result.stderr, f"{words}: {result.stderr}")
