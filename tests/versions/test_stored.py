"""What the released versions stored opens: on a copy of each recorded directory this build finds
the recorded state, as clients see it, goes on writing, and has all of it after a restart from its
log, and from a snapshot of its own. An export of the directory has the same keys, and a recovery
from it the same state."""
import itertools
import os
import re
import shutil
import signal
import subprocess

import pytest

from harness import build
from harness.checks import check
from versions import released, stored
from versions.stored import compare

pytestmark = [pytest.mark.full, pytest.mark.heavy, pytest.mark.starts_first]

# Behind what was stored: each command with its reply. What was there stays as it was.
GOES_ON = (
    (("SELECT", 9), b"OK"),
    (("SET", "new", "text"), b"OK"),
    (("RPUSH", "new:list", *range(1000)), 1000),
    (("SADD", "new:set", 1, 2, "three"), 3),
    (("HSET", "new:hash", "field", "value"), 1),
    (("ZADD", "new:zset", 1.5, "member"), 1),
    (("SELECT", 0), b"OK"),
    (("COPY", "hash", "new:copy", "DB", 9), 1),
    (("APPEND", "renamed", ""), 45),
    (("INCR", "counter"), 43),
    (("DECR", "counter"), 42),
    (("RPUSH", "list:nodes", "one more"), 301),
    (("RPOP", "list:nodes"), b"one more"),
    (("SADD", "set:many integers", 10**6), 1),
    (("SREM", "set:many integers", 10**6), 1),
    (("HINCRBY", "hash", "number", 2), 7),
    (("HINCRBY", "hash", "number", -2), 5),
    (("ZADD", "zset:many", "CH", 3, "member:7"), 1),
    (("ZADD", "zset:many", "CH", 0, "member:7"), 1),
    (("PTTL", "until:none"), -1),
    (("EXISTS", "until:past", "until:soon"), 0),
)
SINCE_LEVEL_4 = (
    (("EVALSHA", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", 0), 1),
    (("FCALL", "count", 1, "stream"), 4),
    (("XPENDING", "stream", "group"), [2, b"2-2", b"5-5", [[b"one", b"1"], [b"two", b"1"]]]),
    (("GETBIT", "bits", 70), 1),
    (("PFCOUNT", "log:sparse"), 3),
    (("GEODIST", "places", "Berlin", "Rome", "km"), b"1180.9339"),
    (("SELECT", 9), b"OK"),
    (("COPY", "new:list", "new:waited for"), 1),
    (("BLPOP", "new:waited for", 0), [b"new:waited for", b"0"]),
    (("XADD", "new:stream", "1-1", "field", "value"), b"1-1"),
    (("SELECT", 0), b"OK"),
)
SINCE_LEVEL_17 = (
    (("JSON.ARRAPPEND", "json:large", "$.rows", 1), [352]),
    (("JSON.ARRPOP", "json:large", "$.rows"), [b"1"]),
    (("BF.MEXISTS", "bloom:grown", 0, 99), [1, 1]),
    (("CF.EXISTS", "cuckoo:grown", 99), 1),
)
SINCE_LEVEL_18 = (
    (("HSET", "offer:new", "name", "sandals", "price", 3), 2),
    (("FT.SEARCH", "shop", "sandal", "NOCONTENT"), [1, b"offer:new"]),
    (("DEL", "offer:new"), 1),
    (("ACL", "DRYRUN", stored.SEARCHER, "FT.SEARCH", "shop", "*"), b"OK"),
    (("ACL", "DRYRUN", "reporter", "FT.AGGREGATE", "shop", "*"), b"OK"),
    (("ACL", "DRYRUN", "reporter", "FT.CURSOR", "READ", "shop", 1), b"OK"),
)
STEPS = {3: GOES_ON, 4: SINCE_LEVEL_4, 17: SINCE_LEVEL_17, 18: SINCE_LEVEL_18}
# The users of level 18 whose rules deny these commands, which come with level 19.
DENIED_USERS = (stored.SEARCHER, "no-reports")
DENIED_COMMANDS = (("FT.AGGREGATE", "shop", "*"), ("FT.CURSOR", "READ", "shop", 1))
# What users of levels 18 to 21 could run through categories that these commands no longer have.
KEPT_RIGHTS = (("idle", "FT._LIST"), ("worker", "FT.CREATE", "new", "PREFIX", 1, "job:", "SCHEMA", "t", "TAG"))


def go_on(name, node):
    level = stored.level_of(name)
    for words, reply in (step for since, steps in STEPS.items() if since <= level for step in steps):
        got = node.do(*words)
        check(got == reply, f"{name}: {words} answers {got}, not {reply}")
    for user, *words in KEPT_RIGHTS if 18 <= level < 22 else ():
        if user.encode() in node.do("ACL", "USERS"):
            check(node.do("ACL", "DRYRUN", user, *words) == b"OK", f"{name}: {user} may still run {words[0]}")


def check_denials(name, node):
    for user, words in itertools.product(DENIED_USERS, DENIED_COMMANDS):
        verdict = node.do("ACL", "DRYRUN", user, *words)
        check(b"no permissions" in verdict, f"{name}: {words} by {user}: {verdict}")


def restart(name, copy, how):
    level = stored.level_of(name)
    before = stored.picture(copy.nodes[0], level)
    for node in copy.nodes:
        status = node.end(how)
        check(status == (0 if how == signal.SIGTERM else -how),
              f"{name}: ended with {status}")
    copy.start()
    for node in copy.data_nodes:
        compare(f"{name}: {node.directory} after {how.name}", before, stored.picture(node, level))
        if level >= 18:
            check_denials(name, node)


def export(name, copy, expected):
    """An export of the first directory has the recorded keys and indexes. Encodings may differ."""
    def keys(picture):
        return {what: re.sub(r" \w+", " any", value, count=1) if what.startswith("key ") else value
                for what, value in picture.items() if what.startswith(("key ", "search "))}
    node = stored.Node(build.SERVER, stored.nodes.free_port([]), copy.root + "/exported")
    os.mkdir(node.directory)
    result = subprocess.run([build.SERVER, "--dir", copy.nodes[0].directory, "--export",
                             node.directory + "/dump.rdb"], capture_output=True, check=False)
    check(result.returncode == 0, f"{name}: export: {result.stderr}")
    try:
        node.start()
        node.await_serving()
        compare(f"{name}: exported", keys(expected), keys(stored.picture(node, stored.level_of(name))))
    finally:
        node.kill()


def recover(name, copy, expected):
    node = stored.Node(build.SERVER, stored.nodes.free_port([]), copy.root + "/recovered")
    shutil.copytree(copy.nodes[-1].directory, node.directory)
    command = [build.SERVER, "--dir", node.directory, "--recover"]
    inspection = subprocess.run(command, capture_output=True, text=True, check=False)
    result = subprocess.run([*command, *inspection.stderr.split()[-2:]], capture_output=True, check=False)
    check(result.returncode == 0, f"{name}: recovery: {inspection.stderr}, {result.stderr}")
    try:
        node.start()
        node.await_serving()
        compare(f"{name}: recovered", expected, stored.picture(node, stored.level_of(name)))
    finally:
        node.kill()


def open_and_use(name):
    _, expected = stored.read_state(name)
    level = stored.level_of(name)
    with stored.Copy(name, build.SERVER) as copy:
        export(name, copy, expected)
        if os.path.basename(name) in ("cluster", "killed", "witness"):
            recover(name, copy, expected)
        copy.start()
        for node in copy.data_nodes:
            compare(f"{name}: {node.directory}", expected, stored.picture(node, level))
        go_on(name, copy.data_nodes[-1])
        restart(name, copy, signal.SIGTERM)
        for node in copy.nodes:
            check(node.do("RAFT", "SNAPSHOT") > 0, f"{name}: a snapshot")
        restart(name, copy, signal.SIGKILL)
        seen = {what: value for what, value in stored.picture(copy.nodes[0], level).items()
                if not what.startswith("key 9 ")}
        compare(f"{name}: what was stored, at the end", expected, seen)
        for node in copy.nodes:
            log = node.log().lower()
            check(not any(word in log for word in ("damaged", "corrupt", "storage fault")),
                  f"{name}: nothing is damaged:\n{node.log()}")


def releases(*in_ci):
    long = [pytest.mark.long, pytest.mark.no_sanitizers]
    return [pytest.param(name, marks=pytest.mark.full if name in in_ci else long) for name in released.NAMES]


@pytest.mark.xdist_group("stored")  # The recorded clusters share their addresses.
@pytest.mark.parametrize("release", releases(released.NAMES[0], released.NAMES[-1]))
def test_stored(release):
    for name in stored.names_of(release):
        open_and_use(name)
