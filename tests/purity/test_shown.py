"""What INFO and CLIENT LIST show has a test that moves it: each field's name stands, quoted, in a
test; a field whose value never changes says why in its row (src/server/monitor/info_fields.c),
which the compiler sees to. This looks for names only; whether the test moves the field is for its
reader to judge.
What Redis's INFO shows and ours does not is named in docs/reference/info.md.
"""
import os
import re

import pytest

from harness.build import ROOT, TESTS
from harness.checks import check
from purity.tools import expect_none

pytestmark = pytest.mark.no_sanitizers

SEARCHED = ("*/*.c", "unit/*/*.c", "cluster/*/*.c", "cluster/*/test_*.py")
MATCH_REACH = 40  # The most characters by which a match extends beyond its word.


def read(*path):
    with open(os.path.join(ROOT, *path), encoding="utf-8") as file:
        return file.read()


def join_literals(code):
    """C's adjacent string literals as one."""
    return re.sub(r'"\s*\n\s*"', "", code)


def info_fields(code):
    """Names of rows with a function, and of the lines that functions print themselves."""
    code = join_literals(code)
    rows = re.findall(r'\b(?:NUMBER|TEXT)\("([a-z0-9_]+)"', code)
    lines = re.findall(r'(?:"|\\r\\n)([a-z_]+)(?=(?:%u|%s)?:(?:%|[a-z0-9]))', code)
    return sorted(set(rows + lines))


def statistics(code):
    """The replica's own, shown as raft_<name>: tests of replicas and the simulator move them."""
    listed = code[code.index("#define REPLICA_STATISTICS"):]
    return re.findall(r"^ +X\((\w+)\)", listed[:listed.index("struct")], re.MULTILINE)


def redis_fields(corpus):
    """What Redis 7.0.15 shows, as it was recorded; not what depends on the commands that ran."""
    recorded = next(line for line in corpus.split("\n") if line.startswith("INFO EVERYTHING\t"))
    names = re.findall(r"(?<=\\n)([a-z][a-z0-9_]*):", recorded)
    return sorted({name for name in names
                   if not re.match(r"(cmdstat|errorstat|latency_percentiles)_|db\d", name)})


def is_left_out(name, document):
    """Named by the page that lists what is not shown; … stands for any end of a name."""
    listed = re.findall(r"`([a-z0-9_]+)(…?)`", document)
    return any(name == left or end and name.startswith(left) for left, end in listed)


def unexplained_fields(info):
    rows = re.findall(r'\b(?:NUMBER|TEXT|CONSTANT|SLOW_NUMBER)\("([a-z0-9_]+)"', join_literals(info))
    shown = set(rows + info_fields(info))
    document = read("docs", "reference", "info.md").split("### Omitted fields")[1]
    return [name for name in redis_fields(read("tests", "corpus", "server.corpus"))
            if name not in shown and not is_left_out(name, document)]


def client_fields(code):
    body = code[code.index("void client_describe("):]
    return re.findall(r'[" ]([a-z-]+)=(?=[%0-9a-z-])', join_literals(body[:body.index("\n}\n")]))


def client_flags(code):
    body = code[code.index("void client_append_flags("):]
    return re.findall(r"'([A-Za-z])'", body[:body.index("\n}\n")])


def is_named(tests, word, pattern):
    """Tries the pattern only around each occurrence of the word, because a search of the whole text is slow."""
    search, at = re.compile(pattern).search, tests.find(word)
    while at >= 0:
        match = search(tests, max(at - MATCH_REACH, 0), at + len(word) + 2 * MATCH_REACH)
        if match and match.start() <= at:
            return True
        at = tests.find(word, at + 1)
    return False


def test_each_field_is_named_in_a_test():
    tests = "".join(join_literals(read(path)) for pattern in SEARCHED for path in sorted(TESTS.glob(pattern)))
    info, client = read("src/server/monitor/info_fields.c"), read("src/server/client/client.c")
    wanted = [(f"INFO's {name}", name, rf'"{name}[":%0-9A-Z]|{name}:') for name in info_fields(info)]
    wanted += [(f"INFO's raft_{name}", name, rf"\b(raft_)?{name}\b")
               for name in statistics(read("src/replica/state/replica.h"))]
    wanted += [(f"CLIENT LIST's {name}=", f"{name}=", rf"[\" ]{name}=") for name in client_fields(client)]
    wanted += [(f"CLIENT LIST's flag {flag}", "flags=", rf"flags=[A-Za-z]*{flag}")
               for flag in client_flags(client)]
    check(len(wanted) >= 100, "the patterns match too few fields")
    expect_none(f"no test names {what}" for what, word, pattern in wanted if not is_named(tests, word, pattern))


def test_each_field_of_redis_is_shown_or_documented():
    check(redis_fields(read("tests", "corpus", "server.corpus")), "the pattern matches no field")
    expect_none(f"Redis's INFO has {name}; it is neither shown nor named in docs/reference/info.md"
                for name in unexplained_fields(read("src/server/monitor/info_fields.c")))
