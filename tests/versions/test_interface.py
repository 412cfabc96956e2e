"""What was written against the released version works: each fact of interface.facts holds for this
build too, or stands in interface.changes with its reason."""
import pytest

from harness import build, checks, nodes
from harness.checks import check
from versions import interface


def holds(what, was, now):
    if now is None:
        return False
    return set(was.split()) <= set(now.split()) if interface.grows(what) else was == now


@pytest.mark.smoke
def test_starts_with(directory):
    """A file that says every directive of then, at its default."""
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
    changes = {what: value for what, value, _ in interface.read(interface.CHANGES)}
    facts = interface.read(interface.FACTS)
    found = interface.facts(build.SERVER)
    differences = []
    for what, was in facts:
        now = found.get(what)
        if not (holds(what, was, now) or (what in changes and holds(what, changes[what], now))):
            differences.append(f"{what}\n    was {was}\n    is  {now}")
    checks.count(checks=len(facts))
    check(not differences, "\n".join(differences))
