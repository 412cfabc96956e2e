"""The fixture of the cases that are marked `isolated("installed")`."""
import contextlib

import pytest

from harness import build, packages
from package import machines


@pytest.fixture(scope="session")
def prepared():
    # The machines have no network to the outside. If this fails, only the case that needs BullMQ reports it.
    with contextlib.suppress(pytest.skip.Exception, pytest.fail.Exception):
        packages.install(build.NPM)
    return machines.prepare()
