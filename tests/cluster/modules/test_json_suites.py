"""Runs JSONTestSuite's texts and the valid queries of the JSONPath Compliance Test Suite on one node.

The suites are not part of the repository. HAMOK_JSON_SUITES names their directory; the default is
../shared/types/public next to the checkout."""
import contextlib
import json
import os
import pathlib
import re
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from harness import build, corpus, nodes, references
from harness.checks import check
from harness.waits import PATIENCE_SECONDS

pytestmark = pytest.mark.no_sanitizers

DEFAULT_SUITES = build.ROOT.parent / "shared" / "types" / "public"

Case = dict[str, Any]

# Each class must explain at least one failure.
INTENDED_DIFFERENCES: dict[str, Callable[[Case], bool]] = {
    "absent operands are never equal, as in RedisJSON":
        lambda case: re.search("absent.*absent|special nothing|empty node list and", case["name"]) is not None,
    "a dot in a pattern matches a carriage return, as with =~": lambda case: "dot matcher" in case["name"],
    "a path with white space after $ is a legacy path, as in RedisJSON":
        lambda case: case["selector"][1:2].isspace(),
    "patterns have no Unicode categories": lambda case: "\\p{" in case["selector"].lower(),
}


@pytest.fixture
def suites() -> pathlib.Path:
    path = pathlib.Path(os.environ.get("HAMOK_JSON_SUITES", DEFAULT_SUITES))
    if not path.is_dir():
        pytest.skip(f"the public JSON suites are not in {path}: set HAMOK_JSON_SUITES")
    return path


@pytest.fixture
def client(suites: pathlib.Path) -> Iterator[corpus.Client]:
    with nodes.Cluster(build.SERVER, 1, references.MODULES.hamok_arguments) as (node,):
        with contextlib.closing(corpus.Client(node.address, 2, PATIENCE_SECONDS)) as client:
            yield client


def ask(client: corpus.Client, *words: bytes) -> tuple[bytes, Any]:
    reply: tuple[bytes, Any] = corpus.parse(client.ask(corpus.join_words(words)))[0]
    return reply


def test_texts(client: corpus.Client, suites: pathlib.Path) -> None:
    """An accepted text must come back as from RedisJSON."""
    for section in corpus.read(suites / "json-parsing.corpus"):
        for line in section.lines:
            reply = client.ask(line.command)
            check(corpus.equal(line.comparison, line.replies[2], reply), f"{line.command[:200]}: {reply[:200]!r}")


def query_failure(client: corpus.Client, case: Case) -> str | None:
    stored = ask(client, b"JSON.SET", b"k", b"$", json.dumps(case["document"]).encode())
    assert stored == (b"+", b"OK"), (case["name"], stored)
    kind, text = ask(client, b"JSON.GET", b"k", case["selector"].encode())
    allowed = case["results"] if "results" in case else [case["result"]]
    # As text, because Python takes true for 1.
    if kind == b"$" and json.dumps(json.loads(text)) in map(json.dumps, allowed):
        return None
    return f"{case['name']}: {case['selector']!r} gives {text[:200]!r}, not {json.dumps(allowed[0])[:200]}"


def test_queries(client: corpus.Client, suites: pathlib.Path) -> None:
    counts = dict.fromkeys(INTENDED_DIFFERENCES, 0)
    for case in json.loads((suites / "jsonpath-cts.json").read_text(encoding="utf-8"))["tests"]:
        if case.get("invalid_selector"):
            continue
        failure = query_failure(client, case)
        reason = next((name for name, covers in INTENDED_DIFFERENCES.items() if covers(case)), None)
        if failure is not None and reason is not None:
            counts[reason] += 1
        else:
            check(failure is None, failure)
    for name, count in counts.items():
        check(count > 0, f"no case differs because {name}")
