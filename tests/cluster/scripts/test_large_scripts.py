"""Large scripts that finish on Redis 7.0 finish with the default settings, and their memory returns
to the system. Not for sanitizers."""
import os

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers]

MB = 1 << 20
COUNT = 3000
# Expressions for the i-th of many long strings that differ in four bytes. `p` is the padding.
SIMILAR_STRINGS = [
    "i .. p",
    "p .. i .. p",
    "(i .. 'x'):rep(1) .. p",
    "string.format('%s%d%s', 'job:', i, p)",
    "('--' .. i .. p):sub(2)",
    "(p:gsub('^xxxx', i))",
    "(i .. p):upper():reverse()",
    "table.concat({'job', i, p}, ':')",
    "cjson.encode({i, p})",
    "cjson.decode('[\"' .. i .. p .. '\"]')[1]",
    "cmsgpack.pack(i, p)",
    "cmsgpack.unpack(cmsgpack.pack(i .. p))",
    "struct.pack('>I4s', i, p)",
    "redis.call('ECHO', i .. p)",
    "ARGV[i - 999]",
]


@pytest.fixture
def node():
    with nodes.Cluster(build.SERVER, 1) as (started,):
        yield started


@pytest.fixture
def client(node):
    with Connection(node) as connection:
        yield connection


def run(client, text, *arguments):
    return client.do("EVAL", text, 0, *arguments)


def resident(node):
    with open(f"/proc/{node.process.pid}/status", encoding="ascii") as file:
        return next(int(line.split()[1]) << 10 for line in file if line.startswith("VmRSS:"))


def test_small_script(node, client):
    expect(client.ask("CONFIG GET lua-memory"), ["lua-memory", str(1024 * MB)], "the default")
    before = resident(node)
    expect(run(client, "return 1"), 1, "a small script")
    check(resident(node) < before + 8 * MB, "a small script takes little memory")


def test_similar_strings(client):
    """A hundredth of the default budget is enough."""
    budget = client.ask("CONFIG GET lua-budget")[1]
    client.do("CONFIG", "SET", "lua-budget", int(budget) // 100)
    for expression in SIMILAR_STRINGS:
        arguments = [f"{i}{'x' * 500}" for i in range(COUNT)] if "ARGV" in expression else []
        text = (f"local t, p, n = {{}}, ('x'):rep(500), 0 for i = 1000, {999 + COUNT} do "
                f"t[{expression}] = i end for i = 1, 1e6 do end "
                "for k, v in pairs(t) do if t[k] == v then n = n + 1 end end return n")
        expect(run(client, text, *arguments), COUNT, expression)


def test_due_jobs(client):
    run(client, "local p = ('x'):rep(4000) for i = 1, 7000 do "
        "redis.call('ZADD', 'delayed', i, '{\"id\":' .. 10000 + i .. ',\"data\":\"' .. p .. '\"}') end")
    text = ("local jobs = redis.call('ZRANGEBYSCORE', 'delayed', '-inf', 7000) "
            "redis.call('ZREMRANGEBYRANK', 'delayed', 0, #jobs - 1) for i = 1, #jobs, 100 do "
            "redis.call('RPUSH', 'ready', unpack(jobs, i, math.min(i + 99, #jobs))) end return #jobs")
    expect(run(client, text), 7000, "due jobs are moved")
    expect(client.ask("LLEN ready"), 7000, "no job is lost")


def test_deleting_by_pattern(client):
    run(client, "local p = ('x'):rep(200) for i = 100000, 199999 do "
        "redis.call('SET', 'cache:' .. i .. p, 1) end")
    text = ("local n = 0 for _, key in ipairs(redis.call('KEYS', 'cache:*')) do "
            "n = n + redis.call('DEL', key) end return n")
    expect(run(client, text), 100000, "similar keys are deleted")


@pytest.mark.long
def test_large_set(client):
    run(client, "local t = {} for i = 0, 799 do for j = 1, 1000 do "
        "t[j] = string.format('application:cache:tag:entries:user-profile:%012d', i * 1000 + j) end "
        "redis.call('SADD', 'names', unpack(t)) end")
    expect(run(client, "return #redis.call('SMEMBERS', 'names')"), 800000, "a large set")


def test_many_hashes(client):
    run(client, "local p = ('x'):rep(3000) for i = 1, 12000 do "
        "redis.call('HSET', 'job:' .. i, 'data', i .. p, 'result', p .. i) end")
    text = "local t = {} for i = 1, 12000 do t[i] = redis.call('HGETALL', 'job:' .. i) end return #t"
    expect(run(client, text), 12000, "many hashes")


def test_large_json(node, client):
    items = (f'{{"id":{i},"name":"user{i}","tags":["a","b"],"at":{{"x":1}}}}' for i in range(185000))
    document = f"[{','.join(items)}]"
    check(len(document) > 11e6, f"the document has {len(document)} bytes")
    client.do("SET", "document", document)
    before = resident(node)
    text = "return #cjson.encode(cjson.decode(redis.call('GET', 'document')))"
    expect(run(client, text), len(document), "a JSON round trip")
    await_fact(lambda: resident(node) < before + 16 * MB, "its memory returns without another script")


def try_stopped_script(node, client):
    before = resident(node)
    reply = run(client, "local t, p = {}, ('x'):rep(1e6) for i = 1, 1e6 do t[i] = i .. p end")
    check("more than lua-memory" in str(reply), f"the limit holds: {reply}")
    await_fact(lambda: resident(node) < before + 16 * MB, "a stopped script's memory returns")


def test_defaults():
    """A log that does not name lua-memory, as those of the releases, means 64 MB for ever."""
    with nodes.Cluster(build.SERVER, 1, ["--lua-memory", "64mb"]) as (node,):
        node.kill()
        node.command = node.command[:-2]
        os.remove(os.path.join(node.directory, "configured"))  # as after an upgrade
        node.start()
        await_fact(node.has_logged_ready, "it serves")
        client = Connection(node)
        expect(client.ask("CONFIG GET lua-memory")[1], str(64 * MB), "an existing cluster's value")
        try_stopped_script(node, client)
    with nodes.Cluster(build.SERVER, 3) as members:
        for node in members:
            await_fact(lambda: str(1024 * MB).encode() in node.ask("CONFIG GET lua-memory"),
                       "a new cluster's value")


def test_import():
    """Redis 6.2 may log a script's text instead of its effects."""
    text = ("local t, p = {}, ('x'):rep(1e6) for i = 1, 100 do t[i] = i .. p end "
            "redis.call('SET', 'count', #t)")
    cluster = nodes.Cluster(build.SERVER, 1, ["--appendonly", "yes"])
    os.makedirs(cluster.nodes[0].directory)
    with open(os.path.join(cluster.nodes[0].directory, "appendonly.aof"), "wb") as file:
        file.write(f"*3\r\n$4\r\nEVAL\r\n${len(text)}\r\n{text}\r\n$1\r\n0\r\n".encode())
    with cluster as (node,):
        expect(Connection(node).ask("GET count"), "100", "an imported script may use 100 MB")
