"""scripts/mutate: the guards that it finds, its verdicts, and its runs on the Raft core and the journal."""
import re
import subprocess

import pytest

from harness import build, seeds
from harness.checks import check, expect
from mutation import guards, reasons
from purity import tools

pytestmark = pytest.mark.no_sanitizers

mutate = tools.load_script("mutate")

SECONDS = 240  # for each folder; a slower machine tests a random part

BODIES = {
    "return a && b || c;": ["a", "a && b", "b", "c"],
    "bool x = f(a, b) && !(c || d[i]);": ["f(a, b)", "!(c || d[i])", "c", "d[i]"],
    "if (a >= 1)\n    return;": ["if (a >= 1)"],
    "x |= p ? a && b : c;": ["a", "b"],
    'f("a && b"); /* if (c || d) */': [],
    "CHECK(a && b); if (c) CHECK(d);": [],
    "if (INJECTED(p, BUG) && a) return;": [],
    "return a && !INJECTED(p, BUG);": ["a"],
    "bool x = a || b; if (x && INJECTED(p, BUG)) return;": [],
    "if (a) f(); if (a) g();": ["a", "if (a)", "a #2", "if (a) #2"],
}


@pytest.mark.parametrize("body", BODIES, ids=range(len(BODIES)))
def test_finds_guards(body):
    found = guards.find("f.c", f"#define M(a) ((a) && 1)\nstatic bool f(int a) {{ {body} }}")
    expect([guard.name for guard in found], [f"f: {text}" for text in BODIES[body]], body)


def test_wraps_nested_guards():
    source = "void f(void) { if (a && b) g(); }"
    expect(guards.wrap(source, dict(enumerate(guards.find("f.c", source)))),
           "void f(void) { if (guard_value(1, 0, guard_value(0, 1, a) && guard_value(2, 1, b))) g(); }", "the copy")


@pytest.mark.parametrize("text", ["rare: why\n    f: a", "speed: \n    f: a", "    f: a", "redundant: why\n    f: a",
                                  "speed: why\n    f: a\n        with f: b", "speed: why\n    f: a\n    f: a"],
                         ids=["kind", "no explanation", "no reason", "no other", "needless other", "twice"])
def test_refuses_malformed_reasons(text):
    check(pytest.raises(ValueError, reasons.parse, text).value.args, "it names the line")


# Of guard a: whether it acts, the removals with which the only case fails, its reason, and the start of the fault.
VERDICTS = {
    "noticed": (True, ["a"], None, None),
    "survivor": (True, [], None, "survives"),
    "stale": (True, ["a"], "speed", "stale"),
    "speed": (True, [], "speed", None),
    "untested speed": (False, [], "speed", "wrong"),
    "invariant": (False, [], "invariant", None),
    "broken invariant": (True, [], "invariant", "wrong"),
    "redundant": (True, ["ab"], "redundant", None),
    "both untested": (True, [], "redundant", "wrong"),
    "unrelated other": (True, ["ab", "b"], "redundant", "wrong"),
}


@pytest.mark.parametrize("name", VERDICTS)
def test_verdicts(name):
    acts, failing, kind, expected = VERDICTS[name]
    tests = mutate.Tests(None, [mutate.Case("case", 1, frozenset({0, 1} if acts else {1}))], {"a": 0, "b": 1})
    tests.first_failure = lambda removed, cases: cases[0] if cases and "".join(removed) in failing else None
    fault = mutate.fault_of(tests, "a", tests.first_failure(["a"], tests.cases), kind and reasons.Reason(kind, ["b"]))
    expect(fault and fault.split()[0], expected, name)


@pytest.mark.parametrize("folder", mutate.SUBJECTS)
def test_reasons_name_existing_guards(folder):
    names = {guard.name for path in mutate.paths(mutate.SUBJECTS[folder].mutated)
             for guard in guards.find(path, (build.ROOT / path).read_text())}
    explained = reasons.parse((build.TESTS / "mutation" / f"{folder.replace('/', '-')}.reasons").read_text())
    tools.expect_none(reasons.unknown_guards(explained, names))


def test_safety_rules_link_the_scenarios_that_cite_them():
    rules = re.split(r"^\*\*SAFETY \d+\.", (build.ROOT / "docs/internals/safety-rules.md").read_text(), flags=re.M)
    tools.expect_none(f"SAFETY {number} does not link {path.name}" for path in build.TESTS.glob("scenarios/*.scenario")
                      for number in re.findall(r"SAFETY (\d+)", re.match(r"(#.*\n)*", path.read_text())[0])
                      if f"/{path.name})" not in rules[int(number)])


@pytest.mark.long
@pytest.mark.parametrize("folder", mutate.SUBJECTS)
def test_every_removal_is_noticed_or_explained(folder):
    done = subprocess.run([build.ROOT / "scripts/mutate", folder, f"--seconds={SECONDS}", f"--seed={seeds.fresh()}"],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    check(done.returncode == 0, done.stdout)
