"""The server of scripts/package --pgo passes the corpus and the tests of scripts, whose results must not change."""
import os
import sys

import pytest

from harness import build
from harness.checks import check
from package.test_install import run

pytestmark = [pytest.mark.long, pytest.mark.no_sanitizers, pytest.mark.starts_first, pytest.mark.timeout(7200)]


def test_profile_guided_package(directory):
    output = build.DIRECTORY / "package-pgo"
    package = run(str(build.ROOT / "scripts/package"), "--pgo", "--to", str(output)).splitlines()[-1]
    log = (output / "build.log").read_text(encoding="utf-8")
    check("-fprofile-use" in log, "the build uses profiles")
    check("/server.c.gcda" not in log, "the compiler has no complaint about the server's profile")
    run("dpkg-deb", "--extract", package, str(directory))
    server = str(directory / "usr/bin/hamok-server")
    check("__gcov" not in run("nm", server), "the packaged server is not the instrumented one")
    run(sys.executable, "-m", "pytest", "-q", "-m", "not long", "tests/cluster/commands/test_corpus.py",
        "tests/cluster/scripts", cwd=build.ROOT, env={**os.environ, "HAMOK_SERVER": server})
