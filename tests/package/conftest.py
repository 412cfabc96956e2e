"""The fixture of the cases that are marked `isolated("installed")`."""
import pytest

from package import machines


@pytest.fixture(scope="session")
def prepared():
    return machines.prepare()
