"""An import that does not fit in memory exits with the sizes and the remedy, and can be repeated."""
import pathlib
import re
import struct

import pytest

from harness import build, memory_limits, nodes
from harness.checks import check, expect
from harness.client_loads import MB
from harness.connection import request
from harness.waits import await_fact

pytestmark = [pytest.mark.full, pytest.mark.no_sanitizers]

LIMIT_MB = 96
LIMIT_NAMES = {"rlimit": "RLIMIT_DATA", "cgroup": "the machine or control group", "directive": "memory-limit"}


def dump(count, size):
    """Keys from 00000 on, with nearly `size` equal bytes. Three bytes of LZF repeat the last one 264 times."""
    repeats = (size - 64) // 264
    packed = b"\x00x" + b"\xe0\xff\x00" * repeats
    value = struct.pack(">BBIBI", 0xC3, 0x80, len(packed), 0x80, 1 + 264 * repeats) + packed
    return b"REDIS0010" + b"".join(b"\x00\x05%05d" % i + value for i in range(count)) + b"\xff" + bytes(8)


# The name, the contents and the number of keys. Each has 112 MB of data.
FILES = {
    "keys": lambda: ("dump.rdb", dump(112 * 128, 8192), 112 * 128),
    "string": lambda: ("dump.rdb", dump(1, 112 * MB), 1),
    "aof": lambda: ("appendonly.aof", request("SETRANGE", "a", 56 * MB - 99, "x") + request("COPY", "a", "b"), 2),
}


def start_import(kind, name, contents):
    """Returns the node, and its command without the limit."""
    prefix = [] if kind == "directive" else memory_limits.prefix(kind, LIMIT_MB)
    options = ["--appendonly", "yes"] if name.endswith(".aof") else []
    (node,) = nodes.Cluster(build.SERVER, 1, options, on_disk=kind == "cgroup").nodes
    pathlib.Path(node.directory).mkdir()
    pathlib.Path(node.directory, name).write_bytes(contents)
    unlimited = node.command
    node.command = [*prefix, *unlimited] if prefix else [*unlimited, "--memory-limit", f"{LIMIT_MB}mb"]
    node.start()
    await_fact(lambda: node.process.poll() is not None or node.has_logged_ready(), "the import ends")
    return node, unlimited


# Within the AOF's one large command, the server would race with a control group's OOM killer.
@pytest.mark.parametrize("kind, file", [pytest.param(kind, file, marks=[] if file == "keys" else pytest.mark.long)
                                        for kind in LIMIT_NAMES for file in FILES if (kind, file) != ("cgroup", "aof")])
def test_too_large(kind, file):
    name, contents, keys = FILES[file]()
    node, unlimited = start_import(kind, name, contents)
    expect(node.process.poll(), 1, "the exit status")
    message = (rf"{name} can't be imported: .* {LIMIT_MB} MB of memory \({LIMIT_NAMES[kind]}\), "
               rf".* of {len(contents) / MB:.1f} MB were read: raise that limit")
    check(re.search(message, node.log()), f"the message: {node.log()}")
    node.kill()
    node.command = unlimited
    node.start()
    nodes.wait_until_served([node])
    expect(node.do("DBSIZE"), keys, "the keys with more memory")


@pytest.mark.parametrize("kind, size_mb", [("rlimit", 60), ("cgroup", 74), ("directive", 74)])
def test_data_may_use_the_reserve(kind, size_mb):
    node, _ = start_import(kind, "dump.rdb", dump(size_mb * 128, 8192))
    check("Loading has used nearly all" in node.log(), "the data reach the reserve")
    nodes.wait_until_served([node])
    expect(node.do("DBSIZE"), size_mb * 128, "the keys")
