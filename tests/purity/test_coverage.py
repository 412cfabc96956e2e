"""Tests of scripts/coverage on a small program: what is unreached is named unless it is explained,
wherever its function stands."""
import contextlib
import io
import os
import subprocess
import sys
import tempfile
from unittest import mock

import pytest

from harness.checks import check
from purity import tools

pytestmark = pytest.mark.no_sanitizers

coverage = tools.load_script("coverage")

HALF = """
int half(int a);
int half(int a) {
    if (a < 0)
        return -half(-a);
    return a / 2;
}
"""
FITS = """
int fits(int a, int b);
int fits(int a, int b) {
    return a > 0 && b > 0;
}
"""
MAIN = """
int half(int a);
int fits(int a, int b);
int main(void) {
    return half(2) + fits(1, 1) - 2;
}
"""
EXPLAINED = """# A comment
lines: nobody asks for it, and
  nobody will
    half: return -half

branches: the same
    fits: a > 0 && b
rare branches: seldom
    half: return a / 2
"""
ONE_FILE = {"raft/all.c": HALF + FITS, "raft/main.c": MAIN}
TWO_FILES = {"raft/half.c": HALF, "raft/main.c": FITS + MAIN}


def judge(files, explained):
    """(exit status, what is said) of a program that was measured."""
    with tempfile.TemporaryDirectory() as root:
        for path, text in {**files, coverage.EXPLANATIONS: explained}.items():
            os.makedirs(os.path.dirname(os.path.join(root, path)), exist_ok=True)
            with open(os.path.join(root, path), "w", encoding="utf-8") as file:
                file.write(text)
        build = os.path.join(root, coverage.BUILD)
        os.makedirs(os.path.join(build, "raft"))
        objects = []
        for path in files:
            objects.append(path[:-2] + ".o")
            subprocess.run(["cc", "--coverage", "-O0", "-c", "../" + path, "-o", objects[-1]],
                           cwd=build, check=True)
        subprocess.run(["cc", "--coverage", *objects, "-o", "program"], cwd=build, check=True)
        subprocess.run(["./program"], cwd=build, check=True)
        said = io.StringIO()
        with mock.patch.object(coverage, "ROOT", root), contextlib.redirect_stdout(said), \
                mock.patch.object(sys, "argv", ["coverage", "--measured"]):
            return coverage.main(), said.getvalue()


@pytest.mark.parametrize("files", [ONE_FILE, TWO_FILES], ids=["one file", "two files"])
def test_what_is_explained_may_move(files):
    status, said = judge(files, EXPLAINED)
    check(status == 0, said)


def test_what_is_not_explained_is_named():
    status, said = judge(ONE_FILE, "")
    check(status == 1, said)
    check("raft/all.c:5: half: return -half(-a);\n" in said, said)
    check("branch raft/all.c:11: fits: return a > 0 && b > 0;" in said, said)


def test_a_rare_place_must_exist():
    status, said = judge(ONE_FILE, EXPLAINED + "    fits: a > 1000\n")
    check(status == 1, said)
    check("is not there: fits: a > 1000\n" in said, said)


def test_another_functions_reason_does_not_fit():
    status, said = judge(ONE_FILE, EXPLAINED.replace("    half:", "    fits:"))
    check(status == 1, said)
    check("half: return -half(-a);\n" in said, said)
    check("is not there: fits: return -half\n" in said, said)
