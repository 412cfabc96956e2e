"""Assertions that are counted. A failed one fails its case even if its exception is lost, as in a thread pool."""
import dataclasses
import threading


@dataclasses.dataclass
class Record:
    """What the running case has done."""
    checks: int = 0
    replies: int = 0
    seed: int | None = None
    failures: list = dataclasses.field(default_factory=list)


record = Record()
counting = threading.Lock()


def count(checks=0, replies=0):
    """`replies`: recorded replies of a reference server that were compared."""
    with counting:
        record.checks += checks
        record.replies += replies


def check(fact, text):
    __tracebackhide__ = True
    count(checks=1)
    if not fact:
        failure = AssertionError(text)
        record.failures.append(failure)
        raise failure


def expect(got, wanted, text):
    __tracebackhide__ = True
    is_equal = got == wanted
    check(is_equal, text if is_equal else f"{text}: {str(got)[:400]!r}, not {str(wanted)[:400]!r}")
