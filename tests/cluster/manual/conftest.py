"""The fixture of the manual's examples."""
import pytest

from harness import build
from harness.example_shell import Shell


@pytest.fixture
def shell(directory):
    shell = Shell(build.SERVER, directory)
    yield shell
    shell.stop_daemon()
