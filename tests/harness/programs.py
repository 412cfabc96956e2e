"""Other programs that tests run: reference servers, and tools that only scripts/test --long needs."""
import functools
import os
import re
import shutil
import subprocess

import pytest


def find_or_skip(name):
    """The program that HAMOK_<NAME> names, or the one in PATH."""
    variable = f"HAMOK_{name.upper()}"
    path = shutil.which(os.environ.get(variable) or name)
    if path is None:
        pytest.skip(f"there is no {name}: install it, or set {variable}")
    return path


def reference_server(name):
    """"debian" is the redis-server in PATH. HAMOK_<NAME> names each of "redis_6", "redis_8" and "valkey"."""
    if name == "debian":
        return "redis-server"
    variable = f"HAMOK_{name.upper()}"
    return os.environ.get(variable) or pytest.skip(f"set {variable} to the path of that server")


def with_reference(*names):
    """A decorator that runs a case with each of these servers as the fixture `reference`. All but "debian" are long."""
    def marks(name):
        return [] if name == "debian" else [getattr(pytest.mark, name), pytest.mark.long, pytest.mark.no_sanitizers]
    return pytest.mark.parametrize("reference", [pytest.param(name, marks=marks(name)) for name in names],
                                   indirect=True, scope="module")


@functools.cache
def redis_version(program="redis-server"):
    """For example (7, 0). Debian 12 has 7.0, and Debian 13 has 8.0."""
    banner = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
    return tuple(map(int, re.search(r"v=(\d+)\.(\d+)", banner).groups()))
