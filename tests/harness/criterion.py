"""A pytest plugin that collects each Criterion test of a file test_*.c as a case.

A comment `/* pytest marks of this file: heavy, full */` marks all of a file's cases, and `/* pytest marks: heavy */`
marks the one on the next line."""
import collections
import os
import pathlib
import re
import subprocess

import pytest

from harness import build, checks, process, scope, waits

TEST = re.compile(r"^(?:/\* pytest marks: (.*) \*/\n)?Test\(\s*(\w+),\s*(\w+)", re.M)
FILE_MARKS = re.compile(r"^/\* pytest marks of this file: (.*) \*/$", re.M)
# Criterion does not escape the quotation marks in its messages, so its JSON report is read by lines.
ROW = re.compile(r'^ {6}"name": "(?P<suite>.*)",$'
                 r'|^ {10}"name": "(?P<name>.*)",\n'
                 r' {10}"assertions": (?P<assertions>\d+),\n'
                 r' {10}"status": "(?P<status>\w+)"'
                 r'(?:,\n {10}"messages": \[\s*"(?P<message>.*)"(?P<is_only>\s*\])?)?', re.M)
NOT_CHOSEN = "The test was skipped."  # Criterion's message for a test that the filter does not match
TIMED_OUT = re.compile(r"[^:]+:\d+: TIMED OUT: ")
ENVIRONMENT = {"TEST_DATA": build.TESTS / "data", "TEST_SCENARIOS": build.TESTS / "scenarios",
               "SCRIPTS": build.ROOT / "scripts"}
OUTPUT_SHOWN = 6000

Run = collections.namedtuple("Run", "rows status output")


def program_of(source):
    """A file has a program of its own, or is part of `tests` in the nearest folder that has one."""
    built = build.DIRECTORY / source.relative_to(build.ROOT)
    candidates = [built.with_suffix(""), built.parent / "tests", built.parent.parent / "tests"]
    return next((path for path in candidates if path.is_file()), candidates[1])


def read_report(report):
    """The match of ROW for each "suite/name"."""
    rows, suite = {}, None
    for row in ROW.finditer(report):
        suite = row["suite"] or suite
        if row["name"]:
            rows[f"{suite}/{row['name']}"] = row
    return rows


def run(program, patterns, on_disk=True, **environment):
    """Runs the tests that match one of the patterns. Their servers' logs are shown if the current case fails."""
    directory = pathlib.Path(scope.directory(on_disk))
    directory.chmod(0o755)  # Some servers run as another user.
    path = directory / "report.json"
    done = subprocess.run([*process.DYING_WITH_PARENT, *build.EMULATOR, program, f"--json={path}", "--jobs", "2",
                           "--filter", f"@({'|'.join(patterns)})"],
                          env={**os.environ, **ENVIRONMENT, "TMPDIR": directory, **environment}, cwd=directory,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          errors="replace", check=False)
    for log in sorted(directory.glob("*/*.log")):
        process.show_on_failure(log)
    report = path.read_text(errors="replace") if path.exists() else ""
    return Run(read_report(report), done.returncode, done.stdout[-OUTPUT_SHOWN:])


def judge(result, name):
    """Raises the outcome of one test, unless it has passed."""
    __tracebackhide__ = True
    row = result.rows.get(name)
    if row is None or row["message"] == NOT_CHOSEN:
        pytest.fail(f"{name} was not run (exit status {result.status}). Is its file in meson.build?\n{result.output}",
                    pytrace=False)
    checks.count(checks=int(row["assertions"]))
    if row["status"] == "SKIPPED":
        pytest.skip(row["message"])
    if row["status"] == "FAILED" and row["is_only"] and TIMED_OUT.match(row["message"]):
        raise waits.HarnessTimeout(row["message"])
    if row["status"] != "PASSED":
        pytest.fail(f"{name}: {row['status'].lower()}\n{result.output}", pytrace=False)
    if row["assertions"] == "0":
        pytest.fail(f"{name} passed without an assertion", pytrace=False)
    if result.status != 0 and all(other["status"] in ("PASSED", "SKIPPED") for other in result.rows.values()):
        pytest.fail(f"exit status {result.status}, although every test passed\n{result.output}", pytrace=False)


def tests_in(source):
    """("suite/name", marks) of each test in a file."""
    text = source.read_text(encoding="utf-8")
    common = ", ".join(FILE_MARKS.findall(text))
    return [(f"{suite}/{name}", re.findall(r"\w+", f"{common} {marks}")) for marks, suite, name in TEST.findall(text)]


def patterns_for(names, source):
    """Criterion takes minutes to match a long pattern, so each suite lists its wanted tests or its others."""
    wanted, others = collections.defaultdict(list), collections.defaultdict(list)
    for name, _ in tests_in(source):
        suite, _, test = name.partition("/")
        (wanted if name in names else others)[suite].append(test)

    def pattern(suite):
        if len(wanted[suite]) <= len(others[suite]):
            return f"@({'|'.join(wanted[suite])})"
        return f"!({'|'.join(others[suite])})" if others[suite] else "*"

    return [f"{suite}/{pattern(suite)}" for suite in wanted]


def run_file(source, prefix="", **environment):
    """For a Python case that repeats a file's tests, or those that start with `prefix`, with other settings."""
    names = [name for name, _ in tests_in(build.TESTS / source) if name.startswith(prefix)]
    assert names, f"{source} has no test {prefix}"
    result = run(program_of(build.TESTS / source), patterns_for(names, build.TESTS / source), **environment)
    for name in names:
        judge(result, name)


class File(pytest.File):
    """The tests of real processes run one at a time. The others are short, so one run serves a whole file."""
    result = None

    def collect(self):
        self.has_processes = self.path.is_relative_to(build.TESTS / "cluster")
        tests = tests_in(self.path)
        if not tests:
            raise self.CollectError(f"{self.path} has no test")
        for name, marks in tests:
            item = Case.from_parent(self, name=name)
            for mark in marks:
                item.add_marker(mark)
            if not self.has_processes:
                item.add_marker(pytest.mark.xdist_group(os.path.relpath(self.path, build.TESTS)))
            yield item

    def result_for(self, item):
        if self.has_processes:
            return run(program_of(self.path), [item.name], on_disk=item.get_closest_marker("on_disk") is not None)
        if self.result is None:
            names = [each.name for each in self.session.items if each.parent is self]
            self.result = run(program_of(self.path), patterns_for(names, self.path))
        return self.result


class Case(pytest.Item):
    def setup(self):
        """Only Python functions get fixtures."""
        own_scope = scope.opened()
        own_scope.__enter__()
        self.addfinalizer(lambda: own_scope.__exit__(None, None, None))

    def runtest(self):
        judge(self.parent.result_for(self), self.name)

    def repr_failure(self, excinfo, style=None):
        if excinfo.errisinstance((pytest.fail.Exception, waits.HarnessTimeout)):
            return excinfo.exconly(tryshort=True)
        return super().repr_failure(excinfo, style)

    def reportinfo(self):
        return self.path, 0, self.name


def pytest_collect_file(file_path, parent):
    return File.from_parent(parent, path=file_path) if file_path.match("test_*.c") else None
