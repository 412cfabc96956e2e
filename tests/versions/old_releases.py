"""The servers and sources of releases, for cases. Without the Git history, the case is skipped."""
import contextlib

import pytest

from harness import build
from versions import released

NEWEST = released.NAMES[-1]
# For a case that may have to compile its server first.
MAY_COMPILE = pytest.mark.timeout(1800)


@contextlib.contextmanager
def skipping_if_unavailable(name):
    try:
        yield
    except released.Unavailable as reason:
        pytest.skip(f"needs release {name}: {reason}")


def server(name):
    with skipping_if_unavailable(name):
        return released.server(name, build.RELEASED)


def unpack_sources(name, directory):
    with skipping_if_unavailable(name):
        released.unpack_sources(name, directory)
