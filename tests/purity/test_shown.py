"""Each field of Redis's INFO is shown by ours, or named in docs/reference/info.md."""
import os
import re

import pytest

from harness.build import ROOT
from harness.checks import check
from purity.tools import expect_none

pytestmark = pytest.mark.no_sanitizers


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


def test_each_field_of_redis_is_shown_or_documented():
    check(redis_fields(read("tests", "corpus", "server.corpus")), "the pattern matches no field")
    expect_none(f"Redis's INFO has {name}; it is neither shown nor named in docs/reference/info.md"
                for name in unexplained_fields(read("src/server/monitor/info_fields.c")))
