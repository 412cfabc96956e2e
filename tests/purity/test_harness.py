"""The harness's verdicts and tests/tally, on small cases that fail as planned and run in a pytest of their own."""
import contextlib
import io
import os
import re
import shutil
import subprocess
import sys
import unittest.mock

import pytest

from harness import build, criterion, selection, waits
from harness.checks import check, expect
from purity import tools

pytestmark = pytest.mark.no_sanitizers

tally = tools.load_script("../tests/tally")

PRELUDE = """
import concurrent.futures, os, pathlib, re, subprocess, threading, time, types
import pytest
from harness import nodes, process, scope, waits
from harness.checks import check

waits.PATIENCE_SECONDS = nodes.PATIENCE_SECONDS = 0

def exited():
    server = types.SimpleNamespace(process=subprocess.Popen(["true"]))
    server.process.wait()
    return server

def logs(text):
    server = process.Process(["echo", text], scope.directory() + "/server.log")
    server.start()
    server.process.wait()

def in_thread(function):
    thread = threading.Thread(target=function)
    thread.start()
    thread.join()

def sanitizer_reports():
    pathlib.Path(re.search("log_path='(.*)'", os.environ["ASAN_OPTIONS"])[1] + ".1").write_text("overflow")

@pytest.fixture
def fails_at_the_end():
    yield
    check(False, "a lost write")
"""
CRASH = "Hamok crashed by signal 6 (SIGABRT): raised by this process"
# The body of a case, its outcome, and a part of its report. "timed out" is a failure that may be retried.
VERDICTS = {
    "passes": ("check(True, 'a fact')", "passed", ""),
    "skips": ("pytest.skip('no npm')", "skipped", "no npm"),
    "election": ("nodes.leader([])", "timed out", "no leader"),
    "progress": ("waits.wait_until(lambda: False, 'progress', [])", "timed out", "progress"),
    "sound_log": ("logs('Ready'); nodes.leader([])", "timed out", ""),
    "exited_node": ("nodes.leader([exited()])", "failed", ""),
    "crashed_node": (f"logs({CRASH!r}); nodes.leader([])", "failed", ""),
    "unwatched_wait": ("waits.wait_until(lambda: False, 'an acknowledged write')", "failed", ""),
    "awaited_fact": ("waits.await_fact(lambda: False, 'an acknowledged write')", "failed", "an acknowledged write"),
    "timeout_after_failure": ("try: assert False\n    finally: nodes.leader([])", "failed", ""),
    "timeout_and_thread": ("in_thread(lambda: 1 / 0); nodes.leader([])", "failed", ""),
    "timeout_and_teardown": ("request.getfixturevalue('fails_at_the_end'); nodes.leader([])", "failed", ""),
    "thread": ("in_thread(lambda: 1 / 0)", "failed", "ZeroDivisionError"),
    "lost_check": ("concurrent.futures.ThreadPoolExecutor().submit(check, False, 'a lost write').exception()", "failed",
                   "a lost write"),
    "sanitizer": ("sanitizer_reports()", "failed", "overflow"),
    "hangs": ("threading.Event().wait()", "failed", "Timeout"),
}


def run_pytest(root, source):
    """Runs the source as a file of cases with our settings. The report is in `root`."""
    for name in ("pytest.ini", "conftest.py"):
        shutil.copy(build.TESTS / name, root)
    (root / "harness").symlink_to(build.TESTS / "harness")
    (root / "test_planned.py").write_text(PRELUDE + source)
    command = [sys.executable, "-m", "pytest", f"--junitxml={root}/step.1.xml", root / "test_planned.py"]
    return subprocess.run(command, cwd=build.DIRECTORY, env={**os.environ, "HAMOK_BUILD": "."}, capture_output=True,
                          text=True, check=False).stdout


@pytest.fixture(scope="module")
def verdicts(tmp_path_factory):
    root = tmp_path_factory.mktemp("verdicts")
    output = run_pytest(root, "".join(f"\n@pytest.mark.timeout({1 if name == 'hangs' else 0})\n"
                                      f"def test_{name}(request):\n    {body}\n"
                                      for name, (body, _, _) in VERDICTS.items()))
    return list(tally.read_report(root / "step.1.xml")), output


@pytest.mark.parametrize("name", VERDICTS)
def test_verdict(name, verdicts):
    _, outcome, text = VERDICTS[name]
    results = [each for each in verdicts[0] if each.case.endswith(f"test_{name}")]
    expect({"timed out" if each.number("timed_out") else each.outcome for each in results}, {outcome}, "the outcome")
    check(text in results[0].text, f"the report has '{text}': {results[0].text}")


def test_a_failure_shows_the_server_logs(verdicts):
    check(re.search(r"/server\.log -+\nReady\n", verdicts[1]), verdicts[1])


def test_a_case_ends_its_processes_and_directories(tmp_path):
    output = run_pytest(tmp_path, """
left = []

def test_leaves_them():
    server = process.Process(["sleep", "600"], scope.directory() + "/server.log")
    server.start()
    left.extend([server.process, os.path.dirname(server.log_path)])

def test_they_are_gone():
    assert left[0].poll() == -9 and not os.path.exists(left[1])
""")
    check(" 2 passed " in output, output)


def criterion_result(status, assertions=1, messages=(), exit_status=0):
    listed = ",\n".join(f'            "x.c:1: {message} "quoted", }}"' for message in messages)
    report = (f'      "name": "s",\n          "name": "t",\n          "assertions": {assertions},\n'
              f'          "status": "{status}"' + (f',\n          "messages": [\n{listed}\n          ]' if listed else ""))
    return criterion.Run(criterion.read_report(report), exit_status, "")


def criterion_skip(reason):
    report = ('      "name": "s",\n          "name": "t",\n          "assertions": 0,\n'
              f'          "status": "SKIPPED",\n          "messages": ["{reason}"]')
    return criterion.Run(criterion.read_report(report), 0, "")


def test_a_skipped_criterion_test_gives_its_reason():
    with pytest.raises(pytest.skip.Exception, match="^needs root$"):
        criterion.judge(criterion_skip("needs root"), "s/t")


@pytest.mark.parametrize("result, outcome", [
    pytest.param(criterion_skip("The test was skipped."), pytest.fail.Exception, id="not_matched"),
    pytest.param(criterion_result("PASSED", assertions=0), pytest.fail.Exception, id="no_assertion"),
    pytest.param(criterion_result("PASSED", exit_status=1), pytest.fail.Exception, id="exit_status"),
    pytest.param(criterion_result("ERRORED"), pytest.fail.Exception, id="crashed"),
    pytest.param(criterion.Run({}, 0, ""), pytest.fail.Exception, id="not_run"),
    pytest.param(criterion_result("FAILED", 1, ["a lost write"]), pytest.fail.Exception, id="failed"),
    pytest.param(criterion_result("FAILED", 1, ["TIMED OUT: no leader"]), waits.HarnessTimeout, id="timed_out"),
    pytest.param(criterion_result("FAILED", 1, ["TIMED OUT: no leader", "a lost write"]), pytest.fail.Exception,
                 id="timed_out_and_failed")])
def test_criterion_verdict(result, outcome):
    with pytest.raises(outcome):
        criterion.judge(result, "s/t")


def run_tally(root):
    with contextlib.redirect_stdout(io.StringIO()) as output:
        has_passed = tally.tally(root, root)
    return has_passed, output.getvalue()


def write_report(path, outcomes):
    """`outcomes` has a letter for each case: p passes, s skips, t times out, and f fails."""
    elements = {"p": "", "s": '<skipped message="no npm"/>', "t": "<failure>log</failure>", "f": "<failure/>"}
    path.write_text("<testsuite>" + "".join(
        f'<testcase time="2"><properties><property name="case" value="cluster/a/b.py::{name}"/>'
        f'<property name="timed_out" value="{int(letter == "t")}"/><property name="checks" value="10"/>'
        f'<property name="cpu" value="1"/></properties>{elements[letter]}</testcase>'
        for name, letter in outcomes.items()) + "</testsuite>")


# For each case, the outcomes of its runs in turn. Then the last line, and the outcomes that remain unused.
RETRIES = {
    "all_pass": ({"a": "p", "b": "p", "c": "s"}, "2 passed, 0 failed", ""),
    "flaky": ({"a": "p", "b": "tpp", "c": "tpp"}, "3 passed, 0 failed", ""),
    "must_pass_twice": ({"a": "tpt", "b": "tpp", "c": "ttp"}, "1 passed, 2 failed", "p"),
    "other_failures_are_final": ({"a": "fpp", "b": "tpp"}, "1 passed, 1 failed", "pp"),
    "third_flaky_case": ({"a": "tpp", "b": "tpp", "c": "tpp"}, "3 passed, 1 failed", ""),
    "many_timeouts": ({name: "tt" for name in "abcdefgh"}, "0 passed, 8 failed", "tt"),
    "no_case": ({"a": "s"}, "0 passed, 1 failed", ""),
}


@pytest.mark.parametrize("name", RETRIES)
def test_retries(name, tmp_path, monkeypatch):
    plans, last_line, unused = RETRIES[name]
    runs = {case: iter(plan) for case, plan in plans.items()}
    write_report(tmp_path / "step.1.xml", {case: next(run) for case, run in runs.items()})
    monkeypatch.setattr(tally, "passes_alone", lambda result, _: next(runs[result.case[-1]]) == "p")
    has_passed, output = run_tally(tmp_path)
    expect((output.splitlines()[-1], has_passed), (last_line, last_line.endswith(" 0 failed")), output)
    expect("".join(letter for run in runs.values() for letter in run), unused, "the runs that did not take place")


def test_a_retry_runs_only_its_case_with_its_settings(tmp_path, monkeypatch):
    monkeypatch.setenv("HAMOK_TEST_IO_THREADS", "3")
    run_pytest(tmp_path, """
def runs(name):
    with open(pathlib.Path(__file__).with_name("runs"), "a+") as file:
        print(name, os.environ["HAMOK_TEST_IO_THREADS"], file=file)
        return file.tell()

@pytest.mark.long
def test_flaky():
    if runs("flaky") < 10:
        nodes.leader([])

@pytest.mark.long
def test_other():
    runs("other")
""")
    monkeypatch.delenv("HAMOK_TEST_IO_THREADS")
    has_passed, output = run_tally(tmp_path)
    check(has_passed and "--- flaky: test_planned.py::test_flaky (step)" in output and "no leader" in output, output)
    expect((tmp_path / "runs").read_text().splitlines(), ["flaky 3", "other 3", "flaky 3", "flaky 3"], "the runs")


def test_summary(tmp_path):
    write_report(tmp_path / "release.1.xml", {"a": "p", "b": "p", "c": "s"})
    write_report(tmp_path / "sanitizers.1.xml", {"a": "p", "b": "f"})
    (tmp_path / "failures").write_text("the build of fuzz\n")
    has_passed, output = run_tally(tmp_path)
    check(re.search(r"^cluster/a +6/3 +4/2$", output, re.M), f"the times of the subject:\n{output}")
    check("  cluster/a/b.py::c (release): no npm\n" in output and "FAILED: the build of fuzz\n" in output, output)
    check(not has_passed and output.endswith("4 runs of cases (0 flaky) made 50 checks and compared 0 recorded "
                                             "replies\n1 passed, 2 failed\n"), output)


def test_summary_names_what_exceeds_its_budget(tmp_path, monkeypatch):
    monkeypatch.setattr(tally, "EXCEPTIONS", {"torture/": 100})
    seconds = {"cluster/a.py::fast": 2, "cluster/a.py::slow": 50, "unit/b.c::one": 2, "unit/b.c::two": 2,
               "torture/c.py::excused": 50}
    (tmp_path / "release.1.xml").write_text("<testsuite>" + "".join(
        f'<testcase><properties><property name="case" value="{name}"/><property name="cpu" value="{cpu}"/>'
        "</properties></testcase>" for name, cpu in seconds.items()) + "</testsuite>")
    (tmp_path / "tier").write_text("default\n")
    (tmp_path / "times").write_text("release, build   1 s wall  9999 s CPU, ended at 1 s\n"
                                    "release, idle    9999 s wall  1 s CPU, ended at 1 s\n")
    has_passed, output = run_tally(tmp_path)
    expect(re.findall(r"^ *[\d.]+ of +\d+  (.+)$", output, re.M),
           ["release, build", "cluster/a.py::slow (release)", "unit/b.c (release)"], output)
    check(has_passed, "an exceeded budget fails nothing")


@pytest.mark.parametrize("markers, expected", [
    ("smoke", ["smoke[1]", "own[1]", "own[2]"]), ("full and not long", ["full[2]"]), ("long", ["full[1]", "full[3]"])])
def test_a_marked_function_runs_one_parameter(tmp_path, markers, expected):
    (tmp_path / "test_tiers.py").write_text("""
import pytest
from pytest import mark, param

@mark.smoke
@mark.parametrize("n", [1, 2])
def test_smoke(n): pass

@mark.parametrize("n", [param(1, marks=mark.smoke), param(2, marks=mark.smoke), 3])
def test_own(n): pass

@mark.full
@mark.parametrize("n", [param(1, marks=mark.long), 2, 3])
def test_full(n): pass
""")
    shutil.copy(build.TESTS / "pytest.ini", tmp_path)
    done = subprocess.run([sys.executable, "-m", "pytest", "-p", "harness.selection",
                           "-q", "--collect-only", "-m", markers, tmp_path], cwd=tmp_path, capture_output=True,
                          env={**os.environ, "PYTHONPATH": str(build.TESTS)}, text=True, check=False)
    expect(re.findall(r"::test_(\S+)", done.stdout), expected, done.stdout + done.stderr)


def test_consecutive_samples_cover_the_costly_cases(tmp_path, monkeypatch):
    def case(name, *markers):
        return unittest.mock.Mock(nodeid=name, path=tmp_path / name, get_closest_marker=markers.count)
    groups = {9: [case("torture/a.py")] + [case("unit/b.py", "long") for _ in range(4)],
              3: [case("torture/a.py", "long") for _ in range(4)] + [case("unit/b.py", "long", "sampled")],
              1: [case("torture/c.py", "long", "sampled") for _ in range(10)]}
    runs = []
    for sample in range(9):
        monkeypatch.setenv("HAMOK_SAMPLE", str(sample))
        items = [item for cases in groups.values() for item in cases]
        selection.deselect_unsampled(unittest.mock.Mock(), items)
        runs += items
    for count, cases in groups.items():
        expect({runs.count(item) for item in cases}, {count}, "how many of nine runs have a case")
