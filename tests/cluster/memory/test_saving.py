"""A node saves, serves and loads its data within its memory limit, whatever the data's shape.

tests/unit/storages/test_pieces.c has many more shapes, without a process."""
import os
import subprocess

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import Connection
from harness.replicas import Stream

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers]


def repeat(client, body, count):
    """Runs Lua code for i from 1 to `count`, in scripts of moderate length."""
    script = f"local v = string.rep('v', 1000) for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do {body} end return 1"
    for first in range(1, count + 1, 2000):
        expect(client.do("EVAL", script, 0, first, min(first + 1999, count)), 1, body)


# Each adds about `size` bytes.

def json_array(client, size):
    expect(client.do("JSON.SET", "k", "$", "[]"), "+OK", "an array")
    repeat(client, "redis.call('JSON.ARRAPPEND', 'k', '$', '\"' .. v .. '\"')", size // 1040)


def pending_entries(client, size):
    expect(client.ask("XGROUP CREATE k g 0 MKSTREAM"), "+OK", "a group")
    repeat(client, "redis.call('XADD', 'k', i .. '-1', 'f', 'v') if i % 1000 == 0 then "
                   "redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'k', '>') end", size // 68)


def long_elements(client, size):
    value = "e" * (size // 4 - MB)
    for command in (["RPUSH", "l"], ["HSET", "h", "f"], ["SADD", "s"], ["XADD", "x", "1-1", "f"]):
        check(client.do(*command, value) in (1, "1-1"), command[0])


def packed_values(client, size):
    for name in ("hash-max-listpack-value", "zset-max-listpack-value"):
        expect(client.do("CONFIG", "SET", name, size), "+OK", name)
    for i in range(15):
        expect(client.do("HSET", "h", i, "v" * (size // 32)), 1, "HSET")
        expect(client.do("ZADD", "z", i / 3, "m" * (size // 32 + i)), 1, "ZADD")
    expect([client.do("OBJECT", "ENCODING", key) for key in "hz"], ["listpack"] * 2, "the encodings")


def consumers(client, size):
    expect(client.ask("XGROUP CREATE k g 0 MKSTREAM"), "+OK", "a group")
    repeat(client, "redis.call('XGROUP', 'CREATECONSUMER', 'k', 'g', 10000000 + i)", size // 84)


def scripts(client, size):
    for i in range(size // (128 << 10)):
        expect(len(client.do("SCRIPT", "LOAD", f"return {i} --" + "c" * (127 << 10))), 40, "a script")


def data_bytes(node):
    with open(f"/proc/{node.process.pid}/status", encoding="ascii") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("VmData:")) * 1024


@pytest.mark.parametrize("size_mb", [32, pytest.param(200, marks=pytest.mark.long)])
@pytest.mark.parametrize("fill", [json_array, pending_entries, long_elements, packed_values, scripts,
                                  pytest.param(consumers, marks=pytest.mark.long)])
@pytest.mark.sampled
def test_data_needs_no_second_copy(fill, size_mb):
    """The node is filled without a limit, and then gets one that leaves far less than the data again."""
    cluster = nodes.Cluster(build.SERVER, 1)
    with cluster as (node,):
        client = Connection(node)
        limit = data_bytes(node) + (size_mb * 9 // 8 + 12) * MB
        first_write = int(client.info("raft_commit_index")) + 1
        fill(client, size_mb * MB)
        expect(client.ask("SAVE"), "+OK", "the first save")
        node.kill()
        node.command = ["prlimit", f"--data={limit}", *node.command]
        node.start()
        cluster.wait_until_served()

        client = Connection(node)
        expect(client.ask("SAVE"), "+OK", "a save within the limit")
        expect(client.ask("RAFT VERIFY")[0], "index", "a digest")
        with Stream(node) as replica:
            if fill is not json_array:  # The replica would have to announce the module.
                replica.full_sync()
        node.kill()
        path = node.directory + ".rdb"
        export = ["prlimit", f"--data={limit}", build.SERVER, "--dir", node.directory, "--export", path]
        done = subprocess.run(export, capture_output=True, text=True, check=False)
        expect(done.returncode, 0, f"an export: {done.stderr}")
        os.remove(path)
        done = subprocess.run([*export, "--skip", str(first_write)], capture_output=True, text=True, check=False)
        check("the snapshot already includes" in done.stderr, f"a skip of a covered entry: {done.stderr}")
        check("crashed" not in node.log(), "it has not crashed")
