"""Tests of tests/tally: small programs that fail as planned, run by meson as the real ones are. Ends
with a line "N passed, N failed"."""
import contextlib
import importlib.machinery
import io
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

sys.dont_write_bytecode = True
TESTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..")
tally = importlib.machinery.SourceFileLoader("tally", os.path.join(TESTS, "tally")).load_module()

# A program whose n-th run ends as the n-th letter of its plan says: p passes, s skips, t times out, f
# fails, b does both, c times out and reports a crash; the last letter stands for all later runs. It
# keeps the arguments of each run.
PROGRAM = r"""#!/bin/sh
plan=$1 name=$2
shift 2
echo "$*" >>"${0%/*}/$name.runs"
count=$(wc -l <"${0%/*}/$name.runs")
letter=$(echo "$plan" | cut -c"$count")
letter=${letter:-${plan#"${plan%?}"}}
echo "run $count of $name"
[ "$letter" = p ] && exit
[ "$letter" = s ] && echo "*** SKIPPED, NOT TESTED: no npm ***" && exit 77
case $letter in [fb]) echo "FAILED acknowledged writes that redis-py loses" ;; esac
case $letter in [tbc]) echo "TIMED OUT: no leader" ;; esac
[ "$letter" = c ] && echo "1:signal-handler (1) Hamok crashed by signal 6 (SIGABRT): raised by this process"
echo "  again: --seed 7; files: none"
exit 1
"""

# The same in the place of a program of Criterion's: each argument NAME=PLAN is a test of the suite s.
# The report has its form, and quotation marks as they come.
CRITERION = f"#!{sys.executable}" + r"""
import os, subprocess, sys
wanted, report, tests = None, None, []
arguments = iter(sys.argv[1:])
for argument in arguments:
    if argument == "--filter":
        wanted = next(arguments)
    elif argument.startswith("--json="):
        report = argument[7:]
    else:
        tests.append(argument.split("="))
program = os.path.join(os.path.dirname(__file__), "program")
all_well, rows = True, []
for name, plan in tests:
    if wanted in (None, "s/" + name):
        done = subprocess.run([program, plan, name], stdout=subprocess.PIPE, text=True)
        print(done.stdout.replace("FAILED", "").replace("TIMED OUT", ""), end="")
        well = plan == "s" or done.returncode == 0
        all_well &= well
        messages = ['            "x.c:1: %s "no", }"' % line for line in reversed(done.stdout.splitlines())
                    if line.startswith(("FAILED", "TIMED OUT"))]
        status = 'FAILED",\n          "messages": [\n%s\n          ]' % ",\n".join(messages)
        status = 'PASSED"' if well else status
        status = 'SKIPPED"' if plan == "s" else status
        rows.append('        {\n          "name": "%s",\n          "assertions": 1,\n'
                    '          "status": %s\n        }' % (name, '"' + status))
with open(report, "w") as file:
    file.write('{\n  "passed": 1,\n  "test_suites": [\n    {\n      "name": "s",\n      "tests": [\n'
               + ",\n".join(rows) + "\n      ]\n    }\n  ]\n}\n")
sys.exit(not all_well)
"""

# What is run: suite, name, plan, or plans of a Criterion program's tests. What comes of it: passed
# and failed in the end, which are shaky, how often each was run.
CASES = {
    "all is well": (
        [("'unit'", "a0", "p"), ("'cluster'", "b0", "p"), ("'cluster'", "c0", {"d0": "p", "e0": "p"})],
        (4, 0), [], {"a0": 1, "b0": 1, "d0": 1, "e0": 1}),
    "skipped tests neither pass nor fail": (
        [("'cluster'", "whole", "s"), ("'unit'", "cases", {"runs": "p", "skips": "s"})],
        (1, 0), [], {"runs": 1}),
    "a whole program is shaky": (
        [("'unit'", "a1", "p"), ("'cluster'", "b1", "tpp"), ("['long', 'torture']", "c1", "tpp")],
        (3, 0), ["b1", "c1"], {"a1": 1, "b1": 3, "c1": 3}),
    "one test of a program is shaky, and alone is run again": (
        [("'cluster'", "a2", {"b2": "p", "c2": "tpp", "d2": "p"})],
        (3, 0), ["a2: s::c2"], {"b2": 1, "c2": 3, "d2": 1}),
    "it has to pass twice": (
        [("'cluster'", "a3", {"b3": "tpt", "c3": "tpp"}), ("'cluster'", "d3", "tt")],
        (1, 2), ["a3: s::c3"], {"b3": 3, "c3": 3, "d3": 2}),
    "what depends on no time is not run again": (
        [("'unit'", "a4", "tp"), ("'corpus'", "b4", "tp"), ("'simulator'", "c4", {"d4": "tp"})],
        (0, 3), [], {"a4": 1, "b4": 1, "d4": 1}),
    "a crash is a failure for ever": (
        [("'cluster'", "a5", "cp"), ("'cluster'", "b5", {"c5": "cp"}), ("'cluster'", "d5", "tcp")],
        (0, 3), [], {"a5": 1, "c5": 1, "d5": 2}),
    "an unmarked failure is never retried": (
        [("'cluster'", "a8", "fp"), ("'cluster'", "b8", {"c8": "fp"}), ("'package'", "d8", "fp")],
        (0, 3), [], {"a8": 1, "c8": 1, "d8": 1}),
    "nor is a timeout next to one": (
        [("'cluster'", "a9", "bp"), ("'cluster'", "b9", {"c9": "bp"}),
         ("'cluster'", "d9", {"e9": "tp", "f9": "fp"})],
        (0, 4), [], {"a9": 1, "c9": 1, "e9": 1, "f9": 1}),
    "a third one is one too many": (
        [("'cluster'", "a6", "tpp"), ("'cluster'", "b6", {"c6": "tpp", "d6": "tpp", "e6": "p"})],
        (3, 1), ["a6", "b6: s::c6", "b6: s::d6"], {"a6": 3, "c6": 3, "d6": 3, "e6": 1}),
    "where much fails it is not the machine": (
        [("'cluster'", "a7", {name + "7": "t" for name in "bcdefghi"})],
        (0, 8), [], {**{name + "7": 2 for name in "bcdefg"}, "h7": 1, "i7": 1}),
}


def write(path, text):
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    os.chmod(path, 0o755)


def run_tally(*arguments):
    """(exit status, what it says)"""
    said = io.StringIO()
    with contextlib.redirect_stdout(said):
        status = tally.main(list(arguments))
    return status, said.getvalue()


class Project:
    """A folder with such programs, and a meson project of them."""

    def __init__(self, root, tests):
        self.root, self.build = root, os.path.join(root, "build")
        write(os.path.join(root, "program"), PROGRAM)
        write(os.path.join(root, "criterion"), CRITERION)
        rows = ["project('planned')"]
        for suite, name, plan in tests:
            program, arguments = "program", [plan, name]
            if isinstance(plan, dict):
                program = TESTS + "/run-criterion"
                arguments = [root + "/criterion"] + ["=".join(row) for row in plan.items()]
            rows.append(f"test('{name}', find_program('{program}'), args: {arguments}, suite: {suite})")
        write(os.path.join(root, "meson.build"), "\n".join(rows) + "\n")
        subprocess.run(["meson", "setup", self.build, root], check=True, capture_output=True)

        subprocess.run(["meson", "test", "--no-rebuild"], cwd=self.build, check=False,
                       stdin=subprocess.DEVNULL, capture_output=True)
        self.log = os.path.join(self.build, "meson-logs", "testlog.json")
        with open(self.log, encoding="utf-8") as file:
            self.rows = file.readlines()

    def add_up(self, names, run):
        """As if only these had been run."""
        write(self.log, "".join(row for row in self.rows
                                if json.loads(row)["name"].split(" / ")[-1] in names))
        return run_tally("add", run, self.log)

    def runs(self, name):
        """The arguments of each run of a program."""
        with open(os.path.join(self.root, name + ".runs"), encoding="utf-8") as file:
            return file.read().splitlines()


class Tally(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = tempfile.TemporaryDirectory()
        cls.project = Project(cls.directory.name, [test for tests, *_ in CASES.values()
                                                   for test in tests])

    @classmethod
    def tearDownClass(cls):
        cls.directory.cleanup()

    def run_case(self, what):
        tests, counts, shaky, runs = CASES[what]
        with tempfile.TemporaryDirectory() as run:
            for _, name, _ in tests:  # steps of one run: their counts add up
                self.assertEqual(self.project.add_up([name], run), (0, ""))
            status, said = run_tally("end", run)
        self.assertEqual(said.splitlines()[-1], "%d passed, %d failed" % counts)
        self.assertEqual(status, 1 if counts[1] else 0)
        self.assertEqual(sorted(re.findall(r"^flaky: (.*) failed, and", said, re.M)), shaky)
        self.assertEqual({name: len(self.project.runs(name)) for name in runs}, runs)
        for name in shaky:
            self.assertIn(f"run 1 of {name.split(':')[-1]}\n", said)  # its log

    def test_planned_failures(self):
        for what in CASES:
            with self.subTest(what):
                self.run_case(what)
        self.assertEqual(self.project.runs("b1"), ["", "--seed 7", "--seed 7"])

    def test_skipped_and_slow_tests_are_named(self):
        with tempfile.TemporaryDirectory() as run:
            self.project.add_up(["whole", "cases"], run)
            with mock.patch.object(tally, "SLOWEST_SHOWN", 1):
                said = run_tally("end", run)[1]
        self.assertRegex(said, r"Slowest tests:\n +[0-9.]+ s  (whole|cases) \(build, testlog\)\n\n2 skipped:\n")
        self.assertIn("  whole: no npm (build, testlog)\n", said)
        self.assertIn("  cases: s::skips (build, testlog)\n", said)

    def test_a_run_without_tests_fails(self):
        with tempfile.TemporaryDirectory() as root:
            self.assertEqual(run_tally("add", root, root + "/none/testlog.json"), (0, ""))
            self.assertEqual(run_tally("end", root), (1, "\n0 passed, 1 failed\n"))

    def test_one_that_hangs_ends_with_all_that_it_started(self):
        with tempfile.TemporaryDirectory() as root:
            path = os.path.join(root, "pid")
            command = ["sh", "-c", f"sleep 600 & echo $! >{path}; wait"]
            with mock.patch.object(tally, "SECONDS_MAX", 10):
                self.assertFalse(tally.passes(command, {"env": dict(os.environ)}, root))
            with open(path, encoding="utf-8") as file:
                status = f"/proc/{file.read().strip()}/stat"
            if os.path.exists(status):  # not reaped yet
                with open(status, encoding="utf-8") as file:
                    self.assertIn(") Z ", file.read())

    def test_a_test_that_meson_has_killed_is_not_retried(self):
        self.assertFalse(tally.load_may_explain({"result": "TIMEOUT", "stdout": "TIMED OUT: no leader\n"}))

    def test_the_python_harness_marks_only_its_own_timeouts(self):
        cases = {
            "nodes.leader([])": True,
            "sentinels.wait_until(lambda: False, 'progress', [])": True,
            "nodes.leader([exited])": False,
            "sentinels.wait_until(lambda: False, 'an acknowledged write')": False,
            "talking.await_fact(lambda: False, 'an acknowledged write'); sys.exit(talking.finish())": False,
            "talking.check(False, 'a lost write'); nodes.leader([])": False,
            "try: assert False\nfinally: nodes.leader([])": False,
            "thread = threading.Thread(target=lambda: 1 / 0); thread.start(); thread.join(); nodes.leader([])": False,
        }
        prelude = ("import subprocess, sys, threading, types, nodes, sentinels, talking\n"
                   "nodes.PATIENCE_SECONDS = 0\n"
                   "exited = types.SimpleNamespace(process=subprocess.Popen(['true']))\n"
                   "exited.process.wait()\n")
        for code, may_retry in cases.items():
            with self.subTest(code):
                done = subprocess.run([sys.executable, "-B", "-c", prelude + code], cwd=TESTS + "/cluster",
                                      capture_output=True, text=True, check=False)
                self.assertEqual(done.returncode, 1)
                test = {"result": "FAIL", "stdout": done.stdout, "stderr": done.stderr}
                self.assertEqual(tally.load_may_explain(test), may_retry, test)

    def test_the_servers_last_words_are_shown_and_judged(self):
        with tempfile.TemporaryDirectory() as root:
            test = {"name": "a", "result": "FAIL", "command": ["a"],
                    "stdout": f"TIMED OUT a::b: after 30000 ms: x (logs: {root})\n"}
            write(os.path.join(root, "node1.log"), "Ready\n")
            self.assertTrue(tally.load_may_explain(test))
            self.assertIn(f"{root}/node1.log:\nReady\n", tally.last_words(test))
            write(os.path.join(root, "node2.log"), "crashed by signal 11 (SIGSEGV): address 0x1\n")
            self.assertFalse(tally.load_may_explain(test))


if __name__ == "__main__":
    result = unittest.TextTestRunner(verbosity=2).run(
        unittest.defaultTestLoader.loadTestsFromModule(sys.modules["__main__"]))
    failed = min(len(result.failures) + len(result.errors), result.testsRun)  # sub-tests, too
    print(f"{result.testsRun - failed} passed, {failed} failed")
    sys.exit(1 if failed else 0)
