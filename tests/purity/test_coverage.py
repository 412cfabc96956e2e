"""Tests of scripts/coverage on a small program: what is unreached is named unless it is explained,
wherever its function stands. Also checks that the reasons in tests/unreached are specific."""
import contextlib
import io
import os
import re
import subprocess
import sys
import tempfile
from unittest import mock

import pytest

from harness import build
from harness.checks import check, expect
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
int main(int count, char **arguments) {
    (void)arguments;
    half(1 - count);
    fits(1, 1);
    fits(2 - count, 1);
    fits(1, 2 - count);
    return 0;
}
"""
EXPLAINED = """# A comment
lines: nobody asks for it, and
  nobody will
    half: return -half

branches: the same
    fits: a > 0 && b
"""
RARE = EXPLAINED.replace("lines:", "rare lines:").replace("branches:", "rare branches:")
ONE_FILE = {"raft/all.c": HALF + FITS, "raft/main.c": MAIN}
TWO_FILES = {"raft/half.c": HALF, "raft/main.c": FITS + MAIN}
# Only a reason that begins like this may cover any number of places.
MECHANICAL_CAUSES = ("Only with an injected bug", "The other side needs an injected bug", "The compiler requires",
                     "gcov attributes")


def judge(files, explained, random_arguments=(), arguments=()):
    """(exit status, what is said) of a program that was measured as a random and as a deterministic test.
    With an argument, it reaches all its code."""
    with tempfile.TemporaryDirectory() as root:
        for path, text in {**files, coverage.EXPLANATIONS: explained}.items():
            os.makedirs(os.path.dirname(os.path.join(root, path)), exist_ok=True)
            with open(os.path.join(root, path), "w", encoding="utf-8") as file:
                file.write(text)
        directory = os.path.join(root, coverage.BUILD)
        os.makedirs(os.path.join(directory, "raft"))
        objects = []
        for path in files:
            objects.append(path[:-2] + ".o")
            subprocess.run(["cc", "--coverage", "-O0", "-c", "../" + path, "-o", objects[-1]],
                           cwd=directory, check=True)
        subprocess.run(["cc", "--coverage", *objects, "-o", "program"], cwd=directory, check=True)
        said = io.StringIO()
        with mock.patch.object(coverage, "ROOT", root), contextlib.redirect_stdout(said), \
                mock.patch.object(sys, "argv", ["coverage", "--measured"]):
            subprocess.run(["./program", *random_arguments], cwd=directory, check=True)
            coverage.set_random_counts_aside()
            subprocess.run(["./program", *arguments], cwd=directory, check=True)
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


@pytest.mark.parametrize("explained, random_arguments, arguments, is_stale", [
    (RARE, [], [], False),
    (RARE, ["all"], [], False),
    (RARE, [], ["all"], True),
    (EXPLAINED, ["all"], [], True),
    (EXPLAINED, [], ["all"], True),
], ids=["rare, unreached", "rare, random", "rare, deterministic", "random", "deterministic"])
def test_a_reached_place_is_stale(explained, random_arguments, arguments, is_stale):
    status, said = judge(ONE_FILE, explained, random_arguments, arguments)
    check(status == int(is_stale), said)
    for place in "half: return -half", "fits: a > 0 && b":
        check((f"is reached, or is not there: {place}\n" in said) == is_stale, said)


def test_what_only_a_random_test_reaches_needs_no_reason():
    status, said = judge(ONE_FILE, "", random_arguments=["all"])
    check(status == 0, said)


def test_a_rare_place_must_exist():
    status, said = judge(ONE_FILE, RARE + "    fits: a > 1000\n")
    check(status == 1, said)
    check("is not there: fits: a > 1000\n" in said, said)


def test_another_functions_reason_does_not_fit():
    status, said = judge(ONE_FILE, EXPLAINED.replace("    half:", "    fits:"))
    check(status == 1, said)
    check("half: return -half(-a);\n" in said, said)
    check("is not there: fits: return -half\n" in said, said)


def blanket_reasons(explained, raft_sources):
    """The reasons that cover several functions, or several places of which one is in raft/."""
    for reason, rest in re.findall(r"^(?:rare )?(?:lines|branches): (.*)\n((?:  .*\n)*)", explained, flags=re.M):
        places = re.findall(r"^    (\w+): (.+)$", rest, flags=re.M)
        is_in_raft = any(re.search(rf"\b{function}\(", source) and piece in source
                         for function, piece in places for source in raft_sources)
        covered = places if is_in_raft else {function for function, _ in places}
        if len(covered) > 1 and not reason.startswith(MECHANICAL_CAUSES):
            yield reason


@pytest.mark.parametrize("reason, places, is_blanket", [
    ("Not tested.", ["other: a", "other: b"], False),
    ("Not tested.", ["other: a", "another: b"], True),
    ("Not tested.", ["half: a < 0"], False),
    ("Not tested.", ["half: a < 0", "half: a / 2"], True),
    ("The compiler requires it.", ["half: a < 0", "other: b"], False),
], ids=["one function", "two functions", "one place in raft", "two places in raft", "mechanical"])
def test_finds_blanket_reasons(reason, places, is_blanket):
    explained = f"rare lines: {reason}\n  It continues.\n" + "".join(f"    {place}\n" for place in places)
    expect(list(blanket_reasons(explained, [HALF])), [reason] * is_blanket, explained)


def test_no_reason_is_a_blanket():
    raft_sources = [path.read_text() for path in build.ROOT.glob("raft/*/*.[ch]")]
    tools.expect_none(blanket_reasons((build.ROOT / coverage.EXPLANATIONS).read_text(), raft_sources))
