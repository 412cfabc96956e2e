#!/usr/bin/python3
"""Tests of tests/cluster/cases.py, and of what tests/tally makes of its output. Ends with "N passed, N failed"."""
import importlib.machinery
import os
import subprocess
import sys

sys.dont_write_bytecode = True
TESTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..")
sys.path.insert(0, os.path.join(TESTS, "cluster"))

import cases  # noqa: E402
from talking import check, expect  # noqa: E402

tally = importlib.machinery.SourceFileLoader("tally", os.path.join(TESTS, "tally")).load_module()

PROGRAM = """
import sys, cases, nodes
from talking import check
def passes(value): check(value == "x", "the argument")
def fails(_): check(False, "a check")
def raises(_): raise KeyError("k")
def times_out(_): raise nodes.HarnessTimeout("no leader")
def both(_):
    try: raise KeyError("k")
    finally: raise nodes.HarnessTimeout("no leader")
variant = cases.named("variant", lambda value, extra: check(value + extra == "xy", "both arguments"), "y")
sys.exit(cases.run([raises, fails, times_out, both, passes, variant], cases.ARGUMENTS[0],
                   at_once=int(cases.ARGUMENTS[1])))
"""


def outcome(*arguments, at_once=1):
    """As in meson's log."""
    done = subprocess.run([sys.executable, "-B", "-c", PROGRAM, "x", str(at_once), *arguments], text=True, check=False,
                          cwd=os.path.join(TESTS, "cluster"), capture_output=True)
    return {"name": "program", "command": ["program"], "result": "FAIL" if done.returncode else "OK",
            "stdout": done.stdout, "stderr": done.stderr}


def exception_ends_only_its_case(at_once):
    result = outcome(at_once=at_once)
    expect(tally.counts_of(result), (2, 4), "the counts")
    check("FAILED fails: a check" in result["stdout"], "a failed check names its case")
    check("again: --case raises --case fails --case times_out --case both\n" in result["stdout"], result["stdout"])


def case_runs_alone():
    expect(outcome("--case", "passes")["stdout"], "1 passed, 0 failed\n", "one case")
    expect(outcome("--list")["stdout"].split()[-2:], ["passes", "variant"], "the names")
    expect(outcome("--case", "typo")["result"], "FAIL", "an unknown name")


def only_timeouts_are_retried():
    result = outcome("--case", "times_out", "--case", "passes")
    check(tally.load_may_explain(result), "a timeout")
    expect(tally.parts_to_run_again(result), [("program", ["program", "--case", "times_out"])], "the retry")
    for other in "fails", "raises", "both":
        check(not tally.load_may_explain(outcome("--case", "times_out", "--case", other)), f"beside {other}")


sys.exit(cases.run([cases.named("in_turn", exception_ends_only_its_case, 1),
                    cases.named("side_by_side", exception_ends_only_its_case, 3),
                    case_runs_alone, only_timeouts_are_retried]))
