"""Waits for a condition, and the one kind of failure that may be retried."""
import time

from harness.checks import check

PATIENCE_SECONDS = 60


class HarnessTimeout(TimeoutError):
    """tests/tally may retry a case that ends with this exception and has no other failure."""


def timeout_error(text, watched):
    """The exception for a wait that says nothing about data: for a start, an election or progress. Load does not
    explain it if one of `watched`, which have a `process`, has exited."""
    has_exited = any(each.process is not None and each.process.poll() is not None for each in watched)
    return TimeoutError(text) if has_exited else HarnessTimeout(text)


def is_marked(error):
    """A timeout that follows another exception is not."""
    return isinstance(error, HarnessTimeout) and error.__context__ is None


def poll(condition):
    """The condition's first true value, or its last value after PATIENCE_SECONDS. The pauses grow, so that a short
    wait ends soon and a long one takes little CPU time."""
    deadline, pause = time.monotonic() + PATIENCE_SECONDS, 0.002
    while not (value := condition()) and time.monotonic() < deadline:
        time.sleep(pause)
        pause = min(pause * 1.25, 0.03)
    return value


def await_fact(fact, text):
    """An assertion: tests/tally never retries a case that fails here."""
    __tracebackhide__ = True
    check(poll(fact), text)


def wait_until(condition, what, watched=None):
    """Returns the condition's first true value. With `watched`, a failure is a timeout_error()."""
    __tracebackhide__ = True
    if value := poll(condition):
        return value
    raise TimeoutError(what) if watched is None else timeout_error(what, watched)
