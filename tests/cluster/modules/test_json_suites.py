"""Runs JSONTestSuite's texts and the valid queries of the JSONPath Compliance Test Suite on one node.

usage: tests/cluster/modules/test_json_suites.py SERVER
environment: HAMOK_JSON_SUITES, the directory with the suites; the default is ../shared/types/public
             next to the checkout

The suites are not part of the repository. Ends with "N passed, N failed", or exits with 77 (skipped)
if the directory is missing."""
import json
import os
import pathlib
import re
import sys
from collections.abc import Callable
from typing import Any

import cases
from harness import corpus, nodes, references
from harness.checks import check

DEFAULT_SUITES = pathlib.Path(__file__).resolve().parents[3] / "shared" / "types" / "public"
SKIPPED = 77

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


def ask(client: corpus.Client, *words: bytes) -> tuple[bytes, Any]:
    reply: tuple[bytes, Any] = corpus.parse(client.ask(corpus.join_words(words)))[0]
    return reply


def texts(client: corpus.Client, suites: pathlib.Path) -> None:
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


def queries(client: corpus.Client, suites: pathlib.Path) -> None:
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
        print(f"{count} intended differences: {name}")
        check(count > 0, f"no case differs because {name}")


def main(arguments: list[str]) -> int:
    if len(arguments) != 1:
        sys.exit(__doc__)
    suites = pathlib.Path(os.environ.get("HAMOK_JSON_SUITES", DEFAULT_SUITES))
    if not suites.is_dir():
        print(f"*** SKIPPED, NOT TESTED: the public JSON suites are not in {suites} ***")
        return SKIPPED
    with nodes.Cluster(arguments[0], 1, references.MODULES.hamok_arguments) as cluster:
        client = corpus.Client(cluster[0].address, 2)
        status = cases.run([texts, queries], client, suites)
        client.close()
    return status


if __name__ == "__main__":
    sys.exit(main(cases.ARGUMENTS))
