"""This build has the interface of the last release, except for additions and for the changes in the changelog."""
import pytest

from harness import build, checks, nodes
from harness.checks import check, expect
from versions import interface, released

CHANGELOG = build.ROOT / "docs/CHANGELOG.md"
ABSENT = "absent"


def holds(what, was, now):
    if now == ABSENT:
        return False
    return set(was.split()) <= set(now.split()) if interface.grows(what) else was == now


def unannounced_differences(facts, found, changes, changelog):
    """`facts` and `found` map each fact to its old and new value. `changes` has the rows of interface.changes."""
    newest_section = " ".join(changelog.split("\n## ")[1].split())
    differing = {what: now for what, was in facts.items() if not holds(what, was, now := found.get(what, ABSENT))}
    accepted = {what: value for what, value, _ in changes}
    return [*(f"{what}: was {facts[what]!r} and is {now!r}, which interface.changes does not list"
              for what, now in differing.items() if accepted.get(what) != now),
            *(f"{what}: has not changed, so delete its row" for what in accepted if what not in differing),
            *(f"{what}: the changelog lacks the words {words!r}"
              for what, _, words in changes if not words.strip() or words not in newest_section)]


@pytest.mark.smoke
def test_starts_with(directory):
    """A file with every directive of the last release, at its default."""
    path = directory / "all.conf"
    with open(path, "w", encoding="utf-8") as file:
        for what, value in interface.read(interface.FACTS):
            kind, name, *_ = what.split(" ")
            if kind == "directive":
                quoted = f'"{value}"' if value == "" or "{" in value else value
                file.write(f"{name} {quoted}\n")
    with nodes.Cluster(build.SERVER, 1, ["--include", str(path)]) as (node,):
        check(node.process.poll() is None, "a file with every directive starts")


def test_facts():
    facts = dict(interface.read(interface.FACTS))
    differences = unannounced_differences(facts, interface.facts(build.SERVER), interface.read(interface.CHANGES),
                                          CHANGELOG.read_text())
    checks.count(checks=len(facts))
    check(not differences, "\n".join(differences))


def test_facts_are_of_the_last_release():
    with open(interface.FACTS, encoding="utf-8") as file:
        check(released.NAMES[-1] in file.readline(), "run tests/versions/record-interface")


@pytest.mark.parametrize("found, row, problem", [
    ({"directive hz": "10", "directive new": "1"}, None, None),
    ({"directive hz": "20"}, ("20", "The default of `hz` is 20"), None),
    ({}, (ABSENT, "`hz` is removed"), None),
    ({"directive hz": "20"}, None, "does not list"),
    ({}, None, "does not list"),
    ({"directive hz": "30"}, ("20", "The default of `hz` is 20"), "does not list"),
    ({"directive hz": "20"}, ("20", "`hz` has doubled"), "the changelog lacks"),
    ({"directive hz": "20"}, ("20", ""), "the changelog lacks"),
    ({"directive hz": "20"}, ("20", "An earlier entry"), "the changelog lacks"),
    ({"directive hz": "10"}, ("10", "The default of `hz` is 20"), "has not changed"),
])
def test_a_difference_needs_an_entry(found, row, problem):
    changelog = "# Log\n\n## 2\n\n* The default of\n  `hz` is 20.\n* `hz` is removed.\n\n## 1\n\n* An earlier entry.\n"
    changes = [("directive hz", *row)] if row else []
    problems = unannounced_differences({"directive hz": "10"}, found, changes, changelog)
    expect([problem in each for each in problems], [True] if problem else [], problems)
