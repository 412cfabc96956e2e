"""A pytest plugin that completes each case's outcome.

A case also fails through an exception in another thread, a failed check whose exception was lost, and a sanitizer
report of any process. A failure gets the server logs. The JUnit report gets what tests/tally needs."""
import contextlib
import ctypes
import os
import pathlib
import signal
import threading
import traceback

import pytest

from harness import build, checks, process, scope, waits

M_PERTURB = -6
LOG_LINES_SHOWN = 40
REPORT_LINES_SHOWN = 80
# The smaller buffers halve the CPU time, most of which page faults take. C has no one-definition rule to check.
ASAN_OPTIONS = ("detect_stack_use_after_return=1:max_uar_stack_size_log=16:quarantine_size_mb=64:"
                "malloc_context_size=12:detect_odr_violation=0")
# With these variables, tests/tally can repeat a case of this run.
SETTINGS = ("HAMOK_BUILD", "HAMOK_SERVER", "HAMOK_TEST_IO_THREADS")

REPORTS = pytest.StashKey[pathlib.Path]()
CPU_SECONDS = pytest.StashKey[float]()
VERDICTS = pytest.StashKey[list]()  # for each failed phase of a case: whether load may explain it


def pytest_configure(config):
    # A shell's background job ignores SIGINT, and programs would inherit that in the tests of Ctrl-C. A worker inherits
    # the default, and may not be on its main thread.
    if not hasattr(config, "workerinput"):
        signal.signal(signal.SIGINT, signal.default_int_handler)
    ctypes.CDLL(None).mallopt(M_PERTURB, 0)  # A worker inherits MALLOC_PERTURB_, which is meant for the C programs.
    reports = config.stash[REPORTS] = pathlib.Path(scope.directory(on_disk=True))
    reports.chmod(0o1777)  # Some servers run as another user.
    os.environ.update(
        MALLOC_PERTURB_="165",  # glibc fills new and freed blocks.
        ASAN_OPTIONS=f"log_path='{reports}/address':{ASAN_OPTIONS}",
        LSAN_OPTIONS=f"suppressions='{build.TESTS}/harness/leaks-of-tests':print_suppressions=0",
        UBSAN_OPTIONS=f"log_path='{reports}/undefined':print_stacktrace=1",
        TSAN_OPTIONS=f"log_path='{reports}/thread':halt_on_error=0")
    threading.excepthook = lambda uncaught: checks.record.failures.append(uncaught.exc_value)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_logstart():
    checks.record.checks = checks.record.replies = 0
    checks.record.seed = None


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    item.stash[CPU_SECONDS], item.stash[VERDICTS] = process.cpu_seconds(), []
    yield


def take_other_failures(config, raised):
    """The text of each failure since the last call, except for the exception that ended this phase."""
    texts = []
    while checks.record.failures:
        error = checks.record.failures.pop(0)
        if error is not raised:
            texts.append("".join(traceback.format_exception(error)))
    for path in sorted(config.stash[REPORTS].iterdir()):
        if lines := path.read_text(errors="replace").splitlines():
            texts.append("\n".join([f"sanitizer report {path.name}", *lines[:REPORT_LINES_SHOWN]]))
        path.unlink()
    return texts


def server_logs():
    for path in dict.fromkeys(process.log_paths):
        with contextlib.suppress(OSError):
            yield str(path), pathlib.Path(path).read_text(errors="replace")


def complete_failure(item, report, raised, others):
    logs = list(server_logs())
    has_crashed = any(process.CRASH.search(text) for _, text in logs)
    item.stash[VERDICTS].append(waits.is_marked(raised) and not others and not has_crashed)
    if not report.failed:
        report.outcome, report.longrepr = "failed", "\n".join(others)
    elif others:
        report.sections.append(("other failures", "\n".join(others)))
    report.sections += [(path, "\n".join(text.splitlines()[-LOG_LINES_SHOWN:])) for path, text in logs if text]


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    raised = call.excinfo and call.excinfo.value
    others = take_other_failures(item.config, raised)
    if report.failed or others:
        complete_failure(item, report, raised, others)
    if call.when == "teardown":
        verdicts = item.stash[VERDICTS]
        report.user_properties += [
            ("checks", checks.record.checks), ("replies", checks.record.replies),
            ("cpu", round(process.cpu_seconds() - item.stash[CPU_SECONDS], 3)),
            ("timed_out", int(bool(verdicts) and all(verdicts))),
            *((name, os.environ[name]) for name in SETTINGS if name in os.environ)]
        if checks.record.seed is not None:
            report.user_properties.append(("HAMOK_SEED", checks.record.seed))
