"""This build replays every recorded directory to the digests that its release computed."""
import itertools
import os

import pytest

from harness import build
from harness.checks import expect
from versions import stored


def groups():
    """One case for each release, and for each kind that was recorded at several levels."""
    def title(name):
        release, kind = os.path.split(name)
        return release if kind in stored.KINDS else f"{release}/{stored.kind_of(name)}"

    for group, names in itertools.groupby(sorted(stored.all_names(), key=title), title):
        # Tiny limits change the logical sizes, on which the results of the other kinds depend.
        yield pytest.param(list(names), id=group, marks=pytest.mark.no_sanitizers if "/" in group else pytest.mark.heavy)


@pytest.mark.parametrize("names", groups())
def test_digests(names):
    for name in names:
        expect(stored.replay(name, build.program("versions/stored_digest")), stored.read_state(name)[0], name)
