"""Many different scripts do not displace the keys of a cache. Not for sanitizers, which distort the
memory that maxmemory counts."""
import hashlib

import pytest

from harness import build, nodes
from harness.checks import check, expect
from harness.connection import Connection
from harness.waits import await_fact

pytestmark = pytest.mark.no_sanitizers

KEYS = 2000  # of 10 KB


def pipeline(client, commands):
    for start in range(0, len(commands), 500):
        part = commands[start:start + 500]
        for command in part:
            client.send(*command)
        errors = [reply for reply in (client.read() for _ in part) if str(reply).startswith("-")]
        if errors:
            check(False, errors[0])


def known(client, *texts):
    return client.do("SCRIPT", "EXISTS", *(hashlib.sha1(text.encode()).hexdigest() for text in texts))


def expect_keys(client, when):
    expect(client.ask("SET key:0 1"), "+OK", f"a write {when}")
    expect(client.ask("DBSIZE"), KEYS, f"keys {when}")


def restart(node):
    node.kill()
    node.start()
    await_fact(lambda: node.ask("DBSIZE").startswith(b":"), "the node serves again")
    return Connection(node)


@pytest.mark.smoke
@pytest.mark.parametrize("texts", [5000, pytest.param(30000, marks=pytest.mark.long)])
def test_keys_stay(texts):
    with nodes.Cluster(build.SERVER, 1, ["--maxmemory", "50mb", "--maxmemory-policy", "allkeys-lru"]) as (node,):
        client = Connection(node)
        pipeline(client, [("SET", f"key:{number}", "v" * 10000) for number in range(KEYS)])
        client.do("SCRIPT", "LOAD", "return 'loaded'")
        client.do("EVAL", "return 'loaded later'", 0)
        client.do("SCRIPT", "LOAD", "return 'loaded later'")
        pipeline(client, [("EVAL", "return 'in use'" if number % 400 == 0 else f"return {number}", 0)
                          for number in range(texts)])
        for when in (f"after {texts} texts", "after a restart"):
            expect_keys(client, when)
            expect(client.info("number_of_cached_scripts"), "502", f"scripts {when}")
            check(int(client.info("used_memory_scripts")) < 4 << 20, "evicted scripts leave no image")
            expect(known(client, "return 'loaded'", "return 'loaded later'", "return 'in use'",
                         f"return {texts - 1}", "return 1"), [1, 1, 1, 1, 0], f"which scripts stay {when}")
            client = restart(node)

        # These texts stay. They take 5 MB, and their images more than maxmemory.
        body = "local function f() end " * 100
        pipeline(client, [("SCRIPT", "LOAD", f"{body} return {number}") for number in range(2000)])
        expect_keys(client, "after SCRIPT LOAD")
        expect(client.do("EVAL", f"{body} return 0", 0), 0, "a dropped image is compiled again")
        client = restart(node)
        expect_keys(client, "after the replay of SCRIPT LOAD")
        client.ask("SCRIPT FLUSH")
        expect(client.info("used_memory_scripts"), "0", "SCRIPT FLUSH frees texts and images")
