"""A build without the tests contains no injected bug."""
import subprocess

import pytest

from harness import build
from harness.checks import check, expect
from purity import injected_bugs
from purity.tools import expect_none

pytestmark = pytest.mark.no_sanitizers

USE = '#include "base/check.h"\nvoid bug(void);\nvoid step(unsigned bugs) { if (INJECTED(bugs, 1)) bug(); }\n'


def test_all_are_behind_the_macro():
    expect_none(injected_bugs.complaints(build.ROOT))


@pytest.mark.parametrize("code, is_wrong", [
    ("if (INJECTED(config.planted, RAFT_PLANTED_A)) return;", False),
    ("enum { RAFT_PLANTED_A = 1 << 0 }; /* RAFT_PLANTED_B */", False),
    ("if (config.planted & RAFT_PLANTED_A) return;", True),
    ("if (RAFT_PLANTED_A == bugs) return;", True),
    ("if (raft->planted != 0) return;", True),
    ("if (bugs & EFFECTS_BUG_A) return;", True),
    ("if (effects.injected_bugs & 1) return;", True),
])
def test_other_tests_of_a_bit_are_found(code, is_wrong):
    expect(bool(injected_bugs.complaints_about("a.c", code)), is_wrong, code)


@pytest.mark.parametrize("options", [[], ["-DHAMOK_INJECTED_BUGS=1"]], ids=["shipped", "tests"])
def test_macro_drops_the_code(options):
    assembly = subprocess.run(["cc", f"-I{build.ROOT}", *options, "-S", "-o", "-", "-xc", "-"], input=USE, text=True,
                              capture_output=True, check=True).stdout
    check(("bug" in assembly) == bool(options), assembly)
